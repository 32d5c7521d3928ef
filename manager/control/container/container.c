/*
 * Changes a standalone container: its name, networks, limits or restart policy. The service gets a
 * new revision, to which the allocator then moves the task (alloc/containers.c).
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/alloc/alloc.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#define DEFAULT_BRIDGE "bridge"

static void remove_alias(Pb__NetworkAttachment *attachment, const char *alias)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < attachment->n_aliases; i++) {
		if (sw_streq(attachment->aliases[i], alias))
			free(attachment->aliases[i]);
		else
			attachment->aliases[n_kept++] = attachment->aliases[i];
	}
	attachment->n_aliases = n_kept;
}

static int rename_container(const struct store_tx *tx, const Pb__ContainerUpdateRequest *r,
			    Pb__ServiceSpec *spec, struct sw_error *err)
{
	Pb__StandaloneContainer *c = spec->task->standalone;

	if (sw_streq(r->name, c->name))
		return sw_fail(err, SW_EINVAL,
			       "Renaming a container with the same name as its current name");
	if (ctl_check_name_available(tx, PB__KIND__KIND_SERVICE, r->service_name, err) != 0)
		return err->code;
	/* Such a name was added to the aliases when the container was created. */
	for (size_t i = 0; !sw_streq(c->name, spec->name) && i < spec->task->n_networks; i++)
		remove_alias(spec->task->networks[i], c->name);
	msg_set_str(&c->name, r->name);
	msg_set_str(&spec->name, r->service_name);
	return 0;
}

static size_t index_of_network(const Pb__TaskSpec *t, const char *name)
{
	size_t i = 0;

	while (i < t->n_networks && !sw_streq(t->networks[i]->name, name))
		i++;
	return i;
}

static bool is_connected(const Pb__TaskSpec *t, const char *name)
{
	return sw_streq(name, DEFAULT_BRIDGE) ? spec_is_on_default_bridge(t)
					      : index_of_network(t, name) < t->n_networks;
}

static void set_on_default_bridge(Pb__TaskSpec *t, bool is_on)
{
	t->standalone->bridge =
		is_on ? PB__BRIDGE_USE__BRIDGE_CONNECTED : PB__BRIDGE_USE__BRIDGE_DISCONNECTED;
}

static int connect_network(Pb__TaskSpec *t, const Pb__NetworkAttachment *attachment,
			   struct sw_error *err)
{
	bool is_bridge = sw_streq(attachment->name, DEFAULT_BRIDGE);

	if (*t->network_mode != 0)
		return sw_fail(err, SW_EINVAL,
			       "a container with the network mode \"%s\" can't be connected to a "
			       "network",
			       t->network_mode);
	if (sw_streq(attachment->name, "host") || sw_streq(attachment->name, "none"))
		return sw_fail(err, SW_EINVAL,
			       "a container can't be connected to the network \"%s\"",
			       attachment->name);
	if (is_connected(t, attachment->name))
		return sw_fail(err, SW_EDENIED,
			       "endpoint with name %s already exists in network %s",
			       t->standalone->name, attachment->name);
	set_on_default_bridge(t, is_bridge || spec_is_on_default_bridge(t));
	if (!is_bridge)
		msg_add(&t->networks, &t->n_networks, msg_clone(&attachment->base));
	return 0;
}

static int disconnect_network(Pb__TaskSpec *t, const char *name, struct sw_error *err)
{
	size_t i = index_of_network(t, name);

	if (!is_connected(t, name))
		return sw_fail(err, SW_EINVAL, "container %s is not connected to network %s",
			       t->standalone->name, name);
	set_on_default_bridge(t, !sw_streq(name, DEFAULT_BRIDGE) && spec_is_on_default_bridge(t));
	if (i == t->n_networks)
		return 0;
	msg_free(&t->networks[i]->base);
	for (t->n_networks--; i < t->n_networks; i++)
		t->networks[i] = t->networks[i + 1];
	return 0;
}

