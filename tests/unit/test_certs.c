// links: image pki
/*
 * Tests how a registry's certificates are loaded. As in Docker's certs.d, each registry has a
 * subdirectory that is named after its host.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/pki.h"
#include "runtime/image/certs.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

static char certs_dir[] = "/tmp/test_certs.XXXXXX";
static struct sw_error last_error;

static int setup(void **state)
{
	(void)state;
	return mkdtemp(certs_dir) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	(void)state;
	return sw_remove_tree(certs_dir, NULL);
}

static void write_file(const char *host, const char *name, const char *text)
{
	sw_autofree char *dir = sw_asprintf("%s/%s", certs_dir, host),
			 *path = sw_asprintf("%s/%s", dir, name);

	assert_int_equal(sw_mkdir_p(dir, 0700, NULL), 0);
	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), 0600, NULL), 0);
}

/*
 * Loads the certificates for `host`. Of the three directories that are searched, only certs_dir
 * holds certificates.
 */
static int load_certs(const char *host, struct img_certs *certs)
{
	img_certs_fini(certs);
	return img_certs_load((char *[]){"/dev/null", certs_dir, "/", NULL}, host, certs,
			      &last_error);
}

static void a_client_certificate_is_loaded_only_with_its_matching_key(void **state)
{
	sw_autofree char *cert = NULL, *key = NULL, *other_cert = NULL, *other_key = NULL;
	struct img_certs certs = {0};

	(void)state;
	assert_int_equal(pki_new_root("a", &cert, &key, NULL), 0);
	assert_int_equal(pki_new_root("b", &other_cert, &other_key, NULL), 0);
	write_file("host:5000", "a.crt", "first");
	write_file("host:5000", "b.crt", "second");
	write_file("host:5000", "README", "ignored");
	write_file("host:5000", "client.cert", cert);
	assert_int_equal(load_certs("host:5000", &certs), SW_EPRECOND);
	write_file("host:5000", "client.key", other_key);
	assert_int_equal(load_certs("host:5000", &certs), SW_EPRECOND);
	assert_int_equal(ERR_peek_error(), 0);
	write_file("host:5000", "client.key", key);
	assert_int_equal(load_certs("host:5000", &certs), 0);
	assert_string_equal(certs.ca_pem, "first\nsecond\n");
	assert_int_equal(certs.ca_pem_len, strlen(certs.ca_pem));
	assert_int_equal(ERR_peek_error(), 0);
	assert_int_equal(certs.n_client_certs, 1);
	write_file("lone", "client.key", key);
	assert_int_equal(load_certs("lone", &certs), SW_EPRECOND);
	/* A file that can't be read, or that has the wrong kind of content, is an error. */
	write_file("directory", "client.cert", cert);
	write_file("directory/client.key", "file", "");
	assert_int_not_equal(load_certs("directory", &certs), 0);
	write_file("swapped", "client.cert", key);
	write_file("swapped", "client.key", key);
	assert_int_equal(load_certs("swapped", &certs), SW_EPRECOND);
	assert_non_null(strstr(last_error.msg, "client.cert: no certificate found"));
	write_file("swapped", "client.cert", cert);
	write_file("swapped", "client.key", cert);
	assert_int_equal(load_certs("swapped", &certs), SW_EPRECOND);
	assert_non_null(strstr(last_error.msg, "client.key: no unencrypted private key found"));
	assert_int_equal(ERR_peek_error(), 0);
	/* No certificates are loaded if the host name is empty, is ".." or contains a slash. */
	assert_true(load_certs("lone/../host:5000", &certs) == 0 && certs.dir == NULL);
	assert_true(load_certs("", &certs) == 0 && certs.dir == NULL);
	assert_true(load_certs("..", &certs) == 0 && certs.dir == NULL);
}

static void write_cert_and_key(const char *host, int number, const char *cert, const char *key)
{
	char name[32];

	snprintf(name, sizeof name, "%d.cert", number);
	write_file(host, name, cert);
	snprintf(name, sizeof name, "%d.key", number);
	write_file(host, name, key);
}

static void oversized_and_unreadable_directories_are_refused(void **state)
{
	sw_autofree char *cert = NULL, *key = NULL,
			 *padding = sw_asprintf("%*s", (1 << 20) - 1, "");
	sw_autofree char *symlink_loop = sw_asprintf("%s/loop", certs_dir);
	struct img_certs certs = {0};

	(void)state;
	/* The limits are 8 MiB of CA certificates and 64 client certificates. */
	for (char name[] = "1.crt"; *name <= '8'; name[0]++)
		write_file("large", name, padding);
	write_file("large", "9.crt", "");
	assert_int_equal(load_certs("large", &certs), 0);
	write_file("large", "9.crt", "x");
	assert_int_equal(load_certs("large", &certs), SW_ETOOBIG);
	assert_int_equal(pki_new_root("a", &cert, &key, NULL), 0);
	for (int i = 0; i < 64; i++)
		write_cert_and_key("many", i, cert, key);
	assert_int_equal(load_certs("many", &certs), 0);
	write_cert_and_key("many", 64, cert, key);
	assert_int_equal(load_certs("many", &certs), SW_ETOOBIG);
	assert_int_equal(symlink("loop", symlink_loop), 0);
	assert_int_not_equal(load_certs("loop", &certs), 0);
}

