/* Applies the --X-add and --X-rm options, which change the lists in a spec. */
#include "cli/service_flags_internal.h"

#include "base/id.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "cli/env_flags.h"
#include "proto/msg.h"

#include <arpa/inet.h>
#include <strings.h>

/* ---- lists of strings ---- */

typedef bool (*same_fn)(const char *existing, const char *given);

static bool same_text(const char *existing, const char *given)
{
	return sw_streq(existing, given);
}

/* "A" and "A=x" both match "A=1". */
static bool same_name(const char *existing, const char *given)
{
	size_t n = strcspn(given, "=");

	return strncmp(existing, given, n) == 0 && (existing[n] == '=' || existing[n] == 0);
}

/* A host name may have several addresses. The name alone matches all of them. */
static bool same_host(const char *existing, const char *given)
{
	size_t n = strlen(given);

	return sw_streq(existing, given) || (strncmp(existing, given, n) == 0 &&
					     existing[n] == ':' && strchr(given, ':') == NULL);
}

/* NET_ADMIN and cap_net_admin are the same. */
bool flag_same_cap(const char *existing, const char *given)
{
	existing += strncasecmp(existing, "CAP_", 4) == 0 ? 4 : 0;
	given += strncasecmp(given, "CAP_", 4) == 0 ? 4 : 0;
	return strcasecmp(existing, given) == 0;
}

static int remove_text(char **list, size_t *n, const char *given, same_fn same,
		       struct sw_error *err)
{
	size_t kept = 0, n_before = *n;

	for (size_t i = 0; i < n_before; i++) {
		if (same(list[i], given))
			free(list[i]);
		else
			list[kept++] = list[i];
	}
	*n = kept;
	return kept < n_before ? 0 : sw_fail(err, SW_ENOTFOUND, "the service has no \"%s\"", given);
}

static void add_text(char ***list, size_t *n, const char *given, same_fn same)
{
	for (size_t i = 0; i < *n; i++) {
		if (same((*list)[i], given)) {
			msg_set_str(&(*list)[i], given);
			return;
		}
	}
	msg_add_str(list, n, given);
}

#define ADD(name) int flag_add_##name(Pb__ServiceSpec *s, const char *value, struct sw_error *err)
#define RM(name)  int flag_rm_##name(Pb__ServiceSpec *s, const char *value, struct sw_error *err)

