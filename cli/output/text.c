#include "cli/output/text.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/utf8.h"

/*
 * The blocks whose characters don't take one column; the first match counts. wcwidth would need a
 * UTF-8 locale, which a server often lacks. Where a block is mixed, the larger width is assumed: a
 * line that is too short looks better than one that wraps.
 */
static const struct {
	uint32_t first, last;
	unsigned width;
} unusual_widths[] = {
	{0x0300, 0x036f, 0},   /* combining accents */
	{0x1100, 0x115f, 2},   /* Hangul's leading consonants */
	{0x1160, 0x11ff, 0},   /* the rest of a decomposed Hangul syllable */
	{0x1ab0, 0x1aff, 0},   /* more combining accents */
	{0x1dc0, 0x1dff, 0},   /* likewise */
	{0x200b, 0x200f, 0},   /* joiners, and marks of direction */
	{0x20d0, 0x20ff, 0},   /* combining marks for symbols */
	{0x231a, 0x231b, 2},   /* watch, hourglass */
	{0x23e9, 0x23f3, 2},   /* buttons and clocks */
	{0x2600, 0x27bf, 2},   /* symbols and dingbats, many of them emoji */
	{0x2b1b, 0x2b55, 2},   /* squares, stars and circles */
	{0x3099, 0x309a, 0},   /* combining marks of kana */
	{0x2e80, 0xa4cf, 2},   /* Chinese and Japanese */
	{0xac00, 0xd7a3, 2},   /* Hangul's syllables */
	{0xf900, 0xfaff, 2},   /* more ideographs */
	{0xfe00, 0xfe0e, 0},   /* variation selectors; the next one widens a symbol into an emoji */
	{0xfe30, 0xfe6f, 2},   /* East Asian punctuation */
	{0xff01, 0xff60, 2},   /* full-width letters */
	{0xffe0, 0xffe6, 2},   /* full-width signs */
	{0x1f000, 0x1faff, 2}, /* emoji */
	{0x20000, 0x3fffd, 2}, /* rare ideographs */
};

static unsigned code_point_width(uint32_t code)
{
	for (size_t i = 0; i < SW_COUNT(unusual_widths); i++)
		if (code >= unusual_widths[i].first && code <= unusual_widths[i].last)
			return unusual_widths[i].width;
	return 1;
}

struct text_char text_first_char(const char *text)
{
	size_t n_bytes;

	SW_ASSERT(*text != 0);
	uint32_t code = sw_utf8_first(text, &n_bytes);

	if (n_bytes == 1)
		return (struct text_char){1, 1, .is_printable = code >= ' ' && code < 0x7f};
	/* U+0080 to U+009F are controls too. */
	return (struct text_char){n_bytes, code_point_width(code), .is_printable = code >= 0xa0};
}

void append_sanitized_text(struct sw_buf *b, const char *text)
{
	while (*text != 0) {
		struct text_char c = text_first_char(text);

		if (c.is_printable)
			sw_buf_add(b, text, c.n_bytes);
		else
			sw_buf_add_char(b, '?');
		text += c.n_bytes;
	}
}

char *text_sanitize(const char *text)
{
	struct sw_buf b = SW_BUF_INIT(strlen(text) + 1);

	append_sanitized_text(&b, text);
	return sw_buf_take(&b);
}

size_t text_width(const char *text)
{
	size_t width = 0;

	while (*text != 0) {
		struct text_char c = text_first_char(text);

		width += c.width;
		text += c.n_bytes;
	}
	return width;
}

size_t text_fitting_length(const char *text, size_t width)
{
	size_t len = 0;

	while (text[len] != 0) {
		struct text_char c = text_first_char(text + len);

		if (c.width > width)
			break;
		width -= c.width;
		len += c.n_bytes;
	}
	return len;
}

/* Returns the longest end that fits. It does not begin with the accent of a letter that is gone. */
static const char *fitting_end(const char *text, size_t width)
{
	size_t remaining_width = text_width(text);

	while (*text != 0) {
		struct text_char c = text_first_char(text);

		if (remaining_width <= width && c.width > 0)
			break;
		remaining_width -= c.width;
		text += c.n_bytes;
	}
	return text;
}

char *text_shorten(const char *text, size_t width, enum text_cut cut)
{
	SW_ASSERT(width >= 1);
	size_t room = width - 1; /* beside the ellipsis */
	const size_t start_widths[] = {[CUT_END] = room, [CUT_MIDDLE] = room / 2, [CUT_START] = 0};
	size_t start_width = start_widths[cut];

	if (text_width(text) <= width)
		return sw_strdup(text);
	return sw_asprintf("%.*s…%s", (int)text_fitting_length(text, start_width), text,
			   fitting_end(text, room - start_width));
}

char *text_take_line(const char **text, size_t width)
{
	const char *start = *text;
	size_t len = text_fitting_length(start, width), word_end = len;

	while (word_end > 0 && start[word_end] != ' ' && start[word_end] != 0)
		word_end--;
	if (word_end > 0)
		len = word_end;
	/* A line takes a character even if that is too wide, so that the caller comes to an end. */
	if (len == 0 && *start != 0)
		len = text_first_char(start).n_bytes;
	*text = start + len + strspn(start + len, " ");
	return sw_strndup(start, len);
}
