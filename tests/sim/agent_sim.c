/*
 * Simulates one node's tasks in virtual time; a seed determines the run. The agent's real code
 * (agent/task) runs on a host where any operation can fail. At random moments, managers replace
 * tasks, the agent's session with the managers breaks, or the agent is killed.
 *
 *	agent_sim [--seeds N --from S]
 *
 * The invariants:
 * - A task's state never moves backwards.
 * - A task that has ended does not run again.
 * - A task that was told to stop is not started.
 * - A task does not start while another task in its slot (replica number) is being stopped.
 * - A new task does not start while another service's task is about to leave their volume.
 * - A program that keeps crashing gets fresh files from its second restart on, and no sooner.
 *   Under Compose's rules, it never does.
 * - Under Compose's rules, a program that has not been healthy is stopped only on request.
 * - A host shutdown starts nothing, ends in time, and leaves no program running.
 * - A program that went down with its host is never reported as failed or complete.
 *
 * The run ends with a calm phase, which has no faults. Each slot must then have one running task,
 * with nothing else left on the host. Nothing at all may remain once the node has left its cluster.
 */
#include "base/digest.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/sim_host.h"
#include "tests/sim/sim_seeds.h"

#include <stdio.h>
#include <string.h>

#define GOOD_IMAGE "good" /* an image whose program keeps running */

enum {
	N_SLOTS = 12,
	MEAN_STEP_MS = 30,
	FAULT_PHASE_MS = 300000,
	CALM_PHASE_MS = 900000,
	MAX_AGENT_DOWNTIME_MS = 8000,
	MANAGERS_WAIT_MS = 500,
	MAX_SHUTDOWN_MS = 5000,
	LEAVE_TIMEOUT_MS = 10000
};

struct managed_task { /* the managers' record of a task */
	uint64_t id;
	uint32_t slot;
	const char *image;
	unsigned n_creations;                      /* of its container, since the agent started */
	bool stop_pending, last_sent_stop_pending; /* it is leaving load balancing */
	bool was_started;
	uint32_t n_restarts;
	Pb__TaskState desired;
	Pb__TaskState last_sent_desired; /* `desired` as last sent to the agent, or 0 */
	Pb__TaskState highest_state;     /* the most advanced state ever reported */
	Pb__TaskState last_state;        /* the last state reported since the agent started */
	bool went_down_with_host;
	bool awaits_restart; /* the agent is going to restart the container */
};

/* The simulated node, and what the managers know about it. */
struct world {
	struct sim sim;
	struct host host;                   /* host.tasks is NULL while the agent is dead */
	struct ordered_map tasks;           /* task ID -> struct managed_task */
	struct ordered_map former_tasks;    /* the tasks, after the node has left the cluster */
	uint64_t current_task_ids[N_SLOTS]; /* each slot's task, or 0 if it has none yet */
	uint64_t next_step_ms;              /* when the managers act next */
	uint64_t restart_at_ms;             /* when the agent restarts after a kill */
	bool has_session;                   /* the agent is connected to the managers */
	uint64_t shutdown_since_ms;         /* when the host began to shut down, or 0 */
	bool shutdown_is_done;
	uint64_t n_tasks_created, n_kills;
	char failure[300];
};

static void record_failure(void *arg, const char *message, uint64_t task_id)
{
	struct world *w = arg;

	if (w->failure[0] == 0)
		snprintf(w->failure, sizeof w->failure, "%s (task %s) at %llu ms", message,
			 sw_id_format(task_id).text, (unsigned long long)w->sim.now_ms);
}

/* ---- the agent's reports and actions ---- */

static void agent_on_status(void *arg, const Pb__TaskStatus *s)
{
	struct world *w = arg;
	struct managed_task *t = ordered_map_get(&w->tasks, ordered_map_id_key(s->task_id));

	if (t == NULL)
		return;
	if (s->state < t->last_state)
		record_failure(w, "a task's state moved backwards", t->id);
	if (!task_state_info(t->highest_state)->live && task_state_info(s->state)->live)
		record_failure(w, "a task that has ended is running again", t->id);
	if (t->went_down_with_host && !task_state_info(s->state)->live &&
	    (s->state != PB__TASK_STATE__TASK_SHUTDOWN ||
	     !sw_streq(s->message, TASK_REBOOT_MESSAGE)))
		record_failure(w, "a task that went down with its host does not say so", t->id);
	t->last_state = s->state;
	t->highest_state = s->state > t->highest_state ? s->state : t->highest_state;
	t->awaits_restart = s->restarting;
	t->n_restarts = s->restarts;
}

