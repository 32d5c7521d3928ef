"""Looks at the site after each command, and hands what it sees to the rules."""
import json
import time
from collections import Counter
from collections.abc import Iterable

from lab import polls

from .facts import Files, Finding, Mount, Snapshot, rows
from .history import History
from .programs import find_running, list_files, read_disks, read_identities
from .project import SERVICES, Project
from .retention import NO_POLICY, Policies, Policy, judge_first_backups, judge_removals, never_end, never_lower
from .site import Site
from .undos import Moment, judge_pins
from .writes import Writes, list_refused


class Observer:
    def __init__(self, site: Site, steps: list[str]) -> None:
        self.site, self.steps = site, steps
        self.findings: list[tuple[int, Finding]] = []  # each with the number of its step
        self.writes = Writes()
        self.history = History(site)
        self.undos: Counter[str] = Counter()  # by their outcome
        self.releases: list[Project] = []  # each version of the file that the user has had
        self.deployed: dict[str, Project] = {}  # by service
        self.in_force = [Policies()]  # since the last look at the repository
        self.policy_at: dict[str, Policy] = {}  # by the place at which the data is mounted
        self.snapshots: list[Snapshot] = []
        self.writers: dict[tuple[str, str], int | None] = {}
        self.last_due_time = 0.0  # when a schedule was last due, by the host's clock

    def report(self, findings: Iterable[Finding]) -> None:
        for finding in findings:
            self.findings.append((len(self.steps) - 1, finding))
            self.site.lab.log(f"!! rule {finding.rule}: {finding.text}")

    # ---- what is deployed ----

    def mounts(self) -> dict[str, Mount]:
        return {name: mount for service, file in self.deployed.items() for name, mount in file.mounts(service).items()}

    def deployed_name(self) -> str | None:
        return next((file.name for file in self.deployed.values()), None)

    def refused(self) -> dict[str, str]:
        return list_refused(self.mounts(), read_disks(self.site.lab))

    def is_any_failing(self) -> bool:
        return bool(self.refused()) or any(mount.fails for mount in self.mounts().values())

    def capture(self) -> Moment:
        lab = self.site.lab
        processes = {service: str(root) for service, root in find_running(lab).items()}
        return Moment(read_disks(lab), read_identities(lab), self.deployed, processes)

    def read_services(self, sent: Project | None, goes_back: bool) -> None:
        """sent is the file that the command has read, if it has read one."""
        ids = self.site.query("service", "ls", "-q").split()
        services = json.loads(ids and self.site.query("service", "inspect", *ids) or "[]")
        specs = [service["Spec"] for service in services]
        deployed = {spec["Name"].split("_")[1]: self.releases[int(spec["Labels"]["release"])] for spec in specs
                    if "release" in spec["Labels"] and spec["Name"].split("_")[1] in SERVICES}
        has_changed, self.deployed = deployed != self.deployed, deployed
        if deployed and (has_changed or sent):
            self.update_policies({*deployed.values(), *filter(None, [sent])}, goes_back)

    def update_policies(self, files: set[Project], goes_back: bool) -> None:
        before, project = self.in_force[-1], self.deployed_name()

        def settle(policy: Policy, earlier: Policy | None, present: Policy | None) -> Policy:
            return never_lower(never_end(policy, present or NO_POLICY), earlier or NO_POLICY) if goes_back else policy

        of_data = dict(before.of_data)  # data that is left behind goes on under its last policy
        for name, mount in self.mounts().items():
            of_data[name] = settle(frozenset(file.keep_at(mount.place) for file in files), before.of_data.get(name),
                                   self.policy_at.get(mount.place))
        self.policy_at = {mount.place: of_data[name] for name, mount in self.mounts().items()}
        own = settle(frozenset(file.keep for file in files), before.of_projects.get(project), before.of_projects.get(project))
        self.in_force.append(Policies(of_data, before.of_projects | {project: own}))

    # ---- the programs ----

    def wait_for_programs(self, patience_s: float) -> dict[str, Files]:
        """Returns what each running program sees, once all run that can."""
        for elapsed in polls(lambda: "the programs"):
            running, refused = find_running(self.site.lab), self.refused()
            hopeless = {*refused, *(mount.place for mount in self.mounts().values() if mount.fails)}
            if elapsed > patience_s or all(name in running or f"/{name}" in hopeless for name in self.deployed):
                break
        return {mount.place: list_files(running[service] / mount.place[1:]) for service, file in self.deployed.items()
                if service in running for mount in file.mounts(service).values() if mount.place not in refused}

    def write(self, service: str, place: str, written: Iterable[str]) -> None:
        """Writes through the program's own mounts, if it runs."""
        root = find_running(self.site.lab).get(service)
        for row in written if root else []:
            try:
                (root / place[1:] / row).write_text(f"{row}\n")
            except OSError:
                return
            self.writes.acknowledge(place, [row])
            self.site.lab.log(f"{service} has written {row} to {place}")

    def wait_until_folder_is_known(self) -> None:
        """A node notices the first write to a sent folder only at its next scan, and a person is not that quick."""
        for name in (name for name in self.mounts() if ":./" in name and rows(read_disks(self.site.lab).get(name, frozenset()))):
            for elapsed in polls(lambda: "the folder"):
                if elapsed > 3 or name in self.site.query("volume", "ls", "--format", "{{.Name}}").split():
                    break

    # ---- copies ----

    def backed_up(self) -> list[Files]:
        return [member.files for snapshot in self.snapshots for member in snapshot.members.values()]

    def check_copies(self) -> None:
        before, after = self.snapshots, self.site.repository.snapshots()
        for snapshot in sorted({*before} ^ {*after}, key=lambda snapshot: snapshot.rank):
            self.site.lab.log(f"the repository has {'gained' if snapshot in after else 'lost'} {snapshot}")
            for name, mount in self.mounts().items():
                self.writers.setdefault((snapshot.id, name), mount.version)
        removals = list(judge_removals(before, after, self.in_force, self.site.now()))
        self.report(removals)
        self.report(judge_pins([s for s in before if s not in after], self.history.entries))
        if time.monotonic() > self.last_due_time + 30:
            self.report(judge_first_backups(before, after))
        expired = [] if removals else [m.files for s in before if s not in after for m in s.members.values()]
        self.snapshots, self.in_force = after, self.in_force[-1:]
        for elapsed in polls(lambda: "the disks"):  # a node may be renaming data
            copies = [*read_disks(self.site.lab).values(), *self.backed_up()]
            if elapsed > 3 or not self.writes.find_lost(copies + expired):
                break
        self.report(self.writes.judge_copies(copies + expired))
        self.writes.excuse_all_but(copies)
