/* Builds each node's EntryView. It is small, so it is sent whole, whenever it differs from the last. */
#include "manager/dispatch/assigner_internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/platform.h"
#include "manager/sched/sched.h"
#include "proto/container.h"
#include "proto/image/registry_login.h"
#include "proto/msg.h"
#include "proto/route/entry.h"

static void mark_dirty(struct agent_session *s)
{
	if (s == NULL)
		return;
	s->entry_is_dirty = true;
	session_wake(s);
}

/* Any node's view may hold the addresses, the hook's images and their registry logins. */
static bool affects_all_nodes(const Pb__Cluster *cluster, const struct store_change *c)
{
	const Pb__Cluster *old = (const Pb__Cluster *)c->old;

	if (c->kind == PB__KIND__KIND_SERVICE)
		return sw_streq(store_object_name(c->kind, c->new ?: c->old), cluster->entry->hook);
	if (c->kind == PB__KIND__KIND_CLUSTER)
		return !msg_equal(&entry_settings(old)->base, &cluster->entry->base);
	return c->kind == PB__KIND__KIND_REGISTRY;
}

/* A move changes only who delays a shutdown, so the other nodes need not hear of it. */
static void mark_entry_nodes_dirty(const struct assigner *a, const Pb__EntryState *state)
{
	mark_dirty(ordered_map_get(&a->sessions, ordered_map_id_key(state->confirmed_node)));
	mark_dirty(ordered_map_get(&a->sessions, ordered_map_id_key(state->wanted_node)));
}

void entry_view_on_change(struct assigner *a, const struct store_change *c)
{
	const Pb__Cluster *cluster =
		c->kind != PB__KIND__KIND_TASK ? store_cluster(a->store) : NULL;

	if (cluster == NULL || cluster->entry == NULL)
		return;
	if (affects_all_nodes(cluster, c)) {
		struct ordered_map_iter it = ordered_map_begin(&a->sessions);

		for (struct agent_session *s; (s = ordered_map_next(&it)) != NULL;)
			mark_dirty(s);
	} else if (c->kind == PB__KIND__KIND_NODE) {
		mark_dirty(ordered_map_get(&a->sessions, ordered_map_id_key(c->id)));
	} else if (c->kind == PB__KIND__KIND_CLUSTER) {
		mark_entry_nodes_dirty(a, entry_state((const Pb__Cluster *)c->old));
		mark_entry_nodes_dirty(a, entry_state(cluster));
	}
}

/* Nodes fetch the hook's images beforehand, so that a move does not wait for a registry. */
static void add_image(const struct store *store, const char *name, Pb__EntryView *view)
{
	Pb__EntryImage *image = msg_new(&pb__entry_image__descriptor);
	sw_autostrv char **login_names = registry_login_names(name);
	sw_autofree char *logins = NULL;

	for (size_t i = 0; i < sw_strv_len(login_names); i++) {
		const Pb__Registry *r = (const Pb__Registry *)store_find_by_name(
			store, PB__KIND__KIND_REGISTRY, login_names[i]);

		if (r != NULL)
			registry_logins_append(&logins, r->spec->auth);
	}
	msg_set_str(&image->name, name);
	msg_set_str(&image->logins, logins ?: "");
	msg_add(&view->images, &view->n_images, image);
}

/* A passing fault does not count here: a node with a full disk must not give the image up. */
static bool may_come_to_run(const Pb__TaskSpec *task, const Pb__Node *n)
{
	return n != NULL && n->description != NULL && !entry_excludes_node(n) &&
	       sched_task_may_stay_on_node(task, n) &&
	       (n->description->platform == NULL ||
		platform_suits_task(task, n->description->platform));
}

static Pb__EntryView *new_view(const struct store *store, uint64_t node_id)
{
	const Pb__EntrySettings *settings = entry_settings(store_cluster(store));
	const Pb__EntryState *state = entry_state(store_cluster(store));
	const Pb__Service *hook = (const Pb__Service *)store_find_by_name(
		store, PB__KIND__KIND_SERVICE, settings->hook);
	Pb__EntryView *view = msg_new(&pb__entry_view__descriptor);
	const char *image;

	for (size_t i = 0; i < settings->n_addresses; i++)
		msg_add_str(&view->addresses, &view->n_addresses, settings->addresses[i]);
	if (*settings->hook == 0 || hook == NULL)
		return view;
	/* A shutdown waits for the address to move away, but only if it can move. */
	view->delays_shutdown = !settings->paused && !state->lacks_candidate &&
				(node_id == state->confirmed_node || node_id == state->wanted_node);
	if (!may_come_to_run(hook->spec->task, store_node(store, node_id)))
		return view;
	while ((image = container_nth_image(hook->spec->task->container, view->n_images)) != NULL)
		add_image(store, image, view);
	return view;
}

Pb__EntryView *entry_view_build(struct agent_session *s)
{
	static const Pb__EntryView empty = PB__ENTRY_VIEW__INIT;
	sw_automsg Pb__EntryView *view = NULL;

	if (!s->entry_is_dirty && !s->needs_full_state)
		return NULL;
	s->entry_is_dirty = false;
	view = new_view(s->owner->store, s->node_id);
	if (msg_equal(&view->base, s->sent_entry != NULL ? &s->sent_entry->base : &empty.base))
		return NULL;
	msg_cleanup(&s->sent_entry);
	s->sent_entry = msg_clone(&view->base);
	return take_ptr(&view);
}
