/*
 * Finds, opens and hashes sources. A source is the tree of files that COPY, ADD or RUN --mount
 * reads from: a build context, or the layers of a stage or an image.
 */
#include "runtime/builder/source.h"

#include "base/digest.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/build.h"
#include "runtime/builder/copy.h"
#include "runtime/builder/stage.h"
#include "runtime/builder/step.h"

static char **copy_strings(char *const *list)
{
	char **out = NULL;

	for (; list != NULL && *list != NULL; list++)
		out = sw_strv_add(out, *list);
	return out;
}

int source_find(struct step *s, const char *name, struct source *ret)
{
	struct build *b = s->build;
	const struct bld_named_context *named_context =
		*name != 0 ? build_find_named_context(b, name) : NULL;
	/* If `name` is an image, loading it is reported as a separate step. */
	struct step image_step = {.build = b, .stage = s->stage, .err = s->err};
	struct bld_image image = {0};
	int stage_index, rc;

	*ret = (struct source){0};
	if (*name == 0 || (named_context != NULL && named_context->context != NULL)) {
		ret->context = *name == 0 ? b->options->context : named_context->context;
		return 0;
	}
	/* Only the stages before s->stage are searched. */
	stage_index =
		named_context == NULL ? bld_stage_find(&b->stage_defs, name, s->stage->index) : -1;
	if (stage_index >= 0) {
		rc = stage_wait(b, (size_t)stage_index, s->err);
		if (rc == 0)
			ret->layers = copy_strings(b->stages[stage_index].image.layers);
		return rc;
	}
	if (sw_streq(name, "scratch"))
		return 0;
	rc = stage_load_image(&image_step, named_context != NULL ? named_context->image : name,
			      &image);
	ret->layers = take_ptr(&image.layers);
	bld_image_fini(&image);
	return rc;
}

void source_fini(struct source *src)
{
	sw_strv_free(src->layers);
	*src = (struct source){0};
}

int source_open(struct step *s, const struct source *src, bool writable, struct bld_root *ret)
{
	const char *context_dir = NULL;
	int rc;

	if (src->context == NULL)
		return bld_root_open(s->build->host->store, s->build->mounts_dir, src->layers,
				     writable, ret, s->err);
	rc = bld_context_get_or_create_dir(src->context, s->build->host->store, &context_dir,
					   s->err);
	if (rc == 0 && writable)
		return bld_root_open_dir_writable(s->build->host->store, s->build->mounts_dir,
						  context_dir, ret, s->err);
	return rc == 0 ? bld_root_open_dir(context_dir, ret, s->err) : rc;
}

static int hash_matching_files(struct step *s, const struct bld_root *root, const char *pattern,
			       bool globstar, const struct bld_ignore *exclude, char hex[65])
{
	char **matches = NULL;
	struct sw_buf listing = SW_BUF_INIT(STEP_CACHE_KEY_INPUT_MAX_BYTES);
	int rc = bld_copy_find_matches(root, pattern, globstar, &matches, s->err);

	for (char **path = matches; rc == 0 && path != NULL && *path != NULL; path++) {
		char digest[65];

		rc = bld_hash_files_to_copy(root, *path, exclude, digest, s->err);
		if (rc == 0)
			sw_buf_addf(&listing, "%s %s\n", digest, *path);
	}
	if (rc == 0 && listing.overflow)
		rc = sw_fail(s->err, SW_ETOOBIG,
			     "too many files match %s: copy their directory instead", pattern);
	if (rc == 0)
		sw_sha256_hex(sw_buf_str(&listing), listing.len, hex);
	sw_buf_fini(&listing);
	sw_strv_free(matches);
	return rc;
}

/*
 * For a build context, this function uses the file digests that the client has sent. That is not
 * possible if a path passes through a symbolic link, in which case bld_context_digest returns
 * SW_EUNSUPP. The files are then read and hashed, as they always are for a stage or an image.
 */
int source_compute_digest(struct step *s, const struct source *src, const char *pattern,
			  bool globstar, const struct bld_ignore *exclude, char hex[65])
{
	struct bld_root root;
	int rc = src->context != NULL
			 ? bld_context_digest(src->context, pattern, globstar, exclude, hex, s->err)
			 : SW_EUNSUPP;

	if (rc != SW_EUNSUPP)
		return rc;
	rc = source_open(s, src, false, &root);
	if (rc == 0) {
		rc = hash_matching_files(s, &root, pattern, globstar, exclude, hex);
		bld_root_close(&root, NULL);
	}
	return rc;
}
