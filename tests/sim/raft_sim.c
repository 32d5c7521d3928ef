/*
 * Simulates a Raft group in virtual time, with an unreliable network and unreliable disks. Each
 * node runs the real consensus core. A node's Raft ID is its `host_number` plus 1. Host numbers are
 * not reused, so a removed member's ID never reappears. The same seed always produces the same run.
 *
 *     raft_sim [--seeds N --from S] [--mode MODE] [--off MASK]
 *
 * MODE is one of:
 *
 *     hostile           packets are lost, duplicated and reordered (the default)
 *     inorder           packets arrive once and in order, unless a link is cut
 *     members           like `hostile`, but members also join and leave
 *     members-inorder   like `inorder`, but members also join and leave
 *     disks             like `hostile`, with very late packets; then disks hang, go back in time
 *                       and are damaged, and their members are rebuilt
 *
 * MASK selects the guards to switch off. A guard is a workaround for a flaw in libraft (see the
 * GUARD_ bits in manager/consensus/core.h).
 */
#include "base/list.h"
#include "base/mem.h"
#include "manager/consensus/core.h"
#include "tests/sim/sim_member.h"
#include "tests/sim/sim_seeds.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	FAULT_PHASE_MS = 40000,
	HEAL_PHASE_MS = 24000,
	JOIN_TIMEOUT_MS = 24000,
	MAX_COMPARED_INDEX = 20000,
	MAX_TERM = 4000,
	MAX_MEMBERS = 5
};

enum membership { MEMBER, JOINING, LEAVING, REMOVED };

struct node {
	struct cluster *cluster;
	int host_number;
	struct sim_member raft;
	uint64_t digest; /* a digest of the applied entries, which serves as the replicated state */
	uint64_t applied_index;
	enum membership membership;
	Pb__ManagerFault disk_fault;
	bool has_lost_data; /* the truth, which the members have to find out */
	bool is_replaced;
	struct sim_disk
		*spare_disk; /* an earlier copy of its disk, or the one that this replaced */
	struct {
		int target_host_number; /* the member that this leader is adding or removing */
		bool is_removal;
	} change;
};

struct cluster {
	struct sim sim;
	struct sim_net net;
	struct node nodes[SIM_MAX_HOSTS];
	int n_nodes;                 /* nodes created so far, including removed ones */
	bool has_membership_changes; /* members join and leave */
	bool has_bad_disks;
	uint32_t disabled_guards;
	char failure[600];
	uint64_t state_digests[MAX_COMPARED_INDEX]; /* the first state digest seen at each index */
	uint64_t leader_ids[MAX_TERM];              /* the Raft ID of each term's leader, or 0 */
	uint64_t max_applied_index;
};

static void record_failure(struct cluster *cluster, const char *message, uint64_t a, uint64_t b)
{
	if (cluster->failure[0] == 0)
		snprintf(cluster->failure, sizeof cluster->failure, "%s (%llu, %llu) at %llu ms",
			 message, (unsigned long long)a, (unsigned long long)b,
			 (unsigned long long)cluster->sim.now_ms);
}

static uint8_t *take_snapshot(void *arg, size_t *ret_n)
{
	struct node *node = arg;

	*ret_n = sizeof node->digest;
	return sw_memdup(&node->digest, sizeof node->digest);
}

static void apply_entry(void *arg, uint64_t index, const struct consensus_entry *e)
{
	struct node *node = arg;
	struct cluster *cluster = node->cluster;

	if (index != node->applied_index + 1)
		record_failure(cluster, "an entry was applied out of order", index,
			       node->applied_index);
	node->applied_index = index;
	node->digest = (node->digest * 31 + e->term) * 31 + e->type;
	for (size_t i = 0; i < e->len; i++)
		node->digest = (node->digest ^ e->data[i]) * 0x100000001b3u;
	if (index >= MAX_COMPARED_INDEX)
		return;
	if (cluster->state_digests[index] == 0)
		cluster->state_digests[index] = node->digest;
	else if (cluster->state_digests[index] != node->digest)
		record_failure(cluster, "members applied different entries at the same index",
			       index, (uint64_t)node->host_number);
	if (index > cluster->max_applied_index)
		cluster->max_applied_index = index;
}

