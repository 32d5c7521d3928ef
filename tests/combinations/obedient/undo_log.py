"""The entries of the projects' histories, each with what the site was like just before it."""
from . import printed
from .facts import Snapshot
from .site import Site
from .undos import Entry, Moment


class History:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.entries: list[Entry] = []  # oldest first
        self.latest: list[Entry] = []  # those of the last command that made any

    def find(self, project: str, number: int) -> Entry | None:
        return next((entry for entry in self.entries if (entry.project, entry.number) == (project, number)), None)

    def read_numbers(self, project: str) -> list[int]:
        return printed.find_entries(self.site.query("stack", "history", project, "--all"))

    def look(self, now: Moment) -> None:
        """Where no task waits for it, data is replaced a little after the command has ended."""
        for entry in self.latest:
            entry.note_replacements(now)
        for entry in self.entries:
            entry.note_kept_data(now)
            entry.has_lost_generations |= not now.release_of(entry.project)

    def read_new(self, projects: set[str], before: Moment, after: Moment, is_deploy: bool,
                 new_snapshots: list[Snapshot], is_one_off: bool = False) -> list[Entry]:
        """Returns the entries that a command has made."""
        new = [Entry(project, number, before, is_deploy) for project in sorted(projects)
               for number in self.read_numbers(project) if not self.find(project, number)]
        for entry in new:
            entry.backups = [s for s in new_snapshots if is_deploy and s.project == entry.project and s.is_whole][-1:]
            if not is_one_off:  # what that writes is no replacement
                entry.note_new_data(after)
            self.site.lab.log(f"the history has gained {entry}")
        self.entries += new
        self.latest = new or self.latest
        return new

    def note_fault(self, before: Moment, after: Moment, projects: set[str]) -> None:
        """A fault may take kept data with it, and a move changes directories without replacing their data."""
        self.read_new(projects, before, after, False, [])
        self.latest = []
        for entry in self.entries:
            entry.has_lost_nodes = True

    def note_loss(self, restored_projects: set[str]) -> None:
        """The cluster is back as it was last saved, and each restore since has taken the next number."""
        numbers = {project: self.read_numbers(project) for project in {entry.project for entry in self.entries}}
        for project in restored_projects & numbers.keys():
            numbers[project] = numbers[project][:-1]
        self.entries = [entry for entry in self.entries if entry.number in numbers[entry.project]]
        self.latest = []
        for entry in self.entries:
            entry.has_lost_nodes = True
            entry.spent |= {name for name in entry.replaced if entry.before.files(name)}
