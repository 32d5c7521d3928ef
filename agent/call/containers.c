/*
 * Serves two RPC methods. Local.Containers lists this node's containers. Local.ContainerAction
 * performs an action on one container, such as stopping it, and waits for the result.
 */
#include "agent/call/call.h"
#include "agent/call/event_history.h"
#include "agent/call/runs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/network/ports.h"
#include "runtime/container/attach.h"

#include <signal.h>

enum { REPLY_PAGE_BYTES = 256 * 1024, DEFAULT_HOSTNAME_LEN = 12 };

/* ---- listing containers ---- */

/* Under Compose's rules, the tasks of a slot share a name. It means the one that runs, or ran last. */
static bool has_better_claim(const Pb__Container *c, const Pb__Container *other)
{
	if (container_first_task_id(c->assignment->task) ==
	    container_first_task_id(other->assignment->task))
		return container_run_stands_before(c, other);
	if (container_is_up(c) != container_is_up(other))
		return container_is_up(c);
	return container_compare_newest_first(&c, &other) < 0;
}

/* Returns SW_ENOTFOUND, without a message, if no container has the name. */
static int find_by_name(const struct tasks *tasks, const char *name, Pb__Container *ret,
			struct sw_error *err)
{
	Pb__Container c;
	int rc = SW_ENOTFOUND;

	for (uint64_t task_id = 0; tasks_describe_next(tasks, task_id, &c);) {
		sw_autofree char *own = container_name(&c),
				 *task_name = container_task_name(c.assignment);

		task_id = c.assignment->task->id;
		if (!sw_streq(own, name) &&
		    !(is_compose_container(c.assignment) && sw_streq(task_name, name)))
			continue;
		if (rc == 0 && container_is_up(&c) && container_is_up(ret) &&
		    c.assignment->task->service_id != ret->assignment->task->service_id)
			return sw_fail(err, SW_EINVAL, AMBIGUOUS_NAME_FORMAT, name,
				       ret->assignment->service_name, c.assignment->service_name);
		if (rc != 0 || has_better_claim(&c, ret))
			*ret = c;
		rc = 0;
	}
	return rc;
}

/*
 * Finds the container that has inherited this default host name (agent/task/inherit.h), but not the
 * ID that the name comes from, as before format 0.6.
 */
static bool find_heir_of_hostname(const struct tasks *tasks, const char *name, Pb__Container *ret)
{
	bool is_found = false;
	Pb__Container c;

	if (strlen(name) != DEFAULT_HOSTNAME_LEN)
		return false;
	for (uint64_t task_id = 0; tasks_describe_next(tasks, task_id, &c);) {
		uint64_t namesake = c.status->named_after_id;

		task_id = c.assignment->task->id;
		if (namesake == 0 || namesake == c.assignment->task->first_task_id ||
		    !container_id_has_prefix(namesake, name))
			continue;
		if (!is_found || has_better_claim(&c, ret))
			*ret = c;
		is_found = true;
	}
	return is_found;
}

static bool find_by_full_id(const struct tasks *tasks, const char *id, Pb__Container *ret)
{
	struct sw_error ignored;
	uint64_t task_id;

	if (!container_id_parse(id, &task_id) || !sw_streq(id, container_id(task_id).text))
		return false;
	return runs_describe_present(tasks, task_id, /* except_id */ 0, ret) ||
	       tasks_describe(tasks, task_id, ret, &ignored) == 0;
}

static bool matches_id_prefix(const Pb__Task *t, const char *prefix)
{
	return container_id_has_prefix(container_first_task_id(t), prefix) ||
	       (strlen(prefix) == DEFAULT_HOSTNAME_LEN &&
		sw_skip_prefix(sw_id_format(t->id).text, prefix) != NULL);
}

/*
 * Finds the container that `ref` refers to, and adds it to the reply. A match by name takes
 * precedence over a match by ID prefix. `ref` may also be a container's default hostname (a prefix
 * of the task's ID), because programs often look up their own container by hostname.
 */
static int add_matching_container(const struct tasks *tasks, const char *ref,
				  Pb__ContainersReply *reply, struct sw_error *err)
{
	Pb__Container c, found;
	int rc = 0;
	size_t n_matches;

	if (!find_by_full_id(tasks, ref, &found))
		rc = find_by_name(tasks, ref + (*ref == '/'), &found, err);
	if (rc == SW_ENOTFOUND && find_heir_of_hostname(tasks, ref, &found))
		rc = 0;
	n_matches = rc == 0;
	if (rc == SW_EINVAL)
		return rc;
	for (uint64_t task_id = 0; rc != 0 && tasks_describe_next(tasks, task_id, &c);) {
		task_id = c.assignment->task->id;
		if (!matches_id_prefix(c.assignment->task, ref))
			continue;
		bool is_another_run =
			n_matches > 0 && container_first_task_id(c.assignment->task) ==
						 container_first_task_id(found.assignment->task);

		if (!is_another_run || container_run_stands_before(&c, &found))
			found = c;
		n_matches += !is_another_run;
	}
	if (n_matches == 0)
		return sw_fail(err, SW_ENOTFOUND, "No such container: %s", ref);
	if (n_matches > 1)
		return sw_fail(err, SW_EINVAL, "multiple IDs found with provided prefix: %s", ref);
	msg_add(&reply->containers, &reply->n_containers, msg_clone(&found.base));
	ports_expand_all(&reply->base);
	return 0;
}

