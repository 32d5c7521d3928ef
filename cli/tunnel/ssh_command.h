/** Prepares the value of --ssh for being saved, and then run from any directory. */
#pragma once

#include "base/buf.h"

/**
 * Returns the command with absolute paths in place of the relative ones that name existing files,
 * such as that of a key. The caller frees the result.
 */
char *ssh_command_make_absolute(const char *command);
/** Appends a space and `word`, which is quoted only if a shell needs that. */
void ssh_command_append_word(struct sw_buf *command, const char *word);
