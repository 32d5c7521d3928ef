// links: agent_task
/*
 * The life of a task on its node, from assignment to removal. Images, networks and containers are
 * simulated: world->calls records the requests that a task makes, and the test answers them.
 * Everything else is the agent's real code.
 */
#include "agent/task/task.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/task_state.h"
#include "runtime/container/accept.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { TIMEOUT_MS = 10000, SETTLE_MS = 100, SERVICE = 3 };

struct rt_container {
	struct rt_container *next;
	char id[SW_ID_LEN + 1];
	rt_done done; /* callback of the last request */
	void *ctx;
	struct task *task;
	bool removing; /* a removal was requested, and its callback has not returned */
};

/* Each test has its own world. Tasks are never freed, so neither are their worlds. */
static struct world {
	struct world *previous;
	uv_loop_t loop;
	struct sw_rand rand;
	char dir[32];
	struct tasks_env env;
	struct tasks *tasks;
	struct net *net;
	char calls[400];    /* "pull join create start …" */
	char reported[400]; /* the states that were reported to the managers */
	Pb__TaskState state;
	uint32_t restarts;
	bool down;
	char message[200];
	struct rt_container *containers;
	img_pull_done pulled;
	void *pulled_ctx;
	void (*joined)(void *arg, const char *netns, const struct sw_error *err);
	void *joined_arg;
	bool has_image;    /* the image is present */
	uint64_t accepted; /* the total number of connections that the task has accepted */
	unsigned waiting;  /* connections still in its accept queue */
	const char *policy;
	bool standalone; /* tasks are standalone containers (`docker run`) */
	const Pb__RestartPolicy *restart;
	bool secret; /* tasks use a secret */
} * world;

static void append_word(char *list, size_t size, const char *word)
{
	size_t n = strlen(list);

	snprintf(list + n, size - n, "%s%s", n > 0 ? " " : "", word);
}

static void record_call(const char *name)
{
	append_word(world->calls, sizeof world->calls, name);
}

/* ---- images ---- */

int img_store_get(struct img_store *s, const char *name, struct img_image **ret,
		  struct sw_error *err)
{
	(void)s, (void)name;
	*ret = NULL;
	return world->has_image ? 0 : sw_fail(err, SW_ENOTFOUND, "not here");
}

void img_image_free(struct img_image *i)
{
	(void)i;
}

int img_pull(struct img_puller *p, const char *name, const char *auth, img_pull_done done,
	     void *ctx, struct sw_error *err)
{
	(void)p, (void)name, (void)auth, (void)err;
	record_call("pull");
	world->pulled = done;
	world->pulled_ctx = ctx;
	return 0;
}

/* ---- networks ---- */

void net_sandbox_create(struct net *n, const struct net_sandbox *s,
			void (*done)(void *arg, const char *netns, const struct sw_error *err),
			void *arg)
{
	(void)n, (void)s;
	record_call("join");
	world->joined = done;
	world->joined_arg = arg;
}

bool net_sandbox_set_serving(struct net *n, uint64_t task_id, bool serving,
			     void (*applied)(void *arg), void *arg)
{
	(void)n, (void)task_id, (void)serving, (void)applied, (void)arg;
	return false;
}

void net_sandbox_remove(struct net *n, uint64_t task_id)
{
	(void)n, (void)task_id;
	record_call("leave");
}

const char *net_sandbox_keep(struct net *n, const struct net_sandbox *s)
{
	(void)n, (void)s;
	return NULL;
}

void net_apply_view(struct net *n, const Pb__NetworkView *v)
{
	(void)n, (void)v;
}

void net_forget_network(struct net *n, uint64_t network_id)
{
	(void)n, (void)network_id;
}

/* ---- containers ---- */

static int begin_op(struct rt_container *c, const char *name, rt_done done, void *ctx)
{
	record_call(name);
	c->done = done;
	c->ctx = ctx;
	return 0;
}

