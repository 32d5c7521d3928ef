#include "cli/ssh/installed_release.h"

#include "base/digest.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/str.h"
#include "cli/ssh/remote.h"
#include "cli/tunnel/saved.h"
#include "cli/tunnel/ssh_command.h"

enum { MAX_FILE_BYTES = 256 << 20, MAX_ADVICE_BYTES = 4096 };

/* ---- the cluster ---- */

static bool is_first_server(const Pb__Node *n)
{
	sw_autofree char *note = saved_get(SAVED_FIRST_SERVER, sw_id_format(n->id).text);

	return note != NULL;
}

static void add_server(struct release *r, const Pb__Node *n)
{
	sw_autofree char *url = saved_get(SAVED_NODE_URL, sw_id_format(n->id).text);

	if (url != NULL && !sw_strv_has(r->servers, url))
		r->servers = sw_strv_add(r->servers, url);
}

static void note_version(struct release *r, const char *version)
{
	if (!release_version_is_valid(version))
		return;
	if (r->cluster_version != NULL &&
	    release_compare_versions(version, r->cluster_version) <= 0)
		return;
	free(r->cluster_version);
	r->cluster_version = sw_strdup(version);
}

/* What a server sends will run as root on other nodes, so an ordinary worker is never asked. */
void installed_release_survey(struct release *r, const struct object_list *nodes)
{
	for (size_t i = 0; i < nodes->n_items; i++) {
		const Pb__Node *n = (const Pb__Node *)nodes->items[i];

		if (n->description != NULL)
			note_version(r, n->description->version);
		if (is_first_server(n))
			add_server(r, n);
	}
	for (size_t i = 0; i < nodes->n_items; i++) {
		const Pb__Node *n = (const Pb__Node *)nodes->items[i];

		if (n->role == PB__NODE_ROLE__MANAGER)
			add_server(r, n);
	}
}

/* ---- the cache ---- */

static char *cache_dir(const char *version)
{
	const char *xdg = getenv("XDG_CACHE_HOME");

	if (!sw_is_empty(xdg) && xdg[0] == '/')
		return sw_asprintf("%s/swarm/release-%s", xdg, version);
	return sw_asprintf("%s/.cache/swarm/release-%s", getenv("HOME") ?: "", version);
}

static char *read_cached_index(const char *dir)
{
	sw_autofree char *path = sw_asprintf("%s/SHA256SUMS", dir);
	char *index = NULL;

	return sw_read_file(path, RELEASE_MAX_INDEX_BYTES, &index, NULL, NULL) == 0 ? index : NULL;
}

static int write_to_cache(const char *dir, const char *name, const void *data, size_t len,
			  struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);

	return sw_mkdir_p(dir, 0700, err) ?: sw_write_file(path, data, len, 0600, err);
}

static bool has_digest(const struct release_file *file, const void *data, size_t len)
{
	char digest[SW_SHA256_HEX_SIZE];

	return sw_streq(sw_sha256_hex(data, len, digest), file->digest);
}

static bool is_cached(const char *dir, const struct release_file *file)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, file->name);
	sw_autofree char *data = NULL;
	size_t len;

	return sw_read_file(path, MAX_FILE_BYTES, &data, &len, NULL) == 0 &&
	       has_digest(file, data, len);
}

/* ---- the servers ---- */

/* Returns the lines of the list whose files the server has, or NULL if it lacks the version. */
static char *fetch_index(const struct release *r, const char *url, const char *version)
{
	sw_auto(sw_buf) struct sw_buf index = SW_BUF_INIT(RELEASE_MAX_INDEX_BYTES);
	sw_auto(ssh) struct ssh s = {0};
	struct sw_error err;

	if (ssh_init(&s, url, r->server_ssh, &err) != 0 ||
	    remote_call(&s, REMOTE_WORDS("print_kept_list", version), &index, &err) != 0) {
		cli_warn("can't look for the release on %s: %s", url, err.msg);
		return NULL;
	}
	return release_index_has(sw_buf_str(&index), version, NULL) ? sw_buf_take(&index) : NULL;
}

static int fetch_file(const struct release *r, const char *url, const char *dir,
		      const struct release_file *file, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf data = SW_BUF_INIT(MAX_FILE_BYTES);
	sw_auto(ssh) struct ssh s = {0};

	printf("Copying %s from %s\n", file->name, url);
	if (ssh_init(&s, url, r->server_ssh, err) != 0 ||
	    remote_call(&s, REMOTE_WORDS("print_kept_file", r->version, file->name), &data, err) !=
		    0)
		return sw_wrap(err, "can't copy %s from %s", file->name, url);
	if (!has_digest(file, sw_buf_str(&data), data.len))
		return sw_fail(
			err, SW_EINVAL,
			"%s on %s is damaged: its checksum is not the listed one. Delete "
			"/var/cache/swarm-build/release-%s there, and run deploy/start again",
			file->name, url, r->version);
	return write_to_cache(dir, file->name, sw_buf_str(&data), data.len, err);
}

