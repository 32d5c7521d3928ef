/* Services may share nodes of the tree, so a change in place must do no harm if it is made twice. */
#include "cli/compose/preview.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/compose/convert.h"
#include "proto/container/compose_container.h"
#include "proto/monitor/log_driver.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"

#include <strings.h>

static void set_text(struct compose_loader *l, struct yaml_node *map, const char *key,
		     const char *text)
{
	yaml_set(l->pool, map, key, yaml_new_string(l->pool, text, yaml_get(map, key) ?: map));
}

/* Gives `owner` a mapping of its own under `key`, with what it had there, and returns that. */
static struct yaml_node *own_map(struct compose_loader *l, struct yaml_node *owner, const char *key)
{
	const struct yaml_node *old = yaml_get(owner, key);
	struct yaml_node *copy = yaml_new(l->pool, YAML_MAP, old ?: owner);

	for (size_t i = 0; old != NULL && old->kind == YAML_MAP && i < old->n_children; i++)
		yaml_append_pair(l->pool, copy, old->pairs[i].key, old->pairs[i].value);
	yaml_set(l->pool, owner, key, copy);
	return copy;
}

/* ---- names ---- */

static bool has_project_name(const struct yaml_node *n)
{
	for (const struct yaml_variable *v = n->variables; v != NULL; v = v->next)
		if (sw_streq(v->name, "COMPOSE_PROJECT_NAME"))
			return true;
	return false;
}

/* Returns the text that the node has in the parent's own deploy. The caller frees it. */
static char *read_as_parent(const struct compose_loader *l, const struct yaml_node *n)
{
	struct sw_buf text = SW_BUF_INIT(SIZE_MAX / 2);
	const char *rest = n->text;

	for (const char *found;
	     has_project_name(n) && (found = strstr(rest, l->stack_name)) != NULL;
	     rest = found + strlen(l->stack_name))
		sw_buf_addf(&text, "%.*s%s", (int)(found - rest), rest,
			    l->options->preview->preview->parent);
	sw_buf_add_str(&text, rest);
	return sw_buf_take(&text);
}

/* The names must be those that a restore gives the data (manager/volumes/restore/restore_plan.c). */
static void rename_objects(struct compose_loader *l, struct yaml_node *root, const char *section)
{
	if (yaml_get(root, section) == NULL)
		return;
	sw_autofree char *prefix = sw_asprintf("%s_", l->options->preview->preview->parent);
	struct yaml_node *objects = own_map(l, root, section);

	for (size_t i = 0; i < objects->n_children; i++) {
		if (sw_is_empty(yaml_get_text(objects->pairs[i].value, "name")))
			continue;
		struct yaml_node *object = own_map(l, objects, objects->pairs[i].key->text);
		sw_autofree char *name = read_as_parent(l, yaml_get(object, "name"));
		sw_autofree char *own =
			sw_asprintf("%s_%s", l->stack_name, sw_skip_prefix(name, prefix) ?: name);

		set_text(l, object, "name", object_is_external(object) ? name : own);
	}
}

static bool is_taken_over(const struct compose_loader *l, const char *path)
{
	for (size_t i = 0; i < l->options->preview->n_taken_over; i++)
		if (sw_path_is_within(path, l->options->preview->taken_over[i]))
			return true;
	return false;
}

/* The copy of the host path /srv/data is the folder ./srv/data. */
static void rename_folders(struct compose_loader *l, const struct yaml_node *root,
			   const struct yaml_node *mounts)
{
	for (size_t i = 0; mounts != NULL && i < mounts->n_children; i++) {
		struct yaml_node *mount = mounts->items[i];
		const struct yaml_node *source = yaml_get(mount, "source");

		if (source == NULL || !sw_streq(yaml_get_text(mount, "type") ?: "", "bind"))
			continue;
		sw_autofree char *text = read_as_parent(l, source);
		sw_autofree char *path = scope_resolve_path(scope_of_yaml_node(l, source), text);
		sw_autofree char *folder = sw_asprintf(".%s", path);

		if (loader_is_project_path(l, text) || !is_taken_over(l, path)) {
			set_text(l, mount, "source", text);
			continue;
		}
		yaml_set(l->pool, mount, "source", yaml_new_string(l->pool, folder, root));
		set_text(l, own_map(l, mount, "bind"), "create_host_path", "true");
	}
}

