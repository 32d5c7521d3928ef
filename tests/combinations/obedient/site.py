"""Two nodes and the user's laptop, with one clock that can be put forward."""
import glob
import os
import pty
import select
import shlex
import shutil
import signal
import subprocess
import termios
import time
from collections.abc import Callable
from typing import NamedTuple

from lab import Lab, polls

from . import printed
from .facts import DAY_S, SENT_FILE
from .programs import push_images
from .repository import PASSWORD, Repository

PATIENCE_S, LONGEST_SILENCE_S = 15, 60
JOIN_OPTIONS = ("--skip-check", "clock", "--advertise-addr")


class Outcome(NamedTuple):
    status: int
    text: str
    questions: list[str]
    has_hung: bool = False  # it was silent for so long that the user gave up, without knowing a reason


class Site:
    def __init__(self, lab: Lab, has_terminal: bool, n_nodes: int) -> None:
        self.lab, self.has_terminal = lab, has_terminal
        self.nodes = [f"n{number + 1}" for number in range(n_nodes)]  # the first is the manager
        self.repository = Repository(lab.work_dir / "repository")
        self.checkout, self.password = lab.work_dir / "checkout", lab.work_dir / "password"
        self.offset_s = 0
        library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        self.clock_env = [f"LD_PRELOAD={library}", f"FAKETIME_TIMESTAMP_FILE={lab.work_dir}/clock", "NO_FAKE_STAT=1",
                          "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_DISABLE_SHM=1"]
        lab.env |= {"SWARM_AGENT_ENV": " ".join(self.clock_env), "TERM": "dumb", "TZ": "UTC", "NO_COLOR": "1"}
        for name in "CI", "SWARM_CONTEXT":
            lab.env.pop(name, None)

    def start(self) -> None:
        self.lab.work_dir.chmod(0o755)  # the manager reads the clock as another user
        (self.lab.work_dir / "laptop").mkdir()
        (self.checkout / "uploads").mkdir(parents=True)
        (self.checkout / "uploads" / SENT_FILE).write_text("from the checkout\n")
        self.password.write_text(PASSWORD)
        self.put_clock_forward(0)
        self.lab.run("up", "--nodes", len(self.nodes), "--managers", 1)
        self.put_clock_forward(int(6 * 3600 - time.time()) % DAY_S)  # six hours from the times of both schedules
        push_images(self.lab)
        self.lab.ctl("operator", "create", "laptop", "-o", "laptop.ctx", quiet=True)
        self.lab.ctl("backup-target", "create", "offsite", self.repository.path, "--password-file", self.password,
                     "--keep-cluster")

    # ---- time ----

    def now(self) -> float:
        return time.time() + self.offset_s

    def put_clock_forward(self, seconds: int) -> None:
        self.offset_s += seconds
        draft = self.lab.work_dir / "clock.new"
        draft.write_text(f"+{self.offset_s}\n")
        draft.chmod(0o644)
        draft.rename(self.lab.work_dir / "clock")
        self.lab.log(f"the time is {time.strftime('%F %T', time.gmtime(self.now()))}")

    def wait_until_target_rests(self, rest_s: float) -> None:
        """Each restic that writes takes a lock, so the directory of the locks shows when the last one ended."""
        locks, since = self.repository.path / "locks", time.time()
        for _ in polls(lambda: "restic does not stop"):
            if not os.listdir(locks) and time.time() > max(since, locks.stat().st_mtime) + rest_s:
                return

    # ---- commands ----

    def command_line(self, args: list[str], node: str | None) -> list[str]:
        swarmctl = ["env", *self.clock_env, f"{os.environ['SWARM_BIN']}/swarmctl"]
        if node:
            return ["nsenter", "--target", (self.lab.run_dir / node / "holder").read_text().strip(), "--net", "--mount",
                    "--uts", "--", *swarmctl, "--run-dir", str(self.lab.run_dir / node / "run"), *args]
        # Only the laptop has the checkout under this path. A node would otherwise mount the folder as its own.
        script = 'mount --bind checkout laptop; export SWARM_CONTEXT=$PWD/laptop.ctx HOME=$PWD; cd laptop; exec "$@"'
        return ["nsenter", f"--net=/run/netns/swl-{self.lab.env['LAB']}", "unshare", "--mount", "sh", "-ec", script,
                "sh", *swarmctl, *args]

    def query(self, *args: str) -> str:
        return subprocess.run(self.command_line(list(args), None), cwd=self.lab.work_dir, env=self.lab.env, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=300).stdout

    def run(self, args: list[str], answer: Callable[[str], str], is_futile: Callable[[str], bool],
            node: str | None = None, on_output: Callable[[str], None] | None = None) -> Outcome:
        """Runs swarmctl as the user does, who answers its questions, and presses Ctrl-C if its wait is futile."""
        self.lab.log(f"$ swarmctl {shlex.join(args)}")
        ours, theirs = pty.openpty() if self.has_terminal else os.pipe()
        if self.has_terminal:
            termios.tcsetwinsize(theirs, (50, 250))
        session = ["setsid", "--ctty"] if self.has_terminal else ["setsid"]
        process = subprocess.Popen(session + self.command_line(args, node), cwd=self.lab.work_dir, env=self.lab.env,
                                   stdin=theirs if self.has_terminal else subprocess.DEVNULL, stdout=theirs, stderr=theirs)
        os.close(theirs)
        output, n_answered, questions, has_hung = b"", 0, [], False
        last_hope = last_output = time.monotonic()
        try:
            for _ in polls(lambda: f"swarmctl {shlex.join(args)} has not ended:\n{printed.as_plain_text(output)}", 0):
                if time.monotonic() > last_hope + PATIENCE_S:
                    last_hope = time.monotonic()
                    has_reason = is_futile(printed.as_plain_text(output))
                    has_hung |= not has_reason and last_hope > last_output + LONGEST_SILENCE_S
                    if has_reason or has_hung:
                        process.send_signal(signal.SIGINT)
                if not select.select([ours], [], [], 1)[0]:
                    continue
                try:
                    chunk = os.read(ours, 1 << 16)
                except OSError:  # the end of a terminal's output
                    chunk = b""
                if not chunk:
                    break
                output, last_output = output + chunk, time.monotonic()
                if on_output:
                    on_output(printed.as_plain_text(output))
                question = self.has_terminal and printed.find_question(printed.as_plain_text(output[n_answered:]))
                if question:
                    questions.append(question)
                    n_answered = len(output)
                    os.write(ours, f"{answer(question)}\n".encode())
            process.wait(60)
        finally:
            process.kill()
            process.wait()
            os.close(ours)
        text = printed.as_plain_text(output)
        self.lab.log("    " + f"{text.rstrip()}\n[{process.returncode}]".replace("\n", "\n             "))
        return Outcome(process.returncode, text, questions, has_hung)

    # ---- the cluster's loss ----

    def lose_nodes(self, nodes: list[str]) -> None:
        for node in nodes:
            self.lab.run("kill", node, "all")
            for path in (self.lab.state_dir / node).iterdir():
                shutil.rmtree(path) if path.is_dir() else path.unlink()
        for lock in (self.repository.path / "locks").iterdir():  # restic would wait half an hour of real time for it
            lock.unlink()
        self.lab.run("reboot", *nodes)

    def init_arguments(self) -> list[str]:
        return ["init", *JOIN_OPTIONS, "192.168.77.1", "--from-target", str(self.repository.path), "--password-file",
                str(self.password)]

    def replace_workers(self) -> None:
        for row in self.query("node", "ls", "--format", "{{.ID}} {{.ManagerStatus}}").splitlines():
            if "Leader" not in row:
                self.query("node", "rm", "--force", row.split()[0])
        for node in self.nodes[1:]:
            self.join(node)
        self.lab.wait_until_ready(self.nodes)

    def join(self, node: str) -> None:
        token = self.query("join-token", "-q", "worker").strip() or self.lab.query("join-token", "-q", "worker")
        args = ["join", *JOIN_OPTIONS, f"192.168.77.{node[1:]}", "--token", token, "192.168.77.1:2377"]
        subprocess.run(self.command_line(args, node), env=self.lab.env, capture_output=True, timeout=300, check=True)
