// links: control
// with: lib/msg_text.c
/* Tests that the leader changes nothing without a yes, whichever call asks, and which changes need one. */
#include "proto/condition/diagnoses.h"
#include "tests/unit/risk_fixture.h"

#define SERVER    IMAGE("app", "volumes: \"/data\"")
#define NO_SERVER IMAGE("app", "")
#define STARTS_FIRST(settings, container)                                                  \
	"services { name: shop_db update { monitor_ms: 1 order: START_FIRST " settings     \
	" } " COMPOSE " task { " ON_N1 " container { image: app " VOLUME_AT("va", "/data") \
		container "} } } "
#define FORCED                                                                          \
	"services { name: shop_db update { monitor_ms: 1 order: START_FIRST } " COMPOSE \
	" task { " ON_N1                                                                \
	" force_update: 1 container { image: app " VOLUME_AT("va", "/data") "} } } "
#define EDITED SERVICE("shop_db", VOLUME_AT("va", "/data") "env: \"A=1\"")

static const Pb__Risk *only_risk(void)
{
	assert_int_equal(last->risk_report->n_risks, 1);
	return last->risk_report->risks[0];
}

static void a_caller_that_asks_for_no_facts_needs_a_yes_too(void **state)
{
	(void)state;
	up(DB("va"));
	assert_has(apply("holds: false", DB("vb")), "hidden-data");
	assert_true(last->risk_report->is_held);
	assert_string_equal(db()->mounts[0]->source, "va");
}

/* ---- a single service ---- */

static Pb__IdReply *scale_to_two(const char *options, const char *terms)
{
	sw_autofree char *text = sw_asprintf(
		"ref: shop_db replicas: 2 %s risk_terms { holds: true %s }", options, terms);
	Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	assert_int_equal(request(ctl_tx_for_service_scale, &pb__service_scale_request__descriptor,
				 text, reply),
			 0);
	return reply;
}

static void scaling_a_database_needs_a_yes(void **state)
{
	sw_auto(sw_buf) struct sw_buf terms = SW_BUF_INIT(1000);

	(void)state;
	up(DB("va"));
	sw_buf_add_str(&terms, SERVER WRITTEN("va"));
	sw_automsg Pb__IdReply *held = scale_to_two("", sw_buf_str(&terms));

	assert_true(held->risk_report->is_held);
	assert_int_equal(held->risk_report->risks[0]->kind, PB__RISK_KIND__RISK_SECOND_WRITER);
	assert_false(held->risk_report->risks[0]->is_guess);
	add_risk_keys(&terms, held->risk_report);
	sw_automsg Pb__IdReply *tried = scale_to_two("dry_run: true", sw_buf_str(&terms));

	assert_false(tried->risk_report->is_held);
	assert_int_equal(find_service(w, "shop_db")->spec->replicas, 1);
	sw_automsg Pb__IdReply *done = scale_to_two("", sw_buf_str(&terms));

	assert_false(done->risk_report->is_held);
	assert_int_equal(find_service(w, "shop_db")->spec->replicas, 2);
}

static void replicas_that_share_uploads_draw_only_a_warning(void **state)
{
	(void)state;
	up(DB("va"));
	sw_automsg Pb__IdReply *known = scale_to_two("", NO_SERVER WRITTEN("va"));
	sw_automsg Pb__IdReply *unknown = scale_to_two("", "images { image: app } " WRITTEN("va"));

	assert_true(known->risk_report->risks[0]->is_guess);
	assert_false(unknown->risk_report->risks[0]->is_guess);
}

static bool is_scaling_only_a_warning(const char *services)
{
	up(services);
	sw_automsg Pb__IdReply *reply = scale_to_two(
		"", IMAGE("postgres", "volumes: \"/pg\"") IMAGE("mysql", "volumes: \"/my\"")
			    IMAGE("mongo", "volumes: \"/mo\"") WRITTEN("va"));

	assert_int_equal(reply->risk_report->n_risks, 1);
	return reply->risk_report->risks[0]->is_guess;
}

static void pgdata_says_where_a_database_is(void **state)
{
	(void)state;
	assert_false(is_scaling_only_a_warning(
		PG("postgres", VOLUME_AT("va", "/data") "env: \"PGDATA=/data/pg/\"")));
}

static void datadir_says_where_a_database_is(void **state)
{
	(void)state;
	assert_false(is_scaling_only_a_warning(PG(
		"mysql", VOLUME_AT("va", "/data") "command: \"mysqld --datadir=/data --ansi\"")));
}

static void dbpath_says_where_a_database_is(void **state)
{
	(void)state;
	assert_false(is_scaling_only_a_warning(
		PG("mongo", VOLUME_AT("va", "/data") "command: \"--dbpath\" command: \"/data\"")));
}

