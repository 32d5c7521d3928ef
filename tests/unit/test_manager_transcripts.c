// links: manager
// with: lib/mock_loop.c lib/mock_raft.c lib/mock_rpc.c lib/msg_text.c lib/transcript.c
/*
 * Tests a whole manager (node n1, Raft ID 1) by replaying the transcripts in data/manager. A
 * transcript is a test script with its expected results. The script controls the manager's clock,
 * peers and Raft group, so it can simulate a slow reader, a late reply or a proposal that is still
 * in flight.
 *
 * Each script line consists of commands from the `commands` table below, separated by "; ". It may
 * also contain:
 *
 *   | REGEX    at the end: shows only matching results, plus any failed calls (marked with "!")
 *   | !        at the end: shows only failed calls
 *   <3*text>   repeats the text three times, with % replaced by 1, 2 and 3
 *   <csr>      stands for a certificate signing request
 */
#include "base/clock.h"
#include "base/curl.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "manager/control/internal.h"
#include "manager/internal.h"
#include "manager/raft_id.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "tests/lib/mock.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

#include <glob.h>
#include <regex.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <cmocka.h>

enum { TEXT_MAX = 4 << 20, MAX_SINGLE_LINE_LEN = 120, DAY_MS = 24 * 3600 * 1000 };

static struct {
	char *ca_cert, *ca_key;
	char *key, *csr; /* these belong to node n1 */
	struct manager *manager;
	char **join_addresses; /* the addresses of the managers to join */
	struct store_watcher watcher;
	struct sw_buf out;         /* the results of the current line */
	bool hide_changes;         /* true while a command edits the store directly */
	char *ignored_unlink_path; /* the next unlink of this file has no effect */
	long http_status;          /* returned for webhook requests; 0 means no connection */
	const char *http_answer;
	curl_write_callback on_answer;
	void *on_answer_arg;
} fixture = {.out = SW_BUF_INIT(TEXT_MAX)};

/* ---- results ---- */

void mock_print(const char *format, ...)
{
	char text[16384];
	va_list ap;

	va_start(ap, format);
	vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	sw_buf_addf(&fixture.out, "%s\n", text);
}

/*
 * Shortens the IDs in `s`. IDs that a transcript chooses, such as "n1", lose their leading zeros.
 * Random IDs and other long words become "…". The caller frees the result.
 */
static char *abbreviate(const char *s)
{
	struct sw_buf b = SW_BUF_INIT(TEXT_MAX);

	for (size_t word_len; *s != 0; s += word_len) {
		size_t n_zeros = strspn(s, "0");

		word_len = strspn(s, "0123456789abcdefghijklmnopqrstuvwxyz") ?: 1;
		if (word_len == SW_ID_LEN && n_zeros > 4 && n_zeros < word_len)
			sw_buf_add(&b, s + n_zeros, word_len - n_zeros);
		else if (word_len >= 17 ||
			 (word_len == SW_ID_LEN && *s <= '3')) /* IDs start with 0, 1, 2 or 3 */
			sw_buf_add_str(&b, "…");
		else
			sw_buf_add(&b, s, word_len);
	}
	return sw_buf_take(&b);
}

/* Prints the fields of `m`: all on one line if they fit, and otherwise one per line. */
static void print_fields(const char *label, const ProtobufCMessage *m)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	const char *field;
	bool quoted = false;
	int depth = 0;

	msg_text_append(m, &text);
	field = text.len > 0 ? sw_buf_str(&text) : "{ }";
	for (const char *p = field; text.len > MAX_SINGLE_LINE_LEN && *p != 0; p++) {
		quoted ^= *p == '"';
		depth += quoted ? 0 : (*p == '{' || *p == '<') - (*p == '}' || *p == '>');
		if (*p == ' ' && !quoted && depth == 0 && p[-1] != ':' && p[1] != '{') {
			mock_print("%s %.*s", label, (int)(p - field), field);
			field = p + 1;
		}
	}
	mock_print("%s %s", label, field);
}

static void print_object(const char *label, const struct store_object *object)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	sw_automsg struct store_object *copy = msg_clone(&object->base);

	copy->version = copy->created_ms = copy->updated_ms = 0;
	msg_text_append(&copy->base, &text);
	mock_print("%s %s", label, sw_buf_str(&text));
}

