/**
 * Writes structured log lines to standard error. Each line has a fixed event name, followed by
 * key=value pairs.
 *
 *	sw_info("task started", SW_ID("task", t->id), SW_INT("pid", pid));
 *
 * On a terminal, the lines are plain text. Anywhere else, each line is a JSON object. A function
 * should either log an error or return it, but never both. Modules that do no I/O (see
 * docs/style.md) must not log. Secrets must never be logged.
 */
#pragma once

#include <stdint.h>

enum sw_log_level { SW_LOG_DEBUG, SW_LOG_INFO, SW_LOG_WARN, SW_LOG_ERROR };

struct sw_kv { /* a key=value pair */
	const char *key;
	enum { SW_KV_END, SW_KV_STR, SW_KV_INT, SW_KV_ID } kind;
	const char *text; /* the value, if `kind` is SW_KV_STR */
	int64_t number;   /* the value, if `kind` is SW_KV_INT or SW_KV_ID */
};

#define SW_STR(k, v) ((struct sw_kv){.key = (k), .kind = SW_KV_STR, .text = (v)})
#define SW_INT(k, v) ((struct sw_kv){.key = (k), .kind = SW_KV_INT, .number = (int64_t)(v)})
#define SW_ID(k, v)  ((struct sw_kv){.key = (k), .kind = SW_KV_ID, .number = (int64_t)(v)})
/** Logs the message of `e`, a struct sw_error pointer, under the key "error". */
#define SW_ERR(e) SW_STR("error", (e)->msg)

/** `program` is the name that appears on each line, for example "agent" or "manager". */
void sw_log_init(const char *program, enum sw_log_level min_level);
void sw_log_write(enum sw_log_level level, const char *event, const struct sw_kv *kv);
enum sw_log_level sw_log_min_level(void);

#define SW_LOG(level, event, ...)                                                            \
	do {                                                                                 \
		if ((level) >= sw_log_min_level())                                           \
			sw_log_write((level), (event),                                       \
				     (const struct sw_kv[]){__VA_ARGS__ __VA_OPT__(, ){0}}); \
	} while (0)

#define sw_debug(event, ...) SW_LOG(SW_LOG_DEBUG, event __VA_OPT__(, ) __VA_ARGS__)
#define sw_info(event, ...)  SW_LOG(SW_LOG_INFO, event __VA_OPT__(, ) __VA_ARGS__)
#define sw_warn(event, ...)  SW_LOG(SW_LOG_WARN, event __VA_OPT__(, ) __VA_ARGS__)
#define sw_err(event, ...)   SW_LOG(SW_LOG_ERROR, event __VA_OPT__(, ) __VA_ARGS__)
