#include "cli/compose/yaml.h"

#include "base/interpolate.h"
#include "base/mem.h"
#include "base/str.h"

#include <yaml.h>

enum { CHUNK_BYTES = 64 << 10, ANCHORS_MAX = 10000 };

/* A pool is a list of chunks, from which memory is handed out sequentially. */
struct chunk {
	struct chunk *next;
	size_t used, size;
	_Alignas(16) char data[];
};

struct yaml_pool {
	struct chunk *head;
};

struct yaml_pool *yaml_pool_new(void)
{
	return sw_new(struct yaml_pool);
}

void yaml_pool_free(struct yaml_pool *p)
{
	if (p == NULL)
		return;
	for (struct chunk *c = p->head, *next; c; c = next) {
		next = c->next;
		free(c);
	}
	free(p);
}

void *yaml_pool_alloc(struct yaml_pool *p, size_t n_bytes)
{
	struct chunk *c = p->head;
	void *block;

	n_bytes = (n_bytes + 15) & ~(size_t)15;
	if (c == NULL || c->size - c->used < n_bytes) {
		size_t size = n_bytes > CHUNK_BYTES ? n_bytes : CHUNK_BYTES;

		c = sw_alloc(sizeof *c + size);
		c->size = size;
		c->next = p->head;
		p->head = c;
	}
	block = c->data + c->used;
	c->used += n_bytes;
	return block;
}

char *yaml_pool_strndup(struct yaml_pool *p, const char *s, size_t n)
{
	char *copy = yaml_pool_alloc(p, n + 1);

	memcpy(copy, s, n);
	return copy;
}

struct yaml_node *yaml_new(struct yaml_pool *p, enum yaml_kind kind, const struct yaml_node *origin)
{
	struct yaml_node *n = yaml_pool_alloc(p, sizeof *n);

	n->kind = kind;
	n->text = "";
	if (origin) {
		n->file = origin->file;
		n->line = origin->line;
		n->col = origin->col;
		n->end_line = origin->end_line;
		n->end_col = origin->end_col;
		n->source_index = origin->source_index;
		n->variables = origin->variables;
		n->defaulted = origin->defaulted;
	}
	return n;
}

void yaml_add_variable(struct yaml_pool *p, struct yaml_node *n, const char *name, bool is_filled)
{
	struct yaml_variable *v = yaml_pool_alloc(p, sizeof *v);

	*v = (struct yaml_variable){n->variables, yaml_pool_strndup(p, name, strlen(name)),
				    is_filled};
	n->variables = v;
}

void yaml_add_variables(struct yaml_pool *p, struct yaml_node *n,
			const struct interpolate_uses *uses)
{
	for (char **name = uses->filled; name != NULL && *name != NULL; name++)
		yaml_add_variable(p, n, *name, /* is_filled */ true);
	for (char **name = uses->empty; name != NULL && *name != NULL; name++)
		yaml_add_variable(p, n, *name, /* is_filled */ false);
	for (char **name = uses->defaulted; name != NULL && *name != NULL; name++) {
		struct yaml_variable *v = yaml_pool_alloc(p, sizeof *v);

		*v = (struct yaml_variable){n->defaulted,
					    yaml_pool_strndup(p, *name, strlen(*name))};
		n->defaulted = v;
	}
}

struct yaml_node *yaml_new_string(struct yaml_pool *p, const char *text,
				  const struct yaml_node *origin)
{
	struct yaml_node *n = yaml_new(p, YAML_SCALAR, origin);

	n->len = strlen(text);
	n->text = yaml_pool_strndup(p, text, n->len);
	n->quoted = true;
	return n;
}

/*
 * Grows an array in the pool. The old copies remain until the pool is freed. Since the size doubles
 * each time, all the old copies together are smaller than the current array.
 */
static void *grow_array(struct yaml_pool *p, void *old, size_t n, size_t *cap, size_t item_size)
{
	void *grown;

	if (n < *cap)
		return old;
	*cap = *cap ? *cap * 2 : 4;
	grown = yaml_pool_alloc(p, *cap * item_size);
	if (n > 0)
		memcpy(grown, old, n * item_size);
	return grown;
}

void yaml_append_item(struct yaml_pool *p, struct yaml_node *seq, struct yaml_node *item)
{
	seq->items =
		grow_array(p, seq->items, seq->n_children, &seq->cap, sizeof(struct yaml_node *));
	seq->items[seq->n_children++] = item;
}

void yaml_append_pair(struct yaml_pool *p, struct yaml_node *map, struct yaml_node *key,
		      struct yaml_node *value)
{
	map->pairs =
		grow_array(p, map->pairs, map->n_children, &map->cap, sizeof(struct yaml_pair));
	map->pairs[map->n_children++] = (struct yaml_pair){key, value};
}

