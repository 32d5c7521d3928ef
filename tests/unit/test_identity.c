// links: agent_cluster
/*
 * Tests how a node's identity is written to disk, renewed and loaded. The identity consists of the
 * node's certificate and key, the CA's certificate, and the addresses of the node and the managers.
 */
#include "agent/cluster/identity.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/pki.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

/*
 * Rewriting the file that lists the managers costs two fsyncs, so identity_set_managers returns
 * whether a rewrite is needed.
 */
static void setting_the_manager_list_reports_whether_it_changed(void **state)
{
	char *managers[] = {(char *)"10.0.0.1:2377", (char *)"10.0.0.2:2377"};
	char *other_managers[] = {(char *)"10.0.0.1:2377", (char *)"10.0.0.3:2377"};
	struct identity identity = {0};

	(void)state;
	assert_true(identity_set_managers(&identity, managers, 2));
	assert_false(identity_set_managers(&identity, managers, 2));
	assert_true(identity_set_managers(&identity, other_managers, 2));
	assert_true(identity_set_managers(&identity, other_managers, 1));
	assert_false(identity_set_managers(&identity, other_managers, 1));
	assert_true(identity_set_managers(&identity, managers, 2));
	identity_fini(&identity);
}

static void managers_are_written_one_per_line(void **state)
{
	char dir[] = "/tmp/test-identity-XXXXXX";
	char *managers[] = {(char *)"10.0.0.1:2377", (char *)"10.0.0.2:2377", NULL};
	sw_autofree char *path = NULL, *text = NULL;
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(identity_write_managers(dir, managers, &err), 0);
	path = sw_asprintf("%s/managers", dir);
	assert_int_equal(sw_read_file(path, 100, &text, NULL, &err), 0);
	assert_string_equal(text, "10.0.0.1:2377\n10.0.0.2:2377\n");
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

/*
 * A node that was powered off for months must still be able to load its identity, so that its
 * containers can run while the certificate is being renewed.
 */
static void an_expired_identity_can_be_loaded(void **state)
{
	char dir[] = "/tmp/test-identity-XXXXXX";
	sw_autofree char *csr = NULL;
	sw_autofree char *cert = NULL;
	sw_autofree char *other_ca = NULL;
	char *ca, *ca_key, *key, *other_ca_key;
	struct identity identity;
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(pki_new_root("0000000000001", &ca, &ca_key, &err), 0);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(ca, ca_key, csr, "0000000000abc", PKI_OU_WORKER, "0000000000001",
				  -60000 /* expired a minute ago */, &cert, &err),
			 0);
	assert_int_equal(identity_write(dir, getgid(), cert, key, ca, &err), 0);
	assert_int_equal(identity_load(dir, &identity, &err), 0);
	assert_false(identity_is_valid_at(&identity, sw_wall_ms()));
	assert_true(identity_is_valid_at(&identity, sw_wall_ms() - 10 * 60000));
	identity_fini(&identity);

	/* Even an expired certificate must have been signed by the stored CA. */
	assert_int_equal(pki_new_root("0000000000001", &other_ca, &other_ca_key, &err), 0);
	assert_int_equal(identity_write(dir, getgid(), cert, key, other_ca, &err), 0);
	assert_int_equal(identity_load(dir, &identity, &err), SW_EAUTH);
	pki_free_secret(other_ca_key);
	pki_free_secret(ca_key);
	pki_free_secret(key);
	free(ca);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void write_identity(const char *dir, const char *node_id, const char *cluster_id)
{
	sw_autofree char *ca = NULL, *csr = NULL, *cert = NULL;
	char *ca_key, *key;

	assert_int_equal(pki_new_root(cluster_id, &ca, &ca_key, NULL), 0);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, NULL), 0);
	assert_int_equal(
		pki_sign(ca, ca_key, csr, node_id, PKI_OU_WORKER, cluster_id, 60000, &cert, NULL),
		0);
	assert_int_equal(identity_write(dir, getgid(), cert, key, ca, NULL), 0);
	pki_free_secret(ca_key);
	pki_free_secret(key);
}

