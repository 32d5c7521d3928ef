// links: agent_cluster
/*
 * Tests when a node renews its certificate, and when it restarts an outdated manager. The clock,
 * the timers and the RPC calls are all faked.
 *
 * A root is a CA certificate, and a session is a node's authenticated connection to a manager. A
 * manager is outdated if it is still running the previous release. Outdated managers restart one
 * at a time, so each must ask the leader for its turn.
 *
 * The certificates in these tests are valid for 100 days, and become due for renewal between day 50
 * and day 80.
 */
#include "agent/cluster/renewer.h"
#include "agent/cluster/restarter.h"
#include "base/fs.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/ca.pb-c.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"
#include "tests/unit/frozen_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define DAY_MS (24LL * 3600 * 1000)

static const char node_id[] = "0000000000abc", cluster_id[] = "0000000000xyz";

static struct {
	char dir[32], identity_dir[48], *ca, *ca_key;
	struct identity identity;
	struct sw_rand rand;
	struct renewer *renewer;
	struct sw_timer *timer;    /* the pending timer, or NULL */
	uint64_t timer_delay_ms;   /* the delay with which the timer was last set */
	struct sw_job *job;        /* a job whose `done` callback has not been called yet */
	ProtobufCMessage *request; /* the request of the call in progress */
	void (*on_reply)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *reply_arg;
	bool call_is_anonymous; /* the call was made without a certificate, outside the session */
	bool manager_is_outdated;
	bool no_session; /* the node is not connected to a manager */
	char dialed_address[16];
	const void *last_used_session, *restarted_manager;
	unsigned n_tls_installs, n_root_changes, n_node_removals, n_manager_reloads,
		n_manager_restarts;
} fixture;

/* ---- fakes ---- */

/* Overrides the clock that OpenSSL uses. */
time_t time(time_t *ret)
{
	if (ret != NULL)
		*ret = sw_wall_ms() / 1000;
	return sw_wall_ms() / 1000;
}

void sw_timer_init(struct sw_timer *t, uv_loop_t *loop, struct sw_refcount *refcount,
		   void (*cb)(struct sw_timer *))
{
	(void)loop, (void)refcount;
	t->cb = cb;
}

void sw_timer_set(struct sw_timer *t, uint64_t in_ms)
{
	fixture.timer = t;
	fixture.timer_delay_ms = in_ms;
}

void sw_timer_stop(struct sw_timer *t)
{
	(void)t;
	fixture.timer = NULL;
}

void sw_job_start(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
		  void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	(void)loop, (void)refcount;
	work(j);
	j->done = done;
	fixture.job = j;
}

struct rpc_channel *session_channel(const struct session *s)
{
	fixture.last_used_session = s;
	return fixture.no_session ? NULL : (struct rpc_channel *)&fixture;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	(void)loop;
	assert_non_null(o->admit_peer);
	assert_non_null(o->tls);
	assert_true(o->fail_fast);
	assert_int_equal(o->connect_timeout_ms, 2000);
	snprintf(fixture.dialed_address, sizeof fixture.dialed_address, "%s", o->address);
	return (struct rpc_channel *)&fixture.identity;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	(void)c, (void)cb, (void)arg;
}

struct rpc_tls *rpc_tls_new(const char *cert, const char *key, const char *ca, struct sw_error *err)
{
	(void)cert, (void)key, (void)err;
	assert_non_null(ca);
	return (struct rpc_tls *)&fixture;
}

void rpc_tls_unref(struct rpc_tls *t)
{
	(void)t;
}

int rpc_tls_renew(struct rpc_tls *t, const char *cert, const char *key, const char *ca,
		  struct sw_error *err)
{
	(void)t;
	fixture.n_tls_installs++;
	return pki_check_cert_ignoring_time(cert, key, ca, err);
}

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
		    void *arg)
{
	(void)m, (void)timeout_ms;
	assert_null(fixture.request);
	fixture.call_is_anonymous = c != session_channel(NULL);
	fixture.request = msg_clone(request);
	fixture.on_reply = cb;
	fixture.reply_arg = arg;
}

