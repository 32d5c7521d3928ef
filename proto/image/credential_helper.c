/* A helper writes both its results and its errors to standard output. */
#include "proto/image/credential_helper.h"

#include "base/json.h"
#include "base/portable.h"
#include "base/run.h"
#include "base/str.h"
#include "proto/image/registry_login.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { OUTPUT_MAX_BYTES = 64 << 10, SLOW_MS = 10000 };

static char *parse_login(const char *output)
{
	sw_autojson json_t *reply = json_loads(output, 0, NULL);
	const char *user = json_string_value(json_object_get(reply, "Username"));
	const char *secret = json_string_value(json_object_get(reply, "Secret"));

	if (sw_is_empty(user) || secret == NULL)
		return NULL;
	return credentials_encode(user, secret);
}

static void parse_answer(const char *output, int exit_status, struct helper_answer *ret)
{
	bool may_hold_password = strstr(output, "\"Secret\"") != NULL;

	ret->exit_status = exit_status;
	/* The protocol has no error codes, so Docker too recognizes this case by its message. */
	ret->is_unknown = strstr(output, "credentials not found") != NULL;
	if (exit_status == 0)
		ret->login = parse_login(output);
	else if (!may_hold_password)
		snprintf(ret->reason, sizeof ret->reason, "%.*s", (int)strcspn(output, "\n"),
			 output);
}

static int helper_on_slow(struct sw_run *run, struct sw_error *err)
{
	const struct helper_request *request = run->arg;

	(void)err;
	run->on_tick = NULL;
	if (request->on_slow != NULL && !run->is_stopping)
		request->on_slow(request);
	return 0;
}

int credential_helper_ask(const struct helper_request *request, struct helper_answer *ret,
			  struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(OUTPUT_MAX_BYTES);
	struct sw_run run = {
		.argv = (char *[]){(char *)request->program, (char *)request->action, NULL},
		.group = request->may_prompt ? SW_RUN_IN_OUR_GROUP : SW_RUN_IN_NEW_GROUP,
		.input = request->input,
		.output = &output,
		.fds = (const int[]){-1, -1, STDERR_FILENO},
		.n_fds = 3,
		.timeout_ms = request->timeout_ms,
		.cancel = request->cancel,
		.on_tick = helper_on_slow,
		.tick_ms = SLOW_MS,
		.arg = (void *)request,
	};
	/* A buffer that grew would leave copies of the password behind. */
	char *room = sw_buf_reserve(&output, OUTPUT_MAX_BYTES);
	int rc;

	*room = 0;
	*ret = (struct helper_answer){0};
	rc = sw_run(&run, err);
	if (rc == 0)
		parse_answer(sw_buf_str(&output), run.status, ret);
	sw_wipe(output.data, output.len);
	return rc;
}

void helper_answer_fini(struct helper_answer *answer)
{
	if (answer->login != NULL)
		sw_wipe(answer->login, strlen(answer->login));
	free(take_ptr(&answer->login));
}
