#include "proto/grant.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"

#include <fnmatch.h>
#include <string.h>
#include <strings.h>

/*
 * A grant gives containers a privilege. Each needs_* function checks whether a container needs a
 * particular grant.
 */
static bool needs_privileged(const Pb__ContainerSpec *c)
{
	return c->privileged;
}

static bool needs_host_pid(const Pb__ContainerSpec *c)
{
	return sw_streq(c->pid_mode, "host");
}

static bool needs_host_ipc(const Pb__ContainerSpec *c)
{
	return sw_streq(c->ipc_mode, "host");
}

static bool needs_host_cgroupns(const Pb__ContainerSpec *c)
{
	return sw_streq(c->cgroupns_mode, "host");
}

/* No container has a user namespace. The grant's name stays valid in agent.conf. */
static bool needs_host_userns(const Pb__ContainerSpec *c)
{
	(void)c;
	return false;
}

const char *find_unconfining_option(const Pb__ContainerSpec *c)
{
	/* A profile replaces the default one, so it can allow as much as having none. */
	if (!sw_is_empty(c->seccomp_profile))
		return "a seccomp profile";
	/* No container has SELinux labels, so an option about those loosens nothing. */
	for (size_t i = 0; i < c->n_security_opt; i++)
		if (strstr(c->security_opt[i], "unconfined") != NULL &&
		    sw_skip_prefix(c->security_opt[i], "label") == NULL)
			return c->security_opt[i];
	return NULL;
}

static bool needs_unconfined(const Pb__ContainerSpec *c)
{
	return find_unconfining_option(c) != NULL;
}

static const char devices_grant[] = "devices";

static const struct grant {
	const char *name;
	bool (*is_needed)(const Pb__ContainerSpec *c);
} grants[] = {
	{"privileged", needs_privileged},   {"pid-host", needs_host_pid},
	{"ipc-host", needs_host_ipc},       {"cgroupns-host", needs_host_cgroupns},
	{"userns-host", needs_host_userns}, {"unconfined", needs_unconfined},
};

static bool is_granted(const char *name, char *const *allowed, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(allowed[i], name))
			return true;
	return false;
}

static bool is_device_allowed(const char *path, char *const *allowed, size_t n)
{
	/* Any container may create and open these (runtime/container/devices.c). */
	static char *const harmless[] = {"/dev/net/tun", "/dev/null",    "/dev/zero", "/dev/full",
					 "/dev/random",  "/dev/urandom", NULL};

	if (sw_strv_has(harmless, path))
		return true;
	for (size_t i = 0; i < n; i++) {
		const char *pattern = sw_skip_prefix(allowed[i], "devices=");

		/*
		 * A path that contains ".." never matches, because a wildcard could otherwise lead
		 * outside the allowed directory.
		 */
		if (pattern != NULL && strstr(path, "/..") == NULL &&
		    fnmatch(pattern, path, FNM_PATHNAME) == 0)
			return true;
	}
	return is_granted(devices_grant, allowed, n);
}

const char *find_ungranted_privilege(const Pb__ContainerSpec *c, char *const *allowed, size_t n)
{
	for (size_t i = 0; c != NULL && i < SW_COUNT(grants); i++)
		if (grants[i].is_needed(c) && !is_granted(grants[i].name, allowed, n))
			return grants[i].name;
	/* A rule names numbers, which no pattern for paths can vouch for. */
	if (c != NULL && c->n_device_cgroup_rules > 0 && !is_granted(devices_grant, allowed, n))
		return devices_grant;
	for (size_t i = 0; c != NULL && i < c->n_devices; i++)
		if (!is_device_allowed(c->devices[i]->source, allowed, n))
			return devices_grant;
	return NULL;
}

int grant_validate(const char *text, struct sw_error *err)
{
	struct sw_buf known_names = SW_BUF_INIT(512);
	bool is_known = sw_streq(text, devices_grant) || sw_skip_prefix(text, "devices=/") != NULL;
	int rc = 0;

	for (size_t i = 0; i < SW_COUNT(grants); i++) {
		is_known |= sw_streq(text, grants[i].name);
		sw_buf_addf(&known_names, "%s, ", grants[i].name);
	}
	if (!is_known)
		rc = sw_fail(err, SW_EINVAL,
			     "invalid --allow value \"%.80s\": expected %s%s or devices=/PATTERN",
			     text, sw_buf_str(&known_names), devices_grant);
	sw_buf_fini(&known_names);
	return rc;
}

bool label_reaches_beyond_project(const char *key)
{
	return strncasecmp(key, "traefik.", strlen("traefik.")) == 0 ||
	       sw_streq(key, STACK_LABEL) || sw_streq(key, COMPOSE_PROJECT_LABEL);
}
