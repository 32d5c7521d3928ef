// links: compose
// with: lib/compose_fixture.c
/*
 * Tests the `include`, `extends` and `profiles` keys of stack files, and the limits that stop an
 * untrusted file from making the loader run forever. The files are in an in-memory directory, /w.
 */
#include "base/buf.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/yaml.h"
#include "tests/lib/compose_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

/* ---- include ---- */

static void an_included_project_has_its_own_directory_and_variables(void **state)
{
	static const char *const files[] = {
		"a.yml",
		"include:\n"
		"  - db/compose.yaml\n"
		"  - {path: db/other.yaml, project_directory: ., env_file: [x.env, y.env]}\n"
		"  - {path: db/third.yaml, env_file: /dev/null}\n"
		"services: {a: {image: 'a:${TAG:-none}', user: '${OWN:-none}'}, b: {env_file: "
		"o.env}}\n",
		"o.env",
		"O=${TAG:-none}\n",
		".env",
		"OWN=outer\n",
		"db/.env",
		"TAG=db\nOWN=db\n",
		"db/compose.yaml",
		"services: {b: {image: 'b:$TAG', user: $OWN, volumes: ['./d:/d'], env_file: "
		"b.env}}",
		"db/b.env",
		"B=$TAG\n",
		"x.env",
		"TAG=x\nX=x\n",
		"y.env",
		"TAG=y\n",
		"db/other.yaml",
		"services: {c: {image: 'c:$TAG', user: $X, volumes: ['./d:/d']}}",
		"db/third.yaml",
		"services: {d: {image: 'd:${TAG:-none}'}}",
		NULL};
	static const char *const shell_variables[] = {"TAG", "shell", NULL};
	struct fixture fixture = {.files = files};
	const Pb__ContainerSpec *c;
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&fixture, "a.yml", NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "a")->image, "a:none");
	assert_string_equal(fixture_container(&r, "a")->user, "outer");
	c = fixture_container(&r, "b");
	assert_string_equal(c->image, "b:db");
	assert_string_equal(c->user, "outer");
	assert_string_equal(c->mounts[0]->source, "/w/db/d");
	assert_list_equal(c->env, c->n_env, "B=db,O=none");
	c = fixture_container(&r, "c");
	assert_string_equal(c->image, "c:y");
	assert_string_equal(c->user, "x");
	assert_string_equal(c->mounts[0]->source, "/w/d");
	assert_string_equal(fixture_container(&r, "d")->image, "d:none");
	compose_result_fini(&r);

	fixture.env = shell_variables;
	assert_int_equal(fixture_load(&fixture, "a.yml", NULL, &r), 0);
	assert_string_equal(fixture_container(&r, "b")->image, "b:shell");
	compose_result_fini(&r);
}

static void the_including_file_takes_precedence(void **state)
{
	static const char *const files[] = {
		"a.yml",
		"include: [one/x.yaml]\nservices: {b: {user: a, cap_add: [A]}}\n",
		"b.yml",
		"services: {b: {hostname: later}}\n",
		"one/x.yaml",
		"include: [two/y.yaml]\nname: other\nservices: {b: {image: x, user: x}}\n"
		"networks: {n: {}}\n",
		"one/two/y.yaml",
		"services: {b: {user: y, domainname: y, cap_add: [Y], networks: [n]}}\n",
		NULL};
	const Pb__ContainerSpec *c;
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files}, "a.yml", "b.yml", &r), 0);
	c = fixture_container(&r, "b");
	assert_string_equal(c->user, "a");
	assert_string_equal(c->hostname, "later");
	assert_string_equal(c->domainname, "y");
	assert_list_equal(c->cap_add, c->n_cap_add, "Y,A");
	assert_int_equal(r.spec->n_networks, 1);
	compose_result_fini(&r);
}

