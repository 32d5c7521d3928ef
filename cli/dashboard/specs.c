#include "cli/dashboard/specs.h"

#include "base/str.h"
#include "proto/msg.h"
#include "proto/msg_diff.h"
#include "proto/msg_json.h"

#include <limits.h>

/*
 * The stack file loader needs a directory against which to resolve relative paths. Files uploaded
 * from the browser have none, so we use the fictitious UPLOAD_DIR. It is deeply nested, so that
 * even a path such as "../../x" stays below UPLOAD_ROOT. If a resolved path begins with
 * UPLOAD_ROOT, we therefore know that it was relative in the stack file.
 */
#define UPLOAD_ROOT "/(uploaded)"
#define UPLOAD_DIR  UPLOAD_ROOT "/-/-/-/-/-/-/-/-/-/-/-/-/-/-/-/-"

enum { STACK_FILES_MAX = 16, NAMES_PER_SET_MAX = 200, CHANGES_MAX = 100 };

struct upload {
	const json_t *files, *variables;
	/*
	 * The two sets below are sent to the dashboard page, which asks the user to supply the
	 * listed files and variables.
	 */
	json_t *missing_paths;  /* requested by the loader, but not uploaded */
	json_t *used_variables; /* looked up by the loader */
};

static void add_to_set(json_t *set, const char *name)
{
	if (json_object_size(set) < NAMES_PER_SET_MAX)
		json_object_set_new(set, name, json_true());
}

static const char *get_uploaded_variable(void *arg, const char *name)
{
	struct upload *u = arg;

	if (sw_skip_prefix(name, "COMPOSE_") == NULL)
		add_to_set(u->used_variables, name);
	return json_string_value(json_object_get(u->variables, name));
}

/*
 * Makes the path relative to UPLOAD_DIR. A path that was absolute in the stack file is returned
 * unchanged.
 */
static char *relative_to_upload_dir(const char *path)
{
	struct sw_buf relative_path = SW_BUF_INIT(PATH_MAX);
	size_t common_len = strlen(UPLOAD_DIR "/");

	if (sw_skip_prefix(path, UPLOAD_ROOT "/") == NULL)
		return sw_strdup(path);
	for (; strncmp(path, UPLOAD_DIR "/", common_len) != 0; common_len -= strlen("-/"))
		sw_buf_add_str(&relative_path, "../");
	sw_buf_add_str(&relative_path, path + common_len);
	return sw_buf_take(&relative_path);
}

static int read_uploaded_file(void *arg, const char *path, size_t max, char **ret, size_t *ret_n,
			      struct sw_error *err)
{
	struct upload *u = arg;
	sw_autofree char *name = relative_to_upload_dir(path);
	const char *base64 = json_string_value(json_object_get(u->files, name));
	sw_autofree void *content = base64 != NULL ? sw_unbase64(base64, ret_n) : NULL;

	if (content == NULL) {
		if (!sw_streq(name, ".env")) /* .env is optional */
			add_to_set(u->missing_paths, name);
		return sw_fail(err, SW_ENOTFOUND, "%s was not uploaded with the stack file", name);
	}
	if (*ret_n > max)
		return sw_fail(err, SW_ETOOBIG, "%s is larger than %zu bytes", name, max);
	*ret = memcpy(sw_alloc(*ret_n + 1), content, *ret_n);
	return 0;
}

/* A `build` section and the mount of a relative path both need that directory. */
int dashboard_check_upload(const struct compose_result *loaded, struct sw_error *err)
{
	if (loaded->n_builds > 0)
		return sw_fail(
			err, SW_EUNSUPP,
			"service %s has a build section, which needs the stack file's directory: "
			"run \"swarmctl up\" there",
			loaded->builds[0].service);
	for (size_t i = 0; i < loaded->spec->n_services; i++) {
		const Pb__ServiceSpec *s = loaded->spec->services[i];

		for (size_t k = 0; k < s->task->container->n_mounts; k++)
			if (sw_skip_prefix(s->task->container->mounts[k]->source, UPLOAD_ROOT) !=
			    NULL)
				return sw_fail(
					err, SW_EUNSUPP,
					"service %s mounts a relative path, which can't be "
					"resolved in an uploaded file: use an absolute path, "
					"or run \"swarmctl up\"",
					s->name);
	}
	return 0;
}

json_t *dashboard_load_stack(const struct dashboard_config *config, const json_t *request,
			     struct sw_error *err)
{
	const json_t *stack_file_names = json_object_get(request, "stack_files");
	const char *stack_name = json_string_value(json_object_get(request, "name")),
		   *files[STACK_FILES_MAX];
	sw_autojson json_t *missing_paths = json_object(), *used_variables = json_object();
	struct upload u = {json_object_get(request, "files"), json_object_get(request, "variables"),
			   missing_paths, used_variables};
	const struct compose_options options = {
		.files = files,
		.n_files = json_array_size(stack_file_names),
		.name = sw_is_empty(stack_name) ? NULL : stack_name,
		.name_hint = "in the field \"Stack name\"",
		.working_dir = UPLOAD_DIR,
		.getenv = get_uploaded_variable,
		.read = read_uploaded_file,
		.arg = &u,
	};
	struct dashboard_deploy deploy = {options, json_is_true(json_object_get(request, "prune"))};

	if (options.n_files == 0 || options.n_files > STACK_FILES_MAX) {
		sw_fail(err, SW_EINVAL, "expected 1 to %d stack files (.yml or .yaml), found %zu",
			STACK_FILES_MAX, options.n_files);
		return NULL;
	}
	for (size_t i = 0; i < options.n_files; i++)
		files[i] = json_string_value(json_array_get(stack_file_names, i)) ?: "";
	int rc = config->prepare_deploy(config->arg, &deploy, err);
	sw_automsg Pb__StackApplyRequest *prepared = deploy.request;
	sw_autofree char *messages = deploy.messages;

	if (rc != 0)
		return NULL;
	json_t *apply = prepared != NULL ? msg_to_json(&prepared->base) : NULL;

	/* `spec` is for programs that were written before there was `request`. */
	return json_pack("{sO* so* so sO sO}", "spec", json_object_get(apply, "spec"), "request",
			 apply, "diagnostics", msg_json_string(messages ?: ""), "missing",
			 missing_paths, "variables", used_variables);
}

json_t *dashboard_prepare_rollback(const struct dashboard_config *config, const json_t *request,
				   struct sw_error *err)
{
	sw_automsg Pb__StackRollbackRequest *rollback = (Pb__StackRollbackRequest *)msg_from_json(
		&pb__stack_rollback_request__descriptor, request, err);

	if (rollback == NULL || config->prepare_rollback(config->arg, rollback, err) != 0)
		return NULL;
	return json_pack("{so}", "request", msg_to_json(&rollback->base));
}

static void append_change(void *changes, const char *line)
{
	json_array_append_new(changes, msg_json_string(line));
}

json_t *dashboard_diff_specs(const json_t *request, struct sw_error *err)
{
	const ProtobufCMessageDescriptor *type = &pb__service_spec__descriptor;
	sw_automsg ProtobufCMessage *from =
		msg_from_json(type, json_object_get(request, "from"), err);
	sw_automsg ProtobufCMessage *to = msg_from_json(type, json_object_get(request, "to"), err);
	json_t *changes;

	if (from == NULL || to == NULL)
		return NULL;
	changes = json_array();
	msg_diff(type, from, to, CHANGES_MAX, append_change, changes);
	return json_pack("{so}", "changes", changes);
}
