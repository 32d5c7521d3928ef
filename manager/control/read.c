/*
 * Implements the ClusterGet and List methods. Secret data and keys are redacted from the objects in
 * the replies.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/operator/visible.h"
#include "manager/leader/upgrade.h"
#include "manager/store/selection.h"
#include "proto/container.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <stdio.h>
#include <string.h>

enum { PAGE_BYTES = 256 * 1024 };

static void fail_call(struct rpc_stream *s, const struct sw_error *err)
{
	rpc_stream_finish(s, err);
}

/* ---- redacting secrets ---- */

static void wipe_bytes(ProtobufCBinaryData *bytes)
{
	if (bytes->data != NULL)
		explicit_bzero(bytes->data, bytes->len);
	free(bytes->data);
	*bytes = (ProtobufCBinaryData){0};
}

static void wipe_credentials(Pb__BackupTargetSpec *spec)
{
	msg_set_str(&spec->password, "");
	msg_set_str(&spec->ssh_key, "");
	while (spec->n_env > 0)
		free(spec->env[--spec->n_env]);
}

static void wipe_password_hashes(const Pb__HttpSite *site)
{
	for (size_t i = 0; i < site->n_rules; i++)
		for (size_t k = 0; k < site->rules[i]->n_users; k++)
			*strchrnul(site->rules[i]->users[k], ':') = 0;
}

struct store_object *ctl_redacted_copy(Pb__Kind kind, const struct store_object *object)
{
	struct store_object *copy = msg_clone(&object->base);

	switch (kind) {
	case PB__KIND__KIND_SECRET:
		wipe_bytes(&((Pb__Secret *)copy)->spec->data);
		break;
	case PB__KIND__KIND_PROJECT:
		wipe_bytes(&((Pb__Project *)copy)->key);
		break;
	case PB__KIND__KIND_CERTIFICATE:
		wipe_bytes(&((Pb__Certificate *)copy)->key);
		break;
	case PB__KIND__KIND_HTTP_ACCOUNT:
		wipe_bytes(&((Pb__HttpAccount *)copy)->key);
		wipe_bytes(&((Pb__HttpAccount *)copy)->ca_key);
		break;
	case PB__KIND__KIND_HTTP_SITE:
		wipe_password_hashes((Pb__HttpSite *)copy);
		break;
	case PB__KIND__KIND_REGISTRY:
		msg_set_str(&((Pb__Registry *)copy)->spec->auth, "");
		break;
	case PB__KIND__KIND_BACKUP_TARGET:
		wipe_credentials(((Pb__BackupTarget *)copy)->spec);
		break;
	case PB__KIND__KIND_CLUSTER:
		wipe_bytes(&((Pb__Cluster *)copy)->ca_key);
		msg_set_str(&((Pb__Cluster *)copy)->unlock_key, "");
		break;
	case PB__KIND__KIND_JOIN_TOKEN:
		msg_set_str(&((Pb__JoinToken *)copy)->secret, "");
		break;
	default:
		break;
	}
	return copy;
}

/* ---- ClusterGet ---- */

/*
 * Finds the nodes that run an older release than the others, and adds them to the reply. Releases
 * are compared by the newest format version that they support.
 */
static void add_outdated_nodes(const struct store *store, Pb__ClusterReply *reply)
{
	struct store_iter it = {0};
	uint32_t newest_format = upgrade_get_newest_node_format(store);

	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)object;
		sw_autofree char *text = NULL;

		if (n->description == NULL || format_version_of_node(n) >= newest_format)
			continue;
		text = sw_asprintf("%s (%s%s)", n->description->hostname, n->description->version,
				   format_version_of_node(n) < n->description->format_version
					   ? "; its manager process has not restarted yet"
					   : "");
		msg_add_str(&reply->outdated_nodes, &reply->n_outdated_nodes, text);
	}
}

