#include "cli/deploy/request.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/deploy/internal.h"
#include "proto/deploy/fit.h"
#include "proto/deploy/legacy.h"
#include "proto/deploy/merge.h"
#include "proto/deploy/optional_settings.h"
#include "proto/deploy/port_scope.h"
#include "proto/format_features.h"
#include "proto/msg.h"

void deploy_request_fini(struct deploy_request *r)
{
	msg_cleanup(&r->intent);
	msg_cleanup(&r->merged);
}

/* ---- the message ---- */

static bool names_services(const struct deploy_intent *intent)
{
	return intent->files.services != NULL && *intent->files.services != NULL;
}

static void add_hashes(const struct compose_result *project, char **pairs, Pb__KeyValue ***list,
		       size_t *n)
{
	for (char **pair = pairs; pair != NULL && *pair != NULL; pair++) {
		Pb__KeyValue *hash = msg_new(&pb__key_value__descriptor);
		int key_len = (int)strcspn(*pair, "=");

		hash->key = sw_asprintf("%s_%.*s", project->name, key_len, *pair);
		msg_set_str(&hash->value, *pair + key_len + 1);
		msg_add(list, n, hash);
	}
}

static void add_config_hashes(const struct compose_result *project, Pb__DeployIntent *intent)
{
	add_hashes(project, project->hashes, &intent->config_hashes, &intent->n_config_hashes);
	add_hashes(project, project->untraced_hashes, &intent->untraced_hashes,
		   &intent->n_untraced_hashes);
	intent->adds_config_hashes = dialect()->prints_compose_model;
}

/* A service may run the image that another one builds. */
static void add_built_services(const struct compose_result *project, Pb__DeployIntent *intent)
{
	for (size_t i = 0; project->n_builds > 0 && i < project->spec->n_services; i++) {
		const Pb__ServiceSpec *s = project->spec->services[i];

		if (resolve_may_be_built(project, s->task->container->image))
			msg_add_str(&intent->built, &intent->n_built, s->name);
	}
}

static Pb__DeployIntent *make_intent(const struct deploy *d)
{
	const struct deploy_intent *wishes = d->intent;
	const struct compose_result *project = d->project;
	Pb__DeployIntent *intent = msg_new(&pb__deploy_intent__descriptor);

	intent->follows_compose = d->follows_compose;
	intent->chose_rules =
		wishes->rules == RULES_CHOSEN_COMPOSE || wishes->rules == RULES_CHOSEN_STACK;
	for (char *const *key = wishes->files.services; key != NULL && *key != NULL; key++)
		msg_add(&intent->named, &intent->n_named,
			sw_asprintf("%s_%s", project->name, *key));
	intent->recreate = wishes->recreate;
	intent->renews_named_volumes = wishes->renews_anonymous_volumes && names_services(wishes);
	intent->ignores_orphans = wishes->ignores_orphans;
	for (char **name = project->services_without_restart;
	     !dialect()->restarts_failures && name != NULL && *name != NULL; name++)
		msg_add_str(&intent->without_restart, &intent->n_without_restart, *name);
	add_config_hashes(project, intent);
	add_built_services(project, intent);
	for (char **name = project->named_networks; name != NULL && *name != NULL; name++)
		msg_add_str(&intent->named_networks, &intent->n_named_networks, *name);
	for (char **name = d->builds.rebuilds; name != NULL && *name != NULL; name++)
		msg_add_str(&intent->rebuilds, &intent->n_rebuilds, *name);
	return intent;
}

static struct deploy_request make_unmerged(const struct deploy *d)
{
	const struct deploy_intent *wishes = d->intent;
	struct deploy_request r = {PB__STACK_APPLY_REQUEST__INIT, make_intent(d)};
	Pb__StackApplyRequest *m = &r.message;

	m->spec = d->project->spec;
	m->intent = r.intent;
	m->unselected = d->project->omitted_services;
	m->n_unselected = sw_strv_len(m->unselected);
	m->prune = wishes->prunes;
	m->knows_project_standby = true;
	m->rerun_finished = wishes->reruns_finished;
	m->dry_run = wishes->is_dry_run;
	m->no_start = wishes->no_start;
	m->carry_data = wishes->carries_data;
	m->renew_anonymous_volumes = wishes->renews_anonymous_volumes && !names_services(wishes);
	if (d->commit != NULL)
		m->commit = d->commit;
	if (d->files != NULL)
		m->project = project_get_record(d->files);
	if (d->facts.project != NULL)
		m->turn = d->facts.project->turn;
	return r;
}

/* ---- older clusters ---- */

