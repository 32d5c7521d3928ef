#include "proto/deploy/ungranted_settings.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

void setting_grants_add(struct setting_grants *grants, const Pb__NodeDescription *d)
{
	for (size_t i = 0; d != NULL && i < d->n_privileges; i++) {
		grants->devices |= sw_streq(d->privileges[i], "devices");
		grants->unconfined |= sw_streq(d->privileges[i], "unconfined");
	}
}

static bool is_container_with_profile(const Pb__TaskSpec *task)
{
	return task->standalone != NULL && *task->container->seccomp_profile != 0;
}

bool ungranted_settings_are_possible(const Pb__TaskSpec *task)
{
	return task->container->n_device_cgroup_rules > 0 || is_container_with_profile(task);
}

char **ungranted_settings_drop(Pb__TaskSpec *task, struct setting_grants grants)
{
	Pb__ContainerSpec *c = task->container;
	char **warnings = NULL;

	if (c->n_device_cgroup_rules > 0 && !grants.devices) {
		warnings = sw_strv_add(warnings, "device_cgroup_rules has no effect: add \"allow = "
						 "devices\" to the node's agent.conf");
		while (c->n_device_cgroup_rules > 0)
			free(c->device_cgroup_rules[--c->n_device_cgroup_rules]);
	}
	if (is_container_with_profile(task) && !grants.unconfined) {
		warnings = sw_strv_add(warnings, "a seccomp profile has no effect: add \"allow = "
						 "unconfined\" to the node's agent.conf");
		msg_set_str(&c->seccomp_profile, "");
	}
	return warnings;
}
