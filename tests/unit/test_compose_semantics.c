// links: compose
// with: lib/compose_fixture.c
/*
 * Tests that files written for `docker compose` are interpreted as Compose interprets them. Files
 * with version "3.x" follow the rules of `docker stack deploy` instead.
 *
 * The fixture names the stack "s" and keeps its files in an in-memory directory, /w.
 */
#include "base/error.h"
#include "base/mem.h"
#include "base/str.h"
#include "tests/lib/compose_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

/* ---- variables ---- */

static void dotenv_supplies_variables(void **state)
{
	static const char *const files[] = {
		"a.yml", "services: {a: {image: 'app:${TAG}', hostname: '${HOST}'}}",
		".env",  "TAG=7 # the newest\nHOST=file\n",
		"b.env", "TAG=8\n",
		NULL};
	static const char *const shell_variables[] = {"HOST", "shell", NULL};
	static const char *const dotenv_disabled[] = {"COMPOSE_DISABLE_ENV_FILE", "1", "TAG", "9",
						      NULL};
	struct fixture fixture = {.files = files, .env = shell_variables};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&fixture, "a.yml", NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->image, "app:7");
	assert_string_equal(fixture_container(&r, "a")->hostname, "shell");
	compose_result_fini(&r);
	fixture.env = dotenv_disabled;
	assert_int_equal(fixture_load(&fixture, "a.yml", NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->image, "app:9");
	compose_result_fini(&r);
}

static void an_unset_variable_is_reported_once(void **state)
{
	struct compose_result r;

	(void)state;
	fixture_load_text(
		"services:\n  a: {image: x, hostname: \"$NO\", user: \"${NO}\", labels: {l: "
		"\"${NO:-}\"}}\n",
		&r);
	assert_int_equal(r.n_warnings, 1);
	assert_non_null(sw_skip_prefix(r.diagnostics,
				       "a.yml:2:27: warning: services.a.hostname: the \"NO\" "
				       "variable is not set"));
	compose_result_fini(&r);
}

static void a_message_about_a_dollar_shows_no_part_of_the_value(void **state)
{
	static const char *const values[] = {"pear$plum",    "pear$PLUM",     "pear${plum",
					     "pear${plum!}", "pear${NO}plum", "pear${NO:?}plum"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(values); i++) {
		sw_autofree char *text = sw_asprintf(
			"services: {a: {image: x, environment: {PASSWORD: '%s'}}}", values[i]);
		const char *const files[] = {"a.yml", text, NULL};
		struct fixture fixture = {.files = files};
		struct compose_result r;

		(void)fixture_load(&fixture, "a.yml", NULL, &r);
		assert_non_null(strstr(r.diagnostics, "services.a.environment.PASSWORD: "));
		assert_null(strcasestr(r.diagnostics, "pear"));
		assert_null(strcasestr(r.diagnostics, "plum"));
		compose_result_fini(&r);
	}
}

static void COMPOSE_PROJECT_NAME_expands_to_the_stack_name(void **state)
{
	static const char *const files[] = {
		"a.yml", "name: other\nservices: {a: {image: x, user: '${COMPOSE_PROJECT_NAME}'}}",
		NULL};
	static const char *const shell_variables[] = {"COMPOSE_PROJECT_NAME", "shell", NULL};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files, .env = shell_variables},
				      "a.yml", NULL, &r),
			 0);
	assert_string_equal(fixture_container(&r, "a")->user, "s");
	compose_result_fini(&r);
}

/* ---- files ---- */

static void stack_files_are_found_in_the_same_way_as_in_compose(void **state)
{
	static const char *const files[] = {
		"compose.yml",
		"services: {a: {image: second}}",
		"compose.yaml",
		"services: {a: {image: first, user: u}}",
		"compose.override.yml",
		"services: {a: {user: v}}",
		"x/one.yaml",
		"services: {a: {image: 'named:$TAG', volumes: ['./d:/d']}}",
		"x/.env",
		"TAG=2\nOWN=2",
		NULL};
	static const char *const shell_variables[] = {
		"COMPOSE_FILE", "x/one.yaml:compose.override.yml", "TAG", "1", NULL};
	struct fixture fixture = {.files = files};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&fixture, NULL, NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->image, "first:latest");
	assert_string_equal(fixture_container(&r, "a")->user, "v");
	compose_result_fini(&r);
	fixture.env = shell_variables;
	assert_int_equal(fixture_load(&fixture, NULL, NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->image, "named:1");
	assert_string_equal(fixture_container(&r, "a")->user, "v");
	compose_result_fini(&r);
}

