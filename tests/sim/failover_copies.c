/*
 * A model of the agent's work on ordinary copies, by the real plan.c. A mirror is updated in one
 * step here; volume_sim.c tests what can happen in between.
 */
#include "tests/sim/failover.h"

#include <stdio.h>

static struct kept *find_kept(struct copy *c, const char *name)
{
	EACH (k, c->kept)
		if (*name != 0 && sw_streq(k->name, name))
			return k;
	return NULL;
}

struct copy_facts copies_look(struct node *n, const Pb__GroupMember *m)
{
	struct copy *c = &n->copies[volume_of(m)];
	struct copy_facts f = c->facts;

	f.has_files = c->version != 0 || f.disk_id != 0;
	f.has_kept = find_kept(c, m->kept_name) != NULL;
	return f;
}

void copies_keep(struct node *n, int volume, unsigned version, uint64_t epoch)
{
	struct copy *c = &n->copies[volume];
	struct kept *k = &c->kept[c->n_kept % KEPT_MAX];

	if (version == 0)
		return;
	c->n_kept++;
	snprintf(k->name, sizeof k->name, "%c.kept-%u", 'a' + volume, (unsigned)epoch);
	k->version = version;
	check_write_off(version);
}

void copies_put_aside(struct node *n, int volume)
{
	struct copy *c = &n->copies[volume];

	node_release(n, volume);
	copies_keep(n, volume, c->version, c->facts.stamp_epoch);
	c->version = 0;
	c->facts = (struct copy_facts){.mirror = c->facts.mirror, .restored = c->facts.restored};
}

/* ---- settling ---- */

static void fill(struct copy *c, unsigned version)
{
	REQUIRE(!c->facts.has_data);
	c->facts.has_data = true;
	c->version = version;
}

static void take_step(struct node *n, const Pb__VolumeGroup *g, const Pb__GroupMember *m,
		      enum plan_step step)
{
	struct copy *c = &n->copies[volume_of(m)];
	struct copy_facts *f = &c->facts;
	struct kept *kept = find_kept(c, m->kept_name);

	trace("n%u: step %d for %s", (unsigned)n->id, step, m->name);
	REQUIRE(f->disk_id == 0 || step >= PLAN_KEEP_MIRROR); /* a mount point can't be renamed */
	if (step == PLAN_STAMP) {
		f->stamp_lineage = m->lineage;
		f->stamp_epoch = m->epoch;
	} else if (step == PLAN_CLEAR || step == PLAN_KEEP) {
		copies_put_aside(n, volume_of(m));
	} else if (step == PLAN_RETIRE) {
		f->mirror = (struct side_copy){true, f->stamp_lineage, f->stamp_epoch,
					       group_find_mirror(g, n->id)->handed_over_ms};
		c->mirror_version = c->version;
		c->version = 0;
		f->has_data = false;
	} else if (step == PLAN_CREATE) {
		fill(c, 0);
	} else if (step == PLAN_ADOPT_KEPT) {
		REQUIRE(kept != NULL);
		fill(c, kept->version);
		*kept = (struct kept){0};
	} else if (step == PLAN_ADOPT_RESTORED || step == PLAN_DELETE_RESTORED) {
		if (step == PLAN_ADOPT_RESTORED)
			fill(c, c->restored_version);
		f->restored = (struct side_copy){0};
	} else {
		if (step == PLAN_ADOPT_MIRROR)
			fill(c, c->mirror_version);
		else if (step == PLAN_KEEP_MIRROR)
			copies_keep(n, volume_of(m), c->mirror_version, f->mirror.epoch);
		check_destroy(volume_of(m), &c->mirror_version);
		f->mirror = (struct side_copy){0};
	}
}

/* Takes one step, so that a crash can come between any two. */
static void settle(struct node *n, struct duty *d)
{
	const Pb__VolumeGroup *g = d->current->group;

	d->report.is_settled = false;
	d->report.problem = "";
	for (size_t i = 0; i < g->n_members; i++) {
		struct copy_facts f = copies_look(n, g->members[i]);
		enum plan_step step = plan_next_step(g, g->members[i], n->id, &f);

		if (step == PLAN_DONE)
			continue;
		if (step == PLAN_NEWER)
			d->report.newer_epoch = plan_newest_epoch(g->members[i], &f);
		if (step == PLAN_NEWER || step == PLAN_MISSING)
			d->report.problem = "missing";
		else if (step != PLAN_AWAIT_DISK)
			take_step(n, g, g->members[i], step);
		return;
	}
	d->report.is_settled = true;
}

/* ---- the gate ---- */

