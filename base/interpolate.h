/**
 * Expands variables in values. The forms are $V, ${V}, ${V:-default}, ${V:?error} and
 * ${V:+alternative}; the last three may omit the colon. $$ is a literal dollar sign. The text after
 * ":-", ":?" or ":+" may itself contain ${…}, as in Compose. Within that text, however, a $ without
 * braces is an ordinary character, as in "docker stack deploy". A default value can therefore be a
 * password hash, as in ${PASSWORD:-$2y$05$…}. A $ that starts no variable, as in $(date), stays.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>

/** The variables on which a result depends. Each list has a name only once. */
struct interpolate_uses {
	char **filled;    /* these have a value */
	char **empty;     /* these have none, and no default has taken their place */
	char **defaulted; /* these have a default, whether or not it was needed */
};
void interpolate_uses_fini(struct interpolate_uses *uses);

struct interpolate_env {
	const char *(*getenv)(void *arg, const char *name); /* returns NULL if it is not set */
	void *arg;
	/*
	 * An optional list that receives the name of each variable that is unset and has no
	 * default. Each name is added only once.
	 */
	char ***unset_names;
	/* Inside ${…}, expand $NAME too, and let braces nest. Also selects dotenv_parse's dialect. */
	bool compose_rules;
	bool refuse_stray_dollars; /* fail if a $ starts no variable */
	/* If set, this is told of each use. `op` is '-', '?', '+' or 0, and `word` is as written. */
	void (*on_variable)(void *arg, const char *name, char op, const char *word);
	struct interpolate_uses *uses; /* if set, this is added to */
};

/**
 * Expands the variables in `text`. The caller frees *ret. Returns SW_EINVAL if the syntax is
 * invalid or a required variable has no value.
 */
int interpolate(const char *text, const struct interpolate_env *env, char **ret,
		struct sw_error *err) SW_MUST_CHECK;
