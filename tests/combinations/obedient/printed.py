"""Reads what swarmctl prints: questions, advice, and what a restore says that it does."""
import calendar
import re
import shlex
import time
from typing import NamedTuple

TABLE_HEADER = ["DATA", "NEWEST BACKUP", "CHOSEN", "WRITTEN BY"]
PLACEHOLDER = re.compile(r"\b[A-Z]{2,}\b|\.\.\.")


class Row(NamedTuple):
    newest: str | None  # a snapshot's ID
    chosen: str  # a snapshot's ID, or the words that stand in its place
    written_by: str


class Transfer(NamedTuple):
    """A line such as "shop_old as shop_new on n1", with the snapshots that its heading names."""
    source: str
    target: str
    snapshots: list[str]


def as_plain_text(output: bytes) -> str:
    return re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", output.decode(errors="replace")).replace("\r\n", "\n").replace("\r", "\n")


def find_question(text: str) -> str | None:
    match = re.search(r"^.*(\[y/N\]|\[Y/n\]|\[N\]o\b).*", text, re.MULTILINE)
    return match[0].strip() if match else None


def has_risk(text: str) -> bool:
    return bool(re.search(r"(deploy|rollback|change) has (a|\d+) risks?:", text))


def find_carries(text: str) -> list[str]:
    """Finds the options with which a refusal offers to take data along."""
    return [word for options in re.findall(r'add "(--carry [^"]+)"', text) for word in shlex.split(options)]


def as_arguments(command: str) -> list[str] | None:
    """Returns None for a command with a placeholder, or for another program than swarmctl."""
    return shlex.split(command)[1:] if command.startswith("swarmctl ") and not PLACEHOLDER.search(command) else None


def find_next_steps(text: str) -> list[list[str]]:
    """Finds "Next step: COMMAND", "To go back, run: COMMAND", and an indented command on a line of its own."""
    commands = re.findall(r"^(?: *Next step: |To (?:go back|take the copy back), run: | {2,})(swarmctl .*)$", text, re.MULTILINE)
    return list(filter(None, map(as_arguments, commands)))


def find_first_step(text: str) -> list[str] | None:
    """Finds "First run: COMMAND" in a refusal."""
    match = re.search(r"First run: (swarmctl .*)", text)
    return as_arguments(match[1]) if match else None


def find_way_back(text: str) -> list[str] | None:
    """Finds the command that takes an undo back, which is no advice to run it."""
    match = re.search(r"To take this back: (swarmctl .*)", text)
    return as_arguments(match[1]) if match else None


def find_offered_undos(text: str) -> list[list[str]]:
    """Finds the undos that `stack data` lists beside kept data. They answer no problem, so they are no choices."""
    return list(filter(None, map(as_arguments, re.findall(r"^To put back all .*: (swarmctl .*)", text, re.MULTILINE))))


def find_entries(history: str) -> list[int]:
    """Returns the numbers in the column DATA of `stack history`, in ascending order."""
    return sorted(map(int, re.findall(r"^\d* +d(\d+) ", history, re.MULTILINE)))


def find_offered_snapshots(text: str) -> list[str]:
    return re.findall(r'"--snapshot ([0-9a-f]{8})"', text)


def find_latest_origin(text: str) -> str | None:
    """A repository has several after a cluster has been restored from it."""
    match = re.search(r"the latest first: ([\w-]+)", text)
    return match[1] if match else None


def find_choices(text: str) -> list[list[str]]:
    """Finds the commands of the first run of lines "To LABEL: COMMAND", which exclude each other."""
    label = r"(?:roll back, run|undo, run|(?!take this back|put back all|[^:\n]*, run)[^:\n]+)"
    block = re.search(rf"^ *To {label}: +swarmctl .*(\n *To .*)*", text, re.MULTILINE)
    return list(filter(None, map(as_arguments, re.findall(r": +(swarmctl .*)", block[0])))) if block else []


def find_transfers(text: str) -> list[Transfer]:
    transfers = []
    block = r"^(Restoring snapshot .*(?:\nand snapshot .*)*):\n((?: {4}.*\n)+)"
    for heading, lines in re.findall(block, text, re.MULTILINE):
        for source, target in re.findall(r"^ {4}(\S+)(?: as (\S+))? on \S+", lines, re.MULTILINE):
            transfers.append(Transfer(source, target or source, re.findall(r"snapshot ([0-9a-f]{8})", heading)))
    return transfers


def find_anonymous_place(name: str) -> str | None:
    """Takes a name from a table, which shows an anonymous volume by its service and its place."""
    match = re.search(r"(/cache\d*)\b", name)
    return match[1] if match else None


def find_promoted_instants(text: str) -> dict[str, int]:
    """Returns the time up to which each promoted copy is said to have all writes."""
    found = re.findall(r"^(.*) will continue from the copy on .* lacks all writes after (\S+ \S+) UTC", text, re.MULTILINE)
    return {name: calendar.timegm(time.strptime(instant, "%Y-%m-%d %H:%M:%S")) for name, instant in found}


def find_table(text: str) -> list[tuple[str, Row]]:
    def snapshot_in(cell: str) -> str | None:
        match = re.search(r"\b[0-9a-f]{8}$", cell)
        return match[0] if match else None

    table, is_in_table = [], False
    for line in text.splitlines():
        cells = re.split(r" {2,}", line.strip())
        if is_in_table and len(cells) >= 3:
            newest = snapshot_in(cells[1])
            chosen = newest if cells[2] == "the same" else snapshot_in(cells[2])
            table.append((cells[0], Row(newest, chosen or cells[2], " ".join(cells[3:]))))
        else:
            is_in_table = cells == TABLE_HEADER
    return table
