"""Talks to the programs of one life, which run base/witness.c."""
import pathlib
import queue
import socket
import struct
import threading
import time

from engines import TIME_LIMIT_S, Failure
from lives.facts import MARK, Process
from lives.model import PATHS, READ_FILES, SLOW_START_S

MIGRATION_S = 0.5  # long enough that a dependent which does not wait is seen


class Gone(Exception):
    """The program ended before it had answered."""


def is_frozen(pid: int) -> bool:
    try:
        for line in pathlib.Path(f"/proc/{pid}/cgroup").read_text("utf-8").splitlines():
            _, controllers, path = line.split(":", 2)
            state = pathlib.Path(f"/sys/fs/cgroup/freezer{path}/freezer.state" if controllers == "freezer" else
                                 f"/sys/fs/cgroup{path}/cgroup.freeze")
            if controllers in ("freezer", "") and state.exists() and state.read_text("utf-8").strip() not in ("THAWED", "0"):
                return True
    except OSError:
        raise Gone from None
    return False


class Witness:
    def __init__(self, connection: socket.socket, process: Process) -> None:
        self.connection = connection
        self.process = process
        self.pid = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
        self.answers: queue.Queue[str | None] = queue.Queue()
        self.has_written = False

    def send(self, requests: list[str]) -> None:
        try:
            self.connection.sendall("".join(request + "\n" for request in requests).encode())
        except OSError:
            raise Gone from None

    def ask(self, requests: list[str]) -> list[str]:
        self.send(requests)
        answers = []
        for request in requests:
            try:
                answer = self.answers.get(timeout=TIME_LIMIT_S)
            except queue.Empty:
                raise Failure(f"{self.process.service} did not answer {request}") from None
            if answer is None:
                self.answers.put(None)
                raise Gone
            answers.append(answer)
        return answers

    def write_once(self, step_number: int) -> None:
        """Leaves a file under each path, whose name says who wrote it, when and where."""
        if not self.has_written:
            self.ask([f"write {path}/{name}" for path in PATHS for name in
                      (f"{self.process.service}.{step_number}{path.replace('/', '.')}", f"{MARK}{self.process.number}")])
        self.has_written = True

    def migrate(self, step_number: int, status: str) -> None:
        try:
            self.write_once(step_number)
            self.look({})
            time.sleep(MIGRATION_S)
            self.process.completed = time.monotonic()
            self.send(["exit " + status])
        except Gone:
            pass  # a command has stopped it

    def look(self, names: dict[str, str]) -> None:
        """`names` maps each name in the file to the one that is looked up."""
        process = self.process
        itself, *listings = self.ask(["self"] + ["list " + path for path in PATHS])
        process.hostname, addresses, process.release, process.settings = itself.split(";")
        process.addresses = set(addresses.split()) - {"127.0.0.1"}
        process.listings = dict(zip(PATHS, listings))
        process.contents = dict(zip(READ_FILES, self.ask(["read " + path for path in READ_FILES])))
        process.reached = dict(zip(names, self.ask(["reach " + name for name in names.values()]))) if process.addresses else {}


class Witnesses:
    """Listens in a directory that every service mounts. It is read-only there, so that it does not count as data."""

    def __init__(self, directory: pathlib.Path) -> None:
        directory.mkdir()
        (directory / "zone").write_text("UTC\n", "utf-8")  # stands for a file of the host, such as /etc/timezone
        self.all: list[Witness] = []
        self.step_number = 0
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(directory / "socket"))
        (directory / "socket").chmod(0o666)
        self.listener.listen()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        number = 0
        with self.listener:
            while True:
                try:
                    connection, _ = self.listener.accept()
                except OSError:  # close() was called
                    return
                number += 1
                threading.Thread(target=self.follow, args=(connection, number), daemon=True).start()

    def follow(self, connection: socket.socket, number: int) -> None:
        witness = Witness(connection, Process(number, "", 0))
        try:
            for line in connection.makefile(encoding="utf-8"):
                what, _, rest = line.rstrip("\n").partition(" ")
                if what == "answer":
                    witness.answers.put(rest)
                    continue
                operand, moment, witness.process.service = rest.split()
                if what == "check":
                    witness.send(["yes" if self.is_ready(witness.process.service) else "no"])
                elif what == "start":
                    witness.process.started = float(moment)
                    witness.process.is_migration = int(operand) >= 0
                    self.all.append(witness)
                    if witness.process.is_migration:
                        threading.Thread(target=witness.migrate, args=(self.step_number, operand), daemon=True).start()
                else:
                    witness.process.signals.append((float(moment), int(operand)))
        except (ConnectionResetError, Gone):
            pass  # the program ended with a request unread
        witness.process.is_alive = False
        witness.answers.put(None)
        connection.close()

    def living(self) -> list[Witness]:
        return [witness for witness in self.all if witness.process.is_alive]

    def is_ready(self, service: str) -> bool:
        starts = [witness.process.started for witness in self.living() if witness.process.service == service]
        return bool(starts) and time.monotonic() > max(starts) + SLOW_START_S

    def survey(self, names: dict[str, str]) -> list[Process]:
        """Has all programs write, and then look around. Raises Gone if one of them ends meanwhile, or is about to."""
        living = self.living()
        if any(witness.process.is_migration for witness in living):
            raise Gone
        for witness in living:
            witness.process.is_paused = is_frozen(witness.pid)
        awake = [witness for witness in living if not witness.process.is_paused]
        for witness in awake:
            witness.write_once(self.step_number)
        for witness in awake:
            witness.look(names if awake == living else {})  # a paused program would leave its callers waiting
        return [witness.process for witness in living]

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
