#include "manager/issuer/issuer.h"

#include "base/clock.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/issuer/acme.h"
#include "manager/issuer/entry_hook.h"
#include "proto/msg.h"

struct issuer {
	struct issuer_env env;
	struct certs *certs;
	struct acme *acme;
	struct entry_hook entry_hook;
	struct sw_timer step_timer;
	bool closed;
};

static ProtobufCBinaryData as_bytes(char *owned_text)
{
	return (ProtobufCBinaryData){strlen(owned_text), (uint8_t *)owned_text};
}

static int make_account(Pb__HttpAccount *account, int64_t wall_ms, struct sw_error *err)
{
	sw_auto(web_cert) struct web_cert ca = {0};
	char thumbprint[WEB_THUMBPRINT_SIZE], *key;

	if (web_new_ca(wall_ms, &ca, err) != 0 || web_new_account_key(&key, thumbprint, err) != 0) {
		sw_err("can't create the keys for HTTPS", SW_ERR(err));
		return err->code;
	}
	account->key = as_bytes(key);
	account->ca_cert = as_bytes(take_ptr(&ca.chain));
	account->ca_key = as_bytes(take_ptr(&ca.key));
	msg_set_str(&account->thumbprint, thumbprint);
	return 0;
}

static int issue(const Pb__HttpAccount *account, const char *host, int64_t wall_ms,
		 struct web_cert *ret, struct sw_error *err)
{
	sw_autofree char *cert = sw_strndup((char *)account->ca_cert.data, account->ca_cert.len);
	char *key = sw_strndup((char *)account->ca_key.data, account->ca_key.len);
	int rc = web_issue(cert, key, host, wall_ms, ret, err);

	pki_free_secret(key);
	return rc;
}

static uint64_t applied_index(void *arg, uint64_t node_id)
{
	return leader_network_applied_index(((struct issuer *)arg)->env.leader, node_id);
}

static void prepare(void *arg, const char *host, const char *directory_url)
{
	acme_start(((struct issuer *)arg)->acme, ACME_PREPARE, host, directory_url);
}

static void order(void *arg, const char *host, const char *directory_url)
{
	acme_start(((struct issuer *)arg)->acme, ACME_ORDER, host, directory_url);
}

static void cancel(void *arg)
{
	acme_cancel(((struct issuer *)arg)->acme);
}

static uint64_t mono_ms(void *arg)
{
	(void)arg;
	return sw_mono_ms();
}

/* With a delay of 0, libuv could run step after step without polling in between. */
static void wake(void *arg)
{
	sw_timer_set(&((struct issuer *)arg)->step_timer, 1);
}

static void issuer_on_step_finished(void *arg, int rc, const struct sw_error *err)
{
	if (rc != 0 && rc != SW_ECONFLICT)
		sw_warn("can't store certificates", SW_ERR(err));
	certs_finish_step(((struct issuer *)arg)->certs, rc);
}

static void issuer_on_step_due(struct sw_timer *t)
{
	struct issuer *issuer = container_of(t, struct issuer, step_timer);
	const struct proposer *proposer = &issuer->env.proposer;
	struct store_tx *tx = certs_step(issuer->certs, sw_wall_ms());
	uint64_t delay_ms = certs_ms_until_due(issuer->certs, sw_wall_ms());

	if (delay_ms != UINT64_MAX)
		sw_timer_set(t, delay_ms ?: 1);
	if (tx == NULL)
		return;
	proposer->propose(proposer->arg, tx, issuer_on_step_finished, issuer);
	store_tx_free(tx);
}

struct issuer *issuer_new(const struct issuer_env *env)
{
	struct issuer *issuer = sw_new(struct issuer);

	issuer->env = *env;
	sw_timer_init(&issuer->step_timer, env->loop, env->refcount, issuer_on_step_due);
	issuer->certs = certs_new(&(struct certs_env){
		.store = env->store,
		.make_account = make_account,
		.issue = issue,
		.applied_index = applied_index,
		.prepare = prepare,
		.order = order,
		.cancel = cancel,
		.mono_ms = mono_ms,
		.wake = wake,
		.arg = issuer,
	});
	issuer->acme = acme_new(&issuer->env, issuer->certs);
	entry_hook_init(&issuer->entry_hook, &issuer->env);
	return issuer;
}

void issuer_set_is_leader(struct issuer *issuer, bool is_leader)
{
	certs_set_is_leader(issuer->certs, is_leader && !issuer->closed);
	entry_hook_set_is_leader(&issuer->entry_hook, is_leader && !issuer->closed);
}

void issuer_close(struct issuer *issuer)
{
	issuer->closed = true;
	issuer_set_is_leader(issuer, false);
	acme_close(issuer->acme);
	entry_hook_close(&issuer->entry_hook);
	sw_timer_close(&issuer->step_timer);
}

void issuer_free(struct issuer *issuer)
{
	entry_hook_fini(&issuer->entry_hook);
	certs_free(issuer->certs);
	free(issuer->acme);
	free(issuer);
}
