/* Answers the part of a Volumes call that asks for databases in containers' own files. */
#include "agent/call/call.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/access.h"
#include "proto/msg.h"
#include "runtime/container/loose_database.h"

enum { SEARCH_MS = 2000 }; /* for all questions together; a deploy waits for this */

struct rt_files **loose_data_begin(const struct call_env *env, const Pb__VolumesRequest *request,
				   Pb__NodeUsage *reply)
{
	struct rt_files **files = NULL;

	if (request->n_loose > 0)
		files = sw_new_n(struct rt_files *, ACCESS_QUESTIONS_MAX);
	for (size_t i = 0; i < request->n_loose && i < ACCESS_QUESTIONS_MAX; i++) {
		Pb__LooseData *answer = msg_new(&pb__loose_data__descriptor);
		struct sw_error ignored;

		answer->task_id = request->loose[i]->task_id;
		msg_add(&reply->loose, &reply->n_loose, answer);
		const struct rt_container *c =
			tasks_get_container_with_files(env->tasks, answer->task_id, &ignored);

		files[i] = c != NULL ? rt_files_new(c, /* spec */ NULL) : NULL;
	}
	return files;
}

void loose_data_search(struct rt_files *const *files, Pb__NodeUsage *reply)
{
	for (size_t i = 0; i < reply->n_loose; i++) {
		uint64_t deadline_ms = sw_mono_ms() + SEARCH_MS / reply->n_loose;
		sw_autostrv char **paths =
			files[i] != NULL ? rt_files_find_databases(files[i], 1, deadline_ms) : NULL;
		const char *path = paths != NULL ? paths[0] : NULL;

		if (path != NULL)
			msg_set_str(&reply->loose[i]->path,
				    access_example_is_plain(path) ? path : ACCESS_UNNAMED_EXAMPLE);
	}
}

void loose_data_end(struct rt_files **owned_files, const Pb__NodeUsage *reply)
{
	for (size_t i = 0; i < reply->n_loose; i++)
		if (owned_files[i] != NULL)
			rt_files_free(owned_files[i]);
	free(owned_files);
}
