"""Measures builds, pushes and the way of an edit to three nodes, beside Debian's newest Docker with a registry.

    tests/bench/run images        RUNS=3 ONLY=swarm|docker|inputs SIZE=small

README.md describes the method. The inputs are fetched once, into build/bench-images; ONLY=inputs does just that.
SIZE=small has one package and busybox as the base, and is for work on this script.
"""
import concurrent.futures
import contextlib
import gzip
import hashlib
import json
import os
import pathlib
import shutil
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

from lab import REPO, Lab, enter_network, install_tools, link_docker_plugins, run, status_mib, timed, wait_for

RUNS = int(os.environ.get("RUNS", 3))
ONLY = os.environ.get("ONLY", "swarm,docker").split(",")
SIZE = os.environ.get("SIZE", "full")
INPUTS = REPO / "build/bench-images" / SIZE
REGISTRY = "192.168.77.250:5001"
IMAGE = f"{REGISTRY}/shop:1"
PORT = 8080
PACKAGES = {
    "small": ["lodash@4.17.21"],
    "full": ["next@14.2.5", "react@18.3.1", "react-dom@18.3.1", "@mui/material@5.16.4", "typescript@5.4.5", "date-fns@3.6.0",
             "core-js@3.37.1", "rxjs@7.8.1", "lodash@4.17.21", "eslint@8.57.0", "webpack@5.93.0", "express@4.19.2"],
}[SIZE]

# The first RUN stands for `npm ci`, and the second for a bundler. Either would take both systems equally long.
DOCKERFILE = f"""FROM {REGISTRY}/base AS deps
WORKDIR /app
COPY package.json .
RUN --mount=from={REGISTRY}/packages,target=/packages tar -xmzf /packages/node_modules.tgz

FROM deps AS build
COPY src src
RUN mkdir dist && cp src/main.js dist/

FROM {REGISTRY}/base
%s
CMD ["sh", "-c", "trap 'exit 0' TERM; busybox httpd -f -h /app/dist & wait"]
"""
COPY_PARTS = "COPY --from=deps /app/node_modules /app/node_modules\nCOPY --from=build /app/dist /app/dist"
COPY_WHOLE = "COPY --from=build /app /app"
COMPOSE_FILE = {"services": {"web": {
    "build": ".", "image": IMAGE, "ports": [{"target": 80, "published": PORT, "mode": "host"}],
    "deploy": {"mode": "global", "update_config": {"parallelism": 0, "order": "stop-first", "monitor": "1s"}}}}}

ROWS = [  # the key, the label, the unit, and the least ratio that meets the target
    ("edit", "a one-line edit, until it runs on three nodes", "s", 3),
    ("whole", "the same with `COPY --from=build /app /app`: time", "s", 6),
    ("whole bytes", "the same: bytes", "MB", 20),
    ("unchanged", "a build with nothing changed", "s", 2),
    ("push", "a push after an edit", "s", 1),
    ("unused", "a first build beside an unused `node_modules`", "s", 1),
    ("cold", "cold, until it runs on three nodes: time", "s", 2.3),
    ("cold bytes", "the same: bytes", "MB", 1),
    ("disk", "disk use of the three nodes", "MB", 0.91),
    ("memory", "peak memory of an agent (target: 64 MiB), or of a dockerd", "MiB", None),
]


