/**
 * A member of a simulated Raft group: the real consensus core on a simulated disk and network. The
 * caller supplies the replicated state machine through struct sim_member_ops.
 */
#pragma once

#include "tests/sim/sim_disk.h"
#include "tests/sim/sim_net.h"

struct sim_member_ops {
	/** Returns a snapshot, which the member frees. Sets *ret_n to the snapshot's size. */
	uint8_t *(*take_snapshot)(void *arg, size_t *ret_n);
	void (*apply)(void *arg, uint64_t index, const struct consensus_entry *e);
	int (*restore)(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err);
	void (*on_leader_changed)(void *arg, bool is_leader, uint64_t leader_id);
	void (*on_fatal)(void *arg, const struct sw_error *reason);
	/** Called after every input to the core; may be NULL. */
	void (*after_step)(void *arg);
	/** Reports the result of a membership change; may be NULL. */
	void (*on_membership_change_done)(void *arg, int status, uint64_t index);
};

struct sim_member {
	struct sim_net *net;
	int host_number;             /* the Raft ID is host_number + 1 */
	struct consensus_core *core; /* NULL while the member is down */
	struct sim_disk *disk;
	Pb__ManagerFault loss; /* what the next boot is told */
	bool is_writing_snapshot;
	uint8_t *snapshot;
	size_t snapshot_size;
	const struct sim_member_ops *ops;
	void *arg;
};

/**
 * Creates a member without starting it. Its disk holds one log entry: the initial configuration,
 * with `n_voters` voters. If `n_voters` is 0, the disk is empty and the member waits to join.
 */
void sim_member_init(struct sim_member *m, struct sim_net *net, int host_number, int n_voters,
		     const struct sim_member_ops *ops, void *arg);
void sim_member_fini(struct sim_member *m);
/**
 * Starts the member from its disk, ignoring the ID and address in `options`. Returns false if the
 * core refuses to start.
 */
bool sim_member_boot(struct sim_member *m, struct consensus_core_options options);
void sim_member_crash(struct sim_member *m);
void sim_member_tick(struct sim_member *m);
void sim_member_receive(struct sim_member *m, int from_host_number, const uint8_t *p, size_t n);
