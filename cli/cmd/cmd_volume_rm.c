/*
 * `volume rm` and `volume prune`, and the removal that `down -v` shares with them. It lists the nodes' copies, has
 * the leader end their records, and then has the nodes remove them. A node keeps written data for a week.
 */
#include "cli/cmd/volume_removal.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/silent_nodes.h"
#include "cli/cmd/volume_data.h"
#include "proto/data/deletion.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

#include <sys/param.h>

enum { RELEASE_TIMEOUT_MS = 10000 }; /* how long to wait for tasks to release their volumes */

/* ---- from all nodes ---- */

struct item {
	char *name;          /* as the cluster knows it */
	struct sw_error err; /* its code is 0 as long as the removal goes on */
	bool is_found;       /* on some node */
	bool is_passed_over; /* it stays, or is missing, and that is no error */
};

struct removal {
	struct cli *cli;
	const struct removal_order *order;
	struct item *items; /* one for each of the order's names */
	size_t n;
	Pb__UsageReply *listing, *kept;
	struct silent_nodes silent;
	Pb__VolumeDeleteReply *deletions; /* collects the entries of all calls */
};

static void removal_fini(struct removal *x)
{
	for (size_t i = 0; i < x->n; i++)
		free(x->items[i].name);
	free(x->items);
	silent_nodes_fini(&x->silent);
	msg_cleanup(&x->listing);
	msg_cleanup(&x->kept);
	msg_cleanup(&x->deletions);
}

static bool goes_on(const struct item *item)
{
	return item->err.code == 0 && !item->is_passed_over;
}

/* For kept data the nodes decide, since only they know whether its users have stopped for good. */
static int check_is_unused(const Pb__NodeUsage *node, const Pb__VolumeUsage *u,
			   struct sw_error *err)
{
	sw_autofree char *shown = member_display_name(u->name);

	if (u->n_users == 0 || member_kept_suffix(u->name) != NULL)
		return 0;
	if (u->being_released)
		return sw_fail(err, SW_EPRECOND,
			       "volume %s is used by task %s on node %s, which is "
			       "stopping, or has stopped and remains in its service's "
			       "history. If no service mounts the volume any more, "
			       "\"swarmctl volume rm --node %s %s\" deletes its data there",
			       shown, u->users[0], node->node, node->node, shown);
	return sw_fail(err, SW_EPRECOND, "volume %s is used by task %s on node %s", shown,
		       u->users[0], node->node);
}

static bool is_written(const Pb__VolumeUsage *u)
{
	return !u->is_as_filled && (u->written_ms != 0 || u->is_partly_measured);
}

static void add_written(Pb__VolumeDeleteRequest *request, const char *name, uint64_t node_id)
{
	Pb__DataSet *set = msg_new(&pb__data_set__descriptor);

	msg_set_str(&set->name, name);
	set->node_id = node_id;
	msg_add(&request->written, &request->n_written, set);
}

/* A prune names a volume that a task has left on one node, even if it uses that name on another. */
static int look_at_copies(const struct removal *x, struct item *item,
			  Pb__VolumeDeleteRequest *request, struct sw_error *err)
{
	sw_autofree char *shown = member_display_name(item->name);
	bool is_all_deleted = true;

	for (size_t i = 0; i < x->listing->n_nodes; i++) {
		const Pb__NodeUsage *node = x->listing->nodes[i];
		const Pb__VolumeUsage *u = volume_find_usage(node, item->name);

		if (u == NULL)
			continue;
		is_all_deleted &= u->deleted_ms != 0;
		bool is_ambiguous = item->is_found && member_kept_suffix(item->name) != NULL &&
				    !is_all_deleted && !x->order->takes_all_copies;

		if (is_ambiguous)
			return sw_fail(
				err, SW_EPRECOND,
				"several nodes keep different data as %s: choose one with --node "
				"(\"swarmctl volume inspect\" compares them)",
				shown);
		item->is_found = true;
		if (!x->order->is_prune && check_is_unused(node, u, err) != 0)
			return err->code;
		if (u->n_users == 0 && is_written(u))
			add_written(request, item->name, node->node_id);
	}
	return x->order->is_prune ? 0 : silent_nodes_check(&x->silent, item->name, err);
}

