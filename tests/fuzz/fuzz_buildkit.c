// links: buildkit
// seeds: samples build_options
// words: cli/buildkit/options.c
// mutations: 8000
/*
 * Fuzzes the reading of a build's options. The input is lines of KEY=VALUE, an empty line, and a
 * Dockerfile.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/buildkit/solve.h"
#include "proto/msg.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static void add_option(Bk__SolveRequest *request, const char *line)
{
	Bk__Pair *pair = msg_new(&bk__pair__descriptor);
	size_t key_len = strcspn(line, "=");
	sw_autofree char *key = sw_strndup(line, key_len);

	msg_set_str(&pair->key, key);
	msg_set_str(&pair->value, line + key_len + (line[key_len] != 0));
	msg_add(&request->options, &request->n_options, pair);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_autofree char *text = sw_strndup(n > 0 ? (const char *)data : "", n);
	sw_automsg Bk__SolveRequest *request = msg_new(&bk__solve_request__descriptor);
	sw_automsg Pb__BuildStart *start = msg_new(&pb__build_start__descriptor);
	sw_autostrv char **warnings = NULL, **secrets = NULL, **hosts = NULL;
	struct sw_error err = {0};
	char *rest = text, *dockerfile;

	msg_set_str(&request->frontend, "dockerfile.v0");
	for (const char *line; (line = strsep(&rest, "\n")) != NULL && *line != 0;)
		add_option(request, line);
	if (options_apply(&(struct solve){.request = request}, start, &warnings, &err) != 0)
		SW_ASSERT(*err.msg != 0);
	dockerfile = sw_asprintf("FROM %s", rest != NULL ? rest : "a");
	start->dockerfile_text = (ProtobufCBinaryData){strlen(dockerfile), (uint8_t *)dockerfile};
	secrets = options_secret_ids(start);
	hosts = options_registry_hosts(start);
	SW_ASSERT(sw_strv_len(secrets) <= strlen(dockerfile));
	for (char **host = hosts; host != NULL && *host != NULL; host++)
		SW_ASSERT(strpbrk(*host, "/@ \n") == NULL);
	return 0;
}
