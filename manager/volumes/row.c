#include "manager/volumes/row.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/store/events.h"
#include "proto/node/node_fault.h"

#include <stdarg.h>
#include <stdio.h>

Pb__VolumeGroup *row_load(const struct store_tx *tx, uint64_t id)
{
	const Pb__VolumeGroup *g = store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, id);

	return g != NULL ? msg_clone_with_unknown_fields(&g->base) : NULL;
}

uint64_t row_new_token(const struct store_tx *tx, uint64_t salt)
{
	const uint64_t parts[] = {salt, (uint64_t)store_tx_now(tx),
				  store_applied_index(store_tx_get_store(tx))};

	return sw_hash(parts, sizeof parts) | 1;
}

/* Whether the nodes have to do anything that they did not have to do before. */
static bool needs_transition(const Pb__VolumeGroup *old, const Pb__VolumeGroup *g)
{
	if (old->state != g->state || old->primary_id != g->primary_id ||
	    old->n_members != g->n_members || (old->newer == NULL) != (g->newer == NULL) ||
	    group_operation(old)->id != group_operation(g)->id ||
	    group_sync(old)->id != group_sync(g)->id)
		return true;
	for (size_t i = 0; i < g->n_members; i++)
		if (old->members[i]->lineage != g->members[i]->lineage ||
		    old->members[i]->epoch != g->members[i]->epoch)
			return true;
	for (size_t i = 0; i < g->n_mirrors; i++) {
		const Pb__GroupMirror *m = g->mirrors[i],
				      *before = group_find_mirror(old, m->node_id);

		if (before == NULL || before->is_standby != m->is_standby ||
		    before->is_backup != m->is_backup || before->is_dropped != m->is_dropped)
			return true;
	}
	return false;
}

void row_save(struct store_tx *tx, const Pb__VolumeGroup *g)
{
	const Pb__VolumeGroup *old = store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, g->id);
	sw_automsg Pb__VolumeGroup *copy = msg_clone_with_unknown_fields(&g->base);
	Pb__VolumeGroup *edited, replaced;

	if (old == NULL) {
		copy->transition = row_new_token(tx, g->id);
		store_tx_create(tx, PB__KIND__KIND_VOLUME_GROUP, take_ptr(&copy));
		return;
	}
	copy->transition =
		needs_transition(old, g) ? row_new_token(tx, old->transition) : old->transition;
	/* The target stages the data anew in each transition, and a project's restore waits for that. */
	if (copy->transition != old->transition && group_operation(copy)->n_joint_ids > 0)
		copy->operation->step_is_done = false;
	copy->version = old->version;
	copy->created_ms = old->created_ms;
	copy->updated_ms = old->updated_ms;
	if (msg_equal(&copy->base, &old->base))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_VOLUME_GROUP, g->id);
	copy->updated_ms = edited->updated_ms;
	replaced = *edited;
	*edited = *copy;
	*copy = replaced;
}

void row_set_state(Pb__VolumeGroup *g, Pb__GroupState state, int64_t now_ms)
{
	g->state = state;
	g->state_ms = now_ms;
	if (g->operation != NULL)
		g->operation->step_is_done = false;
}

Pb__GroupMirror *row_need_mirror(Pb__VolumeGroup *g, uint64_t node_id)
{
	Pb__GroupMirror *m = group_find_mirror(g, node_id);

	if (m == NULL) {
		m = msg_new(&pb__group_mirror__descriptor);
		m->node_id = node_id;
		msg_add(&g->mirrors, &g->n_mirrors, m);
	}
	m->is_dropped = false;
	return m;
}

Pb__GroupBackup *row_need_backup(Pb__VolumeGroup *g)
{
	if (g->backup == NULL)
		g->backup = msg_new(&pb__group_backup__descriptor);
	return g->backup;
}

void row_aim_member(const struct store_tx *tx, Pb__VolumeGroup *g, Pb__GroupMember *m,
		    const char *source, uint64_t series)
{
	Pb__GroupOperation *op = g->operation;

	if (!op->is_adoption)
		msg_set_str(&m->restored_from, source ?: "");
	else if (source != NULL)
		msg_add_str(&op->kept, &op->n_kept, source);
	else
		msg_add_str(&op->emptied, &op->n_emptied, m->name);
	m->restored_series = series ?: row_new_token(tx, m->lineage);
}

void row_remove_at(void *items, size_t *n, size_t i)
{
	ProtobufCMessage **messages = items;

	msg_free(messages[i]);
	memmove(&messages[i], &messages[i + 1], (--*n - i) * sizeof *messages);
}

void row_add_event(struct store_tx *tx, const Pb__VolumeGroup *g, const char *action,
		   const char *format, ...)
{
	sw_autofree char *name = group_display_name(g);
	struct sw_rand rand;
	char message[800];
	va_list ap;

	va_start(ap, format);
	vsnprintf(message, sizeof message, format, ap);
	va_end(ap);
	sw_rand_init(&rand, row_new_token(tx, g->id + store_tx_change_count(tx)));
	events_add(tx, &rand, &(struct event){"volume", action, g->id, name, message});
}

int row_find_node(const struct store *s, const char *ref, const Pb__Node **ret,
		  struct sw_error *err)
{
	const struct store_object *found = NULL;
	int rc = store_find_by_id_or_name(s, PB__KIND__KIND_NODE, ref, &found, err);
	struct store_iter it = {0};
	size_t n_ready = 0;

	for (const struct store_object *o;
	     rc == SW_EINVAL && (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (row_node_is_ready(s, o->id) && sw_streq(row_node_name(s, o->id), ref)) {
			found = o;
			n_ready++;
		}
	*ret = (const Pb__Node *)found;
	return n_ready == 1 ? 0 : rc;
}

const char *row_node_name(const struct store *s, uint64_t node_id)
{
	const struct store_object *n = store_get(s, PB__KIND__KIND_NODE, node_id);

	return n != NULL ? store_object_name(PB__KIND__KIND_NODE, n) : "a removed node";
}

bool row_node_is_ready(const struct store *s, uint64_t node_id)
{
	const Pb__Node *n = store_node(s, node_id);

	return n != NULL && n->state == PB__NODE_STATE__NODE_READY;
}

bool row_primary_can_serve(const struct store *s, const Pb__VolumeGroup *g)
{
	return node_can_store(store_node(s, g->primary_id)) && *g->problem == 0 && g->newer == NULL;
}

bool row_disk_has_failed(const struct store *s, uint64_t node_id)
{
	const Pb__Node *n = store_node(s, node_id);

	return n != NULL && node_disk_fault(n->description) != NULL;
}
