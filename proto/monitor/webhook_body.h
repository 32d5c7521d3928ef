/** Applies a webhook's template (docs/operate/monitoring.md) to the usual JSON body. It does no I/O. */
#pragma once

#include "base/buf.h"
#include "proto/types.pb-c.h"

enum { WEBHOOK_TEMPLATE_MAX_BYTES = 4096, WEBHOOK_BODY_MAX_BYTES = 1 << 20 };

/** Fails with SW_EINVAL if the template does, or if the result looks like JSON but is not. */
int webhook_body_render(const char *body_template, const char *usual_body, struct sw_buf *out,
			struct sw_error *err) SW_MUST_CHECK;
/** Whether a body begins like a JSON object, or like a list of them. */
bool webhook_body_is_json(const char *body);
/** Tries the template on a sample, and refuses options that don't go together. */
int webhook_check_body(const Pb__Webhook *w, struct sw_error *err) SW_MUST_CHECK;
