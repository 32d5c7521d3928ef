/* Executes the Dockerfile instructions ADD, COPY and WORKDIR. */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "base/utf8.h"
#include "runtime/builder/build.h"
#include "runtime/builder/copy.h"
#include "runtime/builder/fetch.h"
#include "runtime/builder/front/glob.h"
#include "runtime/builder/front/shellword.h"
#include "runtime/builder/parts.h"
#include "runtime/builder/source.h"
#include "runtime/builder/step.h"
#include "runtime/container/user.h"
#include "runtime/image/pack.h"
#include "runtime/image/reference.h"
#include "runtime/image/unpack.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

enum {
	DOWNLOAD_MAX_BYTES = 1 << 30,
	DIVIDE_MAX_LAYERS = 48,    /* leaves room for later steps: Docker runs at most 125 layers */
	ARCHIVE_HEADER_BYTES = 512 /* how much of a file is read to recognize an archive */
};

/* A parsed ADD or COPY instruction. */
struct copy_instr {
	struct source source_tree; /* the context, stage or image that the files come from */
	char **patterns; /* the source paths, with variables expanded; NULL if there are none */
	char *dest;      /* absolute; a trailing slash is kept */
	char *owner;     /* "user:group", or NULL to keep the owner */
	struct bld_mode mode;       /* the parsed form of mode_text */
	char *mode_text;            /* the value of --chmod, or NULL to keep the mode */
	bool keep_parents;          /* --parents */
	bool unpack_archives;       /* --unpack */
	struct bld_ignore *exclude; /* the --exclude patterns, or NULL */
	char **urls;                /* the sources that are URLs */
	char **heredocs;            /* two strings for each heredoc: its name, then its text */
	struct download {
		char *name, *data;
		size_t size;
	} * downloads;
	size_t n_downloads;
};

static void copy_instr_fini(struct copy_instr *c)
{
	source_fini(&c->source_tree);
	sw_strv_free(c->patterns);
	sw_strv_free(c->heredocs);
	sw_strv_free(c->urls);
	free(c->dest);
	free(c->owner);
	free(c->mode_text);
	bld_ignore_free(c->exclude);
	for (size_t k = 0; k < c->n_downloads; k++) {
		free(c->downloads[k].name);
		free(c->downloads[k].data);
	}
	free(c->downloads);
}

static bool is_url(const char *s)
{
	return sw_skip_prefix(s, "http://") != NULL || sw_skip_prefix(s, "https://") != NULL;
}

static bool is_git_url(const char *s)
{
	return sw_skip_prefix(s, "git@") != NULL || sw_skip_prefix(s, "git://") != NULL ||
	       (is_url(s) && (sw_ends_with(s, ".git") || strstr(s, ".git#") != NULL));
}

/* ---- parsing the instruction ---- */

static int add_heredoc(struct step *s, struct copy_instr *c, const struct bld_heredoc *h)
{
	struct bld_shell_options shell = {.escape = s->escape,
					  .disable_quoting = true,
					  .get_var = bld_image_get_var,
					  .ctx = s->image};
	sw_autofree char *text = NULL;
	int rc = 0;

	if (h->expand_vars)
		rc = bld_shell_expand(&shell, h->text, &text, s->err);
	if (rc == 0) {
		c->heredocs = sw_strv_add(c->heredocs, h->name);
		c->heredocs = sw_strv_add(c->heredocs, text != NULL ? text : h->text);
	}
	return rc;
}

static int parse_source_arg(struct step *s, struct copy_instr *c, size_t arg_index)
{
	int heredoc_index = bld_heredoc_index(s->instr->node, arg_index);
	sw_autofree char *word = NULL;
	int rc;

	if (heredoc_index >= 0)
		return add_heredoc(s, c, &s->instr->node->heredocs[heredoc_index]);
	rc = step_expand_word(s, s->instr->node->args[arg_index], &word);
	if (rc < 0)
		return rc;
	if (is_git_url(word))
		return sw_fail(
			s->err, SW_EUNSUPP,
			"a git repository is not supported as a source: clone it in a RUN step, or "
			"pass it as a build context");
	if (is_url(word) && bld_instr_flag_is_true(s->instr, BLD_FLAG_UNPACK))
		return sw_fail(
			s->err, SW_EUNSUPP,
			"--unpack is not supported for a URL: unpack the file in a RUN step");
	if (is_url(word) && s->instr->kind == BLD_ADD)
		c->urls = sw_strv_add(c->urls, word);
	else if (is_url(word))
		return sw_fail(s->err, SW_EINVAL, "source can't be a URL for COPY");
	else
		c->patterns = sw_strv_add(c->patterns, word);
	return 0;
}

