/*
 * Prepares a parsed stack file for deployment: pins its images to digests, and warns about
 * directories and images that the nodes may lack.
 */
#include "cli/resolve.h"

#include "base/mem.h"
#include "cli/build_stack.h"
#include "cli/output.h"
#include "proto/msg.h"

/*
 * Warns about each bind mount that has a relative source path, if the cluster has several nodes.
 * With Docker Compose, such a mount refers to a directory on the local host. In a cluster, the
 * mount refers to a directory on whichever node runs the task.
 */
static int warn_about_relative_binds(struct cli *cli, const struct compose_result *loaded_stack,
				     struct sw_error *err)
{
	sw_auto(object_list) struct object_list nodes = {0};
	int rc = loaded_stack->relative_bind_mount_positions
			 ? cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, err)
			 : 0;

	for (char **position = loaded_stack->relative_bind_mount_positions;
	     nodes.n_items > 1 && *position != NULL; position++)
		cli_warn("%s: this is a different directory on each node; "
			 "to give every node the same files, use a config",
			 *position);
	return rc;
}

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
		rc = warn_about_relative_binds(cli, loaded_stack, err);
	if (rc == 0)
		rc = resolve_images(cli, loaded_stack->spec->services,
				    loaded_stack->spec->n_services, &deployed_services, policy,
				    err);
	if (rc == 0)
		build_stack_warn_about_unbuilt_images(loaded_stack);
	return rc;
}