static void the_override_file_comes_from_the_same_directory_as_the_compose_file(void **state)
{
	static const char *const files[] = {"../compose.yaml",
					    "services: {a: {image: x}}",
					    "../compose.override.yml",
					    "services: {a: {user: parent}}",
					    "compose.override.yml",
					    "services: {a: {user: current}}",
					    NULL};
	struct fixture fixture = {.files = files};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&fixture, NULL, NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->user, "parent");
	compose_result_fini(&r);
}

static void COMPOSE_FILE_can_be_set_in_dotenv(void **state)
{
	static const char *const files[] = {".env",
					    "COMPOSE_FILE=one.yaml;two.yaml\n"
					    "COMPOSE_PATH_SEPARATOR=;\nTAG=3\n",
					    "one.yaml",
					    "services: {a: {image: 'x:$TAG'}}",
					    "two.yaml",
					    "services: {a: {user: two}}",
					    NULL};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files}, NULL, NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->image, "x:3");
	assert_string_equal(fixture_container(&r, "a")->user, "two");
	compose_result_fini(&r);
}

static void loading_fails_if_no_stack_file_is_found(void **state)
{
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){0}, NULL, NULL, &r), SW_EINVAL);
	assert_non_null(strstr(r.diagnostics, "specify a stack file with -c"));
	compose_result_fini(&r);
}

static void additional_yaml_documents_are_merged(void **state)
{
	static const char *const text = "services: {a: {image: x, user: one}}\n---\nservices: {a: "
					"{user: two}, b: {image: y}}\n";
	sw_autofree char *versioned = sw_asprintf("version: '3'\n%s", text);
	struct compose_result r;

	(void)state;
	fixture_load_text(text, &r);
	assert_int_equal(r.spec->n_services, 2);
	assert_string_equal(fixture_container(&r, "a")->user, "two");
	assert_int_equal(r.n_warnings, 0);
	compose_result_fini(&r);

	fixture_load_text(versioned, &r);
	assert_int_equal(r.spec->n_services, 1);
	assert_non_null(strstr(r.diagnostics, "a.yml:3:1: warning: a second document"));
	compose_result_fini(&r);

	fixture_expect_text_refused("services: {a: {image: x}}\n---\nservices: {a: {imagee: y}}\n",
				    "a.yml:3:16: services.a.imagee: unknown key");
	fixture_expect_text_refused("services: {a: {image: x}}\n---\n- y\n",
				    "a.yml:3:1: top-level object must be a mapping");
	fixture_expect_text_refused("services: {a: &b {image: x}}\n---\nservices: {b: *a}\n",
				    "a.yml:3:15: undefined anchor &a");
}

/*
 * Both files publish port 80. Under the rules of `docker stack deploy` (version 3), the second
 * entry replaces the first. Under the rules of Compose (version 2, or no version), both are kept.
 */
static void the_first_file_decides_whether_compose_or_stack_deploy_rules_apply(void **state)
{
	static const char *const files[] = {
		"v3",          "version: '3.8'\nservices: {a: {image: x, ports: ['80:80']}}",
		"v2",          "version: '2.4'\nservices: {a: {image: x, ports: ['80:80']}}",
		"unversioned", "services: {a: {image: x, ports: ['80:81']}}",
		NULL};
	static const struct {
		const char *first, *second;
		size_t n_ports;
	} rows[] = {{"v3", "unversioned", 1}, {"unversioned", "v3", 2}, {"v2", "unversioned", 2}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct compose_result r;

		assert_int_equal(fixture_load(&(struct fixture){.files = files}, rows[i].first,
					      rows[i].second, &r),
				 0);
		assert_int_equal(fixture_service(&r, "a")->n_ports, rows[i].n_ports);
		compose_result_fini(&r);
	}
}

/* ---- environment ---- */

