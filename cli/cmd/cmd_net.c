/*
 * `net check`: tells all nodes to probe the published ports concurrently, and prints a row for each
 * failed probe. A port without failures gets a single summary row.
 */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/output/human.h"
#include "proto/msg.h"

#include <stdio.h>

/* How each outcome of a probe is shown and counted. */
static const struct outcome_info {
	const char *text;    /* if NULL, the probe's latency or error is shown */
	bool passed, failed; /* both are false if the probe does not apply */
} outcomes[] = {
	[PB__PROBE_OUTCOME__PROBE_NOT_TRIED] = {"not probed: the check ran out of time", false,
						true},
	[PB__PROBE_OUTCOME__PROBE_OK] = {NULL, true, false},
	/* A UDP service need not reply, so silence counts as a pass. */
	[PB__PROBE_OUTCOME__PROBE_NO_REPLY] = {"not refused", true, false},
	[PB__PROBE_OUTCOME__PROBE_REFUSED] = {"refused", false, true},
	[PB__PROBE_OUTCOME__PROBE_TIMED_OUT] = {"no answer within 1 s", false, true},
	[PB__PROBE_OUTCOME__PROBE_FAILED] = {NULL, false, true},
	[PB__PROBE_OUTCOME__PROBE_NOT_LOCAL] = {"this node has no such address", false, false},
};

/* One node's attempt to reach a published port on a target node. */
struct probe {
	const Pb__NetCheckPort *port;
	const Pb__NetCheckNode *from, *to;
	const Pb__ProbeResult *result;
	const struct outcome_info *outcome;
};

/* The totals for one port's probes. */
struct probe_counts {
	size_t n_passed, n_failed;
	size_t n_inapplicable;  /* probes of an address that the target node does not have */
	size_t n_inconclusive;  /* UDP probes that got neither a reply nor a refusal */
	size_t n_nodes_reached; /* target nodes with at least one probe that passed */
	size_t n_ipv4_only;     /* nodes on which the same probe failed over IPv6 */
	uint32_t slowest_us;
};

/* The table to print, and the totals that decide the exit status. */
struct report {
	struct cli *cli;
	json_t *rows;
	struct probe *probes; /* from the nodes that answered, in display order */
	size_t n_probes;
	size_t n_tried_probes, n_failed_probes, n_unprobed_ports, n_unresponsive_nodes;
};

/* ---- sorting ---- */

static int compare_ports(const Pb__NetCheckPort *a, const Pb__NetCheckPort *b)
{
	int order = human_compare_names(a->service, b->service);

	if (order == 0)
		order = a->port < b->port ? -1 : a->port > b->port;
	if (order == 0)
		order = a->protocol < b->protocol ? -1 : a->protocol > b->protocol;
	if (order == 0)
		order = strcmp(a->address, b->address);
	return order;
}

static int compare_port_pointers(const void *a, const void *b)
{
	return compare_ports(*(Pb__NetCheckPort *const *)a, *(Pb__NetCheckPort *const *)b);
}

static int compare_probes(const void *a, const void *b)
{
	const struct probe *x = a, *y = b;
	int order = compare_ports(x->port, y->port);

	if (order == 0)
		order = human_compare_names(x->to->name, y->to->name);
	return order != 0 ? order : human_compare_names(x->from->name, y->from->name);
}

static const struct outcome_info *outcome_of(const Pb__ProbeResult *r)
{
	static const struct outcome_info unknown = {"unknown result: upgrade swarmctl", false,
						    true};

	return (size_t)r->outcome < SW_COUNT(outcomes) ? &outcomes[r->outcome] : &unknown;
}

/* Fills r->probes from the reply. Sorts the probes and the reply's ports into the same order. */
static void collect_and_sort_probes(struct report *r, const Pb__NetCheckReply *reply)
{
	static const Pb__ProbeResult not_tried = PB__PROBE_RESULT__INIT;
	size_t cap = 0;

	for (size_t i = 0; i < reply->n_nodes; i++) {
		const Pb__NetCheckNode *from = reply->nodes[i];

		for (size_t k = 0; *from->error == 0 && k < from->n_probes; k++) {
			const Pb__NetCheckProbe *p = from->probes[k];
			const Pb__ProbeResult *result = p->result != NULL ? p->result : &not_tried;

			if (p->port_index >= reply->n_ports || p->node_index >= reply->n_nodes)
				continue; /* an index is out of range */
			sw_grow(r->probes, cap, r->n_probes + 1);
			r->probes[r->n_probes++] = (struct probe){reply->ports[p->port_index], from,
								  reply->nodes[p->node_index],
								  result, outcome_of(result)};
		}
	}
	if (r->n_probes > 0)
		qsort(r->probes, r->n_probes, sizeof *r->probes, compare_probes);
	if (reply->n_ports > 0)
		qsort(reply->ports, reply->n_ports, sizeof(Pb__NetCheckPort *),
		      compare_port_pointers);
}

