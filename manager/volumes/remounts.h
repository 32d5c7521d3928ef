/** Finds the mounts that a change gives another source while the old one holds data. */
#pragma once

#include "manager/store/tx.h"

/** Adds a warning for each such mount of the services, as `tx` has them, unless its files are carried. */
void remounts_warn(const struct store_tx *tx, const uint64_t *service_ids, size_t n_services,
		   char ***warnings, size_t *n_warnings);
/**
 * Has the files of each copied to its new source, and adds a line that says so. If `tx` changes no
 * source, this goes by the services' last update, so that it can follow the warning.
 */
int remounts_carry(struct store_tx *tx, const uint64_t *service_ids, size_t n_services,
		   char ***lines, size_t *n_lines, struct sw_error *err) SW_MUST_CHECK;