bool managerd_is_started(const struct managerd *m)
{
	(void)m;
	return true;
}

bool managerd_is_outdated(const struct managerd *m)
{
	(void)m;
	return fixture.manager_is_outdated;
}

void managerd_start(struct managerd *m)
{
	(void)m;
	fail();
}

void managerd_stop(struct managerd *m, bool wipe, void (*cb)(void *), void *arg)
{
	(void)m, (void)wipe, (void)cb, (void)arg;
	fail();
}

void managerd_reload(struct managerd *m)
{
	(void)m;
	fixture.n_manager_reloads++;
}

void managerd_restart(struct managerd *m)
{
	fixture.restarted_manager = m;
	fixture.n_manager_restarts++;
}

static int trust_any_manager(void *arg, struct rpc_peer *manager, struct sw_error *err)
{
	(void)arg, (void)manager, (void)err;
	return 0;
}

static void node_on_removed(void *arg)
{
	(void)arg;
	fixture.n_node_removals++;
}

static void node_on_root_certs_changed(void *arg)
{
	(void)arg;
	fixture.n_root_changes++;
}

/* ---- helpers ---- */

static void finish_job(void)
{
	struct sw_job *j = take_ptr(&fixture.job);

	if (j != NULL)
		j->done(j);
}

/*
 * Advances the clock and fires the timer. The timer must never be set for more than a minute, so
 * that the node soon notices if the wall clock jumps.
 */
static void fire_timer(void)
{
	struct sw_timer *t = take_ptr(&fixture.timer);

	assert_non_null(t);
	assert_true(fixture.timer_delay_ms <= 60000);
	fake_now_ms += fixture.timer_delay_ms;
	t->cb(t);
	finish_job();
}

static void answer_call(const ProtobufCMessage *reply, int code)
{
	assert_non_null(fixture.request);
	msg_free(take_ptr(&fixture.request));
	fixture.on_reply(reply, &(struct sw_error){.code = code}, fixture.reply_arg);
	finish_job();
}

/* Issues a manager certificate that is valid for 100 days. */
static char *issue_certificate(const char *csr)
{
	char *cert;

	assert_int_equal(pki_sign(fixture.ca, fixture.ca_key, csr, node_id, PKI_OU_MANAGER,
				  cluster_id, 100 * DAY_MS, &cert, NULL),
			 0);
	return cert;
}

/* The ways in which a node can request a certificate. */
enum request_kind {
	NEW_KEY,
	SAME_KEY,
	WITH_OLD_CERTIFICATE, /* an anonymous request, from a node that can't authenticate */
};

/* Answers the pending request with a certificate, and checks that the node installs it. */
static void grant_request(enum request_kind expected)
{
	const Pb__IssueRequest *request = (const Pb__IssueRequest *)fixture.request;
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;
	unsigned n_installs_before = fixture.n_tls_installs;
	struct identity saved_identity;

	assert_non_null(request);
	sw_autofree char *csr = sw_strndup((char *)request->csr.data, request->csr.len),
			 *cert = issue_certificate(csr);

	assert_int_equal(fixture.call_is_anonymous, expected == WITH_OLD_CERTIFICATE);
	assert_int_equal(request->old_certificate.len > 0, expected == WITH_OLD_CERTIFICATE);
	assert_int_equal(pki_check_csr_matches_cert(csr, fixture.identity.cert, NULL) != 0,
			 expected == NEW_KEY);
	r.certificate = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
	answer_call(&r.base, 0);
	assert_int_equal(fixture.n_tls_installs, n_installs_before + 1);
	assert_int_equal(fixture.n_manager_reloads, fixture.n_tls_installs);
	assert_int_equal(fixture.n_root_changes, fixture.n_tls_installs);
	assert_int_equal(identity_load(fixture.identity_dir, &saved_identity, NULL), 0);
	assert_string_equal(saved_identity.cert, cert);
	identity_fini(&saved_identity);
	fire_timer();
	assert_null(fixture.request);
}

