// links: control
// with: lib/msg_text.c
/* Tests that a program's services, and its secrets, succeed or return together. */
#include "manager/data/migrations.h"
#include "manager/data/release_spec.h"
#include "manager/data/undo_log.h"
#include "manager/overview/overview.h"
#include "proto/service_state.h"
#include "tests/unit/data_fixture.h"

#define COMPOSE "replicas: 1 labels { key: \"swarm.rules\" value: compose } "
#define RUN(name, image, settings, container)                                                    \
	"services { name: shop_" name " " COMPOSE settings " task { container { image: \"" image \
	"\" " container " } } } "
#define AFTER_MIGRATION "depends_on { service: shop_migrate condition: SERVICE_COMPLETED } "
#define MIGRATE(image, settings)                          \
	"services { name: shop_migrate " COMPOSE settings \
	" task { restart { condition: RESTART_NONE } "    \
	"container { image: \"" image "\" } } } "
#define APP(image) RUN("web", image, "", "") RUN("worker", image, "", "")
#define MIGRATING(image) \
	MIGRATE(image, "") RUN("web", image, AFTER_MIGRATION, "") RUN("worker", image, "", "")
#define ROWS         VOLUME_AT("rows", "/data")
#define USES_KEY     "secrets { name: shop_key target: key } "
#define KEY(content) "secrets { name: shop_key data: \"" content "\" } "

static const Pb__Service *service(const char *key)
{
	sw_autofree char *name = sw_asprintf("shop_%s", key);

	return find_service(w, name);
}

static void let_seconds_pass(int n)
{
	while (n-- > 0) {
		w->now_ms += 1000;
		for (uint64_t node_id = 1; node_id <= 2; node_id++)
			leader_record_heartbeat(w->control.env.leader, node_id,
						(uint64_t)w->now_ms);
		settle();
	}
}

/* Ends the running task of the service's current version. */
static void end_task(const char *key, Pb__TaskState state)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, service(key)->id, &it)) != NULL;) {
		if (t->revision_id != service(key)->revision_id ||
		    t->state != PB__TASK_STATE__TASK_RUNNING)
			continue;
		Pb__Task *ended = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);

		ended->state = state;
		ended->state_ms = w->now_ms;
	}
	assert_false(store_tx_is_empty(tx));
	commit(w, tx);
	store_tx_free(tx);
	settle();
}

static void crash(const char *key)
{
	end_task(key, PB__TASK_STATE__TASK_FAILED);
	let_seconds_pass(8);
}

static void release(const char *services)
{
	up(services);
	if (service("migrate") != NULL)
		end_task("migrate", PB__TASK_STATE__TASK_COMPLETE);
	let_seconds_pass(8);
}

/* Returns the container of the service's only running task. */
static const Pb__ContainerSpec *running(const char *key)
{
	const Pb__ContainerSpec *found = NULL;
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, service(key)->id, &it)) != NULL;)
		if (t->state == PB__TASK_STATE__TASK_RUNNING) {
			assert_null(found);
			found = store_revision(w->store, t->revision_id)->task->container;
		}
	assert_non_null(found);
	return found;
}

static const Pb__Stack *shop(void)
{
	return (const Pb__Stack *)store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop");
}

static void a_worker_waits_for_its_programs_migration(void **state)
{
	(void)state;
	release(MIGRATING("app:1"));
	up(MIGRATING("app:2"));
	let_seconds_pass(8);
	assert_string_equal(running("worker")->image, "app:1");
	end_task("migrate", PB__TASK_STATE__TASK_COMPLETE);
	assert_string_equal(running("worker")->image, "app:2");
}

static void a_failed_migration_leaves_the_worker_as_it_was(void **state)
{
	(void)state;
	release(MIGRATING("app:1"));
	const Pb__ContainerSpec *before = running("worker");

	up(MIGRATING("app:2"));
	crash("migrate");
	assert_ptr_equal(running("worker"), before);
	assert_string_equal(service("worker")->spec->task->container->image, "app:1");
}

static void what_a_migration_needs_does_not_wait_for_it(void **state)
{
	(void)state;
#define NEEDING(image)                                        \
	MIGRATE(image, "depends_on { service: shop_worker }") \
	RUN("web", image, AFTER_MIGRATION, "") RUN("worker", image, "", "")
	release(NEEDING("app:1"));
	up(NEEDING("app:2"));
	assert_string_equal(running("worker")->image, "app:2");
}

