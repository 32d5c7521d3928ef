#include "agent/cluster/turn.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"

#include <stdio.h>

enum { POLL_MS = 1000, CALL_TIMEOUT_MS = 10000, LEADERLESS_MAX_MS = 60000 };

static const struct rpc_method turn_method = {.path = "/swarm.v1.Dispatch/Turn",
					      .in = &pb__turn_request__descriptor,
					      .out = &pb__turn_reply__descriptor,
					      .kind = RPC_UNARY};

struct turn {
	const struct session *session;
	struct managerd *managerd;
	struct sw_timer timer;
	uint64_t answered_at_ms; /* time of the leader's last answer, or of the first request */
	char reason[80];         /* why the restart was last postponed */
};

static void postpone_restart(struct turn *t, const char *reason)
{
	if (!sw_streq(t->reason, reason))
		sw_info("manager restart postponed", SW_STR("reason", reason));
	snprintf(t->reason, sizeof t->reason, "%s", reason);
	sw_timer_set(&t->timer, POLL_MS);
}

static void handle_no_leader(struct turn *t, const char *reason)
{
	if (sw_mono_ms() < t->answered_at_ms + LEADERLESS_MAX_MS)
		postpone_restart(t, reason);
	else
		managerd_restart(t->managerd);
}

static void turn_on_reply(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	struct turn *t = arg;
	const Pb__TurnReply *r = (const Pb__TurnReply *)reply;

	if (!managerd_is_outdated(t->managerd))
		return;
	if (r == NULL) {
		handle_no_leader(t, status->msg);
		return;
	}
	t->answered_at_ms = sw_mono_ms();
	if (r->granted)
		managerd_restart(t->managerd);
	else
		postpone_restart(t, r->why);
}

static void turn_on_timer(struct sw_timer *timer)
{
	struct turn *t = container_of(timer, struct turn, timer);
	struct rpc_channel *c = session_channel(t->session);
	Pb__TurnRequest request = PB__TURN_REQUEST__INIT;

	if (!managerd_is_outdated(t->managerd))
		return;
	if (c == NULL)
		handle_no_leader(t, "no manager answers");
	else
		rpc_unary(c, &turn_method, &request.base, CALL_TIMEOUT_MS, turn_on_reply, t);
}

void turn_request_if_outdated(struct turn *t)
{
	t->answered_at_ms = sw_mono_ms();
	if (managerd_is_outdated(t->managerd))
		sw_timer_set(&t->timer, 0);
}

struct turn *turn_new(uv_loop_t *loop, const struct session *session, struct managerd *managerd)
{
	struct turn *t = sw_new(struct turn);

	t->session = session;
	t->managerd = managerd;
	sw_timer_init(&t->timer, loop, NULL, turn_on_timer);
	return t;
}
