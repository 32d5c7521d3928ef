/*
 * Implements the commands init, join, rejoin, join-token, leave, info, version, manual, completion
 * and explain.
 */
#include "cli/cmd/cmd.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/adopt/adopt.h"
#include "cli/backup/restore.h"
#include "cli/cmd/host_check.h"
#include "cli/cmd/init.h"
#include "cli/cmd/settings.h"
#include "cli/cmd/status.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/docker_data.h"
#include "cli/output/guard.h"
#include "cli/output/output.h"
#include "cli/ssh/remote.h"
#include "proto/data/volume_group.h"
#include "proto/local.pb-c.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <string.h>

static int parse_availability(const char *s, Pb__Availability *ret, struct sw_error *err)
{
	static const char *const names[] = {"active", "pause", "drain"};

	for (size_t i = 0; i < SW_COUNT(names); i++) {
		if (sw_streq(s, names[i])) {
			*ret = (Pb__Availability)i;
			return 0;
		}
	}
	return sw_fail(err, SW_EINVAL, "availability \"%s\": expected active, pause or drain", s);
}

static char *option_or_empty(struct cli *cli, const char *name)
{
	const char *s = cli_option_value(cli, name);

	return (char *)(s != NULL ? s : "");
}

static int read_network_options(struct cli *cli, Pb__InitRequest *request, struct sw_error *err)
{
	/* --subnet-size is our name for Docker's --default-addr-pool-mask-length. */
	const char *subnet_size_option = cli_option_value(cli, "subnet-size") != NULL
						 ? "subnet-size"
						 : "default-addr-pool-mask-length";
	const char *pool;
	int rc = cli_option_number(cli, subnet_size_option, 30, &request->subnet_size, err);

	for (size_t i = 0; (pool = cli_option_nth_value(cli, "default-addr-pool", i)) != NULL; i++)
		msg_add_str(&request->address_pools, &request->n_address_pools, pool);
	return rc != 0 ? rc
		       : cli_option_number(cli, "data-path-port", 65535, &request->vxlan_port, err);
}

static int check_restore_options(const struct cli *cli, struct sw_error *err)
{
	static const char *const stored_settings[] = {"default-addr-pool", "subnet-size",
						      "default-addr-pool-mask-length",
						      "data-path-port", "availability"};
	static const char *const target_options[] = {"password-file", "credentials", "ssh-key",
						     "known-hosts",   "origin",      "no-start",
						     "timeout",       "state-at"};
	bool has_backup = cli_option_value(cli, "from-backup") != NULL;
	bool has_target = init_is_from_target(cli);

	if (has_backup && has_target)
		return sw_fail(err, SW_EINVAL,
			       "--from-backup can't be combined with --from-target");
	for (size_t i = 0; (has_backup || has_target) && i < SW_COUNT(stored_settings); i++)
		if (cli_option_value(cli, stored_settings[i]) != NULL)
			return sw_fail(err, SW_EINVAL,
				       "--%s can't be combined with --from-%s: "
				       "the backup contains that setting",
				       stored_settings[i], has_backup ? "backup" : "target");
	for (size_t i = 0; !has_target && i < SW_COUNT(target_options); i++)
		if (cli_option_value(cli, target_options[i]) != NULL)
			return sw_fail(err, SW_EINVAL, "--%s needs --from-target",
				       target_options[i]);
	return 0;
}

static void free_init_request_fields(Pb__InitRequest *request)
{
	for (size_t i = 0; i < request->n_address_pools; i++)
		free(request->address_pools[i]);
	free(request->address_pools);
	if (request->backup_metadata.data != NULL)
		sw_wipe(request->backup_metadata.data, request->backup_metadata.len);
	free(request->backup_metadata.data);
}

static void print_init_result(const Pb__InitReply *r)
{
	printf("Swarm initialized: current node (%s) is now a manager.\n\n"
	       "To add a worker to this swarm, run the following command:\n\n"
	       "    swarmctl join --token %s %s\n\n"
	       "To add a manager to this swarm, run 'swarmctl join-token manager' and follow the "
	       "instructions.\n",
	       sw_id_format(r->node_id).text, r->worker_token, r->address);
}

static void print_docker_projects(struct cli *cli)
{
	sw_autostrv char **projects = docker_data_list_projects(cli->client, cli_reporter(cli));

	if (projects == NULL)
		return;
	printf("\nDocker runs these projects on this host:");
	for (char **name = projects; *name != NULL; name++)
		printf("%s %s", name == projects ? "" : ",", *name);
	printf(".\nTo move them here with their data, begin with \"swarmctl adopt\".\n");
}