/* A later file can replace a mount, but Compose has no way to remove just one. */
static void drop_marked_mounts(struct compose_loader *l, struct yaml_node *service)
{
	const struct yaml_node *mounts = yaml_get(service, "volumes");

	if (mounts == NULL)
		return;
	struct yaml_node *kept = yaml_new(l->pool, YAML_SEQ, mounts);

	for (size_t i = 0; i < mounts->n_children; i++)
		if (yaml_get(mounts->items[i], "x-swarm-preview") == NULL ||
		    convert_bool(mounts->items[i], "x-swarm-preview"))
			yaml_append_item(l->pool, kept, mounts->items[i]);
	yaml_set(l->pool, service, "volumes", kept);
}

/* ---- networks ---- */

/* "host" and "none" are modes, and not networks that others are on. */
static bool is_others_network(const struct yaml_node *networks, const char *key)
{
	const struct yaml_node *network = yaml_get(networks, key);
	const char *name = yaml_get_text(network, "name") ?: key;

	return object_is_external(network) && !sw_streq(name, "host") && !sw_streq(name, "none");
}

static void leave_others_networks(struct compose_loader *l, const struct yaml_node *root,
				  struct yaml_node *service)
{
	if (yaml_get(service, "networks") == NULL)
		return;
	struct yaml_node *joined = own_map(l, service, "networks");

	for (size_t i = joined->n_children; i-- > 0;)
		if (is_others_network(yaml_get(root, "networks"), joined->pairs[i].key->text))
			yaml_remove(joined, joined->pairs[i].key->text);
}

/* ---- routes ---- */

static bool has_routes(const struct compose_loader *l, const struct yaml_node *service)
{
	const struct yaml_node *entries = yaml_get(service, "x-http");

	return *l->options->preview->policy->domain != 0 && entries != NULL &&
	       entries->n_children > 0;
}

/* These keys would have the preview ask for secrets that it has no use for. */
static void drop_replaced_keys(const Pb__PreviewPolicy *policy, const struct yaml_node *entries)
{
	for (size_t i = 0; entries != NULL && i < entries->n_children; i++) {
		const char *certificate = yaml_get_text(entries->items[i], "certificate") ?: "";

		if (!sw_streq(certificate, "internal") && !sw_streq(certificate, "none"))
			yaml_remove(entries->items[i], "certificate");
		if (*policy->password_secret != 0)
			yaml_remove(entries->items[i], "password");
	}
}

static char *make_host(const struct compose_loader *l, const char *host)
{
	const Pb__PreviewOpenReply *terms = l->options->preview;
	const char *rest = sw_skip_prefix(host, l->stack_name); /* from ${COMPOSE_PROJECT_NAME} */

	return sw_asprintf("%s%.*s-%s.%s", rest != NULL ? terms->preview->parent : "",
			   (int)strcspn(rest ?: host, "."), rest ?: host, l->options->preview_name,
			   terms->policy->domain);
}

/* A redirect to another of the project's hosts must not lead a visitor to production. */
static void move_redirect(const struct compose_loader *l, char *const *hosts, Pb__HttpRoute *route)
{
	const char *separator = strstr(route->redirect, "://");
	const char *start = separator != NULL ? separator + strlen("://") : route->redirect;
	sw_autofree char *host = sw_strndup(start, strcspn(start, ":/"));

	if (!sw_strv_has(hosts, host))
		return;
	sw_autofree char *own = make_host(l, host);
	sw_autofree char *url = sw_asprintf("%.*s%s%s", (int)(start - route->redirect),
					    route->redirect, own, start + strlen(host));

	msg_set_str(&route->redirect, url);
}

