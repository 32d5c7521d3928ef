// links: compose
// seeds: files tests/apps/*/compose.yml deploy/board/compose.yaml deploy/shop/stack.yml
// seeds: matches tests/data/stack_files/*.txt ^load (.+)
// seeds: matches tests/compare/*/*.txt (?s)^--- compose.yml\n(.*?)^---
// seeds: matches tests/data/http_sites/*.txt ^deploy \w+ (.+)
// words: cli/compose/*.c
// mutations: 2000
/*
 * Fuzzes the stack file loader. The input has up to four parts, separated by form feeds: a stack
 * file, two more files for use with `include` or `extends`, and a .env file. Loading must
 * terminate, either with a complete result or with an error message.
 */
#include "base/assert.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/compose.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

enum { ENV_PART = 3 }; /* index of the part that holds the .env file */

struct input {
	const char *part[ENV_PART + 1];
	size_t len[ENV_PART + 1], n_parts;
};

static struct input split_input(const char *p, size_t n)
{
	struct input in = {0};

	for (const char *end = p + n; in.n_parts <= ENV_PART; in.n_parts++) {
		const char *separator =
			in.n_parts < ENV_PART ? memchr(p, '\f', (size_t)(end - p)) : NULL;

		in.part[in.n_parts] = p;
		in.len[in.n_parts] = (size_t)((separator ? separator : end) - p);
		if (separator == NULL) {
			in.n_parts++;
			break;
		}
		p = separator + 1;
	}
	return in;
}

/*
 * Pretends to read `path`, and returns one part of the input instead. A .env file gets part 3. For
 * other files, the part number is the character code of the name's first letter, modulo 3: c.yml
 * gets part 0, a.yml gets part 1, and b.yml gets part 2.
 */
static int fake_read(void *arg, const char *path, size_t max, char **ret, size_t *ret_n,
		     struct sw_error *err)
{
	const struct input *in = arg;
	const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
	size_t part_index =
		sw_streq(name, ".env") ? ENV_PART : (size_t)(unsigned char)*name % ENV_PART;

	if (part_index < ENV_PART && part_index >= in->n_parts)
		part_index = 0;
	if (part_index >= in->n_parts || *name == 0)
		return sw_fail(err, SW_ENOTFOUND, "open %s: no such file", path);
	*ret_n = in->len[part_index] < max ? in->len[part_index] : max;
	*ret = sw_strndup(in->part[part_index], *ret_n);
	return 0;
}

static const char *fake_getenv(void *arg, const char *name)
{
	(void)arg;
	return sw_streq(name, "SET") ? "value" : NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const char *const files[] = {"c.yml", "a.yml"}, *const profiles[] = {"p"};
	struct input in = split_input((const char *)p, n);
	struct compose_options options = {.files = files,
					  .n_files = 1 + (n & 1),
					  .profiles = profiles,
					  .n_profiles = 1,
					  .name = "f",
					  .working_dir = "/w",
					  .getenv = fake_getenv,
					  .read = fake_read,
					  .arg = &in,
					  .config_format = COMPOSE_YAML};
	struct compose_result result;

	if (memchr(p, 0, n))
		return 0;
	if (compose_load(&options, &result) == 0)
		SW_ASSERT(result.spec != NULL && result.config != NULL && result.n_errors == 0);
	else
		SW_ASSERT(result.spec == NULL && result.n_errors > 0 && *result.diagnostics);
	compose_result_fini(&result);
	/* `compose config` can print what no conversion has checked. */
	options.compose_rules = true;
	options.skip_stack_spec = true;
	options.no_interpolation = (n & 2) != 0;
	options.skip_env_files = (n & 4) != 0;
	options.style = (struct compose_config_style){.is_project = true, .is_model = true};
	if (compose_load(&options, &result) == 0)
		SW_ASSERT(result.config != NULL);
	compose_result_fini(&result);
	return 0;
}
