#include "manager/http/traefik_rule.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

enum { RULE_MAX = 8192, DEPTH_MAX = 16 };

struct parser {
	const char *next;
	unsigned depth;
	bool gave_up; /* the terms so far say nothing about the rule */
	struct sw_error err;
};

static const struct traefik_term any_request;

void traefik_terms_fini(struct traefik_terms *terms)
{
	free(terms->items);
	*terms = (struct traefik_terms){0};
}

static void give_up(struct parser *p, const char *reason)
{
	if (!p->gave_up)
		sw_fail(&p->err, SW_EINVAL, "its rule %s at \"%.20s\"", reason, p->next);
	p->gave_up = true;
}

static void add_term(struct parser *p, struct traefik_terms *terms, const struct traefik_term *t)
{
	if (terms->n == TRAEFIK_TERMS_MAX) {
		give_up(p, "has too many alternatives");
		return;
	}
	sw_grow(terms->items, terms->cap, terms->n + 1);
	terms->items[terms->n++] = *t;
}

static bool accept_token(struct parser *p, const char *token)
{
	p->next += strspn(p->next, " \t\r\n");
	if (p->gave_up || sw_skip_prefix(p->next, token) == NULL)
		return false;
	p->next += strlen(token);
	return true;
}

static void expect_token(struct parser *p, const char *token)
{
	if (!accept_token(p, token))
		give_up(p, "is invalid");
}

/* The caller frees the result, which is "" after an error. */
static char *parse_string(struct parser *p)
{
	bool quoted = accept_token(p, "`") || accept_token(p, "\"");
	const char *start = p->next, *end = quoted ? strchr(start, start[-1]) : NULL;

	if (end == NULL) {
		give_up(p, "is invalid");
		return sw_strdup("");
	}
	p->next = end + 1;
	return sw_strndup(start, (size_t)(end - start));
}

/* What we don't understand may match any request. */
static struct traefik_term term_of(struct parser *p, const char *matcher, char *argument)
{
	struct traefik_term t = any_request;
	struct sw_error *err = p->err.code == 0 ? &p->err : NULL;

	if (strcasecmp(matcher, "Host") == 0) {
		for (char *c = argument; *c != 0; c++)
			*c = (char)tolower((unsigned char)*c);
		if (http_check_host(argument, err) == 0)
			snprintf(t.host, sizeof t.host, "%s", argument);
	} else if (strcasecmp(matcher, "Path") != 0 && strcasecmp(matcher, "PathPrefix") != 0) {
		sw_fail(err, SW_EUNSUPP,
			"the matcher %.40s is not supported: use Host, Path and PathPrefix, or "
			"x-http for a wildcard host",
			matcher);
	} else if (*argument == 0) {
		sw_fail(err, SW_EINVAL, "its rule has an empty path");
	} else if (http_check_path(argument, err) == 0) {
		t.exact = strcasecmp(matcher, "Path") == 0;
		if (t.exact || !sw_streq(argument, "/"))
			snprintf(t.path, sizeof t.path, "%s", argument);
	}
	return t;
}

static void parse_matcher(struct parser *p, struct traefik_terms *terms)
{
	size_t n = 0;

	while (isalpha((unsigned char)p->next[n]))
		n++;
	sw_autofree char *matcher = sw_strndup(p->next, n);

	p->next += n;
	expect_token(p, "(");
	do {
		sw_autofree char *argument = parse_string(p);
		struct traefik_term t = term_of(p, matcher, argument);

		add_term(p, terms, &t);
	} while (accept_token(p, ","));
	expect_token(p, ")");
}

static void parse_alternatives(struct parser *p, struct traefik_terms *terms);

static void parse_operand(struct parser *p, struct traefik_terms *terms)
{
	sw_auto(traefik_terms) struct traefik_terms negated = {0};

	if (++p->depth > DEPTH_MAX) {
		give_up(p, "is nested too deeply");
	} else if (accept_token(p, "!")) {
		sw_fail(&p->err, SW_EUNSUPP,
			"\"!\" in a rule is not supported: give the excepted path a router of its "
			"own");
		parse_operand(p, &negated);
		add_term(p, terms, &any_request);
	} else if (accept_token(p, "(")) {
		parse_alternatives(p, terms);
		expect_token(p, ")");
	} else {
		parse_matcher(p, terms);
	}
	p->depth--;
}

static bool covers_path(const struct traefik_term *wide, const struct traefik_term *narrow)
{
	return wide->exact ? narrow->exact && sw_streq(wide->path, narrow->path)
			   : sw_skip_prefix(narrow->path, wide->path) != NULL;
}

static void add_intersection(struct parser *p, struct traefik_terms *terms,
			     const struct traefik_term *a, const struct traefik_term *b)
{
	struct traefik_term both = covers_path(a, b) ? *b : *a;

	memcpy(both.host, *a->host != 0 ? a->host : b->host, sizeof both.host);
	if ((*b->host == 0 || sw_streq(both.host, b->host)) &&
	    (covers_path(a, b) || covers_path(b, a)))
		add_term(p, terms, &both);
}

static void parse_conjunction(struct parser *p, struct traefik_terms *terms)
{
	sw_auto(traefik_terms) struct traefik_terms all = {0};

	parse_operand(p, &all);
	while (accept_token(p, "&&")) {
		sw_auto(traefik_terms) struct traefik_terms left = all, right = {0};

		all = (struct traefik_terms){0};
		parse_operand(p, &right);
		for (size_t i = 0; i < left.n; i++)
			for (size_t k = 0; k < right.n; k++)
				add_intersection(p, &all, &left.items[i], &right.items[k]);
	}
	for (size_t i = 0; i < all.n; i++)
		add_term(p, terms, &all.items[i]);
}

static void parse_alternatives(struct parser *p, struct traefik_terms *terms)
{
	do
		parse_conjunction(p, terms);
	while (accept_token(p, "||"));
}

int traefik_parse_rule(const char *text, struct traefik_terms *ret, struct sw_error *err)
{
	struct parser p = {.next = text};

	*ret = (struct traefik_terms){0};
	if (strlen(text) > RULE_MAX)
		give_up(&p, "is too long");
	parse_alternatives(&p, ret);
	if (*p.next != 0)
		give_up(&p, "is invalid");
	if (p.gave_up) {
		ret->n = 0;
		add_term(&p, ret, &any_request);
	}
	if (p.err.code != 0)
		return sw_fail(err, p.err.code, "%s", p.err.msg);
	for (size_t i = 0; i < ret->n; i++)
		if (*ret->items[i].host == 0)
			return sw_fail(
				err, SW_EUNSUPP,
				"its rule names no host: add one, such as Host(`app.example.com`)");
	return ret->n > 0 ? 0 : sw_fail(err, SW_EINVAL, "its rule matches no request");
}
