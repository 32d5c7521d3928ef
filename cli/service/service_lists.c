/* Applies options such as --env-add and --env-rm, which change the lists in a spec. */
#include "base/path.h"
#include "cli/service/service_flags_internal.h"

#include "base/id.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "cli/service/env_flags.h"
#include "proto/monitor/log_driver.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <arpa/inet.h>
#include <strings.h>

/* ---- lists of strings ---- */

/* Whether an existing item of a list matches an option's value. */
typedef bool (*match_fn)(const char *existing, const char *value);

static bool string_matches(const char *existing, const char *value)
{
	return sw_streq(existing, value);
}

/* Compares only the variables' names, so "A" and "A=x" both match "A=1". */
static bool env_name_matches(const char *existing, const char *value)
{
	size_t name_len = strcspn(value, "=");

	return strncmp(existing, value, name_len) == 0 &&
	       (existing[name_len] == '=' || existing[name_len] == 0);
}

/* A host name may have several NAME:ADDRESS entries. A bare NAME matches all of them. */
static bool host_matches(const char *existing, const char *value)
{
	size_t n = strlen(value);

	return sw_streq(existing, value) || (strncmp(existing, value, n) == 0 &&
					     existing[n] == ':' && strchr(value, ':') == NULL);
}

bool flag_capability_matches(const char *existing, const char *value)
{
	existing += strncasecmp(existing, "CAP_", 4) == 0 ? 4 : 0;
	value += strncasecmp(value, "CAP_", 4) == 0 ? 4 : 0;
	return strcasecmp(existing, value) == 0;
}

static int remove_string(char **list, size_t *n, const char *value, match_fn matches,
			 struct sw_error *err)
{
	size_t n_kept = 0, n_before = *n;

	for (size_t i = 0; i < n_before; i++) {
		if (matches(list[i], value))
			free(list[i]);
		else
			list[n_kept++] = list[i];
	}
	*n = n_kept;
	return n_kept < n_before ? 0 : sw_fail(err, SW_ENOTFOUND, "nothing matches \"%s\"", value);
}

static void upsert_string(char ***list, size_t *n, const char *value, match_fn matches)
{
	for (size_t i = 0; i < *n; i++) {
		if (matches((*list)[i], value)) {
			msg_set_str(&(*list)[i], value);
			return;
		}
	}
	msg_add_str(list, n, value);
}

/* ADD and RM expand to the signatures of the functions that add and remove a list's items. */
#define ADD(name) int flag_add_##name(Pb__ServiceSpec *s, const char *value, struct sw_error *err)
#define RM(name)  int flag_rm_##name(Pb__ServiceSpec *s, const char *value, struct sw_error *err)

/*
 * STRING_LIST defines the ADD and RM functions for a list of strings. STRING_LIST_RM_ONLY is for
 * lists whose ADD function is written by hand.
 */
#define STRING_LIST_RM_ONLY(name, parent, field, matches)                                     \
	RM(name)                                                                              \
	{                                                                                     \
		return remove_string(s->parent->field, &s->parent->n_##field, value, matches, \
				     err);                                                    \
	}
