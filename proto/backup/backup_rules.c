#include "proto/backup/backup_rules.h"

#include "base/buf.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"

/* ---- dates ---- */

int64_t backup_choose_date(int64_t source_ms, int64_t leader_ms, int64_t own_ms)
{
	int64_t earlier_ms = leader_ms < own_ms ? leader_ms : own_ms;
	int64_t later_ms = leader_ms < own_ms ? own_ms : leader_ms;

	if (source_ms < earlier_ms)
		return earlier_ms;
	return source_ms < later_ms ? source_ms : later_ms;
}

void backup_put_recorded_last(Pb__VolumeBackupsReply *r, const char *recorded_id, int64_t now_ms)
{
	size_t recorded = r->n_snapshots, last = 0;
	Pb__BackupSnapshot *moved;

	for (size_t i = 0; *recorded_id != 0 && i < r->n_snapshots; i++) {
		if (!sw_streq(r->snapshots[i]->host, r->origin))
			continue;
		if (sw_skip_prefix(r->snapshots[i]->id, recorded_id) != NULL)
			recorded = i;
		last = i;
	}
	if (recorded >= last || !backup_is_dated_ahead(r->snapshots[last], now_ms))
		return;
	moved = r->snapshots[recorded];
	for (size_t i = recorded; i < last; i++)
		r->snapshots[i] = r->snapshots[i + 1];
	r->snapshots[last] = moved;
}

bool backup_is_dated_ahead(const Pb__BackupSnapshot *s, int64_t now_ms)
{
	enum { USUAL_SKEW_MS = 60 * 1000 };

	return s->time_ms > now_ms + USUAL_SKEW_MS;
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

bool backup_origin_descends_from(const char *origin, const char *ancestor)
{
	const char *rest = sw_skip_prefix(origin, ancestor);

	return rest != NULL && (*rest == 0 || *rest == '-');
}

/* Whether both go back to the same cluster. */
static bool are_related(const char *a, const char *b)
{
	sw_autofree char *root = sw_strndup(a, strcspn(a, "-"));

	return backup_origin_descends_from(b, root);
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
		if (backup_origin_descends_from(r->origin, host) &&
		    (ancestor == NULL || backup_origin_descends_from(host, ancestor)))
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
		       "--snapshot (swarmctl %s backups %s)",
		       r->target, wish->volume, sw_buf_str(&list), list.overflow ? ", …" : "",
		       wish->is_project ? "stack" : "volume", wish->volume);
}

int backup_pick(const Pb__VolumeBackupsReply *r, const struct backup_wish *wish,
		const Pb__BackupSnapshot **ret, struct sw_error *err)
{
	const char *origin = wish->origin;
	const Pb__BackupSnapshot *last_made = NULL, *last_dated = NULL;
	bool is_limited = false;
	size_t n_fitting = 0;

	/* The time is left out of this, or an early one would select whoever began first. */
	if (origin == NULL && wish->snapshot == NULL && !wish->takes_any_origin &&
	    r->n_snapshots > 0 && (origin = find_evident_origin(r)) == NULL)
		return fail_for_origins(r, wish, err);
	for (size_t i = 0; i < r->n_snapshots; i++) {
		const Pb__BackupSnapshot *s = r->snapshots[i];

		if ((origin != NULL && !sw_streq(s->host, origin)) ||
		    (wish->snapshot != NULL && sw_skip_prefix(s->id, wish->snapshot) == NULL))
			continue;
		if (s->time_ms > wish->until_ms) {
			is_limited = true;
			continue;
		}
		last_made = s;
		if (last_dated == NULL || s->time_ms >= last_dated->time_ms)
			last_dated = s;
		n_fitting++;
	}
	/* One that was made after the limit, with a clock that was behind, must not pass for older. */
	*ret = is_limited ? last_dated : last_made;
	if (n_fitting == 0)
		return sw_fail(err, SW_ENOTFOUND,
			       "%s has no %sbackup of %s (swarmctl %s backups %s)", r->target,
			       r->n_snapshots > 0 ? "such " : "", wish->volume,
			       wish->is_project ? "stack" : "volume", wish->volume);
	if (n_fitting > 1 && wish->snapshot != NULL)
		return sw_fail(err, SW_EINVAL,
			       "--snapshot %.64s: %zu backups have such an ID: give more of it",
			       wish->snapshot, n_fitting);
	return 0;
}
