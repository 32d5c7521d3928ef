/* Parses and formats image references, which have the form [domain/]path[:tag][@digest]. */
#include "runtime/image/reference.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>

enum { REPOSITORY_MAX_LEN = 255, TAG_MAX_LEN = 128, REF_MAX_LEN = 1024 };

static bool is_alnum(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

static bool is_lower_alnum(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

static bool is_lower_hex(const char *s, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!(s[i] >= '0' && s[i] <= '9') && !(s[i] >= 'a' && s[i] <= 'f'))
			return false;
	return true;
}

void img_ref_fini(struct img_ref *r)
{
	free(r->domain);
	free(r->path);
	free(r->tag);
	free(r->digest);
	*r = (struct img_ref){0};
}

/*
 * A path component consists of runs of lowercase letters and digits. The runs are separated by one
 * dot, one or two underscores, or any number of dashes.
 */
static bool is_valid_component(const char *s, size_t n)
{
	size_t i = 0;

	for (;;) {
		size_t start = i;

		while (i < n && is_lower_alnum(s[i]))
			i++;
		if (i == start)
			return false;
		if (i == n)
			return true;
		if (s[i] == '.') {
			i++;
		} else if (s[i] == '_') {
			i += i + 1 < n && s[i + 1] == '_' ? 2 : 1;
		} else if (s[i] == '-') {
			while (i < n && s[i] == '-')
				i++;
		} else {
			return false;
		}
	}
}

static bool is_valid_path(const char *s)
{
	for (;;) {
		const char *slash = strchr(s, '/');

		if (!is_valid_component(s, slash != NULL ? (size_t)(slash - s) : strlen(s)))
			return false;
		if (slash == NULL)
			return true;
		s = slash + 1;
	}
}

/* Accepts ":PORT", or an empty string. */
static bool is_valid_port_suffix(const char *s)
{
	if (*s == 0)
		return true;
	if (*s++ != ':' || *s == 0)
		return false;
	while (*s >= '0' && *s <= '9')
		s++;
	return *s == 0;
}

static bool is_valid_domain(const char *s)
{
	if (*s == '[') {
		const char *end = strchr(s, ']');

		if (end == NULL || end == s + 1)
			return false;
		for (const char *p = s + 1; p < end; p++)
			if (!isxdigit((unsigned char)*p) && *p != ':')
				return false;
		return is_valid_port_suffix(end + 1);
	}
	for (;;) {
		const char *start = s;

		while (is_alnum(*s) || *s == '-')
			s++;
		if (s == start || *start == '-' || s[-1] == '-')
			return false;
		if (*s != '.')
			return is_valid_port_suffix(s);
		s++;
	}
}

static bool is_valid_tag(const char *s)
{
	size_t n = strlen(s);

	if (n == 0 || n > TAG_MAX_LEN || (!is_alnum(*s) && *s != '_'))
		return false;
	for (; *s != 0; s++)
		if (!is_alnum(*s) && *s != '_' && *s != '.' && *s != '-')
			return false;
	return true;
}

bool img_digest_is_sha256(const char *s)
{
	const char *hex = sw_skip_prefix(s, "sha256:");

	return hex != NULL && strlen(hex) == 64 && is_lower_hex(hex, 64);
}

bool img_digest_is_valid(const char *s)
{
	const char *colon = strchr(s, ':');
	size_t hex_len;

	if (colon == NULL || colon == s)
		return false;
	for (const char *p = s; p < colon; p++) {
		bool is_separator = strchr("-_+.", *p) != NULL;

		if (!is_alnum(*p) && !is_separator)
			return false;
		if (is_separator && (p == s || p + 1 == colon || !is_alnum(p[1])))
			return false;
	}
	if (sw_skip_prefix(s, "sha256:") != NULL)
		return img_digest_is_sha256(s);
	hex_len = strlen(colon + 1);
	if (sw_skip_prefix(s, "sha512:") != NULL)
		return hex_len == 128 && is_lower_hex(colon + 1, hex_len);
	if (hex_len < 32)
		return false;
	for (const char *p = colon + 1; *p != 0; p++)
		if (!isxdigit((unsigned char)*p))
			return false;
	return true;
}

static int fail_invalid_ref(struct sw_error *err, const char *reference, const char *reason)
{
	return sw_fail(err, SW_EINVAL, "image reference \"%.200s\": %s", reference, reason);
}

/* Removes "@digest" and ":tag" from `name` (a copy of `reference`), and stores them in *r. */
static int split_off_tag_and_digest(const char *reference, char *name, struct img_ref *r,
				    struct sw_error *err)
{
	char *at_sign = strchr(name, '@');
	char *slash, *colon;

	if (at_sign != NULL) {
		*at_sign = 0;
		if (!img_digest_is_valid(at_sign + 1))
			return fail_invalid_ref(err, reference,
						"expected a digest (sha256:…) after the @");
		r->digest = sw_strdup(at_sign + 1);
	}
	slash = strrchr(name, '/');
	colon = strrchr(slash != NULL ? slash : name, ':');
	if (colon != NULL) {
		*colon = 0;
		if (!is_valid_tag(colon + 1))
			return fail_invalid_ref(err, reference, "invalid tag");
		r->tag = sw_strdup(colon + 1);
	}
	return 0;
}

static int check_path(const char *reference, const struct img_ref *r, struct sw_error *err)
{
	if (*r->path == 0)
		return fail_invalid_ref(err, reference,
					"repository name must have at least one component");
	for (const char *p = r->path; *p != 0; p++)
		if (*p >= 'A' && *p <= 'Z')
			return fail_invalid_ref(err, reference,
						"repository name must be lowercase");
	if (!is_valid_path(r->path))
		return fail_invalid_ref(err, reference, "invalid reference format");
	if (strlen(r->path) > REPOSITORY_MAX_LEN)
		return fail_invalid_ref(err, reference,
					"repository name must not be more than 255 characters");
	return 0;
}

int img_ref_parse_without_defaults(const char *s, struct img_ref *ret, struct sw_error *err)
{
	struct img_ref r = {0};
	sw_autofree char *name = NULL;
	char *slash;
	int rc;

	if (strlen(s) > REF_MAX_LEN)
		return fail_invalid_ref(err, s, "longer than 1024 characters");
	name = sw_strdup(s);
	if (*name == 0)
		return fail_invalid_ref(err, s, "repository name must have at least one component");
	rc = split_off_tag_and_digest(s, name, &r, err);
	if (rc == 0 && *name == 0)
		rc = fail_invalid_ref(err, s, "invalid reference format");
	if (rc == 0) {
		slash = strchr(name, '/');
		if (slash != NULL)
			*slash = 0;
		if (slash != NULL && is_valid_domain(name)) {
			r.domain = sw_strdup(name);
			r.path = sw_strdup(slash + 1);
		} else {
			if (slash != NULL)
				*slash = '/';
			r.domain = sw_strdup("");
			r.path = sw_strdup(name);
		}
		rc = check_path(s, &r, err);
	}
	if (rc < 0) {
		img_ref_fini(&r);
		return rc;
	}
	*ret = r;
	return 0;
}

/* Whether `s`, the text before the first slash, is a registry host rather than a path component. */
static bool looks_like_host(const char *s)
{
	if (strpbrk(s, ".:") != NULL || sw_streq(s, "localhost"))
		return true;
	for (; *s != 0; s++)
		if (*s >= 'A' && *s <= 'Z')
			return true;
	return false;
}

int img_ref_parse(const char *s, struct img_ref *ret, struct sw_error *err)
{
	struct img_ref r = {0};
	sw_autofree char *name = NULL;
	char *slash, *rest;
	int rc;

	if (strlen(s) > REF_MAX_LEN)
		return fail_invalid_ref(err, s, "longer than 1024 characters");
	if (strlen(s) == 64 && is_lower_hex(s, 64))
		return fail_invalid_ref(err, s,
					"a string of 64 hexadecimal digits is an ID, not a name");
	name = sw_strdup(s);
	rc = split_off_tag_and_digest(s, name, &r, err);
	if (rc < 0)
		goto fail;
	slash = strchr(name, '/');
	rest = name;
	if (slash != NULL) {
		*slash = 0;
		if (looks_like_host(name)) {
			r.domain =
				sw_strdup(sw_streq(name, "index.docker.io") ? "docker.io" : name);
			rest = slash + 1;
		} else {
			*slash = '/';
		}
	}
	if (r.domain == NULL)
		r.domain = sw_strdup("docker.io");
	if (sw_streq(r.domain, "docker.io") && strchr(rest, '/') == NULL && *rest != 0)
		r.path = sw_asprintf("library/%s", rest);
	else
		r.path = sw_strdup(rest);
	if (!is_valid_domain(r.domain))
		rc = fail_invalid_ref(err, s, "invalid reference format (bad registry host)");
	else
		rc = check_path(s, &r, err);
	if (rc < 0)
		goto fail;
	*ret = r;
	return 0;
fail:
	img_ref_fini(&r);
	return rc;
}

int img_ref_parse_canonical(const char *s, struct img_ref *ret, struct sw_error *err)
{
	int rc = img_ref_parse(s, ret, err);

	if (rc < 0)
		return rc;
	if (ret->digest != NULL) {
		free(take_ptr(&ret->tag));
	} else if (ret->tag == NULL) {
		ret->tag = sw_strdup("latest");
	}
	return 0;
}

static char *format_reference(const char *domain, const char *path, const struct img_ref *r)
{
	return sw_asprintf("%s%s%s%s%s%s%s", domain, *domain != 0 ? "/" : "", path,
			   r->tag != NULL ? ":" : "", r->tag != NULL ? r->tag : "",
			   r->digest != NULL ? "@" : "", r->digest != NULL ? r->digest : "");
}

char *img_ref_format_repository(const struct img_ref *r)
{
	return sw_asprintf("%s/%s", r->domain, r->path);
}

char *img_ref_format_full(const struct img_ref *r)
{
	return format_reference(r->domain, r->path, r);
}

char *img_ref_format_short(const struct img_ref *r)
{
	const char *official_name = sw_skip_prefix(r->path, "library/");

	if (!sw_streq(r->domain, "docker.io"))
		return format_reference(r->domain, r->path, r);
	return format_reference("",
				official_name != NULL && strchr(official_name, '/') == NULL
					? official_name
					: r->path,
				r);
}