static int parse_dest(struct step *s, struct copy_instr *c, const char *arg)
{
	sw_autofree char *word = NULL, *path = NULL;
	bool is_dir;
	int rc = step_expand_word(s, arg, &word);

	if (rc < 0)
		return rc;
	is_dir = *word == 0 || sw_ends_with(word, "/") || sw_streq(word, ".") ||
		 sw_ends_with(word, "/.");
	path = sw_path_resolve(bld_image_workdir(s->image), word);
	c->dest = is_dir && !sw_streq(path, "/") ? sw_asprintf("%s/", path) : sw_strdup(path);
	return 0;
}

static int parse_mode(struct step *s, struct copy_instr *c)
{
	const char *chmod_value = s->instr->flag_values[BLD_FLAG_CHMOD];
	int rc = chmod_value != NULL ? step_expand_word(s, chmod_value, &c->mode_text) : 0;

	return rc == 0 && chmod_value != NULL ? bld_mode_parse(c->mode_text, &c->mode, s->err) : rc;
}

static int parse_excludes(struct step *s, struct copy_instr *c)
{
	char **patterns = NULL;
	const char *value;
	int rc = 0;

	for (size_t k = 0;
	     rc == 0 && (value = bld_instr_nth_flag_value(s->instr, BLD_FLAG_EXCLUDE, k)) != NULL;
	     k++) {
		sw_autofree char *word = NULL;

		rc = step_expand_word(s, value, &word);
		if (rc == 0)
			patterns = sw_strv_add(patterns, word);
	}
	step_cache_key_add_list(s, "exclude", patterns);
	if (rc == 0 && patterns != NULL)
		rc = bld_ignore_new(patterns, &c->exclude, s->err);
	sw_strv_free(patterns);
	return rc;
}

static int parse_instruction(struct step *s, struct copy_instr *c)
{
	const char *from = s->instr->flag_values[BLD_FLAG_FROM],
		   *chown = s->instr->flag_values[BLD_FLAG_CHOWN];
	char **args = s->instr->node->args;
	size_t n_args = sw_strv_len(args);
	sw_autofree char *from_name = NULL;
	int rc = 0;

	for (size_t k = 0; rc == 0 && k + 1 < n_args; k++)
		rc = parse_source_arg(s, c, k);
	if (rc == 0)
		rc = parse_dest(s, c, args[n_args - 1]);
	if (rc == 0)
		rc = parse_mode(s, c);
	if (rc == 0)
		rc = parse_excludes(s, c);
	if (rc == 0 && chown != NULL)
		rc = step_expand_word(s, chown, &c->owner);
	if (rc == 0)
		rc = step_expand_word(s, from != NULL ? from : "", &from_name);
	if (rc == 0 && from != NULL && *from_name == 0)
		rc = sw_fail(s->err, SW_EINVAL, "COPY --from needs a value");
	c->keep_parents = bld_instr_flag_is_true(s->instr, BLD_FLAG_PARENTS);
	c->unpack_archives =
		s->instr->kind == BLD_ADD && (s->instr->flag_values[BLD_FLAG_UNPACK] == NULL ||
					      bld_instr_flag_is_true(s->instr, BLD_FLAG_UNPACK));
	if (rc == 0)
		rc = source_find(s, from_name, &c->source_tree);
	return rc;
}

/* ---- URLs ---- */

