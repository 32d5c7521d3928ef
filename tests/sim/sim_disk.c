#include "tests/sim/sim_disk.h"

#include "base/list.h"
#include "base/mem.h"
#include "manager/consensus/memlog.h"

#include <string.h>

struct op { /* a queued write of log entries or of a snapshot */
	struct sw_list link;
	uint64_t seq;         /* the sequence number that is passed to `done` */
	uint64_t first_index; /* the first entry to write; for a snapshot, the first to keep */
	struct consensus_entry **entries;
	size_t n_entries;
	/* snapshot metadata; meta.index is 0 for a log write */
	struct consensus_snapshot_meta meta;
	uint8_t *snapshot_data;
	size_t snapshot_size;
};

struct sim_disk {
	struct sim *sim;
	void (*done)(void *arg, uint64_t seq);
	void *arg;
	unsigned hang_percent, term_write_failure_percent;
	uint64_t n_crashes; /* used to ignore completions from before the last crash */
	uint64_t term, vote;
	struct memlog log;
	struct consensus_snapshot_meta snapshot_meta;
	uint8_t *snapshot_data;
	size_t snapshot_size;
	struct sw_list queue;
	bool busy, is_frozen;
};

struct completion { /* the timer event that ends the current write */
	struct sim_disk *disk;
	uint64_t n_crashes; /* the value of disk->n_crashes when the write began */
};

static void op_free(struct op *op)
{
	for (size_t i = 0; i < op->n_entries; i++)
		consensus_entry_unref(op->entries[i]);
	free(op->entries);
	free(op->snapshot_data);
	consensus_snapshot_meta_fini(&op->meta);
	free(op);
}

static void op_apply(struct sim_disk *d, struct op *op)
{
	if (op->meta.index == 0) {
		memlog_truncate_from(&d->log, op->first_index);
		for (size_t i = 0; i < op->n_entries; i++)
			memlog_append(&d->log, consensus_entry_ref(op->entries[i]));
		return;
	}
	consensus_snapshot_meta_copy(&d->snapshot_meta, &op->meta);
	free(d->snapshot_data);
	d->snapshot_data = take_ptr(&op->snapshot_data);
	d->snapshot_size = op->snapshot_size;
	if (op->first_index > 0)
		memlog_compact_below(&d->log, op->first_index);
	else
		memlog_reset(&d->log, d->snapshot_meta.index, d->snapshot_meta.term);
}

static void start_next_op(struct sim_disk *d);

/* If the simulation ends first, this is called with `should_run` false, only to free `arg`. */
static void op_on_complete(void *arg, bool should_run)
{
	struct completion *c = arg;
	struct sim_disk *d = c->disk;
	bool is_current = should_run && c->n_crashes == d->n_crashes;

	free(c);
	if (!is_current)
		return;
	d->busy = false;
	{
		struct op *op = sw_list_entry(sw_list_pop(&d->queue), struct op, link);
		uint64_t seq = op->seq;

		op_apply(d, op);
		op_free(op);
		start_next_op(d);
		d->done(d->arg, seq);
	}
}

static void start_next_op(struct sim_disk *d)
{
	struct completion *c;
	uint64_t delay_ms = sw_rand_range(&d->sim->rand, 1, 8);

	if (d->busy || d->is_frozen || sw_list_is_empty(&d->queue))
		return;
	if (sim_chance(d->sim, d->hang_percent))
		delay_ms = sw_rand_range(&d->sim->rand, 10, 8000);
	d->busy = true;
	c = sw_new(struct completion);
	*c = (struct completion){d, d->n_crashes};
	sim_schedule(d->sim, delay_ms, op_on_complete, c);
}

struct sim_disk *sim_disk_new(struct sim *s, void (*done)(void *arg, uint64_t seq), void *arg)
{
	struct sim_disk *d = sw_new(struct sim_disk);

	d->sim = s;
	d->done = done;
	d->arg = arg;
	d->log.first_index = 1;
	sw_list_init(&d->queue);
	return d;
}

