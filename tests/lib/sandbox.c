#include "tests/lib/sandbox.h"

#include "base/assert.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/process.h"
#include "base/str.h"

#include <dirent.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#define HEX_DIGITS "0123456789abcdef"
enum { MAX_TEXT_BYTES = 1 << 20, SHORT_HASH_LEN = 12, TIME_LIMIT_S = 300 };

static char temp_dir[] = "/tmp/sandbox.XXXXXX";
static const struct sandbox *sandbox;
static struct sw_buf command_output = SW_BUF_INIT(MAX_TEXT_BYTES);

void sandbox_print(const char *fmt, ...)
{
	sw_autofree char *line = NULL;
	va_list ap;

	va_start(ap, fmt);
	SW_ASSERT(vasprintf(&line, fmt, ap) >= 0);
	va_end(ap);
	sw_buf_addf(&command_output, "%s%s", line, sw_ends_with(line, "\n") ? "" : "\n");
}

bool sandbox_check(int rc, const struct sw_error *err)
{
	if (rc != 0)
		sandbox_print("%s: %s", sw_code_name(rc), err->msg);
	return rc == 0;
}

void sandbox_shell(const char *command)
{
	sw_autofree char *script = sw_asprintf("exec 2>&1; . '%s/%s/helpers.sh'; %s", SW_TEST_DATA,
					       sandbox->directory, command);
	FILE *f = popen(script, "re");
	char line[4096];
	int status;

	while (fgets(line, sizeof line, f) != NULL)
		sandbox_print("%s", line);
	if ((status = pclose(f)) != 0)
		sandbox_print("status %d", WEXITSTATUS(status));
}

/* Hashes blobs/NAME into `hex`. Returns `hex`, or NULL if the file can't be read. */
static const char *hash_blob(const char *name, char hex[SW_SHA256_HEX_SIZE])
{
	sw_autofree char *path = sw_asprintf("blobs/%s", name), *data = NULL;
	size_t n;

	return sw_read_file(path, MAX_TEXT_BYTES, &data, &n, NULL) == 0
		       ? sw_sha256_hex(data, n, hex)
		       : NULL;
}

char *sandbox_blob_name(const char *hex)
{
	DIR *d = opendir("blobs");
	char *name = NULL, hash[SW_SHA256_HEX_SIZE];

	for (struct dirent *e; name == NULL && (e = readdir(d)) != NULL;)
		if (hash_blob(e->d_name, hash) != NULL && strncmp(hash, hex, SHORT_HASH_LEN) == 0)
			name = sw_strdup(e->d_name);
	closedir(d);
	return name ?: sw_strdup("?");
}

/* Replaces each {NAME} with the hash of blobs/NAME. The caller frees the result. */
static char *expand_hashes(const char *s)
{
	struct sw_buf b = SW_BUF_INIT(MAX_TEXT_BYTES);
	char hex[SW_SHA256_HEX_SIZE];

	for (; *s != 0; s++) {
		sw_autofree char *name = *s == '{' ? sw_strndup(s + 1, strcspn(s + 1, "}")) : NULL;

		if (name != NULL && hash_blob(name, hex) != NULL) {
			sw_buf_add_str(&b, hex);
			s += strlen(name) + 1;
		} else {
			sw_buf_add_char(&b, *s);
		}
	}
	return sw_buf_take(&b);
}

/* Moves the output to the transcript, with paths made relative and hashes replaced by {NAME}. */
static void flush_output(struct transcript *t)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT_BYTES);

	for (const char *s = sw_buf_str(&command_output); *s != 0;) {
		if (sw_skip_prefix(s, temp_dir) != NULL) {
			s += strlen(temp_dir) + 1;
		} else if (strspn(s, HEX_DIGITS) >= SHORT_HASH_LEN) {
			sw_autofree char *name = sandbox_blob_name(s);

			sw_buf_addf(&b, "{%s}", name);
			s += strspn(s, HEX_DIGITS);
		} else {
			sw_buf_add_char(&b, *s++);
		}
	}
	transcript_add_result(t, "", sw_buf_str(&b));
	sw_buf_reset(&command_output);
}

static void run_line(struct transcript *t, const char *text)
{
	sw_autofree char *line = expand_hashes(text);

	if (*line == '$')
		sandbox_shell(line + 1);
	else
		transcript_run_commands(line, sandbox->commands, sandbox->n_commands);
	flush_output(t);
}

static void begin_file(const char *file)
{
	(void)file;
	SW_ASSERT(mount("tmpfs", temp_dir, "tmpfs", 0, "size=256m") == 0 && chdir(temp_dir) == 0);
	SW_ASSERT(mkdir("blobs", 0755) == 0);
	sandbox->begin();
}

int sandbox_replay(const struct sandbox *s)
{
	const struct transcript_ops ops = {begin_file, run_line, s->end};
	pid_t pid;

	if (geteuid() != 0) {
		printf("skipped: creating namespaces requires root\n");
		return 77;
	}
	SW_ASSERT(mkdtemp(temp_dir) != NULL && unshare(CLONE_NEWPID) == 0);
	/*
	 * If the test runs too long, the alarm kills the parent. PR_SET_PDEATHSIG then kills the
	 * child, and the child's death kills every other process in the PID namespace.
	 */
	alarm(TIME_LIMIT_S);
	if ((pid = fork()) != 0) {
		int status = sw_child_wait(pid);

		rmdir(temp_dir);
		/* _exit skips LeakSanitizer, which can't fork once the PID namespace is gone. */
		_exit(status);
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	SW_ASSERT(unshare(CLONE_NEWNS | CLONE_NEWCGROUP) == 0);
	SW_ASSERT(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0);
	SW_ASSERT(mount("proc", "/proc", "proc", 0, NULL) == 0);
	setenv("LC_ALL", "C", 1);
	setenv("TZ", "UTC", 1);
	umask(022);
	sandbox = s;
	return transcript_replay_dir(s->directory, &ops) != 0;
}
