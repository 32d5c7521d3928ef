/** Shows two sets of data side by side, and the ways to go on (docs/operate/risks.md). */
#pragma once

#include "cli/client/client.h"

#include <stdio.h>

/** Whether a deploy is about to give the service its `mounted` set, or has done so. */
enum sets_tense { SETS_BEFORE_DEPLOY, SETS_AFTER_DEPLOY };

struct measurement {
	char size[48], last_write[48]; /* both are "?" if the node does not answer */
};
struct measurement data_set_measure(struct client *client, const Pb__DataSet *set);

/** Asks the nodes about each set's files, and prints a table. A node that does not answer gets "?". */
void two_sets_print(struct client *client, FILE *f, const Pb__TwoSets *sets, enum sets_tense tense);
/** Prints each choice on a line of its own. */
void choices_print(FILE *f, const char *indent, Pb__Choice *const *choices, size_t n);
