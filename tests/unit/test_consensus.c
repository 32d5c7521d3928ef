// links: consensus
// with: lib/no_fsync.c
/*
 * Tests the consensus module: replication, membership, damaged storage and recovery. The
 * Raft members use the real libraft, SQLite and event loop, but they all run in this process and
 * exchange their messages (frames) in memory.
 */
#include "base/clock.h"
#include "base/fs.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/consensus.h"
#include "tests/unit/loop_time.h"

#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <cmocka.h>

enum { MAX_MEMBERS = 4, WAIT_MS = 20000 };

/*
 * Each member's state machine (FSM) keeps a count and an order-dependent digest of the entries that
 * it has applied.
 */
struct fsm_state {
	uint64_t n_applied, digest;
};

struct member {
	struct consensus *consensus;
	struct fsm_state fsm_state;
	char dir[200];
	bool partitioned; /* no frame is sent or received */
	bool had_fatal_error;
	unsigned n_restores;
};

static uv_loop_t loop;
static struct member members[MAX_MEMBERS + 1]; /* indexed by Raft ID */
static char base_dir[100];

static uint64_t update_digest(uint64_t digest, const uint8_t *p, size_t n)
{
	for (size_t i = 0; i < n; i++)
		digest = (digest ^ p[i]) * 0x100000001b3u;
	return digest * 31 + n;
}

static void fsm_apply(void *arg, uint64_t index, const uint8_t *data, size_t n)
{
	struct member *m = arg;

	assert_true(index > 0);
	m->fsm_state.n_applied++;
	m->fsm_state.digest = update_digest(m->fsm_state.digest, data, n);
}

struct snapshot_reader {
	struct fsm_state fsm_state;
	size_t offset;
};

/* A snapshot of this size is split into several chunks. */
enum { SNAPSHOT_SIZE = 1300000 };

static unsigned n_snapshots_begun;

static void *fsm_snapshot_begin(void *arg)
{
	struct snapshot_reader *s = sw_new(struct snapshot_reader);

	n_snapshots_begun++;
	s->fsm_state = ((struct member *)arg)->fsm_state;
	return s;
}

static size_t fsm_snapshot_next(void *snapshot, uint8_t *buf, size_t cap)
{
	struct snapshot_reader *s = snapshot;
	size_t n = 0;

	for (; n < cap && s->offset < SNAPSHOT_SIZE; n++, s->offset++)
		buf[n] = s->offset < sizeof s->fsm_state ? ((uint8_t *)&s->fsm_state)[s->offset]
							 : (uint8_t)s->offset;
	return n;
}

static void fsm_snapshot_end(void *snapshot)
{
	free(snapshot);
}

static int fsm_restore(void *arg, uint64_t index, const uint8_t *data, size_t n,
		       struct sw_error *err)
{
	struct member *m = arg;

	(void)index;
	if (n != SNAPSHOT_SIZE || data[n - 1] != (uint8_t)(n - 1))
		return sw_fail(err, SW_ECORRUPT, "not our snapshot");
	memcpy(&m->fsm_state, data, sizeof m->fsm_state);
	m->n_restores++;
	return 0;
}

static void member_on_fatal(void *arg, const struct sw_error *err)
{
	struct member *m = arg;

	(void)err;
	m->had_fatal_error = true;
}

/*
 * Frames are normally delivered immediately. After a test calls open_frame_queue, frames wait in
 * this queue until the loop polls for input, as they would in a socket.
 */
static struct {
	uv_poll_t poll;
	int fd; /* an eventfd, or 0 if the queue is not open */
	struct sw_list frames;
} queue;

struct frame {
	struct sw_list link;
	uint64_t from, to; /* Raft IDs */
	size_t len;
	uint8_t data[];
};

static void deliver(uint64_t from, uint64_t to, const uint8_t *p, size_t n)
{
	char address[32];

	snprintf(address, sizeof address, "m%d:1", (int)from);
	if (members[to].consensus != NULL)
		consensus_receive(members[to].consensus, from, address, p, n);
}

static void queue_on_input(uv_poll_t *p, int status, int events)
{
	uint64_t count;

	(void)p, (void)status, (void)events;
	assert_int_equal(read(queue.fd, &count, sizeof count), sizeof count);
	while (!sw_list_is_empty(&queue.frames)) {
		struct frame *f = sw_list_entry(queue.frames.next, struct frame, link);

		sw_list_remove(&f->link);
		deliver(f->from, f->to, f->data, f->len);
		free(f);
	}
}

