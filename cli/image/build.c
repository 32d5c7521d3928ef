#include "cli/image/build.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "base/text.h"
#include "cli/image/build_exchange.h"
#include "cli/image/build_progress.h"
#include "proto/image/image_owner.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "runtime/builder/front/dockerfile.h"
#include "runtime/builder/front/url.h"

#include <arpa/inet.h>

struct build_request build_request_new(void)
{
	struct build_request b = {.output_fd = -1, .start = sw_new(Pb__BuildStart)};

	pb__build_start__init(b.start);
	return b;
}

void build_request_fini(struct build_request *b)
{
	for (size_t k = 0; b->start != NULL && k < b->start->n_contexts; k++)
		build_context_files_fini(&b->files[k]);
	for (size_t k = 0; b->start != NULL && k < b->start->n_secrets; k++)
		if (b->start->secrets[k]->data.len > 0)
			sw_wipe(b->start->secrets[k]->data.data, b->start->secrets[k]->data.len);
	for (size_t k = 0; b->start != NULL && b->ssh_agents != NULL && k < b->start->n_ssh_ids;
	     k++)
		build_ssh_agent_fini(&b->ssh_agents[k]);
	free(b->ssh_agents);
	free(b->files);
	msg_free(b->start != NULL ? &b->start->base : NULL);
	if (b->output_fd >= 0)
		close(b->output_fd);
	*b = (struct build_request){.output_fd = -1};
}

Pb__BuildContext *build_add_context(struct build_request *b, const char *name)
{
	size_t index = b->start->n_contexts;
	Pb__BuildContext *c = sw_new(Pb__BuildContext);

	pb__build_context__init(c);
	msg_set_str(&c->name, name);
	b->start->contexts = sw_realloc(b->start->contexts, sizeof c * (index + 1));
	b->start->contexts[index] = c;
	b->files = sw_realloc(b->files, sizeof *b->files * (index + 1));
	b->files[index] = (struct build_context_files){0};
	b->start->n_contexts++;
	return c;
}

int build_add_filtered_context(struct build_request *b, const char *name, const char *root,
			       const char *dockerfile, struct sw_error *err)
{
	Pb__BuildContext *context = build_add_context(b, name);
	struct build_context_files *files = &b->files[b->start->n_contexts - 1];

	if (bld_url_is_git(root)) {
		msg_set_str(&context->git, root);
		return 0;
	}
	if (strstr(root, "://") != NULL)
		return sw_fail(err, SW_EUNSUPP,
			       "context %s: expected a directory, or a git URL such as "
			       "https://HOST/NAME.git",
			       root);
	return build_context_open(files, root, err)
		       ?: build_context_read_dockerignore(root, dockerfile, &files->ignore, err);
}

int build_add_ssh(struct build_request *b, const char *option, struct sw_error *err)
{
	size_t index = b->start->n_ssh_ids, id_len = strcspn(option, "=");
	sw_autofree char *id = id_len > 0 ? sw_strndup(option, id_len) : sw_strdup("default");

	b->ssh_agents = sw_realloc(b->ssh_agents, sizeof *b->ssh_agents * (index + 1));
	build_append_string(&b->start->ssh_ids, &b->start->n_ssh_ids, id);
	if (build_ssh_agent_open(option + id_len + (option[id_len] != 0), &b->ssh_agents[index],
				 err) != 0)
		return sw_wrap(err, "--ssh %s", id);
	return 0;
}

void build_add_image_context(struct build_request *b, const char *name, const char *image)
{
	msg_set_str(&build_add_context(b, name)->image, image);
}

int build_add_extra_hosts(Pb__BuildStart *start, const char *list, struct sw_error *err)
{
	sw_autostrv char **entries = *list != 0 ? sw_strv_split(list, ',') : NULL;

	for (char **entry = entries; entry != NULL && *entry != NULL; entry++) {
		size_t name_len = strcspn(*entry, ":= \t\n#");
		char *separator = *entry + name_len;
		struct in6_addr address;

		if (name_len == 0 || (*separator != ':' && *separator != '=') ||
		    (inet_pton(AF_INET, separator + 1, &address) != 1 &&
		     inet_pton(AF_INET6, separator + 1, &address) != 1))
			return sw_fail(err, SW_EINVAL, "--add-host %.100s: expected NAME:IP",
				       *entry);
		*separator = ':';
		msg_add_str(&start->extra_hosts, &start->n_extra_hosts, *entry);
	}
	return 0;
}

