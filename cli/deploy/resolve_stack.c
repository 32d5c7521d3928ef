/*
 * Prepares a parsed stack file for deployment: pins its images to digests, and warns about
 * images that the nodes may lack.
 */
#include "cli/image/resolve.h"

#include "base/mem.h"
#include "cli/deploy/optional_settings.h"
#include "cli/image/build_stack.h"
#include "cli/output/output.h"
#include "proto/msg.h"

int resolve_images_for_stack(struct cli *cli, const struct compose_result *loaded_stack,
			     enum resolve_policy policy, struct sw_error *err)
{
	sw_auto(object_list) struct object_list deployed_services = {0};
	sw_automsg Pb__Stack *deployed_stack = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = client_get(c, PB__KIND__KIND_STACK, loaded_stack->spec->name, &deployed_stack,
				err);
	if (rc == 0)
		rc = cli_fetch_filtered(cli, PB__KIND__KIND_SERVICE, deployed_stack->id,
					0 /* any service */, 0 /* any node */, &deployed_services,
					err);
	else if (rc == SW_ENOTFOUND)
		rc = 0;
	if (rc == 0)
		rc = optional_settings_fit_to_cluster(cli, loaded_stack->spec, err);
	if (rc == 0)
		rc = resolve_images(cli, loaded_stack->spec->services,
				    loaded_stack->spec->n_services, &deployed_services, policy,
				    err);
	if (rc == 0)
		build_stack_warn_about_unbuilt_images(loaded_stack);
	return rc;
}