int rt_create(struct rt *rt, const struct rt_spec *spec, rt_done done, void *ctx,
	      struct rt_container **ret, struct sw_error *err)
{
	struct rt_container *c = sw_new(struct rt_container);

	(void)rt, (void)err;
	snprintf(c->id, sizeof c->id, "%s", spec->id);
	c->next = world->containers;
	world->containers = *ret = c;
	return begin_op(c, "create", done, ctx);
}

int rt_start(struct rt_container *c, rt_done done, void *ctx, struct sw_error *err)
{
	(void)err;
	return begin_op(c, "start", done, ctx);
}

void rt_stop(struct rt_container *c, int signal, int64_t grace_ms)
{
	(void)c, (void)signal, (void)grace_ms;
	record_call("stop");
}

int rt_kill(struct rt_container *c, int signal, struct sw_error *err)
{
	(void)c, (void)signal, (void)err;
	record_call("kill");
	return 0;
}

const char *rt_image_id(const struct rt_container *c)
{
	(void)c;
	return NULL;
}

int rt_remove(struct rt_container *c, rt_done done, void *ctx, struct sw_error *err)
{
	if (c->removing)
		return sw_fail(err, SW_EPRECOND, "it is being removed");
	c->removing = true;
	return begin_op(c, "remove", done, ctx);
}

int rt_reset(struct rt_container *c, rt_done done, void *ctx, struct sw_error *err)
{
	(void)err;
	c->removing = true;
	return begin_op(c, "reset", done, ctx);
}

int rt_exec(struct rt_container *c, char *const *argv, uint64_t timeout_ms, rt_exec_done done,
	    void *ctx, struct rt_exec **ret, struct sw_error *err)
{
	(void)c, (void)argv, (void)timeout_ms, (void)done, (void)ctx, (void)ret;
	return sw_fail(err, SW_EINTERNAL, "no test has health checks");
}

void rt_exec_cancel(struct rt_exec *e)
{
	(void)e;
}

struct rt_container *rt_find(struct rt *rt, const char *id)
{
	struct rt_container *c = world->containers;

	(void)rt;
	while (c != NULL && !sw_streq(c->id, id))
		c = c->next;
	return c;
}

struct rt_container *rt_next(struct rt *rt, struct rt_container *after)
{
	(void)rt, (void)after;
	return NULL;
}

const char *rt_id(const struct rt_container *c)
{
	return c->id;
}

pid_t rt_pid(const struct rt_container *c)
{
	(void)c;
	return 77;
}

const struct rt_health *rt_health(const struct rt_container *c)
{
	(void)c;
	return NULL;
}

void rt_set_ctx(struct rt_container *c, void *ctx)
{
	c->task = ctx;
}

enum rt_state rt_state_of(const struct rt_container *c)
{
	(void)c;
	return RT_RUNNING;
}

const struct rt_exit *rt_exit_of(const struct rt_container *c)
{
	(void)c;
	return NULL;
}

const char *rt_activity(const struct rt_container *c)
{
	(void)c;
	return NULL;
}

bool rt_is_mounting(const struct rt_container *c)
{
	(void)c;
	return false;
}

uint64_t rt_accepted_count(pid_t pid)
{
	(void)pid;
	return world->accepted;
}

unsigned rt_accept_queue_length(pid_t pid)
{
	(void)pid;
	return world->waiting;
}

/* ---- the managers ---- */

static void node_on_status(void *arg, const Pb__TaskStatus *s)
{
	const char *name = task_state_of(s->state)->name;

	(void)arg;
	if (s->state != world->state)
		append_word(world->reported, sizeof world->reported, name);
	world->state = s->state;
	world->restarts = s->restarts;
	world->down = s->down;
	snprintf(world->message, sizeof world->message, "%s", s->message);
}

static void node_on_pulled(void *arg)
{
	(void)arg;
}

struct desired_task {
	uint64_t id;
	uint32_t slot;
	Pb__TaskState desired;
};

