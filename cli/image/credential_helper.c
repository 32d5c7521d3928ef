#include "cli/image/credential_helper.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/client/warning.h"
#include "proto/image/credential_helper.h"

#include <jansson.h>
#include <string.h>
#include <unistd.h>

#define PROGRAM_PREFIX "docker-credential-"

/* At a terminal, the helper may be waiting for a passphrase. */
enum { TIMEOUT_MS = 60 * 1000, TERMINAL_TIMEOUT_MS = 10 * 60 * 1000 };

static void helper_on_slow(const struct helper_request *request)
{
	cli_warn("still waiting for the credential helper %s", request->program);
}

static int ask_helper(const char *name, const char *action, const char *input,
		      struct helper_answer *ret, struct sw_error *err)
{
	sw_autofree char *program = sw_asprintf(PROGRAM_PREFIX "%s", name);
	const struct helper_request request = {
		.program = program,
		.action = action,
		.input = input,
		.may_prompt = true,
		.timeout_ms = isatty(STDERR_FILENO) ? TERMINAL_TIMEOUT_MS : TIMEOUT_MS,
		.on_slow = helper_on_slow,
	};

	return credential_helper_ask(&request, ret, err);
}

char *credential_helper_get(const char *name, const char *server)
{
	struct helper_answer answer;
	struct sw_error err;

	if (ask_helper(name, "get", server, &answer, &err) != 0) {
		cli_warn("could not get the credentials for %s: %s", server, err.msg);
		return NULL;
	}
	/* Having none is the usual answer for a registry with public images. */
	if (answer.login == NULL && !answer.is_unknown)
		cli_warn(PROGRAM_PREFIX "%s has no credentials for %s%s%s", name, server,
			 *answer.reason != 0 ? ": " : "", answer.reason);
	return answer.login;
}

static int report_failure(const char *name, const char *action, const char *reason,
			  struct sw_error *err)
{
	return sw_fail(err, SW_EIO, "\"" PROGRAM_PREFIX "%s %s\" failed%s%s", name, action,
		       *reason != 0 ? ": " : "", reason);
}

int credential_helper_store(const char *name, const char *server, const char *user,
			    const char *password, struct sw_error *err)
{
	sw_autojson json_t *request = json_pack("{s:s, s:s, s:s}", "ServerURL", server, "Username",
						user, "Secret", password);
	sw_autofree char *input = json_dumps(request, JSON_COMPACT);
	sw_auto(helper_answer) struct helper_answer answer = {0};
	int rc;

	if (input == NULL)
		return sw_fail(err, SW_EINVAL, "the user name and password must be valid UTF-8");
	rc = ask_helper(name, "store", input, &answer, err);
	sw_wipe(input, strlen(input));
	if (rc == 0 && answer.exit_status != 0)
		return report_failure(name, "store", answer.reason, err);
	return rc;
}

int credential_helper_erase(const char *name, const char *server, struct sw_error *err)
{
	sw_auto(helper_answer) struct helper_answer answer = {0};
	int rc = ask_helper(name, "erase", server, &answer, err);

	if (rc == 0 && answer.exit_status != 0 && !answer.is_unknown)
		return report_failure(name, "erase", answer.reason, err);
	return rc;
}