static void inline_variables_override_env_files_under_compose_rules(void **state)
{
	static const char *const files[] = {
		"a.yml",   "services: {a: {image: x, environment: {A: own, E: ''}}}",
		"b.yml",   "services: {a: {env_file: [one.env, two.env]}}",
		"one.env", "A=1\nB=1\nC=\"$A\"\n",
		"two.env", "B=2\nD=$C$B\n",
		"v3.yml",  "version: '3'\nservices: {a: {image: x, environment: {A: own, E: ''}}}",
		NULL};
	static const char *const shell_variables[] = {"E", "shell", NULL};
	const Pb__ContainerSpec *c;
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files, .env = shell_variables},
				      "a.yml", "b.yml", &r),
			 0);
	c = fixture_container(&r, "a");
	assert_list_equal(c->env, c->n_env, "A=own,B=2,C=own,D=own2,E=");
	compose_result_fini(&r);
	assert_int_equal(fixture_load(&(struct fixture){.files = files, .env = shell_variables},
				      "v3.yml", "b.yml", &r),
			 0);
	c = fixture_container(&r, "a");
	assert_list_equal(c->env, c->n_env, "A=1,B=2,C=\"$A\",D=$C$B,E=shell");
	compose_result_fini(&r);
}

static void an_env_file_may_have_crlf_line_endings(void **state)
{
	static const char *const files[] = {
		"a.yml",
		"services: {a: {image: x, env_file: [{path: raw.env, format: raw}, w.env]}}",
		"raw.env",
		"A=1\r\nB='2'\r\n",
		"w.env",
		"C=3\r\nD='4'\r\n",
		NULL};
	const Pb__ContainerSpec *c;
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files}, "a.yml", NULL, &r), 0);
	c = fixture_container(&r, "a");
	assert_list_equal(c->env, c->n_env, "A=1,B='2',C=3,D=4");
	compose_result_fini(&r);
}

/* ---- services ---- */

static void a_dependency_that_must_run_to_completion_becomes_a_job(void **state)
{
	static const struct {
		const char *extra_keys;
		Pb__ServiceMode mode;
	} rows[] = {
		{"", PB__SERVICE_MODE__REPLICATED_JOB},
		{", restart: no", PB__SERVICE_MODE__REPLICATED_JOB},
		{", deploy: {replicas: 2}", PB__SERVICE_MODE__REPLICATED_JOB},
		{", restart: on-failure", PB__SERVICE_MODE__REPLICATED},
		{", deploy: {restart_policy: {condition: none}}", PB__SERVICE_MODE__REPLICATED},
		{", deploy: {mode: global}", PB__SERVICE_MODE__GLOBAL},
		{", deploy: {mode: replicated}", PB__SERVICE_MODE__REPLICATED},
	};
	struct compose_result r;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *text = sw_asprintf(
			"services:\n  a: {image: x, depends_on: {b: {condition: "
			"service_completed_successfully}, c: {condition: service_started}}}\n"
			"  b: {image: y%s}\n  c: {image: z}\n",
			rows[i].extra_keys);

		fixture_load_text(text, &r);
		assert_int_equal(fixture_service(&r, "a")->mode, PB__SERVICE_MODE__REPLICATED);
		assert_int_equal(fixture_service(&r, "b")->mode, rows[i].mode);
		assert_int_equal(fixture_service(&r, "c")->mode, PB__SERVICE_MODE__REPLICATED);
		if (rows[i].mode == PB__SERVICE_MODE__REPLICATED_JOB)
			assert_int_equal(fixture_service(&r, "b")->task->restart->condition,
					 PB__RESTART_CONDITION__RESTART_NONE);
		compose_result_fini(&r);
	}
}

static void assert_aliases(const struct compose_result *r, const char *service_name,
			   size_t network_index, const char *expected)
{
	const Pb__NetworkAttachment *attachment =
		fixture_service(r, service_name)->task->networks[network_index];

	assert_list_equal(attachment->aliases, attachment->n_aliases, expected);
}

static void container_names_and_links_become_aliases(void **state)
{
	static const char *const text =
		"services:\n"
		"  db: {image: x, container_name: the-db, networks: [one, two]}\n"
		"  web: {image: x, links: [\"db:sql\", db, \"db:db\"], networks: [one]}\n"
		"  job: {image: x, links: [\"db:sql\"], container_name: job, networks: [one]}\n"
		"networks: {one: {}, two: {}}\n";
	sw_autofree char *versioned = sw_asprintf("version: '3'\n%s", text);
	struct compose_result r;

	(void)state;
	fixture_load_text(text, &r);
	assert_aliases(&r, "db", 0, "db,the-db,sql");
	assert_aliases(&r, "db", 1, "db,the-db");
	assert_aliases(&r, "web", 0, "web");
	assert_aliases(&r, "job", 0, "job");
	assert_int_equal(r.n_warnings, 0);
	compose_result_fini(&r);

	fixture_load_text(versioned, &r);
	assert_aliases(&r, "db", 0, "db");
	assert_int_equal(r.n_warnings, 4);
	compose_result_fini(&r);

	fixture_expect_text_refused(
		"services:\n  a: {image: x, container_name: n}\n  b: {image: x, container_name: "
		"n}\n",
		"a.yml:3:33: services.b.container_name: container name \"n\" is already in use by "
		"service a");
	fixture_expect_text_refused(
		"services:\n  a: {image: x, links: [\"b:c\"]}\n  b: {image: x}\n  c: {image: x}\n",
		"a.yml:2:25: services.a.links[0]: \"c\" already refers to service c");
	fixture_expect_text_refused("services:\n  a: {image: x, links: [\"b:c\"]}\n",
				    "a.yml:2:25: services.a.links[0]: undefined service \"b\"");
}

