// links: control
// with: lib/msg_text.c
/*
 * Tests that invalid requests to change the cluster are refused. The STEPS macro sends a series of
 * requests to one cluster, and checks the result of each.
 */
#include "base/str.h"
#include "proto/pki/pki.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

struct step {
	int expected_rc;
	const char *request; /* in the format of lib/msg_text.h */
};

static void run_steps(struct world *w, build_tx_fn build_tx,
		      const ProtobufCMessageDescriptor *request_type,
		      const ProtobufCMessageDescriptor *reply_type, const struct step *step)
{
	for (; step->request != NULL; step++) {
		sw_automsg ProtobufCMessage *request = msg_text_read(request_type, step->request),
					    *reply = msg_new(reply_type);
		int rc = handle_request(w, build_tx, request, reply);

		if (rc != step->expected_rc)
			fail_msg("%s returned %s (%s)", step->request, sw_code_name(rc),
				 w->err.msg);
		run_until_idle(w);
	}
}

/*
 * Passes each step's request to ctl_tx_for_<name>, which turns it into a transaction.
 * `reply_name` gives the type of the reply; for example, "id" stands for IdReply.
 */
#define STEPS(name, reply_name, ...)                                       \
	run_steps(w, ctl_tx_for_##name, &pb__##name##_request__descriptor, \
		  &pb__##reply_name##_reply__descriptor, (const struct step[]){__VA_ARGS__, {0}})
#define NETWORK(name, subnet) "networks { name: " name " ipam { subnet: \"" subnet "\" } } "
#define TASK_ON_NETWORK(network, address)                                                        \
	" task { container { image: app } networks { name: " network " ipv4_address: \"" address \
	"\" } } "

static void a_stack_with_conflicting_or_missing_objects_is_refused(void **state)
{
	struct world *w = world_new();

	(void)state;
	STEPS(stack_apply, stack_apply, {SW_EINVAL, ""},
	      {SW_EPRECOND,
	       "spec { name: a " NETWORK("x", "10.9.0.0/16") NETWORK("y", "10.9.1.0/24") "}"},
	      {0, "spec { name: a " NETWORK("x", "10.9.0.0/16") "}"},
	      {0, "spec { name: a " NETWORK("x", "10.9.0.0/16") "}"},
	      {SW_EEXIST, "spec { name: b networks { name: x } }"},
	      {SW_EPRECOND, "spec { name: b " NETWORK("y", "10.9.1.0/24") "}"},
	      {0, "spec { name: c services { name: web" TASK_ON_NETWORK("x", "") "} }"},
	      {SW_EEXIST, "spec { name: b services { name: web" TASK_ON_NETWORK("x", "") "} }"},
	      {SW_EINVAL,
	       "spec { name: b services { name: db" TASK_ON_NETWORK("x", "10.8.0.9") "} }"},
	      {SW_ENOTFOUND, "spec { name: b external_networks: y }"},
	      {SW_ENOTFOUND, "spec { name: b external_secrets: host }"},
	      {SW_ENOTFOUND, "spec { name: b external_configs: x }"},
	      {0, "spec { name: b external_networks: x external_networks: host }"});
	world_free(w);
}

static void a_fixed_address_must_be_valid_and_used_by_only_one_task(void **state)
{
	struct world *w = world_new();

	(void)state;
	STEPS(stack_apply, stack_apply,
	      {0, "spec { name: a networks { name: any } " NETWORK("x", "10.9.0.0/24") "}"});
	STEPS(service_create, id,
	      {SW_EINVAL, "spec { name: a replicas: 1" TASK_ON_NETWORK("x", "ten") "}"},
	      {SW_EINVAL, "spec { name: a replicas: 1" TASK_ON_NETWORK("any", "10.0.0.9") "}"},
	      {SW_EINVAL, "spec { name: a replicas: 1" TASK_ON_NETWORK("x", "10.9.1.9") "}"},
	      {SW_EINVAL, "spec { name: a replicas: 2" TASK_ON_NETWORK("x", "10.9.0.254") "}"},
	      {SW_EINVAL, "spec { name: a mode: GLOBAL" TASK_ON_NETWORK("x", "10.9.0.9") "}"},
	      {SW_EINVAL,
	       "spec { name: a replicas: 1 update { order: START_FIRST }" TASK_ON_NETWORK(
		       "x", "10.9.0.9") "}"},
	      {0, "spec { name: a replicas: 1" TASK_ON_NETWORK("x", "10.9.0.254") "}"},
	      {0, "spec { name: all mode: GLOBAL" TASK_ON_NETWORK("x", "") "}"});
	/* Scaling is refused for a global service, and for an excessive number of replicas. */
	STEPS(service_scale, id, {SW_EPRECOND, "ref: all replicas: 2"},
	      {SW_EINVAL, "ref: a replicas: 1000001"});
	world_free(w);
}

/* Updates the cluster's autolock setting and webhooks. `fields` gives the new values as text. */
static int update_cluster(struct world *w, const char *fields)
{
	sw_automsg Pb__Cluster *settings = msg_text_read(&pb__cluster__descriptor, fields);
	Pb__ClusterUpdateRequest request = PB__CLUSTER_UPDATE_REQUEST__INIT;
	Pb__Cluster updated = *store_cluster(w->store);

	updated.unlock_key = ""; /* the API never returns the key to operators */
	updated.autolock = settings->autolock;
	updated.webhooks = settings->webhooks;
	updated.n_webhooks = settings->n_webhooks;
	request.cluster = &updated;
	return handle_request(w, ctl_tx_for_cluster_update, &request,
			      &(Pb__IdReply)PB__ID_REPLY__INIT);
}

static void webhooks_need_distinct_http_urls_and_do_not_receive_past_events(void **state)
{
	static const char *const invalid_webhooks[] = {
		"webhooks { url: \"file:///a\" }",
		"webhooks { url: \"https://\" }",
		"webhooks { url: \"http://a b\" }",
		"webhooks { url: \"http://a\" events: nonsense }",
		"webhooks { url: \"http://a\" } webhooks { url: \"http://a\" }",
	};
	struct world *w = world_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(invalid_webhooks); i++)
		assert_int_equal(update_cluster(w, invalid_webhooks[i]), SW_EINVAL);
	assert_int_equal(
		update_cluster(w, "webhooks { url: \"http://a\" } webhooks { url: \"https://a\" }"),
		0);
	/* A new webhook treats all earlier events as already delivered. */
	assert_int_equal(store_cluster(w->store)->webhooks[1]->delivered_index, w->log_index - 1);
	world_free(w);
}

