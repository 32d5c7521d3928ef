/** Asks the user for a backup's passphrase, or reads it from a file. */
#pragma once

#include "cli/client/cli.h"

/**
 * Reads the first line of the file given with --passphrase-file, or prompts for the passphrase
 * (twice if `confirm` is true).
 */
int passphrase_read(struct cli *cli, bool confirm, char **ret, struct sw_error *err) SW_MUST_CHECK;
/** Wipes the passphrase from memory, and frees it. */
void passphrase_free(char *passphrase);
