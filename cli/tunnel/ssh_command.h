/** Prepares the value of --ssh for being saved, and then run from any directory. */
#pragma once

/**
 * Returns the command with absolute paths in place of the relative ones that name existing files,
 * such as that of a key. The caller frees the result.
 */
char *ssh_command_make_absolute(const char *command);
