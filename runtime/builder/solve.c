/* Runs a build, from parsing the Dockerfile to storing the image. bld_build is the entry point. */
#include "runtime/builder/solve.h"

#include "base/clock.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "base/utf8.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "runtime/builder/build.h"
#include "runtime/builder/forecast.h"
#include "runtime/builder/front/check.h"
#include "runtime/builder/pool.h"
#include "runtime/builder/source.h"
#include "runtime/builder/stage.h"
#include "runtime/builder/step.h"
#include "runtime/container/rootfs.h"
#include "runtime/image/manifest.h"
#include "runtime/image/pack.h"

enum { STAGES_MAX = 200, DEFAULT_PARALLEL_STEPS = 2 };

void build_emit_event(struct build *b, enum bld_event_kind kind, unsigned step_number,
		      const char *name, const char *text, uint64_t duration_ms)
{
	const struct bld_event e = {kind, step_number, name, text, duration_ms};

	b->host->on_event(b->host->ctx, &e);
	if (kind == BLD_EV_FAILED)
		b->has_shown_failure = true;
}

const struct bld_named_context *build_find_named_context(const struct build *b, const char *name)
{
	sw_autofree char *full_name = image_full_name(name);

	for (size_t k = 0; k < b->options->n_named_contexts; k++) {
		sw_autofree char *other = image_full_name(b->options->named_contexts[k].name);

		if (strcasecmp(other, full_name) == 0)
			return &b->options->named_contexts[k];
	}
	return NULL;
}

const struct bld_secret *build_find_secret(const struct build *b, const char *id)
{
	for (size_t k = 0; k < b->options->n_secrets; k++)
		if (sw_streq(b->options->secrets[k].id, id))
			return &b->options->secrets[k];
	return NULL;
}

char *build_read_secret_line(const struct build *b, const char *prefix, const char *suffix)
{
	sw_autofree char *id = sw_asprintf("%s%s", prefix, suffix);
	const struct bld_secret *secret = build_find_secret(b, id);
	char *line;

	if (secret == NULL || secret->size == 0)
		return NULL;
	line = sw_strndup(secret->data, secret->size);
	line[strcspn(line, "\r\n")] = 0;
	return line;
}

const struct bld_image *build_find_input(struct build *b, const char *key)
{
	const struct bld_image *image;

	pthread_mutex_lock(&b->lock);
	image = sw_strmap_get(&b->inputs, key);
	pthread_mutex_unlock(&b->lock);
	return image;
}

const struct bld_image *build_keep_input(struct build *b, const char *key, struct bld_image *owned)
{
	pthread_mutex_lock(&b->lock);
	if (sw_strmap_has(&b->inputs, key))
		bld_image_fini(owned);
	else
		sw_strmap_set(&b->inputs, key, sw_memdup(owned, sizeof *owned));
	pthread_mutex_unlock(&b->lock);
	*owned = (struct bld_image){0};
	return build_find_input(b, key);
}

static void free_input(void *image)
{
	bld_image_fini(image);
	free(image);
}

static int format_manifest(struct build *b, const struct bld_image *image, const char *config,
			   char **ret, struct sw_error *err)
{
	char hex[SW_SHA256_HEX_SIZE];
	sw_autofree char *config_digest =
		sw_asprintf("sha256:%s", sw_sha256_hex(config, strlen(config), hex));
	json_t *layers = json_array(), *manifest;
	int rc = 0;

	for (char **diff_id = image->layers; rc == 0 && diff_id != NULL && *diff_id != NULL;
	     diff_id++) {
		uint64_t size = 0;

		rc = img_store_get_layer_info(b->host->store, *diff_id, NULL, &size, err);
		json_array_append_new(layers,
				      json_pack("{s:s, s:s, s:I}", "mediaType",
						"application/vnd.oci.image.layer.v1.tar", "digest",
						*diff_id, "size", (json_int_t)size));
	}
	manifest = json_pack("{s:i, s:s, s:{s:s, s:s, s:I}, s:o}", "schemaVersion", 2, "mediaType",
			     IMG_MEDIA_TYPE_OCI_MANIFEST, "config", "mediaType",
			     IMG_MEDIA_TYPE_OCI_CONFIG, "digest", config_digest, "size",
			     (json_int_t)strlen(config), "layers", layers);
	*ret = json_dumps(manifest, JSON_COMPACT | JSON_SORT_KEYS);
	json_decref(manifest);
	return rc;
}

