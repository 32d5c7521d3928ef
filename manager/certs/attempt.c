/* Takes one row at a time through an ACME order. Meanwhile row_reconcile leaves that row alone. */
#include "manager/certs/internal.h"
#include "proto/node/node_fault.h"

enum { NODES_WAIT_MS = 10000, NODES_POLL_MS = 100 };

static const Pb__HttpAccount *account_of(const struct certs *c)
{
	return store_http_account(c->env.store, HTTP_ACCOUNT_ID);
}

void attempt_drop(struct certs *c)
{
	struct attempt *a = &c->attempt;

	if (a->phase == ATTEMPT_NONE)
		return;
	if (a->phase == ATTEMPT_PREPARING || a->phase == ATTEMPT_ORDERING)
		c->env.cancel(c->env.arg);
	ordered_map_set(&c->dirty, ordered_map_id_key(a->id), c);
	free(a->text);
	web_cert_fini(&a->cert);
	*a = (struct attempt){0};
}

void certs_report(struct certs *c, enum acme_outcome outcome, const char *text,
		  struct web_cert *cert)
{
	struct attempt *a = &c->attempt;
	sw_autofree char *doubt = a->text;

	a->text = sw_is_empty(doubt) ? sw_strdup(text) : sw_asprintf("%s; %s", doubt, text);
	a->outcome = outcome;
	if (a->phase == ATTEMPT_ORDERING && outcome == ACME_OK) {
		a->cert = *cert;
		*cert = (struct web_cert){0};
	}
	a->phase = a->phase == ATTEMPT_PREPARING && outcome == ACME_OK ? ATTEMPT_PREPARED
								       : ATTEMPT_ENDED;
	c->env.wake(c->env.arg);
}

static void begin_next(struct certs *c, const struct store_tx *tx)
{
	while (c->attempt.phase == ATTEMPT_NONE && attempt_ms_until_due(c) == 0) {
		struct ordered_map_iter it = ordered_map_begin(&c->queue);

		ordered_map_next(&it);
		ordered_map_remove(&c->queue, it.key);
		const Pb__Certificate *row = store_certificate(c->env.store, it.key.second);

		if (row == NULL)
			continue;
		if (store_tx_changes_object(tx, PB__KIND__KIND_CERTIFICATE, row->id) ||
		    !row_may_be_ordered(c, row, store_tx_now(tx)))
			ordered_map_set(&c->dirty, ordered_map_id_key(row->id), c);
		else
			c->attempt = (struct attempt){
				.phase = ATTEMPT_WAITING,
				.id = row->id,
				.goal = row->goal,
				.wait_until_ms = c->env.mono_ms(c->env.arg) + NODES_WAIT_MS,
			};
	}
}

/* The authority may ask any node. But a node that lags behind must not hold up orders for long. */
static bool nodes_can_answer(const struct certs *c, const struct demand *demand, bool one_is_enough)
{
	uint64_t account_index = account_of(c)->first_version ?: account_of(c)->version;
	const Pb__Cluster *cluster = store_cluster(c->env.store);
	/* Nodes answer no challenge until they know that the authority is no longer "internal". */
	uint64_t settings_index = MAX(account_index, cluster != NULL ? cluster->version : 0);
	struct store_iter it = {0};
	bool any = false;

	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)o;

		if (n->state != PB__NODE_STATE__NODE_READY || n->description == NULL ||
		    !n->description->serves_http || node_http_fault(n->description) != NULL)
			continue;
		if (c->env.applied_index(c->env.arg, n->id) >=
		    MAX(settings_index, demand->site_version))
			any = true;
		else if (!one_is_enough)
			return false;
	}
	return any;
}

static void prepare_when_nodes_can_answer(struct certs *c, const struct demand *demand)
{
	bool is_late = c->env.mono_ms(c->env.arg) >= c->attempt.wait_until_ms;

	if (*demand->host == '*' || nodes_can_answer(c, demand, is_late)) {
		c->attempt.phase = ATTEMPT_PREPARING;
		c->env.prepare(c->env.arg, demand->host, certs_directory(c, demand));
	} else if (is_late) {
		certs_report(c, ACME_POSTPONED,
			     "no node answers HTTP, so the authority could not check the name",
			     NULL);
	}
}

