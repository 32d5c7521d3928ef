/** Runs the functions of mirror.h in swarm-mirror. For any thread but the loop's. */
#pragma once

#include "runtime/mirror/mirror.h"

#include <sys/types.h>

#define MIRROR_PROGRAM "swarm-mirror"

enum mirror_command {
	MIRROR_SCAN,
	MIRROR_FINISH,
	MIRROR_CHECK,
	MIRROR_APPLY,
	MIRROR_MEASURE,
	MIRROR_SET_ASIDE,
	MIRROR_REMOVE,
	MIRROR_N_COMMANDS
};

/* swarm-mirror's descriptors. Its input is the old index, or else a delta. */
enum {
	MIRROR_INPUT_FD,
	MIRROR_DELTA_FD,
	MIRROR_REPLY_FD,
	MIRROR_ROOT_FD,
	MIRROR_INDEX_FD,
	MIRROR_CLONES_FD
};

struct mirror_reply {
	struct sw_error err;
	struct mirror_summary summary;
};

#define MIRROR_RUN_INIT        \
	{                      \
		.reply_fd = -1 \
	}

struct mirror_run {
	pid_t pid;
	int reply_fd; /* becomes readable when the work has ended */
};

/** Only MIRROR_SCAN and MIRROR_FINISH use the indexes. */
int mirror_run_start(struct mirror_run *run, enum mirror_command command,
		     const struct mirror_scan *scan, struct sw_error *err) SW_MUST_CHECK;
/** Waits for the result. `ret` may be NULL. */
int mirror_run_wait(struct mirror_run *run, struct mirror_summary *ret,
		    struct sw_error *err) SW_MUST_CHECK;
/** Kills the process, if it still runs. */
void mirror_run_fini(struct mirror_run *run);
