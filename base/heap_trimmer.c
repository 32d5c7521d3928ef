#include "base/heap_trimmer.h"

#include "base/clock.h"
#include "base/mem.h"

#include <time.h>

#ifdef __GLIBC__
#include <malloc.h>
#endif

enum {
	PERIOD_MS = 5000,
	WORTHWHILE_BYTES = 2 << 20,
	BUSY_MS = PERIOD_MS / 3, /* a process that has used more would soon need the memory again */
	PAUSE_FACTOR = 200, /* a large heap takes long to look at, so that is done less often */
};

static void trim_if_worthwhile(struct sw_heap_trimmer *trimmer)
{
#ifdef __GLIBC__
	size_t free_bytes = mallinfo2().fordblks; /* includes what has been returned already */

	if (free_bytes > trimmer->least_free_bytes + WORTHWHILE_BYTES) {
		malloc_trim(0);
		trimmer->least_free_bytes = mallinfo2().fordblks;
	} else if (free_bytes < trimmer->least_free_bytes) {
		trimmer->least_free_bytes = free_bytes;
	}
#else
	(void)trimmer;
#endif
}

static void trimmer_on_timer(struct sw_timer *t)
{
	struct sw_heap_trimmer *trimmer = container_of(t, struct sw_heap_trimmer, timer);
	uint64_t cpu_ms = (uint64_t)clock() * 1000 / CLOCKS_PER_SEC, start_ms = sw_mono_ms();

	if (cpu_ms < trimmer->cpu_ms + BUSY_MS && start_ms >= trimmer->paused_until_ms) {
		trim_if_worthwhile(trimmer);
		trimmer->paused_until_ms = start_ms + (sw_mono_ms() - start_ms) * PAUSE_FACTOR;
	}
	trimmer->cpu_ms = cpu_ms;
	sw_timer_set(t, PERIOD_MS);
}

void sw_heap_trimmer_start(struct sw_heap_trimmer *trimmer, uv_loop_t *loop)
{
	sw_timer_init(&trimmer->timer, loop, NULL, trimmer_on_timer);
	uv_unref((uv_handle_t *)&trimmer->timer.uv);
	sw_timer_set(&trimmer->timer, PERIOD_MS);
}

void sw_heap_trimmer_stop(struct sw_heap_trimmer *trimmer)
{
	sw_timer_close(&trimmer->timer);
}
