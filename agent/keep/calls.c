/* Gives each call a thread, and lets that speak to the caller. */
#include "agent/keep/internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/outside.h"
#include "proto/image_name.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { CALLS_MAX = 8, TURN_POLL_MS = 100 };

int keep_send(struct keep_call *call, const Pb__KeptEvent *event, struct sw_error *err)
{
	return rpc_blocking_send(worker_get_call(call->worker), &event->base, err);
}

int keep_report_progress(struct keep_call *call, const char *text, struct sw_error *err)
{
	Pb__KeptEvent event = PB__KEPT_EVENT__INIT;

	event.progress = (char *)text;
	return keep_send(call, &event, err);
}

int keep_report_lack(struct keep_call *call, const char *what, struct sw_error *err)
{
	bool is_target_unusable =
		err->code == SW_ETIMEOUT || err->code == SW_ECONFLICT || sw_error_is_outage(err);
	sw_autofree char *text = sw_asprintf("%s: %s", what, err->msg);
	Pb__KeptEvent event = PB__KEPT_EVENT__INIT;

	/* One missing part is worth going on without, but these failures would hit every part. */
	if (worker_check(call->worker, err) != 0 || is_target_unusable)
		return err->code;
	event.lack = text;
	return keep_send(call, &event, err);
}

char *keep_describe_image(const Pb__KeptImage *image)
{
	sw_autofree char *name =
		image_display_name(image->n_references > 0 ? image->references[0] : image->id);

	return sw_asprintf("the image %s", name);
}

/* The turn is shared with the volumes' backups, so only the event loop may take it. */
static void try_to_take_turn(void *arg)
{
	struct keep_call *call = arg;
	sw_autofree char *work =
		sw_asprintf("the saving of the cluster's state in %s", call->target->name);

	call->turn = duties_take_target_turn(call->env->duties, call->target, work);
}

int keep_await_turn(struct keep_call *call, struct sw_error *err)
{
	for (uint64_t end_ms = sw_mono_ms() + WORK_TIMEOUT_MS; sw_mono_ms() < end_ms;) {
		worker_run_on_loop(call->worker, try_to_take_turn, call);
		if (call->turn != NULL)
			return 0;
		if (worker_sleep(call->worker, TURN_POLL_MS, err) != 0)
			return err->code;
	}
	return sw_fail(err, SW_ETIMEOUT,
		       "the target has been busy with other backups for too long");
}

static int work_in_thread(struct worker *w, void *arg, struct sw_error *err)
{
	struct keep_call *call = arg;

	call->worker = w;
	return call->work(call, err);
}

static void call_on_end(void *arg, const struct sw_error *err)
{
	struct keep_call *call = arg;

	(void)err; /* the caller has got it */
	duties_end_target_turn(call->env->duties, call->turn);
	call->env->n_calls--;
	saved_list_fini(&call->list);
	msg_free(call->request);
	free(call);
}

static void serve(struct keep_env *env, struct rpc_stream *s, const ProtobufCMessage *request,
		  int (*work)(struct keep_call *call, struct sw_error *err))
{
	struct sw_error err;

	if (env->n_calls >= CALLS_MAX) {
		sw_fail(&err, SW_EFULL, "this node is busy with %d targets: try again shortly",
			CALLS_MAX);
		rpc_stream_finish(s, &err);
		return;
	}
	struct keep_call *call = sw_new(struct keep_call);

	/* The thread goes on after this handler has returned, so it needs its own request. */
	*call = (struct keep_call){env, work, request != NULL ? msg_clone(request) : NULL};
	env->n_calls++;
	(void)worker_start(env->images->loop, s, work_in_thread, call_on_end, call);
}

static void keep_on_save(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	serve(arg, s, m, keep_serve_save);
}

static void keep_on_load(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	serve(arg, s, m, keep_serve_load);
}

static void keep_on_state(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	serve(arg, s, m, keep_serve_state);
}

const struct rpc_method keep_peer_methods[] = {
	{RPC_Peer_KeptSave, RPC_ROLE_MANAGER, RPC_NOT_ROUTED, keep_on_save},
	{RPC_Peer_KeptLoad, RPC_ROLE_MANAGER, RPC_NOT_ROUTED, keep_on_load},
	{0},
};

const struct rpc_method keep_local_methods[] = {
	{RPC_Local_KeptState, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, keep_on_state},
	{0},
};