static int restore_snapshot(void *arg, uint64_t index, const uint8_t *p, size_t n,
			    struct sw_error *err)
{
	struct node *node = arg;

	(void)err;
	if (n != sizeof node->digest)
		record_failure(node->cluster, "a snapshot has the wrong size", n, index);
	memcpy(&node->digest, p, sizeof node->digest);
	node->applied_index = index;
	if (index < MAX_COMPARED_INDEX && node->cluster->state_digests[index] != node->digest)
		record_failure(node->cluster, "a snapshot differs from the state at its index",
			       index, (uint64_t)node->host_number);
	return 0;
}

static void node_on_leader_changed(void *arg, bool is_leader, uint64_t leader_id)
{
	(void)arg;
	(void)is_leader;
	(void)leader_id;
}

static void node_on_fatal(void *arg, const struct sw_error *reason)
{
	struct node *node = arg;

	/*
	 * A removed member is expected to stop with SW_EREVOKED. That may happen while the
	 * simulator still lists the member as LEAVING.
	 */
	if (reason->code != SW_EREVOKED ||
	    (node->membership != REMOVED && node->membership != LEAVING))
		record_failure(node->cluster, reason->msg, (uint64_t)node->host_number, 0);
}

static void node_on_membership_change_done(void *arg, int status, uint64_t index)
{
	const struct node *node = arg;
	struct node *target = &node->cluster->nodes[node->change.target_host_number];

	(void)index;
	if (node->change.is_removal && target->membership == LEAVING &&
	    (status == 0 || status == SW_ENOTFOUND))
		target->membership = REMOVED;
	else if (!node->change.is_removal && target->membership == JOINING && status == 0)
		target->membership = MEMBER;
}

static void check_one_leader_per_term(void *arg)
{
	struct node *node = arg;
	uint64_t term;

	if (node->raft.core == NULL || !consensus_core_is_elected(node->raft.core))
		return;
	term = consensus_core_term(node->raft.core);
	if (term >= MAX_TERM)
		return;
	if (node->cluster->leader_ids[term] != 0 &&
	    node->cluster->leader_ids[term] != (uint64_t)node->host_number + 1)
		record_failure(node->cluster, "a term has two leaders", term,
			       (uint64_t)node->host_number);
	node->cluster->leader_ids[term] = (uint64_t)node->host_number + 1;
}

static const struct sim_member_ops member_ops = {take_snapshot,
						 apply_entry,
						 restore_snapshot,
						 node_on_leader_changed,
						 node_on_fatal,
						 check_one_leader_per_term,
						 node_on_membership_change_done};

static void boot_node(struct node *node)
{
	const struct consensus_core_options options = {
		.seed = sw_rand_u64(&node->cluster->sim.rand),
		.snapshot_transfer_timeout_ms = 600000,
		.snapshot_after_entries = 60,
		.snapshot_keep_entries = 20,
		/* With 8-byte entries, the two limits below are reached before the two above. */
		.snapshot_after_bytes = 300,
		.snapshot_keep_bytes = 80,
		.chunk_bytes = 5};

	node->digest = node->applied_index = 0;
	if (sim_member_boot(&node->raft, options))
		consensus_core_disable_guards(node->raft.core, node->cluster->disabled_guards);
	else
		record_failure(node->cluster, "the consensus core refused to start",
			       (uint64_t)node->host_number, 0);
}

static void deliver_to_node(void *arg, int from, int to, const uint8_t *p, size_t n)
{
	sim_member_receive(&((struct cluster *)arg)->nodes[to].raft, from, p, n);
}

