/**
 * Says whether a file system gives a file a new ctime for every change, as a scan needs in order to
 * skip the file (see settle in scan.c). Otherwise each scan reads every file.
 */
#pragma once

#include <stdbool.h>

/** True for the file systems on which Swarm's tests run. */
bool file_times_are_known_good(int dir_fd);
/** True for other local file systems with a disk, which may be trusted once they have passed a trial. */
bool file_times_deserve_trial(int dir_fd);
/**
 * Stores to a flushed page of a mapped file, which is the kind of write that is easiest to miss, and
 * looks at the file's ctime. The file has no name. Takes some tens of milliseconds.
 */
bool file_times_pass_trial(int dir_fd);
