/*
 * The managers know neither an image's VOLUME lines nor what is in a volume at this moment. A review
 * names what it would like to know, and the client finds out and repeats its call.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/condition/known_servers.h"
#include "proto/data/access.h"
#include "proto/deploy/risk.h"
#include "proto/msg.h"

/* Answers count too, so that the rounds of wishes end. Past these limits, a review guesses. */
enum { IMAGES_MAX = 200, DATA_MAX = 200 };
enum { LIST_MAX = 1000, TERMS_MAX_BYTES = 1 << 20, IMAGE_VOLUMES_MAX = 64 };

static struct ordered_map_key data_key(const char *name, uint64_t node_id)
{
	return ordered_map_pair_key(sw_hash_str(name), node_id);
}

static int check_terms(const Pb__RiskTerms *t, struct sw_error *err)
{
	const size_t lengths[] = {t->n_accepted,    t->n_images,       t->n_data,
				  t->n_carries,     t->n_files,        t->n_former_stacks,
				  t->n_image_lines, t->n_access,       t->n_backup_runs,
				  t->n_loose,       t->n_present_files};
	bool is_too_big = protobuf_c_message_get_packed_size(&t->base) > TERMS_MAX_BYTES;

	for (size_t i = 0; i < SW_COUNT(lengths); i++)
		is_too_big |= lengths[i] > LIST_MAX;
	if (is_too_big)
		return sw_fail(
			err, SW_ETOOBIG,
			"a deploy may name at most %d files, pairs to carry, or facts of each "
			"kind, in %d bytes",
			LIST_MAX, TERMS_MAX_BYTES);
	return 0;
}

int review_begin(struct data_review *r, struct sw_error *err)
{
	const Pb__RiskTerms *t = r->terms;

	r->report = msg_new(&pb__risk_report__descriptor);
	if (t == NULL)
		return 0;
	if (check_terms(t, err) != 0)
		return err->code;
	for (size_t i = 0; i < t->n_images; i++)
		sw_strmap_set(&r->images, t->images[i]->image, t->images[i]);
	for (size_t i = 0; i < t->n_data; i++)
		ordered_map_set(&r->data, data_key(t->data[i]->name, t->data[i]->node_id),
				t->data[i]);
	return 0;
}

const Pb__ImageFacts *review_peek_image(const struct data_review *r, const char *image)
{
	const Pb__ImageFacts *facts = sw_strmap_get(&r->images, image);

	/* No service could keep track of more volumes (anonymous.c). */
	if (facts == NULL || !facts->is_known || facts->n_volumes > IMAGE_VOLUMES_MAX)
		return NULL;
	return facts;
}

const Pb__ImageFacts *review_ask_image(struct data_review *r, const char *image)
{
	bool may_ask = r->terms != NULL && r->images.n_entries < IMAGES_MAX;

	if (may_ask && !sw_strmap_has(&r->images, image)) {
		sw_strmap_set(&r->images, image, NULL);
		msg_add_str(&r->report->wanted_images, &r->report->n_wanted_images, image);
	}
	return review_peek_image(r, image);
}

bool review_ask_if_written(struct data_review *r, const char *name, uint64_t node_id)
{
	Pb__DataFacts *facts = ordered_map_get(&r->data, data_key(name, node_id));

	if (facts != NULL)
		return !facts->is_unwritten;
	if (r->terms == NULL || ordered_map_count(&r->data) >= DATA_MAX)
		return true;
	facts = msg_new(&pb__data_facts__descriptor);
	msg_set_str(&facts->name, name);
	facts->node_id = node_id;
	msg_add(&r->report->wanted_data, &r->report->n_wanted_data, facts);
	ordered_map_set(&r->data, data_key(name, node_id), facts);
	return true;
}

/* That a node's inventory calls the data empty is not enough: it may be older than the first write. */
bool review_copy_is_written(struct data_review *r, const Pb__VolumeCopy *c)
{
	/* A carry has just made this record. A new service's anonymous volume has another name in each plan. */
	if (store_get(store_tx_get_store(r->tx), PB__KIND__KIND_VOLUME_COPY, c->id) == NULL)
		return !c->unchanged;
	return !c->unchanged && review_ask_if_written(r, c->name, c->node_id);
}

static bool is_same_user(const Pb__ProgramUser *a, const Pb__ProgramUser *b)
{
	if (a == NULL || b == NULL || a->n_group_add != b->n_group_add)
		return false;
	for (size_t i = 0; i < a->n_group_add; i++)
		if (!sw_streq(a->group_add[i], b->group_add[i]))
			return false;
	return sw_streq(a->image, b->image) && sw_streq(a->user, b->user);
}