static void propose_random_entry(struct cluster *cluster)
{
	for (int i = 0; i < cluster->n_nodes; i++) {
		struct node *node = &cluster->nodes[i];
		uint64_t value = sw_rand_u64(&cluster->sim.rand), first_index, term;
		struct consensus_entry *e;

		if (node->raft.core == NULL || !consensus_core_is_elected(node->raft.core))
			continue;
		e = consensus_entry_new(0, CONSENSUS_COMMAND, &value, sizeof value);
		consensus_core_propose(node->raft.core, cluster->sim.now_ms, &e, 1, &first_index,
				       &term);
		consensus_entry_unref(e);
	}
}

/* ---- membership changes ---- */

static void add_node(struct cluster *cluster, int n_initial_voters)
{
	struct node *node = &cluster->nodes[cluster->n_nodes];

	node->cluster = cluster;
	node->host_number = cluster->n_nodes++;
	sim_member_init(&node->raft, &cluster->net, node->host_number, n_initial_voters,
			&member_ops, node);
}

static void boot_new_node(struct cluster *cluster)
{
	add_node(cluster, 0);
	cluster->nodes[cluster->n_nodes - 1].membership = JOINING;
	boot_node(&cluster->nodes[cluster->n_nodes - 1]);
}

/*
 * Picks a node to add or remove; request_membership_change later asks the leader to make the
 * change. The last entry of `nodes` is reserved for check_new_node_can_join.
 */
static void plan_membership_change(struct cluster *cluster)
{
	struct node *node =
		&cluster->nodes[sw_rand_below(&cluster->sim.rand, (uint64_t)cluster->n_nodes)];
	int n_members = 0;

	for (int i = 0; i < cluster->n_nodes; i++)
		n_members += cluster->nodes[i].membership == MEMBER ||
			     cluster->nodes[i].membership == JOINING;
	if (n_members < MAX_MEMBERS && cluster->n_nodes < SIM_MAX_HOSTS - 1 &&
	    sim_chance(&cluster->sim, 50))
		boot_new_node(cluster);
	else if (n_members > 1 && node->membership == MEMBER)
		node->membership = LEAVING;
}

/* Picks a random node. If it is joining or leaving, asks the leader to carry out that change. */
static void request_membership_change(struct cluster *cluster)
{
	struct node *target =
		&cluster->nodes[sw_rand_below(&cluster->sim.rand, (uint64_t)cluster->n_nodes)];
	char address[16];

	snprintf(address, sizeof address, "m%d", target->host_number);
	for (int i = 0; i < cluster->n_nodes &&
			(target->membership == JOINING || target->membership == LEAVING);
	     i++) {
		struct node *node = &cluster->nodes[i];
		bool is_removal = target->membership == LEAVING;
		uint64_t id = (uint64_t)target->host_number + 1;

		if (node->raft.core == NULL || !consensus_core_is_elected(node->raft.core))
			continue;
		if ((is_removal ? consensus_core_remove_member(node->raft.core, cluster->sim.now_ms,
							       id)
				: consensus_core_add_member(node->raft.core, cluster->sim.now_ms,
							    id, address)) != 0)
			continue;
		node->change.target_host_number = target->host_number;
		node->change.is_removal = is_removal;
	}
}

/* ---- the run ---- */

/*
 * Tells the other members that their connections to member `host_number` broke, which can make them
 * start an election early. The disconnected member may in fact still be up.
 */
static void break_connections(struct cluster *cluster, int host_number)
{
	for (int i = 0; i < cluster->n_nodes; i++)
		if (i != host_number && cluster->nodes[i].raft.core != NULL &&
		    sim_chance(&cluster->sim, 80))
			consensus_core_on_peer_lost(cluster->nodes[i].raft.core,
						    cluster->sim.now_ms, (uint64_t)host_number + 1);
}

