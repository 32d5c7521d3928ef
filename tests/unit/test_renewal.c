// links: agent_cluster
/*
 * When a node renews its certificate, and when it restarts an outdated manager. The test controls
 * time, timers and calls.
 */
#include "agent/cluster/renew.h"
#include "agent/cluster/turn.h"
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

static const char node[] = "0000000000abc", cluster[] = "0000000000xyz";

static struct {
	char dir[32], identity_dir[48], *ca, *ca_key;
	struct identity id;
	struct sw_rand rand;
	struct renew *renew;
	struct sw_timer *timer; /* NULL unless it is set */
	uint64_t timer_ms;
	struct sw_job *job;
	ProtobufCMessage *request; /* the request of the call in progress */
	void (*answer)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *answer_arg;
	bool anonymous, outdated, detached;
	char dialled[16];
	unsigned installed, announced, removed, reloads, restarts;
} w;

/* ---- stand-ins ---- */

/* Overrides the clock that OpenSSL uses. */
time_t time(time_t *ret)
{
	if (ret != NULL)
		*ret = sw_wall_ms() / 1000;
	return sw_wall_ms() / 1000;
}

void sw_timer_init(struct sw_timer *t, uv_loop_t *loop, struct sw_closer *closer,
		   void (*cb)(struct sw_timer *))
{
	(void)loop, (void)closer;
	t->cb = cb;
}

void sw_timer_set(struct sw_timer *t, uint64_t in_ms)
{
	w.timer = t;
	w.timer_ms = in_ms;
}

void sw_timer_stop(struct sw_timer *t)
{
	(void)t;
	w.timer = NULL;
}

void sw_job_start(struct sw_job *j, uv_loop_t *loop, struct sw_closer *closer,
		  void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	(void)loop, (void)closer;
	work(j);
	j->done = done;
	w.job = j;
}

struct rpc_channel *session_channel(const struct session *s)
{
	(void)s;
	return w.detached ? NULL : (struct rpc_channel *)&w;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	(void)loop;
	assert_non_null(o->admit);
	snprintf(w.dialled, sizeof w.dialled, "%s", o->address);
	return (struct rpc_channel *)&w.id;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	(void)c, (void)cb, (void)arg;
}

struct rpc_tls *rpc_tls_new(const char *cert, const char *key, const char *ca, struct sw_error *err)
{
	(void)cert, (void)key, (void)err;
	assert_non_null(ca);
	return (struct rpc_tls *)&w;
}

void rpc_tls_unref(struct rpc_tls *t)
{
	(void)t;
}

int rpc_tls_renew(struct rpc_tls *t, const char *cert, const char *key, const char *ca,
		  struct sw_error *err)
{
	(void)t;
	w.installed++;
	return pki_check_ignoring_time(cert, key, ca, err);
}

void rpc_unary(struct rpc_channel *c, const struct rpc_method *m, const ProtobufCMessage *q,
	       uint64_t ms, void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
	       void *arg)
{
	(void)m, (void)ms;
	assert_null(w.request);
	w.anonymous = c != session_channel(NULL);
	w.request = msg_clone(q);
	w.answer = cb;
	w.answer_arg = arg;
}

bool managerd_is_wanted(const struct managerd *m)
{
	(void)m;
	return true;
}

bool managerd_is_outdated(const struct managerd *m)
{
	(void)m;
	return w.outdated;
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
	w.reloads++;
}

void managerd_restart(struct managerd *m)
{
	(void)m;
	w.restarts++;
}

static int trust(void *arg, struct rpc_peer *manager, struct sw_error *err)
{
	(void)arg, (void)manager, (void)err;
	return 0;
}

static void on_removed(void *arg)
{
	(void)arg;
	w.removed++;
}

static void on_roots_changed(void *arg)
{
	(void)arg;
	w.announced++;
}

/* ---- steps ---- */

static void finish_job(void)
{
	struct sw_job *j = take_ptr(&w.job);

	if (j != NULL)
		j->done(j);
}

/* The timer is never set far ahead, since the wall clock may jump at any time. */
static void fire(void)
{
	struct sw_timer *t = take_ptr(&w.timer);

	assert_non_null(t);
	assert_true(w.timer_ms <= 60000);
	fake_now_ms += w.timer_ms;
	t->cb(t);
	finish_job();
}

static void answer(const ProtobufCMessage *reply, int code)
{
	assert_non_null(w.request);
	msg_free(take_ptr(&w.request));
	w.answer(reply, &(struct sw_error){.code = code}, w.answer_arg);
	finish_job();
}

static char *sign(const char *csr)
{
	char *cert;

	assert_int_equal(pki_sign(w.ca, w.ca_key, csr, node, PKI_OU_MANAGER, cluster, 100 * DAY_MS,
				  &cert, NULL),
			 0);
	return cert;
}

enum request { NEW_KEY, SAME_KEY, WITH_OLD_CERTIFICATE };

