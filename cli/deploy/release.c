/*
 * `compose run` needs a deploy for its networks and dependencies, but the checkout may be anybody's draft.
 * So whatever is deployed already is sent as it is deployed, or not at all.
 */
#include "cli/deploy/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/service_state.h"

static const Pb__Service *nth_service(const struct facts *facts, size_t n)
{
	return (const Pb__Service *)facts->services.items[n];
}

static bool is_released(const Pb__Service *s)
{
	return !s->one_off && !s->removing;
}

static const Pb__Service *find_deployed(const struct facts *facts, const char *name)
{
	for (size_t i = 0; i < facts->services.n_items; i++)
		if (is_released(nth_service(facts, i)) &&
		    sw_streq(nth_service(facts, i)->spec->name, name))
			return nth_service(facts, i);
	return NULL;
}

static const char *key_of(const struct deploy *d, const char *name)
{
	return name + strlen(d->project->name) + 1;
}

/* ---- before the builds ---- */

static bool are_named_services_deployed(const struct deploy *d)
{
	for (char *const *key = d->intent->files.services; *key != NULL; key++) {
		sw_autofree char *name = sw_asprintf("%s_%s", d->project->name, *key);

		if (find_deployed(&d->facts, name) == NULL)
			return false;
	}
	return true;
}

/* A dependency that a deployed service does without may be a migration that nobody has released yet. */
static bool is_left_out(const struct deploy *d, const char *name)
{
	if (sw_strv_has(d->intent->files.services, key_of(d, name)))
		return false;
	return find_deployed(&d->facts, name) != NULL || are_named_services_deployed(d);
}

static void note_left_out(struct deploy *d, const char *name)
{
	d->project->omitted_services = sw_strv_add(d->project->omitted_services, name);
	if (find_deployed(&d->facts, name) != NULL)
		d->deployed_dependencies = sw_strv_add(d->deployed_dependencies, name);
	else
		reporter_warn(
			d->out,
			"the dependency %s is not deployed, and is left out; to deploy it, run "
			"\"swarmctl up -d %s\"",
			name, key_of(d, name));
}

static void drop_builds_of(struct compose_result *project, const char *service)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < project->n_builds; i++)
		if (sw_streq(project->builds[i].service, service))
			compose_build_fini(&project->builds[i]);
		else
			project->builds[n_kept++] = project->builds[i];
	project->n_builds = n_kept;
}

static bool mounts_path(const Pb__StackSpec *stack, const char *path)
{
	for (size_t i = 0; i < stack->n_services; i++) {
		const Pb__ContainerSpec *c = stack->services[i]->task->container;

		for (size_t k = 0; k < c->n_mounts; k++)
			if (sw_streq(mount_host_path(c->mounts[k]) ?: "", path))
				return true;
	}
	return false;
}

static void drop_unmounted_paths(struct compose_result *project)
{
	sw_autostrv char **paths = take_ptr(&project->project_paths);

	for (char **path = paths; path != NULL && *path != NULL; path++)
		if (mounts_path(project->spec, *path))
			project->project_paths = sw_strv_add(project->project_paths, *path);
}

void deploy_leave_out_dependencies(struct deploy *d)
{
	Pb__StackSpec *stack = d->project->spec;
	size_t n_kept = 0;

	SW_ASSERT(d->intent->recreate == PB__RECREATE__RECREATE_NONE);
	for (size_t i = 0; i < stack->n_services; i++) {
		Pb__ServiceSpec *s = stack->services[i];

		if (!is_left_out(d, spec_declared_name(s))) {
			stack->services[n_kept++] = s;
			continue;
		}
		if (spec_pre_start_owner(s) == NULL)
			note_left_out(d, s->name);
		/* With --build, a named service may want the dependency's image, or be built on it. */
		if (d->intent->build.policy != BUILD_ALL)
			drop_builds_of(d->project, s->name);
		msg_free(&s->base);
	}
	stack->n_services = n_kept;
	drop_unmounted_paths(d->project);
}

/* ---- after them ---- */

