#include "proto/backup/backup_tags.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/percent.h"
#include "base/str.h"
#include "proto/backup/backup_carries.h"
#include "proto/backup/backup_command.h"
#include "proto/backup/backup_order.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

#include <inttypes.h>

/* A later release may add fields at the end. */
enum { ITEM_KEY, ITEM_SERIES, ITEM_SERVICE, ITEM_SLOT, ITEM_PATH, ITEM_NODE, ITEM_TARGET, N_ITEM };
enum { ITEM_IMAGE = N_ITEM, ITEM_CONTINUED, ITEM_FAILURE }; /* since release 0.6 */
enum { POINT_RELEASE, POINT_GENERATION, POINT_COMMIT, N_POINT };
enum { FORMER_HEIR, FORMER_KEY, FORMER_UNTIL, N_FORMER };

void migration_list_add(Pb__MigrationList *list, uint64_t key)
{
	if (list->n_keys == MIGRATION_KEYS_MAX)
		memmove(list->keys, list->keys + 1, --list->n_keys * sizeof key);
	list->keys = sw_realloc(list->keys, (list->n_keys + 1) * sizeof key);
	list->keys[list->n_keys++] = key;
}

/* ---- writing ---- */

static void add_tag(char ***tags, char *owned_tag)
{
	*tags = sw_strv_add(*tags, owned_tag);
	free(owned_tag);
}

static char *format_item(const char *word, const Pb__BackupItem *item)
{
	sw_autofree char *key = member_key(item->name);
	sw_autofree char *service = sw_url_encode(item->service), *path = sw_url_encode(item->path);
	sw_autofree char *node = sw_url_encode(item->node), *target = sw_url_encode(item->target);
	sw_autofree char *image = sw_url_encode(item->image);
	sw_autofree char *failure = sw_url_encode(item->command_failure);
	const char *continued = item->is_continued ? "continued" : "";
	sw_autofree char *rest =
		*failure != 0 ? sw_asprintf(":%s:%s", continued, failure)
			      : sw_asprintf("%s%s", *continued != 0 ? ":" : "", continued);

	return sw_asprintf("%s=%s:%" PRIu64 ":%s:%u:%s:%s:%s:%s%s", word, key, item->series,
			   service, item->slot, path, node, target, image, rest);
}

static void add_formers(char ***tags, const Pb__BackupItem *item)
{
	sw_autofree char *heir = member_key(item->name);

	for (size_t i = 0; i < item->n_formers; i++) {
		sw_autofree char *key = member_key(item->formers[i]->name);

		add_tag(tags, sw_asprintf("former=%s:%s:%" PRId64, heir, key,
					  item->formers[i]->until_ms));
	}
}

static char *format_migrations(const Pb__MigrationList *list)
{
	struct sw_buf text = SW_BUF_INIT(1 << 16);

	sw_buf_add_str(&text, "migrated=");
	for (size_t i = 0; i < list->n_keys; i++)
		sw_buf_addf(&text, "%s%" PRIu64, i > 0 ? ":" : "", list->keys[i]);
	return sw_buf_take(&text);
}

static void add_point(char ***tags, const Pb__ProjectPoint *point)
{
	sw_autofree char *release = sw_url_encode(point->release),
			 *commit = sw_url_encode(point->commit);

	add_tag(tags, sw_asprintf("whole=%s:%" PRIu64 ":%s", release, point->generation, commit));
	if (point->is_apart)
		*tags = sw_strv_add(*tags, "apart");
	if (point->migrated != NULL)
		add_tag(tags, format_migrations(point->migrated));
	for (size_t i = 0; i < point->n_absent; i++)
		add_tag(tags, format_item("absent", point->absent[i]));
	/* Release 0.5 ignores these. As `absent`, they would make it pass over every new backup. */
	for (size_t i = 0; i < point->n_unsaved; i++) {
		bool is_as_sent = point->unsaved[i]->state == PB__MOUNT_STATE__MOUNT_AS_SENT;

		add_tag(tags, format_item(is_as_sent ? "sent" : "left-out", point->unsaved[i]));
	}
	for (size_t i = 0; i < point->n_unsaved_memory; i++) {
		sw_autofree char *service = sw_url_encode(point->unsaved_memory[i]);

		add_tag(tags, sw_asprintf("memory=%s", service));
	}
}

