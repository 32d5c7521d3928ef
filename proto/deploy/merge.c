#include "proto/deploy/merge.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/deploy/plan.h"
#include "proto/deploy/port_scope.h"
#include "proto/deploy/restart_default.h"
#include "proto/deploy/rules.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/stack_index.h"

/* A stack may have thousands of services, so each list is made a map once. All are by full name. */
struct merge {
	const Pb__StackApplyRequest *request;
	const Pb__DeployIntent *intent;
	const struct deploy_state *state;
	Pb__StackSpec *spec;
	Pb__StackApplyReply *reply;
	struct sw_strmap deployed; /* the services that stay, unless this deploy prunes them */
	struct sw_strmap named, unselected, rebuilds, renewed;
	struct sw_strmap hashes;
	struct sw_strmap named_networks;
};

static void merge_fini(struct merge *m)
{
	sw_strmap_fini(&m->deployed, NULL);
	sw_strmap_fini(&m->named, NULL);
	sw_strmap_fini(&m->unselected, NULL);
	sw_strmap_fini(&m->rebuilds, NULL);
	sw_strmap_fini(&m->renewed, NULL);
	sw_strmap_fini(&m->hashes, NULL);
	sw_strmap_fini(&m->named_networks, NULL);
}

static struct sw_strmap make_set(char *const *names, size_t n)
{
	struct sw_strmap set = {0};

	for (size_t i = 0; i < n; i++)
		sw_strmap_set(&set, names[i], names[i]);
	return set;
}

static void index_lists(struct merge *m)
{
	const Pb__DeployIntent *intent = m->intent;

	m->named = make_set(intent->named, intent->n_named);
	m->named_networks = make_set(intent->named_networks, intent->n_named_networks);
	m->unselected = make_set(m->request->unselected, m->request->n_unselected);
	m->rebuilds = make_set(intent->rebuilds, m->request->dry_run ? intent->n_rebuilds : 0);
	for (size_t i = 0; i < intent->n_config_hashes; i++)
		sw_strmap_set(&m->hashes, intent->config_hashes[i]->key,
			      intent->config_hashes[i]->value);
	for (size_t i = 0; i < m->state->n_renewed; i++)
		sw_strmap_set(&m->renewed, m->state->renewed[i]->spec->name, NULL);
	for (size_t i = 0; i < m->state->n_services; i++) {
		const Pb__Service *s = m->state->services[i];

		if (!s->removing && !s->one_off)
			sw_strmap_set(&m->deployed, s->spec->name, (void *)s);
	}
}

/* Returns the part of a full name that follows the stack's name, or NULL if it has another form. */
static const char *key_of(const Pb__StackSpec *spec, const char *name)
{
	const char *rest = sw_skip_prefix(name, spec->name);

	return rest != NULL && *rest == '_' ? rest + 1 : NULL;
}

static const char *label_of(const Pb__ServiceSpec *s, const char *key)
{
	return msg_kv_get(s->labels, s->n_labels, key) ?: "";
}

/* ---- networks ---- */

/* A default name may equal another project's by accident, so such a network is never joined. */
static bool has_name_of_its_own(const struct merge *m, const char *network)
{
	return key_of(m->spec, network) == NULL || sw_strmap_has(&m->named_networks, network);
}

static bool declares_named_network(const Pb__StackApplyRequest *request)
{
	const Pb__StackSpec *spec = request->spec;

	for (size_t i = 0; i < spec->n_networks; i++)
		if (key_of(spec, spec->networks[i]->name) == NULL)
			return true;
	return request->intent->n_named_networks > 0;
}

static bool belongs_to_another(const struct merge *m, const char *name)
{
	if (!has_name_of_its_own(m, name))
		return false;
	for (size_t i = 0; i < m->state->n_networks; i++) {
		const Pb__NetworkSpec *n = m->state->networks[i]->spec;

		if (sw_streq(n->name, name))
			return !sw_streq(msg_kv_get(n->labels, n->n_labels, STACK_LABEL) ?: "",
					 m->spec->name);
	}
	return false;
}

static void join_outside_networks(struct merge *m)
{
	Pb__StackSpec *spec = m->spec;
	size_t n_kept = 0;

	for (size_t i = 0; i < spec->n_networks; i++) {
		Pb__NetworkSpec *n = spec->networks[i];

		if (!belongs_to_another(m, n->name)) {
			spec->networks[n_kept++] = n;
			continue;
		}
		plan_warn_about_command(m->reply,
					"network %s exists outside this project, and is used as it "
					"is; to say so, set \"external: true\"",
					n->name);
		msg_add_str(&spec->external_networks, &spec->n_external_networks, n->name);
		msg_free(&n->base);
	}
	spec->n_networks = n_kept;
}

