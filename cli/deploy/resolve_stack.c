/*
 * Prepares a parsed stack file for deployment: pins its images to digests, and warns about
 * images that the nodes may lack.
 */
#include "cli/image/resolve.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/deployed.h"
#include "cli/deploy/docker_data.h"
#include "cli/deploy/optional_settings.h"
#include "cli/deploy/port_scope.h"
#include "cli/image/build_stack.h"
#include "cli/image/pull_policy.h"
#include "cli/image/route_ports.h"
#include "cli/output/output.h"
#include "proto/msg.h"

static int fill_route_ports(struct cli *cli, const struct compose_result *stack,
			    Pb__ServiceSpec *spec, const struct object_list *deployed_services,
			    struct sw_error *err)
{
	const Pb__ServiceSpec *deployed = NULL;
	bool is_built = false;

	for (size_t i = 0; i < deployed_services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)deployed_services->items[i];

		if (sw_streq(s->spec->name, spec->name))
			deployed = s->spec;
	}
	for (size_t i = 0; i < stack->n_builds; i++)
		is_built |= sw_streq(stack->builds[i].service, spec->name);
	int rc = route_ports_fill(cli, spec, deployed, is_built && cli_flag_is_on(cli, "dry-run"),
				  err);

	if (rc == 0)
		route_ports_warn_of_change(spec, deployed);
	return rc;
}

int resolve_stack(struct cli *cli, const struct compose_result *loaded_stack,
		  const struct object_list *deployed_services, enum resolve_policy policy,
		  const Pb__ImageResolveRequest *early, struct sw_error *err)
{
	Pb__StackSpec *spec = loaded_stack->spec;
	int rc = optional_settings_fit_to_cluster(cli, spec, err);

	if (rc == 0)
		rc = port_scope_enforce(cli, spec, deployed_services, err);
	if (rc == 0)
		rc = pull_policy_resolve(cli, loaded_stack, deployed_services, policy, early, err);
	if (rc == 0)
		build_stack_warn_about_unbuilt_images(loaded_stack);
	for (size_t i = 0; rc == 0 && i < spec->n_services; i++)
		rc = fill_route_ports(cli, loaded_stack, spec->services[i], deployed_services, err);
	return rc;
}

int resolve_images_for_stack(struct cli *cli, const struct compose_result *loaded_stack,
			     enum resolve_policy policy, struct sw_error *err)
{
	sw_auto(deployed) struct deployed deployed = {0};

	if (deployed_fetch(cli, loaded_stack->spec->name, &deployed, err) != 0 ||
	    docker_data_check(cli, loaded_stack->spec, &deployed.services, NULL, err) != 0)
		return err->code;
	return resolve_stack(cli, loaded_stack, &deployed.services, policy, NULL, err);
}