static void cause_or_repair_random_fault(struct cluster *cluster)
{
	struct node *node =
		&cluster->nodes[sw_rand_below(&cluster->sim.rand, (uint64_t)cluster->n_nodes)];
	int isolated_host = (int)sw_rand_below(&cluster->sim.rand, (uint64_t)cluster->n_nodes);

	switch (sw_rand_below(&cluster->sim.rand, 7)) {
	case 0:
		if (node->raft.core != NULL)
			sim_member_crash(&node->raft);
		break_connections(cluster, node->host_number);
		break;
	case 1:
	case 2:
		if (node->raft.core == NULL)
			boot_node(node);
		break;
	case 3: /* cuts a member off, in one or both directions */
		for (int i = 0; i < cluster->n_nodes; i++) {
			cluster->net.blocked[isolated_host][i] = true;
			cluster->net.blocked[i][isolated_host] = sim_chance(&cluster->sim, 80);
		}
		break;
	case 4:
		memset(cluster->net.blocked, 0, sizeof cluster->net.blocked);
		break;
	case 5:
		break_connections(cluster, node->host_number);
		break;
	default:
		if (node->raft.core != NULL)
			consensus_core_transfer_leadership(node->raft.core, cluster->sim.now_ms, 0);
	}
}

/* ---- probes and rebuilds ---- */

/* As in manager/membership.c, the successor starts only after the removal. */
static void rebuild_lost_members(struct node *leader)
{
	struct cluster *cluster = leader->cluster;
	struct consensus_member members[SIM_MAX_HOSTS];
	size_t n = consensus_core_members(leader->raft.core, members, SIM_MAX_HOSTS);

	for (size_t i = 0; i < n; i++) {
		struct node *lost = &cluster->nodes[members[i].raft_id - 1];

		if (!members[i].may_be_rebuilt)
			continue;
		if (!lost->has_lost_data)
			record_failure(cluster, "a sound member is rebuilt", members[i].raft_id, 0);
		if (lost->membership == MEMBER)
			lost->membership = LEAVING;
	}
}

static void check_health(struct node *node)
{
	struct cluster *cluster = node->cluster;
	Pb__ManagerFault fault;

	if (node->has_lost_data && node->membership == REMOVED && !node->is_replaced) {
		node->is_replaced = true;
		boot_new_node(cluster);
	}
	if (node->raft.core == NULL || node->is_replaced)
		return;
	consensus_core_check_health(node->raft.core, cluster->sim.now_ms, node->disk_fault);
	fault = consensus_core_own_fault(node->raft.core);
	if (fault_is_loss(fault))
		node->raft.loss = fault;
	if (fault_is_loss(fault) && !node->has_lost_data)
		record_failure(cluster, "a sound member believes in a loss",
			       (uint64_t)node->host_number, 0);
	rebuild_lost_members(node);
}

static void tick_all(struct cluster *cluster)
{
	for (int i = 0; i < cluster->n_nodes; i++)
		if (cluster->nodes[i].raft.core != NULL)
			sim_member_tick(&cluster->nodes[i].raft);
}

static void run_for(struct cluster *cluster, uint64_t duration_ms, bool inject_faults)
{
	for (uint64_t end = cluster->sim.now_ms + duration_ms;
	     cluster->sim.now_ms < end && cluster->failure[0] == 0;) {
		uint64_t until_ms = cluster->sim.now_ms + 1;

		while (sim_step(&cluster->sim, until_ms) && cluster->failure[0] == 0)
			;
		tick_all(cluster);
		for (int i = 0; cluster->sim.now_ms % 1000 == 0 && i < cluster->n_nodes; i++)
			check_health(&cluster->nodes[i]);
		if (sim_chance(&cluster->sim, 2))
			propose_random_entry(cluster);
		if (inject_faults && sw_rand_below(&cluster->sim.rand, 400) == 0)
			cause_or_repair_random_fault(cluster);
		if (cluster->has_membership_changes && inject_faults &&
		    sw_rand_below(&cluster->sim.rand, 600) == 0)
			plan_membership_change(cluster);
		if ((cluster->has_membership_changes || cluster->has_bad_disks) &&
		    sim_chance(&cluster->sim, 5))
			request_membership_change(cluster);
	}
}

