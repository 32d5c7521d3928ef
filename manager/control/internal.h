/* State and functions shared by the source files of the control API (control.h). */
#pragma once

#include "base/list.h"
#include "base/loop.h"
#include "base/strmap.h"
#include "manager/control/control.h"
#include "manager/control/image/image_copies.h"
#include "manager/control/image/login_trials.h"
#include "manager/control/operator/rights.h"
#include "manager/http/check.h"
#include "proto/cluster.h"
#include "proto/rpc/dialer.h"

struct control {
	struct control_env env;
	const struct rights *writer; /* the caller whose transaction is being built, or NULL */
	uint64_t
		write_arrival; /* that write's number in the order of deploys (overtaking.h), or 0 */
	uint32_t write_release; /* that caller's release (operator/clients.h), or 0 */
	bool is_recording_client;
	uint64_t next_client_record_ms;
	struct store_watcher store_watcher;
	struct sw_refcount refcount;             /* delays freeing this struct */
	struct sw_deferred deferred_write_retry; /* retries the waiting writes */
	/*
	 * Rejects a waiting write just before its deadline, so that the caller learns what blocked
	 * the write.
	 */
	struct sw_timer write_deadline_timer;
	/* Writes that are waiting for the state to change, or for other writes to finish. */
	struct sw_list waiting_writes;
	struct sw_list proposed_writes;  /* those in flight whose callers have no answer yet */
	char outage[400];                /* why nothing can be committed, or empty */
	size_t n_writes_in_flight;       /* writes that have been proposed to Raft */
	const void *exclusive_write;     /* the write that must run alone (exclusive.c) */
	struct sw_list watch_streams;    /* open Watch streams */
	struct sw_list overview_streams; /* open Overview streams */
	struct sw_list log_readers;      /* list of struct log_reader */
	struct sw_deferred deferred_logs_refresh; /* opens log streams when tasks or nodes change */
	struct sw_timer logs_retry_timer;         /* reopens broken log streams */
	struct sw_strmap agent_channels;          /* node ID -> struct agent_channel */
	struct rpc_dialer agent_dialer;           /* shared by those channels */
	struct image_copies image_copies;
	struct login_trials login_trials;
	struct cluster_saves *cluster_saves;
	struct awaited_releases *awaited_releases;
	struct image_checker *image_checker;
	struct eraser *eraser;
	struct sw_strmap registry_answers;  /* by a tag's full name (image_tags.c) */
	struct ordered_map volume_progress; /* by the ID of a group (volume_groups.c) */
	void (*on_closed)(void *);
	void *on_closed_arg;
};

/**
 * An RPC method that changes the state. Its `build` function fills a transaction, based on the
 * request and the current state.
 */
struct ctl_write_method {
	const struct rpc_method *method;
	/**
	 * If `build` returns 0, `tx` is proposed to Raft. An empty `tx` is skipped, and the reply
	 * is sent at once. If `build` returns SW_EUNAVAIL, it is called again whenever the state
	 * changes, until the RPC's deadline. Any other error is sent to the client. `reply` is a
	 * zeroed message of the method's reply type.
	 */
	int (*build)(struct control *c, struct store_tx *tx, const ProtobufCMessage *request,
		     ProtobufCMessage *reply, struct sw_error *err);
};

/** Executes a write and replies on `s`. Copies the request. */
void ctl_start_write(struct control *c, struct rpc_stream *s, const ProtobufCMessage *request,
		     const struct ctl_write_method *w);
/** `err` is NULL after a success. */
typedef void ctl_write_cb(void *arg, const struct sw_error *err);
/**
 * Executes a write for an operation that `actor` has begun, with full rights. It is not repeated after a
 * conflict. `on_end` may run before this function returns.
 */
void ctl_start_own_write(struct control *c, const char *actor, const ProtobufCMessage *request,
			 const struct ctl_write_method *w, ctl_write_cb *on_end, void *arg);
void ctl_writes_init(struct control *c);
/** Retries the writes that may be waiting for an object of this kind to change. */
void ctl_writes_on_change(struct control *c, Pb__Kind kind);
void ctl_writes_close(struct control *c);
uint64_t ctl_new_id(struct control *c);