/*
 * Assigns several tasks of a service in one message. If they use a secret, the message is the first
 * of a session.
 */
static void assign_all(const struct desired_task *desired, size_t n)
{
	Pb__SecretSpec secret_spec = PB__SECRET_SPEC__INIT;
	Pb__Secret secret = PB__SECRET__INIT, *secrets[] = {&secret};
	Pb__FileRef ref = PB__FILE_REF__INIT, *refs[] = {&ref};
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__StandaloneContainer standalone = PB__STANDALONE_CONTAINER__INIT;
	Pb__TaskSpec spec = PB__TASK_SPEC__INIT;
	Pb__Revision revision = PB__REVISION__INIT, *revisions[] = {&revision};
	Pb__Task stored[2];
	Pb__TaskAssignment assignments[2], *tasks[2];
	Pb__Assignments message = PB__ASSIGNMENTS__INIT;

	container.image = (char *)"web:1";
	container.pull_policy = (char *)world->policy;
	secret.id = ref.object_id = 11;
	secret.spec = &secret_spec;
	ref.name = (char *)"key";
	container.secrets = refs;
	container.n_secrets = world->secret;
	message.secrets = secrets;
	message.n_secrets = world->secret;
	message.snapshot = world->secret;
	spec.container = &container;
	spec.standalone = world->standalone ? &standalone : NULL;
	spec.restart = (Pb__RestartPolicy *)world->restart;
	revision.id = 9;
	revision.task = &spec;
	for (size_t i = 0; i < n; i++) {
		pb__task__init(&stored[i]);
		stored[i].id = desired[i].id;
		stored[i].service_id = SERVICE;
		stored[i].revision_id = revision.id;
		stored[i].slot = desired[i].slot;
		stored[i].desired = desired[i].desired;
		pb__task_assignment__init(&assignments[i]);
		assignments[i].task = &stored[i];
		tasks[i] = &assignments[i];
	}
	message.tasks = tasks;
	message.n_tasks = n;
	message.revisions = revisions;
	message.n_revisions = 1;
	tasks_assign(world->tasks, &message);
}

static void assign(uint64_t id, uint32_t slot, Pb__TaskState desired)
{
	assign_all(&(struct desired_task){id, slot, desired}, 1);
}

static void unassign(uint64_t id)
{
	Pb__Assignments m = PB__ASSIGNMENTS__INIT;

	m.removed_tasks = &id;
	m.n_removed_tasks = 1;
	tasks_assign(world->tasks, &m);
}

/* ---- time ---- */

static void timer_on_tick(uv_timer_t *t)
{
	(void)t;
}

/* Runs the loop until exactly these requests have been made, for at most `ms`. */
static void run_until(const char *calls, uint64_t ms)
{
	uint64_t end = sw_mono_ms() + ms;
	uv_timer_t tick_timer;

	uv_timer_init(&world->loop, &tick_timer);
	uv_timer_start(&tick_timer, timer_on_tick, 0, 5);
	while (!sw_streq(world->calls, calls) && sw_mono_ms() < end)
		uv_run(&world->loop, UV_RUN_ONCE);
	uv_close((uv_handle_t *)&tick_timer, NULL);
	uv_run(&world->loop, UV_RUN_NOWAIT);
}

/* Expects exactly these requests, in this order. */
static void expect_calls(const char *calls)
{
	run_until(calls, TIMEOUT_MS);
	assert_string_equal(world->calls, calls);
	world->calls[0] = 0;
}

static void expect_no_calls(void)
{
	run_until("something", SETTLE_MS);
	assert_string_equal(world->calls, "");
}

/* ---- answers ---- */

static void complete_op(struct rt_container *c, const struct sw_error *err)
{
	rt_done done = c->done;

	assert_non_null(done);
	c->done = NULL;
	done(c, err, c->ctx);
	c->removing = false;
}

