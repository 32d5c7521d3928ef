"""Draws a life from a seed."""
import copy
import json
import pathlib
import random
from typing import Any, Callable

from lives import model
from lives.model import DECLARES_EDGE, MOVING_TAG, PATHS, RUN_SUFFIX, Life, Service, Services, apply_edit, can_scale, target_of

NAMES = ["db", "cache", "api", "web", "worker", "proxy", "queue", "admin", "mail", "search", "auth", "cron"]
RELEASES = ["1", "2", "3"]  # of the image: without a VOLUME, with one at /db/data, and with one at /db
STEPS = 8
EXTRA_WEIGHT = 10  # added to each key's count, so that a round also meets the keys that the corpus hardly uses
# Weights on the scale of keys.txt for what is no key. Of the corpus's projects, 13 % mount a file that has content. It has no
# override files, because each of its projects is one file.
OTHER_COUNTS = {model.MOUNTS_FILES: 70, model.OVERRIDES: 50}
MIGRATION_CHANCE = 0.12  # three times the corpus's share, so that a round has about a dozen
FROM_VARIABLES = {"environment": {"MODE": "${MODE:-unset}"}, "image": "${RELEASE:-1}"}

# The values of the keys that depend on nothing else. Keys that are in neither table are not drawn: they need a host's
# devices, network or privileges.
VALUES: dict[str, list[Any]] = {
    "image": [*RELEASES, MOVING_TAG, MOVING_TAG, FROM_VARIABLES["image"]],
    "build": ["./app"],
    model.MOUNTS_FILES: [["./conf/app.conf:/conf/app.conf:ro"], ["./conf:/conf:ro"], ["./conf:/conf:ro", "${RUNNER}/zone:/zone:ro"]],
    model.OVERRIDES: [True],
    "restart": ["always", "always", "unless-stopped", "unless-stopped", "on-failure", "no"],
    "environment": [{"MODE": mode} for mode in "abc"] + [FROM_VARIABLES["environment"]] * 2,
    "env_file": ["a.env", "b.env"],
    "command": [["serve"], ["serve", "--fast"], "work hard"],
    "entrypoint": [["/witness", "first"], ["/witness"]],
    "healthcheck": [{"test": test, "interval": interval, "start_period": "10m", "start_interval": "500ms"}
                    for test, interval in ((["CMD", "/witness", "check"], "5m"), (["CMD", "/witness", "check"], "6m"),
                                           (model.SLOW_CHECK, "5m"))],
    "labels": [{"tier": "a"}, {"tier": "b"}],
    "annotations": [{"note": "a"}, {"note": "b"}],
    "expose": [["7000"]],
    "user": ["70", "70:70", "0", "1000:1000"],
    "group_add": [["44"]],
    "working_dir": ["/data", "/files"],
    "hostname": ["alpha", "beta"],
    "domainname": ["example.test"],
    "extra_hosts": [["other:127.0.0.2"]],
    "deploy": [{"replicas": 2}, {"replicas": 1}, {"resources": {"limits": {"cpus": "1"}}}],
    "scale": [1, 2],
    "tmpfs": [["/data"], ["/files"]],
    "secrets": [["key"]],
    "configs": [[{"source": "key", "target": "/settings"}]],
    "profiles": [["extra"]],
    "pull_policy": ["missing", "if_not_present"],
    "stop_signal": ["SIGINT", "SIGQUIT", "SIGUSR1"],
    "stop_grace_period": ["20s", "1m"],
    "logging": [{"driver": "json-file", "options": {"max-size": size}} for size in ("1m", "2m")],
    "cap_add": [["NET_RAW"], ["SYS_NICE"]],
    "cap_drop": [["ALL"], ["NET_RAW"]],
    "security_opt": [["no-new-privileges:true"]],
    "sysctls": [{"net.core.somaxconn": "512"}],
    "ulimits": [{"nofile": 512}, {"nofile": 1024}],
    "shm_size": ["16m", "32m"],
    "mem_limit": ["128m", "256m"],
    "mem_reservation": ["16m"],
    "cpu_shares": [50, 90],
    "oom_score_adj": [500],
    "init": [True],
    "read_only": [True],
    "stdin_open": [True],
    "tty": [True],
}

