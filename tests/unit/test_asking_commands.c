// links: cli
// with: lib/fake_manager.c lib/canned.c lib/msg_text.c lib/no_fsync.c
/* Runs whole commands at a terminal, against a fake manager, to see when they ask and what follows. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/command.h"
#include "cli/output/question.h"
#include "tests/lib/fake_manager.h"
#include "tests/unit/terminal_fixture.h"

#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>

#define CLUSTER(settings) "answer ClusterGet cluster { format_version: 7 " settings " }\n"
#define RISK(key, text)   "risks { kind: RISK_HIDDEN_DATA key: " key " text: \"" text "\" } "
#define HELD(risks)       "once StackApply risk_report { is_held: true " risks "}\n"
#define PLANNED(risks)    "once StackApply risk_report { " risks "}\n"
#define APPLIED           "answer StackApply risk_report { }\n"
#define BUILT             "answer ImageBuild image { id: \"sha256:ab\" digest: \"sha256:2f\" }\n"
#define DEPLOY            "stack deploy -d -c compose.yaml shop"
#define BUILD_AND_DEPLOY  "stack deploy -d --build -c built.yaml shop"
#define PROMPT            "? ["

static const char objects[] =
	"object NODE id: 1node10000000 state: NODE_READY spec { role: MANAGER } "
	"description { hostname: \"n1\" }\n"
	"object STACK id: 1shop00000000 name: \"shop\"\n";
static const char running_service[] =
	"object SERVICE id: 1web000000000 stack_id: 1shop00000000 spec { name: \"shop_web\" "
	"replicas: 1 labels { key: \"com.docker.stack.namespace\" value: \"shop\" } "
	"task { container { image: \"web\" } } }\n"
	"object TASK id: 1task10000000 service_id: 1web000000000 node_id: 1node10000000 slot: 1 "
	"desired: TASK_RUNNING state: TASK_RUNNING\n";

static char temp_dir[] = "/tmp/test_asking_commands.XXXXXX";
static struct fake_manager *manager;
static const char *command_line;
static _Atomic time_t *skipped_s; /* shared with the command's process */

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	int rc = (int)syscall(SYS_clock_gettime, clock, ret);

	if (skipped_s != NULL && clock != CLOCK_REALTIME)
		ret->tv_sec += *skipped_s;
	return rc;
}

static int run_command(void)
{
	sw_autofree char *line = sw_asprintf("swarmctl %s", command_line);
	sw_autostrv char **words = sw_strv_split(line, ' ');
	int status = cli_main((int)sw_strv_len(words), words);

	printf("<end>");
	fflush(NULL);
	return status;
}

static void begin(struct session *s, const char *line, const char *answers)
{
	snprintf(manager->canned.response_lines, CANNED_TEXT_MAX, "%s%s", objects, answers);
	manager->canned.requests[0] = 0;
	*skipped_s = 0;
	command_line = line;
	start(s, run_command, "");
}

static void stay_silent(struct session *s)
{
	expect(s, PROMPT);
	*skipped_s += QUESTION_PATIENCE_S;
}

static void answer(struct session *s, const char *keys)
{
	expect(s, PROMPT);
	s->n_output = 0; /* so that a second question is awaited anew */
	memset(s->output, 0, sizeof s->output);
	type(s, keys);
}

static int end(struct session *s)
{
	expect(s, "<end>");
	int status = finish(s);

	assert_true(WIFEXITED(status));
	return WEXITSTATUS(status);
}

static unsigned count_requests(const char *text)
{
	unsigned n = 0;

	for (const char *p = manager->canned.requests; (p = strstr(p, text)) != NULL; p++)
		n++;
	return n;
}

/* ---- silence ---- */

static void silence_changes_nothing(void **state)
{
	struct session s;

	(void)state;
	begin(&s, DEPLOY, CLUSTER("") HELD(RISK("1", "db is hidden")) APPLIED);
	stay_silent(&s);
	expect(&s, "nothing was changed. To continue anyway, add --yes");
	assert_int_equal(end(&s), 7);
	assert_int_equal(count_requests("StackApply"), 1);
}

static void ctrl_c_at_a_question_changes_nothing(void **state)
{
	struct session s;

	(void)state;
	begin(&s, DEPLOY, CLUSTER("") HELD(RISK("1", "db is hidden")) APPLIED);
	answer(&s, "\003");
	int status = finish(&s);

	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGINT);
	assert_int_equal(count_requests("StackApply"), 1);
}

static void a_restore_that_empties_another_volume_needs_a_yes(void **state)
{
	struct session s;

	(void)state;
	for (int says_yes = 0; says_yes <= 1; says_yes++) {
		begin(&s, "volume restore -d db",
		      CLUSTER("") "answer VolumeBackups member: db members: db members: files "
				  "snapshots { id: aa members: db }\n");
		answer(&s, says_yes ? "y\n" : "n\n");
		assert_int_equal(end(&s), says_yes ? 0 : 7);
		assert_int_equal(count_requests("VolumeRestore"), says_yes);
	}
}

/* ---- builds ---- */

