#include "manager/control/monitor/log_order.h"

#include "proto/msg.h"

enum {
	QUEUE_MAX_BYTES = 32 << 10, /* for each node */
	LINE_OVERHEAD_BYTES = 256,
};

/* Limits what a node may claim, so that the sum of all claims can't overflow. */
#define COUNT_MAX ((int64_t)1 << 40)

static size_t size_of(const Pb__LogLine *line)
{
	return protobuf_c_message_get_packed_size(&line->base) + LINE_OVERHEAD_BYTES;
}

static uint64_t time_of(const Pb__LogLine *line)
{
	return line->time_ms > 0 ? (uint64_t)line->time_ms : 0;
}

/* Call this after each change to an input. */
static void refile(struct log_order *o, struct log_input *in)
{
	struct ordered_map_iter it = ordered_map_begin(&in->lines);
	const Pb__LogLine *head = ordered_map_next(&it);

	o->n_awaited -= in->is_awaited;
	in->is_awaited = !in->is_caught_up && head == NULL;
	o->n_awaited += in->is_awaited;
	ordered_map_remove(&o->heads, in->head_key);
	if (head == NULL)
		return;
	in->head_key = ordered_map_pair_key(time_of(head), in->node_id);
	ordered_map_set(&o->heads, in->head_key, in);
}

static Pb__LogLine *take_first_line(struct log_input *in)
{
	struct ordered_map_iter it = ordered_map_begin(&in->lines);
	Pb__LogLine *line = ordered_map_next(&it);

	ordered_map_remove(&in->lines, it.key);
	in->n_bytes -= size_of(line);
	return line;
}

static void set_count(struct log_order *o, struct log_input *in, int64_t n_lines)
{
	in->is_counted = true;
	if (o->has_started)
		return;
	o->n_past_lines += n_lines - in->n_past_lines;
	in->n_past_lines = n_lines;
}

void log_order_await(struct log_order *o, struct log_input *in)
{
	refile(o, in);
}

void log_order_count(struct log_order *o, struct log_input *in, uint64_t n_lines)
{
	int64_t most = o->tail < COUNT_MAX ? o->tail : COUNT_MAX;

	if (!in->is_counted && most >= 0)
		set_count(o, in, n_lines < (uint64_t)most ? (int64_t)n_lines : most);
}

void log_order_push(struct log_order *o, struct log_input *in, const Pb__LogLine *line)
{
	ordered_map_set(&in->lines, ordered_map_id_key(in->n_pushed++), msg_clone(&line->base));
	in->n_bytes += size_of(line);
	refile(o, in);
}

void log_order_stop_awaiting(struct log_order *o, struct log_input *in)
{
	int64_t n_queued = (int64_t)ordered_map_count(&in->lines);

	/* A node that has failed must not shorten the others' share of the tail. */
	if (n_queued < in->n_past_lines)
		set_count(o, in, n_queued);
	in->is_caught_up = true;
	refile(o, in);
}

bool log_input_is_full(const struct log_input *in)
{
	return in->n_bytes > QUEUE_MAX_BYTES;
}

struct log_input *log_order_pop(struct log_order *o, Pb__LogLine **ret)
{
	struct ordered_map_iter it = ordered_map_begin(&o->heads);
	struct log_input *in = ordered_map_next(&it);

	if (o->n_awaited > 0)
		return NULL;
	o->has_started = true;
	if (in == NULL) {
		o->n_skipped = o->n_past_lines; /* whatever comes now is new */
		return NULL;
	}
	*ret = take_first_line(in);
	refile(o, in);
	if (o->tail >= 0 && o->n_past_lines - o->n_skipped > o->tail) {
		o->n_skipped++;
		msg_free(&(*ret)->base);
		*ret = NULL;
	}
	return in;
}

void log_input_fini(struct log_input *in)
{
	struct ordered_map_iter it = ordered_map_begin(&in->lines);

	for (Pb__LogLine *line; (line = ordered_map_next(&it)) != NULL;)
		msg_free(&line->base);
	ordered_map_fini(&in->lines);
}

void log_order_fini(struct log_order *o)
{
	ordered_map_fini(&o->heads);
}
