/** Keeps a command from reporting a volume as removed while a node that does not answer has its data. */
#pragma once

#include "cli/client/cli.h"
#include "cli/client/lookup.h"

struct silent_nodes {
	const Pb__UsageReply *listing; /* borrowed */
	const Pb__NodeUsage *first;    /* NULL if all nodes have answered */
	struct object_list copies;     /* the managers' records; read only if there is a `first` */
};
void silent_nodes_fini(struct silent_nodes *s);

/** `listing` is the reply to a Volumes call. */
int silent_nodes_read(struct cli *cli, const Pb__UsageReply *listing, struct silent_nodes *ret,
		      struct sw_error *err) SW_MUST_CHECK;
/** Returns the copy's node if that is silent, or else NULL. */
const Pb__NodeUsage *silent_nodes_find(const struct silent_nodes *s, const Pb__VolumeCopy *copy);
/**
 * Fails if one of them is known to have the volume. Call this before the managers drop their records,
 * because the same command can then finish the work once the node is back.
 */
int silent_nodes_check(const struct silent_nodes *s, const char *volume,
		       struct sw_error *err) SW_MUST_CHECK;
/** Whether nobody can tell if they have the volume, because it has no record, like a global service's. */
bool silent_nodes_may_have(const struct silent_nodes *s, const char *volume);
