// links: cli_output
/* Tests the questions on a real terminal. Each case runs in a process that the terminal controls. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/output/question.h"
#include "tests/unit/terminal_fixture.h"

#include <fcntl.h>

enum { LONG_S = 600 };
enum { STATUS_OF_STOP = 10 }; /* a child exits with this plus the result of its question */

static int ask(unsigned patience_s)
{
	const struct question q = {"Continue?", .third_answer = "carry",
				   .choices = "[y]es, [N]o, [c]arry:", .patience_s = patience_s};

	return STATUS_OF_STOP + (int)question_ask(&(struct reporter){stdout, .err = stderr}, &q);
}

static int ask_patiently(void)
{
	return ask(LONG_S);
}

static int ask_briefly(void)
{
	return ask(1);
}

static int finish_with_answer(struct session *s)
{
	int status = finish(s);

	assert_true(WIFEXITED(status));
	return WEXITSTATUS(status) - STATUS_OF_STOP;
}

static void an_answer_is_a_line(void **state)
{
	static const struct {
		const char *keys;
		int answer;
	} rows[] = {
		{"y\n", 1},   {"YES\n", 1},        {" c\n", 2},     {"n\n", 0},       {"\004", 0},
		{"\ny\n", 0}, {"yarn build\n", 0}, {"y\177c\n", 2}, {"no\025y\n", 1},
	};
	struct session s;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		start(&s, ask_patiently, "");
		expect(&s, "Continue?");
		type(&s, rows[i].keys);
		assert_int_equal(finish_with_answer(&s), rows[i].answer);
	}
}

static void what_was_typed_ahead_is_no_answer(void **state)
{
	struct session s;

	(void)state;
	start(&s, ask_briefly, "y\n");
	expect(&s, "No answer.");
	assert_int_equal(finish_with_answer(&s), ANSWER_NO);
}

static void a_signal_ends_the_program_with_the_terminal_restored(void **state)
{
	static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
	struct session s;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(numbers); i++) {
		start(&s, ask_patiently, "");
		expect(&s, "Continue?");
		assert_int_equal(kill(s.pid, numbers[i]), 0);
		int status = finish(&s);

		assert_true(WIFSIGNALED(status));
		assert_int_equal(WTERMSIG(status), numbers[i]);
	}
}

static bool may_ask(void)
{
	return question_is_possible(&(struct reporter){.err = stderr});
}

/* Returns 0, or the number of the first condition that was overlooked. */
static int try_conditions(void)
{
	int terminal = dup(STDIN_FILENO), nothing = open("/dev/null", O_RDWR);

	if (!may_ask())
		return 1;
	if (question_is_possible(&(struct reporter){.err = stderr, .says_yes = true}))
		return 2;
	if (setenv("CI", "true", 1) != 0 || may_ask() || unsetenv("CI") != 0)
		return 3;
	if (!dialect_choose("docker-compose") || !may_ask() || dialect_choose("swarmctl"))
		return 4;
	if (dup2(nothing, STDIN_FILENO) < 0 || may_ask() || dup2(terminal, STDIN_FILENO) < 0)
		return 5;
	if (dup2(nothing, STDOUT_FILENO) < 0 || !may_ask())
		return 6;
	return dup2(nothing, STDERR_FILENO) < 0 || may_ask() ? 7 : 0;
}

static void only_a_person_is_asked(void **state)
{
	struct session s;

	(void)state;
	start(&s, try_conditions, "");
	assert_int_equal(finish(&s), 0);
}

static int ask_beside_data(void)
{
	const struct question q = {"Continue?", .is_beside_data = true};
	const struct reporter out = {.err = stderr};
	int terminal = dup(STDERR_FILENO), data[2], master, other_terminal;
	char text[8];

	if (pipe(data) != 0 || write(data[1], "no\n", 3) != 3 || dup2(data[0], STDIN_FILENO) < 0)
		return 1;
	if (may_ask() || !question_will_be_asked(&out, &q))
		return 2;
	if (setenv("CI", "true", 1) != 0 || question_will_be_asked(&out, &q) || unsetenv("CI") != 0)
		return 3;
	/* A transcript's terminal is like this one: it does not control the process. */
	if (openpty(&master, &other_terminal, NULL, NULL, NULL) != 0 ||
	    dup2(other_terminal, STDERR_FILENO) < 0 || question_will_be_asked(&out, &q) ||
	    dup2(terminal, STDERR_FILENO) < 0)
		return 4;
	int answer = (int)question_ask(&out, &q);

	return read(STDIN_FILENO, text, sizeof text) == 3 ? STATUS_OF_STOP + answer : 5;
}

static void piped_data_is_not_taken_for_the_answer(void **state)
{
	struct session s;

	(void)state;
	start(&s, ask_beside_data, "");
	expect(&s, "Continue?");
	type(&s, "y\n");
	assert_int_equal(finish_with_answer(&s), 1);
}

