"""Tests the pure parts of the generator: drawing, rendering, normalizing, classifying, judging and shrinking."""
import collections
import json
import pathlib
import signal
import tempfile
import unittest

from compare import load_excused_kinds
from lives import facts, model
from lives.draw import OTHER_COUNTS, STEPS, Author, draw_life, read_counts
from lives.facts import Process
from lives.ledger import Ledger, Step, Verdict
from lives.model import Life
from lives.rounds import describe_coverage, is_recorded
from lives.shrink import only_services, shrink

LIVES = [draw_life(seed) for seed in range(1, 201)]
LAPTOP = {facts.IS_FROM_LAPTOP: True}


def versions_of(life: Life) -> list[model.Services]:
    versions = [life.services]
    for step in filter(model.is_edit, life.steps):
        versions.append(model.apply_edit(versions[-1], step))
    return versions


class Drawing(unittest.TestCase):
    def test_a_seed_gives_one_life(self) -> None:
        self.assertEqual(draw_life(7), LIVES[6])
        self.assertEqual(len({life.text() for life in LIVES}), len(LIVES))

    def test_a_life_has_its_size_and_a_shared_network(self) -> None:
        for life in LIVES:
            self.assertLessEqual({len(services) for services in versions_of(life)}, {2, 3, 4})
            self.assertIn(sum(step.startswith(("compose", "exit", "reboot")) for step in life.steps), (STEPS, STEPS + 1))
            self.assertIn("edge", [name for service in life.services.values() for name in service.get("networks", {})])

    def test_all_kinds_of_step_are_drawn(self) -> None:
        verbs = {model.verb_of(step) for life in LIVES for step in life.steps}
        self.assertEqual(verbs, set("set unset add remove rename neighbor tag write exit reboot up down stop start restart kill "
                                    "rm create pull pause unpause scale run".split()))

    def test_keys_are_the_schemas_and_follow_their_weights(self) -> None:
        self.assertLessEqual(set(Author(1).keys), {*read_counts(), *OTHER_COUNTS})
        edited = collections.Counter(step.split()[2] for life in LIVES for step in life.steps if step.startswith("set "))
        self.assertGreater(edited["volumes"], 2 * edited["networks"])
        self.assertGreater(edited["networks"], edited["tty"])

    def test_every_version_refers_only_to_earlier_services_and_mounts_a_path_once(self) -> None:
        for services in (version for life in LIVES for version in versions_of(life)):
            rendered = model.render(services)["services"]
            for index, service in enumerate(rendered.values()):
                self.assertLessEqual(set(model.dependencies_of(service)), set(list(rendered)[:index]))
                targets = [model.target_of(mount) for mount in service["volumes"]] + service.get("tmpfs", [])
                self.assertEqual(len(set(targets)), len(targets))
                self.assertLessEqual(set(targets), {*model.PATHS, *model.READ_FILES, "/conf", "/runner"})

    def test_a_round_meets_what_real_projects_use(self) -> None:
        features = ['"build"', model.MOUNTS_FILES, "${HOST}", model.MIGRATES, model.OVERRIDES, "write .env", "write " + model.CONF_FILE,
                    "write " + model.VERSION_FILE, json.dumps(model.SLOW_CHECK), model.PATH_NOT_IN_IMAGE, model.MISSING_IMAGE,
                    model.FAILING_BUILD, model.TAKEN_PORT, model.UNHEALTHY]
        for feature in features:
            self.assertGreaterEqual(sum(feature in life.text() for life in LIVES), len(LIVES) * 0.04, feature)
        self.assertTrue(any(model.FAILING_MIGRATION in life.text() for life in LIVES))

    def test_a_bad_release_is_deployed_once_and_taken_back(self) -> None:
        for life in LIVES:
            for index, step in enumerate(life.steps):
                if step.startswith("set ") and model.FLAW in step:
                    self.assertEqual([model.verb_of(later) for later in life.steps[index + 1:index + 4]], ["up", "unset", "up"])

    def test_the_override_file_has_the_drawn_values_and_the_base_has_others(self) -> None:
        file = model.render({"web": {model.OVERRIDES: True, "user": "70", "volumes": ["one:/data"]}, "db": {}})
        base, override = (part["services"] for part in model.split_override(file))
        self.assertEqual(override, {"web": {"image": model.IMAGE_PREFIX + "1", "user": "70", "environment": {"SERVICE": "web"},
                                            "volumes": ["one:/data"]}})
        self.assertEqual((base["web"]["user"], base["web"]["volumes"][0]), ("9", "./overridden:/data"))
        self.assertEqual(base["db"], file["services"]["db"])

    def test_a_migration_is_awaited_and_never_restarted(self) -> None:
        services = model.render({"migrate": {model.MIGRATES: True, "restart": "always"}, "web": {"depends_on": {"migrate": {}}}})["services"]
        self.assertNotIn("restart", services["migrate"])
        self.assertEqual(services["web"]["depends_on"], {"migrate": {"condition": "service_completed_successfully"}})

    def test_a_rename_keeps_the_order_and_the_references(self) -> None:
        services = {"db": {}, "web": {"depends_on": {"db": {}}, "network_mode": "service:db"}}
        self.assertEqual(json.dumps(model.apply_edit(services, "rename db sql")),
                         json.dumps({"sql": {}, "web": {"depends_on": {"sql": {}}, "network_mode": "service:sql"}}))
        self.assertEqual(model.apply_edit(services, "set gone user 1"), services)


