/* Converts a service's hooks: `pre_start`, `post_start` and `pre_stop`. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "cli/compose/spec.h"
#include "proto/compose_rules.h"
#include "proto/container.h"
#include "proto/container/secret_env.h"
#include "proto/expand.h"
#include "proto/msg.h"
#include "proto/service_state.h"

static Pb__Hook *convert_hook(const struct yaml_node *entry)
{
	const struct yaml_node *env = yaml_get(entry, "environment");
	Pb__Hook *hook = NEW_MESSAGE(Pb__Hook, PB__HOOK__INIT);

	convert_strings(entry, "command", &hook->command, &hook->n_command);
	msg_set_str(&hook->user, yaml_get_text(entry, "user") ?: "");
	msg_set_str(&hook->workdir, yaml_get_text(entry, "working_dir") ?: "");
	hook->timeout_ms = convert_duration_ms(entry, "x-timeout");
	for (size_t i = 0; env != NULL && env->kind == YAML_MAP && i < env->n_children; i++) {
		const struct yaml_pair *pair = &env->pairs[i];

		if (yaml_is_null(pair->value))
			continue; /* the container's value applies */
		sw_autofree char *text = sw_asprintf("%s=%s", pair->key->text, pair->value->text);

		msg_add_str(&hook->env, &hook->n_env, text);
	}
	return hook;
}

static void convert_list(struct converter *c, const struct yaml_node *service,
			 const struct compose_path *path, Pb__Hook ***hooks, size_t *n)
{
	const struct yaml_node *list = yaml_get(service, path->key);

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		struct compose_path item_path = {path, NULL, list->items[i]->source_index};
		Pb__Hook *hook = convert_hook(list->items[i]);

		if (hook->n_command == 0 && !list->items[i]->had_errors)
			converter_report_error(c, list->items[i], &item_path, NULL,
					       "command is required");
		msg_add(hooks, n, hook);
	}
}

void convert_hooks(struct converter *c, Pb__ContainerSpec *out, const struct yaml_node *service,
		   const struct compose_path *path)
{
	convert_list(c, service, &(struct compose_path){path, "post_start", 0}, &out->post_start,
		     &out->n_post_start);
	convert_list(c, service, &(struct compose_path){path, "pre_stop", 0}, &out->pre_stop,
		     &out->n_pre_stop);
}

/* ---- pre_start: each hook is a job that its service waits for, as for a migration ---- */

static Pb__ContainerSpec *convert_job_container(struct converter *c, const struct yaml_node *entry,
						const struct compose_path *path)
{
	Pb__ContainerSpec *out = msg_new(&pb__container_spec__descriptor);
	sw_automsg Pb__Hook *hook = convert_hook(entry);
	const char *image = yaml_get_text(entry, "image");
	sw_autofree char *normalized = NULL;
	struct sw_error err;

	if (!sw_is_empty(image) && spec_normalize_image(image, &normalized, &err) != 0)
		converter_report_error(c, entry, path, "image", "%s", err.msg);
	if (convert_bool(entry, "per_replica"))
		converter_report_error(c, entry, path, "per_replica",
				       "is not supported: a hook runs once for its service");
	msg_set_str(&out->image, normalized ?: "");
	convert_strings(entry, "command", &out->command, &out->n_command);
	out->command_set = out->n_command > 0;
	msg_set_str(&out->user, hook->user);
	msg_set_str(&out->workdir, hook->workdir);
	for (size_t i = 0; i < hook->n_env; i++)
		msg_add_str(&out->env, &out->n_env, hook->env[i]);
	out->privileged = convert_bool(entry, "privileged");
	out->healthcheck = msg_new(&pb__healthcheck__descriptor);
	msg_add_str(&out->healthcheck->test, &out->healthcheck->n_test, "NONE");
	msg_kv_set(&out->labels, &out->n_labels, STACK_LABEL, c->stack_name);
	if (c->loader->options->compose_rules)
		escape_container_templates(out);
	return out;
}

static bool is_anonymous_volume(const Pb__Mount *m)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source == 0;
}

static void inherit_container(Pb__ContainerSpec *out, const Pb__ContainerSpec *from)
{
	size_t n_own = out->n_env;

	if (*out->image == 0) {
		msg_set_str(&out->image, from->image);
		msg_set_str(&out->pull_policy, from->pull_policy);
		msg_set_str(&out->platform, from->platform);
	}
	for (size_t i = 0; i < from->n_env; i++) {
		size_t prefix_len = strcspn(from->env[i], "=") + 1;
		bool is_overridden = false;

		for (size_t k = 0; k < n_own; k++)
			is_overridden |= strncmp(out->env[k], from->env[i], prefix_len) == 0;
		if (!is_overridden)
			msg_add_str(&out->env, &out->n_env, from->env[i]);
	}
	for (size_t i = 0; i < from->n_mounts; i++)
		if (!is_anonymous_volume(from->mounts[i]))
			msg_add(&out->mounts, &out->n_mounts, msg_clone(&from->mounts[i]->base));
	for (size_t i = 0; i < from->n_secrets; i++)
		msg_add(&out->secrets, &out->n_secrets, msg_clone(&from->secrets[i]->base));
	for (size_t i = 0; i < n_own; i++)
		secret_env_give_way(out, out->env[i]);
	for (size_t i = 0; i < from->n_configs; i++)
		msg_add(&out->configs, &out->n_configs, msg_clone(&from->configs[i]->base));
}

