/*
 * A manager for the dashboard's tests. Its store, orchestration logic and operator API are real,
 * but its nodes are simulated. There is no Raft, so proposals are applied directly. No containers
 * are started. Instead, each task is immediately reported as running. To make a task fail, set
 * BROKEN=1 as its first environment variable. With CRASHING=1, it instead exits and awaits its
 * eighth restart. SIGUSR1 stops the heartbeats of one node. SIGUSR2 makes a node join, whose
 * processor is full, and ends a backup of the volume shop_data. SIGHUP has an undo of shop fail.
 *
 *	fake_cluster SOCKET NODES ZONES
 *
 * NODES is the number of nodes, and ZONES is the number of availability zones.
 */
#include "base/assert.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/control.h"
#include "manager/data/copies.h"
#include "manager/store/events.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/page/fake_past.h"

#include <stdio.h>
#include <sys/param.h>

enum { N_MANAGERS = 3, NODE_ID_TO_SILENCE = 20, TICK_MS = 200 };
#define NODE_MEMORY_BYTES (UINT64_C(64) << 30)

static struct {
	struct store *store;
	struct leader *leader;
	struct sw_rand rand;
	uint64_t n_nodes;
	unsigned n_zones;
	size_t n_managers;
	uint64_t busy_node_id;            /* 0 until SIGUSR2 */
	uint64_t silent_node_id;          /* 0 until SIGUSR1 */
	struct ordered_map changed_tasks; /* the tasks that have changed since the last tick */
} cluster;

static int apply_tx(const struct store_tx *tx, struct sw_error *err)
{
	sw_autofree uint8_t *entry = NULL;
	size_t entry_size = store_tx_pack(tx, &entry);

	return store_apply(cluster.store, store_applied_index(cluster.store) + 1, entry, entry_size,
			   err);
}

/* Nodes are assigned to zones in turn. Each region has five zones, such as "fra-a" to "fra-e". */
static Pb__Node *add_node(struct store_tx *tx, uint64_t id)
{
	static const char *const regions[] = {"fra", "ams", "lon", "mad", "par", "waw"};
	unsigned zone = (unsigned)(id - 1) % cluster.n_zones,
		 number_in_zone = (unsigned)(id - 1) / cluster.n_zones + 1;
	sw_autofree char *zone_name =
		sw_asprintf("%s-%c", regions[zone / 5 % SW_COUNT(regions)], 'a' + zone % 5);
	Pb__Node *n = msg_new(&pb__node__descriptor);

	n->id = id;
	n->state = PB__NODE_STATE__NODE_READY;
	n->raft_id = id <= cluster.n_managers ? id : 0;
	n->spec = msg_new(&pb__node_spec__descriptor);
	n->role = n->spec->role =
		id <= cluster.n_managers ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
	msg_kv_set(&n->spec->labels, &n->spec->n_labels, "zone", zone_name);
	if (number_in_zone >= 6 && number_in_zone <= 8)
		msg_kv_set(&n->spec->labels, &n->spec->n_labels, "disk", "ssd");
	n->description = msg_new(&pb__node_description__descriptor);
	n->description->hostname = sw_asprintf("%s-%02u", zone_name, number_in_zone);
	n->description->format_version = newest_supported_format;
	n->manager_format_version = newest_supported_format;
	n->description->resources = msg_new(&pb__resources__descriptor);
	n->description->resources->nano_cpus = 16000000000;
	n->description->resources->memory = NODE_MEMORY_BYTES;
	return store_tx_create(tx, PB__KIND__KIND_NODE, n);
}

static void create_cluster(void)
{
	struct store_tx *tx = store_tx_new(cluster.store, sw_wall_ms());
	Pb__Cluster *c = msg_new(&pb__cluster__descriptor);

	c->id = 1;
	cluster_set_defaults(c);
	c->subnet_size = CLUSTER_DEFAULT_SUBNET_SIZE;
	c->format_version = newest_supported_format;
	msg_set_str(&c->name, "harbor");
	msg_add_str(&c->address_pools, &c->n_address_pools, "10.0.0.0/8");
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	for (uint64_t id = 1; id <= cluster.n_nodes; id++)
		add_node(tx, id);
	SW_ASSERT(apply_tx(tx, NULL) == 0);
	store_tx_free(tx);
}

/* ---- simulated agents ---- */

static void store_on_change(void *arg, const struct store_change *change, uint64_t index)
{
	(void)arg, (void)index;
	if (change->kind == PB__KIND__KIND_TASK)
		ordered_map_set(&cluster.changed_tasks, ordered_map_id_key(change->id), &cluster);
}

