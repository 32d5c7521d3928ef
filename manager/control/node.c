/*
 * Updates and removes nodes, and hands out join tokens. Each ctl_tx_for_* function builds the
 * transaction for one RPC method.
 */
#include "manager/control/internal.h"

#include "base/buf.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/loose_data.h"
#include "manager/store/lone_keys.h"
#include "manager/volumes/row.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"

static size_t count_managers(const struct store *s)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *node = (const Pb__Node *)object;

		n += node->raft_id != 0 && node->spec->role == PB__NODE_ROLE__MANAGER;
	}
	return n;
}

static void warn_about_lone_keys(const struct store_tx *tx, Pb__IdReply *reply)
{
	char *text = lone_keys_describe(store_tx_get_store(tx), store_tx_now(tx));

	if (text != NULL)
		msg_add(&reply->warnings, &reply->n_warnings, text);
}

static int check_tasks_can_leave(const struct store *s, const Pb__Node *n, struct sw_error *err)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(s, n->id, &it)) != NULL;)
		if (loose_data_check_can_leave(s, t, err) != 0)
			return sw_wrap(err, "%s has not been drained", row_node_name(s, n->id));
	return 0;
}

int ctl_tx_for_node_update(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__NodeUpdateRequest *r = (const Pb__NodeUpdateRequest *)m;
	const struct store_object *object;
	const Pb__Node *old;
	Pb__Node *node;
	int rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_NODE, r->ref, &object, err);

	if (rc != 0)
		return rc;
	old = (const Pb__Node *)object;
	((Pb__IdReply *)reply)->id = old->id;
	if (r->spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no spec");
	if (!ctl_caller_has_seen_spec(r->version, old->spec_version, old->version))
		return sw_fail(err, SW_ECONFLICT,
			       "node %s has changed since it was read: read it again",
			       sw_id_format(old->id).text);
	if (r->spec->role == PB__NODE_ROLE__WORKER && old->raft_id != 0 &&
	    old->spec->role == PB__NODE_ROLE__MANAGER && count_managers(c->env.store) <= 1)
		return sw_fail(err, SW_EPRECOND,
			       "node %s is the last manager: promote another node first, and wait "
			       "until \"swarmctl node ls\" shows it as reachable",
			       store_object_name(PB__KIND__KIND_NODE, object));
	/*
	 * A node can't be promoted while it is still being demoted. The demotion is complete once
	 * the node has left the Raft group and has a worker's certificate. `spec->role` is the
	 * desired role, whereas `old->role` is the role in the certificate.
	 */
	if (r->spec->role == PB__NODE_ROLE__MANAGER && old->spec->role == PB__NODE_ROLE__WORKER &&
	    (old->raft_id != 0 || old->role == PB__NODE_ROLE__MANAGER))
		return sw_fail(err, SW_EUNAVAIL, "node %s is still being demoted%s",
			       store_object_name(PB__KIND__KIND_NODE, object),
			       old->state == PB__NODE_STATE__NODE_READY
				       ? ": try again in a moment"
				       : ", but it is down: start it first");
	if (msg_equal(&old->spec->base, &r->spec->base))
		return 0;
	bool begins_drain = r->spec->availability == PB__AVAILABILITY__DRAIN &&
			    old->spec->availability != PB__AVAILABILITY__DRAIN;

	if (begins_drain && check_tasks_can_leave(c->env.store, old, err) != 0)
		return err->code;
	if (r->spec->role == PB__NODE_ROLE__MANAGER && old->spec->role == PB__NODE_ROLE__WORKER)
		warn_about_lone_keys(tx, (Pb__IdReply *)reply);
	node = store_tx_edit(tx, PB__KIND__KIND_NODE, old->id);
	if (old->spec->availability != r->spec->availability)
		node->availability_changed_ms = store_tx_now(tx);
	msg_free(&node->spec->base);
	node->spec = msg_clone_of(Pb__NodeSpec, r->spec);
	node->spec_version = old->version + 1;
	return 0;
}

static void revoke_certificate(struct control *c, struct store_tx *tx, uint64_t node_id)
{
	const Pb__Cluster *cluster = store_cluster(c->env.store);
	Pb__Revocation *revocation = sw_new(Pb__Revocation);

	pb__revocation__init(revocation);
	revocation->id = ctl_new_id(c);
	msg_set_str(&revocation->subject, sw_id_format(node_id).text);
	revocation->expires_ms =
		store_tx_now(tx) +
		(int64_t)(cluster != NULL ? ctl_longest_cert_lifetime_ms(cluster) : 0);
	store_tx_create(tx, PB__KIND__KIND_REVOCATION, revocation);
}

static bool is_reported_empty(const Pb__Node *node, const char *name)
{
	const Pb__HeldData *item = held_data_find(node, name);

	return item != NULL && item->is_empty && !item->is_gone;
}

/*
 * A VolumeCopy record says that a node has data for a volume. This function deletes the records of
 * a node that is being removed, except for those of written data that a task needs: that task goes on
 * waiting. Unless `force` is set, the function fails if a service still uses any of the volumes.
 */
