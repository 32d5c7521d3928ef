/* Answers the part of a Volumes call that asks what else fills this node's disk. */
#include "agent/call/call.h"

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/volume/measuring.h"

#include <fcntl.h>
#include <sys/stat.h>

enum { MEASURE_MS = 6000, PATHS_MAX = 4 };

/* The paths are in the state directory, or for a container in its own. */
static const struct {
	Pb__DiskItemKind kind;
	bool is_of_container;
	const char *paths[PATHS_MAX];
} parts[] = {
	{PB__DISK_ITEM_KIND__DISK_CONTAINER, true, {"upper"}},
	{PB__DISK_ITEM_KIND__DISK_LOG, true, {"log"}},
	{PB__DISK_ITEM_KIND__DISK_REMOVED_LOGS, false, {"logs"}},
	{PB__DISK_ITEM_KIND__DISK_SENT_FILES, false, {"projects/.blobs.db"}},
	{PB__DISK_ITEM_KIND__DISK_STANDBYS, false, {"volumes/.mirrors", "projects/.mirrors"}},
	{PB__DISK_ITEM_KIND__DISK_OTHER, false, {"manager", "http-log", "history.db", "restic"}},
	{PB__DISK_ITEM_KIND__DISK_IMAGES, false, {"images"}},
};

static Pb__DiskItem *add_item(Pb__DiskContents *disk, Pb__DiskItemKind kind)
{
	Pb__DiskItem *item = msg_new(&pb__disk_item__descriptor);

	item->kind = kind;
	msg_add(&disk->items, &disk->n_items, item);
	return item;
}

static void add_container(const Pb__TaskAssignment *a, const struct rt_container *c, void *disk)
{
	for (size_t i = 0; i < SW_COUNT(parts); i++) {
		if (!parts[i].is_of_container)
			continue;
		Pb__DiskItem *item = add_item(disk, parts[i].kind);

		item->name = task_display_name(a);
		item->task_id = a->task->id;
		item->service_id = a->task->service_id;
		item->is_running = rt_state_of(c) == RT_RUNNING;
	}
}

Pb__DiskContents *disk_contents_list(const struct call_env *env)
{
	Pb__DiskContents *disk = msg_new(&pb__disk_contents__descriptor);

	tasks_for_each_container(env->tasks, add_container, disk);
	for (size_t i = 0; i < SW_COUNT(parts); i++)
		if (!parts[i].is_of_container)
			add_item(disk, parts[i].kind);
	return disk;
}

static void measure_path(const char *path, uint64_t deadline_ms, struct sw_tree_usage *usage)
{
	struct stat st;

	if (stat(path, &st) == 0 && S_ISREG(st.st_mode))
		usage->n_bytes += (uint64_t)st.st_blocks * 512;
	else
		sw_measure_tree(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), deadline_ms, usage);
}

static void measure_item(const struct call_env *env, Pb__DiskItem *item, uint64_t deadline_ms)
{
	sw_autofree char *dir = item->task_id != 0
					? sw_asprintf("%s/containers/containers/%s", env->state_dir,
						      sw_id_format(item->task_id).text)
					: sw_strdup(env->state_dir);
	struct sw_tree_usage usage = {0};

	for (size_t i = 0; i < SW_COUNT(parts); i++)
		for (size_t k = 0;
		     parts[i].kind == item->kind && k < PATHS_MAX && parts[i].paths[k] != NULL;
		     k++) {
			sw_autofree char *path = sw_asprintf("%s/%s", dir, parts[i].paths[k]);

			measure_path(path, deadline_ms, &usage);
		}
	item->n_bytes = usage.n_bytes;
	item->is_partly_measured = usage.is_partial;
}

void disk_contents_measure(const struct call_env *env, Pb__DiskContents *disk)
{
	uint64_t end_ms = sw_mono_ms() + MEASURE_MS;
	struct sw_disk_space space;

	if (sw_disk_space_in(env->state_dir, &space)) {
		disk->used_bytes = space.used_bytes;
		disk->free_bytes = space.free_bytes;
	}
	for (size_t i = 0; i < disk->n_items; i++)
		measure_item(env, disk->items[i], vol_share_time(end_ms, disk->n_items - i));
}
