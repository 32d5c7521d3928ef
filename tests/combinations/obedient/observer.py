"""Looks at the site after each command, and hands what it sees to the rules."""
import json
import re
import threading
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from lab import polls

from . import neighbor
from .facts import Files, Finding, Job, Mount, Snapshot
from .programs import find_running, list_files, read_disks, read_identities
from .project import SERVICES, SHARED_VOLUME, Project
from .retention import NO_POLICY, Policies, Policy, judge_first_backups, judge_removals, never_end, never_lower
from .site import Site
from .undo_log import History
from .undos import Moment, judge_pins, list_undone_backups
from .writes import Writes, list_refused


def image_version(spec: dict) -> int:
    return int(re.findall(r"stand-in-\w+:(\d+)", spec["TaskTemplate"]["ContainerSpec"]["Image"])[0])


class Observer:
    def __init__(self, site: Site, steps: list[str]) -> None:
        self.site, self.steps = site, steps
        self.findings: list[tuple[int, Finding]] = []  # each with the number of its step
        self.writes = Writes()
        self.history = History(site)
        self.counts: Counter[str] = Counter()  # of undos by their outcome, and of other rare events
        self.releases: list[Project] = []  # each version of the file that the user has had
        self.deployed: dict[str, Project] = {}  # by service
        self.caches: list[str] = []  # the deployed services with an anonymous volume
        self.job: Job | None = None
        self.write_times: dict[str, float] = {}  # by row
        self.write_lock = threading.Lock()  # during a fault, another thread writes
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
        return Moment(read_disks(lab), read_identities(lab), self.deployed, processes, self.read_caches(), self.job,
                      self.site.now())

    def read_caches(self) -> dict[str, Files]:
        return {f"/{name}": list_files(root / name) for name, root in find_running(self.site.lab).items()
                if name in self.caches}

    def read_services(self, sent: Project | None, goes_back: bool) -> None:
        """sent is the file that the command has read, if it has read one."""
        ids = self.site.query("service", "ls", "-q").split()
        services = json.loads(ids and self.site.query("service", "inspect", *ids) or "[]")
        deployed, self.caches, self.job = {}, [], None
        for service_id, spec in ((service["ID"], service["Spec"]) for service in services):
            name = spec["Name"].partition("_")[2]
            if name in SERVICES and "release" in spec["Labels"]:
                file = self.releases[int(spec["Labels"]["release"])]
                # `service update` changes the image, and leaves the label.
                deployed[name] = replace(file, app_version=image_version(spec)) if name == "app" else file
            elif name == "migrate":
                self.job = Job(service_id, image_version(spec), spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"])
            elif re.fullmatch(r"cache\d*", name):
                self.caches.append(name)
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
        if SHARED_VOLUME in of_data:  # a policy covers the whole group
            of_data |= dict.fromkeys(neighbor.MOUNTS, of_data[SHARED_VOLUME])
        self.policy_at = {mount.place: of_data[name] for name, mount in self.mounts().items()}
        own = settle(frozenset(file.keep for file in files), before.of_projects.get(project), before.of_projects.get(project))
        self.in_force.append(Policies(of_data, before.of_projects | {project: own}))

    # ---- the programs ----

    def wait_for_programs(self, patience_s: float) -> dict[str, Files]:
        """Returns what each running program sees, once all run that can."""
        for elapsed in polls(lambda: "the programs"):
            running, refused = find_running(self.site.lab), self.refused()
            hopeless = {*refused, *(mount.place for mount in self.mounts().values() if mount.fails)}
            if elapsed > patience_s or all(name in running or f"/{name}" in hopeless for name in [*self.deployed, *self.caches]):
                break
        return {mount.place: list_files(running[service] / mount.place[1:]) for service, file in self.deployed.items()
                if service in running for mount in file.mounts(service).values() if mount.place not in refused
                } | self.read_caches()

    def write(self, service: str, place: str, written: Iterable[str]) -> None:
        """Writes through the program's own mounts, if it runs."""
        root = find_running(self.site.lab).get(service)
        for row in written if root else []:
            try:
                (root / place[1:] / row).write_text(f"{row}\n")
                (root / place[1:]).stat()  # a program that has ended meanwhile acknowledges nothing
            except OSError:
                return
            if service == neighbor.NAME:  # rule 9 says what it must go on seeing
                self.writes.owed.add(row)
            else:
                self.writes.acknowledge(place, [row])
            self.write_times[row] = self.site.now()
            self.site.lab.log(f"{service} has written {row} to {place}")

    # ---- copies ----

    def backed_up(self) -> list[Files]:
        return [member.files for snapshot in self.snapshots for member in snapshot.members.values()]

    def undone_backups(self) -> set[Snapshot]:
        return list_undone_backups(self.history.entries, self.snapshots)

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
