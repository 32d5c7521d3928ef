/* See image_copies.h. This file also answers questions about the nodes that have a built image. */
#include "manager/control/internal.h"

#include "base/log.h"
#include "base/str.h"
#include "manager/control/image/image_spares.h"
#include "proto/deploy/missing_parts.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"

enum {
	DELAY_MS = 500,
	DELAY_AFTER_START_MS = 3000, /* the tasks of a deploy go first */
	DELAY_AFTER_REMOVAL_MS =
		60000, /* whoever has removed an image may need the room just now */
	FIRST_RETRY_MS = 2000,
	RETRY_DOUBLINGS_MAX = 10,
	PULL_TIMEOUT_MS = 30 * 60 * 1000,
	PULLS_MAX = 8,
};

static const struct rpc_method pull_method = {RPC_Peer_Pull};

const Pb__Node *ctl_only_holder_of(const struct store *s, const Pb__Image *image)
{
	const Pb__Node *holder = NULL;

	for (size_t i = 0; i < image->n_nodes; i++) {
		if (!spares_node_is_up(store_node(s, image->nodes[i])))
			continue;
		if (holder != NULL)
			return NULL;
		holder = store_node(s, image->nodes[i]);
	}
	return holder;
}

static bool is_built_for(const struct store *s, const char *project, const Pb__ServiceSpec *service)
{
	const char *name = service->task->container->image;
	sw_autofree char *full_name = image_full_name(name);
	const char *tag = strrchr(full_name, ':');
	struct store_iter it = {0};

	for (const struct store_object *o;
	     tag != NULL && (o = store_next(s, PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		const Pb__ImageOwner *owner =
			image_find_owner((const Pb__Image *)o, project, service->name);

		for (size_t i = 0; owner != NULL && i < owner->n_names; i++)
			if (strncmp(owner->names[i], full_name, (size_t)(tag - full_name) + 1) == 0)
				return true;
	}
	return false;
}

static bool has_holder(const struct store *s, const char *name)
{
	const Pb__Image *image = ctl_find_image(s, name);

	for (size_t i = 0; image != NULL && i < image->n_nodes; i++)
		if (spares_node_is_up(store_node(s, image->nodes[i])))
			return true;
	return false;
}

int ctl_check_built_images(const struct store *s, const Pb__StackSpec *spec,
			   Pb__StackApplyReply *reply, struct sw_error *err)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ServiceSpec *service = spec->services[i];
		const char *name = service->task->container->image;
		const Pb__Service *deployed = (const Pb__Service *)store_find_by_name(
			s, PB__KIND__KIND_SERVICE, service->name);

		if ((deployed != NULL && sw_streq(deployed->spec->task->container->image, name)) ||
		    has_holder(s, name) || !is_built_for(s, spec->name, service))
			continue;
		/* Without a slash, the name is in no repository that a user could push to. */
		if (strchr(name, '/') == NULL)
			return sw_fail(err, SW_EPRECOND,
				       PHRASE_IMAGE_IS_MISSING
				       " %s: "
				       "bring its node back, or deploy those sources again",
				       service->name);
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf(PHRASE_IMAGE_IS_MISSING " %s; its "
							    "tasks start only if it was pushed",
				    service->name));
	}
	return 0;
}

/* ---- the services that are to be looked at ---- */

struct pending_service {
	uint64_t due_ms;
	struct spare_failures failures;
	bool has_pull; /* if it is due without one, it waits for the end of another's */
};

static void wake_by(struct control *c, uint64_t due_ms)
{
	struct image_copies *copies = &c->image_copies;
	uint64_t now_ms = uv_now(c->env.loop);

	if (sw_timer_is_set(&copies->timer) && copies->timer_ms <= due_ms)
		return;
	copies->timer_ms = due_ms;
	sw_timer_set(&copies->timer, due_ms > now_ms ? due_ms - now_ms : 0);
}

