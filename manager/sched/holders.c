#include "manager/sched/holders.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/copies.h"
#include "manager/sched/internal.h"
#include "proto/format_version.h"
#include "proto/volume_group.h"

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

bool holders_are_heeded(const struct store *s)
{
	return format_version_of_cluster(store_cluster(s)) >= FORMAT_VERSION(0, 3);
}

/* ---- claims ---- */

static bool has_record(const struct store_tx *tx, const char *name, uint64_t node_id)
{
	const Pb__VolumeCopy *c = copies_find(tx, name, node_id);

	return c != NULL && !c->unchanged;
}

/* Each node has its own copy for a global service, and none of them is another service's data. */
static bool serves_global_service(const struct store *s, const Pb__Node *n, const char *name)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(s, n->id, &it)) != NULL;) {
		const Pb__Revision *r = t->slot == 0 ? store_revision(s, t->revision_id) : NULL;
		const Pb__ContainerSpec *c = r != NULL ? r->task->container : NULL;

		for (size_t i = 0; c != NULL && i < c->n_mounts; i++)
			if (sw_streq(c->mounts[i]->source, name))
				return true;
	}
	return false;
}

/* A host that has joined anew becomes ready in the very pass that follows its former self's removal. */
static bool is_ready(const struct store_tx *tx, const Pb__Node *n)
{
	const Pb__Node *now = store_tx_get(tx, PB__KIND__KIND_NODE, n->id);

	return now != NULL && now->state == PB__NODE_STATE__NODE_READY;
}

bool holders_has_claim(const struct store_tx *tx, const Pb__Node *n, const char *name)
{
	if (!is_ready(tx, n) || !held_data_has_files(held_data_find(n, name)))
		return false;
	return !held_data_is_forgotten(n, held_data_key(name)) &&
	       !serves_global_service(store_tx_get_store(tx), n, name);
}

bool holders_is_former_primary(const Pb__VolumeGroup *g, const Pb__Node *n, const char *name)
{
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;
	const Pb__GroupMirror *mirror = g != NULL ? group_find_mirror(g, n->id) : NULL;
	const Pb__HeldData *item = held_data_find(n, name);

	if (m == NULL || mirror == NULL)
		return false;
	return mirror->was_primary || (item != NULL && item->lineage == m->lineage);
}

bool holders_set_forgotten(struct store_tx *tx, uint64_t node_id, const char *name,
			   bool is_forgotten)
{
	const Pb__Node *old = store_tx_get(tx, PB__KIND__KIND_NODE, node_id);
	uint64_t key = held_data_key(name);
	size_t n_left = 0;
	Pb__Node *n;

	if (old == NULL || held_data_is_forgotten(old, key) == is_forgotten ||
	    !holders_are_heeded(store_tx_get_store(tx)))
		return false;
	n = store_tx_edit(tx, PB__KIND__KIND_NODE, node_id);
	for (size_t i = 0; i < n->n_forgotten_data; i++)
		if (n->forgotten_data[i] != key)
			n->forgotten_data[n_left++] = n->forgotten_data[i];
	n->forgotten_data = sw_realloc(n->forgotten_data, (n_left + 1) * sizeof key);
	n->forgotten_data[n_left] = key;
	n->n_forgotten_data = n_left + is_forgotten;
	return true;
}

void holders_prune_forgotten(Pb__Node *n)
{
	size_t n_left = 0;

	for (size_t i = 0; i < n->n_forgotten_data; i++) {
		const Pb__HeldData *item = held_data_find_key(n, n->forgotten_data[i]);

		if (item != NULL && (!item->is_gone || held_data_has_spare(item)))
			n->forgotten_data[n_left++] = n->forgotten_data[i];
	}
	n->n_forgotten_data = n_left;
}

/* ---- a task's home ---- */

struct check {
	const struct sched *sched;
	const struct store_tx *tx;
	const struct task_group *group;
	const Pb__Task *task;
	const char *name; /* of the tie that is being checked */
};

/* Replicas that use one name each have their own data under it, so a claim says nothing there. */
static bool has_one_copy(const struct check *c, const struct tie *tie)
{
	const Pb__Mount *m;

	if (tie->hold != HOLD_HARD || tie->mount_index == SIZE_MAX ||
	    !member_name_is_valid(tie->name))
		return false;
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
		if (n->id != except_id && holders_has_claim(c->tx, n, c->name))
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

/* A host that has joined anew has lost its ID, and kept its name. */
static const Pb__Node *find_namesake(const struct sched *s, uint64_t node_id)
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
	const Pb__Node *n = holders_are_heeded(s->store) ? next_claimant(&c, 0, NULL) : NULL;
	sw_autofree char *adopt = tie_command("adopt", name);

	if (n != NULL) {
		if (n == find_namesake(s, home_id) && next_claimant(&c, 0, n) == NULL)
			sw_buf_add_str(b, "That host has joined again, with the data. ");
		else
			add_claimants(&c, 0, b);
		sw_buf_addf(b, "To go on with %s, run: %s %s. ",
			    next_claimant(&c, 0, n) == NULL ? "it" : "one copy", adopt,
			    next_claimant(&c, 0, n) == NULL ? n->description->hostname : "NODE");
	} else if (holders_are_heeded(s->store) && (n = find_namesake(s, home_id)) != NULL) {
		sw_buf_addf(b, "If that host has joined again, run: %s %s. ", adopt,
			    n->description->hostname);
	}
	store_tx_free(tx);
}

