/**
 * What swarmctl remembers about hosts: one small file per fact, in the configuration directory.
 * These facts choose what runs on this machine and where it logs in, so they are kept neither in
 * the cluster nor in contexts, which are imported from other people.
 */
#pragma once

#include "base/error.h"

enum saved_fact {
	SAVED_SSH_COMMAND,  /* by ssh:// URL: the value of --ssh */
	SAVED_PENDING_INIT, /* by ssh:// URL: `init` began, and has not saved its context yet */
	SAVED_NODE_URL,     /* by node ID: its ssh:// URL */
	SAVED_FIRST_SERVER, /* by node ID: `init` or `context connect` named it, so it may keep the release */
	SAVED_RELEASE, /* under the key "": the last value of --release */
};

/** Returns $XDG_CONFIG_HOME/swarm or ~/.config/swarm. The caller frees the result. */
char *saved_config_dir(void);
/** Returns the value, which the caller frees, or NULL. */
char *saved_get(enum saved_fact fact, const char *key);
int saved_set(enum saved_fact fact, const char *key, const char *value,
	      struct sw_error *err) SW_MUST_CHECK;
void saved_remove(enum saved_fact fact, const char *key);
