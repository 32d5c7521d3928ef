/* The table of task states and their properties, and the naming of tasks. */
#include "proto/task_state.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>

static const struct task_state states[] = {
	/* state, name, live, holds_resources, started, failed */
	{PB__TASK_STATE__TASK_NEW, "new", true, false, false, false},
	{PB__TASK_STATE__TASK_PENDING, "pending", true, false, false, false},
	{PB__TASK_STATE__TASK_ASSIGNED, "assigned", true, true, false, false},
	{PB__TASK_STATE__TASK_ACCEPTED, "accepted", true, true, false, false},
	{PB__TASK_STATE__TASK_PREPARING, "preparing", true, true, false, false},
	{PB__TASK_STATE__TASK_READY, "ready", true, true, false, false},
	{PB__TASK_STATE__TASK_STARTING, "starting", true, true, true, false},
	{PB__TASK_STATE__TASK_RUNNING, "running", true, true, true, false},
	{PB__TASK_STATE__TASK_COMPLETE, "complete", false, false, true, false},
	{PB__TASK_STATE__TASK_SHUTDOWN, "shutdown", false, false, false, false},
	{PB__TASK_STATE__TASK_FAILED, "failed", false, false, true, true},
	{PB__TASK_STATE__TASK_REJECTED, "rejected", false, false, false, true},
	{PB__TASK_STATE__TASK_REMOVE, "remove", false, false, false, false},
	{PB__TASK_STATE__TASK_ORPHANED, "orphaned", false, false, false, true},
};

const struct task_state *task_state_info(Pb__TaskState s)
{
	const struct task_state *row = &states[0];

	for (size_t i = 0; i < SW_COUNT(states) && states[i].state <= s; i++)
		row = &states[i];
	return row;
}

bool task_has_start_request(const Pb__Task *t)
{
	return task_has_request(t) && (t->request->action == PB__TASK_ACTION__TASK_ACTION_START ||
				       t->request->action == PB__TASK_ACTION__TASK_ACTION_RESTART);
}

bool task_is_stopped(const Pb__Task *t)
{
	if (t->desired == PB__TASK_STATE__TASK_REMOVE || task_has_start_request(t))
		return false;
	return t->stopped ||
	       (task_has_request(t) && t->request->action == PB__TASK_ACTION__TASK_ACTION_STOP);
}

/* Nothing starts in the slot of a stopped task, so a successor that was prepared stays as it is. */
static bool holds_back(const Pb__Task *t, const Pb__Task *successor)
{
	return task_is_stopped(t) && successor->desired == PB__TASK_STATE__TASK_READY &&
	       !task_is_stopped(successor);
}

bool task_stands_before(const Pb__Task *a, const Pb__Task *b)
{
	if (task_counts_as_replica(a) != task_counts_as_replica(b))
		return task_counts_as_replica(a);
	if (task_counts_as_replica(a) && holds_back(a, b) != holds_back(b, a))
		return holds_back(a, b);
	return a->created_ms > b->created_ms;
}

bool task_has_same_addresses(const Pb__Task *a, const Pb__Task *b)
{
	for (size_t i = 0; a->n_networks == b->n_networks && i < a->n_networks; i++)
		if (a->networks[i]->network_id != b->networks[i]->network_id ||
		    a->networks[i]->address != b->networks[i]->address)
			return false;
	return a->n_networks == b->n_networks;
}

char *task_short_name(const Pb__Task *t, const Pb__Service *s)
{
	const char *service_name = s != NULL ? s->spec->name : "?";

	return t->slot != 0 ? sw_asprintf("%s.%u", service_name, t->slot)
			    : sw_asprintf("%s.%s", service_name, sw_id_format(t->node_id).text);
}

char *task_describe_exits(const Pb__Task *t, const char *when)
{
	if (t->exits > 0)
		return sw_asprintf("%u exit%s %c%s: %s", t->exits,
				   t->exits > 1 ? "s, the last" : ",", tolower(*when), when + 1,
				   t->last_exit);
	/* Before format 0.3, only the restarts are recorded. */
	if (t->restarts > 0)
		return sw_asprintf("%u exit%s", t->restarts, t->restarts > 1 ? "s" : "");
	return sw_strdup("");
}
