"""A misbehaving registry. The name of the requested repository selects the kind of misbehavior.
Most of the cases are described in faults.sh.

Usage: bad_registry.py ADDRESS PORT

Four repository names are special: "requests", "sent", "reset" and "size". Tests use them to read or reset the
registry's counters and to look up a layer's size.
"""

import collections
import gzip
import hashlib
import http.server
import io
import json
import platform
import sys
import tarfile
import time

BLOBS = {}  # digest -> bytes


def add_blob(data):
    digest = "sha256:" + hashlib.sha256(data).hexdigest()
    BLOBS[digest] = data
    return digest


def make_tar(*entries):
    """Returns a tar archive. Each entry is (name, kind, content or link target)."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, kind, content in entries:
            info = tarfile.TarInfo(name)
            info.type = kind
            if kind == tarfile.REGTYPE:
                info.size = len(content)
                tar.addfile(info, io.BytesIO(content))
            else:
                info.linkname = content
                tar.addfile(info)
    return out.getvalue()


def make_manifest(layer, diff_id=None, media_type="application/vnd.oci.image.layer.v1.tar+gzip", **overrides):
    """Returns the manifest of an image with one layer. `overrides` replaces fields of the layer's descriptor."""
    compressed = layer if isinstance(layer, bytes) and layer[:2] == b"\x1f\x8b" else gzip.compress(layer)
    diff_id = diff_id or "sha256:" + hashlib.sha256(gzip.decompress(compressed)).hexdigest()
    config = json.dumps(
        {
            "architecture": {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine()),
            "os": "linux",
            "config": {"Cmd": ["/x"]},
            "rootfs": {"type": "layers", "diff_ids": [diff_id]},
        }
    ).encode()
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": {
            "mediaType": "application/vnd.oci.image.config.v1+json",
            "digest": add_blob(config),
            "size": len(config),
        },
        "layers": [{"mediaType": media_type, "digest": add_blob(compressed), "size": len(compressed)}],
    }
    manifest["layers"][0].update(overrides)
    return json.dumps(manifest).encode()


PLAIN_LAYER = make_tar(("x", tarfile.REGTYPE, b"hello"))
# These layers contain paths or links that try to escape the image's root. A node must either refuse such a layer, or
# unpack all of its files under that root.
DOT_DOT_LAYER = make_tar(("../../../../../../../../tmp/swarm-escaped", tarfile.REGTYPE, b"out"))
SYMLINK_LAYER = make_tar(("out", tarfile.SYMTYPE, "/tmp"), ("out/swarm-escaped", tarfile.REGTYPE, b"out"))
HARD_LINK_LAYER = make_tar(("passwd", tarfile.LNKTYPE, "../../../../../../../etc/passwd"))
MANIFESTS = {
    "good": make_manifest(PLAIN_LAYER),
    "slow": make_manifest(PLAIN_LAYER + b"\0" * 10240),
    "corrupt": make_manifest(make_tar(("x", tarfile.REGTYPE, b"true content"))),
    "short": make_manifest(make_tar(("x", tarfile.REGTYPE, b"y" * 100000))),
    "wrongsize": make_manifest(make_tar(("z", tarfile.REGTYPE, b"z")), size=7),
    "toolong": make_manifest(make_tar(("t", tarfile.REGTYPE, b"t")), size=100000),
    "wrongdiff": make_manifest(PLAIN_LAYER, diff_id="sha256:" + "0" * 64),
    "dotdot": make_manifest(DOT_DOT_LAYER),
    "link": make_manifest(SYMLINK_LAYER),
    "hard": make_manifest(HARD_LINK_LAYER),
    "garbage": b"<html>not a manifest</html>",
    "deep": b"[" * 100000,
    "empty": b"{}",
    "manifest429": make_manifest(make_tar(("h", tarfile.REGTYPE, b"h"))),
    "flaky": make_manifest(make_tar(("f", tarfile.REGTYPE, bytes(range(256)) * 4000))),
    "badconfig": make_manifest(make_tar(("c", tarfile.REGTYPE, b"c"))),
    "second429": make_manifest(make_tar(("b", tarfile.REGTYPE, b"b"))),
    "parallel429": make_manifest(make_tar(("r", tarfile.REGTYPE, b"r"))),
    "layer429": make_manifest(make_tar(("p", tarfile.REGTYPE, b"p"))),
    "nolayers": b'{"schemaVersion":2,"layers":"none"}',
    "huge": b"{" + b" " * (20 << 20) + b"}",
}


