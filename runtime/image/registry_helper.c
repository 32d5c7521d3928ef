#include "runtime/image/registry_helper.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/image/credential_helper.h"
#include "proto/image/registry_login.h"

#include <fnmatch.h>

enum { TIMEOUT_MS = 30000 };

int img_helper_check_settings(char *const *settings, struct sw_error *err)
{
	for (; settings != NULL && *settings != NULL; settings++) {
		const char *end = *settings + strcspn(*settings, "=/ ");

		if (end == *settings || *end != '=' || end[1] == 0)
			return sw_fail(err, SW_EINVAL,
				       "registry-credential-helper %s: expected REGISTRY=PROGRAM, "
				       "such as reg.example.org=docker-credential-pass",
				       *settings);
	}
	return 0;
}

const char *img_helper_find(char *const *settings, const char *domain)
{
	for (; settings != NULL && *settings != NULL; settings++) {
		size_t len = strcspn(*settings, "=");
		sw_autofree char *pattern = sw_strndup(*settings, len);

		/* An IPv6 address has brackets, so it does not match itself as a pattern. */
		if (sw_streq(pattern, domain) || fnmatch(pattern, domain, 0) == 0)
			return *settings + len + 1;
	}
	return NULL;
}

/* The helper's output is never quoted, because those who read the message may not see its secrets. */
static int take_login(struct helper_answer *answer, char **ret, struct sw_error *err)
{
	if (answer->exit_status != 0)
		return sw_fail(err, SW_EAUTH, "it exited with status %d", answer->exit_status);
	if (answer->login == NULL)
		return sw_fail(err, SW_EAUTH, "expected JSON with a Username and a Secret");
	*ret = take_ptr(&answer->login);
	return 0;
}

int img_helper_get_login(const char *program, const char *domain, const atomic_bool *cancel,
			 char **ret, struct sw_error *err)
{
	const struct helper_request request = {
		.program = program,
		.action = "get",
		.input = sw_streq(domain, "docker.io") ? REGISTRY_DOCKER_HUB_SERVER : domain,
		.timeout_ms = TIMEOUT_MS,
		.cancel = cancel,
	};
	sw_auto(helper_answer) struct helper_answer answer = {0};
	int rc = credential_helper_ask(&request, &answer, err);

	if (rc == SW_ETIMEOUT)
		sw_fail(err, rc, "it did not answer within %d s", TIMEOUT_MS / 1000);
	if (rc == 0)
		rc = take_login(&answer, ret, err);
	return rc != 0 ? sw_wrap(err, "check the node's credential helper %s", program) : 0;
}