#define STRING_LIST(name, parent, field, matches)                                        \
	ADD(name)                                                                        \
	{                                                                                \
		(void)err;                                                               \
		upsert_string(&s->parent->field, &s->parent->n_##field, value, matches); \
		return 0;                                                                \
	}                                                                                \
	STRING_LIST_RM_ONLY(name, parent, field, matches)

STRING_LIST_RM_ONLY(dns, task->container, dns, string_matches)
STRING_LIST(dns_option, task->container, dns_options, string_matches)
STRING_LIST(dns_search, task->container, dns_search, string_matches)
STRING_LIST_RM_ONLY(env, task->container, env, env_name_matches)
STRING_LIST(group, task->container, group_add, string_matches)
STRING_LIST_RM_ONLY(host, task->container, extra_hosts, host_matches)

static bool is_ip_address(const char *s)
{
	unsigned char parsed[16];

	return inet_pton(AF_INET, s, parsed) == 1 || inet_pton(AF_INET6, s, parsed) == 1;
}

ADD(dns)
{
	if (!is_ip_address(value))
		return invalid_flag_value_error("an IP address", value, err);
	upsert_string(&s->task->container->dns, &s->task->container->n_dns, value, string_matches);
	return 0;
}

ADD(env)
{
	sw_autofree char *entry = NULL;
	int rc = env_flag_parse(value, &entry, err);

	if (rc == 0)
		upsert_string(&s->task->container->env, &s->task->container->n_env, entry,
			      env_name_matches);
	return rc;
}

/* Accepts NAME:ADDRESS or NAME=ADDRESS. An IPv6 address may be in brackets. */
ADD(host)
{
	size_t name_len = strcspn(value, ":="), address_len;
	sw_autofree char *address = sw_strdup(value[name_len] != 0 ? value + name_len + 1 : "");
	sw_autofree char *entry = NULL;

	address_len = strlen(address);
	if (address_len > 2 && address[0] == '[' && address[address_len - 1] == ']') {
		memmove(address, address + 1, address_len - 2);
		address[address_len - 2] = 0;
	}
	if (name_len == 0 || (!is_ip_address(address) && !sw_streq(address, "host-gateway")))
		return invalid_flag_value_error("NAME:ADDRESS", value, err);
	entry = sw_asprintf("%.*s:%s", (int)name_len, value, address);
	upsert_string(&s->task->container->extra_hosts, &s->task->container->n_extra_hosts, entry,
		      string_matches);
	return 0;
}

/*
 * Adds a capability to `list`, which is cap_add or cap_drop. If the capability is in
 * `opposite_list`, it is removed from there instead, because --cap-add and --cap-drop cancel each
 * other out. The special name RESET clears `list`.
 */
static int add_capability(char ***list, size_t *n, char **opposite_list, size_t *n_opposite,
			  const char *value)
{
	struct sw_error ignored;

	for (size_t i = 0; i < *n; i++)
		if (flag_capability_matches((*list)[i], value))
			return 0;
	if (flag_capability_matches(value, "RESET"))
		clear_string_list(*list, n);
	else if (remove_string(opposite_list, n_opposite, value, flag_capability_matches,
			       &ignored) != 0)
		upsert_string(list, n, value, flag_capability_matches);
	return 0;
}

ADD(cap_add)
{
	Pb__ContainerSpec *c = s->task->container;

	(void)err;
	return add_capability(&c->cap_add, &c->n_cap_add, c->cap_drop, &c->n_cap_drop, value);
}

ADD(cap_drop)
{
	Pb__ContainerSpec *c = s->task->container;

	(void)err;
	return add_capability(&c->cap_drop, &c->n_cap_drop, c->cap_add, &c->n_cap_add, value);
}

/* Compares two constraints, ignoring spaces. */
static bool constraint_matches(const char *existing, const char *value)
{
	for (;; existing++, value++) {
		while (*existing == ' ')
			existing++;
		while (*value == ' ')
			value++;
		if (*existing != *value)
			return false;
		if (*existing == 0)
			return true;
	}
}

ADD(constraint)
{
	(void)err;
	ENSURE_MSG(s->task->placement, Pb__Placement, placement);
	upsert_string(&s->task->placement->constraints, &s->task->placement->n_constraints, value,
		      constraint_matches);
	return 0;
}

RM(constraint)
{
	ENSURE_MSG(s->task->placement, Pb__Placement, placement);
	return remove_string(s->task->placement->constraints, &s->task->placement->n_constraints,
			     value, constraint_matches, err);
}

static int parse_placement_pref(const char *value, const char **ret_key, struct sw_error *err)
{
	*ret_key = sw_skip_prefix(value, "spread=");
	return *ret_key != NULL && **ret_key != 0
		       ? 0
		       : invalid_flag_value_error("spread=KEY", value, err);
}

ADD(placement_pref)
{
	const char *key;
	int rc = parse_placement_pref(value, &key, err);

	ENSURE_MSG(s->task->placement, Pb__Placement, placement);
	if (rc == 0)
		msg_add_str(&s->task->placement->spread, &s->task->placement->n_spread, key);
	return rc;
}

RM(placement_pref)
{
	const char *key;
	int rc = parse_placement_pref(value, &key, err);

	ENSURE_MSG(s->task->placement, Pb__Placement, placement);
	return rc != 0 ? rc
		       : remove_string(s->task->placement->spread, &s->task->placement->n_spread,
				       key, string_matches, err);
}

/* ---- lists of key-value pairs ---- */

static int add_pair(Pb__KeyValue ***pairs, size_t *n, const char *value, struct sw_error *err)
{
	size_t key_len = strcspn(value, "=");
	sw_autofree char *key = sw_strndup(value, key_len);

	if (key_len == 0)
		return invalid_flag_value_error("KEY=VALUE", value, err);
	msg_kv_set(pairs, n, key, value[key_len] == '=' ? value + key_len + 1 : "");
	return 0;
}

/* Removes all matching elements from a repeated field. */
static int remove_if(void *array, size_t *n,
		     bool (*matches)(const ProtobufCMessage *m, const char *value),
		     const char *value, struct sw_error *err)
{
	ProtobufCMessage **items = array;
	size_t n_kept = 0, n_before = *n;

	for (size_t i = 0; i < n_before; i++) {
		if (matches(items[i], value))
			msg_free(items[i]);
		else
			items[n_kept++] = items[i];
	}
	*n = n_kept;
	return n_kept < n_before ? 0 : sw_fail(err, SW_ENOTFOUND, "nothing matches \"%s\"", value);
}

/*
 * Stores `item` in place of the first matching element, or appends it if none matches. Takes
 * ownership of `item`. `array_ptr` is the address of the repeated field.
 */
static void upsert_item(void *array_ptr, size_t *n,
			bool (*matches)(const ProtobufCMessage *m, const char *value),
			const char *value, void *item)
{
	ProtobufCMessage **items = *(ProtobufCMessage ***)array_ptr;

	for (size_t i = 0; i < *n; i++) {
		if (!matches(items[i], value))
			continue;
		msg_free(items[i]);
		items[i] = item;
		return;
	}
	msg_add(array_ptr, n, item);
}

static bool key_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__KeyValue *)m)->key, value);
}

