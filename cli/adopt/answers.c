/* Asks a project's published ports before it stops, and again when the other side has started it. */
#include "cli/adopt/internal.h"

#include "base/clock.h"
#include "cli/deploy/wait.h"

enum { ASK_TIMEOUT_MS = 30000, DEFAULT_TIMEOUT_MS = 60000, HTTP_FIRST = 100, HTTP_ERROR = 500 };

static bool is_good_response(uint32_t status)
{
	return status >= HTTP_FIRST && status < HTTP_ERROR;
}

bool answer_is_worse(uint32_t before, uint32_t now)
{
	if (is_good_response(before))
		return !is_good_response(now);
	if (before == PB__PORT_STATUS__PORT_STATUS_OPEN && now >= HTTP_ERROR)
		return true;
	return before != PB__PORT_STATUS__PORT_STATUS_CLOSED &&
	       now == PB__PORT_STATUS__PORT_STATUS_CLOSED;
}

static char *describe_status(uint32_t status)
{
	if (status >= HTTP_FIRST)
		return sw_asprintf("HTTP status %u", status);
	return sw_strdup(status == PB__PORT_STATUS__PORT_STATUS_OPEN ? "a connection"
								     : "no answer");
}

/* The ports are those of one node. *ret has an answer for each. */
static int ask_node(struct cli *cli, Pb__AskedPort *const *ports, size_t n,
		    Pb__NodeAdoptReply **ret, struct sw_error *err)
{
	Pb__AdoptRequest request = {.action = PB__ADOPT_ACTION__ADOPT_ASK_PORTS,
				    .timeout_ms = ASK_TIMEOUT_MS};
	sw_auto(batch) struct batch b = {0};
	int rc;

	for (size_t i = 0; i < n; i++)
		batch_add(&b, "", NULL, "%u %s", ports[i]->port, ports[i]->address);
	request.calls = b.calls;
	request.n_calls = b.n_calls;
	rc = node_act(cli, ports[0]->node_id, request, ret, err);
	if (rc == 0 && (*ret)->n_answers != n)
		return sw_fail(err, SW_EPRECOND, "%s has not asked its ports", (*ret)->node);
	return rc;
}

/*
 * A stack's task may start on another node than before, and its ports in host mode go with it.
 * Those are asked only if the service runs on every node, or is held by its data.
 */
static bool stays_on_its_nodes(const Pb__AdoptRecord *r, const Pb__ServiceSpec *s,
			       const Pb__PortConfig *port)
{
	return r->n_hosts == 1 || port->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS ||
	       s->mode == PB__SERVICE_MODE__GLOBAL || spec_find_pin(s) != NULL;
}

/* Of a long range, only the first port is asked. */
static void add_ports_of_node(Pb__AdoptRecord *r, uint64_t node_id)
{
	size_t limit = r->n_awaited + ADOPT_ASKED_PORTS_MAX;

	for (size_t i = 0; i < r->spec->n_services; i++)
		for (size_t k = 0; k < r->spec->services[i]->n_ports && r->n_awaited < limit; k++) {
			const Pb__PortConfig *port = r->spec->services[i]->ports[k];
			Pb__AskedPort *asked;

			if (port->protocol != PB__PROTOCOL__TCP || port->published == 0 ||
			    sw_streq(port->host_ip, "::1") || /* see check_reach */
			    !stays_on_its_nodes(r, r->spec->services[i], port))
				continue;
			asked = msg_new(&pb__asked_port__descriptor);
			asked->node_id = node_id;
			asked->port = port->published;
			msg_set_str(&asked->address, host_ip_is_wildcard(port->host_ip)
							     ? "127.0.0.1"
							     : port->host_ip);
			msg_add(&r->awaited, &r->n_awaited, asked);
		}
}

void answers_forget(Pb__AdoptRecord *r)
{
	while (r->n_awaited > 0)
		msg_free(&r->awaited[--r->n_awaited]->base);
}

int answers_note(struct cli *cli, Pb__AdoptRecord *r, struct sw_error *err)
{
	for (size_t h = 0; h < r->n_hosts; h++) {
		sw_automsg Pb__NodeAdoptReply *reply = NULL;
		size_t first = r->n_awaited, n_kept = first;

		add_ports_of_node(r, r->hosts[h]);
		if (r->n_awaited == first)
			continue;
		if (ask_node(cli, r->awaited + first, r->n_awaited - first, &reply, err) != 0)
			return err->code;
		for (size_t i = first; i < r->n_awaited; i++) {
			r->awaited[i]->status = reply->answers[i - first]->status;
			if (r->awaited[i]->status != PB__PORT_STATUS__PORT_STATUS_CLOSED)
				r->awaited[n_kept++] = r->awaited[i];
			else
				msg_free(&r->awaited[i]->base);
		}
		r->n_awaited = n_kept;
	}
	return 0;
}

static int check_node(struct cli *cli, Pb__AskedPort *const *ports, size_t n, struct sw_error *err)
{
	sw_automsg Pb__NodeAdoptReply *reply = NULL;
	int rc = ask_node(cli, ports, n, &reply, err);

	for (size_t i = 0; rc == 0 && i < n; i++) {
		sw_autofree char *before = describe_status(ports[i]->status),
				 *now = describe_status(reply->answers[i]->status);

		if (answer_is_worse(ports[i]->status, reply->answers[i]->status))
			rc = sw_fail(err, SW_EPRECOND,
				     "port %u on %s gave %s before, and now gives %s",
				     ports[i]->port, reply->node, before, now);
	}
	for (size_t i = 0; rc == 0 && i < n; i++) {
		sw_autofree char *now = describe_status(reply->answers[i]->status),
				 *node = sw_escape_controls(reply->node);

		printf("Port %u on %s gives %s\n", ports[i]->port, node, now);
	}
	return rc;
}

int answers_await(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 1000};
	uint64_t timeout_ms = DEFAULT_TIMEOUT_MS, began_ms = sw_mono_ms();
	int rc = cli_parse_timeout(cli, &timeout_ms, err);
	bool has_told = false;

	for (size_t first = 0, end = 0; rc == 0 && first < r->n_awaited; first = end) {
		while (end < r->n_awaited && r->awaited[end]->node_id == r->awaited[first]->node_id)
			end++;
		/* A container that runs may not listen yet. */
		while ((rc = check_node(cli, r->awaited + first, end - first, err)) != 0 &&
		       sw_mono_ms() - began_ms < timeout_ms) {
			if (!has_told)
				printf("Waiting for the ports of %s\n", r->spec->name);
			fflush(stdout);
			has_told = true;
			client_backoff_sleep(&backoff);
		}
	}
	return rc;
}
