#include "cli/tunnel/ssh_command.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/tunnel/ssh.h"

#include <ctype.h>
#include <strings.h>

/* The options of ssh that take no value, and so may precede another in one word, as in -4i. */
#define FLAG_LETTERS "46AaCfGgKkMNnqsTtVvXxYy"

enum { MAX_COMMAND_BYTES = 64 * 1024 };

static const char *const file_keywords[] = {"IdentityFile", "CertificateFile", "IdentityAgent",
					    "UserKnownHostsFile", "GlobalKnownHostsFile"};

/* Returns NULL if `path` stays. The last component may be a link that is later pointed elsewhere. */
static char *absolute_path(const char *path)
{
	if (*path == '/' || !sw_path_exists(path))
		return NULL;
	const char *name = sw_basename(path);
	sw_autofree char *dir = sw_asprintf("%.*s.", (int)(name - path), path);
	sw_autofree char *real_dir = realpath(dir, NULL);

	return real_dir != NULL ? sw_asprintf("%s/%s", real_dir, name) : NULL;
}

/* The same for the value of -o, such as IdentityFile=key. ssh splits that at spaces. */
static char *absolute_setting(const char *setting)
{
	size_t keyword_len = strcspn(setting, "= ");
	sw_autofree char *keyword = sw_strndup(setting, keyword_len);
	const char *value = setting + keyword_len + strspn(setting + keyword_len, "= \"");
	sw_autofree char *unquoted = sw_strndup(value, strcspn(value, "\""));
	sw_autofree char *path = absolute_path(unquoted);

	for (size_t i = 0; path != NULL && i < SW_COUNT(file_keywords); i++)
		if (strcasecmp(keyword, file_keywords[i]) == 0)
			return sw_asprintf("%s=\"%s\"", keyword, path);
	return NULL;
}

/* `letter` is the option that the value belongs to, or 0. */
static char *absolute_value(char letter, const char *value)
{
	if (letter == 'o')
		return absolute_setting(value);
	bool is_path = letter == 'i' || letter == 'F' || strchr(value, '/') != NULL;

	return is_path ? absolute_path(value) : NULL;
}

void ssh_command_append_word(struct sw_buf *command, const char *word)
{
	bool is_plain = *word != 0;

	for (const char *p = word; *p != 0; p++)
		is_plain &= isalnum((unsigned char)*p) || strchr("/.-_=@:,+", *p) != NULL;
	if (is_plain)
		sw_buf_addf(command, " %s", word);
	else
		ssh_append_quoted(command, word);
}

char *ssh_command_make_absolute(const char *command)
{
	sw_auto(sw_buf) struct sw_buf result = SW_BUF_INIT(MAX_COMMAND_BYTES);
	sw_autostrv char **words = split_shell_words(command);
	bool has_changed = false;
	char letter = 0;

	for (size_t i = 0; words != NULL && words[i] != NULL; i++) {
		const char *word = words[i], *value = word;

		if (letter == 0 && *word == '-') {
			value += 1 + strspn(word + 1, FLAG_LETTERS);
			letter = *value;
			value += letter != 0;
		}
		sw_autofree char *absolute = absolute_value(letter, value);
		sw_autofree char *rewritten =
			sw_asprintf("%.*s%s", (int)(value - word), word, absolute ?: value);

		ssh_command_append_word(&result, rewritten);
		has_changed |= absolute != NULL;
		if (*value != 0)
			letter = 0;
	}
	return sw_strdup(has_changed && !result.overflow ? sw_buf_str(&result) + 1 : command);
}
