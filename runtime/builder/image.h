/**
 * The state of a Dockerfile stage: the configuration and layers of the image built so far, and the
 * variables in scope. A layer is identified by its diff ID, the digest of its uncompressed archive.
 * These functions do no I/O.
 */
#pragma once

#include "runtime/builder/front/platform.h"
#include "runtime/builder/front/program.h"

#include <jansson.h>

struct bld_image {
	json_t *oci_config; /* the image's OCI configuration document */
	char **layers;      /* diff IDs, base layer first; NULL-terminated, or NULL if empty */
	char **arg_vars;    /* the ARGs in scope, as NAME=value */
	char **unset_vars;  /* names of variables that are used but not set */
};

/**
 * Initializes `image` from the OCI configuration document `config`. If `config` is NULL, creates an
 * empty image for the architecture `arch`.
 */
int bld_image_init(struct bld_image *image, const char *config, size_t config_len, const char *arch,
		   struct sw_error *err) SW_MUST_CHECK;
/** Begins a stage that is based on `from`. */
void bld_image_clone(struct bld_image *to, const struct bld_image *from);
void bld_image_fini(struct bld_image *image);
void bld_image_set_platform(struct bld_image *image, const struct bld_platform *platform);

/** Returns the document's "config" object, which holds the settings for running the image. */
json_t *bld_image_get_run_config(const struct bld_image *image);
/** Returns a string field of the "config" object, or "" if the field is missing. */
const char *bld_image_get_run_config_string(const struct bld_image *image, const char *key);
/**
 * Looks up a variable that ENV or ARG has set; as in BuildKit, the later one wins.
 * If the variable is unset, adds
 * its name to `unset_vars` and returns NULL. This function is the callback for variable expansion;
 * `ctx` must point to a struct bld_image.
 */
const char *bld_image_get_var(void *ctx, const char *name);
/** Accessors for a NULL-terminated list of NAME=value strings. */
void bld_env_set(char ***list, const char *name, const char *value);
const char *bld_env_get(char *const *list, const char *name);
/**
 * Returns the environment for a RUN instruction: the image's variables plus the ARGs in scope. The
 * caller frees the result.
 */
char **bld_image_env(const struct bld_image *image);
/** Returns the shell set by SHELL, or the default shell; the caller frees the result. */
char **bld_image_shell(const struct bld_image *image);
/** Returns the working directory, or "/" if none is set. */
const char *bld_image_workdir(const struct bld_image *image);

/**
 * Records an instruction in the image's history and appends the instruction's layer. `diff_id` is
 * NULL if the instruction did not change any files.
 */
void bld_image_record_step(struct bld_image *image, const char *created_by, const char *created_at,
			   const char *diff_id);
/**
 * Applies an instruction that changes only the configuration, such as ENV, and stores 0 or an error
 * code in `*ret_rc`. Returns false, without doing anything, for any other kind of instruction.
 * `escape` is the Dockerfile's escape character, and `created_at` is the timestamp of the history
 * entry.
 */
bool bld_image_try_apply_instr(struct bld_image *image, const struct bld_instr *instr, char escape,
			       const char *created_at, int *ret_rc, struct sw_error *err);
/** Removes and returns the image's ONBUILD triggers; the caller frees the result. */
char **bld_image_take_onbuild_triggers(struct bld_image *image);
/** Serializes the document deterministically; the caller frees the result. */
char *bld_image_to_json(const struct bld_image *image);
