"""provider.py DIR: a cloud's API on the lab's switch. GET /NODE/ID/ADDRESS... routes the IPv4 addresses to ID.

It appends NODE to DIR/calls. If DIR/mode exists, it says what happens instead:
    fail    status 500
    hang    no answer, to this one call
    late    status 500, to this one call, which is carried out once DIR/release exists
"""
import http.server
import pathlib
import subprocess
import sys
import threading
import time

directory = pathlib.Path(sys.argv[1])


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        _, node, target, *addresses = self.path.split("/")
        mode = (directory / "mode").read_text().strip() if (directory / "mode").exists() else ""
        if mode in ("hang", "late"):
            (directory / "mode").unlink()
        with open(directory / "calls", "a") as calls:
            print(node, file=calls)
        if mode == "hang":
            threading.Event().wait()
        if mode:
            self.send_error(500)
        if mode == "fail":
            return
        while mode == "late" and not (directory / "release").exists():
            time.sleep(0.2)
        for address in addresses:
            if ":" not in address:
                subprocess.run(["ip", "route", "replace", address, "via", target], check=True)
        if not mode:
            self.send_response(200)
            self.end_headers()


http.server.ThreadingHTTPServer(("192.168.77.254", 8000), Handler).serve_forever()