static void a_failure_returns_the_program_and_no_other(void **state)
{
	(void)state;
	release(MIGRATING("app:1") RUN("blog", "blog:1", "", ""));
	up(MIGRATING("app:2") RUN("blog", "blog:2", "", ""));
	end_task("migrate", PB__TASK_STATE__TASK_COMPLETE);
	uint64_t n_runs = service("migrate")->job->runs;

	crash("worker");
	assert_string_equal(running("worker")->image, "app:1");
	assert_string_equal(running("web")->image, "app:1");
	assert_has(service("web")->update->message,
		   "together with service shop_worker, which failed");
	assert_string_equal(running("blog")->image, "blog:2");
	assert_int_equal(service("migrate")->job->runs, n_runs);
	assert_int_equal(shop()->n_departed, 2);
}

static void one_build_context_is_one_program(void **state)
{
	(void)state;
	release(RUN("web", "shop-web@1a", "", "") RUN("worker", "shop-worker@1", "", ""));
	deploy_stack("intent { follows_compose: true build_contexts { key: shop_web value: a } "
		     "build_contexts { key: shop_worker value: a } }",
		     "shop",
		     RUN("web", "shop-web@2a", "", "") RUN("worker", "shop-worker@2", "", ""));
	crash("web");
	assert_string_equal(running("worker")->image, "shop-worker@1");
}

static void a_scheduled_job_returns_too(void **state)
{
	(void)state;
#define NIGHTLY(image) \
	RUN("nightly", image, "mode: REPLICATED_JOB schedule { cron: \"@daily\" }", "")
	release(APP("app:1") NIGHTLY("app:1"));
	up(APP("app:2") NIGHTLY("app:2"));
	crash("web");
	assert_string_equal(service("nightly")->spec->task->container->image, "app:1");
}

static void a_service_that_has_run_on_its_data_stays(void **state)
{
	(void)state;
	release(APP("app:1") RUN("files", "app:1", "", ROWS));
	up(APP("app:2") RUN("files", "app:2", "", ROWS));
	crash("web");
	assert_string_equal(running("files")->image, "app:2");
	assert_string_equal(running("worker")->image, "app:1");
}

static void its_own_failure_still_returns_the_others(void **state)
{
	(void)state;
	release(APP("app:1") RUN("files", "app:1", "", ROWS));
	up(APP("app:2") RUN("files", "app:2", "", ROWS));
	crash("files");
	assert_true(service_update_is_paused(service("files")));
	assert_string_equal(running("web")->image, "app:1");
}

static void data_that_an_earlier_version_had_holds_nothing_back(void **state)
{
	(void)state;
	release(APP("app:1") RUN("files", "app:1", "", ROWS));
	release(APP("app:2") RUN("files", "app:2", "", ""));
	up(APP("app:3") RUN("files", "app:3", "", ""));
	crash("web");
	assert_string_equal(running("files")->image, "app:2");
}

static void a_worker_that_was_broken_before_holds_back_no_fix(void **state)
{
	(void)state;
#define FRAIL(image)                            \
	RUN("web", image, "", "")               \
	"services { name: shop_worker " COMPOSE \
	"task { restart { condition: RESTART_NONE } container { image: \"" image "\" } } } "
	release(FRAIL("app:1"));
	crash("worker");
	up(FRAIL("app:2"));
	crash("worker");
	assert_string_equal(running("web")->image, "app:2");
}

static void a_failure_in_a_rollback_returns_no_other(void **state)
{
	(void)state;
	release(APP("app:1"));
	release(APP("app:2"));
	assert_int_equal(try_roll_back(), 0);
	crash("worker");
	assert_string_equal(running("web")->image, "app:1");
}

static void a_stack_keeps_dockers_rules(void **state)
{
	(void)state;
#define PLAIN(name, image)                                                                        \
	"services { name: shop_" name " replicas: 1 update { failure_action: FAILURE_ROLLBACK } " \
	"task { container { image: \"" image "\" } } } "
	release(PLAIN("web", "app:1") PLAIN("worker", "app:1"));
	up(PLAIN("web", "app:2") PLAIN("worker", "app:2"));
	crash("worker");
	assert_string_equal(running("web")->image, "app:2");
}

