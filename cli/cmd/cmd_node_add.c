/* `node add`: installs Swarm on other hosts over ssh, and joins them to the cluster. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/str.h"
#include "cli/cmd/host_check.h"
#include "cli/ssh/installed_release.h"
#include "cli/ssh/remote.h"
#include "proto/msg.h"

enum { MAX_MANAGER_ADDRESSES = 16, POLL_MS = 250 };
/* Long enough for the leader to probe a node again, after its ports have been opened. */
enum { REACH_TIMEOUT_MS = 40000 };

struct addition {
	struct cli *cli;
	struct release release;
	bool has_chosen_release;
	Pb__NodeRole role;
	bool needs_reach; /* the host is added only once the other nodes can connect to it */
	char **join_words; /* the call that makes a host join; its first argument is a manager's address */
};

static void addition_fini(struct addition *a)
{
	release_fini(&a->release);
	sw_strv_free(a->join_words);
}

static int prepare_join(struct addition *a, struct sw_error *err)
{
	Pb__JoinTokenRequest request = PB__JOIN_TOKEN_REQUEST__INIT;
	sw_automsg Pb__JoinTokenReply *r = NULL;
	const char *role = cli_option_value(a->cli, "role");
	char **words;
	int rc;

	if (role != NULL && sw_streq(role, "manager"))
		request.role = PB__NODE_ROLE__MANAGER;
	else if (role != NULL && !sw_streq(role, "worker"))
		return sw_fail(err, SW_EINVAL, "--role: expected worker or manager, not \"%s\"",
			       role);
	if ((rc = cli_call_rpc(a->cli, METHOD_JoinTokenGet, &request.base, &r, err)) != 0)
		return rc;
	a->needs_reach =
		request.role == PB__NODE_ROLE__MANAGER && !host_check_is_skipped(a->cli, "address");
	words = sw_strv_add(NULL, a->needs_reach ? "enroll_reachable" : "enroll");
	words = sw_strv_add(words, r->n_addresses > 0 ? r->addresses[0] : "");
	words = sw_strv_add(sw_strv_add(sw_strv_add(words, "join"), "--token"), r->token);
	words = remote_add_forwarded_options(a->cli, words);
	for (size_t i = 0; i < r->n_addresses && i < MAX_MANAGER_ADDRESSES; i++)
		words = sw_strv_add(words, r->addresses[i]);
	a->join_words = words;
	a->role = request.role;
	return 0;
}

/* Accepts a host that is already in this cluster, so that the command can be run again. */
static int check_member(const struct addition *a, const struct ssh *s, uint64_t node_id,
			struct sw_error *err)
{
	sw_automsg Pb__Node *node = NULL;
	int rc = client_get(a->cli->client, PB__KIND__KIND_NODE, sw_id_format(node_id).text, &node,
			    err);

	if (rc == SW_ENOTFOUND)
		return sw_fail(err, SW_EPRECOND,
			       "it is already in another cluster, or is locked. To take it out of "
			       "that cluster, run: swarmctl --context %s leave. If it is locked, "
			       "run \"unlock\" in the same way",
			       s->destination.url);
	if (rc != 0)
		return rc;
	if (node->spec->role != a->role)
		return sw_fail(err, SW_EPRECOND,
			       "it is already in this cluster, with another role: change --role, "
			       "or use \"swarmctl node update --role\"");
	printf("This node is already in the cluster.\n");
	return 0;
}

/* A new node gets the cluster's version, unless the user has named a release. */
static int choose_release(struct addition *a, struct sw_error *err)
{
	sw_auto(object_list) struct object_list nodes = {0};
	struct release *r = &a->release;
	bool is_hosted = r->index == NULL && (r->location != NULL || r->apt_source != NULL);

	if (a->has_chosen_release || (is_hosted && r->is_named))
		return 0;
	if (cli_fetch_all(a->cli, PB__KIND__KIND_NODE, &nodes, err) != 0)
		return err->code;
	a->has_chosen_release = true;
	installed_release_survey(r, &nodes);
	if (r->cluster_version == NULL)
		return 0;
	if (!r->is_named && r->index != NULL &&
	    release_index_has(r->index, r->cluster_version, NULL)) {
		free(r->version);
		r->version = sw_strdup(r->cluster_version);
	} else if (!r->is_named) {
		installed_release_open(r);
	}
	if (r->version != NULL && !sw_streq(r->version, r->cluster_version))
		cli_warn("the cluster runs %s, but %s has %s, which is installed anyway. To "
			 "give all nodes one version, run \"swarmctl cluster upgrade\" with the "
			 "newer release",
			 r->cluster_version, r->location, r->version);
	return 0;
}

