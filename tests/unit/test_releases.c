// links: control
// with: lib/msg_text.c
/* Tests what a release is named and consists of, how it is deployed again, and who may have it kept. */
#include "base/str.h"
#include "manager/control/releases.h"
#include "proto/format_features.h"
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

static void set_format(uint32_t format)
{
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);

	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, 1))->format_version = format;
	commit(world, tx);
	store_tx_free(tx);
}

static int set_up(void **state)
{
	(void)state;
	world = world_new();
	set_format(FEATURE_PROJECT_BACKUPS);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(world);
	return 0;
}

static void apply(const Pb__StackApplyRequest *request)
{
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();

	world->now_ms += 1000;
	assert_int_equal(handle_request(world, ctl_tx_for_stack_apply, request, reply), 0);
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

	apply(r);
	return release_name_of(find_stack());
}

static Pb__KeptRelease *make_current(void)
{
	return release_make(world->store, find_stack(), find_stack()->generation);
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
	set_format(FORMAT_VERSION(0, 4));
	sw_autofree char *before = deploy(STACK(WEB SECRET("one")));

	assert_string_equal(before, "");
	set_format(FEATURE_PROJECT_BACKUPS);
	struct store_tx *tx = store_tx_new(world->store, world->now_ms);

	release_name_older_stacks(tx);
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
	apply(request);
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
	set_format(FORMAT_VERSION(0, 4));
	assert_int_equal(set_target(RPC_ROLE_LOCAL, "keeps_cluster: true", ""), SW_EPRECOND);
	set_format(FEATURE_PROJECT_BACKUPS);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "keeps_cluster: true", ""), SW_EDENIED);
	assert_int_equal(set_target(RPC_ROLE_LOCAL, "keeps_cluster: true", ""), 0);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "keeps_cluster: true", "replace: true"),
			 SW_EDENIED);
	assert_int_equal(set_target(RPC_ROLE_LOCAL, "", "replace: true"), SW_EPRECOND);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "", "replace: true ends_keeping: true"), 0);
	assert_int_equal(set_target(RPC_ROLE_OPERATOR, "", "replace: true"), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(name_follows_the_content_and_the_key),
		TEST(stack_from_before_the_upgrade_gets_its_name),
		TEST(release_has_secrets_trees_and_only_built_images),
		TEST(only_later_services_are_removed),
		TEST(another_cluster_gets_the_key_or_refuses),
		TEST(only_root_begins_keeping_and_nobody_ends_it_unawares),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
