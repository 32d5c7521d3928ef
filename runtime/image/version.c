#include "runtime/image/version.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

/* A first number from here on is a year, a date or the number of a build. */
enum { MAJOR_LIMIT = 1000 };

/*
 * Servers that keep data. Images of other names are built on them, such as postgis on postgres, so an
 * image is also known by its command.
 */
static const struct server {
	const char *name, *command;
	const char *variables[2];
	unsigned
		two_parts_below; /* while the first number is less, the second is part of the major */
} servers[] = {
	{"postgres", "postgres", {"PG_VERSION", "PG_MAJOR"}, 10},
	/* MYSQL_MAJOR may be "innovation", and MariaDB's command was once mysqld. */
	{"mariadb", "mariadbd", {"MARIADB_VERSION", "MARIADB_MAJOR"}, MAJOR_LIMIT},
	{"mariadb", "mysqld", {"MARIADB_VERSION", "MARIADB_MAJOR"}, MAJOR_LIMIT},
	{"mysql", "mysqld", {"MYSQL_VERSION", "MYSQL_MAJOR"}, MAJOR_LIMIT},
	{"mongo", "mongod", {"MONGO_VERSION", "MONGO_MAJOR"}, MAJOR_LIMIT},
	{"redis", "redis-server", {"REDIS_VERSION", "REDIS_DOWNLOAD_URL"}},
	{"valkey", "valkey-server", {"VALKEY_VERSION"}},
	{"rabbitmq", "rabbitmq-server", {"RABBITMQ_VERSION"}},
	{"influxdb", "influxd", {"INFLUXDB_VERSION"}},
	{"cassandra", "cassandra", {"CASSANDRA_VERSION"}},
};

/* These images run other people's programs, and the data is those programs'. */
static const char *const platforms[] = {
	"almalinux", "alpine", "amazonlinux", "bun",   "busybox", "centos",     "debian", "deno",
	"elixir",    "erlang", "fedora",      "gcc",   "golang",  "gradle",     "httpd",  "java",
	"maven",     "nginx",  "node",        "perl",  "php",     "openjdk",    "python", "ruby",
	"rust",      "tomcat", "ubi",         "jetty", "ubuntu",  "rockylinux",
};

static const char *find_value(char *const *pairs, const char *key)
{
	const char *found = NULL;

	for (; pairs != NULL && *pairs != NULL; pairs++) {
		const char *rest = sw_skip_prefix(*pairs, key);

		if (rest != NULL && *rest == '=')
			found = rest + 1;
	}
	return found;
}

static const char *last_part(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? slash + 1 : path;
}

/* ---- versions ---- */

#define DIGITS "0123456789"

/* Skips what comes before the number in a file's URL, "v1.2" and Debian's "1:10.11". */
static const char *skip_decoration(const char *text)
{
	if (strstr(text, "://") != NULL)
		return last_part(text) + strcspn(last_part(text), DIGITS);
	size_t n_digits = strspn(text, DIGITS);

	if (n_digits > 0 && text[n_digits] == ':')
		return text + n_digits + 1;
	return *text == 'v' ? text + 1 : text;
}

/* A number without a dot may be a build's or a hash, unless `may_be_bare` says that it is a version. */
static bool parse(const char *text, bool may_be_bare, unsigned two_parts_below,
		  struct img_version *ret)
{
	if (text == NULL)
		return false;
	text = skip_decoration(text);
	size_t first_len = strspn(text, DIGITS), len = first_len, second_end = 0;

	while (text[len] == '.' && isdigit((unsigned char)text[len + 1])) {
		len += 1 + strspn(text + len + 1, DIGITS);
		second_end = second_end ?: len;
	}
	bool is_bare = second_end == 0;

	if (first_len == 0 || len >= sizeof ret->major || (is_bare && !may_be_bare))
		return false;
	if (is_bare && text[len] != 0)
		return false;
	unsigned long first = strtoul(text, NULL, 10);

	if (first >= MAJOR_LIMIT)
		return false;
	size_t major_len = first < two_parts_below && !is_bare ? second_end : first_len;

	snprintf(ret->full, sizeof ret->full, "%.*s", (int)len, text);
	snprintf(ret->major, sizeof ret->major, "%.*s", (int)major_len, text);
	return true;
}