static void open_frame_queue(void)
{
	sw_list_init(&queue.frames);
	queue.fd = eventfd(0, EFD_NONBLOCK);
	assert_true(queue.fd > 0);
	uv_poll_init(&loop, &queue.poll, queue.fd);
	uv_poll_start(&queue.poll, UV_READABLE, queue_on_input);
}

static void close_frame_queue(void)
{
	if (queue.fd == 0)
		return;
	uv_close((uv_handle_t *)&queue.poll, NULL);
	uv_run(&loop, UV_RUN_NOWAIT);
	close(queue.fd);
	queue.fd = 0;
	sw_list_each_safe (l, &queue.frames)
		free(sw_list_entry(l, struct frame, link));
}

static bool member_send(void *arg, uint64_t to, const char *address, const uint8_t *p, size_t n)
{
	struct member *m = arg;
	uint64_t from = (uint64_t)(m - members), one = 1;
	struct frame *f;

	(void)address;
	if (to > MAX_MEMBERS || members[to].consensus == NULL || members[to].partitioned ||
	    m->partitioned)
		return false;
	if (queue.fd == 0) {
		deliver(from, to, p, n);
		return true;
	}
	f = sw_alloc(sizeof *f + n);
	f->from = from;
	f->to = to;
	f->len = n;
	memcpy(f->data, p, n);
	sw_list_append(&queue.frames, &f->link);
	assert_int_equal(write(queue.fd, &one, sizeof one), sizeof one);
	return true;
}

static int try_start_member(int id, struct sw_error *err)
{
	struct member *m = &members[id];
	char address[32];
	struct consensus_options options = {
		.dir = m->dir, .raft_id = (uint64_t)id, .seed = (uint64_t)id};

	snprintf(address, sizeof address, "m%d:1", id);
	options.address = address;
	options.fsm = (struct consensus_fsm){.apply = fsm_apply,
					     .snapshot_begin = fsm_snapshot_begin,
					     .snapshot_next = fsm_snapshot_next,
					     .snapshot_end = fsm_snapshot_end,
					     .restore = fsm_restore,
					     .on_fatal = member_on_fatal,
					     .arg = m};
	options.transport = (struct consensus_transport){.send = member_send, .arg = m};
	m->fsm_state = (struct fsm_state){0};
	m->partitioned = m->had_fatal_error = false;
	m->n_restores = 0;
	return consensus_open(&loop, &options, &m->consensus, err);
}

static void start_member(int id)
{
	struct sw_error err = {0};

	if (try_start_member(id, &err) != 0)
		fail_msg("%s", err.msg);
}

static void member_on_closed(void *arg)
{
	*(bool *)arg = true;
}

static void stop_member(int id)
{
	bool closed = false;
	struct consensus *c = members[id].consensus;

	members[id].consensus = NULL;
	consensus_close(c, member_on_closed, &closed);
	while (!closed)
		uv_run(&loop, UV_RUN_ONCE);
	for (int i = 1; i <= MAX_MEMBERS; i++)
		if (members[i].consensus != NULL)
			consensus_on_peer_lost(members[i].consensus, (uint64_t)id);
}

/* The timer only wakes the loop, so that run_until checks its condition regularly. */
static void wake_timer_on_tick(uv_timer_t *t)
{
	(void)t;
}

/* Runs the loop until `cond` holds or WAIT_MS have passed. Returns whether it holds. */
static bool run_until(bool (*cond)(void *), void *arg)
{
	uint64_t give_up_at_ms = sw_mono_ms() + WAIT_MS;
	uv_timer_t wake_timer;

	uv_timer_init(&loop, &wake_timer);
	uv_timer_start(&wake_timer, wake_timer_on_tick, 5, 5);
	while (!cond(arg) && sw_mono_ms() < give_up_at_ms)
		uv_run(&loop, UV_RUN_ONCE);
	uv_close((uv_handle_t *)&wake_timer, NULL);
	uv_run(&loop, UV_RUN_NOWAIT);
	return cond(arg);
}

/* Returns the Raft ID of the leader among the reachable members, or 0. */
static int find_leader(void)
{
	for (int i = 1; i <= MAX_MEMBERS; i++)
		if (members[i].consensus != NULL && !members[i].partitioned &&
		    consensus_is_leader(members[i].consensus))
			return i;
	return 0;
}

