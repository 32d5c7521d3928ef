// links: control
// with: lib/msg_text.c
/* Tests how service specs are validated, and which changes to a spec start a rolling update. */
#include "manager/store/constraint.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

/* Fields of the service, its task and its container, in the format of lib/msg_text.h. */
struct spec_fields {
	const char *service, *task, *container;
};

static Pb__ServiceSpec *make_spec(struct spec_fields fields)
{
	sw_autofree char *text =
		sw_asprintf("name: web %s task { %s container { image: app %s } }",
			    fields.service ?: "", fields.task ?: "", fields.container ?: "");

	return msg_text_read(&pb__service_spec__descriptor, text);
}

static void each_validation_rule_is_enforced(void **state)
{
	static const struct {
		struct spec_fields valid, invalid;
	} rows[] = {
		{{"replicas: 1000000"}, {"replicas: 1000001"}},
		{{"mode: GLOBAL"}, {"mode: GLOBAL replicas: 1"}},
		{{"mode: GLOBAL_JOB schedule { cron: \"@daily\" timezone: UTC }"},
		 {"mode: GLOBAL_JOB replicas: 1"}},
		{{"mode: REPLICATED_JOB max_concurrent: 1"}, {"max_concurrent: 1"}},
		{{"update { max_failure_ratio: 1 }"}, {"update { max_failure_ratio: 1.1 }"}},
		{{"rollback { }"}, {"rollback { max_failure_ratio: -0.1 }"}},
		{{"ports { target: 1 } ports { target: 2 }"}, {"ports { }"}},
		{{"ports { target: 65535 }"}, {"ports { target: 65536 }"}},
		{{"ports { target: 1 published: 65535 }"},
		 {"ports { target: 1 published: 65536 }"}},
		{{"ports { target: 1 host_ip: \"::1\" }"},
		 {"ports { target: 1 host_ip: localhost }"}},
		{{"ports { target: 1 interface: eth0 }"},
		 {"ports { target: 1 interface: \"a b\" }"}},
		{{"endpoint_mode: ENDPOINT_DNSRR ports { target: 1 mode: PUBLISH_HOST }"},
		 {"endpoint_mode: ENDPOINT_DNSRR ports { target: 1 }"}},
		{{"ports { target: 1 published: 1 } ports { target: 1 published: 1 protocol: UDP "
		  "}"},
		 {"ports { target: 1 published: 1 } ports { target: 2 published: 1 }"}},
		{{.task = "limits { nano_cpus: 1000000 }"},
		 {.task = "limits { nano_cpus: 999999 }"}},
		{{.task = "reservations { memory: 4194304 }"},
		 {.task = "reservations { memory: 4194303 }"}},
		{{.task = "placement { constraints: \"node.labels.example.org/zone==a\" }"},
		 {.task = "placement { constraints: \"color==red\" }"}},
		{{.container = "mounts { source: \"{{.Node.ID}}\" target: \"/a\" }"},
		 {.container = "mounts { source: \"/\" target: a }"}},
		{{.container = "mounts { type: MOUNT_VOLUME target: \"/a\" driver: local }"},
		 {.container = "mounts { type: MOUNT_VOLUME target: \"/a\" driver: other }"}},
		{{0},
		 {.container = "mounts { source: \"/\" target: \"/a\" } mounts { source: \"/b\" "
			       "target: \"/a\" }"}},
		{{.container = "configs { target: a } configs { target: b }"},
		 {.container = "configs { target: a } configs { target: a }"}},
		{{.container = "healthcheck { test: NONE }"},
		 {.container = "healthcheck { test: NONE test: x }"}},
		{{.container = "healthcheck { test: CMD-SHELL test: x }"},
		 {.container = "healthcheck { test: CMD test: \"\" }"}},
	};
	struct world *w = world_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__ServiceSpec *valid_spec = make_spec(rows[i].valid),
					   *invalid_spec = make_spec(rows[i].invalid);

		if (ctl_check_service(&w->control, valid_spec, &w->err) != 0)
			fail_msg("row %zu: %s", i, w->err.msg);
		if (ctl_check_service(&w->control, invalid_spec, &w->err) == 0)
			fail_msg("row %zu: the invalid spec was accepted", i);
	}
	world_free(w);
}

