/*
 * Creates, updates, scales and removes services. Tasks are created from a revision, which is an
 * immutable copy of a service's task spec and ports. A family is a group of revisions that differ
 * only in their placement or pull policy.
 */
#include "manager/control/data/stack_risks.h"
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/certs/requests.h"
#include "manager/control/backup/deploy_backup.h"
#include "manager/control/container/limited_socket.h"
#include "manager/control/container/secret_variables.h"
#include "manager/control/data/take_over.h"
#include "manager/control/deploy/departures.h"
#include "manager/control/deploy/way_back.h"
#include "manager/control/image/image_tags.h"
#include "manager/control/network/adopted_ports.h"
#include "manager/control/route/route_warnings.h"
#include "manager/data/release_spec.h"
#include "manager/data/review.h"
#include "manager/http/site.h"
#include "manager/volumes/restore/awaited.h"
#include "proto/condition/task.h"
#include "proto/container.h"
#include "proto/container/restart_label.h"
#include "proto/deploy/inherited_rules.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <arpa/inet.h>

int ctl_find_by_name(const struct store_tx *tx, Pb__Kind kind, const char *name, uint64_t *ret_id)
{
	const struct store_object *object = store_tx_find_by_name(tx, kind, name);

	if (object == NULL)
		return SW_ENOTFOUND;
	*ret_id = object->id;
	return 0;
}

/* Looks up each referenced secret or config by name, and stores its ID in the reference. */
static int resolve_file_refs(const struct store_tx *tx, const char *service_name, Pb__Kind kind,
			     Pb__FileRef **refs, size_t n, struct sw_error *err)
{
	for (size_t i = 0; i < n; i++)
		if (ctl_find_by_name(tx, kind, refs[i]->name, &refs[i]->object_id) != 0)
			return sw_fail(err, SW_ENOTFOUND, "service %s: no such %s: %s",
				       service_name, store_kinds[kind].name, refs[i]->name);
	return 0;
}

/* "host" and "none" are not real networks. They select a network mode instead. */
static bool is_network_mode(const char *name)
{
	return sw_streq(name, "host") || sw_streq(name, "none");
}

static int extract_network_mode(const char *service_name, Pb__TaskSpec *t, struct sw_error *err)
{
	for (size_t i = 0; i < t->n_networks; i++) {
		if (!is_network_mode(t->networks[i]->name))
			continue;
		if (*t->network_mode != 0 && !sw_streq(t->network_mode, t->networks[i]->name))
			return sw_fail(err, SW_EINVAL,
				       "service %s: networks \"%s\" and \"%s\" can't be combined: "
				       "remove one",
				       service_name, t->networks[i]->name, t->network_mode);
		msg_set_str(&t->network_mode, t->networks[i]->name);
		msg_free(&t->networks[i]->base);
		t->networks[i--] = t->networks[--t->n_networks];
	}
	if (*t->network_mode != 0 && t->n_networks > 0)
		return sw_fail(
			err, SW_EINVAL,
			"service %s: networks \"%s\" and \"%s\" can't be combined: remove one",
			service_name, t->network_mode, t->networks[0]->name);
	return 0;
}

/*
 * Sets the attachment's network_id. If the attachment's `name` holds a network ID, the ID is
 * replaced with the network's name.
 */
static int resolve_network(const struct store_tx *tx, Pb__NetworkAttachment *attachment)
{
	const Pb__Network *n = NULL;
	uint64_t id;

	if (ctl_find_by_name(tx, PB__KIND__KIND_NETWORK, attachment->name,
			     &attachment->network_id) == 0)
		return 0;
	if (sw_id_parse(attachment->name, &id))
		n = store_tx_get(tx, PB__KIND__KIND_NETWORK, id);
	if (n == NULL)
		return SW_ENOTFOUND;
	attachment->network_id = id;
	msg_set_str(&attachment->name, n->spec->name);
	return 0;
}

