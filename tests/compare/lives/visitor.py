"""Connects to published ports from the lab's switch, as a client outside the cluster does."""
import concurrent.futures
import ctypes
import os
import socket

FIRST_NODE = "192.168.77.1"
CLONE_NEWNET = 0x40000000
TIMEOUT_S = 2


def enter_switch() -> None:
    """Moves only the calling thread."""
    with open(f"/run/netns/swl-{os.environ['LAB']}", "rb") as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "can't enter the namespace of the lab's switch")


def visit(port: int) -> str:
    try:
        with socket.create_connection((FIRST_NODE, port), TIMEOUT_S) as connection:
            return connection.recv(256).decode()
    except OSError:
        return ""


def visit_all(ports: list[int]) -> list[str]:
    """Returns the service that answers at each port, or an empty string."""
    with concurrent.futures.ThreadPoolExecutor(initializer=enter_switch) as pool:
        return list(pool.map(visit, ports))
