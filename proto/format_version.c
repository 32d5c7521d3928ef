#include "proto/format_version.h"

#include "base/assert.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/overview.pb-c.h"

#include <stdio.h>

#ifdef SW_NEXT_RELEASE /* simulates the next release, for tests/integration/upgrade.sh */
const char program_version[] = "0.8.0";
const uint32_t newest_supported_format = FORMAT_VERSION(0, 8);
const uint32_t oldest_supported_format = FORMAT_VERSION(0, 1);
#else
const char program_version[] = SW_VERSION;
const uint32_t newest_supported_format = FORMAT_VERSION(0, 7);
const uint32_t oldest_supported_format = FORMAT_VERSION(0, 1);
#endif

/*
 * The objects and fields that need a minimum format version. Add a row for each new kind of object,
 * and for each new field that an older manager could not safely ignore. Fields of NodeDescription
 * need no row, because the leader stores each description exactly as the node sent it.
 */
const struct format_requirement format_requirements[] = {
	{FORMAT_VERSION(0, 2), &pb__task_spec__descriptor, "anonymous_volume_generation"},
	{FORMAT_VERSION(0, 2), &pb__task_spec__descriptor, "anchors"},
	{FORMAT_VERSION(0, 2), &pb__task__descriptor, "anchor_task_ids"},
	{FORMAT_VERSION(0, 2), &pb__service_spec__descriptor, "has_sidecars"},
	{FORMAT_VERSION(0, 2), &pb__container_spec__descriptor, "post_start"},
	{FORMAT_VERSION(0, 2), &pb__container_spec__descriptor, "pre_stop"},
	{FORMAT_VERSION(0, 2), &pb__dependency__descriptor, "restart"},
	{FORMAT_VERSION(0, 2), &pb__network_attachment__descriptor, "interface_name"},
	{FORMAT_VERSION(0, 2), &pb__project__descriptor, NULL},
	{FORMAT_VERSION(0, 2), &pb__mount__descriptor, "project"},
	{FORMAT_VERSION(0, 2), &pb__volume_copy__descriptor, "unchanged"},
	{FORMAT_VERSION(0, 2), &pb__placement__descriptor, "image_platforms"},
	{FORMAT_VERSION(0, 2), &pb__image__descriptor, "platform"},
	{FORMAT_VERSION(0, 2), &pb__image__descriptor, "index_digests"},
	{FORMAT_VERSION(0, 2), &pb__image__descriptor, "local_claimed"},
	{FORMAT_VERSION(0, 2), &pb__mount__descriptor, "tmpfs_options"},
	{FORMAT_VERSION(0, 2), &pb__mount__descriptor, "recursive"},
	{FORMAT_VERSION(0, 2), &pb__mount__descriptor, "image"},
	{FORMAT_VERSION(0, 2), &pb__container_spec__descriptor, "annotations"},
	{FORMAT_VERSION(0, 2), &pb__container_spec__descriptor, "device_cgroup_rules"},
	{FORMAT_VERSION(0, 2), &pb__container_spec__descriptor, "uts_mode"},
	{FORMAT_VERSION(0, 2), &pb__container_spec__descriptor, "seccomp_profile"},
	{FORMAT_VERSION(0, 2), &pb__generic_resource__descriptor, "all"},
	{FORMAT_VERSION(0, 2), &pb__generic_resource__descriptor, "names"},
	{FORMAT_VERSION(0, 2), &pb__resources__descriptor, "memory_swap"},
	{FORMAT_VERSION(0, 2), &pb__resources__descriptor, "cpu_shares"},
	{FORMAT_VERSION(0, 2), &pb__resources__descriptor, "cpuset"},
	{FORMAT_VERSION(0, 2), &pb__resources__descriptor, "cpu_period_us"},
	{FORMAT_VERSION(0, 2), &pb__resources__descriptor, "block_io"},
	{FORMAT_VERSION(0, 2), &pb__port_config__descriptor, "extra_ports"},
	{FORMAT_VERSION(0, 2), &pb__port_config__descriptor, "single_target"},
	{FORMAT_VERSION(0, 2), &pb__port_config__descriptor, "lane"},
	{FORMAT_VERSION(0, 2), &pb__cluster__descriptor, "wireguard_port"},
	{FORMAT_VERSION(0, 2), &pb__cluster__descriptor, "http"},
	{FORMAT_VERSION(0, 2), &pb__service_spec__descriptor, "http"},
	{FORMAT_VERSION(0, 2), &pb__http_site__descriptor, NULL},
	{FORMAT_VERSION(0, 2), &pb__certificate__descriptor, NULL},
	{FORMAT_VERSION(0, 2), &pb__http_account__descriptor, NULL},
	{FORMAT_VERSION(0, 2), &pb__stack_spec__descriptor, "volume_policies"},
	{FORMAT_VERSION(0, 2), &pb__stack__descriptor, "volume_policies"},
	{FORMAT_VERSION(0, 2), &pb__volume_copy__descriptor, "group_id"},
	{FORMAT_VERSION(0, 2), &pb__volume_group__descriptor, NULL},
	{FORMAT_VERSION(0, 2), &pb__backup_target__descriptor, NULL},
	{FORMAT_VERSION(0, 2), &pb__standalone_container__descriptor, "written"},
	{FORMAT_VERSION(0, 2), &pb__standalone_container__descriptor, "n_changes"},
	{FORMAT_VERSION(0, 2), &pb__standalone_container__descriptor, "bridge"},
	{FORMAT_VERSION(0, 2), &pb__cluster__descriptor, "snapshot_interval"},
	{FORMAT_VERSION(0, 3), &pb__cluster__descriptor, "backup_origin"},
	{FORMAT_VERSION(0, 3), &pb__task_spec__descriptor, "awaits_attach"},
	{FORMAT_VERSION(0, 3), &pb__project_mount__descriptor, "reset_id"},
	{FORMAT_VERSION(0, 3), &pb__project__descriptor, "identity"},
	{FORMAT_VERSION(0, 3), &pb__node__descriptor, "forgotten_data"},
	{FORMAT_VERSION(0, 3), &pb__group_member__descriptor, "kept_name"},
	{FORMAT_VERSION(0, 3), &pb__group_mirror__descriptor, "lacks"},
	{FORMAT_VERSION(0, 3), &pb__group_operation__descriptor, "is_adoption"},
	{FORMAT_VERSION(0, 3), &pb__volume_policy__descriptor, "sync_size"},
	{FORMAT_VERSION(0, 3), &pb__sync_disk__descriptor, NULL},
	{FORMAT_VERSION(0, 3), &pb__service__descriptor, "stopped"},
	{FORMAT_VERSION(0, 3), &pb__service__descriptor, "must_start"},
	{FORMAT_VERSION(0, 3), &pb__task__descriptor, "request"},
	{FORMAT_VERSION(0, 3), &pb__task__descriptor, "request_done"},
	{FORMAT_VERSION(0, 3), &pb__task__descriptor, "stopped"},
	{FORMAT_VERSION(0, 3), &pb__service_spec__descriptor, "written"},
	{FORMAT_VERSION(0, 3), &pb__cluster__descriptor, "written"},
	{FORMAT_VERSION(0, 3), &pb__operator__descriptor, "expires_ms"},
	{FORMAT_VERSION(0, 3), &pb__stack_generation__descriptor, "commit"},
	{FORMAT_VERSION(0, 3), &pb__alert__descriptor, NULL},
	{FORMAT_VERSION(0, 3), &pb__http_route__descriptor, "redirect"},
	{FORMAT_VERSION(0, 3), &pb__http_route__descriptor, "password_secret"},
	{FORMAT_VERSION(0, 3), &pb__http_route__descriptor, "allow"},
	{FORMAT_VERSION(0, 3), &pb__http_route__descriptor, "rate"},
	{FORMAT_VERSION(0, 3), &pb__http_settings__descriptor, "trusted_proxies"},
	{FORMAT_VERSION(0, 3), &pb__http_settings__descriptor, "proxy_protocol"},
	{FORMAT_VERSION(0, 3), &pb__http_settings__descriptor, "log"},
	{FORMAT_VERSION(0, 3), &pb__http_settings__descriptor, "eab_secret"},
	{FORMAT_VERSION(0, 3), &pb__http_rule__descriptor, "location"},
	{FORMAT_VERSION(0, 3), &pb__http_rule__descriptor, "adds_slash"},
	{FORMAT_VERSION(0, 3), &pb__http_rule__descriptor, "redirects"},
	{FORMAT_VERSION(0, 3), &pb__http_rule__descriptor, "rate"},
	{FORMAT_VERSION(0, 3), &pb__webhook__descriptor, "error"},
	{FORMAT_VERSION(0, 3), &pb__webhook__descriptor, "is_testing"},
	{FORMAT_VERSION(0, 3), &pb__task__descriptor, "exits"},
	{FORMAT_VERSION(0, 3), &pb__task__descriptor, "last_exit_ms"},
	{FORMAT_VERSION(0, 3), &pb__task__descriptor, "last_exit"},
	{FORMAT_VERSION(0, 4), &pb__group_mirror__descriptor, "positions"},
	{FORMAT_VERSION(0, 4), &pb__volume_group__descriptor, "ahead_id"},
	{FORMAT_VERSION(0, 4), &pb__sync_checks__descriptor, NULL},
	{FORMAT_VERSION(0, 4), &pb__sync_audit__descriptor, NULL},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "reason"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "refused_by"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "closed_port"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "notice"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "up_again_ms"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "past_restarts"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "out_of_memory_ms"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "successor"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "awaits_ports"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "paused"},
	{FORMAT_VERSION(0, 4), &pb__operator__descriptor, "former"},
	{FORMAT_VERSION(0, 4), &pb__operator__descriptor, "projects"},
	{FORMAT_VERSION(0, 4), &pb__project__descriptor, "given"},
	{FORMAT_VERSION(0, 4), &pb__project__descriptor, "remarks"},
	{FORMAT_VERSION(0, 4), &pb__task__descriptor, "request_error"},
	{FORMAT_VERSION(0, 4), &pb__service__descriptor, "must_create"},
	{FORMAT_VERSION(0, 4), &pb__service__descriptor, "blocked_by"},
	{FORMAT_VERSION(0, 4), &pb__event__descriptor, "project"},
	{FORMAT_VERSION(0, 4), &pb__service__descriptor, "block"},
	{FORMAT_VERSION(0, 4), &pb__update_status__descriptor, "is_of_stack"},
	{FORMAT_VERSION(0, 4), &pb__problem__descriptor, "rollback_stack"},
	{FORMAT_VERSION(0, 4), &pb__node__descriptor, "reason"},
	{FORMAT_VERSION(0, 4), &pb__webhook__descriptor, "body_template"},
	{FORMAT_VERSION(0, 4), &pb__webhook__descriptor, "is_ping"},
	{FORMAT_VERSION(0, 4), &pb__cluster__descriptor, "entry"},
	{FORMAT_VERSION(0, 4), &pb__cluster__descriptor, "entry_state"},
	{FORMAT_VERSION(0, 4), &pb__http_route__descriptor, "sticky"},
	{FORMAT_VERSION(0, 4), &pb__http_rule__descriptor, "sticky"},
	{FORMAT_VERSION(0, 4), &pb__container_spec__descriptor, "console_size"},
	{FORMAT_VERSION(0, 4), &pb__project_checkout__descriptor, "config_files"},
	{FORMAT_VERSION(0, 4), &pb__service__descriptor, "anonymous_targets"},
	{FORMAT_VERSION(0, 4), &pb__service__descriptor, "former_anonymous_targets"},
	{FORMAT_VERSION(0, 4), &pb__volume_copy__descriptor, "joins_on_request"},
	{FORMAT_VERSION(0, 4), &pb__group_member__descriptor, "copy_from"},
	{FORMAT_VERSION(0, 4), &pb__group_member__descriptor, "copy_ms"},
	{FORMAT_VERSION(0, 4), &pb__group_member__descriptor, "joined_ms"},
	{FORMAT_VERSION(0, 4), &pb__volume_policy__descriptor, "is_default"},
	{FORMAT_VERSION(0, 4), &pb__project_source__descriptor, "taken_from"},
	{FORMAT_VERSION(0, 4), &pb__image__descriptor, "owners"},
	{FORMAT_VERSION(0, 4), &pb__image__descriptor, "project"},
	{FORMAT_VERSION(0, 5), &pb__image_tag__descriptor, NULL},
	{FORMAT_VERSION(0, 5), &pb__task__descriptor, "named_after_id"},
	{FORMAT_VERSION(0, 5), &pb__task__descriptor, "stopped_by_socket"},
	{FORMAT_VERSION(0, 5), &pb__update_status__descriptor, "failed_task_id"},
	{FORMAT_VERSION(0, 5), &pb__problem__descriptor, "code"},
	{FORMAT_VERSION(0, 5), &pb__problem__descriptor, "is_remark"},
	{FORMAT_VERSION(0, 5), &pb__revision__descriptor, "lineage_id"},
	{FORMAT_VERSION(0, 5), &pb__revision__descriptor, "fingerprint"},
	{FORMAT_VERSION(0, 5), &pb__dependency__descriptor, "is_link"},
	{FORMAT_VERSION(0, 5), &pb__mount__descriptor, "is_inherited"},
	{FORMAT_VERSION(0, 5), &pb__backup_policy__descriptor, "instant_per_node"},
	{FORMAT_VERSION(0, 5), &pb__volume_policy__descriptor, "project"},
	{FORMAT_VERSION(0, 5), &pb__backup_target_spec__descriptor, "keeps_cluster"},
	{FORMAT_VERSION(0, 5), &pb__group_member__descriptor, "series"},
	{FORMAT_VERSION(0, 5), &pb__group_member__descriptor, "awaited_by"},
	{FORMAT_VERSION(0, 5), &pb__group_backup__descriptor, "joint"},
	{FORMAT_VERSION(0, 5), &pb__group_operation__descriptor, "joint_ids"},
	{FORMAT_VERSION(0, 5), &pb__cluster__descriptor, "pause"},
	{FORMAT_VERSION(0, 5), &pb__cluster__descriptor, "held_stack_ids"},
	{FORMAT_VERSION(0, 5), &pb__service__descriptor, "held_by_group_id"},
	{FORMAT_VERSION(0, 5), &pb__service__descriptor, "restarts_in_order"},
	{FORMAT_VERSION(0, 5), &pb__task__descriptor, "was_held"},
	{FORMAT_VERSION(0, 5), &pb__file_ref__descriptor, "as_env"},
	{FORMAT_VERSION(0, 5), &pb__file_ref__descriptor, "variable"},
	{FORMAT_VERSION(0, 5), &pb__file_ref__descriptor, "skipped_variables"},
	{FORMAT_VERSION(0, 6), &pb__task__descriptor, "lacked_place"},
	{FORMAT_VERSION(0, 6), &pb__group_backup__descriptor, "is_retry"},
	{FORMAT_VERSION(0, 6), &pb__volume_group__descriptor, "forecast_ms"},
	{FORMAT_VERSION(0, 6), &pb__group_backup__descriptor, "is_extra"},
	{FORMAT_VERSION(0, 6), &pb__group_backup__descriptor, "retentions"},
	{FORMAT_VERSION(0, 6), &pb__service_spec__descriptor, "before_backup"},
	{FORMAT_VERSION(0, 6), &pb__group_backup__descriptor, "failed_commands"},
	{FORMAT_VERSION(0, 6), &pb__group_backup__descriptor, "incomplete_since_ms"},
	{FORMAT_VERSION(0, 6), &pb__data_change__descriptor, NULL},
	{FORMAT_VERSION(0, 6), &pb__backup_policy__descriptor, "before_deploy"},
	{FORMAT_VERSION(0, 6), &pb__group_backup__descriptor, "ended_ms"},
	{FORMAT_VERSION(0, 6), &pb__group_operation__descriptor, "undoes"},
	{FORMAT_VERSION(0, 6), &pb__group_operation__descriptor, "emptied"},
	{FORMAT_VERSION(0, 6), &pb__group_operation__descriptor, "has_release"},
	{FORMAT_VERSION(0, 6), &pb__volume_policy__descriptor, "standby_project"},
	{FORMAT_VERSION(0, 6), &pb__group_mirror__descriptor, "joint_id"},
	{FORMAT_VERSION(0, 6), &pb__task__descriptor, "first_task_id"},
	{FORMAT_VERSION(0, 6), &pb__http_route__descriptor, "auth"},
	{FORMAT_VERSION(0, 6), &pb__http_route__descriptor, "compress"},
	{FORMAT_VERSION(0, 6), &pb__http_route__descriptor, "plain"},
	{FORMAT_VERSION(0, 6), &pb__http_rule__descriptor, "auth"},
	{FORMAT_VERSION(0, 6), &pb__http_rule__descriptor, "compress"},
	{FORMAT_VERSION(0, 6), &pb__http_rule__descriptor, "reserved_headers"},
	{FORMAT_VERSION(0, 6), &pb__http_rule__descriptor, "maintenance"},
	{FORMAT_VERSION(0, 6), &pb__http_site__descriptor, "auth_ports"},
	{FORMAT_VERSION(0, 6), &pb__service__descriptor, "maintenance"},
	{FORMAT_VERSION(0, 6), &pb__service__descriptor, "rolled_back_spec"},
	{FORMAT_VERSION(0, 6), &pb__task__descriptor, "first_created_ms"},
	{FORMAT_VERSION(0, 6), &pb__standalone_container__descriptor, "network_owner"},
	{FORMAT_VERSION(0, 6), &pb__task__descriptor, "killed_ms"},
	{FORMAT_VERSION(0, 6), &pb__task__descriptor, "killed_after_ms"},
	{FORMAT_VERSION(0, 6), &pb__event__descriptor, "service_id"},
	{FORMAT_VERSION(0, 6), &pb__event__descriptor, "stack_id"},
	{FORMAT_VERSION(0, 6), &pb__group_member__descriptor, "is_spared"},
	{FORMAT_VERSION(0, 6), &pb__group_operation__descriptor, "own_paths"},
	{FORMAT_VERSION(0, 6), &pb__project_point__descriptor, "unsaved"},
	{FORMAT_VERSION(0, 6), &pb__image_line__descriptor, NULL},
	{FORMAT_VERSION(0, 6), &pb__stack__descriptor, "is_incomplete"},
	{FORMAT_VERSION(0, 6), &pb__data_place__descriptor, "written_line"},
	{FORMAT_VERSION(0, 6), &pb__data_place__descriptor, "later_stack"},
	{FORMAT_VERSION(0, 6), &pb__data_place__descriptor, "has_user"},
	{FORMAT_VERSION(0, 6), &pb__data_place__descriptor, "user"},
	{FORMAT_VERSION(0, 6), &pb__data_place__descriptor, "group_add"},
	{FORMAT_VERSION(0, 6), &pb__volume_copy__descriptor, "last_user_is_one_off"},
	{FORMAT_VERSION(0, 6), &pb__cluster__descriptor, "stops_unanswered"},
	{FORMAT_VERSION(0, 6), &pb__image_check__descriptor, NULL},
	{FORMAT_VERSION(0, 6), &pb__newer_image__descriptor, NULL},
	{FORMAT_VERSION(0, 6), &pb__stack__descriptor, "refuses_risks"},
	{FORMAT_VERSION(0, 6), &pb__stack_generation__descriptor, "files"},
	{FORMAT_VERSION(0, 6), &pb__stack_generation__descriptor, "refuses_risks"},
