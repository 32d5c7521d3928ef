#include "agent/local.h"

#include "agent/image/answer.h"

#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/methods.h"
#include "proto/msg.h"

#include <stdarg.h>
#include <stdio.h>

static void fail_call(struct rpc_stream *s, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

static void fail_call(struct rpc_stream *s, int code, const char *fmt, ...)
{
	char text[400];
	struct sw_error err;
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof text, fmt, ap);
	va_end(ap);
	sw_fail(&err, code, "%s", text);
	rpc_stream_finish(s, &err);
}

/* ---- the cluster ---- */

static void local_on_init(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	init_cluster(((const struct local_env *)arg)->join, s, (const Pb__InitRequest *)m);
}

static void local_on_join(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	join_cluster(((const struct local_env *)arg)->join, s, (const Pb__JoinRequest *)m);
}

static void local_on_host_check(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	host_check_start(((const struct local_env *)arg)->host_check, s,
			 (const Pb__HostCheckRequest *)m);
}

static void local_on_rejoin(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__RejoinRequest *request = (const Pb__RejoinRequest *)m;
	const struct local_env *env = arg;
	Pb__RejoinReply reply = PB__REJOIN_REPLY__INIT;
	char **managers = NULL;
	struct sw_error err;
	int rc;

	if (!identity_in_cluster(env->identity)) {
		fail_call(s, SW_EPRECOND, "this node is not in a cluster: use \"swarmctl join\"");
		return;
	}
	for (size_t i = 0; i < request->n_managers; i++)
		managers = manager_list_add(managers, request->managers[i]);
	rc = env->rejoin(env->arg, managers, &err);
	sw_strv_free(managers);
	if (rc != 0)
		rpc_stream_finish(s, &err);
	else
		rpc_stream_reply(s, &reply.base);
}

static void local_on_unlock(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct local_env *env = arg;
	Pb__UnlockReply reply = PB__UNLOCK_REPLY__INIT;
	struct sw_error err;

	if (!env->identity->locked || env->identity->leaving) {
		fail_call(s, SW_EPRECOND, "swarm is not locked");
		return;
	}
	/*
	 * With a wrong key, env->unlock returns 0 and leaves the node locked. An error means that
	 * the node was unlocked but could not start. In that case we exit, and systemd restarts the
	 * agent. The key does not have to be entered again.
	 */
	if (env->unlock(env->arg, ((const Pb__UnlockRequest *)m)->key, &err) != 0) {
		sw_err("agent can't start", SW_ERR(&err));
		_exit(1);
	}
	if (env->identity->locked)
		fail_call(s, SW_EINVAL,
			  "invalid key: if this manager was down when the key was rotated, use "
			  "the old key");
	else
		rpc_stream_reply(s, &reply.base);
}

/* A ClusterLeave, HostStop or HostStopTasks call that is waiting for the node to stop. */
struct shutdown_call {
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
};

static void shutdown_call_on_stream_end(struct rpc_stream *s, const struct sw_error *status,
					void *arg)
{
	(void)s;
	(void)status;
	((struct shutdown_call *)arg)->stream = NULL;
}

static const struct rpc_stream_ops shutdown_call_ops = {.on_end = shutdown_call_on_stream_end};

static void reply_to_shutdown_call(void *arg)
{
	struct shutdown_call *call = arg;
	Pb__Empty r = PB__EMPTY__INIT;

	if (call->stream != NULL) {
		rpc_stream_set_ops(call->stream, NULL, NULL);
		rpc_stream_reply(call->stream, &r.base);
	}
	free(call);
}

static void local_on_leave(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct local_env *env = arg;
	struct shutdown_call *call;

	if (env->identity->locked && !((const Pb__LeaveRequest *)m)->force) {
		fail_call(s, SW_EPRECOND,
			  "Swarm is encrypted and locked. Unlock it first, or use --force to erase "
			  "this node's state");
		return;
	}
	if (env->identity->node_stopped) {
		fail_call(s, SW_EPRECOND, "this node was stopped: restart its agent first");
		return;
	}
	if (env->identity->leaving || (env->identity->cert == NULL && !env->identity->locked)) {
		fail_call(s, SW_EPRECOND, "this node is not in a cluster");
		return;
	}
	if (env->identity->role == PB__NODE_ROLE__MANAGER &&
	    !((const Pb__LeaveRequest *)m)->force) {
		fail_call(s, SW_EPRECOND,
			  "this node is a manager: demote it first (swarmctl node demote "
			  "%s), or use --force, after which the cluster will list this node as an "
			  "unreachable manager",
			  sw_id_format(env->identity->node_id).text);
		return;
	}
	call = sw_new(struct shutdown_call);
	call->stream = s;
	rpc_stream_set_ops(s, &shutdown_call_ops, call);
	env->leave(env->arg, reply_to_shutdown_call, call);
}

