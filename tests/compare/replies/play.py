"""Makes a sequence's calls on the engine at $DOCKER_HOST. It does not know which engine that is."""
import http.client
import json
import os
import pathlib
import re
import socket
import time
import urllib.parse
from typing import Any

from engines import DockerCompose, Failure, wait_for
from replies.draw import merge
from replies.mask import Masker
from replies.recording import Reply, Sequence

API = "/v1.47"
IMAGES = {f"${name.upper()}": f"192.168.77.250:5000/{name}:{os.environ.get('LAB')}" for name in ("plain", "rich")}
FIRST_PORT = 21000
CALL_LIMIT_S = 90
STREAMS = {1: "stdout", 2: "stderr", 3: "error"}
ENDED = ("complete", "shutdown")


def send(method: str, url: str, body: str | None = None) -> http.client.HTTPResponse:
    """Returns once the headers have arrived."""
    connection = http.client.HTTPConnection("docker")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.settimeout(CALL_LIMIT_S)
    connection.sock.connect(os.environ["DOCKER_HOST"].removeprefix("unix://"))
    connection.request(method, API + urllib.parse.quote(url, safe="/?&=+:"), body, {"Content-Type": "application/json"})
    return connection.getresponse()


def get(url: str) -> Any:
    """For the player's own needs. Returns None after an error."""
    with send("GET", url) as response:
        return json.load(response) if response.status == 200 else None


def split_streams(data: bytes) -> dict[str, str]:
    if data[:1] not in (b"\1", b"\2", b"\3"):
        return {"terminal": data.decode()} if data else {}
    streams: dict[str, str] = {}
    while data:
        end = 8 + int.from_bytes(data[4:8], "big")
        streams[STREAMS[data[0]]] = streams.get(STREAMS[data[0]], "") + data[8:end].decode()
        data = data[end:]
    return streams


def pull_images() -> dict[str, str]:
    """Returns the masks that all sequences share."""
    masks = {get("/info")["Swarm"]["NodeID"]: "$NODE"}
    for variable, image in IMAGES.items():
        with send("POST", "/images/create?fromImage=" + image) as response:
            progress = response.read()
        if not (details := get(f"/images/{image}/json")):
            raise Failure(f"{image} was not pulled: {progress!r}")
        masks |= {image: variable, details["Id"]: f"<ID of {variable}>"}
    return masks


