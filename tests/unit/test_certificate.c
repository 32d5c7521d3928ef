// links: manager
/*
 * Tests how a manager loads its certificate. If the certificate has expired, the manager makes a
 * copy with a later expiry date, and signs the copy with the root CA's key. That key is stored in
 * the Raft log. This file simulates Raft by defining its own consensus_* functions.
 */
#include "base/clock.h"
#include "tests/unit/manager_fixture.h"

static struct {
	struct manager manager;
	struct member member; /* tells write_identity which directory to write to */
	Pb__Command entry;    /* the only valid entry in the Raft log; not applied yet */
} fixture;

void consensus_for_each_unapplied(const struct consensus *c,
				  void (*cb)(void *arg, uint64_t index, const uint8_t *data,
					     size_t n),
				  void *arg)
{
	sw_autofree uint8_t *data = NULL;
	size_t n = msg_pack(&fixture.entry.base, &data);

	(void)c;
	cb(arg, 1, (const uint8_t *)"\xff", 1); /* an entry that can't be decoded */
	cb(arg, 2, data, n);
}

int consensus_encrypt_key_file(struct consensus *c, struct sw_error *err)
{
	(void)c, (void)err;
	return 0;
}

Pb__ManagerFault consensus_own_fault(const struct consensus *c)
{
	(void)c;
	return PB__MANAGER_FAULT__MANAGER_OK;
}

static int fixture_setup(void **state)
{
	memset(&fixture, 0, sizeof fixture);
	pb__command__init(&fixture.entry);
	strcpy(fixture.member.identity_dir, "/tmp/test_certificate.XXXXXX");
	assert_non_null(mkdtemp(fixture.member.identity_dir));
	fixture.manager.options.identity_dir = fixture.member.identity_dir;
	fixture.manager.store = store_new();
	fixture.manager.consensus = (struct consensus *)&fixture;
	return setup(state);
}

static int fixture_teardown(void **state)
{
	for (size_t i = 0; i < fixture.entry.n_rows; i++)
		msg_free(&fixture.entry.rows[i]->base);
	free(fixture.entry.rows);
	if (fixture.manager.tls != NULL)
		rpc_tls_unref(fixture.manager.tls);
	store_free(fixture.manager.store);
	assert_int_equal(sw_remove_tree(fixture.member.identity_dir, NULL), 0);
	return teardown(state);
}

/*
 * Adds a cluster object with the given root CA to the log entry. The entry stores each object in a
 * row, which is labeled with `kind`. The manager should ignore the row unless `kind` is
 * KIND_CLUSTER.
 */
static void add_row(Pb__Kind kind, const char *ca_cert, const char *ca_key,
		    int64_t cert_lifetime_ms)
{
	Pb__Cluster cluster = PB__CLUSTER__INIT;
	Pb__Row *row = sw_new(Pb__Row);

	cluster.ca_cert = (ProtobufCBinaryData){strlen(ca_cert), (uint8_t *)ca_cert};
	cluster.ca_key = (ProtobufCBinaryData){strlen(ca_key), (uint8_t *)ca_key};
	cluster.node_cert_lifetime_ms = cert_lifetime_ms;
	pb__row__init(row);
	row->kind = kind;
	row->object.len = msg_pack(&cluster.base, &row->object.data);
	msg_add(&fixture.entry.rows, &fixture.entry.n_rows, row);
}

static void an_expired_certificate_is_extended_with_a_ca_from_an_unapplied_entry(void **state)
{
	struct world *w = *state;
	struct manager *m = &fixture.manager;
	struct sw_error err;

	/* The lifetime is negative, so the certificate has already expired. */
	write_identity(w, &fixture.member, FIRST_MANAGER_ID, -DAY_MS / 2);
	add_row(PB__KIND__KIND_NODE, w->ca, w->ca_key, 9 * DAY_MS);
	add_row(PB__KIND__KIND_CLUSTER, "", "no root", DAY_MS);
	add_row(PB__KIND__KIND_CLUSTER, "another root", "another key", DAY_MS);
	assert_int_equal(certificate_load(m, &err), 0);
	assert_false(pki_is_valid_at(&m->cert, sw_wall_ms()));

	add_row(PB__KIND__KIND_CLUSTER, w->ca, w->ca_key, 3 * DAY_MS);
	assert_int_equal(certificate_load(m, &err), 0);
	assert_int_equal(m->node_id, FIRST_MANAGER_ID);
	assert_true(pki_is_valid_at(&m->cert, sw_wall_ms() + 2 * DAY_MS));
	assert_false(pki_is_valid_at(&m->cert, sw_wall_ms() + 4 * DAY_MS));
}

static void a_certificate_is_not_extended_before_the_raft_log_is_open(void **state)
{
	struct world *w = *state;
	struct sw_error err;

	write_identity(w, &fixture.member, FIRST_MANAGER_ID, -DAY_MS / 2);
	add_row(PB__KIND__KIND_CLUSTER, w->ca, w->ca_key, DAY_MS);
	fixture.manager.consensus = NULL;
	assert_int_equal(certificate_load(&fixture.manager, &err), 0);
	assert_false(pki_is_valid_at(&fixture.manager.cert, sw_wall_ms()));
}

static void a_missing_or_damaged_identity_is_refused(void **state)
{
	static const char *const files[] = {"cert.pem", "key.pem"};
	struct sw_error err;

	assert_int_equal(certificate_load(&fixture.manager, &err), SW_ENOTFOUND);
	for (size_t i = 0; i < SW_COUNT(files); i++) {
		write_identity(*state, &fixture.member, FIRST_MANAGER_ID, DAY_MS);
		write_file(fixture.member.identity_dir, files[i], "junk", 4);
		assert_int_not_equal(certificate_load(&fixture.manager, &err), 0);
		assert_null(fixture.manager.tls);
	}
}

static void a_certificate_without_a_node_id_is_refused(void **state)
{
	struct world *w = *state;
	sw_autofree char *csr = NULL, *cert = NULL;
	struct sw_error err;
	char *key;

	write_identity(w, &fixture.member, FIRST_MANAGER_ID, DAY_MS);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	pki_free_secret(key);
	assert_int_equal(
		pki_sign(w->ca, w->ca_key, csr, "ann", PKI_OU_MANAGER, "c", DAY_MS, &cert, &err),
		0);
	write_file(fixture.member.identity_dir, "cert.pem", cert, strlen(cert));
	assert_int_equal(certificate_load(&fixture.manager, &err), SW_EPRECOND);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_expired_certificate_is_extended_with_a_ca_from_an_unapplied_entry),
		TEST(a_certificate_is_not_extended_before_the_raft_log_is_open),
		TEST(a_missing_or_damaged_identity_is_refused),
		TEST(a_certificate_without_a_node_id_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
