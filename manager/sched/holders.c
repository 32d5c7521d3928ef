#include "manager/sched/holders.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/sched/internal.h"
#include "proto/data/volume_group.h"

enum { OUTDATED_KEY = 0, NAMED_NODES_MAX = 3 };

/* ---- the index ---- */

void holders_on_node_changed(struct sched *s, struct node_info *n, const Pb__Node *before,
			     const Pb__Node *after)
{
	const Pb__DataInventory *old = held_data_of(before), *now = held_data_of(after);

	ordered_map_remove(&s->holders, ordered_map_pair_key(OUTDATED_KEY, n->id));
	for (size_t i = 0; i < old->n_items; i++) {
		ordered_map_remove(&s->holders, ordered_map_pair_key(old->items[i]->key, n->id));
		ordered_map_remove(&s->holders, ordered_map_pair_key(~old->items[i]->key, n->id));
	}
	for (size_t i = 0; i < now->n_items; i++) {
		const Pb__HeldData *item = now->items[i];

		if (item->key == OUTDATED_KEY || ~item->key == OUTDATED_KEY)
			continue;
		if (held_data_has_files(item))
			ordered_map_set(&s->holders, ordered_map_pair_key(item->key, n->id), n);
		if (held_data_has_spare(item))
			ordered_map_set(&s->holders, ordered_map_pair_key(~item->key, n->id), n);
	}
	if (now->is_outdated && after->state == PB__NODE_STATE__NODE_READY)
		ordered_map_set(&s->holders, ordered_map_pair_key(OUTDATED_KEY, n->id), n);
}

static const Pb__Node *next_by_key(const struct sched *s, uint64_t key, const Pb__Node *after)
{
	uint64_t first_id = after != NULL ? after->id + 1 : 1;
	struct ordered_map_iter it =
		ordered_map_seek(&s->holders, ordered_map_pair_key(key, first_id));
	const struct node_info *n = first_id != 0 ? ordered_map_next_with_prefix(&it, key) : NULL;

	return n != NULL ? n->node : NULL;
}

const Pb__Node *holders_next(const struct sched *s, const char *name, const Pb__Node *after)
{
	return next_by_key(s, held_data_key(name), after);
}

/* ---- a task's home ---- */

struct check {
	const struct sched *sched;
	const struct store_tx *tx;
	const struct task_group *group;
	const Pb__Task *task;
	const char *name; /* of the tie that is being checked */
};

static bool has_record(const struct store_tx *tx, const char *name, uint64_t node_id)
{
	const Pb__VolumeCopy *c = copies_find(tx, name, node_id);

	return c != NULL && !c->unchanged;
}

/* Replicas that use one name each have their own data under it, so a claim says nothing there. */
static bool has_one_copy(const struct check *c, const struct tie *tie)
{
	const Pb__Mount *m;

	if (tie->hold != HOLD_HARD || !member_name_is_valid(tie->name))
		return false;
	if (tie->mount_index == SIZE_MAX) /* an anonymous volume's name is its slot's alone */
		return tie->kind == TIE_ANONYMOUS && !tie_is_unnamed(tie->name);
	m = c->group->revision->task->container->mounts[tie->mount_index];
	return c->group->service->spec->replicas <= 1 || !sw_streq(m->source, tie->name);
}

/* Once a group has its data in place, or is putting it there, its own rules guard the task. */
static bool is_guarded_by_group(const struct store_tx *tx, const char *name)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;

	return m != NULL && (m->is_established || m->origin != PB__ORIGIN__ORIGIN_FOUND ||
			     g->state != PB__GROUP_STATE__GROUP_STEADY);
}

/* A node may not have reported its first files yet, so a record counts even for an empty volume. */
static const Pb__Node *find_recorded_holder(const struct check *c, uint64_t except_id)
{
	const Pb__Node *best = NULL;
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *copy; (copy = copies_next(c->tx, c->name, &it)) != NULL;) {
		const struct node_info *n = node_info_get(c->sched, copy->node_id);
		const Pb__HeldData *item = n != NULL ? held_data_find(n->node, c->name) : NULL;

		if (item == NULL || item->is_gone || copy->unchanged || n->id == except_id ||
		    n->node->state != PB__NODE_STATE__NODE_READY ||
		    held_data_is_forgotten(n->node, item->key) ||
		    (item->is_empty && copy->n_users == 0))
			continue;
		if (best == NULL || !is_excluded_by_constraints(c->sched, c->group, n))
			best = n->node;
	}
	return best;
}

