/**
 * Processes quotes and escapes, and expands variables (including all the ${…} forms), as Docker's
 * builder does in a Dockerfile.
 *
 * The syntax is the same as in a shell, but no commands are run and no I/O is done. Only
 * bld_shell_expand_words splits the result into words. The output size and nesting depth are
 * limited, so a hostile file can cause nothing worse than an error.
 */
#pragma once

#include "base/error.h"

enum {
	BLD_WORD_MAX_BYTES = 1 << 20, /* maximum size of an expanded word, in bytes */
	BLD_WORD_MAX_DEPTH = 64,      /* maximum nesting, as in ${a:-${b:-…}} */
};

/** The options and variables of an expansion. */
struct bld_shell_options {
	char escape;          /* the file's escape character; 0 means a backslash */
	bool keep_quotes;     /* quotes have their usual effect, but stay in the result */
	bool keep_escapes;    /* escape characters stay in the result */
	bool keep_unset_vars; /* $x stays in the result if x is unset */
	bool disable_quoting; /* quotes are ordinary characters, as in a heredoc */
	/**
	 * Returns a variable's value, or NULL if it is unset. If this callback is NULL, all
	 * variables are unset.
	 */
	const char *(*get_var)(void *ctx, const char *name);
	void *ctx;
};

/** Expands the whole text as one word. The caller frees the result. */
int bld_shell_expand(const struct bld_shell_options *options, const char *text, char **ret,
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * Expands the text and splits it at unquoted white space. The values of unquoted variables are
 * split too. Sets *ret to a NULL-terminated array of words. If there are none, *ret itself is NULL.
 */
int bld_shell_expand_words(const struct bld_shell_options *options, const char *text, char ***ret,
			   struct sw_error *err) SW_MUST_CHECK;
