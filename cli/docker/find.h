/**
 * Lookups and helpers that several Docker API handlers share. Most of them start an RPC and return
 * at once, without a result. When the reply arrives, the handler runs again, and this time the same
 * call returns the result (see request.h).
 */
#pragma once

#include "cli/docker/remote.h"

/* ---- services.c ---- */

/**
 * Whether the service is shown to Docker clients. A service is hidden while it is being removed, or
 * if it exists only to hold a standalone container (one created by `docker run`).
 */
bool service_is_visible(const Pb__Service *s);
const Pb__Service *find_service(struct request *r, const char *ref);

/* ---- containers.c ---- */

/** The result of find_container. Don't copy this struct: `info` may point into `remote`. */
struct found_container {
	const Pb__Container *info;
	Pb__TaskLocation location;
	bool is_local; /* the container is on this node */
	struct remote_container remote;
};

/**
 * Finds the container named in the request path. On a manager, other nodes are searched too. Also
 * sets r->json_context.networks, which is needed to convert the container to JSON.
 */
bool find_container(struct request *r, struct found_container *ret);
/** Like find_container, for the container `ref`. */
bool find_container_named(struct request *r, const char *ref, struct found_container *ret);
/** Like find_local_container, for the container `ref`. */
const Pb__Container *find_local_container_named(struct request *r, const char *ref);
/** Returns what the task's container has written, as a list or only as a size. */
const Pb__ContainerChangesReply *await_changes(struct request *r, uint64_t task_id, bool size_only);
/**
 * A request_step that returns the number of bytes that the container with the full ID `id` has
 * written, or NULL if it is gone or has no files. `unused` may be NULL.
 */
json_t *await_container_size(struct request *r, const char *id, json_t *unused);
/** Adds SizeRw and SizeRootFs to a container. `size` is that result; it and `image` may be NULL. */
void add_container_sizes(json_t *j, json_t *size, const json_t *image);
/** Returns the node's host name, or else its ID. The caller frees the result, which may be NULL. */
char *await_node_name(struct request *r, uint64_t node_id);
/** Returns the container, or fails the request if it is on another node. */
const Pb__Container *require_local(struct request *r, const struct found_container *found);
/** Like find_container, but fails for a container on another node. */
const Pb__Container *find_local_container(struct request *r);
/**
 * Returns this node's containers as a NULL-terminated array, newest first. The caller frees the
 * array. Sets r->json_context.networks, like find_container.
 */
const Pb__Container **list_local_containers(struct request *r);

/* ---- networks.c ---- */

/** Returns the network that the request's path names, as `docker network inspect` shows it. */
json_t *find_network(struct request *r);

/* ---- create.c ---- */

/** Fails the request, in the words from which Docker's CLI derives its exit status. */
void report_container_failure(struct request *r, const char *original);
/** Fails the request, because the container `ref` is a service's and does not lend its network. */
void refuse_network_of_service(struct request *r, const char *ref);

/* ---- images.c ---- */

/** Returns the image as `docker image inspect` shows it. */
json_t *find_image(struct request *r, const char *name);
const Pb__ImageListReply *list_local_images(struct request *r);
/**
 * Returns "repository:tag" or "repository@digest". The tag or digest comes from the query parameter
 * `tag`; if that is missing, only the repository is returned. The caller frees the result.
 */
char *image_name_with_tag(const struct request *r, const char *repository);

/* ---- volumes.c ---- */

/** Returns the volumes of this node and of the cluster, keyed by name. */
json_t *list_all_volumes(struct request *r);
/** Measures those of them that this node has, and sets their UsageData.Size. */
void measure_volumes(struct request *r, json_t *volumes_by_name);

/* ---- registry.c ---- */

/**
 * If the request has registry credentials, stores them in the cluster so that every node can pull
 * the image.
 */
void registry_save_credentials_from_request(struct request *r, const char *image);
/** Fails the request if the query parameter `platform` is not this node's platform. */
void check_requested_platform(struct request *r);

/* ---- logs.c ---- */

/** Responds with the container's log. The caller may already have sent the headers. */
void reply_with_container_logs(struct request *r, const struct found_container *c, bool follow);

/* ---- system.c ---- */

/** The time in a prune request's `until` filter; INT64_MAX if there is no such filter. */
int64_t prune_cutoff_ms(struct request *r);
