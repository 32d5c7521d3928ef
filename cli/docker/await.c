/*
 * Makes non-blocking RPCs for the handlers of Docker API requests. The first time a handler calls
 * an await_* function, the function starts an RPC and returns without a result. When the answer
 * arrives, it is cached and the handler runs again from the beginning. This time, the same call
 * returns the cached answer. Answers are matched to calls by their order, so a handler must make
 * the same calls in the same order on every run.
 */
#include "base/assert.h"
#include "cli/docker/request.h"

enum {
	READ_TIMEOUT_MS = 30000,
	WRITE_TIMEOUT_MS = 120000, /* removing a service may wait for its tasks to stop */
	RETRY_DELAY_MS = 200,      /* delay between retries during a leader election */
	POLL_DELAY_MIN_MS = 1,
	POLL_DELAY_MAX_MS = 500,
	QUICK_POLLS_MS = 50, /* most containers have started by then */
};

/*
 * Limits the total size of the answers cached for clients of the read-only Docker API socket. These
 * clients are untrusted. Without a limit, each connection could keep a list of all tasks in memory.
 */
enum { READ_ONLY_CACHE_BYTES_MAX = 128 << 20 };

/* The progress of await_each. */
struct item_loop {
	struct item_loop *outer;
	size_t first_answer_index; /* the current step's answers follow that of the loop itself */
	request_step *step;
	json_t *items, *results;
	void *position; /* in `items`; NULL once all steps are done */
	uint64_t step_start_ms;
};

/* One RPC made for a handler, or one call of await_each, and its cached outcome. */
struct rpc_answer {
	struct request *request;
	enum cli_method method;
	struct rpc_stream *stream; /* NULL once it has ended */
	struct sw_error status;
	ProtobufCMessage *reply;
	size_t counted_bytes; /* how much this answer added to dockerd.read_only_cache_bytes */
	/* For METHOD_List. */
	const ProtobufCMessageDescriptor *object_type;
	struct object_list objects;
	size_t cap_objects;
	struct item_loop loop; /* for await_each, whose `method` is METHOD_COUNT */
};

void request_discard_last_answer(struct request *r)
{
	struct rpc_answer *a = r->answers[--r->n_answers];

	if (a->stream != NULL) {
		rpc_stream_set_ops(a->stream, NULL, NULL);
		rpc_stream_cancel(a->stream);
	}
	r->dockerd->read_only_cache_bytes -= a->counted_bytes;
	msg_free(a->reply);
	object_list_fini(&a->objects);
	json_decref(a->loop.items);
	json_decref(a->loop.results);
	free(a);
}

void request_free_answers(struct request *r)
{
	while (r->n_answers > 0)
		request_discard_last_answer(r);
	free(take_ptr(&r->answers));
	r->answers_capacity = r->next_answer_index = 0;
	r->json_context = (struct docker_json_context){0};
}

/* Each step of a loop gets as much patience as a request, however long the earlier ones took. */
static uint64_t request_age_ms(const struct request *r)
{
	return uv_now(r->dockerd->loop) -
	       (r->item_loop != NULL ? r->item_loop->step_start_ms : r->start_ms);
}

void request_retry_in(struct request *r, uint64_t delay_ms)
{
	request_discard_last_answer(r);
	r->is_waiting = true;
	sw_timer_set(&r->timer, delay_ms);
}

void request_poll_for(struct request *r, const char *awaited)
{
	uint64_t delay_ms = POLL_DELAY_MIN_MS +
			    (request_age_ms(r) < QUICK_POLLS_MS ? 0 : request_age_ms(r) / 8);

	if (request_age_ms(r) > WRITE_TIMEOUT_MS)
		sw_fail(&r->err, SW_ETIMEOUT, "timed out waiting for %s", awaited);
	else
		request_retry_in(r, delay_ms < POLL_DELAY_MAX_MS ? delay_ms : POLL_DELAY_MAX_MS);
}

static void count_cached_bytes(struct rpc_answer *a, const ProtobufCMessage *m)
{
	size_t bytes = a->request->read_only ? msg_heap_size(m) : 0;

	a->counted_bytes += bytes;
	a->request->dockerd->read_only_cache_bytes += bytes;
}

