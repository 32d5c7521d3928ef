/*
 * Refuses a deploy that asks for synchronous standbys which the cluster can't give it. Only new and
 * changed keys count, so that a cluster in trouble still takes deploys.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "manager/volumes/row.h"
#include "manager/volumes/standby/sync_status.h"
#include "proto/standby/sync_state.h"
#include "proto/standby/sync_support.h"

enum { MIB = 1 << 20 };

/* The disk that the volumes of one group share. */
struct disk {
	struct companions users;
	char *name;                   /* of a member whose key is new or changed, or NULL */
	uint64_t size, old_size;      /* the sums of the members' keys */
	const Pb__SyncDisk *existing; /* or NULL */
	uint64_t node_ids[2];         /* the primary and the standby; 0 if not chosen */
};

struct review {
	struct store_tx *tx;
	const struct store *store;
	const Pb__Stack *old, *stack;
	Pb__StackApplyReply *reply;
	char **seen;        /* the members of the disks that have been looked at */
	struct disk *disks; /* those that need space */
	size_t n_disks, cap_disks;
	size_t n_in_cluster;       /* after the deploy */
	struct ordered_map claims; /* node -> MiB that the disks take there */
};

static void disk_fini(struct disk *d)
{
	companions_fini(&d->users);
	free(d->name);
}

static void review_fini(struct review *r)
{
	for (size_t i = 0; i < r->n_disks; i++)
		disk_fini(&r->disks[i]);
	free(r->disks);
	sw_strv_free(r->seen);
	ordered_map_fini(&r->claims);
}

static int refuse(const struct disk *d, struct sw_error *err)
{
	return sw_wrap(err, "the synchronous standby of %.100s", d->name);
}

/* ---- finding the disks ---- */

static void locate_data(const struct review *r, const char *name, struct disk *d)
{
	const Pb__VolumeGroup *g = copies_find_group(r->tx, name);
	struct copy_iter it = {0};

	if (g != NULL && d->existing == NULL) {
		d->existing = g->sync;
		d->node_ids[0] = g->primary_id;
		d->node_ids[1] = group_sync(g)->standby_id;
	}
	for (const Pb__VolumeCopy *c;
	     d->node_ids[0] == 0 && (c = copies_next(r->tx, name, &it)) != NULL;)
		if (!c->unchanged && c->n_users > 0)
			d->node_ids[0] = c->node_id;
}

static void add_members(struct review *r, const struct companion *user, struct disk *d)
{
	for (size_t i = 0; i < user->ties.n; i++) {
		const struct tie *tie = &user->ties.items[i];
		uint64_t size = tie_sync_size(r->stack, user->service, tie),
			 old_size = tie_sync_size(r->old, user->service, tie);

		if (tie->hold == HOLD_HARD)
			locate_data(r, tie->name, d);
		if (size + old_size == 0 || sw_strv_has(r->seen, tie->name))
			continue;
		r->seen = sw_strv_add(r->seen, tie->name);
		d->size += size;
		d->old_size += old_size;
		if (size != 0 && size != old_size && d->name == NULL)
			d->name = member_display_name(tie->name);
	}
}

static uint64_t allocated_bytes(const struct disk *d)
{
	return d->existing != NULL && d->existing->is_made ? d->existing->size : 0;
}

static int add_disk_of_slot(struct review *r, const Pb__Service *s, uint32_t slot,
			    struct sw_error *err)
{
	sw_auto(disk) struct disk d = {
		companions_find(r->tx, s, s->spec->task, &(Pb__Task){.slot = slot})};
	bool grows;

	for (size_t i = 0; i < d.users.n; i++)
		if (!d.users.members[i].service->one_off)
			add_members(r, &d.users.members[i], &d);
	if (d.name == NULL || d.size == d.old_size)
		return 0;
	grows = d.size > d.old_size;
	d.size = (d.size + MIB - 1) / MIB * MIB;
	if (d.size < allocated_bytes(&d)) /* a refusal would also stop a rollback */
		msg_add(&r->reply->warnings, &r->reply->n_warnings,
			sw_asprintf(
				"the disk of %s keeps its %lluM: to shrink it, remove x-standby, "
				"deploy, and add it again",
				d.name, (unsigned long long)(allocated_bytes(&d) / MIB)));
	if (!grows || d.size <= allocated_bytes(&d))
		return 0;
	if (d.size > SYNC_SIZE_MAX)
		sw_fail(err, SW_EINVAL,
			"volumes that are used together share a disk of at most %lluG: lower their "
			"sizes",
			SYNC_SIZE_MAX >> 30);
	else if (d.existing == NULL && ++r->n_in_cluster > SYNC_DISKS_MAX)
		sw_fail(err, SW_EPRECOND,
			"a cluster can have at most %d: remove \"sync\" from some volumes",
			SYNC_DISKS_MAX);
	else if (sync_count_managers(r->store) < SYNC_MANAGERS_MIN)
		sw_fail(err, SW_EPRECOND,
			"it needs three managers, and the cluster has %zu: add some with "
			"\"swarmctl node promote\"",
			sync_count_managers(r->store));
	else {
		sw_grow(r->disks, r->cap_disks, r->n_disks + 1);
		r->disks[r->n_disks++] = d;
		d = (struct disk){0};
		return 0;
	}
	return refuse(&d, err);
}

static bool mounts_changed_key(const struct review *r, const Pb__ServiceSpec *s)
{
	for (size_t i = 0; i < r->stack->n_volume_policies; i++) {
		const Pb__VolumePolicy *p = r->stack->volume_policies[i];

		if (p->sync_size != 0 && p->sync_size != stack_sync_size(r->old, p->source) &&
		    ctl_service_mounts(s, p->source))
			return true;
	}
	return false;
}