/* The last component of the URL's path, or NULL if there is none. */
static char *url_file_name(const char *url)
{
	sw_autofree char *path = sw_strndup(url, strcspn(url, "?#"));
	const char *slash = strrchr(path, '/');
	bool has_path = slash != NULL && (size_t)(slash - path) >= strlen("https://");

	return has_path && slash[1] != 0 ? sw_strdup(slash + 1) : NULL;
}

static int verify_checksum(struct step *s, const struct download *download, const char *url)
{
	const char *checksum = s->instr->flag_values[BLD_FLAG_CHECKSUM];
	char hex[SW_SHA256_HEX_SIZE];
	sw_autofree char *word = NULL;
	int rc;

	if (checksum == NULL)
		return 0;
	rc = step_expand_word(s, checksum, &word);
	if (rc < 0)
		return rc;
	if (!img_digest_is_sha256(word))
		return sw_fail(s->err, SW_EINVAL, "--checksum=%.100s: expected sha256:…", word);
	if (!sw_streq(sw_sha256_hex(download->data, download->size, hex), word + strlen("sha256:")))
		return sw_fail(s->err, SW_ECORRUPT, "the checksum of %s is sha256:%s, not %s", url,
			       hex, word);
	return 0;
}

/*
 * Downloads the files that an ADD instruction names by URL. Their content is part of the cache key,
 * so they are downloaded even if the step turns out to be cached.
 */
static int fetch_urls(struct step *s, struct copy_instr *c)
{
	int rc = 0;

	if (s->instr->flag_values[BLD_FLAG_CHECKSUM] != NULL &&
	    (c->patterns != NULL || c->heredocs != NULL))
		return sw_fail(s->err, SW_EINVAL,
			       "checksum can't be specified for non-HTTP(S) sources");
	for (char **url = c->urls; rc == 0 && url != NULL && *url != NULL; url++) {
		char hex[SW_SHA256_HEX_SIZE];
		struct download download = {.name = url_file_name(*url)};

		if (download.name == NULL && sw_ends_with(c->dest, "/"))
			return sw_fail(s->err, SW_EINVAL,
				       "%s has no file name: include one in the destination", *url);
		rc = bld_fetch(*url, DOWNLOAD_MAX_BYTES, s->build->host->cancel, &download.data,
			       &download.size, s->err);
		if (rc == 0)
			rc = verify_checksum(s, &download, *url);
		if (rc == 0) {
			sw_sha256_hex(download.data, download.size, hex);
			step_cache_key_add(s, "url", hex);
			step_cache_key_add(s, "name", download.name ?: "");
		}
		c->downloads = sw_realloc(c->downloads, sizeof download * (c->n_downloads + 1));
		c->downloads[c->n_downloads++] = download;
	}
	return rc;
}

/* ---- copying ---- */

static int resolve_owner(struct step *s, const struct bld_root *root, const char *owner, uid_t *uid,
			 gid_t *gid)
{
	sw_autofree char *passwd = bld_root_read_text(root, "/etc/passwd");
	sw_autofree char *group = bld_root_read_text(root, "/etc/group");
	struct rt_user user = {0};
	int rc = rt_user_resolve(owner, NULL, passwd, group, &user, s->err);

	if (rc < 0)
		return rc;
	*uid = user.uid;
	/* As in Docker, a numeric user ID doubles as the group ID if no group is given. */
	*gid = strchr(owner, ':') == NULL && strspn(owner, "0123456789") == strlen(owner)
		       ? user.uid
		       : user.gid;
	rt_user_fini(&user);
	return 0;
}

/* Recognizes the magic numbers of tar, gzip, bzip2, xz and zstd. */
static bool is_archive(const unsigned char *p, size_t n)
{
	return (n > 262 && memcmp(p + 257, "ustar", 5) == 0) ||
	       (n > 2 && memcmp(p, "\x1f\x8b", 2) == 0) || (n > 3 && memcmp(p, "BZh", 3) == 0) ||
	       (n > 6 && memcmp(p, "\xfd\x37zXZ\0", 6) == 0) ||
	       (n > 4 && memcmp(p, "\x28\xb5\x2f\xfd", 4) == 0);
}

