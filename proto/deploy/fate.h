/**
 * Decides, as Compose does, whether a deploy leaves a service's containers alone, restarts them, or
 * recreates them. manager/control/deploy/redeploy.c gathers the facts. This does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum fate {
	FATE_LEAVE,
	FATE_RESTART,  /* new tasks, which keep the files and host name (proto/revision.h) */
	FATE_RECREATE, /* new tasks, from the image */
};

struct fate_facts {
	bool has_changed; /* its tasks' spec or its hooks, or the command asks for new containers */
	bool must_run; /* it gets another try, or it is a hook of a service that gets new tasks */
	bool is_selected;     /* the command is about this service */
	bool never_recreates; /* --no-recreate */
	bool anchor_is_recreated;
	bool dependency_is_recreated;                      /* one with `restart: true` */
	uint64_t deployed_fingerprint, wanted_fingerprint; /* 0 = unknown */
};

enum fate fate_decide(const struct fate_facts *facts);
/**
 * Sums up what a container is made from, beyond its task's spec: its DeployIntent.untraced_hashes
 * entry or NULL, and the lineages of its anchors. The result is stored, so it must not change between
 * releases. It is never 0.
 */
uint64_t fate_fingerprint(const char *untraced_hash, const uint64_t *anchor_lineage_ids, size_t n);
