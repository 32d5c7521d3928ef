// links: control
// with: lib/msg_text.c
/* Tests that no guard, backup or standby ends without a yes, and that going back keeps them all. */
#include "manager/control/route/route_warnings.h"
#include "tests/unit/risk_fixture.h"

#define APP(name, settings, version) \
	SERVICE_WITH(name, "replicas: 1 " settings, ON_N1, "env: \"V=" version "\"")
#define WEB(routes, version) APP("shop_web", routes, version)
#define ROUTE(settings)      "http { host: \"a.com\" port: 80 " settings " } "
#define OPEN                 ROUTE("")
#define WILDCARD             "http { host: \"*.com\" port: 80 } "
#define PASSWORD             "password_secret: shop_pw "
#define ALLOW                "allow: \"10.0.0.0/8\" "
#define LOGIN                "auth { url: \"http://login:4180/\" service: shop_login } "
#define SECRET(name, text)   "secrets { name: " name " data: \"" text "\" } "
#define LABEL(key, value)    "labels { key: \"traefik." key "\" value: \"" value "\" } "
#define ENABLED              LABEL("enable", "true")
#define ROUTER(name, rule)   LABEL("http.routers." name ".rule", rule)
#define SERVED(host)                            \
	ENABLED ROUTER("r", "Host(`" host "`)") \
		LABEL("http.services.s.loadbalancer.server.port", "80")
#define USES(router, list) LABEL("http.routers." router ".middlewares", list)
#define OFFICE             LABEL("http.middlewares.m.ipallowlist.sourcerange", "10.0.0.0/8")
#define USERS(name) \
	LABEL("http.middlewares.m.basicauth.users", name ":{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")
#define BACKUP(source, cron) \
	"volume_policies { source: " source " backup { target: far cron: \"" cron "\" } } "
#define STANDBY(source) "volume_policies { source: " source " standby_every_ms: 60000 } "

static int set_up_cluster(void **state)
{
	set_up(state);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1), "http { labels: true }");
	store_tx_create(tx, PB__KIND__KIND_BACKUP_TARGET,
			msg_text_read(&pb__backup_target__descriptor,
				      "id: 7 spec { name: far repository: \"/b\" node_id: 1 }"));
	commit(w, tx);
	store_tx_free(tx);
	return 0;
}

/* No way back may have a risk of these kinds. */
static const char *roll_back(void)
{
	const char *text =
		call_with_terms(ctl_tx_for_stack_rollback, &pb__stack_rollback_request__descriptor,
				"ref: shop risk_terms {}");

	assert_string_equal(w->err.msg, "");
	assert_lacks(text, "lost-");
	assert_lacks(text, "loses");
	assert_lacks(text, "this ends");
	return text;
}

/* Returns the rule that forwards the requests for exactly this place. */
static const Pb__HttpRule *rule_of(const char *service, const char *path)
{
	const Pb__HttpSite *site = store_http_site(w->store, find_service(w, service)->id);

	for (size_t i = 0; site != NULL && i < site->n_rules; i++)
		if (site->rules[i]->action == PB__HTTP_ACTION__ACTION_FORWARD &&
		    sw_streq(site->rules[i]->path, path))
			return site->rules[i];
	fail_msg("%s does not serve \"%s\"", service, path);
	return NULL;
}

static void assert_version(const char *variable)
{
	assert_string_equal(find_service(w, "shop_web")->spec->task->container->env[0], variable);
}

static const Pb__Stack *shop(void)
{
	return (const Pb__Stack *)store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop");
}

/* ---- the risks ---- */

static void a_route_that_loses_a_guard_is_a_risk(void **state)
{
	(void)state;
	apply("", WEB(ROUTE(PASSWORD ALLOW), "1") SECRET("shop_pw", "ann:one"));
	assert_has(apply("holds: true", WEB(OPEN, "1")),
		   "lost-guard: a.com loses its password, so anybody can reach it");
	assert_true(last->risk_report->is_held);
	assert_has(plan("", WEB(ROUTE(ALLOW), "1")), "lost-guard: a.com loses its password;");
	assert_has(plan("", APP("shop_new", OPEN, "1")), "lost-guard");
	assert_no_risk(plan("", WEB("", "1")));
	assert_no_risk(plan("", WEB(ROUTE(LOGIN), "1") APP("shop_login", "", "1")));
}

