#include "runtime/builder/source.h"

#include "base/assert.h"
#include "base/str.h"
#include "runtime/builder/build.h"
#include "runtime/builder/front/links.h"
#include "runtime/builder/git.h"
#include "runtime/builder/pool.h"
#include "runtime/builder/stage.h"
#include "runtime/builder/step.h"

static int find_context(struct step *s, size_t index, const char *git_url, struct source *ret)
{
	const char *keep =
		bld_env_get(s->build->options->build_args, "BUILDKIT_CONTEXT_KEEP_GIT_DIR") ?: "";

	if (!sw_is_empty(git_url))
		return git_check_out(s, git_url, sw_streq(keep, "1") || sw_streq(keep, "true"),
				     NULL, &ret->layers);
	ret->is_from_client = true;
	ret->context_index = index;
	return 0;
}

int source_find(struct step *s, const char *name, struct source *ret)
{
	struct build *b = s->build;
	const struct bld_named_context *named;
	const struct bld_image *image = NULL;
	int index, rc;

	*ret = (struct source){0};
	if (*name == 0)
		return find_context(s, 0, b->options->git_context, ret);
	named = build_find_named_context(b, name);
	if (named != NULL && sw_is_empty(named->image))
		return find_context(s, 1 + (size_t)(named - b->options->named_contexts), named->git,
				    ret);
	index = bld_stage_find(&b->stage_defs, name, s->stage->index);
	if (named != NULL) {
		rc = stage_load_image(s, named->image, &b->target, &image);
	} else if (index >= 0) {
		rc = stage_wait(b, (size_t)index, s->err);
		image = &b->stages[index].image;
	} else if (bld_stage_find(&b->stage_defs, name, SIZE_MAX) > (int)s->stage->index) {
		return sw_fail(s->err, SW_EINVAL,
			       "the stage \"%s\" must be defined before the one that reads from it",
			       name);
	} else if (sw_streq(name, "scratch")) {
		return 0;
	} else {
		rc = stage_load_image(s, name, &b->target, &image);
	}
	if (rc == 0)
		ret->layers = image->layers;
	return rc;
}

void source_files_fini(struct source_files *f)
{
	bld_selection_fini(&f->selection);
}

int source_files_select(struct step *s, struct source_files *f)
{
	const struct bld_options *options = s->build->options;
	size_t index = f->source.context_index;
	struct bld_tree *tree = NULL;
	int rc = 0;

	SW_ASSERT(!s->build->is_planning);
	if (f->selection.tree != NULL)
		return 0;
	if (f->source.is_from_client)
		tree = bld_tree_of_context(index == 0 ? options->context
						      : options->named_contexts[index - 1].context);
	else
		rc = bld_tree_of_layers(s->build->host->store, f->source.layers, &tree, s->err);
	if (rc == 0)
		rc = bld_select(tree, &f->query, &f->selection, s->err);
	if (rc == 0 && f->summary.n_parts != 0 && f->summary.n_parts != f->selection.n_parts)
		rc = sw_fail(s->err, SW_ECORRUPT,
			     "a cached layer has changed on disk: build with --no-cache");
	return rc;
}

/* To the client, "**" spans directories. In a Dockerfile, it does only in the filter of --parents. */
static char *pattern_for_client(const struct bld_query *q)
{
	const char *filter = q->pattern + strlen(q->pattern);

	if (q->keep_parents)
		filter = strstr(q->pattern, "/./") ?: q->pattern;
	sw_autofree char *head = sw_strndup(q->pattern, (size_t)(filter - q->pattern));
	sw_autofree char *dir = bld_path_in_tree(head), *tail = bld_path_in_tree(filter);

	for (char *stars = dir; strchr(dir, '\\') == NULL && (stars = strstr(stars, "**")) != NULL;)
		memmove(stars, stars + 1, strlen(stars));
	return bld_path_join(dir, tail);
}

static void note_wanted(struct build *b, const struct source_files *f)
{
	sw_autofree char *pattern = pattern_for_client(&f->query);

	pthread_mutex_lock(&b->lock);
	sw_strmap_set(&b->wanted_paths[f->source.context_index], pattern, b);
	pthread_mutex_unlock(&b->lock);
}

static int compute_summary(struct step *s, struct source_files *f)
{
	const struct bld_memos memos = {s->build->pool_dir, f->source.layers,
					s->build->options->no_cache};
	int rc = source_files_select(s, f);

	f->summary.n_parts = (uint8_t)f->selection.n_parts;
	f->summary.is_large = bld_selection_is_large(&f->selection);
	for (unsigned i = 0; rc == 0 && i < f->selection.n_parts; i++)
		rc = bld_selection_digest(&f->selection, i, &memos, f->summary.digests[i], s->err);
	return rc;
}

static void hash_list(struct sw_sha256 *h, char *const *list)
{
	size_t n = sw_strv_len(list);

	sw_sha256_add(h, &n, sizeof n);
	for (size_t i = 0; i < n; i++)
		sw_sha256_add(h, list[i], strlen(list[i]) + 1);
}

static void compute_memo_key(const struct source_files *f, char *hex)
{
	const bool flags[] = {f->query.keep_parents, f->query.is_mount, f->query.may_divide};
	struct sw_sha256 *h = sw_sha256_new();
	uint8_t digest[SW_SHA256_SIZE];

	hash_list(h, (char *[]){"summary", STEP_RULES_VERSION, (char *)f->query.pattern, NULL});
	hash_list(h, f->query.excludes);
	hash_list(h, f->source.layers);
	sw_sha256_add(h, flags, sizeof flags);
	sw_sha256_end(h, digest);
	sw_hex(digest, sizeof digest, hex);
}

int source_files_summarize(struct step *s, struct source_files *f)
{
	struct build *b = s->build;
	char key[SW_SHA256_HEX_SIZE];
	int rc;

	if (b->is_planning && f->source.is_from_client)
		note_wanted(b, f);
	if (b->is_planning)
		return 0;
	if (f->source.is_from_client)
		return compute_summary(s, f);
	/* The same layers give the same answer, so an unchanged build lists no directory. */
	compute_memo_key(f, key);
	if (!b->options->no_cache &&
	    bld_pool_recall(b->pool_dir, key, &f->summary, sizeof f->summary))
		return 0;
	rc = compute_summary(s, f);
	if (rc == 0)
		bld_pool_remember(b->pool_dir, key, &f->summary, sizeof f->summary);
	return rc;
}
