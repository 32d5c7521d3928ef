// links: control
// with: lib/msg_text.c
/* Tests what a release is named and consists of, how it is deployed again, and who may have it kept. */
#include "base/str.h"
#include "manager/control/backup/releases.h"
#include "manager/data/copies.h"
#include "manager/leader/migrate.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

#define ZEROS     "00000000000000000000000000000000000000000000000000000000000000"
#define KEY(c)    "project { key: " c "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk } "
#define SECRET(x) "secrets { name: s_key data: " x " } "
#define SERVICE(name, container) \
	"services { name: " name " replicas: 1 task { container { " container " } } } "
#define WEB SERVICE("s_web", "image: web secrets { name: s_key target: key }")
#define SITE                                                                                     \
	SERVICE("s_site", "image: nginx mounts { source: \"/var/lib/swarm/projects/s/files/a\" " \
			  "target: \"/a\" read_only: true project { tree: \"" ZEROS "01\" } }")
#define STACK(objects) "spec { name: s " objects "}"

static struct world *world;

static int set_up(void **state)
{
	(void)state;
	world = world_new();
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(world);
	return 0;
}

static void apply(build_tx_fn build, const Pb__StackApplyRequest *request)
{
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	world->now_ms += 1000;
	assert_int_equal(handle_request(world, build, request, reply), 0);
}

static const Pb__Stack *find_stack(void)
{
	return (const Pb__Stack *)store_find_by_name(world->store, PB__KIND__KIND_STACK, "s");
}

/* Returns the release's name, which the caller frees. */
static char *deploy(const char *text)
{
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, text);

	apply(ctl_tx_for_stack_apply, r);
	return release_name_of(find_stack());
}

static Pb__KeptRelease *make_current(void)
{
	return release_make(world->store, find_stack(), RELEASE_CURRENT);
}

static void name_follows_the_content_and_the_key(void **state)
{
	sw_autofree char *first = deploy(KEY("a") STACK(WEB SECRET("one")));
	sw_autofree char *second = deploy(STACK(WEB SECRET("two")));
	sw_autofree char *third = deploy(STACK(WEB SECRET("one")));

	assert_int_equal(strlen(first), 64);
	assert_string_not_equal(first, second);
	assert_string_equal(first, third);
	tear_down(state);
	set_up(state);
	sw_autofree char *with_other_key = deploy(KEY("b") STACK(WEB SECRET("one")));

	assert_string_not_equal(first, with_other_key);
}

static void stack_from_before_the_upgrade_gets_its_name(void **state)
{
	(void)state;
	free(deploy(STACK(WEB SECRET("one"))));
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);

	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_STACK, find_stack()->id), "-digest");
	commit(world, tx);
	store_tx_free(tx);
	tx = store_tx_new(world->store, world->now_ms);
	assert_true(migrate_objects(&(struct migration){0}, tx, SIZE_MAX));
	commit(world, tx);
	store_tx_free(tx);
	assert_int_equal(find_stack()->generation, 1);
	sw_autofree char *given = release_name_of(find_stack());

	free(deploy(STACK(WEB SECRET("two"))));
	sw_autofree char *again = deploy(STACK(WEB SECRET("one")));

	assert_string_equal(given, again);
}

static void add_image(uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);
	Pb__Image *image = msg_text_read(&pb__image__descriptor, text);

	image->id = id;
	store_tx_create(tx, PB__KIND__KIND_IMAGE, image);
	commit(world, tx);
	store_tx_free(tx);
}

static void release_has_secrets_trees_and_only_built_images(void **state)
{
	(void)state;
	add_image(1, "image_id: \"sha256:1\" names: \"docker.io/library/web:latest\" local: true");
	add_image(2, "image_id: \"sha256:2\" names: \"docker.io/library/nginx:latest\"");
	free(deploy(STACK(WEB SECRET("one"))));
	/* This deploy uses the secret without declaring it. */
	free(deploy(KEY("a") STACK(WEB SITE)));
	sw_automsg Pb__KeptRelease *release = make_current();

	assert_int_equal(release->spec->n_secrets, 1);
	assert_memory_equal(release->spec->secrets[0]->data.data, "one", 3);
	assert_int_equal(release->n_images, 1);
	assert_string_equal(release->images[0]->id, "sha256:1");
	assert_int_equal(release->n_trees, 1);
	assert_string_equal(release->trees[0], ZEROS "01");
	assert_int_equal(release->project->key.data[0], 'a');
}

