// links: dashboard
/*
 * Tests the parts of the dashboard's server that do no I/O: checking access, parsing WebSocket
 * frames, and loading uploaded stack files.
 */
#include "base/str.h"
#include "cli/dashboard/access_control.h"
#include "cli/dashboard/page_files.h"
#include "cli/dashboard/specs.h"
#include "cli/dashboard/websocket.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void only_our_own_host_and_origin_are_allowed(void **state)
{
	static const char *const bad_hosts[] = {NULL,
						"",
						"127.0.0.1",
						"127.0.0.1:81",
						"127.0.0.1:81234",
						"127.0.0.10:8123",
						"localhost.evil:8123"};
	static const char *const bad_origins[] = {NULL, "null", "https://localhost:8123",
						  "http://localhost:8124",
						  "http://localhost:8123.evil"};

	(void)state;
	assert_true(is_host_allowed("127.0.0.1:8123", 8123) &&
		    is_host_allowed("localhost:8123", 8123) && is_host_allowed("localhost", 80));
	assert_false(is_host_allowed("localhost.evil", 80));
	assert_true(is_origin_allowed("http://localhost:8123", "localhost:8123"));
	for (size_t i = 0; i < SW_COUNT(bad_hosts); i++)
		assert_false(is_host_allowed(bad_hosts[i], 8123));
	for (size_t i = 0; i < SW_COUNT(bad_origins); i++)
		assert_false(is_origin_allowed(bad_origins[i], "localhost:8123"));
}

static void only_calls_on_the_allowlist_are_forwarded(void **state)
{
	sw_auto(sw_buf) struct sw_buf always_allowed = SW_BUF_INIT(1024),
				      allowed_with_write_access = SW_BUF_INIT(1024);
	Pb__StackApplyRequest dry_run_request = {.dry_run = true};
	Pb__ListRequest list_nodes = {.kind = PB__KIND__KIND_NODE},
			list_configs = {.kind = PB__KIND__KIND_CONFIG};

	(void)state;
	for (unsigned i = 0; i < pb__control__descriptor.n_methods; i++) {
		const ProtobufCMethodDescriptor *m = &pb__control__descriptor.methods[i];
		sw_automsg ProtobufCMessage *request = msg_new(m->input);

		if (access_policy_for_call(m->name, request) != ALLOW_NEVER)
			sw_buf_addf(access_policy_for_call(m->name, request) == ALLOW_ALWAYS
					    ? &always_allowed
					    : &allowed_with_write_access,
				    " %s", m->name);
	}
	assert_string_equal(always_allowed.data, " Explain HttpList HttpLogs History Overview "
						 "ServiceLogs DataList StackHistory Usage");
	assert_string_equal(
		allowed_with_write_access.data,
		" StackApply StackRollback ServiceUpdate NodeUpdate VolumeStatus StackBackup Exec");
	assert_int_equal(access_policy_for_call("StackApply", &dry_run_request.base), ALLOW_ALWAYS);
	assert_int_equal(access_policy_for_call("List", &list_nodes.base), ALLOW_ALWAYS);
	assert_int_equal(access_policy_for_call("List", &list_configs.base), ALLOW_NEVER);
}

static void log_received_text(void *log, const char *text, size_t n)
{
	sw_buf_addf(log, "<%.*s>", (int)n, text);
}

static void log_sent_bytes(void *log, const void *p, size_t n)
{
	char hex[64];

	sw_buf_add_str(log, sw_hex(p, n, hex));
}

static void the_page_can_access_only_five_kinds_of_object(void **state)
{
	unsigned n_allowed = 0;

	(void)state;
	for (int kind = -1; kind < 100; kind++)
		n_allowed += descriptor_if_kind_is_allowed((Pb__Kind)kind) != NULL;
	assert_int_equal(n_allowed, 5);
}

static void log_received_length(void *log, const char *text, size_t n)
{
	sw_buf_addf(log, "<%zu ending in %c>", n, text[n - 1]);
}