void ctl_on_cluster_get(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	const struct rights rights = rights_of_call(c->env.store, s);
	Pb__ClusterReply reply = PB__CLUSTER_REPLY__INIT;
	const Pb__Cluster *cluster = store_cluster(c->env.store);
	Pb__ManagerStatus statuses[CLUSTER_MANAGERS_MAX], *managers[CLUSTER_MANAGERS_MAX];
	struct store_object *copy;
	struct sw_error err;

	(void)m;
	if (cluster == NULL) {
		sw_fail(&err, SW_EPRECOND, "the cluster is not initialized yet");
		fail_call(s, &err);
		return;
	}
	copy = visible_copy(&rights, PB__KIND__KIND_CLUSTER, (const struct store_object *)cluster);
	reply.cluster = (Pb__Cluster *)copy;
	reply.self_id = c->env.self_node_id;
	reply.n_managers = c->env.list_managers(c->env.arg, statuses, SW_COUNT(statuses));
	reply.managers = managers;
	for (size_t i = 0; i < reply.n_managers; i++) {
		managers[i] = &statuses[i];
		if (statuses[i].leader)
			reply.leader_id = statuses[i].node_id;
	}
	add_outdated_nodes(c->env.store, &reply);
	rpc_stream_reply(s, &reply.base);
	for (size_t i = 0; i < reply.n_outdated_nodes; i++)
		free(reply.outdated_nodes[i]);
	free(reply.outdated_nodes);
	msg_free(&copy->base);
}

/* ---- List ---- */

/* The state of a List call. The reply is streamed in pages. */
struct list_call {
	struct control *control;
	struct rpc_stream *stream;
	Pb__ListRequest *request;
	uint64_t last_id;   /* ID of the last object sent */
	bool is_first_page; /* the first page is sent even if it is empty */
	bool done;          /* the last object has been reached */
};

/* Whether the IDs stored in the object itself match the request's filters. */
static bool matches_own_fields(const Pb__ListRequest *r, const struct store_object *object)
{
	uint64_t stack_id = 0, service_id = 0, node_id = 0;

	switch (r->kind) {
	case PB__KIND__KIND_SERVICE:
		stack_id = ((const Pb__Service *)object)->stack_id;
		service_id = object->id;
		break;
	case PB__KIND__KIND_TASK:
		if (r->first_task_id != 0 &&
		    r->first_task_id != container_first_task_id((const Pb__Task *)object))
			return false;
		service_id = ((const Pb__Task *)object)->service_id;
		node_id = ((const Pb__Task *)object)->node_id;
		break;
	case PB__KIND__KIND_REVISION:
		service_id = ((const Pb__Revision *)object)->service_id;
		break;
	case PB__KIND__KIND_STACK_GENERATION:
		stack_id = ((const Pb__StackGeneration *)object)->stack_id;
		break;
	case PB__KIND__KIND_NETWORK:
		stack_id = ((const Pb__Network *)object)->stack_id;
		break;
	case PB__KIND__KIND_SECRET:
		stack_id = ((const Pb__Secret *)object)->stack_id;
		break;
	case PB__KIND__KIND_CONFIG:
		stack_id = ((const Pb__Config *)object)->stack_id;
		break;
	case PB__KIND__KIND_VOLUME:
		stack_id = ((const Pb__Volume *)object)->stack_id;
		break;
	default:
		break;
	}
	return (r->service_id == 0 || r->service_id == service_id) &&
	       (r->node_id == 0 || r->node_id == node_id) &&
	       (r->stack_id == 0 || r->stack_id == stack_id);
}

/*
 * Whether the object matches the request's filters. A task has no stack ID of its own, so its
 * service's stack ID is used.
 */
static bool matches_filters(const struct store *store, const Pb__ListRequest *r,
			    const struct store_object *object)
{
	const Pb__Service *service;

	if (r->stack_id == 0 || r->kind != PB__KIND__KIND_TASK)
		return matches_own_fields(r, object);
	service = store_service(store, ((const Pb__Task *)object)->service_id);
	Pb__ListRequest without_stack = *r;
	without_stack.stack_id = 0;
	return service != NULL && service->stack_id == r->stack_id &&
	       matches_own_fields(&without_stack, object);
}