static void deploy_release(Pb__KeptRelease *release)
{
	sw_automsg Pb__StackApplyRequest *request = NULL;
	struct sw_error err;

	assert_int_equal(release_make_request(world->store, "s", release, &request, &err), 0);
	apply(ctl_tx_for_saved_release, request);
}

static void only_later_services_are_removed(void **state)
{
	(void)state;
	free(deploy(STACK(SERVICE("s_old", "image: a"))));
	sw_automsg Pb__KeptRelease *first = make_current();

	free(deploy(STACK(SERVICE("s_new", "image: b"))));
	sw_automsg Pb__KeptRelease *second = make_current();

	deploy_release(second);
	assert_false(find_service(world, "s_old")->removing);
	deploy_release(first);
	assert_true(find_service(world, "s_new")->removing);
}

static void another_cluster_gets_the_key_or_refuses(void **state)
{
	sw_autofree char *name = deploy(KEY("a") STACK(SITE));
	sw_automsg Pb__KeptRelease *release = make_current(), *copy = make_current();
	Pb__StackApplyRequest *request = NULL;
	struct sw_error err;

	tear_down(state);
	set_up(state);
	deploy_release(release);
	sw_autofree char *new_name = release_name_of(find_stack());

	assert_string_equal(new_name, name);
	tear_down(state);
	set_up(state);
	free(deploy(KEY("b") STACK(SITE)));
	assert_int_equal(release_make_request(world->store, "t", copy, &request, &err), SW_EINVAL);
	assert_int_equal(release_make_request(world->store, "s", copy, &request, &err),
			 SW_EPRECOND);
	assert_non_null(strstr(err.msg, "whose key differs"));
}

static int set_target(enum rpc_role role, const char *spec, const char *options)
{
	const struct rights rights = rights_of(world->store, role, "ann");
	sw_autofree char *text =
		sw_asprintf("spec { name: t password: p repository: \"/r\" %s } %s", spec, options);
	sw_automsg Pb__BackupTargetSetRequest *r =
		msg_text_read(&pb__backup_target_set_request__descriptor, text);
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	world->control.writer = &rights;
	int rc = handle_request(world, ctl_tx_for_backup_target_set, r, &reply);

	world->control.writer = NULL;
	return rc;
}

static void only_root_begins_keeping_and_nobody_ends_it_unawares(void **state)
{
	(void)state;
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "keeps_cluster: true", ""), SW_EDENIED);
	assert_int_equal(set_target(RPC_ROLE_LOCAL, "keeps_cluster: true", ""), 0);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "keeps_cluster: true", "replace: true"),
			 SW_EDENIED);
	assert_int_equal(set_target(RPC_ROLE_LOCAL, "", "replace: true"), SW_EPRECOND);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "", "replace: true ends_keeping: true"), 0);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "", "replace: true"), 0);
}

/* ---- the secrets of a backup's moment ---- */

static void update_secret(const char *data)
{
	sw_autofree char *text = sw_asprintf("ref: s_key spec { data: %s }", data);
	sw_automsg Pb__SecretUpdateRequest *r =
		msg_text_read(&pb__secret_update_request__descriptor, text);
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);

	assert_int_equal(handle_request(world, ctl_tx_for_secret_update, r, reply), 0);
}

static void an_updated_secret_makes_another_release(void **state)
{
	(void)state;
	sw_autofree char *deployed = deploy(STACK(WEB SECRET("one")));

	update_secret("two");
	sw_autofree char *updated = release_name_of(find_stack());
	sw_automsg Pb__KeptRelease *release = make_current();

	assert_memory_equal(release->spec->secrets[0]->data.data, "two", 3);
	assert_string_not_equal(updated, deployed);
	update_secret("six");
	deploy_release(release);
	sw_autofree char *restored = release_name_of(find_stack());

	assert_string_equal(restored, updated);
}