static int fill_init_request(struct cli *cli, const struct backup *kept, Pb__InitRequest *request,
			     struct sw_error *err)
{
	const char *backup_path = cli_option_value(cli, "from-backup");

	request->advertise = option_or_empty(cli, "advertise-addr");
	request->listen = option_or_empty(cli, "listen-addr");
	if (kept != NULL)
		return restore_prepare_paused(cli, kept, &request->backup_metadata, err);
	if (backup_path != NULL)
		return restore_prepare(cli, backup_path, &request->backup_metadata, err);
	return read_network_options(cli, request, err);
}

static int read_availability(const struct cli *cli, Pb__Availability *ret, struct sw_error *err)
{
	const char *text = cli_option_value(cli, "availability");

	return text != NULL ? parse_availability(text, ret, err) : 0;
}

int init_create_cluster(struct cli *cli, const struct backup *kept, struct sw_error *err)
{
	Pb__InitRequest request = PB__INIT_REQUEST__INIT;
	sw_automsg Pb__InitReply *r = NULL;
	int rc = read_availability(cli, &request.availability, err);

	if (rc == 0)
		rc = host_preflight_check(cli, NULL, 0, err);
	if (rc == 0)
		rc = fill_init_request(cli, kept, &request, err);
	if (rc == 0)
		rc = cli_call_rpc(cli, METHOD_ClusterInit, &request.base, &r, err);
	if (request.backup_metadata.data != NULL)
		restore_clean_up(cli);
	free_init_request_fields(&request);
	if (rc != 0)
		return rc;
	if (kept == NULL)
		print_init_result(r);
	if (settings_any_option_given(cli) && settings_apply_options(cli, err) != 0)
		return sw_wrap(err, "the cluster was created, but with default settings");
	if (kept == NULL && cli_option_value(cli, "from-backup") == NULL)
		print_docker_projects(cli);
	if (!cli_flag_is_on(cli, "autolock"))
		return 0;
	printf("\n");
	return cmd_unlock_key(cli, err);
}

int cmd_init(struct cli *cli, struct sw_error *err)
{
	Pb__Availability availability;
	int rc = read_availability(cli, &availability, err) ?: check_restore_options(cli, err);

	if (rc == 0 && cli->n_args > 0)
		return cmd_init_remote(cli, err);
	if (rc != 0 || (rc = remote_refuse_options(cli, err)) != 0 ||
	    (rc = settings_check_options(cli, err)) != 0)
		return rc;
	return init_is_from_target(cli) ? init_from_target(cli, err)
					: init_create_cluster(cli, /* kept */ NULL, err);
}

int cmd_join(struct cli *cli, struct sw_error *err)
{
	Pb__JoinRequest request = PB__JOIN_REQUEST__INIT;
	Pb__JoinReply *r = NULL;
	int rc;

	if (cli_option_value(cli, "token") == NULL)
		return sw_fail(err, SW_EINVAL,
			       "--token is required. To get a token, run this on a manager: "
			       "swarmctl join-token worker");
	request.token = option_or_empty(cli, "token");
	request.advertise = option_or_empty(cli, "advertise-addr");
	request.listen = option_or_empty(cli, "listen-addr");
	request.managers = cli->args;
	request.n_managers = cli->n_args;
	request.check_reachable = !host_check_is_skipped(cli, "address");
	rc = host_preflight_check(cli, cli->args, cli->n_args, err);
	if (rc == 0)
		rc = cli_call_rpc(cli, METHOD_ClusterJoin, &request.base, &r, err);
	if (rc != 0)
		return rc;
	if (*r->warning != 0)
		cli_warn("%s", r->warning);
	if (*r->cluster_warning != 0)
		cli_warn("%s", r->cluster_warning);
	printf("This node joined a swarm as a %s.\n",
	       r->role == PB__NODE_ROLE__MANAGER ? "manager" : "worker");
	msg_free(&r->base);
	return 0;
}

int cmd_rejoin(struct cli *cli, struct sw_error *err)
{
	Pb__RejoinRequest request = PB__REJOIN_REQUEST__INIT;
	Pb__RejoinReply *r = NULL;
	int rc;

	request.managers = cli->args;
	request.n_managers = cli->n_args;
	rc = cli_call_rpc(cli, METHOD_ClusterRejoin, &request.base, &r, err);
	if (rc != 0)
		return rc;
	printf("This node will look for its managers at the given addresses. "
	       "Run this command on the other nodes too.\n");
	msg_free(&r->base);
	return 0;
}

