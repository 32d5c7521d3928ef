// links: control issuer
/* Tests the parts of HTTPS certificates that tests/sim/http_sim.c replaces or does not reach. */
#include "base/fs.h"
#include "base/str.h"
#include "manager/certs/policy.h"
#include "manager/certs/requests.h"
#include "manager/issuer/uacme.h"
#include "proto/pki/x509.h"
#include "proto/route/http_route.h"
#include "tests/unit/control_fixture.h"

#include <openssl/pem.h>
#include <openssl/rsa.h>

static const int64_t NOW_MS = 1800000000000;
static struct web_cert ca;
static struct sw_error err;

static void assert_contains(const char *text, const char *part)
{
	if (strstr(text, part) == NULL)
		fail_msg("expected \"%s\" in \"%s\"", part, text);
}

static char *new_pem(const char *host)
{
	sw_auto(web_cert) struct web_cert cert = {0};

	assert_int_equal(web_issue(ca.chain, ca.key, host, NOW_MS, &cert, &err), 0);
	assert_int_equal(pki_check_cert_ignoring_time(cert.chain, cert.key, ca.chain, &err), 0);
	return sw_asprintf("comment\n\n%s\n%s", cert.key, cert.chain);
}

static void a_certificate_covers_only_its_hosts(void **state)
{
	sw_autofree char *long_name = sw_asprintf("a%060d.b%060d.lan", 0, 0);
	const struct {
		const char *name, *host;
		bool covers;
	} cases[] = {
		{"a.lan", "a.lan", true},        {"a.lan", "b.lan", false},
		{"*.a.lan", "*.a.lan", true},    {"*.a.lan", "x.a.lan", true},
		{"*.a.lan", "a.lan", false},     {"*.a.lan", "*.x.a.lan", false},
		{"x.a.lan", "*.a.lan", false},   {"10.0.0.1", "10.0.0.1", true},
		{"10.0.0.1", "10.0.0.2", false}, {long_name, long_name, true},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *pem = new_pem(cases[i].name);
		sw_auto(web_cert) struct web_cert cert = {0};

		assert_int_equal(web_cert_parse(pem, strlen(pem), &cert, &err), 0);
		assert_int_equal(strlen(cert.chain) + strlen(cert.key),
				 strlen(pem) - strlen("comment\n\n\n"));
		assert_int_equal(web_cert_check_host(&cert, cases[i].host, &err) == 0,
				 cases[i].covers);
	}
}

static void assert_refused(char *owned_pem, const char *reason)
{
	sw_autofree char *pem = owned_pem;
	sw_auto(web_cert) struct web_cert cert = {0};

	assert_int_equal(web_cert_parse(pem, strlen(pem), &cert, &err), SW_EINVAL);
	assert_contains(err.msg, reason);
}

static char *custom_pem(EVP_PKEY *owned_key, const EVP_MD *digest, const EVP_CIPHER *cipher,
			int n_certs)
{
	sw_auto(web_cert) struct web_cert cert = {0};
	auto_pkey *key = owned_key;
	auto_bio *bio = BIO_new(BIO_s_mem());

	assert_int_equal(web_issue(ca.chain, ca.key, "a.lan", NOW_MS, &cert, &err), 0);
	assert_true(X509_set_pubkey(cert.leaf, key) && X509_sign(cert.leaf, key, digest));
	while (n_certs-- > 0)
		assert_true(PEM_write_bio_X509(bio, cert.leaf));
	assert_true(PEM_write_bio_PrivateKey(bio, key, cipher, NULL, 0, NULL,
					     cipher != NULL ? (void *)"secret" : NULL));
	return pki_bio_to_string(bio);
}

