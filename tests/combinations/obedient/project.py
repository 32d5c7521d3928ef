"""The user's Compose file, in one of its versions."""
import json
from dataclasses import dataclass

from .facts import Keep, Mount

SERVICES = ("db", "app", "web")
DB_VERSIONS, APP_VERSIONS = (15, 16, 17), (1, 2, 3, 4, 5)
SITE = {"image": "busybox", "init": True, "restart": "unless-stopped", "environment": {"TOKEN": "${TOKEN}"},
        "command": ["sh", "-c", "mkdir -p /www; echo open >/www/index.html; exec httpd -f -h /www"],
        "x-http": {"host": "site.test", "port": 80, "certificate": "none"}, "deploy": {"update_config": {"monitor": "1s"}}}
SHARED_VOLUME = "pictures"
STANDBY_INTERVAL_S = 3
MIGRATION = 'read -r id </proc/sys/kernel/random/uuid; echo done >"/app/migration-$$VERSION.$${id%%-*}"'


def idle_service(name: str, volumes: list[str]) -> dict:
    return {"image": "busybox", "command": ["sh", "-c", f"trap exit TERM; : >/ready-{name}; sleep 100000 & wait"],
            "restart": "unless-stopped", "network_mode": "none", "volumes": volumes,
            "deploy": {"update_config": {"monitor": "1s"}}}


@dataclass(frozen=True)
class Volume:
    key: str
    is_named: bool = False  # with `name:`, so that it is the same in a renamed project
    keep: Keep | None = None  # that of its own x-backup

    def __repr__(self) -> str:
        return self.key + (" (named)" if self.is_named else "") + (f" (own {self.keep})" if self.keep else "")


def backup_settings(cron: str, keep: Keep) -> dict:
    return {"to": "offsite", "cron": cron, "keep": {period: n for period, n in keep._asdict().items() if n}}


@dataclass(frozen=True)
class Project:
    """`db` and `app` have a volume each. `web` has a folder of the checkout, and the volumes that were added."""
    name: str
    keep: Keep | None
    db: Volume
    app: Volume
    has_folder: bool
    added: tuple[Volume, ...] = ()
    db_version: int = DB_VERSIONS[0]
    app_version: int = APP_VERSIONS[0]
    app_fails: bool = False  # once it has migrated its data
    backs_up_first: bool = False  # before: deploy
    has_site: bool = False  # see front.py
    has_job: bool = False  # see migrations.py
    has_standby: bool = False
    cache: str = ""  # the name of a service with an anonymous volume, which is mounted under that name
    shared_volume: str = ""  # "own" or "external", if `web` shares a volume with a neighbor

    def full_name(self, volume: Volume) -> str:
        return volume.key if volume.is_named else f"{self.name}_{volume.key}"

    def volumes(self, service: str) -> dict[str, Volume]:
        """Returns the service's volumes by their places."""
        if service == "web":
            shared = [Volume(SHARED_VOLUME, is_named=True)] if self.shared_volume else []
            return {f"/{volume.key}": volume for volume in (*self.added, *shared)}
        return {f"/{service}": getattr(self, service)}

    def mounts(self, service: str) -> dict[str, Mount]:
        version = {"db": self.db_version, "app": self.app_version}.get(service)
        fails = service == "app" and self.app_fails
        mounts = {self.full_name(volume): Mount(place, version, service == "app", volume.keep is not None, fails)
                  for place, volume in self.volumes(service).items()}
        if service == "web" and self.has_folder:
            mounts[f"{self.name}:./uploads"] = Mount("/uploads")
        return mounts

    def task_spec(self, service: str) -> set[tuple]:
        """Stands for all that a task must be replaced for."""
        return {(name, mount.place, mount.version, mount.fails) for name, mount in self.mounts(service).items()}

    def keep_at(self, place: str) -> Keep | None:
        return {"/db": self.db.keep, "/app": self.app.keep}.get(place) or self.keep

    def compose_file(self, release: int) -> str:
        """The label tells which version of the file a service has, also after a rollback. It restarts no task."""
        images = {"db": f"stand-in-db:{self.db_version}", "app": f"stand-in-app:{self.app_version}",
                  "web": "stand-in-web:1"}
        deploy = {"labels": {"release": str(release)}, "update_config": {"monitor": "1s"}}
        file: dict = {"name": self.name, "services": {}, "volumes": {}}
        for service in SERVICES:
            mounts = [f"{volume.key}:{place}" for place, volume in self.volumes(service).items()]
            mounts += ["./uploads:/uploads"] if service == "web" and self.has_folder else []
            file["services"][service] = {"image": images[service], "restart": "unless-stopped", "volumes": mounts,
                                         "network_mode": "none", "deploy": deploy}
            for volume in self.volumes(service).values():
                file["volumes"][volume.key] = {"name": volume.key} if volume.is_named else {}
                if volume.keep:
                    file["volumes"][volume.key]["x-backup"] = backup_settings("0 12 * * *", volume.keep)
        if self.shared_volume == "external":
            file["volumes"][SHARED_VOLUME]["external"] = True
        if self.has_job:
            file["services"]["migrate"] = {"image": images["app"], "entrypoint": ["sh", "-c", MIGRATION],
                                           "volumes": [f"{self.app.key}:/app"], "network_mode": "none"}
            file["services"]["app"]["depends_on"] = {"migrate": {"condition": "service_completed_successfully"}}
        if self.cache:
            file["services"][self.cache] = idle_service(self.cache, [f"/{self.cache}"])
        if self.has_standby:
            file["x-swarm-standby"] = {"every": f"{STANDBY_INTERVAL_S}s"}
        if self.has_site:
            file["services"]["site"] = SITE
        if self.app_fails:
            file["services"]["app"]["environment"] = {"FAILS": "1"}
        if self.keep:
            file["x-swarm-backup"] = backup_settings("0 0 * * *", self.keep)
        if self.backs_up_first:
            file.setdefault("x-swarm-backup", {"to": "offsite"})["before"] = "deploy"
        return json.dumps(file, indent=1)