def merge_manifests(first, second):
    """Returns the manifest of an image that combines the layers of two images."""
    manifests = [json.loads(m) for m in (first, second)]
    configs = [json.loads(BLOBS[m["config"]["digest"]]) for m in manifests]
    configs[0]["rootfs"]["diff_ids"] += configs[1]["rootfs"]["diff_ids"]
    config = json.dumps(configs[0]).encode()
    manifests[0]["config"] |= {"digest": add_blob(config), "size": len(config)}
    manifests[0]["layers"] += manifests[1]["layers"]
    return json.dumps(manifests[0]).encode()


# The large layers of these repositories stall halfway on the first request. "norange" also ignores Range headers.
STALLING_REPOS = "resumable", "norange", "twolayers", "stall"
for name in STALLING_REPOS:
    noise = b"".join(hashlib.sha256(b"%s %d" % (name.encode(), i)).digest() for i in range(1 << 18))
    MANIFESTS[name] = make_manifest(make_tar(("noise", tarfile.REGTYPE, noise)))
MANIFESTS["twolayers"] = merge_manifests(MANIFESTS["good"], MANIFESTS["twolayers"])
STALL_OFFSET = 4 << 20  # half the size of a large layer
BYTES_SENT = collections.Counter()  # blob bytes sent, per repository


def first_layer_digest(name):
    return json.loads(MANIFESTS[name])["layers"][0]["digest"]


