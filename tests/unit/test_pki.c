// links: pki
/* Tests how certificates and join tokens are issued and checked, and how tampering is detected. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/internal.h"
#include "proto/pki/pki.h"
#include "proto/pki/ssl.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#define HOUR_MS (3600LL * 1000)

static int64_t clock_offset_s; /* added to the wall clock; OpenSSL still sees the real time */

/* Overrides libc's clock_gettime so that the tests can shift the wall clock. */
int clock_gettime(clockid_t id, struct timespec *t)
{
	int rc = (int)syscall(SYS_clock_gettime, id, t);

	t->tv_sec += id == CLOCK_REALTIME ? clock_offset_s : 0;
	return rc;
}

/* The root certificates and keys of two unrelated CAs that have the same cluster ID. */
struct ca_pair {
	char *cert, *key, *other_cert, *other_key;
};

static int setup(void **state)
{
	struct ca_pair *ca = sw_new(struct ca_pair);
	struct sw_error err;

	assert_int_equal(pki_new_root("cluster1", &ca->cert, &ca->key, &err), 0);
	assert_int_equal(pki_new_root("cluster1", &ca->other_cert, &ca->other_key, &err), 0);
	*state = ca;
	return 0;
}

static int teardown(void **state)
{
	struct ca_pair *ca = *state;

	free(ca->cert);
	pki_free_secret(ca->key);
	free(ca->other_cert);
	pki_free_secret(ca->other_key);
	free(ca);
	return 0;
}

static void a_signed_certificate_has_the_given_subject(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	sw_autofree char *cert = NULL;
	struct pki_cert_info info;
	struct sw_error err;
	char *key, *other_key;
	sw_autofree char *other_csr = NULL;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "0000000000abc", PKI_OU_WORKER,
				  "cluster1", HOUR_MS, &cert, &err),
			 0);
	assert_int_equal(pki_cert_info_from_pem(cert, &info, &err), 0);
	assert_string_equal(info.cn, "0000000000abc");
	assert_string_equal(info.ou, PKI_OU_WORKER);
	assert_string_equal(info.o, "cluster1");
	assert_int_equal(strlen(info.serial), 32);
	/* The certificate is backdated by an hour. */
	assert_int_equal(info.not_after_ms - info.not_before_ms, 2 * HOUR_MS);
	assert_int_equal(pki_check_cert(cert, key, ca->cert, &err), 0);
	assert_int_equal(pki_check_cert(cert, NULL, ca->cert, &err), 0);

	assert_int_equal(pki_check_cert(cert, key, ca->other_cert, &err), SW_EAUTH);
	assert_int_equal(pki_new_key_and_csr(&other_key, &other_csr, &err), 0);
	assert_int_equal(pki_check_cert(cert, other_key, ca->cert, &err), SW_EAUTH);
	pki_free_secret(key);
	pki_free_secret(other_key);
}

/*
 * Peers reject a certificate once its root has expired. If the certificate had a later expiration
 * date than the root, the node would not know that it needs a new certificate.
 */
static void no_certificate_outlives_its_root(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	sw_autofree char *cert = NULL;
	struct pki_cert_info root, info;
	struct sw_error err;
	char *key;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "0000000000abc", PKI_OU_WORKER,
				  "cluster1", 50 * 365 * 24 * HOUR_MS, &cert, &err),
			 0);
	assert_int_equal(pki_cert_info_from_pem(ca->cert, &root, &err), 0);
	assert_int_equal(pki_cert_info_from_pem(cert, &info, &err), 0);
	assert_int_equal(info.not_after_ms, root.not_after_ms);
	pki_free_secret(key);
}

static void an_expired_certificate_is_rejected(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	sw_autofree char *cert = NULL;
	struct sw_error err;
	char *key;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "x", PKI_OU_WORKER, "cluster1", -60000,
				  &cert, &err),
			 0);
	assert_int_equal(pki_check_cert(cert, key, ca->cert, &err), SW_EAUTH);
	assert_non_null(strstr(err.msg, "expired"));
	pki_free_secret(key);
}

