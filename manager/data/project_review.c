#include "manager/data/project_review.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companion_pool.h"
#include "manager/data/internal.h"
#include "manager/data/warnings.h"
#include "proto/container/compose_container.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

enum { LISTED_MAX = 6, TEXT_MAX_BYTES = 8192 };

struct review {
	const struct placement_forecast *forecast;
	const struct store *store;
	const struct store_tx *tx;
	Pb__StackApplyReply *reply;
	struct companion_pool before, after; /* the deploy */
	char **gateway_users;                /* the names for warn_of_gateway_users */
	size_t n_gateway_users;
};

static void add_warning(struct review *r, char *owned_text)
{
	msg_add_str(&r->reply->warnings, &r->reply->n_warnings, owned_text);
	free(owned_text);
}

/* Returns the node of the next task that this deploy leaves running, or NULL. */
static const Pb__Node *next_kept_node(const struct review *r, const Pb__Service *service,
				      struct store_iter *it)
{
	for (const Pb__Task *t; (t = store_next_service_task(r->store, service->id, it)) != NULL;)
		if (t->revision_id == service->revision_id && task_counts_as_replica(t) &&
		    store_node(r->store, t->node_id) != NULL)
			return store_node(r->store, t->node_id);
	return NULL;
}

/* ---- services that run together ---- */

