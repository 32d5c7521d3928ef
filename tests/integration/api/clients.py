#!/usr/bin/python3
"""clients.py NAME [ARG...]: runs the function NAME, a client of the Docker API at $DOCKER_HOST.

Some clients simply exercise the API through docker-py. The others imitate the programs that they are named after,
because Debian does not package those programs. Each imitation makes the same calls and reads the same fields as the
real program.
"""
import io
import ipaddress
import sys
import tarfile
import time

import docker


def connect(version="auto"):
    return docker.from_env(version=version, timeout=200)


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)


def visualizer():
    """Imitates Docker Swarm Visualizer. Prints the number of nodes and the number of running tasks."""
    api = connect().api
    nodes, tasks, services = (api.get(f"{api.base_url}/{kind}").json() for kind in ("nodes", "tasks", "services"))
    node_info = {n["ID"]: (n["Description"]["Hostname"], n["Spec"]["Role"], n["Status"]["State"], n["Spec"]["Labels"],
                           n["Description"]["Resources"]["MemoryBytes"], n["Description"]["Platform"]["OS"])
                 for n in nodes}
    service_names = {s["ID"]: s["Spec"]["Name"] for s in services}
    for t in tasks:
        assert t["Spec"]["ContainerSpec"]["Image"] and t["UpdatedAt"] and service_names[t["ServiceID"]]
        assert "NodeID" not in t or (node_info[t["NodeID"]]
                                     and len(t["Status"]["ContainerStatus"]["ContainerID"]) == 64)
    print(len(node_info), sum(t["Status"]["State"] == "running" for t in tasks))


def traefik():
    """Imitates Traefik. Prints the virtual IP and the task addresses of each service that has Traefik enabled."""
    api = connect("1.24").api
    assert float(api.version()["ApiVersion"]) >= 1.29
    networks = {n["Id"]: n["Name"] for n in api.networks(filters={"scope": "swarm"})}
    for s in api.services():
        if s["Spec"]["Labels"].get("traefik.enable") != "true":
            continue
        assert s["Spec"]["EndpointSpec"]["Mode"] == "vip"
        addresses = [(v["NetworkID"], v["Addr"]) for v in s["Endpoint"]["VirtualIPs"]]
        for t in api.tasks({"service": s["ID"], "desired-state": "running"}):
            ipaddress.ip_address(api.inspect_node(t["NodeID"])["Status"]["Addr"])
            addresses += [(a["Network"]["ID"], a["Addresses"][0]) for a in t["NetworksAttachments"]]
        for network, address in addresses:
            assert networks[network] and "/" in address
            print(ipaddress.ip_interface(address).ip)


def portainer():
    """Lists each kind of object, as Portainer does for its overview."""
    api = connect("1.41").api
    assert api.ping() and api.info()["Swarm"]["Cluster"]["ID"] and api.services() and api.nodes()
    assert [api.inspect_container(c)["State"]["Status"] for c in api.containers(all=True)]
    assert api.images() and api.networks() and api.volumes()["Volumes"] is not None and api.df()["Images"]
    assert "Engine" in [c["Name"] for c in api.version()["Components"]]


def portainer_agent(hostname):
    """Imitates Portainer's agent: finds a container by hostname, checks its network and prints its service's name."""
    client = connect()
    container = client.containers.get(hostname)
    for endpoint in container.attrs["NetworkSettings"]["Networks"].values():
        network = client.api.inspect_network(endpoint["NetworkID"])
        assert (network["Scope"], network["Driver"], network["Ingress"]) == ("swarm", "overlay", False)
        assert ipaddress.ip_address(endpoint["IPAddress"]) in ipaddress.ip_network(network["IPAM"]["Config"][0]["Subnet"])
        assert container.id in network["Containers"]
        print(container.labels["com.docker.swarm.service.name"])


def high_level_classes():
    """Uses docker-py's high-level classes for services, nodes and the swarm."""
    client = connect()
    assert client.services.list()[0].tasks() and len(client.nodes.list()) == 4
    assert client.swarm.attrs["JoinTokens"]["Worker"] and len(client.nodes.list(filters={"role": "manager"})) == 3


