#include "runtime/container/log_driver.h"

#include "base/fs.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/container/container_options.h"
#include "proto/expand.h"
#include "proto/monitor/log_driver.h"
#include "proto/msg.h"

#include <netdb.h>
#include <sys/utsname.h>

#define JOURNAL_SOCKET "/run/systemd/journal/socket"

enum { TAG_MAX_BYTES = 200 };

static void add_argument(char ***argv, const char *key, char *owned_value)
{
	sw_autofree char *value = owned_value, *argument = sw_asprintf("%s=%s", key, value);

	*argv = sw_strv_add(*argv, argument);
}

static const char *name_of(const struct rt_spec *spec)
{
	if (spec->task->standalone != NULL)
		return spec->task->standalone->name;
	for (char *const *label = spec->labels; label != NULL && *label != NULL; label++)
		if (sw_skip_prefix(*label, "com.docker.swarm.task.name=") != NULL)
			return strchr(*label, '=') + 1;
	return spec->id;
}

/* The values have the names that they have in Docker's templates for the option "tag". */
static json_t *describe(const struct rt_spec *spec, const char *image_id)
{
	const Pb__TaskSpec *task = spec->task;
	const char *image_digits = sw_skip_prefix(image_id, "sha256:") ?: image_id;
	uint64_t task_id = 0;

	if (spec->long_id == NULL || !container_id_parse(spec->long_id, &task_id))
		(void)sw_id_parse(spec->id, &task_id);
	return json_pack("{s:o, s:s, s:s, s:o, s:s, s:s, s:s}", "ID",
			 json_sprintf("%.12s", container_id(task_id).text), "FullID",
			 container_id(task_id).text, "Name", name_of(spec), "ImageID",
			 json_sprintf("%.12s", image_digits), "ImageFullID", image_id, "ImageName",
			 task->standalone != NULL ? task->standalone->image
						  : task->container->image,
			 "DaemonName", "docker");
}

static const char *text_of(const json_t *values, const char *key)
{
	return json_string_value(json_object_get(values, key)) ?: "";
}

/* A control character would begin another field or message. */
static char *one_line(const char *text)
{
	char *line = sw_strndup(text, TAG_MAX_BYTES);

	for (char *c = line; *c != 0; c++)
		if ((unsigned char)*c < ' ')
			*c = ' ';
	return line;
}

static int resolve(const struct syslog_settings *s, char **ret, struct sw_error *err)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	char host[NI_MAXHOST];

	if (sw_streq(s->transport, "unix")) {
		*ret = sw_asprintf("unix:%s", s->place);
		return sw_path_exists(s->place)
			       ? 0
			       : sw_fail(err, SW_ENOTFOUND, "this node has no %.200s", s->place);
	}
	int rc = getaddrinfo(s->place, NULL, &hints, &found);

	if (rc == 0) {
		rc = getnameinfo(found->ai_addr, found->ai_addrlen, host, sizeof host, NULL, 0,
				 NI_NUMERICHOST);
		freeaddrinfo(found);
	}
	if (rc != 0)
		return sw_fail(err, SW_ENOTFOUND, "can't look up %.200s: %s", s->place,
			       gai_strerror(rc));
	*ret = sw_asprintf("%s:%s:%u", s->transport, host, s->port);
	return 0;
}

static int add_syslog(const Pb__LogDriver *log, const char *tag, char ***argv, struct sw_error *err)
{
	struct syslog_settings s;
	struct utsname host = {0};
	char *address = NULL;

	if (syslog_settings_read(log, &s, err) != 0)
		return err->code;
	int rc = resolve(&s, &address, err); /* a missing socket may yet appear */

	if (address == NULL)
		return rc;
	(void)uname(&host);
	add_argument(argv, "forward_to", address);
	add_argument(argv, "forward_facility", sw_asprintf("%u", s.facility << 3));
	add_argument(argv, "forward",
		     sw_strdup(s.format == SYSLOG_RFC5424         ? "rfc3339"
			       : s.format == SYSLOG_RFC5424_MICRO ? "micro"
								  : "stamp"));
	add_argument(argv, "forward_header",
		     s.format == SYSLOG_PLAIN ? sw_asprintf("%s[%d]: ", tag, getpid())
		     : s.format == SYSLOG_RFC3164
			     ? sw_asprintf("%s %s[%d]: ", host.nodename, tag, getpid())
			     : sw_asprintf("%s %s %d %s - ", host.nodename, tag, getpid(), tag));
	return rc;
}

static int add_journald(const json_t *values, const char *tag, char ***argv, struct sw_error *err)
{
	sw_autofree char *name = one_line(text_of(values, "Name")),
			 *image = one_line(text_of(values, "ImageName"));

	add_argument(argv, "forward", sw_strdup("journald"));
	add_argument(argv, "forward_to", sw_strdup("unix:" JOURNAL_SOCKET));
	add_argument(
		argv, "forward_header",
		sw_asprintf(
			"CONTAINER_ID=%s\nCONTAINER_ID_FULL=%s\nCONTAINER_NAME=%s\nIMAGE_NAME=%s\n"
			"CONTAINER_TAG=%s\nSYSLOG_IDENTIFIER=%s\n",
			text_of(values, "ID"), text_of(values, "FullID"), name, image, tag, tag));
	return sw_path_exists(JOURNAL_SOCKET)
		       ? 0
		       : sw_fail(err, SW_ENOTFOUND, "this node has no journal");
}

void rt_log_add_forwarding(const struct rt_spec *spec, const char *image_id, char ***argv,
			   char **ret_notice)
{
	const Pb__LogDriver *log = spec->task->log;
	struct sw_error err = {0};

	if (log == NULL || !log_driver_forwards(log->name))
		return;
	sw_autojson json_t *values = describe(spec, image_id);
	sw_autofree char *expanded = NULL;

	if (expand_text(msg_kv_get(log->options, log->n_options, "tag") ?: "", values, &expanded,
			&err) != 0)
		sw_wrap(&err, "tag");
	sw_autofree char *tag = one_line(sw_is_empty(expanded) ? text_of(values, "ID") : expanded);

	if (sw_streq(log->name, "syslog"))
		(void)add_syslog(log, tag, argv, &err);
	else
		(void)add_journald(values, tag, argv, &err);
	if (err.code != 0)
		*ret_notice =
			sw_asprintf(NOT_APPLIED_PREFIX "log driver %s: %s", log->name, err.msg);
}
