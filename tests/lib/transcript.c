#include "tests/lib/transcript.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>

#define INDENT "    "
enum { MAX_TEXT_BYTES = 4 << 20, MAX_RESULT_LINES = 60 };

struct transcript {
	struct sw_buf out;
};

void transcript_add_result(struct transcript *t, const char *prefix, const char *text)
{
	for (unsigned n_lines = 0; *text != 0; n_lines++) {
		size_t len = strcspn(text, "\n");

		if (n_lines == MAX_RESULT_LINES) {
			sw_buf_add_str(&t->out, INDENT "…\n");
			return;
		}
		/* An empty line is written as "~". */
		sw_buf_addf(&t->out, "%s%s%.*s\n", len > 0 || *prefix != 0 ? INDENT : INDENT "~",
			    prefix, (int)len, text);
		text += len + (text[len] == '\n');
	}
}

/*
 * Runs the commands in `text`. Returns a copy of `text` in which the actual results replace the
 * expected ones. The caller frees the copy.
 */
static char *replay(const char *text, const struct transcript_ops *ops)
{
	struct transcript t = {.out = SW_BUF_INIT(MAX_TEXT_BYTES)};

	while (*text != 0) {
		/*
		 * Indented lines normally hold results. The commands "object" and "answer" are
		 * exceptions: their indented lines continue the command.
		 */
		bool is_multiline = sw_skip_prefix(text, "object ") != NULL ||
				    sw_skip_prefix(text, "answer ") != NULL;
		struct sw_buf command = SW_BUF_INIT(MAX_TEXT_BYTES);

		do {
			size_t line_len = strcspn(text, "\n");

			if (command.len == 0 || is_multiline) {
				sw_buf_addf(&t.out, "%.*s\n", (int)line_len, text);
				sw_buf_add(&command, text, line_len);
			}
			text += line_len + (text[line_len] == '\n');
		} while (sw_skip_prefix(text, INDENT) != NULL);
		if (command.len > 0 && *sw_buf_str(&command) != '#')
			ops->run(&t, sw_buf_str(&command));
		sw_buf_fini(&command);
	}
	return sw_buf_take(&t.out);
}

static void show_difference(const char *path, const char *actual)
{
	char actual_path[] = "/tmp/transcript.XXXXXX";
	int fd = mkstemp(actual_path);
	sw_autofree char *command = sw_asprintf("diff -U2 '%s' %s", path, actual_path);

	(void)sw_write_all(fd, actual, strlen(actual));
	close(fd);
	fflush(NULL);
	(void)!system(command);
	unlink(actual_path);
}

/*
 * Replays a file, and returns whether the actual results match the expected ones. If they differ,
 * the difference is printed. If the environment variable SW_ACCEPT is set, the file is updated
 * instead.
 */
static bool replay_and_compare(const char *path, const struct transcript_ops *ops)
{
	struct sw_error err;
	sw_autofree char *text = NULL, *actual = NULL;

	if (sw_read_file(path, MAX_TEXT_BYTES, &text, NULL, &err) != 0) {
		printf("%s\n", err.msg);
		return false;
	}
	actual = replay(text, ops);
	if (sw_streq(text, actual))
		return true;
	if (sw_is_empty(getenv("SW_ACCEPT")))
		show_difference(path, actual);
	else
		(void)!sw_write_file_nosync(path, actual, strlen(actual), 0644, &err);
	return false;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

unsigned transcript_replay_dir(const char *directory, const struct transcript_ops *ops)
{
	sw_autofree char *dir = sw_asprintf("%s/%s", SW_TEST_DATA, directory);
	sw_autostrv char **files = NULL;
	const char *only_file = getenv("SW_TRANSCRIPT");
	DIR *d = opendir(dir);
	unsigned n_failed_files = 0;

	for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;)
		if (sw_ends_with(e->d_name, ".txt") &&
		    (only_file == NULL || sw_streq(e->d_name, only_file)))
			files = sw_strv_add(files, e->d_name);
	if (files == NULL) {
		printf("no transcripts in %s\n", dir);
		return 1;
	}
	closedir(d);
	qsort(files, sw_strv_len(files), sizeof *files, compare_names);
	for (size_t i = 0; files[i] != NULL; i++) {
		sw_autofree char *path = sw_asprintf("%s/%s", dir, files[i]);

		if (ops->begin != NULL)
			ops->begin(files[i]);
		n_failed_files += !replay_and_compare(path, ops);
		if (ops->end != NULL)
			ops->end();
	}
	return n_failed_files;
}

char *transcript_next_word(char **args)
{
	char *word = *args + strspn(*args, " ");

	*args = word + strcspn(word, " ");
	if (**args != 0)
		*(*args)++ = 0;
	return word;
}

void transcript_run_commands(const char *line, const struct transcript_command *commands, size_t n)
{
	sw_autofree char *copy = sw_strdup(line);

	for (char *rest = copy, *args; (args = strsep(&rest, ";")) != NULL;) {
		const char *name = transcript_next_word(&args);
		size_t i = 0;

		while (i < n && !sw_streq(commands[i].name, name))
			i++;
		if (i == n) {
			fprintf(stderr, "unrecognized command: %s\n", name);
			abort();
		}
		commands[i].run(args);
	}
}
