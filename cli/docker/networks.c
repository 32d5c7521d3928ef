/*
 * The /networks endpoints. A manager shows all the cluster's networks; a worker shows only the ones
 * in use on that node.
 *
 * An await_* call starts an RPC and returns without a result. When the answer arrives, the handler
 * runs again from the top, and the same call then returns the answer (see request.h).
 */
#include "base/buf.h"
#include "base/id.h"
#include "cli/docker/find.h"
#include "cli/docker/view.h"
#include "proto/container.h"

enum { WARNING_MAX_BYTES = 8192 };

/* Returns the networks as a JSON object keyed by name. */
static json_t *networks_by_name(struct request *r)
{
	const Pb__InfoReply *host_info = await_host_info(r, /* with_description */ false);
	Pb__ContainersRequest req = PB__CONTAINERS_REQUEST__INIT;
	const Pb__ContainersReply *reply;
	struct object_list list = {0};
	json_t *networks;

	if (host_info == NULL)
		return NULL;
	req.after_id = UINT64_MAX; /* skips all containers; only the networks are needed */
	if ((reply = await_rpc(r, METHOD_Containers, &req)) == NULL)
		return NULL;
	if (host_info->in_cluster && host_info->role == PB__NODE_ROLE__MANAGER)
		list = await_list(r, PB__KIND__KIND_NETWORK, 0);
	else
		list = (struct object_list){(ProtobufCMessage **)reply->networks,
					    reply->n_networks};
	networks = docker_predefined_networks(host_info->in_cluster, reply->bridge);
	for (size_t i = 0; i < list.n_items; i++) {
		const Pb__Network *n = (const Pb__Network *)list.items[i];

		if (!n->retired) /* a retired network is awaiting removal */
			json_object_set_new(networks, n->spec->name,
					    docker_network_json(n, &r->json_context));
	}
	return networks;
}

/* Only a predefined network, such as "host" or "none", has an ID that equals its name. */
static bool is_predefined(const json_t *network)
{
	return sw_streq(json_text_at_path(network, "Id"), json_text_at_path(network, "Name"));
}

json_t *find_network(struct request *r)
{
	sw_autojson json_t *networks = networks_by_name(r);
	json_t *found = json_object_get(networks, r->name_from_url), *network;
	const char *name;
	unsigned n_matches = 0;

	if (!request_can_continue(r))
		return NULL;
	/* A full ID wins over a name, which wins over the beginning of an ID. */
	json_object_foreach (networks, name, network)
		if (sw_streq(json_text_at_path(network, "Id"), r->name_from_url))
			found = network;
	if (found != NULL)
		return json_incref(found);
	json_object_foreach (networks, name, network) {
		if (!is_predefined(network) &&
		    sw_skip_prefix(json_text_at_path(network, "Id"), r->name_from_url) != NULL &&
		    n_matches++ == 0)
			found = network;
	}
	if (n_matches == 0)
		sw_fail(&r->err, SW_ENOTFOUND, "network %s not found", r->name_from_url);
	else if (n_matches > 1)
		sw_fail(&r->err, SW_EINVAL,
			"network %s is ambiguous (%u matches found based on ID prefix)",
			r->name_from_url, n_matches);
	return n_matches == 1 ? json_incref(found) : NULL;
}

/* Returns an object whose keys are the IDs of the networks that services or containers are on. */
static json_t *used_network_ids(struct request *r)
{
	struct object_list services = await_is_manager(r) ? await_list(r, PB__KIND__KIND_SERVICE, 0)
							  : (struct object_list){0};
	json_t *ids = json_object();

	free(list_local_containers(
		r)); /* sets json_context.networks to those in use on this node */
	for (size_t i = 0; i < services.n_items; i++) {
		const Pb__TaskSpec *t = ((const Pb__Service *)services.items[i])->spec->task;

		for (size_t k = 0; t != NULL && k < t->n_networks; k++)
			json_object_set_new(ids, sw_id_format(t->networks[k]->network_id).text,
					    json_true());
	}
	for (size_t i = 0; i < r->json_context.networks.n_items; i++)
		json_object_set_new(
			ids,
			sw_id_format(((const Pb__Network *)r->json_context.networks.items[i])->id)
				.text,
			json_true());
	return ids;
}

void networks_list(struct request *r)
{
	sw_autojson json_t *networks = networks_by_name(r);
	sw_autojson json_t *used =
		filters_value(r->filters, "dangling", 0) != NULL ? used_network_ids(r) : NULL;
	json_t *list = json_array(), *network;
	const char *name;

	json_object_foreach (networks, name, network) {
		if (passes_field_filters(r, network) &&
		    filters_match_bool(
			    r->filters, "dangling",
			    !is_predefined(network) &&
				    json_object_get(used, json_text_at_path(network, "Id")) ==
					    NULL) &&
		    filters_match(r->filters, "type", FILTER_EQUAL,
				  is_predefined(network) ? "builtin" : "custom"))
			json_array_append(list, network);
	}
	reply_json(r, 200, list);
}

