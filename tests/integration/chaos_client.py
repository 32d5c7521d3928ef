"""Asks services for their own names until it is stopped: from outside at published ports, and from inside containers by
name. Prints "wrong ..." when another service answers, "error ..." when a request fails, and a count at the end.

chaos_client.py LAB-FOLDER SWITCH-NAMESPACE NODES SERVICE=PORT...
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

run, switch, nodes = sys.argv[1], sys.argv[2], int(sys.argv[3])
services = [s.split("=") for s in sys.argv[4:]]
libc = ctypes.CDLL(None, use_errno=True)
TIMEOUT = 3


def enter(namespace):
    with open(namespace) as f:
        if libc.setns(f.fileno(), 0x40000000) != 0:
            raise OSError(ctypes.get_errno(), "setns")


def is_container_init(pid):
    """Whether a process is PID 1 of its container. Its host PID need not be the lowest, because PIDs wrap around."""
    with open(f"/proc/{pid}/status") as f:
        return any(line.startswith("NSpid:") and line.split()[-1] == "1" for line in f)


def containers():
    """The first process of each container of the lab."""
    found = []
    for name in glob.glob(run + "/n*/run/cgroup"):
        with open(name) as f:
            prefix = f.read().strip()
        for procs in glob.glob(f"/sys/fs/cgroup/pids/{prefix}/*/cgroup.procs") + glob.glob(
                f"/sys/fs/cgroup/{prefix}/*/cgroup.procs"):
            try:
                with open(procs) as f:
                    found += filter(is_container_init, f.read().split())
            except OSError:
                pass
    return found


def resolve(name):
    labels = b"".join(bytes([len(w)]) + w.encode() for w in name.split("."))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.settimeout(TIMEOUT)
        s.sendto(struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", 1, 1), ("127.0.0.11", 53))
        answer = s.recv(4096)
    if struct.unpack(">H", answer[6:8])[0] == 0:
        raise OSError(f"no address for {name}")
    return socket.inet_ntoa(answer[-4:])


def fetch(address, port):
    with socket.create_connection((address, port), TIMEOUT) as s:
        s.settimeout(TIMEOUT)
        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
        text = b""
        while True:
            part = s.recv(4096)
            if not part:
                break
            text += part
    if not text.startswith(b"HTTP/1.0 200") and not text.startswith(b"HTTP/1.1 200"):
        raise OSError(f"answered {text[:40]!r}")
    return text.split(b"\r\n\r\n", 1)[1].decode().strip()


def enter_random_container(found):
    """Enters the network namespace of one of these processes. Some of them may have exited."""
    while True:
        pid = random.choice(found)
        try:
            enter(f"/proc/{pid}/ns/net")
            return pid
        except FileNotFoundError:
            found.remove(pid)
            if not found:
                raise


def check_random_service():
    service, port = random.choice(services)
    where = "nowhere"
    try:
        inside = containers() if random.random() < 0.5 else []
        if inside:
            pid = enter_random_container(inside)
            where = resolve(service)
            got = fetch(where, 80)
            where = f"{where}, from process {pid}"
        else:
            enter(switch)
            where = f"192.168.77.{random.randint(1, nodes)}:{port}"
            got = fetch(where.split(":")[0], int(port))
    except OSError as e:
        return f"error {service} at {where}: {e}"
    return None if got == service else f"wrong {service} at {where}: {got}"


def main():
    count, running = 0, True

    def stop(*_):
        nonlocal running
        running = False

    signal.signal(signal.SIGTERM, stop)
    while running:
        line = check_random_service()
        count += 1
        if line:
            print(f"{time.time():.3f} {line}", flush=True)
        time.sleep(0.005)
    print(f"{count} asked", flush=True)


main()