#define WRITER(settings, image, mounts)                                                     \
	"services { name: shop_db " settings " task { container { image: " image " " mounts \
	" } } } "
#define HOST_PATH(settings)    "mounts { source: \"/srv/db\" target: \"/data\" " settings " } "
#define KEYS(settings)         "mounts { type: MOUNT_VOLUME source: keys target: \"/data\" " settings " } "
#define DATA_LABEL(key, value) "labels { key: \"swarm." key ":/data\" value: " value " } "
#define PROJECT_BACKUP \
	"volume_policies { is_default: true backup { target: far cron: \"@daily\" } } "

static void what_no_backup_can_hold_is_a_risk_once(void **state)
{
	static const struct {
		const char *service, *advice; /* NULL if there is no risk */
	} cases[] = {
		{WRITER("replicas: 1", "db", HOST_PATH("")), "volume take-over"},
		{WRITER("replicas: 1", "db", HOST_PATH("read_only: true"))},
		{WRITER("replicas: 1", "db", HOST_PATH("cache: true"))},
		{WRITER("replicas: 1 " DATA_LABEL("data", "scratch"), "db", HOST_PATH(""))},
		{WRITER("replicas: 1", "db", KEYS(""))},
		{WRITER("replicas: 1", "db", KEYS("cache: true"))},
		{WRITER("replicas: 1 " DATA_LABEL("local-data", "external"), "db",
			KEYS("cache: true")),
		 "x-swarm-data: many-writers"},
		{WRITER("replicas: 1", "db", KEYS("driver_opts { key: type value: nfs }")),
		 "x-swarm-data: external"},
		{WRITER("replicas: 1", "db", KEYS("driver_opts { key: type value: tmpfs }"))},
		{WRITER("mode: GLOBAL", "db", KEYS("")), "x-swarm-data: disposable"},
		{WRITER("replicas: 1", "redis", KEYS("")),
		 "x-swarm-before-backup: redis-cli -e save"},
		{WRITER("replicas: 1", "redis", KEYS("cache: true"))},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *stack = sw_asprintf("%s" PROJECT_BACKUP, cases[i].service);
		const char *text = plan("", stack);

		if (cases[i].advice == NULL) {
			assert_no_risk(text);
			continue;
		}
		assert_has(text, "partial-backup");
		assert_has(last->risk_report->risks[0]->advice, cases[i].advice);
	}
	apply("", WRITER("replicas: 1", "db", HOST_PATH("")));
	assert_has(apply("holds: true", WRITER("replicas: 1", "db", HOST_PATH("")) PROJECT_BACKUP),
		   "partial-backup");
	assert_true(last->risk_report->is_held);
	apply("", WRITER("replicas: 1", "db", HOST_PATH("")) PROJECT_BACKUP);
	assert_lacks(plan("", WRITER("replicas: 1", "newer", HOST_PATH("")) PROJECT_BACKUP),
		     "partial-backup");
}

static void a_key_does_not_learn_whose_route_it_opens(void **state)
{
	(void)state;
	apply("", WEB(ENABLED LABEL("http.middlewares.m.compress", "true") OFFICE, "1"));
	deploy_with("", "", "blog", APP("blog_web", SERVED("b.com") USES("r", "m"), "1"));
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__ServiceSpec *spec = ((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE,
							      find_service(w, "shop_web")->id))
					->spec;
	sw_auto(data_review) struct data_review r = {.tx = tx, .stack = "shop", .is_scoped = true};

	for (size_t i = 0; i < spec->n_labels; i++)
		if (strstr(spec->labels[i]->key, "ipallowlist") != NULL)
			msg_set_str(&spec->labels[i]->key, "unread");
	assert_int_equal(review_begin(&r, &w->err), 0);
	route_risks_add(&r);
	assert_int_equal(r.report->n_risks, 1);
	assert_has(r.report->risks[0]->text, "a route of another project loses its guard");
	assert_string_equal(r.report->risks[0]->service, "");
	store_tx_free(tx);
}

