#include "manager/volumes/carry/carry_plan.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/anonymous.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "manager/data/places.h"
#include "manager/data/release_spec.h"
#include "manager/data/replaced_data.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/carry/carry.h"
#include "manager/volumes/carry/mounters.h"
#include "manager/volumes/row.h"
#include "proto/data/volume_group.h"
#include "proto/deploy/plan.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

enum { CARRIES_MAX = 200 }; /* in one deploy; the checks of each read all mounts of its services */

/* Where a request's copies are reported. */
struct outcome {
	Pb__CarryList **carries;
	char ***warnings;
	size_t *n_warnings;
	uint64_t group_id; /* of the last copy */
};

static int begin(struct store_tx *tx, const struct carry *c, struct outcome *out,
		 struct sw_error *err)
{
	SW_ASSERT(c->from != NULL);
	const Pb__VolumeCopy *replaced = copies_find_for_slot(tx, c->to, c->service_id, c->slot)
						 ?: copies_next(tx, c->to, &(struct copy_iter){0});
	Pb__Carry *item = msg_new(&pb__carry__descriptor);

	msg_set_str(&item->from, c->from->name);
	msg_set_str(&item->to, c->to);
	msg_set_str(&item->own_path, c->own_path);
	item->service_id = c->service_id;
	item->slot = c->slot;
	item->from_node_id = c->from->node_id;
	item->to_node_id = replaced != NULL ? replaced->node_id : 0;
	if (*out->carries == NULL)
		*out->carries = msg_new(&pb__carry_list__descriptor);
	msg_add(&(*out->carries)->items, &(*out->carries)->n_items, item);
	/* An anonymous volume is no tie until its service knows of it. */
	if (volume_name_is_anonymous(c->to))
		anonymous_foresee_targets(tx, c->service_id, /* image */ NULL);
	if (carry_begin(tx, c, &out->group_id, err) != 0)
		return err->code;
	mounters_warn(tx, c->from, out->warnings, out->n_warnings);
	left_behind_clear(tx, c->from);
	return 0;
}

static int begin_in_deploy(struct data_review *r, const struct carry *c, Pb__StackApplyReply *reply,
			   struct sw_error *err)
{
	struct outcome out = {&reply->carries, &reply->warnings, &reply->n_warnings};
	sw_autofree char *from = member_display_name(c->from->name),
			 *to = member_display_name(c->to);

	replaced_data_judge(r, c->from, c->to, c->service_id, c->slot);
	if (begin(r->tx, c, &out, err) != 0)
		return err->code;
	msg_add(&reply->notes, &reply->n_notes,
		sw_asprintf("%s gets a copy of %s; its tasks stop meanwhile", to, from));
	return 0;
}

static int refuse_part(const char *from_name, const char *to_name, struct sw_error *err)
{
	sw_autofree char *from = member_display_name(from_name), *to = member_display_name(to_name);

	return sw_fail(
		err, SW_EINVAL,
		"can't copy %.150s to %.150s: only a whole directory is copied, and only to a "
		"local volume or a stack's directory that is not inside it",
		from, to);
}

static int refuse_too_many(size_t n, struct sw_error *err)
{
	return sw_fail(
		err, SW_ETOOBIG,
		"this would copy %zu volumes or directories, and the limit for one deploy is "
		"%d: change fewer mounts at a time",
		n, CARRIES_MAX);
}

static int carry_loss(struct data_review *r, struct loss *l, bool names_destination,
		      Pb__StackApplyReply *reply, struct sw_error *err)
{
	if (!l->can_carry)
		return refuse_part(l->from, l->to, err);
	const struct carry c = {copies_find(r->tx, l->from, l->node_id),
				l->place->own_path,
				l->to,
				l->heir_id,
				l->place->slot,
				names_destination};

	l->is_carried = true;
	return begin_in_deploy(r, &c, reply, err);
}

/* ---- --carry-data ---- */

/* Returns the original of an offered pair, or NULL if the service has since gone another way. */
static const Pb__VolumeCopy *find_offered(const struct store_tx *tx, const Pb__Carry *c)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, c->service_id);

	if (s == NULL || s->removing)
		return NULL;
	sw_auto(places) struct places places = places_of_slot(s, c->slot, NULL);

	if (places_find_name(&places, c->to) == NULL || places_find_name(&places, c->from) != NULL)
		return NULL;
	return copies_find_for_slot(tx, c->from, c->service_id, c->slot);
}