bool copies_may_mount(struct node *n, int volume)
{
	uint64_t disk_id = n->copies[volume].facts.disk_id;
	const struct half *h = halves_find(n, disk_id);

	EACH (d, n->duties) {
		const Pb__VolumeGroup *g = d->current != NULL ? d->current->group : NULL;
		const Pb__GroupMember *m =
			g != NULL ? group_find_member(g, volume == 0 ? "a" : "b") : NULL;
		enum plan_access access;

		if (m == NULL)
			continue;
		access = plan_access(g, m, n->id);
		if (group_sync(g)->id != disk_id ||
		    (access != ACCESS_GRANTED &&
		     (access != ACCESS_IF_SETTLED || !d->report.is_settled)))
			return false;
	}
	return disk_id == 0 || (h != NULL && h->is_mounted[volume] && sync_plan_is_open(&h->plan));
}

/* ---- updates ---- */

static bool read_source(struct node *source, const Pb__VolumeGroup *g, unsigned *ret_versions)
{
	bool agrees = false;

	EACH (d, source->duties)
		agrees |= d->current != NULL && d->current->group->transition == g->transition &&
			  d->report.is_settled;
	for (size_t i = 0; i < g->n_members; i++) {
		int volume = volume_of(g->members[i]);
		const struct copy *c = &source->copies[volume];
		const struct half *h =
			c->facts.disk_id != 0 ? halves_find(source, c->facts.disk_id) : NULL;

		if ((h != NULL && (!h->is_mounted[volume] || !drbd_can_write(h))) ||
		    (g->state == PB__GROUP_STATE__GROUP_CLOSING && node_uses(source, volume)))
			return false;
		ret_versions[volume] = h != NULL ? drbd_read(h, volume).version : c->version;
	}
	return agrees && node_is_connected(source);
}

static bool update(struct node *n, const Pb__VolumeGroup *g, bool is_restore)
{
	uint64_t source_id = group_source_for(g, n->id);
	unsigned versions[N_VOLUMES] = {0};

	if (source_id == 0 || (!is_restore && !read_source(&w.nodes[source_id - 1], g, versions)))
		return false;
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];
		struct side_copy side = {true, m->lineage, m->epoch, sim.now_ms};
		struct copy *c = &n->copies[volume_of(m)];

		if (is_restore) {
			c->facts.restored = side;
			c->restored_version = w.backup[volume_of(m)];
		} else {
			check_destroy(volume_of(m), &c->mirror_version);
			c->facts.mirror = side;
			c->mirror_version = versions[volume_of(m)];
		}
	}
	return true;
}

static void work(struct node *n, struct duty *d)
{
	const Pb__VolumeGroup *g = d->current->group;
	const Pb__GroupBackup *b = group_backup(g);

	if (g->state == PB__GROUP_STATE__GROUP_UNPACKING) {
		d->report.step_is_done = d->current->target != NULL;
	} else if (group_target_id(g) == n->id) {
		if (!d->report.step_is_done)
			d->report.step_is_done =
				g->operation->uses_disk || update(n, g, group_is_restoring(g));
	} else if (d->report.is_settled && b->is_running && b->node_id == n->id &&
		   b->run != d->backup.run && update(n, g, /* is_restore */ false)) {
		for (int i = 0; i < N_VOLUMES; i++)
			w.backup[i] = n->copies[i].mirror_version;
		d->backup.run = b->run;
		d->backup.instant_ms = sim.now_ms;
	}
}

static void report(struct node *n, struct duty *d)
{
	const Pb__VolumeGroup *g = d->current->group;
	int64_t instants_ms[N_VOLUMES] = {0};

	for (size_t i = 0; i < g->n_members; i++) {
		struct side_copy mirror = copies_look(n, g->members[i]).mirror;

		instants_ms[i] = mirror.lineage == g->members[i]->lineage ? mirror.instant_ms : 0;
	}
	plan_describe_instant(g, n->id, instants_ms, &d->report);
	d->report.group_id = g->id;
	d->report.backup = &d->backup;
	node_report(n, &d->report, &d->report_hash, &d->report_tick);
}

void copies_run(struct node *n)
{
	EACH (d, n->duties) {
		if (d->current == NULL)
			continue;
		if (d->report.transition != d->current->group->transition) {
			pb__volume_report__init(&d->report);
			pb__group_backup__init(&d->backup);
			d->report.transition = d->current->group->transition;
		}
		settle(n, d);
		if (!node_is_connected(n) || !n->has_heard || below(2) == 0)
			continue;
		if (d->report.is_settled || group_is_restoring(d->current->group))
			work(n, d);
		if (d->report.is_settled || *d->report.problem != 0 || d->report.step_is_done)
			report(n, d);
	}
}
