/* The one place where a Problem is made. */
#include "proto/condition/problems.h"

#include "base/assert.h"
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <stddef.h>
#include <string.h>

enum { TEXT_MAX_BYTES = 1 << 20, WHAT_MAX_BYTES = 80 };

/* ---- finding rows ---- */

const struct problem_row *problem_next_row(const struct problem_row *previous)
{
	if (previous == NULL)
		return problem_rows;
	if (previous == &problem_rows[N_PROBLEM_IDS - 1])
		return reported_rows;
	return previous[1].code != NULL ? previous + 1 : NULL;
}

const struct problem_row *problem_find_row(const char *code)
{
	for (const struct problem_row *row = NULL; (row = problem_next_row(row)) != NULL;)
		if (sw_streq(row->code, code))
			return row;
	return NULL;
}

const struct problem_row *problem_row_of_phrase(enum problem_subject subject, const char *phrase)
{
	for (const struct problem_row *row = reported_rows; row->code != NULL; row++)
		if (row->subject == subject && sw_streq(row->phrase, phrase))
			return row;
	switch (subject) {
	case ABOUT_SERVICE:
		return &problem_rows[PROBLEM_SERVICE_OTHER];
	case ABOUT_ROUTE:
		return &problem_rows[PROBLEM_ROUTE_OTHER];
	case ABOUT_LEADER:
		return &problem_rows[PROBLEM_LEADER_OTHER];
	default:
		SW_ASSERT(subject == ABOUT_NODE);
		return &problem_rows[PROBLEM_NODE_OTHER];
	}
}

/* ---- placeholders ---- */

static const struct placeholder {
	const char *text;
	size_t offset;
} placeholders[] = {
	{"{SERVICE}", offsetof(struct problem_words, service)},
	{"{KEY}", offsetof(struct problem_words, key)},
	{"{ROUTE}", offsetof(struct problem_words, route)},
	{"{VOLUME}", offsetof(struct problem_words, volume)},
	{"{TARGET}", offsetof(struct problem_words, target)},
	{"{PROJECT}", offsetof(struct problem_words, project)},
	{"{NODE}", offsetof(struct problem_words, node)},
	{"{COUNT}", offsetof(struct problem_words, count)},
	{"{AGE}", offsetof(struct problem_words, age)},
	{"{WHAT}", offsetof(struct problem_words, what)},
};

/* `text` begins with a placeholder, and is moved past it. */
static const char *take_word(const char **text, const struct problem_words *words)
{
	for (size_t i = 0; i < SW_COUNT(placeholders); i++) {
		const char *rest = sw_skip_prefix(*text, placeholders[i].text);

		if (rest == NULL)
			continue;
		*text = rest;
		return *(const char *const *)((const char *)words + placeholders[i].offset);
	}
	return NULL;
}

/* The words are not searched for placeholders, since nodes and users choose some of them. */
static char *expand(const char *text, const struct problem_words *words)
{
	struct sw_buf result = SW_BUF_INIT(TEXT_MAX_BYTES);

	while (*text != 0) {
		if (*text != '{') {
			sw_buf_add_char(&result, *text++);
			continue;
		}
		const char *word = take_word(&text, words);

		SW_ASSERT(word != NULL);
		sw_buf_add_str(&result, word);
	}
	return sw_buf_take(&result);
}

/* A directory's name may have spaces, or whatever else a shell would act on. */
static char *expand_command(const char *text, const struct problem_words *words)
{
	struct problem_words quoted = *words;
	sw_autofree char *volume = words->volume != NULL ? tie_quote(words->volume) : NULL;

	quoted.volume = volume;
	return expand(text, &quoted);
}

/* ---- names and keys ---- */

