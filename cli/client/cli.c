#include "cli/client/cli.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/client/context.h"
#include "proto/msg.h"
#include "proto/project.pb-c.h"

#include <unistd.h>

const struct cli_option cli_global_options[] = {
	{"run-dir", 0, "DIR",
	 "Directory with the daemons' sockets (default $SWARM_RUN_DIR or /run/swarm)"},
	{"context", 0, "NAME",
	 "Context to use, or the path of a context file (overrides SWARM_CONTEXT)"},
	{"yes", 'y', NULL, "Confirm every prompt, even one about a risk"},
	{"help", 'h', NULL, "Print this help"},
	{0},
};

int cli_option_number(const struct cli *cli, const char *name, uint64_t max, uint32_t *ret,
		      struct sw_error *err)
{
	const char *text = cli_shared_value(cli, name);
	uint64_t value = 0;

	if (text != NULL && !sw_parse_u64(text, max, &value))
		return sw_fail(err, SW_EINVAL, "--%s: expected a number up to %llu, not \"%s\"",
			       name, (unsigned long long)max, text);
	*ret = (uint32_t)value;
	return 0;
}

int cli_parse_timeout(const struct cli *cli, uint64_t *ret_ms, struct sw_error *err)
{
	const char *text = cli_shared_value(cli, "timeout");
	uint32_t seconds = 0;
	int64_t ns;

	if (cli_option_number(cli, "wait-timeout", INT32_MAX, &seconds, err) != 0)
		return err->code;
	if (seconds > 0)
		*ret_ms = seconds * UINT64_C(1000);
	if (text == NULL)
		return 0;
	if (!unit_parse_duration(text, &ns) || ns <= 0)
		return sw_fail(err, SW_EINVAL,
			       "--timeout: expected a duration such as 90s or 10m, not \"%s\"",
			       text);
	*ret_ms = unit_ns_to_ms(ns);
	return 0;
}

char **cli_shared_values(const struct cli *cli, const char *name)
{
	char **values = NULL;
	size_t n = 0;

	for (size_t i = 0; i < cli->n_options; i++) {
		if (!sw_streq(cli->options[i].name, name))
			continue;
		if (values == NULL)
			values = sw_new_n(char *, cli->n_options + 1);
		values[n++] = sw_strdup(cli->options[i].value);
	}
	return values;
}

void cli_add_option(struct cli *cli, const char *name, const char *value)
{
	sw_grow(cli->options, cli->options_capacity, cli->n_options + 1);
	cli->options[cli->n_options++] = (struct cli_parsed_option){name, value};
}

const char *cli_shared_nth_value(const struct cli *cli, const char *name, size_t i)
{
	for (size_t k = 0; k < cli->n_options; k++)
		if (sw_streq(cli->options[k].name, name) && i-- == 0)
			return cli->options[k].value;
	return NULL;
}

const char *cli_shared_value(const struct cli *cli, const char *name)
{
	const char *value = NULL;

	for (size_t k = 0; k < cli->n_options; k++)
		if (sw_streq(cli->options[k].name, name))
			value = cli->options[k].value;
	return value;
}

bool cli_shared_flag(const struct cli *cli, const char *name)
{
	const char *value = cli_shared_value(cli, name);

	return value != NULL && !sw_streq(value, "false");
}

static bool has_option(const struct cli_option *table, const char *name)
{
	for (; table != NULL && table->name != NULL; table++)
		if (sw_streq(table->name, name))
			return true;
	return false;
}

/*
 * An option that the command lacks is never given, so code that asks for one has a branch that can't
 * run. Only debug builds stop for that, since a user's command may well do its work all the same.
 */
static const char *own_option(const struct cli *cli, const char *name)
{
	bool is_known = cli->command == NULL || has_option(cli->command->options, name) ||
			has_option(cli_global_options, name);

	if (SW_IS_DEBUG_BUILD && !is_known) {
		fprintf(stderr, "\"%s\" has no option --%s\n", cli->command->name, name);
		SW_ASSERT(is_known);
	}
	return name;
}

const char *cli_option_value(const struct cli *cli, const char *name)
{
	return cli_shared_value(cli, own_option(cli, name));
}

const char *cli_option_nth_value(const struct cli *cli, const char *name, size_t i)
{
	return cli_shared_nth_value(cli, own_option(cli, name), i);
}

char **cli_option_values(const struct cli *cli, const char *name)
{
	return cli_shared_values(cli, own_option(cli, name));
}

bool cli_flag_is_on(const struct cli *cli, const char *name)
{
	return cli_shared_flag(cli, own_option(cli, name));
}

/*
 * Returns the name of the selected context, or "" for this host. A context holds the addresses and
 * credentials for a remote cluster.
 */
const char *cli_selected_context(struct cli *cli)
{
	const char *name = cli_option_value(cli, "context") ?: getenv("SWARM_CONTEXT");

	if (name != NULL)
		return sw_streq(name, "default") ? "" : name;
	if (cli->current_context_name == NULL)
		cli->current_context_name = context_read_current_name();
	return cli->current_context_name;
}

