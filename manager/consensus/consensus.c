/*
 * Runs a Raft member on an event loop. Requests and incoming frames (messages from peers) are only
 * queued at first, so a callback never runs inside the call that made the request.
 *
 * run_turn handles the queues later, in the current or the next turn (iteration) of the loop. It
 * passes completed disk writes, frames, proposals and timeouts to the Raft logic (core.c), and then
 * runs the callbacks that are due.
 */
#include "manager/consensus/consensus.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/list.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/trouble.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/disk.h"
#include "manager/consensus/snapshot.h"
#include "proto/pki/keyfile.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

enum { MAX_UNANSWERED_REQUESTS = 8192, MAX_INBOUND_BYTES = 64 * 1024 * 1024 };
enum { CHECK_INTERVAL_MS = 1000, MAX_HOLD_MS = 2000 };

typedef void (*done_cb)(void *arg, int status, uint64_t index);

/*
 * A request whose callback has not run yet. It is either a proposal (consensus_propose) or a read
 * request (consensus_barrier). This struct also delivers the results of membership changes.
 */
struct consensus_request {
	struct sw_list link;
	struct consensus_entry *entry; /* the proposed entry, or NULL for a read request */
	uint64_t index, term;
	int status;
	done_cb cb;
	void *arg;
};

enum event_kind {
	EV_FRAME,
	EV_PEER_LOST,
	EV_MEMBERSHIP_REVOKED,
	EV_TRANSFER_LEADERSHIP,
	EV_ADD_MEMBER,
	EV_REMOVE_MEMBER
};

/* A call that is queued until the next turn. */
struct consensus_event {
	struct sw_list link;
	enum event_kind kind;
	uint64_t raft_id; /* the sender, or the member that the event is about */
	char address[128];
	done_cb cb;
	void *arg;
	size_t data_len;
	uint8_t data[]; /* for EV_FRAME: the frame */
};

struct consensus {
	uv_loop_t *loop;
	struct consensus_options options;
	char address[128];
	struct consensus_core *core;
	struct consensus_disk *disk; /* NULL if the directory is damaged */
	struct seal *seal; /* decrypts snapshot files for sending; used only on the loop thread */
	struct sw_refcount refcount;
	struct sw_timer timer;
	struct sw_deferred next_turn; /* schedules run_turn */
	uv_async_t disk_signal;       /* signaled by the disk thread */
	struct sw_list events;        /* struct consensus_event: calls to handle in the next turn */
	struct sw_list pending;       /* requests that have not been submitted yet */
	struct sw_list in_flight;     /* submitted requests that have no result yet */
	struct sw_list answered;      /* requests whose callbacks are due */
	size_t n_unanswered;          /* requests in `pending` and `in_flight` */
	size_t inbound_bytes;         /* total size of the frames in `events` */
	bool in_turn, closing, torn_down, had_fatal_error, disk_failing;
	uint64_t next_check_ms;
	uint64_t stalled_since_ms; /* when the core began to wait for its term and vote, or 0 */
	done_cb membership_cb;     /* callback of the membership change in progress */
	void *membership_arg;
	void (*close_cb)(void *);
	void *close_arg;
	struct {
		struct sw_job job;
		bool running, succeeded;
		void *handle; /* the result of consensus_fsm.snapshot_begin */
		uint64_t index;
		size_t size;
		struct sw_error err;
	} snapshot; /* the snapshot that a worker thread is writing */
};

/* ---- I/O callbacks for the core ---- */

static bool io_set_term(void *arg, uint64_t term, uint64_t vote)
{
	const struct consensus *c = arg;

	return c->disk != NULL && consensus_disk_set_term_and_vote(c->disk, term, vote);
}

/* Queues disk operation number `seq`, which replaces the log entries starting at `from_index`. */
static void io_write(void *arg, uint64_t seq, uint64_t from_index,
		     struct consensus_entry *const *entries, size_t n)
{
	consensus_disk_write(((struct consensus *)arg)->disk, seq, from_index, entries, n);
}