/* Returns the next node with a claim, other than `except_id`. */
static const Pb__Node *next_claimant(const struct check *c, uint64_t except_id, const Pb__Node *n)
{
	while ((n = holders_next(c->sched, c->name, n)) != NULL)
		if (n->id != except_id && claims_has(c->tx, n, c->name))
			break;
	return n;
}

/* Returns the one node that can take the task, or NULL if there are several or none. */
static const Pb__Node *find_only_taker(const struct check *c)
{
	struct ordered_map_iter it = ordered_map_begin(&c->sched->nodes);
	const Pb__Node *taker = NULL;

	for (const struct node_info *n; (n = ordered_map_next(&it)) != NULL;) {
		if (first_failing_filter(c->sched, c->group, n) >= 0)
			continue;
		if (taker != NULL)
			return NULL;
		taker = n->node;
	}
	return taker;
}

/*
 * Returns a node with the data that a task without a home may go to, or NULL. A worker's word is
 * not enough, since the task's secrets would follow it. But the task may have no other choice.
 */
static const Pb__Node *find_trusted_holder(const struct check *c)
{
	const Pb__Node *n = find_recorded_holder(c, 0);

	if (n == NULL && (n = next_claimant(c, 0, NULL)) == NULL)
		return NULL;
	if ((has_record(c->tx, c->name, n->id) ||
	     (n->raft_id != 0 && next_claimant(c, 0, n) == NULL)) &&
	    !is_excluded_by_constraints(c->sched, c->group, node_info_get(c->sched, n->id)))
		return n;
	n = find_only_taker(c);
	return n != NULL && held_data_has_files(held_data_find(n, c->name)) ? n : NULL;
}

static void add_claimants(const struct check *c, uint64_t except_id, struct sw_buf *b)
{
	size_t count = 0;

	for (const Pb__Node *n = NULL; (n = next_claimant(c, except_id, n)) != NULL; count++)
		if (count < NAMED_NODES_MAX)
			sw_buf_addf(b, "%s%s", count > 0 ? ", " : "", n->description->hostname);
	sw_buf_addf(b, "%s %s data under that name. ", count > NAMED_NODES_MAX ? " and others" : "",
		    count == 1 ? "has" : "have");
}

const Pb__Node *holders_find_namesake(const struct sched *s, uint64_t node_id)
{
	const struct node_info *old = node_info_get(s, node_id);
	struct ordered_map_iter it = ordered_map_begin(&s->nodes);

	if (old == NULL || old->node->state == PB__NODE_STATE__NODE_READY)
		return NULL;
	for (const struct node_info *n; (n = ordered_map_next(&it)) != NULL;)
		if (n->node->state == PB__NODE_STATE__NODE_READY &&
		    sw_streq(node_info_hostname(n), node_info_hostname(old)))
			return n->node;
	return NULL;
}

void holders_suggest_adoption(const struct sched *s, const char *name, uint64_t home_id,
			      struct sw_buf *b)
{
	struct store_tx *tx = store_tx_new(s->store, 0);
	const struct check c = {.sched = s, .tx = tx, .name = name};
	const Pb__Node *n = next_claimant(&c, 0, NULL);
	sw_autofree char *adopt = tie_command("adopt", name);

	if (n != NULL) {
		if (n == holders_find_namesake(s, home_id) && next_claimant(&c, 0, n) == NULL)
			sw_buf_add_str(b, "That host has joined again, with the data. ");
		else
			add_claimants(&c, 0, b);
		sw_buf_addf(b, "To continue with %s, run: %s %s. ",
			    next_claimant(&c, 0, n) == NULL ? "it" : "one copy", adopt,
			    next_claimant(&c, 0, n) == NULL ? n->description->hostname : "NODE");
	} else if ((n = holders_find_namesake(s, home_id)) != NULL) {
		sw_buf_addf(b, "If that host has joined again, run: %s %s. ", adopt,
			    n->description->hostname);
	}
	store_tx_free(tx);
}

/* Returns a node whose copy has taken over from the home's since, or NULL. */
static const Pb__Node *find_newer(const struct check *c, const Pb__Node *home)
{
	const Pb__HeldData *own = held_data_find(home, c->name);
	const Pb__Node *n = NULL;

	while (held_data_epoch(own) != 0 && (n = next_claimant(c, home->id, n)) != NULL) {
		const Pb__HeldData *item = held_data_find(n, c->name);

		if (item->lineage == own->lineage && held_data_epoch(item) > own->epoch)
			break;
	}
	return n;
}

