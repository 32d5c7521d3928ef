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

static const char node_id[] = "0000000000abc", cluster[] = "0000000000xyz";

static struct {
	char dir[32], identity_dir[48], *ca, *ca_key;
	struct identity id;
	struct sw_rand rand;
	struct renew *renew;
	struct sw_timer *timer; /* the pending timer, or NULL */
	uint64_t timer_ms;
	struct sw_job *job;
	ProtobufCMessage *request; /* the request of the call in progress */
	void (*on_reply)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *reply_arg;
	bool anonymous, outdated, detached;
	char dialled_address[16];
	const void *used_session, *restarted;
	unsigned installed, announced, removed, reloads, restarts;
} world;

/* ---- fakes ---- */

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
	world.timer = t;
	world.timer_ms = in_ms;
}

void sw_timer_stop(struct sw_timer *t)
{
	(void)t;
	world.timer = NULL;
}

void sw_job_start(struct sw_job *j, uv_loop_t *loop, struct sw_closer *closer,
		  void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	(void)loop, (void)closer;
	work(j);
	j->done = done;
	world.job = j;
}

struct rpc_channel *session_channel(const struct session *s)
{
	world.used_session = s;
	return world.detached ? NULL : (struct rpc_channel *)&world;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	(void)loop;
	assert_non_null(o->admit);
	assert_non_null(o->tls);
	assert_true(o->fail_fast);
	assert_int_equal(o->connect_ms, 2000);
	snprintf(world.dialled_address, sizeof world.dialled_address, "%s", o->address);
	return (struct rpc_channel *)&world.id;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	(void)c, (void)cb, (void)arg;
}

struct rpc_tls *rpc_tls_new(const char *cert, const char *key, const char *ca, struct sw_error *err)
{
	(void)cert, (void)key, (void)err;
	assert_non_null(ca);
	return (struct rpc_tls *)&world;
}

void rpc_tls_unref(struct rpc_tls *t)
{
	(void)t;
}

int rpc_tls_renew(struct rpc_tls *t, const char *cert, const char *key, const char *ca,
		  struct sw_error *err)
{
	(void)t;
	world.installed++;
	return pki_check_ignoring_time(cert, key, ca, err);
}

void rpc_unary(struct rpc_channel *c, const struct rpc_method *m, const ProtobufCMessage *request,
	       uint64_t ms, void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
	       void *arg)
{
	(void)m, (void)ms;
	assert_null(world.request);
	world.anonymous = c != session_channel(NULL);
	world.request = msg_clone(request);
	world.on_reply = cb;
	world.reply_arg = arg;
}

bool managerd_should_run(const struct managerd *m)
{
	(void)m;
	return true;
}

bool managerd_is_outdated(const struct managerd *m)
{
	(void)m;
	return world.outdated;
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
	world.reloads++;
}

void managerd_restart(struct managerd *m)
{
	world.restarted = m;
	world.restarts++;
}

static int trust_any_manager(void *arg, struct rpc_peer *manager, struct sw_error *err)
{
	(void)arg, (void)manager, (void)err;
	return 0;
}

static void node_on_removed(void *arg)
{
	(void)arg;
	world.removed++;
}

static void node_on_roots_changed(void *arg)
{
	(void)arg;
	world.announced++;
}

/* ---- steps ---- */

static void finish_job(void)
{
	struct sw_job *j = take_ptr(&world.job);

	if (j != NULL)
		j->done(j);
}

/*
 * Advances time and fires the timer. It must never be set far ahead, since the wall clock may jump
 * at any time.
 */
static void fire_timer(void)
{
	struct sw_timer *t = take_ptr(&world.timer);

	assert_non_null(t);
	assert_true(world.timer_ms <= 60000);
	fake_now_ms += world.timer_ms;
	t->cb(t);
	finish_job();
}

static void answer_call(const ProtobufCMessage *reply, int code)
{
	assert_non_null(world.request);
	msg_free(take_ptr(&world.request));
	world.on_reply(reply, &(struct sw_error){.code = code}, world.reply_arg);
	finish_job();
}

static char *sign(const char *csr)
{
	char *cert;

	assert_int_equal(pki_sign(world.ca, world.ca_key, csr, node_id, PKI_OU_MANAGER, cluster,
				  100 * DAY_MS, &cert, NULL),
			 0);
	return cert;
}

enum request { NEW_KEY, SAME_KEY, WITH_OLD_CERTIFICATE };

