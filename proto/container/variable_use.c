#include "proto/container/variable_use.h"

#include "base/mem.h"
#include "base/str.h"

static char *take_word(const char **cursor)
{
	size_t len = strcspn(*cursor, " ");
	char *word = sw_strndup(*cursor, len);

	*cursor += len + ((*cursor)[len] != 0);
	return word;
}

struct variable_use variable_use_parse(const char *entry)
{
	struct variable_use use = {0};

	use.service = take_word(&entry);
	use.name = take_word(&entry);
	use.setting = sw_strdup(entry);
	return use;
}

void variable_use_fini(struct variable_use *use)
{
	free(use->service);
	free(use->name);
	free(use->setting);
}

char *variable_use_format(const char *service, const char *name, const char *setting)
{
	sw_autofree char *word = sw_strdup(name);

	/* The path of an env file may have spaces. */
	for (char *space = word; (space = strchr(space, ' ')) != NULL;)
		*space = '_';
	if (sw_is_empty(setting))
		return sw_asprintf("%s %s", service, word);
	return sw_asprintf("%s %s %s", service, word, setting);
}
