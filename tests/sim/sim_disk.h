/**
 * A simulated disk for a consensus core: a queue whose operations complete later and may hang.
 * After a crash, any prefix of the unreported operations survives.
 */
#pragma once

#include "manager/consensus/core.h"
#include "tests/sim/sim_time.h"

struct sim_disk;

struct sim_disk *sim_disk_new(struct sim *s, void (*done)(void *arg, uint64_t seq), void *arg);
void sim_disk_free(struct sim_disk *d);
/**
 * Sets the chances, in percent, that an operation takes up to 8 s, and that term and vote can't be
 * written.
 */
void sim_disk_set_faults(struct sim_disk *d, unsigned hang, unsigned refuse);
void sim_disk_crash(struct sim_disk *d);
void sim_disk_load(const struct sim_disk *d, struct cons_disk_state *ret, const uint8_t **ret_snap,
		   size_t *ret_n);

bool sim_disk_set_term(struct sim_disk *d, uint64_t term, uint64_t vote);
void sim_disk_write(struct sim_disk *d, uint64_t seq, uint64_t from,
		    struct cons_entry *const *entries, size_t n);
/** Writes a snapshot, which is committed if keep_from > 0 and installed otherwise. */
void sim_disk_snapshot(struct sim_disk *d, uint64_t seq, const struct cons_meta *m,
		       uint64_t keep_from, const uint8_t *p, size_t n);
