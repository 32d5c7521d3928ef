#include "cli/deploy/risk_terms.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/image/env_copies.h"
#include "cli/project/project.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* ---- pairs ---- */

int risk_terms_check_pairs(char *const *pairs, struct sw_error *err)
{
	for (; pairs != NULL && *pairs != NULL; pairs++) {
		const char *equals = strchr(*pairs, '=');
		bool lacks_new = equals != NULL && equals[1] == 0;

		if (**pairs == 0 || equals == *pairs || lacks_new)
			return sw_fail(err, SW_EINVAL,
				       "--carry %s: expected OLD or OLD=NEW, such as db=database",
				       *pairs);
	}
	return 0;
}

struct naming {
	const struct compose_result *project; /* may be NULL */
	const struct facts *facts;
};

static bool is_mounted(const struct naming *n, const char *name)
{
	for (size_t i = 0; n->project != NULL && i < n->project->spec->n_services; i++) {
		const Pb__ContainerSpec *c = n->project->spec->services[i]->task->container;

		for (size_t k = 0; k < c->n_mounts; k++)
			if (sw_streq(c->mounts[k]->source, name))
				return true;
	}
	return false;
}

/* `user` is how the name of the task that last used it must begin. */
static bool is_recorded(const struct naming *n, const char *name, const char *user)
{
	for (size_t i = 0; i < n->facts->copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)n->facts->copies.items[i];

		if (sw_streq(copy->name, name) && sw_skip_prefix(copy->last_user, user) != NULL)
			return true;
	}
	return false;
}

/* A name that this stack has used as it stands is meant so, since messages print such names. */
static char *name_volume(const struct naming *n, const char *text)
{
	sw_autofree char *prefix = sw_asprintf("%s_", n->facts->stack_name);
	sw_autofree char *prefixed = sw_asprintf("%s%s", prefix, text);
	const char *declared =
		n->project != NULL ? compose_find_value(n->project->volume_names, text) : NULL;

	if (is_recorded(n, text, prefix))
		return sw_strdup(text);
	if (declared != NULL)
		return sw_strdup(declared);
	return is_recorded(n, prefixed, "") ? take_ptr(&prefixed) : sw_strdup(text);
}

/* A relative path is the stack's directory, unless it stands for a path on a node. */
static char *name_path(const struct naming *n, const char *text)
{
	const Pb__Project *record = n->facts->project != NULL ? n->facts->project->project : NULL;
	sw_autofree char *name = sw_path_clean(text);
	sw_autofree char *place = project_source_path(n->facts->stack_name, name);

	if (is_mounted(n, place))
		return take_ptr(&place);
	for (size_t i = 0; record != NULL && i < record->n_sources; i++)
		if (record->sources[i]->kind == PB__PROJECT_SOURCE_KIND__SOURCE_HOST &&
		    sw_streq(record->sources[i]->name, name))
			return sw_strdup(record->sources[i]->host_path);
	if (n->project == NULL || is_recorded(n, place, ""))
		return take_ptr(&place);
	sw_autofree char *here = sw_path_resolve(n->project->project_dir, name);

	return is_mounted(n, here) || is_recorded(n, here, "") ? take_ptr(&here) : take_ptr(&place);
}

static char *name_data(const struct naming *n, const char *text)
{
	if (*text == '.')
		return name_path(n, text);
	if (*text == '/' || strchr(text, ':') != NULL)
		return member_parse_name(text);
	return strchr(text, '/') != NULL ? name_path(n, text) : name_volume(n, text);
}

void risk_terms_add_pairs(Pb__RiskTerms *terms, char *const *pairs,
			  const struct compose_result *project, const struct facts *facts)
{
	const struct naming naming = {project, facts};

	for (; pairs != NULL && *pairs != NULL; pairs++) {
		const char *equals = strchr(*pairs, '=');
		sw_autofree char *old = sw_strndup(*pairs, strcspn(*pairs, "="));
		Pb__CarryPair *pair = msg_new(&pb__carry_pair__descriptor);

		pair->from = name_data(&naming, old);
		if (equals != NULL)
			pair->to = name_data(&naming, equals + 1);
		msg_add(&terms->carries, &terms->n_carries, pair);
	}
}

void risk_terms_add_agreed(Pb__RiskTerms *terms, const Pb__RiskTerms *earlier)
{
	size_t capacity = terms->n_accepted;

	sw_grow(terms->accepted, capacity, terms->n_accepted + earlier->n_accepted);
	for (size_t i = 0; i < earlier->n_accepted; i++)
		terms->accepted[terms->n_accepted++] = earlier->accepted[i];
	for (size_t i = 0; i < earlier->n_carries; i++)
		msg_add(&terms->carries, &terms->n_carries, msg_clone(&earlier->carries[i]->base));
}

/* ---- files ---- */

/* A shell gives a pipe such a path, with a number that may differ from run to run. */
static bool is_nameless(const char *path)
{
	return *path != '/' || sw_path_is_within(path, "/dev/fd") ||
	       sw_path_is_within(path, "/proc") || sw_streq(path, "/dev/stdin");
}

