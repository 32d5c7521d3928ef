"""Opens the dashboard of a simulated cluster in Chromium. Its services must appear, with no error in the console."""
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time

TIMEOUT_S = 600
STACK = {"services": {name: {"image": "app:1", "deploy": {"replicas": 2}} for name in ("db", "web")}}
EXPECTED = ["All 4 tasks are running.", ["shop_db", "shop_web"], 4]
READ_PAGE = """[document.querySelector('h1')?.textContent,
    [...document.querySelectorAll('.service[data-name]')].map(service => service.dataset.name).sort(),
    document.querySelectorAll('.cell .block.running').length]"""


class Browser:
    """Speaks the DevTools protocol, in which each message is JSON and ends with a NUL byte."""

    def __init__(self, process):
        self.process = process
        self.session = {}

    def receive(self):
        text = bytearray()
        while (byte := self.process.stdout.read(1)) != b"\0":
            if not byte:
                sys.exit("FAIL Chromium exited")
            text += byte
        return json.loads(text)

    def call(self, method, **params):
        self.process.stdin.write(json.dumps({"id": 1, "method": method, "params": params, **self.session}).encode())
        self.process.stdin.write(b"\0")
        self.process.stdin.flush()
        while "id" not in (message := self.receive()):
            event = message.get("params", {})
            if ("exceptionDetails" in event or event.get("type") in ("error", "assert") or
                    event.get("entry", {}).get("level") == "error"):
                sys.exit(f"FAIL the console has an error: {event}")
        if "error" in message:
            sys.exit(f"FAIL {method}: {message['error']}")
        return message["result"]

    def open(self, link):
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Runtime.enable")
        self.call("Log.enable")
        if error := self.call("Page.navigate", url=link).get("errorText"):
            sys.exit(f"FAIL the page did not load: {error}")

    def evaluate(self, script):
        return self.call("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)["result"]["value"]


@contextlib.contextmanager
def running(*command):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def first_line(process):
    return process.stdout.readline().decode().strip() or sys.exit(f"FAIL {process.args[0]} exited")


def check_page(link, directory):
    options = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
               "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--log-level=3",
               "--force-prefers-reduced-motion", "--no-startup-window", f"--user-data-dir={directory}/browser",
               f"--ipc-connection-timeout={TIMEOUT_S}"]
    if os.geteuid() == 0:
        options.append("--no-sandbox")
    with running("sh", "-c", 'exec chromium --remote-debugging-pipe "$@" 3<&0 4>&1 >&2', "sh", *options) as process:
        browser, shown = Browser(process), None
        browser.open(link)
        while shown != EXPECTED:
            time.sleep(0.5)
            previous, shown = shown, browser.evaluate(READ_PAGE)
            if shown != previous:
                print(f"     the page shows {shown}", flush=True)
        browser.evaluate("document.fonts.ready.then(() => new Promise(requestAnimationFrame))")  # for late errors
        browser.session = {}
        browser.call("Browser.close")
        process.stdout.read()
    print("ok   the page shows the cluster's services, and the console has no error")


def main():
    programs = os.environ["SWARM_BIN"]
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"FAIL timed out; the page should show {EXPECTED}"))
    signal.alarm(TIMEOUT_S)
    with (tempfile.TemporaryDirectory(prefix="swarm-page.", ignore_cleanup_errors=True) as directory,
          running(f"{programs}/fake_cluster", f"{directory}/manager.sock", "3", "1") as manager):
        os.environ.update(HOME=directory, XDG_CONFIG_HOME=directory, TMPDIR=directory)
        swarmctl = [f"{programs}/swarmctl", "--run-dir", directory]
        first_line(manager)
        subprocess.run([*swarmctl, "stack", "deploy", "-d", "--resolve-image", "never", "-c", "-", "shop"],
                       input=json.dumps(STACK), text=True, check=True)
        with running(*swarmctl, "dashboard") as dashboard:
            check_page(first_line(dashboard), directory)


if __name__ == "__main__":
    main()
