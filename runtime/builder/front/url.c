#include "runtime/builder/front/url.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/percent.h"
#include "base/portable.h"
#include "base/str.h"

#include <ctype.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

bool bld_url_is_http(const char *text)
{
	return sw_skip_prefix(text, "http://") != NULL || sw_skip_prefix(text, "https://") != NULL;
}

/* USER@HOST:PATH */
static bool is_scp_address(const char *text)
{
	const char *at = text + strspn(text, NAME_CHARACTERS);

	return isalnum((unsigned char)*text) && *at == '@' && isalnum((unsigned char)at[1]) &&
	       at[1 + strspn(at + 1, NAME_CHARACTERS ".")] == ':';
}

/* Over HTTP, only the ending ".git" tells a repository from a file to download. */
bool bld_url_is_git(const char *text)
{
	sw_autofree char *remote = sw_strndup(text, strcspn(text, "?#"));

	return sw_skip_prefix(text, "git://") != NULL || sw_skip_prefix(text, "ssh://") != NULL ||
	       is_scp_address(text) || (bld_url_is_http(text) && sw_ends_with(remote, ".git"));
}

/* A field can be set once, so a URL that names two refs is refused instead of one being ignored. */
static int apply_parameter(char *pair, struct bld_git_url *url, struct sw_error *err)
{
	const struct {
		const char *key, *prefix;
		char **field;
	} texts[] = {{"ref=", "", &url->ref},           {"branch=", "refs/heads/", &url->ref},
		     {"tag=", "refs/tags/", &url->ref}, {"subdir=", "", &url->subdir},
		     {"checksum=", "", &url->checksum}, {"commit=", "", &url->checksum}};

	sw_percent_decode(pair);
	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		const char *value = sw_skip_prefix(pair, texts[i].key);

		if (sw_is_empty(value) || **texts[i].field != 0)
			continue;
		free(*texts[i].field);
		*texts[i].field = sw_asprintf("%s%s", texts[i].prefix, value);
		return 0;
	}
	if (sw_streq(pair, "keep-git-dir") || sw_streq(pair, "keep-git-dir=true"))
		url->keep_git_dir = true;
	else if (sw_streq(pair, "submodules=false"))
		url->skip_submodules = true;
	else if (!sw_strv_has((char *[]){"", "keep-git-dir=false", "submodules", "submodules=true",
					 NULL},
			      pair))
		return sw_fail(err, SW_EINVAL,
			       "unexpected or repeated parameter \"%.60s\" in a git URL", pair);
	return 0;
}

/* The form is REMOTE[?KEY=VALUE&…][#REF[:DIRECTORY]]. */
int bld_git_url_parse(const char *text, struct bld_git_url *ret, struct sw_error *err)
{
	const char *query = text + strcspn(text, "?#"), *hash = sw_strchr_or_end(text, '#');
	const char *ref = hash + (*hash != 0), *colon = sw_strchr_or_end(ref, ':');
	sw_autofree char *parameters = sw_strndup(query, (size_t)(hash - query));
	sw_autostrv char **pairs = sw_strv_split(parameters + (*parameters != 0), '&');
	int rc = 0;

	*ret = (struct bld_git_url){.remote = sw_strndup(text, (size_t)(query - text)),
				    .ref = sw_strndup(ref, (size_t)(colon - ref)),
				    .subdir = sw_strdup(colon + (*colon != 0)),
				    .checksum = sw_strdup("")};
	if (!bld_url_is_git(text))
		return sw_fail(err, SW_EINVAL,
			       "expected a git URL that uses https, http, ssh or git");
	for (char **pair = pairs; rc == 0 && *pair != NULL; pair++)
		rc = apply_parameter(*pair, ret, err);
	if (*ret->ref == 0) {
		free(ret->ref);
		ret->ref = sw_strdup("HEAD");
	}
	/* git would read these characters as an option, a pattern or a rule for fetching. */
	if (rc == 0 &&
	    (strchr("-+", *ret->ref) != NULL || strpbrk(ret->ref, " \t\n:*?[\\^~") != NULL))
		rc = sw_fail(err, SW_EINVAL, "\"%.100s\" is not a branch, a tag or a commit",
			     ret->ref);
	return rc;
}

void bld_git_url_fini(struct bld_git_url *url)
{
	free(url->remote);
	free(url->ref);
	free(url->subdir);
	free(url->checksum);
	*url = (struct bld_git_url){0};
}

static const char *skip_scheme(const char *url)
{
	const char *separator = strstr(url, "://");

	return separator != NULL ? separator + strlen("://") : url;
}

char *bld_url_file_name(const char *url)
{
	const char *host = skip_scheme(url), *start = host + strcspn(host, "/?#");
	sw_autofree char *path = sw_strndup(start, strcspn(start, "?#")), *clean = NULL;

	/* Decoding comes first, so that an escaped "/" or ".." can't end up in the name. */
	sw_percent_decode(path);
	clean = sw_path_clean_absolute(path);
	return sw_strdup(clean[1] != 0 ? sw_basename(clean) : "__unnamed__");
}

char *bld_url_without_login(const char *url)
{
	const char *start = skip_scheme(url), *host = start;

	/* A password may contain "@", so the last one counts. ssh needs its user name, and keeps it. */
	for (const char *c = start; bld_url_is_http(url) && *c != 0 && *c != '/'; c++)
		if (*c == '@')
			host = c + 1;
	return sw_asprintf("%.*s%s", (int)(start - url), url, host);
}
