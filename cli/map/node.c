/*
 * Builds Docker's JSON for nodes, for the cluster, and for a host's /version and /info.
 *
 * Each `struct map_row` pairs a path in Docker's JSON with a field of our protobuf message.
 * "Write" means converting to JSON, and "read" means converting from JSON. A row whose path is NULL
 * names a field that is either omitted or handled by the table's hook functions. See map.h.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/map.h"
#include "cli/map/written.h"
#include "proto/enum_names.h"
#include "proto/msg.h"

/* Docker uses Go's architecture names in /version, and the kernel's names elsewhere. */
static const char *kernel_arch(const char *arch)
{
	return sw_streq(arch, "amd64") ? "x86_64" : sw_streq(arch, "arm64") ? "aarch64" : arch;
}

static json_t *plugins_json(void)
{
	return json_pack("{s[s]s[ssss]s[ssss]}", "Volume", "local", "Network", "bridge", "host",
			 "null", "overlay", "Log", "journald", "json-file", "local", "syslog");
}

static json_t *tls_info(const ProtobufCBinaryData *ca_cert)
{
	return json_pack("{ss%}", "TrustRoot", ca_cert->len > 0 ? (const char *)ca_cert->data : "",
			 ca_cert->len);
}

/* ---- nodes ---- */

static const struct map_row node_spec_rows[] = {
	{"Labels", "labels", MAP_ALWAYS_WRITE},
	{"Role", "role", .enum_names = docker_role_names},
	{"Availability", "availability", .enum_names = docker_availability_names},
	{0},
};
static const struct map node_spec_map = {node_spec_rows};

static void write_description(json_t *j, const void *message,
			      const struct docker_json_context *json_context)
{
	const Pb__Platform *p = ((const Pb__NodeDescription *)message)->platform;
	sw_autojson json_t *plugins_by_type = plugins_json();
	json_t *list = json_array(), *names;
	const char *type;

	(void)json_context;
	json_object_foreach (plugins_by_type, type, names) {
		for (size_t i = 0; i < json_array_size(names); i++)
			json_array_append_new(list, json_pack("{sssO}", "Type", type, "Name",
							      json_array_get(names, i)));
	}
	set_json_text_at_path(j, "Platform.Architecture", p != NULL ? kernel_arch(p->arch) : "");
	set_json_text_at_path(j, "Platform.OS", p != NULL ? p->os : "");
	set_json_text_at_path(j, "Engine.EngineVersion", DOCKER_ENGINE_VERSION);
	set_json_at_path(j, "Engine.Plugins", list);
}

static const struct map_row description_rows[] = {
	{"Hostname", "hostname"},
	{NULL, "platform"},
	{NULL, "address"},
	{"Resources", "resources", .map = &resources_map},
	{"Engine.Labels", "engine_labels"},
	{0},
};
static const struct map description_map = {description_rows, write_description};

static json_t *manager_status(const Pb__Node *n, const Pb__ClusterReply *cluster)
{
	const Pb__ManagerStatus *m = NULL;

	for (size_t i = 0; cluster != NULL && i < cluster->n_managers; i++)
		if (cluster->managers[i]->node_id == n->id)
			m = cluster->managers[i];
	return json_pack("{sbssss}", "Leader", m != NULL && m->leader, "Reachability",
			 m == NULL                   ? "unknown"
			 : m->leader || m->reachable ? "reachable"
						     : "unreachable",
			 "Addr", n->manager_address);
}

static void write_node(json_t *j, const void *message,
		       const struct docker_json_context *json_context)
{
	const Pb__Node *n = message;
	const Pb__Cluster *c =
		json_context->cluster != NULL ? json_context->cluster->cluster : NULL;

	set_json_text_at_path(j, "Status.Addr",
			      n->description != NULL ? n->description->address : "0.0.0.0");
	/*
	 * During a CA rotation, a node's certificate may still come from the former CA.
	 * `ca_version` identifies a CA, and increases with each rotation.
	 */
	if (c != NULL && !json_context->include_extensions)
		set_json_at_path(
			j, "Description.TLSInfo",
			tls_info(n->ca_version == c->ca_version ? &c->ca_cert : &c->former_ca));
	/* A demoted node is shown as a manager until it has left the Raft group. */
	if (n->raft_id != 0 || (n->spec != NULL && n->spec->role == PB__NODE_ROLE__MANAGER))
		set_json_at_path(j, "ManagerStatus", manager_status(n, json_context->cluster));
	else
		write_null_or_omit(j, "ManagerStatus", json_context);
}

