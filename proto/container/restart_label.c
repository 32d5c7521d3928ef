#include "proto/container/restart_label.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

static bool has_label(Pb__KeyValue *const *labels, size_t n)
{
	return sw_streq(msg_kv_get(labels, n, RESTART_LABEL) ?: "", RESTART_UNLESS_STOPPED);
}

bool restart_label_is_set(const Pb__TaskAssignment *a)
{
	return has_label(a->service_labels, a->n_service_labels);
}

bool restart_label_is_only_change(const Pb__ServiceSpec *deployed, const Pb__ServiceSpec *spec)
{
	if (spec->n_labels != deployed->n_labels + 1 || !has_label(spec->labels, spec->n_labels))
		return false;
	sw_autofree Pb__KeyValue **other_labels = sw_new_n(Pb__KeyValue *, spec->n_labels);
	Pb__ServiceSpec rest = *spec; /* borrows */

	rest.labels = other_labels;
	rest.n_labels = 0;
	for (size_t i = 0; i < spec->n_labels; i++)
		if (!sw_streq(spec->labels[i]->key, RESTART_LABEL))
			other_labels[rest.n_labels++] = spec->labels[i];
	return msg_equal(&deployed->base, &rest.base);
}
