"""Measures time and memory at N and 10 N objects of each kind, with default settings.

    tests/bench/run growth        KINDS="tasks services ..." SCALE=1

Each size gets a new lab. "add" lasts until all objects work, "list" is one listing of them, "one more" adds a
single object, and "remove" lasts until all are gone. CPU and memory are those of the first node's agent and manager:
the time used by all steps, and the growth of the peak. Ratios above 15 are marked.
"""
import concurrent.futures
import os
import subprocess
import time

from lab import IDLE, Lab, cpu_s, run, status_mib, timed, wait_for

LIMIT = 15
# Smaller values are mostly noise, so they count as this much in a ratio.
FLOORS = {"s": 0.02, "MiB": 1}


def service(**keys):
    return {"image": "busybox", "command": IDLE, **keys}


class Kind:
    """By default, the objects are part of one stack."""

    def __init__(self, lab):
        self.lab = lab

    def add(self, first, n):
        stack = {"version": "3.8", **self.stack(range(first, first + n))}
        self.lab.ctl("stack", "deploy", "-d", "-c", self.lab.write_stack(stack), f"s{first}")
        wait_for("the tasks to run", self.lab.all_tasks_run)

    def list(self):
        self.lab.ctl(*self.listing)

    def remove(self, n):
        self.lab.ctl("stack", "rm", "s0", f"s{n}")
        namespaces = self.lab.run_dir / "n1/run/net/netns"
        wait_for("the namespaces to go", lambda: len(run(*self.lab.enter("n1"), "ls", namespaces).split()) <= 2)


class Tasks(Kind):
    """replicas of one service on an overlay"""
    size, listing = 50, ("service", "ps", "s0_a")

    def stack(self, numbers):
        return {"services": {"a": service(deploy={"replicas": len(numbers)})}}


class Services(Kind):
    """services on one overlay"""
    size, listing = 50, ("service", "ls")

    def stack(self, numbers):
        return {"services": {f"a{i}": service() for i in numbers}}


class Networks(Kind):
    """overlays, each with a service"""
    size, listing = 25, ("network", "ls")

    def stack(self, numbers):
        return {"services": {f"a{i}": service(networks=[f"n{i}"]) for i in numbers},
                "networks": {f"n{i}": {} for i in numbers}}


class Ports(Kind):
    """published ports, 20 for each service"""
    size, listing = 200, ("service", "ls")

    def stack(self, numbers):
        return {"services": {f"a{i}": service(ports=[f"{10000 + k}:{20000 + 2 * k}" for k in numbers[i:i + 20]])
                             for i in range(0, len(numbers), 20)}}


class Secrets(Kind):
    """secrets, 20 for each service"""
    size, listing = 200, ("secret", "ls")

    def stack(self, numbers):
        (self.lab.work_dir / "secret").write_text("x" * 32)
        return {"services": {f"a{i}": service(secrets=[f"k{k}" for k in numbers[i:i + 20]])
                             for i in range(0, len(numbers), 20)},
                "secrets": {f"k{k}": {"file": "secret"} for k in numbers}}


class Volumes(Kind):
    """volumes, 20 for each service"""
    size, listing = 200, ("volume", "ls")

    def stack(self, numbers):
        return {"services": {f"a{i}": service(volumes=[f"v{k}:/v{k}" for k in numbers[i:i + 20]])
                             for i in range(0, len(numbers), 20)},
                "volumes": {f"v{k}": {} for k in numbers}}

    def remove(self, n):
        super().remove(n)
        self.lab.ctl("volume", "rm", *self.lab.ctl("volume", "ls", "-q").split())


class Routes(Kind):
    """HTTPS hosts with a certificate each, 20 for each service"""
    size, listing = 100, ("http", "ls")

    def stack(self, numbers):
        return {"services": {f"a{i}": service(command=["httpd", "-f", "-h", "/etc"], init=True,
                                              **{"x-http": [f"h{k}.test:80" for k in numbers[i:i + 20]]})
                             for i in range(0, len(numbers), 20)}}

    def add(self, first, n):
        super().add(first, n)
        for host in (f"h{k}.test" for k in range(first, first + n, 20)):
            curl = ["curl", "-skv", "-m", "5", "--resolve", f"{host}:443:192.168.77.1", f"https://{host}/hosts"]
            wait_for(host, lambda: "localhost" in run(*self.lab.enter("n1"), *curl, check=False))


