/*
 * Finds a task's home: the node that holds the task's data, or on which its companions run
 * (companions.h). `enum affinity` lists the rules.
 *
 * If the home can't take the task, the task waits. Starting it elsewhere would be dangerous: a
 * database with an empty volume looks healthy even though its data is missing. There are two
 * exceptions. Data with a soft hold counts only on a node that can take the task. And if the
 * service's placement constraints exclude the home, the task is placed elsewhere.
 *
 * A VolumeGroup overrides all of this: a task that uses one of its members runs where it says. The
 * nodes' disks have the last word (holders.c).
 */
#include "base/buf.h"
#include "base/date.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companion_pool.h"
#include "manager/data/copies.h"
#include "manager/sched/holders.h"
#include "manager/sched/internal.h"
#include "proto/condition/texts.h"
#include "proto/data/volume_group.h"
#include "proto/node/node_fault.h"
#include "proto/standby/sync_state.h"
#include "proto/task_state.h"

/* The reasons for choosing a node, weakest first. */
enum affinity {
	AFFINITY_NONE,
	AFFINITY_UNCHANGED_COPY,      /* the project's files, which no container has changed yet */
	AFFINITY_COMPANION_SOFT_COPY, /* a companion would return there */
	AFFINITY_UNUSED_SOFT_COPY,
	AFFINITY_COMPANION_TASK, /* a companion runs there */
	AFFINITY_COMPANION_COPY, /* a companion must run there */
	AFFINITY_OWN_SOFT_COPY,
	AFFINITY_SPARE_COPY,  /* an unused copy, which yields to one that is in use */
	AFFINITY_SHARED_COPY, /* another service uses the task's data there */
	AFFINITY_UNUSED_COPY, /* the data was last used there, by a service that is gone */
	AFFINITY_COMPANION_GROUP,
	AFFINITY_OWN_COPY, /* the task's slot last used its data there */
	AFFINITY_MOVED_GROUP,
};

struct candidate {
	enum affinity affinity;
	int64_t last_used_ms;
	uint64_t node_id;
	const struct companion *member; /* whose tie leads to the node */
	const struct tie *tie;
	const Pb__Task *task; /* the companion's task, or NULL if a copy leads to the node */
	bool is_firm;         /* the task waits for that copy */
};

struct home_search {
	const struct sched *sched;
	const struct store_tx *tx;
	const struct task_group *group;
	const Pb__Task *task;
	const struct companions *companions;
	struct candidate best;
};

/* Of two candidates with the same affinity, the one that was used most recently wins. */
static bool is_better(const struct home_search *search, enum affinity affinity,
		      int64_t last_used_ms)
{
	return affinity != search->best.affinity ? affinity > search->best.affinity
						 : last_used_ms > search->best.last_used_ms;
}

/* ---- whether a node can take the task ---- */

bool sched_fits_after_predecessor(const struct sched *s, const struct task_group *g,
				  const Pb__Task *t, struct node_info *n)
{
	/* The predecessor's resources are released only for the check, so nothing changes. */
	struct sched *scratch = (struct sched *)s;
	struct store_iter it = {0};

	if (!passes_availability_filter(s, g, n))
		return false;
	for (const Pb__Task *old; (old = store_next_node_task(s->store, n->id, &it)) != NULL;) {
		const Pb__Revision *r;
		int filter;

		if (old->service_id != t->service_id || old->slot != t->slot ||
		    !task_holds_resources(old))
			continue;
		r = store_revision(s->store, old->revision_id);
		sched_account_for_task(scratch, n, old, r, -1);
		filter = first_failing_filter(s, g, n);
		sched_account_for_task(scratch, n, old, r, 1);
		return filter < 0 || sched_filters[filter].add_detail == explain_max_replicas;
	}
	return false;
}