#ifdef SW_NEXT_RELEASE
	{FORMAT_VERSION(0, 8), &pb__cluster__descriptor, "placement"},
#endif
	{0},
};

struct format_version_text format_version_text(uint32_t version)
{
	struct format_version_text t;

	snprintf(t.text, sizeof t.text, "%u.%u", version >> 16, version & 0xffff);
	return t;
}

static uint32_t version_or_default(uint32_t version)
{
	return version != 0 ? version : FORMAT_VERSION_FIRST;
}

uint32_t format_version_of_cluster(const Pb__Cluster *cluster)
{
	return cluster != NULL ? version_or_default(cluster->format_version)
			       : newest_supported_format;
}

uint32_t format_version_of_node(const Pb__Node *n)
{
	uint32_t agent = n->description != NULL ? version_or_default(n->description->format_version)
						: UINT32_MAX;
	uint32_t manager =
		n->raft_id != 0 ? version_or_default(n->manager_format_version) : UINT32_MAX;
	uint32_t older = manager < agent ? manager : agent;

	return older != UINT32_MAX ? older : 0;
}

int format_check_program_not_too_old(uint32_t newest_supported, const Pb__Cluster *cluster,
				     struct sw_error *err)
{
	uint32_t needed = format_version_of_cluster(cluster);