static void take_refusal(const struct removal *x, struct item *item, const Pb__VolumeRefusal *r)
{
	/* It was never declared, but a node has it on disk. */
	if (r->is_unknown && item->is_found)
		return;
	item->is_passed_over = x->order->is_prune || (r->is_unknown && x->order->may_be_missing);
	if (item->is_passed_over)
		return;
	if (r->is_unknown && *item->name == '/')
		sw_fail(&item->err, SW_ENOTFOUND, "no such volume: %s",
			x->order->names[item - x->items]);
	else
		sw_fail(&item->err, r->is_unknown ? SW_ENOTFOUND : SW_EPRECOND, "%s", r->error);
}

/* To a project's key, a name that no node lists may be a neighbor's, which would fail the call for all names. */
static bool needs_own_call(const struct removal *x, const struct item *item)
{
	return !item->is_found && client_is_scoped(x->cli->client);
}

static void end_record_alone(const struct removal *x, struct item *item)
{
	Pb__VolumeDeleteRequest request = PB__VOLUME_DELETE_REQUEST__INIT;
	sw_automsg Pb__VolumeDeleteReply *reply = NULL;
	struct sw_error why;

	request.names = &item->name;
	request.n_names = 1;
	request.purges = x->order->purges;
	int rc = cli_call_rpc(x->cli, METHOD_VolumeDelete, &request.base, &reply, &why);

	if (rc == SW_ENOTFOUND && x->order->may_be_missing)
		item->is_passed_over = true;
	else if (rc != 0)
		item->err = why;
	else if (reply->n_refusals > 0)
		take_refusal(x, item, reply->refusals[0]);
}

static int end_records(struct removal *x, struct item *first, const struct item *end,
		       uint64_t *ret_mark, struct sw_error *err)
{
	sw_automsg Pb__VolumeDeleteRequest *request =
		msg_new(&pb__volume_delete_request__descriptor);
	sw_automsg Pb__VolumeDeleteReply *reply = NULL;

	request->purges = x->order->purges;
	request->is_prune = x->order->is_prune;
	for (struct item *item = first; item < end; item++) {
		if (look_at_copies(x, item, request, &item->err) != 0)
			continue;
		if (needs_own_call(x, item))
			end_record_alone(x, item);
		else
			msg_add_str(&request->names, &request->n_names, item->name);
	}
	if (request->n_names == 0)
		return 0;
	if (cli_call_rpc(x->cli, METHOD_VolumeDelete, &request->base, &reply, err) != 0)
		return err->code;
	for (struct item *item = first; item < end; item++)
		for (size_t i = 0; goes_on(item) && i < reply->n_refusals; i++)
			if (sw_streq(reply->refusals[i]->name, item->name))
				take_refusal(x, item, reply->refusals[i]);
	for (size_t i = 0; i < reply->n_entries; i++)
		msg_add(&x->deletions->entries, &x->deletions->n_entries,
			msg_clone(&reply->entries[i]->base));
	*ret_mark = reply->mark;
	return 0;
}

static bool may_have(const struct removal *x, uint64_t node_id, const char *name)
{
	for (size_t i = 0; i < x->listing->n_nodes; i++)
		if (x->listing->nodes[i]->node_id == node_id)
			return volume_find_usage(x->listing->nodes[i], name) != NULL ||
			       silent_nodes_may_have(&x->silent, name);
	return false;
}

/* A node that has fallen silent since the listing counts too. */
static int check_answer(const struct removal *x, const Pb__NodeUsage *node, const char *name,
			struct sw_error *err)
{
	const Pb__VolumeUsage *u = volume_find_usage(node, name);
	sw_autofree char *shown = member_display_name(name), *command = tie_command("rm", name);
	bool is_prune = x->order->is_prune;

