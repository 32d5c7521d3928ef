/*
 * Finds the data that goes out of sight. Each place that some data had before the transaction is
 * looked up in the service that goes on: the same one, or its heir (heirs.h).
 */
#include "manager/data/loss_search.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/anonymous.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

void losses_fini(struct losses *list)
{
	for (size_t i = 0; i < list->n; i++) {
		struct loss *l = &list->items[i];

		free(l->from);
		free(l->heir);
		free(l->target);
		free(l->to);
		free(l->replacement);
		free(l->keeper);
		msg_cleanup(&l->place);
	}
	free(list->items);
}

bool loss_is_for_carry_data(const struct loss *l)
{
	return l->to != NULL && sw_streq(l->target, l->place->target) && !l->keeper_is_orphan &&
	       !l->is_guess && !l->is_superseded;
}

bool losses_offer(const struct losses *list, const char *from)
{
	for (size_t i = 0; i < list->n; i++)
		if (sw_streq(list->items[i].from, from) && loss_is_for_carry_data(&list->items[i]))
			return true;
	return false;
}

/* ---- one place ---- */

/* A new service's places include its image's VOLUME lines, and any of them may be the heir's. */
static void ask_for_images_of_new_services(struct search *search)
{
	struct data_review *r = search->review;

	for (size_t i = 0; !search->has_asked_for_heirs && i < r->n_changes; i++)
		if (r->changes[i].old == NULL)
			review_ask_image(r, r->changes[i].new->spec->task->container->image);
	search->has_asked_for_heirs = true;
}

/* Once the stack has services again, one that a deploy only leaves out is expected back. */
static bool has_gone_with_down(const struct search *search, const Pb__DataPlace *p)
{
	bool is_expected = search->end_of_down_ms != INT64_MAX &&
			   review_leaves_out_namesake(search->review, p);

	return p->left_ms == search->down_ms && !is_expected;
}

/* Returns the service that goes on in the sighting's place, or NULL if it is simply removed. */
static const Pb__Service *find_heir(struct search *search, const struct sighting *was)
{
	struct data_review *r = search->review;

	if (was->absence == ABSENCE_NONE)
		return store_tx_get(r->tx, PB__KIND__KIND_SERVICE, was->service->id);
	if (was->absence == ABSENCE_ORPHAN)
		return heirs_find_twin(&search->heirs, was->place);
	const Pb__Service *namesake = heirs_find_namesake(&search->heirs, was->place);

	if (namesake != NULL)
		return namesake;
	const Pb__Service *writer =
		sw_strmap_get(&search->writers, was->copy->name)
			?: sw_strmap_get(&search->idle_writers, was->copy->name);
	const Pb__Service *twin = heirs_find_twin(&search->heirs, was->place);

	/* A service that is renamed usually keeps its volume, and then nothing need be asked. */
	if (writer != NULL && writer == twin)
		return twin;
	if (!was->copy->unchanged)
		ask_for_images_of_new_services(search);
	/* An edit between `down` and `up` is judged as it would be without them. */
	bool is_removed_now = was->absence == ABSENCE_NEW || has_gone_with_down(search, was->place);

	return heirs_find(&search->heirs, r, was->place, is_removed_now)
		       ?: sw_strmap_get(&search->known_heirs, was->place->service);
}

static bool is_renewed(const struct data_review *r, const struct sighting *was, bool is_inherited)
{
	return r->renews_volumes && (is_inherited || volume_name_is_anonymous(was->copy->name));
}

static void record_former_place(struct data_review *r, const struct sighting *was)
{
	sw_automsg Pb__DataPlace *place = msg_clone_of(Pb__DataPlace, was->place);

	user_change_note(was->service, place);
	left_behind_add_former_place(r->tx, was->copy, place);
}

/* Scripts that remove a stack and deploy it again expect new anonymous volumes, as in Docker. */
static bool ends_with_its_service(const struct sighting *was)
{
	return was->service != NULL && volume_name_is_anonymous(was->copy->name) &&
	       anonymous_only_written_are_kept(was->service);
}

