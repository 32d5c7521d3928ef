/*
 * One job at a time does all the work on the disk: it writes the queue, and then reads a page. So each
 * line is either in the files that a reader has seen, or in the queue.
 */
#include "manager/audit/trail.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/list.h"
#include "base/log.h"
#include "base/log_files.h"
#include "base/rate.h"
#include "base/str.h"
#include "base/strmap.h"
#include "proto/msg.h"

#include <fcntl.h>

enum { FILE_BYTES = 8 << 20, FILES_MAX = 8, QUEUE_BYTES = 1 << 20, REPLY_MAX_BYTES = 3 << 20 };
enum { TEXT_MAX_BYTES = 200, READERS_MAX = 16, MINUTE_MS = 60000 };

struct reader {
	struct sw_list link;
	Pb__AuditRequest *request;
	void (*cb)(void *arg, Pb__AuditReply *reply);
	void *arg;
};

struct disk_job {
	struct sw_job job;
	struct trail *trail;
	char *lines;               /* a copy of the queue */
	bool is_last;              /* no other line is left, or will come */
	struct sw_error err;       /* of writing */
	Pb__AuditRequest *request; /* the first reader's, or NULL */
	bool is_awaited;           /* the loop's; that reader has not timed out */
	struct sw_buf page;
	uint64_t next;
};

struct trail {
	uv_loop_t *loop;
	struct sw_refcount *refcount;
	char *dir;
	char *complete_path; /* exists while no manager runs, if the last one wrote all its lines */
	struct log_files files; /* the job's */
	struct disk_job *job;   /* NULL if none runs */
	struct sw_buf queue;
	json_t *gap;     /* stands for the lines that did not fit into the queue; or NULL */
	json_t *tallies; /* operator, method and result -> a line that is still counting */
	struct sw_strmap budgets; /* -> struct sw_rate */
	struct sw_list readers;
	unsigned n_readers;
	struct sw_timer minute_timer, read_timer;
	bool is_used, is_failing, is_closing, has_begun_last_job;
};

/* ---- lines ---- */

static json_t *plain_text(const char *s)
{
	sw_autofree char *text = sw_strndup(s, TEXT_MAX_BYTES);

	for (char *p = text; *p != 0; p++)
		if (*p < ' ' || *p > '~' || *p == '"' || *p == '\\')
			*p = '?';
	return json_string(text);
}

static json_t *line_new(const struct trail_entry *e, json_int_t count)
{
	json_int_t now_ms = sw_wall_ms();

	return json_pack("{sI sI so so so so ss sI}", "TimeMs", now_ms, "LastMs", now_ms,
			 "Operator", plain_text(e->name), "Address", plain_text(e->address),
			 "Method", plain_text(e->method), "Object", plain_text(e->object), "Result",
			 e->result, "Count", count);
}

static json_t *gap_new(const char *cause)
{
	return line_new(&(struct trail_entry){"", "", "", cause, "gap"}, 0);
}

static const char *text_of(const json_t *line, const char *key)
{
	return json_string_value(json_object_get(line, key)) ?: "";
}

static json_int_t number_of(const json_t *line, const char *key)
{
	return json_integer_value(json_object_get(line, key));
}

static void count_into(json_t *sum, const json_t *line)
{
	json_object_set_new(sum, "Count",
			    json_integer(number_of(sum, "Count") + number_of(line, "Count")));
	json_object_set_new(sum, "LastMs", json_integer(sw_wall_ms()));
}

static bool append_line(struct sw_buf *out, const json_t *line)
{
	sw_autofree char *text = json_dumps(line, JSON_COMPACT);

	return sw_buf_addf(out, "%s\n", text);
}

/* A gap may hide any operator's calls. */
static bool is_selected(const Pb__AuditRequest *r, const json_t *line)
{
	const char *name = text_of(line, "Operator");

	return line != NULL && number_of(line, "LastMs") >= r->since_ms &&
	       (r->until_ms == 0 || number_of(line, "TimeMs") <= r->until_ms) &&
	       (*r->operator_name == 0 || *name == 0 || sw_streq(name, r->operator_name));
}

static bool selects_text(const void *request, const char *text, size_t len)
{
	sw_autojson json_t *line = json_loadb(text, len, 0, NULL);

	return is_selected(request, line);
}

/* ---- readers ---- */

static void add_unwritten(struct trail *t, const Pb__AuditRequest *r, struct sw_buf *out)
{
	const char *key, *end;
	json_t *tally;

	for (const char *p = sw_buf_str(&t->queue); (end = strchr(p, '\n')) != NULL; p = end + 1)
		if (selects_text(r, p, (size_t)(end - p)))
			sw_buf_add(out, p, (size_t)(end - p) + 1);
	if (is_selected(r, t->gap))
		append_line(out, t->gap);
	json_object_foreach (t->tallies, key, tally)
		if (is_selected(r, tally))
			append_line(out, tally);
}

