#include "cli/compose/diag.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/yaml.h"

#include <stdarg.h>
#include <stdio.h>

enum { EXCERPT_BYTES_MAX = 200 }; /* longer source lines are not shown */

struct source {
	char *name;
	char *text;
	size_t len;
};

struct message {
	enum diag_severity severity;
	uint16_t file; /* the source file, as an index into diag.sources */
	uint32_t line, col;
	size_t order; /* insertion order, which makes the sort stable */
	char *path;   /* the key path, such as "services.web.image" */
	char *text;
	char *note;
	uint16_t note_file;
	uint32_t note_line, note_col;
	bool omits_excerpt;
};

struct diag {
	struct source *sources;
	size_t n_sources, cap_sources;
	struct message *messages;
	size_t n_messages, cap_messages;
	size_t n_errors, n_warnings;
	bool last_message_stored; /* false if a limit caused the last message to be dropped */
};

struct diag *diag_new(void)
{
	return sw_new(struct diag);
}

void diag_free(struct diag *d)
{
	if (d == NULL)
		return;
	for (size_t i = 0; i < d->n_sources; i++) {
		free(d->sources[i].name);
		free(d->sources[i].text);
	}
	for (size_t i = 0; i < d->n_messages; i++) {
		free(d->messages[i].path);
		free(d->messages[i].text);
		free(d->messages[i].note);
	}
	free(d->sources);
	free(d->messages);
	free(d);
}

uint16_t diag_add_source(struct diag *d, const char *name, const char *text, size_t len)
{
	struct source *s;

	sw_grow(d->sources, d->cap_sources, d->n_sources + 1);
	s = &d->sources[d->n_sources];
	s->name = sw_strdup(name);
	s->text = sw_alloc(len + 1);
	memcpy(s->text, text, len);
	s->len = len;
	return (uint16_t)d->n_sources++;
}

const char *diag_source_name(const struct diag *d, uint16_t file)
{
	return file < d->n_sources ? d->sources[file].name : "";
}

static void append_path(struct sw_buf *b, const struct compose_path *p)
{
	if (p == NULL)
		return;
	append_path(b, p->parent);
	if (p->key == NULL)
		sw_buf_addf(b, "[%zu]", p->index);
	else
		sw_buf_addf(b, "%s%s", b->len > 0 ? "." : "", p->key);
}

char *compose_path_text(const struct compose_path *p)
{
	struct sw_buf b = SW_BUF_INIT(4096);

	append_path(&b, p);
	return sw_buf_take(&b);
}

static void add_diagnostic(struct diag *d, enum diag_severity severity, uint16_t file,
			   uint32_t line, uint32_t col, const struct compose_path *path,
			   const char *fmt, va_list ap)
{
	size_t *count = severity == DIAG_ERROR ? &d->n_errors : &d->n_warnings;
	struct sw_buf b = SW_BUF_INIT(8192);
	char text[2048];
	struct message *m;

	++*count;
	d->last_message_stored =
		*count <= (severity == DIAG_ERROR ? DIAG_ERRORS_MAX : DIAG_WARNINGS_MAX);
	if (!d->last_message_stored)
		return;
	vsnprintf(text, sizeof text, fmt, ap);
	sw_buf_add_str(&b, text);
	sw_grow(d->messages, d->cap_messages, d->n_messages + 1);
	m = &d->messages[d->n_messages];
	*m = (struct message){
		.severity = severity,
		.file = file,
		.line = line,
		.col = col,
		.order = d->n_messages,
		.path = compose_path_text(path),
		.text = sw_buf_take(&b),
	};
	d->n_messages++;
}

void diag_report(struct diag *d, enum diag_severity severity, const struct yaml_node *n,
		 const struct compose_path *path, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_diagnostic(d, severity, n->file, n->line, n->col, path, fmt, ap);
	va_end(ap);
}

void diag_report_at(struct diag *d, enum diag_severity severity, uint16_t file, uint32_t line,
		    uint32_t col, const struct compose_path *path, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	add_diagnostic(d, severity, file, line, col, path, fmt, ap);
	va_end(ap);
}

void diag_add_note(struct diag *d, const struct yaml_node *n, const char *text)
{
	struct message *m;

	if (d->n_messages == 0 || !d->last_message_stored)
		return;
	m = &d->messages[d->n_messages - 1];
	free(m->note);
	m->note = sw_strdup(text);
	m->note_file = n->file;
	m->note_line = n->line;
	m->note_col = n->col;
}

void diag_omit_excerpt(struct diag *d)
{
	if (d->last_message_stored)
		d->messages[d->n_messages - 1].omits_excerpt = true;
}

size_t diag_error_count(const struct diag *d)
{
	return d->n_errors;
}

size_t diag_warning_count(const struct diag *d)
{
	return d->n_warnings;
}

static int compare_by_position(const void *pa, const void *pb)
{
	const struct message *a = pa, *b = pb;

	if (a->file != b->file)
		return a->file < b->file ? -1 : 1;
	if (a->line != b->line)
		return a->line < b->line ? -1 : 1;
	if (a->col != b->col)
		return a->col < b->col ? -1 : 1;
	return a->order < b->order ? -1 : a->order > b->order;
}

