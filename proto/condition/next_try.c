#include "proto/condition/next_try.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/task.h"
#include "proto/data/volume_group.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A message ends as in "; restart 8 has a delay of 131.7 s". */
#define BEFORE_NUMBER  "; restart "
#define BEFORE_SECONDS " has a delay of "

/* Returns where those words begin, or NULL. The cause before them may quote a program's output. */
static const char *find_delay(const char *message, int64_t *ret_delay_ms)
{
	const char *last = NULL;

	for (const char *p = message; (p = strstr(p, BEFORE_NUMBER)) != NULL; p++)
		last = p;
	if (last == NULL)
		return NULL;
	const char *number = last + strlen(BEFORE_NUMBER);
	const char *seconds = sw_skip_prefix(number + strspn(number, "0123456789"), BEFORE_SECONDS);

	if (seconds == NULL)
		return NULL;
	*ret_delay_ms = (int64_t)MIN(strtoull(seconds, NULL, 10), INT32_MAX) * 1000;
	return last;
}

char *task_message_without_delay(const Pb__Task *t)
{
	int64_t delay_ms;
	const char *words = find_delay(t->message, &delay_ms);

	return words != NULL ? sw_strndup(t->message, (size_t)(words - t->message))
			     : sw_strdup(t->message);
}

static char *describe_wait(int64_t left_ms)
{
	if (left_ms < 1000)
		return sw_strdup("the next try is due now");
	return sw_asprintf("the next try is in %s", age_text(left_ms).text);
}

char *task_describe_next_try(const Pb__Task *t, int64_t now_ms)
{
	int64_t delay_ms;

	if (task_phase(t) >= PHASE_STOPPING || task_is_up(t))
		return NULL;
	if (t->attempt > 0 && t->not_before_ms > now_ms)
		return describe_wait(t->not_before_ms - now_ms);
	if (find_delay(t->message, &delay_ms) == NULL)
		return NULL;
	/* The time of the exit is by the node's clock, which may be ahead. */
	int64_t waited_ms = MAX(now_ms - task_failed_ms(t), 0);

	return describe_wait(delay_ms - waited_ms);
}

char *task_message_at(const Pb__Task *t, int64_t now_ms)
{
	sw_autofree char *cause = task_message_without_delay(t);
	sw_autofree char *next_try = task_describe_next_try(t, now_ms);

	if (next_try == NULL || sw_streq(cause, t->message))
		return take_ptr(&cause);
	return sw_asprintf("%s; %s", cause, next_try);
}
