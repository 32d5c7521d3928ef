/** Shared by dispatcher.c, to_agents.c and to_leader.c. */
#pragma once

#include "base/list.h"
#include "base/loop.h"
#include "base/rate.h"
#include "manager/dispatch/dispatcher.h"
#include "manager/dispatch/newcomers.h"

struct status_entry { /* the latest status that the agent has sent for a task */
	Pb__TaskStatus *status;
	bool sent; /* the status has been sent to the current leader */
};

struct session_stream {
	struct dispatcher *dispatcher;
	struct rpc_stream *stream;
	uint64_t node_id;
	uint64_t started_at_ms;     /* monotonic time */
	bool has_hello;             /* the agent's hello has arrived */
	bool must_send_settings;    /* see send_node_settings */
	bool must_send_roster;      /* see send_roster */
	bool heartbeat_pending;     /* the node's heartbeat has yet to be sent to the leader */
	bool heard_from_agent;      /* a message has arrived since the last report */
	bool must_resend_statuses;  /* resend the statuses after the agent's next message */
	bool in_report;             /* the node is included in the report that is in flight */
	bool has_unsent_data;       /* a task status or the description has not been sent */
	bool is_queued;             /* `send_link` is in `to_send` */
	struct sw_list send_link;   /* in `to_send` or `held_back` */
	struct sw_list report_link; /* in `to_report` */
	struct sw_rate report_rate; /* of the reports that did not wait for the heartbeat timer */
	Pb__NodeDescription *description;
	bool description_sent;
	struct ordered_map statuses;      /* task ID -> struct status_entry */
	struct sw_buf packed_assignments; /* not empty while they are being sent in parts */
	size_t packed_offset;
};

struct dispatcher {
	struct dispatcher_env env;
	struct assigner *assigner;   /* computes each agent's assignments */
	struct ordered_map sessions; /* node ID -> struct session_stream */
	struct newcomers newcomers;
	struct store_watcher watcher;
	struct sw_refcount refcount;
	struct sw_deferred flush;        /* sends the pending statuses and assignments */
	struct sw_timer heartbeat_timer; /* forwards heartbeats to the leader */
	bool is_reporting;               /* a report to the leader is in flight */
	uint64_t reported_at_ms;         /* when the last report was sent */
	uint64_t failing_since_ms; /* when reports began to fail, or 0 if the last one succeeded */
	bool heartbeats_are_due;   /* the next report includes them */
	/* Queues of sessions, so that the work for one session does not involve the others. */
	struct sw_list to_send;   /* they may have a message for their agent */
	struct sw_list held_back; /* their assignments wait for this manager to catch up */
	struct sw_list to_report; /* they have something for the leader */
	struct sw_rate sent_kib;  /* of assignments */
	uint64_t *manager_ids;    /* for the roster; NULL if they may have changed */
	size_t n_managers;
	Pb__StatusBatch *report_in_flight;
	void (*on_closed)(void *);
	void *on_closed_arg;
};

static inline struct session_stream *dispatcher_session(const struct dispatcher *d,
							uint64_t node_id)
{
	return ordered_map_get(&d->sessions, ordered_map_id_key(node_id));
}

static inline void dispatcher_schedule_flush(struct dispatcher *d)
{
	if (!d->refcount.closing)
		sw_deferred_schedule(&d->flush);
}

/* to_agents.c */
/** Queues the session for to_agents_flush. */
void to_agents_queue(struct session_stream *s);
/** Call this when the store may have caught up. */
void to_agents_retry_held_back(struct dispatcher *d);
/** Serves the queued sessions for a few milliseconds, and schedules a flush for the rest. */
void to_agents_flush(struct dispatcher *d);
void to_agents_wipe_assignments(struct session_stream *s);

/* to_leader.c */
/** Records that the session has unsent data, and queues it for the next report. */
void to_leader_queue(struct session_stream *s);
/** Sends a report, unless one is in flight or there is nothing to say. */
void to_leader_flush(struct dispatcher *d);
