#include "agent/task/data.h"

#include "agent/task/project.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/local_data.h"
#include "proto/msg.h"

/* A task waits for another for that task's grace period, if it sets one, and this much longer. */
enum { WAIT_MARGIN_MS = 60000 };

Pb__ContainerSpec *task_expanded_spec(const struct task *t)
{
	const struct placeholder_values values = task_placeholder_values(t);
	Pb__ContainerSpec *spec = msg_clone_of(Pb__ContainerSpec, t->revision->task->container);
	json_t *data = template_data_new(&values);
	struct sw_error ignored; /* it was reported when the container was created */

	if (spec_has_templates(t->revision->task))
		(void)!expand_container_templates(spec, data, &ignored);
	json_decref(data);
	return spec;
}

/* ---- reporting ---- */

static const struct rt_data *data_of(const struct task *t)
{
	return t->container != NULL ? rt_data_of(t->container) : NULL;
}

/* A sidecar also mounts those of its anchors. */
static bool is_own_anonymous_volume(const struct task *t, const char *name)
{
	if (t->revision->task->n_anchors == 0)
		return volume_name_is_anonymous(name);
	return anonymous_volume_belongs_to(name, sw_id_format(t->id).text) ||
	       anonymous_volume_belongs_to(name,
					   sw_id_format(t->assignment->task->service_id).text);
}

/* The managers derive a volume's name from its target, so one with another name is left out. */
static void add_anonymous_targets(const struct task *t, const struct rt_data *found,
				  Pb__TaskData *data)
{
	const struct volume_slot slot = task_data_slot(t);

	for (size_t i = 0; slot.service_id != 0 && i < found->n_volumes; i++) {
		const Pb__Mount *m = found->volumes[i];
		sw_autofree char *name = slot_volume_name(&slot, m->target);

		if (!m->read_only && sw_streq(name, m->source))
			msg_add_str(&data->anonymous_targets, &data->n_anonymous_targets,
				    m->target);
	}
}

static bool is_unbound(const struct rt_data *found, size_t mount_index)
{
	for (size_t i = 0; i < found->n_unbound_mounts; i++)
		if (found->unbound_mounts[i] == mount_index)
			return true;
	return false;
}

/* A host path that must exist may be a database, or a configuration that every node has. */
static void watch_for_writes(const struct task *t, const struct rt_data *found)
{
	const Pb__TaskAssignment *a = t->assignment;
	Pb__ServiceSpec spec = {.name = a->service_name,
				.labels = a->service_labels,
				.n_labels = a->n_service_labels};
	const Pb__Service service = {.id = a->task->service_id, .spec = &spec};
	sw_auto(ties) struct ties ties = ties_of_task(&service, t->revision->task, a->task);
	struct rt_watch watch = {.positions = sw_new_n(uint32_t, ties.n + 1),
				 .since_ms = a->task->created_ms,
				 .slot = task_data_slot(t)};
	size_t n_paths = 0;

	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];

		if (tie->kind != TIE_EXISTING_PATH || tie->hold != HOLD_SOFT ||
		    is_unbound(found, tie->mount_index))
			continue;
		/* Any other name is that of a volume on a local disk. */
		sw_autofree char *path =
			*tie->name == '/'
				? sw_strdup(tie->name)
				: sw_asprintf("%s/%s/_data", found->volumes_dir, tie->name);

		watch.paths = sw_strv_add(watch.paths, path);
		watch.positions[n_paths++] = (uint32_t)tie->mount_index;
	}
	rt_watch_writes(t->container, watch);
}

/* Returns whether the task's data has been written to for the first time. */
static bool learn_of_writes(struct task *t)
{
	const struct rt_data *found = data_of(t);
	Pb__TaskData *data = t->status.data;

	if (found == NULL || !rt_poll_writes(t->container))
		return false;
	while (data->n_anonymous_targets > 0)
		free(data->anonymous_targets[--data->n_anonymous_targets]);
	add_anonymous_targets(t, found, data);
	free(data->written_mounts);
	data->n_written_mounts = found->n_written_mounts;
	data->written_mounts = sw_new_n(uint32_t, found->n_written_mounts + 1);
	for (size_t i = 0; i < found->n_written_mounts; i++)
		data->written_mounts[i] = found->written_mounts[i];
	return true;
}

bool task_data_refresh(struct task *t)
{
	return t->status.data != NULL ? learn_of_writes(t) : task_data_learn(t);
}

