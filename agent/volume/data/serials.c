#include "agent/volume/data/serials.h"

#include "base/assert.h"
#include "proto/msg.h"

/* Numbers of different epochs come from different primaries, and can't be compared. */
static uint64_t serial_at(Pb__MirrorPosition *const *positions, size_t n, uint64_t lineage,
			  uint64_t epoch)
{
	for (size_t i = 0; i < n; i++)
		if (positions[i]->lineage == lineage && positions[i]->epoch == epoch)
			return positions[i]->serial;
	return 0;
}

static Pb__SentUpdate *find_sent(const Pb__CopyState *stamp, uint64_t node_id)
{
	for (size_t i = 0; i < stamp->n_sent; i++)
		if (stamp->sent[i]->node_id == node_id)
			return stamp->sent[i];
	return NULL;
}

uint64_t serials_last_sent(const Pb__CopyState *stamp, uint64_t node_id)
{
	const Pb__SentUpdate *sent = find_sent(stamp, node_id);

	return sent != NULL ? sent->serial : 0;
}

bool serials_is_ahead(const Pb__CopyState *stamp, uint64_t node_id,
		      Pb__MirrorPosition *const *positions, size_t n_positions)
{
	return serial_at(positions, n_positions, stamp->lineage, stamp->epoch) >
	       serials_last_sent(stamp, node_id);
}

uint64_t serials_find_mirror_ahead(const Pb__VolumeGroup *g, const Pb__CopyState *stamp)
{
	const Pb__GroupMirror *newest = NULL;

	for (size_t i = 0; i < g->n_mirrors; i++) {
		const Pb__GroupMirror *m = g->mirrors[i];

		if (m->is_dropped ||
		    !serials_is_ahead(stamp, m->node_id, m->positions, m->n_positions))
			continue;
		if (newest == NULL || m->instant_ms > newest->instant_ms)
			newest = m;
	}
	return newest != NULL ? newest->node_id : 0;
}

bool serials_has_advanced(const Pb__VolumeGroup *old, const Pb__GroupMirror *mirror)
{
	const Pb__GroupMirror *before = group_find_mirror(old, mirror->node_id);

	for (size_t i = 0; i < old->n_members; i++) {
		const Pb__GroupMember *m = old->members[i];
		uint64_t known = 0;

		if (before != NULL)
			known = serial_at(before->positions, before->n_positions, m->lineage,
					  m->epoch);
		if (serial_at(mirror->positions, mirror->n_positions, m->lineage, m->epoch) > known)
			return true;
	}
	return false;
}

bool serials_note_update(Pb__CopyState *stamp, uint64_t node_id, uint64_t digest, int64_t now_ms)
{
	Pb__SentUpdate *sent = find_sent(stamp, node_id);

	SW_ASSERT(node_id != 0);
	if (sent != NULL && sent->digest == digest)
		return false;
	if (sent == NULL) {
		sent = msg_new(&pb__sent_update__descriptor);
		sent->node_id = node_id;
		msg_add(&stamp->sent, &stamp->n_sent, sent);
	}
	sent->digest = digest;
	/*
	 * A plain count could repeat a number that a later snapshot of this disk has too. Following
	 * the clock avoids that, and the number still grows if the clock is set back.
	 */
	sent->serial = now_ms > (int64_t)sent->serial ? (uint64_t)now_ms : sent->serial + 1;
	return true;
}

void serials_add_position(const Pb__CopyState *state, Pb__MirrorPosition ***positions, size_t *n)
{
	Pb__MirrorPosition *position;

	if (state->instant_ms == 0 || state->serial == 0)
		return;
	position = msg_new(&pb__mirror_position__descriptor);
	position->lineage = state->lineage;
	position->epoch = state->epoch;
	position->serial = state->serial;
	msg_add(positions, n, position);
}