static void mark_service(struct control *c, uint64_t service_id, uint64_t delay_ms)
{
	struct ordered_map *pending = &c->image_copies.pending;
	struct pending_service *p = ordered_map_get(pending, ordered_map_id_key(service_id));
	uint64_t due_ms = uv_now(c->env.loop) + delay_ms;

	if (p == NULL) {
		p = sw_new(struct pending_service);
		p->due_ms = due_ms;
		ordered_map_set(pending, ordered_map_id_key(service_id), p);
	}
	if (due_ms < p->due_ms)
		p->due_ms = due_ms;
	wake_by(c, p->due_ms);
}

/* A task that keeps restarting must not shorten the pauses between failed copies. */
static void mark_service_of_task(struct control *c, const Pb__Task *t)
{
	const struct pending_service *p =
		ordered_map_get(&c->image_copies.pending, ordered_map_id_key(t->service_id));

	if (p == NULL || p->failures.n == 0)
		mark_service(c, t->service_id, DELAY_AFTER_START_MS);
}

static void mark_services_on(struct control *c, uint64_t node_id)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(c->env.store, node_id, &it)) != NULL;)
		mark_service(c, t->service_id, DELAY_AFTER_START_MS);
}

static void mark_all(struct control *c, uint64_t delay_ms)
{
	struct image_copies *copies = &c->image_copies;
	uint64_t due_ms = uv_now(c->env.loop) + delay_ms;

	if (copies->all_due_ms == 0 || due_ms < copies->all_due_ms)
		copies->all_due_ms = due_ms;
	wake_by(c, copies->all_due_ms);
}

static void forget_pending(struct image_copies *copies)
{
	struct ordered_map_iter it = ordered_map_begin(&copies->pending);

	for (struct pending_service *p; (p = ordered_map_next(&it)) != NULL;)
		free(p);
	ordered_map_fini(&copies->pending);
	copies->pending = (struct ordered_map){0};
}

/* ---- pulls ---- */

struct pull {
	struct control *control;
	uint64_t service_id;
	struct spare_copy copy;
};

/* A node reports its images before it answers. One that claims success without that has failed. */
static void record_outcome(const struct pull *pull, struct pending_service *p)
{
	const struct control *c = pull->control;
	const Pb__Image *image = store_image(c->env.store, pull->copy.image_id);
	unsigned doublings = p->failures.n;

	p->has_pull = false;
	p->due_ms = uv_now(c->env.loop);
	if (image != NULL && spares_node_has_image(pull->copy.node_id, image))
		return;
	if (doublings > RETRY_DOUBLINGS_MAX)
		doublings = RETRY_DOUBLINGS_MAX;
	p->due_ms += (uint64_t)FIRST_RETRY_MS << doublings;
	p->failures.n++;
	p->failures.last_node_id = pull->copy.node_id;
}

static void pull_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct pull *pull = arg;
	struct control *c = pull->control;
	struct pending_service *p =
		ordered_map_get(&c->image_copies.pending, ordered_map_id_key(pull->service_id));

	(void)s;
	ordered_map_remove(&c->image_copies.pulls, ordered_map_id_key(pull->copy.image_id));
	if (p != NULL)
		record_outcome(pull, p);
	if (status->code != 0 && !c->refcount.closing)
		sw_warn("can't copy an image to a second node",
			SW_STR("image", pull->copy.reference), SW_ERR(status));
	if (!c->refcount.closing)
		wake_by(c, uv_now(c->env.loop) + DELAY_MS);
	free(pull->copy.reference);
	free(pull);
	sw_refcount_release(&c->refcount);
}

