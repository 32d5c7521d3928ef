/**
 * Collects errors and warnings about stack files. Each message has a position in the file and a key
 * path, such as services.web.ports[0]. Messages are printed in source order. Each one quotes the
 * source line and marks the position with a caret.
 */
#pragma once

#include "base/buf.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct yaml_node;

enum diag_severity { DIAG_ERROR, DIAG_WARNING };

/* Messages beyond these limits are counted but not printed. */
enum {
	DIAG_ERRORS_MAX = 100,
	DIAG_WARNINGS_MAX = 200,
};

/**
 * One step on the key path from the root of the YAML tree to a value. Steps are not allocated:
 * each one lives on the call stack while its value is being visited.
 */
struct compose_path {
	const struct compose_path *parent; /* NULL for a top-level key */
	const char *key;                   /* if NULL, this step is the list item at `index` */
	size_t index;
};

struct diag;

struct diag *diag_new(void);
void diag_free(struct diag *d);

/**
 * Stores a copy of a source file's text, so that messages can quote it. Returns the file's number,
 * which YAML nodes use to refer to the file.
 */
uint16_t diag_add_source(struct diag *d, const char *name, const char *text, size_t len);
const char *diag_source_name(const struct diag *d, uint16_t file);

/** Adds a message that points at the node `n`; `path` may be NULL. */
void diag_report(struct diag *d, enum diag_severity severity, const struct yaml_node *n,
		 const struct compose_path *path, const char *fmt, ...)
	__attribute__((format(printf, 5, 6)));
/** Adds a message at a 1-based position. If `line` is 0, the message applies to the whole file. */
void diag_report_at(struct diag *d, enum diag_severity severity, uint16_t file, uint32_t line,
		    uint32_t col, const struct compose_path *path, const char *fmt, ...)
	__attribute__((format(printf, 7, 8)));
/** Attaches a note, such as "first defined here", to the latest message. The note points at `n`. */
void diag_add_note(struct diag *d, const struct yaml_node *n, const char *text);
/** Keeps the latest message from quoting its line, which may have a password. */
void diag_omit_excerpt(struct diag *d);

size_t diag_error_count(const struct diag *d);
size_t diag_warning_count(const struct diag *d);

/** Returns text such as "stack.yml:12:7: services.web.ports[0]". The caller frees it. */
char *diag_format_position(const struct diag *d, const struct yaml_node *n,
			   const struct compose_path *path);
/** Returns text such as "services.web.ports[0]". The caller frees it. */
char *compose_path_text(const struct compose_path *p);
/**
 * Formats all messages, sorted by file, line and column. Returns "" if there are none. The caller
 * frees the result.
 */
char *diag_render(struct diag *d);
