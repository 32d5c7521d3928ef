"""Draws a sequence of API calls from a seed. "Comparing whole replies with Docker" in docs/hacking.md lists the steps."""
import json
import random
from typing import Any

Json = dict[str, Any]

MIB, SECOND = 1 << 20, 10 ** 9
# One probe runs at once, and no other for an hour, so the result does not depend on time.
HEALTH = {"Test": ["CMD", "/bin/true"], "Interval": 3600 * SECOND, "Timeout": 60 * SECOND, "Retries": 2,
          "StartPeriod": 3600 * SECOND, "StartInterval": SECOND // 2}


def host(**settings: Any) -> Json:
    return {"HostConfig": settings}


def endpoint(**settings: Any) -> Json:
    return host(NetworkMode="$NAME-net") | {"NetworkingConfig": {"EndpointsConfig": {"$NAME-net": settings}}}


def bindings(key: str, **binding: str) -> Json:
    return {"ExposedPorts": {key: {}}} | host(PortBindings={key: [binding]})


def template(**settings: Any) -> Json:
    return {"TaskTemplate": settings}


def spec(**settings: Any) -> Json:
    return template(ContainerSpec=settings)


# Each row has alternatives, of which a sequence takes one or none.
CONTAINER_SETTINGS: list[list[Json]] = [
    [{"Env": ["A=1", "MODE=mine"]}, {"Env": ["EMPTY=", "B=two words"]}],
    [{"Labels": {"tier": "web", "maker": "me"}}, {"Labels": {"tier": ""}}],
    [{"Hostname": "box"}, {"Hostname": "box", "Domainname": "example.test"}],
    [{"User": "70"}, {"User": "db"}, {"User": "1000:1000"}],
    [{"WorkingDir": "/tmp"}, {"WorkingDir": "/new/dir/"}],
    [{"Tty": True}, {"OpenStdin": True}, {"OpenStdin": True, "StdinOnce": True, "AttachStdin": True}],
    [{"AttachStdout": True, "AttachStderr": True}],
    [{"StopSignal": "SIGUSR1"}, {"StopSignal": "15"}, {"StopTimeout": 30}],
    [{"Healthcheck": HEALTH}, {"Healthcheck": {"Test": ["NONE"]}}],
    [{"ExposedPorts": {"81/tcp": {}, "82/udp": {}}}],
    [bindings("80/tcp", HostPort="$PORT"), bindings("80/tcp", HostIp="127.0.0.1", HostPort="$PORT"),
     bindings("90/udp", HostIp="0.0.0.0", HostPort=""), host(PublishAllPorts=True)],
    [{"Volumes": {"/scratch": {}}}],
    [host(Binds=["$NAME-vol:/data"]), host(Binds=["$NAME-vol:/data:ro"]), host(Binds=["$DIR:/host"]),
     host(Binds=["$DIR:/host:ro,rprivate", "$NAME-vol:/data:nocopy"])],
    [host(Mounts=[{"Type": "volume", "Source": "$NAME-vol", "Target": "/mounted"}]),
     host(Mounts=[{"Type": "volume", "Target": "/mounted", "VolumeOptions": {"NoCopy": True}}]),
     host(Mounts=[{"Type": "bind", "Source": "$DIR", "Target": "/mounted", "ReadOnly": True}]),
     host(Mounts=[{"Type": "tmpfs", "Target": "/mounted", "TmpfsOptions": {"SizeBytes": MIB}}])],
    [host(Tmpfs={"/run": ""}), host(Tmpfs={"/run": "size=1m,noexec"})],
    [host(NetworkMode="$NAME-net"), endpoint(Aliases=["web"]), host(NetworkMode="none"), host(NetworkMode="bridge"),
     host(NetworkMode="default")],
    [host(RestartPolicy={"Name": "always"}), host(RestartPolicy={"Name": "unless-stopped"}), host(RestartPolicy={"Name": "no"}),
     host(RestartPolicy={"Name": "on-failure", "MaximumRetryCount": 1})],
    [host(Memory=64 * MIB), host(Memory=64 * MIB, MemorySwap=96 * MIB), host(MemoryReservation=32 * MIB)],
    [host(NanoCpus=SECOND // 2), host(CpuShares=512), host(CpuQuota=50000, CpuPeriod=100000), host(CpusetCpus="0")],
    [host(PidsLimit=100), host(OomScoreAdj=100), host(ShmSize=8 * MIB)],
    [host(CapAdd=["NET_ADMIN"]), host(CapDrop=["ALL"], CapAdd=["CAP_CHOWN"]), host(CapDrop=["net_raw"])],
    [host(Dns=["127.0.0.9"]), host(DnsSearch=["example.test"], DnsOptions=["ndots:2"]), host(ExtraHosts=["db:127.0.0.8"])],
    [host(ReadonlyRootfs=True), host(SecurityOpt=["no-new-privileges"]), host(GroupAdd=["44"])],
    [host(Ulimits=[{"Name": "nofile", "Soft": 512, "Hard": 1024}]), host(Sysctls={"kernel.msgmax": "4096"})],
    [host(LogConfig={"Type": "json-file", "Config": {"max-size": "1m"}}), host(LogConfig={"Type": "local"})],
    [host(IpcMode="shareable"), host(CgroupnsMode="private"), host(Annotations={"note": "1"}), host(Init=False)],
    [host(DeviceCgroupRules=["c 1:3 rwm"]), {"MacAddress": "02:00:00:00:00:07"},
     host(Devices=[{"PathOnHost": "/dev/null", "PathInContainer": "/dev/void", "CgroupPermissions": "rwm"}])],
]
MISTAKES = [host(Mounts=[{"Type": "volume", "Source": "$NAME-vol", "Target": "/data", "VolumeOptions": {"Subpath": "/etc/x"}}]),
            host(Mounts=[{"Type": "volume", "Source": "$NAME-vol", "Target": "/data", "VolumeOptions": {"Subpath": "../x"}}]),
            host(RestartPolicy={"Name": "sometimes"}), host(RestartPolicy={"Name": "always", "MaximumRetryCount": 2}),
            host(Binds=["$DIR:relative"]), host(Memory=1000), {"WorkingDir": "relative"}, {"StopSignal": "SIGNOTHING"}, {"Image": "$NAME"}]
SERVICE_SETTINGS: list[list[Json]] = [
    [{"Labels": {"tier": "web"}}],
    [{"Mode": {"Replicated": {"Replicas": 2}}}, {"Mode": {"Replicated": {"Replicas": 0}}}, {"Mode": {"Global": {}}}],
    [{"RollbackConfig": {"Parallelism": 2, "Monitor": SECOND, "FailureAction": "continue", "Order": "stop-first"}}],
    [{"UpdateConfig": {"Order": "start-first"}}, {"UpdateConfig": {"Delay": SECOND // 10, "FailureAction": "rollback"}}],
    [{"EndpointSpec": {"Mode": "dnsrr"}}, {"EndpointSpec": {"Mode": "vip"}},
     {"EndpointSpec": {"Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishMode": "host"}]}},
     {"EndpointSpec": {"Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": "$PORT", "PublishMode": "ingress"}]}}],
    [template(Networks=[{"Target": "$NAME-net"}]), template(Networks=[{"Target": "$NAME-net", "Aliases": ["web"]}])],
    [template(Resources={"Limits": {"MemoryBytes": 64 * MIB, "NanoCPUs": SECOND // 2}}),
     template(Resources={"Reservations": {"MemoryBytes": 8 * MIB}}), template(Resources={"Limits": {"Pids": 100}})],
    [template(RestartPolicy={"Condition": "on-failure", "MaxAttempts": 3, "Delay": SECOND}), template(RestartPolicy={"Condition": "none"})],
    [template(Placement={"Constraints": ["node.role==manager"]}), template(Placement={"MaxReplicas": 5}),
     template(Placement={"Preferences": [{"Spread": {"SpreadDescriptor": "node.labels.zone"}}]})],
    [template(LogDriver={"Name": "json-file", "Options": {"max-size": "1m"}})],
    [spec(Env=["A=1", "MODE=mine"])], [spec(Labels={"tier": "web"})], [spec(Hostname="box")],
    [spec(User="70", Groups=["44"]), spec(Dir="/tmp")],
    [spec(StopSignal="SIGUSR1"), spec(StopGracePeriod=30 * SECOND)],
    [spec(ReadOnly=True), spec(TTY=True), spec(Init=False)],
    [spec(Healthcheck=HEALTH)],
    [spec(Mounts=[{"Type": "volume", "Source": "$NAME-vol", "Target": "/data"}]), spec(Mounts=[{"Type": "tmpfs", "Target": "/run"}]),
     spec(Mounts=[{"Type": "bind", "Source": "$DIR", "Target": "/host", "ReadOnly": True}])],
    [spec(Hosts=["127.0.0.8 db"]), spec(DNSConfig={"Nameservers": ["127.0.0.9"], "Search": ["example.test"]})],
    [spec(CapabilityAdd=["CAP_NET_ADMIN"]), spec(Sysctls={"kernel.msgmax": "4096"}),
     spec(Ulimits=[{"Name": "nofile", "Soft": 512, "Hard": 1024}])],
]
PROJECT_SETTINGS: list[list[Json]] = [
    [{"environment": {"A": "1", "MODE": "mine"}}], [{"labels": {"tier": "web"}}],
    [{"hostname": "box"}, {"hostname": "box", "domainname": "example.test"}],
    [{"user": "70"}, {"working_dir": "/tmp"}], [{"tty": True}, {"stdin_open": True}],
    [{"stop_signal": "SIGUSR1"}, {"stop_grace_period": "30s"}],
    [{"healthcheck": {"test": HEALTH["Test"], "interval": "1h", "timeout": "1m", "start_period": "1h", "start_interval": "500ms"}}],
    [{"expose": ["81"]}], [{"ports": ["$PORT:80"]}, {"ports": ["127.0.0.1:$PORT:80"]}],
    [{"volumes": ["vol:/data"]}, {"volumes": ["vol:/data:ro", "/scratch"]}, {"volumes": ["$DIR:/host"]}], [{"tmpfs": ["/run"]}],
    [{"networks": {"default": {"aliases": ["web"]}}}, {"network_mode": "none"}],
    [{"mem_limit": "64m"}, {"cpus": 0.5}, {"pids_limit": 100}, {"cpu_shares": 512}, {"shm_size": "8m"}],
    [{"cap_add": ["NET_ADMIN"]}, {"cap_drop": ["ALL"]}, {"read_only": True}, {"security_opt": ["no-new-privileges:true"]}],
    [{"dns": ["127.0.0.9"]}, {"extra_hosts": ["db:127.0.0.8"]}, {"dns_search": ["example.test"]}],
    [{"ulimits": {"nofile": {"soft": 512, "hard": 1024}}}, {"sysctls": {"kernel.msgmax": "4096"}}, {"group_add": ["44"]}],
    [{"logging": {"driver": "json-file", "options": {"max-size": "1m"}}}],
]
CONTAINER_FILTERS = {
    "status": ["running", "exited", "created", "paused", "sleeping"], "name": ["$NAME", "^/$NAME", "other"], "id": ["$ID"],
    "label": ["tier", "tier=web", "maker=image"], "exited": ["0", "3", "7", "137"], "health": ["healthy", "none", "starting"],
    "ancestor": ["$PLAIN", "$RICH"], "network": ["bridge", "$NAME-net", "$NAME_default", "none"], "volume": ["$NAME-vol", "/data", "/store"],
    "publish": ["$PORT", "80"], "expose": ["80", "81/tcp", "53/udp", "7000-9000"], "is-task": ["true", "false"], "color": ["red"],
}
SERVICE_FILTERS = {"name": ["$NAME", "other"], "mode": ["replicated", "global"], "label": ["tier=web"], "color": ["red"]}
TASK_FILTERS = {"desired-state": ["running", "shutdown"], "name": ["$NAME", "other"], "node": ["$NODE"], "label": ["tier=web"]}
NETWORK_FILTERS = {"driver": ["bridge", "overlay"], "scope": ["local", "swarm"], "type": ["custom", "builtin"], "name": ["$NAME", "other"]}
VOLUME_FILTERS = {"dangling": ["true", "false"], "driver": ["local"], "name": ["vol", "other"]}
CONTAINER_UPDATES = [{"Memory": 128 * MIB, "MemorySwap": 256 * MIB}, {"CpuShares": 256}, {"PidsLimit": 50}, {"CpusetCpus": "0"},
                     {"RestartPolicy": {"Name": "no"}}, {"RestartPolicy": {"Name": "sometimes"}}]
SERVICE_EDITS = [spec(Env=["A=2"]), template(ForceUpdate=1), {"Labels": {"edited": "yes"}},
                 template(Resources={"Limits": {"MemoryBytes": 96 * MIB}})]
LOG_OPTIONS = ["stdout=1&stderr=1", "stdout=1", "stderr=1", "stdout=1&stderr=1&tail=2", "stdout=1&stderr=1&timestamps=1", "tail=1"]
COMMITS = ["", "&author=me&comment=saved", "&changes=ENV+B=2&changes=EXPOSE+99", "&pause=0", ' {"Env":["C=3"],"Labels":{"saved":"yes"}}']


def merge(base: Json, patch: Json) -> Json:
    """Merges objects at every depth, and replaces all other values."""
    return base | {key: merge(base[key], value) if isinstance(value, dict) and isinstance(base.get(key), dict) else value
                   for key, value in patch.items()}


def compact(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"))


class Drawing:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.image = self.random.choice(["$PLAIN", "$RICH"])
        self.exits = False
        self.has_policy = False

    def command(self, may_exit: bool) -> list[str]:
        self.exits = may_exit and self.random.random() < 0.35
        arguments = ["exit", self.random.choice("03")] if self.exits else self.random.choice([[], ["stay", "two words"]])
        return ["/bin/app"] * (self.image == "$PLAIN" and arguments != []) + arguments

    def settings(self, base: Json, rows: list[list[Json]]) -> Json:
        for row in self.random.sample(rows, self.random.randint(3, 7)):
            base = merge(base, self.random.choice(row))
        return base

    def filters(self, choices: dict[str, list[str]], own: Json | None = None) -> str:
        """Sequences run side by side, so each list also selects the sequence's own objects."""
        filters = own or {"label": ["sequence=$NAME"]}
        for key in self.random.sample(sorted(choices), self.random.choice([0, 1, 1, 1, 2]) if choices else 0):
            filters[key] = filters.get(key, []) + [self.random.choice(choices[key])]
        return "filters=" + compact(filters)

    def look_at_container(self, network: str | None) -> list[str]:
        choose = self.random.choice
        # A project's network has another driver and scope here, so these filters would repeat that difference for each field.
        network_filters = {key: NETWORK_FILTERS[key] for key in ("name", "type")} if network == "$NAME_default" else NETWORK_FILTERS
        return [choose([
            "GET /containers/$ID/json", "GET /containers/$ID/json",
            f"GET /containers/json?all=1&{self.filters({})}",
            f"GET /containers/json?all={choose('011')}&{self.filters(CONTAINER_FILTERS)}",
            f"GET /containers/json?all={choose('011')}&{self.filters(CONTAINER_FILTERS)}",
            f"GET /containers/$ID/logs?{choose(LOG_OPTIONS)}",
            choose([f"GET /networks?{self.filters(network_filters)}", f"GET /volumes?{self.filters(VOLUME_FILTERS)}",
                    f"GET /networks/{network or 'missing'}", "POST /containers/$ID/attach?logs=1&stdout=1&stderr=1"])])]

    def act_on_container(self, is_running: bool, is_plain: bool) -> tuple[list[str], bool]:
        """Returns the steps, and whether the container runs afterward."""
        choose, stays = self.random.choice, not self.exits
        start = "POST /containers/$ID/start"
        # Docker takes a stop with another signal for a failure, and restarts the container at some time after its reply.
        stop = "POST /containers/$ID/stop" + choose(["", "?t=30"] + ["?signal=SIGUSR1"] * (not self.has_policy))
        watch = ["& POST /containers/$ID/attach?stream=1&stdout=1&stderr=1", "& POST /containers/$ID/wait?condition=next-exit"]
        commit = ["POST /commit?container=$ID&repo=$NAME&tag=saved" + choose(COMMITS), "GET /images/$NAME:saved/json"]
        commit += choose([[], ['GET /images/json?filters={"reference":["$NAME"]}'], ["GET /images/$NAME:saved/history"]])
        choices = [([start], stays), ([start], stays), ([stop], False), (["POST /containers/$ID/restart"], stays),
                   ([stop, "POST /containers/$ID/wait"], False), (["POST /containers/$ID/kill"], False),
                   (watch + [start] * (not is_running) + [stop] * stays + ["collect", "collect"], False),
                   (commit + ["DELETE /images/$NAME:saved"], is_running)]
        if is_plain:
            choices += [(["POST /containers/$ID/update " + compact(choose(CONTAINER_UPDATES))], is_running),
                        (["POST /containers/$ID/pause", "GET /containers/$ID/json", "POST /containers/$ID/unpause"], is_running),
                        ([f"POST /containers/$ID/rename?name=$NAME-{self.random.randint(1, 2)}"], is_running)]
        return choose(choices)

    def use_container(self, is_running: bool, is_plain: bool, network: str | None) -> list[str]:
        steps = ["GET /containers/$ID/json"]
        if not is_running and is_plain and self.random.random() < 0.6:
            steps, is_running = steps + ["POST /containers/$ID/start"] + self.look_at_container(network), not self.exits
        for _ in range(self.random.randint(2, 4)):
            actions, is_running = self.act_on_container(is_running, is_plain)
            steps += actions + self.look_at_container(network)
        return steps + ["GET /containers/$ID/json"]

    def prepare(self, body: Json, driver: str) -> list[str]:
        labels = {"Labels": {"sequence": "$NAME"}}
        steps = {"$NAME-net": "POST /networks/create " + compact({"Name": "$NAME-net", "Driver": driver} | labels),
                 "$NAME-vol": "POST /volumes/create " + compact({"Name": "$NAME-vol"} | labels)}
        return [step for name, step in steps.items() if name in compact(body)]

    def container(self) -> list[str]:
        body = {"Image": self.image, "Labels": {"sequence": "$NAME"}, "HostConfig": {}}
        if command := self.command(may_exit=True):
            body["Cmd"] = command
        body = self.settings(body, CONTAINER_SETTINGS)
        if self.exits and body["HostConfig"].get("RestartPolicy", {}).get("Name") in ("always", "unless-stopped"):
            del body["HostConfig"]["RestartPolicy"]  # it would never come to rest
        if self.exits:
            body.pop("Healthcheck", None)  # chance would decide whether a probe runs
        self.has_policy = body["HostConfig"].get("RestartPolicy", {}).get("Name", "no") != "no"
        steps = self.prepare(body, "bridge")
        if self.random.random() < 0.3:
            steps += ["POST /containers/create?name=$NAME-bad " + compact({"Image": self.image} | self.random.choice(MISTAKES))]
        steps += ["POST /containers/create?name=$NAME " + compact(body)]
        steps += self.use_container(False, True, "$NAME-net" if "$NAME-net" in compact(body) else None)
        return steps + ["DELETE /containers/$ID" + self.random.choice(["", "?force=1", "?force=1&v=1"]), "GET /containers/$ID/json"]

    def project(self) -> list[str]:
        service = {"image": self.image, "labels": {"sequence": "$NAME"}}
        if command := self.command(may_exit=True):
            service["command"] = command
        policy = self.random.choice(["no"] if self.exits else ["no", "always", "unless-stopped", "on-failure", "on-failure:2", None])
        service = self.settings(service | ({"restart": policy} if policy else {}), PROJECT_SETTINGS)
        if self.exits:
            service.pop("healthcheck", None)
        self.has_policy = policy not in ("no", None)
        labeled = {"labels": {"sequence": "$NAME"}}
        file = {"services": {"app": service}, "networks": {"default": labeled}}
        if "vol:" in compact(service):
            file["volumes"] = {"vol": labeled}
        steps = ["up " + compact(file)] + self.use_container(not self.exits, False, "$NAME_default")
        return steps + ["POST /containers/$ID/update " + compact(CONTAINER_UPDATES[1])] * (self.random.random() < 0.1)

    def look_at_service(self, has_tasks: bool) -> list[str]:
        choose = self.random.choice
        tasks = "GET /tasks?" + self.filters(TASK_FILTERS, {"service": ["$NAME"]})
        return [choose(["GET /services/$NAME", f"GET /services?status={choose(['true', 'false'])}&{self.filters(SERVICE_FILTERS)}", tasks]
                       + has_tasks * [choose(["GET /tasks/$TASK", "GET /containers/$ID/json", "GET /tasks/$TASK/logs?stdout=1&stderr=1"])])]

    def service(self) -> list[str]:
        body = {"Name": "$NAME", "Labels": {"sequence": "$NAME"}, "Mode": {"Replicated": {"Replicas": 1}},
                "UpdateConfig": {"Parallelism": 1, "Monitor": SECOND}} | spec(Image=self.image)
        if command := self.command(may_exit=False):
            body = merge(body, spec(Args=command))
        body = self.settings(body, SERVICE_SETTINGS)
        if "Global" in body["Mode"]:
            del body["Mode"]["Replicated"]
        has_tasks = body["Mode"] != {"Replicated": {"Replicas": 0}}
        steps = self.prepare(body, "overlay") + ["POST /services/create " + compact(body), "GET /services/$NAME"]
        steps += self.look_at_service(has_tasks)
        edits = SERVICE_EDITS + [{"Mode": {"Replicated": {"Replicas": 3}}}] * ("Replicated" in body["Mode"])
        for edit in self.random.sample(edits, self.random.randint(1, 2)):
            steps += ["edit " + compact(edit)] + self.look_at_service(has_tasks) + self.look_at_service(has_tasks)
        if "Mode" not in edit and self.random.random() < 0.3:
            steps += ["rollback", "GET /services/$NAME"]
        return steps + ["DELETE /services/$NAME", "GET /services/$NAME"]


def draw_sequence(seed: int) -> tuple[str, list[str]]:
    """Returns the sequence's name, which begins with its subject, and its steps."""
    subject = ["container", "service", "container", "project"][seed % 4]
    return f"{subject}{seed}", getattr(Drawing(seed), subject)()
