/*
 * `init --from-target` on the host itself: restores the cluster from the state that a target keeps, and
 * hands over to cli/cmd/init_projects.c. Each step can be repeated (docs/protocols/lost-cluster.md).
 */
#include "cli/cmd/init.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "cli/backup/restore.h"
#include "cli/backup/saved_state.h"
#include "cli/cmd/volume_data.h"
#include "cli/output/human.h"
#include "proto/backup/cluster_pause.h"
#include "proto/cluster.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

#include <unistd.h>

enum { TURN_TIMEOUT_MS = 60 * 60 * 1000, NODE_TIMEOUT_MS = 2 * 60 * 1000 };

bool init_is_from_target(const struct cli *cli)
{
	return cli_option_value(cli, "from-target") != NULL;
}

int init_read_state_time(const struct cli *cli, int64_t *ret_ms, struct sw_error *err)
{
	const char *at = cli_option_value(cli, "state-at");

	*ret_ms = 0;
	if (at != NULL && human_parse_inclusive_time(at, sw_wall_ms(), ret_ms, err) != 0)
		return sw_wrap(err, "--state-at");
	return 0;
}

int init_read_target(const struct cli *cli, Pb__BackupTargetSpec **ret, struct sw_error *err)
{
	*ret = msg_new(&pb__backup_target_spec__descriptor);
	msg_set_str(&(*ret)->name, "the target"); /* the restored state will tell its name */
	msg_set_str(&(*ret)->repository, cli_option_value(cli, "from-target"));
	return backup_target_read_secrets(cli, *ret, err) ?: backup_target_check(*ret, err);
}

/* An attempt whose ssh connection was cut goes on by itself, and must not be crossed. */
static int wait_for_turn(const struct cli *cli, int *ret_fd, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/restore.lock", cli->client_options.run_dir);
	uint64_t deadline_ms = sw_mono_ms() + TURN_TIMEOUT_MS;
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 1000};
	int rc = sw_lock_file(path, ret_fd, err);

	if (rc == SW_EEXIST)
		printf("Waiting for an earlier attempt that is still running\n");
	while (rc == SW_EEXIST && sw_mono_ms() < deadline_ms) {
		client_backoff_sleep(&backoff);
		rc = sw_lock_file(path, ret_fd, err);
	}
	return rc;
}

static int read_info(struct cli *cli, Pb__InfoReply **ret, struct sw_error *err)
{
	const Pb__InfoRequest request = PB__INFO_REQUEST__INIT;

	return cli_call_rpc(cli, METHOD_Info, &request.base, ret, err);
}

/* Once a cluster has been resumed, it has its own data, which no repetition of this command may touch. */
static int check_is_paused_manager(struct cli *cli, const Pb__InfoReply *info,
				   uint64_t *ret_cluster_id, struct sw_error *err)
{
	const Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *reply = NULL;

	if (info->role != PB__NODE_ROLE__MANAGER)
		return sw_fail(err, SW_EPRECOND, INIT_IN_CLUSTER_TEXT);
	if (cli_call_rpc(cli, METHOD_ClusterGet, &request.base, &reply, err) != 0)
		return err->code;
	*ret_cluster_id = reply->cluster->id;
	return cluster_is_paused(reply->cluster) ? 0
						 : sw_fail(err, SW_EPRECOND, INIT_IN_CLUSTER_TEXT);
}

/* The node runs restic, and gets the data, only once its agent has described it to the manager. */
static int wait_for_own_node(struct cli *cli, Pb__Node **ret, struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + NODE_TIMEOUT_MS;
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 1000};
	sw_automsg Pb__InfoReply *info = NULL;

	if (read_info(cli, &info, err) != 0)
		return err->code;
	while (sw_mono_ms() < deadline_ms) {
		sw_automsg Pb__Node *n = NULL;

		if (client_get(cli->client, PB__KIND__KIND_NODE, sw_id_format(info->node_id).text,
			       &n, err) != 0)
			return err->code;
		if (n->state == PB__NODE_STATE__NODE_READY && n->description != NULL) {
			*ret = take_ptr(&n);
			return 0;
		}
		client_backoff_sleep(&backoff);
	}
	return sw_fail(
		err, SW_ETIMEOUT,
		"the cluster was restored, but this node is not ready: see \"swarmctl status\", "
		"and run this command again");
}

