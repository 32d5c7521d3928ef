// links: control
// with: lib/msg_text.c
/* Tests when a site shows the maintenance page. The project shop has web, with a route, and db, with data. */
#include "manager/data/copies.h"
#include "proto/data/held_data.h"
#include "proto/route/http_maintenance.h"
#include "tests/unit/scope_fixture.h"

#define ROUTES                                \
	"http { host: \"a.test\" port: 80 } " \
	"http { host: \"old.test\" redirect: \"a.test\" } "
#define WEB(name, image)                                          \
	"services { name: " name " replicas: 1 " LABEL_OF("shop") \
		ROUTES IN_CONTAINER("image: " image) " } "
#define DB                                                                     \
	"services { name: shop_db replicas: 1 " LABEL_OF("shop") IN_CONTAINER( \
		"image: db mounts { type: MOUNT_VOLUME source: shop_rows target: \"/d\" }") " } "
#define HELPER                                                                                     \
	"services { name: shop_helper replicas: 1 " LABEL_OF("shop") IN_CONTAINER("image: h") " }" \
											      " "
#define NO_PAGE "(none)"

static struct world *w;

static void finish(struct store_tx *owned_tx)
{
	commit(w, owned_tx);
	store_tx_free(owned_tx);
	run_until_idle(w);
}

static void edit(Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	msg_text_edit(store_tx_edit(tx, kind, id), text);
	finish(tx);
}

static void let_seconds_pass(int n)
{
	for (int i = 0; i < n; i++) {
		w->now_ms += 1000;
		leader_record_heartbeat(w->control.env.leader, 1, (uint64_t)w->now_ms);
		run_until_idle(w);
	}
}

/* The node ends the tasks that are to stop, and starts those of the services in `names`. */
static void act_as_node(const char *names)
{
	struct store_iter it = {0};

	run_until_idle(w);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (const struct store_object *o;
	     (o = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);
		Pb__TaskData data = PB__TASK_DATA__INIT;
		const Pb__TaskStatus running = {.state = PB__TASK_STATE__TASK_RUNNING,
						.data = &data};
		const char *name = store_service(w->store, t->service_id)->spec->name;
		bool is_due = t->desired == PB__TASK_STATE__TASK_RUNNING && t->node_id != 0 &&
			      t->state < PB__TASK_STATE__TASK_RUNNING;

		if (t->desired > PB__TASK_STATE__TASK_RUNNING) {
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
		} else if (is_due && strstr(names, name + strlen("shop_")) != NULL) {
			copies_record_status(tx, t, &running);
			t->state = PB__TASK_STATE__TASK_RUNNING;
			t->state_ms = t->running_ms = w->now_ms;
		}
	}
	finish(tx);
}

static void start(const char *names)
{
	for (int i = 0; i < 3; i++) {
		let_seconds_pass(1);
		act_as_node(names);
	}
}

static void deploy(const char *services)
{
	MUST(w, FULL, "StackApply", "prune: true spec { name: shop %s }", services);
	start("web www db helper");
}

/* Returns the page's message. Redirects never have the page. */
static const char *page_of(const char *service)
{
	run_until_idle(w);
	const Pb__HttpSite *site = store_http_site(w->store, find_service(w, service)->id);
	const Pb__HttpMaintenance *page = http_maintenance_of_site(site);

	assert_int_equal(site->n_rules, 4);
	for (size_t i = 0; i < site->n_rules; i++)
		if (site->rules[i]->action != PB__HTTP_ACTION__ACTION_FORWARD)
			assert_null(site->rules[i]->maintenance);
	return page != NULL ? page->message : NO_PAGE;
}

#define assert_page(message) assert_string_equal(page_of("shop_web"), message)

static void elect_leader(void)
{
	leader_end_term(w->control.env.leader);
	leader_begin_term(w->control.env.leader, (uint64_t)w->now_ms);
	let_seconds_pass(1);
}

static int set_up(void **state)
{
	(void)state;
	w = world_new();
	edit(PB__KIND__KIND_CLUSTER, 1, "ca_key: key");
	put_object(w, PB__KIND__KIND_NODE,
		   "id: 1 state: NODE_READY spec { } description { hostname: n1 }");
	put_object(w, PB__KIND__KIND_OPERATOR, "id: ci name: ci projects: shop");
	elect_leader();
	deploy(WEB("shop_web", "v1") DB HELPER);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	return 0;
}

/* ---- by a command ---- */

static void expect_refusal(enum rpc_role role, const char *request, int code, const char *phrase)
{
	assert_int_equal(call_as(w, role, "HttpMaintain", "%s", request), code);
	if (strstr(w->err.msg, phrase) == NULL)
		fail_msg("%s", w->err.msg);
}

