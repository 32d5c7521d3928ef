/*
 * Simulates a database with two volumes that is moved, mirrored, backed up, promoted and restored.
 * The store, the leader, the assigner and the nodes' plans are real. Agents and leaders restart, nodes
 * are cut off or lose their disks, and a pass may lose against a request. Kept data is put back, a
 * one-off task mounts a stranger's volume too. At the end the managers go back to older state, and
 * then the primary's disk does.
 *
 * Each write makes a new version, whose parent is the one that it changed. A copy is one version.
 * The members are a node's first two shares, and the first also has the duty for the group.
 */
#include "agent/volume/data/serials.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/dispatch/assigner.h"
#include "manager/leader/leader.h"
#include "manager/volumes/requests.h"
#include "proto/data/held_data.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "tests/lib/assignments.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/project_nodes.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>

enum { N_MEMBERS = 2, N_TICKS = 2000, N_CALM_TICKS = 300, TICK_MS = 200 };
enum { VERSIONS_MAX = 40000, EPOCHS_MAX = 400, ALL_KEPT_MAX = 4000 };
enum { NAMED_KEPT_MAX = 6 }; /* a node names only its first few */
enum { COPY_SIZE = offsetof(struct share, saved) };

static struct world {
	struct node nodes[N_NODES];
	uint64_t described
		[N_NODES]; /* a hash of the inventory that the leader has been sent, or 0 */
	unsigned parents[VERSIONS_MAX], n_versions, backup;
	unsigned kept[N_MEMBERS][ALL_KEPT_MAX], n_kept[N_MEMBERS]; /* with those on lost disks */
	struct epoch {
		uint64_t writer_id;
		unsigned last_version;
		bool began_with_move;
	} epochs[EPOCHS_MAX];
	unsigned n_moves, n_breaks, n_put_back, n_adopted;
	bool has_gone_back;
	unsigned must_include; /* once the managers are restored: the last write before that */
} w;

static const Pb__VolumeGroup *stored_group(void)
{
	return (const Pb__VolumeGroup *)store_next_after(sim.store, PB__KIND__KIND_VOLUME_GROUP, 0);
}

static bool includes(unsigned version, unsigned ancestor)
{
	while (version > ancestor)
		version = w.parents[version];
	return version == ancestor;
}

/* ---- the managers ---- */

static void note_epoch(void *arg, const struct store_change *c, uint64_t index)
{
	const Pb__VolumeGroup *old = (const Pb__VolumeGroup *)c->old,
			      *g = (const Pb__VolumeGroup *)c->new;
	uint64_t epoch;

	(void)arg, (void)index;
	/* Invariant 8: what a one-off task mounts is never changed along with the database. */
	REQUIRE(c->kind != PB__KIND__KIND_VOLUME_GROUP || g == NULL ||
		group_find_member(g, "stranger") == NULL);
	if (c->kind != PB__KIND__KIND_VOLUME_GROUP || old == NULL || g == NULL ||
	    (epoch = g->members[0]->epoch) == old->members[0]->epoch)
		return;
	REQUIRE(epoch < EPOCHS_MAX && epoch > old->members[0]->epoch);
	REQUIRE(epoch == old->members[0]->epoch + 1 || w.must_include != 0);
	w.epochs[epoch].began_with_move = old->state == PB__GROUP_STATE__GROUP_CLOSING;
	++*(w.epochs[epoch].began_with_move ? &w.n_moves : &w.n_breaks);
}

static void make_request(int kind)
{
	char name[] = {'n', (char)('1' + below(N_NODES)), 0};
	const char *volume = below(2) ? "a" : "b", *node = below(2) ? name : "";

	if (kind != REQUEST_RESTORE || w.backup != 0)
		operator_request(kind, volume, node);
}

