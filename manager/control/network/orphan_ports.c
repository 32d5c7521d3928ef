#include "manager/control/network/orphan_ports.h"

#include "base/str.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/task_state.h"

/* Whether none of the service's tasks runs, or will without being asked to. */
static bool is_at_rest(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};
	bool has_tasks = false;

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		if (task_counts_as_replica(t) && !task_is_stopped(t))
			return false;
		has_tasks = true;
	}
	return s->spec->schedule == NULL && (has_tasks || s->stopped);
}

/* Returns the service of the deploy that publishes the same port, or NULL. */
static const Pb__ServiceSpec *find_taker(const Pb__StackSpec *spec, const Pb__PortConfig *port)
{
	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->n_ports; k++)
			if (port_first_conflict(spec->services[i]->ports[k], port) != 0)
				return spec->services[i];
	return NULL;
}

/* The revision stays as it is, so the containers are still there if the service returns to the files. */
static void release_ports(struct deployment *d, const Pb__Service *orphan)
{
	for (size_t i = orphan->spec->n_ports; i-- > 0;) {
		const Pb__PortConfig *port = orphan->spec->ports[i];
		const Pb__ServiceSpec *taker = find_taker(d->spec, port);

		if (taker == NULL)
			continue;
		msg_add(&d->reply->notes, &d->reply->n_notes,
			sw_asprintf("Port %u goes to service %s, because %s is not running",
				    port->published, taker->name, orphan->spec->name));
		Pb__Service *edited = store_tx_edit(d->tx, PB__KIND__KIND_SERVICE, orphan->id);
		Pb__ServiceSpec *spec = edited->spec;

		msg_free(&spec->ports[i]->base);
		spec->n_ports--;
		for (size_t k = i; k < spec->n_ports; k++)
			spec->ports[k] = spec->ports[k + 1];
		orphan = edited;
	}
}

void orphan_ports_release(struct deployment *d)
{
	struct store_iter it = {0};

	for (const Pb__Service *stored;
	     (stored = store_next_stack_service(d->store, d->stack_id, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(d->tx, PB__KIND__KIND_SERVICE, stored->id);
		bool is_orphan = !s->removing && !s->one_off &&
				 stack_index_find(&d->index, s->spec->name) == NULL;

		if (is_orphan && is_at_rest(d->store, s))
			release_ports(d, s);
	}
}
