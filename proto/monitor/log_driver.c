#include "proto/monitor/log_driver.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <stdio.h>

enum { SYSLOG_PORT = 514, FACILITY_DAEMON = 3, FACILITY_MAX = 23, UNIX_PATH_MAX_BYTES = 107 };

bool log_driver_forwards(const char *driver)
{
	return sw_streq(driver, "syslog") || sw_streq(driver, "journald");
}

bool log_driver_is_supported(const char *driver)
{
	static char *const local_drivers[] = {"", "json-file", "local", "none", NULL};

	return sw_strv_has(local_drivers, driver) || log_driver_forwards(driver);
}

const char *log_option_problem(const char *driver, const char *option)
{
	static char *const syslog_options[] = {"syslog-address", "syslog-facility", "syslog-format",
					       NULL};

	if (sw_streq(option, "max-size") || sw_streq(option, "max-file") ||
	    (log_driver_forwards(driver) && sw_streq(option, "tag")))
		return NULL;
	if (sw_streq(driver, "syslog"))
		return sw_strv_has(syslog_options, option)
			       ? NULL
			       : "only syslog-address, syslog-facility, syslog-format, tag, "
				 "max-size and max-file are supported";
	return sw_streq(driver, "journald") ? "only tag, max-size and max-file are supported"
					    : "only max-size and max-file are supported";
}

static bool parse_host_and_port(const char *text, struct syslog_settings *s)
{
	bool has_brackets = *text == '[';
	size_t host_len = strcspn(text + has_brackets, has_brackets ? "]" : ":");
	const char *rest = text + has_brackets + host_len;
	uint64_t port = SYSLOG_PORT;

	if (has_brackets && *rest++ != ']')
		return false;
	if (host_len == 0 || host_len >= sizeof s->place ||
	    (*rest != 0 &&
	     (*rest != ':' || !sw_parse_u64(rest + 1, UINT16_MAX, &port) || port == 0)))
		return false;
	(void)snprintf(s->place, sizeof s->place, "%.*s", (int)host_len, text + has_brackets);
	s->port = (unsigned)port;
	return true;
}

static bool parse_address(const char *text, struct syslog_settings *s)
{
	const char *path = *text == 0 ? "/dev/log" : sw_skip_prefix(text, "unix://") ?: sw_skip_prefix(text, "unixgram://");
	const char *tcp = sw_skip_prefix(text, "tcp://"), *udp = sw_skip_prefix(text, "udp://");

	s->transport = tcp != NULL ? "tcp" : udp != NULL ? "udp" : "unix";
	if (path == NULL)
		return (tcp != NULL || udp != NULL) && parse_host_and_port(tcp ?: udp, s);
	(void)snprintf(s->place, sizeof s->place, "%s", path);
	return *path == '/' && strlen(path) <= UNIX_PATH_MAX_BYTES;
}

static bool find_word(const char *const *words, size_t n, const char *word, unsigned *ret)
{
	for (*ret = 0; *ret < n; ++*ret)
		if (words[*ret] != NULL && sw_streq(words[*ret], word))
			return true;
	return false;
}

int syslog_settings_read(const Pb__LogDriver *log, struct syslog_settings *ret,
			 struct sw_error *err)
{
	static const char *const formats[] = {"", "rfc3164", "rfc5424", "rfc5424micro"};
	static const char *const facilities[] = {
		"kern",   "user",   "mail",   "daemon",   "auth",   "syslog",        "lpr",
		"news",   "uucp",   "cron",   "authpriv", "ftp",    [16] = "local0", "local1",
		"local2", "local3", "local4", "local5",   "local6", "local7"};
	const char *address = msg_kv_get(log->options, log->n_options, "syslog-address") ?: "";
	const char *facility = msg_kv_get(log->options, log->n_options, "syslog-facility") ?: "";
	const char *format = msg_kv_get(log->options, log->n_options, "syslog-format") ?: "";
	uint64_t number = FACILITY_DAEMON;
	unsigned index;

	*ret = (struct syslog_settings){0};
	if (!parse_address(address, ret))
		return sw_fail(err, SW_EINVAL,
			       "syslog-address %.100s: expected udp://HOST:PORT, tcp://HOST:PORT "
			       "or unixgram://PATH",
			       address);
	if (*facility == 0 || sw_parse_u64(facility, FACILITY_MAX, &number))
		ret->facility = (unsigned)number;
	else if (!find_word(facilities, SW_COUNT(facilities), facility, &ret->facility))
		return sw_fail(err, SW_EINVAL,
			       "syslog-facility %.40s: expected a name such as daemon or local0",
			       facility);
	if (!find_word(formats, SW_COUNT(formats), format, &index))
		return sw_fail(err, SW_EINVAL,
			       "syslog-format %.40s: expected rfc3164, rfc5424 or rfc5424micro",
			       format);
	ret->format = (enum syslog_format)index;
	return 0;
}
