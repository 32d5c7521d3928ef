/*
 * Drives parts of the agent with transcripts (test scripts; see script.h). Each line of a
 * transcript holds one or more commands. Whatever the commands print is recorded below that line.
 */
#include "tests/lib/script.h"

#include "base/fs.h"
#include "tests/unit/frozen_time.h"

#include <signal.h>
#include <stdarg.h>
#include <sys/syscall.h>

enum {
	MAX_TEXT = 4 << 20,
	MAX_STREAMS = 16384,
	IDLE_ITERATIONS = 12, /* the loop counts as idle after this many iterations without work */
	TIME_LIMIT_S = 120,
	MAX_SHOWN_CHARS = 300
};

struct rpc_stream {
	const struct rpc_stream_ops *ops;
	void *arg;
	const ProtobufCMessageDescriptor *incoming_type; /* what the agent receives */
	bool paused, canceled;
};

uv_loop_t script_loop;
static const struct script *script;
static char temp_dir[] = "/tmp/script.XXXXXX", failing_operation[32];
static pthread_mutex_t results_lock = PTHREAD_MUTEX_INITIALIZER;
static struct sw_buf results = SW_BUF_INIT(MAX_TEXT), background_results = SW_BUF_INIT(MAX_TEXT);
static struct rpc_stream streams[MAX_STREAMS], *latest_stream = streams;
static bool stream_is_full, ignore_threads;
static unsigned n_async_handles_when_idle; /* the handle count when no thread is working */
static unsigned n_refused_sends;
static uint64_t call_deadline_ms; /* for incoming calls; measured on the frozen clock */
static struct rpc_peer caller = {.node_id = 8}; /* the node that makes incoming calls */
static struct unary_call {
	const struct rpc_method *method;
	void (*cb)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *arg;
} unary_calls[64]; /* the agent's calls that are waiting for a reply */
static size_t n_unary_calls;

void script_print(const char *fmt, ...)
{
	char text[2000];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	pthread_mutex_lock(&results_lock);
	sw_buf_addf(gettid() == getpid() ? &results : &background_results, "%s\n", text);
	pthread_mutex_unlock(&results_lock);
}

static void print_message(const char *prefix, const ProtobufCMessage *m)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT);

	msg_text_append(m, &b);
	script_print(">%s %.*s", prefix, MAX_SHOWN_CHARS, b.len > 0 ? b.data : "(empty)");
}

int script_injected_error(const char *operation, struct sw_error *err)
{
	return sw_streq(operation, failing_operation) ? sw_fail(err, SW_EIO, "%s failed", operation)
						      : 0;
}

/* ---- the loop ---- */

/* Overrides libc's function, so that libuv's timers follow the frozen clock too. */
int clock_gettime(clockid_t id, struct timespec *t)
{
	if (id != CLOCK_MONOTONIC && id != CLOCK_MONOTONIC_COARSE)
		return (int)syscall(SYS_clock_gettime, id, t);
	*t = (struct timespec){(time_t)(fake_now_ms / 1000), (long)(fake_now_ms % 1000) * 1000000};
	return 0;
}

static void count_if_async(uv_handle_t *h, void *arg)
{
	*(unsigned *)arg += h->type == UV_ASYNC;
}

/*
 * Counts the loop's async handles. Every job that runs on its own thread holds one, so the count
 * shows whether any such job is still running.
 */
static unsigned count_async_handles(void)
{
	unsigned n = 0;

	uv_walk(&script_loop, count_if_async, &n);
	return n;
}

static void end_stream(struct rpc_stream *s, const struct sw_error *status)
{
	const struct rpc_stream_ops *ops = s->ops;

	s->ops = NULL;
	if (ops != NULL && ops->on_end != NULL)
		ops->on_end(s, status, take_ptr(&s->arg));
}

void script_run_until_idle(void)
{
	for (int idle_iterations = 0; idle_iterations < IDLE_ITERATIONS; idle_iterations++) {
		uv_run(&script_loop, UV_RUN_NOWAIT);
		if (latest_stream->canceled)
			end_stream(latest_stream, &(struct sw_error){.code = SW_ECANCELED});
		if (script_loop.active_reqs.count > 0 ||
		    (!ignore_threads && count_async_handles() > n_async_handles_when_idle)) {
			idle_iterations = 0;
			usleep(200);
		}
	}
}

/* ---- fakes that replace the RPC layer (proto/rpc) ---- */

static struct rpc_stream *open_stream(const ProtobufCMessageDescriptor *incoming_type)
{
	latest_stream++;
	SW_ASSERT(latest_stream < streams + MAX_STREAMS);
	latest_stream->incoming_type = incoming_type;
	return latest_stream;
}

