"""What an application has acknowledged, and where each of those writes must be."""
import math
import os
import time
from pathlib import Path

from lab import Failure

# Each write is a line that no other write has, so it can be recognized after any restore. It goes to every place, and
# is then acknowledged in a file outside the nodes, with the host's uptime.
WRITER = """
trap exit TERM
read -r run </proc/sys/kernel/random/uuid
run=${run%%-*} n=0 name=$1
shift
echo "$run" >/run-name
while :; do
	n=$((n + 1))
	for place; do echo "$run.$n" >>"$place$place.log" || exit; done
	read -r uptime _ </proc/uptime
	echo "$run.$n $uptime" >>"/acks/$name"
	sleep 0.2 &
	wait
done
"""


def uptime():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def describe(writes, times):
    ordered = sorted(writes, key=times.get)
    shown = ordered if len(ordered) <= 6 else ordered[:3] + ["..."] + ordered[-3:]
    return f"{len(ordered)} of {len(times)} acknowledged writes ({' '.join(shown)})"


def read_writes(directory):
    return {line for file in directory.glob("*") if file.is_file() for line in file.read_text().split()}


class Place:
    """A volume or a directory. A seeded file counts as a write: its one line is its name."""

    def __init__(self, target, kept_pattern, name_prefix):
        self.target, self.name_prefix = target, name_prefix
        self.kept_pattern = kept_pattern  # where its kept data is, below a node's state directory
        self.times = {}  # every acknowledged write, with its time
        self.given_up = set()  # the writes that a command announced the loss of, and that must be in kept data
        self.survivors = None  # after such a command, and until the next check: the writes that it promised
        self.loss_time = None  # when that command ended

    def owed(self, before=math.inf):
        """Returns the writes that the service must have, as far as they were acknowledged before that time."""
        owed = self.times.keys() - self.given_up if self.survivors is None else self.survivors
        return {write for write in owed if self.times[write] < before}

    def acknowledge(self, write, when):
        self.times[write] = when
        if self.survivors is not None and when > self.loss_time:
            self.survivors.add(write)

    def allow_loss(self, survivors):
        """Records that a command, which has just ended, has announced the loss of all other writes so far."""
        self.survivors, self.loss_time = set(survivors), uptime()

    def keep_only(self, writes):
        """Forgets the other writes, which the product can't be asked for."""
        self.times = {write: when for write, when in self.times.items() if write in writes}
        self.given_up &= writes
        if self.survivors is not None:
            self.survivors &= writes

    def writes_on_disks(self, state_dir):
        """Returns the writes in any copy: a live one, a mirror or kept data."""
        directories = [Path(path) for path, _, files in os.walk(state_dir) if f"{self.target[1:]}.log" in files]
        return set().union(*map(read_writes, directories))

    def check_service(self, found):
        missing = self.owed() - found
        if missing:
            raise Failure(f"{self.target} lacks {describe(missing, self.times)}")
        if self.survivors is not None:
            self.given_up, self.survivors = self.times.keys() - found, None

    def kept_writes(self, state_dir):
        """Returns the writes in each piece of kept data, by its path."""
        return {directory: read_writes(directory) for directory in state_dir.glob(f"n*/{self.kept_pattern}")}

    def describe_unkept(self, state_dir):
        """Says which of the writes that were given up are in no kept data. Returns None if all are kept."""
        try:
            missing = self.given_up.difference(self.survivors or (), *self.kept_writes(state_dir).values())
        except FileNotFoundError as error:  # a node is renaming it
            return str(error)
        return f"no kept data of {self.target} has {describe(missing, self.times)}" if missing else None


class Application:
    """A stack with one service, "db", which runs the writer."""

    def __init__(self, lab, name, places):
        self.lab, self.name, self.places = lab, name, places
        self.service = f"{name}_db"
        self.acks = lab.work_dir / "acks" / name
        self.acks.touch()
        self.n_acks_read = 0
        self.service_id = None
        self.runs = set()  # one for each start of the writer
        self.last_ack_time, self.last_run = 0, None

    def read_acks(self):
        lines = self.acks.read_text().split("\n")[self.n_acks_read:-1]
        self.n_acks_read += len(lines)
        for write, when in map(str.split, lines):
            self.last_ack_time, self.last_run = float(when), write.split(".")[0]
            self.runs.add(self.last_run)
            for place in self.places:
                place.acknowledge(write, float(when))

    def node(self):
        """Returns the node of the service's running task, or None."""
        rows = self.lab.query("service", "ps", self.service, "--filter", "desired-state=running",
                              "--format", "{{.Node}} {{.CurrentState}}").splitlines()
        return rows[0].split()[0] if len(rows) == 1 and " Running" in rows[0] else None

    def find_service_id(self):
        return self.lab.query("service", "inspect", "--format", "{{.ID}}", self.service)

    def check_if_writing(self, since):
        """Returns False unless the running task has written since that time. Fails if it then lacks a write."""
        self.read_acks()  # first, so that the service is asked only about writes that it has made already
        if self.last_ack_time <= since:
            return False
        script = "".join(f"cat {place.target}/*; echo ==; " for place in self.places) + "cat /run-name"
        parts = self.lab.query("exec", self.service, "sh", "-c", script).split("==")
        if len(parts) != len(self.places) + 1:
            return False
        if parts[-1].strip() != self.last_run:  # the last write was by a task that has been replaced since
            self.lab.log(f"{self.service} has started again, and has yet to write")
            return False
        service_id = self.find_service_id()
        if not service_id:
            return False
        is_another_service, self.service_id = service_id != self.service_id, service_id
        for place, text in zip(self.places, parts):
            if is_another_service and place.name_prefix == "anon-":  # as after `docker compose down`
                place.keep_only(set(text.split()))
                place.given_up = set()
            try:
                place.check_service(set(text.split()))
            except Failure as failure:
                raise Failure(f"{self.service} runs on {self.node()}, but {failure}") from None
        return True