	if (u != NULL && *u->error != 0 && !(is_prune && u->n_users > 0))
		return sw_fail(err, SW_EPRECOND, "node %s: %s", node->node, u->error);
	if (*node->error != 0 && !is_prune && may_have(x, node->node_id, name))
		return sw_fail(
			err, SW_EPRECOND,
			"node %s may still have volume %s, because it %s. When it is back: %s",
			node->node, shown, node->error, command);
	return 0;
}

static bool is_removed_anywhere(const Pb__UsageReply *reply, const char *name)
{
	for (size_t i = 0; i < reply->n_nodes; i++) {
		const Pb__VolumeUsage *u = volume_find_usage(reply->nodes[i], name);

		if (u != NULL && u->removed)
			return true;
	}
	return false;
}

static int remove_from_nodes(struct removal *x, struct item *first, const struct item *end,
			     uint64_t mark, struct sw_error *err)
{
	sw_automsg Pb__VolumesRequest *request = msg_new(&pb__volumes_request__descriptor);
	sw_automsg Pb__UsageReply *reply = NULL;

	request->purges = x->order->purges;
	request->mark = x->order->purges ? 0 : mark;
	for (const struct item *item = first; item < end; item++)
		if (goes_on(item))
			msg_add_str(&request->remove, &request->n_remove, item->name);
	if (request->n_remove == 0)
		return 0;
	if (volumes_ask_nodes(x->cli, request, &reply, err) != 0)
		return err->code;
	for (size_t i = 0; i < reply->n_nodes; i++)
		deleted_data_collect(x->kept, reply->nodes[i]);
	for (struct item *item = first; item < end; item++) {
		for (size_t i = 0; goes_on(item) && i < reply->n_nodes; i++)
			(void)check_answer(x, reply->nodes[i], item->name, &item->err);
		if (goes_on(item) &&
		    (!x->order->is_prune || is_removed_anywhere(reply, item->name)))
			fprintf(x->order->stream, "%s\n", x->order->names[item - x->items]);
	}
	return 0;
}

/* A volume is being released if all the tasks that use it are stopping. */
static bool is_any_being_released(const struct removal *x)
{
	for (size_t i = 0; !x->order->is_prune && i < x->listing->n_nodes; i++)
		for (size_t k = 0; k < x->listing->nodes[i]->n_volumes; k++) {
			const Pb__VolumeUsage *u = x->listing->nodes[i]->volumes[k];

			if (u->being_released && sw_strv_has(x->order->names, u->name) &&
			    member_kept_suffix(u->name) == NULL)
				return true;
		}
	return false;
}

/*
 * The wait matters right after `stack rm`, which returns as soon as the tasks have stopped. The volumes
 * remain in use until the nodes remove the containers a moment later.
 */
static int list_once_released(struct removal *x, struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + RELEASE_TIMEOUT_MS;
	struct sw_backoff backoff = {.first_ms = 20, .max_ms = 1000};
	sw_automsg Pb__VolumesRequest *request = msg_new(&pb__volumes_request__descriptor);
	int rc;

	request->lists_deleted = x->order->purges;
	for (size_t i = 0; !x->order->purges && i < x->n; i++)
		msg_add_str(&request->measure, &request->n_measure, x->items[i].name);
	while ((rc = cli_call_rpc(x->cli, METHOD_Volumes, &request->base, &x->listing, err)) == 0 &&
	       is_any_being_released(x) && sw_mono_ms() < deadline_ms) {
		msg_free(&take_ptr(&x->listing)->base);
		client_backoff_sleep(&backoff);
	}
	return rc;
}

static int return_error(struct cli *cli, size_t index, void *arg, struct sw_error *err)
{
	(void)cli;
	*err = ((const struct removal *)arg)->items[index].err;
	return err->code;
}

