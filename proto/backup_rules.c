#include "proto/backup_rules.h"

#include "base/assert.h"
#include "base/buf.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"

static char **add_owned(char **args, char *owned_arg)
{
	sw_autofree char *arg = owned_arg;

	return sw_strv_add(args, arg);
}

char **backup_forget_args(const Pb__BackupPolicy *p, const char *origin, char *const *keys)
{
	static const char *const periods[] = {"last",   "hourly",  "daily",
					      "weekly", "monthly", "yearly"};
	static const uint32_t defaults[] = {0, 0, 7, 4, 6, 0}, zeros[SW_COUNT(periods)] = {0};
	const uint32_t given[] = {p->keep_last,   p->keep_hourly,  p->keep_daily,
				  p->keep_weekly, p->keep_monthly, p->keep_yearly};
	const uint32_t *counts = memcmp(given, zeros, sizeof given) != 0 ? given : defaults;
	char **args = sw_strv_split("forget --quiet --group-by=host,paths", ' ');

	/* Without either filter, restic would go through everyone's snapshots. */
	SW_ASSERT(*origin != 0 && sw_strv_len(keys) > 0);
	args = add_owned(args, sw_asprintf("--host=%s", origin));
	for (; *keys != NULL; keys++)
		args = add_owned(args, sw_asprintf("--tag=scheduled,volume=%s", *keys));
	for (size_t i = 0; i < SW_COUNT(periods); i++)
		if (counts[i] != 0)
			args = add_owned(args, sw_asprintf("--keep-%s=%u", periods[i], counts[i]));
	/* "daily" keeps a day's last run, which would replace a good backup with a mistake's. */
	return counts == defaults ? sw_strv_add(args, "--keep-within=1d") : args;
}

/* ---- damage ---- */

/* A backup by hand is how an operator asks for the check that ends the alert. */
enum check_extent backup_check_due(bool is_scheduled, bool is_damaged, int64_t age_s)
{
	if (!is_scheduled)
		return is_damaged ? CHECK_EVERYTHING : CHECK_NOTHING;
	if (age_s < BACKUP_CHECK_PERIOD_S)
		return CHECK_NOTHING;
	return is_damaged ? CHECK_EVERYTHING : CHECK_ONE_PART;
}

const char *backup_damage_after(const char *damage, const Pb__GroupBackup *outcome)
{
	if (outcome->check == PB__REPOSITORY_CHECK__CHECK_FOUND_DAMAGE)
		return *outcome->warning != 0 ? outcome->warning : "restic check failed";
	return outcome->check == PB__REPOSITORY_CHECK__CHECK_ALL_PASSED ? "" : damage;
}

/* ---- origins ---- */

/* An origin is a cluster's ID, with "-" and a few random characters for each restore since. */
char *backup_origin_after_restore(const char *origin, uint64_t random)
{
	enum { SUFFIX_LEN = 5 };

	return sw_asprintf("%s-%s", origin, sw_id_format(random).text + SW_ID_LEN - SUFFIX_LEN);
}

static bool descends_from(const char *origin, const char *ancestor)
{
	const char *rest = sw_skip_prefix(origin, ancestor);

	return rest != NULL && (*rest == 0 || *rest == '-');
}

/* Whether both go back to the same cluster. */
static bool are_related(const char *a, const char *b)
{
	sw_autofree char *root = sw_strndup(a, strcspn(a, "-"));

	return descends_from(b, root);
}

/*
 * Returns the only origin that can be meant, or NULL. A restored cluster that has no backups of its
 * own yet carries on from its nearest ancestor, unless a relative has written later ones.
 */
static const char *find_evident_origin(const Pb__VolumeBackupsReply *r)
{
	const char *ancestor = NULL, *latest_relative = NULL;
	bool is_mixed = false;

	for (size_t i = 0; i < r->n_snapshots; i++) {
		const char *host = r->snapshots[i]->host;

		is_mixed |= !sw_streq(host, r->snapshots[0]->host);
		if (are_related(r->origin, host))
			latest_relative = host;
		if (descends_from(r->origin, host) &&
		    (ancestor == NULL || descends_from(host, ancestor)))
			ancestor = host;
	}
	if (!is_mixed)
		return r->snapshots[0]->host;
	if (ancestor == NULL || latest_relative == NULL || sw_streq(ancestor, r->origin))
		return NULL;
	return sw_streq(latest_relative, ancestor) ? ancestor : NULL;
}

static int fail_for_origins(const Pb__VolumeBackupsReply *r, const struct backup_wish *wish,
			    struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(240);
	sw_autostrv char **seen = NULL;

	for (size_t i = r->n_snapshots; i-- > 0 && !list.overflow;) {
		const char *host = r->snapshots[i]->host;

		if (sw_strv_has(seen, host))
			continue;
		seen = sw_strv_add(seen, host);
		sw_buf_addf(&list, "%s%s%s", list.len > 0 ? ", " : "", host,
			    sw_streq(host, r->origin) ? " (this cluster)" : "");
	}
	return sw_fail(err, SW_EPRECOND,
		       "%s has backups of %s from several clusters: %s%s. Choose with --origin or "
		       "--snapshot (swarmctl volume backups %s)",
		       r->target, wish->volume, sw_buf_str(&list), list.overflow ? ", …" : "",
		       wish->volume);
}

int backup_pick(const Pb__VolumeBackupsReply *r, const struct backup_wish *wish,
		const Pb__BackupSnapshot **ret, struct sw_error *err)
{
	const char *origin = wish->origin;
	size_t n_fitting = 0;

	/* The time is left out of this, or an early one would select whoever began first. */
	if (origin == NULL && wish->snapshot == NULL && r->n_snapshots > 0 &&
	    (origin = find_evident_origin(r)) == NULL)
		return fail_for_origins(r, wish, err);
	for (size_t i = 0; i < r->n_snapshots; i++) {
		const Pb__BackupSnapshot *s = r->snapshots[i];

		if (s->time_ms <= wish->until_ms && (origin == NULL || sw_streq(s->host, origin)) &&
		    (wish->snapshot == NULL || sw_skip_prefix(s->id, wish->snapshot) != NULL)) {
			*ret = s;
			n_fitting++;
		}
	}
	if (n_fitting == 0)
		return sw_fail(err, SW_ENOTFOUND,
			       "%s has no %sbackup of %s (swarmctl volume backups %s)", r->target,
			       r->n_snapshots > 0 ? "such " : "", wish->volume, wish->volume);
	if (n_fitting > 1 && wish->snapshot != NULL)
		return sw_fail(err, SW_EINVAL,
			       "--snapshot %.64s: %zu backups have such an ID: give more of it",
			       wish->snapshot, n_fitting);
	return 0;
}