static void unusable_chains_and_keys_are_refused(void **state)
{
	sw_autofree char *good = new_pem("a.lan");

	(void)state;
	assert_refused(sw_strdup(""), "empty");
	assert_refused(sw_strdup(ca.key), "not a PEM certificate");
	assert_refused(sw_strdup(ca.chain), "no private key");
	assert_refused(sw_asprintf("%s%s", ca.chain, good), "does not match the first");
	assert_refused(sw_asprintf("%s%.200s", good, ca.chain), "damaged");
	assert_refused(custom_pem(EVP_RSA_gen(1024), EVP_sha256(), NULL, 1), "key is weak");
	assert_refused(custom_pem(EVP_EC_gen("P-256"), EVP_sha1(), NULL, 1),
		       "weak key or signature");
	assert_refused(custom_pem(EVP_EC_gen("P-256"), EVP_sha256(), EVP_aes_128_cbc(), 1),
		       "encrypted");
	assert_refused(custom_pem(EVP_EC_gen("P-256"), EVP_sha256(), NULL, 30),
		       "the limit is 14336");
}

static int create_routed_service(struct world *w, const char *place)
{
	sw_automsg Pb__ServiceSpec *spec = new_service("web", "nginx");
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	Pb__HttpRoute *route = msg_new(&pb__http_route__descriptor);

	msg_add(&spec->http, &spec->n_http, route);
	assert_int_equal(http_route_parse(place, route, &err), 0);
	http_route_set_certificate(route, "shop_key");
	return handle_request(w, ctl_tx_for_service_create,
			      &(Pb__ServiceCreateRequest){.spec = spec}, reply);
}

static void a_route_keeps_a_usable_secret(void **state)
{
	sw_autofree char *right = new_pem("a.lan"), *renewed = new_pem("a.lan"),
			 *wrong = new_pem("b.lan");
	sw_automsg Pb__StackSpec *bad_stack = new_stack("nginx", wrong);
	sw_automsg Pb__StackApplyReply *applied = new_stack_apply_reply();
	sw_automsg Pb__StackRemoveReply *removed = msg_new(&pb__stack_remove_reply__descriptor);
	struct world *w = world_new();

	(void)state;
	assert_int_equal(create_routed_service(w, "a.lan/x:80"), SW_ENOTFOUND);
	assert_string_equal(w->err.msg,
			    "service web: x-http a.lan/x: secret shop_key: it does not exist");
	deploy_successfully(w, new_stack("nginx", right));
	assert_int_equal(create_routed_service(w, "b.lan:80"), SW_EINVAL);
	assert_int_equal(create_routed_service(w, "a.lan:80"), 0);
	assert_int_equal(try_deploy(w, bad_stack, false, false, applied), SW_EINVAL);
	assert_contains(w->err.msg, "does not cover a.lan");
	deploy_successfully(w, new_stack("nginx", renewed));
	assert_int_equal(handle_request(w, ctl_tx_for_stack_remove,
					&(Pb__Ref){.ref = (char *)"shop"}, removed),
			 SW_EPRECOND);
	assert_contains(w->err.msg, "in use");
	world_free(w);
}

static int read_binding(const char *text, char **ret)
{
	Pb__SecretSpec spec = {.data = {strlen(text), (uint8_t *)text}};

	return certs_read_binding("eab", &(Pb__Secret){.spec = &spec}, ret, &err);
}

static void a_binding_is_a_key_id_and_a_key(void **state)
{
	static const char *const bad[] = {
		"", "hush", ":hush", "id:", "id:hush+/", "i\"d:hush", "id:hush\nid:hush"};
	sw_autofree char *binding = NULL;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(bad); i++) {
		assert_int_equal(read_binding(bad[i], &binding), SW_EINVAL);
		assert_contains(err.msg, "secret eab: expected one line KEYID:HMAC-KEY");
		assert_null(strstr(err.msg, "hush"));
	}
	assert_int_equal(certs_read_binding("eab", NULL, &binding, &err), SW_ENOTFOUND);
	assert_int_equal(read_binding("kid-1:a_b-9w==\r\n", &binding), 0);
	assert_string_equal(binding, "kid-1:a_b-9w");
}

