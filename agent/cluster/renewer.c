#include "agent/cluster/renewer.h"

#include "agent/cluster/manager_choice.h"
#include "base/backoff.h"
#include "base/blocking.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/ca.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"

enum {
	CALL_TIMEOUT_MS = 10000,
	CONNECT_TIMEOUT_MS = 2000,
	BACKOFF_FIRST_MS = 200,
	BACKOFF_MAX_MS = 5000,
	CLOCK_CHECK_INTERVAL_MS = 60000,
	ROOT_CHANGE_JITTER_MS = 500
};

static const struct rpc_method issue_cert_method = {RPC_Ca_Issue};

#define CANNOT_RENEW "cannot renew its certificate"

struct renewer {
	struct renewer_env env;
	struct sw_timer timer;
	struct sw_backoff backoff;
	/* Chooses which manager to contact when our certificate is expired or untrusted. */
	struct manager_choice manager_choice;
	int64_t renew_at_ms;
	char *roots;             /* root certificates that the managers trust; NULL if unknown */
	bool cert_rejected;      /* a manager does not trust the root that signed our certificate */
	bool should_be_manager;  /* this node has been assigned the manager role */
	struct renewal *renewal; /* the request in flight, or NULL */
};

/* One attempt to obtain and install a certificate, or to install new root certificates. */
struct renewal {
	struct renewer *owner;
	struct sw_job job; /* writes the files */
	char *key, *cert;
	char *ca;                    /* the root certificates */
	bool roots_only;             /* only `ca` has changed */
	struct rpc_channel *channel; /* opened only if our certificate is expired or untrusted */
	char *manager_address;       /* the address that `channel` connects to */
	struct sw_error err;
};

static void managerd_on_stopped(void *arg)
{
	(void)arg;
	sw_info("manager stopped: this node is now a worker");
}

/*
 * Starts or stops the manager, depending on the role in the certificate. If the node has become a
 * worker, its manager is stopped and the manager's state is deleted. After a later promotion, the
 * manager therefore joins Raft as a new member.
 */
static void apply_role(const struct renewer_env *env)
{
	if (env->identity->role == PB__NODE_ROLE__MANAGER) {
		if (managerd_is_started(env->managerd))
			managerd_reload(env->managerd);
		else
			managerd_start(env->managerd);
	} else if (managerd_is_started(env->managerd)) {
		managerd_stop(env->managerd, /* wipe */ true, managerd_on_stopped, NULL);
	}
}

static void renewal_free(struct renewal *renewal)
{
	if (renewal->key != NULL)
		pki_free_secret(renewal->key);
	free(renewal->cert);
	free(renewal->ca);
	free(renewal->manager_address);
	if (renewal->channel != NULL)
		rpc_channel_close(renewal->channel, NULL, NULL);
	renewal->owner->renewal = NULL;
	free(renewal);
}

static void retry_later(struct renewer *r)
{
	sw_timer_set(&r->timer, sw_backoff_next(&r->backoff, r->env.rand));
}

static void renewal_fail(struct renewal *renewal, const char *message, const struct sw_error *err)
{
	sw_autofree char *detail = sw_asprintf("%s: %s", message, err->msg);

	sw_trouble_set(CANNOT_RENEW, detail);
	if (renewal->manager_address != NULL)
		manager_choice_mark_failed(&renewal->owner->manager_choice,
					   renewal->manager_address);
	retry_later(renewal->owner);
	renewal_free(renewal);
}

static void write_credentials_in_thread(struct sw_job *j)
{
	struct renewal *renewal = container_of(j, struct renewal, job);

	if (pki_check_cert(renewal->cert, renewal->key, renewal->ca, &renewal->err) == 0)
		(void)!identity_write(renewal->owner->env.identity_dir,
				      renewal->owner->env.manager_gid, renewal->cert, renewal->key,
				      renewal->ca, &renewal->err);
}

static void schedule_renewal(struct renewer *r);

static void renewal_on_written(struct sw_job *j)
{
	struct renewal *renewal = container_of(j, struct renewal, job);
	struct renewer *owner = renewal->owner;
	const struct renewer_env *env = &owner->env;
	bool roots_only = renewal->roots_only;

	/* If the node left its cluster while the files were being written, remove them. */
	if (!identity_in_cluster(env->identity)) {
		SW_ALLOW_BLOCKING();
		if (env->identity->cert == NULL)
			(void)!identity_remove(env->identity, env->identity_dir, &renewal->err);
		renewal_free(renewal);
		return;
	}
	if (renewal->err.code == 0)
		(void)!identity_set_credentials(env->identity, take_ptr(&renewal->cert),
						take_ptr(&renewal->key), take_ptr(&renewal->ca),
						&renewal->err);
	if (renewal->err.code == 0)
		(void)!rpc_tls_renew(*env->tls, env->identity->cert, env->identity->key,
				     env->identity->ca, &renewal->err);
	if (renewal->err.code != 0) {
		renewal_fail(renewal, "failed to install the certificate", &renewal->err);
		return;
	}
	renewal_free(renewal);
	sw_trouble_set(CANNOT_RENEW, NULL);
	owner->cert_rejected = false;
	manager_choice_reset(&owner->manager_choice);
	if (roots_only)
		sw_info("root certificates changed");
	else
		sw_info("certificate renewed", SW_INT("not_after_ms", env->identity->not_after_ms));
	apply_role(env);
	env->on_root_certs_changed(env->arg);
	schedule_renewal(owner);
}