static void print_certificate(const char *label, ProtobufCBinaryData pem)
{
	sw_autofree char *text = sw_strndup((char *)pem.data, pem.len);
	struct pki_cert_info cert;
	int chain_len = 0;

	assert_int_equal(pki_cert_info_from_pem(text, &cert, NULL), 0);
	for (const char *p = text; (p = strstr(p + 1, "BEGIN CERT")) != NULL;)
		chain_len++;
	mock_print("%s issued to %s (role %s, cluster %s), valid for %d days, chain length %d",
		   label, cert.cn, cert.ou, cert.o,
		   (int)((cert.not_after_ms - cert.issued_ms) / DAY_MS), chain_len);
}

static void print_backup_part(const char *label, const Pb__BackupPart *part)
{
	sw_automsg ProtobufCMessage *bootstrap = NULL;

	if (part->metadata.len > 0) {
		bootstrap = msg_unpack(&pb__manager_bootstrap__descriptor, part->metadata.data,
				       part->metadata.len);
		print_fields(label, bootstrap);
	}
	/* The size is rounded down to a multiple of 10 kB. */
	mock_print("%s about %zu0 kB of state", label, part->data.len / 10000);
}

void mock_print_message(const char *label, const ProtobufCMessage *m)
{
	sw_automsg void *copy = msg_clone(m);

	if (m->descriptor == &pb__backup_part__descriptor) {
		print_backup_part(label, copy);
		return;
	}
	if (m->descriptor == &pb__issue_reply__descriptor)
		print_certificate(label, ((Pb__IssueReply *)copy)->certificate);
	if (m->descriptor == &pb__operator_issue_reply__descriptor)
		print_certificate(label, ((Pb__OperatorIssueReply *)copy)->certificate);
	if (m->descriptor == &pb__watch_event__descriptor)
		msg_text_edit(copy, "-object");
	if (m->descriptor == &pb__status_batch__descriptor) {
		assert_int_equal(((Pb__StatusBatch *)copy)->digest,
				 store_digest(fixture.manager->store));
		msg_text_edit(copy, "-digest");
	}
	print_fields(label, copy);
}

/* Prints "+ Node …" for a new object, "~ Node …" for a change and "- Node …" for a removal. */
static void store_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	const char *kind = store_kinds[c->kind].descriptor->short_name;

	if (c->kind == PB__KIND__KIND_EVENT || fixture.hide_changes)
		return;
	if (c->old == NULL) {
		sw_buf_addf(&text, "+ %s", kind);
		print_object(sw_buf_str(&text), c->new);
	} else if (c->new == NULL) {
		mock_print("- %s %s", kind, sw_id_format(c->id).text);
	} else {
		sw_automsg struct store_object *new_copy = msg_clone(&c->new->base);

		new_copy->version = c->old->version;
		new_copy->updated_ms = c->old->updated_ms;
		sw_buf_addf(&text, "~ %s %s", kind, sw_id_format(c->id).text);
		msg_text_append_diff(&c->old->base, &new_copy->base, &text);
		mock_print("%s", sw_buf_str(&text));
	}
}

static void store_on_reset(void *arg)
{
}

/* Parses "CODE MESSAGE", such as "SW_EIO no disk". Empty text means success. */
struct sw_error mock_parse_error(char *args)
{
	const char *name = transcript_next_word(&args);
	struct sw_error err = {0};
	int code = -1;

	if (*name == 0)
		return err;
	while (!sw_streq(sw_code_name(code), name))
		assert_true(--code > -100);
	sw_fail(&err, code, "%s", args);
	return err;
}

/* ---- the log, signals and libcurl ---- */

enum sw_log_level sw_log_min_level(void)
{
	return SW_LOG_WARN;
}

void sw_log_write(enum sw_log_level level, const char *event, const struct sw_kv *kv)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);

	for (; kv->key != NULL; kv++)
		if (kv->kind == SW_KV_STR)
			sw_buf_addf(&text, ": %s", kv->text);
	mock_print("log: %s%s", event, sw_buf_str(&text));
}

int raise(int signum)
{
	mock_print("the manager sends itself SIG%s", sigabbrev_np(signum));
	return 0;
}

