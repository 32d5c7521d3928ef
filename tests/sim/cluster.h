/**
 * Types and interfaces shared by the files of the cluster simulator:
 *
 *	cluster_sim.c       the main program: creates a cluster and injects faults
 *	cluster_manager.c   managers with the real Raft core, store, leader logic and assignments
 *	cluster_agent.c     agents with the real task code on simulated hosts, and their sessions
 *	cluster_views.c     each node's view of the networks: which tasks it sends connections to
 *	cluster_client.c    operators' requests
 *	cluster_secrets.c   versions of secrets and configs
 *	cluster_stacks.c    a stack and its generations (deployed versions)
 *	cluster_volumes.c   services that keep data on their nodes
 *	cluster_services.c  services that are global, need devices, or have a dependency
 *	cluster_sidecars.c  services that use the network or the volumes of another
 *	cluster_health.c    services under Compose's rules that pass their check late or never
 *	cluster_nodes.c     nodes that leave permanently, and nodes that join
 *	cluster_reboots.c   hosts that shut down, reboot, or return after a silence
 *	cluster_releases.c  upgrades of the software and of the data format
 *	cluster_recovery.c  recovery from the faults, then a calm phase without random faults
 *	cluster_scenario.c  the operator of a scenario, which takes the place of the random requests:
 *	cluster_replacements.c  every cause of a planned replacement, with visitors
 *	cluster_job_rules.c     migrations and scheduled jobs
 *	cluster_check.c     invariants, and checks of the final state
 *	cluster_overview.c  the dashboard's counts, compared with a recount
 *	cluster_indexes.c   the managers' in-memory lookup tables, compared with their store
 */
#pragma once

#include "agent/cluster/held_views.h"
#include "base/clock.h"
#include "base/list.h"
#include "base/ordered_map.h"
#include "manager/consensus/core.h"
#include "manager/control/internal.h"
#include "manager/dispatch/assigner.h"
#include "manager/leader/leader.h"
#include "manager/overview/overview.h"
#include "proto/condition/progress.h"
#include "tests/sim/sim_host.h"
#include "tests/sim/sim_jobs.h"
#include "tests/sim/sim_member.h"

#define NETWORK_NAME        "net"
#define SECOND_NETWORK_NAME "second"
#define DEVICE_KIND         "gpu"

enum {
	NETWORK_ID = 77,
	SECOND_NETWORK_ID,
	N_MANAGERS = 3,
	N_AGENTS = 8,
	FAULT_PHASE_MS = 30000,
	HEAL_PHASE_MS = 60000,
	MAX_COMPARED_INDEX = 60000, /* stop comparing managers at this log index */
	MAX_SERVICES = 12,
	N_FILES = 4,                  /* a "file" is a secret or a config */
	REPORT_INTERVAL_MS = 300,     /* time between an agent's reports */
	MAX_AGENT_DOWNTIME_MS = 8000, /* longest time between a kill and the restart */
	NODE_MEMORY = 600,            /* bytes; leaves the cluster one node to spare */
	MAX_TASK_MEMORY = 25,         /* bytes; the largest reservation of a task */
};

struct pending_proposal { /* a proposed log entry that is not yet applied */
	struct sw_list link;
	uint64_t index, term;
	void (*done)(void *arg, int rc);
	void *arg;
};

struct manager {
	struct world *world;
	int host_number; /* identifies this manager in the simulated network */
	struct sim_member raft;
	struct store *store;
	struct store_watcher watcher;
	struct leader *leader_logic;
	struct assigner *assigner; /* computes the assignments for this manager's agents */
	struct overview *overview;
	struct sw_list proposals;
	uint64_t next_pass_ms; /* when the leader's loop must run next */
	uint64_t epoch;        /* identifies the manager's latest period as leader, or 0 if none */
	bool is_leader;
	bool was_leader;             /* the value of `is_leader` at the last tick */
	uint32_t max_format_version; /* the newest format version that its software supports */
	size_t n_writes;             /* operators' writes in progress */
	bool has_exclusive_write;    /* a write that must run alone is in progress */
};

