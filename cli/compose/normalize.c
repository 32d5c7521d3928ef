/*
 * Replaces the short forms in a stack file with long ones. For example, the port "8080:80" becomes
 * a mapping with `published` and `target`. The new YAML nodes keep the source positions of the
 * nodes that they replace.
 */
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/check.h"
#include "cli/compose/port_ranges.h"
#include "cli/compose/spec.h"
#include "proto/container/device_request.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <stdio.h>

static void put_text(struct schema_checker *c, struct yaml_node *map, const char *key,
		     const char *text)
{
	if (text && *text)
		yaml_set(c->pool, map, key, yaml_new_string(c->pool, text, map));
}

static void put_number(struct schema_checker *c, struct yaml_node *map, const char *key,
		       uint64_t value)
{
	char text[24];
	struct yaml_node *n;

	snprintf(text, sizeof text, "%llu", (unsigned long long)value);
	n = yaml_new_string(c->pool, text, map);
	n->print_unquoted = true;
	yaml_set(c->pool, map, key, n);
}

static void put_true(struct schema_checker *c, struct yaml_node *map, const char *key)
{
	struct yaml_node *n = yaml_new_string(c->pool, "true", map);

	n->print_unquoted = true;
	yaml_set(c->pool, map, key, n);
}

/* Most short forms are scalars, so callers also use this function to recognize a short form. */
static bool is_non_null_scalar(const struct yaml_node *n)
{
	return n->kind == YAML_SCALAR && !yaml_is_null(n);
}

/* Creates a mapping that replaces a short form. */
static struct yaml_node *new_long_form_map(struct schema_checker *c, const struct yaml_node *origin)
{
	struct yaml_node *map = yaml_new(c->pool, YAML_MAP, origin);

	map->from_short_form = true;
	return map;
}

static bool expect_list(struct schema_checker *c, const struct yaml_node *n,
			const struct compose_path *path)
{
	if (n->kind == YAML_SEQ)
		return true;
	diag_report(c->diag, DIAG_ERROR, n, path, "must be a list, not %s", yaml_kind_name(n));
	return false;
}

/* ---- ports ---- */

/* Indexed by Pb__PortConfig.protocol. */
static const char *const protocols[] = {"tcp", "udp", "sctp"};

static struct yaml_node *port_to_long_form(struct schema_checker *c, const Pb__PortConfig *p,
					   const struct yaml_node *origin)
{
	struct yaml_node *map = new_long_form_map(c, origin);

	put_text(c, map, "mode", "ingress");
	put_text(c, map, "host_ip", p->host_ip);
	put_number(c, map, "target", p->target);
	if (p->published)
		put_number(c, map, "published", p->published);
	put_text(c, map, "protocol", protocols[p->protocol]);
	return map;
}

/* Parses `text`, which may be a range of ports, and appends its mappings to `list`. */
static void append_ports(struct schema_checker *c, struct yaml_node *list, const char *text,
			 const struct yaml_node *item, const struct compose_path *path)
{
	struct sw_error err = {0};
	Pb__PortConfig **ports = NULL;
	size_t n_ports = 0;

	if (spec_parse_short_ports(text, &ports, &n_ports, &err))
		diag_report(c->diag, DIAG_ERROR, item, path, "%s", err.msg);
	if (ports_have_range(ports, n_ports) && !port_ranges_has_room(list))
		ports_expand(&ports, &n_ports);
	for (size_t i = 0; i < n_ports; i++) {
		struct yaml_node *port;

		if (item->kind == YAML_MAP) { /* long form: copy it for each port */
			port = yaml_new(c->pool, YAML_MAP, item);
			for (size_t k = 0; k < item->n_children; k++)
				yaml_append_pair(c->pool, port, item->pairs[k].key,
						 item->pairs[k].value);
			put_number(c, port, "target", ports[i]->target);
			put_number(c, port, "published", ports[i]->published);
		} else {
			port = port_to_long_form(c, ports[i], item);
		}
		port->extra_ports = (uint16_t)ports[i]->extra_ports;
		port->single_target = ports[i]->single_target;
		/*
		 * Let the list exceed its limit by just one item. That is enough for the caller to
		 * report that it is too long.
		 */
		if (list->n_children <= YAML_MAP_KEYS_MAX)
			yaml_append_item(c->pool, list, port);
		msg_free(&ports[i]->base);
	}
	free(ports);
}