class Normalizing(unittest.TestCase):
    def test_a_made_up_host_name_is_known_by_its_first_step(self) -> None:
        living = [Process(1, "db", 0, hostname="0123456789ab"), Process(2, "web", 0, hostname="ba9876543210"),
                  Process(3, "mq", 0, hostname="alpha")]
        labels = facts.label_hostnames(living, {"0123456789ab": "new in step 2"}, 5)
        state = facts.describe_state(living, labels, "10.200.0")
        self.assertEqual([state[f"{name} hostname"] for name in ("db", "web", "mq")], ["new in step 2", "new in step 5", "alpha"])

    def test_only_living_writers_and_fixed_addresses_count(self) -> None:
        listings = {"/data": "70:70 web.3.data=0 .by1=0 db.2.db=70 .by2=0 .by9=0", "/files": "0:0"}
        living = [Process(1, "db", 0, listings=listings, addresses={"10.200.0.5", "172.20.0.2"}),
                  Process(2, "web", 0, is_paused=True)]
        self.assertEqual(facts.describe_state(living, {}, "10.200.0"),
                         {"db running": "1", "db address": ".5", "db finds /data": "db.2.db=70 web.3.data=0",
                          "db owner /data": "70:70", "db writers /data": "1 more", "web running": "1", "web paused": "yes"})

    def test_a_name_shows_who_answers_unless_it_is_an_alias(self) -> None:
        process = Process(1, "db", 0, reached={"web": "web", "box2": "web", "alias3": "api", "mail": ""})
        self.assertEqual(facts.describe_state([process], {}, "10.200.0")["db reaches"], "alias3 box2=web web")

    def test_container_names_lose_the_project_and_the_random_part(self) -> None:
        self.assertEqual(facts.describe_containers("web life3-web-run-5f3a running\nweb life3-web-1 exited", "life3"),
                         {"web containers": "web-1 exited, web-run running"})

    def test_an_overlap_is_a_start_before_the_old_process_is_signaled(self) -> None:
        old = Process(1, "web", 1, [(12, signal.SIGTERM)], is_alive=False)
        self.assertEqual(facts.describe_events("up", {}, {1}, [old, Process(2, "web", 13)], 10), {"web events": "SIGTERM start"})
        self.assertIn("web overlap", facts.describe_events("up", {}, {1}, [old, Process(2, "web", 11)], 10))

    def test_order_counts_only_where_compose_promises_it(self) -> None:
        services = {"db": {}, "web": {"depends_on": {"db": {}}}}
        early = [Process(1, "web", 11), Process(2, "db", 12)]
        self.assertEqual(facts.describe_order("up", services, early, []), {"web order": "does not respect db"})
        self.assertEqual(facts.describe_order("reboot", services, early, []), {})
        ended = [Process(1, "web", 1, [(11, signal.SIGTERM)]), Process(2, "db", 1, [(12, signal.SIGTERM)])]
        self.assertEqual(facts.describe_order("stop", services, [], ended), {})
        ended[0].signals = [(13, signal.SIGTERM)]
        self.assertEqual(facts.describe_order("stop", services, [], ended), {"web order": "does not respect db"})

    def test_a_dependent_must_wait_for_a_slow_check_and_for_the_end_of_a_migration(self) -> None:
        def is_early(condition: str, dependency: Process, started: float) -> bool:
            services = {"db": {"healthcheck": {"test": model.SLOW_CHECK}}, "web": {"depends_on": {"db": {"condition": condition}}}}
            return bool(facts.describe_order("up", services, [dependency, Process(2, "web", started)], []))

        server, migration = Process(1, "db", 10), Process(1, "db", 10, is_migration=True, completed=15)
        self.assertEqual([is_early("service_started", server, 11), is_early("service_healthy", server, 11),
                          is_early("service_healthy", server, 13)], [False, True, False])
        self.assertEqual([is_early("service_completed_successfully", migration, time) for time in (14, 16)], [True, False])

    def test_ports_and_contents_are_facts_of_the_service_that_has_them(self) -> None:
        self.assertEqual(facts.describe_ports({"03": "web", "02": "web", "04": ""}), {"web answers": "02 03"})
        process = Process(1, "web", 0, contents={"/version": "v2", "/zone": ""}, listings={model.PATH_NOT_IN_IMAGE: ""})
        self.assertEqual(facts.describe_state([process], {}, "10.200.0"), {"web running": "1", "web reads": "/version=v2"})

    def test_an_answer_has_the_changes_and_gives_back_the_facts(self) -> None:
        before = {"db running": "1", "db events": "start", "db release": "1", "web running": "1"}
        after = {"db running": "1", "db events": "start", "db release": "2"}
        self.assertEqual(facts.to_answer(before, after), ["db events: start", "db release: 2", "web running: -"])
        self.assertEqual(facts.from_answer(before, facts.to_answer(before, after)), after)


