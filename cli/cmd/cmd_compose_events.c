/* `compose events` and `compose wait`: follow what happens to a project's containers. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/compose_watch.h"
#include "cli/output/human.h"
#include "proto/container.h"
#include "proto/image_name.h"

/* ---- events ---- */

static bool print_event(struct compose_watch *w, const struct compose_container *c,
			const char *action)
{
	sw_autofree char *image = image_display_name(c->service->spec->task->container->image);
	struct container_id id = container_id_of(c->task);
	char time[32], exit_code[32] = "";

	if (w->cli->n_args > 0 && !sw_strv_has(w->cli->args, c->key))
		return true;
	sw_time_rfc3339(sw_wall_ms(), time);
	if (sw_streq(action, "die"))
		snprintf(exit_code, sizeof exit_code, "%d", c->task->exit_code);
	if (cli_flag_is_on(w->cli, "json")) {
		sw_autojson json_t *event = json_pack(
			"{ss s{ss* ss ss} ss ss ss ss}", "action", action, "attributes", "exitCode",
			*exit_code != 0 ? exit_code : NULL, "image", image, "name", c->name, "id",
			id.text, "service", c->key, "time", time, "type", "container");

		json_dumpf(event, stdout, JSON_COMPACT);
		putchar('\n');
	} else {
		printf("%s container %s %s (%s%s%simage=%s, name=%s)\n", time, action, id.text,
		       *exit_code != 0 ? "exitCode=" : "", exit_code, *exit_code != 0 ? ", " : "",
		       image, c->name);
	}
	return fflush(stdout) == 0;
}

int cmd_compose_events(struct cli *cli, struct sw_error *err)
{
	const char *until = cli_option_value(cli, "until");
	sw_auto(compose_view) struct compose_view v = {0};
	sw_auto(compose_watch) struct compose_watch w = {.on_event = print_event};
	int rc;

	if (until != NULL && human_parse_time(until, sw_wall_ms(), &w.until_ms, err) != 0)
		return sw_wrap(err, "--until");
	if ((rc = compose_view_open(cli, cli->args, 0, &v, err)) != 0)
		return rc;
	compose_watch_begin(&w, cli, &v);
	/* `down` and `up` make a stack with another ID, so the watch goes by the name alone. */
	return compose_watch_run(&w, 0, err);
}

/* ---- wait ---- */

struct exit_wait {
	struct compose_watch watch;
	struct ordered_map awaited; /* a set of task IDs */
	int exit_code;              /* of the last container that failed */
};

static void note_exit(struct exit_wait *e, const struct compose_container *c)
{
	printf("container \"%s\" exited with status code %d\n", container_id_of(c->task).text,
	       c->task->exit_code);
	e->exit_code = c->task->exit_code ?: e->exit_code;
}

static bool wait_on_event(struct compose_watch *w, const struct compose_container *c,
			  const char *action)
{
	struct exit_wait *e = container_of(w, struct exit_wait, watch);

	if ((!sw_streq(action, "die") && !sw_streq(action, "destroy")) ||
	    ordered_map_remove(&e->awaited, ordered_map_id_key(c->task->id)) == NULL)
		return true;
	note_exit(e, c);
	return ordered_map_count(&e->awaited) > 0 && !cli_flag_is_on(w->cli, "down-project");
}

int cmd_compose_wait(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view v = {0};
	struct exit_wait e = {.watch.on_event = wait_on_event};
	int rc = compose_view_open(cli, cli->args, dialect()->kills_one_offs ? VIEW_ONE_OFFS : 0,
				   &v, err);

	if (rc == 0 && v.n_containers == 0)
		rc = sw_fail(err, SW_EPRECOND, "no containers for project \"%s\"", v.name);
	/* `up` returns later than in Compose, so a container that has already exited counts too. */
	for (size_t i = 0; rc == 0 && i < v.n_containers; i++)
		if (v.containers[i].state > CONTAINER_IS_RUNNING)
			note_exit(&e, &v.containers[i]);
		else if (v.containers[i].task->stopped)
			rc = sw_fail(err, SW_EPRECOND, "container %s has not been started",
				     v.containers[i].name);
		else
			ordered_map_set(&e.awaited, ordered_map_id_key(v.containers[i].task->id),
					&e);
	if (rc == 0 && ordered_map_count(&e.awaited) > 0) {
		compose_watch_begin(&e.watch, cli, &v);
		rc = compose_watch_run(&e.watch, v.stack_id, err);
	}
	compose_watch_fini(&e.watch);
	ordered_map_fini(&e.awaited);
	if (rc == 0 && cli->exit_status == 0 && cli_flag_is_on(cli, "down-project")) {
		cli_name_context(cli, "Taking down", v.name);
		rc = compose_remove_stack(cli, &v, err);
	}
	if (rc == 0 && cli->exit_status == 0)
		cli->exit_status = e.exit_code & 255;
	return rc;
}