bool task_data_learn(struct task *t)
{
	const struct rt_data *found = t->status.data == NULL ? data_of(t) : NULL;
	Pb__TaskData data = PB__TASK_DATA__INIT;

	if (found == NULL || found->n_volumes + t->revision->task->container->n_mounts +
					     t->assignment->n_anonymous_volumes ==
				     0)
		return false;
	if (task_project_is_unknown(t))
		return false;
	if (!found->surveyed) {
		sw_automsg Pb__ContainerSpec *spec = task_expanded_spec(t);

		task_project_set_sources(t, spec);
		rt_survey_mounts(t->container, spec);
	}
	if (!found->surveyed)
		return false;
	data.unbound_mounts = found->unbound_mounts;
	data.n_unbound_mounts = found->n_unbound_mounts;
	for (size_t i = 0; i < found->n_volumes; i++)
		data.has_anonymous_volumes |= !found->volumes[i]->read_only &&
					      is_own_anonymous_volume(t, found->volumes[i]->source);
	t->status.data = msg_clone_of(Pb__TaskData, &data);
	add_anonymous_targets(t, found, t->status.data);
	task_project_describe(t, t->status.data);
	watch_for_writes(t, found);
	return true;
}

char *task_data_notice(const struct task *t)
{
	const struct rt_data *found = data_of(t);

	if (found == NULL || found->notice == NULL)
		return sw_strdup(t->project.notice ?: "");
	return sw_is_empty(t->project.notice)
		       ? sw_strdup(found->notice)
		       : sw_asprintf("%s; %s", t->project.notice, found->notice);
}

/* ---- kept anonymous volumes ---- */

struct volume_slot task_data_slot(const struct task *t)
{
	const Pb__TaskAssignment *a = t->assignment;
	enum anonymous_policy policy = anonymous_policy_of(a->service_labels, a->n_service_labels);

	if (a->task->job_run != 0 || task_is_standalone(t) || policy == ANONYMOUS_DISCARD)
		return (struct volume_slot){0};
	return (struct volume_slot){
		a->task->service_id, a->task->slot, t->revision->task->anonymous_volume_generation,
		sw_hash_str(a->service_name), policy == ANONYMOUS_WAIT_IF_WRITTEN};
}

/* Returns 0 if the task never ran. A restarted agent may know that only from the managers. */
static int64_t last_ran_ms(const struct task *t)
{
	bool has_run = t->started_wall_ms != 0 || t->assignment->task->running_ms != 0 ||
		       (t->step >= STEP_RUNNING && t->step < STEP_ENDED);

	if (!has_run)
		return 0;
	return t->step < STEP_ENDED ? INT64_MAX : t->status.time_ms;
}

uint64_t task_data_predecessor(const struct task *t)
{
	const struct volume_slot slot = task_data_slot(t);
	uint64_t latest_id = 0;
	int64_t latest_ms = 0;

	if (slot.service_id == 0)
		return 0;
	for (const struct task *other = tasks_next_task(t->tasks, 0); other != NULL;
	     other = tasks_next_task(t->tasks, other->id)) {
		if (other->assignment->task->service_id != slot.service_id ||
		    other->assignment->task->slot != slot.number ||
		    other->revision->task->anonymous_volume_generation != slot.generation ||
		    last_ran_ms(other) <= latest_ms)
			continue;
		latest_id = other->id;
		latest_ms = last_ran_ms(other);
	}
	return latest_id;
}

/* The task may be removed before its successor is created, so the slot inherits here too. */
void task_data_prepare_removal(const struct task *t)
{
	const struct volume_slot slot = task_data_slot(t);
	bool is_latest = task_data_predecessor(t) == t->id;

	if (slot.keeps_only_written && !is_latest) /* the slot has taken what it wants */
		return;
	if (slot.service_id != 0 ||
	    (task_is_standalone(t) && !t->revision->task->standalone->auto_remove))
		rt_keep_volumes(t->container, is_latest ? &slot : NULL);
}

/* ---- waiting for a stopping task ---- */

static bool is_writable_place(const Pb__Mount *m)
{
	return !m->read_only && *m->source != 0 && m->type != PB__MOUNT_TYPE__MOUNT_TMPFS &&
	       !mount_is_docker_socket(m);
}

static bool write_to_same_place(const Pb__Mount *a, const Pb__Mount *b)
{
	const char *path_a = mount_host_path(a), *path_b = mount_host_path(b);

	if (!is_writable_place(a) || !is_writable_place(b))
		return false;
	return path_a != NULL && path_b != NULL ? sw_path_equal(path_a, path_b)
						: sw_streq(a->source, b->source);
}

