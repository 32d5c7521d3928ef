// links: control
// with: lib/msg_text.c
/* The managers keep Compose's rules for callers that can't say which rules they want. */
#include "base/id.h"
#include "proto/compose_rules.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/service_state.h"
#include "tests/unit/scope_fixture.h"

#define LABEL(key, value) "labels { key: \"" key "\" value: \"" value "\" } "
#define RULES(name)       LABEL(RULES_LABEL, name)
#define ANONYMOUS(policy) LABEL(ANONYMOUS_VOLUMES_LABEL, policy)
#define RESTART(when)     "restart { condition: RESTART_" when " } "
#define SPEC(name, labels, container, task)                        \
	"name: shop_" name " replicas: 1 " LABEL_OF("shop") labels \
		"task { container { image: v1 " container " } " task " } "
#define SERVICE(...) "services { " SPEC(__VA_ARGS__) " } "

/* One service without `restart`, as the three sets of rules give it. */
#define BY_COMPOSE(name) \
	SERVICE(name, ANONYMOUS("wait") RULES("compose"), "", RESTART("ON_FAILURE"))
#define BY_MIXED(name) SERVICE(name, ANONYMOUS("wait") RULES("mixed"), "", "")
#define BY_STACK(name) SERVICE(name, "", "", "")

#define KEEPS   "keeps Compose"
#define CHANGES "changes from Compose"

static struct world *w;

static int set_up(void **state)
{
	(void)state;
	w = world_with_neighbor();
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	return 0;
}

static const Pb__Service *db(void)
{
	return find_service(w, "shop_db");
}

static void deploy(const char *services)
{
	MUST(w, FULL, "StackApply", "spec { name: shop %s }", services);
}

static void update(const char *spec)
{
	MUST(w, FULL, "ServiceUpdate", "id: %s spec { %s }", sw_id_format(db()->id).text, spec);
}

#define assert_told(part)                                              \
	do {                                                           \
		if (strstr(last_reply, part) == NULL)                  \
			fail_msg("no \"%s\" in %s", part, last_reply); \
	} while (0)

static void assert_changes_nothing(const char *deployed, const char *sent)
{
	deploy(deployed);
	const uint64_t index = w->log_index;

	deploy(sent);
	assert_int_equal(w->log_index, index);
	assert_told("stack shop " KEEPS);
}

static void the_same_file_by_mixed_rules_changes_nothing(void **state)
{
	(void)state;
	assert_changes_nothing(BY_COMPOSE("db"), BY_MIXED("db"));
}

static void the_default_of_docker_compose_stays(void **state)
{
	(void)state;
	/* The hash is added after the client has sorted the labels. */
	assert_changes_nothing(
		SERVICE("db", ANONYMOUS("wait") RULES("compose") LABEL("swarm.config_hash", "abc"),
			"", RESTART("NONE")),
		BY_MIXED("db"));
}

static void names_volumes_templates_and_limits_keep_their_meaning(void **state)
{
	(void)state;
	assert_changes_nothing(SERVICE("db",
				       ANONYMOUS("wait") LABEL("swarm.container_name", "sql")
					       LABEL("swarm.expose", "5432") RULES("compose"),
				       "env: \"A={{\\\"{{\\\"}}.Node.ID}}\"",
				       RESTART("ON_FAILURE") "limits { block_io { weight: 100 } }"),
			       SERVICE("db", ANONYMOUS("keep") RULES("mixed"),
				       "env: \"A={{.Node.ID}}\"",
				       "limits { block_io { weight: 100 best_effort: true } }"));
}

static void the_files_own_policy_wins_until_it_is_removed(void **state)
{
	(void)state;
	deploy(BY_COMPOSE("db"));
	deploy(SERVICE("db", RULES("mixed"), "", RESTART("ANY")));
	assert_true(spec_follows_compose(db()->spec));
	assert_int_equal(db()->spec->task->restart->condition, PB__RESTART_CONDITION__RESTART_ANY);
	deploy(BY_MIXED("db"));
	assert_int_equal(db()->spec->task->restart->condition,
			 PB__RESTART_CONDITION__RESTART_ON_FAILURE);
}

