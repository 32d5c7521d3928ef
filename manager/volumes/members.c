#include "manager/volumes/members.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "manager/volumes/standby/sync.h"
#include "proto/adopt_record.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"
#include "proto/format_features.h"
#include "proto/node/node_fault.h"
#include "proto/task_state.h"

enum { MEMBERS_MAX = 64 };

/* ---- a copy's users ---- */

/* Returns the mount through which a user of the copy has it today, or NULL. */
static const Pb__Mount *mount_of_user(const struct store_tx *tx, const Pb__VolumeCopy *c, size_t i,
				      const Pb__Service **ret_service)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, c->users[i]->service_id);
	sw_auto(ties) struct ties ties = {0};
	static const Pb__Mount anonymous = PB__MOUNT__INIT;
	const struct tie *tie;

	/* What a one-off container happens to mount does not belong together for that. */
	if (s == NULL || s->removing || s->one_off)
		return NULL;
	ties = ties_of_slot(s, c->users[i]->slot);
	tie = ties_find(&ties, c->name);
	*ret_service = s;
	if (tie == NULL || tie->target == NULL)
		return NULL;
	return tie->kind == TIE_ANONYMOUS ? &anonymous
					  : s->spec->task->container->mounts[tie->mount_index];
}

static const Pb__Mount *first_mount(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const Pb__Service *s;
	const Pb__Mount *m = NULL;

	for (size_t i = 0; m == NULL && i < c->n_users; i++)
		m = mount_of_user(tx, c, i, &s);
	return m;
}

static const Pb__VolumePolicy *policy_of_mount(const struct store_tx *tx, const Pb__Service *s,
					       const Pb__Mount *m)
{
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id);

	for (size_t i = 0; stack != NULL && i < stack->n_volume_policies; i++)
		if (*m->source != 0 && sw_streq(stack->volume_policies[i]->source, m->source))
			return stack->volume_policies[i];
	return NULL;
}

const Pb__VolumePolicy *members_default_policy(const Pb__Stack *stack)
{
	for (size_t i = 0; stack != NULL && i < stack->n_volume_policies; i++)
		if (stack->volume_policies[i]->is_default)
			return stack->volume_policies[i];
	return NULL;
}

/* Returns a stack that mounts the copy and has a key for all its data, or NULL. */
static const Pb__Stack *find_stack_with_default(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const Pb__Service *s;

	for (size_t i = 0; i < c->n_users; i++) {
		if (mount_of_user(tx, c, i, &s) == NULL)
			continue;
		const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id);

		if (members_default_policy(stack) != NULL)
			return stack;
	}
	return NULL;
}

bool members_copy_has_policy(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users && !c->unchanged; i++) {
		const Pb__Service *s =
			store_tx_get(tx, PB__KIND__KIND_SERVICE, c->users[i]->service_id);
		const Pb__Stack *stack =
			s != NULL ? store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id) : NULL;
		const Pb__Mount *m = stack != NULL && stack->n_volume_policies > 0
					     ? mount_of_user(tx, c, i, &s)
					     : NULL;

		if (m != NULL &&
		    (policy_of_mount(tx, s, m) ?: members_default_policy(stack)) != NULL)
			return true;
	}
	return false;
}

const char *members_why_no_file(const struct store_tx *tx, const Pb__Stack *stack)
{
	if (!format_has(format_version_of_cluster(store_cluster(store_tx_get_store(tx))),
			FEATURE_FILE_MEMBERS))
		return "it is a single file, which needs format version 0.7 (swarmctl cluster "
		       "upgrade)";
	for (size_t i = 0; stack != NULL && i < stack->n_volume_policies; i++)
		if (stack->volume_policies[i]->sync_size != 0)
			return "it is a single file, in a project with a synchronous standby";
	return NULL;
}