/* Expansion is too slow to repeat for each pair of tasks. Returns NULL if no mount needs it. */
static Pb__ContainerSpec *expanded_spec_if_needed(const struct task *t)
{
	const Pb__ContainerSpec *spec = t->revision->task->container;

	for (size_t i = 0; i < spec->n_mounts; i++)
		if (strstr(spec->mounts[i]->source, "{{") != NULL ||
		    strstr(mount_host_path(spec->mounts[i]) ?: "", "{{") != NULL)
			return task_expanded_spec(t);
	return NULL;
}

static char *find_common_place(const struct task *t, const struct task *other)
{
	sw_automsg Pb__ContainerSpec *our_copy = expanded_spec_if_needed(t);
	sw_automsg Pb__ContainerSpec *their_copy = expanded_spec_if_needed(other);
	const Pb__ContainerSpec *ours = our_copy ?: t->revision->task->container;
	const Pb__ContainerSpec *theirs = their_copy ?: other->revision->task->container;

	for (size_t i = 0; i < ours->n_mounts; i++)
		for (size_t k = 0; k < theirs->n_mounts; k++)
			if (write_to_same_place(ours->mounts[i], theirs->mounts[k]))
				return sw_strdup(ours->mounts[i]->source);
	return NULL;
}

/* A service's replicas share their volumes by design, so they don't wait for each other. */
static bool is_making_way(const struct task *other, const struct task *t)
{
	const Pb__Task *a = other->assignment->task, *b = t->assignment->task;

	return other->step >= STEP_STARTING && other->step <= STEP_STOPPING &&
	       (task_should_stop(other) || other->assignment->stop_pending) &&
	       (a->service_id != b->service_id || a->slot == b->slot);
}

char *task_data_wait_reason(struct task *t)
{
	if ((t->wait.reasons & (WAIT_DATA | WAIT_DEVICE)) == 0)
		t->wait.for_data_since_ms = sw_mono_ms();
	if (t->revision->task->container->n_mounts == 0 ||
	    t->status.state > PB__TASK_STATE__TASK_READY ||
	    t->assignment->task->desired < PB__TASK_STATE__TASK_RUNNING)
		return NULL;
	for (const struct task *other = tasks_next_task(t->tasks, 0); other != NULL;
	     other = tasks_next_task(t->tasks, other->id)) {
		sw_autofree char *place =
			is_making_way(other, t) ? find_common_place(t, other) : NULL;

		if (place == NULL)
			continue;
		sw_autofree char *name = task_display_name(other->assignment);

		if (sw_mono_ms() - t->wait.for_data_since_ms <
		    task_stop_grace_ms(other) + WAIT_MARGIN_MS)
			return sw_asprintf("waiting for task %s to stop using %s", name, place);
		sw_warn("gave up waiting for a task to leave a volume", SW_ID("task", t->id),
			SW_STR("other", name), SW_STR("volume", place));
	}
	return NULL;
}

/* The path would be created anew, and a database would look healthy in it. */
static char *describe_missing_path(const struct task *t)
{
	const Pb__TaskAssignment *a = t->assignment;

	for (size_t i = 0; t->env->host_lacks_path != NULL && i < a->n_host_data; i++)
		if (t->env->host_lacks_path(a->host_data[i]))
			return sw_asprintf(
				"waiting for %s, which held its data and is missing on %s: mount "
				"its disk, or create the directory to start empty",
				a->host_data[i], a->node_hostname);
	return NULL;
}

char *task_volume_wait_reason(struct task *t)
{
	const Pb__ContainerSpec *spec = t->revision->task->container;
	const Pb__TaskAssignment *a = t->assignment;
	char *reason = describe_missing_path(t);

	if (reason != NULL || t->env->volume_wait_reason == NULL ||
	    spec->n_mounts + a->n_anonymous_volumes == 0)
		return reason;
	sw_automsg Pb__ContainerSpec *named =
		a->n_anonymous_volumes > 0 ? task_expanded_spec(t) : expanded_spec_if_needed(t);

	for (size_t i = 0; i < a->n_anonymous_volumes; i++) {
		Pb__Mount *m = msg_new(&pb__mount__descriptor);

		m->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
		msg_set_str(&m->source, a->anonymous_volumes[i]);
		msg_add(&named->mounts, &named->n_mounts, m);
	}
	return t->env->volume_wait_reason(t->env->arg, named ?: spec);
}
