#include "agent/cluster/troubles.h"

#include "base/trouble.h"
#include "proto/msg.h"

_Static_assert((int)SW_EFFECT_NO_HTTP == (int)PB__NODE_FAULT__FAULT_NO_HTTP,
	       "the enums must agree");

void troubles_describe(Pb__NodeDescription *description)
{
	struct sw_trouble troubles[SW_TROUBLES_MAX];
	size_t n = sw_trouble_list(troubles);

	for (size_t i = 0; i < n; i++) {
		Pb__NodeTrouble *t = msg_new(&pb__node_trouble__descriptor);

		msg_set_str(&t->phrase, troubles[i].phrase);
		msg_set_str(&t->detail, troubles[i].detail);
		t->fault = (Pb__NodeFault)troubles[i].effect;
		if (troubles[i].scope != SW_TROUBLE_NODE)
			msg_set_str(troubles[i].scope == SW_TROUBLE_SERVICE ? &t->service
									    : &t->route,
				    troubles[i].subject);
		msg_add(&description->troubles, &description->n_troubles, t);
	}
}