def write_image(directory: pathlib.Path, tar: pathlib.Path) -> None:
    """Turns the archive into an image of one layer, in skopeo's format "dir"."""
    def add_blob(media_type: str, data: bytes) -> dict[str, object]:
        digest = hashlib.sha256(data).hexdigest()
        (directory / digest).write_bytes(data)
        return {"mediaType": f"application/vnd.oci.image.{media_type}", "digest": f"sha256:{digest}", "size": len(data)}

    layer = tar.read_bytes()
    config = {"os": "linux", "architecture": run("dpkg", "--print-architecture").strip(),
              "config": {"Env": ["PATH=/usr/local/bin:/usr/bin:/bin"]},
              "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    directory.mkdir()
    (directory / "manifest.json").write_text(json.dumps({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": add_blob("config.v1+json", json.dumps(config).encode()),
        "layers": [add_blob("layer.v1.tar+gzip", gzip.compress(layer, 6))]}))
    tar.unlink()


def prepare_inputs() -> None:
    if (INPUTS / "done").exists():
        return
    shutil.rmtree(INPUTS, ignore_errors=True)
    app, tar, programs = INPUTS / "app", INPUTS / "layer.tar", INPUTS / "root/usr/local/bin"
    app.mkdir(parents=True)
    run("npm", "install", "--prefix", app, "--ignore-scripts", "--omit=optional", "--no-audit", "--no-fund", *PACKAGES,
        timeout=3600)
    run("tar", "-C", app, "-czf", INPUTS / "node_modules.tgz", "node_modules")
    run("tar", "-C", INPUTS, "--remove-files", "-cf", tar, "node_modules.tgz")
    write_image(INPUTS / "packages", tar)
    programs.mkdir(parents=True)
    shutil.copy(shutil.which("busybox"), programs)
    if SIZE == "full":
        run("bash", "-ec", '. "$repo_dir/tests/apps/base.sh"; make_base_image; cp "$base_image" "$0"', tar,
            env={**os.environ, "repo_dir": str(REPO)})
        run("tar", "-C", INPUTS / "root", "-rf", tar, "./usr/local/bin/busybox")
    else:
        for name in "sh", "tar", "cp", "mkdir":
            (programs / name).symlink_to("busybox")
        (INPUTS / "root/bin").symlink_to("usr/local/bin")
        run("tar", "-C", INPUTS / "root", "-cf", tar, ".")
    write_image(INPUTS / "base", tar)
    (app / "Dockerfile").write_text("FROM scratch\nCOPY package.json /\n")
    (INPUTS / "done").touch()


@contextlib.contextmanager
def new_registry(lab: Lab) -> Iterator[None]:
    """The lab's own registry would still have the blobs of earlier runs."""
    enter, config = ["nsenter", f"--net=/run/netns/swl-{lab.name}-reg"], lab.work_dir / "registry.yml"
    config.write_text(json.dumps({"version": "0.1", "log": {"level": "error"}, "http": {"addr": REGISTRY},
                                  "storage": {"filesystem": {"rootdirectory": str(lab.state_dir / "registry")}}}))
    with subprocess.Popen([*enter, "docker-registry", "serve", config], stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as process:
        try:
            wait_for("the registry", lambda: run(*enter, "curl", "-sf", f"http://{REGISTRY}/v2/", check=False), 30)
            for name in "base", "packages":
                run(*enter, "skopeo", "copy", "--dest-tls-verify=false", f"dir:{INPUTS / name}", f"docker://{REGISTRY}/{name}")
            yield
        finally:
            process.kill()


class System:
    """Three nodes and a project. A subclass supplies the daemons and the commands."""
    name: str
    lab_options: list[str] = []
    reuses_files = False  # of a layer's earlier version

    def __init__(self, lab: Lab) -> None:
        self.lab, self.project, self.version = lab, lab.work_dir / "shop", 0
        (self.project / "src").mkdir(parents=True)
        (self.project / "compose.yml").write_text(json.dumps(COMPOSE_FILE))
        (self.project / "Dockerfile").write_text(DOCKERFILE % COPY_PARTS)
        shutil.copy(INPUTS / "app/package.json", self.project)

    def source(self) -> bytes:
        return f"console.log({self.version});\n".encode()

    def edit(self) -> None:
        self.version += 1
        (self.project / "src/main.js").write_bytes(self.source())

    def serves_new_version(self, node: str) -> bool:
        try:
            with socket.create_connection((f"192.168.77.{node[1:]}", PORT), timeout=0.05) as s:
                s.settimeout(0.2)
                s.sendall(b"GET /main.js HTTP/1.0\r\n\r\n")
                return s.makefile("rb").read().endswith(self.source())
        except OSError:
            return False

    def await_new_version(self, command: concurrent.futures.Future) -> None:
        def is_served(node: str) -> bool:
            if command.done():
                command.result()  # raises its error
            return self.serves_new_version(node)

        enter_network(f"/run/netns/swl-{self.lab.name}")
        for node in self.lab.nodes:
            wait_for(f"{node} to serve the new version", lambda: is_served(node))

    def megabytes_delivered(self) -> float:
        """By the switch, to the nodes and the registry."""
        links = json.loads(run("ip", "-n", f"swl-{self.lab.name}", "-s", "-j", "link", "show", "master", "br0"))
        return sum(link["stats64"]["tx"]["bytes"] for link in links if link) / 1e6

    def roll_out_edit(self) -> tuple[float, float]:
        """Returns the seconds until every node serves the edit, and the megabytes."""
        self.edit()
        os.sync()
        before, start = self.megabytes_delivered(), time.monotonic()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            command = pool.submit(self.deploy)
            pool.submit(self.await_new_version, command).result()
            seconds = time.monotonic() - start
            command.result()
        return seconds, self.megabytes_delivered() - before

    def push_edit(self) -> float:
        self.edit()
        self.build()
        return timed(self.push)

    def measure(self) -> Iterator[tuple[str, float]]:
        def median(action: Callable[[], float]) -> float:
            return statistics.median(action() for _ in range(RUNS))

        yield from zip(["cold", "cold bytes"], self.roll_out_edit())
        yield "edit", median(lambda: self.roll_out_edit()[0])
        yield "unchanged", median(lambda: timed(self.build))
        self.push()
        yield "push", median(self.push_edit)
        yield "disk", int(run("du", "-scxB1", *(self.lab.state_dir / node for node in self.lab.nodes)).split()[-2]) / 1e6
        yield "unused", timed(lambda: self.build_folder(INPUTS / "app"))
        (self.project / "Dockerfile").write_text(DOCKERFILE % COPY_WHOLE)
        if self.reuses_files:
            self.roll_out_edit()
        yield from zip(["whole", "whole bytes"], self.roll_out_edit())
        yield "memory", max(status_mib(self.daemon_pid(node), "VmHWM") for node in self.lab.nodes)


class Swarm(System):
    name = "Swarm"
    reuses_files = True

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        run(REPO / "deploy/lab", "laptop", "node", "ls", env={**os.environ, "LAB": lab.name})  # sets up its context

    def laptop(self, directory: pathlib.Path, *arguments: str) -> None:
        """Goes through nsenter alone, like Docker's client. The lab's script takes about as long as a small push."""
        run_dir = pathlib.Path("/run/swarm-lab", self.lab.name)
        swarmctl = pathlib.Path((run_dir / "bin").read_text().strip(), "swarmctl")
        run("nsenter", f"--net=/run/netns/swl-{self.lab.name}", swarmctl, *arguments, cwd=directory,
            env={**os.environ, "XDG_CONFIG_HOME": str(run_dir / "laptop"), "SWARM_CONTEXT": "lab"})

    def deploy(self) -> None:
        self.laptop(self.project, "up", "-d")

    def build(self) -> None:
        self.laptop(self.project, "compose", "build")

    def push(self) -> None:
        self.laptop(self.project, "compose", "push")

    def build_folder(self, directory: pathlib.Path) -> None:
        self.laptop(directory, "image", "build", "-t", "other", ".")

    def daemon_pid(self, node: str) -> int:
        return self.lab.agent_pid(node)


class Docker(System):
    lab_options = ["--empty"]

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        dockerd, self.hosts = install_tools(), {}
        link_docker_plugins(lab.work_dir)
        for node in lab.nodes:
            self.hosts[node], version = lab.start_docker(node, dockerd)
        self.name = f"Docker {version}"

    def docker(self, node: str, *arguments: object) -> None:
        run(*self.lab.enter(node), "docker", *arguments,
            env={**os.environ, "DOCKER_HOST": self.hosts[node], "DOCKER_CONFIG": str(self.lab.work_dir / ".docker")})

    def replace_container(self, node: str) -> None:
        if node != "n1":
            self.docker(node, "pull", "-q", IMAGE)
        self.docker(node, "rm", "-f", "web")
        self.docker(node, "run", "-d", "--name", "web", "-p", f"{PORT}:80", IMAGE)

    def deploy(self) -> None:
        self.build()
        self.push()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.replace_container, self.lab.nodes))

    def build(self) -> None:
        self.docker("n1", "build", "-t", IMAGE, self.project)

    def push(self) -> None:
        self.docker("n1", "push", "-q", IMAGE)

    def build_folder(self, directory: pathlib.Path) -> None:
        self.docker("n1", "build", "-t", "other", directory)

    def daemon_pid(self, node: str) -> int:
        return int((self.lab.work_dir / node / "pid").read_text())


