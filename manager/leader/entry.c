#include "manager/leader/entry.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/leader/entry_choice.h"
#include "manager/leader/hook_job.h"
#include "manager/store/events.h"
#include "proto/msg.h"
#include "proto/route/entry.h"

enum {
	/* Nodes notice a fault of all of them at different times, and a proxy may be replaced. */
	RIVAL_MS = 15000,
	PLACEMENT_MS = 5000, /* the deadline of a run that the scheduler does not place */
	FIRST_RETRY_MS = 500,
	LONGEST_RETRY_MS = 30000,
	TRIES_ON_HOLDER = 3,
	RECORDS_MAX = 16, /* of failures, and of strays */
};

struct step {
	struct entry *entry;
	struct store_tx *tx;
	const struct store *store;
	const Pb__EntrySettings *settings;
	const Pb__Service *hook; /* NULL if it does not exist, or must not run */
	Pb__EntryState *state;   /* a copy, which is stored if it has changed */
	uint64_t now_ms;
};

void entry_begin_term(struct entry *e, const struct entry_env *env, uint64_t mono_ms)
{
	*e = (struct entry){
		.env = *env,
		.backoff = {FIRST_RETRY_MS, LONGEST_RETRY_MS},
		.started_ms = mono_ms,
		.late_run_ms = mono_ms + ENTRY_DEADLINE_MS,
		.unrivaled_ms = mono_ms,
	};
}

static const char *name_of(const struct step *s, uint64_t node_id)
{
	const struct store_object *n = store_get(s->store, PB__KIND__KIND_NODE, node_id);

	return n != NULL ? store_object_name(PB__KIND__KIND_NODE, n) : "a removed node";
}

/* ---- runs that may take effect late ---- */

static void doubt_provider(struct step *s)
{
	s->state->needs_run = s->state->needs_late_run = true;
	s->entry->late_run_ms = s->now_ms + ENTRY_DEADLINE_MS;
}

static void remove_stray(Pb__EntryState *state, size_t i)
{
	msg_free(&state->strays[i]->base);
	state->n_strays--;
	memmove(&state->strays[i], &state->strays[i + 1],
		(state->n_strays - i) * sizeof(Pb__EntryStray *));
}

static void forget_stopped_strays(Pb__EntryState *state)
{
	for (size_t i = state->n_strays; i-- > 0;)
		if (!state->strays[i]->is_away)
			remove_stray(state, i);
}

static void add_stray(Pb__EntryState *state)
{
	Pb__EntryStray *stray = msg_new(&pb__entry_stray__descriptor);

	if (state->n_strays >= RECORDS_MAX)
		forget_stopped_strays(state);
	if (state->n_strays >= RECORDS_MAX)
		remove_stray(state, 0);
	stray->job_id = state->job_id;
	stray->node_id = state->wanted_node;
	stray->is_away = true;
	msg_add(&state->strays, &state->n_strays, stray);
}

/* A canceled job is deleted once its task has stopped, or its node is down. */
static void follow_strays(struct step *s)
{
	for (size_t i = 0; i < s->state->n_strays; i++) {
		Pb__EntryStray *stray = s->state->strays[i];
		const Pb__Node *n = store_node(s->store, stray->node_id);
		bool is_away = store_service(s->store, stray->job_id) != NULL ||
			       (n != NULL && n->state != PB__NODE_STATE__NODE_READY);

		if (stray->is_away && !is_away)
			doubt_provider(s);
		stray->is_away = is_away;
	}
	if (!s->state->needs_late_run || s->now_ms < s->entry->late_run_ms)
		return;
	s->state->needs_late_run = false;
	s->state->needs_run = true;
	forget_stopped_strays(s->state);
}

/* ---- the end of a run ---- */

static void record_failure(struct step *s, uint64_t node_id, const char *message)
{
	sw_autofree char *error = sw_asprintf("on %.64s, %s", name_of(s, node_id), message);
	Pb__EntryState *state = s->state;

	if (state->n_failed_nodes >= RECORDS_MAX) {
		state->n_failed_nodes--;
		memmove(state->failed_nodes, state->failed_nodes + 1,
			state->n_failed_nodes * sizeof node_id);
	}
	state->failed_nodes =
		sw_realloc(state->failed_nodes, (state->n_failed_nodes + 1) * sizeof node_id);
	state->failed_nodes[state->n_failed_nodes++] = node_id;
	msg_set_str(&state->error, error);
	s->entry->retry_ms = s->now_ms + sw_backoff_next(&s->entry->backoff, s->entry->env.rand);
	doubt_provider(s);
}

static void record_success(struct step *s)
{
	Pb__EntryState *state = s->state;
	size_t n_kept = 0;

	if (state->confirmed_node != state->wanted_node) {
		state->confirmed_node = state->wanted_node;
		state->confirmed_ms = store_tx_now(s->tx);
		state->n_failed_nodes = 0;
		events_add(s->tx, s->entry->env.rand,
			   &(struct event){"cluster", "entry", 0, name_of(s, state->wanted_node),
					   "visitors are now led to this node"});
	}
	/* The others' failures stay, so that the next attempt to move tries another node. */
	for (size_t i = 0; i < state->n_failed_nodes; i++)
		if (state->failed_nodes[i] != state->confirmed_node)
			state->failed_nodes[n_kept++] = state->failed_nodes[i];
	state->n_failed_nodes = n_kept;
	msg_set_str(&state->error, "");
	sw_backoff_reset(&s->entry->backoff);
}

