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
	bool last, paused;
	bool reject_last;         /* the queue is full when the last request is sent */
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
	if (need->last && stream.reject_last)
		return false;
	for (size_t i = 0; i < need->n_index; i++)
		stream.need[stream.n++] = need->index[i];
	stream.last = need->last;
	return true;
}

void rpc_stream_pause(struct rpc_stream *s, bool paused)
{
	(void)s;
	stream.paused = paused;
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

	if (w->receive != NULL)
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

/* Sends the entry for a file with the digest of `data`, and returns the receiver's status. */
static int send_entry(struct world *w, uint32_t context, ProtobufCBinaryData data, uint64_t size,
		      bool last)
{
	Pb__BuildEntry file = PB__BUILD_ENTRY__INIT, *entries[] = {&file};
	Pb__BuildEntries m = PB__BUILD_ENTRIES__INIT;
	uint8_t digest[32];

	sw_sha256_of(data.data, data.len, digest);
	file.path = (char *)"file";
	file.mode = S_IFREG | 0644;
	file.size = size;
	file.digest = (ProtobufCBinaryData){sizeof digest, digest};
	m.context = context;
	m.entries = entries;
	m.n_entries = 1;
	m.last = last;
	return receive_entries(w->receive, &m, &w->err);
}

static void send_piece(struct world *w, uint32_t context, ProtobufCBinaryData data, bool end)
{
	Pb__BuildFile f = PB__BUILD_FILE__INIT;

	f.context = context;
	f.data = data;
	f.end = end;
	assert_int_equal(receive_file(w->receive, &f, &w->err), 0);
}

static const ProtobufCBinaryData first = {5, (uint8_t *)"first"}, second = {6, (uint8_t *)"second"};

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
	assert_false(stream.paused);
	run_jobs(w);
	receive_writable(w->receive);
	assert_int_equal(receive_file(w->receive, &(Pb__BuildFile)PB__BUILD_FILE__INIT, NULL),
			 SW_EINVAL);
	assert_int_equal(w->ready_calls, 1);
	assert_int_equal(w->err.code, 0);
	receive_take_contexts(w->receive, &context);
	assert_int_equal(bld_context_read_file(context, "three", 100, &text, &n, &w->err), 0);
	assert_int_equal(n, 5);
	bld_context_free(context);
}

static void the_stream_is_paused_while_four_megabytes_wait_to_be_written(void **state)
{
	static uint8_t zeros[5 << 20];
	const ProtobufCBinaryData piece = {1 << 20, zeros};
	struct world *w = *state;

	assert_int_equal(
		send_entry(w, 0, (ProtobufCBinaryData){sizeof zeros, zeros}, sizeof zeros, true),
		0);
	run_jobs(w);
	/* The first piece does not wait, because it is written at once. */
	for (int i = 1; i <= 5; i++) {
		assert_false(stream.paused);
		send_piece(w, 0, piece, i == 5);
	}
	assert_true(stream.paused);
	run_jobs(w);
	assert_false(stream.paused);
	assert_int_equal(w->ready_calls, 1);
	assert_int_equal(w->err.code, 0);
}

static void each_context_gets_its_own_files(void **state)
{
	struct world *w = *state;

	receive_free(w->receive);
	w->receive = receive_new(&w->loop, w->store, NULL, 2, receive_on_ready, w);
	assert_int_equal(send_entry(w, 2, first, first.len, false), SW_EINVAL);
	assert_int_equal(send_entry(w, 0, first, first.len, false), 0);
	assert_int_equal(send_entry(w, 1, second, second.len, true), 0);
	run_jobs(w);
	send_piece(w, 1, second, true);
	run_jobs(w);
	send_piece(w, 0, first, false);
	run_jobs(w);
	assert_int_equal(w->ready_calls, 0);
	send_piece(w, 0, (ProtobufCBinaryData){0}, true);
	run_jobs(w);
	assert_int_equal(w->ready_calls, 1);
	assert_int_equal(w->err.code, 0);
}

static void file_requests_wait_until_the_stream_is_writable(void **state)
{
	struct world *w = *state;

	stream.sends_to_reject = 1;
	send_list(w);
	assert_false(stream.last);
	stream.reject_last = true;
	receive_writable(w->receive);
	assert_false(stream.last);
	stream.reject_last = false;
	receive_writable(w->receive);
	assert_true(stream.last);
	assert_int_equal(stream.n, FILES);
}

static void a_path_that_is_listed_twice_is_refused(void **state)
{
	struct world *w = *state;

	assert_int_equal(send_entry(w, 0, first, first.len, false), 0);
	assert_int_equal(send_entry(w, 0, second, second.len, true), 0);
	run_jobs(w);
	assert_int_equal(w->err.code, SW_EINVAL);
	assert_false(stream.last);
}

static void a_receiver_that_is_freed_during_a_job_reports_nothing(void **state)
{
	struct world *w = *state;

	assert_int_equal(send_entry(w, 0, first, first.len, true), 0);
	receive_free(take_ptr(&w->receive));
	run_jobs(w);
	assert_false(stream.last);
	assert_int_equal(w->ready_calls, 0);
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
		cmocka_unit_test_setup_teardown(
			the_stream_is_paused_while_four_megabytes_wait_to_be_written, setup,
			teardown),
		cmocka_unit_test_setup_teardown(each_context_gets_its_own_files, setup, teardown),
		cmocka_unit_test_setup_teardown(file_requests_wait_until_the_stream_is_writable,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_path_that_is_listed_twice_is_refused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_receiver_that_is_freed_during_a_job_reports_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(a_sender_that_stops_early_gets_an_error, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
