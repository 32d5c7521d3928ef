/* Sends each VolumeGroup to the nodes that have a part in it. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/dispatch/assigner_internal.h"
#include "manager/store/access.h"
#include "manager/volumes/backup/origin.h"
#include "manager/volumes/members.h"
#include "proto/cluster.h"
#include "proto/container.h"
#include "proto/image/registry_login.h"

#include <arpa/inet.h>

static void mark(struct agent_session *s, uint64_t group_id)
{
	ordered_map_set(&s->dirty_duties, ordered_map_id_key(group_id), s);
	session_wake(s);
}

static void mark_nodes_of(struct assigner *a, const Pb__VolumeGroup *g)
{
	size_t position = 0;

	for (uint64_t id; g != NULL && (id = group_next_node(g, &position)) != 0;) {
		struct agent_session *s = ordered_map_get(&a->sessions, ordered_map_id_key(id));

		if (s != NULL)
			mark(s, g->id);
	}
}

void duties_attach(struct agent_session *s)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s->owner->store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		if (group_involves_node((const Pb__VolumeGroup *)o, s->node_id))
			mark(s, o->id);
}

static bool has_moved(const Pb__Node *old, const Pb__Node *n)
{
	return old != NULL && n != NULL && old->description != NULL && n->description != NULL &&
	       (!sw_streq(old->description->address, n->description->address) ||
		!sw_streq(old->description->wireguard_key, n->description->wireguard_key) ||
		old->number != n->number ||
		old->description->peer_port != n->description->peer_port);
}

void duties_on_change(struct assigner *a, const struct store_change *c)
{
	struct store_iter it = {0};

	if (c->kind == PB__KIND__KIND_VOLUME_GROUP) {
		mark_nodes_of(a, (const Pb__VolumeGroup *)c->old);
		mark_nodes_of(a, (const Pb__VolumeGroup *)c->new);
	} else if (c->kind == PB__KIND__KIND_NODE &&
		   has_moved((const Pb__Node *)c->old, (const Pb__Node *)c->new)) {
		for (const struct store_object *o;
		     (o = store_next(a->store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
			if (group_involves_node((const Pb__VolumeGroup *)o, c->id))
				mark_nodes_of(a, (const Pb__VolumeGroup *)o);
	} else if (c->kind == PB__KIND__KIND_VOLUME_COPY && c->new != NULL) {
		/* A new task has started, whose image the standby needs too. */
		const Pb__VolumeGroup *g =
			store_volume_group(a->store, ((const Pb__VolumeCopy *)c->new)->group_id);

		if (g != NULL && g->sync != NULL)
			mark_nodes_of(a, g);
	}
}

static void add_target(const struct store *store, uint64_t node_id, Pb__VolumeDuty *duty)
{
	const Pb__VolumeGroup *g = duty->group;
	const Pb__Node *n = store_node(store, node_id);
	const char *name = NULL;
	const Pb__BackupTarget *target;

	if (g->state == PB__GROUP_STATE__GROUP_UNPACKING && g->operation->unpacker_id == node_id)
		name = g->operation->backup_target;
	else if (group_backup(g)->is_running && g->backup->node_id == node_id)
		name = g->backup->target;
	if (name == NULL || n == NULL || access_effective_role(n) != PB__NODE_ROLE__MANAGER)
		return;
	target = (const Pb__BackupTarget *)store_find_by_name(store, PB__KIND__KIND_BACKUP_TARGET,
							      name);
	if (target == NULL)
		return;
	duty->target = msg_clone_of(Pb__BackupTargetSpec, target->spec);
	duty->target_is_damaged = *target->damage != 0;
}

