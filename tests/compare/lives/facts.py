"""Turns what the programs saw into facts that two engines can agree on, and names the kinds of difference.

A fact's key is "SUBJECT ASPECT", perhaps followed by a path. The subject is a service, or "project"."""
import collections
import math
import re
import signal
from dataclasses import dataclass, field
from typing import Collection

from lives.model import (MIGRATES, MOUNTS_FILES, PATH_NOT_IN_IMAGE, PATHS, RUN_SUFFIX, SLOW_CHECK, SLOW_START_S, Service, Services,
                         dependencies_of, target_of, verb_of)

Facts = dict[str, str]

ABSENT = "-"
MARK = ".by"  # begins the name of the file by which a process is counted as a writer
DATA_ASPECTS = ("finds", "owner", "writers")
STEP_ASPECTS = ("status", "events", "order", "overlap", "keeps")  # these are about one step; the others last
# A difference in one of these groups explains those in the later ones.
CAUSES = [("status",), ("events", "running")]
OVERLAP_BEHIND_PORT = "a new task starts first behind a port"
RESTART_WITHOUT_POLICY = "a service without a policy is restarted"
FINISHED_STAYS = "a finished service is not run again"
SIDECAR_FOLLOWS = "a sidecar goes down with its anchor"
IDLE_EDIT = "an edit that means nothing to a container leaves it alone"
FOLDER_FOR_USER = "a missing folder is made for the service's user"
SCALE_KEEPS_VOLUMES = "scale keeps the anonymous volumes of what it recreates"
VOLUME_RETURNS = "an anonymous volume returns with its path"
SIGNAL_IS_NO_STOP = "a signal does not count as a stop"
SIDECAR_RETURNS = "a sidecar waits for its anchor after a reboot"
SCALE_ONLY_SCALES = "swarmctl's scale applies no other edit"
DATA_STAYS_APART = "a deploy that ties data on several nodes is refused"
WAS_REFUSED_AS_APART = "x-was-refused-as-apart"  # the runner marks the project with this key if the command has said so
HAS_NAME_OF_ORPHAN = "x-has-name-of-orphan"  # and with this one if a service wants the `container_name` that an orphan has
OWNER_BY_CHANCE = "chance decides who fills an empty volume last"
CONTESTED = "x-contested-volumes"  # the runner marks every service with this key for what find_contested_volumes has found
IS_FROM_LAPTOP = "x-is-from-laptop"  # the runner marks every service with this key if swarmctl plays the life
WAS_SIGNALED = "x-was-signaled"  # the runner marks a service with this key while a program runs that has got `kill -s`
LOST_PATHS = "x-lost-paths"  # and with this one for the paths that an edit has emptied, or whose replica it has removed
HAS_IDLE_EDIT = "x-has-idle-edit"  # and with this one while such an edit is all that Compose has yet to apply to it
HAS_EDITED_FILE = "x-has-edited-file"  # and with this one if a file that it mounts has changed since its program started here
VOLUME_FOR_USER = "a new volume at a path that the image lacks is made for the service's user"
DEPENDENT_IS_REPLACED = "a dependent behind a port is restarted in a new container"
EDITED_FILE_REPLACES = "an edited file arrives in a new container"
MIGRATION_IS_FRESH = "each run of a migration has a new container"
MIGRATION_BY_NAME = "start and restart repeat a migration only if they name it"
ORPHAN_IN_THE_WAY = "Compose fails over the name of an orphan that it removes"
OLD_RELEASE_STAYS = "a bad release leaves the old one running"
UNHEALTHY_FAILS = "a release that fails its health check has failed"
FAILURE_BY_CHANCE = "chance decides how far a failing command gets"


@dataclass
class Process:
    """One run of a service's program. Times are seconds on the host's monotonic clock."""
    number: int
    service: str
    started: float
    signals: list[tuple[float, int]] = field(default_factory=list)
    is_alive: bool = True
    is_paused: bool = False
    hostname: str = ""
    addresses: set[str] = field(default_factory=set)
    release: str = ""
    settings: str = ""
    listings: dict[str, str] = field(default_factory=dict)
    reached: dict[str, str] = field(default_factory=dict)
    contents: dict[str, str] = field(default_factory=dict)
    is_migration: bool = False
    completed: float = math.inf  # when a migration was told to exit

    def stop_time(self) -> float | None:
        return next((time for time, number in self.signals if number != signal.SIGHUP), None)