# {some} is no service or one, and {one} is always one. Each command has its weight.
COMMANDS = {
    "up -d {some}": 3, "up -d --force-recreate {some}": 2, "up -d --no-deps --force-recreate {one}": 1,
    "up -d --force-recreate -V {some}": 1, "up -d --pull always": 1, "up -d --no-recreate": 1,
    "stop {some}": 3, "start {some}": 2, "restart {some}": 4, "kill {some}": 1, "kill -s HUP {some}": 1,
    "down {some}": 4, "down -v": 1, "down --remove-orphans": 1, "rm -f -s {some}": 1, "rm -f -s -v {one}": 1,
    "create {some}": 1, "pull {some}": 1, "pause {some}": 1, "scale {one}=2": 1, "scale {one}=0": 1,
    "run -d --rm -e SERVICE={one}" + RUN_SUFFIX + " {one}": 2,
}
# What a user probably does after a command.
SEQUELS = {"stop": ["start", "up -d"], "kill": ["start", "up -d"], "down": ["up -d"], "rm": ["up -d"], "pull": ["up -d"],
           "create": ["start", "up -d"], "pause": ["unpause {some}", "unpause {some}", "stop {some}"]}


def read_counts() -> dict[str, int]:
    lines = pathlib.Path(__file__).with_name("keys.txt").read_text("utf-8").splitlines()
    return {key: int(count) for key, count in (line.split() for line in lines if not line.startswith("#"))}