static void a_no_comes_before_the_builds(void **state)
{
	struct session s;

	(void)state;
	begin(&s, "up -d -f built.yaml",
	      CLUSTER("") BUILT PLANNED(RISK("1", "db is hidden")) APPLIED);
	answer(&s, "n\n");
	assert_int_equal(end(&s), 7);
	assert_int_equal(count_requests("ImageBuild"), 0);
	assert_int_equal(count_requests("StackApply"), 1);
	assert_int_equal(count_requests("dry_run: true"), 1);
}

static void after_the_builds_only_a_new_risk_is_asked_about(void **state)
{
	struct session s;

	(void)state;
	begin(&s, BUILD_AND_DEPLOY,
	      CLUSTER("") BUILT PLANNED(RISK("1", "db is hidden"))
		      HELD(RISK("1", "db is hidden") RISK("2", "the image differs")) APPLIED);
	answer(&s, "y\n");
	expect(&s, "the image differs");
	assert_null(strstr(s.output, "db is hidden"));
	answer(&s, "y\n");
	assert_int_equal(end(&s), 0);
	assert_int_equal(count_requests("ImageBuild start"), 1);
	assert_int_equal(count_requests("accepted: 0000000000001 accepted: 0000000000002"), 1);
}

static void an_early_wish_to_carry_reaches_the_deploy(void **state)
{
	struct session s;

	(void)state;
	begin(&s, BUILD_AND_DEPLOY,
	      CLUSTER("") BUILT PLANNED("risks { key: 1 text: a data: old can_carry: true }")
		      APPLIED);
	answer(&s, "c\n");
	assert_int_equal(end(&s), 0);
	const char *after_build = strstr(manager->canned.requests, "ImageBuild");

	assert_non_null(after_build);
	assert_non_null(strstr(after_build, "carries { from: \"old\" }"));
}

static void with_yes_there_is_no_dry_run(void **state)
{
	struct session s;

	(void)state;
	begin(&s, BUILD_AND_DEPLOY " --yes", CLUSTER("") BUILT APPLIED);
	assert_int_equal(end(&s), 0);
	assert_int_equal(count_requests("StackApply"), 1);
}

/* ---- a whole project ---- */

static void begin_with_service(struct session *s, const char *line)
{
	sw_autofree char *answers = sw_asprintf(
		"%s" CLUSTER("") "refuse ServiceAction SW_EINVAL far enough\n", running_service);

	begin(s, line, answers);
}

static void kill_and_rm_without_a_service_ask(void **state)
{
	static const char *const lines[] = {"kill", "rm -fsv"};
	struct session s;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(lines); i++) {
		begin_with_service(&s, lines[i]);
		expect(&s, "this is about all of shop");
		answer(&s, "n\n");
		assert_int_equal(end(&s), 7);
		assert_int_equal(count_requests("ServiceAction") + count_requests("ServiceRemove"),
				 0);
	}
}

static void kill_goes_on_with_a_yes_or_if_it_is_explicit(void **state)
{
	static const char *const lines[] = {"kill", "kill --yes", "kill web", "compose kill"};
	struct session s;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(lines); i++) {
		begin_with_service(&s, lines[i]);
		if (i == 0)
			answer(&s, "y\n");
		expect(&s, "far enough");
		assert_int_equal(end(&s), 1);
	}
}

static bool write_text(const char *path, const char *text)
{
	return sw_write_file_nosync(path, text, strlen(text), 0600, &(struct sw_error){0}) == 0;
}

static int set_up(void **state)
{
	static const char *const variables[] = {"SWARM_CONTEXT", "XDG_CONFIG_HOME", "COMPOSE_FILE",
						"COMPOSE_PROJECT_NAME"};

	(void)state;
	signal(SIGPIPE, SIG_IGN);
	if (mkdtemp(temp_dir) == NULL || chdir(temp_dir) != 0)
		return -1;
	for (size_t i = 0; i < SW_COUNT(variables); i++)
		unsetenv(variables[i]);
	setenv("HOME", temp_dir, 1);
	setenv("SWARM_RUN_DIR", temp_dir, 1);
	setenv("NO_COLOR", "1", 1);
	if (!write_text("compose.yaml", "{name: shop, services: {web: {image: web}}}") ||
	    !write_text("built.yaml", "{name: shop, services: {web: {build: .}}}") ||
	    !write_text("Dockerfile", "FROM scratch\n") || !write_text(".dockerignore", "*\n"))
		return -1;
	manager = fake_manager_start(temp_dir);
	skipped_s = mmap(NULL, sizeof *skipped_s, PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	return manager != NULL && skipped_s != MAP_FAILED ? 0 : -1;
}

static int tear_down(void **state)
{
	struct sw_error err;

	(void)state;
	fake_manager_stop(manager);
	return chdir("/") == 0 ? sw_remove_tree(temp_dir, &err) : -1;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(silence_changes_nothing),
		cmocka_unit_test(ctrl_c_at_a_question_changes_nothing),
		cmocka_unit_test(a_restore_that_empties_another_volume_needs_a_yes),
		cmocka_unit_test(a_no_comes_before_the_builds),
		cmocka_unit_test(after_the_builds_only_a_new_risk_is_asked_about),
		cmocka_unit_test(an_early_wish_to_carry_reaches_the_deploy),
		cmocka_unit_test(with_yes_there_is_no_dry_run),
		cmocka_unit_test(kill_and_rm_without_a_service_ask),
		cmocka_unit_test(kill_goes_on_with_a_yes_or_if_it_is_explicit),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