static void the_url_and_event_list_of_a_webhook_are_limited_in_length(void **state)
{
	struct world *w = world_new();

	(void)state;
	for (int over_limit = 0; over_limit <= 1; over_limit++) {
		sw_autofree char *long_url =
			sw_asprintf("webhooks { url: \"http://%0*d\" }",
				    2048 - (int)strlen("http://") + over_limit, 0);
		sw_auto(sw_buf) struct sw_buf many_events = SW_BUF_INIT(4096);

		sw_buf_add_str(&many_events, "webhooks { url: \"http://a\"");
		for (int i = 0; i < 64 + over_limit; i++)
			sw_buf_add_str(&many_events, " events: node");
		sw_buf_add_str(&many_events, " }");
		assert_int_equal(update_cluster(w, long_url), over_limit ? SW_EINVAL : 0);
		assert_int_equal(update_cluster(w, sw_buf_str(&many_events)),
				 over_limit ? SW_EINVAL : 0);
	}
	world_free(w);
}

static void a_cluster_has_at_most_64_address_pools(void **state)
{
	struct world *w = world_new();

	(void)state;
	for (size_t n_pools = 64; n_pools <= 65; n_pools++) {
		sw_automsg Pb__Cluster *updated = msg_clone(&store_cluster(w->store)->base);
		Pb__ClusterUpdateRequest request = PB__CLUSTER_UPDATE_REQUEST__INIT;
		Pb__IdReply reply = PB__ID_REPLY__INIT;

		while (updated->n_address_pools < n_pools) {
			sw_autofree char *pool =
				sw_asprintf("100.%zu.0.0/16", updated->n_address_pools);

			msg_add_str(&updated->address_pools, &updated->n_address_pools, pool);
		}
		request.cluster = updated;
		assert_int_equal(handle_request(w, ctl_tx_for_cluster_update, &request, &reply),
				 n_pools == 64 ? 0 : SW_EINVAL);
	}
	world_free(w);
}

static void the_host_and_credentials_of_a_registry_are_limited_in_length(void **state)
{
	static const struct {
		int host_length, auth_length, expected_rc;
	} rows[] = {{255, 16384, 0}, {256, 8, SW_EINVAL}, {9, 16388, SW_EINVAL}};
	struct world *w = world_new();

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		/* "YTpi" is "a:b" in base64. */
		sw_autofree char *text =
			sw_asprintf("spec { name: \"%0*d\" auth: \"YTpi%0*d\" }",
				    rows[i].host_length, 0, rows[i].auth_length - 4, 0);

		STEPS(registry_set, id, {rows[i].expected_rc, text});
	}
	world_free(w);
}

static void writes_are_refused_until_the_cluster_is_initialized(void **state)
{
	static const struct {
		build_tx_fn build_tx;
		const ProtobufCMessageDescriptor *request_type, *reply_type;
	} rows[] = {
		{ctl_tx_for_ca_rotate, &pb__empty__descriptor, &pb__id_reply__descriptor},
		{ctl_tx_for_cluster_update, &pb__cluster_update_request__descriptor,
		 &pb__id_reply__descriptor},
		{ctl_tx_for_unlock_key_get, &pb__unlock_key_request__descriptor,
		 &pb__unlock_key_reply__descriptor},
		{ctl_tx_for_backup_done, &pb__empty__descriptor, &pb__id_reply__descriptor},
	};
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	(void)state;
	store_tx_remove(tx, PB__KIND__KIND_CLUSTER, 1);
	commit(w, tx);
	store_tx_free(tx);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg ProtobufCMessage *request = msg_new(rows[i].request_type),
					    *reply = msg_new(rows[i].reply_type);

		assert_int_equal(handle_request(w, rows[i].build_tx, request, reply), SW_EUNAVAIL);
	}
	assert_int_equal(handle_request(w, ctl_tx_for_join_token_get,
					&(Pb__JoinTokenRequest)PB__JOIN_TOKEN_REQUEST__INIT,
					&(Pb__JoinTokenReply)PB__JOIN_TOKEN_REPLY__INIT),
			 SW_EPRECOND);
	world_free(w);
}

