#include "overlay/net_held_ports.h"

#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"
#include "proto/msg.h"

/* The node's description has a size limit. */
enum { REPORTED_MAX = 32 };

void net_held_ports_init(struct net_held_ports *k, const struct net_options *options)
{
	k->path = options->state_dir != NULL ? sw_asprintf("%s/ports", options->state_dir) : NULL;
}

void net_held_ports_fini(struct net_held_ports *k)
{
	free(k->path);
	free(k->inherited);
	msg_cleanup(&k->report);
}

void net_held_ports_on_tick(struct host_networking *net)
{
	net->kept.is_poll_due = net->kept.needs_polling;
	if (net->kept.is_poll_due)
		net_schedule_batch(net);
}

void batch_add_held_ports(struct host_networking *net, struct sync_batch *batch)
{
	struct net_held_ports *k = &net->kept;
	bool is_complete = !net->gate_uses_saved_state && net->host.node_number != 0;

	batch->kept = (struct sync_held_ports){.path = k->path,
					       .inherited = take_ptr(&k->inherited),
					       .n_inherited = k->n_inherited,
					       .is_complete = is_complete,
					       .should_poll = k->is_poll_due};
	k->n_inherited = 0;
	k->is_poll_due = false;
	if (k->sent_generation == gate_layout_generation(net->gate) &&
	    k->sent_complete == is_complete)
		return;
	k->sent_generation = gate_layout_generation(net->gate);
	k->sent_complete = is_complete;
	batch->kept.has_ports = true;
	batch->kept.n_ports = gate_ports(net->gate, /* include_closed */ true, &batch->kept.ports);
}

void net_held_ports_record_result(struct host_networking *net, const struct sync_batch *batch)
{
	sw_automsg Pb__NodeDescription *report = msg_new(&pb__node_description__descriptor);
	struct net_held_ports *k = &net->kept;

	k->needs_polling = batch->kept.needs_polling;
	for (size_t i = batch->kept.n_own;
	     i < batch->kept.n_exemptions && report->n_kept_ports < REPORTED_MAX; i++) {
		const struct host_listener *l = &batch->kept.exemptions[i];
		Pb__KeptPort *port = msg_new(&pb__kept_port__descriptor);

		port->service_id = l->service_id;
		port->protocol = l->protocol;
		port->port = l->port;
		if (!l->binding.any_address)
			msg_set_str(&port->address, addr_binding_text(&l->binding).text);
		msg_set_str(&port->program, l->program);
		msg_add(&report->kept_ports, &report->n_kept_ports, port);
	}
	if (k->report != NULL ? msg_equal(&k->report->base, &report->base)
			      : report->n_kept_ports == 0)
		return;
	msg_cleanup(&k->report);
	k->report = take_ptr(&report);
	if (net->on_report_change != NULL && !net->closing)
		net->on_report_change(net->arg);
}

void net_describe_held_ports(const struct host_networking *net, Pb__NodeDescription *d)
{
	const Pb__NodeDescription *report = net->kept.report;

	for (size_t i = 0; report != NULL && i < report->n_kept_ports; i++)
		msg_add(&d->kept_ports, &d->n_kept_ports, msg_clone(&report->kept_ports[i]->base));
}