struct yaml_pair *yaml_get_pair(const struct yaml_node *map, const char *key)
{
	if (map == NULL || map->kind != YAML_MAP)
		return NULL;
	for (size_t i = 0; i < map->n_children; i++)
		if (sw_streq(map->pairs[i].key->text, key))
			return &map->pairs[i];
	return NULL;
}

struct yaml_node *yaml_get(const struct yaml_node *map, const char *key)
{
	struct yaml_pair *pair = yaml_get_pair(map, key);

	return pair ? pair->value : NULL;
}

const char *yaml_get_text(const struct yaml_node *map, const char *key)
{
	struct yaml_node *n = yaml_get(map, key);

	return n && n->kind == YAML_SCALAR && !yaml_is_null(n) ? n->text : NULL;
}

void yaml_set(struct yaml_pool *p, struct yaml_node *map, const char *key, struct yaml_node *value)
{
	struct yaml_pair *pair = yaml_get_pair(map, key);

	if (pair)
		pair->value = value;
	else
		yaml_append_pair(p, map, yaml_new_string(p, key, value), value);
}

void yaml_remove(struct yaml_node *map, const char *key)
{
	struct yaml_pair *pair = yaml_get_pair(map, key);

	if (pair == NULL)
		return;
	memmove(pair, pair + 1, (size_t)(map->pairs + map->n_children - (pair + 1)) * sizeof *pair);
	map->n_children--;
}

bool yaml_is_null(const struct yaml_node *n)
{
	static const char *const null_spellings[] = {"", "~", "null", "Null", "NULL"};

	if (n->kind != YAML_SCALAR || n->quoted)
		return false;
	for (size_t i = 0; i < SW_COUNT(null_spellings); i++)
		if (sw_streq(n->text, null_spellings[i]))
			return true;
	return false;
}

const char *yaml_kind_name(const struct yaml_node *n)
{
	if (n->kind == YAML_MAP)
		return "a mapping";
	if (n->kind == YAML_SEQ)
		return "a list";
	return yaml_is_null(n) ? "null" : "a single value";
}

size_t yaml_node_value_count(const struct yaml_node *n)
{
	return 1 + n->len / 64; /* a long string counts as several values toward YAML_VALUES_MAX */
}

/* ---- building the tree from libyaml's events ---- */

struct anchor {
	char *name;
	struct yaml_node *node;
};

struct yaml_reader {
	yaml_parser_t parser;
	struct yaml_pool *pool;
	struct diag *diag;
	uint16_t file_number;
	struct yaml_node *stack[YAML_DEPTH_MAX];        /* the open sequences and mappings */
	struct yaml_node *pending_keys[YAML_DEPTH_MAX]; /* keys that await their values */
	size_t depth;
	size_t n_nodes;
	struct anchor *anchors;
	size_t n_anchors, cap_anchors;
	struct yaml_node *root;
	bool failed;
};

static void fail_at(struct yaml_reader *r, const yaml_mark_t *mark, const char *message)
{
	diag_report_at(r->diag, DIAG_ERROR, r->file_number, (uint32_t)mark->line + 1,
		       (uint32_t)mark->column + 1, NULL, "%s", message);
	r->failed = true;
}

static struct yaml_node *new_node_from_event(struct yaml_reader *r, enum yaml_kind kind,
					     const yaml_event_t *e)
{
	struct yaml_node *n;

	if (++r->n_nodes > YAML_FILE_NODES_MAX) {
		fail_at(r, &e->start_mark, "the file has more than 100000 values; split it");
		return NULL;
	}
	n = yaml_new(r->pool, kind, NULL);
	n->file = r->file_number;
	n->line = (uint32_t)e->start_mark.line + 1;
	n->col = (uint32_t)e->start_mark.column + 1;
	n->end_line = (uint32_t)e->end_mark.line + 1;
	n->end_col = (uint32_t)e->end_mark.column + 1;
	return n;
}

/* A pair is added to its mapping as soon as its value begins. */
static void mark_top_level_key(struct yaml_reader *r)
{
	if (r->depth == 0 || r->root->kind != YAML_MAP)
		return;
	if (r->depth > 1)
		r->root->pairs[r->root->n_children - 1].key->holds_anchor = true;
	else if (r->pending_keys[0] != NULL)
		r->pending_keys[0]->holds_anchor = true;
}

static void add_anchor(struct yaml_reader *r, const yaml_char_t *name, struct yaml_node *n,
		       const yaml_event_t *e)
{
	if (name == NULL)
		return;
	if (r->n_anchors >= ANCHORS_MAX) {
		fail_at(r, &e->start_mark, "a document may have at most 10000 anchors");
		return;
	}
	mark_top_level_key(r);
	sw_grow(r->anchors, r->cap_anchors, r->n_anchors + 1);
	r->anchors[r->n_anchors++] = (struct anchor){sw_strdup((const char *)name), n};
}

