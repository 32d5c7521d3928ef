/** What the files of the client share. Commands use client.h. */
#pragma once

#include "base/backoff.h"
#include "cli/client/client.h"
#include "cli/client/context.h"
#include "cli/tunnel/tunnels.h"

enum { CALL_TIMEOUT_MS = 30000 };

/** The reads of the client_read_all that is in progress. Otherwise it is all zeros. */
struct batch_of_reads {
	struct client_read *reads;
	size_t n_reads;
	size_t n_awaited; /* the first so many have their answers */
};
/** Starts the reads that have neither a stream nor an answer. */
void batch_start_reads(struct batch_of_reads *b, struct rpc_channel *channel);
/** Cancels the streams. Their reads can be started again. */
void batch_cancel_reads(struct batch_of_reads *b);
/**
 * Returns the paused stream of the read that has this very request, or NULL. The caller must set the
 * stream's callbacks before the loop runs again.
 */
struct rpc_stream *batch_take_stream(struct batch_of_reads *b, const ProtobufCMessage *request);

/** Tells the user when a remote cluster has fallen silent, and when it answers again. */
struct link_watch {
	uv_timer_t timer;
	uint64_t heard_ms; /* as in struct rpc_link */
	unsigned n_silent_ticks;
	bool is_lost; /* the user has been told so */
	/* The channel to a manager that is being tried, or NULL. */
	struct rpc_channel *candidate;
};
/** The watch runs whenever the client's loop does, and does not keep that alive. */
void link_watch_start(struct client *c);
/** Says now, rather than at the next tick, if a lost link is back. */
void link_watch_update(struct client *c);
/** Tells the watch of an answer that has come by no channel, as that to a login does. */
void link_watch_note_answer(struct client *c);
/** Whether the cluster is late to answer the watch's probe. */
bool link_watch_has_doubt(const struct client *c);
void link_watch_close(struct client *c);
/** Prints a line about a wait, and counts it for link_count_notices. */
void link_print_notice(const char *format, ...) __attribute__((format(printf, 1, 2)));

/** Tells the user which outside service a slow call waits for. */
struct awaited_notice {
	uv_timer_t timer;
	const ProtobufCMessage *request;
	const struct awaited_service *last_told;
};
/** Watches the call of c->method. The caller closes the timer after it. */
void awaited_notice_start(struct client *c, const ProtobufCMessage *request);

struct client {
	uv_loop_t loop;
	char *run_dir;
	struct context context; /* loaded only if `is_remote` is set */
	bool is_remote; /* a context is in use, so the managers are reached over TLS or ssh */
	char *context_name;
	struct tunnels tunnels;
	struct rpc_tls *tls;
	struct rpc_channel *manager_channel, *agent_channel;
	struct link_watch link;
	struct awaited_notice awaited;
	struct batch_of_reads batch;
	struct sw_error refusal; /* why a manager does not accept the context, if one has said so */
	bool has_waited_for_admission; /* a manager has refused the context for as long as we asked */
	uint32_t format; /* the cluster's format version when it was last read, or 0 */
	/* The call in progress. */
	enum cli_method method;
	struct rpc_channel *call_channel;
	struct rpc_stream *stream;
	const struct client_stream_ops *ops;
	void *arg;
	bool finished;    /* the call has ended */
	bool canceled;    /* client_cancel_call was called */
	bool interrupted; /* a signal has arrived */
	bool half_closed; /* we have finished sending */
	struct sw_error status;
	uv_timer_t tick_timer, slow_call_timer;
	bool warned_about_quorum; /* the user was warned that quorum is lost */
	char quorum_warning[512]; /* what the last manager that knows no leader has said, or "" */
	uv_signal_t sigint, sigterm;
};

/** The retry state of one call. It is all zeros until the first retry. */
struct retry {
	uint64_t deadline_ms; /* the monotonic time after which there are no more retries */
	struct sw_backoff backoff;
};

/**
 * Returns whether to repeat the failed call. If so, this function first waits for the backoff
 * delay. When a context is in use, it also reconnects, possibly to a different manager.
 */
bool client_prepare_retry(struct client *c, enum cli_method m, struct retry *retry,
			  struct sw_error *err);

/** If this host's agent knows why its manager does not answer, sets `err` and returns true. */
bool client_read_manager_fault(const struct client *c, struct sw_error *err);

/** Fails if the cluster's format is too old for a request to a manager. `request` may be NULL. */
int client_check_format(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			struct sw_error *err) SW_MUST_CHECK;
/** Remembers the format version in a reply, so that no call has to be made for it. */
void client_note_format(struct client *c, const Pb__ClusterReply *reply);

/** Makes one call, and runs the loop until it has ended. */
int client_run_call(struct client *c, struct rpc_channel *ch, enum cli_method m,
		    const ProtobufCMessage *request, const struct client_stream_ops *ops, void *arg,
		    struct sw_error *err);

/** An `on_message` callback. `arg` points to a NULL pointer, which gets a copy to be freed. */
void client_save_first_reply(const ProtobufCMessage *m, void *arg);

/** If a manager has said that the majority is lost, tells the user, once for each client. */
void client_warn_about_quorum(struct client *c);