static void expect_key(const char *content)
{
	const Pb__Secret *key = find_secret(w, "shop_key");

	assert_true(secret_data_equals(key, content));
	assert_int_equal(running("web")->secrets[0]->object_id, key->id);
	assert_int_equal(running("db")->secrets[0]->object_id, key->id);
}

static void a_failed_secret_update_returns_the_earlier_content(void **state)
{
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	(void)state;
	release(KEY("good") RUN("web", "app:1", "", USES_KEY) RUN("db", "db:1", "", USES_KEY ROWS));
	sw_autofree char *name = release_name_of(shop());

	assert_int_equal(request(ctl_tx_for_secret_update, &pb__secret_update_request__descriptor,
				 "ref: shop_key spec { data: bad }", reply),
			 0);
	expect_key("bad");
	crash("web");
	expect_key("good");
	sw_autofree char *name_now = release_name_of(shop());

	assert_string_equal(name_now, name);
}

static void so_does_a_failed_deploy_unless_another_program_has_the_new(void **state)
{
	(void)state;
#define SHARING(content, db_image) \
	KEY(content) RUN("web", "app:1", "", USES_KEY) RUN("db", db_image, "", USES_KEY)
	release(SHARING("good", "app:1"));
	up(SHARING("bad", "app:1"));
	crash("web");
	expect_key("good");
	up(SHARING("other", "db:1"));
	crash("web");
	assert_true(secret_data_equals(find_secret(w, "shop_key"), "other"));
}

static size_t count_guards(void)
{
	return store_http_site(w->store, service("web")->id)->rules[0]->n_sources;
}

static void a_guard_goes_only_once_the_release_has_succeeded(void **state)
{
#define ROUTED(image, guard) \
	RUN("web", image,    \
	    "http { host: \"a.com\" port: 80 certificate: CERTIFICATE_NONE " guard " }", "")
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	(void)state;
	release(ROUTED("app:1", "allow: \"10.0.0.0/8\""));
	assert_int_equal(request(ctl_tx_for_stack_apply, &pb__stack_apply_request__descriptor,
				 "risk_terms { } spec { name: shop " ROUTED("app:2", "") " }",
				 reply),
			 0);
	assert_true(reply->risk_report->is_held);
	sw_autofree char *yes = sw_asprintf("risk_terms { accepted: %s }",
					    sw_id_format(reply->risk_report->risks[0]->key).text);

	deploy_stack(yes, "shop", ROUTED("app:2", ""));
	assert_true(service_is_updating(service("web")));
	assert_int_equal(count_guards(), 1);
	let_seconds_pass(8);
	assert_int_equal(count_guards(), 0);
}

/* Returns the problems of `status` as text. It lasts until the next request. */
static const char *status(void)
{
	struct overview *o =
		overview_new(w->store, &(Pb__OverviewRequest)PB__OVERVIEW_REQUEST__INIT);
	sw_automsg Pb__OverviewReply *reply =
		overview_build_reply(o, &(struct overview_context){w->now_ms}, SIZE_MAX);

	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->n_problems; i++) {
		const Pb__Problem *p = reply->problems[i];

		remember(&p->title, 1);
		remember(p->details, p->n_details);
		for (size_t k = 0; k < p->n_choices; k++)
			remember(&p->choices[k]->command, 1);
	}
	overview_free(o);
	return sw_buf_str(&said);
}

static void status_blames_the_service_that_has_failed(void **state)
{
	(void)state;
	release(APP("app:1"));
	up(APP("app:2"));
	crash("worker");
	let_seconds_pass(8);
	assert_has(status(), "shop_worker was rolled back");
	assert_has(status(), "Rolled back with it: shop_web.");
	assert_lacks(status(), "shop_web was rolled back");
	assert_lacks(status(), "stack rollback shop\n");
}

static void status_names_no_service_of_an_earlier_rollback(void **state)
{
	(void)state;
	release(APP("app:1"));
	up(APP("app:2"));
	crash("worker");
	let_seconds_pass(8);
	up(RUN("web", "app:1", "", "") RUN("worker", "app:3", "", ""));
	crash("worker");
	let_seconds_pass(8);
	assert_has(status(), "shop_worker was rolled back");
	assert_lacks(status(), "Rolled back with it");
}

