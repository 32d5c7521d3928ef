/* Converts `x-backup`, `x-standby` and `x-max-pause`, of a volume or of a bind mount. */
#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

enum { DEFAULT_STANDBY_EVERY_MS = 60000, KEEP_MAX = 100000 };

static Pb__BackupPolicy *convert_backup(struct converter *c, const struct yaml_node *backup,
					const struct compose_path *path)
{
	const struct yaml_node *keep = yaml_get(backup, "keep");
	const struct compose_path keep_path = {path, "keep", 0};
	Pb__BackupPolicy *p = msg_new(&pb__backup_policy__descriptor);
	struct sw_error err;
	struct sw_cron cron;

	msg_set_str(&p->target, yaml_get_text(backup, "to") ?: "");
	msg_set_str(&p->cron, yaml_get_text(backup, "cron") ?: "@daily");
	msg_set_str(&p->timezone, yaml_get_text(backup, "timezone") ?: "");
	if (sw_cron_parse(p->cron, &cron, &err) != 0)
		converter_report_error(c, yaml_get(backup, "cron"), path, "cron", "%s", err.msg);
	else if (sw_cron_next(&cron, NULL, 0) == INT64_MAX)
		converter_report_error(c, yaml_get(backup, "cron"), path, "cron",
				       "that time never comes");
	p->keep_last = (uint32_t)convert_uint(c, keep, "last", 0, KEEP_MAX, &keep_path);
	p->keep_hourly = (uint32_t)convert_uint(c, keep, "hourly", 0, KEEP_MAX, &keep_path);
	p->keep_daily = (uint32_t)convert_uint(c, keep, "daily", 0, KEEP_MAX, &keep_path);
	p->keep_weekly = (uint32_t)convert_uint(c, keep, "weekly", 0, KEEP_MAX, &keep_path);
	p->keep_monthly = (uint32_t)convert_uint(c, keep, "monthly", 0, KEEP_MAX, &keep_path);
	p->keep_yearly = (uint32_t)convert_uint(c, keep, "yearly", 0, KEEP_MAX, &keep_path);
	if (keep != NULL && !keep->had_errors &&
	    p->keep_last + p->keep_hourly + p->keep_daily + p->keep_weekly + p->keep_monthly +
			    p->keep_yearly ==
		    0)
		converter_report_error(c, keep, path, "keep",
				       "expected at least one backup to keep");
	return p;
}

static uint64_t convert_period(struct converter *c, const struct yaml_node *map, const char *key,
			       uint64_t fallback, const struct compose_path *path)
{
	const struct yaml_node *node = yaml_get(map, key);
	uint64_t ms = node != NULL ? convert_duration_ms(map, key) : fallback;

	if (node != NULL && ms == 0)
		converter_report_error(c, node, path, key, "expected a duration above 0");
	return ms;
}

static uint64_t convert_standby(struct converter *c, const struct yaml_node *standby,
				const struct compose_path *path)
{
	const char *promote = yaml_get_text(standby, "promote");

	if (promote != NULL && !sw_streq(promote, "manual"))
		converter_report_error(c, yaml_get(standby, "promote"), path, "promote",
				       "expected \"manual\": only a standby with \"sync: true\" "
				       "fails over by itself");
	if (yaml_get(standby, "size") != NULL)
		converter_report_error(c, yaml_get(standby, "size"), path, "size",
				       "only a standby with \"sync: true\" has a size");
	return convert_period(c, standby, "every", DEFAULT_STANDBY_EVERY_MS, path);
}

/* Returns the size. */
static uint64_t convert_sync_standby(struct converter *c, const struct yaml_node *standby,
				     const struct compose_path *path)
{
	const struct yaml_node *size = yaml_get(standby, "size"),
			       *every = yaml_get(standby, "every");
	uint64_t n_bytes = convert_byte_size(standby, "size");

	if (every != NULL)
		converter_report_error(
			c, every, path, "every",
			"a standby with \"sync: true\" gets each write at once: remove this key");
	if (!sw_streq(yaml_get_text(standby, "promote") ?: "auto", "auto"))
		converter_report_error(c, yaml_get(standby, "promote"), path, "promote",
				       "expected \"auto\": a standby with \"sync: true\" always "
				       "fails over by itself");
	if (size == NULL && !standby->had_errors)
		converter_report_error(c, standby, path, NULL,
				       "\"sync: true\" needs the space to set aside on both nodes, "
				       "as in \"size: 20G\"");
	if (size != NULL && (n_bytes < SYNC_SIZE_MIN || n_bytes > SYNC_SIZE_MAX))
		converter_report_error(c, size, path, "size", "expected %lluM to %lluG",
				       SYNC_SIZE_MIN >> 20, SYNC_SIZE_MAX >> 30);
	return n_bytes;
}

