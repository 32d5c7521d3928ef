/*
 * Finds the task that an argument refers to: a task ID, a container's ID or name, SERVICE.SLOT,
 * SERVICE.NODE or just SERVICE.
 */
#include "cli/client/find_task.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/host.h"
#include "cli/client/lookup.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/* Whether `ref` is the service's name, optionally followed by a dot and a suffix. */
static bool has_service_prefix(const Pb__Service *s, const char *ref, const char **ret_suffix)
{
	const char *rest = sw_skip_prefix(ref, s->spec->name);

	if (rest == NULL || (*rest != 0 && (*rest != '.' || rest[1] == 0)))
		return false;
	*ret_suffix = *rest == '.' ? rest + 1 : rest;
	return true;
}

/*
 * Finds the service whose name is a prefix of `ref`. The longest matching name wins, because
 * both "shop" and "shop.web" may be services.
 */
static const Pb__Service *find_referenced_service(const struct object_list *services,
						  const char *ref, const char **ret_suffix)
{
	const Pb__Service *best = NULL;
	const char *rest;

	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];

		if (has_service_prefix(s, ref, &rest) &&
		    (best == NULL || strlen(s->spec->name) > strlen(best->spec->name))) {
			best = s;
			*ret_suffix = rest;
		}
	}
	return best;
}

/* Finds the service of a container that Compose would call `ref`, such as "shop-web-2". */
static const Pb__Service *find_by_compose_name(const struct object_list *services, const char *ref,
					       const char **ret_suffix)
{
	const char *dash = strrchr(ref, '-');
	Pb__Task task = PB__TASK__INIT;
	uint64_t slot;

	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];
		const Pb__TaskAssignment a = assignment_of_task(s->spec, &task);
		bool is_numbered = dash != NULL && sw_parse_u64(dash + 1, UINT32_MAX, &slot);
		const char *own =
			msg_kv_get(s->spec->labels, s->spec->n_labels, CONTAINER_NAME_LABEL);

		task.slot = is_numbered && !sw_streq(own ?: "", ref) ? (uint32_t)slot : 1;
		sw_autofree char *name = compose_container_name(&a);

		if (name != NULL && sw_streq(name, ref)) {
			*ret_suffix = task.slot > 1 ? dash + 1 : "1";
			return s;
		}
	}
	return NULL;
}

/*
 * Whether the task matches the suffix in a reference of the form SERVICE.SUFFIX. The suffix is a
 * slot number, a prefix of a node ID, or a hostname. An empty suffix matches any task.
 */
static bool matches_slot_or_node(const Pb__Task *t, const char *suffix,
				 const struct object_list *nodes)
{
	const Pb__Node *node = cli_find_by_id(nodes, t->node_id);
	uint64_t slot;

	if (*suffix == 0)
		return true;
	if (t->slot != 0)
		return sw_parse_u64(suffix, UINT32_MAX, &slot) && slot == t->slot;
	return sw_skip_prefix(sw_id_format(t->node_id).text, suffix) != NULL ||
	       (node != NULL && node->description != NULL &&
		sw_streq(node->description->hostname, suffix));
}

/*
 * Whether `a` is a better choice than `b`. A task wins if it is running and is meant to keep
 * running. Ties go to the lower slot, and then to the newer task.
 */
static bool is_preferred(const Pb__Task *a, const Pb__Task *b)
{
	bool a_running = a->state == PB__TASK_STATE__TASK_RUNNING && a->desired == a->state;
	bool b_running = b->state == PB__TASK_STATE__TASK_RUNNING && b->desired == b->state;

	if (a_running != b_running)
		return a_running;
	if (a->slot != b->slot)
		return a->slot < b->slot;
	return a->created_ms > b->created_ms;
}

static int find_task_in_service(struct cli *cli, const Pb__Service *s, const char *suffix,
				Pb__TaskLocation *ret, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0}, nodes = {0};
	const Pb__Task *best = NULL;
	int rc = cli_fetch_filtered(cli, PB__KIND__KIND_TASK, 0 /* any stack */, s->id,
				    0 /* any node */, &tasks, err);

	if (rc == 0 && *suffix != 0)
		rc = lookup_for_tasks(cli->client, PB__KIND__KIND_NODE, &tasks, &nodes, err);
	for (size_t i = 0; rc == 0 && i < tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks.items[i];

		if (!matches_slot_or_node(t, suffix, &nodes))
			continue;
		if (t->node_id == 0)
			ret->task_id = t->id;
		else if (best == NULL || is_preferred(t, best))
			best = t;
	}
	if (rc != 0)
		return rc;
	if (best == NULL)
		return sw_fail(err, SW_ENOTFOUND, "no task matching %s%s%s is assigned to a node",
			       s->spec->name, *suffix != 0 ? "." : "", suffix);
	ret->task_id = best->id;
	ret->node_id = best->node_id;
	return 0;
}

