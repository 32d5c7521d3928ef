/** Refuses an operator's change if it asks for routes that can't be served. */
#pragma once

#include "manager/store/tx.h"

/** Whether the transaction changes what http_check_tx looks at, so that it must run alone. */
bool http_tx_makes_claims(const struct store_tx *tx);
/** An error about one route begins with "service NAME: x-http HOST/PATH: ". */
int http_check_tx(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/** Warns about the Traefik labels of these services that will not be served. */
void http_add_warnings(const struct store_tx *tx, const uint64_t *service_ids, size_t n,
		       char ***warnings, size_t *n_warnings);
/** Returns each HOST/PATH that is served now, but not after the transaction. The caller frees it. */
char **http_list_removed_routes(const struct store_tx *tx);