static bool was_told_to_stop(const struct managed_task *t)
{
	return t->last_sent_desired > PB__TASK_STATE__TASK_RUNNING;
}

/* Slots 0 and 1 share a volume, as do 2 and 3, and so on. Odd slots belong to a second service. */
static uint32_t volume_of(const struct managed_task *t)
{
	return t->slot / 2;
}

static void check_volume_is_free(struct world *w, uint64_t task_id)
{
	struct managed_task *t = ordered_map_get(&w->tasks, ordered_map_id_key(task_id));
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	if (t == NULL || t->was_started || t->highest_state > PB__TASK_STATE__TASK_STARTING)
		return;
	t->was_started = true;
	for (const struct managed_task *other; (other = ordered_map_next(&it)) != NULL;)
		if (volume_of(other) == volume_of(t) &&
		    (was_told_to_stop(other) || other->last_sent_stop_pending) &&
		    host_task_is_running(&w->host, other->id))
			record_failure(w, "a task was started on a stopping task's volume",
				       task_id);
}

static bool follows_compose(const struct managed_task *t)
{
	return t->slot >= N_SLOTS / 2;
}

static void host_on_task_create(void *arg, uint64_t task_id, const struct rt_spec *spec)
{
	struct world *w = arg;
	struct managed_task *t = ordered_map_get(&w->tasks, ordered_map_id_key(task_id));

	if (t == NULL)
		return;
	t->n_creations++;
	if (follows_compose(t)) {
		if (spec->reset_files)
			record_failure(w, "a task under Compose's rules lost its files", task_id);
		return;
	}
	if (spec->reset_files && t->n_restarts < 2)
		record_failure(w, "a task lost its files before its second restart", task_id);
	if (!spec->reset_files && t->n_creations > 2 && sw_streq(t->image, IMAGE_CRASHING))
		record_failure(w, "a crashing task was restarted on the same files", task_id);
}

static void host_on_task_start(void *arg, uint64_t task_id)
{
	struct world *w = arg;
	const struct managed_task *t = ordered_map_get(&w->tasks, ordered_map_id_key(task_id));
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	if (w->shutdown_since_ms != 0)
		record_failure(w, "a task was started during a host shutdown", task_id);
	check_volume_is_free(w, task_id);
	if (t == NULL || !task_state_info(t->highest_state)->live)
		record_failure(w, "a task was started after it had ended", task_id);
	else if (t->last_sent_desired < PB__TASK_STATE__TASK_RUNNING)
		record_failure(w, "a task was started before it was told to run", task_id);
	else if (was_told_to_stop(t))
		record_failure(w, "a task was started after it was told to stop", task_id);
	for (const struct managed_task *other;
	     t != NULL && (other = ordered_map_next(&it)) != NULL;)
		if (other != t && other->slot == t->slot && was_told_to_stop(other) &&
		    host_task_is_running(&w->host, other->id))
			record_failure(w,
				       "a task was started while another in its slot was stopping",
				       task_id);
}

static void host_on_task_stop(void *arg, uint64_t task_id)
{
	struct world *w = arg;
	struct managed_task *t = ordered_map_get(&w->tasks, ordered_map_id_key(task_id));

	if (t != NULL && w->shutdown_since_ms != 0 && !was_told_to_stop(t))
		t->went_down_with_host = true;
}

static void host_on_stop_before_healthy(void *arg, uint64_t task_id)
{
	struct world *w = arg;
	const struct managed_task *t = ordered_map_get(&w->tasks, ordered_map_id_key(task_id));
	const Pb__TaskRecord *record =
		ordered_map_get(&w->host.records, ordered_map_id_key(task_id));

	/* The next agent finishes the stops of a shutdown. */
	if (t != NULL && follows_compose(t) && !was_told_to_stop(t) && w->shutdown_since_ms == 0 &&
	    (record == NULL || !record->interrupted))
		record_failure(w, "a program was stopped before it had been healthy", task_id);
}

/* ---- the agent ---- */

