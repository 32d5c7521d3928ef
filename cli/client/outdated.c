#include "cli/client/outdated.h"

#include <ctype.h>

/* How the refusal begins in every release (proto/rpc/server.c). */
#define REFUSAL "this node runs release "

enum { MAX_NAMES = 5, MAX_TEXT_BYTES = 512 };

/* A name is the node's own claim. */
static void add_name(struct sw_buf *text, const char *name)
{
	for (; *name != 0; name++)
		sw_buf_add_char(text, isgraph((unsigned char)*name) ? *name : '?');
}

void outdated_name_nodes(struct cli *cli, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(MAX_TEXT_BYTES);
	sw_auto(object_list) struct object_list nodes = {0};
	const char *refusal = strstr(err->msg, REFUSAL);
	struct sw_error ignored;
	size_t n_found = 0;

	if (refusal == NULL || cli->client == NULL ||
	    cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, &ignored) != 0)
		return;
	const char *rest = refusal + strlen(REFUSAL);
	sw_autofree char *version = sw_strndup(rest, strcspn(rest, ","));

	for (size_t i = 0; i < nodes.n_items; i++) {
		const Pb__NodeDescription *d = ((const Pb__Node *)nodes.items[i])->description;

		if (d == NULL || !sw_streq(d->version, version) || ++n_found > MAX_NAMES)
			continue;
		sw_buf_add_str(&names, n_found > 1 ? ", " : "");
		add_name(&names, d->hostname);
	}
	if (n_found == 0)
		return;
	if (n_found > MAX_NAMES)
		sw_buf_addf(&names, " and %zu more", n_found - MAX_NAMES);
	size_t len = strlen(err->msg);

	snprintf(err->msg + len, sizeof err->msg - len,
		 ". That release runs on %s: see \"swarmctl cluster upgrade\"", sw_buf_str(&names));
}
