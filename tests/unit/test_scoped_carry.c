// links: control
// with: lib/msg_text.c
/* Tests that a context for one project can carry that project's data, and no other. */
#include "manager/scope/gifts.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"
#include "proto/methods.h"
#include "tests/unit/data_fixture.h"

#define OWN_VOLUME(name) "volumes { name: " name " labels { key: " STACK_LABEL " value: shop } } "
#define PROJECT(mount)   SERVICE("shop_db", mount) OWN_VOLUME("shop_old") OWN_VOLUME("shop_new")
#define VOLUME(name)     VOLUME_AT(name, "/m")
#define FOLDER \
	BIND(PROJECTS_DIR "/shop/files/data", "project { shared: true host_path: \"/srv/data\" }")

static int deploy_as(enum rpc_role role, const char *options, const char *services)
{
	const struct ctl_write_method method = {&(const struct rpc_method){RPC_Control_StackApply},
						ctl_tx_for_stack_apply};
	const struct rights rights = rights_of(w->store, role, "ci");
	sw_autofree char *text = sw_asprintf("%s spec { name: shop %s }", options, services);
	sw_automsg ProtobufCMessage *r = msg_text_read(&pb__stack_apply_request__descriptor, text);
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	int rc = ctl_build_write(&w->control, &rights, &method, tx, r, &reply->base, &w->err);

	if (rc == 0)
		commit(w, tx);
	store_tx_free(tx);
	sw_buf_reset(&said);
	remember(reply->notes, reply->n_notes);
	settle();
	return rc;
}

static void give(const char *services)
{
	if (deploy_as(RPC_ROLE_OPERATOR, "", services) != 0)
		fail_msg("%s", w->err.msg);
}

static int carry_with_key(const char *services)
{
	return deploy_as(RPC_ROLE_PROJECT, "carry_data: true", services);
}

static int set_up_with_key(void **state)
{
	sw_automsg Pb__OperatorIssueRequest *r =
		msg_text_read(&pb__operator_issue_request__descriptor, "projects: shop");
	struct store_tx *tx;

	set_up(state);
	tx = store_tx_new(w->store, w->now_ms);
	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1), "ca_key: key");
	store_tx_create(tx, PB__KIND__KIND_OPERATOR,
			msg_text_read(&pb__operator__descriptor, "id: ci name: ci projects: shop"));
	assert_int_equal(ctl_open_projects(&w->control, tx, r, &w->err), 0);
	commit(w, tx);
	store_tx_free(tx);
	return 0;
}

static void a_key_carries_its_own_volume(void **state)
{
	(void)state;
	give(PROJECT(VOLUME("shop_old")));
	if (carry_with_key(PROJECT(VOLUME("shop_new"))) != 0)
		fail_msg("%s", w->err.msg);
	assert_has(sw_buf_str(&said), "shop_new gets a copy of shop_old");
}

static void a_key_carries_its_own_folder(void **state)
{
	(void)state;
	give(PROJECT(FOLDER));
	assert_int_equal(carry_with_key(PROJECT(VOLUME("shop_new"))), 0);
	assert_has(sw_buf_str(&said), "shop_new gets a copy of shop:./data");
}

static void assert_withdrawn_data_stays_out(const char *given, const char *refusal)
{
	give(given);
	give(PROJECT(VOLUME("shop_new")));
	assert_int_equal(carry_with_key(PROJECT(VOLUME("shop_new"))), SW_EDENIED);
	assert_has(w->err.msg, refusal);
}

static void a_key_copies_no_withdrawn_host_path(void **state)
{
	(void)state;
	assert_withdrawn_data_stays_out(PROJECT(BIND("/srv/secret", "")), "a copy of /srv/secret");
}

static void a_key_copies_no_withdrawn_volume(void **state)
{
	(void)state;
	assert_withdrawn_data_stays_out(PROJECT(VOLUME("blog_rows")), "a copy of blog_rows");
}

static void a_key_copies_no_withdrawn_folder_of_a_node(void **state)
{
	(void)state;
	assert_withdrawn_data_stays_out(PROJECT(FOLDER), "a node's own copy at /srv/data");
}

