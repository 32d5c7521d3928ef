/*
 * A fixture (struct world) with a manager's store, and helpers that change the store as an
 * operator's requests would.
 */
#pragma once

#include "base/id.h"
#include "base/mem.h"
#include "manager/control/internal.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

struct world {
	struct control control;
	struct store *store;
	struct sw_rand rand;
	uint64_t log_index; /* the index of the last committed entry */
	int64_t now_ms;
	struct sw_error err; /* why the last request was refused */
};

static inline void commit(struct world *w, struct store_tx *tx)
{
	uint8_t *entry;
	size_t entry_size = store_tx_pack(tx, &entry);

	assert_int_equal(store_apply(w->store, ++w->log_index, entry, entry_size, NULL), 0);
	free(entry);
}

static inline struct world *world_new(void)
{
	struct world *w = sw_new(struct world);
	Pb__Cluster *cluster = sw_new(Pb__Cluster);
	struct store_tx *tx;

	w->store = store_new();
	sw_rand_init(&w->rand, 7);
	w->now_ms = 1000000;
	w->control.env.store = w->store;
	w->control.env.leader = leader_new(w->store, 1);
	w->control.env.proposer.rand = &w->rand;
	tx = store_tx_new(w->store, w->now_ms);
	pb__cluster__init(cluster);
	cluster->id = 1;
	cluster->format_version = newest_supported_format;
	cluster_set_defaults(cluster);
	cluster->subnet_size = CLUSTER_DEFAULT_SUBNET_SIZE;
	msg_add_str(&cluster->address_pools, &cluster->n_address_pools, "10.0.0.0/8");
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, cluster);
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, 0);
	return w;
}

static inline void world_free(struct world *w)
{
	leader_free(w->control.env.leader);
	store_free(w->store);
	free(w);
}

/* The type of the ctl_tx_for_* functions, which turn a request into a transaction. */
typedef int (*build_tx_fn)(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err);

/* Handles the request and, if it is accepted, commits the resulting transaction. */
static inline int handle_request(struct world *w, build_tx_fn build_tx, const void *request,
				 void *reply)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	int rc;

	w->err = (struct sw_error){0};
	rc = build_tx(&w->control, tx, request, reply, &w->err) ?: http_check_tx(tx, &w->err) ?: store_tx_check_format_version(tx, &w->err);
	if (rc == 0 && !store_tx_is_empty(tx))
		commit(w, tx);
	store_tx_free(tx);
	return rc;
}

/* Runs the leader's loop until it has nothing left to do. This also removes unused objects. */
static inline void run_until_idle(struct world *w)
{
	struct store_tx *tx;

	w->now_ms++;
	while ((tx = leader_compute_pass(w->control.env.leader, w->now_ms, (uint64_t)w->now_ms)) !=
	       NULL) {
		commit(w, tx);
		store_tx_free(tx);
		leader_finish_pass(w->control.env.leader, 0);
	}
}

/* ---- specs ---- */

static inline Pb__ServiceSpec *new_service(const char *name, const char *image)
{
	Pb__ServiceSpec *s = sw_new(Pb__ServiceSpec);

	pb__service_spec__init(s);
	msg_set_str(&s->name, name);
	s->replicas = 1;
	s->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(s->task);
	s->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(s->task->container);
	msg_set_str(&s->task->container->image, image);
	return s;
}

static inline void use_secret(Pb__ServiceSpec *s, const char *name)
{
	Pb__FileRef *r = sw_new(Pb__FileRef);

	pb__file_ref__init(r);
	msg_set_str(&r->name, name);
	msg_set_str(&r->target, name);
	msg_add(&s->task->container->secrets, &s->task->container->n_secrets, r);
}

static inline Pb__SecretSpec *new_secret(const char *name, const char *data)
{
	Pb__SecretSpec *s = sw_new(Pb__SecretSpec);

	pb__secret_spec__init(s);
	msg_set_str(&s->name, name);
	s->data.data = (uint8_t *)sw_strdup(data);
	s->data.len = strlen(data);
	return s;
}