# Each of these repositories answers some requests for its layer with status 429.
# repository -> (layer digest, the numbers of those requests, Retry-After value in seconds)
RATE_LIMITS = {
    "second429": (first_layer_digest("second429"), range(2, 1000), "50"),
    "parallel429": (first_layer_digest("parallel429"), range(2, 1000), "50"),
    "layer429": (first_layer_digest("layer429"), [1], "7"),
}
LAYER_REQUEST_COUNTS = collections.Counter()  # requests for the rate-limited layer, per repository
REQUEST_COUNTS = collections.Counter()  # all requests, per repository
BAD_CONFIG_DIGEST = json.loads(MANIFESTS["badconfig"])["config"]["digest"]
CORRUPT_DIGEST, FLAKY_DIGEST, SHORT_DIGEST = map(first_layer_digest, ("corrupt", "flaky", "short"))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *args):
        pass

    def respond(self, status, body=b"", content_type="application/json", **headers):
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def respond_with_error(self, status, code, message, **headers):
        body = json.dumps({"errors": [{"code": code, "message": message}]}).encode()
        self.respond(status, body, **headers)

    def do_GET(self):
        if self.path == "/v2/":
            return self.respond(200, b"{}")
        if self.path.startswith("/token"):
            return self.respond_with_error(500, "UNKNOWN", "no tokens today")
        # `section` is normally "manifests" or "blobs". In a special path such as /v2/sent/REPOSITORY/, it is the
        # name of the repository that the test is asking about.
        _, _, repo, section, digest = self.path.split("/", 4)
        REQUEST_COUNTS[repo] += 1
        if repo == "locked":
            return self.respond_with_error(401, "UNAUTHORIZED", "log in first", WWW_Authenticate='Basic realm="x"')
        if repo == "tokens":
            host, port = self.server.server_address[:2]
            bearer = f'Bearer realm="http://{host}:{port}/token",service="x"'
            return self.respond_with_error(401, "UNAUTHORIZED", "a token is required", WWW_Authenticate=bearer)
        if repo == "noanswer":  # hangs up without a response
            self.close_connection = True
            return None
        if repo == "requests":  # /v2/requests/REPOSITORY/: the number of requests
            return self.respond(200, str(REQUEST_COUNTS[section]).encode(), "text/plain")
        if repo == "sent":  # /v2/sent/REPOSITORY/: the number of blob bytes sent
            return self.respond(200, str(BYTES_SENT[section]).encode(), "text/plain")
        if repo == "reset":  # /v2/reset/REPOSITORY/: resets the number of blob bytes sent
            BYTES_SENT[section] = 0
            return self.respond(200, b"")
        if repo == "size":  # /v2/size/REPOSITORY/: the size of the first layer
            size = json.loads(MANIFESTS[section])["layers"][0]["size"]
            return self.respond(200, str(size).encode(), "text/plain")
        if repo == "manifest429" and section == "manifests" and REQUEST_COUNTS[repo] <= 2:
            return self.respond_with_error(429, "TOOMANYREQUESTS", "slow down", Retry_After="1")
        if repo == "later":
            return self.respond_with_error(429, "TOOMANYREQUESTS", "pull rate limit reached", Retry_After="300")
        if repo == "denied":
            return self.respond_with_error(403, "DENIED", "requested access is denied: your plan ended")
        if repo == "limited":
            return self.respond_with_error(429, "TOOMANYREQUESTS", "pull rate limit reached", Retry_After="1")
        if repo == "broken":
            return self.respond_with_error(500, "UNKNOWN", "the disk of this registry is on fire")
        if repo == "silent":
            time.sleep(3600)
        if repo not in MANIFESTS:
            return self.respond_with_error(404, "NAME_UNKNOWN", "repository name not known to registry")
        if section == "manifests":
            return self.respond(200, MANIFESTS[repo], "application/vnd.oci.image.manifest.v1+json")
        data = BLOBS.get(digest)
        if data is None:
            return self.respond_with_error(404, "BLOB_UNKNOWN", "blob unknown to registry")
        if digest == BAD_CONFIG_DIGEST:
            data = data.replace(b"linux", b"linuy")
        if repo in RATE_LIMITS and digest == RATE_LIMITS[repo][0]:
            LAYER_REQUEST_COUNTS[repo] += 1
            if LAYER_REQUEST_COUNTS[repo] in RATE_LIMITS[repo][1]:
                return self.respond_with_error(429, "TOOMANYREQUESTS", "slow down",
                                               Retry_After=RATE_LIMITS[repo][2])
        if digest == CORRUPT_DIGEST:
            data = data[:-9] + b"\0" + data[-8:]
        if digest == SHORT_DIGEST:
            self.send_response(200)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data[: len(data) // 2])
            self.wfile.flush()
            self.close_connection = True
            return None
        if digest == FLAKY_DIGEST and "Range" not in self.headers:
            self.send_response(200)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data[:1000])
            self.wfile.flush()
            self.close_connection = True
            return None
        if digest == FLAKY_DIGEST:
            start = int(self.headers["Range"].removeprefix("bytes=").removesuffix("-"))
            content_range = f"bytes {start}-{len(data) - 1}/{len(data)}"
            return self.respond(206, data[start:], "application/octet-stream", Content_Range=content_range)
        if repo in STALLING_REPOS and len(data) > STALL_OFFSET:
            return self.send_with_stall(repo, data)
        if repo == "slow":
            time.sleep(2)
        return self.respond(200, data, "application/octet-stream")

    def send_with_stall(self, repo, data):
        start, byte_range = 0, self.headers.get("Range")
        wants_whole_blob = byte_range is None
        if byte_range and repo != "norange":
            start = int(byte_range.removeprefix("bytes=").removesuffix("-"))
        end = STALL_OFFSET if wants_whole_blob and BYTES_SENT[repo] < STALL_OFFSET else len(data)
        self.send_response(206 if start else 200)
        self.send_header("Content-Length", str(len(data) - start))
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(data) - 1}/{len(data)}")
        self.end_headers()
        self.wfile.write(data[start:end])
        BYTES_SENT[repo] += end - start
        if end < len(data):
            time.sleep(3600)

    do_HEAD = do_POST = do_GET


def main():
    server = http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
    server.daemon_threads = True
    server.handle_error = lambda *args: None  # clients are expected to hang up
    server.serve_forever()


main()