/* Defines the ADD and RM functions for a list of key-value pairs. */
#define PAIR_LIST(name, field, n_field)                                           \
	ADD(name)                                                                 \
	{                                                                         \
		return add_pair(&s->field, &s->n_field, value, err);              \
	}                                                                         \
	RM(name)                                                                  \
	{                                                                         \
		return remove_if(s->field, &s->n_field, key_matches, value, err); \
	}

PAIR_LIST(label, labels, n_labels)
PAIR_LIST(container_label, task->container->labels, task->container->n_labels)

ADD(sysctl)
{
	Pb__ContainerSpec *c = s->task->container;

	return strchr(value, '=') != NULL ? add_pair(&c->sysctls, &c->n_sysctls, value, err)
					  : invalid_flag_value_error("KEY=VALUE", value, err);
}

RM(sysctl)
{
	return remove_if(s->task->container->sysctls, &s->task->container->n_sysctls, key_matches,
			 value, err);
}

ADD(log_opt)
{
	sw_autofree char *key = sw_strndup(value, strcspn(value, "="));
	const char *problem =
		log_option_problem(s->task->log != NULL ? s->task->log->name : "", key);

	if (problem != NULL)
		cli_warn("--log-opt: \"%s\" has no effect: %s", key, problem);
	ENSURE_MSG(s->task->log, Pb__LogDriver, log_driver);
	return add_pair(&s->task->log->options, &s->task->log->n_options, value, err);
}

