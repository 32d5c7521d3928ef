/**
 * The rules for a swarmctl that is older than its cluster. That of the previous release works, unless
 * it would deploy a project that has a key which it does not know. An older one is refused. A release
 * is given as its format version, or as 0 for a caller that is not one of Swarm's programs.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/control.pb-c.h"
#include "proto/format_version.h"

/**
 * A client takes an unknown key for somebody else's extension, and leaves it out without a word. So its
 * deploy would remove the key. `table` is format_requirements, except in tests.
 */
int client_check_deploy(const struct store *s, const struct format_requirement *table,
			uint32_t release, const Pb__StackApplyRequest *r,
			Pb__StackApplyReply *reply, struct sw_error *err) SW_MUST_CHECK;
