/**
 * Translates Docker's command names to swarmctl's, and suggests alternatives to commands that
 * swarmctl lacks.
 */
#pragma once

/**
 * Returns the command line with the command's name translated: "swarm init" becomes "init". The
 * caller frees the result with sw_strv_free.
 */
char **synonyms_apply(int argc, char **argv);
/** Returns advice on what to use instead of a Docker command that swarmctl lacks, or NULL. */
const char *synonyms_command_advice(int argc, char **argv);
/**
 * Like synonyms_command_advice, but for an option such as "-v" or "--volume". `command` is "" for a
 * global option.
 */
const char *synonyms_option_advice(const char *command, const char *option);
