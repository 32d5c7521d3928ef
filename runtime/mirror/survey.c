#include "runtime/mirror/survey.h"

#include "base/assert.h"
#include "base/mem.h"

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

enum {
	THREADS_MAX = 8,
	FILE_MIN_BYTES = 4 << 20,
	/* A thread reads this much in a row, so that the kernel still reads ahead for it. */
	STRIDE_BYTES = 2 << 20,
	/* What it has read must still be in the processor's cache when it is hashed. */
	READ_BYTES = 8 * MIRROR_BLOCK_BYTES,
};

static unsigned n_threads = 1;

struct crew {
	const struct survey *survey;
	_Atomic uint64_t next_position; /* of the first stride that no thread has taken */
};

void survey_init(void)
{
	cpu_set_t cpus;

	if (sched_getaffinity(0, sizeof cpus, &cpus) == 0)
		n_threads = (unsigned)MIN(CPU_COUNT(&cpus), THREADS_MAX);
}

bool survey_is_worthwhile(uint64_t file_size)
{
	return n_threads > 1 && file_size >= FILE_MIN_BYTES;
}

bool block_is_zero(const uint8_t *p, size_t n)
{
	return p[0] == 0 && memcmp(p, p + 1, n - 1) == 0;
}

/* A read that fails or falls short leaves its blocks unread. */
static void read_blocks(const struct survey *s, uint8_t *buffer, uint64_t position, size_t n)
{
	if (pread(s->fd, buffer, n, (off_t)(s->offset + position)) != (ssize_t)n)
		return;
	for (size_t at = 0; at < n; at += MIRROR_BLOCK_BYTES) {
		struct surveyed_block *b = &s->blocks[(position + at) / MIRROR_BLOCK_BYTES];
		size_t size = MIN(n - at, MIRROR_BLOCK_BYTES);

		b->state = block_is_zero(buffer + at, size) ? BLOCK_ZERO : BLOCK_PRINTED;
		if (b->state == BLOCK_PRINTED)
			b->print = quick_print_of(s->key, buffer + at, size);
	}
}

static bool is_hole(const struct survey *s, uint64_t start, uint64_t end)
{
	off_t data = lseek(s->fd, (off_t)(s->offset + start), SEEK_DATA);

	return data >= 0 ? (uint64_t)data >= s->offset + end : errno == ENXIO;
}

static void read_stride(const struct survey *s, uint8_t *buffer, uint64_t start, uint64_t end)
{
	if (is_hole(s, start, end)) {
		for (uint64_t at = start; at < end; at += MIRROR_BLOCK_BYTES)
			s->blocks[at / MIRROR_BLOCK_BYTES].state = BLOCK_ZERO;
		return;
	}
	for (uint64_t at = start; at < end; at += READ_BYTES)
		read_blocks(s, buffer, at, MIN(end - at, READ_BYTES));
}

static void *take_strides(void *arg)
{
	struct crew *crew = arg;
	const struct survey *s = crew->survey;
	_Alignas(4096) uint8_t buffer[READ_BYTES];
	uint64_t start;

	while ((start = atomic_fetch_add(&crew->next_position, STRIDE_BYTES)) < s->n_bytes)
		read_stride(s, buffer, start, MIN(start + STRIDE_BYTES, s->n_bytes));
	return NULL;
}

/* The calling thread takes part, so a thread that can't be started only costs time. */
void survey_take(const struct survey *survey)
{
	struct crew crew = {survey};
	pthread_t helpers[THREADS_MAX];
	unsigned n_helpers = 0;
	uint64_t n_blocks = howmany(survey->n_bytes, MIRROR_BLOCK_BYTES);

	SW_ASSERT(n_blocks <= SURVEY_BLOCKS_MAX);
	memset(survey->blocks, 0, n_blocks * sizeof *survey->blocks);
	while (n_helpers + 1 < n_threads &&
	       pthread_create(&helpers[n_helpers], NULL, take_strides, &crew) == 0)
		n_helpers++;
	(void)take_strides(&crew);
	while (n_helpers > 0)
		pthread_join(helpers[--n_helpers], NULL);
}