int cli_pin_context(struct cli *cli, const char *name, struct sw_error *err)
{
	const char *option = cli_option_value(cli, "context");
	const char *chosen = option ?: getenv("SWARM_CONTEXT");
	sw_autofree char *chosen_name = NULL, *path = NULL;

	if (name == NULL)
		return 0;
	if (!context_name_is_valid(name))
		return sw_fail(err, SW_EINVAL, "x-context: \"%.80s\" is not a context name", name);
	if (chosen != NULL) {
		chosen_name = context_name_of(*chosen != 0 ? chosen : "default");
		if (sw_streq(chosen_name, name))
			return 0;
		return sw_fail(err, SW_EPRECOND,
			       "the project is pinned to the context %s (x-context), but %s "
			       "selects %s",
			       name, option != NULL ? "--context" : "SWARM_CONTEXT", chosen_name);
	}
	path = context_path(name);
	if (!sw_streq(name, "default") && !sw_path_exists(path))
		return sw_fail(err, SW_EPRECOND,
			       "the project is pinned to the context %s (x-context), which does "
			       "not exist here: see \"swarmctl context --help\"",
			       name);
	free(cli->current_context_name);
	cli->current_context_name = sw_strdup(sw_streq(name, "default") ? "" : name);
	return 0;
}

void cli_name_context(struct cli *cli, const char *verb, const char *project)
{
	const char *name = cli_selected_context(cli);

	if (!cli->has_named_context && !cli_shared_flag(cli, "quiet"))
		fprintf(stderr, "%s %s (context %s)\n", verb, project,
			*name != 0 ? name : "default: this host");
	cli->has_named_context = true;
}

int cli_get_client(struct cli *cli, struct client **ret, struct sw_error *err)
{
	const char *run_dir = cli_option_value(cli, "run-dir");
	int rc;

	run_dir = !sw_is_empty(run_dir) ? run_dir : getenv("SWARM_RUN_DIR");
	cli->client_options.run_dir = !sw_is_empty(run_dir) ? run_dir : "/run/swarm";
	cli->client_options.context = cli_selected_context(cli);
	cli->waiting.began_ms = cli->waiting.began_ms ?: sw_mono_ms();
	/* A command that was meant for another cluster must not end up at this host's. */
	bool has_fallen_back = cli->client_options.context == cli->current_context_name &&
			       *cli->current_context_name == 0;

	rc = has_fallen_back ? context_check_current_name(err) : 0;
	if (rc != 0)
		return rc;
	rc = cli->client != NULL ? 0 : client_new(&cli->client_options, &cli->client, err);
	/*
	 * Here, SW_ENOTFOUND means that the selected context does not exist. We return a different
	 * error, because commands take SW_ENOTFOUND to mean that a cluster object is missing, and
	 * some of them treat that as success.
	 */
	if (rc == SW_ENOTFOUND)
		rc = err->code = SW_EPRECOND;
	if (rc == 0)
		*ret = cli->client;
	return rc;
}

bool cli_is_remote(struct cli *cli)
{
	struct client *unused_client;
	struct sw_error ignored_err;

	return cli_get_client(cli, &unused_client, &ignored_err) == 0 &&
	       !sw_is_empty(cli->client_options.context);
}

struct reporter *cli_reporter(struct cli *cli)
{
	struct reporter *r = &cli->reporter;

	if (r->out == NULL)
		*r = (struct reporter){
			.out = stdout,
			.out_fd = STDOUT_FILENO,
			.err = cli_warning_stream(),
			.command = cli->command != NULL ? cli->command->name : "",
			.exit_status = &cli->exit_status,
			.is_quiet = cli_shared_flag(cli, "quiet"),
			.says_yes = cli_shared_flag(cli, "yes"),
		};
	return r;
}

struct waiting *cli_waiting(struct cli *cli)
{
	struct waiting *w = &cli->waiting;
	struct sw_error err;
	int rc = cli_parse_timeout(cli, &w->timeout_ms, &err);

	SW_ASSERT(rc == 0); /* no command runs with an invalid one */
	SW_ASSERT(cli->client != NULL);
	w->client = cli->client;
	w->out = cli_reporter(cli);
	return w;
}

void cli_print_error(const struct cli *cli, const struct sw_error *err)
{
	sw_autofree char *aimed = reporter_aim_advice(&cli->reporter, err->msg);

	fflush(stdout);
	fprintf(stderr, "swarmctl: %s: %s\n", cli->command->name, aimed);
}

int cli_call_rpc(struct cli *cli, enum cli_method m, const ProtobufCMessage *req, void *ret,
		 struct sw_error *err)
{
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	return rc != 0 ? rc : client_call(c, m, req, ret, err);
}

int cli_fetch_filtered(struct cli *cli, Pb__Kind kind, uint64_t stack_id, uint64_t service_id,
		       uint64_t node_id, struct object_list *ret, struct sw_error *err)
{
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	return rc ?: client_list_filtered(c, kind, stack_id, service_id, node_id, ret, err);
}

int cli_check_stack_is_in_scope(struct cli *cli, const char *name, struct sw_error *err)
{
	Pb__ProjectGetRequest request = PB__PROJECT_GET_REQUEST__INIT;
	sw_automsg Pb__ProjectGetReply *reply = NULL;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc != 0 || !client_is_scoped(c))
		return rc;
	request.stack = (char *)name;
	return cli_call_rpc(cli, METHOD_ProjectGet, &request.base, &reply, err);
}

int cli_fetch_all(struct cli *cli, Pb__Kind kind, struct object_list *ret, struct sw_error *err)
{
	return cli_fetch_filtered(cli, kind, 0, 0, 0, ret, err);
}
