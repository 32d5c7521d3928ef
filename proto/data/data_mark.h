/**
 * What a mount says about its files, so that a deploy need not ask about them. Unlike `x-cache`, a mark
 * changes neither where tasks run nor what is backed up.
 *
 * Each mark is a service label, like the policy for anonymous volumes, and for the same reasons.
 */
#pragma once

#include "proto/types.pb-c.h"

#define DATA_MARK_KEY   "x-swarm-data"
#define DATA_MARK_LABEL "swarm.data:" /* followed by the mount's clean target */
/** A sentence for advice, without its period. */
#define SCRATCH_HINT \
	"A mount that has \"" DATA_MARK_KEY ": scratch\" is left behind without a question"

enum data_mark {
	DATA_SHARED,  /* several tasks can write to the files at once */
	DATA_SCRATCH, /* that too, and nobody misses them */
	DATA_UNMARKED,
};

/** The label's values, indexed by mark and NULL-terminated. */
extern const char *const data_mark_names[];

/** `target` must be clean. An unknown value is no mark. */
enum data_mark data_mark_at(const Pb__ServiceSpec *spec, const char *target);
void data_mark_set(Pb__ServiceSpec *spec, const char *target, enum data_mark mark);