static void only_a_root_may_be_from_the_future(void **state)
{
	sw_autofree char *root = NULL, *csr = NULL, *early = NULL, *renewed = NULL;
	struct sw_error err;
	char *root_key, *key;

	(void)state;
	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	clock_offset_s = 11LL * 365 * 24 * 3600; /* more than a root is backdated by */
	assert_int_equal(pki_new_root("cluster1", &root, &root_key, &err), 0);
	assert_int_equal(pki_sign(root, root_key, csr, "x", PKI_OU_WORKER, "cluster1", HOUR_MS,
				  &early, &err),
			 0);
	clock_offset_s = 0;
	assert_int_equal(pki_sign(root, root_key, csr, "x", PKI_OU_WORKER, "cluster1", HOUR_MS,
				  &renewed, &err),
			 0);
	assert_int_equal(pki_check_cert(renewed, key, root, &err), 0);
	assert_int_equal(pki_check_cert(early, key, root, &err), SW_EAUTH);
	assert_non_null(strstr(err.msg, "not yet valid (valid from 20"));
	assert_non_null(strstr(err.msg, "clocks"));
	pki_free_secret(root_key);
	pki_free_secret(key);
}

/*
 * A manager that has been switched off for months has to extend the validity of its own expired
 * certificate.
 */
static void extending_a_certificate_keeps_its_subject_and_time_of_issue(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	sw_autofree char *cert = NULL;
	sw_autofree char *extended = NULL;
	struct pki_cert_info before, after;
	struct sw_error err;
	char *key;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	clock_offset_s = -100 * 24 * 3600;
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "0000000000abc", PKI_OU_MANAGER,
				  "cluster1", 90 * 24 * HOUR_MS, &cert, &err),
			 0);
	clock_offset_s = 0;
	assert_int_equal(pki_check_cert(cert, key, ca->cert, &err), SW_EAUTH);
	assert_int_equal(pki_check_cert_ignoring_time(cert, key, ca->cert, &err), 0);
	assert_int_equal(pki_check_cert_ignoring_time(cert, key, ca->other_cert, &err), SW_EAUTH);
	assert_int_equal(
		pki_extend_validity(ca->cert, ca->other_key, cert, HOUR_MS, &extended, &err),
		SW_EINVAL);
	assert_int_equal(pki_extend_validity(ca->cert, ca->key, cert, HOUR_MS, &extended, &err), 0);
	assert_int_equal(pki_check_cert(extended, key, ca->cert, &err), 0);
	assert_int_equal(pki_cert_info_from_pem(cert, &before, &err), 0);
	assert_int_equal(pki_cert_info_from_pem(extended, &after, &err), 0);
	assert_string_equal(after.cn, before.cn);
	assert_string_equal(after.ou, before.ou);
	/* The time of issue is kept, so an extended certificate is not mistaken for a newer one. */
	assert_int_equal(after.issued_ms, before.issued_ms);
	assert_string_not_equal(after.serial, before.serial);
	pki_free_secret(key);
}

static void a_csr_proves_possession_of_the_key(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	sw_autofree char *same_key_csr = NULL;
	sw_autofree char *other_csr = NULL;
	sw_autofree char *cert = NULL;
	struct sw_error err;
	char *key, *other_key;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_new_key_and_csr(&other_key, &other_csr, &err), 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "x", PKI_OU_WORKER, "cluster1", HOUR_MS,
				  &cert, &err),
			 0);
	assert_int_equal(pki_csr_for_key(key, &same_key_csr, &err), 0);
	assert_int_equal(pki_check_csr_matches_cert(same_key_csr, cert, &err), 0);
	assert_int_equal(pki_check_csr_matches_cert(other_csr, cert, &err), SW_EAUTH);
	pki_free_secret(key);
	pki_free_secret(other_key);
}

/*
 * The leader signs a certificate, and another node verifies it. Their clocks may differ, so the
 * certificate is backdated by an hour.
 */
static void clocks_may_differ_by_an_hour(void **state)
{
	static const struct {
		int signer_ahead_minutes;
		bool valid;
	} rows[] = {{0, true}, {50, true}, {70, false}, {-30, true}, {-130, false}};
	struct ca_pair *ca = *state;

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *csr = NULL;
		sw_autofree char *cert = NULL;
		struct sw_error err;
		char *key;
		int rc;

		assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
		clock_offset_s = rows[i].signer_ahead_minutes * 60;
		rc = pki_sign(ca->cert, ca->key, csr, "x", PKI_OU_WORKER, "cluster1", 2 * HOUR_MS,
			      &cert, &err);
		clock_offset_s = 0;
		assert_int_equal(rc, 0);
		assert_int_equal(pki_check_cert(cert, key, ca->cert, &err),
				 rows[i].valid ? 0 : SW_EAUTH);
		pki_free_secret(key);
	}
}

