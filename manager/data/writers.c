#include "manager/data/writers.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"

/* Returns NULL unless the service has a container_name and several replicas. */
static const char *name_if_scaled(const Pb__Service *s)
{
	if (s == NULL || s->removing || s->spec->replicas < 2 ||
	    s->spec->mode != PB__SERVICE_MODE__REPLICATED)
		return NULL;
	const char *name = msg_kv_get(s->spec->labels, s->spec->n_labels, CONTAINER_NAME_LABEL);

	return sw_is_empty(name) ? NULL : name;
}

/* A project's code and settings are often mounted without ":ro". They are data once a task has written there. */
static bool writes_data(const struct store_tx *tx, const Pb__Service *s, const struct tie *tie)
{
	if (tie->hold == HOLD_NONE || tie->mount_index == SIZE_MAX)
		return false;
	const Pb__Mount *m = s->spec->task->container->mounts[tie->mount_index];
	bool is_sent = m->project != NULL && *m->project->tree != 0;

	return !m->read_only && (!is_sent || copies_any_is_written(tx, tie->name));
}

/* Whether `old` already had as many writers of the data, as a release before 0.5 allowed. */
static bool was_shared(const Pb__Service *old, const Pb__Service *new, const char *name)
{
	return name_if_scaled(old) != NULL &&
	       old->spec->replicas >= new->spec->replicas &&tie_hold_on_slot(old, 2, name) !=
		       HOLD_NONE;
}

static int check_service(const struct store_tx *tx, const Pb__Service *old, const Pb__Service *new,
			 struct sw_error *err)
{
	const char *container_name = name_if_scaled(new);

	if (container_name == NULL)
		return 0;
	sw_auto(ties) struct ties first = ties_of_slot(new, 1), second = ties_of_slot(new, 2);

	for (size_t i = 0; i < second.n; i++) {
		const struct tie *tie = &second.items[i];
		bool is_shared = ties_find(&first, tie->name) != NULL && writes_data(tx, new, tie);

		if (!is_shared || was_shared(old, new, tie->name))
			continue;
		sw_autofree char *data = tie_describe(tie);

		return sw_fail(
			err, SW_EPRECOND,
			"service %s has the container_name %.64s, so it can't be scaled: its "
			"replicas would all write to %.150s, which destroys a database. If "
			"they can share these files, remove container_name",
			new->spec->name, container_name, data);
	}
	return 0;
}

int writers_check_tx(const struct store_tx *tx, struct sw_error *err)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		const Pb__Service *old = (const Pb__Service *)c.old;

		if (check_service(tx, old, (const Pb__Service *)c.new, err) != 0)
			return err->code;
	}
	return 0;
}