static void grant_request(enum request expected)
{
	const Pb__IssueRequest *request = (const Pb__IssueRequest *)world.request;
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;
	unsigned before = world.installed;
	struct identity saved;

	assert_non_null(request);
	sw_autofree char *csr = sw_strndup((char *)request->csr.data, request->csr.len),
			 *cert = sign(csr);

	assert_int_equal(world.anonymous, expected == WITH_OLD_CERTIFICATE);
	assert_int_equal(request->expired.len > 0, expected == WITH_OLD_CERTIFICATE);
	assert_int_equal(pki_check_request(csr, world.id.cert, NULL) != 0, expected == NEW_KEY);
	r.certificate = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
	answer_call(&r.base, 0);
	assert_int_equal(world.installed, before + 1);
	assert_int_equal(world.reloads, world.installed);
	assert_int_equal(world.announced, world.installed);
	assert_int_equal(identity_load(world.identity_dir, &saved, NULL), 0);
	assert_string_equal(saved.cert, cert);
	identity_fini(&saved);
	fire_timer();
	assert_null(world.request);
}

static int setup(void **state)
{
	static struct rpc_tls *const tls;
	sw_autofree char *csr = NULL;
	char *key;

	(void)state;
	memset(&world, 0, sizeof world);
	fake_now_ms = 20000 * DAY_MS;
	sw_rand_init(&world.rand, 1);
	strcpy(world.dir, "/tmp/test_renewal.XXXXXX");
	assert_non_null(mkdtemp(world.dir));
	snprintf(world.identity_dir, sizeof world.identity_dir, "%s/identity", world.dir);
	assert_int_equal(pki_new_root(cluster, &world.ca, &world.ca_key, NULL), 0);
	assert_int_equal(pki_new_request(&key, &csr, NULL), 0);
	assert_int_equal(
		identity_set_credentials(&world.id, sign(csr), key, sw_strdup(world.ca), NULL), 0);
	world.id.managers = sw_strv_add(NULL, "m:1");
	world.renew = renew_new(&(struct renew_env){.rand = &world.rand,
						    .id = &world.id,
						    .identity_dir = world.identity_dir,
						    .manager_gid = getgid(),
						    .tls = &tls,
						    .verify_manager = trust_any_manager,
						    .on_removed = node_on_removed,
						    .on_roots_changed = node_on_roots_changed});
	renew_start(world.renew);
	return 0;
}

static int teardown(void **state)
{
	static struct renew *volatile kept[32]; /* never freed, as in the agent */
	static size_t n;

	(void)state;
	kept[n] = world.renew;
	renew_stop(kept[n++]);
	identity_fini(&world.id);
	free(world.ca);
	pki_free_key(world.ca_key);
	return sw_remove_tree(world.dir, NULL);
}

/* ---- the tests ---- */

static void a_certificate_is_renewed_in_the_second_half_of_its_life(void **state)
{
	(void)state;
	fake_now_ms += 49 * DAY_MS;
	fire_timer();
	assert_null(world.request);
	fake_now_ms += 32 * DAY_MS;
	fire_timer();
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	grant_request(NEW_KEY);
	assert_int_equal(world.removed, 0);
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

static void a_distrusted_node_renews_or_learns_that_it_was_removed(void **state)
{
	(void)state;
	renew_on_distrusted(world.renew);
	renew_on_distrusted(world.renew);
	grant_request(WITH_OLD_CERTIFICATE);
	renew_on_distrusted(world.renew);
	answer_call(NULL, SW_EREVOKED);
	assert_int_equal(world.removed, 1);
}

static void a_rotation_renews_the_certificate_and_then_drops_the_old_root(void **state)
{
	sw_autofree char *old = world.ca, *both = NULL;

	(void)state;
	pki_free_key(world.ca_key);
	assert_int_equal(pki_new_root(cluster, &world.ca, &world.ca_key, NULL), 0);
	both = sw_asprintf("%s%s", world.ca, old);
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(both), (uint8_t *)both});
	assert_true(world.timer_ms < 1000);
	fire_timer();
	grant_request(SAME_KEY);
	assert_string_equal(world.id.ca, both);
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(world.ca), (uint8_t *)world.ca});
	assert_true(world.timer_ms < 1000);
	fire_timer();
	assert_null(world.request);
	assert_string_equal(world.id.ca, world.ca);
}

