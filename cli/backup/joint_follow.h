/** Follows a project's restore or undo until its data is in place. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"

struct joint_follow {
	struct client *client;
	const struct reporter *out;
	const char *stack;
	uint64_t group_id, operation_id;
	/* Deploys the release with the operation's ID. It is called once the services are held. May be NULL. */
	int (*deploy)(void *arg, struct sw_error *err);
	void *arg;

	bool has_deployed; /* the release is known to be deployed */
	bool has_switched; /* the project has the other data, even if a node can't put it in place */
	Pb__HistoryItem *change; /* its entry, once it has switched */
};
void joint_follow_fini(struct joint_follow *f);

int joint_follow_run(struct joint_follow *f, struct sw_error *err) SW_MUST_CHECK;
/** Prints the command that undoes the operation, if it has replaced anything. */
void joint_follow_say_how_to_go_back(const struct joint_follow *f);