static Pb__NodeDescription *describe(const struct node *n)
{
	sw_autofree char *text =
		sw_asprintf("hostname: \"n%u\" address: \"192.0.2.%u\" format_version: %u "
			    "resources { nano_cpus: "
			    "1000000000 memory: 1000000000 } data { is_complete: true }",
			    (unsigned)n->id, (unsigned)n->id, newest_supported_format);
	Pb__NodeDescription *d = msg_text_read(&pb__node_description__descriptor, text);

	for (size_t i = 0; i < N_MEMBERS; i++) {
		const struct share *c = &n->shares[i];
		Pb__HeldData item = PB__HELD_DATA__INIT;

		for (const struct kept *k = c->kept; k < c->kept + NAMED_KEPT_MAX; k++) {
			item.key = held_data_key(k->name);
			if (*k->name != 0)
				msg_add(&d->data->items, &d->data->n_items, msg_clone(&item.base));
		}
		item.key = held_data_key(i == 0 ? "a" : "b");
		item.is_empty = c->data.write == 0;
		item.lineage = c->stamp_lineage;
		item.epoch = c->stamp_epoch;
		if (c->has_data)
			msg_add(&d->data->items, &d->data->n_items, msg_clone(&item.base));
	}
	return d;
}

/* The operator puts back a pair of kept copies that belong together, and that `volume ls` shows. */
static void put_back(const struct node *n)
{
	int k = below(NAMED_KEPT_MAX);
	const struct kept *a = &n->shares[0].kept[k], *b = &n->shares[1].kept[k];
	sw_automsg Pb__NodeDescription *d = describe(n);

	if (*a->name != 0 && sw_streq(a->name + 1, b->name + 1) && a->data.write == b->data.write &&
	    msg_equal(&d->base, &store_node(sim.store, n->id)->description->base))
		w.n_put_back += operator_adopt("a", d->hostname, a->name);
}

static void run_passes(bool has_faults)
{
	for (int i = 0; i < 3; i++) {
		struct store_tx *tx = leader_compute_pass(sim.leader, sim.now_ms, sim.mono_ms);

		REQUIRE(leader_last_rule_violation(sim.leader) == NULL);
		if (tx == NULL)
			continue;
		if (has_faults && stored_group() != NULL && below(60) == 0)
			make_request(below(9));
		leader_finish_pass(sim.leader, managers_commit(tx));
	}
}

/* ---- a node's disk ---- */

/* Invariant 5: no write is destroyed unless another copy has it. */
static void destroy(size_t m, unsigned *version)
{
	unsigned victim = *version;
	bool is_safe = victim == 0;

	*version = 0;
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		is_safe |= includes(n->shares[m].data.write, victim) ||
			   includes(n->shares[m].incoming.data.write, victim) ||
			   (n->shares[m].mirror.state.instant_ms != 0 &&
			    includes(n->shares[m].mirror.data.write, victim));
	for (unsigned i = 0; !is_safe && i < w.n_kept[m]; i++)
		is_safe = includes(w.kept[m][i], victim);
	REQUIRE(is_safe);
}

static void keep(size_t m, unsigned version)
{
	REQUIRE(w.n_kept[m] < ALL_KEPT_MAX);
	w.kept[m][w.n_kept[m]++] = version;
}

static void name_kept(struct share *c, size_t m)
{
	struct kept *k = share_find_kept(c, "");
	struct kept named = {.data = c->data};

	snprintf(named.name, sizeof named.name, "%c.kept-%" PRIu64, "ab"[m], c -> stamp_epoch);
	if (k != NULL && k < c->kept + NAMED_KEPT_MAX && c->data.write != 0 &&
	    share_find_kept(c, named.name) == NULL)
		*k = named;
}

static void check_step(struct node *n, size_t i, enum plan_step step)
{
	struct share *c = &n->shares[i];
	bool adopts_side = step == PLAN_ADOPT_MIRROR || step == PLAN_ADOPT_RESTORED;

	if (step == PLAN_CLEAR || step == PLAN_KEEP) {
		keep(i, c->data.write);
		name_kept(c, i);
	} else if (step == PLAN_KEEP_MIRROR) {
		keep(i, c->mirror.data.write);
	} else if (step == PLAN_DELETE_MIRROR && c->mirror.state.instant_ms != 0) {
		destroy(i, &c->mirror.data.write);
	}
	node_take_step(n, 0, (int)i, step);
	if (adopts_side || step == PLAN_ADOPT_KEPT || (step == PLAN_STAMP && c->has_data))
		w.epochs[c->stamp_epoch].last_version = c->data.write;
	/* Invariant 3: a move loses no write. */
	REQUIRE(!adopts_side || !w.epochs[c->stamp_epoch].began_with_move ||
		c->data.write == w.epochs[c->stamp_epoch - 1].last_version);
}

