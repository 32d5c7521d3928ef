#!/usr/bin/python3
"""The PostgreSQL clients of tests/machines/failover, and the checks of their log.

  run ADDRESS...      writes and reads through each address until it is killed, and prints the log
  lost LOG            prints the acknowledged rows that are missing from the list on standard input
  late LOG KIND       prints each write or read that a server answered although its successor had already committed
  pause LOG SINCE     prints the longest time without a commit

The log has a line for each answer: KIND SENT ANSWERED ADDRESS SERVER ROW. SERVER is NODE@START-TIME.
"""
import asyncio
import collections
import struct
import sys
import time
import uuid

Answer = collections.namedtuple("Answer", "kind sent answered address server row")
SERVER = "current_setting('cluster_name') || '@' || extract(epoch from pg_postmaster_start_time())"
QUERIES = {
    "write": "insert into commits values ('{row}') returning " + SERVER,
    "read": "select " + SERVER,  # touches no file, so a server can answer while its disk is suspended
}
INTERVAL_S = 0.3
STALL_S = 2
GIVE_UP_S = 120


async def request(reader, writer, tag, body):
    """Returns the reply's only value, once the server is ready again. The transaction has committed by then."""
    writer.write(tag + struct.pack("!I", len(body) + 4) + body)
    value = None
    while True:
        tag, length = struct.unpack("!cI", await asyncio.wait_for(reader.readexactly(5), GIVE_UP_S))
        body = await reader.readexactly(length - 4)
        if tag == b"E":
            raise ConnectionError(body)
        if tag == b"D":
            value = body[6:].decode()
        if tag == b"Z":
            return value


class Client:
    """Opens another connection when one stalls. The stalled one stays open, because a late answer counts too."""

    def __init__(self, kind, address):
        self.kind = kind
        self.address = address
        self.active = None
        self.last_answer = 0

    async def use_connection(self):
        writer = None
        try:
            reader, writer = await asyncio.wait_for(asyncio.open_connection(self.address, 5432), STALL_S)
            await request(reader, writer, b"", struct.pack("!HH", 3, 0) + b"user\0postgres\0\0")
            while True:
                row, sent = uuid.uuid4().hex, time.time()
                server = await request(reader, writer, b"Q", QUERIES[self.kind].format(row=row).encode() + b"\0")
                print(self.kind, sent, time.time(), self.address, server, row, flush=True)
                self.active = self.active or writer
                if self.active is not writer:
                    return
                self.last_answer = time.time()
                await asyncio.sleep(INTERVAL_S)
        except (OSError, EOFError, asyncio.TimeoutError):
            pass
        finally:
            if writer:
                writer.close()

    async def run(self):
        tasks = []  # asyncio's own references are weak
        while True:
            if time.time() - self.last_answer > STALL_S:
                self.active = None
                tasks = [task for task in tasks if not task.done()] + [asyncio.create_task(self.use_connection())]
            await asyncio.sleep(STALL_S)


async def run_clients(addresses):
    await asyncio.gather(*(Client(kind, address).run() for kind in QUERIES for address in addresses))


def read_log(path, kind):
    with open(path) as log:
        lines = [line.split() for line in log if line.startswith(kind) and line.endswith("\n")]
    if not lines:
        sys.exit(f"{path} has no {kind}")
    return [Answer(kind, float(sent), float(answered), *rest) for _, sent, answered, *rest in lines]


def print_lost(path):
    rows = set(sys.stdin.read().split())
    for answer in read_log(path, "write"):
        if answer.row not in rows:
            print(*answer)


def print_late(path, kind):
    first_commits = {}
    for answer in read_log(path, "write"):
        first_commits.setdefault(answer.server, answer.answered)
    replaced_at = dict(zip(first_commits, list(first_commits.values())[1:]))
    for answer in read_log(path, kind):
        if answer.sent > replaced_at.get(answer.server, float("inf")):
            print(*answer)


def print_pause(path, since):
    times = [float(since)] + [a.answered for a in read_log(path, "write") if a.answered > float(since)] + [time.time()]
    print(f"{max(end - start for start, end in zip(times, times[1:])):.1f}")


COMMANDS = {
    "run": lambda *addresses: asyncio.run(run_clients(addresses)),
    "lost": print_lost,
    "late": print_late,
    "pause": print_pause,
}
if len(sys.argv) < 3 or sys.argv[1] not in COMMANDS:
    sys.exit(__doc__)
COMMANDS[sys.argv[1]](*sys.argv[2:])
