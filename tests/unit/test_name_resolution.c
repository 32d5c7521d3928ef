// links: cli
// with: lib/fake_manager.c lib/canned.c lib/msg_text.c lib/no_fsync.c
/*
 * Walks the table of commands in a project's folder, and tries each kind of name in each placeholder.
 * The commands are only resolved here. data/commands/names.txt and tests/integration/operator/names.sh run them.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/command.h"
#include "cli/names/resolve.h"
#include "tests/lib/fake_manager.h"

#include <pthread.h>
#include <pty.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

static const char compose_file[] =
	"name: shop\n"
	"services:\n"
	"  web: {image: web, volumes: [./uploads:/u, ./old:/o]}\n"
	"volumes: {data: {}, media: {name: pictures}, taken: {}}\n"
	"networks: {back: {}}\n"
	"secrets: {key: {file: key}, api: {external: true, name: prod_api}}\n"
	"configs: {motd: {content: hello}}\n";

/* The neighbor's name begins like the project's, and it has the same keys. */
static const char cluster[] =
	"object STACK id: 1shop00000000 name: \"shop\"\n"
	"object STACK id: 1next00000000 name: \"shop_2\"\n"
	"object SERVICE id: 1near00000000 stack_id: 1next00000000 spec { name: \"shop_2_web\" "
	"replicas: 1 labels { key: \"com.docker.stack.namespace\" value: \"shop_2\" } }\n"
	"object SERVICE id: 1web000000000 stack_id: 1shop00000000 spec { name: \"shop_web\" "
	"replicas: 1 labels { key: \"com.docker.stack.namespace\" value: \"shop\" } }\n"
	"object TASK id: 1task10000000 service_id: 1web000000000 node_id: 1node10000000 slot: 1\n"
	"object VOLUME_COPY id: 1copy10000000 name: \"taken\"\n"
	"answer ProjectGet project { sources { name: \"uploads\" kind: SOURCE_DATA } "
	"sources { name: \"old\" kind: SOURCE_HOST host_path: \"/srv/shop/old\" } }\n"
	"refuse ServiceLogs SW_ENOTFOUND no logs\n"
	"refuse ImageInspect SW_ENOTFOUND no image\n";

static char temp_dir[] = "/tmp/test_name_resolution.XXXXXX";
static struct fake_manager *manager;

/* ---- one line ---- */

/* Somebody at a terminal. */
struct person {
	int terminal_fd;
	const char *answer;
	bool was_asked;
};

static void *person_run(void *arg)
{
	sw_auto(sw_buf) struct sw_buf screen = SW_BUF_INIT(1 << 16);
	struct person *p = arg;
	char part[256];

	for (ssize_t n; (n = read(p->terminal_fd, part, sizeof part)) > 0;) {
		sw_buf_add(&screen, part, (size_t)n);
		if (!p->was_asked && strstr(sw_buf_str(&screen), "Continue?") != NULL)
			p->was_asked =
				sw_write_all(p->terminal_fd, p->answer, strlen(p->answer)) == 0;
	}
	return NULL;
}

struct outcome {
	int rc;
	char **args;
	bool has_asked;
};

static void outcome_fini(struct outcome *o)
{
	sw_strv_free(o->args);
}

static struct outcome resolve_at_terminal(char **line, const char *answer)
{
	sw_autostrv char **words = NULL, **values = NULL;
	sw_auto(cli) struct cli cli = {0};
	sw_autoclose int saved_input = dup(STDIN_FILENO), saved_errors = dup(STDERR_FILENO);
	struct person person = {.answer = answer};
	struct sw_error err;
	pthread_t thread;
	int fd;

	snprintf(manager->canned.response_lines, CANNED_TEXT_MAX, "%s", cluster);
	manager->canned.requests[0] = 0;
	assert_int_equal(cli_parse_line(&cli, (int)sw_strv_len(line), line, &words, &err), 0);
	assert_int_equal(openpty(&person.terminal_fd, &fd, NULL, NULL, NULL), 0);
	assert_int_equal(pthread_create(&thread, NULL, person_run, &person), 0);
	dup2(fd, STDIN_FILENO);
	dup2(fd, STDERR_FILENO);
	close(fd);
	int rc = names_resolve(&cli, &values, &err);

	dup2(saved_input, STDIN_FILENO);
	dup2(saved_errors, STDERR_FILENO);
	pthread_join(thread, NULL);
	close(person.terminal_fd);
	return (struct outcome){rc, take_ptr(&cli.args), person.was_asked};
}

