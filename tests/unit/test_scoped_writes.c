// links: control dispatch
// with: lib/msg_text.c
/* Tests what an operator who is limited to a project may change (manager/scope). */
#include "manager/dispatch/backup_commands.h"
#include "manager/scope/exposed_dirs.h"
#include "tests/unit/scope_fixture.h"

static struct world *world_with_shop(void)
{
	struct world *w = world_with_neighbor();

	assert_int_equal(open_projects(w, "projects: shop"), 0);
	assert_int_equal(deploy_web(w, CI, "", ""), 0);
	return w;
}

static void expect_refusal(const struct world *w, int rc, const char *phrase)
{
	if (rc == 0 || strstr(w->err.msg, phrase) == NULL)
		fail_msg("expected a refusal with \"%s\", got %d: %s", phrase, rc, w->err.msg);
}

static void expect_success(const struct world *w, int rc)
{
	if (rc != 0)
		fail_msg("%s", w->err.msg);
}

enum way { BY_RUN, BY_UP, BY_PLAN, BY_UPDATE, N_WAYS };

static int attempt(struct world *w, enum way way, const char *edit)
{
	const char *spec = web_with(edit, IN_CONTAINER("env: \"V=2\""));

	if (way == BY_UPDATE)
		return call_as(w, CI, "ServiceUpdate", "id: %s spec { %s }",
			       id_of(w, PB__KIND__KIND_SERVICE, "shop_web").text, spec);
	if (way == BY_RUN)
		return call_as(w, CI, "ServiceRun", "stack_id: %s spec { %s }",
			       id_of(w, PB__KIND__KIND_STACK, "shop").text, spec);
	return call_as(w, CI, "StackApply", "dry_run: %s spec { name: shop services { %s } }",
		       way == BY_PLAN ? "true" : "false", spec);
}

static void each_reach_is_refused_in_every_way_until_it_is_given(void **state)
{
	(void)state;
	for (size_t i = 0; i < SW_COUNT(reaches); i++) {
		const struct reach *r = &reaches[i];
		sw_autofree char *phrase = sw_asprintf("shop has not been given %s", r->phrase);
		/* A one-off task has no routes, and can't share a port with its service. */
		bool is_route = strstr(r->edit, "http {") != NULL,
		     is_port = strstr(r->edit, "ports") != NULL;
		struct world *w = world_with_shop();

		for (enum way way = is_route ? BY_UP : BY_RUN; way < N_WAYS; way++)
			expect_refusal(w, attempt(w, way, r->edit), phrase);
		expect_success(w, deploy_web(w, FULL, r->edit, ""));
		for (enum way way = is_port ? BY_UP : BY_RUN; way < N_WAYS; way++)
			expect_success(w, attempt(w, way, r->edit));
		expect_success(w, call_as(w, CI, "StackRollback", "ref: shop generation: 2"));
		/* The next deploy withdraws it. */
		expect_success(w, deploy_web(w, FULL, "", ""));
		expect_refusal(w, call_as(w, CI, "StackRollback", "ref: shop generation: 2"),
			       phrase);
		world_free(w);
	}
}

