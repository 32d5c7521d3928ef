#include "manager/volumes/restore/restore_plan.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/awaited.h"
#include "manager/volumes/restore/restore_scope.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/data/project_mount.h"
#include "proto/volume_name.h"

enum { PIECES_MAX = 1024, SNAPSHOT_ID_LEN = 64 };

struct planner {
	const struct store_tx *tx;
	const Pb__StackRestoreRequest *request;
	const Pb__Stack *deployed; /* the stack that gets the data, or NULL */
	struct restore_plan *plan;
	Pb__StackRestoreReply *reply;
};

static void add_note(const struct planner *p, char *owned_note)
{
	msg_add(&p->reply->notes, &p->reply->n_notes, owned_note);
}

const struct restore_piece *restore_plan_find(const struct restore_plan *plan, const char *name)
{
	for (size_t i = 0; i < plan->n_pieces; i++)
		if (sw_streq(plan->pieces[i].name, name))
			return &plan->pieces[i];
	return NULL;
}

char *restore_piece_display_name(const struct restore_piece *piece)
{
	Pb__BackupItem renamed = *piece->item;

	renamed.name = piece->name;
	return backup_item_display_name(&renamed);
}

static void rename_piece(struct restore_piece *piece, char *owned_name)
{
	free(piece->name);
	piece->name = owned_name;
}

/* ---- reading the request ---- */

static int check_snapshot_id(const char *id, struct sw_error *err)
{
	if (strlen(id) != SNAPSHOT_ID_LEN || id[strspn(id, "0123456789abcdef")] != 0)
		return sw_fail(err, SW_EINVAL, "expected the full ID of a snapshot");
	return 0;
}

/* `member` is what the snapshot calls the data. */
static struct restore_piece *append_piece(struct restore_plan *plan, const Pb__BackupSnapshot *s,
					  const char *member, const char *name)
{
	const Pb__BackupItem item = snapshot_describe_member(s, member);

	sw_grow(plan->pieces, plan->cap_pieces, plan->n_pieces + 1);
	plan->pieces[plan->n_pieces] =
		(struct restore_piece){s, msg_clone(&item.base), sw_strdup(name)};
	return &plan->pieces[plan->n_pieces++];
}

static int add_piece(struct restore_plan *plan, const Pb__BackupSnapshot *s, const char *member,
		     struct sw_error *err)
{
	if (!member_name_is_valid(member) || !snapshot_has(s, member))
		return sw_fail(err, SW_EINVAL, "snapshot %.8s has no data \"%.100s\"", s->id,
			       member);
	if (plan->n_pieces == PIECES_MAX)
		return sw_fail(err, SW_ETOOBIG, "a restore can bring back at most %d volumes",
			       PIECES_MAX);
	append_piece(plan, s, member, member);
	return 0;
}

/* A mount that no restore could replace, such as a host path, stays as it is. */
static void add_piece_as_sent(const struct planner *p, const Pb__BackupSnapshot *s,
			      const char *name)
{
	struct restore_plan *plan = p->plan;

	if (s->point == NULL || !member_name_is_valid(name) || plan->n_pieces == PIECES_MAX)
		return;
	for (size_t i = 0; i < s->point->n_unsaved; i++) {
		const Pb__BackupItem *item = s->point->unsaved[i];

		if (item->state != PB__MOUNT_STATE__MOUNT_AS_SENT || !sw_streq(item->name, name))
			continue;
		sw_grow(plan->pieces, plan->cap_pieces, plan->n_pieces + 1);
		plan->pieces[plan->n_pieces++] = (struct restore_piece){
			s, msg_clone(&item->base), sw_strdup(name), .is_as_sent = true};
		return;
	}
}

