/* The `backup-target` subcommands, and `volume backup`, `backups` and `restore`. */
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "cli/backup/credentials.h"
#include "cli/backup/project_calls.h"
#include "cli/backup/project_restore.h"
#include "cli/backup/restore_report.h"
#include "cli/cmd/volume_data.h"
#include "cli/names/offer.h"
#include "cli/output/human.h"
#include "cli/output/question.h"
#include "proto/backup/backup_rules.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

#include <stdio.h>

enum { FILE_MAX_BYTES = 32768 };

/* ---- targets ---- */

/* Reads the option's file, if it is given, without a byte order mark, CRs or space at its end. */
static int read_option_file(const struct cli *cli, const char *option, char **ret,
			    struct sw_error *err)
{
	const char *path = cli_option_value(cli, option);
	sw_autofree char *text = NULL;
	size_t n = 0, len = 0;

	if (path == NULL)
		return 0;
	if (sw_text_read_file(sw_streq(path, "-") ? "/dev/stdin" : path, FILE_MAX_BYTES, &text, &n,
			      err) != 0)
		return sw_wrap(err, "--%s", option);
	if (strlen(text) != n)
		return sw_fail(err, SW_EINVAL, "--%s: expected text in UTF-8", option);
	for (const char *p = text; *p != 0; p++)
		if (*p != '\r')
			text[len++] = *p;
	while (len > 0 && strchr(" \t\n", text[len - 1]) != NULL)
		len--;
	text[len] = 0;
	*ret = sw_strdup(text + strspn(text, " \t\n")); /* as restic reads a password */
	return 0;
}

static int read_credentials(const struct cli *cli, Pb__BackupTargetSpec *spec, struct sw_error *err)
{
	sw_autofree char *text = NULL;

	if (read_option_file(cli, "credentials", &text, err) != 0)
		return err->code;
	if (text != NULL && credentials_parse(text, spec, err) != 0)
		return sw_wrap(err, "--credentials");
	return 0;
}

static int read_secret(const struct cli *cli, const char *option, char **field,
		       struct sw_error *err)
{
	sw_autofree char *text = NULL;
	int rc = read_option_file(cli, option, &text, err);

	if (text != NULL)
		msg_set_str(field, text);
	return rc;
}

int backup_target_read_secrets(const struct cli *cli, Pb__BackupTargetSpec *spec,
			       struct sw_error *err)
{
	int rc = read_secret(cli, "password-file", &spec->password, err);

	if (rc == 0)
		rc = read_secret(cli, "ssh-key", &spec->ssh_key, err);
	if (rc == 0)
		rc = read_secret(cli, "known-hosts", &spec->known_hosts, err);
	if (rc == 0)
		rc = read_credentials(cli, spec, err);
	return rc;
}

int cmd_backup_target_create(struct cli *cli, struct sw_error *err)
{
	Pb__BackupTargetSetRequest request = PB__BACKUP_TARGET_SET_REQUEST__INIT;
	sw_automsg Pb__BackupTargetSpec *spec = msg_new(&pb__backup_target_spec__descriptor);
	sw_automsg Pb__BackupTargetTestReply *tested = NULL;
	sw_automsg Pb__IdReply *reply = NULL;
	int rc;

	msg_set_str(&spec->name, cli->args[0]);
	msg_set_str(&spec->repository, cli->args[1]);
	request.spec = spec;
	request.node = (char *)(cli_option_value(cli, "node") ?: "");
	request.replace = cli_flag_is_on(cli, "replace");
	spec->keeps_cluster = cli_flag_is_on(cli, "keep-cluster");
	request.ends_keeping =
		!spec->keeps_cluster && cli_option_value(cli, "keep-cluster") != NULL;
	rc = backup_target_read_secrets(cli, spec, err);
	if ((rc = rc ?: backup_target_check(spec, err) ?: cli_call_rpc(cli, METHOD_BackupTargetTest, &request.base, &tested, err)) != 0)
		return rc;
	spec->node_id = tested->node_id;
	request.refuses_deleting = tested->refuses_deleting;
	if ((rc = cli_call_rpc(cli, METHOD_BackupTargetSet, &request.base, &reply, err)) == 0)
		printf("%s wrote and read a test backup. Keep the password outside the cluster: no "
		       "restore works without it.\n",
		       tested->node);
	if (rc == 0 && tested->refuses_deleting)
		printf("The target does not let this key delete. Backups work, but \"keep\" "
		       "removes none, so the repository grows.\n");
	if (rc == 0 && spec->keeps_cluster)
		printf("The cluster's state is saved there from now on (swarmctl backup-target "
		       "ls). "
		       "So the password now opens all secrets, and the key of the cluster's CA.\n");
	return rc;
}

