"""What the benchmarks in Python share: a lab (see deploy/lab), waiting, and figures about processes.

With LOGS=DIR, the nodes' logs are copied there when a lab ends.
"""
import ctypes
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
CLONE_NEWNET = 0x40000000
TOOLS_PATH = f"{REPO}/build/tools/bin:{os.environ['PATH']}"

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


def enter_network(path: str) -> None:
    """Moves only the calling thread."""
    with open(path) as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), f"can't enter {path}")


def install_tools() -> str:
    """Returns the path of dockerd."""
    run(REPO / "deploy/install-deps", "clients", "slow")
    if not all(shutil.which(name, path=TOOLS_PATH) for name in ("docker-compose", "docker-buildx")):
        if not shutil.which("micromamba"):
            raise SystemExit("put docker-compose and docker-buildx on the PATH, or micromamba, which fetches them")
        run("micromamba", "create", "-qy", "-p", REPO / "build/tools", "--override-channels", "-c", "conda-forge",
            "docker-compose", "docker-buildx")
    return run(REPO / "tests/bench/current-docker").strip()


def link_docker_plugins(directory: pathlib.Path) -> None:
    """Puts Compose and buildx into the directory's .docker."""
    run("bash", "-ec", '. "$repo_dir/tests/integration/api/plugins.sh"; link_docker_plugins',
        env={**os.environ, "repo_dir": str(REPO), "DOCKER_CONFIG": str(directory / ".docker")})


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

    def start_docker(self, node: str, dockerd: str) -> tuple[str, str]:
        """Replaces the node's agent with a dockerd. Returns its DOCKER_HOST and its version."""
        directory, cgroup = self.work_dir / node, f"swl-{self.name}-docker-{node}"
        host = f"unix://{directory}/docker.sock"
        self.script("kill", node, "agent")
        directory.mkdir(exist_ok=True)
        (directory / "daemon.json").write_text(json.dumps({
            "data-root": str(self.state_dir / node / "docker"), "pidfile": str(directory / "pid"),
            "exec-root": str(self.run_dir / node / "run/d"), "hosts": [host], "cgroup-parent": cgroup,
            "registry-mirrors": ["http://192.168.77.250:5000"], "insecure-registries": ["192.168.77.250/32"]}))
        (self.run_dir / node / "run/cgroup").write_text(cgroup)  # `lab down` removes the cgroup that this file names
        with open(self.run_dir / node / "dockerd.log", "w") as log:
            subprocess.Popen([*self.enter(node), dockerd, "--config-file", directory / "daemon.json"], stdout=log, stderr=log)
        ask = ["docker", "--config", self.work_dir / ".docker", "-H", host, "version", "-f", "{{.Server.Version}}"]
        return host, wait_for("dockerd to start", lambda: run(*ask, check=False).strip(), 120).split("+")[0]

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
