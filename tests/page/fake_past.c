/*
 * Every service, route and node has the same past, which ends when the program starts. Counted back
 * from then:
 *
 *	20 h to 16 h	there are no samples, except for one step at 18 h
 *	10 h		a deploy, after which memory leaks
 *	5 h to 4 h	an alert
 *	4 h		a task is killed, and the route has errors
 *	2 h		a deploy whose text is markup
 *	before 2 d	an exit every ten minutes, for a week
 *
 * A service writes a line every minute, and a route gets a request every ten seconds. A name that
 * contains "cart" has no past, and one that contains "young" has only the last six minutes. For one
 * that contains "store", History is refused.
 */
#include "tests/page/fake_past.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/control.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"

#include <inttypes.h>

#define MINUTE INT64_C(60000)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define MIB    (UINT64_C(1) << 20)
#define MARKUP "<img src=x onerror=document.title=1> \xe2\x80\xae\a"

static int64_t ago(int64_t ms)
{
	static int64_t start_ms;

	start_ms = start_ms ?: sw_wall_ms() / MINUTE * MINUTE;
	return start_ms - ms;
}

/* ---- history ---- */

enum shape { FLAT, DAILY, LEAK, AT_KILL };

static const struct figure {
	Pb__HistoryKind kind;
	enum shape shape;
	const char *metric;
	uint64_t peak;
} figures[] = {
	{PB__HISTORY_KIND__HISTORY_SERVICE, DAILY, "cpu", 1400},
	{PB__HISTORY_KIND__HISTORY_SERVICE, LEAK, "memory", 1300 * MIB},
	{PB__HISTORY_KIND__HISTORY_SERVICE, LEAK, "task_memory", 512 * MIB},
	{PB__HISTORY_KIND__HISTORY_SERVICE, FLAT, "memory_limit", 512 * MIB},
	{PB__HISTORY_KIND__HISTORY_SERVICE, DAILY, "received", 300000},
	{PB__HISTORY_KIND__HISTORY_SERVICE, DAILY, "sent", 800000},
	{PB__HISTORY_KIND__HISTORY_SERVICE, FLAT, "read", 0},
	{PB__HISTORY_KIND__HISTORY_SERVICE, DAILY, "written", 40000},
	{PB__HISTORY_KIND__HISTORY_SERVICE, AT_KILL, "restarts", 1},
	{PB__HISTORY_KIND__HISTORY_ROUTE, DAILY, "requests", 5200},
	{PB__HISTORY_KIND__HISTORY_ROUTE, AT_KILL, "errors", 130},
	{PB__HISTORY_KIND__HISTORY_ROUTE, DAILY, "latency", 24000},
	{PB__HISTORY_KIND__HISTORY_ROUTE, LEAK, "latency_p95", 480000},
	{PB__HISTORY_KIND__HISTORY_NODE, DAILY, "cpu", 9000},
	{PB__HISTORY_KIND__HISTORY_NODE, DAILY, "load", 11000},
	{PB__HISTORY_KIND__HISTORY_NODE, LEAK, "memory", 50000 * MIB},
	{PB__HISTORY_KIND__HISTORY_NODE, FLAT, "memory_limit", 65536 * MIB},
	{PB__HISTORY_KIND__HISTORY_NODE, FLAT, "disk_free", 210000 * MIB},
};

static uint64_t value_at(const struct figure *f, int64_t time_ms, int64_t step_ms)
{
	uint64_t noise = sw_hash(&time_ms, sizeof time_ms) % 15;
	int64_t leaked_ms = time_ms - ago(10 * HOUR);

	switch (f->shape) {
	case DAILY:
		return f->peak *
		       (25 + noise + (uint64_t)llabs(llabs(leaked_ms) % DAY - DAY / 2) / 720000) /
		       100;
	case LEAK:
		if (leaked_ms < 0 || leaked_ms > 6 * HOUR)
			return f->peak * (250 + noise) / 1000;
		return f->peak * (250 + (uint64_t)(750 * leaked_ms / (6 * HOUR))) / 1000;
	case AT_KILL:
		return time_ms <= ago(4 * HOUR) && ago(4 * HOUR) < time_ms + step_ms ? f->peak : 0;
	default:
		return f->peak;
	}
}