static void a_key_may_leave_given_data_behind(void **state)
{
	(void)state;
	give(PROJECT(BIND("/srv/given", "")));
	if (deploy_as(RPC_ROLE_PROJECT, "", PROJECT(VOLUME("shop_new"))) != 0)
		fail_msg("%s", w->err.msg);
	assert_non_null(store_next_volume_copy(w->store, "/srv/given", &(struct store_iter){0})
				->hidden_from);
}

static void a_key_names_no_pair_from_another_project(void **state)
{
	(void)state;
	deploy_stack("", "blog", SERVICE("blog_db", VOLUME("blog_rows")));
	give(PROJECT(VOLUME("shop_old")));
	assert_int_equal(deploy_as(RPC_ROLE_PROJECT,
				   "risk_terms { carries { from: blog_rows to: shop_new } }",
				   PROJECT(VOLUME("shop_new"))),
			 SW_EDENIED);
	assert_has(w->err.msg, "only a full operator can carry data from or to");
	assert_int_equal(deploy_as(RPC_ROLE_PROJECT,
				   "risk_terms { carries { from: shop_old to: shop_new } }",
				   PROJECT(VOLUME("shop_new"))),
			 0);
	assert_has(sw_buf_str(&said), "shop_new gets a copy of shop_old");
}

static int carry_later_with_key(const char *text)
{
	const struct ctl_write_method method = {&(const struct rpc_method){RPC_Control_VolumeCarry},
						ctl_tx_for_volume_carry};
	const struct rights rights = rights_of(w->store, RPC_ROLE_PROJECT, "ci");
	sw_automsg ProtobufCMessage *r = msg_text_read(&pb__volume_carry_request__descriptor, text);
	sw_automsg ProtobufCMessage *reply = msg_new(&pb__volume_carry_reply__descriptor);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	int rc = ctl_build_write(&w->control, &rights, &method, tx, r, reply, &w->err);

	store_tx_free(tx);
	return rc;
}

static void a_key_brings_back_only_its_own_data(void **state)
{
	(void)state;
	deploy_stack("", "blog", SERVICE("blog_db", VOLUME("blog_rows")));
	give(PROJECT(VOLUME("shop_old")));
	give(PROJECT(VOLUME("shop_new")));
	assert_int_equal(carry_later_with_key("name: blog_rows to: shop_new"), SW_EDENIED);
	assert_has(w->err.msg, "blog_rows is no data of the context's project");
	assert_int_equal(carry_later_with_key("name: shop_old to: blog_rows"), SW_EDENIED);
	assert_has(w->err.msg, "blog_rows is no data of the context's project");
	if (carry_later_with_key("name: shop_old") != 0)
		fail_msg("%s", w->err.msg);
}

#define BACKUP(name, keep)                \
	"volume_policies { source: " name \
	" backup { target: far cron: \"@daily\" keep_last: " keep " } } "

static void backups_follow_the_data_to_its_new_name(void **state)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	(void)state;
	store_tx_create(tx, PB__KIND__KIND_BACKUP_TARGET,
			msg_text_read(&pb__backup_target__descriptor, "id: t spec { name: far }"));
	commit(w, tx);
	store_tx_free(tx);
	give(PROJECT(VOLUME("shop_old")) BACKUP("shop_old", "30"));
	assert_int_equal(carry_with_key(PROJECT(VOLUME("shop_new"))), SW_EDENIED);
	assert_has(w->err.msg, "the data in shop_old without the limit \"backups to far\"");
	assert_int_equal(carry_with_key(PROJECT(VOLUME("shop_new")) BACKUP("shop_new", "30")), 0);
	assert_int_equal(deploy_as(RPC_ROLE_PROJECT, "", PROJECT(VOLUME("shop_new"))), SW_EDENIED);
	assert_has(w->err.msg, "the data in shop_new without the limit \"backups to far\"");
}

#define KEY_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_with_key, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		KEY_TEST(a_key_carries_its_own_volume),
		KEY_TEST(a_key_carries_its_own_folder),
		KEY_TEST(a_key_brings_back_only_its_own_data),
		KEY_TEST(a_key_may_leave_given_data_behind),
		KEY_TEST(a_key_names_no_pair_from_another_project),
		KEY_TEST(backups_follow_the_data_to_its_new_name),
		KEY_TEST(a_key_copies_no_withdrawn_host_path),
		KEY_TEST(a_key_copies_no_withdrawn_volume),
		KEY_TEST(a_key_copies_no_withdrawn_folder_of_a_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
