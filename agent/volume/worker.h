/**
 * A thread (proto/rpc/blocking.h) that does one long piece of work for a volume. It can wait for
 * programs, and send or receive an update. Every wait ends when it is canceled.
 */
#pragma once

#include "proto/rpc/blocking.h"
#include "proto/volume.pb-c.h"
#include "runtime/mirror/run.h"

struct worker;

/* ---- on the loop ---- */

/**
 * `served` is a call for the worker to answer, or NULL. The call ends with the work, and the work
 * with the call. `on_end` gets the work's error, with code 0 for success. The worker is freed after
 * it.
 */
struct worker *worker_start(uv_loop_t *loop, struct rpc_stream *served,
			    int (*work)(struct worker *w, void *arg, struct sw_error *err),
			    void (*on_end)(void *arg, const struct sw_error *err), void *arg);
void worker_cancel(struct worker *w);

/* ---- on the worker's thread ---- */

/** Returns SW_ECANCELED if the work is to stop. */
int worker_check(struct worker *w, struct sw_error *err) SW_MUST_CHECK;
/** For a worker that serves another method than Peer.VolumeUpdate. */
struct rpc_blocking *worker_get_call(struct worker *w);
/** Runs `fn` on the loop, and waits for it. */
void worker_run_on_loop(struct worker *w, void (*fn)(void *arg), void *arg);
/**
 * Waits until the descriptor is ready for `events`, or else returns SW_ETIMEOUT. The peer, if there
 * is one, is told meanwhile that this side is alive.
 */
int worker_wait(struct worker *w, int fd, short events, uint64_t timeout_ms,
		struct sw_error *err) SW_MUST_CHECK;
int worker_sleep(struct worker *w, uint64_t ms, struct sw_error *err) SW_MUST_CHECK;
/** Starts swarm-mirror, and waits for its result. `ret` may be NULL. */
int worker_run_mirror(struct worker *w, enum mirror_command command, const struct mirror_scan *scan,
		      uint64_t timeout_ms, struct mirror_summary *ret,
		      struct sw_error *err) SW_MUST_CHECK;

/** Calls Peer.VolumeUpdate on a node, in place of any earlier call. */
void worker_dial(struct worker *w, struct rpc_tls *const *tls, const char *address,
		 uint64_t node_id);
void worker_hang_up(struct worker *w);
/** The next three return SW_EUNAVAIL if the connection fails, or the error that the peer sent. */
int worker_send(struct worker *w, const Pb__UpdatePart *part, struct sw_error *err) SW_MUST_CHECK;
/** Frees *part, and replaces it with the next one that is not empty. */
int worker_receive(struct worker *w, Pb__UpdatePart **part, struct sw_error *err) SW_MUST_CHECK;
/** Like worker_receive, but returns SW_ETIMEOUT after that long, and the call goes on. */
int worker_receive_within(struct worker *w, uint64_t timeout_ms, Pb__UpdatePart **part,
			  struct sw_error *err) SW_MUST_CHECK;
/** Sends all that can be read from `fd` for the member, and then `is_last`, unless it is nothing. */
int worker_send_file(struct worker *w, uint32_t member, int fd, struct sw_error *err) SW_MUST_CHECK;

/** No single scan, update or run of restic may take longer. */
#define WORK_TIMEOUT_MS (48 * 3600 * 1000ULL)
enum { PART_MAX_BYTES = 128 << 10 };
