/* Makes one notice for each project whose images have newer ones, from what image_check.h has found. */
#include "base/buf.h"
#include "base/mem.h"
#include "base/units.h"
#include "manager/overview/image_check.h"
#include "manager/overview/internal.h"
#include "proto/compose_rules.h"
#include "proto/deploy/rules.h"
#include "proto/image_name.h"
#include "proto/msg.h"

enum { COMMAND_MAX_BYTES = 8192, KEYS_MAX = 20 };

struct notice {
	Pb__Problem *problem;
	const Pb__Stack *stack; /* NULL for a service that is in none */
	bool is_deployed_by_up;
	char **keys; /* of the first KEYS_MAX services, as in their files */
	size_t n_services;
};

static bool is_found_without_option(const char *file)
{
	static char *const defaults[] = {"compose.yaml", "compose.yml", "docker-compose.yaml",
					 "docker-compose.yml", NULL};

	return sw_strv_has(defaults, file);
}

/* The plan is only of use if it is made from the files that were deployed. */
static void add_file_options(struct sw_buf *command, const char *option, const Pb__Stack *stack)
{
	for (size_t i = 0; i < stack->n_files; i++) {
		sw_autofree char *file = quote_shell_word(stack->files[i]);

		sw_buf_addf(command, " %s %s", option, file);
	}
}

static char *make_plan_command(const struct notice *n)
{
	const Pb__Stack *stack = n->stack;
	struct sw_buf command = SW_BUF_INIT(COMMAND_MAX_BYTES);
	bool has_default_file = stack->n_files == 1 && is_found_without_option(stack->files[0]);

	if (n->is_deployed_by_up) {
		sw_buf_addf(&command, "swarmctl up -p %s", stack->name);
		if (!has_default_file)
			add_file_options(&command, "-f", stack);
		sw_buf_add_str(&command, " --pull always --dry-run");
		/* A service that is named is deployed whatever its profile. */
		for (char **key = n->keys; key != NULL && *key != NULL; key++)
			sw_buf_addf(&command, " %s", *key);
	} else {
		sw_buf_add_str(&command, "swarmctl stack plan --resolve-image always");
		add_file_options(&command, "-c", stack);
		sw_buf_addf(&command, "%s %s", stack->n_files == 0 ? " -c FILE" : "", stack->name);
	}
	return sw_buf_take(&command);
}

/* A service without a file has no plan. Its update is a choice, since it may migrate data. */
static void offer_update(Pb__Problem *p, const Pb__Service *s, const char *tag)
{
	sw_autofree char *quoted = quote_shell_word(tag);

	problem_set_next_step(p, sw_strdup(""));
	problem_add_choice(
		p, "To run the newer image",
		sw_asprintf("swarmctl service update --image %s %s", quoted, s->spec->name));
}

/* A hook has no key of its own, and is deployed with its service. */
static void add_key(struct notice *n, const Pb__Service *s)
{
	const char *hooked = msg_kv_get(s->spec->labels, s->spec->n_labels, PRE_START_LABEL);
	sw_autofree char *prefix = sw_asprintf("%s_", n->stack->name);
	const char *key = sw_skip_prefix(hooked ?: s->spec->name, prefix);

	if (key != NULL && !sw_strv_has(n->keys, key) && sw_strv_len(n->keys) < KEYS_MAX)
		n->keys = sw_strv_add(n->keys, key);
}

static void add_service(struct sw_strmap *notices, const struct store *store, const Pb__Service *s,
			const Pb__NewerImage *finding)
{
	const Pb__Stack *stack = store_stack(store, s->stack_id);
	const char *owner = stack != NULL ? stack->name : s->spec->name;
	/* A stack and a service outside it may have the same name. */
	sw_autofree char *key = sw_asprintf("%s %s", owner, stack != NULL ? "stack" : "service");
	sw_autofree char *tag = image_display_name(finding->deployed);
	struct notice *n = sw_strmap_get(notices, key);

	if (n == NULL) {
		n = sw_new(struct notice);
		n->problem = problem_new(&problem_rows[PROBLEM_NEWER_IMAGE],
					 &(struct problem_words){.project = owner});
		n->problem->since_ms = finding->created_ms;
		n->stack = stack;
		n->is_deployed_by_up = rules_of_service(s->spec)->is_deployed_by_up;
		if (stack == NULL)
			offer_update(n->problem, s, tag);
		sw_strmap_set(notices, key, n);
	}
	if (finding->created_ms < n->problem->since_ms)
		n->problem->since_ms = finding->created_ms;
	if (stack != NULL)
		add_key(n, s);
	if (n->n_services++ < PROBLEM_NAMES_MAX)
		problem_add_detail(n->problem, "%s runs an earlier %s than its registry has.",
				   s->spec->name, tag);
}

static void finish_notice(const struct notice *n)
{
	if (n->n_services > PROBLEM_NAMES_MAX)
		problem_add_detail(n->problem, "So do %zu more of its services.",
				   n->n_services - PROBLEM_NAMES_MAX);
	if (n->stack == NULL)
		return;
	problem_set_next_step(n->problem, make_plan_command(n));
	/* The cluster does not know where a deploy got its variables from. */
	problem_add_detail(
		n->problem,
		"The next step only shows a plan. Run it in the project's folder, with the "
		"variables and any %s that you deploy with.",
		n->is_deployed_by_up ? "--env-file" : "--env-file or --profile");
}

/* An explanation looks only at its subject's services, however many the cluster has. */
static const Pb__Service *next_service(const struct survey *sv, struct store_iter *all,
				       struct ordered_map_iter *own)
{
	if (sv->only != NULL)
		return ordered_map_next(own);
	return (const Pb__Service *)store_next(sv->store, PB__KIND__KIND_SERVICE, all);
}

void survey_newer_images(struct survey *sv)
{
	const Pb__Cluster *cluster = store_cluster(sv->store);
	struct ordered_map_iter own = ordered_map_begin(&sv->services);
	struct sw_strmap notices = {0};
	struct store_iter all = {0};

	if (store_count(sv->store, PB__KIND__KIND_NEWER_IMAGE) == 0)
		return;
	if (cluster->image_check != NULL && cluster->image_check->is_off)
		return;
	for (const Pb__Service *s; (s = next_service(sv, &all, &own)) != NULL;) {
		const Pb__NewerImage *finding = image_check_find(sv->store, s);

		if (finding != NULL)
			add_service(&notices, sv->store, s, finding);
	}
	for (size_t i = 0; i < notices.n_entries; i++) {
		const struct notice *n = notices.entries[i].value;

		finish_notice(n);
		survey_add(sv, n->problem);
		sw_strv_free(n->keys);
	}
	sw_strmap_fini(&notices, free);
}