static bool has_leader(void *arg)
{
	(void)arg;
	return find_leader() != 0;
}

/* Counts the answers to a set of requests. */
struct answer_tally {
	int n_answered, n_failed, n_expected, last_status;
};

static void request_on_done(void *arg, int status, uint64_t index)
{
	struct answer_tally *answers = arg;

	answers->n_answered++;
	answers->last_status = status;
	answers->n_failed += status != 0;
	if (status == 0)
		assert_true(index > 0);
}

static bool all_answered(void *arg)
{
	struct answer_tally *answers = arg;

	return answers->n_answered == answers->n_expected;
}

/* Proposes `n` entries of `size` bytes on member `id`, and waits until all have succeeded. */
static void propose(int id, int n, size_t size)
{
	struct answer_tally answers = {.n_expected = n};
	uint8_t *p = sw_alloc(size + 1);
	int n_sent = 0;

	while (n_sent < n) {
		int batch_start = n_sent;

		for (; n_sent < n && n_sent < batch_start + 500; n_sent++) {
			memset(p, n_sent, size);
			consensus_propose(members[id].consensus, p, size, request_on_done,
					  &answers);
		}
		answers.n_expected = n_sent;
		assert_true(run_until(all_answered, &answers));
	}
	assert_int_equal(answers.n_failed, 0);
	free(p);
}

/* Whether the state of every reachable member equals `arg`, a struct fsm_state. */
static bool all_have_converged(void *arg)
{
	struct fsm_state *expected = arg;

	for (int i = 1; i <= MAX_MEMBERS; i++)
		if (members[i].consensus != NULL && !members[i].partitioned &&
		    memcmp(&members[i].fsm_state, expected, sizeof *expected) != 0)
			return false;
	return true;
}

static void add_member(int leader, int id)
{
	struct answer_tally answers = {.n_expected = 1};
	char address[32];

	snprintf(address, sizeof address, "m%d:1", id);
	start_member(id);
	consensus_add_member(members[leader].consensus, (uint64_t)id, address, request_on_done,
			     &answers);
	assert_true(run_until(all_answered, &answers));
	assert_int_equal(answers.last_status, 0);
}

static int setup(void **state)
{
	(void)state;
	strcpy(base_dir, "/tmp/sw-raft-XXXXXX");
	assert_non_null(mkdtemp(base_dir));
	memset(members, 0, sizeof members);
	for (int i = 1; i <= MAX_MEMBERS; i++)
		snprintf(members[i].dir, sizeof members[i].dir, "%s/%d", base_dir, i);
	return uv_loop_init(&loop);
}

static int teardown(void **state)
{
	close_frame_queue();
	(void)state;
	for (int i = 1; i <= MAX_MEMBERS; i++)
		if (members[i].consensus != NULL)
			stop_member(i);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return sw_remove_tree(base_dir, NULL);
}

static void start_first_member(void)
{
	struct sw_error err = {0};

	assert_int_equal(consensus_bootstrap(members[1].dir, 1, "m1:1", &err), 0);
	start_member(1);
	assert_true(run_until(has_leader, NULL));
}

static void a_second_bootstrap_is_refused(void **state)
{
	struct sw_error err = {0};

	(void)state;
	assert_int_equal(consensus_bootstrap(members[1].dir, 1, "m1:1", &err), 0);
	assert_int_equal(consensus_bootstrap(members[1].dir, 1, "m1:1", &err), SW_EEXIST);
	assert_non_null(strstr(err.msg, "in use"));
	/* A member's directory counts as in use even while the member is waiting to join. */
	start_member(2);
	stop_member(2);
	assert_int_equal(consensus_bootstrap(members[2].dir, 2, "m2:1", &err), SW_EEXIST);
}