static int compare_texts(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Sorts the items, and returns "a, b and c". */
static char *join_items(char **items, size_t n)
{
	struct sw_buf b = SW_BUF_INIT(TEXT_MAX_BYTES);
	size_t n_listed = n > LISTED_MAX ? LISTED_MAX - 1 : n;

	qsort(items, n, sizeof *items, compare_texts);
	for (size_t i = 0; i < n_listed; i++) {
		if (i > 0)
			sw_buf_add_str(&b, i + 1 < n ? ", " : " and ");
		sw_buf_add_str(&b, items[i]);
	}
	if (n_listed < n)
		sw_buf_addf(&b, " and %zu more", n - n_listed);
	return sw_buf_take(&b);
}

static char *describe_link(const struct companion *member)
{
	const struct tie *tie = member->link;
	const Pb__Mount *m =
		tie->kind == TIE_DIRECTORY
			? member->service->spec->task->container->mounts[tie->mount_index]
			: NULL;
	sw_autofree char *name = m != NULL && m->project != NULL ? project_mount_name(m) : NULL;

	return name != NULL ? sw_asprintf("%s (add :ro where it is only read)", name)
			    : tie_describe(tie);
}

static bool are_on_several_nodes(const struct review *r, const struct companions *c)
{
	const Pb__Node *first = NULL, *n;

	for (size_t i = 0; i < c->n; i++)
		for (struct store_iter it = {0};
		     (n = next_kept_node(r, c->members[i].service, &it)) != NULL; first = n)
			if (first != NULL && first != n)
				return true;
	return false;
}

/* Whether the group had as many members before this deploy. The user has then heard of it. */
static bool is_known_group(struct review *r, const struct companions *c)
{
	const Pb__Service *old = store_service(r->store, c->members[0].service->id);

	if (old == NULL)
		return false;
	sw_auto(companions) struct companions before = companion_pool_find(&r->before, old);

	return before.n == c->n;
}

/* If their constraints or data keep the members apart, review_add_warnings says so. */
static void describe_group(struct review *r, const struct companions *c)
{
	sw_autostrv char **names = NULL, **links = NULL;
	sw_autofree char *name_list = NULL, *link_list = NULL, *note = NULL;
	bool shares_host = false;

	for (size_t i = 0; i < c->n; i++) {
		const struct companion *m = &c->members[i];
		sw_autofree char *link = i > 0 ? describe_link(m) : NULL;

		if (spec_needs_several_nodes(m->service->spec))
			return;
		if (!m->service->one_off)
			names = sw_strv_add(names, m->service->spec->name);
		if (link != NULL && !sw_strv_has(links, link))
			links = sw_strv_add(links, link);
		shares_host |= i > 0 && m->link->kind > TIE_BRIDGE;
	}
	if (links == NULL || names == NULL || names[1] == NULL || companions_conflict(r->tx, c))
		return;
	name_list = join_items(names, sw_strv_len(names));
	link_list = join_items(links, sw_strv_len(links));
	if (!are_on_several_nodes(r, c))
		note = sw_asprintf("%s run on one node, because they share %s", name_list,
				   link_list);
	else if (shares_host) /* earlier releases spread these */
		add_warning(r, sw_asprintf("%s share %s, but run on different nodes: to bring them "
					   "together, use \"swarmctl up --force-recreate\"",
					   name_list, link_list));
	if (note != NULL && !is_known_group(r, c))
		msg_add_str(&r->reply->notes, &r->reply->n_notes, note);
}

/* ---- services that call a program on their host ---- */

/* Whether the group's node is the user's choice, or has the project's service on its network. */
static bool knows_its_host(const struct companions *c)
{
	for (size_t i = 0; i < c->n; i++) {
		const Pb__TaskSpec *spec = c->members[i].service->spec->task;
		bool is_pinned = spec->placement != NULL && spec->placement->n_constraints > 0;

		if (is_pinned || sw_streq(spec->network_mode, "host"))
			return true;
	}
	return false;
}

/* A service may change its node whenever it gets new tasks, so other deploys say nothing. */
static void note_gateway_users(struct review *r, const struct companions *c)
{
	if (knows_its_host(c))
		return;
	for (size_t i = 0; i < c->n; i++) {
		const Pb__Service *s = c->members[i].service;
		const Pb__Service *old = store_service(r->store, s->id);
		bool gets_new_tasks = old == NULL || old->revision_id != s->revision_id;
		bool is_global = s->spec->mode == PB__SERVICE_MODE__GLOBAL ||
				 s->spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;

		if (gets_new_tasks && !is_global && spec_uses_host_gateway(s->spec->task))
			msg_add_str(&r->gateway_users, &r->n_gateway_users, s->spec->name);
	}
}

static void warn_of_gateway_users(struct review *r)
{
	if (r->n_gateway_users == 0)
		return;
	sw_autofree char *names = join_items(r->gateway_users, r->n_gateway_users);

	add_warning(r, sw_asprintf("%s may run on any node, and host-gateway leads only to that "
				   "node: to reach a program on one host, add a placement "
				   "constraint such as \"node.hostname == NAME\"",
				   names));
	while (r->n_gateway_users > 0)
		free(r->gateway_users[--r->n_gateway_users]);
	free(r->gateway_users);
}

/* ---- services that read the Docker socket ---- */

static bool is_manager(const Pb__Node *n)
{
	return n->role == PB__NODE_ROLE__MANAGER;
}

static bool a_manager_suits(const struct review *r, const struct companions *c)
{
	struct store_iter it = {0};

	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(r->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		bool suits = is_manager(n);

		for (size_t i = 0; suits && i < c->n; i++)
			suits = r->forecast->is_eligible(c->members[i].service->spec->task, n);
		if (suits)
			return true;
	}
	return false;
}

/* Returns a worker on which the service runs, or to which its data draws it, or NULL. */
static const Pb__Node *find_worker(const struct review *r, const Pb__Service *service)
{
	const Pb__Node *n;

	for (struct store_iter it = {0}; (n = next_kept_node(r, service, &it)) != NULL;)
		if (!is_manager(n))
			return n;
	n = store_node(r->store, r->forecast->find_home(r->forecast->arg, r->tx, service));
	return n != NULL && !is_manager(n) ? n : NULL;
}

static void check_socket_reader(struct review *r, const struct companions *c)
{
	const Pb__Service *service = c->members[0].service;
	const Pb__Node *worker;

	if (!a_manager_suits(r, c))
		add_warning(r, sw_asprintf("service %s: on a worker, the Docker socket shows only "
					   "that node's containers, and no manager is both active "
					   "and allowed by the constraints on it or on the "
					   "services that it runs with",
					   service->spec->name));
	else if ((worker = find_worker(r, service)) != NULL)
		add_warning(r, sw_asprintf("service %s: on the worker %s, the Docker socket shows "
					   "only that node's containers; to see all, add the "
					   "placement constraint \"node.role == manager\"",
					   service->spec->name,
					   review_node_name(r->store, worker->id)));
}

void project_review(const struct placement_forecast *forecast, const struct store_tx *tx,
		    const uint64_t *service_ids, size_t n_services, Pb__StackApplyReply *reply)
{
	const struct store *store = store_tx_get_store(tx);
	struct store_tx *unchanged = store_tx_new(store, 0);
	struct review r = {forecast, store, tx, reply, .before.tx = unchanged, .after.tx = tx};
	sw_auto(ordered_map) struct ordered_map described = {0}; /* the values are unused */

	for (size_t i = 0; store_count(store, PB__KIND__KIND_NODE) > 1 && i < n_services; i++) {
		const Pb__Service *service =
			store_tx_get(tx, PB__KIND__KIND_SERVICE, service_ids[i]);
		bool is_described = ordered_map_has(&described, ordered_map_id_key(service->id));
		sw_auto(companions) struct companions c = {0};

		if (!spec_follows_compose(service->spec) || service->spec->replicas == 0 ||
		    (is_described && !spec_reads_cluster(service->spec)))
			continue;
		c = companion_pool_find(&r.after, service);
		if (spec_reads_cluster(service->spec))
			check_socket_reader(&r, &c);
		if (!is_described) {
			describe_group(&r, &c);
			note_gateway_users(&r, &c);
		}
		for (size_t k = 0; k < c.n; k++)
			ordered_map_set(&described, ordered_map_id_key(c.members[k].service->id),
					&r);
	}
	warn_of_gateway_users(&r);
	companion_pool_fini(&r.before);
	companion_pool_fini(&r.after);
	store_tx_free(unchanged);
}