static void only_public_names_go_to_an_authority(void **state)
{
	static const char *const internal[] = {
		"nas", "10.0.0.1", "a.lan", "*.a.internal", "*.home.arpa", "a.localhost", "a.test"};
	const Pb__HttpSettings *defaults = http_settings(NULL);

	(void)state;
	for (size_t i = 0; i < SW_COUNT(internal); i++)
		assert_null(policy_directory(defaults, internal[i]));
	assert_contains(policy_directory(defaults, "*.lan.milan"), "//acme-v02.");
	assert_contains(
		policy_directory(&(Pb__HttpSettings){.authority = (char *)"staging"}, "1.com"),
		"staging");
	assert_null(
		policy_directory(&(Pb__HttpSettings){.authority = (char *)"internal"}, "a.com"));
}

static void renewals_and_pauses_follow_the_manual(void **state)
{
	static const uint64_t minutes[] = {30, 60, 120, 240, 480, 960, 1440, 1440};
	sw_automsg Pb__Certificate *row = msg_new(&pb__certificate__descriptor);

	(void)state;
	row->not_after_ms = 60000;
	assert_int_equal(policy_renewal_ms(row), 40000);
	row->id = 999;
	assert_int_equal(policy_renewal_ms(row), 37003);
	for (size_t i = 0; i < SW_COUNT(minutes); i++) {
		policy_record_outcome(row, ACME_FAILED, 0);
		assert_int_equal(row->retry_clock_ms, minutes[i] * 60000);
	}
}

#define PROBLEM  "uacme: the server reported the following error:\n"
#define OVERLOAD PROBLEM "{\"type\": \"a:rateLimited\", \"detail\": \"busy\"}"
#define STARTED  "uacme: starting challenge at u\n"

static void a_busy_authority_costs_a_minute_and_no_failure(void **state)
{
	static const uint64_t minutes[] = {1, 10, 100, 100};
	sw_automsg Pb__Certificate *row = msg_new(&pb__certificate__descriptor);
	sw_autofree char *reason = uacme_explain(OVERLOAD);

	(void)state;
	assert_string_equal(reason, "the authority said: busy");
	for (int i = 0; i < 30; i++)
		policy_record_outcome(row, ACME_POSTPONED, 0);
	assert_int_equal(row->retry_clock_ms, 10 * 60000);
	for (size_t i = 0; i < SW_COUNT(minutes); i++) {
		policy_record_outcome(row, uacme_judge_failure(OVERLOAD), 0);
		assert_int_equal(policy_name_allows_at(row, 0), minutes[i] * 60000);
	}
	assert_int_equal(row->failures + row->n_charges, 0);
}

static void the_output_of_uacme_is_understood(void **state)
{
	static const struct {
		const char *output, *reason;
		enum acme_outcome outcome;
	} cases[] = {
		{"", "no reason", ACME_BUSY},
		{"uacme: curl_get: GET u failed: Timeout\nuacme: failed to fetch directory at u\n",
		 "can't be reached: GET u failed: Timeout", ACME_POSTPONED},
		{"uacme: failed to parse challenge\n", "parse challenge", ACME_POSTPONED},
		{PROBLEM "{\"type\": \"a:rateLimited\",\n\"detail\": \"too many "
			 "certificates\"}\nuacme: x\n",
		 "said: too many certificates (a wildcard", ACME_BUSY},
		{"uacme: failed to create new order at u\n", "new order", ACME_BUSY},
		{PROBLEM "{\"type\": \"a:rejectedIdentifier\"}", "rejected", ACME_FAILED},
		{STARTED "uacme: failed to poll challenge status at u\n" OVERLOAD, "busy",
		 ACME_BUSY},
		{STARTED "uacme: challenge u failed with status invalid\n" PROBLEM
			 "{\"type\": \"a:serverInternal\"}",
		 "serverInternal", ACME_FAILED},
		{"uacme: finalizing order at u\nuacme: failed to finalize order at u\n" OVERLOAD,
		 "busy", ACME_BUSY},
		{"uacme: finalizing order at u\nuacme: failed to poll order status at u\n" OVERLOAD,
		 "busy", ACME_LOST},
		{"uacme: finalizing order at u\n", "finalizing", ACME_LOST},
		{"uacme: finalizing order at u\nuacme: failed to finalize order at u\n" PROBLEM
		 "{\"type\": \"a:caa\"}",
		 "said: a:caa", ACME_FAILED},
	};
	struct uacme_challenge c;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *reason = uacme_explain(cases[i].output);

		assert_contains(reason, cases[i].reason);
		assert_int_equal(uacme_judge_failure(cases[i].output), cases[i].outcome);
	}
	assert_true(uacme_parse_challenge("uacme: challenge=dns-01 ident=a token=t key_auth=k-_\nx",
					  &c));
	assert_string_equal(c.key_auth, "k-_");
	assert_true(
		uacme_parse_challenge("uacme: challenge=dns-01 ident=a token=$t key_auth=k\n", &c));
	assert_string_equal(c.type, "");
}