/* Calendar versions such as "24.04" or "25.11.1" have a month with two digits. */
static bool is_calendar_version(const struct img_version *v)
{
	const char *dot = strchr(v->full, '.');

	return dot != NULL && dot - v->full == 2 && dot[1] == '0' && isdigit((unsigned char)dot[2]);
}

/* ---- where they are ---- */

static bool runs(const struct img_config *config, const char *command)
{
	char *const *lists[] = {config->entrypoint, config->cmd};

	for (size_t i = 0; i < SW_COUNT(lists); i++)
		if (lists[i] != NULL && *lists[i] != NULL &&
		    sw_streq(last_part(*lists[i]), command))
			return true;
	return false;
}

static bool read_server_variables(const struct server *s, const struct img_config *config,
				  struct img_version *ret)
{
	for (size_t i = 0; i < SW_COUNT(s->variables) && s->variables[i] != NULL; i++)
		if (parse(find_value(config->env, s->variables[i]), /* may_be_bare */ true,
			  s->two_parts_below, ret))
			return true;
	return false;
}

static bool read_own_variables(const char *name, const struct img_config *config,
			       struct img_version *ret)
{
	sw_autofree char *version = sw_asprintf("%s_VERSION", name);
	sw_autofree char *major = sw_asprintf("%s_MAJOR", name);

	for (size_t i = 0; name[i] != 0; i++)
		version[i] = major[i] = isalnum((unsigned char)name[i])
						? (char)toupper((unsigned char)name[i])
						: '_';
	return parse(find_value(config->env, version), /* may_be_bare */ false, 0, ret) ||
	       parse(find_value(config->env, major), /* may_be_bare */ true, 0, ret);
}

/* Compares without case and punctuation, so that "Uptime Kuma" mentions uptime-kuma. */
static char *squeeze(const char *text)
{
	char *plain = sw_strdup(text), *end = plain;

	for (; *text != 0; text++)
		if (isalnum((unsigned char)*text))
			*end++ = (char)tolower((unsigned char)*text);
	*end = 0;
	return plain;
}

static bool mentions(const char *text, const char *name)
{
	if (text == NULL)
		return false;
	sw_autofree char *plain_text = squeeze(last_part(text)), *plain_name = squeeze(name);

	return *plain_name != 0 && strstr(plain_text, plain_name) != NULL;
}

/* A label of a version counts only beside one of the same family that names this image. */
static const struct label_family {
	const char *version;
	const char *subjects[3];
} label_families[] = {
	{"org.opencontainers.image.version",
	 {"org.opencontainers.image.title", "org.opencontainers.image.source",
	  "org.opencontainers.image.url"}},
	{"org.label-schema.version",
	 {"org.label-schema.name", "org.label-schema.vcs-url", "org.label-schema.url"}},
};

static bool read_labels(const char *name, const struct img_config *config, struct img_version *ret)
{
	for (size_t i = 0; i < SW_COUNT(label_families); i++) {
		const struct label_family *family = &label_families[i];
		bool is_about_image = false;

		for (size_t k = 0; k < SW_COUNT(family->subjects); k++)
			is_about_image |=
				mentions(find_value(config->labels, family->subjects[k]), name);
		if (is_about_image && parse(find_value(config->labels, family->version),
					    /* may_be_bare */ false, 0, ret))
			return true;
	}
	return false;
}

static bool is_platform(const char *name)
{
	for (size_t i = 0; i < SW_COUNT(platforms); i++)
		if (sw_streq(platforms[i], name))
			return true;
	return false;
}

bool img_find_version(const char *image, const struct img_config *config, struct img_version *ret)
{
	sw_autofree char *tagged = sw_strndup(image, strcspn(image, "@"));
	const char *last = last_part(tagged);
	sw_autofree char *name = sw_strndup(last, strcspn(last, ":"));

	for (const struct server *s = servers; s < servers + SW_COUNT(servers); s++) {
		bool is_this_server = sw_streq(name, s->name) || runs(config, s->command);

		if (is_this_server && read_server_variables(s, config, ret))
			return true;
	}
	if (*name == 0 || is_platform(name))
		return false;
	/* Ubuntu's label is such a version, and stays if an image only adds a title of its own. */
	if (read_own_variables(name, config, ret) && !is_calendar_version(ret))
		return true;
	return read_labels(name, config, ret) && !is_calendar_version(ret);
}