/* Ends all faults, then checks that every member catches up. */
static void heal(struct cluster *cluster)
{
	uint64_t applied_before;

	memset(cluster->net.blocked, 0, sizeof cluster->net.blocked);
	cluster->net.loss_percent = cluster->net.duplicate_percent = 0;
	for (int i = 0; i < cluster->n_nodes; i++) {
		sim_disk_set_faults(cluster->nodes[i].raft.disk, 0, 0);
		if (cluster->nodes[i].raft.core == NULL)
			boot_node(&cluster->nodes[i]);
	}
	applied_before = cluster->max_applied_index;
	run_for(cluster, HEAL_PHASE_MS, false);
	for (int i = 0; i < cluster->n_nodes && cluster->failure[0] == 0; i++)
		if (cluster->nodes[i].membership == MEMBER &&
		    cluster->nodes[i].applied_index <= applied_before)
			record_failure(cluster, "a member did not catch up after healing",
				       (uint64_t)i, applied_before);
}

/* A new member must still be able to join, no matter how the membership has changed. */
static void check_new_node_can_join(struct cluster *cluster)
{
	boot_new_node(cluster);
	run_for(cluster, JOIN_TIMEOUT_MS, false);
	for (int i = 0; i < cluster->n_nodes; i++)
		if (cluster->nodes[i].membership == JOINING ||
		    cluster->nodes[i].membership == LEAVING)
			record_failure(cluster, "a membership change did not complete", (uint64_t)i,
				       cluster->nodes[i].membership);
}

/* ---- the mode "disks" ---- */

/* Returns a running member other than `except` that leads, or one that does not. */
static struct node *find_member(struct cluster *cluster, bool leads, const struct node *except)
{
	for (struct node *n = cluster->nodes; n < cluster->nodes + cluster->n_nodes; n++)
		if (n != except && n->membership == MEMBER && n->raft.core != NULL &&
		    consensus_core_is_elected(n->raft.core) == leads)
			return n;
	record_failure(cluster, "no member has the role", leads, 0);
	return NULL;
}

static void freeze_leader(struct cluster *cluster)
{
	struct node *leader = find_member(cluster, true, NULL);
	uint64_t applied_before;

	if (leader == NULL)
		return;
	sim_disk_set_frozen(leader->raft.disk, true);
	run_for(cluster, 2000, false);
	leader->disk_fault = PB__MANAGER_FAULT__MANAGER_DISK_HANGS;
	run_for(cluster, 8000, false);
	applied_before = cluster->max_applied_index;
	run_for(cluster, 2000, false);
	if (consensus_core_is_elected(leader->raft.core) ||
	    cluster->max_applied_index == applied_before)
		record_failure(cluster, "a frozen leader has not made way",
			       (uint64_t)leader->host_number, 0);
	sim_disk_set_frozen(leader->raft.disk, false);
	leader->disk_fault = PB__MANAGER_FAULT__MANAGER_OK;
	run_for(cluster, 5000, false);
}

/*
 * Raft can't be safe while a member votes with a loss that nobody knows of. So the random faults resume
 * only after the probes have had their chance.
 */
static void lose_data(struct cluster *cluster)
{
	struct node *victim = find_member(cluster, false, NULL);
	struct node *other = find_member(cluster, false, victim);
	struct sim_disk *old_disk;

	if (victim == NULL || other == NULL)
		return;
	old_disk = sim_disk_clone(victim->raft.disk);
	run_for(cluster, 1900 - cluster->sim.now_ms % 1000, false);
	sim_member_crash(&victim->raft);
	victim->spare_disk = victim->raft.disk;
	victim->raft.disk = old_disk;
	victim->has_lost_data = true;
	if (sim_chance(&cluster->sim, 30))
		victim->raft.loss = PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED;
	if (sim_chance(&cluster->sim, 50))
		sim_member_crash(&other->raft);
	boot_node(victim);
	consensus_core_tick(victim->raft.core, cluster->sim.now_ms);
	run_for(cluster, 5200, false);
	if (other->raft.core == NULL && victim->membership != MEMBER)
		record_failure(cluster, "a rebuild began while another member was down",
			       (uint64_t)victim->host_number, 0);
	run_for(cluster, 10000, true);
	heal(cluster);
	/* One that a snapshot has brought up to date before any probe has no loss to find. */
	if (fault_is_set(victim->raft.loss) &&
	    (!victim->is_replaced || cluster->nodes[cluster->n_nodes - 1].membership != MEMBER))
		record_failure(cluster, "a member was not rebuilt", (uint64_t)victim->host_number,
			       victim->membership);
}

