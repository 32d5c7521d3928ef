/*
 * Begins a project's promotion. Each lost group takes its newest usable standby, or all take those of
 * one instant. The plan says what that gives up and whom else it affects, and a second call with its key
 * has the groups switch together (joint_restore.c).
 *
 * Nothing is begun if no data is lost, no standby is usable, or a group is busy.
 */
#include "manager/volumes/standby/project_promotion.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/restore/restore_scope.h"

/* One group of the project. */
struct piece {
	Pb__VolumeGroup *g;
	char *name;
	bool is_lost;
	const Pb__GroupMirror *copy; /* that takes its place, or NULL if it stays as it is */
};

struct promotion {
	struct store_tx *tx;
	const struct store *store;
	const char *stack;
	Pb__StackPromoteReply *reply;
	struct row_set groups;
	struct piece *pieces; /* one for each of `groups` */
	bool has_ungrouped_data;
};

static void promotion_fini(struct promotion *p)
{
	for (size_t i = 0; i < p->groups.n; i++)
		free(p->pieces[i].name);
	free(p->pieces);
	row_set_fini(&p->groups);
}

static struct piece *end_of_pieces(const struct promotion *p)
{
	return p->pieces + p->groups.n;
}

static void add_line(const struct promotion *p, char *owned_text)
{
	msg_add(&p->reply->lines, &p->reply->n_lines, owned_text);
}

static void add_doubt(const struct promotion *p, char *owned_text)
{
	msg_add(&p->reply->doubts, &p->reply->n_doubts, owned_text);
}

static void add_choice(const struct promotion *p, const char *label, const char *subcommand)
{
	Pb__Choice *choice = msg_new(&pb__choice__descriptor);

	msg_set_str(&choice->label, label);
	choice->command = sw_asprintf("swarmctl stack %s %s", subcommand, p->stack);
	msg_add(&p->reply->choices, &p->reply->n_choices, choice);
}

/* ---- finding the copies ---- */

/* Such data has no key that protects it, so only a backup could bring it back. */
static void note_ungrouped_data(struct promotion *p, const char *name)
{
	sw_autofree char *shown = member_display_name(name);
	struct copy_iter it = {0};

	p->has_ungrouped_data = true;
	for (const Pb__VolumeCopy *c; (c = copies_next(p->tx, name, &it)) != NULL;)
		add_doubt(p, sw_asprintf("%s on %s has no standby, and stays as it is.", shown,
					 row_node_name(p->store, c->node_id)));
}

static void load_pieces(struct promotion *p)
{
	sw_autostrv char **names = project_list_data(p->tx, p->stack);

	for (size_t i = 0; i < sw_strv_len(names); i++) {
		const Pb__VolumeGroup *g = copies_find_group(p->tx, names[i]);

		if (g != NULL)
			row_set_add(&p->groups, p->tx, g->id);
		else
			note_ungrouped_data(p, names[i]);
	}
	p->pieces = sw_new_n(struct piece, p->groups.n + 1);
	for (size_t i = 0; i < p->groups.n; i++) {
		Pb__VolumeGroup *g = p->groups.items[i];

		p->pieces[i] = (struct piece){g, group_display_name(g),
					      .is_lost = !row_primary_can_serve(p->store, g)};
	}
}

/* There is more to choose from than a lost copy and its mirrors, which `volume promote` explains. */
static bool needs_own_decision(const Pb__VolumeGroup *g)
{
	return g->sync != NULL || g->newer != NULL || g->ahead_id != 0;
}

static bool is_usable(const struct promotion *p, const Pb__VolumeGroup *g, const Pb__GroupMirror *m)
{
	const Pb__Node *n = store_node(p->store, m->node_id);
	sw_auto(gathering) struct gathering x = {0};

	if (n == NULL || m->is_dropped || m->instant_ms == 0 || m->node_id == g->primary_id ||
	    needs_own_decision(g))
		return false;
	members_gather_group(p->tx, g, &x);
	return members_check_node(p->tx, NULL, g, &x, n, NULL) == 0;
}

