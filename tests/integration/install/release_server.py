"""Serves the directory www over HTTPS, like a forge's releases. While the file "fault" says "cut" or "damage", each
archive is sent so. Usage: release_server.py ADDRESS PORT"""

import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path = Path("www" + self.path)
        if ".." in path.parts or not path.is_file():
            self.send_error(404)
            return
        body = path.read_bytes()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        fault = Path("fault").read_text().strip() if Path("fault").exists() and path.suffix == ".gz" else ""
        if fault == "cut":
            body = body[:len(body) // 2]
        elif fault == "damage":
            body = body[:-1] + bytes([body[-1] ^ 1])
        self.wfile.write(body)


server = ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("forge.pem", "forge.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
