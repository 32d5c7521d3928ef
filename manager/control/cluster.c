/*
 * Implements the ClusterUpdate, ClusterResume and UnlockKeyGet methods, which deal with the cluster's
 * settings. Each ctl_tx_for_METHOD function builds the transaction for its method.
 */
#include "manager/control/internal.h"

#include "base/cidr.h"
#include "base/str.h"
#include "manager/control/route/entry_settings.h"
#include "manager/leader/pause.h"
#include "manager/store/events.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/monitor/webhook_body.h"
#include "proto/msg.h"
#include "proto/pki/keyfile.h"
#include "proto/pki/pki.h"
#include "proto/route/http_route.h"

#include <stdlib.h>

enum { MAX_ADDRESS_POOLS = 64, MAX_URL_LEN = 2048, MAX_WEBHOOK_EVENTS = 64 };

static int check_webhook(const Pb__Cluster *c, size_t index, struct sw_error *err)
{
	const Pb__Webhook *w = c->webhooks[index];
	int rc = 0;

	if (index >= CLUSTER_WEBHOOKS_MAX)
		return sw_fail(err, SW_EINVAL, "too many webhooks (%zu): the limit is %d",
			       c->n_webhooks, CLUSTER_WEBHOOKS_MAX);
	if (strlen(w->url) > MAX_URL_LEN)
		return sw_fail(err, SW_EINVAL, "the webhook's URL is longer than %d bytes",
			       MAX_URL_LEN);
	if ((sw_is_empty(sw_skip_prefix(w->url, "http://")) &&
	     sw_is_empty(sw_skip_prefix(w->url, "https://"))) ||
	    strpbrk(w->url, " \t\r\n") != NULL)
		return sw_fail(err, SW_EINVAL, "webhook \"%.200s\": expected an http or https URL",
			       w->url);
	if (cluster_find_webhook(c, w->url) != index)
		return sw_fail(err, SW_EINVAL, "webhook \"%.200s\" is listed twice", w->url);
	/* An empty list of events is valid: it selects all events. */
	if (w->n_events > MAX_WEBHOOK_EVENTS)
		return sw_fail(err, SW_EINVAL,
			       "too many events for one webhook (%zu): the limit is %d",
			       w->n_events, MAX_WEBHOOK_EVENTS);
	for (size_t i = 0; rc == 0 && i < w->n_events; i++)
		rc = events_validate_name(w->events[i], err);
	return rc != 0 ? rc : webhook_check_body(w, err);
}

static int check_settings(const Pb__Cluster *c, struct sw_error *err)
{
	int rc = cluster_check(c, err) ?: http_check_settings(c, err);

	for (size_t i = 0; rc == 0 && i < c->n_webhooks; i++)
		rc = check_webhook(c, i, err);
	if (rc != 0)
		return rc;
	if (c->n_address_pools == 0 || c->n_address_pools > MAX_ADDRESS_POOLS)
		return sw_fail(err, SW_EINVAL,
			       "invalid number of address pools (%zu): expected 1 to %d",
			       c->n_address_pools, MAX_ADDRESS_POOLS);
	return 0;
}

static bool has_same_pools(const Pb__Cluster *a, const Pb__Cluster *b)
{
	size_t i = 0;

	while (i < a->n_address_pools && i < b->n_address_pools &&
	       sw_streq(a->address_pools[i], b->address_pools[i]))
		i++;
	return i == a->n_address_pools && i == b->n_address_pools;
}

/* The result of the last check is the leader's to write. */
static void copy_image_check_settings(Pb__Cluster *to, const Pb__ImageCheck *from)
{
	if (to->image_check == NULL)
		to->image_check = msg_new(&pb__image_check__descriptor);
	to->image_check->is_off = from->is_off;
	to->image_check->is_requested = from->is_requested;
}

/*
 * Copies the fields that an operator may change. Existing networks keep their subnets, even if the
 * address pools change.
 */
static void copy_settings(Pb__Cluster *to, const Pb__Cluster *from)
{
	to->task_history_limit = from->task_history_limit;
	to->heartbeat_ms = from->heartbeat_ms;
	to->node_cert_lifetime_ms = from->node_cert_lifetime_ms;
	to->placement = from->placement;
	to->format_upgrade_on_hold = from->format_upgrade_on_hold;
	to->format_version = from->format_version;
	to->autolock = from->autolock;
	to->stops_unanswered = from->stops_unanswered;
	to->snapshot_interval = from->snapshot_interval ?: to->snapshot_interval;
	if (*from->written != 0)
		msg_set_str(&to->written, from->written);
	if (from->http != NULL) { /* an older client may have dropped them */
		msg_cleanup(&to->http);
		to->http = msg_clone(&from->http->base);
	}
	if (from->entry != NULL) { /* likewise */
		msg_cleanup(&to->entry);
		to->entry = msg_clone(&from->entry->base);
	}
	if (from->image_check != NULL) /* likewise */
		copy_image_check_settings(to, from->image_check);
	while (to->n_webhooks > 0)
		msg_free(&to->webhooks[--to->n_webhooks]->base);
	for (size_t i = 0; i < from->n_webhooks; i++)
		msg_add(&to->webhooks, &to->n_webhooks, msg_clone(&from->webhooks[i]->base));
	while (to->n_address_pools > 0)
		free(to->address_pools[--to->n_address_pools]);
	for (size_t i = 0; i < from->n_address_pools; i++)
		msg_add_str(&to->address_pools, &to->n_address_pools, from->address_pools[i]);
}

