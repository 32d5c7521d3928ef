// links: control
// with: lib/msg_text.c
/* Tests which changes of a node make a save of the cluster due. */
#include "manager/control/backup/save_triggers.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define NAMED "spec { } description { hostname: n2 }"

static bool is_saved(const char *before, const char *edit)
{
	sw_automsg Pb__Node *old = msg_text_read(&pb__node__descriptor, before);
	sw_automsg Pb__Node *new = msg_clone(&old->base);
	const struct store_change change = {.kind = PB__KIND__KIND_NODE,
					    .old = (const struct store_object *)old,
					    .new = (const struct store_object *)new};

	msg_text_edit(new, edit);
	return save_is_triggered_by(&change);
}

static void a_node_is_saved_again_once_it_has_a_name(void **state)
{
	(void)state;
	assert_true(is_saved("spec { }", "description { hostname: n2 }"));
	assert_true(is_saved(NAMED, "description { hostname: db2 }"));
}

static void what_an_operator_sets_on_a_node_is_saved(void **state)
{
	(void)state;
	assert_true(is_saved(NAMED, "spec { labels { key: disk value: ssd } }"));
	assert_true(is_saved(NAMED, "spec { role: MANAGER }"));
	assert_true(is_saved(NAMED, "spec { availability: DRAIN }"));
}

static void what_a_node_reports_waits_for_the_next_save(void **state)
{
	(void)state;
	assert_false(is_saved(NAMED, "state: NODE_DOWN"));
	assert_false(is_saved(NAMED, "description { hostname: n2 serves_http: true }"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_node_is_saved_again_once_it_has_a_name),
		cmocka_unit_test(what_an_operator_sets_on_a_node_is_saved),
		cmocka_unit_test(what_a_node_reports_waits_for_the_next_save),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
