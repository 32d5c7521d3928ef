#include "runtime/container/mounted.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/record.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/container/migrate_hidden.h"
#include "runtime/volume/filling.h"

#include <limits.h>

enum { COMPARISON_MS = 10000 }; /* a volume that takes longer counts as written */

/* This file holds a volume's new name. It is written before the volume is renamed. */
static char *new_name_path(const char *dir, const char *name)
{
	return sw_asprintf("%s/renamed-%s", dir, name);
}

/* Returns NULL unless the note is whole. If it is unreadable, also sets `unreadable`. */
static char *read_note(const char *path, size_t max_bytes, struct sw_error *unreadable)
{
	struct sw_error why;
	char *text;

	if (sw_record_read(path, max_bytes, &text, NULL, &why) == SW_EIO)
		*unreadable = why;
	return text;
}

/* Returns the name of the volume whose files were at `source`, or NULL for any other path. */
static char *volume_at(const struct vol_store *volumes, const char *dir, const char *source,
		       struct sw_error *unreadable)
{
	const char *rest = sw_skip_prefix(source, vol_store_dir(volumes));
	const char *end = rest != NULL && *rest == '/' ? strchr(rest + 1, '/') : NULL;
	char *new_name = NULL;

	if (end == NULL || !sw_streq(end, "/_data"))
		return NULL;
	sw_autofree char *name = sw_strndup(rest + 1, (size_t)(end - rest - 1));
	sw_autofree char *path = new_name_path(dir, name);

	if (!vol_exists(volumes, name))
		new_name = read_note(path, NAME_MAX, unreadable);
	if (new_name != NULL)
		return new_name;
	return take_ptr(&name);
}

int rt_mounted_read(const struct vol_store *volumes, const char *dir, Pb__ContainerSpec **ret,
		    struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/config.json", dir);
	struct sw_error why, unreadable = {0};
	json_t *config;

	if (sw_record_read_json(path, 64 << 20, &config, &why) == SW_EIO)
		unreadable = why;
	const json_t *list = json_object_get(config, "mounts");
	Pb__ContainerSpec *mounted = msg_new(&pb__container_spec__descriptor);

	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *type, *source, *target, *recursion, *propagation, *access;

		if (json_unpack(json_array_get(list, i), "{s:s, s:s, s:s, s:[sss]}", "type", &type,
				"source", &source, "destination", &target, "options", &recursion,
				&propagation, &access) != 0 ||
		    !sw_streq(type, "bind"))
			continue;
		sw_autofree char *note = sw_asprintf("%s" RT_SOURCE_SUFFIX, source),
				 *original = NULL;

		if (sw_path_is_within(source, dir))
			original = read_note(note, PATH_MAX, &unreadable);
		if (original != NULL)
			source = original;
		sw_autofree char *name = volume_at(volumes, dir, source, &unreadable);
		Pb__Mount *m = msg_new(&pb__mount__descriptor);

		m->type = name != NULL ? PB__MOUNT_TYPE__MOUNT_VOLUME : PB__MOUNT_TYPE__MOUNT_BIND;
		msg_set_str(&m->source, name != NULL ? name : source);
		m->target = sw_path_clean_absolute(target);
		m->read_only = sw_streq(access, "ro");
		msg_add(&mounted->mounts, &mounted->n_mounts, m);
	}
	json_decref(config);
	*ret = mounted;
	return unreadable.code != 0 ? sw_fail(err, SW_EIO, "%s", unreadable.msg) : 0;
}

Pb__ContainerSpec *rt_mounted_load(const struct vol_store *volumes, const char *dir)
{
	Pb__ContainerSpec *mounted;
	struct sw_error err;

	(void)sw_record_is_usable(rt_mounted_read(volumes, dir, &mounted, &err), &err);
	return mounted;
}

const Pb__Mount *rt_mounted_at(const Pb__ContainerSpec *mounted, const char *target)
{
	sw_autofree char *clean = sw_path_clean_absolute(target);

	for (size_t i = mounted->n_mounts; i-- > 0;)
		if (sw_streq(mounted->mounts[i]->target, clean))
			return mounted->mounts[i];
	return NULL;
}

bool rt_mounted_is_own(const Pb__Mount *m, const char *id)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_VOLUME &&
	       anonymous_volume_belongs_to(m->source, id);
}

char *rt_mounted_path(const struct vol_store *volumes, const Pb__Mount *m)
{
	sw_autofree char *path = m->type == PB__MOUNT_TYPE__MOUNT_VOLUME
					 ? vol_path(volumes, m->source, "_data")
					 : sw_strdup(m->source);

	return sw_path_clean(path);
}

int rt_mounted_give_to_slot(struct vol_store *volumes, const char *dir, const char *id,
			    const struct volume_slot *slot, struct sw_error *err)
{
	sw_automsg Pb__ContainerSpec *mounted = NULL;
	int rc = rt_mounted_read(volumes, dir, &mounted, err);

	/* Go backwards, because of two volumes at one target, the upper one has the data. */
	for (size_t i = mounted->n_mounts; rc == 0 && i-- > 0;) {
		const Pb__Mount *m = mounted->mounts[i];
		sw_autofree char *name = slot_volume_name(slot, m->target);
		sw_autofree char *path = new_name_path(dir, m->source);

		if (!rt_mounted_is_own(m, id) || rt_hidden_is_pending(volumes, m->source))
			continue;
		if (!slot->keeps_only_written ||
		    !vol_is_as_filled(volumes, m->source, sw_mono_ms() + COMPARISON_MS))
			rc = vol_rename(volumes, m->source, name, path, err);
	}
	return rc;
}
