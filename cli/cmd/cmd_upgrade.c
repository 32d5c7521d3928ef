/* `cluster upgrade`: observes the cluster, and carries out the steps of cli/ssh/upgrade_plan.h. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/str.h"
#include "cli/deploy/wait.h"
#include "cli/output/human.h"
#include "cli/output/question.h"
#include "cli/output/text.h"
#include "cli/ssh/installed_release.h"
#include "cli/ssh/remote.h"
#include "cli/ssh/upgrade_plan.h"
#include "cli/tunnel/saved.h"
#include "proto/condition/task.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"

#include <inttypes.h>

enum { DEFAULT_TIMEOUT_MS = 5 * 60 * 1000, POLL_MS = 500 };
/* How long a node must stay healthy: a crash takes a few heartbeats to show. */
enum { SETTLE_MS = 4000 };

struct upgrade {
	struct cli *cli;
	struct release release;
	char *hosted_index; /* the SHA256SUMS of a release at a URL */
	struct upgrade_goal goal;
	uint64_t timeout_ms;
	struct upgrade_node *nodes; /* as last observed, sorted */
	size_t n_nodes;
	uint32_t next_format; /* a newer format version that all nodes support, or 0 */
	bool is_format_on_hold;
	char **installed_ids;
	uint64_t latest_id;   /* the node that was installed last, or 0 */
	size_t n_idle_before; /* how many of its tasks were out of service before that */
};

static void upgrade_fini(struct upgrade *u)
{
	release_fini(&u->release);
	free(u->hosted_index);
	free(u->nodes);
	sw_strv_free(u->installed_ids);
}

/* ---- observing ---- */

static int count_idle_tasks(struct upgrade *u, uint64_t node_id, size_t *ret, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};
	int rc = cli_fetch_filtered(u->cli, PB__KIND__KIND_TASK, 0, 0, node_id, &tasks, err);

	*ret = 0;
	for (size_t i = 0; i < tasks.n_items; i++) {
		enum task_phase phase = task_phase((const Pb__Task *)tasks.items[i]);

		*ret += phase != PHASE_SERVING && phase < PHASE_STOPPING;
	}
	return rc;
}

static void copy_sanitized(char *to, size_t size, const char *text)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(size);

	append_sanitized_text(&b, text);
	snprintf(to, size, "%s", sw_buf_str(&b));
}

static struct upgrade_node summarize(const Pb__Node *n, const Pb__ClusterReply *cluster)
{
	struct upgrade_node node = {.id = n->id,
				    .is_ready = n->state == PB__NODE_STATE__NODE_READY};
	const Pb__NodeDescription *d = n->description;
	struct sw_id_text id = sw_id_format(n->id);

	copy_sanitized(node.name, sizeof node.name, d != NULL ? d->hostname : id.text);
	copy_sanitized(node.version, sizeof node.version, d != NULL ? d->version : "");
	node.has_problem =
		d != NULL && (node_task_fault(d) != NULL || node_network_fault(d) != NULL);
	node.role = n->role == PB__NODE_ROLE__MANAGER ? UPGRADE_FOLLOWER : UPGRADE_WORKER;
	for (size_t i = 0; i < cluster->n_managers; i++) {
		const Pb__ManagerStatus *m = cluster->managers[i];

		if (m->node_id == n->id) {
			node.role = m->leader ? UPGRADE_LEADER : UPGRADE_FOLLOWER;
			node.is_reachable = m->reachable || m->leader;
		}
	}
	return node;
}

