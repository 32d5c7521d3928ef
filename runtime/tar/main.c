/* The entry point of swarm-tar, which reads and writes untrusted archives (see tar.h). */
#include "runtime/tar/tar.h"

#include "base/str.h"

#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

static int unpack_main(char **argv)
{
	struct tar_limits limits;
	uint64_t mode;

	if (!sw_parse_u64(argv[0], TAR_MODE_COUNT - 1, &mode) ||
	    !sw_parse_u64(argv[1], UINT64_MAX, &limits.max_bytes) ||
	    !sw_parse_u64(argv[2], UINT64_MAX, &limits.max_entries))
		return 2;
	return tar_unpack((enum tar_mode)mode, &limits);
}

int main(int argc, char **argv)
{
	/* Die if the parent exits, since no one would be left to read the result. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	signal(SIGPIPE, SIG_IGN);
	tar_drop_oom_protection();
	/*
	 * File names must pass through unchanged. When writing, libarchive alters non-ASCII names
	 * unless the locale is UTF-8. When reading, it composes accents if the locale is UTF-8, but
	 * keeps the bytes, with a warning, in the locale "C". The locale must be set before the
	 * chroot, or the C library would look for locales in the new root.
	 */
	if (argc == 3 && (sw_streq(argv[1], "out") || sw_streq(argv[1], "follow") ||
			  sw_streq(argv[1], "stat") || sw_streq(argv[1], "export")))
		(void)setlocale(LC_CTYPE, "C.UTF-8");
	if (argc == 5 && sw_streq(argv[1], "unpack"))
		_exit(unpack_main(argv + 2));
	if (argc == 3)
		_exit(tar_copy(argv[1], argv[2]));
	dprintf(STDERR_FILENO,
		"usage: %s unpack MODE MAX_BYTES MAX_ENTRIES | in|extract|out|follow|stat PATH\n",
		TAR_PROGRAM);
	return 2;
}