static void start_pull(struct control *c, uint64_t service_id, struct spare_copy owned_copy)
{
	static const struct rpc_stream_ops ops = {.on_end = pull_on_end};
	const Pb__Node *node = store_node(c->env.store, owned_copy.node_id);
	Pb__ImagePullRequest request = PB__IMAGE_PULL_REQUEST__INIT;
	struct pull *pull = sw_new(struct pull);

	*pull = (struct pull){c, service_id, owned_copy};
	request.reference = pull->copy.reference;
	ordered_map_set(&c->image_copies.pulls, ordered_map_id_key(pull->copy.image_id), pull);
	sw_refcount_acquire(&c->refcount);
	struct rpc_stream *s = rpc_call(ctl_get_or_open_channel(c, node), &pull_method,
					PULL_TIMEOUT_MS, &ops, pull);

	(void)!rpc_stream_send(s, &request.base); /* a new stream has room */
	rpc_stream_half_close(s);
}

bool ctl_image_copies_is_fetching(const struct control *c, uint64_t node_id, const char *digest)
{
	struct ordered_map_iter it = ordered_map_begin(&c->image_copies.pulls);

	for (const struct pull *pull; (pull = ordered_map_next(&it)) != NULL;) {
		const char *at_sign = strchr(pull->copy.reference, '@');

		if (pull->copy.node_id == node_id && at_sign != NULL &&
		    sw_streq(at_sign + 1, digest))
			return true;
	}
	return false;
}

/* ---- a round ---- */

/* Returns false if the service needs nothing. Services that share an image wait for one pull. */
static bool serve(struct control *c, const struct spares_survey *survey, uint64_t service_id,
		  struct pending_service *p)
{
	const struct ordered_map *pulls = &c->image_copies.pulls;
	const Pb__Service *service = store_service(c->env.store, service_id);
	struct spare_copy copy;

	if (ordered_map_count(pulls) == PULLS_MAX)
		return true;
	if (service == NULL || !spares_choose(survey, service, p->failures, &copy))
		return false;
	p->has_pull = !ordered_map_has(pulls, ordered_map_id_key(copy.image_id));
	if (p->has_pull)
		start_pull(c, service_id, copy);
	else
		free(copy.reference);
	return true;
}

static void serve_due_services(struct control *c)
{
	struct ordered_map *pending = &c->image_copies.pending;
	sw_auto(spares_survey) struct spares_survey survey = spares_survey_take(c->env.store);
	sw_auto(ordered_map) struct ordered_map served = {0};
	struct ordered_map_iter it = ordered_map_begin(pending);
	struct pending_service *p;

	while ((p = ordered_map_next(&it)) != NULL) {
		if (p->has_pull)
			continue;
		if (p->due_ms > uv_now(c->env.loop))
			wake_by(c, p->due_ms);
		else if (!serve(c, &survey, it.key.first, p))
			ordered_map_set(&served, it.key, p);
	}
	for (it = ordered_map_begin(&served); ordered_map_next(&it) != NULL;)
		free(ordered_map_remove(pending, it.key));
}

static bool is_leader(const struct control *c)
{
	struct sw_error no_leader = {0};

	if (c->env.leader_channel == NULL)
		return true;
	return c->env.leader_channel(c->env.arg, &no_leader) == NULL && no_leader.code == 0;
}

static void mark_all_if_due(struct control *c)
{
	struct image_copies *copies = &c->image_copies;
	struct store_iter it = {0};

	if (copies->all_due_ms == 0 || copies->all_due_ms > uv_now(c->env.loop))
		return;
	copies->all_due_ms = 0;
	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_SERVICE, &it)) != NULL;)
		mark_service(c, o->id, 0);
	sw_timer_stop(&copies->timer); /* they are served in this round */
}

static void image_copies_on_timer(struct sw_timer *timer)
{
	struct control *c = container_of(timer, struct control, image_copies.timer);
	struct image_copies *copies = &c->image_copies;

	if (!is_leader(c)) { /* a new leader looks at every service */
		forget_pending(copies);
		copies->all_due_ms = 0;
		return;
	}
	if (copies->has_removals_due)
		ctl_remove_obsolete_images(c);
	copies->has_removals_due = false;
	mark_all_if_due(c);
	if (ordered_map_count(&copies->pending) > 0)
		serve_due_services(c);
	if (copies->all_due_ms != 0)
		wake_by(c, copies->all_due_ms);
}

