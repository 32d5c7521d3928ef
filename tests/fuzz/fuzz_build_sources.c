// links: front
// seeds: matches tests/data/build*/*.txt ((?:https?://|git[@:]|linux/)\S+)
// words: runtime/builder/front/url.c runtime/builder/front/platform.c
// mutations: 8000
/* Fuzzes the parsers of a build's URLs and platforms, and the following of links. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/front/links.h"
#include "runtime/builder/front/platform.h"
#include "runtime/builder/front/url.h"

enum { TEXT_MAX_BYTES = 300 };

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static void check_url(const char *text)
{
	sw_autofree char *name = bld_url_file_name(text), *shown = bld_url_without_login(text);
	sw_auto(bld_git_url) struct bld_git_url url = {0};

	SW_ASSERT(*name != 0 && strchr(name, '/') == NULL && !sw_streq(name, ".."));
	SW_ASSERT(strlen(shown) <= strlen(text));
	if (bld_git_url_parse(text, &url, NULL) == 0)
		SW_ASSERT(bld_url_is_git(url.remote) && *url.remote != '-' && *url.ref != '-');
}

static void check_platform(const char *text)
{
	const struct bld_platform host = bld_platform_of("amd64", NULL);
	struct bld_platform platform;

	if (bld_platform_parse(text, &host, &platform, NULL) == 0)
		SW_ASSERT(*platform.arch != 0 && strstr(platform.name, platform.arch) != NULL);
}

/* Every name that ends in "s" is a link to `target`. */
static int read_link(void *target, const char *path, char **ret, struct sw_error *err)
{
	sw_autofree char *clean = bld_path_in_tree(path);

	(void)err;
	SW_ASSERT(sw_streq(clean, path));
	if (sw_ends_with(path, "s"))
		*ret = sw_strdup(target);
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	sw_autofree char *text =
		sw_strndup(n > 0 ? (const char *)p : "", n < TEXT_MAX_BYTES ? n : TEXT_MAX_BYTES);
	sw_autofree char *path = NULL;

	check_url(text);
	check_platform(text);
	if (bld_follow_links(text, read_link, text + strlen(text) / 2, &path, NULL) == 0)
		SW_ASSERT(*path != '/' && !sw_ends_with(path, "s"));
	return 0;
}
