#include "cli/deploy/wait_http.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/wait_routes.h"
#include "cli/output/addresses.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_status.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <strings.h>

enum { ADDRESSES_MAX = 20, WARNINGS_MAX = 5, CAUSES_MAX = 3, CAUSES_MAX_BYTES = 4096 };

static bool enables_traefik(Pb__KeyValue *const *labels, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcasecmp(labels[i]->key, "traefik.enable") == 0)
			return true;
	return false;
}

bool spec_may_have_routes(const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = spec->task != NULL ? spec->task->container : NULL;

	return spec->n_http > 0 || enables_traefik(spec->labels, spec->n_labels) ||
	       (c != NULL && enables_traefik(c->labels, c->n_labels));
}

/* The tasks' own states already tell of tasks that don't run or don't listen. */
static void warn_about_dead_ends(const struct reporter *out, const Pb__HttpListReply *list)
{
	size_t n = 0;

	for (size_t i = 0; i < list->n_addresses; i++) {
		const Pb__HttpAddress *a = list->addresses[i];

		for (size_t k = 0; k < a->n_dead_ends; k++)
			if (!dead_end_is_of_tasks(a->dead_ends[k]) && n++ < WARNINGS_MAX)
				reporter_warn(out, "%s: %s", a->url, a->dead_ends[k]);
	}
	if (n > WARNINGS_MAX)
		reporter_warn(out, "there are %zu more such warnings: see \"swarmctl net check\"",
			      n - WARNINGS_MAX);
}

void warn_about_http_nodes(const struct reporter *out, const Pb__HttpListReply *list)
{
	size_t n_failing = 0, n_off = 0;

	for (size_t i = 0; i < list->n_nodes; i++)
		if (http_problem_is_intended(list->nodes[i]->problem))
			n_off++;
		else if (*list->nodes[i]->problem != 0 && n_failing++ < WARNINGS_MAX)
			reporter_warn(out, "%s does not answer HTTP: %s", list->nodes[i]->name,
				      list->nodes[i]->problem);
	if (n_failing > WARNINGS_MAX)
		reporter_warn(out, "%zu more nodes don't answer HTTP", n_failing - WARNINGS_MAX);
	if (n_off > 0 && n_off == list->n_nodes)
		reporter_warn(out, "no node answers HTTP: on each, " HTTP_OFF_TEXT);
	warn_about_dead_ends(out, list);
}

char *http_describe_silence(const Pb__HttpListReply *list, const Pb__HttpAddress *a)
{
	struct sw_buf text = SW_BUF_INIT(CAUSES_MAX_BYTES);
	size_t n = 0;

	for (; n < a->n_dead_ends && n < CAUSES_MAX; n++)
		sw_buf_addf(&text, "%s%s", n > 0 ? "; " : "", a->dead_ends[n]);
	/* If the way ends at the tasks, what is wrong with a node is beside the point. */
	for (size_t i = 0; a->n_dead_ends == 0 && i < list->n_nodes; i++) {
		const Pb__HttpNode *node = list->nodes[i];

		if (*node->problem != 0 && n++ < CAUSES_MAX)
			sw_buf_addf(&text, "%son %s, %s", n > 1 ? "; " : "", node->name,
				    node->problem);
	}
	if (n == 0)
		sw_buf_add_str(&text, "no proxy reaches a task");
	return sw_buf_take(&text);
}

static void print_address(FILE *f, const Pb__HttpListReply *list, const Pb__HttpAddress *a)
{
	bool lacks_certificate =
		a->secure && (a->certificate == NULL || a->certificate->not_after_ms == 0);

	fprintf(f, "%s: %s%s%s", a->service, a->url, *a->redirect != 0 ? " → " : "", a->redirect);
	if (list->is_probed && *a->answers_on == 0) {
		sw_autofree char *cause = http_describe_silence(list, a);

		fprintf(f, " (does not answer: %s)", cause);
	} else if (a->maintenance != NULL) {
		fputs(" (shows the maintenance page)", f);
	} else if (lacks_certificate) {
		fputs(" (no certificate yet: see \"swarmctl http ls\")", f);
	}
	fputc('\n', f);
}

static void print_addresses(const struct reporter *out, const struct ordered_map *services,
			    const Pb__HttpListReply *list)
{
	for (size_t i = 0; i < list->n_addresses && i < ADDRESSES_MAX; i++)
		if (!addresses_omit(out, services, list->addresses[i]->service))
			print_address(reporter_progress(out), list, list->addresses[i]);
	if (list->n_addresses > ADDRESSES_MAX)
		fprintf(reporter_progress(out), "and %zu more: see \"swarmctl http ls\"\n",
			list->n_addresses - ADDRESSES_MAX);
	fflush(out->out);
}

/* A node that is down is no news about a route, and neither is anything about an old route. */
static void warn_about_new_routes(struct waiting *waiting, const Pb__HttpListReply *list)
{
	sw_autofree Pb__HttpAddress **addresses =
		sw_new_n(Pb__HttpAddress *, list->n_addresses + 1);
	sw_autofree Pb__HttpNode **nodes = sw_new_n(Pb__HttpNode *, list->n_nodes + 1);
	Pb__HttpListReply news = {.addresses = addresses, .nodes = nodes};

	for (size_t i = 0; i < list->n_addresses; i++)
		if (route_is_new(waiting, list->addresses[i]))
			addresses[news.n_addresses++] = list->addresses[i];
	for (size_t i = 0; news.n_addresses > 0 && i < list->n_nodes; i++) {
		Pb__HttpNode *node = list->nodes[i];
		sw_autofree char *subject = sw_asprintf("%s: %s", node->name, node->problem);

		/* One that works stays in the list, which tells whether any does. */
		if (*node->problem == 0 ||
		    (!http_problem_is_absence(node->problem) && waiting_is_news(waiting, subject)))
			nodes[news.n_nodes++] = node;
	}
	warn_about_http_nodes(waiting->out, &news);
}

/* A deploy that has succeeded must not let anybody believe that the site is open again. */
static void warn_about_maintenance(const struct reporter *out, const Pb__HttpListReply *list)
{
	sw_autostrv char **told = NULL;

	for (size_t i = 0; i < list->n_addresses && sw_strv_len(told) < WARNINGS_MAX; i++) {
		const Pb__HttpAddress *a = list->addresses[i];

		if (a->maintenance == NULL || http_maintenance_is_automatic(a->maintenance) ||
		    sw_strv_has(told, a->service))
			continue;
		told = sw_strv_add(told, a->service);
		reporter_warn(out,
			      "visitors of %s still get the maintenance page; to end that, run: "
			      "swarmctl http maintenance off %s",
			      a->service, a->service);
	}
}

void http_report_routes(struct waiting *waiting, const struct ordered_map *services,
			const Pb__HttpListReply *list)
{
	warn_about_new_routes(waiting, list);
	warn_about_maintenance(waiting->out, list);
	if (!waiting->out->is_quiet)
		print_addresses(waiting->out, services, list);
}
