/**
 * Derives the name, labels and exposed ports that Compose would give a task's container. They come
 * from the service's labels, so a change to them replaces no task. Does no I/O.
 */
#pragma once

#include "proto/dispatch.pb-c.h"
#include "proto/local.pb-c.h"

#include <stdbool.h>

/** A service label: the file's `container_name`. */
#define CONTAINER_NAME_LABEL "swarm.container_name"
/** A service label: the containers' names have "_" for "-", as under Compose 1. */
#define COMPATIBILITY_LABEL "swarm.compatibility"
/** A service label: what `compose config --hash` prints for the service. */
#define CONFIG_HASH_LABEL "swarm.config_hash"
/** A service label: the items of the file's `expose`, as in "80,5000-5002/udp". */
#define EXPOSE_LABEL "swarm.expose"
/** A service label, set by the managers: the service holds one task of `run`. */
#define ONE_OFF_LABEL "swarm.one_off"
/** A service label, set by `run -d --rm`: the managers remove the service when its task exits. */
#define AUTO_REMOVE_LABEL "swarm.auto_remove"

#define COMPOSE_PROJECT_LABEL "com.docker.compose.project"
#define COMPOSE_SERVICE_LABEL "com.docker.compose.service"
#define COMPOSE_ONE_OFF_LABEL "com.docker.compose.oneoff"
#define COMPOSE_VERSION_LABEL "com.docker.compose.version"
/** The release of Compose whose behavior we follow. */
#define COMPOSE_VERSION "5.5.1"

/** The arguments are a container's name, and the names of two services that both claim it. */
#define AMBIGUOUS_NAME_FORMAT \
	"the name %.100s is used by services %s and %s: use the container's ID"

/** Returns what the task's node knows of the task. The result borrows from both arguments. */
Pb__TaskAssignment assignment_of_task(const Pb__ServiceSpec *spec, const Pb__Task *t);
/**
 * Whether the service expects to find all containers through the Docker socket, as on Compose's
 * single host. Only a manager's socket can show them.
 */
bool spec_reads_cluster(const Pb__ServiceSpec *spec);
/** Whether the task belongs to a project that was deployed under Compose's rules. */
bool is_compose_container(const Pb__TaskAssignment *a);

/**
 * Returns the `container_name`, which goes to the first replica, or else a name such as
 * "shop-web-1" or "shop-web-run-3f2a9c01b7de". Successive tasks of a slot have the same name.
 * Returns NULL if Compose has no name for the container. The caller frees the result.
 */
char *compose_container_name(const Pb__TaskAssignment *a);
/**
 * Returns the task's name without the parts that were drawn at random: "shop_web.1.", or "shop_web"
 * for a one-off. The caller frees the result.
 */
char *compose_task_name_stem(const Pb__TaskAssignment *a);
/**
 * Tells the task's node where its project was deployed from. That is in no spec, so a deploy from
 * another checkout changes nothing. `project` may be NULL.
 */
void assignment_add_checkout(Pb__TaskAssignment *a, const Pb__Project *project);
/** Returns the image as Docker would name it. The managers add a digest, which Compose does not. */
const char *container_shown_image(const Pb__Container *c);
/** Adds the com.docker.compose.* labels, if is_compose_container. */
void compose_container_add_labels(const Pb__TaskAssignment *a, Pb__KeyValue ***labels, size_t *n);
/** Returns one string such as "80/tcp" for each port in `expose`, or NULL. The caller frees it. */
char **compose_container_exposed_ports(const Pb__TaskAssignment *a);

/**
 * Appends the ports that one item of `expose` names to *ports, which may be NULL. Returns false if
 * the item is not of the form PORT[-PORT][/PROTOCOL].
 */
bool expose_item_parse(const char *item, char ***ports);
