// links: audit
// with: lib/mock_loop.c lib/msg_text.c
/* Tests the audit trail in virtual time. Its disk hangs, except while a test calls run_jobs. */
#include "base/clock.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/audit/calls.h"
#include "proto/adopt.pb-c.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/project.pb-c.h"
#include "proto/saved_cluster.pb-c.h"
#include "tests/lib/mock.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct rpc_method methods[] = {
#define X(name, snake_name, routing, callers) {RPC_Control_##name, callers},
	CONTROL_METHODS(X)
#undef X
};

static char dir[64];
static struct sw_refcount refcount;
static struct audit_env env;
static struct {
	struct sw_buf text; /* a line for each row */
	int n_rows, n_calls, n_answers;
	uint64_t next;
	bool has_error;
} seen;

void mock_print(const char *format, ...)
{
}

/* Keeps the real RPC layer, and so the real loop, out of the program. */
const struct rpc_peer *rpc_stream_peer(const struct rpc_stream *s)
{
	abort();
}

static void run_jobs(void)
{
	while (mock_loop_run_job())
		mock_loop_run_due_callbacks();
}

static void advance(int ms)
{
	sw_autofree char *text = sw_asprintf("%d", ms);

	mock_loop_advance_time(text);
}

static void close_trail(void)
{
	trail_close(env.trail);
	mock_loop_run_due_callbacks();
	run_jobs();
	assert_int_equal(refcount.n_open_handles, 0);
	trail_free(env.trail);
}

static void start(void)
{
	env.trail = trail_new(NULL, &refcount, dir);
}

static int setup(void **state)
{
	strcpy(dir, "/tmp/test_audit.XXXXXX");
	assert_non_null(mkdtemp(dir));
	sw_log_init("test", SW_LOG_ERROR);
	mock_loop_reset();
	env.store = *state = store_new();
	start();
	return 0;
}

static int teardown(void **state)
{
	close_trail();
	store_free(*state);
	return sw_remove_tree(dir, NULL);
}

static void on_page(void *arg, Pb__AuditReply *reply)
{
	sw_autofree char *text = sw_strndup((char *)reply->lines.data, reply->lines.len);

	for (char *rest = NULL, *p = strtok_r(text, "\n", &rest); p != NULL;
	     p = strtok_r(NULL, "\n", &rest)) {
		sw_autojson json_t *row = json_loads(p, 0, NULL);
		const char *name, *method, *result, *object;
		int count;

		assert_int_equal(json_unpack(row, "{ss ss ss ss si}", "Operator", &name, "Method",
					     &method, "Result", &result, "Object", &object, "Count",
					     &count),
				 0);
		sw_buf_addf(&seen.text, "%s %s %s %d %s\n", name, method, result, count, object);
		seen.n_rows++;
		seen.n_calls += count;
	}
	seen.next = reply->next;
	seen.has_error = *reply->error != 0;
	seen.n_answers++;
}

static void forget_seen(void)
{
	sw_buf_fini(&seen.text);
	memset(&seen, 0, sizeof seen);
	seen.text.max = 4 << 20;
}

static const char *read_all(const char *name, int64_t since_ms, int64_t until_ms)
{
	Pb__AuditRequest r = PB__AUDIT_REQUEST__INIT;

	r.operator_name = (char *)name;
	r.since_ms = since_ms;
	r.until_ms = until_ms;
	forget_seen();
	do {
		r.position = seen.next;
		trail_read(env.trail, &r, on_page, NULL);
		run_jobs();
	} while (seen.next != 0);
	return sw_buf_str(&seen.text);
}

static void add(const char *name, const char *object, const char *result)
{
	trail_add(env.trail, &(struct trail_entry){name, "::1", "M", object, result});
}

static void call(const char *name, const char *text, int code)
{
	const struct rpc_peer ann = {RPC_ROLE_OPERATOR, .name = "ann", .address = "[::1]:5"};
	const struct rpc_method *m = methods;

	while (!sw_streq(m->path + strlen(CONTROL_PATH), name))
		m++;
	sw_automsg ProtobufCMessage *request = msg_text_read(m->request_type, text);
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(request, &packed);
	void *c = audit_observer.on_begin(&env, &ann, m);

	audit_observer.on_request(c, packed, n);
	audit_observer.on_accepted(c);
	audit_observer.on_accepted(c);
	audit_observer.on_end(c, code);
}

