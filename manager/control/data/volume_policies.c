/* Checks and stores a stack's x-backup, x-standby and x-max-pause. */
#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/volumes/backup/pauses.h"
#include "proto/data/volume_group.h"
#include "proto/expand.h"
#include "proto/msg.h"

enum { STANDBY_EVERY_MIN_MS = 1000, STANDBY_EVERY_MAX_MS = 7 * 24 * 3600 * 1000 };

static int check_backup_policy(const struct control *c, const Pb__BackupPolicy *p,
			       struct sw_error *err)
{
	struct sw_cron cron;

	if (store_find_by_name(c->env.store, PB__KIND__KIND_BACKUP_TARGET, p->target) == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "there is no backup target %.100s (swarmctl backup-target create "
			       "%.100s REPOSITORY --password-file FILE)",
			       p->target, p->target);
	if (*p->timezone != 0 && !sw_streq(p->timezone, "UTC") &&
	    (c->env.find_time_zone == NULL ||
	     c->env.find_time_zone(c->env.arg, p->timezone) == NULL))
		return sw_fail(err, SW_EINVAL, "unknown time zone \"%.100s\"", p->timezone);
	return sw_cron_parse(p->cron, &cron, err);
}

static int check_mount(const Pb__ServiceSpec *s, const Pb__Mount *m, struct sw_error *err)
{
	if (s->mode == PB__SERVICE_MODE__GLOBAL || s->mode == PB__SERVICE_MODE__GLOBAL_JOB)
		return sw_fail(err, SW_EINVAL,
			       "the global service %s has different data there on each node",
			       s->name);
	if (m->cache)
		return sw_fail(err, SW_EINVAL, "it is marked as disposable or external");
	if (m->type == PB__MOUNT_TYPE__MOUNT_BIND && m->project == NULL)
		return sw_fail(err, SW_EINVAL,
			       "it is not a directory that Swarm creates for the stack, so other "
			       "programs may "
			       "use it: run \"swarmctl volume take-over\" first, or keep the data "
			       "in a named volume");
	if (m->n_driver_opts > 0 || (*m->driver != 0 && !sw_streq(m->driver, "local")))
		return sw_fail(err, SW_EINVAL, "it has a driver or driver options");
	if (strstr(m->source, ".Node") != NULL && mount_source_is_template(m))
		return sw_fail(err, SW_EINVAL, "its name differs from node to node");
	return 0;
}

/* The services of a stack's spec that mount one source. */
struct source_users {
	size_t n;
	const Pb__ServiceSpec *last;
	const Pb__ServiceSpec *unfit; /* the first whose mount can have no policy, or NULL */
	const Pb__Mount *unfit_mount;
};

static void add_user(struct sw_strmap *sources, const Pb__ServiceSpec *s, const Pb__Mount *m)
{
	struct source_users *users = sw_strmap_get(sources, m->source);

	if (users == NULL) {
		users = sw_new(struct source_users);
		sw_strmap_set(sources, m->source, users);
	}
	users->n += users->last != s;
	users->last = s;
	if (users->unfit == NULL && check_mount(s, m, NULL) != 0) {
		users->unfit = s;
		users->unfit_mount = m;
	}
}

struct sw_strmap ctl_index_sources(const Pb__StackSpec *spec)
{
	struct sw_strmap sources = {0};

	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->task->container->n_mounts; k++)
			add_user(&sources, spec->services[i],
				 spec->services[i]->task->container->mounts[k]);
	return sources;
}

static int check_users(const struct sw_strmap *sources, const Pb__VolumePolicy *p,
		       struct sw_error *err)
{
	const struct source_users *users = sw_strmap_get(sources, p->source);

	if (users == NULL)
		return 0;
	if (users->unfit != NULL)
		return check_mount(users->unfit, users->unfit_mount, err);
	const Pb__ServiceSpec *user = users->last;

	/* Replicas stay together if they share with another service, or if constraints may see to it. */
	if (users->n == 1 && user->mode == PB__SERVICE_MODE__REPLICATED && user->replicas > 1 &&
	    strstr(p->source, ".Task.Slot") == NULL &&
	    (user->task->placement == NULL || user->task->placement->n_constraints == 0))
		return sw_fail(
			err, SW_EINVAL,
			"the replicas of %s would have different data there on each node: give "
			"each a volume of its own, as in NAME-{{.Task.Slot}}. Compose's rules "
			"expand no such name, so under \"up\", define one service for each",
			user->name);
	return 0;
}

bool ctl_source_can_have_policy(const struct sw_strmap *sources, const char *source)
{
	struct sw_error ignored;

	return *source != 0 && sw_strmap_has(sources, source) &&
	       check_users(sources, &(Pb__VolumePolicy){.source = (char *)source}, &ignored) == 0;
}

static bool is_period_in_range(const Pb__VolumePolicy *p)
{
	return p->standby_every_ms == 0 || (p->standby_every_ms >= STANDBY_EVERY_MIN_MS &&
					    p->standby_every_ms <= STANDBY_EVERY_MAX_MS);
}