/*
 * Adds about REPLY_PAGE_BYTES of container descriptions to the reply, starting after the task
 * `after_id`.
 */
static void add_page(const struct tasks *tasks, uint64_t after_id, Pb__ContainersReply *reply)
{
	Pb__Container c;

	for (size_t page_bytes = 0; (reply->more = tasks_describe_next(tasks, after_id, &c)) &&
				    page_bytes < REPLY_PAGE_BYTES;) {
		ProtobufCMessage *copy = msg_clone(&c.base);

		ports_expand_all(copy);
		msg_add(&reply->containers, &reply->n_containers, copy);
		page_bytes += protobuf_c_message_get_packed_size(copy);
		after_id = c.assignment->task->id;
	}
}

void container_list_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ContainersRequest *request = (const Pb__ContainersRequest *)m;
	const struct call_env *env = arg;
	const struct tasks *tasks = env->tasks;
	sw_automsg Pb__ContainersReply *reply = msg_new(&pb__containers_reply__descriptor);
	/*
	 * The reply lists every network except the ingress network. That network has the lowest ID,
	 * so the listing starts after it.
	 */
	uint64_t network_id = PB__NETWORK_ID__NETWORK_INGRESS;
	struct sw_error err;

	if (*request->ref == 0) {
		add_page(tasks, request->after_id, reply);
	} else if (add_matching_container(tasks, request->ref, reply, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	for (const Pb__Network *network;
	     (network = tasks_next_network(tasks, network_id)) != NULL && network->id > network_id;
	     network_id = network->id)
		msg_add(&reply->networks, &reply->n_networks, msg_clone(&network->base));
	if (env->net != NULL && *env->net != NULL) {
		reply->bridge = msg_new(&pb__network__descriptor);
		net_describe_default_bridge(*env->net, reply->bridge);
	}
	rpc_stream_reply(s, &reply->base);
}

/* ---- acting on a container ---- */

enum { ACTION_COMPLETE = 1 }; /* returned by action_begin if there is nothing to wait for */

struct action {
	struct call call;
	struct event_history_watch watch;
	enum task_event awaited_event; /* the event that completes the action */
	bool is_restart;
};

static void action_close(struct action *a)
{
	sw_list_remove(&a->watch.link);
	call_close(&a->call);
}

static void action_succeed(struct action *a, const Pb__Container *c)
{
	Pb__ContainerActionReply reply = PB__CONTAINER_ACTION_REPLY__INIT;

	if (a->is_restart)
		event_history_record(a->call.env->event_history, c, TASK_EVENT_RESTART);
	reply.done = true;
	reply.exit_code = c->status->exit_code;
	call_reply(&a->call, &reply.base);
	action_close(a);
}

static void action_fail(struct action *a, const struct sw_error *err)
{
	call_finish(&a->call, err);
	action_close(a);
}

static void action_on_task_event(struct event_history_watch *w, const Pb__Container *c,
				 enum task_event event)
{
	struct action *a = container_of(w, struct action, watch);
	struct sw_error err;

	if (event == a->awaited_event) {
		action_succeed(a, c);
	} else if (event == TASK_EVENT_DESTROY ||
		   (event == TASK_EVENT_FAIL && a->awaited_event != TASK_EVENT_DESTROY)) {
		sw_fail(&err, SW_EPRECOND, "%s",
			event != TASK_EVENT_FAIL ? "the container was removed"
			: *c->start_error != 0   ? c->start_error
						 : c->status->message);
		action_fail(a, &err);
	}
}

static int resize_terminal(struct tasks *tasks, const Pb__ContainerActionRequest *request,
			   struct sw_error *err)
{
	const struct rt_container *c =
		tasks_get_created_or_running_container(tasks, request->task_id, err);

	if (c == NULL)
		return err->code;
	if (request->size == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no terminal size");
	return rt_attach_resize_terminal(c, request->size->rows, request->size->columns, err) != 0
		       ? err->code
		       : ACTION_COMPLETE;
}

static int set_paused(const struct call_env *env, const Pb__Container *c, bool paused,
		      struct sw_error *err)
{
	uint64_t task_id = c->assignment->task->id;
	struct rt_container *container = tasks_get_running_container(env->tasks, task_id, NULL);

	if (container == NULL || c->paused == paused)
		return sw_fail(err, SW_EPRECOND, "container %s is %s",
			       container_id_of(c->assignment->task).text,
			       !paused     ? "not paused"
			       : c->paused ? "already paused"
					   : "not running");
	if (tasks_pause_container(env->tasks, task_id, paused, err) != 0)
		return err->code;
	event_history_add(env->event_history, task_id,
			  paused ? TASK_EVENT_PAUSE : TASK_EVENT_UNPAUSE);
	return ACTION_COMPLETE;
}

/*
 * Returns 0 if the action must wait for `a->awaited_event`, ACTION_COMPLETE if it is already done,
 * or an error code.
 */
static int action_begin(struct action *a, const Pb__ContainerActionRequest *request,
			const Pb__Container *c, struct sw_error *err)
{
	struct tasks *tasks = a->call.env->tasks;
	int rc, signal = *request->signal != 0 ? sw_signal_number(request->signal) : 0;

	if (*request->signal != 0 && signal == 0)
		return sw_fail(err, SW_EINVAL, "invalid signal: %.40s", request->signal);
	a->awaited_event = TASK_EVENT_DIE;
	switch (request->action) {
	case PB__CONTAINER_ACTION__ACTION_START:
		a->awaited_event = TASK_EVENT_START;
		rc = tasks_start_container(tasks, request->task_id, err);
		return rc == 0 && c->status->run_again ? ACTION_COMPLETE : rc;
	case PB__CONTAINER_ACTION__ACTION_STOP:
		return tasks_stop_container(tasks, request->task_id, signal, request->grace_ms,
					    false, err);
	case PB__CONTAINER_ACTION__ACTION_RESTART:
		a->is_restart = true;
		/* A stack's task may be replaced instead, so wait only for its exit. */
		if (tasks_is_started_by_user(tasks, request->task_id))
			a->awaited_event = TASK_EVENT_START;
		rc = tasks_stop_container(tasks, request->task_id, signal, request->grace_ms, true,
					  err);
		return rc == 0 && c->status->run_again ? ACTION_COMPLETE : rc;
	case PB__CONTAINER_ACTION__ACTION_KILL:
		signal = signal != 0 ? signal : SIGKILL;
		rc = tasks_kill_container(tasks, request->task_id, signal, err);
		return rc == 0 && signal != SIGKILL ? ACTION_COMPLETE : rc;
	case PB__CONTAINER_ACTION__ACTION_PAUSE:
	case PB__CONTAINER_ACTION__ACTION_UNPAUSE:
		return set_paused(a->call.env, c,
				  request->action == PB__CONTAINER_ACTION__ACTION_PAUSE, err);
	case PB__CONTAINER_ACTION__ACTION_RESERVE_REMOVAL:
		return tasks_reserve_removal(tasks, request->task_id, err) ?: ACTION_COMPLETE;
	case PB__CONTAINER_ACTION__ACTION_RESIZE:
		return resize_terminal(tasks, request, err);
	case PB__CONTAINER_ACTION__ACTION_WAIT_NOT_RUNNING:
		return c->state == PB__CONTAINER_STATE__CONTAINER_RUNNING ? 0 : ACTION_COMPLETE;
	case PB__CONTAINER_ACTION__ACTION_WAIT_NEXT_EXIT:
		return 0;
	case PB__CONTAINER_ACTION__ACTION_WAIT_REMOVED:
		a->awaited_event = TASK_EVENT_DESTROY;
		return 0;
	default:
		return sw_fail(err, SW_EUNSUPP, "unknown action %d", request->action);
	}
}

static void action_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	action_close(arg);
}

void container_action_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = action_on_stream_end};
	/* All of the Docker socket's streams may be waits, and a stop must still find room. */
	static struct call_kind kind = {.plural_name = "container requests", .max_open = 4096};
	const Pb__ContainerActionRequest *request = (const Pb__ContainerActionRequest *)m;
	Pb__ContainerActionReply accepted_reply = PB__CONTAINER_ACTION_REPLY__INIT;
	struct action *a = call_new(arg, s, &ops, &kind, sizeof *a);
	struct sw_error err;
	Pb__Container c;
	int rc;

	if (a == NULL)
		return;
	rc = tasks_describe(a->call.env->tasks, request->task_id, &c, &err);
	if (rc == 0)
		rc = action_begin(a, request, &c, &err);
	if (rc < 0) {
		action_fail(a, &err);
		return;
	}
	(void)!rpc_stream_send(s, &accepted_reply.base);
	a->watch = (struct event_history_watch){.task_id = request->task_id,
						.on_event = action_on_task_event};
	if (request->action == PB__CONTAINER_ACTION__ACTION_WAIT_NEXT_EXIT ||
	    request->action == PB__CONTAINER_ACTION__ACTION_WAIT_REMOVED)
		a->watch.first_task_id = container_first_task_id(c.assignment->task);
	if (rc == ACTION_COMPLETE)
		action_succeed(a, &c);
	else
		event_history_add_watch(a->call.env->event_history, &a->watch);
}