class Classifying(unittest.TestCase):
    def kinds(self, dockers: facts.Facts, ours: facts.Facts, step: str, service: model.Service) -> list[str]:
        return [difference.kind for difference in facts.compare(dockers, ours, step, 4, {"web": service}, set())]

    def test_lost_data_is_named_even_beside_its_cause(self) -> None:
        dockers = {"web release": "1", "web finds /data": "web.2.data=0", "web hostname": "new in step 2"}
        ours = {"web release": "1", "web events": "SIGTERM start", "web hostname": "new in step 4"}
        found = facts.compare(dockers, ours, "compose up -d", 4, {}, set())
        self.assertEqual([(one.kind, one.is_about_data()) for one in found], [("events after up", False), ("finds after up", True)])

    def test_the_write_of_a_program_that_never_started_is_no_lost_data(self) -> None:
        dockers = {"web release": "1", "web events": "SIGTERM start", "web finds /data": "web.2.data=0 web.4.data=0"}
        ours = {"web release": "1", "web finds /data": "web.2.data=0"}
        self.assertEqual(self.kinds(dockers, ours, "compose up -d", {}), ["events after up"])

    def test_an_overlap_is_excused_only_behind_a_port_and_without_data(self) -> None:
        ours = {"web overlap": "old and new ran together"}
        self.assertEqual(self.kinds({}, ours, "compose up", {"ports": ["80"]}), [facts.OVERLAP_BEHIND_PORT])
        self.assertEqual(self.kinds({}, ours, "compose up", {}), ["overlap after up"])
        self.assertEqual(self.kinds({}, ours, "compose up", {"ports": ["80"], "volumes": ["one:/data"]}), ["overlap after up"])

    def test_others_files_in_a_read_only_mount_are_not_the_services_data(self) -> None:
        writers = {"web writers /data": "1 more"}
        ours = writers | {"web overlap": "old and new ran together"}
        self.assertEqual(self.kinds(writers, ours, "compose up", {"ports": ["80"], "volumes": ["one:/data:ro"]}),
                         [facts.OVERLAP_BEHIND_PORT])
        self.assertEqual(self.kinds(writers, ours, "compose up", {"ports": ["80"]}), ["overlap after up"])

    def test_a_folders_owner_is_excused_only_if_no_file_is_lost(self) -> None:
        ours = {"web owner /db": "70:70"}
        service = {"user": "70", "volumes": ["./here:/db"]}
        self.assertEqual(self.kinds({}, ours, "compose up", service), [facts.FOLDER_FOR_USER])
        self.assertEqual(self.kinds({}, ours, "compose up", service | {"volumes": ["one:/db"]}), ["owner after up"])
        self.assertEqual(self.kinds({"web finds /db": "web.2.db=0"}, ours, "compose up", service), ["finds after up", "owner after up"])

    def test_older_files_are_excused_only_in_an_anonymous_volume_that_compose_has_dropped(self) -> None:
        dockers = {"web events": "SIGTERM start", "web finds /db": "web.4.db=0"}
        ours = dockers | {"web finds /db": "web.2.db=0 web.4.db=0"}
        marks: model.Services = {}
        facts.mark_services(marks, "compose up -d", {"web finds /db": "web.2.db=0"}, {"web finds /db": "web.3.db=0"})
        self.assertEqual(self.kinds(dockers, ours, "compose up -d", marks["web"]), [facts.VOLUME_RETURNS])
        self.assertEqual(self.kinds(dockers, ours, "compose up -d -V", marks["web"]), ["finds after up"])
        self.assertEqual(self.kinds(dockers, ours, "compose up -d", {}), ["finds after up"])
        facts.mark_services(marks, "compose scale db=0", {"db running": "1"}, {})
        self.assertEqual(self.kinds(dockers, ours, "compose up -d", marks["db"]), [facts.VOLUME_RETURNS])
        self.assertEqual(self.kinds(dockers, ours, "compose scale db=0", {}), [facts.SCALE_KEEPS_VOLUMES])
        self.assertEqual(self.kinds(ours, dockers, "compose scale db=0", {}), ["finds after scale"])

    def test_a_start_that_docker_omits_is_excused_only_after_a_signal_or_for_a_sidecar(self) -> None:
        ours, always = {"web events": "start"}, {"restart": "always"}
        marks: model.Services = {}
        facts.mark_services(marks, "compose kill -s HUP", {}, {"web events": "SIGHUP"})
        self.assertEqual(self.kinds({}, ours, "reboot", always | marks["web"]), [facts.SIGNAL_IS_NO_STOP])
        facts.mark_services(marks, "compose restart", {}, {"web events": "SIGTERM start"})
        self.assertEqual(self.kinds({}, ours, "reboot", always | marks["web"]), ["events after reboot"])
        sidecar = always | {"network_mode": "service:vpn"}
        self.assertEqual(self.kinds({}, ours, "reboot", sidecar), [facts.SIDECAR_RETURNS])
        self.assertEqual(self.kinds(ours, {}, "reboot", sidecar), ["events after reboot"])

    def test_only_swarmctls_scale_may_leave_an_edit_unapplied(self) -> None:
        dockers = {"web events": "SIGTERM start"}
        self.assertEqual(self.kinds(dockers, {}, "compose scale db=0", {facts.IS_FROM_LAPTOP: True}), [facts.SCALE_ONLY_SCALES])
        self.assertEqual(self.kinds(dockers, {}, "compose scale db=0", {}), ["events after scale"])

    def test_a_restart_is_excused_only_without_a_policy_and_only_for_swarmctl(self) -> None:
        ours = {"web events": "start"}
        self.assertEqual(self.kinds({}, ours, "reboot", LAPTOP), [facts.RESTART_WITHOUT_POLICY])
        self.assertEqual(self.kinds({}, ours, "reboot", {}), ["events after reboot"])
        self.assertEqual(self.kinds({}, ours, "reboot", LAPTOP | {"restart": "no"}), ["events after reboot"])
        self.assertEqual(self.kinds({}, ours, "exit web 0", LAPTOP), ["events after exit"])

    def test_only_swarmctl_may_leave_a_finished_service_alone(self) -> None:
        for service, kind in ((LAPTOP, facts.FINISHED_STAYS), ({}, "events after up")):
            found = facts.compare({"web events": "start"}, {}, "compose up -d", 4, {"web": service}, {"web"})
            self.assertEqual([one.kind for one in found], [kind])

    def test_a_migration_may_be_skipped_only_if_its_version_has_run(self) -> None:
        migration, ran = LAPTOP | {model.MIGRATES: True}, {"web migrated": "release 1"}
        self.assertEqual(self.kinds(ran | {"web events": "end start"}, ran, "compose up -d", migration), [facts.FINISHED_STAYS])
        self.assertEqual(self.kinds({"web migrated": "release 2", "web events": "end start"}, ran, "compose up -d", migration),
                         ["events after up"])

    def test_a_migration_may_run_in_a_new_container_and_must_run_if_it_is_named(self) -> None:
        migration, ran = {model.MIGRATES: True}, {"web migrated": "release 1", "web hostname": "new in step 1"}
        again = ran | {"web events": "end start"}
        self.assertEqual(self.kinds(again, again | {"web hostname": "new in step 4"}, "compose up", migration), [facts.MIGRATION_IS_FRESH])
        self.assertEqual(self.kinds(again, ran, "compose restart", migration), [facts.MIGRATION_BY_NAME])
        self.assertEqual(self.kinds(again, ran, "compose restart web", migration), ["events after restart"])
        self.assertEqual(self.kinds(again, ran, "compose up -d", migration), ["events after up"])

    def test_a_volume_is_the_users_only_if_it_is_new_and_the_image_lacks_its_path(self) -> None:
        ours = {"web owner /uploads": "70:70"}
        for mount in ("one:/uploads", "/uploads"):
            self.assertEqual(self.kinds({}, ours, "compose up", {"user": "70", "volumes": [mount]}), [facts.VOLUME_FOR_USER])
        service, old = {"user": "70", "volumes": ["one:/uploads", "two:/data"]}, {"web finds /uploads": "web.2.uploads=0"}
        self.assertEqual(self.kinds(old, old | ours, "compose up", service), ["owner after up"])
        self.assertEqual(self.kinds({}, {"web owner /data": "70:70"}, "compose up", service), ["owner after up"])
        self.assertEqual(self.kinds({}, ours, "compose up", service | {"user": "1000"}), ["owner after up"])

    def test_a_sidecar_is_excused_only_if_docker_leaves_it_while_its_anchor_goes(self) -> None:
        sidecar = {"network_mode": "service:vpn"}
        anchor, stop = {"vpn events": "SIGTERM"}, {"web events": "SIGTERM"}
        self.assertEqual(self.kinds(anchor, anchor | stop, "compose stop", sidecar), [facts.SIDECAR_FOLLOWS])
        self.assertEqual(self.kinds({}, stop, "compose stop", sidecar), ["events after stop"])
        self.assertEqual(self.kinds(anchor | stop, anchor | {"web events": "end"}, "compose stop", sidecar), ["events after stop"])

    def test_a_container_that_stays_is_excused_only_after_an_idle_edit(self) -> None:
        dockers = {"web events": "SIGTERM start"}
        self.assertEqual(self.kinds(dockers, {}, "compose up", {facts.HAS_IDLE_EDIT: True}), [facts.IDLE_EDIT])
        self.assertEqual(self.kinds(dockers, {}, "compose up --force-recreate", {facts.HAS_IDLE_EDIT: True}), ["events after up"])
        self.assertEqual(self.kinds(dockers | {"web release": "2"}, {"web release": "1"}, "compose up", {facts.HAS_IDLE_EDIT: True}),
                         ["events after up"])
        self.assertEqual(self.kinds(dockers, {}, "compose up", {"deploy": {"replicas": 1}}), ["events after up"])

    def test_an_edit_is_idle_only_if_nothing_else_has_changed(self) -> None:
        replicas = {"deploy": {"replicas": 1}}
        self.assertTrue(facts.is_idle_edit({}, replicas))
        self.assertTrue(facts.is_idle_edit({"networks": {"default": {}}}, {}))
        self.assertFalse(facts.is_idle_edit(replicas, replicas))
        self.assertFalse(facts.is_idle_edit({}, replicas | {"tty": True}))
        self.assertFalse(facts.is_idle_edit({}, {"deploy": {"resources": {"limits": {"cpus": "1"}}}}))

    def test_a_volume_is_contested_only_while_it_is_empty_and_nothing_orders_its_users(self) -> None:
        def contested(web: model.Service, found: str = "db.4.data=0", step: str = "compose up -d") -> set[str]:
            dockers = {"db events": "start", "web events": "start", "db finds /data": found}
            return facts.find_contested_volumes(step, 4, dockers, {"db": {"volumes": ["one:/data"]}, "web": web})

        rival = {"volumes": ["one:/db/data"]}
        self.assertEqual(contested(rival), {"one"})
        self.assertEqual(contested(rival, found="db.2.data=0"), set())
        self.assertEqual(contested(rival, step="compose restart"), set())
        self.assertEqual(contested(rival | {"depends_on": {"db": {}}}), set())
        for mount in ("one:/data", "one:/db", "two:/db/data"):
            self.assertEqual(contested({"volumes": [mount]}), set())

    def test_chance_excuses_an_owner_but_no_lost_file(self) -> None:
        web = {"volumes": ["one:/data", "two:/files"], facts.CONTESTED: {"one"}}
        self.assertEqual(self.kinds({}, {"web owner /data": "70:70"}, "compose up", web), [facts.OWNER_BY_CHANCE])
        self.assertEqual(self.kinds({}, {"web owner /files": "70:70"}, "compose up", web), ["owner after up"])
        self.assertEqual(self.kinds({"web finds /data": "web.2.data=0"}, {}, "compose up", web), ["finds after up"])

    def test_finding_more_must_hold_for_each_replica(self) -> None:
        key = "web finds /data"
        self.assertTrue(facts.finds_more(key, {key: "old new | new"}, {key: "old new"}))
        self.assertFalse(facts.finds_more(key, {key: "old new"}, {key: "old new | new"}))
        self.assertFalse(facts.finds_more(key, {key: "old new | new"}, {key: "new"}))

    def test_a_failure_is_excused_only_if_it_is_about_data_on_several_nodes(self) -> None:
        for is_apart, kind in ((True, facts.DATA_STAYS_APART), (False, "status after up")):
            services = {"project": {facts.WAS_REFUSED_AS_APART: is_apart}}
            found = facts.compare({}, {"project status": "failed"}, "compose up -d", 4, services, set())
            self.assertEqual([one.kind for one in found], [kind])

    def test_swarmctls_scale_need_not_start_a_dependency(self) -> None:
        services: model.Services = {"db": {facts.IS_FROM_LAPTOP: True}, "web": {"depends_on": {"db": {}}}}
        for name, kind in (("web", facts.SCALE_ONLY_SCALES), ("db", "events after scale")):
            found = facts.compare({"db events": "start"}, {}, f"compose scale {name}=2", 4, services, set())
            self.assertEqual([one.kind for one in found], [kind])

    def test_only_losing_an_address_is_a_difference(self) -> None:
        kept = {"web keeps": "its addresses"}
        self.assertEqual(self.kinds({}, kept, "compose restart", {}), [])
        self.assertEqual(self.kinds(kept, {}, "compose restart", {}), ["keeps after restart"])

    def test_no_difference_in_data_is_excused(self) -> None:
        self.assertIn(facts.OVERLAP_BEHIND_PORT, load_excused_kinds())
        self.assertEqual([kind for kind in load_excused_kinds() if kind.split()[0] in facts.DATA_ASPECTS], [])