/* After SIGKILL, the restarted member has every entry that was acknowledged. */
static void a_killed_member_recovers_from_its_disk(void **state)
{
	int fds[2], status;
	struct fsm_state saved = {0};
	pid_t pid;

	(void)state;
	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		uv_loop_fork(&loop);
		start_first_member();
		propose(1, 1000, 100);
		for (size_t size = 0; size <= 64; size++)
			propose(1, 1, size);
		propose(1, 3, 100 * 1024);
		if (write(fds[1], &members[1].fsm_state, sizeof saved) != sizeof saved)
			_exit(1);
		raise(SIGKILL);
	}
	assert_int_equal(read(fds[0], &saved, sizeof saved), sizeof saved);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	close(fds[0]);
	close(fds[1]);
	assert_int_equal(saved.n_applied, 1000 + 65 + 3);
	start_member(1);
	assert_true(run_until(has_leader, NULL));
	assert_memory_equal(&members[1].fsm_state, &saved, sizeof saved);
	propose(1, 10, 10);
}

static void expect_start_refused(int code, const char *text)
{
	struct sw_error err = {0};

	assert_int_equal(try_start_member(1, &err), code);
	members[1].consensus = NULL;
	uv_run(&loop, UV_RUN_DEFAULT);
	if (strstr(err.msg, text) == NULL)
		fail_msg("\"%s\" does not contain \"%s\"", err.msg, text);
}

/* Inverts `bits` in one byte of a file in member 1's directory. */
static void flip_bits(const char *name, off_t offset, uint8_t bits)
{
	char path[300];
	uint8_t byte;
	int fd;

	snprintf(path, sizeof path, "%s/%s", members[1].dir, name);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, offset), 1);
	byte ^= bits;
	assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
	close(fd);
}

static void a_database_with_a_flipped_bit_is_refused(void **state)
{
	struct stat st;
	char path[300];
	int n_refused = 0, n_attempts = 0;

	(void)state;
	start_first_member();
	propose(1, 200, 500);
	stop_member(1);
	snprintf(path, sizeof path, "%s/raft.db", members[1].dir);
	assert_int_equal(stat(path, &st), 0);
	/*
	 * Damage to an unused database page goes unnoticed, so the member may start. In that case,
	 * all entries must be intact.
	 */
	for (off_t offset = 300; offset < st.st_size; offset += st.st_size / 20, n_attempts++) {
		struct sw_error err = {0};

		flip_bits("raft.db", offset, 0x40);
		if (try_start_member(1, &err) != 0) {
			members[1].consensus = NULL;
			assert_true(err.msg[0] != 0);
			n_refused++;
		} else {
			assert_true(run_until(has_leader, NULL));
			assert_int_equal(members[1].fsm_state.n_applied, 200);
			stop_member(1);
		}
		uv_run(&loop, UV_RUN_DEFAULT);
		flip_bits("raft.db", offset, 0x40);
	}
	assert_true(n_refused > n_attempts / 2);
}

