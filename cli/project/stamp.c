#include "cli/project/stamp.h"

#include "base/str.h"

#include <fts.h>
#include <sys/stat.h>

enum { ENTRIES_MAX = 4096 };

uint64_t stamp_of_path(const char *path)
{
	FTS *walk = fts_open((char *[]){(char *)path, NULL},
			     FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
	const FTSENT *entry;
	uint64_t stamp = 0;

	if (walk == NULL)
		return 0;
	for (size_t i = 0; i < ENTRIES_MAX && (entry = fts_read(walk)) != NULL; i++) {
		if (entry->fts_info != FTS_F)
			continue;
		const uint64_t facts[] = {sw_hash_str(entry->fts_name),
					  (uint64_t)entry->fts_statp->st_size,
					  (uint64_t)entry->fts_statp->st_mtime};

		stamp += sw_hash(facts, sizeof facts); /* a sum, because the order is not fixed */
	}
	fts_close(walk);
	return stamp;
}
