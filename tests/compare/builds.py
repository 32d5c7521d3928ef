"""Builds the cases in builds/, and records or compares the images. Started by `run --builds`, inside the lab's node."""
import argparse
import concurrent.futures
import difflib
import os
import pathlib
import re
import shlex
import subprocess
import sys

from engines import TIME_LIMIT_S, Failure
from images import describe, list_changes

HERE = pathlib.Path(__file__).parent
CLIENT = os.environ["CLIENT"]
PARALLEL_CASES = 3
DOCKER, SWARM = "--- Docker\n", "--- Swarm, because "
BASE = """=== tiny
$ mkdir -p r/bin r/etc r/dev r/proc r/sys r/run r/tmp; chmod 1777 r/tmp; cp /bin/busybox r/bin
$ for p in sh cat chmod chown cp env hostname id ln ls mkdir mkfifo mknod rm sort stat touch; do ln -s busybox r/bin/$p; done
$ printf 'root:x:0:0::/root:/bin/sh\\ndb:x:70:71::/db:/bin/sh\\n' >r/etc/passwd
$ printf 'root:x:0:\\ndb:x:71:\\ncerts:x:101:db\\n' >r/etc/group
FROM scratch
COPY r /
"""


class Case:
    def __init__(self, text, head=""):
        text, _, self.difference = text.rstrip("\n").partition(SWARM)
        self.source, _, answer = (text.rstrip("\n") + "\n").partition(DOCKER)
        self.dockers = answer.splitlines()
        title, *lines = self.source.splitlines()
        self.name, *self.options = shlex.split(title)[1:]
        self.script = "\n".join(line[2:] for line in head.splitlines() + lines if line.startswith("$ "))
        self.dockerfile = "".join(line + "\n" for line in lines if not line.startswith("$ "))

    def __str__(self):
        difference = SWARM + self.difference + "\n" if self.difference else ""
        return self.source + DOCKER + "".join(line + "\n" for line in self.dockers) + difference

    def build(self, work_dir):
        """Returns whether the Dockerfile was accepted. A case without one names its context in its options."""
        context = work_dir / "builds" / self.name / f"context-{self.name}"
        context.mkdir(parents=True)
        subprocess.run(["sh", "-ec", self.script], cwd=context, check=True)
        (context.parent / "Dockerfile").write_text(self.dockerfile, "utf-8")
        command = ["docker", "buildx"] if CLIENT == "docker" else [CLIENT, "image"]
        command += ["build", "-t", self.name, *self.options] + (["-f", "../Dockerfile", "."] if self.dockerfile else [])
        result = subprocess.run(command, cwd=context, capture_output=True, encoding="utf-8", timeout=TIME_LIMIT_S)
        self.last_words = result.stderr.strip().rpartition("\n")[2]
        if result.returncode != 0 and not re.search(r"failed to solve|build: \S*Dockerfile:\d+: ", result.stderr):
            raise Failure(result.stderr)
        return result.returncode == 0

    def find_problems(self, ours):
        if self.difference and ours == self.dockers:
            return ["no longer differs from Docker"]
        expected = self.difference.splitlines()[1:] if self.difference else self.dockers
        return list(difflib.unified_diff(expected, ours, "expected", "Swarm", lineterm="", n=0))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("work_dir", type=pathlib.Path)
    parser.add_argument("--builds", action="store_true")
    parser.add_argument("--record", action="store_true")
    parser.add_argument("files", nargs="*", type=pathlib.Path)
    args = parser.parse_intermixed_args()
    if not Case(BASE).build(args.work_dir):
        sys.exit("the base image was refused")
    base = describe([CLIENT], "tiny")
    scratch = {key: text for key, text in base.items() if not key.startswith("/")}

    def check(case):
        answer = ["refused"]
        if case.build(args.work_dir):
            image = describe([CLIENT], case.name)
            answer = list_changes(base, image) if "/bin/busybox" in image else ["from scratch", *list_changes(scratch, image)]
        if args.record:
            case.dockers = answer
            print(f"{case.name}: {case.last_words}\n" if answer == ["refused"] else "", end="")
            return True
        if problems := case.find_problems(answer):
            print("\n     ".join([f"FAIL {case.name}", *problems, case.last_words]) + "\n", end="", flush=True)
        return not problems

    results = []
    for path in args.files or sorted(HERE.glob("builds/*.txt")):
        head, *texts = re.split(r"^(?==== )", path.read_text("utf-8"), flags=re.M)
        cases = [Case(text, head) for text in texts]
        with concurrent.futures.ThreadPoolExecutor(PARALLEL_CASES) as pool:
            results += pool.map(check, cases)
        if args.record:
            path.write_text(head + "\n".join(map(str, cases)), "utf-8")
    print(f"{sum(results)} of {len(results)} cases passed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
