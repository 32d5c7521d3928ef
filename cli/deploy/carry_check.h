/** Looks at the nodes' disks before a deploy or a command that copies data stops any task. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "proto/project.pb-c.h"

struct carry_check {
	struct client *client;
	const struct reporter *out;
	const char *cause; /* the option of a deploy that asks for the copies, or NULL */
	bool may_ask;      /* a user at a terminal must agree to replacing files */
};

/**
 * Fails with SW_EFULL if a node has no room for the copies. Warns of the files that they replace, and
 * of anything that it can't find out.
 */
int carry_check_list(const struct carry_check *check, const Pb__CarryList *carries,
		     struct sw_error *err) SW_MUST_CHECK;
/** The same for the copies of a plan. */
int carry_check_plan(const struct carry_check *check, const Pb__StackApplyReply *plan,
		     struct sw_error *err) SW_MUST_CHECK;
/** Fails if a copy of the host path would lack files that its tasks see now. */
int carry_check_path(const char *path, const Pb__PathFacts *facts,
		     struct sw_error *err) SW_MUST_CHECK;
