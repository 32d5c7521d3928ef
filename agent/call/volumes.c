/*
 * Peer.Volumes: lists or removes this node's volumes, and reports which tasks use each one. The
 * disk is accessed on a worker thread.
 */
#include "agent/call/call.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "proto/look.pb-c.h"
#include "proto/msg.h"

enum { MAX_REMOVALS_PER_CALL = 1000 };

struct scan {
	const struct call_env *env;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	struct sw_job job;
	Pb__VolumesRequest *request;
	Pb__NodeUsage *reply;
	struct sw_strmap task_names;      /* container ID -> task name */
	struct sw_strmap live_containers; /* IDs of containers that should keep running */
};

static void record_container(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct scan *scan = arg;

	free(sw_strmap_set(&scan->task_names, rt_id(c), task_display_name(a)));
	if (a->task->desired <= PB__TASK_STATE__TASK_RUNNING)
		sw_strmap_set(&scan->live_containers, rt_id(c), scan);
}

static void add_volume_usage(struct scan *scan, const char *name, const char *error, bool removed)
{
	Pb__VolumeUsage *v = sw_new(Pb__VolumeUsage);
	char **users = vol_users(scan->env->volumes, name);

	pb__volume_usage__init(v);
	sw_autofree char *mountpoint =
		sw_asprintf("%s/volumes/%s/_data", scan->env->state_dir, name);

	msg_set_str(&v->name, name);
	msg_set_str(&v->mountpoint, mountpoint);
	msg_set_str(&v->error, error);
	v->removed = removed;
	/* `releasing` means that the volume is in use, but only by tasks that are stopping. */
	v->releasing = sw_strv_len(users) > 0;
	v->users = sw_new_n(char *, sw_strv_len(users));
	for (size_t i = 0; users != NULL && users[i] != NULL; i++) {
		const char *task_name = sw_strmap_get(&scan->task_names, users[i]);

		v->users[v->n_users++] = sw_strdup(task_name != NULL ? task_name : users[i]);
		v->releasing &= sw_strmap_get(&scan->live_containers, users[i]) == NULL;
	}
	msg_add(&scan->reply->volumes, &scan->reply->n_volumes, v);
	sw_strv_free(users);
}

static void scan_work(struct sw_job *job)
{
	struct scan *scan = container_of(job, struct scan, job);
	struct sw_strmap errors = {0};
	char **names = NULL;
	struct sw_error err;

	for (size_t i = 0; i < scan->request->n_remove && i < MAX_REMOVALS_PER_CALL; i++) {
		const char *name = scan->request->remove[i];
		int rc = vol_remove(scan->env->volumes, name, &err);

		if (rc == 0)
			add_volume_usage(scan, name, "", true);
		else if (rc != SW_ENOTFOUND)
			free(sw_strmap_set(&errors, name, sw_strdup(err.msg)));
	}
	if (vol_list(scan->env->volumes, &names, &err) != 0)
		msg_set_str(&scan->reply->error, err.msg);
	for (size_t i = 0; names != NULL && names[i] != NULL; i++) {
		const char *error = sw_strmap_get(&errors, names[i]);

		add_volume_usage(scan, names[i], error != NULL ? error : "", false);
	}
	sw_strv_free(names);
	sw_strmap_fini(&errors, free);
}

static void volumes_on_scanned(struct sw_job *job)
{
	struct scan *scan = container_of(job, struct scan, job);

	if (scan->stream != NULL) {
		rpc_stream_set_ops(scan->stream, NULL, NULL);
		rpc_stream_reply(scan->stream, &scan->reply->base);
	}
	msg_free(&scan->reply->base);
	msg_free(&scan->request->base);
	sw_strmap_fini(&scan->task_names, free);
	sw_strmap_fini(&scan->live_containers, NULL);
	free(scan);
}

static void volumes_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct scan *)arg)->stream = NULL;
}

void volumes_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = volumes_on_end};
	const struct call_env *env = arg;
	struct scan *scan = sw_new(struct scan);

	scan->env = env;
	scan->stream = s;
	scan->request = (Pb__VolumesRequest *)msg_clone(m);
	scan->reply = sw_new(Pb__NodeUsage);
	pb__node_usage__init(scan->reply);
	scan->reply->node_id = *env->node_id;
	scan->reply->node = sw_strdup(env->hostname);
	tasks_each_container(env->tasks, record_container, scan);
	rpc_stream_set_ops(s, &ops, scan);
	sw_job_start_dedicated(&scan->job, env->loop, NULL, scan_work, volumes_on_scanned);
}
