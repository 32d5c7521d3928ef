// links: http
// seeds: samples http
// words: tests/unit/test_http.c
// mutations: 8000
/*
 * Fuzzes the HTTP parser. The first input byte selects how the request begins (see `prefixes`), and
 * the second sets the size of each read.
 */
#include "base/assert.h"
#include "proto/http/parser.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

enum { HEAD_MAX_BYTES = 512 }; /* limit on the request line and headers together */

static const char *const prefixes[] = {
	"",
	"GET /",
	"GET /a?b=c HTTP/1.1\r\n",
	"POST / HTTP/1.1\r\nContent-Length: ",
	"POST / HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: tcp\r\n",
	"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n",
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_auto(sw_buf) struct sw_buf unsent = SW_BUF_INIT(1 << 20), in = SW_BUF_INIT(1 << 20),
				      body = SW_BUF_INIT(256);
	enum http_parse_result result = HTTP_PARSE_INCOMPLETE;
	struct http_parser *parser;

	if (n < 2)
		return 0;
	sw_buf_add_str(&unsent, prefixes[data[0] % SW_COUNT(prefixes)]);
	sw_buf_add(&unsent, data + 2, n - 2);
	sw_buf_add_str(&unsent, " HTTP/1.1\r\n\r\n");
	parser = http_parser_new(HEAD_MAX_BYTES);
	while (result == HTTP_PARSE_HEAD_COMPLETE ||
	       (result == HTTP_PARSE_INCOMPLETE && unsent.len > 0)) {
		const struct http_head *head = http_parser_head(parser);
		size_t read_size = unsent.len <= data[1] ? unsent.len : data[1] + 1u;

		sw_buf_add(&in, unsent.data, read_size);
		sw_buf_drop_front(&unsent, read_size);
		result = http_parser_feed(parser, &in, &body, NULL);
		SW_ASSERT(result != HTTP_PARSE_INCOMPLETE || in.len == 0);
		SW_ASSERT(result != HTTP_PARSE_HEAD_COMPLETE || head->path[0] == '/');
		SW_ASSERT(strpbrk(http_head_find_header(head, "a", 0) ?: "", "\r\n") == NULL);
		SW_ASSERT(strlen(http_head_find_query_param(head, "a", 0) ?: "") < HEAD_MAX_BYTES);
		SW_ASSERT(head->has_body || body.len == 0);
	}
	http_parser_free(parser);
	return 0;
}
