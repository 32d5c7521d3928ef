#include "proto/condition/legacy.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/cluster.h"
#include "proto/container/container_options.h"
#include "proto/data/project_mount.h"
#include "proto/route/http_route.h"
#include "proto/route/http_status.h"
#include "proto/service_state.h"

#include <stdlib.h>
#include <string.h>

/* Whether the message says that every node that the constraints allow lacks a grant. */
static bool lacks_only_grant(const char *message)
{
	if (strstr(message, TASK_LACKS_GRANT) == NULL)
		return false;
	sw_autostrv char **refusals = sw_strv_split(message, ';');

	for (char **refusal = refusals; *refusal != NULL; refusal++)
		if (strstr(*refusal, TASK_LACKS_GRANT) == NULL &&
		    strstr(*refusal, "constraints") == NULL)
			return false;
	return true;
}

Pb__TaskReason legacy_task_reason(const char *message)
{
	static const struct {
		const char *beginning;
		Pb__TaskReason reason;
	} rows[] = {
		{TASK_HAS_NO_NODE, PB__TASK_REASON__REASON_NO_NODE},
		{TASK_NEEDS_ROOM_OF_PREDECESSOR, PB__TASK_REASON__REASON_AWAITS_ROOM},
		{TASK_AWAITS_LAST_NODE, PB__TASK_REASON__REASON_AWAITS_LAST_NODE},
		{SERVICE_WAITS_FOR, PB__TASK_REASON__REASON_AWAITS_DEPENDENCY},
		{TASK_START_FAILED, PB__TASK_REASON__REASON_START_FAILED},
		{TASK_POST_START_FAILED, PB__TASK_REASON__REASON_HOOK_FAILED},
		{TASK_AWAITS_PROBE, PB__TASK_REASON__REASON_HEALTH_CHECK},
		{TASK_PROBE_FAILED, PB__TASK_REASON__REASON_HEALTH_CHECK},
		{TASK_LEFT_RUNNING, PB__TASK_REASON__REASON_LEFT_UNHEALTHY},
		{TASK_REBOOT_MESSAGE, PB__TASK_REASON__REASON_REBOOT},
	};

	if (*message == 0)
		return PB__TASK_REASON__REASON_OTHER;
	if (lacks_only_grant(message))
		return PB__TASK_REASON__REASON_NO_GRANT;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		if (sw_skip_prefix(message, rows[i].beginning) != NULL)
			return rows[i].reason;
	if (strstr(message, " has a delay of ") != NULL)
		return PB__TASK_REASON__REASON_AWAITS_RESTART;
	return legacy_closed_port(message) != NULL ? PB__TASK_REASON__REASON_PORT_CLOSED
						   : PB__TASK_REASON__REASON_OTHER;
}

const char *legacy_closed_port(const char *message)
{
	return strstr(message, TASK_PORT_CLOSED);
}

uint32_t legacy_closed_port_number(const char *message)
{
	const char *text = legacy_closed_port(message);

	return text != NULL ? (uint32_t)strtoul(text + strlen(TASK_PORT_CLOSED), NULL, 10) : 0;
}

const char *legacy_notice(const char *message)
{
	return sw_skip_prefix(message, PROJECT_NOTICE_PREFIX)
		       ?: strstr(message, NOT_APPLIED_PREFIX);
}

bool legacy_exit_was_out_of_memory(const char *last_exit)
{
	return sw_skip_prefix(last_exit, "out of memory") != NULL;
}

/* The message lists the refusals from the most common to the least. */
bool legacy_refusal_is(const char *message, const char *words)
{
	sw_autofree char *first = sw_strndup(message, strcspn(message, ";"));
	sw_autofree char *fixed_words = sw_strndup(words, strcspn(words, "%"));

	return strstr(first, fixed_words) != NULL;
}