static void so_does_one_that_the_last_deploy_did_not_declare(void **state)
{
	(void)state;
	free(deploy(STACK(WEB SECRET("one"))));
	sw_autofree char *first = deploy(STACK(WEB SERVICE("s_b", "image: b")));

	update_secret("two");
	free(deploy(STACK(WEB SERVICE("s_b", "image: c"))));
	sw_autofree char *second = deploy(STACK(WEB SERVICE("s_b", "image: b")));

	assert_string_not_equal(first, second);
}

static void and_one_that_an_earlier_leader_has_updated(void **state)
{
	(void)state;
	sw_autofree char *deployed = deploy(STACK(WEB SECRET("one")));
	sw_automsg Pb__Stack *before = msg_clone_of(Pb__Stack, find_stack());

	update_secret("two");
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);
	Pb__Stack *edited = store_tx_edit(tx, PB__KIND__KIND_STACK, before->id);

	memcpy(edited->digest.data, before->digest.data, before->digest.len);
	commit(world, tx);
	store_tx_free(tx);
	tx = store_tx_new(world->store, world->now_ms);
	assert_true(migrate_objects(&(struct migration){0}, tx, SIZE_MAX));
	assert_false(store_tx_is_empty(tx));
	commit(world, tx);
	store_tx_free(tx);
	sw_autofree char *renamed = release_name_of(find_stack());

	assert_string_not_equal(renamed, deployed);
}

/* ---- going back never shortens retention ---- */

#define VOLUME(name)       "mounts { type: MOUNT_VOLUME source: " name " target: \"/" name "\" } "
#define BACKUP(keep)       "backup { target: t cron: \"@hourly\" " keep " } "
#define OF_PROJECT(keep)   "volume_policies { is_default: true " BACKUP(keep) "} "
#define OF_VOLUME(v, keep) "volume_policies { source: " v " " BACKUP(keep) "} "
#define APART              SERVICE("s_a", "image: a " VOLUME("a")) SERVICE("s_b", "image: b " VOLUME("b"))
#define TOGETHER           SERVICE("s_a", "image: a " VOLUME("a") VOLUME("b"))
#define ONLY_B             SERVICE("s_b", "image: b " VOLUME("b"))
#define LAST(n)            "keep_last: " #n " "
#define USUAL_PERIODS      "keep_daily: 7 keep_weekly: 4 keep_monthly: 6"

static const struct way_back {
	const char *earlier, *present, *expected;
	const char
		*unmounted; /* the last policy of the volume a, which `present` has left behind */
} ways_back[] = {
	{APART OF_PROJECT(LAST(1)), APART OF_PROJECT(LAST(30)), OF_PROJECT(LAST(30))},
	{APART OF_PROJECT(LAST(30)), APART OF_PROJECT(LAST(1)), OF_PROJECT(LAST(30))},
	{APART OF_PROJECT(LAST(2) "keep_hourly: 9 keep_yearly: 1"),
	 APART OF_PROJECT(LAST(5) "keep_hourly: 3 keep_weekly: 2"),
	 OF_PROJECT(LAST(5) "keep_hourly: 9 keep_weekly: 2 keep_yearly: 1")},
	/* The default has no numbers, and keeps all runs of the last day. */
	{APART OF_PROJECT(""), TOGETHER OF_PROJECT(""), OF_PROJECT("")},
	{APART OF_PROJECT(LAST(1)), APART OF_PROJECT(""), OF_PROJECT("")},
	{APART OF_PROJECT(LAST(2)), APART OF_PROJECT(""), OF_PROJECT(LAST(25) USUAL_PERIODS)},
	{APART OF_PROJECT(""), APART OF_PROJECT(LAST(30)), OF_PROJECT(LAST(30) USUAL_PERIODS)},
	{APART OF_VOLUME("a", LAST(1)) OF_VOLUME("b", LAST(2)),
	 APART OF_VOLUME("a", LAST(30)) OF_VOLUME("b", LAST(2)),
	 OF_VOLUME("a", LAST(30)) OF_VOLUME("b", LAST(2))},
	/* A volume goes from the project's policy to its own, or the other way. The present keys stay. */
	{APART OF_VOLUME("a", LAST(1)), APART OF_PROJECT(LAST(30)),
	 OF_PROJECT(LAST(30)) OF_VOLUME("a", LAST(30))},
	{APART OF_PROJECT(LAST(1)), APART OF_PROJECT(LAST(1)) OF_VOLUME("a", LAST(30)),
	 OF_PROJECT(LAST(1)) OF_VOLUME("a", LAST(30))},
	{APART OF_PROJECT(LAST(1)) OF_VOLUME("a", LAST(2)),
	 APART OF_PROJECT(LAST(1)) OF_VOLUME("a", LAST(30)),
	 OF_PROJECT(LAST(1)) OF_VOLUME("a", LAST(30))},
	/* Volumes that stay together must go on having one policy. */
	{TOGETHER OF_VOLUME("a", LAST(1)) OF_VOLUME("b", LAST(1)),
	 TOGETHER OF_VOLUME("a", LAST(30)), OF_VOLUME("a", LAST(30)) OF_VOLUME("b", LAST(30))},
	/* Data that no service mounts goes on under its last policy, as it does after `down`. */
	{APART OF_PROJECT(LAST(1)), ONLY_B OF_PROJECT(LAST(1)), OF_PROJECT(LAST(30)),
	 BACKUP(LAST(30))},
	{APART OF_VOLUME("a", LAST(2)), ONLY_B, OF_VOLUME("a", LAST(30)), BACKUP(LAST(30))},
};

