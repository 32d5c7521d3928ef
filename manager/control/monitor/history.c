/* Implements the History method, which asks the nodes for their shares (manager/history). */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "base/str.h"
#include "manager/control/operator/visible.h"
#include "manager/history/summary.h"
#include "proto/methods.h"
#include "proto/monitor/history_figures.h"
#include "proto/msg.h"

enum { TIMEOUT_MS = 10000 };

static const struct rpc_method node_method = {RPC_Peer_History};

struct history_query {
	struct ctl_fanout fanout;
	struct summary *summary;
	uint64_t *node_ids; /* in ascending order, in which they are asked */
	Pb__HistoryKind kind;
	struct sw_strmap own_names; /* the services that have run in a scoped caller's projects */
};

/* A service's name can pass from one project to another, so each step has its own owner. */
static bool keep_own_steps(void *item, const void *rights)
{
	Pb__HistoryRow *row = item;
	size_t n_kept = 0;

	if (row->n_values != row->n_steps * SERVICE_N_FIGURES)
		return false;
	for (size_t i = 0; i < row->n_steps; i++) {
		const uint64_t *cell = row->values + i * SERVICE_N_FIGURES;
		sw_autofree char *stack =
			sw_strndup(row->name, strnlen(row->name, cell[SERVICE_STACK_LENGTH]));

		if (!rights_cover(rights, stack))
			continue;
		memmove(row->values + n_kept * SERVICE_N_FIGURES, cell,
			SERVICE_N_FIGURES * sizeof *cell);
		row->steps[n_kept++] = row->steps[i];
	}
	row->n_steps = n_kept;
	row->n_values = n_kept * SERVICE_N_FIGURES;
	return n_kept > 0;
}

/* A mark names no project, so it counts as the service's only if it is not older. */
static bool is_mark_of(void *mark, const void *service)
{
	return service != NULL && ((const Pb__HistoryMark *)mark)->time_ms >=
					  ((const Pb__Service *)service)->created_ms;
}

static bool keep_own_history(void *item, const void *arg)
{
	const struct history_query *query = arg;
	const struct rights rights = ctl_fanout_rights(&query->fanout);
	Pb__History *h = item;
	const char *name = query->kind == PB__HISTORY_KIND__HISTORY_SERVICE ? h->name : h->service;
	const void *service = store_find_by_name(rights.store, PB__KIND__KIND_SERVICE, name);

	msg_filter(h->marks, &h->n_marks, is_mark_of, service);
	if (service != NULL)
		return visible_to(&rights, PB__KIND__KIND_SERVICE, service);
	return query->kind == PB__HISTORY_KIND__HISTORY_NODE ||
	       sw_strmap_has(&query->own_names, h->name);
}

static void record_node_reply(struct ctl_fanout *fanout, size_t index, const ProtobufCMessage *m,
			      const char *error)
{
	struct history_query *query = container_of(fanout, struct history_query, fanout);
	const struct rights rights = ctl_fanout_rights(fanout);
	sw_automsg Pb__NodeHistory *own = NULL;

	if (m != NULL && rights.is_scoped && query->kind == PB__HISTORY_KIND__HISTORY_SERVICE) {
		own = msg_clone(m);
		msg_filter(own->rows, &own->n_rows, keep_own_steps, &rights);
		for (size_t i = 0; i < own->n_rows && i < HISTORY_SUBJECTS_MAX; i++)
			sw_strmap_set(&query->own_names, own->rows[i]->name, query);
		m = &own->base;
	}
	summary_add_node(query->summary, query->node_ids[index], (const Pb__NodeHistory *)m, error);
}

static void complete_reply(struct ctl_fanout *fanout)
{
	struct history_query *query = container_of(fanout, struct history_query, fanout);
	Pb__HistoryReply *reply = (Pb__HistoryReply *)fanout->reply;

	summary_finish(query->summary, reply);
	if (ctl_fanout_rights(fanout).is_scoped)
		msg_filter(reply->histories, &reply->n_histories, keep_own_history, query);
	sw_strmap_fini(&query->own_names, NULL);
	free(query->node_ids);
}

void ctl_on_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	const struct store *store = c->env.store;
	const struct store_object *o;
	struct history_query *query;
	struct summary *summary;
	struct sw_error err;
	size_t n_nodes = 0;

	if (summary_new(store, (const Pb__HistoryRequest *)m, sw_wall_ms(), &summary, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	query = sw_new(struct history_query);
	query->summary = summary;
	query->kind = summary_request(summary)->kind;
	query->node_ids = sw_new_n(uint64_t, store_count(store, PB__KIND__KIND_NODE) + 1);
	for (struct store_iter it = {0}; (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (summary_needs_node(summary, (const Pb__Node *)o))
			query->node_ids[n_nodes++] = o->id;
	query->fanout = (struct ctl_fanout){
		.method = &node_method,
		.timeout_ms = TIMEOUT_MS,
		.node_ids = query->node_ids,
		.n_node_ids = n_nodes ?: 1, /* no node has the ID 0 */
		.request = &summary_request(summary)->base,
		.reply = msg_new(&pb__history_reply__descriptor),
		.on_reply = record_node_reply,
		.on_complete = complete_reply,
	};
	ctl_ask_nodes(c, s, &query->fanout);
}
