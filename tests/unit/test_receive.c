// links: agent_image
/* Receiving a build's context. The stream is simulated. */
#include "agent/image/receive.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static const char *const texts[] = {"one", "two", "three"};

enum { FILES = SW_COUNT(texts) };

static struct {
	uint32_t need[FILES];
	size_t n;
	bool last;
	unsigned sends_to_reject; /* simulates a full send queue */
} stream;

struct world {
	uv_loop_t loop;
	char dir[40];
	struct img_store *store;
	struct receive *receive;
	unsigned ready_calls;
	struct sw_error err;
};

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	const Pb__BuildNeed *need = ((const Pb__BuildEvent *)m)->need;

	(void)s;
	if (stream.sends_to_reject > 0) {
		stream.sends_to_reject--;
		return false;
	}
	for (size_t i = 0; i < need->n_index; i++)
		stream.need[stream.n++] = need->index[i];
	stream.last = need->last;
	return true;
}

void rpc_stream_pause(struct rpc_stream *s, bool paused)
{
	(void)s, (void)paused;
}

static void receive_on_ready(void *arg, const struct sw_error *err)
{
	struct world *w = arg;

	w->ready_calls++;
	w->err = err != NULL ? *err : (struct sw_error){0};
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);

	*state = w;
	memset(&stream, 0, sizeof stream);
	strcpy(w->dir, "/tmp/test_receive.XXXXXX");
	if (mkdtemp(w->dir) == NULL || uv_loop_init(&w->loop) != 0 ||
	    img_store_open(w->dir, &w->store, &w->err) != 0)
		return -1;
	w->receive = receive_new(&w->loop, w->store, NULL, 1, receive_on_ready, w);
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;

	receive_free(w->receive);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	img_store_close(w->store);
	assert_int_equal(sw_remove_tree(w->dir, &w->err), 0);
	free(w);
	return 0;
}

/* Runs the loop until all jobs have ended. */
static void run_jobs(struct world *w)
{
	uv_run(&w->loop, UV_RUN_DEFAULT);
}

static void send_list(struct world *w)
{
	uint8_t digests[FILES][32];
	Pb__BuildEntry files[FILES], *entries[FILES];
	Pb__BuildEntries m = PB__BUILD_ENTRIES__INIT;

	for (size_t i = 0; i < FILES; i++) {
		pb__build_entry__init(entries[i] = &files[i]);
		sw_sha256_of(texts[i], strlen(texts[i]), digests[i]);
		files[i].path = (char *)texts[i];
		files[i].mode = S_IFREG | 0644;
		files[i].size = strlen(texts[i]);
		files[i].digest = (ProtobufCBinaryData){32, digests[i]};
	}
	m.entries = entries;
	m.n_entries = FILES;
	m.last = true;
	assert_int_equal(receive_entries(w->receive, &m, &w->err), 0);
	run_jobs(w);
}

static void send_file(struct world *w, uint32_t i)
{
	Pb__BuildFile f = PB__BUILD_FILE__INIT;

	f.index = i;
	f.data = (ProtobufCBinaryData){strlen(texts[i]), (uint8_t *)texts[i]};
	f.end = true;
	assert_int_equal(receive_file(w->receive, &f, &w->err), 0);
}

static void files_that_arrive_during_a_write_are_written(void **state)
{
	struct world *w = *state;
	struct bld_context *context;
	sw_autofree char *text = NULL;
	size_t n;

	send_list(w);
	assert_true(stream.last);
	assert_int_equal(stream.n, FILES);
	for (uint32_t i = 0; i < FILES; i++)
		send_file(w, i);
	run_jobs(w);
	assert_int_equal(w->ready_calls, 1);
	assert_int_equal(w->err.code, 0);
	receive_take_contexts(w->receive, &context);
	assert_int_equal(bld_context_text(context, "three", 100, &text, &n, &w->err), 0);
	assert_int_equal(n, 5);
	bld_context_free(context);
}

static void file_requests_wait_until_the_stream_is_writable(void **state)
{
	struct world *w = *state;

	stream.sends_to_reject = 1;
	send_list(w);
	assert_false(stream.last);
	receive_writable(w->receive);
	assert_true(stream.last);
	assert_int_equal(stream.n, FILES);
}

static void a_sender_that_stops_early_gets_an_error(void **state)
{
	struct world *w = *state;

	send_list(w);
	send_file(w, 0);
	receive_finish(w->receive);
	assert_int_equal(w->ready_calls, 0); /* the file is still being written */
	run_jobs(w);
	assert_int_equal(w->ready_calls, 1);
	assert_int_equal(w->err.code, SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(files_that_arrive_during_a_write_are_written, setup,
						teardown),
		cmocka_unit_test_setup_teardown(file_requests_wait_until_the_stream_is_writable,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_sender_that_stops_early_gets_an_error, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
