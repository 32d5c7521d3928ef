/*
 * Once an operation holds its services, the leader deploys its release: a generation with a rollback,
 * and a release that a target keeps after it has been read. Nothing is stored about an attempt, so a new
 * leader simply makes its own. An attempt that may pass is repeated until the operation's deadline
 * (manager/volumes/restore/joint_restore.c). Any other failure ends the operation, with the data as it was.
 */
#include "manager/control/backup/awaited_releases.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/saved_cluster.h"
#include "manager/volumes/restore/joint_restore.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { RETRY_MS = 500 };

struct awaited_releases {
	struct control *control;
	bool is_leader;
	struct sw_timer timer;
	struct ordered_map attempts; /* those under way, by the ID of the group */
};

struct attempt {
	struct awaited_releases *owner;
	uint64_t group_id, operation_id;
};

Pb__StackRollbackRequest awaited_release_make_rollback(const Pb__GroupOperation *op)
{
	Pb__StackRollbackRequest request = PB__STACK_ROLLBACK_REQUEST__INIT;

	request.ref = op->project;
	request.generation = op->release->generation;
	request.undoes = op->undoes;
	request.operation_id = op->id;
	return request;
}

static void look_soon(struct awaited_releases *a, uint64_t delay_ms)
{
	if (a->is_leader && !sw_timer_is_set(&a->timer))
		sw_timer_set(&a->timer, delay_ms);
}

static void attempt_on_done(void *arg, int rc, const struct sw_error *err)
{
	struct attempt *attempt = arg;
	struct awaited_releases *a = attempt->owner;

	(void)err;
	ordered_map_remove(&a->attempts, ordered_map_id_key(attempt->group_id));
	free(attempt);
	if (rc != 0)
		look_soon(a, RETRY_MS);
	sw_refcount_release(&a->control->refcount);
}

static bool may_pass(int code)
{
	return sw_code_is_retryable(code) || code == SW_ECONFLICT || code == SW_ECANCELED ||
	       code == SW_ENOTLEADER || code == SW_EUNKNOWN || code == SW_ETIMEOUT;
}

static void attempt_on_deployed(void *arg, const struct sw_error *err)
{
	struct attempt *attempt = arg;
	const struct control *c = attempt->owner->control;
	const Pb__VolumeGroup *g = store_volume_group(c->env.store, attempt->group_id);
	bool is_still_awaited = g != NULL && joint_restore_needs_release(g) &&
				g->operation->id == attempt->operation_id;

	if (err == NULL || may_pass(err->code) || !is_still_awaited || !attempt->owner->is_leader) {
		attempt_on_done(attempt, err != NULL ? err->code : 0, err);
		return;
	}
	struct store_tx *tx =
		store_tx_new(c->env.store, c->env.proposer.wall_ms(c->env.proposer.arg));
	Pb__VolumeGroup *edited = store_tx_edit(tx, PB__KIND__KIND_VOLUME_GROUP, g->id);
	sw_autofree char *why = sw_asprintf("the release could not be deployed: %s", err->msg);

	msg_set_str(&edited->operation->error, why);
	c->env.proposer.propose(c->env.proposer.arg, tx, attempt_on_done, attempt);
	store_tx_free(tx);
}

static void attempt_start(struct awaited_releases *a, const Pb__VolumeGroup *g)
{
	static const struct rpc_method method = {RPC_Control_StackRollback};
	static const struct ctl_write_method write = {&method, ctl_tx_for_stack_rollback};
	const Pb__GroupOperation *op = g->operation;
	struct attempt *attempt = sw_new(struct attempt);

	*attempt = (struct attempt){a, g->id, op->id};
	ordered_map_set(&a->attempts, ordered_map_id_key(g->id), attempt);
	sw_refcount_acquire(&a->control->refcount);
	if (op->release->generation == 0) {
		saved_cluster_deploy_awaited(a->control, op, attempt_on_deployed, attempt);
		return;
	}
	const Pb__StackRollbackRequest request = awaited_release_make_rollback(op);

	ctl_start_own_write(a->control, op->actor, &request.base, &write, attempt_on_deployed,
			    attempt);
}

static void awaited_releases_on_timer(struct sw_timer *t)
{
	struct awaited_releases *a = container_of(t, struct awaited_releases, timer);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     a->is_leader &&
	     (o = store_next(a->control->env.store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		if (joint_restore_needs_release((const Pb__VolumeGroup *)o) &&
		    !ordered_map_has(&a->attempts, ordered_map_id_key(o->id)))
			attempt_start(a, (const Pb__VolumeGroup *)o);
}

struct awaited_releases *awaited_releases_new(struct control *c)
{
	struct awaited_releases *a = sw_new(struct awaited_releases);

	a->control = c;
	sw_timer_init(&a->timer, c->env.loop, &c->refcount, awaited_releases_on_timer);
	return a;
}

void awaited_releases_set_is_leader(struct awaited_releases *a, bool is_leader)
{
	a->is_leader = is_leader;
	look_soon(a, 0);
}

void awaited_releases_on_change(struct awaited_releases *a, const struct store_change *change)
{
	if (change->kind == PB__KIND__KIND_VOLUME_GROUP &&
	    change->new != NULL &&joint_restore_needs_release((const Pb__VolumeGroup *)change->new))
		look_soon(a, 0);
}

void awaited_releases_close(struct awaited_releases *a)
{
	a->is_leader = false;
	sw_timer_close(&a->timer);
}

void awaited_releases_free(struct awaited_releases *a)
{
	ordered_map_fini(&a->attempts);
	free(a);
}
