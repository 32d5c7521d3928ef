/* The `rebalance` command, and the `node` subcommands ls, ps, update, promote, demote and rm. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/client/host.h"
#include "cli/cmd/volume_data.h"
#include "cli/cmd/waits.h"
#include "cli/deploy/wait.h"
#include "cli/deploy/wait_affected.h"
#include "cli/output/human.h"
#include "cli/ssh/remote.h"
#include "proto/data/volume_group.h"
#include "proto/local.pb-c.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdio.h>

enum { UPDATE_RETRY_WINDOW_MS = 30000, DAY_MS = 24 * 3600 * 1000 };

static const char *const state_names[] = {"Unknown", "Ready", "Down", "Disconnected"};
static const char *const availability_names[] = {"Active", "Pause", "Drain"};
static const char *const availability_option_values[] = {"active", "pause", "drain"};

static const char *enum_name(const char *const *names, size_t n_names, unsigned value)
{
	return value < n_names ? names[value] : "Unknown";
}

static const char *manager_status(const Pb__ClusterReply *cluster, const Pb__Node *n)
{
	for (size_t i = 0; i < cluster->n_managers; i++) {
		const Pb__ManagerStatus *m = cluster->managers[i];

		if (m->node_id == n->id)
			return m->leader ? "Leader" : m->reachable ? "Reachable" : "Unreachable";
	}
	return "";
}

/* Returns the ID of the node that this command runs on, or 0 if the host is not a node. */
static uint64_t local_node_id(struct cli *cli)
{
	Pb__InfoRequest request = PB__INFO_REQUEST__INIT;
	sw_automsg Pb__InfoReply *reply = NULL;
	struct client *c;
	struct sw_error ignored_err;
	uint64_t id = 0;

	if (!cli_is_remote(cli) && cli_get_client(cli, &c, &ignored_err) == 0 &&
	    client_call(c, METHOD_Info, &request.base, &reply, &ignored_err) == 0)
		id = reply->node_id;
	return id;
}

static json_t *days_until_cert_expiry(const Pb__Node *n)
{
	int64_t remaining_ms = n->cert_expires_ms - sw_wall_ms();

	return n->cert_expires_ms != 0 ? json_integer(remaining_ms / DAY_MS) : json_string("");
}

static json_t *node_row(const struct cli *cli, const Pb__ClusterReply *cluster, uint64_t local_id,
			const Pb__Node *n)
{
	char id[16];
	sw_autofree char *shown_id = NULL;
	const Pb__NodeDescription *description = n->description;
	bool is_self = n->id == local_id;
	bool as_table = cli_option_value(cli, "format") == NULL && !cli_flag_is_on(cli, "quiet");

	/*
	 * With --format or --quiet, the full ID is shown, because scripts compare it with the
	 * output of `swarmctl info`.
	 */
	shown_id = sw_asprintf("%s%s",
			       as_table ? cli_format_id(cli, n->id, id) : sw_id_format(n->id).text,
			       is_self && as_table ? " *" : "");
	return json_pack(
		"{sssssbssssssssssssso}", "ID", shown_id, "Hostname",
		description != NULL ? description->hostname : "", "Self", is_self, "Status",
		enum_name(state_names, SW_COUNT(state_names), n->state), "Availability",
		enum_name(availability_names, SW_COUNT(availability_names), n->spec->availability),
		"ManagerStatus", manager_status(cluster, n), "EngineVersion",
		description != NULL ? description->version : "", "Name",
		description != NULL ? description->hostname : "", "Role",
		n->role == PB__NODE_ROLE__MANAGER ? "manager" : "worker", "CertDays",
		days_until_cert_expiry(n));
}

static int compare_by_hostname(const void *a, const void *b)
{
	const Pb__Node *x = *(Pb__Node *const *)a, *y = *(Pb__Node *const *)b;

	return human_compare_names(x->description != NULL ? x->description->hostname : "",
				   y->description != NULL ? y->description->hostname : "");
}

