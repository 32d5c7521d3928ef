#include "cli/image/build_exchange.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <zstd.h>

enum { ENTRIES_PER_BATCH = 1000, CHUNK_SIZE = 256 << 10, TICK_MS = 100, PATHS_MAX = 10000 };
enum { THREAD_STACK_BYTES = 8 << 20 }; /* macOS's default is too small to scan deep directories */
/* The types of the ssh agent's messages. */
enum { SSH_FAILURE = 5, SSH_LIST_KEYS = 11, SSH_SIGN = 13 };

/* A file that the builder lacks. */
struct missing_file {
	uint32_t context_index; /* the build context that the file belongs to */
	uint32_t entry_index;   /* the file's position in that context's file list */
};

/* The phases of a call, in their order. */
enum phase {
	SEND_START,
	SEND_QUERY,
	AWAIT_PATHS,
	SCAN, /* on the thread */
	SEND_ENTRIES,
	AWAIT_MISSING_LIST,
	SEND_FILES,
	ALL_SENT,
	ASK_SSH_AGENT, /* on the thread; interrupts AWAIT_PATHS (for a git context) or ALL_SENT */
};

struct exchange {
	struct client *client;
	struct build_request *build;
	Pb__BuildCheck *check; /* NULL for a real build */
	const struct build_observer *observer;
	enum phase phase, phase_after_ssh;
	size_t context_index, entry_index; /* the position of the next file list entry to send */
	struct missing_file *missing;
	size_t n_missing, cap_missing;
	size_t next_missing;   /* index of the next file to send */
	int fd;                /* the file being sent, or -1 */
	uint64_t bytes_sent;   /* bytes of that file sent so far */
	ZSTD_CCtx *compressor; /* NULL if files are sent as they are */
	/* Slow work is done on a thread, so that the loop keeps the connection alive. */
	pthread_t thread;
	bool has_thread;
	atomic_bool thread_is_done, must_stop;
	struct sw_error thread_err;
	size_t ssh_index;          /* of the agent that is being asked */
	struct sw_buf ssh_message; /* the request, and then the reply */
	/* Storage for the outgoing message. */
	Pb__BuildRequest request;
	Pb__BuildEntries entries;
	Pb__BuildEntry batch[ENTRIES_PER_BATCH], *batch_ptrs[ENTRIES_PER_BATCH];
	Pb__BuildFile file;
	Pb__BuildPathsQuery query;
	Pb__BuildSshMessage ssh_reply;
	uint8_t data[CHUNK_SIZE], compressed[CHUNK_SIZE];
	/* The outcome. */
	Pb__BuildEvent *result; /* the first that has an image or a forecast */
	struct sw_error err;
};

/* ---- on the thread ---- */

static void *scan_contexts(void *arg)
{
	struct exchange *ex = arg;
	struct build_request *b = ex->build;
	struct sw_error err;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < b->start->n_contexts; i++) {
		if (b->supplier != NULL && b->files[i].patterns != NULL)
			rc = b->supplier->fetch_context(
				b->supplier->arg, b->start->contexts[i]->name, &b->files[i], &err);
		if (rc == 0)
			rc = build_context_scan(&b->files[i], b->start->no_cache, &ex->must_stop,
						&err);
	}
	if (rc != 0)
		ex->thread_err = err;
	ex->thread_is_done = true;
	return NULL;
}

/* A build may use the keys, but not add, remove or lock any. */
static bool is_allowed_ssh_request(const struct sw_buf *message)
{
	return build_ssh_is_complete(message) &&
	       (message->data[BUILD_SSH_LENGTH_BYTES] == SSH_LIST_KEYS ||
		message->data[BUILD_SSH_LENGTH_BYTES] == SSH_SIGN);
}