static void uacme_may_be_missing_or_hang(void **state)
{
	static const char script[] = "#!/bin/sh\nexec sleep 1000\n";
	static const char waits[] =
		"#!/bin/sh\necho uacme: acme_post: server busy, waiting 3600 seconds\n"
		"exec sleep 1000\n";
	char dir[] = "/tmp/certificates.XXXXXX", *chain = NULL;
	atomic_bool cancel = false;
	struct uacme_challenge c;

	(void)state;
	assert_non_null(mkdtemp(dir));
	sw_autofree char *path = sw_asprintf("%s:%s", dir, getenv("PATH"));
	sw_autofree char *program = sw_asprintf("%s/uacme", dir),
			 *work = sw_asprintf("%s/work", dir);
	struct uacme u = {.dir = work, .directory_url = dir, .account_key = dir, .cancel = &cancel};

	setenv("PATH", dir, 1);
	assert_int_equal(uacme_register(&u, "", &err), SW_ENOTFOUND);
	assert_contains(err.msg, "uacme is not installed");
	setenv("PATH", path, 1);
	assert_int_equal(sw_write_file_nosync(program, script, strlen(script), 0700, &err), 0);
	for (int i = 0; i < 2; i++, cancel = true) {
		assert_int_equal(uacme_begin_order(&u, "csr", cancel ? 1000000 : 1000, &err), 0);
		assert_false(uacme_await_challenge(&u, "http-01", &c));
		assert_int_equal(uacme_end_order(&u, &chain, &err), ACME_BUSY);
		assert_int_equal(strstr(err.msg, "timed out") == NULL, cancel);
	}
	/* uacme 1.8 obeys a Retry-After, even one that is longer than the order may take. */
	cancel = false;
	assert_int_equal(sw_write_file_nosync(program, waits, strlen(waits), 0700, &err), 0);
	assert_int_equal(uacme_begin_order(&u, "csr", 20000, &err), 0);
	assert_false(uacme_await_challenge(&u, "http-01", &c));
	assert_int_equal(uacme_end_order(&u, &chain, &err), ACME_BUSY);
	assert_string_equal(err.msg, "the authority is busy, and asks for a pause of 3600 seconds");
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_certificate_covers_only_its_hosts),
		cmocka_unit_test(unusable_chains_and_keys_are_refused),
		cmocka_unit_test(a_route_keeps_a_usable_secret),
		cmocka_unit_test(a_binding_is_a_key_id_and_a_key),
		cmocka_unit_test(only_public_names_go_to_an_authority),
		cmocka_unit_test(renewals_and_pauses_follow_the_manual),
		cmocka_unit_test(a_busy_authority_costs_a_minute_and_no_failure),
		cmocka_unit_test(the_output_of_uacme_is_understood),
		cmocka_unit_test(uacme_may_be_missing_or_hang),
	};
	int rc = web_new_ca(NOW_MS, &ca, &err) ?: cmocka_run_group_tests(tests, NULL, NULL);

	web_cert_fini(&ca);
	return rc;
}