/* ---- rows ---- */

static char *port_text(const Pb__NetCheckPort *p)
{
	static const char *const protocols[] = {"tcp", "udp", "sctp"};

	if (p == NULL)
		return sw_strdup("-");
	if (*p->route != 0)
		return sw_asprintf("%s->%u", p->route, p->port);
	return sw_asprintf(strchr(p->address, ':') != NULL ? "[%s]%s%u/%s" : "%s%s%u/%s",
			   p->address, *p->address != 0 ? ":" : "", p->port,
			   (size_t)p->protocol < SW_COUNT(protocols) ? protocols[p->protocol]
								     : "?");
}

static void add_row(struct report *r, const Pb__NetCheckPort *p, const char *from, const char *to,
		    const char *result)
{
	sw_autofree char *port = port_text(p);

	json_array_append_new(r->rows,
			      json_pack("{ssssssssss}", "Service", p != NULL ? p->service : "-",
					"Port", port, "From", from, "To", to, "Result", result));
}

static bool failed_over_ipv6(const Pb__ProbeResult *r)
{
	return r->ipv6_outcome != PB__PROBE_OUTCOME__PROBE_NOT_TRIED &&
	       (size_t)r->ipv6_outcome < SW_COUNT(outcomes) && outcomes[r->ipv6_outcome].failed;
}

static void add_probe_row(struct report *r, const struct probe *p)
{
	sw_autofree char *ok_text =
		sw_asprintf("ok in %.2f ms", (double)p->result->latency_us / 1000);
	const char *text = p->outcome->text != NULL ? p->outcome->text
			   : p->outcome->passed     ? ok_text
						    : p->result->error;

	add_row(r, p->port, p->from->name, *p->port->route != 0 ? "a task" : p->to->name, text);
}

/* Adds a row such as "ok on 3 nodes, slowest 0.62 ms". */
static void add_summary_row(struct report *r, const Pb__NetCheckPort *port,
			    const struct probe_counts *counts)
{
	const char *plural = counts->n_nodes_reached == 1 ? "" : "s";
	sw_autofree char *text =
		counts->n_inconclusive > 0
			? sw_asprintf("not refused on %zu node%s", counts->n_nodes_reached, plural)
			: sw_asprintf("ok on %zu node%s, slowest %.2f ms", counts->n_nodes_reached,
				      plural, (double)counts->slowest_us / 1000);

	add_row(r, port, "*", "*", text);
}

/* Counts one port's probes by outcome. `probes` must be sorted by target node. */
static struct probe_counts count_outcomes(const struct probe *probes, size_t n)
{
	struct probe_counts counts = {0};
	const Pb__NetCheckNode *previous_target = NULL;

	for (size_t i = 0; i < n; i++) {
		counts.n_failed += probes[i].outcome->failed;
		counts.n_passed += probes[i].outcome->passed;
		counts.n_inapplicable += !probes[i].outcome->passed && !probes[i].outcome->failed;
		if (!probes[i].outcome->passed)
			continue;
		counts.n_inconclusive +=
			probes[i].result->outcome == PB__PROBE_OUTCOME__PROBE_NO_REPLY;
		counts.n_ipv4_only += failed_over_ipv6(probes[i].result);
		counts.n_nodes_reached += probes[i].to != previous_target;
		counts.slowest_us = probes[i].result->latency_us > counts.slowest_us
					    ? probes[i].result->latency_us
					    : counts.slowest_us;
		previous_target = probes[i].to;
	}
	return counts;
}

