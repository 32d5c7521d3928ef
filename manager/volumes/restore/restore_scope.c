#include "manager/volumes/restore/restore_scope.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"

/* Adds the stack to a string vector, unless it is there. Services in no stack count as one owner. */
static void add_owner(char ***owners, const char *stack)
{
	sw_autofree char *owner = stack != NULL ? sw_asprintf("the stack %s", stack)
						: sw_strdup("services outside any stack");

	if (!sw_strv_has(*owners, owner))
		*owners = sw_strv_add(*owners, owner);
}

static const char *stack_name(const struct store *s, uint64_t stack_id)
{
	const struct store_object *stack = store_get(s, PB__KIND__KIND_STACK, stack_id);

	return stack != NULL ? ((const Pb__Stack *)stack)->name : NULL;
}

static void add_users_of(const struct store_tx *tx, const char *member, char ***owners)
{
	const struct store *s = store_tx_get_store(tx);
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, member, &it)) != NULL;)
		for (size_t i = 0; i < c->n_users; i++) {
			const Pb__Service *user = store_service(s, c->users[i]->service_id);

			if (user != NULL && !user->removing && !user->one_off)
				add_owner(owners, stack_name(s, user->stack_id));
		}
}

/* The stack that declared the member comes first, and then those whose services use it. */
static void add_owners_of(const struct store_tx *tx, const char *member, char ***owners)
{
	const struct store *s = store_tx_get_store(tx);
	const char *path = sw_skip_prefix(member, PROJECTS_DIR "/");
	const Pb__Volume *v =
		(const Pb__Volume *)store_find_by_name(s, PB__KIND__KIND_VOLUME, member);

	if (path != NULL) {
		sw_autofree char *stack = sw_strndup(path, strcspn(path, "/"));

		add_owner(owners, stack);
	} else if (v != NULL && stack_name(s, v->stack_id) != NULL) {
		add_owner(owners, stack_name(s, v->stack_id));
	} else if (v != NULL &&
		   msg_kv_get(v->spec->labels, v->spec->n_labels, STACK_LABEL) != NULL) {
		/* The stack is down, and its volume is still its own. */
		add_owner(owners, msg_kv_get(v->spec->labels, v->spec->n_labels, STACK_LABEL));
	}
	add_users_of(tx, member, owners);
}

/* A stack that is down has no users, but comes back to its data. One that was renamed to `stack` does not. */
static void add_former_users_of(const struct store_tx *tx, const char *member, const char *stack,
				char ***owners)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, member, &it)) != NULL;)
		for (size_t i = 0; i < c->n_former_places; i++) {
			const Pb__DataPlace *was = c->former_places[i];
			bool is_down =
				*was->stack != 0 && project_find_deployed(tx, was->stack) == NULL;

			if (is_down && !sw_streq(was->later_stack, stack))
				add_owner(owners, was->stack);
		}
}

char *restore_scope_name_others(const struct store_tx *tx, const char *member, const char *stack)
{
	sw_autostrv char **owners = NULL;
	struct sw_buf others = SW_BUF_INIT(4096);

	add_owner(&owners, stack);
	add_owners_of(tx, member, &owners);
	add_former_users_of(tx, member, stack, &owners);
	for (size_t i = 1; owners[i] != NULL; i++)
		sw_buf_addf(&others, "%s%s", i > 1 ? " and " : "", owners[i]);
	return others.len > 0 ? sw_buf_take(&others) : NULL;
}

char *restore_scope_doubt(const struct store_tx *tx, const char *member, const char *stack,
			  const char *operation)
{
	sw_autofree char *others = restore_scope_name_others(tx, member, stack);

	if (others == NULL)
		return NULL;
	sw_automsg Pb__BackupItem *item = project_describe_data(tx, member, NULL);
	sw_autofree char *shown = backup_item_display_name(item);

	return sw_asprintf("the %s replaces %s, and so affects %s", operation, shown, others);
}

/* Restored managers may know a volume by nothing but its name, which begins with its stack's. */
static void guess_owner(const Pb__VolumeGroup *g, const char *member, char ***owners)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const char *path = sw_skip_prefix(g->members[i]->name, PROJECTS_DIR "/");
		sw_autofree char *stack =
			path != NULL ? sw_strndup(path, strcspn(path, "/")) : NULL;
		const char *rest = stack != NULL ? sw_skip_prefix(member, stack) : NULL;

		if (rest != NULL && *rest == '_') {
			add_owner(owners, stack);
			return;
		}
	}
}

/* A member can stay only where it is, and a restore gives up a synchronous standby's disk. */
bool restore_scope_can_spare(const struct store *s, const Pb__VolumeGroup *g, uint64_t target_id)
{
	return g->sync == NULL && target_id == g->primary_id && row_primary_can_serve(s, g);
}

void restore_scope_describe(const struct store *s, const char *member,
			    Pb__VolumeBackupsReply *reply)
{
	struct store_tx *draft = store_tx_new(s, 0);
	sw_auto(gathering) struct gathering x = {0};
	sw_autostrv char **owners = NULL;
	const Pb__VolumeGroup *g = NULL;
	uint64_t target_id = 0;
	size_t n_own;

	if (members_gather(draft, member, &x, NULL) == 0)
		g = store_tx_get(draft, PB__KIND__KIND_VOLUME_GROUP, members_unite(draft, &x));
	else
		g = copies_find_group(draft, member);
	add_owners_of(draft, member, &owners);
	if (owners == NULL && g != NULL)
		guess_owner(g, member, &owners);
	n_own = owners != NULL;
	for (size_t i = 0; g != NULL && i < g->n_members; i++) {
		msg_add_str(&reply->members, &reply->n_members, g->members[i]->name);
		msg_add(&reply->data, &reply->n_data,
			project_describe_data(draft, g->members[i]->name, NULL));
		add_owners_of(draft, g->members[i]->name, &owners);
	}
	for (size_t i = n_own; g != NULL && owners != NULL && owners[i] != NULL; i++)
		msg_add_str(&reply->others, &reply->n_others, owners[i]);
	if (g != NULL &&
	    volumes_choose_restore_node(draft, g, "", &target_id, &(struct sw_error){0}) == 0 &&
	    restore_scope_can_spare(s, g, target_id))
		msg_set_str(&reply->sparing_node, row_node_name(s, target_id));
	store_tx_free(draft);
}