/* Whether the node keeps rejecting the service's tasks because the path is no longer there. */
static bool has_lost_path(const struct home_search *search, const struct tie *tie, uint64_t node_id)
{
	struct store_iter it = {0};

	if (!sched_node_is_faulty(search->sched, search->task->revision_id, node_id,
				  store_tx_now(search->tx)))
		return false;
	for (const Pb__Task *t;
	     (t = store_next_node_task(search->sched->store, node_id, &it)) != NULL;)
		if (t->service_id == search->task->service_id &&
		    task_was_rejected_for_path(t, tie->name))
			return true;
	return false;
}

static bool soft_hold_applies(const struct home_search *search, const struct tie *tie,
			      struct node_info *n)
{
	const Pb__UpdateConfig *update = search->group->service->spec->update;

	if (first_failing_filter(search->sched, search->group, n) < 0)
		return !has_lost_path(search, tie, n->id);
	if (tie->kind == TIE_EXISTING_PATH && update != NULL &&
	    update->order == PB__UPDATE_ORDER__START_FIRST)
		return false;
	return sched_fits_after_predecessor(search->sched, search->group, search->task, n);
}

/* Whether the task may join another service on the node, if need be after waiting. */
static bool may_follow(const struct home_search *search, const struct node_info *n)
{
	if (spec_needs_several_nodes(search->group->service->spec))
		return first_failing_filter(search->sched, search->group, n) < 0;
	return !is_excluded_by_constraints(search->sched, search->group, n);
}

/* ---- recorded copies ---- */

/* Whether the same slot of a removed service, such as this one before `stack rm`, used the copy. */
static bool was_used_by_slot(const struct home_search *search, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users; i++) {
		const Pb__Service *s;

		if (c->users[i]->slot != search->task->slot)
			continue;
		s = store_tx_get(search->tx, PB__KIND__KIND_SERVICE, c->users[i]->service_id);
		if (s == NULL || s->removing)
			return true;
	}
	return false;
}

static bool is_used_by_service(const Pb__VolumeCopy *c, uint64_t service_id)
{
	for (size_t i = 0; i < c->n_users; i++)
		if (c->users[i]->service_id == service_id)
			return true;
	return false;
}

/* Whether the slot has been seeded anew. It then does not go back to a copy that it left behind. */
static bool has_moved_on(const struct home_search *search, const struct tie *tie)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(search->tx, tie->name, &it)) != NULL;)
		if (c->unchanged && copy_has_user(c, search->task->service_id, search->task->slot))
			return true;
	return false;
}

/* How a copy of one of the task's own ties draws the task. */
static enum affinity own_affinity(const struct home_search *search, const struct tie *tie,
				  const Pb__VolumeCopy *c)
{
	const struct companion *self = &search->companions->members[0];
	bool has_replicas = self->service->spec->replicas > 1, is_shared;

	if (copy_has_user(c, self->service->id, search->task->slot))
		return tie->hold == HOLD_HARD ? AFFINITY_OWN_COPY : AFFINITY_OWN_SOFT_COPY;
	if (tie->kind == TIE_ANONYMOUS || (c->n_users == 0 && has_moved_on(search, tie)))
		return AFFINITY_NONE;
	is_shared = companions_share(search->companions, self, tie);
	if (!has_replicas || !was_used_by_slot(search, c)) {
		/* Replicas that share with nobody each have a directory of their own. */
		if (has_replicas && !is_shared &&
		    (is_used_by_service(c, self->service->id) || tie->hold == HOLD_SOFT))
			return AFFINITY_NONE;
		/* Unlike a volume's name, a path means the same to services of any stack. */
		if (copy_firmest_hold(search->tx, c) != HOLD_NONE)
			return tie->kind == TIE_DIRECTORY ? AFFINITY_SHARED_COPY : AFFINITY_NONE;
		if (has_replicas && !is_shared)
			return tie->kind == TIE_VOLUME ? AFFINITY_SPARE_COPY : AFFINITY_NONE;
	}
	if (tie->hold == HOLD_SOFT)
		return AFFINITY_UNUSED_SOFT_COPY;
	return is_shared || c->n_users == 0 ? AFFINITY_SPARE_COPY : AFFINITY_UNUSED_COPY;
}