void networks_inspect(struct request *r)
{
	sw_autojson json_t *network = find_network(r);
	const char *scope = request_param(r, "scope");
	/* Docker's swarm has networks with these names too, and its CLI asks for them by scope. */
	bool is_in_both_scopes =
		sw_streq(r->name_from_url, "host") || sw_streq(r->name_from_url, "bridge");

	if (network != NULL && *scope != 0 && !is_in_both_scopes &&
	    !sw_streq(scope, json_text_at_path(network, "Scope")))
		sw_fail(&r->err, SW_ENOTFOUND, "network %s not found", r->name_from_url);
	sw_auto(container_list) struct container_list containers = list_visible_containers(r);

	for (size_t i = 0; request_can_continue(r) && containers.items[i] != NULL; i++)
		docker_network_add_container(network, containers.items[i], &r->json_context);
	reply_json(r, 200, take_ptr(&network));
}

void networks_create(struct request *r)
{
	sw_automsg Pb__NetworkCreateRequest *req = msg_new(&pb__network_create_request__descriptor);
	sw_autojson json_t *predefined = docker_predefined_networks(/* in_cluster */ true, NULL);
	const Pb__IdReply *reply;

	req->spec = msg_new(&pb__network_spec__descriptor);
	if (docker_parse_object_spec(r->body, &req->spec->base, &r->err) == 0 &&
	    json_object_get(predefined, req->spec->name) != NULL)
		sw_fail(&r->err, SW_EDENIED, "%s is a pre-defined network and cannot be created",
			req->spec->name);
	if ((reply = await_rpc(r, METHOD_NetworkCreate, req)) == NULL)
		return;
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(WARNING_MAX_BYTES);
	sw_autojson json_t *warnings = json_array();

	docker_warn_about_network(r->body, req->spec, warnings);
	for (size_t i = 0; i < json_array_size(warnings); i++)
		sw_buf_addf(&text, "%s%s", i > 0 ? "; " : "",
			    json_string_value(json_array_get(warnings, i)));
	reply_json(r, 201,
		   json_pack("{ssso}", "Id", sw_id_format(reply->id).text, "Warning",
			     sanitized_json_string(sw_buf_str(&text))));
}

void networks_remove(struct request *r)
{
	sw_autojson json_t *network = find_network(r);

	if (network != NULL && is_predefined(network))
		sw_fail(&r->err, SW_EDENIED, "%s is a pre-defined network and cannot be removed",
			r->name_from_url);
	await_rpc_for_object(r, METHOD_NetworkRemove, json_text_at_path(network, "Id"));
	/* Docker's clients look for this status and these words. */
	if (r->err.code == SW_EPRECOND && sw_streq(json_text_at_path(network, "Scope"), "local")) {
		sw_wrap(&r->err, "network %s has active endpoints", r->name_from_url);
		r->err.code = SW_EDENIED;
	}
	reply_empty(r, 204);
}

static json_t *prune_network(struct request *r, const char *id, json_t *name)
{
	bool is_removed = await_rpc_for_object(r, METHOD_NetworkRemove, id) != NULL;

	request_ignore_error(r, SW_EPRECOND);
	request_ignore_error(r, SW_ENOTFOUND);
	return is_removed ? json_incref(name) : NULL;
}

/*
 * Tries to remove every network that matches the filters. A network that is in use is skipped,
 * because the managers refuse to remove it.
 */
void networks_prune(struct request *r)
{
	int64_t cutoff_ms = prune_cutoff_ms(r);
	struct object_list networks = await_is_manager(r) ? await_list(r, PB__KIND__KIND_NETWORK, 0)
							  : (struct object_list){0};
	sw_autojson json_t *names_by_id = json_object();
	json_t *deleted = json_array(), *removed, *name;
	const char *id;

	for (size_t i = 0; i < networks.n_items; i++) {
		const Pb__Network *n = (const Pb__Network *)networks.items[i];
		sw_autojson json_t *network = docker_network_json(n, &r->json_context);

		if (!n->retired && n->created_ms < cutoff_ms && passes_field_filters(r, network))
			json_object_set_new(names_by_id, sw_id_format(n->id).text,
					    json_string(n->spec->name));
	}
	removed = await_each(r, names_by_id, prune_network);
	json_object_foreach (removed, id, name)
		json_array_append(deleted, name);
	reply_json(r, 200, json_pack("{so}", "NetworksDeleted", deleted));
}