void convert_volume_policy(struct converter *c, const struct yaml_node *owner, const char *source,
			   const struct compose_path *path)
{
	const struct yaml_node *backup = yaml_get(owner, "x-backup"),
			       *standby = yaml_get(owner, "x-standby");
	sw_automsg Pb__VolumePolicy *p = NULL;

	if (backup == NULL && standby == NULL && yaml_get(owner, "x-max-pause") == NULL)
		return;
	if (*source == 0) {
		converter_report_error(
			c, owner, path, NULL,
			"only a named volume or a directory can have a backup or a standby");
		return;
	}
	p = msg_new(&pb__volume_policy__descriptor);
	msg_set_str(&p->source, source);
	if (backup != NULL)
		p->backup = convert_backup(c, backup, &(struct compose_path){path, "x-backup", 0});
	if (standby != NULL && convert_bool(standby, "sync"))
		p->sync_size = convert_sync_standby(c, standby,
						    &(struct compose_path){path, "x-standby", 0});
	else if (standby != NULL)
		p->standby_every_ms =
			convert_standby(c, standby, &(struct compose_path){path, "x-standby", 0});
	p->max_pause_ms = convert_period(c, owner, "x-max-pause", 0, path);
	for (size_t i = 0; i < c->spec->n_volume_policies; i++)
		if (sw_streq(c->spec->volume_policies[i]->source, source)) {
			if (!msg_equal(&c->spec->volume_policies[i]->base, &p->base))
				converter_report_error(
					c, owner, path, NULL,
					"x-backup, x-standby and x-max-pause are set differently "
					"elsewhere for the same data");
			return;
		}
	msg_add(&c->spec->volume_policies, &c->spec->n_volume_policies, take_ptr(&p));
}

static void convert_project_backup(struct converter *c, Pb__VolumePolicy *p)
{
	const struct compose_path path = {NULL, "x-swarm-backup", 0};
	const struct yaml_node *backup = yaml_get(c->root, path.key);

	if (backup == NULL)
		return;
	p->backup = convert_backup(c, backup, &path);
	const char *instant = yaml_get_text(backup, "instant") ?: "project";

	p->backup->instant_per_node = sw_streq(instant, "node");
	if (!p->backup->instant_per_node && !sw_streq(instant, "project"))
		converter_report_error(c, yaml_get(backup, "instant"), &path, "instant",
				       "expected project or node");
	const char *before = yaml_get_text(backup, "before");

	p->backup->before_deploy = before != NULL;
	if (before != NULL && !sw_streq(before, "deploy"))
		converter_report_error(c, yaml_get(backup, "before"), &path, "before",
				       "expected deploy");
	p->max_pause_ms = convert_period(c, backup, "max_pause", 0, &path);
}

static void convert_project_standby(struct converter *c, Pb__VolumePolicy *p)
{
	const struct compose_path path = {NULL, "x-swarm-standby", 0};
	const struct yaml_node *standby = yaml_get(c->root, path.key);

	if (standby == NULL)
		return;
	uint64_t max_pause_ms = convert_period(c, standby, "max_pause", p->max_pause_ms, &path);

	if (p->max_pause_ms != 0 && max_pause_ms != p->max_pause_ms)
		converter_report_error(c, yaml_get(standby, "max_pause"), &path, "max_pause",
				       "x-swarm-backup has another max_pause, and one limit holds "
				       "for both: keep one of them");
	p->max_pause_ms = max_pause_ms;
	p->standby_every_ms = convert_period(c, standby, "every", DEFAULT_STANDBY_EVERY_MS, &path);
}

void convert_default_policy(struct converter *c)
{
	sw_automsg Pb__VolumePolicy *p = msg_new(&pb__volume_policy__descriptor);

	p->is_default = true;
	convert_project_backup(c, p);
	convert_project_standby(c, p);
	if (p->backup != NULL || p->standby_every_ms != 0)
		msg_add(&c->spec->volume_policies, &c->spec->n_volume_policies, take_ptr(&p));
}