def print_table(results: dict[str, dict[str, float]]) -> None:
    has_both = len(results) == 2
    lines = [[f"on the same {os.cpu_count()} cores", *results, *(["Docker's, divided by ours", "target"] if has_both else [])]]
    lines.append(["---"] * len(lines[0]))
    for key, label, unit, target in ROWS:
        values = [figures[key] for figures in results.values()]
        lines.append([label, *(f"{value:,.{2 if value < 10 else 1 if value < 100 else 0}f} {unit}" for value in values)])
        if has_both:
            ratio = values[1] / values[0]
            lines[-1] += [f"{ratio:.3g}", f"{target}{', missed' if ratio < target else ''}" if target else ""]
    for cells in lines:
        print(f"| {' | '.join(cells)} |")


def main() -> None:
    prepare_inputs()
    sizes = [path.stat().st_size for path in (INPUTS / "app/node_modules").rglob("*") if path.is_file()]
    print(f"node_modules: {len(sizes):,} files, {sum(sizes) / 1e6:.0f} MB")
    os.environ["SWARM_AGENT_OPTIONS"] = f"--insecure-registry {REGISTRY} --disk-watermark 0"
    results: dict[str, dict[str, float]] = {}
    for kind in (kind for kind in (Swarm, Docker) if kind.__name__.lower() in ONLY):
        with Lab("images", 3, 1, *kind.lab_options) as lab, new_registry(lab):
            system = kind(lab)
            for key, value in system.measure():
                print(f"{system.name}, {key}: {value:.3f}", file=sys.stderr)
                results.setdefault(system.name, {})[key] = value
    if results:
        print_table(results)


main()
