"""
One seed's run: an operator who works on the application "shop", and leaves the application "blog" alone.

Each method step_KIND is a kind of step. The kinds depend only on the seed. The nodes that a step names also depend on
where the managers have placed the data.
"""
import calendar
import random
import re
import shlex
import shutil
import subprocess
import time
from types import SimpleNamespace

from lab import MANAGER, WORKERS, Failure, polls
from ledger import WRITER, Application, Place, uptime

# kind: (weight, whether it needs the shop to be deployed)
KINDS = {
    "up": (2, False),
    "up-fresh": (3, False),
    "edit": (3, False),
    "down": (2, True),
    "rollback": (2, True),
    "move": (4, True),
    "promote": (2, True),
    "backup": (2, True),
    "restore": (3, False),
    "put-back": (2, False),
    "prune": (1, False),
    "one-off": (2, True),
    "rejoin": (2, False),
    "cluster-backup": (1, False),
    "restore-managers": (2, False),
    "kill": (2, False),
    "retire": (2, False),
    "old-disk": (3, True),
}

HOST_PATH = "/srv/files"  # an adopted folder is such a path too
SHOP_MOUNTS = f"data:/data, ./uploads:/uploads, /anonymous, {HOST_PATH}:/host"
COMPOSE_FILE = """\
name: {name}
services:
  db:
    image: busybox
    command: sh /acks/writer {name} {targets}
    restart: always
    environment: {{VERSION: "{version}"}}
    volumes: [{mounts}, {{type: bind, source: {acks}, target: /acks, x-shared: true}}]
    deploy:
      labels: {{swarm.anonymous-volumes: wait}}
      placement: {{constraints: [node.role == worker]}}
      update_config: {{monitor: 0s}}
      rollback_config: {{monitor: 0s}}
volumes:
  data: {{{standby}}}
"""

# The advice that the operator follows, best first, with the seconds for which it must have stood. Advice that gives up
# writes must not be taken before the nodes have had time to report their data.
ADVICE = [("adopt", 0), ("move", 1), ("promote", 3), ("restore", 3)]


def replace_tree(path, source):
    shutil.rmtree(path, ignore_errors=True)
    subprocess.run(["cp", "-a", source, path], check=True)


