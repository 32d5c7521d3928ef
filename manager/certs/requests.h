/** What an operator's change means for certificates. This module does no I/O. */
#pragma once

#include "manager/store/tx.h"

/**
 * Refuses a transaction that leaves a route without the usable secret that it names, or the
 * cluster without its external account binding. Errors about a route begin as those of
 * http_check_tx do.
 */
int certs_check_tx(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/**
 * Reads an external account binding as "KEYID:HMAC-KEY". `secret` is the one called `name`, or NULL.
 * Free *ret with pki_free_secret. An error never quotes the secret.
 */
int certs_read_binding(const char *name, const Pb__Secret *secret, char **ret,
		       struct sw_error *err) SW_MUST_CHECK;
/** Ends the pauses that follow failed attempts for the service's hosts. The limits still apply. */
void certs_retry_service(struct store_tx *tx, const Pb__ServiceSpec *spec);