static void set_label(struct bld_image *image, const char *key, const char *value)
{
	json_t *labels = json_object_get(bld_image_get_run_config(image), "Labels");

	if (!json_is_object(labels)) {
		labels = json_object();
		json_object_set_new(bld_image_get_run_config(image), "Labels", labels);
	}
	json_object_set_new(labels, key, json_string(value));
}

static char *digest_of_text(const char *text)
{
	char hex[SW_SHA256_HEX_SIZE];

	return sw_asprintf("sha256:%s", sw_sha256_hex(text, strlen(text), hex));
}

static int store_image(struct build *b, struct stage *stage, char **ret_id, struct sw_error *err)
{
	struct bld_image *image = &stage->image;
	sw_autofree char *config = NULL, *manifest = NULL;
	int rc;

	for (char *const *label = b->options->labels; label != NULL && *label != NULL; label++) {
		sw_autofree char *key = sw_strndup(*label, strcspn(*label, "="));
		const char *eq = strchr(*label, '=');

		rc = sw_utf8_check(*label, "a label", err);
		if (rc < 0)
			return rc;
		set_label(image, key, eq != NULL ? eq + 1 : "");
	}
	json_object_del(json_object_get(json_object_get(image->oci_config, "config"), "Labels"),
			IMAGE_PROJECT_LABEL);
	if (!sw_is_empty(b->options->project))
		set_label(image, IMAGE_PROJECT_LABEL, b->options->project);
	if (b->source_date_rfc3339[0] != 0)
		json_object_set_new(image->oci_config, "created",
				    json_string(b->source_date_rfc3339));
	if (b->target.is_explicit)
		bld_image_set_platform(image, &b->target.platform);
	config = bld_image_to_json(image);
	if (config == NULL)
		return sw_fail(err, SW_EINVAL,
			       "the image's configuration contains text that is not UTF-8");
	rc = format_manifest(b, image, config, &manifest, err);
	if (rc == 0 && b->forecast != NULL) {
		b->forecast->image_id = digest_of_text(config);
		b->forecast->digest = digest_of_text(manifest);
		return 0;
	}
	if (rc == 0)
		rc = img_store_add_image(b->host->store, config, strlen(config), manifest,
					 strlen(manifest), b->options->tags, ret_id, err);
	if (rc == 0) /* record that the image did not come from a registry */
		rc = img_store_mark_built_or_loaded(b->host->store, *ret_id, err);
	if (rc == 0)
		forecast_trace_save(b, *ret_id);
	return rc;
}

static int find_target_stage(const struct build *b, size_t *ret, struct sw_error *err)
{
	int index;

	*ret = b->stage_defs.n_stages - 1;
	if (*b->options->target == 0)
		return 0;
	index = bld_stage_find(&b->stage_defs, b->options->target, b->stage_defs.n_stages);
	if (index < 0)
		return sw_fail(err, SW_ENOTFOUND, "target stage \"%s\" could not be found",
			       b->options->target);
	*ret = (size_t)index;
	return 0;
}

/* Goes through the target stage and those that it needs, from the beginning. */
static int run_stages(struct build *b, size_t target, struct sw_error *err)
{
	int rc;

	for (size_t k = 0; k < b->stage_defs.n_stages; k++) {
		bld_image_fini(&b->stages[k].image);
		b->stages[k] = (struct stage){.build = b, .index = k};
	}
	stage_start(b, target);
	rc = stage_wait(b, target, err);
	for (size_t k = b->stage_defs.n_stages; k-- > 0;) /* a stage may still start earlier ones */
		if (b->stages[k].has_thread)
			pthread_join(b->stages[k].thread, NULL);
	if (!b->failed)
		return rc;
	*err = b->err; /* report the first failure, not its consequences */
	return err->code;
}