/* ---- the walk ---- */

#define A_TASK "1task10000000 shop_web.1 shop-web-1 shop_web.1.1task10000000"

/* Each applies to the placeholders that have `part`. Any one of `meanings` will do. */
static const struct sample {
	const char *part, *word, *meanings;
	bool is_full; /* it needs no question, and no call */
} samples[] = {
	{"SERVICE", "shop_web", "shop_web", true},
	{"SERVICE", "shop_2_web", "shop_2_web", true},
	{"SERVICE", "web", "shop_web"},
	{"SERVICE", "web-1", "shop_web " A_TASK},
	{"SERVICE", "shop-web-1", "shop_web " A_TASK},
	{"SERVICE", "shop_web.1", "shop_web " A_TASK},
	{"TASK", "1task10000000", "1task10000000", true},
	{"TASK", "web", "shop_web 1task10000000"},
	{"TASK", "web.1", A_TASK},
	{"TASK", "web-1", A_TASK},
	{"TASK", "shop-web-1", A_TASK},
	{"TASK", "shop_web.1", A_TASK},
	{"TASK", "shop_web.1.1task10000000", A_TASK},
	{"TASK", "shop_web.1.1task1000000@n1", "1task1000000"},
	{"VOLUME", "shop_data", "shop_data", true},
	{"VOLUME", "shop:./uploads", "shop:./uploads", true},
	{"VOLUME", "data", "shop_data"},
	{"VOLUME", "data.kept-2", "shop_data.kept-2"},
	{"VOLUME", "media", "pictures"},
	{"VOLUME", "taken", "taken"},
	{"VOLUME", "./uploads", "shop:./uploads"},
	{"VOLUME", "uploads/", "shop:./uploads"},
	{"VOLUME", "./old", "/srv/shop/old"},
	{"NETWORK", "default", "shop_default"},
	{"NETWORK", "back", "shop_back"},
	{"SECRET", "key", "shop_key"},
	{"SECRET", "api", "prod_api"},
	{"SECRET", "prod_api", "prod_api", true},
	{"CONFIG", "motd", "shop_motd"},
	{"STACK", "shop_2", "shop_2", true},
	{"NODE", "n1", "n1", true},
};

static bool has_verb(const struct command *c, const char *verbs)
{
	sw_autostrv char **list = sw_strv_split(verbs, ' ');
	const char *space = strrchr(c->name, ' ');

	return sw_strv_has(list, space != NULL ? space + 1 : c->name);
}

static bool is_destructive(const struct command *c)
{
	return has_verb(c, "rm down restore undo adopt promote carry forget deploy") ||
	       sw_streq(c->name, "stack up") || sw_streq(c->name, "secret update") ||
	       sw_streq(c->name, "config update") || sw_streq(c->name, "secret set") ||
	       sw_streq(c->name, "secret unset") || sw_streq(c->name, "secret rollback");
}

static bool is_composes(const struct command *c)
{
	return sw_skip_prefix(c->name, "compose ") != NULL || sw_streq(c->name, "up") ||
	       sw_streq(c->name, "down");
}

static bool takes(const struct command *c, const char *placeholder, const struct sample *s)
{
	bool is_data = sw_streq(placeholder, "OLD") || sw_streq(placeholder, "[NEW]") ||
		       sw_streq(c->name, "volume take-over");

	if (sw_streq(c->name, "inspect"))
		return true;
	return strstr(placeholder, s->part) != NULL || (is_data && sw_streq(s->part, "VOLUME"));
}

