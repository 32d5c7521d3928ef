/* Fetches a build's inputs from the client into a directory, and builds as `swarmctl image build` does. */
#include "cli/buildkit/solve.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "cli/image/build.h"
#include "proto/image/registry_login.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "runtime/builder/front/dockerfile.h"
#include "runtime/builder/front/url.h"

#include <errno.h>
#include <fcntl.h>

struct work {
	struct solve *solve;
	struct solve_options options;
	struct progress progress;
	struct build_request build;
	char *dir;
	unsigned n_transfers;
	char **ignored; /* the patterns of the Dockerfile's own ignore file */
	bool has_own_ignore_file;
};

/* Returns the copy's path, which the caller frees, or NULL. Builds of one directory share a session. */
static char *fetch(struct work *w, const char *name, char **only, char **excluded,
		   struct sw_error *err)
{
	const struct transfer t = {.client = w->solve->client,
				   .session = options_get(w->options, "local-sessionid:", name)
						      ?: w->solve->request->session,
				   .name = name,
				   .only = only,
				   .excluded = excluded};
	sw_autofree char *dir = sw_asprintf("%s/%u", w->dir, w->n_transfers++);

	return transfer_directory(&t, dir, err) == 0 ? take_ptr(&dir) : NULL;
}

/* Leaves *ret NULL if there is no such file. A link can't lead out of `dir`. */
static int read_text(const char *dir, const char *name, size_t max_bytes, char **ret, size_t *ret_n,
		     struct sw_error *err)
{
	sw_autoclose int root_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	sw_autoclose int fd = sw_open_regular_file(root_fd, name, SW_FOLLOW_ALL_SYMLINKS);
	sw_autofree char *path = sw_asprintf("/proc/self/fd/%d", fd);

	if (fd >= 0 && sw_text_read_file(path, max_bytes, ret, ret_n, err) != 0)
		return sw_wrap(err, "%s", name);
	return 0;
}

static int read_patterns(const char *dir, const char *name, char ***ret, bool *ret_found,
			 struct sw_error *err)
{
	sw_autofree char *text = NULL;
	size_t n = 0;
	int rc = read_text(dir, name, BLD_IGNORE_FILE_MAX_BYTES, &text, &n, err);

	*ret_found = text != NULL;
	*ret = text != NULL ? bld_ignore_parse(text, n) : NULL;
	return rc;
}

static int fetch_local_dockerfile(struct work *w, const char *name, struct sw_error *err)
{
	sw_autofree char *ignore_name = sw_asprintf("%s.dockerignore", name), *text = NULL;
	char *other_name = sw_streq(name, "Dockerfile") ? "dockerfile" : NULL;
	sw_autofree char *dir =
		fetch(w, options_get(w->options, "", "dockerfilekey") ?: "dockerfile",
		      (char *[]){(char *)name, ignore_name, other_name, NULL}, NULL, err);
	size_t n = 0;

	if (dir == NULL || read_text(dir, name, BLD_FILE_MAX_BYTES, &text, &n, err) != 0 ||
	    (text == NULL && other_name != NULL &&
	     read_text(dir, other_name, BLD_FILE_MAX_BYTES, &text, &n, err) != 0))
		return err->code;
	if (text == NULL)
		return sw_fail(err, SW_EINVAL,
			       "failed to read dockerfile: open %.200s: no such file or directory",
			       name);
	if (n == 0)
		return sw_fail(err, SW_EINVAL, "%.200s: file with no instructions", name);
	w->build.start->dockerfile_text = (ProtobufCBinaryData){n, (uint8_t *)take_ptr(&text)};
	return read_patterns(dir, ignore_name, &w->ignored, &w->has_own_ignore_file, err);
}

static int fetch_dockerfile(struct work *w, struct sw_error *err)
{
	const char *name = options_get(w->options, "", "filename") ?: "Dockerfile";

	msg_set_str(&w->build.start->dockerfile_path, name);
	if (options_get(w->options, "", "context") != NULL &&
	    options_get(w->options, "", "dockerfilekey") == NULL)
		return 0; /* the builder reads it from the repository */
	return fetch_local_dockerfile(w, name, err);
}