static void remove_name(char ***list, const char *name)
{
	sw_autostrv char **names = take_ptr(list);

	for (char **other = names; *other != NULL; other++)
		if (!sw_streq(*other, name))
			*list = sw_strv_add(*list, *other);
}

/* A deploy starts only the services that it selects. It would also run a job again that has failed. */
static void select_as_deployed(struct deploy *d, const struct facts *facts, const char *name)
{
	const Pb__Service *dependency = find_deployed(facts, name);
	Pb__StackSpec *stack = d->project->spec;

	if (dependency == NULL || (service_is_job(dependency) && !dependency->stopped))
		return;
	remove_name(&d->project->omitted_services, name);
	for (size_t i = 0; i < facts->services.n_items; i++) {
		const Pb__Service *s = nth_service(facts, i);

		if (is_released(s) && sw_streq(spec_declared_name(s->spec), name))
			msg_add(&stack->services, &stack->n_services, msg_clone(&s->spec->base));
	}
}

static void restore_networks(Pb__StackSpec *stack, const struct facts *facts)
{
	for (size_t i = 0; i < stack->n_networks; i++)
		for (size_t k = 0; k < facts->networks.n_items; k++) {
			const Pb__Network *n = (const Pb__Network *)facts->networks.items[k];

			if (n->stack_id != facts->stack->id ||
			    !sw_streq(n->spec->name, stack->networks[i]->name))
				continue;
			msg_free(&stack->networks[i]->base);
			stack->networks[i] = msg_clone_of(Pb__NetworkSpec, n->spec);
		}
}

/* An orphan is in no deploy's spec, and its data keeps its policies by itself. */
static bool is_about_release(const struct deploy *d, const struct facts *facts,
			     const Pb__VolumePolicy *policy)
{
	for (size_t i = 0; !policy->is_default && i < facts->services.n_items; i++) {
		const Pb__Service *s = nth_service(facts, i);
		const Pb__ContainerSpec *c = s->spec->task->container;
		const char *name = spec_declared_name(s->spec);
		bool is_in_files = sw_strv_has(d->project->omitted_services, name) ||
				   sw_strv_has(d->deployed_dependencies, name) ||
				   sw_strv_has(d->intent->files.services, key_of(d, name));

		for (size_t k = 0; is_released(s) && is_in_files && k < c->n_mounts; k++)
			if (sw_streq(c->mounts[k]->source, policy->source))
				return true;
	}
	return policy->is_default;
}

static bool is_mounted(const Pb__StackSpec *stack, const char *source)
{
	for (size_t i = 0; i < stack->n_services; i++) {
		const Pb__ContainerSpec *c = stack->services[i]->task->container;

		for (size_t k = 0; k < c->n_mounts; k++)
			if (sw_streq(c->mounts[k]->source, source))
				return true;
	}
	return false;
}

static void restore_policies(const struct deploy *d, const struct facts *facts)
{
	Pb__StackSpec *stack = d->project->spec;
	size_t n_kept = 0;

	for (size_t i = 0; i < stack->n_volume_policies; i++) {
		Pb__VolumePolicy *policy = stack->volume_policies[i];

		if (is_about_release(d, facts, policy) || !is_mounted(stack, policy->source))
			msg_free(&policy->base);
		else
			stack->volume_policies[n_kept++] = policy;
	}
	stack->n_volume_policies = n_kept;
	for (size_t i = 0; i < facts->stack->n_volume_policies; i++)
		if (is_about_release(d, facts, facts->stack->volume_policies[i]))
			msg_add(&stack->volume_policies, &stack->n_volume_policies,
				msg_clone(&facts->stack->volume_policies[i]->base));
}

void deploy_restore_release(struct deploy *d)
{
	const struct facts *facts = deploy_latest_facts(d);

	if (facts->stack == NULL)
		return;
	for (char **name = d->deployed_dependencies; name != NULL && *name != NULL; name++)
		select_as_deployed(d, facts, *name);
	restore_networks(d->project->spec, facts);
	restore_policies(d, facts);
}
