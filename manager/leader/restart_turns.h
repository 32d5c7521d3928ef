/**
 * After an upgrade, managers restart one at a time. That way the others keep a majority, and if the
 * new release fails to start, only one manager goes down. On each manager's host, the agent keeps
 * asking the leader for permission to restart the manager. That permission is called a turn. The
 * leader restarts last.
 *
 * Only the leader knows whose turn it is. A new leader waits before it grants the first turn,
 * because its predecessor may be restarting. This module does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
	/* the maximum time for which one manager's turn may delay the others */
	RESTART_TURN_MAX_MS = 60000,
	/* how long a new leader waits to grant a turn */
	RESTART_TURN_DELAY_AFTER_ELECTION_MS = 5000,
	/* how long the leader waits after a follower's last request before restarting itself */
	RESTART_TURN_LEADER_WAIT_MS = 3000,
};

/** The leader's record of whose turn it is to restart. Times are monotonic. */
struct restart_turns {
	uint64_t node_id;           /* the node whose turn it is, or 0 */
	uint64_t reserved_until_ms; /* no other node gets a turn before this time */
	/*
	 * The time of the latest request from a follower. If no follower has asked yet, this is the
	 * time of the leader's first request.
	 */
	uint64_t leader_wait_start_ms;
};

struct turn_request {
	uint64_t node_id;
	bool is_leader;            /* the requesting manager is the leader */
	unsigned n_other_managers; /* number of other managers */
	unsigned n_caught_up;      /* how many of the others are up and have the whole Raft log */
};

/** Call this when this manager becomes the leader. */
void restart_turns_begin_term(struct restart_turns *t, uint64_t mono_ms);
/** Returns NULL if the requesting manager may restart now, or else the reason it must wait. */
const char *restart_turns_request(struct restart_turns *t, const struct turn_request *r,
				  uint64_t mono_ms);
/** Ends the node's turn. Call this when the node's manager has restarted. */
void restart_turns_release(struct restart_turns *t, uint64_t node_id);