class Judging(unittest.TestCase):
    """In each test, `web` and `db` have run since step 1. They share a volume at /data, and /files is in the container."""

    def setUp(self) -> None:
        self.ledger = Ledger(load_excused_kinds())
        self.number = 0
        self.services: model.Services = {"web": {"volumes": ["one:/data"]}, "db": {"volumes": ["one:/data"]}}
        self.running = {f"{name} {aspect}": value for name in self.services for aspect, value in {
            "running": "1", "release": "1", "containers": f"{name}-1 running", "hostname": "new in step 1", "reaches": "db web",
            "finds /data": "db.1.data=0 web.1.data=0", "finds /files": f"{name}.1.files=0"}.items()}
        self.play("compose up -d", self.running, self.running)

    def judge(self, text: str, dockers: facts.Facts, ours: facts.Facts) -> Verdict:
        return self.ledger.judge(Step(text, self.number + 1, dockers, ours, self.services, set()))

    def kinds(self, text: str, dockers: facts.Facts, ours: facts.Facts) -> set[str]:
        return {difference.kind for difference in self.judge(text, dockers, ours).differences}

    def play(self, text: str, dockers: facts.Facts, ours: facts.Facts) -> Verdict:
        verdict = self.judge(text, dockers, ours)
        self.assertEqual(verdict.differences, [])
        self.ledger = verdict.ledger
        self.number += 1
        return verdict

    def recreated(self, step: int) -> facts.Facts:
        shared = f"db.1.data=0 web.1.data=0 web.{step}.data=0"
        return self.running | {"web events": "SIGTERM start", "web hostname": f"new in step {step}", "web finds /data": shared,
                               "db finds /data": shared, "web finds /files": f"web.{step}.files=0"}

    def stopped(self) -> facts.Facts:
        others = {key: value for key, value in self.running.items() if not key.startswith("web ")}
        return others | {"web events": "SIGTERM", "web containers": "web-1 created", "db reaches": "db"}

    def test_an_excuse_covers_its_step_and_what_it_leaves_behind_but_no_later_step(self) -> None:
        self.services["web"][facts.HAS_IDLE_EDIT] = True
        self.assertEqual(self.play("compose up -d", self.recreated(2), self.running).excused, {facts.IDLE_EDIT})
        del self.services["web"][facts.HAS_IDLE_EDIT]
        dockers = facts.lasting(self.recreated(2))
        verdict = self.play("compose up -d", dockers, self.running)
        self.assertEqual((verdict.excused, verdict.is_partial), (set(), False))
        self.assertIn("events after up", self.kinds("compose up -d", self.recreated(4), self.running))
        self.assertEqual(self.kinds("compose up -d", dockers, self.running | {"db finds /data": "db.1.data=0"}), {"finds after up"})

    def test_replicas_may_differ_in_who_has_run_but_one_must_have_each_file(self) -> None:
        self.services["web"][facts.HAS_IDLE_EDIT] = True
        ours = self.recreated(2) | {"web events": "start", "web finds /files": "web.1.files=0 | web.2.files=0"}
        self.assertEqual(self.kinds("compose up -d", self.recreated(2), ours), set())
        self.assertEqual(self.kinds("compose up -d", self.recreated(2), ours | {"web finds /data": "web.2.data=0 | db.1.data=0"}),
                         {"finds after up"})

    def test_a_deploy_that_fails_only_in_docker_must_keep_the_volumes(self) -> None:
        step, dockers = "compose up -d --remove-orphans", self.running | {"project status": "failed"}
        self.assertIn("status after up", self.kinds(step, dockers, self.recreated(2)))
        self.services["project"] = {facts.HAS_NAME_OF_ORPHAN: True}
        self.assertEqual(self.kinds(step, dockers, self.recreated(2) | {"web finds /data": "web.2.data=0"}), {"finds after up"})
        self.assertTrue(self.play(step, dockers, self.recreated(2)).is_last)

    def test_an_excuse_hides_no_other_difference_in_its_step(self) -> None:
        self.services["web"][facts.HAS_IDLE_EDIT] = True
        self.assertEqual(self.kinds("compose up -d", self.recreated(2), self.running | {"db answers": "02"}), {"answers after up"})

    def test_a_file_with_other_content_is_lost(self) -> None:
        found = self.judge("compose up -d", self.running, self.running | {"db finds /data": "db.1.data=0: web.1.data=0"}).differences
        self.assertEqual([(one.key, one.is_about_data()) for one in found], [("db finds /data", True)])

    def test_a_replacement_may_cost_the_containers_files_but_none_in_a_volume(self) -> None:
        self.services["web"] |= {facts.HAS_EDITED_FILE: True, model.MOUNTS_FILES: ["./conf:/conf:ro"]}
        self.assertEqual(self.kinds("compose up -d", self.running, self.recreated(2) | {"web finds /data": "web.2.data=0"}), {"finds after up"})
        self.assertIn("events after up", self.kinds("compose up -d", self.running | {"web reads": "new"}, self.recreated(2)))
        self.assertEqual(self.play("compose up -d", self.running, self.recreated(2)).excused, {facts.EDITED_FILE_REPLACES})

    def test_a_dependent_may_get_a_new_container_only_behind_a_port(self) -> None:
        self.services["web"] = {"depends_on": {"db": {"restart": True}}}
        restart = {"db events": "SIGTERM start", "web events": "SIGTERM start"}
        ours = self.running | restart | {"web hostname": "new in step 2", "web finds /files": "web.2.files=0",
                                         "web overlap": "old and new ran together"}
        self.assertIn("finds after up", self.kinds("compose up -d", self.running | restart, ours))
        self.services["web"]["ports"] = ["80"]
        self.assertIn(facts.DEPENDENT_IS_REPLACED, self.play("compose up -d", self.running | restart, ours).excused)

    def test_we_may_keep_the_old_release_but_not_break_what_compose_keeps(self) -> None:
        failed = {"project status": "failed"}
        for flaw in (model.TAKEN_PORT, model.MISSING_IMAGE):
            self.services["web"][model.FLAW] = flaw
            self.assertIn("events after up", self.kinds("compose up -d", self.running | failed, self.stopped() | failed))
            self.assertEqual(self.kinds("compose up -d", self.running | failed, self.running), {"status after up"})
        self.services["web"][model.FLAW] = model.TAKEN_PORT
        self.assertEqual(self.play("compose up -d", self.stopped() | failed, self.running | failed).excused, {facts.OLD_RELEASE_STAYS})

    def test_after_a_bad_release_the_next_good_one_is_compared(self) -> None:
        failed = {"project status": "failed"}
        self.services["web"][model.FLAW] = model.TAKEN_PORT
        self.play("compose up -d", self.stopped() | failed, self.running | failed)
        del self.services["web"][model.FLAW]
        self.assertEqual(self.kinds("compose up -d", self.recreated(3) | {"web release": "2"}, self.running), {"release after up"})
        self.assertEqual(self.kinds("compose up -d", self.recreated(3), self.running | failed), {"status after up"})
        self.assertFalse(self.play("compose up -d", self.recreated(3), self.running).is_partial)
        self.assertEqual(self.ledger.aside, {})

    def test_a_refused_deploy_lacks_the_new_mounts_but_must_keep_the_old_ones(self) -> None:
        self.services["project"] = {facts.WAS_REFUSED_AS_APART: True}
        self.services["web"]["volumes"].append("two:/uploads")
        dockers = self.running | {"web finds /uploads": "db.1.uploads=0"}
        ours = self.running | {"project status": "failed"}
        self.assertEqual(self.kinds("compose up -d", dockers, ours | {"web finds /data": "db.1.data=0"}), {"finds after up"})
        self.assertEqual(self.play("compose up -d", dockers, ours).excused, {facts.DATA_STAYS_APART})

    def test_a_dependent_may_be_replaced_late_but_keeps_its_volume(self) -> None:
        failed = {"project status": "failed"}
        self.services["db"][model.FLAW] = model.TAKEN_PORT
        self.services["web"] |= {"depends_on": {"db": {"restart": True}}, "ports": ["80"]}
        self.play("compose up -d", self.running | failed | {"web events": "SIGTERM start"}, self.running | failed)
        del self.services["db"][model.FLAW]
        dockers = self.running | {"db events": "SIGTERM start"}
        ours = self.recreated(3) | {"db events": "SIGTERM start", "web overlap": "old and new ran together"}
        self.assertEqual(self.kinds("compose up -d", dockers, ours), set())
        self.assertEqual(self.kinds("compose up -d", dockers, ours | {"web finds /data": "web.3.data=0"}), {"finds after up"})

    def test_a_volume_that_has_returned_to_a_replica_may_stay_there(self) -> None:
        self.services["web"][facts.LOST_PATHS] = {"/db"}
        restart = self.running | {"web events": "SIGTERM start"}
        uneven, even = {"web finds /db": "web.1.db=0 web.2.db=0 | web.2.db=0"}, {"web finds /db": "web.1.db=0 web.2.db=0"}
        self.assertEqual(self.play("compose up -d", restart | uneven, restart | even).excused, {facts.VOLUME_RETURNS})
        self.assertEqual(self.kinds("compose up -d", self.running | uneven, self.running | even), set())
        self.assertEqual(self.kinds("compose up -d", self.running | uneven, self.running | {"web finds /db": "web.2.db=0"}),
                         {"finds after up"})

    def test_an_unhealthy_release_may_fail_the_command_but_not_leave_its_service_down(self) -> None:
        failed = {"project status": "failed"}
        self.assertEqual(self.kinds("compose up -d", self.recreated(2), self.recreated(2) | failed), {"status after up"})
        self.services["web"][model.FLAW] = model.UNHEALTHY
        self.assertIn("events after up", self.kinds("compose up -d", self.recreated(2), self.stopped() | failed))
        self.assertEqual(self.play("compose up -d", self.recreated(2), self.recreated(2) | failed).excused, {facts.UNHEALTHY_FAILS})

    def test_a_service_that_is_set_aside_must_keep_its_data_and_the_others_are_compared(self) -> None:
        self.services["web"] |= LAPTOP
        dockers, ours = facts.lasting(self.stopped()), self.running
        self.play("exit web 1", dockers | {"web events": "end"}, ours | {"web events": "end start"})
        self.assertTrue(self.play("compose restart db", dockers, ours).is_partial)
        self.assertEqual(self.kinds("compose restart db", dockers | {"db events": "SIGTERM start"}, ours), {"events after restart"})
        self.assertEqual(self.kinds("compose start", self.running, ours | {"web finds /data": "db.1.data=0"}), {"finds after start"})

    def test_steps_that_docker_has_not_recorded_count_as_not_compared(self) -> None:
        life = Life({}, ["neighbor up -d", "compose up -d", "set a tty true", "compose up -d", "reboot", "exit a 0", "compose down"])
        self.assertEqual(describe_coverage({"a": life, "b": life}, "node", {"a": {"n_compared": 6, "partial_steps": [6]}}),
                         "node: 3 of 8 drawn steps were compared (37 %), and 2 with no service set aside by an earlier excuse (25 %)")