static int observe(struct upgrade *u, struct sw_error *err)
{
	Pb__Empty request = PB__EMPTY__INIT;
	sw_automsg Pb__ClusterReply *cluster = NULL;
	sw_auto(object_list) struct object_list nodes = {0};
	size_t n_idle = 0;
	int rc;

	if ((rc = cli_call_rpc(u->cli, METHOD_ClusterGet, &request.base, &cluster, err)) != 0 ||
	    (rc = cli_fetch_all(u->cli, PB__KIND__KIND_NODE, &nodes, err)) != 0 ||
	    (u->latest_id != 0 && (rc = count_idle_tasks(u, u->latest_id, &n_idle, err)) != 0))
		return rc;
	if (u->nodes == NULL)
		installed_release_survey(&u->release, &nodes);
	u->next_format = cluster->cluster != NULL ? cluster->cluster->next_format_version : 0;
	u->is_format_on_hold = cluster->cluster != NULL && cluster->cluster->format_upgrade_on_hold;
	free(u->nodes);
	u->nodes = sw_new_n(struct upgrade_node, nodes.n_items);
	u->n_nodes = nodes.n_items;
	for (size_t i = 0; i < u->n_nodes; i++) {
		struct upgrade_node *node = &u->nodes[i];

		*node = summarize((const Pb__Node *)nodes.items[i], cluster);
		node->was_installed = sw_strv_has(u->installed_ids, sw_id_format(node->id).text);
		node->has_lost_tasks = node->id == u->latest_id && n_idle > u->n_idle_before;
	}
	upgrade_sort(u->nodes, u->n_nodes);
	return 0;
}

/* ---- reaching the nodes ---- */

/* If `option` is NODE=DESTINATION for this node, returns the destination. */
static const char *destination_in(const char *option, const struct upgrade_node *node)
{
	const char *rest = sw_skip_prefix(option, sw_id_format(node->id).text)
				   ?: sw_skip_prefix(option, node->name);

	return rest != NULL && *rest == '=' ? rest + 1 : NULL;
}

static int check_host_options(const struct upgrade *u, struct sw_error *err)
{
	const char *option;

	for (size_t i = 0; (option = cli_option_nth_value(u->cli, "host", i)) != NULL; i++) {
		size_t n_matches = 0;

		for (size_t k = 0; k < u->n_nodes; k++)
			n_matches += destination_in(option, &u->nodes[k]) != NULL;
		if (n_matches != 1)
			return sw_fail(err, SW_EINVAL,
				       "--host %s: expected NODE=[USER@]HOST, with the name or "
				       "full ID of one node",
				       option);
	}
	return 0;
}

/* A node's name and address are its own claims, so they never serve as its destination. */
static int find_host(const struct upgrade *u, const struct upgrade_node *node, struct ssh *s,
		     struct sw_error *err)
{
	sw_autofree char *saved = saved_get(SAVED_NODE_URL, sw_id_format(node->id).text);
	const char *destination = saved, *option;

	for (size_t i = 0; (option = cli_option_nth_value(u->cli, "host", i)) != NULL; i++)
		destination = destination_in(option, node) ?: destination;
	if (destination == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "%s was not set up from this machine: add --host %s=USER@HOST",
			       node->name, node->name);
	return ssh_init(s, destination, cli_option_value(u->cli, "ssh"), err);
}

/* A host that has left and joined again is listed twice, and no login leads to its former self. */
static int check_is_not_superseded(const struct upgrade *u, const struct upgrade_node *node,
				   struct sw_error *err)
{
	for (size_t i = 0; !node->is_ready && i < u->n_nodes; i++)
		if (u->nodes[i].is_ready && sw_streq(u->nodes[i].name, node->name))
			return sw_fail(
				err, SW_EPRECOND,
				"nothing was upgraded, because one of two nodes named %s is down. "
				"If that host has joined again, remove its old entry: swarmctl "
				"node rm %s",
				node->name, sw_id_format(node->id).text);
	return 0;
}

static int check_identity(const struct ssh *s, const struct upgrade_node *node,
			  struct sw_error *err)
{
	struct remote_state state;

	if (remote_describe(s, &state, err) != 0)
		return sw_wrap(err, "%s", node->name);
	if (state.node_id != node->id)
		return sw_fail(err, SW_EPRECOND,
			       "the agent of %s does not answer at %s: start it, or add --host "
			       "%s=USER@HOST",
			       node->name, s->destination.url, node->name);
	return 0;
}

