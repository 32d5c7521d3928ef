/**
 * What a deploy does differently under Compose's rules and under a stack's (proto/compose_rules.h).
 * Every such difference is a member here. How the files are read is up to cli/compose.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

struct deploy_rules {
	bool builds_images;          /* without being asked to by --build */
	bool needs_a_service;        /* a deploy that selects none is a mistake */
	bool refuses_missing_grants; /* a stack may be deployed before its nodes are prepared */
	bool keeps_unselected; /* services of other profiles, or that the command has not named */
	bool joins_outside_networks; /* one with a `name` of its own may belong to somebody else */
	bool drops_ungranted_settings; /* see ungranted_settings.h */

	/* Only the managers ask for these. */
	bool is_deployed_by_up; /* so advice names that command, and not `stack deploy` */
	bool are_kept;          /* for a caller that can't choose rules (inherited_rules.h) */
	bool updates_networks;  /* or refuses a change, where a stack's keeps the old definition */
	bool labels_resources;  /* gives networks and volumes the labels that Compose would */
	bool excludes_compose;  /* refuses a new stack while Compose has containers of its name */
	bool reviews_project;   /* warns of what only works if the services share one host */
	bool inherits_mounts;   /* one that is dropped from an anonymous volume's path stays */
	bool moves_data;        /* to the node of a service that an edit ties it to */
	bool takes_idle_ports;  /* from an orphan that does not run */
	bool checks_starts;     /* changes nothing until each changed service could start */
	bool retries_given_up;  /* gives new tasks to a service that has failed for good */
	bool announces_scaling; /* the files undo `compose scale`, even if they give no number */
	bool keeps_containers; /* a deploy can create them stopped, unpause them, or run them again */
	bool joins_updates;    /* a program's services succeed or return together */
	bool restarts_with_files; /* a deploy tells a restart from a recreation (fate.h) */
};

const struct deploy_rules *rules_of(bool follows_compose);
const struct deploy_rules *rules_of_service(const Pb__ServiceSpec *spec);
/** A stack has Compose's rules if any of its services does. */
const struct deploy_rules *rules_of_stack(const Pb__StackSpec *spec);