static void so_are_backups_that_end(void **state)
{
	(void)state;
	apply("", DB("va") BACKUP("va", "@daily"));
	assert_has(apply("holds: true", DB("va")), "lost-protection: this ends the backups of va");
	assert_true(last->risk_report->is_held);
	assert_lacks(plan("", WEB("", "1")), "lost-protection");
}

/* ---- a stack's rollback ---- */

static void a_rollback_keeps_a_password(void **state)
{
	(void)state;
	apply("", WEB(ROUTE("plain: true"), "1"));
	apply("", WEB(ROUTE(PASSWORD), "2") SECRET("shop_pw", "ann:one"));
	assert_has(roll_back(), "Keeping the present password of a.com\n");
	assert_version("V=1");
	assert_int_equal(rule_of("shop_web", "")->n_users, 1);
	assert_no_risk(apply("", WEB(ROUTE(PASSWORD), "2") SECRET("shop_pw", "ann:one")));

	apply("", WEB(ROUTE(PASSWORD), "3") SECRET("shop_pw", "bob:two"));
	assert_has(roll_back(), "Keeping the present password of a.com\n");
	assert_version("V=2");
	assert_has(rule_of("shop_web", "")->users[0], "bob:");
}

static void a_rollback_keeps_a_login_with_all_that_it_needs(void **state)
{
	(void)state;
	apply("", WEB(OPEN, "1"));
	apply("", WEB(ROUTE(LOGIN), "2") APP("shop_sessions", "", "1") APP("shop_other", "", "1")
			  SERVICE_WITH("shop_login",
				       "replicas: 1 depends_on { service: shop_sessions }",
				       "networks { name: shop_auth }",
				       "secrets { name: shop_key target: k }")
				  SECRET("shop_key",
					 "k") "networks { name: shop_auth driver: overlay }");
	uint64_t revision = find_service(w, "shop_login")->revision_id;

	assert_has(roll_back(), "Keeping the present service shop_login, which a guard needs");
	assert_version("V=1");
	assert_int_equal(rule_of("shop_web", "")->auth->service_id,
			 find_service(w, "shop_login")->id);
	assert_int_equal(find_service(w, "shop_login")->revision_id, revision);
	assert_false(find_service(w, "shop_sessions")->removing);
	assert_null(store_find_by_name(w->store, PB__KIND__KIND_SERVICE, "shop_other"));
	assert_non_null(store_find_by_name(w->store, PB__KIND__KIND_SECRET, "shop_key"));
	assert_false(((const Pb__Network *)store_find_by_name(w->store, PB__KIND__KIND_NETWORK,
							      "shop_auth"))
			     ->retired);
}

static void a_guard_stays_on_its_path_and_follows_a_rename(void **state)
{
	(void)state;
	apply("", WEB(OPEN, "1"));
	apply("", APP("shop_new", OPEN ROUTE("path: \"/admin\" " ALLOW), "2"));
	assert_has(roll_back(), "list of allowed addresses of a.com/admin");
	assert_int_equal(rule_of("shop_web", "/admin")->n_sources, 1);
	assert_int_equal(rule_of("shop_web", "")->n_sources, 0);

	apply("", WEB("http { host: \"b.com\" port: 80 " ALLOW "}", "3"));
	roll_back();
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
}

static void a_guarded_host_does_not_fall_to_a_wildcard(void **state)
{
	(void)state;
	apply("", WEB(WILDCARD, "1"));
	apply("", WEB(WILDCARD ROUTE(ALLOW), "2"));
	assert_has(roll_back(), "Keeping the present list of allowed addresses of a.com");
	assert_version("V=1");
	assert_string_equal(find_service(w, "shop_web")->spec->http[1]->host, "a.com");
}

static void a_target_with_a_guard_of_its_own_returns_as_it_was(void **state)
{
	(void)state;
	apply("", WEB(ROUTE(ALLOW) ROUTE("path: \"/health\""), "1"));
	apply("", WEB(ROUTE("allow: \"192.0.2.1\""), "2"));
	const char *text =
		call_with_terms(ctl_tx_for_stack_rollback, &pb__stack_rollback_request__descriptor,
				"ref: shop risk_terms {}");

	assert_lacks(text, "Keeping");
	assert_lacks(text, "lost-");
	assert_has(text, "a.com/health loses its list of allowed addresses");
	assert_string_equal(rule_of("shop_web", "")->sources[0], "10.0.0.0/8");
	assert_int_equal(rule_of("shop_web", "/health")->n_sources, 0);
}