/* The result points into the copy, and is valid until the next call. */
static Pb__CopyState *stamp_of(struct share *c)
{
	static Pb__SentUpdate *sent[N_NODES];
	static Pb__CopyState stamp;

	for (size_t i = 0; i < N_NODES; i++) {
		sent[i] = &c->sent[i];
		sent[i]->node_id = i + 1;
	}
	stamp = (Pb__CopyState){.lineage = c->stamp_lineage,
				.epoch = c->stamp_epoch,
				.sent = sent,
				.n_sent = N_NODES};
	return &stamp;
}

/* The request with which the node would ask for an update. */
static Pb__UpdatePart *describe_positions(const struct node *n)
{
	Pb__UpdatePart *request = msg_new(&pb__update_part__descriptor);

	for (size_t i = 0; i < N_MEMBERS; i++) {
		const struct side_copy *s = &n->shares[i].mirror.state;
		const Pb__CopyState state = {.lineage = s->lineage,
					     .epoch = s->epoch,
					     .instant_ms = s->instant_ms,
					     .serial = s->serial};

		serials_add_position(&state, &request->positions, &request->n_positions);
	}
	return request;
}

/* ---- a node's agent ---- */

static void set_group(struct node *n, const Pb__VolumeGroup *g)
{
	bool is_new = n->shares->group == NULL || g == NULL ||
		      n->shares->group->transition != g->transition;

	for (size_t i = 0; !is_new && g->primary_id == n->id && i < g->n_mirrors; i++)
		is_new = !n->shares->followers[g->mirrors[i]->node_id - 1] &&
			 serials_has_advanced(n->shares->group, g->mirrors[i]);
	msg_free((ProtobufCMessage *)n->shares->group);
	n->shares->group = g != NULL ? msg_clone_of(Pb__VolumeGroup, g) : NULL;
	if (!is_new)
		return;
	n->shares->report = (Pb__VolumeReport)PB__VOLUME_REPORT__INIT;
	n->shares[0].incoming = n->shares[1].incoming = (struct side){0};
}

static bool is_in_place(const struct node *n, size_t i)
{
	return n->shares[i].has_data &&
	       n->shares[i].stamp_lineage == n->shares->group->members[i]->lineage &&
	       n->shares[i].stamp_epoch == n->shares->group->members[i]->epoch;
}

/* Takes one step, so that a crash can come between any two. */
static void settle(struct node *n)
{
	msg_free((ProtobufCMessage *)n->shares->saved);
	n->shares->saved = msg_clone_of(Pb__VolumeGroup, n->shares->group);
	for (size_t i = 0; i < N_MEMBERS; i++) {
		struct share *c = &n->shares[i];
		const struct copy_facts facts = share_describe(c, n->shares->group->members[i]);
		enum plan_step step = plan_next_step(n->shares->group, n->shares->group->members[i],
						     n->id, &facts);

		REQUIRE(step != PLAN_CREATE && (step != PLAN_NEWER || w.must_include != 0));
		n->shares->report.ahead_id = 0;
		if (step == PLAN_DONE && n->shares->group->primary_id == n->id &&
		    n->shares->group->members[i]->is_established)
			n->shares->report.ahead_id =
				serials_find_mirror_ahead(n->shares->group, stamp_of(c));
		REQUIRE(n->shares->report.ahead_id == 0 || w.has_gone_back); /* no false alarm */
		if (n->shares->report.ahead_id != 0)
			step = PLAN_MISSING;
		if (step == PLAN_DONE)
			continue;
		n->shares->report.is_settled = false;
		if (step == PLAN_NEWER)
			n->shares->report.newer_epoch =
				plan_newest_epoch(n->shares->group->members[i], &facts);
		if (step == PLAN_MISSING || step == PLAN_NEWER)
			n->shares->report.problem = "missing";
		else
			check_step(n, i, step);
		return;
	}
	n->shares->report.is_settled = true;
	n->shares->report.problem = "";
}

