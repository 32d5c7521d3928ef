/**
 * Receives the contexts (source folders) of a build. The client first lists their entries, and then
 * sends the files that are missing from the file pool (this node's cache of files from earlier
 * builds). Everything that blocks, such as looking up entries or writing files, runs in jobs on
 * worker threads. The stream is paused when the jobs fall behind. The phases are:
 *
 *	ENTRIES → FINDING_MISSING → REQUESTING → FILES → `ready` is called
 */
#pragma once

#include "base/error.h"
#include "proto/local.pb-c.h"
#include "proto/rpc/rpc.h"
#include "runtime/builder/context.h"

struct receiver;

/**
 * Starts receiving `n_contexts` contexts from the stream. `ready` is called exactly once: with NULL
 * when all files have arrived, or with an error. The caller still owns the stream.
 */
struct receiver *receiver_new(uv_loop_t *loop, struct img_store *store, struct rpc_stream *s,
			      size_t n_contexts,
			      void (*ready)(void *arg, const struct sw_error *err), void *arg);
/** Stops all callbacks. If a job is running, `r` is freed when that job ends. */
void receiver_free(struct receiver *r);

int receive_entries(struct receiver *r, const Pb__BuildEntries *batch,
		    struct sw_error *err) SW_MUST_CHECK;
int receive_file(struct receiver *r, const Pb__BuildFile *f, struct sw_error *err) SW_MUST_CHECK;
/** Call this when the client has sent everything, even if writes are still in progress. */
void receiver_end_input(struct receiver *r);
/** Call this when the stream has room again. */
void receiver_on_writable(struct receiver *r);
/** Transfers ownership of the contexts to the caller. Call this after `ready`. */
void receiver_take_contexts(struct receiver *r, struct bld_context **ret);
