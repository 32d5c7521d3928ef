"""Three real managers against many played agents (bench_fleet.c), with 20 tasks for each agent.

    tests/bench/run fleet        SIZES="500 2000 5000" HEARTBEAT=1s

Each service has 100 replicas and an overlay network of its own. One service publishes a port, so every node is sent the
list of all nodes. After the deploy, a follower's host loses power; it returns, and then the leader's host does.
The last lines compare each recovery at the largest size with that at the smallest.
"""
import os
import subprocess
import time

from lab import BIN, Lab, cpu_s, run, status_mib, timed, wait_for

TASKS_PER_AGENT, REPLICAS, SERVICES_PER_STACK = 20, 100, 50
IDLE_S = 10
CALM_S = 6  # longer than it takes to mark a node as down
HEARTBEAT = os.environ.get("HEARTBEAT", "1s")


class Fleet:
    def __init__(self, lab, size):
        self.lab, self.size = lab, size
        switch = f"swl-{lab.name}"
        run("ip", "-n", switch, "route", "add", "local", "10.99.0.0/16", "dev", "lo")
        self.log = open(lab.run_dir / "fleet.log", "w")
        self.process = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{switch}", BIN / "bench_fleet", str(size), "192.168.77.1:2377",
             lab.ctl("join-token", "-q", "worker").strip(), lab.state_dir / "n1/identity/ca.pem", lab.work_dir],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, text=True)

    def counts(self):
        print(file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line:
            raise RuntimeError((self.lab.run_dir / "fleet.log").read_text()[-500:])
        return dict(zip(("attached", "attachments", "running"), map(int, line.split())))

    def wait_until_attached(self):
        wait_for("the agents to attach", lambda: self.counts()["attached"] == self.size, 300)

    def close(self):
        self.process.kill()
        self.process.wait()


def deploy(lab, fleet):
    n_services = fleet.size * TASKS_PER_AGENT // REPLICAS
    for first in range(0, n_services, SERVICES_PER_STACK):
        names = [f"s{i}" for i in range(first, min(first + SERVICES_PER_STACK, n_services))]
        services = {name: {"image": "busybox", "networks": [name], "deploy": {"replicas": REPLICAS}} for name in names}
        if first == 0:
            services["s0"]["ports"] = ["8080:80"]
        stack = {"version": "3.8", "services": services, "networks": {name: {} for name in names}}
        lab.ctl("stack", "deploy", "-d", "--resolve-image", "never", "-c", lab.write_stack(stack), f"k{first}")
    wait_for("the agents to run the tasks", lambda: fleet.counts()["running"] >= n_services * REPLICAS, 300)
    wait_for("the managers to know it", lab.all_tasks_run, 300)


def lose_manager(lab, fleet, victim):
    """Returns the time from the power cut until every agent has its assignments again, and how many had to move."""
    before = fleet.counts()["attachments"]
    lab.script("kill", victim, "all")
    start = end = time.monotonic()
    last = None
    while time.monotonic() < end + CALM_S:
        time.sleep(0.1)
        counts = fleet.counts()
        if counts["attached"] < fleet.size or counts["attachments"] != (last or before):
            end, last = time.monotonic(), counts["attachments"]
        if end > start + 120:
            raise TimeoutError("the agents did not settle within 120 s")
    return end - start, fleet.counts()["attachments"] - before


def is_calm(pid: int) -> bool:
    before = cpu_s(pid)
    time.sleep(1)
    return cpu_s(pid) - before < 0.1


def count_marked_down(lab):
    logs = "".join((lab.run_dir / node / "agent.log").read_text() for node in lab.nodes)
    return sum('"node is down"' in line and "10.99." in line for line in logs.splitlines())


def measure(size: int) -> dict[str, float]:
    """Returns the time of each recovery that has ended, by the role of the lost manager."""
    recoveries = {}

    def show(label, value):
        print(f"{size:5} agents  {label:58} {value}")

    def recover(role: str, victim: str) -> None:
        recoveries[role], n_moved = lose_manager(lab, fleet, victim)
        show(f"the {role}'s host dies: until all agents are served again",
             f"{recoveries[role]:.1f} s, {n_moved} reconnections")

    with Lab("fleet", 3, 3) as lab:
        lab.ctl("update", "--dispatcher-heartbeat", HEARTBEAT)
        for node in lab.nodes:
            lab.ctl("node", "update", "--availability", "drain", node)
        fleet = Fleet(lab, size)
        try:
            show("join", f"{timed(fleet.wait_until_attached):.1f} s")
            show(f"deploy {size * TASKS_PER_AGENT:,} tasks", f"{timed(lambda: deploy(lab, fleet)):.1f} s")
            time.sleep(CALM_S)
            leader = lab.leader()
            nodes = sorted(lab.nodes, key=lambda node: node != leader)
            pids = [lab.manager_pid(node) for node in nodes]
            before = [cpu_s(pid) for pid in pids]
            time.sleep(IDLE_S)
            show("idle CPU of the leader and the followers, of one core",
                 ", ".join(f"{(cpu_s(pid) - used) / IDLE_S:.1%}" for pid, used in zip(pids, before)))
            show("their RSS", ", ".join(f"{status_mib(pid, 'VmRSS'):.0f} MiB" for pid in pids))
            show("reconnections so far", fleet.counts()["attachments"] - size)
            recover("follower", nodes[1])
            lab.script("reboot", nodes[1])
            wait_for("the follower to return", lambda: "Unreachable" not in lab.ctl(
                "node", "ls", "-f", "role=manager", "--format", "{{.ManagerStatus}}", node=nodes[2]))
            time.sleep(CALM_S)
            # Until it has replayed its log, losing another manager would mean losing the majority.
            wait_for("the follower to catch up", lambda: is_calm(lab.manager_pid(nodes[1])), 60)
            recover("leader", lab.leader(nodes[2]))
            show(f"healthy nodes marked as down, with a heartbeat of {HEARTBEAT}", count_marked_down(lab))
        except (TimeoutError, RuntimeError) as error:
            show("failed", error)
        finally:
            fleet.close()
    return recoveries


results = {int(n): measure(int(n)) for n in os.environ.get("SIZES", "500 2000 5000").split()}
small, large = min(results), max(results)
for lost in ("follower", "leader") if small < large else ():
    ratio = f"{results[large][lost] / results[small][lost]:.1f}" if all(lost in results[n] for n in (small, large)) else "failed"
    print(f"recovery from the loss of the {lost}'s host with {large:,} agents, of that with {small:,}: {ratio}; "
          f"target: at most {large / small:g}")
