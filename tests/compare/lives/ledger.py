"""Judges a life step by step, and remembers what each excused difference has left behind, so that the comparison can go on.

An excuse may *set a service aside*: its container is then not the same on both engines. The other services are compared as before,
and so is every file that the service had written to a volume or folder."""
import copy
from dataclasses import dataclass, field

from lives import facts, model
from lives.facts import ABSENT, Difference, Facts, aspect_of
from lives.model import Service, Services

FAILED = "project status"
VERSION_ASPECTS = ("running", "release", "settings", "reads", "answers")  # what runs, as a visitor or a program sees it
STATE_ASPECTS = (*VERSION_ASPECTS, "containers", "paused", "address", "reaches", "migrated")
HISTORY_ASPECTS = ("events", "overlap", "order", "keeps", "hostname")  # how it came to run
HALF_APPLIED_FLAWS = {model.TAKEN_PORT, model.UNHEALTHY, model.FAILING_MIGRATION}  # Compose changes nothing for the others

# For how long an excuse sets its service aside:
FOR_ONE_STEP = {facts.IDLE_EDIT, facts.DEPENDENT_IS_REPLACED, facts.EDITED_FILE_REPLACES, facts.MIGRATION_IS_FRESH,
                facts.MIGRATION_BY_NAME}  # and only its history
UNTIL_DEPLOY = {facts.OLD_RELEASE_STAYS, facts.FAILURE_BY_CHANCE, facts.SCALE_ONLY_SCALES}
UNTIL_ALIKE = {facts.RESTART_WITHOUT_POLICY, facts.FINISHED_STAYS, facts.SIDECAR_FOLLOWS, facts.SIGNAL_IS_NO_STOP,
               facts.SIDECAR_RETURNS}
ENDING_KINDS = {facts.DATA_STAYS_APART, facts.ORPHAN_IN_THE_WAY}  # after these, the engines run different projects
# Only these may cost files that Docker still has, and only those in the container itself.
REPLACING_KINDS = {facts.DEPENDENT_IS_REPLACED, facts.EDITED_FILE_REPLACES}
OWNER_KINDS = {facts.FOLDER_FOR_USER, facts.VOLUME_FOR_USER, facts.OWNER_BY_CHANCE}


@dataclass(frozen=True)
class Step:
    text: str
    number: int
    dockers: Facts
    ours: Facts
    services: Services  # as rendered, with the orphans and the runner's marks
    finished: set[str]

    def differs(self, subject: str, aspects: tuple[str, ...]) -> bool:
        return any(self.dockers.get(f"{subject} {aspect}") != self.ours.get(f"{subject} {aspect}") for aspect in aspects)

    def deploys_all(self) -> bool:
        words = self.text.split()
        is_partial = "--no-recreate" in words or words[-1] in self.services
        return model.verb_of(self.text) == "up" and not is_partial and FAILED not in self.dockers | self.ours


@dataclass
class Verdict:
    differences: list[Difference]  # those that have no excuse
    excused: set[str]
    is_partial: bool  # an earlier excuse has kept a service's state from being compared
    is_last: bool  # no later step can be compared
    ledger: "Ledger"  # for the next step


def files_in(value: str) -> set[str]:
    return set(value.split()) - {"|", ABSENT}


def without_words(value: str, words: set[str]) -> str:
    replicas = {" ".join(word for word in replica.split() if word not in words) or ABSENT for replica in value.split("|")}
    return " | ".join(sorted(replicas))


def run_of(file: str) -> str:
    """Returns SERVICE.STEP for the program that has written the file."""
    return ".".join(file.split(".")[:2])


def source_of(subject: str, path: str, step: Step) -> str:
    """Names the volume or folder that holds the path. Returns an empty string if the path is in the container itself."""
    service = step.services.get(subject, {})
    sources = {model.IMAGE_VOLUMES.get(release, ""): f"anonymous {subject}" for release in files_in(step.dockers.get(f"{subject} release", ""))}
    for anchor in service.get("volumes_from", []):
        sources |= {target: source for target in model.PATHS if (source := source_of(anchor, target, step))}
    for mount in service.get("volumes", []):
        sources[model.target_of(mount)] = f"anonymous {subject} {mount}" if mount.startswith("/") else mount.split(":")[0]
    return sources.get(path) or sources.get(path.rpartition("/")[0] or path, "")