static bool is_range(const struct yaml_node *port, const char *key)
{
	const char *text = yaml_get_text(port, key), *dash = text ? strchr(text, '-') : NULL;

	return dash != NULL && dash > text;
}

struct yaml_node *normalize_ports(struct schema_checker *c, struct yaml_node *n,
				  const struct compose_path *path)
{
	struct yaml_node *list = yaml_new(c->pool, YAML_SEQ, n);

	if (!expect_list(c, n, path))
		return NULL;
	for (size_t i = 0; i < n->n_children; i++) {
		struct compose_path item_path = {path, NULL, i};
		struct yaml_node *item = n->items[i];
		sw_autofree char *range = NULL;

		if (is_non_null_scalar(item) && !check_awaits_variable(c, item)) {
			append_ports(c, list, item->text, item, &item_path);
		} else if (is_range(item, "published") &&
			   !check_awaits_variable(c, yaml_get(item, "published")) &&
			   !check_awaits_variable(c, yaml_get(item, "target"))) {
			const char *target = yaml_get_text(item, "target");

			if (target == NULL) {
				diag_report(c->diag, DIAG_ERROR, item, &item_path,
					    "target is required");
				continue;
			}
			range = sw_asprintf("%s:%s", yaml_get_text(item, "published"), target);
			append_ports(c, list, range, item, &item_path);
		} else {
			yaml_append_item(c->pool, list, item);
		}
	}
	return check_list_length(c, list, path) ? list : NULL;
}

/* ---- volumes ---- */

static struct yaml_node *mount_to_long_form(struct schema_checker *c, const Pb__Mount *m,
					    const struct yaml_node *origin)
{
	struct yaml_node *map = new_long_form_map(c, origin), *options;

	put_text(c, map, "type", m->type == PB__MOUNT_TYPE__MOUNT_BIND ? "bind" : "volume");
	put_text(c, map, "source", m->source);
	put_text(c, map, "target", m->target);
	if (m->read_only)
		put_true(c, map, "read_only");
	if (*m->propagation) {
		options = new_long_form_map(c, origin);
		put_text(c, options, "propagation", m->propagation);
		yaml_set(c->pool, map, "bind", options);
	}
	if (m->no_copy) {
		options = new_long_form_map(c, origin);
		put_true(c, options, "nocopy");
		yaml_set(c->pool, map, "volume", options);
	}
	return map;
}

static void check_bind_source(struct schema_checker *c, struct yaml_node *map,
			      const struct compose_path *path)
{
	const char *type = yaml_get_text(map, "type"), *source = yaml_get_text(map, "source");

	if (type == NULL || !sw_streq(type, "bind") || (source && *source))
		return;
	diag_report(c->diag, DIAG_ERROR, map, path,
		    "a bind mount needs a source (a path on the node)");
	map->had_errors = true;
}

struct yaml_node *normalize_volumes(struct schema_checker *c, struct yaml_node *n,
				    const struct compose_path *path)
{
	struct yaml_node *list = yaml_new(c->pool, YAML_SEQ, n);

	if (!expect_list(c, n, path))
		return NULL;
	for (size_t i = 0; i < n->n_children; i++) {
		struct compose_path item_path = {path, NULL, i};
		struct sw_error err = {0};
		Pb__Mount *m = NULL;

		if (!is_non_null_scalar(n->items[i]) || check_awaits_variable(c, n->items[i])) {
			check_bind_source(c, n->items[i], &item_path);
			yaml_append_item(c->pool, list, n->items[i]);
		} else if (spec_parse_short_mount(n->items[i]->text, &m, &err)) {
			diag_report(c->diag, DIAG_ERROR, n->items[i], &item_path, "%s", err.msg);
		} else {
			yaml_append_item(c->pool, list, mount_to_long_form(c, m, n->items[i]));
			msg_free(&m->base);
		}
	}
	return list;
}

