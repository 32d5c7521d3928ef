/** What project_sim.c and undo_sim.c share: the project, its time, and a fault at each step. */
#pragma once

#include "tests/sim/project_sim.h"

enum { PATIENCE_TICKS = 2000, LONG_TICKS = 300, FOREVER = 1 << 30 };
enum fault { FAULT_AGENT, FAULT_REBOOT, FAULT_CUT, FAULT_DEATH, N_NODE_FAULTS };
/* The faults are numbered: first those of n1, then those of the other nodes, and then this one. */
enum { LEADER_DEATH = N_NODES * N_NODE_FAULTS, N_FAULTS };

extern unsigned n_tried; /* faults, since world_begin */

void world_read_options(int argc, char **argv);
/** Creates the cluster and the project. A pinned service can run on one node only. */
void world_begin(uint64_t seed, bool pins_services);
/** Gives each node, and then the leader, one step. */
void world_advance(void);
void world_check_no_mix(void);

/** Each simulator has its own, which calls world_advance and checks its invariants. */
void tick(void);
void tick_until(bool (*is_done)(void));

const Pb__VolumeGroup *group_of(int volume);
/** Whether no backup or operation is under way. */
bool is_idle(void);
/** Whether all nodes are ready too, and each service runs on the data that it should. */
bool is_all_well(void);

/** Returns the node if it stays down until the caller revives it, and otherwise NULL. */
struct node *strike(int number);
/** Ticks until all is well. Before each tick, a copy of the process suffers each fault. Returns the ticks. */
int go_through(const char *work, int n_faults, void (*suffer)(int number));
