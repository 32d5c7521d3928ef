// links: agent_image
/*
 * Tests how the agent receives build contexts, using a simulated stream. A context is a set of
 * files that an image is built from. A build may have several contexts. The sender first sends one
 * entry (path, size and digest) per file, and the receiver then requests the files that it lacks.
 * The receiver does its disk work in background jobs.
 */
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

/* Each file contains its own name. */
static const char *const file_names[] = {"one", "two", "three"};

enum { N_FILES = SW_COUNT(file_names) };

static struct {
	uint32_t requested[N_FILES]; /* the indexes of the files that the receiver has asked for */
	size_t n_requested;
	bool requests_complete; /* the receiver has sent its last request */
	bool paused;
	bool should_reject_last_request; /* simulates a full send queue for the last request */
	unsigned n_sends_to_reject;      /* simulates a full send queue for this many sends */
} stream;

struct fixture {
	uv_loop_t loop;
	char dir[40];
	struct img_store *store;
	struct receiver *receiver;
	unsigned n_done_calls;
	struct sw_error err;
};

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	const Pb__MissingFiles *missing = ((const Pb__BuildEvent *)m)->missing_files;

	(void)s;
	if (stream.n_sends_to_reject > 0) {
		stream.n_sends_to_reject--;
		return false;
	}
	if (missing->last && stream.should_reject_last_request)
		return false;
	for (size_t i = 0; i < missing->n_indexes; i++)
		stream.requested[stream.n_requested++] = missing->indexes[i];
	stream.requests_complete = missing->last;
	return true;
}

void rpc_stream_set_paused(struct rpc_stream *s, bool paused)
{
	(void)s;
	stream.paused = paused;
}

static void receiver_on_done(void *arg, const struct sw_error *err)
{
	struct fixture *f = arg;

	f->n_done_calls++;
	f->err = err != NULL ? *err : (struct sw_error){0};
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);

	*state = f;
	memset(&stream, 0, sizeof stream);
	strcpy(f->dir, "/tmp/test_receive.XXXXXX");
	if (mkdtemp(f->dir) == NULL || uv_loop_init(&f->loop) != 0 ||
	    img_store_open(f->dir, &f->store, &f->err) != 0)
		return -1;
	f->receiver = receiver_new(&f->loop, f->store, "", NULL, 1, receiver_on_done, f);
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	if (f->receiver != NULL)
		receiver_free(f->receiver);
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	img_store_close(f->store);
	assert_int_equal(sw_remove_tree(f->dir, &f->err), 0);
	free(f);
	return 0;
}

/* Runs the loop until all jobs have ended. */
static void run_jobs(struct fixture *f)
{
	uv_run(&f->loop, UV_RUN_DEFAULT);
}

static void send_all_entries(struct fixture *f)
{
	uint8_t digests[N_FILES][32];
	Pb__BuildEntry entries[N_FILES], *entry_pointers[N_FILES];
	Pb__BuildEntries m = PB__BUILD_ENTRIES__INIT;

	for (size_t i = 0; i < N_FILES; i++) {
		pb__build_entry__init(entry_pointers[i] = &entries[i]);
		sw_sha256_of(file_names[i], strlen(file_names[i]), digests[i]);
		entries[i].path = (char *)file_names[i];
		entries[i].mode = S_IFREG | 0644;
		entries[i].size = strlen(file_names[i]);
		entries[i].digest = (ProtobufCBinaryData){32, digests[i]};
	}
	m.entries = entry_pointers;
	m.n_entries = N_FILES;
	m.last = true;
	assert_int_equal(receiver_add_entries(f->receiver, &m, &f->err), 0);
	run_jobs(f);
}

static void send_file(struct fixture *f, uint32_t i)
{
	Pb__BuildFile file = PB__BUILD_FILE__INIT;

	file.index = i;
	file.data = (ProtobufCBinaryData){strlen(file_names[i]), (uint8_t *)file_names[i]};
	file.last_chunk = true;
	assert_int_equal(receiver_add_file_chunk(f->receiver, &file, &f->err), 0);
}

/* Sends the entry for a file that contains `data`, and returns the receiver's error code. */
static int send_entry(struct fixture *f, uint32_t context_index, ProtobufCBinaryData data,
		      uint64_t size, bool last)
{
	Pb__BuildEntry entry = PB__BUILD_ENTRY__INIT, *entries[] = {&entry};
	Pb__BuildEntries m = PB__BUILD_ENTRIES__INIT;
	uint8_t digest[32];

	sw_sha256_of(data.data, data.len, digest);
	entry.path = (char *)"file";
	entry.mode = S_IFREG | 0644;
	entry.size = size;
	entry.digest = (ProtobufCBinaryData){sizeof digest, digest};
	m.context = context_index;
	m.entries = entries;
	m.n_entries = 1;
	m.last = last;
	return receiver_add_entries(f->receiver, &m, &f->err);
}

