// links: overlay
// seeds: samples saved_views
// mutations: 8000
/* Fuzzes the reader of the file in which an agent saves a network's view. */
#include "base/assert.h"
#include "overlay/saved_view.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct view *v = saved_view_parse(0, p, n);

	SW_ASSERT(v == NULL || (v->network != NULL && v->version == 0 &&
				ordered_map_count(&v->pending_addresses) == 0));
	view_free(v);
	return 0;
}