#define REMOVE_TEXT(name, part, field, same)                                               \
	RM(name)                                                                           \
	{                                                                                  \
		return remove_text(s->part->field, &s->part->n_##field, value, same, err); \
	}
#define TEXTS(name, part, field, same)                                       \
	ADD(name)                                                            \
	{                                                                    \
		(void)err;                                                   \
		add_text(&s->part->field, &s->part->n_##field, value, same); \
		return 0;                                                    \
	}                                                                    \
	REMOVE_TEXT(name, part, field, same)

REMOVE_TEXT(dns, task->container, dns, same_text)
TEXTS(dns_option, task->container, dns_options, same_text)
TEXTS(dns_search, task->container, dns_search, same_text)
REMOVE_TEXT(env, task->container, env, same_name)
TEXTS(group, task->container, group_add, same_text)
REMOVE_TEXT(host, task->container, extra_hosts, same_host)

static bool is_address(const char *s)
{
	unsigned char out[16];

	return inet_pton(AF_INET, s, out) == 1 || inet_pton(AF_INET6, s, out) == 1;
}

ADD(dns)
{
	if (!is_address(value))
		return flag_expected("an address", value, err);
	add_text(&s->task->container->dns, &s->task->container->n_dns, value, same_text);
	return 0;
}

ADD(env)
{
	sw_autofree char *line = NULL;
	int rc = env_flag(value, &line, err);

	if (rc == 0)
		add_text(&s->task->container->env, &s->task->container->n_env, line, same_name);
	return rc;
}

/* Accepts NAME:ADDRESS or NAME=ADDRESS. An IPv6 address may be in brackets. */
ADD(host)
{
	size_t n = strcspn(value, ":="), len;
	sw_autofree char *address = sw_strdup(value[n] != 0 ? value + n + 1 : "");
	sw_autofree char *line = NULL;

	len = strlen(address);
	if (len > 2 && address[0] == '[' && address[len - 1] == ']') {
		memmove(address, address + 1, len - 2);
		address[len - 2] = 0;
	}
	if (n == 0 || (!is_address(address) && !sw_streq(address, "host-gateway")))
		return flag_expected("NAME:ADDRESS", value, err);
	line = sw_asprintf("%.*s:%s", (int)n, value, address);
	add_text(&s->task->container->extra_hosts, &s->task->container->n_extra_hosts, line,
		 same_text);
	return 0;
}

/*
 * Adds a capability to `list`, which is cap_add or cap_drop. If it is in `other`, the opposite
 * list, it is only removed from there, which restores the node's default. The special name RESET is
 * the only way to clear a list.
 */
static int add_cap(char ***list, size_t *n, char **other, size_t *n_other, const char *value)
{
	struct sw_error ignored;

	for (size_t i = 0; i < *n; i++)
		if (flag_same_cap((*list)[i], value))
			return 0;
	if (flag_same_cap(value, "RESET"))
		flag_clear_texts(*list, n);
	else if (remove_text(other, n_other, value, flag_same_cap, &ignored) != 0)
		add_text(list, n, value, flag_same_cap);
	return 0;
}

ADD(cap_add)
{
	Pb__ContainerSpec *c = s->task->container;

	(void)err;
	return add_cap(&c->cap_add, &c->n_cap_add, c->cap_drop, &c->n_cap_drop, value);
}

ADD(cap_drop)
{
	Pb__ContainerSpec *c = s->task->container;

	(void)err;
	return add_cap(&c->cap_drop, &c->n_cap_drop, c->cap_add, &c->n_cap_add, value);
}

/* Spaces in constraints are ignored. */
static bool same_constraint(const char *existing, const char *given)
{
	for (;; existing++, given++) {
		while (*existing == ' ')
			existing++;
		while (*given == ' ')
			given++;
		if (*existing != *given)
			return false;
		if (*existing == 0)
			return true;
	}
}

ADD(constraint)
{
	(void)err;
	ENSURE(s->task->placement, Pb__Placement, placement);
	add_text(&s->task->placement->constraints, &s->task->placement->n_constraints, value,
		 same_constraint);
	return 0;
}

RM(constraint)
{
	ENSURE(s->task->placement, Pb__Placement, placement);
	return remove_text(s->task->placement->constraints, &s->task->placement->n_constraints,
			   value, same_constraint, err);
}

static int parse_preference(const char *value, const char **ret, struct sw_error *err)
{
	*ret = sw_after(value, "spread=");
	return *ret != NULL && **ret != 0 ? 0 : flag_expected("spread=KEY", value, err);
}

ADD(preference)
{
	const char *key;
	int rc = parse_preference(value, &key, err);

	ENSURE(s->task->placement, Pb__Placement, placement);
	if (rc == 0)
		msg_add_str(&s->task->placement->spread, &s->task->placement->n_spread, key);
	return rc;
}

RM(preference)
{
	const char *key;
	int rc = parse_preference(value, &key, err);

	ENSURE(s->task->placement, Pb__Placement, placement);
	return rc != 0 ? rc
		       : remove_text(s->task->placement->spread, &s->task->placement->n_spread, key,
				     same_text, err);
}

/* ---- lists of pairs ---- */

static int add_pair(Pb__KeyValue ***kv, size_t *n, const char *value, struct sw_error *err)
{
	size_t key_len = strcspn(value, "=");
	sw_autofree char *key = sw_strndup(value, key_len);

	if (key_len == 0)
		return flag_expected("KEY=VALUE", value, err);
	msg_kv_set(kv, n, key, value[key_len] == '=' ? value + key_len + 1 : "");
	return 0;
}

/* Removes the elements that `matches` selects from a repeated field. */
static int remove_if(void *vec, size_t *n,
		     bool (*matches)(const ProtobufCMessage *m, const char *value),
		     const char *value, struct sw_error *err)
{
	ProtobufCMessage **items = vec;
	size_t kept = 0, n_before = *n;

	for (size_t i = 0; i < n_before; i++) {
		if (matches(items[i], value))
			msg_free(items[i]);
		else
			items[kept++] = items[i];
	}
	*n = kept;
	return kept < n_before ? 0 : sw_fail(err, SW_ENOTFOUND, "the service has no \"%s\"", value);
}

/* Replaces the item that `matches` selects, or appends one. Repeating an item changes nothing. */
static void upsert_item(void *vec, size_t *n,
			bool (*matches)(const ProtobufCMessage *m, const char *value),
			const char *value, void *given)
{
	ProtobufCMessage **items = *(ProtobufCMessage ***)vec;

	for (size_t i = 0; i < *n; i++) {
		if (!matches(items[i], value))
			continue;
		msg_free(items[i]);
		items[i] = given;
		return;
	}
	msg_add(vec, n, given);
}

static bool pair_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__KeyValue *)m)->key, value);
}