static void missing_bind_sources_are_created(void **state)
{
	static const char *const text =
		"services: {a: {image: x, volumes: ['./d:/d:ro', '/e:/e', "
		"{type: bind, source: ./f, target: /f, bind: {create_host_path: "
		"false}}]}}";
	sw_autofree char *versioned = sw_asprintf("version: '3'\n%s", text);
	struct compose_result r;

	(void)state;
	fixture_load_text(text, &r);
	assert_string_equal(fixture_container(&r, "a")->mounts[0]->source, "/w/d");
	assert_true(fixture_container(&r, "a")->mounts[0]->create_host_path);
	assert_true(fixture_container(&r, "a")->mounts[1]->create_host_path);
	assert_false(fixture_container(&r, "a")->mounts[2]->create_host_path);
	assert_int_equal(sw_strv_len(r.project_paths), 1);
	assert_string_equal(r.project_paths[0], "/w/d");
	compose_result_fini(&r);
	fixture_load_text(versioned, &r);
	assert_false(fixture_container(&r, "a")->mounts[0]->create_host_path);
	assert_int_equal(sw_strv_len(r.project_paths), 1);
	compose_result_fini(&r);
}

static void two_ways_of_giving_the_same_setting_must_agree(void **state)
{
#define WITH_RESOURCES(service_keys, resource_keys) \
	"services:\n  a: {image: x, " service_keys ", deploy: {resources: {" resource_keys "}}}\n"
	static const char *const rows[][2] = {
		{WITH_RESOURCES("cpus: 1", "limits: {cpus: '0.5'}"),
		 "a.yml:2:23: services.a.cpus: differs from deploy.resources.limits.cpus, which is "
		 "0.5"},
		{WITH_RESOURCES("pids_limit: 5", "limits: {pids: 6}"),
		 "a.yml:2:29: services.a.pids_limit: differs from deploy.resources.limits.pids, "
		 "which is 6"},
		{WITH_RESOURCES("mem_reservation: 1g", "reservations: {memory: 1m}"),
		 "a.yml:2:34: services.a.mem_reservation: differs from "
		 "deploy.resources.reservations.memory, which is 1m"},
		{"services:\n  a: {image: x, network_mode: bridge, networks: [n]}\nnetworks: {n: "
		 "{}}\n",
		 "a.yml:2:31: services.a.network_mode: can't be combined with the networks key"},
	};
	struct compose_result r;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		fixture_expect_text_refused(rows[i][0], rows[i][1]);
	fixture_load_text(
		WITH_RESOURCES("cpus: 0.50, pids_limit: 5, mem_reservation: 1024k",
			       "limits: {cpus: '0.5', memory: 1g}, reservations: {memory: 1m}"),
		&r);
	compose_result_fini(&r);
#undef WITH_RESOURCES
}

static void an_optional_dependency_may_be_missing(void **state)
{
#define WITH_DEPENDENCY(extra_keys)                                                               \
	"services:\n  a: {image: x, depends_on: {b: {condition: service_started" extra_keys "}}}" \
	"\n"
	struct compose_result r;

	(void)state;
	fixture_load_text(WITH_DEPENDENCY(", required: false"), &r);
	assert_int_equal(fixture_service(&r, "a")->n_depends_on, 0);
	compose_result_fini(&r);
	fixture_expect_text_refused(
		WITH_DEPENDENCY(", required: true"),
		"a.yml:2:30: services.a.depends_on.b: depends on undefined service");
	fixture_expect_text_refused(WITH_DEPENDENCY(""),
				    "a.yml:2:30: services.a.depends_on.b: depends on undefined");
#undef WITH_DEPENDENCY
}

