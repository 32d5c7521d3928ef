/* Turns a task's secrets and configs into files and variables for its container. */
#include "agent/task/task.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/container/secret_env.h"
#include "proto/expand.h"

#include <string.h>

/*
 * Parses a numeric user or group ID; "" means 0. User and group names are refused, because they
 * can't be resolved without the image. `kind` is "secret" or "config", for the error message.
 */
static int parse_owner_id(const char *kind, const char *text, uint32_t *ret, struct sw_error *err)
{
	uint64_t id = 0;

	if (text[0] != 0 && !sw_parse_u64(text, UINT32_MAX, &id))
		return sw_fail(err, SW_EINVAL, "%s owner \"%s\" is not a numeric user or group ID",
			       kind, text);
	*ret = (uint32_t)id;
	return 0;
}

static char *target_path(const Pb__FileRef *ref, bool is_secret)
{
	const char *target = ref->target[0] != 0 ? ref->target : ref->name;

	if (target[0] == '/')
		return sw_strdup(target);
	return sw_asprintf("%s/%s", is_secret ? "/run/secrets" : "", target);
}

static const ProtobufCBinaryData *find_file_data(void *arg, const Pb__FileRef *ref, bool is_secret)
{
	struct tasks *tasks = arg;
	const Pb__Secret *s = is_secret ? tasks_find_secret(tasks, ref->object_id) : NULL;
	const Pb__Config *c = is_secret ? NULL : tasks_find_config(tasks, ref->object_id);

	return s != NULL ? &s->spec->data : c != NULL ? &c->spec->data : NULL;
}

static bool is_template(const struct tasks *tasks, const Pb__FileRef *ref, bool is_secret)
{
	const Pb__Secret *s = is_secret ? tasks_find_secret(tasks, ref->object_id) : NULL;
	const Pb__Config *c = is_secret ? NULL : tasks_find_config(tasks, ref->object_id);

	return (s != NULL && s->spec->template_driver[0] != 0) ||
	       (c != NULL && c->spec->template_driver[0] != 0);
}

struct file_context {
	const struct tasks *tasks;
	struct template_sources sources; /* the secrets and configs that a template may include */
	const json_t *template_values;   /* substituted for the placeholders */
	bool follows_compose;
};

static int fail_not_arrived(const char *kind, const Pb__FileRef *ref, struct sw_error *err)
{
	return sw_fail(err, SW_ENOTFOUND, "%s \"%s\" has not arrived from the manager", kind,
		       ref->name);
}

static int load_content(const struct file_context *ctx, struct rt_file *file,
			const Pb__FileRef *ref, bool is_secret, struct sw_error *err)
{
	const char *kind = is_secret ? "secret" : "config";
	const ProtobufCBinaryData *data = find_file_data(ctx->sources.arg, ref, is_secret);
	char *expanded;
	int rc;

	if (data == NULL)
		return fail_not_arrived(kind, ref, err);
	if (!is_template(ctx->tasks, ref, is_secret)) {
		file->data = sw_memdup(data->data, data->len);
		file->size = data->len;
		return 0;
	}
	rc = expand_content(data, &ctx->sources, ctx->template_values, &expanded, &file->size, err);
	if (rc != 0)
		return sw_wrap(err, "%s %s", kind, ref->name);
	file->data = expanded;
	return 0;
}

static int fill_file(const struct file_context *ctx, struct rt_file *file, const Pb__FileRef *ref,
		     bool is_secret, struct sw_error *err)
{
	const char *kind = is_secret ? "secret" : "config";
	int rc = parse_owner_id(kind, ref->uid, &file->uid, err);

	if (rc == 0)
		rc = parse_owner_id(kind, ref->gid, &file->gid, err);
	if (rc == 0)
		rc = load_content(ctx, file, ref, is_secret, err);
	if (rc != 0)
		return rc;
	file->mode = ref->mode != 0 ? ref->mode : 0444;
	/* Compose ignores a file's mode. A spec has the owner "0" if its file names none. */
	file->is_for_user = ctx->follows_compose && file->uid == 0;
	file->path = target_path(ref, is_secret);
	return 0;
}

int task_load_secrets_and_configs(const struct task *t, const Pb__ContainerSpec *spec,
				  const json_t *template_values, struct rt_file **ret,
				  size_t *ret_n, struct sw_error *err)
{
	const struct file_context ctx = {t->tasks,
					 {spec, find_file_data, t->tasks},
					 template_values,
					 task_has_compose_label(t)};
	struct rt_file *files = sw_new_n(struct rt_file, spec->n_secrets + spec->n_configs);
	size_t n = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < spec->n_secrets; i++) {
		if (spec->secrets[i]->as_env)
			continue;
		if ((rc = fill_file(&ctx, &files[n], spec->secrets[i], true, err)) == 0)
			n++;
	}
	for (size_t i = 0; rc == 0 && i < spec->n_configs; i++)
		if ((rc = fill_file(&ctx, &files[n], spec->configs[i], false, err)) == 0)
			n++;
	*ret = files;
	*ret_n = n;
	return rc;
}

int task_load_secret_env(const struct task *t, const Pb__ContainerSpec *spec, char ***ret,
			 struct sw_error *err)
{
	sw_auto(secret_env) struct secret_env env = {0};

	for (size_t i = 0; i < spec->n_secrets; i++) {
		const Pb__FileRef *ref = spec->secrets[i];

		if (!ref->as_env)
			continue;
		const Pb__Secret *secret = tasks_find_secret(t->tasks, ref->object_id);

		if (secret == NULL)
			return fail_not_arrived("secret", ref, err);
		if (secret_env_add(&env, ref, secret->spec, err) != 0)
			return SW_EINVAL;
	}
	*ret = env.values.n_entries > 0 ? secret_env_list(&env) : NULL;
	return 0;
}

void task_files_free(struct rt_file *files, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		explicit_bzero((void *)files[i].data, files[i].size);
		free((void *)files[i].data);
		free((char *)files[i].path);
	}
	free(files);
}
