#include "manager/leader/entry_choice.h"

#include "base/mem.h"
#include "manager/http/node_answers.h"
#include "manager/sched/platform.h"
#include "manager/sched/sched.h"
#include "proto/node/node_fault.h"
#include "proto/route/entry.h"
#include "proto/route/http_status.h"

/* What counts against a node, the weightiest first. */
enum mark {
	SERVES_NO_ROUTE,
	HOOK_FAILED, /* the more recently, the higher, so that the candidates take turns */
	FLAWS,
	SILENT_ROUTES,
	OBSTACLES, /* to a quick run of the hook */
	UNREACHED_ROUTES,
	N_MARKS
};

struct standing {
	const Pb__Node *node;
	bool lacks_proxy;
	size_t marks[N_MARKS];
};

static bool is_staying_up(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY && n->spec != NULL &&
	       n->description != NULL && !n->description->shutting_down;
}

bool entry_is_candidate(const Pb__Node *n, const Pb__Service *hook)
{
	if (hook == NULL || !is_staying_up(n) || entry_excludes_node(n) ||
	    node_task_fault(n->description) != NULL)
		return false;
	return sched_node_is_eligible_for_spec(hook->spec->task, n) &&
	       (n->description->platform == NULL ||
		platform_suits_task(hook->spec->task, n->description->platform));
}

static const Pb__Node *next_node(const struct store *store, struct store_iter *it)
{
	return (const Pb__Node *)store_next(store, PB__KIND__KIND_NODE, it);
}

/* Fills in the set of nodes to whose proxy another node can't connect. */
static void find_walled_nodes(const struct store *store, struct ordered_map *walled)
{
	struct store_iter it = {0};

	for (const Pb__Node *n; (n = next_node(store, &it)) != NULL;) {
		const Pb__HttpReach *seen = is_staying_up(n) ? n->description->http_reach : NULL;

		if (seen != NULL && *seen->neighbor_error != 0)
			ordered_map_set(walled, ordered_map_id_key(seen->neighbor_id), walled);
	}
}

static struct standing judge(const struct store *store, const Pb__EntryState *state,
			     const struct ordered_map *walled, const Pb__Node *n)
{
	const Pb__NodeDescription *d = n->description;
	sw_autofree char *problem = node_answers_find_problem(store, n);
	size_t n_reached = d->http_reach != NULL ? d->http_reach->n_reached : 0;
	struct standing s = {.node = n};

	/* Published ports need no proxy. */
	s.lacks_proxy = problem != NULL && store_count(store, PB__KIND__KIND_HTTP_SITE) > 0;
	s.marks[SILENT_ROUTES] = node_answers_count_silent_routes(n);
	s.marks[UNREACHED_ROUTES] = SIZE_MAX - n_reached;
	s.marks[SERVES_NO_ROUTE] = s.lacks_proxy || (s.marks[SILENT_ROUTES] > 0 && n_reached == 0);
	for (size_t i = 0; i < state->n_failed_nodes; i++)
		if (state->failed_nodes[i] == n->id)
			s.marks[HOOK_FAILED] = i + 1;
	s.marks[FLAWS] += ordered_map_has(walled, ordered_map_id_key(n->id));
	s.marks[FLAWS] += node_fault(d, PB__NODE_FAULT__FAULT_NO_NETWORK) != NULL;
	s.marks[FLAWS] += node_disk_fault(d) != NULL;
	s.marks[FLAWS] += n->spec->availability != PB__AVAILABILITY__ACTIVE;
	s.marks[OBSTACLES] += !d->has_entry_images;
	s.marks[OBSTACLES] += *entry_id_of_node(n) == 0;
	s.marks[OBSTACLES] += *n->message != 0; /* for example, its agent is not running */
	return s;
}

static void keep_best(struct standing *best, const struct standing *s)
{
	size_t i = 0;

	while (i < N_MARKS - 1 && s->marks[i] == best->marks[i])
		i++;
	if (best->node == NULL || s->marks[i] < best->marks[i])
		*best = *s;
}

/*
 * A route that has not been tried, as after a restart of the agent, is no reason to move, and neither
 * is one that fails everywhere.
 */
static bool serves_better(const struct standing *s, const struct standing *holder)
{
	const size_t *ours = s->marks, *theirs = holder->marks;

	if (ours[SERVES_NO_ROUTE] != 0)
		return false;
	if (holder->lacks_proxy)
		return true;
	if (ours[FLAWS] > theirs[FLAWS] || ours[SILENT_ROUTES] > theirs[SILENT_ROUTES])
		return false;
	return ours[FLAWS] < theirs[FLAWS] || (ours[SILENT_ROUTES] < theirs[SILENT_ROUTES] &&
					       ours[UNREACHED_ROUTES] < theirs[UNREACHED_ROUTES]);
}

struct entry_choice entry_choose(const struct store *store, const Pb__EntryState *state,
				 const Pb__Service *hook)
{
	const Pb__Node *confirmed = store_node(store, state->confirmed_node);
	sw_auto(ordered_map) struct ordered_map walled = {0};
	struct standing holder = {0}, best = {0}, better = {0};
	struct store_iter it = {0};

	find_walled_nodes(store, &walled);
	if (is_staying_up(confirmed))
		holder = judge(store, state, &walled, confirmed);
	for (const Pb__Node *n; (n = next_node(store, &it)) != NULL;) {
		if (!entry_is_candidate(n, hook))
			continue;
		struct standing s = judge(store, state, &walled, n);

		/* Not even a drain takes visitors from a node that answers to one that does not. */
		if (holder.node == NULL ||
		    s.marks[SERVES_NO_ROUTE] <= holder.marks[SERVES_NO_ROUTE])
			keep_best(&best, &s);
		if (holder.node != NULL && serves_better(&s, &holder))
			keep_best(&better, &s);
	}
	if (holder.node != NULL && (entry_excludes_node(holder.node) ||
				    holder.node->spec->availability == PB__AVAILABILITY__DRAIN))
		holder.node = NULL;
	return (struct entry_choice){holder.node, best.node, better.node};
}