static void exit_container(struct rt_container *c, int code)
{
	const struct rt_exit result = {.code = code};

	tasks_on_exit(world->tasks, c, &result);
}

/* ---- a node ---- */

static int setup(void **state)
{
	struct world *previous = world;
	struct sw_error err;

	(void)state;
	world = sw_new(struct world);
	world->previous = previous;
	world->policy = "";
	uv_loop_init(&world->loop);
	sw_rand_init(&world->rand, 1);
	snprintf(world->dir, sizeof world->dir, "/tmp/test-task-XXXXXX");
	assert_non_null(mkdtemp(world->dir));
	world->net = (struct net *)&world->loop;
	world->env = (struct tasks_env){.loop = &world->loop,
					.rand = &world->rand,
					.records_dir = world->dir,
					.hostname = "n1",
					.arch = "x86_64",
					.net = &world->net,
					.on_status = node_on_status,
					.on_pulled = node_on_pulled};
	world->tasks = tasks_new(&world->env);
	return tasks_load(world->tasks, &err);
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(world->dir, &err);
}

/* Advances a task until its container is created but not started. The image is present. */
static struct rt_container *make_container(uint64_t id, uint32_t slot)
{
	world->has_image = true;
	assign(id, slot, PB__TASK_STATE__TASK_RUNNING);
	expect_calls("join");
	world->joined(world->joined_arg, "/ns", NULL);
	expect_calls("create");
	return world->containers;
}

static struct rt_container *run_task(uint64_t id, uint32_t slot)
{
	struct rt_container *c = make_container(id, slot);

	complete_op(c, NULL);
	expect_calls("start");
	complete_op(c, NULL);
	assert_int_equal(world->state, PB__TASK_STATE__TASK_RUNNING);
	return c;
}

/* ---- tests ---- */

static void a_task_pulls_its_image_joins_its_networks_and_starts(void **state)
{
	struct rt_container *c;

	(void)state;
	assign(5, 1, PB__TASK_STATE__TASK_RUNNING);
	expect_calls("pull");
	world->pulled(NULL, "sha256:1", NULL, world->pulled_ctx);
	expect_calls("join");
	world->joined(world->joined_arg, "/ns", NULL);
	expect_calls("create");
	c = world->containers;
	assert_string_equal(c->id, sw_id(5).s);
	assert_int_equal(tasks_count_running(world->tasks), 0);
	complete_op(c, NULL);
	expect_calls("start");
	complete_op(c, NULL);
	expect_no_calls();
	assert_string_equal(world->reported, "preparing ready starting running");
	assert_int_equal(tasks_count_running(world->tasks), 1);
}

static void an_image_is_pulled_according_to_the_policy(void **state)
{
	static const struct {
		const char *policy;
		bool has_image;
		const char *calls;
		Pb__TaskState state;
	} rows[] = {
		{"", true, "join", PB__TASK_STATE__TASK_PREPARING},
		{"", false, "pull", PB__TASK_STATE__TASK_PREPARING},
		{"missing", true, "join", PB__TASK_STATE__TASK_PREPARING},
		{"always", true, "pull", PB__TASK_STATE__TASK_PREPARING},
		{"never", true, "join", PB__TASK_STATE__TASK_PREPARING},
		{"never", false, "", PB__TASK_STATE__TASK_REJECTED},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		setup(state);
		world->policy = rows[i].policy;
		world->has_image = rows[i].has_image;
		assign(5, 1, PB__TASK_STATE__TASK_RUNNING);
		if (rows[i].calls[0] != 0)
			expect_calls(rows[i].calls);
		else
			expect_no_calls();
		assert_int_equal(world->state, rows[i].state);
		teardown(state);
	}
}