#define SIXTY_CHARS "123456789012345678901234567890123456789012345678901234567890"

static void naming_rules_are_stricter_for_services_than_for_other_objects(void **state)
{
	static const struct {
		const char *name;
		bool valid_for_service, valid_for_secret;
	} rows[] = {{"a-_b", true, true},
		    {SIXTY_CHARS "123", true, true},
		    {"a.b", true, true},
		    {"a..b", false, true},
		    {SIXTY_CHARS "1234", false, true},
		    {SIXTY_CHARS "12345"},
		    {""},
		    {"-a"},
		    {"a_"},
		    {"a/b"}};
	struct world *w = world_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__ServiceSpec *s = new_service(rows[i].name, "app");

		assert_int_equal(ctl_check_service(&w->control, s, &w->err) == 0,
				 rows[i].valid_for_service);
		assert_int_equal(ctl_check_name("secret", rows[i].name, &w->err) == 0,
				 rows[i].valid_for_secret);
	}
	world_free(w);
}

static const Pb__Service *create_or_update_service(struct world *w, struct spec_fields fields)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	int change_kind;

	ctl_put_service(&w->control, tx, make_spec(fields), 0, &change_kind);
	commit(w, tx);
	store_tx_free(tx);
	return find_service(w, "web");
}

/*
 * A revision is a version of a service's task spec and ports. Revisions belong to the same family
 * if they differ only in placement or pull policy.
 */
static void only_some_changes_create_a_revision_or_start_an_update(void **state)
{
	static const struct {
		struct spec_fields before, after;
		bool creates_revision, starts_update, stays_in_family;
	} rows[] = {
		{{0}, {"replicas: 2 labels { key: a }"}},
		{{0}, {.container = "user: app"}, true, true},
		{{"ports { target: 1 }"}, {"ports { target: 2 }"}, true, true},
		{{0}, {.task = "placement { max_replicas_per_node: 1 }"}, true, true, true},
		{{0}, {.container = "pull_policy: always"}, true, true, true},
		{{"mode: REPLICATED_JOB"}, {"mode: REPLICATED_JOB", "force_update: 1"}, true},
		{{"mode: GLOBAL_JOB"}, {"mode: GLOBAL_JOB", "force_update: 1"}, true},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = world_new();
		uint64_t first_revision_id =
			create_or_update_service(w, rows[i].before)->revision_id;
		const Pb__Service *s = create_or_update_service(w, rows[i].after);

		assert_int_equal(s->revision_id != first_revision_id, rows[i].creates_revision);
		assert_int_equal(s->update != NULL, rows[i].starts_update);
		assert_int_equal(store_revision(w->store, s->revision_id)->family_id ==
					 first_revision_id,
				 rows[i].stays_in_family);
		world_free(w);
	}
}

static void each_constraint_key_selects_the_right_field_of_a_node(void **state)
{
	static const char *const rows[][2] = {
		{"node.hostname", "n1"},       {"node.role", "manager"},
		{"node.platform.os", "linux"}, {"node.platform.arch", "arm64"},
		{"node.labels.a", "node"},     {"engine.labels.a", "engine"}};
	sw_automsg Pb__Node *n = msg_text_read(
		&pb__node__descriptor,
		"role: MANAGER spec { labels { key: a value: node } } description { hostname: n1 "
		"platform { os: linux arch: arm64 } engine_labels { key: a value: engine } }");
	char buf[64];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_string_equal(constraint_get_node_attribute(rows[i][0], n, buf), rows[i][1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_validation_rule_is_enforced),
		cmocka_unit_test(naming_rules_are_stricter_for_services_than_for_other_objects),
		cmocka_unit_test(only_some_changes_create_a_revision_or_start_an_update),
		cmocka_unit_test(each_constraint_key_selects_the_right_field_of_a_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
