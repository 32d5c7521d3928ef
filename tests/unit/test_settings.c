// links: control
// with: lib/msg_text.c
/*
 * Tests updates to the cluster's settings: which changes are accepted, and what an update leaves
 * intact.
 */
#include "proto/pki/pki.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

static Pb__Cluster *read_settings(const struct world *w)
{
	return (Pb__Cluster *)ctl_redacted_copy(
		PB__KIND__KIND_CLUSTER, (const struct store_object *)store_cluster(w->store));
}

static int write_settings(struct world *w, Pb__Cluster *c)
{
	Pb__ClusterUpdateRequest request = PB__CLUSTER_UPDATE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	request.cluster = c;
	return handle_request(w, ctl_tx_for_cluster_update, &request, &reply);
}

static void set_unlimited_history(Pb__Cluster *c)
{
	c->task_history_limit = -1;
}

static void set_heartbeat(Pb__Cluster *c)
{
	c->heartbeat_ms = 5000;
}

static void set_one_hour_cert_lifetime(Pb__Cluster *c)
{
	c->node_cert_lifetime_ms = 3600 * 1000;
}

static void set_binpack_placement(Pb__Cluster *c)
{
	c->placement = PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK;
}

static void add_pool(Pb__Cluster *c)
{
	msg_add_str(&c->address_pools, &c->n_address_pools, "172.20.0.0/16");
}

static void set_invalid_history_limit(Pb__Cluster *c)
{
	c->task_history_limit = -2;
}

static void set_too_short_heartbeat(Pb__Cluster *c)
{
	c->heartbeat_ms = 499;
}

static void set_too_long_heartbeat(Pb__Cluster *c)
{
	c->heartbeat_ms = 300001;
}

static void set_too_short_cert_lifetime(Pb__Cluster *c)
{
	c->node_cert_lifetime_ms = 3600 * 1000 - 1;
}

static void set_too_long_cert_lifetime(Pb__Cluster *c)
{
	c->node_cert_lifetime_ms = UINT64_MAX;
}

static void set_invalid_placement(Pb__Cluster *c)
{
	c->placement = (Pb__PlacementStrategy)2;
}

static void remove_all_pools(Pb__Cluster *c)
{
	while (c->n_address_pools > 0)
		free(c->address_pools[--c->n_address_pools]);
}

static void add_overlapping_pool(Pb__Cluster *c)
{
	msg_add_str(&c->address_pools, &c->n_address_pools, "10.9.0.0/16");
}

static void add_too_small_pool(Pb__Cluster *c)
{
	msg_add_str(&c->address_pools, &c->n_address_pools, "192.168.0.0/24");
}

static void add_pool_with_host_bits(Pb__Cluster *c)
{
	msg_add_str(&c->address_pools, &c->n_address_pools, "192.168.1.1/16");
}

static void add_too_many_pools(Pb__Cluster *c)
{
	for (unsigned i = 0; i < 64; i++) {
		sw_autofree char *pool = sw_asprintf("172.%u.0.0/16", i);

		msg_add_str(&c->address_pools, &c->n_address_pools, pool);
	}
}

static void change_vxlan_port(Pb__Cluster *c)
{
	c->vxlan_port = 4790;
}

static void change_ca_certificate(Pb__Cluster *c)
{
	c->ca_cert.data = (uint8_t *)sw_strdup("x");
	c->ca_cert.len = 1;
}

static void set_stale_version(Pb__Cluster *c)
{
	c->version--;
}

static void each_setting_can_be_changed(void **state)
{
	void (*const changes[])(Pb__Cluster *) = {set_unlimited_history, set_heartbeat,
						  set_one_hour_cert_lifetime, set_binpack_placement,
						  add_pool};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(changes); i++) {
		struct world *w = world_new();
		Pb__Cluster *c = read_settings(w), *read_back;

		changes[i](c);
		assert_int_equal(write_settings(w, c), 0);
		read_back = read_settings(w);
		assert_true(read_back->version > c->version);
		assert_in_range(read_back->spec_version, c->version + 1, read_back->version);
		/* Only the fields that the manager maintains may differ from what was written. */
		read_back->spec_version = c->spec_version;
		read_back->version = c->version;
		read_back->updated_ms = c->updated_ms;
		assert_int_equal(read_back->longest_cert_lifetime_ms, 90ULL * 24 * 3600 * 1000);
		read_back->longest_cert_lifetime_ms = c->longest_cert_lifetime_ms;
		assert_true(msg_equal(&read_back->base, &c->base));
		msg_free(&read_back->base);
		msg_free(&c->base);
		world_free(w);
	}
}

