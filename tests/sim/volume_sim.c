/*
 * Simulates a database with two volumes that is moved, mirrored, backed up, promoted and restored.
 * The store, the leader, the assigner and the nodes' plans are real. Agents and leaders restart, nodes
 * are cut off or lose their disks, and a pass may lose against a request.
 *
 * Each write makes a new version, whose parent is the one that it changed. A copy is one version.
 */
#include "agent/volume/plan.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "manager/dispatch/assigner.h"
#include "manager/leader/leader.h"
#include "manager/volumes/requests.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "tests/lib/assignments.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>

enum { N_NODES = 4, N_MEMBERS = 2, N_TICKS = 2000, N_CALM_TICKS = 300, TICK_MS = 200 };
enum { VERSIONS_MAX = 40000, EPOCHS_MAX = 400, KEPT_MAX = 4000, TASKS_MAX = 64, MANAGER_ID = 1 };
#define REQUIRE(condition) require(condition, #condition, __LINE__)

struct side {
	struct side_copy state;
	unsigned version;
	uint64_t transition;
};

struct copy {
	bool has_data;
	unsigned version; /* 0 = empty */
	uint64_t stamp_lineage, stamp_epoch;
	struct side mirror, restored;
};

struct task {
	uint64_t id;
	bool must_stop;
	Pb__TaskState state;
	bool writes_to_kept_data;
};

struct node {
	uint64_t id;
	struct copy copies[N_MEMBERS];
	Pb__VolumeGroup *saved;
	struct task tasks[TASKS_MAX];
	size_t n_tasks;
	unsigned unpacked;                      /* the version that a restore has brought here */
	int down_ticks, cut_ticks, agent_ticks; /* until the host, its link or its agent is back */
	/* The agent's memory. */
	Pb__VolumeGroup *group;
	Pb__VolumeReport report;
	Pb__GroupBackup backup;
	bool has_target;
	struct side incoming[N_MEMBERS]; /* an update that has been read, but not applied */
};

static struct world {
	uint64_t seed, index, mono_ms;
	struct sw_rand rand;
	int64_t now_ms;
	struct store *store;
	struct leader *leader;
	struct assigner *assigner;
	struct node nodes[N_NODES];
	unsigned parents[VERSIONS_MAX], n_versions, backup;
	unsigned kept[N_MEMBERS][KEPT_MAX], n_kept[N_MEMBERS]; /* with those on lost disks */
	struct epoch {
		uint64_t writer_id;
		unsigned last_version;
		bool began_with_move;
	} epochs[EPOCHS_MAX];
	unsigned n_moves, n_breaks;
} w;

static void require(bool holds, const char *rule, int line)
{
	if (holds)
		return;
	printf("seed %" PRIu64 ": FAILED at line %d: %s\n", w.seed, line, rule);
	exit(1);
}

static int below(int n)
{
	return (int)sw_rand_below(&w.rand, (uint64_t)n);
}

static const Pb__VolumeGroup *stored_group(void)
{
	return (const Pb__VolumeGroup *)store_next_after(w.store, PB__KIND__KIND_VOLUME_GROUP, 0);
}

static bool includes(unsigned version, unsigned ancestor)
{
	while (version > ancestor)
		version = w.parents[version];
	return version == ancestor;
}

/* ---- the managers ---- */

static int commit(struct store_tx *tx)
{
	sw_autofree uint8_t *entry = NULL;
	size_t n = store_tx_pack(tx, &entry);
	int rc = store_tx_is_empty(tx) ? 0 : store_apply(w.store, ++w.index, entry, n, NULL);

	store_tx_free(tx);
	return rc;
}

static void note_epoch(void *arg, const struct store_change *c, uint64_t index)
{
	const Pb__VolumeGroup *old = (const Pb__VolumeGroup *)c->old,
			      *g = (const Pb__VolumeGroup *)c->new;
	uint64_t epoch;

	(void)arg, (void)index;
	if (c->kind != PB__KIND__KIND_VOLUME_GROUP || old == NULL || g == NULL ||
	    (epoch = g->members[0]->epoch) == old->members[0]->epoch)
		return;
	REQUIRE(epoch < EPOCHS_MAX && epoch == old->members[0]->epoch + 1);
	w.epochs[epoch].began_with_move = old->state == PB__GROUP_STATE__GROUP_CLOSING;
	++*(w.epochs[epoch].began_with_move ? &w.n_moves : &w.n_breaks);
}

