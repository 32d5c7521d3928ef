/*
 * Fills a store with everything that can be sent to an agent: a service, a task on a node, and the
 * credentials for the registry that holds the service's image.
 */
#pragma once

#include "base/mem.h"
#include "manager/store/tx.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* The IDs of the objects in the store. */
enum { SERVICE_ID = 101, REVISION_ID, TASK_ID, REGISTRY_ID };

/* Commits and frees `tx`. Increments *index, the Raft index of the last commit. */
static inline void commit_to_store(struct store *s, uint64_t *index, struct store_tx *tx)
{
	sw_autofree uint8_t *entry = NULL;
	size_t n = store_tx_pack(tx, &entry);

	store_tx_free(tx);
	assert_int_equal(store_apply(s, ++*index, entry, n, NULL), 0);
}

/* Adds the service, a revision of its task spec, and a task that is assigned to the node. */
static inline void add_service_and_task(struct store_tx *tx, uint64_t node_id)
{
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r = sw_new(Pb__Revision);
	Pb__Task *t = sw_new(Pb__Task);

	pb__service__init(s);
	s->id = SERVICE_ID;
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	pb__revision__init(r);
	r->id = REVISION_ID;
	r->service_id = SERVICE_ID;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	r->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(r->task->container);
	msg_set_str(&r->task->container->image, "reg:5000/app");
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	pb__task__init(t);
	t->id = TASK_ID;
	t->service_id = SERVICE_ID;
	t->revision_id = REVISION_ID;
	t->node_id = node_id;
	t->state = PB__TASK_STATE__TASK_ASSIGNED;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
}

/* Sets the registry's credentials, creating the registry if necessary. */
static inline void set_registry_auth(struct store *s, uint64_t *index, const char *auth)
{
	struct store_tx *tx = store_tx_new(s, 1);
	Pb__Registry *r;

	if (store_registry(s, REGISTRY_ID) != NULL) {
		r = store_tx_edit(tx, PB__KIND__KIND_REGISTRY, REGISTRY_ID);
	} else {
		r = sw_new(Pb__Registry);
		pb__registry__init(r);
		r->id = REGISTRY_ID;
		r->spec = sw_new(Pb__RegistrySpec);
		pb__registry_spec__init(r->spec);
		msg_set_str(&r->spec->name, "reg:5000");
		store_tx_create(tx, PB__KIND__KIND_REGISTRY, r);
	}
	msg_set_str(&r->spec->auth, auth);
	commit_to_store(s, index, tx);
}