static void add_image(const struct store *store, const char *name, Pb__VolumeDuty *duty)
{
	sw_autostrv char **login_names = registry_login_names(name);
	sw_autofree char *logins = NULL;
	Pb__DutyImage *image;

	for (size_t i = 0; i < duty->n_images; i++)
		if (sw_streq(duty->images[i]->name, name))
			return;
	for (char **login = login_names; *login != NULL; login++) {
		const Pb__Registry *r = (const Pb__Registry *)store_find_by_name(
			store, PB__KIND__KIND_REGISTRY, *login);

		if (r != NULL)
			registry_logins_append(&logins, r->spec->auth);
	}
	image = msg_new(&pb__duty_image__descriptor);
	msg_set_str(&image->name, name);
	msg_set_str(&image->logins, logins ?: "");
	msg_add(&duty->images, &duty->n_images, image);
}

static void add_images(const struct store *store, Pb__VolumeDuty *duty)
{
	struct store_tx *tx = store_tx_new(store, 0);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = members_next_task(tx, duty->group, duty->group->primary_id, &it)) != NULL;) {
		const Pb__ContainerSpec *c =
			store_service(store, t->service_id)->spec->task->container;

		for (size_t i = 0;
		     container_nth_image(c, i) != NULL && !sw_streq(c->pull_policy, "never"); i++)
			add_image(store, container_nth_image(c, i), duty);
	}
	store_tx_free(tx);
}

/* The peer counts as lost a little sooner than its node counts as down. */
static void add_link(const struct store *store, uint64_t node_id, uint64_t peer_id,
		     Pb__VolumeDuty *duty)
{
	enum { TIMEOUT_PERIODS = 3 };
	const Pb__Node *self = store_node(store, node_id), *peer = store_node(store, peer_id);
	const Pb__Cluster *cluster = store_cluster(store);
	struct in_addr address;
	Pb__SyncLink *link;

	if (self == NULL || peer == NULL || self->description == NULL ||
	    peer->description == NULL || self->number == 0 || peer->number == 0 ||
	    inet_pton(AF_INET, peer->description->address, &address) != 1)
		return;
	link = duty->link = msg_new(&pb__sync_link__descriptor);
	link->own_number = self->number;
	link->own_wireguard_port = cluster->wireguard_port ?: self->description->wireguard_port;
	link->peer_number = peer->number;
	link->peer_address = ntohl(address.s_addr);
	msg_set_str(&link->peer_key, peer->description->wireguard_key);
	link->peer_wireguard_port = cluster->wireguard_port ?: peer->description->wireguard_port;
	link->port = duty->group->sync->port;
	link->timeout_ms = (uint32_t)(TIMEOUT_PERIODS * cluster_heartbeat_ms(cluster));
}

static Pb__VolumeDuty *build_duty(const struct store *store, const Pb__VolumeGroup *g,
				  uint64_t node_id)
{
	const Pb__Node *source = store_node(store, group_sender_for(g, node_id));
	Pb__VolumeDuty *duty = msg_new(&pb__volume_duty__descriptor);
	uint64_t standby_id = group_sync(g)->standby_id;

	duty->group = msg_clone_of(Pb__VolumeGroup, g);
	if (source != NULL && source->description != NULL)
		duty->source_address = sw_asprintf("%s:%u", source->description->address,
						   source->description->peer_port);
	duty->backup_host = origin_of_cluster(store_cluster(store));
	add_target(store, node_id, duty);
	if (node_id == g->primary_id || node_id == standby_id)
		add_link(store, node_id, node_id == standby_id ? g->primary_id : standby_id, duty);
	if (node_id == standby_id ||
	    (g->state == PB__GROUP_STATE__GROUP_COPYING && node_id == group_target_id(g)))
		add_images(store, duty);
	return duty;
}

void duties_flush(struct agent_session *s, Pb__Assignments *m)
{
	struct ordered_map_iter it = ordered_map_begin(&s->dirty_duties);

	while (ordered_map_next(&it) != NULL) {
		const Pb__VolumeGroup *g = store_volume_group(s->owner->store, it.key.first);

		if (g != NULL && group_involves_node(g, s->node_id))
			msg_add(&m->duties, &m->n_duties,
				build_duty(s->owner->store, g, s->node_id));
		else
			append_id(&m->removed_duties, &m->n_removed_duties, it.key.first);
	}
	ordered_map_fini(&s->dirty_duties);
}
