/*
 * Implements a Dockerfile's RUN --mount. If the image lacks a mount point, the OCI runtime creates
 * it as an empty file or directory. These temporary mount points are removed once the command has
 * run, so that they don't become part of the layer.
 */
#include "base/path.h"
#include "runtime/builder/run.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "base/units.h"
#include "runtime/builder/build.h"
#include "runtime/builder/caches.h"
#include "runtime/builder/front/glob.h"
#include "runtime/builder/source.h"
#include "runtime/container/spec.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

enum { CACHE_RETRY_MS = 20 };

struct run_temp_mount_point {
	char *path;
	bool is_dir;
};

struct run_cache {
	const char *id;
	char *dir;
	int lock_fd;
};

/* ---- parsing ---- */

static void mount_fini(struct run_mount *m)
{
	free(m->target);
	free(m->source);
	free(m->id);
	free(m->env_name);
	free(m->from);
	*m = (struct run_mount){0};
}

static int fail_invalid_mount(struct step *s, const char *subject, const char *problem)
{
	return sw_fail(s->err, SW_EINVAL, "RUN --mount: %.100s %s", subject, problem);
}

static int parse_bool(struct step *s, const char *key, const char *value, bool *ret)
{
	if (*value == 0 || sw_streq(value, "true") || sw_streq(value, "1"))
		*ret = true;
	else if (sw_streq(value, "false") || sw_streq(value, "0"))
		*ret = false;
	else
		return sw_fail(s->err, SW_EINVAL, "RUN --mount: \"%s\" must be true or false", key);
	return 0;
}

static int parse_number(struct step *s, const char *key, const char *value, int base, uint32_t *ret)
{
	char *end;
	unsigned long v = strtoul(value, &end, base);

	if (*value == 0 || *end != 0)
		return fail_invalid_mount(s, key, "is not a number");
	if (v > UINT32_MAX)
		return fail_invalid_mount(s, key, "is out of range");
	*ret = (uint32_t)v;
	return 0;
}

/* Parses a size such as "64m" or "1g". */
static int parse_size(struct step *s, const char *value, uint64_t *ret)
{
	int64_t bytes;

	if (!unit_parse_bytes(value, 1024, &bytes) || bytes < 0)
		return fail_invalid_mount(s, "size",
					  "is invalid or too large: expected a value such as 64m");
	*ret = (uint64_t)bytes;
	return 0;
}

static int parse_type(struct step *s, const char *value, struct run_mount *m)
{
	static const char *const types[] = {"bind", "cache", "tmpfs", "secret"};

	for (size_t k = 0; k < SW_COUNT(types); k++) {
		if (sw_streq(types[k], value)) {
			m->type = (__typeof__(m->type))k;
			return 0;
		}
	}
	if (sw_streq(value, "ssh"))
		return sw_fail(s->err, SW_EUNSUPP,
			       "RUN --mount=type=ssh is not supported: use a secret");
	return sw_fail(s->err, SW_EINVAL,
		       "unsupported mount type \"%.40s\": expected bind, cache, tmpfs or secret",
		       value);
}

static int parse_sharing(struct step *s, const char *value, struct run_mount *m)
{
	static const char *const names[] = {
		[BLD_SHARED] = "shared", [BLD_PRIVATE] = "private", [BLD_LOCKED] = "locked"};

	for (size_t k = 0; k < SW_COUNT(names); k++) {
		if (sw_streq(names[k], value)) {
			m->sharing = (enum bld_sharing)k;
			return 0;
		}
	}
	return fail_invalid_mount(s, "\"sharing\"", "must be shared, private or locked");
}

static void replace_string(char **field, const char *value)
{
	free(*field);
	*field = sw_strdup(value);
}

