/**
 * Parses a Dockerfile's text into instructions: joins lines, removes comments and parser
 * directives, separates flags from arguments, and reads heredocs. The parser does not expand
 * variables, interpret instructions or do any I/O.
 *
 * The size of the file and the number of instructions and heredocs are limited.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>

enum {
	BLD_FILE_MAX_BYTES = 1 << 20,
	BLD_INSTRUCTIONS_MAX = 10000,
	BLD_HEREDOCS_MAX = 100,
};

/** A 1-based position in the file. Columns count bytes, and column 0 means the whole line. */
struct bld_pos {
	int line;
	int last_line; /* differs from `line` if an instruction spans several lines */
	int column;
};

struct bld_heredoc {
	char *name;       /* the terminator, such as EOF */
	char *text;       /* the body; leading tabs are removed if `strip_tabs` is set */
	bool expand_vars; /* true unless the terminator was quoted */
	bool strip_tabs;  /* the heredoc starts with <<- instead of << */
	int fd;           /* the file descriptor, such as 3 for 3<<EOF; 0 if none was given */
};

/** How an ENV or LABEL instruction separates names from values. */
enum bld_pair_form {
	BLD_PAIR_EQUALS, /* NAME=value */
	BLD_PAIR_SPACE,  /* NAME value */
};

/** A node of the syntax tree: one instruction, as it was written. */
struct bld_ast_node {
	struct bld_pos pos;
	char *name;                   /* the keyword, such as "RUN" or "run" */
	char *original_text;          /* the whole instruction on one line */
	char **flags;                 /* such as "--from=x"; NULL-terminated, or NULL if empty */
	char **args;                  /* in ENV and LABEL, names and values alternate */
	enum bld_pair_form pair_form; /* for ENV and LABEL */
	bool is_json;                 /* written as ["a", "b"] */
	struct bld_ast_node *onbuild_trigger; /* the instruction after the ONBUILD keyword */
	struct bld_heredoc *heredocs;
	size_t n_heredocs;
};

struct bld_warning {
	struct bld_pos pos;
	const char *rule; /* Docker's name for the check */
	char *text;
};

struct bld_warnings {
	struct bld_warning *items;
	size_t n_items, capacity;
};

void bld_warnings_fini(struct bld_warnings *w);
/** Appends a warning, unless the list has reached its limit. */
void bld_warn(struct bld_warnings *w, struct bld_pos pos, const char *rule, const char *fmt, ...)
	__attribute__((format(printf, 4, 5)));

/** A parsed Dockerfile. */
struct bld_dockerfile {
	char escape;            /* the escape character: a backslash or a backtick */
	char *syntax_directive; /* the value of "# syntax=", or NULL */
	char *check_directive;  /* the value of "# check=", or NULL */
	struct bld_ast_node *nodes;
	size_t n_nodes, cap_nodes;
	struct bld_warnings warnings;
};

void bld_dockerfile_fini(struct bld_dockerfile *f);

/**
 * Parses a Dockerfile. On failure, stores the error's position in *ret_error_pos, unless that
 * pointer is NULL.
 */
int bld_dockerfile_parse(const char *text, size_t text_len, struct bld_dockerfile *ret,
			 struct bld_pos *ret_error_pos, struct sw_error *err) SW_MUST_CHECK;

/** Parses one instruction on its own, such as an ONBUILD trigger of a base image. */
int bld_ast_node_parse(const char *line, char escape, struct bld_ast_node *ret,
		       struct sw_error *err) SW_MUST_CHECK;
void bld_ast_node_fini(struct bld_ast_node *node);

/**
 * Formats a message with its source line and a caret under the column:
 *
 *	Dockerfile:3: unknown instruction: FNTRYPOINT (did you mean ENTRYPOINT?)
 *	  3 | FNTRYPOINT ["/bin/sh"]
 *	    | ^
 *
 * The caller frees the result.
 */
char *bld_format_diagnostic(const char *file_name, const char *text, size_t text_len,
			    struct bld_pos pos, const char *message);
