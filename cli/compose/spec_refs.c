/* Parses the one-line syntax for secrets, configs, networks, ulimits, devices and images. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "cli/compose/spec_fields.h"
#include "proto/msg.h"

#include <ctype.h>

/* ---- secrets and configs ---- */

/* A FileRef refers to a secret or config, which appears in the container as a file. */
static int parse_file_ref_field(void *arg, const char *key, const char *value, struct sw_error *err)
{
	Pb__FileRef *ref = arg;
	unsigned long mode;
	char *end;

	if (value == NULL)
		return sw_fail(err, SW_EINVAL, "option '%s' needs a value", key);
	if (sw_streq(key, "source") || sw_streq(key, "src")) {
		msg_set_str(&ref->name, value);
	} else if (sw_streq(key, "target")) {
		msg_set_str(&ref->target, value);
	} else if (sw_streq(key, "uid")) {
		msg_set_str(&ref->uid, value);
	} else if (sw_streq(key, "gid")) {
		msg_set_str(&ref->gid, value);
	} else if (sw_streq(key, "mode")) {
		mode = strtoul(value, &end, 8);
		if (*end || end == value || mode > 07777)
			return sw_fail(err, SW_EINVAL,
				       "invalid mode \"%s\": expected an octal number such as 0440",
				       value);
		ref->mode = (uint32_t)mode;
	} else {
		return sw_fail(err, SW_EINVAL, "unknown option '%s'", key);
	}
	return 0;
}

int spec_parse_file_ref(const char *s, Pb__FileRef **ret, struct sw_error *err)
{
	Pb__FileRef empty = PB__FILE_REF__INIT, *ref;
	int rc = 0;

	ref = (Pb__FileRef *)msg_clone(&empty.base);
	msg_set_str(&ref->uid, "0");
	msg_set_str(&ref->gid, "0");
	ref->mode = 0444;
	if (strchr(s, '=') == NULL && strchr(s, ',') == NULL)
		msg_set_str(&ref->name, s);
	else
		rc = for_each_option_field(s, parse_file_ref_field, ref, err);
	if (rc == 0 && *ref->name == 0)
		rc = sw_fail(err, SW_EINVAL, "source is required in \"%s\"", s);
	if (rc) {
		msg_free(&ref->base);
		return rc;
	}
	if (*ref->target == 0)
		msg_set_str(&ref->target, ref->name);
	*ret = ref;
	return 0;
}

/* ---- networks ---- */

static int parse_network_field(void *arg, const char *key, const char *value, struct sw_error *err)
{
	Pb__NetworkAttachment *network = arg;

	if (value == NULL)
		return sw_fail(err, SW_EINVAL, "option '%s' needs a value", key);
	if (sw_streq(key, "name")) {
		msg_set_str(&network->name, value);
	} else if (sw_streq(key, "alias")) {
		msg_add_str(&network->aliases, &network->n_aliases, value);
	} else if (sw_streq(key, "ip")) {
		msg_set_str(&network->ipv4_address, value);
	} else if (sw_streq(key, "ip6")) {
		msg_set_str(&network->ipv6_address, value);
	} else if (sw_streq(key, "driver-opt")) {
		sw_autofree char *name = sw_strdup(value);
		char *eq = strchr(name, '=');

		if (eq == NULL)
			return sw_fail(err, SW_EINVAL,
				       "invalid driver-opt \"%s\": expected key=value", value);
		*eq = 0;
		msg_kv_set(&network->driver_opts, &network->n_driver_opts, name, eq + 1);
	} else {
		return sw_fail(err, SW_EINVAL, "invalid field '%s'", key);
	}
	return 0;
}

int spec_parse_network(const char *s, Pb__NetworkAttachment **ret, struct sw_error *err)
{
	Pb__NetworkAttachment empty = PB__NETWORK_ATTACHMENT__INIT, *network;
	int rc = 0;

	network = (Pb__NetworkAttachment *)msg_clone(&empty.base);
	if (strchr(s, '=') == NULL)
		msg_set_str(&network->name, s);
	else
		rc = for_each_option_field(s, parse_network_field, network, err);
	if (rc == 0 && *network->name == 0)
		rc = sw_fail(err, SW_EINVAL, "name is required in \"%s\"", s);
	if (rc) {
		msg_free(&network->base);
		return rc;
	}
	*ret = network;
	return 0;
}

