#include "proto/deploy/rules.h"

#include "proto/service_state.h"

static const struct deploy_rules compose_rules = {
	.builds_images = true,
	.needs_a_service = true,
	.refuses_missing_grants = true,
	.keeps_unselected = true,
	.joins_outside_networks = true,
	.is_deployed_by_up = true,
	.are_kept = true,
	.updates_networks = true,
	.labels_resources = true,
	.excludes_compose = true,
	.reviews_project = true,
	.inherits_mounts = true,
	.moves_data = true,
	.takes_idle_ports = true,
	.checks_starts = true,
	.retries_given_up = true,
	.announces_scaling = true,
	.keeps_containers = true,
	.joins_updates = true,
	.restarts_with_files = true,
};

static const struct deploy_rules stack_rules = {
	.drops_ungranted_settings = true,
};

const struct deploy_rules *rules_of(bool follows_compose)
{
	return follows_compose ? &compose_rules : &stack_rules;
}

const struct deploy_rules *rules_of_service(const Pb__ServiceSpec *spec)
{
	return rules_of(spec_follows_compose(spec));
}

const struct deploy_rules *rules_of_stack(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++)
		if (spec_follows_compose(spec->services[i]))
			return &compose_rules;
	return &stack_rules;
}
