#include "proto/deploy/optional_settings.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/container/container_options.h"
#include "proto/format_features.h"
#include "proto/msg.h"

static void drop_text(char **field, char ***warnings, const char *warning)
{
	if (**field != 0)
		*warnings = sw_strv_add(*warnings, warning);
	msg_set_str(field, "");
}

static void drop_hooks(Pb__Hook **hooks, size_t *n, char ***warnings, const char *warning)
{
	if (*n > 0)
		*warnings = sw_strv_add(*warnings, warning);
	while (*n > 0)
		msg_free(&hooks[--*n]->base);
}

/* The Docker API ignored more than stack files did. */
static void drop_limits(Pb__Resources *limits, bool from_api, char ***warnings)
{
	if (limits->cpu_period_us != 0)
		*warnings = sw_strv_add(*warnings, "cpu_period" OLD_FORMAT);
	limits->cpu_period_us = 0;
	if (limits->block_io != NULL)
		*warnings = sw_strv_add(*warnings, "blkio_config" OLD_FORMAT);
	msg_free((ProtobufCMessage *)take_ptr(&limits->block_io));
	if (!from_api)
		return;
	if (limits->cpu_shares != 0)
		*warnings = sw_strv_add(*warnings, "CpuShares" OLD_FORMAT);
	limits->cpu_shares = 0;
	if (limits->memory_swap != 0)
		*warnings = sw_strv_add(*warnings, "MemorySwap" OLD_FORMAT);
	limits->memory_swap = 0;
	drop_text(&limits->cpuset, warnings, "CpusetCpus" OLD_FORMAT);
}

char **optional_settings_drop(Pb__TaskSpec *task, struct optional_support support)
{
	Pb__ContainerSpec *c = task->container;
	char **warnings = NULL;

	if (c->n_device_cgroup_rules > 0 && !(support.new_format && support.device_rules)) {
		warnings = sw_strv_add(warnings,
				       support.new_format
					       ? "device_cgroup_rules has no effect: add \"allow = "
						 "devices\" to the node's agent.conf"
					       : "device_cgroup_rules" OLD_FORMAT);
		while (c->n_device_cgroup_rules > 0)
			free(c->device_cgroup_rules[--c->n_device_cgroup_rules]);
	}
	if (support.new_format && !support.unconfined && task->standalone != NULL)
		drop_text(&c->seccomp_profile, &warnings,
			  "a seccomp profile has no effect: add \"allow = unconfined\" to the "
			  "node's agent.conf");
	if (support.new_format)
		return warnings;
	drop_hooks(c->post_start, &c->n_post_start, &warnings, "post_start" OLD_FORMAT);
	drop_hooks(c->pre_stop, &c->n_pre_stop, &warnings, "pre_stop" OLD_FORMAT);
	for (size_t i = 0; i < task->n_networks; i++)
		drop_text(&task->networks[i]->interface_name, &warnings,
			  "interface_name" OLD_FORMAT);
	if (c->n_annotations > 0)
		warnings = sw_strv_add(warnings, "annotations" OLD_FORMAT);
	while (c->n_annotations > 0)
		msg_free(&c->annotations[--c->n_annotations]->base);
	for (size_t i = 0; i < c->n_mounts; i++)
		drop_text(&c->mounts[i]->recursive, &warnings, "bind.recursive" OLD_FORMAT);
	if (task->standalone != NULL) {
		drop_text(&c->uts_mode, &warnings, "UTSMode" OLD_FORMAT);
		drop_text(&c->seccomp_profile, &warnings, "a seccomp profile" OLD_FORMAT);
	}
	if (task->limits != NULL && pb__resources__get_packed_size(task->limits) > 0) {
		drop_limits(task->limits, task->standalone != NULL, &warnings);
		/* An empty message would differ from the stored spec, and so replace the tasks. */
		if (pb__resources__get_packed_size(task->limits) == 0)
			msg_free(&take_ptr(&task->limits)->base);
	}
	return warnings;
}

bool optional_settings_present(const Pb__TaskSpec *task)
{
	sw_automsg Pb__TaskSpec *copy = msg_clone_of(Pb__TaskSpec, task);
	sw_autostrv char **warnings = optional_settings_drop(copy, (struct optional_support){0});

	return warnings != NULL;
}

const char *optional_settings_drop_recursion(Pb__ContainerSpec *c, uint32_t format)
{
	if (format_has(format, FEATURE_WRITABLE_SUBMOUNTS) || !container_has_writable_submounts(c))
		return NULL;
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_streq(c->mounts[i]->recursive, "writable"))
			msg_set_str(&c->mounts[i]->recursive, "");
	return "\"recursive: writable\" has no effect until the cluster uses format version 0.5";
}

bool node_allows(const Pb__NodeDescription *d, const char *grant)
{
	for (size_t i = 0; d != NULL && i < d->n_privileges; i++)
		if (sw_streq(d->privileges[i], grant))
			return true;
	return false;
}
