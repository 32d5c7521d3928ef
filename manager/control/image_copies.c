/*
 * Has a second node fetch each image that a Compose project uses, if it was built in the cluster.
 * No registry has such an image, so without that copy its tasks could not leave a lost node. The same
 * goes for any service's image whose only node is drained, since that node may be about to go.
 */
#include "manager/control/internal.h"

#include "base/log.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/image_name.h"
#include "proto/image_owner.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/node_fault.h"
#include "proto/service_state.h"

enum { DELAY_MS = 500, RETRY_MS = 60000, PULL_TIMEOUT_MS = 30 * 60 * 1000, PULLS_MAX = 8 };

static const struct rpc_method pull_method = {RPC_Peer_Pull};

static bool is_up(const Pb__Node *n)
{
	return node_can_store(n) && n->description != NULL && n->description->platform != NULL;
}

static bool is_drained(const Pb__Node *n)
{
	return n != NULL && n->spec != NULL && n->spec->availability == PB__AVAILABILITY__DRAIN;
}

const Pb__Node *ctl_only_holder_of(const struct store *s, const Pb__Image *image)
{
	const Pb__Node *holder = NULL;

	for (size_t i = 0; i < image->n_nodes; i++) {
		if (!is_up(store_node(s, image->nodes[i])))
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
		if (is_up(store_node(s, image->nodes[i])))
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
				       "no node that is up has the image that was built for %s: "
				       "bring its node back, or deploy those sources again",
				       service->name);
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("no node that is up has the image that was built for %s; its "
				    "tasks start only if it was pushed",
				    service->name));
	}
	return 0;
}

/* At random, so that a node that keeps failing is passed over in time. */
static const Pb__Node *choose_node(struct control *c, const Pb__Node *holder)
{
	const Pb__Node *chosen = NULL;
	struct store_iter it = {0};
	uint64_t n_seen = 0;

	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (n != holder && is_up(n) && node_task_fault(n->description) == NULL &&
		    n->description->peer_port != 0 &&
		    sw_streq(n->description->platform->arch, holder->description->platform->arch) &&
		    sw_rand_below(c->env.proposer.rand, ++n_seen) == 0)
			chosen = n;
	return chosen;
}

static void pull_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct control *c = arg;

	(void)s;
	if (status->code != 0 && !c->refcount.closing)
		sw_warn("can't copy a built image to a second node", SW_ERR(status));
	if (--c->n_image_pulls == 0 && !c->refcount.closing)
		sw_timer_set(&c->image_copies_timer, c->image_copies_are_due ? DELAY_MS : RETRY_MS);
	sw_refcount_release(&c->refcount);
}

static void copy_if_needed(struct control *c, const char *name, bool only_if_drained)
{
	static const struct rpc_stream_ops ops = {.on_end = pull_on_end};
	const Pb__Image *image = ctl_find_image(c->env.store, name);
	const Pb__Node *holder =
		image != NULL && image->local ? ctl_only_holder_of(c->env.store, image) : NULL;
	const Pb__Node *node = holder != NULL ? choose_node(c, holder) : NULL;
	Pb__ImagePullRequest request = PB__IMAGE_PULL_REQUEST__INIT;
	struct rpc_stream *s;

	if (node == NULL || (only_if_drained && !is_drained(holder)))
		return;
	request.reference = (char *)name;
	c->n_image_pulls++;
	sw_refcount_acquire(&c->refcount);
	s = rpc_call(ctl_get_or_open_channel(c, node), &pull_method, PULL_TIMEOUT_MS, &ops, c);
	(void)!rpc_stream_send(s, &request.base); /* a new stream has room */
	rpc_stream_half_close(s);
}

static void image_copies_on_timer(struct sw_timer *timer)
{
	struct control *c = container_of(timer, struct control, image_copies_timer);
	struct sw_error no_leader = {0};
	struct sw_strmap seen[2] = {0}; /* by whether the service follows Compose's rules */
	bool has_drained = false;
	const char *name;
	struct store_iter it = {0};

	c->image_copies_are_due = false;
	if (c->env.leader_channel != NULL &&
	    (c->env.leader_channel(c->env.arg, &no_leader) != NULL || no_leader.code != 0))
		return;
	ctl_remove_obsolete_images(c); /* deploys and returning nodes are its occasions too */
	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		has_drained |= is_drained((const Pb__Node *)o);
	it = (struct store_iter){0};
	for (const Pb__Service *s; c->n_image_pulls < PULLS_MAX &&
				   (s = (const Pb__Service *)store_next(
					    c->env.store, PB__KIND__KIND_SERVICE, &it)) != NULL;)
		for (size_t i = 0;
		     !s->removing && (has_drained || spec_follows_compose(s->spec)) &&
		     (name = container_nth_image(s->spec->task->container, i)) != NULL;
		     i++)
			if (sw_strmap_set(&seen[spec_follows_compose(s->spec)], name, c) == NULL)
				copy_if_needed(c, name, !spec_follows_compose(s->spec));
	sw_strmap_fini(&seen[false], NULL);
	sw_strmap_fini(&seen[true], NULL);
}

void ctl_image_copies_init(struct control *c)
{
	sw_timer_init(&c->image_copies_timer, c->env.loop, &c->refcount, image_copies_on_timer);
}

void ctl_image_copies_check_soon(struct control *c)
{
	if (!c->image_copies_are_due && c->n_image_pulls == 0)
		sw_timer_set(&c->image_copies_timer, DELAY_MS);
	c->image_copies_are_due = true;
}

void ctl_image_copies_on_change(struct control *c, const struct store_change *change)
{
	bool is_relevant = change->kind == PB__KIND__KIND_STACK && change->new != NULL;

	if (change->kind == PB__KIND__KIND_NODE) {
		const Pb__Node *old = (const Pb__Node *)change->old,
			       *new = (const Pb__Node *)change->new;

		is_relevant = is_up(old) != is_up(new) || is_drained(old) != is_drained(new);
	}
	if (is_relevant)
		ctl_image_copies_check_soon(c);
}
