/*
 * The one step of a deploy that reads the cluster's state. Each other step says which facts it needs.
 * Some needs show only in an answer, so the facts are read in rounds, of one round trip each. The first
 * needs only the files, and the second the stack's ID. A third is rare.
 */
#include "cli/deploy/internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "cli/deploy/request.h"
#include "cli/deploy/wait_http.h"
#include "cli/deploy/wait_routes.h"

/* The facts that only the stack's ID leads to. */
enum { SECOND_ROUND = FACT_SERVICES | FACT_TASKS | FACT_ROUTES | FACT_PROBLEMS };

typedef unsigned needs_fn(const struct deploy *d, const struct facts *known);

static bool will_check_routes(const struct deploy *d, const struct facts *known)
{
	const Pb__StackSpec *spec = d->project->spec;

	if (!d->intent->will_wait || d->intent->is_dry_run)
		return false;
	/* These may be new, but then the wait looks at the stack's routes in any case. */
	for (size_t i = 0; i < spec->n_services; i++)
		if (spec_may_have_routes(spec->services[i]))
			return true;
	return routes_are_possible(&known->services);
}

/* What the steps after the builds depend on. */
static unsigned needs_of_specs(const struct deploy *d, const struct facts *known)
{
	unsigned needs = FACT_FORMAT | FACT_SERVICES;

	needs |= pull_policy_needs(d->project, d->intent->pull);
	if (known->lookup != NULL)
		needs |= FACT_DIGESTS;
	if (request_fit_depends_on_nodes(d->project->spec))
		needs |= FACT_NODES;
	if (d->intent->keeps_release && known->stack != NULL)
		needs |= FACT_NETWORKS;
	if (will_check_routes(d, known))
		needs |= FACT_ROUTES;
	return needs;
}

static unsigned needs_of_deploy(const struct deploy *d, const struct facts *known)
{
	const struct project_terms terms = deploy_project_terms(d);
	unsigned needs = needs_of_specs(d, known) | docker_data_needs(d->project->spec);

	if (project_name_is_possible(d->project->name))
		needs |= FACT_PROJECT; /* that answer has the deploy's turn */
	if (!d->intent->has_no_directory)
		needs |= project_needs(d->project, &terms, known);
	if (d->intent->carries != NULL)
		needs |= FACT_COPIES;
	if (d->project->n_builds > 0)
		needs |= BUILD_FACTS;
	if (d->intent->will_wait && !d->intent->is_dry_run)
		needs |= FACT_PROBLEMS; /* saves a round trip if the deploy changes nothing */
	return needs;
}

static int read_rounds(struct deploy *d, needs_fn *find_needs, struct facts *facts,
		       struct sw_error *err)
{
	for (;;) {
		unsigned needs = find_needs(d, facts);

		if (facts_have(facts, needs))
			return 0;
		/* This leaves room in the next round for the needs that these answers show. */
		if (!facts_have(facts, FACT_STACK))
			needs = (needs & ~(unsigned)SECOND_ROUND) | FACT_STACK;
		if (facts_read(d->client, needs, facts, err) != 0)
			return err->code;
	}
}

int deploy_read(struct deploy *d, struct sw_error *err)
{
	struct facts *facts = &d->facts;

	if (facts->stack_name == NULL) {
		facts->stack_name = d->project->name;
		facts->asks_for_local_node = d->project->project_paths != NULL;
		facts->lookup = pull_policy_make_lookup(d->project, d->intent->pull);
		d->read_ms = sw_mono_ms();
	}
	return read_rounds(d, needs_of_deploy, facts, err);
}

static struct facts *latest_facts(struct deploy *d)
{
	return d->later_facts.stack_name != NULL ? &d->later_facts : &d->facts;
}

const struct facts *deploy_latest_facts(const struct deploy *d)
{
	return latest_facts((struct deploy *)d);
}

/* The first facts must stay as they are, since d->files points into them. */
static void begin_later_facts(struct deploy *d)
{
	/* A registry's answer costs more than the cluster's state, and keeps. */
	const unsigned lasting = FACT_FORMAT | FACT_DIGESTS;

	if (d->later_facts.stack_name == NULL)
		d->later_facts = (struct facts){
			.stack_name = d->facts.stack_name,
			.lookup = take_ptr(&d->facts.lookup),
			.known = d->facts.known & lasting,
			.format = d->facts.format,
			.digests = take_ptr(&d->facts.digests),
		};
	facts_forget(&d->later_facts, ~lasting);
	d->read_ms = sw_mono_ms();
}

int deploy_read_after_builds(struct deploy *d, struct sw_error *err)
{
	bool tags_have_moved = d->builds.has_built && resolve_depends_on_builds(d->project);

	if (tags_have_moved || sw_mono_ms() - d->read_ms >= FACTS_FRESH_MS)
		begin_later_facts(d);
	return read_rounds(d, needs_of_specs, latest_facts(d), err);
}

void deploy_forget_facts(struct deploy *d)
{
	facts_fini(&d->facts);
	facts_fini(&d->later_facts);
	d->facts = d->later_facts = (struct facts){0};
}

struct deploy_state deploy_state_of(const struct facts *facts)
{
	return (struct deploy_state){
		.stack_id = facts_stack_id(facts),
		.services = (const Pb__Service *const *)facts->services.items,
		.n_services = facts->services.n_items,
		.tasks = (const Pb__Task *const *)facts->tasks.items,
		.n_tasks = facts->tasks.n_items,
		.networks = (const Pb__Network *const *)facts->networks.items,
		.n_networks = facts->networks.n_items,
	};
}
