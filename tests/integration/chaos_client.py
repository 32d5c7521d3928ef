"""The client for chaos.sh. Keeps sending requests to random services. Each service answers with its own name.
A request goes either from outside the cluster to a published port, or from inside a container to a service's name.
The client prints "wrong ..." when the wrong service answers, and "error ..." when a request fails. On SIGTERM, the
client prints the number of requests and exits.

Usage: chaos_client.py RUN-DIR OUTSIDE-NETNS NODE-COUNT SERVICE=PORT...

RUN-DIR is the test cluster's run directory. OUTSIDE-NETNS is the path of a network namespace outside the cluster.
"""
import ctypes
import glob
import os
import random
import signal
import socket
import struct
import sys
import time

run_dir, outside_netns, node_count = sys.argv[1], sys.argv[2], int(sys.argv[3])
service_ports = [s.split("=") for s in sys.argv[4:]]
libc = ctypes.CDLL(None, use_errno=True)
TIMEOUT_S = int(os.environ.get("TIMEOUT_S", 3))
CLONE_NEWNET = 0x40000000


def enter_netns(namespace):
    with open(namespace) as f:
        if libc.setns(f.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")


def is_container_init(pid):
    """Whether a process is PID 1 in its container.

    That process does not always have the lowest host PID of the container's processes, because PIDs wrap around.
    """
    with open(f"/proc/{pid}/status") as f:
        return any(line.startswith("NSpid:") and line.split()[-1] == "1" for line in f)


def container_pids():
    """Returns the host PID of the init process of each container in the test cluster."""
    pids = []
    for path in glob.glob(run_dir + "/n*/run/cgroup"):
        with open(path) as f:
            cgroup_parent = f.read().strip()
        for procs_file in glob.glob(f"/sys/fs/cgroup/pids/{cgroup_parent}/*/cgroup.procs") + glob.glob(
                f"/sys/fs/cgroup/{cgroup_parent}/*/cgroup.procs"):
            try:
                with open(procs_file) as f:
                    pids += filter(is_container_init, f.read().split())
            except OSError:
                pass
    return pids


def resolve(name):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.settimeout(TIMEOUT_S)
        # A recursive query with an arbitrary ID and one question, of type A and class IN.
        query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", 1, 1)
        s.sendto(query, ("127.0.0.11", 53))
        response = s.recv(4096)
    if struct.unpack(">H", response[6:8])[0] == 0:  # the number of answer records
        raise OSError(f"no address for {name}")
    return socket.inet_ntoa(response[-4:])


def fetch(address, port):
    with socket.create_connection((address, port), TIMEOUT_S) as s:
        s.settimeout(TIMEOUT_S)
        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
        response = b""
        while True:
            part = s.recv(4096)
            if not part:
                break
            response += part
    if not response.startswith(b"HTTP/1.0 200") and not response.startswith(b"HTTP/1.1 200"):
        raise OSError(f"unexpected response: {response[:40]!r}")
    return response.split(b"\r\n\r\n", 1)[1].decode().strip()


def enter_random_container(pids):
    """Picks a live process from `pids` at random, enters its network namespace, and returns its PID."""
    while True:
        pid = random.choice(pids)
        try:
            enter_netns(f"/proc/{pid}/ns/net")
            return pid
        except FileNotFoundError:
            pids.remove(pid)
            if not pids:
                raise


def check_random_service():
    """Sends one request. Returns a description of what went wrong, or None."""
    service, port = random.choice(service_ports)
    target = "an unresolved address"
    try:
        pids = container_pids() if random.random() < 0.5 else []
        if pids:
            pid = enter_random_container(pids)
            target = resolve(service)
            answered_by = fetch(target, 80)
            target = f"{target}, from process {pid}"
        else:
            enter_netns(outside_netns)
            target = f"192.168.77.{random.randint(1, node_count)}:{port}"
            answered_by = fetch(target.split(":")[0], int(port))
    except OSError as e:
        return f"error {service} at {target}: {e}"
    return None if answered_by == service else f"wrong {service} at {target}: {answered_by}"


def main():
    n_requests, keep_running = 0, True

    def stop(*_):
        nonlocal keep_running
        keep_running = False

    signal.signal(signal.SIGTERM, stop)
    while keep_running:
        problem = check_random_service()
        n_requests += 1
        if problem:
            print(f"{time.time():.3f} {problem}", flush=True)
        time.sleep(0.05)
    print(f"{n_requests} requests", flush=True)


main()
