/*
 * A fake manager for tests of swarmctl. The test controls it with lines of text in
 * fake->canned.response_lines, such as "answer METHOD …" and "refuse METHOD …" (see
 * fake_manager.h).
 */
#include "tests/lib/fake_manager.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/client.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"
#include "tests/lib/msg_text.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

static struct fake_manager *fake;
static uv_loop_t loop;
static char *ca_cert, *ca_key;

/* ---- List and Watch ---- */

/* Returns the ID in the field with this name, or 0 if this kind of object has no such field. */
static uint64_t get_id_field(const ProtobufCMessage *object, const char *field)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(object->descriptor, field);

	return f != NULL ? *(const uint64_t *)((const char *)object + f->offset) : 0;
}

/*
 * Returns object.parent.field, or object.field if `parent` is NULL. Returns "" if there is no such
 * field.
 */
static const char *get_text_field(const ProtobufCMessage *object, const char *parent,
				  const char *field)
{
	const ProtobufCFieldDescriptor *f;

	if (parent != NULL) {
		f = protobuf_c_message_descriptor_get_field_by_name(object->descriptor, parent);
		object = f != NULL && f->type == PROTOBUF_C_TYPE_MESSAGE
				 ? *(ProtobufCMessage *const *)((const char *)object + f->offset)
				 : NULL;
	}
	f = object != NULL
		    ? protobuf_c_message_descriptor_get_field_by_name(object->descriptor, field)
		    : NULL;
	return f != NULL && f->type == PROTOBUF_C_TYPE_STRING
		       ? *(char *const *)((const char *)object + f->offset)
		       : "";
}

/* `ref` is an ID prefix, a name or a hostname. An empty `ref` matches every object. */
static bool matches_ref(const ProtobufCMessage *object, const char *ref)
{
	return *ref == 0 ||
	       sw_skip_prefix(sw_id_format(get_id_field(object, "id")).text, ref) != NULL ||
	       sw_streq(get_text_field(object, "spec", "name"), ref) ||
	       sw_streq(get_text_field(object, NULL, "name"), ref) ||
	       sw_streq(get_text_field(object, "description", "hostname"), ref);
}

/*
 * Returns the object with the lowest ID above `after_id`, or NULL. Real managers also list objects
 * in ID order. The caller frees the object.
 */
static ProtobufCMessage *next_object(Pb__Kind kind, uint64_t after_id)
{
	const ProtobufCEnumValue *e =
		protobuf_c_enum_descriptor_get_value(&pb__kind__descriptor, kind);
	const char *cursor = fake->canned.response_lines;
	ProtobufCMessage *lowest = NULL;

	for (char *text;
	     (text = canned_next_line(&cursor, "object", e->name + strlen("KIND_"))) != NULL;) {
		ProtobufCMessage *object = msg_text_read(client_descriptor_for_kind(kind), text);
		bool is_lowest_so_far =
			get_id_field(object, "id") > after_id &&
			(lowest == NULL || get_id_field(object, "id") < get_id_field(lowest, "id"));

		msg_free(is_lowest_so_far ? lowest : object);
		lowest = is_lowest_so_far ? object : lowest;
		free(text);
	}
	return lowest;
}

/* Returns the ID of the object's stack. For a task, that is the stack of its service. */
static uint64_t stack_id_of(const ProtobufCMessage *object)
{
	uint64_t service_id = get_id_field(object, "service_id"),
		 stack_id = get_id_field(object, "stack_id"), id = 0;

	if (object->descriptor == &pb__stack__descriptor)
		return get_id_field(object, "id");
	for (ProtobufCMessage *s;
	     service_id != 0 && (s = next_object(PB__KIND__KIND_SERVICE, id)) != NULL;) {
		id = get_id_field(s, "id");
		stack_id = id == service_id ? get_id_field(s, "stack_id") : stack_id;
		msg_free(s);
	}
	return stack_id;
}

