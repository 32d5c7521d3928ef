/*
 * Creates one-off tasks. `swarmctl stack run` derives the task's spec from a service, whereas
 * `swarmctl run` supplies a spec of its own. Either way, the manager creates a job with a single
 * task, which is never retried. The job has its `one_off` flag set, so it is removed an hour after
 * it ends (see orch/jobs.c). Standalone containers (from `docker run`) are created here too, but
 * they do not expire.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/deploy/compose_checks.h"
#include "manager/control/network/adopted_ports.h"
#include "proto/container/compose_container.h"
#include "proto/container/secret_env.h"
#include "proto/msg.h"
#include "proto/service_state.h"

/* Turns the spec into a job with one task that runs once. */
static void convert_to_one_off(Pb__ServiceSpec *s)
{
	s->mode = PB__SERVICE_MODE__REPLICATED_JOB;
	s->replicas = 1;
	s->max_concurrent = 0;
	while (s->n_depends_on > 0)
		msg_free(&s->depends_on[--s->n_depends_on]->base);
	msg_free(s->schedule != NULL ? &s->schedule->base : NULL);
	s->schedule = NULL;
	msg_free(s->task->restart != NULL ? &s->task->restart->base : NULL);
	s->task->restart = sw_new(Pb__RestartPolicy);
	pb__restart_policy__init(s->task->restart);
	s->task->restart->condition = PB__RESTART_CONDITION__RESTART_NONE;
}

/*
 * Derives a one-off task's spec from a service's spec. The task runs alongside the service, with
 * the service's secrets, configs and networks. It has ports, aliases and a name only if the caller sent the
 * spec. The last six characters of `id` are appended to the new spec's name, to make the name unique.
 */
static Pb__ServiceSpec *derive_spec(const Pb__ServiceSpec *source, const Pb__ServiceRunRequest *r,
				    uint64_t id)
{
	Pb__ServiceSpec *s = msg_clone_of(Pb__ServiceSpec, source);
	Pb__ContainerSpec *c = s->task->container;
	sw_autofree char *name =
		sw_asprintf("%.40s_run_%.6s", source->name, sw_id_format(id).text + 7);

	msg_set_str(&s->name, name);
	if (spec_follows_compose(s))
		msg_kv_set(&s->labels, &s->n_labels, ONE_OFF_LABEL, "true");
	if (r->spec == NULL && msg_kv_get(s->labels, s->n_labels, CONTAINER_NAME_LABEL) != NULL)
		msg_kv_set(&s->labels, &s->n_labels, CONTAINER_NAME_LABEL, "");
	while (s->n_http > 0)
		msg_free(&s->http[--s->n_http]->base);
	while (r->spec == NULL && s->n_ports > 0)
		msg_free(&s->ports[--s->n_ports]->base);
	for (size_t i = 0; i < s->task->n_networks; i++) {
		msg_set_str(&s->task->networks[i]->ipv4_address, "");
		while (r->spec == NULL && s->task->networks[i]->n_aliases > 0)
			free(s->task->networks[i]->aliases[--s->task->networks[i]->n_aliases]);
	}
	msg_free(c->healthcheck != NULL ? &c->healthcheck->base : NULL);
	c->healthcheck = NULL;
	/* Like the health check, the hooks expect the service's own command. */
	while (c->n_post_start > 0)
		msg_free(&c->post_start[--c->n_post_start]->base);
	while (c->n_pre_stop > 0)
		msg_free(&c->pre_stop[--c->n_pre_stop]->base);
	s->has_sidecars = false;
	while (r->n_command > 0 && c->n_command > 0)
		free(c->command[--c->n_command]);
	for (size_t i = 0; i < r->n_command; i++)
		msg_add_str(&c->command, &c->n_command, r->command[i]);
	c->command_set |= r->n_command > 0;
	for (size_t i = 0; i < r->n_env; i++) {
		msg_add_str(&c->env, &c->n_env, r->env[i]);
		secret_env_give_way(c, r->env[i]);
	}
	return s;
}

static Pb__ServiceSpec *copy_with_default_name(const Pb__ServiceSpec *requested, uint64_t id)
{
	Pb__ServiceSpec *s = msg_clone_of(Pb__ServiceSpec, requested);
	sw_autofree char *name = sw_asprintf("run_%.6s", sw_id_format(id).text + 7);

	if (s->name[0] == 0)
		msg_set_str(&s->name, name);
	return s;
}