/* Whether the records say that the task's slot has used data that the home does not have. */
static bool has_vanished(const struct check *c, const Pb__Node *home)
{
	const Pb__VolumeCopy *copy = copies_find(c->tx, c->name, home->id);

	return copy != NULL && !copy->unchanged && held_data_is_missing(home, c->name) &&
	       copy_has_user(copy, c->task->service_id, c->task->slot);
}

/* A node that has not reported on a name is taken to have what the records say. */
static bool would_have_data(const struct check *c, const Pb__Node *home)
{
	const Pb__HeldData *item = held_data_find(home, c->name);

	if (item != NULL || held_data_is_missing(home, c->name))
		return held_data_has_files(item);
	return has_record(c->tx, c->name, home->id);
}

/* A task that waits for a node's data must not start empty just because that node reboots. */
static const Pb__Node *find_absent_claimant(const struct check *c, uint64_t home_id)
{
	const Pb__Node *n = NULL;

	if (has_record(c->tx, c->name, home_id))
		return NULL;
	while ((n = holders_next(c->sched, c->name, n)) != NULL)
		if (n->id != home_id && store_tx_get(c->tx, PB__KIND__KIND_NODE, n->id) != NULL &&
		    !claims_is_void(c->sched->store, n, c->name))
			break;
	return n;
}

/* With no record of the name at all, a mirror or kept data may be all that is left of it. */
static void describe_spare(const struct check *c, const char *subject, struct sw_buf *b)
{
	uint64_t key = held_data_key(c->name);
	sw_autofree char *adopt = tie_command("adopt", c->name), *kept = NULL;
	const Pb__HeldData *item;
	const Pb__Node *n = NULL;

	if (copies_next(c->tx, c->name, &(struct copy_iter){0}) != NULL)
		return;
	while ((n = next_by_key(c->sched, ~key, n)) != NULL)
		if (!held_data_is_forgotten(n, key))
			break;
	/* The undo of a `down -v` makes older kept data count again, also of names that stay deleted. */
	if (n == NULL || (item = held_data_find_key(n, key)) == NULL ||
	    deletions_came_last(c->sched->store, c->name))
		return;
	sw_buf_addf(b, "%s would start empty, but %s%s has an older copy. ", subject,
		    n->description->hostname,
		    claims_node_is_ready(c->tx, n) ? "" : ", which is down,");
	/* A node turns a mirror that no group wants into kept data, and reports again. */
	if (!claims_node_is_ready(c->tx, n) || item->has_mirror ||
	    member_kept_suffix(item->kept_suffix) != item->kept_suffix)
		return;
	kept = sw_asprintf("%s%.40s", c->name, item->kept_suffix);
	sw_autofree char *argument = tie_quote(kept);

	sw_buf_addf(b, "To continue from that, run: %s %s --from %s. ", adopt,
		    n->description->hostname, argument);
}

/* Says why the task must not start on `home`, which may be NULL. Appends nothing if it may. */
static void describe_obstacle(const struct check *c, const Pb__Node *home, struct sw_buf *b)
{
	uint64_t home_id = home != NULL ? home->id : 0;
	sw_autofree char *shown = member_display_name(c->name),
			 *move = tie_command("move", c->name);
	sw_autofree char *subject = sw_asprintf("its %s \"%s\"", tie_noun(c->name), shown);
	const Pb__Node *other;

	if (home != NULL && would_have_data(c, home)) {
		sw_autofree char *adopt = tie_command("adopt", c->name);

		if ((other = find_newer(c, home)) != NULL)
			sw_buf_addf(b,
				    "%s has newer data on %s than on %s. To continue with it, run: "
				    "%s %s",
				    subject, other->description->hostname,
				    home->description->hostname, adopt,
				    other->description->hostname);
		return;
	}
	if ((home == NULL || !has_record(c->tx, c->name, home_id)) &&
	    (other = find_recorded_holder(c, home_id)) != NULL) {
		sw_buf_addf(b, "%s is on %s, ", subject, other->description->hostname);
		if (home == NULL)
			sw_buf_addf(b,
				    "which its constraints exclude. To bring it along, run: %s. ",
				    move);
		else
			sw_buf_addf(b,
				    "but the task must run on %s. To bring it along, run: %s %s. ",
				    home->description->hostname, move, home->description->hostname);
	} else if (home != NULL && has_vanished(c, home)) {
		sw_buf_addf(b, "%s is missing on %s. ", subject, home->description->hostname);
		holders_suggest_adoption(c->sched, c->name, 0, b);
	} else if ((other = next_claimant(c, home_id, NULL)) != NULL) {
		sw_buf_addf(b, "%s would start empty, but ", subject);
		holders_suggest_adoption(c->sched, c->name, 0, b);
		if (c->group->service->one_off)
			sw_buf_addf(b,
				    "To only look at it, use \"swarmctl run\" with --constraint "
				    "node.hostname==%s. ",
				    other->description->hostname);
	} else if ((other = find_absent_claimant(c, home_id)) != NULL) {
		sw_buf_addf(
			b,
			"%s would start empty, but %s, which is down, has data under that name. ",
			subject, other->description->hostname);
	} else {
		describe_spare(c, subject, b);
	}
	if (b->len > 0) {
		sw_autofree char *forget = tie_command("forget", c->name);

		sw_buf_addf(b, "To start with an empty %s, run: %s", tie_noun(c->name), forget);
	}
}

