/** Says how a long step is going. A terminal gets one line that changes, and a log a line now and then. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct progress_line {
	bool is_quiet;
	char *phase;
	uint64_t shown_ms;
};

/** Prints "NAME: PHASE (AMOUNT)" on standard error. `amount` may be empty. */
void progress_line_show(struct progress_line *p, const char *name, const char *phase,
			const char *amount);
/** Likewise, with an amount in megabytes unless that is 0. */
void progress_line_show_bytes(struct progress_line *p, const char *name, const char *phase,
			      uint64_t n_bytes);
/** Clears a terminal's line. The struct may be used again. */
void progress_line_fini(struct progress_line *p);