static void answer_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct rpc_answer *a = arg;
	size_t first_new_index = a->objects.n_items;

	(void)s;
	if (a->status.code != 0)
		return;
	if (a->request->read_only &&
	    a->request->dockerd->read_only_cache_bytes > READ_ONLY_CACHE_BYTES_MAX) {
		sw_fail(&a->status, SW_EFULL,
			"too many large responses are in progress: try again later");
		a->request->dockerd->report_overload(a->request->dockerd, /* read_only */ true,
						     a->status.msg);
	} else if (a->object_type == NULL) {
		msg_free(a->reply);
		a->reply = msg_clone(m);
		count_cached_bytes(a, m);
	} else if (!object_list_add_page(&a->objects, &a->cap_objects, a->object_type,
					 (const Pb__ListReply *)m)) {
		sw_fail(&a->status, SW_ECORRUPT, "the manager's list can't be decoded");
	}
	for (size_t i = first_new_index; i < a->objects.n_items; i++)
		count_cached_bytes(a, a->objects.items[i]);
}

static void answer_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct rpc_answer *a = arg;

	(void)s;
	a->stream = NULL;
	if (a->status.code == 0)
		a->status = *status;
	if (client_may_retry(a->method, status) && request_age_ms(a->request) < READ_TIMEOUT_MS)
		request_retry_in(a->request, RETRY_DELAY_MS);
	else
		request_run(a->request);
}

static struct rpc_answer *add_answer(struct request *r, enum cli_method method)
{
	struct rpc_answer *a = sw_new(struct rpc_answer);

	a->request = r;
	a->method = method;
	sw_grow(r->answers, r->answers_capacity, r->n_answers + 1);
	r->answers[r->n_answers++] = a;
	return a;
}

static void begin_call(struct request *r, enum cli_method method, const void *message,
		       uint64_t timeout_ms)
{
	static const struct rpc_stream_ops ops = {.on_message = answer_on_message,
						  .on_end = answer_on_end};
	struct rpc_answer *a = add_answer(r, method);

	a->reply = msg_new(cli_methods[method].reply_type);
	if (method == METHOD_List)
		a->object_type =
			client_descriptor_for_kind(((const Pb__ListRequest *)message)->kind);
	a->stream = request_call(r, method, timeout_ms, &ops, a);
	(void)!rpc_stream_send(a->stream, message);
	rpc_stream_half_close(a->stream);
	r->is_waiting = true;
}

/*
 * Returns the next cached answer, or NULL if its call failed. If the answer is not cached yet,
 * starts the call and returns NULL.
 */
static const struct rpc_answer *get_answer(struct request *r, enum cli_method method,
					   const void *message, uint64_t timeout_ms)
{
	const struct rpc_answer *a;

	if (!request_can_continue(r))
		return NULL;
	if (r->next_answer_index == r->n_answers) {
		begin_call(r, method, message, timeout_ms);
		return NULL;
	}
	a = r->answers[r->next_answer_index++];
	SW_ASSERT(a->method == method);
	if (a->status.code == 0)
		return a;
	r->err = a->status;
	return NULL;
}

const void *await_rpc_with_timeout(struct request *r, enum cli_method method, const void *message,
				   uint64_t timeout_ms)
{
	const struct rpc_answer *a = get_answer(r, method, message, timeout_ms);

	return a != NULL ? a->reply : NULL;
}

const void *await_rpc(struct request *r, enum cli_method method, const void *message)
{
	return await_rpc_with_timeout(
		r, method, message,
		cli_methods[method].routing == RPC_TO_LEADER ? WRITE_TIMEOUT_MS : READ_TIMEOUT_MS);
}

const Pb__IdReply *await_rpc_for_object(struct request *r, enum cli_method method, const char *ref)
{
	Pb__Ref message = PB__REF__INIT;

	message.ref = (char *)ref;
	return await_rpc(r, method, &message);
}

struct object_list await_list(struct request *r, Pb__Kind kind, uint64_t service_id)
{
	Pb__ListRequest message = PB__LIST_REQUEST__INIT;
	const struct rpc_answer *a;

	message.kind = kind;
	message.service_id = service_id;
	a = get_answer(r, METHOD_List, &message, READ_TIMEOUT_MS);
	return a != NULL ? a->objects : (struct object_list){0};
}

