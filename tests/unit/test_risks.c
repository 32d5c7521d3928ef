// links: control
// with: lib/msg_text.c
/* Tests each kind of risk, and what holds a deploy. tests/sim/risk_sim.c has the many edits that hide data. */
#include "tests/unit/risk_fixture.h"

/* ---- holding ---- */

static void a_deploy_is_held_until_it_has_its_facts_and_consent(void **state)
{
	(void)state;
	up(DB("va"));
	uint64_t index = w->log_index;

	assert_has(apply("holds: true", DB("vb")), "wants app\nwants va\n");
	assert_true(last->risk_report->is_held);
	assert_has(apply("holds: true " IMAGE("app", "") WRITTEN("va"), DB("vb")),
		   "hidden-data: service shop_db starts empty at /data");
	assert_true(last->risk_report->is_held);
	assert_true(last->risk_report->risks[0]->can_carry);
	assert_int_equal(w->log_index, index);

	sw_autofree char *terms =
		sw_asprintf("holds: true accepted: %s " IMAGE("app", "") WRITTEN("va"),
			    sw_id_format(last->risk_report->risks[0]->key).text);

	assert_has(apply(terms, DB("vb")), "hidden-data");
	assert_false(last->risk_report->is_held);
	assert_int_equal(last->n_warnings, 0);
	assert_string_equal(db()->mounts[0]->source, "vb");
	assert_true(is_hidden("va"));
}

static void a_usual_deploy_takes_one_call(void **state)
{
	(void)state;
	up(DB("va"));
	assert_string_equal(
		apply("holds: true", SERVICE("shop_db", VOLUME_AT("va", "/data") "env: \"A=1\"")),
		"");
	assert_false(last->risk_report->is_held);
	assert_true(last->changed);
}

static void an_empty_volume_or_a_removed_service_is_no_risk(void **state)
{
	(void)state;
	up(DB("va") SERVICE("shop_web", VOLUME_AT("uploads", "/up")));
	assert_no_risk(apply(UNWRITTEN("va"), DB("vb")));
	assert_false(is_hidden("va"));
	assert_false(is_hidden("uploads"));
}

static void too_many_terms_are_refused(void **state)
{
	sw_auto(sw_buf) struct sw_buf terms = SW_BUF_INIT(1 << 16);

	(void)state;
	for (int i = 0; i <= 1000; i++)
		sw_buf_add_str(&terms, "files: f ");
	assert_has(apply(sw_buf_str(&terms), DB("va")), "at most 1000 files");
	assert_int_equal(w->err.code, SW_ETOOBIG);
}

/* ---- data that is left behind ---- */

static void hidden_data_is_listed_until_it_is_used_or_dismissed(void **state)
{
	(void)state;
	up(DB("va"));
	up(DB("vb"));
	up(DB("vc"));
	assert_true(is_hidden("va") && is_hidden("vb"));
	up(DB("va"));
	assert_true(!is_hidden("va") && is_hidden("vc"));
	assert_int_equal(call(ctl_tx_for_volume_forget, &pb__ref__descriptor,
			      &pb__id_reply__descriptor, "ref: vb"),
			 0);
	assert_false(is_hidden("vb"));
	assert_non_null(store_next_volume_copy(w->store, "vb", &(struct store_iter){0}));
}

static void data_is_carried_once(void **state)
{
	(void)state;
	up(DB("va"));
	up(DB("vb"));
	assert_int_equal(carry("name: va dry_run: true"), 0);
	assert_true(is_hidden("va"));
	assert_int_equal(carry("name: va"), 0);
	assert_int_equal(carry("name: va"), SW_EPRECOND);
	assert_has(w->err.msg, "no service has left va behind");
	assert_has(deploy_stack("carry_data: true", "shop", DB("vb")), "nothing is copied");
	assert_has(apply("carries { from: va to: vb }", DB("vb")), "nothing is copied from va");
}

