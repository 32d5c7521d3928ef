/* Tells the operator what a change to some services will mean for their data. */
#include "manager/data/warnings.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/companion_pool.h"
#include "manager/data/copies.h"
#include "manager/data/internal.h"
#include "manager/store/constraint.h"
#include "proto/container.h"
#include "proto/data/volume_group.h"
#include "proto/replacement.h"
#include "proto/service_state.h"

struct review {
	struct data_review *risks;
	const struct store *store;
	const struct store_tx *tx;
	struct ordered_map grouped; /* the services whose companions have been examined */
	struct companion_pool pool;
};

static void warn(struct review *r, const Pb__Service *service, char *owned_text)
{
	review_warn(r->risks, sw_asprintf("service %s: %s", service->spec->name, owned_text));
	free(owned_text);
}

/* Returns the node on which the slot last used the tie, or else the last unused copy's node. */
static const Pb__Node *find_data(const struct review *r, const Pb__Service *service, uint32_t slot,
				 const struct tie *tie)
{
	const Pb__VolumeCopy *newest = NULL;
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c;
	     tie->hold != HOLD_NONE && (c = copies_next(r->tx, tie->name, &it)) != NULL;) {
		if (c->unchanged)
			continue;
		if (copy_has_user(c, service->id, slot))
			return store_node(r->store, c->node_id);
		if (slot == 1 && (newest == NULL || c->last_used_ms > newest->last_used_ms) &&
		    copy_firmest_hold(r->tx, c) == HOLD_NONE)
			newest = c;
	}
	return newest != NULL ? store_node(r->store, newest->node_id) : NULL;
}

/* Like find_data, but data that is being moved counts as having arrived. */
static const Pb__Node *find_destination(const struct review *r, const Pb__Service *service,
					uint32_t slot, const struct tie *tie)
{
	const Pb__VolumeGroup *g = copies_find_group(r->tx, tie->name);

	if (g != NULL && group_target_id(g) != 0)
		return store_node(r->store, group_target_id(g));
	return find_data(r, service, slot, tie);
}

static const char *name_of(const struct review *r, const Pb__Node *n)
{
	return review_node_name(r->store, n->id);
}

/* A service that starts elsewhere leaves its data behind, like one that gets another mount. */
static void report_excluded_data(struct review *r, const Pb__Service *service, const Pb__Node *n,
				 const struct tie *tie, bool will_wait)
{
	sw_autofree char *data = tie_describe(tie), *move = tie_command("move", tie->name);

	if (will_wait) {
		warn(r, service,
		     sw_asprintf("the placement constraints exclude %s, which holds %s, so the "
				 "service will wait until you run: %s",
				 name_of(r, n), data, move));
		return;
	}
	if (!review_ask_if_written(r->risks, tie->name, n->id))
		return;
	char *text =
		sw_asprintf("service %s: the placement constraints exclude %s, which holds %s, "
			    "so the service will start elsewhere %s",
			    service->spec->name, name_of(r, n), data,
			    *tie->name == '/' ? "without its files" : "with an empty volume");
	char *advice = sw_asprintf("to keep its files, allow %s", name_of(r, n));

	review_add_risk(r->risks,
			(struct risk){PB__RISK_KIND__RISK_HIDDEN_DATA, service->spec->name,
				      tie->name, n->id, text, advice});
}

/* Returns true if it has found a fault. */
static bool check_slot_reaches_data(struct review *r, const Pb__Service *service,
				    const struct constraints *constraints, uint32_t slot)
{
	sw_auto(ties) struct ties ties = ties_of_slot(service, slot);
	const Pb__Node *first_node = NULL;
	sw_autofree char *first = NULL;

	for (size_t i = 0; i < ties.n; i++) {
		const Pb__Node *n = find_destination(r, service, slot, &ties.items[i]);

		if (n == NULL)
			continue;
		sw_autofree char *tie = tie_describe(&ties.items[i]);
		/* See holders_check_home in manager/sched. */
		bool will_wait = service->spec->replicas == 1 &&
				 held_data_find(n, ties.items[i].name) != NULL;

		if (!constraints_allow(constraints, n)) {
			report_excluded_data(r, service, n, &ties.items[i], will_wait);
			return true;
		}
		if (first_node != NULL && first_node != n) {
			warn(r, service,
			     sw_asprintf("its %s is on %s, but its %s is on %s, so the service "
					 "will %s",
					 first, name_of(r, first_node), tie, name_of(r, n),
					 will_wait ? "wait until you move one of them"
						   : "start without one of them"));
			return true;
		}
		if (first_node == NULL) {
			first_node = n;
			first = take_ptr(&tie);
		}
	}
	return false;
}

