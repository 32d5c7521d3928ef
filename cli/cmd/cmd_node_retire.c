/*
 * `node retire`, and the moves of `node update --with-data`. Each step goes by the cluster's present
 * state, so a command that was interrupted can simply be run again.
 */
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/cmd/waits.h"
#include "cli/deploy/wait.h"
#include "cli/ssh/remote.h"
#include "proto/data/volume_group.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <stdio.h>

enum { MOVES_MAX = 10000, STEP_TIMEOUT_MS = 15 * 60 * 1000, REMOVAL_TIMEOUT_MS = 2 * 60 * 1000 };

struct departure {
	struct cli *cli;
	const char *name;
	uint64_t node_id;
	bool is_for_good;      /* if not, only the data that holds tasks must leave */
	bool was_manager;      /* before the command began */
	bool has_judged_paths; /* that asks many nodes, so it is done once, before anything changes */
	Pb__DataListReply *list;
};

static void departure_fini(struct departure *d)
{
	msg_cleanup(&d->list);
}

static int fetch_node(struct departure *d, Pb__Node **ret, struct sw_error *err)
{
	struct sw_id_text id = sw_id_format(d->node_id);
	struct client *c;
	int rc = cli_get_client(d->cli, &c, err)
			 ?: client_get(c, PB__KIND__KIND_NODE, d->node_id != 0 ? id.text : d->name,
				       ret, err);

	if (rc == 0)
		d->node_id = (*ret)->id;
	return rc;
}

/* ---- the list ---- */

static int fetch_list(struct departure *d, struct sw_error *err)
{
	Pb__DataListRequest request = PB__DATA_LIST_REQUEST__INIT;
	struct sw_id_text id = sw_id_format(d->node_id);
	int rc;

	request.node = id.text;
	request.leave_other_data = cli_flag_is_on(d->cli, "leave-other-data");
	msg_free((ProtobufCMessage *)take_ptr(&d->list));
	rc = cli_call_rpc(d->cli, METHOD_DataList, &request.base, &d->list, err);
	if (rc == 0 && !d->has_judged_paths)
		node_judge_read_paths(d->cli, d->list);
	d->has_judged_paths = true;
	return rc;
}

static bool has_fate(const struct departure *d, const Pb__DataItem *item, Pb__Fate fate)
{
	return item->fate == fate && (d->is_for_good || item->holds_tasks);
}

static const Pb__DataItem *find_item(const struct departure *d, Pb__Fate fate)
{
	for (size_t i = 0; i < d->list->n_items; i++)
		if (has_fate(d, d->list->items[i], fate))
			return d->list->items[i];
	return NULL;
}

static void print_list(const struct departure *d)
{
	static const char *const fates[] = {
		[PB__FATE__FATE_STAYS] = "stays on its disk",
		[PB__FATE__FATE_MOVES] = "moves",
		[PB__FATE__FATE_FOLLOWS] = "is copied",
		[PB__FATE__FATE_STRANDED] = "would be stranded",
	};

	printf(d->list->n_items > 0 ? "Only %s has:\n" : "Nothing exists only on %s.\n", d->name);
	for (size_t i = 0; i < d->list->n_items; i++) {
		const Pb__DataItem *item = d->list->items[i];
		sw_autofree char *name = member_display_name(item->name);

		printf("  %s %s%s%s: %s\n", item->kind, name, item->n_users > 0 ? " of " : "",
		       item->n_users > 0 ? item->users[0] : "",
		       (size_t)item->fate < SW_COUNT(fates) ? fates[item->fate] : "?");
		if (item->n_readers > 0 && item->fate == PB__FATE__FATE_STAYS)
			printf("    it is only read, and the tasks will read that path on their "
			       "new node\n");
		if (sw_streq(item->kind, "built image") && item->fate == PB__FATE__FATE_STAYS &&
		    sw_skip_prefix(name, "sha256:") == NULL)
			printf("    to keep it, as a base for builds, run on another node: "
			       "swarmctl image pull %s\n",
			       name);
	}
	fflush(stdout);
}

static int check_nothing_is_stranded(const struct departure *d, struct sw_error *err)
{
	size_t n = 0;

	for (size_t i = 0; i < d->list->n_items; i++) {
		const Pb__DataItem *item = d->list->items[i];
		sw_autofree char *name = member_display_name(item->name);

		if (has_fate(d, item, PB__FATE__FATE_STRANDED)) {
			fprintf(stderr, "%s %s: %s\n", item->kind, name, item->obstacle);
			n++;
		}
	}
	return n == 0 ? 0
		      : sw_fail(err, SW_EPRECOND, "%zu thing%s would be stranded", n,
				n == 1 ? "" : "s");
}