static void a_pair_needs_data_a_place_and_no_writer(void **state)
{
	(void)state;
	up(DB("va") SERVICE("shop_web", VOLUME_AT("uploads", "/up")));
	assert_int_equal(carry("name: nothing to: va"), SW_ENOTFOUND);
	assert_has(w->err.msg, "there is no data named nothing");
	assert_int_equal(carry("name: uploads to: nowhere"), SW_ENOTFOUND);
	assert_has(w->err.msg, "no service keeps data in nowhere");
	assert_int_equal(carry("name: uploads to: va"), SW_EPRECOND);
	assert_has(w->err.msg, "shop_web would continue to use it");
}

static void a_project_is_renamed_by_carrying_its_data(void **state)
{
	const char *renamed = SERVICE("store_db", VOLUME_AT("store_rows", "/data"));

	(void)state;
	up(DB("shop_rows"));
	assert_has(deploy_with("", "carries { from: shop_rows to: store_rows }", "store", renamed),
		   "shop_db would continue to use it");
	down("ref: shop");
	assert_no_risk(deploy_with("dry_run: true", "", "store", renamed));
	assert_has(deploy_with("dry_run: true", "former_stacks: shop", "store", renamed),
		   "the files of shop_db are in \"shop_rows\"");
	assert_has(deploy_with("", "former_stacks: shop carries { from: shop_rows to: store_rows }",
			       "store", renamed),
		   "store_rows gets a copy of shop_rows");
	assert_int_equal(last->risk_report->n_risks, 0);
	assert_false(is_hidden("shop_rows"));
}

static void a_rename_that_leaves_an_orphan_is_a_risk_whose_advice_works_later(void **state)
{
	const char *renamed = SERVICE("shop_pg", VOLUME_AT("vb", "/data"));

	(void)state;
	up(DB("va"));
	assert_has(deploy_with("", "", "shop", renamed), "--prune) and --carry va=vb");
	assert_int_equal(last->risk_report->n_risks, 1);
	assert_has(plan("carries { from: va to: vb }", renamed), "vb gets a copy of va");
	apply("", renamed);
	assert_true(is_hidden("va"));
	assert_int_equal(carry("name: va"), 0);
}

static void another_program_at_the_same_path_gets_no_files_unasked(void **state)
{
	const char *other = WITH_IMAGE("shop_s3", "replicas: 1", "minio", VOLUME_AT("vb", "/data"));

	(void)state;
	up(DB("va"));
	assert_has(deploy_with("prune: true carry_data: true", "", "shop", other),
		   "nothing is copied");
	assert_has(sw_buf_str(&said), "if shop_s3 takes the place of shop_db");
	assert_false(last->risk_report->risks[0]->can_carry);
}

static void another_subpath_is_a_risk(void **state)
{
	(void)state;
	up(DB("va"));
	assert_has(plan("", SERVICE("shop_db", "mounts { type: MOUNT_VOLUME source: va target: "
					       "\"/data\" subpath: sub }")),
		   "it now mounts another part of \"va\"");
}

static void a_service_rollback_names_what_it_hides(void **state)
{
	(void)state;
	up(DB("va"));
	deploy_stack("carry_data: true", "shop", DB("vb"));
	sw_autofree char *text = sw_asprintf("id: %s rollback: true",
					     sw_id_format(find_service(w, "shop_db")->id).text);
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	assert_int_equal(request(ctl_tx_for_service_update, &pb__service_update_request__descriptor,
				 text, reply),
			 0);
	assert_int_equal(reply->n_warnings, 1);
	assert_has(reply->warnings[0], "\"swarmctl stack data shop\" shows both sets of files");
	assert_true(is_hidden("vb"));
}

static void swapped_paths_are_a_risk(void **state)
{
#define BOTH(a, b) SERVICE("shop_db", VOLUME_AT("va", a) VOLUME_AT("vb", b))
	(void)state;
	up(BOTH("/data", "/logs"));
	assert_has(plan(WRITTEN("va") UNWRITTEN("vb"), BOTH("/logs", "/data")),
		   "hidden-data: service shop_db gets other files at /data: it now mounts \"vb\" "
		   "there, and \"va\" is mounted at /logs");
	assert_int_equal(last->risk_report->n_risks, 1);
	assert_no_risk(plan(UNWRITTEN("va") UNWRITTEN("vb"), BOTH("/logs", "/data")));
	assert_no_risk(plan(WRITTEN("va") WRITTEN("vb"), BOTH("/rows", "/logs")));
}

