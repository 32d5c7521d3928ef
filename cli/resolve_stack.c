/*
 * Prepares a loaded stack for a deploy: pins its images, and warns about folders and images that
 * the nodes may lack.
 */
#include "cli/resolve.h"

#include "base/mem.h"
#include "cli/build_stack.h"
#include "cli/output.h"
#include "proto/msg.h"

/*
 * With Compose, a bind mount refers to a folder on the local host. In a cluster, it refers to a
 * folder on whichever node runs the task.
 */
static int warn_about_relative_binds(struct cli *cli, const struct compose_result *loaded,
				     struct sw_error *err)
{
	sw_auto(objects) struct objects nodes = {0};
	int rc = loaded->relative_binds ? cmd_list(cli, PB__KIND__KIND_NODE, &nodes, err) : 0;

	for (char **folder = loaded->relative_binds; nodes.n > 1 && *folder != NULL; folder++)
		cli_warn("%s: this is a different folder on each node; "
			 "use configs to distribute files",
			 *folder);
	return rc;
}

int resolve_stack(struct cli *cli, const struct compose_result *loaded, enum resolve_policy policy,
		  struct sw_error *err)
{
	sw_auto(objects) struct objects existing = {0};
	sw_automsg Pb__Stack *stack = NULL;
	struct client *c;
	int rc = cli_client(cli, &c, err);

	if (rc == 0)
		rc = client_get(c, PB__KIND__KIND_STACK, loaded->spec->name, &stack, err);
	if (rc == 0)
		rc = cmd_list_filtered(cli, PB__KIND__KIND_SERVICE, stack->id, 0, 0, &existing,
				       err);
	else if (rc == SW_ENOTFOUND)
		rc = 0;
	if (rc == 0)
		rc = warn_about_relative_binds(cli, loaded, err);
	if (rc == 0)
		rc = resolve_images(cli, loaded->spec->services, loaded->spec->n_services,
				    &existing, policy, err);
	if (rc == 0)
		build_stack_warn_unbuilt(loaded);
	return rc;
}