/* The caller frees the result. */
static char *describe_saved_state(const Pb__BackupTarget *target)
{
	const Pb__KeptState *kept = target->kept;
	const char *remark = "";

	if (!target->spec->keeps_cluster)
		return sw_strdup("not saved");
	if (kept != NULL && *kept->error != 0)
		remark = " (failing)";
	else if (kept != NULL && kept->changed_ms != 0)
		remark = " (saving)";
	else if (kept != NULL && kept->n_lacks > 0)
		remark = " (incomplete)";
	if (kept == NULL || kept->saved_ms == 0)
		return sw_asprintf("not saved yet%s", remark);
	return sw_asprintf("saved %s%s", utc_text(kept->saved_ms).text, remark);
}

int cmd_backup_target_ls(struct cli *cli, struct sw_error *err)
{
	sw_auto(object_list) struct object_list targets = {0}, nodes = {0};
	sw_autojson json_t *rows = json_array();
	int rc = cli_fetch_all(cli, PB__KIND__KIND_BACKUP_TARGET, &targets, err)
			 ?: cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, err);
	const char *format = "table {{.Name}}\t{{.Repository}}\t{{.Node}}";

	for (size_t i = 0; i < targets.n_items; i++) {
		const Pb__BackupTarget *target = (const Pb__BackupTarget *)targets.items[i];
		const Pb__BackupTargetSpec *spec = target->spec;
		const Pb__Node *n = cli_find_by_id(&nodes, spec->node_id);
		sw_autofree char *cluster = describe_saved_state(target);

		json_array_append_new(rows,
				      json_pack("{ss, ss, ss, ss, ss}", "ID", spec->name, "Name",
						spec->name, "Repository", spec->repository, "Node",
						n != NULL && n->description != NULL
							? n->description->hostname
							: "any manager",
						"Cluster", cluster));
		if (spec->keeps_cluster)
			format = "table {{.Name}}\t{{.Repository}}\t{{.Node}}\t{{.Cluster}}";
	}
	return rc ?: cli_print_rows(cli, rows, format, NULL, err);
}

static int remove_target(struct cli *cli, size_t i, void *ctx, struct sw_error *err)
{
	sw_automsg Pb__IdReply *reply = NULL;
	Pb__Ref request = PB__REF__INIT;
	int rc;

	(void)ctx;
	request.ref = cli->args[i];
	if ((rc = cli_call_rpc(cli, METHOD_BackupTargetRemove, &request.base, &reply, err)) == 0)
		printf("%s\n", request.ref);
	return rc;
}

int cmd_backup_target_rm(struct cli *cli, struct sw_error *err)
{
	return cli_for_each_arg(cli, remove_target, NULL, err);
}

/* ---- backups ---- */

static int call_with_target(struct cli *cli, enum cli_method method, const char *option, void *ret,
			    struct sw_error *err)
{
	Pb__VolumeBackupRequest request = PB__VOLUME_BACKUP_REQUEST__INIT;

	request.volume = cli->args[0];
	request.target = (char *)(cli_option_value(cli, option) ?: "");
	request.all_origins = method == METHOD_VolumeBackups; /* for a leader of release 0.6 */
	return cli_call_rpc(cli, method, &request.base, ret, err);
}

int cmd_volume_backup(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	sw_automsg Pb__VolumeReply *started = NULL;
	int rc = call_with_target(cli, METHOD_VolumeBackup, "to", &started, err);

	for (size_t i = 0; rc == 0 && i < started->n_warnings; i++)
		cli_warn("%s", started->warnings[i]);
	while (rc == 0 && !cli_flag_is_on(cli, "detach") &&
	       (rc = group_poll(cli->client, started->group_id, 0, &s, err)) == 0) {
		Pb__BackupResult result;
		const Pb__BackupResult *b = &result;
		const Pb__GroupBackup *latest = s->group != NULL ? group_backup(s->group) : NULL;

		if (latest != NULL && latest->is_running && latest->run == started->operation_id)
			continue;
		if (s->group == NULL ||
		    !group_find_backup_result(s->group, started->operation_id, &result))
			return sw_fail(err, SW_EUNKNOWN,
				       "another run has begun: \"swarmctl volume backups %s\" "
				       "shows the result",
				       cli->args[0]);
		sw_autofree char *name = group_display_name(s->group);

		if (*b->error != 0)
			return sw_fail(err, SW_EPRECOND, "%s was not backed up to %s: %s", name,
				       b->target, b->error);
		if (*s->damage != 0)
			return sw_fail(
				err, SW_ECORRUPT,
				"snapshot %s was written, but may not restore, because %s is "
				"damaged (swarmctl status): %s",
				b->snapshot, b->target, s->damage);
		printf("Snapshot %s in %s holds %s as of %s.\n", b->snapshot, b->target, name,
		       utc_text(b->instant_ms).text);
		if (b->n_failed_commands > 0)
			return sw_fail(err, SW_EPRECOND, "the backup is incomplete: %s",
				       b->failed_commands[0]->error);
		break;
	}
	return rc;
}

