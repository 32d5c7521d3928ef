/** Decides which calls go into the audit trail, and what their lines say. */
#pragma once

#include "manager/audit/trail.h"
#include "manager/store/store.h"
#include "proto/rpc/rpc.h"

struct audit_env {
	const struct store *store; /* gives names to IDs */
	struct trail *trail;
};

/** Its `arg` is a struct audit_env. */
extern const struct rpc_observer audit_observer;
