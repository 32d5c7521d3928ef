#include "proto/deploy/fit.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_command.h"
#include "proto/container/secret_env.h"
#include "proto/deploy/optional_settings.h"
#include "proto/deploy/rules.h"
#include "proto/format_features.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "proto/replacement.h"
#include "proto/service_state.h"

/* A manager of an earlier release would serve the route without these. */
static int check_route_features(const Pb__HttpRoute *route, uint32_t format, struct sw_error *err)
{
	const struct {
		bool is_used;
		enum format_feature feature;
		const char *what;
	} features[] = {
		{route->sticky != NULL, FEATURE_STICKY_ROUTES, "a sticky route"},
		{route->auth != NULL, FEATURE_ROUTE_LOGINS, "a route with \"auth\""},
		{route->compress, FEATURE_COMPRESSION, "a route with \"compress\""},
		{route->plain, FEATURE_PLAIN_TWINS, "a route with \"plain\""},
	};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < SW_COUNT(features); i++)
		if (features[i].is_used)
			rc = format_require(format, features[i].feature, features[i].what, err);
	return rc;
}

static int check_features_of_routes(const Pb__ServiceSpec *s, uint32_t format, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < s->n_http; i++)
		rc = check_route_features(s->http[i], format, err);
	return rc;
}

int fit_check_routes(const Pb__ServiceSpec *s, uint32_t format, struct sw_error *err)
{
	if (s->n_http > 0 && !format_has(format, FEATURE_ROUTES))
		return sw_fail(err, SW_EPRECOND,
			       "service %s: routes need format version %s: see \"swarmctl cluster "
			       "inspect\"",
			       s->name, format_version_text(FEATURE_ROUTES).text);
	return check_features_of_routes(s, format, err);
}

static int check_anchors(const Pb__ServiceSpec *s, uint32_t format, struct sw_error *err)
{
	if (s->task->n_anchors == 0)
		return 0;
	if (format_require(format, FEATURE_ANCHORS, "sharing another service's network or volumes",
			   err) != 0)
		return sw_wrap(err, "service %s", s->name);
	return 0;
}

/* An earlier release would mount the secret as a file, and run the program without its variables. */
static int check_secret_env(const Pb__ServiceSpec *s, uint32_t format, struct sw_error *err)
{
	if (!secret_env_is_used(s->task->container))
		return 0;
	if (format_require(format, FEATURE_SECRET_ENV, "x-secret-env", err) != 0)
		return sw_wrap(err, "service %s", s->name);
	return 0;
}

/* A node of an earlier release would make the backup without the command, and call it complete. */
static int check_backup_command(const Pb__ServiceSpec *s, uint32_t format, struct sw_error *err)
{
	if (s->before_backup == NULL)
		return 0;
	if (format_require(format, FEATURE_BACKUP_COMMANDS, BACKUP_COMMAND_KEY, err) != 0)
		return sw_wrap(err, "service %s", s->name);
	return 0;
}

static bool restarts_with_dependency(const Pb__ServiceSpec *s)
{
	for (size_t i = 0; i < s->n_depends_on; i++)
		if (s->depends_on[i]->restart)
			return true;
	return false;
}

/* Returns the warnings. */
static char **drop_optional_settings(Pb__ServiceSpec *s, struct fit_target target)
{
	const struct optional_support support = {
		.new_format = format_has(target.format, FEATURE_OPTIONAL_SETTINGS),
		.device_rules = target.allows_devices,
	};
	char **warnings = optional_settings_drop(s->task, support);

	if (support.new_format)
		return warnings;
	if (restarts_with_dependency(s))
		warnings = sw_strv_add(warnings, "restart in depends_on" OLD_FORMAT);
	for (size_t i = 0; i < s->n_depends_on; i++)
		s->depends_on[i]->restart = false;
	if (s->n_http > 0)
		warnings = sw_strv_add(warnings, "x-http" OLD_FORMAT);
	while (s->n_http > 0)
		msg_free(&s->http[--s->n_http]->base);
	return warnings;
}