static Pb__HistorySeries *new_series(const struct figure *f, const Pb__HistoryReply *reply,
				     bool is_young)
{
	Pb__HistorySeries *s = msg_new(&pb__history_series__descriptor);
	int64_t step_ms = (int64_t)reply->step_ms;

	msg_set_str(&s->metric, f->metric);
	s->steps = sw_alloc(reply->n_steps * sizeof *s->steps);
	s->values = sw_alloc(reply->n_steps * sizeof *s->values);
	for (uint32_t i = 0; i < reply->n_steps; i++) {
		int64_t time_ms = reply->since_ms + i * step_ms;
		bool is_isolated = time_ms <= ago(18 * HOUR) && ago(18 * HOUR) < time_ms + step_ms;

		if (is_young && (time_ms + step_ms <= ago(6 * MINUTE) || time_ms >= ago(0)))
			continue;
		if (time_ms < ago(20 * HOUR) || time_ms >= ago(16 * HOUR) || is_isolated) {
			s->steps[s->n_steps++] = i;
			s->values[s->n_values++] = value_at(f, time_ms, step_ms);
		}
	}
	return s;
}

static void add_mark(Pb__History *h, const Pb__HistoryReply *reply, const char *kind,
		     int64_t time_ms, int64_t end_ms, const char *text)
{
	Pb__HistoryMark *mark;

	if ((end_ms ?: time_ms) < reply->since_ms ||
	    time_ms >= reply->since_ms + (int64_t)reply->step_ms * reply->n_steps)
		return;
	mark = msg_new(&pb__history_mark__descriptor);
	msg_set_str(&mark->kind, kind);
	mark->time_ms = time_ms;
	mark->end_ms = end_ms;
	msg_set_str(&mark->text, text);
	msg_add(&h->marks, &h->n_marks, mark);
}

static Pb__History *new_history(const Pb__HistoryRequest *request, const Pb__HistoryReply *reply)
{
	Pb__History *h = msg_new(&pb__history__descriptor);
	bool is_young = strstr(request->names[0], "young") != NULL;

	msg_set_str(&h->name, request->names[0]);
	for (size_t i = 0; i < SW_COUNT(figures); i++)
		if (figures[i].kind == request->kind)
			msg_add(&h->series, &h->n_series, new_series(&figures[i], reply, is_young));
	if (is_young) {
		add_mark(h, reply, "deploy", ago(6 * MINUTE) - 20000, 0, "ann created it");
		return h;
	}
	for (int64_t time_ms = ago(9 * DAY); time_ms < ago(2 * DAY); time_ms += 10 * MINUTE)
		add_mark(h, reply, "exit", time_ms, 0, "web.1 exited with code 1");
	add_mark(h, reply, "deploy", ago(10 * HOUR), 0, "ann deployed shop/web:4.12.0");
	add_mark(h, reply, "alert", ago(5 * HOUR), ago(4 * HOUR), "web is near its memory limit");
	add_mark(h, reply, "exit", ago(4 * HOUR), 0, "web.2 was killed: out of memory");
	add_mark(h, reply, "deploy", ago(2 * HOUR), 0, MARKUP);
	return h;
}

static void handle_history(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__HistoryRequest *request = (const Pb__HistoryRequest *)m;
	sw_automsg Pb__HistoryReply *reply = msg_new(&pb__history_reply__descriptor);
	int64_t length_ms = (request->until_ms ?: sw_wall_ms()) - request->since_ms;
	int64_t step_ms = (length_ms / MINUTE / (request->max_steps ?: 360) + 1) * MINUTE;
	struct sw_error err;

	(void)arg;
	if (request->n_names != 1 || strstr(request->names[0], "store") != NULL) {
		sw_fail(&err, SW_EIO, "the history cannot be read");
		rpc_stream_finish(s, &err);
		return;
	}
	reply->since_ms = request->since_ms / MINUTE * MINUTE;
	reply->step_ms = (uint64_t)step_ms;
	reply->n_steps = (uint32_t)(length_ms / step_ms + 1);
	if (strstr(request->names[0], "cart") == NULL)
		msg_add(&reply->histories, &reply->n_histories, new_history(request, reply));
	if (length_ms > 2 * DAY)
		msg_add_str(&reply->notices, &reply->n_notices, MARKUP " did not answer in time");
	rpc_stream_reply(s, &reply->base);
}

