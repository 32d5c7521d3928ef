#include "manager/volumes/preview/preview_mounts.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/backup/unsaved_mounts.h"
#include "manager/volumes/preview/preview_phase.h"
#include "manager/volumes/restore/restore_plan.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/local_data.h"
#include "proto/volume_name.h"

enum { DOUBT_MAX_BYTES = 1 << 16 };

Pb__StackBackupsReply *preview_mounts_list_data(const struct store_tx *tx, const char *project)
{
	Pb__StackBackupsReply *list = msg_new(&pb__stack_backups_reply__descriptor);
	sw_autostrv char **names = project_list_data(tx, project);

	unsaved_mounts_list(tx, project, names, &list->data, &list->n_data);
	for (size_t i = 0; i < sw_strv_len(names); i++)
		msg_add(&list->data, &list->n_data, project_describe_data(tx, names[i], NULL));
	return list;
}

/* ---- which data is wanted ---- */

/* `service` is the preview's, and the item is the project's. */
static bool is_service_of(const Pb__PreviewCopyRequest *r, const char *service, const char *project,
			  const Pb__BackupItem *item)
{
	const char *key = sw_skip_prefix(item->service, project);

	return key != NULL && *key != 0 && sw_streq(key, sw_skip_prefix(service, r->stack) ?: "");
}

bool preview_mounts_choose_service(const Pb__PreviewCopyRequest *r, const char *project,
				   const Pb__BackupItem *item)
{
	for (size_t i = 0; i < r->n_services; i++)
		if (is_service_of(r, r->services[i], project, item))
			return true;
	return false;
}

static const Pb__PreviewMount *find_at_place(const Pb__PreviewCopyRequest *r, const char *project,
					     const Pb__BackupItem *item)
{
	for (size_t i = 0; i < r->n_mounts; i++)
		if (sw_streq(r->mounts[i]->path, item->path) &&
		    is_service_of(r, r->mounts[i]->service, project, item))
			return r->mounts[i];
	return NULL;
}

static const Pb__PreviewMount *find_carrier(const Pb__PreviewCopyRequest *r,
					    const Pb__BackupItem *item)
{
	for (size_t i = 0; i < r->n_mounts; i++)
		if (sw_streq(r->mounts[i]->carried, item->name))
			return r->mounts[i];
	return NULL;
}

char *preview_mounts_name_copy(const Pb__PreviewCopyRequest *r, const char *project,
			       const Pb__BackupItem *item)
{
	if (!member_name_is_valid(item->name) || volume_name_is_anonymous(item->name))
		return NULL;
	return restore_name_in_copy(item->name, project, r->stack);
}

bool preview_mounts_want(const Pb__PreviewCopyRequest *r, const char *project,
			 const Pb__BackupItem *item)
{
	sw_autofree char *name = preview_mounts_name_copy(r, project, item);

	if (find_carrier(r, item) != NULL)
		return true;
	if (!volume_name_is_anonymous(item->name))
		return name != NULL && preview_data_overlaps(r->mounted, r->n_mounted, name);
	const Pb__PreviewMount *m = find_at_place(r, project, item);

	/* A preview's service has only one slot. */
	return item->slot <= 1 && preview_mounts_choose_service(r, project, item) &&
	       (m == NULL || *m->name == 0);
}

void preview_mounts_carry(const Pb__PreviewCopyRequest *r, const char *parent, Pb__BackupItem *item)
{
	const Pb__PreviewMount *m = find_carrier(r, item);

	if (m == NULL)
		return;
	sw_autofree char *service = sw_asprintf("%s%s", parent, m->service + strlen(r->stack));

	msg_set_str(&item->service, service);
	if (*m->path != 0)
		msg_set_str(&item->path, m->path);
	item->slot = 1;
	/* The restore names an anonymous volume after its service, so any such name will do. */
	sw_autofree char *name =
		*m->name != 0 ? restore_name_in_copy(m->name, r->stack, parent)
			      : slot_volume_name(&(struct volume_slot){sw_hash_str(service), 1},
						 item->path);

	msg_set_str(&item->name, name);
}

/* ---- the two sides ---- */

struct comparison {
	const struct store_tx *tx;
	Pb__PreviewCopyRequest *request;
	const char *project; /* the parent, or the preview itself */
	Pb__StackBackupsReply *present;
};

static void comparison_fini(struct comparison *c)
{
	msg_free(&c->present->base);
}

/* Returns the deployed spec's mount at that path, or NULL. */
static const Pb__Mount *find_deployed_mount(const Pb__Service *s, const char *path,
					    size_t *ret_index)
{
	for (size_t i = 0; s != NULL && i < s->spec->task->container->n_mounts; i++)
		if (sw_streq(s->spec->task->container->mounts[i]->target, path)) {
			*ret_index = i;
			return s->spec->task->container->mounts[i];
		}
	return NULL;
}

