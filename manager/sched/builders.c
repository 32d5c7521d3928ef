#include "manager/sched/builders.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/platform.h"
#include "manager/sched/sched.h"
#include "manager/store/access.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"

/* Each outweighs all before it together. A node may lack any, so that a cluster of one can build. */
enum merit {
	MERIT_IS_CALLER = 1 << 0,
	MERIT_BUILT_FOR_PROJECT = 1 << 1,
	MERIT_BUILT_TAG = 1 << 2,
	MERIT_BUILT_SERVICE = 1 << 3,
	MERIT_MEETS_CONSTRAINTS = 1 << 4,
	MERIT_IS_NOT_DRAINED = 1 << 5,
	MERIT_ACCEPTS_TASKS = 1 << 6,
	MERIT_HAS_PLATFORM =
		1 << 7, /* another node can build for it only if no step runs a program */
};

/* Why a node can't build, in the order of the checks. */
enum obstacle { OBSTACLE_LABEL, OBSTACLE_DOWN, OBSTACLE_ARCHITECTURE, OBSTACLE_SSH, OBSTACLE_NONE };

struct search {
	const struct store *store;
	const Pb__BuildStart *build;
	Pb__TaskSpec task;
	bool has_named_builders;
	char **architectures; /* of the nodes that could run the task; NULL if none could */
	uint64_t project_builder_id, tag_builder_id, service_builder_id; /* of the latest builds */
};

static void search_fini(struct search *search)
{
	sw_strv_free(search->architectures);
}

bool builders_can_reach(const Pb__Node *n)
{
	return node_can_store(n) && n->description != NULL && n->description->peer_port != 0 &&
	       *n->description->address != 0;
}

static bool has_label(const Pb__Node *n, const char *value)
{
	return n->spec != NULL &&
	       sw_streq(msg_kv_get(n->spec->labels, n->spec->n_labels, BUILDER_LABEL) ?: "", value);
}

static const Pb__Platform *platform_of(const Pb__Node *n)
{
	static const Pb__Platform unknown = PB__PLATFORM__INIT;

	return n->description != NULL ? n->description->platform ?: &unknown : &unknown;
}

/* Whoever controls the node can use the operator's keys while the step runs. */
static bool may_have_ssh_agent(const Pb__BuildStart *build, const Pb__Node *n)
{
	return build->n_ssh_ids == 0 || has_label(n, "true") ||
	       access_effective_role(n) == PB__NODE_ROLE__MANAGER;
}

static void survey_nodes(struct search *search)
{
	struct store_iter it = {0};

	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(search->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const char *arch = platform_of(n)->arch;

		search->has_named_builders |= has_label(n, "true");
		if (sched_task_may_stay_on_node(&search->task, n) &&
		    !sw_strv_has(search->architectures, arch))
			search->architectures = sw_strv_add(search->architectures, arch);
	}
}

/* The first of an image's nodes has built it. */
static void survey_images(struct search *search)
{
	const Pb__BuildStart *build = search->build;
	sw_autofree char *tag = build->n_tags > 0 ? image_full_name(build->tags[0]) : NULL;
	struct store_iter it = {0};
	int64_t latest_ms = 0;

	for (const Pb__Image *image; (image = (const Pb__Image *)store_next(
					      search->store, PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		uint64_t node_id = image->n_nodes > 0 ? image->nodes[0] : 0;

		for (size_t i = 0; tag != NULL && i < image->n_names; i++)
			if (sw_streq(image->names[i], tag))
				search->tag_builder_id = node_id;
		if (build->owner == NULL)
			continue;
		const char *project = build->owner->project;
		const Pb__ImageOwner *own = image_find_owner(image, project, build->owner->service);
		const Pb__ImageOwner *sibling = image_find_owner(image, project, NULL);

		if (own != NULL && own->n_later_builds == 0)
			search->service_builder_id = node_id;
		if (sibling != NULL && sibling->built_ms >= latest_ms) {
			latest_ms = sibling->built_ms;
			search->project_builder_id = node_id;
		}
	}
}

static enum obstacle find_obstacle(const struct search *search, const Pb__Node *n)
{
	if (search->has_named_builders ? !has_label(n, "true") : has_label(n, "false"))
		return OBSTACLE_LABEL;
	if (!builders_can_reach(n))
		return OBSTACLE_DOWN;
	if (*search->build->platform == 0 && search->architectures != NULL &&
	    !sw_strv_has(search->architectures, platform_of(n)->arch))
		return OBSTACLE_ARCHITECTURE;
	return may_have_ssh_agent(search->build, n) ? OBSTACLE_NONE : OBSTACLE_SSH;
}

static unsigned add_up_merits(const struct search *search, const Pb__Node *n, uint64_t caller_id)
{
	static const Pb__TaskSpec any_task = PB__TASK_SPEC__INIT;
	const struct {
		enum merit merit;
		bool holds;
	} rows[] = {
		/* A plain build that is meant for the caller's node does not come to a manager. */
		{MERIT_IS_CALLER, n->id == caller_id && search->build->owner != NULL},
		{MERIT_BUILT_FOR_PROJECT, n->id == search->project_builder_id},
		{MERIT_BUILT_TAG, n->id == search->tag_builder_id},
		{MERIT_BUILT_SERVICE, n->id == search->service_builder_id},
		{MERIT_MEETS_CONSTRAINTS, sched_task_may_stay_on_node(&search->task, n)},
		{MERIT_IS_NOT_DRAINED, sched_task_may_stay_on_node(&any_task, n)},
		{MERIT_ACCEPTS_TASKS, sched_node_is_eligible_for_spec(&any_task, n)},
		{MERIT_HAS_PLATFORM,
		 platform_name_matches(search->build->platform, platform_of(n))},
	};
	unsigned sum = 0;

	for (size_t i = 0; i < SW_COUNT(rows); i++)
		sum += rows[i].holds ? (unsigned)rows[i].merit : 0;
	return sum;
}

static size_t count_tasks(const struct store *s, uint64_t node_id)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *t; (t = store_next_node_task(s, node_id, &it)) != NULL;)
		n += t->desired == PB__TASK_STATE__TASK_RUNNING;
	return n;
}

