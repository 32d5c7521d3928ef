/**
 * Lists the methods of the Control service. Servers and clients share these X-macro tables. Each
 * row has the form X(MethodName, method_name, request_type, reply_type, kind, routing). `kind` says
 * whether the call is unary or streaming. `routing` says whether the call goes to the leader, and
 * whether it may be retried. RPC_NOT_ROUTED means that the call is not passed on to the leader.
 * The values of `kind` and `routing` are defined in rpc.h.
 */
#pragma once

#include "proto/rpc/rpc.h"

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
#define CONTROL_WRITES(X)                                                                          \
	X(StackApply, stack_apply, stack_apply_request, stack_apply_reply, RPC_UNARY,              \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(StackRollback, stack_rollback, stack_rollback_request, stack_apply_reply, RPC_UNARY,     \
	  RPC_TO_LEADER)                                                                           \
	X(StackRemove, stack_remove, ref, stack_remove_reply, RPC_UNARY, RPC_TO_LEADER)            \
	X(ServiceCreate, service_create, service_create_request, id_reply, RPC_UNARY,              \
	  RPC_TO_LEADER)                                                                           \
	X(ServiceUpdate, service_update, service_update_request, id_reply, RPC_UNARY,              \
	  RPC_TO_LEADER)                                                                           \
	X(ServiceScale, service_scale, service_scale_request, id_reply, RPC_UNARY,                 \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(ServiceRemove, service_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                  \
	X(ServiceRun, service_run, service_run_request, id_reply, RPC_UNARY, RPC_TO_LEADER)        \
	X(ContainerUpdate, container_update, container_update_request, container_update_reply,     \
	  RPC_UNARY, RPC_TO_LEADER)                                                                \
	X(ClusterUpdate, cluster_update, cluster_update_request, id_reply, RPC_UNARY,              \
	  RPC_TO_LEADER)                                                                           \
	X(CaRotate, ca_rotate, empty, id_reply, RPC_UNARY, RPC_TO_LEADER)                          \
	X(UnlockKeyGet, unlock_key_get, unlock_key_request, unlock_key_reply, RPC_UNARY,           \
	  RPC_TO_LEADER)                                                                           \
	X(BackupDone, backup_done, empty, id_reply, RPC_UNARY, RPC_TO_LEADER_WITH_RETRY)           \
	X(NodeUpdate, node_update, node_update_request, id_reply, RPC_UNARY, RPC_TO_LEADER)        \
	X(NodeRemove, node_remove, node_remove_request, id_reply, RPC_UNARY, RPC_TO_LEADER)        \
	X(Rebalance, rebalance, rebalance_request, rebalance_reply, RPC_UNARY, RPC_TO_LEADER)      \
	X(NetworkCreate, network_create, network_create_request, id_reply, RPC_UNARY,              \
	  RPC_TO_LEADER)                                                                           \
	X(NetworkRemove, network_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                  \
	X(ImageAddNames, image_add_names, image_add_names_request, id_reply, RPC_UNARY,            \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(RegistrySet, registry_set, registry_set_request, id_reply, RPC_UNARY, RPC_TO_LEADER)     \
	X(RegistryRemove, registry_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                \
	X(SecretCreate, secret_create, secret_create_request, id_reply, RPC_UNARY, RPC_TO_LEADER)  \
	X(SecretUpdate, secret_update, secret_update_request, id_reply, RPC_UNARY, RPC_TO_LEADER)  \
	X(SecretRemove, secret_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                    \
	X(ConfigCreate, config_create, config_create_request, id_reply, RPC_UNARY, RPC_TO_LEADER)  \
	X(ConfigUpdate, config_update, config_update_request, id_reply, RPC_UNARY, RPC_TO_LEADER)  \
	X(ConfigRemove, config_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                    \
	X(VolumeCreate, volume_create, volume_create_request, id_reply, RPC_UNARY, RPC_TO_LEADER)  \
	X(VolumeRemove, volume_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                    \
	X(VolumeForget, volume_forget, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)                    \
	X(VolumeMove, volume_move, volume_move_request, volume_reply, RPC_UNARY,                   \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(VolumePromote, volume_promote, volume_promote_request, volume_reply, RPC_UNARY,          \
	  RPC_TO_LEADER)                                                                           \
	X(VolumeAdopt, volume_adopt, volume_adopt_request, volume_reply, RPC_UNARY, RPC_TO_LEADER) \
	X(VolumeBackup, volume_backup, volume_backup_request, volume_reply, RPC_UNARY,             \
	  RPC_TO_LEADER)                                                                           \
	X(VolumeRestore, volume_restore, volume_restore_request, volume_reply, RPC_UNARY,          \
	  RPC_TO_LEADER)                                                                           \
	X(BackupTargetSet, backup_target_set, backup_target_set_request, id_reply, RPC_UNARY,      \
	  RPC_TO_LEADER)                                                                           \
	X(BackupTargetRemove, backup_target_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)       \
	X(JoinTokenGet, join_token_get, join_token_request, join_token_reply, RPC_UNARY,           \
	  RPC_TO_LEADER)                                                                           \
	X(OperatorIssue, operator_issue, operator_issue_request, operator_issue_reply, RPC_UNARY,  \
	  RPC_TO_LEADER)                                                                           \
	X(OperatorRemove, operator_remove, ref, id_reply, RPC_UNARY, RPC_TO_LEADER)

/* A manager handles these calls outside a transaction. Only Recover changes any state. */
#define CONTROL_READS(X)                                                                           \
	X(ClusterGet, cluster_get, empty, cluster_reply, RPC_UNARY, RPC_TO_LEADER_WITH_RETRY)      \
	X(List, list, list_request, list_reply, RPC_SERVER_STREAM, RPC_TO_LEADER_WITH_RETRY)       \
	X(Watch, watch, watch_request, watch_event, RPC_SERVER_STREAM, RPC_TO_LEADER_WITH_RETRY)   \
	X(Overview, overview, overview_request, overview_reply, RPC_SERVER_STREAM, RPC_NOT_ROUTED) \
	X(Explain, explain, ref, explain_reply, RPC_UNARY, RPC_TO_LEADER_WITH_RETRY)               \
	X(HttpList, http_list, http_list_request, http_list_reply, RPC_UNARY,                      \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(ImageResolve, image_resolve, image_resolve_request, image_resolve_reply, RPC_UNARY,      \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(Recover, recover, recover_request, recover_reply, RPC_UNARY, RPC_NOT_ROUTED)             \
	X(Backup, backup, backup_request, backup_part, RPC_SERVER_STREAM,                          \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(VolumeStatus, volume_status, volume_status_request, volume_status_reply, RPC_UNARY,      \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(VolumeBackups, volume_backups, volume_backup_request, volume_backups_reply, RPC_UNARY,   \
	  RPC_TO_LEADER_WITH_RETRY)                                                                \
	X(BackupTargetTest, backup_target_test, backup_target_set_request,                         \
	  backup_target_test_reply, RPC_UNARY, RPC_TO_LEADER_WITH_RETRY)                           \
	X(Quorum, quorum, empty, quorum_reply, RPC_UNARY, RPC_NOT_ROUTED)                          \
	X(ServiceLogs, service_logs, logs_request, log_line, RPC_SERVER_STREAM, RPC_NOT_ROUTED)

/*
 * These calls are answered by nodes. A manager passes each call on to one node or to all of them.
 *
 * - Forward tunnels a connection to a task's port.
 * - Volumes lists each node's volumes, and removes any that are named in the request.
 * - ProjectPut stores a project's files on a node. The leader names that node in ProjectGet.
 */
#define CONTROL_CALLS_TO_NODES(X)                                                      \
	X(NodeBuild, node_build, build_request, build_event, RPC_BIDI, RPC_NOT_ROUTED) \
	X(Exec, exec, exec_request, exec_reply, RPC_BIDI, RPC_NOT_ROUTED)              \
	X(Copy, copy, copy_request, copy_reply, RPC_BIDI, RPC_NOT_ROUTED)              \
	X(Forward, forward, forward_request, forward_reply, RPC_BIDI, RPC_NOT_ROUTED)  \
	X(Usage, usage, usage_request, usage_reply, RPC_UNARY, RPC_NOT_ROUTED)         \
	X(Volumes, volumes, volumes_request, usage_reply, RPC_UNARY, RPC_NOT_ROUTED)   \
	X(ProjectGet, project_get, project_get_request, project_get_reply, RPC_UNARY,  \
	  RPC_TO_LEADER_WITH_RETRY)                                                    \
	X(ProjectPut, project_put, project_put_request, project_put_reply, RPC_UNARY,  \
	  RPC_NOT_ROUTED)                                                              \
	X(NetCheck, net_check, net_check_request, net_check_reply, RPC_UNARY, RPC_NOT_ROUTED)