static char *join_members(char *const *members, size_t n)
{
	struct sw_buf b = SW_BUF_INIT(4096);

	for (size_t i = 0; i < n; i++) {
		sw_autofree char *name = member_display_name(members[i]);

		sw_buf_addf(&b, "%s%s", i > 0 ? ", " : "", name);
	}
	return b.len > 0 ? sw_buf_take(&b) : sw_strdup("");
}

static int fetch_backups(struct cli *cli, Pb__VolumeBackupsReply **ret, struct sw_error *err)
{
	int rc = call_with_target(cli, METHOD_VolumeBackups, "from", ret, err);

	if (rc == 0 && *(*ret)->damage != 0)
		cli_warn("%s is damaged, so some backups may not restore (swarmctl status)",
			 (*ret)->target);
	return rc;
}

static char *describe_origin(const Pb__VolumeBackupsReply *r, const Pb__BackupSnapshot *s)
{
	return sw_asprintf("%s%s", s->host,
			   *s->host != 0 && sw_streq(s->host, r->origin) ? " (this cluster)" : "");
}

int cmd_volume_backups(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__VolumeBackupsReply *r = NULL;
	sw_autojson json_t *rows = json_array();
	int rc = fetch_backups(cli, &r, err);
	bool has_incomplete = false;

	for (size_t i = 0; rc == 0 && i < r->n_snapshots; i++) {
		const Pb__BackupSnapshot *s = r->snapshots[i];
		sw_autofree char *volumes = join_members(s->members, s->n_members),
				 *id = sw_strndup(s->id, 8), *origin = describe_origin(r, s);
		const char *failure = snapshot_find_failed_command(s, r->member);

		has_incomplete |= failure != NULL;
		json_array_append_new(rows,
				      json_pack("{ss, ss, ss, ss, ss, ss, ss}", "ID", id, "Time",
						utc_text(s->time_ms).text, "Target", r->target,
						"Kind", snapshot_kind(s), "Origin", origin,
						"Volumes", volumes, "Incomplete", failure ?: ""));
	}
	if (rc == 0 && r->n_snapshots == 0)
		names_suggest(cli);
	sw_autofree char *format = sw_asprintf(
		"table {{.ID}}\t{{.Time}}\t{{.Target}}\t{{.Kind}}\t{{.Origin}}\t{{.Volumes}}%s",
		has_incomplete ? "\t{{.Incomplete}}" : "");

	return rc ?: cli_print_rows(cli, rows, format, NULL, err);
}

/* ---- restore ---- */

/* The list is in UTC, and --at may be in the local zone, so the limit is spelled out. */
int volume_read_time_limit(const struct cli *cli, int64_t *ret_ms, struct sw_error *err)
{
	const char *at = cli_option_value(cli, "at");

	*ret_ms = INT64_MAX;
	if (at == NULL)
		return 0;
	if (human_parse_inclusive_time(at, sw_wall_ms(), ret_ms, err) != 0)
		return sw_wrap(err, "--at");
	printf("Looking for the last backup up to %s.\n", utc_text(*ret_ms).text);
	fflush(stdout);
	return 0;
}