int cmd_node_ls(struct cli *cli, struct sw_error *err)
{
	Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *cluster_reply = NULL;
	sw_auto(object_list) struct object_list nodes = {0};
	sw_autojson json_t *rows = json_array();
	struct client *c;
	int rc = cli_get_client(cli, &c, err);
	uint64_t local_id = rc == 0 ? local_node_id(cli) : 0;

	if (rc == 0 &&
	    (rc = client_call(c, METHOD_ClusterGet, &request.base, &cluster_reply, err)) == 0)
		rc = cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, err);
	if (nodes.n_items > 0)
		qsort(nodes.items, nodes.n_items, sizeof *nodes.items, compare_by_hostname);
	for (size_t i = 0; rc == 0 && i < nodes.n_items; i++) {
		const Pb__Node *n = (const Pb__Node *)nodes.items[i];
		json_t *row = node_row(cli, cluster_reply, local_id, n);
		bool has_current_ca = cluster_reply->cluster == NULL ||
				      n->ca_version == cluster_reply->cluster->ca_version;

		json_object_set_new(row, "TLSStatus",
				    json_string(has_current_ca ? "Ready" : "Needs Rotation"));
		json_object_set_new(row, "LabelMap",
				    cli_labels_to_json(n->spec->labels, n->spec->n_labels));
		/* --filter can match these fields, but they are never printed. */
		json_object_set_new(row, "FilterOnly",
				    json_pack("{ssss}", "ID", sw_id_format(n->id).text,
					      "Membership", "accepted"));
		json_array_append_new(rows, row);
	}
	if (rc == 0)
		rc = cli_print_rows(cli, rows,
				    "table {{.ID}}\t{{.Hostname}}\t{{.Status}}\t{{.Availability}}\t"
				    "{{.ManagerStatus}}\t{{.EngineVersion}}",
				    NULL, err);
	return rc;
}

int cmd_node_ps(struct cli *cli, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};

	/* Without arguments, the loop runs once, for this host's node. */
	for (size_t i = 0; i == 0 || i < cli->n_args; i++) {
		sw_auto(object_list) struct object_list node_tasks = {0};
		sw_automsg Pb__Node *n = NULL;

		if (host_get_node(cli, cli->n_args > 0 ? cli->args[i] : "self", &n, err) != 0 ||
		    cli_fetch_filtered(cli, PB__KIND__KIND_TASK, 0 /* any stack */,
				       0 /* any service */, n->id, &node_tasks, err) != 0)
			return err->code;
		for (size_t k = 0; k < node_tasks.n_items; k++)
			msg_add(&tasks.items, &tasks.n_items, take_ptr(&node_tasks.items[k]));
	}
	return cli_print_tasks(cli, &tasks, err);
}

static int apply_label_options(struct cli *cli, Pb__NodeSpec *spec, struct sw_error *err)
{
	const char *label;

	for (size_t i = 0; (label = cli_shared_nth_value(cli, "label-add", i)) != NULL; i++) {
		size_t key_len = strcspn(label, "=");
		sw_autofree char *key = sw_strndup(label, key_len);

		if (key_len == 0)
			return sw_fail(err, SW_EINVAL, "--label-add %s: expected KEY=VALUE", label);
		msg_kv_set(&spec->labels, &spec->n_labels, key,
			   label[key_len] == '=' ? label + key_len + 1 : "");
	}
	for (size_t i = 0; (label = cli_shared_nth_value(cli, "label-rm", i)) != NULL; i++) {
		size_t k = 0;

		while (k < spec->n_labels && !sw_streq(spec->labels[k]->key, label))
			k++;
		if (k == spec->n_labels)
			return sw_fail(err, SW_EINVAL, "key %s doesn't exist in node's labels",
				       label);
		msg_free(&spec->labels[k]->base);
		memmove(&spec->labels[k], &spec->labels[k + 1],
			(--spec->n_labels - k) * sizeof *spec->labels);
	}
	return 0;
}

