/**
 * A step executes one instruction of a Dockerfile. If the instruction may change files, the step
 * first builds a cache key from everything that affects the result. It then calls step_add_layer,
 * which takes the layer from the cache or builds it.
 */
#pragma once

#include "base/buf.h"
#include "runtime/builder/image.h"
#include "runtime/builder/root.h"
#include "runtime/builder/solve.h"

struct build;
struct stage;

/** Part of every cache key. Raise it when an instruction comes to give another result. */
#define STEP_RULES_VERSION "2"

enum { STEP_CACHE_KEY_INPUT_MAX_BYTES = 64 << 20 };

struct step {
	struct build *build;
	struct stage *stage;
	struct bld_image *image; /* the stage's image so far, which the step updates */
	const struct bld_instr *instr;
	char escape;     /* the Dockerfile's escape character */
	unsigned number; /* identifies the step in progress events */
	char *name;      /* for the progress display, such as "[build 2/5] RUN make" */
	struct sw_buf cache_key_input; /* the text that is hashed to form the cache key */
	struct sw_error *err;
};

/** These two functions add a named value (a string or a list) to the cache key. */
void step_cache_key_add(struct step *s, const char *name, const char *value);
void step_cache_key_add_list(struct step *s, const char *name, char *const *list);
/** Expands the stage's variables in `text`, which is one word. The caller frees *ret. */
int step_expand_word(struct step *s, const char *text, char **ret) SW_MUST_CHECK;

/** Assigns the step its number and sends its first progress event. */
void step_begin(struct step *s, enum bld_event_kind kind);
/** Sends a line of the step's output, with asterisks in place of secrets. */
void step_emit_line(struct step *s, const char *line);
/**
 * Records a warning about the instruction, unless the Dockerfile has disabled the lint rule named
 * `rule`.
 */
void step_warn(struct step *s, const char *rule, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/** Whether the build was canceled, or another step has failed. */
bool step_is_canceled(const struct step *s);
/** The timestamp for the step's entry in the image's history. */
const char *step_history_timestamp(const struct step *s);

typedef int step_changes_fn(struct step *s, struct bld_root *root, void *arg);

/**
 * Adds a layer to the image, with `created_by` as the text of its history entry. The layer is first
 * looked up in the cache, under the hash of s->cache_key_input. On a miss, `make_changes` runs in a
 * writable file system, and its changes are packed into a new layer and cached. That file system
 * starts with the contents of the stage's layers.
 */
int step_add_layer(struct step *s, const char *created_by, step_changes_fn *make_changes,
		   void *arg) SW_MUST_CHECK;

struct step_part {
	const char *key; /* what this part adds to the cache key */
	void *arg;       /* for `make_changes` */
};

/**
 * Like step_add_layer, but adds a layer for each part. All start from the same file system, so none
 * depends on another. A part may add or replace files, but must not delete any.
 * With `is_independent`, the key already covers all that matters of the layers below.
 */
int step_add_layers(struct step *s, bool is_independent, const char *created_by,
		    step_changes_fn *make_changes, const struct step_part *parts,
		    size_t n) SW_MUST_CHECK;

/* These functions execute the instructions that may change files. */
int step_execute_copy(struct step *s) SW_MUST_CHECK;    /* ADD and COPY; in step_copy.c */
int step_execute_run(struct step *s) SW_MUST_CHECK;     /* RUN; in step_run.c */
int step_execute_workdir(struct step *s) SW_MUST_CHECK; /* WORKDIR; in step_copy.c */
/** Copies a whole named context, for a stage that is based on it. In step_copy.c. */
int step_copy_context(struct step *s, const char *name) SW_MUST_CHECK;
