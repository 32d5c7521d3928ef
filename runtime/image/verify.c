#include "runtime/image/verify.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "runtime/image/layer_check.h"
#include "runtime/image/store_db.h"
#include "runtime/image/store_internal.h"

#include <sys/stat.h>

enum {
	ENTRIES_MS = 1000,
	CONTENTS_MS = 500,
	REMEMBERED_CHECKS_MAX = 1024,
	/* For this long after the index was replaced, that explains a missing image. */
	INDEX_LOSS_MS = 60000,
};

struct verification {
	struct img_store *store;
	struct img_image *image;        /* pinned */
	struct img_layer_files *layers; /* the topmost first, since the program is usually there */
	size_t n_layers;
	uint64_t n_repairs;            /* the store's, at the beginning */
	struct sw_error damage, error; /* the first of each */
};

static void free_check(void *check)
{
	img_layer_check_fini(check);
	free(check);
}

void img_store_forget_checks(struct img_store *s)
{
	sw_strmap_fini(&s->checks, free_check);
	s->checks = (struct sw_strmap){0};
}

/* ---- the index ---- */

static void open_image(struct verification *v, const char *name, bool reads_whole_index)
{
	struct img_store *s = v->store;
	sw_autofree char *id = NULL;
	sw_autofree char *full_name = NULL;
	struct sw_error why = {0};
	int rc;

	img_store_lock(s);
	v->n_repairs = s->n_repairs;
	img_db_drop_cache(s->db);
	if (reads_whole_index)
		img_db_check_pages(s->db);
	rc = img_store_find_id(s, name, &id, &full_name, &why);
	rc = rc ?: img_db_check_image(s->db, id, &why);
	rc = rc ?: img_db_load_image(s->db, s->dir, id, &v->image, &why);
	if (rc == 0)
		img_store_pin(s, id);
	if (img_db_damage(s->db) != NULL)
		sw_fail(&v->damage, SW_ECORRUPT, "the index of images was damaged: %s",
			img_db_damage(s->db));
	else if (rc == SW_ENOTFOUND && s->index_replaced_ms != 0 &&
		 sw_mono_ms() - s->index_replaced_ms < INDEX_LOSS_MS)
		sw_fail(&v->damage, SW_ECORRUPT, "the index of images was damaged, and lacks %s",
			name);
	else if (rc != 0)
		v->error = why;
	img_store_unlock(s);
}

static void find_layers(struct verification *v)
{
	char *const *diff_ids = v->image != NULL ? v->image->config.diff_ids : NULL;

	v->layers = sw_new_n(struct img_layer_files, sw_strv_len(diff_ids) + 1);
	for (size_t i = sw_strv_len(diff_ids); diff_ids != NULL && i-- > 0;) {
		struct img_layer_files *layer = &v->layers[v->n_layers];

		if (img_store_get_layer_info(v->store, diff_ids[i], &layer->dir, NULL, &v->error) !=
		    0)
			return;
		layer->diff_id = diff_ids[i];
		layer->split_path = sw_asprintf("%s/s%s", v->store->dir, strrchr(layer->dir, '/'));
		v->n_layers++;
	}
}

static int finish(struct verification *v, bool *ret_is_damaged, struct sw_error *err)
{
	for (size_t i = 0; i < v->n_layers; i++) {
		free(v->layers[i].dir);
		free(v->layers[i].split_path);
	}
	free(v->layers);
	if (v->image != NULL)
		img_store_unpin(v->store, v->image->id);
	img_image_free(v->image);
	*ret_is_damaged = v->damage.code != 0;
	if (err != NULL)
		*err = *ret_is_damaged ? v->damage : v->error;
	return *ret_is_damaged ? 0 : v->error.code;
}

/* ---- the layers ---- */

static void report_damage(struct verification *v, const struct sw_error *why)
{
	if (v->damage.code != 0)
		return;
	sw_autofree char *detail = sw_asprintf(
		"%.280s. It is fetched again if another node or a registry has it; check the disk",
		why->msg);

	v->damage = *why;
	sw_trouble_note("has found damage in an image", detail, SW_TROUBLE_INCIDENT_MS);
}

static void record_failure(struct verification *v, const char *diff_id, struct sw_error *why)
{
	struct img_store *s = v->store;

	if (why->code != SW_ECORRUPT) {
		if (v->error.code == 0)
			v->error = *why;
		return;
	}
	sw_wrap(why, "layer %.19s is damaged", diff_id);
	const struct img_damage damage = {.why = *why, .hides_images = true};

	img_store_lock(s);
	if (!sw_strmap_has(&s->odd_layers, diff_id)) {
		report_damage(v, why);
		if (s->n_repairs == v->n_repairs) /* otherwise, the damaged copy may be gone */
			free(sw_strmap_set(&s->damaged_layers, diff_id,
					   sw_memdup(&damage, sizeof damage)));
	}
	img_store_unlock(s);
}