/* Returns NULL for everything. The client reads some characters differently, and headers are limited. */
static char **paths_to_request(char **patterns)
{
	enum { PATHS_MAX_BYTES = 2000 };
	size_t n_bytes = 0;

	for (char **p = patterns; *p != NULL; p++) {
		n_bytes += strlen(*p) + sizeof "followpaths";
		if (**p == 0 || strpbrk(*p, "[!\\ ") != NULL || strstr(*p, "**") != NULL ||
		    n_bytes > PATHS_MAX_BYTES)
			return NULL;
	}
	return patterns;
}

static const char *find_clients_name(const struct work *w, const char *name)
{
	if (*name == 0)
		return options_get(w->options, "", "contextkey") ?: "context";
	const char *source = options_get(w->options, "context:", name) ?: "";

	return sw_skip_prefix(source, "local:") ?: name;
}

/* `name` is empty for the main context. The client leaves out the ignored files. */
static int fetch_context(void *arg, const char *name, struct build_context_files *files,
			 struct sw_error *err)
{
	struct work *w = arg;
	const char *clients_name = find_clients_name(w, name);
	bool has_patterns = *name == 0 && w->has_own_ignore_file, found;
	sw_autofree char *small =
		has_patterns ? NULL
			     : fetch(w, clients_name, (char *[]){".dockerignore", NULL}, NULL, err);
	sw_autostrv char **patterns = NULL;

	if (!has_patterns &&
	    (small == NULL || read_patterns(small, ".dockerignore", &patterns, &found, err) != 0))
		return err->code;
	sw_autofree char *dir = fetch(w, clients_name, paths_to_request(files->patterns),
				      has_patterns ? w->ignored : patterns, err);

	return dir != NULL ? build_context_open(files, dir, err) : err->code;
}

static int add_contexts(struct work *w, struct sw_error *err)
{
	int rc = 0;

	msg_set_str(&build_add_context(&w->build, "")->git,
		    options_get(w->options, "", "context") ?: "");
	for (size_t i = 0; rc == 0 && i < w->options.n; i++) {
		const char *name = sw_skip_prefix(w->options.pairs[i]->key, "context:"),
			   *value = w->options.pairs[i]->value;
		const char *local = sw_skip_prefix(value, "local:"),
			   *image = sw_skip_prefix(value, "docker-image://");

		if (name != NULL && local != NULL)
			build_add_context(&w->build, name);
		else if (name != NULL && bld_url_is_git(value))
			msg_set_str(&build_add_context(&w->build, name)->git, value);
		else if (name != NULL && image != NULL)
			build_add_image_context(&w->build, name, image);
		else if (name != NULL)
			rc = sw_fail(err, SW_EUNSUPP,
				     "the context %.60s=%.100s is not supported: expected a local "
				     "directory, a git URL or docker-image://NAME",
				     name, value);
	}
	return rc;
}

/* A secret that the client lacks is left out. The builder decides whether that is an error. */
static int fetch_secrets(struct work *w, struct sw_error *err)
{
	sw_autostrv char **ids = options_secret_ids(w->build.start);

	for (char **id = ids; id != NULL && *id != NULL; id++) {
		sw_automsg Bk__Secret *reply = NULL;
		int rc = session_ask(w->solve->client, w->solve->request->session, &session_secret,
				     *id, &reply, err);

		if (rc == SW_ENOTFOUND || rc == SW_EUNSUPP)
			continue;
		if (rc != 0)
			return sw_wrap(err, "secret %s", *id);
		Pb__BuildSecret *secret = msg_new(&pb__build_secret__descriptor);

		msg_set_str(&secret->id, *id);
		secret->data = reply->data;
		reply->data = (ProtobufCBinaryData){0};
		msg_add(&w->build.start->secrets, &w->build.start->n_secrets, secret);
	}
	return 0;
}

static void find_ssh_agents(struct work *w)
{
	sw_autostrv char **ids = options_ssh_ids(w->build.start);

	for (char **id = ids; *id != NULL; id++) {
		sw_automsg Bk__Empty *reply = NULL;

		if (session_ask(w->solve->client, w->solve->request->session, &session_ssh_check,
				*id, &reply, NULL) == 0)
			msg_add_str(&w->build.start->ssh_ids, &w->build.start->n_ssh_ids, *id);
	}
}