static void guards_from_labels_stay_too(void **state)
{
	(void)state;
	apply("", WEB(SERVED("a.com"), "1"));
	apply("", WEB(SERVED("a.com") USES("r", "m") USERS("ann"), "2"));
	assert_has(roll_back(), "Keeping the present password of a.com");
	assert_version("V=1");
	assert_has(rule_of("shop_web", "")->users[0], "ann:");
	apply("", WEB(SERVED("a.com") USES("r", "m") USERS("bob"), "3"));
	assert_has(roll_back(), "Keeping the present middleware m of shop_web");
	assert_has(rule_of("shop_web", "")->users[0], "bob:");
}

static void so_do_a_guarded_router_and_the_service_with_its_middleware(void **state)
{
	(void)state;
	apply("", WEB(SERVED("a.com"), "1"));
	apply("",
	      WEB(SERVED("a.com") ROUTER("x", "Host(`a.com`) && PathPrefix(`/x`)") USES("x", "m"),
		  "2") APP("shop_guard", ENABLED OFFICE, "1"));
	assert_has(roll_back(), "service shop_guard, which a guard needs");
	assert_int_equal(rule_of("shop_web", "/x")->n_sources, 1);
}

static void a_guard_stays_between_labels_and_routes(void **state)
{
	(void)state;
	apply("", WEB(OPEN, "1"));
	apply("", WEB(SERVED("a.com") USES("r", "m") OFFICE, "2"));
	roll_back();
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
	apply("", WEB(SERVED("a.com"), "3"));
	apply("", WEB(ROUTE(ALLOW), "4"));
	roll_back();
	assert_version("V=3");
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
}

static void a_neighbor_keeps_the_guard_that_it_borrows(void **state)
{
	const char *compressing = WEB(ENABLED LABEL("http.middlewares.m.compress", "true"), "1");

	(void)state;
	apply("", compressing);
	apply("", WEB(ENABLED OFFICE, "2"));
	deploy_with("", "", "blog", APP("blog_web", SERVED("b.com") USES("r", "m"), "1"));
	assert_has(plan("", compressing), "lost-guard: b.com of service blog_web loses its list");
	roll_back();
	assert_int_equal(rule_of("blog_web", "")->n_sources, 1);
}

static void a_rollback_keeps_backups_and_standbys(void **state)
{
	(void)state;
	apply("", DB("va") WEB("", "1"));
	apply("", DB("va") WEB("", "2") BACKUP("va", "@daily"));
	assert_has(roll_back(), "Keeping the present backups of va");
	assert_version("V=1");
	assert_non_null(shop()->volume_policies[0]->backup);

	apply("",
	      DB("va") WEB("", "3") BACKUP(
		      "va",
		      "@hourly") "volume_policies { is_default: true standby_every_ms: 60000 }");
	assert_has(roll_back(), "Keeping the present standby of the project");
	assert_string_equal(shop()->volume_policies[1]->backup->cron, "@hourly");
}

static void a_volume_that_returns_gets_the_protection_of_its_successor(void **state)
{
	(void)state;
	apply("", DB("va"));
	apply("", DB("vb") STANDBY("vb"));
	assert_has(roll_back(), "Keeping the present standby of va");
}

static void a_saved_release_keeps_them_too(void **state)
{
	(void)state;
	apply("", DB("va") WEB(ROUTE(ALLOW), "2") BACKUP("va", "@daily"));
	assert_no_risk(call_with_terms(
		ctl_tx_for_saved_release, &pb__stack_apply_request__descriptor,
		"prune: true risk_terms {} spec { name: shop " DB("va") WEB(OPEN, "1") "}"));
	assert_version("V=1");
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
	assert_int_equal(shop()->n_volume_policies, 1);
}

/* ---- a single service ---- */

