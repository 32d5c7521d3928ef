#include "agent/cluster/renew.h"

#include "agent/cluster/manager_choice.h"
#include "base/backoff.h"
#include "base/blocks.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/ca.pb-c.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"

enum {
	CALL_MS = 10000,
	CONNECT_MS = 2000,
	BACKOFF_FIRST_MS = 200,
	BACKOFF_MAX_MS = 5000,
	POLL_MS = 60000,
	SPREAD_MS = 500
};

static const struct rpc_method issue_method = {"/swarm.v1.Ca/Issue",
					       &pb__issue_request__descriptor,
					       &pb__issue_reply__descriptor,
					       RPC_UNARY,
					       0,
					       false,
					       NULL};

struct renew {
	struct renew_env env;
	struct sw_timer timer;
	struct sw_backoff backoff;
	/* picks the manager to ask when the certificate is unusable */
	struct manager_choice choice;
	int64_t renew_at_ms;
	char *roots;             /* the roots that the managers trust, or NULL if not known yet */
	bool distrusted;         /* a manager does not trust the root that signed our certificate */
	bool wants_manager;      /* the managers have assigned this node the manager role */
	struct renewal *renewal; /* the request in flight, or NULL */
};

struct renewal {
	struct renew *owner;
	struct sw_job job; /* writes the files */
	char *key, *cert, *ca;
	bool roots_only;             /* only `ca` has changed */
	struct rpc_channel *channel; /* used if the certificate is expired or untrusted */
	char *manager;               /* the address that `channel` connects to */
	struct sw_error err;
};

static void renew_on_manager_stopped(void *arg)
{
	(void)arg;
	sw_info("manager stopped: this node is a worker now");
}

/*
 * The role in the certificate decides whether the manager runs. On a worker, the manager is stopped
 * and its state is deleted, so that it joins as a new member after a later promotion.
 */
static void follow_role(const struct renew_env *env)
{
	if (env->id->role == PB__NODE_ROLE__MANAGER) {
		if (managerd_is_wanted(env->managerd))
			managerd_reload(env->managerd);
		else
			managerd_start(env->managerd);
	} else if (managerd_is_wanted(env->managerd)) {
		managerd_stop(env->managerd, true, renew_on_manager_stopped, NULL);
	}
}

static void renewal_free(struct renewal *r)
{
	if (r->key != NULL)
		pki_free_key(r->key);
	free(r->cert);
	free(r->ca);
	free(r->manager);
	if (r->channel != NULL)
		rpc_channel_close(r->channel, NULL, NULL);
	r->owner->renewal = NULL;
	free(r);
}

static void retry_later(struct renew *r)
{
	sw_timer_set(&r->timer, sw_backoff_next(&r->backoff, r->env.rand));
}

static void renewal_fail(struct renewal *r, const char *message, const struct sw_error *err)
{
	sw_warn(message, SW_ERR(err));
	if (r->manager != NULL)
		manager_choice_failed(&r->owner->choice, r->manager);
	retry_later(r->owner);
	renewal_free(r);
}

static void write_work(struct sw_job *j)
{
	struct renewal *r = container_of(j, struct renewal, job);

	if (pki_check(r->cert, r->key, r->ca, &r->err) == 0)
		(void)!identity_write(r->owner->env.identity_dir, r->owner->env.manager_gid,
				      r->cert, r->key, r->ca, &r->err);
}

static void schedule_renewal(struct renew *r);

static void renewal_on_written(struct sw_job *j)
{
	struct renewal *r = container_of(j, struct renewal, job);
	struct renew *owner = r->owner;
	const struct renew_env *env = &owner->env;
	bool roots_only = r->roots_only;

	if (!identity_in_cluster(env->id)) { /* the node left meanwhile: remove the new files */
		SW_MAY_BLOCK();
		if (env->id->cert == NULL)
			(void)!identity_remove(env->id, env->identity_dir, &r->err);
		renewal_free(r);
		return;
	}
	if (r->err.code == 0)
		(void)!identity_set_credentials(env->id, take_ptr(&r->cert), take_ptr(&r->key),
						take_ptr(&r->ca), &r->err);
	if (r->err.code == 0)
		(void)!rpc_tls_renew(*env->tls, env->id->cert, env->id->key, env->id->ca, &r->err);
	if (r->err.code != 0) {
		renewal_fail(r, "certificate not installed", &r->err);
		return;
	}
	renewal_free(r);
	owner->distrusted = false;
	manager_choice_reset(&owner->choice);
	if (roots_only)
		sw_info("root certificates changed");
	else
		sw_info("certificate renewed", SW_INT("not_after_ms", env->id->not_after_ms));
	follow_role(env);
	env->roots_changed(env->arg);
	schedule_renewal(owner);
}

