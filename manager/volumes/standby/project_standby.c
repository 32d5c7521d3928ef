#include "manager/volumes/standby/project_standby.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/project_data.h"
#include "proto/standby/project_standby.h"

/* The groups that have their standby by one project's key. It borrows the rows. */
struct siblings {
	const Pb__VolumeGroup **groups;
	size_t n;
};

static void siblings_fini(struct siblings *s)
{
	free(s->groups);
}

static void add_once(struct siblings *s, const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < s->n; i++)
		if (s->groups[i]->id == g->id)
			return;
	msg_add(&s->groups, &s->n, (void *)g);
}

/* `g` stands in for its stored row, since a pass may have changed it. */
static struct siblings find_siblings(const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	const char *project = g->policy->standby_project;
	sw_autostrv char **names = project_list_data(tx, project);
	struct siblings s = {0};

	for (size_t i = 0; i < sw_strv_len(names); i++) {
		const Pb__VolumeGroup *other = copies_find_group(tx, names[i]);

		if (other != NULL && other->id == g->id)
			other = g;
		if (other != NULL && sw_streq(group_policy(other)->standby_project, project))
			add_once(&s, other);
	}
	add_once(&s, g);
	return s;
}

static struct siblings select_by_primary(const struct siblings *all, uint64_t primary_id)
{
	struct siblings s = {0};

	for (size_t i = 0; i < all->n; i++)
		if (all->groups[i]->primary_id == primary_id)
			add_once(&s, all->groups[i]);
	return s;
}

static size_t count_standbys_on(const struct siblings *s, uint64_t node_id)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n; i++)
		n += group_has_project_standby_on(s->groups[i], node_id);
	return n;
}

/* ---- choosing the node ---- */

static bool can_take(const struct store_tx *tx, const Pb__VolumeGroup *g, const Pb__Node *n)
{
	sw_auto(gathering) struct gathering x = {0};

	if (n == NULL || g->primary_id == n->id)
		return false;
	members_gather_group(tx, g, &x);
	return members_check_node(tx, NULL, g, &x, n, NULL) == 0;
}

static bool can_take_all(const struct store_tx *tx, const struct siblings *s, const Pb__Node *n)
{
	for (size_t i = 0; i < s->n; i++)
		if (!can_take(tx, s->groups[i], n))
			return false;
	return true;
}

/* Each group chooses for itself. All come to the same node, because each choice only adds to its lead. */
static uint64_t choose_common_node(const struct store_tx *tx, const struct siblings *s)
{
	const struct store *store = store_tx_get_store(tx);

	SW_ASSERT(s->n > 0);
	uint64_t salt = sw_hash_str(s->groups[0]->policy->standby_project);
	uint64_t best_id = 0, best_score = 0;
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		uint32_t spread =
			(uint32_t)sw_hash((uint64_t[]){salt, o->id}, 2 * sizeof(uint64_t));
		uint64_t score = (uint64_t)(count_standbys_on(s, o->id) + 1) << 32 | spread;

		if (score > best_score && can_take_all(tx, s, (const Pb__Node *)o)) {
			best_id = o->id;
			best_score = score;
		}
	}
	return best_id;
}

static bool has_lost_data(const struct store *store, const struct siblings *s)
{
	for (size_t i = 0; i < s->n; i++)
		if (!row_primary_can_serve(store, s->groups[i]))
			return true;
	return false;
}

uint64_t project_standby_choose_node(const struct store_tx *tx, const Pb__VolumeGroup *g,
				     bool is_old_fit)
{
	if (*group_policy(g)->standby_project == 0)
		return 0;
	sw_auto(siblings) struct siblings all = find_siblings(tx, g);
	uint64_t old_id = is_old_fit ? group_find_standby(g)->node_id : 0;

	if (is_old_fit && count_standbys_on(&all, old_id) == all.n)
		return old_id;
	/* Its mirror may be a part of the only instant that a promotion could return to. */
	if (is_old_fit && has_lost_data(store_tx_get_store(tx), &all))
		return old_id;
	uint64_t node_id = choose_common_node(tx, &all);

	if (node_id != 0)
		return node_id;
	/* What one node can lose at once still gets one instant. */
	sw_auto(siblings) struct siblings neighbors = select_by_primary(&all, g->primary_id);

	if (is_old_fit && count_standbys_on(&neighbors, old_id) == neighbors.n)
		return old_id;
	return choose_common_node(tx, &neighbors);
}