static void make_request(int kind)
{
	static char snapshot[65] =
		"0000000000000000000000000000000000000000000000000000000000000000";
	const struct sched *sched = leader_get_scheduler(w.leader);
	struct store_tx *tx = store_tx_new(w.store, w.now_ms);
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	char node[] = {'n', (char)('1' + below(N_NODES)), 0}, *volume = below(2) ? "a" : "b";
	Pb__VolumeMoveRequest move = PB__VOLUME_MOVE_REQUEST__INIT;
	Pb__VolumePromoteRequest promote = PB__VOLUME_PROMOTE_REQUEST__INIT;
	Pb__VolumeBackupRequest backup = PB__VOLUME_BACKUP_REQUEST__INIT;
	Pb__VolumeRestoreRequest restore = PB__VOLUME_RESTORE_REQUEST__INIT;
	struct sw_error err;
	int rc;

	move.volume = promote.volume = backup.volume = restore.volume = volume;
	move.node = restore.node = below(2) ? node : "";
	move.cancel = kind == 0;
	promote.force = kind == 1;
	restore.snapshot = snapshot;
	if (kind == 1 || kind == 2) {
		rc = volumes_promote(tx, sched, &promote, reply, &err);
		promote.confirmed_node_id = reply->node_id;
		if (rc == 0 && *reply->question != 0)
			rc = volumes_promote(tx, sched, &promote, reply, &err);
	} else if (kind == 3) {
		rc = w.backup != 0 ? volumes_restore(tx, &restore, reply, &err) : 0;
	} else {
		rc = kind == 4 ? volumes_back_up(tx, &backup, reply, &err)
			       : volumes_move(tx, sched, &move, reply, &err);
	}
	if (rc == 0)
		REQUIRE(commit(tx) == 0);
	else
		store_tx_free(tx);
}

