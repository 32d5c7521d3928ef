"""Plays lives on the engine that `run --lives` has started, and records or compares the facts after each step."""
import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import shlex
import subprocess
import sys
import threading
import time
from typing import Iterator

from compare import Case, load_excused_kinds
from engines import TIME_LIMIT_S, Failure, Project
from lives import facts, model
from lives.facts import Difference, Facts
from lives.ledger import Ledger, Step
from lives.visitor import visit_all
from lives.witnesses import Gone, Witnesses

RECORDED = pathlib.Path(__file__).with_name("recorded")
PARALLEL_LIVES = 20  # these share their reboots
N_ADDRESSES = 100  # lives whose numbers differ by less have different ports and subnets
PARALLEL_STEPS = 5
POLL_S = 0.3
UNHEALTHY_WAIT_S = 8  # swarmctl would give a check that always fails ten minutes to pass
UNSETTLED_S = 45  # how much longer a replay waits while `ps` disagrees with the programs


class Reboots:
    """A reboot hits every life on the lab, so it waits until each has asked for one. A life that ends is followed by the next."""

    def __init__(self, n_lives: int) -> None:
        self.changed = threading.Condition()
        self.n_lives = n_lives  # that have not ended
        self.n_waiting = 0
        self.outcomes: list[subprocess.CompletedProcess[str]] = []

    def reboot_if_due(self) -> None:
        if self.n_waiting == min(self.n_lives, PARALLEL_LIVES) > 0:
            self.outcomes.append(subprocess.run([os.environ["REBOOT"]], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                                encoding="utf-8", check=False))
            self.n_waiting = 0
            self.changed.notify_all()

    def take_part(self) -> None:
        with self.changed:
            index = len(self.outcomes)
            self.n_waiting += 1
            self.reboot_if_due()
            self.changed.wait_for(lambda: len(self.outcomes) > index)  # each step of the others has a time limit
        if self.outcomes[index].returncode != 0:
            raise Failure("the reboot failed: " + self.outcomes[index].stdout)

    def leave(self) -> None:
        with self.changed:
            self.n_lives -= 1
            self.reboot_if_due()


@dataclasses.dataclass
class Result:
    """`n_steps` counts the steps that were played. If the life differs, it does so in the last of them."""
    name: str
    n_steps: int = 0
    n_compared: int = 0  # how many of the life's steps that verdict covers, edits included
    partial_steps: list[int] = dataclasses.field(default_factory=list)  # see Verdict.is_partial
    differences: list[Difference] = dataclasses.field(default_factory=list)
    excused: list[str] = dataclasses.field(default_factory=list)
    failure: str = ""
    seconds: dict[str, float] = dataclasses.field(default_factory=dict)  # by what they were spent on