/* Returns 1 after unpacking the source into dest, or 0 if the source is not an archive. */
static int unpack_if_archive(struct step *s, const struct bld_copy_options *options,
			     const char *source, const char *dest)
{
	sw_autoclose int fd = sw_open_regular_file(options->from->fd, source,
						   SW_FOLLOW_ALL_SYMLINKS),
			 dest_fd = -1;
	unsigned char header[ARCHIVE_HEADER_BYTES];
	struct img_unpack_result result;
	struct stat st;
	char fd_path[48], host_dest[4096];
	bool dest_existed;
	ssize_t n;
	int rc;

	if (fd < 0)
		return 0;
	n = pread(fd, header, sizeof header, 0);
	if (n <= 0 || !is_archive(header, (size_t)n))
		return 0;
	dest_existed = bld_root_stat(options->to, dest, &st);
	rc = bld_root_mkdir_p(options->to, dest, 0, 0, &dest_fd, s->err);
	if (rc < 0)
		return rc;
	/* Pass the destination as a path: img_unpack_fd's child process can't use dest_fd. */
	snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", dest_fd);
	n = readlink(fd_path, host_dest, sizeof host_dest - 1);
	if (n < 0)
		return sw_fail_sys(s->err, errno, "can't resolve the path of %s", dest);
	host_dest[n] = 0;
	rc = img_unpack_fd(fd, host_dest, TAR_MODE_NO_WHITEOUTS, NULL, &result, s->err);
	/* A compressed file that does not contain a tar archive is copied unchanged. */
	if (rc == SW_ECORRUPT && strstr(s->err->msg, "not a readable tar") != NULL) {
		if (!dest_existed)
			rmdir(host_dest);
		return 0;
	}
	return rc < 0 ? sw_wrap(s->err, "%s", source) : 1;
}

/*
 * Implements --parents by appending the matched path to `dest`. If the pattern contains "/./", only
 * the part of the path after that marker is appended.
 */
static char *dest_with_parents(const char *pattern, const char *match, const char *dest)
{
	const char *marker = strstr(pattern, "/./");
	sw_autofree char *head =
		sw_asprintf("/%.*s", marker != NULL ? (int)(marker - pattern) : 0, pattern);
	sw_autofree char *prefix = sw_path_clean(head);

	/* The prefix may have wildcards, so it is skipped by its number of components. */
	for (const char *p = prefix; p != NULL && p[1] != 0; p = strchr(p + 1, '/')) {
		match += *match == '/';
		match += strcspn(match, "/");
	}
	return sw_asprintf("%s/%s", dest, match);
}

static int copy_matched_path(struct step *s, struct copy_instr *c,
			     const struct bld_copy_options *options, const char *pattern,
			     const char *match)
{
	sw_autofree char *dest =
		c->keep_parents ? dest_with_parents(pattern, match, c->dest) : sw_strdup(c->dest);
	int rc = c->unpack_archives && c->source_tree.context != NULL
			 ? unpack_if_archive(s, options, match, dest)
			 : 0;

	return rc == 0 ? bld_copy_path(options, match, dest, s->err) : rc < 0 ? rc : 0;
}

/* A wildcard may match nothing: "COPY yarn.lock* ./" is how Dockerfiles copy an optional file. */
static int allow_empty_wildcard(int rc, const char *pattern)
{
	return rc == SW_ENOTFOUND && bld_glob_has_wildcard(pattern) ? 0 : rc;
}

/* As in Docker, only the files are optional, and not the directory in which they are sought. */
static bool has_fixed_dir(const struct bld_root *from, const char *pattern)
{
	sw_autofree char *absolute = sw_path_resolve("/", pattern),
			 *dir = bld_glob_fixed_dir(absolute);
	struct stat st;

	return *dir == 0 || bld_root_stat(from, dir, &st);
}

static int copy_all_matches(struct step *s, struct copy_instr *c,
			    const struct bld_copy_options *options)
{
	int rc = 0;

	for (char **pattern = c->patterns; rc == 0 && pattern != NULL && *pattern != NULL;
	     pattern++) {
		char **matches = NULL;

		rc = bld_copy_find_matches(options->from, *pattern, c->keep_parents, &matches,
					   s->err);
		if (c->keep_parents || has_fixed_dir(options->from, *pattern))
			rc = allow_empty_wildcard(rc, *pattern);
		for (char **match = matches; rc == 0 && match != NULL && *match != NULL; match++)
			rc = copy_matched_path(s, c, options, *pattern, *match);
		sw_strv_free(matches);
	}
	return rc;
}