static void run_passes(bool has_faults)
{
	for (int i = 0; i < 3; i++) {
		struct store_tx *tx = leader_compute_pass(w.leader, w.now_ms, w.mono_ms);

		REQUIRE(leader_last_rule_violation(w.leader) == NULL);
		if (tx == NULL)
			continue;
		if (has_faults && stored_group() != NULL && below(60) == 0)
			make_request(below(9));
		leader_finish_pass(w.leader, commit(tx));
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
		is_safe |= includes(n->copies[m].version, victim) ||
			   includes(n->incoming[m].version, victim) ||
			   (n->copies[m].mirror.state.instant_ms != 0 &&
			    includes(n->copies[m].mirror.version, victim));
	for (unsigned i = 0; !is_safe && i < w.n_kept[m]; i++)
		is_safe = includes(w.kept[m][i], victim);
	REQUIRE(is_safe);
}

static void keep(size_t m, unsigned version)
{
	REQUIRE(w.n_kept[m] < KEPT_MAX);
	w.kept[m][w.n_kept[m]++] = version;
}

static void take_step(struct node *n, size_t i, enum plan_step step)
{
	struct copy *c = &n->copies[i];
	struct side *side = step == PLAN_ADOPT_RESTORED || step == PLAN_DELETE_RESTORED
				    ? &c->restored
				    : &c->mirror;

	if (step == PLAN_STAMP) {
		c->stamp_lineage = n->group->members[i]->lineage;
		c->stamp_epoch = n->group->members[i]->epoch;
	} else if (step == PLAN_CLEAR || step == PLAN_KEEP) {
		REQUIRE(step == PLAN_KEEP || c->version == 0);
		keep(i, c->version);
		for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
			t->writes_to_kept_data |= t->state == PB__TASK_STATE__TASK_RUNNING;
		*c = (struct copy){.mirror = c->mirror, .restored = c->restored};
	} else if (step == PLAN_RETIRE) {
		c->mirror = (struct side){{true, c->stamp_lineage, c->stamp_epoch,
					   group_find_mirror(n->group, n->id)->handed_over_ms},
					  c->version};
		c->has_data = false;
		c->version = 0;
	} else {
		if (step == PLAN_ADOPT_MIRROR || step == PLAN_ADOPT_RESTORED) {
			REQUIRE(!c->has_data);
			c->has_data = true;
			c->version = side->version;
			w.epochs[c->stamp_epoch].last_version = c->version;
			/* Invariant 3: a move loses no write. */
			REQUIRE(!w.epochs[c->stamp_epoch].began_with_move ||
				c->version == w.epochs[c->stamp_epoch - 1].last_version);
		} else if (step == PLAN_KEEP_MIRROR) {
			keep(i, side->version);
		} else if (step == PLAN_DELETE_MIRROR && side->state.instant_ms != 0) {
			destroy(i, &side->version);
		}
		*side = (struct side){0};
	}
}

/* ---- a node's agent ---- */

static bool has_agent(const struct node *n)
{
	return n->down_ticks == 0 && n->agent_ticks == 0;
}

static bool is_connected(const struct node *n)
{
	return has_agent(n) && n->cut_ticks == 0;
}

static void set_group(struct node *n, const Pb__VolumeGroup *g)
{
	bool is_new = n->group == NULL || g == NULL || n->group->transition != g->transition;

	msg_free((ProtobufCMessage *)n->group);
	n->group = g != NULL ? msg_clone_of(Pb__VolumeGroup, g) : NULL;
	if (!is_new)
		return;
	n->report = (Pb__VolumeReport)PB__VOLUME_REPORT__INIT;
	memset(n->incoming, 0, sizeof n->incoming);
}

static bool is_in_place(const struct node *n, size_t i)
{
	return n->copies[i].has_data &&
	       n->copies[i].stamp_lineage == n->group->members[i]->lineage &&
	       n->copies[i].stamp_epoch == n->group->members[i]->epoch;
}

/* Takes one step, so that a crash can come between any two. */
static void settle(struct node *n)
{
	msg_free((ProtobufCMessage *)n->saved);
	n->saved = msg_clone_of(Pb__VolumeGroup, n->group);
	for (size_t i = 0; i < N_MEMBERS; i++) {
		const struct copy *c = &n->copies[i];
		const struct copy_facts facts = {c->has_data,      c->version != 0,
						 c->stamp_lineage, c->stamp_epoch,
						 c->mirror.state,  c->restored.state};
		enum plan_step step = plan_next_step(n->group, n->group->members[i], n->id, &facts);

		REQUIRE(step != PLAN_NEWER);
		if (step == PLAN_DONE)
			continue;
		n->report.is_settled = false;
		if (step == PLAN_MISSING)
			n->report.problem = "missing";
		else
			take_step(n, i, step);
		return;
	}
	n->report.is_settled = true;
	n->report.problem = "";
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
	const Pb__VolumeGroup *g = source->group;
	bool is_live = n->id == group_target_id(n->group) && !is_restore &&
		       n->group->state == PB__GROUP_STATE__GROUP_COPYING &&
		       !(group_mirror_is_protected(n->group, n->id) &&
			 n->copies[0].mirror.state.instant_ms != 0);

	if (!is_connected(source) || g == NULL || g->transition != n->group->transition ||
	    group_source_for(g, n->id) != source->id ||
	    (!is_restore && !source->report.is_settled) ||
	    (g->state == PB__GROUP_STATE__GROUP_CLOSING && has_writer(source)))
		return;
	for (size_t i = 0; i < N_MEMBERS; i++)
		if (!is_restore && !is_in_place(source, i)) {
			source->report.is_settled = false;
			return;
		}
	for (size_t i = 0; i < N_MEMBERS; i++) {
		struct side *side = is_restore ? &n->copies[i].restored : &n->copies[i].mirror;
		unsigned version = is_restore ? source->unpacked : source->copies[i].version;

		n->incoming[i] = (struct side){{true, g->members[i]->lineage, g->members[i]->epoch,
						is_live ? 0 : w.now_ms},
					       is_live && below(2) ? w.parents[version] : version,
					       g->transition};
		if (is_restore || !group_mirror_is_protected(n->group, n->id) ||
		    side->state.instant_ms == 0) {
			if (!is_restore && side->state.instant_ms != 0)
				destroy(i, &side->version);
			*side = (struct side){.state.exists = true}; /* it is written to directly */
		}
	}
}

static void finish_update(struct node *n, bool is_restore)
{
	for (size_t i = 0; i < N_MEMBERS; i++) {
		struct side *side = is_restore ? &n->copies[i].restored : &n->copies[i].mirror;

		REQUIRE(side->state.epoch <= n->incoming[i].state.epoch);
		destroy(i, &side->version);
		*side = n->incoming[i];
		n->incoming[i] = (struct side){0};
	}
}

static void work(struct node *n)
{
	const Pb__VolumeGroup *g = n->group;
	uint64_t source_id = group_source_for(g, n->id);
	bool is_step = group_target_id(g) == n->id, is_restore = is_step && group_is_restoring(g);
	const Pb__GroupBackup *b = group_backup(g);
	bool is_backup = n->has_target && b->is_running && b->run != n->backup.run;

	if (g->state == PB__GROUP_STATE__GROUP_UNPACKING && g->operation->unpacker_id == n->id &&
	    n->has_target) {
		n->unpacked = w.backup;
		n->report.step_is_done = true;
	} else if (is_step &&
		   (is_restore ? n->copies[0].restored : n->copies[0].mirror).transition ==
			   g->transition &&
		   source_id != 0) {
		n->report.step_is_done = true;
	} else if (n->incoming[0].state.exists) {
		finish_update(n, is_restore);
		if (is_backup && !is_step) {
			w.backup = n->copies[0].mirror.version;
			n->backup.run = b->run;
			n->backup.instant_ms = n->copies[0].mirror.state.instant_ms;
		}
	} else if (source_id != 0 && (is_step || is_backup ||
				      (group_find_mirror(g, n->id)->is_standby && below(4) == 0))) {
		begin_update(n, &w.nodes[source_id - 1], is_restore);
	}
}

static void report(struct node *n)
{
	const struct side *a = &n->copies[0].mirror, *b = &n->copies[1].mirror;
	struct store_tx *tx = store_tx_new(w.store, w.now_ms);

	n->report.node_id = n->id;
	n->report.group_id = n->group->id;
	n->report.transition = n->group->transition;
	n->report.instant_ms = a->state.instant_ms == b->state.instant_ms ? a->state.instant_ms : 0;
	n->report.backup = &n->backup;
	REQUIRE(n->report.instant_ms == 0 || a->version == b->version); /* invariant 3 */
	volumes_apply_report(tx, &n->report);
	REQUIRE(commit(tx) == 0);
}

/* ---- a node's tasks ---- */

static bool may_start(struct node *n)
{
	for (size_t i = 0; n->group != NULL && i < N_MEMBERS; i++) {
		enum plan_access access = plan_access(n->group, n->group->members[i], n->id);

		if (access == ACCESS_IF_SETTLED && !is_in_place(n, i))
			n->report.is_settled = false;
		if (access != ACCESS_GRANTED &&
		    (access != ACCESS_IF_SETTLED || !n->report.is_settled))
			return false;
	}
	return !has_writer(n);
}

/* A task whose data has been put aside goes on writing there until it stops, which harms nothing. */
static void write_once(struct node *n, const struct task *t)
{
	struct copy *c = n->copies;
	struct epoch *epoch = &w.epochs[c->stamp_epoch ?: 1];

	if (t->writes_to_kept_data) {
		REQUIRE(store_task(w.store, t->id) == NULL ||
			store_task(w.store, t->id)->desired > PB__TASK_STATE__TASK_RUNNING);
		return;
	}
	REQUIRE(c[0].has_data && c[1].has_data && c[0].version == c[1].version);
	REQUIRE(epoch->writer_id == 0 || epoch->writer_id == n->id); /* invariant 1 */
	REQUIRE(c->version == epoch->last_version);
	REQUIRE(!epoch[1].began_with_move); /* invariant 2 */
	REQUIRE(w.n_versions + 1 < VERSIONS_MAX);
	w.parents[++w.n_versions] = c->version;
	epoch->last_version = c[0].version = c[1].version = w.n_versions;
	epoch->writer_id = n->id;
}

static void run_tasks(struct node *n)
{
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++) {
		Pb__TaskStatus status = PB__TASK_STATUS__INIT;

		if (t->state == PB__TASK_STATE__TASK_RUNNING && below(2) == 0)
			write_once(n, t);
		if (has_agent(n) && t->must_stop && below(3) == 0) {
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
		} else if (has_agent(n) && !t->must_stop &&
			   t->state == PB__TASK_STATE__TASK_READY && may_start(n)) {
			n->copies[0].has_data = n->copies[1].has_data = true;
			t->state = PB__TASK_STATE__TASK_RUNNING;
		}
		status.task_id = t->id;
		status.state = t->state == PB__TASK_STATE__TASK_ACCEPTED
				       ? PB__TASK_STATE__TASK_READY
				       : t->state;
		if (is_connected(n))
			leader_record_status(w.leader, n->id, &status);
	}
}