/* Acts as the task's agent: reports that the task has reached its desired state, or has failed. */
static void report_task_status(const Pb__Task *t)
{
	const Pb__ContainerSpec *c = store_revision(cluster.store, t->revision_id)->task->container;
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;

	status.task_id = t->id;
	status.time_ms = sw_wall_ms();
	status.state = task_counts_as_replica(t) ? t->desired : PB__TASK_STATE__TASK_SHUTDOWN;
	if (status.state == PB__TASK_STATE__TASK_RUNNING && c->n_env > 0 &&
	    sw_streq(c->env[0], "BROKEN=1")) {
		status.state = PB__TASK_STATE__TASK_FAILED;
		status.message = (char *)"exited with code 1";
	}
	bool crashes = t->state == PB__TASK_STATE__TASK_RUNNING && task_counts_as_replica(t) &&
		       t->restarts == 0 && c->n_env > 0 && sw_streq(c->env[0], "CRASHING=1");

	if (crashes) {
		status.restarting = true;
		status.restarts = status.exits = 8;
		status.last_exit_ms = status.time_ms;
		status.last_exit = (char *)"exit status 1";
		status.message = (char *)"non-zero exit (1); restart 8 has a delay of 1310.7 s";
	}
	if (status.state > t->state || crashes)
		leader_record_status(cluster.leader, t->node_id, &status);
}

static void cluster_on_tick(struct sw_timer *timer)
{
	struct store_tx *tx;

	for (uint64_t id = 1, now = sw_mono_ms(); id <= cluster.n_nodes; id++)
		if (id != cluster.silent_node_id) {
			leader_record_heartbeat(cluster.leader, id, now);
			leader_record_network_applied_index(cluster.leader, id,
							    store_applied_index(cluster.store));
		}
	for (struct ordered_map_iter it = ordered_map_begin(&cluster.changed_tasks);
	     ordered_map_next(&it) != NULL;) {
		const Pb__Task *t = store_task(cluster.store, it.key.first);

		if (t != NULL && task_holds_resources(t) && t->node_id != cluster.silent_node_id)
			report_task_status(t);
	}
	ordered_map_fini(&cluster.changed_tasks);
	tx = leader_compute_pass(cluster.leader, sw_wall_ms(), sw_mono_ms());
	sw_timer_set(timer, tx != NULL ? 0 : TICK_MS);
	if (tx != NULL) {
		leader_finish_pass(cluster.leader, apply_tx(tx, NULL));
		store_tx_free(tx);
	}
}

/* Reports made-up figures for CPU, memory and disk usage. They vary by node, but not over time. */
static void handle_usage(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__UsageRequest *request = (const Pb__UsageRequest *)m;
	sw_automsg Pb__UsageReply *reply = msg_new(&pb__usage_reply__descriptor);

	(void)arg;
	for (size_t i = 0; i < request->n_nodes; i++) {
		Pb__NodeUsage *u = msg_new(&pb__node_usage__descriptor);
		uint64_t node_hash = sw_hash(&request->nodes[i], sizeof(uint64_t));

		u->node_id = request->nodes[i];
		u->memory = NODE_MEMORY_BYTES;
		u->host = msg_new(&pb__host_usage__descriptor);
		u->host->cpu_total = sw_mono_ms();
		u->host->cpu_busy = u->host->cpu_total * (20 + node_hash % 41) / 100;
		if (u->node_id == cluster.busy_node_id)
			u->host->cpu_busy = u->host->cpu_total;
		u->host->memory_used = NODE_MEMORY_BYTES * (30 + node_hash % 37) / 100;
		u->host->disk_total = 100;
		u->host->disk_used = 15 + node_hash % 29;
		msg_add(&reply->nodes, &reply->n_nodes, u);
	}
	rpc_stream_reply(s, &reply->base);
}

static void commit_with_events(struct store_tx *owned_tx)
{
	events_record_changes(owned_tx, &cluster.rand);
	SW_ASSERT(apply_tx(owned_tx, NULL) == 0);
	store_tx_free(owned_tx);
}

/* Like a real node, it gets its record first, and tells its name once it has connected. */
static uint64_t join_node(void)
{
	uint64_t id = ++cluster.n_nodes;
	struct store_tx *tx = store_tx_new(cluster.store, sw_wall_ms());
	Pb__Node *n = add_node(tx, id);
	Pb__NodeDescription *description = take_ptr(&n->description);

	n->state = PB__NODE_STATE__NODE_UNKNOWN;
	commit_with_events(tx);
	tx = store_tx_new(cluster.store, sw_wall_ms());
	n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);
	n->description = description;
	n->state = PB__NODE_STATE__NODE_READY;
	commit_with_events(tx);
	return id;
}

static void end_backup(void)
{
	struct store_tx *tx = store_tx_new(cluster.store, sw_wall_ms());

	events_add(tx, &cluster.rand,
		   &(struct event){"volume", "backup", sw_id_new(&cluster.rand), "shop_data",
				   "snapshot 4f0c2a9e is in vault"});
	commit_with_events(tx);
}