/* The leader's host downloads the index, because the URL may be reachable only from the nodes. */
static int find_hosted_version(struct upgrade *u, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf index = SW_BUF_INIT(RELEASE_MAX_INDEX_BYTES);
	sw_auto(ssh) struct ssh s = {0};
	const char *url = u->release.location;
	int rc;

	if (u->n_nodes == 0)
		return sw_fail(err, SW_EPRECOND, "the cluster lists no nodes");
	if ((rc = find_host(u, &u->nodes[u->n_nodes - 1], &s, err)) != 0 ||
	    (rc = remote_call(&s, REMOTE_WORDS("print_index", url), &index, err)) != 0)
		return rc;
	u->hosted_index = sw_strdup(sw_buf_str(&index));
	u->release.version = release_index_newest(u->hosted_index);
	if (u->release.version == NULL)
		return sw_fail(err, SW_EINVAL, "%s/SHA256SUMS lists no package for a node", url);
	return 0;
}

/* Without a newer release at hand, the goal is the version that some nodes have already. */
static int choose_release(struct upgrade *u, struct sw_error *err)
{
	struct release *r = &u->release;
	bool is_outdated = r->version != NULL && r->cluster_version != NULL &&
			   release_compare_versions(r->version, r->cluster_version) < 0;

	r->server_ssh = cli_option_value(u->cli, "ssh");
	if (!r->is_named && (r->location == NULL || is_outdated))
		installed_release_open(r);
	if (r->location == NULL)
		return sw_fail(err, SW_EPRECOND, NO_RELEASE_TEXT);
	return r->version == NULL ? find_hosted_version(u, err) : 0;
}

/* ---- upgrading ---- */

static int fail_at(const struct upgrade_step *step, struct sw_error *err)
{
	return sw_fail(err, SW_EPRECOND, "%s %s (see \"swarmctl explain %s\")", step->node->name,
		       step->reason, step->node->name);
}

/* Logs in to every node that needs the release, so that mistakes show before anything changes. */
static int check_and_print_plan(const struct upgrade *u, struct sw_error *err)
{
	struct upgrade_step step = upgrade_decide(&u->goal, u->nodes, u->n_nodes);

	if (step.action == UPGRADE_REFUSE ||
	    (step.action == UPGRADE_WAIT && cli_flag_is_on(u->cli, "dry-run")))
		return fail_at(&step, err);
	for (size_t i = 0; i < u->n_nodes; i++) {
		const struct upgrade_node *node = &u->nodes[i];
		sw_auto(ssh) struct ssh s = {0};
		int rc;

		if (!upgrade_is_pending(&u->goal, node)) {
			printf("%s: already has %s\n", node->name, node->version);
			continue;
		}
		if ((rc = check_is_not_superseded(u, node, err)) != 0 ||
		    (rc = find_host(u, node, &s, err)) != 0 ||
		    (rc = check_identity(&s, node, err)) != 0)
			return rc;
		if (remote_check_release(&s, &u->release, u->hosted_index, err) != 0)
			return sw_wrap(err, "nothing was upgraded, because of %s", node->name);
		printf("%s: %s to %s, at %s\n", node->name, node->version, u->goal.version,
		       s.destination.url);
	}
	return 0;
}

static int install(struct upgrade *u, const struct upgrade_node *node, struct sw_error *err)
{
	sw_autofree char *seconds = sw_asprintf("%" PRIu64, (u->timeout_ms + 999) / 1000);
	sw_auto(ssh) struct ssh s = {0};

	printf("Upgrading %s\n", node->name);
	u->latest_id = node->id;
	u->installed_ids = sw_strv_add(u->installed_ids, sw_id_format(node->id).text);
	if (find_host(u, node, &s, err) != 0 || remote_remember(u->cli, &s, node->id, err) != 0 ||
	    count_idle_tasks(u, node->id, &u->n_idle_before, err) != 0 ||
	    remote_install(&s, &u->release, err) != 0 ||
	    (node->role != UPGRADE_WORKER &&
	     remote_call(&s, REMOTE_WORDS("await_manager", seconds), NULL, err) != 0))
		return sw_wrap(err, "stopped at %s", node->name);
	return 0;
}

