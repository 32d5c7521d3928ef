#include "manager/control/deploy/stack_checks.h"

#include "base/mem.h"

static size_t size_without_contents(const Pb__StackSpec *spec)
{
	size_t size = protobuf_c_message_get_packed_size(&spec->base);

	for (size_t i = 0; i < spec->n_secrets; i++)
		size -= spec->secrets[i]->data.len;
	for (size_t i = 0; i < spec->n_configs; i++)
		size -= spec->configs[i]->data.len;
	return size;
}

int stack_check_limits(const Pb__StackSpec *spec, struct sw_error *err)
{
	const struct {
		const char *kind;
		size_t n;
	} lists[] = {
		{"services", spec->n_services}, {"networks", spec->n_networks},
		{"volumes", spec->n_volumes},   {"secrets", spec->n_secrets},
		{"configs", spec->n_configs},   {"backups and standbys", spec->n_volume_policies}};

	for (size_t i = 0; i < SW_COUNT(lists); i++)
		if (lists[i].n > STACK_OBJECTS_MAX)
			return sw_fail(err, SW_ETOOBIG,
				       "stack %.64s has %zu %s, and the limit is %d: split it into "
				       "several stacks",
				       spec->name, lists[i].n, lists[i].kind, STACK_OBJECTS_MAX);
	size_t size = size_without_contents(spec);

	if (size > SPEC_MAX_BYTES)
		return sw_fail(err, SW_ETOOBIG,
			       "the definition of stack %.64s has %zu bytes, and the limit is %d: "
			       "split it into several stacks",
			       spec->name, size, SPEC_MAX_BYTES);
	return 0;
}

int stack_check_intent(const Pb__StackApplyRequest *r, struct sw_error *err)
{
	static const Pb__DeployIntent no_intent = PB__DEPLOY_INTENT__INIT;
	const Pb__DeployIntent *intent = r->intent ?: &no_intent;
	const size_t lengths[] = {
		r->n_unselected,          intent->n_named,           intent->n_without_restart,
		intent->n_config_hashes,  intent->n_built,           intent->n_rebuilds,
		intent->n_named_networks, intent->n_untraced_hashes, intent->n_build_contexts};

	for (size_t i = 0; i < SW_COUNT(lengths); i++)
		if (lengths[i] > STACK_OBJECTS_MAX)
			return sw_fail(
				err, SW_ETOOBIG,
				"the deploy of stack %.64s names %zu services, and the limit "
				"is %d: split it into several stacks",
				r->spec->name, lengths[i], STACK_OBJECTS_MAX);
	if (protobuf_c_message_get_packed_size(&intent->base) > INTENT_MAX_BYTES)
		return sw_fail(err, SW_ETOOBIG,
			       "the deploy of stack %.64s lists more than %d bytes of services: "
			       "split it into several stacks",
			       r->spec->name, INTENT_MAX_BYTES);
	if ((unsigned)intent->recreate > PB__RECREATE__RECREATE_NONE)
		return sw_fail(err, SW_EUNSUPP,
			       "unknown choice %d of services to recreate: upgrade the managers",
			       intent->recreate);
	return 0;
}

int stack_check_dependencies(const struct stack_index *index, struct sw_error *err)
{
	const Pb__ServiceSpec *cyclic;

	for (size_t i = 0; i < index->spec->n_services; i++) {
		const Pb__ServiceSpec *s = index->spec->services[i];

		for (size_t k = 0; k < s->n_depends_on; k++)
			if (stack_index_find(index, s->depends_on[k]->service) == NULL)
				return sw_fail(
					err, SW_ENOTFOUND,
					"service %s depends on %s, which is not in the stack",
					s->name, s->depends_on[k]->service);
	}
	free(stack_index_order(index, &cyclic));
	if (cyclic != NULL)
		return sw_fail(err, SW_EINVAL, "circular depends_on: service %s depends on itself",
			       cyclic->name);
	return 0;
}