struct agent {
	struct world *world;
	struct host host;
	uint64_t node_id; /* IDs start at 1 */
	/* the ID that the node will get if its pending join request succeeds, or 0 */
	uint64_t next_node_id;
	uint32_t max_format_version; /* the newest format version that its software supports */
	int manager_index;           /* the manager that this agent is attached to, or -1 */
	/* the `epoch` of the leader that has all of this agent's task statuses, or 0 */
	uint64_t statuses_sent_epoch;
	uint64_t next_attach_ms, next_report_ms;
	uint64_t restart_at_ms; /* when the agent restarts after a kill */
	/* (task ID, network ID) -> struct endpoint_state: which tasks get connections */
	struct ordered_map endpoints;
	struct sw_list pending_view_changes; /* changes that the kernel has not yet applied */
	uint64_t assignments_version;        /* the latest version received; 0 after a restart */
	struct held_views held_views;
	uint64_t highest_version_ever_seen; /* assignments_version, kept across restarts */
	uint64_t last_not_ready_ms;         /* when a manager last considered this node not ready */
	bool is_down;                       /* the host is down */
	uint64_t shutdown_since_ms;         /* when the host began to shut down, or 0 */
	bool shutdown_is_done;
	bool is_cut_off;              /* cut off from all managers */
	uint64_t credentials_version; /* version of the agent's registry credentials, or 0 */
	/* the agent applies no network changes, but otherwise works */
	bool is_network_stuck;
};

struct expected_service { /* what operators expect of a service after their acknowledged writes */
	uint64_t id;
	char name[32];
	uint64_t replicas; /* as of the last acknowledged write */
	bool creation_acked, removal_acked;
	bool outcome_unknown;   /* a write may or may not have been applied */
	bool had_failing_image; /* the service had a failing image when the calm phase began */
	uint64_t min_healthy;   /* the fewest healthy tasks allowed in the calm phase */
	uint64_t tasks_digest;  /* a digest of the service's live tasks, to detect replacements */
	bool task_failed; /* the simulator has made one of its tasks crash or turn unhealthy */
};

struct expected_file { /* what operators expect of a secret or config */
	Pb__Kind kind;
	char name[16];
	uint64_t acked_version_id; /* the ID of the last acknowledged version */
	bool outcome_unknown;      /* a later write may or may not have been applied */
};

/** The whole simulated cluster, and what the checks remember about it. */
struct world {
	const struct scenario *scenario; /* NULL for random requests */
	struct sim sim;
	struct sim_net net;
	struct manager managers[N_MANAGERS];
	struct agent agents[N_AGENTS];
	struct expected_service services[MAX_SERVICES];
	size_t n_services;
	struct expected_file files[N_FILES];
	/* Each new version of a file gets the next number from this counter as its content. */
	uint64_t last_content_number;
	/* ID of a secret or config -> its content, cast to a pointer */
	struct ordered_map file_contents;
	/* (stack ID, generation) -> its fingerprint, cast to a pointer */
	struct ordered_map generation_fingerprints;
	uint64_t n_deploys_checked; /* the number of acknowledged deploys that were checked */
	uint64_t job_ids[2];        /* [0] is a plain job, [1] a scheduled one */
	/* These three services are created by cluster_services.c. */
	uint64_t global_service_id, device_service_id, dependent_service_id;
	uint32_t started_device_slots; /* bitmask: the device service's slots that have started */
	uint64_t last_node_id;         /* the highest node ID assigned so far */
	uint64_t n_credential_changes; /* counts changes to the registry's credentials */
	uint64_t n_extra_networks;     /* unused networks that operators have created */
	/* These two maps hold a time for each task ID, stored as (void *)(time + 1). */
	struct ordered_map stopping_since;          /* when the task was first asked to stop */
	struct ordered_map running_since;           /* when the task last started running */
	uint64_t state_digests[MAX_COMPARED_INDEX]; /* the first digest seen at each log index */
	uint64_t max_applied_index;                 /* the highest index applied by any manager */
	uint64_t n_stop_checks, n_reachability_checks; /* for the run's summary */
	uint64_t last_epoch;                           /* the newest leader's `epoch` */
	uint32_t first_format; /* the data format that the cluster is created with */
	bool may_downgrade;    /* hosts may be downgraded, so the data format must not change */
	bool faults_ended;     /* faults and random requests have ended */
	bool calm;             /* the cluster has recovered, and the calm phase has begun */
	char failure[600];     /* empty until a check fails */
};

