/*
 * Restarts this node's manager process (managerd) once that process is marked as outdated, for
 * example by an upgrade. The managers take turns, so the restarter first asks the leader for
 * permission.
 */
#include "agent/cluster/restarter.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/methods.h"

#include <stdio.h>

enum { RETRY_INTERVAL_MS = 1000, CALL_TIMEOUT_MS = 10000, MAX_WAIT_FOR_LEADER_MS = 60000 };

/* Asks the leader whether it is this manager's turn to restart. */
static const struct rpc_method restart_turn_method = {RPC_Dispatch_RequestRestart};

struct restarter {
	const struct session *session;
	struct managerd *managerd;
	struct sw_timer timer;
	uint64_t last_reply_at_ms; /* when the leader last replied, or when we began asking */
	char last_reason[80];      /* why the restart was last postponed */
};

static void postpone_restart(struct restarter *r, const char *reason)
{
	if (!sw_streq(r->last_reason, reason))
		sw_info("manager restart postponed", SW_STR("reason", reason));
	snprintf(r->last_reason, sizeof r->last_reason, "%s", reason);
	sw_timer_set(&r->timer, RETRY_INTERVAL_MS);
}

/* Restarts without permission if the leader has been silent for too long. */
static void postpone_or_force_restart(struct restarter *r, const char *reason)
{
	if (sw_mono_ms() < r->last_reply_at_ms + MAX_WAIT_FOR_LEADER_MS)
		postpone_restart(r, reason);
	else
		managerd_restart(r->managerd);
}

static void restarter_on_reply(const ProtobufCMessage *reply, const struct sw_error *status,
			       void *arg)
{
	struct restarter *r = arg;
	const Pb__RestartTurnReply *turn_reply = (const Pb__RestartTurnReply *)reply;

	if (!managerd_is_outdated(r->managerd))
		return;
	if (turn_reply == NULL) {
		postpone_or_force_restart(r, status->msg);
		return;
	}
	r->last_reply_at_ms = sw_mono_ms();
	if (turn_reply->granted)
		managerd_restart(r->managerd);
	else
		postpone_restart(r, turn_reply->reason);
}

static void restarter_on_timer(struct sw_timer *timer)
{
	struct restarter *r = container_of(timer, struct restarter, timer);
	struct rpc_channel *c = session_channel(r->session);
	Pb__RestartTurnRequest request = PB__RESTART_TURN_REQUEST__INIT;

	if (!managerd_is_outdated(r->managerd))
		return;
	if (c == NULL)
		postpone_or_force_restart(r, "no manager is responding");
	else
		rpc_call_unary(c, &restart_turn_method, &request.base, CALL_TIMEOUT_MS,
			       restarter_on_reply, r);
}

void restarter_schedule_if_outdated(struct restarter *r)
{
	r->last_reply_at_ms = sw_mono_ms();
	if (managerd_is_outdated(r->managerd))
		sw_timer_set(&r->timer, 0);
}

struct restarter *restarter_new(uv_loop_t *loop, const struct session *session,
				struct managerd *managerd)
{
	struct restarter *r = sw_new(struct restarter);

	r->session = session;
	r->managerd = managerd;
	sw_timer_init(&r->timer, loop, NULL, restarter_on_timer);
	return r;
}