/* Returns the warnings and risks of an update to the first service of `services`, or of a rollback. */
static const char *change_service(const char *name, const char *services)
{
	sw_automsg Pb__StackSpec *stack =
		msg_text_read(&pb__stack_spec__descriptor, services ?: "");
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	Pb__ServiceUpdateRequest r = PB__SERVICE_UPDATE_REQUEST__INIT;
	Pb__RiskTerms terms = PB__RISK_TERMS__INIT;

	r.id = find_service(w, name)->id;
	r.rollback = services == NULL;
	r.spec = r.rollback ? NULL : stack->services[0];
	r.risk_terms = &terms;
	assert_int_equal(handle_request(w, ctl_tx_for_service_update, &r, reply), 0);
	settle();
	sw_buf_reset(&said);
	remember(reply->warnings, reply->n_warnings);
	for (size_t i = 0; i < reply->risk_report->n_risks; i++)
		sw_buf_addf(&said, "%s\n", risk_code(reply->risk_report->risks[i]->kind));
	return sw_buf_str(&said);
}

static void a_single_service_is_judged_alike(void **state)
{
	(void)state;
	apply("", WEB(SERVED("a.com") USES("r", "m") OFFICE, "1") STANDBY("va")
			  SERVICE("shop_db", VOLUME_AT("va", "/data") VOLUME_AT("vb", "/logs")));
	assert_has(change_service("shop_web", WEB(SERVED("a.com") OFFICE, "1")), "lost-guard");
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
	assert_has(change_service("shop_db", SERVICE("shop_db", VOLUME_AT("vb", "/logs"))),
		   "lost-protection");
}

static void a_service_rollback_keeps_a_guard(void **state)
{
	(void)state;
	apply("", WEB(OPEN, "1"));
	apply("", WEB(ROUTE(ALLOW), "2"));
	assert_string_equal(change_service("shop_web", NULL),
			    "the rollback keeps the present list of allowed addresses of a.com\n");
	assert_version("V=1");
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
}

static void fail_new_tasks(const char *service)
{
	const Pb__Service *s = find_service(w, service);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(w->store, s->id, &it)) != NULL;)
		if (t->revision_id == s->revision_id)
			msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_TASK, t->id),
				      "state: TASK_REJECTED message: broken");
	commit(w, tx);
	store_tx_free(tx);
}

static void an_update_that_adds_a_guard_and_fails_leaves_the_guard(void **state)
{
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor,
			      "spec { name: shop " WEB(ROUTE(ALLOW), "2") "}");
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	(void)state;
	apply("", WEB(OPEN, "1"));
	r->spec->services[0]->update->failure_action = PB__FAILURE_ACTION__FAILURE_ROLLBACK;
	assert_int_equal(handle_request(w, ctl_tx_for_stack_apply, r, reply), 0);
	run_until_idle(w);
	fail_new_tasks("shop_web");
	settle();
	assert_version("V=1");
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);
	assert_has(find_service(w, "shop_web")->update->message,
		   "the new list of allowed addresses of a.com stays");
}

/* ---- ports ---- */

#define PORT(target, settings) "ports { target: " target " published: " target " " settings " } "
#define HOST                   "mode: PUBLISH_HOST "
#define LOOPBACK               "host_ip: \"127.0.0.1\" "

static const Pb__PortConfig *only_port(void)
{
	const Pb__ServiceSpec *spec = find_service(w, "shop_web")->spec;

	assert_int_equal(spec->n_ports, 1);
	return spec->ports[0];
}

static void a_rollback_does_not_reopen_a_database(void **state)
{
	(void)state;
	apply("", WEB(PORT("6379", ""), "1"));
	apply("", WEB(PORT("6379", LOOPBACK), "2"));
	assert_has(roll_back(), "Keeping the present restriction on port 6379 of shop_web\n");
	assert_version("V=1");
	assert_string_equal(only_port()->host_ip, "127.0.0.1");

	apply("", WEB(PORT("6379", "host_ip: \"0.0.0.0\"") PORT("8080", ""), "3"));
	apply("", WEB("", "4"));
	assert_has(change_service("shop_web", NULL), "restriction on port 6379");
	assert_int_equal(only_port()->target, 8080);

	apply("", WEB(PORT("6379", ""), "5"));
	apply("", WEB(PORT("6379", ""), "6"));
	assert_lacks(roll_back(), "Keeping");
	assert_string_equal(only_port()->host_ip, "");
}

