"""What the model knows: writes, copies, versions, and the policies that the user wrote."""
from dataclasses import dataclass, field
from typing import NamedTuple

DAY_S = 86400
SENT_FILE = "sent"  # what the checkout has in its mounted folder

Files = frozenset[str]  # the names in one copy: a "row-N" for each write, and "version-N"
Identity = frozenset[tuple[str, int]]  # the nodes and inodes of a name's directories, which a rename does not change


def rows(files: Files) -> Files:
    return frozenset(name for name in files if name.startswith("row-"))


def stamp(files: Files) -> int | None:
    return max((int(name.removeprefix("version-")) for name in files if name.startswith("version-")), default=None)


def describe(files: Files) -> str:
    return " ".join(sorted(files, key=lambda name: (len(name), name))) or "nothing"


def is_anonymous(name: str) -> bool:
    """Such a volume gets another name with each new service, so the rules know it only by its place."""
    return name.startswith("anon-")


class Finding(NamedTuple):
    rule: int
    text: str


class Keep(NamedTuple):
    last: int = 0
    daily: int = 0

    def __repr__(self) -> str:
        return "keep " + " ".join(f"{period}={n}" for period, n in self._asdict().items() if n)


class Mount(NamedTuple):
    place: str  # the path in the container, which no other mount of the project has
    version: int | None = None  # that of the program, if it stamps this data
    migrates: bool = False  # whether the program also takes the data of earlier versions
    has_own_schedule: bool = False
    fails: bool = False  # whether the program exits once it has migrated the data

    def refuses(self, files: Files) -> bool:
        found = stamp(files)
        return None not in (found, self.version) and (found > self.version if self.migrates else found != self.version)


class Job(NamedTuple):
    """The deployed migration job."""
    service_id: str
    version: int
    volume: str


class Member(NamedTuple):
    """One volume or folder in a snapshot."""
    place: str
    series: str
    files: Files
    is_continued: bool = False


@dataclass(frozen=True)
class Snapshot:
    id: str
    rank: int
    time: float
    project: str
    kind: str  # "manual", "scheduled" or "extra"
    is_whole: bool  # a backup of the project, and not of one volume
    members: dict[str, Member] = field(hash=False)
    has_failure: bool = False
    untouched: frozenset[str] = frozenset()  # the folders that had only what the project sent

    def __str__(self) -> str:
        return f"{self.id} ({self.kind}, of {self.project if self.is_whole else ', '.join(self.members)})"