/* A removed service's place is on record until the deploy that gives it an heir, or brings it back. */
static void judge(struct search *search, const struct sighting *was, bool is_inherited)
{
	struct data_review *r = search->review;
	const Pb__Service *heir = find_heir(search, was);
	const size_t n_losses = r->losses.n;

	if (heir != NULL && !is_renewed(r, was, is_inherited)) {
		loss_judge(search, was, heir);
		user_change_judge(r, was->place, was->copy, was->service, heir);
	}
	if (heir == NULL && was->absence == ABSENCE_NEW && !ends_with_its_service(was))
		record_former_place(r, was);
	if (heir != NULL && was->absence == ABSENCE_EARLIER &&
	    !review_leaves_out_namesake(r, was->place))
		left_behind_drop_former_place(r->tx, was->copy, was->place->service,
					      /* is_missed */ r->losses.n > n_losses);
}

/* ---- the places that data had ---- */

typedef void judge_fn(struct search *search, const struct sighting *was, bool is_inherited);

static void judge_service(struct search *search, const Pb__Service *old, enum absence absence,
			  judge_fn *judge_place)
{
	struct data_review *r = search->review;

	for (uint32_t slot = 1; slot <= places_count_slots(old); slot++) {
		const struct places *before = review_places_before(r, old, slot);

		for (size_t i = 0; i < places_count(before); i++) {
			const struct place *p = places_nth(before, i);

			if (!p->holds_data || data_mark_at(old->spec, p->target) == DATA_SCRATCH)
				continue;
			const Pb__VolumeCopy *c =
				copies_find_for_slot(r->tx, p->name, old->id, slot);

			if (c == NULL)
				continue;
			sw_automsg Pb__DataPlace *place = place_record(p, r->stack, old, slot);

			msg_set_str(&place->written_line, image_line_before(r, old->spec));
			judge_place(search, &(struct sighting){c, place, old, absence},
				    p->mount != NULL && p->mount->is_inherited);
		}
	}
}

/* These are the stack's services that the transaction leaves alone, although the files lack them. */
static void judge_orphans(struct search *search)
{
	struct data_review *r = search->review;
	const struct store *store = store_tx_get_store(r->tx);
	const struct store_object *stack =
		store_find_by_name(store, PB__KIND__KIND_STACK, r->stack);
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     stack != NULL && (s = store_next_stack_service(store, stack->id, &it)) != NULL;) {
		const Pb__Service *now = store_tx_get(r->tx, PB__KIND__KIND_SERVICE, s->id);
		bool is_declared =
			r->declared == NULL || stack_index_find(r->declared, s->spec->name) != NULL;

		if (service_has_places(s) && !is_declared && !now->removing)
			judge_service(search, s, ABSENCE_ORPHAN, judge);
	}
}

/* The records that an earlier removal or loss has left about this project. */
struct absentees {
	const Pb__VolumeCopy **items;
	size_t n, cap;
};

static void absentees_fini(struct absentees *a)
{
	free(a->items);
}

/* No index leads to these. Only a change that creates a service needs them, and most records are skipped at once. */
static struct absentees list_absentees(struct search *search)
{
	const struct data_review *r = search->review;
	const struct store *store = store_tx_get_store(r->tx);
	struct absentees a = {0};
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)o;
		bool is_ours = c->hidden_from != NULL && review_owns_place(r, c->hidden_from);

		for (size_t i = 0; i < c->n_former_places; i++) {
			const Pb__DataPlace *p = c->former_places[i];

			if (!review_owns_place(r, p))
				continue;
			heirs_note_removal(&search->heirs, p);
			if (p->left_ms <= search->end_of_down_ms && p->left_ms > search->down_ms)
				search->down_ms = p->left_ms;
			is_ours = true;
		}
		if (!is_ours || store_tx_get(r->tx, PB__KIND__KIND_VOLUME_COPY, c->id) == NULL)
			continue;
		sw_grow(a.items, a.cap, a.n + 1);
		a.items[a.n++] = c;
	}
	return a;
}

/* What `status` says about data that was hidden earlier follows its service through a rename. */
static void follow_rename(struct search *search, const Pb__VolumeCopy *c)
{
	struct data_review *r = search->review;
	const Pb__DataPlace *p = c->hidden_from;
	const Pb__Service *s = store_tx_find_by_name(r->tx, PB__KIND__KIND_SERVICE, p->service);

	if (s != NULL && !s->removing)
		return;
	const Pb__Service *heir =
		heirs_find_namesake(&search->heirs, p)
			?: heirs_find(&search->heirs, r, p, /* is_removed_now */ s != NULL);

	if (heir == NULL)
		return;
	Pb__VolumeCopy *edited = store_tx_edit(r->tx, PB__KIND__KIND_VOLUME_COPY, c->id);

	msg_set_str(&edited->hidden_from->service, heir->spec->name);
	msg_set_str(&edited->hidden_from->stack, r->stack);
}

