"""Checks that every interface listed in released.txt still exists.

The list has the documented names of all releases, and the messages of the previous release.

Usage: released.py check BIN-DIR             test this source tree and its programs
       released.py list BIN-DIR SOURCE-DIR   print the interfaces of a release, for adding to released.txt
"""
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASED = Path(__file__).resolve().with_suffix(".txt")
GLOBAL_OPTIONS = {"--context", "--help", "--run-dir"}


def run(*command, **options):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, **options)


def read(source, *patterns):
    return "\n".join(path.read_text() for pattern in patterns for path in sorted(source.glob(pattern)))


def commands(bin_dir, source):
    for name in re.findall(r'^\t\{"([a-z -]+)",\s+"', read(source, "cli/cmd/commands.c"), re.M):
        yield f"command {name}"
        text = run(bin_dir / "swarmctl", *name.split(), "--help", check=True).stdout
        options = re.findall(r"^  (?:(-\w),|   ) (--[\w-]+)( \S)?", text, re.M)
        ignored = re.findall(r"(--[\w-]+)( [A-Z]+)?(?: \((-\w)\))?", text.partition("\nIgnored: ")[2])
        for short, option, value in options + [(short, option, value) for option, value, short in ignored]:
            if option not in GLOBAL_OPTIONS or name == "info":
                yield from (f"command {name} {form}{' VALUE' if value else ''}" for form in (short, option) if form)


def settings(bin_dir):
    for program in "swarm-agentd", "swarm-managerd":
        result = run(bin_dir / program, "--help")
        for name in re.findall(r"^  --([\w-]+)", result.stdout + result.stderr, re.M):
            yield f"setting {program} {name}"


def schema(source):
    """Lists methods, fields and enum values. Names are included, so that two numbers can't be swapped unnoticed."""
    text = re.sub(r"//.*", "", read(source, "proto/*.proto"))
    scopes = []
    for statement, end in re.findall(r"([^{};]*)([{};])", text):
        words = re.findall(r"[\w.-]+", statement.partition("[")[0])
        if end == "{":
            scopes.append(scopes[-1] if words[0] == "oneof" else words)
        elif end == "}":
            scopes.pop()
        elif scopes and words and words[0] == "rpc":
            yield f"rpc {scopes[-1][1]}/{' '.join(words[1:])}"
        elif scopes and words and words[0] not in ("reserved", "option"):
            yield " ".join([*scopes[-1], words[-1], *words[:-1]])


def tables(source):
    for path in re.findall(r'"/swarm\.v1\.(\w+/\w+)"', read(source, "agent/**/*.c", "manager/**/*.c")):
        yield f"method {path}"
    for service, name in re.findall(r"\bRPC_([A-Z][a-z]+)_(\w+)", read(source, "agent/**/*.c", "manager/**/*.c")):
        yield f"method {service}/{name}"
    # The handlers of these methods are registered by expanding the table.
    for rows in re.findall(r"#define CONTROL_QUERIES\(X\)(.*?)\n\n", read(source, "proto/methods.h"), re.S):
        yield from (f"method Control/{name}" for name in re.findall(r"X\((\w+),", rows))
    for method, path in re.findall(r'\{"([A-Z]+)",\s+"(/[^"]*)"', read(source, "cli/docker/routes.c")):
        yield f"route {method} {path}"
    sections = re.findall(r'^\w*SECTION\w*\([\w,\s]+"([^"]*)"(.*?)\);$', read(source, "cli/compose/schema.c"), re.M | re.S)
    for title, rows in sections:
        for key, rest in re.findall(r'\{"([^"]+)",([^{]*)', rows):
            if "REFUSE" not in rest:
                yield f"key {title}: {key}"
    for name in re.findall(r'"(swarm_[a-z_]+)"', read(source, "agent/**/*.c", "manager/**/*.c", "base/*.c")):
        yield f"metric {name}"


def interfaces(bin_dir, source):
    return {*commands(bin_dir, source), *settings(bin_dir), *schema(source), *tables(source)}


def is_accepted(bin_dir, line):
    """A command or option may have left the help text, as long as swarmctl still accepts it."""
    kind, *words = line.split()
    if kind != "command":
        return False
    with tempfile.TemporaryDirectory() as empty:
        env = dict(os.environ, SWARM_RUN_DIR=empty, XDG_CONFIG_HOME=empty, SWARM_CONTEXT="")
        result = run(bin_dir / "swarmctl", *words, "--help", env=env)
    return result.returncode == 0 and "--help" in result.stdout and "Commands:" not in result.stdout


def check(bin_dir):
    released = set(RELEASED.read_text().splitlines())
    unlisted = released - interfaces(bin_dir, RELEASED.parents[2])
    problems = [f"released, but gone: {line}" for line in sorted(unlisted) if not is_accepted(bin_dir, line)]
    problems += [f"this test wrongly accepts: {line}"
                 for line in ("command nonsense", "command node nonsense", "command node ls --nonsense")
                 if is_accepted(bin_dir, line)]
    print(*problems, f"{len(released)} released interfaces, {len(problems)} problems", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["check", programs]:
            sys.exit(check(Path(programs)))
        case ["list", programs, sources]:
            print(*sorted(interfaces(Path(programs), Path(sources))), sep="\n")
        case _:
            sys.exit(__doc__)
