#include "agent/task/sidecars.h"

#include "agent/task/data.h"
#include "agent/task/hooks.h"
#include "agent/task/paused.h"
#include "agent/task/project.h"
#include "agent/task/stopped.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"

#include <signal.h>

enum {
	RESTART_DELAY_MS = 1000, /* by then, the anchor's own exit has been noticed */
	STOP_MARGIN_MS = 5000,
	OWNERS_MAX = 64, /* in a chain of containers that use each other's network */
};

/* Returns the task of the i-th anchor, or NULL if it is not on this node. */
static struct task *anchor_of(const struct task *t, size_t i)
{
	const Pb__Task *task = t->assignment->task;
	struct task *found = i < task->n_anchor_task_ids
				     ? tasks_next_task(t->tasks, task->anchor_task_ids[i] - 1)
				     : NULL;

	return found != NULL && found->id == task->anchor_task_ids[i] ? found : NULL;
}

static bool names_network_owner(const struct task *t)
{
	return task_is_standalone(t) && *t->revision->task->standalone->network_owner != 0;
}

/* Returns the other standalone container that `t` names, or NULL if there is none now. */
static const struct task *find_network_owner(const struct task *t)
{
	const char *ref = t->revision->task->standalone->network_owner;
	const struct task *found = NULL;
	uint64_t id;

	if (container_id_parse(ref, &id)) {
		found = tasks_next_task(t->tasks, id - 1);
		return found != NULL && found->id == id && task_is_standalone(found) ? found : NULL;
	}
	for (const struct task *other = tasks_next_task(t->tasks, 0); other != NULL;
	     other = tasks_next_task(t->tasks, other->id)) {
		if (other == t || !task_is_standalone(other))
			continue;
		bool has_name = sw_streq(other->revision->task->standalone->name, ref);

		if (has_name && !other->unassigned)
			return other;
		if (has_name || (found == NULL && container_id_has_prefix(other->id, ref)))
			found = other;
	}
	return found;
}

static const struct task *network_anchor_of(const struct task *t)
{
	if (names_network_owner(t))
		return find_network_owner(t);
	for (size_t i = 0; i < t->revision->task->n_anchors; i++)
		if (t->revision->task->anchors[i]->network)
			return anchor_of(t, i);
	return NULL;
}

/* ---- waiting ---- */

/*
 * An anchor that can reroute traffic must also be healthy, because its tunnel may not be up before.
 * Any other may well need its sidecar in order to become healthy.
 */
static bool offers_network(const struct task *a)
{
	return a->step == STEP_RUNNING && rt_state_of(a->container) == RT_RUNNING &&
	       !task_should_stop(a) && a->probe.error == NULL && !a->stop.is_manual &&
	       !task_is_asked_to_stop(a) && !a->sidecar.is_suspended && !hooks_are_pending(a) &&
	       (!task_can_reroute(a) ||
		(a->status.state == PB__TASK_STATE__TASK_RUNNING && !a->status.restarting));
}

static bool offers_volumes(const struct task *a)
{
	return a->container != NULL && !a->busy && rt_data_of(a->container) != NULL;
}

/* A standalone container has no sandbox when only its files are created. */
static bool needs_network_owner(const struct task *t)
{
	return names_network_owner(t) && (t->netns != NULL || t->container != NULL);
}

char *sidecar_wait_reason(struct task *t)
{
	const struct task *owner = needs_network_owner(t) ? find_network_owner(t) : NULL;

	if (needs_network_owner(t) && (owner == NULL || !offers_network(owner)))
		return sw_asprintf("waiting for container %s, whose network it uses",
				   t->revision->task->standalone->network_owner);
	for (size_t i = 0; i < t->revision->task->n_anchors; i++) {
		const Pb__Anchor *spec = t->revision->task->anchors[i];
		const struct task *a = anchor_of(t, i);

		if (a == NULL || (spec->network && !offers_network(a)) ||
		    (spec->volumes && !offers_volumes(a)))
			return sw_asprintf("waiting for service %s, whose %s it uses",
					   spec->service, spec->network ? "network" : "volumes");
	}
	return NULL;
}

