"""Measures the processor time of idle nodes on which every self-check has work: a manager, a proxy and an overlay.

The agent's whole time is an upper bound for what the checks cost it.
"""
import time

from lab import Lab, children, cpu_s, name_of

IDLE_S = 60
WEB = {"image": "busybox", "command": "httpd -f", "deploy": {"replicas": 3},
       "x-http": {"host": "shop.test", "port": 80, "certificate": "none"}}


def read_times(lab: Lab) -> dict[str, float]:
    """The mean over the nodes, by program."""
    times: dict[str, float] = {}
    for agent in map(lab.agent_pid, lab.nodes):
        for pid in [agent, *children(agent)]:
            times[name_of(pid)] = times.get(name_of(pid), 0) + cpu_s(pid) / len(lab.nodes)
    return times


def main() -> None:
    with Lab("checks", 3, 3) as lab:
        lab.ctl("stack", "deploy", "-c", lab.write_stack({"services": {"web": WEB}}), "shop")
        time.sleep(5)
        before = read_times(lab)
        time.sleep(IDLE_S)
        for name, seconds in read_times(lab).items():
            print(f"idle CPU of {name}, of one core: {(seconds - before.get(name, 0)) / IDLE_S:.2%}")


if __name__ == "__main__":
    main()