/* Returns the newest usable mirror, or NULL. Unless `joint_id` is 0, the mirror must have it. */
static const Pb__GroupMirror *find_copy(const struct promotion *p, const Pb__VolumeGroup *g,
					uint64_t joint_id)
{
	const Pb__GroupMirror *best = NULL;

	for (size_t i = 0; i < g->n_mirrors; i++) {
		const Pb__GroupMirror *m = g->mirrors[i];
		bool is_newer = best == NULL || m->instant_ms > best->instant_ms;

		if (is_newer && (joint_id == 0 || m->joint_id == joint_id) && is_usable(p, g, m))
			best = m;
	}
	return best;
}

/* A backup may have updated the mirror by itself, which its node has yet to report. */
static bool may_have_changed(const Pb__VolumeGroup *g, const Pb__GroupMirror *m)
{
	return group_backup(g)->is_running && g->backup->node_id == m->node_id;
}

static bool is_wanted(const struct piece *x, bool wants_all)
{
	return wants_all || x->copy != NULL;
}

static bool all_have_instant(const struct promotion *p, uint64_t joint_id, bool wants_all)
{
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++)
		if (is_wanted(x, wants_all) && find_copy(p, x->g, joint_id) == NULL)
			return false;
	return true;
}

/* Returns the joint_id of the latest instant that all groups have, or all that are replaced. Else 0. */
static uint64_t find_common_instant(const struct promotion *p, bool wants_all)
{
	const Pb__GroupMirror *best = NULL;

	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++)
		for (size_t i = 0; is_wanted(x, wants_all) && i < x->g->n_mirrors; i++) {
			const Pb__GroupMirror *m = x->g->mirrors[i];
			bool is_newer = best == NULL || m->instant_ms > best->instant_ms;

			if (m->joint_id != 0 && is_newer &&
			    all_have_instant(p, m->joint_id, wants_all))
				best = m;
		}
	return best != NULL ? best->joint_id : 0;
}

static size_t count_replaced(const struct promotion *p)
{
	size_t n = 0;

	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++)
		n += x->copy != NULL;
	return n;
}

static void choose_instant(struct promotion *p, uint64_t joint_id, bool wants_all)
{
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++)
		if (is_wanted(x, wants_all))
			x->copy = find_copy(p, x->g, joint_id);
}

static int fail_without_copy(const struct promotion *p, struct sw_error *err)
{
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		sw_autofree char *command = tie_command("promote", x->g->members[0]->name);

		if (x->is_lost && needs_own_decision(x->g))
			return sw_fail(err, SW_EPRECOND, "%.200s needs a decision of its own: %s",
				       x->name, command);
	}
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++)
		if (x->is_lost)
			return sw_fail(
				err, SW_EPRECOND,
				"%.200s has no complete standby on a node that can run its "
				"tasks. \"swarmctl stack backups %s\" lists what else there is",
				x->name, p->stack);
	if (p->groups.n > 0 && !p->has_ungrouped_data)
		return sw_fail(err, SW_EPRECOND,
			       "%s has lost no data: all of it is on nodes that are up (swarmctl "
			       "stack data %s)",
			       p->stack, p->stack);
	if (p->has_ungrouped_data || project_find_deployed(p->tx, p->stack) != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "%s has lost no data that has a standby (x-swarm-standby)",
			       p->stack);
	return sw_fail(err, SW_ENOTFOUND,
		       "there is no stack %.100s, nor any data of it (swarmctl stack ls)",
		       p->stack);
}

static int choose_copies(struct promotion *p, bool wants_all, struct sw_error *err)
{
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++)
		x->copy = x->is_lost ? find_copy(p, x->g, 0) : NULL;
	if (count_replaced(p) == 0)
		return fail_without_copy(p, err);
	uint64_t joint_id = find_common_instant(p, wants_all);
	bool is_one_group = (wants_all ? p->groups.n : count_replaced(p)) == 1;

	if (wants_all && (p->has_ungrouped_data || (joint_id == 0 && !is_one_group)))
		return sw_fail(
			err, SW_EPRECOND,
			"the standbys of %s do not have all of its data at one instant. Leave "
			"out --common-instant, or restore a backup (swarmctl stack backups %s)",
			p->stack, p->stack);
	if (joint_id != 0 && !is_one_group)
		choose_instant(p, joint_id, wants_all);
	return 0;
}

