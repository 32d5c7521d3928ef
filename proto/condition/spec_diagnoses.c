/* The diagnoses about a spec's variables, mounts, limits and schedule. */
#include "proto/condition/spec_diagnoses.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/condition/known_servers.h"
#include "proto/container.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#define SECRETS_DIR     "/run/secrets/"
#define WORDS_OF_SECRET "password passwd pass pwd secret token"

const char *spec_get_variable(const Pb__ContainerSpec *c, const char *name)
{
	for (size_t i = 0; i < c->n_env; i++) {
		const char *rest = sw_skip_prefix(c->env[i], name);

		if (rest != NULL && *rest == '=')
			return rest + 1;
	}
	return NULL;
}

bool name_has_word(const char *name, const char *words)
{
	for (size_t len; *name != 0; name += len + (name[len] != 0)) {
		len = strcspn(name, "_-.+:");
		for (const char *word = words; *word != 0; word += strspn(word, " ")) {
			const size_t word_len = strcspn(word, " ");

			if (word_len == len && strncasecmp(name, word, len) == 0)
				return true;
			word += word_len;
		}
	}
	return false;
}

bool image_has_word(const char *image, const char *words)
{
	sw_autofree char *name = sw_strndup(image, strcspn(image, "@"));
	char *slash = strrchr(name, '/'), *last = slash != NULL ? slash + 1 : name;

	last[strcspn(last, ":")] = 0;
	return name_has_word(last, words);
}

/* ---- variables ---- */

static bool is_quoted(const char *value)
{
	const size_t len = strlen(value);

	if (sw_skip_prefix(value, "“") != NULL || sw_skip_prefix(value, "‘") != NULL)
		return sw_ends_with(value, "”") || sw_ends_with(value, "’");
	return len > 2 && (*value == '"' || *value == '\'') &&
	       strchr(value + 1, *value) == value + len - 1;
}

static bool ends_with_space(const char *value)
{
	const size_t len = strcspn(value, "\r\n");

	if (len == 0 || value[len + strspn(value + len, "\r\n")] != 0)
		return false;
	return value[len] != 0 || value[len - 1] == ' ' || value[len - 1] == '\t';
}

/* POSIX counts the hours to the west. */
static bool is_offset_from_utc(const char *zone)
{
	const char *offset = sw_skip_prefix(zone, "UTC") ?: sw_skip_prefix(zone, "GMT");

	return offset != NULL && (*offset == '+' || *offset == '-') &&
	       strtol(offset, NULL, 10) != 0;
}

static bool has_file(const Pb__ContainerSpec *c, const char *path)
{
	for (size_t i = 0; i < c->n_secrets + c->n_configs; i++) {
		const Pb__FileRef *ref =
			i < c->n_secrets ? c->secrets[i] : c->configs[i - c->n_secrets];

		if (sw_streq(ref->target, path) ||
		    sw_streq(ref->target, path + strlen(SECRETS_DIR)))
			return true;
	}
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_is_within(path, c->mounts[i]->target))
			return true;
	return false;
}

/* Some programs take either a value or a path, so only a database's own variable is certain. */
static bool takes_path_for_password(const Pb__ContainerSpec *c, const char *name)
{
	return sw_ends_with(name, "_PASSWORD") &&
	       image_has_word(c->image, "postgres mysql mariadb mongo");
}

/* A project's own program was written for its file. Its image is named after the project. */
static bool may_take_path_for_value(const Pb__ServiceSpec *spec, const char *name)
{
	const char *stack = msg_kv_get(spec->labels, spec->n_labels, STACK_LABEL);
	const char *rest =
		stack != NULL ? sw_skip_prefix(spec->task->container->image, stack) : NULL;

	return (rest == NULL || *rest != '-') && name_has_word(name, "password passwd token") &&
	       !name_has_word(name, "file path dir");
}

static void diagnose_variable(const Pb__ServiceSpec *spec, const char *name, const char *value,
			      struct diagnosis_list *list)
{
	const Pb__ContainerSpec *c = spec->task->container;
	const char *secret = sw_skip_prefix(value, SECRETS_DIR);

	if (is_quoted(value))
		diagnosis_list_add(list, DIAGNOSIS("quotes-in-value", name));
	if (name_has_word(name, WORDS_OF_SECRET) && ends_with_space(value))
		diagnosis_list_add(list, DIAGNOSIS("space-after-value", name));
	if (sw_skip_prefix(value, "$(") != NULL && sw_ends_with(value, ")") &&
	    strchr(value, ' ') != NULL)
		diagnosis_list_add(list, DIAGNOSIS("command-in-value", name));
	if (sw_streq(name, "TZ") && is_offset_from_utc(value))
		diagnosis_list_add(list, DIAGNOSIS("reversed-time-zone"));
	if (sw_is_empty(secret))
		return;
	if (takes_path_for_password(c, name))
		diagnosis_list_add(list, DIAGNOSIS("path-as-password", name));
	else if (may_take_path_for_value(spec, name))
		diagnosis_list_add(list, DIAGNOSIS("path-as-secret", name));
	else if (name_has_word(name, "file") && spec->task->n_anchors == 0 && !has_file(c, value))
		diagnosis_list_add(list, DIAGNOSIS("secret-not-mounted", name));
}

/* ---- the schedule ---- */

