"""Usage: edits.py DIR COUNT SEED RUN-DIR RUN-DIR. Edits a project at random. After each edit, a build on the first node,
with all its caches, must equal one on the second node without any."""
import os
import pathlib
import random
import subprocess
import sys
import time

from images import describe, list_changes

SETTLE_S = 4  # the client remembers no digest of a younger file
LARGE_EVERY = 20
DOCKERFILE = """
FROM base AS build
COPY deps /app/deps
RUN cd /app/deps && cat */* >../installed 2>/dev/null; ln ../installed ../again && rm -rf a
COPY --chown={owner} src /app/src
RUN --mount=source=conf,target=/conf cp -a /conf /app/conf
FROM scratch AS small
COPY conf /linked/
COPY --link --chmod={mode} src/a /linked/a/in/
COPY current/ /current/
COPY */b/1* /picked/
COPY --parents --exclude=**/2* src/**/*3 /parents/
COPY --from=build /app /app
FROM base AS padded
RUN mkdir /app && truncate -s 40M /app/padding
COPY --from=build /app /app
FROM small AS large
COPY --from=padded /app /divided
"""
DIRS = [f"{top}/{name}" for top in ("src", "deps", "conf") for name in "ab"]


class Project(random.Random):
    """Each method whose name begins with edit_ gets a random file."""

    def create(self):
        self.settings = {"owner": 1, "mode": 644}
        for directory in DIRS:
            os.makedirs(directory)
            for number in range(30):
                pathlib.Path(directory, str(number)).write_text(self.text(20))
        os.symlink("src/a", "current")

    def text(self, size):
        return "".join(self.choices("abcdefghijklmnopqrstuvwxyz", k=size))

    def any_file(self):
        return self.choice(sorted(p for p in pathlib.Path(self.choice(DIRS)).iterdir() if not p.is_symlink() and p.is_file()))

    def new_path(self):
        return pathlib.Path(self.choice(DIRS), str(self.randrange(10**9)))

    def edit_in_place_keeping_size_and_time(self, path):
        before = path.stat()
        path.write_text(self.text(before.st_size))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def edit_by_renaming_keeping_size_and_time(self, path):
        subprocess.run(["cp", "-p", path, "draft"], check=True)
        self.edit_in_place_keeping_size_and_time(pathlib.Path("draft"))
        os.rename("draft", path)

    def edit_size(self, path):
        path.write_text(self.text(self.randint(1, 60)))

    def edit_mode(self, path):
        path.chmod(path.stat().st_mode ^ 0o100)

    def edit_directory_mode(self, path):
        path.parent.chmod(path.parent.stat().st_mode ^ 0o005)

    def edit_name(self, path):
        path.rename(self.new_path())

    def edit_by_removing(self, path):
        path.unlink()

    def edit_by_adding(self, path):
        self.new_path().write_text(path.read_text())

    def edit_into_directory(self, path):
        path.unlink()
        path.mkdir()

    def edit_link(self, path):
        os.unlink("current")
        os.symlink(path.parent, "current")

    def edit_ignore_file(self, path):
        pathlib.Path(".dockerignore").write_text(f"{path}\n")

    def edit_dockerfile(self, _path):
        self.settings = {"owner": self.choice([1, 2]), "mode": self.choice([644, 755])}

    def edit(self):
        kinds = [name for name in dir(self) if name.startswith("edit_")]
        kind, path = self.choice(kinds + 2 * [name for name in kinds if "keeping" in name]), self.any_file()
        getattr(self, kind)(path)
        return f"{kind} {path}"

    def build(self, run_dir, *options):
        client = ["swarmctl", "--run-dir", run_dir]
        subprocess.run([*client, "image", "build", "-q", "-t", "edited-" + pathlib.Path(run_dir).parent.name, "--iidfile", "../id",
                        "--network", "none", "-f", "-", *options, "."],
                       input=DOCKERFILE.format(**self.settings), text=True, stdout=subprocess.DEVNULL, check=True,
                       env=os.environ | {"XDG_CACHE_HOME": os.path.abspath("../cache" + run_dir)})
        return describe(client, pathlib.Path("../id").read_text(), with_times=False)


def main(directory, count, seed, cached_node, plain_node):
    os.makedirs(directory)
    os.chdir(directory)
    project = Project(int(seed))
    project.create()
    time.sleep(SETTLE_S)
    previous, n_changed = project.build(cached_node), 0
    assert list(pathlib.Path("../cache").glob("**/contexts/*")), "the client has remembered no digests"
    for number in range(1, int(count) + 1):
        edit = project.edit()
        target = "--target=" + ("large" if number % LARGE_EVERY == 0 else "small")
        cached, plain = project.build(cached_node, target), project.build(plain_node, target, "--no-cache")
        if cached != plain:
            sys.exit("\n".join([f"stale after edit {number}, {edit}:", *list_changes(plain, cached)]))
        n_changed += plain != previous
        previous = plain
    print(f"{count} cached builds equal those without the cache; {n_changed} differ from the build before")


if __name__ == "__main__":
    main(*sys.argv[1:])
