"""Rule 9: the data of another project changes only after a yes to a text that names that project."""
import json
import re
from collections.abc import Iterator

from .facts import Finding, describe, rows
from .project import SHARED_VOLUME, idle_service
from .undos import Moment

NAME = "blog"
MOUNTS = {SHARED_VOLUME: f"/{SHARED_VOLUME}", f"{NAME}_posts": "/posts"}


def compose_file(owns_shared_volume: bool) -> str:
    """One service mounts both volumes, which makes them one group."""
    service = idle_service(NAME, [f"{SHARED_VOLUME}:/{SHARED_VOLUME}", "posts:/posts"])
    shared = {"name": SHARED_VOLUME} | ({} if owns_shared_volume else {"external": True})
    return json.dumps({"name": NAME, "services": {"main": service}, "volumes": {SHARED_VOLUME: shared, "posts": {}}})


def judge_neighbor(before: Moment, after: Moment, text: str, has_said_yes: bool) -> Iterator[Finding]:
    if has_said_yes and re.search(rf"\b{NAME}\b", text):
        return
    for name in MOUNTS:
        if lost := rows(before.files(name)) - rows(after.files(name)):
            reason = f"nothing named {NAME}" if has_said_yes else "nobody had said yes"
            yield Finding(9, f"{name} of {NAME} has lost {describe(lost)}, although {reason}")