static void io_snapshot_commit(void *arg, uint64_t seq, const struct consensus_snapshot_meta *m,
			       uint64_t first_kept_index)
{
	consensus_disk_commit_snapshot(((struct consensus *)arg)->disk, seq, m, first_kept_index);
}

static void io_snapshot_install(void *arg, uint64_t seq, const struct consensus_snapshot_meta *m,
				const uint8_t *p, size_t n)
{
	consensus_disk_install_snapshot(((struct consensus *)arg)->disk, seq, m, p, n);
}

static size_t read_snapshot_from_fsm(void *arg, uint8_t *buf, size_t cap)
{
	struct consensus *c = arg;
	size_t n = c->options.fsm.snapshot_next(c->snapshot.handle, buf, cap);

	c->snapshot.size += n;
	return n;
}

static void write_snapshot_in_thread(struct sw_job *j)
{
	struct consensus *c = container_of(j, struct consensus, snapshot.job);
	struct seal *seal = NULL;
	char key_path[PATH_MAX];

	snprintf(key_path, sizeof key_path, "%s/key", consensus_disk_dir(c->disk));
	c->snapshot.succeeded =
		seal_load_key(key_path, /* create */ false, &seal, &c->snapshot.err) == 0 &&
		snapshot_write(consensus_disk_dir(c->disk), seal, c->snapshot.index,
			       read_snapshot_from_fsm, c, &c->snapshot.err) == 0;
	seal_free(seal);
}

static void run_turn(struct consensus *c);

static void snapshot_on_done(struct sw_job *j)
{
	struct consensus *c = container_of(j, struct consensus, snapshot.job);

	c->options.fsm.snapshot_end(c->snapshot.handle);
	c->snapshot.running = false;
	sw_trouble_set("cannot write a snapshot",
		       c->snapshot.succeeded ? NULL : c->snapshot.err.msg);
	if (!c->closing && !c->had_fatal_error)
		consensus_core_snapshot_taken(c->core, sw_mono_ms(), c->snapshot.succeeded,
					      c->snapshot.size);
	run_turn(c);
}

static void io_snapshot_take(void *arg, const struct consensus_snapshot_meta *m)
{
	struct consensus *c = arg;

	SW_ASSERT(!c->snapshot.running);
	c->snapshot.running = true;
	c->snapshot.index = m->index;
	c->snapshot.size = 0;
	c->snapshot.err = (struct sw_error){0};
	c->snapshot.handle = c->options.fsm.snapshot_begin(c->options.fsm.arg);
	sw_job_start(&c->snapshot.job, c->loop, &c->refcount, write_snapshot_in_thread,
		     snapshot_on_done);
}

static void io_snapshot_delete_older(void *arg, uint64_t index)
{
	consensus_disk_delete_older_snapshots(((struct consensus *)arg)->disk, index);
}

/*
 * A snapshot that failed has left no file. Any other is older than the current one, or than the one
 * that is being installed, after which the older ones are deleted anyway.
 */
static void io_snapshot_discard(void *arg, uint64_t index)
{
	(void)index;
	io_snapshot_delete_older(arg,
				 consensus_core_snapshot_index(((struct consensus *)arg)->core));
}

/* A snapshot is read on the loop, so a disk that is known to hang must be left alone. */
static bool disk_hangs(const struct consensus *c)
{
	return consensus_own_fault(c) == PB__MANAGER_FAULT__MANAGER_DISK_HANGS;
}

static void *io_snapshot_open(void *arg, uint64_t index, uint64_t *ret_size)
{
	struct consensus *c = arg;
	struct snapshot_file *f = NULL;
	struct sw_error err = {0};

	if (disk_hangs(c))
		return NULL;
	if (snapshot_open(consensus_disk_dir(c->disk), c->seal, index, &f, &err) != 0) {
		sw_err("can't send the snapshot", SW_ERR(&err));
		return NULL;
	}
	*ret_size = snapshot_size(f);
	return f;
}

