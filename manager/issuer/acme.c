/*
 * A run does its blocking work on a thread. An order for a wildcard returns to the loop in between,
 * to run the DNS hook. Runs never overlap: a new one waits until the last has been cleaned up.
 */
#include "manager/issuer/acme.h"

#include "base/list.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/certs/requests.h"
#include "manager/issuer/dns_hook.h"
#include "manager/issuer/look.h"
#include "manager/issuer/uacme.h"
#include "proto/route/http_route.h"

enum { HTTP_ORDER_TIMEOUT_MS = 3 * 60 * 1000 };

struct run {
	struct acme *acme;
	struct sw_job job;
	enum acme_action action;
	char *host, *email, *thumbprint, *key;
	atomic_bool canceled;
	struct uacme uacme;
	struct uacme_challenge dns_challenge; /* empty unless the hook is needed */
	bool is_in_hook;
	struct sw_error hook_error, binding_error;
	enum acme_outcome outcome;
	struct sw_error err;
	struct web_cert cert;
};

struct acme {
	const struct issuer_env *env;
	struct certs *certs;
	struct dns_hook hook;
	struct run *current, *next;
};

static bool is_wildcard(const struct run *run)
{
	return *run->host == '*';
}

/* ---- on the thread ---- */

static void prepare(struct run *run)
{
	struct sw_error err = run->hook_error.code != 0 ? run->hook_error : run->binding_error;

	if (!is_wildcard(run) &&
	    look_at_host(run->host, run->thumbprint, &run->canceled, &run->err) == SW_ENOTFOUND)
		return;
	if (err.code == 0 && uacme_register(&run->uacme, run->email, &err) == 0)
		run->outcome = ACME_OK;
	else
		run->err = err;
}

static void finish_order(struct run *run)
{
	sw_autofree char *chain = NULL;

	run->outcome = uacme_end_order(&run->uacme, &chain, &run->err);
	if (run->hook_error.code != 0)
		run->err = run->hook_error;
	if (run->hook_error.code != 0 && run->outcome == ACME_BUSY)
		run->outcome = ACME_FAILED; /* it was we who declined the challenge */
	if (run->outcome != ACME_OK)
		return;
	char *pem = sw_asprintf("%s%s", run->key, chain);

	if (web_cert_parse(pem, strlen(pem), &run->cert, &run->err) != 0 ||
	    web_cert_check_host(&run->cert, run->host, &run->err) != 0) {
		sw_wrap(&run->err, "the authority's certificate is unusable");
		run->outcome = ACME_LOST;
	}
	pki_free_secret(pem);
}

static void begin_order(struct run *run)
{
	struct uacme_challenge challenge;
	sw_autofree char *csr = NULL;

	if (web_new_request(run->host, &run->key, &csr, &run->err) != 0 ||
	    uacme_begin_order(&run->uacme, csr,
			      is_wildcard(run) ? ACME_ORDER_TIMEOUT_MS : HTTP_ORDER_TIMEOUT_MS,
			      &run->err) != 0)
		return;
	while (uacme_await_challenge(&run->uacme, is_wildcard(run) ? "dns-01" : "http-01",
				     &challenge)) {
		if (is_wildcard(run)) {
			run->dns_challenge = challenge;
			return;
		}
		uacme_answer(&run->uacme, true); /* the nodes know every answer */
	}
	finish_order(run);
}

static void resume_order(struct run *run)
{
	struct uacme_challenge another;

	uacme_answer(&run->uacme, run->hook_error.code == 0 && !run->canceled);
	while (uacme_await_challenge(&run->uacme, "dns-01", &another))
		uacme_answer(&run->uacme, false);
	finish_order(run);
}

static void run_work(struct sw_job *job)
{
	struct run *run = container_of(job, struct run, job);

	if (run->action == ACME_PREPARE)
		prepare(run);
	else if (run->uacme.run.pid == 0)
		begin_order(run);
	else
		resume_order(run);
}

/* ---- on the loop ---- */

static void run_free(struct run *run)
{
	if (run == NULL)
		return;
	free(run->host);
	free(run->email);
	free(run->thumbprint);
	free(run->uacme.dir);
	free(run->uacme.directory_url);
	pki_free_secret(run->uacme.account_key);
	pki_free_secret(run->uacme.binding);
	pki_free_secret(run->key);
	web_cert_fini(&run->cert);
	free(run);
}

