/**
 * Grants are privileges that a container gets only if the node's administrator allows them with
 * `allow = GRANT` in agent.conf.
 *
 *	privileged        all capabilities and devices
 *	devices[=GLOB]    the host's devices, or only those whose path matches GLOB
 *	pid-host, ipc-host, cgroupns-host    the host's namespace of that type
 *	unconfined        any security_opt that disables confinement, or names a seccomp profile
 *
 * Grants protect against accidents, not against a hostile stack file. As with Docker, anybody who
 * can deploy a stack has full control of the nodes: no grant is needed to bind-mount the host's
 * root directory, to mount /dev/sda1 as a volume, to set `cap_add: ALL` or to use the host's
 * network.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

/** Returns the first grant that the container needs but `allowed` lacks, or NULL. */
const char *find_ungranted_privilege(const Pb__ContainerSpec *c, char *const *allowed, size_t n);
/** Returns the first option that needs the grant "unconfined", for messages, or NULL. */
const char *find_unconfining_option(const Pb__ContainerSpec *c);
/** Rejects an unknown grant with an error that lists the known ones. */
int grant_validate(const char *text, struct sw_error *err) SW_MUST_CHECK;

/** Whether proxies act on the label, or it says which project a container belongs to. */
bool label_reaches_beyond_project(const char *key);