static size_t io_snapshot_read(void *arg, void *snapshot, uint64_t offset, uint8_t *buf, size_t cap)
{
	struct sw_error err = {0};
	size_t n;

	if (disk_hangs(arg))
		return 0;
	n = snapshot_read(snapshot, offset, buf, cap, &err);
	if (n == 0)
		sw_err("can't send the snapshot", SW_ERR(&err));
	return n;
}

static void io_snapshot_close(void *arg, void *snapshot)
{
	(void)arg;
	snapshot_close(snapshot);
}

static bool io_send(void *arg, uint64_t raft_id, const char *address, const uint8_t *p, size_t n)
{
	struct consensus *c = arg;

	return c->options.transport.send(c->options.transport.arg, raft_id, address, p, n);
}

static void answer_request(struct consensus *c, struct consensus_request *req, int status)
{
	sw_list_remove(&req->link);
	req->status = status;
	sw_list_append(&c->answered, &req->link);
	c->n_unanswered--;
}

/*
 * A proposal succeeds when an entry with the proposal's index and term is applied. If the applied
 * entry has a different term, the outcome is unknown.
 */
static void answer_requests_up_to(struct consensus *c, uint64_t index, uint64_t term)
{
	while (!sw_list_is_empty(&c->in_flight)) {
		struct consensus_request *req =
			sw_list_entry(c->in_flight.next, struct consensus_request, link);

		if (req->index > index)
			return;
		answer_request(c, req, req->index == index && req->term == term ? 0 : SW_EUNKNOWN);
	}
}

static void io_apply(void *arg, uint64_t index, const struct consensus_entry *e)
{
	struct consensus *c = arg;

	if (e->type == CONSENSUS_COMMAND)
		c->options.fsm.apply(c->options.fsm.arg, index, e->data, e->len);
	answer_requests_up_to(c, index, e->term);
}

static int io_restore(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err)
{
	struct consensus *c = arg;

	answer_requests_up_to(c, index, 0); /* no entry has term 0, so the outcomes are unknown */
	return c->options.fsm.restore(c->options.fsm.arg, index, p, n, err);
}

static void io_on_leader_changed(void *arg, bool is_leader, uint64_t leader_id)
{
	struct consensus *c = arg;

	if (c->options.fsm.on_leader_changed != NULL)
		c->options.fsm.on_leader_changed(c->options.fsm.arg, is_leader, leader_id);
}

static void io_on_members_changed(void *arg)
{
	struct consensus *c = arg;

	if (c->options.fsm.on_members_changed != NULL)
		c->options.fsm.on_members_changed(c->options.fsm.arg);
}

static void io_on_membership_change_done(void *arg, int status, uint64_t index)
{
	struct consensus *c = arg;
	struct consensus_request *req;

	if (c->membership_cb == NULL)
		return;
	req = sw_new(struct consensus_request);
	*req = (struct consensus_request){
		.cb = c->membership_cb, .arg = c->membership_arg, .status = status};
	req->index = index;
	c->membership_cb = NULL;
	sw_list_append(&c->answered, &req->link);
}

static void io_on_fatal(void *arg, const struct sw_error *reason)
{
	struct consensus *c = arg;

	c->had_fatal_error = true;
	c->options.fsm.on_fatal(c->options.fsm.arg, reason);
}

static const struct consensus_io io_callbacks = {
	.set_term = io_set_term,
	.write = io_write,
	.snapshot_commit = io_snapshot_commit,
	.snapshot_install = io_snapshot_install,
	.snapshot_take = io_snapshot_take,
	.snapshot_discard = io_snapshot_discard,
	.snapshot_delete_older = io_snapshot_delete_older,
	.snapshot_open = io_snapshot_open,
	.snapshot_read = io_snapshot_read,
	.snapshot_close = io_snapshot_close,
	.send = io_send,
	.apply = io_apply,
	.restore = io_restore,
	.on_leader_changed = io_on_leader_changed,
	.on_members_changed = io_on_members_changed,
	.on_membership_change_done = io_on_membership_change_done,
	.on_fatal = io_on_fatal,
};