/* The repository may have moved, as when a disk is mounted elsewhere, or a bucket was copied. */
static const Pb__BackupTargetSpec *find_stored_target(const struct object_list *targets,
						      const char *repository)
{
	const Pb__BackupTargetSpec *keeper = NULL;
	size_t n_keepers = 0;

	for (size_t i = 0; i < targets->n_items; i++) {
		const Pb__BackupTargetSpec *spec =
			((const Pb__BackupTarget *)targets->items[i])->spec;

		if (sw_streq(spec->repository, repository))
			return spec;
		if (spec->keeps_cluster) {
			keeper = spec;
			n_keepers++;
		}
	}
	return n_keepers == 1 ? keeper : NULL;
}

/* The stored credentials may have been revoked along with the lost servers. Gives `spec` its name. */
static int take_over_target(struct cli *cli, Pb__BackupTargetSpec *spec, uint64_t node_id,
			    struct sw_error *err)
{
	Pb__BackupTargetSetRequest request = PB__BACKUP_TARGET_SET_REQUEST__INIT;
	sw_auto(object_list) struct object_list targets = {0};
	sw_automsg Pb__IdReply *reply = NULL;

	if (cli_fetch_all(cli, PB__KIND__KIND_BACKUP_TARGET, &targets, err) != 0)
		return err->code;
	const Pb__BackupTargetSpec *stored = find_stored_target(&targets, spec->repository);

	if (stored == NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"the cluster was restored, but none of its targets has the repository "
			"%.200s: give it to the one that it is a copy of, with \"swarmctl "
			"backup-target create --replace\", and run this command again",
			spec->repository);
	msg_set_str(&spec->name, stored->name);
	spec->keeps_cluster = true;
	spec->node_id = node_id;
	request.spec = spec;
	request.replace = true;
	return cli_call_rpc(cli, METHOD_BackupTargetSet, &request.base, &reply, err);
}

static int restore_cluster(struct cli *cli, const Pb__KeptStateRequest *wish, struct sw_error *err)
{
	sw_auto(saved_state) struct saved_state kept = {0};
	sw_automsg Pb__InfoReply *info = NULL;
	uint64_t cluster_id = 0;

	if (read_info(cli, &info, err) != 0)
		return err->code;
	if (info->locked)
		return sw_fail(err, SW_EPRECOND, CLUSTER_LOCKED_TEXT);
	if (info->in_cluster && check_is_paused_manager(cli, info, &cluster_id, err) != 0)
		return err->code;
	printf("Reading the cluster's state from %s\n", wish->target->repository);
	if (saved_state_fetch(cli->client, cli_reporter(cli), wish, &kept, err) != 0)
		return err->code;
	if (!info->in_cluster)
		return init_create_cluster(cli, &kept.backup, err);
	if (cluster_id != kept.backup.header->cluster_id)
		return sw_fail(err, SW_EPRECOND, INIT_IN_CLUSTER_TEXT);
	printf("An earlier attempt has restored the cluster. Continuing with its projects.\n");
	return 0;
}

int init_from_target(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__BackupTargetSpec *spec = NULL;
	sw_automsg Pb__InfoReply *info = NULL;
	sw_automsg Pb__Node *node = NULL;
	Pb__KeptStateRequest wish = PB__KEPT_STATE_REQUEST__INIT;
	sw_autoclose int lock_fd = -1;
	int rc;

	setvbuf(stdout, NULL, _IOLBF, 0); /* over ssh, the progress goes into a pipe */
	/* The call comes before the lock, so that a host without an agent gets the usual advice. */
	if ((rc = restore_check_is_on_host(cli, err)) != 0 ||
	    (rc = init_read_state_time(cli, &wish.until_ms, err)) != 0 ||
	    (rc = init_read_target(cli, &spec, err)) != 0 ||
	    (rc = read_info(cli, &info, err)) != 0 || (rc = wait_for_turn(cli, &lock_fd, err)) != 0)
		return rc;
	wish.target = spec;
	wish.origin = (char *)(cli_option_value(cli, "origin") ?: "");
	if ((rc = restore_cluster(cli, &wish, err)) != 0 ||
	    (rc = wait_for_own_node(cli, &node, err)) != 0)
		return rc;
	SW_ASSERT(node != NULL);
	if (take_over_target(cli, spec, node->id, err) != 0)
		return err->code;
	return init_bring_back_projects(cli, spec->name, node->description->hostname, err);
}
