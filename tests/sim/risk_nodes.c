/* Plays the nodes: starts and stops tasks, lets their programs write, and makes copies. */
#include "tests/sim/risk_sim.h"

#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/data/volume_group.h"
#include "proto/task_state.h"
#include "proto/volume_name.h"

#include <sys/param.h>

struct data *data_on(struct sim *s, uint64_t node_id, const char *name)
{
	sw_autofree char *key = sw_asprintf("%llu %s", (unsigned long long)node_id, name);

	if (!sw_strmap_has(&s->disks, key))
		sw_strmap_set(&s->disks, key, sw_new(struct data));
	return sw_strmap_get(&s->disks, key);
}

unsigned program_of(const Pb__TaskSpec *spec)
{
	return (unsigned)strtoul(spec->container->image + strlen("app"), NULL, 10);
}

static struct sight *add_sight(struct view *v, const char *path, const char *home)
{
	struct sight *sight = &v->sights[v->n++];

	assert_true(v->n <= VIEW_MAX);
	snprintf(sight->path, NAME_SIZE, "%s", path);
	sight->is_home = home != NULL && sw_streq(home, path);
	return sight;
}

static void make_anonymous(struct sight *sight, const Pb__Service *service,
			   const Pb__TaskSpec *spec)
{
	const struct volume_slot slot = {service->id, 1, spec->anonymous_volume_generation};
	sw_autofree char *name = slot_volume_name(&slot, sight->path);

	sight->is_anonymous = true;
	if (anonymous_policy_of(service->spec->labels, service->spec->n_labels) ==
	    ANONYMOUS_DISCARD)
		return;
	snprintf(sight->name, NAME_SIZE, "%s", name);
	sight->writes = true;
}

struct view view_of(const Pb__Service *service, const Pb__TaskSpec *spec)
{
	char buffer[NAME_SIZE];
	const char *home = image_volume(spec->container->image, buffer);
	struct view v = {.exists = true,
			 .name = strtoul(strrchr(service->spec->name, 's') + 1, NULL, 10)};
	bool has_home = false;

	v.user = (unsigned)strtoul(spec->container->user, NULL, 10);
	for (size_t i = 0; i < spec->container->n_mounts; i++) {
		const Pb__Mount *m = spec->container->mounts[i];
		struct sight *sight = add_sight(&v, m->target, home);

		has_home |= sight->is_home;
		snprintf(sight->name, NAME_SIZE, "%s", m->source);
		sight->is_cache = m->cache;
		sight->writes = *m->source != 0 && !m->read_only && !m->cache;
		if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source == 0)
			make_anonymous(sight, service, spec);
	}
	if (home != NULL && !has_home)
		make_anonymous(add_sight(&v, home, home), service, spec);
	return v;
}

static struct view view_of_task(const struct sim *s, const Pb__Task *t)
{
	const struct store *store = s->world->store;

	return view_of(store_service(store, t->service_id),
		       store_revision(store, t->revision_id)->task);
}

static bool is_running(const Pb__Task *t)
{
	return t->state == PB__TASK_STATE__TASK_RUNNING;
}

static bool is_mounted(const struct sim *s, const char *name)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = (const Pb__Task *)store_next(
					 s->world->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const struct view v = is_running(t) ? view_of_task(s, t) : (struct view){0};

		for (size_t i = 0; i < v.n; i++)
			if (sw_streq(v.sights[i].name, name) && v.sights[i].writes)
				return true;
	}
	return false;
}

static void finish_copies(struct sim *s, struct store_tx *tx, const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];
		bool is_copy = member_awaits_copy(m);

		if (m->is_established ||
		    (is_copy && (is_mounted(s, m->copy_from) || is_mounted(s, m->name))))
			continue;
		if (is_copy) {
			struct data *to = data_on(s, g->primary_id, m->name);

			to->last_write = data_on(s, g->primary_id, m->copy_from)->last_write;
			to->origin = to->last_write;
			to->owners = data_on(s, g->primary_id, m->copy_from)->owners;
			to->last_start = ++s->clock;
			to->first_write = to->first_write ?: s->clock;
		}
		Pb__VolumeGroup *edited = store_tx_edit(tx, PB__KIND__KIND_VOLUME_GROUP, g->id);

		edited->members[i]->is_established = true;
	}
}