/* A route keeps those of its own guards that the policy has nothing in place of. */
static void guard_route(const Pb__PreviewPolicy *policy, Pb__HttpRoute *route)
{
	if (*policy->password_secret != 0)
		msg_set_str(&route->password_secret, policy->password_secret);
	if (policy->auth != NULL) {
		msg_cleanup(&route->auth);
		route->auth = msg_clone_of(Pb__HttpAuth, policy->auth);
	}
	while (policy->n_allow > 0 && route->n_allow > 0)
		free(route->allow[--route->n_allow]);
	for (size_t i = 0; i < policy->n_allow; i++)
		msg_add_str(&route->allow, &route->n_allow, policy->allow[i]);
	if (*route->password_secret != 0 || route->auth != NULL)
		route->plain = false;
}

static bool is_for_one_host(void *route, const void *)
{
	return *((const Pb__HttpRoute *)route)->host != '*';
}

static void rewrite_routes(const struct compose_loader *l, const Pb__StackSpec *spec)
{
	sw_autostrv char **hosts = NULL;

	for (size_t i = 0; i < spec->n_services; i++) {
		Pb__ServiceSpec *s = spec->services[i];

		msg_filter(s->http, &s->n_http, is_for_one_host, NULL);
		for (size_t k = 0; k < s->n_http; k++)
			hosts = sw_strv_add(hosts, s->http[k]->host);
	}
	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->n_http; k++) {
			Pb__HttpRoute *route = spec->services[i]->http[k];
			sw_autofree char *host = make_host(l, route->host);

			msg_set_str(&route->host, host);
			if (*route->redirect != 0) /* which takes no guard */
				move_redirect(l, hosts, route);
			else
				guard_route(l->options->preview->policy, route);
		}
}

/* ---- the profile ---- */

/* In doubt it is a job, since visitors must not get in before a sanitizer has finished. */
static bool is_job_of_profile(const struct yaml_node *service)
{
	static const char *const keys_of_servers[] = {"expose", "healthcheck", "ports", "x-http"};
	const struct yaml_node *profiles = yaml_get(service, "profiles"),
			       *deploy = yaml_get(service, "deploy");
	const char *mode = yaml_get_text(deploy, "mode");
	const char *restart = yaml_get_text(yaml_get(deploy, "restart_policy"), "condition")
				      ?: yaml_get_text(service, "restart");
	bool has_profile = false;

	for (size_t i = 0; profiles != NULL && i < profiles->n_children; i++)
		has_profile |= sw_streq(profiles->items[i]->text, PREVIEW_PROFILE);
	if (!has_profile || yaml_get(service, "x-cron") != NULL ||
	    yaml_get(deploy, "schedule") != NULL)
		return false;
	if (mode != NULL)
		return sw_ends_with(mode, "-job");
	if (!sw_is_empty(restart))
		return sw_streq(restart, "no") || sw_streq(restart, "none") ||
		       sw_skip_prefix(restart, "on-failure") != NULL;
	for (size_t i = 0; i < SW_COUNT(keys_of_servers); i++)
		if (yaml_get(service, keys_of_servers[i]) != NULL)
			return false;
	return true;
}

static void await_job(struct compose_loader *l, const struct yaml_node *services,
		      const struct yaml_pair *job)
{
	struct yaml_node *deploy = own_map(l, job->value, "deploy");

	if (yaml_get(deploy, "mode") == NULL)
		set_text(l, deploy, "mode", "replicated-job");
	if (yaml_get(deploy, "restart_policy") == NULL && yaml_get(job->value, "restart") == NULL)
		set_text(l, job->value, "restart", "no");
	for (size_t i = 0; i < services->n_children; i++) {
		struct yaml_node *service = services->pairs[i].value;

		if (has_routes(l, service) && !is_job_of_profile(service))
			set_text(l, own_map(l, own_map(l, service, "depends_on"), job->key->text),
				 "condition", "service_completed_successfully");
	}
}