static unsigned facts_for_merge(const Pb__StackApplyRequest *request, uint32_t format)
{
	const struct merge_needs needs = merge_needs(request, format);

	return FACT_SERVICES | (needs.tasks ? FACT_TASKS : 0) |
	       (needs.networks ? FACT_NETWORKS : 0) | (needs.port_scope ? FACT_PORT_SCOPE : 0);
}

unsigned request_needs(const struct deploy *d, uint32_t format)
{
	if (format_has(format, FEATURE_DEPLOY_INTENTS))
		return 0;
	sw_auto(deploy_request) struct deploy_request r = make_unmerged(d);

	return facts_for_merge(&r.message, format);
}

static int check_wishes(const struct deploy_intent *intent, uint32_t format, struct sw_error *err)
{
	/* An older manager would overlook the wish, and start the containers. */
	if (intent->no_start && !format_has(format, FEATURE_CREATE_WITHOUT_START))
		return sw_fail(err, SW_EPRECOND,
			       "creating containers without a start needs format version 0.4; see "
			       "\"swarmctl cluster inspect\"");
	if (intent->carries_data)
		return format_require(format, FEATURE_CARRY_DATA, "--carry-data", err);
	return 0;
}

int request_fit(const struct deploy *d, Pb__StackSpec *spec, struct sw_error *err)
{
	const struct facts *facts = deploy_latest_facts(d);
	struct fit_target target = {.format = facts->format};
	sw_autostrv char **warnings = NULL;

	for (size_t i = 0; i < facts->nodes.n_items; i++) {
		const Pb__Node *node = (const Pb__Node *)facts->nodes.items[i];

		target.allows_devices |= node_allows(node->description, "devices");
	}
	int rc = fit_stack(spec, target, &warnings, err);

	for (char **text = warnings; text != NULL && *text != NULL; text++)
		reporter_warn(d->out, "%s", *text);
	return rc ?: check_wishes(d->intent, facts->format, err);
}

static int merge_here(struct deploy_request *r, const struct deploy_state *state,
		      struct sw_error *err)
{
	r->merged = msg_new(&pb__stack_apply_reply__descriptor);
	int rc = merge_with_deployed(&r->message, state, r->merged, err);

	r->message.intent = NULL;
	return rc;
}

int request_make(struct deploy *d, struct deploy_request *ret, struct sw_error *err)
{
	*ret = make_unmerged(d);
	if (format_has(d->facts.format, FEATURE_DEPLOY_INTENTS))
		return 0;
	/* Whole specs are sent back in these cases, and an old one would undo somebody's change. */
	bool returns_specs =
		ret->message.n_unselected > 0 || d->intent->recreate == PB__RECREATE__RECREATE_NONE;

	if (deploy_read_again(d, returns_specs ? 0 : UINT64_MAX, err) != 0)
		return err->code;
	const struct deploy_state state = deploy_state_of(deploy_latest_facts(d));

	if (merge_here(ret, &state, err) != 0)
		return err->code;
	fit_ports(ret->message.spec, state.format);
	return 0;
}

int request_merge_now(struct deploy *d, struct sw_error *err)
{
	sw_auto(deploy_request) struct deploy_request r = make_unmerged(d);
	sw_auto(facts) struct facts facts = {.stack_name = d->project->name};
	unsigned needs = facts_for_merge(&r.message, newest_supported_format);

	if (facts_read(d->client, needs & ~(unsigned)FACT_PORT_SCOPE, &facts, err) != 0)
		return err->code;
	const struct deploy_state state = deploy_state_of(&facts);

	if (merge_here(&r, &state, err) != 0)
		return err->code;
	for (size_t i = 0; i < r.merged->n_warnings; i++)
		reporter_warn(d->out, "%s", r.merged->warnings[i]);
	return 0;
}

int request_fit_one_off(const struct deploy *d, Pb__ServiceSpec *spec, struct sw_error *err)
{
	sw_automsg Pb__PortScope *scope = NULL;

	/* The scope has been read only for such managers. */
	if (port_scope_read(deploy_latest_facts(d)->port_scope, d->project->name, &scope, err) != 0)
		return err->code;
	if (scope != NULL)
		port_scope_apply(scope, spec);
	return 0;
}

int request_send(struct client *c, const Pb__StackApplyRequest *request, Pb__StackApplyReply **ret,
		 struct sw_error *err)
{
	if (client_call(c, METHOD_StackApply, &request->base, ret, err) != 0)
		return err->code;
	legacy_complete_reply(*ret, request->dry_run);
	return 0;
}