static bool is_in_scope(const ProtobufCMessage *object, uint64_t stack_id, uint64_t service_id,
			uint64_t node_id)
{
	uint64_t object_service_id = object->descriptor == &pb__service__descriptor
					     ? get_id_field(object, "id")
					     : get_id_field(object, "service_id");

	return (stack_id == 0 || stack_id_of(object) == stack_id) &&
	       (service_id == 0 || object_service_id == service_id) &&
	       (node_id == 0 || get_id_field(object, "node_id") == node_id);
}

static void handle_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ListRequest *request = (const Pb__ListRequest *)m;
	ProtobufCMessage *object;
	struct sw_error err;
	uint64_t id = 0;
	size_t n_sent = 0;

	canned_record(&fake->canned, "List", m);
	(void)arg;
	if (canned_take_refusal(&fake->canned, "List", &err)) {
		rpc_stream_finish(s, &err);
		return;
	}
	while ((object = next_object(request->kind, id)) != NULL) {
		Pb__ListReply reply = PB__LIST_REPLY__INIT;
		ProtobufCBinaryData packed;

		id = get_id_field(object, "id");
		if (matches_ref(object, request->ref) &&
		    is_in_scope(object, request->stack_id, request->service_id, request->node_id)) {
			packed.len = msg_pack(object, &packed.data);
			reply.objects = &packed;
			reply.n_objects = 1;
			(void)!rpc_stream_send(s, &reply.base);
			free(packed.data);
			n_sent++;
		}
		msg_free(object);
	}
	if (n_sent == 0 && *request->ref != 0) {
		sw_fail(&err, SW_ENOTFOUND, "not found: %s", request->ref);
		rpc_stream_finish(s, &err);
		return;
	}
	rpc_stream_finish(s, NULL);
}

struct watcher {
	struct rpc_stream *stream; /* NULL after the stream has ended */
	struct sw_error refusal;   /* sent when the timer fires */
	uv_timer_t timer;
};

static void watcher_on_timer(uv_timer_t *t)
{
	struct watcher *w = t->data;

	if (w->stream != NULL)
		rpc_stream_finish(w->stream, &w->refusal);
}

static void watcher_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status;
	((struct watcher *)arg)->stream = NULL;
}

/* Sends a watch event for each "later" line that the test supplied (see fake_manager.h). */
static void send_scripted_changes(struct rpc_stream *s)
{
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;

	for (const char *cursor = fake->canned.response_lines;
	     (cursor = strstr(cursor, "later ")) != NULL;) {
		bool begins_line = cursor == fake->canned.response_lines || cursor[-1] == '\n';

		cursor += strlen("later ");
		if (!begins_line)
			continue;
		event.action = *cursor == '-' ? PB__WATCH_EVENT__ACTION__REMOVE
					      : PB__WATCH_EVENT__ACTION__PUT;
		cursor += *cursor == '-';
		sw_autofree char *line =
			sw_asprintf("KIND_%.*s", (int)strcspn(cursor, "\n"), cursor);
		char *text = line;

		event.kind = (Pb__Kind)protobuf_c_enum_descriptor_get_value_by_name(
				     &pb__kind__descriptor, strsep(&text, " "))
				     ->value;
		sw_automsg ProtobufCMessage *object =
			msg_text_read(client_descriptor_for_kind(event.kind), text);

		event.id = get_id_field(object, "id");
		event.index++;
		event.object.len = msg_pack(object, &event.object.data);
		(void)!rpc_stream_send(s, &event.base);
		free(event.object.data);
	}
}

/*
 * Sends the existing objects, followed by the changes from the test's "later" lines. Then stays
 * silent until the caller hangs up. A "refuse Watch" line makes the call fail after
 * those events. A "refuse Watch:now" line makes it fail at once.
 */
