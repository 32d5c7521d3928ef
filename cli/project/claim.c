/* Checks that a stack which is named after a directory is that directory's project. */
#include "cli/project/internal.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "base/text.h"
#include "cli/project/identity.h"
#include "proto/msg.h"

#include <sys/stat.h>

enum { SETTINGS_MAX_BYTES = 1 << 20 };

static Pb__ProjectIdentity *describe_here(const struct compose_result *stack)
{
	Pb__ProjectIdentity *here = msg_clone_of(Pb__ProjectIdentity, stack->outline);
	struct stat st = {0};

	(void)stat(stack->project_dir, &st);
	here->uid = st.st_uid;
	here->gid = st.st_gid;
	msg_add(&here->checkouts, &here->n_checkouts,
		identity_describe_checkout(stack->project_dir));
	return here;
}

/* Returns the file's text without what depends on the editor that saved it, or NULL. */
static char *read_settings(const char *dir, const char *name)
{
	sw_autofree char *path = sw_path_resolve(dir, name);
	char *text = NULL;
	size_t len = 0, n_kept = 0;

	if (sw_text_read_file(path, SETTINGS_MAX_BYTES, &text, &len, &(struct sw_error){0}) != 0)
		return NULL;
	for (size_t i = 0; i < len; i++)
		if (text[i] != '\r')
			text[n_kept++] = text[i];
	while (n_kept > 0 && text[n_kept - 1] == '\n')
		n_kept--;
	text[n_kept] = 0;
	return text;
}

/* Returns the text of the first of the files that the directory has, or NULL. */
static char *read_first(const char *dir, const char *const *names)
{
	char *text = NULL;

	for (; text == NULL && *names != NULL; names++)
		text = read_settings(dir, *names);
	return text;
}

/* A file that is only missing here was forgotten, which a deploy's risks say better. */
static bool has_own_file(const char *dir, const char *other_dir, const char *const *names)
{
	sw_autofree char *own = read_first(dir, names), *other = read_first(other_dir, names);

	return own != NULL && !sw_streq(own, other ?: "");
}

static bool still_has_project(const char *dir)
{
	sw_autofree char *file = read_first(dir, compose_default_names);
	sw_autofree char *env_path = sw_path_resolve(dir, ".env");

	return file != NULL || sw_path_exists(env_path);
}

/* Two checkouts of one repository may be at different commits, so their Compose files say nothing. */
static bool has_own_settings(const char *dir, const char *other_dir, bool is_same_repository)
{
	static const char *const env_names[] = {".env", NULL};

	return has_own_file(dir, other_dir, env_names) ||
	       has_own_file(dir, other_dir, compose_override_names) ||
	       (!is_same_repository && has_own_file(dir, other_dir, compose_default_names));
}

/*
 * Two sites that were made from one template have the same services, and perhaps the same origin. What
 * tells them apart is that their directories exist side by side, with different settings.
 */
static enum identity_verdict compare_with_neighbors(const struct compose_result *stack,
						    const Pb__ProjectIdentity *known,
						    const Pb__ProjectIdentity *here)
{
	enum identity_verdict verdict = identity_compare(known, here);
	const Pb__ProjectCheckout *own = here->checkouts[0];
	bool has_neighbor = false;

	/* A preview is meant to have other files, and changes nothing of the project itself. */
	if (stack->is_preview || identity_has_directory_of(known, here))
		return verdict;
	for (size_t i = 0; i < known->n_checkouts; i++) {
		const Pb__ProjectCheckout *c = known->checkouts[i];

		if (!sw_streq(c->host, own->host) || !still_has_project(c->directory))
			continue;
		if (!has_own_settings(own->directory, c->directory, verdict == IDENTITY_SAME))
			return verdict;
		has_neighbor = true;
	}
	return has_neighbor ? IDENTITY_OTHER : verdict;
}

/*
 * For a stack whose identity is not on record, the sources tell where it was first deployed from,
 * and its services what it is. Sets *ret to NULL if they tell nothing, or point here.
 */
static void infer_identity(const struct sending *s, Pb__ProjectIdentity **ret)
{
	const Pb__Project *project = s->cluster->project;
	sw_autofree char *directory = NULL, *prefix = sw_asprintf("%s_", s->stack->name);

	for (size_t i = 0; directory == NULL && i < project->n_sources; i++) {
		sw_autofree char *path = sw_path_clean(project->sources[i]->host_path),
				 *suffix = sw_asprintf("/%s", project->sources[i]->name);

		if (sw_ends_with(path, suffix))
			directory = sw_strndup(path, strlen(path) - strlen(suffix));
	}
	if (directory == NULL || sw_path_equal(directory, s->stack->project_dir))
		return;
	if (s->facts->services.n_items == 0)
		return;
	*ret = msg_new(&pb__project_identity__descriptor);
	msg_add(&(*ret)->checkouts, &(*ret)->n_checkouts,
		msg_new(&pb__project_checkout__descriptor));
	msg_set_str(&(*ret)->checkouts[0]->directory, directory);
	for (size_t i = 0; i < s->facts->services.n_items; i++) {
		const Pb__Service *service = (const Pb__Service *)s->facts->services.items[i];
		const char *key = sw_skip_prefix(service->spec->name, prefix);

		if (key != NULL && !service->one_off)
			msg_add(&(*ret)->services, &(*ret)->n_services,
				compose_outline_service(s->stack->name, key,
							service->spec->task->container->image));
	}
}