static int setup(void **state)
{
	static struct rpc_tls *const tls;
	sw_autofree char *csr = NULL;
	char *key;

	(void)state;
	memset(&fixture, 0, sizeof fixture);
	fake_now_ms = 20000 * DAY_MS;
	sw_rand_init(&fixture.rand, 1);
	strcpy(fixture.dir, "/tmp/test_renewal.XXXXXX");
	assert_non_null(mkdtemp(fixture.dir));
	snprintf(fixture.identity_dir, sizeof fixture.identity_dir, "%s/identity", fixture.dir);
	assert_int_equal(pki_new_root(cluster_id, &fixture.ca, &fixture.ca_key, NULL), 0);
	assert_int_equal(pki_new_key_and_csr(&key, &csr, NULL), 0);
	assert_int_equal(identity_set_credentials(&fixture.identity, issue_certificate(csr), key,
						  sw_strdup(fixture.ca), NULL),
			 0);
	fixture.identity.managers = sw_strv_add(NULL, "m:1");
	fixture.renewer = renewer_new(
		&(struct renewer_env){.rand = &fixture.rand,
				      .identity = &fixture.identity,
				      .identity_dir = fixture.identity_dir,
				      .manager_gid = getgid(),
				      .tls = &tls,
				      .verify_manager = trust_any_manager,
				      .on_removed = node_on_removed,
				      .on_root_certs_changed = node_on_root_certs_changed});
	renewer_start(fixture.renewer);
	return 0;
}

static int teardown(void **state)
{
	/* A renewer can't be freed. Keeping a pointer to each one avoids leak reports. */
	static struct renewer *volatile kept_renewers[32];
	static size_t n_kept;

	(void)state;
	kept_renewers[n_kept] = fixture.renewer;
	renewer_stop(kept_renewers[n_kept++]);
	identity_fini(&fixture.identity);
	free(fixture.ca);
	pki_free_secret(fixture.ca_key);
	return sw_remove_tree(fixture.dir, NULL);
}

/* ---- the tests ---- */

static void a_certificate_is_renewed_in_the_second_half_of_its_lifetime(void **state)
{
	(void)state;
	fake_now_ms += 49 * DAY_MS;
	fire_timer();
	assert_null(fixture.request);
	fake_now_ms += 32 * DAY_MS;
	fire_timer();
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	grant_request(NEW_KEY);
	assert_int_equal(fixture.n_node_removals, 0);
}

static void a_certificate_is_replaced_after_the_clock_jumps_either_way(void **state)
{
	(void)state;
	fake_now_ms += 500 * DAY_MS;
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
	fake_now_ms -= 400 * DAY_MS;
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
}

static void a_rejected_certificate_is_renewed_unless_the_node_was_removed(void **state)
{
	(void)state;
	renewer_on_cert_rejected(fixture.renewer);
	renewer_on_cert_rejected(fixture.renewer);
	grant_request(WITH_OLD_CERTIFICATE);
	renewer_on_cert_rejected(fixture.renewer);
	answer_call(NULL, SW_EREVOKED);
	assert_int_equal(fixture.n_node_removals, 1);
}

static void a_ca_rotation_renews_the_certificate_and_then_drops_the_old_root(void **state)
{
	sw_autofree char *old_root = fixture.ca, *both_roots = NULL;

	(void)state;
	pki_free_secret(fixture.ca_key);
	assert_int_equal(pki_new_root(cluster_id, &fixture.ca, &fixture.ca_key, NULL), 0);
	both_roots = sw_asprintf("%s%s", fixture.ca, old_root);
	renewer_set_roots(fixture.renewer,
			  &(ProtobufCBinaryData){strlen(both_roots), (uint8_t *)both_roots});
	assert_true(fixture.timer_delay_ms < 1000);
	fire_timer();
	grant_request(SAME_KEY);
	assert_string_equal(fixture.identity.ca, both_roots);
	renewer_set_roots(fixture.renewer,
			  &(ProtobufCBinaryData){strlen(fixture.ca), (uint8_t *)fixture.ca});
	assert_true(fixture.timer_delay_ms < 1000);
	fire_timer();
	assert_null(fixture.request);
	assert_string_equal(fixture.identity.ca, fixture.ca);
}