static void handle_watch(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = watcher_on_end};
	const Pb__WatchRequest *request = (const Pb__WatchRequest *)m;
	struct watcher *w = sw_new(struct watcher);
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;

	(void)arg;
	Pb__WatchRequest shown = *request;

	shown.kills_ago_ms =
		request->kills_ago_ms != 0; /* it depends on how long the command ran */
	canned_record(&fake->canned, "Watch", &shown.base);
	w->stream = s;
	rpc_stream_set_ops(s, &ops, w);
	if (canned_take_refusal(&fake->canned, "Watch:now", &w->refusal)) {
		rpc_stream_finish(s, &w->refusal);
		return;
	}
	uv_timer_init(&loop, &w->timer);
	w->timer.data = w;
	if (canned_take_refusal(&fake->canned, "Watch", &w->refusal))
		uv_timer_start(&w->timer, watcher_on_timer, 0, 0);
	event.time_ms = sw_wall_ms();
	for (size_t i = 0; i < request->n_kinds + (request->kills_ago_ms != 0); i++) {
		event.kind = i < request->n_kinds ? request->kinds[i] : PB__KIND__KIND_EVENT;
		event.id = 0;
		for (ProtobufCMessage *object;
		     (object = next_object(event.kind, event.id)) != NULL;) {
			event.id = get_id_field(object, "id");
			event.object.len = msg_pack(object, &event.object.data);
			if (is_in_scope(object, request->stack_id, request->service_id,
					request->node_id))
				(void)!rpc_stream_send(s, &event.base);
			free(event.object.data);
			msg_free(object);
		}
	}
	event.kind = PB__KIND__KIND_NONE;
	event.object = (ProtobufCBinaryData){0};
	event.action = PB__WATCH_EVENT__ACTION__SYNC;
	(void)!rpc_stream_send(s, &event.base);
	send_scripted_changes(s);
}

/* ---- other methods ---- */

/*
 * Says which paths a build needs: those of an "answer BuildPaths" line, or else all of the first three
 * contexts. After "refuse BuildPaths MESSAGE", fails with that message.
 */
static void answer_paths_query(struct rpc_stream *s)
{
	const char *answers = fake->canned.response_lines, *refusals = answers;
	sw_autofree char *text = canned_next_line(&answers, "answer", "BuildPaths");
	sw_autofree char *refusal = canned_next_line(&refusals, "refuse", "BuildPaths");
	sw_automsg Pb__BuildEvent *event = msg_new(&pb__build_event__descriptor);
	struct sw_error err;

	if (refusal != NULL) {
		sw_fail(&err, SW_EINVAL, "%s", refusal);
		rpc_stream_finish(s, &err);
		return;
	}
	event->paths = msg_text_read(&pb__build_paths__descriptor,
				     text ?: "paths { } paths { context: 1 } paths { context: 2 }");
	(void)!rpc_stream_send(s, &event->base);
}

/*
 * Asks the client to upload files from its build context. The test selects the files with
 * "answer MissingFiles" lines. By default, only the first file is requested.
 */
static void request_build_files(struct rpc_stream *s, const Pb__BuildRequest *request)
{
	Pb__BuildEvent event = PB__BUILD_EVENT__INIT;
	Pb__MissingFiles missing = PB__MISSING_FILES__INIT;
	uint32_t first_index = 0;
	const char *cursor = fake->canned.response_lines;

	if (request->part_case == PB__BUILD_REQUEST__PART_PATHS_QUERY ||
	    request->part_case == PB__BUILD_REQUEST__PART_CHECK)
		answer_paths_query(s);
	if (request->part_case != PB__BUILD_REQUEST__PART_ENTRIES || !request->entries->last)
		return;
	for (char *text; (text = canned_next_line(&cursor, "answer", "MissingFiles")) != NULL;
	     free(text)) {
		event.missing_files = msg_text_read(&pb__missing_files__descriptor, text);
		(void)!rpc_stream_send(s, &event.base);
		missing.last = event.missing_files->last;
		msg_free(&event.missing_files->base);
	}
	if (missing.last)
		return;
	event.missing_files = &missing;
	missing.last = true;
	missing.indexes = &first_index;
	missing.n_indexes = request->entries->n_entries > 0;
	(void)!rpc_stream_send(s, &event.base);
}

