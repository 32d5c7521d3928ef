// links: agent
/*
 * Tests how a node joins a cluster or creates one. Fake managers run in the same process.
 *
 * `struct world`, `setup`, `teardown` and the RPC helpers come from rpc_fixture.h.
 */
#include "agent/join.h"
#include "base/fs.h"
#include "base/listen.h"
#include "overlay/kernel/own_ipv6.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "tests/unit/loop_time.h"
#include "tests/unit/rpc_fixture.h"

#include <sched.h>
#include <sys/stat.h>

enum { NODE_ID = 0xabc };

static const char cluster_id_text[] = "0000000000xyz";

/* The node under test, and the settings of the fake managers that it talks to. */
struct fixture {
	bool replace_identity_during_join; /* as if `init` ran while the node was joining */
	struct world *world;
	struct join_env env;
	struct identity identity;
	struct sw_rand rand;
	char tmp_dir[40], identity_dir[60], manager_dir[60], run_dir[60];
	char *token;
	unsigned n_node_starts, n_cert_requests, n_withdrawals;
	bool ca_signs_wrong_key;    /* the CA issues a certificate for another key */
	bool manager_not_ready;     /* the manager started by `init` refuses the next call */
	struct sw_error ca_error;   /* if set, the CA answers with this error */
	Pb__NodeRole granted_role;  /* the role in the CA's reply */
	Pb__NodeRole reported_role; /* the role in the reply to `join` */
	uint64_t reported_node_id;  /* the node ID in the reply to `join` */
	bool start_fails;           /* start_node returns an error */
	int64_t refusal_delay_ms;   /* how long a manager that is not ready takes to refuse */
	char init_reply[100];       /* a summary of the reply to `init` */
};

/* ---- the RPC methods of the fake managers, and of the node's local API ---- */

static void ca_on_get_root(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct fixture *f = arg;
	Pb__RootReply r = PB__ROOT_REPLY__INIT;

	(void)m;
	r.ca_cert = (ProtobufCBinaryData){strlen(f->world->ca), (uint8_t *)f->world->ca};
	rpc_stream_reply(s, &r.base);
}

static void ca_on_issue(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	const Pb__IssueRequest *request = (const Pb__IssueRequest *)msg;
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;
	struct fixture *f = arg;
	char *managers[] = {(char *)"10.0.0.1:2377", (char *)"10.0.0.2:2377"};
	sw_autofree char *csr = sw_strndup((char *)request->csr.data, request->csr.len),
			 *cert = NULL;
	struct sw_error err;

	f->n_cert_requests++;
	if (f->replace_identity_during_join)
		f->identity.cert = sw_strdup("another cluster's certificate");
	if (f->ca_signs_wrong_key) {
		char *key;

		free(csr);
		assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
		pki_free_secret(key);
	}
	assert_string_equal(request->token, f->token);
	assert_int_equal(request->format_version, newest_supported_format);
	if (f->ca_error.code != 0) {
		rpc_stream_finish(s, &f->ca_error);
		return;
	}
	assert_int_equal(pki_sign(f->world->ca, f->world->ca_key, csr, sw_id_format(NODE_ID).text,
				  PKI_OU_WORKER, cluster_id_text, DAY_MS, &cert, &err),
			 0);
	r.certificate = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
	r.node_id = NODE_ID;
	r.role = f->granted_role;
	r.managers = managers;
	r.n_managers = 2;
	rpc_stream_reply(s, &r.base);
}

static void ca_on_withdraw(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__WithdrawReply r = PB__WITHDRAW_REPLY__INIT;

	(void)m;
	assert_int_equal(rpc_stream_peer(s)->node_id, NODE_ID);
	((struct fixture *)arg)->n_withdrawals++;
	rpc_stream_reply(s, &r.base);
}

static void local_on_join(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	join_cluster(&((struct fixture *)arg)->env, s, (const Pb__JoinRequest *)m);
}

static void local_on_init(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	init_cluster(&((struct fixture *)arg)->env, s, (const Pb__InitRequest *)m);
}

static void control_on_get_token(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__JoinTokenReply r = PB__JOIN_TOKEN_REPLY__INIT;
	struct fixture *f = arg;

	if (f->manager_not_ready) {
		f->manager_not_ready = false;
		clock_offset_ms += f->refusal_delay_ms; /* advances the clock */
		rpc_stream_finish(s, &(struct sw_error){.code = SW_EPRECOND});
		return;
	}
	assert_int_equal(((const Pb__JoinTokenRequest *)m)->role, PB__NODE_ROLE__WORKER);
	r.token = (char *)"SWMTKN-1";
	rpc_stream_reply(s, &r.base);
}

