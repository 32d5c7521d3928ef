"""Rule 8: a site keeps the password that a second file gives its route, and the variable that `.env` gives its program."""
import json
from collections.abc import Iterator

from .facts import Finding
from .project import SITE
from .site import Site

PROD_FILE = {"services": {"site": {"x-http": SITE["x-http"] | {"password": "users"}}},
             "secrets": {"users": {"content": "ann:pear"}}}


class Front:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.has_prod_file = False
        self.was_guarded = False
        self.forgotten = ""  # ".env" or "-f"

    def prepare(self, args: list[str]) -> list[str]:
        """Writes the two files, and returns the command as the user types it."""
        (self.site.checkout / ".env").write_text("TOKEN=plum\n")
        if self.forgotten == ".env":
            (self.site.checkout / ".env").unlink()
        if self.has_prod_file:
            (self.site.checkout / "prod.yaml").write_text(json.dumps(PROD_FILE))
        if not self.has_prod_file or self.forgotten == "-f" or args[0] not in ("up", "down", "compose"):
            return args
        return [args[0], "-f", "compose.yaml", "-f", "prod.yaml", *args[1:]]

    def visit(self) -> str:
        return self.site.lab.run("exec", "n1", "curl", "-s", "-m", "2", "-o", "/dev/null", "-w", "%{http_code}",
                                 "-H", "Host: site.test", "http://192.168.77.1/", may_fail=True, quiet=True)[1]

    def judge(self) -> Iterator[Finding]:
        status = self.visit()
        if self.was_guarded and "200" in status:
            yield Finding(8, "a visitor without the password gets the page")
        self.was_guarded = "401" in status or (self.was_guarded and "200" not in status)
        for name in self.site.query("service", "ls", "--format", "{{.Name}}").split():
            if name.endswith("_site") and '"TOKEN="' in self.site.query("service", "inspect", name):
                yield Finding(8, f"{name} has an empty TOKEN")
