"""Measures the prunes, and the lists that ask about each object, at N and 10 N objects of each kind.

    tests/bench/run prunes        N=50

Each size gets a new lab of one node. Every container has an image of its own. A row gives the time of the requests
that Docker's CLI would send, and the processor time of swarm-dockerd, the agent and the manager together. A list is
measured five times, and its best run counts. Ratios above 15 are marked.
"""
import http.client
import io
import json
import os
import socket
import tarfile
import time
from collections.abc import Callable
from typing import Any

from lab import Lab, children, cpu_s, name_of

LIMIT = 15
TIMEOUT_S = 600
ALL_IMAGES = '/images/prune?filters={"dangling":["false"]}'
Figures = dict[str, tuple[float, float]]  # time and processor time, by the name of the row


class Node:
    def __init__(self, lab: Lab, n: int) -> None:
        self.lab, self.n = lab, n
        self.figures: Figures = {}

    def api(self, method: str, path: str, body: bytes | dict[str, Any] | None = None) -> bytes:
        connection = http.client.HTTPConnection("docker")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(TIMEOUT_S)
            connection.sock.connect(str(self.lab.run_dir / "n1/run/docker.sock"))
            connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body)
            response = connection.getresponse()
            text = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {text[:300]!r}")
        return text

    def count(self, method: str, path: str, key: str | None = None) -> int:
        """Returns the length of the list in the response. An image's names are not counted."""
        answer = json.loads(self.api(method, path))
        return sum("Untagged" not in item for item in (answer[key] if key else answer))

    def add_images(self) -> None:
        for i in range(self.n):
            archive = io.BytesIO()
            with tarfile.open(fileobj=archive, mode="w") as tar:
                for name in ("program", f"file{i}"):
                    entry = tarfile.TarInfo(name)
                    entry.mode = 0o755
                    tar.addfile(entry)
            self.api("POST", f"/images/create?fromSrc=-&repo=image{i}", archive.getvalue())

    def add_volumes(self) -> None:
        """The volumes are anonymous, and have both a record on the managers and a directory."""
        for i in range(self.n):
            self.api("POST", "/volumes/create", {"Name": f"anon-1task00000000-{i}"})

    def add_everything(self) -> None:
        self.add_images()
        self.add_volumes()
        for i in range(self.n):
            self.api("POST", "/networks/create", {"Name": f"network{i}", "Driver": "overlay"})
            self.api("POST", "/containers/create",
                     {"Image": f"image{i}", "Cmd": ["/program"], "HostConfig": {"NetworkMode": "none"}})

    def measure(self, name: str, action: Callable[[], int], runs: int = 1) -> None:
        """`action` returns the number of objects that it has dealt with, which must be all of them."""
        self.api("GET", "/_ping")  # starts swarm-dockerd
        agent = self.lab.agent_pid("n1")
        pids = [agent, self.lab.manager_pid("n1"), next(p for p in children(agent) if name_of(p) == "swarm-dockerd")]
        samples = []
        for _ in range(runs):
            start, cpu_before = time.monotonic(), sum(map(cpu_s, pids))
            if (n_done := action()) != self.n:
                raise RuntimeError(f"{name}: expected {self.n} objects, found {n_done}")
            samples.append((time.monotonic() - start, sum(map(cpu_s, pids)) - cpu_before))
        self.figures[name] = min(samples)


def measure_all(n: int) -> Figures:
    with Lab("prunes", 1, 1, "--empty") as lab:
        lab.script("ctl", "n1", "init", "--skip-check", "clock")
        node = Node(lab, n)
        prunes = {"container": lambda: node.count("POST", "/containers/prune", "ContainersDeleted"),
                  "network": lambda: node.count("POST", "/networks/prune", "NetworksDeleted"),
                  "volume": lambda: node.count("POST", "/volumes/prune", "VolumesDeleted"),
                  "image": lambda: node.count("POST", ALL_IMAGES, "ImagesDeleted")}
        node.add_everything()
        node.measure("docker ps -a", lambda: node.count("GET", "/containers/json?all=1"), runs=5)
        node.measure("docker ps -a --size", lambda: node.count("GET", "/containers/json?all=1&size=1"), runs=5)
        node.measure("docker system df", lambda: node.count("GET", "/system/df", "Volumes"), runs=5)
        for kind, prune in prunes.items():
            node.measure(f"docker {kind} prune", prune)
        # Docker's CLI runs the same prunes in this order, so here too each finds the later kinds in place.
        node.figures["docker system prune"] = (sum(node.figures[f"docker {kind} prune"][0] for kind in prunes),
                                               sum(node.figures[f"docker {kind} prune"][1] for kind in prunes))

        def prune_images_with_swarmctl() -> int:
            lab.ctl("image", "prune", "--all")
            return n - len(lab.ctl("image", "ls", "-q").split())

        node.add_volumes()
        node.measure("swarmctl volume prune", lambda: len(lab.ctl("volume", "prune").split()))
        node.add_images()
        node.measure("swarmctl image prune", prune_images_with_swarmctl)
    return node.figures


def main() -> None:
    n = int(os.environ.get("N", 50))
    few, many = measure_all(n), measure_all(10 * n)
    print(f"{'':22} {f'ms for {n:,} and {10 * n:,}':>24}   {'processor ms':>24}")
    for name, figures in few.items():
        columns = [f"{1000 * a:8.1f} {1000 * b:8.1f} {b / a:6.1f}{' !' if b / a > LIMIT else '  '}"
                   for a, b in zip(figures, many[name])]
        print(f"{name:22}", *columns)


main()