char **backup_tags_write(const Pb__BackupSnapshot *s, int64_t rank)
{
	sw_autofree char *project = sw_url_encode(s->project);
	char **tags = NULL;

	add_tag(&tags, sw_asprintf("instant=%" PRId64, s->time_ms));
	add_tag(&tags, sw_asprintf("rank=%" PRId64, rank));
	if (s->is_scheduled)
		tags = sw_strv_add(tags, "scheduled");
	if (s->is_extra)
		tags = sw_strv_add(tags, "extra");
	if (*project != 0)
		add_tag(&tags, sw_asprintf("project=%s", project));
	for (size_t i = 0; i < s->n_members; i++) {
		sw_autofree char *key = member_key(s->members[i]);

		add_tag(&tags, sw_asprintf("volume=%s", key));
	}
	for (size_t i = 0; i < s->n_items; i++) {
		add_tag(&tags, format_item("item", s->items[i]));
		add_formers(&tags, s->items[i]);
	}
	if (s->point != NULL)
		add_point(&tags, s->point);
	return tags;
}

/* ---- reading ---- */

static void set_decoded(char **field, const char *key)
{
	sw_autofree char *text = key_decode(key);

	msg_set_str(field, text);
}

/* Returns NULL if the text is malformed. */
static Pb__BackupItem *parse_item(const char *text)
{
	sw_autostrv char **fields = sw_strv_split(text, ':');
	uint64_t series, slot;

	if (sw_strv_len(fields) < N_ITEM || *fields[ITEM_KEY] == 0 ||
	    !sw_parse_u64(fields[ITEM_SERIES], UINT64_MAX, &series) ||
	    !sw_parse_u64(fields[ITEM_SLOT], UINT32_MAX, &slot))
		return NULL;
	Pb__BackupItem *item = msg_new(&pb__backup_item__descriptor);

	item->name = member_of_key(fields[ITEM_KEY]);
	item->series = series;
	item->slot = (uint32_t)slot;
	set_decoded(&item->service, fields[ITEM_SERVICE]);
	set_decoded(&item->path, fields[ITEM_PATH]);
	set_decoded(&item->node, fields[ITEM_NODE]);
	set_decoded(&item->target, fields[ITEM_TARGET]);
	if (sw_strv_len(fields) > ITEM_IMAGE)
		set_decoded(&item->image, fields[ITEM_IMAGE]);
	if (sw_strv_len(fields) > ITEM_CONTINUED)
		item->is_continued = sw_streq(fields[ITEM_CONTINUED], "continued");
	if (sw_strv_len(fields) > ITEM_FAILURE) {
		sw_autofree char *failure = key_decode(fields[ITEM_FAILURE]);

		item->command_failure = backup_command_clean_failure(failure);
	}
	return item;
}

static void add_item(const char *text, Pb__BackupItem ***items, size_t *n_items)
{
	Pb__BackupItem *item = parse_item(text);

	if (item != NULL)
		msg_add(items, n_items, item);
}

/* This tag follows that of its item, and restic keeps their order. */
static void add_former(const char *text, Pb__BackupSnapshot *s)
{
	sw_autostrv char **fields = sw_strv_split(text, ':');
	int64_t until_ms;

	if (sw_strv_len(fields) < N_FORMER || *fields[FORMER_HEIR] == 0 ||
	    *fields[FORMER_KEY] == 0 ||
	    !sw_parse_i64(fields[FORMER_UNTIL], 0, BACKUP_DATE_MAX_MS, &until_ms))
		return;
	sw_autofree char *heir = member_of_key(fields[FORMER_HEIR]);
	Pb__BackupItem *item = (Pb__BackupItem *)snapshot_find_item(s, heir);

	if (item == NULL || item->n_formers == FORMER_NAMES_MAX)
		return;
	Pb__FormerName *former = msg_new(&pb__former_name__descriptor);

	former->name = member_of_key(fields[FORMER_KEY]);
	former->until_ms = until_ms;
	msg_add(&item->formers, &item->n_formers, former);
}

static Pb__ProjectPoint *need_point(Pb__BackupSnapshot *s)
{
	if (s->point == NULL)
		s->point = msg_new(&pb__project_point__descriptor);
	return s->point;
}

