/* Tells the operator which `allow =` lines (proto/grant.h) a service lacks, and on which node. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/internal.h"
#include "manager/sched/platform.h"
#include "proto/grant.h"
#include "proto/service_state.h"

enum { LISTED_NODES_MAX = 5, TEXT_MAX_BYTES = 4096 };

static const char *first_missing(const Pb__ContainerSpec *c, const struct node_info *n)
{
	const Pb__NodeDescription *d = n->node->description;

	return find_ungranted_privilege(c, d->privileges, d->n_privileges);
}

/* Appends the lines that the node lacks. Each device gets a line, rather than all devices one. */
static void add_missing_lines(struct sw_buf *b, const Pb__ContainerSpec *c,
			      const struct node_info *n)
{
	const Pb__NodeDescription *d = n->node->description;
	sw_autostrv char **grants = NULL;

	for (size_t i = 0; i < d->n_privileges; i++)
		grants = sw_strv_add(grants, d->privileges[i]);
	for (size_t i = 0; i < c->n_devices; i++) {
		Pb__ContainerSpec one = PB__CONTAINER_SPEC__INIT;
		sw_autofree char *grant = sw_asprintf("devices=%s", c->devices[i]->source);

		one.devices = &c->devices[i];
		one.n_devices = 1;
		if (*c->devices[i]->source == '/' &&
		    find_ungranted_privilege(&one, grants, sw_strv_len(grants)) != NULL)
			grants = sw_strv_add(grants, grant);
	}
	for (const char *grant;
	     (grant = find_ungranted_privilege(c, grants, sw_strv_len(grants))) != NULL &&
	     !sw_strv_has(grants, grant);)
		grants = sw_strv_add(grants, grant);
	for (size_t i = d->n_privileges; grants != NULL && grants[i] != NULL; i++) {
		sw_buf_addf(b, "%s\"allow = %s\"", i > d->n_privileges ? " and " : "", grants[i]);
		/* The other grants are named after their options. */
		if (sw_streq(grants[i], "unconfined"))
			sw_buf_addf(b, " (for %.60s)", find_unconfining_option(c));
	}
}

static bool is_candidate(const struct sched *s, const struct task_group *g,
			 const struct node_info *n)
{
	const Pb__NodeDescription *d = n != NULL ? n->node->description : NULL;

	return d != NULL && !is_excluded_by_constraints(s, g, n) &&
	       (d->platform == NULL || platform_suits_task(g->revision->task, d->platform));
}

/* Names the first node, and the others that lack the same lines. */
static char *describe(const struct task_group *g, const struct node_info **nodes, size_t n_nodes)
{
	sw_auto(sw_buf) struct sw_buf lines = SW_BUF_INIT(TEXT_MAX_BYTES),
				      names = SW_BUF_INIT(TEXT_MAX_BYTES);
	bool is_global = service_is_global(g->service);
	size_t n_listed = 0;

	add_missing_lines(&lines, g->revision->task->container, nodes[0]);
	for (size_t i = 0; i < n_nodes && n_listed < LISTED_NODES_MAX; i++) {
		sw_auto(sw_buf) struct sw_buf own = SW_BUF_INIT(TEXT_MAX_BYTES);

		add_missing_lines(&own, g->revision->task->container, nodes[i]);
		if (sw_streq(sw_buf_str(&own), sw_buf_str(&lines)))
			sw_buf_addf(&names, "%s%s",
				    n_listed++ == 0 ? ""
				    : is_global     ? " and "
						    : " or ",
				    node_info_hostname(nodes[i]));
	}
	if (is_global && n_listed < n_nodes)
		sw_buf_addf(&names, " (other nodes that lack a line: %zu)", n_nodes - n_listed);
	return sw_asprintf("%s %s needs privileges: add %s to /etc/swarm/agent.conf on %s, "
			   "and restart the agent there",
			   g->revision->task->standalone != NULL ? "container" : "service",
			   g->service->spec->name, sw_buf_str(&lines), sw_buf_str(&names));
}

static int compare_hostnames(const void *pa, const void *pb)
{
	const struct node_info *const *a = pa, *const *b = pb;

	return strcmp(node_info_hostname(*a), node_info_hostname(*b));
}

static char *check_group(const struct sched *s, const struct store_tx *tx,
			 const struct task_group *g)
{
	const Pb__Task first = {
		.service_id = g->service_id, .revision_id = g->revision->id, .slot = 1};
	sw_auto(home_node) struct home_node home = sched_find_home_node(s, tx, g, &first, NULL, 0);
	sw_autofree const struct node_info **lacking =
		sw_new_n(const struct node_info *, ordered_map_count(&s->nodes) + 1);
	struct ordered_map_iter it = ordered_map_begin(&s->nodes);
	bool has_home = is_candidate(s, g, node_info_get(s, home.node_id));
	size_t n_lacking = 0;

	for (const struct node_info *n; (n = ordered_map_next(&it)) != NULL;) {
		if (!is_candidate(s, g, n) || (has_home && n->id != home.node_id))
			continue;
		if (first_missing(g->revision->task->container, n) == NULL) {
			if (!service_is_global(g->service))
				return NULL;
		} else if (has_home || passes_availability_filter(s, g, n)) {
			lacking[n_lacking++] = n;
		}
	}
	qsort(lacking, n_lacking, sizeof(const struct node_info *), compare_hostnames);
	return n_lacking > 0 ? describe(g, lacking, n_lacking) : NULL;
}

char *sched_describe_missing_grants(const struct sched *s, const struct store_tx *tx,
				    uint64_t service_id)
{
	const Pb__Service *service = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);
	struct task_group g;
	char *text;

	if (find_ungranted_privilege(service->spec->task->container, NULL, 0) == NULL ||
	    (service->spec->replicas == 0 && !service_is_global(service)))
		return NULL;
	task_group_init_for_service(&g, s, tx, service);
	text = check_group(s, tx, &g);
	task_group_fini(&g);
	return text;
}