static int fetch_files(const struct release *r, const char *url, const char *index, const char *dir,
		       const struct release_files *files, struct sw_error *err)
{
	for (unsigned i = 0; i < files->n_items; i++)
		if (!is_cached(dir, &files->items[i]) &&
		    fetch_file(r, url, dir, &files->items[i], err) != 0)
			return err->code;
	return write_to_cache(dir, "SHA256SUMS", index, strlen(index), err);
}

bool installed_release_open(struct release *r)
{
	const char *version = r->cluster_version;

	if (version == NULL)
		return false;
	sw_autofree char *dir = cache_dir(version);
	char *index = read_cached_index(dir);

	for (char **url = r->servers; index == NULL && url != NULL && *url != NULL; url++)
		index = fetch_index(r, *url, version);
	if (index == NULL)
		return false;
	if (r->index != NULL)
		printf("Passing over %s, which has %s: the cluster runs %s\n", r->location,
		       r->version, version);
	free(take_ptr(&r->apt_source));
	free(r->index);
	r->index = index;
	free(r->location);
	r->location = take_ptr(&dir);
	free(r->version);
	r->version = sw_strdup(version);
	return true;
}

/* ---- the files for one host ---- */

/* A directory may have only some of the files that it lists. */
static int select_in_directory(const struct release *r, const char *method, const char *arch,
			       struct release_files *ret, struct sw_error *err)
{
	int rc = release_index_select(r->index, r->version, method, arch, ret, err);

	for (unsigned i = 0; rc == 0 && i < ret->n_items; i++) {
		sw_autofree char *path = release_file_path(r->location, ret->items[i].name);

		if (sw_path_is_absent(path))
			rc = sw_fail(err, SW_ENOTFOUND, "the release has no %s",
				     ret->items[i].name);
	}
	return rc;
}

static bool select_in_cache(const char *dir, const char *version, const char *method,
			    const char *arch, struct release_files *ret)
{
	sw_autofree char *index = read_cached_index(dir);

	if (index == NULL || release_index_select(index, version, method, arch, ret, NULL) != 0)
		return false;
	for (unsigned i = 0; i < ret->n_items; i++)
		if (!is_cached(dir, &ret->items[i]))
			return false;
	return true;
}

/* `keeper` is a server that has this version, or NULL. */
static int advise_on_architecture(const struct release *r, const char *keeper, const char *arch,
				  const char *lack, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf advice = SW_BUF_INIT(MAX_ADVICE_BYTES);
	const char *url = keeper != NULL || r->servers == NULL ? keeper : r->servers[0];
	sw_autofree char *saved = url != NULL ? saved_get(SAVED_SSH_COMMAND, url) : NULL;
	const char *program = r->server_ssh ?: saved;

	if (r->is_named && keeper == NULL)
		sw_buf_addf(&advice,
			    "If you built it yourself, use \"deploy/package --arch %s --version "
			    "%s\". Otherwise run",
			    arch, r->version);
	else
		sw_buf_add_str(&advice, "To add it, run");
	sw_buf_addf(&advice, ": deploy/start --arch %s", arch);
	if (program != NULL) {
		sw_buf_add_str(&advice, " --ssh");
		ssh_command_append_word(&advice, program);
	}
	ssh_command_append_word(&advice, url != NULL ? url + strlen(SSH_SCHEME) : "FIRST-SERVER");
	return sw_fail(err, SW_ENOTFOUND, "%s. %s", lack, sw_buf_str(&advice));
}

int installed_release_provide(const struct release *r, const char *method, const char *arch,
			      struct release_files *ret_files, char **ret_dir, struct sw_error *err)
{
	sw_autofree char *cache = cache_dir(r->version);
	const char *keeper = NULL;
	struct sw_error lack = {.msg = "the release's copy is damaged"};
	int rc = select_in_directory(r, method, arch, ret_files, &lack);

	if (rc == SW_EUNSUPP)
		return sw_fail(err, rc, "%s", lack.msg);
	if (rc == 0 && !sw_streq(r->location, cache)) {
		*ret_dir = sw_strdup(r->location);
		return 0;
	}
	*ret_dir = sw_strdup(cache);
	if (select_in_cache(cache, r->version, method, arch, ret_files))
		return 0;
	for (char **url = r->servers; url != NULL && *url != NULL; url++) {
		sw_autofree char *index = fetch_index(r, *url, r->version);

		if (index == NULL)
			continue;
		if (release_index_select(index, r->version, method, arch, ret_files, &lack) == 0)
			return fetch_files(r, *url, index, cache, ret_files, err);
		keeper = keeper ?: *url;
	}
	return advise_on_architecture(r, keeper, arch, lack.msg, err);
}
