#include "proto/backup/backup_command.h"

#include "base/escape.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/utf8.h"
#include "proto/msg.h"

enum { OUTPUT_MAX_BYTES = 200, FAILURE_MAX_BYTES = 400 };

int backup_command_check(const Pb__BackupCommand *command, struct sw_error *err)
{
	if (command == NULL)
		return 0;
	if (command->n_command == 0 || *command->command[0] == 0)
		return sw_fail(err, SW_EINVAL, BACKUP_COMMAND_KEY ": expected a command");
	if (command->timeout_ms > BACKUP_COMMAND_MAX_MS)
		return sw_fail(err, SW_EINVAL, BACKUP_COMMAND_KEY ".timeout: expected at most 1h");
	return sw_utf8_check_args(command->command, command->n_command, BACKUP_COMMAND_KEY, err);
}

/* ---- the sentence ---- */

static bool continues_character(char byte)
{
	return (byte & 0xc0) == 0x80;
}

/* Returns the length of the UTF-8 character at `text`, or 0 if there is none. */
static size_t measure_character(const char *text)
{
	char character[5] = {0};

	for (size_t n = 0; n < sizeof character - 1 && text[n] != 0; n++) {
		character[n] = text[n];
		if (sw_utf8_check(character, "", NULL) == 0)
			return n + 1;
	}
	return 0;
}

/* Lists are made from JSON, which would drop a whole text for one stray byte. */
static char *make_harmless(const char *untrusted)
{
	sw_autofree char *text = sw_strdup(untrusted);

	for (char *p = text; *p != 0;) {
		size_t n = measure_character(p);

		if (n == 0)
			*p = '?';
		p += n ?: 1;
	}
	return sw_escape_controls(text);
}

char *backup_command_describe_failure(const char *task, const char *outcome, const char *output)
{
	size_t len = strlen(output);

	while (len > 0 && strchr(" \t\r\n", output[len - 1]) != NULL)
		len--;
	sw_autofree char *trimmed = sw_strndup(output, len);
	sw_autofree char *shown = make_harmless(trimmed);
	const char *end = shown + strlen(shown);
	const char *tail = end - shown > OUTPUT_MAX_BYTES ? end - OUTPUT_MAX_BYTES : shown;

	while (continues_character(*tail))
		tail++;
	return sw_asprintf(BACKUP_COMMAND_KEY " of %s %s%s%s%s", task, outcome,
			   *tail != 0 ? ": " : "", tail != shown ? "..." : "", tail);
}

char *backup_command_clean_failure(const char *untrusted)
{
	/* This cut bounds the work. The second one removes any character that it has split. */
	sw_autofree char *start = sw_strndup(untrusted, 2 * FAILURE_MAX_BYTES);
	char *text = make_harmless(start);
	size_t len = strnlen(text, FAILURE_MAX_BYTES);

	while (continues_character(text[len]))
		len--;
	text[len] = 0;
	return text;
}

/* ---- lists of failures ---- */

const char *backup_command_find_failure(Pb__PartFailure *const *failures, size_t n,
					uint64_t group_id)
{
	for (size_t i = 0; i < n; i++)
		if (failures[i]->group_id == group_id)
			return failures[i]->error;
	return NULL;
}

void backup_command_add_failure(Pb__PartFailure ***failures, size_t *n, uint64_t group_id,
				const char *untrusted)
{
	Pb__PartFailure *failure = msg_new(&pb__part_failure__descriptor);

	failure->group_id = group_id;
	failure->error = backup_command_clean_failure(untrusted);
	msg_add(failures, n, failure);
}