static void status_offers_a_rollback_while_a_failed_release_runs(void **state)
{
	(void)state;
	release(APP("app:1") RUN("files", "app:1", "", ROWS));
	up(APP("app:2") RUN("files", "app:2", "", ROWS));
	crash("web");
	let_seconds_pass(8);
	assert_has(status(), "shop_files still runs that release");
	assert_has(status(), "swarmctl stack rollback shop\n");
	assert_int_equal(try_roll_back(), 0);
	let_seconds_pass(8);
	assert_lacks(status(), "stack rollback shop\n");
}

/* Does what the switch of a restore does, whose backup is from before the first migration. */
static void replace_only(const char *volume, Pb__DataChangeKind kind)
{
	const struct undo_log_change change = {"shop", kind, 1, ""};
	const Pb__MigrationList none = PB__MIGRATION_LIST__INIT;
	Pb__ReplacedData piece = PB__REPLACED_DATA__INIT;
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	piece.name = (char *)volume;
	undo_log_add(tx, &change, &piece);
	if (kind == PB__DATA_CHANGE_KIND__CHANGE_ADOPT)
		migrations_follow_group(tx, shop(), undo_log_need_entry(tx, &change), &none);
	else
		migrations_follow_data(tx, shop(), undo_log_need_entry(tx, &change), &none);
	commit(w, tx);
	store_tx_free(tx);
}

static void restore_only(const char *volume)
{
	replace_only(volume, PB__DATA_CHANGE_KIND__CHANGE_RESTORE);
}

static void a_migration_goes_on_while_other_data_is_adopted(void **state)
{
	(void)state;
	up(RUN("db", "db:1", "", ROWS)
		   MIGRATE("app:1", "depends_on { service: shop_db condition: SERVICE_STARTED }")
			   RUN("web", "app:1", AFTER_MIGRATION, ""));
	let_seconds_pass(8);
	replace_only("files", PB__DATA_CHANGE_KIND__CHANGE_ADOPT);
	assert_true(service_last_run_has_state(service("migrate"), PB__JOB_STATE__JOB_ACTIVE));
}

static void a_migration_is_owed_only_if_its_own_data_returns(void **state)
{
	(void)state;
	release(RUN("db", "db:1", "", ROWS) MIGRATE(
		"app:1", "depends_on { service: shop_db condition: SERVICE_STARTED }")
			RUN("web", "app:1", AFTER_MIGRATION, VOLUME_AT("files", "/files")));
	restore_only("files");
	assert_false(service_is_owed(service("migrate")));
	assert_int_equal(shop()->migrated->n_keys, 1);
	restore_only("rows");
	assert_true(service_is_owed(service("migrate")));
}

static void a_migration_without_data_of_its_own_follows_the_projects(void **state)
{
	(void)state;
	release(RUN("db", "db:1", "", ROWS) MIGRATING("app:1"));
	restore_only("rows");
	assert_true(service_is_owed(service("migrate")));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_worker_waits_for_its_programs_migration),
		TEST(a_failed_migration_leaves_the_worker_as_it_was),
		TEST(what_a_migration_needs_does_not_wait_for_it),
		TEST(a_failure_returns_the_program_and_no_other),
		TEST(one_build_context_is_one_program),
		TEST(a_scheduled_job_returns_too),
		TEST(a_service_that_has_run_on_its_data_stays),
		TEST(its_own_failure_still_returns_the_others),
		TEST(data_that_an_earlier_version_had_holds_nothing_back),
		TEST(a_worker_that_was_broken_before_holds_back_no_fix),
		TEST(a_failure_in_a_rollback_returns_no_other),
		TEST(a_stack_keeps_dockers_rules),
		TEST(a_failed_secret_update_returns_the_earlier_content),
		TEST(so_does_a_failed_deploy_unless_another_program_has_the_new),
		TEST(a_guard_goes_only_once_the_release_has_succeeded),
		TEST(status_blames_the_service_that_has_failed),
		TEST(status_names_no_service_of_an_earlier_rollback),
		TEST(status_offers_a_rollback_while_a_failed_release_runs),
		TEST(a_migration_goes_on_while_other_data_is_adopted),
		TEST(a_migration_is_owed_only_if_its_own_data_returns),
		TEST(a_migration_without_data_of_its_own_follows_the_projects),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