/* ---- lists whose items may be abbreviated to one value ---- */

/* Replaces each scalar in the list `n` with the mapping {key: scalar}. */
static struct yaml_node *wrap_items(struct schema_checker *c, struct yaml_node *n,
				    const struct compose_path *path, const char *key)
{
	struct yaml_node *list = yaml_new(c->pool, YAML_SEQ, n);

	if (!expect_list(c, n, path))
		return NULL;
	for (size_t i = 0; i < n->n_children; i++) {
		struct yaml_node *item = n->items[i];

		if (is_non_null_scalar(item)) {
			item = new_long_form_map(c, item);
			put_text(c, item, key, n->items[i]->text);
		}
		yaml_append_item(c->pool, list, item);
	}
	return list;
}

static struct yaml_node *as_list(struct schema_checker *c, struct yaml_node *n)
{
	struct yaml_node *list = n;

	if (n->kind != YAML_SEQ) {
		list = yaml_new(c->pool, YAML_SEQ, n);
		yaml_append_item(c->pool, list, n);
	}
	return list;
}

/* Normalizes a service's list of secrets or configs. */
struct yaml_node *normalize_file_refs(struct schema_checker *c, struct yaml_node *n,
				      const struct compose_path *path)
{
	return wrap_items(c, n, path, "source");
}

struct yaml_node *normalize_env_file(struct schema_checker *c, struct yaml_node *n,
				     const struct compose_path *path)
{
	return wrap_items(c, as_list(c, n), path, "path");
}

struct yaml_node *normalize_http(struct schema_checker *c, struct yaml_node *n,
				 const struct compose_path *path)
{
	return wrap_items(c, as_list(c, n), path, "host");
}

/* ---- lists of names ---- */

/* Converts a list of names to a mapping with empty values. */
struct yaml_node *normalize_name_list(struct schema_checker *c, struct yaml_node *n,
				      const struct compose_path *path)
{
	struct yaml_node *map;

	if (n->kind != YAML_SEQ)
		return n;
	if (!check_list_length(c, n, path))
		return NULL;
	map = yaml_new(c->pool, YAML_MAP, n);
	for (size_t i = 0; i < n->n_children; i++) {
		struct compose_path item_path = {path, NULL, i};
		struct yaml_node *item = n->items[i];

		if (!is_non_null_scalar(item))
			diag_report(c->diag, DIAG_ERROR, item, &item_path, "must be a name, not %s",
				    yaml_kind_name(item));
		else if (yaml_get_pair(map, item->text))
			diag_report(c->diag, DIAG_ERROR, item, &item_path,
				    "duplicate item \"%.60s\"", item->text);
		else
			yaml_append_pair(c->pool, map, item, yaml_new(c->pool, YAML_SCALAR, item));
	}
	return map;
}

struct yaml_node *normalize_depends_on(struct schema_checker *c, struct yaml_node *n,
				       const struct compose_path *path)
{
	struct yaml_node *map = normalize_name_list(c, n, path);

	if (n->kind != YAML_SEQ)
		return n;
	for (size_t i = 0; map && i < map->n_children; i++) {
		map->pairs[i].value = new_long_form_map(c, map->pairs[i].key);
		put_text(c, map->pairs[i].value, "condition", "service_started");
	}
	return map;
}

/* ---- other keys ---- */

/* `nproc: 65535` sets both the soft and the hard limit. */
struct yaml_node *normalize_ulimits(struct schema_checker *c, struct yaml_node *n,
				    const struct compose_path *path)
{
	(void)path;
	for (size_t i = 0; n->kind == YAML_MAP && i < n->n_children; i++) {
		struct yaml_node *value = n->pairs[i].value, *map, *copy;

		if (!is_non_null_scalar(value))
			continue;
		map = new_long_form_map(c, value);
		copy = yaml_new_string(c->pool, value->text, value);
		yaml_set(c->pool, map, "soft", value);
		yaml_set(c->pool, map, "hard", copy);
		n->pairs[i].value = map;
	}
	return n;
}