static void a_global_service_that_gets_another_volume_is_a_risk(void **state)
{
#define GLOBAL(mounts) SERVICE_WITH("shop_db", "mode: GLOBAL", ON_N1, mounts)
	(void)state;
	up(GLOBAL(VOLUME_AT("va", "/data")));
	assert_has(plan("", GLOBAL(VOLUME_AT("vb", "/data"))), "wants va\n");
	assert_has(plan(WRITTEN("va"), GLOBAL(VOLUME_AT("vb", "/data"))),
		   "hidden-data: service shop_db no longer finds its files at /data: they are in "
		   "\"va\" on n1; to keep them, mount \"va\" at /data again");
	assert_false(last->risk_report->risks[0]->can_carry);
	assert_has(plan(WRITTEN("va"), GLOBAL("")), "hidden-data");
	assert_no_risk(plan(UNWRITTEN("va"), GLOBAL(VOLUME_AT("vb", "/data"))));
	assert_no_risk(plan(WRITTEN("va"), GLOBAL(VOLUME_AT("va", "/rows"))));
	assert_no_risk(plan(WRITTEN("va"), SERVICE("shop_web", "")));
	up(GLOBAL(VOLUME_AT("va", "/data") VOLUME_AT("vb", "/logs")));
	assert_has(plan(WRITTEN("va"), GLOBAL(VOLUME_AT("va", "/logs") VOLUME_AT("vb", "/data"))),
		   "no longer finds its files at /data");
}

static void a_rollback_to_deleted_data_says_that_it_starts_empty(void **state)
{
#define GO_BACK "ref: shop dry_run: true risk_terms { }"
	(void)state;
	up(DB("va"));
	up(SERVICE("shop_db", ""));
	assert_lacks(call_with_terms(ctl_tx_for_stack_rollback,
				     &pb__stack_rollback_request__descriptor, GO_BACK),
		     "starts empty");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, copies_find(tx, "va", 1)->id);
	commit(w, tx);
	store_tx_free(tx);
	assert_has(call_with_terms(ctl_tx_for_stack_rollback,
				   &pb__stack_rollback_request__descriptor, GO_BACK),
		   "service shop_db starts empty at /data: no node is known to have \"va\"");
}

/* ---- images ---- */

#define POSTGRES(target, dir) PG("postgres:17", VOLUME_AT("rows", target) "env: \"PGDATA=" dir "\"")
#define USUAL                 "/var/lib/postgresql/data"
#define OFFICIAL              IMAGE("postgres:17", "volumes: \"" USUAL "\"")

static void pgdata_and_its_mount_move_together(void **state)
{
	(void)state;
	up(POSTGRES("/db", "/db/pg"));
	assert_has(plan(OFFICIAL, POSTGRES(USUAL, "/db/pg")),
		   "starts empty at /db/pg: its files in \"rows\" would be at " USUAL "/pg;");
	assert_has(plan(OFFICIAL, POSTGRES("/db", "/db")), "would be at /db/pg;");
	assert_no_risk(plan(OFFICIAL UNWRITTEN("rows"), POSTGRES("/db", "/db")));
	assert_lacks(plan(OFFICIAL, POSTGRES("/srv", "/srv/pg/")), "hidden-data");
}

static void a_new_pgdata_must_name_the_files(void **state)
{
	(void)state;
	up(PG("postgres:17", VOLUME_AT("rows", USUAL)));
	assert_has(plan(OFFICIAL, POSTGRES(USUAL, USUAL "/pgdata")), "hidden-data");
	assert_lacks(plan(OFFICIAL, POSTGRES(USUAL, USUAL)), "hidden-data");
	assert_lacks(plan(OFFICIAL, POSTGRES("/db", "/db")), "hidden-data");
}