enum { JOIN_METHOD = 2, INIT_METHOD }; /* indexes into server_methods */

static const struct rpc_method server_methods[] = {
	{"/swarm.v1.Ca/Root", &pb__root_request__descriptor, &pb__root_reply__descriptor, RPC_UNARY,
	 AUTHENTICATED_ROLES | RPC_ROLE_NONE, RPC_NOT_ROUTED, ca_on_get_root},
	{"/swarm.v1.Ca/Issue", &pb__issue_request__descriptor, &pb__issue_reply__descriptor,
	 RPC_UNARY, AUTHENTICATED_ROLES | RPC_ROLE_NONE, RPC_NOT_ROUTED, ca_on_issue},
	{"/swarm.v1.Local/ClusterJoin", &pb__join_request__descriptor, &pb__join_reply__descriptor,
	 RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, local_on_join},
	{"/swarm.v1.Local/ClusterInit", &pb__init_request__descriptor, &pb__init_reply__descriptor,
	 RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, local_on_init},
	{"/swarm.v1.Ca/Withdraw", &pb__withdraw_request__descriptor,
	 &pb__withdraw_reply__descriptor, RPC_UNARY, RPC_ROLE_WORKER, RPC_NOT_ROUTED,
	 ca_on_withdraw},
	{0},
};

static const struct rpc_method new_cluster_manager_methods[] = {
	{"/swarm.v1.Control/JoinTokenGet", &pb__join_token_request__descriptor,
	 &pb__join_token_reply__descriptor, RPC_UNARY, RPC_ROLE_LOCAL, RPC_NOT_ROUTED,
	 control_on_get_token},
	{0},
};

static int start_node(void *arg, struct sw_error *err)
{
	struct fixture *f = arg;
	const struct rpc_method_table tables[] = {{new_cluster_manager_methods, f}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	sw_autofree char *dir = sw_asprintf("%s/manager", f->run_dir),
			 *path = sw_asprintf("%s/manager.sock", dir);

	f->n_node_starts++;
	if (f->start_fails)
		return sw_fail(err, SW_EIO, "no network");
	if (f->identity.role != PB__NODE_ROLE__MANAGER)
		return 0;
	assert_int_equal(sw_mkdir_p(dir, 0755, err), 0);
	f->world->second_server = rpc_server_new(&f->world->loop, &options);
	return rpc_server_listen_unix(f->world->second_server, path, 0600, err);
}

static void leave(void *arg, void (*cb)(void *), void *cb_arg)
{
	struct fixture *f = arg;

	assert_int_equal(identity_remove(&f->identity, f->identity_dir, NULL), 0);
	cb(cb_arg);
}

/* ---- the fixture ---- */

static int fixture_setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);
	const struct rpc_method_table tables[] = {{server_methods, f}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	sw_autofree char *secret = pki_token_new_secret();
	struct sw_error err;
	struct rpc_tls *tls;
	struct world *w;

	setup((void **)&f->world);
	w = f->world;
	free(w->ca);
	pki_free_secret(w->ca_key);
	assert_int_equal(pki_new_root(cluster_id_text, &w->ca, &w->ca_key, &err), 0);
	strcpy(f->tmp_dir, "/tmp/test_join.XXXXXX");
	assert_non_null(mkdtemp(f->tmp_dir));
	snprintf(f->identity_dir, sizeof f->identity_dir, "%s/identity", f->tmp_dir);
	snprintf(f->manager_dir, sizeof f->manager_dir, "%s/manager", f->tmp_dir);
	snprintf(f->run_dir, sizeof f->run_dir, "%s/run", f->tmp_dir);
	sw_rand_init(&f->rand, 1);
	f->token = pki_token_format(w->ca, secret, &err);
	f->env = (struct join_env){.loop = &w->loop,
				   .rand = &f->rand,
				   .identity = &f->identity,
				   .identity_dir = f->identity_dir,
				   .manager_dir = f->manager_dir,
				   .run_dir = f->run_dir,
				   .advertise = "127.0.0.7",
				   .manager_user = "swarm",
				   .manager_uid = geteuid(),
				   .manager_gid = getegid(),
				   .peer_port = 2378,
				   .start_node = start_node,
				   .leave = leave,
				   .arg = f};
	w->server = rpc_server_new(&w->loop, &options);
	tls = make_tls(w, PKI_OU_MANAGER, cluster_id_text, DAY_MS);
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, &err), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, tls);
	*state = f;
	return 0;
}

