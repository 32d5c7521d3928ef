#include "cli/tunnel/saved.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/record.h"
#include "base/str.h"

enum { MAX_VALUE_BYTES = 64 * 1024 };

char *saved_config_dir(void)
{
	const char *xdg = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");

	if (!sw_is_empty(xdg) && xdg[0] == '/')
		return sw_asprintf("%s/swarm", xdg);
	return sw_asprintf("%s/.config/swarm", sw_is_empty(home) ? "" : home);
}

static char *path_of(enum saved_fact fact, const char *key)
{
	static const char *const prefixes[] = {
		[SAVED_SSH_COMMAND] = "command-", [SAVED_PENDING_INIT] = "init-",
		[SAVED_NODE_URL] = "node-",       [SAVED_FIRST_SERVER] = "first-",
		[SAVED_RELEASE] = "release",
	};
	sw_autofree char *dir = saved_config_dir();
	const char *slash = strrchr(key, '/');

	return sw_asprintf("%s/ssh/%s%s", dir, prefixes[fact], slash != NULL ? slash + 1 : key);
}

char *saved_get(enum saved_fact fact, const char *key)
{
	sw_autofree char *path = path_of(fact, key);
	char *value = NULL;

	return sw_record_read(path, MAX_VALUE_BYTES, &value, NULL, NULL) == 0 ? value : NULL;
}

int saved_set(enum saved_fact fact, const char *key, const char *value, struct sw_error *err)
{
	sw_autofree char *path = path_of(fact, key);
	sw_autofree char *dir = sw_strndup(path, (size_t)(strrchr(path, '/') - path));

	return sw_mkdir_p(dir, 0700, err) ?: sw_write_file(path, value, strlen(value), 0600, err);
}

void saved_remove(enum saved_fact fact, const char *key)
{
	sw_autofree char *path = path_of(fact, key);

	unlink(path);
}