static void a_line_names_the_object_and_has_no_contents(void **state)
{
	static const struct {
		const char *method, *request, *lines;
		int code;
	} cases[] = {
		{"SecretCreate", "spec { name: \"db\" data: \"pw\" }",
		 "ann SecretCreate ok 1 db\n"},
		{"RegistrySet", "spec { name: \"r\" auth: \"pw\" }", "ann RegistrySet ok 1 r\n"},
		{"BackupTargetSet", "spec { name: \"t\" repository: \"pw\" password: \"pw\" }",
		 "ann BackupTargetSet failed 1 t\n", SW_EINVAL},
		{"ServiceRun", "ref: \"web\" command: \"pw\" env: \"pw\"",
		 "ann ServiceRun unknown 1 web\n", SW_EUNKNOWN},
		{"Exec", "start { location { task_id: 1task00000000 } command: \"pw\" }",
		 "ann Exec started 1 1task00000000\n"},
		{"Exec", "data: \"pw\"", "ann Exec started 1 \nann Exec refused 1 \n", SW_EDENIED},
		{"Copy", "start { path: \"pw\" upload: true }", "ann Copy started 1 (upload)\n"},
		{"JoinTokenGet", "role: MANAGER", "ann JoinTokenGet ok 1 (MANAGER)\n"},
		{"StackApply", "spec { name: \"shop\" }", "ann StackApply ok 1 shop\n"},
		{"StackApply", "spec { name: \"shop\" } dry_run: true", ""},
		{"Volumes", "", ""},
		{"Volumes", "remove: \"a\" remove: \"b\" remove: \"c\" remove: \"d\"",
		 "ann Volumes ok 1 remove=a remove=b remove=c (more)\n"},
		{"TaskImage", "image: \"i\"", ""},
		{"TaskImage", "image: \"i\"", "ann TaskImage refused 1 \n", SW_EDENIED},
		{"List", "ref: \"web\"", ""},
		{"List", "ref: \"web\"", "ann List refused 1 web\n", SW_EDENIED},
		{"StackRemove", "ref: \"a\\n{} (dry_run)\033\377\"",
		 "ann StackRemove ok 1 <invalid>\n"},
		{"VolumeRemove", "ref: \"/a\\n{} (dry_run)\033\377\"",
		 "ann VolumeRemove ok 1 /a?{}??dry_run???\n"},
		{"RegistrySet", "spec { name: \"u:pw@r.example\" }",
		 "ann RegistrySet failed 1 <invalid>\n", SW_EINVAL},
		{"RegistryRemove", "ref: \"https://r.example/pw\"",
		 "ann RegistryRemove failed 1 <invalid>\n", SW_ENOTFOUND},
		{"SecretCreate", "spec { name: \"KEY=pw\" }",
		 "ann SecretCreate failed 1 <invalid>\n", SW_EINVAL},
		{"NodePull", "reference: \"r.example:5000/a@sha256:12\"",
		 "ann NodePull started 1 r.example:5000/a@sha256:12\n"},
	};

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		advance(1);
		call(cases[i].method, cases[i].request, cases[i].code);
		assert_string_equal(read_all("", sw_wall_ms(), 0), cases[i].lines);
	}
}

static void every_write_and_every_call_into_a_task_is_recorded(void **state)
{
#define X(name, ...) #name,
	static const char *const names[] = {CONTROL_WRITES(X) CONTROL_RELAYS(X) "Backup",
					    "NodeBuild"};
#undef X

	for (size_t i = 0; i < SW_COUNT(names); i++)
		call(names[i], "", 0);
	read_all("ann", 0, 0);
	assert_int_equal(seen.n_rows, SW_COUNT(names) - 1 /* TaskImage */);
}

static void polling_the_join_tokens_blurs_no_other_line(void **state)
{
	for (int i = 0; i < TRAIL_CALLS_BURST + 1; i++)
		call("JoinTokenGet", "role: MANAGER", 0);
	advance(1);
	call("SecretRemove", "ref: \"a\"", 0);
	call("SecretRemove", "ref: \"b\"", 0);
	call("JoinTokenGet", "role: MANAGER rotate: true", 0);
	assert_string_equal(read_all("ann", sw_wall_ms(), 0),
			    "ann SecretRemove ok 1 a\nann SecretRemove ok 1 b\n"
			    "ann JoinTokenGet ok 1 (rotate) (MANAGER)\n");
	read_all("ann", 0, 0);
	assert_int_equal(seen.n_calls, TRAIL_CALLS_BURST + 4);
}

