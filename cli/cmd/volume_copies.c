/* Compares the data that several nodes have under one name, for `explain`. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/output/human.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <stdio.h>

struct copy {
	const char *node;
	const Pb__VolumeUsage *usage;
};

static int compare_newest_first(const void *pa, const void *pb)
{
	const struct copy *a = pa, *b = pb;

	if (a->usage->written_ms != b->usage->written_ms)
		return a->usage->written_ms > b->usage->written_ms ? -1 : 1;
	return strcmp(a->node, b->node);
}

static void print_copies(const Pb__UsageReply *r, const char *name)
{
	sw_autofree struct copy *copies = sw_new_n(struct copy, r->n_nodes);
	sw_autofree char *shown = member_display_name(name), *adopt = tie_command("adopt", name),
			 *forget = tie_command("forget", name);
	size_t n = 0;

	for (size_t i = 0; i < r->n_nodes; i++) {
		const Pb__VolumeUsage *u = volume_find_usage(r->nodes[i], name);

		if (u != NULL && u->written_ms != 0)
			copies[n++] = (struct copy){r->nodes[i]->node, u};
	}
	if (n == 0)
		return;
	qsort(copies, n, sizeof *copies, compare_newest_first);
	printf("copies of %s:\n", shown);
	for (const struct copy *c = copies; c < copies + n; c++) {
		char size[32];

		printf("  %s: %s%s, last written %s ago; to use it: %s %s\n", c->node,
		       c->usage->is_partly_measured ? "at least " : "",
		       human_size(c->usage->n_bytes, size),
		       age_text(sw_wall_ms() - c->usage->written_ms).text, adopt, c->node);
	}
	printf("  to ignore those that no task uses: %s\n", forget);
}

int volume_compare_copies(struct cli *cli, char **names, size_t n, struct sw_error *err)
{
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;
	int rc;

	request.measure = names;
	request.n_measure = n;
	rc = cli_call_rpc(cli, METHOD_Volumes, &request.base, &r, err);
	for (size_t i = 0; rc == 0 && i < n; i++)
		print_copies(r, names[i]);
	return rc;
}
