#include "manager/control/backup/save_triggers.h"

#include "base/assert.h"
#include "base/str.h"
#include "proto/msg.h"

static bool has_cluster_changed(const Pb__Cluster *old, const Pb__Cluster *new)
{
	return old->spec_version != new->spec_version || old->ca_version != new->ca_version ||
	       old->former_ca.len != new->former_ca.len ||
	       old->format_version != new->format_version ||
	       (old->pause == NULL) != (new->pause == NULL) ||
	       !sw_streq(old->unlock_key, new->unlock_key);
}

static bool has_stack_changed(const Pb__Stack *old, const Pb__Stack *new)
{
	return old->generation != new->generation || old->removing != new->removing ||
	       old->digest.len != new->digest.len;
}

static const char *hostname_of(const Pb__Node *n)
{
	return n->description != NULL ? n->description->hostname : "";
}

/* A node joins without a name, and reports it a moment later. A save may fall between the two. */
static bool has_node_changed(const Pb__Node *old, const Pb__Node *new)
{
	return !sw_streq(hostname_of(old), hostname_of(new)) ||
	       !msg_equal(&old->spec->base, &new->spec->base);
}

bool save_is_triggered_by(const struct store_change *change)
{
	const void *old = change->old, *new = change->new;
	bool is_edit = old != NULL && new != NULL;

	SW_ASSERT(old != NULL || new != NULL);
	switch (change->kind) {
	case PB__KIND__KIND_SECRET:
	case PB__KIND__KIND_CONFIG:
	case PB__KIND__KIND_REGISTRY:
	case PB__KIND__KIND_JOIN_TOKEN:
		return true;
	case PB__KIND__KIND_OPERATOR:
		return !is_edit || !sw_streq(((const Pb__Operator *)old)->serial,
					     ((const Pb__Operator *)new)->serial);
	case PB__KIND__KIND_NODE:
		return !is_edit || has_node_changed(old, new);
	case PB__KIND__KIND_NEWER_IMAGE: /* the registry may delete the image that runs */
		return old == NULL;
	case PB__KIND__KIND_DATA_CHANGE: /* a `compose run` changes nothing else */
		return !is_edit;
	case PB__KIND__KIND_CLUSTER:
		return !is_edit || has_cluster_changed(old, new);
	case PB__KIND__KIND_STACK:
		return !is_edit || has_stack_changed(old, new);
	case PB__KIND__KIND_SERVICE:
		if (((const Pb__Service *)(new ?: old))->one_off)
			return false;
		return !is_edit || ((const Pb__Service *)old)->spec_version !=
					   ((const Pb__Service *)new)->spec_version;
	case PB__KIND__KIND_BACKUP_TARGET:
		return !is_edit || !msg_equal(&((const Pb__BackupTarget *)old)->spec->base,
					      &((const Pb__BackupTarget *)new)->spec->base);
	default:
		return false;
	}
}
