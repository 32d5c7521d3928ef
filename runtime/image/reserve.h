/**
 * Keeps some space on the store's disk in reserve, so that the image database can still be opened,
 * and images removed, when the disk is full.
 */
#pragma once

/** Releases the space. Call this before opening the database or removing images. */
void img_reserve_release(const char *dir);
/** Reserves the space again, unless the disk is nearly full. */
void img_reserve_acquire(const char *dir);