/* ---- one turn of the event loop ---- */

static void queue_answer(struct consensus *c, done_cb cb, void *arg, int status)
{
	struct consensus_request *req = sw_new(struct consensus_request);

	*req = (struct consensus_request){.cb = cb, .arg = arg, .status = status};
	sw_list_append(&c->answered, &req->link);
}

static void start_membership_change(struct consensus *c, struct consensus_event *e)
{
	uint64_t now = sw_mono_ms();
	int rc = e->kind == EV_ADD_MEMBER
			 ? consensus_core_add_member(c->core, now, e->raft_id, e->address)
			 : consensus_core_remove_member(c->core, now, e->raft_id);

	if (rc != 0) {
		queue_answer(c, e->cb, e->arg, rc);
		return;
	}
	c->membership_cb = e->cb;
	c->membership_arg = e->arg;
}

/*
 * The core drops frames while it waits for its term and vote to be written. That is usually brief,
 * so we hold its input back. If it lasts, the core needs the frames to answer probes.
 */
static bool must_hold_input(struct consensus *c)
{
	uint64_t now = sw_mono_ms();

	if (consensus_core_resume(c->core, now)) {
		c->stalled_since_ms = 0;
		return c->had_fatal_error;
	}
	if (c->stalled_since_ms == 0)
		c->stalled_since_ms = now;
	return !c->disk_failing && !fault_is_set(consensus_own_fault(c)) &&
	       now < c->stalled_since_ms + MAX_HOLD_MS;
}

static void handle_events(struct consensus *c)
{
	struct sw_list *l;

	while (!c->had_fatal_error && !must_hold_input(c) &&
	       (l = sw_list_pop(&c->events)) != NULL) {
		struct consensus_event *e = sw_list_entry(l, struct consensus_event, link);
		uint64_t now = sw_mono_ms();

		c->inbound_bytes -= e->data_len;
		if (e->kind == EV_FRAME)
			consensus_core_receive(c->core, now, e->raft_id, e->address, e->data,
					       e->data_len);
		else if (e->kind == EV_PEER_LOST)
			consensus_core_on_peer_lost(c->core, now, e->raft_id);
		else if (e->kind == EV_MEMBERSHIP_REVOKED)
			consensus_core_on_membership_revoked(c->core, now);
		else if (e->kind == EV_TRANSFER_LEADERSHIP)
			consensus_core_transfer_leadership(c->core, now, 0 /* any voter */);
		else
			start_membership_change(c, e);
		free(e);
	}
}

/*
 * Moves either the proposals or the read requests from `pending` to `in_flight`. Proposals get
 * consecutive log indexes, starting at `index`. Read requests all share `index`.
 *
 * `submit_rc` is the result of submitting the requests to the core. If it is an error, they fail at
 * once with that error.
 */
static void move_to_in_flight(struct consensus *c, bool move_proposals, uint64_t index,
			      uint64_t term, int submit_rc)
{
	sw_list_each_safe (l, &c->pending) {
		struct consensus_request *req = sw_list_entry(l, struct consensus_request, link);

		if ((req->entry != NULL) != move_proposals)
			continue;
		sw_list_remove(l);
		req->term = term;
		req->index = move_proposals ? index++ : index;
		sw_list_append(&c->in_flight, &req->link);
		if (req->entry != NULL)
			consensus_entry_unref(take_ptr(&req->entry));
		if (submit_rc != 0)
			answer_request(c, req, submit_rc);
	}
}

/*
 * Submits all of this turn's proposals in one batch. If read requests are waiting, one barrier (an
 * empty entry) is appended for all of them.
 */
