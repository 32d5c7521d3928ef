"""Receives webhooks: webhook.py PORT FOLDER

A POST to /NAME appends its JSON body to FOLDER/NAME. Until that file exists, the answer is 503.
"""
import http.server
import pathlib
import socketserver
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        path = pathlib.Path(sys.argv[2] + self.path)
        accept = path.exists() and self.headers["Content-Type"] == "application/json"
        if accept:
            with path.open("ab") as file:
                file.write(body + b"\n")
        self.send_response(204 if accept else 503)
        self.end_headers()


socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Handler).serve_forever()