static void test_the_record_keeps_its_beginning(void **state)
{
	(void)state;
	MUST(w, FULL, "HttpMaintain",
	     "ref: shop_web maintenance { message: one since_ms: 5 actor: forged }");
	int64_t began_ms = w->now_ms;

	assert_page("one");
	uint64_t index = w->log_index;

	MUST(w, FULL, "HttpMaintain", "ref: shop_web maintenance { message: one }");
	assert_int_equal(w->log_index, index);
	MUST(w, FULL, "HttpMaintain",
	     "ref: shop_web maintenance { message: two allow: \"10.0.0.0/8\" }");
	assert_page("two");
	const Pb__Service *s = find_service(w, "shop_web");
	const Pb__HttpMaintenance *page =
		http_maintenance_of_site(store_http_site(w->store, s->id));

	assert_int_equal(s->maintenance->since_ms, began_ms);
	assert_string_equal(s->maintenance->actor, "ci");
	assert_string_equal(page->allow[0], "10.0.0.0/8");
	assert_string_equal(page->actor, "");
	MUST(w, FULL, "HttpMaintain", "ref: shop_web");
	assert_page(NO_PAGE);
	index = w->log_index;
	MUST(w, FULL, "HttpMaintain", "ref: shop_web");
	assert_int_equal(w->log_index, index);
}

static void test_the_manager_checks_the_request(void **state)
{
	(void)state;
	expect_refusal(FULL, "ref: shop_db maintenance { }", SW_EPRECOND,
		       "no route leads to service shop_db");
	expect_refusal(FULL, "ref: shop_web maintenance { allow: office }", SW_EINVAL,
		       "expected an address or a range");
	assert_page(NO_PAGE);
}

static const char *judge(const char *message, size_t n_ranges)
{
	static struct sw_error err;
	char *ranges[HTTP_MAINTENANCE_RANGES_MAX + 1];
	const Pb__HttpMaintenance m = {
		.message = (char *)message, .allow = ranges, .n_allow = n_ranges};

	for (size_t i = 0; i < n_ranges; i++)
		ranges[i] = (char *)"2001:db8::/32";
	return http_maintenance_check(&m, &err) != 0 ? err.msg : "";
}

static void test_the_limits_of_a_page(void **state)
{
	static const char *const controls[] = {"a\tb", "a\r\n", "\x1b[2J", "\x7f", "\xc2\x9b"};
	char text[HTTP_MAINTENANCE_MAX_BYTES + 2] = "";

	(void)state;
	assert_string_equal(judge("Zur\xc3\xbc"
				  "ck\xc2\xa0um 9\n<b>&",
				  16),
			    "");
	assert_string_equal(judge("", 17), "17 address ranges: the limit is 16");
	assert_string_equal(judge("Zur\xfc"
				  "ck",
				  0),
			    "the message is not valid UTF-8");
	for (size_t i = 0; i < SW_COUNT(controls); i++)
		assert_non_null(strstr(judge(controls[i], 0), "has a control character"));
	memset(text, 'x', sizeof text - 1);
	assert_string_equal(judge(text + 1, 0), "");
	assert_string_equal(judge(text, 0), "the message has 1025 bytes: the limit is 1024");
}

static void test_many_routes_do_not_multiply_a_long_message(void **state)
{
	sw_auto(sw_buf) struct sw_buf routes = SW_BUF_INIT(1 << 16);
	sw_autofree char *request =
		sw_asprintf("ref: shop_web maintenance { message: \"%01000d\" }", 0);

	(void)state;
	MUST(w, FULL, "HttpMaintain", "%s", request);
	for (int i = 0; i < 300; i++)
		sw_buf_addf(&routes, "http { host: \"h%d.test\" port: 80 } ", i);
	assert_int_equal(deploy_web(w, FULL, sw_buf_str(&routes), ""), 0);
	run_until_idle(w);
	const Pb__HttpSite *site = store_http_site(w->store, find_service(w, "shop_web")->id);

	assert_string_equal(http_maintenance_of_site(site)->message, "");
	expect_refusal(FULL, request, SW_ETOOBIG, "has too many routes for this page");
}

static void test_a_projects_key_reaches_only_its_own_services(void **state)
{
	(void)state;
	assert_int_equal(open_projects(w, "projects: shop"), 0);
	MUST(w, FULL, "StackApply",
	     "spec { name: blog services { name: blog_web http { host: \"b.test\" port: 80 "
	     "} " LABEL_OF("blog") IN_CONTAINER("image: b") " } }");
	expect_refusal(CI, "ref: blog_web maintenance { }", SW_ENOTFOUND,
		       "no such service in the context's project");
	/* This would change nothing, and so only tell that the service exists. */
	expect_refusal(CI, "ref: blog_web", SW_ENOTFOUND,
		       "no such service in the context's project");
	MUST(w, CI, "HttpMaintain", "ref: shop_web maintenance { message: ours }");
	assert_page("ours");
}