static bool has_writer(const struct node *n)
{
	for (size_t i = 0; i < n->n_tasks; i++)
		if (n->tasks[i].state == PB__TASK_STATE__TASK_RUNNING)
			return true;
	return false;
}

/* Reads what the source would send now, if it agrees to. */
static void begin_update(struct node *n, struct node *source, bool is_restore)
{
	const Pb__VolumeGroup *g = source->shares->group;
	sw_automsg Pb__UpdatePart *request = describe_positions(n);
	bool is_live = n->id == group_target_id(n->shares->group) && !is_restore &&
		       n->shares->group->state == PB__GROUP_STATE__GROUP_COPYING &&
		       !(group_mirror_is_protected(n->shares->group, n->id) &&
			 n->shares[0].mirror.state.instant_ms != 0);

	if (!node_is_connected(source) || g == NULL ||
	    g->transition != n->shares->group->transition ||
	    group_source_for(g, n->id) != source->id ||
	    (!is_restore && !source->shares->report.is_settled) ||
	    (g->state == PB__GROUP_STATE__GROUP_CLOSING && has_writer(source)))
		return;
	for (size_t i = 0; i < N_MEMBERS; i++)
		if (!is_restore && (!is_in_place(source, i) ||
				    serials_is_ahead(stamp_of(&source->shares[i]), n->id,
						     request->positions, request->n_positions))) {
			source->shares->report.is_settled = false;
			return;
		}
	source->shares->followers[n->id - 1] |= !is_restore;
	for (size_t i = 0; i < N_MEMBERS; i++) {
		struct side *side = is_restore ? &n->shares[i].restored : &n->shares[i].mirror;
		unsigned version =
			is_restore ? source->shares->unpacked.write : source->shares[i].data.write;

		n->shares[i].incoming =
			(struct side){{true, g->members[i]->lineage, g->members[i]->epoch,
				       is_live ? 0 : sim.now_ms},
				      {is_live && below(2) ? w.parents[version] : version},
				      g->transition};
		if (!is_restore) {
			Pb__CopyState *stamp = stamp_of(&source->shares[i]);

			serials_note_update(stamp, n->id, n->shares[i].incoming.data.write,
					    sim.now_ms);
			n->shares[i].incoming.state.serial = serials_last_sent(stamp, n->id);
		}
		if (is_restore || !group_mirror_is_protected(n->shares->group, n->id) ||
		    side->state.instant_ms == 0) {
			if (!is_restore && side->state.instant_ms != 0)
				destroy(i, &side->data.write);
			*side = (struct side){.state.exists = true}; /* it is written to directly */
		}
	}
}

static void finish_update(struct node *n, bool is_restore)
{
	for (size_t i = 0; i < N_MEMBERS; i++) {
		struct side *side = is_restore ? &n->shares[i].restored : &n->shares[i].mirror;

		REQUIRE(side->state.epoch <= n->shares[i].incoming.state.epoch);
		destroy(i, &side->data.write);
		*side = n->shares[i].incoming;
		n->shares[i].incoming = (struct side){0};
	}
}

static void work(struct node *n)
{
	const Pb__VolumeGroup *g = n->shares->group;
	uint64_t source_id = group_source_for(g, n->id);
	bool is_step = group_target_id(g) == n->id, is_restore = is_step && group_is_restoring(g);
	const Pb__GroupBackup *b = group_backup(g);
	bool is_backup = n->shares->has_target && b->is_running && b->run != n->shares->outcome.run;

	if (g->state == PB__GROUP_STATE__GROUP_UNPACKING && g->operation->unpacker_id == n->id &&
	    n->shares->has_target) {
		n->shares->unpacked.write = w.backup;
		n->shares->report.step_is_done = true;
	} else if (is_step &&
		   (is_restore ? n->shares[0].restored : n->shares[0].mirror).transition ==
			   g->transition &&
		   source_id != 0) {
		n->shares->report.step_is_done = true;
	} else if (n->shares[0].incoming.state.exists) {
		finish_update(n, is_restore);
		if (is_backup && !is_step) {
			w.backup = n->shares[0].mirror.data.write;
			n->shares->outcome.run = b->run;
			n->shares->outcome.instant_ms = n->shares[0].mirror.state.instant_ms;
		}
	} else if (source_id != 0 && (is_step || is_backup ||
				      (group_find_mirror(g, n->id)->is_standby && below(4) == 0))) {
		begin_update(n, &w.nodes[source_id - 1], is_restore);
	}
}

