/*
 * Shared by assigner.c, which handles sessions and tasks, and views.c, which builds network views
 * (what a node needs to know about a network).
 *
 * Each key of an ordered_map is a pair of IDs. The comments below describe each map as
 * "(first ID, second ID) -> value". If no value is shown, the map is used as a set.
 */
#pragma once

#include "base/list.h"
#include "base/ordered_map.h"
#include "manager/dispatch/assigner.h"

/* The parts of a view. ALL_ITEMS, with the ID 0, stands for all of a network's. */
enum item_kind { ENDPOINT, SERVICE, PEER, ALL_ITEMS };

/* The state that a session keeps for each network it uses, including what remains to be sent. */
struct session_network {
	uint64_t n_tasks;       /* how many of the agent's tasks use the network */
	uint64_t sent_version;  /* version of the last view that was sent */
	uint64_t acked_version; /* version of the last view that the node has applied */
	bool needs_full_view;   /* the whole view is to be sent */
	struct agent_session *session;
	struct view_log *log;
	struct sw_list link; /* among the log's readers */
	uint64_t position;   /* in the log; the changes before it have been sent */
};

/* Tracks what has been sent to one agent, and what remains to be sent. */
struct agent_session {
	struct assigner *owner;
	uint64_t node_id;
	/*
	 * The newest Raft index that the agent has seen. The session's first message is not sent
	 * until this manager's store has reached this index.
	 */
	uint64_t agent_raft_index;
	uint64_t views_version; /* as in the last message */
	bool needs_full_state;  /* the first message, with all assignments, is yet to be sent */
	/* Set when `on_wake` is called, and cleared once there are no more messages to send. */
	bool wake_is_pending;
	struct ordered_map dirty_tasks; /* (task, 0): tasks to be sent or removed */
	/*
	 * (task, 0) -> the task's revision ID. A task that has already ended is sent without its
	 * revision, so its entry holds a dummy value.
	 */
	struct ordered_map sent_tasks;
	struct ordered_map revision_refs;      /* (revision, 0) -> how many sent tasks use it */
	struct ordered_map dirty_registries;   /* (registry, 0): credentials to be sent */
	struct ordered_map dirty_duties;       /* (volume group, 0): to be sent or removed */
	struct ordered_map networks;           /* (network, 0) -> struct session_network */
	struct ordered_map networks_to_remove; /* (network, 0): networks to be removed */
	Pb__EntryView *sent_entry;             /* NULL if none has been sent */
	bool entry_is_dirty;
};

struct assigner {
	struct store *store;
	struct store_watcher watcher;
	struct ordered_map sessions; /* (node, 0) -> struct agent_session */
	struct ordered_map logs;     /* (network, 0) -> struct view_log */
	uint64_t logs_start;         /* the logs lack changes up to this Raft index */
	/*
	 * (network, task): the network's members. A task is a member if it has not ended and has an
	 * address or a published port on the network.
	 */
	struct ordered_map members;
	/* (network, service): services with a virtual IP or a published port */
	struct ordered_map services;
	struct ordered_map member_counts; /* (network, node) -> number of members on that node */
	struct ordered_map
		unhealthy_tasks; /* a set of (service, task); see task_is_left_unhealthy */
	struct ordered_map certificate_uses; /* (certificate, 0) -> number of rules that need it */
	struct ordered_map nodes_by_address; /* (hash of the address, node) */
	struct ordered_map packed_items[ALL_ITEMS + 1]; /* (network, item) -> see view_cache.c */
	/*
	 * Set once any service publishes an ingress port, or an overlay network spans two nodes. From
	 * then on, every node is sent the ingress network.
	 */
	bool ingress_enabled;
	/* Called when a node's session has something to send. */
	void (*on_wake)(void *arg, uint64_t node_id);
	void *arg;
};

