#include "tests/sim/volume_managers.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/requests.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <inttypes.h>
#include <stdio.h>

struct volume_managers sim;
static uint8_t saved_store[8 << 20];

_Noreturn void sim_fail(const char *rule, const char *function)
{
	printf("seed %" PRIu64 ": FAILED in %s: %s\n", sim.seed, function, rule);
	exit(1);
}

int below(int n)
{
	return (int)sw_rand_below(&sim.rand, (uint64_t)n);
}

/* ---- the managers ---- */

void managers_init(uint64_t seed)
{
	sim = (struct volume_managers){
		.seed = seed, .now_ms = 1800000000000, .mono_ms = 1000, .store = store_new()};
	sw_rand_init(&sim.rand, seed);
}

void managers_start(void (*on_change)(void *arg, const struct store_change *c, uint64_t index))
{
	sim.watcher = (struct store_watcher){.on_change = on_change};
	sim.leader = leader_new(sim.store, sw_rand_below(&sim.rand, UINT32_MAX));
	sim.assigner = assigner_new(sim.store);
	store_watch(sim.store, &sim.watcher);
}

int managers_commit(struct store_tx *owned_tx)
{
	sw_autofree uint8_t *entry = NULL;
	size_t n = store_tx_pack(owned_tx, &entry);
	int rc = store_tx_is_empty(owned_tx) ? 0
					     : store_apply(sim.store, ++sim.index, entry, n, NULL);

	store_tx_free(owned_tx);
	return rc;
}

void managers_create(struct store_tx *tx, Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, text);

	object->id = id;
	store_tx_create(tx, kind, object);
}

void managers_create_cluster(struct store_tx *tx)
{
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

		managers_create(tx, PB__KIND__KIND_NODE, id, text);
	}
	managers_create(
		tx, PB__KIND__KIND_BACKUP_TARGET, 1,
		"spec { name: \"offsite\" repository: \"s3:x\" password: \"p\" node_id: 1 }");
}

void managers_back_up(void)
{
	struct store_snapshot *snapshot = store_snapshot_begin(sim.store);

	sim.snapshot_len = 0;
	for (size_t n = 1; n > 0; sim.snapshot_len += n)
		n = store_snapshot_read(snapshot, saved_store + sim.snapshot_len,
					sizeof saved_store - sim.snapshot_len);
	store_snapshot_end(snapshot);
}

void managers_restore(void)
{
	struct store_tx *tx;

	leader_free(sim.leader);
	assigner_free(sim.assigner);
	store_free(sim.store);
	sim.store = store_new();
	REQUIRE(store_restore(sim.store, saved_store, sim.snapshot_len, NULL) == 0);
	tx = store_tx_new(sim.store, sim.now_ms);
	volumes_distrust_records(tx);
	REQUIRE(managers_commit(tx) == 0);
	managers_start(sim.watcher.on_change);
	leader_begin_term(sim.leader, sim.mono_ms);
	leader_allow_time_to_reconnect(sim.leader);
}

/* ---- the operator ---- */

void operator_request(enum request kind, const char *volume, const char *node)
{
	static char snapshot[65] =
		"0000000000000000000000000000000000000000000000000000000000000000";
	const struct sched *sched = leader_get_scheduler(sim.leader);
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	Pb__VolumeMoveRequest move = PB__VOLUME_MOVE_REQUEST__INIT;
	Pb__VolumePromoteRequest promote = PB__VOLUME_PROMOTE_REQUEST__INIT;
	Pb__VolumeBackupRequest backup = PB__VOLUME_BACKUP_REQUEST__INIT;
	Pb__VolumeRestoreRequest restore = PB__VOLUME_RESTORE_REQUEST__INIT;
	struct sw_error err;
	int rc;

	move.volume = promote.volume = backup.volume = restore.volume = (char *)volume;
	move.node = restore.node = (char *)node;
	move.cancel = kind == REQUEST_CANCEL;
	promote.force = kind == REQUEST_FORCED_PROMOTION;
	restore.snapshot = snapshot;
	if (kind == REQUEST_FORCED_PROMOTION || kind == REQUEST_PROMOTION) {
		rc = volumes_promote(tx, sched, &promote, reply, &err);
		promote.confirmed_node_id = reply->node_id;
		if (rc == 0 && *reply->question != 0)
			rc = volumes_promote(tx, sched, &promote, reply, &err);
	} else if (kind == REQUEST_RESTORE) {
		rc = volumes_restore(tx, &restore, reply, &err);
	} else {
		rc = kind == REQUEST_BACKUP ? volumes_back_up(tx, &backup, reply, &err)
					    : volumes_move(tx, sched, &move, reply, &err);
	}
	if (rc == 0)
		REQUIRE(managers_commit(tx) == 0);
	else
		store_tx_free(tx);
}

bool operator_adopt(const char *volume, const char *node, const char *kept)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	Pb__VolumeAdoptRequest r = PB__VOLUME_ADOPT_REQUEST__INIT;
	struct sw_error err;

	r.volume = (char *)volume;
	r.node = (char *)node;
	r.kept = (char *)kept;
	if (volumes_adopt(tx, leader_get_scheduler(sim.leader), &r, reply, &err) == 0) {
		REQUIRE(*reply->question != 0 && store_tx_is_empty(tx)); /* it asks first */
		r.confirmed_node_id = reply->node_id;
		if (volumes_adopt(tx, leader_get_scheduler(sim.leader), &r, reply, &err) == 0)
			return managers_commit(tx) == 0;
	}
	store_tx_free(tx);
	return false;
}

bool operator_follow_advice(void)
{
	static const char advice[] = "run: swarmctl volume adopt ";
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(sim.store, 0, &it)) != NULL;) {
		const char *command = strstr(t->message, advice);
		sw_autofree char *node =
			command != NULL ? sw_strndup(command + sizeof advice + 1, 2) : NULL;

		if (node != NULL && t->desired <= PB__TASK_STATE__TASK_RUNNING)
			return operator_adopt((char[]){command[sizeof advice - 1], 0}, node, "");
	}
	return false;
}
