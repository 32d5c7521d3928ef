"""Reads the cases, runs their steps, and records or compares the answers. Started by `run`, inside the lab's node."""
import argparse
import concurrent.futures
import difflib
import pathlib
import re
import subprocess
import sys

from engines import DockerCompose, DockerStack, Failure, Life, Swarm, wait_for

HERE = pathlib.Path(__file__).parent
INDENT = "    "
STEPS_HEADING = "--- steps\n"
PARALLEL_CASES = 4
LIVES = "lives"  # stands for the case in differences.txt, where a kind of difference in generated lives is excused
OURS, REPLIES = "ours", "replies"  # likewise for whole replies: a field that is ours, and any other kind


def parse_answers(text):
    """Returns (line, the indented lines after it) for each line that is not indented."""
    entries = []
    for line in text.splitlines():
        if line.startswith(INDENT):
            entries[-1][1].append(line[len(INDENT):])
        elif line and not line.startswith("#"):
            entries.append((line, []))
    return entries


class Case:
    def __init__(self, path):
        self.path = path
        self.name = path.stem
        self.head, steps = path.read_text("utf-8").split(STEPS_HEADING)
        self.steps = parse_answers(steps)
        self.needs = re.findall(r"^# Needs: (.*)", self.head, flags=re.M)
        self.is_last = "\n# Runs last" in self.head
        parts = re.split(r"^--- (\S+)\n", self.head, flags=re.M)
        self.files = dict(zip(parts[1::2], parts[2::2]))

    def write_files(self, directory):
        directory.mkdir(parents=True)
        for name, text in self.files.items():
            path = directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, "utf-8")
            path.chmod(0o755 if text.startswith("#!") else 0o644)

    def record(self, answers):
        lines = []
        for (step, _), answer in zip(self.steps, answers):
            lines += [step] + [INDENT + line for line in answer]
        self.path.write_text(self.head + STEPS_HEADING + "\n".join(lines) + "\n", "utf-8")


def load_differences(cases):
    """Returns Swarm's answers by (case, step). Each paragraph of the list must start with its reason."""
    differences = {}
    for paragraph in (HERE / "differences.txt").read_text("utf-8").split("\n\n"):
        for line, answer in parse_answers(paragraph):
            name, step = line.split(": ", 1)
            if not paragraph.startswith("#"):
                sys.exit(f"differences.txt gives no reason for {line}")
            if name in (LIVES, OURS, REPLIES):
                continue
            if name not in cases or [s for s, _ in cases[name].steps].count(step) != 1:
                sys.exit(f"differences.txt: expected exactly one such step: {line}")
            differences[name, step] = answer
    return differences


def load_excused_kinds(name: str = LIVES) -> set[str]:
    entries = parse_answers((HERE / "differences.txt").read_text("utf-8"))
    return {line.removeprefix(name + ": ") for line, _ in entries if line.startswith(name + ": ")}


def wait_until_ready(project):
    wait_for("app to start", lambda: project.execute("app", [], "test -e /dev/shm/ready").returncode == 0)


def run_step(project, step):
    """Returns the step's answer."""
    if step in ("up", "update"):
        if step == "update":
            project.env["V"] = str(int(project.env["V"]) + 1)
        if (project.directory / "Dockerfile").exists():
            project.build(f"{project.name}:{project.env['V']}")
        project.up()
        wait_until_ready(project)
    elif step == "restart":
        project.execute("app", [], "rm /dev/shm/ready; kill -USR1 1")
        wait_until_ready(project)
    elif step == "down":
        project.down()
    elif step == "validate":
        return "accepted" if project.is_valid() else "refused"
    elif step == "logs":
        wait_for('"end" in the log', lambda: "end" in project.logs().split())
        return "\n".join(sorted(project.logs().splitlines()))  # stdout and stderr have no common order
    else:
        prefix, script = step.split("$ ", 1)
        service, *options = prefix.split() or ["app"]
        if service == "host":
            result = project.run("sh", "-c", script)
        elif isinstance(project, Life):
            result = project.execute(service, options, script)
        else:
            result = project.execute(service, options, "exec 2>&1; /bin/ready; " + script)
        return result.stdout + (f"\nstatus {result.returncode}" if result.returncode != 0 else "")
    return ""


def run_case(case, engine, directory):
    case.write_files(directory)
    project = engine(case.name, directory)
    answers = []
    is_up = engine is Life
    for step, _ in case.steps:
        answers.append([line.rstrip() for line in run_step(project, step).splitlines() if line.strip()])
        is_up = step == "up" or (is_up and step != "down")
    if is_up:
        project.down()
    return answers


def find_problems(case, answers, differences):
    for (step, dockers), ours in zip(case.steps, answers):
        listed = differences.get((case.name, step))
        expected = dockers if listed is None else listed
        if listed is not None and ours == dockers:
            yield f"{step}\nno longer differs from Docker: remove it from differences.txt"
        elif ours != expected:
            yield step
            yield from difflib.unified_diff(expected, ours, "Docker" if listed is None else "differences.txt", "Swarm",
                                            lineterm="")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("work_dir", type=pathlib.Path)
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--life", action="store_true")
    parser.add_argument("names", nargs="*")
    args = parser.parse_intermixed_args()
    cases = {path.stem: Case(path) for path in sorted([*HERE.glob("cases/*.txt"), *HERE.glob("life/*.txt")])}
    differences = {} if args.record else load_differences(cases)
    cases = {name: case for name, case in cases.items() if (case.path.parent.name == "life") == args.life}
    if unknown := set(args.names) - set(cases):
        sys.exit("no such case: " + " ".join(sorted(unknown)))

    def check(name):
        case = cases[name]
        docker = DockerStack if "stack.yml" in case.files else DockerCompose
        directory = args.work_dir / "cases" / name
        for command in case.needs:
            if subprocess.run(command, shell=True, capture_output=True).returncode != 0:
                print(f"skipped: {name} needs \"{command}\"\n", end="", flush=True)
                return None
        try:
            answers = run_case(case, Life if args.life else docker if args.record else Swarm, directory)
            if args.record:
                case.record(answers)
            problems = [] if args.record else list(find_problems(case, answers, differences))
        except Failure as failure:
            problems = [str(failure)]
        if problems and args.life:
            problems += ["standard error:", *(directory / "stderr.log").read_text("utf-8").splitlines()[-20:]]
        report = "\n".join([("FAIL " if problems else "ok   ") + name] + problems)
        print(report.replace("\n", "\n     ") + "\n", end="", flush=True)
        return not problems

    (DockerCompose if args.record else Swarm)("base", args.work_dir / "base").build("base")
    names = args.names or list(cases)
    with concurrent.futures.ThreadPoolExecutor(PARALLEL_CASES) as pool:
        results = list(pool.map(check, (name for name in names if not cases[name].is_last)))
    results += [check(name) for name in names if cases[name].is_last]
    results = [result for result in results if result is not None]
    print(f"{sum(results)} of {len(results)} cases passed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
