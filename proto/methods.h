/**
 * A method is declared once, in a .proto file. The build turns each declaration into a macro
 * RPC_Service_Method, with which both ends begin their struct rpc_method (rpc.h).
 *
 * The X-macro tables below add what a .proto file can't say about the Control service. Each row has
 * the form X(MethodName, method_name, routing). `routing` says whether the call goes to the leader,
 * and whether it may be retried.
 */
#pragma once

#include "proto/signatures.h"

#define CONTROL_PATH "/swarm.v1.Control/"

/*
 * These calls may change the cluster's stored state. Each change is a single transaction.
 *
 * - UnlockKeyGet and JoinTokenGet are listed here because they can also rotate the key or token.
 * - BackupDone records the time of a successful backup.
 * - ImageAddNames gives cluster-wide names to an image.
 * - VolumeForget gives up on the copies of a volume that are on unavailable nodes.
 * - OperatorIssue issues a certificate that lets a person or a program use this API.
 */
#define CONTROL_WRITES(X)                                           \
	X(StackApply, stack_apply, RPC_TO_LEADER_WITH_RETRY)        \
	X(StackRollback, stack_rollback, RPC_TO_LEADER)             \
	X(StackRemove, stack_remove, RPC_TO_LEADER)                 \
	X(ServiceCreate, service_create, RPC_TO_LEADER)             \
	X(ServiceUpdate, service_update, RPC_TO_LEADER)             \
	X(ServiceScale, service_scale, RPC_TO_LEADER_WITH_RETRY)    \
	X(ServiceAction, service_action, RPC_TO_LEADER)             \
	X(ServiceRemove, service_remove, RPC_TO_LEADER)             \
	X(ServiceRun, service_run, RPC_TO_LEADER)                   \
	X(ContainerUpdate, container_update, RPC_TO_LEADER)         \
	X(ClusterUpdate, cluster_update, RPC_TO_LEADER)             \
	X(CaRotate, ca_rotate, RPC_TO_LEADER)                       \
	X(UnlockKeyGet, unlock_key_get, RPC_TO_LEADER)              \
	X(BackupDone, backup_done, RPC_TO_LEADER_WITH_RETRY)        \
	X(NodeUpdate, node_update, RPC_TO_LEADER)                   \
	X(NodeRemove, node_remove, RPC_TO_LEADER)                   \
	X(Rebalance, rebalance, RPC_TO_LEADER)                      \
	X(NetworkCreate, network_create, RPC_TO_LEADER)             \
	X(NetworkRemove, network_remove, RPC_TO_LEADER)             \
	X(ImageAddNames, image_add_names, RPC_TO_LEADER_WITH_RETRY) \
	X(RegistrySet, registry_set, RPC_TO_LEADER)                 \
	X(RegistryRemove, registry_remove, RPC_TO_LEADER)           \
	X(SecretCreate, secret_create, RPC_TO_LEADER)               \
	X(SecretUpdate, secret_update, RPC_TO_LEADER)               \
	X(SecretRemove, secret_remove, RPC_TO_LEADER)               \
	X(ConfigCreate, config_create, RPC_TO_LEADER)               \
	X(ConfigUpdate, config_update, RPC_TO_LEADER)               \
	X(ConfigRemove, config_remove, RPC_TO_LEADER)               \
	X(VolumeCreate, volume_create, RPC_TO_LEADER)               \
	X(VolumeRemove, volume_remove, RPC_TO_LEADER)               \
	X(VolumeForget, volume_forget, RPC_TO_LEADER)               \
	X(VolumeMove, volume_move, RPC_TO_LEADER_WITH_RETRY)        \
	X(VolumePromote, volume_promote, RPC_TO_LEADER)             \
	X(VolumeAdopt, volume_adopt, RPC_TO_LEADER)                 \
	X(VolumeTakeOver, volume_take_over, RPC_TO_LEADER)          \
	X(VolumeBackup, volume_backup, RPC_TO_LEADER)               \
	X(VolumeRestore, volume_restore, RPC_TO_LEADER)             \
	X(BackupTargetSet, backup_target_set, RPC_TO_LEADER)        \
	X(BackupTargetRemove, backup_target_remove, RPC_TO_LEADER)  \
	X(JoinTokenGet, join_token_get, RPC_TO_LEADER)              \
	X(OperatorIssue, operator_issue, RPC_TO_LEADER)             \
	X(OperatorRemove, operator_remove, RPC_TO_LEADER)

/* A manager handles these calls outside a transaction. Only Recover changes any state. */
#define CONTROL_READS(X)                                                  \
	X(ClusterGet, cluster_get, RPC_TO_LEADER_WITH_RETRY)              \
	X(List, list, RPC_TO_LEADER_WITH_RETRY)                           \
	X(Watch, watch, RPC_TO_LEADER_WITH_RETRY)                         \
	X(Overview, overview, RPC_NOT_ROUTED)                             \
	X(Explain, explain, RPC_TO_LEADER_WITH_RETRY)                     \
	X(HttpList, http_list, RPC_TO_LEADER_WITH_RETRY)                  \
	X(ImageResolve, image_resolve, RPC_TO_LEADER_WITH_RETRY)          \
	X(Recover, recover, RPC_NOT_ROUTED)                               \
	X(Backup, backup, RPC_TO_LEADER_WITH_RETRY)                       \
	X(VolumeStatus, volume_status, RPC_TO_LEADER_WITH_RETRY)          \
	X(DataList, data_list, RPC_TO_LEADER_WITH_RETRY)                  \
	X(VolumeBackups, volume_backups, RPC_TO_LEADER_WITH_RETRY)        \
	X(BackupTargetTest, backup_target_test, RPC_TO_LEADER_WITH_RETRY) \
	X(Quorum, quorum, RPC_NOT_ROUTED)                                 \
	X(ServiceLogs, service_logs, RPC_NOT_ROUTED)

/*
 * These calls are answered by nodes. A manager passes each call on to one node or to all of them.
 *
 * - Forward tunnels a connection to a task's port.
 * - Volumes lists each node's volumes, and removes any that are named in the request.
 * - ProjectPut stores a project's files on a node. The leader names that node in ProjectGet.
 */
#define CONTROL_CALLS_TO_NODES(X)                            \
	X(NodeBuild, node_build, RPC_NOT_ROUTED)             \
	X(NodePull, node_pull, RPC_NOT_ROUTED)               \
	X(NodePush, node_push, RPC_NOT_ROUTED)               \
	X(HttpLogs, http_logs, RPC_NOT_ROUTED)               \
	X(History, history, RPC_NOT_ROUTED)                  \
	X(NodeImages, node_images, RPC_NOT_ROUTED)           \
	X(Exec, exec, RPC_NOT_ROUTED)                        \
	X(Attach, attach, RPC_NOT_ROUTED)                    \
	X(Copy, copy, RPC_NOT_ROUTED)                        \
	X(Forward, forward, RPC_NOT_ROUTED)                  \
	X(TaskImage, task_image, RPC_NOT_ROUTED)             \
	X(Usage, usage, RPC_NOT_ROUTED)                      \
	X(Volumes, volumes, RPC_NOT_ROUTED)                  \
	X(ProjectGet, project_get, RPC_TO_LEADER_WITH_RETRY) \
	X(ProjectPut, project_put, RPC_NOT_ROUTED)           \
	X(Adopt, adopt, RPC_NOT_ROUTED)                      \
	X(NetCheck, net_check, RPC_NOT_ROUTED)