static bool is_sent(const Pb__ServiceSpec *spec, const struct tie *tie)
{
	const Pb__ProjectMount *m = spec->task->container->mounts[tie->mount_index]->project;

	return m != NULL && *m->tree != 0;
}

/* Returns the mount that alone keeps a web service from the safe defaults, or NULL. */
static const Pb__Mount *find_obstacle(const Pb__Service *s)
{
	if (s == NULL || !spec_has_default_order(s->spec) || !spec_looks_like_web(s->spec) ||
	    spec_tasks_compete(s->spec))
		return NULL;
	return spec_writable_mount(s->spec);
}

/* Returns a writable mount that is not known to be a single file, or NULL. */
static const Pb__Mount *find_writable_directory(const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		const Pb__Mount *m = c->mounts[i];

		bool is_file =
			(m->project != NULL && m->project->is_file) || mount_is_docker_socket(m);

		if (!m->read_only && m->type != PB__MOUNT_TYPE__MOUNT_TMPFS && !is_file)
			return m;
	}
	return NULL;
}

/* Only the user knows whether two versions can share the files, so this is said once. */
static void check_stop_first(struct review *r, const Pb__Service *service)
{
	const Pb__Mount *m = find_obstacle(service), *directory;
	const char *advice = "Add \":ro\" to each mounted file that it only reads";

	if (m == NULL || find_obstacle(store_service(r->store, service->id)) != NULL)
		return;
	directory = find_writable_directory(service->spec->task->container);
	if (directory != NULL) {
		m = directory;
		advice = "If two versions can share its files (uploads, but not a database), "
			 "add: " SAFE_UPDATE_LINES;
	}
	warn(r, service,
	     sw_asprintf("it can write to %s, so an update stops it first, and a bad release "
			 "is not rolled back. %s",
			 m->target, advice));
}

static void check_start_first(struct review *r, const Pb__Service *service)
{
	const Pb__ServiceSpec *spec = service->spec;
	bool is_new = store_service(r->store, service->id) == NULL;
	sw_auto(ties) struct ties ties = {0};

	/* With that flag, the risk has said it (overlaps.c). */
	if (service->may_overlap || review_shares_its_data(r->risks, service))
		return;
	if (spec_asks_to_start_first(spec) ||
	    (spec->rollback != NULL && spec->rollback->order == PB__UPDATE_ORDER__START_FIRST))
		ties = ties_of_slot(service, 1);
	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		bool is_mount = tie->kind != TIE_ANONYMOUS;
		sw_autofree char *text = tie_describe(tie);

		if (tie->hold == HOLD_NONE ||
		    (is_mount && spec->task->container->mounts[tie->mount_index]->read_only))
			continue;
		if (tie->kind == TIE_VOLUME || (is_new && is_mount && !is_sent(spec, tie)) ||
		    find_data(r, service, 1, tie) != NULL) {
			warn(r, service,
			     sw_asprintf("with \"order: start-first\", the old and the new task "
					 "write to %s at the same time; a database needs \"order: "
					 "stop-first\"",
					 text));
			return;
		}
	}
}

/*
 * Removes from `nodes` those that the member's data or constraints rule out, and returns how many
 * are left. If none would be left, the array is not changed.
 */
static size_t narrow_nodes(const struct review *r, const struct companion *member,
			   const Pb__Node **nodes, size_t n_nodes)
{
	sw_auto(constraints) struct constraints constraints =
		constraints_of(member->service->spec->task);
	const Pb__Node *home = NULL;
	size_t n_left = 0;

	for (size_t i = 0; home == NULL && i < member->ties.n; i++)
		home = find_destination(r, member->service, 1, &member->ties.items[i]);
	if (home != NULL && !constraints_allow(&constraints, home))
		home = NULL;
	for (size_t i = 0; i < n_nodes; i++)
		if (home != NULL ? nodes[i] == home : constraints_allow(&constraints, nodes[i]))
			nodes[n_left++] = nodes[i];
	return n_left;
}

