#include "manager/control/backup/lasting_policies.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

static Pb__VolumePolicy *find_or_add_policy(Pb__StackSpec *spec, const char *source)
{
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		if (sw_streq(spec->volume_policies[i]->source, source))
			return spec->volume_policies[i];
	Pb__VolumePolicy *p = msg_new(&pb__volume_policy__descriptor);

	msg_set_str(&p->source, source);
	p->is_default = *source == 0;
	msg_add(&spec->volume_policies, &spec->n_volume_policies, p);
	return p;
}

/*
 * The earlier target may be gone by now. `of_project` is the earlier x-swarm-backup, or NULL, whose
 * `keep` the data would otherwise have had. Returns whether anything has changed.
 */
static bool keep_backups(Pb__VolumePolicy *earlier, const Pb__BackupPolicy *of_project,
			 const Pb__BackupPolicy *present)
{
	bool is_new = earlier->backup == NULL;

	if (is_new) {
		earlier->backup = msg_clone(&(of_project ?: present)->base);
		earlier->backup->instant_per_node = present->instant_per_node;
		earlier->backup->before_deploy = false; /* deploy_backup_keep_key sees to that */
	}
	Pb__BackupPolicy *b = earlier->backup;

	if (sw_streq(b->target, present->target) && sw_streq(b->cron, present->cron) &&
	    sw_streq(b->timezone, present->timezone))
		return is_new;
	msg_set_str(&b->target, present->target);
	msg_set_str(&b->cron, present->cron);
	msg_set_str(&b->timezone, present->timezone);
	return true;
}

static bool keep_standby(Pb__VolumePolicy *earlier, const Pb__VolumePolicy *present)
{
	bool differs = earlier->standby_every_ms != present->standby_every_ms ||
		       earlier->sync_size != present->sync_size;

	earlier->standby_every_ms = present->standby_every_ms;
	earlier->sync_size = present->sync_size;
	return differs;
}

static const Pb__Mount *find_mount(const Pb__ServiceSpec *spec, const char *source)
{
	for (size_t i = 0; i < spec->task->container->n_mounts; i++)
		if (sw_streq(spec->task->container->mounts[i]->source, source))
			return spec->task->container->mounts[i];
	return NULL;
}

/* A key covers all data of its service, so any of that will do if the volume had another name. */
static const char *find_stand_in(const struct sw_strmap *sources, const Pb__ServiceSpec *earlier,
				 const Pb__Mount *present)
{
	const char *found = NULL;

	for (size_t i = 0; i < earlier->task->container->n_mounts; i++) {
		const Pb__Mount *m = earlier->task->container->mounts[i];

		if (m->read_only || !ctl_source_can_have_policy(sources, m->source))
			continue;
		if (found == NULL || sw_streq(m->target, present->target))
			found = m->source;
	}
	return found;
}

/* Returns the source in `earlier` that is to have the policy, "" for the whole project, or NULL. */
static const char *find_source(const struct store *store, const Pb__StackSpec *earlier,
			       const struct sw_strmap *sources, const Pb__VolumePolicy *present)
{
	if (present->is_default)
		return "";
	if (sw_strmap_has(sources, present->source))
		return ctl_source_can_have_policy(sources, present->source) ? present->source
									    : NULL;
	for (size_t i = 0; i < earlier->n_services; i++) {
		const Pb__Service *s = (const Pb__Service *)store_find_by_name(
			store, PB__KIND__KIND_SERVICE, earlier->services[i]->name);
		const Pb__Mount *m = s != NULL ? find_mount(s->spec, present->source) : NULL;
		const char *source =
			m != NULL ? find_stand_in(sources, earlier->services[i], m) : NULL;

		if (source != NULL)
			return source;
	}
	return NULL;
}

static char **add_phrase(char **phrases, const char *what, const char *source)
{
	sw_autofree char *name =
		*source != 0 ? member_display_name(source) : sw_strdup("the project");
	sw_autofree char *phrase = sw_asprintf("%s of %s", what, name);

	return sw_strv_has(phrases, phrase) ? phrases : sw_strv_add(phrases, phrase);
}

static Pb__BackupPolicy *copy_backups_of_project(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		if (spec->volume_policies[i]->is_default &&
		    spec->volume_policies[i]->backup != NULL)
			return msg_clone_of(Pb__BackupPolicy, spec->volume_policies[i]->backup);
	return NULL;
}

char **policies_carry_back(const struct store *store, const Pb__Stack *present,
			   Pb__StackSpec *earlier)
{
	struct sw_strmap sources = ctl_index_sources(earlier);
	sw_automsg Pb__BackupPolicy *of_project = copy_backups_of_project(earlier);
	char **kept = NULL;

	for (size_t i = 0; i < present->n_volume_policies; i++) {
		const Pb__VolumePolicy *p = present->volume_policies[i];
		const char *source = find_source(store, earlier, &sources, p);

		if (source == NULL)
			continue;
		/* Other data would need a new disk, for which the nodes may have no room. */
		bool has_standby = p->standby_every_ms != 0 ||
				   (p->sync_size != 0 && sw_streq(source, p->source));

		if (p->backup == NULL && !has_standby)
			continue;
		Pb__VolumePolicy *policy = find_or_add_policy(earlier, source);

		policy->max_pause_ms = p->max_pause_ms ?: policy->max_pause_ms;
		if (p->backup != NULL && keep_backups(policy, of_project, p->backup))
			kept = add_phrase(kept, "backups", source);
		if (has_standby && keep_standby(policy, p))
			kept = add_phrase(kept, "standby", source);
	}
	sw_strmap_fini(&sources, free);
	return kept;
}