static void start_agent(struct world *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	for (struct managed_task *t; (t = ordered_map_next(&it)) != NULL;) {
		t->last_state = PB__TASK_STATE__TASK_NEW;
		t->n_creations = 0;
		t->last_sent_stop_pending = false;
	}
	host_start_agent(&w->host);
}

static void reboot_host(struct world *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	for (struct managed_task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (!host_task_is_running(&w->host, t->id))
			continue;
		if (w->shutdown_is_done)
			record_failure(w, "a program outlived the host shutdown", t->id);
		t->went_down_with_host = true;
	}
	host_reboot(&w->host);
}

static void kill_agent(struct world *w)
{
	host_kill_agent(&w->host);
	if (w->shutdown_is_done || sim_chance(&w->sim, 20))
		reboot_host(w);
	w->shutdown_since_ms = 0;
	w->shutdown_is_done = false;
	w->has_session = false;
	w->restart_at_ms = w->sim.now_ms + sw_rand_below(&w->sim.rand, MAX_AGENT_DOWNTIME_MS);
	w->n_kills++;
}

static void tasks_on_host_shut_down(void *arg)
{
	((struct world *)arg)->shutdown_is_done = true;
}

/* Begins a host shutdown now and then, and reboots the host when it is done. */
static void step_shutdown(struct world *w)
{
	if (w->shutdown_is_done) {
		kill_agent(w);
	} else if (w->shutdown_since_ms != 0) {
		if (w->sim.now_ms > w->shutdown_since_ms + MAX_SHUTDOWN_MS)
			record_failure(w, "a host shutdown did not end", 0);
	} else if (w->host.tasks != NULL && !w->host.faults_disabled &&
		   sw_rand_below(&w->sim.rand, 2000) == 0) {
		w->shutdown_since_ms = w->sim.now_ms + 1;
		tasks_shut_down_host(w->host.tasks, MANAGERS_WAIT_MS, tasks_on_host_shut_down, w);
	}
}

/* ---- the managers ---- */

static const char *random_image(struct world *w)
{
	static const char *const images[] = {
		GOOD_IMAGE,        IMAGE_WITH_HEALTH_CHECK, IMAGE_CRASHING, IMAGE_ONE_SHOT,
		IMAGE_UNSTARTABLE, IMAGE_UNHEALTHY,         IMAGE_IMPORTING};

	/* The calm phase uses only the first two images, whose programs keep running. */
	return images[sw_rand_below(&w->sim.rand, w->host.faults_disabled ? 2 : SW_COUNT(images))];
}

static bool has_ended(const struct managed_task *t)
{
	return t == NULL || !task_state_info(t->highest_state)->live;
}

static void replace_task(struct world *w, uint32_t slot, struct managed_task *old)
{
	struct managed_task *t = sw_new(struct managed_task);

	if (old != NULL && old->highest_state == PB__TASK_STATE__TASK_RUNNING &&
	    sim_chance(&w->sim, 50))
		old->stop_pending = true;
	else if (old != NULL)
		old->desired = PB__TASK_STATE__TASK_SHUTDOWN;
	t->id = sw_id_new(&w->sim.rand);
	t->slot = slot;
	t->image = random_image(w);
	t->desired =
		sim_chance(&w->sim, 50) ? PB__TASK_STATE__TASK_READY : PB__TASK_STATE__TASK_RUNNING;
	t->highest_state = PB__TASK_STATE__TASK_ASSIGNED;
	ordered_map_set(&w->tasks, ordered_map_id_key(t->id), t);
	w->current_task_ids[slot] = t->id;
	w->n_tasks_created++;
}

static void reconcile_slot(struct world *w, uint32_t slot)
{
	struct managed_task *t =
		ordered_map_get(&w->tasks, ordered_map_id_key(w->current_task_ids[slot]));
	bool needs_working_image = w->host.faults_disabled && t != NULL &&
				   !sw_streq(t->image, GOOD_IMAGE) &&
				   !sw_streq(t->image, IMAGE_WITH_HEALTH_CHECK);

	if (has_ended(t) || needs_working_image ||
	    (!w->host.faults_disabled && sim_chance(&w->sim, 1)))
		replace_task(w, slot, t);
	else if (t->desired < PB__TASK_STATE__TASK_RUNNING && sim_chance(&w->sim, 10))
		t->desired = PB__TASK_STATE__TASK_RUNNING;
}