static void install_certificate(struct renewal *r)
{
	sw_job_start(&r->job, r->owner->env.loop, NULL, write_work, renewal_on_written);
}

/* Returns a copy of the roots that the managers last sent, or else of this node's stored roots. */
static char *current_roots(const struct renew *r)
{
	return sw_strdup(r->roots != NULL ? r->roots : r->env.id->ca);
}

static void renew_on_issued(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	const Pb__IssueReply *m = (const Pb__IssueReply *)reply;
	struct renewal *r = arg;
	const struct renew_env *env = &r->owner->env;

	if (!identity_in_cluster(env->id)) {
		renewal_free(r);
	} else if (status->code == SW_EREVOKED) {
		renewal_free(r);
		env->removed(env->arg);
	} else if (m == NULL) {
		renewal_fail(r, "certificate not renewed", status);
	} else {
		r->cert = sw_strndup((char *)m->certificate.data, m->certificate.len);
		r->ca = current_roots(r->owner);
		install_certificate(r);
	}
}

/*
 * Opens a channel without a certificate, because an expired one would be refused. Returns NULL if
 * no manager is known.
 */
static struct rpc_channel *open_channel(struct renewal *renewal)
{
	const struct renew_env *env = &renewal->owner->env;
	const char *manager = manager_choice_next(&renewal->owner->choice, env->id->managers,
						  env->id->fallbacks, env->rand);
	struct rpc_tls *tls = manager != NULL ? rpc_tls_new(NULL, NULL, env->id->ca, NULL) : NULL;

	if (tls == NULL)
		return NULL;
	renewal->manager = sw_strdup(manager);
	const struct rpc_channel_options o = {
		.address = renewal->manager,
		.tls = tls,
		.connect_ms = CONNECT_MS,
		.fail_fast = true,
		.admit = env->trust,
		.arg = env->arg,
	};
	renewal->channel = rpc_channel_new(env->loop, &o);
	rpc_tls_unref(tls);
	return renewal->channel;
}

static bool is_signed_by_old_root(const struct renew *r)
{
	return r->roots != NULL && !pki_is_signed_by(r->env.id->cert, r->roots);
}

/*
 * Whether the certificate is expired or untrusted. If so, it is sent inside the renewal request,
 * which is signed with the certificate's key.
 */
static bool is_unusable(const struct renew *r)
{
	return r->distrusted || !identity_is_valid(r->env.id, sw_wall_ms());
}

/* Creates the key and the signing request. During a root rotation the existing key is reused. If
 * the agent is killed before it writes the new certificate, the old one may no longer be trusted
 * when it restarts, and the managers can then recognize the node only by its key. */
static int make_request(struct renewal *renewal, Pb__IssueRequest *request, char **ret_csr,
			struct sw_error *err)
{
	const struct identity *id = renewal->owner->env.id;
	int rc;

	if (is_unusable(renewal->owner))
		request->expired = (ProtobufCBinaryData){strlen(id->cert), (uint8_t *)id->cert};
	if (is_unusable(renewal->owner) || is_signed_by_old_root(renewal->owner)) {
		renewal->key = sw_strdup(id->key);
		rc = pki_request(renewal->key, ret_csr, err);
	} else {
		rc = pki_new_request(&renewal->key, ret_csr, err);
	}
	if (rc == 0)
		request->csr = (ProtobufCBinaryData){strlen(*ret_csr), (uint8_t *)*ret_csr};
	return rc;
}