/* The files declare only the networks that the selected services use. */
static void keep_used_networks(struct merge *m)
{
	Pb__StackSpec *spec = m->spec;
	struct sw_strmap undeclared = {0};

	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__TaskSpec *task = spec->services[i]->task;

		for (size_t k = 0; k < task->n_networks; k++)
			sw_strmap_set(&undeclared, task->networks[k]->name, m);
	}
	for (size_t i = 0; i < spec->n_networks; i++)
		sw_strmap_remove(&undeclared, spec->networks[i]->name);
	for (size_t i = 0; i < m->state->n_networks; i++) {
		const Pb__Network *n = m->state->networks[i];

		if (n->stack_id == m->state->stack_id && sw_strmap_has(&undeclared, n->spec->name))
			msg_add(&spec->networks, &spec->n_networks, msg_clone(&n->spec->base));
	}
	sw_strmap_fini(&undeclared, NULL);
}

/* ---- the selected services ---- */

static int check_container_name(const struct merge *m, const struct sw_strmap *holders,
				const Pb__ServiceSpec *s, struct sw_error *err)
{
	const char *name = label_of(s, CONTAINER_NAME_LABEL);
	const char *holder = sw_strmap_get(holders, name);

	if (*name == 0 || holder == NULL || sw_strmap_has(&m->deployed, s->name))
		return 0;
	const char *key = key_of(m->spec, holder) ?: holder;

	if (!sw_strmap_has(&m->unselected, holder))
		return sw_fail(err, SW_EEXIST,
			       "container name \"%s\" is already in use by service %s, which is no "
			       "longer in the project: deploy with --remove-orphans",
			       name, key);
	return sw_fail(err, SW_EEXIST,
		       "container name \"%s\" is already in use by service %s: run \"swarmctl down "
		       "%s\" first",
		       name, key, key);
}

static int check_anchors(const struct merge *m, const Pb__ServiceSpec *s, struct sw_error *err)
{
	for (size_t i = 0; i < s->task->n_anchors; i++) {
		const char *anchor = s->task->anchors[i]->service;

		if (!sw_strmap_has(&m->unselected, anchor) || sw_strmap_has(&m->deployed, anchor))
			continue;
		return sw_fail(err, SW_EPRECOND,
			       "cannot share %s with service %s: container missing",
			       s->task->anchors[i]->network ? "network namespace" : "volume",
			       key_of(m->spec, anchor) ?: anchor);
	}
	return 0;
}

/* The loader has checked the selected services only against each other. Orphans count too. */
static int check_against_unselected(const struct merge *m, struct sw_error *err)
{
	struct sw_strmap holders = {0}; /* a container's name -> its service's */
	struct sw_strmap selected = {0};
	int rc = 0;

	for (size_t i = 0; i < m->spec->n_services; i++)
		sw_strmap_set(&selected, m->spec->services[i]->name, NULL);
	for (size_t i = 0; i < m->deployed.n_entries; i++) {
		const Pb__ServiceSpec *old =
			((const Pb__Service *)m->deployed.entries[i].value)->spec;
		bool stays = !m->request->prune || sw_strmap_has(&m->unselected, old->name);

		if (stays && !sw_strmap_has(&selected, old->name))
			sw_strmap_set(&holders, label_of(old, CONTAINER_NAME_LABEL), old->name);
	}
	sw_strmap_fini(&selected, NULL);
	for (size_t i = 0; rc == 0 && i < m->spec->n_services; i++) {
		const Pb__ServiceSpec *s = m->spec->services[i];

		rc = check_container_name(m, &holders, s, err) ?: check_anchors(m, s, err);
	}
	sw_strmap_fini(&holders, NULL);
	return rc;
}

/* Only docker-compose adds this label, since it shows in every plan. Any deploy keeps it true. */
static void set_config_hash(const struct merge *m, const Pb__Service *old, Pb__ServiceSpec *s)
{
	const char *hash = sw_strmap_get(&m->hashes, s->name);
	bool has_label = old != NULL && *label_of(old->spec, CONFIG_HASH_LABEL) != 0;

	if (hash != NULL && (has_label || m->intent->adds_config_hashes))
		msg_kv_set(&s->labels, &s->n_labels, CONFIG_HASH_LABEL, hash);
}

