/**
 * To a limited operator, another project's objects do not exist, so a call that names one ends with
 * "no such service". The trail must say that it was refused. The manager that keeps the line may have
 * passed the call on, so it finds that out from its own store.
 */
#pragma once

#include "manager/control/operator/rights.h"

/** Whether the request names an object that exists, and belongs to none of the caller's projects. */
bool request_names_foreign_object(const struct rights *r, const char *method,
				  const ProtobufCMessage *request);
