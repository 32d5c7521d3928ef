/*
 * Loads the CA certificates and client certificates for a registry from a directory laid out like
 * Docker's certs.d, and presents a client certificate when the registry asks for one.
 */
#include "runtime/image/certs.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <stdlib.h>

enum {
	PEM_FILE_MAX_BYTES = 1 << 20,
	CA_TOTAL_MAX_BYTES = 8 << 20,
	CLIENT_CERTS_MAX = 64,
	CHAIN_CERTS_MAX = 16
};

static void client_cert_fini(struct img_client_cert *cert)
{
	X509_free(cert->leaf);
	sk_X509_pop_free(cert->chain, X509_free);
	EVP_PKEY_free(cert->key);
	*cert = (struct img_client_cert){0};
}

void img_certs_fini(struct img_certs *c)
{
	free(c->dir);
	free(c->ca_pem);
	for (size_t i = 0; i < c->n_client_certs; i++)
		client_cert_fini(&c->client_certs[i]);
	free(c->client_certs);
	*c = (struct img_certs){0};
}

/*
 * The host name may come from a server's response, so check that it is safe to use as a directory
 * name.
 */
static bool is_valid_host(const char *host)
{
	return *host != 0 && *host != '.' &&
	       strspn(host, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
			    ".-_:[]") == strlen(host);
}

static int add_ca_file(struct img_certs *c, const char *path, struct sw_error *err)
{
	sw_autofree char *pem = NULL, *old_ca_pem = take_ptr(&c->ca_pem);
	size_t pem_len;
	int rc = sw_read_file(path, PEM_FILE_MAX_BYTES, &pem, &pem_len, err);

	if (rc == 0 && c->ca_pem_len + pem_len > CA_TOTAL_MAX_BYTES)
		rc = sw_fail(err, SW_ETOOBIG, "%s: the CA certificates exceed %d bytes in total",
			     c->dir, CA_TOTAL_MAX_BYTES);
	if (rc < 0)
		return rc;
	c->ca_pem = sw_asprintf("%s%s\n", old_ca_pem != NULL ? old_ca_pem : "", pem);
	c->ca_pem_len = strlen(c->ca_pem);
	return 0;
}

/* Finds the key file for a certificate file, or vice versa. `ret_matching_path` may be NULL. */
static int find_matching_file(const char *path, const char *suffix, const char *matching_suffix,
			      char **ret_matching_path, struct sw_error *err)
{
	sw_autofree char *matching_path =
		sw_asprintf("%.*s%s", (int)(strlen(path) - strlen(suffix)), path, matching_suffix);

	if (!sw_path_exists(matching_path))
		return sw_fail(err, SW_EPRECOND, "%s: the matching file %s is missing", path,
			       matching_path);
	if (ret_matching_path != NULL)
		*ret_matching_path = take_ptr(&matching_path);
	return 0;
}

/* Encrypted keys can't be used, because there is no user to ask for the passphrase. */
static int refuse_passphrase(char *buf, int size, int for_writing, void *arg)
{
	(void)buf, (void)size, (void)for_writing, (void)arg;
	return -1;
}

/* Reads the file into *ret_text, and opens a BIO on that text. The caller frees both. */
static int open_pem(const char *path, BIO **ret_bio, char **ret_text, struct sw_error *err)
{
	size_t text_len;
	int rc = sw_read_file(path, PEM_FILE_MAX_BYTES, ret_text, &text_len, err);

	if (rc < 0)
		return rc;
	*ret_bio = BIO_new_mem_buf(*ret_text, (int)text_len);
	return *ret_bio != NULL ? 0 : sw_fail(err, SW_EINTERNAL, "%s: out of memory", path);
}

static int load_cert(struct img_client_cert *cert, const char *path, struct sw_error *err)
{
	sw_autofree char *pem = NULL;
	BIO *bio = NULL;
	X509 *issuer;
	int rc = open_pem(path, &bio, &pem, err);

	if (rc < 0)
		return rc;
	cert->leaf = PEM_read_bio_X509(bio, NULL, refuse_passphrase, NULL);
	cert->chain = sk_X509_new_null();
	while (cert->leaf != NULL && sk_X509_num(cert->chain) < CHAIN_CERTS_MAX &&
	       (issuer = PEM_read_bio_X509(bio, NULL, refuse_passphrase, NULL)) != NULL)
		sk_X509_push(cert->chain, issuer);
	BIO_free(bio);
	ERR_clear_error(); /* OpenSSL records the end of the file as an error */
	return cert->leaf != NULL ? 0 : sw_fail(err, SW_EPRECOND, "%s: no certificate found", path);
}