void project_standby_release_if_left(const struct store_tx *tx, Pb__VolumeGroup *g)
{
	if (*group_policy(g)->standby_project == 0)
		return;
	const Pb__Stack *stack = project_find_deployed(tx, g->policy->standby_project);

	for (size_t i = 0; i < g->n_members; i++)
		if (stack == NULL || project_mounts(tx, stack, g->members[i]->name))
			return;
	msg_set_str(&g->policy->standby_project, "");
}

/* ---- advice ---- */

char *project_standby_advise(const Pb__VolumeGroup *g)
{
	const char *project = group_policy(g)->standby_project;

	return *project != 0 ? sw_asprintf("swarmctl stack promote %s", project) : NULL;
}

static char *explain_split(const struct store_tx *tx, const struct siblings *s)
{
	const Pb__GroupMirror *standby = group_find_standby(s->groups[0]);

	if (s->n > PROJECT_STANDBY_GROUPS_MAX)
		return sw_asprintf("it has over %d separate groups of volumes",
				   PROJECT_STANDBY_GROUPS_MAX);
	/* A missing standby and lost data have alerts of their own. */
	if (standby == NULL || count_standbys_on(s, standby->node_id) == s->n ||
	    has_lost_data(store_tx_get_store(tx), s) || choose_common_node(tx, s) != 0)
		return NULL;
	return sw_strdup(
		"no node is up that has none of its data, and could run all of its services "
		"with data. Add such a node, or bring the data together with \"swarmctl "
		"volume move\"");
}

/* Returns how many moves it takes until the node can have all standbys, or 0 if none would lead there. */
static size_t count_moves_to_free(const struct store_tx *tx, const struct siblings *s,
				  uint64_t node_id)
{
	const Pb__Node *n = store_node(store_tx_get_store(tx), node_id);
	size_t n_moves = 0;

	for (size_t i = 0; i < s->n; i++) {
		if (s->groups[i]->primary_id == node_id)
			n_moves++;
		else if (!can_take(tx, s->groups[i], n))
			return 0;
	}
	return n_moves;
}

/* Returns the first of the fewest moves that free a node, or NULL. */
static char *advise_move(const struct store_tx *tx, const struct siblings *s)
{
	const struct store *store = store_tx_get_store(tx);
	size_t n_fewest = SIZE_MAX;
	char *command = NULL;

	for (size_t i = 0; s->n <= PROJECT_STANDBY_GROUPS_MAX && i < s->n; i++) {
		const Pb__VolumeGroup *g = s->groups[i];
		size_t n_moves = count_moves_to_free(tx, s, g->primary_id);

		for (size_t k = 0; n_moves != 0 && n_moves < n_fewest && k < s->n; k++) {
			uint64_t to_id = s->groups[k]->primary_id;

			if (!can_take(tx, g, store_node(store, to_id)))
				continue;
			sw_autofree char *move = tie_command("move", g->members[0]->name);

			free(command);
			command = sw_asprintf("%s %s", move, row_node_name(store, to_id));
			n_fewest = n_moves;
		}
	}
	return command;
}

char *project_standby_explain_split(const struct store *s, int64_t now_ms, const Pb__VolumeGroup *g,
				    char **ret_command)
{
	if (*group_policy(g)->standby_project == 0)
		return NULL;
	struct store_tx *tx = store_tx_new(s, now_ms);
	sw_auto(siblings) struct siblings all = find_siblings(tx, g);
	char *why = all.groups[0] == g ? explain_split(tx, &all) : NULL;

	*ret_command = why != NULL ? advise_move(tx, &all) : NULL;
	store_tx_free(tx);
	return why;
}