static void a_gift_allows_only_itself(void **state)
{
	static const struct {
		const char *given, *wanted, *rest_of_stack, *phrase;
	} cases[] = {
		{MOUNT("source: \"/srv/a\" read_only: true"), MOUNT("source: \"/srv/a\""), "",
		 "given host path /srv/a"},
		{MOUNT("source: \"/srv/a\""), MOUNT("source: \"/srv/a/link\""), "",
		 "given host path /srv/a/link"},
		{"ports { target: 80 published: 81 host_ip: \"127.0.0.1\" }",
		 "ports { target: 80 published: 81 }", "", "given port 81/tcp."},
		{"task { networks { name: shop_x_net } }",
		 "task { networks { name: shop_x_net aliases: db } }", "",
		 "the name db on network shop_x_net"},
		{"http { host: \"a.example\" port: 80 }",
		 "http { host: \"a.example\" port: 80 password_secret: shop_x_key }", "",
		 "secret shop_x_key for passwords"},
		{"", "",
		 "networks { name: shop_n driver: overlay ipam { subnet: \"10.77.0.0/24\" } }",
		 "subnet 10.77.0.0/24"},
		{"", "", "networks { name: proxy driver: overlay }",
		 "the name proxy for a network"},
		{"", "", "volumes { name: shop_x_next " LABEL_OF("shop") "}",
		 "the name shop_x_next for a volume"},
		{"", MOUNT("type: MOUNT_VOLUME source: shop_d"),
		 "volumes { name: shop_d " LABEL_OF(
			 "shop") "} volume_policies { source: shop_d backup { target: vault cron: "
				 "\"0 3 * * *\" } }",
		 "backup target vault"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct world *w = world_with_shop();

		expect_success(w, deploy_web(w, FULL, cases[i].given, ""));
		expect_refusal(w, deploy_web(w, CI, cases[i].wanted, cases[i].rest_of_stack),
			       cases[i].phrase);
		expect_success(w, deploy_web(w, FULL, cases[i].wanted, cases[i].rest_of_stack));
		/* The gifts outlive `down`. */
		MUST(w, CI, "StackRemove", "ref: shop");
		run_until_idle(w);
		expect_success(w, deploy_web(w, CI, cases[i].wanted, cases[i].rest_of_stack));
		world_free(w);
	}
}

#define ASKS_NEIGHBOR(rest)                                                   \
	"http { host: \"a.example\" port: 80 auth { service: shop_x_db url: " \
	"\"http://shop_x_db:" rest "\" } }"

static void each_url_of_a_neighbor_needs_its_own_gift(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	expect_success(w, deploy_web(w, FULL, "http { host: \"a.example\" port: 80 }", ""));
	expect_refusal(w, deploy_web(w, CI, ASKS_NEIGHBOR("4180/"), ""),
		       "service shop_x_db as the authenticator http://shop_x_db:4180/");
	expect_success(w, deploy_web(w, FULL, ASKS_NEIGHBOR("4180/"), ""));
	expect_success(w, attempt(w, BY_UP, ASKS_NEIGHBOR("4180/")));
	expect_refusal(w, deploy_web(w, CI, ASKS_NEIGHBOR("5432/"), ""), "http://shop_x_db:5432/");
	expect_refusal(w, deploy_web(w, CI, ASKS_NEIGHBOR("4180/admin"), ""), ":4180/admin");
	world_free(w);
}

#define DEFINES_LOGIN                                                                \
	"labels { key: \"traefik.http.middlewares.SSO.forwardAuth.address\" value: " \
	"\"http://web/\" }"

static void let_neighbor_list_login(struct world *w)
{
	MUST(w, FULL, "StackApply",
	     "spec { name: wiki services { name: wiki_web replicas: 1 " LABEL_OF(
		     "wiki") "labels { key: \"traefik.http.routers.a.middlewares\" value: \"zip, "
			     "sso@file\" } "
			     "task { container { image: i } } } }");
}

static void a_key_cannot_become_the_authenticator_of_a_neighbor(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	expect_refusal(w, deploy_web(w, CI, DEFINES_LOGIN, ""),
		       "label traefik.http.middlewares.SSO");
	expect_success(w, deploy_web(w, FULL, DEFINES_LOGIN, ""));
	expect_success(w, deploy_web(w, CI, "", ""));
	/* The label was given for the project's own routes. */
	let_neighbor_list_login(w);
	expect_refusal(w, deploy_web(w, CI, DEFINES_LOGIN, ""),
		       "the middleware SSO of another project's routes");
	world_free(w);
}

static void a_login_that_a_neighbor_has_chosen_can_still_be_deployed(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	expect_success(w, deploy_web(w, FULL, DEFINES_LOGIN, ""));
	let_neighbor_list_login(w);
	expect_success(w, attempt(w, BY_UP, DEFINES_LOGIN));
	world_free(w);
}

static void data_and_paths_cannot_be_claimed(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	put_object(w, PB__KIND__KIND_VOLUME_COPY, "id: c name: shop_old node_id: n");
	expect_refusal(w, deploy_web(w, CI, "", "volumes { name: shop_old " LABEL_OF("shop") "}"),
		       "the data that is already in shop_old");
	expect_refusal(w, deploy_web(w, CI, "", "volumes { name: shop_d " LABEL_OF("shop_x") "}"),
		       "outside the context's project");
	expect_success(w, deploy_web(w, CI,
				     MOUNT("source: \"/var/lib/swarm/projects/shop/files/d\" "
					   "project { shared: true host_path: \"/etc\" }"),
				     ""));
	assert_string_equal(
		find_service(w, "shop_web")->spec->task->container->mounts[0]->project->host_path,
		"");
	expect_success(w,
		       deploy_web(w, CI, MOUNT("source: \"/etc/localtime\" read_only: true"), ""));
	expect_refusal(w, call_as(w, RPC_ROLE_PROJECT_VIEWER, "StackApply", "spec { name: shop }"),
		       "is read-only");
	expect_refusal(w,
		       call_as(w, RPC_ROLE_PROJECT_VIEWER, "StackApply",
			       "dry_run: true spec { name: shop_x }"),
		       "is outside project shop");
	world_free(w);
}

static void root_is_not_handed_out_unawares(void **state)
{
	struct world *w = world_with_shop();
	struct store_iter it = {0};
	const Pb__Task *t;

	(void)state;
	MUST(w, FULL, "ServiceRun", "stack_id: %s spec { %s }",
	     id_of(w, PB__KIND__KIND_STACK, "shop").text, web_with(MOUNT("source: \"/\""), ""));
	run_until_idle(w);
	do
		assert_non_null(
			t = (const Pb__Task *)store_next(w->store, PB__KIND__KIND_TASK, &it));
	while (!store_service(w->store, t->service_id)->one_off);
	expect_refusal(w, gifts_check_task(w->store, t, &w->err), "not been given: host path /");
	expect_success(w, deploy_web(w, FULL, MOUNT("source: \"/var/run/docker.sock\""), ""));
	assert_non_null(strstr(last_reply, "operator ci now has root"));
	expect_refusal(w, open_projects(w, "projects: shop"), "would have root");
	expect_success(w, open_projects(w, "projects: shop read_only: true"));
	expect_success(w, open_projects(w, "projects: shop force: true"));
	world_free(w);
}

static void a_backup_command_enters_no_task_that_an_exec_could_not(void **state)
{
	struct world *w = world_with_shop();
	struct store_iter it = {0};
	size_t n_refused = 0;

	(void)state;
	expect_success(w, deploy_web(w, CI, "before_backup { command: save }", ""));
	expect_success(w, deploy_web(w, FULL, "task { container { privileged: true } }", ""));
	run_until_idle(w);
	/* The gift is withdrawn, but the privileged task has yet to be replaced. */
	expect_success(w, deploy_web(w, FULL, "before_backup { command: save }", ""));
	for (const Pb__Task *t;
	     (t = (const Pb__Task *)store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const Pb__Service *s = store_service(w->store, t->service_id);
		const Pb__Revision *r = store_revision(w->store, t->revision_id);
		sw_automsg Pb__TaskAssignment *a = msg_new(&pb__task_assignment__descriptor);

		if (s->spec->before_backup == NULL || r == NULL)
			continue;
		backup_commands_add_to_assignment(w->store, s, t, a);
		assert_int_equal(a->before_backup->n_command,
				 r->task->container->privileged ? 0 : 1);
		n_refused += strstr(a->before_backup_refusal, "not been given: privileged") != NULL;
	}
	assert_true(n_refused > 0);
	world_free(w);
}

/* ---- limits ---- */

#define ON(constraint)   " task { placement { constraints: \"" constraint "\" } }"
#define GIVEN_PATH(rest) MOUNT("source: \"/srv/a\" read_only: true " rest)
#define BOUND                                                                               \
	"driver_opts { key: device value: \"/srv/b\" } driver_opts { key: o value: bind } " \
	"driver_opts { key: type value: none } "
#define BOUND_VOLUME       "volumes { name: shop_b " BOUND LABEL_OF("shop") "}"
#define OWN_VOLUME(name)   " volumes { name: " name " " LABEL_OF("shop") "} "
#define DATA(name)         "mounts { type: MOUNT_VOLUME target: \"/" name "\" source: " name " } "
#define BACKUP(rest)       "backup { target: vault cron: \"0 3 * * *\" " rest " }"
#define POLICY(name, rest) OWN_VOLUME(name) "volume_policies { source: " name " " rest " } "
#define DEFAULT(rest)      "volume_policies { is_default: true " BACKUP(rest) " } "
#define STANDBY(rest)      "volume_policies { is_default: true standby_every_ms: " rest " } "
#define WITH_D             IN_CONTAINER(DATA("shop_d"))
#define OTHER_SERVICE(text)                                         \
	"services { name: shop_other replicas: 1 " LABEL_OF("shop") \
		IN_CONTAINER("image: i " text) " } "

struct deploy {
	const char *edit, *rest_of_stack;
};

/* After a full operator has deployed `given`, the key deploys `wanted`. */
static const struct widening {
	struct deploy given, wanted;
	const char *phrase; /* of the refusal; NULL if the change is allowed */
} widenings[] = {
	{{GIVEN_PATH("") ON("node.hostname == n1"), ""},
	 {GIVEN_PATH("") ON("node.hostname == n2"), ""},
	 "host path /srv/a without the limit \"where node.hostname == n1\""},
	{{MOUNT("source: \"/srv/a\"") ON("node.role == worker"), ""},
	 {GIVEN_PATH(""), ""},
	 "node.role == worker"},
	{{GIVEN_PATH("") ON("node.labels.a == x; y"), ""},
	 {GIVEN_PATH("") ON("node.labels.a == x"), ""},
	 "node.labels.a == x%3B y"},
	{{GIVEN_PATH(""), ""}, {GIVEN_PATH("") ON("node.hostname == n2"), ""}, NULL},
	{{ON("node.hostname == n1"), ""}, {ON("node.hostname == n2"), ""}, NULL},
	{{IN_CONTAINER("cap_add: CAP_NET_ADMIN") ON("node.role == worker"), ""},
	 {IN_CONTAINER("cap_add: CAP_NET_ADMIN"), ""},
	 "CAP_NET_ADMIN without the limit"},
	{{GIVEN_PATH("recursive: readonly"), ""}, {GIVEN_PATH(""), ""}, "read-only below"},
	{{GIVEN_PATH("recursive: disabled"), ""},
	 {GIVEN_PATH("recursive: readonly"), ""},
	 "no mounts below"},
	{{GIVEN_PATH("recursive: readonly"), ""}, {GIVEN_PATH("recursive: disabled"), ""}, NULL},
	{{MOUNT("type: MOUNT_VOLUME source: shop_x_data subpath: public"), ""},
	 {MOUNT("type: MOUNT_VOLUME source: shop_x_data"), ""},
	 "subpath public"},
	{{MOUNT("type: MOUNT_VOLUME source: shop_b read_only: true"), BOUND_VOLUME},
	 {MOUNT("type: MOUNT_VOLUME source: shop_b"), BOUND_VOLUME},
	 "the limit \"read-only\""},
	{{MOUNT("type: MOUNT_VOLUME source: shop_b read_only: true"), BOUND_VOLUME},
	 {MOUNT("type: MOUNT_VOLUME source: shop_b driver: local"), BOUND_VOLUME},
	 "the limit \"read-only\""},

	{{WITH_D, POLICY("shop_d", BACKUP("keep_last: 30"))},
	 {WITH_D, POLICY("shop_d", BACKUP("keep_last: 1"))},
	 "keep last >= 30"},
	{{WITH_D, POLICY("shop_d", BACKUP("keep_last: 30"))},
	 {WITH_D, POLICY("shop_d", BACKUP("keep_last: 100 keep_yearly: 1"))},
	 NULL},
	{{WITH_D, POLICY("shop_d", BACKUP(""))},
	 {WITH_D, POLICY("shop_d", BACKUP("keep_last: 1"))},
	 "keep the default"},
	{{WITH_D, POLICY("shop_d", BACKUP("keep_last: 30"))},
	 {WITH_D, POLICY("shop_d", "backup { target: vault cron: \"* * * * *\" keep_last: 30 }")},
	 "cron 0 3 * * * in UTC"},
	{{WITH_D, POLICY("shop_d", BACKUP(""))},
	 {WITH_D, OWN_VOLUME("shop_d")},
	 "the data in shop_d without the limit \"backups to vault\""},
	{{WITH_D, POLICY("shop_d", BACKUP(""))},
	 {WITH_D, POLICY("shop_d", BACKUP("") " max_pause_ms: 1")},
	 "x-max-pause"},
	{{WITH_D, POLICY("shop_d", BACKUP(""))}, {"", ""}, NULL},
	{{WITH_D, OWN_VOLUME("shop_d") DEFAULT("")},
	 {MOUNT("type: MOUNT_VOLUME source: shop_d cache: true"), OWN_VOLUME("shop_d") DEFAULT("")},
	 "backups to vault"},
	{{MOUNT("type: MOUNT_VOLUME"), DEFAULT("")},
	 {MOUNT("type: MOUNT_VOLUME"), ""},
	 "the data in /m of shop_web"},
	{{WITH_D, POLICY("shop_d", BACKUP("") " standby_every_ms: 60000")},
	 {WITH_D, POLICY("shop_d", BACKUP(""))},
	 "a standby"},
	{{WITH_D, POLICY("shop_d", BACKUP("") " standby_every_ms: 60000")},
	 {WITH_D, POLICY("shop_d", BACKUP("") " standby_every_ms: 600000")},
	 "<= 60000"},
	{{WITH_D, POLICY("shop_d", BACKUP("") " standby_every_ms: 60000")},
	 {WITH_D, POLICY("shop_d", BACKUP("") " standby_every_ms: 5000")},
	 NULL},
	{{WITH_D, OWN_VOLUME("shop_d") STANDBY("60000")},
	 {WITH_D, OWN_VOLUME("shop_d") STANDBY("600000")},
	 "<= 60000"},
	{{WITH_D, OWN_VOLUME("shop_d") STANDBY("60000")},
	 {WITH_D, OWN_VOLUME("shop_d") STANDBY("60000 max_pause_ms: 1")},
	 "x-max-pause"},
	{{WITH_D, OWN_VOLUME("shop_d") STANDBY("60000")},
	 {WITH_D, OWN_VOLUME("shop_d") STANDBY("5000")},
	 NULL},
	/* One volume gets the other's schedule, by name or by sharing a service with it. */
	{{WITH_D, POLICY("shop_d", BACKUP("keep_last: 30")) POLICY("shop_e", BACKUP("keep_last: 1"))
			  OTHER_SERVICE(DATA("shop_e"))},
	 {WITH_D, POLICY("shop_d", BACKUP("keep_last: 1")) POLICY("shop_e", BACKUP("keep_last: 1"))
			  OTHER_SERVICE(DATA("shop_e"))},
	 "the data in shop_d without the limit \"keep last >= 30\""},
	{{WITH_D, OWN_VOLUME("shop_d") DEFAULT("keep_last: 30")
			  POLICY("shop_e", BACKUP("keep_last: 1")) OTHER_SERVICE(DATA("shop_e"))},
	 {IN_CONTAINER(DATA("shop_d") DATA("shop_e")),
	  OWN_VOLUME("shop_d") DEFAULT("keep_last: 30") POLICY("shop_e", BACKUP("keep_last: 1"))},
	 "the data in shop_d without the limit \"keep last >= 30\""},
};

/* Says yes if the deploy ends a backup or a standby. */
static int deploy_as(struct world *w, enum rpc_role role, struct deploy d)
{
	sw_autofree char *request = sw_asprintf(
		"prune: true knows_project_standby: true spec { name: shop services { %s } %s }",
		web_with(d.edit, ""), d.rest_of_stack);
	sw_auto(sw_buf) struct sw_buf keys = SW_BUF_INIT(4096);
	int rc = call_as(w, role, "StackApply", "%s risk_terms { takes_backups: true }", request);

	if (rc != 0 || strstr(last_reply, "risks {") == NULL)
		return rc;
	sw_automsg Pb__StackApplyReply *held =
		msg_text_read(&pb__stack_apply_reply__descriptor, last_reply);

	for (size_t i = 0; i < held->risk_report->n_risks; i++)
		sw_buf_addf(&keys, "accepted: %s ",
			    sw_id_format(held->risk_report->risks[i]->key).text);
	return call_as(w, role, "StackApply", "%s risk_terms { takes_backups: true %s }", request,
		       sw_buf_str(&keys));
}

static void take_down(struct world *w, enum rpc_role role)
{
	MUST(w, role, "StackRemove", "ref: shop");
	run_until_idle(w);
}

/* Leaves the project's list as release 0.4 wrote it. */
static void forget_limits(struct world *w)
{
	const struct store_object *record =
		store_find_by_name(w->store, PB__KIND__KIND_PROJECT, "shop");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__ProjectGifts *gifts =
		((Pb__Project *)store_tx_edit(tx, PB__KIND__KIND_PROJECT, record->id))->given;

	while (gifts->n_items > 0 &&
	       sw_skip_prefix(gifts->items[gifts->n_items - 1], "limit of ") != NULL)
		free(gifts->items[--gifts->n_items]);
	commit(w, tx);
	store_tx_free(tx);
}

static void try_widening(const struct widening *c, bool is_from_0_4, bool is_down)
{
	bool has_project_standby =
		strstr(c->given.rest_of_stack, "is_default: true standby_every_ms") != NULL;

	/* The deploy that gives a project x-swarm-standby also records its limits. */
	if (has_project_standby && is_from_0_4)
		return;
	struct world *w = world_with_shop();

	expect_success(w, deploy_as(w, FULL, c->given));
	if (is_from_0_4)
		forget_limits(w);
	if (is_down)
		take_down(w, CI);
	int rc = deploy_as(w, CI, c->wanted);

	if (c->phrase != NULL)
		expect_refusal(w, rc, c->phrase);
	else
		expect_success(w, rc);
	expect_success(w, deploy_as(w, CI, c->given));
	expect_success(w, deploy_as(w, FULL, c->wanted));
	take_down(w, CI);
	expect_success(w, deploy_as(w, CI, c->wanted));
	world_free(w);
}

static void a_gift_keeps_the_limits_that_it_was_deployed_with(void **state)
{
	(void)state;
	for (size_t i = 0; i < SW_COUNT(widenings); i++)
		for (int past = 0; past < 4; past++)
			try_widening(&widenings[i], past % 2 == 1, past / 2 == 1);
}

static void backups_survive_a_detour_and_a_rollback(void **state)
{
	const struct deploy few = {WITH_D, POLICY("shop_d", BACKUP("keep_last: 1"))},
			    many = {WITH_D, POLICY("shop_d", BACKUP("keep_last: 30"))};
	struct world *w = world_with_shop();

	(void)state;
	expect_success(w, deploy_as(w, FULL, few));
	expect_success(w, deploy_as(w, FULL, many));
	MUST(w, CI, "StackRollback", "ref: shop generation: 2");
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop");

	assert_int_equal(stack->volume_policies[0]->backup->keep_last, 30);
	expect_success(w, deploy_web(w, CI, "", ""));
	expect_refusal(w, attempt(w, BY_UPDATE, WITH_D), "backups to vault");
	expect_success(w, deploy_as(w, CI, many));
	MUST(w, FULL, "StackRollback", "ref: shop generation: 2");
	expect_refusal(w, deploy_as(w, CI, few), "keep last >= 30");
	expect_success(w, deploy_as(w, FULL, few));
	expect_success(w, deploy_as(w, CI, few));
	world_free(w);
}

/* ---- neighbors ---- */

static int deploy_on_own_network(struct world *w, enum rpc_role role, const char *attachment,
				 const char *container)
{
	sw_autofree char *edit = sw_asprintf(
		"task { networks { name: shop_net %s } container { %s } }", attachment, container);

	return deploy_web(w, role, edit, "networks { name: shop_net driver: overlay }");
}

static void names_are_guarded_once_a_neighbor_has_joined(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	expect_success(w, deploy_on_own_network(w, CI, "aliases: www", ""));
	MUST(w, FULL, "StackApply",
	     "spec { name: edge services { name: edge_proxy replicas: 1 " LABEL_OF(
		     "edge") "task { container { image: p } networks { name: shop_net } } } }");
	expect_refusal(w, deploy_on_own_network(w, CI, "aliases: shop_x_db", ""),
		       "the name shop_x_db on network shop_net");
	expect_refusal(w, deploy_on_own_network(w, CI, "", "hostname: \"api.example\""),
		       "the name api.example on");
	expect_refusal(
		w,
		deploy_web(
			w, CI, "",
			"services { name: shop_X_db replicas: 1 " LABEL_OF(
				"shop") "task { container { image: i } networks { name: shop_net } "
					"} } networks { name: shop_net driver: overlay }"),
		"the name shop_X_db on");
	/* The name that it had by then is its own, even after a deploy without it. */
	expect_success(w, deploy_on_own_network(w, CI, "aliases: www", "env: \"V=2\""));
	expect_success(w, deploy_on_own_network(w, CI, "", ""));
	expect_success(w, deploy_on_own_network(w, CI, "aliases: www", ""));
	expect_success(w, deploy_on_own_network(w, FULL, "aliases: api", ""));
	expect_success(w, deploy_on_own_network(w, CI, "aliases: api", "env: \"V=3\""));
	expect_refusal(w, deploy_on_own_network(w, CI, "aliases: www", ""), "the name www on");
	world_free(w);
}

/* A volume that is declared `external` is mounted, but is not among the stack's. */
static int deploy_later_project(struct world *w, const char *volume, bool is_external)
{
	sw_autofree char *declared =
		sw_asprintf("volumes { name: \"%s\" " LABEL_OF("shop_y") "}", volume);

	return call_as(w, FULL, "StackApply",
		       "spec { name: shop_y services { name: shop_y_db replicas: 1 " LABEL_OF(
			       "shop_y") IN_CONTAINER("image: i mounts { type: MOUNT_VOLUME "
						      "target: \"/d\" source: \"%s\" }") " } %s }",
		       volume, is_external ? "" : declared);
}

static void a_later_project_does_not_walk_into_a_claimed_volume(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	expect_success(w,
		       deploy_web(w, CI, "", OWN_VOLUME("shop_y_data") OWN_VOLUME("shop_y_db-1")));
	expect_refusal(w, deploy_later_project(w, "shop_y_data", false),
		       "shop_y_data belongs to project shop");
	expect_refusal(w, deploy_later_project(w, "shop_y_db-{{.Task.Slot}}", false),
		       "shop_y_db-1 belongs to project shop");
	expect_success(w, deploy_later_project(w, "shop_x_data", false)); /* shop_x has no key */
	expect_success(w, deploy_later_project(w, "shop_y_data", true));
	expect_success(w, deploy_later_project(w, "shop_y_data", false)); /* it has it by now */
	world_free(w);
}

static void only_a_key_that_can_write_makes_nodes_guard_a_path(void **state)
{
	struct world *w = world_with_shop();

	(void)state;
	expect_success(w, deploy_web(w, FULL, MOUNT("source: \"/srv/www\""), ""));
	for (int is_read_only = 0; is_read_only < 2; is_read_only++) {
		sw_automsg Pb__TaskAssignment *a = msg_new(&pb__task_assignment__descriptor);
		const struct store_object *key =
			store_find_by_name(w->store, PB__KIND__KIND_OPERATOR, "ci");
		struct store_tx *tx = store_tx_new(w->store, w->now_ms);

		((Pb__Operator *)store_tx_edit(tx, PB__KIND__KIND_OPERATOR, key->id))->read_only =
			is_read_only;
		commit(w, tx);
		store_tx_free(tx);
		scope_add_to_assignment(w->store, find_service(w, "shop_web")->stack_id, a);
		assert_int_equal(a->n_exposed_dirs, !is_read_only);
		assert_int_equal(a->has_limited_writer, !is_read_only);
	}
	world_free(w);
}

/* ---- the schema ---- */

static void expect_classified(const ProtobufCMessageDescriptor *d)
{
	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];

		if (d != &pb__stack_spec__descriptor && !outside_field_is_classified(d, f->name))
			fail_msg("classify %s.%s in manager/scope/outside_rules.c", d->short_name,
				 f->name);
		/* A plain container is refused as a whole. */
		if (f->type == PROTOBUF_C_TYPE_MESSAGE &&
		    f->descriptor != &pb__standalone_container__descriptor)
			expect_classified(f->descriptor);
	}
}