/* If d.yml were merged twice, its placement preference would be duplicated. */
static void a_file_that_is_included_twice_counts_once(void **state)
{
	static const char *const files[] = {
		"a.yml",
		"include: [b.yml, c.yml]",
		"b.yml",
		"include: [d.yml]",
		"c.yml",
		"include: [d.yml]",
		"d.yml",
		"services: {d: {image: x, deploy: {placement: {preferences: [{spread: "
		"node.labels.a}]}}}}",
		NULL};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files}, "a.yml", NULL, &r), 0);
	assert_int_equal(fixture_service(&r, "d")->task->placement->n_spread, 1);
	compose_result_fini(&r);
}

/* ---- extends ---- */

/* A base file is a file that an `extends` key refers to. */
static void a_base_file_uses_its_own_directory_but_not_its_own_dotenv(void **state)
{
	static const char *const files[] = {
		"a.yml",
		"services:\n"
		"  a: {extends: {file: sub/b.yml, service: b}, environment: {A: a}}\n"
		"  c: {extends: a, user: c, command: !reset null, ports: !override ['2:2']}\n",
		".env",
		"TAG=outer\n",
		"sub/.env",
		"TAG=sub\n",
		"sub/b.yml",
		"services:\n"
		"  b: {image: 'b:$TAG', volumes: ['./d:/d'], env_file: e.env, command: run, ports: "
		"['1:1']}\n"
		"  unused: {is: not looked at}\n",
		"sub/e.env",
		"A=e\nE=$TAG\n",
		NULL};
	const Pb__ContainerSpec *c;
	struct compose_result r;

	(void)state;
	if (fixture_load(&(struct fixture){.files = files}, "a.yml", NULL, &r) != 0)
		fail_msg("%s", r.diagnostics);
	c = fixture_container(&r, "a");
	assert_string_equal(c->image, "b:outer");
	assert_string_equal(c->mounts[0]->source, "/w/sub/d");
	assert_list_equal(c->env, c->n_env, "A=a,E=outer");
	assert_list_equal(c->command, c->n_command, "run");
	c = fixture_container(&r, "c");
	assert_list_equal(c->env, c->n_env, "A=a,E=outer");
	assert_string_equal(c->user, "c");
	assert_int_equal(c->n_command, 0);
	assert_int_equal(fixture_service(&r, "c")->n_ports, 1);
	assert_int_equal(fixture_service(&r, "c")->ports[0]->target, 2);
	assert_int_equal(r.spec->n_services, 2);
	compose_result_fini(&r);
}

static void a_service_from_an_included_file_can_be_extended(void **state)
{
	static const char *const files[] = {
		"a.yml", "include: [b.yml]\nservices: {a: {extends: b, user: a}}\n", "b.yml",
		"services: {b: {image: x, profiles: [never]}}\n", NULL};
	static const char *const all_profiles[] = {"*", NULL};
	struct compose_result r;

	(void)state;
	assert_int_equal(fixture_load(&(struct fixture){.files = files, .profiles = all_profiles},
				      "a.yml", NULL, &r),
			 0);
	assert_string_equal(fixture_container(&r, "a")->image, "x:latest");
	compose_result_fini(&r);
	assert_int_equal(fixture_load(&(struct fixture){.files = files}, "a.yml", NULL, &r), 0);
	assert_int_equal(r.spec->n_services, 0); /* profiles are inherited, too */
	compose_result_fini(&r);
}

/* ---- profiles ---- */