static const char *why_not_as_file(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const char *why = NULL;

	for (size_t i = 0; why == NULL && i < c->n_users; i++) {
		const Pb__Service *s;
		const Pb__Mount *m = mount_of_user(tx, c, i, &s);

		if (m != NULL && m->project != NULL && m->project->is_file)
			why = members_why_no_file(
				tx, store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id));
	}
	return why;
}

const char *members_why_not(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const Pb__Mount *m = first_mount(tx, c);

	if (c->group_id != 0)
		return NULL;
	if (tie_is_unnamed(c->name))
		return "it gets a name at its service's next restart, once the cluster has format "
		       "version 0.4";
	if (c->joins_on_request && find_stack_with_default(tx, c) == NULL)
		return "its group is older than names for anonymous volumes: add it with "
		       "\"swarmctl volume take-over\"";
	if (!member_name_is_valid(c->name))
		return "it is a path on the host, which other programs may use: make it the "
		       "stack's own with \"swarmctl volume take-over\"";
	if (!c->unchanged && why_not_as_file(tx, c) != NULL)
		return why_not_as_file(tx, c);
	if (m != NULL && m->project == NULL && m->n_driver_opts > 0)
		return "it has driver options";
	return c->unchanged ? "it holds only what the project sent, so its tasks move freely"
			    : NULL;
}

/* ---- gathering ---- */

static void append(void *items, size_t *n, const void *item)
{
	const void **array = *(const void ***)items;

	for (size_t i = 0; i < *n; i++)
		if (array[i] == item)
			return;
	msg_add(items, n, (void *)item);
}

static uint64_t shorter_period(uint64_t a, uint64_t b)
{
	return a != 0 && (b == 0 || a < b) ? a : b;
}

static void add_policy(Pb__VolumePolicy *sum, const Pb__VolumePolicy *p)
{
	if (sum->backup == NULL && p->backup != NULL)
		sum->backup = msg_clone_of(Pb__BackupPolicy, p->backup);
	sum->standby_every_ms = shorter_period(sum->standby_every_ms, p->standby_every_ms);
	sum->max_pause_ms = shorter_period(sum->max_pause_ms, p->max_pause_ms);
}

/* A project's keys give a group only what the keys of its members have left open. */
static void add_defaults(Pb__VolumePolicy *sum, const Pb__Stack *stack)
{
	const Pb__VolumePolicy *p = members_default_policy(stack);

	if (sum->backup == NULL && p->backup != NULL) {
		sum->backup = msg_clone_of(Pb__BackupPolicy, p->backup);
		msg_set_str(&sum->project, stack->name);
	}
	if (sum->standby_every_ms == 0 && sum->sync_size == 0 && p->standby_every_ms != 0) {
		sum->standby_every_ms = p->standby_every_ms;
		msg_set_str(&sum->standby_project, stack->name);
	}
	sum->max_pause_ms = sum->max_pause_ms ?: p->max_pause_ms;
}

static void gather_ties(const struct store_tx *tx, const struct ties *ties, struct gathering *x)
{
	for (size_t i = 0; i < ties->n; i++) {
		const Pb__VolumeCopy *c = ties->items[i].hold != HOLD_NONE
						  ? copies_find(tx, ties->items[i].name, x->node_id)
						  : NULL;

		if (c == NULL || c->unchanged)
			continue;
		if (members_why_not(tx, c) == NULL)
			append(&x->copies, &x->n_copies, c);
		else
			x->other_data = c;
	}
}

/* A service that something keeps away from the node does not go where the group goes. */
static bool runs_elsewhere(const struct store_tx *tx, const Pb__Service *s, uint64_t node_id)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, node_id);

	return n != NULL && n->spec->availability != PB__AVAILABILITY__DRAIN &&
	       !sched_task_may_stay_on_node(s->spec->task, n);
}

