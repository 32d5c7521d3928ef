"""The leader's placements a second (bench_leader.c), with 1,000 nodes and at ten times that size.

    tests/bench/run leader
"""
import re
import statistics

from lab import BIN, run

ROUNDS = 5


def measure(nodes: int) -> int:
    output = run(BIN / "bench_leader", nodes, nodes * 100)
    print("; ".join(output.splitlines()))
    return int(re.findall(r"(\d+) placements/s", output)[0])


small = statistics.median(measure(1000) for _ in range(ROUNDS))
large = measure(10000)
print(f"placement rate at 10,000 nodes, of that at 1,000 (median of {ROUNDS}): {large / small:.2f}; target: 0.6")