static int read_sources(const struct planner *p, struct sw_error *err)
{
	for (size_t i = 0; i < p->request->n_sources; i++) {
		const Pb__RestoreSource *source = p->request->sources[i];

		if (check_snapshot_id(source->snapshot != NULL ? source->snapshot->id : "", err) !=
		    0)
			return err->code;
		SW_ASSERT(source->snapshot != NULL);
		for (size_t k = 0; k < source->n_members; k++)
			if (add_piece(p->plan, source->snapshot, source->members[k], err) != 0)
				return err->code;
		for (size_t k = 0; k < source->n_as_sent; k++)
			add_piece_as_sent(p, source->snapshot, source->as_sent[k]);
	}
	return 0;
}

/* ---- names for another project ---- */

/* Returns what follows "STACK" and the separator in `name`, or NULL. */
static const char *skip_stack(const char *name, const char *stack, char separator)
{
	const char *rest = sw_skip_prefix(name, stack);

	return rest != NULL && *rest == separator ? rest + 1 : NULL;
}

/* Returns the path on the host that a stack's directory has taken over, without its first slash; or NULL. */
static const char *find_host_path(const char *name)
{
	const char *in_projects = sw_skip_prefix(name, PROJECTS_DIR "/");

	return in_projects != NULL ? skip_stack(strchr(in_projects, '/'), "/host", '/') : NULL;
}

char *restore_name_in_copy(const char *name, const char *stack, const char *copy)
{
	SW_ASSERT(member_name_is_valid(name));
	if (*name != '/')
		return sw_asprintf("%s_%s", copy, skip_stack(name, stack, '_') ?: name);
	if (find_host_path(name) != NULL)
		return sw_asprintf(PROJECTS_DIR "/%s/files/%s", copy, find_host_path(name));
	return sw_asprintf(PROJECTS_DIR "/%s%s", copy,
			   strchr(sw_skip_prefix(name, PROJECTS_DIR "/"), '/'));
}

static void rename_for_copy(const struct planner *p, struct restore_piece *piece)
{
	const char *copy = p->plan->stack;
	const char *host_path = find_host_path(piece->name);
	char *name = restore_name_in_copy(piece->name, p->request->stack, copy);

	if (host_path != NULL)
		add_note(p, sw_asprintf("The file of %s must mount ./%s in place of /%s, which is "
					"a path on "
					"the host.",
					copy, host_path, host_path));
	else if (*piece->name != '/' && skip_stack(piece->name, p->request->stack, '_') == NULL)
		add_note(p, sw_asprintf("The file of %s must give the volume %s the name %s, or it "
					"would use the original's data.",
					copy, piece->name, name));
	rename_piece(piece, name);
}

static void give_to_copy(const struct planner *p, struct restore_piece *piece)
{
	const char *service = skip_stack(piece->item->service, p->request->stack, '_');
	sw_autofree char *renamed =
		service != NULL ? sw_asprintf("%s_%s", p->plan->stack, service) : sw_strdup("");

	msg_set_str(&piece->item->service, renamed);
	if (!volume_name_is_anonymous(piece->name))
		rename_for_copy(p, piece);
	else if (*renamed == 0)
		rename_piece(piece, sw_asprintf("%s_%s", p->plan->stack, piece->name));
}

/* ---- following the place ---- */

static bool is_copy(const struct planner *p)
{
	return *p->request->new_name != 0;
}

/* A backup of release 0.4 has no places, but the name of an anonymous volume hints at one. */
static char *find_corresponding_volume(const struct planner *p, const char *name)
{
	sw_autostrv char **names = project_list_data(p->tx, p->plan->stack);
	const char *found = NULL;
	size_t n_found = 0;

	for (size_t i = 0; i < sw_strv_len(names); i++)
		if (anonymous_volumes_correspond(names[i], name)) {
			found = names[i];
			n_found++;
		}
	return n_found == 1 ? sw_strdup(found) : NULL;
}