static void submit_pending(struct consensus *c)
{
	static const uint8_t barrier_payload[8];
	struct consensus_entry **entries = sw_new_n(struct consensus_entry *, c->n_unanswered + 1);
	struct consensus_entry *barrier = NULL;
	uint64_t first_index = 0, term = 0;
	size_t n_entries = 0;
	int rc;

	sw_list_each (l, &c->pending) {
		struct consensus_request *req = sw_list_entry(l, struct consensus_request, link);

		if (req->entry != NULL)
			entries[n_entries++] = req->entry;
		else if (barrier == NULL)
			barrier = consensus_entry_new(0, CONSENSUS_BARRIER, barrier_payload,
						      sizeof barrier_payload);
	}
	if (barrier != NULL)
		entries[n_entries++] = barrier;
	rc = consensus_core_is_elected(c->core) ? 0 : SW_ENOTLEADER;
	if (rc == 0)
		rc = consensus_core_propose(c->core, sw_mono_ms(), entries, n_entries, &first_index,
					    &term);
	move_to_in_flight(c, /* move_proposals */ true, first_index, term, rc);
	move_to_in_flight(c, /* move_proposals */ false, first_index + n_entries - 1, term, rc);
	if (barrier != NULL)
		consensus_entry_unref(barrier);
	free(entries);
}

static void deliver_answers(struct consensus *c)
{
	struct sw_list *l;

	while ((l = sw_list_pop(&c->answered)) != NULL) {
		struct consensus_request *req = sw_list_entry(l, struct consensus_request, link);

		if (req->cb != NULL)
			req->cb(req->arg, req->status, req->status == 0 ? req->index : 0);
		if (req->entry != NULL)
			consensus_entry_unref(req->entry);
		free(req);
	}
}

static void fail_requests(struct consensus *c, struct sw_list *list, int status)
{
	while (!sw_list_is_empty(list))
		answer_request(c, sw_list_entry(list->next, struct consensus_request, link),
			       status);
}

static void drop_events(struct consensus *c)
{
	struct sw_list *l;

	while ((l = sw_list_pop(&c->events)) != NULL) {
		struct consensus_event *e = sw_list_entry(l, struct consensus_event, link);

		if (e->cb != NULL)
			queue_answer(c, e->cb, e->arg, SW_ENOTLEADER);
		free(e);
	}
}

static void log_disk_health(struct consensus *c)
{
	struct sw_error reason = {0};
	bool disk_failing = c->disk != NULL && consensus_disk_get_error(c->disk, &reason);

	if (disk_failing && !c->disk_failing)
		sw_err("can't write the Raft log, retrying", SW_ERR(&reason));
	else if (!disk_failing && c->disk_failing)
		sw_info("the Raft log can be written again");
	c->disk_failing = disk_failing;
}

static void check_health(struct consensus *c)
{
	Pb__ManagerFault disk_fault = PB__MANAGER_FAULT__MANAGER_OK;

	if (c->disk != NULL && consensus_own_fault(c) == PB__MANAGER_FAULT__MANAGER_LOG_LOST)
		consensus_disk_mark_lost(c->disk);
	if (sw_mono_ms() < c->next_check_ms)
		return;
	c->next_check_ms = sw_mono_ms() + CHECK_INTERVAL_MS;
	if (c->disk != NULL)
		disk_fault = consensus_disk_check(c->disk);
	consensus_core_check_health(c->core, sw_mono_ms(), disk_fault);
}

static void arm_timer(struct consensus *c)
{
	uint64_t now_ms = sw_mono_ms(), next_tick_ms = consensus_core_next_tick(c->core);

	if (c->next_check_ms < next_tick_ms)
		next_tick_ms = c->next_check_ms;
	if (c->had_fatal_error)
		sw_timer_stop(&c->timer);
	else
		sw_timer_set(&c->timer, next_tick_ms > now_ms ? next_tick_ms - now_ms : 0);
}

static void teardown(struct consensus *c);

