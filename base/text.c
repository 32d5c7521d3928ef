#include "base/text.h"

#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <iconv.h>
#include <stdint.h>

static bool convert(const char *bytes, size_t n, const char *encoding, struct sw_buf *out)
{
	size_t room = 2 * n;
	sw_autofree char *text = sw_alloc(room + 1);
	char *end = text;
	iconv_t converter = iconv_open("UTF-8", encoding);

	if ((intptr_t)converter == -1)
		return false;
	bool is_valid = iconv(converter, (char **)&bytes, &n, &end, &room) != (size_t)-1;

	iconv_close(converter);
	sw_buf_add(out, text, (size_t)(end - text));
	return is_valid && strlen(text) == out->len; /* UTF-32 would yield zero bytes */
}

int sw_text_decode(const char *bytes, size_t n, char **ret, size_t *ret_len, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(2 * n + 1);
	const uint8_t *p = (const uint8_t *)bytes;
	/* Without a mark, UTF-16 shows in the zero byte of its first character. */
	bool big_endian = n >= 2 && (p[0] == 0 || (p[0] == 0xfe && p[1] == 0xff));
	bool little_endian = n >= 2 && (p[1] == 0 || (p[0] == 0xff && p[1] == 0xfe));

	if (!big_endian && !little_endian)
		sw_buf_add(&out, bytes, n);
	else if (!convert(bytes, n, big_endian ? "UTF-16BE" : "UTF-16LE", &out))
		return sw_fail(err, SW_EINVAL,
			       "the text is neither UTF-8 nor valid UTF-16; save it as UTF-8");
	if (sw_skip_prefix(sw_buf_str(&out), "\xef\xbb\xbf"))
		sw_buf_drop_front(&out, 3);
	/* Where line feeds end the lines, a lone carriage return is part of a value. */
	if (memchr(sw_buf_str(&out), '\n', out.len) == NULL)
		for (size_t i = 0; i < out.len; i++)
			if (out.data[i] == '\r')
				out.data[i] = '\n';
	*ret_len = out.len;
	*ret = sw_buf_take(&out);
	return 0;
}

int sw_text_read_file(const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		      struct sw_error *err)
{
	sw_autofree char *bytes = NULL;
	size_t n = 0;
	int rc = sw_read_file(path, max_bytes, &bytes, &n, err);

	if (rc == 0 && sw_text_decode(bytes, n, ret, ret_len, err) != 0)
		return sw_wrap(err, "%s", path);
	return rc;
}