static int parse_option(struct step *s, const char *key, const char *value, struct run_mount *m)
{
	const struct {
		const char *key;
		char **field;
	} string_options[] = {{"target", &m->target},      {"dst", &m->target},
			      {"destination", &m->target}, {"source", &m->source},
			      {"src", &m->source},         {"id", &m->id},
			      {"env", &m->env_name},       {"from", &m->from}};
	bool rw;
	int rc;

	for (size_t k = 0; k < SW_COUNT(string_options); k++) {
		if (sw_streq(string_options[k].key, key)) {
			replace_string(string_options[k].field, value);
			return 0;
		}
	}
	if (sw_streq(key, "type"))
		return parse_type(s, value, m);
	if (sw_streq(key, "sharing"))
		return parse_sharing(s, value, m);
	if (sw_streq(key, "readonly") || sw_streq(key, "ro"))
		return parse_bool(s, key, value, &m->read_only);
	if (sw_streq(key, "rw") || sw_streq(key, "readwrite")) {
		rc = parse_bool(s, key, value, &rw);
		if (rc == 0)
			m->read_only = !rw;
		return rc;
	}
	if (sw_streq(key, "required"))
		return parse_bool(s, key, value, &m->required);
	if (sw_streq(key, "size"))
		return parse_size(s, value, &m->size);
	if (sw_streq(key, "uid"))
		return parse_number(s, key, value, 10, &m->uid);
	if (sw_streq(key, "gid"))
		return parse_number(s, key, value, 10, &m->gid);
	if (sw_streq(key, "mode")) {
		m->mode_given = true;
		return parse_number(s, key, value, 8, &m->mode);
	}
	return sw_fail(s->err, SW_EINVAL, "RUN --mount: unexpected key '%.60s'", key);
}

/* Checks the mount's target and makes it absolute. Also fills in the defaults of a secret mount. */
static int normalize_mount(struct step *s, struct run_mount *m)
{
	sw_autofree char *path = NULL;

	if (m->type == MOUNT_SECRET) {
		if (m->id == NULL && m->source != NULL)
			m->id = sw_strdup(m->source);
		if (m->id == NULL && m->target != NULL)
			m->id = sw_strdup(strrchr(m->target, '/') != NULL
						  ? strrchr(m->target, '/') + 1
						  : m->target);
		if (m->id == NULL)
			return fail_invalid_mount(s, "a secret", "needs an id or a target");
		if (m->target == NULL && m->env_name == NULL)
			m->target = sw_asprintf("/run/secrets/%s", m->id);
	}
	if (m->target == NULL && m->type != MOUNT_SECRET)
		return fail_invalid_mount(s, "the target", "is missing");
	if (m->target == NULL)
		return 0;
	path = sw_path_resolve(bld_image_workdir(s->image), m->target);
	if (sw_streq(path, "/"))
		return fail_invalid_mount(s, "the target", "can't be the root directory");
	replace_string(&m->target, path);
	return 0;
}

static int parse_mount(struct step *s, const char *text, struct run_mount *ret)
{
	sw_autofree char *word = NULL;
	struct run_mount m = {.type = MOUNT_BIND};
	char **options;
	int rc = step_expand_word(s, text, &word);
	bool access_mode_given = false;

	if (rc < 0)
		return rc;
	options = sw_strv_split(word, ',');
	for (char **option = options; rc == 0 && *option != NULL; option++) {
		sw_autofree char *key = sw_strndup(*option, strcspn(*option, "="));
		const char *eq = strchr(*option, '=');

		for (char *c = key; *c != 0; c++) /* keys are case-insensitive */
			*c = *c >= 'A' && *c <= 'Z' ? (char)(*c | 0x20) : *c;
		access_mode_given |=
			sw_strv_has((char *[]){"ro", "readonly", "rw", "readwrite", NULL}, key);
		rc = parse_option(s, key, eq != NULL ? eq + 1 : "", &m);
	}
	sw_strv_free(options);
	if (rc == 0)
		rc = normalize_mount(s, &m);
	if (m.type == MOUNT_BIND && !access_mode_given)
		m.read_only = true;
	if (rc < 0)
		mount_fini(&m);
	else
		*ret = m;
	return rc;
}

int run_mounts_parse(struct run *r)
{
	const char *text;
	int rc = 0;

	for (size_t k = 0; rc == 0 && (text = bld_instr_nth_flag_value(r->step->instr,
								       BLD_FLAG_MOUNT, k)) != NULL;
	     k++) {
		r->mounts = sw_realloc(r->mounts, sizeof *r->mounts * (r->n_mounts + 1));
		rc = parse_mount(r->step, text, &r->mounts[r->n_mounts]);
		r->n_mounts += rc == 0;
	}
	return rc;
}

/* ---- the step's key in the build cache ---- */

/* Returns the ID of the directory that a type=cache mount uses. */
static const char *cache_id(const struct run_mount *m)
{
	return m->id != NULL ? m->id : m->target;
}