static void roll_back(void)
{
	sw_automsg Pb__StackRollbackRequest *r =
		msg_text_read(&pb__stack_rollback_request__descriptor, "ref: s generation: 1");
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	assert_int_equal(handle_request(world, ctl_tx_for_stack_rollback, r, reply), 0);
}

static void add_unmounted_volume(const char *policy)
{
	sw_autofree char *text =
		sw_asprintf("id: 7 members { name: a } primary_id: 9 policy { %s }", policy);
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);

	store_tx_create(tx, PB__KIND__KIND_VOLUME_GROUP,
			msg_text_read(&pb__volume_group__descriptor, text));
	copies_record_unused(tx, "a", 9)->group_id = 7;
	commit(world, tx);
	store_tx_free(tx);
}

static void try_way_back(size_t index, bool is_release)
{
	const struct way_back *way = &ways_back[index];
	sw_autofree char *earlier = sw_asprintf(STACK("%s"), way->earlier),
			 *present = sw_asprintf("prune: true risk_terms { } " STACK("%s"),
						way->present);
	sw_automsg Pb__Stack *expected = msg_text_read(&pb__stack__descriptor, way->expected);
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);

	store_tx_create(tx, PB__KIND__KIND_BACKUP_TARGET,
			msg_text_read(&pb__backup_target__descriptor,
				      "id: 1 spec { name: t repository: \"/r\" }"));
	commit(world, tx);
	store_tx_free(tx);
	free(deploy(earlier));
	sw_automsg Pb__KeptRelease *release = make_current();

	free(deploy(present));
	run_until_idle(world);
	if (way->unmounted != NULL)
		add_unmounted_volume(way->unmounted);
	if (is_release)
		deploy_release(release);
	else
		roll_back();
	if (find_stack()->n_volume_policies != expected->n_volume_policies ||
	    !ctl_same_volume_policies(find_stack(), expected))
		fail_msg("row %zu, %s: expected %s", index, is_release ? "release" : "rollback",
			 way->expected);
}

static void going_back_takes_the_larger_of_each_keep(void **state)
{
	for (size_t i = 0; i < 2 * SW_COUNT(ways_back); i++) {
		try_way_back(i / 2, /* is_release */ i % 2 == 1);
		tear_down(state);
		set_up(state);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(name_follows_the_content_and_the_key),
		TEST(stack_from_before_the_upgrade_gets_its_name),
		TEST(release_has_secrets_trees_and_only_built_images),
		TEST(only_later_services_are_removed),
		TEST(another_cluster_gets_the_key_or_refuses),
		TEST(only_root_begins_keeping_and_nobody_ends_it_unawares),
		TEST(an_updated_secret_makes_another_release),
		TEST(so_does_one_that_the_last_deploy_did_not_declare),
		TEST(and_one_that_an_earlier_leader_has_updated),
		TEST(going_back_takes_the_larger_of_each_keep),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
