// links: control
// with: lib/msg_text.c
/* Tests which deploys the leader takes from a swarmctl of the previous release. */
#include "base/str.h"
#include "manager/control/operator/clients.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/yes_fixture.h"

#define WEB(container) \
	"services { name: shop_web replicas: 1 task { container { image: web " container " } } } "
#define REVIEWED "risk_terms { takes_backups: true }"

static struct world *w;
static Pb__StackApplyReply *reply;

static void deploy(const char *spec)
{
	sw_autofree char *text = sw_asprintf("prune: true spec { name: shop %s }", spec);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);
	sw_automsg Pb__StackApplyReply *deployed = NULL;

	if (deploy_with_yes(w, r, &deployed) != 0)
		fail_msg("%s", w->err.msg);
}

/* Pretends that two settings are new in this release. */
static int check(uint32_t release, const char *stack, const char *rest)
{
	const struct format_requirement table[] = {
		{newest_supported_format, &pb__container_spec__descriptor, "hostname"},
		{newest_supported_format, &pb__volume_policy__descriptor, "max_pause_ms"},
		{0}};
	sw_autofree char *text = sw_asprintf("spec { name: %s } %s", stack, rest);
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);

	msg_cleanup(&reply);
	reply = new_stack_apply_reply();
	return client_check_deploy(w->store, table, release, r, reply, &w->err);
}

static void a_project_without_new_keys_is_deployed_with_a_warning(void **state)
{
	(void)state;
	deploy(WEB(""));
	assert_int_equal(check(oldest_supported_format, "shop", REVIEWED), 0);
	assert_int_equal(reply->n_command_warnings, 1);
	assert_non_null(strstr(reply->command_warnings[0], "deploy/client --from USER@MANAGER"));
	/* A follower of release 0.6 passes a current client's call on as its own. */
	assert_int_equal(check(oldest_supported_format, "shop",
			       "risk_terms { takes_backups: true variables { } }"),
			 0);
	assert_int_equal(reply->n_command_warnings, 0);
}

static void a_new_key_of_a_service_refuses_only_its_project(void **state)
{
	(void)state;
	deploy(WEB("hostname: shop"));
	assert_int_equal(check(oldest_supported_format, "shop", REVIEWED), SW_EPRECOND);
	assert_non_null(strstr(w->err.msg, "(hostname)"));
	assert_int_equal(check(oldest_supported_format, "shop", "dry_run: true"), SW_EPRECOND);
	assert_int_equal(check(oldest_supported_format, "blog", REVIEWED), 0);
	assert_int_equal(check(newest_supported_format, "shop", REVIEWED), 0);
	assert_int_equal(reply->n_warnings, 0);
	deploy(WEB(""));
	assert_int_equal(check(oldest_supported_format, "shop", REVIEWED), 0);
}

static void a_new_key_of_the_project_refuses_it(void **state)
{
	(void)state;
	deploy(WEB("") "volume_policies { is_default: true standby_every_ms: 10000 max_pause_ms: "
		       "9000 }");
	assert_int_equal(check(oldest_supported_format, "shop", REVIEWED), SW_EPRECOND);
	assert_non_null(strstr(w->err.msg, "(max_pause_ms)"));
}

static void an_older_client_is_known_behind_a_follower_of_the_previous_release(void **state)
{
	(void)state;
	deploy(WEB(""));
	assert_int_equal(check(oldest_supported_format, "shop", "risk_terms { holds: true }"),
			 SW_EPRECOND);
	assert_non_null(strstr(w->err.msg, "too old for this cluster"));
	assert_int_equal(check(/* another program */ 0, "shop", ""), 0);
}

static int set_up(void **state)
{
	(void)state;
	w = world_new();
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	msg_free((ProtobufCMessage *)take_ptr(&reply));
	return 0;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_project_without_new_keys_is_deployed_with_a_warning),
		TEST(a_new_key_of_a_service_refuses_only_its_project),
		TEST(a_new_key_of_the_project_refuses_it),
		TEST(an_older_client_is_known_behind_a_follower_of_the_previous_release),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