static Pb__Carry *make_offer(const char *from, const char *to, const Pb__DataPlace *was,
			     uint64_t service_id)
{
	Pb__Carry *c = msg_new(&pb__carry__descriptor);

	msg_set_str(&c->from, from);
	msg_set_str(&c->to, to);
	msg_set_str(&c->own_path, was->own_path);
	c->service_id = service_id;
	c->slot = was->slot;
	return c;
}

/* After `down`, the numbers of the generations begin again. */
static bool is_offered_by(const Pb__StackGeneration *g, const Pb__DataPlace *was)
{
	return was != NULL && was->generation == g->generation && was->left_ms == g->created_ms &&
	       sw_streq(was->stack, g->spec->name);
}

static void add_recorded_offers(const struct store_tx *tx, const Pb__StackGeneration *last,
				Pb__CarryList *offers)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		const Pb__VolumeCopy *c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, o->id);

		if (c == NULL || !is_offered_by(last, c->hidden_from))
			continue;
		sw_auto(way_back) struct way_back way = left_behind_find_way_back(tx, c);

		if (way.to != NULL)
			msg_add(&offers->items, &offers->n_items,
				make_offer(c->name, way.to, c->hidden_from, way.service->id));
	}
}

/* An operator has chosen those files, so the old ones must not be put over them. */
static bool has_got_other_files(const struct store_tx *tx, const char *name, int64_t since_ms)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;
	/* A format without a history shows at least the last carry. */
	bool has_got_copy = m != NULL && m->copy_ms >= since_ms;

	return has_got_copy || undo_log_has_replaced(store_tx_get_store(tx), name, since_ms);
}

static int carry_offers(struct data_review *r, const Pb__StackGeneration *last,
			Pb__StackApplyReply *reply, struct sw_error *err)
{
	sw_automsg Pb__CarryList *offers = msg_new(&pb__carry_list__descriptor);

	add_recorded_offers(r->tx, last, offers);
	if (offers->n_items > CARRIES_MAX)
		return refuse_too_many(offers->n_items, err);
	for (size_t i = 0; i < offers->n_items; i++) {
		const Pb__Carry *offer = offers->items[i];
		const struct carry c = {find_offered(r->tx, offer), offer->own_path, offer->to,
					offer->service_id, offer->slot};

		if (c.from == NULL || has_got_other_files(r->tx, c.to, last->created_ms))
			continue;
		if (begin_in_deploy(r, &c, reply, err) != 0)
			return err->code;
	}
	return 0;
}

/* Scripts may always pass the option, so a pair that is only a guess must not fail their deploy. */
static bool is_wanted(const struct loss *l)
{
	bool is_possible = l->can_carry && !l->has_rival && l->keeper == NULL;

	return loss_is_for_carry_data(l) && !l->is_carried && (is_possible || l->is_same_service);
}

int carry_plan_losses(struct data_review *r, uint64_t stack_id, Pb__StackApplyReply *reply,
		      struct sw_error *err)
{
	const Pb__StackGeneration *last = release_find_current(store_tx_get_store(r->tx), stack_id);
	size_t n_wanted = 0;

	if (reply->carries == NULL)
		reply->carries = msg_new(&pb__carry_list__descriptor);
	for (size_t i = 0; i < r->losses.n; i++)
		n_wanted += is_wanted(&r->losses.items[i]);
	if (n_wanted > CARRIES_MAX)
		return refuse_too_many(n_wanted, err);
	for (size_t i = 0; i < r->losses.n; i++)
		if (is_wanted(&r->losses.items[i]) &&
		    carry_loss(r, &r->losses.items[i], /* names_destination */ false, reply, err) !=
			    0)
			return err->code;
	/* With pairs of its own, the option is about those. The last deploy may have meant to start empty. */
	if (reply->carries->n_items == 0 && last != NULL && carry_offers(r, last, reply, err) != 0)
		return err->code;
	if (reply->carries->n_items == 0)
		plan_warn_about_command(
			reply,
			"--carry-data: nothing is copied, because neither this deploy nor the "
			"last one gave a mount another source. \"swarmctl status\" lists the "
			"data that was left behind, and how to bring it back");
	return 0;
}