class Images(Kind):
    """images, each built on the node"""
    size, listing = 50, ("image", "ls")

    def add(self, first, n):
        (self.lab.work_dir / "Dockerfile").write_text("FROM busybox\nCOPY number /\n")
        for i in range(first, first + n):
            (self.lab.work_dir / "number").write_text(str(i))
            self.lab.ctl("image", "build", "-q", "-t", f"i{i}", self.lab.work_dir)

    def remove(self, n):
        self.lab.ctl("image", "rm", *(f"i{i}" for i in range(n + 1)))


class Nodes(Kind):
    """nodes, each with a task on one overlay and a published port"""
    size, listing = 4, ("node", "ls")

    def add(self, first, n):
        token = self.lab.ctl("join-token", "-q", "worker").strip()
        if first == 0:
            stack = {"version": "3.8", "services": {"a": service(ports=["8080:80"], deploy={"mode": "global"})}}
            self.lab.ctl("stack", "deploy", "-d", "-c", self.lab.write_stack(stack), "s")
        for node in self.lab.nodes[first + 1:first + n + 1]:
            self.lab.script("ctl", node, "join", "--skip-check", "clock", "--token", token, "192.168.77.1:2377")
        wait_for("the tasks to run", lambda: self.lab.ctl("service", "ls", "--format", "{{.Replicas}}").strip() ==
                 f"{first + n + 1}/{first + n + 1}")

    def remove(self, n):
        for node in self.lab.nodes[1:]:
            self.lab.ctl("leave", node=node)
        self.lab.ctl("node", "rm", "--force", *self.lab.ctl("node", "ls", "-q", "-f", "role=worker").split())


class Followers(Kind):
    """clients that follow one log, and read its 2,000 lines"""
    size, listing = 10, ("service", "logs", "s_a")

    def __init__(self, lab):
        super().__init__(lab)
        self.clients = []
        stack = {"services": {"a": service(command=["sh", "-c", "seq 2000; " + IDLE[2]])}}
        lab.ctl("stack", "deploy", "-c", lab.write_stack(stack), "s")

    def follow(self, _):
        client = subprocess.Popen([*self.lab.swarmctl(), "service", "logs", "-f", "--raw", "s_a"], stdout=subprocess.PIPE)
        self.clients.append(client)
        if b"2000\n" not in client.stdout:
            raise RuntimeError("a follower's stream has ended")

    def add(self, first, n):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(self.follow, range(n)))

    def remove(self, n):
        for client in self.clients:
            client.terminate()
        for client in self.clients:
            client.communicate()


def measure(kind_class, n):
    """Returns each figure by its name and unit."""
    with Lab("growth", n + 2 if kind_class is Nodes else 1, 1, "--empty") as lab:
        lab.script("ctl", "n1", "init", "--skip-check", "clock")
        lab.ctl("image", "pull", "busybox")
        kind = kind_class(lab)
        pids = [lab.agent_pid("n1"), lab.manager_pid("n1")]
        cpu_before, memory_before = [cpu_s(pid) for pid in pids], [status_mib(pid, "VmHWM") for pid in pids]
        figures = {("add", "s"): timed(lambda: kind.add(0, n)), ("list", "s"): timed(kind.list),
                   ("one more", "s"): timed(lambda: kind.add(n, 1)), ("remove", "s"): timed(lambda: kind.remove(n))}
        for name, pid, cpu, memory in zip(("agent", "manager"), pids, cpu_before, memory_before):
            figures[f"{name} CPU", "s"] = cpu_s(pid) - cpu
            figures[f"{name} memory", "MiB"] = status_mib(pid, "VmHWM") - memory
    time.sleep(2)  # the kernel frees namespaces in the background
    return figures


def main():
    kinds = {kind.__name__.lower(): kind for kind in Kind.__subclasses__()}
    for name in os.environ.get("KINDS", " ".join(kinds)).split():
        kind = kinds[name]
        n = round(kind.size * float(os.environ.get("SCALE", 1)))
        print(f"{name}: {n:,} and {10 * n:,} {kind.__doc__}")
        try:
            few, many = measure(kind, n), measure(kind, 10 * n)
        except (RuntimeError, TimeoutError) as error:
            print("    failed:", error)
            continue
        for (label, unit), value in few.items():
            ratio = many[label, unit] / max(value, FLOORS[unit])
            print(f"    {label:15} {value:8.2f} {many[label, unit]:8.2f} {unit:4} {ratio:6.1f}{'  !' * (ratio > LIMIT)}")


main()
