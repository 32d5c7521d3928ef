/**
 * Does the work on a node's history file (history_db.h) for the event loop: one job at a time, on a
 * thread of its own. The agent has one keeper, which is never freed.
 */
#pragma once

#include "proto/history.pb-c.h"
#include "proto/rpc/rpc.h"

struct keeper;

struct keeper *keeper_new(uv_loop_t *loop, const char *state_dir);
/** A sample that can't be written, or finds too many others waiting, is dropped. */
void keeper_add_sample(struct keeper *k, int64_t time_ms, Pb__HistorySample *owned_sample);
/**
 * The mark is written with the next sample, or before the next answer. It waits while the disk is
 * full. Returns false if it was dropped, because too many are waiting.
 */
bool keeper_add_mark(struct keeper *k, Pb__KeptMark *owned_mark);
/** Deletes the history. */
void keeper_forget(struct keeper *k);
/** Answers a call of Peer.History. */
void keeper_answer(struct keeper *k, struct rpc_stream *s, const Pb__NodeHistoryRequest *request);