static void signing_fails_with_an_invalid_csr_or_the_wrong_ca_key(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	char *key, *cert = NULL, *p;
	struct sw_error err;

	assert_int_equal(
		pki_sign(ca->cert, ca->key, "hello", "x", PKI_OU_WORKER, "o", HOUR_MS, &cert, &err),
		SW_EINVAL);
	assert_int_equal(pki_sign(ca->cert, ca->key, ca->cert, "x", PKI_OU_WORKER, "o", HOUR_MS,
				  &cert, &err),
			 SW_EINVAL);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	/* The signing key belongs to another CA. */
	assert_int_equal(pki_sign(ca->cert, ca->other_key, csr, "x", PKI_OU_WORKER, "o", HOUR_MS,
				  &cert, &err),
			 SW_EINVAL);
	/* Corrupt a character in the middle of the CSR, within its key or signature. */
	p = strchr(csr, '\n') + 130;
	*p = *p == 'A' ? 'B' : 'A';
	assert_int_not_equal(
		pki_sign(ca->cert, ca->key, csr, "x", PKI_OU_WORKER, "o", HOUR_MS, &cert, &err), 0);
	assert_null(cert);
	pki_free_secret(key);
}

static void a_token_contains_the_root_digest_and_a_secret(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *secret = pki_token_new_secret();
	sw_autofree char *other_secret = pki_token_new_secret();
	sw_autofree char *token = NULL;
	char parsed_digest[51], root_digest[51], parsed_secret[26];
	struct sw_error err;

	assert_int_equal(strlen(secret), 25);
	assert_string_not_equal(secret, other_secret);
	token = pki_token_format(ca->cert, secret, &err);
	assert_non_null(token);
	assert_int_equal(strlen(token), 9 + 50 + 1 + 25); /* SWMTKN-1-digest-secret */
	assert_int_equal(pki_token_parse(token, parsed_digest, parsed_secret, &err), 0);
	assert_int_equal(pki_root_digest(ca->cert, root_digest, &err), 0);
	assert_string_equal(parsed_digest, root_digest);
	assert_string_equal(parsed_secret, secret);
	assert_int_equal(pki_root_digest(ca->other_cert, root_digest, &err), 0);
	assert_string_not_equal(parsed_digest, root_digest);
}

/* An impostor sends the genuine root certificate, followed by a root of its own. */
static void a_root_is_refused_if_it_comes_with_another_certificate(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *genuine_first = sw_asprintf("%s%s", ca->cert, ca->other_cert);
	sw_autofree char *impostor_first = sw_asprintf("%s%s", ca->other_cert, ca->cert);
	sw_autofree char *cert = NULL;
	char digest[51];
	struct sw_error err;

	assert_int_equal(pki_root_digest(ca->cert, digest, &err), 0);
	assert_int_equal(pki_check_received_root(genuine_first, digest, &cert, &err), SW_EAUTH);
	assert_int_equal(pki_check_received_root(impostor_first, digest, &cert, &err), SW_EAUTH);
	assert_int_equal(pki_check_received_root(ca->other_cert, digest, &cert, &err), SW_EAUTH);
	assert_null(cert);
	assert_int_equal(pki_check_received_root(ca->cert, digest, &cert, &err), 0);
	assert_string_equal(cert, ca->cert);
}

static void the_error_says_what_is_wrong_with_a_mistyped_token(void **state)
{
	static const struct {
		const char *token, *message;
	} cases[] = {
		{"", "starts with SWMTKN-1-"},
		{"SWMTKN-2-x", "starts with SWMTKN-1-"},
		{"SWMTKN-1-abc-def", "first part should have 50 letters and digits, but has 3"},
		{"SWMTKN-1-01234567890123456789012345678901234567890123456789", "no second part"},
		{"SWMTKN-1-01234567890123456789012345678901234567890123456789-abc",
		 "should have 25 letters and digits, but has 3"},
		{"SWMTKN-1-01234567890123456789012345678901234567890123456789-"
		 "0123456789012345678901234 ",
		 "extra characters at the end"},
		{"SWMTKN-1-0123456789012345678901234567890123456789012345678Z-"
		 "0123456789012345678901234",
		 "should have 50 letters and digits, but has 49"},
	};
	char digest[51], secret[26];
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		assert_int_equal(pki_token_parse(cases[i].token, digest, secret, &err), SW_EINVAL);
		assert_non_null(strstr(err.msg, cases[i].message));
	}
}

