/*
 * Records which items of a network have changed. All sessions on the network share one log, and each
 * knows how far it has read, so a change costs the same however many nodes are to hear of it.
 */
#include "manager/dispatch/assigner_internal.h"

#include "base/mem.h"

#include <string.h>

enum {
	TRIM_MIN = 256, /* the log is trimmed when it has this many changes, and at each doubling */
	LAG_MAX = 1 << 16 /* a session that is further behind gets the whole view */
};

struct change {
	enum item_kind kind;
	uint64_t id;
};

struct view_log {
	uint64_t network_id;
	struct sw_list readers; /* struct session_network */
	struct change *changes;
	size_t n_changes, cap_changes, trim_at;
	uint64_t first; /* the position of changes[0] */
	bool readers_are_awake;
};

static uint64_t end_of(const struct view_log *log)
{
	return log->first + log->n_changes;
}

struct session_network *session_network_new(struct agent_session *s, uint64_t network_id)
{
	struct view_log *log = ordered_map_get(&s->owner->logs, ordered_map_id_key(network_id));
	struct session_network *net = sw_new(struct session_network);

	if (log == NULL) {
		log = sw_new(struct view_log);
		*log = (struct view_log){.network_id = network_id, .trim_at = TRIM_MIN};
		sw_list_init(&log->readers);
		ordered_map_set(&s->owner->logs, ordered_map_id_key(network_id), log);
	}
	*net = (struct session_network){.session = s, .log = log, .needs_full_view = true};
	sw_list_append(&log->readers, &net->link);
	return net;
}

void session_network_free(struct session_network *net)
{
	struct view_log *log = net->log;

	sw_list_remove(&net->link);
	if (sw_list_is_empty(&log->readers)) {
		ordered_map_remove(&net->session->owner->logs, ordered_map_id_key(log->network_id));
		free(log->changes);
		free(log);
	}
	free(net);
}

bool session_network_is_dirty(const struct session_network *net)
{
	return net->needs_full_view || net->position < end_of(net->log);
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
	uint64_t oldest = end_of(log);

	sw_list_each (l, &log->readers) {
		struct session_network *net = sw_list_entry(l, struct session_network, link);

		net->needs_full_view |= end_of(log) - net->position > LAG_MAX;
		if (!net->needs_full_view && net->position < oldest)
			oldest = net->position;
	}
	log->n_changes = end_of(log) - oldest;
	memmove(log->changes, log->changes + (oldest - log->first),
		log->n_changes * sizeof *log->changes);
	log->first = oldest;
	log->trim_at = 2 * log->n_changes + TRIM_MIN;
}

void views_mark_dirty(struct assigner *a, uint64_t network_id, enum item_kind kind, uint64_t id)
{
	struct view_log *log = ordered_map_get(&a->logs, ordered_map_id_key(network_id));

	view_cache_forget(a, network_id, kind, id);
	if (log == NULL)
		return;
	if (log->n_changes >= log->trim_at)
		trim(log);
	sw_grow(log->changes, log->cap_changes, log->n_changes + 1);
	log->changes[log->n_changes++] = (struct change){kind, id};
	if (log->readers_are_awake)
		return;
	log->readers_are_awake = true;
	sw_list_each (l, &log->readers)
		session_wake(sw_list_entry(l, struct session_network, link)->session);
}

void views_on_network_changed(struct assigner *a, uint64_t id)
{
	struct view_log *log = ordered_map_get(&a->logs, ordered_map_id_key(id));

	if (log == NULL)
		return;
	sw_list_each (l, &log->readers) {
		struct session_network *net = sw_list_entry(l, struct session_network, link);

		net->needs_full_view = true;
		session_wake(net->session);
	}
}
