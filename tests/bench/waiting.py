"""Measures what it costs swarmctl to wait for 50 services, and for 500.

    tests/bench/run waiting

No node can take the tasks, so the deploy waits until its timeout. The figure is the processor time of swarmctl during
ten seconds of that wait. The lowest of three counts.
"""
import subprocess
import time

from lab import IDLE, Lab, cpu_s

SETTLE_S = 3
WAIT_S = 10


def measure(lab: Lab, n: int) -> float:
    service = {"image": "busybox", "command": IDLE, "network_mode": "none",
               "deploy": {"placement": {"constraints": ["node.hostname == nowhere"]}}}
    path = lab.write_stack({"services": {f"s{i}": service for i in range(n)}})
    command = [*lab.swarmctl(), "stack", "deploy", "-c", path, f"wait{n}"]
    costs = []
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as deploy:
        time.sleep(SETTLE_S)
        for _ in range(3):
            before = cpu_s(deploy.pid)
            time.sleep(WAIT_S)
            if deploy.poll() is not None:
                raise RuntimeError(f"the deploy did not wait, but exited with {deploy.returncode}")
            costs.append(cpu_s(deploy.pid) - before)
        deploy.kill()
    return min(costs)


with Lab("waiting", 1, 1) as one_node:
    small, large = measure(one_node, 50), measure(one_node, 500)
print(f"{WAIT_S} s of waiting: {small * 1000:.1f} ms for 50 services, {large * 1000:.1f} ms for 500, "
      f"which is {large / small:.1f} times as much")
