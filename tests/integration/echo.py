"""A server and a client for testing address translation. The server reports the source address of each request.

echo.py serve NAME PORT
    listens on TCP and UDP, over IPv4 and IPv6; each answer is "NAME CLIENT_ADDRESS CLIENT_PORT BYTES_RECEIVED"
echo.py ask tcp|udp HOST PORT [SOURCE_PORT [BYTES]]
    sends one request, and prints the answer or the name of the error
echo.py hold tcp|udp HOST PORT
    keeps one socket open, and sends a request on it for each line on stdin
"""
import selectors
import socket
import sys


def unmap_ipv4(address):
    """Converts an IPv4-mapped IPv6 address to plain IPv4."""
    return address[7:] if address.startswith("::ffff:") else address


def serve(name, port):
    selector = selectors.DefaultSelector()
    tcp = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True) \
        if socket.has_dualstack_ipv6() and has_ipv6() else socket.create_server(("0.0.0.0", port))
    udp = socket.socket(tcp.family, socket.SOCK_DGRAM)
    if tcp.family == socket.AF_INET6:
        udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    udp.bind(("::" if tcp.family == socket.AF_INET6 else "0.0.0.0", port))
    selector.register(tcp, selectors.EVENT_READ, "accept")
    selector.register(udp, selectors.EVENT_READ, "udp")
    while True:
        for key, _ in selector.select():
            if key.data == "accept":
                conn, _ = tcp.accept()
                selector.register(conn, selectors.EVENT_READ, "tcp")
            elif key.data == "udp":
                data, peer = udp.recvfrom(65535)
                answer = f"{name} {unmap_ipv4(peer[0])} {peer[1]} {len(data)}".encode()
                # A large request gets an answer that is padded to the same size.
                udp.sendto(answer.ljust(len(data)) if len(data) > 100 else answer, peer)
            else:
                conn = key.fileobj
                try:
                    data = conn.recv(65535)
                except OSError:
                    data = b""
                if not data:
                    selector.unregister(conn)
                    conn.close()
                    continue
                peer = conn.getpeername()
                conn.sendall(f"{name} {unmap_ipv4(peer[0])} {peer[1]} {len(data)}\n".encode())


def has_ipv6():
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as s:
            s.bind(("::", 0))
        return True
    except OSError:
        return False


def connect(protocol, host, port, source_port=0):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    s = socket.socket(family, socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM)
    s.settimeout(3)
    if source_port:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        s.bind(("::" if family == socket.AF_INET6 else "0.0.0.0", source_port))
    s.connect((host, port))
    return s


def send_request(s, size=1):
    s.sendall(b"x" * size)
    return s.recv(65535).decode().strip()


mode = sys.argv[1]
try:
    if mode == "serve":
        serve(sys.argv[2], int(sys.argv[3]))
    elif mode == "ask":
        source_port = int(sys.argv[5]) if len(sys.argv) > 5 else 0
        size = int(sys.argv[6]) if len(sys.argv) > 6 else 1
        print(send_request(connect(sys.argv[2], sys.argv[3], int(sys.argv[4]), source_port), size))
    else:
        s = connect(sys.argv[2], sys.argv[3], int(sys.argv[4]))
        for _ in sys.stdin:
            try:
                print(send_request(s), flush=True)
            except OSError as e:
                print(type(e).__name__, flush=True)
except OSError as e:
    print(type(e).__name__)
    sys.exit(1)
