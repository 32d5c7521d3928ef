/*
 * Each step looks for one kind of difference, and takes it out of `rest`, a copy of the old spec.
 * What still differs in the end is a setting.
 */
#include "proto/deploy/spec_changes.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/deploy/rules.h"
#include "proto/msg.h"

static bool take_number(uint64_t *rest, uint64_t new)
{
	bool differs = *rest != new;

	*rest = new;
	return differs;
}

/* A lookup of the image gives its platforms along with its digest. */
static void take_platforms(Pb__TaskSpec *rest, const Pb__TaskSpec *new)
{
	if (rest->placement == NULL || new->placement == NULL)
		return;
	msg_free((ProtobufCMessage *)take_ptr(&rest->placement->image_platforms));
	if (new->placement->image_platforms != NULL)
		rest->placement->image_platforms =
			msg_clone(&new->placement->image_platforms->base);
}

static bool take_digest(Pb__TaskSpec *rest, const Pb__TaskSpec *new)
{
	const char *before = rest->container->image, *after = new->container->image;
	size_t name_len = strcspn(before, "@");

	if (sw_streq(before, after) || before[name_len] == 0 ||
	    strncmp(before, after, name_len + 1) != 0)
		return false;
	msg_set_str(&rest->container->image, after);
	take_platforms(rest, new);
	return true;
}

static bool take_files(const Pb__ContainerSpec *rest, const Pb__ContainerSpec *new)
{
	bool differs = false;

	for (size_t i = 0; i < rest->n_mounts && i < new->n_mounts; i++) {
		Pb__ProjectMount *before = rest->mounts[i]->project;
		const Pb__ProjectMount *after = new->mounts[i]->project;

		if (before == NULL || after == NULL)
			continue;
		differs |= take_number(&before->reset_id, after->reset_id);
		differs |= !sw_streq(before->tree, after->tree);
		msg_set_str(&before->tree, after->tree);
	}
	return differs;
}

static bool take_uses(const Pb__TaskSpec *rest, const Pb__TaskSpec *new)
{
	const Pb__ContainerSpec *before = rest->container, *after = new->container;
	bool differs = false;

	for (size_t i = 0; i < before->n_secrets && i < after->n_secrets; i++)
		differs |=
			take_number(&before->secrets[i]->object_id, after->secrets[i]->object_id);
	for (size_t i = 0; i < before->n_configs && i < after->n_configs; i++)
		differs |=
			take_number(&before->configs[i]->object_id, after->configs[i]->object_id);
	for (size_t i = 0; i < rest->n_networks && i < new->n_networks; i++)
		differs |=
			take_number(&rest->networks[i]->network_id, new->networks[i]->network_id);
	return differs;
}

struct spec_changes spec_changes_find(const Pb__ServiceSpec *old, const Pb__ServiceSpec *new)
{
	sw_automsg Pb__ServiceSpec *rest = msg_clone_of(Pb__ServiceSpec, old);
	struct spec_changes changes = {.rules = rules_of_service(old) != rules_of_service(new)};

	changes.digest = take_digest(rest->task, new->task);
	changes.files = take_files(rest->task->container, new->task->container);
	changes.uses = take_uses(rest->task, new->task);
	changes.replicas = take_number(&rest->replicas, new->replicas);
	if (changes.replicas) /* all replicas of a migration run at once */
		rest->max_concurrent = new->max_concurrent;
	changes.volumes = take_number(&rest->task->anonymous_volume_generation,
				      new->task->anonymous_volume_generation);
	rest->task->force_update = new->task->force_update;
	changes.settings = !msg_equal(&rest->base, &new->base);
	return changes;
}
