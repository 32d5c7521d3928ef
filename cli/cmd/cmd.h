/** The command handlers. The table of commands is in cli/cmd/commands.c. */
#pragma once

#include "cli/command.h"
#include "cli/output/output.h"

typedef int cmd_handler(struct cli *cli, struct sw_error *err);

cmd_handler cmd_init;
cmd_handler cmd_init_remote; /* init USER@HOST */
cmd_handler cmd_join;
cmd_handler cmd_rejoin;
cmd_handler cmd_join_token;
cmd_handler cmd_leave;
cmd_handler cmd_unlock;
cmd_handler cmd_unlock_key;
cmd_handler cmd_cluster_backup;
cmd_handler cmd_cluster_resume;
cmd_handler cmd_cluster_start;
cmd_handler cmd_cluster_recover;
cmd_handler cmd_ca; /* shows the root certificate; with --rotate, calls cmd_ca_rotate */
cmd_handler cmd_ca_rotate;
cmd_handler cmd_cluster_update;
cmd_handler cmd_cluster_upgrade;
cmd_handler cmd_cluster_inspect;
cmd_handler cmd_info;
cmd_handler cmd_version;
cmd_handler cmd_completion;
cmd_handler cmd_man_page;
cmd_handler cmd_explain;
cmd_handler cmd_host_check;
cmd_handler cmd_host_stop;
cmd_handler cmd_host_stop_tasks;
cmd_handler cmd_node_add;
cmd_handler cmd_node_ls;
cmd_handler cmd_node_df;
cmd_handler cmd_node_ps;
cmd_handler cmd_node_update;
cmd_handler cmd_node_promote;
cmd_handler cmd_node_demote;
cmd_handler cmd_node_rm;
cmd_handler cmd_service_create;
cmd_handler cmd_service_ls;
cmd_handler cmd_service_ps;
cmd_handler cmd_service_scale;
cmd_handler cmd_service_update;
cmd_handler cmd_service_rollback;
cmd_handler cmd_service_logs;
cmd_handler cmd_stack_inspect;
cmd_handler cmd_stack_ls;
cmd_handler cmd_stack_ps;
cmd_handler cmd_stack_services;
cmd_handler cmd_stack_rm;
cmd_handler cmd_stack_deploy;
cmd_handler cmd_stack_config;
cmd_handler cmd_stack_plan;
cmd_handler cmd_stack_rollback;
cmd_handler cmd_stack_history;
cmd_handler cmd_up;
cmd_handler cmd_down;
cmd_handler cmd_adopt;
cmd_handler cmd_compose_attach;
cmd_handler cmd_compose_build;
cmd_handler cmd_compose_config;
cmd_handler cmd_compose_cp;
cmd_handler cmd_compose_create;
cmd_handler cmd_compose_events;
cmd_handler cmd_compose_exec;
cmd_handler cmd_compose_images;
cmd_handler cmd_compose_kill;
cmd_handler cmd_compose_logs;
cmd_handler cmd_compose_ls;
cmd_handler cmd_compose_pause;
cmd_handler cmd_compose_port;
cmd_handler cmd_compose_ps;
cmd_handler cmd_compose_pull;
cmd_handler cmd_compose_push;
cmd_handler cmd_compose_restart;
cmd_handler cmd_compose_rm;
cmd_handler cmd_compose_run;
cmd_handler cmd_compose_scale;
cmd_handler cmd_compose_start;
cmd_handler cmd_compose_stats;
cmd_handler cmd_compose_stop;
cmd_handler cmd_compose_top;
cmd_handler cmd_compose_unpause;
cmd_handler cmd_compose_version;
cmd_handler cmd_compose_volumes;
cmd_handler cmd_compose_wait;
cmd_handler cmd_run;
cmd_handler cmd_stack_run;
cmd_handler cmd_secret_or_config_update; /* secret update, config update */
cmd_handler cmd_rebalance;
cmd_handler cmd_object_ls; /* `ls` for networks, secrets, configs, registries and operators */
cmd_handler cmd_object_rm; /* `rm` for the same kinds, and for services */
cmd_handler cmd_inspect;
cmd_handler cmd_info_formatted;    /* info --format */
cmd_handler cmd_version_formatted; /* version --format */
cmd_handler cmd_ps;
cmd_handler cmd_object_create; /* `create` for networks, secrets, configs and volumes */
cmd_handler cmd_image_ls;
cmd_handler cmd_image_pull;
cmd_handler cmd_image_load;
cmd_handler cmd_image_import;
cmd_handler cmd_image_rm;
cmd_handler cmd_image_build;
cmd_handler cmd_image_push;
cmd_handler cmd_image_tag;
cmd_handler cmd_image_save;
cmd_handler cmd_image_history;
cmd_handler cmd_image_prune;
cmd_handler cmd_builder_prune;
cmd_handler cmd_volume_ls;
cmd_handler cmd_volume_rm;
cmd_handler cmd_volume_prune;
cmd_handler cmd_volume_inspect;
cmd_handler cmd_volume_move;
cmd_handler cmd_volume_promote;
cmd_handler cmd_volume_adopt;
cmd_handler cmd_volume_carry;
cmd_handler cmd_volume_take_over;
cmd_handler cmd_stack_data;
cmd_handler cmd_stack_backup;
cmd_handler cmd_stack_backups;
cmd_handler cmd_stack_promote;
cmd_handler cmd_stack_undo;
cmd_handler cmd_stack_restore;
cmd_handler cmd_node_retire;
cmd_handler cmd_volume_backup;
cmd_handler cmd_volume_backups;
cmd_handler cmd_volume_restore;
cmd_handler cmd_backup_target_create;
cmd_handler cmd_backup_target_ls;
cmd_handler cmd_backup_target_prune;
cmd_handler cmd_backup_target_rm;
cmd_handler cmd_volume_forget; /* gives up on data that is on an unreachable node */
cmd_handler cmd_exec;
cmd_handler cmd_cp;
cmd_handler cmd_port_forward;
cmd_handler cmd_top, cmd_top_history;
cmd_handler cmd_net_check;
cmd_handler cmd_http_ls;
cmd_handler cmd_http_logs;
cmd_handler cmd_http_ca;
cmd_handler cmd_events;
cmd_handler cmd_audit;
cmd_handler cmd_status;
cmd_handler cmd_dashboard;
cmd_handler cmd_login;
cmd_handler cmd_logout;
cmd_handler cmd_operator_create;
cmd_handler cmd_dial_stdio;
cmd_handler cmd_context_create;
cmd_handler cmd_context_ls;
cmd_handler cmd_context_use;
cmd_handler cmd_context_import;
cmd_handler cmd_context_rm;
cmd_handler cmd_context_show;