void build_append_string(char ***list, size_t *n, const char *text)
{
	*list = sw_realloc(*list, sizeof **list * (*n + 1));
	(*list)[(*n)++] = sw_strdup(text);
}

static int read_dockerfile(struct build_request *b, const char *path, struct sw_error *err)
{
	char *text;
	size_t n;
	int rc = sw_text_read_file(sw_streq(path, "-") ? "/dev/stdin" : path, BLD_FILE_MAX_BYTES,
				   &text, &n, err);

	if (rc < 0)
		return rc;
	if (n == 0) {
		free(text);
		return sw_fail(err, SW_EINVAL, "%s: file with no instructions", path);
	}
	b->start->dockerfile_text = (ProtobufCBinaryData){n, (uint8_t *)text};
	return 0;
}

static int add_remote_context(struct build_request *b, const char *url, const char *dockerfile,
			      struct sw_error *err)
{
	sw_autofree char *prefix = sw_asprintf("%s/", url);

	msg_set_str(&b->start->dockerfile_path, sw_skip_prefix(dockerfile, prefix) ?: dockerfile);
	if (sw_streq(dockerfile, "-") && read_dockerfile(b, "-", err) != 0)
		return err->code;
	return build_add_filtered_context(b, "", url, NULL, err);
}

int build_read_inputs(struct build_request *b, const char *context_dir, const char *dockerfile,
		      struct sw_error *err)
{
	sw_autofree char *default_path = sw_asprintf("%s/Dockerfile", context_dir);
	sw_autofree char *lowercase_path = sw_asprintf("%s/dockerfile", context_dir);
	const char *path = dockerfile != NULL ? dockerfile : default_path;

	if (sw_streq(context_dir, "-") && dockerfile == NULL) {
		/* The Dockerfile comes from standard input, and the context is empty. */
		msg_set_str(&b->start->dockerfile_path, "Dockerfile");
		build_add_context(b, "");
		return read_dockerfile(b, "-", err);
	}
	if (sw_streq(context_dir, "-"))
		return sw_fail(err, SW_EUNSUPP,
			       "a context archive on standard input is not supported: unpack it "
			       "into a directory first");
	if (strstr(context_dir, "://") != NULL || bld_url_is_git(context_dir))
		return add_remote_context(b, context_dir, path, err);
	if (dockerfile == NULL && sw_path_is_absent(path) && sw_path_exists(lowercase_path))
		path = lowercase_path;
	msg_set_str(&b->start->dockerfile_path, dockerfile != NULL ? dockerfile : "Dockerfile");
	if (read_dockerfile(b, path, err) != 0)
		return err->code;
	return build_add_filtered_context(b, "", context_dir, path, err);
}

static bool is_requested_tag(const Pb__BuildStart *s, const char *name)
{
	for (size_t k = 0; k < s->n_tags && !image_is_pinned(name); k++)
		if (image_equal_ignoring_digest(s->tags[k], name))
			return true;
	return false;
}

/*
 * Drops tags that were not requested. The build may have run on a worker node, and a malicious
 * worker could claim tags that belong to other images.
 */
static void keep_requested_tags(const Pb__BuildStart *s, Pb__ImageSummary *image)
{
	size_t n_kept = 0;
	bool is_limited = false; /* then any tag is from a pull, and not ours to register */

	for (size_t k = 0; k < image->n_labels; k++)
		is_limited |= *image_project_in_labels((char *[]){image->labels[k], NULL}) != 0;
	for (size_t k = 0; k < image->n_names; k++) {
		if (!is_limited && is_requested_tag(s, image->names[k]))
			image->names[n_kept++] = image->names[k];
		else
			free(image->names[k]);
	}
	image->n_names = n_kept;
}