static void report(struct node *n)
{
	const struct side *a = &n->shares[0].mirror, *b = &n->shares[1].mirror;
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_automsg Pb__UpdatePart *request = describe_positions(n);

	n->shares->report.positions = request->positions;
	n->shares->report.n_positions = request->n_positions;
	n->shares->report.node_id = n->id;
	n->shares->report.group_id = n->shares->group->id;
	n->shares->report.transition = n->shares->group->transition;
	plan_describe_instant(n->shares->group, n->id,
			      (const int64_t[]){a->state.instant_ms, b->state.instant_ms},
			      &n->shares->report);
	n->shares->report.backup = &n->shares->outcome;
	REQUIRE(n->shares->report.instant_ms == 0 ||
		a->data.write == b->data.write); /* invariant 3 */
	volumes_apply_report(tx, &n->shares->report);
	REQUIRE(managers_commit(tx) == 0);
	/* Invariant 9: a mirror that the managers offer for a promotion can be promoted. */
	if (stored_group() != NULL && stored_group()->transition == n->shares->group->transition &&
	    n->shares->report.is_settled && group_find_mirror(stored_group(), n->id) != NULL &&
	    group_find_mirror(stored_group(), n->id)->instant_ms != 0)
		REQUIRE(a->state.instant_ms != 0 && a->data.write == b->data.write);
}

/* ---- a node's tasks ---- */

static bool may_start(struct node *n)
{
	for (size_t i = 0; n->shares->group != NULL && i < N_MEMBERS; i++) {
		enum plan_access access =
			plan_access(n->shares->group, n->shares->group->members[i], n->id);

		if (access == ACCESS_IF_SETTLED && !is_in_place(n, i))
			n->shares->report.is_settled = false;
		if (access != ACCESS_GRANTED &&
		    (access != ACCESS_IF_SETTLED || !n->shares->report.is_settled))
			return false;
	}
	return !has_writer(n);
}

/* A task whose data has been put aside goes on writing there until it stops, which harms nothing. */
void duties_let_task_write(struct node *n, const struct task *t)
{
	struct share *c = n->shares;
	struct epoch *epoch = &w.epochs[c->stamp_epoch ?: 1];

	if (below(2) != 0)
		return;
	if (t->has_lost_volume) {
		REQUIRE(store_task(sim.store, t->id) == NULL ||
			store_task(sim.store, t->id)->desired > PB__TASK_STATE__TASK_RUNNING);
		return;
	}
	REQUIRE(c[0].has_data && c[1].has_data && c[0].data.write == c[1].data.write);
	REQUIRE(epoch->writer_id == 0 || epoch->writer_id == n->id); /* invariant 1 */
	REQUIRE(c->data.write == epoch->last_version);
	REQUIRE(!epoch[1].began_with_move); /* invariant 2 */
	REQUIRE(w.n_versions + 1 < VERSIONS_MAX);
	w.parents[++w.n_versions] = c->data.write;
	epoch->last_version = c[0].data.write = c[1].data.write = w.n_versions;
	epoch->writer_id = n->id;
}

/* Invariant 7: the disks outrank the records. */
static void check_start(const struct node *n)
{
	for (const struct node *other = w.nodes; other < w.nodes + N_NODES; other++) {
		bool is_ready =
			store_node(sim.store, other->id)->state == PB__NODE_STATE__NODE_READY;

		REQUIRE(n->shares[0].has_data || !is_ready || other->shares[0].data.write == 0);
	}
	REQUIRE(w.must_include == 0 || includes(n->shares[0].data.write, w.must_include));
}

