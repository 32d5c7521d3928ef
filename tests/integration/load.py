"""Sends HTTP requests at a steady rate, each on a new connection.

Usage: load.py RATE SECONDS HOST PORT [FILE]

Stops early if FILE is deleted. Prints "N requests, F failed, D distinct responses", and then the most common
failures. Exits with status 1 if any request failed. A truncated response counts as a failure.
"""
import collections
import os
import re
import socket
import sys
import threading
import time

rate_per_s, duration_s, host, port = float(sys.argv[1]), float(sys.argv[2]), sys.argv[3], int(sys.argv[4])
keep_running_file = sys.argv[5] if len(sys.argv) > 5 else None
family = socket.AF_INET6 if ":" in host else socket.AF_INET
N_THREADS = 16
failure_counts, request_count, body_counts = collections.Counter(), 0, collections.Counter()
lock = threading.Lock()
phase = threading.local()  # the phase that this thread's request is in, for error messages


def send_request():
    with socket.socket(family, socket.SOCK_STREAM) as s:
        s.settimeout(5 * max(1, os.getloadavg()[0] / os.cpu_count()))
        phase.name = "connect"
        s.connect((host, port))
        phase.name = "read"
        s.sendall(b"GET / HTTP/1.0\r\nHost: %s\r\n\r\n" % os.environb.get(b"HOST_HEADER", b"x"))
        data = b""
        while chunk := s.recv(65536):
            data += chunk
    head, sep, body = data.partition(b"\r\n\r\n")
    if not sep or b" 200 " not in head.split(b"\r\n")[0]:
        raise ValueError("unexpected response: " + repr(data[:60]))
    content_length = re.search(rb"(?im)^content-length: *(\d+)", head)
    if content_length and len(body) < int(content_length[1]):
        raise ValueError(f"truncated body: {len(body)} of {int(content_length[1])} bytes")
    return body.strip().decode(errors="replace")


def send_requests(thread_index):
    global request_count
    start_time = time.monotonic() + thread_index / rate_per_s
    i = 0
    while True:
        due_time = start_time + i * N_THREADS / rate_per_s
        if due_time > start_time + duration_s or (keep_running_file and not os.path.exists(keep_running_file)):
            return
        time.sleep(max(0, due_time - time.monotonic()))
        try:
            body, error_text = send_request(), None
        except (OSError, ValueError) as e:
            error_text = f"{phase.name}: {type(e).__name__}: {e}"
        with lock:
            request_count += 1
            if error_text:
                failure_counts[f"{error_text} at {time.strftime('%T')}"] += 1
            else:
                body_counts[body] += 1
        i += 1


threads = [threading.Thread(target=send_requests, args=(thread_index,)) for thread_index in range(N_THREADS)]
for t in threads:
    t.start()
for t in threads:
    t.join()
print(f"{request_count} requests, {sum(failure_counts.values())} failed, {len(body_counts)} distinct responses")
for error_text, n in failure_counts.most_common(9):
    print(f"  {n} x {error_text}")
sys.exit(1 if failure_counts or not request_count else 0)
