/**
 * Judges what a transaction means for data, by comparing the store with the transaction's result
 * (docs/protocols/risks.md). It never asks which command or edit has made the change.
 */
#pragma once

#include "manager/data/losses.h"
#include "manager/store/tx.h"
#include "proto/control.pb-c.h"
#include "proto/stack_index.h"

/** A service that the transaction creates, removes, or gives other tasks. */
struct service_change {
	const Pb__Service *old; /* NULL if it is created */
	const Pb__Service *new; /* NULL if it is being removed */
};

struct data_review {
	/* The caller sets these, and zeroes the rest. All are borrowed. */
	struct store_tx *tx;
	const Pb__RiskTerms *terms; /* NULL if the caller can't be asked for facts or consent */
	const char *stack;          /* "" for a change outside stacks */
	const struct stack_index *declared; /* a deploy's services; NULL for any other change */
	const struct sw_strmap *unselected; /* the names of those that it leaves out; may be NULL */
	const Pb__DeployIntent *intent;     /* may be NULL */
	bool is_scoped;                     /* the caller may not learn of other projects' data */
	bool is_read_only;                  /* the caller may not learn of a secret's content */
	bool offers_carry_data;             /* repeating the command with that option would help */
	bool is_rollback;
	bool goes_back;         /* it is a rollback of any kind, or returns to a saved release */
	bool is_of_one_service; /* such a change can carry no data */
	bool renews_volumes;    /* the command asks for empty anonymous volumes */
	char ***warnings;
	size_t *n_warnings;

	Pb__RiskReport *report;
	struct losses losses;

	/* The rest is for manager/data. The changes and places exist only during review_compare. */
	struct service_change *changes;
	size_t n_changes;
	struct ordered_map places;    /* (service, slot and side) -> struct places */
	struct sw_strmap images;      /* -> Pb__ImageFacts, or NULL while they are wanted */
	struct ordered_map data;      /* (hash of name, node) -> Pb__DataFacts */
	struct ordered_map risk_keys; /* a set */
	size_t n_unlisted_risks;
};
void data_review_fini(struct data_review *r);

struct risk {
	Pb__RiskKind kind;
	const char *service; /* "" if it is about the stack */
	const char *data;    /* "" if it is about none */
	uint64_t node_id;    /* of the data */
	char *owned_text;
	char *owned_advice;      /* NULL if the data can be carried */
	bool can_carry;          /* it can, although the advice has a reservation */
	bool is_guess;           /* as in Pb__Risk */
	Pb__TwoSets *owned_sets; /* or NULL */
};
/** Ignores a risk that has the kind, service, data and node of an earlier one. */
void review_add_risk(struct data_review *r, struct risk risk);
void review_warn(struct data_review *r, char *owned_text);
/**
 * Adds the risk that a guard or a backup ends. A way back must not stop in an emergency, so it gets
 * only a warning.
 */
void review_add_omission(struct data_review *r, struct risk risk);

/** Checks the limits of the terms, and indexes their facts. Call this first. */
int review_begin(struct data_review *r, struct sw_error *err) SW_MUST_CHECK;
/**
 * Under Compose's rules, adds to `spec` each deployed mount that it has dropped from the path of an
 * anonymous volume. Call this before the spec is applied. Adds a line to `notes` for each new one.
 */
void review_inherit_mounts(struct data_review *r, Pb__ServiceSpec *spec, char ***notes,
			   size_t *n_notes);
/** Finds the losses and the other risks. Call this once the transaction has all new specs. */
void review_compare(struct data_review *r);
/** Finds the data that would go with a container. Call this once it is settled which ones only restart. */
void review_compare_containers(struct data_review *r);
/**
 * Adds the risks of a task of this service that is about to run once. No record changes, since the
 * service itself has not gone on. Call this after review_compare.
 */
void review_one_off(struct data_review *r, const Pb__ServiceSpec *spec);
/** Reports the losses that have not been carried meanwhile, and records them for `status`. */
void review_record_losses(struct data_review *r);
/** Adds the warnings about these services, such as that their constraints exclude their data. */
void review_add_warnings(struct data_review *r, const uint64_t *service_ids, size_t n_services);
/**
 * Adds the risks of the files and variables that the terms lack, and stores what they have for the
 * next deploy. `has_changed` says whether the deploy changes the stack. `ended_routes` may be NULL.
 */
void review_input(struct data_review *r, uint64_t stack_id, bool has_changed,
		  char *const *ended_routes);
/** Instead of that, a rollback returns to the record of its target. */
void review_restore_input(struct data_review *r, const Pb__StackGeneration *target);
/** Stores what later deploys need in order to judge the services that this one has left out. */
void review_record_partial(struct data_review *r, uint64_t stack_id);
/** Stores how the terms' `image` lines are written. */
void review_record_image_lines(struct data_review *r, uint64_t stack_id);

/** Whether the verdict may change once the caller has answered the report's wishes. */
bool review_wants_facts(const struct data_review *r);
/** Whether the transaction must wait for a yes, or for facts that the terms have promised. */
bool review_holds(const struct data_review *r);
/** A caller without terms can't say yes, so this fails for a risk that needs no facts. */
int review_refuse_certain(const struct data_review *r, struct sw_error *err) SW_MUST_CHECK;
/** Returns the report, which the caller frees. Without terms, it warns of the risks and returns NULL. */
Pb__RiskReport *review_finish(struct data_review *r);
/** Who changes a single service, and how. The first three are as in data_review. */
struct change_terms {
	const Pb__RiskTerms *terms;
	bool is_scoped;
	bool goes_back;
	/* Adds the risks of other topics than data. May be NULL. */
	void (*judge)(struct data_review *r, const Pb__Service *service);
};
/**
 * Takes all steps for a change to the service reply->id, and puts the outcome into `reply`. If its
 * report says that the call is held, the caller must drop the transaction.
 */
int review_change(struct store_tx *tx, struct change_terms change, Pb__IdReply *reply,
		  struct sw_error *err) SW_MUST_CHECK;
/** Fails if the new content of a secret or config would discard a database with its container. */
int review_file_update(struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/** Only keeps the records up to date, for a removal or an automatic rollback. `stack_id` may be 0. */
void review_quietly(struct store_tx *tx, uint64_t stack_id);