static bool has_data(const struct sending *s, const Pb__Project *project)
{
	for (size_t i = 0; i < s->facts->copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)s->facts->copies.items[i];

		if (!copy->unchanged && project_owns_copy(project, copy))
			return true;
	}
	return false;
}

static char *describe_checkout(const Pb__ProjectIdentity *known)
{
	const Pb__ProjectCheckout *c = known->n_checkouts > 0 ? known->checkouts[0] : NULL;

	if (c == NULL)
		return sw_strdup("another directory");
	return sw_asprintf("%s%s%s", c->host, *c->host != 0 ? ":" : "", c->directory);
}

/* Sets *ret_is_free if nothing is left of the other project, so that its name can be used again. */
static int refuse_other_project(struct sending *s, const Pb__ProjectIdentity *known,
				bool *ret_is_free, struct sw_error *err)
{
	const char *name = s->stack->name;
	sw_autofree char *checkout = describe_checkout(known);

	SW_ASSERT(facts_have(s->facts, FACT_STACK | FACT_COPIES));
	*ret_is_free = facts_stack_id(s->facts) == 0 && !has_data(s, s->cluster->project) &&
		       s->cluster->project->n_sources == 0;
	if (*ret_is_free)
		return 0;
	/* Only Compose's commands have -p, and this advice is for all that read the project. */
	return sw_fail(
		err, SW_EPRECOND,
		"%s %.60s belongs to another project, deployed from %.150s. Give this one its own "
		"name, with \"name:\" in its file. If it is the same project, write "
		"\"name: %.60s\" there, or put COMPOSE_PROJECT_NAME=%.60s before the command",
		facts_stack_id(s->facts) != 0 ? "stack" : "the data of the removed stack", name,
		checkout, name, name);
}

static bool may_have_former_name(const struct compose_result *stack, const struct facts *facts)
{
	return stack->spec != NULL && !stack->is_preview && facts_have(facts, FACT_STACK) &&
	       facts->stack == NULL;
}

/* Whether claim_stack may find that the name belongs to another project. */
static bool may_be_another(const struct compose_result *stack, const Pb__Project *project)
{
	if (!stack->is_named_after_directory)
		return false;
	if (project->identity == NULL)
		return project->n_sources > 0;
	sw_automsg Pb__ProjectIdentity *here = describe_here(stack);

	return compare_with_neighbors(stack, project->identity, here) == IDENTITY_OTHER;
}

unsigned claim_needs(const struct compose_result *stack, const struct facts *facts)
{
	const Pb__ProjectGetReply *cluster = facts->project;
	unsigned needs = 0;

	if (cluster->project == NULL || stack->outline == NULL)
		return 0;
	if (may_be_another(stack, cluster->project))
		needs |= FACT_SERVICES | FACT_COPIES;
	if (may_have_former_name(stack, facts)) {
		sw_automsg Pb__ProjectIdentity *here = describe_here(stack);

		needs |= former_name_needs(facts, here);
	}
	return needs;
}

int claim_stack(struct sending *s, struct sw_error *err)
{
	const Pb__Project *project = s->cluster->project;
	const Pb__ProjectIdentity *known;
	sw_automsg Pb__ProjectIdentity *inferred = NULL;
	enum identity_verdict verdict = IDENTITY_SAME;
	bool is_guess = s->stack->is_named_after_directory, is_free = false;
	int rc = 0;

	if (project == NULL || s->stack->outline == NULL)
		return 0;
	s->here = describe_here(s->stack);
	msg_set_str(&s->here->checkouts[0]->config_files, s->stack->config_files ?: "");
	if (is_guess && project->identity == NULL)
		infer_identity(s, &inferred);
	known = project->identity ?: inferred;
	if (is_guess && known != NULL)
		verdict = compare_with_neighbors(s->stack, known, s->here);
	if (verdict == IDENTITY_OTHER)
		rc = refuse_other_project(s, known, &is_free, err);
	if (verdict == IDENTITY_SIMILAR) {
		sw_autofree char *checkout = describe_checkout(known);

		/* That is what a new checkout usually is, so this is no warning. */
		fprintf(s->out->err,
			"This is taken for a copy of the project %s in %s, whose stack and data it "
			"shares. Another project needs its own name (-p).\n",
			s->stack->name, checkout);
	}
	if (rc != 0)
		return rc;
	s->identity = identity_merge(is_free ? NULL : project->identity, s->here);
	if (may_have_former_name(s->stack, s->facts) &&
	    facts_have(s->facts, former_name_needs(s->facts, s->here)))
		former_name_find(s);
	return 0;
}
