#include "cli/dashboard/access_control.h"

#include "base/mem.h"
#include "base/str.h"

#include <stdio.h>

bool is_host_allowed(const char *host, unsigned port)
{
	const char *rest;
	char port_suffix[16];

	if (host == NULL)
		return false;
	rest = sw_skip_prefix(host, "127.0.0.1") ?: sw_skip_prefix(host, "localhost");
	snprintf(port_suffix, sizeof port_suffix, ":%u", port);
	return rest != NULL && (sw_streq(rest, port_suffix) || (port == 80 && *rest == 0));
}

bool is_origin_allowed(const char *origin, const char *host)
{
	const char *rest = origin != NULL ? sw_skip_prefix(origin, "http://") : NULL;

	return rest != NULL && sw_streq(rest, host);
}

const ProtobufCMessageDescriptor *descriptor_if_kind_is_allowed(Pb__Kind kind)
{
	static const ProtobufCMessageDescriptor *const descriptors[] = {
		[PB__KIND__KIND_NODE] = &pb__node__descriptor,
		[PB__KIND__KIND_SERVICE] = &pb__service__descriptor,
		[PB__KIND__KIND_STACK] = &pb__stack__descriptor,
		[PB__KIND__KIND_EVENT] = &pb__event__descriptor,
		[PB__KIND__KIND_STACK_GENERATION] = &pb__stack_generation__descriptor,
	};

	return (size_t)kind < SW_COUNT(descriptors) ? descriptors[kind] : NULL;
}

static bool is_allowed_list_request(const void *request)
{
	return descriptor_if_kind_is_allowed(((const Pb__ListRequest *)request)->kind) != NULL;
}

static bool is_allowed_watch_request(const void *request)
{
	const Pb__WatchRequest *r = request;

	return r->n_kinds == 1 && descriptor_if_kind_is_allowed(r->kinds[0]) != NULL;
}

static bool is_dry_run_apply(const void *request)
{
	return ((const Pb__StackApplyRequest *)request)->dry_run;
}

static bool is_dry_run_rollback(const void *request)
{
	return ((const Pb__StackRollbackRequest *)request)->dry_run;
}

static const struct {
	const char *method;
	enum access_policy default_policy;
	/* Returns true for harmless requests, which bypass `default_policy`. May be NULL. */
	bool (*is_always_allowed)(const void *request);
} call_rules[] = {
	{"Overview", ALLOW_ALWAYS},
	{"Explain", ALLOW_ALWAYS},
	{"ServiceLogs", ALLOW_ALWAYS},
	{"Usage", ALLOW_ALWAYS},
	{"History", ALLOW_ALWAYS},
	{"HttpList", ALLOW_ALWAYS},
	{"HttpLogs", ALLOW_ALWAYS},
	{"DataList", ALLOW_ALWAYS},
	{"StackHistory", ALLOW_ALWAYS},
	{"List", ALLOW_NEVER, is_allowed_list_request},
	{"Watch", ALLOW_NEVER, is_allowed_watch_request},
	{"StackApply", ALLOW_IN_WRITE_MODE, is_dry_run_apply},
	{"StackRollback", ALLOW_IN_WRITE_MODE, is_dry_run_rollback},
	{"StackBackup", ALLOW_IN_WRITE_MODE},
	{"VolumeStatus", ALLOW_IN_WRITE_MODE}, /* follows that backup */
	{"ServiceUpdate", ALLOW_IN_WRITE_MODE},
	{"NodeUpdate", ALLOW_IN_WRITE_MODE},
	{"Exec", ALLOW_IN_WRITE_MODE},
};

enum access_policy access_policy_for_call(const char *method, const ProtobufCMessage *request)
{
	for (size_t i = 0; i < SW_COUNT(call_rules); i++)
		if (sw_streq(call_rules[i].method, method))
			return call_rules[i].is_always_allowed != NULL &&
					       call_rules[i].is_always_allowed(request)
				       ? ALLOW_ALWAYS
				       : call_rules[i].default_policy;
	return ALLOW_NEVER;
}
