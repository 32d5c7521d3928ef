"""Clients that keep the Docker socket in $DOCKER_HOST busy, for busy_socket.sh. Usage: busy.py FUNCTION [ARG...]"""
import http.client
import json
import os
import re
import resource
import selectors
import socket
import sys
import time
import urllib.parse

PATH = os.environ["DOCKER_HOST"].removeprefix("unix://")
# A request for a project's containers shows those of all nodes.
PROJECT = "filters=" + urllib.parse.quote('{"label": ["com.docker.compose.project=shop"]}')
PATIENCE_S = 180


def send(path):
    s = socket.socket(socket.AF_UNIX)
    s.connect(PATH)
    s.settimeout(PATIENCE_S)
    s.sendall(f"GET {path} HTTP/1.1\r\nHost: docker\r\n\r\n".encode())
    return s


def answer(s):
    response = http.client.HTTPResponse(s)
    response.begin()
    with s:
        return response.status, response.read()


def get(path):
    status, body = answer(send(path))
    assert status == 200, (path, status, body)
    return json.loads(body)


def container_ids():
    return [c["Id"] for c in get(f"/containers/json?{PROJECT}")]


def read_everything(routes_file, *containers):
    """Calls each GET route of the table, but for those that hand out secrets or files, which are to be recorded."""
    rows = re.findall(r'^\t\{"GET", "([^"]+)",([^}]*)\}', open(routes_file).read(), re.M)
    assert len(rows) > 30, rows
    tasks = [t["ID"] for t in get("/tasks")]
    names = {"containers": containers, "nodes": ["n1", "n2"], "services": ["shop_web"], "tasks": tasks[:2],
             "secrets": ["a"], "configs": ["a"], "networks": ["shop_default"], "volumes": ["a"], "images": ["busybox"],
             "plugins": ["a"]}
    queries = {"/events": "since=1&until=2", "/containers/json": f"all=1&size=1&{PROJECT}"}
    for pattern, rest in rows:
        if "ROUTE_SENSITIVE" in rest or "unsupported_hint" in rest:
            continue
        if "ROUTE_SHOWS_TOKENS" in rest and not PATH.endswith("-ro.sock"):
            continue
        query = queries.get(pattern, "stdout=1&tail=1&stream=0&one-shot=1&size=1&status=1&verbose=1")
        paths = [pattern.replace("*", name) for name in names[pattern.split("/")[1]]] if "*" in pattern else [pattern]
        statuses = [answer(send(f"{path}?{query}"))[0] for path in paths]
        # There are no plugins, and only a container's own node lists its processes.
        expected = {"/plugins/*/json": [404], "/containers/*/top": [200, 409]}.get(pattern, [200] * len(paths))
        assert statuses == expected, (paths, statuses)


def poll_like_a_proxy(ids):
    assert sorted(container_ids()) == sorted(ids)
    for s in [send(f"/containers/{i}/json") for i in ids]:
        assert answer(s)[0] == 200
    for path in "/services", "/tasks", "/networks", "/version":
        get(path)


def follow(n_logs, n_stats, seconds):
    """Follows that many logs and statistics, spread over the containers, while a proxy polls on new connections."""
    ids = container_ids()
    selector = selectors.DefaultSelector()
    for count, query, sign in ((n_logs, "logs?follow=1&stdout=1&tail=0", b"tick"), (n_stats, "stats", b'"cpu_stats"')):
        for k in range(int(count)):
            path = f"/containers/{ids[k % len(ids)]}/{query}"
            selector.register(send(path), selectors.EVENT_READ, (path, sign))
    n_polls = 0

    def read_for_a_second():
        """Returns the streams that have delivered something."""
        nonlocal n_polls
        heard, end = set(), time.monotonic() + 1
        while time.monotonic() < end:
            for key, _ in selector.select(0.1):
                data = key.fileobj.recv(1 << 20)
                is_refusal = data.startswith(b"HTTP/") and not data.startswith(b"HTTP/1.1 200")
                assert data and not is_refusal and not data.endswith(b"\r\n0\r\n\r\n"), (key.data[0], data[-400:])
                if key.data[1] in data:
                    heard.add(key.fd)
        poll_like_a_proxy(ids)
        n_polls += 1
        return heard

    def hear_from_all():
        silent, deadline = set(selector.get_map()), time.monotonic() + PATIENCE_S
        while silent:
            assert time.monotonic() < deadline, f"{len(silent)} streams are silent"
            silent -= read_for_a_second()

    hear_from_all()
    end = time.monotonic() + int(seconds)
    while time.monotonic() < end:
        hear_from_all()
    print(f"{len(selector.get_map())} streams of {len(ids)} containers, {n_polls} polls")


def fall_behind(container, n_streams, n_lines, *pids):
    """Asks for a long log many times without reading it. Prints the most MiB that any of the processes has grown by."""
    def resident_mib(pid):
        return int(re.search(r"RssAnon:\s*(\d+)", open(f"/proc/{pid}/status").read())[1]) >> 10

    def bytes_read(pid):
        return int(open(f"/proc/{pid}/io").read().split()[1])

    before = [resident_mib(pid) for pid in pids]
    streams = [send(f"/containers/{container}/logs?stdout=1") for _ in range(int(n_streams))]
    for s in streams:
        assert s.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 200"
    previous, deadline = 0, time.monotonic() + PATIENCE_S
    while (total := sum(map(bytes_read, pids))) > previous + (1 << 20):  # until every buffer on the way is full
        assert time.monotonic() < deadline
        previous = total
        time.sleep(2)
    growth = [resident_mib(pid) - mib for pid, mib in zip(pids, before)]
    print("growth in MiB:", growth, file=sys.stderr)
    poll_like_a_proxy(container_ids())
    for s in streams[0], streams[-1]:
        assert answer(s)[1].count(b"ballast") == int(n_lines)
    print(max(growth))


def use_all_streams(container, limit):
    """Opens as many streams as the socket allows. The next one is refused, and short requests are served."""
    streams = [send(f"/containers/{container}/logs?follow=1&stdout=1&tail=0") for _ in range(int(limit))]
    assert all(s.recv(12) == b"HTTP/1.1 200" for s in streams)
    status, body = answer(send("/events"))
    assert status == 503 and b"too many streams" in body, (status, body)
    assert answer(send("/_ping")) == (200, b"OK")
    get("/containers/json")


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
globals()[sys.argv[1]](*sys.argv[2:])