static int add_mount_to_cache_key(struct run *r, const struct run_mount *m)
{
	static const char *const types[] = {"bind", "cache", "tmpfs", "secret"};
	struct source src;
	char hex[65] = "", options[120];
	int rc;

	snprintf(options, sizeof options, "%d %d %u:%u %d %o %llu", m->read_only, m->required,
		 m->uid, m->gid, m->mode_given, m->mode, (unsigned long long)m->size);
	step_cache_key_add(r->step, "mount", types[m->type]);
	step_cache_key_add(r->step, "options", options);
	step_cache_key_add(r->step, "target", m->target != NULL ? m->target : "");
	step_cache_key_add(r->step, "env", m->env_name != NULL ? m->env_name : "");
	if (m->type == MOUNT_SECRET)
		step_cache_key_add(r->step, "secret", m->id);
	if (m->type == MOUNT_CACHE)
		step_cache_key_add(r->step, "cache", cache_id(m));
	if (m->type != MOUNT_BIND)
		return 0;
	rc = source_find(r->step, m->from != NULL ? m->from : "", &src);
	if (rc < 0)
		return rc;
	rc = source_compute_digest(r->step, &src, m->source != NULL ? m->source : "/",
				   /* globstar */ false, NULL, hex);
	step_cache_key_add(r->step, "source", m->source != NULL ? m->source : "/");
	step_cache_key_add(r->step, "content", hex);
	source_fini(&src);
	return rc;
}

int run_mounts_add_to_cache_key(struct run *r)
{
	int rc = 0;

	for (size_t k = 0; rc == 0 && k < r->n_mounts; k++)
		rc = add_mount_to_cache_key(r, &r->mounts[k]);
	return rc;
}

/* ---- mount points ---- */

/* Records a temporary mount point for each component of `path` that the image lacks. */
static void record_temp_mount_points(struct run *r, const struct bld_root *root, const char *path,
				     bool is_dir)
{
	sw_autofree char *prefix = sw_strdup(path);

	for (char *s = prefix + 1;; s++) {
		struct stat st;
		char saved_char = *s;

		if (saved_char != '/' && saved_char != 0)
			continue;
		*s = 0;
		if (!bld_root_stat(root, prefix, &st)) {
			sw_grow(r->temp_mount_points, r->cap_temp_mount_points,
				r->n_temp_mount_points + 1);
			r->temp_mount_points[r->n_temp_mount_points++] =
				(struct run_temp_mount_point){sw_strdup(prefix),
							      saved_char == '/' || is_dir};
		}
		*s = saved_char;
		if (saved_char == 0)
			return;
	}
}

/* Records the mount points that the runtime creates in every container. */
static void record_standard_mount_points(struct run *r, const struct bld_root *root,
					 bool has_resolv_conf)
{
	static const char *const directories[] = {"/proc", "/dev", "/sys"};

	for (size_t k = 0; k < SW_COUNT(directories); k++)
		record_temp_mount_points(r, root, directories[k], true);
	record_temp_mount_points(r, root, "/etc/hostname", false);
	record_temp_mount_points(r, root, "/etc/hosts", false);
	if (has_resolv_conf)
		record_temp_mount_points(r, root, "/etc/resolv.conf", false);
	record_temp_mount_points(r, root, bld_image_workdir(r->step->image), true);
}

/*
 * Removes the temporary mount points, deepest first. Keeps the WORKDIR directory and its parents,
 * and any mount point that is no longer empty.
 */
