/**
 * What a mount's `x-swarm-data` says about its files, so that a deploy need not ask about them. Whether
 * they hold a task and are backed up is a matter of Mount.cache, which some of that key's values set.
 *
 * Each mark is a service label, like the policy for anonymous volumes, and for the same reasons.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

#define DATA_MARK_KEY   "x-swarm-data"
#define DATA_MARK_LABEL "swarm.data:" /* followed by the mount's clean target */
/** A sentence for advice, without its period. */
#define SCRATCH_HINT \
	"A mount that has \"" DATA_MARK_KEY ": disposable\" is left behind without a prompt"

enum data_mark {
	DATA_SHARED,  /* many-writers: several tasks can write to the files at once */
	DATA_SCRATCH, /* disposable: that too, and nobody misses them */
	DATA_UNMARKED,
};

/** `target` must be clean. An unknown value is no mark. */
enum data_mark data_mark_at(const Pb__ServiceSpec *spec, const char *target);
void data_mark_set(Pb__ServiceSpec *spec, const char *target, enum data_mark mark);
/** Whether the file says that nobody misses the mount's files. */
bool data_mark_is_disposable(const Pb__ServiceSpec *spec, const Pb__Mount *m);

/**
 * Records that the file calls a volume external, although it is on a node's own disk. Its mount looks
 * like that of a cache, but its files are missed.
 */
void data_mark_set_falsely_external(Pb__ServiceSpec *spec, const char *target);
bool data_mark_is_falsely_external(const Pb__ServiceSpec *spec, const Pb__Mount *m);