/*
 * `ca->cert` is the old root, and `ca->other_cert` is the new one. A peer that trusts only the old
 * root accepts a new certificate if it comes with the cross-signed copy of the new root. The
 * reverse does not hold: a peer that trusts only the new root rejects an old certificate.
 */
static void cross_signing_links_the_new_root_to_the_old_one(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *cross_signed = NULL;
	sw_autofree char *csr = NULL;
	sw_autofree char *new_cert = NULL;
	sw_autofree char *old_cert = NULL;
	struct sw_error err;
	char *key;

	assert_int_equal(pki_cross_sign(ca->other_cert, ca->cert, ca->key, &cross_signed, &err), 0);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(ca->other_cert, ca->other_key, csr, "0000000000abc",
				  PKI_OU_WORKER, "cluster1", HOUR_MS, &new_cert, &err),
			 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "0000000000abc", PKI_OU_WORKER,
				  "cluster1", HOUR_MS, &old_cert, &err),
			 0);
	sw_autofree char *new_chain = sw_asprintf("%s%s", new_cert, cross_signed);
	sw_autofree char *old_chain = sw_asprintf("%s%s", old_cert, cross_signed);
	sw_autofree char *both_roots = sw_asprintf("%s%s", ca->other_cert, ca->cert);

	assert_int_equal(pki_check_cert(new_cert, key, ca->cert, &err), SW_EAUTH);
	assert_int_equal(pki_check_cert(new_chain, key, ca->cert, &err), 0);
	assert_int_equal(pki_check_cert(new_chain, key, ca->other_cert, &err), 0);
	assert_int_equal(pki_check_cert(old_chain, key, ca->other_cert, &err), SW_EAUTH);
	assert_int_equal(pki_check_cert(old_cert, key, both_roots, &err), 0);
	/* pki_is_signed_by considers only the first root in the list, here the new one. */
	assert_true(pki_is_signed_by(new_chain, both_roots));
	assert_false(pki_is_signed_by(old_cert, both_roots));
	pki_free_secret(key);
}

static void only_identical_secrets_compare_equal(void **state)
{
	(void)state;
	assert_true(pki_secret_equal("abc", "abc"));
	assert_false(pki_secret_equal("abc", "abd"));
	assert_false(pki_secret_equal("abc", "xbc"));
	assert_false(pki_secret_equal("abc", "abcabc"));
	assert_false(pki_secret_equal("abc", ""));
	assert_false(pki_secret_equal("", "abc"));
	assert_true(pki_secret_equal("", ""));
}

/*
 * The validity period is backdated, but the time of issue must be exact. An agent that meets an
 * unknown manager trusts it only if its certificate was issued after the agent last got a list of
 * managers.
 */
static void the_time_of_issue_is_not_backdated(void **state)
{
	sw_autofree char *root = NULL, *root_key = NULL, *key = NULL, *csr = NULL, *cert = NULL;
	int64_t start_ms = sw_wall_ms();
	struct pki_cert_info info;

	(void)state;
	assert_int_equal(pki_new_root("cluster", &root, &root_key, NULL), 0);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, NULL), 0);
	assert_int_equal(pki_sign(root, root_key, csr, "node", PKI_OU_WORKER, "cluster", 3600000,
				  &cert, NULL),
			 0);
	assert_int_equal(pki_cert_info_from_pem(cert, &info, NULL), 0);
	assert_in_range(info.issued_ms, start_ms - 2000, sw_wall_ms());
}

/*
 * Asks a new CA to sign a CSR for a key on the given curve. If `forged` is set, the CSR is signed
 * with a key other than the one it contains.
 */