/* A mount that specifies no driver or options inherits those of the existing volume. */
static void resolve_volumes(const struct store_tx *tx, const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		Pb__Mount *m = c->mounts[i];
		const Pb__Volume *v;
		uint64_t id;

		if (m->type != PB__MOUNT_TYPE__MOUNT_VOLUME || *m->driver != 0 ||
		    m->n_driver_opts > 0 ||
		    ctl_find_by_name(tx, PB__KIND__KIND_VOLUME, m->source, &id) != 0)
			continue;
		v = store_tx_get(tx, PB__KIND__KIND_VOLUME, id);
		msg_set_str(&m->driver, v->spec->driver);
		for (size_t k = 0; k < v->spec->n_driver_opts; k++)
			msg_kv_set(&m->driver_opts, &m->n_driver_opts, v->spec->driver_opts[k]->key,
				   v->spec->driver_opts[k]->value);
	}
}

/* A network can name the address on which its containers publish their ports by default. */
static void apply_default_host_ip(const struct store_tx *tx, const Pb__ServiceSpec *spec,
				  uint64_t network_id)
{
	const Pb__Network *n = store_tx_get(tx, PB__KIND__KIND_NETWORK, network_id);
	const char *host_ip =
		msg_kv_get(n->spec->driver_opts, n->spec->n_driver_opts, NETWORK_OPTION_HOST_IP);
	struct in_addr address;

	if (host_ip == NULL || inet_pton(AF_INET, host_ip, &address) != 1 || address.s_addr == 0)
		return;
	for (size_t i = 0; i < spec->n_ports; i++)
		if (*spec->ports[i]->host_ip == 0 && *spec->ports[i]->interface == 0)
			msg_set_str(&spec->ports[i]->host_ip, host_ip);
}

int ctl_resolve_names(const struct store_tx *tx, Pb__ServiceSpec *spec, struct sw_error *err)
{
	Pb__TaskSpec *t = spec->task;
	Pb__ContainerSpec *c = t->container;
	int rc = extract_network_mode(spec->name, t, err);

	if (rc != 0)
		return rc;
	resolve_volumes(tx, c);
	take_over_redirect(tx, msg_kv_get(spec->labels, spec->n_labels, STACK_LABEL), spec);
	for (size_t i = 0; i < t->n_networks; i++)
		if (resolve_network(tx, t->networks[i]) != 0)
			return sw_fail(err, SW_ENOTFOUND, "service %s: no such network: %s",
				       spec->name, t->networks[i]->name);
	for (size_t i = 0; i < t->n_networks; i++)
		apply_default_host_ip(tx, spec, t->networks[i]->network_id);
	rc = resolve_file_refs(tx, spec->name, PB__KIND__KIND_SECRET, c->secrets, c->n_secrets,
			       err);
	if (rc != 0)
		return rc;
	return resolve_file_refs(tx, spec->name, PB__KIND__KIND_CONFIG, c->configs, c->n_configs,
				 err);
}

/* ---- revisions ---- */

bool ctl_same_ports(Pb__PortConfig *const *a, size_t n_a, Pb__PortConfig *const *b, size_t n_b)
{
	if (n_a != n_b)
		return false;
	for (size_t i = 0; i < n_a; i++)
		if (!msg_equal(&a[i]->base, &b[i]->base))
			return false;
	return true;
}

/* What a change to a service's spec means for its running tasks. */
enum rollout {
	ROLLOUT_NONE,      /* nothing changes for running tasks */
	ROLLOUT_PLACEMENT, /* a new revision of the same family: tasks on suitable nodes are kept */
	ROLLOUT_ALL,       /* all tasks are replaced */
};

/*
 * Copies the spec without its placement. The pull policy is dropped too, because it does not affect
 * running tasks.
 */
static Pb__TaskSpec *copy_without_placement(const Pb__TaskSpec *t)
{
	Pb__TaskSpec *copy = msg_clone_of(Pb__TaskSpec, t);

	msg_free(copy->placement != NULL ? &copy->placement->base : NULL);
	copy->placement = NULL;
	msg_set_str(&copy->container->pull_policy, "");
	return copy;
}

bool ctl_same_containers(const Pb__TaskSpec *a, const Pb__TaskSpec *b)
{
	sw_automsg Pb__TaskSpec *first = copy_without_placement(a);
	sw_automsg Pb__TaskSpec *second = copy_without_placement(b);

	return msg_equal(&first->base, &second->base);
}

