/** The messages of one call to the builder (docs/protocols/build.md). Private to build.c. */
#pragma once

#include "cli/image/build.h"

/** Runs the build. The caller frees *ret. */
int build_exchange_run(struct client *client, struct build_request *b,
		       const struct build_observer *observer, Pb__ImageSummary **ret,
		       struct sw_error *err) SW_MUST_CHECK;
/** Sends `check` instead of the query for paths. */
int build_exchange_check(struct client *client, struct build_request *b, Pb__BuildCheck *check,
			 const struct build_observer *observer, Pb__BuildForecast **ret,
			 struct sw_error *err) SW_MUST_CHECK;