int volumes_remove(struct cli *cli, const struct removal_order *order, struct sw_error *err)
{
	size_t n = sw_strv_len(order->names);
	sw_auto(removal) struct removal x = {cli,
					     order,
					     sw_new_n(struct item, n + 1),
					     n,
					     .kept = msg_new(&pb__usage_reply__descriptor),
					     .deletions =
						     msg_new(&pb__volume_delete_reply__descriptor)};

	for (size_t i = 0; i < n; i++)
		x.items[i].name = member_parse_name(order->names[i]);
	int rc = list_once_released(&x, err) ?: silent_nodes_read(cli, x.listing, &x.silent, err);

	for (size_t i = 0; rc == 0 && i < n; i += DELETED_NAMES_MAX) {
		const struct item *end = x.items + MIN(n, i + DELETED_NAMES_MAX);
		uint64_t mark = 0;

		rc = end_records(&x, x.items + i, end, &mark, err)
			     ?: remove_from_nodes(&x, x.items + i, end, mark, err);
	}
	fflush(order->stream);
	deleted_data_report(cli, x.kept, x.deletions);
	return rc ?: cli_for_each(cli, n, return_error, &x, err);
}

int volumes_check_may_purge(struct cli *cli, struct sw_error *err)
{
	Pb__VolumeDeleteRequest request = PB__VOLUME_DELETE_REQUEST__INIT;
	sw_automsg Pb__VolumeDeleteReply *reply = NULL;

	request.purges = true;
	return cli_call_rpc(cli, METHOD_VolumeDelete, &request.base, &reply, err);
}

/* ---- from one node ---- */

/*
 * The managers refuse to delete a group's copy, so one that nothing mounts must leave its group first.
 * `err` has that refusal, and keeps it if the copy is in use.
 */
static int release_from_group(struct cli *cli, const char *name, uint64_t node_id,
			      struct sw_error *err)
{
	sw_autofree char *ref = sw_asprintf("%s@%s", name, sw_id_format(node_id).text);
	Pb__Ref request = PB__REF__INIT;
	sw_automsg Pb__IdReply *reply = NULL;
	struct sw_error why;

	request.ref = ref;
	int rc = cli_call_rpc(cli, METHOD_VolumeRemove, &request.base, &reply, &why);

	if (rc == SW_ENOTFOUND || rc == SW_EINVAL)
		return SW_EPRECOND;
	if (rc != 0)
		*err = why;
	return rc;
}

/* The manager that is asked may be a follower, which learns of the release a moment later. */
static int remove_released(struct cli *cli, const Pb__VolumesRequest *request, Pb__UsageReply **ret,
			   struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + RELEASE_TIMEOUT_MS;
	struct sw_backoff backoff = {.first_ms = 20, .max_ms = 1000};
	int rc;

	while ((rc = cli_call_rpc(cli, METHOD_Volumes, &request->base, ret, err)) == SW_EPRECOND &&
	       sw_mono_ms() < deadline_ms)
		client_backoff_sleep(&backoff);
	return rc;
}

int volumes_remove_copy(struct cli *cli, char *name, uint64_t node_id, bool purges,
			Pb__UsageReply *kept, struct sw_error *err)
{
	sw_autofree char *shown = member_display_name(name);
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;

	request.node_id = node_id;
	request.remove_on_node = &name;
	request.n_remove_on_node = 1;
	request.purges = purges;
	int rc = cli_call_rpc(cli, METHOD_Volumes, &request.base, &r, err);
	bool is_in_group = rc == SW_EPRECOND;

	if (is_in_group)
		rc = release_from_group(cli, name, node_id, err)
			     ?: remove_released(cli, &request, &r, err);
	if (rc != 0)
		return rc;
	if (r->n_nodes == 1 && *r->nodes[0]->error != 0)
		return sw_fail(err, SW_EUNAVAIL, "node %s %s", r->nodes[0]->node,
			       r->nodes[0]->error);
	const Pb__VolumeUsage *u = r->n_nodes > 0 ? volume_find_usage(r->nodes[0], name) : NULL;

	if (r->n_nodes != 1 || (u != NULL && !u->removed && *u->error == 0))
		return sw_fail(err, SW_ECORRUPT,
			       "the node has not said whether it removed the volume");
	if (u == NULL && is_in_group)
		return 0;
	if (u == NULL)
		return sw_fail(err, SW_ENOTFOUND, "%s has no volume %s", r->nodes[0]->node, shown);
	if (!u->removed)
		return sw_fail(err, SW_EPRECOND, "node %s: %s", r->nodes[0]->node, u->error);
	deleted_data_collect(kept, r->nodes[0]);
	return 0;
}

