/**
 * Reserves some disk space for the image store. Even opening the image database or removing an
 * image needs a little free space. Releasing the reserved space lets these operations succeed on a
 * full disk.
 */
#pragma once

/** Releases the space. Call this before opening the database or removing images. */
void img_release_reserved_space(const char *store_dir);
/** Reserves the space, unless it is already reserved or the disk is nearly full. */
void img_reserve_space(const char *store_dir);