static void test_it_outlasts_deploys_and_renames_but_not_the_project(void **state)
{
	(void)state;
	MUST(w, FULL, "HttpMaintain", "ref: shop_web maintenance { message: soon }");
	deploy(WEB("shop_web", "v2") DB);
	assert_page("soon");
	MUST(w, FULL, "StackRollback", "ref: shop generation: 1");
	assert_page("soon");
	deploy(WEB("shop_www", "v2") DB HELPER);
	assert_string_equal(page_of("shop_www"), "soon");
	assert_null(find_service(w, "shop_helper")->maintenance);
	MUST(w, FULL, "StackRemove", "ref: shop");
	start("");
	deploy(WEB("shop_www", "v2"));
	assert_string_equal(page_of("shop_www"), NO_PAGE);
}

/* ---- for a restore ---- */

/* Puts kept data back, which switches one group and holds no service. It makes the entry d1. */
static void replace_rows(void)
{
	sw_autofree char *inventory = sw_asprintf(
		"description { data { is_complete: true items { key: %s } items { key: %s } } }",
		sw_id_format(held_data_key("shop_rows")).text,
		sw_id_format(held_data_key("shop_rows.kept-0")).text);

	edit(PB__KIND__KIND_NODE, 1, inventory);
	MUST(w, FULL, "VolumeAdopt",
	     "volume: shop_rows node: n1 kept: \"shop_rows.kept-0\" confirmed_node_id: 1");
}

static void test_the_page_waits_for_the_service_with_the_data(void **state)
{
	(void)state;
	let_seconds_pass(400);
	replace_rows();
	assert_page(HTTP_RESTORE_MESSAGE);
	start("");
	elect_leader();
	assert_page(HTTP_RESTORE_MESSAGE);
	start("db");
	assert_page(NO_PAGE);

	/* Right after it, an update that stops the tasks first is still an ordinary one. */
	MUST(w, FULL, "StackApply", "spec { name: shop " WEB("shop_web", "v2") DB HELPER " }");
	start("");
	assert_page(NO_PAGE);
}

static void test_it_does_not_wait_for_ever(void **state)
{
	(void)state;
	replace_rows();
	start("");
	let_seconds_pass(290);
	assert_page(HTTP_RESTORE_MESSAGE);
	let_seconds_pass(15);
	assert_page(NO_PAGE);
}

/* Does what a project's restore does once its data has arrived. */
static void hold_project(void)
{
	static const char *const names[] = {"shop_web", "shop_db", "shop_helper"};
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (size_t i = 0; i < SW_COUNT(names); i++) {
		Pb__Service *s =
			store_tx_edit(tx, PB__KIND__KIND_SERVICE, find_service(w, names[i])->id);

		s->held_by_group_id =
			7; /* which does not exist, so the hold ends like a failed one */
		s->restarts_in_order = true;
	}
	for (struct store_iter it = {0};;) {
		const struct store_object *o = store_next(w->store, PB__KIND__KIND_TASK, &it);

		if (o == NULL)
			break;
		msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_TASK, o->id),
			      "desired: TASK_SHUTDOWN was_held: true");
	}
	finish(tx);
}

static void test_a_hold_lasts_until_the_site_and_its_data_are_back(void **state)
{
	(void)state;
	hold_project();
	assert_page(HTTP_RESTORE_MESSAGE);
	start("db");
	let_seconds_pass(400);
	elect_leader();
	assert_page(HTTP_RESTORE_MESSAGE);
	start("web"); /* the helper has no data, so nobody waits for it */
	assert_page(NO_PAGE);

	hold_project();
	start("web helper");
	assert_page(HTTP_RESTORE_MESSAGE);
	start("db");
	assert_page(NO_PAGE);
}

static void test_an_operators_page_comes_first_and_stays(void **state)
{
	(void)state;
	MUST(w, FULL, "HttpMaintain", "ref: shop_web maintenance { message: mine }");
	hold_project();
	assert_page("mine");
	start("web db helper");
	assert_page("mine");
}

static void test_no_replicas_are_no_maintenance(void **state)
{
	(void)state;
	hold_project();
	assert_page(HTTP_RESTORE_MESSAGE);
	MUST(w, FULL, "ServiceScale", "ref: shop_web replicas: 0");
	assert_page(NO_PAGE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_the_record_keeps_its_beginning),
		TEST(test_the_manager_checks_the_request),
		cmocka_unit_test(test_the_limits_of_a_page),
		TEST(test_many_routes_do_not_multiply_a_long_message),
		TEST(test_a_projects_key_reaches_only_its_own_services),
		TEST(test_it_outlasts_deploys_and_renames_but_not_the_project),
		TEST(test_the_page_waits_for_the_service_with_the_data),
		TEST(test_it_does_not_wait_for_ever),
		TEST(test_a_hold_lasts_until_the_site_and_its_data_are_back),
		TEST(test_an_operators_page_comes_first_and_stays),
		TEST(test_no_replicas_are_no_maintenance),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
