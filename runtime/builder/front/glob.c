/*
 * Matches file name patterns as Docker does. A pattern is compiled into tokens. The matcher never
 * backtracks: for each character of the path, it keeps the set of all positions in the pattern that
 * the match could have reached.
 */
#include "runtime/builder/front/glob.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/utf8.h"

enum { PATTERN_MAX_BYTES = 4096 };

enum token_kind {
	LITERAL,  /* one character */
	ANY_CHAR, /* any character but a slash */
	STAR,     /* any number of characters other than a slash */
	CLASS,    /* one character from a set, such as [a-z] */
	ANY_DIRS, /* the empty string, or any text that ends in a slash */
	ANY_TEXT, /* anything at all */
};

struct char_range {
	uint32_t lo, hi;
};

struct token {
	enum token_kind kind;
	uint32_t character;        /* for LITERAL */
	bool negated;              /* for CLASS */
	struct char_range *ranges; /* for CLASS */
	size_t n_ranges;
};

struct bld_glob {
	struct token *tokens;
	size_t n_tokens, cap_tokens;
	/*
	 * How the pattern is matched. GENERAL uses the tokens. Simple patterns are matched by
	 * comparing strings (EXACT, PREFIX, SUFFIX). In rare cases this shortcut gives a different
	 * result than the tokens would, but Docker uses the same shortcut.
	 */
	enum { GENERAL, EXACT, PREFIX, SUFFIX } strategy;
	char *pattern;
};

/* Decodes one UTF-8 character and advances *s. An invalid byte counts as one character. */
static uint32_t next_char(const char **s)
{
	size_t len;
	uint32_t c = sw_utf8_first(*s, &len);

	*s += len;
	return c;
}

static struct token *append_token(struct bld_glob *g, enum token_kind kind, uint32_t c)
{
	sw_grow(g->tokens, g->cap_tokens, g->n_tokens + 1);
	g->tokens[g->n_tokens] = (struct token){.kind = kind, .character = c};
	return &g->tokens[g->n_tokens++];
}

static int fail_syntax(const char *pattern, struct sw_error *err)
{
	return sw_fail(err, SW_EINVAL, "syntax error in pattern \"%.200s\"", pattern);
}

/*
 * Reads one character of a class. Returns false at an unescaped "-" or "]", or at the end of the
 * pattern.
 */
static bool read_class_char(const char **s, uint32_t *ret)
{
	if (**s == 0 || **s == '-' || **s == ']')
		return false;
	if (**s == '\\' && *++*s == 0)
		return false;
	*ret = next_char(s);
	return **s != 0;
}

/* Parses a character class; the "[" has already been read. */
static bool parse_class(struct bld_glob *g, const char **s)
{
	struct token *t = append_token(g, CLASS, 0);
	size_t cap_ranges = 0;

	if (**s == '^') {
		t->negated = true;
		(*s)++;
	}
	while (t->n_ranges == 0 || **s != ']') {
		struct char_range r;

		if (!read_class_char(s, &r.lo))
			return false;
		r.hi = r.lo;
		if (**s == '-') {
			(*s)++;
			if (!read_class_char(s, &r.hi))
				return false;
		}
		if (r.hi < r.lo)
			return false;
		sw_grow(t->ranges, cap_ranges, t->n_ranges + 1);
		t->ranges[t->n_ranges++] = r;
	}
	(*s)++;
	return true;
}

/* Parses "*" or, if `globstar` is true, "**". The first star has already been read. */
static void parse_stars(struct bld_glob *g, const char **s, bool at_start, bool globstar)
{
	if (!globstar || **s != '*') {
		append_token(g, STAR, 0);
		g->strategy = GENERAL;
		return;
	}
	(*s)++;
	if (**s == '/')
		(*s)++;
	if (**s == 0) {
		append_token(g, ANY_TEXT, 0);
		g->strategy = g->strategy == EXACT ? PREFIX : GENERAL;
	} else {
		append_token(g, ANY_DIRS, 0);
		g->strategy = GENERAL;
	}
	if (at_start)
		g->strategy = SUFFIX;
}