/* Answers the first reader with the page of `j` or, if that is NULL, with an error. */
static void answer_reader(struct trail *t, const struct disk_job *j, const char *error)
{
	sw_autofree struct reader *r = sw_list_entry(sw_list_pop(&t->readers), struct reader, link);
	sw_auto(sw_buf) struct sw_buf lines = SW_BUF_INIT(REPLY_MAX_BYTES);
	Pb__AuditReply reply = PB__AUDIT_REPLY__INIT;

	t->n_readers--;
	if (j != NULL) {
		sw_buf_add_str(&lines, sw_buf_str(&j->page));
		reply.next = j->next;
	}
	if (reply.next == 0)
		add_unwritten(t, r->request, &lines);
	reply.lines = (ProtobufCBinaryData){lines.len, (uint8_t *)lines.data};
	reply.error = (char *)error;
	r->cb(r->arg, &reply);
	msg_free(&r->request->base);
}

static void trail_on_read_timeout(struct sw_timer *timer)
{
	struct trail *t = container_of(timer, struct trail, read_timer);

	if (t->job != NULL)
		t->job->is_awaited = false;
	while (t->n_readers > 0)
		answer_reader(t, NULL, "its disk does not answer");
}

/* ---- the disk ---- */

static void work_on_disk(struct sw_job *job)
{
	struct disk_job *j = container_of(job, struct disk_job, job);
	struct trail *t = j->trail;

	if (log_files_append(&t->files, j->lines, strlen(j->lines), &j->err) == 0 && j->is_last) {
		int fd = open(t->complete_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

		sw_close_fd(&fd);
	}
	if (j->request == NULL)
		return;
	struct log_query query = {selects_text, j->request, j->request->position};

	if (log_files_read_page(t->dir, &query, &j->page))
		j->next = query.position;
}

static void trail_on_job_done(struct sw_job *job);

static void start_job(struct trail *t)
{
	if (t->job != NULL || t->has_begun_last_job)
		return;
	struct disk_job *j = sw_new(struct disk_job);

	j->trail = t;
	j->lines = sw_strdup(sw_buf_str(&t->queue));
	j->is_last = t->is_closing && t->gap == NULL;
	j->page.max = LOG_PAGE_MAX_BYTES;
	j->is_awaited = t->n_readers > 0;
	if (j->is_awaited)
		j->request = msg_clone(
			&sw_list_entry(t->readers.next, struct reader, link)->request->base);
	t->job = j;
	t->is_used = true;
	t->has_begun_last_job = t->is_closing;
	sw_job_start_on_own_thread(&j->job, t->loop, t->refcount, work_on_disk, trail_on_job_done);
}

static void trail_on_job_done(struct sw_job *job)
{
	sw_autofree struct disk_job *j = container_of(job, struct disk_job, job);
	struct trail *t = j->trail;

	if (j->err.code != 0 && !t->is_failing)
		sw_warn("can't write the audit trail", SW_ERR(&j->err));
	t->is_failing = j->err.code != 0;
	if (!t->is_failing && *j->lines != 0)
		sw_buf_drop_front(&t->queue, strlen(j->lines));
	if (!t->is_failing && t->gap != NULL && append_line(&t->queue, t->gap))
		json_decref(take_ptr(&t->gap));
	if (j->is_awaited)
		answer_reader(t, j, j->next == 0 ? j->err.msg : "");
	msg_cleanup(&j->request);
	sw_buf_fini(&j->page);
	free(j->lines);
	t->job = NULL;
	if (t->n_readers > 0 || t->is_closing || (t->queue.len > 0 && !t->is_failing))
		start_job(t);
}

void trail_read(struct trail *t, const Pb__AuditRequest *request,
		void (*cb)(void *arg, Pb__AuditReply *reply), void *arg)
{
	if (t->n_readers == READERS_MAX) {
		Pb__AuditReply reply = PB__AUDIT_REPLY__INIT;

		reply.error = (char *)"too many others are reading it";
		cb(arg, &reply);
		return;
	}
	struct reader *r = sw_new(struct reader);

	*r = (struct reader){.request = msg_clone(&request->base), .cb = cb, .arg = arg};
	sw_list_append(&t->readers, &r->link);
	if (t->n_readers++ == 0)
		sw_timer_set(&t->read_timer, TRAIL_READ_TIMEOUT_MS);
	start_job(t);
}

/* ---- adding ---- */

static void enqueue(struct trail *t, const json_t *line)
{
	sw_info("audit", SW_STR("operator", text_of(line, "Operator")),
		SW_STR("address", text_of(line, "Address")),
		SW_STR("method", text_of(line, "Method")),
		SW_STR("object", text_of(line, "Object")),
		SW_STR("result", text_of(line, "Result")),
		SW_INT("count", number_of(line, "Count")));
	if (t->gap == NULL && !append_line(&t->queue, line))
		t->gap = gap_new("the disk was full or did not answer");
	if (t->gap != NULL)
		count_into(t->gap, line);
}

/* base/rate.h counts per second, so it gets a clock on which a minute takes a second. */
static uint64_t budget_clock(const struct trail *t)
{
	return uv_now(t->loop) / 60;
}

static bool spend_budget(struct trail *t, const struct trail_entry *e)
{
	static const struct sw_rate_limit limits[] = {
		{TRAIL_CALLS_PER_MINUTE, TRAIL_CALLS_BURST},
		{TRAIL_REFUSALS_PER_MINUTE, TRAIL_REFUSALS_BURST}};
	bool is_refusal = sw_streq(e->result, TRAIL_REFUSED);
	const struct sw_rate_limit limit = limits[is_refusal || e->is_polled];
	sw_autofree char *key =
		sw_asprintf("%d %d %s", is_refusal, e->is_polled && !is_refusal, e->name);
	struct sw_rate *rate = sw_strmap_get(&t->budgets, key) ?: sw_new(struct sw_rate);

	sw_strmap_set(&t->budgets, key, rate);
	if (sw_rate_left(rate, limit, budget_clock(t)) == 0)
		return false;
	sw_rate_use(rate, limit, budget_clock(t), 1);
	return true;
}

static void add_to_tally(struct trail *t, json_t *line)
{
	static const char *const details[] = {"Address", "Object"};
	sw_autofree char *key = sw_asprintf("%s %s %s", text_of(line, "Operator"),
					    text_of(line, "Method"), text_of(line, "Result"));
	json_t *tally = json_object_get(t->tallies, key);

	if (tally == NULL) {
		json_object_set(t->tallies, key, line);
		return;
	}
	count_into(tally, line);
	for (size_t i = 0; i < SW_COUNT(details); i++)
		if (!sw_streq(text_of(tally, details[i]), text_of(line, details[i])))
			json_object_set_new(tally, details[i], json_string("(several)"));
}

static void enqueue_tallies(struct trail *t)
{
	const char *key;
	json_t *tally;

	json_object_foreach (t->tallies, key, tally)
		enqueue(t, tally);
	json_object_clear(t->tallies);
}

static void trail_on_minute(struct sw_timer *timer)
{
	struct trail *t = container_of(timer, struct trail, minute_timer);

	for (size_t i = t->budgets.n_entries; i-- > 0;)
		if (sw_rate_left(t->budgets.entries[i].value, (struct sw_rate_limit){1, 1},
				 budget_clock(t)) > 0) /* it has no debts */
			free(sw_strmap_remove(&t->budgets, t->budgets.entries[i].key));
	enqueue_tallies(t);
	if (t->queue.len == 0)
		return;
	start_job(t);
	sw_timer_set(timer, MINUTE_MS); /* in case that fails */
}

void trail_add(struct trail *t, const struct trail_entry *e)
{
	sw_autojson json_t *line = line_new(e, 1);

	if (!sw_timer_is_set(&t->minute_timer))
		sw_timer_set(&t->minute_timer, MINUTE_MS);
	if (!spend_budget(t, e)) {
		add_to_tally(t, line);
		return;
	}
	enqueue(t, line);
	if (!t->is_failing)
		start_job(t);
}

/* ---- lifecycle ---- */

struct trail *trail_new(uv_loop_t *loop, struct sw_refcount *refcount, const char *state_dir)
{
	struct trail *t = sw_new(struct trail);

	t->loop = loop;
	t->refcount = refcount;
	t->dir = sw_asprintf("%s/audit", state_dir);
	t->complete_path = sw_asprintf("%s/complete", t->dir);
	t->files = (struct log_files){t->dir, FILE_BYTES, FILES_MAX, .uses_reserve = true};
	t->queue.max = QUEUE_BYTES;
	t->tallies = json_object();
	sw_list_init(&t->readers);
	sw_timer_init(&t->minute_timer, loop, refcount, trail_on_minute);
	sw_timer_init(&t->read_timer, loop, refcount, trail_on_read_timeout);
	t->is_used = sw_path_exists(t->dir);
	if (t->is_used && unlink(t->complete_path) != 0) {
		sw_autojson json_t *gap =
			gap_new("the manager's last run may not have written all its lines");

		sw_buf_add_char(&t->queue, '\n'); /* ends a line that was cut short */
		enqueue(t, gap);
	}
	return t;
}

void trail_close(struct trail *t)
{
	t->is_closing = true;
	trail_on_read_timeout(&t->read_timer);
	sw_timer_close(&t->minute_timer);
	sw_timer_close(&t->read_timer);
	enqueue_tallies(t);
	if (t->is_used)
		start_job(t);
}

void trail_free(struct trail *t)
{
	sw_strmap_fini(&t->budgets, free);
	sw_buf_fini(&t->queue);
	json_decref(t->tallies);
	json_decref(t->gap);
	free(t->complete_path);
	free(t->dir);
	free(t);
}
