"""The stand-in programs, and the data that they and the nodes' disks have."""
import contextlib
import fcntl
import hashlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from lab import LAB_SCRIPT, Lab

from .facts import Files, Identity
from .project import APP_VERSIONS, DB_VERSIONS

BUILD_DIR = LAB_SCRIPT.parents[1] / "build"

# `db` fails on the data of any other version. `app` migrates that of an earlier one. An argument is a row to write, as
# in a migration that is run by hand. With FAILS, it gets no further than its migration.
PROGRAM = """
trap exit TERM
if [ "$ROLE" != web ]; then
	for file in /"$ROLE"/version-*; do
		[ -e "$file" ] || continue
		found=${file##*-}
		if [ "$found" -gt "$VERSION" ] || { [ "$ROLE" = db ] && [ "$found" != "$VERSION" ]; }; then
			echo "version $VERSION can't use the files of version $found" >&2
			exit 1
		fi
	done
	[ -e "/$ROLE/version-$VERSION" ] || echo "$ROLE" >"/$ROLE/version-$VERSION"
fi
[ $# = 0 ] || { echo "$1" >"/$ROLE/$1"; exit; }
[ -z "$FAILS" ] || { echo "the migration has gone wrong" >&2; exit 1; }
: >"/ready-$ROLE"
sleep 100000 &
wait
"""
IMAGES = [("db", n) for n in DB_VERSIONS] + [("app", n) for n in APP_VERSIONS] + [("web", 1)]


def push_images(lab: Lab) -> None:
    """Adds the images to the registry's storage, which all labs share, and which outlives them."""
    mark = BUILD_DIR / "lab-registry" / f"stand-ins-{hashlib.sha256(repr((PROGRAM, IMAGES)).encode()).hexdigest()[:12]}"
    with open(BUILD_DIR / "lab-images.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if mark.exists():
            return
        layout = lab.work_dir / "images"
        subprocess.run(["skopeo", "copy", "-q", f"oci:{BUILD_DIR}/lab-images:busybox", f"oci:{layout}:busybox"], check=True)
        for role, version in IMAGES:
            subprocess.run(["umoci", "config", "--image", f"{layout}:busybox", "--tag", "next", "--clear=config.cmd",
                            f"--config.env=ROLE={role}", f"--config.env=VERSION={version}",
                            *(f"--config.entrypoint={word}" for word in ("sh", "-c", PROGRAM, role))], check=True)
            lab.run("exec", "n1", "skopeo", "copy", "-q", "--dest-tls-verify=false", f"oci:{layout}:next",
                    f"docker://192.168.77.250:5000/library/stand-in-{role}:{version}", quiet=True)
        mark.touch()


def list_files(directory: Path) -> Files:
    try:
        return frozenset(os.listdir(directory))
    except OSError:  # a node is renaming it, or the program has ended
        return frozenset()


def find_running(lab: Lab) -> dict[str, Path]:
    """Returns the root directory of each program that has accepted its data, by its service."""
    roots = {}
    for pid_file in lab.state_dir.glob("n*/containers/containers/*/pid"):
        try:
            root = Path(f"/proc/{int(pid_file.read_text())}/root")
        except (OSError, ValueError):
            continue
        roots |= {name.removeprefix("ready-"): root for name in list_files(root) if name.startswith("ready-")}
    return roots


def list_data(lab: Lab) -> Iterator[tuple[str, str, Path]]:
    """Yields the node, the name and the directory of each volume and folder, also of kept data. Mirrors don't count."""
    for node in "n1", "n2", "n3":
        volumes, projects = lab.state_dir / node / "volumes", lab.state_dir / node / "projects"
        found = [(name, volumes / name / "_data") for name in list_files(volumes)]
        found += [(f"{project}:./{name}", projects / project / "files" / name)
                  for project in list_files(projects) for name in list_files(projects / project / "files")]
        yield from ((node, name, directory) for name, directory in found if not name.startswith("."))


def read_disks(lab: Lab) -> dict[str, Files]:
    copies: dict[str, Files] = {}
    for _, name, directory in list_data(lab):
        copies[name] = copies.get(name, frozenset()) | list_files(directory)
    return copies


def read_identities(lab: Lab) -> dict[str, Identity]:
    identities: dict[str, Identity] = {}
    for node, name, directory in list_data(lab):
        with contextlib.suppress(OSError):  # a node is renaming it
            identities[name] = identities.get(name, frozenset()) | {(node, directory.stat().st_ino)}
    return identities
