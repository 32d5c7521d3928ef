// links: proto base
// seeds: strings tests/unit/test_template.c
// words: base/template*.c
// mutations: 2000
// sanitizer: intercept_strstr=0
/*
 * Fuzzes templates. The input is used both as a --format template and as the content of a templated
 * Docker config. Expansion must terminate and stay within its limits.
 *
 * The sanitizer's strstr() measures the whole text each time, so a long split would take minutes.
 */
#include "base/mem.h"
#include "base/str.h"
#include "base/template.h"
#include "proto/expand.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static const ProtobufCBinaryData *stub_get_content(void *arg, const Pb__FileRef *ref,
						   bool is_secret)
{
	(void)arg;
	(void)ref;
	(void)is_secret;
	return NULL;
}

static void try_as_config_content(const uint8_t *p, size_t n)
{
	static const Pb__ContainerSpec container = {
		.base = PROTOBUF_C_MESSAGE_INIT(&pb__container_spec__descriptor),
	};
	const struct placeholder_values values = {
		.service_name = "web", .node_hostname = "n1", .os = "linux", .arch = "x86_64"};
	const struct template_sources sources = {&container, stub_get_content, NULL};
	const ProtobufCBinaryData in = {n, (uint8_t *)p};
	json_t *data = template_data_new(&values);
	struct sw_error err;
	char *expanded;
	size_t expanded_len;

	(void)!check_content_templates(&in, &err);
	if (expand_content(&in, &sources, data, &expanded, &expanded_len, &err) == 0)
		free(expanded);
	json_decref(data);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	sw_autofree char *text = sw_strndup((const char *)p, n);
	json_t *row = json_pack("{sss{sss[sis]}sb}", "Name", "web", "Labels", "a", "b", "List", "x",
				3, "z", "Self", 1);
	struct sw_buf out = SW_BUF_INIT(1 << 16);
	struct sw_error err;

	(void)!template_render(text, row, &out, &err);
	sw_buf_fini(&out);
	json_decref(row);
	try_as_config_content(p, n);
	return 0;
}
