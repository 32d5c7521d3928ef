"""Forwards plain HTTP to a server, also as a proxy. While the file FLAG exists, it answers 503 to each request that
contains the file's text.

Usage: flaky_gateway.py ADDRESS PORT SERVER-PORT FLAG
"""

import pathlib
import re
import select
import socket
import socketserver
import sys

ADDRESS, PORT, SERVER_PORT, FLAG = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), pathlib.Path(sys.argv[4])
UNAVAILABLE = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
TLS_HANDSHAKE = b"\x16\x03"


def is_refused(request):
    try:
        return FLAG.read_bytes().strip() in request
    except FileNotFoundError:
        return False


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        client = self.request
        if client.recv(2, socket.MSG_PEEK) == TLS_HANDSHAKE:
            return
        with socket.create_connection((ADDRESS, SERVER_PORT)) as server:
            while True:
                sender = select.select([client, server], [], [])[0][0]
                data = sender.recv(1 << 16)
                if not data:
                    return
                if sender is server:
                    client.sendall(data)
                elif is_refused(data):
                    client.sendall(UNAVAILABLE)
                    return
                else:
                    server.sendall(re.sub(rb"^(GET|POST) http://[^/]+", rb"\1 ", data))


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer((ADDRESS, PORT), Handler).serve_forever()
