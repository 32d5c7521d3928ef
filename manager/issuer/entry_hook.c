#include "manager/issuer/entry_hook.h"

#include "base/clock.h"
#include "base/list.h"
#include "base/log.h"
#include "manager/issuer/hook.h"
#include "proto/route/entry.h"

/* With a delay of 0, libuv could run step after step without polling in between. */
enum { SOON_MS = 1 };

static void step_in(struct entry_hook *hook, uint64_t delay_ms)
{
	if (hook->is_leader && !hook->is_proposing)
		sw_timer_set(&hook->timer, delay_ms);
}

static int add_job(void *arg, struct store_tx *tx, uint64_t node_id, const char *const *words,
		   uint64_t *ret_id, struct sw_error *err)
{
	const struct issuer_env *env = ((struct entry_hook *)arg)->env;
	const char *service = entry_settings(store_cluster(env->store))->hook;

	return hook_add_job(env, tx, &(struct hook_call){"entry hook", service, words, node_id},
			    ret_id, err);
}

static void hook_on_proposed(void *arg, int rc, const struct sw_error *err)
{
	struct entry_hook *hook = arg;
	bool has_failed = rc != 0 && rc != SW_ECONFLICT;

	if (has_failed)
		sw_warn("can't store the entry hook's next step", SW_ERR(err));
	hook->is_proposing = false;
	step_in(hook, has_failed ? ENTRY_STEP_MS : SOON_MS);
}

static void hook_on_timer(struct sw_timer *t)
{
	struct entry_hook *hook = container_of(t, struct entry_hook, timer);
	struct store_tx *tx;

	if (!hook->is_leader)
		return;
	tx = store_tx_new(hook->env->store, sw_wall_ms());
	entry_step(&hook->entry, tx, sw_mono_ms());
	hook->is_proposing = !store_tx_is_empty(tx);
	if (hook->is_proposing)
		hook_propose(hook->env, tx, hook_on_proposed, hook);
	else if (entry_hook_is_on(store_cluster(hook->env->store)))
		step_in(hook, sw_ms_until_next_period(ENTRY_STEP_MS));
	store_tx_free(tx);
}

static void hook_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	struct entry_hook *hook = arg;

	(void)index;
	if (hook->is_leader && entry_is_affected_by(hook->env->store, c))
		step_in(hook, SOON_MS);
}

static void hook_on_reset(void *arg)
{
	step_in(arg, SOON_MS);
}

void entry_hook_init(struct entry_hook *hook, const struct issuer_env *env)
{
	*hook = (struct entry_hook){.env = env, .watcher = {hook_on_change, hook_on_reset, hook}};
	sw_timer_init(&hook->timer, env->loop, env->refcount, hook_on_timer);
	store_watch(env->store, &hook->watcher);
}

void entry_hook_set_is_leader(struct entry_hook *hook, bool is_leader)
{
	hook->is_leader = is_leader;
	entry_begin_term(&hook->entry, &(struct entry_env){hook->env->proposer.rand, add_job, hook},
			 sw_mono_ms());
	step_in(hook, SOON_MS);
}

void entry_hook_close(struct entry_hook *hook)
{
	hook->is_leader = false;
	sw_timer_close(&hook->timer);
}

void entry_hook_fini(struct entry_hook *hook)
{
	store_unwatch(hook->env->store, &hook->watcher);
}