/* Returns the node that an alias refers to. The latest definition of an anchor wins. */
static struct yaml_node *resolve_alias(struct yaml_reader *r, const yaml_event_t *e)
{
	const char *name = (const char *)e->data.alias.anchor;
	char message[160];

	for (size_t i = r->n_anchors; i-- > 0;) {
		struct yaml_node *n = r->anchors[i].node;

		if (!sw_streq(r->anchors[i].name, name))
			continue;
		if (!n->is_being_parsed)
			return n;
		snprintf(message, sizeof message, "alias *%.60s refers to a value that contains it",
			 name);
		fail_at(r, &e->start_mark, message);
		return NULL;
	}
	snprintf(message, sizeof message, "undefined anchor &%.60s", name);
	fail_at(r, &e->start_mark, message);
	return NULL;
}

static void attach_node(struct yaml_reader *r, struct yaml_node *n, const yaml_event_t *e)
{
	struct yaml_node *parent, **key;

	if (r->depth == 0) {
		r->root = n;
		return;
	}
	parent = r->stack[r->depth - 1];
	if (parent->kind == YAML_SEQ) {
		yaml_append_item(r->pool, parent, n);
		return;
	}
	key = &r->pending_keys[r->depth - 1];
	if (*key) {
		yaml_append_pair(r->pool, parent, *key, n);
		*key = NULL;
	} else if (n->kind != YAML_SCALAR) {
		fail_at(r, &e->start_mark, "the key of a mapping must be a single value");
	} else if (parent->n_children >= YAML_MAP_KEYS_MAX) {
		fail_at(r, &e->start_mark, "a mapping may have at most 10000 keys");
	} else {
		*key = n;
	}
}

static void begin_collection(struct yaml_reader *r, struct yaml_node *n, const yaml_event_t *e)
{
	if (r->depth >= YAML_DEPTH_MAX) {
		fail_at(r, &e->start_mark, "values are nested more than 64 levels deep");
		return;
	}
	n->is_being_parsed = true;
	r->pending_keys[r->depth] = NULL;
	r->stack[r->depth++] = n;
}

/* Orders pairs by key. Pairs with equal keys keep their order from the file. */
static int compare_pair_keys(const void *pa, const void *pb)
{
	const struct yaml_pair *const *a = pa, *const *b = pb;
	int order = strcmp((*a)->key->text, (*b)->key->text);

	return order ? order : (*a < *b ? -1 : *a > *b);
}

/*
 * Reports repeated keys, including the merge key `<<`. The keys are sorted first, to avoid
 * comparing every key of a long mapping with every other.
 */
static void check_duplicate_keys(struct yaml_reader *r, const struct yaml_node *map)
{
	sw_autofree const struct yaml_pair **sorted = NULL;

	if (map->n_children < 2)
		return;
	sorted = sw_new_n(const struct yaml_pair *, map->n_children);
	for (size_t i = 0; i < map->n_children; i++)
		sorted[i] = &map->pairs[i];
	qsort(sorted, map->n_children, sizeof *sorted, compare_pair_keys);
	for (size_t i = 1; i < map->n_children; i++) {
		const struct yaml_node *first = sorted[i - 1]->key, *second = sorted[i]->key;

		if (!sw_streq(first->text, second->text))
			continue;
		diag_report(r->diag, DIAG_ERROR, second, NULL, "duplicate key \"%.80s\"",
			    second->text);
		diag_add_note(r->diag, first, "first defined here");
	}
}

static void end_collection(struct yaml_reader *r, const yaml_event_t *e)
{
	struct yaml_node *n = r->stack[--r->depth];

	n->is_being_parsed = false;
	n->end_line = (uint32_t)e->end_mark.line + 1;
	n->end_col = (uint32_t)e->end_mark.column + 1;
	if (n->kind == YAML_MAP)
		check_duplicate_keys(r, n);
}

static void read_tag(struct yaml_node *n, const yaml_char_t *tag)
{
	const char *t = (const char *)tag;

	n->has_reset_tag = t && sw_streq(t, "!reset");
	n->has_override_tag = t && sw_streq(t, "!override");
}

static void handle_scalar(struct yaml_reader *r, const yaml_event_t *e)
{
	struct yaml_node *n = new_node_from_event(r, YAML_SCALAR, e);
	const char *text = (const char *)e->data.scalar.value;
	const char *tag = (const char *)e->data.scalar.tag;

	if (n == NULL)
		return;
	if (memchr(text, 0, e->data.scalar.length)) {
		fail_at(r, &e->start_mark, "a value must not contain a NUL byte");
		return;
	}
	n->len = e->data.scalar.length;
	n->text = yaml_pool_strndup(r->pool, text, n->len);
	n->quoted = e->data.scalar.style != YAML_PLAIN_SCALAR_STYLE ||
		    (tag != NULL && sw_streq(tag, YAML_STR_TAG));
	read_tag(n, e->data.scalar.tag);
	add_anchor(r, e->data.scalar.anchor, n, e);
	attach_node(r, n, e);
}

