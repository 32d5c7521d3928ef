/*
 * The dashboard shows a grid with two axes: nodes and services (axis.h). This file keeps the axes
 * and the tally of tasks (tally.h) up to date. It also decides which nodes get their own columns,
 * and which services get their own rows.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/overview/internal.h"
#include "proto/msg.h"
#include "proto/service_state.h"

enum { ROWS_MAX = 60 };
#define HIDDEN_COLUMN UINT64_MAX /* the column key for nodes that are not shown */

/* Returns the value of the label by which nodes are grouped ("zone" by default), or NULL. */
static const char *zone_of(const struct overview *o, const Pb__Node *n)
{
	return msg_kv_get(n->spec->labels, n->spec->n_labels,
			  o->request->group_by[0] != 0 ? o->request->group_by : "zone");
}

/* Whether the change can move a node or a service on its axis. */
static bool affects_axis_order(const struct overview *o, const struct store_change *c)
{
	if (c->old == NULL || c->new == NULL ||
	    !sw_streq(store_object_name(c->kind, c->old), store_object_name(c->kind, c->new)))
		return true;
	if (c->kind == PB__KIND__KIND_SERVICE)
		return ((const Pb__Service *)c->old)->stack_id !=
		       ((const Pb__Service *)c->new)->stack_id;
	return !sw_streq(zone_of(o, (const Pb__Node *)c->old) ?: "",
			 zone_of(o, (const Pb__Node *)c->new) ?: "");
}

static void overview_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	struct overview *o = arg;

	(void)index;
	tally_on_change(&o->tally, c);
	if (c->kind == PB__KIND__KIND_NODE && affects_axis_order(o, c))
		o->nodes_sorted = false;
	if (c->kind == PB__KIND__KIND_SERVICE && affects_axis_order(o, c))
		o->services_sorted = false;
}

static void overview_on_reset(void *arg)
{
	struct overview *o = arg;

	tally_clear(&o->tally);
	o->nodes_sorted = o->services_sorted = false;
}

/* Limits a requested number of lines (rows or columns). A request for 0 selects the maximum. */
static uint32_t clamp_line_count(uint32_t requested, uint32_t max)
{
	return requested == 0 || requested > max ? max
	       : requested < AXIS_LINES_MIN      ? AXIS_LINES_MIN
						 : requested;
}

struct overview *overview_new(struct store *s, const Pb__OverviewRequest *request)
{
	struct overview *o = sw_new(struct overview);

	o->tally.store = o->store = s;
	o->request = msg_clone(&request->base);
	o->request->max_columns = clamp_line_count(request->max_columns, AXIS_LINES_MAX);
	o->request->max_rows = clamp_line_count(request->max_rows, ROWS_MAX);
	o->watcher = (struct store_watcher){overview_on_change, overview_on_reset, o};
	store_watch(s, &o->watcher);
	return o;
}

void overview_free(struct overview *o)
{
	store_unwatch(o->store, &o->watcher);
	tally_clear(&o->tally);
	axis_clear(&o->nodes);
	axis_clear(&o->services);
	msg_free(&o->request->base);
	free(o);
}

/* Returns "fra-b" for "fra-b-07.example.org", and "" for a name without a number. */
static char *hostname_stem(const char *name)
{
	size_t host_length = strcspn(name, "."), stem_length = host_length;

	while (stem_length > 0 && strchr("0123456789", name[stem_length - 1]) != NULL)
		stem_length--;
	if (stem_length > 0 && strchr("-_", name[stem_length - 1]) != NULL)
		stem_length--;
	return sw_strndup(name, stem_length < host_length ? stem_length : 0);
}

