#include "runtime/container/migrate_hidden.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/record.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/mounted.h"
#include "runtime/volume/carry.h"

#include <pthread.h>
#include <sys/param.h>
#include <sys/stat.h>

#define RESCUED_PREFIX "rescued-"
/* Files beside the volume's data, in the order in which they appear. */
#define NOTE_FILE    "hidden.json"
#define STAGED_FILE  "staged"
#define CARRIED_FILE "carried"

/* Held while a hidden volume is copied or renamed. Other containers never wait for it. */
static pthread_mutex_t carry_lock = PTHREAD_MUTEX_INITIALIZER;

static bool has_file(const struct vol_store *volumes, const char *name, const char *file)
{
	sw_autofree char *path = vol_path(volumes, name, file);

	return sw_path_exists(path);
}

static int write_file(const struct vol_store *volumes, const char *name, const char *file,
		      const char *text, struct sw_error *err)
{
	sw_autofree char *path = vol_path(volumes, name, file);

	return sw_write_file(path, text, strlen(text), 0600, err);
}

bool rt_hidden_is_pending(const struct vol_store *volumes, const char *name)
{
	return has_file(volumes, name, NOTE_FILE) && !has_file(volumes, name, CARRIED_FILE);
}

/* ---- finding them ---- */

static int64_t modified_ms(const struct rt_container *c, const char *file)
{
	sw_autofree char *path = rt_container_path(c, file);
	struct stat st;

	return stat(path, &st) == 0
		       ? (int64_t)st.st_mtim.tv_sec * 1000 + st.st_mtim.tv_nsec / 1000000
		       : 0;
}

static int64_t last_ran_ms(const struct rt_container *c)
{
	if (c->state == RT_EXITED)
		return MAX(modified_ms(c, "pid"), modified_ms(c, "exit"));
	return c->state == RT_RUNNING ? sw_wall_ms() : 0;
}

static void add_hidden(struct rt *rt, const char *name, json_t *note)
{
	const char *place, *target, *image_id;
	json_int_t used_ms;

	if (json_unpack(note, "{s:s, s:s, s:s, s:I}", "place", &place, "target", &target, "image",
			&image_id, "used_ms", &used_ms) != 0)
		return;
	sw_grow(rt->hidden, rt->hidden_cap, rt->n_hidden + 1);
	rt->hidden[rt->n_hidden++] = (struct rt_hidden){
		sw_strdup(name), sw_strdup(place), sw_strdup(target), sw_strdup(image_id), used_ms};
}

static int save_note(const struct rt *rt, const struct rt_hidden *h, struct sw_error *err)
{
	if (!vol_exists(rt->volumes, h->volume) || has_file(rt->volumes, h->volume, NOTE_FILE))
		return 0;
	sw_autojson json_t *note =
		json_pack("{s:s, s:s, s:s, s:I}", "place", h->place, "target", h->target, "image",
			  h->image_id, "used_ms", (json_int_t)h->used_ms);
	sw_autofree char *text = json_dumps(note, JSON_COMPACT);

	return write_file(rt->volumes, h->volume, NOTE_FILE, text, err);
}

static void find_in_container(const struct rt_container *c)
{
	struct rt *rt = c->rt;

	for (size_t i = c->mounted->n_mounts; i-- > 0;) {
		const Pb__Mount *m = c->mounted->mounts[i],
				*top = rt_mounted_at(c->mounted, m->target);
		struct sw_error err;

		if (rt_mounted_is_own(m, c->record.id) || !rt_mounted_is_own(top, c->record.id) ||
		    has_file(rt->volumes, top->source, NOTE_FILE))
			continue;
		/* A source inside the container's directory was a volume's subpath. */
		bool writable = !m->read_only && !sw_path_is_within(m->source, c->dir);

		sw_grow(rt->hidden, rt->hidden_cap, rt->n_hidden + 1);
		rt->hidden[rt->n_hidden] = (struct rt_hidden){
			sw_strdup(top->source),
			writable ? rt_mounted_path(rt->volumes, m) : sw_strdup(""),
			sw_strdup(m->target), sw_strdup(c->record.image_id ?: ""), last_ran_ms(c)};
		sw_warn("an earlier release put a container's data in an anonymous volume",
			SW_STR("volume", top->source), SW_STR("instead_of", m->source));
		/* This is tried again before the container is recreated or removed. */
		if (save_note(rt, &rt->hidden[rt->n_hidden++], &err) != 0)
			sw_warn("can't mark a hidden volume", SW_ERR(&err));
	}
}

void rt_hidden_find_all(struct rt *rt, char *const *volume_names)
{
	for (char *const *name = volume_names; name != NULL && *name != NULL; name++) {
		sw_autofree char *path = vol_path(rt->volumes, *name, NOTE_FILE);
		sw_autojson json_t *note = NULL;
		struct sw_error err;

		/* What protects the volume is that the file exists, and not what it says. */
		(void)sw_record_is_usable(sw_record_read_json(path, 1 << 20, &note, &err), &err);
		add_hidden(rt, sw_skip_prefix(*name, RESCUED_PREFIX) ?: *name, note);
	}
	for (size_t i = 0; i < rt->containers.n_entries; i++)
		find_in_container(rt->containers.entries[i].value);
}

/* ---- carrying their data over ---- */