static int apply_spec_options(struct cli *cli, Pb__NodeSpec *spec, const char *role,
			      struct sw_error *err)
{
	const char *availability = cli_shared_value(cli, "availability"),
		   *drain_deadline = cli_shared_value(cli, "drain-deadline");
	size_t availability_index = 0;
	int64_t drain_ns;

	if (role != NULL && !sw_streq(role, "worker") && !sw_streq(role, "manager"))
		return sw_fail(err, SW_EINVAL, "role \"%s\": expected worker or manager", role);
	if (role != NULL)
		spec->role =
			sw_streq(role, "manager") ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
	while (availability != NULL && availability_index < SW_COUNT(availability_option_values) &&
	       !sw_streq(availability, availability_option_values[availability_index]))
		availability_index++;
	if (availability_index == SW_COUNT(availability_option_values))
		return sw_fail(err, SW_EINVAL,
			       "availability \"%s\": expected active, pause or drain",
			       availability);
	if (availability != NULL) {
		spec->availability = (Pb__Availability)availability_index;
		spec->drain_timeout_ms = 0;
	}
	/* --force sets a timeout of 1 ms, because 0 would select the default. */
	if (cli_shared_flag(cli, "force"))
		spec->drain_timeout_ms = 1;
	else if (drain_deadline != NULL &&
		 (!unit_parse_duration(drain_deadline, &drain_ns) || drain_ns <= 0))
		return sw_fail(err, SW_EINVAL,
			       "--drain-deadline: expected a duration such as 5m, not \"%s\"",
			       drain_deadline);
	else if (drain_deadline != NULL)
		spec->drain_timeout_ms = unit_ns_to_ms(drain_ns);
	return apply_label_options(cli, spec, err);
}

static int update_node(struct cli *cli, const char *ref, const char *role, struct sw_error *err)
{
	Pb__NodeUpdateRequest request = PB__NODE_UPDATE_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = NULL;
	sw_automsg Pb__Node *n = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = client_get(c, PB__KIND__KIND_NODE, ref, &n, err);
	if (rc == 0 && (rc = apply_spec_options(cli, n->spec, role, err)) == 0) {
		request.ref = (char *)ref;
		request.spec = n->spec;
		request.version = n->version;
		rc = client_call(c, METHOD_NodeUpdate, &request.base, &reply, err);
	}
	for (size_t i = 0; rc == 0 && i < reply->n_warnings; i++)
		cli_warn("%s", reply->warnings[i]);
	if (rc == 0 && role != NULL)
		remote_note_role(cli, n->id, n->spec->role);
	return rc;
}

/*
 * Retries after two kinds of transient error. SW_EUNAVAIL occurs if a node is promoted before its
 * earlier demotion has finished. SW_ECONFLICT occurs if the node's record has changed since we read
 * it.
 */
static int update_node_with_retry(struct cli *cli, const char *ref, const char *role,
				  struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + UPDATE_RETRY_WINDOW_MS;
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 1000};
	int rc;

	do {
		rc = update_node(cli, ref, role, err);
		if (rc != SW_EUNAVAIL && rc != SW_ECONFLICT)
			break;
		client_backoff_sleep(&backoff);
	} while (sw_mono_ms() < deadline_ms);
	return rc;
}

/* Returns false if the copy has no synchronous standby. */
static bool warn_about_sync(const Pb__VolumeCopy *copy, const Pb__VolumeGroup *g, uint64_t node_id)
{
	sw_autofree char *name = member_display_name(copy->name);

	if (g == NULL || g->sync == NULL)
		return false;
	if (g->primary_id == node_id)
		cli_warn("%s will move with %s to its standby, once that is in sync and ready for "
			 "a failover (swarmctl status)",
			 copy->last_user, name);
	else if (g->sync->standby_id == node_id)
		cli_warn("this node is the standby of %s, which will have no failover until "
			 "another node is in sync (swarmctl volume ls)",
			 name);
	return true;
}

