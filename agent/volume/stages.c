#include "agent/volume/stages.h"

#include "base/assert.h"

static bool is_beyond(stage_record worker, unsigned stage)
{
	return worker >> stage > 1;
}

void stages_reach(stage_record *worker, unsigned stage)
{
	SW_ASSERT(stage > 0 && stage <= STAGE_LAST);
	if (!is_beyond(*worker, stage))
		*worker |= UINT64_C(1) << stage;
}

enum stage_verdict stages_judge(const stage_record *workers, size_t n, unsigned stage)
{
	enum stage_verdict verdict = STAGE_COMPLETE;

	for (size_t i = 0; i < n; i++) {
		if ((workers[i] >> stage & 1) != 0)
			continue;
		if (is_beyond(workers[i], stage))
			return STAGE_BROKEN;
		verdict = STAGE_AWAITED;
	}
	return verdict;
}

bool stages_are_past(const stage_record *workers, size_t n, unsigned stage)
{
	for (size_t i = 0; i < n; i++)
		if (workers[i] >> stage == 0)
			return false;
	return true;
}

uint64_t stages_patience_ms(uint64_t left_ms, uint64_t limit_ms)
{
	enum { MARGIN_MAX_MS = 500 };
	uint64_t margin_ms = limit_ms / 4 < MARGIN_MAX_MS ? limit_ms / 4 : MARGIN_MAX_MS;

	return left_ms > margin_ms ? left_ms - margin_ms : 0;
}
