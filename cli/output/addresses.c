#include "cli/output/addresses.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/output/human.h"
#include "proto/network/ports.h"
#include "proto/task_state.h"

enum { ADDRESSES_MAX = 3 }; /* shown for each port */

struct address_list {
	struct sw_buf text;
	size_t n;
};

static bool is_at_one_address(const Pb__PortConfig *p)
{
	return !sw_is_empty(p->host_ip) && !sw_streq(p->host_ip, "0.0.0.0") &&
	       !sw_streq(p->host_ip, "::");
}

static void add_address(struct address_list *list, const Pb__PortConfig *p, uint32_t number,
			const Pb__Node *node)
{
	if (node == NULL || node->description == NULL ||
	    node->state != PB__NODE_STATE__NODE_READY || list->n++ >= ADDRESSES_MAX)
		return;
	const char *host = is_at_one_address(p) ? p->host_ip : node->description->address;

	sw_buf_addf(&list->text, strchr(host, ':') ? " [%s]:%u" : " %s:%u", host, number);
	if (p->extra_ports > 0)
		sw_buf_addf(&list->text, "-%u", number + p->extra_ports);
}

static void print_port(const struct reporter *out, const Pb__Service *s, const Pb__PortConfig *p,
		       size_t port_index, const struct ordered_map *tasks,
		       const struct object_list *nodes)
{
	struct ordered_map_iter it = ordered_map_seek(tasks, ordered_map_id_key(s->id));
	struct address_list list = {.text = SW_BUF_INIT(4096)};
	bool is_host_mode = p->mode == PB__PUBLISH_MODE__PUBLISH_HOST;
	bool is_loopback = is_at_one_address(p) &&
			   (sw_skip_prefix(p->host_ip, "127.") || sw_streq(p->host_ip, "::1"));

	for (const Pb__Task *t;
	     is_host_mode && (t = ordered_map_next_with_prefix(&it, s->id)) != NULL;) {
		if (task_counts_as_replica(t))
			add_address(&list, p, task_host_port(t, p, port_index),
				    cli_find_by_id(nodes, t->node_id));
	}
	for (size_t i = 0; !is_host_mode && i < nodes->n_items; i++)
		if (list.n == 0 || !is_at_one_address(p))
			add_address(&list, p, p->published, (const Pb__Node *)nodes->items[i]);
	if (list.n > ADDRESSES_MAX)
		sw_buf_addf(&list.text, " and %zu more", list.n - ADDRESSES_MAX);
	if (!sw_is_empty(p->interface))
		sw_buf_addf(&list.text, " (only through %s)", p->interface);
	if (list.n > 0)
		fprintf(out->out, "%s port %u/%s:%s%s\n", s->spec->name, p->target,
			port_protocol_name(p->protocol), sw_buf_str(&list.text),
			is_loopback
				? " (on the nodes; from elsewhere, use \"swarmctl port-forward\")"
				: "");
	sw_buf_fini(&list.text);
}

static int by_service_name(const void *a, const void *b)
{
	return human_compare_names((*(Pb__Service *const *)a)->spec->name,
				   (*(Pb__Service *const *)b)->spec->name);
}

/* A route, or else a port for the web, is more likely to be the site than a database's port. */
static int rank_as_entrance(const Pb__ServiceSpec *s)
{
	int rank = s->n_ports > 0;

	for (size_t i = 0; i < s->n_ports; i++)
		if (s->ports[i]->target == 80 || s->ports[i]->target == 443)
			rank = 2;
	return s->n_http > 0 ? 3 : rank;
}

bool addresses_omit(const struct reporter *out, const struct ordered_map *services,
		    const char *name)
{
	struct ordered_map_iter it = ordered_map_begin(services);
	const Pb__ServiceSpec *entrance = NULL;

	if (!reporter_omits_service(out, name))
		return false;
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		if (rank_as_entrance(s->spec) > 0 && !reporter_omits_service(out, s->spec->name))
			return true;
		if (rank_as_entrance(s->spec) > (entrance != NULL ? rank_as_entrance(entrance) : 0))
			entrance = s->spec;
	}
	return entrance != NULL && !sw_streq(entrance->name, name);
}

void addresses_print(const struct reporter *out, const struct watch *observed,
		     const struct object_list *nodes)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->services);
	size_t n = ordered_map_count(&observed->services);
	sw_autofree const Pb__Service **services = sw_new_n(const Pb__Service *, n + 1);

	for (size_t i = 0; i < n; i++)
		services[i] = ordered_map_next(&it);
	qsort(services, n, sizeof(Pb__Service *), by_service_name);
	for (size_t i = 0; i < n; i++) {
		const Pb__Service *s = services[i];

		if (addresses_omit(out, &observed->services, s->spec->name))
			continue;
		for (size_t k = 0, n_covered; !s->removing && k < s->n_ports; k += n_covered) {
			Pb__PortConfig range;

			n_covered = ports_next_range(s->ports + k, s->n_ports - k, &range);
			print_port(out, s, &range, k, &observed->tasks_by_service, nodes);
		}
	}
	fflush(out->out);
}