static enum rollout required_rollout(const Pb__Revision *r, const Pb__ServiceSpec *spec)
{
	if (r == NULL || r->task == NULL ||
	    !ctl_same_ports(r->ports, r->n_ports, spec->ports, spec->n_ports))
		return ROLLOUT_ALL;
	if (msg_equal(&r->task->base, &spec->task->base))
		return ROLLOUT_NONE;
	return ctl_same_containers(r->task, spec->task) ? ROLLOUT_PLACEMENT : ROLLOUT_ALL;
}

uint64_t ctl_new_revision(struct control *c, struct store_tx *tx, uint64_t service_id,
			  const Pb__ServiceSpec *spec, const Pb__Revision *parent)
{
	Pb__Revision *r = sw_new(Pb__Revision);

	pb__revision__init(r);
	r->id = ctl_new_id(c);
	r->service_id = service_id;
	if (parent != NULL) {
		r->family_id = parent->family_id != 0 ? parent->family_id : parent->id;
		r->lineage_id = parent->lineage_id;
		r->fingerprint = parent->fingerprint;
	}
	/* A revision of the same family keeps its containers, and so their sockets. */
	r->limits_docker_socket = parent != NULL
					  ? parent->limits_docker_socket
					  : limited_socket_applies(store_tx_get_store(tx), spec);
	r->task = msg_clone_of(Pb__TaskSpec, spec->task);
	for (size_t i = 0; i < spec->n_ports; i++)
		msg_add(&r->ports, &r->n_ports, msg_clone(&spec->ports[i]->base));
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	return r->id;
}

/*
 * Moves s->spec to s->prev_spec, so that a rollback can restore it. The caller must then set a new
 * s->spec.
 *
 * If an update is already running, a rollback should restore the spec from before that update. So
 * s->prev_spec is kept, and only its replica count is changed to match `new_spec`.
 */
static void save_rollback_target(Pb__Service *s, const Pb__ServiceSpec *new_spec)
{
	bool updating = s->update != NULL && s->update->state == PB__UPDATE_STATE__UPDATE_RUNNING;

	if (updating && s->prev_spec != NULL) {
		s->prev_spec->replicas = new_spec->replicas;
		msg_free(&s->spec->base);
		return;
	}
	msg_free(s->prev_spec != NULL ? &s->prev_spec->base : NULL);
	s->prev_spec = s->spec;
	s->prev_revision_id = s->revision_id;
}

/*
 * Called for a change that needs no new tasks. Resumes a paused update, or clears the status of a
 * completed one.
 */
static void resume_or_clear_update(Pb__Service *s, int64_t now_ms)
{
	Pb__UpdateState state =
		s->update != NULL ? s->update->state : PB__UPDATE_STATE__UPDATE_NONE;

	switch (state) {
	case PB__UPDATE_STATE__UPDATE_PAUSED:
	case PB__UPDATE_STATE__ROLLBACK_PAUSED:
		service_resume_update(s, now_ms);
		return;
	case PB__UPDATE_STATE__UPDATE_COMPLETED:
	case PB__UPDATE_STATE__ROLLBACK_COMPLETED:
		msg_free(&s->update->base);
		s->update = NULL;
		return;
	default:
		return;
	}
}