/*
 * Handles one message of a streaming call. Returns true if the call should be answered now, before
 * the client has finished sending. An exec without input is answered at once. An interactive exec
 * is answered when its terminal is resized. A build is never answered early.
 *
 * For a build, this function also asks the client to upload the build context's files.
 */
static bool handle_stream_message(struct rpc_stream *s, const ProtobufCMessage *m)
{
	const Pb__ExecRequest *exec = (const Pb__ExecRequest *)m;

	if (m->descriptor == &pb__build_request__descriptor)
		request_build_files(s, (const Pb__BuildRequest *)m);
	return m->descriptor == &pb__exec_request__descriptor &&
	       (exec->part_case == PB__EXEC_REQUEST__PART_SIZE ||
		(exec->part_case == PB__EXEC_REQUEST__PART_START && !exec->start->input));
}

/* Sends the canned answer, if any. Otherwise resolves every image to a made-up digest. */
static void handle_image_resolve(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ImageResolveRequest *request = (const Pb__ImageResolveRequest *)m;
	struct sw_buf b = SW_BUF_INIT(CANNED_TEXT_MAX / 4);
	const char *cursor = fake->canned.response_lines;
	sw_autofree char *answer = canned_next_line(&cursor, "answer", "ImageResolve");
	ProtobufCMessage *reply;

	(void)arg;
	canned_record(&fake->canned, "ImageResolve", m);
	for (size_t i = 0; answer == NULL && i < request->n_images; i++)
		sw_buf_addf(&b, "images { pinned_name: \"%s@sha256:1f\" } ",
			    request->images[i]->name);
	reply = msg_text_read(&pb__image_resolve_reply__descriptor,
			      answer != NULL ? answer : sw_buf_str(&b));
	rpc_stream_reply(s, reply);
	msg_free(reply);
	sw_buf_fini(&b);
}

static void send_backup_row(struct rpc_stream *s, Pb__Kind kind)
{
	Pb__BackupPart part = PB__BACKUP_PART__INIT;
	Pb__Row row = PB__ROW__INIT;
	uint8_t block[32] = {0}; /* a little-endian length, then the row */

	row.kind = kind;
	block[0] = (uint8_t)protobuf_c_message_pack(&row.base, block + 4);
	part.data = (ProtobufCBinaryData){4u + block[0], block};
	(void)!rpc_stream_send(s, &part.base);
}

/*
 * Sends a backup: first its metadata, taken from the canned answer, and then a snapshot that
 * contains two nodes and a secret.
 */
static void handle_backup(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const char *cursor = fake->canned.response_lines;
	sw_autofree char *answer = canned_next_line(&cursor, "answer", "Backup");
	Pb__BackupPart part = PB__BACKUP_PART__INIT;
	ProtobufCMessage *metadata =
		msg_text_read(&pb__manager_bootstrap__descriptor, answer != NULL ? answer : "");

	(void)arg;
	canned_record(&fake->canned, "Backup", m);
	part.metadata.len = msg_pack(metadata, &part.metadata.data);
	(void)!rpc_stream_send(s, &part.base);
	send_backup_row(s, PB__KIND__KIND_NODE); /* stands in for the snapshot's header */
	send_backup_row(s, PB__KIND__KIND_NODE);
	send_backup_row(s, PB__KIND__KIND_NODE);
	send_backup_row(s, PB__KIND__KIND_SECRET);
	rpc_stream_finish(s, NULL);
	free(part.metadata.data);
	msg_free(metadata);
}

/* Returns a certificate that is valid for one day. Its cluster ID is "c". */
static char *sign_csr(const char *csr, const char *name, const char *role)
{
	struct sw_error err;
	char *cert;

	if (pki_sign(ca_cert, ca_key, csr, name, role, "c", 24 * 3600 * 1000, &cert, &err) != 0)
		abort();
	return cert;
}

/*
 * Issues a working certificate, unless the test has a canned answer or refusal for OperatorIssue.
 * The reply lists this process twice, as if there were two managers.
 */