def conflicting_updates(name):
    """Sends two updates that are based on the same version of a service, and prints the second update's error."""
    first, second = (connect().services.get(name) for _ in range(2))
    first.update(labels={"writer": "first"})
    try:
        second.update(labels={"writer": "second"})
    except docker.errors.APIError as e:
        print(e.status_code, e.explanation)


def update_from_stale_version(name):
    """Sends an update that is based on a stale version of a service.

    This must succeed, because the newer versions have the same spec. They only record the progress of a rollout.
    """
    services = connect().services
    services.get(name).force_update()
    stale = services.get(name)
    wait_until(lambda: services.get(name).attrs["UpdateStatus"]["State"] == "completed")
    stale.update(labels={"late": "yes"})


def create_large_services():
    """Creates large services, so that the list of all services takes up 4 MB."""
    api = connect().api
    for i in range(20):
        container = docker.types.ContainerSpec("busybox", args=["x" * 2000] * 100)
        api.create_service({"ContainerSpec": container}, name=f"heavy{i}", mode={"Replicated": {"Replicas": 0}})


def swarm_cronjob():
    """Watches events, and triggers two runs of a labeled service, as swarm-cronjob does."""
    client = connect()
    events = client.events(decode=True, filters={"type": "service"})
    client.services.create("busybox", "true", name="tick", labels={"cron.enable": "true", "cron.schedule": "* * * * *"},
                           mode=docker.types.ServiceMode("replicated", 0), restart_policy={"Condition": "none"})
    next(e for e in events if e["Actor"]["Attributes"]["name"] == "tick" and e["Action"] == "create")
    for n_runs in 1, 2:
        (s,) = client.api.services({"label": ["cron.enable", "cron.schedule"]})
        s["Spec"]["Mode"]["Replicated"]["Replicas"] = 1
        s["Spec"]["TaskTemplate"]["ForceUpdate"] = version = s["Version"]["Index"]
        client.api.post(f"{client.api.base_url}/services/tick/update?version={version}", json=s["Spec"]).raise_for_status()
        wait_until(lambda: [t["Status"]["State"] for t in client.api.tasks({"service": "tick"})]
                   == ["complete"] * n_runs)
    next(e for e in events if e["Actor"]["Attributes"].get("replicas.new") == "1")
    client.api.remove_service("tick")


def build_image(directory):
    """Builds an image from a compressed context, and prints its ID."""
    print(connect().images.build(path=directory, gzip=True)[0].id)


def ctop(name):
    """Reads a container's state, statistics, processes and log, as the tools `ctop`, `lazydocker` and `sen` do."""
    (c,) = connect().containers.list(all=True, filters={"name": name})
    for timestamp in c.attrs["Created"], c.attrs["State"]["StartedAt"], c.attrs["State"]["FinishedAt"]:
        time.strptime(timestamp[:19], "%Y-%m-%dT%H:%M:%S")
    stream = c.stats(decode=True)
    first, second = next(stream), next(stream)
    assert second["precpu_stats"] == first["cpu_stats"] != second["cpu_stats"]
    assert len(second["cpu_stats"]["cpu_usage"]["percpu_usage"]) == second["cpu_stats"]["online_cpus"]
    assert {"PID", "PPID", "COMMAND"} <= set(c.top(ps_args="-eo pid,ppid,args")["Titles"])
    assert 0 < second["memory_stats"]["usage"] < second["memory_stats"]["limit"]
    assert second["memory_stats"]["stats"]["pgfault"] > 0
    assert c.image.id.startswith("sha256:") and c.logs(timestamps=True, tail=1).startswith(b"20")


def testcontainers():
    """Copies files into a container that has not started, as Testcontainers does."""
    client = connect()
    assert "bridge" in [n.name for n in client.networks.list()]
    c = client.containers.create("busybox", "cat /a/one /two")
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name in "/a/one", "two":
            entry = tarfile.TarInfo(name)
            entry.size = 3
            tar.addfile(entry, io.BytesIO(name[-3:].encode()))
    c.put_archive("/", archive.getvalue())
    c.start()
    assert c.wait()["StatusCode"] == 0 and c.logs() == b"onetwo"
    c.remove()


globals()[sys.argv[1]](*sys.argv[2:])