static const struct map_row node_rows[] = {
	MAP_COMMON_ROWS,
	{"Spec", "spec", .map = &node_spec_map},
	{"Description", "description", .map = &description_map},
	{"Status.State", "state", .enum_names = docker_node_state_names},
	{"Status.Message", "message"},
	{NULL, "manager_address"},
	{NULL, "spec_version"},
	{0},
};
static const struct map node_map = {node_rows, write_node};

json_t *docker_node_json(const Pb__Node *n, const struct docker_json_context *json_context)
{
	return map_to_json(&node_map, n, json_context);
}

int docker_parse_node_spec(const json_t *j, const Pb__NodeSpec *stored, Pb__NodeSpec **ret,
			   struct sw_error *err)
{
	*ret = NULL;
	/* A missing field would get its default value, so omitting Role would demote a manager. */
	if (!is_set_at_path(j, "Role") || !is_set_at_path(j, "Availability"))
		return sw_fail(
			err, SW_EINVAL,
			"expected the node's complete spec, including Role and Availability");
	return map_merge_from_json(&node_spec_map, j, stored, ret, err);
}

/* ---- the cluster ---- */

static const struct map_row cluster_spec_rows[] = {
	{"Orchestration.TaskHistoryRetentionLimit", "task_history_limit", MAP_ALWAYS_WRITE},
	{"Dispatcher.HeartbeatPeriod", "heartbeat_ms", MAP_IGNORE_NONPOSITIVE},
	{"CAConfig.NodeCertExpiry", "node_cert_lifetime_ms", MAP_IGNORE_NONPOSITIVE},
	{"CAConfig.ForceRotate", "ca_version", MAP_OUTPUT_ONLY},
	{"CAConfig.ExternalCAs", .unsupported_hint = "the managers sign all certificates"},
	{"CAConfig.SigningCACert",
	 .unsupported_hint = "the managers generate the CA; use \"docker swarm ca --rotate\""},
	{"EncryptionConfig.AutoLockManagers", "autolock", MAP_ALWAYS_WRITE},
	{"Raft.SnapshotInterval", "snapshot_interval", MAP_IGNORE_NONPOSITIVE},
	{"Raft.KeepOldSnapshots", .unsupported_hint = "use \"swarmctl cluster backup\""},
	{"TaskDefaults.LogDriver", .unsupported_hint = "set the log driver on each service"},
	{0},
};
static const struct map cluster_spec_map = {cluster_spec_rows};

static void write_cluster(json_t *j, const void *message,
			  const struct docker_json_context *json_context)
{
	const Pb__Cluster *c = message;
	json_t *spec = map_to_json(
		&cluster_spec_map, c,
		&(struct docker_json_context){.include_unset = json_context->include_unset});

	written_restore_values(spec, c->written);
	json_object_update_missing_new(spec, json_pack("{sss{}s{}s{}}", "Name", "default", "Labels",
						       "Raft", "TaskDefaults"));
	set_json_at_path(j, "Spec", spec);
	set_json_at_path(j, "TLSInfo", tls_info(&c->ca_cert));
	set_json_at_path(j, "RootRotationInProgress", json_boolean(c->former_ca.len > 0));
}

static const struct map_row cluster_rows[] = {
	MAP_COMMON_ROWS,
	{"DefaultAddrPool", "address_pools"},
	{"SubnetSize", "subnet_size"},
	{"DataPathPort", "vxlan_port"},
	{NULL, "written"},
	{0},
};
static const struct map cluster_map = {cluster_rows, write_cluster};

json_t *docker_cluster_json(const Pb__Cluster *c, const struct docker_json_context *json_context)
{
	return map_to_json(&cluster_map, c, json_context);
}