static void *ask_ssh_agent(void *arg)
{
	static const uint8_t failure[] = {0, 0, 0, 1, SSH_FAILURE};
	struct exchange *ex = arg;
	const struct build_request *b = ex->build;
	bool has_reply;

	if (ex->ssh_index == SIZE_MAX || !is_allowed_ssh_request(&ex->ssh_message))
		has_reply = false;
	else if (b->supplier != NULL)
		has_reply = b->supplier->ask_ssh_agent(
			b->supplier->arg, b->start->ssh_ids[ex->ssh_index], &ex->ssh_message);
	else
		has_reply = build_ssh_agent_ask(&b->ssh_agents[ex->ssh_index], &ex->ssh_message,
						&ex->must_stop);
	if (!has_reply) {
		sw_buf_reset(&ex->ssh_message);
		sw_buf_add(&ex->ssh_message, failure, sizeof failure);
	}
	ex->thread_is_done = true;
	return NULL;
}

static void start_thread(struct exchange *ex, enum phase phase, void *(*work)(void *arg))
{
	pthread_attr_t attributes;

	SW_ASSERT(!ex->has_thread);
	ex->phase = phase;
	ex->thread_is_done = false;
	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES);
	ex->has_thread = pthread_create(&ex->thread, &attributes, work, ex) == 0;
	pthread_attr_destroy(&attributes);
	if (!ex->has_thread)
		work(ex);
}