static void new_services_get_the_rules_and_jobs_no_policy(void **state)
{
	(void)state;
	deploy(BY_COMPOSE("db"));
	deploy(BY_MIXED("db") BY_MIXED("seed")
		       SERVICE("job", RULES("mixed") "mode: REPLICATED_JOB ", "", ""));
	const Pb__ServiceSpec *seed = find_service(w, "shop_seed")->spec,
			      *job = find_service(w, "shop_job")->spec;

	assert_true(spec_follows_compose(seed));
	assert_int_equal(seed->task->restart->condition, PB__RESTART_CONDITION__RESTART_ON_FAILURE);
	assert_true(spec_follows_compose(job));
	assert_null(job->task->restart);
}

static void a_file_with_a_version_keeps_the_rules_too(void **state)
{
	(void)state;
	deploy(BY_COMPOSE("db"));
	sw_automsg Pb__ServiceSpec *before = msg_clone_of(Pb__ServiceSpec, db()->spec);

	deploy(BY_STACK("db"));
	assert_told("stack shop " KEEPS);
	assert_true(msg_equal(&before->base, &db()->spec->base));
}

static void a_choice_and_a_rollback_switch(void **state)
{
	(void)state;
	deploy(BY_MIXED("db"));
	assert_null(strstr(last_reply, "Compose"));
	deploy(BY_COMPOSE("db"));
	assert_true(spec_follows_compose(db()->spec));
	MUST(w, FULL, "StackRollback", "ref: shop");
	assert_false(spec_follows_compose(db()->spec));

	deploy(BY_COMPOSE("db"));
	MUST(w, FULL, "StackApply", "intent { chose_rules: true } spec { name: shop %s }",
	     BY_MIXED("db"));
	assert_false(spec_follows_compose(db()->spec));
}

static void a_service_without_a_task_is_refused(void **state)
{
	(void)state;
	deploy(BY_COMPOSE("db"));
	assert_int_equal(call_as(w, FULL, "StackApply",
				 "spec { name: shop services { name: shop_db %s } }",
				 RULES("mixed")),
			 SW_EINVAL);
	assert_string_equal(w->err.msg, "service shop_db has no image");
}

static void an_update_from_a_file_keeps_the_tasks(void **state)
{
	(void)state;
	deploy(BY_COMPOSE("db"));
	const uint64_t revision_id = db()->revision_id;

	update(SPEC("db", "", "", ""));
	assert_told("service shop_db " KEEPS);
	assert_true(spec_follows_compose(db()->spec));
	assert_int_equal(db()->revision_id, revision_id);
}

static void an_update_that_edits_the_label_switches(void **state)
{
	const char *const edited[] = {
		SPEC("db", ANONYMOUS("wait"), "", RESTART("ON_FAILURE")),
		SPEC("db", ANONYMOUS("wait") RULES("mixed"), "", RESTART("ON_FAILURE")),
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(edited); i++) {
		deploy(BY_COMPOSE("db"));
		update(edited[i]);
		assert_told("service shop_db " CHANGES);
		assert_false(spec_follows_compose(db()->spec));
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_same_file_by_mixed_rules_changes_nothing),
		TEST(the_default_of_docker_compose_stays),
		TEST(names_volumes_templates_and_limits_keep_their_meaning),
		TEST(the_files_own_policy_wins_until_it_is_removed),
		TEST(new_services_get_the_rules_and_jobs_no_policy),
		TEST(a_file_with_a_version_keeps_the_rules_too),
		TEST(a_choice_and_a_rollback_switch),
		TEST(a_service_without_a_task_is_refused),
		TEST(an_update_from_a_file_keeps_the_tasks),
		TEST(an_update_that_edits_the_label_switches),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
