#include "cli/deploy/wait_maintenance.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/wait_http.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_status.h"

/* All of a service's addresses that lead to it have the same page. Returns NULL if none does. */
static const Pb__HttpAddress *find_forwarding(const Pb__HttpListReply *list)
{
	for (size_t i = 0; i < list->n_addresses; i++)
		if (*list->addresses[i]->redirect == 0)
			return list->addresses[i];
	return NULL;
}

static bool has_page(const Pb__HttpAddress *a, const Pb__HttpMaintenance *page)
{
	if (page == NULL && http_maintenance_is_automatic(a->maintenance))
		return true;
	return http_maintenance_looks_alike(a->maintenance, page);
}

static struct http_names name_nodes_behind(const Pb__HttpListReply *list)
{
	struct http_names names = {0};

	for (size_t i = 0; i < list->n_nodes; i++)
		if (http_problem_is_delay(list->nodes[i]->problem))
			http_names_add(&names, list->nodes[i]->name);
	return names;
}

/* A list is also pending for probes, which the page does not depend on. */
static bool has_arrived(const Pb__HttpListReply *list, const Pb__HttpMaintenance *page)
{
	const Pb__HttpAddress *a = find_forwarding(list);

	if (a == NULL)
		return !list->pending;
	return has_page(a, page) && name_nodes_behind(list).n == 0;
}

static int fail_with_delay(const Pb__HttpListReply *list, uint64_t timeout_ms, struct sw_error *err)
{
	struct http_names behind = name_nodes_behind(list);
	sw_autofree char *nodes = http_names_text(&behind);

	return sw_fail(err, SW_ETIMEOUT,
		       "the change is stored, but has not reached %s within %g s: see \"swarmctl "
		       "http ls\"",
		       behind.n > 0 ? nodes : "the nodes", (double)timeout_ms / 1000);
}

static void report(const struct reporter *out, const struct maintenance_change *change,
		   const Pb__HttpListReply *list)
{
	const Pb__HttpAddress *a = find_forwarding(list);
	const Pb__HttpListReply only_nodes = {.nodes = list->nodes, .n_nodes = list->n_nodes};
	sw_autofree char *state =
		change->page != NULL ? http_maintenance_describe(change->page) : sw_strdup("off");

	warn_about_http_nodes(out, &only_nodes);
	if (change->page != NULL && a == NULL)
		reporter_warn(out, "no route of %s is served now: see \"swarmctl http ls\"",
			      change->service);
	if (change->page == NULL && a != NULL && a->maintenance != NULL)
		reporter_warn(out, "a restore keeps showing the page until %s is back",
			      change->service);
	fprintf(out->out, "The maintenance page of %s is %s.\n", change->service, state);
}

int maintenance_await(struct waiting *waiting, const struct maintenance_change *change,
		      struct sw_error *err)
{
	Pb__HttpListRequest request = PB__HTTP_LIST_REQUEST__INIT;
	struct sw_backoff backoff = {.first_ms = 10, .max_ms = 250};
	uint64_t began_ms = sw_mono_ms();

	request.service_id = change->service_id;
	for (;; client_backoff_sleep(&backoff)) {
		sw_automsg Pb__HttpListReply *list = NULL;

		if (client_call(waiting->client, METHOD_HttpList, &request.base, &list, err) != 0)
			return sw_wrap(err, "the change is stored, but the nodes can't be checked");
		if (has_arrived(list, change->page)) {
			report(waiting->out, change, list);
			return 0;
		}
		if (sw_mono_ms() - began_ms >= change->timeout_ms)
			return fail_with_delay(list, change->timeout_ms, err);
	}
}