static void local_on_host_stop(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct local_env *env = arg;
	struct shutdown_call *call;

	(void)m;
	if (env->identity->locked) {
		fail_call(s, SW_EPRECOND, "Swarm is encrypted and locked. Unlock it first");
		return;
	}
	if (!identity_in_cluster(env->identity) && !env->identity->node_stopped) {
		fail_call(s, SW_EPRECOND,
			  env->identity->leaving ? "this node is already stopping"
						 : "this node is not in a cluster");
		return;
	}
	call = sw_new(struct shutdown_call);
	call->stream = s;
	rpc_stream_set_ops(s, &shutdown_call_ops, call);
	if (env->identity->node_stopped)
		reply_to_shutdown_call(call);
	else
		env->stop(env->arg, reply_to_shutdown_call, call);
}

static void local_on_host_stop_tasks(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct local_env *env = arg;
	struct shutdown_call *call = sw_new(struct shutdown_call);

	(void)m;
	call->stream = s;
	rpc_stream_set_ops(s, &shutdown_call_ops, call);
	env->stop_tasks(env->arg, reply_to_shutdown_call, call);
}

static void local_on_info(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct local_env *env = arg;
	Pb__InfoReply r = PB__INFO_REPLY__INIT;
	const char *manager = session_manager_address(env->session);
	sw_automsg Pb__NodeDescription *description = NULL;

	if (((const Pb__InfoRequest *)m)->detailed) {
		r.description = description = env->describe_node(env->arg);
		r.managers = env->identity->managers;
		r.n_managers = sw_strv_len(env->identity->managers);
		r.containers = (uint32_t)tasks_count(env->tasks);
		r.state_dir = (char *)env->state_dir;
	}
	r.in_cluster = identity_in_cluster(env->identity);
	r.node_id = env->identity->node_id;
	r.role = env->identity->role;
	r.manager = (char *)(manager != NULL ? manager : "");
	r.version = (char *)SW_VERSION;
	r.state = (char *)(!r.in_cluster ? "inactive" : manager != NULL ? "attached" : "detached");
	r.locked = env->identity->locked;
	if (r.locked)
		r.state = (char *)"locked";
	if (env->identity->node_stopped)
		r.state = (char *)"stopped";
	r.running_tasks = (uint32_t)tasks_count_running(env->tasks);
	rpc_stream_reply(s, &r.base);
}

/* ---- volumes ---- */

static void list_volumes(struct answer_job *job)
{
	Pb__VolumeListReply *r = sw_new(Pb__VolumeListReply);
	char **names = NULL;

	pb__volume_list_reply__init(r);
	job->reply = &r->base;
	if (vol_list(((const struct local_env *)job->arg)->volumes, &names, &job->err) != 0)
		return;
	for (char **name = names; name != NULL && *name != NULL; name++) {
		Pb__VolumeInfo *v = sw_new(Pb__VolumeInfo);

		pb__volume_info__init(v);
		msg_set_str(&v->name, *name);
		msg_set_str(&v->driver, "local");
		msg_add(&r->volumes, &r->n_volumes, v);
	}
	sw_strv_free(names);
}

static void local_on_volume_list(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_in_thread_pool(((const struct local_env *)arg)->loop, arg, s, m, list_volumes);
}

static void remove_volume(struct answer_job *job)
{
	Pb__VolumeRemoveReply *r = sw_new(Pb__VolumeRemoveReply);

	pb__volume_remove_reply__init(r);
	job->reply = &r->base;
	(void)!vol_remove(((const struct local_env *)job->arg)->volumes,
			  ((const Pb__VolumeRef *)job->request)->name, &job->err);
}

static void local_on_volume_remove(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	answer_removal_call_in_own_thread(((const struct local_env *)arg)->loop, arg, s, m,
					  remove_volume);
}

/* Defines a method for local clients. */
#define METHOD(name, handler)                                             \
	{                                                                 \
		RPC_Local_##name, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handler \
	}

const struct rpc_method local_methods[] = {
	METHOD(ClusterInit, local_on_init),
	METHOD(ClusterJoin, local_on_join),
	METHOD(ClusterRejoin, local_on_rejoin),
	METHOD(ClusterLeave, local_on_leave),
	METHOD(ClusterUnlock, local_on_unlock),
	METHOD(HostCheck, local_on_host_check),
	METHOD(HostStop, local_on_host_stop),
	METHOD(HostStopTasks, local_on_host_stop_tasks),
	METHOD(Info, local_on_info),
	METHOD(VolumeList, local_on_volume_list),
	METHOD(VolumeRemove, local_on_volume_remove),
	{0},
};

const struct rpc_method local_image_methods[] = {
	METHOD(ImageList, images_on_list),
	METHOD(ImagePull, image_pull_on_call),
	METHOD(ImageLoad, image_load_on_call),
	METHOD(ImageInspect, images_on_inspect),
	METHOD(ImageRemove, images_on_remove),
	METHOD(ImageBuild, build_on_call),
	METHOD(ImageTag, images_on_tag),
	METHOD(ImageSave, images_on_save),
	METHOD(ImagePush, images_on_push),
	METHOD(ImageHistory, images_on_history),
	METHOD(RegistryCheck, registry_check_on_call),
	METHOD(ImagePrune, images_on_prune),
	{0},
};