static void request_renewal(struct renew *r)
{
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;
	sw_autofree char *csr = NULL;
	struct rpc_channel *channel;
	struct sw_error err;
	struct renewal *renewal;

	if (r->renewal != NULL)
		return;
	r->renewal = renewal = sw_new(struct renewal);
	renewal->owner = r;
	channel = is_unusable(r) ? open_channel(renewal) : session_channel(r->env.session);
	if (channel == NULL) {
		retry_later(r);
		renewal_free(renewal);
	} else if (make_request(renewal, &request, &csr, &err) != 0) {
		renewal_fail(renewal, "no signing request", &err);
	} else {
		rpc_unary(channel, &issue_method, &request.base, CALL_MS, renew_on_issued, renewal);
	}
}

/* Stores the managers' current roots. This node's certificate and key stay as they are. */
static void install_roots(struct renew *r)
{
	struct renewal *renewal;

	if (r->renewal != NULL)
		return;
	r->renewal = renewal = sw_new(struct renewal);
	renewal->owner = r;
	renewal->key = sw_strdup(r->env.id->key);
	renewal->cert = sw_strdup(r->env.id->cert);
	renewal->ca = current_roots(r);
	renewal->roots_only = true;
	install_certificate(renewal);
}

static void arm_renewal_timer(struct renew *r)
{
	int64_t delay_ms = r->renew_at_ms - sw_wall_ms();

	sw_timer_set(&r->timer, delay_ms < 0         ? 0
				: delay_ms > POLL_MS ? POLL_MS
						     : (uint64_t)delay_ms);
}

static bool has_wrong_role(const struct renew *r)
{
	return (r->env.id->role == PB__NODE_ROLE__MANAGER) != r->wants_manager;
}

static bool has_old_roots(const struct renew *r)
{
	return r->roots != NULL && !sw_streq(r->roots, r->env.id->ca);
}

/*
 * Schedules the next renewal. It is due soon if the role or the roots changed again during the last
 * one.
 */
static void schedule_renewal(struct renew *r)
{
	r->renew_at_ms = identity_renew_at(r->env.id, sw_rand_u64(r->env.rand));
	if (has_wrong_role(r) || has_old_roots(r) || is_signed_by_old_root(r)) {
		retry_later(r);
		return;
	}
	sw_backoff_reset(&r->backoff);
	arm_renewal_timer(r);
}

/*
 * Wall clocks can jump and hosts can sleep, so the time is checked every minute. The timer also
 * fires after a failure or a change of role.
 */
static void renew_on_timer(struct sw_timer *t)
{
	struct renew *r = container_of(t, struct renew, timer);

	if (!identity_in_cluster(r->env.id))
		return;
	if (sw_wall_ms() >= r->renew_at_ms || has_wrong_role(r) || is_unusable(r) ||
	    is_signed_by_old_root(r))
		request_renewal(r);
	else if (has_old_roots(r))
		install_roots(r);
	else
		arm_renewal_timer(r);
}

/* The random delay spreads the load: all nodes learn of a rotation at once, and each new
 * certificate adds an entry to the managers' log. */
void renew_set_roots(struct renew *r, const ProtobufCBinaryData *roots)
{
	if (roots->len == 0)
		return;
	free(r->roots);
	r->roots = sw_strndup((const char *)roots->data, roots->len);
	if (has_old_roots(r) || is_signed_by_old_root(r))
		sw_timer_set(&r->timer, sw_rand_below(r->env.rand, SPREAD_MS));
}

void renew_distrusted(struct renew *r)
{
	r->distrusted = true;
	request_renewal(r);
}

struct renew *renew_new(const struct renew_env *env)
{
	struct renew *r = sw_new(struct renew);

	r->env = *env;
	r->backoff = (struct sw_backoff){.first_ms = BACKOFF_FIRST_MS, .max_ms = BACKOFF_MAX_MS};
	sw_timer_init(&r->timer, env->loop, NULL, renew_on_timer);
	return r;
}

void renew_start(struct renew *r)
{
	r->wants_manager = r->env.id->role == PB__NODE_ROLE__MANAGER;
	schedule_renewal(r);
}

void renew_set_role(struct renew *r, Pb__NodeRole role)
{
	r->wants_manager = role == PB__NODE_ROLE__MANAGER;
	if (role == r->env.id->role)
		return;
	sw_info("role changed", SW_STR("role", r->wants_manager ? "manager" : "worker"));
	request_renewal(r);
}

void renew_stop(struct renew *r)
{
	free(take_ptr(&r->roots)); /* another cluster will have different roots */
	r->distrusted = false;
	sw_timer_stop(&r->timer);
}