class Resuming(unittest.TestCase):
    def test_only_answers_to_the_same_life_are_kept(self) -> None:
        life = Life({"a": {}}, ["compose up -d", "compose stop"])
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory) / "life.txt"
            self.assertFalse(is_recorded(path, life))
            path.write_text(life.text(), "utf-8")
            self.assertFalse(is_recorded(path, life))
            path.write_text(life.head() + "--- steps\ncompose up -d\n    a running: 1\n", "utf-8")
            self.assertTrue(is_recorded(path, life))
            self.assertFalse(is_recorded(path, Life({"b": {}}, life.steps)))
            self.assertFalse(is_recorded(path, Life(life.services, ["compose create"])))


class Shrinking(unittest.TestCase):
    def test_only_what_causes_the_difference_is_left(self) -> None:
        def length(life: Life) -> int | None:
            needed = ["compose up -d", "compose stop", "reboot"]
            differs = "user" in life.services.get("db", {}) and [step for step in life.steps if step in needed] == needed
            return life.steps.index("reboot") + 1 if differs else None

        life = Life({"db": {"image": "2", "user": "70", "tty": True}, "web": {"depends_on": {"db": {}}}},
                    ["neighbor up -d", "compose up -d", "set web tty true", "compose stop", "compose pull", "exit web 1", "reboot"])
        *_, shortest = shrink(life, "db", lambda lives: [length(one) for one in lives])
        self.assertEqual(shortest, Life({"db": {"user": "70"}}, ["compose up -d", "compose stop", "reboot"]))

    def test_a_service_is_followed_through_its_renames(self) -> None:
        life = Life({"db": {}, "web": {}}, ["rename db sql", "set web tty true", "compose scale web=2", "compose stop sql"])
        self.assertEqual(only_services(life, {"sql"}), Life({"db": {}}, ["rename db sql", "compose stop sql"]))


if __name__ == "__main__":
    unittest.main()
