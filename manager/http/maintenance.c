/*
 * An operator's page is stored with the service. A restore's page is derived: it begins with the
 * project's hold, or with the switch of a group that the site needs. From then on, the stored site
 * is the record that a restore has taken the service away, until the tasks are back. That is what
 * tells their start from an ordinary update's, also for a new leader.
 */
#include "manager/http/maintenance.h"

#include "base/mem.h"
#include "manager/http/site.h"
#include "proto/condition/task.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_route.h"
#include "proto/service_state.h"

#include <sys/param.h>

enum {
	COPIES_MAX_BYTES = 256 * 1024, /* of the page, in all the rules of one site */
	SWITCH_IS_NEWS_MS = 60 * 1000, /* long enough for a change of leader */
	/* A site that could serve does not wait for ever for a service that it may not even need. */
	OTHERS_MAX_MS = 5 * 60 * 1000,
};

/* ---- whether the tasks are back ---- */

struct census {
	int64_t serving_since_ms;
	bool serves;
	bool expects_task; /* one is wanted, whether or not it will get anywhere */
	bool is_stuck;     /* it keeps failing, or has no node to go to */
};

static bool is_stuck(const Pb__Task *t)
{
	enum task_phase phase = task_phase(t);

	if (phase == PHASE_UNPLACED)
		return t->reason == PB__TASK_REASON__REASON_NO_NODE ||
		       t->reason == PB__TASK_REASON__REASON_NO_GRANT;
	return phase < PHASE_STOPPING && (phase == PHASE_UNHEALTHY || task_is_crash_looping(t));
}

static struct census take_census(const struct store *store, const Pb__Service *s)
{
	struct census c = {.expects_task = s->restarts_in_order};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		/* A task that a switch has told to stop may not have its successor yet. */
		c.expects_task |= task_phase(t) <= PHASE_STOPPING;
		c.is_stuck |= is_stuck(t);
		if (!task_is_serving(t))
			continue;
		c.serves = true;
		c.serving_since_ms = MAX(c.serving_since_ms, task_up_since_ms(t));
	}
	return c;
}

static bool is_meant_to_run(const Pb__Service *s)
{
	if (s->removing || s->stopped || s->one_off || service_is_job(s))
		return false;
	return s->spec->replicas > 0 || service_is_global(s);
}

static bool holds_data(const Pb__Service *s)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);

	for (size_t i = 0; i < ties.n; i++)
		if (ties.items[i].hold != HOLD_NONE)
			return true;
	return service_keeps_anonymous_volume(s);
}

/* A service outside any project has only itself. */
static const Pb__Service *next_of_project(const struct store *store, const Pb__Service *s,
					  struct store_iter *it)
{
	if (s->stack_id == 0)
		return it->n_calls++ == 0 ? s : NULL;
	return store_next_stack_service(store, s->stack_id, it);
}

static bool is_data_coming_back(const struct store *store, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Service *other; (other = next_of_project(store, s, &it)) != NULL;) {
		struct census c = take_census(store, other);
		bool is_starting = c.expects_task && !c.serves && !c.is_stuck;

		if (is_starting && is_meant_to_run(other) && holds_data(other))
			return true;
	}
	return false;
}

/* `away_since_ms` is when the page began. */
static bool is_still_away(const struct store *store, const Pb__Service *s, int64_t away_since_ms,
			  int64_t now_ms)
{
	if (!is_meant_to_run(s))
		return false;
	if (s->held_by_group_id != 0)
		return true;
	struct census own = take_census(store, s);

	if (!own.serves)
		return own.expects_task;
	bool has_waited_enough = now_ms >= MAX(own.serving_since_ms, away_since_ms) + OTHERS_MAX_MS;

	return !has_waited_enough && is_data_coming_back(store, s);
}

bool maintenance_restore_goes_on(const struct store *store, const Pb__Service *s, int64_t now_ms)
{
	const Pb__HttpSite *site = s != NULL ? store_http_site(store, s->id) : NULL;

	return site != NULL && is_still_away(store, s, site->updated_ms, now_ms);
}

/* ---- the restore of one group, which holds no service ---- */

static bool has_got_other_data(const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = group_operation(g);
	bool brings_data_back = op->unpacker_id != 0 || op->undoes != 0 || op->n_kept > 0;

	return g->state == PB__GROUP_STATE__GROUP_STEADY && brings_data_back && *op->error == 0;
}

bool maintenance_may_follow(const struct store_change *c)
{
	const Pb__VolumeGroup *old = (const Pb__VolumeGroup *)c->old;

	if (c->kind != PB__KIND__KIND_VOLUME_GROUP || c->new == NULL)
		return false;
	return has_got_other_data((const Pb__VolumeGroup *)c->new) &&
	       (old == NULL || old->state != PB__GROUP_STATE__GROUP_STEADY);
}

static bool uses_group(const struct store *store, const Pb__Service *s, const Pb__VolumeGroup *g)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		sw_auto(ties) struct ties ties = ties_of_task(s, s->spec->task, t);

		for (size_t i = 0; i < ties.n; i++)
			if (group_find_member(g, ties.items[i].name) != NULL)
				return true;
	}
	return false;
}

