/**
 * The work of the disk's self-check: a small synced write to each file system that holds a part of
 * the node's state. The two functions below fit struct sw_check_kind.
 */
#pragma once

#include "base/loop.h"
#include "base/self_check.h"

struct disk_writes;

/** The result is never freed. */
struct disk_writes *disk_writes_new(uv_loop_t *loop, const char *state_dir);
void disk_writes_begin(void *part, struct sw_check *c);
/** Whether the disk has finished other writes since the last call, and so is only slow. */
bool disk_writes_are_advancing(void *part);