static char *make_name(const struct problem_row *row, const struct problem_words *words)
{
	static const char *const names[] = {
		[ABOUT_SERVICE] = "{SERVICE}",        [ABOUT_ROUTE] = "{SERVICE}",
		[ABOUT_VOLUME] = "{VOLUME}",          [ABOUT_TARGET] = "The backup target {TARGET}",
		[ABOUT_PROJECT] = "{PROJECT}",        [ABOUT_NODE] = "{NODE}",
		[ABOUT_LEADER] = PROBLEM_LEADER_NAME, [ABOUT_CLUSTER] = "",
	};

	return expand(names[row->subject], words);
}

uint64_t problem_key(const char *topic, const char *subject)
{
	return (sw_hash_str(topic) * 31 + sw_hash_str(subject)) | 1;
}

static char *phrase_of_title(char *title, const char *name)
{
	SW_ASSERT(sw_skip_prefix(title, name) != NULL);
	return title + strlen(name) + strlen(" ");
}

static uint64_t make_trouble_key(const struct problem_row *row, const struct problem_words *words)
{
	const char *phrase = row->phrase != NULL ? row->phrase : words->what;

	if (row->subject == ABOUT_NODE)
		return problem_key("trouble", phrase);
	return problem_key(phrase, row->subject == ABOUT_ROUTE ? words->route : words->service);
}

static uint64_t make_key(const struct problem_row *row, const struct problem_words *words,
			 const char *name)
{
	sw_autofree char *title =
		expand(row->key_title != NULL ? row->key_title : row->title, words);
	char *phrase;

	switch (row->key_style) {
	case KEY_BY_SERVICE:
		return problem_key("service", name);
	case KEY_BY_PHRASE:
		/* The phrase may end with an age, which must not make a new problem as it grows. */
		phrase = phrase_of_title(title, name);
		phrase[strcspn(phrase, "0123456789")] = 0;
		return problem_key(phrase, name);
	case KEY_BY_NODES:
		return problem_key("nodes", phrase_of_title(title, name));
	case KEY_BY_TROUBLE:
		return make_trouble_key(row, words);
	case KEY_BY_OUTAGE:
		return problem_key("managers", "outage");
	case KEY_BY_TITLE:
		break;
	}
	return problem_key("title", title);
}

/* ---- problems ---- */

Pb__Problem *problem_new(const struct problem_row *row, const struct problem_words *words)
{
	Pb__Problem *p = msg_new(&pb__problem__descriptor);
	/* A node's phrase may be of any length. */
	sw_autofree char *what =
		words->what != NULL ? sw_shorten(words->what, WHAT_MAX_BYTES) : NULL;
	struct problem_words shown = *words;

	shown.what = what;
	p->code = sw_strdup(row->code);
	p->kind = row->severity;
	p->is_remark = row->is_remark;
	p->name = make_name(row, words);
	p->title = expand(row->title, &shown);
	p->command = expand_command(row->next_step, words);
	p->key = make_key(row, words, p->name);
	return p;
}

void problem_make_plural(Pb__Problem *p, const struct problem_row *row, const char *count)
{
	SW_ASSERT(row->plural != NULL);
	free(p->title);
	p->title = expand(row->plural, &(struct problem_words){.count = count});
}

void problem_count_more_nodes(Pb__Problem *p, size_t n_more)
{
	sw_autofree char *alone = p->title;

	p->title = sw_asprintf("%s (and %zu more node%s)", alone, n_more, n_more == 1 ? "" : "s");
}

void problem_set_next_step(Pb__Problem *p, char *owned_command)
{
	free(p->command);
	p->command = owned_command;
}

Pb__Choice *choice_new(const char *label, char *owned_command)
{
	Pb__Choice *choice = msg_new(&pb__choice__descriptor);

	msg_set_str(&choice->label, label);
	if (owned_command != NULL)
		choice->command = owned_command;
	return choice;
}

void problem_add_choice(Pb__Problem *p, const char *label, char *owned_command)
{
	msg_add(&p->choices, &p->n_choices, choice_new(label, owned_command));
}