/*
 * Before a drain, warns about tasks whose volumes are on the node. Those tasks can't run until the
 * node is active again.
 *
 * A VolumeCopy records that a particular node holds a volume's data. In that record, `users` lists
 * the service replicas that use the data, and `last_user` names the task that used the data most
 * recently.
 */
static int warn_about_volumes_on_node(struct cli *cli, const char *ref, struct sw_error *err)
{
	sw_auto(object_list) struct object_list volume_copies = {0}, services = {0}, groups = {0};
	struct client *c;
	sw_automsg Pb__Node *n = NULL;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = client_get(c, PB__KIND__KIND_NODE, ref, &n, err);
	if (rc == 0)
		rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &volume_copies, err);
	if (rc == 0)
		rc = cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &services, err);
	for (size_t i = 0; rc == 0 && i < volume_copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)volume_copies.items[i];
		enum hold firmest = HOLD_NONE;
		sw_autofree char *user = NULL;

		if (copy->group_id != 0 && groups.n_items == 0)
			rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_GROUP, &groups, err);
		if (warn_about_sync(copy, cli_find_by_id(&groups, copy->group_id), n->id))
			continue;
		for (size_t k = 0; copy->node_id == n->id && k < copy->n_users; k++) {
			const Pb__VolumeUser *u = copy->users[k];
			const Pb__Service *s = cli_find_by_id(&services, u->service_id);
			enum hold hold =
				tie_hold_of_copy(copy, tie_hold_at_risk(s, u->slot, copy->name));

			/* The last user may be a replica that has been scaled away since. */
			if (hold > firmest && u->slot != 0) {
				free(user);
				user = sw_asprintf("%s.%u", s->spec->name, u->slot);
			}
			firmest = hold > firmest ? hold : firmest;
		}
		if (firmest != HOLD_NONE && !copy->unchanged)
			cli_warn("%s keeps its data in %s \"%s\" on this node, %s",
				 user ?: copy->last_user, tie_noun(copy->name), copy->name,
				 firmest == HOLD_HARD ? "so it will wait until the node is active "
							"again (--with-data moves the data first)"
						      : "and will move without it");
	}
	return rc;
}

int cmd_node_update(struct cli *cli, struct sw_error *err)
{
	const char *availability = cli_option_value(cli, "availability");
	bool is_drain = availability != NULL && sw_streq(availability, "drain");
	/* Docker's drain returns at once. It can't move data, so no script expects that of ours. */
	bool waits = cli_flag_is_on(cli, "wait") ||
		     (cli_flag_is_on(cli, "with-data") && !cli_is_detached(cli));
	int rc = 0;

	if (cli_flag_is_on(cli, "with-data"))
		rc = is_drain ? volume_move_all_from(cli, cli->args[0], err)
			      : sw_fail(err, SW_EINVAL, "--with-data needs --availability drain");
	else if (cli_flag_is_on(cli, "leave-other-data"))
		rc = sw_fail(err, SW_EINVAL, "--leave-other-data needs --with-data");
	if (rc == 0 && is_drain)
		rc = warn_about_volumes_on_node(cli, cli->args[0], err);
	if (rc == 0 && is_drain && waits)
		rc = cli_note_routes(cli, err);
	if (rc == 0)
		rc = update_node_with_retry(cli, cli->args[0], cli_option_value(cli, "role"), err);

	if (rc != 0)
		return rc;
	printf("%s\n", cli->args[0]);
	fflush(stdout);
	if (is_drain && !waits && !cli_is_detached(cli) && !cli_flag_is_on(cli, "quiet"))
		fprintf(stderr,
			"The drain has only begun. To wait until the tasks run elsewhere: "
			"swarmctl node update --wait %s\n",
			cli->args[0]);
	return waits ? wait_until_drained(cli_waiting(cli), cli->args[0], err) : 0;
}