static void follow_run(struct step *s)
{
	Pb__EntryState *state = s->state;
	const Pb__Task *t =
		store_next_service_task(s->store, state->job_id, &(struct store_iter){0});
	uint64_t limit_ms = t != NULL && t->node_id == 0 ? PLACEMENT_MS : ENTRY_DEADLINE_MS;
	struct sw_error result = {0};
	const Pb__Service *job;

	if (!entry_is_candidate(store_node(s->store, state->wanted_node), s->hook)) {
		hook_job_cancel(s->tx, state->job_id);
		doubt_provider(s);
	} else if (!hook_job_has_ended(s->tx, state->job_id, "entry hook",
				       s->now_ms - s->entry->started_ms >= limit_ms, &result)) {
		return;
	} else if (result.code != 0) {
		record_failure(s, state->wanted_node, result.msg);
	} else {
		record_success(s);
	}
	job = store_tx_get(s->tx, PB__KIND__KIND_SERVICE, state->job_id);
	if (job == NULL || job->removing)
		add_stray(state);
	state->job_id = state->wanted_node = 0;
	s->entry->unrivaled_ms = s->now_ms;
}

/* ---- the next run ---- */

static char **list_words(const struct step *s, const Pb__Node *n)
{
	char **words = sw_strv_add(sw_strv_add(NULL, name_of(s, n->id)), entry_id_of_node(n));

	for (size_t i = 0; i < s->settings->n_addresses; i++)
		words = sw_strv_add(words, s->settings->addresses[i]);
	return words;
}

/* An edited hook runs at once, so that a mistake shows before a node fails. */
static uint64_t hash_call(const struct step *s, const Pb__Node *n)
{
	sw_autostrv char **words = list_words(s, n);
	uint64_t hash = s->hook->revision_id;

	for (char **word = words; *word != NULL; word++)
		hash = hash * 31 + sw_hash_str(*word);
	return hash;
}

static void begin_run(struct step *s, const Pb__Node *n)
{
	const struct entry_env *env = &s->entry->env;
	sw_autostrv char **words = list_words(s, n);
	struct sw_error err;
	uint64_t job_id;

	if (env->add_job(env->arg, s->tx, n->id, (const char *const *)words, &job_id, &err) != 0) {
		record_failure(s, n->id, err.msg);
		return;
	}
	s->state->job_id = job_id;
	s->state->wanted_node = n->id;
	s->state->call_hash = hash_call(s, n);
	s->state->needs_run = false;
	s->entry->started_ms = s->now_ms;
}

static bool has_tries_left(const struct step *s, const Pb__Node *holder)
{
	size_t n_failures = 0;

	for (size_t i = 0; i < s->state->n_failed_nodes; i++)
		n_failures += s->state->failed_nodes[i] == holder->id;
	return n_failures < TRIES_ON_HOLDER;
}

/* Returns the node for the next run, or NULL if none is due. */
static const Pb__Node *choose_node(struct step *s)
{
	struct entry_choice c = entry_choose(s->store, s->state, s->hook);
	/* A clock that was set back must not hold the entry for hours. */
	bool is_held = llabs(store_tx_now(s->tx) - s->state->confirmed_ms) < ENTRY_HOLD_MS;

	if (c.better == NULL)
		s->entry->unrivaled_ms = s->now_ms;
	if (c.holder != NULL && hash_call(s, c.holder) != s->state->call_hash)
		s->state->needs_run = true;
	s->state->lacks_candidate = c.best == NULL && (c.holder == NULL || s->state->needs_run);
	if (c.holder == NULL)
		return c.best;
	if (!s->state->needs_run)
		return !is_held && s->now_ms - s->entry->unrivaled_ms >= RIVAL_MS ? c.better : NULL;
	if (entry_is_candidate(c.holder, s->hook) && (is_held || has_tries_left(s, c.holder)))
		return c.holder;
	return is_held ? NULL : c.best;
}

void entry_step(struct entry *e, struct store_tx *tx, uint64_t mono_ms)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__Cluster *cluster = store_cluster(store);
	sw_automsg Pb__EntryState *state =
		msg_clone_with_unknown_fields(&entry_state(cluster)->base);
	struct step s = {e, tx, store, entry_settings(cluster), NULL, state, mono_ms};
	const Pb__Node *n;
	Pb__Cluster *edited;

	if (entry_hook_is_on(cluster))
		s.hook = (const Pb__Service *)store_find_by_name(store, PB__KIND__KIND_SERVICE,
								 s.settings->hook);
	else if (state->confirmed_node != 0)
		state->needs_run = true; /* somebody may move the address by hand meanwhile */
	follow_strays(&s);
	if (state->job_id != 0)
		follow_run(&s);
	else if (s.hook != NULL && (n = choose_node(&s)) != NULL && mono_ms >= e->retry_ms)
		begin_run(&s, n);
	if (msg_equal(&state->base, &entry_state(cluster)->base))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, cluster->id);
	msg_cleanup(&edited->entry_state);
	edited->entry_state = take_ptr(&state);
}

bool entry_is_affected_by(const struct store *store, const struct store_change *c)
{
	const Pb__Cluster *cluster = store_cluster(store);
	const Pb__EntryState *state = entry_state(cluster);

	if (cluster == NULL || cluster->entry == NULL)
		return false;
	if (c->kind == PB__KIND__KIND_NODE)
		return c->id == state->confirmed_node || c->id == state->wanted_node;
	if (c->kind == PB__KIND__KIND_TASK)
		return c->new != NULL && ((const Pb__Task *)c->new)->service_id == state->job_id;
	return c->kind == PB__KIND__KIND_CLUSTER;
}

void entry_pause_after_restore(struct store_tx *tx)
{
	const Pb__Cluster *c = store_cluster(store_tx_get_store(tx));

	if (*entry_settings(c)->hook == 0)
		return;
	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER, c->id))->entry->paused = true;
	hook_job_cancel(tx,
			entry_state(c)->job_id); /* the backup may be from the midst of a move */
}