static int check_pieces(const struct promotion *p, struct sw_error *err)
{
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		if (x->copy != NULL && volumes_check_is_steady(p->store, x->g, err) != 0)
			return err->code;
		if (x->copy != NULL && !x->is_lost &&
		    volumes_check_tasks_can_stop(p->tx, x->g, err) != 0)
			return err->code;
	}
	return 0;
}

/* ---- saying what is given up ---- */

static const char *describe_loss(const struct promotion *p, const Pb__VolumeGroup *g)
{
	if (row_disk_has_failed(p->store, g->primary_id))
		return "has a failed disk";
	return *g->problem != 0 ? "has lost data"
				: "is out of reach, and may still be running its tasks";
}

static void describe_lost_nodes(const struct promotion *p)
{
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		bool is_first = x->is_lost;

		for (const struct piece *earlier = p->pieces; earlier < x; earlier++)
			is_first &= !earlier->is_lost || earlier->g->primary_id != x->g->primary_id;
		if (is_first)
			add_line(p, sw_asprintf("%s %s.", row_node_name(p->store, x->g->primary_id),
						describe_loss(p, x->g)));
	}
}

static void describe_replacement(const struct promotion *p, const struct piece *x)
{
	const Pb__GroupMirror *newest = find_copy(p, x->g, 0);
	sw_autofree char *left_out = left_out_of_group(p->tx, x->g);
	char instant[32];

	sw_time_rfc3339(x->copy->instant_ms, instant);
	add_line(p, sw_asprintf("%s will continue from the copy on %s, which lacks all writes "
				"after %.10s %.8s UTC, %s ago.",
				x->name, row_node_name(p->store, x->copy->node_id), instant,
				instant + 11,
				age_text(store_tx_now(p->tx) - x->copy->instant_ms).text));
	if (newest->instant_ms > x->copy->instant_ms)
		add_line(p, sw_asprintf("%s has a later copy of it, which matches no other data.",
					row_node_name(p->store, newest->node_id)));
	for (size_t i = 0; i < x->g->n_members; i++) {
		sw_autofree char *member = member_display_name(x->g->members[i]->name);
		sw_autofree char *neighbors =
			restore_scope_doubt(p->tx, x->g->members[i]->name, p->stack, "promotion");

		if (neighbors != NULL)
			add_doubt(p, sw_asprintf("T%s.", neighbors + 1));
		if (group_mirror_lacks(x->copy, x->g->members[i]->name))
			add_doubt(p,
				  sw_asprintf("%s was added after that copy, and may start empty.",
					      member));
	}
	if (left_out != NULL)
		add_doubt(p, sw_asprintf("The tasks will start without %s.", left_out));
}

static void describe_remainder(const struct promotion *p, const struct piece *x)
{
	sw_autofree char *command = tie_command("promote", x->g->members[0]->name);

	if (!x->is_lost)
		add_doubt(p, sw_asprintf("%s on %s keeps its later writes, so it will no longer "
					 "match the promoted data.",
					 x->name, row_node_name(p->store, x->g->primary_id)));
	else if (needs_own_decision(x->g))
		add_doubt(p,
			  sw_asprintf("%s is not promoted with the rest, and needs a decision of "
				      "its own (%s).",
				      x->name, command));
	else
		add_doubt(p,
			  sw_asprintf("%s has no complete standby, so its tasks will keep waiting.",
				      x->name));
}

/* Returns why the copies may not match each other, or NULL. */
static const char *find_why_apart(const struct promotion *p)
{
	const Pb__GroupMirror *first = NULL;
	const char *why = NULL;

	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		if (x->copy == NULL || count_replaced(p) == 1)
			continue;
		first = first ?: x->copy;
		if (x->copy->joint_id == 0 || x->copy->joint_id != first->joint_id)
			return "The copies are not of one instant, so they may not match each "
			       "other.";
		if (may_have_changed(x->g, x->copy))
			why = "A backup is updating the copies, so they may not be of one instant.";
	}
	return why;
}

