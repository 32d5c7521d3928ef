#include "cli/output/question.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

enum { TICK_MS = 100, LINE_MAX_BYTES = 256 };

/* ---- who is there ---- */

/* A terminal that does not control this process has no background. */
static bool is_in_background(int fd)
{
	pid_t foreground = tcgetpgrp(fd);

	return foreground > 0 && foreground != getpgrp();
}

/* tcgetpgrp fails on any terminal but the controlling one, which is the one that /dev/tty opens. */
static bool shows_errors_in_foreground(void)
{
	return tcgetpgrp(STDERR_FILENO) == getpgrp();
}

/* While standard input is data, a person can still answer on the controlling terminal. */
static bool has_person(const struct reporter *out, bool is_beside_data)
{
	bool shows_question = out->err == stderr && isatty(STDERR_FILENO);

	if (!shows_question || !sw_is_empty(getenv("CI")))
		return false;
	if (isatty(STDIN_FILENO))
		return !is_in_background(STDIN_FILENO);
	return is_beside_data && shows_errors_in_foreground();
}

static bool is_answered_by_option(const struct reporter *out, const struct question *q)
{
	return out->says_yes && !q->ignores_yes;
}

bool question_is_possible(const struct reporter *out)
{
	return !out->says_yes && has_person(out, /* is_beside_data */ false);
}

bool question_will_be_asked(const struct reporter *out, const struct question *q)
{
	return !is_answered_by_option(out, q) &&
	       (q->reads_pipe || has_person(out, q->is_beside_data));
}

/* ---- reading the answer ---- */

/* A read in the background would stop the process, so that waits until it is in the foreground. */
static bool await_input(int fd, uint64_t deadline_ms)
{
	while (sw_mono_ms() < deadline_ms) {
		struct pollfd input = {.fd = fd, .events = POLLIN};

		if (poll(&input, is_in_background(fd) ? 0 : 1, TICK_MS) > 0)
			return true;
	}
	return false;
}

/* Returns the descriptor that the answer is read from, or -1. The caller closes it. */
static int open_input(const struct question *q, uint64_t deadline_ms)
{
	if (!q->is_beside_data || isatty(STDIN_FILENO))
		return fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
	/* Until it writes, the data's source may need the terminal for a password, as sudo does. */
	if (!await_input(STDIN_FILENO, deadline_ms) || !shows_errors_in_foreground())
		return -1;
	return open("/dev/tty", O_RDWR | O_CLOEXEC);
}

/* Reads single bytes, because the next line may answer the next question. Returns false after silence. */
static bool read_line(int fd, uint64_t deadline_ms, char line[LINE_MAX_BYTES])
{
	for (size_t n = 0; n < LINE_MAX_BYTES - 1;) {
		char byte;

		if (!await_input(fd, deadline_ms))
			return false;
		ssize_t n_read = read(fd, &byte, 1);

		if (n_read < 0 && (errno == EINTR || errno == EAGAIN))
			continue;
		if (n_read <= 0 || byte == '\n')
			break;
		line[n++] = (char)tolower((unsigned char)byte);
	}
	return true;
}

/* The first word counts, and may be cut short. So a pasted "yarn build" is no yes. */
static enum answer interpret(const struct question *q, const char *line)
{
	const char *word = line + strspn(line, " \t");
	size_t n = strspn(word, "abcdefghijklmnopqrstuvwxyz");

	if (n > 0 && strncmp("yes", word, n) == 0)
		return ANSWER_YES;
	if (n > 0 && q->third_answer != NULL && strncmp(q->third_answer, word, n) == 0)
		return ANSWER_THIRD;
	return ANSWER_NO;
}

static void discard_typed_keys(int fd)
{
	if (!is_in_background(fd))
		(void)tcflush(fd, TCIFLUSH); /* fails for a pipe, which keeps its lines */
}

static enum answer prompt(const struct reporter *out, const struct question *q)
{
	uint64_t deadline_ms =
		sw_mono_ms() + (uint64_t)(q->patience_s ?: QUESTION_PATIENCE_S) * 1000;
	sw_autoclose int fd = open_input(q, deadline_ms);
	FILE *f = q->reads_pipe ? out->out : out->err;
	char line[LINE_MAX_BYTES] = "";

	if (fd < 0)
		return ANSWER_NO;
	/* Nobody can foresee such a question, so what was typed ahead was meant for something else. */
	if (!q->reads_pipe)
		discard_typed_keys(fd);
	fflush(out->out);
	fprintf(f, "%s %s ", q->text, q->third_answer != NULL ? q->choices : "[y/N]");
	fflush(f);
	if (read_line(fd, deadline_ms, line))
		return interpret(q, line);
	discard_typed_keys(fd); /* a half-typed answer would go to the shell */
	fputs("\nNo answer.\n", f);
	fflush(f);
	return ANSWER_NO;
}

/* ---- the rule ---- */

static void set_exit_status(const struct reporter *out)
{
	if (out->exit_status != NULL)
		*out->exit_status = EXIT_REFUSED;
}

enum answer question_ask(const struct reporter *out, const struct question *q)
{
	if (is_answered_by_option(out, q)) {
		if (q->reads_pipe)
			fprintf(out->out, "%s [y/N] y\n", q->text);
		fflush(out->out);
		return ANSWER_YES;
	}
	enum answer answer = question_will_be_asked(out, q) ? prompt(out, q) : ANSWER_NO;

	if (answer == ANSWER_NO)
		set_exit_status(out);
	return answer;
}

int question_refuse(const struct reporter *out, const char *outcome, struct sw_error *err)
{
	set_exit_status(out);
	return sw_fail(err, SW_ECANCELED, "%s. To continue anyway, add --yes", outcome);
}

int question_confirm(const struct reporter *out, const struct question *q, const char *outcome,
		     struct sw_error *err)
{
	return question_ask(out, q) == ANSWER_YES ? 0 : question_refuse(out, outcome, err);
}