static bool is_job(const Pb__ServiceSpec *s)
{
	return s->mode == PB__SERVICE_MODE__REPLICATED_JOB ||
	       s->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

static bool same_schedule(const Pb__ServiceSpec *a, const Pb__ServiceSpec *b)
{
	if (a->schedule == NULL || b->schedule == NULL)
		return a->schedule == b->schedule;
	return sw_streq(a->schedule->cron, b->schedule->cron) &&
	       sw_streq(a->schedule->timezone, b->schedule->timezone) &&
	       a->schedule->suspend == b->schedule->suspend;
}

/*
 * If an update is unfinished and `spec` matches the previous revision, returns that revision;
 * otherwise returns NULL. Reusing the revision lets the tasks created from it keep running.
 */
static const Pb__Revision *find_revision_to_reuse(const struct store_tx *tx, const Pb__Service *s,
						  const Pb__ServiceSpec *spec)
{
	const Pb__Revision *previous =
		store_tx_get(tx, PB__KIND__KIND_REVISION, s->prev_revision_id);
	bool is_update_unfinished =
		s->update != NULL && (s->update->state == PB__UPDATE_STATE__UPDATE_RUNNING ||
				      s->update->state == PB__UPDATE_STATE__UPDATE_PAUSED);

	return is_update_unfinished && required_rollout(previous, spec) == ROLLOUT_NONE ? previous
											: NULL;
}

/* Gives the service a new spec, taking ownership of it, and starts a rollout if one is needed. */
static void begin_update(struct control *c, struct store_tx *tx, Pb__Service *s,
			 Pb__ServiceSpec *owned_spec)
{
	const Pb__Revision *current_revision =
		store_tx_get(tx, PB__KIND__KIND_REVISION, s->revision_id);
	enum rollout rollout = site_needs_new_tasks(tx, s->spec, owned_spec)
				       ? ROLLOUT_ALL
				       : required_rollout(current_revision, owned_spec);
	const Pb__Revision *reused_revision = find_revision_to_reuse(tx, s, owned_spec);

	if (s->job != NULL && !same_schedule(s->spec, owned_spec))
		s->job->next_ms = 0; /* to be recomputed from the new schedule */
	s->stopped &= owned_spec->replicas <= s->spec->replicas; /* added replicas start */
	/* The entry's index is not known yet. This bound lets overtaking.c compare it with a turn. */
	s->spec_version = store_applied_index(c->env.store) + 1;
	msg_free((ProtobufCMessage *)take_ptr(&s->rolled_back_spec));
	save_rollback_target(s, owned_spec);
	s->spec = owned_spec;
	if (s->prev_spec->mode != owned_spec->mode) { /* a migration has become a job, for good */
		msg_free(&take_ptr(&s->prev_spec)->base);
		msg_free((ProtobufCMessage *)take_ptr(&s->update));
		s->prev_revision_id = 0;
	}
	if (rollout == ROLLOUT_NONE) {
		resume_or_clear_update(s, store_tx_now(tx));
		return;
	}
	s->revision_id =
		reused_revision != NULL
			? reused_revision->id
			: ctl_new_revision(c, tx, s->id, owned_spec,
					   rollout == ROLLOUT_PLACEMENT ? current_revision : NULL);
	adopted_ports_narrow_previous(c, tx, s);
	if (is_job(owned_spec))
		return; /* the job's next run uses the new revision */
	if (s->update == NULL) {
		s->update = sw_new(Pb__UpdateStatus);
		pb__update_status__init(s->update);
	}
	s->update->state = PB__UPDATE_STATE__UPDATE_RUNNING;
	s->update->started_ms = store_tx_now(tx);
	s->update->completed_ms = 0;
	s->update->automatic = false; /* that was said of an earlier rollback */
	s->update->is_of_stack = false;
	msg_set_str(&s->update->message, "update in progress");
}

static uint64_t create_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
			       uint64_t stack_id, uint64_t id)
{
	Pb__Service *s = sw_new(Pb__Service);

	pb__service__init(s);
	s->id = id;
	s->spec = owned_spec;
	s->stack_id = stack_id;
	s->revision_id = ctl_new_revision(c, tx, s->id, owned_spec, NULL);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	return id;
}

uint64_t ctl_create_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
			    uint64_t stack_id)
{
	uint64_t awaited_id = awaited_find_service_id(tx, owned_spec->name);
	uint64_t id = create_service(c, tx, owned_spec, stack_id, awaited_id ?: ctl_new_id(c));

	if (awaited_id != 0)
		awaited_hand_over(tx, id);
	return id;
}

void ctl_revive_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
			uint64_t stack_id)
{
	uint64_t former_id = awaited_find_former_id(tx, owned_spec->name);

	if (former_id != 0)
		awaited_return_volumes(tx, create_service(c, tx, owned_spec, stack_id, former_id));
	else
		ctl_create_service(c, tx, owned_spec, stack_id);
}

/*
 * Whether an update is paused although its new tasks have since stayed up, as they do once a missing
 * file or a full disk has been put right. To resume any other would cost a working replica each time.
 */
