#include "cli/image/build.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "base/text.h"
#include "cli/image/build_progress.h"
#include "proto/image_name.h"
#include "proto/msg.h"
#include "runtime/builder/front/dockerfile.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

enum { ENTRIES_PER_BATCH = 1000, CHUNK_SIZE = 256 << 10, TICK_MS = 100 };

/* A file that the builder lacks. */
struct missing_file {
	uint32_t context_index; /* the build context that the file belongs to */
	uint32_t entry_index;   /* the file's position in that context's file list */
};

/*
 * The state of one call to the builder. The client sends the start message, followed by a file list
 * for each build context. The builder replies with a list of the files that it lacks. The client
 * sends those files, and then receives progress events until the build ends.
 */
struct exchange {
	struct client *client;
	struct build_request *build;
	const struct build_observer *observer;
	enum { SEND_START, SEND_ENTRIES, AWAIT_MISSING_LIST, SEND_FILES, ALL_SENT } phase;
	size_t context_index, entry_index; /* the position of the next file list entry to send */
	struct missing_file *missing;
	size_t n_missing, cap_missing;
	size_t next_missing; /* index of the next file to send */
	int fd;              /* the file being sent, or -1 */
	uint64_t bytes_sent; /* bytes of that file sent so far */
	/* Storage for the outgoing message. */
	Pb__BuildRequest request;
	Pb__BuildEntries entries;
	Pb__BuildEntry batch[ENTRIES_PER_BATCH], *batch_ptrs[ENTRIES_PER_BATCH];
	Pb__BuildFile file;
	uint8_t data[CHUNK_SIZE];
	/* The outcome. */
	Pb__ImageSummary *image;
	struct sw_error err;
};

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
	free(b->files);
	msg_free(b->start != NULL ? &b->start->base : NULL);
	if (b->output_fd >= 0)
		close(b->output_fd);
	*b = (struct build_request){.output_fd = -1};
}

static Pb__BuildContext *add_context(struct build_request *b, const char *name)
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

int build_add_dir_context(struct build_request *b, const char *name, const char *root,
			  const struct bld_ignore *ignore, struct sw_error *err)
{
	add_context(b, name);
	return build_context_scan(root, ignore, &b->files[b->start->n_contexts - 1], err);
}

int build_add_filtered_context(struct build_request *b, const char *name, const char *root,
			       const char *dockerfile, struct sw_error *err)
{
	struct bld_ignore *ignore = NULL;
	int rc = build_context_read_dockerignore(root, dockerfile, &ignore, err);

	if (rc == 0)
		rc = build_add_dir_context(b, name, root, ignore, err);
	bld_ignore_free(ignore);
	return rc;
}

