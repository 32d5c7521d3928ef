#include "manager/data/cannot_start.h"

#include "base/mem.h"
#include "manager/data/internal.h"
#include "proto/deploy/risk.h"

void review_add_cannot_start(struct data_review *r, const Pb__Obstacle *o)
{
	struct risk risk = {
		.kind = PB__RISK_KIND__RISK_CANNOT_START,
		.service = o->service,
		.data = "",
		.owned_text = obstacle_describe(o, o->text),
		.owned_advice = sw_strdup("unless that changes, the deploy will be refused"),
	};

	review_add_risk(r, risk);
}
