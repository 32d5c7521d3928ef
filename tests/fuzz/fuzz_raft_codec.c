// links: consensus
// seeds: samples raft_frames
// mutations: 8000
/*
 * Fuzzes the decoder for the Raft frames that managers exchange. Decoding must terminate.
 * Re-encoding a decoded frame must preserve its size, type and term.
 */
#include "base/assert.h"
#include "manager/consensus/codec.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct sw_buf out = SW_BUF_INIT(8 * 1024 * 1024);
	struct consensus_frame frame, round_tripped;

	if (consensus_frame_decode(p, n, &frame, NULL) != 0)
		return 0;
	consensus_frame_encode(&frame, &out);
	SW_ASSERT(out.len == n);
	SW_ASSERT(consensus_frame_decode((uint8_t *)out.data, out.len, &round_tripped, NULL) == 0);
	SW_ASSERT(round_tripped.type == frame.type && round_tripped.term == frame.term);
	consensus_frame_fini(&round_tripped);
	consensus_frame_fini(&frame);
	sw_buf_fini(&out);
	return 0;
}