static void warn_about_service(char ***warnings, const Pb__ServiceSpec *s, const char *text)
{
	sw_autofree char *line = sw_asprintf("service %s: %s", s->name, text);

	*warnings = sw_strv_add(*warnings, line);
}

static int fit_service(Pb__ServiceSpec *s, struct fit_target target, char ***warnings,
		       struct sw_error *err)
{
	const char *recursion = optional_settings_drop_recursion(s->task->container, target.format);

	spec_fit_omitted_keys(s, target.format);
	if (recursion != NULL)
		warn_about_service(warnings, s, recursion);
	if (check_secret_env(s, target.format, err) != 0 ||
	    check_backup_command(s, target.format, err) != 0)
		return err->code;
	/* There, the restart that a link implies would cost the container its files. */
	if (!format_has(target.format, FEATURE_LINEAGES))
		spec_drop_links(s);
	if (!rules_of_service(s)->drops_optional_settings)
		return fit_check_routes(s, target.format, err)
			       ?: check_anchors(s, target.format, err);
	if (check_features_of_routes(s, target.format, err) != 0 ||
	    check_anchors(s, target.format, err) != 0)
		return err->code;
	sw_autostrv char **dropped = drop_optional_settings(s, target);

	for (size_t i = 0; dropped != NULL && dropped[i] != NULL; i++)
		warn_about_service(warnings, s, dropped[i]);
	return 0;
}

/* A manager of an earlier release would ignore these, and leave the data without protection. */
static int check_volume_policy(const Pb__VolumePolicy *p, uint32_t format, struct sw_error *err)
{
	if (p->sync_size != 0)
		return format_require(format, FEATURE_SYNC_STANDBYS, "a synchronous standby", err);
	if (p->is_default && p->standby_every_ms != 0)
		return format_require(format, FEATURE_PROJECT_STANDBYS, "x-swarm-standby", err);
	if (p->is_default && p->max_pause_ms != 0)
		return format_require(format, FEATURE_PROJECT_STANDBYS, "a project's max_pause",
				      err);
	if (p->backup != NULL && p->backup->before_deploy)
		return format_require(format, FEATURE_UNDO, "x-swarm-backup.before", err);
	if (p->backup != NULL && p->backup->instant_per_node)
		return format_require(format, FEATURE_PROJECT_BACKUPS, "x-swarm-backup.instant",
				      err);
	if (p->is_default)
		return format_require(format, FEATURE_DEFAULT_BACKUPS, "x-swarm-backup", err);
	return 0;
}

bool fit_depends_on_nodes(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ServiceSpec *s = spec->services[i];

		if (rules_of_service(s)->drops_optional_settings &&
		    s->task->container->n_device_cgroup_rules > 0)
			return true;
	}
	return false;
}

int fit_stack(Pb__StackSpec *spec, struct fit_target target, char ***warnings, struct sw_error *err)
{
	for (size_t i = 0; i < spec->n_services; i++)
		if (fit_service(spec->services[i], target, warnings, err) != 0)
			return err->code;
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		if (check_volume_policy(spec->volume_policies[i], target.format, err) != 0)
			return err->code;
	/* The agents decide this as they create a container (agent/task/sandbox_spec.c). */
	if (rules_of_stack(spec)->routes_through_first_interface &&
	    !format_has(target.format, FEATURE_COMPOSE_DEFAULT_ROUTE))
		*warnings = sw_strv_add(
			*warnings,
			"a container's default route is on eth0, as under Compose, only if it is "
			"created in format version 0.2: see \"swarmctl cluster inspect\"");
	return 0;
}

void fit_ports(Pb__StackSpec *spec, uint32_t format)
{
	if (!format_has(format, FEATURE_PORT_RANGES))
		ports_expand_all(&spec->base);
}
