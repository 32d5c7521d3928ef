/*
 * One build, as the loop sees it. A client makes three calls at once: Solve lasts for the whole build,
 * Status carries the progress, and the gateway's Solve asks for the Dockerfile to be built. It then
 * calls Return, which ends the first two. If it drops any of them, the build is canceled. To learn
 * what we support, buildx also does all this without the gateway's Solve.
 */
#include "cli/buildkit/internal.h"

#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/buildkit/solve.h"
#include "proto/msg.h"

enum { JOBS_MAX = 256, CLIENT_TIMEOUT_MS = 30000, TURN_POLL_MS = 100 };
enum call { SOLVE, STATUS, GATEWAY_SOLVE, N_CALLS };

struct job {
	struct buildkit *buildkit;
	char *ref;
	struct sw_refcount refcount;
	struct rpc_stream *calls[N_CALLS];
	struct sw_timer timer; /* for the client's next step, or for a turn to build */
	enum { WAITING, QUEUED, BUILDING, BUILT } phase;
	bool has_ended;
	bool has_returned_early; /* the client wants no build */
	struct client_link client;
	struct solve solve; /* the thread owns it while the phase is BUILDING */
};

static void job_free(struct sw_refcount *refcount)
{
	struct job *j = container_of(refcount, struct job, refcount);

	msg_cleanup(&j->solve.request);
	msg_cleanup(&j->solve.gateway_request);
	msg_cleanup(&j->solve.image);
	free(j->ref);
	free(j);
}

/* `reply` is NULL for a failure, or for a call that has no reply. */
static void end_call(struct job *j, enum call call, const void *reply, const struct sw_error *err)
{
	struct rpc_stream *s = take_ptr(&j->calls[call]);

	if (s == NULL)
		return;
	rpc_stream_set_ops(s, NULL, NULL);
	if (reply != NULL)
		rpc_stream_reply(s, reply);
	else
		rpc_stream_finish(s, err);
}

static void add_result(Bk__SolveReply *reply, const char *key, const char *value)
{
	Bk__Pair *pair = msg_new(&bk__pair__descriptor);

	msg_set_str(&pair->key, key);
	msg_set_str(&pair->value, value);
	msg_add(&reply->results, &reply->n_results, pair);
}

/* `err` is NULL if the image was built. */
static void job_end(struct job *j, const struct sw_error *err)
{
	sw_automsg Bk__SolveReply *reply =
		err == NULL ? msg_new(&bk__solve_reply__descriptor) : NULL;

	if (j->has_ended)
		return;
	j->has_ended = true;
	if (reply != NULL && j->solve.image != NULL) {
		add_result(reply, "containerimage.digest", j->solve.image->id);
		add_result(reply, "containerimage.config.digest", j->solve.image->id);
	}
	if (j->phase == BUILDING) {
		rpc_thread_cancel(&j->client.thread);
		j->calls[STATUS] = rpc_blocking_close(&j->client.status);
	}
	end_call(j, STATUS, NULL, NULL);
	end_call(j, GATEWAY_SOLVE, NULL, err);
	end_call(j, SOLVE, reply, err);
	sw_strmap_remove(&j->buildkit->jobs, j->ref);
	sw_timer_close(&j->timer);
	sw_refcount_call_when_zero(&j->refcount, job_free);
}

static void job_fail(struct job *j, int code, const char *message)
{
	struct sw_error err;

	sw_fail(&err, code, "%s", message);
	job_end(j, &err);
}

static void call_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct job *j = arg;

	(void)status;
	for (int i = 0; i < N_CALLS; i++)
		if (j->calls[i] == s)
			j->calls[i] = NULL;
	job_fail(j, SW_ECANCELED, "the build was canceled");
}

static const struct rpc_stream_ops call_ops = {.on_end = call_on_end};

/* ---- the thread ---- */

static struct rpc_channel *find_session(struct client_link *client, const char *id)
{
	struct job *j = container_of(client, struct job, client);
	struct rpc_channel *channel = buildkit_session_channel(j->buildkit, id);

	if (j->has_ended)
		return NULL;
	if (channel != NULL)
		sw_timer_stop(&j->timer);
	else if (!sw_timer_is_set(&j->timer))
		sw_timer_set(&j->timer, CLIENT_TIMEOUT_MS);
	return channel;
}

static void status_on_end(struct rpc_blocking *status)
{
	job_fail(container_of(status, struct job, client.status), SW_ECANCELED,
		 "the build was canceled");
}

static void finish_build(struct job *j)
{
	Bk__GatewaySolveReply reply = BK__GATEWAY_SOLVE_REPLY__INIT;
	Bk__Result result = BK__RESULT__INIT;
	Bk__Ref ref = BK__REF__INIT;

	j->phase = BUILT;
	j->calls[STATUS] = rpc_blocking_close(&j->client.status);
	rpc_stream_set_ops(j->calls[STATUS], &call_ops, j);
	if (j->calls[GATEWAY_SOLVE] == NULL) {
		job_end(j, j->solve.err.code != 0 ? &j->solve.err : NULL);
		return;
	}
	ref.id = j->ref;
	result.ref = &ref;
	reply.result = &result;
	end_call(j, GATEWAY_SOLVE, j->solve.err.code == 0 ? &reply : NULL, &j->solve.err);
	sw_timer_set(&j->timer, CLIENT_TIMEOUT_MS);
}

static int solve_in_thread(struct rpc_thread *thread, struct sw_error *err)
{
	struct job *j = container_of(thread, struct job, client.thread);

	solve_run(&j->solve);
	return rpc_blocking_flush(&j->client.status, err);
}