static int write_to_dest(struct step *s, struct copy_instr *c,
			 const struct bld_copy_options *options, const char *name, const void *p,
			 size_t n, mode_t mode)
{
	struct stat st;
	bool dest_is_dir = sw_ends_with(c->dest, "/") ||
			   (bld_root_stat(options->to, c->dest, &st) && S_ISDIR(st.st_mode));
	sw_autofree char *dest =
		dest_is_dir ? sw_asprintf("%s/%s", c->dest, name) : sw_strdup(c->dest);

	return bld_copy_bytes(options, p, n, mode, dest, s->err);
}

static int copy_into_root(struct step *s, struct bld_root *root, void *arg)
{
	struct copy_instr *c = arg;
	struct bld_root from = {.fd = -1};
	struct bld_copy_options options = {.from = &from,
					   .to = root,
					   .set_owner = c->owner != NULL,
					   .mode = c->mode,
					   .max_mtime = s->build->options->source_date_epoch,
					   .mtime_provider = c->source_tree.context,
					   .exclude = c->exclude,
					   .cancel = s->build->host->cancel};
	int rc = 0;

	if (c->owner != NULL && resolve_owner(s, root, c->owner, &options.uid, &options.gid) < 0)
		rc = sw_wrap(s->err, "--chown=%s", c->owner);
	if (rc == 0 && c->patterns != NULL)
		rc = source_open(s, &c->source_tree, /* writable */ false, &from);
	if (rc == 0)
		rc = copy_all_matches(s, c, &options);
	for (char **heredoc = c->heredocs; rc == 0 && heredoc != NULL && *heredoc != NULL;
	     heredoc += 2)
		rc = write_to_dest(s, c, &options, heredoc[0], heredoc[1], strlen(heredoc[1]),
				   0644);
	for (size_t k = 0; rc == 0 && k < c->n_downloads; k++)
		rc = write_to_dest(s, c, &options,
				   c->downloads[k].name != NULL ? c->downloads[k].name : "",
				   c->downloads[k].data, c->downloads[k].size, 0600);
	if (from.path != NULL)
		bld_root_close(&from, NULL);
	return rc;
}

static void add_options_to_cache_key(struct step *s, const struct copy_instr *c)
{
	char flags[16];

	step_cache_key_add(s, "kind", bld_instr_kind_name(s->instr->kind));
	step_cache_key_add(s, "dest", c->dest);
	step_cache_key_add(s, "owner", c->owner != NULL ? c->owner : "");
	step_cache_key_add(s, "mode", c->mode_text != NULL ? c->mode_text : "");
	snprintf(flags, sizeof flags, "%d %d", c->keep_parents, c->unpack_archives);
	step_cache_key_add(s, "options", flags);
	step_cache_key_add_list(s, "heredocs", c->heredocs);
}

/*
 * With --link, the files are copied into an empty file system. The flag is ignored if --chown is
 * given, because looking up the owner may require the image's /etc/passwd.
 */
static bool starts_from_scratch(const struct step *s, const struct copy_instr *c)
{
	return bld_instr_flag_is_true(s->instr, BLD_FLAG_LINK) && c->owner == NULL;
}

static int copy_whole(struct step *s, struct copy_instr *c)
{
	int rc = 0;

	for (char **pattern = c->patterns; rc == 0 && pattern != NULL && *pattern != NULL;
	     pattern++) {
		char hex[65] = "";

		rc = source_compute_digest(s, &c->source_tree, *pattern, c->keep_parents,
					   c->exclude, hex);
		rc = allow_empty_wildcard(rc, *pattern);
		step_cache_key_add(s, "source", *pattern);
		step_cache_key_add(s, "content", hex);
	}
	return rc
		       ?: step_add_layer(s, starts_from_scratch(s, c),
					 s->instr->node->original_text, copy_into_root, c);
}