static void a_folder_beside_the_database_may_be_shared(void **state)
{
	(void)state;
	assert_true(is_scaling_only_a_warning(
		PG("postgres", VOLUME_AT("va", "/data") "env: \"PGDATA=/database\"")));
}

static Pb__IdReply *mount_other_volume(const char *terms)
{
	sw_autofree char *text =
		sw_asprintf("id: %s %s spec { name: shop_db replicas: 1 task { " ON_N1
			    " container { image: app " VOLUME_AT("vb", "/data") "} } }",
			    sw_id_format(find_service(w, "shop_db")->id).text, terms);
	Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	assert_int_equal(request(ctl_tx_for_service_update, &pb__service_update_request__descriptor,
				 text, reply),
			 0);
	return reply;
}

static void an_update_of_one_service_is_held_and_offers_no_carry(void **state)
{
	(void)state;
	up(DB("va"));
	sw_automsg Pb__IdReply *reply = mount_other_volume("risk_terms { }");

	assert_true(reply->risk_report->is_held);
	assert_false(reply->risk_report->risks[0]->can_carry);
	assert_has(reply->risk_report->risks[0]->advice, "swarmctl stack data shop");
	assert_string_equal(db()->mounts[0]->source, "va");
	assert_false(is_hidden("va"));
}

static void the_socket_is_only_warned_of_a_risk_that_needs_facts(void **state)
{
	(void)state;
	up(DB("va"));
	sw_automsg Pb__IdReply *reply = mount_other_volume("");

	assert_has(reply->warnings[0], "starts empty");
	assert_string_equal(db()->mounts[0]->source, "vb");
}

/* ---- start-first ---- */

static void starting_a_database_first_needs_one_yes(void **state)
{
	(void)state;
	up(STARTS_FIRST("", ""));
	assert_has(apply("holds: true " SERVER WRITTEN("va"), STARTS_FIRST("", "env: \"A=1\"")),
		   "second-writer: service shop_db has \"order: start-first\"");
	assert_true(last->risk_report->is_held);
	assert_false(only_risk()->is_guess);
	assert_false(find_service(w, "shop_db")->may_overlap);
	apply(SERVER WRITTEN("va"), STARTS_FIRST("", "env: \"A=1\""));
	assert_no_risk(
		apply("holds: true " SERVER WRITTEN("va"), STARTS_FIRST("", "env: \"A=2\"")));
	assert_false(last->risk_report->is_held);

	/* The yes has ended with the setting. */
	apply(SERVER WRITTEN("va"), PG("app", VOLUME_AT("va", "/data")));
	assert_has(plan(SERVER WRITTEN("va"), STARTS_FIRST("", "")), "second-writer");
}

static void a_rollback_setting_does_not_excuse_a_database(void **state)
{
	(void)state;
	up(PG("app", VOLUME_AT("va", "/data")));
	assert_has(plan(SERVER WRITTEN("va"), STARTS_FIRST("failure_action: FAILURE_ROLLBACK", "")),
		   "second-writer");
}

static void starting_first_is_no_risk_without_a_server_a_write_or_an_edit(void **state)
{
	(void)state;
	up(STARTS_FIRST("", ""));
	assert_no_risk(plan(NO_SERVER WRITTEN("va"), STARTS_FIRST("", "env: \"A=1\"")));
	assert_no_risk(plan(SERVER UNWRITTEN("va"), STARTS_FIRST("", "env: \"A=1\"")));
	assert_no_risk(plan(SERVER WRITTEN("va"), FORCED));
}

/* ---- a database in the container ---- */

static const char *plan_with_answer(const char *path, const char *facts, const char *services)
{
	plan("answers_loose: true", services);
	assert_int_equal(last->risk_report->n_wanted_loose, 1);
	sw_autofree char *terms = sw_asprintf(
		"answers_loose: true loose { task_id: %s path: \"%s\" } %s",
		sw_id_format(last->risk_report->wanted_loose[0]->task_id).text, path, facts);

	return plan(terms, services);
}

static void a_database_beside_an_idle_mount_needs_a_yes(void **state)
{
	(void)state;
	up(DB("va"));
	assert_has(plan_with_answer("/app/data/notes.db", UNWRITTEN("va"), EDITED),
		   "hidden-data: service shop_db loses its database /app/data/notes.db");
	assert_false(only_risk()->is_guess);
	assert_has(only_risk()->advice, "swarmctl cp shop_db.1:/app/data/. - >saved.tar");
	assert_has(plan_with_answer("/data2/dump.rdb", UNWRITTEN("va"), EDITED),
		   "its mount at /data");
	assert_no_risk(plan_with_answer("/data2/dump.rdb", WRITTEN("va"), EDITED));
	assert_no_risk(plan_with_answer("", UNWRITTEN("va"), EDITED));
}