static void add_assignment(Pb__Assignments *m, const struct managed_task *t)
{
	Pb__TaskAssignment *a = sw_new(Pb__TaskAssignment);
	Pb__Revision *r = sw_new(Pb__Revision);
	Pb__Mount *mount = msg_new(&pb__mount__descriptor);

	pb__task_assignment__init(a);
	a->task = sw_new(Pb__Task);
	pb__task__init(a->task);
	a->task->id = t->id;
	a->task->service_id = 1 + t->slot % 2;
	a->stop_pending = t->stop_pending;
	a->task->slot = t->slot + 1;
	a->task->revision_id = sw_hash_str(t->image) + volume_of(t);
	a->task->desired = t->desired;
	a->task->state = t->highest_state;
	if (follows_compose(t))
		msg_kv_set(&a->service_labels, &a->n_service_labels, RULES_LABEL, RULES_COMPOSE);
	msg_add(&m->tasks, &m->n_tasks, a);
	pb__revision__init(r);
	r->id = a->task->revision_id;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	r->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(r->task->container);
	msg_set_str(&r->task->container->image, t->image);
	mount->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	mount->source = sw_asprintf("volume%u", volume_of(t));
	msg_set_str(&mount->target, "/data");
	msg_add(&r->task->container->mounts, &r->task->container->n_mounts, mount);
	msg_add(&m->revisions, &m->n_revisions, r);
}

static bool should_remove(const struct world *w, const struct managed_task *t)
{
	return has_ended(t) && w->current_task_ids[t->slot] != t->id;
}

/* Sends what has changed. The first message of a session, the snapshot, carries everything. */
static void send_assignments(struct world *w, bool is_snapshot)
{
	Pb__Assignments *m = sw_new(Pb__Assignments);
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);
	struct ordered_map removed = {0};

	pb__assignments__init(m);
	m->snapshot = is_snapshot;
	m->removed_tasks = sw_new_n(uint64_t, ordered_map_count(&w->tasks));
	for (struct managed_task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->stop_pending && sim_chance(&w->sim, 5)) {
			t->stop_pending = false;
			t->desired = PB__TASK_STATE__TASK_SHUTDOWN;
		}
		if (should_remove(w, t)) {
			m->removed_tasks[m->n_removed_tasks++] = t->id;
			ordered_map_set(&removed, it.key, t);
		} else if (is_snapshot || t->last_sent_desired != t->desired ||
			   t->last_sent_stop_pending != t->stop_pending) {
			add_assignment(m, t);
			t->last_sent_desired = t->desired;
			t->last_sent_stop_pending = t->stop_pending;
		}
	}
	if (is_snapshot)
		m->n_removed_tasks = 0; /* a snapshot lists no removals */
	it = ordered_map_begin(&removed);
	for (struct managed_task *t; (t = ordered_map_next(&it)) != NULL;)
		free(ordered_map_remove(&w->tasks, ordered_map_id_key(t->id)));
	ordered_map_fini(&removed);
	if (is_snapshot || m->n_tasks + m->n_removed_tasks > 0)
		tasks_apply_assignments(w->host.tasks, m);
	msg_free(&m->base);
}

static void step_managers(struct world *w)
{
	w->next_step_ms = w->sim.now_ms + 1 + sw_rand_below(&w->sim.rand, 2 * MEAN_STEP_MS);
	for (uint32_t i = 0; i < N_SLOTS; i++)
		reconcile_slot(w, i);
	if (w->host.tasks == NULL)
		return;
	if (!w->has_session) {
		w->has_session = true;
		tasks_report_all(w->host.tasks);
		send_assignments(w, true);
	} else if (!w->host.faults_disabled && sim_chance(&w->sim, 1)) {
		w->has_session = false;
	} else {
		send_assignments(w, false);
	}
}

/* ---- the run ---- */

