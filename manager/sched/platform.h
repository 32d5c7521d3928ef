/**
 * Decides which nodes' platforms suit a task. The platforms that the spec asks for come first. If
 * it asks for none, those of its image apply.
 */
#pragma once

#include "base/buf.h"
#include "proto/types.pb-c.h"

/** `name` is like "linux/arm64/v8" or "arm64". The variant is ignored. */
bool platform_name_matches(const char *name, const Pb__Platform *actual);
bool platform_suits_task(const Pb__TaskSpec *spec, const Pb__Platform *actual);
/** If the image's platforms apply, appends `separator`, those platforms, and advice. */
void platform_describe_image(const Pb__TaskSpec *spec, const char *separator, struct sw_buf *b);
