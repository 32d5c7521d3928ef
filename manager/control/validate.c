/*
 * Validates specs. Each error message names the object and the invalid value, and says what is
 * allowed.
 */
#include "manager/control/internal.h"

#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/store/constraint.h"
#include "proto/backup/backup_command.h"
#include "proto/container.h"
#include "proto/container/container_options.h"
#include "proto/container/secret_env.h"
#include "proto/expand.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <inttypes.h>

enum { MIN_NANO_CPUS = 1000000, MIN_MEMORY_BYTES = 4 * 1024 * 1024, MAX_REPLICAS = 1000000 };
enum {
	MAX_ITEMS = 10000
}; /* in those lists of a service whose items are compared with each other */

static int check_service_name(const char *name, struct sw_error *err)
{
	size_t len = strlen(name);
	bool ok = len > 0 && len <= 63 && isalnum((unsigned char)name[0]) &&
		  isalnum((unsigned char)name[len - 1]);

	for (size_t i = 0; ok && i < len; i++)
		ok = isalnum((unsigned char)name[i]) || strchr("-_", name[i]) != NULL ||
		     (name[i] == '.' && name[i + 1] != '.');
	return ok ? 0
		  : sw_fail(err, SW_EINVAL,
			    "service name \"%s\": expected 1 to 63 letters, digits, hyphens, "
			    "underscores or single dots, beginning and ending with a letter or "
			    "digit",
			    name);
}

int ctl_check_name(const char *kind_name, const char *name, struct sw_error *err)
{
	size_t len = strlen(name), max_len = sw_streq(kind_name, "network") ? 253 : 64;
	bool ok = len > 0 && len <= max_len && isalnum((unsigned char)name[0]) &&
		  isalnum((unsigned char)name[len - 1]);

	for (size_t i = 0; ok && i < len; i++)
		ok = isalnum((unsigned char)name[i]) || strchr("-_.", name[i]) != NULL;
	return ok ? 0
		  : sw_fail(err, SW_EINVAL,
			    "%s name \"%s\": expected 1 to %zu letters, digits, hyphens, "
			    "underscores or dots, beginning and ending with a letter or digit",
			    kind_name, name, max_len);
}

static int check_resources(const char *service_name, const char *limit_or_reservation,
			   const Pb__Resources *r, struct sw_error *err)
{
	if (r == NULL)
		return 0;
	if (r->nano_cpus != 0 && r->nano_cpus < MIN_NANO_CPUS)
		return sw_fail(err, SW_EINVAL,
			       "service %s: the CPU %s is %g: expected at least 0.001",
			       service_name, limit_or_reservation, (double)r->nano_cpus / 1e9);
	if (r->memory != 0 && r->memory < MIN_MEMORY_BYTES)
		return sw_fail(err, SW_EINVAL,
			       "service %s: the memory %s is %" PRIu64
			       " bytes: expected at least 4 MiB",
			       service_name, limit_or_reservation, r->memory);
	return 0;
}

static int check_placement(const char *service_name, const Pb__Placement *p, struct sw_error *err)
{
	for (size_t i = 0; p != NULL && i < p->n_constraints; i++) {
		struct constraint constraint = {0};
		int rc = constraint_parse(p->constraints[i], &constraint, err);

		if (rc == 0)
			rc = constraint_check_key(&constraint, err);
		constraint_fini(&constraint);
		if (rc != 0) {
			sw_wrap(err, "service %s", service_name);
			return rc;
		}
	}
	return 0;
}

static int check_mode(const Pb__ServiceSpec *s, struct sw_error *err)
{
	if (s->replicas > MAX_REPLICAS)
		return sw_fail(err, SW_EINVAL,
			       "service %s has %" PRIu64 " replicas; at most %d are allowed",
			       s->name, s->replicas, MAX_REPLICAS);
	if ((s->mode == PB__SERVICE_MODE__GLOBAL || s->mode == PB__SERVICE_MODE__GLOBAL_JOB) &&
	    s->replicas != 0)
		return sw_fail(err, SW_EINVAL,
			       "service %s: a global service can't have a replica count", s->name);
	if (s->mode != PB__SERVICE_MODE__REPLICATED_JOB && s->max_concurrent != 0)
		return sw_fail(err, SW_EINVAL,
			       "service %s: max-concurrent applies only to mode replicated-job",
			       s->name);
	return 0;
}

static bool is_job(const Pb__ServiceSpec *s)
{
	return s->mode == PB__SERVICE_MODE__REPLICATED_JOB ||
	       s->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

static int check_schedule(const struct control *c, const Pb__ServiceSpec *s, struct sw_error *err)
{
	const char *zone = s->schedule != NULL ? s->schedule->timezone : "";
	struct sw_cron cron;

	if (s->schedule == NULL)
		return 0;
	if (!is_job(s))
		return sw_fail(err, SW_EINVAL,
			       "service %s: a schedule needs mode replicated-job or global-job",
			       s->name);
	if (sw_cron_parse(s->schedule->cron, &cron, err) != 0)
		return sw_wrap(err, "service %s", s->name);
	if (zone[0] == 0 || sw_streq(zone, "UTC"))
		return 0;
	if (!sw_zone_name_is_valid(zone) || c->env.find_time_zone == NULL ||
	    c->env.find_time_zone(c->env.arg, zone) == NULL)
		return sw_fail(err, SW_EINVAL,
			       "service %s: unknown time zone \"%.64s\": expected a name such as "
			       "Europe/Berlin (is tzdata installed?)",
			       s->name, zone);
	return 0;
}

static int check_update_config(const char *service_name, const char *field,
			       const Pb__UpdateConfig *u, struct sw_error *err)
{
	if (u == NULL || (u->max_failure_ratio >= 0 && u->max_failure_ratio <= 1))
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "service %s: %s.max_failure_ratio is %g: expected a value from 0 to 1",
		       service_name, field, u->max_failure_ratio);
}

