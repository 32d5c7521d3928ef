// links: cli_adopt
// with: lib/msg_text.c
/* Compares edits of data/adopt/compose.yml with what a real Docker made of that file. */
#include "base/fs.h"
#include "cli/adopt/compare.h"
#include "cli/adopt/internal.h"
#include "cli/compose/compose.h"
#include "proto/service_state.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/cases.h"

#define DATA_DIR SW_TEST_DATA "/adopt"

static int read_file(void *edit, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		     struct sw_error *err)
{
	if (!sw_ends_with(path, "edit.yml"))
		return sw_read_file(path, max_bytes, ret, ret_len, err);
	*ret = sw_strdup(edit);
	*ret_len = strlen(edit);
	return 0;
}

static char *compare_edited(const json_t *recorded, const char *service, const char *keys)
{
	sw_autofree char *edit = sw_asprintf("services: {%s: {%s}}", service, keys),
			 *name = sw_asprintf("shop_%s", service);
	const struct compose_options options = {
		.files = (const char *[]){DATA_DIR "/compose.yml", "edit.yml"},
		.n_files = 2,
		.name = "shop",
		.compose_rules = true,
		.read = read_file,
		.arg = edit};
	sw_automsg Pb__PortScope *scope = msg_new(&pb__port_scope__descriptor);
	sw_auto(compose_result) struct compose_result files = {0};
	const json_t *container = docker_at(recorded, service);
	sw_autostrv char **differences = NULL;
	Pb__ServiceSpec *s;

	if (compose_load(&options, &files) != 0)
		fail_msg("%s", files.diagnostics);
	s = stack_spec_find_service(files.spec, name);
	container_add_ports(container, name, &scope->ports, &scope->n_ports);
	port_scope_apply(scope, s);
	differences = compare_with_container(s, false, container, docker_at(recorded, "image"));
	return texts_join(differences, "; ");
}

static void each_difference_is_named(void **state)
{
	static const struct {
		const char *service, *edit;
		const char *expected; /* a part of the result; NULL if nothing may differ */
	} cases[] = {
		{"plain", ""},
		{"full", ""},
		{"host", ""},
		{"bridge", ""},
		{"sidecar", ""},
		{"private", ""},
		/* Another way to say the same, or a difference that is kept. */
		{"plain", "environment: [FROM_IMAGE=1], user: '5', init: false, shm_size: 64m"},
		{"private", "ports: !override ['0.0.0.0:5432:5432']"},
		/* Only Docker has it. */
		{"full", "environment: [PASSWORD]", "the variable PASSWORD"},
		{"full", "environment: !reset []", "the variable REPLACED"},
		{"full", "volumes: !reset []", "{target: /conf, read_only: true} (only in Docker)"},
		{"full", "secrets: !reset []", "/run/secrets/key"},
		{"full", "tmpfs: !reset []", "/scratch"},
		{"full", "labels: !reset []", "the label a"},
		{"full", "command: !reset []", "the command"},
		{"full", "entrypoint: !reset []", "the entrypoint"},
		{"full", "healthcheck: !reset {}", "the health check"},
		{"full", "user: !reset ''", "user (7:7 in Docker, 5 in the files)"},
		{"full", "hostname: !reset ''", "hostname (box in Docker"},
		{"full", "read_only: false", "read_only (true in Docker"},
		{"full", "cap_drop: !reset []", "cap_drop ALL (only in Docker)"},
		{"full", "security_opt: !reset []", "no-new-privileges (only in Docker)"},
		{"full", "ulimits: !reset {}", "nofile"},
		{"full", "mem_limit: !reset ''", "memory (67108864 in Docker"},
		{"full", "restart: !reset ''", "the restart policy"},
		{"full", "logging: !reset {}", "the log driver"},
		{"full", "networks: !override [default]", "the network {name: shop_back"},
		{"full", "networks: {back: {aliases: !reset []}}", "alias]"},
		{"private", "ports: !reset []", "host_ip: 127.0.0.1} (only in Docker)"},
		/* Only the files have it. */
		{"plain", "image: other", "image ("},
		{"plain", "environment: [FROM_IMAGE]", "the variable FROM_IMAGE"},
		{"plain", "command: ['9999', sleep]", "the command"},
		{"plain", "privileged: true", "privileged (false in Docker"},
		{"plain", "network_mode: host", "network_mode"},
		{"plain", "ports: ['80:80']", "published: 80} (only in the files)"},
		{"plain", "volumes: ['/etc:/host']", "{target: /host} (only in the files)"},
		{"full", "volumes: ['./conf:/conf']", "{target: /conf} (only in the files)"},
		{"private", "ports: !override ['192.0.2.1:5432:5432']",
		 "192.0.2.1} (only in the files)"},
		{"private", "ports: !override ['5432:5432/udp']", "protocol: udp"},
	};
	sw_autojson json_t *recorded = json_load_file(DATA_DIR "/recorded.json", 0, NULL);
	size_t n_wrong = 0;

	(void)state;
	assert_non_null(recorded);
	unsetenv("PASSWORD");
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *found = compare_edited(recorded, cases[i].service, cases[i].edit);

		assert_null(strstr(found, "sesame"));
		if (cases[i].expected != NULL ? strstr(found, cases[i].expected) != NULL
					      : *found == 0)
			continue;
		print_error("%s {%s}: %s\n", cases[i].service, cases[i].edit, found);
		n_wrong++;
	}
	assert_int_equal(n_wrong, 0);
}

