/*
 * Looks up DNS names in views. A view is this node's copy of one network's services and endpoints.
 * A service has a virtual IP address (VIP), and an endpoint is a task's address in the network.
 */
#include "overlay/dns/dns_zone.h"

#include "base/str.h"

#include <stdio.h>
#include <string.h>

/* How good a match is for the task that asks, from worst to best. */
enum match_quality { MATCH_NO_ADDRESS, MATCH_STARTING, MATCH_READY, MATCH_SELF, N_QUALITIES };

struct address_search {
	const struct zone_client *client;
	uint64_t stack_id;                   /* the client's stack, or 0 */
	enum match_quality starting_quality; /* what a starting task is worth for this name */
	const struct view *view;             /* the network being searched */
	const Pb__Endpoint *self;            /* the client in that network, or NULL */
	bool is_own_name; /* the name is one of that endpoint's, and `owns_names` is set */
	const struct view *best_view;
	bool is_best_own_name; /* is_own_name, for that network */
	unsigned best_rank;
	struct zone_result *result;
	bool found_unreachable_address; /* such addresses are left out of the result */
};

static uint64_t stack_of(const struct view *v, uint64_t service_id)
{
	const Pb__ServiceView *service = view_get_service(v, service_id);

	return service != NULL ? service->stack_id : 0;
}

/*
 * The client's own stack always wins, even with no address: no answer is better than another
 * stack's database. Next comes the quality, and then whether the network is the stack's own.
 */
static unsigned rank_match(const struct address_search *s, uint64_t service_id,
			   enum match_quality quality)
{
	bool is_own_service = s->stack_id != 0 && stack_of(s->view, service_id) == s->stack_id;
	bool is_own_network = s->stack_id != 0 && s->view->network->stack_id == s->stack_id;

	return (is_own_service * N_QUALITIES + quality) * 2 + is_own_network;
}

/* The result keeps the matches of the best rank, from the first network that has one. */
static void add_match(struct address_search *s, uint64_t service_id, enum match_quality quality,
		      uint32_t address)
{
	struct zone_result *result = s->result;
	unsigned rank = rank_match(s, service_id, quality);

	if (s->best_view == NULL || rank > s->best_rank) {
		s->best_view = s->view;
		s->best_rank = rank;
		s->is_best_own_name = s->is_own_name;
		s->found_unreachable_address = false;
		result->n_addresses = 0;
	}
	if (address == 0 || rank != s->best_rank || s->view != s->best_view)
		return;
	if (!view_address_is_reachable(s->view, address)) {
		s->found_unreachable_address = true;
		return;
	}
	for (size_t i = 0; i < result->n_addresses; i++)
		if (result->addresses[i] == address)
			return;
	if (result->n_addresses < ZONE_ADDRESSES_MAX)
		result->addresses[result->n_addresses++] = address;
}

static bool is_starting(const struct address_search *s, const Pb__Endpoint *e)
{
	return view_endpoint_is_starting(e) ||
	       (e == s->self && s->client->is_starting && !e->draining);
}

static void collect_endpoint(void *arg, const Pb__Endpoint *e)
{
	struct address_search *s = arg;

	if (view_endpoint_accepts_connections(e))
		add_match(s, e->service_id, MATCH_READY, e->address);
	else if (is_starting(s, e) && s->starting_quality != MATCH_NO_ADDRESS)
		add_match(s, e->service_id, s->starting_quality, e->address);
	else
		add_match(s, e->service_id, MATCH_NO_ADDRESS, 0);
}

static void collect_vip(void *arg, const Pb__ServiceView *service)
{
	const struct address_search *s = arg;

	if (s->is_own_name && service->service_id == s->self->service_id)
		return;
	add_match(arg, service->service_id, service->vip != 0 ? MATCH_READY : MATCH_NO_ADDRESS,
		  service->vip);
}

static bool has_service_name(const Pb__Endpoint *e, const char *name)
{
	for (size_t i = 0; i <= e->n_aliases; i++)
		if (strcasecmp(name, i == 0 ? e->service : e->aliases[i - 1]) == 0)
			return true;
	return false;
}

/*
 * A health check that calls its own service must test this task, not a healthy sibling. A task that
 * owns its names still finds the others that share one, since it may be looking for its peers.
 */
static void collect_self(struct address_search *s, const char *name)
{
	const Pb__Endpoint *e = s->self;
	bool is_named = e != NULL && has_service_name(e, name);

	s->is_own_name = is_named && s->client->owns_names;
	if (is_named && is_starting(s, e))
		add_match(s, e->service_id, MATCH_SELF, e->address);
	else if (s->is_own_name)
		add_match(s, e->service_id, MATCH_READY, e->address);
}

static void reserve_name(void *arg, const Pb__ServiceView *service)
{
	add_match(arg, service->service_id, MATCH_NO_ADDRESS, 0);
}

/* "tasks.db" and "db.2" belong to the stack's own "db", even while it has no such task. */
static void reserve_task_name(struct address_search *s, const char *name)
{
	const char *service = sw_skip_prefix(name, "tasks."), *dot = strrchr(name, '.');
	char buffer[DNS_NAME_SIZE];

	if (service == NULL && dot != NULL && dot[1 + strspn(dot + 1, "0123456789")] == 0) {
		snprintf(buffer, sizeof buffer, "%.*s", (int)(dot - name), name);
		service = buffer;
	}
	if (service != NULL)
		view_find_services(s->view, service, reserve_name, s);
}

