/* Uses libseccomp to compile a seccomp profile (JSON) into a BPF program, and caches the result. */
#include "runtime/container/seccomp_cache.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "runtime/container/seccomp_recent.h"

#include <ctype.h>
#include <errno.h>
#include <seccomp.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

/*
 * Containers with the same capabilities get the same seccomp profile, so a host sees just a handful
 * of profiles. The cache can therefore be small.
 */
enum { CACHED_PROFILES_MAX = 32 };
enum { PROGRAM_MAX_BYTES = 1 << 20, ARCH_NAME_MAX = 32 };

struct rt_seccomp_cache {
	uv_mutex_t lock;
	struct sw_strmap programs; /* profile as JSON text -> BPF program in base64 */
};

struct rt_seccomp_cache *rt_seccomp_cache_new(void)
{
	struct rt_seccomp_cache *cache = sw_new(struct rt_seccomp_cache);

	SW_ASSERT(uv_mutex_init(&cache->lock) == 0);
	return cache;
}

void rt_seccomp_cache_free(struct rt_seccomp_cache *cache)
{
	if (cache == NULL)
		return;
	sw_strmap_fini(&cache->programs, free);
	uv_mutex_destroy(&cache->lock);
	free(cache);
}

static const char *get_string(const json_t *object, const char *key)
{
	const char *s = json_string_value(json_object_get(object, key));

	return s != NULL ? s : "";
}

static bool parse_action(const char *name, const json_t *errno_json, uint32_t *ret)
{
	bool is_errno = sw_streq(name, "SCMP_ACT_ERRNO");

	if (!is_errno && !sw_streq(name, "SCMP_ACT_ALLOW"))
		return false;
	*ret = !is_errno            ? SCMP_ACT_ALLOW
	       : errno_json != NULL ? SCMP_ACT_ERRNO((uint32_t)json_integer_value(errno_json))
				    : SCMP_ACT_ERRNO(EPERM);
	return true;
}

static bool parse_comparison(const char *name, enum scmp_compare *ret)
{
	static const struct {
		const char *name;
		enum scmp_compare op;
	} comparisons[] = {
		{"SCMP_CMP_NE", SCMP_CMP_NE},
		{"SCMP_CMP_LT", SCMP_CMP_LT},
		{"SCMP_CMP_LE", SCMP_CMP_LE},
		{"SCMP_CMP_EQ", SCMP_CMP_EQ},
		{"SCMP_CMP_GE", SCMP_CMP_GE},
		{"SCMP_CMP_GT", SCMP_CMP_GT},
		{"SCMP_CMP_MASKED_EQ", SCMP_CMP_MASKED_EQ},
	};

	for (size_t i = 0; i < SW_COUNT(comparisons); i++)
		if (sw_streq(comparisons[i].name, name)) {
			*ret = comparisons[i].op;
			return true;
		}
	return false;
}

/* Profiles use names like "SCMP_ARCH_X86_64", but libseccomp expects "x86_64". */
static bool add_arch(scmp_filter_ctx ctx, const char *name)
{
	const char *short_name = name != NULL ? sw_skip_prefix(name, "SCMP_ARCH_") : NULL;
	char lowercase_name[ARCH_NAME_MAX] = "";
	uint32_t arch_token;
	int rc;

	for (size_t i = 0;
	     short_name != NULL && short_name[i] != 0 && i + 1 < sizeof lowercase_name; i++)
		lowercase_name[i] = (char)tolower((unsigned char)short_name[i]);
	arch_token = seccomp_arch_resolve_name(lowercase_name);
	rc = arch_token != 0 ? seccomp_arch_add(ctx, arch_token) : -EINVAL;
	return rc == 0 || rc == -EEXIST;
}