static int build_target_stage(struct build *b, char **ret_id, struct sw_error *err)
{
	size_t target;
	int rc = find_target_stage(b, &target, err) ?: stage_resolve_global_args(b, err);

	b->is_planning = true;
	if (rc == 0)
		rc = run_stages(b, target, err);
	b->is_planning = false;
	if (rc == 0 && b->host->receive_contexts != NULL)
		rc = b->host->receive_contexts(b->host->ctx, b->wanted_paths, err);
	if (rc == 0)
		rc = run_stages(b, target, err);
	if (rc == 0 && bld_warnings_are_errors(&b->dockerfile) && b->warnings.n_items > 0)
		rc = sw_fail(err, SW_EINVAL,
			     "the Dockerfile treats warnings as errors (check=error=true); "
			     "warnings found: %zu",
			     b->warnings.n_items);
	return rc == 0 ? store_image(b, &b->stages[target], ret_id, err) : rc;
}

static int create_dirs(struct build *b, struct sw_error *err)
{
	sw_autofree char *secrets_root = sw_asprintf("%s/secrets", b->host->run_dir);
	uint64_t random_id;
	int rc;

	sw_rand_secure_bytes(&random_id, sizeof random_id);
	b->mounts_dir = sw_asprintf("%s/mounts", b->host->run_dir);
	b->secrets_dir = sw_asprintf("%s/%016llx", secrets_root, (unsigned long long)random_id);
	rc = sw_mkdir_p(b->mounts_dir, 0700, err);
	if (rc == 0)
		rc = rt_ensure_tmpfs(secrets_root, err);
	if (rc == 0)
		rc = sw_mkdir_p(b->secrets_dir, 0700, err);
	return rc;
}

static void build_fini(struct build *b)
{
	struct sw_error ignored;

	for (size_t k = 0; b->stages != NULL && k < b->stage_defs.n_stages; k++)
		bld_image_fini(&b->stages[k].image);
	for (char **diff_id = b->held_layers; diff_id != NULL && *diff_id != NULL; diff_id++)
		img_store_release_layer(b->host->store, *diff_id);
	for (char **image_id = b->pinned_images; image_id != NULL && *image_id != NULL; image_id++)
		img_store_unpin(b->host->store, *image_id);
	if (b->secrets_dir != NULL)
		(void)!sw_remove_tree(b->secrets_dir, &ignored);
	for (size_t k = 0; k <= b->options->n_named_contexts; k++)
		sw_strmap_fini(&b->wanted_paths[k], NULL);
	sw_strmap_fini(&b->inputs, free_input);
	sw_strmap_fini(&b->trace, NULL);
	free(b->wanted_paths);
	free(b->fetched_dockerfile);
	free(b->pool_dir);
	free(b->secrets_dir);
	free(b->mounts_dir);
	free(b->stages);
	sw_strv_free(b->held_layers);
	sw_strv_free(b->pinned_images);
	sw_strv_free(b->global_args);
	bld_warnings_fini(&b->warnings);
	bld_program_fini(&b->stage_defs);
	bld_dockerfile_fini(&b->dockerfile);
	pthread_mutex_destroy(&b->lock);
	pthread_cond_destroy(&b->step_or_stage_ended);
}

static void emit_warnings(struct build *b)
{
	for (size_t k = 0; k < b->warnings.n_items; k++) {
		const struct bld_warning *w = &b->warnings.items[k];
		sw_autofree char *text = sw_asprintf("%s: %s", w->rule, w->text);
		sw_autofree char *diagnostic =
			bld_format_diagnostic(b->options->dockerfile_name, b->dockerfile_text,
					      b->dockerfile_len, w->pos, text);

		build_emit_event(b, BLD_EV_DIAGNOSTIC, 0, NULL, diagnostic, 0);
	}
}

/*
 * Emits the Dockerfile line that caused the error, with a caret marking the column, and adds the
 * file name and line number to `err`. A step that has failed has shown the error already.
 */
static void emit_error(struct build *b, struct sw_error *err)
{
	sw_autofree char *diagnostic = NULL;

	if (b->err_pos.line == 0 || err->code == SW_ECANCELED)
		return;
	diagnostic = bld_format_diagnostic(
		b->options->dockerfile_name, b->dockerfile_text, b->dockerfile_len, b->err_pos,
		b->has_shown_failure ? "the build fails here" : err->msg);
	build_emit_event(b, BLD_EV_DIAGNOSTIC, 0, NULL, diagnostic, 0);
	sw_wrap(err, "%s:%d", b->options->dockerfile_name, b->err_pos.line);
}

