/*
 * The `dashboard` command starts the web server (implemented in cli/dashboard/) and gives it access
 * to the managers. The command runs until a signal terminates the process.
 */
#include "base/str.h"
#include "cli/cmd/cmd.h"
#include "cli/dashboard/dashboard.h"
#include "cli/image/resolve.h"
#include "proto/msg.h"
#include "proto/ports.h"

#include <stdio.h>

static struct rpc_channel *open_manager_channel(void *arg, size_t attempt, char **ret_name)
{
	return client_new_channel(((struct cli *)arg)->client, attempt, ret_name);
}

/*
 * Pins a stack's images to their digests. This function runs on a helper thread. It creates its own
 * client, because the main thread is using the existing client's event loop.
 */
static int resolve_stack_images(void *arg, const struct compose_result *stack,
				struct sw_buf *warnings, struct sw_error *err)
{
	struct cli cli = *(const struct cli *)arg;
	sw_autofree char *warning_text = NULL;
	size_t warning_len = 0;
	FILE *warning_stream = open_memstream(&warning_text, &warning_len);
	int rc;

	if (warning_stream == NULL)
		return sw_fail(err, SW_EFULL, "out of memory");
	cli.client = NULL;
	/*
	 * Stay with the cluster that was selected when the dashboard started, even if the user has
	 * run `swarmctl context use` since then.
	 */
	cli.current_context_name = (char *)(cli.client_options.context ?: "");
	cli_redirect_warnings(warning_stream);
	rc = resolve_images_for_stack(&cli, stack, RESOLVE_ALWAYS, err);
	cli_redirect_warnings(NULL);
	ports_expand_all(&stack->spec->base); /* the manager may be of release 0.1 */
	fclose(warning_stream);
	sw_buf_add(warnings, warning_text, warning_len);
	client_free(cli.client);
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
		.resolve_images = resolve_stack_images,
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