static CURLcode fake_setopt(CURL *h, CURLoption option, ...)
{
	va_list ap;

	va_start(ap, option);
	if (option == CURLOPT_POSTFIELDS)
		mock_print("body: %s", va_arg(ap, char *));
	else if (option == CURLOPT_WRITEFUNCTION)
		fixture.on_answer = va_arg(ap, curl_write_callback);
	else if (option == CURLOPT_WRITEDATA)
		fixture.on_answer_arg = va_arg(ap, void *);
	else if (option == CURLOPT_HTTPHEADER)
		mock_print("%s", va_arg(ap, struct curl_slist *)->data);
	else if (option == CURLOPT_TIMEOUT || option == CURLOPT_FOLLOWLOCATION)
		mock_print("%s: %ld", option == CURLOPT_TIMEOUT ? "timeout" : "redirects",
			   va_arg(ap, long));
	va_end(ap);
	return CURLE_OK;
}

static CURLcode fake_getinfo(CURL *h, CURLINFO info, ...)
{
	va_list ap;

	va_start(ap, info);
	if (info == CURLINFO_RESPONSE_CODE)
		*va_arg(ap, long *) = fixture.http_status;
	va_end(ap);
	return CURLE_OK;
}

static CURLcode fake_perform(CURL *h)
{
	for (const char *p = fixture.http_answer; !sw_is_empty(p); p++)
		fixture.on_answer(&(char){*p == '~' ? '\n' : *p}, 1, 1, fixture.on_answer_arg);
	return fixture.http_status != 0 ? CURLE_OK : CURLE_COULDNT_CONNECT;
}

static struct curl_slist *fake_slist_append(struct curl_slist *list, const char *text)
{
	return sw_memdup(&(struct curl_slist){(char *)text, list}, sizeof *list);
}

static void fake_slist_free(struct curl_slist *list)
{
	free(list);
}

int sw_curl_open(const struct curl_lib **ret_lib, CURL **ret, struct sw_error *err)
{
	static const struct curl_lib lib = {.easy_cleanup = free,
					    .easy_getinfo = fake_getinfo,
					    .easy_perform = fake_perform,
					    .easy_setopt = fake_setopt,
					    .slist_append = fake_slist_append,
					    .slist_free_all = fake_slist_free};

	*ret_lib = &lib;
	*ret = sw_alloc(1);
	return 0;
}

void sw_curl_prepare(const struct curl_lib *lib, CURL *h, const char *url,
		     char message[CURL_ERROR_SIZE], const atomic_bool *cancel)
{
	mock_print("POST %s%s", url, *cancel ? " is canceled" : "");
	strcpy(message, "no connection");
}

static void do_answer_webhook(char *args)
{
	fixture.http_status = atol(transcript_next_word(&args));
	fixture.http_answer = args;
	assert_true(mock_loop_run_job());
	fixture.http_answer = NULL;
}

/* ---- the cluster's state ---- */

static Pb__Kind parse_kind(char **args)
{
	sw_autofree char *name = sw_asprintf("KIND_%s", transcript_next_word(args));

	return protobuf_c_enum_descriptor_get_value_by_name(&pb__kind__descriptor, name)->value;
}

static struct store_tx *begin_tx(void)
{
	return store_tx_new(fixture.manager->store, sw_wall_ms());
}

static void apply_tx(struct store_tx *owned_tx)
{
	sw_autofree uint8_t *entry = NULL;
	size_t n = store_tx_pack(owned_tx, &entry);

	store_tx_free(owned_tx);
	fixture.hide_changes = true;
	mock_raft_apply(entry, n);
	fixture.hide_changes = false;
}

static void do_add(char *args)
{
	Pb__Kind kind = parse_kind(&args);
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, "");
	uint64_t id = object->id = msg_text_parse_id(transcript_next_word(&args));
	struct store_tx *tx = begin_tx();

	msg_text_edit(object, args);
	store_tx_create(tx, kind, object);
	apply_tx(tx);
	assert_non_null(store_get(fixture.manager->store, kind, id));
}

static void do_edit(char *args)
{
	Pb__Kind kind = parse_kind(&args);
	struct store_tx *tx = begin_tx();
	void *object = store_tx_edit(tx, kind, msg_text_parse_id(transcript_next_word(&args)));

	msg_text_edit(object, args);
	apply_tx(tx);
}