struct warnings {
	bool omits_data_in_use;
	size_t n;
	struct sw_buf items;
};

static void warnings_on_list(const ProtobufCMessage *m, void *ctx)
{
	/* `leave` and `node rm` have messages of their own for these. */
	static const char *const other_kinds[] = {"role", "service", "container",
						  "move from Docker", NULL};
	const Pb__DataListReply *list = (const Pb__DataListReply *)m;
	struct warnings *w = ctx;

	for (size_t i = 0; i < list->n_items; i++) {
		const Pb__DataItem *item = list->items[i];
		sw_autofree char *name = member_display_name(item->name);

		if (sw_strv_has((char *const *)other_kinds, item->kind) ||
		    (w->omits_data_in_use && item->n_users > 0 && item->n_readers == 0))
			continue;
		sw_buf_addf(&w->items, "%s%s %s", w->n > 0 ? ", " : "", item->kind, name);
		w->n++;
	}
}

size_t node_warn_of_sole_copies(struct client *c, const char *node, bool omits_data_in_use)
{
	static const struct client_stream_ops ops = {.on_message = warnings_on_list,
						     .timeout_ms = 3000};
	Pb__DataListRequest request = PB__DATA_LIST_REQUEST__INIT;
	struct warnings w = {omits_data_in_use, .items = SW_BUF_INIT(1 << 20)};
	struct sw_error ignored;

	request.node = (char *)node;
	(void)!client_call_streaming(c, METHOD_DataList, &request.base, &ops, &w, &ignored);
	if (w.n > 0)
		cli_warn("%s with the node: %s", w.n == 1 ? "this goes" : "these go",
			 sw_buf_str(&w.items));
	sw_buf_fini(&w.items);
	return w.n;
}

/* ---- the steps ---- */

static void name_unmounted_data(const struct departure *d)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(1 << 20);

	for (size_t i = 0; i < d->list->n_items; i++) {
		const Pb__DataItem *item = d->list->items[i];
		sw_autofree char *name = member_display_name(item->name);

		if (has_fate(d, item, PB__FATE__FATE_MOVES) && item->n_users == 0)
			sw_buf_addf(&names, "%s%s", names.len > 0 ? ", " : "", name);
	}
	if (names.len == 0)
		return;
	printf("No service mounts these now, but they move too, so that they are not lost with the "
	       "node: %s\n"
	       "In a project's folder, \"swarmctl stack data\" lists its leftovers, each with the "
	       "command that deletes it.\n",
	       sw_buf_str(&names));
	fflush(stdout);
}

/* The node stays active meanwhile, so that the tasks of a move that fails can start on it again. */
static int move_data(struct departure *d, struct sw_error *err)
{
	for (unsigned i = 0; i < MOVES_MAX; i++) {
		int rc = fetch_list(d, err) ?: check_nothing_is_stranded(d, err);
		const Pb__DataItem *item = rc == 0 ? find_item(d, PB__FATE__FATE_MOVES) : NULL;
		sw_autofree char *name = item != NULL ? member_display_name(item->name) : NULL;

		if (rc == 0 && i == 0 && !d->is_for_good)
			name_unmounted_data(d);
		if (name == NULL || (rc = volume_move(d->cli, name, "", err)) != 0)
			return rc;
	}
	return sw_fail(err, SW_ETOOBIG, "volumes keep arriving on it");
}

int volume_move_all_from(struct cli *cli, const char *node, struct sw_error *err)
{
	sw_auto(departure) struct departure d = {cli, node};
	sw_automsg Pb__Node *n = NULL;

	if (fetch_node(&d, &n, err) != 0 || move_data(&d, err) != 0)
		return sw_wrap(err, "%s has not been drained", node);
	return 0;
}

static int update_node(struct departure *d, bool demotes, struct sw_error *err)
{
	Pb__NodeUpdateRequest request = PB__NODE_UPDATE_REQUEST__INIT;
	struct sw_id_text id = sw_id_format(d->node_id);
	sw_automsg Pb__IdReply *reply = NULL;
	sw_automsg Pb__Node *n = NULL;
	int rc = fetch_node(d, &n, err);

	if (rc != 0)
		return rc;
	n->spec->availability = PB__AVAILABILITY__DRAIN;
	if (demotes)
		n->spec->role = PB__NODE_ROLE__WORKER;
	request.ref = id.text;
	request.spec = n->spec;
	request.version = n->version;
	return cli_call_rpc(d->cli, METHOD_NodeUpdate, &request.base, &reply, err);
}

