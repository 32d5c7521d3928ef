"""Stands in front of an S3 server, and refuses to delete as a bucket's policy would.

    s3_policy.py ADDRESS PORT SERVER-PORT FILE

FILE is read for each request. It has a regular expression for the keys that may be deleted.
"""
import re
import sys
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ADDRESS, PORT, SERVER_PORT, POLICY = sys.argv[1:]
REFUSAL = b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"


class Guard(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status, headers, body):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding") or self.command == "HEAD":
                self.send_header(name, value)
        if self.command != "HEAD":
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "DELETE" and not re.search(Path(POLICY).read_text().strip(), self.path):
            self.answer(403, [], REFUSAL)
            return
        server = HTTPConnection(ADDRESS, int(SERVER_PORT))
        server.request(self.command, self.path, body, dict(self.headers))
        reply = server.getresponse()
        self.answer(reply.status, reply.getheaders(), reply.read())
        server.close()

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward


ThreadingHTTPServer((ADDRESS, int(PORT)), Guard).serve_forever()
