#include "runtime/project/facts.h"

#include "base/clock.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "proto/msg.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

enum { MEASURE_MS = 1000, TEXT_MAX_BYTES = 1 << 20 };

static void add_text_digest(const char *path, Pb__PathFacts *facts)
{
	sw_autofree char *text = NULL;
	uint8_t digest[SW_SHA256_SIZE];
	size_t n = 0;

	if (sw_read_file(path, TEXT_MAX_BYTES, &text, &n, NULL) != 0 || n == 0 ||
	    memchr(text, 0, n) != NULL)
		return;
	sw_sha256_of(text, n, digest);
	facts->text_digest = (ProtobufCBinaryData){sizeof digest, sw_memdup(digest, sizeof digest)};
}

Pb__PathFacts *path_facts_of(const char *path)
{
	struct sw_tree_usage usage = {0};
	Pb__PathFacts *facts;
	struct stat st;

	if (stat(path, &st) != 0)
		return NULL;
	facts = msg_new(&pb__path_facts__descriptor);
	facts->is_directory = S_ISDIR(st.st_mode);
	usage.written_ms = (int64_t)st.st_mtime * 1000;
	if (facts->is_directory) {
		sw_measure_tree(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
				sw_mono_ms() + MEASURE_MS, &usage);
	} else if (S_ISREG(st.st_mode)) {
		usage.n_bytes = (uint64_t)st.st_size;
		add_text_digest(path, facts);
	}
	facts->n_bytes = usage.n_bytes;
	facts->written_ms = usage.written_ms;
	facts->is_partly_measured = usage.is_partial;
	return facts;
}