static void run_turn(struct consensus *c)
{
	if (c->in_turn || c->torn_down)
		return;
	c->in_turn = true;
	if (!c->closing && !c->had_fatal_error) {
		consensus_core_mark_durable(c->core, sw_mono_ms(),
					    c->disk != NULL ? consensus_disk_durable_seq(c->disk)
							    : 0);
		handle_events(c);
	}
	if (!c->closing && !c->had_fatal_error && !sw_list_is_empty(&c->pending) &&
	    sw_list_is_empty(&c->events))
		submit_pending(c);
	if (!c->closing && !c->had_fatal_error && consensus_core_next_tick(c->core) <= sw_mono_ms())
		consensus_core_tick(c->core, sw_mono_ms());
	if (!c->closing && !c->had_fatal_error)
		check_health(c);
	if (c->closing || c->had_fatal_error) {
		fail_requests(c, &c->pending, SW_ENOTLEADER);
		fail_requests(c, &c->in_flight, SW_EUNKNOWN);
		io_on_membership_change_done(c, SW_EUNKNOWN, 0);
		drop_events(c);
	} else if (!consensus_core_is_elected(c->core)) {
		fail_requests(c, &c->in_flight, SW_EUNKNOWN);
	}
	deliver_answers(c);
	c->in_turn = false;
	if (c->closing && !c->snapshot.running) {
		teardown(c);
		return;
	}
	if (!c->closing) {
		log_disk_health(c);
		arm_timer(c);
	}
}

static void consensus_on_timer(struct sw_timer *t)
{
	run_turn(container_of(t, struct consensus, timer));
}

static void consensus_on_turn_scheduled(struct sw_deferred *deferred)
{
	run_turn(container_of(deferred, struct consensus, next_turn));
}

static void consensus_on_disk_signal(uv_async_t *a)
{
	run_turn(container_of(a, struct consensus, disk_signal));
}

/* Runs on the disk thread. */
static void consensus_on_writes_durable(void *arg)
{
	uv_async_send(&((struct consensus *)arg)->disk_signal);
}

/* ---- lifecycle ---- */

int consensus_bootstrap(const char *dir, uint64_t raft_id, const char *address,
			struct sw_error *err)
{
	return consensus_disk_bootstrap(dir, raft_id, address, err);
}

static int open_core(struct consensus *c, struct sw_error *err)
{
	struct consensus_core_options o = {.raft_id = c->options.raft_id,
					   .address = c->address,
					   .seed = c->options.seed,
					   .heartbeat_ms = c->options.heartbeat_ms,
					   .election_timeout_ms = c->options.election_timeout_ms};
	struct consensus_disk_state state = {0};
	struct consensus_io io = io_callbacks;
	uint8_t *snapshot = NULL;
	char key_path[PATH_MAX];
	size_t snapshot_len = 0;
	int rc;

	rc = consensus_disk_open(c->options.dir, consensus_on_writes_durable, c, &c->disk, &state,
				 &snapshot, &snapshot_len, err);
	io.arg = c;
	if (rc == SW_ECORRUPT && c->options.tolerates_damage) {
		sw_err("the Raft log is damaged", SW_ERR(err));
		state.loss = PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED;
		return consensus_core_new(&o, &io, &state, sw_mono_ms(), &c->core, err);
	}
	if (rc != 0)
		return rc;
	snprintf(key_path, sizeof key_path, "%s/key", c->options.dir);
	rc = seal_load_key(key_path, /* create */ false, &c->seal, err);
	if (rc == 0 && state.snapshot.index > 0)
		rc = c->options.fsm.restore(c->options.fsm.arg, state.snapshot.index, snapshot,
					    snapshot_len, err);
	free(snapshot);
	if (rc == 0)
		rc = consensus_core_new(&o, &io, &state, sw_mono_ms(), &c->core, err);
	if (rc != 0)
		consensus_disk_state_fini(&state);
	return rc;
}

static void disk_signal_on_closed(uv_handle_t *h)
{
	struct consensus *c = container_of((uv_async_t *)h, struct consensus, disk_signal);

	sw_refcount_release(&c->refcount);
}

static void consensus_on_closed(struct sw_refcount *refcount)
{
	struct consensus *c = container_of(refcount, struct consensus, refcount);

	if (c->close_cb != NULL)
		c->close_cb(c->close_arg);
	free(c);
}

