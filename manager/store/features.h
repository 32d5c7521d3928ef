/** Asks what the stored cluster's format version allows. */
#pragma once

#include "manager/store/store.h"
#include "proto/format_features.h"

static inline uint32_t store_format(const struct store *store)
{
	return format_version_of_cluster(store_cluster(store));
}

static inline bool store_has_feature(const struct store *store, enum format_feature feature)
{
	return format_has(store_format(store), feature);
}

/** Like format_require. */
SW_MUST_CHECK static inline int store_require_feature(const struct store *store,
						      enum format_feature feature, const char *what,
						      struct sw_error *err)
{
	return format_require(store_format(store), feature, what, err);
}