static const Pb__Endpoint *find_client(const struct view *v, const struct zone_client *client)
{
	return ordered_map_get(&v->endpoints, ordered_map_id_key(client->task_id));
}

/* Returns how many of the network's services and tasks have the name. */
static size_t search_network(struct address_search *s, const struct view *v, const char *name)
{
	size_t n_services;

	s->view = v;
	s->self = find_client(v, s->client);
	s->starting_quality = MATCH_STARTING;
	if (sw_skip_prefix(name, "all-tasks.") != NULL) {
		s->starting_quality = MATCH_READY;
		name += strlen("all-");
	} else if (sw_skip_prefix(name, "tasks.") != NULL &&
		   (s->self == NULL || !is_starting(s, s->self))) {
		s->starting_quality = MATCH_NO_ADDRESS; /* proxies take this list for healthy */
	}
	collect_self(s, name);
	reserve_task_name(s, name);
	n_services = view_find_services(v, name, collect_vip, s);
	return n_services + view_find_endpoints(v, name, collect_endpoint, s);
}

/* Leaves the first `n_fixed` addresses in place. */
static void shuffle(struct zone_result *result, size_t n_fixed, struct sw_rand *rand)
{
	for (size_t i = result->n_addresses; i > n_fixed + 1; i--) {
		size_t k = n_fixed + (size_t)sw_rand_below(rand, i - n_fixed);
		uint32_t tmp = result->addresses[i - 1];

		result->addresses[i - 1] = result->addresses[k];
		result->addresses[k] = tmp;
	}
}

/* Parses a name such as "4.3.2.1.in-addr.arpa" into the address 1.2.3.4. */
static bool parse_reverse_name(const char *name, uint32_t *ret)
{
	unsigned a, b, c, d;
	int end = 0;

	/* NOLINTNEXTLINE(cert-err34-c): three digits cannot overflow */
	if (sscanf(name, "%3u.%3u.%3u.%3u.in-addr.arpa%n", &d, &c, &b, &a, &end) != 4 || end == 0 ||
	    name[end] != 0 || a > 255 || b > 255 || c > 255 || d > 255)
		return false;
	*ret = a << 24 | b << 16 | c << 8 | d;
	return true;
}

static const char *network_name(const struct view *v)
{
	return v->network != NULL && v->network->spec != NULL ? v->network->spec->name : "";
}

/*
 * Removes the network's name, if present, from the end of `name`: in the network "backend",
 * "db.backend" becomes "db".
 */
static const char *strip_network_suffix(const struct view *v, const char *name, char *buffer,
					size_t size)
{
	const char *network = network_name(v);
	size_t name_len = strlen(name), suffix_len = strlen(network);

	if (suffix_len == 0 || name_len < suffix_len + 2 || name_len - suffix_len > size ||
	    name[name_len - suffix_len - 1] != '.' ||
	    strcasecmp(name + name_len - suffix_len, network) != 0)
		return name;
	snprintf(buffer, size, "%.*s", (int)(name_len - suffix_len - 1), name);
	return buffer;
}

/*
 * Finds the task or service that has `address`, and writes its full name to `out`. Returns false if
 * nothing in this network has that address.
 */
static bool reverse_lookup(const struct view *v, uint32_t address, char *out, size_t size)
{
	const Pb__ServiceView *service = view_service_by_vip(v, address);
	const Pb__Endpoint *e = view_endpoint_by_address(v, address);
	const char *network = network_name(v);
	size_t n;

	if (e != NULL)
		view_format_task_name(e, out, size);
	else if (service != NULL)
		snprintf(out, size, "%s", service->name);
	else
		return false;
	n = strlen(out);
	if (*network != 0)
		snprintf(out + n, size - n, ".%s", network);
	return true;
}

enum zone_verdict zone_lookup(const struct view *const *views, size_t n_views,
			      const struct zone_client *client, const struct dns_query *q,
			      struct sw_rand *rand, struct zone_result *ret)
{
	struct address_search s = {.client = client, .result = ret};
	size_t n_matches = 0;
	uint32_t address;

	ret->n_addresses = 0;
	ret->ptr_name[0] = 0;
	if (q->class != DNS_CLASS_IN)
		return ZONE_FORWARD;
	if (q->type == DNS_PTR) {
		if (!parse_reverse_name(q->name, &address))
			return ZONE_FORWARD;
		for (size_t i = 0; i < n_views; i++)
			if (reverse_lookup(views[i], address, ret->ptr_name, sizeof ret->ptr_name))
				return ZONE_ANSWER;
		return ZONE_FORWARD;
	}
	for (size_t i = 0; i < n_views && s.stack_id == 0; i++) {
		const Pb__Endpoint *self = find_client(views[i], client);

		s.stack_id = self != NULL ? stack_of(views[i], self->service_id) : 0;
	}
	for (size_t i = 0; i < n_views; i++) {
		char buffer[DNS_NAME_SIZE];
		const char *name = strip_network_suffix(views[i], q->name, buffer, sizeof buffer);

		n_matches += search_network(&s, views[i], name);
	}
	if (n_matches == 0)
		return ZONE_FORWARD;
	if (q->type != DNS_A)
		ret->n_addresses = 0;
	else if (ret->n_addresses == 0 && s.found_unreachable_address)
		return ZONE_NOT_YET_REACHABLE;
	shuffle(ret, s.is_best_own_name, rand); /* a program listens on the first address */
	return ZONE_ANSWER;
}
