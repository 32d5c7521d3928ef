/*
 * Transfers snapshots between Raft members. When libraft asks us to send a snapshot, the file is
 * sent in chunks, one at a time, and each chunk is resent until it is acknowledged. The receiver
 * assembles the chunks in memory, and libraft gets a single InstallSnapshot at the end.
 *
 * A guard is a numbered workaround for a flaw in libraft (see guards.c). This file contains the
 * guards S8 and S9.
 */
#include "base/mem.h"
#include "manager/consensus/core_internal.h"

#include <string.h>

enum {
	CHUNK_RETRY_MS = 400,
	CONFIRM_TIMEOUT_MS = 2000, /* how long the peer has to confirm a fully sent snapshot */
};

/*
 * Returns the record of libraft's last request to send a snapshot to this peer. If the peer has no
 * record, an empty one is added. Returns NULL if there is no room to add it.
 */
static struct snapshot_request *find_or_add_request(struct consensus_core *c, uint64_t peer_id)
{
	struct snapshot_request *free_slot = NULL;

	for (size_t i = 0; i < CONSENSUS_MAX_MEMBERS; i++) {
		if (c->snapshot_requests[i].peer_id == peer_id)
			return &c->snapshot_requests[i];
		/* The slots of removed members are reused. */
		if (c->snapshot_requests[i].peer_id == 0 ||
		    core_find_server(&c->raft.configuration, c->snapshot_requests[i].peer_id) ==
			    NULL)
			free_slot = &c->snapshot_requests[i];
	}
	if (free_slot != NULL)
		*free_slot = (struct snapshot_request){.peer_id = peer_id};
	return free_slot;
}

static void snapshot_transfer_free(struct consensus_core *c, struct transfer *t)
{
	c->io.snapshot_close(c->io.arg, t->snapshot);
	free(t);
}

/*
 * Returns the list link that points to the peer's transfer. If the peer has no transfer, the link
 * points to NULL.
 */
static struct transfer **find_transfer_link(struct consensus_core *c, uint64_t peer_id)
{
	struct transfer **link = &c->transfers;

	while (*link != NULL && (*link)->peer_id != peer_id)
		link = &(*link)->next;
	return link;
}

/*
 * Ends a transfer. The peer then has `timeout_ms` to confirm that it has the snapshot. After that,
 * the snapshot is considered lost.
 */
static void snapshot_transfer_stop(struct consensus_core *c, struct transfer **link,
				   uint64_t timeout_ms)
{
	struct transfer *t = *link;
	struct snapshot_request *req = find_or_add_request(c, t->peer_id);

	if (req != NULL)
		req->deadline_ms = c->now + timeout_ms;
	*link = t->next;
	snapshot_transfer_free(c, t);
}

void snapshot_transfer_stop_all(struct consensus_core *c)
{
	while (c->transfers != NULL)
		snapshot_transfer_stop(c, &c->transfers, 0);
	memset(c->snapshot_requests, 0, sizeof c->snapshot_requests);
}

/*
 * If a snapshot never reached the peer, returns that snapshot's log index. Otherwise, returns 0.
 * Each lost snapshot is reported only once.
 */
uint64_t snapshot_transfer_take_lost_snapshot_index(struct consensus_core *c, uint64_t peer_id)
{
	struct snapshot_request *req = find_or_add_request(c, peer_id);
	uint64_t index;

	if (req == NULL || req->index == 0 || c->now < req->deadline_ms ||
	    *find_transfer_link(c, peer_id) != NULL)
		return 0;
	index = req->index;
	req->index = 0;
	return index;
}

/*
 * Called when the peer is known to have all entries up to `index`. The snapshot request is complete
 * once `index` reaches the snapshot's index.
 */
void snapshot_transfer_on_match_index(struct consensus_core *c, uint64_t peer_id, uint64_t index)
{
	struct snapshot_request *req = find_or_add_request(c, peer_id);

	if (req != NULL && index >= req->index)
		req->index = 0;
}