/* assigner.c */
/** Calls `on_wake`, unless `wake_is_pending` is already set. */
void session_wake(struct agent_session *s);
void session_ref_network(struct agent_session *s, uint64_t network_id);
void session_unref_network(struct agent_session *s, uint64_t network_id);
/** Whether a node needs the task's networks: true if the task is assigned and has not ended. */
bool task_uses_networks(const Pb__Task *t);
void append_id(uint64_t **ids, size_t *n, uint64_t id);

/* views.c */
/** Rebuilds `members`, `services` and `member_counts` from the store. */
void views_rebuild_from_store(struct assigner *a);
void views_fini(struct assigner *a);
void views_on_task_changed(struct assigner *a, const Pb__Task *old, const Pb__Task *updated);
void views_on_service_changed(struct assigner *a, const Pb__Service *old,
			      const Pb__Service *updated);
/** Returns a name such as "shop-web-1", or "" without Compose's rules. The caller frees it. */
char *views_name_first_container(const Pb__Service *s);
void views_on_node_changed(struct assigner *a, const Pb__Node *old, const Pb__Node *updated);
void views_on_site_changed(struct assigner *a, uint64_t id, const Pb__HttpSite *old,
			   const Pb__HttpSite *updated);
bool task_is_starting(const Pb__Task *t);
/** Whether the task is up, or is left unhealthy while no task of its service is up. */
bool task_gets_connections(const struct store *store, const Pb__Task *t);
/** These two accept NULL. */
const char *node_address(const Pb__Node *n);
bool node_is_down(const Pb__Node *n);
bool node_is_superseded(const struct assigner *a, const Pb__Node *n);
/** Returns NodePeer.agent_port. `n` may be NULL. */
uint32_t node_checked_agent_port(const Pb__Node *n);

/* view_log.c */
struct session_network *session_network_new(struct agent_session *s, uint64_t network_id);
/** Marks one item of a network as changed in every session that uses the network. */
void views_mark_dirty(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id);
/** Replaces the whole view by the changes after the Raft index `version`, if the log has them all. */
void session_network_resume(struct session_network *net, uint64_t version);
void session_network_mark_clean(struct session_network *net);
bool session_network_is_dirty(const struct session_network *net);
void session_network_free(struct session_network *net);
/** The set of (item_kind, ID) that the session has yet to be sent; empty if it needs them all. */
struct ordered_map session_network_changes(const struct session_network *net);
void views_on_network_changed(struct assigner *a, uint64_t id);
/** Frees the logs that no session reads, and resumes no view from before the current index. */
void views_restart_logs(struct assigner *a);

/* view_items.c */
/**
 * Appends the packed view of network `id` for the session's node, and marks `net` as clean. The view
 * contains only the changes, unless `needs_full_view` is set.
 */
void views_pack(struct agent_session *s, uint64_t id, struct session_network *net,
		struct sw_buf *out);
/** Appends a packed view with just this item. Returns false if it lists the item as removed. */
bool views_pack_item(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id,
		     struct sw_buf *out);

/* view_cache.c */
/** Like views_pack_item, but reuses the result. */
void view_cache_append(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id,
		       struct sw_buf *out);
void view_cache_forget(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id);

/* http_view.c */
/** Starts sending the HttpView to the session, if its node has anything to serve. */
void http_view_attach(struct agent_session *s);
void http_view_rebuild_from_store(struct assigner *a);
void http_view_on_change(struct assigner *a, const struct store_change *c);
/** Returns what the session has yet to be sent, or NULL. */
Pb__HttpView *http_view_build(struct agent_session *s);

/* entry_view.c */
void entry_view_on_change(struct assigner *a, const struct store_change *c);
/** Returns the view if the session has yet to be sent it, or NULL. */
Pb__EntryView *entry_view_build(struct agent_session *s);

/* duties.c */
void duties_attach(struct agent_session *s);
void duties_on_change(struct assigner *a, const struct store_change *c);
/** A task must not reach its node before the duty for its volumes, so each message has them all. */
void duties_flush(struct agent_session *s, Pb__Assignments *m);