static bool is_deployed_in(const struct comparison *c, const char *project,
			   const Pb__PreviewMount *m)
{
	sw_autofree char *name =
		sw_asprintf("%s%s", project, m->service + strlen(c->request->stack));
	const Pb__Service *s = store_tx_find_by_name(c->tx, PB__KIND__KIND_SERVICE, name);
	size_t index = 0;

	if (s == NULL || s->removing)
		return false;
	if (*m->path == 0)
		return true;
	if (find_deployed_mount(s, m->path, &index) == NULL)
		return false;
	sw_auto(ties) struct ties ties = ties_of_mount(s, 1, index);

	if (ties.n == 0 || ties.items[0].kind == TIE_ANONYMOUS)
		return *m->name == 0;
	const Pb__BackupItem item = {.name = ties.items[0].name};
	sw_autofree char *copy = preview_mounts_name_copy(c->request, project, &item);

	return copy != NULL && sw_streq(copy, m->name);
}

/* Whether the mount is new, and no data would be there. */
static bool starts_empty(const struct comparison *c, const Pb__PreviewMount *m)
{
	if (*m->carried != 0 || is_deployed_in(c, c->project, m) ||
	    is_deployed_in(c, c->request->stack, m))
		return false;
	for (size_t i = 0; i < c->present->n_data; i++) {
		const Pb__BackupItem *item = c->present->data[i];
		sw_autofree char *name = preview_mounts_name_copy(c->request, c->project, item);
		const bool is_there =
			name != NULL
				? preview_data_overlaps(&m->name, 1, name)
				: *m->name == 0 && find_at_place(c->request, c->project, item) == m;

		if (is_there && item->state != PB__MOUNT_STATE__MOUNT_AS_SENT)
			return false;
	}
	return true;
}

/* An item names only one of the services that share the data. */
static bool was_at_chosen_place(const struct comparison *c, const Pb__BackupItem *item)
{
	for (size_t i = 0; i < c->request->n_mounts; i++) {
		const Pb__PreviewMount *m = c->request->mounts[i];
		sw_autofree char *service =
			sw_asprintf("%s%s", c->project, m->service + strlen(c->request->stack));
		sw_autofree char *name = project_find_data_at(
			c->tx, &(Pb__BackupItem){.service = service, .slot = 1, .path = m->path});

		if (name != NULL && sw_streq(name, item->name))
			return true;
	}
	return false;
}

/* What no backup can hold is not at issue: a preview can only start without that. */
static bool is_left_behind(const struct comparison *c, const Pb__BackupItem *item)
{
	const Pb__PreviewCopyRequest *r = c->request;
	const Pb__Service *s = store_tx_find_by_name(c->tx, PB__KIND__KIND_SERVICE, item->service);

	if (item->state != PB__MOUNT_STATE__MOUNT_SAVED || item->slot > 1 ||
	    find_carrier(r, item) != NULL)
		return false;
	for (size_t i = 0; i < r->n_unselected; i++)
		if (is_service_of(r, r->unselected[i], c->project, item) &&
		    !was_at_chosen_place(c, item))
			return false;
	/* An anonymous volume that the files no longer declare is copied, since the image may do that. */
	const bool is_undeclared = volume_name_is_anonymous(item->name) &&
				   find_deployed_mount(s, item->path, &(size_t){0}) != NULL &&
				   find_at_place(r, c->project, item) == NULL;

	return is_undeclared || !preview_mounts_want(r, c->project, item);
}

static bool have_same_repository(const char *a, const char *b)
{
	const size_t len = strcspn(a, ":@");

	return len == strcspn(b, ":@") && strncmp(a, b, len) == 0;
}

enum likeness { UNRELATED, POSSIBLE, SAME_PATH, SAME_IMAGE, SAME_PLACE };

/* Says how likely it is that the mount takes the place of the data. */
static enum likeness compare(const struct comparison *c, const Pb__BackupItem *item,
			     const Pb__PreviewMount *m)
{
	Pb__BackupItem moved = *item;
	const bool has_same_image = have_same_repository(item->image, m->image);

	moved.service = m->service;
	/* Only an anonymous volume can be an image's, and only where the files mount nothing else. */
	if (*m->path == 0 && (!volume_name_is_anonymous(item->name) ||
			      find_at_place(c->request, c->request->stack, &moved) != NULL))
		return UNRELATED;
	if (!starts_empty(c, m))
		return UNRELATED;
	if (*m->path == 0)
		return has_same_image ? SAME_IMAGE : POSSIBLE;
	if (!sw_streq(m->path, item->path))
		return POSSIBLE;
	if (is_service_of(c->request, m->service, c->project, item))
		return SAME_PLACE;
	return has_same_image ? SAME_IMAGE : SAME_PATH;
}