static int find_disks(struct review *r, const Pb__StackSpec *spec, struct sw_error *err)
{
	struct store_iter it = {0};
	int rc = 0;

	for (const struct store_object *o;
	     (o = store_next(r->store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		r->n_in_cluster += ((const Pb__VolumeGroup *)o)->sync != NULL;
	for (size_t i = 0; rc == 0 && i < spec->n_services; i++) {
		const Pb__ServiceSpec *s = spec->services[i];
		uint64_t id;

		if (!mounts_changed_key(r, s) ||
		    ctl_find_by_name(r->tx, PB__KIND__KIND_SERVICE, s->name, &id) != 0)
			continue;
		for (uint32_t slot = 1;
		     rc == 0 && slot <= (s->replicas ?: 1) && slot <= SYNC_DISKS_MAX + 1; slot++)
			rc = add_disk_of_slot(r, store_tx_get(r->tx, PB__KIND__KIND_SERVICE, id),
					      slot, err);
	}
	return rc;
}

/* ---- finding nodes for them ---- */

static uint64_t claimed_bytes(const struct review *r, const Pb__Node *n)
{
	return (uint64_t)(uintptr_t)ordered_map_get(&r->claims, ordered_map_id_key(n->id)) * MIB;
}

static int claim(struct review *r, const Pb__Node *n, uint64_t n_bytes, struct sw_error *err)
{
	n_bytes += claimed_bytes(r, n);
	ordered_map_set(&r->claims, ordered_map_id_key(n->id), (void *)(uintptr_t)(n_bytes / MIB));
	return sync_support_check(n->description, n_bytes, err);
}

static int claim_present_nodes(struct review *r, const struct disk *d, struct sw_error *err)
{
	for (size_t i = 0; i < SW_COUNT(d->node_ids); i++) {
		const Pb__Node *n = store_node(r->store, d->node_ids[i]);

		if (n != NULL && claim(r, n, d->size - allocated_bytes(d), err) != 0)
			return sw_wrap(err, "the data is on %s", row_node_name(r->store, n->id));
	}
	return 0;
}

static int check_node(const struct review *r, const struct disk *d, const Pb__Node *n,
		      struct sw_error *err)
{
	const char *name = row_node_name(r->store, n->id);

	if (!sched_node_is_eligible_for_spec(&(Pb__TaskSpec){0}, n))
		return sw_fail(err, SW_EPRECOND, "%s %s", name,
			       n->state != PB__NODE_STATE__NODE_READY ? "is down"
								      : "takes no tasks");
	for (size_t i = 0; i < d->users.n; i++) {
		const Pb__Service *s = d->users.members[i].service;

		if (!s->one_off && !sched_node_is_eligible_for_spec(s->spec->task, n))
			return sw_fail(err, SW_EPRECOND,
				       "the placement constraints of %s exclude %s", s->spec->name,
				       name);
	}
	return sync_support_check(n->description, claimed_bytes(r, n) + d->size, err);
}

/* Takes the node with the most room for one half of the disk. */
static int choose_node(struct review *r, struct disk *d, size_t half, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf refusals = SW_BUF_INIT(4096);
	const Pb__Node *best = NULL;
	struct store_iter it = {0};
	struct sw_error why;

	for (const struct store_object *o;
	     (o = store_next(r->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)o;

		if (n->id == d->node_ids[0])
			continue;
		if (check_node(r, d, n, &why) != 0)
			sw_buf_addf(&refusals, "%s%s", refusals.len > 0 ? "; " : ": ", why.msg);
		else if (best == NULL ||
			 n->description->sync->free_bytes - claimed_bytes(r, n) >
				 best->description->sync->free_bytes - claimed_bytes(r, best))
			best = n;
	}
	if (best == NULL)
		return sw_fail(err, SW_EPRECOND, "it needs two nodes, and has %s%s%s%s",
			       half > 0 ? "only " : "none",
			       half > 0 ? row_node_name(r->store, d->node_ids[0]) : "",
			       r->n_disks > 1 ? ", counting the space for the stack's other volumes"
					      : "",
			       sw_buf_str(&refusals));
	d->node_ids[half] = best->id;
	return claim(r, best, d->size, err);
}

static int compare_largest_first(const void *pa, const void *pb)
{
	const struct disk *a = pa, *b = pb;

	return a->size != b->size ? (a->size < b->size) - (a->size > b->size)
				  : strcmp(a->name, b->name);
}

int ctl_review_sync_disks(struct store_tx *tx, const Pb__StackSpec *spec, const Pb__Stack *old,
			  const Pb__Stack *stack, Pb__StackApplyReply *reply, struct sw_error *err)
{
	sw_auto(review) struct review r = {tx, store_tx_get_store(tx), old, stack, reply};
	int rc = find_disks(&r, spec, err);

	if (rc != 0 || r.n_disks == 0)
		return rc;
	qsort(r.disks, r.n_disks, sizeof *r.disks, compare_largest_first);
	for (struct disk *d = r.disks; d < r.disks + r.n_disks; d++)
		if (claim_present_nodes(&r, d, err) != 0)
			return refuse(d, err);
	for (struct disk *d = r.disks; d < r.disks + r.n_disks; d++)
		for (size_t half = 0; half < SW_COUNT(d->node_ids); half++)
			if (d->node_ids[half] == 0 && choose_node(&r, d, half, err) != 0)
				return refuse(d, err);
	return 0;
}