int cmd_join_token(struct cli *cli, struct sw_error *err)
{
	Pb__JoinTokenRequest request = PB__JOIN_TOKEN_REQUEST__INIT;
	Pb__JoinTokenReply *r = NULL;
	const char *role = cli->args[0];
	int rc;

	if (!sw_streq(role, "worker") && !sw_streq(role, "manager"))
		return sw_fail(err, SW_EINVAL, "expected worker or manager, not \"%s\"", role);
	request.role = sw_streq(role, "manager") ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
	request.rotate = cli_flag_is_on(cli, "rotate");
	rc = cli_call_rpc(cli, METHOD_JoinTokenGet, &request.base, &r, err);
	if (rc != 0)
		return rc;
	if (cli_flag_is_on(cli, "quiet")) {
		printf("%s\n", r->token);
	} else {
		if (request.rotate)
			printf("Successfully rotated %s join token.\n\n", role);
		printf("To add a %s to this swarm, run the following command:\n\n"
		       "    swarmctl join --token %s %s\n\n",
		       role, r->token, r->n_addresses > 0 ? r->addresses[0] : "MANAGER:2377");
	}
	msg_free(&r->base);
	return 0;
}

/*
 * Fails if this node is the only manager, because the cluster would be destroyed if the node left.
 * The error uses Docker's wording, and lists the state that would be erased.
 */
static int fail_if_last_manager(struct cli *cli, struct client *c, struct sw_error *err)
{
	Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *cluster = NULL;
	sw_auto(object_list) struct object_list services = {0};
	struct sw_error ignored_err;
	int rc = 0;

	if (client_call(c, METHOD_ClusterGet, &request.base, &cluster, &ignored_err) == 0 &&
	    cluster->n_managers == 1 &&
	    cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &services, &ignored_err) == 0)
		rc = sw_fail(
			err, SW_EPRECOND,
			"this is the last manager. Removing it erases all current state of the "
			"swarm: %zu service%s, and all secrets and configs. "
			"Use --force to leave anyway",
			services.n_items, services.n_items == 1 ? "" : "s");
	return rc;
}

static bool has_index(const uint32_t *indexes, size_t n, size_t wanted)
{
	for (size_t i = 0; i < n; i++)
		if (indexes[i] == wanted)
			return true;
	return false;
}

/* Returns how many places it has warned about. */
static size_t warn_about_data(const Pb__Container *container)
{
	const Pb__Task *t = container->assignment->task;
	const Pb__TaskData *data = container->status != NULL ? container->status->data : NULL;
	Pb__ServiceSpec spec = PB__SERVICE_SPEC__INIT;
	Pb__Service service = PB__SERVICE__INIT;
	sw_auto(ties) struct ties ties = {0};
	size_t n = 0;

	spec.name = container->assignment->service_name;
	spec.labels = container->assignment->service_labels;
	spec.n_labels = container->assignment->n_service_labels;
	service.id = t->service_id;
	service.spec = &spec;
	if (data != NULL && task_counts_as_replica(t))
		ties = ties_of_task(&service, container->revision->task, t);
	for (size_t i = 0; data != NULL && i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		sw_autofree char *name = member_display_name(tie->name);

		if (tie->hold != HOLD_HARD ||
		    (tie->kind == TIE_ANONYMOUS && !data->has_anonymous_volumes) ||
		    has_index(data->unbound_mounts, data->n_unbound_mounts, tie->mount_index) ||
		    has_index(data->unchanged_mounts, data->n_unchanged_mounts, tie->mount_index))
			continue;
		cli_warn("%s.%u keeps its data in the %s \"%s\" on this node", spec.name, t->slot,
			 tie_noun(tie->name), name);
		n++;
	}
	return n;
}

/* Returns true if a service keeps data on the node. */
static bool warn_about_containers(struct client *c)
{
	Pb__ContainersRequest request = PB__CONTAINERS_REQUEST__INIT;
	struct sw_error ignored;
	size_t n_places = 0;

	for (bool has_more = true; has_more;) {
		sw_automsg Pb__ContainersReply *page = NULL;

		if (client_call(c, METHOD_Containers, &request.base, &page, &ignored) != 0)
			break;
		for (size_t i = 0; i < page->n_containers; i++) {
			const Pb__Container *container = page->containers[i];

			request.after_id = container->assignment->task->id;
			if (container->revision->task->standalone != NULL)
				cli_warn("leaving removes the container %s",
					 container->revision->task->standalone->name);
			else
				n_places += warn_about_data(container);
		}
		has_more = page->more;
	}
	if (n_places > 0)
		cli_warn("the data stays on this disk, and its tasks wait until the host joins "
			 "again "
			 "and you run \"swarmctl volume adopt\". To move it away first, run: "
			 "swarmctl node update --availability drain --with-data NODE");
	return n_places > 0;
}

