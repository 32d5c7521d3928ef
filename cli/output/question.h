/**
 * Asks the questions of question_rows.h, and is the only code that reads their answers. A script may
 * have a terminal or an open pipe, so a question ends by itself unless somebody responds.
 */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "cli/output/question_rows.h"

enum { QUESTION_COUNTDOWN_S = 60, QUESTION_PATIENCE_S = 3600 };

struct question {
	enum question_id id;
	const char *text; /* such as "Go on?" */
	/* Tells whether the cluster has `--unanswered stop`. It is called only if a person is asked. */
	struct client *client;
	/* A lowercase word that only a person is offered, beside "yes" and "no"; or NULL. */
	const char *third_answer;
	const char *choices; /* names all three answers, if there is a third */
	bool is_beside_data; /* standard input may be the command's data, and is then left unread */
	unsigned countdown_s; /* 0 means QUESTION_COUNTDOWN_S */
	unsigned
		patience_s; /* the wait for each key after the first; 0 means QUESTION_PATIENCE_S */
};

enum answer {
	ANSWER_NO,
	ANSWER_YES, /* also if the row goes on without an answer */
	ANSWER_THIRD,
	ANSWER_UNASKED, /* nobody could be asked, and the row then refuses */
	ANSWER_SILENCE, /* the time is up, and the row then refuses */
};

/** Whether a person may be there to answer, and has not said yes to everything. */
bool question_is_possible(const struct reporter *out);
/** Whether question_ask would put this question to somebody. */
bool question_will_be_asked(const struct reporter *out, const struct question *q);
/**
 * Asks if the row's audience is there, and otherwise returns the row's outcome. The end of the input
 * means no. So does silence on a cluster that has `--unanswered stop`, which also sets the exit status.
 * A signal takes its usual effect once the terminal's settings are restored.
 */
enum answer question_ask(const struct reporter *out, const struct question *q);
/** If the command has gone on without an answer, says so. Call this after all its other output. */
void question_print_last_line(FILE *f);