bool duties_admit_task(struct node *n, struct task *t)
{
	(void)t;
	if (!may_start(n))
		return false;
	check_start(n);
	n->shares[0].has_data = n->shares[1].has_data = true;
	return true;
}

/* ---- a node's session ---- */

void duties_apply(struct node *n, const Pb__Assignments *m)
{
	if (m->n_removed_duties > 0 || (m->snapshot && m->n_duties == 0)) {
		set_group(n, NULL);
		msg_free((ProtobufCMessage *)take_ptr(&n->shares->saved));
	}
	for (size_t i = 0; i < m->n_duties; i++) {
		/* Invariant 7. */
		REQUIRE(group_involves_node(m->duties[i]->group, n->id) &&
			(m->duties[i]->target == NULL || n->id == MANAGER_ID));
		n->shares->has_target = m->duties[i]->target != NULL;
		set_group(n, m->duties[i]->group);
	}
}

/* A change reaches the managers a little later, but always with the first message of a session. */
void duties_send_description(struct node *n)
{
	uint64_t *described = &w.described[n->id - 1];

	if (!node_is_connected(n)) {
		*described = 0;
		return;
	}
	sw_automsg Pb__NodeDescription *d = describe(n);
	sw_autofree uint8_t *packed = NULL;
	size_t len = msg_pack(&d->base, &packed);

	if (*described != 0 && (*described == sw_hash(packed, len) || below(2) == 0))
		return;
	*described = sw_hash(packed, len);
	leader_record_description(sim.leader, n->id, d);
}

void duties_run(struct node *n)
{
	if (node_has_agent(n) && n->shares->group != NULL && !n->shares->report.is_settled &&
	    below(4) != 0)
		settle(n);
	else if (node_is_connected(n) && n->shares->group != NULL &&
		 (n->shares->report.is_settled ||
		  (*n->shares->report.problem != 0 && group_is_restoring(n->shares->group))))
		work(n);
	if (node_is_connected(n) && n->shares->group != NULL &&
	    (n->shares->report.is_settled || *n->shares->report.problem != 0) && below(2) == 0)
		report(n);
}

/* ---- faults ---- */

void node_restart_agent(struct node *n, int ticks)
{
	n->agent_ticks = ticks;
	n->shares->has_target = false;
	memset(n->shares->followers, 0, sizeof n->shares->followers);
	n->shares->outcome = (Pb__GroupBackup)PB__GROUP_BACKUP__INIT;
	set_group(n, NULL);
	set_group(n, n->shares->saved);
}

static void reboot(struct node *n, bool loses_disk)
{
	node_reboot(n, 2 + below(60));
	for (size_t i = 0; loses_disk && i < N_MEMBERS; i++) {
		keep(i, n->shares[i].data.write);
		keep(i, n->shares[i].mirror.data.write);
		memset(&n->shares[i], 0, COPY_SIZE);
	}
}

static void inject_fault(void)
{
	struct node *n = &w.nodes[below(N_NODES)];
	int kind = below(400);

	if (kind < 14) {
		make_request(below(9));
	} else if (kind < 19) {
		node_restart_agent(n, 1 + (below(3) == 0 ? below(40) : 0));
	} else if (kind < 21) {
		n->cut_ticks = 1 + below(60);
	} else if (kind < 23) {
		/* Until the volumes have their first stamp, nothing can tell that a disk is new. */
		reboot(n, below(5) == 0 && stored_group()->members[0]->epoch > 1);
	} else if (kind < 25) {
		leader_end_term(sim.leader);
		leader_begin_term(sim.leader, sim.mono_ms);
		memset(w.described, 0, sizeof w.described);
	} else if (kind < 26) {
		sim.now_ms += 25 * 3600 * 1000;
	} else if (kind < 32) {
		put_back(n);
	}
}

/* ---- the run ---- */