/* Returns the name of the data that has taken the piece's place in the project, or NULL. */
static char *find_successor(const struct planner *p, const struct restore_piece *piece)
{
	const Pb__BackupItem *item = piece->item;
	sw_autofree char *name = *item->service != 0 ? project_find_data_at(p->tx, item)
						     : find_corresponding_volume(p, item->name);

	if (name == NULL || restore_plan_find(p->plan, name) != NULL)
		return NULL;
	/* The copy's file may still name the original's volume. */
	sw_autofree char *others = restore_scope_name_others(p->tx, name, p->plan->stack);

	return others == NULL ? take_ptr(&name) : NULL;
}

/* The service gives its anonymous volumes their names, so the data has to know its ID. */
static void name_after_service(const struct planner *p, struct restore_piece *piece)
{
	const Pb__BackupItem *item = piece->item;
	const Pb__Service *s = store_tx_find_by_name(p->tx, PB__KIND__KIND_SERVICE, item->service);
	struct volume_slot slot = {.number = item->slot};

	piece->awaits_service = s == NULL || s->removing;
	if (piece->awaits_service) {
		slot.service_id = awaited_choose_service_id(p->tx, item->service);
	} else {
		slot.service_id = s->id;
		slot.generation = s->spec->task->anonymous_volume_generation;
	}
	rename_piece(piece, slot_volume_name(&slot, item->path));
}

static void find_name(const struct planner *p, struct restore_piece *piece)
{
	bool is_anonymous = volume_name_is_anonymous(piece->name);
	bool may_keep_name = !(is_anonymous && is_copy(p));

	if (p->request->brings_release && !is_anonymous)
		return; /* that release mounts it under this name */
	if (p->request->brings_release && *piece->item->service != 0) {
		name_after_service(p, piece);
		return;
	}
	if (may_keep_name && project_mounts(p->tx, p->deployed, piece->name))
		return;
	char *successor = p->deployed != NULL ? find_successor(p, piece) : NULL;

	if (successor != NULL)
		rename_piece(piece, successor);
	else if (is_anonymous && *piece->item->service != 0)
		name_after_service(p, piece);
	if (successor != NULL || piece->is_as_sent ||
	    (p->deployed == NULL && !volume_name_is_anonymous(piece->name)))
		return;
	sw_autofree char *shown = restore_piece_display_name(piece);

	if (p->deployed != NULL || *piece->item->service == 0)
		add_note(p, sw_asprintf("No service of %s mounts %s now.", p->plan->stack, shown));
}

/* What is still as the project has sent it needs no restore. */
static void drop_unwritten_pieces(const struct planner *p)
{
	struct restore_plan *plan = p->plan;
	sw_autostrv char **written = project_list_data(p->tx, plan->stack);
	size_t n_left = 0;

	for (size_t i = 0; i < plan->n_pieces; i++) {
		struct restore_piece *piece = &plan->pieces[i];

		if (!piece->is_as_sent || sw_strv_has(written, piece->name)) {
			plan->pieces[n_left++] = *piece;
			continue;
		}
		msg_free(&piece->item->base);
		free(piece->name);
	}
	plan->n_pieces = n_left;
}

static int check_names(const struct restore_plan *plan, struct sw_error *err)
{
	for (size_t i = 0; i < plan->n_pieces; i++) {
		const struct restore_piece *piece = &plan->pieces[i];
		sw_autofree char *shown = restore_piece_display_name(piece);

		if (!member_name_is_valid(piece->name))
			return sw_fail(err, SW_EINVAL, "\"%.100s\" is no valid name for a volume",
				       shown);
		if (restore_plan_find(plan, piece->name) != piece)
			return sw_fail(
				err, SW_EPRECOND,
				"two volumes of the backup would both become %.200s: restore "
				"them with \"swarmctl volume restore --as\"",
				shown);
	}
	return 0;
}

int restore_plan_make(const struct store_tx *tx, const Pb__StackRestoreRequest *r,
		      struct restore_plan *ret, Pb__StackRestoreReply *reply, struct sw_error *err)
{
	*ret = (struct restore_plan){.stack = *r->new_name != 0 ? r->new_name : r->stack};
	const struct planner p = {tx, r, project_find_deployed(tx, ret->stack), ret, reply};

