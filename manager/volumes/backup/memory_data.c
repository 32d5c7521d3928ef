#include "manager/volumes/backup/memory_data.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/backup/backup_command.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/data/data_mark.h"
#include "proto/data/volume_group.h"
#include "proto/image_name.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <strings.h>

/* ---- Redis and Valkey ---- */

static const struct product {
	const char *name, *server, *client;
	const char *images[4]; /* the last part of their names */
	const char
		*switch_variable; /* of Bitnami's image, which has the file unless this says no */
} products[] = {
	{"Redis",
	 "redis-server",
	 "redis-cli",
	 {"redis", "redis-stack", "redis-stack-server"},
	 "REDIS_AOF_ENABLED"},
	{"Valkey",
	 "valkey-server",
	 "valkey-cli",
	 {"valkey", "valkey-bundle"},
	 "VALKEY_AOF_ENABLED"},
};

/* The popular images add these to the server's command line. */
static const char *const option_variables[] = {"REDIS_ARGS", "REDIS_EXTRA_FLAGS",
					       "VALKEY_EXTRA_FLAGS"};

static const char *last_part(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? slash + 1 : path;
}

static const char *find_variable(const Pb__ContainerSpec *c, const char *name)
{
	for (size_t i = c->n_env; i-- > 0;) {
		const char *rest = sw_skip_prefix(c->env[i], name);

		if (rest != NULL && *rest == '=')
			return rest + 1;
	}
	return NULL;
}

/* The command may be a script for a shell, so quotes and separators end a word too. */
static void add_words(char ***words, const char *text)
{
	enum { WORDS_MAX = 500 };
	sw_autofree char *copy = sw_strdup(text ?: "");
	const char *separators = " \t\r\n\"';&\\";
	size_t n = sw_strv_len(*words);
	char *rest = NULL;

	for (char *word = strtok_r(copy, separators, &rest); word != NULL && n++ < WORDS_MAX;
	     word = strtok_r(NULL, separators, &rest))
		*words = sw_strv_add(*words, word);
}

static char **list_words(const Pb__ContainerSpec *c)
{
	char **words = sw_new(char *);

	for (size_t i = 0; i < c->n_entrypoint; i++)
		add_words(&words, c->entrypoint[i]);
	for (size_t i = 0; i < c->n_command; i++)
		add_words(&words, c->command[i]);
	for (size_t i = 0; i < SW_COUNT(option_variables); i++)
		add_words(&words, find_variable(c, option_variables[i]));
	return words;
}

static bool runs_program(char *const *words, const char *program)
{
	for (; *words != NULL; words++)
		if (sw_streq(last_part(*words), program))
			return true;
	return false;
}

static bool has_image_of(const struct product *p, const char *full_name)
{
	const char *name = last_part(full_name);
	sw_autofree char *bare = sw_strndup(name, strcspn(name, ":"));

	for (const char *const *image = p->images; *image != NULL; image++)
		if (sw_streq(*image, bare))
			return true;
	return false;
}

/* The same images also serve as clients and as sentinels, which have no data. */
static const struct product *find_product(const char *full_name, char *const *words)
{
	if (runs_program(words, "--sentinel") || runs_program(words, "redis-sentinel") ||
	    runs_program(words, "valkey-sentinel"))
		return NULL;
	for (const struct product *p = products; p < products + SW_COUNT(products); p++)
		if (runs_program(words, p->server))
			return p;
	for (const struct product *p = products; p < products + SW_COUNT(products); p++)
		if (has_image_of(p, full_name) && !runs_program(words, p->client))
			return p;
	return NULL;
}

static bool is_configuration(const char *path)
{
	return sw_ends_with(path, ".conf") || strstr(path, "/etc/redis") != NULL ||
	       strstr(path, "/etc/valkey") != NULL || strstr(path, "/mounted-etc") != NULL;
}

static bool has_configuration_file(const Pb__ContainerSpec *c, char *const *words)
{
	bool has_one = false;

	for (; *words != NULL; words++)
		has_one |= is_configuration(*words);
	for (size_t i = 0; i < c->n_mounts; i++)
		has_one |= is_configuration(c->mounts[i]->target);
	for (size_t i = 0; i < c->n_configs; i++)
		has_one |= is_configuration(c->configs[i]->target);
	return has_one;
}

enum append_only { APPEND_ONLY_OFF, APPEND_ONLY_ON, APPEND_ONLY_UNKNOWN };