static void explain(const struct search *search, enum obstacle obstacle, struct sw_error *err)
{
	if (obstacle == OBSTACLE_SSH)
		sw_fail(err, SW_EPRECOND,
			"your ssh agent goes only to a manager or a named builder: run \"swarmctl "
			"node update --label-add " BUILDER_LABEL "=true NODE\"");
	else if (obstacle == OBSTACLE_ARCHITECTURE && search->architectures != NULL)
		sw_fail(err, SW_EPRECOND,
			"the image is to run on %s, and no such node %s. For a Dockerfile that "
			"cross-compiles, set the service's \"platform\"",
			search->architectures[0],
			search->has_named_builders ? "is up and has the label " BUILDER_LABEL
						     "=true"
						   : "is ready to build");
	else if (search->has_named_builders)
		sw_fail(err, SW_EUNAVAIL,
			"no node with the label " BUILDER_LABEL
			"=true is up: bring one back, or label another");
	else
		sw_fail(err, SW_EUNAVAIL, "no node is ready to build%s",
			obstacle == OBSTACLE_LABEL &&
					store_count(search->store, PB__KIND__KIND_NODE) > 0
				? ": all have the label " BUILDER_LABEL "=false"
				: "");
}

static const Pb__Node *check_requested_node(const struct search *search, struct sw_error *err)
{
	const struct store_object *o;

	if (store_find_by_id_or_name(search->store, PB__KIND__KIND_NODE, search->build->node, &o,
				     err) != 0)
		return NULL;
	const Pb__Node *n = (const Pb__Node *)o;

	if (!builders_can_reach(n))
		sw_fail(err, SW_EPRECOND, "node %s is not ready to build", search->build->node);
	else if (!may_have_ssh_agent(search->build, n))
		explain(search, OBSTACLE_SSH, err);
	else
		return n;
	return NULL;
}

const Pb__Node *builders_choose(const struct store *s, const Pb__BuildStart *build,
				uint64_t caller_id, struct sw_error *err)
{
	sw_auto(search) struct search search = {s, build, PB__TASK_SPEC__INIT};
	enum obstacle closest = OBSTACLE_LABEL;
	const Pb__Node *best = NULL;
	struct store_iter it = {0};
	unsigned best_merits = 0;

	if (*build->node != 0)
		return check_requested_node(&search, err);
	search.task.placement = build->placement;
	survey_nodes(&search);
	survey_images(&search);
	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		enum obstacle obstacle = find_obstacle(&search, n);
		unsigned merits = add_up_merits(&search, n, caller_id);

		closest = obstacle > closest ? obstacle : closest;
		if (obstacle != OBSTACLE_NONE || merits < best_merits)
			continue;
		if (best == NULL || merits > best_merits ||
		    count_tasks(s, n->id) < count_tasks(s, best->id)) {
			best = n;
			best_merits = merits;
		}
	}
	if (best == NULL)
		explain(&search, closest, err);
	return best;
}