/* Other tasks may share the pull, so it continues, but its result is not used. */
static void a_task_that_is_stopped_while_it_pulls_is_not_created(void **state)
{
	(void)state;
	assign(5, 1, PB__TASK_STATE__TASK_RUNNING);
	expect_calls("pull");
	assign(5, 1, PB__TASK_STATE__TASK_SHUTDOWN);
	expect_no_calls();
	world->pulled(NULL, "sha256:1", NULL, world->pulled_ctx);
	expect_no_calls();
	assert_string_equal(world->reported, "preparing shutdown");
	assert_true(tasks_task_ended(world->tasks, 5));
}

/*
 * The managers wait before they retry a failed task, and longer if it could not even be prepared.
 */
static void an_error_after_the_process_started_fails_the_task(void **state)
{
	struct rt_container *c = make_container(5, 1);
	struct sw_error err;

	(void)state;
	(void)sw_fail(&err, SW_EINTERNAL, "no such program");
	complete_op(c, NULL);
	expect_calls("start");
	complete_op(c, &err);
	assert_int_equal(world->state, PB__TASK_STATE__TASK_FAILED);
	assert_non_null(strstr(world->message, "no such program"));
}

static void a_task_whose_process_never_started_is_rejected(void **state)
{
	struct rt_container *c = make_container(5, 1);
	struct sw_error err;

	(void)state;
	(void)sw_fail(&err, SW_EINTERNAL, "no room");
	complete_op(c, &err);
	assert_int_equal(world->state, PB__TASK_STATE__TASK_REJECTED);
	assert_string_equal(world->message, "no room");
}

static void a_task_that_exits_while_unhealthy_counts_as_failed(void **state)
{
	static const struct {
		bool unhealthy;
		int code;
		Pb__RestartCondition condition;
		enum task_step step;
		Pb__TaskState state;
	} rows[] = {
		{false, 0, PB__RESTART_CONDITION__RESTART_NONE, STEP_ENDED,
		 PB__TASK_STATE__TASK_COMPLETE},
		{false, 0, PB__RESTART_CONDITION__RESTART_ON_FAILURE, STEP_ENDED,
		 PB__TASK_STATE__TASK_COMPLETE},
		{false, 3, PB__RESTART_CONDITION__RESTART_NONE, STEP_ENDED,
		 PB__TASK_STATE__TASK_FAILED},
		{true, 0, PB__RESTART_CONDITION__RESTART_NONE, STEP_ENDED,
		 PB__TASK_STATE__TASK_FAILED},
		{true, 0, PB__RESTART_CONDITION__RESTART_ON_FAILURE, STEP_AWAITING_RESTART,
		 PB__TASK_STATE__TASK_RUNNING},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		Pb__RestartPolicy p = PB__RESTART_POLICY__INIT;
		struct rt_container *c;

		setup(state);
		p.condition = rows[i].condition;
		world->restart = &p;
		c = run_task(5, 1);
		if (rows[i].unhealthy)
			c->task->health_error = sw_strdup("unhealthy: no answer");
		exit_container(c, rows[i].code);
		assert_int_equal(c->task->step, rows[i].step);
		assert_int_equal(world->state, rows[i].state);
		teardown(state);
	}
}

/*
 * The container keeps its files and networks: the image is not pulled again, nor are the networks
 * joined again.
 */
static void a_container_that_exits_is_restarted_in_place(void **state)
{
	enum { DELAY_MS = 300 };
	Pb__RestartPolicy p = PB__RESTART_POLICY__INIT;
	struct rt_container *c;
	uint64_t ended_ms;

	(void)state;
	p._delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	p.delay_ms = DELAY_MS;
	world->restart = &p;
	c = run_task(5, 1);
	/* Timers use the loop's clock, which may lag behind sw_mono_ms. */
	uv_update_time(&world->loop);
	ended_ms = uv_now(&world->loop);
	exit_container(c, 3);
	assert_true(world->down);
	assert_string_equal(world->message, "restart 1 in 0.3 s: task: non-zero exit (3)");
	expect_calls("reset");
	assert_true(uv_now(&world->loop) - ended_ms >= DELAY_MS);
	complete_op(c, NULL);
	expect_calls("create");
	c = world->containers;
	complete_op(c, NULL);
	expect_calls("start");
	assert_true(world->down);
	complete_op(c, NULL);
	assert_false(world->down);
	assert_int_equal(world->restarts, 1);
	assert_string_equal(world->reported, "preparing ready starting running");
}

