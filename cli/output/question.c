#include "cli/output/question.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/output/ansi.h"
#include "cli/output/guard.h"
#include "proto/format_features.h"
#include "proto/msg.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

/* Another thread may take a signal, which then does not interrupt the wait for a key. */
enum { TICK_MS = 100 };
enum { KEY_CTRL_D = 4, KEY_CTRL_U = 21, KEY_ESCAPE = 27, KEY_DELETE = 127 };
enum { STILL_OPEN = -1 }; /* beside the values of enum answer */
enum { LINE_MAX_BYTES = 256 };

static char last_line[256]; /* for question_print_last_line, or empty */

/* ---- who is there ---- */

/* A terminal that does not control this process has no background. */
static bool is_in_background(int fd)
{
	pid_t foreground = tcgetpgrp(fd);

	return foreground > 0 && foreground != getpgrp();
}

static bool may_show_question(const struct reporter *out)
{
	if (!dialect()->asks_questions || !sw_is_empty(getenv("CI")))
		return false;
	return out->err == stderr && isatty(STDERR_FILENO);
}

/* tcgetpgrp fails on any terminal but the controlling one, which is the one that /dev/tty opens. */
static bool shows_errors_in_foreground(void)
{
	return tcgetpgrp(STDERR_FILENO) == getpgrp();
}

/* While standard input is data, a person can still answer on the controlling terminal. */
static bool has_person(const struct reporter *out, bool is_beside_data)
{
	if (!may_show_question(out))
		return false;
	if (isatty(STDIN_FILENO))
		return !is_in_background(STDIN_FILENO);
	return is_beside_data && shows_errors_in_foreground();
}

static bool has_audience(const struct reporter *out, const struct question *q)
{
	switch (question_rows[q->id].audience) {
	case ASKS_PERSON:
		return has_person(out, q->is_beside_data);
	case ASKS_KEYBOARD:
		return isatty(STDIN_FILENO);
	case ASKS_SCREEN:
		return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
	case ASKS_ANY_INPUT:
		break;
	}
	return true;
}

static bool is_answered_by_option(const struct reporter *out, const struct question *q)
{
	return out->says_yes && !question_rows[q->id].ignores_yes;
}

bool question_is_possible(const struct reporter *out)
{
	return !out->says_yes && has_person(out, /* is_beside_data */ false);
}

bool question_will_be_asked(const struct reporter *out, const struct question *q)
{
	return !is_answered_by_option(out, q) && has_audience(out, q);
}

static uint64_t deadline_of(const struct question *q)
{
	return sw_mono_ms() + (uint64_t)(q->countdown_s ?: QUESTION_COUNTDOWN_S) * 1000;
}

/* Returns the descriptor that the answer is read from, or -1. The caller closes it. */
static int open_keyboard(const struct question *q)
{
	struct pollfd data = {.fd = STDIN_FILENO, .events = POLLIN};

	if (!q->is_beside_data || isatty(STDIN_FILENO))
		return fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
	/* Until it writes, the data's source may need the terminal for a password, as sudo does. */
	while (poll(&data, 1, -1) < 0 && errno == EINTR)
		continue;
	return shows_errors_in_foreground() ? open("/dev/tty", O_RDWR | O_CLOEXEC) : -1;
}

/* ---- the terminal and the signals ---- */

/* The last two would stop a process that has lost the foreground. Its reads now fail instead. */
static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGTTIN, SIGTTOU};

static volatile sig_atomic_t caught_signal;

struct saved_state {
	struct termios settings;
	struct sigaction actions[SW_COUNT(signals)];
};

static void question_on_signal(int number)
{
	caught_signal = number;
}

static void restore_signals(const struct saved_state *saved)
{
	for (size_t i = 0; i < SW_COUNT(signals); i++)
		(void)sigaction(signals[i], &saved->actions[i], NULL);
}

/* Makes single keys readable. Returns false if the terminal refuses; nothing has changed then. */
static bool take_terminal(int fd, struct saved_state *saved)
{
	if (is_in_background(fd) || tcgetattr(fd, &saved->settings) != 0)
		return false;
	caught_signal = 0;
	for (size_t i = 0; i < SW_COUNT(signals); i++) {
		struct sigaction action = {.sa_handler = question_on_signal};

		(void)sigaction(signals[i], NULL, &saved->actions[i]);
		if (signals[i] == SIGTTIN || signals[i] == SIGTTOU ||
		    saved->actions[i].sa_handler == SIG_IGN)
			action.sa_handler = SIG_IGN;
		(void)sigaction(signals[i], &action, NULL);
	}
	struct termios by_key = saved->settings;

	by_key.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
	by_key.c_cc[VMIN] = 1;
	by_key.c_cc[VTIME] = 0;
	/* What was typed ahead was not meant for this question. */
	if (tcsetattr(fd, TCSAFLUSH, &by_key) == 0)
		return true;
	restore_signals(saved);
	return false;
}

