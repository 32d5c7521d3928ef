/**
 * The main function that the simulators share: runs one simulation for each seed that the command
 * line names.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/**
 * Runs the seeds that the following options select ("fresh" picks a random first seed):
 *
 *	[--seed S] [--seeds N --from S|fresh]
 *
 * Other options are ignored. With several seeds, each runs in a child process, so that leaked
 * memory is reclaimed and a crash affects only one seed. A single seed runs in this process, which
 * makes debugging easier. `run` must print a one-line result and return whether the seed passed.
 * This function returns the simulator's exit status.
 */
int sim_run_seeds(int argc, char **argv, bool (*run)(void *arg, uint64_t seed), void *arg);