/* How a copy of a companion's tie draws the task. */
static enum affinity companion_affinity(const struct home_search *search,
					const struct companion *member, const struct tie *tie,
					const Pb__VolumeCopy *c)
{
	bool is_used = is_used_by_service(c, member->service->id);

	if (c->n_users == 0 || (!is_used && copy_firmest_hold(search->tx, c) != HOLD_NONE))
		return AFFINITY_NONE;
	if (tie->hold == HOLD_SOFT)
		return AFFINITY_COMPANION_SOFT_COPY;
	return is_used && ties_find_link(&search->companions->members[0].ties, tie) != NULL
		       ? AFFINITY_SHARED_COPY
		       : AFFINITY_COMPANION_COPY;
}

/*
 * A group that moves takes its companions along, since an operator has agreed to what they leave. A
 * service that was deployed after that does not leave its own data to join the group.
 */
static bool is_taken_along(const struct home_search *search, const Pb__VolumeGroup *group)
{
	return group->state != PB__GROUP_STATE__GROUP_STEADY ||
	       search->group->revision->created_ms <= group->state_ms;
}

/*
 * Whether the deploy that made the task has also begun to move the group, to bring services together.
 * If the task started on the old node meanwhile, it would create their shared volumes there.
 */
static bool is_moved_for_task(const struct home_search *search, const Pb__VolumeGroup *group)
{
	return group->state == PB__GROUP_STATE__GROUP_COPYING &&
	       search->group->revision->created_ms == group->state_ms;
}

static uint64_t home_of_group(const struct home_search *search, const Pb__VolumeGroup *group)
{
	return is_moved_for_task(search, group) ? group_target_id(group) : group_home_id(group);
}

static void consider_copies(struct home_search *search, const struct companion *member,
			    const struct tie *tie)
{
	bool is_own = member == &search->companions->members[0];
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c;
	     tie->hold != HOLD_NONE && (c = copies_next(search->tx, tie->name, &it)) != NULL;) {
		/* A task may be about to change what the project sent, so it stays if it can. */
		const struct tie here = {tie->name, tie->kind,
					 c->unchanged ? HOLD_SOFT : tie_hold_of_copy(c, tie->hold)};
		enum affinity affinity = is_own ? own_affinity(search, &here, c)
						: companion_affinity(search, member, &here, c);
		const Pb__VolumeGroup *group =
			store_tx_get(search->tx, PB__KIND__KIND_VOLUME_GROUP, c->group_id);
		struct node_info *n = node_info_get(
			search->sched, group != NULL ? home_of_group(search, group) : c->node_id);

		/* A companion's data is on its way to the task's own. */
		if (group != NULL && search->best.affinity == AFFINITY_OWN_COPY &&
		    search->best.node_id == group_target_id(group))
			continue;
		if (group != NULL && affinity != AFFINITY_NONE)
			affinity = is_taken_along(search, group) ? AFFINITY_MOVED_GROUP
								 : AFFINITY_COMPANION_GROUP;
		if (c->unchanged &&
		    affinity != AFFINITY_NONE) /* real data and companions come first */
			affinity = c->n_users > 0 ? AFFINITY_UNCHANGED_COPY : AFFINITY_NONE;
		if (affinity == AFFINITY_NONE || !is_better(search, affinity, c->last_used_ms))
			continue;
		/* The record of a removed node stays until somebody gives its data up. */
		if (n == NULL && is_own && group == NULL && here.hold == HOLD_HARD)
			search->best = (struct candidate){
				affinity, c->last_used_ms, c->node_id, member, tie,
				NULL,     .is_firm = true};
		if (n == NULL)
			continue;
		if ((!is_own || affinity == AFFINITY_SHARED_COPY) && !may_follow(search, n))
			continue;
		if (here.hold == HOLD_HARD || soft_hold_applies(search, tie, n))
			search->best = (struct candidate){affinity,
							  c->last_used_ms,
							  n->id,
							  member,
							  tie,
							  NULL,
							  .is_firm = here.hold == HOLD_HARD};
	}
}

