#include "manager/control/image/image_spares.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/platform.h"
#include "manager/sched/sched.h"
#include "manager/volumes/members.h"
#include "proto/container.h"
#include "proto/data/volume_group.h"
#include "proto/image_name.h"
#include "proto/node/node_fault.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

enum {
	HOLDERS_WANTED = 2,
	/* An index has an image for each platform. Workers report them, and could claim any number. */
	IMAGES_PER_NAME_MAX = 8,
	CHOICES_MAX = 8,
	ANCHOR_DEPTH_MAX = 4,
};

bool spares_node_is_up(const Pb__Node *n)
{
	return node_can_store(n) && n->description != NULL && n->description->platform != NULL;
}

bool spares_node_is_drained(const Pb__Node *n)
{
	return n != NULL && n->spec != NULL && n->spec->availability == PB__AVAILABILITY__DRAIN;
}

bool spares_node_has_image(uint64_t node_id, const Pb__Image *image)
{
	for (size_t i = 0; i < image->n_nodes; i++)
		if (image->nodes[i] == node_id)
			return true;
	return false;
}

uint64_t spares_standby_of(const Pb__VolumeGroup *g)
{
	if (g == NULL)
		return 0;
	const Pb__GroupMirror *mirror = group_find_standby(g);

	return mirror != NULL ? mirror->node_id : group_sync(g)->standby_id;
}

/* ---- the survey ---- */

/* A name with a digest means the same in every repository. */
static uint64_t hash_name(const char *name)
{
	const char *at_sign = strchr(name, '@');

	return sw_hash_str(at_sign != NULL ? at_sign + 1 : name);
}

static void index_name(struct spares_survey *survey, const Pb__Image *image, const char *name)
{
	if (*name != 0)
		ordered_map_set(&survey->images, ordered_map_pair_key(hash_name(name), image->id),
				(void *)image);
}

struct spares_survey spares_survey_take(const struct store *store)
{
	struct spares_survey survey = {store, store_tx_new(store, 0)};
	struct store_iter images = {0}, groups = {0};
	const struct store_object *o;

	while ((o = store_next(store, PB__KIND__KIND_IMAGE, &images)) != NULL) {
		const Pb__Image *image = (const Pb__Image *)o;

		index_name(&survey, image, image->image_id);
		index_name(&survey, image, image->digest);
		/* Any worker can claim an index. Thus a private image could pass for a built one. */
		for (size_t i = 0; !image->local && i < image->n_index_digests; i++)
			index_name(&survey, image, image->index_digests[i]);
		for (size_t i = 0; i < image->n_names; i++)
			index_name(&survey, image, image->names[i]);
	}
	while ((o = store_next(store, PB__KIND__KIND_VOLUME_GROUP, &groups)) != NULL) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		if (spares_standby_of(g) != 0)
			ordered_map_set(&survey.groups, ordered_map_pair_key(g->primary_id, g->id),
					(void *)g);
	}
	return survey;
}

void spares_survey_fini(struct spares_survey *survey)
{
	store_tx_free(survey->tx);
	ordered_map_fini(&survey->images);
	ordered_map_fini(&survey->groups);
}

/* ---- what a service's tasks say ---- */

struct search {
	const struct spares_survey *survey;
	const Pb__Service *service;
	struct spare_failures failures;
	struct ordered_map revisions; /* those in use, by ID */
	struct ordered_map standbys;  /* nodes, by ID */
	struct ordered_map fetchers;  /* nodes whose tasks get the current images anyway, by ID */
	struct spare_copy choices[CHOICES_MAX];
	size_t n_choices;
};

static void search_fini(struct search *search)
{
	ordered_map_fini(&search->revisions);
	ordered_map_fini(&search->standbys);
	ordered_map_fini(&search->fetchers);
	for (size_t i = 0; i < search->n_choices; i++)
		free(search->choices[i].reference);
}

static void note_node(const struct search *search, struct ordered_map *nodes, uint64_t id)
{
	const Pb__Node *n = store_node(search->survey->store, id);

	if (spares_node_is_up(n))
		ordered_map_set(nodes, ordered_map_id_key(id), (void *)n);
}

static void note_standbys(struct search *search, const Pb__Task *t)
{
	const struct spares_survey *survey = search->survey;
	struct ordered_map_iter it =
		ordered_map_seek(&survey->groups, ordered_map_id_key(t->node_id));

	for (const Pb__VolumeGroup *g; (g = ordered_map_next_with_prefix(&it, t->node_id)) != NULL;)
		if (members_task_goes_with(survey->tx, g, t))
			note_node(search, &search->standbys, spares_standby_of(g));
}

