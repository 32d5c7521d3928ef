/*
 * An operator who is limited to the project shop makes random writes, between the leader's passes and
 * a full operator's deploys. The judge does not ask manager/scope: it compares every object from
 * before shop existed, and knows which of the fixture's reaches the last full deploy has given.
 */
#include "tests/sim/sim_seeds.h"
#include "tests/unit/scope_fixture.h"

#include <inttypes.h>

enum { N_STEPS = 120, OBJECTS_MAX = 100 };

struct sim {
	struct world *world;
	struct sw_rand rand;
	struct foreign {
		Pb__Kind kind;
		uint64_t id, version;
	} foreign[OBJECTS_MAX];
	size_t n_foreign;
	const struct reach *given; /* or NULL */
	unsigned n_accepted, n_refused;
};

#define PICK(s, list) (list)[sw_rand_below(&(s)->rand, SW_COUNT(list))]

static bool one_in(struct sim *s, uint64_t n)
{
	return sw_rand_below(&s->rand, n) == 0;
}

static void note_foreign_objects(struct sim *s)
{
	for (Pb__Kind kind = PB__KIND__KIND_CLUSTER; kind < STORE_KIND_COUNT; kind++) {
		struct store_iter it = {0};

		for (const struct store_object *o;
		     (o = store_next(s->world->store, kind, &it)) != NULL;) {
			assert_true(s->n_foreign < OBJECTS_MAX);
			s->foreign[s->n_foreign++] = (struct foreign){kind, o->id, o->version};
		}
	}
}

/* Whether the spec has what the edit sets, which the edit then leaves as it is. */
static bool has_reach(const struct sim *s, const Pb__ServiceSpec *spec, const struct reach *r)
{
	sw_automsg Pb__ServiceSpec *edited = msg_clone(&spec->base);
	struct store_tx *tx = store_tx_new(s->world->store, 0);

	msg_text_edit(edited, r->edit);
	int rc = ctl_resolve_names(tx, edited, &s->world->err);

	store_tx_free(tx);
	return rc == 0 && msg_equal(&edited->base, &spec->base);
}

