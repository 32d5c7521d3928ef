// links: store
// with: lib/msg_text.c
/*
 * Tests that a transaction cannot use a new field until the cluster has reached the format version
 * that introduced the field.
 *
 * Defining SW_NEXT_RELEASE simulates release 0.8, which introduces the field Cluster.placement.
 */
#define SW_NEXT_RELEASE
#include "proto/format_version.c"
#include "tests/lib/msg_text.h"
#include "tests/unit/assignment_fixture.h"

static void a_new_field_needs_the_new_format_version(void **state)
{
	(void)state;
	for (uint32_t minor_version = 7; minor_version <= 8; minor_version++) {
		struct store *s = store_new();
		struct store_tx *tx = store_tx_new(s, 1);
		Pb__Cluster *c = msg_text_read(&pb__cluster__descriptor, "id: 1");
		uint64_t index = 0, cluster_id = c->id;
		struct sw_error err;

		c->format_version = FORMAT_VERSION(0, minor_version);
		store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
		add_service_and_task(tx, 1);
		commit_to_store(s, &index, tx);
		tx = store_tx_new(s, 2);
		store_tx_remove(tx, PB__KIND__KIND_TASK, TASK_ID);
		c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, cluster_id);
		assert_int_equal(store_tx_check_format_version(tx, &err), 0);
		c->placement = 1;
		assert_int_equal(store_tx_check_format_version(tx, &err),
				 minor_version < 8 ? SW_EPRECOND : 0);
		if (minor_version < 8)
			assert_non_null(
				strstr(err.msg, "Cluster.placement needs format version 0.8"));
		store_tx_free(tx);
		store_free(s);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_field_needs_the_new_format_version),
	};

	alarm(300);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