class Player:
    def __init__(self, sequence: Sequence, number: int, masks: dict[str, str], work_dir: pathlib.Path) -> None:
        self.sequence = sequence
        self.name = sequence.name + "x"  # so that no name is the beginning of another
        self.directory = work_dir / "sequences" / self.name
        (self.directory / "shared").mkdir(parents=True)
        own = {"$NAME": self.name, "$DIR": str(self.directory / "shared"), "$PORT": str(FIRST_PORT + number)}
        self.variables = own | {variable: text for text, variable in masks.items() if variable.startswith("$")}
        self.masker = Masker(masks | {self.name: "$NAME", own["$DIR"]: "$DIR", str(self.directory): "<project>"},
                             FIRST_PORT + number, sorts_env=sequence.subject() == "project")
        self.project = DockerCompose(self.name, self.directory)
        self.pending: list[http.client.HTTPResponse] = []
        self.runs: dict[str, tuple[str, int]] = {}  # by container: its last start, and how often it had been ready by then

    def expand(self, step: str) -> str:
        step = step.replace('"PublishedPort":"$PORT"', '"PublishedPort":$PORT')
        return re.sub(r"\$[A-Z]+", lambda match: self.variables.get(match[0], "missing"), step)

    # ---- waiting until nothing changes by itself ----

    def is_container_at_rest(self, identifier: str) -> bool:
        if not (container := get(f"/containers/{identifier}/json")):
            return True
        state = container["State"]
        if state["Paused"] or not (state["Running"] or state["Restarting"]):
            return True
        if "exit" in container["Args"] or (state.get("Health") or {}).get("Status") == "starting":
            return False
        started, n_ready = self.runs.get(identifier, ("", 0))
        if started == state["StartedAt"]:
            return True
        with send("GET", f"/containers/{identifier}/logs?stdout=1") as response:
            n_ready_now = response.read().count(b"ready")
        if n_ready_now > n_ready:
            self.runs[identifier] = (state["StartedAt"], n_ready_now)
        return n_ready_now > n_ready

    def is_service_at_rest(self) -> bool:
        if not (service := get("/services/" + self.name)):
            return True
        spec, tasks = service["Spec"], get('/tasks?filters={"service":["%s"]}' % self.name)
        if errors := [task["Status"].get("Err") for task in tasks if task["Status"]["State"] in ("failed", "rejected")]:
            raise Failure(f"a task has failed: {errors[0]}")
        live = [task for task in tasks if task["Status"]["State"] not in ENDED]
        if (service.get("UpdateStatus") or {}).get("State") in ("updating", "rollback_started"):
            return False
        if len(live) != spec["Mode"].get("Replicated", {"Replicas": 1})["Replicas"]:
            return False
        if any(task["Status"]["State"] != "running" or describe_version(task["Spec"]) != describe_version(spec["TaskTemplate"])
               for task in live):
            return False
        if not all(self.is_container_at_rest(task["Status"]["ContainerStatus"]["ContainerID"]) for task in live):
            return False
        self.learn_tasks(service, tasks, live)
        return True

    def learn_tasks(self, service: Any, tasks: list[Any], live: list[Any]) -> None:
        self.masker.learn(service["ID"], "service")
        for task in tasks:
            name = f"{task.get('Slot', 0)} of step {len(self.masker.step_starts_ms)}"
            self.masker.learn(task["ID"], "task " + name)
            self.masker.learn(task["Status"].get("ContainerStatus", {}).get("ContainerID", ""), "container " + name)
        if live:
            first = min(live, key=lambda task: task.get("Slot", 0))
            self.variables |= {"$TASK": first["ID"], "$ID": first["Status"]["ContainerStatus"]["ContainerID"]}

    def settle(self) -> None:
        if self.sequence.subject() == "service":
            wait_for("the service to come to rest", self.is_service_at_rest)
        elif "$ID" in self.variables:
            wait_for("the container to come to rest", lambda: self.is_container_at_rest(self.variables["$ID"]))

    # ---- steps ----

    def learn_networks(self) -> None:
        for network in get("/networks"):
            if network["Id"] != network["Name"] and (network["Name"].startswith(self.name) or not network["Labels"]):
                self.masker.learn(network["Id"], "network " + network["Name"].replace(self.name, "$NAME"))

    def learn_container(self, identifier: str) -> None:
        self.variables["$ID"] = identifier
        self.masker.learn(identifier, "container")

    def learn_from(self, url: str, body: Any) -> None:
        if url.startswith("/containers/create"):
            self.learn_container(body["Id"])
        elif url.startswith("/commit"):
            self.masker.learn(body["Id"], f"image of step {len(self.masker.step_starts_ms)}")
        elif url.startswith("/services/create"):
            self.masker.learn(body["ID"], "service")
        self.learn_networks()

    def read(self, response: http.client.HTTPResponse, url: str = "") -> Reply:
        with response:
            data = response.read()
        reply = {"status": response.status}
        if response.status >= 400:  # the wording need not match
            return reply | {"has a message": bool(json.loads(data)["message"])}
        if "json" not in response.getheader("Content-Type", ""):
            return reply | self.masker.output(split_streams(data))
        body = json.loads(data)
        if response.status == 201:
            self.learn_from(url, body)
        return reply | self.masker.flatten(body)

    def deploy(self, file: str) -> Reply:
        (self.directory / "compose.yml").write_text(file, "utf-8")
        # Its status is no reply of the API, and may tell of a program that has failed. The lives compare it.
        result = self.project.run(*self.project.compose(), "up", "-d")
        if not (container := get(f"/containers/{self.name}-app-1/json")):
            raise Failure(result.stdout)
        self.learn_container(container["Id"])
        self.learn_networks()
        return {}

    def update_service(self, patch: Any, query: str) -> Reply:
        """As clients do, sends back what `inspect` has said, with the changes."""
        service = get("/services/" + self.name)
        url = f"/services/{self.name}/update?version={service['Version']['Index']}{query}"
        return self.read(send("POST", url, json.dumps(merge(service["Spec"], patch))))

    def take_step(self, step: str) -> Reply:
        verb, _, rest = self.expand(step).partition(" ")
        if verb == "up":
            return self.deploy(rest)
        if verb in ("edit", "rollback"):
            return self.update_service(json.loads(rest or "{}"), "&rollback=previous" * (verb == "rollback"))
        if verb == "&":
            self.pending.append(send(*rest.split(" ")))
            return {}
        if verb == "collect":
            return self.read(self.pending.pop(0))
        url, _, body = rest.partition(" ")
        return self.read(send(verb, url, body or None), url)

    def clean_up(self) -> None:
        if self.sequence.subject() == "project":
            self.project.down()
        elif self.sequence.subject() == "service":
            send("DELETE", "/services/" + self.name).close()
        else:
            send("DELETE", f"/containers/{self.variables.get('$ID', self.name)}?force=1").close()
        send("DELETE", f"/networks/{self.name}-net").close()

    def play(self) -> Sequence:
        """If a step fails, the result ends with it."""
        played = Sequence(self.sequence.name, self.sequence.steps)
        try:
            for step in self.sequence.steps:
                time.sleep(0.002)  # an engine may round its times to milliseconds, and no two steps may share one
                self.masker.step_starts_ms.append(int(time.time() * 1000))
                played.replies.append(self.take_step(step))
                if not step.startswith(("GET", "&")):
                    self.settle()
        except (Failure, OSError, http.client.HTTPException) as failure:
            played.replies[len(self.masker.step_starts_ms) - 1:] = [{"failure": str(failure)}]
        try:
            self.clean_up()
        except Failure as failure:
            played.replies[-1] = {"failure": str(failure)}
        return played


def describe_version(task_spec: Any) -> Any:
    """What the drawn edits change."""
    limits = (task_spec.get("Resources") or {}).get("Limits") or {}
    return task_spec["ContainerSpec"].get("Env"), task_spec.get("ForceUpdate"), limits.get("MemoryBytes")
