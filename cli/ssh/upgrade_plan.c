#include "cli/ssh/upgrade_plan.h"

#include "base/str.h"
#include "cli/ssh/release_index.h"

#include <stdlib.h>

bool upgrade_is_pending(const struct upgrade_goal *goal, const struct upgrade_node *node)
{
	return !node->was_installed && (goal->force || !sw_streq(node->version, goal->version));
}

static int compare_nodes(const void *left, const void *right)
{
	const struct upgrade_node *a = left, *b = right;

	return a->role != b->role ? (int)a->role - (int)b->role : strcmp(a->name, b->name);
}

void upgrade_sort(struct upgrade_node *nodes, size_t n)
{
	if (n > 1)
		qsort(nodes, n, sizeof *nodes, compare_nodes);
}

/* Returns why no other node may be touched while this one is as it is, or NULL. */
static const char *reason_to_wait(const struct upgrade_goal *goal, const struct upgrade_node *node)
{
	if (node->role != UPGRADE_WORKER && !node->is_reachable)
		return "has an unreachable manager";
	if (!node->is_ready)
		return "is not ready";
	if (upgrade_is_pending(goal, node))
		return NULL;
	if (!sw_streq(node->version, goal->version))
		return "does not report the new version";
	if (node->has_problem)
		return "reports a problem";
	return node->has_lost_tasks ? "has tasks that are no longer healthy" : NULL;
}

struct upgrade_step upgrade_decide(const struct upgrade_goal *goal,
				   const struct upgrade_node *nodes, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (release_compare_versions(nodes[i].version, goal->version) > 0)
			return (struct upgrade_step){UPGRADE_REFUSE, &nodes[i],
						     "has a newer version than this release, so "
						     "use that version or a later one"};
	/* Nodes from an earlier run count too, or each run would break one more with a bad release. */
	for (size_t i = 0; i < n; i++) {
		const char *reason = reason_to_wait(goal, &nodes[i]);

		if (reason != NULL)
			return (struct upgrade_step){UPGRADE_WAIT, &nodes[i], reason};
	}
	for (size_t i = 0; i < n; i++)
		if (upgrade_is_pending(goal, &nodes[i]))
			return (struct upgrade_step){UPGRADE_INSTALL, &nodes[i], NULL};
	return (struct upgrade_step){UPGRADE_DONE, NULL, NULL};
}
