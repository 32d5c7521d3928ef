/*
 * A mock of manager/consensus, controlled by commands in the test's script (its "transcript").
 * Proposals and barriers normally succeed at once. Once the script has run "hold", each of them
 * stays pending until the script runs "commit". Membership changes always wait for "commit".
 */
#include "base/assert.h"
#include "base/fs.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/consensus.h"
#include "tests/lib/mock.h"
#include "tests/lib/transcript.h"

#include <inttypes.h>
#include <stdio.h>

enum { RAFT_TERM = 4 };

typedef void (*request_cb)(void *arg, int status, uint64_t index);

struct request {
	struct sw_list link;
	uint8_t *entry; /* NULL unless this is a proposal */
	size_t size;
	int status;
	request_cb cb;
	void *arg;
};

/* The consensus layer's state. `options.fsm` holds the callbacks of the manager's state machine. */
static struct consensus {
	struct consensus_options options;
	struct consensus_member members[32];
	size_t n_members;
	uint64_t applied_index;
	uint64_t configuration_index, leader_id;
	struct sw_list pending; /* requests that wait for "commit" */
	bool holding_requests, has_disk_error;
} raft;

struct sw_buf mock_raft_last_snapshot = SW_BUF_INIT(4 << 20);
static uint64_t snapshot_index;

/* ---- snapshots ---- */

static void save_snapshot(const struct consensus_fsm *fsm, uint64_t index)
{
	static uint8_t chunk[256 << 10];
	void *snapshot = fsm->snapshot_begin(fsm->arg);

	sw_buf_reset(&mock_raft_last_snapshot);
	for (size_t n; (n = fsm->snapshot_next(snapshot, chunk, sizeof chunk)) > 0;)
		sw_buf_add(&mock_raft_last_snapshot, chunk, n);
	fsm->snapshot_end(snapshot);
	snapshot_index = index;
}

static void load_snapshot(const struct consensus_fsm *fsm)
{
	SW_ASSERT(fsm->restore(fsm->arg, snapshot_index, (uint8_t *)mock_raft_last_snapshot.data,
			       mock_raft_last_snapshot.len, NULL) == 0);
}

void mock_raft_take_snapshot(char *args)
{
	save_snapshot(&raft.options.fsm, raft.applied_index);
}

void mock_raft_install_snapshot(char *args)
{
	load_snapshot(&raft.options.fsm);
}

/* ---- lifecycle ---- */

int consensus_bootstrap(const char *dir, uint64_t raft_id, const char *address,
			struct sw_error *err)
{
	mock_print("raft: start a new group as %" PRIu64 " at %s in %s", raft_id, address, dir);
	SW_ASSERT(!sw_path_exists(dir));
	return sw_mkdir_p(dir, 0700, err);
}

int consensus_bootstrap_from_state(const char *dir, uint64_t raft_id, const char *address,
				   uint64_t index, uint64_t term, const struct consensus_fsm *fsm,
				   void (*on_new_group)(void *arg, uint64_t index),
				   struct sw_error *err)
{
	mock_print("raft: continue from entry %" PRIu64 " of term %" PRIu64, index, term);
	on_new_group(fsm->arg, index + 1);
	save_snapshot(fsm, index + 1);
	return consensus_bootstrap(dir, raft_id, address, err);
}

int consensus_recover(const char *dir, uint64_t raft_id, const char *address,
		      const struct consensus_fsm *fsm,
		      void (*on_new_group)(void *arg, uint64_t index), struct sw_error *err)
{
	mock_print("raft: recover as %" PRIu64 " at %s", raft_id, address);
	load_snapshot(fsm);
	on_new_group(fsm->arg, snapshot_index + 1);
	save_snapshot(fsm, snapshot_index + 1);
	return 0;
}

