/*
 * Parses a Dockerfile line by line: parser directives (only at the top), comments, instructions
 * with their continuation lines, and the heredocs that follow an ADD, COPY or RUN. Each
 * instruction becomes one node of the syntax tree (struct bld_ast_node).
 */
#include "runtime/builder/front/dockerfile.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/front/dockerfile_split.h"
#include "runtime/builder/front/shellword.h"

#include <stdarg.h>
#include <stdio.h>

enum {
	FD_DIGITS_MAX = 6, /* digits in a file descriptor, such as the 3 in 3<<EOF */
	WARNINGS_MAX = 1000,
};

struct line_reader {
	const char *cursor, *end;
	int line_number; /* the number of the line read most recently */
};

struct parser {
	struct bld_dockerfile *file;
	struct line_reader reader;
	unsigned
		n_failed_searches; /* for a heredoc's end; limited, since each reads the whole file */
	bool directives_done;
	bool has_escape_directive, has_syntax_directive, has_check_directive;
	struct sw_error *err;
};

void bld_warnings_fini(struct bld_warnings *w)
{
	for (size_t i = 0; i < w->n_items; i++)
		free(w->items[i].text);
	free(w->items);
	*w = (struct bld_warnings){0};
}

void bld_warn(struct bld_warnings *w, struct bld_pos pos, const char *rule, const char *fmt, ...)
{
	char text[600];
	va_list ap;

	if (w->n_items >= WARNINGS_MAX)
		return;
	va_start(ap, fmt);
	vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	sw_grow(w->items, w->capacity, w->n_items + 1);
	w->items[w->n_items++] = (struct bld_warning){pos, rule, sw_strdup(text)};
}

void bld_ast_node_fini(struct bld_ast_node *node)
{
	free(node->name);
	free(node->original_text);
	sw_strv_free(node->flags);
	sw_strv_free(node->args);
	for (size_t i = 0; i < node->n_heredocs; i++) {
		free(node->heredocs[i].name);
		free(node->heredocs[i].text);
	}
	free(node->heredocs);
	if (node->onbuild_trigger != NULL)
		bld_ast_node_fini(node->onbuild_trigger);
	free(node->onbuild_trigger);
	*node = (struct bld_ast_node){0};
}

void bld_dockerfile_fini(struct bld_dockerfile *f)
{
	for (size_t i = 0; i < f->n_nodes; i++)
		bld_ast_node_fini(&f->nodes[i]);
	free(f->nodes);
	free(f->syntax_directive);
	free(f->check_directive);
	bld_warnings_fini(&f->warnings);
	*f = (struct bld_dockerfile){0};
}

/* ---- lines ---- */

/* Reads the next line, with its newline. Returns false at the end of the text. */
static bool read_raw_line(struct line_reader *reader, const char **ret, size_t *ret_n)
{
	const char *newline;

	if (reader->cursor == reader->end)
		return false;
	newline = memchr(reader->cursor, '\n', (size_t)(reader->end - reader->cursor));
	*ret = reader->cursor;
	*ret_n = newline != NULL ? (size_t)(newline + 1 - reader->cursor)
				 : (size_t)(reader->end - reader->cursor);
	reader->cursor += *ret_n;
	reader->line_number++;
	return true;
}

static size_t length_without_newline(const char *p, size_t n)
{
	if (n > 0 && p[n - 1] == '\n')
		n--;
	if (n > 0 && p[n - 1] == '\r')
		n--;
	return n;
}

/* Returns the next line without its newline, or NULL at the end. The caller frees the result. */
static char *read_line(struct line_reader *reader)
{
	const char *p;
	size_t n;

	return read_raw_line(reader, &p, &n) ? sw_strndup(p, length_without_newline(p, n)) : NULL;
}

static const char *skip_spaces(const char *s)
{
	while (bld_is_space(*s))
		s++;
	return s;
}

static bool is_comment(const char *line)
{
	return *skip_spaces(line) == '#';
}

/*
 * If the line continues on the next one, removes its trailing escape character and returns true. A
 * doubled escape character does not continue the line.
 */
static bool strip_continuation(char *line, char escape)
{
	size_t n = strlen(line);

	while (n > 0 && (line[n - 1] == ' ' || line[n - 1] == '\t'))
		n--;
	if (n == 0 || line[n - 1] != escape || (n > 1 && line[n - 2] == escape))
		return false;
	line[n - 1] = 0;
	return true;
}

/* ---- directives ---- */