static void fill_page(struct list_call *l, Pb__ListReply *page)
{
	const struct rights rights = rights_of_call(l->control->env.store, l->stream);
	sw_auto(selection) struct selection selection = {
		.store = l->control->env.store,
		.kind = l->request->kind,
		.stack_id = l->request->stack_id,
		.service_id = l->request->service_id,
		.node_id = l->request->node_id,
		.iter.after_id = l->last_id,
	};
	size_t n_bytes = 0;

	for (const struct store_object *object; n_bytes < PAGE_BYTES;) {
		object = selection_next(&selection);
		if (object == NULL) {
			l->done = true;
			return;
		}
		if (!matches_filters(l->control->env.store, l->request, object) ||
		    !visible_to(&rights, l->request->kind, object))
			continue;
		struct store_object *copy = visible_copy(&rights, l->request->kind, object);
		ProtobufCBinaryData packed = {0};

		if (!l->request->port_ranges)
			ports_expand_all(&copy->base);
		packed.len = msg_pack(&copy->base, &packed.data);
		msg_free(&copy->base);
		page->objects =
			sw_realloc(page->objects, (page->n_objects + 1) * sizeof *page->objects);
		page->objects[page->n_objects++] = packed;
		n_bytes += packed.len;
		l->last_id = object->id;
	}
}

static void list_free(struct list_call *l)
{
	msg_free(&l->request->base);
	free(l);
}

static void list_send_pages(struct list_call *l)
{
	for (bool sent = true; sent && (!l->done || l->is_first_page);) {
		Pb__ListReply page = PB__LIST_REPLY__INIT;
		uint64_t last_id_before_page = l->last_id;

		fill_page(l, &page);
		page.index = store_applied_index(l->control->env.store);
		if (page.n_objects > 0 || l->is_first_page)
			sent = rpc_stream_send(l->stream, &page.base);
		for (size_t i = 0; i < page.n_objects; i++)
			free(page.objects[i].data);
		free(page.objects);
		if (!sent) {
			l->last_id = last_id_before_page;
			l->done = false;
			return;
		}
		l->is_first_page = false;
	}
	rpc_stream_finish(l->stream, NULL);
}

static void list_on_writable(struct rpc_stream *s, void *arg)
{
	(void)s;
	list_send_pages(arg);
}

static void list_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	list_free(arg);
}

static const struct rpc_stream_ops list_ops = {.on_writable = list_on_writable,
					       .on_end = list_on_end};

/* Replies with a list that contains only the object named by r->ref. */
static void reply_with_object(struct control *c, struct rpc_stream *s, const Pb__ListRequest *r)
{
	const struct rights rights = rights_of_call(c->env.store, s);
	const struct store_object *object;
	struct sw_error err = {0};
	Pb__ListReply page = PB__LIST_REPLY__INIT;
	ProtobufCBinaryData packed = {0};
	struct store_object *copy;

	if (visible_find(&rights, r->kind, r->ref, &object, &err) != 0) {
		fail_call(s, &err);
		return;
	}
	copy = visible_copy(&rights, r->kind, object);
	if (!r->port_ranges)
		ports_expand_all(&copy->base);
	packed.len = msg_pack(&copy->base, &packed.data);
	msg_free(&copy->base);
	page.objects = &packed;
	page.n_objects = 1;
	page.index = store_applied_index(c->env.store);
	if (rpc_stream_send(s, &page.base))
		rpc_stream_finish(s, NULL);
	else
		rpc_stream_cancel(s);
	free(packed.data);
}

void ctl_on_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ListRequest *r = (const Pb__ListRequest *)m;
	struct sw_error err;
	struct list_call *l;

	if (r->kind <= 0 || r->kind >= STORE_KIND_COUNT) {
		sw_fail(&err, SW_EINVAL, "no such kind of object: %d", r->kind);
		fail_call(s, &err);
		return;
	}
	if (r->ref[0] != 0) {
		reply_with_object(arg, s, r);
		return;
	}
	l = sw_new(struct list_call);
	l->control = arg;
	l->stream = s;
	l->request = msg_clone_of(Pb__ListRequest, r);
	l->is_first_page = true;
	rpc_stream_set_ops(s, &list_ops, l);
	list_send_pages(l);
}