@dataclass(frozen=True)
class Difference:
    kind: str
    key: str
    dockers: str
    ours: str

    def is_about_data(self) -> bool:
        return aspect_of(self.key) in DATA_ASPECTS


def aspect_of(key: str) -> str:
    return key.split()[1]


def merge(pairs: list[tuple[str, str]]) -> Facts:
    """Replicas have no order, so a fact lists their distinct values."""
    values = collections.defaultdict(set)
    for key, value in pairs:
        values[key].add(value or ABSENT)
    facts = {key: " | ".join(sorted(distinct)) for key, distinct in values.items()}
    return {key: value for key, value in facts.items() if value != ABSENT}


def describe_files(process: Process, living: set[int]) -> list[tuple[str, str]]:
    pairs = []
    for path, listing in process.listings.items():
        if path == PATH_NOT_IN_IMAGE and not listing:
            continue
        owner, *files = listing.split() or ["missing"]
        marks = {int(file[len(MARK):].split("=")[0]) for file in files if file.startswith(MARK)}
        others = len(marks & living - {process.number})
        pairs += [(f"{process.service} finds {path}", " ".join(sorted(file for file in files if not file.startswith(MARK)))),
                  (f"{process.service} owner {path}", "" if owner == "0:0" else owner),
                  (f"{process.service} writers {path}", f"{others} more" if others else "")]
    return pairs


def describe_contents(process: Process) -> str:
    return " ".join(f"{path}={text}" for path, text in process.contents.items() if text)


def describe_migrations(migrations: list[Process], hostnames: dict[str, str]) -> Facts:
    """A migration is over before the facts are taken, so they describe its last run."""
    facts = {}
    for process in sorted(migrations, key=lambda process: process.started):
        facts[f"{process.service} migrated"] = f"release {process.release}, {process.settings} {describe_contents(process)}".strip()
        facts[f"{process.service} hostname"] = hostnames.get(process.hostname, process.hostname)
    return facts


def describe_state(living: list[Process], hostnames: dict[str, str], subnet: str) -> Facts:
    """`hostnames` has a label for each host name that the engine has made up."""
    pairs = [(f"{service} running", str(count))
             for service, count in collections.Counter(process.service for process in living).items()]
    for process in living:
        if process.is_paused:
            pairs.append((f"{process.service} paused", "yes"))
            continue
        hosts = [address.removeprefix(subnet) for address in process.addresses if address.startswith(subnet + ".")]
        # A renamed service shares its alias with the orphan, and either may answer.
        reached = [name if name == who or name.startswith("alias") else f"{name}={who}"
                   for name, who in sorted(process.reached.items()) if who]
        pairs += [(f"{process.service} hostname", hostnames.get(process.hostname, process.hostname)),
                  (f"{process.service} address", " ".join(sorted(hosts))),
                  (f"{process.service} release", process.release),
                  (f"{process.service} settings", process.settings),
                  (f"{process.service} reads", describe_contents(process)),
                  (f"{process.service} reaches", " ".join(reached))]
        pairs += describe_files(process, {other.number for other in living})
    return merge(pairs)


def describe_ports(answers: dict[str, str]) -> Facts:
    """`answers` has the service that answers at each published port, if any does."""
    return {f"{service} answers": " ".join(sorted(port for port in answers if answers[port] == service))
            for service in answers.values() if service}


def label_hostnames(living: list[Process], known: dict[str, str], step_number: int) -> dict[str, str]:
    """Returns `known`, with a label for each new container ID that serves as a host name."""
    new = {process.hostname: f"new in step {step_number}" for process in living
           if re.fullmatch("[0-9a-z]{12,}", process.hostname)}
    return new | known


def describe_containers(listing: str, project: str) -> Facts:
    """Each line of the listing has a container's service, name and state."""
    containers = collections.defaultdict(list)
    for line in listing.splitlines():
        service, name, state = line.split()
        name = re.sub(RUN_SUFFIX + r"-\w+$", RUN_SUFFIX, name.removeprefix(project + "-"))
        containers[f"{service} containers"].append(f"{name} {state}")
    return {key: ", ".join(sorted(values)) for key, values in containers.items()}