static void offer_choices(const struct promotion *p)
{
	bool has_survivor = false, has_backups = true;

	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		has_survivor |= !x->is_lost && x->copy == NULL;
		has_backups &= group_backup(x->g)->instant_ms != 0;
	}
	if (has_survivor && !p->has_ungrouped_data && find_common_instant(p, true) != 0)
		add_choice(p,
			   "To take all the data back to one instant, and keep what that replaces",
			   "promote --common-instant");
	else if (p->reply->n_doubts > 0 && has_backups)
		add_choice(p, "To take all the data back to its last backup", "restore");
}

static void add_data(const struct promotion *p, const struct piece *x)
{
	Pb__PromotedData *data = msg_new(&pb__promoted_data__descriptor);

	msg_set_str(&data->name, x->name);
	msg_set_str(&data->from, row_node_name(p->store, x->g->primary_id));
	data->is_lost = x->is_lost;
	data->group_id = x->g->id;
	if (x->copy != NULL) {
		msg_set_str(&data->to, row_node_name(p->store, x->copy->node_id));
		data->instant_ms = x->copy->instant_ms;
	}
	msg_add(&p->reply->data, &p->reply->n_data, data);
}

/* A copy that has become newer gives up less, so the instants are no part of the key. */
static uint64_t make_key(const struct promotion *p)
{
	uint64_t key = 0;

	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		const uint64_t parts[] = {key, x->g->id, x->g->members[0]->epoch, x->is_lost,
					  x->copy != NULL ? x->copy->node_id : 0};

		key = sw_hash(parts, sizeof parts);
	}
	for (size_t i = 0; i < p->reply->n_doubts; i++)
		key = key * 31 + sw_hash_str(p->reply->doubts[i]);
	return key | 1;
}

static void describe(const struct promotion *p)
{
	const char *why_apart = find_why_apart(p);

	describe_lost_nodes(p);
	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		add_data(p, x);
		(x->copy != NULL ? describe_replacement : describe_remainder)(p, x);
	}
	if (why_apart != NULL)
		add_doubt(p, sw_strdup(why_apart));
	else if (count_replaced(p) > 1)
		add_line(p, sw_strdup("These copies are of one instant."));
	add_line(p, sw_strdup("Any data that a copy replaces will be set aside on its node as kept "
			      "data."));
	offer_choices(p);
	p->reply->key = make_key(p);
	p->reply->is_deployed = project_find_deployed(p->tx, p->stack) != NULL;
}

/* ---- beginning ---- */

static void begin(const struct promotion *p)
{
	sw_auto(row_set) struct row_set promoted = {0};
	Pb__VolumeReply started = PB__VOLUME_REPLY__INIT;

	for (struct piece *x = p->pieces; x < end_of_pieces(p); x++) {
		if (x->copy == NULL)
			continue;
		Pb__VolumeGroup *g = row_set_add(&promoted, p->tx, x->g->id);

		volumes_begin_operation(p->tx, g, PB__GROUP_STATE__GROUP_PROMOTING,
					x->copy->node_id, &started);
		msg_set_str(&g->operation->project, p->stack);
		p->reply->operation_id = p->reply->operation_id ?: started.operation_id;
	}
	joint_restore_join(&promoted);
	row_set_save(&promoted, p->tx);
}

int project_promote(struct store_tx *tx, const Pb__StackPromoteRequest *r,
		    Pb__StackPromoteReply *reply, struct sw_error *err)
{
	sw_auto(promotion) struct promotion p = {tx, store_tx_get_store(tx), r->stack, reply};

	load_pieces(&p);
	int rc = choose_copies(&p, r->common_instant, err) ?: check_pieces(&p, err);
	if (rc != 0)
		return rc;
	describe(&p);
	if (r->confirmed_key == reply->key)
		begin(&p);
	return 0;
}
