#include "cli/deploy/git_commit.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/process.h"
#include "base/str.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

enum { TIMEOUT_MS = 5000, OUTPUT_SIZE = 4096 };

struct git {
	char **argv; /* up to the subcommand */
	uint64_t deadline_ms;
	char output[OUTPUT_SIZE];
	bool is_output_cut;
};

static char **add_words(char **argv, const char *const *words)
{
	for (; *words != NULL; words++)
		argv = sw_strv_add(argv, *words);
	return argv;
}

/* Returns whether the output was read to its end. */
static bool read_output(struct git *git, int fd)
{
	size_t len = 0;
	ssize_t n = -1;

	for (uint64_t now_ms;
	     n != 0 && len < OUTPUT_SIZE - 1 && (now_ms = sw_mono_ms()) < git->deadline_ms;) {
		if (poll(&(struct pollfd){fd, POLLIN, 0}, 1, (int)(git->deadline_ms - now_ms)) <= 0)
			continue;
		n = read(fd, git->output + len, OUTPUT_SIZE - 1 - len);
		if (n < 0 && errno != EINTR)
			break;
		len += n > 0 ? (size_t)n : 0;
	}
	git->output[len] = 0;
	git->is_output_cut = len == OUTPUT_SIZE - 1;
	return n == 0;
}

/* Returns git's exit status, or -1 if git did not start or was stopped. */
static int git_run(struct git *git, const char *const *args)
{
	sw_autostrv char **argv = add_words(add_words(NULL, (const char *const *)git->argv), args);
	struct sw_error ignored;
	int fds[2], rc;
	bool is_complete;
	pid_t pid;

	if (sw_pipe(fds) < 0)
		return -1;
	rc = sw_spawn_in_our_process_group(argv, (const int[]){-1, fds[1], -1}, 3, &pid, &ignored);
	close(fds[1]);
	is_complete = rc == 0 && read_output(git, fds[0]);
	close(fds[0]);
	if (rc != 0)
		return -1;
	if (!is_complete)
		kill(pid, SIGKILL);
	rc = sw_child_wait(pid);
	return is_complete ? rc : -1;
}

/* `git status` passes files through filters, and no single option turns them all off. */
static bool git_disable_filters(struct git *git)
{
	int status = git_run(git, (const char *const[]){"config", "--name-only", "--get-regexp",
							"^filter[.]", NULL});
	sw_autostrv char **keys = NULL;

	/* Status 1 means that there is none. A key with "=" can't be written after -c. */
	if ((status != 0 && status != 1) || strchr(git->output, '=') != NULL)
		return false;
	keys = sw_strv_split(git->output, '\n');
	for (char **key = keys; key != NULL && *key != NULL; key++) {
		sw_autofree char *setting = sw_asprintf("%s=", *key);

		if (**key != 0)
			git->argv =
				add_words(git->argv, (const char *const[]){"-c", setting, NULL});
	}
	return true;
}

static char *git_describe_checkout(struct git *git)
{
	sw_autofree char *commit = NULL;
	int status;

	/* The second name fails for a directory that merely lies inside some repository. */
	if (git_run(git, (const char *const[]){"rev-parse", "HEAD", "HEAD:./", NULL}) != 0)
		return NULL;
	commit = sw_strndup(git->output, strspn(git->output, "0123456789abcdef"));
	if ((strlen(commit) != 40 && strlen(commit) != 64) || !git_disable_filters(git))
		return NULL;
	/* Looking into submodules would bring in their configurations. */
	status = git_run(git,
			 (const char *const[]){"status", "--porcelain", "--untracked-files=normal",
					       "--ignore-submodules=dirty", NULL});
	if (status != 0 && !git->is_output_cut)
		return NULL;
	return sw_asprintf("%s%s", commit, git->output[0] != 0 ? "-dirty" : "");
}

char *git_commit_of(const char *dir)
{
	/* A partial clone would fetch missing objects, with programs that its configuration names. */
	const char *const start[] = {"env",
				     "GIT_ALLOW_PROTOCOL=",
				     "GIT_NO_LAZY_FETCH=1",
				     "git",
				     "-C",
				     dir,
				     "--no-optional-locks",
				     "-c",
				     "core.fsmonitor=",
				     "-c",
				     "core.hooksPath=/dev/null",
				     NULL};
	struct git git = {.argv = add_words(NULL, start), .deadline_ms = sw_mono_ms() + TIMEOUT_MS};
	char *commit = git_describe_checkout(&git);

	sw_strv_free(git.argv);
	return commit;
}
