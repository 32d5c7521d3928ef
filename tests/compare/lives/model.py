"""A life: the services that a project starts with, and its steps. Applies edits, and renders the Compose file."""
import copy
import json
from dataclasses import dataclass
from typing import Any

Service = dict[str, Any]
Services = dict[str, Service]

NEIGHBOR = "peer"
RUN_SUFFIX = "-run"  # a container of `run` reports under its service's name with this suffix
PATH_NOT_IN_IMAGE = "/uploads"
PATHS = ["/data", "/db", "/db/data", "/files", PATH_NOT_IN_IMAGE]  # where each program writes and looks
READ_FILES = ["/conf/app.conf", "/version", "/zone", "/run/secrets/key", "/settings"]  # each program reports their content
IMAGE_VOLUMES = {"2": "/db/data", "3": "/db"}  # by release
IMAGE_PREFIX = "192.168.77.250:5000/witness:${LAB}-"
MOVING_TAG = "${LIFE}"  # each life has its own, which starts at release 1
RUNNER_MOUNT = "${RUNNER}:/runner:ro"
SHARED_NETWORK = {"name": "${LIFE}_edge"}
NETWORKS = {"default": {}, "back": {}, "edge": SHARED_NETWORK | {"external": True},
            "fixed": {"ipam": {"config": [{"subnet": "${SUBNET}.0/24"}]}}}
DECLARES_EDGE = "x-declares-edge"  # with this key in a service, the project does not call the shared network external
MOUNTS_FILES = "x-mounts-files"  # this key has read-only mounts of files that have content
OVERRIDES = "x-overrides"  # with this key, a part of the service is in the override file
MIGRATES = "x-migrates"  # with this key, a service exits by itself, and its dependents wait for that
FLAW = "x-flaw"  # this key makes a release bad, in one of these ways:
MISSING_IMAGE, FAILING_BUILD, TAKEN_PORT, UNHEALTHY, FAILING_MIGRATION = FLAWS = (
    "missing-image", "failing-build", "taken-port", "unhealthy", "failing-migration")
NEIGHBORS_PORT = "${PORTS}99:7000"
SLOW_CHECK = ["CMD", "/witness", "ask"]
SLOW_START_S = 2  # how long a program runs before that check passes
CONF_FILE = "conf/app.conf"
VERSION_FILE = "app/version"
DOCKERFILE = "ARG BASE=scratch\nFROM $BASE\nCOPY version /version\n"
FILES = {"a.env": "FROM_FILE=a\n", "b.env": "FROM_FILE=b\n", "key.txt": "key\n", CONF_FILE: "first\n", VERSION_FILE: "first\n",
         "app/Dockerfile": DOCKERFILE, "app/Dockerfile.failing": DOCKERFILE + 'RUN ["/witness", "fail"]\n'}
NEEDS_TO_LAST = ["restart", "healthcheck", "ports", "deploy", "scale", "network_mode", "profiles"]
NEEDS_OWN_NETWORK = ["networks", "ports", "expose", "hostname", "domainname", "extra_hosts", "links", "sysctls"]


@dataclass(frozen=True)
class Life:
    services: Services
    steps: list[str]

    def head(self) -> str:
        """Returns what precedes the steps in the life's file."""
        lines = [f" {json.dumps(name)}: {json.dumps(service)}" for name, service in self.services.items()]
        return "--- services.json\n{\n" + ",\n".join(lines) + "\n}\n"

    def text(self) -> str:
        return self.head() + "--- steps\n" + "".join(step + "\n" for step in self.steps)


def is_edit(step: str) -> bool:
    return step.split()[0] in ("set", "unset", "add", "remove", "rename")


def is_played(step: str) -> bool:
    """Whether the step has facts. The others change only files or the registry."""
    return step.split()[0] in ("compose", "neighbor", "exit", "reboot")


