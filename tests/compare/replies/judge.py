"""Compares two engines' replies, and sorts the differences into those that differences.txt lists and the others."""
import collections
import dataclasses
import re

from compare import OURS, REPLIES, load_excused_kinds
from replies.recording import Reply, Sequence, show


def compile_pattern(pattern: str) -> re.Pattern[str]:
    """`*` stands for any text, and `{a,b}` for one of the alternatives."""
    def translate(match: re.Match[str]) -> str:
        if match[1] is not None:
            return "(?:" + "|".join(compile_pattern(choice).pattern for choice in match[1].split(",")) + ")"
        return ".*" if match[0] == "*" else re.escape(match[0])
    return re.compile(re.sub(r"\{([^{}]*)\}|.", translate, pattern))


def is_filled(reply: Reply, path: str) -> bool:
    return any(other.startswith((path + ".", path + "[")) for other in reply)


def compare_replies(dockers: Reply, ours: Reply) -> list[str]:
    """If the statuses differ, the bodies can't be compared. Of an object that only one side has filled, the members are listed."""
    if "failure" in ours:
        return [f"failure: {show(ours, 'failure')}"]
    paths = ["status"] if dockers.get("status") != ours.get("status") else sorted({*dockers, *ours})
    return [f"{path}: {show(dockers, path)} -> {show(ours, path)}" for path in paths
            if show(dockers, path) != show(ours, path) and not (is_filled(dockers, path) or is_filled(ours, path))]


@dataclasses.dataclass
class Verdict:
    name: str
    listed: set[tuple[str, str]] = dataclasses.field(default_factory=set)  # the section and the pattern of each entry that applies
    unlisted: list[str] = dataclasses.field(default_factory=list)


class Judge:
    def __init__(self, entries: list[tuple[str, str]] | None = None) -> None:
        if entries is None:
            entries = [(section, pattern) for section in (OURS, REPLIES) for pattern in sorted(load_excused_kinds(section))]
        self.entries = {entry: compile_pattern(entry[1]) for entry in entries}

    def judge(self, dockers: Sequence, ours: Sequence) -> Verdict:
        verdict = Verdict(dockers.name)
        for number, (call, expected, found) in enumerate(zip(dockers.calls(), dockers.replies, ours.replies), 1):
            for difference in compare_replies(expected, found):
                text = f"{dockers.subject()} {call} {difference}"
                if entry := next((entry for entry, pattern in self.entries.items() if pattern.fullmatch(text)), None):
                    verdict.listed.add(entry)
                else:
                    verdict.unlisted.append(f"step {number}: {text}")
        return verdict


def summarize(verdicts: list[Verdict]) -> list[str]:
    places = collections.defaultdict(list)
    for verdict in verdicts:
        for step, text in (line.split(": ", 1) for line in verdict.unlisted):
            places[text].append(f"{verdict.name} {step}")
    kinds = collections.Counter(pattern for verdict in verdicts for section, pattern in verdict.listed if section == REPLIES)
    passed = [verdict for verdict in verdicts if not verdict.unlisted]
    n_close = sum(all(section == OURS for section, _ in verdict.listed) for verdict in passed)
    return [*(f"listed, in {count}: {pattern}" for pattern, count in kinds.most_common()),
            *(f"DIFFERS {text} ({len(where)} times, first in {where[0]})" for text, where in sorted(places.items())),
            f"{len(passed)} of {len(verdicts)} sequences match or differ only in listed kinds; {n_close} match in all but the fields that are ours"]