static void nor_a_way_around_a_guard(void **state)
{
	static const char *const earlier[] = {
		WEB(PORT("3000", "") "http { host: \"a.com\" port: 3000 }", "1"),
		WEB(PORT("3000", "host_ip: \"192.0.2.1\""), "1"),
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(earlier); i++) {
		apply("", earlier[i]);
		apply("", WEB(PORT("3000", LOOPBACK) "http { host: \"a.com\" port: 3000 " ALLOW "}",
			      "2"));
		assert_has(roll_back(), "restriction on port 3000");
		assert_string_equal(only_port()->host_ip, "127.0.0.1");
	}
	apply("", WEB(PORT("3000", "") "http { host: \"a.com\" port: 3000 }", "3"));
	apply("", APP("shop_new", ROUTE(ALLOW), "4"));
	assert_has(roll_back(), "restriction on port 3000");
	assert_int_equal(find_service(w, "shop_web")->spec->n_ports, 0);
}

static void nor_does_an_automatic_one(void **state)
{
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor,
			      "spec { name: shop " WEB(PORT("6379", HOST LOOPBACK), "2") "}");
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	(void)state;
	apply("", WEB(PORT("6379", HOST), "1"));
	r->spec->services[0]->update->failure_action = PB__FAILURE_ACTION__FAILURE_ROLLBACK;
	assert_int_equal(handle_request(w, ctl_tx_for_stack_apply, r, reply), 0);
	run_until_idle(w);
	fail_new_tasks("shop_web");
	settle();
	assert_version("V=1");
	assert_string_equal(only_port()->host_ip, "127.0.0.1");
	assert_string_equal(store_revision(w->store, find_service(w, "shop_web")->revision_id)
				    ->ports[0]
				    ->host_ip,
			    "127.0.0.1");
}

static void a_list_that_admits_everybody_does_not_return(void **state)
{
	(void)state;
	apply("", WEB(ROUTE("allow: \"0.0.0.0/0\""), "1"));
	apply("", WEB(ROUTE(ALLOW), "2"));
	assert_has(roll_back(), "Keeping the present list of allowed addresses");
	assert_int_equal(rule_of("shop_web", "")->n_sources, 1);

	apply("", WEB(SERVED("a.com") USES("r", "m")
			      LABEL("http.middlewares.m.ipallowlist.sourcerange", "::/0"),
		      "3"));
	apply("", WEB(SERVED("a.com") USES("r", "m") OFFICE, "4"));
	roll_back();
	assert_string_equal(rule_of("shop_web", "")->sources[0], "10.0.0.0/8");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_cluster, tear_down_all)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_route_that_loses_a_guard_is_a_risk),
		CASE(what_no_backup_can_hold_is_a_risk_once),
		CASE(a_key_does_not_learn_whose_route_it_opens),
		CASE(so_are_backups_that_end),
		CASE(a_rollback_keeps_a_password),
		CASE(a_rollback_keeps_a_login_with_all_that_it_needs),
		CASE(a_guard_stays_on_its_path_and_follows_a_rename),
		CASE(a_guarded_host_does_not_fall_to_a_wildcard),
		CASE(a_target_with_a_guard_of_its_own_returns_as_it_was),
		CASE(guards_from_labels_stay_too),
		CASE(so_do_a_guarded_router_and_the_service_with_its_middleware),
		CASE(a_guard_stays_between_labels_and_routes),
		CASE(a_neighbor_keeps_the_guard_that_it_borrows),
		CASE(a_rollback_keeps_backups_and_standbys),
		CASE(a_volume_that_returns_gets_the_protection_of_its_successor),
		CASE(a_saved_release_keeps_them_too),
		CASE(a_single_service_is_judged_alike),
		CASE(a_service_rollback_keeps_a_guard),
		CASE(a_rollback_does_not_reopen_a_database),
		CASE(nor_a_way_around_a_guard),
		CASE(nor_does_an_automatic_one),
		CASE(a_list_that_admits_everybody_does_not_return),
		CASE(an_update_that_adds_a_guard_and_fails_leaves_the_guard),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
