/**
 * Handlers for the RPCs that give access to this node's tasks: exec, cp, port-forward, logs,
 * resource usage and network checks.
 *
 * Each handler's `arg` points to a struct call_env. Handlers run on the event loop. Blocking work
 * runs in jobs (struct sw_job) on other threads.
 */
#pragma once

#include "agent/task/tasks.h"
#include "base/loop.h"
#include "overlay/net.h"
#include "proto/rpc/rpc.h"
#include "proto/task_access.pb-c.h"

/** Everything referenced here must outlive the RPC servers that use these handlers. */
struct call_env {
	uv_loop_t *loop;
	struct tasks *tasks;
	struct event_history *event_history;
	struct vol_store *volumes;
	struct img_store *images;
	struct host_networking *const *net; /* *net is NULL while this node is not in a cluster */
	const char *state_dir, *hostname, *interface_prefix;
	const uint64_t *node_id; /* *node_id is 0 while this node is not in a cluster */
	char *const *address, *const *local_address; /* as in struct identity; both may be NULL */
	/* agent/volume's part in the Volumes call (duties.h); all four may be NULL */
	struct duties *duties;
	int (*keep_deleted)(const struct duties *d, const Pb__VolumesRequest *request,
			    const char *volume, char **ret_kept, struct sw_error *err);
	void (*serve_directories)(const struct duties *d, const Pb__VolumesRequest *request,
				  char *const *in_use, Pb__NodeUsage *reply);
	void (*on_volumes_changed)(struct duties *d);
};

/*
 * Handlers for calls from managers. Except for probe_on_call, they also serve programs on this
 * host.
 */
void logs_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void usage_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void volumes_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void probe_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/*
 * Handlers for calls that a manager forwards from an operator. The exec and copy handlers also
 * serve programs on this host.
 */
void exec_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void port_forward_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void copy_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* Handlers that serve only programs on this host. */
void container_list_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void container_action_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void container_changes_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void container_commit_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void attach_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void container_events_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

enum { USAGE_MANY_ZOMBIES = 20 }; /* fewer may be reported as none */
/** Measures the host and all running tasks in detail, and passes the result to `cb`. */
void usage_measure_everything(const struct call_env *env,
			      void (*cb)(const Pb__NodeUsage *usage, void *arg), void *arg);

/** Serves a Usage call that has `departing_service_ids`. */
void departures_await(const struct call_env *env, struct rpc_stream *s,
		      const Pb__UsageRequest *request);

/* ---- parts of the Volumes call, which block (internal to this directory) ---- */

/** Adds the request's questions about access to the reply, with their users' IDs. */
void users_resolve(const struct call_env *env, const Pb__VolumesRequest *request,
		   Pb__NodeUsage *reply);

struct rt_files;
/** Adds the request's questions about containers' own files to the reply. This and the end run on the loop. */
struct rt_files **loose_data_begin(const struct call_env *env, const Pb__VolumesRequest *request,
				   Pb__NodeUsage *reply);
void loose_data_search(struct rt_files *const *files, Pb__NodeUsage *reply);
void loose_data_end(struct rt_files **owned_files, const Pb__NodeUsage *reply);

/** Returns the items of this node's disk without their sizes. Only this part runs on the loop. */
Pb__DiskContents *disk_contents_list(const struct call_env *env);
void disk_contents_measure(const struct call_env *env, Pb__DiskContents *disk);

/* ---- the lifecycle of a long-running call (internal to this directory) ---- */

/** Limits the number of concurrent calls of one kind. */
struct call_kind {
	const char *plural_name; /* the name in error messages, such as "exec sessions" */
	unsigned max_open;       /* the most calls that may be open at once */
	unsigned n_open;         /* calls that are open now */
};

/**
 * The state that all long-running calls have in common. Each handler defines a larger struct (the
 * "owner") whose first member is a `struct call`. The owner is freed once the stream has ended and
 * all of the owner's libuv handles are closed.
 */
struct call {
	const struct call_env *env;
	struct call_kind *kind;
	struct rpc_stream *stream;   /* NULL once the stream has ended */
	struct sw_refcount refcount; /* counts the owner's open handles and jobs */
};

/**
 * Allocates the call's owner, a zeroed struct of `size` bytes, and makes it the argument of the
 * callbacks in `ops`. If too many calls of this kind are open, ends the stream with an error and
 * returns NULL.
 */
void *call_new(const struct call_env *env, struct rpc_stream *s, const struct rpc_stream_ops *ops,
	       struct call_kind *kind, size_t size);
/** Ends the stream, which must still be open. A NULL `err` means success. */
void call_finish(struct call *c, const struct sw_error *err);
/** Sends `m` as the reply, and ends the stream. */
void call_reply(struct call *c, const ProtobufCMessage *m);
/** Ends the stream with an error, because the caller closed its side without sending a request. */
void call_reject_missing_request(struct call *c);
/**
 * Frees the owner once its handles have closed and its jobs have finished. The owner must not open
 * handles or start jobs after call_close.
 */
void call_close(struct call *c);