static void unchanged_files_do_not_excuse_it(void **state)
{
	(void)state;
	up(DB("va"));
	plan_with_answer("/notes.db", UNWRITTEN("va"),
			 SERVICE_WITH("shop_db", "replicas: 1", ON_N1 " force_update: 1",
				      VOLUME_AT("va", "/data")));
	assert_false(only_risk()->is_guess);
}

static void no_node_is_asked_about_a_container_that_stays(void **state)
{
	(void)state;
	up(DB("va"));
	plan("answers_loose: true",
	     SERVICE_WITH("shop_db", "replicas: 2", ON_N1, VOLUME_AT("va", "/data")));
	assert_int_equal(last->risk_report->n_wanted_loose, 0);
}

/* Does what the nodes would. */
static void see_database(const char *path)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);

		msg_add(&t->diagnoses, &t->n_diagnoses, DIAGNOSIS("database-in-container", path));
	}
	commit(w, tx);
	store_tx_free(tx);
}

#define ASKS                 "holds: true answers_loose: true "
#define APP(image, settings) WITH_IMAGE("shop_app", COMPOSE " " settings, image, "")
#define DISPOSABLE(path)     "labels { key: \"swarm.data:" path "\" value: disposable }"

static void a_database_without_any_mount_needs_a_yes(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	see_database("/app/db.sqlite3");
	assert_has(apply(ASKS, APP("app:2", "")),
		   "hidden-data: service shop_app loses its database /app/db.sqlite3, which is in "
		   "the container itself; to keep it, run \"swarmctl compose stop app\"");
	assert_true(last->risk_report->is_held);
	assert_false(only_risk()->is_guess);
	assert_has(plan(ASKS, APP("app:2", DISPOSABLE("/srv"))), "loses its database");
	assert_no_risk(plan(ASKS, APP("app:2", DISPOSABLE("/app"))));
	assert_no_risk(plan(ASKS, APP("app:1", "")));
}

static void a_written_mount_elsewhere_does_not_excuse_it(void **state)
{
	(void)state;
	up(DB("va"));
	see_database("/app/db.sqlite3");
	assert_has(plan(ASKS WRITTEN("va"), EDITED), "loses its database /app/db.sqlite3");
}

static void each_database_counts(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	see_database("/app/notes.db");
	see_database("/srv/users.db");
	assert_has(plan(ASKS, APP("app:2", "")), "/app/. - >saved.tar");
	assert_has(sw_buf_str(&said), "/srv/. - >saved2.tar");
	assert_has(plan(ASKS, APP("app:2", DISPOSABLE("/app"))), "its database /srv/users.db");
}

static void so_do_no_replicas_and_another_name(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	see_database("/app/notes.db");
	assert_has(plan(ASKS, WITH_IMAGE("shop_app", "replicas: 0", "app:1", "")),
		   "loses its database");
	assert_has(plan(ASKS, WITH_IMAGE("shop_notes", COMPOSE, "app:1", "")),
		   "service shop_app loses its database");
}

#define WITH_KEY(settings)                                  \
	"secrets { name: shop_key data: old } " WITH_IMAGE( \
		"shop_app", COMPOSE " " settings, "app:1",  \
		"secrets { name: shop_key target: key } ")

static int update_key(void)
{
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	return request(ctl_tx_for_secret_update, &pb__secret_update_request__descriptor,
		       "ref: shop_key spec { data: new }", reply);
}

static void a_new_secret_discards_no_database(void **state)
{
	(void)state;
	up(WITH_KEY(""));
	see_database("/app/notes.db");
	assert_int_equal(update_key(), SW_EPRECOND);
	assert_has(w->err.msg, "service shop_app loses its database /app/notes.db");
	up(WITH_KEY(DISPOSABLE("/app")));
	assert_int_equal(update_key(), 0);
}

static int set_availability(const char *node, const char *spec)
{
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	sw_autofree char *text = sw_asprintf("ref: %s spec { availability: %s }", node, spec);

	return request(ctl_tx_for_node_update, &pb__node_update_request__descriptor, text, reply);
}

static void a_drain_discards_no_database(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	see_database("/app/notes.db");
	assert_int_equal(set_availability("n1", "DRAIN"), SW_EPRECOND);
	assert_has(w->err.msg, "service shop_app would lose its database /app/notes.db");
	assert_int_equal(set_availability("n1", "PAUSE"), 0);
	assert_int_equal(set_availability("n1", "DRAIN"), SW_EPRECOND);
	assert_int_equal(set_availability("n2", "DRAIN"), 0);
	up(APP("app:1", DISPOSABLE("/app")));
	assert_int_equal(set_availability("n1", "DRAIN"), 0);
}