static const char *name_node(const struct store *s, uint64_t id)
{
	const Pb__Node *n = store_node(s, id);

	return n != NULL && n->description != NULL ? n->description->hostname : "a removed node";
}

char *holders_offer_versions(const struct store *s, const Pb__VolumeGroup *g, const char *name)
{
	sw_autofree char *promote = tie_command("promote", name),
			 *adopt = tie_command("adopt", name);

	return sw_asprintf(
		"%s has later writes. To go on with those, run: %s. To go on with the older "
		"data, run: %s %s. Either way, the other copy is kept",
		name_node(s, g->ahead_id), promote, adopt, name_node(s, g->primary_id));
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
		    !held_data_is_forgotten(n, held_data_key(c->name)) &&
		    !serves_global_service(c->sched->store, n, c->name))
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
	if (n == NULL || (item = held_data_find_key(n, key)) == NULL)
		return;
	sw_buf_addf(b, "%s would start empty, but %s%s has an older copy. ", subject,
		    n->description->hostname, is_ready(c->tx, n) ? "" : ", which is down,");
	/* A node turns a mirror that no group wants into kept data, and reports again. */
	if (!is_ready(c->tx, n) || item->has_mirror ||
	    member_kept_suffix(item->kept_suffix) != item->kept_suffix)
		return;
	kept = sw_asprintf("%s%.40s", c->name, item->kept_suffix);
	sw_autofree char *argument = tie_quote(kept);

	sw_buf_addf(b, "To go on from that, run: %s %s --from %s. ", adopt,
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
			sw_buf_addf(
				b,
				"%s has newer data on %s than on %s. To go on with it, run: %s %s",
				subject, other->description->hostname, home->description->hostname,
				adopt, other->description->hostname);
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

	if (!holders_are_heeded(s->store) || home->obstacle != NULL ||
	    g->revision->task->standalone != NULL)
		return;
	if (home->group == NULL && (!is_firm || destination_of(&c, home) == NULL))
		draw_to_data(&c, ties, home);
	destination = destination_of(&c, home);
	/* The task waits for that node anyway, and is checked again when the node returns. */
	if (destination != NULL && destination->state != PB__NODE_STATE__NODE_READY)
		return;
	for (size_t i = 0; b.len == 0 && i < ties->n; i++) {
		c.name = ties->items[i].name;
		if (!has_one_copy(&c, &ties->items[i]))
			continue;
		if (unheard != NULL)
			sw_buf_addf(&b,
				    "waiting for %s to say what data it has, since the managers "
				    "have gone back to older state",
				    unheard->description->hostname);
		else if (!is_guarded_by_group(tx, c.name))
			describe_obstacle(&c, destination, &b);
	}
	if (b.len > 0)
		home->obstacle = sw_buf_take(&b);
}

/* ---- data that nothing uses ---- */

static const Pb__Service *find_sole_user(const struct store *s, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users; i++) {
		const Pb__Service *service = store_service(s, c->users[i]->service_id);

		if (service != NULL && service->spec->replicas == 1 && !service->one_off &&
		    tie_hold_on_slot(service, c->users[i]->slot, c->name) == HOLD_HARD)
			return service;
	}
	return NULL;
}

/* Returns the copy that a service uses instead of the node's data, or NULL. */
static const Pb__VolumeCopy *find_rival_of(const struct store_tx *tx, const Pb__Node *n,
					   const Pb__HeldData *item)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__VolumeCopy *used = NULL;
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c;
	     (c = store_next_volume_copy_by_key(s, item->key, &it)) != NULL;) {
		const Pb__VolumeGroup *g = store_volume_group(s, c->group_id);
		const Pb__GroupMember *m = g != NULL ? group_find_member(g, c->name) : NULL;

		/* A group has its own alert for newer data. */
		if (c->node_id == n->id || (m != NULL && g->newer != NULL) ||
		    holders_is_former_primary(g, n, c->name))
			return NULL;
		if (find_sole_user(s, c) != NULL)
			used = c;
	}
	return used != NULL && holders_has_claim(tx, n, used->name) ? used : NULL;
}

void holders_list_rivals(const struct store *s,
			 void (*fn)(void *arg, const Pb__Service *service,
				    const Pb__VolumeCopy *used, const Pb__Node *rival),
			 void *arg)
{
	struct store_tx *tx = store_tx_new(s, 0);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     holders_are_heeded(s) && (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__DataInventory *inventory = held_data_of((const Pb__Node *)o);

		for (size_t i = 0; !inventory->is_outdated && i < inventory->n_items; i++) {
			const Pb__VolumeCopy *used =
				find_rival_of(tx, (const Pb__Node *)o, inventory->items[i]);

			if (used != NULL)
				fn(arg, find_sole_user(s, used), used, (const Pb__Node *)o);
		}
	}
	store_tx_free(tx);
}