static void do_remove(char *args)
{
	Pb__Kind kind = parse_kind(&args);
	struct store_tx *tx = begin_tx();

	store_tx_remove(tx, kind, msg_text_parse_id(args));
	apply_tx(tx);
}

static void do_show(char *args)
{
	Pb__Kind kind = parse_kind(&args);
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(fixture.manager->store, kind, &it)) != NULL;)
		print_object(object->base.descriptor->short_name, object);
}

__attribute__((format(printf, 2, 3))) static void run_command(void (*command)(char *),
							      const char *format, ...)
{
	sw_autofree char *args = NULL;
	va_list ap;

	va_start(ap, format);
	assert_true(vasprintf(&args, format, ap) >= 0);
	va_end(ap);
	command(args);
}

static void do_add_cluster(char *args)
{
	run_command(do_add,
		    "CLUSTER c name: default address_pools: \"10.0.0.0/8\" subnet_size: 24 "
		    "task_history_limit: 5 heartbeat_ms: 1000 node_cert_lifetime_ms: %d ca_cert: "
		    "\"%s\" "
		    "ca_key: \"%s\" format_version: %u",
		    2 * DAY_MS, fixture.ca_cert, fixture.ca_key, newest_supported_format);
}

static void do_add_node(char *args)
{
	const char *id = transcript_next_word(&args);

	run_command(do_add,
		    "NODE %s state: NODE_READY spec { } description { hostname: %s address: %s "
		    "peer_port: 2 } %s",
		    id, id, id, args);
}

static void do_add_manager(char *args)
{
	run_command(
		do_add_node,
		"n%s raft_id: %s role: MANAGER spec { role: MANAGER } manager_address: \"m%s:1\"",
		args, args, args);
}

static void do_add_service(char *args)
{
	const char *id = transcript_next_word(&args);

	run_command(do_add, "REVISION %s service_id: %s task { container { image: i } }", id, id);
	run_command(
		do_add,
		"SERVICE %s revision_id: %s spec { name: %s task { container { image: i } } } %s",
		id, id, id, args);
}

static void do_add_task(char *args)
{
	const char *id = transcript_next_word(&args), *service = transcript_next_word(&args),
		   *node = transcript_next_word(&args);

	run_command(do_add,
		    "TASK %s service_id: %s revision_id: %s node_id: %s desired: TASK_RUNNING "
		    "state: TASK_RUNNING %s",
		    id, service, service, node, args);
}

/* ---- calls ---- */

static void do_call(char *args)
{
	run_command(mock_rpc_call_from_text, "< %s", args);
}

static void do_update_settings(char *args)
{
	sw_automsg Pb__ClusterUpdateRequest *request =
		msg_new(&pb__cluster_update_request__descriptor);

	request->cluster = (void *)ctl_redacted_copy(
		PB__KIND__KIND_CLUSTER, (const void *)store_cluster(fixture.manager->store));
	msg_text_edit(request->cluster, args);
	mock_rpc_call("<", "ClusterUpdate", &request->base);
}

static void do_send_digest(char *args)
{
	Pb__StatusBatch batch = PB__STATUS_BATCH__INIT;

	batch.index = store_applied_index(fixture.manager->store);
	batch.digest = store_digest(fixture.manager->store) + sw_streq(args, "wrong");
	mock_rpc_call("<", "Status", &batch.base);
}

static void do_enroll(char *args)
{
	sw_autofree char *token =
		pki_token_format(fixture.ca_cert, transcript_next_word(&args), NULL);

	run_command(do_call, "Issue token: %s csr: \"%s\" format_version: %u %s", token,
		    fixture.csr, newest_supported_format, args);
}

static void report_on_done(void *arg, int rc, uint64_t index)
{
	if (rc != 0)
		mock_print("the report fails with %s", sw_code_name(rc));
	else
		mock_print("the report is accepted at entry %d", (int)index);
}

static void do_report(char *args)
{
	sw_automsg Pb__StatusBatch *batch = msg_text_read(&pb__status_batch__descriptor, args);

	batches_send_to_leader(fixture.manager, batch, report_on_done, NULL);
}