/* With --as, or if the volume is gone, the restore brings back that one volume and replaces nothing. */
static Pb__StackBackupsReply *list_for_table(const Pb__VolumeBackupsReply *r, bool is_alone)
{
	Pb__StackBackupsReply *list = msg_new(&pb__stack_backups_reply__descriptor);
	bool replaces_group = !is_alone && r->n_members > 0;

	msg_set_str(&list->origin, r->origin);
	for (size_t i = 0; i < r->n_snapshots; i++) {
		Pb__BackupSnapshot *s = msg_clone_of(Pb__BackupSnapshot, r->snapshots[i]);

		msg_set_str(&s->target, r->target);
		msg_add(&list->snapshots, &list->n_snapshots, s);
	}
	for (size_t i = 0; i < (replaces_group ? r->n_members : 1); i++) {
		bool is_described = replaces_group && i < r->n_data;
		Pb__BackupItem *item = is_described ? msg_clone(&r->data[i]->base)
						    : msg_new(&pb__backup_item__descriptor);

		msg_set_str(&item->name, replaces_group ? r->members[i] : r->member);
		msg_add(&list->data, &list->n_data, item);
	}
	return list;
}

static int make_table(const struct cli *cli, const Pb__VolumeBackupsReply *r,
		      struct project_choice *ret, struct sw_error *err)
{
	struct backup_wish wish = {cli->args[0], cli_option_value(cli, "snapshot"),
				   cli_option_value(cli, "origin"), .target = r->target};

	if (volume_read_time_limit(cli, &wish.until_ms, err) != 0)
		return err->code;
	ret->list = list_for_table(r, !sw_is_empty(cli_option_value(cli, "as")));
	if (restore_table_make(ret->list, &wish, &ret->table, err) != 0)
		return err->code;
	const char *node = cli_option_value(cli, "node") ?: r->sparing_node;
	bool can_spare = *r->sparing_node != 0 && sw_streq(node, r->sparing_node);

	for (size_t i = 0; !can_spare && i < ret->table.n_rows; i++)
		if (ret->table.rows[i].action == ROW_STAYS)
			ret->table.rows[i].action = ROW_EMPTIED;
	return 0;
}

/* Returns true if a person should be asked. A script gets the chosen backup all the same. */
static bool warn_about_row(const struct cli *cli, const struct restore_table *t,
			   const struct restore_row *row)
{
	sw_autofree char *name = restore_row_display_name(row);
	sw_autofree char *other_image = restore_report_other_image(row);
	sw_autofree char *incomplete = restore_report_incomplete(t, row);
	const Pb__BackupSnapshot *earlier = row->empty_start.before;
	bool has_two_sets = earlier != NULL && cli_option_value(cli, "snapshot") == NULL;

	if (other_image != NULL)
		cli_warn("%s", other_image);
	if (incomplete != NULL)
		cli_warn("%s", incomplete);
	if (has_two_sets)
		cli_warn("%s has started empty since snapshot %.8s, of %s. For its earlier data, "
			 "add \"--snapshot %.8s\"",
			 name, earlier->id, utc_text(earlier->time_ms).text, earlier->id);
	return other_image != NULL || incomplete != NULL || has_two_sets;
}

static bool is_restored(const struct restore_table *t, const char *member)
{
	for (size_t i = 0; i < t->n_rows; i++)
		if (t->rows[i].action == ROW_RESTORED && sw_streq(t->rows[i].saved.name, member))
			return true;
	return false;
}

/* Says what the restore does beyond what was asked for. Returns true if that needs consent. */
static bool warn_about_scope(const Pb__VolumeBackupsReply *r, const struct restore_table *t)
{
	sw_autofree char *group = join_members(r->members, r->n_members);
	bool needs_consent = r->n_others > 0;

	for (size_t i = 0; i < t->main->n_members; i++) {
		sw_autofree char *name = member_display_name(t->main->members[i]);

		if (!is_restored(t, t->main->members[i]))
			cli_warn("the backup also holds %s, which needs a restore of its own",
				 name);
	}
	for (size_t i = 0; i < r->n_others; i++)
		cli_warn("the restore replaces %s, and so affects %s", group, r->others[i]);
	for (size_t i = 0; i < t->n_rows; i++) {
		sw_autofree char *name = member_display_name(t->rows[i].data.name);
		bool is_folder = *t->rows[i].data.name == '/';

		if (t->rows[i].action == ROW_STAYS)
			cli_warn("the backup lacks %s, which stays as it is now", name);
		else if (t->rows[i].action == ROW_EMPTIED)
			cli_warn("the backup lacks %s, which will %s; its present data is kept",
				 name,
				 is_folder ? "have only the project's own files" : "be empty");
		needs_consent |= t->rows[i].action != ROW_RESTORED;
	}
	return needs_consent;
}

