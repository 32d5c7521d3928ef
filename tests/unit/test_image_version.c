// links: image control
/* Tests which major version an image is taken to have, and what a node's word about an image counts for. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/image/image_facts.h"
#include "proto/msg.h"
#include "runtime/image/version.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define OCI    "org.opencontainers.image."
#define UBUNTU OCI "ref.name=ubuntu|" OCI "version=24.04"

static const struct row {
	const char *image, *command;
	const char *env, *labels; /* with "|" between the entries */
	const char *full, *major; /* NULL if the image has no version of its own */
} rows[] = {
	{"postgres", "postgres", "GOSU_VERSION=1.17|PG_MAJOR=17|PG_VERSION=17.2-1.pgdg120+1", "",
	 "17.2", "17"},
	{"postgres:latest@sha256:1f", "postgres", "PG_MAJOR=18|PG_VERSION=18beta1", "", "18", "18"},
	{"postgres:9", "postgres", "PG_MAJOR=9.6|PG_VERSION=9.6.24", "", "9.6.24", "9.6"},
	{"postgis/postgis", "postgres", "PG_MAJOR=16|POSTGIS_MAJOR=3|POSTGIS_VERSION=3.4.2", "",
	 "16", "16"},
	{"shop-db", "postgres", "PG_MAJOR=16", "", "16", "16"},
	{"r.example:5000/postgres", "sleep", "PG_MAJOR=16", "", "16", "16"},
	{"mysql:8", "mysqld", "MYSQL_MAJOR=8.0|MYSQL_VERSION=8.0.40-1.el9", "", "8.0.40", "8.0"},
	{"mysql:8", "mysqld", "MYSQL_MAJOR=8.4|MYSQL_SHELL_VERSION=8.4.3-1.el9", "", "8.4", "8.4"},
	{"mysql", "mysqld", "MYSQL_MAJOR=innovation|MYSQL_VERSION=9.6.0-1.el9", "", "9.6.0", "9.6"},
	{"mariadb", "mariadbd", "MARIADB_VERSION=1:10.11.7+maria~ubu2204", UBUNTU, "10.11.7",
	 "10.11"},
	{"own", "mysqld", "MARIADB_MAJOR=10.3", "", "10.3", "10.3"},
	{"mongo", "mongod", "JSYAML_VERSION=3.13.1|MONGO_MAJOR=8.0|MONGO_VERSION=8.0.3", UBUNTU,
	 "8.0.3", "8.0"},
	{"redis", "redis-server", "GOSU_VERSION=1.17|REDIS_VERSION=7.4.12", "", "7.4.12", "7"},
	{"redis", "redis-server", "REDIS_DOWNLOAD_URL=https://example.com/tags/8.0.2.tar.gz", "",
	 "8.0.2", "8"},
	{"valkey/valkey", "valkey-server", "VALKEY_VERSION=8.1.0", "", "8.1.0", "8"},
	{"nextcloud", "apache2-foreground", "PHP_VERSION=8.2.1|NEXTCLOUD_VERSION=30.0.2", "",
	 "30.0.2", "30"},
	{"acme/uptime-kuma", "node", "NODE_VERSION=20.1.0|UPTIME_KUMA_VERSION=v2.1.0", "", "2.1.0",
	 "2"},
	{"acme/wiki", "run", "", OCI "source=https://example.com/acme/wiki|" OCI "version=v3.1.0",
	 "3.1.0", "3"},
	{"acme/my-wiki", "run", "", "org.label-schema.name=My Wiki|org.label-schema.version=4.0",
	 "4.0", "4"},

	/* The versions of tools, bases and clients are not the program's. */
	{"app", "run", "GOSU_VERSION=1.17", ""},
	{"app", "node", "NODE_VERSION=22.1.0|YARN_VERSION=1.22.22", ""},
	{"node", "node", "NODE_VERSION=22.1.0", ""},
	{"app", "run", "PG_MAJOR=17|MYSQL_VERSION=8.0.28|REDIS_VERSION=7.0.0", ""},
	{"app", "run", "", UBUNTU},
	{"app", "run", "", UBUNTU "|" OCI "title=app"},
	{"ubuntu", "bash", "", UBUNTU},
	{"app", "run", "", OCI "title=Caddy|" OCI "version=v2.8.4"},
	{"app", "run", "", OCI "version=2.8.4"},

	/* Hashes, dates and the numbers of builds change with each release. */
	{"app", "run", "APP_VERSION=3f9c2ab", ""},
	{"app", "run", "APP_VERSION=1234567", ""},
	{"app", "run", "APP_VERSION=412", ""},
	{"app", "run", "APP_VERSION=2026-01-02", ""},
	{"app", "run", "APP_VERSION=2026.1.2", ""},
	{"app", "run", "APP_VERSION=25.01.3", ""},
	{"app", "run", "", OCI "title=app|" OCI "version=main"},
	{"app", "run", "", OCI "title=app|" OCI "version=20260102.1"},
	{"app", "run", "APP_VERSION=", ""},
	{"app", "run", "APP_VERSION=1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1", ""},
	{"", "", "_VERSION=1.2", ""},
};