static void a_moved_tag_with_another_major_version_is_a_risk(void **state)
{
	(void)state;
	up(PG("pg@17", ROWS));
	assert_no_risk(plan(PG17 PG17_NEWER, PG("pg@17.3", ROWS)));
	assert_has(plan(PG17 PG18, PG("pg@18", ROWS)),
		   "major-version: service shop_db goes from version 17.2 to 18.0");
	assert_has(sw_buf_str(&said), "write \"image: pg@17\"");
	assert_has(sw_buf_str(&said), "hidden-data: service shop_db starts empty at /pg:");
	assert_no_risk(plan(PG17 PG18 UNWRITTEN("rows"), PG("pg@18", ROWS)));
	assert_lacks(plan(PG17 IMAGE("pg:18@18", "version: \"18.0\" major: \"18\""),
			  PG("pg:18@18", ROWS)),
		     "major-version");
	down("ref: shop");
	assert_has(plan(PG17 PG18, PG("pg@18", ROWS)), "major-version");
}

static void a_mount_that_leaves_a_volume_path_is_inherited(void **state)
{
	(void)state;
	up(PG("pg@17", ROWS));
	assert_has(apply("holds: true", PG("pg@17", VOLUME_AT("rows", "/pg"))), "wants pg@17");
	assert_has(apply("holds: true " PG17, PG("pg@17", VOLUME_AT("rows", "/pg"))),
		   "Service shop_db keeps \"rows\" at /pg/data");
	assert_false(last->risk_report->is_held);
	assert_int_equal(db()->n_mounts, 2);
	assert_string_equal(db()->mounts[1]->target, "/pg/data");

	/* It stays without another look at the image, also for a client that sends no terms. */
	assert_string_equal(apply("holds: true", PG("pg@17", VOLUME_AT("rows", "/pg"))), "");
	assert_false(last->changed);
	up(PG("pg@17", ""));
	assert_string_equal(db()->mounts[0]->source, "rows");
	assert_no_risk(deploy_with("renew_anonymous_volumes: true", PG17, "shop", PG("pg@17", "")));
	assert_int_equal(db()->n_mounts, 0);
}

static void under_a_stacks_rules_that_edit_is_a_risk(void **state)
{
	(void)state;
	up(WITH_IMAGE("shop_db", "replicas: 1", "pg@17", ROWS));
	assert_has(
		plan(PG17, WITH_IMAGE("shop_db", "replicas: 1", "pg@17", VOLUME_AT("rows", "/pg"))),
		"to keep them, mount it at /pg/data again");
}

/* ---- second writers ---- */

#define WEB(mount) SERVICE("shop_web", mount)
#define READER     "mounts { type: MOUNT_VOLUME source: va target: \"/r\" read_only: true }"

static void a_second_writer_is_a_risk_once(void **state)
{
	const char *both = DB("va") WEB(VOLUME_AT("va", "/up"));

	(void)state;
	up(DB("va"));
	assert_no_risk(plan("", DB("va") WEB(READER)));
	assert_no_risk(plan("", SERVICE("shop_pg", VOLUME_AT("va", "/data"))));
	assert_no_risk(plan(UNWRITTEN("va"), both));
	assert_has(
		plan("", SERVICE_WITH("shop_db", "replicas: 2", ON_N1, VOLUME_AT("va", "/data"))),
		"second-writer: service shop_db: its replicas all write");
	assert_has(apply("", both),
		   "second-writer: service shop_web writes to volume \"va\" beside shop_db");
	assert_no_risk(plan("", DB("va") WEB(VOLUME_AT("va", "/up"))
					SERVICE("shop_jobs", VOLUME_AT("va", "/j"))));

	/* They return one after the other. */
	down("ref: shop");
	assert_no_risk(plan("", both));
	assert_no_risk(apply("", DB("va")));
	assert_no_risk(apply("", both));
}