static bool ask_ssh_agent(void *arg, const char *id, struct sw_buf *message)
{
	const struct work *w = arg;

	return session_ask_ssh_agent(w->solve->client, w->solve->request->session, id, message);
}

/* A failure is no error, because the build may not need that registry. */
static void fetch_logins(struct work *w)
{
	sw_autostrv char **hosts = options_registry_hosts(w->build.start);
	struct sw_error ignored;

	for (char **host = hosts; *host != NULL; host++) {
		sw_automsg Bk__Credentials *reply = NULL;

		if (session_ask(w->solve->client, w->solve->request->session, &session_credentials,
				*host, &reply, &ignored) != 0 ||
		    *reply->secret == 0)
			continue;
		Pb__RegistrySpec *login = msg_new(&pb__registry_spec__descriptor);

		login->name = image_host_from_registry_url(*host);
		login->auth = credentials_encode(*reply->user != 0 ? reply->user
								   : REGISTRY_IDENTITY_TOKEN_USER,
						 reply->secret);
		msg_add(&w->build.start->credentials, &w->build.start->n_credentials, login);
	}
}

static int run_step(struct work *w, const char *name,
		    int (*step)(struct work *w, struct sw_error *err), struct sw_error *err)
{
	int64_t started_ms = sw_wall_ms();
	int rc = step(w, err);

	progress_report_own(&w->progress, name, started_ms, rc != 0 ? err : NULL);
	return rc;
}

static void work_on_step(const Pb__BuildStepEvent *event, void *arg)
{
	progress_report(&((struct work *)arg)->progress, event);
}

static bool work_should_continue(void *arg)
{
	return !((struct work *)arg)->solve->client->thread.is_canceled;
}

static int build(struct work *w, struct sw_error *err)
{
	const struct build_observer observer = {
		.on_step = work_on_step, .should_continue = work_should_continue, .arg = w};
	Pb__BuildStepEvent warning = PB__BUILD_STEP_EVENT__INIT;
	sw_autostrv char **warnings = NULL;
	struct client *client;

	if (options_apply(w->solve, w->build.start, &warnings, err) != 0 ||
	    run_step(w, PROGRESS_FIRST_STEP, fetch_dockerfile, err) != 0 ||
	    run_step(w, "[internal] load build context", add_contexts, err) != 0 ||
	    fetch_secrets(w, err) != 0)
		return err->code;
	fetch_logins(w);
	find_ssh_agents(w);
	warning.kind = PB__BUILD_STEP_KIND__BUILD_STEP_WARNING;
	for (size_t i = 0; i < sw_strv_len(warnings); i++) {
		warning.text = warnings[i];
		progress_report(&w->progress, &warning);
	}
	if (client_new(&(struct client_options){.run_dir = w->solve->run_dir}, &client, err) != 0)
		return err->code;
	int rc = build_run_with_observer(client, &w->build, &observer, &w->solve->image, err);

	client_free(client);
	for (size_t i = 0; rc == 0 && i <= w->build.start->n_tags; i++) {
		sw_autofree char *name =
			i == 0 ? sw_asprintf("writing image %s", w->solve->image->id)
			       : sw_asprintf("naming to %s", w->build.start->tags[i - 1]);

		progress_report_own(&w->progress, name, sw_wall_ms(), NULL);
	}
	return rc;
}

void solve_run(struct solve *s)
{
	struct work w = {.solve = s,
			 .options = options_of(s),
			 .progress = {.call = &s->client->status, .ref = s->request->ref},
			 .build = build_request_new(),
			 .dir = sw_asprintf("%s/XXXXXX", s->builds_dir)};
	const struct build_supplier supplier = {fetch_context, ask_ssh_agent, &w};
	struct sw_error err;
	int rc = sw_mkdir_p(s->builds_dir, 0700, &err);

	w.build.supplier = &supplier;
	if (rc == 0 && mkdtemp(w.dir) == NULL)
		rc = sw_fail_sys(&err, errno, "can't create %s", w.dir);
	if (rc != 0 || build(&w, &err) != 0)
		s->err = err;
	(void)!sw_remove_tree(w.dir, &err);
	build_request_fini(&w.build);
	progress_fini(&w.progress);
	sw_strv_free(w.ignored);
	free(w.dir);
}
