"""Records sequences on Docker, or replays and judges them. Started by `run --replies`, inside the lab's node."""
import argparse
import concurrent.futures
import pathlib
import sys

from replies import recording
from replies.draw import draw_sequence
from replies.judge import Judge, summarize
from replies.play import Player, pull_images
from replies.recording import Sequence

RECORDED = pathlib.Path(__file__).parent / "recorded.txt"
PARALLEL_SEQUENCES = 8


def play_all(sequences: list[Sequence], work_dir: pathlib.Path) -> list[Sequence]:
    masks = pull_images()
    players = [Player(sequence, number, masks, work_dir) for number, sequence in enumerate(sequences)]
    with concurrent.futures.ThreadPoolExecutor(PARALLEL_SEQUENCES) as pool:
        return list(pool.map(Player.play, players))


def record(sequences: list[Sequence], path: pathlib.Path) -> bool:
    failed = [sequence for sequence in sequences if "failure" in sequence.replies[-1]]
    for sequence in failed:
        print(f"Docker could not play {sequence.name}, so it is left out: {sequence.replies[-1]['failure']}")
    recording.save(path, [sequence for sequence in sequences if sequence not in failed])
    return not failed


def judge_all(dockers: list[Sequence], ours: list[Sequence], must_use_every_entry: bool) -> bool:
    judge = Judge()
    verdicts = list(map(judge.judge, dockers, ours))
    unused = set(judge.entries).difference(*(verdict.listed for verdict in verdicts)) if must_use_every_entry else set()
    for section, pattern in sorted(unused):
        print(f"no recorded sequence differs in this way, so remove it from differences.txt: {section}: {pattern}")
    print(*summarize(verdicts), sep="\n")
    return bool(verdicts) and not unused and not any(verdict.unlisted for verdict in verdicts)


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("work_dir", type=pathlib.Path)
    parser.add_argument("--replies", action="store_true")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--seeds", nargs=2, type=int, metavar=("FIRST", "COUNT"), help="with --record, draws new sequences")
    parser.add_argument("--only", help="replays only these sequences, separated by commas")
    parser.add_argument("--save", type=pathlib.Path, help="a file for our own replies")
    parser.add_argument("file", nargs="?", type=pathlib.Path, default=RECORDED)
    options = parser.parse_intermixed_args()
    if (options.seeds and not options.record) or (options.only and options.record):
        parser.error("--seeds is only for recording, and --only for replaying")
    if options.seeds:
        sequences = [Sequence(*draw_sequence(seed)) for seed in range(options.seeds[0], sum(options.seeds))]
    else:
        sequences = [sequence for sequence in recording.load(options.file) if not options.only or sequence.name in options.only.split(",")]
    played = play_all(sequences, options.work_dir)
    if options.record:
        return 0 if record(played, options.file) else 1
    if options.save:
        recording.save(options.save, played)
    return 0 if judge_all(sequences, played, options.file == RECORDED and not options.only) else 1


if __name__ == "__main__":
    sys.exit(main())