static void handle_collection(struct yaml_reader *r, const yaml_event_t *e, enum yaml_kind kind)
{
	bool is_seq = kind == YAML_SEQ;
	struct yaml_node *n = new_node_from_event(r, kind, e);

	if (n == NULL)
		return;
	read_tag(n, is_seq ? e->data.sequence_start.tag : e->data.mapping_start.tag);
	add_anchor(r, is_seq ? e->data.sequence_start.anchor : e->data.mapping_start.anchor, n, e);
	attach_node(r, n, e);
	if (!r->failed)
		begin_collection(r, n, e);
}

/* Handles one event from libyaml. Returns true at the end of the document. */
static bool handle_event(struct yaml_reader *r, const yaml_event_t *e)
{
	struct yaml_node *n;

	switch (e->type) {
	case YAML_SCALAR_EVENT:
		handle_scalar(r, e);
		return false;
	case YAML_SEQUENCE_START_EVENT:
		handle_collection(r, e, YAML_SEQ);
		return false;
	case YAML_MAPPING_START_EVENT:
		handle_collection(r, e, YAML_MAP);
		return false;
	case YAML_SEQUENCE_END_EVENT:
	case YAML_MAPPING_END_EVENT:
		end_collection(r, e);
		return false;
	case YAML_ALIAS_EVENT:
		n = resolve_alias(r, e);
		if (n)
			attach_node(r, n, e);
		return false;
	case YAML_DOCUMENT_END_EVENT:
	case YAML_STREAM_END_EVENT:
		return true;
	default:
		return false;
	}
}

static void report_parser_error(struct yaml_reader *r)
{
	const yaml_parser_t *p = &r->parser;
	const yaml_mark_t *m = &p->problem_mark;

	if (p->error == YAML_READER_ERROR)
		diag_report_at(r->diag, DIAG_ERROR, r->file_number, 0, 0, NULL,
			       "invalid UTF-8 text at byte %zu: %s", p->problem_offset,
			       p->problem ? p->problem : "bad character");
	else
		diag_report_at(r->diag, DIAG_ERROR, r->file_number, (uint32_t)m->line + 1,
			       (uint32_t)m->column + 1, NULL, "invalid YAML: %s%s%s",
			       p->problem ? p->problem : "syntax error", p->context ? " " : "",
			       p->context ? p->context : "");
	r->failed = true;
}

struct yaml_reader *yaml_open(struct yaml_pool *p, struct diag *d, uint16_t file_number,
			      const char *text, size_t n)
{
	struct yaml_reader *r = sw_new(struct yaml_reader);

	r->pool = p;
	r->diag = d;
	r->file_number = file_number;
	if (!yaml_parser_initialize(&r->parser))
		abort(); /* out of memory */
	yaml_parser_set_input_string(&r->parser, (const unsigned char *)text, n);
	if (n > YAML_BYTES_MAX) {
		diag_report_at(d, DIAG_ERROR, file_number, 0, 0, NULL,
			       "the file is larger than 4 MB");
		r->failed = true;
	}
	return r;
}

/* As in Compose, an anchor stays valid in the later documents of its file. */
static void clear_anchors(struct yaml_reader *r)
{
	while (r->n_anchors > 0)
		free(r->anchors[--r->n_anchors].name);
}

bool yaml_next_document(struct yaml_reader *r, struct yaml_node **ret)
{
	bool document_ended = false;

	r->root = NULL;
	while (!document_ended && !r->failed) {
		yaml_event_t e;

		if (!yaml_parser_parse(&r->parser, &e)) {
			report_parser_error(r);
			break;
		}
		document_ended = handle_event(r, &e);
		yaml_event_delete(&e);
	}
	*ret = r->failed ? NULL : r->root;
	return !r->failed;
}

void yaml_warn_if_more_documents(struct yaml_reader *r)
{
	yaml_event_t e;

	if (r->failed || !yaml_parser_parse(&r->parser, &e))
		return;
	if (e.type == YAML_DOCUMENT_START_EVENT)
		diag_report_at(r->diag, DIAG_WARNING, r->file_number,
			       (uint32_t)e.start_mark.line + 1, 1, NULL,
			       "a second document begins here; only the first is read");
	yaml_event_delete(&e);
}

void yaml_close(struct yaml_reader *r)
{
	yaml_parser_delete(&r->parser);
	clear_anchors(r);
	free(r->anchors);
	free(r);
}
