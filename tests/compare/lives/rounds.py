"""Plays a round of new lives on Docker and on Swarm, or shrinks those that differ. Started by `run --round` or `run --shrink`."""
import argparse
import collections
import concurrent.futures
import filecmp
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

from compare import Case
from lives.draw import draw_life
from lives.facts import Difference
from lives.model import Life, count_deciding_steps
from lives.shrink import shrink

Results = dict[str, dict[str, Any]]  # what play.py reports, by the life's name

RUN = pathlib.Path(__file__).parents[1] / "run"
PATIENCE_S = os.environ.get("PATIENCE", "20")
WAYS = {"docker": ["--record"], "node": [], "laptop": ["--laptop"]}


def read_results(directory: pathlib.Path, way: str) -> Results:
    return {result["name"]: result for result in json.loads((directory / f"{way}.json").read_text("utf-8"))}


def play(directory: pathlib.Path, way: str, names: list[str]) -> Results:
    """Leaves the output in WAY.log, and the results in WAY.json."""
    results, log = directory / f"{way}.json", directory / f"{way}.log"
    results.unlink(missing_ok=True)
    with log.open("w") as output:
        subprocess.run([RUN, "--lives", *WAYS[way], "--patience", PATIENCE_S, "--results", results,
                        *(directory / f"{name}.txt" for name in names)], stdout=output, stderr=output, check=False,
                       env=os.environ | {"LAB": os.environ.get("LAB", "round") + way[0]})
    if not results.exists():
        sys.exit(f"the lives could not be played: see {log}")
    return read_results(directory, way)


def record(directory: pathlib.Path, lives: dict[str, Life]) -> list[str]:
    """Returns the names of the lives that Docker has played to their end."""
    directory.mkdir(parents=True, exist_ok=True)
    for name, life in lives.items():
        (directory / f"{name}.txt").write_text(life.text(), "utf-8")
    return [name for name, result in play(directory, "docker", list(lives)).items() if not result["failure"]]


def is_recorded(path: pathlib.Path, life: Life) -> bool:
    """A recording may end before its life does."""
    if not path.exists():
        return False
    case = Case(path)
    steps = [step for step, _ in case.steps]
    return case.head == life.head() and steps == life.steps[:len(steps)] and any(answer for _, answer in case.steps)


def record_missing(directory: pathlib.Path, lives: dict[str, Life]) -> list[str]:
    """Like record, but keeps the recordings of an earlier run."""
    if missing := {name: life for name, life in lives.items() if not is_recorded(directory / f"{name}.txt", life)}:
        record(directory, missing)
    return [name for name, life in lives.items() if is_recorded(directory / f"{name}.txt", life)]


def differences_of(result: dict[str, Any]) -> list[Difference]:
    return [Difference(**difference) for difference in result["differences"]]


def summarize(names: list[str], by_way: dict[str, Results]) -> list[str]:
    kinds = collections.defaultdict(list)
    differing, in_data, excused = set(), set(), set()
    for way, results in by_way.items():
        for name in names:
            differences = differences_of(results[name])
            labels = {difference.kind + " (DATA)" * difference.is_about_data() for difference in differences}
            labels |= {"not played to its end"} if results[name]["failure"] else set()
            differing |= {name} if labels else set()
            in_data |= {name for difference in differences if difference.is_about_data()}
            excused |= {name for _ in results[name]["excused"]}
            for label in labels:
                kinds[label].append(f"{name} ({way})")
    excuses = collections.Counter(kind for name in names for kind in {kind for results in by_way.values() for kind in results[name]["excused"]})
    return [f"excused in {count} lives: {kind}" for kind, count in excuses.most_common()] + [
        f"{kind}: {', '.join(where)}" for kind, where in sorted(kinds.items())] + [
        f"{len(names) - len(differing)} of {len(names)} lives match, {len(excused - differing)} of them with an excuse; "
        f"{len(in_data)} differ in data"]


