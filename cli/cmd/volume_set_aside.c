/* Turns volumes into kept data, so that their services start empty and nothing is lost. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/client/volume_usage.h"
#include "cli/cmd/silent_nodes.h"
#include "cli/cmd/steps.h"
#include "proto/msg.h"

#include <inttypes.h>

/* Ends the volume's records. The caller frees *ret_kept, which is the name for its files. */
static int release_name(struct cli *cli, char *volume, char **ret_kept, struct sw_error *err)
{
	Pb__Ref request = PB__REF__INIT;
	sw_automsg Pb__IdReply *reply = NULL;

	request.ref = volume;
	int rc = cli_call_rpc(cli, METHOD_VolumeSetAside, &request.base, &reply, err);

	if (rc == 0)
		*ret_kept = sw_asprintf("%s.kept-%" PRIu64, volume, reply->id);
	return rc;
}

struct setting_aside {
	char *const *names;
	struct silent_nodes silent;
};

static int check_node(const struct silent_nodes *silent, const Pb__NodeUsage *node,
		      const char *volume, struct sw_error *err)
{
	const Pb__VolumeUsage *u = volume_find_usage(node, volume);

	if (*node->error != 0 && silent_nodes_may_have(silent, volume))
		return sw_fail(err, SW_EPRECOND,
			       "node %s %s. If it has volume %s, its files keep that name",
			       node->node, node->error, volume);
	if (u == NULL || u->removed)
		return 0;
	return sw_fail(
		err, SW_EPRECOND,
		"volume %s still has its files on node %s (%s). To delete them, run: swarmctl "
		"volume rm %s",
		volume, node->node, *u->error != 0 ? u->error : "it gives no reason", volume);
}

static int set_aside(struct cli *cli, size_t index, void *arg, struct sw_error *err)
{
	const struct setting_aside *all = arg;
	char *volume = all->names[index];
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *reply = NULL;
	sw_autofree char *kept = NULL;
	bool had_files = false;

	if (silent_nodes_check(&all->silent, volume, err) != 0 ||
	    release_name(cli, volume, &kept, err) != 0)
		return err->code;
	request.set_aside = &kept;
	request.n_set_aside = 1;
	if (cli_call_rpc(cli, METHOD_Volumes, &request.base, &reply, err) != 0)
		return err->code;
	for (size_t i = 0; i < reply->n_nodes; i++) {
		if (check_node(&all->silent, reply->nodes[i], volume, err) != 0)
			return err->code;
		had_files |= volume_find_usage(reply->nodes[i], volume) != NULL;
	}
	report_resource("Volume", volume, "Removed");
	if (had_files)
		fprintf(stderr,
			"The files of %s are kept as %s. To delete them, run: swarmctl volume rm "
			"%s\n",
			volume, kept, kept);
	return 0;
}

int volumes_set_aside(struct cli *cli, char *const *names, struct sw_error *err)
{
	sw_automsg Pb__UsageReply *listing = NULL;
	struct setting_aside all = {.names = names};
	int rc = volumes_await_release(cli, names, &listing, err)
			 ?: silent_nodes_read(cli, listing, &all.silent, err);

	if (rc == 0)
		rc = cli_for_each(cli, sw_strv_len(names), set_aside, &all, err);
	silent_nodes_fini(&all.silent);
	return rc;
}
