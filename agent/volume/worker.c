#include "agent/volume/worker.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/rpc/blocking.h"

#include <errno.h>
#include <poll.h>

enum { SILENCE_MAX_MS = 10 * 60 * 1000 };

struct worker {
	struct rpc_thread thread;
	uv_loop_t *loop;
	int (*work)(struct worker *w, void *arg, struct sw_error *err);
	void (*on_end)(void *arg, const struct sw_error *err);
	void *arg;
	struct rpc_channel *channel; /* of the call that it has dialed; only the loop uses this */
};

void worker_cancel(struct worker *w)
{
	rpc_thread_cancel(&w->thread);
}

int worker_check(struct worker *w, struct sw_error *err)
{
	return w->thread.is_canceled ? sw_fail(err, SW_ECANCELED, "the work was interrupted") : 0;
}

struct rpc_blocking *worker_get_call(struct worker *w)
{
	return &w->thread.call;
}

void worker_run_on_loop(struct worker *w, void (*fn)(void *arg), void *arg)
{
	rpc_bridge_run(&w->thread.bridge, fn, arg);
}

/* ---- waiting ---- */

int worker_wait(struct worker *w, int fd, short events, uint64_t timeout_ms, struct sw_error *err)
{
	if (rpc_thread_poll(&w->thread, fd, events, timeout_ms) == 0)
		return 0;
	return worker_check(w, err) ?: sw_fail(err, SW_ETIMEOUT, "the work took too long");
}

int worker_sleep(struct worker *w, uint64_t ms, struct sw_error *err)
{
	return worker_wait(w, -1, 0, ms, NULL) == SW_ETIMEOUT ? 0 : worker_check(w, err);
}

int worker_run_mirror(struct worker *w, enum mirror_command command, const struct mirror_scan *scan,
		      uint64_t timeout_ms, struct mirror_summary *ret, struct sw_error *err)
{
	sw_auto(mirror_run) struct mirror_run run = MIRROR_RUN_INIT;
	int rc = mirror_run_start(&run, command, scan, err);

	if (rc == 0)
		rc = worker_wait(w, run.reply_fd, POLLIN, timeout_ms, err);
	return rc ?: mirror_run_wait(&run, ret, err);
}

/* ---- the update's stream ---- */

static void hang_up(void *arg)
{
	struct worker *w = arg;

	if (w->channel == NULL)
		return;
	rpc_blocking_close(&w->thread.call);
	rpc_channel_close(take_ptr(&w->channel), NULL, NULL);
}

struct target {
	struct worker *worker;
	struct rpc_tls *const *tls;
	const char *address;
	uint64_t node_id;
};

static struct rpc_channel *open_channel(void *arg, struct sw_error *err)
{
	const struct target *t = arg;
	const struct rpc_channel_options options = {.address = t->address,
						    .tls = *t->tls,
						    .max_message_bytes = 2 * PART_MAX_BYTES,
						    .connect_timeout_ms = 3000,
						    .keepalive_ms = 5000,
						    .fail_fast = true,
						    .node_id = t->node_id};

	(void)err;
	hang_up(t->worker);
	return t->worker->channel = rpc_channel_new(t->worker->loop, &options);
}

void worker_dial(struct worker *w, struct rpc_tls *const *tls, const char *address,
		 uint64_t node_id)
{
	static const struct rpc_method method = {RPC_Peer_VolumeUpdate};
	struct target target = {w, tls, address, node_id};
	const struct rpc_dialing dialing = {open_channel, &target, &method, NULL, WORK_TIMEOUT_MS};

	(void)!rpc_blocking_dial(&w->thread.call, &dialing, NULL); /* open_channel never fails */
}

void worker_hang_up(struct worker *w)
{
	worker_run_on_loop(w, hang_up, w);
}