def is_cost_of_success(difference: Difference, step: Step) -> bool:
    """If a deploy fails only in Docker, the containers that it recreates here lose their own files."""
    subject, aspect, *path = difference.key.split()
    is_recreated = FAILED not in step.ours and "start" in step.ours.get(f"{subject} events", "")
    return aspect == "finds" and is_recreated and not source_of(subject, path[0], step)


def is_catching_up(subject: str, step: Step) -> bool:
    """Whether we replace a dependent behind a port now, which Compose has restarted in an earlier, half-applied release."""
    service = step.services.get(subject, {})
    restarts_with = [name for name, how in service.get("depends_on", {}).items() if how.get("restart")]
    follows = any(f"{name} events" in step.ours for name in restarts_with)
    return follows and "ports" in service and f"{subject} overlap" in step.ours


def leaders_of(service: Service) -> set[str]:
    """Returns the services whose replacement also restarts or replaces this one."""
    awaited = service.get("depends_on", {})
    plain = {name for name, how in awaited.items() if not how.get("restart")}
    tied = model.dependencies_of({key: value for key, value in service.items() if key != "depends_on"})
    return {*awaited} - plain | {*tied}


@dataclass
class Ledger:
    excusable: set[str]  # the kinds in differences.txt
    previous: Facts = field(default_factory=dict)  # ours, after the step before
    aside: dict[str, str] = field(default_factory=dict)  # the kind for which each service is set aside
    odd_runs: set[str] = field(default_factory=set)  # see run_of; these may have run on one engine only
    seen: set[str] = field(default_factory=set)  # every file that a program has found here
    extra: set[str] = field(default_factory=set)  # files that only we may have
    spread: set[str] = field(default_factory=set)  # files that more of our replicas may have than of Docker's
    dropped: set[tuple[str, str]] = field(default_factory=set)  # a service, and a file that only its container in Docker may have
    hostnames: set[tuple[str, str]] = field(default_factory=set)  # Docker's and ours, for containers of different ages
    owners: dict[str, Difference] = field(default_factory=dict)  # by source, the excused difference in its owner

    def is_state_compared(self, subject: str, step: Step) -> bool:
        kind = self.aside.get(subject)
        return kind is None or kind in FOR_ONE_STEP or (kind in UNTIL_DEPLOY and step.deploys_all())

    def kind_in_failure(self, key: str, step: Step) -> str:
        """Returns the excuse for a difference in a command that has failed here, or an empty string."""
        subject, aspect = key.split()[:2]
        flaws = {service[model.FLAW] for service in step.services.values() if model.FLAW in service}
        if FAILED not in step.ours or flaws - HALF_APPLIED_FLAWS or aspect in (*facts.DATA_ASPECTS, "reaches"):
            return ""
        if key == FAILED:
            return facts.UNHEALTHY_FAILS if model.UNHEALTHY in flaws else ""
        is_spared_by_docker = f"{subject} running" in step.dockers and f"{subject} events" not in step.dockers
        if is_spared_by_docker and step.differs(subject, ("events", *VERSION_ASPECTS)):
            return ""
        n_before, n_dockers, n_ours = (int(side.get(f"{subject} running", 0)) for side in (self.previous, step.dockers, step.ours))
        if not flaws:
            return facts.FAILURE_BY_CHANCE if FAILED in step.dockers and n_ours >= min(n_before, n_dockers) else ""
        service = step.services.get(subject, {})
        if model.FLAW not in service:
            return facts.OLD_RELEASE_STAYS if n_ours >= n_before else ""
        # A new task that is not healthy may run beside the old one, or in its place as in Docker.
        kept = ("answers",) if service[model.FLAW] == model.UNHEALTHY else VERSION_ASPECTS
        is_kept = all(self.previous.get(f"{subject} {aspect}") == step.ours.get(f"{subject} {aspect}") for aspect in kept)
        return facts.OLD_RELEASE_STAYS if is_kept and n_ours >= n_before else ""

    def kind_of_leader(self, key: str, step: Step) -> str:
        """A service shares the excuse of another one that it follows, if that one has started or stopped on one engine only."""
        subject, aspect = key.split()[:2]
        if aspect not in ("events", "hostname"):
            return ""
        leaders = sorted(leaders_of(step.services.get(subject, {})) & set(self.aside))
        return next((self.aside[name] for name in leaders if step.differs(name, ("events", "hostname"))), "")

    def may_lack(self, subject: str, path: str, file: str, step: Step) -> bool:
        source = source_of(subject, path, step)
        is_by_chance = source in self.owners and self.owners[source].kind == facts.OWNER_BY_CHANCE
        if file not in self.seen and (run_of(file) in self.odd_runs or is_by_chance):
            return True
        # A container that only Docker has made or kept may hold files of steps for which its service was set aside.
        is_replaced = self.aside.get(subject) in REPLACING_KINDS or (subject in self.aside and run_of(file) in self.odd_runs)
        is_replaced |= self.aside.get(subject) == facts.OLD_RELEASE_STAYS and is_catching_up(subject, step)
        if is_replaced and not source:
            self.dropped.add((subject, file))
        return (subject, file) in self.dropped

    def may_have(self, subject: str, path: str, file: str, step: Step) -> bool:
        source = source_of(subject, path, step)
        has_older_container = subject in self.aside and (not source or source.startswith("anonymous"))
        if has_older_container or source in self.owners:
            self.extra.add(file)
        return file in self.extra or run_of(file) in self.odd_runs

    def discount_files(self, key: str, dockers: Facts, ours: Facts, step: Step) -> None:
        subject, _, path = key.split()
        theirs, own = files_in(dockers.get(key, "")), files_in(ours.get(key, ""))
        lacking = {file for file in theirs - own if self.may_lack(subject, path, file, step)}
        if self.is_state_compared(subject, step):
            extra = {file for file in own - theirs if self.may_have(subject, path, file, step)}
            # Which replicas have these depends on which have run.
            uneven = {file for file in theirs & own if run_of(file) in self.odd_runs and "|" in dockers[key] + ours[key]}
            if facts.finds_more(key, dockers, ours):
                uneven |= theirs & self.spread
            dockers[key] = without_words(dockers.get(key, ""), lacking | uneven)
            ours[key] = without_words(ours.get(key, ""), extra | uneven)
            return
        # The engines may run different versions, with different mounts. But what both had there must not go only here.
        lost = theirs & files_in(self.previous.get(key, "")) - own - lacking
        if not lost or f"{subject} release" not in ours:
            ours[key] = dockers[key] = ABSENT

    def discount(self, step: Step) -> tuple[Facts, Facts]:
        """Returns Docker's facts and ours, without the files, names and host names that an excuse accounts for."""
        dockers, ours = dict(step.dockers), dict(step.ours)
        absent = {name: step.services.get(name, {}) for name in self.aside if not self.is_state_compared(name, step)}
        names = {name.removeprefix("${LIFE}-") for name in model.names_of(absent)}
        for key in [key for key in dockers | ours if dockers.get(key) != ours.get(key)]:
            if aspect_of(key) == "finds":
                self.discount_files(key, dockers, ours, step)
            elif aspect_of(key) == "hostname" and (dockers.get(key), ours.get(key)) in self.hostnames:
                ours[key] = dockers[key]
            elif aspect_of(key) == "reaches":
                for side in (dockers, ours):
                    value = side.get(key, "")
                    side[key] = without_words(value, {word for word in value.split() if names & set(word.split("="))})
        return ({key: value for key, value in dockers.items() if value != ABSENT},
                {key: value for key, value in ours.items() if value != ABSENT})

    def is_accounted_for(self, key: str, step: Step) -> bool:
        subject, aspect, *path = key.split()
        values = step.dockers.get(key, ABSENT), step.ours.get(key, ABSENT)
        if aspect == "finds":
            return False  # discount_files has left only what counts
        if subject in self.aside and (aspect in HISTORY_ASPECTS or not self.is_state_compared(subject, step)):
            return True
        owner = self.owners.get(source_of(subject, path[0], step)) if path else None
        if aspect == "owner":
            return owner is not None and values == (owner.dockers, owner.ours)
        if aspect == "writers":
            found = files_in(" ".join(side.get(f"{subject} finds {path[0]}", "") for side in (step.dockers, step.ours)))
            return owner is not None or any(file.split(".")[0] in self.aside for file in found)
        return False

    def note(self, difference: Difference, step: Step) -> None:
        subject, aspect, *path = difference.key.split()
        if difference.kind in OWNER_KINDS and aspect == "owner":
            self.owners[source_of(subject, path[0], step)] = difference
        elif difference.kind in (facts.SCALE_KEEPS_VOLUMES, facts.VOLUME_RETURNS):
            self.extra |= files_in(difference.ours) - files_in(difference.dockers)
            in_all_replicas = set.intersection(*(files_in(replica) for replica in difference.dockers.split("|")))
            self.spread |= files_in(difference.dockers) - in_all_replicas
        elif difference.kind in FOR_ONE_STEP | UNTIL_DEPLOY | UNTIL_ALIKE:
            self.aside[subject] = difference.kind
            self.odd_runs.add(f"{subject}.{step.number}")

    def find_differences(self, step: Step, settled: set[str]) -> list[Difference]:
        dockers, ours = self.discount(step)
        ignored = settled | {key for key in dockers | ours if self.is_accounted_for(key, step)}
        found = facts.compare(dockers, ours, step.text, step.number, step.services, step.finished, ignored)
        kinds = [self.kind_in_failure(one.key, step) or (one.kind in self.excusable and one.kind) or
                 self.kind_of_leader(one.key, step) or one.kind for one in found]
        return [Difference(kind, one.key, one.dockers, one.ours) for kind, one in zip(kinds, found)]

    def is_spared_by_refusal(self, difference: Difference, step: Step) -> bool:
        """If only we refuse a deploy, our old container lacks the new mounts. It must still find all that it found before."""
        key = difference.key
        return FAILED in step.ours and aspect_of(key) == "finds" and step.ours.get(key) == self.previous.get(key)

    def is_alike_again(self, subject: str, step: Step) -> bool:
        if self.aside[subject] in FOR_ONE_STEP:
            return True
        is_gone = f"{subject} containers" not in step.dockers
        if self.aside[subject] in UNTIL_DEPLOY and not step.deploys_all() and not is_gone:
            return False
        # The files of a stopped container can't be seen, so it stays aside until it runs.
        is_visible = is_gone or f"{subject} release" in step.dockers or f"{subject} migrated" in step.dockers
        return is_visible and not step.differs(subject, tuple(aspect for aspect in STATE_ASPECTS if aspect != "reaches"))

    def close_step(self, step: Step) -> None:
        for subject in list(self.aside):
            key = f"{subject} hostname"
            self.hostnames.add((step.dockers.get(key, ABSENT), step.ours.get(key, ABSENT)))
            is_cut_off = self.aside[subject] == facts.SIDECAR_FOLLOWS and step.differs(subject, ("reaches",))
            if self.is_alike_again(subject, step) and not is_cut_off:
                del self.aside[subject]
        if step.text == "compose down -v":
            self.owners = {source: owner for source, owner in self.owners.items() if "/" in source.split()[0]}
        self.previous = step.ours

    def judge(self, step: Step) -> Verdict:
        """Leaves this ledger as it is, so that the step can be judged again while its facts settle."""
        after = copy.deepcopy(self)
        after.seen |= {file for key, value in step.ours.items() if aspect_of(key) == "finds" for file in files_in(value)}
        after.odd_runs |= {f"{subject}.{step.number}" for subject in self.aside}
        unlike = [name for name in self.aside if not self.is_state_compared(name, step) and step.differs(name, STATE_ASPECTS)]
        # These commands fail if they meet a container in the wrong state.
        if unlike and model.verb_of(step.text) in ("pause", "unpause", "kill") and step.differs("project", ("status",)):
            return Verdict([], set(), is_partial=True, is_last=True, ledger=after)

        # A difference hides those that it could explain. So the step is compared again after each excuse.
        settled: set[str] = set()
        excused: set[str] = set()
        while True:
            differences = after.find_differences(step, settled)
            forgiven = [difference for difference in differences if difference.kind in self.excusable]
            if not forgiven:
                break
            if ending := {difference.kind for difference in forgiven} & ENDING_KINDS:
                remaining = [one for one in differences if one not in forgiven and
                             not is_cost_of_success(one, step) and not self.is_spared_by_refusal(one, step)]
                return Verdict(remaining, ending, bool(unlike), is_last=True, ledger=after)
            for difference in forgiven:
                after.note(difference, step)
                settled.add(difference.key)
                excused.add(difference.kind)
        after.close_step(step)
        return Verdict(differences, excused, bool(unlike), is_last=False, ledger=after)