static void a_long_frame_arrives_whole_and_a_close_frame_is_sent_only_once(void **state)
{
	static const struct websocket_ops ops = {log_received_length, log_sent_bytes};
	enum { HEADER_SIZE = 8, PAYLOAD_SIZE = 0x4000 };
	/* A text frame whose masking key is all zeros. */
	uint8_t frame[HEADER_SIZE + PAYLOAD_SIZE] = {0x81, 0xfe, PAYLOAD_SIZE >> 8};
	sw_auto(sw_buf) struct sw_buf log = SW_BUF_INIT(256);
	struct websocket *w = websocket_new(&ops, &log, PAYLOAD_SIZE);

	(void)state;
	memset(frame + HEADER_SIZE, 'a', PAYLOAD_SIZE);
	frame[sizeof frame - 1] = 'z';
	assert_true(websocket_feed(w, frame, sizeof frame));
	websocket_close(w, 4001);
	websocket_close(w, 1008);
	websocket_send(w, "late");
	/* Only the first close frame is sent. It ends with the status code 4001 (0x0fa1). */
	assert_string_equal(log.data, "<16384 ending in z>88020fa1");
	assert_false(websocket_feed(w, frame, sizeof frame));
	assert_string_equal(log.data, "<16384 ending in z>88020fa1");
	websocket_free(w);
}

static void frames_are_parsed_even_if_they_arrive_one_byte_at_a_time(void **state)
{
	static const struct websocket_ops ops = {log_received_text, log_sent_bytes};
	/*
	 * Each case has the input in hex, and the expected log. The log shows received text in
	 * angle brackets, sent bytes in hex, and "." if the WebSocket was closed.
	 */
	static const char *const cases[][2] = {
		{"818537fa213d7f9f4d5158", "<Hello>"},
		{"0181000000006180810000000062", "<ab>"},        /* two fragments */
		{"89810000000061", "8a0161"},                    /* a ping */
		{"810161", "880203ea."},                         /* no mask */
		{"82810000000061", "880203eb."},                 /* not text */
		{"818100000000ff", "880203ef."},                 /* not UTF-8 */
		{"81ff7fffffffffffffff0000000061", "880203f1."}, /* too long */
	};
	sw_autofree char *accept_value =
		websocket_compute_accept_header("dGhlIHNhbXBsZSBub25jZQ==");

	(void)state;
	assert_string_equal(accept_value, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_auto(sw_buf) struct sw_buf log = SW_BUF_INIT(256);
		struct websocket *w = websocket_new(&ops, &log, 16);
		bool is_open = true;
		uint8_t byte;

		for (const char *hex = cases[i][0]; is_open && *hex != 0 && sw_unhex(hex, 1, &byte);
		     hex += 2)
			is_open = websocket_feed(w, &byte, 1);
		sw_buf_add_str(&log, is_open ? "" : ".");
		assert_string_equal(log.data, cases[i][1]);
		websocket_free(w);
	}
}

static int stub_prepare_deploy(void *arg, struct dashboard_deploy *deploy, struct sw_error *err)
{
	sw_auto(compose_result) struct compose_result loaded = {0};
	int rc = compose_load(&deploy->files, &loaded);

	(void)arg;
	deploy->messages = sw_strdup(loaded.diagnostics);
	if (rc != 0)
		return 0;
	deploy->request = msg_new(&pb__stack_apply_request__descriptor);
	deploy->request->spec = msg_clone(&loaded.spec->base);
	deploy->request->prune = deploy->prunes;
	return dashboard_check_upload(&loaded, err);
}

