#include "proto/node/pin.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

void service_spec_pin(Pb__ServiceSpec *s, uint64_t node_id)
{
	Pb__Placement *placement = s->task->placement ?: msg_new(&pb__placement__descriptor);
	sw_autofree char *pin = sw_asprintf("node.id == %s", sw_id_format(node_id).text);

	s->task->placement = placement;
	for (size_t i = 0; i < placement->n_constraints; i++)
		if (sw_streq(placement->constraints[i], pin))
			return;
	msg_add_str(&placement->constraints, &placement->n_constraints, pin);
}