void carry_plan_record_offers(const struct data_review *r, uint64_t generation)
{
	for (size_t i = 0; i < r->losses.n; i++) {
		const struct loss *l = &r->losses.items[i];

		if (loss_is_for_carry_data(l) && l->can_carry && !l->has_rival && !l->is_carried)
			left_behind_note_offer(r->tx, l, generation);
	}
}

/* ---- a pair that the user names ---- */

/* Of several nodes' data under one name, hidden data is meant, and otherwise the latest. */
static int find_original(const struct store_tx *tx, const char *name, const Pb__VolumeCopy **ret,
			 struct sw_error *err)
{
	struct copy_iter it = {0};

	*ret = NULL;
	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;) {
		bool is_hidden = c->hidden_from != NULL;
		bool best_is_hidden = *ret != NULL && (*ret)->hidden_from != NULL;

		if (*ret == NULL || is_hidden > best_is_hidden ||
		    (is_hidden == best_is_hidden && c->last_used_ms > (*ret)->last_used_ms))
			*ret = c;
	}
	if (*ret != NULL)
		return 0;
	sw_autofree char *shown = member_display_name(name);

	return sw_fail(
		err, SW_ENOTFOUND,
		"there is no data named %.200s to carry (\"swarmctl volume ls\" lists the names)",
		shown);
}

/* Sets the carry's service and slot if the service mounts its destination. */
static int try_mounter(const Pb__Service *s, struct carry *c, struct sw_error *err)
{
	if (!service_has_places(s) || s->removing || c->service_id != 0)
		return 0;
	for (uint32_t slot = 1; slot <= places_count_slots(s); slot++) {
		sw_auto(places) struct places places = places_of_slot(s, slot, NULL);
		const struct place *p = places_find_name(&places, c->to);

		if (p == NULL || tie_hold_on_slot(s, slot, c->to) == HOLD_NONE)
			continue;
		if (!place_is_whole_directory(p))
			return refuse_part(c->from->name, c->to, err);
		c->service_id = s->id;
		c->slot = slot;
		break;
	}
	return 0;
}

/* Looks among the declared services if there are any, and otherwise among all. */
static int find_mounter(const struct store_tx *tx, const struct stack_index *declared,
			struct carry *c, struct sw_error *err)
{
	struct store_iter it = {0};

	for (size_t i = 0; declared != NULL && i < declared->spec->n_services; i++) {
		const char *name = declared->spec->services[i]->name;

		if (try_mounter(store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, name), c, err) !=
		    0)
			return err->code;
	}
	for (const struct store_object *o;
	     declared == NULL &&
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_SERVICE, &it)) != NULL;)
		if (try_mounter((const Pb__Service *)o, c, err) != 0)
			return err->code;
	if (c->service_id != 0)
		return 0;
	sw_autofree char *shown = member_display_name(c->to);

	return sw_fail(err, SW_ENOTFOUND,
		       "no service%s keeps data in %.200s, so nothing can be carried there",
		       declared != NULL ? " of this deploy" : "", shown);
}

static const Pb__DataPlace *last_place_of(const Pb__VolumeCopy *c)
{
	static const Pb__DataPlace none = PB__DATA_PLACE__INIT;

	if (c->hidden_from != NULL)
		return c->hidden_from;
	return c->n_former_places > 0 ? c->former_places[c->n_former_places - 1] : &none;
}

/* A carry that owns its strings, since beginning it ends the record that they come from. */
struct named_carry {
	struct carry carry;
	char *to, *own_path;
};

static void named_carry_fini(struct named_carry *n)
{
	free(n->to);
	free(n->own_path);
}