static void an_outdated_manager_waits_for_its_turn_unless_there_is_no_leader(void **state)
{
	sw_autofree struct restarter *restarter = restarter_new(NULL, NULL, NULL);
	Pb__RestartTurnReply r = PB__RESTART_TURN_REPLY__INIT;

	(void)state;
	fixture.manager_is_outdated = true;
	restarter_schedule_if_outdated(restarter);
	/*
	 * The manager asks for its turn once a second. The first request goes unanswered, and the
	 * next 99 are refused. The leader then falls silent, and after 60 s the manager restarts
	 * without permission.
	 */
	for (int second = 0; second < 100 + 60; second++) {
		assert_int_equal(fixture.n_manager_restarts, 0);
		fire_timer();
		answer_call(second > 0 && second < 100 ? &r.base : NULL, 0);
	}
	assert_int_equal(fixture.n_manager_restarts, 1);
	/* A manager that is granted its turn restarts at once. */
	r.granted = true;
	restarter_schedule_if_outdated(restarter);
	fire_timer();
	answer_call(&r.base, 0);
	assert_int_equal(fixture.n_manager_restarts, 2);
}

static void retries_back_off_until_a_renewal_succeeds(void **state)
{
	static const uint64_t delays_ms[] = {200, 400, 800, 1600, 3200, 5000, 5000};

	(void)state;
	for (int round = 0; round < 2; round++) {
		renewer_on_cert_rejected(fixture.renewer);
		for (size_t i = 0; i < SW_COUNT(delays_ms); i++) {
			answer_call(NULL, SW_EUNAVAIL);
			assert_in_range(fixture.timer_delay_ms, delays_ms[i] * 3 / 4,
					delays_ms[i] * 5 / 4);
			fire_timer();
		}
		grant_request(WITH_OLD_CERTIFICATE);
		assert_int_equal(fixture.timer_delay_ms, 60000);
	}
}

