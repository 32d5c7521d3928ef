/**
 * Has the cluster's registry logins tried now and then. For each repository that a service uses with
 * such a login, the leader asks one node that runs the service (agent/image/logins.h).
 */
#pragma once

#include "base/loop.h"
#include "base/strmap.h"

struct control;

struct login_trials { /* a part of struct control */
	struct sw_timer timer;
	struct sw_strmap repositories; /* name -> struct repository */
	uint64_t n_rounds;
	unsigned n_calls;
	bool has_backlog; /* the last round left out a trial because of the limit on calls */
};

void login_trials_init(struct control *c);
void login_trials_set_is_leader(struct control *c, bool is_leader);
void login_trials_close(struct control *c);
/** Call this once the last call to a node has ended. */
void login_trials_fini(struct control *c);