void ctl_image_copies_init(struct control *c)
{
	sw_timer_init(&c->image_copies.timer, c->env.loop, &c->refcount, image_copies_on_timer);
}

void ctl_image_copies_close(struct control *c)
{
	sw_timer_close(&c->image_copies.timer);
	forget_pending(&c->image_copies);
}

/* ---- changes that call for a round ---- */

static void remove_obsolete_images_soon(struct control *c)
{
	c->image_copies.has_removals_due = true;
	wake_by(c, uv_now(c->env.loop) + DELAY_MS);
}

void ctl_image_copies_check_soon(struct control *c)
{
	remove_obsolete_images_soon(c);
	mark_all(c, DELAY_MS);
}

static void copies_on_stack_change(struct control *c, uint64_t stack_id)
{
	struct store_iter it = {0};

	remove_obsolete_images_soon(c);
	for (const Pb__Service *s;
	     (s = store_next_stack_service(c->env.store, stack_id, &it)) != NULL;)
		mark_service(c, s->id, DELAY_MS);
}

/* New constraints may admit a second node without replacing any task. */
static void copies_on_service_change(struct control *c, const Pb__Service *old,
				     const Pb__Service *new)
{
	if (old->revision_id != new->revision_id)
		mark_service(c, new->id, DELAY_AFTER_START_MS);
}

/* Any node may be the first that suits some service, or the last that has some image. */
static void copies_on_node_change(struct control *c, const Pb__Node *old, const Pb__Node *new)
{
	bool is_up = spares_node_is_up(new);

	if (spares_node_is_up(old) != is_up ||
	    spares_node_is_drained(old) != spares_node_is_drained(new)) {
		ctl_image_copies_check_soon(c);
		return;
	}
	if (!is_up)
		return;
	bool has_recovered = node_task_fault(old->description) != NULL &&
			     node_task_fault(new->description) == NULL;

	if (has_recovered || !msg_equal(&old->spec->base, &new->spec->base))
		mark_all(c, DELAY_AFTER_START_MS);
}

static void copies_on_task_change(struct control *c, const Pb__Task *old, const Pb__Task *new)
{
	bool has_advanced = old != NULL && new != NULL && old->state != new->state;

	if (has_advanced && new->state >= PB__TASK_STATE__TASK_RUNNING)
		mark_service_of_task(c, new);
}

/* A node may report an image later than the start of its task. */
static void copies_on_image_change(struct control *c, const Pb__Image *old, const Pb__Image *new)
{
	if (new == NULL || new->n_nodes == 0)
		return;
	if (old == NULL)
		mark_services_on(c, new->nodes[0]);
	else if (new->n_nodes < old->n_nodes)
		mark_all(c, DELAY_AFTER_REMOVAL_MS);
}

static void copies_on_group_change(struct control *c, const Pb__VolumeGroup *old,
				   const Pb__VolumeGroup *new)
{
	uint64_t standby_id = spares_standby_of(new);

	if (standby_id == 0)
		return;
	if (standby_id != spares_standby_of(old) || old->n_members != new->n_members)
		mark_services_on(c, new->primary_id);
}

void ctl_image_copies_on_change(struct control *c, const struct store_change *change)
{
	const void *old = change->old, *new = change->new;

	if (change->kind == PB__KIND__KIND_STACK && new != NULL)
		copies_on_stack_change(c, change->id);
	else if (change->kind == PB__KIND__KIND_SERVICE && old != NULL && new != NULL)
		copies_on_service_change(c, old, new);
	else if (change->kind == PB__KIND__KIND_NODE)
		copies_on_node_change(c, old, new);
	else if (change->kind == PB__KIND__KIND_TASK)
		copies_on_task_change(c, old, new);
	else if (change->kind == PB__KIND__KIND_IMAGE)
		copies_on_image_change(c, old, new);
	else if (change->kind == PB__KIND__KIND_VOLUME_GROUP)
		copies_on_group_change(c, old, new);
}
