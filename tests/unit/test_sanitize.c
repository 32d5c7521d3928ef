// links: dispatch
/*
 * Tests the checks and limits that a manager applies to the task statuses and the node description
 * that an agent sends.
 */
#include "base/str.h"
#include "manager/dispatch/sanitize.h"
#include "proto/generic_resources.h"
#include "tests/unit/assignment_fixture.h"

#include <string.h>

enum { ASSIGNED_NODE = 1, OTHER_NODE };

static void statuses_are_truncated_and_accepted_only_from_the_assigned_node(void **state)
{
	struct store *s = store_new();
	struct store_tx *tx = store_tx_new(s, 1);
	static char text[100000];
	Pb__TaskStatus reported_status = PB__TASK_STATUS__INIT, *sanitized_status;
	uint64_t log_index = 0;

	(void)state;
	add_service_and_task(tx, ASSIGNED_NODE);
	commit_to_store(s, &log_index, tx);
	memset(text, 'x', sizeof text - 1);
	reported_status.task_id = TASK_ID;
	reported_status.message = text;
	assert_null(sanitize_status(s, OTHER_NODE, &reported_status));
	sanitized_status = sanitize_status(s, ASSIGNED_NODE, &reported_status);
	assert_int_equal(strlen(sanitized_status->message), AGENT_STATUS_TEXT_MAX);
	msg_free(&sanitized_status->base);
	reported_status.task_id = TASK_ID + 1000; /* a task that this manager does not know yet */
	reported_status.message = (char *)"starting";
	sanitized_status = sanitize_status(s, OTHER_NODE, &reported_status);
	assert_string_equal(sanitized_status->message, "starting");
	msg_free(&sanitized_status->base);
	store_free(s);
}

static void the_size_of_a_node_description_is_limited(void **state)
{
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	static char text[AGENT_DESCRIPTION_MAX + 1];
	struct sw_error err;

	(void)state;
	d.hostname = (char *)"n1";
	assert_int_equal(check_description_limits(&d, &err), 0);
	memset(text, 'x', sizeof text - 1);
	d.hostname = text;
	assert_int_equal(check_description_limits(&d, &err), SW_ETOOBIG);
	while (protobuf_c_message_get_packed_size(&d.base) > AGENT_DESCRIPTION_MAX)
		d.hostname++;
	assert_int_equal(check_description_limits(&d, &err), 0);
}

/*
 * The scheduler's work grows quadratically with the number of generic resources (such as GPUs) on a
 * node.
 */
static void the_number_of_generic_resources_is_limited(void **state)
{
	Pb__GenericResource resource = PB__GENERIC_RESOURCE__INIT, *list[GENERIC_RESOURCES_MAX + 1];
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	Pb__Resources resources = PB__RESOURCES__INIT;
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(list); i++)
		list[i] = &resource;
	d.resources = &resources;
	resources.generic = list;
	resources.n_generic = GENERIC_RESOURCES_MAX;
	assert_int_equal(check_description_limits(&d, &err), 0);
	resources.n_generic++;
	assert_int_equal(check_description_limits(&d, &err), SW_ETOOBIG);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(statuses_are_truncated_and_accepted_only_from_the_assigned_node),
		cmocka_unit_test(the_size_of_a_node_description_is_limited),
		cmocka_unit_test(the_number_of_generic_resources_is_limited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
