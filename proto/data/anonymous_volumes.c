#include "proto/data/anonymous_volumes.h"

#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"

const char *const anonymous_policy_names[] = {"discard", "keep", "wait", NULL};

enum anonymous_policy anonymous_policy_of(Pb__KeyValue *const *labels, size_t n_labels)
{
	const char *value = msg_kv_get(labels, n_labels, ANONYMOUS_VOLUMES_LABEL);

	for (size_t i = 0; value != NULL && anonymous_policy_names[i] != NULL; i++)
		if (sw_streq(value, anonymous_policy_names[i]))
			return (enum anonymous_policy)i;
	bool is_in_stack = msg_kv_get(labels, n_labels, STACK_LABEL) != NULL;

	return is_in_stack ? ANONYMOUS_WAIT_IF_WRITTEN : ANONYMOUS_DISCARD;
}