static void gather_from_copies(const struct store_tx *tx, struct gathering *x)
{
	sw_auto(ordered_map) struct ordered_map searched = {
		0}; /* slots, whichever copy led to them */

	x->policy = msg_new(&pb__volume_policy__descriptor);
	for (size_t i = 0; i < x->n_copies; i++) {
		uint64_t sync_size = 0;

		for (size_t k = 0; k < x->copies[i]->n_users; k++) {
			const Pb__Service *s = NULL;
			const Pb__Mount *m = mount_of_user(tx, x->copies[i], k, &s);
			sw_auto(companions) struct companions c = {0};
			const Pb__VolumePolicy *policy;

			if (m == NULL)
				continue;
			x->is_mounted = true;
			if ((policy = policy_of_mount(tx, s, m)) != NULL)
				add_policy(x->policy, policy);
			if (policy != NULL && policy->sync_size > sync_size)
				sync_size = policy->sync_size;
			if (policy != NULL && policy->backup != NULL &&
			    !msg_equal(&policy->backup->base, &x->policy->backup->base))
				x->ignored = policy;
			const uint32_t slot = x->copies[i]->users[k]->slot;

			if (ordered_map_has(&searched, (struct ordered_map_key){s->id, slot}))
				continue;
			ordered_map_set(&searched, (struct ordered_map_key){s->id, slot}, x);
			c = companions_find(tx, s, s->spec->task, &(Pb__Task){.slot = slot});
			for (size_t j = 0; j < c.n; j++) {
				if (c.members[j].service->one_off)
					continue;
				if (j > 0 && runs_elsewhere(tx, c.members[j].service, x->node_id))
					continue;
				append(&x->services, &x->n_services, c.members[j].service);
				gather_ties(tx, &c.members[j].ties, x);
			}
		}
		x->policy->sync_size += sync_size; /* the members share one disk */
	}
	for (size_t i = 0; i < x->n_copies; i++) {
		const Pb__Stack *stack = find_stack_with_default(tx, x->copies[i]);

		if (stack != NULL)
			add_defaults(x->policy, stack);
	}
	if (x->policy->sync_size != 0)
		x->policy->standby_every_ms = 0;
}

/* Of several copies, picks the one that a group has, or else the only one that tasks use. */
static int find_only_copy(const struct store_tx *tx, const char *name, const Pb__VolumeCopy **ret,
			  struct sw_error *err)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__VolumeCopy *best = NULL, *rival = NULL;
	sw_autofree char *shown = member_display_name(name);
	struct copy_iter it = {0};
	int best_rank = -1;

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;) {
		int rank = c->group_id != 0 ? 3 : c->unchanged ? 0 : c->n_users > 0 ? 2 : 1;

		if (rank < best_rank)
			continue;
		rival = rank == best_rank && rank > 0 ? best : NULL;
		best = c;
		best_rank = rank;
	}
	*ret = best;
	if (best == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "no task has used a local %s \"%s\" (swarmctl volume ls)",
			       tie_noun(name), shown);
	if (rival != NULL && *name == '/')
		return sw_fail(
			err, SW_EPRECOND,
			"%s has different data on %s and on %s, one copy for each replica: copy "
			"out "
			"what you need (swarmctl cp), and give up a node's copy with \"volume "
			"forget\" once that node is drained",
			shown, row_node_name(store, best->node_id),
			row_node_name(store, rival->node_id));
	if (rival != NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"%s has different data on %s and on %s: give each replica a volume of "
			"its own, as in NAME-{{.Task.Slot}}",
			shown, row_node_name(store, best->node_id),
			row_node_name(store, rival->node_id));
	if (members_why_not(tx, best) != NULL)
		return sw_fail(err, SW_EPRECOND, "%s can't be moved, mirrored or backed up: %s",
			       shown, members_why_not(tx, best));
	return 0;
}

int members_gather(const struct store_tx *tx, const char *name, struct gathering *ret,
		   struct sw_error *err)
{
	const Pb__VolumeCopy *c = NULL;
	int rc = find_only_copy(tx, name, &c, err);