class Author:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.counts = read_counts() | OTHER_COUNTS
        self.unused_names = self.random.sample(NAMES, len(NAMES))
        self.serial = 1
        self.services: Services = {}
        self.steps: list[str] = []
        # Without `restart`, a service comes back after a reboot only here, which would end the comparison early.
        self.has_reboot = self.random.random() < 0.3
        self.drawers: dict[str, Callable[[str, Any], Any]] = {
            "volumes": self.draw_volumes, "networks": self.draw_networks, "depends_on": self.draw_depends_on,
            "ports": lambda _name, _old: [f"${{PORTS}}{self.next_serial():02}:7000"],
            "container_name": lambda _name, _old: f"${{LIFE}}-box{self.next_serial()}",
            "links": lambda name, _old: self.pick_earlier(name),
            "volumes_from": lambda name, _old: self.pick_earlier(name),
            "network_mode": lambda name, _old: next(("service:" + other for other in self.pick_earlier(name)), "none"),
        }
        self.keys = sorted([*VALUES, *self.drawers])

    def next_serial(self) -> int:
        self.serial += 1
        return self.serial

    def pick_earlier(self, name: str) -> list[str]:
        names = [*self.services, name]
        earlier = names[:names.index(name)]
        return [self.random.choice(earlier)] if earlier else []

    def draw_volumes(self, _name: str, old: Any) -> list[str]:
        """Adds a mount, or gives one another source, another target or both."""
        mounts = list(old or [])
        source = self.random.choice(["one:", "one:", "two:", "three:", "./here:", "./there:", "${HOST}/srv:", ""])
        target = self.random.choice(PATHS)
        if mounts and self.random.random() < 0.7:
            changed = mounts.pop(self.random.randrange(len(mounts)))
            source, target = self.random.choice([(changed[:changed.rindex(target_of(changed))], target),
                                                 (source, target_of(changed))])
        # Nothing can be mounted below a read-only mount that lacks the directory.
        mode = ":ro" if source and target != "/db" and self.random.random() < 0.1 else ""
        return [mount for mount in mounts if target_of(mount) != target] + [source + target + mode]

    def draw_networks(self, _name: str, _old: Any) -> dict[str, Any]:
        names = self.random.choice([["default", "edge"], ["default", "edge"], ["default", "back"], ["back"], ["default"],
                                    ["default", "fixed"]])
        networks: dict[str, Any] = {name: {} for name in names}
        if "fixed" in networks:
            networks["fixed"]["ipv4_address"] = f"${{SUBNET}}.{self.next_serial()}"
        elif self.random.random() < 0.4:
            networks[names[-1]]["aliases"] = [f"alias{self.next_serial()}"]
        return networks

    def draw_depends_on(self, name: str, _old: Any) -> dict[str, Any]:
        return {other: {"condition": self.random.choice(["service_started", "service_healthy"]),
                        "restart": self.random.random() < 0.2} for other in self.pick_earlier(name)}

    def draw_value(self, name: str, key: str, old: Any) -> Any:
        if key in self.drawers:
            return self.drawers[key](name, old)
        return self.random.choice([value for value in VALUES[key] if value != old] or [old])

    def draw_key(self) -> str:
        return self.random.choices(self.keys, [self.counts[key] + EXTRA_WEIGHT for key in self.keys])[0]

    def draw_service(self, name: str) -> Service:
        keys = [key for key in self.keys if self.random.random() < self.counts[key] / self.counts["services"]]
        keys += [self.draw_key()] + ["restart"] * self.has_reboot
        service = {key: self.draw_value(name, key, None) for key in keys}
        return {key: value for key, value in service.items() if value}

    def draw_edit(self) -> str:
        name = self.random.choice(list(self.services))
        chance = self.random.random()
        if chance < 0.12 and self.unused_names:
            return f"rename {name} {self.unused_names.pop()}"
        if chance < 0.17 and len(self.services) > 2:
            return f"remove {name}"
        if chance < 0.22 and len(self.services) < 4 and self.unused_names:
            name = self.unused_names.pop()
            return f"add {name} {json.dumps(self.draw_service(name))}"
        key = self.draw_key()
        old = self.services[name].get(key)
        value = self.draw_value(name, key, old)
        is_needed = key == "image" or (key == "restart" and self.has_reboot)
        if old is not None and not is_needed and (value == old or self.random.random() < 0.25):
            return f"unset {name} {key}"
        return f"set {name} {key} {json.dumps(value)}"

    def enabled(self) -> list[str]:
        return [name for name, service in self.services.items() if "profiles" not in service] or list(self.services)

    def having(self, key: str) -> list[str]:
        return [name for name in self.enabled() if key in self.services[name]]

    def edit(self, step: str) -> str:
        self.services = apply_edit(self.services, step)
        return step

    def deploy(self, options: str = "") -> str:
        """Only swarmctl would build an image again without being told, so a project with a build is always told."""
        return "compose up -d" + " --build" * bool(self.having("build")) + options

    def edit_and_deploy(self) -> list[str]:
        edits = [self.edit(self.draw_edit()) for _ in range(self.random.choice([1, 1, 2]))]
        one = "" if self.having("build") else " " + self.random.choice(self.enabled())
        return edits + [self.deploy(self.random.choice(["", "", "", " --remove-orphans", " --remove-orphans", one]))]

    def change_variable(self) -> list[str]:
        writes = [f"write {self.services[name]['env_file']} FROM_FILE=v{self.next_serial()}" for name in self.having("env_file")]
        if any(self.services[name].get(key) == value for name in self.enabled() for key, value in FROM_VARIABLES.items()):
            writes.append(f"write .env MODE=v{self.next_serial()} RELEASE={self.random.choice(RELEASES)}")
        return [self.random.choice(writes), self.deploy()] if writes else []

    def change_mounted_file(self) -> list[str]:
        if not self.having(model.MOUNTS_FILES):
            return []
        return [f"write {model.CONF_FILE} v{self.next_serial()}", self.deploy(self.random.choice(["", " --force-recreate"]))]

    def change_source(self) -> list[str]:
        return [f"write {model.VERSION_FILE} v{self.next_serial()}", self.deploy()] if self.having("build") else []

    def release_badly(self) -> list[str]:
        """Deploys a flaw over a running project, perhaps along with a good edit, and then takes the flaw back."""
        if not self.steps[-1].startswith("compose up -d") or self.steps[-1].split()[-1] in self.services:
            return []
        migrations = self.having(model.MIGRATES)
        lasting = [name for name in self.enabled() if name not in migrations]
        candidates = {model.MISSING_IMAGE: self.enabled(), model.FAILING_BUILD: self.having("build") or self.enabled(),
                      model.TAKEN_PORT: [name for name in lasting if "network_mode" not in self.services[name]],
                      model.UNHEALTHY: lasting, model.FAILING_MIGRATION: migrations}
        flaws = [flaw for flaw in model.FLAWS if candidates[flaw]]
        flaw = self.random.choices(flaws, [4 if flaw == model.FAILING_MIGRATION else 1 for flaw in flaws])[0]
        name = self.random.choice(candidates[flaw])
        steps = []
        if self.random.random() < 0.6:
            other = self.random.choice(self.enabled())
            steps.append(self.edit(f'set {other} environment {{"MODE": "v{self.next_serial()}"}}'))
        bad_deploy = "compose up -d --build" if flaw == model.FAILING_BUILD else self.deploy()
        return steps + [f'set {name} {model.FLAW} "{flaw}"', bad_deploy, f"unset {name} {model.FLAW}", self.deploy()]

    def command(self) -> list[str]:
        command = self.random.choices(list(COMMANDS), list(COMMANDS.values()))[0]
        one = self.random.choice(self.enabled())
        verb = command.split()[0]
        has_fixed_address = "fixed" in self.services[one].get("networks", {})
        if (verb == "scale" and not can_scale(self.services[one])) or (verb == "run" and has_fixed_address):
            return []
        commands = [command]
        if verb == "pause" or (verb in SEQUELS and self.random.random() < 0.7):
            commands.append(self.random.choice(SEQUELS[verb]))
        some = self.random.choice(["", one])
        steps = ["compose " + command.format(one=one, some=some).strip() for command in commands]
        return steps + [f"exit {one}{RUN_SUFFIX} 0"] * (verb == "run")

    def move_tag(self) -> list[str]:
        if all(service.get("image") != MOVING_TAG for service in self.services.values()):
            return []
        sequel = self.random.choice([["pull", "up -d"], ["up -d"], ["up -d --pull always"], ["up -d --force-recreate"]])
        return ["tag " + self.random.choice(RELEASES[1:])] + ["compose " + command for command in sequel]

    def exit_program(self) -> list[str]:
        name = self.random.choice(self.enabled())
        status = self.random.choice([0, 1]) if "restart" in self.services[name] else 0
        return [f"exit {name} {status}"]

    def add_migration(self) -> None:
        """Puts a migration before the last service, with that one's image, variables and mounts."""
        name, service = self.services.popitem()
        shared = {key: service[key] for key in ("image", "build", "environment", "volumes", "depends_on") if key in service}
        self.services["migrate"] = copy.deepcopy(shared) | {model.MIGRATES: True}
        service.setdefault("depends_on", {})["migrate"] = {"condition": "service_completed_successfully"}
        self.services[name] = service

    def draw(self) -> Life:
        has_migration = self.random.random() < MIGRATION_CHANCE
        for _ in range(self.random.randint(2, 4 - has_migration)):
            name = self.unused_names.pop()
            self.services[name] = self.draw_service(name)
        if has_migration:
            self.add_migration()
        first = next(iter(self.services.values()))
        first.pop("profiles", None)
        self.random.choice(list(self.services.values())).setdefault("networks", {"default": {}})["edge"] = {}
        if self.random.random() < 0.1:
            first[DECLARES_EDGE] = True
        initial = self.services
        self.steps = ["neighbor up -d", "compose up -d"]
        reboot_after = self.random.randint(2, STEPS - 1) if self.has_reboot else None
        while (count := sum(step.split()[0] in ("compose", "exit", "reboot") for step in self.steps)) < STEPS:
            if reboot_after is not None and count >= reboot_after:
                self.steps.append("reboot")
                reboot_after = None
            else:
                kinds = [self.edit_and_deploy, self.command, self.move_tag, self.exit_program, self.change_variable,
                         self.change_mounted_file, self.change_source, self.release_badly]
                self.steps += self.random.choices(kinds, [10, 6, 1.5, 2, 2.5, 4, 4, 2])[0]()
        return Life(initial, self.steps)


def draw_life(seed: int) -> Life:
    return Author(seed).draw()