#define ONE_OFF_TASK                                                                          \
	"task { container { image: \"du\" mounts { type: MOUNT_VOLUME source: \"a\" target: " \
	"\"/a\" } mounts { type: MOUNT_VOLUME source: \"stranger\" target: \"/b\" } } }"

static void create_cluster(void)
{
#define TASK                                                                                  \
	"task { container { image: \"db\" mounts { type: MOUNT_VOLUME source: \"a\" target: " \
	"\"/a\" } mounts { type: MOUNT_VOLUME source: \"b\" target: \"/b\" } } }"
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	managers_create_cluster(tx);
	for (unsigned id = 1; id <= N_NODES; id++) {
		w.nodes[id - 1].id = id;
		node_restart_agent(&w.nodes[id - 1], 1);
	}
	managers_create(
		tx, PB__KIND__KIND_STACK, 1,
		"name: \"shop\" volume_policies { source: \"a\" standby_every_ms: 1000 backup { "
		"target: \"offsite\" cron: \"@daily\" } }");
	managers_create(tx, PB__KIND__KIND_REVISION, 1, "service_id: 1 " TASK);
	managers_create(tx, PB__KIND__KIND_SERVICE, 1,
			"stack_id: 1 revision_id: 1 spec { name: \"db\" replicas: 1 " TASK " }");
	REQUIRE(managers_commit(tx) == 0);
}

/* The record of a finished `run` that mounted the database's volume and another application's. */
static void add_one_off(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	const Pb__VolumeCopy *a = store_next_volume_copy(sim.store, "a", &(struct store_iter){0});
	Pb__VolumeCopy *copies[] = {store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, a->id),
				    copies_record_unused(tx, "stranger", a->node_id)};

	managers_create(tx, PB__KIND__KIND_REVISION, 2, "service_id: 2 " ONE_OFF_TASK);
	managers_create(tx, PB__KIND__KIND_SERVICE, 2,
			"one_off: true revision_id: 2 spec { name: \"du\" replicas: 0 " ONE_OFF_TASK
			" }");
	for (size_t i = 0; i < SW_COUNT(copies); i++)
		msg_add(&copies[i]->users, &copies[i]->n_users,
			msg_text_read(&pb__volume_user__descriptor, "service_id: 2 slot: 1"));
	REQUIRE(managers_commit(tx) == 0);
}

static void tick(bool has_faults)
{
	sim.now_ms += TICK_MS;
	sim.mono_ms += TICK_MS;
	if (has_faults && stored_group() != NULL)
		inject_fault();
	for (int i = 0, first = below(N_NODES); i < N_NODES; i++)
		node_run(&w.nodes[(first + i) % N_NODES]);
	run_passes(has_faults);
}

/* Invariant 6. The operator promotes or restores if the data is missing, unless all copies are. */
static bool recover(void)
{
	const Pb__VolumeGroup *g = stored_group();

	for (int i = 0; i < N_CALM_TICKS; i++, g = stored_group()) {
		if (*g->problem != 0 && g->state == PB__GROUP_STATE__GROUP_STEADY && i % 20 == 0)
			make_request(group_has_complete_mirror(g) ? REQUEST_PROMOTION
								  : REQUEST_RESTORE);
		tick(false);
	}
	REQUIRE(g->state == PB__GROUP_STATE__GROUP_STEADY);
	if (*g->problem != 0 && w.backup == 0 && !group_has_complete_mirror(g))
		return false;
	REQUIRE(has_writer(&w.nodes[g->primary_id - 1]) && group_is_established(g));
	REQUIRE(group_find_standby(g) != NULL &&
		sim.now_ms - group_find_standby(g)->instant_ms < 60000);
	REQUIRE(!group_backup(g)->is_running);
	return true;
}