/* ---- companions' tasks ---- */

static void consider_task(struct home_search *search, const struct companion *member,
			  const Pb__Task *t)
{
	const struct node_info *n;
	const Pb__Revision *r;
	sw_auto(ties) struct ties ties = {0};

	if (t == NULL || t->node_id == 0 || !task_counts_as_replica(t) ||
	    !is_better(search, AFFINITY_COMPANION_TASK, t->created_ms))
		return;
	n = node_info_get(search->sched, t->node_id);
	/* A task that is about to leave its node draws nobody there. */
	if (n == NULL || t->moving || n->node->state != PB__NODE_STATE__NODE_READY ||
	    !sched_task_may_stay_on_node(member->service->spec->task, n->node) ||
	    !may_follow(search, n))
		return;
	/* With a name such as data-{{.Task.Slot}}, only one of the service's tasks has the tie. */
	r = store_tx_get(search->tx, PB__KIND__KIND_REVISION, t->revision_id);
	ties = ties_with_bridges(search->tx, member->service, r != NULL ? r->task : NULL, t);
	for (size_t i = 0; i < member->ties.n; i++) {
		const struct tie *tie = &member->ties.items[i];
		bool is_shared = tie == search->companions->replica_link ||
				 companions_share(search->companions, member, tie);

		if (is_shared && ties_find(&ties, tie->name) != NULL) {
			search->best = (struct candidate){
				AFFINITY_COMPANION_TASK, t->created_ms, n->id, member, tie, t};
			return;
		}
	}
}

static void consider_tasks(struct home_search *search, const struct companion *member,
			   Pb__Task *const *placed, size_t n_placed)
{
	struct store_iter it = {0};

	if (member->service->spec->task->n_anchors > 0)
		return; /* a sidecar follows its anchor, not the other way around */
	if (member == search->companions->members &&
	    spec_needs_several_nodes(member->service->spec))
		return;
	for (size_t i = 0; i < n_placed; i++)
		if (placed[i]->service_id == member->service->id)
			consider_task(search, member, placed[i]);
	for (const Pb__Task *t;
	     (t = store_next_service_task(search->sched->store, member->service->id, &it)) != NULL;)
		if (t->node_id != 0)
			consider_task(search, member,
				      store_tx_get(search->tx, PB__KIND__KIND_TASK, t->id));
}

/* ---- the result ---- */

static struct home_node describe_best(const struct home_search *search)
{
	const struct candidate *best = &search->best;
	const struct companions *c = search->companions;
	const struct companion *other = best->member != c->members ? best->member : NULL;
	sw_autofree char *tie = tie_describe(best->tie);
	struct home_node home = {.node_id = best->node_id};

	if (best->tie->kind < TIE_BRIDGE)
		home.volume = sw_strdup(best->tie->name);
	if (best->task != NULL) {
		home.subject = sw_asprintf("a task that shares %s", tie);
		/* A single replica loses nothing by following, even if it turns out to be free. */
		home.is_undecided = best->tie->kind == TIE_DIRECTORY && search->task->slot > 1 &&
				    !task_state_info(best->task->state)->started;
		return home;
	}
	home.is_recorded = true;
	home.has_own_data = other == NULL && (best->tie->hold == HOLD_HARD || best->is_firm);
	home.has_shared_data = other != NULL && best->affinity == AFFINITY_SHARED_COPY;
	home.subject = other == NULL || ties_find(&c->members[0].ties, best->tie->name) != NULL
			       ? sw_asprintf("its %s", tie)
			       : sw_asprintf("it must run beside %s, whose %s",
					     other->service->spec->name, tie);
	return home;
}