static bool has_recovered(const struct store_tx *tx, const Pb__Service *s)
{
	int64_t started_by_ms = store_tx_now(tx) - update_monitor_ms(s->spec->update);
	sw_auto(ordered_map) struct ordered_map newest = {0};
	struct store_iter it = {0};
	bool has_new_tasks = false;

	if (!service_update_is_paused(s))
		return false;
	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_get_store(tx), s->id, &it)) != NULL;)
		if (t->revision_id == s->revision_id)
			newest_tasks_add(&newest, t);
	struct ordered_map_iter slots = ordered_map_begin(&newest);

	for (const Pb__Task *t; (t = ordered_map_next(&slots)) != NULL;) {
		if (t->desired > PB__TASK_STATE__TASK_RUNNING && !task_state_info(t->state)->failed)
			continue;
		if (!task_is_up(t) || task_up_since_ms(t) > started_by_ms)
			return false;
		has_new_tasks = true;
	}
	return has_new_tasks;
}

void ctl_put_service(struct control *c, struct store_tx *tx, Pb__ServiceSpec *owned_spec,
		     uint64_t stack_id, int *ret_change)
{
	uint64_t id;
	const Pb__Service *old;

	if (ctl_find_by_name(tx, PB__KIND__KIND_SERVICE, owned_spec->name, &id) != 0) {
		ctl_create_service(c, tx, owned_spec, stack_id);
		*ret_change = CTL_SERVICE_CREATED;
		return;
	}
	old = store_tx_get(tx, PB__KIND__KIND_SERVICE, id);
	ctl_undo_cosmetic_changes(old->spec, owned_spec);
	bool is_unchanged = msg_equal(&old->spec->base, &owned_spec->base) ||
			    restart_label_is_only_change(old->spec, owned_spec);

	if (is_unchanged) {
		msg_free(&owned_spec->base);
		*ret_change = has_recovered(tx, old) ? CTL_SERVICE_UPDATED : CTL_SERVICE_UNCHANGED;
		if (*ret_change == CTL_SERVICE_UPDATED)
			resume_or_clear_update(store_tx_edit(tx, PB__KIND__KIND_SERVICE, id),
					       store_tx_now(tx));
		return;
	}
	begin_update(c, tx, store_tx_edit(tx, PB__KIND__KIND_SERVICE, id), owned_spec);
	*ret_change = CTL_SERVICE_UPDATED;
}

/* Returns the ID of the object with which `tx` replaces the one of that name, or 0. */
static uint64_t find_replacement(const struct store_tx *tx, Pb__Kind kind, const char *name)
{
	const struct store_object *old = store_find_by_name(store_tx_get_store(tx), kind, name);
	const struct store_object *new = store_tx_find_by_name(tx, kind, name);

	return old != NULL && new != NULL &&new->id != old->id ? new->id : 0;
}

/* Counts the references to what `tx` replaces. With `retarget`, also points them at the new objects. */
static size_t count_stale_refs(const struct store_tx *tx, const Pb__ContainerSpec *c, bool retarget)
{
	size_t n_stale = 0;

	for (size_t i = 0; i < c->n_secrets + c->n_configs; i++) {
		bool is_secret = i < c->n_secrets;
		Pb__FileRef *ref = is_secret ? c->secrets[i] : c->configs[i - c->n_secrets];
		uint64_t id = find_replacement(
			tx, is_secret ? PB__KIND__KIND_SECRET : PB__KIND__KIND_CONFIG, ref->name);

		if (id == 0 || ref->object_id == id)
			continue;
		n_stale++;
		if (retarget)
			ref->object_id = id;
	}
	return n_stale;
}

void ctl_update_dependent_services(struct control *c, struct store_tx *tx)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(c->env.store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, object->id);

		if (s == NULL || s->removing || s->one_off ||
		    count_stale_refs(tx, s->spec->task->container, /* retarget */ false) == 0)
			continue;
		Pb__ServiceSpec *new_spec = msg_clone_of(Pb__ServiceSpec, s->spec);

		(void)count_stale_refs(tx, new_spec->task->container, /* retarget */ true);
		begin_update(c, tx, store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id), new_spec);
	}
}