static void port_ranges_work_in_short_and_long_form(void **state)
{
	struct compose_result short_form, long_form;

	(void)state;
	fixture_load_text("services: {a: {image: x, ports: ['8000-8002:80/udp', '90-91:90-91']}}",
			  &short_form);
	fixture_load_text(
		"services: {a: {image: x, ports: [{target: 80, published: '8000-8002', protocol: "
		"udp}, {target: '90-91', published: '90-91'}]}}",
		&long_form);
	assert_int_equal(fixture_service(&short_form, "a")->n_ports, 5);
	assert_int_equal(fixture_service(&long_form, "a")->n_ports, 5);
	for (size_t i = 0; i < 5; i++) {
		const Pb__PortConfig *expected = fixture_service(&short_form, "a")->ports[i],
				     *actual = fixture_service(&long_form, "a")->ports[i];

		assert_int_equal(expected->published, actual->published);
		assert_int_equal(expected->target, actual->target);
		assert_int_equal(expected->protocol, actual->protocol);
	}
	compose_result_fini(&short_form);
	compose_result_fini(&long_form);
	fixture_expect_text_refused(
		"services:\n  a: {image: x, ports: [{target: 80, published: 9-8}]}\n",
		"a.yml:2:25: services.a.ports[0]: ");
}

static void one_port_can_be_published_for_tcp_and_udp(void **state)
{
	struct compose_result r;

	(void)state;
	fixture_load_text("services: {a: {image: x, ports: ['53:53', '53:53/udp', '53:53']}}", &r);
	assert_int_equal(fixture_service(&r, "a")->n_ports, 2);
	compose_result_fini(&r);
}

static void external_objects_are_required_only_if_a_service_uses_them(void **state)
{
#define SECRETS "secrets: {s: {external: true}, t: {external: true}}"
	struct compose_result r;

	(void)state;
	fixture_load_text("services: {a: {image: x, secrets: [t]}}\n" SECRETS, &r);
	assert_int_equal(r.spec->n_external_secrets, 1);
	assert_string_equal(r.spec->external_secrets[0], "t");
	compose_result_fini(&r);
#undef SECRETS
}

static void a_build_can_have_additional_tags(void **state)
{
	struct compose_result r;

	(void)state;
	fixture_load_text("services: {a: {build: {context: ./c, tags: ['r.example/a:1', 'a:2']}}}",
			  &r);
	assert_int_equal(r.n_builds, 1);
	assert_string_equal(r.builds[0].image, "s-a");
	assert_string_equal(r.builds[0].context, "/w/c");
	assert_list_equal(r.builds[0].tags, sw_strv_len(r.builds[0].tags), "r.example/a:1,a:2");
	compose_result_fini(&r);
	fixture_expect_text_refused(
		"services:\n  a: {build: {tags: [\"A B\"]}}\n",
		"a.yml:2:22: services.a.build.tags[0]: \"A B\" is not an image reference");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(dotenv_supplies_variables),
		cmocka_unit_test(an_unset_variable_is_reported_once),
		cmocka_unit_test(a_message_about_a_dollar_shows_no_part_of_the_value),
		cmocka_unit_test(COMPOSE_PROJECT_NAME_expands_to_the_stack_name),
		cmocka_unit_test(stack_files_are_found_in_the_same_way_as_in_compose),
		cmocka_unit_test(
			the_override_file_comes_from_the_same_directory_as_the_compose_file),
		cmocka_unit_test(COMPOSE_FILE_can_be_set_in_dotenv),
		cmocka_unit_test(loading_fails_if_no_stack_file_is_found),
		cmocka_unit_test(additional_yaml_documents_are_merged),
		cmocka_unit_test(
			the_first_file_decides_whether_compose_or_stack_deploy_rules_apply),
		cmocka_unit_test(inline_variables_override_env_files_under_compose_rules),
		cmocka_unit_test(an_env_file_may_have_crlf_line_endings),
		cmocka_unit_test(a_dependency_that_must_run_to_completion_becomes_a_job),
		cmocka_unit_test(container_names_and_links_become_aliases),
		cmocka_unit_test(missing_bind_sources_are_created),
		cmocka_unit_test(two_ways_of_giving_the_same_setting_must_agree),
		cmocka_unit_test(an_optional_dependency_may_be_missing),
		cmocka_unit_test(port_ranges_work_in_short_and_long_form),
		cmocka_unit_test(one_port_can_be_published_for_tcp_and_udp),
		cmocka_unit_test(external_objects_are_required_only_if_a_service_uses_them),
		cmocka_unit_test(a_build_can_have_additional_tags),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
