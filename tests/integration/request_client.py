"""Makes HTTP requests on demand, as a program in a task would.

Each line of input is "NAME PORT"; NAME may be an address. The script looks up the name with the task's DNS server
(127.0.0.11), and fetches a page. It then prints the elapsed milliseconds. If the request fails, it prints
"<error message>, after N ms" instead.
"""
import socket
import struct
import sys
import time

TIMEOUT_S = 10


def resolve(name):
    labels = b"".join(bytes([len(part)]) + part.encode() for part in name.split("."))
    # A recursive query with an arbitrary ID and one question, of type A and class IN.
    query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", 1, 1)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.settimeout(TIMEOUT_S)
        s.sendto(query, ("127.0.0.11", 53))
        response = s.recv(4096)
    if response[6:8] == b"\0\0":  # the number of answer records
        raise ValueError("the name has no address (DNS response code %d)" % (response[3] & 15))
    return socket.inet_ntoa(response[len(query) + 12:len(query) + 16])


def check_handshake(s):
    """Raises an error if a SYN or an ARP request was lost. Such a loss delays the handshake by a second.

    The check uses the kernel's round-trip time, because our own timing would include time spent waiting for a CPU.
    """
    rtt_us, retransmits = struct.unpack("68xI28xI", s.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104))
    if retransmits or rtt_us > 900_000:
        raise ValueError("a packet was lost while connecting")


def request(name, port):
    address = name if name[0].isdigit() else resolve(name)
    with socket.create_connection((address, int(port)), TIMEOUT_S) as s:
        check_handshake(s)
        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
        status_line = s.recv(4096).split(b"\r\n")[0]
    if b" 200 " not in status_line:
        raise ValueError("unexpected response: %r" % status_line)


for line in sys.stdin:
    start = time.monotonic()
    error_prefix = ""
    try:
        request(*line.split())
    except (OSError, ValueError) as e:
        error_prefix = "%s, after " % e
    print("%s%d%s" % (error_prefix, (time.monotonic() - start) * 1000, " ms" if error_prefix else ""), flush=True)
