#include "cli/deploy/deployed.h"

#include "base/str.h"
#include "proto/msg.h"

int deployed_find(struct cli *cli, const char *name, struct deployed *ret, struct sw_error *err)
{
	sw_automsg Pb__Stack *stack = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc != 0)
		return rc;
	rc = client_get(c, PB__KIND__KIND_STACK, name, &stack, err);
	if (rc != 0 || !sw_streq(stack->name, name)) /* a prefix of an ID matches too */
		return rc == SW_ENOTFOUND ? 0 : rc;
	ret->stack_id = stack->id;
	ret->generation = stack->generation;
	return 0;
}

int deployed_fetch(struct cli *cli, const char *name, struct deployed *ret, struct sw_error *err)
{
	int rc;

	deployed_fini(ret);
	rc = deployed_find(cli, name, ret, err);
	if (rc != 0 || ret->stack_id == 0)
		return rc;
	return cli_fetch_filtered(cli, PB__KIND__KIND_SERVICE, ret->stack_id, 0 /* any service */,
				  0 /* any node */, &ret->services, err);
}

void deployed_fini(struct deployed *d)
{
	object_list_fini(&d->services);
	*d = (struct deployed){0};
}

void deployed_read_ahead(struct client *c, const char *name, uint64_t stack_id)
{
	client_list_ahead(c, PB__KIND__KIND_STACK, name, 0);
	if (stack_id != 0)
		client_list_ahead(c, PB__KIND__KIND_SERVICE, "", stack_id);
}