int cmd_leave(struct cli *cli, struct sw_error *err)
{
	Pb__LeaveRequest request = PB__LEAVE_REQUEST__INIT;
	const Pb__InfoRequest info_request = PB__INFO_REQUEST__INIT;
	sw_automsg Pb__InfoReply *info = NULL;
	Pb__Empty *r = NULL;
	struct client *c;
	/* The warnings below are about whichever host answers, so a refusal must come before them. */
	int rc = cli_get_client(cli, &c, err)
			 ?: client_check_host_is_certain(c, METHOD_ClusterLeave, err);
	bool has_data = rc == 0 && warn_about_containers(c);

	if (rc != 0 || (rc = client_call(c, METHOD_Info, &info_request.base, &info, err)) != 0)
		return rc;
	bool has_moves = adopt_warn_before_leaving(c, info, has_data);

	if (info->role == PB__NODE_ROLE__MANAGER) /* a worker may not ask */
		has_data |= node_warn_of_sole_copies(c, sw_id_format(info->node_id).text,
						     /* omits_data_in_use */ has_data) > 0;
	request.force = cli_flag_is_on(cli, "force");
	/* The last manager always needs --force, so that says nothing about a move. */
	if (has_moves || (has_data && !request.force))
		rc = cli_confirm(cli, "Leave anyway?", "this node is still in the cluster", err);
	if (rc == 0 && !request.force && info->role == PB__NODE_ROLE__MANAGER)
		rc = fail_if_last_manager(cli, c, err);
	if (rc == 0)
		rc = client_call(c, METHOD_ClusterLeave, &request.base, &r, err);
	if (rc != 0)
		return rc;
	printf("Node left the swarm.\n");
	msg_free(&r->base);
	return 0;
}

int cmd_info(struct cli *cli, struct sw_error *err)
{
	Pb__InfoRequest request = PB__INFO_REQUEST__INIT;
	Pb__InfoReply *r = NULL;
	int rc;

	if (cli_option_value(cli, "format") != NULL)
		return cmd_info_formatted(cli, err);
	rc = cli_call_rpc(cli, METHOD_Info, &request.base, &r, err);
	if (rc != 0)
		return rc;
	printf("Swarm: %s\n", r->locked ? "locked" : r->in_cluster ? "active" : "inactive");
	if (r->in_cluster)
		printf(" NodeID: %s\n Is Manager: %s\n Attached to: %s\n",
		       sw_id_format(r->node_id).text,
		       r->role == PB__NODE_ROLE__MANAGER ? "true" : "false",
		       r->manager[0] != 0 ? r->manager : "no manager");
	printf("State: %s\nContainers running: %u\nVersion: %s\n", r->state, r->running_tasks,
	       r->version);
	msg_free(&r->base);
	return 0;
}

int cmd_version(struct cli *cli, struct sw_error *err)
{
	if (cli_option_value(cli, "format") != NULL)
		return cmd_version_formatted(cli, err);
	printf("swarmctl " SW_VERSION "\n");
	return 0;
}

int cmd_man_page(struct cli *cli, struct sw_error *err)
{
	struct sw_buf page = SW_BUF_INIT(1 << 20);

	(void)cli;
	(void)err;
	cli_append_man_page(&page);
	fputs(sw_buf_str(&page), stdout);
	sw_buf_fini(&page);
	return 0;
}

int cmd_completion(struct cli *cli, struct sw_error *err)
{
	const char *script = cli_completion_script(cli->args[0]);

	if (script == NULL)
		return sw_fail(err, SW_EINVAL, "expected bash, zsh or fish, not \"%s\"",
			       cli->args[0]);
	fputs(script, stdout);
	return 0;
}

static bool is_title_of(const char *line, const Pb__Problem *problem)
{
	return sw_streq(line + strspn(line, " "), problem->title);
}

int cmd_explain(struct cli *cli, struct sw_error *err)
{
	Pb__Ref request = PB__REF__INIT;
	Pb__ExplainReply *r = NULL;
	int rc;

	request.ref = cli->args[0];
	rc = cli_call_rpc(cli, METHOD_Explain, &request.base, &r, err);
	if (rc != 0)
		return rc;
	guard_emphasize_next_steps();
	for (size_t i = 0, n_shown = 0; i < r->n_lines; i++) {
		printf("%s\n", r->lines[i]);
		/* The managers don't have the output, so it is put under the line with the problem's title. */
		if (n_shown < r->n_problems && is_title_of(r->lines[i], r->problems[n_shown]))
			status_print_last_output(cli->client, r->problems[n_shown++],
						 "    Last output: ");
	}
	if (r->n_disputed > 0)
		rc = volume_compare_copies(cli, r->disputed, r->n_disputed, err);
	msg_free(&r->base);
	return rc;
}
