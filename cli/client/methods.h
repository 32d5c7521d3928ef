/**
 * The RPC methods that swarmctl and swarm-dockerd call: those of the managers' Control service, and
 * those of the agent's Local service.
 */
#pragma once

#include "proto/methods.h"
#include "proto/rpc/rpc.h"

/* All methods of the Control service. */

/* The methods of the Local service. */
#define LOCAL_METHODS(X)    \
	X(ClusterInit)      \
	X(ClusterJoin)      \
	X(ClusterRejoin)    \
	X(ClusterLeave)     \
	X(ClusterUnlock)    \
	X(Info)             \
	X(HostStopTasks)    \
	X(HostStop)         \
	X(HostCheck)        \
	X(KeptState)        \
	X(ImageList)        \
	X(ImagePull)        \
	X(ImageLoad)        \
	X(ImageInspect)     \
	X(ImageRemove)      \
	X(ImageBuild)       \
	X(ImageTag)         \
	X(ImageSave)        \
	X(ImagePush)        \
	X(RegistryCheck)    \
	X(Containers)       \
	X(ContainerAction)  \
	X(ContainerChanges) \
	X(ContainerCommit)  \
	X(ContainerEvents)  \
	X(ContainerAttach)  \
	X(TaskExec)         \
	X(TaskCopy)         \
	X(TaskLogs)         \
	X(TaskUsage)        \
	X(NodeVolumes)      \
	X(ImageHistory)     \
	X(ImagePrune)

/**
 * The methods numbered below MANAGER_METHOD_COUNT are served by a manager. The others are served by
 * this host's agent.
 */
enum cli_method {
#define X(name, ...) METHOD_##name,
	CONTROL_METHODS(X) MANAGER_METHOD_COUNT,
	/* Steps back by one, so that the first Local method is numbered MANAGER_METHOD_COUNT. */
	MANAGER_METHOD_LAST = MANAGER_METHOD_COUNT - 1,
	LOCAL_METHODS(X) METHOD_COUNT
#undef X
};

extern const struct rpc_method cli_methods[METHOD_COUNT];