/* ---- files (paths are relative to the test's temporary directory) ---- */

static void write_file(const char *path, const void *p, size_t n)
{
	sw_autofree char *directory = sw_strndup(path, (size_t)(strrchr(path, '/') - path));

	assert_int_equal(sw_mkdir_p(directory, 0700, NULL), 0);
	assert_int_equal(sw_write_file_nosync(path, p, n, 0600, NULL), 0);
}

/* Overrides the C library's unlink to implement the "lose-unlink" command. */
int unlink(const char *path)
{
	if (fixture.ignored_unlink_path == NULL || !sw_streq(path, fixture.ignored_unlink_path))
		return unlinkat(AT_FDCWD, path, 0);
	free(take_ptr(&fixture.ignored_unlink_path));
	return 0;
}

static void do_ignore_next_unlink(char *args)
{
	fixture.ignored_unlink_path = sw_strdup(args);
}

static void do_write(char *args)
{
	const char *path = transcript_next_word(&args);

	write_file(path, args, strlen(args));
}

static void do_list_files(char *args)
{
	glob_t found;
	struct stat st;

	assert_int_equal(glob("state/{*,*/*}", GLOB_BRACE, NULL, &found), 0);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		assert_int_equal(stat(found.gl_pathv[i], &st), 0);
		mock_print("%s %o", found.gl_pathv[i], st.st_mode & 0777);
	}
	globfree(&found);
}

static void do_write_certificate(char *args)
{
	const char *role = transcript_next_word(&args);
	sw_autofree char *cert = NULL;

	assert_int_equal(pki_sign(fixture.ca_cert, fixture.ca_key, fixture.csr, "00000000000n1",
				  role, "000000000000c", atoll(args), &cert, NULL),
			 0);
	write_file("identity/cert.pem", cert, strlen(cert));
}

static void do_write_bootstrap(char *args)
{
	sw_automsg Pb__ManagerBootstrap *bootstrap =
		msg_text_read(&pb__manager_bootstrap__descriptor, args);
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(&bootstrap->base, &packed);

	write_file("state/bootstrap", packed, n);
	if (bootstrap->term != 0)
		write_file("state/restore", mock_raft_last_snapshot.data,
			   mock_raft_last_snapshot.len);
}

static void do_load_raft_id(char *args)
{
	struct sw_error err;
	uint64_t id;

	if (raft_id_load("state", &id, &err) != 0)
		mock_print("%s", err.msg);
}

/* ---- the manager ---- */

static void manager_on_fatal(void *arg, const struct sw_error *reason)
{
	mock_print("the manager exits: %s", reason->msg);
}

static void do_start(char *args)
{
	struct manager_options options = {.state_dir = "state",
					  .identity_dir = "identity",
					  .socket_path = "manager.sock",
					  .listen_address = "0.0.0.0:1",
					  .advertise_address = "m1:1",
					  .on_fatal = manager_on_fatal};
	struct sw_error err;

	while (*args != 0)
		fixture.join_addresses =
			sw_strv_add(fixture.join_addresses, transcript_next_word(&args));
	options.join_addresses = fixture.join_addresses;
	if (manager_new(NULL, &options, &fixture.manager, &err) != 0)
		fail_msg("%s", err.msg);
	fixture.watcher =
		(struct store_watcher){.on_change = store_on_change, .on_reset = store_on_reset};
	store_watch(fixture.manager->store, &fixture.watcher);
}

/*
 * Tries to start the manager in a child process, because a manager that fails to start leaks its
 * memory.
 */
