/** What a command says about the entry that it has made (docs/protocols/undo.md). */
#pragma once

#include "cli/client/client.h"
#include "cli/client/waiting.h"
#include "proto/condition/findings.h"

/** Lists the project's entries. `err` stays as it is on success. */
int way_back_list(struct client *client, const char *project, Pb__StackHistoryReply **ret,
		  struct sw_error *err) SW_MUST_CHECK;
/** Prints the command that takes the entry back. Prints nothing if there is none, or `item` is NULL. */
void way_back_print(FILE *f, const Pb__HistoryItem *item);
/** Likewise, to `out->err`, for the project's entry with this number, or else for that of this operation. */
void way_back_announce(struct client *client, const struct reporter *out, const char *project,
		       uint64_t number, uint64_t operation_id);

/** Names a deploy's entry and the backup in it, or the undo of its carry. */
void way_back_print_entry(const struct reporter *out, const Pb__DataChange *e);
/** For a command that has failed: if its deploy was backed up first or has carried data, says how to take it back. */
void way_back_print_choices(const struct waiting *waiting);

/** Whether "stack rollback" would be refused for lack of a generation. False if that is not known. */
bool way_back_is_missing(struct client *client, uint64_t stack_id);
/** Returns a secret of a paused service that a command has changed since the last deploy that worked, or NULL. */
const char *way_back_find_edited_secret(struct client *client, const Pb__Service *failed);
/** Says that too, and whether the rollback would be of no use to `failed`, which may be NULL. */
struct finding_hints way_back_judge(struct client *client, uint64_t stack_id,
				    const Pb__Service *failed);
/** After a rollback has failed, names the undo that also returns the data, if there is one. */
void way_back_print_after_rollback(const struct waiting *waiting, const char *stack);