static void grant(enum request expected)
{
	const Pb__IssueRequest *q = (const Pb__IssueRequest *)w.request;
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;
	unsigned before = w.installed;
	struct identity saved;

	assert_non_null(q);
	sw_autofree char *csr = sw_strndup((char *)q->csr.data, q->csr.len), *cert = sign(csr);

	assert_int_equal(w.anonymous, expected == WITH_OLD_CERTIFICATE);
	assert_int_equal(q->expired.len > 0, expected == WITH_OLD_CERTIFICATE);
	assert_int_equal(pki_check_request(csr, w.id.cert, NULL) != 0, expected == NEW_KEY);
	r.certificate = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
	answer(&r.base, 0);
	assert_int_equal(w.installed, before + 1);
	assert_int_equal(w.reloads, w.installed);
	assert_int_equal(w.announced, w.installed);
	assert_int_equal(identity_load(w.identity_dir, &saved, NULL), 0);
	assert_string_equal(saved.cert, cert);
	identity_fini(&saved);
	fire();
	assert_null(w.request);
}

static int setup(void **state)
{
	static struct rpc_tls *const tls;
	sw_autofree char *csr = NULL;
	char *key;

	(void)state;
	memset(&w, 0, sizeof w);
	fake_now_ms = 20000 * DAY_MS;
	sw_rand_init(&w.rand, 1);
	strcpy(w.dir, "/tmp/test_renewal.XXXXXX");
	assert_non_null(mkdtemp(w.dir));
	snprintf(w.identity_dir, sizeof w.identity_dir, "%s/identity", w.dir);
	assert_int_equal(pki_new_root(cluster, &w.ca, &w.ca_key, NULL), 0);
	assert_int_equal(pki_new_request(&key, &csr, NULL), 0);
	assert_int_equal(identity_set_credentials(&w.id, sign(csr), key, sw_strdup(w.ca), NULL), 0);
	w.id.managers = sw_strv_add(NULL, "m:1");
	w.renew = renew_new(&(struct renew_env){.rand = &w.rand,
						.id = &w.id,
						.identity_dir = w.identity_dir,
						.manager_gid = getgid(),
						.tls = &tls,
						.trust = trust,
						.removed = on_removed,
						.roots_changed = on_roots_changed});
	renew_start(w.renew);
	return 0;
}

static int teardown(void **state)
{
	static struct renew *volatile kept[16]; /* an agent never frees it */
	static size_t n;

	(void)state;
	kept[n] = w.renew;
	renew_stop(kept[n++]);
	identity_fini(&w.id);
	free(w.ca);
	pki_free_key(w.ca_key);
	return sw_remove_tree(w.dir, NULL);
}

/* ---- the tests ---- */

static void a_certificate_is_renewed_in_the_second_half_of_its_life(void **state)
{
	(void)state;
	fake_now_ms += 49 * DAY_MS;
	fire();
	assert_null(w.request);
	fake_now_ms += 32 * DAY_MS;
	fire();
	answer(NULL, SW_EUNAVAIL);
	fire();
	grant(NEW_KEY);
	assert_int_equal(w.removed, 0);
}

static void a_certificate_is_replaced_after_the_clock_jumps_either_way(void **state)
{
	(void)state;
	fake_now_ms += 500 * DAY_MS;
	fire();
	grant(WITH_OLD_CERTIFICATE);
	fake_now_ms -= 400 * DAY_MS;
	fire();
	grant(WITH_OLD_CERTIFICATE);
}

static void a_distrusted_node_renews_or_learns_that_it_was_removed(void **state)
{
	(void)state;
	renew_distrusted(w.renew);
	renew_distrusted(w.renew);
	grant(WITH_OLD_CERTIFICATE);
	renew_distrusted(w.renew);
	answer(NULL, SW_EREVOKED);
	assert_int_equal(w.removed, 1);
}

static void a_rotation_renews_the_certificate_and_then_drops_the_old_root(void **state)
{
	sw_autofree char *old = w.ca, *both = NULL;

	(void)state;
	pki_free_key(w.ca_key);
	assert_int_equal(pki_new_root(cluster, &w.ca, &w.ca_key, NULL), 0);
	both = sw_asprintf("%s%s", w.ca, old);
	renew_set_roots(w.renew, &(ProtobufCBinaryData){strlen(both), (uint8_t *)both});
	assert_true(w.timer_ms < 1000);
	fire();
	grant(SAME_KEY);
	assert_string_equal(w.id.ca, both);
	renew_set_roots(w.renew, &(ProtobufCBinaryData){strlen(w.ca), (uint8_t *)w.ca});
	assert_true(w.timer_ms < 1000);
	fire();
	assert_null(w.request);
	assert_string_equal(w.id.ca, w.ca);
}

static void an_outdated_manager_waits_for_its_turn_unless_there_is_no_leader(void **state)
{
	sw_autofree struct turn *t = turn_new(NULL, NULL, NULL);
	Pb__TurnReply r = PB__TURN_REPLY__INIT;

	(void)state;
	w.outdated = true;
	turn_check(t);
	for (int second = 0; second < 100 + 60; second++) {
		assert_int_equal(w.restarts, 0);
		fire();
		answer(second > 0 && second < 100 ? &r.base : NULL, 0);
	}
	assert_int_equal(w.restarts, 1);
	r.granted = true;
	turn_check(t);
	fire();
	answer(&r.base, 0);
	assert_int_equal(w.restarts, 2);
}

