/* A model of DRBD 8.4 in protocol C, with resource-and-stonith and no fence helper. */
#include "tests/sim/failover.h"

static bool is_current(const struct half *h)
{
	return h->drbd.content == PB__SYNC_CONTENT__CONTENT_CURRENT;
}

static bool can_reach(const struct half *a, const struct half *b)
{
	return w.tick >= a->node->link_until && w.tick >= b->node->link_until;
}

/* ---- breaks ---- */

static void break_connection(struct half *h)
{
	struct half *ends[] = {h, h->peer};

	if (h->peer == NULL)
		return;
	EACH (end, ends) {
		(*end)->peer = NULL;
		(*end)->resync_ticks = (*end)->compare_ticks = 0;
		(*end)->notice_ticks = 3 * SECOND + below(SECOND);
	}
}

static void notice_break(struct half *h, enum drbd_link link)
{
	h->drbd.is_held |= h->drbd.is_primary && h->drbd.is_in_sync;
	h->drbd.is_in_sync = h->drbd.is_comparing = h->drbd.peer_is_primary = false;
	h->drbd.link = link;
	h->notice_ticks = 0;
}

void drbd_disconnect(struct half *h)
{
	struct half *peer = h->peer;

	break_connection(h);
	notice_break(h, LINK_OFF);
	if (peer != NULL && can_reach(h, peer))
		notice_break(peer, LINK_WAITING);
}

void drbd_power_off(struct half *h)
{
	break_connection(h);
	h->has_holes |= h->is_unflushed;
	h->is_unflushed = false;
	h->is_refused |= h->drbd.is_primary && below(10) == 0;
	h->notice_ticks = 0;
	h->drbd = (struct drbd_state){0};
	memset(h->is_mounted, 0, sizeof h->is_mounted);
}

/* A standby's half looks whole when it is attached again. A primary's is lost for good. */
void drbd_fail_disk(struct half *h)
{
	if (h->drbd.content == PB__SYNC_CONTENT__CONTENT_NONE)
		return;
	h->drbd.content = PB__SYNC_CONTENT__CONTENT_NONE;
	h->drbd.has_failed = h->has_dropped_out = true;
	h->drbd.is_in_sync = false;
	h->resync_ticks = 0;
	if (h->peer != NULL) {
		h->peer->drbd.is_in_sync = false;
		h->peer->resync_ticks = 0;
	}
	if (!h->drbd.is_primary)
		return;
	h->is_whole = false;
	EACH (f, h->files) {
		check_write_off(f->version);
		*f = (struct file){0};
	}
}

/* ---- I/O ---- */

void drbd_go_alone(struct half *h)
{
	static unsigned n_branches;

	h->drbd.is_held = false;
	h->branch = ++n_branches;
}

bool drbd_can_write(const struct half *h)
{
	return h->drbd.is_primary && !h->drbd.is_held && h->notice_ticks == 0 &&
	       (is_current(h) || (h->peer != NULL && is_current(h->peer)));
}

struct file drbd_read(const struct half *h, int volume)
{
	return (h->drbd.has_failed && h->peer != NULL ? h->peer : h)->files[volume];
}

void drbd_write(struct half *h, int volume, struct file file)
{
	if (is_current(h))
		h->files[volume] = file;
	if (h->peer != NULL && is_current(h->peer))
		h->peer->files[volume] = file;
	h->drbd.written_kib += 4;
	h->is_unflushed = false;
	if (!h->drbd.is_in_sync)
		drbd_go_alone(is_current(h) || h->peer == NULL ? h : h->peer);
}

/* ---- connections ---- */

static void finish_resync(struct half *source, struct half *target)
{
	memcpy(target->files, source->files, sizeof target->files);
	target->branch = source->branch;
	target->is_whole = true;
	target->n_resyncs += target->drbd.content == PB__SYNC_CONTENT__CONTENT_PARTIAL;
	target->has_dropped_out = source->has_dropped_out = false;
	target->drbd.content = source->drbd.content = PB__SYNC_CONTENT__CONTENT_CURRENT;
	target->drbd.is_in_sync = source->drbd.is_in_sync = true;
	target->drbd.size = target->agreed_size = source->drbd.size;
}

static void shake_hands(struct half *source, struct half *target)
{
	trace("n%u meets n%u", (unsigned)source->node->id, (unsigned)target->node->id);
	if (!target->drbd.is_primary)
		check_resync(source, target);
	if (target->drbd.is_primary || target->is_refused || target->branch > source->branch ||
	    target->record->size < source->drbd.size) {
		source->drbd.link = target->drbd.link = LINK_OFF;
		return;
	}
	/* The kernel breaks this handshake off, and completes the held writes on one disk. */
	if (source->drbd.is_held && target->drbd.content == PB__SYNC_CONTENT__CONTENT_PAST) {
		drbd_go_alone(source);
		return;
	}
	source->peer = target;
	target->peer = source;
	source->drbd.link = target->drbd.link = LINK_CONNECTED;
	source->drbd.is_held = source->is_refused = false;
	target->drbd.peer_is_primary = source->drbd.is_primary;
	if (target->is_whole && target->branch == source->branch) {
		finish_resync(source, target);
		return;
	}
	for (int i = 0; i < N_VOLUMES; i++)
		check_destroy(i, &target->files[i].version);
	target->is_whole = false;
	target->is_unflushed = true;
	target->n_resyncs++;
	target->drbd.content = PB__SYNC_CONTENT__CONTENT_PARTIAL;
	target->resync_ticks = 1 + below(2 * SECOND);
}

static bool is_listening(const struct half *h)
{
	return h != NULL && h->drbd.link == LINK_WAITING &&
	       h->drbd.content != PB__SYNC_CONTENT__CONTENT_NONE;
}

void drbd_run(struct half *h)
{
	struct half *other;

	check_second_copy(h);
	if (h->compare_ticks > 0 && --h->compare_ticks == 0) {
		h->drbd.is_comparing = false;
		h->drbd.has_unequal_blocks = h->has_holes;
		h->drbd.read_kib += (uint32_t)(h->drbd.size / 1024);
	}
	if (h->peer != NULL && !can_reach(h, h->peer))
		break_connection(h);
	if (h->notice_ticks > 0 && --h->notice_ticks == 0)
		notice_break(h, LINK_WAITING);
	if (h->peer != NULL) {
		h->drbd.peer_is_primary = h->peer->drbd.is_primary;
		if (h->resync_ticks > 0 && --h->resync_ticks == 0)
			finish_resync(h->peer, h);
	}
	if (!is_listening(h) || !h->is_whole || below(3) != 0)
		return;
	other = halves_find(&w.nodes[h->peer_id - 1], h->plan.disk_id);
	if (is_listening(other) && other->peer_id == h->node->id && can_reach(h, other) &&
	    (h->drbd.is_primary || (!other->drbd.is_primary && h->branch >= other->branch)))
		shake_hands(h, other);
}
