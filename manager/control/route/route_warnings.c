#include "manager/control/route/route_warnings.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/http/lost_guards.h"
#include "manager/http/side_effects.h"

void route_warnings_add(const struct control *c, const struct store_tx *tx,
			const uint64_t *service_ids, size_t n_services, char ***warnings,
			size_t *n_warnings)
{
	bool hides_neighbors = c->writer != NULL && c->writer->is_scoped;

	http_add_warnings(tx, service_ids, n_services, warnings, n_warnings);
	side_effects_add_warnings(tx, hides_neighbors, warnings, n_warnings);
}

static bool is_in_stack(const struct data_review *r, const Pb__Service *s)
{
	const Pb__Stack *stack = store_stack(store_tx_get_store(r->tx), s->stack_id);

	return stack != NULL && sw_streq(stack->name, r->stack);
}

static void review_on_lost_guard(void *arg, const struct lost_guard *lost)
{
	struct data_review *r = arg;
	const Pb__HttpRule *rule = lost->rule;
	bool is_hidden = r->is_scoped && lost->service != NULL && !is_in_stack(r, lost->service);
	sw_autofree char *place = sw_asprintf("%s%s", rule->host, rule->path);
	const char *outcome = lost->is_open ? ", so anybody can reach it" : "";
	struct risk risk = {PB__RISK_KIND__RISK_LOST_GUARD, "", ""};

	if (is_hidden)
		risk.owned_text = sw_asprintf(
			"a route of another project loses the guard that a middleware gave it%s",
			outcome);
	else if (lost->is_side_effect && lost->service != NULL)
		risk.owned_text =
			sw_asprintf("%s of service %s loses the %s that a middleware gave it%s",
				    place, lost->service->spec->name, lost->guard, outcome);
	else
		risk.owned_text = sw_asprintf("%s loses its %s%s", place, lost->guard, outcome);
	risk.service = is_hidden || lost->service == NULL ? "" : lost->service->spec->name;
	risk.node_id = sw_hash_str(risk.owned_text);
	risk.owned_advice = sw_strdup("if you did not mean that, put the guard back");
	review_add_omission(r, risk);
}

void route_risks_add(struct data_review *r)
{
	lost_guards_find(r->tx, r->stack, review_on_lost_guard, r);
	lost_guards_find_returning(r->tx, r->stack, review_on_lost_guard, r);
}