static void suggest_promotion(const struct home_node *h, struct sw_buf *b)
{
	const Pb__VolumeGroup *g = h->group;
	const char *name = h->volume;
	const Pb__GroupMirror *standby = group_find_standby(g);
	sw_autofree char *promote = tie_command("promote", name),
			 *restore = tie_command("restore", name);

	if (group_has_complete_half(g))
		sw_buf_addf(b,
			    "If it does not fail over to its standby, \"swarmctl status\" says "
			    "why. To promote the standby anyway, run: %s. ",
			    promote);
	else if (h->can_promote && *group_policy(g)->standby_project != 0)
		sw_buf_addf(
			b,
			"To continue from the project's standby, run: swarmctl stack promote %s. ",
			g->policy->standby_project);
	else if (h->can_promote)
		sw_buf_addf(b, "To continue from %s, run: %s. ",
			    standby != NULL && standby->instant_ms != 0
				    ? "its standby"
				    : "an older copy on another node",
			    promote);
	const Pb__GroupBackup *backup = group_backup(g);
	bool has_other_data = backup->joint != NULL && backup->joint->n_group_ids > 1;

	/* The project's other volumes would not match this one, if it went back alone. */
	if (backup->instant_ms != 0 && has_other_data)
		sw_buf_addf(
			b,
			"To take the whole project back to its last backup, run: swarmctl stack "
			"restore %s. To restore only this, run: %s. ",
			backup->project, restore);
	else if (backup->instant_ms != 0)
		sw_buf_addf(b, "To continue from a backup, run: %s. ", restore);
}

/* Returns the commands that help a task whose data is out of reach. The caller frees the result. */
static char *suggest_ways_out(const struct sched *s, const struct home_node *h)
{
	sw_autofree char *forget = tie_command("forget", h->volume);
	struct sw_buf b = SW_BUF_INIT(16384);

	holders_suggest_adoption(s, h->volume, h->node_id, &b);
	if (h->group != NULL)
		suggest_promotion(h, &b);
	sw_buf_addf(&b, "To start with an empty %s elsewhere, run: %s",
		    *h->volume == '/' ? "directory" : "volume", forget);
	return sw_buf_take(&b);
}

/* A node that tasks have written on is adopted. One that has only a mirror is promoted. */
static char *describe_newer_data(const struct sched *s, const struct home_node *h)
{
	const struct node_info *n = node_info_get(s, h->group->newer->node_id);
	const char *hostname = n != NULL ? node_info_hostname(n) : "a removed node";
	bool is_live = n != NULL && held_data_epoch(held_data_find(n->node, h->volume)) >=
					    h->group->newer->epoch;
	sw_autofree char *command = tie_command(is_live ? "adopt" : "promote", h->volume);

	if (is_live)
		return sw_asprintf("%s has newer data on %s. To continue with it, run: %s %s",
				   h->subject, hostname, command, hostname);
	return sw_asprintf("%s has newer data on another node, and %s has a mirror of it. If that "
			   "node is lost, run: %s",
			   h->subject, hostname, command);
}

/* Returns a message if joining the group would part the task from an anonymous volume, or NULL. */
static char *describe_stranded_volume(const struct home_search *search, const struct home_node *h)
{
	const struct ties *ties = &search->companions->members[0].ties;

	for (size_t i = 0; i < ties->n; i++) {
		const struct tie *tie = &ties->items[i];
		struct copy_iter it = {0};

		if (tie->kind != TIE_ANONYMOUS || tie->hold != HOLD_HARD)
			continue;
		for (const Pb__VolumeCopy *c;
		     (c = copies_next(search->tx, tie->name, &it)) != NULL;) {
			const struct node_info *n = node_info_get(search->sched, c->node_id);
			sw_autofree char *move = NULL, *forget = NULL;

			if (n == NULL || n->id == h->node_id ||
			    !copy_has_user(c, search->task->service_id, search->task->slot))
				continue;
			/* A move leaves behind only what could not be a member, and only with consent. */
			if (c->group_id != 0 || ((tie_is_unnamed(c->name) || c->joins_on_request) &&
						 is_taken_along(search, h->group) &&
						 group_target_id(h->group) != n->id))
				continue;
			move = tie_command("move", h->volume);
			forget = tie_command("forget", tie->name);
			return sw_asprintf("%s is not on %s, which has its anonymous volume. To "
					   "bring it there, run: %s %s. To start with an empty "
					   "anonymous volume, run: %s",
					   h->subject, node_info_hostname(n), move,
					   node_info_hostname(n), forget);
		}
	}
	return NULL;
}