	*ret = (struct gathering){0};
	if (rc != 0 || c == NULL)
		return rc;
	ret->node_id = c->node_id;
	append(&ret->copies, &ret->n_copies, c);
	gather_from_copies(tx, ret);
	if (ret->n_copies > MEMBERS_MAX)
		return sw_fail(err, SW_ETOOBIG, "more than %d volumes are used together with %s",
			       MEMBERS_MAX, name);
	return 0;
}

void members_gather_group(const struct store_tx *tx, const Pb__VolumeGroup *g,
			  struct gathering *ret)
{
	*ret = (struct gathering){.node_id = g->primary_id};
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__VolumeCopy *c = copies_find(tx, g->members[i]->name, g->primary_id);

		if (c != NULL)
			append(&ret->copies, &ret->n_copies, c);
	}
	gather_from_copies(tx, ret);
}

void gathering_fini(struct gathering *x)
{
	free(x->copies);
	free(x->services);
	msg_free((ProtobufCMessage *)x->policy);
	*x = (struct gathering){0};
}

/* ---- making groups ---- */

static Pb__VolumeGroup *new_group(const struct store_tx *tx, const char *name, uint64_t node_id)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, node_id);
	Pb__VolumeGroup *g = msg_new(&pb__volume_group__descriptor);

	g->id = row_new_token(tx, sw_hash_str(name));
	g->primary_id = node_id;
	if (n != NULL && n->description != NULL && n->description->platform != NULL)
		msg_set_str(&g->arch, n->description->platform->arch);
	return g;
}

/* No mirror has the new member yet. Each stays good for the others until its next update. */
static void add_member(struct store_tx *tx, Pb__VolumeGroup *g, Pb__GroupMember *owned_member)
{
	for (size_t i = g->n_members; i-- > 0;)
		if (member_contains(owned_member->name, g->members[i]->name))
			row_remove_at(g->members, &g->n_members, i);
	for (size_t i = g->n_discarded; i-- > 0;)
		if (sw_streq(g->discarded[i], owned_member->name)) {
			free(g->discarded[i]);
			g->discarded[i] = g->discarded[--g->n_discarded];
		}
	msg_add(&g->members, &g->n_members, owned_member);
	owned_member->joined_ms = group_backup(g)->instant_ms != 0 ? store_tx_now(tx) : 0;
	sync_recheck(tx, g);
	if (g->sync != NULL && g->sync->n_lacks < MEMBERS_MAX)
		msg_add_str(&g->sync->lacks, &g->sync->n_lacks, owned_member->name);
	else if (g->sync != NULL)
		g->sync->both_until_ms = 0; /* no promotion could say what it loses */
	for (size_t i = 0; i < g->n_mirrors; i++) {
		Pb__GroupMirror *m = g->mirrors[i];

		if (m->n_lacks >= MEMBERS_MAX)
			m->instant_ms = 0;
		else if (m->instant_ms != 0 && !group_mirror_lacks(m, owned_member->name))
			msg_add_str(&m->lacks, &m->n_lacks, owned_member->name);
	}
	if (g->state != PB__GROUP_STATE__GROUP_STEADY && *g->operation->error == 0)
		msg_set_str(&g->operation->error, "its tasks have begun to use another volume");
}

static Pb__GroupMember *new_member(const struct store_tx *tx, const char *name)
{
	Pb__GroupMember *m = msg_new(&pb__group_member__descriptor);

	msg_set_str(&m->name, name);
	m->lineage = row_new_token(tx, ~sw_hash_str(name));
	return m;
}

/*
 * Data that has been in a group which the managers have forgotten keeps its lineage, so that newer
 * copies of it are still recognized. Other data joins in the group's epoch.
 */
static void take_over_stamp(const struct store_tx *tx, const Pb__VolumeGroup *g, Pb__GroupMember *m)
{
	const Pb__HeldData *item =
		held_data_find(store_tx_get(tx, PB__KIND__KIND_NODE, g->primary_id), m->name);

	m->epoch = g->n_members > 0 && g->members[0]->epoch > 0 ? g->members[0]->epoch : 1;
	if (held_data_epoch(item) != 0) {
		m->lineage = item->lineage;
		m->epoch = item->epoch;
	}
}