struct node_removal {
	uint64_t node_id;
	Pb__UsageReply *kept;
};

static int remove_argument(struct cli *cli, size_t index, void *arg, struct sw_error *err)
{
	const struct node_removal *x = arg;
	sw_autofree char *name = member_parse_name(cli->args[index]);
	int rc = volumes_remove_copy(cli, name, x->node_id, cli_flag_is_on(cli, "purge"), x->kept,
				     err);

	if (rc == 0)
		printf("%s\n", cli->args[index]);
	return rc == SW_ENOTFOUND && cli_flag_is_on(cli, "force") ? 0 : rc;
}

static int remove_from_named_node(struct cli *cli, const char *ref, struct sw_error *err)
{
	sw_automsg Pb__UsageReply *kept = msg_new(&pb__usage_reply__descriptor);
	sw_automsg Pb__Node *n = NULL;
	struct client *c;

	if (cli_get_client(cli, &c, err) != 0 ||
	    client_get(c, PB__KIND__KIND_NODE, ref, &n, err) != 0)
		return err->code;
	int rc = cli_for_each_arg(cli, remove_argument, &(struct node_removal){n->id, kept}, err);

	fflush(stdout);
	deleted_data_report(cli, kept, /* deletions */ NULL);
	return rc;
}

/* ---- the commands ---- */

int cmd_volume_rm(struct cli *cli, struct sw_error *err)
{
	const struct removal_order order = {cli->args, stdout, cli_flag_is_on(cli, "purge"),
					    .may_be_missing = cli_flag_is_on(cli, "force")};

	if (cli_option_value(cli, "node") != NULL)
		return remove_from_named_node(cli, cli_option_value(cli, "node"), err);
	return volumes_remove(cli, &order, err);
}

/*
 * Lists the anonymous volumes that are unused on some node. A task that has moved uses a volume of
 * the same name on its new node, and that node refuses to remove it.
 */
static char **list_unused_anonymous_volumes(const Pb__UsageReply *r)
{
	char **names = NULL;

	for (size_t i = 0; i < r->n_nodes; i++)
		for (size_t k = 0; k < r->nodes[i]->n_volumes; k++) {
			const Pb__VolumeUsage *u = r->nodes[i]->volumes[k];

			if (u->n_users == 0 && volume_name_is_anonymous(u->name) &&
			    !sw_strv_has(names, u->name))
				names = sw_strv_add(names, u->name);
		}
	return names;
}

/* Removes only anonymous volumes, because a service may need a named volume again later. */
int cmd_volume_prune(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__UsageReply *listing = NULL;

	if (cli_flag_is_on(cli, "purge") && volumes_check_may_purge(cli, err) != 0)
		return err->code;
	if (volumes_ask_nodes(cli, &(Pb__VolumesRequest)PB__VOLUMES_REQUEST__INIT, &listing, err) !=
	    0)
		return err->code;
	sw_autostrv char **unused = list_unused_anonymous_volumes(listing);
	const struct removal_order order = {unused, stdout, cli_flag_is_on(cli, "purge"),
					    .is_prune = true};

	return unused != NULL ? volumes_remove(cli, &order, err) : 0;
}