/* Adds the table rows for one port. `probes` must contain only the probes of `port`. */
static void add_port_rows(struct report *r, const Pb__NetCheckPort *port,
			  const struct probe *probes, size_t n)
{
	bool show_all = cli_flag_is_on(r->cli, "all");
	struct probe_counts counts = count_outcomes(probes, n);

	r->n_tried_probes += counts.n_passed + counts.n_failed;
	r->n_failed_probes += counts.n_failed;
	/* A skipped port counts as a failure only if `fail_if_skipped` is set. */
	if (*port->skip_reason != 0) {
		r->n_unprobed_ports += port->fail_if_skipped;
		add_row(r, port, "-", "-", port->skip_reason);
		return;
	}
	for (size_t i = 0; i < n; i++)
		if (show_all || probes[i].outcome->failed)
			add_probe_row(r, &probes[i]);
	if (counts.n_passed == 0 && counts.n_failed == 0) {
		r->n_unprobed_ports++;
		add_row(r, port, "-", "-",
			counts.n_inapplicable > 0 ? "none of the responding nodes has this address"
						  : "not probed: no suitable node responded");
	} else if (counts.n_ipv4_only > 0) {
		sw_autofree char *text =
			sw_asprintf("IPv4 only: IPv6 clients fail on %zu node%s; make the server "
				    "listen on \"::\"",
				    counts.n_ipv4_only, counts.n_ipv4_only == 1 ? "" : "s");

		add_row(r, port, "*", "*", text);
	} else if (counts.n_failed == 0 && !show_all) {
		add_summary_row(r, port, &counts);
	}
}

/*
 * Adds rows for problems with the node itself: a firewall warning, or an error. `node->error` says
 * why the node sent no results; it completes a sentence that begins with "node NAME".
 */
static void add_node_rows(struct report *r, const Pb__NetCheckNode *node)
{
	sw_autofree char *text = sw_asprintf("node %s %s", node->name, node->error);

	if (*node->firewall_warning != 0)
		add_row(r, NULL, "-", node->name, node->firewall_warning);
	if (*node->error == 0)
		return;
	r->n_unresponsive_nodes++;
	add_row(r, NULL, node->name, "-", text);
}

static void add_all_rows(struct report *r, const Pb__NetCheckReply *reply)
{
	size_t end = 0;

	collect_and_sort_probes(r, reply);
	for (size_t i = 0; i < reply->n_ports; i++) {
		size_t begin = end;

		while (end < r->n_probes && r->probes[end].port == reply->ports[i])
			end++;
		add_port_rows(r, reply->ports[i], end > begin ? r->probes + begin : NULL,
			      end - begin);
	}
	for (size_t i = 0; i < reply->n_nodes; i++)
		add_node_rows(r, reply->nodes[i]);
}

/* ---- the command ---- */

static void append_count(struct sw_buf *b, size_t n, const char *singular, const char *plural)
{
	if (n > 0)
		sw_buf_addf(b, "%s%zu %s", b->len > 0 ? "; " : "", n, n == 1 ? singular : plural);
}

static int fail_if_any_problems(const struct report *r, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(400);
	int rc = 0;

	if (r->n_failed_probes > 0 && r->n_tried_probes == 1)
		sw_buf_add_str(&b, "the only probe failed");
	else if (r->n_failed_probes > 0)
		sw_buf_addf(&b, "%zu of %zu probes failed", r->n_failed_probes, r->n_tried_probes);
	append_count(&b, r->n_unprobed_ports, "port could not be probed",
		     "ports could not be probed");
	append_count(&b, r->n_unresponsive_nodes, "node did not answer", "nodes did not answer");
	if (b.len > 0)
		rc = sw_fail(err, SW_EPRECOND, "%s", sw_buf_str(&b));
	return rc;
}

int cmd_net_check(struct cli *cli, struct sw_error *err)
{
	Pb__NetCheckRequest request = PB__NET_CHECK_REQUEST__INIT;
	struct report r = {.cli = cli, .rows = json_array()};
	sw_automsg Pb__NetCheckReply *reply = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	request.services = cli->args;
	request.n_services = cli->n_args;
	if (rc == 0)
		rc = client_call(c, METHOD_NetCheck, &request.base, &reply, err);
	if (rc == 0) {
		add_all_rows(&r, reply);
		rc = cli_print_rows(
			cli, r.rows,
			"table {{.Service}}\t{{.Port}}\t{{.From}}\t{{.To}}\t{{.Result}}", NULL,
			err);
	}
	if (rc == 0)
		rc = fail_if_any_problems(&r, err);
	json_decref(r.rows);
	free(r.probes);
	return rc;
}