class Scenario:
    def __init__(self, lab, seed, kinds):
        self.lab, self.kinds = lab, kinds
        self.seed = seed
        self.kind_random = random.Random(seed)
        self.steps = []
        (lab.work_dir / "acks").mkdir()
        (lab.work_dir / "acks/writer").write_text(WRITER)
        (lab.work_dir / "password").write_text("a password for the backups\n")
        self.uploads = Place("/uploads", "projects/shop/files/uploads.kept-*", "shop:./uploads")
        self.shop = Application(lab, "shop", [
            Place("/data", "volumes/shop_data.kept-*/_data", "shop_data"), self.uploads,
            Place("/anonymous", "volumes/anon-*.kept-*/_data", "anon-"),
            Place("/host", f"projects/shop/host{HOST_PATH}.kept-*", f"shop:{HOST_PATH}")])
        self.blog = Application(lab, "blog", [Place("/posts", "volumes/blog_data.kept-*/_data", "blog_data")])
        self.disk_copies = {}  # node -> its ID and its applications when its disk was copied
        # The first checkout has the photos. The fresh one has what git tracks.
        self.first, self.fresh = lab.work_dir / "first/shop", lab.work_dir / "fresh/shop"
        self.version, self.has_standby, self.photos = 0, False, []
        self.is_deployed = self.has_target = False  # as the managers remember it
        self.snapshots, self.cluster_backups = [], []
        self.advice_seen = {}  # application -> (command, when it was first given)

    # ---- the run ----

    def summary(self):
        return f"{len(self.shop.places[0].times)} writes"

    def run(self, n_steps):
        self.lab.run("up", "--nodes", 1 + len(WORKERS), "--managers", 1)
        self.take_step("set-up")
        for _ in range(n_steps):
            # One step in three brings a removed shop back, so that most steps find it running.
            ups = [kind for kind in ("up", "up-fresh") if kind in self.kinds]
            kinds = [kind for kind in self.kinds if (self.is_deployed or not KINDS[kind][1]) and
                     (kind != "restore" or self.snapshots)]
            if not self.is_deployed and ups and self.kind_random.random() < 1 / 3:
                kinds = ups
            self.take_step(self.kind_random.choices(kinds, [KINDS[kind][0] for kind in kinds])[0])
        if not self.is_deployed:  # or else the last steps would go unchecked
            self.take_step("up")

    def take_step(self, kind):
        self.random = random.Random(f"{self.seed}.{len(self.steps)}")
        self.steps.append(kind)
        self.lab.log(f"== step {len(self.steps) - 1}: {kind}")
        self.blog_may_restart = False
        n_blog_runs = len(self.blog.runs)
        getattr(self, "step_" + kind.replace("-", "_"))()
        self.check()
        if self.has_standby and self.is_deployed:
            self.take_over()
        if len(self.blog.runs) != n_blog_runs and not self.blog_may_restart:
            raise Failure("the blog was restarted, although no command named it or its node")

    def note(self, detail):
        self.steps[-1] += f", {detail}"

    # ---- checks, and following advice ----

    def applications(self):
        return [self.blog, self.shop] if self.is_deployed else [self.blog]

    def check(self):
        """Waits until each application writes and has all it owes, and until what was given up is kept."""
        since = uptime()
        for app in self.applications():
            self.wait_until_writing(app, since)
        for place in self.shop.places:
            for _ in polls(lambda: place.describe_unkept(self.lab.state_dir)):
                if place.describe_unkept(self.lab.state_dir) is None:
                    break

    def explain(self, app):
        return self.lab.query("explain", app.service)

    def wait_until_writing(self, app, since):
        for elapsed in polls(lambda: f"{app.service} does not write, and no advice helps:\n{self.explain(app)}"):
            if app.check_if_writing(since):
                return
            if elapsed > 0.5:
                self.follow_advice(app)

    def find_advice(self, app):
        """Returns the best command that `explain` gives, and how long to wait before taking it."""
        text = self.explain(app)
        # Restored managers may bring back a service from before `down`, whose anonymous volume is gone.
        forgotten = re.search(r"swarmctl volume forget (anon-([^-]+)-\d+)", text)
        if forgotten and forgotten[2] != app.service_id and "run: swarmctl volume adopt" not in text:
            return text, ("volume", "forget", forgotten[1]), 3
        if app is self.shop and "has later writes" in text:
            return text, ("volume", "promote"), 0
        for verb, patience_s in ADVICE:
            match = re.search(rf"swarmctl (volume {verb} [^\n\"()]*?)(\. |\.?$|[\"),;])", text, re.MULTILINE)
            if match:
                return text, tuple(shlex.split(match[1])), patience_s
        apart = re.search(r'"(\S+)" and its [a-z ]+ "(\S+)" are on different nodes: run "swarmctl volume move"', text)
        if apart:
            home = re.search(rf"^data: .*{re.escape(apart[1])}\b.*? on (n\d)", text, re.MULTILINE)
            return text, ("volume", "move", apart[2], home[1]) if home else None, 1
        return text, ("up",) if "deploy the stack again" in text else None, 0

    def follow_advice(self, app):
        text, command, patience_s = self.find_advice(app)
        if self.advice_seen.get(app, (None,))[0] != command:
            self.advice_seen[app] = (command, uptime())
        if command is None or uptime() < self.advice_seen[app][1] + patience_s:
            return
        del self.advice_seen[app]
        self.lab.log(text)
        self.note(f"advice: {' '.join(command)}")
        if app is self.blog and command[:2] != ("volume", "adopt"):
            raise Failure(f"the blog has lost nothing, but must give up writes to go on:\n{text}")
        if command == ("up",):
            self.lab.run("laptop", "stack", "deploy", "--rules", "compose", "--detach", "-c", "compose.yml", "shop",
                         cwd=self.fresh)
        elif command[1] == "promote":
            self.promote()
        elif command[1] == "restore":
            self.restore(self.snapshots[-1])
        else:
            # Data that is spread over several nodes takes one piece of advice after another.
            self.try_command("(?s)swarmctl volume (adopt|move|forget).*timed out waiting",
                             *command, *(["--yes"] if command[1] == "adopt" else []), attended=False)

    def attend(self, elapsed):
        """While a command waits for the shop, the operator asks why in another terminal."""
        if elapsed > 1:
            self.follow_advice(self.shop)

    # ---- deploys ----

    def write_project(self, directory, app, mounts, version=0, has_standby=False):
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "compose.yml").write_text(COMPOSE_FILE.format(
            name=app.name, targets=" ".join(place.target for place in app.places), mounts=mounts, version=version,
            acks=app.acks.parent, standby="x-standby: {every: 2s}" if has_standby else ""))

    def write_checkouts(self):
        for checkout in self.first, self.fresh:
            self.write_project(checkout, self.shop, SHOP_MOUNTS, self.version, self.has_standby)
            (checkout / "uploads").mkdir(exist_ok=True)
            (checkout / "uploads/.gitkeep").touch()
        for photo in self.photos:
            (self.first / "uploads" / photo).write_text(photo + "\n")

    def up(self, checkout):
        status, text = self.lab.run("laptop", "up", "-d", cwd=checkout, meanwhile=self.attend, may_fail=True)
        ends_standby = not self.has_standby and "lost-protection: this ends the standby" in text
        renews_anonymous = not self.is_deployed and "starts empty at /anonymous" in text  # as Compose does after `down`
        if status == 7 and (ends_standby or renews_anonymous):
            status, text = self.lab.run("laptop", "up", "-d", "--yes", cwd=checkout, meanwhile=self.attend, may_fail=True)
        # To adopt the copy of a host path changes the service, which ends the wait of this deploy.
        if status != 0 and not ("another command has changed" in text and "volume adopt" in self.steps[-1]):
            raise Failure(f"up exited with {status}:\n{text}")
        self.is_deployed = True
        for photo in self.photos if checkout == self.first else []:
            if photo not in self.uploads.times:
                self.uploads.acknowledge(photo, uptime())

    def step_set_up(self):
        self.node_ids = self.lab.ready_nodes()
        self.write_project(self.lab.work_dir / "blog", self.blog, "data:/posts")
        self.lab.run("laptop", "up", "-d", cwd=self.lab.work_dir / "blog")
        self.blog_may_restart = True
        self.photos = ["photo-0", "photo-1", "photo-2"]
        self.has_standby = self.random.random() < 0.5
        self.write_checkouts()
        # The managers' first backup may be older than the shop.
        is_backup_older = self.random.random() < 0.3
        if is_backup_older:
            self.note("managers backed up before the shop")
            self.step_cluster_backup()
        self.up(self.first)
        if not is_backup_older:
            self.step_cluster_backup()
        self.note("standby" if self.has_standby else "no standby")

    def step_up(self):
        self.up(self.first)

    def step_up_fresh(self):
        self.up(self.fresh)

    def step_edit(self):
        edit = self.random.choice(["variable", "photo", "standby"])
        if edit == "variable":
            self.version += 1
        elif edit == "photo":
            self.photos.append(f"photo-{len(self.photos)}")
        else:
            self.has_standby = not self.has_standby
            edit = "standby" if self.has_standby else "no standby"
        self.note(edit)
        self.write_checkouts()
        self.up(self.first)

    def step_down(self):
        self.lab.run("laptop", "down", cwd=self.first)
        self.is_deployed = False

    def try_command(self, refusal, *args, node=MANAGER, attended=True):
        """Runs a command that may be refused, but only with a message that matches."""
        status, text = self.lab.ctl(*args, node=node, may_fail=True, meanwhile=self.attend if attended else None)
        if status != 0 and not re.search(refusal, text):
            raise Failure(f"{shlex.join(args)} exited with {status}:\n{text}")
        if status != 0:
            self.note("refused")
        return text

    def step_rollback(self):
        self.try_command("no earlier generation", "stack", "rollback", "shop")

    # ---- volumes ----

    def take_over(self):
        """The shop writes to a host path until the operator first wants a copy of its data elsewhere."""
        rows = self.lab.query("stack", "data", "shop", "--format", "{{.Name}} {{.UsedBy}}")
        if re.search(rf"^{HOST_PATH} shop_db", rows, re.MULTILINE):
            self.note("take-over")
            self.lab.ctl("volume", "take-over", HOST_PATH)
            self.check()

    def move(self, node):
        self.take_over()
        self.note(f"to {node}")
        # A move is called off if the node notices the first write to the seeded directory meanwhile.
        if "stay unchanged" in self.try_command("begun to use another volume", "volume", "move", "shop_data", node):
            self.lab.ctl("volume", "move", "shop_data", node)

    def step_move(self):
        home = self.shop.node()
        self.move(self.random.choice([node for node in WORKERS if node != home]))

    def allow_loss(self, survivors):
        self.shop.read_acks()
        for place, writes in zip(self.shop.places, survivors):
            place.allow_loss(writes & place.times.keys())  # a write may be on disk, but not acknowledged

    def promote(self):
        text = self.try_command("no complete standby", "volume", "promote", "--yes", "shop_data")
        announced = re.search(r"lacks all writes after (\S+ \S+) UTC", text)
        if announced:
            instant = calendar.timegm(time.strptime(announced[1], "%Y-%m-%d %H:%M:%S")) - time.time() + uptime()
            self.shop.read_acks()
            self.allow_loss([place.owed(before=instant) for place in self.shop.places])

    def step_promote(self):
        self.promote()
        if any(place.survivors is not None for place in self.shop.places):
            raise Failure("a promotion gave up writes, although the volume's node is up")

    def create_target(self):
        if not self.has_target:
            self.lab.ctl("backup-target", "create", "offsite", self.lab.work_dir / "repository",
                         "--password-file", "password")
            self.has_target = True

    def step_backup(self):
        self.take_over()
        self.create_target()
        self.shop.read_acks()
        writes = [place.owed() for place in self.shop.places]
        _, text = self.lab.ctl("volume", "backup", "shop_data", "--to", "offsite")
        self.snapshots.append(SimpleNamespace(id=re.search(r"Snapshot (\w+)", text)[1], writes=writes,
                                              step=len(self.steps) - 1))

    def restore(self, snapshot):
        self.create_target()
        self.note(f"the backup of step {snapshot.step}")
        # Without --yes: the backup holds all of the shop's data and nothing else, so there is nothing to ask.
        _, text = self.lab.ctl("volume", "restore", "shop_data", "--from", "offsite", "--snapshot", snapshot.id)
        if re.search(r"\bkept\b", text):
            self.allow_loss(snapshot.writes)

    def step_restore(self):
        self.restore(self.random.choice(self.snapshots))

    def step_put_back(self):
        """Undoes an earlier restore or promotion."""
        kept = [place.kept_writes(self.lab.state_dir) for place in self.shop.places]
        # A host that was retired also keeps its old copies of kept data, as NAME.kept-2.kept-1.
        data = [path for path in kept[0] if path.parent.name.count(".kept-") == 1]
        if not data:
            self.note("nothing is kept")
            return
        path = self.random.choice(sorted(data))
        node, name = path.relative_to(self.lab.state_dir).parts[0], path.parent.name
        self.note(f"{name} on {node}")
        if name not in self.lab.query("volume", "ls", "-q").split():
            raise Failure(f"volume ls does not list {name}")
        # If the node has kept only some of the members, the rest must follow, as the next check will be advised.
        text = self.try_command("(?s)will wait until you run.*on different nodes",
                                "volume", "adopt", "shop_data", node, "--from", name, "--yes")
        # The other places come back with the volume if the command says so. Otherwise they must lose nothing.
        self.shop.read_acks()
        for place, copies in zip(self.shop.places, kept):
            for said in re.findall(rf"^({re.escape(place.name_prefix)}\S*) on \w+ becomes", text, re.MULTILINE):
                writes, = (writes for path, writes in copies.items() if {node, said.split("/")[-1]} <= set(path.parts))
                place.allow_loss(writes & place.times.keys())

    def step_prune(self):
        self.lab.ctl("volume", "prune")
        if self.is_deployed:  # otherwise this command does name the shop's volume
            socket = self.lab.run_dir / MANAGER / "run/docker.sock"
            self.lab.run("exec", MANAGER, "curl", "-fsS", "--unix-socket", socket,
                         "--url-query", 'filters={"all":["true"]}', "-X", "POST", "http://docker/volumes/prune")

    def step_one_off(self):
        if self.shop.node() != self.blog.node():
            self.move(self.blog.node())
        self.lab.ctl("run", "--rm", "--mount", "src=shop_data,dst=/shop,ro", "--mount", "src=blog_data,dst=/blog,ro",
                     "busybox", "du", "/shop/data.log", "/blog/posts.log")

    # ---- nodes ----

    def pick_worker(self):
        """Prefers the shop's node. The blog is restarted if its own node is picked."""
        home = self.shop.node() if self.is_deployed else None
        node = home if home and self.random.random() < 0.7 else self.random.choice(WORKERS)
        self.blog_may_restart = node == self.blog.node()
        self.note(node + (" (the shop's)" if node == home else "") + (" (the blog's)" if self.blog_may_restart else ""))
        return node

    def join(self, node):
        token = self.lab.query("join-token", "-q", "worker")
        self.lab.ctl("join", "--skip-check", "clock", "--token", token, "--advertise-addr", f"192.168.77.{node[1:]}",
                     "192.168.77.1:2377", node=node)
        known_ids = {backup.node_ids[node] for backup in self.cluster_backups} | {self.node_ids[node]}
        for _ in polls(lambda: f"{node} has not become ready as a new node: {self.lab.entries()}"):
            new_ids = [node_id for node_id, name, is_ready in self.lab.entries()
                       if name == node and is_ready and node_id not in known_ids]
            if new_ids:
                self.node_ids[node] = new_ids[0]
                return

    def remove_old_entries(self):
        """Removes the entries of hosts that have joined again, either before their data is adopted or after."""
        if self.random.random() < 0.5:
            self.check()
        else:
            self.note("node rm at once")
        for node_id, name, _ in self.lab.entries():
            if name in WORKERS and node_id != self.node_ids[name]:
                self.lab.ctl("node", "rm", "--force", node_id)

    def step_rejoin(self):
        node = self.pick_worker()
        volumes = [f"{app.name}_data" for app in self.applications() if app.node() == node]
        status, text = self.lab.ctl("leave", node=node, may_fail=True)
        if any(volume not in text for volume in volumes):
            raise Failure(f"leave did not name {volumes}:\n{text}")
        if status != 0:
            self.lab.ctl("leave", "--force", node=node)
        self.join(node)
        self.remove_old_entries()

    def step_kill(self):
        node = self.pick_worker()
        waiting = [app for app in self.applications() if app.node() == node]
        self.lab.run("kill", node, "all")
        if waiting and self.random.random() < 0.7:
            self.note("stays down")
            for app in waiting:
                for _ in polls(lambda: f"explain does not name {node} and a way out:\n{self.explain(app)}"):
                    if re.search(rf"\b{node}\b.*swarmctl volume", self.explain(app), re.DOTALL):
                        break
            # The operator goes on from a standby or a backup if there is one, and otherwise waits for the node.
            if self.shop in waiting and self.find_advice(self.shop)[1] is not None:
                self.advice_seen[self.shop] = (self.find_advice(self.shop)[1], 0)
                self.follow_advice(self.shop)
                self.wait_until_writing(self.shop, uptime())
        self.lab.run("reboot", node)
        self.lab.wait_until_ready(WORKERS)

    def step_retire(self):
        """Retires a worker, and lets its host join again, with the old copies that its disk still has."""
        node = self.pick_worker()
        if self.is_deployed and self.shop.node() == node:
            self.take_over()
        if "has been retired" in self.try_command("would be stranded", "node", "retire", "--yes", node):
            self.check()
            self.lab.ctl("leave", "--force", node=node, may_fail=True)  # it may have left by itself
            self.join(node)

    def disk_of(self, node):
        """Pairs each directory that outlasts a reboot with the place for its copy."""
        copy = self.lab.work_dir / "disks" / node
        copy.mkdir(parents=True, exist_ok=True)
        return [(self.lab.state_dir / node, copy / "state"), (self.lab.state_dir / "srv" / node, copy / "srv")]

    def copy_disk(self, node, names):
        self.lab.run("kill", node, "all")
        for directory, copy in self.disk_of(node):
            replace_tree(copy, directory)
        self.disk_copies[node] = SimpleNamespace(node_id=self.node_ids[node], names=names, step=len(self.steps) - 1)
        self.lab.run("reboot", node)
        self.lab.wait_until_ready(WORKERS)
        self.check()
        time.sleep(3)  # for writes that the copy lacks, and a standby has

    def step_old_disk(self):
        """Restores a node from a copy of its disk. Only the writes that no other disk has may be lost."""
        node = self.pick_worker()
        names = {row for app in self.applications() for row in
                 self.lab.query("stack", "data", app.name, "--format", "{{.Node}} {{.Name}}").splitlines()
                 if row.startswith(node)}
        old = self.disk_copies.get(node)
        # A copy that lacks a volume altogether is a lost disk, after which only `volume forget` may be left.
        if old is None or old.node_id != self.node_ids[node] or not names <= old.names:
            self.copy_disk(node, names)
        self.note(f"the copy of step {self.disk_copies[node].step}")
        self.lab.run("kill", node, "all")
        for directory, copy in self.disk_of(node):
            replace_tree(directory, copy)
        for app in self.applications():
            app.read_acks()
            for place in app.places:
                place.keep_only(place.writes_on_disks(self.lab.state_dir))
        self.lab.run("reboot", node)
        self.lab.wait_until_ready(WORKERS)

    def step_cluster_backup(self):
        path = self.lab.work_dir / f"cluster-{len(self.cluster_backups)}.backup"
        self.lab.ctl("cluster", "backup", "--passphrase-file", "password", path)
        self.cluster_backups.append(SimpleNamespace(path=path, step=len(self.steps) - 1, node_ids=dict(self.node_ids),
                                                    is_deployed=self.is_deployed, has_target=self.has_target))

    def step_restore_managers(self):
        backup = self.random.choice(self.cluster_backups)
        self.note(f"the backup of step {backup.step}")
        self.blog_may_restart = True  # the managers may remember an earlier task of it
        self.lab.run("kill", MANAGER, "all")
        for path in (self.lab.state_dir / MANAGER).iterdir():  # a new machine with the old address
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        self.lab.run("reboot", MANAGER)
        self.lab.ctl("init", "--skip-check", "clock", "--from-backup", backup.path, "--passphrase-file", "password",
                     "--advertise-addr", "192.168.77.1")
        self.is_deployed, self.has_target = backup.is_deployed, backup.has_target
        # The restored managers don't know the nodes that have joined since.
        for node in WORKERS:
            if self.node_ids[node] != backup.node_ids[node]:
                self.note(f"{node} joins again")
                self.try_command("not in a cluster", "leave", "--force", node=node, attended=False)
                self.join(node)
        self.wait_for_sessions()
        self.remove_old_entries()

    def wait_for_sessions(self):
        """Restored managers list a node as ready before it has found them, so this also asks the node itself."""
        for node in WORKERS:
            for _ in polls(lambda: f"{node} has not found the restored manager"):
                if re.search(r"\battached\b", self.lab.ctl("info", node=node, may_fail=True, quiet=True)[1], re.I):
                    break
        self.lab.wait_until_ready(WORKERS)