def time_of_readiness(process: Process, dependent: Service, services: Services) -> float:
    """Returns from when on the dependent may start."""
    condition = dependent.get("depends_on", {}).get(process.service, {}).get("condition")
    is_slow = services.get(process.service, {}).get("healthcheck", {}).get("test") == SLOW_CHECK
    if condition == "service_completed_successfully" and process.is_migration:
        return process.completed
    return process.started + SLOW_START_S * (condition == "service_healthy" and is_slow)


def describe_order(verb: str, services: Services, started: list[Process], ended: list[Process]) -> Facts:
    """Names only what goes against a dependency, and only for the commands for which Compose promises an order."""
    if verb in ("up", "start"):
        early = [(one.service, other.service) for one in started for other in started
                 if one.started < time_of_readiness(other, services.get(one.service, {}), services)]
    elif verb in ("stop", "down"):
        times = [(process.service, time) for process in ended if (time := process.stop_time())]
        early = [(name, other) for name, time in times for other, other_time in times if other_time < time]
    else:
        return {}
    return merge([(f"{name} order", f"does not respect {other}") for name, other in early
                  if other in dependencies_of(services.get(name, {}))])


def describe_events(verb: str, services: Services, before: set[int], processes: list[Process], since: float) -> Facts:
    """`before` has the numbers of the processes that were alive when the step began, at the time `since`."""
    started = [process for process in processes if process.started > since]
    involved = [process for process in processes if process.number in before or process.started > since]
    ended = [process for process in involved if not process.is_alive]
    facts = describe_order(verb, services, started, ended)
    for service in {process.service for process in involved}:
        own = [process for process in involved if process.service == service]
        events = [signal.Signals(number).name for process in own for time, number in process.signals if time > since]
        events += ["end" for process in own if not process.is_alive and not process.stop_time()]
        events += ["start" for process in own if process.started > since]
        if verb == "reboot":  # a dying program may still see its anchor or its engine go
            events = [event for event in events if event == "start"]
        if events:
            facts[f"{service} events"] = " ".join(sorted(events))
        usual = max(sum(process.number in before for process in own), sum(process.is_alive for process in own))
        peak = max(sum(other.started <= process.started and (other.is_alive or (other.stop_time() or 0) > process.started)
                       for other in own) for process in own)
        if peak > usual:
            facts[f"{service} overlap"] = "old and new ran together"
    # Docker hands out the lowest free address, so the outcome is a matter of chance if several containers start at once.
    if verb in ("restart", "exit") and len(started) == len(ended) == 1 and ended[0].addresses <= started[0].addresses:
        facts[f"{started[0].service} keeps"] = "its addresses"
    return facts


def lasting(facts: Facts) -> Facts:
    return {key: value for key, value in facts.items() if aspect_of(key) not in STEP_ASPECTS}


def to_answer(previous: Facts, facts: Facts) -> list[str]:
    """A recorded answer has only what the step has changed."""
    previous = lasting(previous)
    return [f"{key}: {facts.get(key, ABSENT)}" for key in sorted(previous | facts) if previous.get(key) != facts.get(key)]


def from_answer(previous: Facts, answer: list[str]) -> Facts:
    facts = lasting(previous) | dict(line.split(": ", 1) for line in answer)
    return {key: value for key, value in facts.items() if value != ABSENT}


def is_idle_edit(old: Service, new: Service) -> bool:
    """Whether a `deploy` with only `replicas` has appeared or gone, or a `networks` that only spells out the default, and
    nothing else has changed that Compose recreates a container for."""
    def meaning_of(service: Service) -> Service:
        deploy = {key: value for key, value in service.get("deploy", {}).items() if key != "replicas"}
        kept = {key: value for key, value in service.items()
                if key not in ("scale", "depends_on", "pull_policy", "profiles") and not key.startswith("x-")}
        return kept | {"deploy": deploy, "networks": service.get("networks", {"default": {}})}

    return any((key in old) != (key in new) for key in ("deploy", "networks")) and meaning_of(old) == meaning_of(new)