static void handle_operator_issue(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__OperatorIssueRequest *request = (const Pb__OperatorIssueRequest *)m;
	Pb__OperatorIssueReply reply = PB__OPERATOR_ISSUE_REPLY__INIT;
	sw_autofree char *csr = sw_strndup((char *)request->csr.data, request->csr.len);
	sw_autofree char *cert = sign_csr(csr, request->name, PKI_OU_OPERATOR);
	sw_autofree char *address = sw_asprintf("127.0.0.1:%d", fake->port);

	if (strstr(fake->canned.response_lines, "OperatorIssue") != NULL) {
		canned_handle_call(s, m, arg);
		return;
	}
	canned_record(&fake->canned, "OperatorIssue", m);
	reply.certificate = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
	reply.ca_cert = (ProtobufCBinaryData){strlen(ca_cert), (uint8_t *)ca_cert};
	reply.addresses = (char *[]){address, address};
	reply.n_addresses = 2;
	reply.renewed = request->renew;
	rpc_stream_reply(s, &reply.base);
}

/* ---- dispatching ---- */

/*
 * Finds the first line that starts with "KEYWORD METHOD", and returns the rest of it. The line is
 * blanked out, so that it is used only once. The caller frees the result.
 */
static char *consume_line(const char *keyword, const char *method)
{
	const char *cursor = fake->canned.response_lines;
	char *text = canned_next_line(&cursor, keyword, method),
	     *lines = fake->canned.response_lines;

	for (ptrdiff_t i = cursor - lines - 2; text != NULL && i >= 0 && lines[i] != '\n'; i--)
		lines[i] = '#';
	return text;
}

static void ignore_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)s, (void)m, (void)arg;
}

static void ignore_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status, (void)arg;
}

static struct canned_method canned_methods[METHOD_COUNT];

static void handle_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static void (*const handlers[METHOD_COUNT])(struct rpc_stream *, const ProtobufCMessage *,
						    void *) = {
		[METHOD_List] = handle_list,
		[METHOD_Watch] = handle_watch,
		[METHOD_ImageResolve] = handle_image_resolve,
		[METHOD_Backup] = handle_backup,
		[METHOD_OperatorIssue] = handle_operator_issue,
	};
	static const struct rpc_stream_ops ignore_ops = {.on_message = ignore_message,
							 .on_end = ignore_end};
	const struct canned_method *canned_method = arg;
	const char *name = strrchr(canned_method->method->path, '/') + 1;
	sw_autofree char *text = NULL;
	struct sw_error err;

	if (canned_method == &canned_methods[METHOD_Quorum] &&
	    strstr(fake->canned.response_lines, name) == NULL) {
		/*
		 * swarmctl calls Quorum whenever another call is slow. Don't record these calls, or
		 * the test's output would depend on timing.
		 */
		rpc_stream_reply(s, &((Pb__QuorumReply)PB__QUORUM_REPLY__INIT).base);
	} else if (++fake->n_calls == fake->failing_call_number) {
		snprintf(fake->failed_method, sizeof fake->failed_method, "%s", name);
		sw_fail(&err, SW_EDENIED, INJECTED_FAILURE_MESSAGE);
		rpc_stream_finish(s, &err);
	} else if ((text = consume_line("interrupt", name)) != NULL) {
		if (m != NULL)
			canned_record(&fake->canned, name, m);
		rpc_stream_set_ops(s, &ignore_ops, NULL);
		kill(getppid(), SIGINT);
	} else if ((text = consume_line("once", name)) != NULL) {
		sw_automsg ProtobufCMessage *r =
			msg_text_read(canned_method->method->reply_type, text);

		canned_record(&fake->canned, name, m);
		rpc_stream_reply(s, r);
	} else {
		(handlers[canned_method - canned_methods] ?: canned_handle_call)(s, m, arg);
	}
}