/* ---- the two parts ---- */

void preview_rewrite_tree(struct compose_loader *l, struct yaml_node *root)
{
	static const char *const sections[] = {"configs", "networks", "secrets", "volumes"};

	if (l->options->preview == NULL)
		return;
	struct yaml_node *services = own_map(l, root, "services");

	yaml_remove(root, "x-swarm-preview");
	if (is_others_network(yaml_get(root, "networks"), "default"))
		yaml_remove(own_map(l, root, "networks"), "default");
	for (size_t i = 0; i < SW_COUNT(sections); i++)
		rename_objects(l, root, sections[i]);
	for (size_t i = 0; i < services->n_children; i++) {
		struct yaml_node *service = own_map(l, services, services->pairs[i].key->text);

		drop_marked_mounts(l, service);
		rename_folders(l, root, yaml_get(service, "volumes"));
		leave_others_networks(l, root, service);
		drop_replaced_keys(l->options->preview->policy, yaml_get(service, "x-http"));
		if (!has_routes(l, service))
			yaml_remove(service, "x-http");
	}
	for (size_t i = 0; i < services->n_children; i++)
		if (is_job_of_profile(services->pairs[i].value))
			await_job(l, services, &services->pairs[i]);
}

/* The container's name is an alias by now (convert_names.c). */
static bool is_harmless_label(void *label, const void *)
{
	const char *key = ((const Pb__KeyValue *)label)->key;

	return strncasecmp(key, "traefik.", strlen("traefik.")) != 0 &&
	       !sw_streq(key, CONTAINER_NAME_LABEL);
}

static bool keep_none(void *, const void *)
{
	return false;
}

static void shrink_to_one_task(Pb__ServiceSpec *s)
{
	if (s->mode == PB__SERVICE_MODE__GLOBAL || s->mode == PB__SERVICE_MODE__GLOBAL_JOB) {
		s->mode = s->mode == PB__SERVICE_MODE__GLOBAL ? PB__SERVICE_MODE__REPLICATED
							      : PB__SERVICE_MODE__REPLICATED_JOB;
		s->replicas = 1;
	}
	s->replicas = s->replicas > 0;
	if (s->mode == PB__SERVICE_MODE__REPLICATED_JOB)
		s->max_concurrent = s->replicas;
	msg_free((ProtobufCMessage *)take_ptr(&s->task->reservations));
}

static void rewrite_service(Pb__ServiceSpec *s)
{
	Pb__ContainerSpec *c = s->task->container;

	shrink_to_one_task(s);
	msg_filter(s->ports, &s->n_ports, keep_none, NULL);
	msg_filter(s->labels, &s->n_labels, is_harmless_label, NULL);
	msg_filter(c->labels, &c->n_labels, is_harmless_label, NULL);
	msg_free((ProtobufCMessage *)take_ptr(&s->before_backup));
	if (s->schedule != NULL)
		s->schedule->suspend = true;
	if (s->task->log != NULL && log_driver_forwards(s->task->log->name))
		msg_free((ProtobufCMessage *)take_ptr(&s->task->log));
	if (c->oom_score_adj < 0)
		c->oom_score_adj = 0;
}

void preview_rewrite_spec(struct compose_loader *l, Pb__StackSpec *spec)
{
	if (l->options->preview == NULL)
		return;
	for (size_t i = 0; i < spec->n_services; i++)
		rewrite_service(spec->services[i]);
	for (size_t i = 0; i < spec->n_networks; i++)
		spec->networks[i]->internal |= !l->options->preview->policy->outbound;
	msg_filter(spec->volume_policies, &spec->n_volume_policies, keep_none, NULL);
	rewrite_routes(l, spec);
}