static void only_the_images_own_program_gives_it_a_version(void **state)
{
	(void)state;
	for (const struct row *r = rows; r < rows + SW_COUNT(rows); r++) {
		sw_autostrv char **env = sw_strv_split(r->env, '|');
		sw_autostrv char **labels = sw_strv_split(r->labels, '|');
		sw_autostrv char **command = sw_strv_add(NULL, r->command);
		const struct img_config config = {.env = env, .labels = labels, .cmd = command};
		struct img_version found;

		print_message("%s: %s %s\n", r->image, r->env, r->labels);
		assert_int_equal(img_find_version(r->image, &config, &found), r->full != NULL);
		if (r->full == NULL)
			continue;
		assert_string_equal(found.full, r->full);
		assert_string_equal(found.major, r->major);
	}
}

static Pb__ImageFacts *claim(const char *volume, size_t n_volumes, const char *version)
{
	Pb__ImageFacts *facts = msg_new(&pb__image_facts__descriptor);

	facts->is_known = true;
	msg_set_str(&facts->image, "another");
	for (size_t i = 0; i < n_volumes; i++)
		msg_add_str(&facts->volumes, &facts->n_volumes, volume);
	msg_set_str(&facts->version, version);
	msg_set_str(&facts->major, "17");
	return facts;
}

static void a_nodes_facts_are_cleaned(void **state)
{
	sw_automsg Pb__ImageFacts *plain = claim("data/", 1, "17.2"),
				  *odd = claim("/data", 1, "\033[2J");
	sw_automsg Pb__ImageFacts *vetted = image_facts_vet(plain), *bare = image_facts_vet(odd);

	(void)state;
	assert_true(vetted->is_known);
	assert_string_equal(vetted->image, "");
	assert_string_equal(vetted->volumes[0], "/data");
	assert_string_equal(vetted->version, "17.2");
	assert_string_equal(vetted->major, "17");
	assert_int_equal(bare->n_volumes, 1);
	assert_string_equal(bare->version, "");
	assert_string_equal(bare->major, "");
}

static void facts_with_unfit_volumes_are_unknown(void **state)
{
	sw_autofree char *long_path = sw_asprintf("/%0600d", 0);
	sw_automsg Pb__ImageFacts *many = claim("/data", 65, "17"),
				  *escape = claim("/\033", 1, "17"),
				  *invalid = claim("/\xff", 1, "17"),
				  *huge = claim(long_path, 1, "17");

	(void)state;
	assert_null(image_facts_vet(NULL));
	assert_null(image_facts_vet(many));
	assert_null(image_facts_vet(escape));
	assert_null(image_facts_vet(invalid));
	assert_null(image_facts_vet(huge));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_images_own_program_gives_it_a_version),
		cmocka_unit_test(a_nodes_facts_are_cleaned),
		cmocka_unit_test(facts_with_unfit_volumes_are_unknown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
