"""Rule 11: of two commands that overlap, one waits or fails."""
import re
import threading
from collections.abc import Iterator

from .facts import Finding, Identity, stamp
from .programs import read_identities
from .site import Outcome, Site
from .undos import Moment, is_kept

UNDER_WAY = re.compile(r"reading the backup|The undo has begun|stopping the services")


class SecondCommand:
    """A colleague's command, which begins once the first one says that it is under way."""

    def __init__(self, site: Site, args: list[str], delay_s: float, app_version: int | None) -> None:
        self.site, self.args = site, args
        self.app_version = app_version  # the one that it deploys, if that is known
        self.outcome: Outcome | None = None
        self.identities: dict[str, Identity] = {}  # when it ended
        self.error: BaseException | None = None
        self.timer = threading.Timer(delay_s, self.run)

    def on_output(self, text: str) -> None:
        if self.timer.ident is None and UNDER_WAY.search(text):
            self.timer.start()

    def run(self) -> None:
        try:
            self.outcome = self.site.run(self.args, lambda _: "y", lambda text: "non-zero exit" in text)
            self.identities = read_identities(self.site.lab)
        except BaseException as error:
            self.error = error

    def wait(self) -> None:
        if self.timer.ident is not None:
            self.timer.join()
        if self.error:
            raise self.error

    def was_refused(self) -> bool:
        return self.outcome is None or (self.outcome.status != 0 and "nothing was changed" in self.outcome.text)


def judge_overlap(first: Outcome, second: Outcome, before: Moment, between: dict[str, Identity], after: Moment,
                  app_version: int | None) -> Iterator[Finding]:
    """between has the directories at the second command's end. app_version is what that command has deployed."""
    if first.status != 0 or second.status != 0 or "No changes" in second.text:
        return
    replaced = [name for name, identity in before.identities.items()
                if not is_kept(name) and identity != after.identities.get(name)]
    if replaced and all(between.get(name) == before.identities[name] for name in replaced):
        yield Finding(11, "both commands exited with 0, although the second ended before the first replaced the data")
    for name, kept in ((name, kept) for name in replaced for kept in filter(is_kept, after.identities)):
        if after.identities[kept] == before.identities[name] and stamp(after.files(kept)) != stamp(before.files(name)):
            yield Finding(11, f"both commands exited with 0, but the second has migrated {kept}, which the first set aside")
    if app_version and "app" in after.deployed and after.deployed["app"].app_version != app_version:
        yield Finding(11, f"both commands exited with 0, but app does not have version {app_version} of the second")