static void caches_hold_up_no_drain(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	see_database("/data/dump.rdb");
	assert_int_equal(set_availability("n1", "DRAIN"), 0);
	assert_int_equal(set_availability("n1", "ACTIVE"), 0);
	up(WITH_IMAGE("shop_app", "replicas: 2", "app:1", ""));
	see_database("/app/sessions.db");
	assert_int_equal(set_availability("n1", "DRAIN"), 0);
}

#define ANYWHERE(name, settings) \
	SERVICE_WITH(name, COMPOSE " " settings, "", VOLUME_AT("va", "/data"))

static int move_volume(void)
{
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);

	return request(ctl_tx_for_volume_move, &pb__volume_move_request__descriptor, "volume: va",
		       reply);
}

static void a_move_discards_no_database(void **state)
{
	(void)state;
	up(ANYWHERE("shop_app", "") ANYWHERE("shop_worker", ""));
	see_database("/app/notes.db");
	up(ANYWHERE("shop_app", DISPOSABLE("/app")) ANYWHERE("shop_worker", ""));
	assert_int_equal(move_volume(), SW_EPRECOND);
	assert_has(w->err.msg, "service shop_worker would lose its database /app/notes.db");
	up(ANYWHERE("shop_app", DISPOSABLE("/app")) ANYWHERE("shop_worker", DISPOSABLE("/")));
	assert_int_equal(move_volume(), 0);
}

#define PINNED(name, node, volume)                                                            \
	SERVICE_WITH(name, COMPOSE, "placement { constraints: \"node.hostname==" node "\" }", \
		     VOLUME_AT(volume, "/data"))
#define JOINED(name) \
	SERVICE_WITH(name, COMPOSE, "", VOLUME_AT("va", "/data") VOLUME_AT("vb", "/more"))

static void a_deploy_that_moves_data_needs_only_its_yes(void **state)
{
	(void)state;
	up(PINNED("shop_app", "n1", "va") PINNED("shop_worker", "n2", "vb"));
	see_database("/app/notes.db");
	assert_has(apply("", JOINED("shop_app") JOINED("shop_worker")), "Moving volume");
}

static void a_routine_update_takes_one_call(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	assert_no_risk(apply(ASKS, APP("app:2", "")));
	assert_false(last->risk_report->is_held);
}

static void the_dump_of_redis_is_a_cache(void **state)
{
	(void)state;
	up(APP("app:1", ""));
	see_database("/data/dump.rdb");
	assert_no_risk(plan(ASKS, APP("app:2", "")));
}

static void the_databases_of_replicas_are_caches(void **state)
{
	(void)state;
	up(WITH_IMAGE("shop_app", "replicas: 2", "app:1", ""));
	see_database("/app/sessions.db");
	assert_no_risk(plan(ASKS, WITH_IMAGE("shop_app", "replicas: 2", "app:2", "")));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_with_past, tear_down_all)
	const struct CMUnitTest tests[] = {
		CASE(a_caller_that_asks_for_no_facts_needs_a_yes_too),
		CASE(scaling_a_database_needs_a_yes),
		CASE(pgdata_says_where_a_database_is),
		CASE(datadir_says_where_a_database_is),
		CASE(dbpath_says_where_a_database_is),
		CASE(a_folder_beside_the_database_may_be_shared),
		CASE(replicas_that_share_uploads_draw_only_a_warning),
		CASE(an_update_of_one_service_is_held_and_offers_no_carry),
		CASE(the_socket_is_only_warned_of_a_risk_that_needs_facts),
		CASE(starting_a_database_first_needs_one_yes),
		CASE(a_rollback_setting_does_not_excuse_a_database),
		CASE(starting_first_is_no_risk_without_a_server_a_write_or_an_edit),
		CASE(a_database_beside_an_idle_mount_needs_a_yes),
		CASE(unchanged_files_do_not_excuse_it),
		CASE(no_node_is_asked_about_a_container_that_stays),
		CASE(a_database_without_any_mount_needs_a_yes),
		CASE(a_written_mount_elsewhere_does_not_excuse_it),
		CASE(each_database_counts),
		CASE(so_do_no_replicas_and_another_name),
		CASE(a_new_secret_discards_no_database),
		CASE(a_drain_discards_no_database),
		CASE(caches_hold_up_no_drain),
		CASE(a_move_discards_no_database),
		CASE(a_deploy_that_moves_data_needs_only_its_yes),
		CASE(a_routine_update_takes_one_call),
		CASE(the_dump_of_redis_is_a_cache),
		CASE(the_databases_of_replicas_are_caches),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
