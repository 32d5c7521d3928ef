/* Names the nodes for which the leader holds all changes back (manager/leader/upgrade.h). */
#include "manager/overview/survey.h"
#include "proto/format_version.h"

void survey_unfinished_upgrade(struct survey *sv)
{
	struct store_iter it = {0};
	size_t n_nodes = 0;

	if (!format_is_below_floor(store_cluster(sv->store)) || !survey_has_cluster(sv))
		return;
	Pb__Problem *p =
		problem_new(&problem_rows[PROBLEM_UPGRADE_UNFINISHED], &(struct problem_words){0});

	problem_add_detail(p, "Containers keep running, but none is replaced, and no scheduled job "
			      "or backup starts.");
	for (const struct store_object *o;
	     (o = store_next(sv->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		uint32_t format = format_version_of_node((const Pb__Node *)o);

		if (format != 0 && format < oldest_supported_format &&
		    n_nodes++ < PROBLEM_NAMES_MAX)
			problem_add_detail(p, "%s needs release %s or later.",
					   store_object_name(PB__KIND__KIND_NODE, o),
					   format_version_text(oldest_supported_format).text);
	}
	if (n_nodes > PROBLEM_NAMES_MAX)
		problem_add_detail(p, "So do %zu more nodes.", n_nodes - PROBLEM_NAMES_MAX);
	problem_add_detail(p,
			   "Run \"swarmctl cluster upgrade\", or remove the nodes that are gone.");
	survey_add(sv, p);
}