/* Carries out the "round of" lines, one after the other. */
static void collect_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static struct held_call {
		struct rpc_stream *stream;
		ProtobufCMessage *request;
		void *arg;
	} held[16];
	static size_t n_held, round_size;
	sw_autofree char *size_text = NULL;

	if (arg == &canned_methods[METHOD_Quorum]) {
		handle_call(s, m, arg);
		return;
	}
	if (n_held == 0) {
		size_text = consume_line("round", "of");
		round_size = size_text != NULL ? strtoul(size_text, NULL, 10) : 1;
	}
	if (n_held + 1 < round_size) {
		SW_ASSERT(m != NULL && n_held < SW_COUNT(held));
		held[n_held++] = (struct held_call){s, msg_clone(m), arg};
		return;
	}
	for (size_t i = 0; i < n_held; i++) {
		handle_call(held[i].stream, held[i].request, held[i].arg);
		msg_free(held[i].request);
	}
	n_held = 0;
	handle_call(s, m, arg);
}

/* ---- the process ---- */

static void listen_for_operators(struct rpc_server *server)
{
	struct rpc_tls *tls;
	struct sw_error err;
	char *key, *csr;

	if (pki_new_root("c", &ca_cert, &ca_key, &err) != 0 ||
	    pki_new_key_and_csr(&key, &csr, &err) != 0 ||
	    (tls = rpc_tls_new(sign_csr(csr, "1node10000000", PKI_OU_MANAGER), key, ca_cert,
			       &err)) == NULL ||
	    rpc_server_listen_tls(server, "127.0.0.1:0", tls, &err) != 0) {
		fprintf(stderr, "%s\n", err.msg);
		_exit(1);
	}
	fake->port = rpc_server_port(server);
}

static _Noreturn void serve(const char *dir, int ready_fd)
{
	static struct rpc_method methods[METHOD_COUNT][2];
	static struct rpc_method_table tables[METHOD_COUNT + 1];
	const struct rpc_server_options options = {.tables = tables};
	struct rpc_server *server;
	struct sw_error err;
	size_t n_tables = 0;

	for (size_t i = 0; i < METHOD_COUNT; i++) {
		struct rpc_method *m = methods[i];

		if (cli_methods[i].path == NULL)
			continue;
		*m = cli_methods[i];
		m->roles = RPC_ROLE_LOCAL | RPC_ROLE_OPERATOR;
		m->routing = RPC_NOT_ROUTED;
		m->handle = collect_call;
		canned_methods[i] = (struct canned_method){&fake->canned, m, handle_stream_message};
		tables[n_tables++] = (struct rpc_method_table){m, &canned_methods[i]};
	}
	uv_loop_init(&loop);
	server = rpc_server_new(&loop, &options);
	for (size_t i = 0; i < 2; i++) {
		sw_autofree char *path =
			sw_asprintf("%s/%s.sock", dir, i == 0 ? "manager" : "agent");

		if (rpc_server_listen_unix(server, path, 0600, &err) != 0) {
			fprintf(stderr, "%s\n", err.msg);
			_exit(1);
		}
	}
	listen_for_operators(server);
	(void)!write(ready_fd, "", 1);
	uv_run(&loop, UV_RUN_DEFAULT);
	_exit(0);
}

struct fake_manager *fake_manager_start(const char *dir)
{
	int ready_pipe[2];
	pid_t pid;
	char c;

	fake = mmap(NULL, sizeof *fake, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (fake == MAP_FAILED || pipe(ready_pipe) != 0)
		return NULL;
	/*
	 * Don't assign fork's result directly to fake->pid. That memory is shared, so the child
	 * could overwrite the pid with 0.
	 */
	pid = fork();
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		close(ready_pipe[0]);
		serve(dir, ready_pipe[1]);
	}
	fake->pid = pid;
	close(ready_pipe[1]);
	if (read(ready_pipe[0], &c, 1) != 1)
		fake_manager_stop(take_ptr(&fake));
	close(ready_pipe[0]);
	return fake;
}

void fake_manager_stop(struct fake_manager *f)
{
	if (f == NULL || f->pid == 0)
		return;
	kill(f->pid, SIGKILL);
	waitpid(f->pid, NULL, 0);
	munmap(f, sizeof *f);
}