void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	s->ops = ops;
	s->arg = arg;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	SW_ASSERT(s != NULL);
	n_refused_sends += stream_is_full;
	if (!stream_is_full)
		print_message("", m);
	return !stream_is_full;
}

void rpc_stream_set_paused(struct rpc_stream *s, bool paused)
{
	if (s->paused != paused)
		script_print(paused ? "paused" : "resumed");
	s->paused = paused;
}

void rpc_stream_finish(struct rpc_stream *s, const struct sw_error *err)
{
	SW_ASSERT(s->ops == NULL); /* otherwise on_end would be called with a freed argument */
	if (err != NULL && err->code != 0)
		script_print("> %s %s", sw_code_name(err->code), err->msg);
	else
		script_print("> OK");
}

void rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *m)
{
	print_message("", m);
	rpc_stream_finish(s, NULL);
}

void rpc_stream_half_close(struct rpc_stream *s)
{
	(void)s;
	script_print("> half-close");
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	if (!s->canceled)
		script_print("> cancel");
	s->canceled = true;
}

const struct rpc_peer *rpc_stream_peer(const struct rpc_stream *s)
{
	(void)s;
	return &caller;
}

uint64_t rpc_stream_deadline(const struct rpc_stream *s)
{
	(void)s;
	return call_deadline_ms;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	script_print("connect to %s%s%s%s%s%s", o->address, o->tls != NULL ? ", TLS" : "",
		     o->fail_fast ? ", fail fast" : "", o->allow_any_node ? ", any node" : "",
		     o->admit_peer != NULL ? ", admission check" : "",
		     o->keepalive_ms != 0 ? ", keepalive" : "");
	return (struct rpc_channel *)loop;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	(void)c, (void)cb, (void)arg;
	script_print("disconnect");
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	(void)c, (void)timeout_ms;
	rpc_stream_set_ops(open_stream(m->reply_type), ops, arg);
	return latest_stream;
}

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
		    void *arg)
{
	sw_autofree char *prefix = sw_asprintf(" %s", strrchr(m->path, '/') + 1);

	SW_ASSERT(c != NULL && timeout_ms > 0 && n_unary_calls < SW_COUNT(unary_calls));
	print_message(prefix, request);
	unary_calls[n_unary_calls++] = (struct unary_call){m, cb, arg};
}

/* ---- commands ---- */

static struct sw_error parse_status(const char *name)
{
	static const int codes[] = {SW_EAUTH, SW_EREVOKED, SW_EUNAVAIL, SW_ENOTFOUND};

	for (size_t i = 0; i < SW_COUNT(codes); i++)
		if (sw_streq(name, sw_code_name(codes[i])))
			return (struct sw_error){.code = codes[i], .msg = "refused"};
	SW_ASSERT(*name == 0);
	return (struct sw_error){0};
}

static void do_call(char *args)
{
	const char *name = transcript_next_word(&args);
	const struct script_method *m = script->methods;
	sw_automsg ProtobufCMessage *request = NULL;

	while (strcmp(m->name, name) != 0)
		m++;
	request = msg_text_read(m->request_type, args);
	m->handle(open_stream(m->request_type), request, script->arg);
	if (*args != 0 && latest_stream->ops != NULL && latest_stream->ops->on_message != NULL)
		latest_stream->ops->on_message(latest_stream, request, latest_stream->arg);
}

static void do_send(char *args)
{
	sw_automsg ProtobufCMessage *m = msg_text_read(latest_stream->incoming_type, args);

	latest_stream->ops->on_message(latest_stream, m, latest_stream->arg);
}

static void do_send_large(char *args)
{
	sw_autofree char *filler = sw_asprintf("%0*d", atoi(transcript_next_word(&args)), 0);
	const char *placeholder = strchr(args, '%');
	sw_autofree char *text = sw_asprintf("%.*s\"%s\"%s", (int)(placeholder - args), args,
					     filler, placeholder + 1);

	do_send(text);
}

static void do_half_close(char *args)
{
	(void)args;
	latest_stream->ops->on_half_close(latest_stream, latest_stream->arg);
}

static void do_end(char *args)
{
	const struct sw_error status = parse_status(args);

	for (struct rpc_stream *s = streams; s <= latest_stream; s++)
		end_stream(s, &status);
}

static void do_set_stream_state(char *args)
{
	stream_is_full = sw_streq(args, "full");
	n_refused_sends = 0;
	if (!stream_is_full && latest_stream->ops != NULL &&
	    latest_stream->ops->on_writable != NULL)
		latest_stream->ops->on_writable(latest_stream, latest_stream->arg);
}

static void do_reply(char *args)
{
	SW_ASSERT(n_unary_calls > 0);
	const struct unary_call call = unary_calls[--n_unary_calls];
	sw_automsg ProtobufCMessage *m = msg_text_read(call.method->reply_type, args);

	call.cb(m, &(struct sw_error){0}, call.arg);
}

