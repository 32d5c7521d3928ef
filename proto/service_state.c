#include "proto/service_state.h"

#include "base/assert.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/msg.h"
#include "proto/task_state.h"

bool service_is_global(const Pb__Service *s)
{
	return s->spec->mode == PB__SERVICE_MODE__GLOBAL ||
	       s->spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

bool service_is_job(const Pb__Service *s)
{
	return s->spec->mode == PB__SERVICE_MODE__REPLICATED_JOB ||
	       s->spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

bool spec_follows_compose(const Pb__ServiceSpec *spec)
{
	return sw_streq(msg_kv_get(spec->labels, spec->n_labels, RULES_LABEL) ?: "", RULES_COMPOSE);
}

const char *spec_pre_start_owner(const Pb__ServiceSpec *spec)
{
	return msg_kv_get(spec->labels, spec->n_labels, PRE_START_LABEL);
}

const char *spec_declared_name(const Pb__ServiceSpec *spec)
{
	return spec_pre_start_owner(spec) ?: spec->name;
}

bool spec_updates_after(const Pb__ServiceSpec *spec, const Pb__Dependency *d)
{
	return spec->schedule == NULL && (d->restart || spec_follows_compose(spec) ||
					  (spec->task != NULL && spec->task->n_anchors > 0));
}

void spec_drop_links(Pb__ServiceSpec *s)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < s->n_depends_on; i++) {
		if (s->depends_on[i]->is_link)
			msg_free(&s->depends_on[i]->base);
		else
			s->depends_on[n_kept++] = s->depends_on[i];
	}
	s->n_depends_on = n_kept;
}

bool spec_awaits_completion_of(const Pb__ServiceSpec *spec, const char *name)
{
	for (size_t i = 0; i < spec->n_depends_on; i++)
		if (spec->depends_on[i]->condition == PB__CONDITION__SERVICE_COMPLETED &&
		    sw_streq(spec->depends_on[i]->service, name))
			return true;
	return false;
}

bool service_is_migration(const Pb__Service *s)
{
	return service_is_job(s) && s->spec->schedule == NULL && !s->one_off &&
	       spec_follows_compose(s->spec) && spec_pre_start_owner(s->spec) == NULL;
}

bool service_is_owed(const Pb__Service *s)
{
	return s->job != NULL && s->job->is_owed;
}

const Pb__JointUpdate *service_joint_update(const Pb__Service *s)
{
	const Pb__JointUpdate *joint = s->joint_update;

	return joint != NULL && joint->revision_id == s->revision_id ? joint : NULL;
}

bool service_begins_automatic_rollback(const Pb__Service *old, const Pb__Service *new)
{
	if (old == NULL || new == NULL || old->update == NULL || new->update == NULL)
		return false;
	bool has_used_way_back = old->prev_spec != NULL && new->prev_spec == NULL;

	return has_used_way_back &&
	       new->update->automatic &&new->update->state == PB__UPDATE_STATE__ROLLBACK_RUNNING;
}

bool service_may_complete(const Pb__Service *s)
{
	const Pb__RestartPolicy *p = s->spec->task != NULL ? s->spec->task->restart : NULL;

	return p != NULL && p->condition != PB__RESTART_CONDITION__RESTART_ANY &&
	       !service_is_job(s) && spec_follows_compose(s->spec);
}

const Pb__JobRun *service_last_run(const Pb__Service *s)
{
	const Pb__JobRun *run = s->job != NULL && s->job->n_history > 0
					? s->job->history[s->job->n_history - 1]
					: NULL;

	/* Ignore a run that used an older task spec, unless the job has a cron schedule. */
	return run != NULL && s->spec->schedule == NULL && run->revision_id != s->revision_id ? NULL
											      : run;
}

bool service_last_run_has_state(const Pb__Service *s, Pb__JobState state)
{
	return service_is_job(s) && service_last_run(s) != NULL &&
	       service_last_run(s)->state == state;
}