static void lines_are_selected_and_outlive_a_restart(void **state)
{
	add("ann", "a", "ok");
	advance(10);
	add("bob", "b", "ok");
	close_trail();
	start();
	assert_string_equal(read_all("", 0, 0), "ann M ok 1 a\nbob M ok 1 b\n");
	assert_string_equal(read_all("bob", 0, 0), "bob M ok 1 b\n");
	assert_string_equal(read_all("", 0, sw_wall_ms() - 1), "ann M ok 1 a\n");
}

static void a_flood_is_counted_and_costs_others_nothing(void **state)
{
	for (int i = 0; i < TRAIL_REFUSALS_BURST + 50; i++)
		add("ci", "x", TRAIL_REFUSED);
	for (int i = 0; i < TRAIL_CALLS_BURST + 70; i++)
		add("ci", i % 2 == 0 ? "x" : "y", "ok");
	add("ann", "a", "ok");
	add("ann", "b", "ok");
	for (int minute = 0; minute < 2; minute++) {
		assert_true(sw_ends_with(read_all("ci", 0, 0),
					 "ci M refused 50 x\nci M ok 70 (several)\n"));
		assert_int_equal(seen.n_rows, TRAIL_REFUSALS_BURST + TRAIL_CALLS_BURST + 2);
		advance(60000);
	}
	assert_string_equal(read_all("ann", 0, 0), "ann M ok 1 a\nann M ok 1 b\n");
	for (int i = 0; i < 100; i++)
		add("ci", "x", "ok");
	read_all("ci", sw_wall_ms(), 0);
	assert_int_equal(seen.n_rows, 2 * TRAIL_CALLS_PER_MINUTE + 1);
}

static void a_hung_disk_leaves_a_gap_that_counts_the_lost_calls(void **state)
{
	const Pb__AuditRequest all = PB__AUDIT_REQUEST__INIT;
	sw_autofree char *object = sw_asprintf("%0300d", 0);

	for (int i = 0; i < 4000; i++)
		add(i % 2 == 0 ? "ann" : "bob", object, "ok");
	forget_seen();
	trail_read(env.trail, &all, on_page, NULL);
	advance(TRAIL_READ_TIMEOUT_MS);
	assert_true(seen.has_error);
	assert_int_equal(seen.n_calls, 4000);
	run_jobs();
	assert_int_equal(seen.n_answers, 1);
	add("ann", "later", "ok");
	assert_true(sw_ends_with(read_all("", 0, 0), "did not answer\nann M ok 1 later\n"));
	assert_false(seen.has_error);
	assert_int_equal(seen.n_calls, 4001);
	assert_non_null(strstr(read_all("nobody", 0, 0), " gap "));
}

static void lines_wait_for_a_failing_disk_and_a_restart_admits_their_loss(void **state)
{
	sw_autofree char *file = sw_asprintf("%s/audit/1", dir);

	assert_int_equal(sw_mkdir_p(file, 0700, NULL), 0); /* so that it can't be written */
	add("ann", "lost", "ok");
	assert_string_equal(read_all("", 0, 0), "ann M ok 1 lost\n");
	assert_true(seen.has_error);
	close_trail();
	start();
	add("ann", "kept", "ok");
	run_jobs();
	assert_int_equal(rmdir(file), 0);
	advance(60000);
	run_jobs();
	assert_true(sw_path_exists(file));
	assert_string_equal(read_all("", 0, 0),
			    "  gap 0 the manager's last run may not have written all its lines\n"
			    "ann M ok 1 kept\n");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_line_names_the_object_and_has_no_contents),
		TEST(every_write_and_every_call_into_a_task_is_recorded),
		TEST(polling_the_join_tokens_blurs_no_other_line),
		TEST(lines_are_selected_and_outlive_a_restart),
		TEST(a_flood_is_counted_and_costs_others_nothing),
		TEST(a_hung_disk_leaves_a_gap_that_counts_the_lost_calls),
		TEST(lines_wait_for_a_failing_disk_and_a_restart_admits_their_loss),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
