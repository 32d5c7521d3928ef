#include "cli/ssh/release_index.h"

#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"

#include <ctype.h>

#define DIGITS          "0123456789"
#define NAME_CHARACTERS DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ._+~-"

/* A file's name is a prefix, the version and the suffix. The first prefix is that of the node. */
static const struct package_kind {
	const char *method, *arch, *prefixes[RELEASE_MAX_FILES], *suffix;
} kinds[] = {
	{"apt", "amd64", {"swarm-node_", "swarmctl_"}, "_amd64.deb"},
	{"apt", "arm64", {"swarm-node_", "swarmctl_"}, "_arm64.deb"},
	{"dnf", "amd64", {"swarm-node-"}, "-1.x86_64.rpm"},
	{"dnf", "arm64", {"swarm-node-"}, "-1.aarch64.rpm"},
	{"archive", "amd64", {"swarm_"}, "_linux_amd64.tar.gz"},
	{"archive", "arm64", {"swarm_"}, "_linux_arm64.tar.gz"},
};

static int rank_of(char c)
{
	return c == '~' ? -1 : (unsigned char)c;
}

int release_compare_versions(const char *a, const char *b)
{
	while (*a != 0 || *b != 0) {
		size_t a_digits = strspn(a, DIGITS), b_digits = strspn(b, DIGITS);

		if (a_digits > 0 && b_digits > 0 && a_digits != b_digits)
			return a_digits < b_digits ? -1 : 1;
		if (*a != *b)
			return rank_of(*a) - rank_of(*b);
		a++;
		b++;
	}
	return 0;
}

bool release_version_is_valid(const char *version)
{
	return isdigit((unsigned char)*version) && version[strspn(version, NAME_CHARACTERS)] == 0;
}

bool release_method_is_known(const char *method)
{
	for (size_t i = 0; i < SW_COUNT(kinds); i++)
		if (sw_streq(kinds[i].method, method))
			return true;
	return false;
}

/* Reads the next well-formed line at *cursor. Returns false at the end. */
static bool next_file(const char **cursor, struct release_file *ret)
{
	const size_t digest_len = sizeof ret->digest - 1;

	while (**cursor != 0) {
		size_t len = strcspn(*cursor, "\n");
		sw_autofree char *line = sw_strndup(*cursor, len);
		const char *name;

		*cursor += len + ((*cursor)[len] == '\n');
		if (len <= digest_len + 2 || strspn(line, DIGITS "abcdef") != digest_len)
			continue;
		name = sw_basename(line + digest_len + 2);
		len = strspn(name, NAME_CHARACTERS);
		if (name[len] != 0 || len >= sizeof ret->name)
			continue;
		*ret = (struct release_file){0};
		memcpy(ret->digest, line, digest_len);
		memcpy(ret->name, name, len + 1);
		return true;
	}
	return false;
}

char *release_index_newest(const char *index)
{
	struct release_file file;
	char *newest = NULL;

	while (next_file(&index, &file)) {
		for (size_t i = 0; i < SW_COUNT(kinds); i++) {
			const char *rest = sw_skip_prefix(file.name, kinds[i].prefixes[0]);
			sw_autofree char *version = NULL;

			if (rest == NULL || !isdigit((unsigned char)*rest) ||
			    !sw_ends_with(rest, kinds[i].suffix))
				continue;
			version = sw_strndup(rest, strlen(rest) - strlen(kinds[i].suffix));
			if (newest == NULL || release_compare_versions(version, newest) > 0) {
				free(newest);
				newest = take_ptr(&version);
			}
		}
	}
	return newest;
}

static bool find_file(const char *index, const char *name, struct release_file *ret)
{
	while (next_file(&index, ret))
		if (sw_streq(ret->name, name))
			return true;
	return false;
}

int release_index_select(const char *index, const char *version, const char *method,
			 const char *arch, struct release_files *ret, struct sw_error *err)
{
	ret->n_items = 0;
	for (const struct package_kind *k = kinds; k < kinds + SW_COUNT(kinds); k++) {
		if (!sw_streq(k->method, method) || !sw_streq(k->arch, arch))
			continue;
		for (size_t i = 0; i < RELEASE_MAX_FILES && k->prefixes[i] != NULL; i++) {
			sw_autofree char *name =
				sw_asprintf("%s%s%s", k->prefixes[i], version, k->suffix);

			if (!find_file(index, name, &ret->items[ret->n_items++]))
				return sw_fail(err, SW_ENOTFOUND, "the release has no %s", name);
		}
		return 0;
	}
	return sw_fail(err, SW_EUNSUPP, "there are no packages for \"%s\" on \"%s\"", method, arch);
}

bool release_index_has(const char *index, const char *version, const char *arch)
{
	struct release_files files;

	for (const struct package_kind *k = kinds; k < kinds + SW_COUNT(kinds); k++) {
		bool is_wanted = arch == NULL || sw_streq(k->arch, arch);

		if (is_wanted &&
		    release_index_select(index, version, k->method, k->arch, &files, NULL) == 0)
			return true;
	}
	return false;
}