/**
 * Fails the run. Only the first failure is kept. `a` and `b` are any two numbers that help with
 * debugging; they are printed after the message.
 */
void world_fail(struct world *w, const char *message, uint64_t a, uint64_t b);
/** Runs the simulation for `duration_ms`. */
void world_run(struct world *w, uint64_t duration_ms, bool inject_faults);
/**
 * Stops injecting faults, waits, and checks that every acknowledged change is in effect. Then runs
 * the calm phase (cluster_recovery.c).
 */
void world_heal(struct world *w);

/* cluster_manager.c */
void manager_init(struct manager *m, struct world *w, int host_number);
void manager_boot(struct manager *m);
void manager_crash(struct manager *m);
void manager_tick(struct manager *m);
/**
 * Returns false if the proposal is refused, in which case `done` is not called. Otherwise `done` is
 * called exactly once, with 0 or an error. SW_EUNKNOWN means that the outcome is unknown.
 */
bool manager_propose(struct manager *m, const struct store_tx *tx, void (*done)(void *arg, int rc),
		     void *arg);
/** The `deliver` callback of struct sim_net; `arg` is the world. */
void deliver_to_manager(void *arg, int from, int to, const uint8_t *p, size_t n);
struct manager *find_leader(struct world *w);

/* cluster_agent.c */
void agent_init(struct agent *a, struct world *w, uint64_t node_id);
/** Call this after sim_fini. */
void agent_fini(struct agent *a);
void agent_tick(struct agent *a);
/** Kills the agent, and restarts it after `downtime_ms`. Its host and containers keep running. */
void agent_kill(struct agent *a, uint64_t downtime_ms);
/** Crashes the host, which also ends its containers. */
void agent_crash_host(struct agent *a);

/* cluster_views.c */
/** Callbacks for struct host_ops; `arg` is the agent. */
void agent_on_network_view(void *arg, const Pb__NetworkView *v);
void agent_on_forget_network(void *arg, uint64_t network_id);
/**
 * Applies the network changes that are due, and acknowledges them. Returns false if there were
 * none.
 */
bool apply_due_network_changes(struct agent *a);
/** Drops the pending network changes. If `including_applied` is set, drops the applied ones too. */
void drop_network_changes(struct agent *a, bool including_applied);
/**
 * Whether the node's view lists the task as an endpoint whose readiness equals `ready`. A node
 * sends new connections only to ready endpoints.
 *
 * Only endpoints that a client could use are considered. Either the endpoint is on the ingress
 * network, or the node runs a container that could connect to it.
 */
bool has_endpoint_visible_to_clients(const struct agent *a, const struct store *s,
				     const Pb__Task *t, bool ready);

bool agent_sends_connections_to(const struct agent *a, uint64_t task_id, uint64_t network_id);

/* cluster_scenario.c */
/** A story of its own, in a cluster that has the newest format, no services and flawless hosts. */
struct scenario {
	const char *name;
	void (*run)(struct world *w, uint64_t seed);
	void (*on_tick)(struct world *w); /* whenever the agents have had a turn */
	/* Checks a transaction that the leader is about to propose. May be NULL. */
	void (*on_pass)(struct manager *m, const struct store_tx *tx);
};
extern const struct scenario replacements_scenario, job_rules_scenario;
/** A method of the operators' API. */
struct operation {
	int (*build)(struct control *c, struct store_tx *tx, const ProtobufCMessage *request,
		     ProtobufCMessage *reply, struct sw_error *err);
	const ProtobufCMessageDescriptor *request, *reply;
};
extern const struct operation op_stack_apply, op_stack_rollback, op_service_update,
	op_service_action, op_node_update, op_rebalance;
/** Sends the request once, and returns whether it was acknowledged. A refusal fails the run. */
bool scenario_try(struct world *w, const struct operation *op, const char *request_text);
/** Sends the request until it is acknowledged. */
__attribute__((format(printf, 3, 4))) void scenario_do(struct world *w, const struct operation *op,
						       const char *format, ...);