int consensus_open(uv_loop_t *loop, const struct consensus_options *options, struct consensus **ret,
		   struct sw_error *err)
{
	mock_print("raft: start as %" PRIu64 " at %s", options->raft_id, options->address);
	raft = (struct consensus){.options = *options};
	sw_list_init(&raft.pending);
	if (mock_raft_last_snapshot.len > 0) {
		load_snapshot(&options->fsm);
		raft.applied_index = snapshot_index;
	}
	*ret = &raft;
	return 0;
}

void consensus_close(struct consensus *c, void (*cb)(void *), void *arg)
{
	mock_raft_fail_pending_requests();
	mock_loop_defer(cb, arg);
}

int consensus_encrypt_key_file(struct consensus *c, struct sw_error *err)
{
	mock_print("raft: encrypt the key file");
	return 0;
}

void mock_raft_report_fatal_error(char *args)
{
	struct sw_error reason = mock_parse_error(args);

	raft.options.fsm.on_fatal(raft.options.fsm.arg, &reason);
}

/* ---- the log ---- */

void mock_raft_apply(const uint8_t *entry, size_t n)
{
	raft.options.fsm.apply(raft.options.fsm.arg, ++raft.applied_index, entry, n);
}

static void complete_request(void *arg)
{
	struct request *r = arg;

	if (r->status == 0 && r->entry != NULL)
		mock_raft_apply(r->entry, r->size);
	r->cb(r->arg, r->status, raft.applied_index);
	free(r->entry);
	free(r);
}

/* Creates a request. It succeeds at once, unless `wait_for_commit` is set. */
static struct request *request_new(bool wait_for_commit, request_cb cb, void *arg)
{
	struct request *r = sw_new(struct request);

	*r = (struct request){.cb = cb, .arg = arg};
	if (wait_for_commit)
		sw_list_append(&raft.pending, &r->link);
	else
		mock_loop_defer(complete_request, r);
	return r;
}

static void finish_oldest_request(int status)
{
	struct sw_list *l = sw_list_pop(&raft.pending);
	struct request *r;

	SW_ASSERT(l != NULL);
	r = sw_list_entry(l, struct request, link);
	r->status = status;
	mock_loop_defer(complete_request, r);
}

void consensus_propose(struct consensus *c, const uint8_t *p, size_t n, request_cb cb, void *arg)
{
	struct request *r = request_new(c->holding_requests, cb, arg);

	if (c->holding_requests)
		mock_print("raft: proposal");
	r->entry = sw_memdup(p, n);
	r->size = n;
}

void consensus_barrier(struct consensus *c, request_cb cb, void *arg)
{
	mock_print("raft: barrier");
	request_new(c->holding_requests, cb, arg);
}

void mock_raft_hold_requests(char *args)
{
	raft.holding_requests = !sw_streq(args, "off");
}

void mock_raft_commit(char *args)
{
	finish_oldest_request(mock_parse_error(args).code);
}

void mock_raft_fail_pending_requests(void)
{
	while (!sw_list_is_empty(&raft.pending))
		finish_oldest_request(SW_EUNKNOWN);
}

uint64_t consensus_applied_index(const struct consensus *c)
{
	return c->applied_index;
}

void consensus_last_entry(const struct consensus *c, uint64_t *ret_term, uint64_t *ret_index)
{
	*ret_term = RAFT_TERM;
	*ret_index = c->applied_index;
	sw_list_each (l, &c->pending)
		++*ret_index;
}

void consensus_for_each_unapplied(const struct consensus *c,
				  void (*on_entry)(void *arg, uint64_t index, const uint8_t *data,
						   size_t n),
				  void *arg)
{
}

bool consensus_has_disk_error(const struct consensus *c)
{
	return c->has_disk_error;
}

Pb__ManagerFault consensus_own_fault(const struct consensus *c)
{
	for (size_t i = 0; i < c->n_members; i++)
		if (c->members[i].self)
			return c->members[i].fault;
	return PB__MANAGER_FAULT__MANAGER_OK;
}

void mock_raft_break_disk(char *args)
{
	raft.has_disk_error = true;
}