static struct task *find_task(struct node *n, uint64_t id)
{
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
		if (t->id == id)
			return t;
	return NULL;
}

/* TASK_ACCEPTED stands for a task that is ready, but has not been told to run. */
static void apply_task(struct node *n, const Pb__Task *assigned)
{
	struct task *t = find_task(n, assigned->id);

	if (t == NULL && assigned->state > PB__TASK_STATE__TASK_RUNNING)
		return;
	if (t == NULL) {
		REQUIRE(n->n_tasks < TASKS_MAX);
		t = &n->tasks[n->n_tasks++];
		*t = (struct task){assigned->id, false, PB__TASK_STATE__TASK_ACCEPTED};
	}
	t->must_stop |= assigned->desired > PB__TASK_STATE__TASK_RUNNING;
	if (t->state == PB__TASK_STATE__TASK_ACCEPTED &&
	    assigned->desired == PB__TASK_STATE__TASK_RUNNING)
		t->state = PB__TASK_STATE__TASK_READY;
}

static void receive_assignments(struct node *n)
{
	sw_automsg Pb__Assignments *m = assigner_next_message(w.assigner, n->id);

	if (m == NULL)
		return;
	if (m->n_removed_duties > 0 || (m->snapshot && m->n_duties == 0)) {
		set_group(n, NULL);
		msg_free((ProtobufCMessage *)take_ptr(&n->saved));
	}
	for (size_t i = 0; i < m->n_duties; i++) {
		/* Invariant 7. */
		REQUIRE(group_involves_node(m->duties[i]->group, n->id) &&
			(m->duties[i]->target == NULL || n->id == MANAGER_ID));
		n->has_target = m->duties[i]->target != NULL;
		set_group(n, m->duties[i]->group);
	}
	for (size_t i = 0; i < m->n_tasks; i++)
		apply_task(n, m->tasks[i]->task);
	for (size_t i = n->n_tasks; i-- > 0;)
		if (store_task(w.store, n->tasks[i].id) == NULL) {
			n->tasks[i].must_stop = true;
			if (n->tasks[i].state != PB__TASK_STATE__TASK_RUNNING)
				n->tasks[i] = n->tasks[--n->n_tasks];
		}
}

