/* The methods that a BuildKit client calls, and the sessions that it opens. */
#include "cli/buildkit/internal.h"

#include "base/clock.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/client.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <sys/utsname.h>

enum { SESSION_KEEPALIVE_MS = 3600 * 1000, PRUNE_TIMEOUT_MS = 3600 * 1000, NS_PER_MS = 1000000 };

/* ---- sessions ---- */

struct buildkit_session {
	struct buildkit *buildkit;
	char *id;
	int fd; /* until the channel takes it */
	struct rpc_channel *channel;
};

static int session_dial(void *arg, const char *address, struct sw_error *err)
{
	struct buildkit_session *s = arg;

	(void)address;
	return s->fd >= 0 ? take_fd(&s->fd)
			  : sw_fail(err, SW_EUNAVAIL, "the client has closed its session");
}

struct buildkit_session *buildkit_session_open(struct buildkit *b, const char *id, int owned_fd)
{
	if (sw_strmap_has(&b->sessions, id)) {
		close(owned_fd);
		return NULL;
	}
	struct buildkit_session *s = sw_new(struct buildkit_session);

	*s = (struct buildkit_session){.buildkit = b, .id = sw_strdup(id), .fd = owned_fd};
	s->channel = rpc_channel_new(
		b->env.loop, &(struct rpc_channel_options){.address = "the client",
							   .dial = session_dial,
							   .arg = s,
							   .fail_fast = true,
							   .keepalive_ms = SESSION_KEEPALIVE_MS});
	rpc_channel_keep_connected(s->channel, true); /* the client drops a silent connection */
	sw_strmap_set(&b->sessions, id, s);
	return s;
}

static void session_on_closed(void *arg)
{
	struct buildkit_session *s = arg;

	sw_close_fd(&s->fd);
	free(s->id);
	free(s);
}

void buildkit_session_close(struct buildkit_session *s)
{
	sw_strmap_remove(&s->buildkit->sessions, s->id);
	rpc_channel_close(s->channel, session_on_closed, s);
}

struct rpc_channel *buildkit_session_channel(const struct buildkit *b, const char *id)
{
	const struct buildkit_session *s = sw_strmap_get(&b->sessions, id);

	return s != NULL ? s->channel : NULL;
}

/* ---- what we are ---- */

static Bk__Version *new_version(void)
{
	Bk__Version *v = msg_new(&bk__version__descriptor);

	msg_set_str(&v->package, "swarm");
	msg_set_str(&v->version, "v" SW_VERSION);
	return v;
}

static Bk__Worker *new_worker(void)
{
	Bk__Worker *w = msg_new(&bk__worker__descriptor);
	Bk__Platform *p = msg_new(&bk__platform__descriptor);
	struct utsname host = {0};

	(void)uname(&host);
	msg_set_str(&p->os, "linux");
	msg_set_str(&p->architecture, host.machine); /* clients normalize the name */
	msg_set_str(&w->id, "swarm");
	msg_add(&w->platforms, &w->n_platforms, p);
	w->version = new_version();
	return w;
}

static void on_list_workers(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	sw_automsg Bk__Workers *reply = msg_new(&bk__workers__descriptor);

	(void)m;
	(void)arg;
	msg_add(&reply->workers, &reply->n_workers, new_worker());
	rpc_stream_reply(s, &reply->base);
}

static void on_info(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	sw_automsg Bk__Info *reply = msg_new(&bk__info__descriptor);

	(void)m;
	(void)arg;
	reply->version = new_version();
	rpc_stream_reply(s, &reply->base);
}

static void on_ping(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	/* Caches and inputs are listed so that they reach us, and can be refused by name. */
	static const char *const capabilities[] = {"solve.base",       "return",
						   "returnmap",        "proto.refarray",
						   "gateway.evaluate", "gateway.solve.evaluate",
						   "importcaches",     "frontend.inputs"};
	sw_automsg Bk__Pong *reply = msg_new(&bk__pong__descriptor);

	(void)m;
	(void)arg;
	for (size_t i = 0; i < SW_COUNT(capabilities); i++) {
		Bk__Capability *c = msg_new(&bk__capability__descriptor);

		msg_set_str(&c->id, capabilities[i]);
		c->enabled = true;
		msg_add(&reply->capabilities, &reply->n_capabilities, c);
	}
	msg_add(&reply->workers, &reply->n_workers, new_worker());
	rpc_stream_reply(s, &reply->base);
}

/* A result exists only once it has been built. */
static void on_evaluate(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)arg;
	rpc_stream_reply(s, m);
}

