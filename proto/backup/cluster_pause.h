/** Asks what a cluster holds back after `init --from-target` (docs/protocols/lost-cluster.md). */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

#define CLUSTER_RESUME_COMMAND "swarmctl cluster resume"
#define CLUSTER_START_COMMAND  "swarmctl cluster start"
/** What a pause stops, as the subject of a sentence. */
#define CLUSTER_PAUSED_PARTS "Scheduled jobs and backups, webhooks, the entry hook and the DNS hook"

/* All of these accept NULL as the cluster. */
bool cluster_is_paused(const Pb__Cluster *c);
bool cluster_holds_all_services(const Pb__Cluster *c);
/** Whether the stack's services get no tasks, because its data is not back. */
bool cluster_holds_stack(const Pb__Cluster *c, uint64_t stack_id);
/** Whether the node belongs to the original of a paused cluster. */
bool cluster_shuts_out_node(const Pb__Cluster *c, uint64_t node_id);