def is_folder_for_user(key: str, dockers: Facts, ours: Facts, services: Services) -> bool:
    """Whether the fact is about a project's folder that is root's in Docker, and here belongs to a user that mounts it.
    All that Docker has written there must be found here too."""
    subject, _, path = key.split()
    anchors = services.get(subject, {}).get("volumes_from", [])
    mounts = [mount for name in (subject, *anchors) for mount in services.get(name, {}).get("volumes", [])]
    folders = tuple(mount.split(":")[0] + ":" for mount in mounts if mount.startswith("./") and target_of(mount) == path)
    users = {service["user"].split(":")[0] for service in services.values()
             if "user" in service and any(mount.startswith(folders) for mount in service.get("volumes", []))}
    owner, finds = f"{subject} owner {path}", f"{subject} finds {path}"
    is_users = owner not in dockers and ours.get(owner, "").split(":")[0] in users
    return is_users and set(dockers.get(finds, "").split()) <= set(ours.get(finds, "").split())


def is_volume_for_user(key: str, dockers: Facts, ours: Facts, step_number: int, services: Services) -> bool:
    """Whether the fact is about a volume that was empty, is root's in Docker, and here belongs to a user that mounts it at a
    path that the image lacks."""
    if aspect_of(key) not in DATA_ASPECTS:
        return False
    subject, _, path = key.split()
    volume = named_volumes_of(subject, services).get(path)
    if volume:
        mounters = [name for name in services if named_volumes_of(name, services).get(PATH_NOT_IN_IMAGE) == volume]
    else:
        sharers = [subject, *services.get(subject, {}).get("volumes_from", [])]
        mounters = [name for name in sharers if path == PATH_NOT_IN_IMAGE and path in services.get(name, {}).get("volumes", [])]
    users = {services[name]["user"].split(":")[0] for name in mounters if "user" in services[name]}
    owner, finds = f"{subject} owner {path}", f"{subject} finds {path}"
    is_users = owner not in dockers and ours.get(owner, "").split(":")[0] in users
    is_new = not lacks_earlier_write(dockers.get(finds, ""), "", step_number)
    return is_users and is_new and set(dockers.get(finds, "").split()) <= set(ours.get(finds, "").split())


def named_volumes_of(name: str, services: Services) -> dict[str, str]:
    """Maps each path to the named volume that the service has there."""
    anchors = services.get(name, {}).get("volumes_from", [])
    volumes = {path: volume for anchor in anchors for path, volume in named_volumes_of(anchor, services).items()}
    for mount in services.get(name, {}).get("volumes", []):
        volumes[target_of(mount)] = mount.split(":")[0]
    return {path: volume for path, volume in volumes.items() if volume.isalpha()}


def comes_after(name: str, other: str, services: Services) -> bool:
    return any(earlier == other or comes_after(earlier, other, services) for earlier in dependencies_of(services.get(name, {})))


def find_contested_volumes(step: str, step_number: int, dockers: Facts, services: Services) -> set[str]:
    """Returns the empty volumes that the step mounts at several paths, in an order that no dependency decides."""
    if verb_of(step) not in ("up", "start", "scale"):
        return set()
    mounts = [(name, path, volume) for name in services if "start" in dockers.get(f"{name} events", "")
              for path, volume in named_volumes_of(name, services).items()]
    # The image's /db is not empty, so it has the last word in any order.
    settled = {volume for name, path, volume in mounts
               if path == "/db" or lacks_earlier_write(dockers.get(f"{name} finds {path}", ""), "", step_number)}
    return {volume for name, path, volume in mounts for other, other_path, other_volume in mounts
            if volume == other_volume and path != other_path and
            not comes_after(name, other, services) and not comes_after(other, name, services)} - settled


def is_owner_by_chance(key: str, dockers: Facts, ours: Facts, step_number: int, services: Services) -> bool:
    """The owner and mode of a contested volume decide who can write to it in this step. No earlier write may be missing."""
    if aspect_of(key) not in DATA_ASPECTS:
        return False
    subject, _, path = key.split()
    finds = f"{subject} finds {path}"
    is_contested = named_volumes_of(subject, services).get(path) in services.get(subject, {}).get(CONTESTED, ())
    return is_contested and not lacks_earlier_write(dockers.get(finds, ""), ours.get(finds, ""), step_number)


