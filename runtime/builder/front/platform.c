#include "runtime/builder/front/platform.h"

#include "base/mem.h"
#include "base/str.h"

#include <ctype.h>
#include <stdio.h>

enum { COMPONENT_MAX = 14 };

static const struct {
	const char *alias, *arch;
	const char *default_variant;
	const char *unnamed_variant; /* is left out of the platform's name */
} architectures[] = {
	{"amd64", "amd64", "", "v1"},   {"x86_64", "amd64", "", "v1"},
	{"x86-64", "amd64", "", "v1"},  {"arm64", "arm64", "", "v8"},
	{"aarch64", "arm64", "", "v8"}, {"arm", "arm", "v7", ""},
	{"armhf", "arm", "v7", ""},     {"armel", "arm", "v6", ""},
	{"386", "386", "", ""},         {"i386", "386", "", ""},
	{"ppc64le", "ppc64le", "", ""}, {"s390x", "s390x", "", ""},
	{"riscv64", "riscv64", "", ""}, {"loong64", "loong64", "", ""},
};

static int find_architecture(const char *alias)
{
	for (size_t i = 0; i < SW_COUNT(architectures); i++)
		if (sw_streq(architectures[i].alias, alias))
			return (int)i;
	return -1;
}

struct bld_platform bld_platform_of(const char *arch, const char *variant)
{
	int row = find_architecture(arch ?: "");
	struct bld_platform p = {0};

	if (row >= 0)
		arch = architectures[row].arch;
	if (sw_is_empty(variant))
		variant = row >= 0 ? architectures[row].default_variant : "";
	snprintf(p.arch, sizeof p.arch, "%.*s", COMPONENT_MAX, arch ?: "");
	snprintf(p.variant, sizeof p.variant, "%s%.*s", isdigit((unsigned char)*variant) ? "v" : "",
		 COMPONENT_MAX, variant);
	if (row >= 0 && sw_streq(p.variant, architectures[row].unnamed_variant))
		*p.variant = 0;
	snprintf(p.name, sizeof p.name, "linux/%s%s%s", p.arch, *p.variant != 0 ? "/" : "",
		 p.variant);
	return p;
}

static bool is_component(const char *s)
{
	size_t len = strspn(s, "abcdefghijklmnopqrstuvwxyz0123456789_.-");

	return len > 0 && len <= COMPONENT_MAX && s[len] == 0;
}

int bld_platform_parse(const char *text, const struct bld_platform *host, struct bld_platform *ret,
		       struct sw_error *err)
{
	sw_autofree char *lower = sw_strdup(text);
	sw_autostrv char **parts = NULL;
	size_t n;

	for (char *c = lower; *c != 0; c++)
		*c = (char)tolower((unsigned char)*c);
	parts = sw_strv_split(lower, '/');
	n = sw_strv_len(parts);
	if (*lower == 0 || sw_streq(lower, "linux"))
		*ret = *host;
	else if (find_architecture(lower) >= 0)
		*ret = bld_platform_of(lower, NULL);
	else if ((n == 2 || n == 3) && sw_streq(parts[0], "linux") && is_component(parts[1]) &&
		 is_component(parts[n - 1]))
		*ret = bld_platform_of(parts[1], parts[2]);
	else
		return sw_fail(
			err, SW_EINVAL,
			"platform \"%.60s\": expected one Linux platform, such as linux/arm64",
			text);
	return 0;
}

/* A processor runs the programs of earlier variants too. */
bool bld_platform_accepts(const struct bld_platform *wanted, const struct bld_platform *offered)
{
	return sw_streq(wanted->arch, offered->arch) &&
	       strcmp(offered->variant, wanted->variant) <= 0;
}

bool bld_platform_can_run(const struct bld_platform *host, const struct bld_platform *guest)
{
	return sw_streq(host->arch, guest->arch) ||
	       (sw_streq(host->arch, "amd64") && sw_streq(guest->arch, "386"));
}
