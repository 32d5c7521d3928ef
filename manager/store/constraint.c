#include "manager/store/constraint.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <strings.h>

void constraint_fini(struct constraint *c)
{
	free(c->key);
	sw_strv_free(c->values);
	*c = (struct constraint){0};
}

static bool is_valid_key(const char *s, size_t n)
{
	if (n == 0 || !(isalnum((unsigned char)s[0]) || s[0] == '_'))
		return false;
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)s[i]) && strchr("-_.", s[i]) == NULL && s[i] != '/')
			return false;
	return true;
}

static bool is_valid_value(const char *s)
{
	if (*s == 0)
		return false;
	for (; *s != 0; s++)
		if ((unsigned char)*s < 32)
			return false;
	return true;
}

/* Returns the text in [s, end) without leading and trailing whitespace. */
static char *copy_trimmed(const char *s, const char *end)
{
	while (s < end && isspace((unsigned char)*s))
		s++;
	while (end > s && isspace((unsigned char)end[-1]))
		end--;
	return sw_strndup(s, (size_t)(end - s));
}

static int parse_list(const char *s, char ***ret)
{
	const char *open = strchr(s, '('), *close = strrchr(s, ')');
	char **values = NULL;

	if (open == NULL || close == NULL || close[1] != 0)
		return SW_EINVAL;
	for (const char *p = open + 1;; p++) {
		const char *end = p + strcspn(p, ",)");
		sw_autofree char *item = copy_trimmed(p, end);

		if (!is_valid_value(item)) {
			sw_strv_free(values);
			return SW_EINVAL;
		}
		values = sw_strv_add(values, item);
		p = end;
		if (p == close)
			break;
	}
	*ret = values;
	return 0;
}

static const struct {
	const char *token;
	enum constraint_op op;
} infix_operators[] = {
	{"==", CONSTRAINT_EQ},
	{"!=", CONSTRAINT_NE},
	{" notin ", CONSTRAINT_NOT_IN},
	{" in ", CONSTRAINT_IN},
};

static bool parse_infix(const char *s, struct constraint *c)
{
	for (size_t i = 0; i < SW_COUNT(infix_operators); i++) {
		const char *pos = strstr(s, infix_operators[i].token);

		if (pos == NULL)
			continue;
		c->op = infix_operators[i].op;
		c->key = copy_trimmed(s, pos);
		pos += strlen(infix_operators[i].token);
		if (c->op == CONSTRAINT_IN || c->op == CONSTRAINT_NOT_IN)
			return parse_list(pos, &c->values) == 0;
		sw_autofree char *value = copy_trimmed(pos, pos + strlen(pos));
		c->values = sw_strv_add(NULL, value);
		return is_valid_value(value);
	}
	return false;
}

int constraint_parse(const char *s, struct constraint *ret, struct sw_error *err)
{
	struct constraint c = {0};
	const char *key;
	bool ok;

	if ((key = sw_skip_prefix(s, "has ")) != NULL ||
	    (key = sw_skip_prefix(s, "!has ")) != NULL) {
		c.op = *s == '!' ? CONSTRAINT_HAS_NOT : CONSTRAINT_HAS;
		c.key = copy_trimmed(key, key + strlen(key));
		ok = true;
	} else {
		ok = parse_infix(s, &c);
	}
	if (!ok || !is_valid_key(c.key, strlen(c.key))) {
		constraint_fini(&c);
		return sw_fail(
			err, SW_EINVAL,
			"constraint \"%s\": expected KEY == VALUE, KEY != VALUE, KEY in (A, B), "
			"KEY notin (A, B), has KEY or !has KEY",
			s);
	}
	*ret = c;
	return 0;
}

enum key_kind {
	KEY_ID,
	KEY_HOSTNAME,
	KEY_IP,
	KEY_ROLE,
	KEY_OS,
	KEY_ARCH,
	KEY_NODE_LABEL,
	KEY_ENGINE_LABEL
};

static const struct {
	const char *name;
	enum key_kind kind;
	bool is_prefix; /* `name` is followed by a label's name */
} keys[] = {
	{"node.id", KEY_ID, false},
	{"node.hostname", KEY_HOSTNAME, false},
	{"node.ip", KEY_IP, false},
	{"node.role", KEY_ROLE, false},
	{"node.platform.os", KEY_OS, false},
	{"node.platform.arch", KEY_ARCH, false},
	{"node.labels.", KEY_NODE_LABEL, true},
	{"engine.labels.", KEY_ENGINE_LABEL, true},
};

/* Returns an enum key_kind, or -1. For a label key, sets *ret_label to the label's name. */
static int key_kind_of(const char *key, const char **ret_label)
{
	for (size_t i = 0; i < SW_COUNT(keys); i++) {
		size_t n = strlen(keys[i].name);

		if (keys[i].is_prefix ? strncasecmp(key, keys[i].name, n) == 0 && key[n] != 0
				      : strcasecmp(key, keys[i].name) == 0) {
			*ret_label = key + n;
			return (int)keys[i].kind;
		}
	}
	return -1;
}

int constraint_check_key(const struct constraint *c, struct sw_error *err)
{
	const char *label;

	if (key_kind_of(c->key, &label) >= 0)
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "constraint key \"%s\" is unknown: expected node.id, node.hostname, "
		       "node.ip, node.role, node.platform.os, node.platform.arch, node.labels.NAME "
		       "or engine.labels.NAME",
		       c->key);
}

