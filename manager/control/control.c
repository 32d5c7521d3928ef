/* Creates and closes the operator's API, and forwards state changes to its components. */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"

static void control_on_change(void *arg, const struct store_change *change, uint64_t index)
{
	struct control *c = arg;

	ctl_watch_on_change(c, change, index);
	ctl_writes_on_change(c, change->kind);
	if (change->kind == PB__KIND__KIND_TASK || change->kind == PB__KIND__KIND_NODE)
		ctl_logs_on_change(c);
}

static void control_on_reset(void *arg)
{
	ctl_watch_reset(arg);
}

struct control *control_new(const struct control_env *env)
{
	struct control *c = sw_new(struct control);

	c->env = *env;
	sw_list_init(&c->watches);
	sw_list_init(&c->overviews);
	ctl_writes_init(c);
	ctl_logs_init(c);
	c->watcher = (struct store_watcher){
		.on_change = control_on_change, .on_reset = control_on_reset, .arg = c};
	store_watch(env->store, &c->watcher);
	return c;
}

static void control_on_closed(struct sw_closer *closer)
{
	struct control *c = container_of(closer, struct control, closer);
	void (*cb)(void *) = c->on_closed;
	void *arg = c->closed_arg;

	free(c);
	cb(arg);
}

void control_free(struct control *c, void (*cb)(void *), void *arg)
{
	c->on_closed = cb;
	c->closed_arg = arg;
	store_unwatch(c->env.store, &c->watcher);
	ctl_watch_reset(c);
	control_end_overview_streams(c);
	ctl_close_agent_channels(c);
	ctl_writes_close(c);
	ctl_logs_close(c);
	sw_closer_close(&c->closer, control_on_closed);
}

uint64_t ctl_new_id(struct control *c)
{
	return sw_id_new(c->env.proposer.rand);
}