static bool can_merge(const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (member_awaits_copy(g->members[i]))
			return false;
	for (size_t i = 0; i < g->n_mirrors; i++)
		if (g->mirrors[i]->was_primary)
			return false;
	if (g->sync != NULL && !group_primary_report(g)->is_serving)
		return false;
	return g->state == PB__GROUP_STATE__GROUP_STEADY && g->newer == NULL &&
	       !group_backup(g)->is_running;
}

/* The other group's mirrors are taken over as old copies, so that they are reused or expire. */
static void merge(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t other_id)
{
	sw_automsg Pb__VolumeGroup *other = row_load(tx, other_id);

	sync_give_up(other, /* has_whole_primary */ true);
	while (other->n_spares > 0)
		msg_add(&g->spares, &g->n_spares, other->spares[--other->n_spares]);
	for (size_t i = 0; i < other->n_members; i++)
		add_member(tx, g, msg_clone_of(Pb__GroupMember, other->members[i]));
	for (size_t i = 0; i < other->n_mirrors; i++)
		if (group_find_mirror(g, other->mirrors[i]->node_id) == NULL)
			row_need_mirror(g, other->mirrors[i]->node_id)->keep_after_ms =
				other->mirrors[i]->keep_after_ms;
	if (other->operation != NULL &&
	    other->state_ms > g->state_ms) { /* a client may follow it */
		msg_free((ProtobufCMessage *)g->operation);
		g->operation = msg_clone_of(Pb__GroupOperation, other->operation);
		g->state_ms = other->state_ms;
	}
	copies_move_group(tx, other->id, g->id, g->primary_id);
	store_tx_remove(tx, PB__KIND__KIND_VOLUME_GROUP, other->id);
}

/* The primary may read the member from that path, so it must not outlast the mount's right to it. */
static void follow_host_path(const struct store_tx *tx, Pb__VolumeGroup *g, const Pb__VolumeCopy *c)
{
	Pb__GroupMember *m = (Pb__GroupMember *)group_find_member(g, c->name);

	if (m == NULL || m->origin == PB__ORIGIN__ORIGIN_COPY || *m->name != '/' ||
	    !sw_streq(m->name, c->name))
		return;
	const Pb__Mount *mount = first_mount(tx, c);

	if (mount != NULL && mount->project != NULL)
		msg_set_str(&m->host_path, mount->project->host_path);
}

uint64_t members_unite(struct store_tx *tx, const struct gathering *x)
{
	sw_autofree uint64_t *ids = sw_new_n(uint64_t, x->n_copies);
	sw_automsg Pb__VolumeGroup *g = NULL;

	for (size_t i = 0; i < x->n_copies; i++) {
		ids[i] = x->copies[i]->id;
		g = g ?: row_load(tx, x->copies[i]->group_id);
	}
	g = g ?: new_group(tx, x->copies[0]->name, x->node_id);
	for (size_t i = 0; i < x->n_copies; i++) {
		const Pb__VolumeCopy *c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, ids[i]);
		const Pb__VolumeGroup *other =
			store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, c->group_id);

		if (c->group_id == g->id) {
			follow_host_path(tx, g, c);
			continue;
		}
		if (other != NULL) {
			uint64_t merged_id = other->id;

			if (!can_merge(g) || !can_merge(other) ||
			    (other->sync != NULL && !group_is_established(other)))
				continue;
			if (g->sync == NULL && other->sync != NULL) { /* the disk must stay */
				merged_id = g->id;
				row_save(tx, g);
				msg_free(&g->base);
				g = row_load(tx, other->id);
			}
			merge(tx, g, merged_id);
			continue;
		}
		if (group_find_member(g, c->name) == NULL) {
			const Pb__Mount *mount = first_mount(tx, c);
			Pb__GroupMember *m = new_member(tx, c->name);

			take_over_stamp(tx, g, m);
			if (mount != NULL && mount->project != NULL)
				msg_set_str(&m->host_path, mount->project->host_path);
			add_member(tx, g, m);
		}
		((Pb__VolumeCopy *)store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, ids[i]))
			->group_id = g->id;
	}
	row_save(tx, g);
	return g->id;
}