	if (sw_streq(r->new_name, r->stack))
		return sw_fail(err, SW_EINVAL, "--as needs the name of another stack than %.100s",
			       r->stack);
	if (read_sources(&p, err) != 0)
		return err->code;
	for (size_t i = 0; is_copy(&p) && i < ret->n_pieces; i++)
		give_to_copy(&p, &ret->pieces[i]);
	for (size_t i = 0; i < ret->n_pieces; i++)
		find_name(&p, &ret->pieces[i]);
	drop_unwritten_pieces(&p);
	if (ret->n_pieces == 0)
		return sw_fail(err, SW_EINVAL, "the request names no data");
	return check_names(ret, err);
}

/* ---- one volume ---- */

bool restore_plan_is_agreed(const Pb__VolumeRestoreRequest *r, const char *member)
{
	for (size_t i = 0; i < r->n_agreed_members; i++)
		if (sw_streq(r->agreed_members[i], member))
			return true;
	return false;
}

static Pb__BackupSnapshot *describe_snapshot(const Pb__VolumeRestoreRequest *r, const char *target)
{
	Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);

	msg_set_str(&s->id, r->snapshot);
	msg_set_str(&s->target, target);
	s->time_ms = r->snapshot_ms;
	for (size_t i = 0; i < r->n_items; i++) {
		msg_add_str(&s->members, &s->n_members, r->items[i]->name);
		msg_add(&s->items, &s->n_items, msg_clone(&r->items[i]->base));
	}
	return s;
}

/* A member without a piece stays if it can. For a piece that names none, the node searches the snapshot. */
static void add_member(struct restore_plan *plan, const Pb__VolumeRestoreRequest *r,
		       const char *name)
{
	const Pb__BackupSnapshot *s = plan->own_snapshot;
	const char *member = r->n_items > 0 ? snapshot_find_member(s, name) : "";

	if (member != NULL || restore_plan_is_agreed(r, name))
		append_piece(plan, s, member ?: name, name)->is_as_sent = member == NULL;
}

int restore_plan_make_for_volume(struct store_tx *tx, const Pb__VolumeRestoreRequest *r,
				 struct restore_plan *ret, struct sw_error *err)
{
	const char *volume = *r->new_name != 0 ? r->new_name : r->volume;
	sw_autofree char *name = member_parse_name(volume),
			 *old_name = member_parse_name(r->volume);
	bool exists = copies_next(tx, name, &(struct copy_iter){0}) != NULL;
	sw_automsg Pb__VolumeGroup *g = NULL;
	const Pb__BackupTarget *target = NULL;
	int rc = check_snapshot_id(r->snapshot, err)
			 ?: volumes_find_target(tx, r->volume, r->target, &target, err);

	if (rc != 0)
		return rc;
	if (exists && *r->new_name != 0)
		return sw_fail(err, SW_EEXIST, "%s already exists: choose another name", volume);
	if (!exists && (!member_name_is_valid(name) || !member_name_is_valid(old_name)))
		return sw_fail(err, SW_EINVAL,
			       "\"%.100s\": expected a volume's name, or STACK:./PATH", volume);
	*ret = (struct restore_plan){"", describe_snapshot(r, target->spec->name)};
	if (!exists)
		append_piece(ret, ret->own_snapshot, old_name, name);
	else if (volumes_load_group(tx, volume, &g, err) != 0)
		return err->code;
	for (size_t i = 0; g != NULL && i < g->n_members; i++)
		add_member(ret, r, g->members[i]->name);
	return ret->n_pieces > 0 ? 0 : sw_fail(err, SW_EINVAL, "the request names no data");
}

void restore_plan_fini(struct restore_plan *plan)
{
	for (size_t i = 0; i < plan->n_pieces; i++) {
		msg_free(&plan->pieces[i].item->base);
		free(plan->pieces[i].name);
	}
	free(plan->pieces);
	msg_free((ProtobufCMessage *)plan->own_snapshot);
}
