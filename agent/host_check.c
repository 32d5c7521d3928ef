/*
 * Checks whether this host is fit to be a node. First reads facts about the host on another thread,
 * then tests the connection to each manager, and finally replies with the findings.
 */
#include "agent/host_check.h"

#include "agent/host/facts.h"
#include "agent/join.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/ca.pb-c.h"
#include "proto/msg.h"

enum {
	CALL_TIMEOUT_MS = 3000,
	PADDING_BYTES = 4096 /* enough to make a request fill a full-size packet */
};

struct host_check {
	const struct host_check_env *env;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	Pb__HostCheckRequest *request;
	uint32_t proxy_ports[2];
	struct host_facts facts;
	struct sw_job job;
	char **managers;      /* addresses of the managers to contact */
	size_t manager_index; /* index of the manager being contacted */
	struct rpc_tls *tls;
	struct rpc_channel *channel;
};

static void host_check_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct host_check *)arg)->stream = NULL;
}

static void host_check_finish(struct host_check *check)
{
	Pb__HostCheckReply *reply = sw_new(Pb__HostCheckReply);

	pb__host_check_reply__init(reply);
	host_evaluate_facts(&check->facts, reply);
	if (check->stream != NULL) {
		rpc_stream_set_ops(check->stream, NULL, NULL);
		rpc_stream_reply(check->stream, &reply->base);
	}
	msg_free(&reply->base);
	msg_free(&check->request->base);
	host_facts_fini(&check->facts);
	rpc_tls_unref(check->tls);
	sw_strv_free(check->managers);
	free(check);
}

static void contact_next_manager(struct host_check *check);

/*
 * Handles the result of the second call to a manager, which is made only if the first succeeded.
 * The second call carries padding, to test whether full-size packets get through in both
 * directions.
 */
static void host_check_on_padded_reply(const ProtobufCMessage *reply, const struct sw_error *status,
				       void *arg)
{
	struct host_check *check = arg;

	(void)status;
	check->facts.managers[check->facts.n_managers - 1].drops_large_packets = reply == NULL;
	rpc_channel_close(take_ptr(&check->channel), NULL, NULL);
	contact_next_manager(check);
}

/*
 * Handles the result of the first call to a manager. The call asks for the root certificate, but
 * its purpose is to test the connection and to compare clocks.
 */
static void host_check_on_first_reply(const ProtobufCMessage *reply, const struct sw_error *status,
				      void *arg)
{
	struct host_check *check = arg;
	struct host_manager_probe *probe = &check->facts.managers[check->facts.n_managers++];
	static uint8_t padding[PADDING_BYTES];
	Pb__RootRequest request = PB__ROOT_REQUEST__INIT;

	probe->address = sw_strdup(check->managers[check->manager_index++]);
	if (reply == NULL)
		probe->error = sw_strdup(strstr(status->msg, "Connection refused") != NULL
						 ? "is refusing connections"
						 : "is not responding");
	else if (((const Pb__RootReply *)reply)->now_ms != 0)
		probe->clock_ahead_of_ours_ms =
			((const Pb__RootReply *)reply)->now_ms - sw_wall_ms();
	if (reply != NULL) {
		request.padding = (ProtobufCBinaryData){sizeof padding, padding};
		rpc_call_unary(check->channel, &root_cert_method, &request.base, CALL_TIMEOUT_MS,
			       host_check_on_padded_reply, check);
		return;
	}
	rpc_channel_close(take_ptr(&check->channel), NULL, NULL);
	contact_next_manager(check);
}

static void contact_next_manager(struct host_check *check)
{
	Pb__RootRequest request = PB__ROOT_REQUEST__INIT;
	struct rpc_channel_options o = {.tls = check->tls};

	if (check->managers == NULL || check->managers[check->manager_index] == NULL) {
		host_check_finish(check);
		return;
	}
	o.address = check->managers[check->manager_index];
	check->channel = rpc_channel_new(check->env->loop, &o);
	rpc_call_unary(check->channel, &root_cert_method, &request.base, CALL_TIMEOUT_MS,
		       host_check_on_first_reply, check);
}

static void read_facts_in_thread(struct sw_job *job)
{
	struct host_check *check = container_of(job, struct host_check, job);
	const struct host_query query = {
		.request = check->request,
		.advertise = check->env->advertise_addr,
		.listen = check->env->listen_addr,
		.state_dir = check->env->state_dir,
		.interface_prefix = check->env->interface_prefix,
		.runtime = check->env->runtime,
		.shim = check->env->shim,
		.cgroup_parent = check->env->cgroup_parent,
		.peer_port = check->env->peer_port,
		.proxy_ports = {check->proxy_ports[0], check->proxy_ports[1]},
	};

	host_facts_read(&query, &check->facts);
}

static void host_check_on_facts_read(struct sw_job *job)
{
	struct host_check *check = container_of(job, struct host_check, job);
	const char *firewall_error =
		*check->env->net != NULL ? net_firewall_error(*check->env->net) : "";
	struct sw_error err;

	if (*check->env->net != NULL)
		check->facts.mtu = net_underlay_mtu(*check->env->net);
	if (*firewall_error != 0) { /* this also covers the proxy's ports */
		free(check->facts.firewall_error);
		check->facts.firewall_error = sw_strdup(firewall_error);
	}
	for (size_t i = 0; i < check->request->n_managers; i++)
		check->managers = manager_list_add(check->managers, check->request->managers[i]);
	check->facts.managers = sw_new_n(struct host_manager_probe, check->request->n_managers + 1);
	check->tls = rpc_tls_new(NULL, NULL, NULL, &err);
	contact_next_manager(check);
}

void host_check_start(const struct host_check_env *env, struct rpc_stream *stream,
		      const Pb__HostCheckRequest *request)
{
	static const struct rpc_stream_ops ops = {.on_end = host_check_on_stream_end};
	struct host_check *check = sw_new(struct host_check);

	check->env = env;
	check->stream = stream;
	check->request = msg_clone_of(Pb__HostCheckRequest, request);
	check->facts.is_in_cluster = identity_in_cluster(env->identity);
	http_entry_get_wanted_ports(*env->http, check->proxy_ports);
	rpc_stream_set_ops(stream, &ops, check);
	sw_job_start_on_own_thread(&check->job, env->loop, NULL, read_facts_in_thread,
				   host_check_on_facts_read);
}
