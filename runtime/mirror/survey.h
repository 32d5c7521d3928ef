/** Takes the quick prints of a stretch of a large file, on several processors. */
#pragma once

#include "runtime/mirror/quick_print.h"

enum { SURVEY_BLOCKS_MAX = 4096 };

enum block_state {
	BLOCK_UNREAD, /* the caller must read it, and meets any error then */
	BLOCK_ZERO,
	BLOCK_PRINTED,
};

struct surveyed_block {
	struct quick_print print;
	enum block_state state;
};

struct survey {
	int fd;
	uint64_t offset;  /* where the stretch begins in `fd` */
	uint64_t n_bytes; /* in SURVEY_BLOCKS_MAX blocks at most */
	const struct quick_key *key;
	struct surveyed_block *blocks; /* gets one entry for each */
};

/** Counts the processors, which a confined process can no longer do. */
void survey_init(void);
/** Whether a survey is faster than reading the file on one thread. */
bool survey_is_worthwhile(uint64_t file_size);
void survey_take(const struct survey *survey);

bool block_is_zero(const uint8_t *p, size_t n);