const Pb__Service *scenario_service(const struct store *store, const char *name);
/** Judges the service as a deploy would that had begun with the simulation. */
struct progress scenario_judge(const struct store *store, const Pb__Service *s);
/** Runs the simulation until the service has converged. */
void scenario_await(struct world *w, const char *name);

/* cluster_client.c */
void client_tick(struct world *w);
/** Returns the context in which the manager handles an operator's request. */
struct control control_context_of(struct manager *m);
/** Completion callback for manager_propose: `arg` is a struct expected_service. */
void client_on_write_done(void *arg, int rc);
/** Like manager_propose, but refuses a write that the real API would queue behind other writes. */
bool client_propose(struct manager *m, const struct store_tx *tx, void (*done)(void *arg, int rc),
		    void *arg);
/** Starts a service update that switches to `image`. */
void begin_update(struct manager *m, struct store_tx *tx, uint64_t service_id, const char *image);
/**
 * Returns an update config that continues after failures, because the simulated operators never
 * resume a paused update.
 */
Pb__UpdateConfig *client_new_update_config(void);
/** Suspends or resumes the scheduled job. */
void client_suspend_schedule(struct world *w, struct manager *leader, bool suspend);
/** Picks an image at random. Once the faults have ended, it never picks a failing one. */
const char *random_image(struct world *w);
/** Whether the image always fails, so that an update to it must roll back. */
bool is_failing_image(const char *image);

/* cluster_secrets.c */
void create_secrets_and_configs(struct manager *m, struct store_tx *tx);
/**
 * Changes the content of a secret or config. Checks that a service is updated if and only if it
 * uses that secret or config.
 */
void rewrite_secret_or_config(struct manager *m, struct expected_file *f);
/** Adds references to a random subset of the secrets and configs. */
void add_secret_and_config_refs(struct world *w, Pb__ContainerSpec *c);
/**
 * Checks that a container gets the versions of the secrets and configs that its revision lists. A
 * callback for struct host_ops; `arg` is the agent.
 */
void check_container_files(void *arg, uint64_t task_id, const struct rt_spec *spec);
void check_secret_or_config_change(struct manager *m, const struct store_change *c);
/** Whether the service uses the file, according to this manager's state. */
bool is_file_used_by_service(const struct manager *m, const struct expected_file *f,
			     uint64_t service_id);
void check_secrets_and_configs_at_end(struct manager *m);

/* cluster_volumes.c */
void create_stateful_services(struct store_tx *tx, struct control *c);
void update_stateful_service(struct world *w, struct manager *leader);
void check_placement_follows_volume(struct manager *m, const Pb__Task *before,
				    const Pb__Task *after);
uint64_t find_node_with_slot_data(const struct store *s, const Pb__Task *t);
void check_local_volumes_at_end(struct manager *m);

/* cluster_services.c: the services "global", "dependent" and "device"; registry credentials */
/** Changes the registry's credentials. */
void change_registry_credentials(struct world *w, struct manager *leader);
/** Records which version of the registry's credentials the agent has received. */
void record_received_credentials(struct agent *a, const Pb__Assignments *assignments);
/**
 * Checks that a pull uses the agent's latest credentials. A callback for struct host_ops; `arg` is
 * the agent.
 */
void check_pull_credentials(void *arg, const char *image, const char *auth);
/** Creates a global service, a service that needs a device, and a service with a dependency. */
void create_special_case_services(struct world *w, struct store_tx *tx, struct control *c);
/** Attaches the task to a network. `id` may be 0 if the name will be resolved later. */
void attach_to_network(Pb__TaskSpec *t, const char *name, uint64_t id);
void check_dependency_order(struct manager *m, const Pb__Task *before, const Pb__Task *after);
void check_device_assignments(struct manager *m, const Pb__Node *n);
/** Checks the final state of the services "global", "device" and "dependent". */
void check_special_case_services_at_end(struct manager *m);

/* cluster_sidecars.c */
/** Creates the services once the data format allows it, and from then on updates one of them. */
void sidecars_tick(struct world *w, struct manager *leader);
void sidecars_check_placement(struct manager *m, const Pb__Task *before, const Pb__Task *after);
void sidecars_check_final_state(struct manager *m);

