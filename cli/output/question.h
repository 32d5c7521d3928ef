/**
 * Asks swarmctl's questions, and is the only code that reads their answers. All follow one rule:
 * without "y" or --yes, the command changes nothing, and exits with EXIT_REFUSED.
 */
#pragma once

#include "cli/client/reporter.h"

/* A script may have a terminal or an open pipe, so silence counts as no after this time. */
enum { QUESTION_PATIENCE_S = 300 };

struct question {
	const char *text; /* such as "Go on?" */
	/* Docker's way: the prompt goes to standard output, and "echo y |" answers it. */
	bool reads_pipe;
	bool is_beside_data; /* standard input may be the command's data, and is then left unread */
	bool ignores_yes;    /* --yes is about what was named, and that is in doubt */
	const char
		*third_answer; /* a lowercase word that is offered beside "yes" and "no"; or NULL */
	const char *choices;   /* names all three answers, if there is a third */
	unsigned patience_s;   /* 0 means QUESTION_PATIENCE_S */
};

enum answer { ANSWER_NO, ANSWER_YES, ANSWER_THIRD };

/** Whether a person may be there to answer, and has not said yes to everything. */
bool question_is_possible(const struct reporter *out);
/** Whether question_ask would put this question to somebody. */
bool question_will_be_asked(const struct reporter *out, const struct question *q);
/** Returns ANSWER_NO also if nobody can be asked, or nobody answers. That sets the exit status. */
enum answer question_ask(const struct reporter *out, const struct question *q);
/** Fails unless the answer is yes. `outcome` begins the message, as "nothing was changed" does. */
int question_confirm(const struct reporter *out, const struct question *q, const char *outcome,
		     struct sw_error *err) SW_MUST_CHECK;
/** Fails as question_confirm does without a yes. */
int question_refuse(const struct reporter *out, const char *outcome, struct sw_error *err);