int bld_glob_new(const char *pattern, bool globstar, struct bld_glob **ret, struct sw_error *err)
{
	struct bld_glob *g;
	const char *s = pattern;
	bool ok = true;

	if (strlen(pattern) > PATTERN_MAX_BYTES)
		return sw_fail(err, SW_ETOOBIG, "a pattern is longer than %d bytes",
			       PATTERN_MAX_BYTES);
	g = sw_new(struct bld_glob);
	g->strategy = EXACT;
	g->pattern = sw_strdup(pattern);
	while (ok && *s != 0) {
		const char *start = s;
		uint32_t c = next_char(&s);

		if (c == '*') {
			parse_stars(g, &s, start == pattern, globstar);
		} else if (c == '?') {
			append_token(g, ANY_CHAR, 0);
			g->strategy = GENERAL;
		} else if (c == '[') {
			ok = parse_class(g, &s);
			g->strategy = GENERAL;
		} else if (c == '\\') {
			ok = *s != 0;
			if (ok)
				append_token(g, LITERAL, next_char(&s));
			g->strategy = GENERAL;
		} else {
			append_token(g, LITERAL, c);
		}
	}
	if (!ok) {
		bld_glob_free(g);
		return fail_syntax(pattern, err);
	}
	*ret = g;
	return 0;
}

void bld_glob_free(struct bld_glob *g)
{
	if (g == NULL)
		return;
	for (size_t i = 0; i < g->n_tokens; i++)
		free(g->tokens[i].ranges);
	free(g->tokens);
	free(g->pattern);
	free(g);
}

static bool in_class(const struct token *t, uint32_t c)
{
	bool found = false;

	for (size_t i = 0; i < t->n_ranges && !found; i++)
		found = c >= t->ranges[i].lo && c <= t->ranges[i].hi;
	return found != t->negated;
}

/*
 * Adds `position`, a token index, to the set of positions that the match has reached. If the token
 * at that position can match the empty string, the next position is added too.
 */
static void add_position(const struct bld_glob *g, bool *reached, size_t position)
{
	reached[position] = true;
	while (position < g->n_tokens && g->tokens[position].kind != LITERAL &&
	       g->tokens[position].kind != ANY_CHAR && g->tokens[position].kind != CLASS)
		reached[++position] = true;
}

/* Consumes the character `c` at `position`, and adds the resulting positions to `next`. */
static void advance_position(const struct bld_glob *g, bool *next, size_t position, uint32_t c)
{
	const struct token *t = &g->tokens[position];

	switch (t->kind) {
	case LITERAL:
		if (c == t->character)
			add_position(g, next, position + 1);
		return;
	case ANY_CHAR:
		if (c != '/')
			add_position(g, next, position + 1);
		return;
	case CLASS:
		if (in_class(t, c))
			add_position(g, next, position + 1);
		return;
	case STAR:
		if (c != '/')
			add_position(g, next, position);
		return;
	case ANY_TEXT:
		add_position(g, next, position);
		return;
	case ANY_DIRS:
		next[position] = true; /* only a slash can end this token */
		if (c == '/')
			add_position(g, next, position + 1);
		return;
	}
}

/* With `is_prefix`, returns whether some continuation of `path` could match. */
static bool match_general(const struct bld_glob *g, const char *path, bool is_prefix)
{
	bool *current = sw_new_n(bool, g->n_tokens + 1), *next = sw_new_n(bool, g->n_tokens + 1),
	     matched;

	add_position(g, current, 0);
	while (*path != 0) {
		uint32_t c = next_char(&path);
		bool *previous = current;

		memset(next, 0, g->n_tokens + 1);
		for (size_t k = 0; k < g->n_tokens; k++)
			if (current[k])
				advance_position(g, next, k, c);
		current = next;
		next = previous;
	}
	matched = current[g->n_tokens];
	for (size_t k = 0; is_prefix && k < g->n_tokens; k++)
		matched |= current[k];
	free(current);
	free(next);
	return matched;
}

bool bld_glob_match(const struct bld_glob *g, const char *path)
{
	const char *tail = g->pattern + 2; /* for SUFFIX: the text after the leading "**" */

	switch (g->strategy) {
	case EXACT:
		return sw_streq(g->pattern, path);
	case PREFIX:
		return strncmp(g->pattern, path, strcspn(g->pattern, "*")) == 0;
	case SUFFIX:
		return sw_ends_with(path, tail) || (*tail == '/' && sw_streq(path, tail + 1));
	default:
		return match_general(g, path, /* is_prefix */ false);
	}
}

bool bld_glob_has_wildcard(const char *pattern)
{
	for (; *pattern != 0; pattern++) {
		if (*pattern == '\\' && pattern[1] != 0)
			pattern++;
		else if (strchr("*?[", *pattern) != NULL)
			return true;
	}
	return false;
}

bool bld_glob_may_match_below(const struct bld_glob *g, const char *dir)
{
	sw_autofree char *prefix = sw_asprintf("%s/", dir);

	return match_general(g, prefix, /* is_prefix */ true);
}
