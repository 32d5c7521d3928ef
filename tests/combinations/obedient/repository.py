"""A restic repository that is cheap to open, read with plain restic."""
import base64
import hashlib
import json
import os
import re
import subprocess
from collections import defaultdict
from pathlib import Path
from urllib.parse import unquote

from lab import polls

from .facts import Member, Snapshot

PASSWORD = "a password for the backups"


def encrypt(cipher: str, key: bytes, data: bytes, *options: str) -> bytes:
    return subprocess.run(["openssl", "enc", f"-{cipher}", "-K", key.hex(), *options], input=data, check=True,
                          stdout=subprocess.PIPE).stdout


def seal(key: bytes, value: object) -> bytes:
    """Encrypts JSON as restic does: with AES-256-CTR, followed by a Poly1305-AES tag."""
    nonce = os.urandom(16)
    text = encrypt("aes-256-ctr", key[:32], json.dumps(value).encode(), "-iv", nonce.hex())
    r, total = int.from_bytes(key[48:], "little") & 0x0FFFFFFC0FFFFFFC0FFFFFFC0FFFFFFF, 0
    for start in range(0, len(text), 16):
        total = (total + int.from_bytes(text[start:start + 16] + b"\1", "little")) * r % (2**130 - 5)
    total += int.from_bytes(encrypt("aes-128-ecb", key[32:48], nonce, "-nopad"), "little")
    return nonce + text + (total % 2**128).to_bytes(16, "little")


def as_text(data: bytes) -> str:
    return base64.b64encode(data).decode()


def create(path: Path) -> None:
    """Does what `restic init` does, but with a key whose derivation does not cost every command half a second."""
    master, salt = os.urandom(64), os.urandom(64)
    derived = hashlib.scrypt(PASSWORD.encode(), salt=salt, n=2, r=1, p=1, dklen=64)
    keys = {"encrypt": as_text(master[:32]), "mac": {"k": as_text(master[32:48]), "r": as_text(master[48:])}}
    key_file = json.dumps({"created": "2020-01-01T00:00:00Z", "kdf": "scrypt", "N": 2, "r": 1, "p": 1,
                           "salt": as_text(salt), "data": as_text(seal(derived, keys))}).encode()
    for name in "data", "index", "keys", "locks", "snapshots":
        (path / name).mkdir(parents=True)
    (path / "keys" / hashlib.sha256(key_file).hexdigest()).write_bytes(key_file)
    config = {"version": 1, "id": os.urandom(32).hex(), "chunker_polynomial": "25b468838dcb75"}
    (path / "config").write_bytes(seal(master, config))


def data_name(key: str) -> str:
    """Turns a key in a tag or a path into the name that swarmctl shows."""
    return unquote(key).replace("/files/", ":./")


def parse_snapshot(entry: dict, paths: list[str]) -> Snapshot:
    tags = [tag.partition("=")[::2] for tag in entry["tags"]]
    values, files = dict(tags), defaultdict(set)
    for path in paths:
        if match := re.search(r"/\.mirrors/([^/]+)/_data/([^/]+)$", path):
            files[data_name(match[1])].add(match[2])
    saved = {data_name(value) for key, value in tags if key == "volume"}
    members = {name: Member("", name, frozenset(files[name])) for name in saved}  # unmounted data may have no item
    for key, series, _, _, place, *rest in (value.split(":") for key, value in tags if key == "item"):
        if data_name(key) in saved:
            members[data_name(key)] = Member(unquote(place), series, frozenset(files[data_name(key)]),
                                             "continued" in rest)
    kind = next((kind for kind in ("scheduled", "extra") if kind in values), "manual")
    has_failure = any(key == "absent" and not value.split(":")[6] for key, value in tags)
    untouched = frozenset(data_name(value.split(":")[0]) for key, value in tags if key == "sent")
    return Snapshot(entry["id"][:8], int(values["rank"]), int(values["instant"]) / 1000, values.get("project", ""), kind,
                    "whole" in values, members, has_failure, untouched)


class Repository:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.known: dict[str, Snapshot | None] = {}  # None stands for a part of the kept cluster
        create(path)

    def restic(self, *args: str) -> list[dict]:
        done = subprocess.run(["restic", "-r", self.path, "--no-cache", "--no-lock", "--json", *args], text=True,
                              env=dict(os.environ, RESTIC_PASSWORD=PASSWORD, GOMAXPROCS="1"), capture_output=True)
        return json.loads(done.stdout) if done.returncode == 0 else []  # it fails if a file goes meanwhile

    def list_ids(self) -> set[str]:
        return {name for name in os.listdir(self.path / "snapshots") if len(name) == 64}

    def snapshots(self) -> list[Snapshot]:
        """Returns the backups of data, oldest first."""
        for _ in polls(lambda: f"restic can't read {self.path}"):
            ids = self.list_ids()
            if ids <= self.known.keys():
                break
            self.read_new()
        return sorted(filter(None, map(self.known.get, ids)), key=lambda snapshot: snapshot.rank)

    def read_new(self) -> None:
        entries = [entry for entry in self.restic("snapshots") if entry["id"] not in self.known]
        self.known |= {entry["id"]: None for entry in entries if "volume=" not in " ".join(entry.get("tags", []))}
        entries = {entry["id"]: entry for entry in entries if entry["id"] not in self.known}
        for found in self.restic("find", *(f"--snapshot={key}" for key in entries), "*") if entries else []:
            paths = [match["path"] for match in found["matches"]]
            self.known[found["snapshot"]] = parse_snapshot(entries[found["snapshot"]], paths)