static bool must_recreate(const struct merge *m, const Pb__ServiceSpec *s)
{
	if (s->task->force_update != 0) /* the caller has asked for it */
		return true;
	/* The new image does not exist yet, so a plan can't show it as a change of the spec. */
	if (sw_strmap_has(&m->rebuilds, s->name))
		return true;
	if (sw_strmap_has(&m->renewed, s->name))
		return false;
	if (m->intent->recreate == PB__RECREATE__RECREATE_NAMED)
		return sw_strmap_has(&m->named, s->name);
	return m->intent->recreate == PB__RECREATE__RECREATE_ALL;
}

bool merge_last_update_renewed_volumes(const Pb__Service *s)
{
	return s->prev_spec == NULL || s->prev_spec->task->anonymous_volume_generation !=
					       s->spec->task->anonymous_volume_generation;
}

static bool must_renew_volumes(const struct merge *m, const Pb__Service *old)
{
	if (!m->intent->renews_named_volumes || !sw_strmap_has(&m->named, old->spec->name))
		return false;
	return !sw_strmap_has(&m->renewed, old->spec->name) ||
	       !merge_last_update_renewed_volumes(old);
}

static void keep_deployed_spec(Pb__ServiceSpec *s, const Pb__ServiceSpec *deployed)
{
	sw_automsg Pb__ServiceSpec *other = msg_clone_of(Pb__ServiceSpec, deployed);
	const Pb__ServiceSpec from_files = *s;

	/* The two swap their contents, so that those from the files are freed. */
	*s = *other;
	*other = from_files;
	if (s->mode == from_files.mode)
		s->replicas = from_files.replicas;
}

static void merge_selected(const struct merge *m, Pb__ServiceSpec *s)
{
	const Pb__Service *old = sw_strmap_get(&m->deployed, s->name);

	set_config_hash(m, old, s);
	if (old == NULL) {
		s->task->force_update = 0;
		return;
	}
	if (m->intent->recreate == PB__RECREATE__RECREATE_NONE) {
		keep_deployed_spec(s, old->spec);
		return;
	}
	/* No earlier generation of its volumes can have had the service's present version. */
	if (must_renew_volumes(m, old))
		s->task->anonymous_volume_generation = old->version;
	s->task->force_update = old->spec->task->force_update + must_recreate(m, s);
}

/* ---- the other services ---- */

static void keep_unselected(struct merge *m)
{
	Pb__StackSpec *spec = m->spec;
	sw_auto(stack_index) struct stack_index selected = stack_index_make(spec);
	bool warns_of_orphans = !m->request->prune && !m->intent->ignores_orphans;
	size_t n_selected = spec->n_services;

	for (size_t i = 0; i < m->state->n_services; i++) {
		const Pb__Service *old = m->state->services[i];

		if (old->removing || old->one_off ||
		    stack_index_find(&selected, old->spec->name) != NULL)
			continue;
		if (sw_strmap_has(&m->unselected, spec_declared_name(old->spec)))
			msg_add(&spec->services, &spec->n_services, msg_clone(&old->spec->base));
		else if (warns_of_orphans && spec_pre_start_owner(old->spec) == NULL)
			plan_warn_about_command(m->reply,
						"service %s is no longer in the project; to remove "
						"it, use \"swarmctl up --remove-orphans\"",
						old->spec->name);
	}
	if (spec->n_services > n_selected)
		keep_used_networks(m);
}

/* With --no-deps, a service starts even if its dependencies have never been deployed. */
static void drop_absent_dependencies(Pb__StackSpec *spec)
{
	sw_auto(stack_index) struct stack_index index = stack_index_make(spec);

	for (size_t i = 0; i < spec->n_services; i++)
		stack_index_drop_absent_dependencies(&index, spec->services[i]);
}

/* ---- a request without an intent ---- */