int ctl_check_mode_unchanged(const Pb__Service *old, const Pb__ServiceSpec *new_spec,
			     struct sw_error *err)
{
	if (old->spec->mode == new_spec->mode)
		return 0;
	return sw_fail(
		err, SW_EPRECOND,
		"the mode of service %s can't be changed: remove the service and create it again",
		new_spec->name);
}

/* ---- RPC methods that build a transaction, and their helpers ---- */

int ctl_find_service(struct control *c, const char *ref, const Pb__Service **ret,
		     struct sw_error *err)
{
	const struct store_object *object;
	int rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_SERVICE, ref, &object, err);

	if (rc != 0)
		return rc;
	*ret = (const Pb__Service *)object;
	if ((*ret)->removing)
		return sw_fail(err, SW_EPRECOND, "service %s is being removed", (*ret)->spec->name);
	return 0;
}

/*
 * A service can't join a retired network (one that is awaiting removal), but it can stay on one.
 * `service_id` is 0 for a new service.
 */
static int check_retired_networks(const struct store_tx *tx, uint64_t service_id,
				  const Pb__ServiceSpec *spec, struct sw_error *err)
{
	const Pb__Service *old = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);

	for (size_t i = 0; i < spec->task->n_networks; i++) {
		const Pb__Network *n = store_tx_get(tx, PB__KIND__KIND_NETWORK,
						    spec->task->networks[i]->network_id);

		if (n->retired && (old == NULL || !service_uses_network(old, n->id)))
			return sw_fail(err, SW_ENOTFOUND, "service %s: no such network: %s",
				       spec->name, n->spec->name);
	}
	return 0;
}

static int refuse_standalone_container(const Pb__Service *s, struct sw_error *err)
{
	return sw_fail(err, SW_EPRECOND,
		       "%s was created by \"docker run\" and can't be changed as a service: "
		       "use \"docker update\", or remove it and run it again",
		       s->spec->name);
}

int ctl_check_and_copy_spec(struct control *c, struct store_tx *tx, uint64_t service_id,
			    const Pb__ServiceSpec *spec, Pb__ServiceSpec **ret,
			    struct sw_error *err)
{
	Pb__ServiceSpec *copy;
	int rc = spec == NULL ? sw_fail(err, SW_EINVAL, "the request has no spec")
			      : ctl_check_service(c, spec, err);

	if (rc != 0)
		return rc;
	copy = msg_clone_of(Pb__ServiceSpec, spec);
	ctl_normalize_ports(copy);
	rc = ctl_check_ports_available(c, tx, service_id, copy, err);
	if (rc == 0)
		rc = ctl_resolve_names(tx, copy, err);
	if (rc == 0)
		rc = check_retired_networks(tx, service_id, copy, err);
	if (rc == 0)
		rc = allocator_check_fixed_addresses(leader_get_allocator(c->env.leader), tx,
						     service_id, copy, err);
	if (rc != 0)
		msg_free(&copy->base);
	else
		*ret = copy;
	return rc;
}

/* Like ctl_check_and_copy_spec, for a service of `stack`, which may be NULL. */
static int narrow_and_check_spec(struct control *c, struct store_tx *tx, const char *stack,
				 uint64_t service_id, const Pb__ServiceSpec *spec,
				 Pb__IdReply *reply, Pb__ServiceSpec **ret, struct sw_error *err)
{
	sw_automsg Pb__ServiceSpec *narrowed = spec != NULL ? msg_clone(&spec->base) : NULL;
	int rc = adopted_ports_narrow(c, stack, narrowed, reply, err);

	return rc ?: ctl_check_and_copy_spec(c, tx, service_id, narrowed, ret, err);
}

static void warn_about_service(const struct control *c, struct store_tx *tx, Pb__IdReply *reply)
{
	sw_autofree char *grants =
		sched_describe_missing_grants(leader_get_scheduler(c->env.leader), tx, reply->id);

	if (grants != NULL)
		msg_add_str(&reply->warnings, &reply->n_warnings, grants);
	http_add_warnings(tx, &reply->id, 1, &reply->warnings, &reply->n_warnings);
	secret_variables_add_warnings(c, tx, &reply->warnings, &reply->n_warnings);
	limited_socket_add_warnings(tx, &reply->warnings, &reply->n_warnings);
	deploy_backup_warn(tx, &reply->warnings, &reply->n_warnings);
}