/* Groups the nodes by zone if most of them have one, and by hostname stem otherwise. */
static void sort_nodes(struct overview *o)
{
	const struct store_object *object;
	size_t n_with_zone = 0;
	bool by_zone;

	for (struct store_iter it = {0};
	     (object = store_next(o->store, PB__KIND__KIND_NODE, &it)) != NULL;)
		n_with_zone += !sw_is_empty(zone_of(o, (const Pb__Node *)object));
	by_zone = 2 * n_with_zone > store_count(o->store, PB__KIND__KIND_NODE);
	axis_clear(&o->nodes);
	for (struct store_iter it = {0};
	     (object = store_next(o->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const char *name = store_object_name(PB__KIND__KIND_NODE, object);
		sw_autofree char *stem = hostname_stem(name);
		struct sw_id_text id = sw_id_format(object->id);

		axis_add(&o->nodes, object->id,
			 by_zone ? zone_of(o, (const Pb__Node *)object) ?: "" : stem,
			 name[0] != 0 ? name : id.text);
	}
	axis_sort(&o->nodes);
	tally_drop_removed_nodes(&o->tally);
	o->nodes_sorted = true;
}

static void sort_services(struct overview *o)
{
	struct store_iter it = {0};

	axis_clear(&o->services);
	for (const struct store_object *object;
	     (object = store_next(o->store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = (const Pb__Service *)object;
		const Pb__Stack *stack = store_stack(o->store, s->stack_id);

		axis_add(&o->services, s->id, stack != NULL ? stack->name : "", s->spec->name);
	}
	axis_sort(&o->services);
	o->services_sorted = true;
}

static enum axis_priority priority_of(const struct overview *o, const struct axis_item *item,
				      bool has_problem, bool noteworthy)
{
	if (o->request->search[0] != 0 && strcasestr(item->name, o->request->search) != NULL)
		return AXIS_PRIORITY_SEARCH_MATCH;
	return has_problem  ? AXIS_PRIORITY_PROBLEM
	       : noteworthy ? AXIS_PRIORITY_NOTEWORTHY
			    : AXIS_PRIORITY_HEALTHY;
}

/*
 * Computes each service's state (its verdict) and arranges the services in the allowed number of
 * rows. Also fills in the set `nodes_with_failing_tasks`.
 */
static void arrange_services(struct reply_builder *b, struct ordered_map *nodes_with_failing_tasks)
{
	struct overview *o = b->overview;

	b->verdicts = sw_new_n(struct service_verdict, o->services.n_items + 1);
	for (size_t i = 0; i < o->services.n_items; i++) {
		struct axis_item *item = &o->services.items[i];
		struct service_verdict *v = &b->verdicts[i];

		verdict_init(v, &o->tally, store_service(o->store, item->id), b->context->now_ms);
		item->priority = priority_of(o, item, condition_has_problem(&v->condition),
					     service_is_updating(v->condition.service));
		for (size_t k = 0; k < v->failing_tasks.n; k++)
			ordered_map_set(nodes_with_failing_tasks,
					ordered_map_id_key(v->failing_tasks.items[k]->node_id),
					nodes_with_failing_tasks);
	}
	axis_arrange(&o->services, o->request->services, o->request->max_rows);
}

static void arrange_nodes(struct overview *o, const struct ordered_map *nodes_with_failing_tasks)
{
	for (size_t i = 0; i < o->nodes.n_items; i++) {
		struct axis_item *item = &o->nodes.items[i];
		const Pb__Node *n = store_node(o->store, item->id);

		item->priority = priority_of(
			o, item,
			node_is_down(n) || node_has_problem(n) || node_has_clone(n) ||
				node_is_unreachable(n) || node_has_network_error(n) ||
				node_has_http_error(n) || node_has_troubles(n),
			ordered_map_has(nodes_with_failing_tasks, ordered_map_id_key(n->id)) ||
				n->spec->availability == PB__AVAILABILITY__DRAIN);
	}
	axis_arrange(&o->nodes, o->request->nodes, o->request->max_columns);
}

/*
 * Tells the tally which column each node is in. When a node changes columns, its tasks have to be
 * recounted. To limit the work per call, this function stops once it has recounted more than
 * `max_tasks` tasks. Returns true if all nodes were assigned.
 */
static bool assign_columns(struct overview *o, size_t max_tasks)
{
	/* The unplaced tasks (node 0) are counted in column 0. */
	size_t n_recounted = tally_assign_column(&o->tally, 0, 0), i = 0;

	for (; i < o->nodes.n_items && n_recounted <= max_tasks; i++) {
		const struct axis_item *item = &o->nodes.items[i];

		n_recounted += tally_assign_column(
			&o->tally, item->id,
			item->line == AXIS_HIDDEN ? HIDDEN_COLUMN : o->nodes.lines[item->line].key);
	}
	return i == o->nodes.n_items;
}

Pb__OverviewReply *overview_build_reply(struct overview *o, const struct overview_context *context,
					size_t max_tasks)
{
	struct reply_builder b = {.overview = o, .context = context};
	sw_auto(ordered_map) struct ordered_map nodes_with_failing_tasks = {0};

	if (!o->nodes_sorted) {
		sort_nodes(o);
		arrange_nodes(o, &nodes_with_failing_tasks);
	}
	if (!o->services_sorted)
		sort_services(o);
	/*
	 * Columns are assigned twice. The first assignment counts every node's tasks, so that
	 * arrange_services can find the failing ones. Nodes with failing tasks may then get columns
	 * of their own, so a second assignment is needed.
	 */
	if (!assign_columns(o, max_tasks))
		return NULL;
	arrange_services(&b, &nodes_with_failing_tasks);
	arrange_nodes(o, &nodes_with_failing_tasks);
	if (assign_columns(o, max_tasks)) {
		b.reply = msg_new(&pb__overview_reply__descriptor);
		b.reply->time_ms = context->now_ms;
		if (store_cluster(o->store) != NULL)
			msg_set_str(&b.reply->cluster, store_cluster(o->store)->name);
		reply_builder_add_grid(&b);
		reply_builder_add_problems(&b);
	}
	for (size_t i = 0; i < o->services.n_items; i++)
		verdict_fini(&b.verdicts[i]);
	free(b.verdicts);
	return b.reply;
}

/*
 * Removes and frees the unchanged rows or columns in `current`, and returns the array's new length.
 * Rows and columns rarely move, so each is compared only with the one at the same position in
 * `previous`.
 */
static size_t drop_unchanged_lines(ProtobufCMessage **current, size_t n_current,
				   ProtobufCMessage *const *previous, size_t n_previous)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < n_current; i++)
		if (i < n_previous && msg_equal(current[i], previous[i]))
			msg_free(current[i]);
		else
			current[n_kept++] = current[i];
	return n_kept;
}

void overview_drop_unchanged(Pb__OverviewReply *reply, const Pb__OverviewReply *previous)
{
	reply->n_rows = drop_unchanged_lines((void *)reply->rows, reply->n_rows,
					     (void *)previous->rows, previous->n_rows);
	reply->n_columns = drop_unchanged_lines((void *)reply->columns, reply->n_columns,
						(void *)previous->columns, previous->n_columns);
}
