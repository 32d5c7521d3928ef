"""Describes a saved image as lines of text: its configuration, and the tree that its layers add up to."""
import hashlib
import io
import json
import posixpath
import stat
import subprocess
import tarfile

TYPES = {tarfile.DIRTYPE: stat.S_IFDIR, tarfile.SYMTYPE: stat.S_IFLNK, tarfile.FIFOTYPE: stat.S_IFIFO,
         tarfile.CHRTYPE: stat.S_IFCHR, tarfile.BLKTYPE: stat.S_IFBLK}
FIXED_TIMES_END = 1_600_000_000  # a later time is that of the run
SHOWN_BYTES_MAX = 400
XATTR = "SCHILY.xattr."


def describe_entry(layer, entry, with_times):
    if entry.islnk():
        return "hard link to " + posixpath.normpath("/" + entry.linkname)
    words = [stat.filemode(TYPES.get(entry.type, stat.S_IFREG) | entry.mode & 0o7777), f"{entry.uid}:{entry.gid}"]
    if entry.issym():
        words.append("-> " + entry.linkname)
    elif entry.ischr() or entry.isblk():
        words.append(f"{entry.devmajor},{entry.devminor}")
    elif entry.isreg():
        data = layer.extractfile(entry).read()
        is_shown = len(data) <= SHOWN_BYTES_MAX and data.isascii()
        words.append(json.dumps(data.decode()) if is_shown else hashlib.sha1(data).hexdigest()[:16])
        if with_times and entry.mtime < FIXED_TIMES_END:
            words.append(f"@{int(entry.mtime)}")
    words += sorted(f"{key[len(XATTR):]}={value!a}" for key, value in entry.pax_headers.items() if key.startswith(XATTR))
    return " ".join(words)


def remove_below(tree, directory):
    for path in [path for path in tree if path.startswith(directory + "/")]:
        del tree[path]


def apply_layer(tree, layer, with_times):
    added = {}
    for entry in layer:
        path = posixpath.normpath("/" + entry.name)
        directory, name = posixpath.split(path)
        if name == ".wh..wh..opq":
            remove_below(tree, directory)
        elif name.startswith(".wh."):
            path = posixpath.join(directory, name[len(".wh."):])
            tree.pop(path, None)
            remove_below(tree, path)
        elif path != "/":
            if not entry.isdir() and path in tree:
                remove_below(tree, path)
            added[path] = describe_entry(layer, entry, with_times)
    tree.update(added)


def describe_config(document):
    # ArgsEscaped matters only on Windows, and a missing WorkingDir means "/".
    settings = {key: value for key, value in document["config"].items() if key != "ArgsEscaped"}
    settings["WorkingDir"] = settings.get("WorkingDir") or "/"
    settings.update({key: document.get(key) for key in ("architecture", "variant", "os", "author")})
    return {key: json.dumps(value, sort_keys=True) for key, value in settings.items() if value}


def describe(client, image, with_times=True):
    """Returns a text for each path, and for each setting."""
    saved = subprocess.run([*client, "image", "save", image], check=True, stdout=subprocess.PIPE).stdout
    tree = {}
    with tarfile.open(fileobj=io.BytesIO(saved)) as archive:
        manifest = json.load(archive.extractfile("manifest.json"))[0]
        for name in manifest["Layers"] or []:
            with tarfile.open(fileobj=archive.extractfile(name)) as layer:
                apply_layer(tree, layer, with_times)
        return tree | describe_config(json.load(archive.extractfile(manifest["Config"])))


def list_changes(before, after):
    return [f"{key} {after.get(key, 'is missing')}" for key in sorted(before | after) if before.get(key) != after.get(key)]