static void an_overdue_renewal_starts_at_once(void **state)
{
	(void)state;
	fake_now_ms += 81 * DAY_MS;
	renewer_start(fixture.renewer);
	assert_int_equal(fixture.timer_delay_ms, 0);
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_rejected_certificate_is_renewed_once_a_manager_address_is_known(void **state)
{
	char **managers = take_ptr(&fixture.identity.managers);

	(void)state;
	renewer_on_cert_rejected(fixture.renewer);
	assert_null(fixture.request);
	fixture.identity.managers = managers;
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
}

static void no_request_is_sent_while_the_private_key_is_damaged(void **state)
{
	(void)state;
	fixture.identity.key[0] = '?';
	renewer_on_cert_rejected(fixture.renewer);
	assert_null(fixture.request);
	fixture.identity.key[0] = '-';
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
}

static void new_roots_are_saved_only_after_the_current_write_ends(void **state)
{
	sw_autofree char *roots = sw_asprintf("%s\n", fixture.ca);
	struct sw_job *write_job;

	(void)state;
	renewer_set_roots(fixture.renewer, &(ProtobufCBinaryData){strlen(roots), (uint8_t *)roots});
	fixture.timer->cb(fixture.timer);
	write_job = take_ptr(&fixture.job);
	renewer_set_roots(fixture.renewer, &(ProtobufCBinaryData){strlen(roots), (uint8_t *)roots});
	fire_timer();
	assert_int_equal(fixture.n_tls_installs, 0); /* only one write runs at a time */
	renewer_set_roots(fixture.renewer,
			  &(ProtobufCBinaryData){strlen(fixture.ca), (uint8_t *)fixture.ca});
	write_job->done(write_job);
	assert_string_equal(fixture.identity.ca, roots);
	assert_true(fixture.timer_delay_ms < 1000);
	fire_timer();
	assert_string_equal(fixture.identity.ca, fixture.ca);
}

static void a_renewal_starts_exactly_when_it_is_due(void **state)
{
	struct sw_rand rand = fixture.rand;
	const int64_t due_ms = identity_renewal_time_ms(&fixture.identity, sw_rand_u64(&rand));

	(void)state;
	fake_now_ms = (uint64_t)due_ms - 1234;
	renewer_start(fixture.renewer);
	assert_int_equal(fixture.timer_delay_ms, 1234);
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_certificate_from_the_old_root_is_renewed_promptly(void **state)
{
	sw_autofree char *new_root = NULL, *both_roots = NULL;
	char *key;

	(void)state;
	assert_int_equal(pki_new_root(cluster_id, &new_root, &key, NULL), 0);
	pki_free_secret(key);
	both_roots = sw_asprintf("%s%s", new_root, fixture.ca);
	/* The node already has both roots, but its certificate is signed by the old one. */
	free(fixture.identity.ca);
	fixture.identity.ca = sw_strdup(both_roots);
	renewer_set_roots(fixture.renewer,
			  &(ProtobufCBinaryData){strlen(both_roots), (uint8_t *)both_roots});
	assert_true(fixture.timer_delay_ms < 1000);
	renewer_start(fixture.renewer);
	assert_true(fixture.timer_delay_ms < 1000);
}

static void a_renewal_waits_for_a_session(void **state)
{
	(void)state;
	fixture.no_session = true;
	fake_now_ms += 81 * DAY_MS;
	fire_timer();
	assert_null(fixture.request);
	fixture.no_session = false;
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_failed_renewal_is_retried_with_another_manager(void **state)
{
	(void)state;
	fixture.identity.fallback_managers = sw_strv_add(NULL, "fallback:1");
	renewer_on_cert_rejected(fixture.renewer);
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	assert_string_equal(fixture.dialed_address, "fallback:1");
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
	/* After a success, the next renewal starts with the first manager again. */
	renewer_on_cert_rejected(fixture.renewer);
	assert_string_equal(fixture.dialed_address, "m:1");
	grant_request(WITH_OLD_CERTIFICATE);
}

/*
 * Answers the pending request with the node's current certificate, but does not finish the job that
 * saves the certificate.
 */
static void reissue_certificate(void)
{
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;

	r.certificate = (ProtobufCBinaryData){strlen(fixture.identity.cert),
					      (uint8_t *)fixture.identity.cert};
	msg_free(take_ptr(&fixture.request));
	fixture.on_reply(&r.base, &(struct sw_error){0}, fixture.reply_arg);
}

static void a_certificate_for_another_key_is_not_installed(void **state)
{
	(void)state;
	fake_now_ms += 81 * DAY_MS;
	fire_timer();
	/* The node has asked for a certificate for a new key, but gets its old certificate back. */
	reissue_certificate();
	finish_job();
	assert_int_equal(fixture.n_tls_installs, 0);
	assert_false(sw_path_exists(fixture.identity_dir));
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_renewal_does_not_restore_the_identity_of_a_node_that_left(void **state)
{
	(void)state;
	/* The node begins to leave before the reply arrives. */
	renewer_on_cert_rejected(fixture.renewer);
	fixture.identity.leaving = true;
	reissue_certificate();
	assert_null(fixture.job);
	fire_timer();
	assert_null(fixture.request);
	/* The node leaves while the new certificate is being saved. */
	fixture.identity.leaving = false;
	renewer_on_cert_rejected(fixture.renewer);
	reissue_certificate();
	identity_fini(&fixture.identity);
	finish_job();
	assert_null(fixture.identity.cert);
	assert_false(sw_path_exists(fixture.identity_dir));
}

static void a_node_that_is_stopped_during_a_renewal_keeps_its_identity_on_disk(void **state)
{
	(void)state;
	renewer_on_cert_rejected(fixture.renewer);
	reissue_certificate();
	fixture.identity.leaving = true; /* the agent sets this when it stops */
	finish_job();
	assert_true(sw_path_exists(fixture.identity_dir));
	assert_int_equal(fixture.n_manager_reloads, 0);
}

static void no_renewal_starts_if_nothing_has_changed(void **state)
{
	(void)state;
	renewer_on_cert_rejected(fixture.renewer);
	answer_call(NULL, SW_EUNAVAIL);
	renewer_set_roots(fixture.renewer, &(ProtobufCBinaryData){5, (uint8_t *)"other"});
	renewer_stop(fixture.renewer); /* forgets the rejection and the new roots */
	assert_null(fixture.timer);
	renewer_start(fixture.renewer);
	renewer_set_role(fixture.renewer, PB__NODE_ROLE__MANAGER);
	renewer_set_roots(fixture.renewer, &(ProtobufCBinaryData){0, (uint8_t *)""});
	fire_timer();
	renewer_set_roots(fixture.renewer,
			  &(ProtobufCBinaryData){strlen(fixture.ca), (uint8_t *)fixture.ca});
	fire_timer();
	assert_null(fixture.request);
	assert_int_equal(fixture.n_tls_installs, 0);
}

static void an_outdated_manager_restarts_after_a_minute_without_a_session(void **state)
{
	static max_align_t session, managerd; /* only their addresses matter */
	sw_autofree struct restarter *restarter =
		restarter_new(NULL, (void *)&session, (void *)&managerd);

	(void)state;
	fixture.manager_is_outdated = fixture.no_session = true;
	restarter_schedule_if_outdated(restarter);
	for (int second = 0; second <= 60; second++)
		fire_timer();
	assert_int_equal(fixture.n_manager_restarts, 1);
	assert_ptr_equal(fixture.last_used_session, &session);
	assert_ptr_equal(fixture.restarted_manager, &managerd);
}

static void an_up_to_date_manager_does_not_ask_for_a_turn(void **state)
{
	sw_autofree struct restarter *restarter = restarter_new(NULL, NULL, NULL);

	(void)state;
	fixture.timer = NULL;
	restarter_schedule_if_outdated(restarter);
	assert_null(fixture.timer);
}

static void a_manager_that_has_already_restarted_needs_no_turn(void **state)
{
	sw_autofree struct restarter *restarter = restarter_new(NULL, NULL, NULL);
	Pb__RestartTurnReply r = PB__RESTART_TURN_REPLY__INIT;

	(void)state;
	fixture.manager_is_outdated = true;
	r.granted = true;
	restarter_schedule_if_outdated(restarter);
	fire_timer();
	restarter_schedule_if_outdated(restarter);
	fixture.manager_is_outdated = false;
	answer_call(&r.base, 0);
	fire_timer();
	assert_null(fixture.request);
	assert_int_equal(fixture.n_manager_restarts, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			a_certificate_is_renewed_in_the_second_half_of_its_lifetime, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_certificate_is_replaced_after_the_clock_jumps_either_way, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_rejected_certificate_is_renewed_unless_the_node_was_removed, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_ca_rotation_renews_the_certificate_and_then_drops_the_old_root, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			an_outdated_manager_waits_for_its_turn_unless_there_is_no_leader, setup,
			teardown),
		cmocka_unit_test_setup_teardown(retries_back_off_until_a_renewal_succeeds, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_overdue_renewal_starts_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_rejected_certificate_is_renewed_once_a_manager_address_is_known, setup,
			teardown),
		cmocka_unit_test_setup_teardown(no_request_is_sent_while_the_private_key_is_damaged,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			new_roots_are_saved_only_after_the_current_write_ends, setup, teardown),
		cmocka_unit_test_setup_teardown(a_renewal_starts_exactly_when_it_is_due, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_certificate_from_the_old_root_is_renewed_promptly,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_renewal_waits_for_a_session, setup, teardown),
		cmocka_unit_test_setup_teardown(a_failed_renewal_is_retried_with_another_manager,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_certificate_for_another_key_is_not_installed,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_renewal_does_not_restore_the_identity_of_a_node_that_left, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_node_that_is_stopped_during_a_renewal_keeps_its_identity_on_disk, setup,
			teardown),
		cmocka_unit_test_setup_teardown(no_renewal_starts_if_nothing_has_changed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			an_outdated_manager_restarts_after_a_minute_without_a_session, setup,
			teardown),
		cmocka_unit_test_setup_teardown(an_up_to_date_manager_does_not_ask_for_a_turn,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_has_already_restarted_needs_no_turn,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
