/** Carries out the steps of manager/leader/entry.h. Without an entry hook, its timer is not set. */
#pragma once

#include "manager/issuer/issuer.h"
#include "manager/leader/entry.h"

struct entry_hook {
	const struct issuer_env *env;
	struct entry entry;
	struct store_watcher watcher;
	struct sw_timer timer;
	bool is_leader, is_proposing;
};

void entry_hook_init(struct entry_hook *hook, const struct issuer_env *env);
void entry_hook_set_is_leader(struct entry_hook *hook, bool is_leader);
void entry_hook_close(struct entry_hook *hook);
/** Call this once the timer has closed and all proposals have ended. */
void entry_hook_fini(struct entry_hook *hook);
