// links: proto
// with: lib/msg_text.c
/* Tests how `stack plan` shows the differences between two specs. */
#include "proto/msg_diff.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/msg.h"
#include "proto/types.pb-c.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void diff_on_line(void *arg, const char *line)
{
	sw_buf_addf(arg, "%s\n", line);
}

static void expect_diff(const Pb__ContainerSpec *a, const Pb__ContainerSpec *b, size_t max_lines,
			const char *expected)
{
	struct sw_buf out = SW_BUF_INIT(4096);

	msg_diff(&pb__container_spec__descriptor, a != NULL ? &a->base : NULL,
		 b != NULL ? &b->base : NULL, max_lines, diff_on_line, &out);
	assert_string_equal(sw_buf_str(&out), expected);
	sw_buf_fini(&out);
}

static void each_difference_is_reported_once(void **state)
{
	static char *old_env[] = {(char *)"A=1", (char *)"B=2", (char *)"A=1"};
	static char *new_env[] = {(char *)"B=2", (char *)"A=1", (char *)"C=3"};
	Pb__ContainerSpec a = PB__CONTAINER_SPEC__INIT, b = PB__CONTAINER_SPEC__INIT;

	(void)state;
	a.image = (char *)"web:1";
	b.image = (char *)"web:2";
	expect_diff(&a, &a, 10, "");
	expect_diff(&a, &b, 10, "image: web:1 -> web:2\n");
	expect_diff(NULL, &b, 10, "image: (none) -> web:2\n");
	a.env = old_env;
	b.env = new_env;
	a.n_env = b.n_env = 3;
	/* A=1 was listed twice, and one copy was removed. */
	expect_diff(&a, &b, 10, "image: web:1 -> web:2\nenv: - A=1\nenv: + C=3\n");
	expect_diff(&a, &b, 1, "image: web:1 -> web:2\n… and 2 more\n");
}

static void a_changed_list_item_is_shown_as_removed_and_added(void **state)
{
	Pb__Mount old_mount = PB__MOUNT__INIT, new_mount = PB__MOUNT__INIT,
		  *old_mounts[] = {&old_mount}, *new_mounts[] = {&new_mount};
	Pb__ContainerSpec a = PB__CONTAINER_SPEC__INIT, b = PB__CONTAINER_SPEC__INIT;

	(void)state;
	old_mount.source = new_mount.source = (char *)"data";
	old_mount.target = new_mount.target = (char *)"/data";
	new_mount.read_only = true;
	a.mounts = old_mounts;
	b.mounts = new_mounts;
	a.n_mounts = b.n_mounts = 1;
	expect_diff(&a, &b, 10,
		    "mounts: - {source: data, target: /data}\n"
		    "mounts: + {source: data, target: /data, read_only: true}\n");
}

static void every_kind_of_field_is_compared(void **state)
{
	/* Each row has the old spec, the new spec, and their difference. */
	static const char *const cases[][3] = {
		{"", "init: false", "init: (none) -> false\n"},
		{"stop_grace_ms: 0", "", "stop_grace_ms: 0 -> (none)\n"},
		{"", "shm_size: 4294967296", "shm_size: 0 -> 4294967296\n"},
		{"", "oom_score_adj: -5", "oom_score_adj: 0 -> -5\n"},
		{"healthcheck { retries: 3 }", "", "healthcheck.retries: 3 -> 0\n"},
		{"", "ulimits { soft: -4294967296 }", "ulimits: + {soft: -4294967296}\n"},
		{"", "mounts { type: MOUNT_TMPFS }", "mounts: + {type: mount-tmpfs}\n"},
		{"", "post_start { command: a command: b }", "post_start: + {command: [a, b]}\n"},
		{"", "mounts { }", "mounts: + {}\n"},
		{"", "mounts { labels { key: \"a\" } target: \"/a\" }", "mounts: + {target: /a}\n"},
		{"", "labels { key: \"a\" value: \"b\" }", "labels: + a=b\n"},
		{"dns: \"a\" dns: \"a\" dns: \"b\"", "dns: \"a\" dns: \"b\" dns: \"a\"",
		 "dns: reordered\n"},
		{"secrets { } secrets { object_id: 1 }", "secrets { } secrets { object_id: 2 }",
		 "secrets: same entries, new content\n"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_automsg Pb__ContainerSpec *a =
			msg_text_read(&pb__container_spec__descriptor, cases[i][0]);
		sw_automsg Pb__ContainerSpec *b =
			msg_text_read(&pb__container_spec__descriptor, cases[i][1]);

		expect_diff(a, b, 1, cases[i][2]);
	}
}

static void fractions_and_unknown_enum_values_are_shown(void **state)
{
	Pb__UpdateConfig a = PB__UPDATE_CONFIG__INIT, b = a;
	Pb__Mount known_type = PB__MOUNT__INIT, unknown_type = known_type;
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(4096);

	(void)state;
	b.max_failure_ratio = 0.25;
	unknown_type.type = (Pb__MountType)99;
	msg_diff(a.base.descriptor, &a.base, &b.base, 10, diff_on_line, &out);
	msg_diff(known_type.base.descriptor, &known_type.base, &unknown_type.base, 10, diff_on_line,
		 &out);
	assert_string_equal(sw_buf_str(&out),
			    "max_failure_ratio: 0 -> 0.25\ntype: mount-bind -> ?\n");
}

static void bytes_are_compared_but_not_shown(void **state)
{
	sw_automsg ProtobufCMessage *a =
		msg_text_read(&pb__cluster__descriptor, "id: 1 ca_key: \"ab\"");
	sw_automsg ProtobufCMessage *b =
		msg_text_read(&pb__cluster__descriptor, "ca_cert: \"xy\" ca_key: \"ac\"");
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(4096);

	(void)state;
	msg_diff(a->descriptor, a, b, 10, diff_on_line, &out);
	assert_string_equal(sw_buf_str(&out),
			    "ca_cert: (0 bytes) -> (2 bytes)\nca_key: new content\n");
}

static void long_values_are_truncated_in_the_diff(void **state)
{
	sw_autofree char *old_value = sw_asprintf("A=1%5000s", ""),
			 *new_value = sw_asprintf("A=2%5000s", "");
	sw_autofree char *expected =
		sw_asprintf("env: - %.200s\nenv: + %.200s\n", old_value, new_value);
	Pb__ContainerSpec a = PB__CONTAINER_SPEC__INIT, b = PB__CONTAINER_SPEC__INIT;

	(void)state;
	a.env = &old_value;
	b.env = &new_value;
	a.n_env = b.n_env = 1;
	expect_diff(&a, &b, 10, expected);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_difference_is_reported_once),
		cmocka_unit_test(a_changed_list_item_is_shown_as_removed_and_added),
		cmocka_unit_test(every_kind_of_field_is_compared),
		cmocka_unit_test(fractions_and_unknown_enum_values_are_shown),
		cmocka_unit_test(bytes_are_compared_but_not_shown),
		cmocka_unit_test(long_values_are_truncated_in_the_diff),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