/*
 * member_of_key takes each key with an escape for that of a project's directory, which is STACK/PATH. What a
 * backup leaves out may also be a host's path, SERVICE:PATH, or a volume whose name is a template.
 */
static void correct_left_out_name(Pb__BackupItem *item)
{
	const char *rest = sw_skip_prefix(item->name, PROJECTS_DIR "/");

	if (rest == NULL || (*rest != '/' && rest[strcspn(rest, "/:")] == '/'))
		return;
	memmove(item->name, rest, strlen(rest) + 1);
}

static void add_unsaved(const char *text, Pb__MountState state, Pb__BackupSnapshot *s)
{
	Pb__BackupItem *item = parse_item(text);

	if (item == NULL)
		return;
	Pb__ProjectPoint *point = need_point(s);

	item->state = state;
	if (state == PB__MOUNT_STATE__MOUNT_LEFT_OUT)
		correct_left_out_name(item);
	msg_add(&point->unsaved, &point->n_unsaved, item);
}

static void add_unsaved_memory(const char *text, Pb__ProjectPoint *point)
{
	msg_add(&point->unsaved_memory, &point->n_unsaved_memory, key_decode(text));
}

static void read_point(const char *text, Pb__ProjectPoint *point)
{
	sw_autostrv char **fields = sw_strv_split(text, ':');

	if (sw_strv_len(fields) < N_POINT)
		return;
	set_decoded(&point->release, fields[POINT_RELEASE]);
	(void)sw_parse_u64(fields[POINT_GENERATION], UINT64_MAX, &point->generation);
	set_decoded(&point->commit, fields[POINT_COMMIT]);
}

static void read_migrations(const char *text, Pb__ProjectPoint *point)
{
	sw_autostrv char **fields = sw_strv_split(text, ':');
	uint64_t key;

	msg_cleanup(&point->migrated);
	point->migrated = msg_new(&pb__migration_list__descriptor);
	for (char **field = fields; field != NULL && *field != NULL; field++)
		if (sw_parse_u64(*field, UINT64_MAX, &key))
			migration_list_add(point->migrated, key);
}

void backup_tags_read(const char *tag, Pb__BackupSnapshot *s, int64_t *rank)
{
	const char *value;

	if (sw_streq(tag, "scheduled"))
		s->is_scheduled = true;
	else if (sw_streq(tag, "extra"))
		s->is_extra = true;
	else if (sw_streq(tag, "apart"))
		need_point(s)->is_apart = true;
	else if ((value = sw_skip_prefix(tag, "instant=")) != NULL)
		(void)sw_parse_i64(value, 0, BACKUP_DATE_MAX_MS, &s->time_ms);
	else if ((value = sw_skip_prefix(tag, "rank=")) != NULL)
		(void)sw_parse_i64(value, 0, 2 * BACKUP_DATE_MAX_MS, rank);
	else if (!sw_is_empty(value = sw_skip_prefix(tag, "volume=")))
		msg_add(&s->members, &s->n_members, member_of_key(value));
	else if ((value = sw_skip_prefix(tag, "project=")) != NULL)
		set_decoded(&s->project, value);
	else if ((value = sw_skip_prefix(tag, "item=")) != NULL)
		add_item(value, &s->items, &s->n_items);
	else if ((value = sw_skip_prefix(tag, "former=")) != NULL)
		add_former(value, s);
	else if ((value = sw_skip_prefix(tag, "whole=")) != NULL)
		read_point(value, need_point(s));
	else if ((value = sw_skip_prefix(tag, "migrated=")) != NULL)
		read_migrations(value, need_point(s));
	else if ((value = sw_skip_prefix(tag, "absent=")) != NULL)
		add_item(value, &need_point(s)->absent, &need_point(s)->n_absent);
	else if ((value = sw_skip_prefix(tag, "sent=")) != NULL)
		add_unsaved(value, PB__MOUNT_STATE__MOUNT_AS_SENT, s);
	else if ((value = sw_skip_prefix(tag, "left-out=")) != NULL)
		add_unsaved(value, PB__MOUNT_STATE__MOUNT_LEFT_OUT, s);
	else if ((value = sw_skip_prefix(tag, "memory=")) != NULL)
		add_unsaved_memory(value, need_point(s));
}