static bool try_join_thread(struct exchange *ex)
{
	if (!ex->thread_is_done)
		return false;
	if (ex->has_thread)
		pthread_join(ex->thread, NULL);
	ex->has_thread = false;
	return true;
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

static void compress_chunk(struct exchange *ex)
{
	ZSTD_inBuffer in = {ex->data, ex->file.data.len, 0};
	ZSTD_outBuffer out = {ex->compressed, sizeof ex->compressed, 0};
	size_t n_unflushed = ZSTD_compressStream2(ex->compressor, &out, &in, ZSTD_e_flush);

	SW_ASSERT(n_unflushed == 0 && in.pos == in.size);
	ex->file.data = (ProtobufCBinaryData){out.pos, ex->compressed};
	ex->file.is_compressed = true;
}

/* Of a file that has grown since the scan, such as a log, the part that was hashed is sent. */
static int next_file_chunk(struct exchange *ex, ProtobufCMessage **ret, struct sw_error *err)
{
	const struct missing_file *missing = &ex->missing[ex->next_missing];
	const struct build_context_files *files = &ex->build->files[missing->context_index];
	uint64_t size = files->items[missing->entry_index].size;
	uint64_t chunk_max = ex->compressor != NULL ? CHUNK_SIZE / 2 : CHUNK_SIZE; /* it may grow */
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
		n = read(ex->fd, ex->data, (size_t)MIN(chunk_max, size - ex->bytes_sent));
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return sw_fail_sys(err, errno, "can't read %s",
				   files->items[missing->entry_index].path);
	ex->file.context = missing->context_index;
	ex->file.index = missing->entry_index;
	ex->file.data = (ProtobufCBinaryData){(size_t)n, ex->data};
	ex->bytes_sent += (uint64_t)n;
	ex->file.last_chunk = n == 0 || ex->bytes_sent == size;
	if (ex->compressor != NULL)
		compress_chunk(ex);
	if (ex->file.last_chunk) {
		close(take_fd(&ex->fd));
		if (++ex->next_missing == ex->n_missing)
			ex->phase = ALL_SENT;
	}
	ex->request.file = &ex->file;
	return set_next_request(ex, PB__BUILD_REQUEST__PART_FILE, ret);
}

static void warn_about_skipped_files(const struct exchange *ex, const struct build_context_files *f)
{
	Pb__BuildStepEvent event = PB__BUILD_STEP_EVENT__INIT;
	sw_autofree char *text = NULL;

	if (f->n_skipped == 0)
		return;
	if (f->n_skipped == 1)
		text = sw_asprintf("skipped a socket, pipe or device in the context: %s\n",
				   f->first_skipped);
	else
		text = sw_asprintf(
			"skipped %zu sockets, pipes or devices in the context, including %s\n",
			f->n_skipped, f->first_skipped);
	event.kind = PB__BUILD_STEP_KIND__BUILD_STEP_WARNING;
	event.text = text;
	ex->observer->on_step(&event, ex->observer->arg);
}

static int first_entry_batch(struct exchange *ex, ProtobufCMessage **ret, struct sw_error *err)
{
	if (ex->thread_err.code != 0) {
		*err = ex->err = ex->thread_err;
		return err->code;
	}
	for (size_t i = 0; i < ex->build->start->n_contexts; i++)
		warn_about_skipped_files(ex, &ex->build->files[i]);
	ex->phase = SEND_ENTRIES;
	return next_entry_batch(ex, ret);
}

static int next_ssh_reply(struct exchange *ex, ProtobufCMessage **ret)
{
	ex->phase = ex->phase_after_ssh;
	ex->ssh_reply.data =
		(ProtobufCBinaryData){ex->ssh_message.len - BUILD_SSH_LENGTH_BYTES,
				      (uint8_t *)ex->ssh_message.data + BUILD_SSH_LENGTH_BYTES};
	ex->request.ssh_reply = &ex->ssh_reply;
	return set_next_request(ex, PB__BUILD_REQUEST__PART_SSH_REPLY, ret);
}

/* Implements client_stream_ops.next. */
static int next_message(ProtobufCMessage **ret, void *arg, struct sw_error *err)
{
	struct exchange *ex = arg;

	switch (ex->phase) {
	case SEND_START:
		ex->phase = SEND_QUERY;
		ex->request.start = ex->build->start;
		return set_next_request(ex, PB__BUILD_REQUEST__PART_START, ret);
	case SEND_QUERY:
		ex->phase = AWAIT_PATHS;
		if (ex->check != NULL) {
			ex->request.check = ex->check;
			return set_next_request(ex, PB__BUILD_REQUEST__PART_CHECK, ret);
		}
		ex->request.paths_query = &ex->query;
		return set_next_request(ex, PB__BUILD_REQUEST__PART_PATHS_QUERY, ret);
	case SCAN:
		return try_join_thread(ex) ? first_entry_batch(ex, ret, err)
					   : CLIENT_NEXT_NOT_READY;
	case SEND_ENTRIES:
		return next_entry_batch(ex, ret);
	case SEND_FILES:
		return next_file_chunk(ex, ret, err);
	case ALL_SENT:
		return ex->build->start->n_ssh_ids > 0 ? CLIENT_NEXT_NOT_READY : CLIENT_NEXT_END;
	case ASK_SSH_AGENT:
		return try_join_thread(ex) ? next_ssh_reply(ex, ret) : CLIENT_NEXT_NOT_READY;
	default:
		return CLIENT_NEXT_NOT_READY;
	}
}

/* ---- receiving ---- */

static void begin_scan(struct exchange *ex, const Pb__BuildPaths *wanted)
{
	struct build_request *b = ex->build;

	for (size_t i = 0; i < wanted->n_paths && i < PATHS_MAX; i++) {
		const Pb__BuildPath *path = wanted->paths[i];

		if (path->context < b->start->n_contexts)
			b->files[path->context].patterns =
				sw_strv_add(b->files[path->context].patterns, path->pattern);
	}
	if (wanted->accepts_compression &&
	    b->via_manager) /* on one host, it would only cost time */
		ex->compressor = ZSTD_createCCtx();
	start_thread(ex, SCAN, scan_contexts);
}

static void begin_ssh_request(struct exchange *ex, const Pb__BuildSshMessage *request)
{
	const Pb__BuildStart *start = ex->build->start;
	uint8_t length[BUILD_SSH_LENGTH_BYTES];

	ex->ssh_index = SIZE_MAX;
	/* A check names the agents only so that it goes to the node that would build. */
	for (size_t i = 0; ex->check == NULL && i < start->n_ssh_ids; i++)
		if (sw_streq(start->ssh_ids[i], request->id))
			ex->ssh_index = i;
	sw_big_endian_put(length, sizeof length, request->data.len);
	sw_buf_reset(&ex->ssh_message);
	sw_buf_add(&ex->ssh_message, length, sizeof length);
	if (request->data.len > 0)
		sw_buf_add(&ex->ssh_message, request->data.data, request->data.len);
	ex->phase_after_ssh = ex->phase;
	start_thread(ex, ASK_SSH_AGENT, ask_ssh_agent);
}

static void queue_missing_files(struct exchange *ex, const Pb__MissingFiles *missing)
{
	for (size_t k = 0; ex->check == NULL && k < missing->n_indexes; k++) {
		if (missing->context >= ex->build->start->n_contexts ||
		    missing->indexes[k] >= ex->build->files[missing->context].n_items)
			continue;
		sw_grow(ex->missing, ex->cap_missing, ex->n_missing + 1);
		ex->missing[ex->n_missing++] =
			(struct missing_file){missing->context, missing->indexes[k]};
	}
	if (missing->last)
		ex->phase = ex->n_missing > 0 ? SEND_FILES : ALL_SENT;
}

static void build_on_event(const ProtobufCMessage *m, void *arg)
{
	const Pb__BuildEvent *e = (const Pb__BuildEvent *)m;
	struct exchange *ex = arg;

	if (e->paths != NULL && ex->phase == AWAIT_PATHS)
		begin_scan(ex, e->paths);
	if (e->ssh_request != NULL && (ex->phase == AWAIT_PATHS || ex->phase == ALL_SENT))
		begin_ssh_request(ex, e->ssh_request);
	if (e->missing_files != NULL && ex->phase == AWAIT_MISSING_LIST)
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
	if ((e->image != NULL || e->forecast != NULL) && ex->result == NULL)
		ex->result = msg_clone_of(Pb__BuildEvent, e);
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

static void exchange_free(struct exchange *ex)
{
	ex->must_stop = true;
	if (ex->has_thread)
		pthread_join(ex->thread, NULL);
	msg_cleanup(&ex->result);
	sw_close_fd(&ex->fd);
	sw_buf_fini(&ex->ssh_message);
	ZSTD_freeCCtx(ex->compressor);
	free(ex->missing);
	free(ex);
}

static int call_builder(struct client *client, struct build_request *b, Pb__BuildCheck *check,
			const struct build_observer *observer, Pb__BuildEvent **ret,
			struct sw_error *err)
{
	const struct client_stream_ops ops = {
		.on_message = build_on_event,
		.on_tick = build_on_tick,
		.tick_ms = TICK_MS,
		.on_interrupt = observer->interruptible ? build_on_interrupt : NULL,
		.next = next_message};
	struct exchange *ex = sw_new(struct exchange);
	int rc;

	ex->client = client;
	ex->observer = observer;
	ex->build = b;
	ex->check = check;
	ex->fd = -1;
	ex->ssh_message.max = BUILD_SSH_MESSAGE_MAX_BYTES;
	pb__build_request__init(&ex->request);
	pb__build_paths_query__init(&ex->query);
	pb__build_entries__init(&ex->entries);
	pb__build_file__init(&ex->file);
	pb__build_ssh_message__init(&ex->ssh_reply);
	rc = client_call_streaming(client, b->via_manager ? METHOD_NodeBuild : METHOD_ImageBuild,
				   NULL, &ops, ex, err);
	if (ex->err.code != 0) {
		*err = ex->err;
		rc = err->code;
	}
	if (rc == 0)
		*ret = take_ptr(&ex->result);
	exchange_free(ex);
	return rc;
}

int build_exchange_run(struct client *client, struct build_request *b,
		       const struct build_observer *observer, Pb__ImageSummary **ret,
		       struct sw_error *err)
{
	sw_automsg Pb__BuildEvent *result = NULL;
	int rc = call_builder(client, b, /* check */ NULL, observer, &result, err);

	if (result != NULL)
		*ret = take_ptr(&result->image);
	return rc;
}

int build_exchange_check(struct client *client, struct build_request *b, Pb__BuildCheck *check,
			 const struct build_observer *observer, Pb__BuildForecast **ret,
			 struct sw_error *err)
{
	sw_automsg Pb__BuildEvent *result = NULL;
	int rc = call_builder(client, b, check, observer, &result, err);

	if (result != NULL)
		*ret = take_ptr(&result->forecast);
	return rc;
}
