/** Turns what a node has said about a container, such as a hook's failure, into a command's error. */
#pragma once

#include "base/error.h"

/** Always fails, with SW_EPRECOND. */
int task_error_set(const char *service, const char *message, struct sw_error *err) SW_MUST_CHECK;