struct options {
	const char *mode;
	uint32_t disabled_guards;
};

static bool run_seed(void *arg, uint64_t seed)
{
	const struct options *options = arg;
	static const int group_sizes[] = {3, 3, 5, 1};
	struct cluster *cluster = sw_new(struct cluster);
	int n_members;
	bool passed;

	sim_init(&cluster->sim, seed);
	n_members = group_sizes[sw_rand_below(&cluster->sim.rand, 4)];
	cluster->disabled_guards = options->disabled_guards;
	cluster->has_membership_changes = strncmp(options->mode, "members", 7) == 0;
	cluster->net = (struct sim_net){.sim = &cluster->sim,
					.loss_percent = 8,
					.duplicate_percent = 8,
					.max_delay_ms = 30};
	cluster->net.in_order = strstr(options->mode, "inorder") != NULL;
	cluster->net.deliver = deliver_to_node;
	cluster->net.arg = cluster;
	cluster->has_bad_disks = strcmp(options->mode, "disks") == 0;
	if (cluster->has_bad_disks) {
		cluster->net.late_percent = 5;
		n_members = n_members == 1 ? 3 : n_members;
	}
	for (int i = 0; i < n_members; i++)
		add_node(cluster, n_members);
	run_for(cluster, 50, false); /* lets the first entries reach the disks */
	for (int i = 0; i < cluster->n_nodes; i++) {
		/* Each kind of disk fault has a probability of 1%. */
		sim_disk_set_faults(cluster->nodes[i].raft.disk, 1, 1);
		boot_node(&cluster->nodes[i]);
	}
	run_for(cluster, FAULT_PHASE_MS, true);
	if (cluster->failure[0] == 0)
		heal(cluster);
	if (cluster->failure[0] == 0 && cluster->has_membership_changes)
		check_new_node_can_join(cluster);
	if (cluster->failure[0] == 0 && cluster->has_bad_disks) {
		cluster->net.duplicate_percent = 8;
		freeze_leader(cluster);
		lose_data(cluster);
	}
	passed = cluster->failure[0] == 0;
	printf("seed %llu %s: %s, %llu entries, %d hosts\n", (unsigned long long)seed,
	       options->mode, passed ? "passed" : cluster->failure,
	       (unsigned long long)cluster->max_applied_index, cluster->n_nodes);
	for (int i = 0; i < cluster->n_nodes; i++)
		if (cluster->nodes[i].raft.core != NULL)
			sim_member_crash(&cluster->nodes[i].raft);
	sim_fini(&cluster->sim);
	for (int i = 0; i < cluster->n_nodes; i++) {
		sim_member_fini(&cluster->nodes[i].raft);
		if (cluster->nodes[i].spare_disk != NULL)
			sim_disk_free(cluster->nodes[i].spare_disk);
	}
	free(cluster);
	return passed;
}

int main(int argc, char **argv)
{
	struct options options = {.mode = "hostile"};

	for (int i = 1; i + 1 < argc; i += 2) {
		if (strcmp(argv[i], "--mode") == 0)
			options.mode = argv[i + 1];
		else if (strcmp(argv[i], "--off") == 0)
			options.disabled_guards = (uint32_t)strtoul(argv[i + 1], NULL, 0);
	}
	return sim_run_seeds(argc, argv, run_seed, &options);
}
