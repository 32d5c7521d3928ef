// links: container
/* Tests how a container's capabilities are resolved, and how signal names are parsed. */
#include "base/process.h"
#include "runtime/container/profile.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define ALL_CAPS UINT64_MAX

/*
 * Whether a container ends up with `cap`. `add` and `drop` each name a capability to add or drop,
 * or are NULL. `host_caps` is the bit mask of the host's capabilities.
 */
static bool has_cap(const char *add, const char *drop, uint64_t host_caps, const char *cap)
{
	char *add_list[] = {(char *)add}, *drop_list[] = {(char *)drop};
	struct sw_error err;
	json_t *caps, *name;
	bool found = false;
	size_t i;

	if (rt_resolve_caps(add_list, add != NULL, drop_list, drop != NULL, /* privileged */ false,
			    host_caps, &caps, &err) != 0)
		fail_msg("%s", err.msg);
	json_array_foreach (caps, i, name)
		found |= strcmp(json_string_value(name), cap) == 0;
	json_decref(caps);
	return found;
}

static void capabilities_are_added_and_dropped(void **state)
{
	(void)state;
	assert_true(has_cap(NULL, NULL, ALL_CAPS, "CAP_CHOWN"));
	assert_false(has_cap(NULL, NULL, ALL_CAPS, "CAP_SYS_ADMIN"));
	assert_true(has_cap("sys_admin", NULL, ALL_CAPS, "CAP_SYS_ADMIN"));
	assert_false(has_cap(NULL, "CAP_CHOWN", ALL_CAPS, "CAP_CHOWN"));
	assert_true(has_cap("CHOWN", "ALL", ALL_CAPS, "CAP_CHOWN"));
	assert_false(has_cap("CHOWN", "ALL", ALL_CAPS, "CAP_KILL"));
	assert_true(has_cap("ALL", "CHOWN", ALL_CAPS, "CAP_SYS_ADMIN"));
	assert_false(has_cap("ALL", "CHOWN", ALL_CAPS, "CAP_CHOWN"));
	/* As in Docker, a capability that is named in both lists is kept. */
	assert_true(has_cap("CHOWN", "CHOWN", ALL_CAPS, "CAP_CHOWN"));
}

/* The OCI runtime refuses to start a container that asks for a capability the host lacks. */
static void a_container_gets_no_capability_that_the_host_lacks(void **state)
{
	char *add[] = {(char *)"SYS_ADMIN"};
	uint64_t host_caps =
		ALL_CAPS & ~((uint64_t)1 << 0 | (uint64_t)1 << 21); /* CHOWN, SYS_ADMIN */
	struct sw_error err;
	json_t *caps;

	(void)state;
	assert_false(has_cap(NULL, NULL, host_caps, "CAP_CHOWN"));
	assert_false(has_cap("ALL", NULL, host_caps, "CAP_SYS_ADMIN"));
	assert_int_equal(
		rt_resolve_caps(add, 1, NULL, 0, /* privileged */ false, host_caps, &caps, &err),
		SW_EUNSUPP);
}

static void signals_can_be_given_by_name_or_number(void **state)
{
	(void)state;
	assert_int_equal(sw_signal_number("SIGTERM"), SIGTERM);
	assert_int_equal(sw_signal_number("quit"), SIGQUIT);
	assert_int_equal(sw_signal_number("9"), SIGKILL);
	assert_int_equal(sw_signal_number("SIGRTMIN+3"), 37);
	assert_int_equal(sw_signal_number("RTMAX-1"), 63);
	assert_int_equal(sw_signal_number("sighup"), SIGHUP);
	assert_int_equal(sw_signal_number("SYS"), SIGSYS);
	assert_int_equal(sw_signal_number("64"), 64);
	assert_int_equal(sw_signal_number("65"), 0);
	assert_int_equal(sw_signal_number("RTMIN"), 34);
	assert_int_equal(sw_signal_number("rtmax"), 64);
	assert_int_equal(sw_signal_number("RTMIN+30"), 64);
	assert_int_equal(sw_signal_number("RTMAX-30"), 34);
	assert_int_equal(sw_signal_number("RTMIN+31"), 0);
	assert_int_equal(sw_signal_number("RTMAX-31"), 0);
	assert_int_equal(sw_signal_number("RTMIN-1"), 0);
	assert_int_equal(sw_signal_number("RTMAX+1"), 0);
	assert_int_equal(sw_signal_number("OTHER+1"), 0);
	assert_int_equal(sw_signal_number("OTHER-1"), 0);
	assert_int_equal(sw_signal_number("SIGNONE"), 0);
}

static void every_entry_of_the_add_and_drop_lists_is_checked_and_applied(void **state)
{
	char *add[] = {"BPF", "cap_syslog", "OTHER"}, *drop[] = {"KILL", "CHOWN", "all", "OTHER"};
	static const struct {
		size_t n_add, n_drop; /* how many entries of `add` and `drop` are used */
		bool privileged;
		size_t n_caps; /* the length of the result, or 0 if the lists are refused */
	} cases[] = {{2, 0, false, 16}, {0, 2, false, 12}, {2, 3, false, 2},
		     {0, 0, true, 41},  {3, 0, false, 0},  {0, 4, false, 0}};

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		json_t *caps = NULL;

		assert_int_equal(rt_resolve_caps(add, cases[i].n_add, drop, cases[i].n_drop,
						 cases[i].privileged, ALL_CAPS, &caps, NULL),
				 cases[i].n_caps > 0 ? 0 : SW_EINVAL);
		assert_int_equal(json_array_size(caps), cases[i].n_caps);
		json_decref(caps);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(capabilities_are_added_and_dropped),
		cmocka_unit_test(a_container_gets_no_capability_that_the_host_lacks),
		cmocka_unit_test(signals_can_be_given_by_name_or_number),
		cmocka_unit_test(every_entry_of_the_add_and_drop_lists_is_checked_and_applied),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