/* task_calls.c */
void ctl_on_relayed_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* viewer.c */
/** Takes out of a read-only caller's request for a plan what would reveal a secret. */
void ctl_prepare_viewer_plan(const struct store *store, ProtobufCMessage *request,
			     ProtobufCMessage *reply);
/** Whether some service already uses an image from this registry. */
bool ctl_viewer_may_ask_registry(const struct store *store, const char *host);

/* logs.c */
void ctl_logs_init(struct control *c);
void ctl_on_service_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Call this when a task or a node has changed. */
void ctl_logs_on_change(struct control *c);
void ctl_logs_close(struct control *c);

/* exclusive.c */
/**
 * Whether the write must run alone. That is the case if it removes something that a service may
 * refer to, or claims something that can have only one owner, such as a port or a subnet.
 */
bool ctl_write_is_exclusive(const struct store_tx *tx);

/* disk_space.c */
/**
 * If at least half of the managers have a full disk, this function refuses any write that would
 * enlarge the state.
 */
int ctl_check_disk_space(const struct store *s, const struct rpc_method *m,
			 struct sw_error *err) SW_MUST_CHECK;

/* agent_channels.c */
/**
 * Returns the channel to the node's agent. The node must have an address and a port. If either has
 * changed, or the node has rebooted, any calls on the node's previous channel are canceled.
 */
struct rpc_channel *ctl_get_or_open_channel(struct control *c, const Pb__Node *n);
/** Returns a narrow twin (rpc.h) of the channel that the function above has just returned. */
struct rpc_channel *ctl_get_narrow_channel(struct control *c, uint64_t node_id);
/** Ends the calls to a node whose disk has just failed, since a build or a copy may never end. */
void ctl_end_calls_to_failed_disk(struct control *c, const struct store_change *change);
/** Closes all channels that ctl_get_or_open_channel has opened. */
void ctl_close_agent_channels(struct control *c);

/* images.c */
/** Finds an image by full name, "repository@digest" or ID; returns NULL if it is unknown. */
const Pb__Image *ctl_find_image(const struct store *s, const char *name);

/** Whether the node may fetch the image from another node. */
bool ctl_may_fetch_image(const struct store *s, uint64_t node_id, const char *image_id);

/* image_copies.c */
/** Refuses a rollback to a built image that no node can supply, before any service has changed. */
int ctl_check_built_images(const struct store *s, const Pb__StackSpec *spec,
			   Pb__StackApplyReply *reply, struct sw_error *err) SW_MUST_CHECK;

/* image_names.c */
struct image_name_batch;
/** Creates a batch, which collects image names so that they can all be assigned at once. */
struct image_name_batch *image_name_batch_new(void);
void image_name_batch_free(struct image_name_batch *batch);
/** Records that `name` should refer to the image. `name` must outlive `batch`. */
void image_name_batch_add(struct image_name_batch *batch, const char *name, uint64_t image_id);
/**
 * Assigns the collected names to their images in `tx`, removing them from any other image. If
 * `keep_existing` is set, a name that another image already has stays with that image. Scans the
 * images only once, regardless of the number of names.
 */
void image_name_batch_apply(struct image_name_batch *batch, struct store_tx *tx,
			    bool keep_existing);