/* Replaces each value below `j`, in turn, with values of other types. */
static void damage_each(json_t *j, const json_t *container, const Pb__ServiceSpec *s)
{
	const char *key;
	json_t *value;

	json_object_foreach (j, key, value) {
		json_t *const others[] = {json_null(), json_string(""), json_pack("[{}ni]", -1)};

		json_incref(value);
		for (size_t i = 0; i < SW_COUNT(others); i++) {
			json_object_set_new(j, key, others[i]);
			sw_strv_free(compare_with_container(s, false, container, container));
		}
		json_object_set_new(j, key, value);
		damage_each(value, container, s);
	}
}

static void a_container_may_have_any_shape(void **state)
{
	sw_autojson json_t *recorded = json_load_file(DATA_DIR "/recorded.json", 0, NULL);
	sw_automsg Pb__ServiceSpec *s =
		msg_text_read(&pb__service_spec__descriptor, "task { container { } }");

	(void)state;
	damage_each(docker_at(recorded, "private"), docker_at(recorded, "private"), s);
}

static void a_deploy_stays_within_the_scope(void **state)
{
	static const struct {
		const char *service, *port, *address;
		uint32_t published;
	} cases[] = {
		{"db", "target: 1 published: 10", "127.0.0.1", 10},
		{"db", "target: 1 published: 10 host_ip: \"0.0.0.0\"", "127.0.0.1", 10},
		{"db", "target: 1 published: 10 host_ip: \"::\"", "127.0.0.1", 10},
		{"db", "target: 1 published: 11", "127.0.0.1", 11},
		{"db", "target: 1", "127.0.0.1", 10},
		{"renamed", "target: 1 published: 10", "127.0.0.1", 10},
		{"db", "target: 1 published: 10 host_ip: \"192.0.2.1\"", "192.0.2.1", 10},
		{"web", "target: 2 published: 20", "", 20},
		{"web", "target: 2 published: 20 host_ip: \"127.0.0.1\"", "127.0.0.1", 20},
		{"new", "target: 3 published: 30", "127.0.0.9", 30},
		{"new", "target: 3 published: 30 host_ip: \"0.0.0.0\"", "0.0.0.0", 30},
	};
	sw_automsg Pb__PortScope *scope = msg_text_read(
		&pb__port_scope__descriptor,
		"node_id: n2 default_address: \"127.0.0.9\" "
		"ports { name: \"db\" target: 1 published: 10 host_ip: \"127.0.0.1\" } "
		"ports { name: \"web\" target: 2 published: 20 }");

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *text =
			sw_asprintf("name: \"%s\" replicas: 1 task { } ports { %s }",
				    cases[i].service, cases[i].port);
		sw_automsg Pb__ServiceSpec *s = msg_text_read(&pb__service_spec__descriptor, text);

		assert_true(port_scope_apply(scope, s));
		assert_string_equal(s->ports[0]->host_ip, cases[i].address);
		assert_int_equal(s->ports[0]->published, cases[i].published);
		assert_int_equal(s->ports[0]->mode, PB__PUBLISH_MODE__PUBLISH_HOST);
		assert_string_equal(spec_find_pin(s), "00000000000n2");
		assert_false(port_scope_apply(scope, s));
	}
}

static void only_a_worse_answer_fails_a_move(void **state)
{
	enum {
		CLOSED = PB__PORT_STATUS__PORT_STATUS_CLOSED,
		OPEN = PB__PORT_STATUS__PORT_STATUS_OPEN
	};
	static const uint32_t worse[][2] = {{200, 502},    {404, 500},     {200, OPEN},
					    {200, CLOSED}, {OPEN, CLOSED}, {OPEN, 503},
					    {502, CLOSED}};
	static const uint32_t fine[][2] = {{200, 302},   {502, 503},  {502, 200},
					   {OPEN, OPEN}, {OPEN, 200}, {CLOSED, CLOSED}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(worse); i++)
		assert_true(answer_is_worse(worse[i][0], worse[i][1]));
	for (size_t i = 0; i < SW_COUNT(fine); i++)
		assert_false(answer_is_worse(fine[i][0], fine[i][1]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_difference_is_named),
		cmocka_unit_test(a_container_may_have_any_shape),
		cmocka_unit_test(a_deploy_stays_within_the_scope),
		cmocka_unit_test(only_a_worse_answer_fails_a_move),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
