/**
 * Reserves some disk space for the image store. When the disk is full, releasing this space makes
 * it possible to open the image database and to remove images.
 */
#pragma once

/** Releases the space. Call this before opening the database or removing images. */
void img_release_reserved_space(const char *store_dir);
/** Reserves the space, unless it is already reserved or the disk is nearly full. */
void img_reserve_space(const char *store_dir);
