/* A rollback is a deploy whose specs the leader takes from an earlier generation. */
#include "cli/deploy/deploy.h"

#include "base/mem.h"
#include "cli/deploy/risk_terms.h"
#include "cli/deploy/wait_routes.h"

static bool checks_routes(const struct deploy *d)
{
	return d->intent->will_wait && !d->intent->is_dry_run;
}

/* An old version may well not start on the data that a newer one has converted. */
static int read_routes(struct deploy *d, struct sw_error *err)
{
	if (facts_read(d->client, FACT_SERVICES, &d->facts, err) != 0)
		return err->code;
	if (!routes_are_possible(&d->facts.services))
		return 0;
	return facts_read(d->client, FACT_ROUTES, &d->facts, err);
}

static int read_facts(struct deploy *d, const char *ref, struct sw_error *err)
{
	struct facts *facts = &d->facts;

	if (facts->stack != NULL) /* the rollback is being tried again */
		return 0;
	facts->stack_name = ref;
	if (!checks_routes(d) && d->intent->carries == NULL)
		return 0;
	int rc = client_get(d->client, PB__KIND__KIND_STACK, ref, &facts->stack, err);

	if (rc != 0)
		return rc == SW_ENOTFOUND ? 0 : rc; /* the rollback itself reports that */
	facts->stack_name = facts->stack->name;
	facts->known = FACT_STACK;
	if (d->intent->carries != NULL && facts_read(d->client, PAIR_FACTS, facts, err) != 0)
		return err->code;
	return checks_routes(d) ? read_routes(d, err) : 0;
}

int deploy_roll_back(struct deploy *d, const char *ref, uint64_t generation, struct sw_error *err)
{
	Pb__StackRollbackRequest request = PB__STACK_ROLLBACK_REQUEST__INIT;

	request.ref = (char *)ref;
	request.generation = generation;
	if (risk_terms_check_pairs(d->intent->carries, err) != 0 || read_facts(d, ref, err) != 0)
		return err->code;
	sw_auto(review) struct review review = deploy_begin_review(d, &request.base);

	return d->intent->is_dry_run ? review_plan(&review, &d->reply, err)
				     : review_apply(&review, &d->reply, err);
}