static int check_policy(const struct control *c, const struct sw_strmap *sources,
			const Pb__VolumePolicy *p, struct sw_error *err)
{
	if (p->max_pause_ms > PAUSE_MAX_MS)
		return sw_fail(err, SW_EINVAL, "x-max-pause: expected at most 10m");
	if (!is_period_in_range(p))
		return sw_fail(err, SW_EINVAL, "x-standby.every: expected 1s to 168h");
	if (p->sync_size != 0 && (p->sync_size < SYNC_SIZE_MIN || p->sync_size > SYNC_SIZE_MAX))
		return sw_fail(err, SW_EINVAL, "x-standby.size: expected %lluM to %lluG",
			       SYNC_SIZE_MIN >> 20, SYNC_SIZE_MAX >> 30);
	if (p->sync_size != 0 && p->standby_every_ms != 0)
		return sw_fail(err, SW_EINVAL, "x-standby: expected sync or every, but not both");
	if (p->backup != NULL && p->backup->before_deploy)
		return sw_fail(err, SW_EINVAL, "x-backup: only x-swarm-backup can have \"before\"");
	if (check_users(sources, p, err) != 0)
		return sw_wrap(err, "can't have a backup or a standby");
	return p->backup != NULL && check_backup_policy(c, p->backup, err) != 0
		       ? sw_wrap(err, "x-backup")
		       : 0;
}

static int check_default_policy(const struct control *c, const Pb__VolumePolicy *p,
				struct sw_error *err)
{
	const char *key = p->standby_every_ms != 0 ? "x-swarm-standby" : "x-swarm-backup";

	if ((p->backup == NULL && p->standby_every_ms == 0) || *p->source != 0 || p->sync_size != 0)
		return sw_fail(err, SW_EINVAL,
			       "%s: expected a backup or a periodic standby, and nothing else",
			       key);
	if (p->max_pause_ms > PAUSE_MAX_MS)
		return sw_fail(err, SW_EINVAL, "the project's max_pause: expected at most 10m");
	if (!is_period_in_range(p))
		return sw_fail(err, SW_EINVAL, "x-swarm-standby.every: expected 1s to 168h");
	if (p->backup != NULL && check_backup_policy(c, p->backup, err) != 0)
		return sw_wrap(err, "x-swarm-backup");
	return 0;
}

char *ctl_describe_scattered_data(const struct sw_strmap *sources, const Pb__ServiceSpec *s,
				  const Pb__Mount *m)
{
	struct sw_error why;

	if (m->read_only || m->cache || *m->source == 0 ||
	    (m->project == NULL && m->type != PB__MOUNT_TYPE__MOUNT_VOLUME) ||
	    check_users(sources, &(Pb__VolumePolicy){.source = m->source}, &why) == 0)
		return NULL;
	return sw_asprintf("can't cover %s of %s: %s", m->target, s->name, why.msg);
}

static int check_policies(const struct control *c, const Pb__StackSpec *spec,
			  const struct sw_strmap *sources, struct sw_error *err)
{
	for (size_t i = 0; i < spec->n_volume_policies; i++) {
		const char *source = spec->volume_policies[i]->source;
		sw_autofree char *name = member_display_name(source);

		if (spec->volume_policies[i]->is_default) {
			if (check_default_policy(c, spec->volume_policies[i], err) != 0)
				return err->code;
			continue;
		}
		if (check_policy(c, sources, spec->volume_policies[i], err) != 0)
			return sw_wrap(err, "%s %.200s", *source == '/' ? "directory" : "volume",
				       name);
	}
	return 0;
}

int ctl_check_volume_policies(const struct control *c, const Pb__StackSpec *spec,
			      struct sw_error *err)
{
	struct sw_strmap sources = ctl_index_sources(spec);
	int rc = check_policies(c, spec, &sources, err);

	sw_strmap_fini(&sources, free);
	return rc;
}

bool ctl_service_mounts(const Pb__ServiceSpec *s, const char *source)
{
	for (size_t i = 0; i < s->task->container->n_mounts; i++)
		if (sw_streq(s->task->container->mounts[i]->source, source))
			return true;
	return false;
}

static bool stack_mounts(const struct store_tx *tx, uint64_t stack_id, const char *source)
{
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     (s = store_next_stack_service(store_tx_get_store(tx), stack_id, &it)) != NULL;) {
		s = store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id);
		if (s != NULL && !s->removing && ctl_service_mounts(s->spec, source))
			return true;
	}
	return false;
}

static int compare_sources(const void *a, const void *b)
{
	return strcmp((*(Pb__VolumePolicy *const *)a)->source,
		      (*(Pb__VolumePolicy *const *)b)->source);
}

void ctl_put_volume_policies(const struct store_tx *tx, const Pb__StackSpec *spec, Pb__Stack *stack)
{
	struct sw_strmap sources = ctl_index_sources(spec);

	for (size_t i = stack->n_volume_policies; i-- > 0;) {
		Pb__VolumePolicy *p = stack->volume_policies[i];

		if (p->is_default || sw_strmap_has(&sources, p->source) ||
		    !stack_mounts(tx, stack->id, p->source)) {
			stack->volume_policies[i] =
				stack->volume_policies[--stack->n_volume_policies];
			msg_free(&p->base);
		}
	}
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		if (spec->volume_policies[i]->is_default ||
		    sw_strmap_has(&sources, spec->volume_policies[i]->source))
			msg_add(&stack->volume_policies, &stack->n_volume_policies,
				msg_clone(&spec->volume_policies[i]->base));
	if (stack->n_volume_policies > 0)
		qsort(stack->volume_policies, stack->n_volume_policies,
		      sizeof *stack->volume_policies, compare_sources);
	sw_strmap_fini(&sources, free);
}

bool ctl_same_volume_policies(const Pb__Stack *a, const Pb__Stack *b)
{
	for (size_t i = 0; i < a->n_volume_policies && i < b->n_volume_policies; i++)
		if (!msg_equal(&a->volume_policies[i]->base, &b->volume_policies[i]->base))
			return false;
	return a->n_volume_policies == b->n_volume_policies;
}