/* The caller frees the result. */
static const Pb__Node **list_nodes(const struct store *store, size_t *ret_n)
{
	*ret_n = store_count(store, PB__KIND__KIND_NODE);
	const Pb__Node **nodes = sw_new_n(const Pb__Node *, *ret_n + 1);
	struct store_iter it = {0};

	for (size_t i = 0; i < *ret_n; i++)
		nodes[i] = (const Pb__Node *)store_next(store, PB__KIND__KIND_NODE, &it);
	return nodes;
}

bool companions_conflict(const struct store_tx *tx, const struct companions *c)
{
	const struct review r = {.store = store_tx_get_store(tx), .tx = tx};
	size_t n_nodes;
	sw_autofree const Pb__Node **nodes = list_nodes(r.store, &n_nodes);

	for (size_t i = 0; i < c->n && n_nodes > 0; i++)
		n_nodes = narrow_nodes(&r, &c->members[i], nodes, n_nodes);
	return n_nodes == 0;
}

static void check_companions(struct review *r, const Pb__Service *service)
{
	sw_auto(companions) struct companions c = {0};
	size_t n_nodes;

	if (store_count(r->store, PB__KIND__KIND_NODE) >= 2)
		c = companion_pool_find(&r->pool, service);
	if (c.n < 2)
		return;
	sw_autofree const Pb__Node **nodes = list_nodes(r->store, &n_nodes);

	for (size_t i = 0; i < c.n; i++) {
		const struct companion *m = &c.members[i];
		const Pb__Service *partner = i > 0 ? m->partner : c.members[1].service;
		size_t n_left = narrow_nodes(r, m, nodes, n_nodes);
		sw_autofree char *link = tie_describe(i > 0 ? m->link : c.members[1].link);

		ordered_map_set(&r->grouped, ordered_map_id_key(m->service->id), r);
		n_nodes = n_left > 0 ? n_left : n_nodes;
		if (n_left == 0 || spec_needs_several_nodes(m->service->spec))
			warn(r, m->service,
			     sw_asprintf(
				     "it shares %s with %s, which works only on one node, but %s",
				     link, partner->spec->name,
				     n_left == 0 ? "their constraints or their data keep them on "
						   "different nodes"
						 : "its replicas need several nodes"));
	}
}

static void check_docker_logs(struct review *r, const Pb__Service *service)
{
	const char *text = container_docker_logs_warning(service->spec->task->container);

	if (text != NULL)
		warn(r, service, sw_strdup(text));
}

static void check_data_is_reached(struct review *r, const Pb__Service *service)
{
	sw_auto(constraints) struct constraints constraints = constraints_of(service->spec->task);
	/* Only the first slot can find data that it has not used before. */
	bool is_new = store_service(r->store, service->id) == NULL;
	uint32_t n_slots = is_new ? 1 : places_count_slots(service);

	for (uint32_t slot = 1; slot <= n_slots && slot <= service->spec->replicas; slot++)
		if (check_slot_reaches_data(r, service, &constraints, slot))
			break;
}

void review_add_warnings(struct data_review *risks, const uint64_t *service_ids, size_t n_services)
{
	const struct store_tx *tx = risks->tx;
	struct review r = {risks, store_tx_get_store(tx), tx, .pool.tx = tx};

	for (size_t i = 0; i < n_services; i++) {
		const Pb__Service *service =
			store_tx_get(tx, PB__KIND__KIND_SERVICE, service_ids[i]);

		check_data_is_reached(&r, service);
		check_stop_first(&r, service);
		check_start_first(&r, service);
		check_docker_logs(&r, service);
		if (!ordered_map_has(&r.grouped, ordered_map_id_key(service->id)))
			check_companions(&r, service);
	}
	ordered_map_fini(&r.grouped);
	companion_pool_fini(&r.pool);
}
