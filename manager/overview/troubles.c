/*
 * Lists the problems that programs report in their own words: the troubles of agents and of the
 * leader (base/trouble.h), and webhooks that fail.
 */
#include "base/mem.h"
#include "manager/overview/internal.h"
#include "proto/msg.h"

enum { PHRASE_BYTES_MAX = 80 };

/* The nodes that report one phrase. */
struct trouble_group {
	const Pb__Node *first;
	const char *phrase;
	const char *names[PROBLEM_NAMES_MAX], *details[PROBLEM_NAMES_MAX];
	size_t n_nodes;
};

static void add_group(struct reply_builder *b, const struct trouble_group *g)
{
	sw_autofree char *phrase = sw_shorten(g->phrase, PHRASE_BYTES_MAX);
	sw_auto(sw_buf) struct sw_buf others = SW_BUF_INIT(TEXT_BYTES_MAX);
	char *title = sw_asprintf("%s %s", g->names[0], phrase);
	Pb__Problem *problem;

	if (g->n_nodes > 1) {
		sw_autofree char *alone = title;

		title = sw_asprintf("%s (and %zu more node%s)", alone, g->n_nodes - 1,
				    g->n_nodes == 2 ? "" : "s");
	}
	problem = problem_insert(b, PB__PROBLEM_KIND__PROBLEM_NODE, 0, title);
	problem->key = problem_key("trouble", g->phrase);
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

static void add_to_groups(struct ordered_map *groups, const Pb__Node *n, const char *name)
{
	for (size_t i = 0; i < n->description->n_troubles; i++) {
		const Pb__NodeTrouble *t = n->description->troubles[i];
		struct ordered_map_key key = ordered_map_id_key(sw_hash_str(t->phrase));
		struct trouble_group *g = ordered_map_get(groups, key);

		if (g == NULL) {
			ordered_map_set(groups, key, g = sw_new(struct trouble_group));
			*g = (struct trouble_group){.first = n, .phrase = t->phrase};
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

	for (const struct axis_item *item = o->nodes.items;
	     item < o->nodes.items + o->nodes.n_items; item++)
		if (item->priority >= AXIS_PRIORITY_PROBLEM &&
		    node_has_troubles(store_node(o->store, item->id)))
			add_to_groups(&groups, store_node(o->store, item->id), item->name);
	it = ordered_map_begin(&groups);
	for (struct trouble_group *g; (g = ordered_map_next(&it)) != NULL; free(g))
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