/* Its client has sent the unselected services as it last saw them, and they may have changed since. */
static void refresh_unselected(struct merge *m)
{
	Pb__StackSpec *spec = m->spec;
	sw_auto(stack_index) struct stack_index index = stack_index_make(spec);
	bool keeps_unsent = rules_of_stack(spec)->keeps_unselected;

	for (size_t i = 0; i < m->request->n_unselected; i++) {
		/* This takes it out of the map, because the list may name it twice. */
		const Pb__Service *old = sw_strmap_remove(&m->deployed, m->request->unselected[i]);

		if (old == NULL)
			continue;
		size_t position = stack_index_position(&index, old->spec->name);

		if (position != SIZE_MAX) {
			msg_free(&spec->services[position]->base);
			spec->services[position] = msg_clone(&old->spec->base);
			keeps_unsent |= rules_of_service(old->spec)->keeps_unselected;
		} else if (keeps_unsent) {
			msg_add(&spec->services, &spec->n_services, msg_clone(&old->spec->base));
		}
	}
	sw_auto(stack_index) struct stack_index all = stack_index_make(spec);

	for (size_t i = 0; i < spec->n_services; i++)
		if (sw_strmap_has(&m->unselected, spec->services[i]->name))
			stack_index_drop_absent_dependencies(&all, spec->services[i]);
}

/* A service that claims to be unselected, but is not deployed, is created as it was sent. */
static int narrow_sent_ports(const struct merge *m, struct sw_error *err)
{
	sw_autofree Pb__ServiceSpec **sent = sw_new_n(Pb__ServiceSpec *, m->spec->n_services + 1);
	Pb__StackSpec part = {.name = m->spec->name, .services = sent}; /* borrows */

	for (size_t i = 0; i < m->spec->n_services; i++) {
		Pb__ServiceSpec *s = m->spec->services[i];
		bool is_left_alone = sw_strmap_has(&m->unselected, s->name) &&
				     sw_strmap_has(&m->deployed, s->name);

		if (!is_left_alone && s->task != NULL)
			sent[part.n_services++] = s;
	}
	if (port_scope_enforce(m->state->port_scope, &part, m->reply, err) != 0)
		return err->code;
	/* Its client may be older than notices. */
	for (; m->reply->n_notices > 0; m->reply->n_notices--) {
		sw_autofree char *notice = m->reply->notices[m->reply->n_notices - 1];

		plan_warn_about_command(m->reply, "%s", notice);
	}
	return 0;
}

int merge_without_intent(Pb__StackApplyRequest *request, const struct deploy_state *state,
			 Pb__StackApplyReply *reply, struct sw_error *err)
{
	static const Pb__DeployIntent no_intent = PB__DEPLOY_INTENT__INIT;
	sw_auto(merge) struct merge m = {request, &no_intent, state, request->spec, reply};

	SW_ASSERT(request->intent == NULL);
	index_lists(&m);
	if (narrow_sent_ports(&m, err) != 0)
		return err->code;
	if (request->n_unselected > 0)
		refresh_unselected(&m);
	return 0;
}

/* ---- the whole ---- */

struct merge_needs merge_needs(const Pb__StackApplyRequest *request)
{
	const struct deploy_rules *rules = rules_of(request->intent->follows_compose);
	bool may_keep = rules->keeps_unselected && request->n_unselected > 0;
	bool may_join = rules->joins_outside_networks && declares_named_network(request);
	/* A deployed spec may have ports that the files lack. */
	bool keeps_specs = request->intent->recreate == PB__RECREATE__RECREATE_NONE;

	return (struct merge_needs){
		.tasks = request->intent->n_without_restart > 0,
		.networks = may_keep || may_join,
		.port_scope = keeps_specs || port_scope_may_apply(request->spec),
	};
}

int merge_with_deployed(Pb__StackApplyRequest *request, const struct deploy_state *state,
			Pb__StackApplyReply *reply, struct sw_error *err)
{
	SW_ASSERT(request->intent != NULL);
	const struct deploy_rules *rules = rules_of(request->intent->follows_compose);
	sw_auto(merge) struct merge m = {request, request->intent, state, request->spec, reply};

	index_lists(&m);
	if (rules->keeps_unselected && check_against_unselected(&m, err) != 0)
		return err->code;
	if (rules->joins_outside_networks)
		join_outside_networks(&m);
	restart_default_follow_compose(state, m.intent, m.spec);
	for (size_t i = 0; i < m.spec->n_services; i++)
		merge_selected(&m, m.spec->services[i]);
	/* This covers a spec that RECREATE_NONE has kept, but no service that is left alone. */
	if (port_scope_enforce(state->port_scope, m.spec, reply, err) != 0)
		return err->code;
	if (!rules->keeps_unselected)
		return 0;
	keep_unselected(&m);
	if (request->n_unselected > 0)
		drop_absent_dependencies(m.spec);
	return 0;
}
