/* The RPC methods on the agent's Unix socket that deal with this node's tasks and containers. */
#include "agent/call/call.h"
#include "agent/local.h"
#include "proto/methods.h"

/* Defines a method for local clients. */
#define METHOD(name, handler)                                             \
	{                                                                 \
		RPC_Local_##name, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, handler \
	}

const struct rpc_method local_task_methods[] = {
	METHOD(Containers, container_list_on_call),
	METHOD(ContainerAction, container_action_on_call),
	METHOD(ContainerChanges, container_changes_on_call),
	METHOD(ContainerCommit, container_commit_on_call),
	METHOD(ContainerEvents, container_events_on_call),
	METHOD(ContainerAttach, attach_on_call),
	METHOD(TaskExec, exec_on_call),
	METHOD(TaskCopy, copy_on_call),
	METHOD(TaskLogs, logs_on_call),
	METHOD(TaskUsage, usage_on_call),
	METHOD(NodeVolumes, volumes_on_call),
	{0},
};
