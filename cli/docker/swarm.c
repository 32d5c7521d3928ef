/*
 * The /swarm endpoints: create, join, leave or unlock a cluster, and change its settings. Docker
 * calls a cluster a "swarm".
 *
 * A handler may run several times. The first time it reaches an await_* call, the call only starts
 * an RPC. When the answer arrives, the handler runs again from the top, and the same call returns
 * the answer (see request.h).
 */
#include "base/buf.h"
#include "base/id.h"
#include "cli/docker/find.h"
#include "proto/cluster.h"
#include "proto/enum_names.h"

enum { MEMBERSHIP_TIMEOUT_MS = 120000 }; /* for creating, joining or leaving a cluster */

/*
 * Returns the join token for `role`. Returns "" on the read-only socket, whose clients must not see
 * join tokens.
 */
static const char *await_join_token(struct request *r, Pb__NodeRole role, bool rotate)
{
	Pb__JoinTokenRequest req = PB__JOIN_TOKEN_REQUEST__INIT;
	const Pb__JoinTokenReply *reply;

	req.role = role;
	req.rotate = rotate;
	reply = r->read_only ? NULL : await_rpc(r, METHOD_JoinTokenGet, &req);
	return reply != NULL ? reply->token : "";
}

void swarm_inspect(struct request *r)
{
	const Pb__ClusterReply *c = await_cluster(r);
	const char *worker_token = await_join_token(r, PB__NODE_ROLE__WORKER, /* rotate */ false);
	const char *manager_token = await_join_token(r, PB__NODE_ROLE__MANAGER, /* rotate */ false);
	json_t *j;

	if (!request_can_continue(r))
		return;
	j = docker_cluster_json(c->cluster, &r->json_context);
	set_json_at_path(j, "JoinTokens",
			 json_pack("{ssss}", "Worker", worker_token, "Manager", manager_token));
	reply_json(r, 200, j);
}

static const char *await_unlock_key(struct request *r, bool rotate)
{
	Pb__UnlockKeyRequest req = PB__UNLOCK_KEY_REQUEST__INIT;
	const Pb__UnlockKeyReply *reply;

	req.rotate = rotate;
	reply = await_rpc(r, METHOD_UnlockKeyGet, &req);
	return reply != NULL ? reply->key : "";
}

void swarm_get_unlock_key(struct request *r)
{
	const Pb__ClusterReply *c = await_cluster(r);
	const char *key =
		c != NULL && c->cluster->autolock ? await_unlock_key(r, /* rotate */ false) : "";

	if (request_can_continue(r))
		reply_json(r, 200, json_pack("{ss}", "UnlockKey", key));
}

void swarm_unlock(struct request *r)
{
	Pb__UnlockRequest req = PB__UNLOCK_REQUEST__INIT;

	req.key = (char *)(json_string_value(json_at_path(r->body, "UnlockKey")) ?: "");
	await_rpc(r, METHOD_ClusterUnlock, &req);
	reply_empty(r, 200);
}

/*
 * Updates the cluster's settings from Docker's `spec`. `stored` is the current cluster object, and
 * must be the result of the handler's most recent await_* call.
 *
 * If somebody else has changed the cluster in the meantime, this function frees `stored` and
 * arranges a retry: on its next run, the handler reads the cluster again.
 */
static void change_settings(struct request *r, const json_t *spec, const Pb__Cluster *stored)
{
	sw_automsg Pb__ClusterUpdateRequest *req = msg_new(&pb__cluster_update_request__descriptor);

	req->cluster = msg_clone(&stored->base);
	if (!request_can_continue(r) || docker_parse_cluster_spec(spec, req->cluster, &r->err) != 0)
		return;
	if (request_bool_param(r, "rotateManagerUnlockKey") && !req->cluster->autolock)
		sw_fail(&r->err, SW_EPRECOND,
			"no unlock key is set: "
			"enable autolock with \"docker swarm update --autolock\"");
	if (!msg_equal(&req->cluster->base, &stored->base))
		await_rpc(r, METHOD_ClusterUpdate, req);
	if (request_ignore_error(r, SW_ECONFLICT)) {
		request_discard_last_answer(r);
		request_poll_for(r, "other changes to the swarm to finish");
	}
}