static void teardown(struct consensus *c)
{
	c->torn_down = true;
	if (c->disk != NULL) {
		/*
		 * The disk is closed first, because its thread may still be writing a received
		 * snapshot from memory that the core owns.
		 */
		consensus_disk_close(c->disk);
	}
	consensus_core_free(c->core);
	seal_free(c->seal);
	sw_timer_close(&c->timer);
	sw_deferred_close(&c->next_turn);
	uv_close((uv_handle_t *)&c->disk_signal, disk_signal_on_closed);
	sw_refcount_call_when_zero(&c->refcount, consensus_on_closed);
}

int consensus_open(uv_loop_t *loop, const struct consensus_options *o, struct consensus **ret,
		   struct sw_error *err)
{
	struct consensus *c = sw_new(struct consensus);
	int rc;

	c->loop = loop;
	c->options = *o;
	strncpy(c->address, o->address, sizeof c->address - 1);
	sw_list_init(&c->events);
	sw_list_init(&c->pending);
	sw_list_init(&c->in_flight);
	sw_list_init(&c->answered);
	sw_timer_init(&c->timer, loop, &c->refcount, consensus_on_timer);
	sw_deferred_init(&c->next_turn, loop, &c->refcount, consensus_on_turn_scheduled);
	SW_ASSERT(uv_async_init(loop, &c->disk_signal, consensus_on_disk_signal) == 0);
	sw_refcount_acquire(&c->refcount);
	rc = open_core(c, err);
	if (rc != 0) {
		teardown(c);
		return rc;
	}
	sw_timer_set(&c->timer, 0);
	*ret = c;
	return 0;
}

void consensus_close(struct consensus *c, void (*cb)(void *), void *arg)
{
	SW_ASSERT(!c->closing);
	c->closing = true;
	c->close_cb = cb;
	c->close_arg = arg;
	sw_deferred_schedule(&c->next_turn);
}

/* ---- requests and queries ---- */

static struct consensus_event *queue_event(struct consensus *c, enum event_kind kind,
					   uint64_t raft_id, const char *address, const uint8_t *p,
					   size_t n)
{
	struct consensus_event *e = sw_alloc(sizeof *e + n);

	e->kind = kind;
	e->raft_id = raft_id;
	e->data_len = n;
	if (address != NULL)
		strncpy(e->address, address, sizeof e->address - 1);
	if (n > 0)
		memcpy(e->data, p, n);
	c->inbound_bytes += n;
	sw_list_append(&c->events, &e->link);
	sw_deferred_schedule(&c->next_turn);
	return e;
}

void consensus_receive(struct consensus *c, uint64_t sender_id, const char *address,
		       const uint8_t *p, size_t n)
{
	/* Dropping a frame is safe, because the peer resends it. */
	if (c->closing || c->had_fatal_error ||
	    n > CONSENSUS_MAX_FRAME_BYTES + CONSENSUS_MAX_CONF_BYTES ||
	    c->inbound_bytes + n > MAX_INBOUND_BYTES)
		return;
	queue_event(c, EV_FRAME, sender_id, address, p, n);
}

void consensus_on_peer_lost(struct consensus *c, uint64_t raft_id)
{
	if (!c->closing && !c->had_fatal_error)
		queue_event(c, EV_PEER_LOST, raft_id, NULL, NULL, 0);
}

void consensus_on_membership_revoked(struct consensus *c)
{
	if (!c->closing && !c->had_fatal_error)
		queue_event(c, EV_MEMBERSHIP_REVOKED, 0, NULL, NULL, 0);
}

static void queue_request(struct consensus *c, struct consensus_entry *e, done_cb cb, void *arg)
{
	struct consensus_request *req = sw_new(struct consensus_request);

	*req = (struct consensus_request){.entry = e, .cb = cb, .arg = arg};
	sw_list_append(&c->pending, &req->link);
	c->n_unanswered++;
	sw_deferred_schedule(&c->next_turn);
}

static void refuse_request(struct consensus *c, done_cb cb, void *arg, int status)
{
	queue_answer(c, cb, arg, status);
	sw_deferred_schedule(&c->next_turn);
}