static void send_chunk(struct fixture *f, uint32_t context_index, ProtobufCBinaryData data,
		       bool last)
{
	Pb__BuildFile file = PB__BUILD_FILE__INIT;

	file.context = context_index;
	file.data = data;
	file.last_chunk = last;
	assert_int_equal(receiver_add_file_chunk(f->receiver, &file, &f->err), 0);
}

static const ProtobufCBinaryData first_data = {5, (uint8_t *)"first"},
				 second_data = {6, (uint8_t *)"second"};

static void files_that_arrive_during_a_write_are_not_lost(void **state)
{
	struct fixture *f = *state;
	struct bld_context *context;
	sw_autofree char *text = NULL;
	size_t n;

	send_all_entries(f);
	assert_true(stream.requests_complete);
	assert_int_equal(stream.n_requested, N_FILES);
	for (uint32_t i = 0; i < N_FILES; i++)
		send_file(f, i);
	assert_false(stream.paused);
	run_jobs(f);
	/* Once all files have arrived, further chunks are refused. */
	receiver_on_writable(f->receiver);
	assert_int_equal(
		receiver_add_file_chunk(f->receiver, &(Pb__BuildFile)PB__BUILD_FILE__INIT, NULL),
		SW_EINVAL);
	assert_int_equal(f->n_done_calls, 1);
	assert_int_equal(f->err.code, 0);
	receiver_take_contexts(f->receiver, &context);
	assert_int_equal(bld_context_read_file(context, "three", 100, &text, &n, &f->err), 0);
	assert_int_equal(n, 5);
	bld_context_free(context);
}

static void the_stream_is_paused_while_4_mib_are_waiting_to_be_written(void **state)
{
	static uint8_t zeros[5 << 20];
	const ProtobufCBinaryData chunk = {1 << 20, zeros};
	struct fixture *f = *state;

	assert_int_equal(
		send_entry(f, 0, (ProtobufCBinaryData){sizeof zeros, zeros}, sizeof zeros, true),
		0);
	run_jobs(f);
	/* The first 1 MiB chunk is written at once, so the limit is reached with the fifth. */
	for (int i = 1; i <= 5; i++) {
		assert_false(stream.paused);
		send_chunk(f, 0, chunk, i == 5);
	}
	assert_true(stream.paused);
	run_jobs(f);
	assert_false(stream.paused);
	assert_int_equal(f->n_done_calls, 1);
	assert_int_equal(f->err.code, 0);
}

static void each_context_gets_its_own_files(void **state)
{
	struct fixture *f = *state;

	receiver_free(f->receiver);
	f->receiver = receiver_new(&f->loop, f->store, "", NULL, 2, receiver_on_done, f);
	assert_int_equal(send_entry(f, 2, first_data, first_data.len, false), SW_EINVAL);
	assert_int_equal(send_entry(f, 0, first_data, first_data.len, false), 0);
	assert_int_equal(send_entry(f, 1, second_data, second_data.len, true), 0);
	run_jobs(f);
	send_chunk(f, 1, second_data, true);
	run_jobs(f);
	send_chunk(f, 0, first_data, false);
	run_jobs(f);
	assert_int_equal(f->n_done_calls, 0);
	send_chunk(f, 0, (ProtobufCBinaryData){0}, true);
	run_jobs(f);
	assert_int_equal(f->n_done_calls, 1);
	assert_int_equal(f->err.code, 0);
}

static void file_requests_wait_until_the_stream_is_writable(void **state)
{
	struct fixture *f = *state;

	stream.n_sends_to_reject = 1;
	send_all_entries(f);
	assert_false(stream.requests_complete);
	stream.should_reject_last_request = true;
	receiver_on_writable(f->receiver);
	assert_false(stream.requests_complete);
	stream.should_reject_last_request = false;
	receiver_on_writable(f->receiver);
	assert_true(stream.requests_complete);
	assert_int_equal(stream.n_requested, N_FILES);
}

static void a_path_that_is_listed_twice_is_refused(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(send_entry(f, 0, first_data, first_data.len, false), 0);
	assert_int_equal(send_entry(f, 0, second_data, second_data.len, true), 0);
	run_jobs(f);
	assert_int_equal(f->err.code, SW_EINVAL);
	assert_false(stream.requests_complete);
}

static void a_receiver_that_is_freed_during_a_job_reports_nothing(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(send_entry(f, 0, first_data, first_data.len, true), 0);
	receiver_free(take_ptr(&f->receiver));
	run_jobs(f);
	assert_false(stream.requests_complete);
	assert_int_equal(f->n_done_calls, 0);
}

static void a_sender_that_stops_early_gets_an_error(void **state)
{
	struct fixture *f = *state;

	send_all_entries(f);
	send_file(f, 0);
	receiver_end_input(f->receiver);
	assert_int_equal(f->n_done_calls, 0); /* the file is still being written */
	run_jobs(f);
	assert_int_equal(f->n_done_calls, 1);
	assert_int_equal(f->err.code, SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(files_that_arrive_during_a_write_are_not_lost,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_stream_is_paused_while_4_mib_are_waiting_to_be_written, setup,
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
