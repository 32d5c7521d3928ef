"""Mocks of hosted registries, modeled on descriptions of the services, not on recordings of them.

Usage: hosted_registry.py ADDRESS FIRST-PORT MODE...

Each mode listens on the next port. A user's password is USER-secret. Anyone may pull from a repository whose name ends
in "/public", if the mode has tokens. Tests control a mock through these paths:

    /test/received       returns the number of blob bytes received, including those that were refused
    /test/downloads      returns the number of GETs of manifests and blobs, which a quota would count
    /test/expire/USER    makes the user's login invalid
    /test/fault/NAME     "limit": answer 429; "cut": break off each layer halfway; "none"
"""

import base64
import dataclasses
import hashlib
import http.server
import json
import re
import secrets
import sys
import threading
import urllib.parse

MIB = 1 << 20
UNLIMITED = 1 << 60


@dataclasses.dataclass
class Mode:
    token_path: str = ""  # without one, the registry uses Basic authentication
    token_field: str = "token"
    refusal_status: int = 401  # the token server's answer to a wrong login
    refresh_tokens: bool = False  # "USER+refresh" can be traded by POST
    project_logins: bool = False  # a user other than "admin" has access only to USER/*
    uses_storage: bool = False  # blobs come from another host, which refuses an Authorization header
    max_chunk: int = UNLIMITED
    wrong_range: bool = False  # forgets its offset after the first chunk
    max_request: int = UNLIMITED
    redirects_to: str = ""  # another mode
    is_open: bool = False


MODES = {
    "hub": Mode("/token", uses_storage=True),
    "ghcr": Mode("/token", refusal_status=403, uses_storage=True, max_chunk=4 * MIB),
    "ecr": Mode(uses_storage=True, wrong_range=True),
    "acr": Mode("/oauth2/token", "access_token", refresh_tokens=True, uses_storage=True),
    "gar": Mode("/v2/token", max_chunk=0),  # Google's Artifact Registry
    "gitlab": Mode("/jwt/auth", project_logins=True),
    "nginx": Mode(max_request=MIB),  # a registry behind a reverse proxy
    "alias": Mode(redirects_to="hub"),
    "proxy": Mode(is_open=True),  # an HTTP proxy that answers for every registry itself
    "storage": Mode(),
}
SERVERS = {}  # by mode


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