/* A task may have written new data there before the drain, so this moves what it finds too. */
static int wait_for_the_rest(struct departure *d, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 2000};
	uint64_t timeout_ms = STEP_TIMEOUT_MS, began_ms = sw_mono_ms();
	const Pb__DataItem *item;
	int rc = cli_parse_timeout(d->cli, &timeout_ms, err);

	while (rc == 0 && (rc = move_data(d, err)) == 0 &&
	       (item = find_item(d, PB__FATE__FATE_FOLLOWS)) != NULL) {
		if (timeout_ms != 0 && sw_mono_ms() - began_ms > timeout_ms)
			return sw_fail(err, SW_ETIMEOUT, "the %s %s has not reached another node",
				       item->kind, item->name);
		client_backoff_sleep(&backoff);
	}
	return rc;
}

/* A demotion takes a moment, and the node may be the manager that this command has been talking to. */
static int remove_node(struct departure *d, struct sw_error *err)
{
	Pb__NodeRemoveRequest request = PB__NODE_REMOVE_REQUEST__INIT;
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 2000};
	uint64_t deadline_ms = sw_mono_ms() + REMOVAL_TIMEOUT_MS;
	struct sw_id_text id = sw_id_format(d->node_id);

	request.ref = id.text;
	request.is_retired = true;
	remote_note_role(d->cli, d->node_id, PB__NODE_ROLE__WORKER);
	for (;;) {
		sw_automsg Pb__IdReply *reply = NULL;
		int rc = cli_call_rpc(d->cli, METHOD_NodeRemove, &request.base, &reply, err);

		if (rc == 0 ||
		    rc == SW_ENOTFOUND) /* an earlier attempt's reply may have been lost */
			return 0;
		bool may_pass = sw_code_is_retryable(rc) || rc == SW_EPRECOND ||
				rc == SW_EUNKNOWN || rc == SW_ECANCELED;

		if (!may_pass || sw_mono_ms() > deadline_ms)
			return sw_wrap(err, "it is drained and demoted; to remove it, run this "
					    "command again through another manager");
		if (d->cli->client != NULL)
			client_free(take_ptr(&d->cli->client));
		client_backoff_sleep(&backoff);
	}
}

static int check_is_another_host(const struct departure *d, struct sw_error *err)
{
	const Pb__InfoRequest request = PB__INFO_REQUEST__INIT;
	sw_automsg Pb__InfoReply *info = NULL;
	int rc = cli_is_remote(d->cli)
			 ? 0
			 : cli_call_rpc(d->cli, METHOD_Info, &request.base, &info, err);

	if (info != NULL && info->node_id == d->node_id)
		return sw_fail(err, SW_EPRECOND,
			       "a node can't remove itself: run this on another manager, or "
			       "through a context");
	return rc;
}

static int retire(struct departure *d, struct sw_error *err)
{
	sw_autofree char *question =
		sw_asprintf("Retire %s? Tasks stop briefly while their data moves.", d->name);
	int rc = check_is_another_host(d, err);

	if (rc == 0)
		rc = cli_confirm(d->cli, question, "nothing was changed", err);
	if (rc == 0)
		rc = move_data(d, err);
	if (rc == 0)
		rc = cli_note_routes(d->cli, err);
	if (rc == 0)
		rc = update_node(d, /* demotes */ false, err);
	if (rc == 0)
		rc = wait_until_drained(cli_waiting(d->cli), d->name, err)
			     ?: wait_for_the_rest(d, err);
	if (rc == 0)
		rc = update_node(d, /* demotes */ true, err) ?: remove_node(d, err);
	if (rc != 0)
		return rc;
	printf("%s has been retired. Its disk still has the old copies of its data.\n", d->name);
	if (d->was_manager)
		printf("It was a manager. A context that names only this host no longer works, so "
		       "tell "
		       "your colleagues to make theirs again with another manager (swarmctl "
		       "context create).\n");
	return 0;
}

int cmd_node_retire(struct cli *cli, struct sw_error *err)
{
	sw_auto(departure) struct departure d = {cli, cli->args[0], .is_for_good = true};
	sw_automsg Pb__Node *n = NULL;

	if (volume_check_timeout(cli, err) != 0 || fetch_node(&d, &n, err) != 0 ||
	    fetch_list(&d, err) != 0)
		return err->code;
	d.was_manager = n->role == PB__NODE_ROLE__MANAGER;
	print_list(&d);
	if (check_nothing_is_stranded(&d, err) != 0 ||
	    (!cli_flag_is_on(cli, "dry-run") && retire(&d, err) != 0))
		return sw_wrap(err, "%s has not been retired", d.name);
	return 0;
}