bool sidecar_postpone_restart(struct task *t)
{
	if (!task_must_wait(t, WAIT_ANCHOR))
		return false;
	t->restart.at_ms = sw_mono_ms() + RESTART_DELAY_MS;
	return true;
}

/* The sidecar is not at fault, so this restart needs no policy and is not counted. */
bool sidecar_handle_exit(struct task *t, const struct rt_exit *e)
{
	const struct task *anchor = network_anchor_of(t);
	/* If the anchor is stopping, an earlier agent may have sent the stop signal. */
	bool lost_anchor =
		e->lost_anchor || t->sidecar.is_suspended ||
		(anchor != NULL && (task_should_stop(anchor) || task_is_asked_to_stop(anchor)));

	t->sidecar.is_suspended = false;
	if (!lost_anchor || t->stop.is_requested || t->assignment->task->job_run != 0)
		return false;
	task_set_step(t, STEP_AWAITING_RESTART);
	t->restart.at_ms = sw_mono_ms() + RESTART_DELAY_MS;
	t->restart.reset_files = false;
	t->status.restarting = true;
	if (t->status.health == PB__TASK_HEALTH__HEALTH_HEALTHY)
		t->status.health = PB__TASK_HEALTH__HEALTH_STARTING;
	tasks_save_record(t->tasks, t);
	report_state(t, t->status.state,
		     "stopped, because the task whose network it uses went down");
	tasks_rearm_timer(t->tasks);
	task_advance(t);
	return true;
}

/* ---- the container ---- */

void shared_network_fini(struct shared_network *s)
{
	free(s->netns);
	free(s->hostname);
	free(s->owner_id);
}

void sidecar_share_network(const struct task *t, struct shared_network *s, struct rt_spec *spec)
{
	const struct task *owner = network_anchor_of(t);

	if (owner == NULL || spec->files_only)
		return;
	spec->anchor_pid = rt_container_pid(owner->container);
	/* Renamed containers could name each other. */
	for (unsigned i = 0; i < OWNERS_MAX && network_anchor_of(owner) != NULL; i++)
		owner = network_anchor_of(owner);
	sw_automsg Pb__ContainerSpec *owner_spec = task_expanded_spec(owner);

	if (sw_streq(owner->revision->task->network_mode, "host"))
		s->netns = sw_strdup("");
	else if (owner->holds_sandbox)
		s->netns = sw_strdup(owner->netns);
	else
		s->netns = sw_asprintf("/proc/%d/ns/net", (int)spec->anchor_pid);
	spec->netns = s->netns;
	spec->hostname = s->hostname = task_hostname(owner, owner_spec->hostname);
	spec->etc_owner = s->owner_id = sw_strdup(sw_id_format(owner->id).text);
}

static const Pb__Mount *find_mount(const Pb__ContainerSpec *spec, const char *target)
{
	for (size_t i = spec != NULL ? spec->n_mounts : 0; i-- > 0;)
		if (sw_path_equal(spec->mounts[i]->target, target))
			return spec->mounts[i];
	return NULL;
}

/* `bind` is the anchor's own description of a bind mount, or NULL. */
static void inherit_mount(Pb__ContainerSpec *spec, const Pb__Mount *m, const Pb__Mount *bind,
			  bool read_only)
{
	Pb__Mount *copy;

	if (m == NULL || find_mount(spec, m->target) != NULL)
		return;
	copy = msg_clone_of(Pb__Mount, m);
	copy->read_only |= read_only;
	copy->no_copy = true;
	msg_set_str(&copy->propagation, bind != NULL ? bind->propagation : "");
	msg_set_str(&copy->recursive, bind != NULL ? bind->recursive : "");
	msg_add(&spec->mounts, &spec->n_mounts, copy);
}

