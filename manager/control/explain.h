/** The answer of the Explain method, without the call around it. */
#pragma once

#include "manager/control/internal.h"
#include "manager/control/operator/rights.h"

/** Fills in an empty reply. Fails with SW_ENOTFOUND if `ref` names nothing that the caller may see. */
int explain_ref(struct control *c, const struct rights *rights, const char *ref,
		Pb__ExplainReply *reply, struct sw_error *err) SW_MUST_CHECK;
