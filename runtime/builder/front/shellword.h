/**
 * Expands the words of a Dockerfile: quotes, escapes and every ${…} form, as Docker's builder does.
 *
 * This is not a shell: there are no commands, and only bld_shell_expand_words splits the result
 * into words. Does no I/O. The output size and nesting depth are limited, so a hostile file can
 * cause nothing worse than an error.
 */
#pragma once

#include "base/error.h"

enum {
	BLD_WORD_MAX = 1 << 20,  /* maximum size of an expanded word, in bytes */
	BLD_WORD_DEPTH_MAX = 64, /* maximum nesting, as in ${a:-${b:-…}} */
};

/** The options and variables of an expansion. */
struct bld_shell {
	char escape;         /* the file's escape character; 0 means a backslash */
	bool raw_quotes;     /* quotes stay in the result */
	bool raw_escapes;    /* escape characters stay in the result */
	bool keep_unset;     /* leaves $x as it is if x is unset */
	bool literal_quotes; /* quotes are ordinary characters, as in a heredoc */
	/**
	 * Returns a variable's value, or NULL if it is unset. If this callback is NULL, all
	 * variables are unset.
	 */
	const char *(*get_var)(void *ctx, const char *name);
	void *ctx;
};

/** Expands the whole text as one word. The caller frees the result. */
int bld_shell_expand(const struct bld_shell *s, const char *text, char **ret,
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * Expands the text and splits it at unquoted blanks, including those in a variable's value.
 * The result is NULL-terminated, or NULL if there are no words.
 */
int bld_shell_expand_words(const struct bld_shell *s, const char *text, char ***ret,
			   struct sw_error *err) SW_MUST_CHECK;
