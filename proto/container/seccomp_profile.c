#include "proto/container/seccomp_profile.h"

#include "base/json_shape.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"

enum { ERRNO_MAX = 65535, ARGUMENT_INDEX_MAX = 5 };

/* SCMP_ACT_NOTIFY is left out, because it needs a listener on the node. */
static char *const actions[] = {"SCMP_ACT_ALLOW",        "SCMP_ACT_ERRNO",       "SCMP_ACT_KILL",
				"SCMP_ACT_KILL_PROCESS", "SCMP_ACT_KILL_THREAD", "SCMP_ACT_LOG",
				"SCMP_ACT_TRACE",        "SCMP_ACT_TRAP",        NULL};
static char *const comparisons[] = {"SCMP_CMP_EQ",        "SCMP_CMP_NE", "SCMP_CMP_LT",
				    "SCMP_CMP_LE",        "SCMP_CMP_GE", "SCMP_CMP_GT",
				    "SCMP_CMP_MASKED_EQ", NULL};

static const struct sw_shape argument_shape[] = {
	{"index", SW_SHAPE_NUMBER, .max = ARGUMENT_INDEX_MAX},
	{"value", SW_SHAPE_NUMBER, .max = INT64_MAX},
	{"valueTwo", SW_SHAPE_NUMBER, .max = INT64_MAX},
	{"op", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED, .choices = comparisons},
	{"comment"},
	{0},
};
static const struct sw_shape condition_shape[] = {
	{"caps", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"arches", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"minKernel", SW_SHAPE_TEXT},
	{0},
};
static const struct sw_shape rule_shape[] = {
	{"name", SW_SHAPE_TEXT},
	{"names", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"action", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED, .choices = actions},
	{"errnoRet", SW_SHAPE_NUMBER, .max = ERRNO_MAX},
	{"errno"}, /* Podman's profiles repeat errnoRet as a name */
	{"args", SW_SHAPE_OBJECT, SW_SHAPE_LIST, argument_shape},
	{"includes", SW_SHAPE_OBJECT, 0, condition_shape},
	{"excludes", SW_SHAPE_OBJECT, 0, condition_shape},
	{"comment"},
	{0},
};
static const struct sw_shape architecture_shape[] = {
	{"architecture", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED},
	{"subArchitectures", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{0},
};
static const struct sw_shape profile_shape[] = {
	{"defaultAction", SW_SHAPE_TEXT, SW_SHAPE_REQUIRED, .choices = actions},
	{"defaultErrnoRet", SW_SHAPE_NUMBER, .max = ERRNO_MAX},
	{"defaultErrno"},
	{"architectures", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"archMap", SW_SHAPE_OBJECT, SW_SHAPE_LIST, architecture_shape},
	{"flags", SW_SHAPE_TEXT, SW_SHAPE_LIST},
	{"syscalls", SW_SHAPE_OBJECT, SW_SHAPE_LIST, rule_shape},
	{"comment"},
	{0},
};

static const struct architecture {
	const char *machine, *in_conditions, *in_map;
} architectures[] = {
	{"x86_64", "amd64", "SCMP_ARCH_X86_64"}, {"aarch64", "arm64", "SCMP_ARCH_AARCH64"},
	{"armv7l", "arm", "SCMP_ARCH_ARM"},      {"i686", "x86", "SCMP_ARCH_X86"},
	{"s390x", "s390x", "SCMP_ARCH_S390X"},
};

static json_t *parse_profile(const char *text, struct sw_error *err)
{
	json_error_t syntax;
	sw_autojson json_t *profile = json_loads(text, 0, &syntax);

	if (profile == NULL)
		sw_fail(err, SW_EINVAL, "line %d: %s", syntax.line, syntax.text);
	else if (sw_shape_check(profile, profile_shape, err) == 0)
		return take_ptr(&profile);
	sw_wrap(err, "invalid seccomp profile");
	return NULL;
}

int seccomp_profile_check(const char *text, char **ret_compact, struct sw_error *err)
{
	sw_autojson json_t *profile = parse_profile(text, err);
	sw_autofree char *compact = json_dumps(profile, JSON_COMPACT);

	if (compact == NULL)
		return SW_EINVAL;
	if (strlen(ret_compact != NULL ? compact : text) > SECCOMP_PROFILE_MAX_BYTES)
		return sw_fail(err, SW_EINVAL, "the seccomp profile is larger than %d KiB",
			       SECCOMP_PROFILE_MAX_BYTES >> 10);
	if (ret_compact != NULL)
		*ret_compact = take_ptr(&compact);
	return 0;
}

static struct architecture architecture_of(const struct seccomp_target *target)
{
	for (size_t i = 0; i < SW_COUNT(architectures); i++)
		if (sw_streq(architectures[i].machine, target->machine))
			return architectures[i];
	return (struct architecture){target->machine, target->machine, "native"};
}

/* Whether at least one of the conditions has the given outcome. */
static bool any_condition_is(bool outcome, const json_t *conditions,
			     const struct seccomp_target *target)
{
	const json_t *caps = json_object_get(conditions, "caps");
	const json_t *arches = json_object_get(conditions, "arches");
	const char *kernel = sw_json_text(conditions, "minKernel");

	for (size_t i = 0; i < json_array_size(caps); i++)
		if (sw_json_has_text(target->caps, json_string_value(json_array_get(caps, i))) ==
		    outcome)
			return true;
	if (json_array_size(arches) > 0 &&
	    sw_json_has_text(arches, architecture_of(target).in_conditions) == outcome)
		return true;
	return *kernel != 0 && sw_version_at_least(target->kernel, kernel) == outcome;
}

static void add_rule(json_t *rules, const json_t *rule)
{
	sw_autojson json_t *names = json_array();
	json_t *args = json_object_get(rule, "args");

	json_array_extend(names, json_object_get(rule, "names"));
	if (*sw_json_text(rule, "name") != 0)
		json_array_append(names, json_object_get(rule, "name"));
	for (size_t i = 0; i < json_array_size(args); i++)
		json_object_update_missing_new(json_array_get(args, i),
					       json_pack("{sisi}", "index", 0, "value", 0));
	if (json_array_size(names) > 0)
		json_array_append_new(rules, json_pack("{sOsssO*sO*}", "names", names, "action",
						       sw_json_text(rule, "action"), "errnoRet",
						       json_object_get(rule, "errnoRet"), "args",
						       json_array_size(args) > 0 ? args : NULL));
}

json_t *seccomp_profile_to_oci(const char *text, const struct seccomp_target *target,
			       struct sw_error *err)
{
	sw_autojson json_t *profile = parse_profile(text, err);
	sw_autojson json_t *rules = json_array(), *arches = json_array();
	json_t *item;
	size_t i;

	if (profile == NULL)
		return NULL;
	json_array_extend(arches, json_object_get(profile, "architectures"));
	json_array_foreach (json_object_get(profile, "archMap"), i, item) {
		if (!sw_streq(sw_json_text(item, "architecture"), architecture_of(target).in_map))
			continue;
		json_array_append(arches, json_object_get(item, "architecture"));
		json_array_extend(arches, json_object_get(item, "subArchitectures"));
	}
	json_array_foreach (json_object_get(profile, "syscalls"), i, item) {
		if (!any_condition_is(false, json_object_get(item, "includes"), target) &&
		    !any_condition_is(true, json_object_get(item, "excludes"), target))
			add_rule(rules, item);
	}
	return json_pack("{sssO*sO*sOsO}", "defaultAction", sw_json_text(profile, "defaultAction"),
			 "defaultErrnoRet", json_object_get(profile, "defaultErrnoRet"), "flags",
			 json_object_get(profile, "flags"), "architectures", arches, "syscalls",
			 rules);
}