static int sign_csr_on_curve(const char *curve, bool forged)
{
	EVP_PKEY *key = EVP_EC_gen(curve), *other_key = EVP_EC_gen(curve);
	sw_autofree char *root = NULL, *root_key = NULL, *cert = NULL;
	X509_REQ *request = X509_REQ_new();
	BIO *pem = BIO_new(BIO_s_mem());
	char text[2000] = "";
	struct sw_error err;

	X509_REQ_set_pubkey(request, key);
	assert_true(X509_REQ_sign(request, forged ? other_key : key, EVP_sha256()) > 0);
	PEM_write_bio_X509_REQ(pem, request);
	BIO_read(pem, text, sizeof text - 1);
	BIO_free(pem);
	X509_REQ_free(request);
	EVP_PKEY_free(key);
	EVP_PKEY_free(other_key);
	assert_int_equal(pki_new_root("c", &root, &root_key, &err), 0);
	return pki_sign(root, root_key, text, "n", PKI_OU_WORKER, "c", 1000, &cert, &err);
}

static void a_csr_with_a_forged_signature_or_a_weak_key_is_refused(void **state)
{
	(void)state;
	assert_int_equal(sign_csr_on_curve("P-256", false), 0);
	assert_int_equal(sign_csr_on_curve("P-256", true), SW_EDENIED);
	assert_int_equal(sign_csr_on_curve("P-224", false), SW_EINVAL);
}

static void a_node_certificate_cannot_act_as_a_ca_or_have_its_validity_shortened(void **state)
{
	sw_autofree char *root = NULL, *root_key = NULL, *key = NULL, *csr = NULL,
			 *node_cert = NULL, *forged_cert = NULL, *chain = NULL, *extended = NULL;
	struct pki_cert_info before, after;
	struct sw_error err;

	(void)state;
	assert_int_equal(pki_new_root("c", &root, &root_key, &err), 0);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(
		pki_sign(root, root_key, csr, "n", PKI_OU_WORKER, "c", 9000000, &node_cert, &err),
		0);
	assert_int_equal(pki_sign(node_cert, key, csr, "m", PKI_OU_MANAGER, "c", 9000000,
				  &forged_cert, &err),
			 0);
	chain = sw_asprintf("%s%s", forged_cert, node_cert);
	assert_int_equal(pki_check_cert_ignoring_time(chain, NULL, root, &err), SW_EAUTH);
	/* Asking for only one second of validity leaves the expiration date unchanged. */
	assert_int_equal(pki_extend_validity(root, root_key, node_cert, 1000, &extended, &err), 0);
	assert_int_equal(pki_cert_info_from_pem(node_cert, &before, &err)
				 ?: pki_cert_info_from_pem(extended, &after, &err),
			 0);
	assert_int_equal(after.not_after_ms, before.not_after_ms);
}

static X509 *decode_certificate(const char *pem)
{
	BIO *b = BIO_new_mem_buf(pem, -1);
	X509 *x509 = PEM_read_bio_X509(b, NULL, NULL, NULL);

	BIO_free(b);
	return x509;
}

/*
 * The role is stored in the OU field. The role is ambiguous if there are two OU fields, or if the
 * field contains a NUL byte.
 */
static void an_ambiguous_role_is_refused(void **state)
{
	static const struct {
		const char *role;
		int length;
		bool replace_existing; /* the existing OU field is removed first */
		int code;
	} cases[] = {{"a", 1, true, 0}, {"a", 1, false, SW_EINVAL}, {"a\0b", 3, true, SW_EINVAL}};
	struct ca_pair *ca = *state;

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		X509 *x509 = decode_certificate(ca->cert);
		X509_NAME *name = X509_get_subject_name(x509);
		struct pki_cert_info info;

		if (cases[i].replace_existing)
			X509_NAME_ENTRY_free(X509_NAME_delete_entry(name, 1));
		X509_NAME_add_entry_by_txt(name, "OU", MBSTRING_UTF8,
					   (const uint8_t *)cases[i].role, cases[i].length, -1, 0);
		assert_int_equal(pki_cert_info_from_x509(x509, &info, NULL), cases[i].code);
		X509_free(x509);
	}
}