/*
 * Returns the stack "shop". Its service "shop_web" runs `image` and uses the secret "shop_key",
 * which contains `secret_data`. Its service "shop_db" uses no secret.
 */
static inline Pb__StackSpec *new_stack(const char *image, const char *secret_data)
{
	Pb__StackSpec *s = sw_new(Pb__StackSpec);
	Pb__ServiceSpec *web = new_service("shop_web", image);

	pb__stack_spec__init(s);
	msg_set_str(&s->name, "shop");
	use_secret(web, "shop_key");
	msg_add(&s->secrets, &s->n_secrets, new_secret("shop_key", secret_data));
	msg_add(&s->services, &s->n_services, web);
	msg_add(&s->services, &s->n_services, new_service("shop_db", "db:1"));
	return s;
}

static inline int try_deploy(struct world *w, Pb__StackSpec *spec, bool prune, bool dry_run,
			     Pb__StackApplyReply *reply)
{
	Pb__StackApplyRequest request = PB__STACK_APPLY_REQUEST__INIT;

	request.spec = spec;
	request.prune = prune;
	request.dry_run = dry_run;
	return handle_request(w, ctl_tx_for_stack_apply, &request, reply);
}

static inline Pb__StackApplyReply *new_stack_apply_reply(void)
{
	Pb__StackApplyReply *r = sw_new(Pb__StackApplyReply);

	pb__stack_apply_reply__init(r);
	return r;
}

/* Deploys the stack, asserts success, and frees the spec. The caller frees the reply. */
static inline Pb__StackApplyReply *deploy_and_get_reply(struct world *w, Pb__StackSpec *spec)
{
	Pb__StackApplyReply *r = new_stack_apply_reply();

	if (try_deploy(w, spec, /* prune */ false, /* dry_run */ false, r) != 0)
		fail_msg("%s", w->err.msg);
	msg_free(&spec->base);
	return r;
}

static inline void deploy_successfully(struct world *w, Pb__StackSpec *spec)
{
	msg_free(&deploy_and_get_reply(w, spec)->base);
}

static inline const Pb__Service *find_service(struct world *w, const char *name)
{
	return (const Pb__Service *)store_find_by_name(w->store, PB__KIND__KIND_SERVICE, name);
}

static inline const Pb__Secret *find_secret(struct world *w, const char *name)
{
	return (const Pb__Secret *)store_find_by_name(w->store, PB__KIND__KIND_SECRET, name);
}

static inline bool secret_data_equals(const Pb__Secret *s, const char *data)
{
	return s->spec->data.len == strlen(data) &&
	       memcmp(s->spec->data.data, data, strlen(data)) == 0;
}

/* Publishes the service's port 80 as port `published`. */
static inline void publish_port(Pb__ServiceSpec *s, uint32_t published, Pb__PublishMode mode)
{
	Pb__PortConfig *p = sw_new(Pb__PortConfig);

	pb__port_config__init(p);
	p->target = 80;
	p->published = published;
	p->mode = mode;
	msg_add(&s->ports, &s->n_ports, p);
}

/* Attaches the service to the network. If `address` is empty, the cluster chooses one. */
static inline void join_network(Pb__ServiceSpec *s, const char *network, const char *address)
{
	Pb__NetworkAttachment *attachment = sw_new(Pb__NetworkAttachment);

	pb__network_attachment__init(attachment);
	msg_set_str(&attachment->name, network);
	msg_set_str(&attachment->ipv4_address, address);
	msg_add(&s->task->networks, &s->task->n_networks, attachment);
}

static inline int create_secret(struct world *w, const char *name, size_t data_size,
				const char *template_driver)
{
	Pb__SecretCreateRequest request = PB__SECRET_CREATE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	Pb__SecretSpec s = PB__SECRET_SPEC__INIT;
	sw_autofree uint8_t *data = sw_alloc(data_size + 1);

	memset(data, 'x', data_size + 1);
	s.name = (char *)name;
	s.data = (ProtobufCBinaryData){data_size, data};
	s.template_driver = (char *)template_driver;
	request.spec = &s;
	return handle_request(w, ctl_tx_for_secret_create, &request, &reply);
}