class Player(Project):
    def __init__(self, case: Case, number: int, options: argparse.Namespace, reboots: Reboots, turns: threading.Semaphore) -> None:
        name = f"life{number}"
        super().__init__(name, options.work_dir / name)
        self.case = case
        self.options = options
        self.reboots = reboots
        self.turns = turns
        self.result = Result(case.name)
        self.services: model.Services = json.loads(case.files["services.json"])
        self.known: model.Services = {}  # includes the orphans
        self.applied: model.Services = {}  # the version of each service that Compose has last acted on
        self.ledger = Ledger(options.excused)
        self.has_parted = False
        self.marks: model.Services = {}  # see facts.mark_services
        self.contested: set[str] = set()  # see facts.find_contested_volumes
        self.names = {model.NEIGHBOR}
        self.ports: set[str] = set()  # see model.ports_of
        self.hostnames: dict[str, str] = {}
        self.finished: set[str] = set()
        self.has_neighbor = False
        self.last_output = ""
        self.last_listing = ""
        self.deadline = 0.0  # when patience with the current step ends
        self.env.update(LAB=os.environ["LAB"], LIFE=name, PORTS=str(200 + number % N_ADDRESSES),
                        SUBNET=f"10.200.{number % N_ADDRESSES}", RUNNER=f"{self.directory}.runner", HOST=f"/srv/{name}")
        self.witnesses = Witnesses(pathlib.Path(self.env["RUNNER"]))
        self.text = case.head + "".join(step for step, _ in case.steps)
        neighbor = model.render_neighbor(has_port=model.TAKEN_PORT in self.text)
        for file, text in (model.FILES | {"neighbor/compose.yml": json.dumps(neighbor)}).items():
            (self.directory / file).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / file).write_text(text, "utf-8")
        self.write_file()

    @contextlib.contextmanager
    def spending(self, purpose: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.result.seconds[purpose] = self.result.seconds.get(purpose, 0) + time.monotonic() - began

    @contextlib.contextmanager
    def turn(self, purpose: str) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            with self.spending("awaiting turns"):
                stack.enter_context(self.turns)
            with self.spending(purpose):
                yield

    def write_file(self) -> None:
        file = model.render(self.services)
        base, override = model.split_override(file)
        (self.directory / "compose.yml").write_text(json.dumps(base, indent=1), "utf-8")
        (self.directory / "compose.override.yml").unlink(missing_ok=True)
        if override["services"]:
            (self.directory / "compose.override.yml").write_text(json.dumps(override, indent=1), "utf-8")
        self.ports |= model.ports_of(file["services"])
        self.known |= file["services"]
        self.names |= model.names_of(self.services)

    def is_unhealthy(self) -> bool:
        return any(service.get(model.FLAW) == model.UNHEALTHY for service in self.services.values())

    def compose(self, words: list[str], is_neighbor: bool = False) -> list[str]:
        if self.options.laptop and words[0] in ("up", "create", "run") and "--pull" not in words:
            words = [words[0], "--pull", "missing", *words[1:]]
        if self.options.laptop and words[0] == "up" and self.is_unhealthy():
            words = [words[0], "--wait-timeout", str(UNHEALTHY_WAIT_S), *words[1:]]
        # Compose takes every risk without a question, so only a deploy that has had its yes can be compared.
        if not self.options.record and words[0] in ("up", "create", "run", "scale"):
            words = [words[0], "--yes", *words[1:]]
        project = ["-p", self.name + "n", "-f", "neighbor/compose.yml"] if is_neighbor else []
        return [*shlex.split(os.environ["COMPOSE"]), *project, *words]

    def move_tag(self, release: str) -> None:
        self.must(os.environ["PUSH"], release, f"{self.env['LAB']}-{self.name}")

    def act(self, step: str) -> bool:
        """Returns whether the step has succeeded."""
        verb, *words = step.split()
        if verb == "tag":
            self.move_tag(words[0])
        elif verb == "write":
            (self.directory / words[0]).write_text("".join(line + "\n" for line in words[1:]), "utf-8")
        elif verb == "exit":
            for witness in self.witnesses.living():
                if witness.process.service == words[0] and not witness.process.is_paused:
                    self.finished |= {words[0]} if words[1] == "0" else set()
                    try:
                        witness.ask(["exit " + words[1]])
                    except Gone:
                        pass  # as it was told
        elif verb != "reboot":
            self.has_neighbor |= verb == "neighbor"
            outcome = self.run(*self.compose(words, verb == "neighbor"))
            self.last_output = outcome.stdout
            return bool(outcome.returncode == 0)
        return True

    def observe(self, step: str, before: set[int], since: float) -> tuple[Facts, dict[str, str]] | None:
        """Returns the facts and the labels of the host names, or None while the engine and the programs disagree."""
        outcome = self.run(*self.compose(["ps", "-a", "--format", "={{.Service}} {{.Name}} {{.State}}"]))
        lines = [line[1:] for line in outcome.stdout.splitlines() if line.startswith("=")]
        states = [line.split()[-1] for line in lines]
        n_expected = states.count("running") + states.count("paused") + self.has_neighbor
        is_going = any(model.RUN_SUFFIX in line and line.endswith("exited") for line in lines) and self.options.record
        is_changing = is_going or "restarting" in states or "removing" in states
        # `ps` lists one container for each replica, although its unhealthy successor may run beside it.
        n_unlisted = len(self.witnesses.living()) - n_expected
        is_listed = n_unlisted == 0 or (n_unlisted > 0 and self.is_unhealthy() and not self.options.record)
        if outcome.returncode != 0 or is_changing or not is_listed:
            self.last_listing = outcome.stdout
            if self.options.record or time.monotonic() < self.deadline + UNSETTLED_S:
                return None
        number = self.result.n_steps
        try:
            living = self.witnesses.survey({name.removeprefix("${LIFE}-"): name.replace("${LIFE}", self.name) for name in self.names})
        except Gone:
            return None
        processes = [witness.process for witness in self.witnesses.all]
        migrations = [process for process in processes if process.is_migration and process.release]
        hostnames = facts.label_hostnames(living + migrations, self.hostnames, number)
        ports = [] if any(process.is_paused for process in living) else sorted(self.ports)  # a paused program leaves visitors waiting
        answers = dict(zip(ports, visit_all([int(self.env["PORTS"] + port) for port in ports])))
        return (facts.describe_ports(answers) | facts.describe_migrations(migrations, hostnames) |
                facts.describe_state(living, hostnames, self.env["SUBNET"]) | facts.describe_containers("\n".join(lines), self.name) |
                facts.describe_events(model.verb_of(step), self.known, before, processes, since)), hostnames

    def play_step(self, step: str, dockers: Facts | None) -> Facts:
        """When recording, waits until the facts repeat. Otherwise waits until they are Docker's, or patience ends."""
        before = {witness.process.number for witness in self.witnesses.living()}
        since = time.monotonic()
        if step == "reboot":
            with self.spending("awaiting reboots"):
                self.reboots.take_part()
        with self.turn("commands"):
            status = {} if self.act(step) else {"project status": "failed"}
        patience_s = self.options.patience * (3 if step == "reboot" else 1)
        if dockers is not None and ("project status" in dockers) != bool(status) and not self.is_unhealthy():
            patience_s = 0  # waiting can't change the status
        self.deadline = time.monotonic() + patience_s
        previous = None
        pause_s = POLL_S
        while time.monotonic() < self.deadline + TIME_LIMIT_S:
            with self.turn("looking"):
                observed = self.observe(step, before, since)
            if observed:
                ours = observed[0] | status
                if ours == previous if dockers is None else self.judge(step, dockers, ours, is_steady=ours == previous):
                    self.hostnames = observed[1]
                    self.finished -= {witness.process.service for witness in self.witnesses.living()}
                    return ours
                previous = ours
            with self.spending("pauses"):
                time.sleep(pause_s)
            pause_s = min(pause_s * 1.5, 3)
        raise Failure(f"nothing settled after {step}:\n{self.last_listing}")

    def marked_services(self) -> model.Services:
        common = {facts.IS_FROM_LAPTOP: self.options.laptop, facts.CONTESTED: self.contested}
        orphans = [service for name, service in self.known.items() if name not in self.services and f"{name} containers" in self.ledger.previous]
        wanted = {service.get("container_name") for service in self.services.values()} - {None}
        services = {"project": {facts.WAS_REFUSED_AS_APART: "can't bring them together" in self.last_output,
                                facts.HAS_NAME_OF_ORPHAN: any(orphan.get("container_name") in wanted for orphan in orphans)}}
        for name, service in self.known.items():
            is_idle = facts.is_idle_edit(self.applied.get(name, service), service)
            has_edited_file = f"/{model.CONF_FILE}={self.read_conf()}" not in self.ledger.previous.get(f"{name} reads", "").split()
            own = {facts.HAS_IDLE_EDIT: is_idle, facts.HAS_EDITED_FILE: has_edited_file and f"{name} reads" in self.ledger.previous}
            services[name] = service | self.marks.get(name, {}) | common | own
        return services

    def read_conf(self) -> str:
        return (self.directory / model.CONF_FILE).read_text("utf-8").strip()

    def judge(self, step: str, dockers: Facts, ours: Facts, is_steady: bool) -> bool:
        """Returns whether the verdict on the step is final."""
        verdict = self.ledger.judge(Step(step, self.result.n_steps, dockers, ours, self.marked_services(), self.finished))
        # Docker's facts do not tell when a service that is set aside has come to rest.
        may_change = verdict.differences or (not is_steady and (verdict.ledger.aside or self.ledger.aside))
        if may_change and time.monotonic() < self.deadline:
            return False
        self.ledger = verdict.ledger
        self.has_parted = verdict.is_last
        self.result.differences = verdict.differences
        self.result.excused += sorted(verdict.excused)
        if verdict.is_partial:
            self.result.partial_steps.append(self.result.n_steps)
        if not verdict.is_last:
            self.result.n_compared = self.result.n_steps
        return True

    def note_applied(self, step: str, before: Facts, after: Facts) -> None:
        for name, service in self.known.items():
            is_touched = f"{name} events" in after or before.get(f"{name} containers") != after.get(f"{name} containers")
            if is_touched and facts.applies_edits(step):
                self.applied[name] = service

    def play_steps(self) -> None:
        answers = []
        previous: Facts = {}
        if json.dumps(model.MOVING_TAG) in self.text:
            self.move_tag("1")
        for step, answer in self.case.steps:
            self.result.n_steps += 1
            self.witnesses.step_number = self.result.n_steps
            answers.append([])
            if model.is_edit(step):
                self.services = model.apply_edit(self.services, step)
                self.write_file()
            elif not model.is_played(step):
                self.act(step)
            elif self.options.record:
                current = self.play_step(step, None)
                answers[-1] = facts.to_answer(previous, current)
                previous = current
            else:
                current = facts.from_answer(previous, answer)
                if step == "compose down -v":
                    self.contested.clear()
                self.contested |= facts.find_contested_volumes(step, self.result.n_steps, current, self.known)
                self.play_step(step, current)
                facts.mark_services(self.marks, step, previous, current)
                self.note_applied(step, previous, current)
                previous = current
                if self.result.differences or self.has_parted:
                    break
        if self.options.record:
            self.case.record(answers)

    def play(self) -> Result:
        try:
            try:
                self.play_steps()
            finally:
                with self.turn("removal"):
                    self.run(*self.compose(["--profile", "*", "down", "-v", "-t", "0", "--remove-orphans"]))
                    if self.has_neighbor:
                        self.run(*self.compose(["down", "-t", "0"], is_neighbor=True))
        except Failure as failure:
            self.result.failure = str(failure)
        finally:
            self.witnesses.close()
            self.reboots.leave()
        print(self.report().replace("\n", "\n     ") + "\n", end="", flush=True)
        return self.result

    def report(self) -> str:
        result = self.result
        if not result.differences and not result.failure:
            return "\n".join([f"ok   {result.name}", *(f"excused: {kind}" for kind in sorted(set(result.excused)))])
        lines = [f"FAIL {result.name}, step {result.n_steps}: {self.case.steps[result.n_steps - 1][0]}", result.failure]
        for difference in result.differences:
            lines += [f"{difference.kind}{' (DATA)' * difference.is_about_data()}: {difference.key}",
                      f"    Docker: {difference.dockers}", f"    here:   {difference.ours}"]
        return "\n".join(filter(None, lines + ["the last command printed:", *self.last_output.splitlines()[-6:]]))


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("work_dir", type=pathlib.Path)
    parser.add_argument("--lives", action="store_true")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--laptop", action="store_true")
    parser.add_argument("--patience", type=float, default=60, help="seconds to wait for Docker's answer")
    parser.add_argument("--results", type=pathlib.Path, help="a file for the results, in JSON")
    parser.add_argument("files", nargs="*", type=pathlib.Path)
    options = parser.parse_intermixed_args()
    options.excused = load_excused_kinds()
    cases = [Case(path) for path in options.files or sorted(RECORDED.glob("*.txt"))]
    # A life that awaits a reboot keeps its place, so these come last.
    cases.sort(key=lambda case: any(step == "reboot" for step, _ in case.steps))
    reboots, turns = Reboots(len(cases)), threading.Semaphore(PARALLEL_STEPS)
    players = [Player(case, number, options, reboots, turns) for number, case in enumerate(cases)]
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(PARALLEL_LIVES) as pool:
        results = list(pool.map(Player.play, players))
    seconds = sum((collections.Counter(result.seconds) for result in results), collections.Counter())
    print(f"{time.monotonic() - began:.0f} s, with {len(reboots.outcomes)} reboots; the average life spent",
          ", ".join(f"{total / len(results):.1f} s on {purpose}" for purpose, total in seconds.most_common()))
    if options.results:
        options.results.write_text(json.dumps([dataclasses.asdict(result) for result in results]), "utf-8")
    n_passed = sum(not result.differences and not result.failure for result in results)
    print(f"{n_passed} of {len(results)} lives passed")
    return 0 if results and n_passed == len(results) else 1


if __name__ == "__main__":
    sys.exit(main())
