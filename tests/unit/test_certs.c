// links: image pki
/* Loading a registry's certificates from certs.d. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/pki.h"
#include "runtime/image/certs.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static char certs_dir[] = "/tmp/test_certs.XXXXXX";

static void write_file(const char *host, const char *name, const char *text)
{
	sw_autofree char *dir = sw_asprintf("%s/%s", certs_dir, host),
			 *path = sw_asprintf("%s/%s", dir, name);

	assert_int_equal(sw_mkdir_p(dir, 0700, NULL), 0);
	assert_int_equal(sw_write_file_fast(path, text, strlen(text), 0600, NULL), 0);
}

static int load(const char *host, struct img_certs *certs)
{
	struct sw_error err;

	img_certs_fini(certs);
	return img_certs_load((char *[]){"/dev/null", certs_dir, "/", NULL}, host, certs, &err);
}

static void only_complete_pairs_in_the_host_folder_are_loaded(void **state)
{
	sw_autofree char *cert = NULL, *key = NULL, *other_cert = NULL, *other_key = NULL;
	struct img_certs certs = {0};

	(void)state;
	assert_non_null(mkdtemp(certs_dir));
	assert_int_equal(pki_new_root("a", &cert, &key, NULL), 0);
	assert_int_equal(pki_new_root("b", &other_cert, &other_key, NULL), 0);
	write_file("host:5000", "a.crt", "first");
	write_file("host:5000", "b.crt", "second");
	write_file("host:5000", "client.cert", cert);
	assert_int_equal(load("host:5000", &certs), SW_EPRECOND);
	write_file("host:5000", "client.key", other_key);
	assert_int_equal(load("host:5000", &certs), SW_EPRECOND);
	write_file("host:5000", "client.key", key);
	assert_int_equal(load("host:5000", &certs), 0);
	assert_string_equal(certs.ca, "first\nsecond\n");
	assert_int_equal(certs.n_client_certs, 1);
	write_file("lone", "client.key", key);
	assert_int_equal(load("lone", &certs), SW_EPRECOND);
	/* A file that can't be read, or that has the wrong kind of content, is an error. */
	write_file("folder", "client.cert", cert);
	write_file("folder/client.key", "file", "");
	assert_int_not_equal(load("folder", &certs), 0);
	write_file("swapped", "client.cert", key);
	write_file("swapped", "client.key", key);
	assert_int_equal(load("swapped", &certs), SW_EPRECOND);
	write_file("swapped", "client.cert", cert);
	write_file("swapped", "client.key", cert);
	assert_int_equal(load("swapped", &certs), SW_EPRECOND);
	assert_true(load("lone/../host:5000", &certs) == 0 && certs.dir == NULL);
	assert_true(load("..", &certs) == 0 && certs.dir == NULL);
	assert_int_equal(sw_remove_tree(certs_dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_complete_pairs_in_the_host_folder_are_loaded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