static void a_member_does_not_start_if_its_wal_is_missing(void **state)
{
	char path[300];
	int status;
	pid_t pid = fork();

	(void)state;
	if (pid == 0) {
		uv_loop_fork(&loop);
		start_first_member();
		propose(1, 100, 100);
		raise(SIGKILL);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	snprintf(path, sizeof path, "%s/raft.db-wal", members[1].dir);
	assert_int_equal(unlink(path), 0);
	expect_start_refused(SW_ECORRUPT, "missing");
}

static void a_wrong_encryption_key_is_refused(void **state)
{
	(void)state;
	start_first_member();
	propose(1, 5, 100);
	stop_member(1);
	flip_bits("key", 3, 1);
	expect_start_refused(SW_ECORRUPT, "key");
}

static void a_member_does_not_start_if_its_database_is_missing(void **state)
{
	char path[300];
	struct sw_error err = {0};

	(void)state;
	start_first_member();
	stop_member(1);
	snprintf(path, sizeof path, "%s/raft.db", members[1].dir);
	assert_int_equal(unlink(path), 0);
	expect_start_refused(SW_ECORRUPT, "missing");
	assert_int_equal(consensus_bootstrap(members[1].dir, 1, "m1:1", &err), SW_ECORRUPT);
}

/*
 * A downgraded member can't read its log, but must not report the log as corrupt. The error message
 * for a corrupt log tells the operator to delete it, and doing so on every member would destroy the
 * cluster's state.
 */
static void a_log_written_by_a_later_release_is_refused_but_kept(void **state)
{
	(void)state;
	start_first_member();
	stop_member(1);
	flip_bits("raft.db", 63, 1 ^ 2); /* changes SQLite's user_version from 1 to 2 */
	expect_start_refused(SW_EUNSUPP, "install that release again");
}

static void three_members_replicate_entries_and_elect_a_new_leader(void **state)
{
	int old_leader;
	uint64_t start_ms;
	struct answer_tally answers = {.n_expected = 1};

	(void)state;
	start_first_member();
	propose(1, 20, 100);
	add_member(1, 2);
	add_member(1, 3);
	propose(1, 500, 100);
	assert_true(run_until(all_have_converged, &members[1].fsm_state));
	consensus_barrier(members[1].consensus, request_on_done, &answers);
	assert_true(run_until(all_answered, &answers));
	assert_int_equal(answers.last_status, 0);

	/*
	 * When the leader stops, the other members notice the broken connection. They start an
	 * election without waiting for a timeout.
	 */
	old_leader = find_leader();
	start_ms = sw_mono_ms();
	stop_member(old_leader);
	assert_true(run_until(has_leader, NULL));
	print_message("new leader after %d ms\n", (int)(sw_mono_ms() - start_ms));
	propose(find_leader(), 50, 100);

	start_member(old_leader);
	assert_true(run_until(all_have_converged, &members[find_leader()].fsm_state));

	answers = (struct answer_tally){.n_expected = 1};
	old_leader = find_leader();
	consensus_remove_member(members[old_leader].consensus, (uint64_t)(old_leader % 3 + 1),
				request_on_done, &answers);
	assert_true(run_until(all_answered, &answers));
	assert_int_equal(answers.last_status, 0);
	propose(old_leader, 10, 10);
	{
		struct consensus_member member_list[8];

		assert_int_equal(consensus_members(members[old_leader].consensus, member_list, 8),
				 2);
	}
}

static uint64_t deadline_ms;

static bool time_is_up(void *arg)
{
	(void)arg;
	return sw_mono_ms() >= deadline_ms;
}

/*
 * The host stalls for longer than an election timeout. When it resumes, the leader's frames are
 * waiting to be read, so the followers must not conclude that the leader has failed.
 */
static void a_stalled_host_does_not_cause_an_election(void **state)
{
	int leader;

	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	leader = find_leader();
	open_frame_queue();
	for (int i = 0; i < 5; i++) {
		deadline_ms = sw_mono_ms() + 150;
		run_until(time_is_up, NULL);
		assert_int_equal(find_leader(), leader);
		clock_offset_ms += 900; /* the host stalls */
	}
	deadline_ms = sw_mono_ms() + 150;
	run_until(time_is_up, NULL);
	assert_int_equal(find_leader(), leader);
}

/* The uncommitted entries of a partitioned leader are replaced by those of the next leader. */
static void a_replaced_proposal_is_not_reported_as_committed(void **state)
{
	struct answer_tally answers = {.n_expected = 1};

	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	propose(1, 10, 10);
	assert_true(run_until(all_have_converged, &members[1].fsm_state));
	members[1].partitioned = true;
	consensus_propose(members[1].consensus, (const uint8_t *)"lost", 4, request_on_done,
			  &answers);
	consensus_on_peer_lost(members[2].consensus, 1);
	consensus_on_peer_lost(members[3].consensus, 1);
	assert_true(run_until(has_leader, NULL));
	propose(find_leader(), 10, 10);
	members[1].partitioned = false;
	assert_true(run_until(all_answered, &answers));
	assert_int_equal(answers.last_status, SW_EUNKNOWN);
	assert_true(run_until(all_have_converged, &members[find_leader()].fsm_state));
}

/*
 * Asks member 1 to transfer leadership, and returns whether member 2 is now the leader. The request
 * is repeated on every call, because a transfer may time out on a busy host.
 */
static bool try_leadership_transfer(void *arg)
{
	(void)arg;
	if (find_leader() == 1)
		consensus_transfer_leadership(members[1].consensus);
	return find_leader() == 2;
}

static void leadership_is_transferred_on_request(void **state)
{
	(void)state;
	start_first_member();
	add_member(1, 2);
	assert_true(run_until(try_leadership_transfer, NULL));
}

static void set_member_address(int id, const char *address)
{
	struct answer_tally answers = {.n_expected = 1};

	consensus_add_member(members[find_leader()].consensus, (uint64_t)id, address,
			     request_on_done, &answers);
	assert_true(run_until(all_answered, &answers));
	assert_int_equal(answers.last_status, 0);
}

/* Returns the address of member `id` as the leader knows it. There must be three members. */
static const char *address_of(int id, char buf[128])
{
	struct consensus_member member_list[8];
	size_t n = consensus_members(members[find_leader()].consensus, member_list, 8);

	assert_int_equal(n, 3);
	for (size_t i = 0; i < n; i++)
		if (member_list[i].raft_id == (uint64_t)id) {
			assert_true(member_list[i].voter);
			snprintf(buf, 128, "%s", member_list[i].address);
		}
	return buf;
}

/* One member may get the former address of another, as can happen with DHCP. */
static void members_can_change_their_addresses(void **state)
{
	char buf[128], other_buf[128];

	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	set_member_address(1, "x1:1");
	assert_string_equal(address_of(1, buf), "x1:1");
	set_member_address(2, "m3:1");
	assert_string_equal(address_of(2, buf), "m3:1");
	assert_string_not_equal(address_of(3, other_buf), "m3:1");
	propose(find_leader(), 10, 10);
	set_member_address(3, "m2:1");
	assert_string_equal(address_of(3, buf), "m2:1");
	propose(find_leader(), 10, 10);
	assert_true(run_until(all_have_converged, &members[find_leader()].fsm_state));
}

static bool has_three_members(void *arg)
{
	struct consensus_member member_list[8];

	return consensus_members(arg, member_list, 8) == 3;
}

/*
 * A restarted member must know all the other members, even if none of them is running. Otherwise
 * members 2 and 3 could not find each other while member 1, which created the cluster, is down.
 */
static void the_members_are_known_before_there_is_a_leader(void **state)
{
	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	propose(1, 10, 10);
	assert_true(run_until(all_have_converged, &members[1].fsm_state));
	for (int i = 1; i <= 3; i++)
		stop_member(i);
	start_member(2);
	assert_true(run_until(has_three_members, members[2].consensus));
}

static bool has_had_fatal_error(void *arg)
{
	return ((struct member *)arg)->had_fatal_error;
}

static void a_removed_member_gets_a_fatal_error(void **state)
{
	struct answer_tally answers = {.n_expected = 1};

	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	members[3].partitioned = true;
	consensus_remove_member(members[1].consensus, 3, request_on_done, &answers);
	assert_true(run_until(all_answered, &answers));
	assert_int_equal(answers.last_status, 0);
	members[3].partitioned = false;
	assert_true(run_until(has_had_fatal_error, &members[3]));
}

static void a_member_that_was_partitioned_catches_up_from_a_snapshot(void **state)
{
	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	members[3].partitioned = true;
	propose(1, 20000, 20);
	members[3].partitioned = false;
	assert_true(run_until(all_have_converged, &members[1].fsm_state));
	assert_true(members[3].n_restores > 0);
	/* After a restart, the member restores the snapshot from its own disk. */
	stop_member(3);
	start_member(3);
	assert_int_equal(members[3].n_restores, 1);
	assert_true(run_until(all_have_converged, &members[1].fsm_state));
	propose(find_leader(), 10, 10);
	assert_true(run_until(all_have_converged, &members[find_leader()].fsm_state));
}

/* The first snapshot is larger than all the later entries together, so no second one is taken. */
static void a_log_smaller_than_the_last_snapshot_is_not_compacted(void **state)
{
	(void)state;
	start_first_member();
	n_snapshots_begun = 0;
	propose(1, 30000, 10);
	assert_int_equal(n_snapshots_begun, 1);
}

/*
 * Called when recovery has formed a new Raft group and advanced the log index by 2^32. The callback
 * applies one extra entry, so that the test can tell that it ran.
 */
static void recovery_on_new_group(void *arg, uint64_t index)
{
	assert_true(index > (uint64_t)1 << 32);
	fsm_apply(arg, index, (const uint8_t *)"new", 3);
}

static int recover_member(int id, struct sw_error *err)
{
	struct member *m = &members[id];
	const struct consensus_fsm fsm = {.apply = fsm_apply,
					  .snapshot_begin = fsm_snapshot_begin,
					  .snapshot_next = fsm_snapshot_next,
					  .snapshot_end = fsm_snapshot_end,
					  .restore = fsm_restore,
					  .arg = m};
	char address[32];

	m->fsm_state = (struct fsm_state){0};
	snprintf(address, sizeof address, "m%d:1", id);
	return consensus_recover(m->dir, (uint64_t)id, address, &fsm, recovery_on_new_group, err);
}

static bool only_members_1_and_2_had_fatal_errors(void *arg)
{
	return members[1].had_fatal_error && members[2].had_fatal_error &&
	       !((struct member *)arg)->had_fatal_error;
}

static void a_sole_surviving_member_can_recover_the_cluster(void **state)
{
	struct sw_error err = {0};
	struct fsm_state saved;

	(void)state;
	start_first_member();
	add_member(1, 2);
	add_member(1, 3);
	propose(1, 9000, 20); /* enough for a snapshot */
	assert_true(run_until(all_have_converged, &members[1].fsm_state));
	saved = members[1].fsm_state;
	for (int i = 1; i <= 3; i++)
		stop_member(i);

	assert_int_equal(recover_member(3, &err), 0);
	assert_int_equal(members[3].fsm_state.n_applied, saved.n_applied + 1);
	start_member(3);
	assert_true(run_until(has_leader, NULL));
	assert_int_equal(members[3].fsm_state.n_applied, saved.n_applied + 1);
	assert_int_equal(members[3].fsm_state.digest,
			 update_digest(saved.digest, (const uint8_t *)"new", 3));
	propose(3, 10, 10);

	/*
	 * Members 1 and 2 come back. Although they are a majority of the old group, they must stop
	 * with a fatal error.
	 */
	start_member(1);
	start_member(2);
	assert_true(run_until(only_members_1_and_2_had_fatal_errors, &members[3]));
	assert_int_equal(find_leader(), 3);
	stop_member(1);
	stop_member(2);
	add_member(3, 4);
	propose(3, 10, 10);
	assert_true(run_until(all_have_converged, &members[3].fsm_state));
}

static void a_node_that_was_never_a_member_cannot_recover_the_cluster(void **state)
{
	struct sw_error err = {0};

	(void)state;
	start_member(2);
	stop_member(2);
	assert_int_equal(recover_member(2, &err), SW_EPRECOND);
	assert_non_null(strstr(err.msg, "never became a member"));
}

static bool has_retried_snapshot(void *arg)
{
	(void)arg;
	return n_snapshots_begun > 1;
}

static void the_log_is_kept_if_a_snapshot_cannot_be_written(void **state)
{
	sw_autofree char *key_path = sw_asprintf("%s/key", members[1].dir),
			 *hidden_key_path = sw_asprintf("%s/key", base_dir);
	struct fsm_state saved;

	(void)state;
	start_first_member();
	n_snapshots_begun = 0;
	assert_int_equal(rename(key_path, hidden_key_path), 0); /* snapshots need the key file */
	propose(1, 30000, 10);
	assert_true(run_until(has_retried_snapshot, NULL));
	saved = members[1].fsm_state;
	stop_member(1);
	assert_int_equal(rename(hidden_key_path, key_path), 0);
	start_member(1);
	assert_true(run_until(all_have_converged, &saved));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_second_bootstrap_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_killed_member_recovers_from_its_disk, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_database_with_a_flipped_bit_is_refused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_member_does_not_start_if_its_wal_is_missing,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_wrong_encryption_key_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_member_does_not_start_if_its_database_is_missing,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_log_written_by_a_later_release_is_refused_but_kept, setup, teardown),
		cmocka_unit_test_setup_teardown(
			three_members_replicate_entries_and_elect_a_new_leader, setup, teardown),
		cmocka_unit_test_setup_teardown(a_stalled_host_does_not_cause_an_election, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_replaced_proposal_is_not_reported_as_committed,
						setup, teardown),
		cmocka_unit_test_setup_teardown(leadership_is_transferred_on_request, setup,
						teardown),
		cmocka_unit_test_setup_teardown(members_can_change_their_addresses, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_members_are_known_before_there_is_a_leader,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_removed_member_gets_a_fatal_error, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_member_that_was_partitioned_catches_up_from_a_snapshot, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_log_smaller_than_the_last_snapshot_is_not_compacted, setup, teardown),
		cmocka_unit_test_setup_teardown(a_sole_surviving_member_can_recover_the_cluster,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_node_that_was_never_a_member_cannot_recover_the_cluster, setup, teardown),
		cmocka_unit_test_setup_teardown(the_log_is_kept_if_a_snapshot_cannot_be_written,
						setup, teardown),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