static int remove_volume_copies(struct control *c, struct store_tx *tx, const Pb__Node *node,
				bool force, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf volumes_in_use = SW_BUF_INIT(400);
	struct store_iter it = {0};
	int rc = 0;

	for (const struct store_object *object;
	     (object = store_next(c->env.store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)object;
		const Pb__VolumeGroup *g = store_volume_group(c->env.store, copy->group_id);
		bool used = false;

		if (!force && g != NULL && group_sync(g)->standby_id == node->id &&
		    !row_primary_can_serve(c->env.store, g))
			return sw_fail(err, SW_EPRECOND,
				       "node %s is the standby of %s, and may have its only copy: "
				       "bring one of the two nodes back, or use --force",
				       row_node_name(c->env.store, node->id), copy->name);
		if (copy->node_id != node->id)
			continue;
		for (size_t i = 0; !copy->unchanged && i < copy->n_users; i++)
			used |= tie_hold_of_copy(
					copy,
					tie_hold_at_risk(store_service(c->env.store,
								       copy->users[i]->service_id),
							 copy->users[i]->slot, copy->name)) ==
				HOLD_HARD;
		if (used)
			sw_buf_addf(&volumes_in_use, "%s%s (used by %s)",
				    volumes_in_use.len > 0 ? ", " : "", copy->name,
				    copy->last_user);
		/* Tasks go on waiting for data that a promotion or a restore can bring back. */
		if (g != NULL && (group_has_complete_mirror(g) || group_sync(g)->standby_id != 0 ||
				  group_backup(g)->instant_ms != 0))
			continue;
		bool is_awaited = used && copy_firmest_hold(tx, copy) == HOLD_HARD;

		if (!is_awaited || is_reported_empty(node, copy->name))
			store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, copy->id);
	}
	if (volumes_in_use.len > 0 && !force)
		rc = sw_fail(
			err, SW_EPRECOND,
			"node %s has volumes that are in use: %s. If you remove the node with "
			"--force, the services that mount them will wait until you adopt, promote "
			"or "
			"restore another copy, or give the data up with \"swarmctl volume forget\"",
			store_object_name(PB__KIND__KIND_NODE, (const struct store_object *)node),
			sw_buf_str(&volumes_in_use));
	return rc;
}

static int check_has_no_backups(const struct store *s, const Pb__Node *n, struct sw_error *err)
{
	const Pb__BackupTarget *t = ctl_next_repository_on(s, n->id, &(struct store_iter){0});

	if (t != NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"node %s has the backups of the target %s, in %.200s: give the target "
			"another place (swarmctl backup-target create --replace), or use --force",
			row_node_name(s, n->id), t->spec->name, t->spec->repository);
	return 0;
}

int ctl_tx_for_node_remove(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__NodeRemoveRequest *r = (const Pb__NodeRemoveRequest *)m;
	const struct store_object *object;
	const Pb__Node *node;
	int rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_NODE, r->ref, &object, err);

	if (rc != 0)
		return rc;
	node = (const Pb__Node *)object;
	((Pb__IdReply *)reply)->id = node->id;
	if (node->raft_id != 0 && node->spec->role == PB__NODE_ROLE__WORKER)
		return sw_fail(err, SW_EPRECOND,
			       "node %s is still being demoted: try again shortly",
			       store_object_name(PB__KIND__KIND_NODE, object));
	if (node->raft_id != 0)
		return sw_fail(err, SW_EPRECOND,
			       "node %s is a manager: demote it first (swarmctl node demote %s)",
			       store_object_name(PB__KIND__KIND_NODE, object), r->ref);
	/* These come first, or the advice to use --force would hide what that gives up. */
	rc = remove_volume_copies(c, tx, node, r->force, err);
	if (rc != 0 || (!r->force && (rc = check_has_no_backups(c->env.store, node, err)) != 0))
		return rc;
	bool is_retired = r->is_retired && node->spec->availability == PB__AVAILABILITY__DRAIN;

	if (node->state == PB__NODE_STATE__NODE_READY && !r->force && !is_retired)
		return sw_fail(
			err, SW_EPRECOND,
			"node %s is still up: make it leave the cluster, stop its agent, or use "
			"--force",
			store_object_name(PB__KIND__KIND_NODE, object));
	revoke_certificate(c, tx, node->id);
	store_tx_remove(tx, PB__KIND__KIND_NODE, node->id);
	return 0;
}

static const Pb__JoinToken *find_join_token(const struct store *s, Pb__NodeRole role)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_JOIN_TOKEN, &it)) != NULL;)
		if (((const Pb__JoinToken *)object)->role == role)
			return (const Pb__JoinToken *)object;
	return NULL;
}

void ctl_add_manager_addresses(struct control *c, char ***addresses, size_t *n_addresses)
{
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	size_t n_managers = c->env.list_managers(c->env.arg, managers, SW_COUNT(managers));

	for (size_t i = 0; i < n_managers; i++)
		msg_add_str(addresses, n_addresses, managers[i].address);
}

int ctl_tx_for_join_token_get(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__JoinTokenRequest *r = (const Pb__JoinTokenRequest *)m;
	const Pb__Cluster *cluster = store_cluster(c->env.store);
	const Pb__JoinToken *stored = find_join_token(c->env.store, r->role);
	Pb__JoinTokenReply *token_reply = (Pb__JoinTokenReply *)reply;
	sw_autofree char *ca_cert = NULL;
	sw_autofree char *secret = NULL;

	if (cluster == NULL || stored == NULL)
		return sw_fail(err, SW_EPRECOND, "the cluster has no join token yet");
	secret = sw_strdup(stored->secret);
	if (r->rotate) {
		Pb__JoinToken *edited = store_tx_edit(tx, PB__KIND__KIND_JOIN_TOKEN, stored->id);

		free(secret);
		secret = pki_token_new_secret();
		msg_set_str(&edited->secret, secret);
	}
	ca_cert = sw_strndup((const char *)cluster->ca_cert.data, cluster->ca_cert.len);
	sw_autofree char *token = pki_token_format(ca_cert, secret, err);
	if (token == NULL)
		return err != NULL ? err->code : SW_EINTERNAL;
	msg_set_str(&token_reply->token, token);
	ctl_add_manager_addresses(c, &token_reply->addresses, &token_reply->n_addresses);
	return 0;
}
