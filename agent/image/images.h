/**
 * Handles calls about this node's images, whether from local clients or from managers.
 *
 * Each handler's `arg` points to a struct images_env. Handlers run on the event loop; disk I/O
 * and builds run on other threads.
 */
#pragma once

#include "agent/image/image_gc.h"
#include "agent/image/peers.h"
#include "overlay/net.h"
#include "proto/local.pb-c.h"

/** Everything referenced here must outlive the RPC servers that call the handlers. */
struct images_env {
	uv_loop_t *loop;
	struct img_store *store;
	struct img_puller *puller;
	const struct img_registry_config *registries;
	struct peers *peers;
	const Pb__NodeRole
		*role; /* this node's; if NULL, the managers are never asked about a name */
	struct image_gc *gc;
	const char *state_dir, *run_dir;
	/** Reports a change, with the action, actor and name that Docker gives it. May be NULL. */
	void (*on_event)(void *arg, const char *action, const char *actor, const char *name);
	void *arg;
	/* The remaining members are used only by builds. */
	struct host_networking *const *net; /* *net is NULL while this node is not in a cluster */
	const char *runtime;                /* the OCI runtime's executable */
	const char *shim;                   /* path of swarm-shim */
	const char *cgroup_parent;
};

void images_on_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_inspect(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_task_image(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_remove(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_tag(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_save(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_push(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_forwarded_push(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void images_on_prune(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/**
 * Returns a summary of the image, or NULL if the image no longer exists. The caller frees the
 * result. This function blocks.
 */
Pb__ImageSummary *images_get_summary(struct img_store *store, const char *id);

static inline void images_emit_event(const struct images_env *env, const char *action,
				     const char *actor, const char *name)
{
	if (env->on_event != NULL)
		env->on_event(env->arg, action, actor, name);
}

/* fetch.c */
/** Pulls an image. */
void image_pull_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Loads images from an archive. */
void image_load_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* prefetch.c */
/** Handles a ResolveRequest that has `fetches`. */
void prefetch_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* resolve.c */
/** Asks the registry which digest an image's tag currently points to. */
void resolve_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** Tests whether a registry accepts a login. */
void registry_check_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* build.c */
/** Builds an image. */
void build_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/** The same for a call through a manager, whose image names are the cluster's (lookup.h). */
void build_on_forwarded_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
/**
 * Removes the leftovers of builds that were running when the agent was killed. Call this before
 * anything else uses the image store's directory.
 */
void images_remove_build_leftovers(const char *run_dir, const char *runtime);
