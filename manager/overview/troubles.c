/*
 * Lists the problems that programs report in their own words: the troubles of agents and of the
 * leader (base/trouble.h), and webhooks that fail.
 */
#include "base/mem.h"
#include "manager/overview/internal.h"
#include "proto/msg.h"

enum { PHRASE_BYTES_MAX = 80 };

/* The nodes that report one phrase about themselves, or about one service or route. */
struct trouble_group {
	const Pb__Node *first;
	const Pb__NodeTrouble *trouble;
	const Pb__Service *service; /* NULL if the trouble is the nodes' own */
	const char *names[PROBLEM_NAMES_MAX], *details[PROBLEM_NAMES_MAX];
	size_t n_nodes;
};

static uint64_t trouble_key(const Pb__NodeTrouble *t)
{
	if (trouble_is_of_node(t))
		return problem_key("trouble", t->phrase);
	return problem_key(t->phrase, *t->route != 0 ? t->route : t->service);
}

static void add_service_group(struct reply_builder *b, const struct trouble_group *g)
{
	const char *name = g->service->spec->name, *route = g->trouble->route;
	sw_autofree char *phrase = sw_shorten(g->trouble->phrase, PHRASE_BYTES_MAX);
	Pb__Problem *problem =
		problem_insert(b, PB__PROBLEM_KIND__PROBLEM_FAILING, 0,
			       sw_asprintf("%s %s", *route != 0 ? route : name, phrase));

	problem->key = trouble_key(g->trouble);
	problem->service_id = g->service->id;
	problem->name = sw_strdup(name);
	problem->command = *route != 0 ? sw_asprintf("swarmctl service logs --since 10m %s", name)
				       : sw_asprintf("swarmctl top --since 12h %s", name);
	for (size_t i = 0; i < g->n_nodes && i < PROBLEM_NAMES_MAX; i++) {
		sw_autofree char *detail = sw_asprintf("On %s, %s", g->names[i], g->details[i]);

		problem_add_sentence(problem, detail);
	}
}

static void add_group(struct reply_builder *b, const struct trouble_group *g)
{
	sw_autofree char *phrase = sw_shorten(g->trouble->phrase, PHRASE_BYTES_MAX);
	sw_auto(sw_buf) struct sw_buf others = SW_BUF_INIT(TEXT_BYTES_MAX);
	char *title = sw_asprintf("%s %s", g->names[0], phrase);
	Pb__Problem *problem;

	if (g->n_nodes > 1) {
		sw_autofree char *alone = title;

		title = sw_asprintf("%s (and %zu more node%s)", alone, g->n_nodes - 1,
				    g->n_nodes == 2 ? "" : "s");
	}
	problem = problem_insert(b, PB__PROBLEM_KIND__PROBLEM_NODE, 0, title);
	problem->key = trouble_key(g->trouble);
	problem->node_id = g->first->id;
	problem->name = sw_strdup(g->names[0]);
	problem->command = problem_explain_node_command(b, g->first);
	problem_add_sentence(problem, g->details[0]);
	for (size_t i = 1; i < g->n_nodes && i < PROBLEM_NAMES_MAX; i++) {
		sw_autofree char *own = sw_asprintf("On %s: %s", g->names[i], g->details[i]);

		if (sw_streq(g->details[i], g->details[0]))
			sw_buf_addf(&others, "%s%s", others.len > 0 ? ", " : "Also on ",
				    g->names[i]);
		else
			problem_add_sentence(problem, own);
	}
	problem_add_sentence(problem, sw_buf_str(&others));
}

static const Pb__Service *service_of_route(const struct store *s, const char *route)
{
	const struct store_object *o;

	for (struct store_iter it = {0};
	     (o = store_next(s, PB__KIND__KIND_HTTP_SITE, &it)) != NULL;) {
		const Pb__HttpSite *site = (const Pb__HttpSite *)o;

		for (size_t i = 0; i < site->n_rules; i++)
			if (sw_streq(sw_skip_prefix(route, site->rules[i]->host) ?: "?",
				     site->rules[i]->path))
				return store_service(s, site->id);
	}
	return NULL;
}