/* resolve.c */
void ctl_on_image_resolve(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Returns the cluster's logins to try for the image, or "". The caller frees the result. */
char *ctl_logins_for_image(const struct store *s, const char *image);
/** Pins a tag that only this cluster has. Otherwise a node would run its own, older build of it. */
void ctl_pin_built_image(const struct store *s, Pb__ContainerSpec *container);

/* ask_nodes.c */
/**
 * A request that is sent to several nodes' agents. The answers that arrive within
 * `timeout_ms` of a node's turn are combined in `reply`, which ask_nodes.c sends to the caller and then frees.
 * Finally, ask_nodes.c calls free() on the ctl_fanout itself, so a struct that embeds a ctl_fanout
 * must have it as its first member.
 */
struct ctl_fanout {
	const struct rpc_method *method; /* the method to call on the agents */
	uint64_t timeout_ms;
	const uint64_t *node_ids; /* the nodes to ask; all nodes if n_node_ids is 0 */
	size_t n_node_ids;
	/** Leaves out the nodes for which it is false. May be NULL. */
	bool (*is_concerned)(const Pb__Node *n);
	ProtobufCMessage *reply; /* the reply that the caller will get */
	/** What every node is sent, unless there is a `build_request`. Used only in ctl_ask_nodes. */
	const ProtobufCMessage *request;
	/** Called before each node is asked, to make its entry in `reply`. May be NULL. */
	void (*on_ask)(struct ctl_fanout *fanout, const Pb__Node *n);
	/** Called last, before `reply` is sent. May be NULL. */
	void (*on_complete)(struct ctl_fanout *fanout);
	/**
	 * Creates a node's request, which ask_nodes.c frees. `index` is the node's position among
	 * those that are asked, in order of ID.
	 */
	ProtobufCMessage *(*build_request)(struct ctl_fanout *fanout, size_t index,
					   const Pb__Node *n);
	/**
	 * Receives a node's answer. If the call failed, `m` is NULL and `error` holds a phrase to
	 * print after the node's name, such as "is down".
	 */
	void (*on_reply)(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			 const char *error);
	/* for ask_nodes.c only */
	struct control *control;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	ProtobufCMessage *kept_request;
	struct sw_list queue;       /* the nodes that have not been asked yet */
	uint64_t queue_deadline_ms; /* no node is asked after this time */
	size_t n_nodes, n_in_flight;
};
/** Sends the requests. This function takes ownership of `owned_fanout`. */
void ctl_ask_nodes(struct control *c, struct rpc_stream *s, struct ctl_fanout *owned_fanout);
/** For the callbacks: the caller's rights as they are now, or the least if it has gone. */
struct rights ctl_fanout_rights(const struct ctl_fanout *fanout);

/* history.c */
void ctl_on_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* adopt.c */
void ctl_on_adopt(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* http_logs.c */
void ctl_on_http_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* net_check.c */
void ctl_on_net_check(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* net_plan.c: decides which node probes which port. Does no I/O. */

/* Limits the total number of probes across all nodes, so that the results fit in one message. */
enum { CTL_TOTAL_PROBES_MAX = 80000 };
/**
 * Fills an empty reply with the ports and nodes to be checked. Each node's probes are listed, but
 * have no results yet.
 */
int ctl_plan_net_check(struct control *c, const Pb__NetCheckRequest *r, Pb__NetCheckReply *ret,
		       struct sw_error *err) SW_MUST_CHECK;
/** Builds the request for plan->nodes[node_index]. The caller frees it. */
Pb__ProbeRequest *ctl_new_probe_request(const struct store *s, const Pb__NetCheckReply *plan,
					size_t node_index);

/* node.c */
void ctl_add_manager_addresses(struct control *c, char ***addresses, size_t *n_addresses);

/* cluster.c */
/**
 * Returns the greater of two values: the configured lifetime of node certificates, and the longest
 * lifetime of any certificate issued so far.
 */
uint64_t ctl_longest_cert_lifetime_ms(const Pb__Cluster *c);

/* node_images.c */
/** Has the nodes delete what projects are done with. What fails is tried again at the next call. */
void ctl_remove_obsolete_images(struct control *c);
void ctl_on_node_images(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* usage.c */
void ctl_on_usage(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_volumes(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* volume_groups.c, backup_targets.c and volume_policies.c */
void ctl_on_volume_status(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_volume_progress_fini(struct control *c);
void ctl_on_volume_backups(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_stack_backups(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_backup_target_prune(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_backup_target_test(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Gives the stack the spec's policies. It keeps those for services that the spec leaves alone. */
void ctl_put_volume_policies(const struct store_tx *tx, const Pb__StackSpec *spec,
			     Pb__Stack *stack);
bool ctl_same_volume_policies(const Pb__Stack *a, const Pb__Stack *b);
bool ctl_service_mounts(const Pb__ServiceSpec *s, const char *source);
/** Whether that source of the indexed spec is mounted, and can have a backup or a standby. */
bool ctl_source_can_have_policy(const struct sw_strmap *sources, const char *source);
struct data_review;
/**
 * Refuses two different x-backup keys in one group. Warns of data that a key leaves out, and adds a
 * risk for backups and standbys that end. The review's transaction must have the spec's services.
 */
int ctl_review_volume_policies(struct data_review *review, const Pb__StackSpec *spec,
			       uint64_t stack_id, Pb__StackApplyReply *reply,
			       struct sw_error *err) SW_MUST_CHECK;
/** Records what the backups of a stack that is being removed have left out, for its next deploy. */
void ctl_remember_backup_gaps(const struct store *store, const Pb__Stack *stack,
			      Pb__LastDeploy *last);
/** Adds those risks for a change to the mounts of one service, which the transaction has. */
void ctl_review_service_protection(struct data_review *review, const Pb__Service *s);
/** The part of that for synchronous standbys (sync_review.c). `old` is NULL for a new stack. */
int ctl_review_sync_disks(struct store_tx *tx, const Pb__StackSpec *spec, const Pb__Stack *old,
			  const Pb__Stack *stack, Pb__StackApplyReply *reply,
			  struct sw_error *err) SW_MUST_CHECK;
/** The stack's services must have been checked. */
int ctl_check_volume_policies(const struct control *c, const Pb__StackSpec *spec,
			      struct sw_error *err) SW_MUST_CHECK;

/* objects.c: volumes */
/** Returns SW_EPRECOND if a service mounts the volume with this name. */
int ctl_check_volume_unused(const struct control *c, const char *volume,
			    struct sw_error *err) SW_MUST_CHECK;
/** Checks that the node's data under the name is not the copy that tasks go to. */
int ctl_check_copy_unused(const struct control *c, const char *name, uint64_t node_id,
			  struct sw_error *err) SW_MUST_CHECK;

/* read.c, recover.c and backup.c */
void ctl_on_cluster_get(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_recover(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_backup(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Packs the ManagerBootstrap that goes with a snapshot of the store. The caller frees ret->data. */
void ctl_pack_bootstrap(struct control *c, const Pb__Cluster *cluster, ProtobufCBinaryData *ret);
void ctl_on_quorum(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/**
 * Returns a copy of the object with secret data and keys removed, because operators are not allowed
 * to read them back.
 */
struct store_object *ctl_redacted_copy(Pb__Kind kind, const struct store_object *object);

/* explain.c */
void ctl_on_explain(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* http.c */
void ctl_on_http_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Adds the service's addresses, where they answer, and the state of their certificates. */
void ctl_explain_http(const struct control *c, const struct rights *rights, uint64_t service_id,
		      Pb__ExplainReply *reply);

/* overview.c */
void ctl_on_overview(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* watch.c */
void ctl_on_watch(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Sends a committed change to the Watch streams that are interested in it. */
void ctl_watch_on_change(struct control *c, const struct store_change *change, uint64_t log_index);
/** Ends all Watch streams, with `reason` as the error message. */
void ctl_end_watch_streams(struct control *c, const char *reason);

/* validate.c */
int ctl_check_service(const struct control *c, const Pb__ServiceSpec *spec,
		      struct sw_error *err) SW_MUST_CHECK;
/**
 * Checks that no other service publishes the spec's ports. `service_id` is the service's ID, or 0
 * for a new service. Ports that `tx` removes from other services count as free.
 */
int ctl_check_ports_available(const struct control *c, const struct store_tx *tx,
			      uint64_t service_id, const Pb__ServiceSpec *spec,
			      struct sw_error *err) SW_MUST_CHECK;
/** The part of ctl_check_service that concerns ports. */
int ctl_check_ports(const Pb__ServiceSpec *s, struct sw_error *err) SW_MUST_CHECK;
/** Gives valid ports their stored form: ranges, if the cluster's format version has them. */
void ctl_normalize_ports(Pb__ServiceSpec *spec);
/** Adds a warning for each of the cluster's own ports that the spec publishes. */
void ctl_warn_about_own_ports(const struct store *store, const Pb__ServiceSpec *spec,
			      char ***warnings, size_t *n_warnings);
int ctl_check_name(const char *kind_name, const char *name, struct sw_error *err) SW_MUST_CHECK;
/** Refuses driver options that are too long for a node to store. `name` is the volume's. */
int ctl_check_volume_options(const char *name, Pb__KeyValue *const *options, size_t n,
			     struct sw_error *err);

/* objects.c: networks, and helpers for all kinds of objects */
int ctl_check_network_name(const char *name, struct sw_error *err) SW_MUST_CHECK;
int ctl_check_name_available(const struct store_tx *tx, Pb__Kind kind, const char *name,
			     struct sw_error *err) SW_MUST_CHECK;
/** Removes a network, secret or config. Returns SW_EPRECOND if a service uses it. */
int ctl_remove_object_if_unused(struct control *c, struct store_tx *tx, Pb__Kind kind,
				const char *ref, ProtobufCMessage *reply,
				struct sw_error *err) SW_MUST_CHECK;

/*
 * files.c: secrets and configs, which are collectively called files. `spec` is a SecretSpec or a
 * ConfigSpec, depending on `kind`.
 */
enum ctl_put_result {
	CTL_PUT_UNCHANGED,
	CTL_PUT_CREATED,
	CTL_PUT_RELABELED, /* only the labels changed, so no service is affected */
	CTL_PUT_REPLACED,  /* a new object has taken over the old one's name */
};
int ctl_check_secret_or_config(Pb__Kind kind, const ProtobufCMessage *spec,
			       struct sw_error *err) SW_MUST_CHECK;
/**
 * Creates, updates or replaces the object named in the spec. Sets *ret_id to the ID of the
 * resulting object.
 */
enum ctl_put_result ctl_put_secret_or_config(struct control *c, struct store_tx *tx, Pb__Kind kind,
					     const ProtobufCMessage *spec, uint64_t stack_id,
					     uint64_t *ret_id);

/* stack_label.c: an object created outside a stack file can join a stack through a label. */
/**
 * Finds the stack named in a new object's labels, creating it if necessary, and stores its ID in
 * *ret_id. The ID is 0 if the labels name no stack.
 */
int ctl_find_or_create_stack(struct control *c, struct store_tx *tx, Pb__KeyValue *const *labels,
			     size_t n_labels, uint64_t *ret_id, struct sw_error *err) SW_MUST_CHECK;
/**
 * Call this when the transaction removes an object; `stack_id` is the object's stack, or 0. If the
 * stack has no other objects, the stack is removed too.
 */
void ctl_remove_stack_if_empty(struct store_tx *tx, uint64_t stack_id);

/* cosmetic_changes.c */
/**
 * Finds the parts of `new_spec` that differ from `old_spec` only in order or notation, and restores
 * their old form, so that they don't cause tasks to restart.
 */
void ctl_undo_cosmetic_changes(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *new_spec);

/**
 * Whether a caller who read the object at `read_version` has seen its current spec. `version` is
 * the object's version now; `spec_version` is the version at which its spec last changed. A
 * `read_version` of 0 skips the check.
 */
static inline bool ctl_caller_has_seen_spec(uint64_t read_version, uint64_t spec_version,
					    uint64_t version)
{
	return read_version == 0 || read_version == version ||
	       (read_version >= spec_version && read_version < version);
}

/* generation.c: each deployed version of a stack is called a generation. */
void ctl_save_generation(struct control *c, struct store_tx *tx, uint64_t stack_id,
			 uint64_t generation, const Pb__StackSpec *spec, const char *commit);
/** Finds the generation that ctl_load_generation would load. */
int ctl_find_generation(const struct store *store, const Pb__Stack *s, uint64_t generation,
			const Pb__StackGeneration **ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Loads the spec of a saved generation, including the data of its secrets and configs. If
 * `generation` is 0, loads the newest one that precedes the current generation and did not fail.
 */
int ctl_load_generation(const struct store *store, const Pb__Stack *s, uint64_t generation,
			Pb__StackSpec **ret, const Pb__StackGeneration **ret_stored,
			struct sw_error *err) SW_MUST_CHECK;

/* service.c */
/**
 * Replaces names in the spec with IDs, taking the changes in `tx` into account. If an object does
 * not exist, the error names it.
 */
int ctl_resolve_names(const struct store_tx *tx, Pb__ServiceSpec *spec,
		      struct sw_error *err) SW_MUST_CHECK;
enum { CTL_SERVICE_UNCHANGED, CTL_SERVICE_CREATED, CTL_SERVICE_UPDATED };
/**
 * Creates or updates the service named in the spec. The spec must already be resolved
 * (ctl_resolve_names). Sets *ret_change to a CTL_SERVICE_ value. An unchanged spec resumes a paused
 * update if its new tasks have recovered.
 */
void ctl_put_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
		     uint64_t stack_id, int *ret_change);
/**
 * Carries the settings for anonymous volumes over to a new spec that lacks them, so that a client
 * which does not know of them can't cost a service its data (volume_data.c).
 */
void ctl_keep_anonymous_volumes(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *new_spec);
/** Makes `new_spec` replace the service's tasks and their anonymous volumes, if it keeps any. */
void ctl_renew_anonymous_volumes(const struct store *s, const Pb__Service *old,
				 Pb__ServiceSpec *new_spec);
int ctl_check_anonymous_policy(const Pb__ServiceSpec *spec, struct sw_error *err) SW_MUST_CHECK;
int ctl_check_mode_unchanged(const Pb__Service *old, const Pb__ServiceSpec *new_spec,
			     struct sw_error *err) SW_MUST_CHECK;
/** Switches all services to the new versions of the secrets and configs that `tx` replaces. */
void ctl_update_dependent_services(struct control *c, struct store_tx *tx);
/**
 * Finds an object by its exact name, taking the changes in `tx` into account. Returns 0 or
 * SW_ENOTFOUND.
 */
int ctl_find_by_name(const struct store_tx *tx, Pb__Kind kind, const char *name, uint64_t *ret_id);
/** Finds a service by name or ID. Returns SW_EPRECOND if the service is being removed. */
int ctl_find_service(struct control *c, const char *ref, const Pb__Service **ret,
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * Sets *ret to a checked and resolved copy of the spec, which the caller frees. `service_id` is 0
 * for a new service. A NULL spec is refused.
 */
int ctl_check_and_copy_spec(struct control *c, struct store_tx *tx, uint64_t service_id,
			    const Pb__ServiceSpec *spec, Pb__ServiceSpec **ret,
			    struct sw_error *err) SW_MUST_CHECK;
/** Creates a service, and returns its ID. */
uint64_t ctl_create_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
			    uint64_t stack_id);
/** Likewise, but a service of that name that was removed gets its anonymous volumes back. */
void ctl_revive_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
			uint64_t stack_id);
/** The new revision joins the family of `parent`, or starts a new family if `parent` is NULL. */
uint64_t ctl_new_revision(struct control *c, struct store_tx *tx, uint64_t service_id,
			  const Pb__ServiceSpec *spec, const Pb__Revision *parent);
/** Docker's rule: if an overlay network is not attachable, only services can use it. */
int ctl_check_attachable(const struct store_tx *tx, const Pb__ServiceSpec *s,
			 struct sw_error *err) SW_MUST_CHECK;
bool ctl_same_ports(Pb__PortConfig *const *a, size_t n_a, Pb__PortConfig *const *b, size_t n_b);
/** Whether the specs differ at most in placement and pull policy, which a container does not notice. */
bool ctl_same_containers(const Pb__TaskSpec *a, const Pb__TaskSpec *b);

/**
 * Each of these functions builds the transaction for one RPC method (see methods.c), and is named
 * after that method. For example, ctl_tx_for_node_remove serves NodeRemove.
 */
typedef int ctl_build_tx_fn(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err);
ctl_build_tx_fn ctl_tx_for_stack_apply;
ctl_build_tx_fn ctl_tx_for_saved_release; /* takes a request from release_make_request */
ctl_build_tx_fn ctl_tx_for_stack_rollback;
ctl_build_tx_fn ctl_tx_for_stack_remove;
ctl_build_tx_fn ctl_tx_for_service_create;
ctl_build_tx_fn ctl_tx_for_service_update;
ctl_build_tx_fn ctl_tx_for_service_scale;
ctl_build_tx_fn ctl_tx_for_service_action;
ctl_build_tx_fn ctl_tx_for_http_maintain;
ctl_build_tx_fn ctl_tx_for_service_remove;
ctl_build_tx_fn ctl_tx_for_container_update, ctl_tx_for_service_run;
ctl_build_tx_fn ctl_tx_for_cluster_update;
ctl_build_tx_fn ctl_tx_for_cluster_resume;
ctl_build_tx_fn ctl_tx_for_ca_rotate;
ctl_build_tx_fn ctl_tx_for_unlock_key_get;
ctl_build_tx_fn ctl_tx_for_backup_done;
ctl_build_tx_fn ctl_tx_for_node_update;
ctl_build_tx_fn ctl_tx_for_node_remove;
ctl_build_tx_fn ctl_tx_for_rebalance;
ctl_build_tx_fn ctl_tx_for_network_create;
ctl_build_tx_fn ctl_tx_for_network_remove;
ctl_build_tx_fn ctl_tx_for_image_add_names;
ctl_build_tx_fn ctl_tx_for_image_report;
ctl_build_tx_fn ctl_tx_for_registry_set;
ctl_build_tx_fn ctl_tx_for_registry_remove;
ctl_build_tx_fn ctl_tx_for_secret_create;
ctl_build_tx_fn ctl_tx_for_secret_update;
ctl_build_tx_fn ctl_tx_for_secret_edit;
/** Gives the secret or config `old` a new spec, and updates the services that use it. */
int ctl_update_file(struct control *c, struct store_tx *tx, Pb__Kind kind, const Pb__Secret *old,
		    const ProtobufCMessage *spec, Pb__IdReply *reply,
		    struct sw_error *err) SW_MUST_CHECK;
ctl_build_tx_fn ctl_tx_for_secret_remove;
ctl_build_tx_fn ctl_tx_for_config_create;
ctl_build_tx_fn ctl_tx_for_config_update;
ctl_build_tx_fn ctl_tx_for_config_remove;
ctl_build_tx_fn ctl_tx_for_volume_create;
/** Returns the data's name in NAME or NAME@NODE_ID, which the caller frees. *ret_node is NULL for the first form. */
char *ctl_parse_copy_ref(const struct store *s, const char *ref, const Pb__Node **ret_node);
ctl_build_tx_fn ctl_tx_for_volume_remove;
/** Fails if removing the data's records would destroy its files. */
int ctl_check_can_be_kept(const struct store_tx *tx, const char *name,
			  struct sw_error *err) SW_MUST_CHECK;
int ctl_check_may_purge(const struct rights *rights, struct sw_error *err) SW_MUST_CHECK;
ctl_build_tx_fn ctl_tx_for_volume_delete;
ctl_build_tx_fn ctl_tx_for_volume_set_aside;
ctl_build_tx_fn ctl_tx_for_volume_forget;
ctl_build_tx_fn ctl_tx_for_volume_move;
ctl_build_tx_fn ctl_tx_for_volume_promote;
ctl_build_tx_fn ctl_tx_for_volume_adopt;
/** Notes who mounts each source, for the next function. Free it with sw_strmap_fini(…, free). */
struct sw_strmap ctl_index_sources(const Pb__StackSpec *spec);
/** Returns a warning if the mount's data is not on one node's disk, or NULL. The caller frees it. */
char *ctl_describe_scattered_data(const struct sw_strmap *sources, const Pb__ServiceSpec *s,
				  const Pb__Mount *m);
ctl_build_tx_fn ctl_tx_for_volume_take_over;
ctl_build_tx_fn ctl_tx_for_volume_carry;
/** Refuses data outside a limited operator's projects, before any other error could tell of it. */
int ctl_check_carried_name(const struct control *c, const char *text,
			   struct sw_error *err) SW_MUST_CHECK;
/** Iterates over the backup targets that are directories on the node. */
const Pb__BackupTarget *ctl_next_repository_on(const struct store *s, uint64_t node_id,
					       struct store_iter *it);
/** Returns the one node that is up and has the image, or NULL if there are none or several. */
const Pb__Node *ctl_only_holder_of(const struct store *s, const Pb__Image *image);
void ctl_on_data_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_secret_variables(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_stack_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
ctl_build_tx_fn ctl_tx_for_volume_backup;
ctl_build_tx_fn ctl_tx_for_volume_restore;
ctl_build_tx_fn ctl_tx_for_stack_backup;
ctl_build_tx_fn ctl_tx_for_stack_promote;
ctl_build_tx_fn ctl_tx_for_stack_undo;
ctl_build_tx_fn ctl_tx_for_stack_restore;
ctl_build_tx_fn ctl_tx_for_preview_open;
ctl_build_tx_fn ctl_tx_for_preview_end;
void ctl_on_preview_copy(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void ctl_on_preview_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
ctl_build_tx_fn ctl_tx_for_backup_target_set;
ctl_build_tx_fn ctl_tx_for_backup_target_remove;
ctl_build_tx_fn ctl_tx_for_join_token_get;
ctl_build_tx_fn ctl_tx_for_operator_issue;
ctl_build_tx_fn ctl_tx_for_operator_remove;
