// links: control
/*
 * Tests that an invalid request changes nothing, and is refused with a message that says what was
 * expected.
 */
#include "tests/unit/control_fixture.h"

/* If such a network were accepted, its tasks would wait forever for a node to create it. */
static void networks_that_nodes_cannot_create_are_refused(void **state)
{
	static const struct {
		const char *driver, *subnet, *gateway, *message;
	} rows[] = {
		{"overlay", "10.1.0.0/24", "10.1.0.254", NULL},
		{"bridge", "", "", NULL},
		{"macvlan", "", "", "uses the driver \"macvlan\": only overlay and bridge"},
		{"overlay", "fd00::/64", "", "subnet \"fd00::/64\": expected ADDRESS/PREFIX"},
		{"overlay", "10.2.0.0/24", "10.9.0.1", "gateway 10.9.0.1 is not a host address"},
		{"overlay", "10.2.0.0/24", "10.2.0.0", "gateway 10.2.0.0 is not a host address"},
		{"overlay", "10.2.0.0/24", "10.2.0.255",
		 "gateway 10.2.0.255 is not a host address"},
		{"overlay", "", "10.2.0.1", "gateway 10.2.0.1 was specified without a subnet"},
	};
	struct world *w = world_new();
	Pb__NetworkCreateRequest request = PB__NETWORK_CREATE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		Pb__IpamConfig ipam = PB__IPAM_CONFIG__INIT, *ipams[] = {&ipam, &ipam};
		Pb__NetworkSpec net = PB__NETWORK_SPEC__INIT;
		sw_autofree char *name = sw_asprintf("n%zu", i);
		int rc;

		ipam.subnet = (char *)rows[i].subnet;
		ipam.gateway = (char *)rows[i].gateway;
		net.name = name;
		net.driver = (char *)rows[i].driver;
		net.ipam = ipams;
		net.n_ipam = 1;
		request.spec = &net;
		rc = handle_request(w, ctl_tx_for_network_create, &request, &reply);
		if ((rc == 0) != (rows[i].message == NULL) ||
		    (rc != 0 && strstr(w->err.msg, rows[i].message) == NULL))
			fail_msg("row %zu returned %d (%s)", i, rc, w->err.msg);
		net.n_ipam = 2; /* a second subnet is always refused */
		assert_int_not_equal(handle_request(w, ctl_tx_for_network_create, &request, &reply),
				     0);
	}
	world_free(w);
}

/* create_secret takes the secret's name, its size in bytes and its template driver. */
static void secret_sizes_and_template_drivers_are_checked(void **state)
{
	struct world *w = world_new();

	(void)state;
	assert_int_equal(create_secret(w, "a", 511999, ""), 0);
	assert_int_equal(create_secret(w, "b", 512000, ""), SW_EINVAL);
	assert_non_null(strstr(w->err.msg,
			       "secret b is too large (512000 bytes): it must be under 512000"));
	assert_int_equal(create_secret(w, "c", 0, ""), SW_EINVAL);
	assert_int_equal(create_secret(w, "d", 10, "golang"), 0);
	assert_int_equal(create_secret(w, "e", 10, "jinja"), SW_EINVAL);
	assert_non_null(strstr(w->err.msg, "unknown template driver \"jinja\""));
	world_free(w);
}

static Pb__Healthcheck *make_healthcheck(const char *first_word)
{
	Pb__Healthcheck *h = sw_new(Pb__Healthcheck);

	pb__healthcheck__init(h);
	msg_add_str(&h->test, &h->n_test, first_word);
	return h;
}

static void expect_deploy_refused(struct world *w, Pb__StackSpec *s, const char *message)
{
	Pb__StackApplyReply *r = new_stack_apply_reply();
	uint64_t index_before = w->log_index;

	assert_int_not_equal(try_deploy(w, s, /* prune */ false, /* dry_run */ false, r), 0);
	if (strstr(w->err.msg, message) == NULL)
		fail_msg("%s", w->err.msg);
	assert_int_equal(w->log_index, index_before);
	msg_free(&s->base);
	msg_free(&r->base);
}

static void add_dependency(Pb__ServiceSpec *s, const char *service)
{
	Pb__Dependency *d = sw_new(Pb__Dependency);

	pb__dependency__init(d);
	msg_set_str(&d->service, service);
	msg_add(&s->depends_on, &s->n_depends_on, d);
}

