/*
 * Where a source keeps the index of each mirror's last update: on disk or, if that is short of room, in
 * memory. An index that is lost costs only time, since the receiver can make another.
 */
#include "agent/volume/internal.h"
#include "agent/volume/room.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/str.h"

#include <dirent.h>
#include <fcntl.h>

char *indexes_dir(const struct duties *d, uint64_t group_id, bool is_in_memory)
{
	if (!is_in_memory)
		return copies_group_path(&d->copies, group_id, "");
	return sw_asprintf("%s/volume-groups/%s/", d->env.run_dir, sw_id_format(group_id).text);
}

bool indexes_need_memory(const struct duties *d)
{
	uint64_t on_disk = sw_disk_room_in(d->env.state_dir);

	return on_disk < room_for_indexes(vol_store_dir(d->copies.volumes)) &&
	       on_disk < sw_disk_room_in(d->env.run_dir);
}

char *indexes_name(uint64_t peer_id, const Pb__GroupMember *m, uint64_t update_id)
{
	return sw_asprintf("index-%s-%s-%s", sw_id_format(peer_id).text,
			   sw_id_format(m->lineage).text,
			   update_id != 0 ? sw_id_format(update_id).text : "");
}

/* Calls `visit` for each of the group's indexes, wherever it is. */
static void for_each_index(const struct duties *d, uint64_t group_id,
			   void (*visit)(void *arg, int dir_fd, const char *name), void *arg)
{
	for (int is_in_memory = 0; is_in_memory <= 1; is_in_memory++) {
		sw_autofree char *path = indexes_dir(d, group_id, is_in_memory);
		DIR *dir = opendir(path);

		if (dir == NULL)
			continue;
		for (const struct dirent *e; (e = readdir(dir)) != NULL;)
			if (sw_skip_prefix(e->d_name, "index-") != NULL)
				visit(arg, dirfd(dir), e->d_name);
		closedir(dir);
	}
}

struct search {
	const char *prefix, *name;
	int fd;
};

static void open_or_delete(void *arg, int dir_fd, const char *name)
{
	struct search *s = arg;

	if (s->fd < 0 && sw_streq(name, s->name))
		s->fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
	else if (sw_skip_prefix(name, s->prefix) != NULL)
		(void)unlinkat(dir_fd, name, 0);
}

int indexes_open_base(const struct duties *d, uint64_t group_id, uint64_t peer_id,
		      const Pb__GroupMember *m, uint64_t base)
{
	sw_autofree char *prefix = indexes_name(peer_id, m, 0),
			 *name = indexes_name(peer_id, m, base);
	struct search s = {prefix, name, -1};

	for_each_index(d, group_id, open_or_delete, &s);
	return s.fd;
}

static void delete_if_unneeded(void *arg, int dir_fd, const char *name)
{
	const struct job *job = arg;
	const Pb__VolumeGroup *g = job->duty->group;
	const char *rest = name + strlen("index-");
	sw_autofree char *text = sw_strndup(rest, strcspn(rest, "-"));
	uint64_t node_id = 0;
	bool is_for_peer = job->kind != JOB_ABANDON && sw_id_parse(text, &node_id) &&
			   group_involves_node(g, node_id);
	/* A restore's last update goes on from those that were sent during the unpacking. */
	bool serves_peer = is_for_peer && (g->primary_id == job->node_id ||
					   group_sender_for(g, node_id) == job->node_id);

	if (!serves_peer)
		(void)unlinkat(dir_fd, name, 0);
}

void indexes_remove_unneeded(const struct job *job)
{
	for_each_index(job->duties, job->duty->group->id, delete_if_unneeded, (void *)job);
}