int ctl_tx_for_service_create(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	Pb__IdReply *id_reply = (Pb__IdReply *)reply;
	const Pb__ServiceCreateRequest *r = (const Pb__ServiceCreateRequest *)m;
	uint64_t stack_id = 0;
	Pb__ServiceSpec *spec;
	const char *stack = r->spec != NULL
				    ? msg_kv_get(r->spec->labels, r->spec->n_labels, STACK_LABEL)
				    : NULL;
	int rc = narrow_and_check_spec(c, tx, stack, /* service_id */ 0, r->spec, id_reply, &spec,
				       err);

	if (rc != 0)
		return rc;
	rc = ctl_check_name_available(tx, PB__KIND__KIND_SERVICE, spec->name, err);
	if (rc == 0)
		rc = ctl_find_or_create_stack(c, tx, spec->labels, spec->n_labels, &stack_id, err);
	if (rc != 0) {
		msg_free(&spec->base);
		return rc;
	}
	id_reply->id = ctl_create_service(c, tx, spec, stack_id);
	ctl_warn_about_own_ports(c->env.store, r->spec, &id_reply->warnings, &id_reply->n_warnings);
	warn_about_service(c, tx, id_reply);
	certs_retry_service(tx, r->spec);
	image_tags_follow_deploy(c, tx, r->spec);
	return service_risks_settle(c, tx, r->risk_terms, id_reply, err);
}

/* Scripts wait for "rollback_completed", which Docker reports even if it replaces no task. */
static void report_as_rollback(Pb__Service *s, int64_t now_ms)
{
	if (s->update == NULL && !is_job(s->spec)) {
		s->update = msg_new(&pb__update_status__descriptor);
		s->update->state = PB__UPDATE_STATE__ROLLBACK_COMPLETED;
		s->update->started_ms = now_ms;
		s->update->completed_ms = now_ms;
		msg_set_str(&s->update->message, "rollback completed");
	} else if (s->update != NULL && s->update->state == PB__UPDATE_STATE__UPDATE_RUNNING) {
		s->update->state = PB__UPDATE_STATE__ROLLBACK_RUNNING;
		s->update->automatic = false;
		msg_set_str(&s->update->message, "rollback in progress");
	}
}

static int roll_back(struct control *c, struct store_tx *tx, const Pb__Service *old,
		     Pb__IdReply *reply, struct sw_error *err)
{
	const char *stack = adopted_ports_stack_name(c->env.store, old->stack_id);
	Pb__Service *s;
	int rc;

	if (old->prev_spec == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "service %s has no earlier version to restore; to undo a rollback, "
			       "repeat the service update",
			       old->spec->name);
	sw_automsg Pb__ServiceSpec *previous = msg_clone_with_unknown_fields(&old->prev_spec->base);

	way_back_keep_guards(tx, previous, old, reply);
	if ((rc = adopted_ports_narrow(c, stack, previous, reply, err)) != 0 ||
	    (rc = ctl_check_ports_available(c, tx, old->id, previous, err)) != 0 ||
	    (rc = allocator_check_fixed_addresses(leader_get_allocator(c->env.leader), tx, old->id,
						  previous, err)) != 0)
		return rc;
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id);
	msg_free(&take_ptr(&s->prev_spec)->base);
	begin_update(c, tx, s, take_ptr(&previous));
	/* A repeated rollback must not bring back the release that has just been taken away. */
	msg_cleanup(&s->rolled_back_spec);
	s->rolled_back_spec = take_ptr(&s->prev_spec);
	s->prev_revision_id = 0;
	report_as_rollback(s, store_tx_now(tx));
	release_follow_services(tx);
	http_add_warnings(tx, &s->id, 1, &reply->warnings, &reply->n_warnings);
	return 0;
}