static void release_terminal(int fd, const struct saved_state *saved)
{
	(void)tcsetattr(fd, TCSANOW, &saved->settings);
	fputc('\n', stderr);
	restore_signals(saved);
}

/* ---- the dialog ---- */

struct dialog {
	const char *answers[4]; /* in the order of enum answer, and ending with NULL */
	const char *fallback;   /* what happens without an answer, such as "going on" */
	int keyboard_fd;
	uint64_t deadline_ms; /* 0 once a key has stopped the countdown */
	uint64_t patience_ms; /* how long it waits for each further key */
	char typed[16];
	size_t n_typed;
	bool is_in_sequence; /* such as an arrow key sends */
};

/* Standard error lets no control character through by itself. */
static void clear_line(void)
{
	guard_put_raw(stderr, ANSI_RESTART_LINE);
}

/* A line that wraps could not be drawn again, so the prompt has a line of its own. */
static void draw(const struct dialog *d, unsigned seconds_left)
{
	clear_line();
	if (d->deadline_ms != 0)
		fprintf(stderr, "(%s in %u s; any key stops the countdown) ", d->fallback,
			seconds_left);
	else
		fprintf(stderr, "> %.*s", (int)d->n_typed, d->typed);
	fflush(stderr);
}

static int submit(struct dialog *d)
{
	const char *const *answers = d->answers;

	for (int i = 0; d->n_typed > 0 && answers[i] != NULL; i++)
		if (strncmp(answers[i], d->typed, d->n_typed) == 0)
			return i;
	/* Enter alone is no answer, because it is the likeliest key to stop the countdown with. */
	clear_line();
	fprintf(stderr, "Type one of these, and press Enter:");
	for (size_t i = 0; answers[i] != NULL; i++)
		fprintf(stderr, "%s %s", i > 0 ? "," : "", answers[i]);
	fputc('\n', stderr);
	d->n_typed = 0;
	return STILL_OPEN;
}

static int take_key(struct dialog *d, unsigned char key)
{
	bool was_in_sequence = d->is_in_sequence;

	d->deadline_ms = 0;
	d->is_in_sequence = key == KEY_ESCAPE || (was_in_sequence && (key == '[' || key == 'O'));
	if (key == '\n' || key == '\r')
		return submit(d);
	if (key == KEY_CTRL_D)
		return ANSWER_NO;
	if (key == KEY_CTRL_U)
		d->n_typed = 0;
	else if ((key == KEY_DELETE || key == '\b') && d->n_typed > 0)
		d->n_typed--;
	else if (isalpha(key) && !(was_in_sequence && isupper(key)) && d->n_typed < sizeof d->typed)
		d->typed[d->n_typed++] = (char)tolower(key);
	return STILL_OPEN;
}

static int read_key(struct dialog *d)
{
	unsigned char key;
	ssize_t n = read(d->keyboard_fd, &key, 1);

	if (n < 0 && (errno == EINTR || errno == EAGAIN))
		return STILL_OPEN;
	if (n <= 0)
		return ANSWER_NO; /* the terminal is gone */
	int result = take_key(d, key);

	draw(d, 0);
	return result;
}

/* Whoever has stopped the countdown has doubts. If that person then leaves, the answer is no. */
static int await_answer(struct dialog *d)
{
	uint64_t last_key_ms = sw_mono_ms();
	unsigned shown_seconds = 0;
	int result = STILL_OPEN;

	if (d->deadline_ms == 0)
		draw(d, 0);
	while (result == STILL_OPEN && caught_signal == 0) {
		struct pollfd input = {.fd = d->keyboard_fd, .events = POLLIN};
		uint64_t now_ms = sw_mono_ms();

		if (d->deadline_ms != 0 && now_ms >= d->deadline_ms) {
			clear_line();
			fprintf(stderr, "No answer: %s.", d->fallback);
			return ANSWER_SILENCE;
		}
		if (d->deadline_ms == 0 && now_ms - last_key_ms >= d->patience_ms) {
			clear_line();
			fprintf(stderr, "No answer: stopping.");
			return ANSWER_NO;
		}
		unsigned seconds = d->deadline_ms != 0
					   ? (unsigned)((d->deadline_ms - now_ms + 999) / 1000)
					   : 0;

		if (seconds != shown_seconds)
			draw(d, seconds);
		shown_seconds = seconds;
		if (poll(&input, 1, TICK_MS) > 0) {
			result = read_key(d);
			last_key_ms = sw_mono_ms();
		}
	}
	return result;
}

/* What was typed before is discarded. */
static enum answer hold_dialog(const struct question *q, enum outcome unanswered)
{
	sw_autoclose int fd = open_keyboard(q);
	struct dialog d = {
		.answers = {"no", "yes", q->third_answer},
		.fallback = unanswered == GOES_ON ? "going on" : "stopping",
		.keyboard_fd = fd,
		.deadline_ms = deadline_of(q),
		.patience_ms = (uint64_t)(q->patience_s ?: QUESTION_PATIENCE_S) * 1000,
	};
	struct saved_state saved;

