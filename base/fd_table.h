/** Gives a thread its own file descriptor table. */
#pragma once

/**
 * Gives the calling thread a private copy of the descriptor table, and blocks signals in that
 * thread. Any threads that it starts inherit both changes. On failure, returns -1 and sets errno.
 *
 * Signals must be blocked because libuv's signal handler notifies the event loop through a pipe. If
 * the handler ran on a thread that had closed that pipe, the signal would be lost.
 */
int sw_unshare_fd_table(void);