static void job_on_thread_end(struct rpc_thread *thread)
{
	struct job *j = container_of(thread, struct job, client.thread);

	--*j->buildkit->env.n_builds;
	if (thread->result.code != 0)
		job_end(j, &thread->result);
	else if (!j->has_ended)
		finish_build(j);
	sw_refcount_release(&j->refcount);
}

static void begin_build(struct job *j)
{
	/* A client may have to ask its user for a password, or walk a large directory. */
	const struct rpc_patience patience = {10 * 60 * 1000, SW_ETIMEOUT,
					      "the client has sent nothing for 10 minutes"};
	const struct buildkit_env *env = &j->buildkit->env;
	struct client_link *client = &j->client;

	/* Compose starts all its builds at once, so the surplus waits instead of failing. */
	if (*env->n_builds >= env->max_builds) {
		j->phase = QUEUED;
		sw_timer_set(&j->timer, TURN_POLL_MS);
		return;
	}
	sw_timer_stop(&j->timer);
	sw_refcount_acquire(&j->refcount);
	++*env->n_builds;
	j->phase = BUILDING;
	j->solve.client = client;
	j->solve.run_dir = env->run_dir;
	j->solve.builds_dir = env->builds_dir;
	client->find_session = find_session;
	client->thread =
		(struct rpc_thread){solve_in_thread, job_on_thread_end, {.patience = patience}};
	client->status = (struct rpc_blocking){.bridge = &client->thread.bridge,
					       .cancel = &client->thread.is_canceled,
					       .on_end = status_on_end};
	/* The thread's first step needs the loop, so it sends nothing before the next line has run. */
	rpc_thread_start(&client->thread, env->loop, NULL);
	rpc_blocking_serve(&client->status, take_ptr(&j->calls[STATUS]));
}

/* ---- the client's calls ---- */

static void job_on_timer(struct sw_timer *t)
{
	struct job *j = container_of(t, struct job, timer);

	if (j->phase == QUEUED)
		begin_build(j);
	else
		job_fail(j, SW_ETIMEOUT, "the client did not continue the build within 30 s");
}

/* A build's calls arrive in any order. Returns NULL if there are too many builds. */
static struct job *find_or_add(struct buildkit *b, const char *ref)
{
	struct job *j = sw_strmap_get(&b->jobs, ref);

	if (j != NULL || b->jobs.n_entries >= JOBS_MAX)
		return j;
	j = sw_new(struct job);
	j->buildkit = b;
	j->ref = sw_strdup(ref);
	sw_timer_init(&j->timer, b->env.loop, &j->refcount, job_on_timer);
	sw_timer_set(&j->timer, CLIENT_TIMEOUT_MS);
	sw_strmap_set(&b->jobs, ref, j);
	return j;
}

/* Adds the call to the build `ref`. Returns NULL if the call was refused. */
static struct job *join(struct buildkit *b, const char *ref, enum call call, struct rpc_stream *s)
{
	struct job *j = find_or_add(b, ref);
	struct sw_error err = {0};

	if (j == NULL)
		sw_fail(&err, SW_EFULL, "%d builds are already waiting: try again later", JOBS_MAX);
	else if (j->calls[call] != NULL || j->phase != WAITING)
		sw_fail(&err, SW_EUNSUPP, "a build can have only one Dockerfile and one client");
	if (err.code != 0) {
		rpc_stream_finish(s, &err);
		return NULL;
	}
	j->calls[call] = s;
	rpc_stream_set_ops(s, &call_ops, j);
	return j;
}

static void begin_if_complete(struct job *j)
{
	if (j->calls[SOLVE] == NULL || j->calls[STATUS] == NULL)
		return;
	if (j->has_returned_early)
		job_end(j, NULL);
	else if (j->calls[GATEWAY_SOLVE] != NULL || *j->solve.request->frontend != 0 ||
		 j->solve.request->graph.len > 0)
		begin_build(j);
}

static const char *gateway_ref(const struct rpc_stream *s)
{
	return rpc_stream_metadata(s, "buildkit-controlapi-buildid") ?: "";
}

void job_on_solve(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct job *j = join(arg, ((const Bk__SolveRequest *)m)->ref, SOLVE, s);

	if (j == NULL)
		return;
	j->solve.request = msg_clone(m);
	begin_if_complete(j);
}

void job_on_status(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct job *j = join(arg, ((const Bk__Ref *)m)->id, STATUS, s);

	if (j != NULL)
		begin_if_complete(j);
}

void job_on_gateway_solve(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct job *j = join(arg, gateway_ref(s), GATEWAY_SOLVE, s);

	if (j == NULL)
		return;
	j->solve.gateway_request = msg_clone(m);
	begin_if_complete(j);
}

void job_on_return(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct job *j = find_or_add(arg, gateway_ref(s));
	const Bk__Error *error = ((const Bk__ReturnRequest *)m)->error;
	Bk__Empty reply = BK__EMPTY__INIT;

	rpc_stream_reply(s, &reply.base);
	if (j == NULL)
		return;
	if (j->phase == BUILT && j->solve.err.code != 0)
		job_end(j, &j->solve.err);
	else if (j->phase == BUILT && error == NULL)
		job_end(j, NULL);
	else if (j->phase != WAITING || error != NULL)
		job_fail(j, SW_ECANCELED,
			 error != NULL ? error->message : "the build was canceled");
	else {
		j->has_returned_early = true;
		begin_if_complete(j);
	}
}
