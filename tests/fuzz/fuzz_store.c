// links: store
// seeds: samples store_commands
// mutations: 8000
/*
 * Fuzzes the managers' store. Each input is used twice: first as a Raft log entry, and then as a
 * snapshot. An entry that is refused must leave the store unchanged.
 */
#include "base/assert.h"
#include "manager/store/store.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct store *s = store_new();
	uint64_t digest_before = store_digest(s);
	struct sw_error err;

	if (store_apply(s, 1, p, n, &err) != 0)
		SW_ASSERT(store_digest(s) == digest_before);
	(void)!store_restore(s, p, n, &err);
	store_free(s);
	return 0;
}