/* The nodes find the restored manager one by one. The database must go on from its last write. */
static void restore_managers(void)
{
	unsigned n_versions = w.n_versions;

	w.must_include = w.nodes[stored_group()->primary_id - 1].shares[0].data.write;
	managers_restore();
	for (struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		n->cut_ticks = 1 + below(100);
	for (int i = 0; i < 2 * N_CALM_TICKS; i++) {
		if (i > 120 && i % 20 == 0)
			w.n_adopted += operator_follow_advice();
		if (i == 2 * N_CALM_TICKS - 50)
			n_versions = w.n_versions;
		tick(false);
	}
	REQUIRE(w.n_versions > n_versions && includes(w.n_versions, w.must_include));
	REQUIRE(recover());
}

static void tick_calmly(int n_ticks)
{
	for (int i = 0; i < n_ticks; i++)
		tick(false);
}

static bool is_kept(unsigned version)
{
	for (unsigned i = 0; i < w.n_kept[0]; i++)
		if (includes(w.kept[0][i], version))
			return true;
	return false;
}

/* The standby stays away for long enough to be replaced. Returns true if the data moved meanwhile. */
static bool go_on_without(struct node *standby)
{
	uint64_t primary_id = stored_group()->primary_id;

	standby->cut_ticks = 2 * N_CALM_TICKS;
	tick_calmly(N_CALM_TICKS);
	sim.now_ms += 11 * 60 * 1000;
	if (below(2) == 0)
		operator_request(REQUEST_MOVE, "a", "");
	tick_calmly(N_CALM_TICKS);
	return stored_group()->primary_id != primary_id;
}

/*
 * Invariant 10. The primary is restored from a snapshot, perhaps with the managers, and perhaps while
 * the standby is away. Whichever version the operator then chooses, the other is kept.
 */
static void restore_primary(void)
{
	struct node *n = &w.nodes[stored_group()->primary_id - 1];
	struct node *standby = &w.nodes[group_find_standby(stored_group())->node_id - 1];
	bool with_managers = below(2), takes_newer = below(2);
	const struct node snapshot = *n;
	unsigned newer, older;

	managers_back_up();
	tick_calmly(N_CALM_TICKS / 3);
	reboot(n, /* loses_disk */ false);
	for (size_t i = 0; i < N_MEMBERS; i++)
		memcpy(&n->shares[i], &snapshot.shares[i], COPY_SIZE);
	w.epochs[n->shares[0].stamp_epoch].last_version = n->shares[0].data.write;
	w.has_gone_back = true;
	w.must_include = 0;
	newer = standby->shares[0].mirror.data.write;
	standby->cut_ticks = below(2) * below(100);
	if (with_managers) {
		managers_restore();
		memset(w.described, 0, sizeof w.described);
	}
	if (with_managers && below(2) == 0 && go_on_without(standby)) {
		REQUIRE(recover() && is_kept(newer));
		return;
	}
	tick_calmly(N_CALM_TICKS);
	older = n->shares[0].data.write;
	REQUIRE(includes(standby->shares[0].mirror.data.write, newer) && !includes(older, newer));
	REQUIRE(stored_group()->ahead_id != 0 && !has_writer(n));
	REQUIRE(with_managers || older == snapshot.shares[0].data.write);
	if (takes_newer)
		make_request(REQUEST_PROMOTION);
	else
		REQUIRE(operator_follow_advice());
	REQUIRE(recover() && includes(w.n_versions, takes_newer ? newer : older));
	REQUIRE(is_kept(takes_newer ? older : newer));
}

static bool run(void *arg, uint64_t seed)
{
	int backup_tick;

	(void)arg;
	w = (struct world){0};
	managers_init(seed);
	backup_tick =
		3 + below(below(3) == 0 ? 8 : N_TICKS - 3); /* perhaps before the first write */
	managers_start(note_epoch);
	create_cluster();
	leader_begin_term(sim.leader, sim.mono_ms);
	for (int i = 0; i < N_TICKS; i++) {
		if (i == backup_tick)
			managers_back_up();
		if (i == N_TICKS / 4)
			add_one_off();
		tick(true);
	}
	if (recover()) {
		restore_managers();
		restore_primary();
	}
	printf("seed %" PRIu64 ": %u writes, %u moves, %u promotions and restores, %u put back, %u "
	       "adopted\n",
	       seed, w.n_versions, w.n_moves, w.n_breaks, w.n_put_back, w.n_adopted);
	return true;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