static void services_in_inactive_profiles_are_left_out(void **state)
{
#define STACK                                                                                  \
	"services:\n"                                                                          \
	"  web: {image: x, depends_on: {db: {condition: service_started, required: false}}}\n" \
	"  db: {image: x, profiles: [data, all]}\n"                                            \
	"  tool: {image: x, profiles: [tools], depends_on: [db]}\n"
	static const char *const files[] = {"a.yml", STACK, NULL};
	static const char *const files_with_dotenv[] = {"a.yml", STACK, ".env",
							"COMPOSE_PROFILES=data\n", NULL};
#undef STACK
	static const char *const data_profile[] = {"data", NULL},
				 *const tools_profile[] = {"tools", NULL},
				 *const two_profiles[] = {"tools", "all", NULL},
				 *const shell_variables[] = {"COMPOSE_PROFILES", " all , tools",
							     NULL};
	const struct {
		struct fixture fixture;
		size_t n_services;     /* how many services should load */
		size_t n_dependencies; /* how many dependencies "web" should have */
	} rows[] = {
		{{.files = files}, 1, 0},
		{{.files = files, .profiles = data_profile}, 2, 1},
		{{.files = files, .profiles = two_profiles}, 3, 1},
		{{.files = files, .env = shell_variables}, 3, 1},
		{{.files = files, .env = shell_variables, .profiles = data_profile}, 2, 1},
		{{.files = files_with_dotenv}, 2, 1},
	};
	struct compose_result r;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		assert_int_equal(fixture_load(&rows[i].fixture, "a.yml", NULL, &r), 0);
		assert_int_equal(r.spec->n_services, rows[i].n_services);
		assert_int_equal(fixture_service(&r, "web")->n_depends_on, rows[i].n_dependencies);
		assert_int_equal(r.n_warnings, 0);
		compose_result_fini(&r);
	}
	assert_int_equal(fixture_load(&(struct fixture){.files = files, .profiles = tools_profile},
				      "a.yml", NULL, &r),
			 SW_EINVAL);
	assert_int_equal(r.n_errors, 1);
	compose_result_fini(&r);
	fixture_expect_refused(
		&(struct fixture){.files = files, .profiles = tools_profile},
		"a.yml:4:52: services.tool.depends_on.db: service \"db\" belongs to profile "
		"\"data\", which is not active: add --profile data, or set \"required: false\"");
}

/* ---- errors and limits ---- */