void sim_disk_set_faults(struct sim_disk *d, unsigned hang_percent,
			 unsigned term_write_failure_percent)
{
	d->hang_percent = hang_percent;
	d->term_write_failure_percent = term_write_failure_percent;
}

void sim_disk_set_frozen(struct sim_disk *d, bool is_frozen)
{
	d->is_frozen = is_frozen;
	start_next_op(d);
}

struct sim_disk *sim_disk_clone(const struct sim_disk *d)
{
	struct sim_disk *copy = sim_disk_new(d->sim, d->done, d->arg);

	copy->term = d->term;
	copy->vote = d->vote;
	if (d->snapshot_meta.index > 0) {
		consensus_snapshot_meta_copy(&copy->snapshot_meta, &d->snapshot_meta);
		copy->snapshot_data = sw_memdup(d->snapshot_data, d->snapshot_size);
		copy->snapshot_size = d->snapshot_size;
	}
	copy->log.first_index = d->log.first_index;
	for (size_t i = 0; i < d->log.n_entries; i++)
		memlog_append(&copy->log,
			      consensus_entry_ref(memlog_get(&d->log, d->log.first_index + i)));
	return copy;
}

void sim_disk_crash(struct sim_disk *d)
{
	struct sw_list *l;
	bool op_survives = true;

	d->n_crashes++;
	d->busy = false;
	while ((l = sw_list_pop(&d->queue)) != NULL) {
		struct op *op = sw_list_entry(l, struct op, link);

		op_survives = op_survives && sim_chance(d->sim, 50);
		if (op_survives)
			op_apply(d, op);
		op_free(op);
	}
}

void sim_disk_free(struct sim_disk *d)
{
	sim_disk_crash(d);
	memlog_fini(&d->log);
	consensus_snapshot_meta_fini(&d->snapshot_meta);
	free(d->snapshot_data);
	free(d);
}

void sim_disk_load(const struct sim_disk *d, struct consensus_disk_state *ret,
		   const uint8_t **ret_snapshot, size_t *ret_size)
{
	*ret = (struct consensus_disk_state){
		.term = d->term, .vote = d->vote, .n_entries = d->log.n_entries};
	if (d->snapshot_meta.index > 0)
		consensus_snapshot_meta_copy(&ret->snapshot, &d->snapshot_meta);
	ret->first_index = d->log.first_index;
	ret->entries = sw_new_n(struct consensus_entry *, d->log.n_entries + 1);
	for (size_t i = 0; i < d->log.n_entries; i++)
		ret->entries[i] = consensus_entry_ref(memlog_get(&d->log, d->log.first_index + i));
	*ret_snapshot = d->snapshot_data;
	*ret_size = d->snapshot_size;
}

bool sim_disk_set_term(struct sim_disk *d, uint64_t term, uint64_t vote)
{
	if (d->is_frozen || sim_chance(d->sim, d->term_write_failure_percent))
		return false;
	d->term = term;
	d->vote = vote;
	return true;
}

void sim_disk_write(struct sim_disk *d, uint64_t seq, uint64_t first_index,
		    struct consensus_entry *const *entries, size_t n)
{
	struct op *op = sw_new(struct op);

	op->seq = seq;
	op->first_index = first_index;
	op->n_entries = n;
	op->entries = sw_new_n(struct consensus_entry *, n + 1);
	for (size_t i = 0; i < n; i++) /* copy the entries, as a real disk would */
		op->entries[i] = consensus_entry_new(entries[i]->term, entries[i]->type,
						     entries[i]->data, entries[i]->len);
	sw_list_append(&d->queue, &op->link);
	start_next_op(d);
}

void sim_disk_write_snapshot(struct sim_disk *d, uint64_t seq,
			     const struct consensus_snapshot_meta *m, uint64_t first_kept_index,
			     const uint8_t *p, size_t n)
{
	struct op *op = sw_new(struct op);

	op->seq = seq;
	op->first_index = first_kept_index;
	op->snapshot_data = sw_memdup(p, n);
	op->snapshot_size = n;
	consensus_snapshot_meta_copy(&op->meta, m);
	sw_list_append(&d->queue, &op->link);
	start_next_op(d);
}
