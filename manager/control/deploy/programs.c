#include "manager/control/deploy/programs.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/deploy/redeploy.h"
#include "proto/msg.h"
#include "proto/service_state.h"

/* A service gets this many implied dependencies at most, so that they can't multiply in a large stack. */
enum { MIGRATIONS_MAX = 16 };

struct program {
	uint64_t id;
	size_t n_updates;
	const char *migrations[MIGRATIONS_MAX];
	size_t n_migrations;
};

struct programs {
	struct deployment *d;
	struct sw_strmap contexts; /* a service's name -> its build context */
	struct sw_strmap by_key;   /* -> struct program */
	struct sw_strmap awaited;  /* the set of services whose completion another one awaits */
	struct sw_strmap needed;   /* the set of services that those depend on, directly or not */
};

static void programs_fini(struct programs *p)
{
	sw_strmap_fini(&p->contexts, NULL);
	sw_strmap_fini(&p->by_key, free);
	sw_strmap_fini(&p->awaited, NULL);
	sw_strmap_fini(&p->needed, NULL);
}

static struct program *program_of(struct programs *p, const Pb__ServiceSpec *spec)
{
	const char *context = sw_strmap_get(&p->contexts, spec->name);
	const char *image = spec->task->container->image;
	sw_autofree char *key = context != NULL
					? sw_asprintf("context %s", context)
					: sw_asprintf("image %s", strchr(image, '@') ?: image);
	struct program *program = sw_strmap_get(&p->by_key, key);

	if (program == NULL) {
		program = sw_new(struct program);
		sw_strmap_set(&p->by_key, key, program);
	}
	return program;
}

/* In the reverse of the order of starts, each service comes before all that it depends on. */
static void find_migrations(struct programs *p)
{
	const Pb__StackSpec *stack = p->d->spec;
	const Pb__ServiceSpec *cyclic;
	sw_autofree size_t *order = stack_index_order(&p->d->index, &cyclic);

	SW_ASSERT(cyclic == NULL);
	for (size_t i = stack->n_services; i-- > 0;) {
		const Pb__ServiceSpec *spec = stack->services[order[i]];
		bool goes_first = sw_strmap_has(&p->awaited, spec->name) ||
				  sw_strmap_has(&p->needed, spec->name);

		for (size_t k = 0; k < spec->n_depends_on; k++) {
			const Pb__Dependency *dependency = spec->depends_on[k];

			if (dependency->condition == PB__CONDITION__SERVICE_COMPLETED)
				sw_strmap_set(&p->awaited, dependency->service, p);
			if (goes_first)
				sw_strmap_set(&p->needed, dependency->service, p);
		}
	}
}

static bool is_migration(const struct programs *p, const Pb__Service *s)
{
	return service_is_migration(s) && sw_strmap_has(&p->awaited, s->spec->name);
}

/* A mere restart has nothing to return to. */
static bool is_updated(const struct deployment *d, const Pb__Service *s)
{
	bool runs_once = service_is_job(s) && s->spec->schedule == NULL;

	return rules_of_service(s->spec)->joins_updates && !runs_once &&
	       store_service(d->store, s->id) != NULL && redeploy_changes_containers(d, s);
}

static Pb__JointUpdate *join(Pb__Service *s, uint64_t id)
{
	msg_cleanup(&s->joint_update);
	s->joint_update = msg_new(&pb__joint_update__descriptor);
	s->joint_update->id = id;
	s->joint_update->revision_id = s->revision_id;
	return s->joint_update;
}

static void join_program(struct programs *p, const Pb__Service *updated, struct program *program)
{
	Pb__Service *s = store_tx_edit(p->d->tx, PB__KIND__KIND_SERVICE, updated->id);

	program->id = program->id ?: ctl_new_id(p->d->control);
	Pb__JointUpdate *joint = join(s, program->id);

	/* If a service that any migration needs were to wait, two programs could wait for each other. */
	if (service_is_job(s) || sw_strmap_has(&p->needed, s->spec->name))
		return;
	for (size_t i = 0; i < program->n_migrations; i++) {
		if (spec_awaits_completion_of(s->spec, program->migrations[i]))
			continue;
		Pb__Dependency *dependency = msg_new(&pb__dependency__descriptor);

		msg_set_str(&dependency->service, program->migrations[i]);
		dependency->condition = PB__CONDITION__SERVICE_COMPLETED;
		msg_add(&joint->migrations, &joint->n_migrations, dependency);
		s->dependencies_met = false;
	}
}

static const Pb__Service *nth_service(const struct deployment *d, size_t i)
{
	return store_tx_find_by_name(d->tx, PB__KIND__KIND_SERVICE, d->spec->services[i]->name);
}

void programs_join_updates(struct deployment *d)
{
	const Pb__DeployIntent *intent = d->request->intent;
	sw_auto(programs) struct programs p = {d};

	/* On the way back, one service's failure must not return the others to the bad release. */
	if (d->old == NULL || d->is_rollback || d->is_release)
		return;
	for (size_t i = 0; intent != NULL && i < intent->n_build_contexts; i++)
		sw_strmap_set(&p.contexts, intent->build_contexts[i]->key,
			      intent->build_contexts[i]->value);
	find_migrations(&p);
	for (size_t i = 0; i < d->spec->n_services; i++) {
		const Pb__Service *s = nth_service(d, i);
		struct program *program = program_of(&p, s->spec);

		program->n_updates += is_updated(d, s);
		if (is_migration(&p, s) && deployment_selects(d, s->spec) &&
		    program->n_migrations < MIGRATIONS_MAX)
			program->migrations[program->n_migrations++] = d->spec->services[i]->name;
	}
	for (size_t i = 0; i < d->spec->n_services; i++) {
		const Pb__Service *s = nth_service(d, i);
		struct program *program = program_of(&p, s->spec);

		if (program->n_updates + program->n_migrations > 1 && is_updated(d, s))
			join_program(&p, s, program);
	}
}

void programs_join_file_updates(struct control *c, struct store_tx *tx)
{
	struct store_iter it = {0};
	uint64_t id = 0;

	for (struct store_change change;
	     store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &change);) {
		const Pb__Service *s = (const Pb__Service *)change.new;

		if (!redeploy_gives_new_tasks(tx, s) || !rules_of_service(s->spec)->joins_updates)
			continue;
		id = id ?: ctl_new_id(c);
		join(store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id), id)->is_of_file = true;
	}
}
