/*
 * Records which items of a network have changed. All sessions on the network share one log, and each
 * knows how far it has read, so a change costs the same however many nodes are to hear of it.
 *
 * Every manager keeps the latest changes of every network, so that an agent that comes from another
 * manager need not be sent its views again. The ingress network's view lists all nodes, so sending it
 * to all the agents of a lost manager would take quadratic time.
 */
#include "manager/dispatch/assigner_internal.h"

#include "base/assert.h"
#include "base/mem.h"

#include <string.h>

enum {
	TRIM_MIN = 64, /* the log is trimmed when it has this many changes, and at each doubling */
	KEPT_CHANGES = 64, /* for agents that come from another manager */
	KEPT_INGRESS_CHANGES = 4096,
	LAG_MAX = 1 << 16 /* a session that is further behind gets the whole view */
};

struct change {
	enum item_kind kind;
	uint64_t id;
	uint64_t index; /* of the Raft entry */
};

struct view_log {
	uint64_t network_id;
	struct sw_list readers; /* struct session_network */
	struct change *changes;
	size_t n_changes, cap_changes, trim_at;
	uint64_t first; /* the position of changes[0] */
	uint64_t start; /* the log lacks changes up to this Raft index */
	bool readers_are_awake;
};

static uint64_t end_of(const struct view_log *log)
{
	return log->first + log->n_changes;
}

static struct view_log *get_or_add_log(struct assigner *a, uint64_t network_id)
{
	struct view_log *log = ordered_map_get(&a->logs, ordered_map_id_key(network_id));

	if (log == NULL) {
		log = sw_new(struct view_log);
		*log = (struct view_log){.network_id = network_id, .trim_at = TRIM_MIN};
		sw_list_init(&log->readers);
		ordered_map_set(&a->logs, ordered_map_id_key(network_id), log);
	}
	return log;
}

static void remove_log(struct assigner *a, struct view_log *log)
{
	SW_ASSERT(sw_list_is_empty(&log->readers));
	ordered_map_remove(&a->logs, ordered_map_id_key(log->network_id));
	free(log->changes);
	free(log);
}

/* Only such a network has a log while no session reads it. */
static bool is_resumable(const struct assigner *a, uint64_t network_id)
{
	return network_id == PB__NETWORK_ID__NETWORK_INGRESS ||
	       store_network(a->store, network_id) != NULL;
}

static void remove_log_if_unneeded(struct assigner *a, struct view_log *log)
{
	if (sw_list_is_empty(&log->readers) && !is_resumable(a, log->network_id))
		remove_log(a, log);
}

struct session_network *session_network_new(struct agent_session *s, uint64_t network_id)
{
	struct view_log *log = get_or_add_log(s->owner, network_id);
	struct session_network *net = sw_new(struct session_network);

	*net = (struct session_network){.session = s, .log = log, .needs_full_view = true};
	sw_list_append(&log->readers, &net->link);
	return net;
}

void session_network_free(struct session_network *net)
{
	sw_list_remove(&net->link);
	remove_log_if_unneeded(net->session->owner, net->log);
	free(net);
}

void session_network_resume(struct session_network *net, uint64_t version)
{
	const struct assigner *a = net->session->owner;
	const struct view_log *log = net->log;
	size_t n_known = log->n_changes;

	if (!is_resumable(a, log->network_id) || version < a->logs_start || version < log->start)
		return;
	while (n_known > 0 && log->changes[n_known - 1].index > version)
		n_known--;
	net->position = log->first + n_known;
	net->needs_full_view = false;
}

bool session_network_is_dirty(const struct session_network *net)
{
	/* A resumed view is sent even without changes, so that the agent acknowledges it. */
	return net->needs_full_view || net->sent_version == 0 || net->position < end_of(net->log);
}

void session_network_mark_clean(struct session_network *net)
{
	net->position = end_of(net->log);
	net->needs_full_view = net->log->readers_are_awake = false;
}

struct ordered_map session_network_changes(const struct session_network *net)
{
	const struct view_log *log = net->log;
	struct ordered_map changes = {0};

	for (size_t i = net->position - log->first; !net->needs_full_view && i < log->n_changes;
	     i++)
		ordered_map_set(&changes,
				ordered_map_pair_key(log->changes[i].kind, log->changes[i].id),
				net->session);
	return changes;
}

static void trim(struct view_log *log)
{
	size_t n_kept = log->network_id == PB__NETWORK_ID__NETWORK_INGRESS ? KEPT_INGRESS_CHANGES
									   : KEPT_CHANGES;
	uint64_t oldest = log->n_changes > n_kept ? end_of(log) - n_kept : log->first;

	sw_list_each (l, &log->readers) {
		struct session_network *net = sw_list_entry(l, struct session_network, link);

		net->needs_full_view |= end_of(log) - net->position > LAG_MAX;
		if (!net->needs_full_view && net->position < oldest)
			oldest = net->position;
	}
	if (oldest > log->first && log->changes[oldest - log->first - 1].index > log->start)
		log->start = log->changes[oldest - log->first - 1].index;
	log->n_changes = end_of(log) - oldest;
	memmove(log->changes, log->changes + (oldest - log->first),
		log->n_changes * sizeof *log->changes);
	log->first = oldest;
	log->trim_at = 2 * log->n_changes + TRIM_MIN;
}

/* No session reads the log while a Raft entry is being applied. */
static bool repeats_last_change(const struct view_log *log, struct change c)
{
	const struct change *last = log->n_changes > 0 ? &log->changes[log->n_changes - 1] : NULL;

	return last != NULL && last->kind == c.kind && last->id == c.id && last->index == c.index;
}

void views_mark_dirty(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id)
{
	struct view_log *log = ordered_map_get(&a->logs, ordered_map_id_key(network_id));
	const struct change change = {kind, id, store_applied_index(a->store)};

	view_cache_forget(a, network_id, kind, id);
	if (log == NULL && !is_resumable(a, network_id))
		return;
	if (log == NULL)
		log = get_or_add_log(a, network_id);
	if (repeats_last_change(log, change))
		return;
	if (log->n_changes >= log->trim_at)
		trim(log);
	sw_grow(log->changes, log->cap_changes, log->n_changes + 1);
	log->changes[log->n_changes++] = change;
	if (log->readers_are_awake)
		return;
	log->readers_are_awake = true;
	sw_list_each (l, &log->readers)
		session_wake(sw_list_entry(l, struct session_network, link)->session);
}

void views_on_network_changed(struct assigner *a, uint64_t id)
{
	struct view_log *log = get_or_add_log(a, id);

	log->start = store_applied_index(a->store);
	if (!is_resumable(a, id)) { /* it has been removed */
		remove_log_if_unneeded(a, log);
		return;
	}
	sw_list_each (l, &log->readers) {
		struct session_network *net = sw_list_entry(l, struct session_network, link);

		net->needs_full_view = true;
		session_wake(net->session);
	}
}

void views_restart_logs(struct assigner *a)
{
	struct ordered_map_iter it = ordered_map_begin(&a->logs);

	a->logs_start = store_applied_index(a->store);
	for (struct view_log *log; (log = ordered_map_next(&it)) != NULL;) {
		if (!sw_list_is_empty(&log->readers))
			continue;
		remove_log(a, log);
		it = ordered_map_seek(&a->logs, it.key);
	}
}