/* Sets *ret_is_cut_off if the host has joined, but the manager could not connect to it. */
static int install_and_join(struct addition *a, const struct ssh *s, struct remote_state *state,
			    bool *ret_is_cut_off, struct sw_error *err)
{
	struct sw_error ignored;
	int rc = 0;

	if (state->has_agent)
		printf("Swarm %s is already installed\n", state->version);
	else
		rc = choose_release(a, err) ?: remote_install(s, &a->release, err);
	if (rc == 0 && !state->has_agent)
		rc = remote_describe(s, state, err);
	if (rc != 0)
		return rc;
	/* A host keeps its identity when its package is removed, and so may be a node again now. */
	if (state->in_cluster)
		return check_member(a, s, state->node_id, err);
	rc = remote_call(s, (const char *const *)a->join_words, NULL, err);
	if (rc == 0)
		return remote_describe(s, state, err);
	*ret_is_cut_off = rc == SW_EPRECOND && a->needs_reach &&
			  remote_describe(s, state, &ignored) == 0 && state->in_cluster;
	return *ret_is_cut_off ? 0 : rc;
}

static int add_host(struct addition *a, const struct ssh *s, struct remote_state *state,
		    bool *ret_is_cut_off, struct sw_error *err)
{
	int rc = remote_describe(s, state, err);

	if (rc == 0)
		rc = state->in_cluster ? check_member(a, s, state->node_id, err)
				       : install_and_join(a, s, state, ret_is_cut_off, err);
	if (rc == 0)
		rc = remote_add_stand_in(a->cli, s, err)
			     ?: remote_remember(a->cli, s, state->node_id, err);
	if (rc == 0)
		remote_note_role(a->cli, state->node_id, a->role);
	return rc;
}

/* ---- whether a new manager can be reached ---- */

/* The leader connects both to the node's manager and to its agent. */
static int is_manager_reached(struct cli *cli, uint64_t node_id, bool *ret, struct sw_error *err)
{
	Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *cluster = NULL;
	sw_automsg Pb__Node *node = NULL;
	int rc = client_get(cli->client, PB__KIND__KIND_NODE, sw_id_format(node_id).text, &node,
			    err);

	*ret = false;
	/* The manager that answers may not have heard of a node that has just joined. */
	if (rc == SW_ENOTFOUND || (rc == 0 && node->reason == PB__NODE_REASON__NODE_UNREACHABLE))
		return 0;
	rc = rc ?: cli_call_rpc(cli, METHOD_ClusterGet, &request.base, &cluster, err);
	for (size_t i = 0; rc == 0 && i < cluster->n_managers; i++) {
		const Pb__ManagerStatus *m = cluster->managers[i];

		*ret |= m->node_id == node_id && (m->leader || m->reachable);
	}
	return rc;
}

static int fail_for_reach(const char *host, struct sw_error *err)
{
	return sw_fail(err, SW_EPRECOND,
		       "%s has joined, but the other nodes can't connect to it. Open its ports as "
		       "shown above, and run this command again",
		       host);
}

static int await_reach(const struct addition *a, const struct ssh *s, uint64_t node_id,
		       struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + REACH_TIMEOUT_MS;
	bool is_reached;
	int rc;

	fflush(stdout);
	for (;; usleep(POLL_MS * 1000)) {
		rc = is_manager_reached(a->cli, node_id, &is_reached, err);
		if (is_reached || (rc != 0 && !sw_code_is_retryable(rc)))
			return rc;
		if (sw_mono_ms() >= deadline_ms)
			break;
	}
	if (rc == 0)
		rc = remote_call(s, REMOTE_WORDS("advise_on_firewall", a->join_words[1]), NULL,
				 err);
	return rc ?: fail_for_reach(s->destination.login, err);
}

int cmd_node_add(struct cli *cli, struct sw_error *err)
{
	sw_auto(addition) struct addition a = {.cli = cli};
	int rc = release_find(cli, &a.release, err) ?: prepare_join(&a, err);

	for (size_t i = 0; rc == 0 && i < cli->n_args; i++) {
		sw_auto(ssh) struct ssh s = {0};
		struct remote_state state;
		bool is_cut_off = false;

		if ((rc = ssh_init(&s, cli->args[i], cli_option_value(cli, "ssh"), err)) != 0)
			return rc;
		printf("Adding %s\n", cli->args[i]);
		if (add_host(&a, &s, &state, &is_cut_off, err) != 0)
			return sw_wrap(err, "%s was not added", cli->args[i]);
		if (is_cut_off)
			return fail_for_reach(s.destination.login, err);
		if (a.needs_reach && state.node_id != 0)
			rc = await_reach(&a, &s, state.node_id, err);
	}
	return rc ?: release_remember(cli, &a.release, err);
}
