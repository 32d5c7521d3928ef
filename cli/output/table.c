/*
 * Renders rows according to --format. Table layout follows Go's tabwriter: each column is at least
 * 10 characters wide, including 3 spaces of padding. The last column is not padded.
 */
#include "cli/output/table.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/template.h"
#include "cli/output/table_fit.h"
#include "cli/output/text.h"

#include <ctype.h>

enum { MAX_OUTPUT_BYTES = 64 << 20, MAX_COLUMNS = 32, MIN_COLUMN_WIDTH = 10, COLUMN_PADDING = 3 };

/* Like tabwriter, output for scripts takes each code point to be one column wide. */
static size_t count_code_points(const char *s, size_t n)
{
	size_t width = 0;

	for (size_t i = 0; i < n; i++)
		width += ((unsigned char)s[i] & 0xc0) != 0x80;
	return width;
}

/*
 * Aligns tab-separated text in columns. Unlike Go's tabwriter, this function does not restart the
 * alignment after a line without tabs, because our tables have no such lines.
 */
static void align_columns(const char *text, struct sw_buf *out)
{
	size_t widths[MAX_COLUMNS] = {0};

	/* Measure the columns. */
	for (const char *p = text; *p != 0;) {
		size_t line_len = strcspn(p, "\n"), column = 0;
		const char *end = p + line_len;

		for (; p < end; column++) {
			size_t cell_len = strcspn(p, "\t\n");

			if (p[cell_len] == '\t' && column < MAX_COLUMNS) {
				size_t width = count_code_points(p, cell_len) + COLUMN_PADDING;

				width = width < MIN_COLUMN_WIDTH ? MIN_COLUMN_WIDTH : width;
				widths[column] = width > widths[column] ? width : widths[column];
			}
			p += cell_len + (p[cell_len] == '\t');
		}
		p = end + (*end == '\n');
	}
	/* Copy the cells, and pad each to the width of its column. */
	for (const char *p = text; *p != 0; p++) {
		for (size_t column = 0;; column++) {
			size_t cell_len = strcspn(p, "\t\n");

			sw_buf_add(out, p, cell_len);
			if (p[cell_len] == '\t' && column < MAX_COLUMNS)
				for (size_t width = count_code_points(p, cell_len);
				     width < widths[column]; width++)
					sw_buf_add_char(out, ' ');
			p += cell_len;
			if (*p != '\t')
				break;
			p++;
		}
		sw_buf_add_char(out, '\n');
		if (*p == 0)
			break;
	}
}

static char *column_header(const char *field, size_t field_len, const char *const *header_overrides)
{
	struct sw_buf b = SW_BUF_INIT(256);

	for (const char *const *h = header_overrides; h != NULL && *h != NULL; h += 2)
		if (strlen(*h) == field_len && strncmp(*h, field, field_len) == 0)
			return sw_strdup(h[1]);
	for (size_t i = 0; i < field_len; i++) {
		if (sw_is_camel_case_boundary(field, i))
			sw_buf_add_char(&b, ' ');
		sw_buf_add_char(&b, (char)toupper((unsigned char)field[i]));
	}
	return sw_buf_take(&b);
}

/* Returns a row that maps every field in `format` to its header. */
static json_t *header_row(const char *format, const char *const *header_overrides)
{
	json_t *row = json_object();

	for (const char *p = strstr(format, "{{"); p != NULL; p = strstr(p + 1, "{{")) {
		const char *end = strstr(p, "}}");
		const char *dot = strchr(p, '.');
		size_t name_len = 0;

		if (dot == NULL || end == NULL || dot > end)
			continue;
		while (isalnum((unsigned char)dot[1 + name_len]))
			name_len++;
		sw_autofree char *name = sw_strndup(dot + 1, name_len);
		sw_autofree char *header = column_header(name, name_len, header_overrides);
		json_object_set_new(row, name, json_string(header));
	}
	return row;
}

static int render_line(const char *format, const json_t *row, struct sw_buf *b,
		       struct sw_error *err)
{
	int rc = template_render(format, row, b, err);

	return rc != 0                    ? rc
	       : sw_buf_add_char(b, '\n') ? 0
					  : sw_fail(err, SW_ETOOBIG, "the output is too large");
}

/* Expands the escapes \t and \n, which a shell passes on literally. */
static char *unescape(const char *s)
{
	char *result = sw_strdup(s), *dst = result;

	for (const char *p = s; *p != 0; p++) {
		if (p[0] == '\\' && (p[1] == 't' || p[1] == 'n'))
			*dst++ = *++p == 't' ? '\t' : '\n';
		else
			*dst++ = *p;
	}
	*dst = 0;
	return result;
}