static int follow_way_back(const struct store_tx *tx, struct named_carry *n, struct sw_error *err)
{
	const Pb__VolumeCopy *from = n->carry.from;
	sw_autofree char *shown = member_display_name(from->name);

	if (from->hidden_from == NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"no service has left %.200s behind: also name the volume or directory "
			"that is to get its files",
			shown);
	sw_auto(way_back) struct way_back way = left_behind_find_way_back(tx, from);

	if (way.to == NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"service %.100s has no volume at %.150s that could take the files of "
			"%.150s: mount one there, or name another one",
			from->hidden_from->service, from->hidden_from->target, shown);
	n->to = take_ptr(&way.to);
	n->carry.to = n->to;
	n->carry.service_id = way.service->id;
	n->carry.slot = way.slot;
	return 0;
}

static int resolve_pair(const struct store_tx *tx, const struct stack_index *declared,
			const char *from_text, const char *to_text, struct named_carry *ret,
			struct sw_error *err)
{
	sw_autofree char *name = member_parse_name(from_text);

	int rc = find_original(tx, name, &ret->carry.from, err);

	if (rc != 0)
		return rc;
	SW_ASSERT(ret->carry.from != NULL);
	const Pb__DataPlace *was = last_place_of(ret->carry.from);

	ret->own_path = sw_strdup(was->own_path);
	ret->carry.own_path = ret->own_path;
	if (*to_text == 0)
		return follow_way_back(tx, ret, err);
	ret->to = member_parse_name(to_text);
	ret->carry.to = ret->to;
	ret->carry.replaces_anything = true;
	if (was->is_part)
		return refuse_part(name, ret->to, err);
	return find_mounter(tx, declared, &ret->carry, err);
}

static bool is_offered(const struct loss *l)
{
	return l->can_carry && !l->has_rival;
}

static bool has_offer(const struct losses *losses, const char *from)
{
	for (size_t i = 0; i < losses->n; i++)
		if (sw_streq(losses->items[i].from, from) && is_offered(&losses->items[i]))
			return true;
	return false;
}

/* Returns how many losses the pair names, or an error. */
static int carry_named_losses(struct data_review *r, const Pb__CarryPair *pair,
			      Pb__StackApplyReply *reply, struct sw_error *err)
{
	sw_autofree char *from = member_parse_name(pair->from);
	sw_autofree char *to = *pair->to != 0 ? member_parse_name(pair->to) : NULL;
	/* If several services lose the data, a pair without a destination means those that can take it. */
	bool wants_offers = to == NULL && has_offer(&r->losses, from);
	int n_named = 0;

	for (size_t i = 0; i < r->losses.n; i++) {
		struct loss *l = &r->losses.items[i];

		if (!sw_streq(l->from, from) || l->to == NULL ||
		    (to != NULL && !sw_streq(l->to, to)))
			continue;
		if (wants_offers && !is_offered(l))
			continue;
		if (!l->is_carried && carry_loss(r, l, to != NULL, reply, err) != 0)
			return err->code;
		n_named++;
	}
	return n_named;
}

/* Returns one of the losses of the data, or NULL. With `is_carried`, ends them all. */
static const struct loss *find_losses(struct data_review *r, const char *from, bool is_carried)
{
	const struct loss *found = NULL;

	for (size_t i = 0; i < r->losses.n; i++)
		if (sw_streq(r->losses.items[i].from, from)) {
			r->losses.items[i].is_carried |= is_carried;
			found = &r->losses.items[i];
		}
	return found;
}

static void warn_of_repeat(const char *from_name, Pb__StackApplyReply *reply)
{
	sw_autofree char *from = member_display_name(from_name);

	plan_warn_about_command(
		reply,
		"--carry: nothing is copied from %s, because no service leaves it "
		"behind. It may have been carried already, or dismissed. Leave the option out",
		from);
}

static int carry_pair(struct data_review *r, const Pb__CarryPair *pair, Pb__StackApplyReply *reply,
		      struct sw_error *err)
{
	int n_named = carry_named_losses(r, pair, reply, err);

	if (n_named != 0)
		return n_named < 0 ? n_named : 0;
	sw_autofree char *name = member_parse_name(pair->from);
	const struct loss *loss = find_losses(r, name, /* is_carried */ false);
	const Pb__VolumeCopy *original;