static int fixture_teardown(void **state)
{
	struct fixture *f = *state;
	struct sw_error err;

	teardown((void **)&f->world);
	identity_fini(&f->identity);
	assert_int_equal(sw_remove_tree(f->tmp_dir, &err), 0);
	free(f->token);
	free(f);
	return 0;
}

/* ---- joining ---- */

static void join_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	struct fixture *f = arg;

	f->reported_node_id = m != NULL ? ((const Pb__JoinReply *)m)->node_id : 0;
	if (m != NULL)
		f->reported_role = ((const Pb__JoinReply *)m)->role;
	f->world->client_status = *status;
	f->world->n_ended_client_calls++;
}

/* Asks the node to join. The node tries `first_address`, if given, and then the fake manager. */
static int call_join(struct fixture *f, const char *first_address, const char *advertise)
{
	char *managers[] = {(char *)first_address, f->world->address};
	Pb__JoinRequest request = PB__JOIN_REQUEST__INIT;

	request.token = f->token;
	request.managers = first_address != NULL ? managers : managers + 1;
	request.n_managers = first_address != NULL ? 2 : 1;
	request.advertise = (char *)advertise;
	request.check_reachable = true; /* like an earlier release, the fake can't call back */
	rpc_call_unary(f->world->channel, &server_methods[JOIN_METHOD], &request.base,
		       TEST_TIMEOUT_MS, join_on_reply, f);
	run_until(f->world, &f->world->n_ended_client_calls, 1);
	return f->world->client_status.code;
}

/* The default listen address must not depend on the host that runs the test. */
bool own_ipv6_find(enum own_ipv6_reach reach, char ret[INET6_ADDRSTRLEN])
{
	(void)reach;
	*ret = 0;
	return false;
}

static void joining_tries_the_next_manager_if_one_is_unreachable(void **state)
{
	struct fixture *f = *state;
	struct identity saved_identity = {0};
	struct sw_error err;

	assert_int_equal(call_join(f, "127.0.0.1:1", ""), 0);
	assert_int_equal(f->reported_node_id, NODE_ID);
	assert_int_equal(f->n_node_starts, 1);
	assert_string_equal(f->identity.address, "127.0.0.7");
	assert_string_equal(f->identity.listen, "0.0.0.0:2377");
	assert_int_equal(identity_load(f->identity_dir, &saved_identity, &err), 0);
	assert_int_equal(saved_identity.node_id, NODE_ID);
	assert_string_equal(saved_identity.address, "127.0.0.7");
	assert_string_equal(saved_identity.managers[1], "10.0.0.2:2377");
	identity_fini(&saved_identity);
}

static void a_joining_node_advertises_the_requested_address(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(call_join(f, NULL, "127.0.0.8:99"), 0);
	assert_string_equal(f->identity.address, "127.0.0.8");
	assert_string_equal(f->identity.listen, "0.0.0.0:99");
}

static void the_join_reply_includes_the_granted_role(void **state)
{
	struct fixture *f = *state;

	f->granted_role = PB__NODE_ROLE__MANAGER;
	assert_int_equal(call_join(f, NULL, ""), 0);
	assert_int_equal(f->reported_role, PB__NODE_ROLE__MANAGER);
}

static void joining_fails_if_the_node_cannot_start(void **state)
{
	struct fixture *f = *state;

	f->start_fails = true;
	assert_int_equal(call_join(f, NULL, ""), SW_EIO);
	assert_string_equal(f->world->client_status.msg, "no network");
	assert_false(sw_path_exists(f->identity_dir));
	assert_int_equal(f->n_withdrawals, 1);
}

