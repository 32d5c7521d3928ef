"""Simulates an application's users, and records their writes.

client.py use PORT JOURNAL FLAG RATE ADDRESS...
    Sends requests at a steady rate, each on a new connection to the next address, until the file FLAG is removed. It
    writes rows and files, and reads the page's edition. JOURNAL gets a line for each acknowledged row and file.
    Prints "N requests, F failed" and each kind of failure, with where and when it was first and last seen; exits 1
    when any failed.
client.py read PORT FLAG RATE ADDRESS...
    The same, but only reads the edition. Like a user, it retries once after a timeout or a lost connection; the
    first line also reports "A asked twice".
client.py compare PORT JOURNAL ADDRESS
    Prints "R rows, F files, M missing": compares JOURNAL with what the application still has. Exits 1 when anything is
    missing or changed, 2 when the application does not answer.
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
THREADS = 8


def request(address, port, method, path, body=None):
    connection = http.client.HTTPConnection(address, port, timeout=TIMEOUT_S)
    try:
        connection.request(method, path, body, {"Connection": "close"})
        answer = connection.getresponse()
        content = answer.read()
    finally:
        connection.close()
    if answer.status == 404:
        return None
    if answer.status not in (200, 201):
        raise ValueError(f"status {answer.status}")
    return content


def use(port, journal, flag, rate, addresses):
    lock, total, retries, failures = threading.Lock(), 0, itertools.count(), collections.defaultdict(list)
    numbers, tag = itertools.count(), f"{os.getpid()}-{time.time_ns()}"
    start = time.monotonic()

    def send_one(n):
        """Sends the n-th request, and returns the line to record in the journal."""
        address = addresses[n % len(addresses)]
        if journal and n % 16 == 1:
            content = os.urandom(30000)
            request(address, port, "PUT", f"/files/{tag}-{n}", content)
            return f"file {tag}-{n} {hashlib.sha256(content).hexdigest()}\n"
        if journal and n % 2:
            request(address, port, "POST", "/rows", f"{tag}-{n}")
            return f"row {tag}-{n}\n"
        if not read(address):
            raise ValueError("no edition")
        return ""

    def read(address):
        try:
            return request(address, port, "GET", "/edition")
        except (ConnectionError, TimeoutError, http.client.BadStatusLine):
            if journal:
                raise
            next(retries)
            return request(address, port, "GET", "/edition")

    def work():
        nonlocal total
        while os.path.exists(flag):
            n = next(numbers)
            time.sleep(max(0, start + n / rate - time.monotonic()))
            sent = f"{time.strftime('%T')} to {addresses[n % len(addresses)]}"
            try:
                line, error_text = send_one(n), None
            except (OSError, ValueError, http.client.HTTPException) as e:
                line, error_text = "", f"{type(e).__name__}: {e}"
            with lock:
                total += 1
                journal_file.write(line)
                if error_text:
                    failures[error_text].append(sent)

    with open(journal or os.devnull, "a", encoding="ascii") as journal_file:
        threads = [threading.Thread(target=work) for _ in range(THREADS)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
    print(f"{total} requests, {sum(map(len, failures.values()))} failed", end="")
    print("" if journal else f", {next(retries)} asked twice")
    for error_text, sent in failures.items():
        print(f"  {len(sent)} x {why}, sent from {min(sent)} until {max(sent)}")
    return 1 if failures or not total else 0


def compare(port, journal, address):
    wanted = [line.split() for line in open(journal, encoding="ascii")]
    try:
        rows = set(request(address, port, "GET", "/rows").decode().split("\n"))
        missing = [w for w in wanted if w[0] == "row" and w[1] not in rows]
        for _, name, digest in (w for w in wanted if w[0] == "file"):
            if hashlib.sha256(request(address, port, "GET", f"/files/{name}") or b"").hexdigest() != digest:
                missing.append(["file", name])
    except (OSError, ValueError, http.client.HTTPException) as e:
        print(f"no answer: {type(e).__name__}: {e}")
        return 2
    kinds = collections.Counter(w[0] for w in wanted)
    print(f"{kinds['row']} rows, {kinds['file']} files, {len(missing)} missing")
    for what in missing[:5]:
        print("  missing:", *what)
    return 1 if missing or not wanted else 0


def main(verb, port, *rest):
    if verb == "use":
        return use(int(port), rest[0], rest[1], float(rest[2]), rest[3:])
    if verb == "read":
        return use(int(port), None, rest[0], float(rest[1]), rest[2:])
    return compare(int(port), *rest)


sys.exit(main(*sys.argv[1:]))
