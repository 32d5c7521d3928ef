/*
 * Measures how fast the leader places tasks in a simulated cluster, and how much memory each task
 * uses. The benchmark times the leader's passes (rounds of decisions), including the transactions
 * that they produce and the nodes' heartbeats. It does not use Raft or the disk.
 *
 *	bench_leader [NODES [TASKS [SERVICES]]]
 */
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "manager/leader/leader.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <malloc.h>
#include <stdio.h>

enum { HEARTBEAT_MS = 500 };

struct bench {
	struct store *store;
	struct leader *leader;
	uint64_t log_index;
};

static size_t heap_bytes(void)
{
	struct mallinfo2 m = mallinfo2();

	return m.uordblks + m.hblkhd;
}

static int commit(struct bench *b, struct store_tx *tx, uint64_t *total_apply_us)
{
	struct sw_error err = {0};
	uint8_t *entry;
	size_t entry_size = store_tx_pack(tx, &entry);
	uint64_t start_us = sw_mono_us();
	int rc = store_apply(b->store, ++b->log_index, entry, entry_size, &err);

	if (total_apply_us != NULL)
		*total_apply_us += sw_mono_us() - start_us;
	free(entry);
	store_tx_free(tx);
	return rc;
}

static void create_cluster(struct bench *b, uint64_t n_nodes)
{
	struct store_tx *tx = store_tx_new(b->store, 1);
	Pb__Cluster *c = sw_new(Pb__Cluster);

	pb__cluster__init(c);
	c->id = 1;
	cluster_set_defaults(c);
	c->format_version = newest_supported_format; /* as in any new cluster */
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	for (uint64_t id = 1; id <= n_nodes; id++) {
		Pb__Node *node = sw_new(Pb__Node);

		pb__node__init(node);
		node->id = id;
		node->state = PB__NODE_STATE__NODE_READY;
		node->spec = sw_new(Pb__NodeSpec);
		pb__node_spec__init(node->spec);
		store_tx_create(tx, PB__KIND__KIND_NODE, node);
	}
	commit(b, tx, NULL);
}

static void add_service(struct bench *b, uint64_t id, uint64_t replicas)
{
	struct store_tx *tx = store_tx_new(b->store, 1);
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r = sw_new(Pb__Revision);
	char name[32];

	snprintf(name, sizeof name, "service-%llu", (unsigned long long)id);
	pb__service__init(s);
	s->id = s->revision_id = id;
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, name);
	s->spec->replicas = replicas;
	pb__revision__init(r);
	r->id = r->service_id = id;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	r->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(r->task->container);
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	commit(b, tx, NULL);
}

int main(int argc, char **argv)
{
	uint64_t n_nodes = argc > 1 ? strtoull(argv[1], NULL, 10) : 10000;
	uint64_t n_tasks = argc > 2 ? strtoull(argv[2], NULL, 10) : 1000000;
	uint64_t n_services = argc > 3 ? strtoull(argv[3], NULL, 10) : n_tasks / 1000;
	struct bench b = {.store = store_new()};
	uint64_t start_us, elapsed_us, apply_us = 0, n_passes = 0, mono_ms = 0, n_heartbeats = 0;
	size_t heap_before;
	struct store_tx *tx;

	b.leader = leader_new(b.store, /* seed */ 1);
	create_cluster(&b, n_nodes);
	leader_begin_term(b.leader, 0);
	for (uint64_t i = 1; i <= n_services; i++)
		add_service(&b, i, n_tasks / n_services);
	heap_before = heap_bytes();
	start_us = sw_mono_us();
	while (leader_has_work(b.leader)) {
		mono_ms = (sw_mono_us() - start_us) / 1000;
		for (; n_heartbeats < mono_ms * n_nodes / HEARTBEAT_MS; n_heartbeats++)
			leader_record_heartbeat(b.leader, n_heartbeats % n_nodes + 1, mono_ms);
		tx = leader_compute_pass(b.leader, /* wall_ms */ 1000, mono_ms);
		if (tx == NULL)
			continue;
		leader_finish_pass(b.leader, commit(&b, tx, &apply_us));
		n_passes++;
	}
	elapsed_us = sw_mono_us() - start_us;
	printf("%llu nodes, %zu tasks in %llu services: %.2f s in %llu passes, %.0f placements/s; "
	       "%.2f s spent in store_apply; %.0f bytes per task\n",
	       (unsigned long long)n_nodes, store_count(b.store, PB__KIND__KIND_TASK),
	       (unsigned long long)n_services, (double)elapsed_us / 1e6,
	       (unsigned long long)n_passes, (double)n_tasks * 1e6 / (double)elapsed_us,
	       (double)apply_us / 1e6, (double)(heap_bytes() - heap_before) / (double)n_tasks);
	/* Simulate an election: end the leader's term, and begin a new one. */
	leader_end_term(b.leader);
	start_us = sw_mono_us();
	leader_begin_term(b.leader, mono_ms);
	tx = leader_compute_pass(b.leader, /* wall_ms */ 2000, mono_ms);
	printf("a new leader finishes its first pass %.1f ms after its election\n",
	       (double)(sw_mono_us() - start_us) / 1e3);
	store_tx_free(tx);
	leader_free(b.leader);
	store_free(b.store);
	return 0;
}
