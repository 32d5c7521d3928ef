"""Rule 10: a change of data starts no migration. The next `up` runs the job if the data lacks it, and only then."""
from collections.abc import Iterable, Iterator

from .facts import Files, Finding, describe
from .undos import NOTHING, Moment


def list_runs(copies: Iterable[Files]) -> Files:
    """Each run of the job leaves a file "migration-VERSION.RANDOM" in the data."""
    return frozenset(name for files in copies for name in files if name.startswith("migration-"))


def judge_switch(known: Files, after: Moment) -> Iterator[Finding]:
    """known has the runs that any copy had before the command."""
    if started := list_runs(after.disks.values()) - known:
        yield Finding(10, f"a change of data has started {describe(started)}")


def judge_up(known: Files, before: Moment, after: Moment, is_complete: bool) -> Iterator[Finding]:
    """A job that is new or has been edited runs in any case, as under Compose. is_complete: all services are up."""
    if after.job is None:
        return
    log = list_runs([after.disks.get(after.job.volume, NOTHING)])
    runs = frozenset(run for run in log if run.startswith(f"migration-{after.job.version}."))
    if is_complete and not runs:
        yield Finding(10, f"after up, {after.job.volume} lacks migration {after.job.version}")
    if before.job == after.job and runs - known and len(runs) > 1:
        yield Finding(10, f"{after.job.volume} has had one migration twice: {describe(runs)}")
