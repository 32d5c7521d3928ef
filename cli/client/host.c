/* Looks up containers and nodes through the host that the client is connected to. */
#include "cli/client/host.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"

int host_list_containers(struct cli *cli, const char *ref, Pb__ContainersReply **ret,
			 struct sw_error *err)
{
	Pb__ContainersRequest req = PB__CONTAINERS_REQUEST__INIT;
	sw_automsg Pb__ContainersReply *all = NULL;
	int rc;

	req.ref = (char *)ref;
	if ((rc = cli_call_rpc(cli, METHOD_Containers, &req.base, &all, err)) != 0)
		return rc;
	if (*ref != 0 && all->n_containers != 1)
		return sw_fail(err, SW_ENOTFOUND, "No such container: %s", ref);
	while (all->more) {
		sw_automsg Pb__ContainersReply *page = NULL;

		req.after_id = all->containers[all->n_containers - 1]->assignment->task->id;
		if ((rc = cli_call_rpc(cli, METHOD_Containers, &req.base, &page, err)) != 0)
			return rc;
		for (size_t i = 0; i < page->n_containers; i++)
			msg_add(&all->containers, &all->n_containers, page->containers[i]);
		page->n_containers = 0; /* `all` now owns them */
		all->more = page->more;
	}
	if (all->n_containers > 1)
		qsort(all->containers, all->n_containers, sizeof *all->containers,
		      container_compare_newest_first);
	*ret = take_ptr(&all);
	return 0;
}

int host_get_node(struct cli *cli, const char *ref, Pb__Node **ret, struct sw_error *err)
{
	Pb__InfoRequest req = PB__INFO_REQUEST__INIT;
	sw_automsg Pb__InfoReply *info = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0 && sw_streq(ref, "self"))
		rc = client_call(c, METHOD_Info, &req.base, &info, err);
	return rc != 0 ? rc
		       : client_get(c, PB__KIND__KIND_NODE,
				    info != NULL ? sw_id_format(info->node_id).text : ref, ret,
				    err);
}

/* If the managers can't tell, the caller's next call fails on the first run, and says why. */
static uint64_t find_present_run(struct cli *cli, uint64_t first_task_id)
{
	Pb__ListRequest req = PB__LIST_REQUEST__INIT;
	sw_auto(object_list) struct object_list runs = {0};
	struct sw_error ignored;
	struct client *c;

	req.kind = PB__KIND__KIND_TASK;
	req.first_task_id = first_task_id;
	if (cli_get_client(cli, &c, &ignored) != 0 || client_list(c, &req, &runs, &ignored) != 0)
		return first_task_id;
	const Pb__Task *present = container_find_run(runs.items, runs.n_items, first_task_id);

	return present != NULL ? present->id : first_task_id;
}

bool host_find_task_of_container(struct cli *cli, const char *ref, uint64_t *ret_task_id)
{
	sw_automsg Pb__ContainersReply *found = NULL;
	const char *last_dot = strrchr(ref, '.');
	bool has_several_dots = last_dot != strchr(ref, '.');
	struct sw_error ignored;

	if (container_id_parse(ref, ret_task_id)) {
		*ret_task_id = find_present_run(cli, *ret_task_id);
		return true;
	}
	/*
	 * A container's name, such as SERVICE.SLOT.TASK_ID, ends with the task's ID. At least two
	 * dots are required, so that the task name SERVICE.NODE_ID is not mistaken for a container
	 * name.
	 */
	if (has_several_dots && sw_id_parse(last_dot + 1, ret_task_id))
		return true;
	if (!is_short_container_id(ref) || host_list_containers(cli, ref, &found, &ignored) != 0)
		return false;
	*ret_task_id = found->containers[0]->assignment->task->id;
	return true;
}