int ctl_check_attachable(const struct store_tx *tx, const Pb__ServiceSpec *s, struct sw_error *err)
{
	for (size_t i = 0; i < s->task->n_networks; i++) {
		const Pb__Network *n =
			store_tx_get(tx, PB__KIND__KIND_NETWORK, s->task->networks[i]->network_id);

		if (n != NULL && !n->spec->attachable && sw_streq(n->spec->driver, "overlay") &&
		    !stack_follows_compose(store_tx_get_store(tx), n->stack_id))
			return sw_fail(
				err, SW_EPRECOND,
				"network %s is for services only: set \"attachable: true\" in the "
				"stack file, or create the network with --attachable",
				n->spec->name);
	}
	return 0;
}

static int one_off_from_service(struct control *c, const Pb__ServiceRunRequest *r,
				Pb__ServiceSpec **ret, uint64_t *ret_stack_id, struct sw_error *err)
{
	const Pb__Service *source;
	int rc = ctl_find_service(c, r->ref, &source, err);

	if (rc != 0)
		return rc;
	*ret_stack_id = source->stack_id;
	*ret = derive_spec(source->spec, r, ctl_new_id(c));
	convert_to_one_off(*ret);
	return ctl_check_service(c, *ret, err);
}

static int one_off_from_spec(struct control *c, struct store_tx *tx, const Pb__ServiceRunRequest *r,
			     Pb__ServiceSpec **ret, struct sw_error *err)
{
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, r->stack_id);
	sw_automsg Pb__ServiceSpec *s = NULL;
	int rc;

	if (r->spec->task == NULL || r->spec->task->container == NULL)
		return sw_fail(err, SW_EINVAL, "the task has no container spec");
	if (r->stack_id != 0 && (stack == NULL || stack->removing))
		return sw_fail(err, SW_EPRECOND, "the stack has been removed");
	s = stack != NULL ? derive_spec(r->spec, r, ctl_new_id(c))
			  : copy_with_default_name(r->spec, ctl_new_id(c));
	if (s->task->standalone == NULL)
		convert_to_one_off(s);
	rc = ctl_check_and_copy_spec(c, tx, /* service_id */ 0, s, ret, err);
	/* A stack's own task may join the networks that are for services only. */
	return rc == 0 && stack == NULL ? ctl_check_attachable(tx, *ret, err) : rc;
}

/* A standalone container has one node, so it is refused rather than left to wait for another. */
static int check_grants(const struct control *c, const struct store_tx *tx, uint64_t service_id,
			struct sw_error *err)
{
	sw_autofree char *text =
		sched_describe_missing_grants(leader_get_scheduler(c->env.leader), tx, service_id);

	return text != NULL ? sw_fail(err, SW_EPRECOND, "%s", text) : 0;
}

int control_add_one_off(struct control *c, struct store_tx *tx, const Pb__ServiceRunRequest *r,
			uint64_t *ret_id, struct sw_error *err)
{
	Pb__ServiceSpec *spec = NULL;
	uint64_t id, stack_id = r->stack_id;
	int rc = r->spec != NULL ? one_off_from_spec(c, tx, r, &spec, err)
				 : one_off_from_service(c, r, &spec, &stack_id, err);

	if (rc == 0)
		rc = compose_check_container(c->env.store, spec, err)
			     ?: ctl_check_name_available(tx, PB__KIND__KIND_SERVICE, spec->name,
							 err);
	if (rc != 0) {
		msg_free(spec != NULL ? &spec->base : NULL);
		return rc;
	}
	if (spec_follows_compose(spec))
		msg_kv_set(&spec->labels, &spec->n_labels, ONE_OFF_LABEL, "true");
	id = ctl_create_service(c, tx, spec, stack_id);
	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, id))->one_off = true;
	*ret_id = id;
	return spec->task->standalone != NULL ? check_grants(c, tx, id, err) : 0;
}

/* This comes before the spec gets its own name, since the scope knows the service's. */
static int narrow_ports(const struct control *c, Pb__ServiceRunRequest *r, Pb__IdReply *reply,
			struct sw_error *err)
{
	const char *stack = adopted_ports_stack_name(c->env.store, r->stack_id);

	if (stack == NULL || r->spec == NULL)
		return 0;
	const uint64_t replicas = r->spec->replicas;

	/* The scope gives Docker's port numbers only to a single replica. The service has those. */
	r->spec->replicas = 0;
	int rc = adopted_ports_narrow(c, stack, r->spec, reply, err);

	r->spec->replicas = replicas;
	return rc;
}

int ctl_tx_for_service_run(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	sw_automsg Pb__ServiceRunRequest *r = msg_clone(m);
	const Pb__TaskSpec *task = r->spec != NULL ? r->spec->task : NULL;

	if (task != NULL && task->container != NULL && task->standalone == NULL)
		ctl_pin_built_image(c->env.store, task->container);
	if (narrow_ports(c, r, (Pb__IdReply *)reply, err) != 0)
		return err->code;
	return control_add_one_off(c, tx, r, &((Pb__IdReply *)reply)->id, err);
}