/* Whether register_tags would change nothing. `known` may be NULL. */
static bool is_registered(const Pb__Image *known, const Pb__ImageSummary *image)
{
	size_t n_known_names = 0;

	if (known == NULL || !known->local || known->local_claimed || known->digest_unconfirmed ||
	    !sw_streq(known->image_id, image->id) || !sw_streq(known->digest, image->digest))
		return false;
	for (size_t i = 0; i < image->n_names; i++)
		for (size_t k = 0; k < known->n_names; k++)
			n_known_names += sw_streq(image->names[i], known->names[k]);
	return n_known_names == image->n_names;
}

/*
 * Registers the image's tags with the managers. The builder can't do this itself, because it may be
 * on a worker node, and workers are not allowed to tag images for the cluster.
 */
static int register_tags(struct client *c, const struct build_request *b,
			 const Pb__ImageSummary *image, struct sw_error *err)
{
	Pb__ImageOwner *owner = b->start->owner;
	Pb__ImageAddNamesRequest request = PB__IMAGE_ADD_NAMES_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = NULL;

	request.image_id = image->id;
	request.digest = image->digest;
	request.names = image->names;
	request.n_names = image->n_names;
	request.owner = owner;
	request.turn = b->turn;
	if (owner != NULL)
		msg_set_str(&owner->digest, image->digest);
	return client_call(c, METHOD_ImageAddNames, &request.base, &reply, err);
}

/*
 * Reads SOURCE_DATE_EPOCH from the build arguments or, failing that, from the environment. If
 * neither sets it, files keep their timestamps.
 */
static int read_source_date_epoch(Pb__BuildStart *s, struct sw_error *err)
{
	const char *value = getenv("SOURCE_DATE_EPOCH");

	for (size_t k = 0; k < s->n_args; k++) {
		const char *from_arg = sw_skip_prefix(s->args[k], "SOURCE_DATE_EPOCH=");

		value = from_arg != NULL ? from_arg : value;
	}
	s->keep_mtimes = sw_is_empty(value);
	if (!s->keep_mtimes && !sw_parse_i64(value, 0, INT64_MAX / 1000, &s->source_date_epoch))
		return sw_fail(err, SW_EINVAL, "SOURCE_DATE_EPOCH=%s: expected seconds since 1970",
			       value);
	return 0;
}

int build_run_with_observer(struct client *client, struct build_request *b,
			    const struct build_observer *observer, Pb__ImageSummary **ret,
			    struct sw_error *err)
{
	sw_automsg Pb__ImageSummary *image = NULL;
	int rc = read_source_date_epoch(b->start, err);

	if (rc == 0)
		rc = build_exchange_run(client, b, observer, &image, err);
	if (rc != 0)
		return rc;
	if (image == NULL)
		return sw_fail(err, SW_EINTERNAL, "the builder returned no image");
	if (b->via_manager)
		keep_requested_tags(b->start, image);
	if (!is_registered(b->known_image, image))
		b->known_image = NULL;
	if (b->via_manager && (image->n_names > 0 || b->start->owner != NULL) &&
	    b->known_image == NULL)
		rc = register_tags(client, b, image, err);
	if (rc == 0 && ret != NULL)
		*ret = take_ptr(&image);
	return rc;
}

int build_run_check(struct client *client, struct build_request *b, Pb__BuildCheck *check,
		    const struct build_observer *observer, Pb__BuildForecast **ret,
		    struct sw_error *err)
{
	if (read_source_date_epoch(b->start, err) != 0 ||
	    build_exchange_check(client, b, check, observer, ret, err) != 0)
		return err->code;
	return *ret != NULL ? 0 : sw_fail(err, SW_EINTERNAL, "the builder returned no forecast");
}

static void progress_on_step(const Pb__BuildStepEvent *s, void *arg)
{
	build_progress_on_event(arg, s);
}

static bool progress_on_tick(void *arg)
{
	build_progress_tick(arg);
	return true;
}

int build_run(struct client *client, const struct reporter *out, struct build_request *b,
	      Pb__ImageSummary **ret, struct sw_error *err)
{
	struct build_observer observer = {progress_on_step, progress_on_tick,
					  .interruptible = true};

	observer.arg = build_progress_new(out, b->live_progress, b->quiet);
	int rc = build_run_with_observer(client, b, &observer, ret, err);

	build_progress_end(observer.arg);
	return rc;
}