static char *describe_removed_node(const struct sched *s, const struct home_node *h)
{
	sw_autofree char *advice = suggest_ways_out(s, h);

	return sw_asprintf("%s " TASK_HOME_IS_REMOVED ". %s", h->subject, advice);
}

static char *find_obstacle(const struct home_search *search, const struct home_node *h)
{
	const struct node_info *n = node_info_get(search->sched, h->node_id);
	sw_autofree char *advice = NULL;

	if (h->group->newer != NULL)
		return describe_newer_data(search->sched, h);
	if (is_moved_for_task(search, h->group))
		return sw_asprintf("%s is being moved to another node", h->subject);
	if (n == NULL)
		return describe_removed_node(search->sched, h);
	if (h->group->ahead_id != 0 && h->node_id == h->group->primary_id) {
		advice = claims_offer_versions(search->sched->store, h->group, h->volume);
		return sw_asprintf("%s has gone back in time on %s: %s", h->subject,
				   node_info_hostname(n), advice);
	}
	if (*h->group->problem != 0 && group_is_established(h->group) &&
	    h->node_id == h->group->primary_id) {
		advice = suggest_ways_out(search->sched, h);
		return sw_asprintf("%s is missing on %s. %s", h->subject, node_info_hostname(n),
				   advice);
	}
	if (!is_excluded_by_constraints(search->sched, search->group, n))
		return describe_stranded_volume(search, h);
	advice = tie_command("move", h->volume);
	return sw_asprintf("%s is on %s, which its constraints exclude. To bring it along, run: %s",
			   h->subject, node_info_hostname(n), advice);
}

/* The mirror that backups read is on a manager, which may be closed to the task. */
static bool has_usable_mirror(const struct home_search *search, const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_mirrors; i++) {
		const struct node_info *n = node_info_get(search->sched, g->mirrors[i]->node_id);

		if (g->mirrors[i]->instant_ms != 0 && n != NULL &&
		    n->node->state == PB__NODE_STATE__NODE_READY &&
		    !is_excluded_by_constraints(search->sched, search->group, n))
			return true;
	}
	return false;
}

/* Returns false if none of the task's own data belongs to a VolumeGroup. */
static bool find_home_of_group(const struct home_search *search, struct home_node *ret)
{
	const struct ties *ties = &search->companions->members[0].ties;

	for (size_t i = 0; i < ties->n && ret->obstacle == NULL; i++) {
		const Pb__VolumeGroup *group = copies_find_group(search->tx, ties->items[i].name);
		sw_autofree char *tie = group != NULL ? tie_describe(&ties->items[i]) : NULL;

		if (group == NULL || group == ret->group)
			continue;
		if (group_home_id(group) == ret->node_id) {
			/* Groups on one node are merged only once neither is in doubt. */
			if (group->newer == NULL && group->ahead_id == 0 && *group->problem == 0)
				continue;
			home_node_fini(ret);
		} else if (ret->group != NULL) {
			ret->obstacle = sw_asprintf("%s and its %s are on different nodes: run "
						    "\"swarmctl volume move\" for one of them",
						    ret->subject, tie);
			break;
		}
		*ret = (struct home_node){.node_id = group_home_id(group),
					  .subject = sw_asprintf("its %s", tie),
					  .volume = sw_strdup(ties->items[i].name),
					  .is_recorded = true,
					  .has_own_data = true,
					  .can_promote = has_usable_mirror(search, group),
					  .group = group};
		ret->obstacle = find_obstacle(search, ret);
	}
	return ret->group != NULL;
}

