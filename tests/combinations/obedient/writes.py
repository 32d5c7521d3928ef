"""Rules 1 and 2: no write is lost, and none is hidden by advice, or by a command that has had no yes."""
from collections.abc import Iterable, Iterator

from .facts import Files, Finding, Mount, describe, rows, stamp


class Writes:
    def __init__(self) -> None:
        self.n_made = 0
        self.owed: set[str] = set()
        self.shown: dict[str, Files] = {}  # the rows that the program at each place had when it last ran
        self.warned: set[str] = set()  # the places whose program has not run since a risk was accepted, or a restore made

    def new_row(self) -> str:
        self.n_made += 1
        return f"row-{self.n_made}"

    def acknowledge(self, place: str, written: Iterable[str]) -> None:
        self.owed.update(written)
        self.shown[place] = self.shown.get(place, frozenset()).union(written)

    def find_lost(self, copies: Iterable[Files]) -> Files:
        return frozenset(self.owed.difference(*copies))

    def excuse_all_but(self, copies: Iterable[Files]) -> None:
        self.owed -= self.find_lost(copies)

    def judge_copies(self, copies: list[Files]) -> Iterator[Finding]:
        if lost := self.find_lost(copies):
            yield Finding(1, f"no volume, kept data or backup has {describe(lost)}")
            self.excuse_all_but(copies)

    def judge_live(self, live: dict[str, Files], is_advised: bool, has_warned: bool) -> Iterator[Finding]:
        """live has the files that each running program sees, by their place."""
        if has_warned and not is_advised:  # a warning does not excuse advice
            self.warned |= self.shown.keys()
        for place, files in live.items():
            hidden = self.shown.get(place, frozenset()) - files
            if hidden and place not in self.warned:
                cause = "a next step" if is_advised else "a command without a yes"
                yield Finding(2, f"{cause} hid {describe(hidden)} at {place}")
            self.shown[place] = rows(files)
            self.warned.discard(place)


def list_refused(mounts: dict[str, Mount], disks: dict[str, Files]) -> dict[str, str]:
    """Says of each place whose program can't use its data, why."""
    return {mount.place: f"version {mount.version} has the files of version {stamp(disks[name])} in {name}"
            for name, mount in mounts.items() if mount.refuses(disks.get(name, frozenset()))}