/* Translates the kernel's name for an architecture into Docker's. */
static const char *canonical_arch(const char *arch)
{
	if (strcasecmp(arch, "x86_64") == 0)
		return "amd64";
	return strcasecmp(arch, "aarch64") == 0 ? "arm64" : arch;
}

const char *constraint_get_node_attribute(const char *key, const Pb__Node *n, char buf[64])
{
	const Pb__NodeDescription *d = n->description;
	struct sw_id_text id = sw_id_format(n->id);
	const char *label;

	switch (key_kind_of(key, &label)) {
	case KEY_ID:
		memcpy(buf, id.text, sizeof id.text);
		return buf;
	case KEY_HOSTNAME:
		return d != NULL ? d->hostname : "";
	case KEY_IP:
		return d != NULL ? d->address : "";
	case KEY_ROLE:
		return n->role == PB__NODE_ROLE__MANAGER ? "manager" : "worker";
	case KEY_OS:
		return d != NULL && d->platform != NULL ? d->platform->os : "";
	case KEY_ARCH:
		return d != NULL && d->platform != NULL ? d->platform->arch : "";
	case KEY_NODE_LABEL:
		return n->spec != NULL ? msg_kv_get(n->spec->labels, n->spec->n_labels, label)
				       : NULL;
	case KEY_ENGINE_LABEL:
		return d != NULL ? msg_kv_get(d->engine_labels, d->n_engine_labels, label) : NULL;
	default:
		return NULL;
	}
}

static bool equals_any_value(const struct constraint *c, const char *actual)
{
	for (char **value = c->values; *value != NULL; value++)
		if (strcasecmp(*value, actual) == 0)
			return true;
	return false;
}

bool constraint_matches_value(const struct constraint *c, const char *actual)
{
	switch (c->op) {
	case CONSTRAINT_HAS:
		return actual != NULL;
	case CONSTRAINT_HAS_NOT:
		return actual == NULL;
	case CONSTRAINT_EQ:
	case CONSTRAINT_IN:
		return equals_any_value(c, actual != NULL ? actual : "");
	default:
		return !equals_any_value(c, actual != NULL ? actual : "");
	}
}

/* `subnet` has the form ADDRESS or ADDRESS/PREFIX. An invalid subnet matches nothing. */
static bool ip_in_subnet(const char *subnet, const char *ip)
{
	char subnet_addr[64];
	const char *slash = strchr(subnet, '/');
	size_t n = slash != NULL ? (size_t)(slash - subnet) : strlen(subnet);
	int family = strchr(subnet, ':') != NULL ? AF_INET6 : AF_INET;
	uint64_t prefix_bits = family == AF_INET6 ? 128 : 32;
	uint8_t subnet_bytes[16] = {0}, ip_bytes[16] = {0};

	if (n >= sizeof subnet_addr)
		return false;
	memcpy(subnet_addr, subnet, n);
	subnet_addr[n] = 0;
	if (slash != NULL && !sw_parse_u64(slash + 1, prefix_bits, &prefix_bits))
		return false;
	if (inet_pton(family, subnet_addr, subnet_bytes) != 1 ||
	    inet_pton(family, ip, ip_bytes) != 1)
		return false;
	for (uint64_t i = 0; i < prefix_bits; i++)
		if (((subnet_bytes[i / 8] ^ ip_bytes[i / 8]) >> (7 - i % 8) & 1) != 0)
			return false;
	return true;
}

static bool ip_matches(const struct constraint *c, const char *ip)
{
	bool listed = false;

	for (char **value = c->values; *value != NULL; value++)
		listed |= ip_in_subnet(*value, ip);
	return c->op == CONSTRAINT_EQ || c->op == CONSTRAINT_IN ? listed : !listed;
}

static bool arch_matches(const struct constraint *c, const char *actual)
{
	bool listed = false;

	for (char **value = c->values; *value != NULL; value++)
		listed |= strcasecmp(canonical_arch(*value), canonical_arch(actual)) == 0;
	return c->op == CONSTRAINT_EQ || c->op == CONSTRAINT_IN ? listed : !listed;
}

bool constraint_matches_node(const struct constraint *c, const Pb__Node *n)
{
	char buf[64];
	const char *label;
	int kind = key_kind_of(c->key, &label);
	const char *actual;

	if (kind < 0)
		return false;
	actual = constraint_get_node_attribute(c->key, n, buf);
	if (c->op == CONSTRAINT_HAS || c->op == CONSTRAINT_HAS_NOT)
		return constraint_matches_value(c, actual);
	if (kind == KEY_IP)
		return ip_matches(c, actual);
	if (kind == KEY_ARCH)
		return arch_matches(c, actual);
	return constraint_matches_value(c, actual);
}

struct constraints constraints_of(const Pb__TaskSpec *spec)
{
	const Pb__Placement *p = spec->placement;
	struct constraints list = {0};

	if (p == NULL)
		return list;
	list.items = sw_new_n(struct constraint, p->n_constraints);
	/* The API refuses invalid constraints. If one is in the store anyway, it is skipped. */
	for (size_t i = 0; i < p->n_constraints; i++)
		if (constraint_parse(p->constraints[i], &list.items[list.n], NULL) == 0)
			list.n++;
	return list;
}

void constraints_fini(struct constraints *list)
{
	for (size_t i = 0; i < list->n; i++)
		constraint_fini(&list->items[i]);
	free(list->items);
}

bool constraints_allow(const struct constraints *list, const Pb__Node *n)
{
	for (size_t i = 0; i < list->n; i++)
		if (!constraint_matches_node(&list->items[i], n))
			return false;
	return true;
}
