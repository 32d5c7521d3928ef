/**
 * Access control for the dashboard: decides whether a request comes from the dashboard's own web
 * page, and which of the page's RPC calls are forwarded to the managers. This module does no I/O.
 */
#pragma once

#include "proto/control.pb-c.h"

#include <stdbool.h>

/**
 * Whether the Host header refers to this server. Refusing all other hosts prevents DNS rebinding
 * attacks.
 */
bool is_host_allowed(const char *host, unsigned port);
/** Whether the Origin header is "http://" followed by `host`, the request's Host header. */
bool is_origin_allowed(const char *origin, const char *host);

/** ALLOW_IN_WRITE_MODE permits a call only if the dashboard was started with --write. */
enum access_policy { ALLOW_NEVER, ALLOW_IN_WRITE_MODE, ALLOW_ALWAYS };

/** Decides whether the page may make this call. `request` must have the method's request type. */
enum access_policy access_policy_for_call(const char *method, const ProtobufCMessage *request);
/**
 * Returns the message descriptor for `kind`, or NULL if the page may not list or watch that kind.
 */
const ProtobufCMessageDescriptor *descriptor_if_kind_is_allowed(Pb__Kind kind);
