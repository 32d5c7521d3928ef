#include "agent/cluster/overlay_check.h"

#include "base/loop.h"
#include "base/mem.h"
#include "overlay/net_paths.h"

struct overlay_check {
	uv_loop_t *loop;
	struct host_networking *const *net;
	const struct session *session;
	struct sw_check *check;
	struct sw_job job;
	struct path_probe probe; /* belongs to the job while that runs */
};

struct overlay_check *overlay_check_new(uv_loop_t *loop, struct host_networking *const *net,
					const struct session *session)
{
	struct overlay_check *o = sw_new(struct overlay_check);

	o->loop = loop;
	o->net = net;
	o->session = session;
	return o;
}

static void probe_in_thread(struct sw_job *job)
{
	path_probe_run(&container_of(job, struct overlay_check, job)->probe);
}

static void finish_check(struct overlay_check *o)
{
	sw_autofree char *blocked = paths_judge(&o->probe.paths, o->check->now_s);
	bool is_cut_off = paths_blame_this_node(&o->probe.paths, o->check->now_s);

	/* Both ends of a path complain. This tells which of them the visitors should avoid. */
	sw_trouble_set_fault(SW_EFFECT_NO_NETWORK, "is cut off from the containers on other nodes",
			     is_cut_off ? blocked : NULL);
	sw_check_finish(o->check, blocked);
}

static void overlay_check_on_probed(struct sw_job *job)
{
	finish_check(container_of(job, struct overlay_check, job));
}

void overlay_check_begin(void *part, struct sw_check *c)
{
	struct overlay_check *o = part;
	const struct paths last = o->probe.paths;

	o->check = c;
	o->probe = (struct path_probe){0};
	/* Without managers, the view may list a peer that has left, or that waits for its own view. */
	if (*o->net != NULL && (session_channel(o->session) != NULL || c->has_finding))
		net_plan_path_probe(*o->net, &o->probe);
	paths_inherit(&o->probe.paths, &last);
	if (o->probe.paths.n == 0)
		finish_check(o);
	else
		sw_job_start_on_own_thread(&o->job, o->loop, NULL, probe_in_thread,
					   overlay_check_on_probed);
}