def finds_more(key: str, dockers: Facts, ours: Facts) -> bool:
    """Whether each replica in Docker has a match here with all of its files, and no replica here is without such a match."""
    theirs, own = ([set(files.split()) - {ABSENT} for files in facts.get(key, "").split("|")] for facts in (dockers, ours))
    return (aspect_of(key) == "finds" and all(any(some <= more for more in own) for some in theirs) and
            all(any(some <= more for some in theirs) for more in own))


def mark_services(marks: Services, step: str, before: Facts, after: Facts) -> None:
    """Notes what a step has done on Docker, if it can explain a later difference."""
    for key, count in before.items():
        if aspect_of(key) == "running" and verb_of(step) in ("up", "scale") and int(after.get(key, 0)) < int(count):
            marks.setdefault(key.split()[0], {}).setdefault(LOST_PATHS, set()).update(PATHS)
    for key, value in after.items():
        subject, aspect, *path = key.split()
        own = marks.setdefault(subject, {})
        if aspect == "events":
            own[WAS_SIGNALED] = "SIGHUP" in value
        was_emptied = aspect == "finds" and key in before and not set(before[key].split()) & set(value.split())
        if was_emptied and verb_of(step) == "up" and "-V" not in step.split():
            own.setdefault(LOST_PATHS, set()).update(path)


def applies_edits(step: str) -> bool:
    return verb_of(step) in ("up", "create", "scale") and "--no-recreate" not in step.split()


def kind_of_replacement(subject: str, dockers: Facts, ours: Facts, step: str, services: Services) -> str:
    """Returns why only one engine has given the service a new container of the same version, or an empty string."""
    service = services.get(subject, {})
    is_same_version = all(dockers.get(f"{subject} {aspect}") == ours.get(f"{subject} {aspect}") for aspect in ("release", "settings", "reads"))
    if not applies_edits(step) or not is_same_version:
        return ""
    dockers_events, our_events = (facts.get(f"{subject} events", "") for facts in (dockers, ours))
    if service.get(HAS_IDLE_EDIT) and "--force-recreate" not in step.split() and dockers_events.count("SIG") > our_events.count("SIG"):
        return IDLE_EDIT
    if service.get(HAS_EDITED_FILE) and MOUNTS_FILES in service and "start" in our_events:
        return EDITED_FILE_REPLACES
    restarts_with = [name for name, how in service.get("depends_on", {}).items() if how.get("restart")]
    is_restarted = dockers_events == our_events != "" and any(f"{name} events" in dockers for name in restarts_with)
    if is_restarted and "ports" in service and f"{subject} overlap" in ours and ours.get(f"{subject} hostname") != dockers.get(f"{subject} hostname"):
        return DEPENDENT_IS_REPLACED
    return ""


