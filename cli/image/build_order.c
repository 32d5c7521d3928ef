#include "cli/image/build_order.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "proto/image_name.h"
#include "runtime/builder/front/dockerfile.h"

#include <strings.h>

#define SEPARATORS " \t\r\n,=\"'\\"

static const char *nth_name(const struct compose_build *b, size_t n)
{
	if (n == 0)
		return b->image;
	return b->tags != NULL ? b->tags[n - 1] : NULL;
}

bool builds_share_name(const struct compose_build *a, const struct compose_build *b)
{
	for (size_t i = 0; nth_name(a, i) != NULL; i++)
		for (size_t k = 0; nth_name(b, k) != NULL; k++)
			if (image_equal_ignoring_digest(nth_name(a, i), nth_name(b, k)))
				return true;
	return false;
}

/* Returns "web" for "example.com/shop/web:${TAG}". The rest is often made of variables. */
static char *stem_of(const char *reference)
{
	const char *slash = strrchr(reference, '/'), *name = slash != NULL ? slash + 1 : reference;

	return sw_strndup(name, strcspn(name, ":@"));
}

static bool may_name(const char *reference, const struct compose_build *b)
{
	sw_autofree char *stem = stem_of(reference);

	for (size_t i = 0; nth_name(b, i) != NULL; i++) {
		sw_autofree char *other = stem_of(nth_name(b, i));

		if (sw_streq(stem, other))
			return true;
	}
	return strpbrk(stem, "$}") != NULL;
}

/* Returns NULL if it is not on this machine, or can't be read; the build itself reports that. */
static char *read_dockerfile(const struct compose_build *b)
{
	const char *name = *b->dockerfile != 0 ? b->dockerfile : "Dockerfile";
	sw_autofree char *path =
		*name == '/' ? sw_strdup(name) : sw_asprintf("%s/%s", b->context, name);
	struct sw_error ignored;
	char *text = NULL;
	size_t n;

	if (*b->dockerfile_inline != 0)
		return sw_strdup(b->dockerfile_inline);
	return sw_text_read_file(path, BLD_FILE_MAX_BYTES, &text, &n, &ignored) == 0 ? text : NULL;
}

bool build_may_use(const struct compose_build *b, const struct compose_build *earlier)
{
	sw_autofree char *text = read_dockerfile(b);
	bool expects_image = false;
	char *rest = NULL;

	for (char **pair = b->contexts; pair != NULL && *pair != NULL; pair++)
		if (strstr(*pair, "=docker-image://") != NULL && may_name(*pair, earlier))
			return true;
	if (text == NULL)
		return true;
	/* An image follows FROM, --from= or a mount's from=. */
	for (const char *word = strtok_r(text, SEPARATORS, &rest); word != NULL;
	     word = strtok_r(NULL, SEPARATORS, &rest)) {
		if (expects_image && sw_streq(word, "--platform")) {
			(void)strtok_r(NULL, SEPARATORS, &rest);
			continue;
		}
		if (expects_image && may_name(word, earlier))
			return true;
		expects_image = strcasecmp(word, "from") == 0 || sw_streq(word, "--from");
	}
	return false;
}