struct object_list await_runs(struct request *r, uint64_t service_id, uint64_t first_task_id)
{
	Pb__ListRequest message = PB__LIST_REQUEST__INIT;
	const struct rpc_answer *a;

	message.kind = PB__KIND__KIND_TASK;
	message.service_id = service_id;
	message.first_task_id = first_task_id;
	a = get_answer(r, METHOD_List, &message, READ_TIMEOUT_MS);
	return a != NULL ? a->objects : (struct object_list){0};
}

const void *await_object(struct request *r, Pb__Kind kind, const char *ref)
{
	Pb__ListRequest message = PB__LIST_REQUEST__INIT;
	const struct rpc_answer *a;

	message.kind = kind;
	message.ref = (char *)ref;
	a = get_answer(r, METHOD_List, &message, READ_TIMEOUT_MS);
	if (a != NULL && (*ref == 0 || a->objects.n_items != 1))
		sw_fail(&r->err, SW_ENOTFOUND, "not found: %s", ref);
	return a != NULL && request_can_continue(r) ? a->objects.items[0] : NULL;
}

const Pb__ClusterReply *await_cluster(struct request *r)
{
	Pb__Empty message = PB__EMPTY__INIT;

	return await_rpc(r, METHOD_ClusterGet, &message);
}

const Pb__InfoReply *await_host_info(struct request *r, bool with_description)
{
	Pb__InfoRequest message = PB__INFO_REQUEST__INIT;

	message.detailed = with_description;
	return await_rpc(r, METHOD_Info, &message);
}

bool await_is_manager(struct request *r)
{
	const Pb__InfoReply *host = await_host_info(r, /* with_description */ false);

	return host != NULL && host->in_cluster && host->role == PB__NODE_ROLE__MANAGER;
}

/* ---- loops over items ---- */

/* Runs the innermost loop until a step has to wait. Returns true if the loop has ended instead. */
static bool run_item_loop(struct request *r)
{
	struct item_loop *loop = r->item_loop;
	struct rpc_answer *outcome = container_of(loop, struct rpc_answer, loop);
	const struct docker_json_context outer_context = r->json_context;

	while (loop->position != NULL && r->err.code == 0) {
		const char *key = json_object_iter_key(loop->position);
		sw_autojson json_t *result = NULL;

		r->next_answer_index = loop->first_answer_index;
		r->json_context = (struct docker_json_context){0};
		result = loop->step(r, key, json_object_iter_value(loop->position));
		r->json_context = outer_context;
		if (r->is_waiting)
			return false;
		SW_ASSERT(r->item_loop == loop && !r->finished);
		if (result != NULL)
			json_object_set(loop->results, key, result);
		while (r->n_answers > loop->first_answer_index) {
			struct rpc_answer *last = r->answers[r->n_answers - 1];

			/* The result takes the place of the answers, also in the limit on memory. */
			outcome->counted_bytes += last->counted_bytes;
			last->counted_bytes = 0;
			request_discard_last_answer(r);
		}
		loop->position = json_object_iter_next(loop->items, loop->position);
		loop->step_start_ms = uv_now(r->dockerd->loop);
	}
	outcome->status = r->err;
	r->err.code = 0; /* until await_each returns the outcome */
	r->item_loop = loop->outer;
	return true;
}

bool request_resume_item_loops(struct request *r)
{
	while (r->item_loop != NULL) {
		r->is_waiting = false;
		r->err.code = 0;
		if (!run_item_loop(r))
			return false;
	}
	return true;
}

json_t *await_each(struct request *r, json_t *items, request_step *step)
{
	const struct rpc_answer *a;

	if (request_can_continue(r) && r->next_answer_index == r->n_answers) {
		size_t index = r->n_answers;
		struct item_loop *loop = &add_answer(r, METHOD_COUNT)->loop;

		*loop = (struct item_loop){.outer = r->item_loop,
					   .first_answer_index = index + 1,
					   .step = step,
					   .items = json_incref(items),
					   .results = json_object(),
					   .position = json_object_iter(items),
					   .step_start_ms = uv_now(r->dockerd->loop)};
		r->item_loop = loop;
		if (run_item_loop(r))
			r->next_answer_index = index;
	}
	a = get_answer(r, METHOD_COUNT, NULL, 0);
	SW_ASSERT(a == NULL || a->loop.step == step);
	return a != NULL ? a->loop.results : NULL;
}
