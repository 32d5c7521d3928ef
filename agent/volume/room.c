#include "agent/volume/room.h"

#include "agent/volume/copies.h"
#include "base/mem.h"

#include <fcntl.h>

uint64_t room_in(const char *dir)
{
	sw_autoclose int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	return copies_room(fd);
}