/* cluster_health.c */
/** Creates the services, and from then on updates the database. */
void slow_starters_tick(struct world *w, struct manager *leader);
void slow_starters_check_change(struct manager *m, const Pb__Task *before, const Pb__Task *after);
void slow_starters_check_final_state(struct manager *m);

/* cluster_stops.c */
void stops_tick(struct world *w, struct manager *leader);
void stops_check_change(struct manager *m, const Pb__Task *before, const Pb__Task *after);
void stops_check_final_state(struct manager *m);

/* cluster_nodes.c */
void add_simulated_node(struct store_tx *tx, uint64_t id);
/** Returns the agent that currently has this node ID, or NULL. */
struct agent *find_agent_by_node_id(struct world *w, uint64_t node_id);
void replace_random_node_if_down(struct world *w, struct manager *leader);
/** After the faults, completes each join that was committed but never answered. */
void finish_pending_joins(struct world *w, const struct store *s);

/* cluster_releases.c */
void upgrades_init(struct world *w);
void upgrades_tick(struct world *w, bool inject_faults);
/** Tells the leader the newest format version that the agent supports. */
void report_supported_format(const struct agent *a, struct manager *leader);
/** After the faults, upgrades all hosts so that the data format can be upgraded. */
void upgrade_all_hosts(struct world *w);

/* cluster_stacks.c */
/** Deploys, rolls back or removes the stack. */
void stacks_tick(struct world *w, struct manager *leader);
void stacks_check_change(struct manager *m, const struct store_change *c);
void stacks_check_store(struct manager *m);
void stacks_check_final_state(struct manager *m);
/** Whether the secret is used by a revision or by a stored generation of the stack. */
bool is_secret_used_by_revision_or_stack(const struct store *store, uint64_t secret_id);

/* cluster_check.c, cluster_indexes.c and cluster_overview.c */
/** The `on_change` callback of a store watcher; `arg` is the manager. */
void check_store_change(void *arg, const struct store_change *c, uint64_t index);
void check_store(struct manager *m);
/** On a follower, the allocator's and the scheduler's lookup tables must match the store. */
void check_allocator_and_scheduler(struct manager *m);
/** The incrementally updated overview must match the store. */
void check_overview(struct manager *m);
extern const Pb__OverviewRequest sim_overview_request;
/**
 * Returns the store of the running manager that has applied the most entries, or NULL if no manager
 * is running.
 */
const struct store *newest_store(const struct world *w);
/** Checks that a snapshot (a session's first message) lists every task that the node should run. */
void check_assignment_snapshot(const struct agent *a, const Pb__Assignments *assignments);
/** Checks that the agent has accepted every task in the message. */
void check_tasks_accepted(const struct agent *a, const Pb__Assignments *assignments);
/** Callbacks for struct host_ops; `arg` is the agent. */
void check_task_may_start(void *arg, uint64_t task_id);
void check_task_may_stop(void *arg, uint64_t task_id);
void report_violation(void *arg, const char *message, uint64_t task_id);
void check_final_state(struct world *w);
bool is_updating_or_gone(const Pb__Service *s);
bool has_failing_image(const struct store *store, const Pb__Service *s);
/** Counts the healthy containers of a service. */
uint64_t count_healthy_tasks(struct world *w, const struct store *store, uint64_t service_id);
/** Like count_healthy_tasks, but covers all of `w->services` in one scan of the containers. */
void count_healthy_tasks_by_service(struct world *w, const struct store *store,
				    uint64_t counts[MAX_SERVICES]);

/* cluster_reboots.c */
enum { SHUTDOWN_MANAGERS_WAIT_MS = 12000 };
void agent_shut_down_host(struct agent *a);
/** Checks a transaction that the leader is about to propose. */
void reboots_check_pass(struct manager *m, const struct store_tx *tx);

/* ---- cluster_devices.c ---- */

void add_cards(Pb__Node *n);
void create_card_services(struct manager *leader);
void check_cards(struct manager *m, const Pb__Node *n);
void scale_card_services_to_zero(struct store_tx *tx);
