"""A volume plugin for Docker, whose volumes are directories. Usage: plugin.py SOCKET DIRECTORY"""
import http.server
import json
import pathlib
import shutil
import socketserver
import sys

root = pathlib.Path(sys.argv[2])


def answer(method, name):
    path = root / name
    if method == "Activate":
        return {"Implements": ["VolumeDriver"]}
    if method == "Capabilities":
        return {"Capabilities": {"Scope": "local"}}
    if method == "List":
        return {"Volumes": [{"Name": volume.name} for volume in root.glob("*")]}
    if method == "Create":
        path.mkdir(parents=True, exist_ok=True)
    if not path.exists():
        return {"Err": "no such volume"}
    if method == "Remove":
        shutil.rmtree(path)
    return {"Mountpoint": str(path), "Volume": {"Name": name, "Mountpoint": str(path)}}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}") or {}
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(answer(self.path.split(".")[-1], request.get("Name", ""))).encode())


socketserver.UnixStreamServer(sys.argv[1], Handler).serve_forever()