/* A plain string is short for ["CMD-SHELL", string]. */
struct yaml_node *normalize_health_test(struct schema_checker *c, struct yaml_node *n,
					const struct compose_path *path)
{
	struct yaml_node *list;

	if (is_non_null_scalar(n)) {
		list = yaml_new(c->pool, YAML_SEQ, n);
		yaml_append_item(c->pool, list, yaml_new_string(c->pool, "CMD-SHELL", n));
		yaml_append_item(c->pool, list, n);
		return list;
	}
	if (!expect_list(c, n, path))
		return NULL;
	for (size_t i = 0; i < n->n_children; i++) {
		struct compose_path item_path = {path, NULL, i};

		if (n->items[i]->kind == YAML_SCALAR)
			continue;
		diag_report(c->diag, DIAG_ERROR, n->items[i], &item_path,
			    "must be a single value, not %s", yaml_kind_name(n->items[i]));
		return NULL;
	}
	return n;
}

/* A string or a list stands for the command alone. */
struct yaml_node *normalize_before_backup(struct schema_checker *c, struct yaml_node *n,
					  const struct compose_path *path)
{
	(void)path;
	if (!is_non_null_scalar(n) && n->kind != YAML_SEQ)
		return n;
	struct yaml_node *map = new_long_form_map(c, n);

	yaml_set(c->pool, map, "command", n);
	return map;
}

static char *without_brackets(const char *address)
{
	size_t len = strlen(address);

	if (len > 2 && address[0] == '[' && address[len - 1] == ']')
		return sw_strndup(address + 1, len - 2);
	return sw_strdup(address);
}

static void append_host(struct schema_checker *c, struct yaml_node *list, const char *name,
			size_t name_len, const char *address, const struct yaml_node *origin)
{
	sw_autofree char *bare_address = without_brackets(address);
	sw_autofree char *text = sw_asprintf("%.*s:%s", (int)name_len, name, bare_address);

	yaml_append_item(c->pool, list, yaml_new_string(c->pool, text, origin));
}

static int compare_by_text(const void *pa, const void *pb)
{
	struct yaml_node *const *a = pa, *const *b = pb;

	return strcmp((*a)->text, (*b)->text);
}

/*
 * Converts a mapping of extra hosts to a list. Mappings have no order, so the result is sorted by
 * name, as in Docker.
 */
static struct yaml_node *hosts_from_map(struct schema_checker *c, const struct yaml_node *n,
					const struct compose_path *path)
{
	struct yaml_node *list = yaml_new(c->pool, YAML_SEQ, n);

	for (size_t i = 0; i < n->n_children; i++) {
		const struct yaml_pair *pair = &n->pairs[i];
		struct compose_path item_path = {path, pair->key->text, 0};
		bool is_list = pair->value->kind == YAML_SEQ;

		for (size_t k = 0; k < (is_list ? pair->value->n_children : 1); k++) {
			const struct yaml_node *address =
				is_list ? pair->value->items[k] : pair->value;

			if (is_non_null_scalar(address))
				append_host(c, list, pair->key->text, pair->key->len, address->text,
					    address);
			else
				diag_report(c->diag, DIAG_ERROR, address, &item_path,
					    "must be an address, not %s", yaml_kind_name(address));
		}
	}
	if (list->n_children > 1)
		qsort(list->items, list->n_children, sizeof *list->items, compare_by_text);
	return list;
}

/*
 * Produces a list of "name:address" strings. The input is either a mapping or a list. A list item
 * may use "=" instead of ":".
 */