void members_split(struct store_tx *tx, Pb__VolumeGroup *g, const bool *stays)
{
	sw_automsg Pb__VolumeGroup *part = msg_clone_with_unknown_fields(&g->base);

	SW_ASSERT(g->state == PB__GROUP_STATE__GROUP_STEADY);
	for (size_t i = g->n_members; i-- > 0;) {
		Pb__VolumeGroup *without = stays[i] ? part : g;

		row_remove_at(without->members, &without->n_members, i);
	}
	SW_ASSERT(g->n_members > 0);
	if (part->n_members == 0)
		return;
	part->id = row_new_token(tx, g->id ^ sw_hash_str(part->members[0]->name));
	msg_free((ProtobufCMessage *)take_ptr(&part->operation));
	msg_free((ProtobufCMessage *)take_ptr(&part->newer));
	/* The disk stays with `g`. The part gets its own only if a stack asks for that. */
	sync_recheck(tx, g);
	sync_give_up(part, /* has_whole_primary */ false);
	if (part->policy != NULL)
		part->policy->sync_size = 0;
	while (part->n_discarded > 0)
		free(part->discarded[--part->n_discarded]);
	if (part->backup != NULL)
		part->backup->is_running = false;
	copies_split_group(tx, g->id, part);
	row_save(tx, part);
}

/* Marks the members that are used together with member `first`. Returns false if none is in use. */
static bool mark_used_with(const struct store_tx *tx, const Pb__VolumeGroup *g, size_t first,
			   bool *marks)
{
	sw_auto(gathering) struct gathering x = {.node_id = g->primary_id};
	const Pb__VolumeCopy *c = copies_find(tx, g->members[first]->name, g->primary_id);

	if (c != NULL)
		append(&x.copies, &x.n_copies, c);
	gather_from_copies(tx, &x);
	for (size_t i = 0; i < g->n_members; i++)
		for (size_t k = 0; k < x.n_copies; k++)
			marks[i] |= member_contains(g->members[i]->name, x.copies[k]->name);
	return x.is_mounted;
}

/*
 * A copy knows its users only once their tasks have started, so one member may lead to another but
 * not back. Both directions count, or the halves would be merged again at once.
 */
void members_split_if_apart(struct store_tx *tx, Pb__VolumeGroup *g)
{
	size_t n = g->n_members, first = n;
	sw_autofree bool *links = sw_new_n(bool, n *n), *stays = sw_new_n(bool, n);

	if (n < 2 || !can_merge(g) || !group_is_established(g))
		return;
	for (size_t i = n; i-- > 0;)
		if (mark_used_with(tx, g, i, links + i * n))
			first = i;
	if (first == n) /* as between `down` and `up` */
		return;
	stays[first] = true;
	for (bool has_grown = true; has_grown;) {
		has_grown = false;
		for (size_t i = 0; i < n * n; i++)
			if (links[i] && stays[i / n] != stays[i % n])
				has_grown = stays[i / n] = stays[i % n] = true;
	}
	members_split(tx, g, stays);
	if (g->n_members < n)
		row_add_event(tx, g, "split",
			      "it is no longer used together with %zu other volume%s",
			      n - g->n_members, n - g->n_members == 1 ? "" : "s");
}

uint64_t members_create_empty(struct store_tx *tx, const char *name, uint64_t node_id)
{
	sw_automsg Pb__VolumeGroup *g = new_group(tx, name, node_id);

	add_member(tx, g, new_member(tx, name));
	g->members[0]->origin = PB__ORIGIN__ORIGIN_NONE;
	copies_record_unused(tx, name, node_id)->group_id = g->id;
	row_save(tx, g);
	return g->id;
}

