/** The log drivers and their options, for clients and nodes alike. Nothing here does I/O. */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

#include <stdbool.h>

bool log_driver_is_supported(const char *driver);
/** Whether the driver sends each line elsewhere, besides keeping it on the node. */
bool log_driver_forwards(const char *driver);
/** Returns NULL if the option has an effect, or else a note that lists those that do. */
const char *log_option_problem(const char *driver, const char *option);

enum syslog_format { SYSLOG_PLAIN, SYSLOG_RFC3164, SYSLOG_RFC5424, SYSLOG_RFC5424_MICRO };

struct syslog_settings {
	const char *transport; /* "unix", "tcp" or "udp" */
	char place[256];       /* a path or a host */
	unsigned port;
	unsigned facility; /* from 0 to 23 */
	enum syslog_format format;
};

int syslog_settings_read(const Pb__LogDriver *log, struct syslog_settings *ret,
			 struct sw_error *err) SW_MUST_CHECK;
