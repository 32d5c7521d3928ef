#include "manager/volumes/data/two_sets.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/left_behind.h"
#include "manager/data/places.h"
#include "manager/volumes/carry/carry_plan.h"
#include "proto/condition/problems.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

#include <inttypes.h>

static void add_choice(Pb__TwoSets *sets, const char *label, char *owned_command)
{
	msg_add(&sets->choices, &sets->n_choices, choice_new(label, owned_command));
}

static bool writes_to(const Pb__StackSpec *spec, const char *name)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ContainerSpec *c = spec->services[i]->task->container;

		for (size_t k = 0; c != NULL && k < c->n_mounts; k++)
			if (!c->mounts[k]->read_only && sw_streq(c->mounts[k]->source, name))
				return true;
	}
	return false;
}

static bool service_keeps_data(const Pb__Service *s)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);

	for (size_t i = 0; i < ties.n; i++)
		if (ties.items[i].hold == HOLD_HARD)
			return true;
	return false;
}

/* Another service may have converted its files since, and its earlier program would refuse them. */
static bool changes_program_of_other_data(const struct store *s, const Pb__StackSpec *earlier,
					  const char *returning_service)
{
	for (size_t i = 0; i < earlier->n_services; i++) {
		const Pb__ServiceSpec *spec = earlier->services[i];
		const Pb__Service *now = (const Pb__Service *)store_find_by_name(
			s, PB__KIND__KIND_SERVICE, spec->name);

		if (now == NULL || sw_streq(spec->name, returning_service) ||
		    !service_keeps_data(now))
			continue;
		sw_autofree char *earlier_image = service_image_line(spec);
		sw_autofree char *present_image = service_image_line(now->spec);

		if (!sw_streq(earlier_image, present_image))
			return true;
	}
	return false;
}

/* Returns the last generation that has worked with the data, or 0. */
static uint64_t find_generation_with(const struct store *s, const Pb__VolumeCopy *hidden)
{
	const Pb__Stack *stack = (const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK,
								       hidden->hidden_from->stack);
	struct store_iter it = {0};
	uint64_t last = 0;

	if (stack == NULL || stack->removing)
		return 0;
	for (const Pb__StackGeneration *g;
	     (g = store_next_generation(s, stack->id, &it)) != NULL;) {
		bool is_possible = !g->failed && g->generation != stack->generation;

		if (!is_possible || g->generation < last || !writes_to(g->spec, hidden->name))
			continue;
		if (!changes_program_of_other_data(s, g->spec, hidden->hidden_from->service))
			last = g->generation;
	}
	return last;
}

static void add_return(const struct store *s, const Pb__VolumeCopy *hidden,
		       const struct way_back *way, Pb__TwoSets *sets)
{
	uint64_t generation = find_generation_with(s, hidden);

	if (generation != 0)
		add_choice(sets, "To return to the other, with the release that had it",
			   sw_asprintf("swarmctl stack rollback %s %" PRIu64, sets->project,
				       generation));
	else if (!volume_name_is_anonymous(hidden->name))
		add_choice(sets, "To return to the other, mount it again, and deploy", NULL);
	else if (way->to == NULL)
		add_choice(sets,
			   "To bring the other back, mount a named volume there, deploy, and look "
			   "again",
			   NULL);
}

/* What is printed must work, so the request is tried on a draft. */
static bool would_carry(const struct store_tx *tx, const Pb__VolumeCopy *hidden,
			struct sw_error *why)
{
	struct store_tx *draft = store_tx_new(store_tx_get_store(tx), store_tx_now(tx));
	sw_automsg Pb__VolumeCarryReply *reply = msg_new(&pb__volume_carry_reply__descriptor);
	Pb__VolumeCarryRequest request = PB__VOLUME_CARRY_REQUEST__INIT;

	request.name = hidden->name;
	int rc = carry_plan_request(draft, &request, reply, why);

	store_tx_free(draft);
	return rc == 0;
}

/* Another image may be another major version, whose program would refuse the files. */
static void add_copying(const struct store_tx *tx, const Pb__VolumeCopy *hidden,
			const struct way_back *way, Pb__TwoSets *sets)
{
	struct sw_error why;

	if (sets->mounted == NULL || !sw_streq(sets->mounted->image, sets->other->image))
		return;
	if (way->to != NULL && would_carry(tx, hidden, &why)) {
		add_choice(sets, "To replace what is in use with a copy of the other",
			   tie_command("carry", hidden->name));
		return;
	}
	sw_autofree char *obstacle = NULL;

	if (way->to != NULL)
		obstacle = sw_asprintf("A copy is not possible now: %s", why.msg);
	else if (way->reader != NULL)
		obstacle = sw_asprintf("The other can be copied back once %s no longer mounts it",
				       way->reader->spec->name);
	if (obstacle != NULL)
		add_choice(sets, obstacle, NULL);
}

Pb__TwoSets *two_sets_describe(const struct store_tx *tx, const Pb__VolumeCopy *hidden)
{
	sw_auto(way_back) struct way_back way = left_behind_find_way_back(tx, hidden);
	Pb__TwoSets *sets = left_behind_describe_sets(tx, hidden, hidden->hidden_from, way.service,
						      way.mounted);

	add_choice(sets,
		   sets->mounted != NULL ? "To keep what is in use, and delete nothing"
					 : "To continue without it, and delete nothing",
		   tie_command("forget", hidden->name));
	add_return(store_tx_get_store(tx), hidden, &way, sets);
	add_copying(tx, hidden, &way, sets);
	return sets;
}
