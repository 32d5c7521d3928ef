#include "manager/issuer/dns_hook.h"

#include "base/clock.h"
#include "base/list.h"
#include "base/log.h"
#include "manager/issuer/hook.h"
#include "manager/leader/hook_job.h"
#include "proto/backup/cluster_pause.h"
#include "proto/route/http_route.h"

enum { POLL_MS = 200, TIMEOUT_MINUTES = 10 };

static const char what[] = "DNS hook";

static struct hook_call call_with(const struct dns_hook *hook, const char *const *words)
{
	return (struct hook_call){what, http_settings(store_cluster(hook->env->store))->dns_hook,
				  words};
}

int dns_hook_check(const struct dns_hook *hook, struct sw_error *err)
{
	struct hook_call call = call_with(hook, NULL);

	if (cluster_is_paused(store_cluster(hook->env->store)))
		return sw_fail(err, SW_EPRECOND,
			       "the DNS hook is paused until you run \"" CLUSTER_RESUME_COMMAND
			       "\"");
	return hook_find_service(hook->env, &call, err) != NULL ? 0 : SW_ENOTFOUND;
}

static void hook_on_removed(void *arg, int rc, const struct sw_error *err)
{
	(void)arg;
	if (rc != 0)
		sw_warn("can't remove the DNS hook's job", SW_ERR(err));
}

static bool has_ended(struct dns_hook *hook)
{
	struct store_tx *tx = store_tx_new(hook->env->store, sw_wall_ms());
	bool is_over = hook_job_has_ended(tx, hook->job_id, what, sw_mono_ms() >= hook->deadline_ms,
					  &hook->result);

	if (!store_tx_is_empty(tx))
		hook_propose(hook->env, tx, hook_on_removed, NULL);
	store_tx_free(tx);
	return is_over;
}

static void hook_on_timer(struct sw_timer *t)
{
	struct dns_hook *hook = container_of(t, struct dns_hook, timer);

	if (hook->result.code != 0 || has_ended(hook))
		hook->on_end(hook);
	else
		sw_timer_set(t, POLL_MS);
}

static void hook_on_created(void *arg, int rc, const struct sw_error *err)
{
	struct dns_hook *hook = arg;

	if (rc != 0)
		sw_fail(&hook->result, rc, "can't start the DNS hook: %s", err->msg);
	if (!hook->closed)
		sw_timer_set(&hook->timer, POLL_MS);
}

void dns_hook_run(struct dns_hook *hook, const char *const *words)
{
	struct store_tx *tx = store_tx_new(hook->env->store, sw_wall_ms());
	struct sw_error err = {0};
	struct hook_call call = call_with(hook, words);
	int rc = hook_add_job(hook->env, tx, &call, &hook->job_id, &err);

	hook->result = (struct sw_error){0};
	hook->deadline_ms = sw_mono_ms() + TIMEOUT_MINUTES * 60000ULL;
	if (rc == 0)
		hook_propose(hook->env, tx, hook_on_created, hook);
	else
		hook_on_created(hook, rc, &err);
	store_tx_free(tx);
}

void dns_hook_init(struct dns_hook *hook, const struct issuer_env *env,
		   void (*on_end)(struct dns_hook *hook))
{
	*hook = (struct dns_hook){.env = env, .on_end = on_end};
	sw_timer_init(&hook->timer, env->loop, env->refcount, hook_on_timer);
}

void dns_hook_cancel(struct dns_hook *hook)
{
	hook->deadline_ms = 0;
}

void dns_hook_close(struct dns_hook *hook)
{
	hook->closed = true;
	sw_timer_close(&hook->timer);
}