static void stopping_unanswered_is_stored(void **state)
{
	struct world *w = world_new();
	sw_automsg Pb__Cluster *c = read_settings(w);

	(void)state;
	c->stops_unanswered = true;
	assert_int_equal(write_settings(w, c), 0);
	assert_true(store_cluster(w->store)->stops_unanswered);
	world_free(w);
}

static void writing_unchanged_settings_keeps_the_version(void **state)
{
	struct world *w = world_new();
	Pb__Cluster *c = read_settings(w);
	uint64_t old_version = store_cluster(w->store)->version;

	(void)state;
	assert_int_equal(write_settings(w, c), 0);
	assert_int_equal(store_cluster(w->store)->version, old_version);
	msg_free(&c->base);
	world_free(w);
}

/*
 * An update validates only the values that it changes, because a stored address pool may break a
 * rule that was introduced later.
 */
static void old_invalid_pools_do_not_block_other_changes(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1);

	(void)state;
	add_too_small_pool(c);
	commit(w, tx);
	store_tx_free(tx);
	c = read_settings(w);
	set_binpack_placement(c);
	assert_int_equal(write_settings(w, c), 0);
	msg_free(&c->base);
	world_free(w);
}

/* Shortening the lifetime of new certificates does not affect an existing 90-day certificate. */
static void a_removed_node_stays_revoked_until_its_certificate_expires(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__NodeRemoveRequest request = PB__NODE_REMOVE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	Pb__Node *n = sw_new(Pb__Node);
	struct store_iter it = {0};
	Pb__Cluster *c;

	(void)state;
	pb__node__init(n);
	n->id = 99;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	commit(w, tx);
	store_tx_free(tx);
	c = read_settings(w);
	set_one_hour_cert_lifetime(c);
	assert_int_equal(write_settings(w, c), 0);
	msg_free(&c->base);
	struct sw_id_text node_id = sw_id_format(99);

	request.ref = node_id.text;
	assert_int_equal(handle_request(w, ctl_tx_for_node_remove, &request, &reply), 0);
	const Pb__Revocation *r =
		(const Pb__Revocation *)store_next(w->store, PB__KIND__KIND_REVOCATION, &it);

	assert_non_null(r);
	assert_true(r->expires_ms >= 90LL * 24 * 3600 * 1000);
	world_free(w);
}

/* Only managers have the CA key: operators never receive it, and an update leaves it unchanged. */
static void the_ca_key_cannot_be_changed(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1);

	(void)state;
	c->ca_key.data = (uint8_t *)sw_strdup("key");
	c->ca_key.len = 3;
	commit(w, tx);
	store_tx_free(tx);
	c = read_settings(w);
	assert_int_equal(c->ca_key.len, 0);
	set_binpack_placement(c);
	assert_int_equal(write_settings(w, c), 0);
	assert_int_equal(store_cluster(w->store)->ca_key.len, 3);
	msg_free(&c->base);
	c = read_settings(w);
	c->ca_key = (ProtobufCBinaryData){5, (uint8_t *)sw_strdup("other")};
	assert_int_equal(write_settings(w, c), SW_EINVAL);
	assert_int_equal(store_cluster(w->store)->ca_key.len, 3);
	assert_memory_equal(store_cluster(w->store)->ca_key.data, "key", 3);
	msg_free(&c->base);
	world_free(w);
}