/* Each task in a service's history has a hidden volume. The latest has the current data. */
static const struct rt_hidden *latest_for(const struct rt_container *c, const Pb__Mount *m)
{
	sw_autofree char *place = rt_mounted_path(c->rt->volumes, m);
	const struct rt_hidden *latest = NULL;

	for (size_t i = 0; i < c->rt->n_hidden; i++) {
		const struct rt_hidden *h = &c->rt->hidden[i];

		if (rt_mounted_is_own(m, c->record.id) && sw_streq(h->volume, m->source))
			return h;
		if (sw_streq(h->place, place) && (latest == NULL || h->used_ms > latest->used_ms))
			latest = h;
	}
	return latest;
}

void rt_hidden_select(struct rt_op *op)
{
	const struct rt_container *c = op->container;
	size_t cap = 0;

	for (size_t i = 0; c->rt->n_hidden > 0 && i < c->mounted->n_mounts; i++) {
		const Pb__Mount *m = c->mounted->mounts[i];
		const struct rt_hidden *h = latest_for(c, m);

		if (h == NULL || rt_mounted_at(c->mounted, m->target) != m)
			continue;
		sw_autofree char *id = anonymous_volume_owner(h->volume);
		const struct rt_container *owner = id != NULL ? rt_find(c->rt, id) : NULL;

		sw_grow(op->hidden, cap, op->n_hidden + 1);
		op->hidden[op->n_hidden++] =
			(struct rt_hidden_use){h, owner != NULL && owner->state < RT_EXITED};
	}
}

static char **add_image_dirs(char **dirs, struct rt *rt, const char *image_id, const char *target)
{
	struct img_image *image = NULL;

	if (sw_is_empty(image_id) ||
	    img_store_get_even_if_damaged(rt->images, image_id, &image, NULL) != 0)
		return dirs;
	for (char **layer = image->layer_dirs; layer != NULL && *layer != NULL; layer++) {
		sw_autofree char *dir = sw_asprintf("%s%s", *layer, target);

		dirs = sw_strv_add(dirs, dir);
	}
	img_image_free(image);
	return dirs;
}

static int stage(struct rt_op *op, const struct rt_hidden *h, const char *name)
{
	struct rt *rt = op->container->rt;
	sw_autofree char *from = vol_path(rt->volumes, name, "_data");
	sw_autostrv char **image_dirs = add_image_dirs(NULL, rt, h->image_id, h->target);

	image_dirs = add_image_dirs(image_dirs, rt, op->container->record.image_id, h->target);
	return vol_carry_stage(from, h->place, image_dirs, &op->err)
		       ?: write_file(rt->volumes, name, STAGED_FILE, "", &op->err);
}

static int carry_locked(struct rt_op *op, const struct rt_hidden *h, bool in_use)
{
	struct vol_store *volumes = op->container->rt->volumes;
	sw_autofree char *name = sw_asprintf(
		"%s%s", vol_exists(volumes, h->volume) ? "" : RESCUED_PREFIX, h->volume);
	int rc = save_note(op->container->rt, h, &op->err);

	if (rc != 0 || !rt_hidden_is_pending(volumes, name))
		return rc;
	if (!has_file(volumes, name, STAGED_FILE))
		rc = in_use || *h->place == 0 ? SW_EEXIST : stage(op, h, name);
	/*
	 * After an error, the volume's own container can go on using it. Others must not start
	 * empty.
	 */
	if (rc == SW_EEXIST || (rc != 0 && op->kind == RT_OP_CREATE)) {
		free(op->notice);
		op->notice = sw_asprintf("an earlier release put the data of %s in volume %s; it "
					 "stays there, because copying it is not safe",
					 h->target, name);
		sw_warn("data stays in a hidden volume", SW_STR("volume", name),
			SW_STR("instead_of", h->place));
		return 0;
	}
	if (rc == 0)
		rc = vol_carry_finish(h->place, &op->err)
			     ?: write_file(volumes, name, CARRIED_FILE, "", &op->err);
	if (rc != 0)
		return sw_wrap(&op->err, "can't copy volume %s to %s", name, h->place);
	sw_info("copied the data of a hidden volume", SW_STR("volume", name),
		SW_STR("to", h->place));
	return 0;
}

static int carry(struct rt_op *op, const struct rt_hidden *h, bool in_use)
{
	int rc;

	pthread_mutex_lock(&carry_lock);
	rc = carry_locked(op, h, in_use);
	pthread_mutex_unlock(&carry_lock);
	return rc;
}

int rt_hidden_carry_selected(struct rt_op *op)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < op->n_hidden; i++)
		rc = carry(op, op->hidden[i].volume, op->hidden[i].in_use);
	return rc;
}

int rt_hidden_carry_own(struct rt_op *op)
{
	const struct rt *rt = op->container->rt;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < rt->n_hidden; i++)
		if (anonymous_volume_belongs_to(rt->hidden[i].volume, op->container->record.id))
			rc = carry(op, &rt->hidden[i], false);
	return rc;
}

int rt_hidden_keep(struct rt_op *op)
{
	const struct rt *rt = op->container->rt;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < rt->n_hidden; i++) {
		const struct rt_hidden *h = &rt->hidden[i];

		if (!anonymous_volume_belongs_to(h->volume, op->container->record.id))
			continue;
		sw_autofree char *name = sw_asprintf(RESCUED_PREFIX "%s", h->volume);

		pthread_mutex_lock(&carry_lock);
		rc = save_note(rt, h, &op->err)
			     ?: vol_rename(rt->volumes, h->volume, name, NULL, &op->err);
		pthread_mutex_unlock(&carry_lock);
	}
	return rc;
}
