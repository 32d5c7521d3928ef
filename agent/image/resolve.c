/*
 * Handles two calls that query a registry. Peer.Resolve asks for a tag's current digest, and
 * Local.RegistryCheck tests whether the registry accepts a login. Both queries block, so each runs
 * in a "pump": a worker thread whose output is streamed to the caller.
 */
#include "agent/image/images.h"
#include "agent/image/pump.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/local.pb-c.h"
#include "proto/peer.pb-c.h"

struct registry_query {
	const struct img_registry_config *registries;
	char *name; /* an image name or, for a login, the registry's host */
	char *auth;
};

static int resolve_digest(void *arg, img_sink sink, void *ctx, const atomic_bool *cancel,
			  struct sw_error *err)
{
	const struct registry_query *query = arg;
	sw_autofree char *digest = NULL;
	struct img_ref ref = {0};
	struct img_registry *registry;
	int rc = img_ref_parse_canonical(query->name, &ref, err);

	if (rc < 0)
		return rc;
	if (ref.tag == NULL) { /* the name has a digest instead of a tag */
		rc = sink(ctx, ref.digest, strlen(ref.digest), err);
		img_ref_fini(&ref);
		return rc;
	}
	registry = img_registry_new(&ref, query->registries, query->auth, cancel);
	img_registry_refuse_long_waits(registry); /* fail rather than wait out a rate limit */
	rc = img_registry_resolve_tag(registry, ref.tag, &digest, err);
	if (rc == 0)
		rc = sink(ctx, digest, strlen(digest), err);
	img_registry_free(registry);
	img_ref_fini(&ref);
	return rc;
}

static bool send_digest(struct rpc_stream *s, const void *p, size_t n)
{
	Pb__ResolveReply reply = PB__RESOLVE_REPLY__INIT;
	sw_autofree char *digest = sw_strndup(p, n);

	reply.digest = digest;
	return rpc_stream_send(s, &reply.base);
}

static void registry_query_free(void *arg)
{
	struct registry_query *query = arg;

	if (query->auth != NULL)
		explicit_bzero(query->auth, strlen(query->auth));
	free(query->auth);
	free(query->name);
	free(query);
}

void resolve_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct pump_ops ops = {
		.produce = resolve_digest, .send = send_digest, .free = registry_query_free};
	const Pb__ResolveRequest *request = (const Pb__ResolveRequest *)m;
	const struct images_env *env = arg;
	struct registry_query *query = sw_new(struct registry_query);

	query->registries = env->registries;
	query->name = sw_strdup(request->name);
	query->auth = *request->auth != 0 ? sw_strdup(request->auth) : NULL;
	pump_start(env->loop, s, &ops, query);
}

static int try_login(void *arg, img_sink sink, void *ctx, const atomic_bool *cancel,
		     struct sw_error *err)
{
	const struct registry_query *query = arg;
	const struct img_ref ref = {.domain = query->name, .path = ""};
	struct img_registry *registry =
		img_registry_new(&ref, query->registries, query->auth, cancel);
	int rc = img_registry_login(registry, err);

	(void)sink;
	(void)ctx;
	img_registry_free(registry);
	return rc;
}

static void send_login_accepted(struct rpc_stream *s, void *arg)
{
	Pb__Empty reply = PB__EMPTY__INIT;

	(void)arg;
	(void)!rpc_stream_send(s, &reply.base);
}

void registry_check_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct pump_ops ops = {.produce = try_login,
					    .send_final = send_login_accepted,
					    .free = registry_query_free};
	const Pb__RegistryCheckRequest *request = (const Pb__RegistryCheckRequest *)m;
	const struct images_env *env = arg;
	struct registry_query *query = sw_new(struct registry_query);

	*query = (struct registry_query){env->registries, sw_strdup(request->host),
					 sw_strdup(request->auth)};
	pump_start(env->loop, s, &ops, query);
}