/* Secrets are not stored on disk, so a restarted agent has to get them from a manager. */
static void a_restart_in_place_waits_for_the_secrets(void **state)
{
	Pb__RestartPolicy p = PB__RESTART_POLICY__INIT;
	struct rt_container *c;
	struct sw_error err;

	(void)state;
	p._delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	world->restart = &p;
	world->secret = true;
	c = run_task(5, 1);
	world->tasks = tasks_new(&world->env);
	assert_int_equal(tasks_load(world->tasks, &err), 0);
	exit_container(c, 3);
	expect_calls("reset");
	complete_op(c, NULL);
	expect_calls("join");
	world->joined(world->joined_arg, "/ns", NULL);
	expect_no_calls();
	assign(5, 1, PB__TASK_STATE__TASK_RUNNING);
	expect_calls("create");
	complete_op(world->containers, NULL);
	expect_calls("start");
}

/*
 * A stopping program closes its sockets, and the kernel resets the connections still in its accept
 * queue.
 */
static void a_stop_waits_until_connections_have_drained(void **state)
{
	(void)state;
	(void)run_task(5, 1);
	world->accepted = 3;
	world->waiting = 1;
	assign(5, 1, PB__TASK_STATE__TASK_SHUTDOWN);
	expect_no_calls();
	world->waiting = 0;
	expect_calls("stop");
}

static void a_task_that_had_no_connections_stops_at_once(void **state)
{
	(void)state;
	(void)run_task(5, 1);
	assign(5, 1, PB__TASK_STATE__TASK_SHUTDOWN);
	assert_string_equal(world->calls, "stop");
}

/* The container's processes may be waiting for a file server that will come back. */
static void a_failed_container_removal_is_retried(void **state)
{
	sw_autofree char *record = sw_asprintf("%s/%s", world->dir, sw_id(5).s);
	struct rt_container *c = run_task(5, 1);
	struct sw_error err;

	(void)state;
	(void)sw_fail(&err, SW_EIO, "a process does not end");
	unassign(5);
	expect_calls("stop");
	exit_container(c, 0);
	expect_calls("leave remove");
	for (int i = 0; i < 2; i++) {
		complete_op(c, &err);
		assert_non_null(c->task->container);
		expect_calls("remove");
	}
	assert_true(sw_path_exists(record));
	complete_op(c, NULL);
	expect_no_calls();
	assert_false(sw_path_exists(record));
}

/* Otherwise both containers would use the slot's volumes at once. */
static void a_task_waits_for_its_predecessor_in_the_slot(void **state)
{
	static const struct {
		uint32_t slot;
		bool waits;
	} rows[] = {{1, true}, {2, false}};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct rt_container *old, *next;

		setup(state);
		old = run_task(5, 1);
		assign(5, 1, PB__TASK_STATE__TASK_SHUTDOWN);
		expect_calls("stop");
		next = make_container(6, rows[i].slot);
		complete_op(next, NULL);
		if (rows[i].waits) {
			expect_no_calls();
			assert_string_equal(world->message,
					    "the previous task of its slot is being stopped");
			exit_container(old, 0);
			expect_calls("leave start");
		} else {
			expect_calls("start");
		}
		teardown(state);
	}
}

