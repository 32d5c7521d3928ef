/*
 * Starts and shuts down the control API, which operators use to manage the cluster. This file also
 * notifies the API's components of changes in the store.
 */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "manager/control/backup/awaited_releases.h"
#include "manager/control/backup/saved_cluster.h"
#include "manager/control/image/image_checker.h"
#include "manager/control/preview/eraser.h"

static void control_on_store_change(void *arg, const struct store_change *change, uint64_t index)
{
	struct control *c = arg;

	ctl_watch_on_change(c, change, index);
	ctl_writes_on_change(c, change->kind);
	ctl_end_calls_to_failed_disk(c, change);
	ctl_image_copies_on_change(c, change);
	cluster_saves_on_change(c->cluster_saves, change);
	awaited_releases_on_change(c->awaited_releases, change);
	image_checker_on_change(c->image_checker, change);
	eraser_on_change(c->eraser, change);
	if (change->kind == PB__KIND__KIND_TASK || change->kind == PB__KIND__KIND_NODE)
		ctl_logs_on_change(c);
}

static void control_on_store_reset(void *arg)
{
	ctl_end_watch_streams(arg, "the manager's state was replaced: start a new watch");
}

struct control *control_new(const struct control_env *env)
{
	struct control *c = sw_new(struct control);

	c->env = *env;
	sw_list_init(&c->watch_streams);
	sw_list_init(&c->overview_streams);
	rpc_dialer_init(&c->agent_dialer);
	ctl_writes_init(c);
	ctl_logs_init(c);
	ctl_image_copies_init(c);
	login_trials_init(c);
	c->cluster_saves = cluster_saves_new(c);
	c->awaited_releases = awaited_releases_new(c);
	c->image_checker = image_checker_new(c);
	c->eraser = eraser_new(c);
	c->store_watcher = (struct store_watcher){
		.on_change = control_on_store_change, .on_reset = control_on_store_reset, .arg = c};
	store_watch(env->store, &c->store_watcher);
	return c;
}

void control_set_is_leader(struct control *c, bool is_leader)
{
	if (c->refcount.closing)
		return;
	cluster_saves_set_is_leader(c, is_leader);
	awaited_releases_set_is_leader(c->awaited_releases, is_leader);
	login_trials_set_is_leader(c, is_leader);
	image_checker_set_is_leader(c->image_checker, is_leader);
	eraser_set_is_leader(c->eraser, is_leader);
	if (is_leader)
		ctl_image_copies_check_soon(c);
}

static void control_on_closed(struct sw_refcount *refcount)
{
	struct control *c = container_of(refcount, struct control, refcount);
	void (*cb)(void *) = c->on_closed;
	void *arg = c->on_closed_arg;

	sw_strmap_fini(&c->registry_answers, free);
	ordered_map_fini(&c->image_copies.pulls);
	login_trials_fini(c);
	cluster_saves_free(c->cluster_saves);
	awaited_releases_free(c->awaited_releases);
	image_checker_free(c->image_checker);
	eraser_free(c->eraser);
	free(c);
	cb(arg);
}

void control_close(struct control *c, void (*cb)(void *), void *arg)
{
	c->on_closed = cb;
	c->on_closed_arg = arg;
	store_unwatch(c->env.store, &c->store_watcher);
	ctl_end_watch_streams(c, "the manager is stopping: start a new watch");
	control_end_overview_streams(c);
	cluster_saves_close(c->cluster_saves);
	awaited_releases_close(c->awaited_releases);
	ctl_close_agent_channels(c);
	ctl_volume_progress_fini(c);
	ctl_writes_close(c);
	ctl_logs_close(c);
	ctl_image_copies_close(c);
	login_trials_close(c);
	image_checker_close(c->image_checker);
	eraser_close(c->eraser);
	sw_refcount_call_when_zero(&c->refcount, control_on_closed);
}

uint64_t ctl_new_id(struct control *c)
{
	return sw_id_new(c->env.proposer.rand);
}