static void on_unsupported(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct sw_error err;

	(void)m;
	(void)arg;
	sw_fail(&err, SW_EUNSUPP,
		"this builder only builds Dockerfiles: it keeps no history or usage "
		"records, and has no debugger or remote sources");
	rpc_stream_finish(s, &err);
}

/* ---- pruning ---- */

static void prune_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	Bk__Pruned pruned = BK__PRUNED__INIT;

	pruned.id = "build cache";
	pruned.size = m != NULL ? (int64_t)((const Pb__ImagePruneReply *)m)->bytes : 0;
	if (pruned.size > 0)
		(void)!rpc_stream_send(arg, &pruned.base);
	rpc_stream_finish(arg, status);
}

static void on_prune(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Bk__PruneRequest *r = (const Bk__PruneRequest *)m;
	Pb__ImagePruneRequest request = PB__IMAGE_PRUNE_REQUEST__INIT;
	int64_t keep_bytes = r->max_used_bytes > r->keep_bytes ? r->max_used_bytes : r->keep_bytes;
	struct sw_error err;

	if ((r->n_filters > 0 && *r->filters[0] != 0) || r->min_free_bytes != 0) {
		sw_fail(&err, SW_EUNSUPP,
			"only the filter \"until\" and a size to keep are supported");
		rpc_stream_finish(s, &err);
		return;
	}
	request.build_cache = request.keep_images = true;
	request.keep_bytes = keep_bytes > 0 ? (uint64_t)keep_bytes : 0;
	request.before_ms = r->keep_ns > 0 ? sw_wall_ms() - r->keep_ns / NS_PER_MS : 0;
	rpc_call_unary(((struct buildkit *)arg)->env.agent, &cli_methods[METHOD_ImagePrune],
		       &request.base, PRUNE_TIMEOUT_MS, prune_on_reply, s);
}

/* ---- the server ---- */

#define CONTROL "/moby.buildkit.v1.Control/"
#define GATEWAY "/moby.buildkit.v1.frontend.LLBBridge/"
#define METHOD(path, request, reply, kind, handler)                                   \
	{                                                                             \
		path, &bk__##request##__descriptor, &bk__##reply##__descriptor, kind, \
			RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handler                       \
	}
#define UNSUPPORTED(path) METHOD(path, empty, empty, RPC_SERVER_STREAM, on_unsupported)

static const struct rpc_method methods[] = {
	METHOD(CONTROL "ListWorkers", empty, workers, RPC_UNARY, on_list_workers),
	METHOD(CONTROL "Info", empty, info, RPC_UNARY, on_info),
	METHOD(CONTROL "Solve", solve_request, solve_reply, RPC_UNARY, job_on_solve),
	METHOD(CONTROL "Status", ref, status, RPC_SERVER_STREAM, job_on_status),
	METHOD(CONTROL "Prune", prune_request, pruned, RPC_SERVER_STREAM, on_prune),
	METHOD(GATEWAY "Ping", empty, pong, RPC_UNARY, on_ping),
	METHOD(GATEWAY "Solve", gateway_solve_request, gateway_solve_reply, RPC_UNARY,
	       job_on_gateway_solve),
	METHOD(GATEWAY "Evaluate", empty, empty, RPC_UNARY, on_evaluate),
	METHOD(GATEWAY "Return", return_request, empty, RPC_UNARY, job_on_return),
	UNSUPPORTED(CONTROL "DiskUsage"),
	UNSUPPORTED(CONTROL "ListenBuildHistory"),
	UNSUPPORTED(CONTROL "UpdateBuildHistory"),
	UNSUPPORTED(GATEWAY "NewContainer"),
	UNSUPPORTED(GATEWAY "ReadDir"),
	UNSUPPORTED(GATEWAY "ReadFile"),
	UNSUPPORTED(GATEWAY "ResolveImageConfig"),
	UNSUPPORTED(GATEWAY "ResolveSourceMeta"),
	UNSUPPORTED(GATEWAY "StatFile"),
	{0},
};

struct buildkit *buildkit_new(const struct buildkit_env *env)
{
	struct buildkit *b = sw_new(struct buildkit);

	b->env = *env;
	b->server = rpc_server_new(
		env->loop, &(struct rpc_server_options){
				   .tables = (struct rpc_method_table[]){{methods, b}, {0}}});
	return b;
}

void buildkit_serve(struct buildkit *b, int owned_fd)
{
	rpc_server_adopt(b->server, owned_fd);
}
