/* The safety checks of failover_sim. The invariants are those of docs/protocols/failover.md. */
#include "tests/lib/msg_text.h"
#include "tests/sim/failover.h"

enum { VERSIONS_MAX = 20000, ERAS_MAX = 200 };

static struct {
	unsigned parent;
	bool is_written_off;
} versions[VERSIONS_MAX];
static unsigned latest[ERAS_MAX][N_VOLUMES];
static unsigned backup_era;
static bool backup_has_disk;

static bool includes(unsigned version, unsigned ancestor)
{
	while (version > ancestor)
		version = versions[version].parent;
	return version == ancestor;
}

/* ---- eras ---- */

static void begin_era(void)
{
	REQUIRE(++w.era < ERAS_MAX);
	trace("era %u", w.era);
}

static void trace_change(const struct store_change *c)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(65536);

	if (c->old != NULL)
		msg_text_append_diff((const void *)c->old, (const void *)c->new, &text);
	else
		msg_text_append((const void *)c->new, &text);
	trace("%s %u: %s", store_kinds[c->kind].descriptor->short_name, (unsigned)(c->id % 1000),
	      sw_buf_str(&text));
}

void check_change(void *arg, const struct store_change *c, uint64_t index)
{
	const Pb__VolumeGroup *old = (const void *)c->old, *g = (const void *)c->new;

	(void)arg, (void)index;
	if (w.is_tracing && c->new != NULL)
		trace_change(c);
	/* A merge must not cost a group its disk. */
	if (c->kind == PB__KIND__KIND_VOLUME_GROUP && old != NULL && g == NULL)
		REQUIRE(old->sync == NULL || w.may_need_operator);
	if (c->kind != PB__KIND__KIND_VOLUME_GROUP || old == NULL || g == NULL ||
	    g->n_members == 0 || old->n_members == 0)
		return;
	if (g->members[0]->epoch == old->members[0]->epoch) {
		if (w.is_promoting && group_sync(g)->pair != group_sync(old)->pair)
			begin_era(); /* the operator ends a doubt */
	} else if (group_operation(g)->is_takeover) {
		w.n_takeovers++;
	} else if (group_operation(g)->is_move) {
		w.n_moves++;
	} else {
		begin_era();
	}
}

void check_backup(void)
{
	backup_era = w.era;
	backup_has_disk = group_sync(stored_group())->is_made;
}

/* Managers can't wait for nodes that they know nothing of, or that an operator has bypassed. */
void check_restore(void)
{
	if (backup_era != w.era || !backup_has_disk)
		begin_era();
}

/* ---- writes ---- */

/* Invariants 1 and 3. DRBD goes on by itself if a disk fails, so that half must never be used. */
static void check_lone_write(const struct half *h)
{
	const Pb__VolumeGroup *g = stored_group();
	const Pb__SyncDisk *s = group_sync(g);
	uint64_t other_id = g->primary_id == h->node->id ? s->standby_id : g->primary_id;
	const struct half *other;

	if (s->id != h->plan.disk_id || s->state == PB__SYNC_STATE__SYNC_IN_DOUBT || other_id == 0)
		return;
	other = halves_find(&w.nodes[other_id - 1], s->id);
	if (!h->has_dropped_out && other != NULL && !other->has_dropped_out)
		REQUIRE(s->state == PB__SYNC_STATE__SYNC_ALONE && g->primary_id == h->node->id);
}

/* An era's writes form one line, which rules out both a lost write and a second writer. */
unsigned check_write(const struct task *t, const struct half *h, int volume, unsigned parent)
{
	unsigned *last = &latest[t->era][volume];

	if (h != NULL && !h->drbd.is_in_sync && t->era == w.era)
		check_lone_write(h);
	if (h == NULL &&
	    t->era == w.era) /* invariant 1, for a member that is not on the disk yet */
		REQUIRE(group_sync(stored_group_of(volume == 0 ? "a" : "b"))->state !=
			PB__SYNC_STATE__SYNC_BOTH);
	REQUIRE(*last == 0 || includes(parent, *last));
	REQUIRE(++w.n_writes < VERSIONS_MAX);
	versions[w.n_writes].parent = parent;
	return *last = w.n_writes;
}

/* Invariant 2. */
void check_promotion(const struct half *h)
{
	REQUIRE(h->is_whole && !h->has_holes);
	if (h->files[0].exists && h->node->era == w.era &&
	    group_sync(stored_group())->id == h->plan.disk_id)
		REQUIRE(includes(h->files[0].version, latest[w.era][0]));
}

/* Invariant 6. Power cuts alone must never make the halves differ. */
void check_second_copy(const struct half *h)
{
	const Pb__VolumeGroup *g = stored_group();

	if (!h->has_holes || h->drbd.content != PB__SYNC_CONTENT__CONTENT_CURRENT)
		return;
	REQUIRE(w.may_differ);
	REQUIRE(h->has_rotted || group_sync(g)->state != PB__SYNC_STATE__SYNC_BOTH);
}

/* ---- what is overwritten ---- */

/* Invariant 5. This comes before DRBD's own test for a split brain. */
void check_resync(const struct half *source, const struct half *target)
{
	REQUIRE(includes(source->files[0].version, target->files[0].version));
	REQUIRE(!target->record->differs);
}

void check_write_off(unsigned version)
{
	for (; version != 0; version = versions[version].parent)
		versions[version].is_written_off = true;
}

void check_destroy(int volume, unsigned *version)
{
	unsigned victim = *version;
	bool has_other_copy = victim == 0 || versions[victim].is_written_off;

	*version = 0;
	EACH (n, w.nodes) {
		has_other_copy = has_other_copy || includes(n->copies[volume].version, victim) ||
				 includes(n->copies[volume].mirror_version, victim);
		EACH (h, n->halves)
			has_other_copy =
				has_other_copy || includes(h->files[volume].version, victim);
	}
	REQUIRE(has_other_copy);
}
