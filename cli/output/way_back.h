/** What a deploy says about the entry that it has made (docs/protocols/history.md). */
#pragma once

#include "cli/client/waiting.h"

/** Names the entry, and the backup in it. */
void way_back_print_entry(const struct reporter *out, const Pb__DataChange *e);
/** For a command that has failed: if its deploy was backed up first, says how to take it back. */
void way_back_print_choices(const struct waiting *waiting);
