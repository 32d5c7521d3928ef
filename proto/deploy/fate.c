#include "proto/deploy/fate.h"

#include "base/buf.h"
#include "base/str.h"

#include <inttypes.h>

/* A container from an earlier release has no fingerprint, and the upgrade must not replace it. */
static bool has_other_fingerprint(const struct fate_facts *facts)
{
	return facts->deployed_fingerprint != 0 && facts->wanted_fingerprint != 0 &&
	       facts->deployed_fingerprint != facts->wanted_fingerprint;
}

enum fate fate_decide(const struct fate_facts *facts)
{
	bool is_outdated = facts->anchor_is_recreated || has_other_fingerprint(facts);

	if (facts->has_changed)
		return FATE_RECREATE;
	if (facts->is_selected && is_outdated && !facts->never_recreates)
		return FATE_RECREATE;
	if (facts->must_run || (facts->is_selected && facts->dependency_is_recreated))
		return FATE_RESTART;
	return FATE_LEAVE;
}

uint64_t fate_fingerprint(const char *untraced_hash, const uint64_t *anchor_lineage_ids, size_t n)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(SIZE_MAX);

	sw_buf_addf(&text, "%s", untraced_hash ?: "");
	for (size_t i = 0; i < n; i++)
		sw_buf_addf(&text, " %" PRIx64, anchor_lineage_ids[i]);
	return sw_hash_str(sw_buf_str(&text)) ?: 1;
}
