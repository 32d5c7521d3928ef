"""The leader's placements a second (bench_leader.c), against release 0.1 and at ten times the size.

    tests/bench/run leader
"""
import pathlib
import re
import statistics

from lab import BIN, REPO, run

OLD_RELEASE = "2b36ae86"
ROUNDS = 5


def measure(label: str, bin_dir: pathlib.Path, nodes: int) -> int:
    output = run(bin_dir / "bench_leader", nodes, nodes * 100)
    print(f"{label:9}{'; '.join(output.splitlines())}")
    return int(re.findall(r"(\d+) placements/s", output)[0])


old_bin = pathlib.Path(run(REPO / "tests/integration/build-release", OLD_RELEASE, "bench_leader", timeout=1800).strip())
# The two take turns, so that a change in the machine's speed affects both.
rounds = [(measure(OLD_RELEASE, old_bin, 1000), measure("current", BIN, 1000)) for _ in range(ROUNDS)]
old, new = (statistics.median(rates) for rates in zip(*rounds))
large = measure("current", BIN, 10000)
print(f"placement rate at 1,000 nodes, of {OLD_RELEASE}'s (medians of {ROUNDS}): {new / old:.2f}; target: 1")
print(f"placement rate at 10,000 nodes, of that at 1,000: {large / new:.2f}; target: 0.6")