/* The order of the tasks in the message does not matter. */
static void a_task_waits_for_a_predecessor_stopped_by_the_same_message(void **state)
{
	for (uint64_t next = 4; next <= 6; next += 2) { /* in either order of their IDs */
		const struct desired_task both[] = {{next, 1, PB__TASK_STATE__TASK_RUNNING},
						    {5, 1, PB__TASK_STATE__TASK_SHUTDOWN}};
		struct rt_container *old;

		setup(state);
		old = run_task(5, 1);
		assign(next, 1, PB__TASK_STATE__TASK_READY);
		expect_calls("join");
		world->joined(world->joined_arg, "/ns", NULL);
		expect_calls("create");
		complete_op(world->containers, NULL);
		assign_all(both, 2);
		expect_calls("stop");
		expect_no_calls();
		exit_container(old, 0);
		expect_calls("leave start");
		teardown(state);
	}
}

/* The container can't be removed until the failure has been handled. */
static void a_container_that_could_not_be_restarted_is_removed(void **state)
{
	Pb__RestartPolicy p = PB__RESTART_POLICY__INIT;
	struct rt_container *c;
	struct sw_error err;

	(void)state;
	(void)sw_fail(&err, SW_EIO, "a process does not end");
	p._delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	world->restart = &p;
	c = run_task(5, 1);
	exit_container(c, 3);
	expect_calls("reset");
	unassign(5);
	complete_op(c, &err);
	expect_calls("leave remove");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void a_standalone_container_runs_only_on_request(void **state)
{
	struct rt_container *c;
	struct sw_error err;

	(void)state;
	world->standalone = true;
	c = make_container(5, 1);
	complete_op(c, NULL);
	assert_string_equal(world->calls, "");
	assert_int_equal(tasks_kill(world->tasks, 5, SIGHUP, &err), SW_EPRECOND);
	assert_int_equal(tasks_stop(world->tasks, 5, 0, -1, false, &err), SW_EEXIST);
	assert_int_equal(tasks_start(world->tasks, 4, &err), SW_ENOTFOUND);
	assert_int_equal(tasks_start(world->tasks, 5, &err), 0);
	expect_calls("start");
	complete_op(c, NULL);
	assert_int_equal(tasks_start(world->tasks, 5, &err), SW_EEXIST);
	assert_int_equal(tasks_kill(world->tasks, 5, SIGHUP, &err), 0);
	assert_true(c->task->desired_running);
	assert_int_equal(tasks_stop(world->tasks, 5, 0, -1, false, &err), 0);
	expect_calls("kill stop");
	exit_container(c, 0);
	assert_null(tasks_inspectable_container(world->tasks, 5, &err));
	assert_false(c->task->desired_running);
	assert_int_equal(tasks_stop(world->tasks, 5, 0, -1, true, &err), 0);
	expect_calls("reset");
}

static void a_task_of_a_service_cannot_be_started_manually(void **state)
{
	struct sw_error err;

	(void)state;
	(void)make_container(5, 1);
	assert_int_equal(tasks_start(world->tasks, 5, &err), SW_EPRECOND);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_task_pulls_its_image_joins_its_networks_and_starts),
		cmocka_unit_test(an_image_is_pulled_according_to_the_policy),
		TEST(a_task_that_is_stopped_while_it_pulls_is_not_created),
		TEST(an_error_after_the_process_started_fails_the_task),
		TEST(a_task_whose_process_never_started_is_rejected),
		cmocka_unit_test(a_task_that_exits_while_unhealthy_counts_as_failed),
		TEST(a_container_that_exits_is_restarted_in_place),
		TEST(a_restart_in_place_waits_for_the_secrets),
		TEST(a_stop_waits_until_connections_have_drained),
		TEST(a_task_that_had_no_connections_stops_at_once),
		TEST(a_failed_container_removal_is_retried),
		cmocka_unit_test(a_task_waits_for_its_predecessor_in_the_slot),
		cmocka_unit_test(a_task_waits_for_a_predecessor_stopped_by_the_same_message),
		TEST(a_container_that_could_not_be_restarted_is_removed),
		TEST(a_standalone_container_runs_only_on_request),
		TEST(a_task_of_a_service_cannot_be_started_manually),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