def count_deciding_steps(steps: list[str]) -> int:
    """Counts the steps with facts that follow the project's first command."""
    return max(sum(is_played(step) and not step.startswith("neighbor") for step in steps) - 1, 0)


def verb_of(step: str) -> str:
    words = step.split()
    return words[1] if words[0] == "compose" else words[0]


def rename_references(service: Service, old: str, new: str) -> None:
    if old in service.get("depends_on", {}):
        service["depends_on"][new] = service["depends_on"].pop(old)
    for key in ("links", "volumes_from"):
        if key in service:
            service[key] = [new if name == old else name for name in service[key]]
    if service.get("network_mode") == "service:" + old:
        service["network_mode"] = "service:" + new


def apply_edit(services: Services, step: str) -> Services:
    """Returns the edited services. An edit of a missing service changes nothing, so shrinking may drop any step."""
    services = copy.deepcopy(services)
    verb, name, operand = (step.split(" ", 2) + [""])[:3]
    if verb == "add":
        services[name] = json.loads(operand)
    elif name not in services:
        pass
    elif verb == "remove":
        del services[name]
    elif verb == "rename":
        services = {operand if old == name else old: service for old, service in services.items()}
        for service in services.values():
            rename_references(service, name, operand)
    elif verb == "unset":
        services[name].pop(operand, None)
    else:
        key, value = operand.split(" ", 1)
        services[name][key] = json.loads(value)
    return services


def can_scale(service: Service) -> bool:
    return not ("container_name" in service or "ports" in service or "fixed" in service.get("networks", {}))


def dependencies_of(service: Service) -> list[str]:
    anchor = service.get("network_mode", "").partition(":")[2]
    names = {*service.get("depends_on", {}), *service.get("links", []), *service.get("volumes_from", []), anchor}
    return sorted(names - {""})


def drop_bad_references(service: Service, earlier: Services) -> None:
    """A service may refer only to earlier ones that are always enabled, which rules out cycles and missing services."""
    usable = [name for name in earlier if "profiles" not in earlier[name]]
    # Which replica of an anchor Compose picks is a matter of chance.
    anchors = [name for name in usable if not {"scale", "deploy", "network_mode", MIGRATES} & set(earlier[name])]
    service["depends_on"] = {name: how for name, how in service.get("depends_on", {}).items() if name in usable}
    for name, how in service["depends_on"].items():
        if MIGRATES in earlier[name]:
            how["condition"] = "service_completed_successfully"
        elif "healthcheck" not in earlier[name]:
            how["condition"] = "service_started"
    for key in ("links", "volumes_from"):
        service[key] = [name for name in service.get(key, []) if name in anchors]
    if service.get("network_mode") not in ["none", *("service:" + name for name in anchors)]:
        service.pop("network_mode", None)


def render_image(service: Service) -> None:
    """A build starts from the drawn release, but not from the moving tag: only Swarm would look that up again."""
    release = service.pop("image", "1")
    flaw = service.get(FLAW)
    if flaw == MISSING_IMAGE:
        service.pop("build", None)
        service["image"] = IMAGE_PREFIX + "never-pushed"
    elif flaw == FAILING_BUILD or "build" in service:
        service.pop("pull_policy", None)
        service["build"] = {"context": "./app", "dockerfile": "Dockerfile.failing" if flaw == FAILING_BUILD else "Dockerfile",
                            "args": {"BASE": IMAGE_PREFIX + release.replace(MOVING_TAG, "1")}}
    else:
        service["image"] = IMAGE_PREFIX + release