/*
 * A revision counts only once a task has run, so that a copy never competes with the first pull. A
 * task that has ended counts too, since a job or a stopped service will need the same image again.
 */
static void note_task(struct search *search, const Pb__Task *t)
{
	const Pb__Revision *revision = store_revision(search->survey->store, t->revision_id);
	bool is_current = t->revision_id == search->service->revision_id;
	bool is_running = t->state == PB__TASK_STATE__TASK_RUNNING;

	if (revision == NULL || revision->task == NULL || t->node_id == 0)
		return;
	if (is_running || (is_current && task_has_ended(t))) {
		ordered_map_set(&search->revisions, ordered_map_id_key(revision->id),
				(void *)revision);
		note_standbys(search, t);
	} else if (is_current && task_counts_as_replica(t)) {
		note_node(search, &search->fetchers, t->node_id);
	}
}

/* ---- one image ---- */

struct need {
	const Pb__TaskSpec *task;
	const char *name;
	const Pb__Image *image;
	unsigned n_wanted;
	bool takes_any_node; /* no registry has the image, and every node may fetch it */
	/* These are filled in from the nodes that have the image. */
	const Pb__Node *source;
	unsigned n_up, n_lasting;
};

static void count_holders(const struct store *store, struct need *need)
{
	for (size_t i = 0; i < need->image->n_nodes && need->n_lasting < need->n_wanted; i++) {
		const Pb__Node *n = store_node(store, need->image->nodes[i]);

		if (!spares_node_is_up(n))
			continue;
		need->source = n;
		need->n_up++;
		need->n_lasting += !spares_node_is_drained(n);
	}
}

static bool can_receive(const struct need *need, const Pb__Node *n)
{
	if (!spares_node_is_up(n) || node_task_fault(n->description) != NULL)
		return false;
	return n->description->peer_port != 0 &&
	       sw_streq(n->description->platform->arch,
			need->source->description->platform->arch) &&
	       !spares_node_has_image(n->id, need->image);
}

/* A sidecar runs only where its anchors do. */
static bool could_run_on(const struct store *store, const Pb__TaskSpec *task, const Pb__Node *n,
			 unsigned depth)
{
	if (!sched_task_may_stay_on_node(task, n) ||
	    !platform_suits_task(task, n->description->platform))
		return false;
	for (size_t i = 0; i < task->n_anchors && depth < ANCHOR_DEPTH_MAX; i++) {
		const Pb__Service *anchor = (const Pb__Service *)store_find_by_name(
			store, PB__KIND__KIND_SERVICE, task->anchors[i]->service);

		if (anchor != NULL && !could_run_on(store, anchor->spec->task, n, depth + 1))
			return false;
	}
	return true;
}

enum fitness { UNFIT, FIT_BUT_DRAINED, FIT_TO_KEEP, FIT_TO_RUN };

/* An image from a registry may be private, so it goes only where its task could go too. */
static enum fitness judge_node(const struct search *search, const struct need *need,
			       const Pb__Node *n)
{
	const struct store *store = search->survey->store;

	if (!can_receive(need, n))
		return UNFIT;
	if (could_run_on(store, search->service->spec->task, n, 0))
		return FIT_TO_RUN;
	if (!need->takes_any_node)
		return UNFIT;
	if (!spares_node_is_drained(n))
		return FIT_TO_KEEP;
	return need->n_up < HOLDERS_WANTED ? FIT_BUT_DRAINED : UNFIT;
}

/*
 * Spreads services over the nodes, but gives a service's next release to the node that has the
 * layers of its last one. After a failure, the order is another.
 */
static uint64_t draw_lot(const struct search *search, const Pb__Node *n)
{
	uint64_t lot = (n->id ^ search->service->id) + search->failures.n;

	lot *= 0x9e3779b97f4a7c15;
	lot ^= lot >> 32;
	return lot * 0x9e3779b97f4a7c15;
}

static const Pb__Node *choose_node(const struct search *search, const struct need *need)
{
	const struct store *store = search->survey->store;
	const Pb__Node *best = NULL;
	struct store_iter it = {0};
	uint64_t best_score = 0;

	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		uint64_t fitness = judge_node(search, need, n);
		uint64_t has_not_failed = n->id != search->failures.last_node_id;
		uint64_t score = has_not_failed << 63 | fitness << 61 | draw_lot(search, n) >> 3;

		if (fitness != UNFIT && score > best_score) {
			best = n;
			best_score = score;
		}
	}
	return best;
}