struct home_node sched_find_home_node(const struct sched *s, const struct store_tx *tx,
				      const struct task_group *g, const Pb__Task *t,
				      Pb__Task *const *placed, size_t n_placed)
{
	sw_auto(companions) struct companions c = {0};
	struct home_search search = {.sched = s, .tx = tx, .group = g, .task = t, .companions = &c};
	struct home_node home = {0};
	bool has_groups;

	if (g->service == NULL || g->revision == NULL)
		return (struct home_node){0};
	c = g->pool != NULL ? companion_pool_find(g->pool, g->service)
			    : companions_find(tx, g->service, g->revision->task, t);
	has_groups = store_count(s->store, PB__KIND__KIND_VOLUME_GROUP) > 0;
	if (has_groups && find_home_of_group(&search, &home)) {
		home.tasks = g;
		holders_check_home(s, tx, g, t, &c.members[0].ties, /* is_firm */ true, &home);
		return home;
	}
	for (size_t i = 0; i < c.n && (has_groups || search.best.affinity < AFFINITY_UNUSED_COPY);
	     i++)
		for (size_t k = 0; k < c.members[i].ties.n; k++)
			consider_copies(&search, &c.members[i], &c.members[i].ties.items[k]);
	for (size_t i = 0; companions_need_one_node(&c) && i < c.n &&
			   search.best.affinity <= AFFINITY_COMPANION_TASK;
	     i++)
		consider_tasks(&search, &c.members[i], placed, n_placed);
	if (search.best.tie != NULL)
		home = describe_best(&search);
	if (home.is_recorded && node_info_get(s, home.node_id) == NULL)
		home.obstacle = describe_removed_node(s, &home);
	home.tasks = g;
	holders_check_home(s, tx, g, t, &c.members[0].ties,
			   /* is_firm */ search.best.affinity > AFFINITY_UNUSED_SOFT_COPY, &home);
	return home;
}

void home_node_fini(struct home_node *h)
{
	free(h->volume);
	free(h->subject);
	free(h->obstacle);
}

bool sched_service_is_tied(const struct store *s, const Pb__Service *service)
{
	const Pb__Revision *r = store_revision(s, service->revision_id);
	struct store_tx *tx = store_tx_new(s, 0);
	sw_auto(companions) struct companions c =
		companions_find(tx, service, r != NULL ? r->task : NULL, &(Pb__Task){.slot = 1});
	bool is_tied = companions_need_one_node(&c);

	for (size_t i = 0; i < c.members[0].ties.n; i++) {
		const struct tie *tie = &c.members[0].ties.items[i];
		struct copy_iter it = {0};

		is_tied |= tie->kind == TIE_VOLUME;
		for (const Pb__VolumeCopy *copy;
		     tie->hold != HOLD_NONE && (copy = copies_next(tx, tie->name, &it)) != NULL;)
			is_tied |= !copy->unchanged;
	}
	store_tx_free(tx);
	return is_tied;
}

const char *node_info_hostname(const struct node_info *n)
{
	return n->node->description != NULL ? n->node->description->hostname : "an unnamed node";
}

/* Describes the node's problem, as in "has been down since 2026-12-17 14:02 UTC". */
static char *describe_node_problem(const struct node_info *n, int failed_filter_index)
{
	struct sw_date d = sw_date_from_unix(n->node->state_ms / 1000);
	const char *reason = sched_filters[failed_filter_index].reason;

	if (n->node->state != PB__NODE_STATE__NODE_READY)
		return sw_asprintf("has been down since %04lld-%02d-%02d %02d:%02d UTC",
				   (long long)d.year, d.month, d.day, d.hour, d.minute);
	if (node_disk_fault(n->node->description) != NULL)
		return sw_strdup("cannot write to its disk");
	if (n->node->spec->availability != PB__AVAILABILITY__ACTIVE)
		return sw_asprintf("is %s and does not accept tasks",
				   n->node->spec->availability == PB__AVAILABILITY__DRAIN
					   ? "drained"
					   : "paused");
	/* A reason may end in " %s", a placeholder for a number of nodes. Omit that part. */
	return sw_asprintf("can't take the task: %.*s",
			   (int)(strlen(reason) - strlen(strstr(reason, " %s") ?: "")), reason);
}