#define PAIRS(name, field, n_field)                                                \
	ADD(name)                                                                  \
	{                                                                          \
		return add_pair(&s->field, &s->n_field, value, err);               \
	}                                                                          \
	RM(name)                                                                   \
	{                                                                          \
		return remove_if(s->field, &s->n_field, pair_matches, value, err); \
	}

PAIRS(label, labels, n_labels)
PAIRS(container_label, task->container->labels, task->container->n_labels)

ADD(sysctl)
{
	Pb__ContainerSpec *c = s->task->container;

	return strchr(value, '=') != NULL ? add_pair(&c->sysctls, &c->n_sysctls, value, err)
					  : flag_expected("KEY=VALUE", value, err);
}

RM(sysctl)
{
	return remove_if(s->task->container->sysctls, &s->task->container->n_sysctls, pair_matches,
			 value, err);
}

ADD(log_opt)
{
	sw_autofree char *key = sw_strndup(value, strcspn(value, "="));

	if (!spec_supports_log_option(key))
		cli_warn("--log-opt: %s has no effect: only max-size and max-file are supported",
			 key);
	ENSURE(s->task->log, Pb__LogDriver, log_driver);
	return add_pair(&s->task->log->options, &s->task->log->n_options, value, err);
}

/* ---- lists of objects ---- */

/*
 * Adds a secret or config, replacing any with the same target. With `absolute`, a relative target
 * gets a leading slash.
 */
static int add_ref(Pb__FileRef ***refs, size_t *n, const char *value, bool absolute,
		   struct sw_error *err)
{
	Pb__FileRef *ref;
	int rc = spec_file_ref(value, &ref, err);

	if (rc != 0)
		return rc;
	if (absolute && ref->target[0] != '/') {
		sw_autofree char *target = sw_asprintf("/%s", ref->target);

		msg_set_str(&ref->target, target);
	}
	for (size_t i = 0; i < *n; i++) {
		if (sw_streq((*refs)[i]->target, ref->target)) {
			msg_free(&(*refs)[i]->base);
			(*refs)[i] = ref;
			return 0;
		}
	}
	msg_add(refs, n, ref);
	return 0;
}

static bool ref_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__FileRef *)m)->name, value);
}

ADD(secret)
{
	return add_ref(&s->task->container->secrets, &s->task->container->n_secrets, value, false,
		       err);
}

RM(secret)
{
	return remove_if(s->task->container->secrets, &s->task->container->n_secrets, ref_matches,
			 value, err);
}

ADD(config)
{
	return add_ref(&s->task->container->configs, &s->task->container->n_configs, value, true,
		       err);
}

RM(config)
{
	return remove_if(s->task->container->configs, &s->task->container->n_configs, ref_matches,
			 value, err);
}

static bool mount_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__Mount *)m)->target, value);
}

ADD(mount)
{
	Pb__ContainerSpec *c = s->task->container;
	Pb__Mount *m;
	int rc = spec_mount(value, &m, err);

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
	const Pb__NetworkUse *u = (const Pb__NetworkUse *)m;

	return sw_streq(u->name, value) ||
	       (u->network_id != 0 && sw_streq(sw_id(u->network_id).s, value));
}