static void fail_undo(void)
{
	struct store_tx *tx = store_tx_new(cluster.store, sw_wall_ms());
	Pb__VolumeGroup *g = msg_new(&pb__volume_group__descriptor);
	Pb__GroupMember *m = msg_new(&pb__group_member__descriptor);
	Pb__GroupOperation *op = g->operation = msg_new(&pb__group_operation__descriptor);

	g->id = sw_id_new(&cluster.rand);
	g->primary_id = 1;
	g->state_ms = sw_wall_ms();
	msg_set_str(&m->name, "shop_data");
	msg_add(&g->members, &g->n_members, m);
	op->joint_ids = sw_memdup(&g->id, sizeof g->id);
	op->n_joint_ids = 1;
	op->undoes = 7;
	msg_set_str(&op->project, "shop");
	msg_set_str(&op->actor, "ann");
	msg_set_str(&op->error, "the disk is full");
	copies_record_unused(tx, m->name, g->primary_id)->group_id = g->id;
	store_tx_create(tx, PB__KIND__KIND_VOLUME_GROUP, g);
	SW_ASSERT(apply_tx(tx, NULL) == 0);
	store_tx_free(tx);
}

static void cluster_on_signal(uv_signal_t *s, int signum)
{
	(void)s;
	if (signum == SIGUSR1) {
		cluster.silent_node_id = NODE_ID_TO_SILENCE;
		return;
	}
	if (signum == SIGHUP) {
		fail_undo();
		return;
	}
	cluster.busy_node_id = join_node();
	end_backup();
}

/* ---- stand-ins for Raft and the rest of the manager ---- */

static void propose(void *arg, const struct store_tx *tx,
		    void (*cb)(void *cb_arg, int rc, const struct sw_error *err), void *cb_arg)
{
	struct sw_error err = {0};

	(void)arg;
	cb(cb_arg, apply_tx(tx, &err), &err);
}

static int64_t get_wall_ms(void *arg)
{
	(void)arg;
	return sw_wall_ms();
}

static size_t list_managers(void *arg, Pb__ManagerStatus *out, size_t cap)
{
	(void)arg, (void)cap;
	for (size_t i = 0; i < cluster.n_managers; i++) {
		pb__manager_status__init(&out[i]);
		out[i].node_id = out[i].raft_id = i + 1;
		out[i].leader = i == 0;
		out[i].reachable = true;
	}
	return cluster.n_managers;
}

int main(int argc, char **argv)
{
	static const struct rpc_method fake_agent_methods[] = {
		{CONTROL_PATH "Usage", &pb__usage_request__descriptor, &pb__usage_reply__descriptor,
		 RPC_UNARY, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handle_usage},
		{0},
	};
	struct control_env env = {.proposer = {propose, get_wall_ms, &cluster.rand},
				  .list_managers = list_managers,
				  .self_node_id = 1,
				  .loop = uv_default_loop()};
	struct rpc_method_table tables[] = {{control_methods},
					    {control_project_methods},
					    {fake_agent_methods},
					    {fake_past_methods},
					    {0}};
	struct store_watcher watcher = {.on_change = store_on_change};
	struct rpc_server *server;
	struct sw_timer tick;
	struct sw_error err;
	uv_signal_t sigusr1_handle, sigusr2_handle, sighup_handle;
	uint64_t n_zones;

	if (argc != 4 || !sw_parse_u64(argv[2], 1000000, &cluster.n_nodes) ||
	    !sw_parse_u64(argv[3], 30, &n_zones) || n_zones == 0) {
		fputs("Usage: fake_cluster SOCKET NODES ZONES\n", stderr);
		return 2;
	}
	signal(SIGPIPE, SIG_IGN);
	sw_rand_init(&cluster.rand, 7);
	env.store = cluster.store = store_new();
	env.leader = cluster.leader = leader_new(cluster.store, 1);
	store_watch(cluster.store, &watcher);
	cluster.n_zones = (unsigned)n_zones;
	cluster.n_managers = MIN(cluster.n_nodes, N_MANAGERS);
	create_cluster();
	leader_begin_term(cluster.leader, sw_mono_ms());
	tables[0].arg = tables[1].arg = control_new(&env);
	server = rpc_server_new(env.loop, &(struct rpc_server_options){.tables = tables});
	SW_ASSERT(rpc_server_listen_unix(server, argv[1], 0600, &err) == 0);
	sw_timer_init(&tick, env.loop, NULL, cluster_on_tick);
	sw_timer_set(&tick, 0);
	uv_signal_init(env.loop, &sigusr1_handle);
	uv_signal_start(&sigusr1_handle, cluster_on_signal, SIGUSR1);
	uv_signal_init(env.loop, &sigusr2_handle);
	uv_signal_start(&sigusr2_handle, cluster_on_signal, SIGUSR2);
	uv_signal_init(env.loop, &sighup_handle);
	uv_signal_start(&sighup_handle, cluster_on_signal, SIGHUP);
	puts("ready");
	fflush(stdout);
	return uv_run(env.loop, UV_RUN_DEFAULT);
}
