/*
 * Simulates services that compete for named devices: by count, by name, and for all of a node's.
 *
 * The invariants:
 * - No two tasks hold the same device.
 * - A task holds exactly the devices that its service asks for.
 */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

#define CARD_KIND "example.com/card"

static const char *const card_names[][2] = {{"first", "0"}, {"second", "1"}};

static const struct {
	const char *service, *kind;
	uint64_t replicas;
	const char *name;
	bool all;
} requests[] = {
	{"any-card", "card", 3},
	{"second-card", CARD_KIND, 2, .name = "1"},
	{"all-cards", "card", 1, .all = true},
};

/* Only some nodes have cards, so that there are too few. */
void add_cards(Pb__Node *n)
{
	Pb__Resources *r = n->description->resources;

	for (size_t i = 0; n->id % 3 == 1 && i < SW_COUNT(card_names); i++) {
		Pb__GenericResource *g = msg_new(&pb__generic_resource__descriptor);

		msg_set_str(&g->kind, CARD_KIND);
		msg_set_str(&g->value, card_names[i][0]);
		msg_add_str(&g->names, &g->n_names, card_names[i][1]);
		msg_add(&r->generic, &r->n_generic, g);
	}
}

static Pb__ServiceSpec *new_card_service(size_t i)
{
	Pb__ServiceSpec *s = msg_new(&pb__service_spec__descriptor);
	Pb__GenericResource *g = msg_new(&pb__generic_resource__descriptor);

	msg_set_str(&g->kind, requests[i].kind);
	g->amount = 1;
	g->all = requests[i].all;
	if (requests[i].name != NULL)
		msg_add_str(&g->names, &g->n_names, requests[i].name);
	msg_set_str(&s->name, requests[i].service);
	s->replicas = requests[i].replicas;
	s->task = msg_new(&pb__task_spec__descriptor);
	s->task->container = msg_new(&pb__container_spec__descriptor);
	s->task->reservations = msg_new(&pb__resources__descriptor);
	msg_add(&s->task->reservations->generic, &s->task->reservations->n_generic, g);
	return s;
}

static void ignore_result(void *arg, int rc)
{
	(void)arg, (void)rc;
}

/* Creates the services that are missing. */
void create_card_services(struct manager *leader)
{
	const Pb__Cluster *cluster = store_cluster(leader->store);
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	struct control c = control_context_of(leader);

	for (size_t i = 0; cluster != NULL && i < SW_COUNT(requests); i++) {
		if (store_find_by_name(leader->store, PB__KIND__KIND_SERVICE,
				       requests[i].service) == NULL)
			ctl_create_service(&c, tx, new_card_service(i), 0);
	}
	if (!store_tx_is_empty(tx))
		client_propose(leader, tx, ignore_result, NULL);
	store_tx_free(tx);
}

void scale_card_services_to_zero(struct store_tx *tx)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_SERVICE, &it)) != NULL;)
		if (strstr(((const Pb__Service *)o)->spec->name, "-card") != NULL)
			((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, o->id))
				->spec->replicas = 0;
}

void check_cards(struct manager *m, const Pb__Node *n)
{
	enum { FIRST = 1, SECOND = 2, BOTH = FIRST | SECOND };
	struct store_iter it = {0};
	unsigned taken = 0;

	for (const Pb__Task *t; (t = store_next_node_task(m->store, n->id, &it)) != NULL;) {
		const Pb__Revision *r =
			task_holds_resources(t) ? store_revision(m->store, t->revision_id) : NULL;
		const Pb__Resources *wanted = r != NULL ? r->task->reservations : NULL;
		unsigned held = 0;

		if (wanted == NULL || wanted->n_generic == 0 ||
		    !sw_ends_with(wanted->generic[0]->kind, "card"))
			continue;
		for (size_t i = 0; i < t->n_generic_resources; i++)
			held |= sw_streq(t->generic_resources[i]->value, card_names[0][0]) ? FIRST
											   : SECOND;
		if ((held & taken) != 0)
			world_fail(m->world, "two tasks hold the same card", n->id, t->id);
		if (held == 0 || (held == BOTH) != wanted->generic[0]->all ||
		    (wanted->generic[0]->n_names > 0 && held != SECOND))
			world_fail(m->world, "a task holds the wrong cards", t->id, held);
		taken |= held;
	}
}