class Server(http.server.ThreadingHTTPServer):
    def __init__(self, address, port, name):
        super().__init__((address, port), Handler, bind_and_activate=False)
        self.socket.bind((address, port))  # server_bind would wait for a name server
        self.server_activate()
        self.name, self.mode, self.url = name, MODES[name], f"http://{address}:{port}"
        self.objects = {}  # path -> (content type, bytes)
        self.uploads = {}  # path -> bytes
        self.tokens = {}  # token -> set of (repository, action)
        self.expired_users = set()
        self.received = 0
        self.downloads = 0
        self.fault = "none"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def handle(self):
        if self.rfile.peek(1)[:1] != b"\x16":  # hang up on a TLS handshake
            super().handle()

    def handle_expect_100(self):
        if int(self.headers["Content-Length"]) <= self.server.mode.max_request:
            return super().handle_expect_100()
        self.respond(413, Connection="close")
        return False

    def respond(self, status, body=b"", **headers):
        self.send_response(status)
        for name, value in ({"Content_Length": len(body)} | headers).items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def refuse(self, status, code, message, **headers):
        self.respond(status, json.dumps({"errors": [{"code": code, "message": message}]}).encode(), **headers)

    def basic_user(self):
        """Returns the user if the request has a valid password."""
        scheme, _, value = self.headers.get("Authorization", "").partition(" ")
        user, _, password = base64.b64decode(value if scheme == "Basic" else "").decode().partition(":")
        return user if password == f"{user}-secret" and user not in self.server.expired_users else None

    def issue_token(self, query, body):
        mode, user = self.server.mode, self.basic_user()
        if self.command == "POST":
            query = urllib.parse.parse_qs(body.decode())
            user, _, kind = query["refresh_token"][0].partition("+")
            if not mode.refresh_tokens or query["grant_type"] != ["refresh_token"] or kind != "refresh":
                return self.respond(400)
        if ("Authorization" in self.headers and not user) or query["service"] != [self.server.name]:
            return self.respond(mode.refusal_status)
        rights = {("", "pull")} if user else set()
        for scope in " ".join(query.get("scope", [])).split():
            _, repo, actions = scope.split(":")
            if user and (not mode.project_logins or user in ("admin", repo.split("/")[0])):
                rights |= {(repo, action) for action in actions.split(",")}
            elif repo.endswith("/public"):
                rights.add((repo, "pull"))
        token = secrets.token_hex()
        self.server.tokens[token] = rights
        return self.respond(200, json.dumps({mode.token_field: token}).encode())

    def challenge(self, repo):
        """Returns a WWW-Authenticate value, or None if the request is authorized."""
        server, action = self.server, "pull" if self.command in ("GET", "HEAD") else "push"
        if not server.mode.token_path:
            return None if server.mode.is_open or self.basic_user() else 'Basic realm="mock"'
        if (repo, action) in server.tokens.get(self.headers.get("Authorization", "").removeprefix("Bearer "), ()):
            return None
        realm = server.url + server.mode.token_path
        return f'Bearer realm="{realm}",service="{server.name}",scope="repository:{repo}:{action}"'

    def upload(self, repo, path, query, body):
        mode, uploads = self.server.mode, self.server.uploads
        if self.command == "POST":
            path += secrets.token_hex()
            uploads[path] = b""
        elif self.command == "PATCH":
            start = int(self.headers["Content-Range"].split("-")[0])
            if len(body) > mode.max_chunk or start != (0 if mode.wrong_range else len(uploads[path])):
                return self.refuse(416 if mode.max_chunk else 405, "BLOB_UPLOAD_INVALID", "chunk refused")
            uploads[path] += body
        elif self.command == "PUT":
            blob = uploads.pop(path) + body
            if query["digest"] != [digest_of(blob)] or "Content-Range" in self.headers:
                return self.refuse(400, "DIGEST_INVALID", "upload refused")
            self.server.objects[f"/v2/{repo}/blobs/{query['digest'][0]}"] = "application/octet-stream", blob
            return self.respond(201)
        return self.respond(202, Location=f"{path}?state=1", Range=f"0-{max(len(uploads[path]) - 1, 0)}")

    def download(self, owner, path):
        content_type, data = owner.objects[path]
        if owner.fault == "cut" and len(data) > 100000:
            return self.respond(200, data[: len(data) // 2], Content_Length=len(data), Connection="close")
        return self.respond(200, data, Content_Type=content_type, Docker_Content_Digest=digest_of(data))

    def control(self, action, argument=""):
        if action == "expire":
            self.server.expired_users.add(argument)
        elif action == "fault":
            self.server.fault = argument
        self.respond(200, str(getattr(self.server, action)).encode() if action in ("received", "downloads") else b"")

    def serve_registry(self, path, query, body):
        server = self.server
        match = re.match(r"/v2/(.+)/(manifests|blobs)/", path)
        repo, section = match.groups() if match else ("", "")
        if match and self.command == "GET":
            server.downloads += 1
        if challenge := self.challenge(repo):
            return self.refuse(401, "UNAUTHORIZED", "authentication required", WWW_Authenticate=challenge)
        if server.fault == "limit":
            return self.refuse(429, "TOOMANYREQUESTS", "pull rate limit reached. " * 10, Retry_After=3600)
        if "/uploads/" in path:
            return self.upload(repo, path, query, body)
        if self.command == "PUT":
            for name in path, f"/v2/{repo}/manifests/{digest_of(body)}":
                server.objects[name] = self.headers["Content-Type"], body
            return self.respond(201)
        if path not in server.objects:
            return self.respond(200 if path == "/v2/" else 404)
        if section == "blobs" and server.mode.uses_storage and self.command == "GET":
            return self.respond(307, Location=f"{SERVERS['storage'].url}{path}?owner={server.name}")
        return self.download(server, path)

    def do_GET(self):
        server, url = self.server, urllib.parse.urlsplit(self.path)
        path, query = url.path, urllib.parse.parse_qs(url.query)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "/uploads/" in path:
            server.received += len(body)
        if path.startswith("/test/"):
            self.control(*path.split("/")[2:])
        elif len(body) > server.mode.max_request:
            self.respond(413)
        elif server.mode.redirects_to:  # the repository has another name there
            self.respond(307, Location=SERVERS[server.mode.redirects_to].url + path.replace("/v2/", "/v2/ann/"))
        elif server.name == "storage" and "Authorization" in self.headers:
            self.respond(400)
        elif server.name == "storage":
            self.download(SERVERS[query["owner"][0]], path)
        elif path == server.mode.token_path:
            self.issue_token(query, body)
        else:
            self.serve_registry(path, query, body)

    do_HEAD = do_POST = do_PUT = do_PATCH = do_GET


def main():
    for port, name in enumerate(sys.argv[3:], int(sys.argv[2])):
        SERVERS[name] = Server(sys.argv[1], port, name)
    for server in SERVERS.values():
        threading.Thread(target=server.serve_forever, daemon=True).start()
    threading.Event().wait()


main()