static void run_node(struct node *n)
{
	if (n->down_ticks == 0)
		run_tasks(n);
	if (is_connected(n) != assigner_is_attached(w.assigner, n->id))
		is_connected(n) ? assigner_attach(w.assigner, n->id, 0)
				: assigner_detach(w.assigner, n->id);
	if (is_connected(n)) {
		leader_record_heartbeat(w.leader, n->id, w.mono_ms);
		leader_record_network_applied_index(w.leader, n->id, w.index);
		if (below(3) != 0)
			receive_assignments(n);
	}
	if (has_agent(n) && n->group != NULL && !n->report.is_settled && below(4) != 0)
		settle(n);
	else if (is_connected(n) && n->group != NULL &&
		 (n->report.is_settled ||
		  (*n->report.problem != 0 && group_is_restoring(n->group))))
		work(n);
	if (is_connected(n) && n->group != NULL &&
	    (n->report.is_settled || *n->report.problem != 0) && below(2) == 0)
		report(n);
	n->down_ticks -= n->down_ticks > 0;
	n->cut_ticks -= n->cut_ticks > 0;
	n->agent_ticks -= n->agent_ticks > 0;
}

/* ---- faults ---- */

static void restart_agent(struct node *n, int ticks)
{
	n->agent_ticks = 1 + ticks;
	n->has_target = false;
	n->backup = (Pb__GroupBackup)PB__GROUP_BACKUP__INIT;
	set_group(n, NULL);
	set_group(n, n->saved);
}

static void reboot(struct node *n, bool loses_disk)
{
	restart_agent(n, 0);
	n->down_ticks = 2 + below(60);
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
		t->state = t->state == PB__TASK_STATE__TASK_RUNNING ? PB__TASK_STATE__TASK_SHUTDOWN
								    : t->state;
	for (size_t i = 0; loses_disk && i < N_MEMBERS; i++) {
		keep(i, n->copies[i].version);
		keep(i, n->copies[i].mirror.version);
		n->copies[i] = (struct copy){0};
	}
}

static void inject_fault(void)
{
	struct node *n = &w.nodes[below(N_NODES)];
	int kind = below(400);

	if (kind < 14) {
		make_request(below(9));
	} else if (kind < 19) {
		restart_agent(n, below(3) == 0 ? below(40) : 0);
	} else if (kind < 21) {
		n->cut_ticks = 1 + below(60);
	} else if (kind < 23) {
		/* Until the volumes have their first stamp, nothing can tell that a disk is new. */
		reboot(n, below(5) == 0 && stored_group()->members[0]->epoch > 1);
	} else if (kind < 25) {
		leader_end_term(w.leader);
		leader_begin_term(w.leader, w.mono_ms);
	} else if (kind < 26) {
		w.now_ms += 25 * 3600 * 1000;
	}
}

