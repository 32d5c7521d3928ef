/** The managers in the simulators of volumes: a real store, leader and assigner, without Raft. */
#pragma once

#include "base/rand.h"
#include "manager/dispatch/assigner.h"
#include "manager/leader/leader.h"

#define REQUIRE(condition) ((condition) ? (void)0 : sim_fail(#condition, __func__))

enum { N_NODES = 4, MANAGER_ID = 1 }; /* the nodes have the IDs 1 to 4, and the names n1 to n4 */

enum request {
	REQUEST_CANCEL,
	REQUEST_FORCED_PROMOTION,
	REQUEST_PROMOTION,
	REQUEST_RESTORE,
	REQUEST_BACKUP,
	REQUEST_MOVE, /* so is any higher number */
};

extern struct volume_managers {
	uint64_t seed, index, mono_ms;
	struct sw_rand rand;
	int64_t now_ms;
	struct store *store;
	struct leader *leader;
	struct assigner *assigner;
	struct store_watcher watcher;
	size_t snapshot_len; /* 0 until managers_back_up */
} sim;

_Noreturn void sim_fail(const char *rule, const char *function);
/** Returns a random number from 0 to n - 1. */
int below(int n);

/** Resets `sim`, with an empty store. */
void managers_init(uint64_t seed);
/** Makes the leader and the assigner. The caller begins the term. */
void managers_start(void (*on_change)(void *arg, const struct store_change *c, uint64_t index));
/** Returns the result of store_apply. */
int managers_commit(struct store_tx *owned_tx);
/** Creates a row from its text (msg_text.h). */
void managers_create(struct store_tx *tx, Pb__Kind kind, uint64_t id, const char *text);
/** Creates the cluster, its nodes, and the backup target "offsite". */
void managers_create_cluster(struct store_tx *tx);
void managers_back_up(void);
/** Goes back to the last backup, and begins a term. */
void managers_restore(void);

/** Makes a request, and confirms it if asked to. `node` may be "". The managers may refuse. */
void operator_request(enum request kind, const char *volume, const char *node);
/** Returns false if the managers refuse. `kept` may be "". */
bool operator_adopt(const char *volume, const char *node, const char *kept);
/** Adopts what a waiting task advises. Returns whether it has. */
bool operator_follow_advice(void);
