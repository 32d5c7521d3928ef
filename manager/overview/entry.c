#include "manager/overview/entry.h"

#include "base/mem.h"
#include "proto/backup/cluster_pause.h"
#include "proto/msg.h"
#include "proto/route/entry.h"

static void add_problem(struct survey *sv, enum problem_id id, const char *detail)
{
	Pb__Problem *problem = problem_new(&problem_rows[id], &(struct problem_words){0});

	problem_add_sentence(problem, detail);
	survey_add(sv, problem);
}

void survey_entry_hook(struct survey *sv)
{
	const struct store *store = sv->store;
	const Pb__EntrySettings *settings = entry_settings(store_cluster(store));
	const Pb__EntryState *state = entry_state(store_cluster(store));
	sw_autofree char *missing = NULL;

	if (!survey_has_cluster(sv) || *settings->hook == 0 ||
	    cluster_is_paused(store_cluster(store)))
		return;
	if (store_find_by_name(store, PB__KIND__KIND_SERVICE, settings->hook) == NULL)
		missing = sw_asprintf("deploy service %s again, or do without it", settings->hook);
	if (settings->paused)
		add_problem(
			sv, PROBLEM_ENTRY_PAUSED,
			"a restore from a backup pauses it too. Resume it only if this cluster is "
			"to get the visitors");
	else if (missing != NULL)
		add_problem(sv, PROBLEM_ENTRY_MISSING, missing);
	else if (state->lacks_candidate)
		add_problem(
			sv, PROBLEM_ENTRY_NO_NODE,
			"the entry hook needs an active node that can run tasks, answers for the "
			"routes, meets its constraints, and lacks the label " ENTRY_LABEL "=off");
	else if (*state->error != 0)
		add_problem(sv, PROBLEM_ENTRY_FAILING, state->error);
}

void reply_builder_name_entry_node(struct reply_builder *b)
{
	const Pb__Cluster *c = store_cluster(b->overview->store);
	const struct store_object *n =
		store_get(b->overview->store, PB__KIND__KIND_NODE, entry_state(c)->confirmed_node);
	sw_autofree char *before = NULL;

	if (n == NULL || !entry_hook_is_on(c))
		return;
	before = b->reply->summary;
	b->reply->summary = sw_asprintf("%s The entry node is %s.", before,
					store_object_name(PB__KIND__KIND_NODE, n));
}