/* The job gets no aliases or fixed addresses, because the service's old tasks still have them. */
static void inherit_task(Pb__TaskSpec *out, const Pb__TaskSpec *from)
{
	inherit_container(out->container, from->container);
	msg_set_str(&out->network_mode, from->network_mode);
	for (size_t i = 0; i < from->n_networks; i++) {
		Pb__NetworkAttachment *attachment = msg_new(&pb__network_attachment__descriptor);

		msg_set_str(&attachment->name, from->networks[i]->name);
		msg_add(&out->networks, &out->n_networks, attachment);
	}
	for (size_t i = 0; i < from->n_anchors; i++)
		msg_add(&out->anchors, &out->n_anchors, msg_clone(&from->anchors[i]->base));
	if (from->placement != NULL)
		out->placement = msg_clone_of(Pb__Placement, from->placement);
}

/* The job waits for all that its service waits for so far, which includes the earlier hooks. */
static Pb__ServiceSpec *make_job(struct converter *c, const Pb__ServiceSpec *owner,
				 const char *name, Pb__ContainerSpec *owned_container)
{
	Pb__ServiceSpec *job = msg_new(&pb__service_spec__descriptor);
	const char *rules = msg_kv_get(owner->labels, owner->n_labels, RULES_LABEL);

	msg_set_str(&job->name, name);
	msg_kv_set(&job->labels, &job->n_labels, STACK_LABEL, c->stack_name);
	msg_kv_set(&job->labels, &job->n_labels, PRE_START_LABEL, owner->name);
	if (rules != NULL)
		msg_kv_set(&job->labels, &job->n_labels, RULES_LABEL, rules);
	if (owner->mode == PB__SERVICE_MODE__GLOBAL ||
	    owner->mode == PB__SERVICE_MODE__GLOBAL_JOB) {
		job->mode = PB__SERVICE_MODE__GLOBAL_JOB;
	} else {
		job->mode = PB__SERVICE_MODE__REPLICATED_JOB;
		job->replicas = job->max_concurrent = 1;
	}
	job->task = msg_new(&pb__task_spec__descriptor);
	job->task->container = owned_container;
	job->task->restart = msg_new(&pb__restart_policy__descriptor);
	job->task->restart->condition = PB__RESTART_CONDITION__RESTART_NONE;
	inherit_task(job->task, owner->task);
	for (size_t i = 0; i < owner->n_depends_on; i++)
		msg_add(&job->depends_on, &job->n_depends_on,
			msg_clone(&owner->depends_on[i]->base));
	return job;
}

static void add_jobs(struct converter *c, Pb__ServiceSpec *owner, const struct yaml_node *list,
		     const struct compose_path *path)
{
	enum { HOOKS_MAX = 32 }; /* each is a copy of much of the service */
	const Pb__ContainerSpec *container = owner->task->container;

	if (list->n_children > HOOKS_MAX) {
		converter_report_error(c, list, path, NULL, "at most %d hooks are allowed",
				       HOOKS_MAX);
		return;
	}
	for (size_t i = 0; i < container->n_mounts; i++)
		if (is_anonymous_volume(container->mounts[i]))
			diag_report(
				c->loader->diag, DIAG_WARNING, list, path,
				"the hooks don't get the anonymous volume at %.60s: give it a name",
				container->mounts[i]->target);
	for (size_t i = 0; i < list->n_children; i++) {
		const struct yaml_node *entry = list->items[i];
		struct compose_path item_path = {path, NULL, entry->source_index};
		Pb__Dependency *d = msg_new(&pb__dependency__descriptor);

		d->service = sw_asprintf("%s" PRE_START_INFIX "%zu", owner->name, i);
		d->condition = PB__CONDITION__SERVICE_COMPLETED;
		d->restart = true;
		if (stack_spec_find_service(c->spec, d->service) != NULL)
			converter_report_error(c, entry, &item_path, NULL,
					       "its job needs the name %.100s: rename that service",
					       d->service);
		msg_add(&c->spec->services, &c->spec->n_services,
			make_job(c, owner, d->service,
				 convert_job_container(c, entry, &item_path)));
		msg_add(&owner->depends_on, &owner->n_depends_on, d);
	}
}

void convert_pre_start_hooks(struct converter *c)
{
	const struct yaml_node *services = yaml_get(c->root, "services");
	struct compose_path services_path = {NULL, "services", 0};

	for (size_t i = 0, n_declared = c->spec->n_services; i < n_declared; i++) {
		const struct yaml_node *list = yaml_get(services->pairs[i].value, "pre_start");
		struct compose_path path = {&services_path, services->pairs[i].key->text, 0};

		if (list != NULL && list->n_children > 0)
			add_jobs(c, c->spec->services[i], list,
				 &(struct compose_path){&path, "pre_start", 0});
	}
}
