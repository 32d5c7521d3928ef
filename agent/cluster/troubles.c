#include "agent/cluster/troubles.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/trouble.h"
#include "proto/msg.h"

/* The list is polled, because any thread may change it, and because incidents expire. */
enum { POLL_INTERVAL_MS = 1000 };

_Static_assert((int)SW_EFFECT_NO_HTTP == (int)PB__NODE_FAULT__FAULT_NO_HTTP,
	       "the enums must agree");

struct watch {
	struct sw_timer timer;
	uint64_t version;
	void (*on_change)(void *arg);
	void *arg;
};

static void watch_on_timer(struct sw_timer *t)
{
	struct watch *w = container_of(t, struct watch, timer);
	uint64_t version = sw_trouble_version();

	sw_timer_set(t, sw_ms_until_next_period(POLL_INTERVAL_MS));
	if (version == w->version)
		return;
	w->version = version;
	w->on_change(w->arg);
}

void troubles_watch(uv_loop_t *loop, void (*on_change)(void *arg), void *arg)
{
	struct watch *w = sw_new(struct watch);

	*w = (struct watch){.on_change = on_change, .arg = arg};
	sw_timer_init(&w->timer, loop, NULL, watch_on_timer);
	sw_timer_set(&w->timer, POLL_INTERVAL_MS);
}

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
