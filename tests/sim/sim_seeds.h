/**
 * The main function of all simulators. It runs one simulation for each seed given on the command
 * line.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/**
 * Runs one simulation per seed. These options select the seeds ("fresh" picks a random first seed):
 *
 *	[--seed S] [--seeds N --from S|fresh]
 *
 * Other options are ignored. If there are several seeds, each one runs in a child process, so that
 * leaked memory is reclaimed and a crash affects only one seed. A single seed runs in this process,
 * which makes debugging easier. `run` must print a one-line result and return whether the seed
 * passed. sim_run_seeds returns the simulator's exit status.
 */
int sim_run_seeds(int argc, char **argv, bool (*run)(void *arg, uint64_t seed), void *arg);
