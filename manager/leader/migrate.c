/*
 * Each step looks at one object, and edits it only if it has an old form, so no marker is stored. A step
 * may write only fields of the floor's format, because the cluster can still go back to that release.
 */
#include "manager/leader/migrate.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "manager/data/places.h"
#include "manager/data/release_spec.h"
#include "manager/store/reasons.h"
#include "proto/cluster.h"
#include "proto/condition/problems.h"
#include "proto/container/container_options.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

#include <stdlib.h>
#include <string.h>

/* ---- before format 0.3, the targets carried the name under which a cluster writes backups ---- */

static void move_backup_origin(struct store_tx *tx, const void *object)
{
	const Pb__BackupTarget *target = object;

	if (*target->origin == 0)
		return;
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER,
				       store_cluster(store_tx_get_store(tx))->id);
	Pb__BackupTarget *edited = store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, target->id);

	if (*c->backup_origin == 0)
		msg_set_str(&c->backup_origin, target->origin);
	msg_set_str(&edited->origin, "");
}

/* ---- before format 0.4, a status was only text ---- */

static void give_node_reason(struct store_tx *tx, const void *object)
{
	const Pb__Node *n = object;
	Pb__NodeReason reason = PB__NODE_REASON__NODE_REASON_OTHER;

	if (n->reason != PB__NODE_REASON__NODE_REASON_UNKNOWN || *n->message == 0)
		return;
	if (sw_skip_prefix(n->message, "no heartbeat from its agent") != NULL)
		reason = PB__NODE_REASON__NODE_SILENT;
	else if (sw_skip_prefix(n->message, CLUSTER_CLONE_TEXT) != NULL)
		reason = PB__NODE_REASON__NODE_CLONED;
	else if (sw_skip_prefix(n->message, CLUSTER_UNREACHABLE_TEXT) != NULL)
		reason = PB__NODE_REASON__NODE_UNREACHABLE;
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, n->id))->reason = reason;
}

/* These are the words of the old releases, whatever today's are. */
static Pb__TaskReason guess_task_reason(const char *message)
{
	static const struct {
		const char *beginning;
		Pb__TaskReason reason;
	} rows[] = {
		{"waiting for service ", PB__TASK_REASON__REASON_AWAITS_DEPENDENCY},
		{"starting container failed: ", PB__TASK_REASON__REASON_START_FAILED},
		{"post_start hook ", PB__TASK_REASON__REASON_HOOK_FAILED},
		{"waiting for its health check", PB__TASK_REASON__REASON_HEALTH_CHECK},
		{"waits for its health check", PB__TASK_REASON__REASON_HEALTH_CHECK},
		{"health check failed", PB__TASK_REASON__REASON_HEALTH_CHECK},
		{"left running until it passes", PB__TASK_REASON__REASON_LEFT_UNHEALTHY},
		{"node rebooted", PB__TASK_REASON__REASON_REBOOT},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++)
		if (sw_skip_prefix(message, rows[i].beginning) != NULL)
			return rows[i].reason;
	return strstr(message, " has a delay of ") != NULL ? PB__TASK_REASON__REASON_AWAITS_RESTART
							   : PB__TASK_REASON__REASON_OTHER;
}

void migrate_status(Pb__TaskStatus *s)
{
	static const char closed[] = "nothing accepts connections on port ";

	if (s->reason != PB__TASK_REASON__REASON_UNKNOWN || *s->message == 0)
		return;
	const char *port = strstr(s->message, closed);
	const char *notice = sw_skip_prefix(s->message, PROJECT_NOTICE_PREFIX)
				     ?: strstr(s->message, NOT_APPLIED_PREFIX);

	s->reason = guess_task_reason(s->message);
	msg_set_str(&s->notice, notice ?: "");
	if (s->reason == PB__TASK_REASON__REASON_OTHER && port != NULL) {
		s->reason = PB__TASK_REASON__REASON_PORT_CLOSED;
		s->closed_port = (uint32_t)strtoul(port + strlen(closed), NULL, 10);
	}
}

static void give_task_reason(struct store_tx *tx, const void *object)
{
	const Pb__Task *old = object;

	if (old->reason != PB__TASK_REASON__REASON_UNKNOWN || *old->message == 0)
		return;
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);
	sw_automsg Pb__TaskStatus *s = msg_new(&pb__task_status__descriptor);

	/* The leader writes the message of a waiting task again, with all its details. */
	if (t->state > PB__TASK_STATE__TASK_PENDING)
		msg_set_str(&s->message, t->message);
	migrate_status(s);
	task_set_message(tx, t, s->reason, s->message);
	t->closed_port = s->closed_port;
	msg_set_str(&t->notice, s->notice);
}

static void date_memory_kill(struct store_tx *tx, const void *object)
{
	const Pb__Task *t = object;

	if (t->out_of_memory_ms == 0 && t->last_exit_ms != 0 &&
	    sw_skip_prefix(t->last_exit, "out of memory") != NULL)
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->out_of_memory_ms =
			t->last_exit_ms;
}