bool members_drop_unrecorded(const struct store_tx *tx, Pb__VolumeGroup *g)
{
	size_t n_before = g->n_members;

	for (size_t i = g->n_members; i-- > 0;) {
		const Pb__VolumeCopy *c = copies_find(tx, g->members[i]->name, g->primary_id);

		if (c == NULL || c->group_id != g->id)
			row_remove_at(g->members, &g->n_members, i);
	}
	return g->n_members != n_before;
}

/* ---- nodes ---- */

/* The constraint that `swarmctl adopt` adds is in none of the user's files, so it is explained. */
static int fail_for_constraints(const struct store *store, const Pb__ServiceSpec *s,
				const char *node, struct sw_error *err)
{
	const char *stack = msg_kv_get(s->labels, s->n_labels, STACK_LABEL) ?: "";
	sw_autofree char *scope = sw_asprintf(PORT_SCOPE_PREFIX "%s", stack);
	sw_autofree char *record = sw_asprintf(ADOPT_RECORD_PREFIX "%s", stack), *remedy = NULL;
	bool has_scope = store_find_by_name(store, PB__KIND__KIND_CONFIG, scope) != NULL;
	const Pb__Placement *placement = s->task->placement;
	bool is_pinned = false;

	for (size_t i = 0; placement != NULL && i < placement->n_constraints; i++)
		is_pinned |= sw_skip_prefix(placement->constraints[i], "node.id == ") != NULL;
	if (is_pinned && has_scope && (s->n_ports > 0 || sw_streq(s->task->network_mode, "host")))
		remedy = sw_asprintf(": it came from Docker, so run \"swarmctl adopt --open-ports "
				     "%s\", and deploy that service again",
				     stack);
	else if (is_pinned &&
		 (has_scope || store_find_by_name(store, PB__KIND__KIND_CONFIG, record) != NULL))
		remedy = sw_strdup(": it came from Docker, so deploy that service again");
	return sw_fail(err, SW_EPRECOND, "the placement constraints of %s exclude %s%s", s->name,
		       node, remedy ?: "");
}

int members_check_node(const struct store_tx *tx, const struct sched *sched,
		       const Pb__VolumeGroup *g, const struct gathering *x, const Pb__Node *n,
		       struct sw_error *err)
{
	const Pb__NodeDescription *d = n->description;
	const char *name = d != NULL ? d->hostname : "the node";

	if (d == NULL || n->state != PB__NODE_STATE__NODE_READY)
		return sw_fail(err, SW_EPRECOND, "%s is down", name);
	if (n->spec->availability != PB__AVAILABILITY__ACTIVE)
		return sw_fail(err, SW_EPRECOND, "%s is drained or paused", name);
	if (node_task_fault(d) != NULL)
		return sw_fail(err, SW_EPRECOND, "%s can't run tasks: %s", name,
			       node_task_fault(d));
	if (group_policy(g)->sync_size != 0 && sync_check_node(g, n, err) != 0)
		return SW_EPRECOND;
	if (*g->arch != 0 && d->platform != NULL && !sw_streq(g->arch, d->platform->arch))
		return sw_fail(err, SW_EPRECOND,
			       "%s is an %s host, and programs may misread data from an %s host",
			       name, d->platform->arch, g->arch);
	for (size_t i = 0; i < x->n_services; i++) {
		const Pb__Service *s = x->services[i];

		if (!sched_node_is_eligible_for_spec(s->spec->task, n))
			return fail_for_constraints(store_tx_get_store(tx), s->spec, name, err);
		if (sched != NULL && n->id != g->primary_id && s->spec->task->n_anchors == 0 &&
		    !sched_can_move_to_node((void *)sched, s->id, s->revision_id, n->id,
					    store_tx_now(tx)))
			return sw_fail(
				err, SW_EPRECOND,
				"%s lacks the resources, ports or privileges for a task of %s",
				name, s->spec->name);
	}
	return 0;
}