static void joining_needs_a_valid_token_and_a_manager(void **state)
{
	Pb__JoinRequest request = PB__JOIN_REQUEST__INIT;
	struct fixture *f = *state;

	request.token = f->token;
	rpc_call_unary(f->world->channel, &server_methods[JOIN_METHOD], &request.base,
		       TEST_TIMEOUT_MS, join_on_reply, f);
	run_until(f->world, &f->world->n_ended_client_calls, 1);
	assert_int_equal(f->world->client_status.code, SW_EINVAL);
	assert_string_equal(f->world->client_status.msg,
			    "the address of a manager (HOST:PORT) is required");
	request.token = (char *)"nonsense";
	rpc_call_unary(f->world->channel, &server_methods[JOIN_METHOD], &request.base,
		       TEST_TIMEOUT_MS, join_on_reply, f);
	run_until(f->world, &f->world->n_ended_client_calls, 2);
	assert_non_null(strstr(f->world->client_status.msg, "token"));
}

static void a_refused_token_is_not_tried_on_the_next_manager(void **state)
{
	struct fixture *f = *state;

	/* With a leading zero in its port, the same manager looks like a second one. */
	sw_autofree char *second_address =
		sw_asprintf("127.0.0.1:0%d", rpc_server_port(f->world->server));

	sw_fail(&f->ca_error, SW_EAUTH, "the token was rotated");
	assert_int_equal(call_join(f, second_address, ""), SW_EAUTH);
	assert_int_equal(f->n_cert_requests, 1);
	assert_null(f->identity.cert);
	assert_int_equal(f->n_node_starts, 0);
}

static void the_token_is_not_sent_to_a_manager_of_another_cluster(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *secret = pki_token_new_secret(), *ca = NULL;
	char *key;
	struct sw_error err;

	assert_int_equal(pki_new_root("cluster2", &ca, &key, &err), 0);
	pki_free_secret(key);
	free(f->token);
	f->token = pki_token_format(ca, secret, &err);
	assert_int_equal(call_join(f, NULL, ""), SW_EAUTH);
	assert_int_equal(f->n_cert_requests, 0);
}

/* ---- creating a cluster, and what `init` and `join` leave on disk ---- */

static void init_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	const Pb__InitReply *r = (const Pb__InitReply *)m;
	struct fixture *f = arg;

	if (r != NULL)
		snprintf(f->init_reply, sizeof f->init_reply, "%s at %s, token %s",
			 r->node_id == f->identity.node_id ? "the node" : "another node",
			 r->address, r->worker_token);
	f->world->client_status = *status;
	f->world->n_ended_client_calls++;
}

static int call_init(struct fixture *f, const Pb__InitRequest *request)
{
	unsigned calls_ended_before = f->world->n_ended_client_calls;

	rpc_call_unary(f->world->channel, &server_methods[INIT_METHOD], &request->base,
		       TEST_TIMEOUT_MS, init_on_reply, f);
	run_until(f->world, &f->world->n_ended_client_calls, calls_ended_before + 1);
	return f->world->client_status.code;
}

static void write_file(const char *dir, const char *name, const char *text)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct sw_error err;

	assert_int_equal(sw_mkdir_p(dir, 0755, &err), 0);
	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), 0644, &err), 0);
}

/* Returns the contents of the file `name` in `dir`, or NULL if its mode is not 0600. */
static char *read_private_file(const char *dir, const char *name, size_t *ret_size)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct sw_error err;
	struct stat st;
	char *text = NULL;

	if (stat(path, &st) == 0 && (st.st_mode & 0777) == 0600)
		assert_int_equal(sw_read_file(path, 1 << 20, &text, ret_size, &err), 0);
	return text;
}

/* Reads the bootstrap file, through which `init` passes the cluster's settings to the manager. */
static Pb__ManagerBootstrap *read_bootstrap(const struct fixture *f)
{
	size_t size = 0;
	sw_autofree char *bytes = read_private_file(f->manager_dir, "bootstrap", &size);

	assert_non_null(bytes);
	return msg_unpack(&pb__manager_bootstrap__descriptor, (uint8_t *)bytes, size);
}