static int set_escape(struct parser *p, const char *value)
{
	if (!sw_streq(value, "\\") && !sw_streq(value, "`"))
		return sw_fail(p->err, SW_EINVAL,
			       "invalid escape token '%.20s' does not match ` or \\", value);
	p->file->escape = *value;
	return 0;
}

/*
 * Parses "# name=value". Directives must come first in the file. They end at the first line that is
 * not a known directive.
 */
static int parse_directive(struct parser *p, const char *line)
{
	const char *s = skip_spaces(line), *eq;
	sw_autofree char *name = NULL, *value = NULL;
	bool *seen = NULL;
	size_t len;

	if (p->directives_done)
		return 0;
	p->directives_done = true; /* reset below if this line is a directive */
	if (*s != '#')
		return 0;
	s = skip_spaces(s + 1);
	len = strspn(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789");
	eq = skip_spaces(s + len);
	if (len == 0 || *eq != '=')
		return 0;
	name = sw_strndup(s, len);
	value = sw_strdup(skip_spaces(eq + 1));
	for (len = strlen(value); len > 0 && bld_is_space(value[len - 1]);)
		value[--len] = 0;
	if (len == 0)
		return 0;
	seen = strcasecmp(name, "escape") == 0   ? &p->has_escape_directive
	       : strcasecmp(name, "syntax") == 0 ? &p->has_syntax_directive
	       : strcasecmp(name, "check") == 0  ? &p->has_check_directive
						 : NULL;
	if (seen == NULL)
		return 0;
	p->directives_done = false;
	if (*seen) {
		for (char *c = name; *c != 0; c++) /* convert to lowercase */
			*c |= 0x20;
		return sw_fail(p->err, SW_EINVAL, "only one %s parser directive can be used", name);
	}
	*seen = true;
	if (seen == &p->has_escape_directive)
		return set_escape(p, value);
	if (seen == &p->has_syntax_directive)
		p->file->syntax_directive = take_ptr(&value);
	else
		p->file->check_directive = take_ptr(&value);
	return 0;
}

/* ---- heredocs ---- */

/* Returns true and fills *ret if the word starts a heredoc, as <<EOF, <<-'EOF' and 3<<EOF do. */
static bool parse_heredoc_marker(const char *word, struct bld_heredoc *ret)
{
	struct bld_shell_options keep_quotes_options = {.keep_quotes = true,
							.keep_unset_vars = true};
	struct bld_shell_options strip_quotes_options = {.keep_unset_vars = true};
	struct sw_error ignored;
	size_t n_digits = strspn(word, "0123456789");
	const char *name = sw_skip_prefix(word + n_digits, "<<");
	char **raw_words = NULL, **words = NULL;
	bool strip_tabs, ok = false;

	if (name == NULL || n_digits > FD_DIGITS_MAX)
		return false;
	strip_tabs = *name == '-';
	name += strip_tabs;
	if (*name == 0 || strchr(name, '<') != NULL)
		return false;
	if (bld_shell_expand_words(&keep_quotes_options, name, &raw_words, &ignored) == 0 &&
	    bld_shell_expand_words(&strip_quotes_options, name, &words, &ignored) == 0 &&
	    sw_strv_len(raw_words) == 1 && sw_strv_len(words) == 1) {
		*ret = (struct bld_heredoc){.name = sw_strdup(words[0]),
					    .expand_vars = sw_streq(raw_words[0], words[0]),
					    .strip_tabs = strip_tabs,
					    .fd = atoi(word)};
		ok = true;
	}
	sw_strv_free(raw_words);
	sw_strv_free(words);
	return ok;
}

static bool may_have_heredoc(const struct bld_ast_node *node)
{
	if (node->onbuild_trigger != NULL)
		node = node->onbuild_trigger;
	return !node->is_json &&
	       (strcasecmp(node->name, "add") == 0 || strcasecmp(node->name, "copy") == 0 ||
		strcasecmp(node->name, "run") == 0);
}

static int read_heredoc(struct parser *p, struct bld_heredoc *h)
{
	struct sw_buf text = SW_BUF_INIT(BLD_FILE_MAX_BYTES);
	size_t name_len = strlen(h->name), raw_len;
	const char *line;

	while (read_raw_line(&p->reader, &line, &raw_len)) {
		size_t len;

		while (h->strip_tabs && raw_len > 0 && *line == '\t')
			line++, raw_len--;
		len = length_without_newline(line, raw_len);
		if (len == name_len && memcmp(line, h->name, name_len) == 0) {
			h->text = text.len > 0 ? sw_buf_take(&text) : sw_strdup("");
			sw_buf_fini(&text);
			return 0;
		}
		sw_buf_add(&text, line, raw_len);
	}
	sw_buf_fini(&text);
	return sw_fail(p->err, SW_EINVAL, "unterminated heredoc: missing the terminator \"%.100s\"",
		       h->name);
}

/*
 * Reads a marker with a space, as in "<< EOF". Unless a later line ends that heredoc, the words are
 * taken for something else, such as the shift in $((1 << 2)).
 */
static bool parse_spaced_marker(struct parser *p, char *const *words, struct bld_heredoc *ret)
{
	struct parser trial = {.reader = p->reader};
	sw_autofree char *joined = NULL;

	if (words[1] == NULL || (!sw_ends_with(words[0], "<<") && !sw_ends_with(words[0], "<<-")))
		return false;
	joined = sw_asprintf("%s%s", words[0], words[1]);
	if (p->n_failed_searches == BLD_HEREDOCS_MAX || !parse_heredoc_marker(joined, ret))
		return false;
	if (read_heredoc(&trial, ret) != 0) {
		p->n_failed_searches++;
		free(ret->name);
		return false;
	}
	free(take_ptr(&ret->text));
	return true;
}

static int read_heredocs(struct parser *p, struct bld_ast_node *node)
{
	struct bld_shell_options tokenizer = {
		.keep_quotes = true, .keep_escapes = true, .keep_unset_vars = true};
	struct bld_ast_node *heredoc_owner =
		node->onbuild_trigger != NULL ? node->onbuild_trigger : node;
	struct sw_error ignored;
	char **words = NULL;
	int rc = 0;

	if (!may_have_heredoc(node) || strstr(node->original_text, "<<") == NULL)
		return 0;
	if (bld_shell_expand_words(&tokenizer, node->original_text, &words, &ignored) < 0)
		return 0;
	for (char **word = words; rc == 0 && word != NULL && *word != NULL; word++) {
		struct bld_heredoc h;

		if (!parse_heredoc_marker(*word, &h) && !parse_spaced_marker(p, word, &h))
			continue;
		if (heredoc_owner->n_heredocs == BLD_HEREDOCS_MAX) {
			free(h.name);
			rc = sw_fail(p->err, SW_ETOOBIG, "more than %d heredocs in an instruction",
				     BLD_HEREDOCS_MAX);
			break;
		}
		heredoc_owner->heredocs = sw_realloc(heredoc_owner->heredocs,
						     sizeof h * (heredoc_owner->n_heredocs + 1));
		heredoc_owner->heredocs[heredoc_owner->n_heredocs++] = h;
		rc = read_heredoc(p, &heredoc_owner->heredocs[heredoc_owner->n_heredocs - 1]);
	}
	sw_strv_free(words);
	return rc;
}

/* ---- instructions ---- */

int bld_ast_node_parse(const char *line, char escape, struct bld_ast_node *ret,
		       struct sw_error *err)
{
	ret->original_text = sw_strdup(line);
	return bld_split_instruction(line, escape, ret, err);
}

/*
 * Appends an instruction's continuation lines to `b`. Sets *ret_has_blank_line if any of them is
 * blank.
 */
static int join_lines(struct parser *p, struct sw_buf *b, bool *ret_has_blank_line)
{
	bool continues = true;

	while (continues) {
		sw_autofree char *line = read_line(&p->reader);

		if (line == NULL)
			break;
		if (is_comment(line))
			continue;
		if (*skip_spaces(line) == 0) {
			*ret_has_blank_line = true;
			continue;
		}
		continues = strip_continuation(line, p->file->escape);
		sw_buf_add_str(b, line);
	}
	return b->overflow ? sw_fail(p->err, SW_ETOOBIG, "an instruction is too long") : 0;
}

static int add_node(struct parser *p, const char *line, int first_line_number, bool has_blank_line)
{
	struct bld_dockerfile *f = p->file;
	struct bld_ast_node *node;
	int rc;

	if (f->n_nodes == BLD_INSTRUCTIONS_MAX)
		return sw_fail(p->err, SW_ETOOBIG, "the Dockerfile has more than %d instructions",
			       BLD_INSTRUCTIONS_MAX);
	sw_grow(f->nodes, f->cap_nodes, f->n_nodes + 1);
	node = &f->nodes[f->n_nodes++];
	*node = (struct bld_ast_node){0};
	node->pos = (struct bld_pos){first_line_number, p->reader.line_number, 0};
	rc = bld_ast_node_parse(line, f->escape, node, p->err);
	if (rc == 0 && has_blank_line)
		bld_warn(&f->warnings, node->pos, "NoEmptyContinuation",
			 "Empty continuation line found in: %.200s", line);
	if (rc == 0)
		rc = read_heredocs(p, node);
	node->pos.last_line = p->reader.line_number;
	if (node->onbuild_trigger != NULL)
		node->onbuild_trigger->pos = node->pos;
	return rc;
}

static int read_instruction(struct parser *p, char *line)
{
	struct sw_buf b = SW_BUF_INIT(BLD_FILE_MAX_BYTES);
	bool continues = strip_continuation(line, p->file->escape), has_blank_line = false;
	int first_line_number = p->reader.line_number, rc = 0;

	if (!continues && *line == 0)
		return 0;
	sw_buf_add_str(&b, line);
	if (continues)
		rc = join_lines(p, &b, &has_blank_line);
	if (rc == 0 && *skip_spaces(sw_buf_str(&b)) != 0)
		rc = add_node(p, sw_buf_str(&b), first_line_number, has_blank_line);
	sw_buf_fini(&b);
	return rc;
}

static int parse_lines(struct parser *p)
{
	char *line;
	int rc = 0;

	while (rc == 0 && (line = read_line(&p->reader)) != NULL) {
		char *text = line;

		/* Skip a UTF-8 byte order mark. */
		if (p->reader.line_number == 1 &&
		    memcmp(text, "\xef\xbb\xbf", strnlen(text, 3)) == 0 && strlen(text) >= 3)
			text += 3;
		text = (char *)skip_spaces(text);
		rc = parse_directive(p, text);
		if (rc == 0 && *text != '#')
			rc = read_instruction(p, text);
		free(line);
	}
	return rc;
}

int bld_dockerfile_parse(const char *text, size_t text_len, struct bld_dockerfile *ret,
			 struct bld_pos *ret_error_pos, struct sw_error *err)
{
	struct bld_dockerfile f = {.escape = '\\'};
	struct parser p = {.file = &f, .reader = {text, text + text_len, 0}, .err = err};
	int rc;

	if (text_len > BLD_FILE_MAX_BYTES)
		return sw_fail(err, SW_ETOOBIG,
			       "the Dockerfile is %zu bytes long; at most %d are allowed", text_len,
			       BLD_FILE_MAX_BYTES);
	if (memchr(text, 0, text_len) != NULL)
		return sw_fail(err, SW_EINVAL,
			       "the Dockerfile contains a NUL byte: it is not a text file");
	rc = parse_lines(&p);
	if (rc == 0 && f.n_nodes == 0)
		rc = sw_fail(err, SW_EINVAL, "file with no instructions");
	if (rc < 0) {
		/*
		 * Report the most recent instruction's position, or the current line if the parser
		 * has already read past that instruction.
		 */
		if (ret_error_pos != NULL)
			*ret_error_pos = f.n_nodes > 0 && f.nodes[f.n_nodes - 1].pos.last_line >=
								  p.reader.line_number
						 ? f.nodes[f.n_nodes - 1].pos
						 : (struct bld_pos){p.reader.line_number,
								    p.reader.line_number, 0};
		bld_dockerfile_fini(&f);
		return rc;
	}
	*ret = f;
	return 0;
}

char *bld_format_diagnostic(const char *file_name, const char *text, size_t text_len,
			    struct bld_pos pos, const char *message)
{
	struct line_reader reader = {text, text + text_len, 0};
	struct sw_buf b = SW_BUF_INIT(64 << 10);
	char *line = NULL;

	sw_buf_addf(&b, "%s:%d: %s\n", file_name, pos.line, message);
	while (reader.line_number < pos.line) {
		free(line);
		line = read_line(&reader);
		if (line == NULL)
			break;
	}
	if (line != NULL && pos.line > 0) {
		int indent = (int)(skip_spaces(line) - line);

		sw_buf_addf(&b, "%5d | %.300s\n      | ", pos.line, line);
		/* Tabs are kept, so that the caret lines up with the column. */
		for (int i = 0; i < (pos.column > 0 ? pos.column - 1 : indent); i++)
			sw_buf_add_char(&b, line[i] == '\t' ? '\t' : ' ');
		sw_buf_add_str(&b, "^\n");
	}
	free(line);
	return sw_buf_take(&b);
}