static void a_renewal_waits_for_a_session(void **state)
{
	(void)state;
	w.detached = true;
	fake_now_ms += 81 * DAY_MS;
	fire();
	assert_null(w.request);
	w.detached = false;
	fire();
	grant(NEW_KEY);
}

static void a_failed_renewal_is_repeated_with_another_manager(void **state)
{
	(void)state;
	w.id.fallbacks = sw_strv_add(NULL, "fallback:1");
	renew_distrusted(w.renew);
	answer(NULL, SW_EUNAVAIL);
	fire();
	assert_string_equal(w.dialled, "fallback:1");
	grant(WITH_OLD_CERTIFICATE);
}

/* Answers with the node's current certificate, and leaves the job unfinished. */
static void reissue(void)
{
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;

	r.certificate = (ProtobufCBinaryData){strlen(w.id.cert), (uint8_t *)w.id.cert};
	msg_free(take_ptr(&w.request));
	w.answer(&r.base, &(struct sw_error){0}, w.answer_arg);
}

static void a_certificate_for_another_key_is_not_installed(void **state)
{
	(void)state;
	fake_now_ms += 81 * DAY_MS;
	fire();
	reissue();
	finish_job();
	assert_int_equal(w.installed, 0);
	assert_false(sw_path_exists(w.identity_dir));
	fire();
	grant(NEW_KEY);
}

static void a_renewal_does_not_restore_the_identity_of_a_node_that_left(void **state)
{
	(void)state;
	renew_distrusted(w.renew);
	w.id.leaving = true;
	reissue();
	assert_null(w.job);
	fire();
	assert_null(w.request);
	w.id.leaving = false;
	renew_distrusted(w.renew);
	reissue();
	identity_fini(&w.id);
	finish_job();
	assert_null(w.id.cert);
	assert_false(sw_path_exists(w.identity_dir));
}

static void a_node_that_is_stopped_during_a_renewal_keeps_its_identity(void **state)
{
	(void)state;
	renew_distrusted(w.renew);
	reissue();
	w.id.leaving = true;
	finish_job();
	assert_true(sw_path_exists(w.identity_dir));
	assert_int_equal(w.reloads, 0);
}

static void nothing_is_renewed_without_a_reason(void **state)
{
	(void)state;
	renew_distrusted(w.renew);
	answer(NULL, SW_EUNAVAIL);
	renew_set_roots(w.renew, &(ProtobufCBinaryData){5, (uint8_t *)"other"});
	renew_stop(w.renew); /* those reasons belong to the former cluster */
	assert_null(w.timer);
	renew_start(w.renew);
	renew_set_role(w.renew, PB__NODE_ROLE__MANAGER);
	renew_set_roots(w.renew, &(ProtobufCBinaryData){0, (uint8_t *)""});
	fire();
	renew_set_roots(w.renew, &(ProtobufCBinaryData){strlen(w.ca), (uint8_t *)w.ca});
	fire();
	assert_null(w.request);
	assert_int_equal(w.installed, 0);
}

static void an_outdated_manager_restarts_after_a_minute_without_a_session(void **state)
{
	sw_autofree struct turn *t = turn_new(NULL, NULL, NULL);

	(void)state;
	w.outdated = w.detached = true;
	turn_check(t);
	for (int second = 0; second <= 60; second++)
		fire();
	assert_int_equal(w.restarts, 1);
}

static void a_manager_that_has_restarted_meanwhile_needs_no_turn(void **state)
{
	sw_autofree struct turn *t = turn_new(NULL, NULL, NULL);
	Pb__TurnReply r = PB__TURN_REPLY__INIT;

	(void)state;
	w.outdated = true;
	r.granted = true;
	turn_check(t);
	fire();
	turn_check(t);
	w.outdated = false;
	answer(&r.base, 0);
	fire();
	assert_null(w.request);
	assert_int_equal(w.restarts, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			a_certificate_is_renewed_in_the_second_half_of_its_life, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_certificate_is_replaced_after_the_clock_jumps_either_way, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_distrusted_node_renews_or_learns_that_it_was_removed, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_rotation_renews_the_certificate_and_then_drops_the_old_root, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			an_outdated_manager_waits_for_its_turn_unless_there_is_no_leader, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_renewal_waits_for_a_session, setup, teardown),
		cmocka_unit_test_setup_teardown(a_failed_renewal_is_repeated_with_another_manager,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_certificate_for_another_key_is_not_installed,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_renewal_does_not_restore_the_identity_of_a_node_that_left, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_node_that_is_stopped_during_a_renewal_keeps_its_identity, setup,
			teardown),
		cmocka_unit_test_setup_teardown(nothing_is_renewed_without_a_reason, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			an_outdated_manager_restarts_after_a_minute_without_a_session, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_that_has_restarted_meanwhile_needs_no_turn, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
