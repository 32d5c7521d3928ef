/**
 * Placement constraints. Docker supports `key == value` and `key != value`. This project adds
 * `key in (a, b)`, `key notin (a, b)`, `has key` and `!has key`. Values are case-insensitive, and
 * wildcards are not supported.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

#include <stdbool.h>

enum constraint_op {
	CONSTRAINT_EQ,
	CONSTRAINT_NE,
	CONSTRAINT_IN,
	CONSTRAINT_NOT_IN,
	CONSTRAINT_HAS,
	CONSTRAINT_HAS_NOT,
};

struct constraint {
	char *key;
	enum constraint_op op;
	char **values; /* NULL-terminated */
};

void constraint_fini(struct constraint *c);
/** Parses a constraint. Only the syntax is checked; see constraint_check_key. */
int constraint_parse(const char *s, struct constraint *ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Checks that the key is known: node.id, node.hostname, node.ip, node.role, node.platform.os,
 * node.platform.arch, node.labels.NAME or engine.labels.NAME.
 */
int constraint_check_key(const struct constraint *c, struct sw_error *err) SW_MUST_CHECK;
/**
 * Whether `actual` meets the constraint. `actual` is a node's value for the constraint's key, or
 * NULL if the node has none.
 */
bool constraint_matches_value(const struct constraint *c, const char *actual);
bool constraint_matches_node(const struct constraint *c, const Pb__Node *n);
/** Returns the node's value for `key`, or NULL. The result may point into `buf`. */
const char *constraint_get_node_attribute(const char *key, const Pb__Node *n, char buf[64]);

/** All constraints of a spec, parsed once so that many nodes can be tested. */
struct constraints {
	struct constraint *items;
	size_t n;
};
struct constraints constraints_of(const Pb__TaskSpec *spec);
void constraints_fini(struct constraints *list);
bool constraints_allow(const struct constraints *list, const Pb__Node *n);