static void a_new_cluster_begins_with_this_node_as_its_manager(void **state)
{
	char *pools[] = {(char *)"10.1.0.0/16", (char *)"10.2.0.0/16"};
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	sw_autofree char *old_path = NULL, *key = NULL;
	struct fixture *f = *state;
	Pb__ManagerBootstrap *bootstrap;
	struct identity saved_identity = {0};
	struct sw_error err;

	write_file(f->manager_dir, "old", "old cluster state");
	request.address_pools = pools;
	request.n_address_pools = 2;
	request.subnet_size = 26;
	request.vxlan_port = 4790;
	request.availability = PB__AVAILABILITY__DRAIN;
	assert_int_equal(call_init(f, &request), 0);
	assert_string_equal(f->init_reply, "the node at 127.0.0.7:2377, token SWMTKN-1");
	assert_int_equal(identity_load(f->identity_dir, &saved_identity, &err), 0);
	assert_int_equal(saved_identity.role, PB__NODE_ROLE__MANAGER);
	assert_int_equal(saved_identity.node_id, f->identity.node_id);
	assert_string_equal(saved_identity.managers[0], "127.0.0.7:2377");
	old_path = sw_asprintf("%s/old", f->manager_dir);
	assert_int_equal(access(old_path, F_OK), -1);
	bootstrap = read_bootstrap(f);
	assert_int_equal(bootstrap->cluster_id, saved_identity.cluster_id);
	assert_int_equal(bootstrap->n_address_pools, 2);
	assert_string_equal(bootstrap->address_pools[1], pools[1]);
	assert_int_equal(bootstrap->subnet_size, 26);
	assert_int_equal(bootstrap->vxlan_port, 4790);
	assert_int_equal(bootstrap->availability, PB__AVAILABILITY__DRAIN);
	assert_int_equal(bootstrap->term, 0);
	key = sw_strndup((char *)bootstrap->ca_key.data, bootstrap->ca_key.len);
	/* The key matches the CA's certificate. */
	assert_int_equal(pki_check_cert(saved_identity.ca, key, saved_identity.ca, &err), 0);
	msg_free(&bootstrap->base);
	identity_fini(&saved_identity);
	assert_int_equal(call_init(f, &request), SW_EPRECOND); /* the node is in a cluster now */
	assert_int_equal(f->n_node_starts, 1);
}

/*
 * A backup has two parts: a header, which is sent as `backup_metadata`, and the cluster state,
 * which is in the file "restore" in `run_dir`.
 */
static void a_restored_cluster_keeps_its_ca_and_state(void **state)
{
	Pb__ManagerBootstrap header = PB__MANAGER_BOOTSTRAP__INIT, *bootstrap;
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	sw_autofree uint8_t *bytes = NULL;
	sw_autofree char *source_path = NULL, *saved_state = NULL;
	struct fixture *f = *state;
	size_t size;

	write_file(f->run_dir, "restore", "the state");
	header.cluster_id = 0x123;
	header.ca_cert = (ProtobufCBinaryData){strlen(f->world->ca), (uint8_t *)f->world->ca};
	header.ca_key =
		(ProtobufCBinaryData){strlen(f->world->ca_key), (uint8_t *)f->world->ca_key};
	request.backup_metadata.len = msg_pack(&header.base, &bytes);
	request.backup_metadata.data = bytes;
	/* A backup without a Raft term is invalid. */
	assert_int_equal(call_init(f, &request), SW_EINVAL);
	free(take_ptr(&bytes));
	header.term = 7;
	request.backup_metadata.len = msg_pack(&header.base, &bytes);
	request.backup_metadata.data = bytes;
	assert_int_equal(call_init(f, &request), 0);
	assert_string_equal(f->identity.ca, f->world->ca);
	assert_int_equal(f->identity.cluster_id, 0x123);
	saved_state = read_private_file(f->manager_dir, "restore", &size);
	assert_string_equal(saved_state, "the state");
	source_path = sw_asprintf("%s/restore", f->run_dir);
	assert_int_equal(access(source_path, F_OK), -1);
	bootstrap = read_bootstrap(f);
	assert_int_equal(bootstrap->term, 7);
	msg_free(&bootstrap->base);
}

static void an_incomplete_backup_is_not_restored(void **state)
{
	Pb__ManagerBootstrap header = PB__MANAGER_BOOTSTRAP__INIT;
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	sw_autofree uint8_t *header_without_ca = NULL, *complete_header = NULL;
	struct fixture *f = *state;

	request.backup_metadata = (ProtobufCBinaryData){1, (uint8_t *)"\377"};
	assert_int_equal(call_init(f, &request), SW_EINVAL);
	header.term = 7;
	request.backup_metadata.len = msg_pack(&header.base, &header_without_ca);
	request.backup_metadata.data = header_without_ca;
	assert_int_equal(call_init(f, &request), SW_EINVAL);
	assert_string_equal(f->world->client_status.msg, "the backup's header is invalid");
	header.ca_cert = (ProtobufCBinaryData){strlen(f->world->ca), (uint8_t *)f->world->ca};
	header.ca_key =
		(ProtobufCBinaryData){strlen(f->world->ca_key), (uint8_t *)f->world->ca_key};
	request.backup_metadata.len = msg_pack(&header.base, &complete_header);
	request.backup_metadata.data = complete_header;
	/* The header is now valid, but the file with the cluster state is missing. */
	assert_int_not_equal(call_init(f, &request), 0);
	assert_non_null(strstr(f->world->client_status.msg, "/run/restore"));
	assert_int_equal(f->n_node_starts, 0);
}

