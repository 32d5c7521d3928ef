/**
 * Room for copies. A node whose disk is full must still be able to send its volumes away, so it keeps
 * a reserve for its small records, and puts its working files in memory. These functions block.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/** An upper bound for the indexes that one update of anything on that file system needs at a time. */
uint64_t room_for_indexes(const char *dir);

/** Sets the reserve aside, unless the disk is short of room. */
void room_fill_reserve(const char *state_dir);
/**
 * If the disk is full, frees enough for a few small files, and returns true. It frees little, because
 * whatever filled the disk may take that too.
 */
bool room_draw_on_reserve(const char *state_dir);
