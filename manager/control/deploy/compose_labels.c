#include "manager/control/deploy/compose_labels.h"

#include "base/str.h"
#include "manager/control/internal.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/msg_merge.h"

#define NETWORK_KEY_LABEL "com.docker.compose.network"
#define VOLUME_KEY_LABEL  "com.docker.compose.volume"

/* An object's key in the file is not sent, so one with a `name` of its own goes by that. */
static void add_labels(Pb__KeyValue ***labels, size_t *n, const char *key_label,
		       const char *project, const char *name)
{
	const char *rest = sw_skip_prefix(name, project);

	msg_kv_set(labels, n, key_label, rest != NULL && *rest == '_' ? rest + 1 : name);
	msg_kv_set(labels, n, COMPOSE_PROJECT_LABEL, project);
	msg_kv_set(labels, n, COMPOSE_VERSION_LABEL, COMPOSE_VERSION);
}

bool compose_labels_match_networks(const Pb__NetworkSpec *a, const Pb__NetworkSpec *b)
{
	sw_automsg Pb__NetworkSpec *x = msg_clone(&a->base), *y = msg_clone(&b->base);

	add_labels(&x->labels, &x->n_labels, NETWORK_KEY_LABEL, "", "");
	add_labels(&y->labels, &y->n_labels, NETWORK_KEY_LABEL, "", "");
	return msg_equal(&x->base, &y->base);
}

bool compose_labels_match_volumes(const Pb__VolumeSpec *a, const Pb__VolumeSpec *b)
{
	sw_automsg Pb__VolumeSpec *x = msg_clone(&a->base), *y = msg_clone(&b->base);

	add_labels(&x->labels, &x->n_labels, VOLUME_KEY_LABEL, "", "");
	add_labels(&y->labels, &y->n_labels, VOLUME_KEY_LABEL, "", "");
	return msg_lists_equal_unordered((ProtobufCMessage *const *)x->labels, x->n_labels,
					 (ProtobufCMessage *const *)y->labels, y->n_labels);
}

static void label_network(struct store_tx *tx, const char *project, uint64_t id)
{
	const Pb__Network *old = store_tx_get(tx, PB__KIND__KIND_NETWORK, id);

	if (msg_kv_get(old->spec->labels, old->spec->n_labels, COMPOSE_PROJECT_LABEL) != NULL)
		return;
	Pb__NetworkSpec *spec =
		((Pb__Network *)store_tx_edit(tx, PB__KIND__KIND_NETWORK, id))->spec;

	add_labels(&spec->labels, &spec->n_labels, NETWORK_KEY_LABEL, project, spec->name);
}

static void label_volume(struct store_tx *tx, const char *project, uint64_t id,
			 const Pb__VolumeSpec *declared)
{
	const Pb__Volume *old = store_tx_get(tx, PB__KIND__KIND_VOLUME, id);
	sw_automsg Pb__VolumeSpec *spec = msg_clone(&old->spec->base);

	if (!sw_streq(msg_kv_get(spec->labels, spec->n_labels, STACK_LABEL) ?: "", project))
		return;
	while (spec->n_labels > 0)
		msg_free(&spec->labels[--spec->n_labels]->base);
	for (size_t i = 0; i < declared->n_labels; i++)
		msg_add(&spec->labels, &spec->n_labels, msg_clone(&declared->labels[i]->base));
	add_labels(&spec->labels, &spec->n_labels, VOLUME_KEY_LABEL, project, spec->name);
	if (msg_equal(&spec->base, &old->spec->base))
		return;
	Pb__Volume *edited = store_tx_edit(tx, PB__KIND__KIND_VOLUME, id);

	msg_free(&edited->spec->base);
	edited->spec = take_ptr(&spec);
}

void compose_labels_apply(struct store_tx *tx, const Pb__StackSpec *spec)
{
	uint64_t id;

	for (size_t i = 0; i < spec->n_networks; i++)
		if (ctl_find_by_name(tx, PB__KIND__KIND_NETWORK, spec->networks[i]->name, &id) == 0)
			label_network(tx, spec->name, id);
	for (size_t i = 0; i < spec->n_volumes; i++)
		if (ctl_find_by_name(tx, PB__KIND__KIND_VOLUME, spec->volumes[i]->name, &id) == 0)
			label_volume(tx, spec->name, id, spec->volumes[i]);
}