/* At each target, the task's own mount wins, and then that of its last anchor. */
static void inherit_mounts(const struct task *t, Pb__ContainerSpec *spec, bool all_read_only)
{
	for (size_t i = t->revision->task->n_anchors; i-- > 0;) {
		const struct task *a = anchor_of(t, i);
		bool read_only = all_read_only || t->revision->task->anchors[i]->read_only;

		if (!t->revision->task->anchors[i]->volumes || a == NULL || !offers_volumes(a))
			continue;
		const struct rt_data *data = rt_data_of(a->container);
		sw_automsg Pb__ContainerSpec *theirs = task_expanded_spec(a);

		for (size_t k = 0; k < theirs->n_mounts; k++) {
			const Pb__Mount *m = theirs->mounts[k];

			/* Only the container knows which path a project's files were given. */
			if (m->type == PB__MOUNT_TYPE__MOUNT_BIND)
				inherit_mount(spec, find_mount(data->mounted, m->target), m,
					      read_only);
			else if (*m->source != 0 || m->type == PB__MOUNT_TYPE__MOUNT_IMAGE)
				inherit_mount(spec, m, NULL, read_only);
		}
		for (size_t k = 0; k < data->n_volumes; k++)
			inherit_mount(spec, data->volumes[k], NULL, read_only);
		inherit_mounts(a, spec, read_only);
	}
}

void sidecar_add_mounts(const struct task *t, Pb__ContainerSpec *spec)
{
	inherit_mounts(t, spec, /* all_read_only */ false);
}

void sidecar_claim_project_files(const struct task *t)
{
	for (size_t i = 0; i < t->revision->task->n_anchors; i++) {
		const Pb__Anchor *spec = t->revision->task->anchors[i];
		struct task *a = anchor_of(t, i);

		if (a != NULL && spec->volumes && !spec->read_only &&
		    a->status.state == PB__TASK_STATE__TASK_COMPLETE)
			task_project_lend(a);
	}
}

/* ---- stopping ---- */

/* Iterates over the tasks that run in the anchor's namespace. *cursor starts at 0. */
static struct task *next_sidecar(const struct task *anchor, uint64_t *cursor)
{
	for (struct task *t; (t = tasks_next_task(anchor->tasks, *cursor)) != NULL;) {
		*cursor = t->id;
		if (t->step >= STEP_STARTING && t->step <= STEP_STOPPING &&
		    network_anchor_of(t) == anchor)
			return t;
	}
	return NULL;
}

void sidecars_suspend(const struct task *anchor)
{
	uint64_t cursor = 0;

	for (struct task *t; (t = next_sidecar(anchor, &cursor)) != NULL;) {
		t->sidecar.is_suspended = true;
		hooks_cancel(t);
		probes_stop_for_task(tasks_get_probes(t->tasks), t);
		rt_stop(t->container, SIGKILL, 0);
	}
}

bool sidecars_suspend_gently(struct task *anchor)
{
	uint64_t cursor = 0, now_ms = sw_mono_ms();
	bool must_wait = false;

	for (struct task *t; (t = next_sidecar(anchor, &cursor)) != NULL;) {
		bool is_stopping = t->sidecar.is_suspended || t->stop.is_manual;

		if (t->step == STEP_RUNNING && !is_stopping) {
			t->sidecar.is_suspended = true;
			t->sidecar.gone_by_ms = now_ms + task_stop_grace_ms(t) + STOP_MARGIN_MS;
			paused_end(t);
			hooks_cancel(t);
			probes_stop_for_task(tasks_get_probes(t->tasks), t);
			hooks_stop_container(t);
		}
		must_wait |= t->sidecar.is_suspended && now_ms < t->sidecar.gone_by_ms;
	}
	return !must_wait;
}

bool sidecars_stop(struct task *anchor)
{
	uint64_t cursor = 0, wait_ms = 0;

	for (struct task *t; (t = next_sidecar(anchor, &cursor)) != NULL;) {
		/* It is killed when its owner exits, and may later join another of that name. */
		if (names_network_owner(t))
			continue;
		if (task_stop_grace_ms(t) + STOP_MARGIN_MS > wait_ms)
			wait_ms = task_stop_grace_ms(t) + STOP_MARGIN_MS;
		t->sidecar.anchor_is_stopping = true;
		task_advance(t);
	}
	if (wait_ms == 0)
		return true;
	if (anchor->sidecar.deadline_ms == 0)
		anchor->sidecar.deadline_ms = sw_mono_ms() + wait_ms;
	if (sw_mono_ms() < anchor->sidecar.deadline_ms)
		return false;
	sidecars_suspend(anchor);
	return true;
}