	if (cluster == NULL || version_or_default(newest_supported) >= needed)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "this cluster needs release %s or later on all nodes: upgrade this node",
		       format_version_text(needed).text);
}

int format_check_cluster_not_too_old(uint32_t oldest_supported, const Pb__Cluster *cluster,
				     struct sw_error *err)
{
	uint32_t version = format_version_of_cluster(cluster);

	if (cluster == NULL || version >= oldest_supported)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "the cluster's format version %s is too old for this release: "
		       "install release %s on all nodes first, "
		       "then run \"swarmctl update --data-format-upgrade now\"",
		       format_version_text(version).text,
		       format_version_text(oldest_supported).text);
}

/* ---- searching a message for fields that need a newer format version ---- */

enum { ROWS_PER_MESSAGE_MAX = 32 };

struct requirement_search {
	const struct format_requirement *table, *found;
	uint32_t version;
	/* The rows that `version` does not meet, of the type of message that was visited last. */
	const ProtobufCMessageDescriptor *message;
	const struct format_requirement *rows[ROWS_PER_MESSAGE_MAX];
	size_t n_rows;
};

/* Every object that is written gets searched, so the table is not read again for each field. */
static void select_rows(struct requirement_search *s, const ProtobufCMessageDescriptor *message)
{
	s->message = message;
	s->n_rows = 0;
	for (const struct format_requirement *row = s->table; row->min_version != 0; row++) {
		if (row->message != message || row->min_version <= s->version)
			continue;
		SW_ASSERT(s->n_rows < ROWS_PER_MESSAGE_MAX);
		s->rows[s->n_rows++] = row;
	}
}

static bool is_same_field(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : a[0] == b[0] && sw_streq(a, b);
}

static enum msg_visit_result search_on_field(void *arg, const ProtobufCMessage *m,
					     const char *field)
{
	struct requirement_search *s = arg;

	if (m->descriptor == &pb__node_description__descriptor)
		return MSG_SKIP;
	if (m->descriptor != s->message)
		select_rows(s, m->descriptor);
	for (size_t i = 0; i < s->n_rows && s->found == NULL; i++)
		if (is_same_field(s->rows[i]->field, field))
			s->found = s->rows[i];
	return s->found != NULL ? MSG_FOUND : MSG_CONTINUE;
}

const struct format_requirement *format_find_unsupported(const struct format_requirement *table,
							 uint32_t version,
							 const ProtobufCMessage *m)
{
	struct requirement_search s = {.table = table, .version = version};

	(void)msg_find(m, search_on_field, &s);
	return s.found;
}
