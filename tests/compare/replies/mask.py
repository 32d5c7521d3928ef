"""Turns a reply into values by path, in which nothing depends on chance, on the host or on the time of day."""
import bisect
import datetime
import re
from typing import Any

from replies.recording import Reply

TIME = re.compile(r"2\d{3}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)")
SETTING = re.compile(r"\b(?:[A-Z][a-z]+){2,}\b")
# What remains after the known names and IDs have been replaced. Loopback addresses come from the sequence, so they stay.
PATTERNS = [(re.compile(pattern), mask) for pattern, mask in [
    (r"^/.*/volumes/(?=[^/]+/_data$)", "<volumes>/"),
    (r"(?<=^<volumes>/)(?!\$NAME[-_]vol/)[^/]+", "<anonymous>"),
    (r"^/.*/docker/(?=containers/|overlay2/)", "<Docker's files>/"),
    (r"\b[0-9a-f]{64}\b", "<id>"),
    (r"\b(?!127\.|0\.0\.0\.0)\d+\.\d+\.\d+\.\d+(/\d+)?", "<address>"),
    (r"^(?!02:00:00:00:00)(\w\w:){5}\w\w$", "<mac>"),
    (r"(Less than a|About a|\d+) (second|minute)s?", "<duration>"),
]]
# Where these are set, the engine or the kernel has chosen them.
CHOSEN_NUMBERS = {"Pid", "PID", "IPPrefixLen", "Index", "Size", "VirtualSize"}
PORT_KEYS, FIRST_CHOSEN_PORT = {"HostPort", "PublicPort", "PublishedPort"}, 30000
# Docker fills these lists from maps, so their order means nothing. An item is named after the first of its keys below.
UNORDERED = {"Mounts": ["Destination", "Target"], "Ports": ["PrivatePort", "TargetPort"], "VirtualIPs": ["NetworkID"]}
UNORDERED_TEXTS = {"Aliases", "Binds", "DNSNames"}
PREDEFINED_NETWORKS = {"bridge", "host", "none"}
ORDERED_TIMES = [("Created", "State.StartedAt"), ("State.StartedAt", "State.FinishedAt"), ("CreatedAt", "UpdatedAt"),
                 ("CreatedAt", "Status.Timestamp"), ("StartedAt", "CompletedAt"), ("Start", "End")]


def parse_ms(text: str) -> int:
    return int(datetime.datetime.fromisoformat(text).timestamp() * 1000 + 0.001)


def time_at(value: Any, path: str) -> int | None:
    for key in path.split("."):
        value = value.get(key) if isinstance(value, dict) else None
    return parse_ms(value) if isinstance(value, str) and TIME.fullmatch(value) else None


class Masker:
    def __init__(self, names: dict[str, str], port: int, sorts_env: bool) -> None:
        self.port = port
        self.names = dict(names)  # masks by the text that they replace
        self.step_starts_ms: list[int] = []
        self.unordered_texts = UNORDERED_TEXTS | ({"Env"} if sorts_env else set())

    def learn(self, identifier: str, mask: str) -> None:
        """Gives an ID a name, so that a reply has to have the right ID in each place. The first name lasts."""
        identifier = identifier.removeprefix("sha256:")
        if identifier:
            self.names.setdefault(identifier, f"<{mask}>")
        if len(identifier) == 64:
            self.names.setdefault(identifier[:12], f"<short {mask}>")

    def time(self, text: str) -> str:
        """A time is named after the step in which it lies."""
        step = bisect.bisect_right(self.step_starts_ms, parse_ms(text))
        return f"<time in step {step}>"

    def text(self, text: str) -> str:
        for known in sorted(self.names, key=len, reverse=True):
            text = text.replace(known, self.names[known])
        text = TIME.sub(lambda match: self.time(match[0]), text)
        for pattern, mask in PATTERNS:
            text = pattern.sub(mask, text)
        return text

    def scalar(self, key: str, value: Any, parent: Any) -> Any:
        if key in PORT_KEYS and str(value).isdigit():
            port = "<port>" if int(value) >= FIRST_CHOSEN_PORT else "$PORT" if int(value) == self.port else str(value)
            return port if isinstance(value, str) else f"number {port}"
        if key in CHOSEN_NUMBERS and isinstance(value, int) and value > 0:
            return "<number>"
        if key == "Created" and isinstance(value, int) and value > 0:
            return "<time in seconds>" if value >= self.step_starts_ms[0] // 1000 - 3600 else value
        if isinstance(value, float) and value.is_integer():  # JSON has only one type of number
            return int(value)
        if not isinstance(value, str):
            return value
        if key == "Warnings":  # as with errors, the wording need not match
            return f"<warning about {next(iter(SETTING.findall(value)), 'something')}>"
        if key == "SandboxKey" and value:
            return "<path>"
        if key == "NetworkID" and value in PREDEFINED_NETWORKS:  # such a network's name may serve as its ID
            return f"<network {value}>"
        is_volume = isinstance(parent, dict) and (parent.get("Type") == "volume" or "Mountpoint" in parent)
        if is_volume and key == "Name" and not value.endswith("vol"):
            return "<anonymous>"
        # A volume's time has only seconds, and the managers update their objects when they like.
        if TIME.fullmatch(value) and (is_volume or key in ("UpdatedAt", "Timestamp")):
            return "<time>"
        return self.text(value)

    def name_items(self, key: str, items: list[Any]) -> dict[str, Any]:
        named: dict[str, Any] = {}
        for index, item in enumerate(items):
            name = str(index)
            if key in UNORDERED:
                name = self.text(str(next(item[k] for k in UNORDERED[key] if k in item)))
                name += "," + item["IP"] if item.get("IP") else ""
            elif isinstance(item, dict) and "DesiredState" in item:
                name = self.text(item["ID"])
            elif key == "NetworksAttachments":
                name = self.text(item["Network"]["ID"])
            while name in named:
                name += " again"
            named[name] = item
        return named

    def flatten(self, value: Any, path: str = "", key: str = "", parent: Any = None) -> Reply:
        """Docker gives back null, [] or {} as the client has sent it, so the three are one value here."""
        if value in (None, [], {}):
            return {path or "body": None}
        if isinstance(value, list) and not any(isinstance(item, dict) for item in value):
            items = [self.scalar(key, item, value) for item in value]
            return {path: sorted(items) if key in self.unordered_texts else items}
        reply: Reply = {}
        if isinstance(value, list):
            for name, item in self.name_items(key, value[-1:] if key == "Log" else value).items():
                reply |= self.flatten(item, f"{path}[{name}]")
            return reply
        if not isinstance(value, dict):
            return {path: self.scalar(key, value, parent)}
        prefix = path + "." if path else ""
        for member, item in value.items():
            reply |= self.flatten(item, prefix + self.text(member), member, value)
        for first, second in ORDERED_TIMES:
            if (first_ms := time_at(value, first)) and (second_ms := time_at(value, second)):
                reply[f"{prefix}({first} is not after {second})"] = first_ms <= second_ms
        return reply

    def output(self, streams: dict[str, str]) -> Reply:
        reply: Reply = {}
        for name, text in streams.items():
            reply[name] = [self.text(line) for line in text.splitlines(keepends=True)]
            if times := [parse_ms(time) for time in TIME.findall(text)]:
                reply[f"({name} is in order)"] = times == sorted(times)
        return reply
