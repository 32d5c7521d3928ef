/* `cluster recover`: lets one manager continue alone after the quorum has been lost. */
#include "cli/cmd/cmd.h"

#include "base/backoff.h"
#include "base/clock.h"
#include "base/str.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <stdio.h>

enum { RECOVER_TIMEOUT_MS = 60000 };

static char *format_lost_managers(const Pb__RecoverReply *r)
{
	char *names = sw_strdup("");

	for (size_t i = 0; i < r->n_lost_managers; i++) {
		char *joined =
			sw_asprintf("%s%s%s", names, i == 0 ? "" : ", ", r->lost_managers[i]);

		free(names);
		names = joined;
	}
	return names;
}

static int ask_for_confirmation(struct cli *cli, const char *lost_managers, struct sw_error *err)
{
	printf("WARNING! This manager will continue alone, from its own copy of the state.\n"
	       "  - Every other manager, reachable or not, will become a worker\n"
	       "  - Changes that only other managers know about will be lost\n"
	       "Unreachable managers: %s\n"
	       "If you can restart an unreachable manager, do that instead.\n",
	       lost_managers);
	return cli_confirm(cli, "Are you sure you want to continue?", "nothing was changed", err);
}

/* Waits for the recovered manager to restart and elect itself leader. */
static int wait_until_leader(struct client *c, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 50, .max_ms = 500};
	uint64_t deadline_ms = sw_mono_ms() + RECOVER_TIMEOUT_MS;

	for (;;) {
		Pb__Empty request = PB__EMPTY__INIT;
		sw_automsg Pb__ClusterReply *r = NULL;
		int rc = client_call(c, METHOD_ClusterGet, &request.base, &r, err);

		if (rc == 0 && r->leader_id == r->self_id && r->n_managers == 1)
			return 0;
		if (sw_mono_ms() > deadline_ms)
			return sw_fail(err, SW_EUNAVAIL,
				       "the manager did not become the leader within %d s: "
				       "see its log (journalctl -u swarm-agentd)",
				       RECOVER_TIMEOUT_MS / 1000);
		client_backoff_sleep(&backoff);
	}
}

int cmd_cluster_recover(struct cli *cli, struct sw_error *err)
{
	Pb__RecoverRequest request = PB__RECOVER_REQUEST__INIT;
	sw_automsg Pb__RecoverReply *preview = NULL, *final_reply = NULL;
	sw_autofree char *lost_managers = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	request.dry_run = true; /* first find out what the recovery would do */
	if (rc == 0)
		rc = client_call(c, METHOD_Recover, &request.base, &preview, err);
	if (rc != 0)
		return rc;
	lost_managers = format_lost_managers(preview);
	/* With --dry-run, only show how recent this manager's Raft log is. */
	if (cli_flag_is_on(cli, "dry-run")) {
		printf("Last log entry: %" PRIu64 " (term %" PRIu64 ")\nNot answering: %s\n\n"
		       "Run the recovery on the manager with the highest term. If the terms "
		       "are equal, choose the one with the highest entry number.\n",
		       preview->last_index, preview->term, lost_managers);
		return 0;
	}
	if (!cli_flag_is_on(cli, "force") && ask_for_confirmation(cli, lost_managers, err) != 0)
		return err->code;
	request.dry_run = false;
	rc = client_call(c, METHOD_Recover, &request.base, &final_reply, err);
	if (rc == 0)
		rc = wait_until_leader(c, err);
	if (rc == 0)
		printf("The cluster was recovered, and this node is now its only manager. "
		       "To add two more managers, run:\n\n"
		       "    swarmctl node promote NODE NODE\n");
	return rc;
}