/*
 * Only a name with a digest makes a node ask other nodes before the registry. The tag beside a digest
 * may mean another image by now, which the node may have. Returns NULL if no digest can be trusted.
 */
static char *make_reference(const struct need *need)
{
	const Pb__Image *image = need->image;

	if (image->local)
		return sw_strdup(need->name);
	if (image_is_pinned(need->name))
		return image_without_ignored_tag(need->name);
	if (*image->digest == 0 || image->digest_unconfirmed)
		return NULL;
	return image_pin_to_digest(need->name, image->digest);
}

static void add_choice(struct search *search, const struct need *need, const Pb__Node *n)
{
	if (n == NULL || search->n_choices == CHOICES_MAX)
		return;
	char *reference = make_reference(need);

	if (reference != NULL)
		search->choices[search->n_choices++] =
			(struct spare_copy){n->id, need->image->id, reference};
}

/* The standbys come first, because a copy for one of them is also the spare. */
static void examine_image(struct search *search, struct need *need)
{
	struct ordered_map_iter standbys = ordered_map_begin(&search->standbys);
	struct ordered_map_iter fetchers = ordered_map_begin(&search->fetchers);
	const Pb__Node *n;

	count_holders(search->survey->store, need);
	if (need->source == NULL)
		return;
	while ((n = ordered_map_next(&standbys)) != NULL)
		if (can_receive(need, n))
			add_choice(search, need, n);
	while (need->n_lasting < need->n_wanted && (n = ordered_map_next(&fetchers)) != NULL)
		need->n_lasting += can_receive(need, n) && !need->takes_any_node;
	if (need->n_lasting < need->n_wanted)
		add_choice(search, need, choose_node(search, need));
}

static void examine_name(struct search *search, const struct need *wish)
{
	sw_autofree char *full_name = image_full_name(wish->name);
	uint64_t hash = hash_name(image_is_pinned(wish->name) ? wish->name : full_name);
	struct ordered_map_iter it =
		ordered_map_seek(&search->survey->images, ordered_map_id_key(hash));

	for (size_t i = 0; i < IMAGES_PER_NAME_MAX; i++) {
		struct need need = *wish;

		need.image = ordered_map_next_with_prefix(&it, hash);
		if (need.image == NULL)
			return;
		if (need.image->local || !need.takes_any_node)
			examine_image(search, &need);
	}
}

static void examine_spec(struct search *search, struct need wish)
{
	for (size_t i = 0; (wish.name = container_nth_image(wish.task->container, i)) != NULL; i++)
		examine_name(search, &wish);
}

/* ---- one service ---- */

static void examine_images_in_use(struct search *search)
{
	const Pb__Service *s = search->service;
	struct store_iter tasks = {0};

	if (s->one_off || s->spec->task->standalone != NULL) /* nothing starts these elsewhere */
		return;
	for (const Pb__Task *t;
	     (t = store_next_service_task(search->survey->store, s->id, &tasks)) != NULL;)
		note_task(search, t);
	struct ordered_map_iter it = ordered_map_begin(&search->revisions);

	for (const Pb__Revision *r; (r = ordered_map_next(&it)) != NULL;)
		if (!sw_streq(r->task->container->pull_policy, "never"))
			examine_spec(search, (struct need){r->task, .n_wanted = HOLDERS_WANTED});
}

/*
 * A built image is lost with its last node, so these copies wait for no task and heed no constraint.
 * A project's is kept twice. Any other must only outlast a drained node, which may be about to go.
 */
static void examine_built_images(struct search *search)
{
	const Pb__ServiceSpec *spec = search->service->spec;
	unsigned n_wanted = spec_follows_compose(spec) ? HOLDERS_WANTED : 1;

	examine_spec(search,
		     (struct need){spec->task, .n_wanted = n_wanted, .takes_any_node = true});
}

bool spares_choose(const struct spares_survey *survey, const Pb__Service *service,
		   struct spare_failures failures, struct spare_copy *ret)
{
	sw_auto(search) struct search search = {survey, service, failures};

	if (service->removing)
		return false;
	examine_images_in_use(&search);
	examine_built_images(&search);
	if (search.n_choices == 0)
		return false;
	/* A copy that keeps failing must not hold up the others. */
	struct spare_copy *choice = &search.choices[failures.n % search.n_choices];

	*ret = *choice;
	choice->reference = NULL;
	return true;
}