/* Returns the line with the given 1-based number, without its line ending, or NULL. */
static const char *find_line(const struct source *s, uint32_t line, size_t *ret_len)
{
	const char *p = s->text, *end = s->text + s->len, *newline;

	for (uint32_t i = 1; i < line; i++) {
		newline = memchr(p, '\n', (size_t)(end - p));
		if (newline == NULL)
			return NULL;
		p = newline + 1;
	}
	newline = memchr(p, '\n', (size_t)(end - p));
	*ret_len = (size_t)((newline ? newline : end) - p);
	while (*ret_len > 0 && p[*ret_len - 1] == '\r')
		--*ret_len;
	return p;
}

/* Appends the source line and a caret below column `col`. Control characters are shown as '?'. */
static void append_excerpt(struct sw_buf *b, const struct source *s, uint32_t line, uint32_t col)
{
	struct sw_buf caret_indent = SW_BUF_INIT(1024);
	const char *text;
	size_t len = 0;
	uint32_t current_col = 1;

	text = find_line(s, line, &len);
	if (text == NULL || len == 0 || len > EXCERPT_BYTES_MAX)
		return;
	sw_buf_addf(b, "%5u | ", line);
	for (size_t i = 0; i < len; i++) {
		bool is_utf8_continuation = ((unsigned char)text[i] & 0xc0) == 0x80;
		bool is_control =
			((unsigned char)text[i] < 32 && text[i] != '\t') || text[i] == 127;

		sw_buf_add_char(b, is_control ? '?' : text[i]);
		if (!is_utf8_continuation && current_col++ < col)
			sw_buf_add_char(&caret_indent, text[i] == '\t' ? '\t' : ' ');
	}
	sw_buf_addf(b, "\n      | %s^\n", sw_buf_str(&caret_indent));
	sw_buf_fini(&caret_indent);
}

static void append_position(struct sw_buf *b, const struct diag *d, uint16_t file, uint32_t line,
			    uint32_t col)
{
	if (line == 0)
		sw_buf_addf(b, "%s: ", diag_source_name(d, file));
	else
		sw_buf_addf(b, "%s:%u:%u: ", diag_source_name(d, file), line, col);
}

char *diag_format_position(const struct diag *d, const struct yaml_node *n,
			   const struct compose_path *path)
{
	sw_autofree char *path_text = compose_path_text(path);

	return sw_asprintf("%s:%u:%u: %s", diag_source_name(d, n->file), n->line, n->col,
			   path_text);
}

/*
 * Names what may be wrong with a line though it can't be seen, or came along when the text was
 * pasted. Returns NULL if there is nothing of the kind.
 */
static const char *find_hidden_cause(const struct source *s, uint32_t line)
{
	size_t len = 0;
	const char *text = line > 0 ? find_line(s, line, &len) : NULL;
	const char *comment = text ? memchr(text, '#', len) : NULL;

	if (text == NULL)
		return NULL;
	if (sw_skip_prefix(text + strspn(text, " "), "```"))
		return "is a Markdown fence; remove it";
	if (text[strspn(text, " -")] == '\t')
		return "is indented with a tab; YAML allows only spaces";
	if (memmem(text, comment ? (size_t)(comment - text) : len, "\xc2\xa0", 2))
		return "has a no-break space (U+00A0); replace it with a plain space";
	return NULL;
}

/* A key that has lost its space is often noticed only on the next line. */
static void append_hidden_cause(struct sw_buf *b, const struct source *s, uint32_t line)
{
	const char *cause = find_hidden_cause(s, line);

	if (cause == NULL)
		cause = find_hidden_cause(s, --line);
	if (cause != NULL)
		sw_buf_addf(b, " (line %u %s)", line, cause);
}

static void render_message(struct sw_buf *b, const struct diag *d, const struct message *m)
{
	append_position(b, d, m->file, m->line, m->col);
	if (m->severity == DIAG_WARNING)
		sw_buf_add_str(b, "warning: ");
	if (*m->path)
		sw_buf_addf(b, "%s: ", m->path);
	sw_buf_add_str(b, m->text);
	if (m->severity == DIAG_ERROR && m->line > 0 && m->file < d->n_sources)
		append_hidden_cause(b, &d->sources[m->file], m->line);
	sw_buf_add_char(b, '\n');
	if (m->line > 0 && m->file < d->n_sources && !m->omits_excerpt)
		append_excerpt(b, &d->sources[m->file], m->line, m->col);
	if (m->note) {
		append_position(b, d, m->note_file, m->note_line, m->note_col);
		sw_buf_addf(b, "note: %s\n", m->note);
		append_excerpt(b, &d->sources[m->note_file], m->note_line, m->note_col);
	}
}

char *diag_render(struct diag *d)
{
	struct sw_buf b = SW_BUF_INIT(4 << 20);

	if (d->n_messages > 1)
		qsort(d->messages, d->n_messages, sizeof *d->messages, compare_by_position);
	for (size_t i = 0; i < d->n_messages; i++)
		render_message(&b, d, &d->messages[i]);
	if (d->n_errors > DIAG_ERRORS_MAX)
		sw_buf_addf(&b, "and %zu more error%s\n", d->n_errors - DIAG_ERRORS_MAX,
			    d->n_errors > DIAG_ERRORS_MAX + 1 ? "s" : "");
	if (d->n_warnings > DIAG_WARNINGS_MAX)
		sw_buf_addf(&b, "and %zu more warning%s\n", d->n_warnings - DIAG_WARNINGS_MAX,
			    d->n_warnings > DIAG_WARNINGS_MAX + 1 ? "s" : "");
	return sw_buf_take(&b);
}
