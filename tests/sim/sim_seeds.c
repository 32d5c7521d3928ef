#include "tests/sim/sim_seeds.h"

#include "base/log.h"
#include "base/rand.h"
#include "base/str.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static bool run_forked(bool (*run)(void *arg, uint64_t seed), void *arg, uint64_t seed)
{
	int status = 0;
	pid_t pid;

	(void)fflush(stdout);
	pid = fork();
	if (pid == 0)
		exit(run(arg, seed) ? 0 : 1);
	if (pid < 0 || waitpid(pid, &status, 0) != pid) {
		perror("cannot run a seed in a child process");
		exit(2);
	}
	if (WIFSIGNALED(status))
		printf("seed %llu: killed by signal %d\n", (unsigned long long)seed,
		       WTERMSIG(status));
	return status == 0;
}

int sim_run_seeds(int argc, char **argv, bool (*run)(void *arg, uint64_t seed), void *arg)
{
	uint64_t first_seed = 1, n_seeds = 1, n_failed = 0;

	for (int i = 1; i + 1 < argc; i += 2) {
		uint64_t value = strtoull(argv[i + 1], NULL, 0);

		if (sw_streq(argv[i], "--seed"))
			first_seed = value, n_seeds = 1;
		else if (sw_streq(argv[i], "--seeds"))
			n_seeds = value;
		else if (sw_streq(argv[i], "--from"))
			first_seed =
				sw_streq(argv[i + 1], "fresh") ? sw_rand_new_seed() >> 16 : value;
	}
	sw_log_init("sim", n_seeds > 1 ? SW_LOG_ERROR : SW_LOG_INFO);
	for (uint64_t seed = first_seed; seed < first_seed + n_seeds; seed++)
		n_failed += n_seeds > 1 ? !run_forked(run, arg, seed) : !run(arg, seed);
	printf("%llu of %llu seeds failed\n", (unsigned long long)n_failed,
	       (unsigned long long)n_seeds);
	return n_failed > 0;
}