/* Whether data of the service's project was switched at `since_ms` or later. */
static bool has_switched_data(const struct store *store, const Pb__Service *s, int64_t since_ms)
{
	struct store_iter groups = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_VOLUME_GROUP, &groups)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;
		struct store_iter it = {0};

		if (g->state_ms < since_ms || !has_got_other_data(g))
			continue;
		for (const Pb__Service *user; (user = next_of_project(store, s, &it)) != NULL;)
			if (uses_group(store, user, g))
				return true;
	}
	return false;
}

static bool is_away_for_restore(const struct store *store, const Pb__Service *s, int64_t now_ms)
{
	const Pb__HttpSite *old = store_http_site(store, s->id);

	if (http_maintenance_is_automatic(http_maintenance_of_site(old)))
		return maintenance_restore_goes_on(store, s, now_ms);
	if (s->held_by_group_id != 0)
		return is_meant_to_run(s);
	if (old == NULL)
		return false;
	/* The end of a page rewrites the site, so one switch does not begin a second page. */
	int64_t since_ms = MAX(old->updated_ms, now_ms - SWITCH_IS_NEWS_MS);

	return has_switched_data(store, s, since_ms) && is_still_away(store, s, now_ms, now_ms);
}

/* ---- the rules ---- */

static bool forwards(const Pb__HttpRule *rule)
{
	return rule->action == PB__HTTP_ACTION__ACTION_FORWARD;
}

bool maintenance_fits(const Pb__HttpSite *site, const Pb__HttpMaintenance *m)
{
	size_t n_copies = 0;

	for (size_t i = 0; i < site->n_rules; i++)
		n_copies += forwards(site->rules[i]);
	return n_copies * protobuf_c_message_get_packed_size(&m->base) <= COPIES_MAX_BYTES;
}

/* Nodes have no use for who began the maintenance. Routes may have been added since it did. */
static Pb__HttpMaintenance choose_page(const Pb__HttpSite *site, const Pb__HttpMaintenance *wanted)
{
	Pb__HttpMaintenance page = PB__HTTP_MAINTENANCE__INIT;
	const Pb__HttpMaintenance bare = page;

	page.message = wanted->message;
	page.allow = wanted->allow;
	page.n_allow = wanted->n_allow;
	return maintenance_fits(site, &page) ? page : bare;
}

bool maintenance_apply(const struct store_tx *tx, const Pb__Service *s, Pb__HttpSite *site)
{
	const struct store *store = store_tx_get_store(tx);
	Pb__HttpMaintenance page = PB__HTTP_MAINTENANCE__INIT;

	if (s == NULL || !http_site_forwards(site))
		return false;
	if (s->maintenance != NULL)
		page = choose_page(site, s->maintenance);
	else if (is_away_for_restore(store, s, store_tx_now(tx)))
		page.message = (char *)HTTP_RESTORE_MESSAGE;
	else
		return false;
	for (size_t i = 0; i < site->n_rules; i++)
		if (forwards(site->rules[i]))
			site->rules[i]->maintenance = msg_clone(&page.base);
	return s->maintenance == NULL;
}

/* ---- a service that is renamed ---- */

static void note_places(struct sw_strmap *pages, const Pb__HttpSite *site, Pb__HttpMaintenance *m)
{
	for (size_t i = 0; site != NULL && i < site->n_rules; i++)
		if (forwards(site->rules[i]))
			sw_strmap_set(pages, http_rule_place(site->rules[i]).text, m);
}

static void inherit_page(struct store_tx *tx, const Pb__Service *s, const struct sw_strmap *pages)
{
	sw_auto(site_context) struct site_context context = {
		.tx = tx, .cluster = store_cluster(store_tx_get_store(tx))};
	sw_automsg Pb__HttpSite *site = site_new(&context, s->spec);
	const Pb__HttpMaintenance *m = NULL;

	for (size_t i = 0; m == NULL && i < site->n_rules; i++)
		m = sw_strmap_get(pages, http_rule_place(site->rules[i]).text);
	if (m == NULL)
		return;
	Pb__Service *edited = store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id);

	edited->maintenance = msg_clone(&m->base);
}

void maintenance_follow_routes(struct store_tx *tx)
{
	struct sw_strmap pages = {0}; /* by place */
	struct store_iter it = {0};
	struct store_change c;

	while (store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c)) {
		const Pb__Service *old = (const Pb__Service *)c.old;
		bool is_removed = c.new == NULL || ((const Pb__Service *)c.new)->removing;

		if (is_removed && old != NULL && old->maintenance != NULL)
			note_places(&pages, store_http_site(store_tx_get_store(tx), c.id),
				    old->maintenance);
	}
	it = (struct store_iter){0};
	while (pages.n_entries > 0 && store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c)) {
		const Pb__Service *s = (const Pb__Service *)c.new;

		if (site_is_requested(s) && s->maintenance == NULL)
			inherit_page(tx, s, &pages);
	}
	sw_strmap_fini(&pages, NULL);
}