static void install_credentials(struct renewal *renewal)
{
	sw_job_start(&renewal->job, renewal->owner->env.loop, NULL, write_credentials_in_thread,
		     renewal_on_written);
}

/*
 * Returns a copy of the root certificates: those that the managers last sent, or else the stored
 * ones.
 */
static char *copy_current_roots(const struct renewer *r)
{
	return sw_strdup(r->roots != NULL ? r->roots : r->env.identity->ca);
}

static void renewal_on_certificate(const ProtobufCMessage *reply, const struct sw_error *status,
				   void *arg)
{
	const Pb__IssueReply *issued = (const Pb__IssueReply *)reply;
	struct renewal *renewal = arg;
	const struct renewer_env *env = &renewal->owner->env;

	if (!identity_in_cluster(env->identity)) {
		renewal_free(renewal);
	} else if (status->code == SW_EREVOKED) {
		renewal_free(renewal);
		env->on_removed(env->arg);
	} else if (issued == NULL) {
		renewal_fail(renewal, "failed to renew the certificate", status);
	} else {
		renewal->cert =
			sw_strndup((char *)issued->certificate.data, issued->certificate.len);
		renewal->ca = copy_current_roots(renewal->owner);
		install_credentials(renewal);
	}
}

/*
 * Opens a channel that presents no client certificate, because an expired one would be refused.
 * Returns NULL if no manager is known.
 */
static struct rpc_channel *open_anonymous_channel(struct renewal *renewal)
{
	const struct renewer_env *env = &renewal->owner->env;
	const char *manager =
		manager_choice_next(&renewal->owner->manager_choice, env->identity->managers,
				    env->identity->fallback_managers, env->rand);
	struct rpc_tls *tls =
		manager != NULL ? rpc_tls_new(NULL, NULL, env->identity->ca, NULL) : NULL;

	if (tls == NULL)
		return NULL;
	renewal->manager_address = sw_strdup(manager);
	const struct rpc_channel_options o = {
		.address = renewal->manager_address,
		.tls = tls,
		.connect_timeout_ms = CONNECT_TIMEOUT_MS,
		.fail_fast = true,
		.admit_peer = env->verify_manager,
		.arg = env->arg,
	};
	renewal->channel = rpc_channel_new(env->loop, &o);
	rpc_tls_unref(tls);
	return renewal->channel;
}

static bool cert_is_signed_by_old_root(const struct renewer *r)
{
	return r->roots != NULL && !pki_is_signed_by(r->env.identity->cert, r->roots);
}

/*
 * Whether the certificate is expired or untrusted. Such a certificate can't be used for TLS, so it
 * is sent inside the renewal request instead. The request is signed with the certificate's key.
 */
static bool cert_is_unusable(const struct renewer *r)
{
	return r->cert_rejected || !identity_is_valid_at(r->env.identity, sw_wall_ms());
}

/*
 * Creates the signing request, normally with a new key. If the certificate is unusable, or the root
 * certificate is being rotated, the existing key is reused instead.
 *
 * Reusing the key matters if the agent is killed before it saves the new certificate. By the time
 * the agent restarts, the managers may no longer trust the old certificate, but they can still
 * recognize the node by its key.
 */
static int build_request(struct renewal *renewal, Pb__IssueRequest *request, char **ret_csr,
			 struct sw_error *err)
{
	const struct identity *identity = renewal->owner->env.identity;
	int rc;

	if (cert_is_unusable(renewal->owner))
		request->old_certificate =
			(ProtobufCBinaryData){strlen(identity->cert), (uint8_t *)identity->cert};
	if (cert_is_unusable(renewal->owner) || cert_is_signed_by_old_root(renewal->owner)) {
		renewal->key = sw_strdup(identity->key);
		rc = pki_csr_for_key(renewal->key, ret_csr, err);
	} else {
		rc = pki_new_key_and_csr(&renewal->key, ret_csr, err);
	}
	if (rc == 0)
		request->csr = (ProtobufCBinaryData){strlen(*ret_csr), (uint8_t *)*ret_csr};
	return rc;
}

