#include "cli/ssh/release.h"

#include "base/fs.h"
#include "base/process.h"
#include "base/str.h"
#include "cli/ssh/release_index.h"
#include "cli/tunnel/saved.h"

#include <errno.h>

/* deploy/install.sh writes these. */
#define APT_SOURCE_PATH  "/etc/apt/sources.list.d/swarm.sources"
#define RELEASE_URL_PATH "/etc/swarm/release-url"

enum { MAX_SOURCE_BYTES = 64 * 1024 };

static bool is_url(const char *location)
{
	return sw_skip_prefix(location, "https://") != NULL ||
	       sw_skip_prefix(location, "http://") != NULL ||
	       sw_skip_prefix(location, "file:/") != NULL;
}

static char *first_word(const char *text)
{
	text += strspn(text, " \t");
	return sw_strndup(text, strcspn(text, " \t\n"));
}

static int open_location(struct release *r, const char *location, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/SHA256SUMS", location);

	if (is_url(location)) {
		r->location = sw_strndup(location, strlen(location) - sw_ends_with(location, "/"));
		return 0;
	}
	if (sw_read_file(path, RELEASE_MAX_INDEX_BYTES, &r->index, NULL, err) != 0)
		return sw_wrap(err, "expected a release's URL, or a directory from deploy/package");
	r->version = release_index_newest(r->index);
	if (r->version == NULL)
		return sw_fail(err, SW_EINVAL, "%s lists no package for a node", path);
	r->location = realpath(location, NULL);
	return r->location != NULL ? 0 : sw_fail_sys(err, errno, "%s", location);
}

static int open_apt_source(struct release *r, const char *path, struct sw_error *err)
{
	int rc = sw_read_file(path, MAX_SOURCE_BYTES, &r->apt_source, NULL, err);
	const char *field = rc == 0 ? strstr(r->apt_source, "URIs:") : NULL;

	if (field != NULL)
		r->location = first_word(field + strlen("URIs:"));
	return rc;
}

static int open_default(struct release *r, struct sw_error *err)
{
	sw_autofree char *last_used = saved_get(SAVED_RELEASE, "");
	/* In a clone, swarmctl is build/PRESET/bin/swarmctl. */
	sw_autofree char *packager = sw_path_beside_executable("../../../deploy/package");
	sw_autofree char *built = sw_path_beside_executable("../../packages");
	sw_autofree char *built_index = sw_asprintf("%s/SHA256SUMS", built);
	sw_autofree char *last_index = sw_asprintf("%s/SHA256SUMS", last_used ?: "");
	sw_autofree char *url_line = NULL;

	if (last_used != NULL && (is_url(last_used) || sw_path_exists(last_index)))
		return open_location(r, last_used, err);
	if (sw_path_exists(packager) && sw_path_exists(built_index))
		return open_location(r, built, err);
	if (sw_path_exists(APT_SOURCE_PATH))
		return open_apt_source(r, APT_SOURCE_PATH, err);
	if (sw_read_file(RELEASE_URL_PATH, MAX_SOURCE_BYTES, &url_line, NULL, NULL) == 0)
		r->location = first_word(url_line);
	return 0;
}

int release_find(const struct cli *cli, struct release *r, struct sw_error *err)
{
	const char *location = cli_shared_value(cli, "release");
	const char *apt_source = cli_shared_value(cli, "apt-source");

	r->method = cli_shared_value(cli, "method") ?: "";
	if (*r->method != 0 && !release_method_is_known(r->method))
		return sw_fail(err, SW_EINVAL, "--method: expected apt, dnf or archive, not \"%s\"",
			       r->method);
	if (apt_source != NULL && location != NULL)
		return sw_fail(err, SW_EINVAL, "--apt-source can't be combined with --release");
	location = location ?: getenv("SWARM_RELEASE");
	r->is_named = apt_source != NULL || !sw_is_empty(location);
	if (apt_source != NULL)
		return open_apt_source(r, apt_source, err);
	return sw_is_empty(location) ? open_default(r, err) : open_location(r, location, err);
}

int release_remember(const struct cli *cli, const struct release *r, struct sw_error *err)
{
	return sw_is_empty(cli_shared_value(cli, "release"))
		       ? 0
		       : saved_set(SAVED_RELEASE, "", r->location, err);
}

char *release_file_path(const char *dir, const char *name)
{
	sw_autofree char *pool_path = sw_asprintf("%s/pool/%s", dir, name);

	return sw_path_exists(pool_path) ? take_ptr(&pool_path) : sw_asprintf("%s/%s", dir, name);
}

void release_fini(struct release *r)
{
	free(r->location);
	free(r->index);
	free(r->version);
	free(r->apt_source);
	free(r->cluster_version);
	sw_strv_free(r->servers);
	*r = (struct release){0};
}
