/**
 * The table of all questions that swarmctl asks (docs/operate/risks.md). Scripts depend on what a
 * row does without an answer, so a released row never changes that.
 */
#pragma once

#include <stdbool.h>

enum question_id {
	ASK_RISK,
	ASK_REFUSED_RISK,
	ASK_REPLACE_FILES,
	ASK_DOUBTFUL_BACKUP,
	ASK_INCOMPLETE_BACKUP,
	ASK_SHORT_NAME,
	ASK_NAMESAKE,
	ASK_WHOLE_PROJECT,
	ASK_REMOVE_CONTAINERS,
	ASK_ADOPT_COPY,
	ASK_PROMOTE_STANDBY,
	ASK_UNDO,
	ASK_RETIRE_NODE,
	ASK_LEAVE_CLUSTER,
	ASK_RECOVER_CLUSTER,
	ASK_UPGRADE_CLUSTER,
	N_QUESTIONS,
};

/** Who gets a question. A person gets a countdown, and the others get Docker's "[y/N]". */
enum audience {
	ASKS_PERSON,    /* see question_is_possible */
	ASKS_KEYBOARD,  /* standard input is a terminal; the prompt goes to standard error */
	ASKS_SCREEN,    /* standard input and output are terminals */
	ASKS_ANY_INPUT, /* so "echo y |" answers it */
};

enum outcome { REFUSES, GOES_ON };

struct question_row {
	const char *code;
	enum audience audience;
	enum outcome unasked;    /* if that audience is not there */
	enum outcome unanswered; /* if it stays silent */
	bool ignores_yes;
	/* If silence goes on: what the command has then done, for its last line. */
	const char *deed;
};

extern const struct question_row question_rows[N_QUESTIONS];