static void set_schedule(Pb__ServiceSpec *s, const char *cron, const char *zone)
{
	s->schedule = sw_new(Pb__Schedule);
	pb__schedule__init(s->schedule);
	msg_set_str(&s->schedule->cron, cron);
	msg_set_str(&s->schedule->timezone, zone);
}

static void add_bind_mount(Pb__ServiceSpec *s, const char *source)
{
	Pb__Mount *m = sw_new(Pb__Mount);

	pb__mount__init(m);
	m->type = PB__MOUNT_TYPE__MOUNT_BIND;
	msg_set_str(&m->source, source);
	msg_set_str(&m->target, "/data");
	msg_add(&s->task->container->mounts, &s->task->container->n_mounts, m);
}

/*
 * new_stack takes an image and the content of a secret, and returns the stack "shop". That stack
 * has the services shop_web and shop_db, and the secret shop_key, which shop_web uses.
 */
static void invalid_stack_specs_are_refused(void **state)
{
	struct world *w = world_new();
	Pb__StackSpec *s = new_stack("web:1", "k1");

	(void)state;
	add_dependency(s->services[0], "shop_db");
	add_dependency(s->services[1], "shop_web");
	expect_deploy_refused(w, s, "circular depends_on");
	s = new_stack("web:1", "k1");
	add_dependency(s->services[0], "shop_cache");
	expect_deploy_refused(w, s, "depends on shop_cache, which is not in the stack");
	s = new_stack("web:1", "k1");
	use_secret(s->services[0], "shop_key");
	expect_deploy_refused(w, s, "have the same target shop_key");
	s = new_stack("web:1", "k1");
	set_schedule(s->services[0], "* * * * *", "");
	expect_deploy_refused(w, s, "a schedule needs mode replicated-job");
	s = new_stack("web:1", "k1");
	s->services[0]->mode = PB__SERVICE_MODE__REPLICATED_JOB;
	set_schedule(s->services[0], "61 * * * *", "");
	expect_deploy_refused(w, s, "the minute field is \"61\"");
	s = new_stack("web:1", "k1");
	s->services[0]->mode = PB__SERVICE_MODE__REPLICATED_JOB;
	set_schedule(s->services[0], "1 * * * *", "Mars/Olympus");
	expect_deploy_refused(w, s, "unknown time zone \"Mars/Olympus\"");
	s = new_stack("web:1", "k1");
	msg_set_str(&s->services[0]->task->container->hostname, "{{.Node.Name}}");
	expect_deploy_refused(
		w, s, "service shop_web: hostname: template:1:8: can't evaluate field Name");
	s = new_stack("web:1", "k1");
	s->services[0]->task->container->healthcheck = make_healthcheck("CMD");
	expect_deploy_refused(
		w, s, "invalid healthcheck test that begins with \"CMD\": expected [NONE], [CMD");
	s = new_stack("web:1", "k1");
	s->services[0]->task->container->healthcheck = make_healthcheck("curl");
	expect_deploy_refused(w, s, "begins with \"curl\"");
	s = new_stack("web:1", "k1");
	join_network(s->services[0], "host", "");
	join_network(s->services[0], "none", "");
	expect_deploy_refused(
		w, s,
		"service shop_web: networks \"none\" and \"host\" can't be combined: remove one");
	s = new_stack("web:1", "k1");
	join_network(s->services[0], "host", "");
	join_network(s->services[0], "net", "");
	expect_deploy_refused(
		w, s,
		"service shop_web: networks \"host\" and \"net\" can't be combined: remove one");
	s = new_stack("web:1", "k1");
	add_bind_mount(s->services[0], "data");
	expect_deploy_refused(w, s, "\"data\" of the bind mount at /data is not an absolute path");
	s = new_stack("web:1", "{{if}}");
	msg_set_str(&s->secrets[0]->template_driver, "golang");
	expect_deploy_refused(w, s, "secret shop_key: template:1:5: expected a value");
	deploy_successfully(w, new_stack("web:1", "k1"));
	s = new_stack("web:1", "k1");
	s->services[0]->mode = PB__SERVICE_MODE__GLOBAL;
	s->services[0]->replicas = 0;
	expect_deploy_refused(w, s, "the mode of service shop_web can't be changed");
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(networks_that_nodes_cannot_create_are_refused),
		cmocka_unit_test(secret_sizes_and_template_drivers_are_checked),
		cmocka_unit_test(invalid_stack_specs_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