static void a_stack_file_can_use_only_the_files_and_variables_uploaded_with_it(void **state)
{
	static const struct dashboard_config config = {.prepare_deploy = stub_prepare_deploy};
	/*
	 * Each case has two parts: a line to add to the service, and text that must appear in the
	 * reply or the error.
	 */
	static const char *const cases[][2] = {
		{"env_file: ../given.env", "\"env\":[\"A=1\"]"},
		{"env_file: /etc/os-release", "\"missing\":{\"/etc/os-release\":true}"},
		{"env_file: ../../a/b.env", "\"missing\":{\"../../a/b.env\":true}"},
		{"extends: { file: /etc/passwd, service: root }", "/etc/passwd was not uploaded"},
		{"environment: [\"A=${PATH:-none}${GIVEN}\"]", "\"env\":[\"A=none7\"]"},
		{"environment: [PATH]", "\"variables\":{\"PATH\":true}"},
		{"user: a\n  b: { image: x, volumes: [\"/a:/a\", \"./b:/b\"] }",
		 "s_b mounts a relative"},
		{"build: .", "run \"swarmctl up\""},
		{"volumes: [\"../data:/data\"]", "mounts a relative path"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *yaml = sw_asprintf("services:\n  a:\n    image: x\n    %s\n",
						     cases[i][0]),
				 *base64 = sw_base64(yaml, strlen(yaml));
		sw_autojson json_t *request = json_pack(
			"{ss s[s] s{ssss} s{ss}}", "name", "s", "stack_files", "s.yml", "files",
			"s.yml", base64, "../given.env", "QT0x", "variables", "GIVEN", "7");
		struct sw_error err = {0};
		sw_autojson json_t *reply = dashboard_load_stack(&config, request, &err);
		sw_autofree char *text =
			reply != NULL ? json_dumps(reply, JSON_COMPACT) : sw_strdup(err.msg);

		if (strstr(text, cases[i][1]) == NULL)
			fail_msg("%s: %s", cases[i][0], text);
	}
}

/* Loads `text` as the uploaded file s.yml. The request lists that file `n_repeats` times. */
static json_t *load_stack_file(const char *text, unsigned n_repeats)
{
	static const struct dashboard_config config = {.prepare_deploy = stub_prepare_deploy};
	sw_autofree char *base64 = sw_base64(text, strlen(text));
	sw_autojson json_t *request =
		json_pack("{ss s[] s{ss}}", "name", "s", "stack_files", "files", "s.yml", base64);
	struct sw_error err;

	while (n_repeats-- > 0)
		json_array_append_new(json_object_get(request, "stack_files"),
				      json_string("s.yml"));
	return dashboard_load_stack(&config, request, &err);
}

static void the_upload_size_and_the_number_of_reported_variables_are_limited(void **state)
{
	sw_auto(sw_buf) struct sw_buf many_variables = SW_BUF_INIT(1 << 16);
	sw_autofree char *too_large = sw_asprintf("%*s", (4 << 20) + 1, "");

	(void)state;
	sw_buf_add_str(&many_variables, "services: {a: {image: x}}\nx-unused: ");
	for (int i = 0; i < 201; i++)
		sw_buf_addf(&many_variables, "${V%d:-a}", i);
	sw_autojson json_t *loaded = load_stack_file(many_variables.data, 16),
			   *refused = load_stack_file(too_large, 1);

	assert_non_null(json_object_get(loaded, "spec"));
	assert_int_equal(json_object_size(json_object_get(loaded, "variables")), 200);
	assert_string_equal(json_string_value(json_object_get(refused, "diagnostics")),
			    "s.yml: s.yml is larger than 4194304 bytes\n");
}

static void the_page_never_parses_text_as_markup(void **state)
{
	static const char *const unsafe_apis[] = {"innerHTML",          "outerHTML",
						  "insertAdjacentHTML", "document.write",
						  "DOMParser",          "eval("};

	(void)state;
	assert_non_null(page_files[0].name);
	for (const struct embedded_file *f = page_files; f->name != NULL; f++)
		for (size_t i = 0; i < SW_COUNT(unsafe_apis); i++)
			if (memmem(f->data, (size_t)(f->end - f->data), unsafe_apis[i],
				   strlen(unsafe_apis[i])) != NULL)
				fail_msg("%s uses %s", f->name, unsafe_apis[i]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_our_own_host_and_origin_are_allowed),
		cmocka_unit_test(only_calls_on_the_allowlist_are_forwarded),
		cmocka_unit_test(the_page_can_access_only_five_kinds_of_object),
		cmocka_unit_test(a_long_frame_arrives_whole_and_a_close_frame_is_sent_only_once),
		cmocka_unit_test(frames_are_parsed_even_if_they_arrive_one_byte_at_a_time),
		cmocka_unit_test(
			a_stack_file_can_use_only_the_files_and_variables_uploaded_with_it),
		cmocka_unit_test(the_upload_size_and_the_number_of_reported_variables_are_limited),
		cmocka_unit_test(the_page_never_parses_text_as_markup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
