#include "base/log.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/str.h"

#include <inttypes.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

/*
 * Values are cut short once a line reaches TRUNCATE_AT_BYTES, which leaves room for the remaining
 * keys and the end of the line.
 */
enum { LINE_MAX_BYTES = 16384, TRUNCATE_AT_BYTES = LINE_MAX_BYTES - 1024 };

static struct {
	const char *program;
	enum sw_log_level min_level;
	bool is_text; /* plain text instead of JSON */
} config = {"swarm", SW_LOG_INFO, true};

static const char *const level_names[] = {"debug", "info", "warn", "error"};

void sw_log_init(const char *program, enum sw_log_level min_level)
{
	config.program = program;
	config.min_level = min_level;
	config.is_text = isatty(STDERR_FILENO) == 1;
}

enum sw_log_level sw_log_min_level(void)
{
	return config.min_level;
}

static void add_quoted(struct sw_buf *b, const char *s)
{
	sw_buf_add_char(b, '"');
	for (; *s != 0 && b->len < TRUNCATE_AT_BYTES; s++) {
		unsigned char c = (unsigned char)*s;

		if (c == '"' || c == '\\')
			sw_buf_addf(b, "\\%c", c);
		else if (c == '\n')
			sw_buf_add_str(b, "\\n");
		else if (c < 32)
			sw_buf_addf(b, "\\u%04x", c);
		else
			sw_buf_add_char(b, (char)c);
	}
	sw_buf_add_str(b, *s != 0 ? "...\"" : "\"");
}

static bool needs_quotes(const char *s)
{
	for (; *s != 0; s++)
		if ((unsigned char)*s <= ' ' || *s == '"' || *s == '=')
			return true;
	return false;
}

static void add_value(struct sw_buf *b, const struct sw_kv *kv, bool as_json)
{
	switch (kv->kind) {
	case SW_KV_INT:
		sw_buf_addf(b, "%" PRId64, kv->number);
		return;
	case SW_KV_ID:
		sw_buf_addf(b, as_json ? "\"%s\"" : "%s", sw_id_format((uint64_t)kv->number).text);
		return;
	default:
		if (as_json || sw_is_empty(kv->text) || needs_quotes(kv->text) ||
		    b->len + strlen(kv->text) > TRUNCATE_AT_BYTES)
			add_quoted(b, kv->text != NULL ? kv->text : "");
		else
			sw_buf_add_str(b, kv->text);
	}
}

void sw_log_write(enum sw_log_level level, const char *event, const struct sw_kv *kv)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(LINE_MAX_BYTES);
	char time[32];

	sw_time_rfc3339(sw_wall_ms(), time);
	if (config.is_text) {
		sw_buf_addf(&b, "%s %-5s %s: %s", time, level_names[level], config.program, event);
	} else {
		sw_buf_addf(&b,
			    "{\"time\":\"%s\",\"level\":\"%s\",\"program\":\"%s\",\"event\":", time,
			    level_names[level], config.program);
		add_quoted(&b, event);
	}
	for (; kv->kind != SW_KV_END; kv++) {
		sw_buf_addf(&b, config.is_text ? " %s=" : ",\"%s\":", kv->key);
		add_value(&b, kv, !config.is_text);
	}
	sw_buf_add_str(&b, config.is_text ? "\n" : "}\n");
	if (write(STDERR_FILENO, b.data, b.len) < 0) {
		/* There is nowhere to report a failure. */
	}
}