static void snapshot_transfer_send_chunk(struct consensus_core *c, struct transfer *t)
{
	size_t chunk_len = t->size - t->offset < c->options.chunk_bytes
				   ? (size_t)(t->size - t->offset)
				   : c->options.chunk_bytes;
	struct consensus_frame f = {.type = CONSENSUS_FRAME_SNAPSHOT,
				    .term = raft_current_term(&c->raft)};
	sw_autofree uint8_t *chunk = sw_alloc(chunk_len + 1);

	t->last_sent_ms = c->now;
	if (c->snapshot.index != t->index)
		return; /* a newer snapshot exists; snapshot_transfer_tick will end this transfer */
	if (chunk_len > 0 &&
	    c->io.snapshot_read(c->io.arg, t->snapshot, t->offset, chunk, chunk_len) != chunk_len)
		return;
	f.snapshot.index = t->index;
	f.snapshot.last_term = c->snapshot.term;
	f.snapshot.conf_index = c->snapshot.conf_index;
	f.snapshot.conf = c->snapshot.conf;
	f.snapshot.conf_len = (uint32_t)c->snapshot.conf_len;
	f.snapshot.total_bytes = t->size;
	f.snapshot.offset = t->offset;
	f.snapshot.data = chunk;
	f.snapshot.len = (uint32_t)chunk_len;
	core_send(c, t->peer_id, t->address, &f);
}

void snapshot_transfer_begin(struct consensus_core *c, uint64_t peer_id, const char *address,
			     uint64_t index)
{
	struct transfer **link = find_transfer_link(c, peer_id);
	struct snapshot_request *req = find_or_add_request(c, peer_id);
	struct transfer *t;

	if (req != NULL)
		*req = (struct snapshot_request){peer_id, index, c->now};
	/*
	 * S9: libraft repeats its request whenever the peer rejects a heartbeat during the
	 * transfer. The transfer must not start over.
	 */
	if (*link != NULL && guard_enabled(c, GUARD_NO_TRANSFER_RESTART))
		return;
	if (*link != NULL)
		snapshot_transfer_stop(c, link, 0);
	if (c->snapshot.index != index)
		return;
	t = sw_new(struct transfer);
	t->peer_id = peer_id;
	t->index = index;
	t->started_ms = t->first_sent_ms = c->now;
	strncpy(t->address, address, sizeof t->address - 1);
	t->snapshot = c->io.snapshot_open(c->io.arg, index, &t->size);
	if (t->snapshot == NULL) {
		free(t);
		return;
	}
	t->next = c->transfers;
	c->transfers = t;
	snapshot_transfer_send_chunk(c, t);
}

void snapshot_transfer_on_ack(struct consensus_core *c, uint64_t sender_id,
			      const struct consensus_frame *f)
{
	struct transfer **link = find_transfer_link(c, sender_id);
	struct transfer *t = *link;

	if (t == NULL || t->index != f->ack.index || f->term != raft_current_term(&c->raft))
		return;
	if (f->ack.received_bytes >= t->size) {
		snapshot_transfer_stop(c, link, CONFIRM_TIMEOUT_MS);
		return;
	}
	/*
	 * A late acknowledgment of an earlier chunk is ignored. But if the peer still reports an
	 * earlier offset after CHUNK_RETRY_MS, it must have restarted and lost its chunks, so we go
	 * back to that offset.
	 */
	if (f->ack.received_bytes < t->offset && c->now < t->first_sent_ms + CHUNK_RETRY_MS)
		return;
	if (f->ack.received_bytes == t->offset)
		return;
	t->offset = f->ack.received_bytes;
	t->first_sent_ms = c->now;
	snapshot_transfer_send_chunk(c, t);
}

void snapshot_transfer_tick(struct consensus_core *c)
{
	struct transfer **link = &c->transfers;

	while (*link != NULL) {
		struct transfer *t = *link;

		if (raft_state(&c->raft) != RAFT_LEADER || c->snapshot.index != t->index ||
		    core_find_server(&c->raft.configuration, t->peer_id) == NULL ||
		    c->now >= t->started_ms + c->options.snapshot_transfer_timeout_ms) {
			snapshot_transfer_stop(c, link, 0);
			continue;
		}
		if (c->now >= t->last_sent_ms + CHUNK_RETRY_MS)
			snapshot_transfer_send_chunk(c, t);
		link = &t->next;
	}
}

uint64_t snapshot_transfer_next_tick_ms(const struct consensus_core *c)
{
	uint64_t next_tick_ms = UINT64_MAX;

	for (const struct transfer *t = c->transfers; t != NULL; t = t->next)
		if (t->last_sent_ms + CHUNK_RETRY_MS < next_tick_ms)
			next_tick_ms = t->last_sent_ms + CHUNK_RETRY_MS;
	return next_tick_ms;
}

void incoming_snapshot_free(struct incoming_snapshot *incoming)
{
	if (incoming == NULL)
		return;
	consensus_snapshot_meta_fini(&incoming->meta);
	free(incoming->data);
	free(incoming);
}