int ctl_tx_for_service_update(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	Pb__IdReply *id_reply = (Pb__IdReply *)reply;
	const Pb__ServiceUpdateRequest *r = (const Pb__ServiceUpdateRequest *)m;
	const Pb__Service *old = store_service(c->env.store, r->id);
	Pb__ServiceSpec *spec;
	int rc;

	if (old == NULL || old->removing)
		return sw_fail(err, SW_ENOTFOUND, "no such service: %s", sw_id_format(r->id).text);
	if (!ctl_caller_has_seen_spec(r->version, old->spec_version, old->version))
		return sw_fail(err, SW_ECONFLICT,
			       "service %s has changed since it was read: read it again",
			       old->spec->name);
	if (old->spec->task->standalone != NULL)
		return refuse_standalone_container(old, err);
	id_reply->id = old->id;
	if (r->rollback)
		return roll_back(c, tx, old, id_reply, err)
			       ?: service_risks_settle_rollback(c, tx, r->risk_terms, id_reply,
								err);
	rc = narrow_and_check_spec(c, tx, adopted_ports_stack_name(c->env.store, old->stack_id),
				   old->id, r->spec, id_reply, &spec, err);
	if (rc != 0)
		return rc;
	if (!sw_streq(spec->name, old->spec->name)) {
		rc = sw_fail(err, SW_EINVAL, "service %s can't be renamed to %s", old->spec->name,
			     spec->name);
		msg_free(&spec->base);
		return rc;
	}
	if ((rc = ctl_check_mode_unchanged(old, spec, err)) != 0) {
		msg_free(&spec->base);
		return rc;
	}
	inherited_rules_apply_to_service(spec, old->spec, id_reply);
	ctl_keep_anonymous_volumes(old->spec, spec);
	ctl_undo_cosmetic_changes(old->spec, spec);
	ctl_warn_about_own_ports(c->env.store, r->spec, &id_reply->warnings, &id_reply->n_warnings);
	begin_update(c, tx, store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id), spec);
	release_follow_services(tx);
	warn_about_service(c, tx, id_reply);
	certs_retry_service(tx, r->spec);
	image_tags_follow_deploy(c, tx, r->spec);
	return service_risks_settle(c, tx, r->risk_terms, id_reply, err);
}

int ctl_tx_for_service_scale(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__ServiceScaleRequest *r = (const Pb__ServiceScaleRequest *)m;
	const Pb__Service *old;
	Pb__ServiceSpec *spec;
	int rc = ctl_find_service(c, r->ref, &old, err);

	if (rc != 0)
		return rc;
	((Pb__IdReply *)reply)->id = old->id;
	if (old->spec->task->standalone != NULL)
		return refuse_standalone_container(old, err);
	if (old->spec->mode != PB__SERVICE_MODE__REPLICATED)
		return sw_fail(err, SW_EPRECOND,
			       "service %s can't be scaled: it is not in \"replicated\" mode",
			       old->spec->name);
	if (old->spec->replicas == r->replicas)
		return 0;
	spec = msg_clone_of(Pb__ServiceSpec, old->spec);
	spec->replicas = r->replicas;
	rc = ctl_check_service(c, spec, err);
	if (rc == 0)
		rc = allocator_check_fixed_addresses(leader_get_allocator(c->env.leader), tx,
						     old->id, spec, err);
	if (rc != 0) {
		msg_free(&spec->base);
		return rc;
	}
	begin_update(c, tx, store_tx_edit(tx, PB__KIND__KIND_SERVICE, old->id), spec);
	warn_about_service(c, tx, (Pb__IdReply *)reply);
	rc = service_risks_settle(c, tx, r->risk_terms, (Pb__IdReply *)reply, err);
	if (r->dry_run)
		store_tx_clear(tx);
	return rc;
}

int ctl_tx_for_service_remove(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	const struct store_object *object;
	int rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_SERVICE,
					  ((const Pb__Ref *)m)->ref, &object, err);

	if (rc != 0)
		return rc;
	Pb__IdReply *id_reply = (Pb__IdReply *)reply;

	id_reply->id = object->id;
	departures_add(&id_reply->departures, c->env.store, object->id);
	if (((const Pb__Service *)object)->removing)
		return 0;
	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, object->id))->removing = true;
	ctl_remove_stack_if_empty(tx, ((const Pb__Service *)object)->stack_id);
	review_quietly(tx, ((const Pb__Service *)object)->stack_id);
	route_warnings_add_for_removal(c, tx, ((const Pb__Service *)object)->stack_id,
				       &id_reply->warnings, &id_reply->n_warnings);
	return 0;
}