static void request_renewal(struct renewer *r)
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
	channel = cert_is_unusable(r) ? open_anonymous_channel(renewal)
				      : session_channel(r->env.session);
	if (channel == NULL) {
		retry_later(r);
		renewal_free(renewal);
	} else if (build_request(renewal, &request, &csr, &err) != 0) {
		renewal_fail(renewal, "failed to create a certificate signing request", &err);
	} else {
		rpc_call_unary(channel, &issue_cert_method, &request.base, CALL_TIMEOUT_MS,
			       renewal_on_certificate, renewal);
	}
}

/*
 * Stores the root certificates that the managers now trust. This node's certificate and key stay as
 * they are.
 */
static void install_roots(struct renewer *r)
{
	struct renewal *renewal;

	if (r->renewal != NULL)
		return;
	r->renewal = renewal = sw_new(struct renewal);
	renewal->owner = r;
	renewal->key = sw_strdup(r->env.identity->key);
	renewal->cert = sw_strdup(r->env.identity->cert);
	renewal->ca = copy_current_roots(r);
	renewal->roots_only = true;
	install_credentials(renewal);
}

static void arm_renewal_timer(struct renewer *r)
{
	int64_t delay_ms = r->renew_at_ms - sw_wall_ms();

	sw_timer_set(&r->timer, delay_ms < 0                         ? 0
				: delay_ms > CLOCK_CHECK_INTERVAL_MS ? CLOCK_CHECK_INTERVAL_MS
								     : (uint64_t)delay_ms);
}

static bool cert_has_wrong_role(const struct renewer *r)
{
	return (r->env.identity->role == PB__NODE_ROLE__MANAGER) != r->should_be_manager;
}

static bool stored_roots_are_outdated(const struct renewer *r)
{
	return r->roots != NULL && !sw_streq(r->roots, r->env.identity->ca);
}

/*
 * Schedules the next renewal. If the node's role or the root certificates changed while the last
 * renewal was in progress, the next one follows after a short backoff.
 */
static void schedule_renewal(struct renewer *r)
{
	r->renew_at_ms = identity_renewal_time_ms(r->env.identity, sw_rand_u64(r->env.rand));
	if (cert_has_wrong_role(r) || stored_roots_are_outdated(r) ||
	    cert_is_signed_by_old_root(r) || cert_is_unusable(r)) {
		retry_later(r);
		return;
	}
	sw_backoff_reset(&r->backoff);
	arm_renewal_timer(r);
}

/*
 * Checks whether a renewal is due. One long timer would be unreliable, because the wall clock can
 * jump and the host can be suspended, so this check runs at least once a minute. It also runs after
 * a failure or a change of role.
 */
static void renewer_on_timer(struct sw_timer *t)
{
	struct renewer *r = container_of(t, struct renewer, timer);

	if (!identity_in_cluster(r->env.identity))
		return;
	if (sw_wall_ms() >= r->renew_at_ms || cert_has_wrong_role(r) || cert_is_unusable(r) ||
	    cert_is_signed_by_old_root(r))
		request_renewal(r);
	else if (stored_roots_are_outdated(r))
		install_roots(r);
	else
		arm_renewal_timer(r);
}

/*
 * Records the root certificates. Any resulting renewal starts after a random delay, to spread the
 * load: all nodes learn of a root rotation at the same time, and each new certificate adds an entry
 * to the managers' Raft log.
 */
void renewer_set_roots(struct renewer *r, const ProtobufCBinaryData *roots)
{
	if (roots->len == 0)
		return;
	free(r->roots);
	r->roots = sw_strndup((const char *)roots->data, roots->len);
	if (stored_roots_are_outdated(r) || cert_is_signed_by_old_root(r))
		sw_timer_set(&r->timer, sw_rand_below(r->env.rand, ROOT_CHANGE_JITTER_MS));
}

void renewer_on_cert_rejected(struct renewer *r)
{
	r->cert_rejected = true;
	request_renewal(r);
}

struct renewer *renewer_new(const struct renewer_env *env)
{
	struct renewer *r = sw_new(struct renewer);

	r->env = *env;
	r->backoff = (struct sw_backoff){.first_ms = BACKOFF_FIRST_MS, .max_ms = BACKOFF_MAX_MS};
	sw_timer_init(&r->timer, env->loop, NULL, renewer_on_timer);
	return r;
}

void renewer_start(struct renewer *r)
{
	r->should_be_manager = r->env.identity->role == PB__NODE_ROLE__MANAGER;
	schedule_renewal(r);
}

void renewer_set_role(struct renewer *r, Pb__NodeRole role)
{
	r->should_be_manager = role == PB__NODE_ROLE__MANAGER;
	if (role == r->env.identity->role)
		return;
	sw_info("role changed", SW_STR("role", r->should_be_manager ? "manager" : "worker"));
	request_renewal(r);
}

void renewer_stop(struct renewer *r)
{
	sw_trouble_set(CANNOT_RENEW, NULL);
	free(take_ptr(&r->roots)); /* the node may join a different cluster next */
	r->cert_rejected = false;
	sw_timer_stop(&r->timer);
}
