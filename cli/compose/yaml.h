/**
 * Parses YAML with libyaml, and builds a tree whose nodes record their positions in the file. Types
 * are not resolved here: a scalar has only its text and a flag that says whether it was quoted. An
 * alias is a pointer to the anchored node, never a copy, so the tree is really a directed acyclic
 * graph.
 */
#pragma once

#include "cli/compose/diag.h"

enum {
	YAML_DEPTH_MAX = 64,
	YAML_FILE_NODES_MAX = 100000, /* nodes in one file, before aliases are expanded */
	/*
	 * The maximum number of values in all files combined, including the copies made by aliases,
	 * `<<` and `extends`. See yaml_node_value_count.
	 */
	YAML_VALUES_MAX = 1000000,
	YAML_MAP_KEYS_MAX = 10000, /* keys in one mapping */
	YAML_BYTES_MAX = 4 << 20,  /* size of one file */
};

/** An arena for nodes, freed as a whole. */
struct yaml_pool;

struct yaml_pool *yaml_pool_new(void);
void yaml_pool_free(struct yaml_pool *p);
/** Returns zeroed, aligned memory. */
void *yaml_pool_alloc(struct yaml_pool *p, size_t n_bytes);
char *yaml_pool_strndup(struct yaml_pool *p, const char *s, size_t n);

enum yaml_kind { YAML_SCALAR, YAML_SEQ, YAML_MAP };

struct yaml_pair {
	struct yaml_node *key; /* a scalar */
	struct yaml_node *value;
};

/** A variable from which a node has its content. Nodes share such lists, so they never change. */
struct yaml_variable {
	const struct yaml_variable *next;
	const char *name;
	bool is_filled;      /* otherwise it has left an empty string */
	bool is_in_env_file; /* it is not filled, although a service's `env_file` has a value for it */
};

struct yaml_node {
	enum yaml_kind kind;
	uint16_t file;              /* the source file's number, from diag_add_source */
	bool quoted;                /* the scalar was quoted, written as a block, or interpolated */
	bool is_being_parsed;       /* if set, an alias to this node would form a cycle */
	bool had_errors;            /* an invalid child was removed, so don't report missing keys */
	bool print_unquoted;        /* scalar: a number or boolean, printed without quotes */
	bool from_short_form;       /* mapping: generated from a short form, such as "80:80" */
	bool keeps_order;           /* mapping: printed as YAML without sorting its keys */
	bool has_reset_tag;         /* !reset: removes the value set by earlier files */
	bool has_override_tag;      /* !override: replaces the value instead of merging */
	bool holds_anchor;          /* top-level key: its value defines an anchor, at any depth */
	bool replaces_item;         /* value of a list's NAME=VALUE: an earlier item had another */
	bool single_target;         /* item of `ports`: as in PortConfig */
	uint16_t extra_ports;       /* item of `ports`: as in PortConfig */
	uint32_t line, col;         /* 1-based */
	uint32_t end_line, end_col; /* just past the last character */
	uint32_t source_index;      /* list item: its index in the list as written */
	const char *text;           /* scalar: its text */
	size_t len;                 /* length of `text` */
	const char *written; /* scalar: its text before interpolation; NULL if it had no "$" */
	const char *written_number; /* scalar: the number as it was written, if `text` differs */
	struct yaml_node **items;   /* sequence: its items */
	struct yaml_pair *pairs;    /* mapping: its pairs */
	size_t n_children;          /* length of `items` or `pairs` */
	size_t cap;                 /* capacity of `items` or `pairs` */
	const struct yaml_variable *variables; /* a node that is made from this one has them too */
	const struct yaml_variable
		*defaulted; /* those that have a default; only their names are set */
};

/** Reads the documents of a YAML stream one by one. */
struct yaml_reader;

/** Errors are reported to `d`. `file_number` is what diag_add_source returned for `text`. */
struct yaml_reader *yaml_open(struct yaml_pool *p, struct diag *d, uint16_t file_number,
			      const char *text, size_t n);
/**
 * Reads the next document into *ret. Returns false after an error. *ret is NULL if there are no
 * more documents.
 */
bool yaml_next_document(struct yaml_reader *r, struct yaml_node **ret);
/** Warns that the next document, if there is one, is ignored. */
void yaml_warn_if_more_documents(struct yaml_reader *r);
void yaml_close(struct yaml_reader *r);

/** These two functions create a node at the position of `origin` (which may be NULL). */
struct yaml_node *yaml_new(struct yaml_pool *p, enum yaml_kind kind,
			   const struct yaml_node *origin);
struct yaml_node *yaml_new_string(struct yaml_pool *p, const char *text,
				  const struct yaml_node *origin);
void yaml_add_variable(struct yaml_pool *p, struct yaml_node *n, const char *name, bool is_filled);
struct interpolate_uses;
void yaml_add_variables(struct yaml_pool *p, struct yaml_node *n,
			const struct interpolate_uses *uses);
void yaml_append_item(struct yaml_pool *p, struct yaml_node *seq, struct yaml_node *item);
/** Adds a pair without checking whether the key already exists. */
void yaml_append_pair(struct yaml_pool *p, struct yaml_node *map, struct yaml_node *key,
		      struct yaml_node *value);
/** Adds or replaces a pair. */
void yaml_set(struct yaml_pool *p, struct yaml_node *map, const char *key, struct yaml_node *value);
void yaml_remove(struct yaml_node *map, const char *key);

/** Returns NULL if the key is absent, or if `map` is NULL or not a mapping. */
struct yaml_node *yaml_get(const struct yaml_node *map, const char *key);
struct yaml_pair *yaml_get_pair(const struct yaml_node *map, const char *key);
/** The text of the scalar under `key`, or NULL if it is absent, null or not a scalar. */
const char *yaml_get_text(const struct yaml_node *map, const char *key);
/** Whether the node is an unquoted scalar whose text is empty, "~" or "null". */
bool yaml_is_null(const struct yaml_node *n);
/** Returns a phrase for error messages, such as "a mapping" or "a list". */
const char *yaml_kind_name(const struct yaml_node *n);
/**
 * Returns how much the node counts toward YAML_VALUES_MAX, not including its children. Most nodes
 * count as one value, but a long string counts as several.
 */
size_t yaml_node_value_count(const struct yaml_node *n);
