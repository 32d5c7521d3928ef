/** What the parts of a review (review.h) share. */
#pragma once

#include "manager/data/places.h"
#include "manager/data/review.h"

/* ---- facts.c: what only an image or a node can tell ---- */

/** Returns NULL unless the caller has examined the image. */
const Pb__ImageFacts *review_peek_image(const struct data_review *r, const char *image);
/** Likewise, but also asks the caller for the facts if it has not been asked yet. */
const Pb__ImageFacts *review_ask_image(struct data_review *r, const char *image);
/** Whether a task may have written to the node's data. Asks the caller, and guesses that one has. */
bool review_ask_if_written(struct data_review *r, const char *name, uint64_t node_id);
/** Likewise, but what the managers know already is not asked. */
bool review_copy_is_written(struct data_review *r, const Pb__VolumeCopy *c);
/** Returns the caller's answer to the question. If there is none yet, asks for one and returns NULL. */
const Pb__AccessFacts *review_ask_access(struct data_review *r, const Pb__AccessFacts *question);
/** Returns a file of a database in the task's own files. Asks the caller, and guesses that there is none. */
const char *review_ask_loose_database(struct data_review *r, const Pb__Task *t);
/** Whether a VOLUME of the image, or a setting such as PGDATA, puts the program's state at `target`. Guesses no. */
bool review_is_store(struct data_review *r, const Pb__Service *s, const char *target);
/** Returns the places of a slot as the store has them. They are valid until review_compare ends. */
const struct places *review_places_before(struct data_review *r, const Pb__Service *s,
					  uint32_t slot);
/** Likewise, as the transaction leaves them. */
const struct places *review_places_after(struct data_review *r, const Pb__Service *s,
					 uint32_t slot);
void review_forget_places(struct data_review *r);

/* ---- review.c ---- */

/** Returns the node's name for a message. */
const char *review_node_name(const struct store *s, uint64_t node_id);
/** Whether the files have a service of that name, which the deploy leaves out. */
bool review_leaves_out(const struct data_review *r, const char *service);
/** Whether the service, which may be NULL, has places and stays in the reviewed stack. */
bool review_has_in_stack(const struct data_review *r, const Pb__Service *s);

/** Whether the files or the sources have changed, and not only what a tag means or how often it was forced. */
bool review_is_edit(const struct data_review *r, const struct service_change *c);

/* ---- second_writers.c ---- */

/** Whether a web service's update settings say that its tasks can share their files. */
bool review_shares_its_data(const struct data_review *r, const Pb__Service *s);
/** Returns the advice to mark the mount as shared, as a phrase. The caller frees it. */
char *review_describe_shared_mark(const struct data_review *r, const Pb__Service *s,
				  const char *target);

/* ---- missing_files.c ---- */

/** Returns "a, b and c", or the first few of many. The caller frees the result. */
char *review_join_names(char *const *items);
/** For the `node_id` of a risk that is about names, so that a yes covers no other ones. */
uint64_t review_hash_names(char *const *items);

/* ---- env_copies.c ---- */

/** Adds the risks, and adds VariableUse.copies to *record. Both that and `old` may be NULL. */
void env_copies_review(struct data_review *r, const Pb__VariableUse *old, Pb__VariableUse **record);

/* ---- new_diagnoses.c, rewritten_numbers.c and first_values.c ---- */

/** Each of these adds its warnings or risks, and its part of `record`. `old` may be NULL. */
void new_diagnoses_review(struct data_review *r, const Pb__VariableUse *old,
			  Pb__VariableUse *record);
void rewritten_numbers_review(struct data_review *r, const Pb__VariableUse *old,
			      Pb__VariableUse *record);
void first_values_review(struct data_review *r, const Pb__VariableUse *old,
			 Pb__VariableUse *record);
void review_warn_of_diagnosis(struct data_review *r, const char *service, const Pb__Diagnosis *d);
/** Returns the stored service of that name, unless it is being removed. */
const Pb__Service *review_find_deployed(const struct data_review *r, const char *name);

/* ---- lost_variables.c ---- */

/** `old` is NULL for a new stack. */
void lost_variables_find(struct data_review *r, const Pb__Stack *old);
/** Returns the next Stack.variables, which the caller frees. Both that and `old` may be NULL. */
Pb__VariableUse *lost_variables_make_record(const struct data_review *r,
					    const Pb__VariableUse *old);

/* ---- image_lines.c ---- */

/** Returns the `image` line of a stored spec with its variables, or "". The store owns the result. */
const char *image_line_before(const struct data_review *r, const Pb__ServiceSpec *spec);
/** Likewise, for a spec of the transaction. */
const char *image_line_after(const struct data_review *r, const Pb__ServiceSpec *spec);

/* ---- partial_deploys.c ---- */

/** Returns the time up to which removals were those of the `down` before this deploy, or -1. */
int64_t review_find_end_of_down(const struct data_review *r);
/** Whether the place was one of the reviewed project's, under its present name or an earlier one. */
bool review_owns_place(const struct data_review *r, const Pb__DataPlace *p);
/** Whether the service that had the place is still in the files, and only left out of this deploy. */
bool review_leaves_out_namesake(const struct data_review *r, const Pb__DataPlace *p);

/* ---- the rules, one in each file ---- */

void losses_find(struct data_review *r);
/** Adds to r->losses what the task would not find. It must be the review's only change. */
void losses_find_for_one_off(struct data_review *r, const Pb__Service *task);
/** Adds the risk of such a loss. */
void loss_report_for_one_off(struct data_review *r, const struct loss *l);
void second_writers_find_for_one_off(struct data_review *r, const Pb__Service *task);
void global_losses_find(struct data_review *r);
void empty_returns_find(struct data_review *r);
void second_writers_find(struct data_review *r);
void splits_find(struct data_review *r);
void overlaps_find(struct data_review *r);
void loose_data_find(struct data_review *r);
/* Ends a refusal that has no room for the risk's advice. It takes the service's name. */
#define LOOSE_DATA_HINT                                                                         \
	"To see how to keep it, or how to mark it as disposable, run: swarmctl service update " \
	"--force %s"
void moved_data_find(struct data_review *r);
/** Whether PGDATA or its like puts the service's files into the data `name`, among these places. */
bool moved_data_is_in(const Pb__Service *s, const struct places *places, const char *name);
void former_stacks_find(struct data_review *r);
void newer_backups_find(struct data_review *r);
/** For data that stays with a service: judges what the service's next image will make of it. */
void image_change_judge(struct data_review *r, const Pb__DataPlace *was, const Pb__VolumeCopy *c,
			const Pb__Service *next);
/** Likewise, for the service's next user. `old` is NULL if `was` is all that is left of the service. */
void user_change_judge(struct data_review *r, const Pb__DataPlace *was, const Pb__VolumeCopy *c,
		       const Pb__Service *old, const Pb__Service *next);
/** The same for what a global service has at `was` on each node. */
void user_change_judge_global(struct data_review *r, const struct place *was,
			      const Pb__Service *old, const Pb__Service *next);
/** Adds to a former place what user_change_judge needs once the service is gone. */
void user_change_note(const Pb__Service *s, Pb__DataPlace *place);
/** Ends the records of absence of all data that a changed service begins to mount. */
void left_behind_note_returns(struct data_review *r);
