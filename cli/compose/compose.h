/**
 * Turns one or more stack files into a StackSpec for the managers. Accepts the Compose v3 format,
 * and also the current Compose specification where the two don't conflict.
 *
 * Loading has several steps. First, the text is parsed into a YAML syntax tree (yaml.c). Aliases,
 * merge keys (`<<`) and variables are expanded (expand.c). Keys are checked against the schema, and
 * short forms are replaced by long ones (check.c). Included files (include.c) and extended services
 * (extends.c) are resolved, and the files are merged (merge.c). Services in inactive profiles are
 * removed (profiles.c), and the result is converted to a StackSpec (convert.c). The tree keeps the
 * position of every value until the end, so any step can report a line and column. All errors are
 * collected, sorted and shown at once.
 *
 * The loader reads only the stack files, the files they refer to (include, extends, env_file,
 * configs, secrets) and .env. All of these files may be untrusted, so their number, depth and size
 * are limited (load.h).
 */
#pragma once

#include "base/strmap.h"
#include "proto/types.pb-c.h"

#include <stdbool.h>
#include <stddef.h>

struct sw_error;

/** Like getenv. `arg` is compose_options.arg. */
typedef const char *(*compose_getenv_fn)(void *arg, const char *name);
/** Like sw_read_file: the caller frees *ret, which is NUL-terminated. */
typedef int (*compose_read_fn)(void *arg, const char *path, size_t max_bytes, char **ret,
			       size_t *ret_len, struct sw_error *err);

/** How `compose config` prints a project. For `stack config`, all of it is zero. */
struct compose_config_style {
	bool is_project;  /* add the name and the default network */
	bool is_model;    /* use Compose's own types, defaults and order */
	bool no_defaults; /* leave out the names, networks and dependencies that are implied */
	bool keeps_paths; /* leave relative paths as they are */
	bool only_images; /* leave out everything but the services' images */
	/*
	 * If set, returns an image's name with its digest, or NULL. The caller frees that. `arg` is
	 * compose_options.arg, and `context` is as in compose_result.
	 */
	char *(*pin_image)(void *arg, const char *context, const char *image);
};

struct compose_pipes { /* starts zeroed */
	struct sw_strmap contents;
};
void compose_pipes_fini(struct compose_pipes *pipes);

struct compose_options {
	/*
	 * The files to merge, in order; "-" is standard input. If there are none, Compose's default
	 * file names are tried.
	 */
	const char *const *files;
	size_t n_files;
	const char *const *env_files; /* used instead of the .env next to the first file */
	size_t n_env_files;
	const char *const *profiles; /* active profiles; defaults to $COMPOSE_PROFILES */
	size_t n_profiles;
	/* If not NULL, only these services and their dependencies are loaded. Ends with NULL. */
	char *const *services;
	bool no_dependencies;
	/*
	 * The stack's name. Defaults to $COMPOSE_PROJECT_NAME, or else to the file's `name:`, or
	 * else, with compose_rules, to the name of the project's directory.
	 */
	const char *name;
	const char *name_hint; /* how the user can give `name`, if not on a command line */
	/*
	 * The base for relative paths; must be absolute. Defaults to the directory of the first
	 * file, or to the current directory for standard input.
	 */
	const char *working_dir;
	const char *project_dir;  /* --project-directory */
	compose_getenv_fn getenv; /* if NULL, the process's environment is used */
	compose_read_fn read;     /* if NULL, files are read from disk or stdin */
	void *arg;                /* passed to `getenv` and `read` */
	/* If set, this keeps what was read from pipes, so that the files can be loaded again. */
	struct compose_pipes *pipes;
	bool is_silent;        /* for load_project_files: print no diagnostics */
	bool no_interpolation; /* leave variables unexpanded */
	bool build_images;     /* --build: parse the `build:` sections in full */
	/* Follow Compose in everything, whatever the file's `version`: for `up` and --rules. */
	bool compose_rules;
	bool compare_rules; /* warn if compose_rules would change the meaning of the files */
	/* Do not create a StackSpec, and do not read the data of configs and secrets. */
	bool skip_stack_spec;
	bool check_as_deploy; /* despite skip_stack_spec, report all that a deploy would */
	bool skip_env_files;  /* do not read the services' `env_file` and `label_file` */
	bool starts_nothing;  /* so the spec needs no secrets or configs */
	bool skip_build_secrets;
	bool all_profiles;
	bool all_resources; /* keep the networks and volumes that no service uses */
	bool compatibility; /* name containers as Compose 1 did */
	/* The value of $SWARM_PREVIEW, such as "pr-12", or NULL. */
	const char *preview_name;
	/* If set, the files are rewritten for this preview, whose stack must be `name`. */
	const Pb__PreviewOpenReply *preview;
	struct compose_config_style style;
	/* The format of the merged file (compose_result.config) that `stack config` prints. */
	enum { COMPOSE_NO_CONFIG, COMPOSE_YAML, COMPOSE_JSON } config_format;
};

