#include "agent/volume/standby/half_strays.h"

#include "base/dir.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/msg.h"
#include "proto/record.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

enum { RECORD_MAX_BYTES = 1 << 20 };

/* Unlike sw_path_is_absent, this counts a link that leads nowhere as present. */
static bool is_known_to_lack(const char *dir, const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct stat st;

	return lstat(path, &st) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

Pb__SyncRecord *half_read_record(const char *disks_dir, const char *entry)
{
	sw_autofree char *path = sw_asprintf("%s/%s/record", disks_dir, entry);
	sw_automsg Pb__SyncRecord *r = NULL;

	/* half_report_strays tells of a record that can't be used, and its disk is kept. */
	if (record_read_message(path, RECORD_MAX_BYTES, &pb__sync_record__descriptor, &r, NULL) !=
	    0)
		return NULL;
	return sw_streq(sw_id_format(r->disk_id).text, entry) ? take_ptr(&r) : NULL;
}

int half_set_aside(const char *dir, struct sw_error *err)
{
	sw_autofree char *kept =
		sw_asprintf("%s.kept-%s", dir, sw_id_format(sw_rand_new_seed()).text);

	return sw_rename(dir, kept, err) ?: sw_mkdir_p_durable(dir, 0700, err);
}

int half_clear_dir(const char *dir, struct sw_error *err)
{
	return is_known_to_lack(dir, "record") ? sw_remove_tree(dir, err)
					       : half_set_aside(dir, err);
}

void half_report_strays(const char *disks_dir)
{
	sw_autostrv char **entries = NULL;
	sw_autofree char *detail = NULL;

	sw_list_dir(AT_FDCWD, disks_dir, SIZE_MAX, &entries);
	for (char **entry = entries; detail == NULL && *entry != NULL; entry++) {
		sw_autofree char *dir = sw_asprintf("%s/%s", disks_dir, *entry);
		sw_automsg Pb__SyncRecord *r = NULL;

		/* In this order, a half that is just being made or deleted is not taken for a stray. */
		if (is_known_to_lack(dir, "record"))
			continue;
		r = half_read_record(disks_dir, *entry);
		if (r == NULL && !is_known_to_lack(dir, "data"))
			detail = sw_asprintf("%s/data is an ext4 image that may have writes which "
					     "no other node has: save what you need from a copy of "
					     "it, and then delete the directory",
					     dir);
	}
	sw_trouble_set("keeps a synchronous disk that it can't read", detail);
}