static Pb__NetworkUse *find_network(const Pb__TaskSpec *t, const char *value)
{
	for (size_t i = 0; i < t->n_networks; i++)
		if (network_matches(&t->networks[i]->base, value))
			return t->networks[i];
	return NULL;
}

ADD(network)
{
	Pb__NetworkUse *u;
	int rc = spec_network(value, &u, err);

	if (rc == 0 && u->n_driver_opts > 0)
		cli_warn("--network: driver-opt has no effect: interfaces have no options");
	if (rc == 0 && *u->ipv6_address != 0)
		cli_warn("--network: ip6 has no effect: networks have IPv4 addresses only");
	if (rc != 0)
		return rc;
	/* A bare name keeps the aliases and the address that the service has on that network. */
	if (strchr(value, '=') == NULL && find_network(s->task, value) != NULL)
		msg_free(&u->base);
	else
		upsert_item(&s->task->networks, &s->task->n_networks, network_matches, u->name, u);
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

/* A port that is already published is not added again. */
ADD(port)
{
	Pb__PortConfig **ports = NULL;
	size_t n = 0;
	int rc = spec_publish(value, &ports, &n, err);

	for (size_t i = 0; i < n; i++) {
		bool exists = false;

		for (size_t k = 0; k < s->n_ports; k++)
			exists = exists || msg_equal(&s->ports[k]->base, &ports[i]->base);
		if (exists || rc != 0)
			msg_free(&ports[i]->base);
		else
			msg_add(&s->ports, &s->n_ports, ports[i]);
	}
	free(ports);
	return rc;
}

/*
 * Accepts TARGET[/PROTOCOL] or the long form of --publish-add. As in Docker, the published port is
 * not compared: 8080:80 matches every port whose target is 80.
 */
static bool port_matches(const ProtobufCMessage *m, const char *value)
{
	const Pb__PortConfig *p = (const Pb__PortConfig *)m;
	Pb__PortConfig **ports = NULL;
	size_t n = 0;
	bool found = false;

	if (spec_publish(value, &ports, &n, NULL) != 0)
		n = 0;
	for (size_t i = 0; i < n; i++) {
		const Pb__PortConfig *wanted = ports[i];

		found = found || (p->target == wanted->target && p->protocol == wanted->protocol &&
				  (strstr(value, "mode=") == NULL || p->mode == wanted->mode));
		msg_free(&ports[i]->base);
	}
	free(ports);
	return found;
}

RM(port)
{
	/* Adding the port to a scratch spec checks its syntax. */
	Pb__ServiceSpec *scratch = service_flags_spec();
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
	int rc = spec_ulimit(value, &u, err);

	if (rc == 0)
		upsert_item(&c->ulimits, &c->n_ulimits, ulimit_matches, u->name, u);
	return rc;
}

RM(ulimit)
{
	return remove_if(s->task->container->ulimits, &s->task->container->n_ulimits,
			 ulimit_matches, value, err);
}

static bool generic_matches(const ProtobufCMessage *m, const char *value)
{
	return sw_streq(((const Pb__GenericResource *)m)->kind, value);
}

ADD(generic)
{
	size_t k = strcspn(value, "=");
	Pb__GenericResource *g;
	uint64_t amount;

	if (k == 0 || value[k] == 0 || !sw_parse_u64(value + k + 1, INT64_MAX, &amount) ||
	    amount == 0)
		return flag_expected("KIND=N", value, err);
	ENSURE(s->task->reservations, Pb__Resources, resources);
	g = sw_new(Pb__GenericResource);
	pb__generic_resource__init(g);
	g->kind = sw_strndup(value, k);
	g->amount = amount;
	upsert_item(&s->task->reservations->generic, &s->task->reservations->n_generic,
		    generic_matches, g->kind, g);
	return 0;
}

RM(generic)
{
	ENSURE(s->task->reservations, Pb__Resources, resources);
	return remove_if(s->task->reservations->generic, &s->task->reservations->n_generic,
			 generic_matches, value, err);
}