static void subject_fields_must_be_present_and_not_too_long(void **state)
{
	static const struct {
		int index;  /* the field's position in the subject */
		int nid;    /* OpenSSL's ID for the field */
		int length; /* -1 omits the field */
		int code;   /* the expected result */
	} cases[] = {
		{0, NID_organizationName, 32, 0},         {0, NID_organizationName, 33, SW_EINVAL},
		{0, NID_organizationName, -1, SW_EINVAL}, {2, NID_commonName, 64, 0},
		{2, NID_commonName, 65, SW_EINVAL},       {2, NID_commonName, 0, SW_EINVAL},
		{2, NID_commonName, -1, SW_EINVAL},
	};
	struct ca_pair *ca = *state;
	struct pki_cert_info info;
	uint8_t text[65];

	memset(text, 'x', sizeof text);
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		X509 *x509 = decode_certificate(ca->cert);
		X509_NAME *name = X509_get_subject_name(x509);

		X509_NAME_ENTRY_free(X509_NAME_delete_entry(name, cases[i].index));
		if (cases[i].length >= 0)
			X509_NAME_add_entry_by_NID(name, cases[i].nid, V_ASN1_UTF8STRING, text,
						   cases[i].length, -1, 0);
		assert_int_equal(pki_cert_info_from_x509(x509, &info, NULL), cases[i].code);
		X509_free(x509);
	}
	/* A serial number is at most 20 bytes long. */
	for (int length = 20; length <= 21; length++) {
		X509 *x509 = decode_certificate(ca->cert);

		ASN1_STRING_set(X509_get_serialNumber(x509), text, length);
		assert_int_equal(pki_cert_info_from_x509(x509, &info, NULL),
				 length == 20 ? 0 : SW_EINVAL);
		X509_free(x509);
	}
}

static void a_subject_with_an_empty_field_is_not_signed(void **state)
{
	static const char *const subjects[][3] = {{"", "u", "c"}, {"n", "", "c"}, {"n", "u", ""}};
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL;
	char *cert, *key;

	assert_int_equal(pki_csr_for_key(ca->other_key, &csr, NULL), 0);
	for (size_t i = 0; i < SW_COUNT(subjects); i++)
		assert_int_not_equal(pki_sign(ca->cert, ca->key, csr, subjects[i][0],
					      subjects[i][1], subjects[i][2], HOUR_MS, &cert, NULL),
				     0);
	assert_int_not_equal(pki_new_root("", &cert, &key, NULL), 0);
}

static void a_certificate_can_be_extended_after_the_clock_is_set_back(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *csr = NULL, *cert = NULL;
	struct pki_cert_info before, after = {0};

	assert_int_equal(pki_csr_for_key(ca->other_key, &csr, NULL), 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "n", "u", "c", HOUR_MS, &cert, NULL), 0);
	assert_int_equal(pki_cert_info_from_pem(cert, &before, NULL), 0);
	/* Repeat several times, because the new serial number is random. */
	for (int i = 0; i < 16; i++) {
		sw_autofree char *extended = NULL;
		int rc;

		clock_offset_s = -48 * 3600;
		rc = pki_extend_validity(ca->cert, ca->key, cert, HOUR_MS, &extended, NULL);
		clock_offset_s = 0;
		assert_int_equal(rc ?: pki_cert_info_from_pem(extended, &after, NULL), 0);
		assert_true(after.not_before_ms < before.not_before_ms - 24 * HOUR_MS);
		/* The serial number must be positive and have no leading zero. */
		assert_in_range(after.serial[0], '4', '7');
	}
}