static void try_sample(const struct command *c, size_t index, const char *placeholder,
		       const struct sample *s)
{
	const char *tail = strchr(placeholder, '=')   ? "=2"
			   : strchr(placeholder, ':') ? ":/etc"
						      : "";
	sw_autofree char *word = sw_asprintf("%s%s", s->word, tail);
	sw_autostrv char **line = sw_strv_split(c->name, ' ');
	bool is_own_service = strstr(s->meanings, "shop_web") != NULL;
	bool is_new = has_verb(c, "create") && !is_composes(c);
	sw_autostrv char **meanings =
		sw_strv_split(is_new                             ? s->word
			      : is_composes(c) && is_own_service ? "web"
								 : s->meanings,
			      ' ');

	for (size_t i = 0; i < c->min_args || i <= index; i++)
		line = sw_strv_add(line, i == index ? word : "/other");
	sw_auto(outcome) struct outcome o = resolve_at_terminal(line, "y\n");
	sw_autofree char *name = sw_strndup(o.args[index], strlen(o.args[index]) - strlen(tail));
	bool has_namesake = sw_streq(s->word, "taken");
	bool is_guess = !s->is_full && !sw_streq(name, s->word) &&
			!(is_composes(c) && sw_streq(s->word, "web"));

	if (o.rc != 0 || !sw_strv_has(meanings, name) || !sw_ends_with(o.args[index], tail))
		fail_msg("%s %s: got %s, and the code %d", c->name, word, o.args[index], o.rc);
	if (o.has_asked != ((is_guess || has_namesake) && is_destructive(c)))
		fail_msg("%s %s: %s", c->name, word, o.has_asked ? "has asked" : "has not asked");
	if (s->is_full && !is_composes(c) && *manager->canned.requests != 0)
		fail_msg("%s %s: has called %s", c->name, word, manager->canned.requests);
}

static void each_placeholder_takes_each_name_of_its_kind(void **state)
{
	unsigned n_tried = 0;

	(void)state;
	for (const struct command *c = cli_commands; c->name != NULL; c++) {
		sw_autostrv char **usage = sw_strv_split(c->usage, ' ');
		char **placeholders = usage + sw_streq(usage[0], "[OPTIONS]");

		for (size_t i = 0; placeholders[i] != NULL; i++)
			for (const struct sample *s = samples; s < samples + SW_COUNT(samples); s++)
				if (takes(c, placeholders[i], s)) {
					try_sample(c, i, placeholders[i], s);
					n_tried++;
				}
	}
	assert_in_range(n_tried, 500, 5000);
}

static void the_name_of_the_stack_may_be_left_out(void **state)
{
	unsigned n_tried = 0;

	(void)state;
	for (const struct command *c = cli_commands; c->name != NULL; c++) {
		if (strstr(c->usage, "] STACK") == NULL)
			continue;
		sw_autostrv char **line = sw_strv_split(c->name, ' ');
		sw_auto(outcome) struct outcome o = resolve_at_terminal(line, "y\n");

		assert_int_equal(o.rc, 0);
		assert_int_equal(sw_strv_len(o.args), 1);
		assert_string_equal(o.args[0], "shop");
		assert_int_equal(o.has_asked, is_destructive(c));
		n_tried++;
	}
	assert_in_range(n_tried, 14, 50);
}

static void only_a_yes_at_the_terminal_is_consent(void **state)
{
	sw_autostrv char **line = sw_strv_split("volume restore --yes data", ' ');
	sw_auto(outcome) struct outcome o = resolve_at_terminal(line, "n\n");

	(void)state;
	assert_true(o.has_asked);
	assert_int_equal(o.rc, SW_ECANCELED);
	assert_string_equal(o.args[0], "data");
}

static void a_person_can_spare_a_namesake(void **state)
{
	sw_autostrv char **line = sw_strv_split("volume rm taken", ' ');
	sw_auto(outcome) struct outcome o = resolve_at_terminal(line, "n\n");

	(void)state;
	assert_int_equal(o.rc, SW_ECANCELED);
}

static int setup(void **state)
{
	static const char *const variables[] = {"CI", "SWARM_CONTEXT", "XDG_CONFIG_HOME",
						"COMPOSE_FILE", "COMPOSE_PROJECT_NAME"};
	struct sw_error err;

	(void)state;
	signal(SIGPIPE, SIG_IGN);
	if (mkdtemp(temp_dir) == NULL || chdir(temp_dir) != 0)
		return -1;
	for (size_t i = 0; i < SW_COUNT(variables); i++)
		unsetenv(variables[i]);
	setenv("HOME", temp_dir, 1);
	setenv("SWARM_RUN_DIR", temp_dir, 1);
	if (sw_write_file_nosync("compose.yaml", compose_file, strlen(compose_file), 0600, &err) !=
	    0)
		return -1;
	manager = fake_manager_start(temp_dir);
	return manager != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	fake_manager_stop(manager);
	return chdir("/") == 0 ? sw_remove_tree(temp_dir, &err) : -1;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_placeholder_takes_each_name_of_its_kind),
		cmocka_unit_test(the_name_of_the_stack_may_be_left_out),
		cmocka_unit_test(only_a_yes_at_the_terminal_is_consent),
		cmocka_unit_test(a_person_can_spare_a_namesake),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
