/* `compose attach`: connects this terminal to the main process of a running container. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/compose_watch.h"
#include "cli/cmd/session.h"

#include <unistd.h>

enum { EXIT_REPORT_TIMEOUT_MS = 60 * 1000 };

struct attachment {
	struct compose_watch watch;
	uint64_t task_id;
	int exit_code; /* -1 until it is known */
};

static bool attachment_on_event(struct compose_watch *w, const struct compose_container *c,
				const char *action)
{
	struct attachment *a = container_of(w, struct attachment, watch);

	if (c->task->id != a->task_id || !sw_streq(action, "die"))
		return true;
	a->exit_code = c->task->exit_code & 255;
	return false;
}

/* The session ends with the output, and the managers learn the exit status a little later. */
static int take_exit_status(struct cli *cli, const struct compose_view *v,
			    const struct compose_container *c, struct sw_error *err)
{
	struct attachment a = {.watch = {.on_event = attachment_on_event,
					 .until_ms = sw_wall_ms() + EXIT_REPORT_TIMEOUT_MS},
			       .task_id = c->task->id,
			       .exit_code = -1};
	int rc;

	compose_watch_begin(&a.watch, cli, v);
	rc = compose_watch_run(&a.watch, v->stack_id, err);
	compose_watch_fini(&a.watch);
	if (rc != 0 || cli->exit_status != 0)
		return rc;
	if (a.exit_code < 0)
		return sw_fail(err, SW_EPRECOND,
			       "the output of %s has ended, but it has not exited", c->name);
	cli->exit_status = a.exit_code;
	return 0;
}

int cmd_compose_attach(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view v = {0};
	Pb__TaskLocation location = PB__TASK_LOCATION__INIT;
	const struct compose_container *c;
	struct detach_keys keys;
	struct session_mode mode = {.detach_keys = &keys};

	if (cli_flag_is_on(cli, "sig-proxy"))
		return sw_fail(
			err, SW_EUNSUPP,
			"--sig-proxy is not supported: use \"swarmctl compose kill --signal\"");
	if (compose_view_open_one(cli, cli->args[0], /* must_run */ true, &v, &c, err) != 0)
		return err->code;
	const Pb__ContainerSpec *spec = c->service->spec->task->container;

	mode.input = spec->stdin_open && !cli_flag_is_on(cli, "no-stdin");
	mode.tty = spec->tty && isatty(STDIN_FILENO);
	location.task_id = c->task->id;
	location.node_id = c->task->node_id;
	if (detach_keys_parse(cli_option_value(cli, "detach-keys") ?: "", mode.tty, &keys, err) !=
		    0 ||
	    session_attach(cli, &location, mode, err) != 0)
		return err->code;
	return cli->exit_status != 0 ? 0 : take_exit_status(cli, &v, c, err);
}