static Pb__Certificate *edit_row(struct certs *c, struct store_tx *tx)
{
	c->attempt.is_in_step = true;
	return store_tx_edit(tx, PB__KIND__KIND_CERTIFICATE, c->attempt.id);
}

static void record_outcome(struct certs *c, struct store_tx *tx)
{
	uint64_t clock_ms = certs_save_clock(c, tx)->clock_ms;
	const struct attempt *a = &c->attempt;
	Pb__Certificate *row = edit_row(c, tx);

	if (a->outcome == ACME_OK)
		row_set_cert(row, &a->cert, row->ordering);
	row_set_problem(row, a->outcome == ACME_OK ? "" : a->text);
	policy_record_outcome(row, a->outcome, clock_ms);
	row->next_ms = a->outcome == ACME_OK
			       ? policy_renewal_ms(row)
			       : store_tx_now(tx) + (int64_t)(row->retry_clock_ms - clock_ms);
}

/* Once the allowance of orders is used up, the rows in the queue have a reason to show. */
static void explain_queue(struct certs *c, const Pb__HttpAccount *account)
{
	struct ordered_map_iter it = ordered_map_begin(&c->queue);

	while (policy_account_allows_at(account) > account->clock_ms &&
	       ordered_map_next(&it) != NULL) {
		const Pb__Certificate *row = store_certificate(c->env.store, it.key.second);

		if (row != NULL && *row->problem == 0)
			ordered_map_set(&c->dirty, ordered_map_id_key(row->id), c);
	}
}

/* An order for a host that has merely gone is finished: its certificate may be needed again. */
static void end_if_obsolete(struct certs *c)
{
	const struct attempt *a = &c->attempt;

	if (a->phase == ATTEMPT_NONE || a->phase == ATTEMPT_ENDED || a->goal == row_goal(c, a->id))
		return;
	if (a->phase == ATTEMPT_RECORDED)
		certs_report(c, ACME_POSTPONED, "the order was withdrawn", NULL);
	else if (a->phase != ATTEMPT_ORDERING || certs_demand(c, a->id) != NULL)
		attempt_drop(c);
}

void attempt_advance(struct certs *c, struct store_tx *tx)
{
	struct attempt *a = &c->attempt;

	begin_next(c, tx);
	end_if_obsolete(c);
	const struct demand *demand = certs_demand(c, a->id);

	if (a->phase == ATTEMPT_WAITING) {
		prepare_when_nodes_can_answer(c, demand);
	} else if (a->phase == ATTEMPT_PREPARED) {
		policy_record_order(certs_save_clock(c, tx), edit_row(c, tx),
				    sw_hash_str(certs_directory(c, demand)));
	} else if (a->phase == ATTEMPT_RECORDED) {
		a->phase = ATTEMPT_ORDERING;
		c->env.order(c->env.arg, demand->host, certs_directory(c, demand));
		explain_queue(c, account_of(c));
	} else if (a->phase == ATTEMPT_ENDED) {
		record_outcome(c, tx);
	}
}

void attempt_finish_step(struct certs *c, bool committed)
{
	bool advances = c->attempt.is_in_step && committed;

	c->attempt.is_in_step = false;
	if (advances && c->attempt.phase == ATTEMPT_PREPARED)
		c->attempt.phase = ATTEMPT_RECORDED;
	else if (advances)
		attempt_drop(c);
}

uint64_t attempt_ms_until_due(const struct certs *c)
{
	uint64_t clock_ms = certs_clock_ms(c);

	switch (c->attempt.phase) {
	case ATTEMPT_NONE:
		if (ordered_map_count(&c->queue) == 0)
			return UINT64_MAX;
		return MAX(policy_account_allows_at(account_of(c)), clock_ms) - clock_ms;
	case ATTEMPT_WAITING:
		return NODES_POLL_MS;
	case ATTEMPT_PREPARING:
	case ATTEMPT_ORDERING:
		return UINT64_MAX;
	default:
		return 0;
	}
}