static void do_show_start_error(char *args)
{
	const struct manager_options options = {.state_dir = args, .identity_dir = "identity"};
	struct sw_error *err =
		mmap(NULL, sizeof *err, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t child = fork();
	int status;

	if (child == 0)
		_exit(manager_new(NULL, &options, &fixture.manager, err) == 0);
	assert_true(child > 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	mock_print("%s", err->msg);
	munmap(err, sizeof *err);
}

static void manager_on_closed(void *arg)
{
	fixture.manager = NULL;
}

static void do_stop(char *args)
{
	store_unwatch(fixture.manager->store, &fixture.watcher);
	manager_close(fixture.manager, manager_on_closed, NULL);
	mock_raft_fail_pending_requests();
	do
		mock_loop_run_due_callbacks();
	while (mock_loop_run_job());
	assert_null(fixture.manager);
	sw_strv_free(take_ptr(&fixture.join_addresses));
}

static void do_reload(char *args)
{
	struct sw_error err;

	if (manager_reload(fixture.manager, &err) != 0)
		mock_print("%s", err.msg);
}

/* ---- transcripts ---- */

static const struct transcript_command commands[] = {
	{"start", do_start},                 /* [ADDRESS…]: the managers to join */
	{"fail-start", do_show_start_error}, /* STATE_DIR: shows why the manager does not start */
	{"stop", do_stop},
	{"reload", do_reload},
	{"wait", mock_loop_advance_time},         /* MS */
	{"refuse", mock_loop_refuse_connections}, /* refuses the pending TCP connections */
	/* STATUS [TEXT]: answers a webhook; 0 means no connection, and "~" a line break */
	{"respond", do_answer_webhook},

	{"add", do_add},             /* KIND ID FIELDS */
	{"edit", do_edit},           /* KIND ID FIELDS */
	{"remove", do_remove},       /* KIND ID */
	{"show", do_show},           /* KIND */
	{"cluster", do_add_cluster}, /* adds a cluster with the ID "c" */
	{"node", do_add_node},       /* ID FIELDS: adds a ready node whose host name is ID */
	{"manager", do_add_manager}, /* RAFT_ID: "manager 2" adds the manager n2 */
	{"service", do_add_service}, /* ID FIELDS: adds a service and a revision with that ID */
	{"task", do_add_task},       /* ID SERVICE NODE FIELDS: adds a running task */

	{"as", mock_rpc_set_caller}, /* ROLE [NODE [forwarded]]: sets the caller of later calls */
	{"open", mock_rpc_call_from_text},   /* LABEL METHOD FIELDS */
	{"$", do_call},                      /* METHOD FIELDS: opens a call labeled "<" */
	{"send", mock_rpc_deliver_message},  /* LABEL FIELDS */
	{"half-close", mock_rpc_half_close}, /* LABEL */
	{"end", mock_rpc_end_stream},        /* LABEL [ERROR] */
	/*
	 * COUNT [LABEL [silently]]: sets how many more messages a stream accepts. With
	 * "silently", the manager is not told that the stream is writable again.
	 */
	{"send-capacity", mock_rpc_set_send_capacity},
	{"deadline", mock_rpc_set_deadline}, /* LABEL MS */
	{"disconnect", mock_rpc_disconnect}, /* ADDRESS ERROR */
	/* ADDRESS: the peer chosen with "as" accepts the manager's connection to ADDRESS */
	{"accept", mock_rpc_complete_handshake},
	{"methods", mock_rpc_print_methods},
	{"settings", do_update_settings}, /* FIELDS: calls ClusterUpdate */
	{"digest", do_send_digest}, /* right|wrong: sends a correct or incorrect state digest */
	{"enroll", do_enroll},      /* SECRET FIELDS: calls Issue with a join token */
	{"report", do_report},      /* FIELDS: sends a batch of agent reports to the leader */

	{"members", mock_raft_set_members}, /* N[,leader][,lost][,behind][,standby][,moved]… */
	{"announce-leader", mock_raft_announce_leader}, /* tells the manager who the leader is */
	{"hold", mock_raft_hold_requests}, /* [off]: makes proposals and barriers wait */
	{"commit", mock_raft_commit},      /* [ERROR]: completes the oldest waiting request */
	{"snapshot", mock_raft_take_snapshot},
	{"install-snapshot", mock_raft_install_snapshot}, /* restores the latest snapshot */
	{"frame", mock_raft_send_frame},                  /* N [ADDRESS]: sends a Raft message */
	{"break-disk", mock_raft_break_disk},
	{"fatal", mock_raft_report_fatal_error}, /* ERROR */

	{"write", do_write},      /* PATH TEXT */
	{"files", do_list_files}, /* lists the state directory, with file modes */
	/* PATH: the next unlink of this file is lost, as in a power failure */
	{"lose-unlink", do_ignore_next_unlink},
	{"certificate", do_write_certificate}, /* ROLE LIFETIME_MS: replaces n1's certificate */
	/*
	 * FIELDS: writes the bootstrap file. If the fields set a Raft term, the manager will
	 * restore the latest snapshot when it starts.
	 */
	{"bootstrap", do_write_bootstrap},
	{"load-raft-id", do_load_raft_id}, /* reads the Raft ID file, and shows any error */
};

/* Expands <csr> and <N*text>. The caller frees the result. */
static char *expand_line(const char *s)
{
	struct sw_buf b = SW_BUF_INIT(TEXT_MAX);

	for (const char *bracket; (bracket = strchr(s, '<')) != NULL;
	     s = strchr(bracket, '>') + 1) {
		char *star;
		long n_repeats = strtol(bracket + 1, &star, 10);

		sw_buf_add(&b, s, (size_t)(bracket - s));
		if (sw_skip_prefix(bracket, "<csr>") != NULL)
			sw_buf_addf(&b, "\"%s\"", fixture.csr);
		for (long i = 1; i <= n_repeats; i++)
			for (const char *p = star + 1; *p != '>'; p++)
				if (*p == '%')
					sw_buf_addf(&b, "%ld", i);
				else
					sw_buf_add_char(&b, *p);
	}
	sw_buf_add_str(&b, s);
	return sw_buf_take(&b);
}

static void run_line(struct transcript *t, const char *line)
{
	const char *filter_separator = strstr(line, " | ");
	sw_autofree char *unexpanded = sw_strndup(
		line, filter_separator != NULL ? (size_t)(filter_separator - line) : strlen(line));
	sw_autofree char *expanded = expand_line(unexpanded), *results = NULL;
	regex_t filter;

	assert_int_equal(regcomp(&filter, filter_separator != NULL ? filter_separator + 3 : ".",
				 REG_EXTENDED | REG_NOSUB),
			 0);
	sw_buf_reset(&fixture.out);
	for (char *rest = expanded, *command; !sw_is_empty(command = strsep(&rest, ";"));) {
		transcript_run_commands(command, commands, SW_COUNT(commands));
		mock_loop_run_due_callbacks();
	}
	results = abbreviate(sw_buf_str(&fixture.out));
	for (char *rest = results, *result; (result = strsep(&rest, "\n")) != NULL;)
		if (strstr(result, " ! ") != NULL || regexec(&filter, result, 0, NULL, 0) == 0)
			transcript_add_result(t, "", result);
	regfree(&filter);
}

static void begin_file(const char *file)
{
	mock_loop_reset();
	sw_buf_reset(&mock_raft_last_snapshot);
	write_file("state/raft-id", "1\n", 2);
	run_command(do_write_certificate, PKI_OU_MANAGER " %d", DAY_MS);
}

static void end_file(void)
{
	struct sw_trouble troubles[SW_TROUBLES_MAX];

	if (fixture.manager != NULL)
		do_stop(NULL);
	/* Troubles belong to the process, and would raise alerts in the next file. */
	for (size_t n = sw_trouble_list(troubles); n > 0; n--)
		sw_trouble_set(troubles[n - 1].phrase, NULL);
	assert_int_equal(sw_remove_tree("state", NULL), 0);
}

static void the_manager_behaves_as_in_its_transcripts(void **state)
{
	static const struct transcript_ops ops = {begin_file, run_line, end_file};
	char directory[] = "/tmp/test_manager_transcripts.XXXXXX";
	unsigned n_mismatches;

	assert_non_null(mkdtemp(directory));
	assert_int_equal(chdir(directory), 0);
	mock_loop_reset();
	assert_int_equal(pki_new_root("000000000000c", &fixture.ca_cert, &fixture.ca_key, NULL), 0);
	assert_int_equal(pki_new_key_and_csr(&fixture.key, &fixture.csr, NULL), 0);
	write_file("identity/key.pem", fixture.key, strlen(fixture.key));
	write_file("identity/ca.pem", fixture.ca_cert, strlen(fixture.ca_cert));
	n_mismatches = transcript_replay_dir("manager", &ops);
	assert_int_equal(sw_remove_tree(directory, NULL), 0);
	assert_int_equal(n_mismatches, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_manager_behaves_as_in_its_transcripts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