static void incoming_snapshot_begin(struct consensus_core *c, uint64_t sender_id,
				    const struct consensus_frame *f)
{
	struct incoming_snapshot *incoming = sw_new(struct incoming_snapshot);

	incoming_snapshot_free(c->incoming);
	c->incoming = incoming;
	incoming->leader_id = sender_id;
	incoming->term = f->term;
	incoming->total_bytes = (size_t)f->snapshot.total_bytes;
	incoming->meta.index = f->snapshot.index;
	incoming->meta.term = f->snapshot.last_term;
	incoming->meta.conf_index = f->snapshot.conf_index;
	incoming->meta.conf = sw_memdup(f->snapshot.conf, f->snapshot.conf_len);
	incoming->meta.conf_len = f->snapshot.conf_len;
}

/* Passes the complete snapshot to libraft as an InstallSnapshot message. */
static void incoming_snapshot_deliver(struct consensus_core *c, uint64_t sender_id,
				      const char *address)
{
	struct incoming_snapshot *incoming = c->incoming;
	struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT};
	struct raft_event ev = {.time = c->now, .type = RAFT_RECEIVE};

	m.server_id = sender_id;
	m.server_address = address;
	m.install_snapshot.version = 0;
	m.install_snapshot.term = incoming->term;
	m.install_snapshot.last_index = incoming->meta.index;
	m.install_snapshot.last_term = incoming->meta.term;
	m.install_snapshot.conf_index = incoming->meta.conf_index;
	if (!core_decode_conf(incoming->meta.conf, incoming->meta.conf_len,
			      &m.install_snapshot.conf))
		return;
	m.install_snapshot.data.base = raft_malloc(1); /* a placeholder: libraft only frees it */
	m.install_snapshot.data.len = 1;
	ev.receive.message = &m;
	core_step(c, &ev);
	/*
	 * If libraft accepted the snapshot, we must free the message's configuration and data.
	 * Otherwise libraft has already freed them. An accepted snapshot is either being installed,
	 * or is on hold because the new term could not be written to disk (c->stalled).
	 */
	if (c->installing_snapshot ||
	    (c->stalled && (c->held_update.flags & (RAFT_UPDATE_SNAPSHOT)) != 0)) {
		raft_configuration_close(&m.install_snapshot.conf);
		raft_free(m.install_snapshot.data.base);
	}
	if (!c->installing_snapshot && c->incoming == incoming && !c->stalled) {
		incoming_snapshot_free(incoming); /* libraft did not need it */
		c->incoming = NULL;
	}
}

void incoming_snapshot_on_chunk(struct consensus_core *c, uint64_t sender_id, const char *address,
				const struct consensus_frame *f)
{
	struct consensus_frame ack = {.type = CONSENSUS_FRAME_SNAPSHOT_ACK, .term = f->term};
	struct incoming_snapshot *incoming = c->incoming;

	/*
	 * S8: incoming chunks are dropped while a received snapshot is being installed, or while
	 * our own snapshot is being committed to disk.
	 */
	if (c->installing_snapshot || c->committing_snapshot)
		return;
	if (f->snapshot.index <= c->commit_index) {
		/*
		 * We already have everything in this snapshot, so acknowledge all of it. The leader
		 * will learn that we have caught up when we answer its next heartbeat.
		 */
		ack.ack.index = f->snapshot.index;
		ack.ack.received_bytes = f->snapshot.total_bytes;
		core_send(c, sender_id, address, &ack);
		return;
	}
	if (incoming == NULL || incoming->leader_id != sender_id || incoming->term != f->term ||
	    incoming->meta.index != f->snapshot.index ||
	    incoming->total_bytes != f->snapshot.total_bytes) {
		incoming_snapshot_begin(c, sender_id, f);
		incoming = c->incoming;
	}
	if (f->snapshot.offset == incoming->len && f->snapshot.len > 0) {
		sw_grow(incoming->data, incoming->cap, incoming->len + f->snapshot.len);
		memcpy(incoming->data + incoming->len, f->snapshot.data, f->snapshot.len);
		incoming->len += f->snapshot.len;
	}
	ack.ack.index = f->snapshot.index;
	ack.ack.received_bytes = incoming->len;
	core_send(c, sender_id, address, &ack);
	if (incoming->len == incoming->total_bytes)
		incoming_snapshot_deliver(c, sender_id, address);
}