static void remove_temp_mount_points(struct run *r, const struct bld_root *root)
{
	const char *workdir = bld_image_workdir(r->step->image);

	for (size_t k = r->n_temp_mount_points; k-- > 0;) {
		const char *path = r->temp_mount_points[k].path, *slash = strrchr(path, '/');
		sw_autofree char *dir = sw_strndup(path, (size_t)(slash - path));
		sw_autoclose int dir_fd = bld_root_openat(root, dir, O_PATH | O_DIRECTORY);
		const char *workdir_suffix = sw_skip_prefix(workdir, path);
		struct stat st;

		if (dir_fd < 0 ||
		    (workdir_suffix != NULL && (*workdir_suffix == 0 || *workdir_suffix == '/')))
			continue;
		if (r->temp_mount_points[k].is_dir)
			unlinkat(dir_fd, slash + 1, AT_REMOVEDIR);
		else if (fstatat(dir_fd, slash + 1, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
			 S_ISREG(st.st_mode) && st.st_size == 0)
			unlinkat(dir_fd, slash + 1, 0);
	}
}

/* ---- preparing the mounts ---- */

void run_mounts_add_bind(struct run *r, const struct bld_root *root, char *owned_source,
			 const char *target, bool read_only)
{
	struct stat st;
	bool is_dir = stat(owned_source, &st) == 0 && S_ISDIR(st.st_mode);

	record_temp_mount_points(r, root, target, is_dir);
	sw_grow(r->binds, r->cap_binds, r->n_binds + 1);
	r->binds[r->n_binds++] =
		(struct rt_mount){owned_source, sw_strdup(target), read_only, NULL};
}

/*
 * Adds a type=bind mount. The path m->source is resolved inside the stage, image or build context
 * named by m->from, so that a symbolic link can't expose files on the host.
 */
static int bind_from_source(struct run *r, const struct bld_root *root, const struct run_mount *m)
{
	struct step *s = r->step;
	struct bld_root *source_root;
	struct source src;
	sw_autoclose int fd = -1;
	char fd_path[48], path[4096];
	ssize_t n;
	int rc = source_find(s, m->from != NULL ? m->from : "", &src);

	if (rc < 0)
		return rc;
	r->source_roots =
		sw_realloc(r->source_roots, sizeof *r->source_roots * (r->n_source_roots + 1));
	source_root = &r->source_roots[r->n_source_roots];
	rc = source_open(s, &src, !m->read_only, source_root);
	if (rc == 0)
		r->n_source_roots++;
	source_fini(&src);
	if (rc < 0)
		return rc;
	fd = bld_root_openat(source_root, m->source != NULL ? m->source : "/", O_PATH);
	snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", fd);
	n = fd >= 0 ? readlink(fd_path, path, sizeof path - 1) : -1;
	if (n < 0)
		return sw_fail(s->err, SW_ENOTFOUND, "RUN --mount: the source %s does not exist",
			       m->source);
	path[n] = 0;
	run_mounts_add_bind(r, root, sw_strdup(path), m->target, m->read_only);
	return 0;
}

/*
 * Orders cache mounts by ID, so that every step acquires its cache locks in the same order, which
 * prevents deadlock.
 *
 * A cache that is mounted twice is opened only once, with the sharing mode of the mount that sorts
 * first. Mounts with the same ID are therefore ordered with the strictest mode first.
 */
static int compare_cache_mounts(const void *a, const void *b)
{
	const struct run_mount *x = *(const struct run_mount *const *)a,
			       *y = *(const struct run_mount *const *)b;
	int cmp = strcmp(cache_id(x), cache_id(y));

	return cmp != 0 ? cmp : (int)y->sharing - (int)x->sharing;
}

/* Opens the cache, waiting for as long as another step holds its lock. */
static int open_cache(struct run *r, const struct run_mount *m, struct run_cache *ret)
{
	struct step *s = r->step;
	bool wait_reported = false;
	int rc;

	while ((rc = bld_cache_open(s->build->host->cache_dir, cache_id(m), m->sharing, &ret->dir,
				    &ret->lock_fd, s->err)) == 1) {
		if (step_is_canceled(s))
			return sw_fail(s->err, SW_ECANCELED, "canceled");
		if (!wait_reported) {
			sw_autofree char *line = sw_asprintf(
				"waiting for the cache named %s, which another step is using",
				cache_id(m));

			step_emit_line(s, line);
			wait_reported = true;
		}
		poll(NULL, 0, CACHE_RETRY_MS);
	}
	ret->id = cache_id(m);
	return rc;
}

/* Opens each cache once, even if the step mounts it twice. */
static int open_caches(struct run *r)
{
	sw_autofree const struct run_mount **sorted =
		sw_new_n(const struct run_mount *, r->n_mounts + 1);
	size_t n = 0;
	int rc = 0;

	for (size_t k = 0; k < r->n_mounts; k++)
		if (r->mounts[k].type == MOUNT_CACHE)
			sorted[n++] = &r->mounts[k];
	if (n > 1)
		qsort(sorted, n, sizeof *sorted, compare_cache_mounts);
	r->caches = sw_new_n(struct run_cache, n + 1);
	for (size_t k = 0; rc == 0 && k < n; k++) {
		if (k > 0 && sw_streq(cache_id(sorted[k - 1]), cache_id(sorted[k])))
			continue;
		rc = open_cache(r, sorted[k], &r->caches[r->n_caches]);
		r->n_caches += rc == 0;
	}
	return rc;
}

static int bind_cache(struct run *r, const struct bld_root *root, const struct run_mount *m)
{
	const struct run_cache *c = r->caches;

	if (m->from != NULL)
		step_emit_line(r->step,
			       "warning: a cache mount ignores from= and source=, so a new "
			       "cache starts empty");
	while (!sw_streq(c->id, cache_id(m)))
		c++;
	if (chown(c->dir, m->uid, m->gid) < 0 || chmod(c->dir, m->mode_given ? m->mode : 0755) < 0)
		return sw_fail_sys(r->step->err, errno, "can't set the owner and mode of cache %s",
				   c->id);
	run_mounts_add_bind(r, root, sw_strdup(c->dir), m->target, m->read_only);
	return 0;
}

static const struct bld_secret *find_secret(const struct build *b, const char *id)
{
	for (size_t k = 0; k < b->options->n_secrets; k++)
		if (sw_streq(b->options->secrets[k].id, id))
			return &b->options->secrets[k];
	return NULL;
}

static int bind_secret(struct run *r, const struct bld_root *root, const struct run_mount *m)
{
	struct step *s = r->step;
	const struct bld_secret *secret = find_secret(s->build, m->id);
	sw_autofree char *path = NULL, *value = NULL;
	uint64_t random_id;
	int rc;

	if (secret == NULL && m->required)
		return sw_fail(s->err, SW_ENOTFOUND,
			       "secret \"%s\" was not provided: use --secret id=%s,src=FILE", m->id,
			       m->id);
	if (secret == NULL)
		return 0;
	if (m->env_name != NULL) {
		value = sw_strndup(secret->data, secret->size);
		bld_env_set(&r->env, m->env_name, value);
		explicit_bzero(value, strlen(value));
	}
	if (m->target == NULL)
		return 0;
	sw_rand_secure_bytes(&random_id, sizeof random_id);
	path = sw_asprintf("%s/%016llx", s->build->secrets_dir, (unsigned long long)random_id);
	rc = sw_write_file_nosync(path, secret->data, secret->size,
				  m->mode_given ? m->mode & 0777 : 0400, s->err);
	if (rc == 0 && chown(path, m->uid, m->gid) < 0)
		rc = sw_fail_sys(s->err, errno, "can't change the owner of a secret");
	if (rc == 0)
		run_mounts_add_bind(r, root, take_ptr(&path), m->target, /* read_only */ true);
	return rc;
}

int run_mounts_prepare(struct run *r, const struct bld_root *root, bool has_resolv_conf)
{
	int rc;

	record_standard_mount_points(r, root, has_resolv_conf);
	rc = open_caches(r);
	for (size_t k = 0; rc == 0 && k < r->n_mounts; k++) {
		const struct run_mount *m = &r->mounts[k];

		switch (m->type) {
		case MOUNT_BIND:
			rc = bind_from_source(r, root, m);
			break;
		case MOUNT_CACHE:
			rc = bind_cache(r, root, m);
			break;
		case MOUNT_SECRET:
			rc = bind_secret(r, root, m);
			break;
		case MOUNT_TMPFS:
			record_temp_mount_points(r, root, m->target, /* is_dir */ true);
			break;
		}
	}
	return rc;
}

void run_mounts_release(struct run *r, const struct bld_root *root)
{
	remove_temp_mount_points(r, root);
	for (size_t k = 0; k < r->n_caches; k++) {
		bld_cache_close(r->caches[k].lock_fd);
		free(r->caches[k].dir);
	}
	for (size_t k = 0; k < r->n_source_roots; k++)
		bld_root_close(&r->source_roots[k], NULL);
}

void run_mounts_fini(struct run *r)
{
	for (size_t k = 0; k < r->n_mounts; k++)
		mount_fini(&r->mounts[k]);
	for (size_t k = 0; k < r->n_binds; k++) {
		free(r->binds[k].source);
		free(r->binds[k].target);
	}
	for (size_t k = 0; k < r->n_temp_mount_points; k++)
		free(r->temp_mount_points[k].path);
	free(r->caches);
	free(r->mounts);
	free(r->binds);
	free(r->source_roots);
	free(r->temp_mount_points);
}