static void a_cluster_without_usable_addresses_is_not_created(void **state)
{
	char *pools[] = {(char *)"10.1.0.0/30"};
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	struct fixture *f = *state;

	request.address_pools = pools;
	request.n_address_pools = 1;
	assert_int_equal(call_init(f, &request), SW_EINVAL);
	request.n_address_pools = 0;
	request.advertise = (char *)"127.0.0.1:x";
	assert_int_not_equal(call_init(f, &request), 0);
	assert_null(f->identity.cert);
	assert_int_equal(f->n_node_starts, 0);
}

static void init_waits_until_its_manager_is_ready(void **state)
{
	struct fixture *f = *state;

	f->manager_not_ready = true;
	assert_int_equal(call_init(f, &(Pb__InitRequest)PB__INIT_REQUEST__INIT), 0);
	assert_false(f->manager_not_ready);
}

static void init_times_out_if_its_manager_does_not_become_ready(void **state)
{
	struct fixture *f = *state;

	f->manager_not_ready = true;
	f->refusal_delay_ms = 30000;
	assert_int_equal(call_init(f, &(Pb__InitRequest)PB__INIT_REQUEST__INIT), SW_ETIMEOUT);
	assert_non_null(
		strstr(f->world->client_status.msg, "the manager did not come up within 30 s: "));
	assert_string_not_equal(strchr(f->world->client_status.msg, ':'), ": ");
	assert_false(sw_path_exists(f->identity_dir));
}

static void the_bootstrap_file_is_owned_by_the_user_that_runs_the_manager(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *path = sw_asprintf("%s/bootstrap", f->manager_dir);
	struct stat st;

	if (geteuid() == 0) {
		f->env.manager_uid = 60001;
		f->env.manager_gid = 60002;
	}
	assert_int_equal(call_init(f, &(Pb__InitRequest)PB__INIT_REQUEST__INIT), 0);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_uid, f->env.manager_uid);
	assert_int_equal(st.st_gid, f->env.manager_gid);
}

static void init_advertises_the_port_that_it_listens_on(void **state)
{
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	sw_autofree char *listen_address = NULL, *advertised_address = NULL;
	struct fixture *f = *state;
	int fd;

	assert_int_equal(sw_listen_tcp("0.0.0.0:0", &fd, NULL), 0);
	listen_address = sw_asprintf("127.0.0.9:%d", sw_socket_port(fd));
	advertised_address = sw_asprintf("127.0.0.7:%d", sw_socket_port(fd));
	close(fd);
	request.listen = listen_address;
	assert_int_equal(call_init(f, &request), 0);
	assert_string_equal(f->identity.listen, listen_address);
	assert_string_equal(f->identity.managers[0], advertised_address);
}