static int fetch_dockerfile(struct build *b, struct sw_error *err)
{
	const char *name = b->options->dockerfile_name;
	struct bld_tree *tree = NULL;
	struct source source;
	int rc = source_find(&(struct step){.build = b, .err = err}, "", &source);

	if (rc == 0)
		rc = bld_tree_of_layers(b->host->store, source.layers, &tree, err);
	if (rc == 0)
		rc = bld_tree_read_text(tree, name, &b->fetched_dockerfile, err);
	bld_tree_free(tree);
	if (b->fetched_dockerfile == NULL)
		return rc
			       ?: sw_fail(err, SW_ENOTFOUND, "the repository has no file named %s",
					  name);
	b->dockerfile_text = b->fetched_dockerfile;
	b->dockerfile_len = strlen(b->fetched_dockerfile);
	return 0;
}

/* Either `forecast` or `ret_id` is NULL. */
static int solve(const struct bld_host *host, const struct bld_options *options,
		 struct bld_forecast *forecast, char **ret_id, struct sw_error *err)
{
	const struct img_platform platform = img_platform_host();
	struct bld_pool_user pool_user;
	struct build b = {.host = host,
			  .options = options,
			  .forecast = forecast,
			  .dockerfile_text = options->dockerfile_text,
			  .dockerfile_len = options->dockerfile_len,
			  .pool_dir = bld_pool_dir(img_store_dir(host->store), options->project),
			  .host_platform = bld_platform_of(platform.arch, platform.variant),
			  .target.is_explicit = *options->platform != 0,
			  .wanted_paths = sw_new_n(struct sw_strmap, options->n_named_contexts + 1),
			  .n_free_step_slots = host->max_parallel_steps != 0
						       ? host->max_parallel_steps
						       : DEFAULT_PARALLEL_STEPS};
	int rc;

	pthread_mutex_init(&b.lock, NULL);
	pthread_cond_init(&b.step_or_stage_ended, NULL);
	if (options->source_date_epoch != IMG_KEEP_TIMESTAMPS)
		sw_time_rfc3339(options->source_date_epoch * 1000, b.source_date_rfc3339);
	bld_pool_enter(&pool_user);
	rc = bld_platform_parse(options->platform, &b.host_platform, &b.target.platform, err);
	if (rc == 0)
		rc = create_dirs(&b, err);
	if (rc == 0 && b.dockerfile_text == NULL)
		rc = fetch_dockerfile(&b, err);
	if (rc == 0)
		rc = bld_dockerfile_parse(b.dockerfile_text, b.dockerfile_len, &b.dockerfile,
					  &b.err_pos, err);
	if (rc == 0)
		rc = bld_program_from_dockerfile(&b.dockerfile, &b.stage_defs, &b.err_pos, err);
	if (rc == 0 && b.stage_defs.n_stages > STAGES_MAX)
		rc = sw_fail(err, SW_ETOOBIG, "the Dockerfile has more than %d stages", STAGES_MAX);
	if (rc == 0) {
		bld_check_dockerfile(&b.dockerfile, &b.stage_defs, &b.warnings);
		b.stages = sw_new_n(struct stage, b.stage_defs.n_stages);
		rc = build_target_stage(&b, ret_id, err);
		emit_warnings(&b);
	}
	if (rc < 0)
		emit_error(&b, err);
	build_fini(&b);
	bld_pool_leave(&pool_user);
	return rc;
}

int bld_build(const struct bld_host *host, const struct bld_options *options, char **ret_id,
	      struct sw_error *err)
{
	return solve(host, options, /* forecast */ NULL, ret_id, err);
}

void bld_forecast_fini(struct bld_forecast *f)
{
	free(f->subject);
	free(f->image_id);
	free(f->digest);
}

int bld_forecast(const struct bld_host *host, const struct bld_options *options,
		 struct bld_forecast *forecast, struct sw_error *err)
{
	int rc = solve(host, options, forecast, /* ret_id */ NULL, err);
	bool has_stopped = rc == SW_ECANCELED && forecast->verdict != BLD_ALL_CACHED;

	return has_stopped && !atomic_load(host->cancel) ? 0 : rc;
}
