"""Usage: generate.py FIRST-SEED COUNT. Prints build cases that combine COPY, ADD, wildcards, links, owners and .dockerignore."""
import posixpath
import random
import sys

DIRS = ["src", "src/lib", "src/lib/x", "docs", "docs/lib", "empty", ".git"]
FILES = ["a.txt", "b.txt", "c.js", "d.md", ".env", "lib.js"]
PATTERNS = ["*.md", "**/*.md", "**/.env", "src/lib", "*/lib", "docs", "docs/**", "**/x", "src/*.js", ".*", "lib", "?.txt"]
EXCEPTIONS = ["!**/a.txt", "!src/lib/*.js", "!docs/lib", "!d.md", "!src/**", "!lib/x", "!*/*/b.txt"]
# The first COPY of each case makes these: a sticky and a setgid directory, a file, and links of each kind.
START = ("mkdir -p 0/etc 0/tmp 0/srv; chmod 1777 0/tmp; chmod 2750 0/srv; echo old >0/file; echo u:x:7:8::/: >0/etc/passwd; "
         "echo g:x:9: >0/etc/group; ln -s srv 0/to-dir; ln -s file 0/to-file; ln -s /not/yet 0/to-none")
DESTS = ["/", ".", "./", "/app", "/app/", "/app/src/", "new/deep/", "../up/.", "/tmp", "/tmp/", "/srv/sub/", "/to-dir", "/to-dir/in/",
         "/to-none", "/to-none/", "/to-none/in"]


class Generator(random.Random):
    def sometimes(self, chance, *choices):
        return [self.choice(choices)] if self.random() < chance else []

    def make_context(self):
        self.files = sorted({posixpath.join(self.choice(["", "", *DIRS[:5]]), self.choice(FILES)) for _ in range(10)})
        self.links = {posixpath.join(self.choice(["", "src", "docs"]), f"link{i}"): self.choice(self.files + DIRS)
                      for i in range(self.randint(0, 3))}
        yield f"mkdir -p {' '.join(DIRS)}; for f in {' '.join(self.files)}; do echo $f >$f; done"
        yield (f"chmod {self.choice(['600', '755', '4711', '444'])} {self.choice(self.files)}; "
               f"chmod {self.choice(['700', '1777', '2775'])} {self.choice(DIRS)}; chown 3:4 {self.choice(self.files + DIRS)}")
        for link, target in self.links.items():
            relative = posixpath.relpath("/" + target, "/" + posixpath.dirname(link))
            yield f"ln -s {self.choice([relative, relative, relative, '/' + target, '../../' + target])} {link}"
        yield from self.sometimes(0.1, "ln -s nowhere src/lib/broken")
        self.has_archive = self.random() < 0.3
        if self.has_archive:
            yield "tar --sort=name --mtime=@5 --owner=:11 --group=:12 --numeric-owner -cf z.tar src"
        if self.random() < 0.5:
            lines = self.sample(PATTERNS, self.randint(1, 2)) + self.sometimes(0.6, *EXCEPTIONS)
            yield "printf '%s\\n' " + " ".join(f"'{line}'" for line in lines) + " >.dockerignore"

    def make_source(self):
        path = self.choice(self.files + DIRS + 2 * list(self.links) + (5 * ["z.tar"] if self.has_archive else []))
        for link, target in self.links.items():
            if path.startswith(target + "/") and self.random() < 0.5:
                path = link + path[len(target):]
        parts = path.split("/")
        if self.random() < 0.4:
            i = self.randrange(len(parts))
            name = parts[i]
            parts[i] = self.choice(["*", "**", name + "*", name[0] + "*", "*" + name[-2:], "?" + name[1:], "[a-l]*"])
        path = "/".join(parts)
        return self.choice([path] * 8 + ["./" + path, "/" + path, "../" + path, path + "/", ".", "optional*"])

    def make_copy(self):
        words = [self.choice(["COPY", "COPY", "ADD", "COPY --from=files"])]
        words += self.sometimes(0.3, "--chown=5", "--chown=5:6", "--chown=u", "--chown=u:g", "--chown=root:9")
        words += self.sometimes(0.25, "--chmod=640", "--chmod=0777", "--chmod=2750", "--chmod=go-r", "--chmod=u=rwX,g=rX")
        words += self.sometimes(0.15, "--link")
        if self.random() < 0.25:
            words += ["--exclude=" + pattern for pattern in [self.choice(PATTERNS), *self.sometimes(0.4, *EXCEPTIONS)]]
        sources = [self.make_source() for _ in range(self.choice([1, 1, 1, 2, 3]))]
        is_one_file = len(sources) == 1 and sources[0] in self.files
        return " ".join(words + sources + [self.choice(DESTS + (3 * ["/file", "/to-file", "name"] if is_one_file else []))])

    def make_case(self):
        yield from ("$ " + line for line in self.make_context())
        yield from ["FROM scratch AS files", " ".join(["COPY", *self.sometimes(0.5, "--chown=1:2"), ". /"])]
        yield from ["FROM scratch", "COPY 0 /", *self.sometimes(0.2, "USER u", "USER 5")]
        yield from self.sometimes(0.5, "WORKDIR /app", "WORKDIR /to-dir/w", "WORKDIR tmp")
        yield from (self.make_copy() for _ in range(self.randint(1, 3)))


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    print(f"# Written by generate.py {first} {count}.\n$ {START}\n")
    for seed in range(first, first + count):
        print(f"=== seed-{seed} --no-cache", *Generator(seed).make_case(), "", sep="\n")