static void a_certificate_must_name_a_node_and_a_cluster(void **state)
{
	char dir[] = "/tmp/test-identity-XXXXXX";
	struct identity identity;
	struct sw_error err;

	(void)state;
	write_identity(mkdtemp(dir), "not-a-node", "0000000000001");
	assert_int_equal(identity_load(dir, &identity, &err), SW_ECORRUPT);
	write_identity(dir, "0000000000abc", "not-a-cluster");
	assert_int_equal(identity_load(dir, &identity, &err), SW_ECORRUPT);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void addresses_are_optional_and_may_end_in_a_newline(void **state)
{
	char dir[] = "/tmp/test-identity-XXXXXX";
	/* Each value ends in a newline, as it would if the files had been edited by hand. */
	const struct identity hand_edited = {
		.advertise = "eth0\n", .address = "10.0.0.1\n", .listen = ":99\n"};
	struct identity identity = {0};
	struct sw_error err;

	(void)state;
	write_identity(mkdtemp(dir), "0000000000abc", "0000000000001");
	assert_int_equal(identity_write_addresses(&identity, dir, &err), 0);
	assert_int_equal(identity_load(dir, &identity, &err), 0);
	assert_true(identity.advertise == NULL && identity.listen == NULL);
	assert_string_equal(identity.address, "");
	identity_fini(&identity);
	assert_int_equal(identity_write_addresses(&hand_edited, dir, &err), 0);
	assert_int_equal(identity_load(dir, &identity, &err), 0);
	assert_string_equal(identity.advertise, "eth0");
	assert_string_equal(identity.address, "10.0.0.1");
	assert_string_equal(identity.listen, ":99");
	assert_int_equal(identity_remove(&identity, dir, &err), 0);
}

/*
 * A renewal writes three files. To simulate a crash at one of them, the test puts a directory in
 * its place, which makes the write fail.
 */
static void an_interrupted_renewal_leaves_a_usable_identity(void **state)
{
	enum { OLD, NEW };
	static const char *const files[] = {"ca.pem", "key.pem", "cert.pem"};
	char dir[] = "/tmp/test-identity-XXXXXX";
	char *ca, *ca_key, *keys[2], *certs[2];
	const gid_t dir_gid = geteuid() == 0 ? 60002 : getgid(); /* root can use any group */
	struct stat st;
	struct identity identity;
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(pki_new_root("0000000000001", &ca, &ca_key, &err), 0);
	for (int i = 0; i < 2; i++) {
		sw_autofree char *csr = NULL;

		assert_int_equal(pki_new_key_and_csr(&keys[i], &csr, &err), 0);
		assert_int_equal(pki_sign(ca, ca_key, csr, "0000000000abc", PKI_OU_WORKER,
					  "0000000000001", 60000, &certs[i], &err),
				 0);
	}
	for (size_t i = 0; i < SW_COUNT(files); i++) {
		sw_autofree char *path = sw_asprintf("%s/%s", dir, files[i]);
		sw_autofree char *saved_path = sw_asprintf("%s/saved", dir);

		assert_int_equal(identity_write(dir, getgid(), certs[OLD], keys[OLD], ca, &err), 0);
		assert_int_equal(sw_rename(path, saved_path, &err), 0);
		assert_int_equal(sw_mkdir_p(path, 0700, &err), 0);
		assert_int_not_equal(identity_write(dir, getgid(), certs[NEW], keys[NEW], ca, &err),
				     0);
		assert_int_equal(rmdir(path), 0);
		assert_int_equal(sw_rename(saved_path, path, &err), 0);
		assert_int_equal(chown(dir, (uid_t)-1, dir_gid), 0);
		assert_int_equal(identity_load(dir, &identity, &err), 0);
		/*
		 * If the renewal failed at cert.pem, the new key is already in place, so loading
		 * completes the renewal. If it failed at one of the other files, the old identity
		 * remains.
		 */
		assert_string_equal(identity.cert,
				    certs[sw_streq(files[i], "cert.pem") ? NEW : OLD]);
		identity_fini(&identity);
	}
	sw_autofree char *key_path = sw_asprintf("%s/key.pem", dir);

	assert_int_equal(stat(key_path, &st), 0);
	assert_int_equal(st.st_gid, dir_gid); /* the renewed key has the directory's group */
	for (int i = 0; i < 2; i++) {
		pki_free_secret(keys[i]);
		free(certs[i]);
	}
	pki_free_secret(ca_key);
	free(ca);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

/*
 * If an unreadable identity counted as missing, the node would accept `init` or `join`. On a
 * manager, either command would then delete the stored cluster state.
 */
static void an_unreadable_identity_is_not_treated_as_missing(void **state)
{
	char dir[] = "/tmp/test-identity-XXXXXX";
	sw_autofree char *cert_path = sw_asprintf("%s/cert.pem", mkdtemp(dir));
	struct identity identity;
	struct sw_error err;

	(void)state;
	assert_int_equal(identity_load(dir, &identity, &err), SW_ENOTFOUND);
	assert_string_equal(err.msg, "this node is not in a cluster");
	assert_int_equal(identity_write(dir, getgid(), "cert", "key", "ca", &err), 0);
	assert_int_equal(unlink(cert_path), 0);
	assert_int_equal(sw_mkdir_p(cert_path, 0700, &err), 0);
	assert_int_equal(identity_load(dir, &identity, &err), SW_EIO);
	assert_non_null(strstr(err.msg, "cert.pem"));
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void a_manager_is_listed_once_even_if_given_without_a_port(void **state)
{
	char **managers = manager_list_add(NULL, "10.0.0.1");

	(void)state;
	managers = manager_list_add(managers, "10.0.0.1");
	assert_int_equal(sw_strv_len(managers), 1);
	sw_strv_free(managers);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_certificate_must_name_a_node_and_a_cluster),
		cmocka_unit_test(addresses_are_optional_and_may_end_in_a_newline),
		cmocka_unit_test(an_interrupted_renewal_leaves_a_usable_identity),
		cmocka_unit_test(setting_the_manager_list_reports_whether_it_changed),
		cmocka_unit_test(managers_are_written_one_per_line),
		cmocka_unit_test(an_expired_identity_can_be_loaded),
		cmocka_unit_test(an_unreadable_identity_is_not_treated_as_missing),
		cmocka_unit_test(a_manager_is_listed_once_even_if_given_without_a_port),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
