/**
 * Starts a hook: a service without replicas, which the leader runs as a one-off task.
 * manager/leader/hook_job.h tells how it has ended. Each hook has a queue of its own (dns_hook.h and
 * entry_hook.h), so that a slow DNS provider never keeps visitors waiting.
 */
#pragma once

#include "manager/issuer/issuer.h"

struct hook_call {
	const char *what; /* such as "DNS hook" */
	const char *service;
	const char *const *words; /* appended to the service's command; they end with NULL */
	/* If not 0, the task runs there, even if that node is full or the registry is down. */
	uint64_t node_id;
};

/** Returns NULL, and sets `err`, if the service does not exist. */
const Pb__Service *hook_find_service(const struct issuer_env *env, const struct hook_call *call,
				     struct sw_error *err);
int hook_add_job(const struct issuer_env *env, struct store_tx *tx, const struct hook_call *call,
		 uint64_t *ret_id, struct sw_error *err) SW_MUST_CHECK;
/** Adds the transaction's events, and proposes it. */
void hook_propose(const struct issuer_env *env, struct store_tx *tx,
		  void (*cb)(void *arg, int rc, const struct sw_error *err), void *arg);