/* Returns a self-signed PEM certificate whose subject is `name`. The caller frees it. */
static char *new_cert(const char *name, EVP_PKEY *key)
{
	X509 *cert = X509_new();
	X509_NAME *subject = X509_NAME_new();
	BIO *bio = BIO_new(BIO_s_mem());
	char *data, *pem;
	long n;

	X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const uint8_t *)name, -1, -1, 0);
	X509_set_subject_name(cert, subject);
	X509_set_issuer_name(cert, subject);
	X509_gmtime_adj(X509_getm_notBefore(cert), 0);
	X509_gmtime_adj(X509_getm_notAfter(cert), 3600);
	X509_set_pubkey(cert, key);
	assert_true(X509_sign(cert, key, EVP_sha256()) > 0);
	PEM_write_bio_X509(bio, cert);
	n = BIO_get_mem_data(bio, &data);
	pem = sw_strndup(data, (size_t)n);
	BIO_free(bio);
	X509_NAME_free(subject);
	X509_free(cert);
	return pem;
}

/*
 * Returns the certificate that the client presents to a server that trusts only the CA `ca`. If
 * `ca` is NULL, the server accepts any CA.
 */
static const X509 *presented_cert(const struct img_certs *certs, X509 *ca)
{
	SSL_CTX *server_ctx = SSL_CTX_new(TLS_server_method()),
		*client_ctx = SSL_CTX_new(TLS_client_method());
	SSL *server = SSL_new(server_ctx), *client;
	BIO *server_end, *client_end;
	const X509 *cert;

	img_certs_offer_client_certs(certs, client_ctx);
	client = SSL_new(client_ctx);
	SSL_use_certificate(server, certs->client_certs[0].leaf);
	SSL_use_PrivateKey(server, certs->client_certs[0].key);
	SSL_set_verify(server, SSL_VERIFY_PEER, NULL);
	if (ca != NULL)
		SSL_add_client_CA(server, ca);
	BIO_new_bio_pair(&server_end, 0, &client_end, 0);
	SSL_set_bio(server, server_end, server_end);
	SSL_set_bio(client, client_end, client_end);
	SSL_connect(client);
	SSL_accept(server);
	assert_int_equal(SSL_connect(client), 1);
	cert = SSL_get_certificate(client);
	SSL_free(client);
	SSL_free(server);
	SSL_CTX_free(client_ctx);
	SSL_CTX_free(server_ctx);
	return cert;
}

static void the_first_certificate_from_an_accepted_ca_is_presented(void **state)
{
	sw_autofree char *root_pem = NULL, *key_pem = NULL;
	struct img_certs certs = {0}, other_certs = {0};
	EVP_PKEY *key;

	(void)state;
	assert_int_equal(pki_new_root("a", &root_pem, &key_pem, NULL), 0);
	write_cert_and_key("other", 0, root_pem, key_pem);
	assert_int_equal(load_certs("other", &other_certs), 0);
	key = other_certs.client_certs[0].key;
	sw_autofree char *first_pem = new_cert("first", key), *second_pem = new_cert("second", key),
			 *issuer_pem = new_cert("issuer", key),
			 *chain_pem = sw_asprintf("%s%s", second_pem, issuer_pem);

	write_cert_and_key("tls", 0, first_pem, key_pem);
	write_cert_and_key("tls", 1, chain_pem, key_pem);
	assert_int_equal(load_certs("tls", &certs), 0);
	const struct img_client_cert *client_certs = certs.client_certs;

	assert_int_equal(sk_X509_num(client_certs[1].chain), 1);
	assert_ptr_equal(presented_cert(&certs, NULL), client_certs[0].leaf);
	assert_ptr_equal(presented_cert(&certs, client_certs[1].leaf), client_certs[1].leaf);
	assert_ptr_equal(presented_cert(&certs, sk_X509_value(client_certs[1].chain, 0)),
			 client_certs[1].leaf);
	assert_null(presented_cert(&certs, other_certs.client_certs[0].leaf));
	img_certs_fini(&certs);
	img_certs_fini(&other_certs);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_client_certificate_is_loaded_only_with_its_matching_key),
		cmocka_unit_test(oversized_and_unreadable_directories_are_refused),
		cmocka_unit_test(the_first_certificate_from_an_accepted_ca_is_presented),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