/* Only the peer's own verdicts keep their codes. After any other failure, a retry may succeed. */
static int fail_call(struct worker *w, const struct sw_error *status, struct sw_error *err)
{
	bool is_verdict = status->code == SW_EPRECOND || status->code == SW_ETIMEOUT ||
			  status->code == SW_EDENIED;

	if (worker_check(w, err) != 0)
		return SW_ECANCELED;
	return sw_fail(err, is_verdict ? status->code : SW_EUNAVAIL, "%s",
		       status->code != 0 ? status->msg : "the update ended early");
}

int worker_send(struct worker *w, const Pb__UpdatePart *part, struct sw_error *err)
{
	struct sw_error status;

	if (rpc_blocking_send(&w->thread.call, &part->base, &status) != 0)
		return fail_call(w, &status, err);
	return 0;
}

int worker_receive(struct worker *w, Pb__UpdatePart **part, struct sw_error *err)
{
	struct sw_error status = {0};

	do {
		msg_cleanup(part);
		if (rpc_blocking_receive(&w->thread.call, part, &status) != 0 || *part == NULL)
			return fail_call(w, &status, err);
	} while (protobuf_c_message_get_packed_size(&(*part)->base) == 0);
	return 0;
}

int worker_receive_within(struct worker *w, uint64_t timeout_ms, Pb__UpdatePart **part,
			  struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + timeout_ms;
	struct sw_error status = {0};

	do {
		while (!rpc_blocking_can_receive(&w->thread.call)) {
			if (sw_mono_ms() >= deadline_ms)
				return sw_fail(err, SW_ETIMEOUT, "the other node did not answer");
			(void)!worker_sleep(w, 1, NULL); /* a cancellation ends the loop */
		}
		msg_free((ProtobufCMessage *)take_ptr(part));
		if (rpc_blocking_receive(&w->thread.call, part, &status) != 0 || *part == NULL)
			return fail_call(w, &status, err);
	} while (protobuf_c_message_get_packed_size(&(*part)->base) == 0);
	return 0;
}

int worker_send_file(struct worker *w, uint32_t member, int fd, struct sw_error *err)
{
	sw_autofree uint8_t *buffer = sw_alloc(PART_MAX_BYTES);
	Pb__UpdatePart part = PB__UPDATE_PART__INIT;
	int rc = 0;

	part.member = member;
	for (bool is_first = true; rc == 0 && !part.is_last; is_first = false) {
		ssize_t n;

		if ((rc = worker_wait(w, fd, POLLIN, WORK_TIMEOUT_MS, err)) != 0)
			break;
		if ((n = read(fd, buffer, PART_MAX_BYTES)) < 0)
			return sw_fail_sys(err, errno, "can't read what is to be sent");
		if (n == 0 && is_first)
			break;
		part.data = (ProtobufCBinaryData){(size_t)n, buffer};
		part.is_last = n == 0;
		rc = worker_send(w, &part, err);
	}
	return rc;
}

/* ---- lifecycle ---- */

static int work_in_thread(struct rpc_thread *thread, struct sw_error *err)
{
	struct worker *w = container_of(thread, struct worker, thread);

	return w->work(w, w->arg, err);
}

static void worker_on_end(struct rpc_thread *thread)
{
	struct worker *w = container_of(thread, struct worker, thread);

	hang_up(w);
	w->on_end(w->arg, &thread->result);
	free(w);
}

struct worker *worker_start(uv_loop_t *loop, struct rpc_stream *served,
			    int (*work)(struct worker *w, void *arg, struct sw_error *err),
			    void (*on_end)(void *arg, const struct sw_error *err), void *arg)
{
	static const Pb__UpdatePart keepalive = PB__UPDATE_PART__INIT;
	struct worker *w = sw_new(struct worker);

	*w = (struct worker){{work_in_thread, worker_on_end}, loop, work, on_end, arg};
	w->thread.call.patience =
		(struct rpc_patience){SILENCE_MAX_MS, SW_EUNAVAIL, "the other node has stalled"};
	w->thread.call.keepalive = &keepalive.base;
	rpc_thread_start(&w->thread, loop, served);
	return w;
}