void build_add_image_context(struct build_request *b, const char *name, const char *image)
{
	msg_set_str(&add_context(b, name)->image, image);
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

int build_read_inputs(struct build_request *b, const char *context_dir, const char *dockerfile,
		      struct sw_error *err)
{
	sw_autofree char *default_path = sw_asprintf("%s/Dockerfile", context_dir);
	const char *path = dockerfile != NULL ? dockerfile : default_path;

	if (sw_streq(context_dir, "-") && dockerfile == NULL) {
		/* The Dockerfile comes from standard input, and the context is empty. */
		msg_set_str(&b->start->dockerfile_path, "Dockerfile");
		add_context(b, "");
		return read_dockerfile(b, "-", err);
	}
	if (sw_streq(context_dir, "-"))
		return sw_fail(err, SW_EUNSUPP,
			       "a context archive on standard input is not supported: unpack it "
			       "into a directory first");
	if (strstr(context_dir, "://") != NULL || sw_skip_prefix(context_dir, "git@") != NULL)
		return sw_fail(err, SW_EUNSUPP,
			       "context %s is not a local directory: clone the repository first",
			       context_dir);
	msg_set_str(&b->start->dockerfile_path, dockerfile != NULL ? dockerfile : "Dockerfile");
	if (read_dockerfile(b, path, err) != 0)
		return err->code;
	return build_add_filtered_context(b, "", context_dir, path, err);
}

/* ---- sending ---- */

/*
 * Sets *ret to ex->request, the next message to send. `part_case` says which of the message's
 * fields the caller has filled in.
 */
static int set_next_request(struct exchange *ex, Pb__BuildRequest__PartCase part_case,
			    ProtobufCMessage **ret)
{
	ex->request.part_case = part_case;
	*ret = &ex->request.base;
	return CLIENT_NEXT_MESSAGE;
}

/*
 * Sets *ret to the next batch of file list entries. Only the final batch of the final context has
 * `last` set.
 */
static int next_entry_batch(struct exchange *ex, ProtobufCMessage **ret)
{
	Pb__BuildEntries *message = &ex->entries;
	const struct build_context_files *files = &ex->build->files[ex->context_index];

	message->context = (uint32_t)ex->context_index;
	message->n_entries = 0;
	for (; ex->entry_index < files->n_items && message->n_entries < ENTRIES_PER_BATCH;
	     ex->entry_index++) {
		const struct build_context_file *file = &files->items[ex->entry_index];
		Pb__BuildEntry *entry = &ex->batch[message->n_entries];

		pb__build_entry__init(entry);
		entry->path = file->path;
		entry->mode = file->mode;
		entry->size = file->size;
		entry->mtime = file->mtime;
		if (file->link_target != NULL)
			entry->target = file->link_target;
		if (S_ISREG(file->mode))
			entry->digest =
				(ProtobufCBinaryData){sizeof file->digest, (uint8_t *)file->digest};
		ex->batch_ptrs[message->n_entries++] = entry;
	}
	message->entries = ex->batch_ptrs;
	if (ex->entry_index == files->n_items) {
		ex->entry_index = 0;
		ex->context_index++;
	}
	message->last = ex->context_index == ex->build->start->n_contexts;
	if (message->last)
		ex->phase = AWAIT_MISSING_LIST;
	ex->request.entries = message;
	return set_next_request(ex, PB__BUILD_REQUEST__PART_ENTRIES, ret);
}

static int next_file_chunk(struct exchange *ex, ProtobufCMessage **ret, struct sw_error *err)
{
	const struct missing_file *missing = &ex->missing[ex->next_missing];
	const struct build_context_files *files = &ex->build->files[missing->context_index];
	ssize_t n;

	if (ex->fd < 0) {
		ex->fd = openat(files->root_fd, files->items[missing->entry_index].path,
				O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
		if (ex->fd < 0)
			return sw_fail_sys(err, errno, "can't open %s",
					   files->items[missing->entry_index].path);
		ex->bytes_sent = 0;
	}
	do
		n = read(ex->fd, ex->data, sizeof ex->data);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return sw_fail_sys(err, errno, "can't read %s",
				   files->items[missing->entry_index].path);
	ex->file.context = missing->context_index;
	ex->file.index = missing->entry_index;
	ex->file.data = (ProtobufCBinaryData){(size_t)n, ex->data};
	ex->bytes_sent += (uint64_t)n;
	ex->file.last_chunk = n == 0 || ex->bytes_sent == files->items[missing->entry_index].size;
	if (ex->file.last_chunk) {
		close(take_fd(&ex->fd));
		ex->next_missing++;
	}
	ex->request.file = &ex->file;
	return set_next_request(ex, PB__BUILD_REQUEST__PART_FILE, ret);
}

/* Implements client_stream_ops.next. */
static int next_message(ProtobufCMessage **ret, void *arg, struct sw_error *err)
{
	struct exchange *ex = arg;

	switch (ex->phase) {
	case SEND_START:
		ex->phase = SEND_ENTRIES;
		ex->request.start = ex->build->start;
		return set_next_request(ex, PB__BUILD_REQUEST__PART_START, ret);
	case SEND_ENTRIES:
		return next_entry_batch(ex, ret);
	case AWAIT_MISSING_LIST:
		return CLIENT_NEXT_NOT_READY;
	case SEND_FILES:
		if (ex->next_missing < ex->n_missing)
			return next_file_chunk(ex, ret, err);
		ex->phase = ALL_SENT;
		return CLIENT_NEXT_END;
	default:
		return CLIENT_NEXT_END;
	}
}

/* ---- receiving ---- */

static void queue_missing_files(struct exchange *ex, const Pb__MissingFiles *missing)
{
	for (size_t k = 0; k < missing->n_indexes; k++) {
		if (missing->context >= ex->build->start->n_contexts ||
		    missing->indexes[k] >= ex->build->files[missing->context].n_items)
			continue;
		sw_grow(ex->missing, ex->cap_missing, ex->n_missing + 1);
		ex->missing[ex->n_missing++] =
			(struct missing_file){missing->context, missing->indexes[k]};
	}
	if (missing->last)
		ex->phase = SEND_FILES;
}

static void build_on_event(const ProtobufCMessage *m, void *arg)
{
	const Pb__BuildEvent *e = (const Pb__BuildEvent *)m;
	struct exchange *ex = arg;

	if (e->missing_files != NULL)
		queue_missing_files(ex, e->missing_files);
	for (size_t k = 0; k < e->n_steps; k++)
		ex->observer->on_step(e->steps[k], ex->observer->arg);
	if (e->output.len > 0 && ex->build->output_fd >= 0) {
		int rc = sw_write_all(ex->build->output_fd, e->output.data, e->output.len);

		if (rc < 0 && ex->err.code == 0) {
			sw_fail_sys(&ex->err, -rc, "can't write the output");
			client_cancel_call(ex->client);
		}
	}
	if (e->image != NULL && ex->image == NULL)
		ex->image = (Pb__ImageSummary *)msg_clone(&e->image->base);
}

static void build_on_interrupt(void *arg)
{
	struct exchange *ex = arg;

	sw_fail(&ex->err, SW_ECANCELED, "the build was canceled");
	client_cancel_call(ex->client);
}

static void build_on_tick(void *arg)
{
	struct exchange *ex = arg;

	if (!ex->observer->should_continue(ex->observer->arg))
		build_on_interrupt(ex);
}

static void warn_about_skipped_files(const struct build_context_files *f)
{
	if (f->n_skipped == 1)
		fprintf(stderr, "skipped a socket, pipe or device in the context: %s\n",
			f->first_skipped);
	else if (f->n_skipped > 1)
		fprintf(stderr,
			"skipped %zu sockets, pipes or devices in the context, including %s\n",
			f->n_skipped, f->first_skipped);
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

	for (size_t k = 0; k < image->n_names; k++) {
		if (is_requested_tag(s, image->names[k]))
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
static int register_tags(struct client *c, const Pb__ImageSummary *image, struct sw_error *err)
{
	Pb__ImageAddNamesRequest request = PB__IMAGE_ADD_NAMES_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = NULL;

	request.image_id = image->id;
	request.digest = image->digest;
	request.names = image->names;
	request.n_names = image->n_names;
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
	const struct client_stream_ops ops = {
		.on_message = build_on_event,
		.on_tick = build_on_tick,
		.tick_ms = TICK_MS,
		.on_interrupt = observer->interruptible ? build_on_interrupt : NULL,
		.next = next_message};
	struct exchange *ex = sw_new(struct exchange);
	int rc = read_source_date_epoch(b->start, err);

	ex->client = client;
	ex->observer = observer;
	ex->build = b;
	ex->fd = -1;
	pb__build_request__init(&ex->request);
	pb__build_entries__init(&ex->entries);
	pb__build_file__init(&ex->file);
	if (rc == 0)
		rc = client_call_streaming(ex->client,
					   b->via_manager ? METHOD_NodeBuild : METHOD_ImageBuild,
					   NULL, &ops, ex, err);
	if (ex->err.code != 0) {
		*err = ex->err;
		rc = err->code;
	}
	if (rc == 0 && ex->image == NULL)
		rc = sw_fail(err, SW_EINTERNAL, "the builder returned no image");
	if (rc == 0 && b->via_manager)
		keep_requested_tags(b->start, ex->image);
	if (rc == 0 && !is_registered(b->known_image, ex->image))
		b->known_image = NULL;
	if (rc == 0 && b->via_manager && ex->image->n_names > 0 && b->known_image == NULL)
		rc = register_tags(ex->client, ex->image, err);
	if (rc == 0 && ret != NULL)
		*ret = take_ptr(&ex->image);
	msg_free(ex->image != NULL ? &ex->image->base : NULL);
	if (ex->fd >= 0)
		close(ex->fd);
	free(ex->missing);
	free(ex);
	return rc;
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

int build_run(struct cli *cli, struct build_request *b, Pb__ImageSummary **ret,
	      struct sw_error *err)
{
	struct build_observer observer = {progress_on_step, progress_on_tick,
					  .interruptible = true};
	struct client *client;
	int rc = cli_get_client(cli, &client, err);

	if (rc != 0)
		return rc;
	for (size_t k = 0; k < b->start->n_contexts; k++)
		warn_about_skipped_files(&b->files[k]);
	observer.arg = build_progress_new(b->live_progress, b->quiet);
	rc = build_run_with_observer(client, b, &observer, ret, err);
	build_progress_end(observer.arg);
	return rc;
}