static void name_blocker(struct store_tx *tx, const void *object)
{
	const Pb__Service *s = object;
	const char *rest = sw_skip_prefix(s->blocked_reason, "waiting for service ")
				   ?: sw_skip_prefix(s->blocked_reason, "waits for service ");

	if (rest == NULL || *s->blocked_by != 0)
		return;
	sw_autofree char *name = sw_strndup(rest, strcspn(rest, " ,"));
	Pb__Service *edited = store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id);

	msg_set_str(&edited->blocked_by, name);
}

/* ---- before format 0.5, alerts had no codes, and releases no names ---- */

/* If the problem lasts, its true code is announced as a change. Otherwise this one labels the end. */
static void give_alert_code(struct store_tx *tx, const void *object)
{
	const Pb__Alert *old = object;
	enum problem_id row = PROBLEM_LEADER_OTHER;

	if (*old->problem->code != 0)
		return;
	Pb__Alert *alert = store_tx_edit(tx, PB__KIND__KIND_ALERT, old->id);

	if (alert->problem->service_id != 0)
		row = PROBLEM_SERVICE_OTHER;
	else if (alert->problem->node_id != 0)
		row = PROBLEM_NODE_OTHER;
	msg_set_str(&alert->problem->code, problem_rows[row].code);
}

/* Release 0.5 gave names, but kept them after an update of a secret or config. */
static void name_release(struct store_tx *tx, const void *object)
{
	release_rename(tx, ((const Pb__Stack *)object)->id);
}

/* ---- before format 0.6, a generation listed the data that --carry-data may copy ---- */

static void record_offer(struct store_tx *tx, const Pb__StackGeneration *g, const Pb__Carry *offer)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, offer->service_id);
	const Pb__VolumeCopy *old =
		copies_find_for_slot(tx, offer->from, offer->service_id, offer->slot);

	if (!service_has_places(s) || s->removing || old == NULL)
		return;
	sw_auto(places) struct places places = places_of_slot(s, offer->slot, NULL);
	const struct place *now = places_find_name(&places, offer->to);
	bool is_hidden_by_other_change =
		old->hidden_from != NULL && old->hidden_from->left_ms > g->created_ms;

	if (now == NULL || places_find_name(&places, offer->from) != NULL ||
	    is_hidden_by_other_change)
		return;
	Pb__DataPlace *was;

	if (old->hidden_from != NULL) {
		was = msg_clone_of(Pb__DataPlace, old->hidden_from);
	} else { /* format 0.4 had no such record */
		was = place_record(now, g->spec->name, s, offer->slot);
		was->is_notice = true;
		msg_set_str(&was->own_path, offer->own_path);
	}
	was->left_ms = g->created_ms;
	was->generation = g->generation;
	left_behind_put(tx, old, was);
}

/* Only the offers of a stack's last deploy are still open. */
static void move_offers(struct store_tx *tx, const void *object)
{
	const Pb__StackGeneration *old = object;

	if (old->n_left_behind == 0)
		return;
	Pb__StackGeneration *g = store_tx_edit(tx, PB__KIND__KIND_STACK_GENERATION, old->id);
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, g->stack_id);

	for (size_t i = 0; i < g->n_left_behind; i++) {
		if (stack != NULL && stack->generation == g->generation)
			record_offer(tx, g, g->left_behind[i]);
		msg_free(&g->left_behind[i]->base);
	}
	free(take_ptr(&g->left_behind));
	g->n_left_behind = 0;
}

static const struct {
	Pb__Kind kind;
	void (*migrate)(struct store_tx *tx, const void *object);
} steps[] = {
	{PB__KIND__KIND_BACKUP_TARGET, move_backup_origin},
	{PB__KIND__KIND_NODE, give_node_reason},
	{PB__KIND__KIND_TASK, give_task_reason},
	{PB__KIND__KIND_TASK, date_memory_kill},
	{PB__KIND__KIND_SERVICE, name_blocker},
	{PB__KIND__KIND_ALERT, give_alert_code},
	{PB__KIND__KIND_STACK, name_release},
	{PB__KIND__KIND_STACK_GENERATION, move_offers},
};

bool migrate_objects(struct migration *m, struct store_tx *tx, size_t max_changes)
{
	size_t n_before = store_tx_change_count(tx);

	for (; m->step < SW_COUNT(steps); *m = (struct migration){.step = m->step + 1}) {
		Pb__Kind kind = steps[m->step].kind;
		struct store_iter it = {.after_id = m->after_id};

		for (const struct store_object *stored;
		     (stored = store_next(store_tx_get_store(tx), kind, &it)) != NULL;) {
			if (store_tx_change_count(tx) >= max_changes)
				return true;
			const void *object = store_tx_get(tx, kind, stored->id);

			if (object != NULL)
				steps[m->step].migrate(tx, object);
			m->after_id = stored->id;
		}
	}
	return store_tx_change_count(tx) > n_before;
}
