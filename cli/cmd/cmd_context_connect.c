/* `context connect`: sets this machine up to manage a host's cluster, however often it is run. */
#include "cli/cmd/cmd.h"

#include "base/fs.h"
#include "base/id.h"
#include "base/str.h"
#include "cli/client/context.h"
#include "cli/ssh/remote.h"
#include "cli/tunnel/saved.h"
#include "cli/tunnel/tunnels.h"

enum { MAX_LIST_BYTES = 1 << 20, MAX_NAME_NUMBER = 99, MAX_NUMBERED_STEM_LEN = 60 };

/* Adds the URLs under which this machine knows the nodes of the host's cluster. */
static int add_known_urls(const struct ssh *s, char ***urls, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(MAX_LIST_BYTES);
	int rc = remote_call(s, REMOTE_WORDS("list_node_ids"), &list, err);
	sw_autofree char *text = sw_strdup(sw_buf_str(&list));
	char *rest = text;

	for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
		sw_autofree char *url = NULL;
		uint64_t id;

		if (sw_id_parse(line, &id))
			url = saved_get(SAVED_NODE_URL, sw_id_format(id).text);
		if (url != NULL)
			*urls = sw_strv_add(*urls, url);
	}
	return rc;
}

static bool leads_to_any(const char *name, char *const *urls)
{
	sw_auto(context) struct context context = {0};
	struct sw_error ignored;

	if (context_load(name, &context, &ignored) != 0 || !context_uses_ssh(&context))
		return false;
	for (char **address = context.addresses; *address != NULL; address++)
		if (sw_strv_has(urls, *address))
			return true;
	return false;
}

/* Returns the name of a context that has one of the URLs, or NULL. The selected one is preferred. */
static char *find_context(char *const *urls)
{
	sw_autofree char *selected = context_read_current_name();
	sw_autostrv char **names = context_list_names();

	if (leads_to_any(selected, urls))
		return take_ptr(&selected);
	for (char **name = names; name != NULL && *name != NULL; name++)
		if (leads_to_any(*name, urls))
			return sw_strdup(*name);
	return NULL;
}

/* A context has one address for each node, so the new spelling replaces `old_url`, if that is set. */
static int reuse_context(const char *name, const char *url, const char *old_url,
			 struct sw_error *err)
{
	sw_autofree char *selected = context_read_current_name();
	int rc = context_edit_ssh_address(name, url, CONTEXT_PUT_FIRST, err);

	if (rc == 0 && old_url != NULL && !sw_streq(old_url, url))
		rc = context_edit_ssh_address(name, old_url, CONTEXT_REMOVE, err);
	if (rc != 0)
		return rc;
	if (sw_streq(selected, name))
		printf("Context %s is selected.\n", name);
	else
		printf("Context %s leads to this cluster, but is not selected. To select it, run: "
		       "swarmctl context use %s\n",
		       name, name);
	return 0;
}

static bool is_name_free(const char *name)
{
	sw_autofree char *path = context_path(name);
	struct sw_error ignored;

	return context_check_new_name(name, &ignored) == 0 && sw_path_is_absent(path);
}

static int create_context(const struct ssh *s, struct sw_error *err)
{
	const struct context context = {.addresses = (char *[]){(char *)s->destination.url, NULL}};
	sw_autofree char *stem = remote_context_name(s);
	sw_autofree char *name = sw_strdup(stem);
	int rc;

	for (unsigned number = 2; !is_name_free(name); number++) {
		if (number > MAX_NAME_NUMBER)
			return sw_fail(err, SW_EEXIST,
				       "no context can be named after %s: choose a name with "
				       "\"swarmctl context create\"",
				       stem);
		free(name);
		name = sw_asprintf("%.*s-%u", MAX_NUMBERED_STEM_LEN, stem, number);
	}
	rc = context_store(name, &context, err) ?: context_use(name, err);
	if (rc == 0)
		printf("Context %s is selected.\n", name);
	return rc;
}

static int describe_manager(const struct ssh *s, struct remote_state *ret, struct sw_error *err)
{
	if (remote_describe(s, ret, err) != 0)
		return err->code;
	if (!ret->in_cluster)
		return sw_fail(err, SW_EPRECOND,
			       "it is in no cluster, or its agent does not answer: see \"swarmctl "
			       "init\" and \"swarmctl node add\"");
	if (!ret->is_manager)
		return sw_fail(err, SW_EPRECOND,
			       "it is a worker, or is locked: name one of the cluster's managers");
	return 0;
}

int cmd_context_connect(struct cli *cli, struct sw_error *err)
{
	sw_auto(ssh) struct ssh s = {0};
	sw_autostrv char **urls = NULL;
	struct remote_state state;
	int rc = ssh_init(&s, cli->args[0], cli_option_value(cli, "ssh"), err);

	if (rc != 0)
		return rc;
	if (describe_manager(&s, &state, err) != 0 || add_known_urls(&s, &urls, err) != 0)
		return sw_wrap(err, "%s", cli->args[0]);
	if ((rc = tunnel_log_in(&s, "manager", err)) != 0)
		return rc;
	const char *url = s.destination.url;
	sw_autofree char *old_url = saved_get(SAVED_NODE_URL, sw_id_format(state.node_id).text);

	/* Without a quorum, the host may have listed no nodes. */
	urls = sw_strv_add(sw_strv_add(urls, url), old_url ?: url);
	sw_autofree char *name = find_context(urls);

	/* The login is saved before a context needs it, and the old URL stays until none has it. */
	if ((rc = remote_remember(cli, &s, 0, err)) != 0)
		return rc;
	rc = name != NULL ? reuse_context(name, url, old_url, err) : create_context(&s, err);
	return rc ?: remote_remember_first_server(cli, &s, state.node_id, err);
}