static void an_outdated_manager_waits_for_its_turn_unless_there_is_no_leader(void **state)
{
	sw_autofree struct turn *t = turn_new(NULL, NULL, NULL);
	Pb__TurnReply r = PB__TURN_REPLY__INIT;

	(void)state;
	world.outdated = true;
	turn_request_if_outdated(t);
	for (int second = 0; second < 100 + 60; second++) {
		assert_int_equal(world.restarts, 0);
		fire_timer();
		answer_call(second > 0 && second < 100 ? &r.base : NULL, 0);
	}
	assert_int_equal(world.restarts, 1);
	r.granted = true;
	turn_request_if_outdated(t);
	fire_timer();
	answer_call(&r.base, 0);
	assert_int_equal(world.restarts, 2);
}

static void retries_back_off_until_a_renewal_succeeds(void **state)
{
	static const uint64_t delays_ms[] = {200, 400, 800, 1600, 3200, 5000, 5000};

	(void)state;
	for (int round = 0; round < 2; round++) {
		renew_on_distrusted(world.renew);
		for (size_t i = 0; i < SW_COUNT(delays_ms); i++) {
			answer_call(NULL, SW_EUNAVAIL);
			assert_in_range(world.timer_ms, delays_ms[i] * 3 / 4, delays_ms[i] * 5 / 4);
			fire_timer();
		}
		grant_request(WITH_OLD_CERTIFICATE);
		assert_int_equal(world.timer_ms, 60000);
	}
}

static void an_overdue_renewal_starts_at_once(void **state)
{
	(void)state;
	fake_now_ms += 81 * DAY_MS;
	renew_start(world.renew);
	assert_int_equal(world.timer_ms, 0);
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_distrusted_node_waits_until_it_knows_a_manager(void **state)
{
	char **managers = take_ptr(&world.id.managers);

	(void)state;
	renew_on_distrusted(world.renew);
	assert_null(world.request);
	world.id.managers = managers;
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
}

static void no_request_is_sent_with_a_damaged_key(void **state)
{
	(void)state;
	world.id.key[0] = '?';
	renew_on_distrusted(world.renew);
	assert_null(world.request);
	world.id.key[0] = '-';
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
}

static void roots_that_change_during_a_renewal_are_installed_after_it(void **state)
{
	sw_autofree char *roots = sw_asprintf("%s\n", world.ca);
	struct sw_job *write;

	(void)state;
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(roots), (uint8_t *)roots});
	world.timer->cb(world.timer);
	write = take_ptr(&world.job);
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(roots), (uint8_t *)roots});
	fire_timer();
	assert_int_equal(world.installed, 0); /* only one write runs at a time */
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(world.ca), (uint8_t *)world.ca});
	write->done(write);
	assert_string_equal(world.id.ca, roots);
	assert_true(world.timer_ms < 1000);
	fire_timer();
	assert_string_equal(world.id.ca, world.ca);
}

static void a_renewal_starts_exactly_when_it_is_due(void **state)
{
	struct sw_rand rand = world.rand;
	const int64_t due_ms = identity_renewal_time_ms(&world.id, sw_rand_u64(&rand));

	(void)state;
	fake_now_ms = (uint64_t)due_ms - 1234;
	renew_start(world.renew);
	assert_int_equal(world.timer_ms, 1234);
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_certificate_from_the_old_root_is_renewed_promptly(void **state)
{
	sw_autofree char *new_root = NULL, *both = NULL;
	char *key;

	(void)state;
	assert_int_equal(pki_new_root(cluster, &new_root, &key, NULL), 0);
	pki_free_key(key);
	both = sw_asprintf("%s%s", new_root, world.ca);
	free(world.id.ca);
	world.id.ca = sw_strdup(both); /* the roots are current, but the certificate is not */
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(both), (uint8_t *)both});
	assert_true(world.timer_ms < 1000);
	renew_start(world.renew);
	assert_true(world.timer_ms < 1000);
}

