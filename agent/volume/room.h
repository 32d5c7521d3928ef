/** How much room a disk has for copies. These functions block. */
#pragma once

#include <stdint.h>

/** Like copies_room, for the file system of a directory. */
uint64_t room_in(const char *dir);