/* Waits until the cluster is healthy. Calls may fail meanwhile, because managers restart. */
static int await_next_step(struct upgrade *u, struct upgrade_step *ret, struct sw_error *err)
{
	uint64_t unhealthy_at_ms = sw_mono_ms(), deadline_ms = unhealthy_at_ms + u->timeout_ms;
	struct sw_error shown = {0};

	for (;; usleep(POLL_MS * 1000)) {
		int rc;

		fflush(stdout);
		rc = observe(u, err);
		if (rc != 0 && !sw_code_is_retryable(rc))
			return rc;
		if (rc == 0) {
			*ret = upgrade_decide(&u->goal, u->nodes, u->n_nodes);
			rc = ret->reason != NULL ? fail_at(ret, err) : 0;
		}
		if (rc == 0 && (u->latest_id == 0 || sw_mono_ms() >= unhealthy_at_ms + SETTLE_MS))
			return 0;
		if (rc == 0)
			continue;
		unhealthy_at_ms = sw_mono_ms();
		if (!sw_streq(shown.msg, err->msg))
			printf("Waiting: %s\n", err->msg);
		shown = *err;
		if (unhealthy_at_ms >= deadline_ms)
			return sw_fail(err, SW_EPRECOND, "stopped: %s", shown.msg);
	}
}

static size_t count_pending(const struct upgrade *u)
{
	size_t n = 0;

	for (size_t i = 0; i < u->n_nodes; i++)
		n += upgrade_is_pending(&u->goal, &u->nodes[i]);
	return n;
}

static int confirm(const struct upgrade *u, struct sw_error *err)
{
	size_t n = count_pending(u);
	sw_autofree char *text = sw_asprintf("Upgrade %zu node%s to %s? Containers keep running.",
					     n, n == 1 ? "" : "s", u->goal.version);

	return question_confirm(cli_reporter(u->cli), &(struct question){text},
				"nothing was upgraded", err);
}

/* The switch ends the time in which nodes can be downgraded, so it is left to the leader or the user. */
static void print_format_left(const struct upgrade *u)
{
	if (u->next_format == 0)
		return;
	printf("The switch to format version %s %s. To switch now, which rules out a downgrade, "
	       "run: swarmctl update --data-format-upgrade now\n",
	       format_version_text(u->next_format).text,
	       u->is_format_on_hold ? "is on hold" : "follows within a day");
}

int cmd_cluster_upgrade(struct cli *cli, struct sw_error *err)
{
	sw_auto(upgrade) struct upgrade u = {.cli = cli, .timeout_ms = DEFAULT_TIMEOUT_MS};
	struct upgrade_step step = {0};
	bool asks_first = cli_flag_is_on(cli, "confirm");
	int rc = cli_parse_timeout(cli, &u.timeout_ms, err) ?: release_find(cli, &u.release, err);

	if (rc != 0)
		return rc;
	if ((rc = observe(&u, err)) != 0 || (rc = check_host_options(&u, err)) != 0 ||
	    (rc = choose_release(&u, err)) != 0)
		return rc;
	u.goal = (struct upgrade_goal){u.release.version, cli_flag_is_on(cli, "force")};
	if (asks_first && count_pending(&u) == 0) {
		printf("Every node runs %s.\n", u.goal.version);
		print_format_left(&u);
		return cli_flag_is_on(cli, "dry-run") ? 0 : release_remember(cli, &u.release, err);
	}
	printf("Release %s, from %s\n", u.goal.version, u.release.location);
	if ((rc = check_and_print_plan(&u, err)) != 0 || cli_flag_is_on(cli, "dry-run"))
		return rc;
	if (asks_first)
		rc = confirm(&u, err);
	while (rc == 0 && (rc = await_next_step(&u, &step, err)) == 0 &&
	       step.action == UPGRADE_INSTALL)
		rc = install(&u, step.node, err);
	if (rc != 0)
		return rc;
	printf("Every node runs %s and is healthy.\n", u.goal.version);
	print_format_left(&u);
	return release_remember(cli, &u.release, err);
}