static enum append_only read_switch(const char *value)
{
	if (*value == '$') /* the container's shell fills it in */
		return APPEND_ONLY_UNKNOWN;
	return strcasecmp(value, "yes") == 0 ? APPEND_ONLY_ON : APPEND_ONLY_OFF;
}

/* The last option wins, and any option wins over a file. */
static enum append_only judge_append_only(const struct product *p, const Pb__ContainerSpec *c,
					  const char *full_name, char *const *words)
{
	const char *option = NULL, *variable = find_variable(c, p->switch_variable);

	for (char *const *word = words; word[0] != NULL && word[1] != NULL; word++)
		if (strcasecmp(word[0], "--appendonly") == 0)
			option = word[1];
	if (option != NULL)
		return read_switch(option);
	/* A command that starts the server itself bypasses the image's script and its settings. */
	if (strstr(full_name, "/bitnami") != NULL && !runs_program(words, p->server))
		return read_switch(variable ?: "yes");
	return has_configuration_file(c, words) ? APPEND_ONLY_UNKNOWN : APPEND_ONLY_OFF;
}

/* The images keep their files in /data, which is an anonymous volume unless something is mounted there. */
static bool keeps_files(const Pb__Service *s)
{
	const Pb__ContainerSpec *c = s->spec->task->container;
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);
	const Pb__Mount *at_data = NULL;

	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_equal(c->mounts[i]->target, "/data"))
			at_data = c->mounts[i];
	if (at_data != NULL && (at_data->cache || data_mark_is_disposable(s->spec, at_data) ||
				at_data->type == PB__MOUNT_TYPE__MOUNT_TMPFS))
		return false;
	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];

		/* Under a stack's rules, it holds no task until the server has first saved. */
		if (tie->kind == TIE_ANONYMOUS && tie->target == NULL) {
			if ((at_data == NULL || *at_data->source == 0) &&
			    anonymous_policy_of(s->spec->labels, s->spec->n_labels) !=
				    ANONYMOUS_DISCARD)
				return true;
		} else if (tie->hold != HOLD_NONE && member_name_is_valid(tie->name) &&
			   (tie->mount_index == SIZE_MAX ||
			    !data_mark_is_disposable(s->spec, c->mounts[tie->mount_index]))) {
			return true;
		}
	}
	return false;
}

bool memory_data_find_unsaved(const Pb__Service *s, struct unsaved_memory *ret)
{
	const Pb__ContainerSpec *c = s->spec->task->container;

	if (s->spec->before_backup != NULL)
		return false;
	sw_autostrv char **words = list_words(c);
	sw_autofree char *image = image_full_name(c->image);
	const struct product *p = find_product(image, words);

	if (p == NULL || !keeps_files(s))
		return false;
	enum append_only append_only = judge_append_only(p, c, image, words);

	*ret = (struct unsaved_memory){p->name, p->client, append_only == APPEND_ONLY_UNKNOWN};
	return append_only != APPEND_ONLY_ON;
}

/* ---- a command that never runs ---- */

/* Their images declare a volume. */
static bool is_known_product(const Pb__ContainerSpec *c)
{
	sw_autostrv char **words = list_words(c);
	sw_autofree char *image = image_full_name(c->image);

	return find_product(image, words) != NULL;
}

static bool has_idle_command(const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = spec->task->container;
	bool may_write_data = spec->task->n_anchors > 0; /* as with volumes_from */

	for (size_t i = 0; i < c->n_mounts; i++)
		may_write_data |= !c->mounts[i]->read_only && !c->mounts[i]->cache &&
				  c->mounts[i]->type != PB__MOUNT_TYPE__MOUNT_TMPFS;
	bool is_global = spec->mode == PB__SERVICE_MODE__GLOBAL ||
			 spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;

	return spec->before_backup != NULL &&
	       (is_global || (!may_write_data && !is_known_product(c)));
}

char *memory_data_describe_idle_command(const Pb__ServiceSpec *spec, const Pb__ServiceSpec *old)
{
	if (!has_idle_command(spec) || (old != NULL && has_idle_command(old)))
		return NULL;
	return sw_asprintf("service %s: " BACKUP_COMMAND_KEY
			   " runs only for a backup of data that the service can write to, and it "
			   "names no volume or folder that a backup can hold. A volume that the "
			   "image declares counts too, unless the service is global",
			   spec->name);
}
