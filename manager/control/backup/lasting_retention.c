#include "manager/control/backup/lasting_retention.h"

#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/data/copies.h"
#include "manager/volumes/members.h"
#include "proto/backup/backup_retention.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <sys/param.h>

/* ---- two policies ---- */

static bool is_usual(const Pb__BackupPolicy *p)
{
	return (p->keep_last | p->keep_hourly | p->keep_daily | p->keep_weekly | p->keep_monthly |
		p->keep_yearly) == 0;
}

/* Every policy keeps the last backup, which is also that of the latest hour and year. */
static bool is_within_usual(const Pb__BackupPolicy *p)
{
	return MAX(p->keep_last, MAX(p->keep_hourly, p->keep_yearly)) <= 1 &&
	       p->keep_daily <= USUAL_KEEP_DAILY && p->keep_weekly <= USUAL_KEEP_WEEKLY &&
	       p->keep_monthly <= USUAL_KEEP_MONTHLY;
}

static uint32_t count_runs_in_a_day(const Pb__BackupPolicy *p)
{
	struct sw_cron cron;

	if (sw_cron_parse(p->cron, &cron, &(struct sw_error){0}) != 0)
		return 1;
	return (uint32_t)(__builtin_popcountll(cron.second) * __builtin_popcountll(cron.minute) *
			  __builtin_popcount(cron.hour));
}

/* No number says "all of the last day", which ends with the last run but one. A count comes closest. */
static Pb__BackupPolicy spell_out(const Pb__BackupPolicy *p)
{
	Pb__BackupPolicy numbers = *p;

	if (is_usual(p)) {
		numbers.keep_last = count_runs_in_a_day(p) + 1;
		numbers.keep_daily = USUAL_KEEP_DAILY;
		numbers.keep_weekly = USUAL_KEEP_WEEKLY;
		numbers.keep_monthly = USUAL_KEEP_MONTHLY;
	}
	return numbers;
}

static void raise_to(Pb__BackupPolicy *p, const Pb__BackupPolicy *other)
{
	const Pb__BackupPolicy a = spell_out(p), b = spell_out(other);

	if ((is_usual(p) || is_usual(other)) && is_within_usual(p) && is_within_usual(other)) {
		p->keep_last = p->keep_hourly = p->keep_daily = 0;
		p->keep_weekly = p->keep_monthly = p->keep_yearly = 0;
		return;
	}
	p->keep_last = MAX(a.keep_last, b.keep_last);
	p->keep_hourly = MAX(a.keep_hourly, b.keep_hourly);
	p->keep_daily = MAX(a.keep_daily, b.keep_daily);
	p->keep_weekly = MAX(a.keep_weekly, b.keep_weekly);
	p->keep_monthly = MAX(a.keep_monthly, b.keep_monthly);
	p->keep_yearly = MAX(a.keep_yearly, b.keep_yearly);
}

/* ---- a stack's policies ---- */

/* Maps each source to its x-backup, and "" to the project's x-swarm-backup. It borrows the policies. */
static struct sw_strmap index_backups(Pb__VolumePolicy *const *policies, size_t n)
{
	struct sw_strmap backups = {0};

	for (size_t i = 0; i < n; i++)
		if (policies[i]->backup != NULL)
			sw_strmap_set(&backups, policies[i]->source, policies[i]->backup);
	return backups;
}

static const Pb__BackupPolicy *backup_of(const struct sw_strmap *backups, const char *source)
{
	return sw_strmap_get(backups, source) ?: sw_strmap_get(backups, "");
}

/* Volumes that stay together must have equal x-backup keys, so equal ones are raised together. */
static char *key_of(const Pb__BackupPolicy *p, bool is_projects)
{
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(&p->base, &packed);

	return is_projects ? sw_strdup("project") : sw_hex(packed, n, sw_alloc(2 * n + 1));
}

struct raising {
	struct sw_strmap earlier, present; /* from index_backups */
	struct sw_strmap raised;           /* key_of an earlier policy -> what it becomes; owned */
};

static void raise_for(struct raising *r, const char *source)
{
	const Pb__BackupPolicy *earlier = backup_of(&r->earlier, source);
	const Pb__BackupPolicy *present = backup_of(&r->present, source);

	if (earlier == NULL || present == NULL)
		return;
	sw_autofree char *key = key_of(earlier, earlier == sw_strmap_get(&r->earlier, ""));

	if (!sw_strmap_has(&r->raised, key))
		sw_strmap_set(&r->raised, key, msg_clone(&earlier->base));
	raise_to(sw_strmap_get(&r->raised, key), present);
}

static void free_policy(void *policy)
{
	msg_free(policy);
}

/* Returns the policy under which data goes on that no service mounts, or NULL. */
static Pb__BackupPolicy *find_last_backup_policy(const struct store_tx *tx, const char *name)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	sw_auto(gathering) struct gathering x = {0};

	if (g == NULL)
		return NULL;
	members_gather_group(tx, g, &x);
	return x.is_mounted ? NULL : group_policy(g)->backup;
}

/* After `down` or a rename, no stack speaks for the data that the earlier spec is going to mount. */
static void index_unmounted_data(const struct store_tx *tx, Pb__ServiceSpec *spec,
				 struct sw_strmap *backups)
{
	const Pb__ContainerSpec *container = spec->task != NULL ? spec->task->container : NULL;
	Pb__Service service = PB__SERVICE__INIT;

	service.spec = spec;
	for (size_t i = 0; container != NULL && i < container->n_mounts; i++) {
		sw_auto(ties) struct ties ties = ties_of_mount(&service, /* slot */ 1, i);
		Pb__BackupPolicy *last =
			ties.n > 0 ? find_last_backup_policy(tx, ties.items[0].name) : NULL;
		const char *source = container->mounts[i]->source;

		if (last != NULL && *source != 0)
			sw_strmap_set(backups, source, last);
	}
}

bool retention_carry_back(const struct store_tx *tx, Pb__StackSpec *earlier)
{
	const Pb__Stack *present = (const Pb__Stack *)store_find_by_name(
		store_tx_get_store(tx), PB__KIND__KIND_STACK, earlier->name);
	struct raising r = {index_backups(earlier->volume_policies, earlier->n_volume_policies)};
	bool has_changed = false;

	if (present != NULL)
		r.present = index_backups(present->volume_policies, present->n_volume_policies);
	for (size_t i = 0; i < earlier->n_services; i++)
		index_unmounted_data(tx, earlier->services[i], &r.present);
	for (size_t i = 0; i < r.earlier.n_entries; i++)
		raise_for(&r, r.earlier.entries[i].key);
	for (size_t i = 0; i < r.present.n_entries; i++)
		raise_for(&r, r.present.entries[i].key);
	for (size_t i = 0; i < earlier->n_volume_policies; i++) {
		Pb__VolumePolicy *p = earlier->volume_policies[i];
		sw_autofree char *key = p->backup != NULL ? key_of(p->backup, p->is_default) : NULL;
		const Pb__BackupPolicy *raised = key != NULL ? sw_strmap_get(&r.raised, key) : NULL;

		if (raised == NULL || msg_equal(&raised->base, &p->backup->base))
			continue;
		msg_free(&p->backup->base);
		p->backup = msg_clone_of(Pb__BackupPolicy, raised);
		has_changed = true;
	}
	sw_strmap_fini(&r.earlier, NULL);
	sw_strmap_fini(&r.present, NULL);
	sw_strmap_fini(&r.raised, free_policy);
	return has_changed;
}