	if (find_original(r->tx, name, &original, err) != 0)
		return err->code;
	if (loss != NULL && *pair->to == 0)
		return sw_fail(
			err, SW_EPRECOND,
			"service %.100s has no volume at %.150s that could take the files of "
			"%.150s: mount one there, or name another one",
			loss->heir, loss->target, pair->from);
	/* An option that stays in a script must not put the old files over newer ones at each deploy. */
	sw_autofree char *to = member_parse_name(pair->to);
	bool replaces_nothing = *to != 0 && copies_next(r->tx, to, &(struct copy_iter){0}) == NULL;

	if (loss == NULL && original->hidden_from == NULL && !replaces_nothing) {
		warn_of_repeat(name, reply);
		return 0;
	}
	sw_auto(named_carry) struct named_carry named = {0};

	if (resolve_pair(r->tx, r->declared, pair->from, pair->to, &named, err) != 0)
		return err->code;
	if (loss != NULL && loss->place->is_part)
		return refuse_part(name, named.to, err);
	if (loss != NULL)
		named.carry.own_path = loss->place->own_path;
	find_losses(r, name, /* is_carried */ true);
	return begin_in_deploy(r, &named.carry, reply, err);
}

int carry_plan_pairs(struct data_review *r, Pb__StackApplyReply *reply, struct sw_error *err)
{
	if (r->terms == NULL || r->terms->n_carries == 0)
		return 0;
	if (r->terms->n_carries > CARRIES_MAX)
		return refuse_too_many(r->terms->n_carries, err);
	if (reply->carries == NULL)
		reply->carries = msg_new(&pb__carry_list__descriptor);
	for (size_t i = 0; i < r->terms->n_carries; i++)
		if (carry_pair(r, r->terms->carries[i], reply, err) != 0)
			return err->code;
	return 0;
}

/* ---- volume carry ---- */

/* The copy is made on the original's node, and no task can start with data on two nodes. */
static int check_other_data(const struct store_tx *tx, const struct carry *c, struct sw_error *err)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, c->service_id);
	sw_auto(ties) struct ties ties = ties_of_slot(s, c->slot);

	SW_ASSERT(c->from != NULL && c->to != NULL);
	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		const Pb__VolumeCopy *other = copies_find_for_slot(tx, tie->name, s->id, c->slot);
		bool holds_task = other != NULL && tie->hold == HOLD_HARD && !other->unchanged;

		if (!holds_task || other->node_id == c->from->node_id || sw_streq(tie->name, c->to))
			continue;
		sw_autofree char *name = member_display_name(tie->name);
		sw_autofree char *move = tie_command("move", tie->name);

		return sw_fail(err, SW_EPRECOND,
			       "%s also has %.150s, which is on another node. First run: %s %s",
			       s->spec->name, name, move,
			       row_node_name(store_tx_get_store(tx), c->from->node_id));
	}
	return 0;
}

static void warn_of_other_image(const struct store_tx *tx, const struct carry *c,
				struct outcome *out)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, c->service_id);
	const char *writer = c->from->hidden_from != NULL ? c->from->hidden_from->image_line : "";
	sw_autofree char *image = service_image_line(s->spec);
	sw_autofree char *name = member_display_name(c->from->name);

	if (*writer != 0 && !sw_streq(writer, image))
		msg_add(out->warnings, out->n_warnings,
			sw_asprintf("%s was written by %s, but %s has the image %s, which may "
				    "refuse those files or convert them",
				    name, writer, s->spec->name, image));
}

int carry_plan_request(struct store_tx *tx, const Pb__VolumeCarryRequest *request,
		       Pb__VolumeCarryReply *reply, struct sw_error *err)
{
	struct outcome out = {&reply->carries, &reply->warnings, &reply->n_warnings};
	sw_auto(named_carry) struct named_carry named = {0};

	if (resolve_pair(tx, /* declared */ NULL, request->name, request->to, &named, err) != 0)
		return err->code;
	if (check_other_data(tx, &named.carry, err) != 0)
		return err->code;
	warn_of_other_image(tx, &named.carry, &out);
	if (begin(tx, &named.carry, &out, err) != 0)
		return err->code;
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, named.carry.service_id);

	reply->group_id = out.group_id;
	reply->stack_id = s->stack_id;
	const Pb__DataChange *entry = undo_log_find_new(tx);

	if (entry != NULL) {
		msg_set_str(&reply->project, entry->project);
		reply->change = entry->number;
	}
	return 0;
}