/* ---- ulimits and devices ---- */

int spec_parse_ulimit(const char *s, Pb__Ulimit **ret, struct sw_error *err)
{
	static const char *const known_names[] = {
		"core",   "cpu",   "data", "fsize",  "locks",  "memlock",    "msgqueue", "nice",
		"nofile", "nproc", "rss",  "rtprio", "rttime", "sigpending", "stack"};
	Pb__Ulimit empty = PB__ULIMIT__INIT, *u;
	sw_autofree char *name = sw_strdup(s);
	char *soft_text = strchr(name, '='), *hard_text;
	int64_t soft, hard;
	bool is_known_name = false;

	if (soft_text == NULL)
		return sw_fail(err, SW_EINVAL, "invalid ulimit \"%s\": expected name=soft[:hard]",
			       s);
	*soft_text++ = 0;
	for (size_t i = 0; i < SW_COUNT(known_names); i++)
		is_known_name |= sw_streq(known_names[i], name);
	if (!is_known_name)
		return sw_fail(err, SW_EINVAL, "unknown ulimit \"%s\"", name);
	hard_text = strchr(soft_text, ':');
	if (hard_text)
		*hard_text++ = 0;
	if (!sw_parse_i64(soft_text, -1, INT64_MAX, &soft))
		return sw_fail(err, SW_EINVAL, "invalid ulimit \"%s\": expected name=soft[:hard]",
			       s);
	hard = soft;
	if (hard_text && !sw_parse_i64(hard_text, -1, INT64_MAX, &hard))
		return sw_fail(err, SW_EINVAL, "invalid ulimit \"%s\": expected name=soft[:hard]",
			       s);
	if (hard != -1 && (soft == -1 || soft > hard))
		return sw_fail(err, SW_EINVAL, "the soft limit of \"%s\" exceeds the hard limit",
			       s);
	u = (Pb__Ulimit *)msg_clone(&empty.base);
	msg_set_str(&u->name, name);
	u->soft = soft;
	u->hard = hard;
	*ret = u;
	return 0;
}

static bool is_permission_string(const char *s)
{
	return *s && s[strspn(s, "rwm")] == 0 && strlen(s) <= 3;
}

int spec_parse_device(const char *s, Pb__Device **ret, struct sw_error *err)
{
	Pb__Device empty = PB__DEVICE__INIT, *d;
	char **parts = sw_strv_split(s, ':');
	size_t n_parts = sw_strv_len(parts);
	const char *permissions = n_parts == 3 ? parts[2] : "rwm",
		   *target = n_parts > 1 ? parts[1] : parts[0];
	bool valid = n_parts <= 3 && *parts[0] == '/';

	if (n_parts == 2 && is_permission_string(parts[1])) {
		permissions = parts[1];
		target = parts[0];
	}
	valid = valid && *target == '/' && is_permission_string(permissions);
	if (valid) {
		d = (Pb__Device *)msg_clone(&empty.base);
		msg_set_str(&d->source, parts[0]);
		msg_set_str(&d->target, target);
		msg_set_str(&d->permissions, permissions);
		*ret = d;
	}
	sw_strv_free(parts);
	if (!valid)
		return sw_fail(err, SW_EINVAL,
			       "invalid device \"%s\": expected /source[:/target[:rwm]]", s);
	return 0;
}

/* ---- images ---- */

static bool is_tag(const char *s, size_t n)
{
	if (n == 0 || n > 128 || *s == '.' || *s == '-')
		return false;
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)s[i]) && strchr("._-", s[i]) == NULL)
			return false;
	return true;
}

static bool is_digest(const char *s)
{
	const char *hex = sw_skip_prefix(s, "sha256:");

	return hex && strlen(hex) == 64 && hex[strspn(hex, "0123456789abcdef")] == 0;
}