static void the_error_names_the_first_unreadable_argument(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *longest_allowed = sw_asprintf("%-65536s", ca->cert);
	sw_autofree char *too_long = sw_asprintf("%s ", longest_allowed);
	/*
	 * Each case has a CA certificate, a CA key, a CSR, and the start of the expected message.
	 */
	const char *const cases[][4] = {
		{NULL, "", "", "the certificate is empty"},
		{too_long, "", "", "the certificate is too long"},
		{"damaged", "", "", "not a PEM certificate: no start line"},
		{longest_allowed, "", "", "the private key is empty"},
		{ca->cert, "damaged", "", "not a PEM private key"},
		{ca->cert, ca->key, "", "the certificate request is empty"},
	};
	struct sw_error err;
	char *out;

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		assert_int_equal(pki_sign(cases[i][0], cases[i][1], cases[i][2], "n", "u", "c", 0,
					  &out, &err),
				 SW_EINVAL);
		assert_non_null(sw_skip_prefix(err.msg, cases[i][3]));
		assert_int_equal(ERR_peek_error(), 0);
	}
	assert_int_equal(pki_extend_validity(ca->cert, "", ca->cert, 0, &out, &err), SW_EINVAL);
	assert_string_equal(err.msg, "the private key is empty");
	assert_int_equal(pki_check_cert("", NULL, ca->cert, &err), SW_EINVAL);
	assert_string_equal(err.msg, "the certificate is empty");
	assert_int_equal(pki_check_cert("damaged", NULL, ca->cert, &err), SW_EINVAL);
	assert_non_null(sw_skip_prefix(err.msg, "not a PEM certificate"));
	assert_int_equal(pki_check_cert(ca->cert, NULL, ca->cert, &err), 0);
	assert_int_equal(pki_openssl_error(&err, SW_EIO, "no %s", "reason"), SW_EIO);
	assert_string_equal(err.msg, "no reason");
}

static void certificates_have_the_expected_properties(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *key = NULL, *csr = NULL, *cert = NULL, *extended = NULL;
	struct pki_cert_info root, leaf, extended_leaf;
	X509 *x509;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, NULL), 0);
	assert_int_equal(pki_sign(ca->cert, ca->key, csr, "n", "u", "c", HOUR_MS, &cert, NULL), 0);
	x509 = decode_certificate(cert);
	assert_false(X509_get_extension_flags(x509) & EXFLAG_CA);
	assert_int_equal(X509_get_key_usage(x509), KU_DIGITAL_SIGNATURE);
	assert_int_equal(X509_get_extended_key_usage(x509), XKU_SSL_SERVER | XKU_SSL_CLIENT);
	X509_free(x509);
	assert_int_equal(pki_extend_validity(ca->cert, ca->key, cert, 3 * HOUR_MS, &extended, NULL),
			 0);
	assert_int_equal(pki_cert_info_from_pem(ca->cert, &root, NULL), 0);
	assert_int_equal(pki_cert_info_from_pem(cert, &leaf, NULL), 0);
	assert_int_equal(pki_cert_info_from_pem(extended, &extended_leaf, NULL), 0);
	assert_memory_not_equal(leaf.key_digest, root.key_digest, sizeof leaf.key_digest);
	assert_memory_equal(leaf.key_digest, extended_leaf.key_digest, sizeof leaf.key_digest);
	assert_int_equal((extended_leaf.not_after_ms - leaf.not_after_ms) / HOUR_MS, 2);
	assert_int_equal(root.not_after_ms - root.not_before_ms, (20 + 10) * 365 * 24 * HOUR_MS);
}

static void a_cross_signed_root_expires_with_the_old_root(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *cross_signed = NULL;
	struct pki_cert_info root, info;

	assert_int_equal(pki_cross_sign(ca->other_cert, ca->cert, ca->key, &cross_signed, NULL), 0);
	assert_int_equal(pki_cert_info_from_pem(ca->cert, &root, NULL), 0);
	assert_int_equal(pki_cert_info_from_pem(cross_signed, &info, NULL), 0);
	assert_int_equal(info.not_after_ms, root.not_after_ms);
}