/*
 * Checks that no two secrets (or configs) have the same target path, because the second would hide
 * the first.
 */
static int check_unique_targets(const char *service_name, const char *kind_name,
				Pb__FileRef *const *refs, size_t n, struct sw_error *err)
{
	struct sw_strmap by_target = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		if (refs[i]->as_env)
			continue;
		const Pb__FileRef *other = sw_strmap_set(&by_target, refs[i]->target, refs[i]);

		if (other != NULL)
			rc = sw_fail(err, SW_EINVAL,
				     "service %s: %ss %s and %s have the same target %s",
				     service_name, kind_name, other->name, refs[i]->name,
				     refs[i]->target);
	}
	sw_strmap_fini(&by_target, NULL);
	return rc;
}

int ctl_check_volume_options(const char *name, Pb__KeyValue *const *options, size_t n,
			     struct sw_error *err)
{
	size_t n_bytes = 0;

	for (size_t i = 0; i < n; i++)
		n_bytes += strlen(options[i]->key) + strlen(options[i]->value) + strlen("=\n");
	if (n_bytes <= VOLUME_OPTIONS_MAX_BYTES)
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "volume %s: the driver options have %zu bytes: expected at most %d", name,
		       n_bytes, VOLUME_OPTIONS_MAX_BYTES);
}

/* Stored services may have both "/a" and "/a/", and must remain updatable. */
static int check_unique_mounts(const Pb__ServiceSpec *s, struct sw_error *err)
{
	const Pb__ContainerSpec *c = s->task->container;
	struct sw_strmap by_target = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->n_mounts; i++)
		if (sw_strmap_set(&by_target, c->mounts[i]->target, c->mounts[i]) != NULL)
			rc = sw_fail(err, SW_EINVAL, "service %s: two mounts have the target %s",
				     s->name, c->mounts[i]->target);
	sw_strmap_fini(&by_target, NULL);
	return rc;
}

static int check_mounts(const Pb__ServiceSpec *s, struct sw_error *err)
{
	const Pb__ContainerSpec *c = s->task->container;

	for (size_t i = 0; i < c->n_mounts; i++) {
		const char *target = c->mounts[i]->target, *source = c->mounts[i]->source;

		if (target[0] != '/')
			return sw_fail(
				err, SW_EINVAL,
				"service %s: mount target \"%s\" is not an absolute path%s",
				s->name, target,
				*target != 0 && target[1] == ':'
					? " (a name of one letter is read as a Windows drive)"
					: "");
		/* A source that begins with a {{template}} may expand to an absolute path. */
		if (c->mounts[i]->type == PB__MOUNT_TYPE__MOUNT_BIND && source[0] != '/' &&
		    source[0] != '{')
			return sw_fail(err, SW_EINVAL,
				       "service %s: the source \"%s\" of the bind mount at %s is "
				       "not an absolute path",
				       s->name, source, target);
		if (*c->mounts[i]->driver != 0 && !sw_streq(c->mounts[i]->driver, "local"))
			return sw_fail(err, SW_EUNSUPP,
				       "service %s: volume %s uses the driver \"%s\": only the "
				       "local driver is supported (use driver_opts for NFS, CIFS, "
				       "tmpfs or bind mounts)",
				       s->name, c->mounts[i]->source, c->mounts[i]->driver);
		if (ctl_check_volume_options(*source != 0 ? source : target,
					     c->mounts[i]->driver_opts, c->mounts[i]->n_driver_opts,
					     err) != 0)
			return SW_EINVAL;
	}
	return check_unique_mounts(s, err);
}

static int check_healthcheck(const char *service_name, const Pb__Healthcheck *h,
			     struct sw_error *err)
{
	const char *test_type = h != NULL && h->n_test > 0 ? h->test[0] : NULL;
	bool is_disabled = test_type != NULL && sw_streq(test_type, "NONE");

	if (test_type == NULL || (is_disabled && h->n_test == 1) ||
	    ((sw_streq(test_type, "CMD") || sw_streq(test_type, "CMD-SHELL")) && h->n_test > 1 &&
	     h->test[1][0] != 0))
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "service %s: invalid healthcheck test that begins with \"%.40s\": "
		       "expected [NONE], [CMD, ARG...] or [CMD-SHELL, COMMAND]",
		       service_name, test_type);
}

