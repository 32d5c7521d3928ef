/* What the encoder and the decoder of deltas (delta.h) agree on. */
#pragma once

#include "base/mem.h"
#include "runtime/image/delta.h"

#include <fcntl.h>

enum {
	DELTA_RECORD_MAX_BYTES = 128 << 10, /* of the archive */
	DELTA_PATH_MAX_LEN = 4095,
	DELTA_WINDOW_LOG_MAX = 20, /* a sender can't make zstd keep more than 1 MiB */
};

struct delta_header {  /* begins each record; the numbers are little-endian */
	uint32_t size; /* how many bytes of the archive the record stands for */
	/* If 0, those bytes follow. Otherwise, the path of a file that holds them does. */
	uint16_t path_len;
	uint16_t base;   /* the index of the base that has the file */
	uint64_t offset; /* in the file */
};
_Static_assert(sizeof(struct delta_header) == 16, "the header is sent as it is");

/* A base that is missing gets -1. */
static inline void delta_open_bases(const struct img_delta_bases *bases,
				    int ret_fds[IMG_DELTA_BASES_MAX])
{
	for (size_t i = 0; i < IMG_DELTA_BASES_MAX; i++) {
		ret_fds[i] = -1;
		if (i < bases->n && bases->dirs[i] != NULL)
			ret_fds[i] = open(bases->dirs[i], O_PATH | O_DIRECTORY | O_CLOEXEC);
	}
}

static inline void delta_close_bases(int fds[IMG_DELTA_BASES_MAX])
{
	for (size_t i = 0; i < IMG_DELTA_BASES_MAX; i++)
		sw_close_fd(&fds[i]);
}
