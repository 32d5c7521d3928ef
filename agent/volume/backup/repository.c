#include "agent/volume/backup/repository.h"

#include "agent/volume/backup/recent_listings.h"
#include "agent/volume/backup/restic_complaint.h"
#include "agent/volume/internal.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/outside.h"
#include "base/str.h"
#include "proto/backup/backup_rules.h"
#include "proto/backup/backup_tags.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>

void restic_add_arg(char ***args, const char *format, ...)
{
	char text[4200];
	va_list ap;

	va_start(ap, format);
	vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	*args = sw_strv_add(*args, text);
}

char *repository_work_dir(const struct duties *d)
{
	return sw_asprintf("%s/restic", d->env.state_dir);
}

bool repository_await_retry(const struct restic *r, struct sw_retry *retry, struct sw_error *err)
{
	bool is_first_failure = !retry->has_failed;
	struct sw_rand rand;

	if (!sw_error_is_outage(err))
		return false;
	sw_rand_init(&rand, sw_rand_new_seed());
	retry->patience_ms = r->patience_ms;
	int64_t delay_ms = sw_retry_next_delay_ms(retry, sw_mono_ms(), 0, &rand);

	if (delay_ms < 0)
		return false;
	if (is_first_failure)
		sw_warn("waiting for the backup target", SW_ERR(err));
	if (worker_sleep(r->worker, (uint64_t)delay_ms, err) != 0) {
		err->code = SW_ECANCELED;
		return false;
	}
	if (r->stall_ms == 0 && r->meanwhile != NULL)
		r->meanwhile(r);
	return true;
}

/* restic repeats most requests itself, but older versions give up at once if their first one fails. */
int repository_run(const struct restic *r, char *const *args, uint64_t timeout_ms,
		   char **ret_output, struct sw_error *err)
{
	struct sw_retry retry = {0};

	while (restic_run(r, args, timeout_ms, ret_output, err) != 0)
		if (!repository_await_retry(r, &retry, err))
			return err->code;
	return 0;
}

/* ---- listing ---- */

void repository_add_filter(char ***filters, const char *member)
{
	sw_autofree char *key = member_key(member);
	sw_autofree char *filter = sw_asprintf("--tag=volume=%s", key);

	if (!sw_strv_has(*filters, filter))
		*filters = sw_strv_add(*filters, filter);
}

int repository_list(const struct restic *r, char *const *filters, uint64_t timeout_ms, json_t **ret,
		    struct sw_error *err)
{
	sw_autostrv char **args = sw_strv_split("snapshots --json --no-lock", ' ');
	sw_autofree char *output = NULL;
	int rc;

	for (; filters != NULL && *filters != NULL; filters++)
		args = sw_strv_add(args, *filters);
	rc = repository_run(r, args, timeout_ms, &output, err);
	if (rc == 0 && (*ret = json_loads(output, JSON_DECODE_ANY, NULL)) == NULL)
		return sw_fail(err, SW_EPRECOND, "restic's list of snapshots is not JSON");
	if (rc == 0)
		recent_listings_note(r->target->repository, *ret);
	return rc;
}

static void add_snapshot(struct backup_order *h, const json_t *json)
{
	const json_t *tags = json_object_get(json, "tags");
	Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);
	int64_t rank = 0;

	msg_set_str(&s->id, json_string_value(json_object_get(json, "id")) ?: "");
	msg_set_str(&s->host, json_string_value(json_object_get(json, "hostname")) ?: "");
	for (size_t i = 0; i < json_array_size(tags); i++)
		backup_tags_read(json_string_value(json_array_get(tags, i)) ?: "", s, &rank);
	backup_order_add(h, s, rank != 0 ? rank : s->time_ms);
}

int repository_read_history(const struct restic *r, char *const *filters, uint64_t timeout_ms,
			    struct backup_order *ret, struct sw_error *err)
{
	sw_autojson json_t *list = NULL;
	int rc = repository_list(r, filters, timeout_ms, &list, err);

	for (size_t i = 0; i < json_array_size(list); i++)
		add_snapshot(ret, json_array_get(list, i));
	backup_order_sort(ret);
	return rc;
}

/* ---- tidying ---- */

static int unlock(const struct restic *r, struct sw_error *err)
{
	return repository_run(r, RESTIC_ARGS("unlock", "--quiet"), RESTIC_CONTACT_MS, NULL, err);
}

int repository_unlock(const struct restic *r, struct sw_error *err)
{
	struct sw_error why;

	if (unlock(r, &why) == 0 || restic_could_not_delete(&why))
		return 0;
	*err = why;
	return why.code;
}

int repository_run_locking(const struct restic *r, char *const *args, char **ret_output,
			   struct sw_error *err)
{
	int rc = repository_run(r, args, WORK_TIMEOUT_MS, ret_output, err);

	if (rc != SW_ECONFLICT || unlock(r, &(struct sw_error){0}) != 0)
		return rc;
	return repository_run(r, args, WORK_TIMEOUT_MS, ret_output, err);
}

/* A key that may not even delete locks leaves one behind with each backup, so it never gets this one. */
static int run_with_sole_lock(const struct restic *r, char *const *args, struct sw_error *err)
{
	int rc = repository_run_locking(r, args, NULL, err);
	struct sw_error why;

	/* After a refusal, restic was stopped, and may have left its lock. */
	if (rc != SW_ECONFLICT && (rc == 0 || !restic_could_not_delete(err)))
		return rc;
	return unlock(r, &why) != 0 && restic_could_not_delete(&why) ? restic_fail_to_delete(err)
								     : rc;
}

/* An ID may be abbreviated. */
static int count_remaining(const struct restic *r, char *const *ids, size_t *ret,
			   struct sw_error *err)
{
	sw_autofree char *listed = NULL;