static void joining_saves_the_addresses_and_deletes_old_manager_state(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *key_path = sw_asprintf("%s/key.pem", f->identity_dir);
	struct identity saved_identity;
	struct stat st;

	write_file(f->manager_dir, "old", "old cluster state");
	f->env.listen = "127.0.0.9:98";
	if (geteuid() == 0)
		f->env.manager_gid = 60002;
	assert_int_equal(call_join(f, NULL, "127.0.0.8:99"), 0);
	assert_false(sw_path_exists(f->manager_dir));
	assert_int_equal(identity_load(f->identity_dir, &saved_identity, NULL), 0);
	assert_string_equal(saved_identity.advertise, "127.0.0.8:99");
	assert_string_equal(saved_identity.listen, "127.0.0.9:98");
	identity_fini(&saved_identity);
	assert_int_equal(stat(key_path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0640);
	assert_int_equal(st.st_gid, f->env.manager_gid);
	assert_int_equal(stat(f->identity_dir, &st), 0);
	assert_int_equal(st.st_mode & S_IRWXO, 0);
	assert_int_equal(st.st_gid, f->env.manager_gid);
}

static void joining_fails_when_every_manager_is_unavailable(void **state)
{
	struct fixture *f = *state;
	/* With a leading zero in its port, the same manager looks like a second one. */
	sw_autofree char *second_address =
		sw_asprintf("127.0.0.1:0%d", rpc_server_port(f->world->server));

	sw_fail(&f->ca_error, SW_EUNAVAIL, "no leader");
	assert_int_equal(call_join(f, second_address, ""), SW_EUNAVAIL);
	assert_int_equal(f->n_cert_requests, 2);
}

static void a_certificate_for_another_key_is_refused(void **state)
{
	struct fixture *f = *state;

	f->ca_signs_wrong_key = true;
	assert_int_not_equal(call_join(f, NULL, ""), 0);
	assert_false(sw_path_exists(f->identity_dir));
}

static void a_cluster_is_not_created_on_a_port_that_is_in_use(void **state)
{
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	struct fixture *f = *state;

	request.listen = f->world->address;
	assert_int_equal(call_init(f, &request), SW_EPRECOND);
	assert_false(sw_path_exists(f->identity_dir));
}

static void address_pools_are_checked_against_the_requested_subnet_size(void **state)
{
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;

	request.address_pools = (char *[]){"10.0.0.0/8", "172.16.0.0/20"};
	request.n_address_pools = 2;
	request.subnet_size = 16;
	assert_int_equal(call_init(*state, &request), SW_EINVAL);
}

static void init_picks_another_port_if_docker_uses_the_default_one(void **state)
{
	const Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	sw_autoclose int docker_fd = -1;
	struct fixture *f = *state;
	struct stat st;

	assert_int_equal(sw_listen_tcp("127.0.0.1:2377", &docker_fd, NULL), 0);
	assert_int_equal(call_init(f, &request), 0);
	assert_string_equal(f->init_reply, "the node at 127.0.0.7:2387, token SWMTKN-1");
	assert_string_equal(f->identity.listen, "0.0.0.0:2387");
	assert_true(stat(f->manager_dir, &st) == 0 && (st.st_mode & 0777) == 0700);
}

/*
 * The user interrupts a slow `join` and runs `init`. The certificate that `join` requested arrives
 * afterward.
 */
static void a_late_certificate_does_not_replace_a_newer_identity(void **state)
{
	struct fixture *f = *state;

	write_file(f->manager_dir, "raft", "new cluster state");
	f->replace_identity_during_join = true;
	assert_int_equal(call_join(f, NULL, ""), SW_EPRECOND);
	assert_string_equal(f->identity.cert, "another cluster's certificate");
	assert_true(sw_path_exists(f->manager_dir));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			init_picks_another_port_if_docker_uses_the_default_one, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(
			joining_tries_the_next_manager_if_one_is_unreachable, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(a_joining_node_advertises_the_requested_address,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(the_join_reply_includes_the_granted_role,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(joining_fails_if_the_node_cannot_start,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(joining_needs_a_valid_token_and_a_manager,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(a_refused_token_is_not_tried_on_the_next_manager,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			a_late_certificate_does_not_replace_a_newer_identity, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(
			the_token_is_not_sent_to_a_manager_of_another_cluster, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(a_new_cluster_begins_with_this_node_as_its_manager,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(a_restored_cluster_keeps_its_ca_and_state,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(an_incomplete_backup_is_not_restored, fixture_setup,
						fixture_teardown),
		cmocka_unit_test_setup_teardown(a_cluster_without_usable_addresses_is_not_created,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(init_waits_until_its_manager_is_ready,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(init_times_out_if_its_manager_does_not_become_ready,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			the_bootstrap_file_is_owned_by_the_user_that_runs_the_manager,
			fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(init_advertises_the_port_that_it_listens_on,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			joining_saves_the_addresses_and_deletes_old_manager_state, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(joining_fails_when_every_manager_is_unavailable,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(a_certificate_for_another_key_is_refused,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(a_cluster_is_not_created_on_a_port_that_is_in_use,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			address_pools_are_checked_against_the_requested_subnet_size, fixture_setup,
			fixture_teardown),
	};

	/* The tests need port 2377, which another program on the host may hold. */
	if (unshare(CLONE_NEWNET) == 0)
		assert_int_equal(system("ip link set lo up"), 0);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