/* Returns false if the layer has yet to be looked at. */
static bool reuse_verdict(struct verification *v, const char *diff_id)
{
	struct img_damage *damage;
	bool is_known;

	img_store_lock(v->store);
	damage = sw_strmap_get(&v->store->damaged_layers, diff_id);
	is_known = sw_strmap_has(&v->store->odd_layers, diff_id);
	if (damage != NULL && damage->why.code != 0) {
		damage->hides_images = true;
		report_damage(v, &damage->why);
		is_known = true;
	}
	img_store_unlock(v->store);
	return is_known;
}

static void check_layers(struct verification *v, typeof(img_layer_check_entries) *step,
			 uint64_t deadline_ms)
{
	for (size_t i = 0; i < v->n_layers; i++) {
		const struct img_layer_files *layer = &v->layers[i];
		struct img_layer_check *check = sw_strmap_get(&v->store->checks, layer->dir);
		struct sw_error why;

		if (reuse_verdict(v, layer->diff_id) || sw_mono_ms() >= deadline_ms)
			continue;
		if (check == NULL) {
			check = sw_new(struct img_layer_check);
			sw_strmap_set(&v->store->checks, layer->dir, check);
		}
		if (step(check, layer, deadline_ms, &why) != 0)
			record_failure(v, layer->diff_id, &why);
	}
}

int img_store_verify_image(struct img_store *s, const char *name, bool *ret_is_damaged,
			   struct sw_error *err)
{
	struct verification v = {.store = s};
	uint64_t deadline_ms, now_ms;

	open_image(&v, name, /* reads_whole_index */ false);
	find_layers(&v);
	/* Replicas fail together. The wait counts, so those that come late only take the verdicts. */
	deadline_ms = sw_mono_ms() + ENTRIES_MS;
	pthread_mutex_lock(&s->checks_lock);
	if (s->checks.n_entries > REMEMBERED_CHECKS_MAX)
		img_store_forget_checks(s);
	check_layers(&v, img_layer_check_entries, deadline_ms);
	now_ms = sw_mono_ms();
	check_layers(&v, img_layer_check_contents,
		     (now_ms < deadline_ms ? now_ms : deadline_ms) + CONTENTS_MS);
	pthread_mutex_unlock(&s->checks_lock);
	return finish(&v, ret_is_damaged, err);
}

static bool was_stored_since(const struct img_layer_files *layer, int64_t since_ms)
{
	struct stat st;

	if (stat(layer->split_path, &st) != 0)
		return false;
	int64_t stored_ms = (int64_t)st.st_ctim.tv_sec * 1000 + st.st_ctim.tv_nsec / 1000000;

	return stored_ms > since_ms &&
	       stored_ms <= sw_wall_ms(); /* the clock may have been set back */
}

int img_store_verify_image_fully(struct img_store *s, const char *name, int64_t before_ms,
				 bool *ret_is_damaged, struct sw_error *err)
{
	struct verification v = {.store = s};

	open_image(&v, name, /* reads_whole_index */ true);
	find_layers(&v);
	for (size_t i = 0; i < v.n_layers; i++) {
		struct sw_error why;

		if (was_stored_since(&v.layers[i], before_ms))
			continue;
		if (img_layer_check_all(&v.layers[i], &why) != 0) {
			record_failure(&v, v.layers[i].diff_id, &why);
			continue;
		}
		img_store_lock(s);
		free(sw_strmap_remove(&s->damaged_layers, v.layers[i].diff_id));
		img_store_unlock(s);
	}
	return finish(&v, ret_is_damaged, err);
}

bool img_store_tolerate_damage(struct img_store *s, const char *name, struct sw_error *ret_why)
{
	struct img_image *image = NULL;
	bool is_damaged = false;

	if (img_store_get_even_if_damaged(s, name, &image, ret_why) != 0)
		return false;
	img_store_lock(s);
	for (char **id = image->config.diff_ids; id != NULL && *id != NULL; id++) {
		struct img_damage *damage = sw_strmap_get(&s->damaged_layers, *id);

		if (damage == NULL || damage->why.code == 0)
			continue;
		damage->hides_images = false;
		*ret_why = damage->why;
		is_damaged = true;
	}
	img_store_unlock(s);
	img_image_free(image);
	return is_damaged;
}