void swarm_update(struct request *r)
{
	uint64_t version = request_get_object_version(r);
	const Pb__ClusterReply *current = await_cluster(r);
	Pb__Empty empty = PB__EMPTY__INIT;

	if (current == NULL)
		return;
	/*
	 * `version` is the version of the cluster object that the client last read. It need not be
	 * the latest, but it must not be older than the last change to the settings
	 * (`spec_version`).
	 */
	if (version != current->cluster->version &&
	    (version < current->cluster->spec_version || version > current->cluster->version))
		sw_fail(&r->err, SW_ECONFLICT,
			"the swarm's settings have changed since they were read");
	sw_autojson json_t *shown = docker_cluster_json(current->cluster, &r->json_context),
			   *spec = json_deep_copy(r->body);
	/* Unless a client has chosen a value at the start, this counts the rotations so far. */
	bool rotates_ca = json_integer_value(json_at_path(spec, "CAConfig.ForceRotate")) >
			  json_integer_value(json_at_path(shown, "Spec.CAConfig.ForceRotate"));

	json_object_del(json_at_path(spec, "CAConfig"), "ForceRotate");
	change_settings(r, spec, current->cluster);
	if (!request_can_continue(r)) /* after a conflict, `current` has been freed */
		return;
	if (request_bool_param(r, "rotateWorkerToken"))
		await_join_token(r, PB__NODE_ROLE__WORKER, /* rotate */ true);
	if (request_bool_param(r, "rotateManagerToken"))
		await_join_token(r, PB__NODE_ROLE__MANAGER, /* rotate */ true);
	if (request_bool_param(r, "rotateManagerUnlockKey"))
		await_unlock_key(r, /* rotate */ true);
	if (rotates_ca)
		await_rpc(r, METHOD_CaRotate, &empty);
	reply_empty(r, 200);
}

/*
 * Clients send Docker's default listen address unless the user chose another. We treat the default
 * as unset, so that the agent can pick a different port if a Docker daemon is already using 2377.
 */
static void clear_default_listen_address(char **listen)
{
	if (sw_streq(*listen, "0.0.0.0:2377"))
		msg_set_str(listen, "");
}

/* Fails the request if the agent finds a problem that makes this host unfit for a cluster. */
static void check_host(struct request *r, const Pb__HostCheckRequest *req)
{
	const Pb__HostCheckReply *reply = await_rpc(r, METHOD_HostCheck, req);

	for (size_t i = 0; request_can_continue(r) && i < reply->n_findings; i++)
		if (reply->findings[i]->verdict == PB__HOST_VERDICT__HOST_ERROR)
			sw_fail(&r->err, SW_EPRECOND, "%s: %s (see \"swarmctl host check\")",
				reply->findings[i]->item, reply->findings[i]->text);
}

static void require_not_in_cluster(struct request *r)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ false);

	if (host != NULL && host->in_cluster)
		sw_fail(&r->err, SW_EUNAVAIL,
			"This node is already part of a swarm. "
			"Use \"docker swarm leave\" to leave this swarm and join another one.");
}

static int check_data_path(const json_t *j, void *message, struct sw_error *err)
{
	const char *address = json_text_at_path(j, "DataPathAddr");
	const char *rest = sw_skip_prefix(json_text_at_path(j, "AdvertiseAddr"), address);

	(void)message;
	if (*address == 0 || (rest != NULL && (*rest == 0 || *rest == ':')))
		return 0;
	return sw_fail(err, SW_EUNSUPP,
		       "DataPathAddr: not supported: overlay networks use the advertised address");
}

static const struct map_row init_request_rows[] = {
	{"AdvertiseAddr", "advertise"},
	{"ListenAddr", "listen"},
	{"DefaultAddrPool", "address_pools"},
	{"SubnetSize", "subnet_size"},
	{"DataPathPort", "vxlan_port"},
	{"Availability", "availability", .enum_names = docker_availability_names},
	{"ForceNewCluster", .unsupported_hint = "use \"swarmctl cluster recover\""},
	{0},
};
static const struct map init_request_map = {init_request_rows, .read = check_data_path};

/*
 * Validates the settings before the cluster is created. They can't be applied until the cluster
 * exists, and by then it is too late to refuse the request.
 */
static int check_settings(const json_t *spec, struct sw_error *err)
{
	sw_automsg Pb__Cluster *c = msg_new(&pb__cluster__descriptor);

	cluster_set_defaults(c);
	return docker_parse_cluster_spec(spec, c, err) != 0 ? err->code : cluster_check(c, err);
}