static int promote_node(struct cli *cli, size_t i, void *ctx, struct sw_error *err)
{
	int rc = update_node_with_retry(cli, cli->args[i], "manager", err);

	(void)ctx;
	if (rc == 0)
		printf("Node %s promoted to a manager in the swarm.\n", cli->args[i]);
	return rc;
}

int cmd_node_promote(struct cli *cli, struct sw_error *err)
{
	return cli_for_each_arg(cli, promote_node, NULL, err);
}

static int demote_node(struct cli *cli, size_t i, void *ctx, struct sw_error *err)
{
	int rc = update_node_with_retry(cli, cli->args[i], "worker", err);

	(void)ctx;
	if (rc == 0)
		printf("Manager %s demoted in the swarm.\n", cli->args[i]);
	return rc;
}

int cmd_node_demote(struct cli *cli, struct sw_error *err)
{
	return cli_for_each_arg(cli, demote_node, NULL, err);
}

static int await_moves(struct cli *cli, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};
	sw_auto(ordered_map) struct ordered_map ids = {0};

	if (cli_fetch_all(cli, PB__KIND__KIND_TASK, &tasks, err) != 0)
		return err->code;
	for (size_t i = 0; i < tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks.items[i];

		if (t->moving && !task_has_ended(t))
			ordered_map_set(&ids, ordered_map_id_key(t->service_id), cli);
	}
	cli_waiting(cli)->moves_tasks = true;
	return wait_for_listed(cli_waiting(cli), &ids, err);
}

int cmd_rebalance(struct cli *cli, struct sw_error *err)
{
	Pb__RebalanceRequest request = PB__REBALANCE_REQUEST__INIT;
	sw_automsg Pb__RebalanceReply *reply = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (cli->n_args == 1)
		request.service = cli->args[0];
	request.dry_run = cli_flag_is_on(cli, "dry-run");
	bool waits = !request.dry_run && !cli_is_detached(cli);

	if (rc == 0 && waits)
		rc = cli_note_routes(cli, err);
	if (rc == 0)
		rc = client_call(c, METHOD_Rebalance, &request.base, &reply, err);
	if (rc != 0)
		return rc;
	for (size_t i = 0; i < reply->n_moves; i++)
		printf("%s %s\n", request.dry_run ? "would move" : "moving", reply->moves[i]);
	if (reply->n_moves == 0)
		printf("Nothing to move: tasks are spread evenly\n");
	fflush(stdout);
	return waits && reply->n_moves > 0 ? await_moves(cli, err) : 0;
}

/* Any other error is left to the removal, which may be allowed where a listing is not. */
static int check_name_is_unique(struct client *c, const char *ref, struct sw_error *err)
{
	sw_automsg Pb__Node *n = NULL;
	int rc = client_get(c, PB__KIND__KIND_NODE, ref, &n, err);

	return rc == SW_EINVAL ? rc : 0;
}

static int remove_node(struct cli *cli, size_t i, void *ctx, struct sw_error *err)
{
	Pb__NodeRemoveRequest request = PB__NODE_REMOVE_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	(void)ctx;
	request.ref = cli->args[i];
	request.force = cli_flag_is_on(cli, "force");
	/* Of two nodes with one name, the warnings would be about the one that is up. */
	if (rc != 0 || check_name_is_unique(c, request.ref, err) != 0)
		return err->code;
	/* Without --force, the managers refuse for data that is in use, and name it. */
	node_warn_of_sole_copies(c, request.ref, /* omits_data_in_use */ !request.force);
	rc = client_call(c, METHOD_NodeRemove, &request.base, &reply, err);
	if (rc == 0) {
		remote_note_role(cli, reply->id, PB__NODE_ROLE__WORKER);
		printf("%s\n", cli->args[i]);
	}
	return rc;
}

int cmd_node_rm(struct cli *cli, struct sw_error *err)
{
	return cli_for_each_arg(cli, remove_node, NULL, err);
}