struct yaml_node *normalize_extra_hosts(struct schema_checker *c, struct yaml_node *n,
					const struct compose_path *path)
{
	struct yaml_node *list = yaml_new(c->pool, YAML_SEQ, n);

	if (n->kind == YAML_MAP)
		return hosts_from_map(c, n, path);
	if (!expect_list(c, n, path))
		return NULL;
	for (size_t i = 0; i < n->n_children; i++) {
		struct compose_path item_path = {path, NULL, i};
		const struct yaml_node *item = n->items[i];
		const char *sep;

		if (!is_non_null_scalar(item)) {
			yaml_append_item(c->pool, list, n->items[i]);
			continue;
		}
		sep = strchr(item->text, '=');
		sep = sep ? sep : strchr(item->text, ':');
		if (sep)
			append_host(c, list, item->text, (size_t)(sep - item->text), sep + 1, item);
		else
			diag_report(
				c->diag, DIAG_WARNING, item, &item_path,
				"has no effect: \"%.60s\" has no address; expected NAME:ADDRESS",
				item->text);
	}
	return list;
}

/* Converts Compose's long form, {source, target, permissions}, to "source:target:permissions". */
struct yaml_node *normalize_devices(struct schema_checker *c, struct yaml_node *n,
				    const struct compose_path *path)
{
	(void)path;
	for (size_t i = 0; n->kind == YAML_SEQ && i < n->n_children; i++) {
		struct yaml_node *item = n->items[i];
		const char *source = yaml_get_text(item, "source");
		const char *target = yaml_get_text(item, "target");
		const char *permissions = yaml_get_text(item, "permissions");
		sw_autofree char *text = NULL;

		if (item->kind != YAML_MAP || source == NULL)
			continue;
		text = sw_asprintf("%s:%s:%s", source, target ? target : source,
				   permissions ? permissions : "rwm");
		n->items[i] =
			yaml_new_string(c->pool, device_is_cdi_name(source) ? source : text, item);
	}
	return n;
}

/*
 * `external: {name: x}` is the old way to write the two keys `external: true` and `name: x`. This
 * function replaces the mapping with "true". Later, convert_external_name (document.c) moves `name`
 * up one level.
 */
struct yaml_node *normalize_external(struct schema_checker *c, struct yaml_node *n,
				     const struct compose_path *path)
{
	struct yaml_node *boolean;

	(void)path;
	if (n->kind != YAML_MAP)
		return n;
	boolean = yaml_new_string(c->pool, "true", n);
	boolean->print_unquoted = true;
	/* Attach the mapping's pairs to the scalar, so that convert_external_name can find them. */
	boolean->pairs = n->pairs;
	boolean->n_children = n->n_children;
	return boolean;
}

/* A misspelled value must not leave a project without the guard that its owner counts on. */
struct yaml_node *normalize_risks(struct schema_checker *c, struct yaml_node *n,
				  const struct compose_path *path)
{
	bool is_unexpanded = is_non_null_scalar(n) && strchr(n->text, '$') != NULL;

	if (!is_non_null_scalar(n) || *n->text == 0 || is_unexpanded)
		return n;
	if (sw_streq(n->text, "refuse") || sw_streq(n->text, "warn"))
		return n;
	diag_report(c->diag, DIAG_ERROR, n, path, "expected refuse or warn");
	return NULL;
}

static struct yaml_node *wrap_in_map(struct schema_checker *c, struct yaml_node *n, const char *key)
{
	struct yaml_node *map;

	if (!is_non_null_scalar(n))
		return n;
	map = new_long_form_map(c, n);
	yaml_set(c->pool, map, key, n);
	return map;
}

struct yaml_node *normalize_build(struct schema_checker *c, struct yaml_node *n,
				  const struct compose_path *path)
{
	(void)path;
	return wrap_in_map(c, n, "context");
}

struct yaml_node *normalize_extends(struct schema_checker *c, struct yaml_node *n,
				    const struct compose_path *path)
{
	(void)path;
	return wrap_in_map(c, n, "service");
}

struct yaml_node *normalize_include(struct schema_checker *c, struct yaml_node *n,
				    const struct compose_path *path)
{
	return wrap_items(c, n, path, "path");
}