static void every_field_of_a_spec_is_classified(void **state)
{
	(void)state;
	expect_classified(&pb__stack_spec__descriptor);
	assert_false(outside_field_is_classified(&pb__container_spec__descriptor, "cap"));
}

static void every_method_has_its_callers_in_the_table(void **state)
{
#define X(name, ...) #name,
	static char *const listed[] = {CONTROL_METHODS(X) NULL}, *const declared[] = {
									 RPC_METHODS_OF_Control(X)
										 NULL};
#undef X

	(void)state;
	for (char *const *name = declared; *name != NULL; name++)
		if (!sw_strv_has(listed, *name))
			fail_msg("say in proto/methods.h who may call %s", *name);
	assert_int_equal(SW_COUNT(listed), SW_COUNT(declared));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_reach_is_refused_in_every_way_until_it_is_given),
		cmocka_unit_test(a_gift_allows_only_itself),
		cmocka_unit_test(each_url_of_a_neighbor_needs_its_own_gift),
		cmocka_unit_test(a_key_cannot_become_the_authenticator_of_a_neighbor),
		cmocka_unit_test(a_login_that_a_neighbor_has_chosen_can_still_be_deployed),
		cmocka_unit_test(data_and_paths_cannot_be_claimed),
		cmocka_unit_test(root_is_not_handed_out_unawares),
		cmocka_unit_test(a_backup_command_enters_no_task_that_an_exec_could_not),
		cmocka_unit_test(a_gift_keeps_the_limits_that_it_was_deployed_with),
		cmocka_unit_test(backups_survive_a_detour_and_a_rollback),
		cmocka_unit_test(names_are_guarded_once_a_neighbor_has_joined),
		cmocka_unit_test(a_later_project_does_not_walk_into_a_claimed_volume),
		cmocka_unit_test(only_a_key_that_can_write_makes_nodes_guard_a_path),
		cmocka_unit_test(every_field_of_a_spec_is_classified),
		cmocka_unit_test(every_method_has_its_callers_in_the_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