bool service_run_was_stopped(const Pb__Service *s)
{
	if (!service_is_job(s) || s->spec->schedule != NULL || s->must_start)
		return false;
	return service_last_run(s) != NULL
		       ? service_last_run(s)->state == PB__JOB_STATE__JOB_REPLACED
		       : s->stopped;
}

bool service_run_has_failed(const Pb__Service *s)
{
	return service_run_was_stopped(s) ||
	       (service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED) && !s->must_start);
}

static bool update_state_is_either(const Pb__Service *s, Pb__UpdateState a, Pb__UpdateState b)
{
	return s->update != NULL && (s->update->state == a || s->update->state == b);
}

bool service_uses_network(const Pb__Service *s, uint64_t network_id)
{
	const Pb__TaskSpec *task_spec = s->spec->task;

	for (size_t i = 0; task_spec != NULL && i < task_spec->n_networks; i++)
		if (task_spec->networks[i]->network_id == network_id)
			return true;
	return false;
}

bool service_is_updating(const Pb__Service *s)
{
	return update_state_is_either(s, PB__UPDATE_STATE__UPDATE_RUNNING,
				      PB__UPDATE_STATE__ROLLBACK_RUNNING);
}

int64_t update_monitor_ms(const Pb__UpdateConfig *c)
{
	enum { DEFAULT_MONITOR_MS = 5000 };

	return c != NULL && c->_monitor_case == PB__UPDATE_CONFIG___MONITOR_MONITOR_MS
		       ? (int64_t)c->monitor_ms
		       : DEFAULT_MONITOR_MS;
}

bool service_update_is_paused(const Pb__Service *s)
{
	return update_state_is_either(s, PB__UPDATE_STATE__UPDATE_PAUSED,
				      PB__UPDATE_STATE__ROLLBACK_PAUSED);
}

void service_resume_update(Pb__Service *s, int64_t now_ms)
{
	SW_ASSERT(service_update_is_paused(s));
	bool is_rollback = s->update->state == PB__UPDATE_STATE__ROLLBACK_PAUSED;

	s->update->state =
		is_rollback ? PB__UPDATE_STATE__ROLLBACK_RUNNING : PB__UPDATE_STATE__UPDATE_RUNNING;
	s->update->started_ms = now_ms;
	msg_set_str(&s->update->message, is_rollback ? "rollback resumed" : "update resumed");
}

struct ordered_map_key task_slot_key(const Pb__Task *t)
{
	return ordered_map_id_key(t->slot != 0 ? t->slot : t->node_id);
}

void newest_tasks_add(struct ordered_map *newest, const Pb__Task *t)
{
	struct ordered_map_key key = task_slot_key(t);
	const Pb__Task *other = ordered_map_get(newest, key);

	if (t->desired != PB__TASK_STATE__TASK_REMOVE &&
	    (other == NULL || task_stands_before(t, other)))
		ordered_map_set(newest, key, (void *)t);
}

bool newest_tasks_has(const struct ordered_map *newest, const Pb__Task *t)
{
	return ordered_map_get(newest, task_slot_key(t)) == t;
}

uint64_t newest_tasks_count_stopped(const struct ordered_map *newest, const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(newest);
	uint64_t n = 0, n_slots = ordered_map_count(newest);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		n += task_is_stopped(t);
	if (s->stopped && !service_is_global(s) && n_slots < s->spec->replicas)
		n += s->spec->replicas - n_slots;
	return n;
}

uint64_t newest_tasks_count_completed(const struct ordered_map *newest, const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(newest);
	uint64_t n = 0;

	if (!service_may_complete(s))
		return 0;
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		n += t->state == PB__TASK_STATE__TASK_COMPLETE && !task_is_stopped(t) &&
		     !task_has_start_request(t) &&
		     (!service_is_updating(s) || t->revision_id == s->revision_id);
	return n;
}

Pb__ServiceSpec *stack_spec_find_service(const Pb__StackSpec *spec, const char *name)
{
	for (size_t i = 0; i < spec->n_services; i++)
		if (sw_streq(spec->services[i]->name, name))
			return spec->services[i];
	return NULL;
}