static int review_table(struct cli *cli, const Pb__VolumeBackupsReply *r, struct restore_table *t,
			struct sw_error *err)
{
	bool replaces_nothing = !sw_is_empty(cli_option_value(cli, "as"));
	bool concerns_a_person = false;

	restore_report_print(cli_reporter(cli), &t, 1);
	for (size_t i = 0; i < t->n_rows; i++)
		concerns_a_person |= warn_about_row(cli, t, &t->rows[i]);
	if (replaces_nothing)
		return 0;
	const struct question question = {"Restore anyway?"};

	if (!warn_about_scope(r, t) && !concerns_a_person)
		return 0;
	if (question_ask(cli_reporter(cli), &question) == ANSWER_YES)
		return 0;
	return sw_fail(err, SW_ECANCELED,
		       "nothing was restored. To continue anyway, add --yes. To restore %s alone "
		       "under another name, add --as NAME",
		       cli->args[0]);
}

/* The backup of a neighbor that shares the volume has the migrations of that project. */
static bool is_backup_of_own_project(const struct restore_table *t)
{
	sw_autofree char *prefix = sw_asprintf("%s_", t->main->project);

	for (const struct restore_row *row = t->rows; row < t->rows + t->n_rows; row++)
		if (*row->saved.saved_as != 0 || sw_skip_prefix(row->data.service, prefix) != NULL)
			return t->main->point != NULL;
	return false;
}

static void name_members(const struct restore_table *t, Pb__VolumeRestoreRequest *r)
{
	if (is_backup_of_own_project(t) && t->main->point->migrated != NULL)
		r->migrated = msg_clone_of(Pb__MigrationList, t->main->point->migrated);
	for (size_t i = 0; i < t->n_rows; i++)
		if (t->rows[i].action != ROW_STAYS)
			msg_add_str(&r->agreed_members, &r->n_agreed_members, t->rows[i].data.name);
	for (size_t i = 0; i < t->main->n_members; i++) {
		const Pb__BackupItem item = snapshot_describe_member(t->main, t->main->members[i]);

		msg_add(&r->items, &r->n_items, msg_clone(&item.base));
	}
}

int cmd_volume_restore(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__VolumeRestoreRequest *request =
		msg_new(&pb__volume_restore_request__descriptor);
	sw_automsg Pb__VolumeBackupsReply *backups = NULL;
	sw_automsg Pb__VolumeReply *started = NULL;
	sw_auto(project_choice) struct project_choice choice = {0};
	int rc = volume_check_timeout(cli, err) ?: fetch_backups(cli, &backups, err)
			 ?: make_table(cli, backups, &choice, err);
	const Pb__BackupSnapshot *snapshot = choice.table.main;

	if (rc != 0 || snapshot == NULL)
		return rc;
	if (backup_is_dated_ahead(snapshot, sw_wall_ms()) &&
	    cli_option_value(cli, "snapshot") == NULL)
		cli_warn("snapshot %.8s is dated in the future, so a clock is or was wrong; "
			 "\"swarmctl volume backups %s\" lists the others",
			 snapshot->id, cli->args[0]);
	msg_set_str(&request->volume, cli->args[0]);
	msg_set_str(&request->target, backups->target);
	msg_set_str(&request->snapshot, snapshot->id);
	msg_set_str(&request->new_name, cli_option_value(cli, "as") ?: "");
	msg_set_str(&request->node, cli_option_value(cli, "node") ?: "");
	request->snapshot_ms = snapshot->time_ms;
	request->checks_other_data = !cli_flag_is_on(cli, "yes");
	if (*request->new_name == 0)
		name_members(&choice.table, request);
	else if (*choice.table.rows[0].saved.saved_as != 0)
		msg_add(&request->items, &request->n_items,
			msg_clone(&choice.table.rows[0].saved.base));
	if ((rc = review_table(cli, backups, &choice.table, err)) != 0)
		return rc;
	if (volume_note_routes(cli, err) != 0)
		return err->code;
	if ((rc = cli_call_rpc(cli, METHOD_VolumeRestore, &request->base, &started, err)) != 0)
		return rc;
	printf("Restoring snapshot %.8s, of %s", snapshot->id, utc_text(snapshot->time_ms).text);
	if (!sw_streq(snapshot->host, backups->origin))
		printf(", from the cluster %s", snapshot->host);
	printf(".%s\n", backups->n_members > 0 && *request->new_name == 0
				? " The data that it replaces is kept."
				: "");
	fflush(stdout);
	return volume_follow_operation(cli, started, err);
}
