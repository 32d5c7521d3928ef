// links: control
// with: lib/msg_text.c
/* Tests when another user is a risk to a service's data. integration/data/risks.sh follows the advice. */
#include "proto/data/access.h"
#include "tests/unit/risk_fixture.h"

#define ROOT              "is_resolved: true gids: 0"
#define USER(id)          "is_resolved: true uid: " #id " gids: " #id
#define FILES(id, mode)   "files { uid: " #id " gid: " #id " mode: " mode " example: log } "
#define DIRS(id, mode)    "files { uid: " #id " gid: " #id " mode: " mode " } "
#define PASSAGE(id, mode) "files { uid: " #id " gid: " #id " mode: " mode " is_passage: true } "
/* The modes are those of st_mode, in decimal. */
#define FILE_644 "33188"
#define FILE_444 "33060"
#define FILE_664 "33204"
#define FILE_666 "33206"
#define DIR_700  "16832"
#define DIR_755  "16877"

static void the_owner_and_the_mode_decide(void **state)
{
	static const struct {
		const char *before, *after, *files;
		bool is_lost;
	} cases[] = {
		{ROOT, USER(1000), FILES(0, FILE_644), true},
		{ROOT, USER(1000), FILES(0, FILE_666), false},
		{ROOT, USER(1000), FILES(0, FILE_664), true},
		{ROOT, USER(1000) " gids: 0", FILES(0, FILE_664), false},
		{ROOT, USER(1000), FILES(1000, FILE_644) DIRS(0, DIR_755), true},
		/* The image used to start as root, and to drop its privileges. */
		{ROOT, USER(999), FILES(999, FILE_444) DIRS(999, DIR_700) PASSAGE(0, DIR_755),
		 false},
		{ROOT, USER(999), FILES(999, FILE_644) PASSAGE(0, DIR_700), true},
		{USER(999), ROOT, FILES(999, FILE_644), false},
		{USER(999), USER(70), FILES(999, FILE_644), true},
		/* It could not write there before, so it only reads. */
		{USER(999), USER(70), FILES(0, FILE_644), false},
		{USER(70) " gids: 999", USER(70), FILES(999, FILE_664), true},
		/* Only the new image knows the name. */
		{ROOT, "user: app", FILES(0, FILE_644), true},
		{ROOT, "user: app", FILES(0, FILE_664), false},
		{ROOT, "user: app", FILES(999, FILE_644), false},
		/* The node has not answered. */
		{"", "user: app", FILES(0, FILE_644), false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *text =
			sw_asprintf("before { %s } after { %s } %s", cases[i].before,
				    cases[i].after, cases[i].files);
		sw_automsg Pb__AccessFacts *facts =
			msg_text_read(&pb__access_facts__descriptor, text);

		if ((access_find_lost(facts) != NULL) != cases[i].is_lost)
			fail_msg("%s", text);
	}
}

#define DATA                VOLUME_AT("rows", "/data")
#define APP(settings)       WITH_IMAGE("shop_db", COMPOSE, "app", settings)
#define AS_1000             "user: \"1000\" "
#define KNOWS(image, facts) "answers_access: true " IMAGE(image, facts)
#define ACCESS(old_image, new_image, files)                                        \
	"access { name: rows node_id: 1 before { image: " old_image " " ROOT " } " \
	"after { image: " new_image " " AS_1000 USER(1000) " } " files "} "
#define LOCKED_OUT KNOWS("app", "") ACCESS("app", "app", FILES(0, FILE_644))

static int set_up_stack(void **state)
{
	set_up_with_past(state);
	up("");
	return 0;
}

static void another_user_in_the_file_is_a_risk(void **state)
{
	(void)state;
	up(APP(DATA));
	assert_has(plan("", APP(AS_1000 DATA)), "wants app\n");
	assert_has(plan(KNOWS("app", ""), APP(AS_1000 DATA)), "wants the owners of rows\n");
	assert_has(plan(LOCKED_OUT, APP(AS_1000 DATA)), "wants rows\n");
	assert_has(
		plan(LOCKED_OUT WRITTEN("rows"), APP(AS_1000 DATA)),
		"unwritable-data: service shop_db goes from user root to 1000, who can't write to "
		"its files in \"rows\" on n1: /data/log belongs to 0:0, with mode 644; to give it "
		"the "
		"files, run \"swarmctl compose stop db\" and \"swarmctl compose run --rm --no-deps "
		"-u "
		"0 --entrypoint chown db -R 1000 /data\", and then deploy. To stay with the "
		"earlier "
		"user, write user: \"0:0\"");
	assert_no_risk(plan(LOCKED_OUT UNWRITTEN("rows"), APP(AS_1000 DATA)));
}

static void so_is_the_user_of_another_image(void **state)
{
	const char *next = WITH_IMAGE("shop_db", "replicas: 1", "app2", DATA);

	(void)state;
	up(WITH_IMAGE("shop_db", "replicas: 1", "app", DATA));
	assert_has(plan(KNOWS("app2", AS_1000) ACCESS("app", "app2", FILES(0, FILE_644)), next),
		   "run \"swarmctl exec -u 0 shop_db chown -R 1000 /data\" just before you deploy");
	assert_no_risk(
		plan(KNOWS("app2", AS_1000) ACCESS("app", "app2", FILES(1000, FILE_644)), next));
}

static void assert_no_owners_wanted(const char *terms, const char *services)
{
	assert_no_risk(plan(terms, services));
	assert_int_equal(last->risk_report->n_wanted_access, 0);
}

static void most_deploys_ask_for_no_owners(void **state)
{
	(void)state;
	up(APP(AS_1000 DATA));
	assert_no_owners_wanted(KNOWS("app", ""), APP(AS_1000 "env: \"A=1\" " DATA));
	assert_no_owners_wanted(KNOWS("app", ""), APP(DATA));
	assert_no_owners_wanted(KNOWS("app", "user: app"), APP("user: root " DATA));
	assert_no_owners_wanted(KNOWS("app", ""),
				APP("user: app mounts { type: MOUNT_VOLUME source: rows target: "
				    "\"/data\" read_only: true } "));
}

static void an_older_client_is_not_held_for_what_it_cannot_answer(void **state)
{
	(void)state;
	up(APP(DATA));
	assert_no_risk(apply("holds: true " IMAGE("app", ""), APP(AS_1000 DATA)));
	assert_false(last->risk_report->is_held);
}

static void the_user_is_remembered_after_down(void **state)
{
	(void)state;
	up(APP(DATA));
	down("ref: shop");
	assert_has(plan(LOCKED_OUT, APP(AS_1000 DATA)),
		   "to give it the files, run \"swarmctl compose run --rm");
	apply("", APP(AS_1000 DATA));
	down("ref: shop");
	assert_no_owners_wanted(KNOWS("app", ""), APP(AS_1000 DATA));
}

static void a_global_service_is_judged_on_its_nodes(void **state)
{
#define GLOBAL(settings) WITH_IMAGE("shop_db", "mode: GLOBAL", "app", settings)
	(void)state;
	up(GLOBAL(DATA));
	assert_has(plan(LOCKED_OUT, GLOBAL(AS_1000 DATA)), "exec -u 0 shop_db.0000000000001 chown");
}

#define USER_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_stack, tear_down_all)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_owner_and_the_mode_decide),
		USER_TEST(another_user_in_the_file_is_a_risk),
		USER_TEST(so_is_the_user_of_another_image),
		USER_TEST(most_deploys_ask_for_no_owners),
		USER_TEST(an_older_client_is_not_held_for_what_it_cannot_answer),
		USER_TEST(the_user_is_remembered_after_down),
		USER_TEST(a_global_service_is_judged_on_its_nodes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
