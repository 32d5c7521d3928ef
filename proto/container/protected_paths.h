/** The paths in /proc and /sys that a container can't read, or can't write to. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

extern const char *const masked_paths[12], *const read_only_paths[5];

bool container_has_protected_paths(const Pb__ContainerSpec *c);
