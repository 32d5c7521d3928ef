"""A client of the shops in this directory.

client.py write JOURNAL HOST...    places numbered orders until SIGTERM, and appends each acknowledged one to JOURNAL
client.py compare JOURNAL HOST     fails unless each of the shop's stores has every order in JOURNAL

ORDER_PAUSE is the number of seconds between two orders.
"""
import http.client
import itertools
import os
import pathlib
import sys
import time


def ask(host, query):
    connection = http.client.HTTPConnection(host, 8080, timeout=2)
    try:
        connection.connect()
        connection.sock.settimeout(10)
        connection.request("GET", "/cgi-bin/shop?" + query)
        return connection.getresponse().read().decode()
    finally:
        connection.close()


def write(journal, hosts):
    with open(journal, "a", buffering=1) as file:
        for order, host in enumerate(itertools.cycle(hosts)):
            try:
                if ask(host, f"add={order}") == f"added {order}\n":
                    print(order, file=file)
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(float(os.environ.get("ORDER_PAUSE", 0.05)))


def compare(journal, host):
    acknowledged = set(pathlib.Path(journal).read_text().split())
    *stores, end = ask(host, "list").splitlines()
    if not acknowledged or not stores or end != "end":
        sys.exit(f"nothing to compare: {len(acknowledged)} orders, and the answer {stores + [end]}")
    for store in stores:
        name, *orders = store.split()
        lost = acknowledged - set(orders)
        if lost:
            sys.exit(f"{name} lacks {len(lost)} of {len(acknowledged)} orders: {sorted(lost, key=int)[:10]}")
    print(len(acknowledged), "orders")


if sys.argv[1] == "write":
    write(sys.argv[2], sys.argv[3:])
else:
    compare(*sys.argv[2:])