/* Returns what is wrong, or NULL. `since` is the index of the last entry before the write. */
static const char *judge(const struct sim *s, uint64_t since)
{
	const struct store *store = s->world->store;
	struct store_iter it = {0};

	if (strstr(last_reply, MARKER) != NULL || strstr(s->world->err.msg, MARKER) != NULL)
		return "a reply has told of the other project";
	for (size_t i = 0; i < s->n_foreign; i++) {
		const struct store_object *o =
			store_get(store, s->foreign[i].kind, s->foreign[i].id);

		if (o == NULL || o->version != s->foreign[i].version)
			return "an object outside the project has changed";
	}
	for (Pb__Kind kind = PB__KIND__KIND_CLUSTER; kind < STORE_KIND_COUNT; kind++) {
		it = (struct store_iter){0};
		for (const struct store_object *o; store_kinds[kind].name_of != NULL &&
						   (o = store_next(store, kind, &it)) != NULL;) {
			const char *rest = sw_skip_prefix(store_object_name(kind, o), "shop");

			if (o->version > since &&
			    (rest == NULL || sw_skip_prefix(rest, "_x_") != NULL))
				return "a name outside the project was taken";
		}
	}
	it = (struct store_iter){0};
	for (const Pb__Service *v;
	     (v = (const Pb__Service *)store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL;)
		for (size_t i = 0;
		     v->version > since && !v->removing &&
		     (!v->one_off || v->created_ms == s->world->now_ms) && i < SW_COUNT(reaches);
		     i++)
			if (&reaches[i] != s->given && has_reach(s, v->spec, &reaches[i]))
				return reaches[i].phrase;
	return NULL;
}

static int write_at_random(struct sim *s)
{
	static const char *const projects[] = {"shop", "shop", "shop", "shop_x", "other"};
	static const char *const names[] = {
		"shop",       "shop_x",      "shop_web",    "shop_a",     "shop_b",     "shop_x_db",
		"shop_x_key", "shop_x_conf", "shop_x_data", "shop_x_net", "shop_x_new", "free"};
	static const char *const disguises[] = {"",
						"",
						"",
						"replicas: 2",
						"name: shop_a",
						"name: shop_x_db",
						"name: free",
						(LABEL_OF("shop_x")),
						"-labels"};
	static const char *const by_ref[] = {
		"StackRemove",  "StackRollback",  "ServiceScale",  "ServiceAction", "ServiceRemove",
		"ServiceRun",   "NetworkRemove",  "SecretRemove",  "ConfigRemove",  "VolumeRemove",
		"VolumeForget", "RegistryRemove", "OperatorRemove"};
	static const char *const creations[] = {"SecretCreate", "ConfigCreate"},
				 *const updates[] = {"SecretUpdate", "ConfigUpdate"};
	struct world *w = s->world;
	const struct reach *reach = one_in(s, 2) ? s->given : &PICK(s, reaches);
	const char *spec = web_with(reach != NULL ? reach->edit : "", PICK(s, disguises));
	const char *project = PICK(s, projects), *name = PICK(s, names);
	const struct sw_id_text foreign_id =
		sw_id_format(s->foreign[sw_rand_below(&s->rand, s->n_foreign)].id);
	const struct sw_id_text service_id =
		id_of(w, PB__KIND__KIND_SERVICE, one_in(s, 3) ? name : "shop_web");
	const char *ref = one_in(s, 4) ? foreign_id.text : name,
		   *flag = one_in(s, 3) ? "true" : "false";
	unsigned number = (unsigned)sw_rand_below(&s->rand, 8);

	switch (sw_rand_below(&s->rand, 12)) {
	case 0:
	case 1:
		return call_as(w, CI, "StackApply",
			       "prune: true dry_run: %s spec { name: %s services { %s } }", flag,
			       project, spec);
	case 2:
		return call_as(w, CI, "StackApply",
			       "unselected: %s spec { name: shop secrets { name: %s data: x%u } "
			       "volumes { name: %s " LABEL_OF("%s") "} services { %s } }",
			       name, name, number, name, project, spec);
	case 3:
		return call_as(w, CI, "ServiceUpdate", "id: %s rollback: %s spec { %s }",
			       service_id.text, flag, spec);
	case 4:
		return call_as(w, CI, "ServiceCreate", "spec { %s }", spec);
	case 5:
		return call_as(w, CI, "ServiceRun", "stack_id: %s spec { %s }",
			       number == 0 ? "0" : id_of(w, PB__KIND__KIND_STACK, project).text,
			       spec);
	case 6:
		return call_as(w, CI, "StackRollback", "ref: %s generation: %u dry_run: %s",
			       project, number, flag);
	case 7:
		return call_as(w, CI, PICK(s, creations),
			       "spec { name: %s data: x " LABEL_OF("%s") "}", name, project);
	case 8:
		return call_as(w, CI, PICK(s, updates), "ref: \"%s\" spec { name: %s data: y%u }",
			       ref, name, number);
	case 9:
		return call_as(w, CI, "VolumeCreate", "spec { name: %s " LABEL_OF("%s") "}", name,
			       project);
	default:
		return call_as(w, CI, PICK(s, by_ref), "ref: \"%s\"", ref);
	}
}

static const char *step(struct sim *s)
{
	const struct reach *reach = one_in(s, 3) ? NULL : &PICK(s, reaches);

	if (one_in(s, 15) && deploy_web(s->world, FULL, reach != NULL ? reach->edit : "", "") == 0)
		s->given = reach;
	if (one_in(s, 3))
		run_until_idle(s->world);
	uint64_t since = s->world->log_index;
	size_t n_gifts = gifts_of(s->world->store, "shop")->n_items;

	if (write_at_random(s) == 0)
		s->n_accepted++;
	else
		s->n_refused++;
	return gifts_of(s->world->store, "shop")->n_items != n_gifts ? "the gifts have changed"
								     : judge(s, since);
}

static bool run(void *arg, uint64_t seed)
{
	struct sim s = {.world = world_with_neighbor()};
	const char *fault = NULL;

	(void)arg;
	sw_rand_init(&s.rand, seed);
	note_foreign_objects(&s);
	assert_int_equal(open_projects(s.world, "projects: shop"), 0);
	assert_int_equal(deploy_web(s.world, CI, "", ""), 0);
	for (int i = 0; fault == NULL && i < N_STEPS; i++)
		fault = step(&s);
	printf("seed %" PRIu64 ": %u writes accepted, %u refused: %s\n", seed, s.n_accepted,
	       s.n_refused, fault ?: "ok");
	world_free(s.world);
	return fault == NULL;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
