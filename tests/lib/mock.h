/**
 * Scripted replacements for the layers that a manager is built on: the event loop, the clocks, RPC
 * and Raft. They print the calls that the manager makes. Everything else that they do is driven by
 * a test script, called a transcript (transcript.h). The functions that take `args` are transcript
 * commands; test_manager_transcripts.c documents their arguments.
 */
#pragma once

#include "base/buf.h"
#include "proto/rpc/rpc.h"

/* Mocks have the signatures of the functions that they replace, but ignore most arguments. */
#pragma GCC diagnostic ignored "-Wunused-parameter"

/* ---- provided by the test ---- */

/** Adds a line to the transcript. */
void mock_print(const char *format, ...) __attribute__((format(printf, 1, 2)));
/** Adds a line with the label and the message in text form. */
void mock_print_message(const char *label, const ProtobufCMessage *m);
/** Parses an error such as "SW_EUNAVAIL some message". An empty string means success. */
struct sw_error mock_parse_error(char *args);

/* ---- mock_loop.c ---- */

/** Resets the clocks and the random number generator. */
void mock_loop_reset(void);
/** Schedules `cb` to be called the next time the loop runs. */
void mock_loop_defer(void (*cb)(void *), void *arg);
/** Runs everything that is due now. */
void mock_loop_run_due_callbacks(void);
void mock_loop_advance_time(char *ms_text);
void mock_loop_refuse_connections(char *args);
/** Runs the oldest pending background job. Returns false if there is none. */
bool mock_loop_run_job(void);

/* ---- mock_rpc.c ---- */

/**
 * Starts an incoming call, which transcripts refer to by `label`. `request` is ignored for client
 * streams.
 */
void mock_rpc_call(const char *label, const char *method, const ProtobufCMessage *request);
void mock_rpc_set_caller(char *args);
void mock_rpc_call_from_text(char *args);
void mock_rpc_deliver_message(char *args);
void mock_rpc_half_close(char *args);
void mock_rpc_end_stream(char *args);
void mock_rpc_set_send_capacity(char *args);
void mock_rpc_set_deadline(char *args);
void mock_rpc_disconnect(char *args);
void mock_rpc_complete_handshake(char *args);
void mock_rpc_print_methods(char *args);

/* ---- mock_raft.c ---- */

/** The latest snapshot. A restarted manager loads it. */
extern struct sw_buf mock_raft_last_snapshot;

/** Applies an entry to the manager's state, as if Raft had committed it. */
void mock_raft_apply(const uint8_t *entry, size_t n);
/** Fails all pending proposals, barriers and membership changes. */
void mock_raft_fail_pending_requests(void);
void mock_raft_set_members(char *args);
void mock_raft_announce_leader(char *args);
void mock_raft_hold_requests(char *args);
void mock_raft_commit(char *args);
void mock_raft_take_snapshot(char *args);
void mock_raft_install_snapshot(char *args);
void mock_raft_send_frame(char *args);
void mock_raft_break_disk(char *args);
void mock_raft_report_fatal_error(char *args);
