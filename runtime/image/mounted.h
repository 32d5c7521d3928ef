/** Asks the kernel which layers are in use, for when the store's index can't tell. */
#pragma once

#include "base/error.h"
#include "base/strmap.h"

/**
 * Adds to `names` the directories in `layers_dir` that are part of an overlay in any process's mount
 * namespace. This blocks, and its cost grows with the number of processes.
 */
int img_list_mounted_layers(const char *layers_dir, struct sw_strmap *names,
			    struct sw_error *err) SW_MUST_CHECK;