/* A file beside the project moves along with it, and one such as /etc/shop.yaml does not. */
static bool is_near(const char *project_dir, const char *path)
{
	sw_autofree char *top = sw_strndup(project_dir, 1 + strcspn(project_dir + 1, "/"));

	return sw_path_is_within(path, top);
}

void risk_terms_add_files(Pb__RiskTerms *terms, const struct compose_result *project)
{
	if (project->config_files == NULL || sw_is_empty(project->project_dir))
		return;
	sw_autostrv char **paths = sw_strv_split(project->config_files, ',');

	for (char **path = paths; *path != NULL; path++) {
		if (is_nameless(*path))
			continue;
		msg_add(&terms->files, &terms->n_files,
			is_near(project->project_dir, *path)
				? project_source_name(project->project_dir, *path)
				: sw_path_clean(*path));
	}
}

static bool has_file(char *const *files, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(files[i], name))
			return true;
	return false;
}

static bool is_outside_project(const char *name)
{
	return *name == '/' || sw_skip_prefix(name, "../") != NULL;
}

/* A script may generate a file under another name each time, and leave the earlier ones lying. */
static bool has_new_outside_file(const Pb__RiskTerms *terms, const Pb__Stack *stack)
{
	for (size_t i = 0; i < terms->n_files; i++)
		if (is_outside_project(terms->files[i]) &&
		    !has_file(stack->files, stack->n_files, terms->files[i]))
			return true;
	return false;
}

static bool was_deployed_from_here(const struct facts *facts, const char *path)
{
	const Pb__Project *record = facts->project != NULL ? facts->project->project : NULL;
	const Pb__ProjectIdentity *known = record != NULL ? record->identity : NULL;

	for (size_t i = 0; known != NULL && i < known->n_checkouts; i++) {
		sw_autostrv char **paths = sw_strv_split(known->checkouts[i]->config_files, ',');

		if (sw_strv_has(paths, path))
			return true;
	}
	return false;
}

void risk_terms_add_present_files(Pb__RiskTerms *terms, const struct compose_result *project,
				  const struct facts *facts)
{
	const Pb__Project *record = facts->project != NULL ? facts->project->project : NULL;
	const Pb__Stack *stack = facts->stack;
	Pb__Stack removed = PB__STACK__INIT; /* borrows */

	if (stack == NULL && record != NULL && record->last_deploy != NULL) {
		removed.files = record->last_deploy->files;
		removed.n_files = record->last_deploy->n_files;
		stack = &removed;
	}
	for (size_t i = 0; stack != NULL && terms->n_files > 0 && i < stack->n_files; i++) {
		const char *name = stack->files[i];

		if (has_file(terms->files, terms->n_files, name) ||
		    (is_outside_project(name) && has_new_outside_file(terms, stack)))
			continue;
		sw_autofree char *path = sw_path_resolve(project->project_dir, name);
		/* Nobody forgets a file that is loaded by default. CI names its files to do without it. */
		bool is_somebody_elses = sw_strv_has((char *const *)compose_override_names, name) &&
					 !was_deployed_from_here(facts, path);

		if (!is_somebody_elses && sw_path_exists(path))
			msg_add_str(&terms->present_files, &terms->n_present_files, name);
	}
}

/* ---- services ---- */

void risk_terms_add_variables(Pb__RiskTerms *terms, const struct compose_result *project)
{
	if (project->variable_uses != NULL)
		terms->variables = msg_clone_of(Pb__VariableUse, project->variable_uses);
	for (size_t i = 0; i < project->n_builds; i++) {
		Pb__EnvCopy *copy = env_copy_find(project, &project->builds[i]);

		if (copy == NULL)
			continue;
		terms->variables = terms->variables ?: msg_new(&pb__variable_use__descriptor);
		msg_add(&terms->variables->copies, &terms->variables->n_copies, copy);
	}
}

void risk_terms_add_image_lines(Pb__RiskTerms *terms, const struct compose_result *project)
{
	for (size_t i = 0; i < project->n_image_lines; i++)
		msg_add(&terms->image_lines, &terms->n_image_lines,
			msg_clone(&project->image_lines[i]->base));
}

/* The rest of the spec says nothing about data, and may refer to objects that don't exist yet. */
Pb__ServiceSpec *risk_terms_outline_one_off(const Pb__ServiceSpec *spec, bool has_other_command)
{
	const Pb__ContainerSpec *whole = spec->task->container;
	Pb__ServiceSpec outline = PB__SERVICE_SPEC__INIT; /* borrows, like the next two */
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;

	container.image = whole->image;
	container.mounts = whole->mounts;
	container.n_mounts = whole->n_mounts;
	task.container = &container;
	outline.name = spec->name;
	outline.labels = spec->labels;
	outline.n_labels = spec->n_labels;
	outline.replicas = 1;
	outline.task = &task;
	/* A job is no second writer. */
	if (has_other_command)
		outline.mode = PB__SERVICE_MODE__REPLICATED_JOB;
	else
		outline.update = spec->update;
	return msg_clone_of(Pb__ServiceSpec, &outline);
}
