// links: cli
/* Tests which directories with one name are taken for the same project. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/compose.h"
#include "cli/project/identity.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <stdio.h>
#include <unistd.h>

#define APP "app: {image: \"busybox:1\", command: serve, volumes: [\"./data:/data\"]}"
#define DB  "db: {image: postgres}"

static char dir[] = "/tmp/identity-XXXXXX";

/* `origin`, if not NULL, is the remote of a repository around the directory. */
static Pb__ProjectIdentity *describe(const char *path, const char *origin, const char *services)
{
	sw_autofree char
		*top = sw_asprintf("%s/%.*s", dir, (int)strcspn(path, "/"), path),
		*full = sw_asprintf("%s/%s", dir, path), *git = sw_asprintf("%s/.git", top),
		*file = sw_asprintf("%s/compose.yaml", full),
		*config = sw_asprintf("%s/config", git),
		*yaml = sw_asprintf("services: {%s}\n", services),
		*remote = sw_asprintf(
			"[remote \"other\"]\n\turl = x/y\n[remote \"origin\"]\n\turl = %s\n",
			origin ?: "");
	const struct compose_options options = {(const char *const[]){file}, 1,
						.compose_rules = true};
	sw_auto(compose_result) struct compose_result project = {0};

	assert_int_equal(sw_remove_tree(top, NULL) ?: sw_mkdir_p(full, 0700, NULL) ?: sw_write_file_nosync(file, yaml, strlen(yaml), 0600, NULL), 0);
	if (origin != NULL)
		assert_int_equal(
			sw_mkdir_p(git, 0700, NULL)
				?: sw_write_file_nosync(config, remote, strlen(remote), 0600, NULL),
			0);
	assert_int_equal(compose_load(&options, &project), 0);
	assert_true(project.is_named_after_directory);
	msg_add(&project.outline->checkouts, &project.outline->n_checkouts,
		identity_describe_checkout(full));
	return take_ptr(&project.outline);
}

static void a_colleagues_copy_is_the_project_and_a_namesake_is_not(void **state)
{
	static const struct {
		const char *known_origin, *path, *origin, *services;
		enum identity_verdict verdict;
	} rows[] = {
		{NULL, "shop/docker", NULL, "all: {image: new}", IDENTITY_SAME},
		{NULL, "copy/docker", NULL, APP "," DB, IDENTITY_SIMILAR},
		{NULL, "copy/docker", NULL, APP, IDENTITY_SIMILAR},
		{NULL, "copy/docker", NULL, APP "," DB ", more: {image: redis}", IDENTITY_SIMILAR},
		{NULL, "copy/docker", NULL,
		 DB ", app: {image: \"r.example:5000/busybox:2\", command: debug, environment: "
		    "[A=1], volumes: [\"./data:/data\"]}",
		 IDENTITY_SIMILAR},
		{NULL, "copy/docker", NULL,
		 APP ", db: {image: postgres, profiles: [off]}, more: {image: redis}",
		 IDENTITY_SIMILAR},
		{NULL, "copy/docker", "git@host:acme/shop.git", APP "," DB, IDENTITY_SIMILAR},
		{NULL, "blog/docker", NULL, APP ", cache: {image: redis}", IDENTITY_OTHER},
		{NULL, "blog/docker", NULL, DB ", app: {image: ghost}", IDENTITY_OTHER},
		{NULL, "blog/docker", NULL, DB ", app: {image: busybox, ports: [80]}",
		 IDENTITY_OTHER},
		{NULL, "blog/docker", NULL, "web: {image: nginx}", IDENTITY_OTHER},
		{"git@host:acme/shop.git", "copy/docker", "https://u:token@host/Acme/shop/",
		 "all: {image: new}", IDENTITY_SAME},
		{"git@host:acme/shop.git", "copy/docker", "git@host:fork/shop", APP "," DB,
		 IDENTITY_SIMILAR},
		{"git@host:acme/shop.git", "copy/docker", NULL, APP "," DB, IDENTITY_SIMILAR},
		{"git@host:acme/shop.git", "blog/docker", "git@host:acme/blog", APP "," DB,
		 IDENTITY_OTHER},
		{"git@host:acme/shop.git", "copy/blog/docker", "git@host:acme/shop", APP "," DB,
		 IDENTITY_OTHER},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__ProjectIdentity *known =
			describe("shop/docker", rows[i].known_origin, APP "," DB);
		sw_automsg Pb__ProjectIdentity *here =
			describe(rows[i].path, rows[i].origin, rows[i].services);
		sw_automsg Pb__ProjectIdentity *both = identity_merge(known, here);

		print_message("%s: %s\n", rows[i].path, rows[i].services);
		assert_int_equal(identity_compare(known, here), rows[i].verdict);
		/* After a deploy with -p, neither directory is refused. */
		assert_int_equal(identity_compare(both, here), IDENTITY_SAME);
		assert_int_equal(identity_compare(both, known), IDENTITY_SAME);
	}
}