/* Returns the longest lifetime of any node certificate issued so far. */
uint64_t ctl_longest_cert_lifetime_ms(const Pb__Cluster *c)
{
	return c->longest_cert_lifetime_ms > c->node_cert_lifetime_ms ? c->longest_cert_lifetime_ms
								      : c->node_cert_lifetime_ms;
}

/*
 * Fails if the request changes a read-only field. Sets *ret_unchanged if `requested` is identical
 * to `old`.
 */
static int check_read_only_fields(const Pb__Cluster *old, const Pb__Cluster *requested,
				  bool *ret_unchanged, struct sw_error *err)
{
	Pb__Cluster *old_copy = (Pb__Cluster *)ctl_redacted_copy(PB__KIND__KIND_CLUSTER,
								 (const struct store_object *)old);
	bool only_settings_differ;

	if (requested->http == NULL)
		msg_free((ProtobufCMessage *)take_ptr(&old_copy->http));
	if (requested->entry == NULL)
		msg_free((ProtobufCMessage *)take_ptr(&old_copy->entry));
	if (requested->entry_state == NULL)
		msg_free((ProtobufCMessage *)take_ptr(&old_copy->entry_state));
	if (requested->image_check == NULL)
		msg_free((ProtobufCMessage *)take_ptr(&old_copy->image_check));
	if (requested->pause == NULL)
		msg_free((ProtobufCMessage *)take_ptr(&old_copy->pause));
	if (requested->n_held_stack_ids == 0)
		old_copy->n_held_stack_ids = 0;
	*ret_unchanged = msg_equal(&old_copy->base, &requested->base);
	copy_settings(old_copy, requested);
	only_settings_differ = msg_equal(&old_copy->base, &requested->base);
	msg_free(&old_copy->base);
	return only_settings_differ
		       ? 0
		       : sw_fail(err, SW_EINVAL,
				 "only the task history limit, heartbeat, certificate expiry, "
				 "placement strategy, address pools, format version, autolock, "
				 "webhooks and HTTP settings can be changed");
}

static void replace_or_clear_unlock_key(Pb__Cluster *c)
{
	char *key = keyfile_new_secret();

	msg_set_str(&c->unlock_key, c->autolock ? key : "");
	pki_free_secret(key);
}

int ctl_tx_for_cluster_update(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__Cluster *requested = ((const Pb__ClusterUpdateRequest *)m)->cluster;
	const Pb__Cluster *old = store_cluster(c->env.store);
	Pb__Cluster *edited;
	bool unchanged;
	int rc;

	if (old == NULL)
		return sw_fail(err, SW_EUNAVAIL, "the cluster is not initialized yet");
	((Pb__IdReply *)reply)->id = old->id;
	if (requested == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no cluster settings");
	if (requested->version != old->version)
		return sw_fail(err, SW_ECONFLICT,
			       "the cluster's settings have changed since they were read: read "
			       "them again");
	if (requested->format_version < old->format_version)
		return sw_fail(err, SW_EPRECOND, "the cluster can't go back to format version %s",
			       format_version_text(requested->format_version).text);
	if (requested->format_version != old->format_version &&
	    requested->format_version != old->next_format_version)
		return sw_fail(err, SW_EPRECOND,
			       "the cluster can't switch to format version %s now: "
			       "not all nodes support it",
			       format_version_text(requested->format_version).text);
	if ((rc = check_settings(requested, err)) != 0 ||
	    (rc = entry_settings_check(c->env.store, requested->entry, (Pb__IdReply *)reply,
				       err)) != 0 ||
	    (rc = check_read_only_fields(old, requested, &unchanged, err)) != 0)
		return rc;
	if (!has_same_pools(old, requested) &&
	    (rc = cidr_check_pools(requested->address_pools, requested->n_address_pools,
				   requested->subnet_size, err)) != 0)
		return rc;
	if (unchanged)
		return 0;
	edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, old->id);
	edited->spec_version = old->version + 1;
	edited->longest_cert_lifetime_ms = ctl_longest_cert_lifetime_ms(old);
	copy_settings(edited, requested);
	if (edited->autolock != old->autolock)
		replace_or_clear_unlock_key(edited);
	/* A new webhook gets no past events: all events up to now count as delivered. */
	for (size_t i = 0; i < edited->n_webhooks; i++)
		if (edited->webhooks[i]->delivered_index == 0)
			edited->webhooks[i]->delivered_index = store_applied_index(c->env.store);
	return 0;
}

int ctl_tx_for_cluster_resume(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	if (store_cluster(c->env.store) == NULL)
		return sw_fail(err, SW_EUNAVAIL, "the cluster is not initialized yet");
	return pause_resume(tx, (const Pb__ClusterResumeRequest *)m,
			    (Pb__ClusterResumeReply *)reply, err);
}

int ctl_tx_for_unlock_key_get(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__Cluster *cluster = store_cluster(c->env.store);

	if (cluster == NULL)
		return sw_fail(err, SW_EUNAVAIL, "the cluster is not initialized yet");
	if (!cluster->autolock)
		return sw_fail(err, SW_EPRECOND,
			       "no unlock key is set: "
			       "enable autolock with \"swarmctl update --autolock\"");
	if (((const Pb__UnlockKeyRequest *)m)->rotate)
		replace_or_clear_unlock_key(store_tx_edit(tx, PB__KIND__KIND_CLUSTER, cluster->id));
	cluster = store_tx_get(tx, PB__KIND__KIND_CLUSTER, cluster->id);
	msg_set_str(&((Pb__UnlockKeyReply *)reply)->key, cluster->unlock_key);
	return 0;
}
