// links: cli
// with: lib/fake_manager.c lib/canned.c lib/msg_text.c
/*
 * Tests that the client sends no field that the cluster's format lacks, and what that costs in calls.
 *
 * Defining SW_NEXT_RELEASE simulates release 0.8, which introduces the field Cluster.placement.
 */
#define SW_NEXT_RELEASE
#include "base/fs.h"
#include "cli/client/client.h"
#include "proto/format_version.c" /* NOLINT(bugprone-suspicious-include): compiled anew */
#include "tests/lib/fake_manager.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>

#include <cmocka.h>

#define OLD_FIELD "cluster { format_version: 7 heartbeat_ms: 1 }"
#define NEW_FIELD "cluster { format_version: 7 placement: PLACEMENT_BINPACK }"

static char dir[] = "/tmp/test_client_format.XXXXXX";
static struct fake_manager *manager;
static struct client *client;
static struct sw_error error;

static int update_cluster(uint32_t cluster_format, const char *text)
{
	sw_automsg Pb__ClusterUpdateRequest *request =
		msg_text_read(&pb__cluster_update_request__descriptor, text);
	sw_automsg Pb__IdReply *reply = NULL;

	snprintf(manager->canned.response_lines, CANNED_TEXT_MAX,
		 "answer ClusterGet cluster { format_version: %u }\n", cluster_format);
	manager->canned.requests[0] = 0;
	manager->n_calls = 0;
	return client_call(client, METHOD_ClusterUpdate, &request->base, &reply, &error);
}

static void only_a_new_field_makes_the_client_ask_for_the_format(void **state)
{
	(void)state;
	assert_int_equal(update_cluster(oldest_supported_format, OLD_FIELD), 0);
	assert_int_equal(manager->n_calls, 1);

	assert_int_equal(update_cluster(oldest_supported_format, NEW_FIELD), SW_EPRECOND);
	assert_non_null(strstr(error.msg, "Cluster.placement needs format version 0.8"));
	assert_string_equal(manager->canned.requests, "ClusterGet\n");

	/* The client notices that the format has been upgraded, and then remembers it. */
	assert_int_equal(update_cluster(newest_supported_format, NEW_FIELD), 0);
	assert_int_equal(manager->n_calls, 2);
	assert_int_equal(update_cluster(newest_supported_format, NEW_FIELD), 0);
	assert_int_equal(manager->n_calls, 1);
}

static int set_up(void **state)
{
	(void)state;
	signal(SIGPIPE, SIG_IGN); /* the client hangs up on its probe of the socket */
	manager = fake_manager_start(mkdtemp(dir));
	return client_new(&(struct client_options){.run_dir = dir, .context = ""}, &client, &error);
}

static int tear_down(void **state)
{
	(void)state;
	client_free(client);
	fake_manager_stop(manager);
	return sw_remove_tree(dir, &error);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_new_field_makes_the_client_ask_for_the_format)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
