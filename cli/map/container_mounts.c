/* Builds the mounts in a container's JSON. */
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/map/container_parts.h"
#include "proto/container/compose_container.h"
#include "proto/enum_names.h"

static const Pb__Mount *find_mount(Pb__Mount *const *mounts, size_t n, const char *target)
{
	for (size_t i = 0; i < n; i++)
		if (sw_path_equal(mounts[i]->target, target))
			return mounts[i];
	return NULL;
}

static json_t *mount_json(const Pb__Container *c, const Pb__Mount *m)
{
	static const char *const type_names[] = {"bind", "volume", "tmpfs", "image", NULL};
	bool is_volume = m->type == PB__MOUNT_TYPE__MOUNT_VOLUME;
	sw_autofree char *target = sw_path_clean(m->target);
	sw_autofree char *data_dir = *c->volumes_dir != 0 && *m->source != 0
					     ? sw_asprintf("%s/%s/_data", c->volumes_dir, m->source)
					     : sw_strdup("");

	return json_pack("{ssss*ssssss*sssbss}", "Type", docker_enum_name(type_names, m->type),
			 "Name", is_volume ? m->source : NULL, "Source",
			 is_volume        ? data_dir
			 : *m->image != 0 ? m->image
					  : m->source,
			 "Destination", target, "Driver", is_volume ? "local" : NULL, "Mode", "",
			 "RW", !m->read_only, "Propagation",
			 *m->propagation == 0 && m->type == PB__MOUNT_TYPE__MOUNT_BIND
				 ? "rprivate"
				 : m->propagation);
}

/* The node's list of volumes has the real names, and includes the image's volumes. */
static json_t *mounts_json(const Pb__Container *c)
{
	const Pb__ContainerSpec *spec = c->revision->task->container;
	json_t *list = json_array();

	for (size_t i = 0; i < spec->n_mounts; i++) {
		const Pb__Mount *m = spec->mounts[i],
				*volume = find_mount(c->volumes, c->n_volumes, m->target);

		json_array_append_new(list, mount_json(c, volume ?: m));
	}
	for (size_t i = 0; i < c->n_volumes; i++)
		if (find_mount(spec->mounts, spec->n_mounts, c->volumes[i]->target) == NULL)
			json_array_append_new(list, mount_json(c, c->volumes[i]));
	return list;
}

/* Whether Compose would ask Docker for this mount in the form SOURCE:TARGET:MODE. */
static bool has_short_form(const Pb__Mount *m)
{
	if (*m->subpath != 0 || *m->source == 0)
		return false;
	if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME)
		return !m->no_copy;
	bool has_options = *m->propagation != 0 || *m->recursive != 0;

	return m->type == PB__MOUNT_TYPE__MOUNT_BIND && m->create_host_path && !has_options;
}

/* The spec does not say which of Compose's keys a tmpfs came from. Most come from `tmpfs`. */
static bool is_plain_tmpfs(const Pb__Mount *m)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_TMPFS && m->tmpfs_size == 0 && m->tmpfs_mode == 0 &&
	       m->n_tmpfs_options == 0 && !m->read_only;
}

static json_t *short_form_json(const Pb__Mount *m, const json_t *shown)
{
	bool is_volume = m->type == PB__MOUNT_TYPE__MOUNT_VOLUME;

	return json_sprintf("%s:%s:%s", json_text_at_path(shown, is_volume ? "Name" : "Source"),
			    json_text_at_path(shown, "Destination"), m->read_only ? "ro" : "rw");
}

/* Moves mounts from HostConfig.Mounts to where Compose has them. Docker refuses a target in both. */
static void write_request_of_project(json_t *j, const Pb__ContainerSpec *spec)
{
	json_t *host_config = json_object_get(j, "HostConfig");
	json_t *requested = json_object_get(host_config, "Mounts");
	sw_autojson json_t *binds = json_array(), *tmpfs = json_object();

	for (size_t i = spec->n_mounts; i-- > 0;) {
		const json_t *shown = json_array_get(json_object_get(j, "Mounts"), i);
		const Pb__Mount *m = spec->mounts[i];

		if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source == 0)
			json_object_update_missing_new(json_array_get(requested, i),
						       json_pack("{s{}}", "VolumeOptions"));
		if (has_short_form(m))
			json_array_insert_new(binds, 0, short_form_json(m, shown));
		else if (is_plain_tmpfs(m))
			json_object_set_new(tmpfs, m->target, json_string(""));
		else
			continue;
		json_array_remove(requested, i);
	}
	if (json_array_size(binds) > 0)
		json_object_set(host_config, "Binds", binds);
	if (json_object_size(tmpfs) > 0)
		json_object_set(host_config, "Tmpfs", tmpfs);
	if (json_array_size(requested) == 0)
		json_object_del(host_config, "Mounts");
}

static bool is_in_tmpfs_map(const json_t *host_config, const char *target)
{
	const char *path;
	json_t *options;

	json_object_foreach (json_object_get(host_config, "Tmpfs"), path, options)
		if (sw_path_equal(path, target))
			return true;
	return false;
}

/* Docker repeats the options of the short form. Without any, a volume that was asked for has "z". */
static void write_mode(json_t *mount, const json_t *host_config)
{
	const json_t *binds = json_object_get(host_config, "Binds"),
		     *requested = json_object_get(host_config, "Mounts");
	const char *target = json_text_at_path(mount, "Destination");
	const char *usual = sw_streq(json_text_at_path(mount, "Type"), "volume") ? "z" : "";

	for (size_t i = 0; i < json_array_size(requested); i++)
		if (sw_path_equal(json_text_at_path(json_array_get(requested, i), "Target"),
				  target))
			set_json_text_at_path(mount, "Mode", usual);
	for (size_t i = 0; i < json_array_size(binds); i++) {
		sw_autostrv char **parts =
			sw_strv_split(json_string_value(json_array_get(binds, i)) ?: "", ':');

		if (sw_strv_len(parts) >= 2 && sw_path_equal(parts[1], target))
			set_json_text_at_path(mount, "Mode", parts[2] ?: usual);
	}
}

void write_container_mounts(json_t *j, const Pb__Container *c)
{
	const json_t *host_config = json_object_get(j, "HostConfig");
	json_t *mounts = mounts_json(c);

	json_object_set_new(j, "Mounts", mounts);
	if (is_compose_container(c->assignment))
		write_request_of_project(j, c->revision->task->container);
	for (size_t i = json_array_size(mounts); i-- > 0;) {
		json_t *mount = json_array_get(mounts, i);

		if (is_in_tmpfs_map(host_config, json_text_at_path(mount, "Destination")))
			json_array_remove(mounts, i);
		else
			write_mode(mount, host_config);
	}
}