static void every_error_includes_its_position_and_reason(void **state)
{
	static const char *const rows[][2] = {
		{"include: [a.yml]\n",
		 "a.yml:1:11: circular include: \"a.yml\" includes this file"},
		{"include: [b/../a.yml]\n", "a.yml:1:11: circular include"},
		{"include: [good.yml, {path: [good.yml, none.yml]}]\n",
		 "a.yml:1:39: open /w/none.yml: no such file"},
		{"include: [{path: []}]\n", "a.yml:1:11: an include entry needs a path"},
		{"include: [{env_file: x}]\n", "a.yml:1:11: include[0]: path is required"},
		{"include:\n  - https://example.org/compose.yaml\n",
		 "a.yml:2:5: remote stack files are not supported; copy the file to this machine"},
		{"include: ['git@example.org:x/y']\n",
		 "a.yml:1:11: remote stack files are not supported"},
		{"include: [{path: good.yml, env_file: none.env}]\n",
		 "a.yml:1:38: open /w/none.env: no such file"},
		{"include: [{path: good.yml, env_file: bad.env}]\n",
		 "a.yml:1:38: /w/bad.env:2:1: expected NAME=VALUE"},
		{"include:\nservices: {a: {imagee: x}}\n", "a.yml:2:16: services.a.imagee: "},
		{"include: [bad.yml]\n", "bad.yml:1:16: services.b.imagee: unknown key"},
		{"services:\n  a: {extends: a}\n",
		 "a.yml:2:16: circular reference: service \"a\" extends itself"},
		{"services:\n  a: {extends: b}\n",
		 "a.yml:2:16: can't extend service \"b\": it is not defined in this file"},
		{"services:\n  a: {extends: {file: good.yml, service: a}}\n",
		 "a.yml:2:42: can't extend service \"a\": it is not defined in good.yml"},
		{"services:\n  a: {extends: {file: a.yml, service: a}}\n",
		 "a.yml:2:39: circular reference"},
		{"services:\n  a: {extends: {file: none.yml, service: a}}\n",
		 "a.yml:2:23: open /w/none.yml: no such file"},
		{"services:\n  a: {extends: {file: 'https://x/y', service: a}}\n",
		 "a.yml:2:23: remote stack files are not supported"},
		{"services:\n  a: {extends: {file: bad.yml, service: b}}\n",
		 "bad.yml:1:16: services.b.imagee: unknown key"},
		{"services:\n  a: {extends: {file: good.yml}}\n",
		 "a.yml:2:16: services.a.extends: service is required"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		const char *const files[] = {"a.yml",    rows[i][0],
					     "good.yml", "services: {b: {image: x}}",
					     "bad.yml",  "services: {b: {imagee: x}}",
					     "bad.env",  "A=1\nB C\n",
					     NULL};

		fixture_expect_refused(&(struct fixture){.files = files}, rows[i][1]);
	}
}

/*
 * Loads a.yml, which contains `top_text`, along with a chain of `n_files` files: 0.yml, 1.yml and
 * so on. Each file in the chain contains `chain_text`, with "#" replaced by the number of the next
 * file. Loading must fail with diagnostics that contain `message`.
 */
static void expect_chain_refused(const char *top_text, const char *chain_text, int n_files,
				 const char *message)
{
	struct compose_result r;
	char **files = sw_strv_add(sw_strv_add(NULL, "a.yml"), top_text);

	for (int i = 0; i < n_files; i++) {
		sw_autofree char *name = sw_asprintf("%d.yml", i);
		struct sw_buf text = SW_BUF_INIT(4096);

		for (const char *p = chain_text; *p; p++)
			if (*p == '#')
				sw_buf_addf(&text, "%d", i + 1);
			else
				sw_buf_add_char(&text, *p);
		files = sw_strv_add(sw_strv_add(files, name), sw_buf_str(&text));
		sw_buf_fini(&text);
	}
	sw_autofree char *last_name = sw_asprintf("%d.yml", n_files);

	files = sw_strv_add(sw_strv_add(files, last_name), "services: {}");
	if (fixture_load(&(struct fixture){.files = (const char *const *)files}, "a.yml", NULL,
			 &r) == 0 ||
	    strstr(r.diagnostics, message) == NULL)
		fail_msg("%s\nexpected %s\ngot %.1000s", chain_text, message, r.diagnostics);
	compose_result_fini(&r);
	sw_strv_free(files);
}

/* Returns `head` followed by `n` copies of `line_fmt`, with %d replaced by 0, 1, 2 and so on. */
static char *repeat_line(const char *head, const char *line_fmt, int n)
{
	struct sw_buf b = SW_BUF_INIT(YAML_BYTES_MAX);

	sw_buf_add_str(&b, head);
	for (int i = 0; i < n; i++)
		sw_buf_addf(&b, line_fmt, i);
	return sw_buf_take(&b);
}

/* Checks that loading `files` fails with a single error, which contains `message`. */
static void expect_one_error(const char *const *files, const char *message)
{
	struct compose_result r;

	assert_int_equal(fixture_load(&(struct fixture){.files = files}, "a.yml", NULL, &r),
			 SW_EINVAL);
	if (r.n_errors != 1 || strstr(r.diagnostics, message) == NULL)
		fail_msg("expected only %s\ngot %.1000s", message, r.diagnostics);
	compose_result_fini(&r);
}

static void yaml_aliases_count_toward_the_nesting_limit(void **state)
{
	(void)state;
	for (int depth = YAML_DEPTH_MAX; depth <= YAML_DEPTH_MAX + 1; depth++) {
		sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(4096);
		struct compose_result r;

		sw_buf_add_str(&text, "services: {a: {image: x}}\nx-2: &2 leaf\n");
		for (int i = 3; i <= depth; i++)
			sw_buf_addf(&text, "x-%d: &%d [*%d, leaf]\n", i, i, i - 1);
		if (depth > YAML_DEPTH_MAX) {
			/* Add an unknown key; the loader must stop before reporting it. */
			sw_autofree char *with_unknown_key =
				sw_asprintf("unchecked: 1\n%s", sw_buf_str(&text));

			expect_one_error((const char *[]){"a.yml", with_unknown_key, NULL},
					 "more than 1000000 values or 64 levels of nesting");
		} else {
			fixture_load_text(sw_buf_str(&text), &r);
			compose_result_fini(&r);
		}
	}
}

static void at_most_1000_files_are_read(void **state)
{
	sw_autofree char *text = repeat_line("include:\n", "  - b.yml #%d\n", 1000);

	(void)state;
	expect_one_error((const char *[]){"a.yml", text, "b.yml", "{}", NULL},
			 "a.yml:1001:5: more than 1000 files are included or extended");
}

/* Three services extend a faulty service in b.yml, but the error is reported only once. */
static void a_base_file_is_loaded_only_once(void **state)
{
	sw_autofree char *text =
		repeat_line("services:\n  a: {extends: {file: b.yml, service: b}}\n"
			    "  c: {extends: {file: c.yml, service: c}}\n",
			    "  s%d: {extends: {file: b.yml, service: b}}\n", 2);
	const char *const files[] = {"a.yml", text,
				     "b.yml", "services: {b: {image: [x]}}",
				     "c.yml", "services: {c: {image: x}}",
				     NULL};

	(void)state;
	expect_one_error(files, "b.yml:1:23: services.b.image: must be a single value");
}

static void runaway_includes_and_extends_are_refused(void **state)
{
	/* A long string counts as many values, so few copies of it reach the limit. */
	sw_autofree char *anchor = sw_asprintf("x-a: &a a%06400d\nx: [", 0);
	sw_autofree char *unclosed_list = repeat_line(anchor, "*a, %d, ", 100);
	sw_autofree char *large_file =
		sw_asprintf("%s]\nservices: {b: {image: x}}\n", unclosed_list);
	sw_autofree char *includes =
		repeat_line("include:\n", "  - {path: many.yml, env_file: []} #%d\n", 999);
	sw_autofree char *labeled_base = repeat_line("services:\n  b:\n    image: x\n    labels:\n",
						     "      l%1$d: x%1$06400d\n", 20);
	sw_autofree char *extending_services =
		repeat_line(labeled_base, "  s%d: {extends: b}\n", 1000);
	sw_autofree char *capabilities = repeat_line(
		"services:\n  b:\n    image: x\n    cap_add:\n", "      - c%d\n", 23000);
	sw_autofree char *more_capabilities = sw_asprintf("%s      - more\n", capabilities);
	const char *const many_includes[] = {"a.yml", includes, "many.yml", large_file, NULL};
	const char *const many_extends[] = {"a.yml", extending_services, NULL};
	const char *const long_lists_to_merge[] = {
		"a.yml", "include: [b.yml, c.yml]\n", "b.yml", capabilities,
		"c.yml", more_capabilities,           NULL};

	(void)state;
	expect_chain_refused("include: [0.yml]\n", "include: [#.yml]\n", 100,
			     "31.yml:1:11: includes are nested more than 32 levels deep");
	expect_chain_refused("include: [0.yml]\n", "include: [#.yml, #.yml]\n", 20,
			     "more than 1000 files are included or extended");
	expect_chain_refused("services: {a: {extends: {file: 0.yml, service: a}}}\n",
			     "services: {a: {extends: {file: #.yml, service: a}}}\n", 200,
			     "98.yml:1:49: the \"extends\" chain has more than 100 services");
	fixture_expect_refused(&(struct fixture){.files = many_includes}, "many.yml:");
	fixture_expect_refused(&(struct fixture){.files = many_extends}, "a.yml:");
	fixture_expect_refused(&(struct fixture){.files = long_lists_to_merge},
			       "b.yml:5:7: the files are too large to be merged");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_included_project_has_its_own_directory_and_variables),
		cmocka_unit_test(the_including_file_takes_precedence),
		cmocka_unit_test(a_file_that_is_included_twice_counts_once),
		cmocka_unit_test(a_base_file_uses_its_own_directory_but_not_its_own_dotenv),
		cmocka_unit_test(a_service_from_an_included_file_can_be_extended),
		cmocka_unit_test(services_in_inactive_profiles_are_left_out),
		cmocka_unit_test(every_error_includes_its_position_and_reason),
		cmocka_unit_test(yaml_aliases_count_toward_the_nesting_limit),
		cmocka_unit_test(at_most_1000_files_are_read),
		cmocka_unit_test(a_base_file_is_loaded_only_once),
		cmocka_unit_test(runaway_includes_and_extends_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
