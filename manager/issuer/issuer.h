/**
 * Carries out the decisions of manager/certs: makes keys, runs ACME orders, and writes to Raft. It
 * also runs the entry hook.
 */
#pragma once

#include "base/loop.h"
#include "manager/control/control.h"

struct issuer_env {
	uv_loop_t *loop;
	struct sw_refcount *refcount;
	struct store *store;
	const struct leader *leader;
	struct control *control; /* not used after issuer_close */
	struct proposer proposer;
	const char *state_dir;
};

struct issuer *issuer_new(const struct issuer_env *env);
void issuer_set_is_leader(struct issuer *issuer, bool is_leader);
void issuer_close(struct issuer *issuer);
/** Call this once the refcount has reached zero and all proposals have ended. */
void issuer_free(struct issuer *issuer);
