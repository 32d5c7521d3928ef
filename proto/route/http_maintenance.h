/** Checks and describes the maintenance page (docs/operate/maintenance.md). This module does no I/O. */
#pragma once

#include "base/error.h"
#include "proto/routing.pb-c.h"

#include <stdbool.h>

enum { HTTP_MAINTENANCE_MAX_BYTES = 1024, HTTP_MAINTENANCE_RANGES_MAX = 16 };

/** The message of the page that a restore shows. Stored sites are recognized by it. */
#define HTTP_RESTORE_MESSAGE "This site is down for maintenance, and will be back in a moment."

int http_maintenance_check(const Pb__HttpMaintenance *m, struct sw_error *err) SW_MUST_CHECK;
/** Returns the page that the site's rules show, or NULL. `site` may be NULL. */
const Pb__HttpMaintenance *http_maintenance_of_site(const Pb__HttpSite *site);
/** Whether a restore shows this page, and not an operator. `m` may be NULL. */
bool http_maintenance_is_automatic(const Pb__HttpMaintenance *m);
/** Whether visitors can't tell the two apart. Either may be NULL. */
bool http_maintenance_looks_alike(const Pb__HttpMaintenance *a, const Pb__HttpMaintenance *b);
/** Returns text such as "on, except for 192.0.2.0/24 and 2 more". The caller frees it. */
char *http_maintenance_describe(const Pb__HttpMaintenance *m);
