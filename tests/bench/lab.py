"""What the benchmarks in Python share: a lab (see deploy/lab), waiting, and figures about processes.

With LOGS=DIR, the nodes' logs are copied there when a lab ends.
"""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

REPO = pathlib.Path(__file__).resolve().parents[2]
BIN = pathlib.Path(os.environ.get("SWARM_BIN", REPO / "build/release/bin"))
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
IDLE = ["sh", "-c", "trap 'exit 0' TERM; sleep 100000 & wait"]

signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the lab is taken down
sys.stdout.reconfigure(line_buffering=True)


def run(*command, check=True, timeout=900, **options):
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=timeout, **options)
    if check and result.returncode != 0:
        raise RuntimeError(f"{' '.join(result.args)[:300]} failed: {result.stderr[-1000:]}")
    return result.stdout


def wait_for(what, condition, limit_s=600):
    """Polls at most 40 times as often as the wait has lasted, which limits both the error and the cost."""
    start = time.monotonic()
    while not (result := condition()):
        elapsed = time.monotonic() - start
        if elapsed > limit_s:
            raise TimeoutError(f"waited {limit_s} s for {what}")
        time.sleep(min(max(elapsed / 40, 0.01), 0.5))
    return result


def timed(action):
    start = time.monotonic()
    action()
    return time.monotonic() - start


def status_mib(pid, field):
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field + ":")) / 1024


def cpu_s(pid):
    """The processor time of the process itself, including threads that have ended."""
    return time.clock_gettime((~pid << 3) | 2)  # what clock_getcpuclockid returns


def children(pid):
    return [int(child) for task in pathlib.Path(f"/proc/{pid}/task").iterdir()
            for child in (task / "children").read_text().split()]


def name_of(pid):
    return pathlib.Path(f"/proc/{pid}/comm").read_text().strip()


class Lab:
    def __init__(self, name, nodes, managers, *options):
        self.name = os.environ.get("LAB", name)
        self.nodes = [f"n{i + 1}" for i in range(nodes)]
        self.options = ["--nodes", nodes, "--managers", managers, *options]
        self.run_dir = pathlib.Path("/run/swarm-lab", self.name)
        self.state_dir = pathlib.Path("/var/lib/swarm-lab", self.name)

    def __enter__(self):
        self.script("down")
        self.script("up", *self.options)
        self.work_dir = pathlib.Path(tempfile.mkdtemp())
        return self

    def __exit__(self, *_):
        for log in [*self.run_dir.glob("*.log"), *self.run_dir.glob("*/*.log")] if "LOGS" in os.environ else []:
            shutil.copy(log, f"{os.environ['LOGS']}/{log.parent.name}-{log.name}")
        self.script("down")
        shutil.rmtree(self.work_dir)

    def script(self, *arguments):
        return run(REPO / "deploy/lab", *arguments, env={**os.environ, "LAB": self.name, "SWARM_BIN": str(BIN)})

    def enter(self, node):
        """The start of a command that runs on the node."""
        return ["nsenter", "--target", (self.run_dir / node / "holder").read_text().strip(), "--net", "--mount", "--uts"]

    def swarmctl(self, node="n1"):
        return [BIN / "swarmctl", "--context", "", "--run-dir", self.run_dir / node / "run"]

    def ctl(self, *arguments, node="n1", **options):
        return run(*self.swarmctl(node), *arguments, **options)

    def write_stack(self, stack):
        path = self.work_dir / "stack.yml"
        path.write_text(json.dumps(stack))
        return path

    def agent_pid(self, node):
        return int((self.run_dir / node / "agent.pid").read_text())

    def manager_pid(self, node):
        return int((self.run_dir / node / "run/manager.pid").read_text())

    def leader(self, node="n1"):
        rows = self.ctl("node", "ls", "-f", "role=manager", "--format", "{{.ManagerStatus}} {{.Hostname}}", node=node)
        return next(row.split()[1] for row in rows.splitlines() if row.startswith("Leader "))

    def all_tasks_run(self, node="n1"):
        rows = self.ctl("service", "ls", "--format", "{{.Replicas}}", node=node, check=False).splitlines()
        return rows and all(len(set(row.split()[0].split("/"))) == 1 for row in rows)