/* ---- the run ---- */

static void create(struct store_tx *tx, Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, text);

	object->id = id;
	store_tx_create(tx, kind, object);
}

static void create_cluster(void)
{
#define TASK                                                                                  \
	"task { container { image: \"db\" mounts { type: MOUNT_VOLUME source: \"a\" target: " \
	"\"/a\" } mounts { type: MOUNT_VOLUME source: \"b\" target: \"/b\" } } }"
	struct store_tx *tx = store_tx_new(w.store, w.now_ms);
	Pb__Cluster *cluster = msg_new(&pb__cluster__descriptor);

	cluster->id = 1;
	cluster_set_defaults(cluster);
	cluster->format_version = newest_supported_format;
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, cluster);
	for (unsigned id = 1; id <= N_NODES; id++) {
		const char *role = id == MANAGER_ID ? "MANAGER" : "WORKER";
		sw_autofree char *text =
			sw_asprintf("role: %s spec { role: %s } description { hostname: \"n%u\" "
				    "address: \"192.0.2.%u\" format_version: %u resources { "
				    "nano_cpus: 1000000000 memory: 1000000000 } }",
				    role, role, id, id, newest_supported_format);

		create(tx, PB__KIND__KIND_NODE, id, text);
		w.nodes[id - 1].id = id;
		restart_agent(&w.nodes[id - 1], 0);
	}
	create(tx, PB__KIND__KIND_BACKUP_TARGET, 1,
	       "spec { name: \"offsite\" repository: \"s3:x\" password: \"p\" node_id: 1 }");
	create(tx, PB__KIND__KIND_STACK, 1,
	       "name: \"shop\" volume_policies { source: \"a\" standby_every_ms: 1000 backup { "
	       "target: \"offsite\" cron: \"@daily\" } }");
	create(tx, PB__KIND__KIND_REVISION, 1, "service_id: 1 " TASK);
	create(tx, PB__KIND__KIND_SERVICE, 1,
	       "stack_id: 1 revision_id: 1 spec { name: \"db\" replicas: 1 " TASK " }");
	REQUIRE(commit(tx) == 0);
}

static void tick(bool has_faults)
{
	w.now_ms += TICK_MS;
	w.mono_ms += TICK_MS;
	if (has_faults && stored_group() != NULL)
		inject_fault();
	for (int i = 0, first = below(N_NODES); i < N_NODES; i++)
		run_node(&w.nodes[(first + i) % N_NODES]);
	run_passes(has_faults);
}

/* Invariant 6. The operator promotes or restores if the data is missing, unless all copies are. */
static void recover(void)
{
	const Pb__VolumeGroup *g = stored_group();

	for (int i = 0; i < N_CALM_TICKS; i++, g = stored_group()) {
		if (*g->problem != 0 && g->state == PB__GROUP_STATE__GROUP_STEADY && i % 20 == 0)
			make_request(group_has_complete_mirror(g) ? 2 : 3);
		tick(false);
	}
	REQUIRE(g->state == PB__GROUP_STATE__GROUP_STEADY);
	if (*g->problem != 0 && w.backup == 0 && !group_has_complete_mirror(g))
		return;
	REQUIRE(has_writer(&w.nodes[g->primary_id - 1]) && group_is_established(g));
	REQUIRE(group_find_standby(g) != NULL &&
		w.now_ms - group_find_standby(g)->instant_ms < 60000);
	REQUIRE(!group_backup(g)->is_running);
}

static bool run(void *arg, uint64_t seed)
{
	static struct store_watcher watcher = {.on_change = note_epoch};

	(void)arg;
	w = (struct world){
		.seed = seed, .now_ms = 1800000000000, .mono_ms = 1000, .store = store_new()};
	sw_rand_init(&w.rand, seed);
	w.leader = leader_new(w.store, seed);
	w.assigner = assigner_new(w.store);
	store_watch(w.store, &watcher);
	create_cluster();
	leader_begin_term(w.leader, w.mono_ms);
	for (int i = 0; i < N_TICKS; i++)
		tick(true);
	recover();
	printf("seed %" PRIu64 ": %u writes, %u moves, %u promotions and restores\n", seed,
	       w.n_versions, w.n_moves, w.n_breaks);
	return true;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
