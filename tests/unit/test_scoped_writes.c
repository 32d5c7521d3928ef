// links: control
// with: lib/msg_text.c
/* Tests what an operator who is limited to a project may change (manager/scope). */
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
		cmocka_unit_test(data_and_paths_cannot_be_claimed),
		cmocka_unit_test(root_is_not_handed_out_unawares),
		cmocka_unit_test(every_field_of_a_spec_is_classified),
		cmocka_unit_test(every_method_has_its_callers_in_the_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