int docker_parse_cluster_spec(const json_t *j, Pb__Cluster *c, struct sw_error *err)
{
	static const char *const written_paths[] = {"Raft.LogEntriesForSlowFollowers",
						    "Raft.ElectionTick",
						    "Raft.HeartbeatTick",
						    "Dispatcher.HeartbeatPeriod",
						    "CAConfig.NodeCertExpiry",
						    "CAConfig.ForceRotate",
						    NULL};
	int rc = map_from_json(&cluster_spec_map, j, c, err);

	if (rc != 0)
		return rc;
	sw_autojson json_t *shown =
		map_to_json(&cluster_spec_map, c, &(struct docker_json_context){0});
	sw_autofree char *written =
		written_values_from_request(j, shown, written_paths, c->written);

	msg_set_str(&c->written, written);
	return 0;
}

/* ---- this host ---- */

/* Returns the host's description, or an empty one if it is missing or incomplete. */
static const Pb__NodeDescription *host_description(const Pb__InfoReply *host)
{
	static Pb__Platform platform = PB__PLATFORM__INIT;
	static Pb__Resources resources = PB__RESOURCES__INIT;
	static Pb__NodeDescription empty = PB__NODE_DESCRIPTION__INIT;
	const Pb__NodeDescription *desc = host->description;

	empty.platform = &platform;
	empty.resources = &resources;
	return desc != NULL && desc->platform != NULL && desc->resources != NULL ? desc : &empty;
}

/* Extracts "crun" from "crun 1.8.1". */
static char *runtime_name(const Pb__NodeDescription *desc)
{
	return sw_strndup(desc->runtime, strcspn(desc->runtime, " "));
}

json_t *docker_version_json(const Pb__InfoReply *host)
{
	const Pb__NodeDescription *desc = host_description(host);
	const char *runtime_version = strrchr(desc->runtime, ' ');
	sw_autofree char *runtime = runtime_name(desc);
	json_t *details =
		json_pack("{ssssssssssssss}", "ApiVersion", DOCKER_API_VERSION, "MinAPIVersion",
			  DOCKER_API_MIN_VERSION, "Os", "linux", "Arch", desc->platform->arch,
			  "KernelVersion", desc->kernel, "GitCommit", "", "GoVersion", "");
	json_t *j = json_copy(details);

	set_json_text_at_path(details, "Experimental", "false");
	set_json_text_at_path(details, "BuildTime", "");
	set_json_text_at_path(j, "Version", DOCKER_ENGINE_VERSION);
	set_json_at_path(j, "Platform.Name", json_sprintf("swarm %s", host->version));
	set_json_at_path(j, "Components",
			 json_pack("[{ssssso}{ssss}{ssss}]", "Name", "Engine", "Version",
				   DOCKER_ENGINE_VERSION, "Details", details, "Name", "swarm",
				   "Version", host->version, "Name", runtime, "Version",
				   runtime_version != NULL ? runtime_version + 1 : ""));
	return j;
}

static json_t *remote_managers(const Pb__InfoReply *host, const Pb__ClusterReply *cluster)
{
	json_t *list = json_array();

	for (size_t i = 0; cluster != NULL && i < cluster->n_managers; i++)
		json_array_append_new(list,
				      json_pack("{ssss}", "NodeID",
						sw_id_format(cluster->managers[i]->node_id).text,
						"Addr", cluster->managers[i]->address));
	for (size_t i = 0; cluster == NULL && i < host->n_managers; i++)
		json_array_append_new(list,
				      json_pack("{ssss}", "NodeID", "", "Addr", host->managers[i]));
	return list;
}

const char *docker_local_node_state(const Pb__InfoReply *host)
{
	return host->in_cluster ? "active" : host->locked ? "locked" : "inactive";
}

static json_t *swarm_info(const Pb__InfoReply *host, size_t n_nodes,
			  const struct docker_json_context *json_context)
{
	json_t *j = json_object();

	set_json_text_at_path(j, "NodeID",
			      host->in_cluster ? sw_id_format(host->node_id).text : "");
	set_json_text_at_path(j, "NodeAddr", host_description(host)->address);
	set_json_text_at_path(j, "LocalNodeState", docker_local_node_state(host));
	set_json_at_path(j, "ControlAvailable",
			 json_boolean(host->in_cluster && host->role == PB__NODE_ROLE__MANAGER));
	set_json_text_at_path(j, "Error", "");
	set_json_at_path(j, "RemoteManagers", remote_managers(host, json_context->cluster));
	set_json_at_path(j, "Nodes", json_integer((json_int_t)n_nodes));
	set_json_at_path(j, "Managers",
			 json_integer(json_context->cluster != NULL
					      ? (json_int_t)json_context->cluster->n_managers
					      : 0));
	if (json_context->cluster != NULL && json_context->cluster->cluster != NULL)
		set_json_at_path(j, "Cluster",
				 docker_cluster_json(json_context->cluster->cluster, json_context));
	else
		write_null_or_omit(j, "Cluster", json_context);
	return j;
}

