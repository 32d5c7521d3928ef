"""Simulates the users of an application, and records what they write.

client.py read-write PORT JOURNAL FLAG_FILE RATE ADDRESS...
    Sends RATE requests per second until FLAG_FILE is removed. Each request uses a new connection, and goes to the next
    address in turn. A request writes a row, writes a file, or reads the application's version. Each acknowledged write
    is recorded in the file JOURNAL. Prints "N requests, F failed", and then one line for each kind of failure, with
    the time and address of its first and last occurrences. Exits with 1 if any request failed.
client.py read PORT FLAG_FILE RATE ADDRESS...
    Like "read-write", but only reads the version. After a timeout or a lost connection it retries once, as a user
    would. Prints "N requests, F failed, R retried".
client.py compare PORT JOURNAL ADDRESS
    Compares JOURNAL with the application's data, and prints "R rows, F files, M missing". Exits with 1 if anything is
    missing or changed, and with 2 if the application does not answer.
"""
import collections
import hashlib
import http.client
import itertools
import os
import sys
import threading
import time

TIMEOUT_S = 20  # a busy machine may be slow to answer
N_THREADS = 8


def request(address, port, method, path, body=None):
    connection = http.client.HTTPConnection(address, port, timeout=TIMEOUT_S)
    try:
        connection.request(method, path, body, {"Connection": "close"})
        response = connection.getresponse()
        content = response.read()
    finally:
        connection.close()
    if response.status == 404 and method == "GET":
        return None
    if response.status not in (200, 201):
        raise ValueError(f"status {response.status}")
    return content


def send_traffic(port, journal, flag_file, rate, addresses):
    lock, n_requests, retry_counter, failures = threading.Lock(), 0, itertools.count(), collections.defaultdict(list)
    request_numbers, run_id = itertools.count(), f"{os.getpid()}-{time.time_ns()}"
    start = time.monotonic()

    def send_one(n):
        """Sends the n-th request, and returns the line to record in the journal."""
        address = addresses[n % len(addresses)]
        if journal and n % 16 == 1:
            content = os.urandom(30000)
            request(address, port, "PUT", f"/files/{run_id}-{n}", content)
            return f"file {run_id}-{n} {hashlib.sha256(content).hexdigest()}\n"
        if journal and n % 2:
            request(address, port, "POST", "/rows", f"{run_id}-{n}")
            return f"row {run_id}-{n}\n"
        if not read_version(address):
            raise ValueError("no version")
        return ""

    def read_version(address):
        try:
            return request(address, port, "GET", "/version")
        except (ConnectionError, TimeoutError, http.client.BadStatusLine):
            if journal:
                raise
            next(retry_counter)
            return request(address, port, "GET", "/version")

    def send_until_stopped():
        nonlocal n_requests
        while os.path.exists(flag_file):
            n = next(request_numbers)
            time.sleep(max(0, start + n / rate - time.monotonic()))
            time_and_address = f"{time.strftime('%T')} ({addresses[n % len(addresses)]})"
            try:
                line, error_text = send_one(n), None
            except (OSError, ValueError, http.client.HTTPException) as e:
                line, error_text = "", f"{type(e).__name__}: {e}"
            with lock:
                n_requests += 1
                journal_file.write(line)
                if error_text:
                    failures[error_text].append(time_and_address)

    with open(journal or os.devnull, "a", encoding="ascii") as journal_file:
        threads = [threading.Thread(target=send_until_stopped) for _ in range(N_THREADS)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
    print(f"{n_requests} requests, {sum(map(len, failures.values()))} failed", end="")
    print("" if journal else f", {next(retry_counter)} retried")
    for error_text, occurrences in failures.items():
        print(f"  {len(occurrences)} x {error_text}; first at {min(occurrences)}, last at {max(occurrences)}")
    return 1 if failures or not n_requests else 0


def compare(port, journal, address):
    expected = [line.split() for line in open(journal, encoding="ascii")]
    try:
        rows = set(request(address, port, "GET", "/rows").decode().split("\n"))
        missing = [entry for entry in expected if entry[0] == "row" and entry[1] not in rows]
        for _, name, digest in (entry for entry in expected if entry[0] == "file"):
            if hashlib.sha256(request(address, port, "GET", f"/files/{name}") or b"").hexdigest() != digest:
                missing.append(["file", name])
    except (OSError, ValueError, http.client.HTTPException) as e:
        print(f"no answer: {type(e).__name__}: {e}")
        return 2
    kinds = collections.Counter(entry[0] for entry in expected)
    print(f"{kinds['row']} rows, {kinds['file']} files, {len(missing)} missing")
    for item in missing[:5]:
        print("  missing:", *item)
    return 1 if missing or not expected else 0


def main(mode, port, *rest):
    if mode == "read-write":
        return send_traffic(int(port), rest[0], rest[1], float(rest[2]), rest[3:])
    if mode == "read":
        return send_traffic(int(port), None, rest[0], float(rest[1]), rest[2:])
    return compare(int(port), *rest)


sys.exit(main(*sys.argv[1:]))