const Pb__Service *overview_service_of_trouble(const struct store *s, const Pb__Node *n,
					       const Pb__NodeTrouble *t)
{
	const struct store_object *service;
	struct store_iter it = {0};

	if (trouble_is_of_node(t))
		return NULL;
	if (*t->route != 0)
		return service_of_route(s, t->route);
	service = store_find_by_name(s, PB__KIND__KIND_SERVICE, t->service);
	for (const Pb__Task *task;
	     service != NULL && (task = store_next_node_task(s, n->id, &it)) != NULL;)
		if (task->service_id == service->id)
			return (const Pb__Service *)service;
	return NULL;
}

static void add_to_groups(struct ordered_map *groups, const struct store *s, const Pb__Node *n,
			  const char *name)
{
	/* Whatever writes to a failed disk complains, which would bury the cause. `explain` has it all. */
	if (node_disk_fault(n->description) != NULL)
		return;
	for (size_t i = 0; i < node_count_troubles(n); i++) {
		const Pb__NodeTrouble *t = n->description->troubles[i];
		const Pb__Service *service = overview_service_of_trouble(s, n, t);
		struct ordered_map_key key =
			ordered_map_pair_key(sw_hash_str(t->phrase), trouble_key(t));
		struct trouble_group *g = ordered_map_get(groups, key);

		/* problems.c lists the faults, along with those of older nodes. */
		if ((service == NULL && !trouble_is_of_node(t)) ||
		    t->fault != PB__NODE_FAULT__FAULT_NONE)
			continue;
		if (g == NULL) {
			ordered_map_set(groups, key, g = sw_new(struct trouble_group));
			*g = (struct trouble_group){.first = n, .trouble = t, .service = service};
		}
		if (g->n_nodes < PROBLEM_NAMES_MAX) {
			g->names[g->n_nodes] = name;
			g->details[g->n_nodes] = t->detail;
		}
		g->n_nodes++;
	}
}

static void add_node_troubles(struct reply_builder *b)
{
	const struct overview *o = b->overview;
	sw_auto(ordered_map) struct ordered_map groups = {0};
	struct ordered_map_iter it;

	for (size_t i = 0; i < o->nodes.n_items; i++) {
		const struct axis_item *item = &o->nodes.items[i];

		add_to_groups(&groups, o->store, store_node(o->store, item->id), item->name);
	}
	it = ordered_map_begin(&groups);
	for (struct trouble_group *g; (g = ordered_map_next(&it)) != NULL; free(g))
		if (g->service != NULL)
			add_service_group(b, g);
		else
			add_group(b, g);
}

static void add_leader_trouble(struct reply_builder *b, const char *title, const char *detail)
{
	Pb__Problem *problem =
		problem_insert(b, PB__PROBLEM_KIND__PROBLEM_QUORUM, 0, sw_strdup(title));

	problem->name = sw_strdup(PROBLEM_LEADER_NAME);
	problem_add_sentence(problem, detail);
}

/* Other readers get the leader's troubles from the alerts that it has stored for them. */
static void add_leader_troubles(struct reply_builder *b)
{
	const struct overview_context *c = b->context;
	struct store_iter it = {0};

	for (size_t i = 0; i < c->n_troubles; i++) {
		sw_autofree char *title = sw_asprintf("The leader %s", c->troubles[i].phrase);

		add_leader_trouble(b, title, c->troubles[i].detail);
	}
	if (c->troubles != NULL)
		return;
	for (const struct store_object *object;
	     (object = store_next(b->overview->store, PB__KIND__KIND_ALERT, &it)) != NULL;) {
		const Pb__Alert *a = (const Pb__Alert *)object;

		if (a->from_leader && a->problem->n_details > 0)
			add_leader_trouble(b, a->problem->title, a->problem->details[0]);
	}
}

/* A webhook is named by its position, because its URL may contain a token. */
static void add_failing_webhooks(struct reply_builder *b)
{
	const Pb__Cluster *c = store_cluster(b->overview->store);

	for (size_t i = 0; c != NULL && i < c->n_webhooks; i++) {
		Pb__Problem *problem;

		if (*c->webhooks[i]->error == 0)
			continue;
		problem = problem_insert(b, PB__PROBLEM_KIND__PROBLEM_FAILING, 0,
					 sw_asprintf("Webhook %zu does not accept posts", i + 1));
		problem->command = sw_strdup("swarmctl update --webhook-test");
		problem_add_sentence(problem, c->webhooks[i]->error);
	}
}

void reply_builder_add_troubles(struct reply_builder *b)
{
	add_leader_troubles(b);
	add_node_troubles(b);
	add_failing_webhooks(b);
}