/* ---- logs ---- */

/* Returns the time of the first of the last `tail` entries, if there is one every `interval_ms`. */
static int64_t first_entry_ms(int64_t since_ms, int64_t until_ms, int64_t tail, int64_t interval_ms)
{
	int64_t first_ms = (until_ms / interval_ms - tail + 1) * interval_ms;

	return first_ms >= since_ms ? first_ms
				    : (since_ms + interval_ms - 1) / interval_ms * interval_ms;
}

static void handle_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__LogsRequest *request = (const Pb__LogsRequest *)m;
	int64_t until_ms = request->until_ms ?: ago(0);
	Pb__LogLine line = PB__LOG_LINE__INIT;
	bool is_open = true;

	(void)arg;
	line.task = (char *)"web.2";
	line.node = (char *)"fra-a-01";
	for (line.time_ms = first_entry_ms(request->since_ms, until_ms, request->tail, MINUTE);
	     is_open && line.time_ms <= until_ms; line.time_ms += MINUTE) {
		sw_autofree char *text = sw_asprintf("%s: %" PRId64 " minutes ago", request->ref,
						     (ago(0) - line.time_ms) / MINUTE);

		if (line.time_ms == ago(4 * HOUR))
			msg_set_str(&text, "\033[31mcannot allocate memory\033[0m " MARKUP);
		line.line = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
		if (strcasestr(text, request->search) != NULL)
			is_open = rpc_stream_send(s, &line.base);
	}
	rpc_stream_finish(s, NULL);
}

/* One node answers, in several pages, and another does not. Every other request is for /api. */
static void handle_http_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	enum { INTERVAL_MS = 10000, PAGE_LINES = 200 };
	const Pb__HttpLogRequest *request = (const Pb__HttpLogRequest *)m;
	sw_auto(sw_buf) struct sw_buf lines = SW_BUF_INIT(1 << 20);
	Pb__HttpLogPage page = PB__HTTP_LOG_PAGE__INIT, missing = PB__HTTP_LOG_PAGE__INIT;
	Pb__HttpLogReply reply = PB__HTTP_LOG_REPLY__INIT;
	int64_t time_ms = request->n_cursors > 0
				  ? (int64_t)request->cursors[0]->position
				  : first_entry_ms(request->since_ms, request->until_ms,
						   request->tail, INTERVAL_MS);

	(void)arg;
	for (int i = 0; i < PAGE_LINES && time_ms <= request->until_ms;
	     i++, time_ms += INTERVAL_MS) {
		const char *path = time_ms / INTERVAL_MS % 2 != 0 ? "/api" : "";

		sw_buf_addf(&lines,
			    "%" PRId64
			    "\t192.0.2.7\t-\t%d\t2048\t12\t--\t1\tshop.test%s\thttps\tGET\t"
			    "shop.test\t%s/<img>\t-\tcurl\n",
			    time_ms, time_ms == ago(4 * HOUR) ? 502 : 200, path, path);
	}
	page.node_id = 1;
	page.node = (char *)"fra-a-01";
	page.lines = (ProtobufCBinaryData){lines.len, (uint8_t *)lines.data};
	page.next = (uint64_t)time_ms;
	page.has_more = time_ms <= request->until_ms;
	missing.node_id = 2;
	missing.node = (char *)"fra-b-01";
	missing.error = (char *)"did not answer in time";
	reply.pages = (Pb__HttpLogPage *[]){&page, &missing};
	reply.n_pages = 2;
	rpc_stream_reply(s, &reply.base);
}

const struct rpc_method fake_past_methods[] = {
	{RPC_Control_History, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handle_history},
	{RPC_Control_ServiceLogs, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handle_logs},
	{RPC_Control_HttpLogs, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handle_http_logs},
	{0},
};