static void a_replica_that_may_start_on_another_node_is_a_risk(void **state)
{
#define FILES(settings, task) SERVICE_WITH("shop_web", settings, task, VOLUME_AT("va", "/up"))
	(void)state;
	up(FILES("replicas: 1", ON_N1));
	assert_has(plan("", FILES("replicas: 2", "")),
		   "split-data: service shop_web: volume \"va\" is only on n1");
	assert_no_risk(plan(UNWRITTEN("va"), FILES("replicas: 2", "")));
	assert_no_risk(plan("", FILES("replicas: 1", "")));
	assert_null(strstr(plan("", FILES("replicas: 2", ON_N1)), "split-data"));
	assert_null(strstr(
		plan("", FILES("replicas: 2 labels { key: \"swarm.rules\" value: compose }", "")),
		"split-data"));
	apply("", FILES("replicas: 2", ON_N1));
	assert_has(apply("", FILES("replicas: 2", "")), "split-data");
	assert_no_risk(plan("", FILES("replicas: 3", "")));
}

static void a_writer_is_remembered_through_down_and_scaling_to_0(void **state)
{
	(void)state;
	up(DB("va"));
	assert_int_equal(scale("shop_db", 0), 0);
	assert_no_risk(plan("", DB("va")));
	assert_int_equal(scale("shop_db", 2), 0);
	assert_has(sw_buf_str(&said), "its replicas all write");
	assert_int_equal(scale("shop_db", 1), 0);
	down("ref: shop");
	assert_has(plan("", DB("va") WEB(VOLUME_AT("va", "/up"))), "second-writer");
}

static void another_project_is_a_second_writer(void **state)
{
	const char *blog = SERVICE("blog_db", VOLUME_AT("va", "/data"));

	(void)state;
	up(DB("va") WEB(VOLUME_AT("va", "/up")));
	assert_has(deploy_with("dry_run: true", "", "blog", blog),
		   "second-writer: service blog_db writes to volume \"va\" beside shop_");
	down("ref: shop");
	assert_no_risk(deploy_with("", "", "blog", blog));
}

/* ---- a forgotten file ---- */

#define ROUTED \
	SERVICE_WITH("shop_web", "replicas: 1 http { host: \"shop.example\" port: 80 }", ON_N1, "")
#define BOTH_FILES "files: \"compose.yaml\" files: \"prod.yaml\""
#define ONE_FILE   "files: \"compose.yaml\""

static void a_route_that_ends_with_a_missing_file_is_a_risk(void **state)
{
	(void)state;
	apply(BOTH_FILES, ROUTED);
	assert_has(plan(ONE_FILE, WEB("")),
		   "missing-file: this deploy lacks prod.yaml, which the last "
		   "one had, and ends the route shop.example");
	assert_no_risk(plan(BOTH_FILES, WEB("")));
	assert_no_risk(plan("", WEB("")));

	/* The file's content has moved into the other one. */
	assert_no_risk(apply(ONE_FILE, ROUTED));
	assert_false(last->changed);
	assert_no_risk(plan(ONE_FILE, WEB("")));
}

static void roll_back(void)
{
	call_with_terms(ctl_tx_for_stack_rollback, &pb__stack_rollback_request__descriptor,
			"ref: shop risk_terms {}");
	assert_true(last->changed);
}

static void a_rollback_restores_the_list_of_files(void **state)
{
	(void)state;
	apply(ONE_FILE, ROUTED);
	apply(BOTH_FILES, ROUTED); /* this makes no generation */
	apply(ONE_FILE, WEB(""));
	roll_back();
	assert_has(plan(ONE_FILE, WEB("")), "missing-file: this deploy lacks prod.yaml");
}

static void a_partial_deploy_keeps_the_earlier_files_on_record(void **state)
{
	(void)state;
	apply(BOTH_FILES, ROUTED DB("va"));
	deploy_with("unselected: shop_web", ONE_FILE " files: \"debug.yaml\"", "shop",
		    ROUTED SERVICE("shop_db", VOLUME_AT("va", "/data") "env: \"DEBUG=1\""));
	assert_has(plan(ONE_FILE, WEB("") DB("va")), "this deploy lacks prod.yaml and debug.yaml");
}