/* Whether the node could take the task if it were up and active, and had no other tasks. */
static bool could_ever_take(const struct sched *s, const struct task_group *g,
			    const struct node_info *n)
{
	const struct node_info empty = {.id = n->id, .node = n->node};

	/* The first filter asks whether the node is up and active. */
	for (size_t i = 1; i < sched_n_filters; i++)
		if (!sched_filters[i].accepts(s, g, &empty))
			return false;
	return true;
}

static bool could_run_elsewhere(const struct sched *s, const struct home_node *h)
{
	struct ordered_map_iter it = ordered_map_begin(&s->nodes);

	for (const struct node_info *n; (n = ordered_map_next(&it)) != NULL;)
		if (n->id != h->node_id && could_ever_take(s, h->tasks, n))
			return true;
	return false;
}

/* Adds sentences to the description of a node that works, but does not take the task. */
static void advise_on_refusal(const struct sched *s, const struct home_node *h,
			      const struct node_info *n, struct sw_buf *b)
{
	bool is_active = n->node->spec->availability == PB__AVAILABILITY__ACTIVE;

	if (n->node->spec->availability == PB__AVAILABILITY__PAUSE)
		sw_buf_addf(b,
			    ". To let it start there, run: swarmctl node update --availability "
			    "active %s",
			    node_info_hostname(n));
	if (!h->is_recorded)
		return;
	if (is_active && !could_run_elsewhere(s, h)) {
		sw_buf_add_str(b, ". No other node could take it either");
		return;
	}
	sw_autofree char *move = tie_command("move", h->volume),
			 *forget = tie_command("forget", h->volume);

	if (member_name_is_valid(h->volume) && !tie_is_unnamed(h->volume))
		sw_buf_addf(b, ". To take the data to another node, run: %s", move);
	/* Giving up the data is no advice for a node that lacks room: the data is not the obstacle. */
	if (!is_active)
		sw_buf_addf(b, ". To start with an empty %s elsewhere, run: %s",
			    *h->volume == '/' ? "directory" : "volume", forget);
}

char *sched_explain_wait_for_home_node(const struct sched *s, const struct home_node *h,
				       int failed_filter_index)
{
	const struct node_info *n = node_info_get(s, h->node_id);
	sw_autofree char *problem = describe_node_problem(n, failed_filter_index);
	struct sw_buf b = SW_BUF_INIT(32768);

	sw_buf_addf(&b, "%s is on %s, which %s", h->subject, node_info_hostname(n), problem);
	if (node_can_store(n->node)) {
		advise_on_refusal(s, h, n, &b);
	} else if (h->is_recorded) {
		sw_autofree char *advice = suggest_ways_out(s, h);

		sw_buf_addf(&b, ". %s", advice);
	}
	return sw_buf_take(&b);
}

static Pb__Task first_task_of(const Pb__Service *s)
{
	return (Pb__Task){.service_id = s->id, .revision_id = s->revision_id, .slot = 1};
}

bool sched_first_task_awaits_data(const struct sched *s, const struct store_tx *tx,
				  const Pb__Service *service)
{
	const Pb__Task first = first_task_of(service);
	struct task_group g;

	task_group_init_for_service(&g, s, tx, service);
	sw_auto(home_node) struct home_node home = sched_find_home_node(s, tx, &g, &first, NULL, 0);

	task_group_fini(&g);
	return home.obstacle != NULL;
}

uint64_t sched_find_first_home(const void *sched, const struct store_tx *tx,
			       const Pb__Service *service)
{
	const Pb__Task first = first_task_of(service);
	struct task_group g;

	task_group_init_for_service(&g, sched, tx, service);
	sw_auto(home_node) struct home_node home =
		sched_find_home_node(sched, tx, &g, &first, NULL, 0);
	const struct node_info *n = node_info_get(sched, home.node_id);
	bool is_allowed = n != NULL && !is_excluded_by_constraints(sched, &g, n);

	task_group_fini(&g);
	return is_allowed ? home.node_id : 0;
}