/* Acts as a shell whose job is in the background, at once or after Ctrl-Z. Returns the job's status. */
static int run_job(bool starts_in_foreground)
{
	pid_t job = fork();
	int status;

	signal(SIGTTOU, SIG_IGN);
	if (job == 0) {
		setpgid(0, 0);
		if (starts_in_foreground)
			tcsetpgrp(STDIN_FILENO, getpgrp());
		signal(SIGTTOU, SIG_DFL);
		signal(SIGTSTP, SIG_DFL);
		_exit(may_ask() == starts_in_foreground ? ask(3) : 1);
	}
	waitpid(job, &status, WUNTRACED);
	if (starts_in_foreground && WIFSTOPPED(status)) {
		tcsetpgrp(STDIN_FILENO, getpgrp());
		kill(job, SIGCONT);
		waitpid(job, &status, WUNTRACED);
	}
	if (WIFSTOPPED(status))
		kill(job, SIGKILL);
	return WIFEXITED(status) ? WEXITSTATUS(status) : 2;
}

static int run_in_background(void)
{
	return run_job(false);
}

static int run_in_foreground(void)
{
	return run_job(true);
}

static void the_background_is_neither_asked_nor_stopped(void **state)
{
	struct session s;

	(void)state;
	start(&s, run_in_background, "");
	assert_int_equal(finish_with_answer(&s), ANSWER_NO);
	start(&s, run_in_foreground, "");
	expect(&s, "Continue?");
	type(&s, "\032");
	assert_int_equal(finish_with_answer(&s), ANSWER_NO);
}

/* ---- the rule ---- */

enum input {
	NO_INPUT,
	SILENT_PIPE,
	PIPED_YES,
	PIPED_NO,
	SILENT_TERMINAL,
	SILENT_TERMINAL_IN_CI,
	TYPED_YES_IN_CI,
	N_INPUTS,
};

static bool reads_pipe;
static enum input chosen_input;

/* The pipe's other end stays open, as a script's does. */
static bool pipe_in(const char *text)
{
	int fds[2];

	return pipe(fds) == 0 && sw_write_all(fds[1], text, strlen(text)) == 0 &&
	       dup2(fds[0], STDIN_FILENO) >= 0;
}

static bool connect_input(enum input input)
{
	switch (input) {
	case NO_INPUT:
		return freopen("/dev/null", "r", stdin) != NULL;
	case SILENT_PIPE:
		return pipe_in("");
	case PIPED_YES:
		return pipe_in("y\n");
	case PIPED_NO:
		return pipe_in("n\n");
	case SILENT_TERMINAL:
		return true;
	default:
		return setenv("CI", "1", 1) == 0;
	}
}

static int confirm_with_chosen_input(void)
{
	const struct question q = {"Continue?", reads_pipe, .patience_s = 1};
	int status = 0;
	const struct reporter out = {stdout, .err = stderr, .exit_status = &status};
	struct sw_error err;

	if (!connect_input(chosen_input))
		return 1;
	if (question_confirm(&out, &q, "nothing was changed", &err) == 0)
		return status;
	return strstr(err.msg, "add --yes") != NULL ? status : 2;
}

static void without_a_yes_the_status_is_7(void **state)
{
	/* A digit for each input. Only Docker's kind of question reads a pipe, or is asked in CI. */
	static const char *const statuses[] = {"7777777", "7707770"};
	struct session sessions[2][N_INPUTS];

	(void)state;
	for (size_t i = 0; i < 2; i++)
		for (chosen_input = 0; chosen_input < N_INPUTS; chosen_input++) {
			reads_pipe = i == 1;
			start(&sessions[i][chosen_input], confirm_with_chosen_input,
			      chosen_input == TYPED_YES_IN_CI ? "y\n" : "");
		}
	for (size_t i = 0; i < 2; i++)
		for (size_t k = 0; k < N_INPUTS; k++) {
			int status = finish(&sessions[i][k]);

			assert_true(WIFEXITED(status));
			assert_int_equal(WEXITSTATUS(status), statuses[i][k] - '0');
		}
}

static int ask_twice(void)
{
	const struct question q = {"Continue?", .reads_pipe = true, .patience_s = 1};
	const struct reporter out = {stdout, .err = stderr};

	if (!pipe_in("no\nyes, certainly and by all means\n") ||
	    question_ask(&out, &q) != ANSWER_NO)
		return 1;
	return STATUS_OF_STOP + (int)question_ask(&out, &q);
}

static void each_line_of_a_pipe_answers_one_question(void **state)
{
	struct session s;

	(void)state;
	start(&s, ask_twice, "");
	assert_int_equal(finish_with_answer(&s), ANSWER_YES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_answer_is_a_line),
		cmocka_unit_test(what_was_typed_ahead_is_no_answer),
		cmocka_unit_test(a_signal_ends_the_program_with_the_terminal_restored),
		cmocka_unit_test(only_a_person_is_asked),
		cmocka_unit_test(piped_data_is_not_taken_for_the_answer),
		cmocka_unit_test(the_background_is_neither_asked_nor_stopped),
		cmocka_unit_test(without_a_yes_the_status_is_7),
		cmocka_unit_test(each_line_of_a_pipe_answers_one_question),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
