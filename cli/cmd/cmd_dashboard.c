/*
 * The `dashboard` command starts the web server (implemented in cli/dashboard/) and gives it access
 * to the managers. The command runs until a signal terminates the process.
 */
#include "base/assert.h"
#include "base/str.h"
#include "cli/backup/undo.h"
#include "cli/cmd/cmd.h"
#include "cli/dashboard/dashboard.h"
#include "cli/deploy/request.h"
#include "cli/output/plan.h"
#include "proto/msg.h"

#include <stdio.h>

enum { OBSTACLE_TIMEOUT_MS = 10000 };

static struct rpc_channel *open_manager_channel(void *arg, size_t attempt, char **ret_name)
{
	return client_new_channel(((struct cli *)arg)->client, attempt, ret_name);
}

/* The page makes its own dry run, which shows any error. With these terms, that has all the facts. */
static Pb__RiskTerms *find_risk_terms(const struct deploy *d, ProtobufCMessage *request)
{
	sw_auto(review) struct review review = deploy_begin_review(d, request);
	sw_automsg Pb__StackApplyReply *plan = NULL;
	struct sw_error ignored;

	/* The page can't have nodes fetch images, and must not be kept waiting for long. */
	review.clearing.timeout_ms = OBSTACLE_TIMEOUT_MS;
	(void)!review_clear_obstacles(&review, &ignored);
	(void)!review_plan(&review, &plan, &ignored);
	review.terms->holds =
		false; /* a sender must ask for that, since it must then read the reply */
	return take_ptr(&review.terms);
}

static int make_request(struct deploy *d, Pb__StackApplyRequest **ret, struct sw_error *err)
{
	if (dashboard_check_upload(d->project, err) != 0 || deploy_read(d, err) != 0 ||
	    deploy_prepare(d, err) != 0)
		return err->code;
	sw_auto(deploy_request) struct deploy_request request = request_make(d);

	/* The user may take long to confirm. The plan's digest then guards against other deploys. */
	request.message.turn = NULL;
	*ret = msg_clone(&request.message.base);
	(*ret)->risk_terms = find_risk_terms(d, &request.message.base);
	return 0;
}

static int prepare_with(struct client *client, FILE *messages, struct dashboard_deploy *upload,
			struct sw_error *err)
{
	const struct deploy_intent intent = {
		.files = upload->files,
		.rules = RULES_KEPT_OR_COMPOSE,
		.has_no_directory = true,
		.prunes = upload->prunes,
	};
	sw_auto(reporter) struct reporter out = {.out = messages, .out_fd = -1, .err = messages};
	sw_auto(compose_result) struct compose_result project = {0};
	sw_auto(deploy) struct deploy d = {&intent, &out, &project, client};

	if (deploy_load(&d, err) == 0)
		return make_request(&d, &upload->request, err);
	/* The page shows the errors in the files, and asks for the variables and files that they lack. */
	return project.n_errors > 0 ? 0 : err->code;
}

/* A helper thread has a client of its own, because the main thread uses the other's loop. */
static int open_own_client(const struct cli *cli, struct client **ret, struct sw_error *err)
{
	/* Stay with the cluster that the dashboard began with, even after `swarmctl context use`. */
	const struct client_options options = client_get_options(cli->client);

	return client_new(&options, ret, err);
}

static int prepare_rollback(void *arg, Pb__StackRollbackRequest *request, struct sw_error *err)
{
	static const struct deploy_intent intent;
	Pb__StackRollbackRequest trial = *request;
	struct reporter silent = {.out = stdout, .err = stderr, .is_quiet = true};
	sw_auto(deploy) struct deploy d = {&intent, &silent};

	if (open_own_client(arg, &d.client, err) != 0)
		return err->code;
	msg_free((ProtobufCMessage *)request->risk_terms);
	request->risk_terms = find_risk_terms(&d, &trial.base);
	client_free(d.client);
	return 0;
}

static int prepare_deploy(void *arg, struct dashboard_deploy *upload, struct sw_error *err)
{
	struct client *client;
	size_t length;

	if (open_own_client(arg, &client, err) != 0)
		return err->code;
	FILE *messages = open_memstream(&upload->messages, &length);

	SW_ASSERT(messages != NULL);
	cli_redirect_warnings(messages);
	int rc = prepare_with(client, messages, upload, err);

	cli_redirect_warnings(NULL);
	fclose(messages);
	client_free(client);
	return rc;
}

/* The plan is made anew, so nothing is held for a page that never answers. */
static int undo_with(struct client *client, FILE *text, struct dashboard_undo *wish,
		     struct sw_error *err)
{
	int unused_status = 0;
	sw_auto(reporter) struct reporter out = {
		.out = text, .out_fd = -1, .err = text, .exit_status = &unused_status};
	sw_auto(undo) struct undo u = {client, &out, wish->stack, wish->number};

	if (undo_prepare(&u, err) != 0)
		return err->code;
	wish->key = u.plan->key;
	if (wish->confirmed_key == 0)
		return 0;
	if (wish->confirmed_key != u.plan->key)
		return sw_fail(err, SW_ECONFLICT, "%s has changed since the plan was made",
			       wish->stack);
	if (undo_run(&u, err) != 0)
		return err->code;
	wish->new_number = u.new_number;
	return 0;
}

static int undo_for_page(void *arg, struct dashboard_undo *wish, struct sw_error *err)
{
	struct client *client;
	size_t length;

	if (open_own_client(arg, &client, err) != 0)
		return err->code;
	FILE *text = open_memstream(&wish->text, &length);

	SW_ASSERT(text != NULL);
	int rc = undo_with(client, text, wish, err);

	fclose(text);
	client_free(client);
	return rc;
}

/*
 * Makes a test call, so that connection problems appear in the terminal before the URL is printed.
 * Sets *ret_loop to the client's event loop.
 */
static int check_connection(struct cli *cli, uv_loop_t **ret_loop, struct sw_error *err)
{
	sw_automsg Pb__QuorumReply *reply = NULL;
	Pb__Empty request = PB__EMPTY__INIT;
	struct rpc_channel *unused_channel;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = client_call(c, METHOD_Quorum, &request.base, &reply, err);
	return rc != 0 ? rc : client_connect_manager(c, &unused_channel, ret_loop, err);
}

int cmd_dashboard(struct cli *cli, struct sw_error *err)
{
	struct dashboard_config config = {
		.allow_writes = cli_flag_is_on(cli, "write"),
		.methods = cli_methods,
		.n_methods = MANAGER_METHOD_COUNT,
		.connect = open_manager_channel,
		.prepare_deploy = prepare_deploy,
		.prepare_rollback = prepare_rollback,
		.undo = undo_for_page,
		.arg = cli,
	};
	sw_autofree char *url = NULL;
	struct dashboard *d;
	uint64_t port;

	if (!sw_parse_u64(cli_option_value(cli, "port") ?: "0", UINT16_MAX, &port))
		return sw_fail(err, SW_EINVAL, "--port %s: expected a number up to 65535",
			       cli_option_value(cli, "port"));
	config.port = (unsigned)port;
	if (check_connection(cli, &config.loop, err) != 0 ||
	    (d = dashboard_start(&config, err)) == NULL)
		return err->code;
	url = dashboard_url(d);
	puts(url);
	fflush(stdout);
	fprintf(stderr, "%s Press Ctrl-C to stop.\n",
		config.allow_writes ? "Anyone with this link can change the cluster."
				    : "The page is read-only; --write allows changes.");
	uv_run(config.loop, UV_RUN_DEFAULT);
	return 0;
}