static void diagnose_schedule(const Pb__ServiceSpec *spec, struct diagnosis_list *list)
{
	const char *zone = spec_get_variable(spec->task->container, "TZ");

	if (spec->schedule == NULL || *spec->schedule->timezone != 0 || sw_is_empty(zone) ||
	    sw_ends_with(zone, "UTC") || sw_ends_with(zone, "GMT"))
		return;
	const char *cron = spec->schedule->cron, *after_minute = cron + strcspn(cron, " ");
	const bool is_hourly =
		*cron == '@' ? sw_streq(cron, "@hourly") || sw_skip_prefix(cron, "@every") != NULL
			     : after_minute[strspn(after_minute, " *")] == 0;

	if (!is_hourly && strchr(cron, '=') == NULL)
		diagnosis_list_add(list, DIAGNOSIS("schedule-in-utc"));
}

/* ---- mounts ---- */

static bool is_database_file(const Pb__Mount *m)
{
	const bool may_be_file = m->project == NULL || m->project->is_file;

	return m->type == PB__MOUNT_TYPE__MOUNT_BIND && !m->read_only && may_be_file &&
	       (sw_ends_with(m->target, ".sqlite") || sw_ends_with(m->target, ".sqlite3"));
}

static const char *find_writable_mount(const Pb__ContainerSpec *c, const char *words)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		const char *slash = strrchr(c->mounts[i]->target, '/');

		if (!c->mounts[i]->read_only && slash != NULL && name_has_word(slash + 1, words))
			return c->mounts[i]->target;
	}
	return NULL;
}

static void diagnose_data_dir(const Pb__ContainerSpec *c, struct diagnosis_list *list)
{
	const char *dir = known_server_find_usual_data(c), *meant = NULL;

	for (size_t i = 0; dir != NULL && i < c->n_mounts; i++) {
		const Pb__Mount *m = c->mounts[i];
		sw_autofree char *target = sw_path_clean(m->target);

		if (sw_streq(target, dir))
			return;
		if (!m->read_only && *m->source != 0 && !sw_streq(target, "/data/configdb") &&
		    (sw_path_is_within(target, "/var/lib") || sw_path_is_within(target, "/data")))
			meant = m->target;
	}
	if (meant != NULL)
		diagnosis_list_add(list, DIAGNOSIS("data-beside-mount", meant, dir));
}

static void diagnose_mounts(const Pb__ContainerSpec *c, struct diagnosis_list *list)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		const char *target = c->mounts[i]->target;

		if (*target != 0 && strchr("\"', \t", target[strlen(target) - 1]) != NULL)
			diagnosis_list_add(list, DIAGNOSIS("stray-character-in-mount", target));
		if (is_database_file(c->mounts[i]))
			diagnosis_list_add(list, DIAGNOSIS("database-file-mounted", target));
	}
	const char *from = find_writable_mount(c, "downloads torrents");
	const char *to = find_writable_mount(c, "tv movies music books");

	/* Nothing in a spec says that a program makes links, so this is only for those known to. */
	if (from != NULL && to != NULL && image_has_word(c->image, "sonarr radarr lidarr readarr"))
		diagnosis_list_add(list, DIAGNOSIS("no-links-between-mounts", from, to));
}

/* ---- limits ---- */

/* Returns the bytes that an option in the text allows a heap of Java or Node.js, or 0. */
static double read_heap_size(const char *text)
{
	static const char java[] = "-Xmx", node[] = "--max-old-space-size=";
	const char *option = strstr(text, node);
	char *unit;

	if (option != NULL)
		return (double)strtoull(option + strlen(node), NULL, 10) * (1 << 20);
	if ((option = strstr(text, java)) == NULL)
		return 0;
	const double n = (double)strtoull(option + strlen(java), &unit, 10);

	return tolower((unsigned char)*unit) == 'g'   ? n * (1 << 30)
	       : tolower((unsigned char)*unit) == 'm' ? n * (1 << 20)
						      : 0;
}

static void diagnose_limits(const Pb__TaskSpec *task, struct diagnosis_list *list)
{
	const Pb__ContainerSpec *c = task->container;

	if (task->limits == NULL || task->limits->memory == 0)
		return;
	for (size_t i = 0; i < c->n_env + c->n_command; i++) {
		const char *text = i < c->n_env ? c->env[i] : c->command[i - c->n_env];
		sw_autofree char *place = i < c->n_env ? sw_strndup(text, strcspn(text, "="))
						       : sw_strdup("its command");

		if (read_heap_size(text) >= (double)task->limits->memory)
			diagnosis_list_add(list, DIAGNOSIS("heap-above-limit", place));
	}
}

void spec_diagnose(struct spec_in_stack s, struct diagnosis_list *list)
{
	/* A hook's job has the settings of its service, which speaks for both. */
	if (s.spec->task == NULL || s.spec->task->container == NULL ||
	    spec_pre_start_owner(s.spec) != NULL)
		return;
	const Pb__ContainerSpec *c = s.spec->task->container;

	if (s.n_siblings > DIAGNOSIS_SIBLINGS_MAX)
		s.n_siblings = 0;
	spec_diagnose_addresses(s, list);
	spec_diagnose_commands(s.spec, list);
	for (size_t i = 0; i < c->n_env; i++) {
		const size_t len = strcspn(c->env[i], "=");
		sw_autofree char *name = sw_strndup(c->env[i], len);

		if (c->env[i][len] != 0)
			diagnose_variable(s.spec, name, c->env[i] + len + 1, list);
	}
	diagnose_schedule(s.spec, list);
	diagnose_mounts(c, list);
	diagnose_data_dir(c, list);
	diagnose_limits(s.spec->task, list);
}