static const Pb__AccessFacts *find_access(Pb__AccessFacts *const *list, size_t n,
					  const Pb__AccessFacts *question)
{
	for (size_t i = 0; i < n; i++) {
		const Pb__AccessFacts *f = list[i];
		bool is_same_data = f->node_id == question->node_id &&
				    sw_streq(f->name, question->name) &&
				    sw_streq(f->subpath, question->subpath);

		if (is_same_data && is_same_user(f->before, question->before) &&
		    is_same_user(f->after, question->after))
			return f;
	}
	return NULL;
}

const Pb__AccessFacts *review_ask_access(struct data_review *r, const Pb__AccessFacts *question)
{
	Pb__RiskReport *report = r->report;

	/* An older client would repeat its call for ever, and never answer. */
	if (r->terms == NULL || !r->terms->answers_access)
		return NULL;
	const Pb__AccessFacts *answer = find_access(r->terms->access, r->terms->n_access, question);
	bool may_ask = r->terms->n_access + report->n_wanted_access < ACCESS_QUESTIONS_MAX;

	if (answer == NULL && may_ask &&
	    find_access(report->wanted_access, report->n_wanted_access, question) == NULL)
		msg_add(&report->wanted_access, &report->n_wanted_access,
			msg_clone(&question->base));
	return answer;
}

const char *review_ask_loose_database(struct data_review *r, const Pb__Task *t)
{
	Pb__RiskReport *report = r->report;

	/* A client of release 0.6 would repeat its call for ever, and never answer. */
	if (r->terms == NULL || !r->terms->answers_loose)
		return NULL;
	for (size_t i = 0; i < r->terms->n_loose; i++)
		if (r->terms->loose[i]->task_id == t->id)
			return *r->terms->loose[i]->path != 0 ? r->terms->loose[i]->path : NULL;
	if (r->terms->n_loose + report->n_wanted_loose < ACCESS_QUESTIONS_MAX) {
		Pb__LooseData *question = msg_new(&pb__loose_data__descriptor);

		question->task_id = t->id;
		question->node_id = t->node_id;
		msg_add(&report->wanted_loose, &report->n_wanted_loose, question);
	}
	return NULL;
}

bool review_wants_facts(const struct data_review *r)
{
	return risk_report_has_wishes(r->report);
}

static bool overlaps_target(const char *path, const char *target)
{
	sw_autofree char *clean = sw_path_clean_absolute(path);

	return sw_streq(clean, target) || targets_are_nested(clean, target);
}

bool review_is_store(struct data_review *r, const Pb__Service *s, const char *target)
{
	const Pb__ImageFacts *image = review_ask_image(r, s->spec->task->container->image);
	sw_autofree char *moved = known_server_find_moved_data(s->spec->task->container);

	for (size_t i = 0; image != NULL && i < image->n_volumes; i++)
		if (overlaps_target(image->volumes[i], target))
			return true;
	return moved != NULL && *moved == '/' && overlaps_target(moved, target);
}

/* ---- places, which depend on those facts ---- */

static const struct places *find_places(struct data_review *r, const Pb__Service *s, uint32_t slot,
					bool is_after)
{
	const struct ordered_map_key key = {s->id, (uint64_t)slot << 1 | is_after};
	struct places *known = ordered_map_get(&r->places, key);

	if (known != NULL)
		return known;
	/* The nodes' reports say best where the present tasks have volumes. */
	const Pb__ImageFacts *image =
		is_after ? review_peek_image(r, s->spec->task->container->image) : NULL;

	known = sw_new(struct places);
	*known = places_of_slot(s, slot, image);
	ordered_map_set(&r->places, key, known);
	return known;
}

const struct places *review_places_before(struct data_review *r, const Pb__Service *s,
					  uint32_t slot)
{
	return find_places(r, s, slot, /* is_after */ false);
}

const struct places *review_places_after(struct data_review *r, const Pb__Service *s, uint32_t slot)
{
	return find_places(r, s, slot, /* is_after */ true);
}

void review_forget_places(struct data_review *r)
{
	struct ordered_map_iter it = ordered_map_begin(&r->places);

	for (struct places *p; (p = ordered_map_next(&it)) != NULL;) {
		places_fini(p);
		free(p);
	}
	ordered_map_fini(&r->places);
	r->places = (struct ordered_map){0};
}
