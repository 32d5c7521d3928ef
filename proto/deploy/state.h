/**
 * What a cluster has of a stack, as far as merge.h depends on it. The leader fills this in from its
 * store, and a client from the managers' answers.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Borrows all objects. The members that merge_needs does not ask for may be empty. */
struct deploy_state {
	uint64_t stack_id;                  /* 0 if there is no such stack */
	const Pb__Service *const *services; /* the stack's */
	size_t n_services;
	const Pb__Task *const *tasks; /* the stack's */
	size_t n_tasks;
	const Pb__Network *const
		*networks; /* at least the stack's, and those that its spec declares */
	size_t n_networks;
	const Pb__Config *port_scope; /* the config that port_scope_read decodes, or NULL */
	/*
	 * The services whose tasks are newer than the request's turn, so that a call which is repeated
	 * after a lost reply does not recreate them twice. Only the leader knows these.
	 */
	const Pb__Service *const *renewed;
	size_t n_renewed;
};

/**
 * Whether the deployed stack has Compose's rules, which a deploy keeps unless it chooses others.
 * The services that `spec` defines decide, since an orphan may be left from before such a choice. If
 * it has none of the deployed ones, or is NULL, then all of them do.
 */
bool deploy_state_follows_compose(const struct deploy_state *state, const Pb__StackSpec *spec);