/*
 * We report these flags as true in /info, because Docker's CLI warns about each one that is false.
 */
static const char *const supported_features[] = {"MemoryLimit",       "SwapLimit", "CpuCfsPeriod",
						 "CpuCfsQuota",       "PidsLimit", "IPv4Forwarding",
						 "LiveRestoreEnabled"};

static const char *const constant_info_fields[][2] = {
	{"ServerVersion", DOCKER_ENGINE_VERSION},
	{"OSType", "linux"},
	{"OperatingSystem", "Linux"},
	{"Driver", "overlay2"},
	{"LoggingDriver", "json-file"},
	{"CgroupDriver", "cgroupfs"},
	{"IndexServerAddress", "https://index.docker.io/v1/"},
};

json_t *docker_info_json(const Pb__InfoReply *host, size_t n_images, size_t n_nodes,
			 const struct docker_json_context *json_context)
{
	const Pb__NodeDescription *desc = host_description(host);
	sw_autofree char *runtime = runtime_name(desc);
	json_t *j = json_object(), *labels = json_array();

	for (size_t i = 0; i < SW_COUNT(supported_features); i++)
		set_json_at_path(j, supported_features[i], json_true());
	for (size_t i = 0; i < SW_COUNT(constant_info_fields); i++)
		set_json_text_at_path(j, constant_info_fields[i][0], constant_info_fields[i][1]);
	for (size_t i = 0; i < desc->n_engine_labels; i++)
		json_array_append_new(labels, json_sprintf("%s=%s", desc->engine_labels[i]->key,
							   desc->engine_labels[i]->value));
	set_json_text_at_path(
		j, "ID",
		sw_id_format(host->in_cluster ? host->node_id : sw_hash_str(desc->hostname)).text);
	set_json_text_at_path(j, "Name", desc->hostname);
	set_json_at_path(j, "Labels", labels);
	if (*host->state_dir != 0)
		set_json_text_at_path(j, "DockerRootDir", host->state_dir);
	set_json_at_path(j, "Containers", json_integer(host->containers));
	set_json_at_path(j, "ContainersRunning", json_integer(host->running_tasks));
	set_json_at_path(j, "ContainersPaused", json_integer(0));
	set_json_at_path(j, "ContainersStopped",
			 json_integer((json_int_t)host->containers - host->running_tasks));
	set_json_at_path(j, "Images", json_integer((json_int_t)n_images));
	set_json_at_path(
		j, "NCPU",
		json_integer((json_int_t)((desc->resources->nano_cpus + 999999999) / 1000000000)));
	set_json_at_path(j, "MemTotal", json_integer((json_int_t)desc->resources->memory));
	set_json_text_at_path(j, "Architecture", kernel_arch(desc->platform->arch));
	set_json_text_at_path(j, "KernelVersion", desc->kernel);
	set_json_text_at_path(j, "CgroupVersion", sw_streq(desc->cgroup, "v2") ? "2" : "1");
	set_json_at_path(j, "Debug", json_false());
	set_json_at_path(j, "ExperimentalBuild", json_false());
	set_json_at_path(j, "DriverStatus", json_array());
	set_json_at_path(j, "Plugins", plugins_json());
	set_json_at_path(j, "Runtimes", json_pack("{s{ss}}", runtime, "path", runtime));
	set_json_text_at_path(j, "DefaultRuntime", runtime);
	set_json_at_path(j, "SecurityOptions", json_pack("[s]", "name=seccomp,profile=builtin"));
	set_json_at_path(
		j, "RegistryConfig",
		json_pack("{s{}s[]s[]}", "IndexConfigs", "InsecureRegistryCIDRs", "Mirrors"));
	set_json_at_path(j, "Warnings",
			 *desc->problem != 0 ? json_pack("[s+]", "WARNING: ", desc->problem)
					     : json_array());
	set_json_at_path(j, "Swarm", swarm_info(host, n_nodes, json_context));
	return j;
}
