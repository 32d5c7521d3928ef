/** Preallocated files, and the loop devices that make disks of them. These functions block. */
#pragma once

#include "base/error.h"

#include <stdint.h>

/** Creates or enlarges the file, durably, so that writing its first `n_bytes` can't run out of room. */
int loop_file_allocate(const char *path, uint64_t n_bytes, struct sw_error *err) SW_MUST_CHECK;
/** Makes durable all that a loop device has written to the file. */
int loop_file_flush(const char *path, struct sw_error *err) SW_MUST_CHECK;

/** Returns "/dev/loopNUMBER". The caller frees it. */
char *loop_device_path(unsigned number);
/**
 * Puts the file behind the device, for as long as *ret_fd or anything else has that open. Fails if the
 * device is in use, so a file that always gets the same number is never attached twice.
 */
int loop_device_attach(unsigned number, const char *path, int *ret_fd,
		       struct sw_error *err) SW_MUST_CHECK;
/** Call this after the file has grown. */
int loop_device_refresh(unsigned number, struct sw_error *err) SW_MUST_CHECK;
/** Removes the device unless it is in use, so that no other program is handed its number. */
void loop_device_remove(unsigned number);
