/* Finds the sources that --reset names, and checks that starting them over touches nothing else. */
#include "cli/project/internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/data/volume_group.h"

/* A path on a node that containers no longer write to can still be replaced by the project's. */
static bool can_reset(const struct sending *s, const struct source *source)
{
	const Pb__ProjectSource *record = source_find_record(s, source->name);

	if (source->is_written)
		return true;
	return record != NULL && record->kind != PB__PROJECT_SOURCE_KIND__SOURCE_SENT &&
	       source->type != SOURCE_MISSING;
}

static int choose(struct sending *s, const char *name, struct sw_error *err)
{
	sw_autofree char *path = sw_path_resolve(s->stack->project_dir, name);
	bool is_found = false;

	for (size_t i = 0; i < s->n_sources; i++) {
		struct source *source = &s->sources[i];

		if (sw_path_equal(source->path, path) && can_reset(s, source))
			source->is_reset = is_found = true;
	}
	if (!is_found)
		return sw_fail(err, SW_EINVAL,
			       "--reset %s: expected a relative path that one of the deployed "
			       "services mounts for writing",
			       name);
	return 0;
}

static int check_inner_sources(const struct sending *s, const struct source *source,
			       struct sw_error *err)
{
	for (size_t i = 0; i < s->n_sources; i++) {
		const struct source *inner = &s->sources[i];

		if (inner->is_written && !inner->is_reset &&
		    member_contains(source->place, inner->place))
			return sw_fail(err, SW_EPRECOND,
				       "that would reset %s too: to do so, add \"--reset %s\"",
				       inner->shown_name, inner->shown_name);
	}
	return 0;
}

static bool is_being_deployed(const struct sending *s, const char *service)
{
	for (size_t i = 0; i < s->stack->spec->n_services; i++)
		if (sw_streq(s->stack->spec->services[i]->name, service))
			return true;
	return false;
}

static bool uses_copy(const struct sending *s, const struct source *source, const Pb__Mount *m)
{
	const Pb__ProjectSource *record = source_find_record(s, source->name);

	if (m->project != NULL)
		return m->project->shared && member_contains(source->place, m->source);
	return record != NULL && record->kind == PB__PROJECT_SOURCE_KIND__SOURCE_HOST &&
	       member_contains(record->host_path, m->source);
}

/* A task that is not replaced would go on using what is put aside. */
static int check_other_services(const struct sending *s, const struct source *source,
				struct sw_error *err)
{
	for (size_t i = 0; i < s->facts->services.n_items; i++) {
		const Pb__Service *service = (const Pb__Service *)s->facts->services.items[i];
		const Pb__ContainerSpec *c = service->spec->task->container;

		if (service->one_off || service->removing ||
		    is_being_deployed(s, service->spec->name))
			continue;
		for (size_t k = 0; k < c->n_mounts; k++)
			if (uses_copy(s, source, c->mounts[k]))
				return sw_fail(err, SW_EPRECOND,
					       "service %s uses it too, and is not being deployed",
					       service->spec->name);
	}
	return 0;
}

/* The copy that is about to replace the primary's would not be reset. */
static int check_groups(const struct object_list *groups, const struct source *source,
			struct sw_error *err)
{
	for (size_t i = 0; i < groups->n_items; i++) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)groups->items[i];

		if (group_find_member(g, source->place) != NULL &&
		    g->state != PB__GROUP_STATE__GROUP_STEADY)
			return sw_fail(err, SW_EPRECOND,
				       "it is being moved or restored: try again afterward");
		for (size_t k = 0; g->sync != NULL && k < g->n_members; k++)
			if (member_contains(source->place, g->members[k]->name))
				return sw_fail(err, SW_EPRECOND,
					       "it is on a synchronous standby's disk: deploy "
					       "without \"sync\" first");
	}
	return 0;
}

static int check_here(const struct sending *s, const struct source *source, struct sw_error *err)
{
	const Pb__ProjectSource *record = source_find_record(s, source->name);

	if (source->type == SOURCE_MISSING && source->deployed != NULL &&
	    source->deployed->project->is_file)
		return sw_fail(err, SW_EPRECOND, "the file does not exist here");
	if (record != NULL && record->kind == PB__PROJECT_SOURCE_KIND__SOURCE_HOST &&
	    s->local_node_id != 0 && sw_path_equal(record->host_path, source->path))
		return sw_fail(err, SW_EPRECOND,
			       "containers use this very directory: run \"swarmctl down\", and "
			       "rename it yourself");
	return 0;
}

int sources_choose_resets(struct sending *s, struct sw_error *err)
{
	uint64_t id;
	int rc = 0;

	if (s->terms.resets == NULL)
		return 0;
	for (char *const *name = s->terms.resets; rc == 0 && *name != NULL; name++)
		rc = choose(s, *name, err);
	if (rc != 0)
		return rc;
	id = (uint64_t)sw_wall_ms(); /* the nodes name the kept data after it */
	for (size_t i = 0; i < s->n_sources; i++) {
		const struct source *source = &s->sources[i];

		if (!source->is_reset)
			continue;
		if (check_here(s, source, err) != 0 || check_inner_sources(s, source, err) != 0 ||
		    check_other_services(s, source, err) != 0 ||
		    check_groups(&s->facts->groups, source, err) != 0)
			return sw_wrap(err, "can't reset %s", source->shown_name);
		/* Whichever task comes first performs the reset, so that none mounts the old copy. */
		for (size_t k = 0; source->is_written && k < s->n_sources; k++)
			if (member_contains(source->place, s->sources[k].place))
				s->sources[k].reset_id = id;
	}
	return 0;
}