#define NAMED(key, name) key ": {image: redis, container_name: " name "},"

static void other_container_names_make_another_project(void **state)
{
	static const struct {
		const char *path, *services;
		enum identity_verdict verdict;
	} rows[] = {
		{"blog/docker", NAMED("a", "blog_a") NAMED("b", "blog_b") DB, IDENTITY_OTHER},
		{"shop/docker", NAMED("a", "blog_a") NAMED("b", "blog_b") DB, IDENTITY_SAME},
		{"copy/docker", NAMED("a", "shop_a") NAMED("b", "edited") DB, IDENTITY_SIMILAR},
		{"copy/docker", "a: {image: redis}, b: {image: redis}," DB, IDENTITY_SIMILAR},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__ProjectIdentity *known =
			describe("shop/docker", NULL, NAMED("a", "shop_a") NAMED("b", "shop_b") DB);
		sw_automsg Pb__ProjectIdentity *here =
			describe(rows[i].path, NULL, rows[i].services);

		assert_int_equal(identity_compare(known, here), rows[i].verdict);
		/* Release 0.3 recorded no container names. */
		for (size_t k = 0; k < known->n_services; k++)
			known->services[k]->n_aspects = ASPECT_CONTAINER_NAME;
		assert_int_not_equal(identity_compare(known, here), IDENTITY_OTHER);
	}
}

static void a_part_of_a_project_is_not_that_project_renamed(void **state)
{
	static const struct {
		const char *known, *services;
		bool has_the_same, shares_one;
	} rows[] = {
		{APP "," DB, APP "," DB, true, true},
		{DB, APP "," DB ", app2: {image: app}", false, true},
		{APP "," DB, DB, false, true},
		{APP "," DB ", a: {image: a}", APP "," DB ", a: {image: a}, b: {image: b}", true,
		 true},
		{DB, "database: {image: postgres}", false, true},
		{DB, "db: {image: mysql}", false, true},
		{DB, APP, false, false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__ProjectIdentity *known = describe("old", NULL, rows[i].known);
		sw_automsg Pb__ProjectIdentity *here = describe("new", NULL, rows[i].services);

		assert_int_equal(identity_has_the_same_services(known, here), rows[i].has_the_same);
		assert_int_equal(identity_shares_a_service(known, here), rows[i].shares_one);
		assert_false(identity_has_directory_of(known, here));
		assert_true(identity_has_directory_of(here, here));
	}
}

static void a_remotes_credentials_are_not_recorded(void **state)
{
	sw_automsg Pb__ProjectIdentity *here =
		describe("shop", "https://u:token@host/shop.git", DB);

	(void)state;
	assert_string_equal(here->checkouts[0]->repository, "host/shop");
}

static void the_first_checkout_gives_the_owner_however_many_follow(void **state)
{
	sw_automsg Pb__ProjectIdentity *first = describe("shop", NULL, DB), *known = NULL,
				       *again = NULL;

	(void)state;
	first->uid = 1000;
	known = identity_merge(NULL, first);
	for (int i = 0; i < 20; i++) {
		sw_autofree char *path = sw_asprintf("job%d/shop", i);
		sw_automsg Pb__ProjectIdentity *here = describe(path, NULL, DB), *old = known;

		known = identity_merge(old, here);
	}
	assert_int_equal(known->n_checkouts, 16);
	assert_int_equal(known->uid, 1000);
	first->uid = 472;
	again = identity_merge(known, first);
	assert_int_equal(again->uid, 472);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_colleagues_copy_is_the_project_and_a_namesake_is_not),
		cmocka_unit_test(other_container_names_make_another_project),
		cmocka_unit_test(a_part_of_a_project_is_not_that_project_renamed),
		cmocka_unit_test(a_remotes_credentials_are_not_recorded),
		cmocka_unit_test(the_first_checkout_gives_the_owner_however_many_follow),
	};
	int n_failed = mkdtemp(dir) != NULL ? cmocka_run_group_tests(tests, NULL, NULL) : 1;

	return sw_remove_tree(dir, NULL) != 0 || n_failed != 0;
}
