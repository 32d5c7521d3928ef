#!/usr/bin/env -S python3 -B
"""Counts what a node does to start one more task on an overlay. strace follows the agent and all that it runs.

    tests/bench/run start        TRACE=FILE keeps the trace
    VM_PROGRAM=tests/bench/start.py tests/integration/vm.sh        the same under cgroup v2
"""
import os
import pathlib
import re
import signal
import subprocess
import time

from lab import REPO, Lab, children, run, status_mib, wait_for

TASKS = 3 if "VM_PROGRAM" in os.environ else 20  # tracing is slow under emulation
KINDS = {
    "programs run, with the task's own": r"execve\(",
    "mounts and unmounts": r"(mount|umount2|move_mount|pivot_root)\(",
    "cgroups made": r'mkdir(at)?\([^"]*"/sys/fs/cgroup/\w+/',
    "writes to cgroups": r"write\(\d+</sys/fs/cgroup",
    "netlink calls": r"send(to|msg)\(\d+<.*(nlmsg_|AF_NETLINK)",
    "syncs": r"(fsync|fdatasync|syncfs|sync)\(",
    "all system calls": r"\w+\(",
}


def main():
    run(REPO / "deploy/install-deps", "peer")
    with Lab("start", 1, 1) as lab:
        lab.ctl("update", "--dispatcher-heartbeat", "30s")
        service = {"image": "busybox", "command": ["sleep", "100000"], "stop_grace_period": "0s"}
        lab.ctl("stack", "deploy", "-d", "-c", lab.write_stack({"version": "3.8", "services": {"web": service}}), "s")
        wait_for("the first task", lab.all_tasks_run)
        trace = pathlib.Path(os.environ.get("TRACE", lab.work_dir / "trace"))
        pids = [lab.agent_pid("n1")] + [pid for pid in children(lab.agent_pid("n1")) if pid != lab.manager_pid("n1")]
        tracer = subprocess.Popen(["strace", "-fyqq", "-e", "status=successful,failed", "-o", trace,
                                   *(f"--attach={pid}" for pid in pids)])
        wait_for("strace", lambda: all(status_mib(pid, "TracerPid") for pid in pids))
        time.sleep(1)  # for the other threads
        lab.ctl("service", "scale", "-d", f"s_web={1 + TASKS}")
        wait_for("the other tasks", lab.all_tasks_run)
        time.sleep(1)
        tracer.send_signal(signal.SIGINT)
        tracer.wait(30)
        calls = [line.split(None, 1)[-1] for line in trace.read_text(errors="replace").splitlines()]
    print(f"| for each of {TASKS} tasks | |\n|---|---|")
    for label, pattern in KINDS.items():
        counted = [call for call in calls if re.match(pattern, call) and (label.startswith("all") or " = -1 " not in call)]
        print(f"| {label} | {len(counted) / TASKS:.1f} |")


main()