/* Restored managers may not know that a host path was taken over, and has been stale since. */
static void describe_take_over(const struct check *c, struct sw_buf *b)
{
	sw_autofree char *copy = claims_name_after_take_over(c->tx, c->group->stack->name, c->name);
	sw_autofree char *adopt = tie_command("adopt", copy), *forget = tie_command("forget", copy);
	const Pb__Node *newest = NULL;

	for (const Pb__Node *n = NULL; (n = holders_next(c->sched, copy, n)) != NULL;)
		if (!claims_is_void(c->sched->store, n, copy) &&
		    held_data_epoch(held_data_find(n, copy)) >
			    held_data_epoch(held_data_find(newest, copy)))
			newest = n;
	if (newest != NULL && copies_next(c->tx, copy, &(struct copy_iter){0}) == NULL)
		sw_buf_addf(b,
			    "its directory \"%s\" has been copied into the stack. To continue with "
			    "the copy, run: %s %s. To return to the original, run: %s",
			    c->name, adopt, newest->description->hostname, forget);
}

/* The node's latest report may be in this very pass, along with the end of the slot's last task. */
static const Pb__Node *destination_of(const struct check *c, const struct home_node *home)
{
	const struct node_info *n = node_info_get(c->sched, home->node_id);

	if (n == NULL || is_excluded_by_constraints(c->sched, c->group, n))
		return NULL;
	return store_tx_get(c->tx, PB__KIND__KIND_NODE, n->id);
}

static void draw_to_data(struct check *c, const struct ties *ties, struct home_node *home)
{
	for (size_t i = 0; i < ties->n; i++) {
		const Pb__Node *n;

		c->name = ties->items[i].name;
		if (!has_one_copy(c, &ties->items[i]) || (n = find_trusted_holder(c)) == NULL)
			continue;
		sw_autofree char *shown = member_display_name(c->name);

		home_node_fini(home);
		*home = (struct home_node){
			.node_id = n->id,
			.subject = sw_asprintf("its %s \"%s\"", tie_noun(c->name), shown),
			.volume = sw_strdup(c->name),
			.is_recorded = true,
			.has_own_data = true};
		return;
	}
}

void holders_check_home(const struct sched *s, const struct store_tx *tx,
			const struct task_group *g, const Pb__Task *t, const struct ties *ties,
			bool is_firm, struct home_node *home)
{
	const Pb__Node *unheard = next_by_key(s, OUTDATED_KEY, NULL), *destination;
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(16384);
	struct check c = {s, tx, g, t};

	if (home->obstacle != NULL || g->revision->task->standalone != NULL)
		return;
	if (home->group == NULL && (!is_firm || destination_of(&c, home) == NULL))
		draw_to_data(&c, ties, home);
	destination = destination_of(&c, home);
	/* The task waits for that node anyway, and is checked again when the node returns. */
	if (destination != NULL && destination->state != PB__NODE_STATE__NODE_READY)
		return;
	for (size_t i = 0; b.len == 0 && i < ties->n; i++) {
		c.name = ties->items[i].name;
		bool may_be_taken_over = g->stack != NULL && ties->items[i].hold != HOLD_NONE &&
					 tie_is_host_path(c.name);

		if (!may_be_taken_over && !has_one_copy(&c, &ties->items[i]))
			continue;
		if (unheard != NULL)
			sw_buf_addf(&b,
				    "waiting for %s to say what data it has, since the managers "
				    "have gone back to older state",
				    unheard->description->hostname);
		else if (may_be_taken_over)
			describe_take_over(&c, &b);
		else if (!is_guarded_by_group(tx, c.name))
			describe_obstacle(&c, destination, &b);
	}
	if (b.len > 0)
		home->obstacle = sw_buf_take(&b);
}