/* A reproducible build keeps its single layer, and so the digest that earlier releases gave it. */
static bool may_divide(const struct step *s, const struct copy_instr *c)
{
	return c->source_tree.context != NULL && sw_strv_len(c->patterns) == 1 &&
	       c->heredocs == NULL && c->urls == NULL &&
	       s->build->options->source_date_epoch == IMG_KEEP_TIMESTAMPS &&
	       sw_strv_len(s->image->layers) <= DIVIDE_MAX_LAYERS;
}

static int copy_in_parts(struct step *s, const struct copy_instr *c, const struct bld_parts *parts)
{
	char digests[BLD_N_PARTS][SW_SHA256_HEX_SIZE];
	struct copy_instr copies[BLD_N_PARTS];
	struct step_part step_parts[BLD_N_PARTS];
	int rc = 0;

	step_cache_key_add(s, "source", c->patterns[0]);
	for (size_t i = 0; rc == 0 && i < parts->n; i++) {
		copies[i] = *c;
		copies[i].source_tree.context = parts->contexts[i];
		step_parts[i] = (struct step_part){digests[i], &copies[i]};
		rc = source_compute_digest(s, &copies[i].source_tree, c->patterns[0],
					   c->keep_parents, c->exclude, digests[i]);
	}
	return rc
		       ?: step_add_layers(s, starts_from_scratch(s, c),
					  s->instr->node->original_text, copy_into_root, step_parts,
					  parts->n);
}

int step_execute_copy(struct step *s)
{
	struct copy_instr c = {0};
	struct bld_parts parts = {0};
	char epoch[24];
	int rc = parse_instruction(s, &c);

	snprintf(epoch, sizeof epoch, "%lld", (long long)s->build->options->source_date_epoch);
	step_cache_key_add(s, "epoch", epoch);
	if (rc == 0)
		rc = fetch_urls(s, &c);
	if (rc == 0 && may_divide(s, &c))
		parts = bld_context_divide(c.source_tree.context, c.patterns[0]);
	if (rc == 0) {
		add_options_to_cache_key(s, &c);
		rc = parts.n > 1 ? copy_in_parts(s, &c, &parts) : copy_whole(s, &c);
	}
	bld_parts_fini(&parts);
	copy_instr_fini(&c);
	return rc;
}

/* ---- WORKDIR ---- */

/* Creates the directory whose path is `arg`. */
static int create_workdir(struct step *s, struct bld_root *root, void *arg)
{
	const char *user = bld_image_get_run_config_string(s->image, "User");
	uid_t uid = 0;
	gid_t gid = 0;
	int fd = -1, rc = 0;

	/* As in Docker, the directory is owned by the current USER. */
	if (*user != 0)
		rc = resolve_owner(s, root, user, &uid, &gid);
	if (rc == 0)
		rc = bld_root_mkdir_p(root, arg, uid, gid, &fd, s->err);
	if (fd >= 0)
		close(fd);
	return rc;
}

int step_execute_workdir(struct step *s)
{
	sw_autofree char *word = NULL, *path = NULL;
	char epoch[24];
	int rc = step_expand_word(s, s->instr->node->args[0], &word);

	if (rc < 0)
		return rc;
	if (*word == 0)
		return sw_fail(s->err, SW_EINVAL, "WORKDIR: the value is empty");
	rc = sw_utf8_check(word, "WORKDIR: the value", s->err);
	if (rc < 0)
		return rc;
	path = sw_path_resolve(bld_image_workdir(s->image), word);
	snprintf(epoch, sizeof epoch, "%lld", (long long)s->build->options->source_date_epoch);
	step_cache_key_add(s, "kind", "WORKDIR");
	step_cache_key_add(s, "path", path);
	step_cache_key_add(s, "user", bld_image_get_run_config_string(s->image, "User"));
	step_cache_key_add(s, "epoch", epoch);
	json_object_set_new(bld_image_get_run_config(s->image), "WorkingDir", json_string(path));
	return step_add_layer(s, /* from_scratch */ false, s->instr->node->original_text,
			      create_workdir, path);
}