/* Returns the one mount that is the most like the data's, if that is at least `least`; or NULL. */
static Pb__PreviewMount *find_heir(const struct comparison *c, const Pb__BackupItem *item,
				   enum likeness least)
{
	Pb__PreviewMount *heir = NULL;
	enum likeness best = UNRELATED;

	for (size_t i = 0; i < c->request->n_mounts; i++) {
		const enum likeness likeness = compare(c, item, c->request->mounts[i]);

		if (likeness >= best)
			heir = likeness > best ? c->request->mounts[i] : NULL;
		best = likeness > best ? likeness : best;
	}
	return best >= least ? heir : NULL;
}

/* ---- the doubt ---- */

static bool may_take_place(const struct comparison *c, const Pb__PreviewMount *m)
{
	for (size_t i = 0; i < c->present->n_data; i++)
		if (is_left_behind(c, c->present->data[i]) &&
		    compare(c, c->present->data[i], m) != UNRELATED)
			return true;
	return false;
}

/* Returns NULL unless there is something on both sides. */
static char *describe_sides(const struct comparison *c)
{
	sw_auto(sw_buf) struct sw_buf empty = SW_BUF_INIT(DOUBT_MAX_BYTES);
	sw_auto(sw_buf) struct sw_buf left = SW_BUF_INIT(DOUBT_MAX_BYTES);

	for (size_t i = 0; i < c->request->n_mounts; i++) {
		const Pb__PreviewMount *m = c->request->mounts[i];
		const char *key = m->service + strlen(c->request->stack) + strlen("_");
		sw_autofree char *name = member_display_name(m->name);
		const char *own_name = sw_skip_prefix(name, c->request->stack);

		if (!may_take_place(c, m))
			continue;
		if (*m->path == 0)
			sw_buf_addf(&empty, "  any volume of the image of %s, a new service\n",
				    key);
		else
			sw_buf_addf(&empty, "  %s, at %s of %s\n",
				    sw_is_empty(own_name) ? "an anonymous volume" : own_name + 1,
				    m->path, key);
	}
	for (size_t i = 0; empty.len > 0 && i < c->present->n_data; i++) {
		const Pb__BackupItem *item = c->present->data[i];
		sw_autofree char *name = member_display_name(item->name);

		if (is_left_behind(c, item))
			sw_buf_addf(&left, "  %s, at %s of %s\n", name, item->path, item->service);
	}
	return left.len == 0 ? NULL
			     : sw_asprintf("The files no longer mount this data of %s:\n%s"
					   "And this would start empty:\n%s",
					   c->project, sw_buf_str(&left), sw_buf_str(&empty));
}

/* ---- carries ---- */

/* Returns the preview's name for a volume, a ./folder or a PROJECT:./folder. The caller frees it. */
static char *read_name(const struct comparison *c, const char *text)
{
	sw_autofree char *whole =
		*text == '.' ? sw_asprintf("%s:%s", c->project, text) : sw_strdup(text);
	sw_autofree char *name = member_parse_name(whole);

	return preview_mounts_name_copy(c->request, c->project, &(Pb__BackupItem){.name = name})
		       ?: take_ptr(&name);
}

static const Pb__BackupItem *find_left_behind(const struct comparison *c, const char *text)
{
	sw_autofree char *wanted = read_name(c, text);

	for (size_t i = 0; i < c->present->n_data; i++) {
		const Pb__BackupItem *item = c->present->data[i];
		sw_autofree char *name = preview_mounts_name_copy(c->request, c->project, item);

		if (sw_streq(name ?: item->name, wanted) && is_left_behind(c, item))
			return item;
	}
	return NULL;
}

static Pb__PreviewMount *find_empty_mount(const struct comparison *c, const char *text)
{
	sw_autofree char *wanted = read_name(c, text);

	for (size_t i = 0; i < c->request->n_mounts; i++) {
		Pb__PreviewMount *m = c->request->mounts[i];

		if (*m->name != 0 && (sw_streq(m->name, wanted) || sw_streq(m->name, text)) &&
		    starts_empty(c, m))
			return m;
	}
	return NULL;
}

/* Several services may mount the volume. */
static void give(const struct comparison *c, const Pb__BackupItem *item,
		 const Pb__PreviewMount *heir)
{
	for (size_t i = 0; i < c->request->n_mounts; i++) {
		Pb__PreviewMount *m = c->request->mounts[i];

		if (m == heir || (*m->name != 0 && sw_streq(m->name, heir->name)))
			msg_set_str(&m->carried, item->name);
	}
}