static void an_unlock_key_exists_only_with_autolock(void **state)
{
	struct world *w = world_new();
	sw_autofree char *key_before = NULL;

	(void)state;
	for (int autolock = 1; autolock >= 0; autolock--) {
		assert_int_equal(update_cluster(w, autolock ? "autolock: true" : ""), 0);
		free(key_before);
		key_before = sw_strdup(store_cluster(w->store)->unlock_key);
		assert_int_equal(*key_before != 0, autolock);
		for (int rotate = 0; rotate <= 1; rotate++) {
			sw_automsg Pb__UnlockKeyReply *reply =
				msg_new(&pb__unlock_key_reply__descriptor);
			Pb__UnlockKeyRequest request = PB__UNLOCK_KEY_REQUEST__INIT;

			request.rotate = rotate;
			assert_int_equal(
				handle_request(w, ctl_tx_for_unlock_key_get, &request, reply),
				autolock ? 0 : SW_EPRECOND);
			assert_string_equal(reply->key, store_cluster(w->store)->unlock_key);
			assert_int_equal(!sw_streq(reply->key, key_before), autolock && rotate);
		}
	}
	world_free(w);
}

static void a_node_is_not_promoted_while_it_is_being_demoted(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	sw_automsg Pb__NodeUpdateRequest *request = msg_text_read(
		&pb__node_update_request__descriptor, "ref: n2 spec { role: MANAGER }");

	(void)state;
	/* A worker that still has a Raft ID is being demoted. */
	store_tx_create(tx, PB__KIND__KIND_NODE,
			msg_text_read(&pb__node__descriptor,
				      "id: n2 raft_id: 2 state: NODE_READY "
				      "spec { } description { hostname: n2 }"));
	commit(w, tx);
	store_tx_free(tx);
	assert_int_equal(handle_request(w, ctl_tx_for_node_update, request,
					&(Pb__IdReply)PB__ID_REPLY__INIT),
			 SW_EUNAVAIL);
	assert_string_equal(w->err.msg, "node n2 is still being demoted: try again in a moment");
	world_free(w);
}

/*
 * A second CA rotation is refused until every node that is up has renewed its certificate.
 * `ca_version` counts the rotations.
 */
static void only_nodes_that_are_up_delay_the_next_ca_rotation(void **state)
{
	(void)state;
	for (int node_is_up = 0; node_is_up <= 1; node_is_up++) {
		struct world *w = world_new();
		struct store_tx *tx = store_tx_new(w->store, w->now_ms);
		Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1);
		Pb__Node *n =
			msg_text_read(&pb__node__descriptor,
				      "id: 0000000000001 spec { } description { hostname: n1 }");
		Pb__IdReply reply = PB__ID_REPLY__INIT;
		char *cert, *key;

		assert_int_equal(pki_new_root(sw_id_format(1).text, &cert, &key, NULL), 0);
		c->ca_cert = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
		c->ca_key = (ProtobufCBinaryData){strlen(key), (uint8_t *)key};
		n->state = node_is_up ? PB__NODE_STATE__NODE_READY : PB__NODE_STATE__NODE_DOWN;
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
		commit(w, tx);
		store_tx_free(tx);
		assert_int_equal(handle_request(w, ctl_tx_for_ca_rotate, NULL, &reply), 0);
		assert_int_equal(reply.id, 1);
		assert_int_equal(handle_request(w, ctl_tx_for_ca_rotate, NULL, &reply),
				 node_is_up ? SW_EPRECOND : 0);
		assert_int_equal(store_cluster(w->store)->ca_version, node_is_up ? 1 : 2);
		world_free(w);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_stack_with_conflicting_or_missing_objects_is_refused),
		cmocka_unit_test(a_fixed_address_must_be_valid_and_used_by_only_one_task),
		cmocka_unit_test(webhooks_need_distinct_http_urls_and_do_not_receive_past_events),
		cmocka_unit_test(the_url_and_event_list_of_a_webhook_are_limited_in_length),
		cmocka_unit_test(a_cluster_has_at_most_64_address_pools),
		cmocka_unit_test(the_host_and_credentials_of_a_registry_are_limited_in_length),
		cmocka_unit_test(writes_are_refused_until_the_cluster_is_initialized),
		cmocka_unit_test(an_unlock_key_exists_only_with_autolock),
		cmocka_unit_test(a_node_is_not_promoted_while_it_is_being_demoted),
		cmocka_unit_test(only_nodes_that_are_up_delay_the_next_ca_rotation),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
