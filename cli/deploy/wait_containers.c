#include "cli/deploy/wait_containers.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/task_error.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/service_state.h"

enum { DEFAULT_TIMEOUT_MS = 10 * 60 * 1000 };

enum verdict { IS_DONE, IS_PENDING, HAS_FAILED };

struct container_wait {
	enum verdict (*judge)(const struct container_wait *w, const Pb__Service *s,
			      const Pb__Task *t, bool is_newest);
	uint64_t service_id;
	const struct object_list *nodes, *before; /* each judge needs one of these */
	bool has_explained;
};

static int look(struct waiting *waiting, struct container_wait *w, const Pb__Service *s,
		bool *ret_is_pending, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};
	sw_auto(ordered_map) struct ordered_map newest = {0};

	*ret_is_pending = s->must_create;
	if (s->must_create)
		return 0;
	if (client_list_filtered(waiting->client, PB__KIND__KIND_TASK, 0, s->id, 0, &tasks, err) !=
	    0)
		return err->code;
	for (size_t i = 0; i < tasks.n_items; i++)
		newest_tasks_add(&newest, (const Pb__Task *)tasks.items[i]);
	for (size_t i = 0; i < tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks.items[i];
		enum verdict verdict = w->judge(w, s, t, newest_tasks_has(&newest, t));

		if (verdict == HAS_FAILED)
			return task_error_set(s->spec->name, t->message, err);
		*ret_is_pending |= verdict == IS_PENDING;
		if (verdict == IS_PENDING && t->node_id == 0 && *t->message != 0 &&
		    !w->has_explained) {
			reporter_warn(waiting->out, "service %s waits: %s", s->spec->name,
				      t->message);
			w->has_explained = true;
		}
	}
	return 0;
}

static int run_wait(struct waiting *waiting, struct container_wait *w, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 20, .max_ms = 250};
	uint64_t began_ms = sw_mono_ms(), timeout_ms = waiting->timeout_ms ?: DEFAULT_TIMEOUT_MS;

	for (;; client_backoff_sleep(&backoff)) {
		sw_automsg Pb__Service *s = NULL;
		bool is_pending;

		if (client_get(waiting->client, PB__KIND__KIND_SERVICE,
			       sw_id_format(w->service_id).text, &s, err) != 0 ||
		    look(waiting, w, s, &is_pending, err) != 0)
			return err->code;
		if (!is_pending)
			return 0;
		if (sw_mono_ms() - began_ms >= timeout_ms)
			return sw_fail(
				err, SW_ETIMEOUT,
				"timed out waiting for service %s: see \"swarmctl explain %s\"",
				s->spec->name, s->spec->name);
	}
}

static enum verdict judge_creation(const struct container_wait *w, const Pb__Service *s,
				   const Pb__Task *t, bool is_newest)
{
	const Pb__Node *node = cli_find_by_id(w->nodes, t->node_id);
	bool can_report = node != NULL && node->state == PB__NODE_STATE__NODE_READY;

	if (!task_counts_as_replica(t) && !task_has_ended(t))
		return can_report ? IS_PENDING : IS_DONE;
	if (!is_newest)
		return IS_DONE;
	if (t->state == PB__TASK_STATE__TASK_REJECTED)
		return HAS_FAILED;
	/* A sidecar's container is made from its anchor's, which may have to run for that. */
	return t->state >= PB__TASK_STATE__TASK_READY || s->spec->task->n_anchors > 0 ? IS_DONE
										      : IS_PENDING;
}

int wait_until_created(struct waiting *waiting, uint64_t service_id,
		       const struct object_list *nodes, struct sw_error *err)
{
	return run_wait(waiting,
			&(struct container_wait){
				.judge = judge_creation, .service_id = service_id, .nodes = nodes},
			err);
}

static enum verdict judge_hooks(const struct container_wait *w, const Pb__Service *s,
				const Pb__Task *t, bool is_newest)
{
	const Pb__Task *old = cli_find_by_id(w->before, t->id);

	(void)s;
	if (t->reason == PB__TASK_REASON__REASON_HOOK_FAILED)
		return old != NULL && task_has_ended(old) ? IS_DONE : HAS_FAILED;
	/* A program that exits takes its hooks with it. */
	if (!is_newest || task_phase(t) >= PHASE_STOPPING ||
	    t->exits > (old != NULL ? old->exits : 0))
		return IS_DONE;
	return task_has_passed_hooks(t) ? IS_DONE : IS_PENDING;
}

int wait_for_post_start(struct waiting *waiting, uint64_t service_id,
			const struct object_list *before, struct sw_error *err)
{
	return run_wait(waiting,
			&(struct container_wait){
				.judge = judge_hooks, .service_id = service_id, .before = before},
			err);
}
