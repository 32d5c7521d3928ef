/**
 * Translates Docker's command names to swarmctl's.
 * Also suggests alternatives to commands that swarmctl lacks.
 */
#pragma once

/**
 * Returns the command line with the command's name translated: "swarm init" becomes "init". The
 * caller frees the result with sw_strv_free.
 */
char **synonyms_translate_command(int argc, char **argv);
/** Returns the current name of a long option. `option` and the result have no leading dashes. */
const char *synonyms_translate_option(const char *command, const char *option);
/** Returns the other names for options that only this command has. The caller frees the list. */
char **synonyms_list_options(const char *command);
/** Returns advice on what to use instead of a Docker command that swarmctl lacks, or NULL. */
const char *synonyms_advice_for_unsupported_command(int argc, char **argv);
/**
 * Like synonyms_advice_for_unsupported_command, but for an option such as "-v" or "--volume".
 * `command` is "" for a global option.
 */
const char *synonyms_advice_for_unsupported_option(const char *command, const char *option);