def describe_coverage(lives: dict[str, Life], way: str, results: Results) -> str:
    """Counts from the drawn lives, so a step that Docker has not recorded is one that was not compared."""
    n_drawn = sum(count_deciding_steps(life.steps) for life in lives.values())
    n_compared = sum(count_deciding_steps(lives[name].steps[:result["n_compared"]]) for name, result in results.items())
    n_partial = sum(number <= result["n_compared"] for result in results.values() for number in result["partial_steps"])
    return (f"{way}: {n_compared} of {n_drawn} drawn steps were compared ({100 * n_compared // n_drawn} %), "
            f"and {n_compared - n_partial} with no service set aside by an earlier excuse ({100 * (n_compared - n_partial) // n_drawn} %)")


def play_round(directory: pathlib.Path, first: int, count: int) -> int:
    lives = {f"seed-{seed}": draw_life(seed) for seed in range(first, first + count)}
    names = record_missing(directory, lives)
    if failed := [name for name in lives if name not in names]:
        print("Docker could not play these, so they are left out:", *failed, flush=True)
    if not names:
        return 1
    with concurrent.futures.ThreadPoolExecutor() as pool:
        by_way = dict(zip(("node", "laptop"), pool.map(lambda way: play(directory, way, names), ("node", "laptop"))))
    print(*summarize(names, by_way), *(describe_coverage(lives, way, results) for way, results in by_way.items()), sep="\n", flush=True)
    differing = [name for name in names if any(results[name]["differences"] or results[name]["failure"] for results in by_way.values())]
    if not differing:
        return 0

    # A difference counts only if Docker gives the same answers again.
    record_missing(directory / "again", {name: lives[name] for name in differing})
    unsteady = [name for name in differing if not filecmp.cmp(directory / f"{name}.txt", directory / "again" / f"{name}.txt", False)]
    print(f"Docker repeats its answers for {len(differing) - len(unsteady)} of the {len(differing)} lives that differ")
    for name in unsteady:
        print(f"{name} is a matter of chance: compare it with the file in {directory / 'again'}")
    return 1


def shrink_life(directory: pathlib.Path, way: str, name: str) -> None:
    """Keeps the shortest life so far in a file, so that shrinking may be interrupted."""
    result = read_results(directory, way)[name]
    if not result["differences"]:
        print(f"{name} does not differ")
        return
    wanted = max(differences_of(result), key=Difference.is_about_data)
    case = Case(directory / f"{name}.txt")
    life = Life(json.loads(case.files["services.json"]), [step for step, _ in case.steps[:result["n_steps"]]])
    shortest = directory / f"short-{name}-{way}.txt"
    with tempfile.TemporaryDirectory() as temporary:
        scratch = pathlib.Path(temporary)

        def try_lives(lives: list[Life]) -> list[int | None]:
            names = record(scratch, {str(number): life for number, life in enumerate(lives)})
            results = play(scratch, way, names) if names else {}
            lengths = {int(name): result["n_steps"] for name, result in results.items()
                       if any(difference.kind == wanted.kind for difference in differences_of(result))}
            return [lengths.get(number) for number in range(len(lives))]

        shortest.write_text(life.text(), "utf-8")
        for life in shrink(life, wanted.key.split()[0], try_lives):
            shortest.write_text(life.text(), "utf-8")
    print(f"{shortest} shows the kind \"{wanted.kind}\":\n{life.text()}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("action", choices=["round", "shrink"])
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--laptop", action="store_true")
    parser.add_argument("numbers", nargs="+", type=int)
    options = parser.parse_intermixed_args()
    if options.action == "round":
        if len(options.numbers) != 2:
            parser.error("expected the first seed and the number of lives")
        return play_round(options.directory.resolve(), *options.numbers)
    for seed in options.numbers:
        shrink_life(options.directory.resolve(), "laptop" if options.laptop else "node", f"seed-{seed}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