/* ---- members ---- */

/*
 * Replaces the members. Each word of `args` is "ID[,leader][,lost][,behind][,standby][,moved]". A
 * member is "lost" if it is unreachable, and "behind" if its log is out of date. A "standby" does
 * not vote, and a "moved" member has a new address. A word may also have ",rebuild" if the member may be
 * rebuilt, and end with "=NUMBER", which is a ManagerFault.
 */
void mock_raft_set_members(char *args)
{
	raft.n_members = raft.leader_id = 0;
	for (const char *word; *(word = transcript_next_word(&args)) != 0;) {
		struct consensus_member *m = &raft.members[raft.n_members++];

		m->raft_id = strtoull(word, NULL, 10);
		m->self = m->raft_id == raft.options.raft_id;
		m->leader = strstr(word, "leader") != NULL;
		m->voter = strstr(word, "standby") == NULL;
		m->reachable = strstr(word, "lost") == NULL;
		m->answers_probes = m->reachable && !m->self;
		m->may_be_rebuilt = strstr(word, "rebuild") != NULL;
		m->fault = (Pb__ManagerFault)atoi((strchr(word, '=') ?: "=0") + 1);
		m->caught_up = strstr(word, "behind") == NULL;
		snprintf(m->address, sizeof m->address, "m%" PRIu64 ":%d", m->raft_id,
			 strstr(word, "moved") != NULL ? 2 : 1);
		if (m->leader)
			raft.leader_id = m->raft_id;
	}
	raft.configuration_index = ++raft.applied_index;
	raft.options.fsm.on_members_changed(raft.options.fsm.arg);
}

void mock_raft_announce_leader(char *args)
{
	raft.options.fsm.on_leader_changed(raft.options.fsm.arg, consensus_is_leader(&raft),
					   raft.leader_id);
}

bool consensus_is_leader(const struct consensus *c)
{
	return c->leader_id == c->options.raft_id;
}

uint64_t consensus_leader_id(const struct consensus *c, const char **ret_address)
{
	return c->leader_id;
}

size_t consensus_members(const struct consensus *c, struct consensus_member *out, size_t cap)
{
	SW_ASSERT(c->n_members <= cap);
	memcpy(out, c->members, c->n_members * sizeof *out);
	return c->n_members;
}

/* Returns the log index of the latest membership change. */
uint64_t consensus_configuration_index(const struct consensus *c)
{
	return c->configuration_index;
}

void consensus_add_member(struct consensus *c, uint64_t raft_id, const char *address, request_cb cb,
			  void *arg)
{
	mock_print("raft: add %" PRIu64 " at %s", raft_id, address);
	request_new(/* wait_for_commit */ true, cb, arg);
}

void consensus_remove_member(struct consensus *c, uint64_t raft_id, request_cb cb, void *arg)
{
	mock_print("raft: remove %" PRIu64, raft_id);
	request_new(/* wait_for_commit */ true, cb, arg);
}

void consensus_transfer_leadership(struct consensus *c)
{
	mock_print("raft: transfer leadership");
}

void consensus_receive(struct consensus *c, uint64_t from_id, const char *address, const uint8_t *p,
		       size_t n)
{
	mock_print("raft: receive \"%.*s\" from %" PRIu64 " at %s", (int)n, (const char *)p,
		   from_id, address);
}

void consensus_on_peer_lost(struct consensus *c, uint64_t raft_id)
{
	mock_print("raft: lost contact with peer %" PRIu64, raft_id);
}

void consensus_on_membership_revoked(struct consensus *c)
{
	mock_print("raft: we are no longer a member");
}

void mock_raft_send_frame(char *args)
{
	const struct consensus_transport *t = &raft.options.transport;
	uint64_t raft_id = strtoull(transcript_next_word(&args), NULL, 10);

	if (!t->send(t->arg, raft_id, args, (const uint8_t *)"ping", 4))
		mock_print("raft: the frame was not sent");
}