static void a_renewal_waits_for_a_session(void **state)
{
	(void)state;
	world.detached = true;
	fake_now_ms += 81 * DAY_MS;
	fire_timer();
	assert_null(world.request);
	world.detached = false;
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_failed_renewal_is_retried_with_another_manager(void **state)
{
	(void)state;
	world.id.fallbacks = sw_strv_add(NULL, "fallback:1");
	renew_on_distrusted(world.renew);
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	assert_string_equal(world.dialled_address, "fallback:1");
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	answer_call(NULL, SW_EUNAVAIL);
	fire_timer();
	grant_request(WITH_OLD_CERTIFICATE);
	renew_on_distrusted(world.renew); /* a success clears the earlier failures */
	assert_string_equal(world.dialled_address, "m:1");
	grant_request(WITH_OLD_CERTIFICATE);
}

/* Answers with the node's current certificate, and leaves the job unfinished. */
static void reissue(void)
{
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;

	r.certificate = (ProtobufCBinaryData){strlen(world.id.cert), (uint8_t *)world.id.cert};
	msg_free(take_ptr(&world.request));
	world.on_reply(&r.base, &(struct sw_error){0}, world.reply_arg);
}

static void a_certificate_for_another_key_is_not_installed(void **state)
{
	(void)state;
	fake_now_ms += 81 * DAY_MS;
	fire_timer();
	reissue();
	finish_job();
	assert_int_equal(world.installed, 0);
	assert_false(sw_path_exists(world.identity_dir));
	fire_timer();
	grant_request(NEW_KEY);
}

static void a_renewal_does_not_restore_the_identity_of_a_node_that_left(void **state)
{
	(void)state;
	renew_on_distrusted(world.renew);
	world.id.leaving = true;
	reissue();
	assert_null(world.job);
	fire_timer();
	assert_null(world.request);
	world.id.leaving = false;
	renew_on_distrusted(world.renew);
	reissue();
	identity_fini(&world.id);
	finish_job();
	assert_null(world.id.cert);
	assert_false(sw_path_exists(world.identity_dir));
}

static void a_node_that_is_stopped_during_a_renewal_keeps_its_identity(void **state)
{
	(void)state;
	renew_on_distrusted(world.renew);
	reissue();
	world.id.leaving = true;
	finish_job();
	assert_true(sw_path_exists(world.identity_dir));
	assert_int_equal(world.reloads, 0);
}

static void nothing_is_renewed_without_a_reason(void **state)
{
	(void)state;
	renew_on_distrusted(world.renew);
	answer_call(NULL, SW_EUNAVAIL);
	renew_set_roots(world.renew, &(ProtobufCBinaryData){5, (uint8_t *)"other"});
	renew_stop(world.renew); /* the reasons above apply only to the former cluster */
	assert_null(world.timer);
	renew_start(world.renew);
	renew_set_role(world.renew, PB__NODE_ROLE__MANAGER);
	renew_set_roots(world.renew, &(ProtobufCBinaryData){0, (uint8_t *)""});
	fire_timer();
	renew_set_roots(world.renew, &(ProtobufCBinaryData){strlen(world.ca), (uint8_t *)world.ca});
	fire_timer();
	assert_null(world.request);
	assert_int_equal(world.installed, 0);
}

static void an_outdated_manager_restarts_after_a_minute_without_a_session(void **state)
{
	static max_align_t session, managerd; /* only their addresses matter */
	sw_autofree struct turn *t = turn_new(NULL, (void *)&session, (void *)&managerd);

	(void)state;
	world.outdated = world.detached = true;
	turn_request_if_outdated(t);
	for (int second = 0; second <= 60; second++)
		fire_timer();
	assert_int_equal(world.restarts, 1);
	assert_ptr_equal(world.used_session, &session);
	assert_ptr_equal(world.restarted, &managerd);
}

static void a_current_manager_does_not_ask_for_a_turn(void **state)
{
	sw_autofree struct turn *t = turn_new(NULL, NULL, NULL);

	(void)state;
	world.timer = NULL;
	turn_request_if_outdated(t);
	assert_null(world.timer);
}

static void a_manager_that_has_already_restarted_needs_no_turn(void **state)
{
	sw_autofree struct turn *t = turn_new(NULL, NULL, NULL);
	Pb__TurnReply r = PB__TURN_REPLY__INIT;

	(void)state;
	world.outdated = true;
	r.granted = true;
	turn_request_if_outdated(t);
	fire_timer();
	turn_request_if_outdated(t);
	world.outdated = false;
	answer_call(&r.base, 0);
	fire_timer();
	assert_null(world.request);
	assert_int_equal(world.restarts, 0);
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
		cmocka_unit_test_setup_teardown(retries_back_off_until_a_renewal_succeeds, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_overdue_renewal_starts_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(a_distrusted_node_waits_until_it_knows_a_manager,
						setup, teardown),
		cmocka_unit_test_setup_teardown(no_request_is_sent_with_a_damaged_key, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			roots_that_change_during_a_renewal_are_installed_after_it, setup, teardown),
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
			a_node_that_is_stopped_during_a_renewal_keeps_its_identity, setup,
			teardown),
		cmocka_unit_test_setup_teardown(nothing_is_renewed_without_a_reason, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			an_outdated_manager_restarts_after_a_minute_without_a_session, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_current_manager_does_not_ask_for_a_turn, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_has_already_restarted_needs_no_turn,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
