#include "manager/data/claims.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/node/node_fault.h"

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
bool claims_node_is_ready(const struct store_tx *tx, const Pb__Node *n)
{
	const Pb__Node *now = store_tx_get(tx, PB__KIND__KIND_NODE, n->id);

	return now != NULL && now->state == PB__NODE_STATE__NODE_READY;
}

bool claims_is_void(const struct store *s, const Pb__Node *n, const char *name)
{
	return held_data_is_forgotten(n, held_data_key(name)) || serves_global_service(s, n, name);
}

bool claims_has(const struct store_tx *tx, const Pb__Node *n, const char *name)
{
	return claims_node_is_ready(tx, n) && held_data_has_files(held_data_find(n, name)) &&
	       !claims_is_void(store_tx_get_store(tx), n, name);
}

bool claims_is_former_primary(const Pb__VolumeGroup *g, const Pb__Node *n, const char *name)
{
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;
	const Pb__GroupMirror *mirror = g != NULL ? group_find_mirror(g, n->id) : NULL;
	const Pb__HeldData *item = held_data_find(n, name);

	if (m == NULL || mirror == NULL)
		return false;
	return mirror->was_primary || (item != NULL && item->lineage == m->lineage);
}

bool claims_set_forgotten(struct store_tx *tx, uint64_t node_id, const char *name,
			  bool is_forgotten)
{
	const Pb__Node *old = store_tx_get(tx, PB__KIND__KIND_NODE, node_id);
	uint64_t key = held_data_key(name);
	size_t n_left = 0;
	Pb__Node *n;

	if (old == NULL || held_data_is_forgotten(old, key) == is_forgotten)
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

void claims_prune_forgotten(Pb__Node *n)
{
	size_t n_left = 0;

	for (size_t i = 0; i < n->n_forgotten_data; i++) {
		const Pb__HeldData *item = held_data_find_key(n, n->forgotten_data[i]);

		if (item != NULL && (!item->is_gone || held_data_has_spare(item)))
			n->forgotten_data[n_left++] = n->forgotten_data[i];
	}
	n->n_forgotten_data = n_left;
}

static const char *name_node(const struct store *s, uint64_t id)
{
	const Pb__Node *n = store_node(s, id);

	return n != NULL && n->description != NULL ? n->description->hostname : "a removed node";
}

char *claims_offer_versions(const struct store *s, const Pb__VolumeGroup *g, const char *name)
{
	sw_autofree char *promote = tie_command("promote", name),
			 *adopt = tie_command("adopt", name);

	return sw_asprintf("%s has later writes. To continue with those, run: %s. To continue with "
			   "the older data, run: %s %s. Either way, the other copy is kept",
			   name_node(s, g->ahead_id), promote, adopt, name_node(s, g->primary_id));
}

char *claims_name_after_take_over(const struct store_tx *tx, const char *stack,
				  const char *host_path)
{
	const Pb__Project *project = (const Pb__Project *)store_find_by_name(
		store_tx_get_store(tx), PB__KIND__KIND_PROJECT, stack);

	for (size_t i = 0; project != NULL && i < project->n_sources; i++)
		if (project->sources[i]->kind == PB__PROJECT_SOURCE_KIND__SOURCE_HOST &&
		    sw_path_equal(project->sources[i]->host_path, host_path))
			return project_source_path(stack, project->sources[i]->name);
	return project_source_path(stack, host_path);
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
		    claims_is_former_primary(g, n, c->name))
			return NULL;
		if (find_sole_user(s, c) != NULL)
			used = c;
	}
	return used != NULL && claims_has(tx, n, used->name) ? used : NULL;
}

static void check_for_rival(const struct store_tx *tx, const Pb__Node *n, const Pb__HeldData *item,
			    claims_rival_fn *fn, void *arg)
{
	/* A node with a failed disk can't yet put aside what it has lost to a takeover. */
	if (node_disk_fault(n->description) != NULL || held_data_of(n)->is_outdated)
		return;
	const Pb__VolumeCopy *used = find_rival_of(tx, n, item);

	if (used != NULL)
		fn(arg, find_sole_user(store_tx_get_store(tx), used), used, n);
}

void claims_find_rival(const struct store_tx *tx, const Pb__Node *n, const char *name,
		       claims_rival_fn *fn, void *arg)
{
	const Pb__HeldData *item = held_data_find(n, name);

	if (item != NULL)
		check_for_rival(tx, n, item, fn, arg);
}

void claims_list_rivals(const struct store *s, claims_rival_fn *fn, void *arg)
{
	struct store_tx *tx = store_tx_new(s, 0);
	struct store_iter it = {0};

	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__DataInventory *inventory = held_data_of((const Pb__Node *)o);

		for (size_t i = 0; i < inventory->n_items; i++)
			check_for_rival(tx, (const Pb__Node *)o, inventory->items[i], fn, arg);
	}
	store_tx_free(tx);
}
