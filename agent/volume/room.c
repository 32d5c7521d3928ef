#include "agent/volume/room.h"

#include "base/dir.h"
#include "base/disk_space.h"
#include "base/mem.h"

#include <fcntl.h>
#include <sys/stat.h>

enum { RESERVE_BYTES = 4 << 20, PORTION_BYTES = 64 << 10 };

/* There are three: that of the last update, and the old and the new one of a round. */
uint64_t room_for_indexes(const char *dir)
{
	enum { DATA_BYTES_PER_BYTE = 512, BYTES_PER_FILE = 128 };
	struct sw_disk_space fs;

	if (!sw_disk_space_in(dir, &fs))
		return 0;
	return 3 * (fs.used_bytes / DATA_BYTES_PER_BYTE +
		    (fs.total_inodes - fs.free_inodes) * BYTES_PER_FILE);
}

static int open_reserve(const char *state_dir, int flags)
{
	sw_autofree char *path = sw_asprintf("%s/volume-reserve", state_dir);

	return open(path, O_WRONLY | O_CLOEXEC | flags, 0600);
}

void room_fill_reserve(const char *state_dir)
{
	sw_autoclose int fd =
		sw_disk_room_in(state_dir) > RESERVE_BYTES ? open_reserve(state_dir, O_CREAT) : -1;
	struct stat st;

	if (fd >= 0 && fstat(fd, &st) == 0 && st.st_size < RESERVE_BYTES)
		(void)!posix_fallocate(fd, 0, RESERVE_BYTES);
}

bool room_draw_on_reserve(const char *state_dir)
{
	sw_autoclose int fd = sw_disk_room_in(state_dir) == 0 ? open_reserve(state_dir, 0) : -1;
	struct stat st;

	/* On ext4, freed blocks can be used only once the journal has them. */
	return fd >= 0 && fstat(fd, &st) == 0 && st.st_size >= PORTION_BYTES &&
	       ftruncate(fd, st.st_size - PORTION_BYTES) == 0 && fsync(fd) == 0;
}
