"""A dashboard client for the integration tests. LINK is the URL that `swarmctl dashboard` prints.

dashboard_client.py LINK METHOD JSON   makes one call over the WebSocket, and prints the frames of the reply
dashboard_client.py LINK bad-requests  checks that bad requests are refused
dashboard_client.py LINK deploy DIRECTORY NAME   deploys the directory's compose.yml as the page does
"""
import base64
import json
import pathlib
import socket
import struct
import sys
from urllib.parse import urlsplit

link = urlsplit(sys.argv[1])
key = link.fragment.removeprefix("k=")  # the access key, which a client must send in its first frame
MASK_BIT = 0x80  # a WebSocket client must set this bit in the length byte of every frame
UPGRADE_HEADERS = {"Origin": f"http://{link.netloc}", "Connection": "Upgrade", "Upgrade": "websocket",
                   "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version": "13"}


class HttpConnection:
    """Sends one HTTP request, and stores the response's status and headers.

    If the request is a WebSocket upgrade, the connection can then send and receive frames.
    """

    def __init__(self, request_line, headers):
        self.socket = socket.create_connection((link.hostname, link.port), timeout=120)
        self.input = self.socket.makefile("rb")
        head = "".join(f"{name}: {value}\r\n" for name, value in ({"Host": link.netloc} | headers).items() if value)
        self.socket.sendall(f"{request_line} HTTP/1.1\r\n{head}\r\n".encode())
        self.status = int(self.input.readline().split()[1])
        self.headers = dict(text.decode().strip().split(": ", 1) for text in iter(self.input.readline, b"\r\n"))

    def send(self, *values):
        for text in (json.dumps(value).encode() for value in values):
            if len(text) < 126:
                length = struct.pack("!B", MASK_BIT | len(text))
            else:  # 126 means that a 16-bit length follows
                length = struct.pack("!BH", MASK_BIT | 126, len(text))
            self.socket.sendall(b"\x81" + length + bytes(4) + text)  # a text frame with an all-zero mask
        return self

    def receive(self):
        """Returns the text of the next frame, or the status code if it is a close frame."""
        first_byte, length = self.input.read(2)
        if length >= 126:
            length = int.from_bytes(self.input.read(2 if length == 126 else 8), "big")
        payload = self.input.read(length)
        return int.from_bytes(payload[:2], "big") if first_byte == 0x88 else payload.decode()


def open_session():
    ws = HttpConnection("GET /socket", UPGRADE_HEADERS).send({"key": key})
    assert "hello" in ws.receive()
    return ws


def check_bad_requests():
    index_page = HttpConnection("GET /", {})
    assert "default-src 'none'" in index_page.headers["Content-Security-Policy"]
    for status, request_line, headers in [
        (304, "GET /", {"If-None-Match": index_page.headers["ETag"]}),
        (404, "GET /../../etc/passwd", {}),
        (405, "POST /", {}),
        (421, "GET /", {"Host": f"evil.example:{link.port}"}),
        (421, "GET /socket", UPGRADE_HEADERS | {"Host": f"evil.example:{link.port}",
                                                "Origin": f"http://evil.example:{link.port}"}),
        (403, "GET /main.js", {"Origin": "http://evil.example"}),
        (403, "GET /socket", UPGRADE_HEADERS | {"Origin": "http://127.0.0.1:1"}),
        (403, "GET /socket", UPGRADE_HEADERS | {"Origin": None}),
        (400, "GET /socket", UPGRADE_HEADERS | {"Sec-WebSocket-Key": None}),
    ]:
        assert HttpConnection(request_line, headers).status == status, (request_line, headers)
    call = {"id": 1, "call": "Overview", "message": {}}
    # Close codes: 4001 is "wrong key", 1009 is "message too big", and 1008 is "policy violation".
    for code, first_frame in [
        (4001, {"key": "0" * 32}),
        (4001, {"key": key[:-1]}),
        (4001, call),
        (1009, {"key": "0" * 1000}),
    ]:
        ws = HttpConnection("GET /socket", UPGRADE_HEADERS).send(first_frame)
        assert ws.receive() == code and ws.input.read() == b"", first_frame
    assert open_session().send([]).receive() == 1008
    assert "once: expected true or false" in open_session().send(call | {"message": {"once": 1}}).receive()
    # Open more calls than the server allows, wait for the error, and then hang up.
    watches = (call | {"id": i + 1, "call": "Watch", "message": {"kinds": ["KIND_EVENT"]}} for i in range(100))
    ws = open_session().send(*watches)
    while "open calls" not in ws.receive():
        pass


def call_and_print_reply(method, message):
    ws = open_session().send({"id": 1, "call": method, "message": json.loads(message)})
    frame = "{}"
    while "end" not in json.loads(frame):
        frame = ws.receive()
        print(frame)


def call_for_reply(ws, call_id, method, message):
    ws.send({"id": call_id, "call": method, "message": message})
    reply = None
    while "end" not in (frame := json.loads(ws.receive())):
        reply = frame.get("message", reply)
    if frame["end"]:
        sys.exit(f"{method}: {frame['end']}")
    return reply


def deploy_directory(directory, name):
    """Makes the calls of the Deploy dialog for the directory's compose.yml, and prints what the dialog shows."""
    files = {path.name: base64.b64encode(path.read_bytes()).decode() for path in pathlib.Path(directory).iterdir()}
    ws = open_session()
    loaded = call_for_reply(ws, 1, "LoadStack", {"name": name, "stack_files": ["compose.yml"], "files": files})
    print(loaded["diagnostics"], end="")
    if "spec" not in loaded:
        sys.exit("the files have errors")
    request = loaded["request"]
    plan = call_for_reply(ws, 2, "StackApply", request | {"dry_run": True})
    for item in plan["plan"]:
        print(item["action"], item["object"], item.get("why", ""))
    print(*plan["warnings"], sep="\n")
    if plan["changed"] or plan["plan"]:
        call_for_reply(ws, 3, "StackApply", request | {"expected_digest": plan["stack_digest"]})
    else:
        print("No changes")


if sys.argv[2] == "bad-requests":
    check_bad_requests()
elif sys.argv[2] == "deploy":
    deploy_directory(*sys.argv[3:])
else:
    call_and_print_reply(*sys.argv[2:])