/* Only the managers know of a window of attempts, or whether a global task's node still counts. */
bool legacy_has_given_up(const Pb__Service *s, const Pb__Task *failed)
{
	const Pb__RestartPolicy *p = s->spec->task != NULL ? s->spec->task->restart : NULL;

	if (p == NULL || s->spec->mode != PB__SERVICE_MODE__REPLICATED ||
	    failed->state == PB__TASK_STATE__TASK_ORPHANED ||
	    failed->reason == PB__TASK_REASON__REASON_NODE_FAULT)
		return false;
	return p->condition == PB__RESTART_CONDITION__RESTART_NONE ||
	       (p->max_attempts > 0 && p->window_ms == 0 &&
		(uint64_t)failed->attempt + failed->restarts >= p->max_attempts);
}

Pb__NodeReason node_reason(const Pb__Node *n)
{
	if (n->reason != PB__NODE_REASON__NODE_REASON_UNKNOWN)
		return n->reason;
	if (sw_skip_prefix(n->message, NODE_SILENT_MESSAGE) != NULL)
		return PB__NODE_REASON__NODE_SILENT;
	if (sw_skip_prefix(n->message, CLUSTER_CLONE_TEXT) != NULL)
		return PB__NODE_REASON__NODE_CLONED;
	if (sw_skip_prefix(n->message, CLUSTER_UNREACHABLE_TEXT) != NULL)
		return PB__NODE_REASON__NODE_UNREACHABLE;
	return PB__NODE_REASON__NODE_REASON_OTHER;
}

char *service_blocker_name(const Pb__Service *s)
{
	const char *rest = sw_skip_prefix(s->blocked_reason, SERVICE_WAITS_FOR);

	if (*s->blocked_by != 0)
		return sw_strdup(s->blocked_by);
	return rest != NULL ? sw_strndup(rest, strcspn(rest, " ,")) : NULL;
}

/* ---- statuses that are only text in every release ---- */

const char *update_failure_text(const Pb__UpdateStatus *u)
{
	return sw_skip_prefix(u->message, "update paused: ")
		       ?: sw_skip_prefix(u->message, "rolling back: ");
}

const char *rollback_failure_text(const Pb__UpdateStatus *u)
{
	return sw_skip_prefix(u->message, "rollback completed: ");
}

const char *legacy_leader_phrase(const char *title)
{
	return sw_skip_prefix(title, "The leader ") ?: title;
}

bool task_was_rejected_for_path(const Pb__Task *t, const char *path)
{
	return t->state == PB__TASK_STATE__TASK_REJECTED && strstr(t->message, path) != NULL;
}

const char *status_unapplied_options(const Pb__TaskStatus *s)
{
	return strstr(s->message, NOT_APPLIED_PREFIX);
}

bool backup_error_is_of_pause(const char *error)
{
	return strstr(error, "x-max-pause") != NULL;
}

bool wait_needs_data_command(const char *message)
{
	return strstr(message, "swarmctl volume") != NULL;
}

bool dead_end_is_of_tasks(const char *dead_end)
{
	return sw_streq(dead_end, HTTP_NO_TASK_TEXT) || legacy_closed_port(dead_end) != NULL;
}

bool http_problem_is_intended(const char *problem)
{
	return sw_streq(problem, HTTP_OFF_TEXT);
}

bool http_problem_is_delay(const char *problem)
{
	return sw_streq(problem, HTTP_BEHIND_TEXT);
}

bool http_problem_is_absence(const char *problem)
{
	return sw_streq(problem, HTTP_DOWN_TEXT);
}

bool site_problem_is_harmless(const char *problem)
{
	return sw_ends_with(problem, HTTP_UNCOMPRESSED_TEXT) ||
	       sw_ends_with(problem, HTTP_OWN_COMPRESSION_TEXT);
}

bool event_is_of_scaling(const Pb__Event *e)
{
	return sw_skip_prefix(e->message, "replicas ") != NULL;
}

int hook_exit_status(const char *message)
{
	static const char words[] = ") exited with ";
	const char *found = strstr(message, words);

	return found != NULL ? (int)(strtoul(found + strlen(words), NULL, 10) & 255) : 0;
}