static void accepting_one_risk_accepts_no_other(void **state)
{
	(void)state;
	apply(BOTH_FILES, ROUTED DB("va"));
	plan(ONE_FILE, WEB("") DB("va"));
	sw_autofree char *terms =
		sw_asprintf("holds: true accepted: %s " ONE_FILE " " IMAGE("app", "") WRITTEN("va"),
			    sw_id_format(last->risk_report->risks[0]->key).text);

	apply(terms, WEB("") DB("vb"));
	assert_int_equal(last->risk_report->n_risks, 2);
	assert_true(last->risk_report->is_held);
	apply(terms, WEB("") DB("va"));
	assert_false(last->risk_report->is_held);
}

static void a_standby_goes_on_for_a_mount_that_the_files_do_not_decide(void **state)
{
	const char *policy = "volume_policies { source: rows standby_every_ms: 60000 }";
	sw_autofree char *with_policy = sw_asprintf("%s %s %s", PG("pg@17", ROWS), WEB(""), policy);

	(void)state;
	apply(BOTH_FILES, with_policy);
	assert_lacks(deploy_with("dry_run: true unselected: shop_db", ONE_FILE, "shop",
				 PG("pg@17", ROWS) WEB("")),
		     "ends the standby");
	assert_has(plan(ONE_FILE, PG("pg@17", ROWS) WEB("")), "ends the standby");
	assert_lacks(apply(PG17 BOTH_FILES, PG("pg@17", "") WEB("")), "ends the standby");
	assert_true(db()->mounts[0]->is_inherited);
}

#define RISK_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_with_past, tear_down_all)

int main(void)
{
	const struct CMUnitTest tests[] = {
		RISK_TEST(a_deploy_is_held_until_it_has_its_facts_and_consent),
		RISK_TEST(a_usual_deploy_takes_one_call),
		RISK_TEST(an_empty_volume_or_a_removed_service_is_no_risk),
		RISK_TEST(too_many_terms_are_refused),
		RISK_TEST(hidden_data_is_listed_until_it_is_used_or_dismissed),
		RISK_TEST(data_is_carried_once),
		RISK_TEST(a_pair_needs_data_a_place_and_no_writer),
		RISK_TEST(a_project_is_renamed_by_carrying_its_data),
		RISK_TEST(a_rename_that_leaves_an_orphan_is_a_risk_whose_advice_works_later),
		RISK_TEST(another_program_at_the_same_path_gets_no_files_unasked),
		RISK_TEST(another_subpath_is_a_risk),
		RISK_TEST(a_service_rollback_names_what_it_hides),
		RISK_TEST(swapped_paths_are_a_risk),
		RISK_TEST(a_global_service_that_gets_another_volume_is_a_risk),
		RISK_TEST(a_rollback_to_deleted_data_says_that_it_starts_empty),
		RISK_TEST(pgdata_and_its_mount_move_together),
		RISK_TEST(a_new_pgdata_must_name_the_files),
		RISK_TEST(a_moved_tag_with_another_major_version_is_a_risk),
		RISK_TEST(a_mount_that_leaves_a_volume_path_is_inherited),
		RISK_TEST(under_a_stacks_rules_that_edit_is_a_risk),
		RISK_TEST(a_second_writer_is_a_risk_once),
		RISK_TEST(a_replica_that_may_start_on_another_node_is_a_risk),
		RISK_TEST(a_writer_is_remembered_through_down_and_scaling_to_0),
		RISK_TEST(another_project_is_a_second_writer),
		RISK_TEST(a_route_that_ends_with_a_missing_file_is_a_risk),
		RISK_TEST(a_rollback_restores_the_list_of_files),
		RISK_TEST(a_partial_deploy_keeps_the_earlier_files_on_record),
		RISK_TEST(accepting_one_risk_accepts_no_other),
		RISK_TEST(a_standby_goes_on_for_a_mount_that_the_files_do_not_decide),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