/* ---- lists of objects ---- */

/*
 * Adds a secret or config, replacing any existing one that has the same target. With
 * `make_absolute`, a relative target gets a leading slash.
 */
static int add_file_ref(Pb__FileRef ***refs, size_t *n, const char *value, bool make_absolute,
			struct sw_error *err)
{
	Pb__FileRef *ref;
	int rc = spec_parse_file_ref(value, &ref, err);

	if (rc != 0)
		return rc;
	if (make_absolute && ref->target[0] != '/') {
		sw_autofree char *target = sw_asprintf("/%s", ref->target);

		msg_set_str(&ref->target, target);
	}
	sw_autofree char *path = sw_path_resolve("/run/secrets", ref->target);

	for (size_t i = 0; i < *n; i++) {
		sw_autofree char *other =
			sw_path_resolve(make_absolute ? "/" : "/run/secrets", (*refs)[i]->target);

		if (sw_streq(other, path)) {
			msg_free(&(*refs)[i]->base);
			(*refs)[i] = ref;
			return 0;
		}
	}
	msg_add(refs, n, ref);
	return 0;
}

static bool file_ref_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__FileRef *)m)->name, value);
}

ADD(secret)
{
	return add_file_ref(&s->task->container->secrets, &s->task->container->n_secrets, value,
			    /* make_absolute */ false, err);
}

RM(secret)
{
	return remove_if(s->task->container->secrets, &s->task->container->n_secrets,
			 file_ref_matches, value, err);
}

ADD(config)
{
	return add_file_ref(&s->task->container->configs, &s->task->container->n_configs, value,
			    /* make_absolute */ true, err);
}

RM(config)
{
	return remove_if(s->task->container->configs, &s->task->container->n_configs,
			 file_ref_matches, value, err);
}

static bool mount_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_path_equal(((const Pb__Mount *)m)->target, value);
}

ADD(mount)
{
	Pb__ContainerSpec *c = s->task->container;
	Pb__Mount *m;
	int rc = spec_parse_mount(value, &m, err);

	if (rc == 0)
		upsert_item(&c->mounts, &c->n_mounts, mount_matches, m->target, m);
	return rc;
}

RM(mount)
{
	return remove_if(s->task->container->mounts, &s->task->container->n_mounts, mount_matches,
			 value, err);
}

static bool network_matches(const ProtobufCMessage *m, const char *value)
{
	const Pb__NetworkAttachment *network = (const Pb__NetworkAttachment *)m;

	return sw_streq(network->name, value) ||
	       (network->network_id != 0 &&
		sw_streq(sw_id_format(network->network_id).text, value));
}

static Pb__NetworkAttachment *find_network(const Pb__TaskSpec *t, const char *value)
{
	for (size_t i = 0; i < t->n_networks; i++)
		if (network_matches(&t->networks[i]->base, value))
			return t->networks[i];
	return NULL;
}

ADD(network)
{
	Pb__NetworkAttachment *network;
	int rc = spec_parse_network(value, &network, err);

	if (rc == 0 && network->n_driver_opts > 0)
		cli_warn("--network: driver-opt has no effect: per-interface options are not "
			 "supported");
	if (rc == 0 && *network->ipv6_address != 0)
		cli_warn("--network: ip6 has no effect: only IPv4 is supported");
	if (rc != 0)
		return rc;
	/*
	 * If the service already uses the network, and the option gives only the network's name,
	 * keep the existing aliases and address.
	 */
	if (strchr(value, '=') == NULL && find_network(s->task, value) != NULL)
		msg_free(&network->base);
	else
		upsert_item(&s->task->networks, &s->task->n_networks, network_matches,
			    network->name, network);
	return rc;
}

RM(network)
{
	if (sw_streq(s->task->network_mode, value)) {
		msg_set_str(&s->task->network_mode, "");
		return 0;
	}
	return remove_if(s->task->networks, &s->task->n_networks, network_matches, value, err);
}