static int check_anchors(const Pb__ServiceSpec *s, struct sw_error *err)
{
	size_t n_networks = !sw_streq(s->task->network_mode, "none");

	for (size_t i = 0; i < s->task->n_anchors; i++) {
		const Pb__Anchor *a = s->task->anchors[i];

		if (a->network && (n_networks++ > 0 || s->n_ports > 0))
			return sw_fail(err, SW_EINVAL,
				       "service %s uses the network of %s, so it can't have "
				       "networks or ports of its own",
				       s->name, a->service);
	}
	return 0;
}

static int check_hooks(const char *service_name, Pb__Hook *const *hooks, size_t n,
		       struct sw_error *err)
{
	for (size_t i = 0; i < n; i++)
		if (hooks[i]->n_command == 0)
			return sw_fail(err, SW_EINVAL, "service %s: a hook has no command",
				       service_name);
	return 0;
}

static int check_interface_names(const Pb__ServiceSpec *s, struct sw_error *err)
{
	struct sw_strmap taken = {0};
	int rc = 0;

	sw_strmap_set(&taken, "lo", &taken);
	for (size_t i = 0; rc == 0 && i < s->task->n_networks; i++) {
		const char *name = s->task->networks[i]->interface_name;
		bool is_taken = sw_strmap_set(&taken, name, &taken) != NULL;

		if (*name != 0 && (is_taken || !sw_is_interface_name(name)))
			rc = sw_fail(
				err, SW_EINVAL,
				"service %s: interface_name \"%.60s\": expected an unused name of "
				"up to 15 letters, digits, hyphens, underscores or dots",
				s->name, name);
	}
	sw_strmap_fini(&taken, NULL);
	return rc;
}

static int check_templates(const Pb__ServiceSpec *s, struct sw_error *err)
{
	int rc = spec_has_templates(s->task) ? check_container_templates(s->task->container, err)
					     : 0;

	return rc != 0 ? sw_wrap(err, "service %s", s->name) : 0;
}

static int check_list_lengths(const Pb__ServiceSpec *s, struct sw_error *err)
{
	const Pb__ContainerSpec *c = s->task->container;
	const struct {
		const char *kind;
		size_t n;
	} lists[] = {{"mounts", c->n_mounts},
		     {"secrets", c->n_secrets},
		     {"configs", c->n_configs},
		     {"networks", s->task->n_networks},
		     {"anchors", s->task->n_anchors}};

	for (size_t i = 0; i < SW_COUNT(lists); i++)
		if (lists[i].n > MAX_ITEMS)
			return sw_fail(err, SW_ETOOBIG,
				       "service %s has %zu %s, and the limit is %d", s->name,
				       lists[i].n, lists[i].kind, MAX_ITEMS);
	return 0;
}

int ctl_check_service(const struct control *c, const Pb__ServiceSpec *spec, struct sw_error *err)
{
	int rc = check_service_name(spec->name, err);

	if (rc != 0)
		return rc;
	if (spec->task == NULL || spec->task->container == NULL ||
	    sw_is_empty(spec->task->container->image))
		return sw_fail(err, SW_EINVAL, "service %s has no image", spec->name);
	if ((rc = check_list_lengths(spec, err)) != 0 || (rc = check_mode(spec, err)) != 0 ||
	    (rc = check_schedule(c, spec, err)) != 0 ||
	    (rc = check_update_config(spec->name, "update_config", spec->update, err)) != 0 ||
	    (rc = check_update_config(spec->name, "rollback_config", spec->rollback, err)) != 0 ||
	    (rc = check_resources(spec->name, "limit", spec->task->limits, err)) != 0 ||
	    (rc = check_resources(spec->name, "reservation", spec->task->reservations, err)) != 0 ||
	    (rc = check_placement(spec->name, spec->task->placement, err)) != 0 ||
	    (rc = check_mounts(spec, err)) != 0 ||
	    (rc = check_healthcheck(spec->name, spec->task->container->healthcheck, err)) != 0 ||
	    (rc = ctl_check_anonymous_policy(spec, err)) != 0 ||
	    (rc = check_templates(spec, err)) != 0 || (rc = check_anchors(spec, err)) != 0 ||
	    (rc = check_interface_names(spec, err)) != 0 ||
	    (rc = check_hooks(spec->name, spec->task->container->post_start,
			      spec->task->container->n_post_start, err)) != 0 ||
	    (rc = check_hooks(spec->name, spec->task->container->pre_stop,
			      spec->task->container->n_pre_stop, err)) != 0 ||
	    (rc = check_unique_targets(spec->name, "secret", spec->task->container->secrets,
				       spec->task->container->n_secrets, err)) != 0 ||
	    (rc = check_unique_targets(spec->name, "config", spec->task->container->configs,
				       spec->task->container->n_configs, err)) != 0)
		return rc;
	if (secret_env_check_refs(spec->task->container, err) != 0 ||
	    backup_command_check(spec->before_backup, err) != 0)
		return sw_wrap(err, "service %s", spec->name);
	if (task_check_options(spec->task, err) != 0) {
		sw_wrap(err, "service %s", spec->name);
		return SW_EINVAL;
	}
	return ctl_check_ports(spec, err);
}