uint64_t members_choose_node(const struct store_tx *tx, const struct sched *sched,
			     const Pb__VolumeGroup *g, const struct gathering *x)
{
	const struct store *store = store_tx_get_store(tx);
	uint64_t best_id = 0, best_score = 0;
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__GroupMirror *m = group_find_mirror(g, o->id);
		/* A mirror saves the first copy. Otherwise the hash spreads the groups. */
		uint64_t score = (m != NULL && !m->is_dropped ? 1ULL << 63 : 1) |
				 sw_hash((uint64_t[]){g->id, o->id}, 2 * sizeof(uint64_t)) >> 1;

		for (size_t i = 0; i < g->n_members; i++)
			if (copies_find(tx, g->members[i]->name, o->id) != NULL)
				score = 1;
		if (o->id == group_sync(g)->standby_id)
			score = UINT64_MAX;
		if (o->id != g->primary_id && score > best_score &&
		    members_check_node(tx, sched, g, x, (const Pb__Node *)o, NULL) == 0) {
			best_id = o->id;
			best_score = score;
		}
	}
	return best_id;
}

/* ---- tasks ---- */

bool members_task_goes_with(const struct store_tx *tx, const Pb__VolumeGroup *g, const Pb__Task *t)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);
	sw_auto(companions) struct companions c = {0};

	if (s == NULL || r == NULL || t->slot == 0)
		return false;
	c = companions_find(tx, s, r->task, t);
	for (size_t i = 0; i < c.n; i++)
		for (size_t k = 0; k < c.members[i].ties.n; k++)
			if (group_find_member(g, c.members[i].ties.items[k].name) != NULL)
				return true;
	return false;
}

const Pb__Task *members_next_task(const struct store_tx *tx, const Pb__VolumeGroup *g,
				  uint64_t node_id, struct store_iter *it)
{
	for (const Pb__Task *t;
	     (t = store_next_node_task(store_tx_get_store(tx), node_id, it)) != NULL;) {
		t = store_tx_get(tx, PB__KIND__KIND_TASK, t->id);
		if (t != NULL && task_counts_as_replica(t) && members_task_goes_with(tx, g, t))
			return t;
	}
	return NULL;
}

bool members_task_has_unrecorded_data(const struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);
	sw_auto(ties) struct ties ties = {0};

	if (r == NULL || t->state >= PB__TASK_STATE__TASK_STARTING)
		return false;
	ties = ties_of_task(store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id), r->task, t);
	for (size_t i = 0; i < ties.n; i++)
		if (ties.items[i].hold == HOLD_HARD && ties.items[i].kind != TIE_ANONYMOUS &&
		    copies_find(tx, ties.items[i].name, t->node_id) == NULL)
			return true;
	return false;
}

void members_stop_tasks_on(struct store_tx *tx, const Pb__VolumeGroup *g, uint64_t node_id)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = members_next_task(tx, g, node_id, &it)) != NULL;)
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->desired =
			PB__TASK_STATE__TASK_SHUTDOWN;
}

int members_explain_no_node(const struct store_tx *tx, const struct sched *sched,
			    const Pb__VolumeGroup *g, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	sw_auto(gathering) struct gathering x = {0};
	struct store_iter it = {0};
	struct sw_error why;

	members_gather_group(tx, g, &x);
	for (const struct store_object *n; (n = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (n->id != g->primary_id && row_node_is_ready(s, n->id) &&
		    members_check_node(tx, sched, g, &x, (const Pb__Node *)n, &why) != 0)
			return sw_fail(err, SW_EPRECOND, "no other node can take its tasks: %s",
				       why.msg);
	return sw_fail(err, SW_EPRECOND, "no other node can take its tasks");
}