static void judge_absentee(struct search *search, const Pb__VolumeCopy *c)
{
	struct data_review *r = search->review;

	if (c->hidden_from != NULL && review_owns_place(r, c->hidden_from))
		follow_rename(search, c);
	for (size_t i = 0; i < c->n_former_places; i++)
		if (review_owns_place(r, c->former_places[i]))
			judge(search,
			      &(struct sighting){c, c->former_places[i], NULL, ABSENCE_EARLIER},
			      /* is_inherited */ false);
}

/* A service that returns with one of its places is the heir of the others too. */
static void note_known_heirs(struct search *search, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_former_places; i++) {
		const Pb__DataPlace *p = c->former_places[i];
		const Pb__Service *twin = review_owns_place(search->review, p)
						  ? heirs_find_twin(&search->heirs, p)
						  : NULL;

		if (twin != NULL)
			sw_strmap_set(&search->known_heirs, p->service, (void *)twin);
	}
}

static struct search search_make(struct data_review *r)
{
	return (struct search){r, heirs_make(r), .end_of_down_ms = review_find_end_of_down(r),
			       .down_ms = -1};
}

static void search_fini(struct search *search)
{
	heirs_fini(&search->heirs);
	sw_strmap_fini(&search->writers, NULL);
	sw_strmap_fini(&search->readers, NULL);
	sw_strmap_fini(&search->known_heirs, NULL);
	sw_strmap_fini(&search->idle_writers, NULL);
	ordered_map_fini(&search->pairs);
}

void losses_find(struct data_review *r)
{
	sw_auto(search) struct search search = search_make(r);
	bool creates_services = search.heirs.by_key.n_entries > 0;
	sw_auto(absentees) struct absentees absentees = {0};

	if (creates_services)
		absentees = list_absentees(&search);
	/* Services outside stacks have nothing to do with each other, so only their names count. */
	if (*r->stack != 0)
		heirs_add_candidates(&search.heirs, r);
	for (size_t i = 0; i < r->n_changes; i++)
		if (r->changes[i].new != NULL)
			loss_judge_add_mounter(&search, r->changes[i].new);
	for (size_t i = 0; i < r->n_changes; i++)
		if (r->changes[i].old != NULL)
			judge_service(&search, r->changes[i].old,
				      r->changes[i].new != NULL ? ABSENCE_NONE : ABSENCE_NEW,
				      judge);
	if (creates_services)
		judge_orphans(&search);
	for (size_t i = 0; i < absentees.n; i++)
		note_known_heirs(&search, absentees.items[i]);
	for (size_t i = 0; i < absentees.n; i++)
		judge_absentee(&search, absentees.items[i]);
}

/* ---- a one-off task ---- */

/* A task that runs once never gets its service's anonymous volumes, nor what those have inherited. */
static void judge_for_one_off(struct search *search, const struct sighting *was, bool is_inherited)
{
	struct data_review *r = search->review;
	const Pb__Service *task = heirs_find_namesake(&search->heirs, was->place);

	if (task == NULL && !review_leaves_out_namesake(r, was->place))
		task = heirs_find_twin(&search->heirs, was->place);
	if (task != NULL && !is_inherited && !volume_name_is_anonymous(was->copy->name))
		loss_judge(search, was, task);
}

void losses_find_for_one_off(struct data_review *r, const Pb__Service *task)
{
	const Pb__Service *deployed = (const Pb__Service *)store_find_by_name(
		store_tx_get_store(r->tx), PB__KIND__KIND_SERVICE, task->spec->name);
	sw_auto(search) struct search search = search_make(r);

	if (review_has_in_stack(r, deployed)) {
		judge_service(&search, deployed, ABSENCE_NONE, judge_for_one_off);
		return;
	}
	sw_auto(absentees) struct absentees absentees = list_absentees(&search);

	heirs_add_candidates(&search.heirs, r);
	for (size_t i = 0; i < absentees.n; i++) {
		/* The places that the deploy has given an heir are gone from the transaction's record. */
		const Pb__VolumeCopy *c =
			store_tx_get(r->tx, PB__KIND__KIND_VOLUME_COPY, absentees.items[i]->id);

		for (size_t k = 0; k < c->n_former_places; k++)
			if (review_owns_place(r, c->former_places[k]))
				judge_for_one_off(&search,
						  &(struct sighting){c, c->former_places[k], NULL,
								     ABSENCE_EARLIER},
						  /* is_inherited */ false);
	}
}
