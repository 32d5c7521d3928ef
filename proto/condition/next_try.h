/**
 * Says when a task that has failed is started again. A node reports the delay only as words in the
 * task's message, which the previous release reads too, so those words must stay as they are.
 */
#pragma once

#include "proto/types.pb-c.h"

/** Returns the task's message without the words about its restart's delay. The caller frees it. */
char *task_message_without_delay(const Pb__Task *t);
/**
 * Returns a phrase such as "the next try is in 40 s", or NULL if the task awaits no restart. The
 * caller frees it.
 */
char *task_describe_next_try(const Pb__Task *t, int64_t now_ms);
/** Returns the task's message, with the time that is left in place of a delay. The caller frees it. */
char *task_message_at(const Pb__Task *t, int64_t now_ms);
