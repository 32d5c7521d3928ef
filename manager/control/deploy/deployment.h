/** The state of one deploy or rollback while its transaction is built (docs/protocols/deploy.md). */
#pragma once

#include "manager/control/internal.h"
#include "manager/data/review.h"
#include "proto/deploy/rules.h"
#include "proto/stack_index.h"

/** What the plan must know about an existing service, and can't tell from the transaction. */
struct service_note {
	Pb__PlanReason renewal; /* why `force_update` has changed, if it has */
	size_t restart_number;  /* from 1, if it is updated only to restart along with others */
	bool is_updated;        /* even an unchanged spec may resume a paused update */
	bool is_started;
};

struct deployment {
	struct control *control;
	const struct store *store;
	struct store_tx *tx;
	const Pb__StackApplyRequest *request; /* after the merge with what is deployed */
	const Pb__StackSpec *spec;            /* that request's */
	const struct deploy_rules *rules;     /* that spec's */
	Pb__StackApplyReply *reply;
	const Pb__Stack *old; /* NULL for a new stack */
	uint64_t stack_id;
	bool is_rollback;
	bool is_release;      /* one that a backup target has kept */
	bool comes_with_data; /* it is part of an undo or a restore, and so starts no migration */
	const Pb__StackGeneration *target; /* of a rollback, or NULL */
	int64_t keep_before_ms;            /* what was created earlier is not pruned */
	struct stack_index index;
	struct sw_strmap unselected; /* a set of names */
	struct sw_strmap
		untraced_hashes;  /* of each service that comes from Compose files, or NULL */
	struct ordered_map notes; /* a service's ID -> struct service_note */
	size_t n_restarts;
	struct data_review review;
	Pb__RiskTerms
		terms; /* the review's: a shallow copy of the request's, fitted to the caller */
};

/** Borrows all arguments. `target` is the generation to which a rollback returns, or NULL. */
struct deployment deployment_make(struct control *c, struct store_tx *tx,
				  const Pb__StackApplyRequest *request,
				  const Pb__StackGeneration *target, Pb__StackApplyReply *reply);
void deployment_fini(struct deployment *d);
/** False for a service that is in the spec only to be kept, and for the jobs of its hooks. */
bool deployment_selects(const struct deployment *d, const Pb__ServiceSpec *spec);
/** Returns an empty note if there is none. */
struct service_note deployment_get_note(const struct deployment *d, uint64_t service_id);
struct service_note *deployment_edit_note(struct deployment *d, uint64_t service_id);
