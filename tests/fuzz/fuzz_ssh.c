// links: cli
// seeds: strings tests/unit/test_ssh.c
// mutations: 8000
/* Fuzzes ssh destinations, which must survive being saved as URLs, and a release's SHA256SUMS. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/ssh/release_index.h"
#include "cli/tunnel/destination.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_autofree char *text = sw_strndup((const char *)data, n);
	sw_autofree char *index = sw_asprintf("%064d  swarm_%s_linux_amd64.tar.gz", 0, text);
	sw_autofree char *version = release_index_newest(index);
	struct ssh_destination first, second;
	struct release_files files;

	if (ssh_destination_parse(text, &first, NULL) == 0 &&
	    (ssh_destination_parse(first.url, &second, NULL) != 0 ||
	     !sw_streq(first.login, second.login) || !sw_streq(first.port, second.port)))
		__builtin_trap();
	if (version != NULL &&
	    release_index_select(index, version, "archive", "amd64", &files, NULL) == 0 &&
	    strpbrk(files.items[0].name, "/ ;$'\"`") != NULL)
		__builtin_trap();
	return 0;
}