struct compose_build { /* a service's `build:` */
	char *service; /* full name: <stack>_<service> */
	char *image;   /* the service's `image`, or else <stack>-<service> */
	char *context; /* an absolute path or a URL */
	char *dockerfile, *dockerfile_inline, *target, *network; /* empty if not specified */
	char **args, **labels;                                   /* NAME=value */
	char **tags;                                             /* additional names */
	char **contexts;          /* NAME=DIR, NAME=GIT-URL or NAME=docker-image://IMAGE */
	char **ssh;               /* ID or ID=PATH */
	char *platform;           /* empty if not specified */
	Pb__SecretSpec **secrets; /* each is named by its ID in the Dockerfile */
	size_t n_secrets;
	uint64_t memory; /* the limit for each step, in bytes; 0 = none */
	bool is_whole;   /* see compose_result.builds */
	bool no_cache, pull;
	bool has_extra_args; /* some of `args` are from the command line */
	bool always;         /* `pull_policy: build` */
	bool may_pull;       /* a registry's image of this name will do */
};
void compose_build_fini(struct compose_build *b);

struct compose_object_position { /* where a service, network, volume, secret or config is defined */
	char *kind_and_name;     /* as named in error messages, e.g. "service shop_web" */
	char *position;          /* e.g. "stack.yml:12:3: services.web" */
};

struct compose_result {
	char *name;         /* of the stack */
	char *context;      /* from x-context, or NULL */
	bool knows_project; /* `context` and $COMPOSE_PROJECT_NAME hold, even if there are errors */
	char **omitted_services;     /* full names of the inactive or unselected services */
	char **own_volumes;          /* full names of the declared volumes that are not external */
	char **volume_names;         /* KEY=FULL_NAME for each declared volume */
	char **network_names;        /* likewise for the networks, */
	char **secret_names;         /* the secrets, */
	char **config_names;         /* and the configs */
	char **container_names;      /* KEY=NAME for each service that has a `container_name` */
	Pb__ImageLine **image_lines; /* of the services whose `image` has a variable */
	size_t n_image_lines;
	Pb__VariableUse *variable_uses; /* of the selected services; NULL if they use none */
	char **active_volumes;   /* those of them that a service of an active profile mounts */
	char **inactive_volumes; /* those of them that any other service mounts */
	char **service_volumes;  /* KEY=FULL_NAME for each of them that the service KEY mounts */
	bool has_active_profile; /* by --profile or COMPOSE_PROFILES */
	char **profiles;         /* those that any service names */
	char **unattached_keys;  /* of the services that have `attach: false` */
	char **services_without_restart; /* full names of those that got our default policy */
	Pb__StackSpec *spec;             /* NULL after any error, or if skip_stack_spec is set */
	char *config;      /* the merged file, if requested; NULL when there is any error */
	char *diagnostics; /* the formatted errors and warnings; never NULL */
	size_t n_errors, n_warnings;
	bool has_no_files; /* none was named, and none was found */
	/* Unless options.build_images is set, only `service`, `image` and where the Dockerfile is are filled in. */
	struct compose_build *builds;
	size_t n_builds;
	struct compose_object_position *object_positions; /* one for each object in the spec */
	size_t n_object_positions;
	char *config_files; /* the files' absolute paths, with commas between them */
	char *project_dir;
	bool is_named_after_directory;
	bool is_preview;
	char *overridden_name; /* the files' `name:`, if COMPOSE_PROJECT_NAME has chosen another */
	/* Under Compose's rules: has `services`, with the inactive and unselected ones. */
	Pb__ProjectIdentity *outline;
	char **project_paths; /* the bind sources that are relative to the project, made absolute */
	/* NAME=VALUE for what the project adds to the shell's variables; set even after an error. */
	char **variables;
	char **env_files; /* the absolute paths of .env and the like, and of services' env files */
	/* The full names of the services whose pull_policy asks for newer images. */
	char **refreshed_services;
	/* Under Compose's rules: as in DeployIntent. */
	char **named_networks;
	/* Under Compose's rules: KEY=HASH of each selected service's settings. */
	char **hashes;
	char **untraced_hashes; /* likewise, for DeployIntent.untraced_hashes */
};

/**
 * Returns 0, or SW_EINVAL if there are errors. In both cases, the caller must free `ret` with
 * compose_result_fini.
 */
int compose_load(const struct compose_options *options, struct compose_result *ret);
void compose_result_fini(struct compose_result *r);
/** Fails with SW_EINVAL, and a message that counts the errors in `r`. */
int compose_fail(const struct compose_result *r, struct sw_error *err);
/**
 * Returns the variables of the project's env files, as in compose_result, and loads nothing else.
 * Errors and pipes are left to compose_load. The caller frees the result.
 */
char **compose_peek_variables(const struct compose_options *options);
/** Returns the value of the first NAME=VALUE in `pairs` that has this name, or NULL. */
const char *compose_find_value(char *const *pairs, const char *name);
/** Looks a name up in compose_result.variables, and then in the shell's variables. */
const char *compose_get_variable(char *const *variables, const char *name);
/** The files that are loaded without being named: the first that exists of each list. Both end with NULL. */
extern const char *const compose_default_names[], *const compose_override_names[];
/** Whether Compose takes a variable's value, which may be NULL, for a yes. */
bool compose_value_is_on(const char *value);
/** Under Compose's rules: whether the files define the service, in any profile. */
bool compose_has_service(const struct compose_result *files, const char *key);
/** The index of this key's hash among a service's aspects. The hash is 0 if the key is not set. */
enum { ASPECT_CONTAINER_NAME = 4 };
/** Returns a service for an outline, without aspects. `image` may be NULL. The caller frees it. */
Pb__ProjectService *compose_outline_service(const char *stack, const char *key, const char *image);
/**
 * Finds the object that a manager's error message is about. The message must begin with the
 * object's kind and name. Returns the position of the object's definition, or NULL if the stack has
 * no such object.
 */
const char *compose_position_for_error(const struct compose_result *r, const char *message);
