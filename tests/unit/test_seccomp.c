// links: container
// with: lib/transcript.c
/*
 * Lists the system calls that the seccomp profile allows for each capability, and compares the
 * lists with those in tests/data/seccomp, so that no change to the profile goes unnoticed.
 */
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/profile.h"
#include "tests/lib/transcript.h"

static char **syscalls_allowed_with(const char *cap)
{
	json_t *caps = json_pack("[s]", cap), *profile = rt_seccomp_profile(caps);
	json_t *names =
		json_object_get(json_array_get(json_object_get(profile, "syscalls"), 0), "names");
	char **calls = NULL;

	for (size_t i = 0; i < json_array_size(names); i++)
		calls = sw_strv_add(calls, json_string_value(json_array_get(names, i)));
	json_decref(profile);
	json_decref(caps);
	return calls;
}

/*
 * Lists the extra system calls that `cap` allows, eight per line. If `cap` is "none", lists the
 * system calls that are always allowed.
 */
static void list_syscalls(struct transcript *t, const char *cap)
{
	sw_autostrv char **always_allowed = syscalls_allowed_with("none"),
			 **calls = syscalls_allowed_with(cap);
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 16);
	size_t n_skipped = sw_streq(cap, "none") ? 0 : sw_strv_len(always_allowed);
	unsigned n_listed = 0;

	for (char **c = calls + n_skipped; *c != NULL; c++)
		sw_buf_addf(&b, "%s%c", *c, ++n_listed % 8 == 0 || c[1] == NULL ? '\n' : ' ');
	transcript_add_result(t, "", sw_buf_str(&b));
}

int main(void)
{
	return transcript_replay_dir("seccomp", &(struct transcript_ops){.run = list_syscalls}) !=
	       0;
}