/*
 * Each component of a repository path consists of lowercase letters and digits. It may also
 * contain separators, but not at either end. A separator is a dot, one or two underscores, or any
 * number of hyphens.
 */
static bool is_repository_path(const char *s, size_t n)
{
	bool after_alnum = false;

	for (size_t i = 0; i < n; i++) {
		if (islower((unsigned char)s[i]) || isdigit((unsigned char)s[i])) {
			after_alnum = true;
			continue;
		}
		if (!after_alnum || strchr("/._-", s[i]) == NULL)
			return false;
		if (s[i] == '-')
			while (i + 1 < n && s[i + 1] == '-')
				i++;
		else if (s[i] == '_' && i + 1 < n && s[i + 1] == '_')
			i++;
		after_alnum = false;
	}
	return after_alnum;
}

static bool is_registry_host(const char *s, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!isalnum((unsigned char)s[i]) && strchr(".-:[]", s[i]) == NULL)
			return false;
	return n > 0 && s[0] != '-' && s[0] != '.' && s[n - 1] != ':';
}

/*
 * Returns the length of the registry host that an image name starts with, or 0 if there is none.
 * The first component is a host if it is "localhost", or contains a dot, a colon or a capital
 * letter.
 */
static size_t registry_host_length(const char *s, size_t n)
{
	const char *slash = memchr(s, '/', n);
	size_t host_len = slash ? (size_t)(slash - s) : 0;
	bool has_upper = false;

	for (size_t i = 0; i < host_len; i++)
		has_upper |= isupper((unsigned char)s[i]) != 0;
	if (host_len == 0)
		return 0;
	if (memchr(s, '.', host_len) || memchr(s, ':', host_len) || has_upper)
		return host_len;
	return host_len == 9 && memcmp(s, "localhost", 9) == 0 ? host_len : 0;
}

/* Skips "library/" if `path` names an official image, such as "library/nginx". */
static const char *skip_library_prefix(const char *path)
{
	const char *name = sw_skip_prefix(path, "library/");

	return name && !strchr(name, '/') ? name : path;
}

/* Skips Docker Hub's host name, and the "library/" prefix of its official images. */
static const char *skip_docker_hub_prefix(const char *s)
{
	static const char *const hosts[] = {"docker.io/", "index.docker.io/"};

	for (size_t i = 0; i < SW_COUNT(hosts); i++) {
		const char *rest = sw_skip_prefix(s, hosts[i]);

		if (rest)
			return skip_library_prefix(rest);
	}
	return skip_library_prefix(s);
}

int spec_normalize_image(const char *s, char **ret, struct sw_error *err)
{
	const char *at_sign = strchr(s, '@'), *end = at_sign ? at_sign : s + strlen(s),
		   *tag_colon = NULL;
	size_t host_len, name_len;

	if (strlen(s) == 64 && strspn(s, "0123456789abcdef") == 64) { /* an ID, and never a name */
		*ret = sw_asprintf("sha256:%s", s);
		return 0;
	}
	for (const char *p = s; p < end; p++)
		if (*p == '/')
			tag_colon = NULL;
		else if (*p == ':')
			tag_colon = p;
	name_len = (size_t)((tag_colon ? tag_colon : end) - s);
	host_len = registry_host_length(s, name_len);
	if ((at_sign && !is_digest(at_sign + 1)) ||
	    (tag_colon && !is_tag(tag_colon + 1, (size_t)(end - tag_colon - 1))) ||
	    (host_len > 0 && !is_registry_host(s, host_len)) || name_len > 255 ||
	    !is_repository_path(s + host_len + (host_len > 0),
				name_len - host_len - (host_len > 0)))
		return sw_fail(err, SW_EINVAL,
			       "\"%s\" is not an image reference "
			       "([host[:port]/]name[:tag][@sha256:…], with a lowercase name)",
			       s);
	*ret = sw_asprintf("%s%s", skip_docker_hub_prefix(s),
			   at_sign || tag_colon ? "" : ":latest");
	return 0;
}