def kind_of(key: str, dockers: Facts, ours: Facts, step: str, services: Services, finished: set[str]) -> str:
    subject, aspect = key.split()[:2]
    verb = verb_of(step)
    service = services.get(subject, {})
    mounts = service.get("volumes", [])
    read_only = {target_of(mount) for mount in mounts if mount.endswith(":ro")}
    shared = {other.split()[2] for other in ours if other.startswith(f"{subject} writers")}
    has_data = bool(shared - read_only) or len(read_only) < len(mounts)
    if aspect == "status" and key in ours and service.get(WAS_REFUSED_AS_APART):
        return DATA_STAYS_APART
    if aspect == "status" and key in dockers and "--remove-orphans" in step.split() and service.get(HAS_NAME_OF_ORPHAN):
        return ORPHAN_IN_THE_WAY
    if aspect in DATA_ASPECTS and is_folder_for_user(key, dockers, ours, services):
        return FOLDER_FOR_USER
    if finds_more(key, dockers, ours) and f"{subject} events" in dockers:
        path = key.split()[2]
        has_source = any(target_of(mount) == path and not mount.startswith("/") for mount in mounts)
        if verb == "scale" and not has_source:
            return SCALE_KEEPS_VOLUMES
        if verb == "up" and "-V" not in step.split() and not has_source and path in service.get(LOST_PATHS, ()):
            return VOLUME_RETURNS
    is_sidecar = service.get("network_mode", "").startswith("service:")
    if aspect == "containers" and verb == "reboot" and is_sidecar and ours.get(key, "").replace("created", "exited") == dockers.get(key):
        return SIDECAR_RETURNS
    if aspect in ("events", "hostname") and (kind := kind_of_replacement(subject, dockers, ours, step, services)):
        return kind
    has_migrated = MIGRATES in service and f"{subject} migrated" in ours and ours[f"{subject} migrated"] == dockers.get(f"{subject} migrated")
    if aspect == "hostname" and has_migrated and f"{subject} events" in ours:
        return MIGRATION_IS_FRESH
    if aspect == "overlap" and key in ours and "ports" in service and not has_data:
        return OVERLAP_BEHIND_PORT
    if aspect in ("events", "running"):
        docker_starts, we_start = ("start" in facts.get(f"{subject} events", "") for facts in (dockers, ours))
        may_restart = verb == "reboot" or (verb == "exit" and not step.endswith(" 0"))
        if may_restart and we_start and not docker_starts and "restart" not in service and service.get(IS_FROM_LAPTOP):
            return RESTART_WITHOUT_POLICY
        if verb in ("reboot", "exit") and we_start and not docker_starts and service.get(WAS_SIGNALED):
            return SIGNAL_IS_NO_STOP
        n_dockers, n_ours = (facts.get(f"{subject} events", "").count("start") for facts in (dockers, ours))
        if verb == "reboot" and is_sidecar and n_ours > n_dockers and service.get("restart") in ("always", "unless-stopped"):
            return SIDECAR_RETURNS
        is_recreated = all(event in dockers.get(f"{subject} events", "") for event in ("SIG", "start"))
        is_dependency = verb == "scale" and comes_after(step.split()[-1].partition("=")[0], subject, services)
        if verb == "scale" and service.get(IS_FROM_LAPTOP) and (is_recreated or is_dependency) and n_ours < n_dockers:
            return SCALE_ONLY_SCALES
        only_starts = set(dockers.get(f"{subject} events", "").split()) == {"start"}
        # Docker's host name stays only if its container does, and so its version.
        is_repeated = has_migrated and dockers.get(f"{subject} hostname") == ours.get(f"{subject} hostname")
        if verb in ("start", "restart") and is_repeated and not we_start and subject not in step.split():
            return MIGRATION_BY_NAME
        is_run_again = (verb == "up" and subject in finished and only_starts) or (verb in ("up", "run") and is_repeated)
        if is_run_again and not we_start and service.get(IS_FROM_LAPTOP):
            return FINISHED_STAYS
        anchors = [service.get("network_mode", "").partition(":")[2], *service.get("volumes_from", [])]
        if f"{subject} events" not in dockers and any(f"{anchor} events" in ours for anchor in anchors):
            return SIDECAR_FOLLOWS
        aspect = "events"
    return f"{aspect} after {verb}"


def lacks_earlier_write(dockers: str, ours: str, step_number: int) -> bool:
    """The arguments are values of a fact `finds`."""
    missing = set(dockers.split()) - set(ours.split()) - {"|", ABSENT}
    return any(int(file.split(".")[1]) < step_number for file in missing)


def compare(dockers: Facts, ours: Facts, step: str, step_number: int, services: Services, finished: set[str],
            ignored: Collection[str] = ()) -> list[Difference]:
    """`finished` has the services whose programs have exited with 0, and have not run since. The keys in `ignored` may differ."""
    keys = [key for key in sorted(dockers | ours) if dockers.get(key) != ours.get(key) and key not in ignored]
    keys = [key for key in keys if aspect_of(key) != "keeps" or key in dockers]  # keeping more does no harm
    for causes in CAUSES:
        if explaining := [key for key in keys if aspect_of(key) in causes]:
            # Lost data is never hidden behind another difference, unless no program is there to look for it.
            lost = [key for key in keys if aspect_of(key) == "finds" and f"{key.split()[0]} release" in ours and
                    lacks_earlier_write(dockers.get(key, ""), ours.get(key, ""), step_number)]
            keys = explaining + lost
            break
    kinds = {key: OWNER_BY_CHANCE if is_owner_by_chance(key, dockers, ours, step_number, services) else
             VOLUME_FOR_USER if is_volume_for_user(key, dockers, ours, step_number, services) else
             kind_of(key, dockers, ours, step, services, finished) for key in keys}
    return [Difference(kind, key, dockers.get(key, ABSENT), ours.get(key, ABSENT)) for key, kind in kinds.items()]