/* Skips any port that is identical to one of the service's existing ports. */
ADD(port)
{
	Pb__PortConfig **ports = NULL;
	size_t n = 0, n_existing = s->n_ports;
	int rc = spec_parse_publish_option(value, &ports, &n, err);

	/* Flags edit the list port by port. The manager joins the ports into ranges again. */
	ports_expand(&ports, &n);

	for (size_t i = 0; i < n; i++) {
		bool exists = false;

		for (size_t k = 0; k < n_existing && !exists; k++)
			exists = s->ports[k]->published == ports[i]->published &&
				 msg_equal(&s->ports[k]->base, &ports[i]->base);
		if (exists || rc != 0)
			msg_free(&ports[i]->base);
		else
			msg_add(&s->ports, &s->n_ports, ports[i]);
	}
	free(ports);
	return rc;
}

/*
 * Whether a port matches the value of --publish-rm. `value` is TARGET[/PROTOCOL], or anything else
 * that --publish-add accepts. As in Docker, the published port is not compared: 8080:80 matches
 * every port whose target is 80.
 */
static bool port_matches(const ProtobufCMessage *m, const char *value)
{
	const Pb__PortConfig *p = (const Pb__PortConfig *)m;
	Pb__PortConfig **ports = NULL;
	size_t n = 0;
	bool found = false;

	if (spec_parse_publish_option(value, &ports, &n, NULL) != 0)
		n = 0;
	for (size_t i = 0; i < n; i++) {
		const Pb__PortConfig *pattern = ports[i];

		found = found ||
			(p->target >= pattern->target && p->target <= port_last_target(pattern) &&
			 p->protocol == pattern->protocol &&
			 (strstr(value, "mode=") == NULL || p->mode == pattern->mode));
		msg_free(&ports[i]->base);
	}
	free(ports);
	return found;
}

RM(port)
{
	/* To check the value's syntax, try adding the port to a scratch spec. */
	Pb__ServiceSpec *scratch = service_flags_new_spec();
	int rc = flag_add_port(scratch, value, err);

	msg_free(&scratch->base);
	return rc != 0 ? rc : remove_if(s->ports, &s->n_ports, port_matches, value, err);
}

static bool ulimit_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__Ulimit *)m)->name, value);
}

ADD(ulimit)
{
	Pb__ContainerSpec *c = s->task->container;
	Pb__Ulimit *u;
	int rc = spec_parse_ulimit(value, &u, err);

	if (rc == 0)
		upsert_item(&c->ulimits, &c->n_ulimits, ulimit_matches, u->name, u);
	return rc;
}

RM(ulimit)
{
	return remove_if(s->task->container->ulimits, &s->task->container->n_ulimits,
			 ulimit_matches, value, err);
}

static bool resource_kind_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__GenericResource *)m)->kind, value);
}

ADD(generic_resource)
{
	size_t kind_len = strcspn(value, "=");
	Pb__GenericResource *g;
	uint64_t amount;

	if (kind_len == 0 || value[kind_len] == 0 ||
	    !sw_parse_u64(value + kind_len + 1, INT64_MAX, &amount) || amount == 0)
		return invalid_flag_value_error("KIND=N", value, err);
	ENSURE_MSG(s->task->reservations, Pb__Resources, resources);
	g = sw_new(Pb__GenericResource);
	pb__generic_resource__init(g);
	g->kind = sw_strndup(value, kind_len);
	g->amount = amount;
	upsert_item(&s->task->reservations->generic, &s->task->reservations->n_generic,
		    resource_kind_matches, g->kind, g);
	return 0;
}

RM(generic_resource)
{
	ENSURE_MSG(s->task->reservations, Pb__Resources, resources);
	return remove_if(s->task->reservations->generic, &s->task->reservations->n_generic,
			 resource_kind_matches, value, err);
}
