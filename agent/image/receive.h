/**
 * Receives the contexts (source folders) of a build. The client first lists their entries, and then
 * sends the files that are missing from the file pool (this node's cache of files from earlier
 * builds). Everything that blocks, such as looking up entries or writing files, runs in jobs on
 * worker threads. The stream is paused when the jobs fall behind.
 *
 *	ENTRIES → FINDING_MISSING → REQUESTING → FILES → `ready` is called
 */
#pragma once

#include "base/error.h"
#include "proto/local.pb-c.h"
#include "proto/rpc/rpc.h"
#include "runtime/builder/context.h"

struct receive;

/**
 * Starts receiving `n_contexts` contexts from the stream. `ready` is called exactly once: with NULL
 * when all files have arrived, or with an error. The caller still owns the stream.
 */
struct receive *receive_new(uv_loop_t *loop, struct img_store *store, struct rpc_stream *s,
			    size_t n_contexts, void (*ready)(void *arg, const struct sw_error *err),
			    void *arg);
/** Stops all callbacks. If a job is running, `r` is freed when that job ends. */
void receive_free(struct receive *r);

int receive_entries(struct receive *r, const Pb__BuildEntries *batch,
		    struct sw_error *err) SW_MUST_CHECK;
int receive_file(struct receive *r, const Pb__BuildFile *f, struct sw_error *err) SW_MUST_CHECK;
/** Call this when the client has sent everything, even if writes are still in progress. */
void receive_finish(struct receive *r);
/** Call this when the stream has room again. */
void receive_writable(struct receive *r);
/** Transfers ownership of the contexts to the caller. Call this after `ready`. */
void receive_take_contexts(struct receive *r, struct bld_context **ret);