static void damaged_pem_never_passes_a_check(void **state)
{
	struct ca_pair *ca = *state;
	sw_autofree char *too_long = sw_asprintf("%s%s%65536s", ca->cert, ca->key, "");
	const char *const texts[] = {"", "damaged", too_long};
	char digest[51] = "", *out;
	struct sw_error err;

	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		assert_int_equal(pki_check_cert(texts[i], NULL, ca->cert, &err), SW_EINVAL);
		assert_int_equal(pki_check_cert(ca->cert, texts[i], ca->cert, &err), SW_EINVAL);
		assert_int_equal(pki_check_cert(ca->cert, NULL, texts[i], &err), SW_EINVAL);
		assert_int_equal(pki_check_csr_matches_cert(texts[i], ca->cert, &err), SW_EINVAL);
		assert_int_equal(pki_check_received_root(texts[i], digest, &out, &err), SW_EINVAL);
		assert_false(pki_is_signed_by(texts[i], ca->cert));
		assert_false(pki_is_signed_by(ca->cert, texts[i]));
		assert_int_equal(ERR_peek_error(), 0);
		assert_null(pki_token_format(texts[i], "secret", &err));
		/* The error code is the same whether or not the caller asks for the message. */
		for (int omit_err = 0; omit_err < 2; omit_err++) {
			struct sw_error *err_or_null = omit_err ? NULL : &err;
			const char *text = texts[i];

			assert_int_equal(pki_check_cert(text, NULL, ca->cert, err_or_null),
					 SW_EINVAL);
			assert_int_equal(pki_check_cert(ca->cert, text, ca->cert, err_or_null),
					 SW_EINVAL);
			assert_int_equal(pki_check_csr_matches_cert(text, text, err_or_null),
					 SW_EINVAL);
			assert_int_equal(pki_cert_info_from_pem(text, &(struct pki_cert_info){0},
								err_or_null),
					 SW_EINVAL);
			assert_int_equal(pki_csr_for_key(text, &out, err_or_null), SW_EINVAL);
			assert_int_equal(pki_root_digest(text, digest, err_or_null), SW_EINVAL);
			assert_int_equal(pki_check_received_root(text, digest, &out, err_or_null),
					 SW_EINVAL);
			assert_int_equal(pki_cross_sign(text, ca->cert, ca->key, &out, err_or_null),
					 SW_EINVAL);
			assert_int_equal(pki_cross_sign(ca->cert, text, ca->key, &out, err_or_null),
					 SW_EINVAL);
			assert_int_equal(
				pki_extend_validity(text, ca->key, ca->cert, 0, &out, err_or_null),
				SW_EINVAL);
			assert_int_equal(
				pki_extend_validity(ca->cert, ca->key, text, 0, &out, err_or_null),
				SW_EINVAL);
			assert_int_equal(
				pki_sign(text, ca->key, text, "n", "u", "c", 0, &out, err_or_null),
				SW_EINVAL);
		}
	}
}

static void the_largest_digest_fits_in_50_base36_digits(void **state)
{
	uint8_t sha[32];
	char digest[51];

	(void)state;
	memset(sha, 0xff, sizeof sha);
	pki_digest_to_base36(sha, digest);
	assert_string_equal(digest, "6dp5qcb22im238nr3wvp0ic7q99w035jmy2iw7i6n43d37jtof");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_root_may_be_from_the_future),
		cmocka_unit_test(a_signed_certificate_has_the_given_subject),
		cmocka_unit_test(no_certificate_outlives_its_root),
		cmocka_unit_test(an_expired_certificate_is_rejected),
		cmocka_unit_test(extending_a_certificate_keeps_its_subject_and_time_of_issue),
		cmocka_unit_test(a_csr_proves_possession_of_the_key),
		cmocka_unit_test(clocks_may_differ_by_an_hour),
		cmocka_unit_test(signing_fails_with_an_invalid_csr_or_the_wrong_ca_key),
		cmocka_unit_test(a_token_contains_the_root_digest_and_a_secret),
		cmocka_unit_test(a_root_is_refused_if_it_comes_with_another_certificate),
		cmocka_unit_test(the_error_says_what_is_wrong_with_a_mistyped_token),
		cmocka_unit_test(cross_signing_links_the_new_root_to_the_old_one),
		cmocka_unit_test(only_identical_secrets_compare_equal),
		cmocka_unit_test(the_time_of_issue_is_not_backdated),
		cmocka_unit_test(a_csr_with_a_forged_signature_or_a_weak_key_is_refused),
		cmocka_unit_test(
			a_node_certificate_cannot_act_as_a_ca_or_have_its_validity_shortened),
		cmocka_unit_test(an_ambiguous_role_is_refused),
		cmocka_unit_test(subject_fields_must_be_present_and_not_too_long),
		cmocka_unit_test(a_subject_with_an_empty_field_is_not_signed),
		cmocka_unit_test(a_certificate_can_be_extended_after_the_clock_is_set_back),
		cmocka_unit_test(the_error_names_the_first_unreadable_argument),
		cmocka_unit_test(certificates_have_the_expected_properties),
		cmocka_unit_test(a_cross_signed_root_expires_with_the_old_root),
		cmocka_unit_test(damaged_pem_never_passes_a_check),
		cmocka_unit_test(the_largest_digest_fits_in_50_base36_digits),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
