/**
 * Talks to one of Docker's credential helpers, for swarmctl and for a node alike.
 * See https://github.com/docker/docker-credential-helpers
 */
#pragma once

#include "base/error.h"

#include <stdatomic.h>
#include <stdint.h>

struct helper_request {
	const char *program;
	const char *action; /* "get", "store" or "erase" */
	const char *input;  /* a server's name, or for "store" the credentials as JSON */
	bool may_prompt;    /* the helper may use our terminal */
	uint64_t timeout_ms;
	const atomic_bool *cancel; /* may be NULL */
	/* If not NULL, is called once if the helper has not answered after ten seconds. */
	void (*on_slow)(const struct helper_request *request);
};

struct helper_answer {
	int exit_status;
	char *login;      /* as from credentials_encode, or NULL if the helper gave none */
	bool is_unknown;  /* the helper has said that it has no credentials for that server */
	char reason[201]; /* the first line that a failed helper printed, or "" */
};

/**
 * Blocks. Returns 0 if the helper has answered, even if with a refusal. A helper that hangs is killed,
 * and the result is SW_ETIMEOUT. Each error names the program.
 */
int credential_helper_ask(const struct helper_request *request, struct helper_answer *ret,
			  struct sw_error *err) SW_MUST_CHECK;
void helper_answer_fini(struct helper_answer *answer);