static void do_refuse(char *args)
{
	SW_ASSERT(n_unary_calls > 0);
	const struct unary_call call = unary_calls[--n_unary_calls];
	struct sw_error err;

	sw_fail(&err, SW_EUNAVAIL, "%s", args);
	call.cb(NULL, &err, call.arg);
}

static void do_advance_clock(char *args)
{
	fake_now_ms += strtoull(args, NULL, 10);
}

static void do_set_deadline(char *args)
{
	call_deadline_ms = fake_now_ms + strtoull(args, NULL, 10);
}

static void do_set_caller(char *args)
{
	caller.node_id = strtoull(args, NULL, 10);
}

static void do_inject_failure(char *args)
{
	snprintf(failing_operation, sizeof failing_operation, "%s", args);
}

static void do_ignore_threads(char *args)
{
	(void)args;
	ignore_threads = true;
}

static void do_wait_until(char *args)
{
	for (bool found = false; !found; usleep(200)) {
		script_run_until_idle();
		pthread_mutex_lock(&results_lock);
		found = strstr(sw_buf_str(&results), args) != NULL ||
			strstr(sw_buf_str(&background_results), args) != NULL ||
			(sw_streq(args, "blocked") && n_refused_sends > 0);
		pthread_mutex_unlock(&results_lock);
	}
}

static void do_discard_results(char *args)
{
	(void)args;
	pthread_mutex_lock(&results_lock);
	sw_buf_reset(&results);
	sw_buf_reset(&background_results);
	pthread_mutex_unlock(&results_lock);
}

static void run_command(const char *text);

static void do_repeat(char *args)
{
	for (int n = atoi(transcript_next_word(&args)); n > 0; n--)
		run_command(args);
}

/* Each comment gives the command's arguments, if any, and then what the command does. */
static const struct transcript_command commands[] = {
	{"call", do_call},             /* METHOD FIELDS: calls the agent */
	{"send", do_send},             /* FIELDS: sends a message on the latest stream */
	{"send-large", do_send_large}, /* N FIELDS: like send, but "%" expands to N bytes */
	{"half-close", do_half_close},
	{"end", do_end},                 /* [CODE]: ends all streams */
	{"stream", do_set_stream_state}, /* full|writable: makes sends fail or succeed */
	{"deadline", do_set_deadline},   /* MS: sets the deadline of later calls */
	{"caller", do_set_caller},       /* NODE_ID: sets the node that makes later calls */
	{"reply", do_reply},             /* FIELDS: replies to the agent's latest unary call */
	{"refuse", do_refuse},           /* TEXT: fails the agent's latest unary call */
	{"wait", do_advance_clock},      /* MS: advances the clock */
	{"fail", do_inject_failure},     /* OPERATION: makes it fail for the rest of the line */
	/* for the rest of the line, commands do not wait for threads to finish */
	{"ignore-threads", do_ignore_threads},
	/* TEXT: waits until TEXT is printed; "until blocked" waits for a send to be refused */
	{"until", do_wait_until},
	{"repeat", do_repeat},       /* N COMMAND: runs COMMAND N times without running the loop */
	{"...", do_discard_results}, /* discards what this line has printed so far */
};

static void run_command(const char *text)
{
	sw_autofree char *copy = sw_strdup(text);
	char *args = copy;
	const char *name = transcript_next_word(&args);

	for (const struct transcript_command *c = script->commands; c->name != NULL; c++)
		if (sw_streq(c->name, name)) {
			c->run(args);
			return;
		}
	transcript_run_commands(text, commands, SW_COUNT(commands));
}

static void run_line(struct transcript *t, const char *line)
{
	sw_autostrv char **parts = sw_strv_split(line, ';');

	fprintf(stderr, "%s\n", line); /* shows where a crash or a hang happened */
	for (char **part = parts; *part != NULL; part++) {
		run_command(*part);
		script_run_until_idle();
	}
	ignore_threads = false;
	script_run_until_idle();
	*failing_operation = 0;
	transcript_add_result(t, "* ", sw_buf_str(&background_results));
	transcript_add_result(t, "", sw_buf_str(&results));
	do_discard_results(NULL);
}

void script_init(void)
{
	signal(SIGPIPE, SIG_IGN);
	alarm(TIME_LIMIT_S);
	SW_ASSERT(mkdtemp(temp_dir) != NULL && chdir(temp_dir) == 0 &&
		  uv_loop_init(&script_loop) == 0);
}

int script_replay(const struct script *s)
{
	unsigned n_failed_files;

	script = s;
	n_async_handles_when_idle = count_async_handles();
	n_failed_files =
		transcript_replay_dir(s->directory, &(struct transcript_ops){.run = run_line});
	return sw_remove_tree(temp_dir, NULL) != 0 || n_failed_files > 0;
}