/* The option may stay in a script after the rename, but --yes must not hide a misspelled name. */
static int check_idle_pair(const struct comparison *c, const char *old, struct sw_error *err)
{
	sw_autofree char *sides = c->request->accepts_empty ? describe_sides(c) : NULL;

	if (sides == NULL)
		return 0;
	return sw_fail(err, SW_ENOTFOUND,
		       "--carry %.200s: the files leave no such data behind. Leave --yes out to "
		       "see the names",
		       old);
}

static int carry_pair(const struct comparison *c, const char *pair, struct sw_error *err)
{
	sw_autofree char *old = sw_strndup(pair, strcspn(pair, "="));
	const char *new = sw_skip_prefix(pair + strlen(old), "=");
	const Pb__BackupItem *item = find_left_behind(c, old);

	if (item == NULL)
		return check_idle_pair(c, old, err);
	const Pb__PreviewMount *heir =
		new != NULL ? find_empty_mount(c, new) : find_heir(c, item, POSSIBLE);

	if (heir == NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"--carry %.200s: expected OLD=NEW, where NEW is a volume or folder of a "
			"chosen service that would start empty",
			pair);
	give(c, item, heir);
	return 0;
}

static int carry_all(const struct comparison *c, struct sw_error *err)
{
	for (size_t i = 0; i < c->request->n_carries; i++)
		if (carry_pair(c, c->request->carries[i], err) != 0)
			return err->code;
	for (size_t i = 0; c->request->carry_data && i < c->present->n_data; i++) {
		const Pb__BackupItem *item = c->present->data[i];
		const Pb__PreviewMount *heir =
			is_left_behind(c, item) ? find_heir(c, item, SAME_IMAGE) : NULL;

		if (heir != NULL)
			give(c, item, heir);
	}
	return 0;
}

/* ---- the review ---- */

static int check_mounts(Pb__PreviewCopyRequest *r, struct sw_error *err)
{
	for (size_t i = 0; i < r->n_mounts; i++) {
		Pb__PreviewMount *m = r->mounts[i];
		const char *key = sw_skip_prefix(m->service, r->stack);

		if (key == NULL || *key != '_')
			return sw_fail(err, SW_EINVAL, "%.100s is no service of %.100s", m->service,
				       r->stack);
		if (*m->name != 0 && !member_name_is_valid(m->name))
			return sw_fail(err, SW_EINVAL, "a preview can't mount %.200s", m->name);
		msg_set_str(&m->carried, "");
	}
	return 0;
}

/* A later deploy may rename the preview's own data, or add the renamed service that was not chosen at first. */
static char *doubt_later_deploy(const struct comparison *of_parent, const Pb__Preview *preview)
{
	Pb__PreviewCopyRequest *r = of_parent->request;
	sw_auto(comparison) struct comparison own = {
		of_parent->tx, r, r->stack, preview_mounts_list_data(of_parent->tx, r->stack)};
	const bool lacks_data = preview->data != NULL && preview->data->n_left_out > 0;
	sw_autofree char *sides =
		describe_sides(&own) ?: (lacks_data ? describe_sides(of_parent) : NULL);

	if (sides == NULL)
		return NULL;
	return sw_asprintf(
		"%sOnly a new preview can carry data. If that is a rename, first delete this "
		"one: swarmctl down -p %s --preview %s\n",
		sides, preview->parent, r->stack + strlen(preview->parent) + strlen("--"));
}

int preview_mounts_review(const struct store_tx *tx, const Pb__Preview *preview,
			  Pb__PreviewCopyRequest *r, char **ret_doubt, struct sw_error *err)
{
	*ret_doubt = NULL;
	if (check_mounts(r, err) != 0)
		return err->code;
	sw_auto(comparison) struct comparison c = {tx, r, preview->parent,
						   preview_mounts_list_data(tx, preview->parent)};

	if (preview->phase != PB__PREVIEW_PHASE__PREVIEW_AWAITS_DATA) {
		if (preview->phase == PB__PREVIEW_PHASE__PREVIEW_READY && !r->accepts_empty)
			*ret_doubt = doubt_later_deploy(&c, preview);
		return 0;
	}
	if (carry_all(&c, err) != 0)
		return err->code;
	sw_autofree char *sides = r->accepts_empty ? NULL : describe_sides(&c);

	if (sides != NULL)
		*ret_doubt = sw_asprintf("%sIf that is a rename, add \"--carry OLD\" or \"--carry "
					 "OLD=NEW\", with the names above.\n",
					 sides);
	return 0;
}
