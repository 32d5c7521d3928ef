/**
 * An entry of a VariableUse says that one service uses one variable: "SERVICE NAME". In a deploy's
 * terms, an empty one may go on to name the setting that it is in. No entry has a value.
 */
#pragma once

/** A setting is one of these two and a key, or one of the next two. */
#define SETTING_OF_VARIABLE "environment."
#define SETTING_OF_LABEL    "labels."
#define SETTING_COMMAND     "command" /* stands for the entrypoint too */
#define SETTING_IMAGE       "image"
/** An env file counts as a variable with this prefix, which is filled unless the file is missing or blank. */
#define ENV_FILE_PREFIX "env_file:"
/**
 * A variable with a default also counts under this prefix. It is empty if the default was taken, and filled if its value
 * is one that the default must not replace unasked.
 */
#define DEFAULTED_PREFIX "default:"

struct variable_use {
	char *service; /* its full name */
	char *name;
	char *setting; /* may be "" */
};

/** Any part that the entry lacks is "". */
struct variable_use variable_use_parse(const char *entry);
void variable_use_fini(struct variable_use *use);
/** `setting` may be NULL. The caller frees the result. */
char *variable_use_format(const char *service, const char *name, const char *setting);