static bool awaits_copy(const struct store_tx *tx, const struct view *v)
{
	for (size_t i = 0; i < v->n; i++) {
		const Pb__VolumeGroup *g = copies_find_group(tx, v->sights[i].name);
		const Pb__GroupMember *m =
			g != NULL ? group_find_member(g, v->sights[i].name) : NULL;

		if (m != NULL && member_awaits_copy(m))
			return true;
	}
	return false;
}

static void start_task(struct sim *s, struct store_tx *tx, const Pb__Task *old)
{
	sw_automsg Pb__TaskData *data = msg_new(&pb__task_data__descriptor);
	const struct view v = view_of_task(s, old);

	if (awaits_copy(tx, &v))
		return;
	for (size_t i = 0; i < v.n; i++) {
		const struct sight *sight = &v.sights[i];

		if (!sight->is_cache)
			data_on(s, old->node_id, sight->name)->last_start = ++s->clock;
		data->has_anonymous_volumes |= sight->is_anonymous;
		if (sight->is_anonymous && *sight->name != 0)
			msg_add_str(&data->anonymous_targets, &data->n_anonymous_targets,
				    sight->path);
	}
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, old->id);

	copies_record_status(tx, t, &(Pb__TaskStatus){.state = t->desired, .data = data});
	t->running_ms = s->world->now_ms;
	t->state = t->desired;
}

static bool play_nodes(struct sim *s)
{
	struct world *w = s->world;
	struct store_tx *tx = store_tx_new(w->store, w->now_ms += 10);
	struct store_iter tasks = {0}, groups = {0};
	const struct store_object *o;

	while ((o = store_next(w->store, PB__KIND__KIND_VOLUME_GROUP, &groups)) != NULL)
		finish_copies(s, tx, (const Pb__VolumeGroup *)o);
	while ((o = store_next(w->store, PB__KIND__KIND_TASK, &tasks)) != NULL) {
		const Pb__Task *t = (const Pb__Task *)o;

		if (t->node_id == 0 || t->state >= t->desired || task_has_ended(t))
			continue;
		if (t->desired == PB__TASK_STATE__TASK_RUNNING)
			start_task(s, tx, t);
		else
			((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->state =
				MIN(t->desired, PB__TASK_STATE__TASK_SHUTDOWN);
	}
	bool has_acted = !store_tx_is_empty(tx);

	if (has_acted)
		commit(w, tx);
	store_tx_free(tx);
	return has_acted;
}

static void write_to(struct data *d, unsigned user, uint64_t clock)
{
	d->owners |= 1U << user;
	d->first_write = d->first_write ?: clock;
	d->last_write = clock;
}

/* One name in four is never written to, like the volume of a feature that nobody uses. */
static void let_programs_write(struct sim *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = (const Pb__Task *)store_next(
					 s->world->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const struct view v = is_running(t) ? view_of_task(s, t) : (struct view){0};

		for (size_t i = 0; i < v.n; i++)
			if (v.sights[i].writes && sw_hash_str(v.sights[i].name) % 4 != 0)
				write_to(data_on(s, t->node_id, v.sights[i].name), v.user,
					 ++s->clock);
	}
}

void settle(struct sim *s)
{
	/* These nodes send no heartbeats. A new leader gives each of them time to report. */
	leader_begin_term(s->world->control.env.leader, (uint64_t)s->world->now_ms);
	/* An update goes on only once its new tasks have been watched for a moment. */
	for (int n_quiet = 0; n_quiet < 3;) {
		run_until_idle(s->world);
		n_quiet = play_nodes(s) ? 0 : n_quiet + 1;
	}
	let_programs_write(s);
}
