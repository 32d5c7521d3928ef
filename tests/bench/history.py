"""Measures what history costs a node with 100 services of one task each, and how fast it answers.

    tests/bench/run history

The node's file is first filled with 30 days of copies of a real sample. Then the agent takes a sample every second, and
the costs are scaled to a sample a minute. The file is synced after each sample, since the kernel would write it out
within a minute.
"""
import json
import os
import pathlib
import sqlite3
import statistics
import time

from lab import Lab, cpu_s, status_mib, timed, wait_for

SERVICES = 100
SAMPLES = 240  # enough for two checkpoints of the write-ahead log
MINUTE_MS, HALF_HOUR_MS = 60_000, 1_800_000
COMMAND = ["sh", "-c", "trap 'exit 0' TERM; head -c 3000000 /dev/zero >/x; sleep 100000 & wait"]


def written_bytes(pid):
    return int(pathlib.Path(f"/proc/{pid}/io").read_text().split("\nwrite_bytes: ")[1].split()[0])


def start_agent(lab, interval_s):
    os.environ["SWARM_AGENT_ENV"] = f"SWARM_HISTORY_INTERVAL={interval_s}"
    lab.script("start", "n1")
    return lab.agent_pid("n1")


def fill(path):
    """Leaves the last whole half hour to be rolled up, and 30 samples to be dropped."""
    db = sqlite3.connect(path)
    sample = db.execute("SELECT hash, data FROM fine ORDER BY length(data) DESC").fetchone()
    now_ms = int(time.time()) * 1000
    db.executescript("DELETE FROM fine; DELETE FROM coarse")
    for table, period_ms, n, skipped in ("fine", MINUTE_MS, 2940, 0), ("coarse", HALF_HOUR_MS, 1442, 1):
        end_ms = now_ms - now_ms % period_ms - skipped * period_ms
        db.executemany(f"INSERT INTO {table} VALUES(NULL, ?, ?, ?, ?)",
                       ((end_ms - i * period_ms, period_ms // MINUTE_MS, *sample) for i in range(n, 0, -1)))
    db.commit()
    db.close()
    return len(sample[1])


def follow_samples(pid, path, n):
    """Returns the processor time and the bytes written during the next n seconds."""
    before = cpu_s(pid), written_bytes(pid)
    for _ in range(n):
        time.sleep(1 - (time.time() - 0.7) % 1)  # a sample is taken at each full second
        for file in path.parent.glob(path.name + "*"):
            with open(file) as f:
                os.fsync(f)
    return cpu_s(pid) - before[0], written_bytes(pid) - before[1]


def time_query(lab, since, *names):
    def query():
        lines = lab.ctl("top", "--since", since, "--format", "{{len .Series.memory}}", *names).split()
        assert len(lines) == (len(names) or SERVICES), lines
    return statistics.median(timed(query) for _ in range(5))


def main():
    os.environ["SWARM_AGENT_ENV"] = "SWARM_HISTORY_INTERVAL=1"
    with Lab("history", 1, 1) as lab:
        path = lab.state_dir / "n1/history.db"
        services = {f"background-worker-{i}": {"image": "busybox", "command": COMMAND, "deploy": {
            "resources": {"limits": {"memory": "64m"}}}} for i in range(SERVICES)}
        lab.ctl("stack", "deploy", "-c", lab.write_stack({"services": services}), "production")
        wait_for("a sample of all", lambda: SERVICES == sum(
            any(json.loads(line)["Series"].get("memory", []))
            for line in lab.ctl("top", "--since", "3s", "--format", "json").splitlines()))
        lab.script("kill", "n1", "agent")
        print(f"one sample of {SERVICES} services: {fill(path)} bytes; the file with 30 days: {path.stat().st_size / 1e6:.0f} MB")

        time.sleep(0 if time.time() % 60 < 35 else 61 - time.time() % 60)  # so that no sample is due while idle
        pid = start_agent(lab, 60)
        time.sleep(10)
        idle_cpu_s = follow_samples(pid, path, 10)[0] / 10
        idle_mib = status_mib(pid, "VmRSS")
        lab.script("kill", "n1", "agent")

        pid = start_agent(lab, 1)
        follow_samples(pid, path, 3)
        tidy_cpu_s, tidy_bytes = cpu_s(pid), written_bytes(pid)  # an upper bound: the agent's start is included
        time.sleep(7)
        used_s, n_bytes = follow_samples(pid, path, SAMPLES)
        daily_cpu_s = 1440 * (used_s / SAMPLES - idle_cpu_s) + 48 * tidy_cpu_s
        print(f"CPU: {1000 * (used_s / SAMPLES - idle_cpu_s):.0f} ms a sample, {1000 * tidy_cpu_s:.0f} ms a roll-up: "
              f"{daily_cpu_s / 864:.3f} % of a core; target: under 1")
        print(f"written: {n_bytes / SAMPLES / 1e3:.1f} kB a sample, {tidy_bytes / 1e3:.0f} kB a roll-up: "
              f"{(1440 * n_bytes / SAMPLES + 48 * tidy_bytes) / 1e6:.1f} MB a day; target: under 50")
        print(f"the agent's RSS: {idle_mib:.1f} MiB before its first sample, and "
              f"{status_mib(pid, 'VmRSS') - idle_mib:.1f} MiB more while recording; target: under 3")
        for since in "720h", "48h":
            print(f"top --since {since}: {time_query(lab, since, 'production_background-worker-7'):.2f} s for one service, "
                  f"{time_query(lab, since):.2f} s for all; target: under 1")
        time.sleep(20)
        print(f"the agent's RSS 20 s after those: {status_mib(pid, 'VmRSS') - idle_mib:.1f} MiB more than before")


main()