def render_service(name: str, drawn: Service, earlier: Services) -> Service:
    service = copy.deepcopy(drawn)
    flaw = service.get(FLAW)
    service["environment"] = service.get("environment", {}) | {"SERVICE": name}
    if MIGRATES in service:
        service = {key: value for key, value in service.items() if key not in NEEDS_TO_LAST}
        service["environment"]["EXITS_WITH"] = "1" if flaw == FAILING_MIGRATION else "0"
    elif flaw == TAKEN_PORT:
        service["ports"] = [NEIGHBORS_PORT]
    elif flaw == UNHEALTHY:
        service["healthcheck"] = {"test": ["CMD", "/witness", "fail"], "interval": "1s", "retries": 1}
    drop_bad_references(service, earlier)
    render_image(service)
    in_memory = service.get("tmpfs", [])
    service["volumes"] = [mount for mount in service.get("volumes", []) if target_of(mount) not in in_memory]
    service["volumes"] += [*service.get(MOUNTS_FILES, []), RUNNER_MOUNT]
    conflicts = [] if can_scale(service) else ["scale", "deploy"]
    if "deploy" in service:
        conflicts.append("scale")
    if "network_mode" in service:
        service["environment"]["IS_SIDECAR"] = "1"
        conflicts += NEEDS_OWN_NETWORK
    return {key: value for key, value in service.items() if key not in conflicts and value not in ([], {})}


def target_of(mount: str) -> str:
    return next(part for part in mount.split(":") if part.startswith("/"))


def render(services: Services) -> dict[str, Any]:
    """Returns a valid Compose file, whatever was drawn or shrunk: it leaves out what conflicts, and declares what is used."""
    rendered: Services = {}
    for name, service in services.items():
        rendered[name] = render_service(name, service, rendered)
    sources = [mount.split(":")[0] for service in rendered.values() for mount in service["volumes"]]
    networks = [name for service in rendered.values() for name in service.get("networks", {})]
    file: dict[str, Any] = {"services": rendered,
                            "volumes": {source: {} for source in sources if source.isalpha()},
                            "networks": {name: NETWORKS[name] for name in networks}}
    if "edge" in networks and any(DECLARES_EDGE in service for service in rendered.values()):
        file["networks"]["edge"] = SHARED_NETWORK
    for key in ("secrets", "configs"):
        if any(key in service for service in rendered.values()):
            file[key] = {"key": {"file": "./key.txt"}}
    return file


def split_override(file: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns a base file and an override file that merge to `file`. The base has other values for what is overridden."""
    base = copy.deepcopy(file)
    overrides: Services = {}
    for name, service in base["services"].items():
        if OVERRIDES not in service:
            continue
        moved = {key: service.pop(key) for key in ("image", "command", "user", "ports", "restart") if key in service}
        decoys = {"image": IMAGE_PREFIX + "overridden", "command": ["overridden"], "user": "9", "restart": "no"}
        service.update({key: value for key, value in decoys.items() if key in moved})
        # Variables are merged by name, and mounts by target.
        moved |= {"environment": {"SERVICE": name}, "volumes": service["volumes"][:1]}
        service["environment"]["SERVICE"] = "overridden"
        service["volumes"][0] = "./overridden:" + target_of(service["volumes"][0])
        overrides[name] = moved
    return base, {"services": overrides}


def render_neighbor(has_port: bool) -> dict[str, Any]:
    service = {"image": IMAGE_PREFIX + "1", "restart": "always", "networks": ["edge"], "environment": {"SERVICE": NEIGHBOR},
               "volumes": [RUNNER_MOUNT], "ports": [NEIGHBORS_PORT] * has_port}
    return {"services": {NEIGHBOR: service}, "networks": {"edge": SHARED_NETWORK}}


def ports_of(services: Services) -> set[str]:
    """Returns the last two digits of each published port, which are the same on every run."""
    return {port.removeprefix("${PORTS}").split(":")[0] for service in services.values() for port in service.get("ports", [])}


def names_of(services: Services) -> set[str]:
    """Returns the names under which another program might reach these services."""
    names = set(services)
    for service in services.values():
        names.update(alias for options in service.get("networks", {}).values() for alias in options.get("aliases", []))
        if "container_name" in service:
            names.add(service["container_name"])
    return names