static int find_task_by_id(struct client *c, const char *ref, Pb__TaskLocation *ret,
			   struct sw_error *err)
{
	Pb__Task *t = NULL;
	int rc = client_get(c, PB__KIND__KIND_TASK, ref, &t, err);

	if (rc == SW_ENOTFOUND)
		return sw_fail(err, rc,
			       "no such task: %s (expected a task ID, SERVICE.SLOT or SERVICE)",
			       ref);
	if (rc != 0)
		return rc;
	ret->task_id = t->id;
	ret->node_id = t->node_id;
	if (t->node_id == 0)
		rc = sw_fail(err, SW_EPRECOND, "task %s is not assigned to a node: its state is %s",
			     ref, task_state_info(t->state)->name);
	msg_free(&t->base);
	return rc;
}

/* Leaves *ret empty unless a service has exactly this name. */
static int fetch_service_named(struct client *c, const char *name, struct object_list *ret,
			       struct sw_error *err)
{
	int rc = lookup_by_ref(c, PB__KIND__KIND_SERVICE, name, ret, err);

	if (ret->n_items > 0 && !sw_streq(((const Pb__Service *)ret->items[0])->spec->name, name))
		object_list_fini(ret);
	return rc;
}

/*
 * Fetches the services that `ref` may refer to. The two longest names that it can begin with cover
 * SERVICE and SERVICE.SLOT. Only the other forms need a list of all services.
 */
static int fetch_candidates(struct client *c, const char *ref, struct object_list *ret,
			    struct sw_error *err)
{
	const char *dot = strrchr(ref, '.');
	bool has_suffix = dot != NULL && dot[1] != 0;
	int rc = fetch_service_named(c, ref, ret, err);

	if (rc == 0 && ret->n_items == 0 && has_suffix) {
		sw_autofree char *name = sw_strndup(ref, (size_t)(dot - ref));

		rc = fetch_service_named(c, name, ret, err);
	}
	if (rc == 0 && ret->n_items == 0)
		rc = client_list_all(c, PB__KIND__KIND_SERVICE, ret, err);
	return rc;
}

const char *one_off_container_id(const char *name)
{
	enum { N_DIGITS = 12 };
	size_t len = strlen(name), tail_len = strlen("-run-") + N_DIGITS;

	if (len <= tail_len)
		return NULL;
	const char *id = sw_skip_prefix(name + len - tail_len, "-run-")
				 ?: sw_skip_prefix(name + len - tail_len, "_run_");

	return id != NULL && is_short_container_id(id) ? id : NULL;
}

/* Sets *ret_id if a task of `run` has a container with this short ID. */
static int find_one_off(struct cli *cli, const struct object_list *services, const char *short_id,
			uint64_t *ret_id, struct sw_error *err)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];
		sw_auto(object_list) struct object_list tasks = {0};

		if (s->one_off && cli_fetch_filtered(cli, PB__KIND__KIND_TASK, 0 /* any stack */,
						     s->id, 0 /* any node */, &tasks, err) != 0)
			return err->code;
		for (size_t k = 0; k < tasks.n_items; k++)
			if (container_id_has_prefix(((const Pb__Task *)tasks.items[k])->id,
						    short_id))
				*ret_id = ((const Pb__Task *)tasks.items[k])->id;
	}
	return 0;
}

int cli_find_task(struct cli *cli, const char *ref, Pb__TaskLocation *ret, struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0};
	const char *suffix = "";
	uint64_t task_id = 0;
	struct client *c;

	if (cli_get_client(cli, &c, err) != 0 || fetch_candidates(c, ref, &services, err) != 0)
		return err->code;
	const Pb__Service *s = find_referenced_service(&services, ref, &suffix)
				       ?: find_by_compose_name(&services, ref, &suffix);

	if (host_find_task_of_container(cli, ref, &task_id))
		return find_task_by_id(c, sw_id_format(task_id).text, ret, err);
	if (s != NULL)
		return find_task_in_service(cli, s, suffix, ret, err);
	const char *short_id = one_off_container_id(ref);

	task_id = 0;
	if (short_id != NULL && find_one_off(cli, &services, short_id, &task_id, err) != 0)
		return err->code;
	return find_task_by_id(c, task_id != 0 ? sw_id_format(task_id).text : ref, ret, err);
}
