/**
 * Checks and reads what guards a route or redirects it: address ranges, users, rates and targets.
 * This module does no I/O.
 */
#pragma once

#include "base/error.h"
#include "proto/routing.pb-c.h"

#include <stdbool.h>

enum {
	HTTP_ALLOW_MAX = 64,    /* ranges for one route */
	HTTP_TRUSTED_MAX = 512, /* ranges of trusted proxies */
	HTTP_USERS_MAX_BYTES = 4096,
	HTTP_RATE_MAX = 1000000,
};
#define HTTP_BCRYPT_COST_MAX "14" /* checking a password then takes about a second */

/** Whether the text is an IPv4 or IPv6 address, with or without a prefix length. */
bool http_is_range(const char *text);
int http_check_ranges(char *const *ranges, size_t n, size_t max,
		      struct sw_error *err) SW_MUST_CHECK;
/** Whether the text is NAME:HASH, with a hash that the nodes can check. */
bool http_is_user(const char *text);
/**
 * Reads a secret with one NAME:PASSWORD or NAME:HASH per line, and returns at least one NAME:HASH.
 * The caller frees the list. No message quotes the secret.
 */
int http_parse_users(const uint8_t *data, size_t n, char ***ret,
		     struct sw_error *err) SW_MUST_CHECK;

/** Reads text such as "100/m". The caller frees *ret. */
int http_parse_rate(const char *text, Pb__HttpRate **ret, struct sw_error *err) SW_MUST_CHECK;
bool http_rate_is_valid(const Pb__HttpRate *rate);

/** Accepts [SCHEME://]HOST[:PORT][/PATH], without a last slash. */
int http_check_location(const char *location, struct sw_error *err) SW_MUST_CHECK;
/**
 * Accepts the regular expressions that mean the same to Traefik and to the proxy, and that can't
 * take exponential time.
 */
int http_check_redirect(const Pb__HttpRedirect *redirect, struct sw_error *err) SW_MUST_CHECK;