void swarm_init(struct request *r)
{
	sw_automsg Pb__InitRequest *req = msg_new(&pb__init_request__descriptor);
	sw_autojson json_t *spec = json_deep_copy(json_at_path(r->body, "Spec")) ?: json_object();
	Pb__HostCheckRequest check_req = PB__HOST_CHECK_REQUEST__INIT;
	const Pb__ClusterReply *current;
	const Pb__InitReply *reply;

	if (is_set_at_path(r->body, "AutoLockManagers"))
		set_json_at_path(spec, "EncryptionConfig.AutoLockManagers", json_true());
	if (map_from_json(&init_request_map, r->body, req, &r->err) != 0 ||
	    check_settings(spec, &r->err) != 0)
		return;
	clear_default_listen_address(&req->listen);
	check_req.advertise = req->advertise;
	check_req.listen = req->listen;
	check_req.address_pools = req->address_pools;
	check_req.n_address_pools = req->n_address_pools;
	check_req.vxlan_port = req->vxlan_port;
	require_not_in_cluster(r);
	check_host(r, &check_req);
	reply = await_rpc_with_timeout(r, METHOD_ClusterInit, req, MEMBERSHIP_TIMEOUT_MS);
	if ((current = await_cluster(r)) == NULL)
		return;
	change_settings(r, spec, current->cluster);
	/* Docker's CLI prints the manager's address, and a container can be created once the node is ready. */
	const Pb__Node *n = await_object(r, PB__KIND__KIND_NODE, sw_id_format(reply->node_id).text);

	if (n != NULL && (*n->manager_address == 0 || n->state != PB__NODE_STATE__NODE_READY))
		request_poll_for(r, "the manager to start");
	reply_json(r, 200, json_string(sw_id_format(reply->node_id).text));
}

static const struct map_row join_request_rows[] = {
	{"AdvertiseAddr", "advertise"},
	{"ListenAddr", "listen"},
	{"RemoteAddrs", "managers"},
	{"JoinToken", "token"},
	{0},
};
static const struct map join_request_map = {join_request_rows, .read = check_data_path};

void swarm_join(struct request *r)
{
	sw_automsg Pb__JoinRequest *req = msg_new(&pb__join_request__descriptor);
	Pb__HostCheckRequest check_req = PB__HOST_CHECK_REQUEST__INIT;

	if (map_from_json(&join_request_map, r->body, req, &r->err) != 0)
		return;
	if (is_set_at_path(r->body, "Availability") &&
	    !sw_streq(json_text_at_path(r->body, "Availability"), "active"))
		sw_fail(&r->err, SW_EUNSUPP,
			"a node always joins with availability \"active\": "
			"change it afterward with \"docker node update --availability\"");
	clear_default_listen_address(&req->listen);
	check_req.advertise = req->advertise;
	check_req.listen = req->listen;
	check_req.managers = req->managers;
	check_req.n_managers = req->n_managers;
	require_not_in_cluster(r);
	check_host(r, &check_req);
	await_rpc_with_timeout(r, METHOD_ClusterJoin, req, MEMBERSHIP_TIMEOUT_MS);
	reply_empty(r, 200);
}

/* The reply to a forced leave has no room for a message, so the refusal names the containers. */
static void add_containers_to_refusal(struct request *r)
{
	enum { NAMES_MAX_BYTES = 150 };
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(NAMES_MAX_BYTES);
	const struct sw_error refusal = r->err;
	size_t n = 0;

	r->err.code = 0;
	sw_autofree const Pb__Container **containers = list_local_containers(r);

	for (size_t i = 0; containers[i] != NULL; i++)
		if (containers[i]->revision->task->standalone != NULL)
			sw_buf_addf(&names, "%s%s", n++ > 0 ? ", " : "",
				    containers[i]->revision->task->standalone->name);
	r->err = refusal;
	if (n > 0)
		sw_fail(&r->err, refusal.code, "%s Leaving removes %zu container%s: %s%s",
			refusal.msg, n, n > 1 ? "s" : "", sw_buf_str(&names),
			names.overflow ? ", ..." : "");
}

void swarm_leave(struct request *r)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ false);
	Pb__LeaveRequest req = PB__LEAVE_REQUEST__INIT;

	req.force = request_bool_param(r, "force");
	if (host != NULL && sw_streq(docker_local_node_state(host), "inactive"))
		sw_fail(&r->err, SW_EUNAVAIL, "This node is not part of a swarm");
	else if (host != NULL && host->role == PB__NODE_ROLE__MANAGER && !req.force)
		sw_fail(&r->err, SW_EUNAVAIL,
			"You are attempting to leave the swarm on a node "
			"that is participating as a manager. Demote it first. "
			"Removing the last manager erases all current state of the swarm. "
			"Use `--force` to ignore this message.");
	if (host != NULL && host->in_cluster && r->err.code != 0)
		add_containers_to_refusal(r);
	await_rpc_with_timeout(r, METHOD_ClusterLeave, &req, MEMBERSHIP_TIMEOUT_MS);
	reply_empty(r, 200);
}