/* Our profiles check at most one argument per rule. */
static bool add_rule(scmp_filter_ctx ctx, const json_t *rule)
{
	const json_t *names = json_object_get(rule, "names"), *args = json_object_get(rule, "args");
	struct scmp_arg_cmp cmp = {0};
	unsigned n_args = (unsigned)json_array_size(args);
	uint32_t action;

	if (!parse_action(get_string(rule, "action"), json_object_get(rule, "errnoRet"), &action) ||
	    n_args > 1)
		return false;
	if (n_args == 1) {
		const json_t *arg = json_array_get(args, 0);

		if (!parse_comparison(get_string(arg, "op"), &cmp.op))
			return false;
		cmp.arg = (unsigned)json_integer_value(json_object_get(arg, "index"));
		cmp.datum_a = (scmp_datum_t)json_integer_value(json_object_get(arg, "value"));
		cmp.datum_b = (scmp_datum_t)json_integer_value(json_object_get(arg, "valueTwo"));
	}
	for (size_t i = 0; i < json_array_size(names); i++) {
		int syscall_nr =
			seccomp_syscall_resolve_name(json_string_value(json_array_get(names, i)));

		/*
		 * Skip system calls that this version of libseccomp does not know, as the OCI
		 * runtime would. The prologue or the profile's default action applies to them.
		 */
		if (syscall_nr != __NR_SCMP_ERROR &&
		    seccomp_rule_add_array(ctx, action, syscall_nr, n_args, &cmp) < 0)
			return false;
	}
	return true;
}

static bool add_archs_and_rules(scmp_filter_ctx ctx, const json_t *profile)
{
	const json_t *archs = json_object_get(profile, "architectures");
	const json_t *rules = json_object_get(profile, "syscalls");

	for (size_t i = 0; i < json_array_size(archs); i++)
		if (!add_arch(ctx, json_string_value(json_array_get(archs, i))))
			return false;
	for (size_t i = 0; i < json_array_size(rules); i++)
		if (!add_rule(ctx, json_array_get(rules, i)))
			return false;
	return true;
}

/* Returns the BPF program in base64. libseccomp can export it only to a file, hence the memfd. */
static char *export_program(scmp_filter_ctx ctx, const json_t *profile)
{
	struct sock_filter prologue[RT_SECCOMP_PROLOGUE_MAX];
	size_t prologue_bytes = rt_seccomp_write_prologue(profile, prologue) * sizeof *prologue;
	sw_autoclose int fd = memfd_create("seccomp", MFD_CLOEXEC);
	sw_autofree char *bytes = NULL;
	struct stat st;

	if (fd < 0 || sw_write_all(fd, prologue, prologue_bytes) < 0 ||
	    seccomp_export_bpf(ctx, fd) < 0 || fstat(fd, &st) < 0 || st.st_size <= 0 ||
	    st.st_size > PROGRAM_MAX_BYTES)
		return NULL;
	bytes = sw_new_n(char, (size_t)st.st_size);
	if (pread(fd, bytes, (size_t)st.st_size, 0) != st.st_size)
		return NULL;
	return sw_base64(bytes, (size_t)st.st_size);
}

static char *compile_profile(const json_t *profile)
{
	char *program = NULL;
	uint32_t action;
	scmp_filter_ctx ctx;

	if (!parse_action(get_string(profile, "defaultAction"),
			  json_object_get(profile, "defaultErrnoRet"), &action))
		return NULL;
	ctx = seccomp_init(action);
	if (ctx == NULL)
		return NULL;
	/*
	 * Arrange the rules as a binary tree instead of a list. This makes the program faster. It
	 * also speeds up loading, during which the kernel runs the program once for every system
	 * call number.
	 */
	(void)seccomp_attr_set(ctx, SCMP_FLTATR_CTL_OPTIMIZE, 2);
	if (add_archs_and_rules(ctx, profile))
		program = export_program(ctx, profile);
	seccomp_release(ctx);
	return program;
}

char *rt_seccomp_cache_get(struct rt_seccomp_cache *cache, const json_t *profile)
{
	sw_autofree char *key = json_dumps(profile, JSON_COMPACT);
	char *program;

	if (key == NULL)
		return NULL;
	uv_mutex_lock(&cache->lock);
	program = sw_strdup(sw_strmap_get(&cache->programs, key));
	if (program == NULL) {
		program = compile_profile(profile);
		if (program != NULL && cache->programs.n_entries < CACHED_PROFILES_MAX)
			sw_strmap_set(&cache->programs, key, sw_strdup(program));
	}
	uv_mutex_unlock(&cache->lock);
	return program;
}