static void an_update_with_an_invalid_setting_changes_nothing(void **state)
{
	const struct {
		void (*change)(Pb__Cluster *);
		int expected_rc;
		const char *expected_message;
	} rows[] = {
		{set_invalid_history_limit, SW_EINVAL, "history"},
		{set_too_short_heartbeat, SW_EINVAL, "heartbeat 499ms"},
		{set_too_long_heartbeat, SW_EINVAL, "heartbeat"},
		{set_too_short_cert_lifetime, SW_EINVAL, "expiry 3599999ms: must be from 1h"},
		{set_too_long_cert_lifetime, SW_EINVAL, "must be from 1h to"},
		{set_invalid_placement, SW_EINVAL, "strategy 2"},
		{remove_all_pools, SW_EINVAL, "address pools (0)"},
		{add_too_many_pools, SW_EINVAL, "address pools (65)"},
		{add_overlapping_pool, SW_EINVAL, "10.9.0.0/16 overlaps address pool 10.0.0.0/8"},
		{add_too_small_pool, SW_EINVAL, "too small to hold a /20 subnet"},
		{add_pool_with_host_bits, SW_EINVAL, "host bits"},
		{change_vxlan_port, SW_EINVAL, "can be changed"},
		{change_ca_certificate, SW_EINVAL, "can be changed"},
		{set_stale_version, SW_ECONFLICT, "read them again"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = world_new();
		Pb__Cluster *c = read_settings(w);
		uint64_t old_version = store_cluster(w->store)->version;

		set_binpack_placement(c);
		rows[i].change(c);
		assert_int_equal(write_settings(w, c), rows[i].expected_rc);
		if (strstr(w->err.msg, rows[i].expected_message) == NULL)
			fail_msg("row %zu: %s", i, w->err.msg);
		assert_int_equal(store_cluster(w->store)->version, old_version);
		msg_free(&c->base);
		world_free(w);
	}
}

/*
 * Updates the cluster's settings. `text` lists the fields to change, in the format of
 * lib/msg_text.h. "-FIELD" clears a field.
 */
static int edit_settings(struct world *w, const char *text)
{
	sw_automsg Pb__Cluster *c = read_settings(w);

	msg_text_edit(c, text);
	return write_settings(w, c);
}

static void unrelated_changes_preserve_the_unlock_key_and_webhook_delivery_progress(void **state)
{
	struct world *w = world_new();

	(void)state;
	assert_int_equal(edit_settings(w, "autolock: true webhooks { url: \"http://a\" }"), 0);
	sw_automsg Pb__Cluster *original = msg_clone(&store_cluster(w->store)->base);

	assert_string_not_equal(original->unlock_key, "");
	assert_int_not_equal(original->webhooks[0]->delivered_index, 0);
	assert_int_equal(edit_settings(w, "format_upgrade_on_hold: true"), 0);
	assert_true(store_cluster(w->store)->format_upgrade_on_hold);
	assert_string_equal(store_cluster(w->store)->unlock_key, original->unlock_key);
	assert_int_equal(store_cluster(w->store)->webhooks[0]->delivered_index,
			 original->webhooks[0]->delivered_index);
	assert_int_equal(edit_settings(w, "format_version: 77"), SW_EPRECOND);
	assert_int_not_equal(edit_settings(w, "address_pools: \"10.0.0.1/8\""), 0);
	assert_int_equal(edit_settings(w, "-autolock"), 0);
	assert_string_equal(store_cluster(w->store)->unlock_key, "");
	world_free(w);
}

static void a_rotation_creates_a_new_ca_that_is_cross_signed_by_the_old_one(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Cluster *edited_cluster = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1);
	sw_autofree char *old_ca_cert = NULL, *old_key = NULL;
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	(void)state;
	assert_int_equal(pki_new_root("c", &old_ca_cert, &old_key, NULL), 0);
	edited_cluster->ca_cert =
		(ProtobufCBinaryData){strlen(old_ca_cert), (uint8_t *)sw_strdup(old_ca_cert)};
	edited_cluster->ca_key =
		(ProtobufCBinaryData){strlen(old_key), (uint8_t *)sw_strdup(old_key)};
	commit(w, tx);
	store_tx_free(tx);
	/* `cross_certs` holds each new CA certificate, cross-signed by the previous CA. */
	for (int i = 0; i < 2; i++) {
		assert_int_equal(handle_request(w, ctl_tx_for_ca_rotate, NULL, &reply), 0);
		const Pb__Cluster *c = store_cluster(w->store);
		sw_autofree char *ca_cert = sw_strndup((char *)c->ca_cert.data, c->ca_cert.len),
				 *key = sw_strndup((char *)c->ca_key.data, c->ca_key.len),
				 *cross_certs = sw_strndup((char *)c->cross_certs.data,
							   c->cross_certs.len);

		assert_string_not_equal(key, old_key);
		assert_int_equal(pki_check_cert_ignoring_time(ca_cert, key, ca_cert, NULL), 0);
		assert_int_equal(pki_check_cert_ignoring_time(cross_certs, key, old_ca_cert, NULL),
				 0);
	}
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_setting_can_be_changed),
		cmocka_unit_test(stopping_unanswered_is_stored),
		cmocka_unit_test(writing_unchanged_settings_keeps_the_version),
		cmocka_unit_test(old_invalid_pools_do_not_block_other_changes),
		cmocka_unit_test(a_removed_node_stays_revoked_until_its_certificate_expires),
		cmocka_unit_test(the_ca_key_cannot_be_changed),
		cmocka_unit_test(an_update_with_an_invalid_setting_changes_nothing),
		cmocka_unit_test(
			unrelated_changes_preserve_the_unlock_key_and_webhook_delivery_progress),
		cmocka_unit_test(a_rotation_creates_a_new_ca_that_is_cross_signed_by_the_old_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
