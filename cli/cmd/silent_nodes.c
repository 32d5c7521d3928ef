#include "cli/cmd/silent_nodes.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"

void silent_nodes_fini(struct silent_nodes *s)
{
	object_list_fini(&s->copies);
}

int silent_nodes_read(struct cli *cli, const Pb__UsageReply *listing, struct silent_nodes *ret,
		      struct sw_error *err)
{
	*ret = (struct silent_nodes){.listing = listing};
	for (size_t i = 0; ret->first == NULL && i < listing->n_nodes; i++)
		if (*listing->nodes[i]->error != 0)
			ret->first = listing->nodes[i];
	if (ret->first == NULL)
		return 0;
	return cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &ret->copies, err);
}

const Pb__NodeUsage *silent_nodes_find(const struct silent_nodes *s, const Pb__VolumeCopy *copy)
{
	for (size_t i = 0; i < s->listing->n_nodes; i++) {
		const Pb__NodeUsage *n = s->listing->nodes[i];

		if (n->node_id == copy->node_id && *n->error != 0)
			return n;
	}
	return NULL;
}

int silent_nodes_check(const struct silent_nodes *s, const char *volume, struct sw_error *err)
{
	for (size_t i = 0; i < s->copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)s->copies.items[i];
		const Pb__NodeUsage *n =
			sw_streq(copy->name, volume) ? silent_nodes_find(s, copy) : NULL;

		if (n == NULL)
			continue;
		sw_autofree char *shown = member_display_name(volume);
		sw_autofree char *command = tie_command("forget", volume);

		return sw_fail(err, SW_EPRECOND,
			       "volume %s was not removed, because node %s has its data, and %s. "
			       "Try again when the node is back, or give that data up first: %s",
			       shown, n->node, n->error, command);
	}
	return 0;
}

bool silent_nodes_may_have(const struct silent_nodes *s, const char *volume)
{
	for (size_t i = 0; i < s->copies.n_items; i++)
		if (sw_streq(((const Pb__VolumeCopy *)s->copies.items[i])->name, volume))
			return false;
	return s->first != NULL;
}
