"""Receives webhooks: webhook.py PORT DIR

The JSON body of each POST to /NAME is appended to DIR/NAME. If that file does not exist, the response is a 503.
A GET counts as a post of the word "ping".
"""
import http.server
import pathlib
import socketserver
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.record(b"ping", True)

    def do_POST(self):
        self.record(self.rfile.read(int(self.headers["Content-Length"])), self.headers["Content-Type"] == "application/json")

    def record(self, body, is_valid):
        path = pathlib.Path(sys.argv[2] + self.path)
        is_accepted = path.exists() and is_valid
        if is_accepted:
            with path.open("ab") as file:
                file.write(body + b"\n")
        self.send_response(204 if is_accepted else 503)
        self.end_headers()


socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Handler).serve_forever()