static void run_for(struct world *w, uint64_t duration_ms)
{
	for (uint64_t end_ms = w->sim.now_ms + duration_ms;
	     w->sim.now_ms < end_ms && w->failure[0] == 0;) {
		bool agent_is_dead = w->host.tasks == NULL;
		uint64_t next_event_ms = agent_is_dead && w->restart_at_ms < w->next_step_ms
						 ? w->restart_at_ms
						 : w->next_step_ms;

		while (sim_step(&w->sim,
				next_event_ms > w->sim.now_ms ? next_event_ms : w->sim.now_ms) &&
		       w->failure[0] == 0)
			if (!agent_is_dead && !w->host.faults_disabled &&
			    sw_rand_below(&w->sim.rand, 2000) == 0) {
				kill_agent(w);
				break;
			}
		if (agent_is_dead && w->sim.now_ms >= w->restart_at_ms)
			start_agent(w);
		if (w->sim.now_ms >= w->next_step_ms)
			step_managers(w);
		step_shutdown(w);
	}
}

/* Checks that each key of `host_map` is the ID of a known task. */
static void check_no_leftovers(struct world *w, const struct ordered_map *host_map,
			       const char *message)
{
	struct ordered_map_iter it = ordered_map_begin(host_map);

	while (ordered_map_next(&it) != NULL)
		if (ordered_map_get(&w->tasks, it.key) == NULL)
			record_failure(w, message, it.key.first);
}

static void check_final_state(struct world *w)
{
	struct ordered_map_iter it = ordered_map_begin(&w->tasks);

	for (const struct managed_task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (w->current_task_ids[t->slot] != t->id)
			record_failure(w, "a replaced task has not ended", t->id);
		if (t->highest_state != PB__TASK_STATE__TASK_RUNNING || t->awaits_restart)
			record_failure(w, "a task is not reported as running at the end", t->id);
		if (!host_task_is_running(&w->host, t->id))
			record_failure(w, "a task has no running container at the end", t->id);
	}
	check_no_leftovers(w, &w->host.containers, "a container is left over");
	check_no_leftovers(w, &w->host.sandboxes, "a network sandbox is left over");
	check_no_leftovers(w, &w->host.records, "a task record is left over");
}

static void tasks_on_all_removed(void *arg)
{
	*(bool *)arg = true;
}

static void leave_cluster(struct world *w)
{
	bool all_removed = false;

	w->former_tasks = w->tasks;
	w->tasks = (struct ordered_map){0};
	tasks_remove_all(w->host.tasks, tasks_on_all_removed, &all_removed);
	while (sim_step(&w->sim, w->sim.now_ms + LEAVE_TIMEOUT_MS) && !all_removed)
		;
	if (!all_removed)
		record_failure(w, "the agent did not remove its tasks when the node left", 0);
	check_no_leftovers(w, &w->host.containers, "a container remains after the node left");
	check_no_leftovers(w, &w->host.sandboxes, "a network sandbox remains after the node left");
	check_no_leftovers(w, &w->host.records, "a task record remains after the node left");
}

static void free_tasks(struct ordered_map *tasks)
{
	struct ordered_map_iter it = ordered_map_begin(tasks);

	for (void *t; (t = ordered_map_next(&it)) != NULL;)
		free(t);
	ordered_map_fini(tasks);
}

static bool run_seed(void *arg, uint64_t seed)
{
	static const struct host_ops ops = {.on_status = agent_on_status,
					    .on_create = host_on_task_create,
					    .on_start = host_on_task_start,
					    .on_stop = host_on_task_stop,
					    .on_stop_before_healthy = host_on_stop_before_healthy,
					    .on_violation = record_failure};
	struct world *w = sw_new(struct world);
	bool passed;

	(void)arg;
	sim_init(&w->sim, seed);
	host_init(&w->host, &w->sim, &ops, w);
	start_agent(w);
	run_for(w, FAULT_PHASE_MS);
	w->host.faults_disabled = true;
	/*
	 * A failed removal may have left behind a container that belongs to no task. The agent
	 * looks for such containers only at startup, so force a restart.
	 */
	if (w->host.tasks != NULL)
		kill_agent(w);
	run_for(w, CALM_PHASE_MS);
	if (w->failure[0] == 0)
		check_final_state(w);
	if (w->failure[0] == 0)
		leave_cluster(w);
	passed = w->failure[0] == 0;
	printf("seed %llu: %s, %llu tasks, %llu kills\n", (unsigned long long)seed,
	       passed ? "passed" : w->failure, (unsigned long long)w->n_tasks_created,
	       (unsigned long long)w->n_kills);
	sim_fini(&w->sim);
	host_fini(&w->host);
	free_tasks(&w->tasks);
	free_tasks(&w->former_tasks);
	free(w);
	return passed;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run_seed, NULL);
}