	fflush(stdout);
	while (fd >= 0 && take_terminal(fd, &saved)) {
		fprintf(stderr, "%s %s\n", q->text,
			q->third_answer != NULL ? q->choices : "[y]es, [n]o");
		int result = await_answer(&d);

		release_terminal(fd, &saved);
		int number = caught_signal;

		if (number == 0)
			return (enum answer)result;
		(void)raise(number);
		if (number != SIGTSTP)
			return ANSWER_NO;
		d.deadline_ms = 0; /* Ctrl-Z is a key too */
	}
	/* Whoever has suspended the question, and sent it to the background, has not agreed. */
	return d.deadline_ms == 0 ? ANSWER_NO : ANSWER_SILENCE;
}

/* ---- Docker's prompt ---- */

/* A read in the background would stop the process, so that waits until it is in the foreground. */
static bool await_input(uint64_t deadline_ms)
{
	while (sw_mono_ms() < deadline_ms) {
		struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

		if (poll(&input, is_in_background(STDIN_FILENO) ? 0 : 1, TICK_MS) > 0)
			return true;
	}
	return false;
}

/* Reads single bytes, because the next line may be the answer to the next question. */
static enum answer read_line(uint64_t deadline_ms)
{
	char first = 0, byte = 0;

	for (size_t n_read = 0; byte != '\n' && n_read < LINE_MAX_BYTES;) {
		if (!await_input(deadline_ms))
			return ANSWER_SILENCE;
		ssize_t n = read(STDIN_FILENO, &byte, 1);

		if (n < 0 && (errno == EINTR || errno == EAGAIN))
			continue;
		if (n <= 0)
			break;
		if (n_read++ == 0)
			first = byte;
	}
	return first == 'y' || first == 'Y' ? ANSWER_YES : ANSWER_NO;
}

static enum answer ask_for_line(FILE *f, const struct question *q)
{
	fprintf(f, "%s [y/N] ", q->text);
	fflush(f);
	enum answer answer = read_line(deadline_of(q));

	if (answer != ANSWER_SILENCE)
		return answer;
	/* A half-typed answer would go to the shell. */
	if (isatty(STDIN_FILENO) && !is_in_background(STDIN_FILENO))
		(void)tcflush(STDIN_FILENO, TCIFLUSH);
	fputs("\nNo answer: stopping.\n", f);
	fflush(f);
	return ANSWER_SILENCE;
}

/* ---- silence ---- */

struct cluster_setting {
	bool stops;
	bool can_be_set;
};

/* A worker or an outage gives no setting. The row's outcome then applies, as before there was one. */
static struct cluster_setting read_setting(struct client *client)
{
	const Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *reply = NULL;
	struct sw_error ignored;

	if (client == NULL ||
	    client_call(client, METHOD_ClusterGet, &request.base, &reply, &ignored) != 0 ||
	    reply->cluster == NULL)
		return (struct cluster_setting){0};
	return (struct cluster_setting){
		reply->cluster->stops_unanswered,
		format_has(format_version_of_cluster(reply->cluster), FEATURE_UNANSWERED_STOP),
	};
}

static enum answer ask_where_silence_goes_on(const struct reporter *out, const struct question *q)
{
	const struct cluster_setting setting = read_setting(q->client);
	enum answer answer = hold_dialog(q, setting.stops ? REFUSES : GOES_ON);

	if (answer != ANSWER_SILENCE)
		return answer;
	if (setting.stops) {
		if (out->exit_status != NULL)
			*out->exit_status = EXIT_REFUSED;
		return ANSWER_NO;
	}
	snprintf(last_line, sizeof last_line, "Nobody answered, so this command %s.%s",
		 question_rows[q->id].deed,
		 setting.can_be_set ? " To stop instead, a full operator can run: swarmctl update "
				      "--unanswered stop"
				    : "");
	return ANSWER_YES;
}

void question_print_last_line(FILE *f)
{
	if (*last_line == 0)
		return;
	fflush(stdout);
	fprintf(f, "%s\n", last_line);
	*last_line = 0;
}

enum answer question_ask(const struct reporter *out, const struct question *q)
{
	const struct question_row *row = &question_rows[q->id];
	bool prompts_on_output = row->audience == ASKS_SCREEN || row->audience == ASKS_ANY_INPUT;

	if (is_answered_by_option(out, q)) {
		if (prompts_on_output && has_audience(out, q))
			fprintf(out->out, "%s [y/N] y\n", q->text);
		fflush(out->out);
		return ANSWER_YES;
	}
	if (!has_audience(out, q))
		return row->unasked == GOES_ON ? ANSWER_YES : ANSWER_UNASKED;
	if (row->unanswered == GOES_ON) {
		SW_ASSERT(row->audience == ASKS_PERSON);
		return ask_where_silence_goes_on(out, q);
	}
	if (row->audience == ASKS_PERSON || (q->third_answer != NULL && question_is_possible(out)))
		return hold_dialog(q, REFUSES);
	return ask_for_line(prompts_on_output ? out->out : stderr, q);
}