static int apply_request(const struct store_tx *tx, const Pb__ContainerUpdateRequest *r,
			 Pb__ServiceSpec *spec, struct sw_error *err)
{
	Pb__TaskSpec *t = spec->task;

	if ((r->limits != NULL || *r->written != 0) && r->n_changes != t->standalone->n_changes)
		return sw_fail(err, SW_ECONFLICT, "container %s has changed since it was read",
			       t->standalone->name);
	if (r->limits != NULL) {
		msg_cleanup(&t->limits);
		t->limits = msg_clone(&r->limits->base);
	}
	if (r->restart != NULL) {
		msg_cleanup(&t->restart);
		t->restart = msg_clone(&r->restart->base);
	}
	if (*r->written != 0)
		msg_set_str(&t->standalone->written, r->written);
	t->standalone->n_changes++;
	if ((*r->name != 0 && rename_container(tx, r, spec, err) != 0) ||
	    (*r->disconnect != 0 && disconnect_network(t, r->disconnect, err) != 0))
		return err->code;
	return r->connect != NULL ? connect_network(t, r->connect, err) : 0;
}

/* `spec` ends with the network. */
static int check_new_network(struct control *c, const struct store_tx *tx,
			     const Pb__ServiceSpec *spec, struct sw_error *err)
{
	const Pb__NetworkAttachment *attachment = spec->task->networks[spec->task->n_networks - 1];

	if (ctl_check_attachable(tx, spec, err) != 0)
		return err->code;
	return *attachment->ipv4_address != 0
		       ? 0
		       : allocator_check_free_address(
				 leader_get_allocator(c->env.leader),
				 store_tx_get(tx, PB__KIND__KIND_NETWORK, attachment->network_id),
				 err);
}

/* A change never moves a port, although a new network may have a default address for ports. */
static void keep_ports(const Pb__ServiceSpec *old, Pb__ServiceSpec *spec)
{
	while (spec->n_ports > 0)
		msg_free(&spec->ports[--spec->n_ports]->base);
	for (size_t i = 0; i < old->n_ports; i++)
		msg_add(&spec->ports, &spec->n_ports, msg_clone(&old->ports[i]->base));
}

int ctl_tx_for_container_update(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
				ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__ContainerUpdateRequest *r = (const Pb__ContainerUpdateRequest *)m;
	const Pb__Service *old = store_service(c->env.store, r->service_id);
	const Pb__Task *task =
		store_next_service_task(c->env.store, r->service_id, &(struct store_iter){0});

	if (old == NULL || old->removing || old->spec->task->standalone == NULL)
		return sw_fail(err, SW_ENOTFOUND, "No such container: %s",
			       sw_id_format(r->service_id).text);
	if (task == NULL || task->state < PB__TASK_STATE__TASK_ASSIGNED || task_has_ended(task))
		return sw_fail(err, SW_EPRECOND,
			       "container %s is being created, or has failed for good",
			       old->spec->task->standalone->name);
	sw_automsg Pb__ServiceSpec *edited = msg_clone_of(Pb__ServiceSpec, old->spec), *spec = NULL;

	if (apply_request(tx, r, edited, err) != 0 ||
	    ctl_check_and_copy_spec(c, tx, old->id, edited, &spec, err) != 0 ||
	    (spec->task->n_networks > old->spec->task->n_networks &&
	     check_new_network(c, tx, spec, err) != 0))
		return err->code;
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id);

	keep_ports(old->spec, spec);
	((Pb__ContainerUpdateReply *)reply)->n_changes = spec->task->standalone->n_changes;
	s->revision_id = ctl_new_revision(c, tx, s->id, spec,
					  store_revision(c->env.store, old->revision_id));
	s->spec_version = s->version + 1;
	msg_free(&s->spec->base);
	s->spec = take_ptr(&spec);
	return 0;
}
