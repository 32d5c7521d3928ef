/** Runs the service HttpSettings.dns_hook as a one-off task, one run at a time. */
#pragma once

#include "manager/issuer/issuer.h"

struct dns_hook {
	const struct issuer_env *env;
	struct sw_timer timer;
	void (*on_end)(struct dns_hook *hook);
	uint64_t job_id, deadline_ms;
	bool closed;
	struct sw_error result; /* of the last run */
};

void dns_hook_init(struct dns_hook *hook, const struct issuer_env *env,
		   void (*on_end)(struct dns_hook *hook));
/** Fails if the service does not exist. */
int dns_hook_check(const struct dns_hook *hook, struct sw_error *err) SW_MUST_CHECK;
/** For `words`, see struct hook_call. `on_end` follows, unless the hook is closed. */
void dns_hook_run(struct dns_hook *hook, const char *const *words);
/** Makes the run fail soon. */
void dns_hook_cancel(struct dns_hook *hook);
void dns_hook_close(struct dns_hook *hook);
