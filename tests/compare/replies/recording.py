"""Reads and writes sequences with their replies. A reply is stored as its changes from the last reply of its kind."""
import collections
import dataclasses
import json
import pathlib
import re
from typing import Any

from compare import INDENT, parse_answers

Reply = dict[str, Any]  # masked values by their paths, such as "State.ExitCode"
ABSENT = "absent"


@dataclasses.dataclass
class Sequence:
    name: str
    steps: list[str]
    replies: list[Reply] = dataclasses.field(default_factory=list)

    def subject(self) -> str:
        return self.name.rstrip("0123456789")

    def calls(self) -> list[str]:
        """Names the call that each step's reply answers, as in "GET /containers/*/json"."""
        calls, pending = [], []
        for step in self.steps:
            call = re.sub(r"\$[\w:-]+|missing", "*", re.split(r"\?| \{", step)[0])
            if call.startswith("& "):
                pending.append(call[2:])
            calls.append(pending.pop(0) if call == "collect" else call)
        return calls


def show(reply: Reply, path: str) -> str:
    return json.dumps(reply[path], separators=(",", ":")) if path in reply else ABSENT


def list_changes(old: Reply, new: Reply) -> list[str]:
    return [f"{INDENT}{path} = {show(new, path)}" for path in sorted({*old, *new}) if show(old, path) != show(new, path)]


def apply_changes(old: Reply, lines: list[str]) -> Reply:
    new = dict(old)
    for path, value in (line.split(" = ", 1) for line in lines):
        if value == ABSENT:
            del new[path]
        else:
            new[path] = json.loads(value)
    return new


def find_usual_replies(sequences: list[Sequence]) -> dict[str, Reply]:
    """For each call, the commonest value at each path."""
    by_call = collections.defaultdict(list)
    for sequence in sequences:
        for call, reply in zip(sequence.calls(), sequence.replies):
            if not is_brief(reply):
                by_call[call].append(reply)
    usual = {}
    for call, replies in sorted(by_call.items()):
        paths = {path for reply in replies for path in reply}
        values = {path: collections.Counter(show(reply, path) for reply in replies).most_common(1)[0][0] for path in paths}
        usual[call] = {path: json.loads(value) for path, value in values.items() if value != ABSENT}
    return usual


def is_brief(reply: Reply) -> bool:
    """An error or an empty list is stored whole, after its step, and the next reply is not compared with it."""
    return len(reply) <= 3


def save(path: pathlib.Path, sequences: list[Sequence]) -> None:
    usual = find_usual_replies(sequences)
    lines = ["=== usual replies"]
    for call, reply in usual.items():
        lines += [call, *list_changes({}, reply)]
    for sequence in sequences:
        lines += ["", "=== " + sequence.name]
        last = dict(usual)
        for step, call, reply in zip(sequence.steps, sequence.calls(), sequence.replies):
            if is_brief(reply):
                lines += [step, INDENT + json.dumps(reply, sort_keys=True)]
            else:
                lines += [step, *list_changes(last[call], reply)]
                last[call] = reply
    path.write_text("\n".join(lines) + "\n", "utf-8")


def load(path: pathlib.Path) -> list[Sequence]:
    _, head, *texts = re.split(r"^=== ", path.read_text("utf-8"), flags=re.M)
    usual = {call: apply_changes({}, lines) for call, lines in parse_answers(head)[1:]}
    sequences = []
    for text in texts:
        (name, _), *entries = parse_answers(text)
        sequence, last = Sequence(name, [step for step, _ in entries]), dict(usual)
        for call, (_, lines) in zip(sequence.calls(), entries):
            if lines and lines[0].startswith("{"):
                sequence.replies.append(json.loads(lines[0]))
            else:
                last[call] = apply_changes(last.get(call, {}), lines)
                sequence.replies.append(last[call])
        sequences.append(sequence)
    return sequences
