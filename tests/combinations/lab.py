"""A lab (deploy/lab) that logs every command, and ends every wait at a deadline."""
import os
import shlex
import subprocess
import tempfile
import threading
import time
from pathlib import Path

LAB_SCRIPT = Path(__file__).resolve().parents[2] / "deploy/lab"
MANAGER = "n1"
TIME_LIMIT_S = 70  # restored managers may wait a minute for a node that has left

interrupted = threading.Event()  # once set, every wait fails, so that each lab is taken down


class Failure(Exception):
    """The product has broken a promise, or did not do something in time."""


def polls(describe, pause=0.05):
    """Yields the seconds since the first poll, at growing intervals. At the deadline, raises Failure(describe())."""
    start = time.monotonic()
    while not interrupted.is_set():
        elapsed = time.monotonic() - start
        if elapsed > TIME_LIMIT_S * max(1, os.getloadavg()[0] / os.cpu_count()):
            raise Failure(f"timed out after {elapsed:.0f} s: {describe()}")
        yield elapsed
        time.sleep(pause)
        pause = min(pause * 1.3, 0.5)
    raise KeyboardInterrupt


class Lab:
    def __init__(self, name, work_dir):
        self.work_dir = work_dir
        self.run_dir = Path("/run/swarm-lab", name)
        self.state_dir = Path("/var/lib/swarm-lab", name)
        # The patient timers of tests/integration/lib.sh. With one manager, there are no elections.
        self.env = dict(os.environ, LAB=name, SWARM_MONITOR="1s", SWARM_INIT_OPTIONS="--dispatcher-heartbeat 3s")
        self.transcript = []

    def log(self, text):
        self.transcript.append(f"{time.strftime('%H:%M:%S', time.gmtime())} {text}")

    def run(self, *args, may_fail=False, quiet=False):
        """Runs deploy/lab, and returns its exit status and output."""
        command = shlex.join(map(str, args))
        with tempfile.TemporaryFile() as file:  # daemons would inherit a pipe, and keep it open
            def output():
                return os.pread(file.fileno(), 1 << 24, 0).decode(errors="replace").rstrip()

            if not quiet:
                self.log(f"$ {command}")
            process = subprocess.Popen([LAB_SCRIPT, *map(str, args)], cwd=self.work_dir, env=self.env,
                                       stdin=subprocess.DEVNULL, stdout=file, stderr=file, start_new_session=True)
            try:
                for _ in polls(lambda: f"{command} has not ended:\n{output()}"):
                    try:
                        process.wait(0.5)
                        break
                    except subprocess.TimeoutExpired:
                        pass
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, 9)
                    process.wait()
            text = output()
        if text and not quiet:
            self.log("    " + text.replace("\n", "\n             "))
        if process.returncode != 0 and not may_fail:
            raise Failure(f"{command} exited with {process.returncode}:\n{text}")
        return process.returncode, text

    def ctl(self, *args, node=MANAGER, **options):
        return self.run("ctl", node, *args, **options)

    def query(self, *args):
        """Returns the output of a command that changes nothing, or "" if it fails."""
        status, text = self.ctl(*args, may_fail=True, quiet=True)
        return text if status == 0 else ""

    def down(self):
        subprocess.run([LAB_SCRIPT, "down"], env=self.env, check=True, timeout=300)

    def entries(self):
        """Returns (ID, host name, whether it is ready) for each node that the managers know."""
        rows = self.query("node", "ls", "--format", "{{.ID}},{{.Hostname}},{{.Status}}").splitlines()
        return [(node_id, name, status == "Ready") for node_id, name, status in (row.split(",") for row in rows)]

    def ready_nodes(self):
        return {name: node_id for node_id, name, is_ready in self.entries() if is_ready}

    def wait_until_ready(self, names):
        for _ in polls(lambda: f"not all of {names} are ready: {self.entries()}"):
            if set(names) <= set(self.ready_nodes()):
                return