void consensus_propose(struct consensus *c, const uint8_t *p, size_t n, done_cb cb, void *arg)
{
	if (n > CONSENSUS_MAX_ENTRY_BYTES)
		refuse_request(c, cb, arg, SW_ETOOBIG);
	else if (c->n_unanswered >= MAX_UNANSWERED_REQUESTS)
		refuse_request(c, cb, arg, SW_EUNAVAIL);
	else
		queue_request(c, consensus_entry_new(0, CONSENSUS_COMMAND, p, n), cb, arg);
}

void consensus_barrier(struct consensus *c, done_cb cb, void *arg)
{
	if (c->n_unanswered >= MAX_UNANSWERED_REQUESTS)
		refuse_request(c, cb, arg, SW_EUNAVAIL);
	else
		queue_request(c, NULL, cb, arg);
}

static void queue_membership_change(struct consensus *c, enum event_kind kind, uint64_t raft_id,
				    const char *address, done_cb cb, void *arg)
{
	struct consensus_event *e;

	if (c->closing || c->had_fatal_error) {
		refuse_request(c, cb, arg, SW_ENOTLEADER);
		return;
	}
	e = queue_event(c, kind, raft_id, address, NULL, 0);
	e->cb = cb;
	e->arg = arg;
}

void consensus_add_member(struct consensus *c, uint64_t raft_id, const char *address, done_cb cb,
			  void *arg)
{
	queue_membership_change(c, EV_ADD_MEMBER, raft_id, address, cb, arg);
}

void consensus_remove_member(struct consensus *c, uint64_t raft_id, done_cb cb, void *arg)
{
	queue_membership_change(c, EV_REMOVE_MEMBER, raft_id, NULL, cb, arg);
}

void consensus_transfer_leadership(struct consensus *c)
{
	if (!c->closing && !c->had_fatal_error)
		queue_event(c, EV_TRANSFER_LEADERSHIP, 0, NULL, NULL, 0);
}

bool consensus_is_leader(const struct consensus *c)
{
	return !c->had_fatal_error && consensus_core_is_established_leader(c->core);
}

uint64_t consensus_leader_id(const struct consensus *c, const char **ret_address)
{
	return consensus_core_leader_id(c->core, ret_address);
}

int consensus_encrypt_key_file(struct consensus *c, struct sw_error *err)
{
	sw_autofree char *path = NULL;

	if (c->disk == NULL)
		return 0;
	path = sw_asprintf("%s/key", consensus_disk_dir(c->disk));
	return keyfile_encrypt(path, 0600, err);
}

bool consensus_has_disk_error(const struct consensus *c)
{
	return c->disk_failing;
}

Pb__ManagerFault consensus_own_fault(const struct consensus *c)
{
	return consensus_core_own_fault(c->core);
}

uint64_t consensus_applied_index(const struct consensus *c)
{
	return consensus_core_applied_index(c->core);
}

void consensus_for_each_unapplied(const struct consensus *c,
				  void (*on_entry)(void *arg, uint64_t index, const uint8_t *data,
						   size_t n),
				  void *arg)
{
	for (uint64_t i = consensus_core_applied_index(c->core) + 1;
	     i <= consensus_core_last_index(c->core); i++) {
		const struct consensus_entry *e = consensus_core_entry(c->core, i);

		if (e != NULL && e->type == CONSENSUS_COMMAND)
			on_entry(arg, i, e->data, e->len);
	}
}

void consensus_last_entry(const struct consensus *c, uint64_t *ret_term, uint64_t *ret_index)
{
	*ret_index = consensus_core_last_index(c->core);
	*ret_term = consensus_core_last_term(c->core);
}

size_t consensus_count_unanswered(const struct consensus *c)
{
	return c->n_unanswered;
}

uint64_t consensus_configuration_index(const struct consensus *c)
{
	return consensus_core_applied_conf_index(c->core);
}

size_t consensus_members(const struct consensus *c, struct consensus_member *out, size_t cap)
{
	return consensus_core_members(c->core, out, cap);
}