static void run_on_work_done(struct sw_job *job);

/* Goes on with the current run if its uacme is waiting, or else with the next run. */
static void proceed(struct acme *acme)
{
	if (acme->current == NULL || acme->current->uacme.run.pid == 0) {
		run_free(acme->current);
		acme->current = take_ptr(&acme->next);
	}
	if (acme->current != NULL)
		sw_job_start_on_own_thread(&acme->current->job, acme->env->loop,
					   acme->env->refcount, run_work, run_on_work_done);
}

static void report(struct run *run)
{
	if (run->action == ACME_ORDER && run->outcome == ACME_OK)
		sw_info("obtained a certificate", SW_STR("host", run->host));
	else if (run->action == ACME_ORDER)
		sw_warn("can't obtain a certificate", SW_STR("host", run->host), SW_ERR(&run->err));
	certs_report(run->acme->certs, run->outcome, run->err.msg, &run->cert);
}

static void run_on_work_done(struct sw_job *job)
{
	struct run *run = container_of(job, struct run, job);
	const struct uacme_challenge *c = &run->dns_challenge;
	bool has_ended = run->uacme.run.pid == 0;
	const char *method = !has_ended ? "begin" : run->outcome == ACME_OK ? "done" : "failed";

	if (has_ended && !run->canceled)
		report(run);
	run->is_in_hook = *c->type != 0 && !run->canceled && run->hook_error.code == 0;
	if (run->is_in_hook)
		dns_hook_run(&run->acme->hook,
			     (const char *[]){method, c->type, run->host + strlen("*."), c->token,
					      c->key_auth, NULL});
	else
		proceed(run->acme);
}

static void acme_on_hook_ended(struct dns_hook *hook)
{
	struct acme *acme = container_of(hook, struct acme, hook);

	if (hook->result.code != 0 && acme->current->uacme.run.pid == 0)
		sw_warn("can't withdraw a DNS challenge", SW_ERR(&hook->result));
	acme->current->is_in_hook = false;
	acme->current->hook_error = hook->result;
	proceed(acme);
}

struct acme *acme_new(const struct issuer_env *env, struct certs *certs)
{
	struct acme *acme = sw_new(struct acme);

	acme->env = env;
	acme->certs = certs;
	dns_hook_init(&acme->hook, env, acme_on_hook_ended);
	return acme;
}

void acme_start(struct acme *acme, enum acme_action action, const char *host,
		const char *directory_url)
{
	const Pb__HttpAccount *account = store_http_account(acme->env->store, HTTP_ACCOUNT_ID);
	const char *eab_secret = http_settings(store_cluster(acme->env->store))->eab_secret;
	const void *secret =
		store_find_by_name(acme->env->store, PB__KIND__KIND_SECRET, eab_secret);
	struct run *run = sw_new(struct run);
	struct sw_error err;

	run->acme = acme;
	run->action = action;
	run->outcome = ACME_POSTPONED;
	run->host = sw_strdup(host);
	run->email = sw_strdup(http_settings(store_cluster(acme->env->store))->email);
	run->thumbprint = sw_strdup(account->thumbprint);
	run->uacme = (struct uacme){
		.dir = sw_asprintf("%s/acme", acme->env->state_dir),
		.directory_url = sw_strdup(directory_url),
		.account_key = sw_strndup((char *)account->key.data, account->key.len),
		.cancel = &run->canceled,
	};
	if (is_wildcard(run) && dns_hook_check(&acme->hook, &err) != 0)
		run->hook_error = err;
	if (*eab_secret != 0 &&
	    certs_read_binding(eab_secret, secret, &run->uacme.binding, &err) != 0)
		run->binding_error = err;
	acme->next = run;
	if (acme->current == NULL)
		proceed(acme);
}

void acme_cancel(struct acme *acme)
{
	if (acme->next != NULL) {
		run_free(take_ptr(&acme->next));
	} else if (acme->current != NULL) {
		acme->current->canceled = true;
		dns_hook_cancel(&acme->hook);
	}
}

void acme_close(struct acme *acme)
{
	run_free(take_ptr(&acme->next));
	acme_cancel(acme);
	dns_hook_close(&acme->hook);
	if (acme->current != NULL && acme->current->is_in_hook)
		acme_on_hook_ended(&acme->hook);
}