static int load_key(struct img_client_cert *cert, const char *path, struct sw_error *err)
{
	sw_autofree char *pem = NULL;
	BIO *bio = NULL;
	int rc = open_pem(path, &bio, &pem, err);

	if (rc < 0)
		return rc;
	cert->key = PEM_read_bio_PrivateKey(bio, NULL, refuse_passphrase, NULL);
	BIO_free(bio);
	explicit_bzero(pem, strlen(pem));
	ERR_clear_error();
	return cert->key != NULL
		       ? 0
		       : sw_fail(err, SW_EPRECOND, "%s: no unencrypted private key found", path);
}

static int add_client_cert(struct img_certs *c, const char *path, struct sw_error *err)
{
	sw_autofree char *key_path = NULL;
	struct img_client_cert cert = {0};
	int rc = find_matching_file(path, ".cert", ".key", &key_path, err);

	if (rc == 0 && c->n_client_certs == CLIENT_CERTS_MAX)
		rc = sw_fail(err, SW_ETOOBIG, "%s: more than %d certificates", c->dir,
			     CLIENT_CERTS_MAX);
	if (rc == 0)
		rc = load_cert(&cert, path, err);
	if (rc == 0)
		rc = load_key(&cert, key_path, err);
	if (rc == 0 && X509_check_private_key(cert.leaf, cert.key) != 1) {
		ERR_clear_error();
		rc = sw_fail(err, SW_EPRECOND, "%s is not the key for %s", key_path, path);
	}
	if (rc < 0) {
		client_cert_fini(&cert);
		return rc;
	}
	c->client_certs =
		sw_realloc(c->client_certs, sizeof *c->client_certs * (c->n_client_certs + 1));
	c->client_certs[c->n_client_certs++] = cert;
	return 0;
}

static int add_file_by_extension(struct img_certs *c, const char *name, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/%s", c->dir, name);
	const char *dot = strrchr(name, '.');

	if (dot == NULL)
		return 0;
	if (sw_streq(dot, ".crt"))
		return add_ca_file(c, path, err);
	if (sw_streq(dot, ".cert"))
		return add_client_cert(c, path, err);
	if (sw_streq(dot, ".key"))
		return find_matching_file(path, ".key", ".cert", NULL, err);
	return 0;
}

int img_certs_load(char *const *dirs, const char *host, struct img_certs *ret, struct sw_error *err)
{
	struct img_certs c = {0};
	struct dirent **entries = NULL;
	int n_entries = -1, rc = 0; /* n_entries is negative until a directory is found */

	for (; n_entries < 0 && is_valid_host(host) && dirs != NULL && *dirs != NULL; dirs++) {
		free(c.dir);
		c.dir = sw_asprintf("%s/%s", *dirs, host);
		n_entries = scandir(c.dir, &entries, NULL, alphasort);
		if (n_entries < 0 && errno != ENOENT && errno != ENOTDIR) {
			rc = sw_fail_sys(err, errno, "can't read %s", c.dir);
			break;
		}
	}
	for (int i = 0; i < n_entries; i++) {
		if (rc == 0)
			rc = add_file_by_extension(&c, entries[i]->d_name, err);
		free(entries[i]);
	}
	free(entries);
	if (rc < 0 || n_entries < 0)
		img_certs_fini(&c);
	if (rc == 0)
		*ret = c;
	return rc < 0 ? sw_wrap(err, "certificates for registry %s", host) : 0;
}

/* ---- presenting client certificates ---- */

static bool is_issued_by_one_of(const STACK_OF(X509_NAME) * accepted_cas, const X509 *cert)
{
	for (int i = 0; i < sk_X509_NAME_num(accepted_cas); i++)
		if (X509_NAME_cmp(sk_X509_NAME_value(accepted_cas, i),
				  X509_get_issuer_name(cert)) == 0)
			return true;
	return false;
}

/* A registry that lists no CAs accepts a certificate from any CA. */
static bool is_from_accepted_ca(const struct img_client_cert *cert,
				const STACK_OF(X509_NAME) * accepted_cas)
{
	if (sk_X509_NAME_num(accepted_cas) <= 0 || is_issued_by_one_of(accepted_cas, cert->leaf))
		return true;
	for (int i = 0; i < sk_X509_num(cert->chain); i++)
		if (is_issued_by_one_of(accepted_cas, sk_X509_value(cert->chain, i)))
			return true;
	return false;
}

static int certs_on_cert_request(SSL *ssl, void *arg)
{
	const struct img_certs *c = arg;
	const STACK_OF(X509_NAME) *accepted_cas = SSL_get0_peer_CA_list(ssl);

	for (size_t i = 0; i < c->n_client_certs; i++)
		if (is_from_accepted_ca(&c->client_certs[i], accepted_cas))
			return SSL_use_cert_and_key(ssl, c->client_certs[i].leaf,
						    c->client_certs[i].key,
						    c->client_certs[i].chain, /* override */ 1);
	return 1; /* continue the handshake without a certificate */
}

void img_certs_offer_client_certs(const struct img_certs *c, SSL_CTX *ctx)
{
	SSL_CTX_set_cert_cb(ctx, certs_on_cert_request, (void *)c);
}