	if (repository_run(r, RESTIC_ARGS("list", "snapshots", "--quiet", "--no-lock"),
			   WORK_TIMEOUT_MS, &listed, err) != 0)
		return err->code;
	sw_autofree char *lines = sw_asprintf("\n%s", listed);

	*ret = 0;
	for (; *ids != NULL; ids++) {
		sw_autofree char *line = sw_asprintf("\n%s", *ids);

		*ret += strstr(lines, line) != NULL;
	}
	return 0;
}

/*
 * restic's own policies go by the dates alone, so it is given the IDs. Before 0.19, it may exit with 0
 * although it has removed nothing, so the result is read back.
 */
int repository_forget(const struct restic *r, char *const *ids, struct sw_error *err)
{
	enum { IDS_AT_ONCE = 1000 };
	size_t n_ids = sw_strv_len(ids), n_remaining = 0;

	for (size_t first = 0; first < n_ids; first += IDS_AT_ONCE) {
		sw_autostrv char **args = sw_strv_split("forget --quiet --", ' ');

		for (size_t i = first; i < n_ids && i < first + IDS_AT_ONCE; i++)
			args = sw_strv_add(args, ids[i]);
		if (run_with_sole_lock(r, args, err) != 0)
			return err->code;
	}
	if (n_ids > 0 && count_remaining(r, ids, &n_remaining, err) != 0)
		return err->code;
	if (n_remaining == 0)
		return 0;
	if (n_remaining == n_ids)
		return restic_fail_to_delete(err);
	return sw_fail(err, SW_EPRECOND, "%zu of %zu old snapshots are still in the target",
		       n_remaining, n_ids);
}

int repository_prune(const struct restic *r, bool may_repack, struct sw_error *err)
{
	return run_with_sole_lock(
		r, RESTIC_ARGS("prune", "--quiet", may_repack ? NULL : "--max-repack-size=0"), err);
}

int repository_note_deleting(int rc, const struct sw_error *err, Pb__GroupBackup *outcome)
{
	if (rc == 0)
		outcome->deleting = PB__DELETING__DELETING_WORKED;
	if (rc == 0 || !restic_could_not_delete(err))
		return rc;
	outcome->deleting = PB__DELETING__DELETING_REFUSED;
	return 0;
}

/* Where nothing can be deleted, nothing vanishes during the check either, so it needs no lock. */
static int check(const struct restic *r, char *extent, Pb__GroupBackup *outcome,
		 struct sw_error *err)
{
	int rc = run_with_sole_lock(r, RESTIC_ARGS("check", "--quiet", extent), err);

	if (rc == 0 || !restic_could_not_delete(err))
		return rc;
	outcome->deleting = PB__DELETING__DELETING_REFUSED;
	return repository_run(r, RESTIC_ARGS("check", "--quiet", "--no-lock", extent),
			      WORK_TIMEOUT_MS, NULL, err);
}

static int write_marker(const char *path, uint64_t n_checks, struct sw_error *err)
{
	sw_autofree char *text = sw_asprintf("%" PRIu64, n_checks);

	return sw_write_file_nosync(path, text, strlen(text), 0600, err);
}

/*
 * Reads back as much of the repository as is due, and then frees what no snapshot needs. A marker
 * file has the time of the last check, and counts the checks, so that each reads the next part.
 */
int repository_maintain(const struct restic *r, bool is_scheduled, bool is_damaged,
			Pb__GroupBackup *outcome, struct sw_error *err)
{
	sw_autofree char *marker =
		sw_asprintf("%s/checked-%s", r->work_dir,
			    sw_id_format(sw_hash_str(r->target->repository)).text);
	sw_autofree char *text = NULL, *option = NULL;
	enum check_extent extent;
	uint64_t n_checks = 0;
	struct stat st;
	int rc;

	if (stat(marker, &st) != 0) {
		st.st_mtime = sw_wall_ms() / 1000;
		(void)!write_marker(marker, 0, NULL);
	}
	extent = backup_check_due(is_scheduled, is_damaged, sw_wall_ms() / 1000 - st.st_mtime);
	if (extent == CHECK_NOTHING)
		return 0;
	if (sw_read_file(marker, 32, &text, NULL, NULL) == 0)
		(void)sw_parse_u64(text, UINT32_MAX, &n_checks);
	option = extent == CHECK_EVERYTHING ? sw_strdup("--read-data")
					    : sw_asprintf("--read-data-subset=%d/%d",
							  (int)(n_checks % BACKUP_CHECK_PARTS) + 1,
							  BACKUP_CHECK_PARTS);
	rc = check(r, option, outcome, err);
	if (rc == SW_ECORRUPT) {
		outcome->check = PB__REPOSITORY_CHECK__CHECK_FOUND_DAMAGE;
		/* Until the managers know, the same check stays due: the report may get lost. */
		if (is_damaged)
			(void)!write_marker(marker, n_checks, NULL);
	}
	if (rc != 0)
		return rc;
	outcome->check = extent == CHECK_EVERYTHING ? PB__REPOSITORY_CHECK__CHECK_ALL_PASSED
						    : PB__REPOSITORY_CHECK__CHECK_PART_PASSED;
	if (!is_scheduled)
		return 0;
	/* Pruning would only add files. That it succeeds proves nothing, as it may have had no work. */
	if (outcome->deleting != PB__DELETING__DELETING_REFUSED &&
	    (rc = repository_prune(r, /* may_repack */ true, err)) != 0)
		rc = repository_note_deleting(rc, err, outcome);
	return rc ?: write_marker(marker, n_checks + 1, err);
}