int table_render(const json_t *rows, const char *format, const char *default_format,
		 const char *const *header_overrides, struct sw_buf *out, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(MAX_OUTPUT_BYTES);
	sw_autofree char *unescaped = NULL;
	const char *table_format;
	json_t *row;
	size_t i;
	int rc = 0;

	if (sw_is_empty(format) || sw_streq(format, "table"))
		format = default_format;
	if (sw_streq(format, "json"))
		format = "{{json .}}";
	unescaped = unescape(format);
	table_format = sw_skip_prefix(unescaped, "table ");
	if (table_format != NULL) {
		json_t *header = header_row(table_format, header_overrides);

		rc = render_line(table_format, header, &text, err);
		json_decref(header);
	}
	json_array_foreach (rows, i, row) {
		if (rc == 0)
			rc = render_line(table_format != NULL ? table_format : unescaped, row,
					 &text, err);
	}
	if (rc == 0 && table_format != NULL)
		align_columns(sw_buf_str(&text), out);
	else if (rc == 0)
		sw_buf_add(out, sw_buf_str(&text), text.len);
	return rc;
}

/* Fills `cells` with the header of `field`, and then its value in each row. */
static int render_column(const json_t *rows, const char *field, const char *const *header_overrides,
			 char **cells, struct sw_error *err)
{
	sw_autofree char *format = sw_asprintf("{{.%s}}", field);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(MAX_OUTPUT_BYTES);

	cells[0] = column_header(field, strlen(field), header_overrides);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		int rc = template_render(format, json_array_get(rows, i), &text, err);

		if (rc != 0)
			return rc;
		cells[i + 1] = text_sanitize(sw_buf_str(&text));
		sw_buf_reset(&text);
	}
	return 0;
}

/* Returns "Name" and "Node" for "table {{.Name}}\t{{.Node}}". */
static char **list_fields(const char *format)
{
	const char *line = sw_skip_prefix(format, "table ");

	SW_ASSERT(line != NULL);
	sw_autostrv char **templates = sw_strv_split(line, '\t');
	char **fields = NULL;

	for (char **template = templates; *template != NULL; template ++) {
		const char *rest = sw_skip_prefix(*template, "{{.");

		SW_ASSERT(rest != NULL && sw_ends_with(rest, "}}"));
		sw_autofree char *field = sw_strndup(rest, strlen(rest) - strlen("}}"));

		fields = sw_strv_add(fields, field);
	}
	return fields;
}

int table_render_for_screen(const json_t *rows, const char *format,
			    const char *const *header_overrides, const struct table_screen *screen,
			    struct sw_buf *out, struct sw_error *err)
{
	sw_autostrv char **fields = list_fields(format);
	size_t n_columns = sw_strv_len(fields), n_lines = 1 + json_array_size(rows);
	sw_autofree struct table_column *columns = sw_new_n(struct table_column, n_columns);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n_columns; i++) {
		columns[i] = (struct table_column){fields[i], sw_new_n(char *, n_lines + 1)};
		rc = render_column(rows, fields[i], header_overrides, columns[i].cells, err);
	}
	if (rc == 0)
		table_fit(columns, n_columns, n_lines, screen, out);
	for (size_t i = 0; i < n_columns; i++)
		sw_strv_free(columns[i].cells);
	/* A table that is cut off might leave the terminal in one of its colors. */
	return rc == 0 && out->overflow ? sw_fail(err, SW_ETOOBIG, "the output is too large") : rc;
}

static bool has_wider_line(const char *text, unsigned width)
{
	while (*text != 0) {
		size_t length = strcspn(text, "\n");
		sw_autofree char *line = sw_strndup(text, length);

		if (text_width(line) > width)
			return true;
		text += length + (text[length] != 0);
	}
	return false;
}

/* Returns "NAME: {{.Name}}\n  NODE: {{.Node}}" for "table {{.Name}}\t{{.Node}}". */
static char *make_paragraph_format(const char *format)
{
	sw_autostrv char **fields = list_fields(format);
	struct sw_buf b = SW_BUF_INIT(1 << 12);

	for (size_t i = 0; i < sw_strv_len(fields); i++) {
		sw_autofree char *header = column_header(fields[i], strlen(fields[i]), NULL);

		sw_buf_addf(&b, "%s%s: {{.%s}}", i > 0 ? "\n  " : "", header, fields[i]);
	}
	return sw_buf_take(&b);
}

int table_render_whole(const json_t *rows, const char *format, unsigned width, struct sw_buf *out,
		       struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf table = SW_BUF_INIT(MAX_OUTPUT_BYTES);
	int rc = table_render(rows, NULL, format, NULL, &table, err);

	if (rc != 0)
		return rc;
	if (width > 0 && has_wider_line(sw_buf_str(&table), width)) {
		sw_autofree char *paragraph = make_paragraph_format(format);

		return table_render(rows, paragraph, format, NULL, out, err);
	}
	sw_buf_add_str(out, sw_buf_str(&table));
	return 0;
}
