/* Creates the agent's modules, and connects them to each other through their callbacks. */
#include "agent/agent.h"

#include "agent/adopt/engine_watch.h"
#include "agent/call/event_history.h"
#include "agent/check/disk_writes.h"
#include "agent/check/suspect_images.h"
#include "agent/cluster/address.h"
#include "agent/cluster/autolock.h"
#include "agent/cluster/describe.h"
#include "agent/cluster/egress.h"
#include "agent/cluster/manager_check.h"
#include "agent/cluster/overlay_check.h"
#include "agent/cluster/renewer.h"
#include "agent/cluster/restarter.h"
#include "agent/cluster/troubles.h"
#include "agent/docker_socket.h"
#include "agent/host/facts.h"
#include "agent/http/entry.h"
#include "agent/join.h"
#include "agent/local.h"
#include "agent/metrics.h"
#include "agent/self_checks.h"
#include "agent/server.h"
#include "agent/task/device_monitor.h"
#include "agent/task/disk.h"
#include "agent/task/log_keeper.h"
#include "agent/task/oci.h"
#include "agent/task/records.h"
#include "agent/volume/duties.h"
#include "base/blocking.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/outside.h"
#include "base/str.h"
#include "base/trouble.h"
#include "overlay/dns/resolv_conf.h"
#include "proto/msg.h"

#include <arpa/inet.h>
#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct agent {
	uv_loop_t *loop;
	struct agent_options options;
	struct sw_rand rand;
	char *identity_dir, *records_dir, *manager_dir, *cgroup_parent;
	char *interface_prefix; /* for the names of this agent's network interfaces */
	char hostname[256];     /* this node's name in logs and messages */
	struct sw_timer hostname_timer;
	uid_t manager_uid;
	gid_t manager_gid;

	struct identity identity;
	struct rpc_tls *tls;         /* NULL until this node first joins */
	struct host_networking *net; /* container networking; NULL while not in a cluster */

	/* the modules in cluster/ */
	struct session *session;
	struct managerd *managerd;   /* starts and stops this node's swarm-managerd */
	struct restarter *restarter; /* restarts the manager after an upgrade */
	struct renewer *renewer;     /* renews this node's certificate */
	struct autolock *autolock;
	/* the modules in task/ */
	struct vol_store *volumes;
	struct rt *rt;          /* creates and runs containers */
	struct oci_finder *oci; /* finds the OCI runtime program, such as crun */
	struct device_monitor *devices;
	struct engine_watch *engine_watch;
	struct tasks *tasks;
	struct disk_monitor *disk; /* detects when the disk is full */
	struct log_keeper *log_keeper;
	struct self_checks *checks;
	/* the modules in image/ */
	struct img_store *images;
	struct img_puller_options pull_options;
	struct img_puller *puller;
	struct peers *peers; /* shares image layers with other nodes */
	struct image_gc *image_gc;
	struct logins *logins;
	struct projects *projects; /* the files that stacks bring along */
	struct http_entry *http;
	struct access_log *access_log;
	struct recorder *recorder; /* keeps the history */
	struct duties *duties;     /* moves, mirrors and backs up volumes */

	/* the servers, and the arguments of their handlers */
	struct images_env images_env;
	struct keep_env keep_env;
	struct call_env call_env;
	struct join_env join_env;
	struct host_check_env host_check_env;
	struct local_env local_env;
	struct server *server;
	struct metrics *metrics;
	struct event_history *event_history;   /* recent container events */
	struct docker_sockets *docker_sockets; /* NULL if the Docker API is disabled */
};

/* ---- names, paths and the manager's user account ---- */

/*
 * Sets the agent's hostname, cgroup, directories and interface prefix. Several agents may share a
 * host, so each derives its own prefix from the path of its state directory. The prefix has only
 * five characters, because an interface name is limited to 15.
 */
static void init_names_and_paths(struct agent *a)
{
	uint64_t hash = sw_hash_str(a->options.state_dir);
	const char *configured_hostname = a->options.hostname;

	/* The prefix begins with a letter, as nftables requires. */
	a->interface_prefix = sw_asprintf("%c%s", (char)('a' + hash % 26),
					  sw_id_format(hash / 26).text + SW_ID_LEN - 4);
	a->cgroup_parent = sw_asprintf("/swarm-%s", a->interface_prefix);
	a->identity_dir = sw_asprintf("%s/identity", a->options.state_dir);
	a->records_dir = sw_asprintf("%s/tasks", a->options.state_dir);
	a->manager_dir = sw_asprintf("%s/manager", a->options.state_dir);
	if (configured_hostname != NULL)
		snprintf(a->hostname, sizeof a->hostname, "%s", configured_hostname);
	else
		(void)gethostname(a->hostname, sizeof a->hostname - 1);
}

/* Saves the name of this agent's cgroup to a file, so that cleanup tools can find the cgroup. */
static int save_cgroup_name(const struct agent *a, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/cgroup", a->options.run_dir);
	const char *name = a->cgroup_parent + 1; /* without the leading slash */

	return sw_write_file_nosync(path, name, strlen(name), 0644, err);
}

static int find_manager_user(struct agent *a, struct sw_error *err)
{
	const struct passwd *user;

	errno = 0;
	user = getpwnam(a->options.manager_user);
	if (user == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "the manager's user, %s, does not exist: create it with "
			       "\"adduser --system --group --no-create-home %s\"",
			       a->options.manager_user, a->options.manager_user);
	a->manager_uid = user->pw_uid;
	a->manager_gid = user->pw_gid;
	return 0;
}

/* ---- joining and leaving ---- */

static void send_node_description(void *arg)
{
	session_send_description(((struct agent *)arg)->session);
}

static void agent_on_network_applied(void *arg, uint64_t network_id, uint64_t version,
				     const struct sw_error *err)
{
	struct agent *a = arg;

	if (err != NULL)
		sw_warn("failed to configure a network", SW_ID("network", network_id), SW_ERR(err));
	if (err == NULL && network_id == PB__NETWORK_ID__NETWORK_INGRESS)
		http_entry_ack_ingress(a->http, version);
	else
		session_send_network_ack(a->session, network_id, version, err);
}

static uint32_t parse_ipv4(const char *s)
{
	struct in_addr in;

	return inet_pton(AF_INET, s, &in) == 1 ? ntohl(in.s_addr) : 0;
}

static int open_net(struct agent *a, struct sw_error *err)
{
	sw_autofree char *run_dir = sw_asprintf("%s/net", a->options.run_dir);
	/*
	 * The gate is the network namespace that routes outbound traffic and traffic to published
	 * ports.
	 */
	sw_autofree char *interface_to_gate = net_uplink_interface_name(a->interface_prefix);
	char chosen_subnet[EGRESS_CIDR_SIZE] = "";
	int rc = a->options.egress_subnet == NULL
			 ? egress_choose_and_save_subnet(a->identity_dir, interface_to_gate,
							 chosen_subnet, err)
			 : 0;
	const struct net_options options = {
		.run_dir = run_dir,
		.isolate_mounts = true,
		.name_prefix = a->interface_prefix,
		.node_id = a->identity.node_id,
		.underlay_address = parse_ipv4(a->identity.local_address),
		.agent_port = (uint16_t)a->options.peer_port,
		.manager_port = (uint16_t)host_address_port(a->identity.listen ?: "", MANAGER_PORT),
		.state_dir = a->identity_dir,
		.egress_subnet =
			a->options.egress_subnet != NULL ? a->options.egress_subnet : chosen_subnet,
		.on_applied = agent_on_network_applied,
		.on_mtu_change = send_node_description,
		.on_report_change = send_node_description,
		.arg = a,
	};

	return rc != 0 ? rc : net_open(a->loop, &options, &a->net, err);
}

/*
 * Looks up this host's current address, and saves it if it has changed. The agent's advertise-addr
 * option takes precedence over the address given to `swarmctl init` or `swarmctl join`.
 */
static int refresh_address(struct agent *a, struct sw_error *err)
{
	const char *advertise =
		a->options.advertise != NULL ? a->options.advertise : a->identity.advertise;
	char address[64];
	int rc = host_address_resolve(advertise, a->identity.address, address, err);

	if (rc != 0)
		return rc;
	if (a->options.listen != NULL) {
		free(a->identity.listen);
		a->identity.listen = sw_strdup(a->options.listen);
	}
	/* If an address that used to be local is missing, its interface has yet to come up. */
	if (sw_streq(address, a->identity.address))
		return identity_find_local_address(&a->identity,
						   identity_is_behind_nat(&a->identity), err);
	sw_info("address changed", SW_STR("address", address),
		SW_STR("previous", a->identity.address));
	free(a->identity.address);
	a->identity.address = sw_strdup(address);
	rc = identity_find_local_address(&a->identity, /* may_be_behind_nat */ true, err);
	return rc != 0 ? rc : identity_write_addresses(&a->identity, a->identity_dir, err);
}

/*
 * Sets the addresses to try when no known manager answers: those in agent.conf and, on a manager
 * node, the address of the local swarm-managerd.
 */
static void set_fallback_managers(struct agent *a)
{
	sw_strv_free(a->identity.fallback_managers);
	a->identity.fallback_managers = NULL;
	for (char *const *m = a->options.managers; m != NULL && *m != NULL; m++)
		a->identity.fallback_managers = manager_list_add(a->identity.fallback_managers, *m);
	if (a->identity.role == PB__NODE_ROLE__MANAGER) {
		sw_autofree char *advertised = managerd_address(&a->identity);
		sw_autofree char *local_manager = identity_localize(&a->identity, advertised);

		a->identity.fallback_managers =
			sw_strv_add(a->identity.fallback_managers, local_manager);
	}
}

/* Starts everything that needs the node's identity. */
static int start_node(void *arg, struct sw_error *err)
{
	struct agent *a = arg;
	bool is_manager = a->identity.role == PB__NODE_ROLE__MANAGER;
	int rc;

	set_fallback_managers(a);
	if (a->tls == NULL) {
		a->tls = rpc_tls_new(a->identity.cert, a->identity.key, a->identity.ca, err);
		if (a->tls == NULL)
			return err->code;
	} else if ((rc = rpc_tls_renew(a->tls, a->identity.cert, a->identity.key, a->identity.ca,
				       err)) != 0) {
		return rc;
	}
	if (a->net == NULL && (rc = open_net(a, err)) != 0)
		return rc;
	duties_start(a->duties);
	rc = tasks_load(a->tasks, err);
	if (rc != 0)
		return rc;
	net_remove_leftovers(a->net);
	recorder_start(a->recorder);
	if (is_manager)
		managerd_start(a->managerd);
	else /* wipe any manager state that an earlier run left behind */
		managerd_stop(a->managerd, /* wipe */ true, NULL, NULL);
	session_start(a->session);
	restarter_schedule_if_outdated(a->restarter);
	peers_schedule_full_report(a->peers);
	server_start(a->server);
	renewer_start(a->renewer);
	sw_info("node started", SW_ID("node", a->identity.node_id),
		SW_STR("role", is_manager ? "manager" : "worker"),
		SW_STR("address", a->identity.address));
	return 0;
}

/* Starts the node with its saved identity, if it has one. `unlock_key` may be NULL. */
static int resume_node(void *arg, const char *unlock_key, struct sw_error *err)
{
	SW_ALLOW_BLOCKING(); /* safe: the node is not sending heartbeats yet */
	struct agent *a = arg;
	int rc = autolock_unlock(a->autolock, unlock_key, err);

	if (rc == SW_EAUTH) {
		a->identity.locked = true;
		sw_warn("this node is locked: run \"swarmctl unlock\"");
		return 0;
	}
	a->identity.locked = false;
	if (rc == 0)
		rc = identity_load(a->identity_dir, &a->identity, err);
	if (rc == 0)
		rc = refresh_address(a, err);
	if (rc == 0)
		return start_node(a, err);
	return rc == SW_ENOTFOUND ? 0 : rc;
}

/*
 * Puts `managers` at the front of the list of known managers. The session picks up the new list
 * automatically, but the local swarm-managerd has to be restarted, because it receives the list
 * only at startup.
 */
static int rejoin(void *arg, char *const *managers, struct sw_error *err)
{
	SW_ALLOW_BLOCKING(); /* safe: this is rare, and writes only one small file */
	struct agent *a = arg;
	char **merged = NULL;

	for (; managers != NULL && *managers != NULL; managers++)
		merged = manager_list_add(merged, *managers);
	for (char *const *m = a->identity.managers; m != NULL && *m != NULL; m++)
		merged = manager_list_add(merged, *m);
	(void)identity_set_managers(&a->identity, merged, sw_strv_len(merged));
	sw_strv_free(merged);
	managerd_restart(a->managerd);
	return identity_write_managers(a->identity_dir, a->identity.managers, err);
}

/* The state passed between the asynchronous steps of tear_down_node. */
struct teardown {
	struct agent *agent;
	bool permanent; /* also delete the identity and the manager's state */
	void (*cb)(void *);
	void *arg;
};

static void forget_cluster(struct agent *a)
{
	SW_ALLOW_BLOCKING(); /* safe: the node has left, and no longer sends heartbeats */
	struct sw_error err;

	if (identity_remove(&a->identity, a->identity_dir, &err) != 0 ||
	    sw_remove_tree(a->records_dir, &err) != 0 ||
	    records_create_dir(a->records_dir, &err) != 0)
		sw_err("failed to delete this node's identity or task records", SW_ERR(&err));
	autolock_discard_secrets(a->autolock);
	server_forget_cluster(a->server);
	duties_forget_cluster(a->duties);
	log_keeper_forget_cluster(a->log_keeper);
	recorder_forget_cluster(a->recorder);
	sw_info("left the cluster");
}

static void agent_on_net_destroyed(void *arg)
{
	struct teardown *t = arg;

	if (t->permanent) {
		forget_cluster(t->agent);
	} else {
		t->agent->identity.node_stopped = true;
		sw_info("node stopped");
	}
	t->cb(t->arg);
	free(t);
}

static void agent_on_manager_stopped(void *arg)
{
	struct teardown *t = arg;
	struct host_networking *net = take_ptr(&t->agent->net);

	if (net != NULL)
		net_destroy(net, agent_on_net_destroyed, t);
	else
		agent_on_net_destroyed(t);
}

static void agent_on_tasks_removed(void *arg)
{
	struct teardown *t = arg;

	managerd_stop(t->agent->managerd, t->permanent, agent_on_manager_stopped, t);
}

static void agent_on_proxy_stopped(void *arg)
{
	tasks_remove_all(((struct teardown *)arg)->agent->tasks, agent_on_tasks_removed, arg);
}

/* Ends the proxy, the tasks, the manager and the networks, in that order, and then calls `cb`. */
static void tear_down_node(struct agent *a, bool permanent, void (*cb)(void *arg), void *arg)
{
	struct teardown *t;

	if (a->identity.leaving)
		return;
	a->identity.leaving = true;
	t = sw_new(struct teardown);
	*t = (struct teardown){a, permanent, cb, arg};
	renewer_stop(a->renewer);
	session_stop(a->session);
	http_entry_stop(a->http, agent_on_proxy_stopped, t);
}

static void leave_cluster(void *agent, void (*cb)(void *arg), void *arg)
{
	tear_down_node(agent, /* permanent */ true, cb, arg);
}

static void stop_node(void *agent, void (*cb)(void *arg), void *arg)
{
	tear_down_node(agent, /* permanent */ false, cb, arg);
}

struct shutdown {
	struct agent *agent;
	void (*cb)(void *arg);
	void *arg;
};

static void shutdown_on_volumes_closed(void *arg)
{
	sw_autofree struct shutdown *s = arg;

	http_entry_finish_shutdown(s->agent->http, s->cb, s->arg);
}

static void shutdown_on_tasks_stopped(void *arg)
{
	struct shutdown *s = arg;

	duties_shut_down_host(s->agent->duties, shutdown_on_volumes_closed, s);
}

static void stop_tasks_for_shutdown(void *agent, void (*cb)(void *arg), void *arg)
{
	/* The leader itself waits up to ten seconds for slow nodes to stop sending connections. */
	enum { MANAGERS_WAIT_MS = 12000 };
	struct agent *a = agent;
	bool expects_answer = session_was_attached_within(a->session, MANAGERS_WAIT_MS);

	sw_info("stopping tasks: the host is shutting down");
	http_entry_begin_shutdown(a->http);
	tasks_shut_down_host(a->tasks, expects_answer ? MANAGERS_WAIT_MS : 0,
			     shutdown_on_tasks_stopped,
			     sw_memdup(&(struct shutdown){a, cb, arg}, sizeof(struct shutdown)));
	session_send_description(a->session);
}

/* ---- the modules in cluster/ ---- */

static int verify_manager(void *arg, struct rpc_peer *manager, struct sw_error *err)
{
	return server_verify_manager(((struct agent *)arg)->server, manager, err);
}

static Pb__NodeDescription *build_node_description(void *arg)
{
	const struct agent *a = arg;
	const struct node_description_input input = {
		.hostname = a->options.hostname,
		.address = a->identity.address,
		.local_address = a->identity.local_address,
		.runtime = oci_runtime_version(a->oci),
		.labels = a->options.labels,
		.allowed_privileges = a->options.allowed_privileges,
		.generic_resources = a->options.generic_resources,
		.reserved_nano_cpus = a->options.reserved_nano_cpus,
		.reserved_memory = a->options.reserved_memory,
		.peer_port = a->options.peer_port,
		.history_interval_ms = a->options.history_interval_ms,
		.net = a->net,
	};
	Pb__NodeDescription *description = describe_node(&input);

	sw_trouble_set_fault(SW_EFFECT_NO_TASKS, "cannot run containers",
			     oci_runtime_problem(a->oci));
	sw_trouble_set_fault(SW_EFFECT_NO_NETWORK, "cannot set up its network",
			     a->net != NULL ? net_setup_error(a->net) : NULL);
	troubles_describe(description);
	http_entry_describe(a->http, description);
	device_monitor_describe(a->devices, description);
	duties_describe(a->duties, description);
	description->lacks_docker = engine_watch_finds_none(a->engine_watch);
	if (tasks_is_host_shutting_down(a->tasks)) {
		description->shutting_down = true;
		msg_set_str(&description->problem, "its host is shutting down");
	}
	return description;
}

static void agent_on_hostname_timer(struct sw_timer *t)
{
	enum { CHECK_INTERVAL_MS = 5000 };
	struct agent *a = container_of(t, struct agent, hostname_timer);
	char hostname[sizeof a->hostname] = "";

	sw_timer_set(t, sw_ms_until_next_period(CHECK_INTERVAL_MS));
	if (gethostname(hostname, sizeof hostname - 1) != 0 || sw_streq(hostname, a->hostname))
		return;
	sw_info("host name changed", SW_STR("name", hostname), SW_STR("previous", a->hostname));
	memcpy(a->hostname, hostname, sizeof hostname);
	session_send_description(a->session);
}

/* Called each time a session with a manager is established. */
static void agent_on_session_attached(void *arg)
{
	tasks_report_all(((struct agent *)arg)->tasks);
}

static void agent_on_assignments(void *arg, const Pb__Assignments *assignments)
{
	duties_on_assignments(((struct agent *)arg)->duties, assignments);
	tasks_apply_assignments(((struct agent *)arg)->tasks, assignments);
	http_entry_on_assignments(((struct agent *)arg)->http, assignments);
}

/* The roster lists the cluster's managers, root certificates and revoked certificates. */
static void agent_on_roster(void *arg, const Pb__Roster *roster, const Pb__Autolock *autolock)
{
	struct agent *a = arg;

	if (!server_set_roster(a->server, roster))
		return;
	projects_on_roster(a->projects);
	renewer_set_roots(a->renewer, &roster->root_certs);
	if (autolock != NULL)
		autolock_apply_setting(a->autolock, autolock);
}

static void reload_manager(void *arg)
{
	managerd_reload(((struct agent *)arg)->managerd);
}

static void agent_on_root_certs_changed(void *arg)
{
	server_on_root_certs_changed(((struct agent *)arg)->server);
}

static void agent_on_cert_rejected(void *arg)
{
	renewer_on_cert_rejected(((struct agent *)arg)->renewer);
}

/* A clone must not renew the original's certificate, or take its place in the Raft group. */
static void agent_on_refused_as_clone(void *arg)
{
	struct agent *a = arg;

	renewer_stop(a->renewer);
	managerd_stop(a->managerd, /* wipe */ false, NULL, NULL);
}

static void agent_on_role(void *arg, Pb__NodeRole role)
{
	renewer_set_role(((struct agent *)arg)->renewer, role);
}

static void log_node_removal(void *arg)
{
	(void)arg;
	sw_info("left the cluster: this node was removed");
}

static void agent_on_node_removed(void *arg)
{
	leave_cluster(arg, log_node_removal, arg);
}

static void create_cluster_modules(struct agent *a)
{
	const struct session_env session_env = {
		.loop = a->loop,
		.rand = &a->rand,
		.identity = &a->identity,
		.identity_dir = a->identity_dir,
		.tls = &a->tls,
		.verify_manager = verify_manager,
		.describe_node = build_node_description,
		.on_attached = agent_on_session_attached,
		.on_assignments = agent_on_assignments,
		.on_roster = agent_on_roster,
		.on_role = agent_on_role,
		.on_removed = agent_on_node_removed,
		.on_cert_rejected = agent_on_cert_rejected,
		.on_refused_as_clone = agent_on_refused_as_clone,
		.arg = a,
	};
	const struct managerd_env managerd_env = {
		.loop = a->loop,
		.rand = &a->rand,
		.identity = &a->identity,
		.program = a->options.managerd,
		.identity_dir = a->identity_dir,
		.manager_dir = a->manager_dir,
		.run_dir = a->options.run_dir,
		.user = a->options.manager_user,
		.uid = a->manager_uid,
		.gid = a->manager_gid,
	};
	const struct autolock_env autolock_env = {
		.loop = a->loop,
		.identity_dir = a->identity_dir,
		.manager_dir = a->manager_dir,
		.run_dir = a->options.run_dir,
		.manager_gid = a->manager_gid,
		.on_enabled = reload_manager,
		.arg = a,
	};

	a->autolock = autolock_new(&autolock_env);
	a->session = session_new(&session_env);
	a->managerd = managerd_new(&managerd_env);
	a->restarter = restarter_new(a->loop, a->session, a->managerd);

	const struct renewer_env renewer_env = {
		.loop = a->loop,
		.rand = &a->rand,
		.identity = &a->identity,
		.identity_dir = a->identity_dir,
		.manager_gid = a->manager_gid,
		.tls = &a->tls,
		.session = a->session,
		.managerd = a->managerd,
		.verify_manager = verify_manager,
		.on_removed = agent_on_node_removed,
		.on_root_certs_changed = agent_on_root_certs_changed,
		.arg = a,
	};
	a->renewer = renewer_new(&renewer_env);
}

/* ---- the modules in image/ ---- */

/*
 * Converts the configured mirrors ("docker.io=http://10.0.0.1:5000") and insecure registries
 * ("10.0.0.1:5000") to options for the puller. The result lives as long as the process.
 */
static void configure_registries(struct agent *a)
{
	size_t max_hosts = sw_strv_len(a->options.mirrors) +
			   sw_strv_len(a->options.insecure_registries),
	       n_hosts = 0;
	struct img_registry_host *hosts = sw_new_n(struct img_registry_host, max_hosts);

	for (size_t i = 0; a->options.mirrors != NULL && a->options.mirrors[i] != NULL; i++) {
		const char *eq = strchr(a->options.mirrors[i], '=');

		if (eq == NULL)
			continue;
		hosts[n_hosts].host =
			sw_strndup(a->options.mirrors[i], (size_t)(eq - a->options.mirrors[i]));
		hosts[n_hosts++].mirrors = sw_strv_add(NULL, eq + 1);
	}
	for (size_t i = 0;
	     a->options.insecure_registries != NULL && a->options.insecure_registries[i] != NULL;
	     i++) {
		hosts[n_hosts].host = sw_strdup(a->options.insecure_registries[i]);
		hosts[n_hosts++].insecure = true;
	}
	a->pull_options =
		(struct img_puller_options){.registries = {.hosts = hosts,
							   .n_hosts = n_hosts,
							   .cert_dirs = a->options.registry_certs}};
	a->pull_options.registries.patience_ms = SW_OUTAGE_PATIENCE_MS;
	a->pull_options.registries.credential_helpers = a->options.credential_helpers;
}

static void agent_on_image_event(void *arg, const char *action, const char *actor, const char *name)
{
	event_history_add_image_event(((struct agent *)arg)->event_history, action, actor, name);
}

static char *agent_get_logins(void *arg, uint64_t task_id, const char *image)
{
	const struct agent *a = arg;

	return tasks_is_task_finished(a->tasks, task_id) ? NULL
							 : tasks_registry_auth(a->tasks, image);
}

static void create_image_modules(struct agent *a)
{
	const struct image_gc_env gc_env = {
		.loop = a->loop,
		.store = a->images,
		.state_dir = a->options.state_dir,
		.watermark_percent = a->options.disk_watermark_percent,
		.session = a->session,
	};
	const struct peers_env peers_env = {
		.loop = a->loop,
		.store = a->images,
		.session = a->session,
		.tls = &a->tls,
	};

	a->image_gc = image_gc_new(&gc_env);
	a->peers = peers_new(&peers_env);
	a->logins = logins_new(
		&(struct logins_env){a->loop, &a->pull_options.registries, agent_get_logins, a});
	a->pull_options.peer_ops = peers_get_puller_ops(a->peers);
	a->puller = img_puller_new(a->loop, a->images, &a->pull_options);
	a->images_env = (struct images_env){
		.loop = a->loop,
		.store = a->images,
		.puller = a->puller,
		.registries = &a->pull_options.registries,
		.peers = a->peers,
		.role = &a->identity.role,
		.gc = a->image_gc,
		.state_dir = a->options.state_dir,
		.run_dir = a->options.run_dir,
		.net = &a->net,
		.runtime = a->options.runtime,
		.shim = a->options.shim,
		.cgroup_parent = a->cgroup_parent,
		.on_event = agent_on_image_event,
		.arg = a,
	};
}

/* ---- the modules in task/ ---- */

static char *keep_container_log(const struct rt_container *c, void *arg)
{
	return log_keeper_accept(((struct agent *)arg)->log_keeper, c);
}

static void agent_on_container_exit(struct rt_container *c, const struct rt_exit *e, void *ctx)
{
	struct agent *a = ctx;

	if (a->tasks == NULL)
		return;
	recorder_on_container_exit(a->recorder, c, e);
	tasks_on_container_exit(a->tasks, c, e);
}

static int open_stores_and_runtime(struct agent *a, struct sw_error *err)
{
	sw_autofree char *images_dir = sw_asprintf("%s/images", a->options.state_dir);
	sw_autofree char *volumes_dir = sw_asprintf("%s/volumes", a->options.state_dir);
	sw_autofree char *containers_dir = sw_asprintf("%s/containers", a->options.state_dir);
	sw_autofree char *run_dir = sw_asprintf("%s/containers", a->options.run_dir);
	sw_autofree char *layer_links_dir =
		sw_asprintf("%s/image/overlay2/layerdb/mounts", a->options.state_dir);
	struct rt_options options = {
		.state_dir = containers_dir,
		.run_dir = run_dir,
		.runtime = a->options.runtime,
		.shim = a->options.shim,
		.cgroup_parent = a->cgroup_parent,
		.layer_links_dir = layer_links_dir,
		.cdi_dirs = a->options.cdi_dirs,
		.ctx = a,
		.on_exit = agent_on_container_exit,
		.keep_log = keep_container_log,
		.log_max_files = log_keeper_files_per_container((uint64_t)a->options.log_max_bytes),
	};
	int rc;

	a->devices = device_monitor_new(a->loop, a->options.cdi_dirs, send_node_description, a);
	a->engine_watch = engine_watch_new(a->loop, a->options.docker_engine, a->options.run_dir,
					   send_node_description, a);
	a->oci = oci_finder_new(a->loop, a->options.runtime, send_node_description, a);
	/*
	 * A missing OCI runtime is not fatal, because it may be installed later. Until then, the
	 * managers place no tasks here.
	 */
	if (oci_runtime_problem(a->oci) != NULL)
		sw_err("no OCI runtime", SW_STR("error", oci_runtime_problem(a->oci)));
	images_remove_build_leftovers(a->options.run_dir, a->options.runtime);
	host_facts_remove_leftovers(a->options.state_dir);
	if ((rc = img_store_open(images_dir, &a->images, err)) != 0 ||
	    (rc = vol_store_open(volumes_dir, &a->volumes, err)) != 0)
		return rc;
	configure_registries(a);
	create_image_modules(a);
	return rt_open(a->loop, &options, a->images, a->volumes, &a->rt, err);
}

static void agent_on_task_status(void *arg, const Pb__TaskStatus *status)
{
	struct agent *a = arg;

	if (tasks_status_can_wait(a->tasks, status))
		session_send_status_soon(a->session, status);
	else
		session_send_status(a->session, status);
	duties_on_task_status(a->duties, status);
	recorder_on_task_status(a->recorder, status);
}

static void agent_on_image_pulled(void *arg)
{
	struct agent *a = arg;

	image_gc_run_now(a->image_gc);
	peers_schedule_report(a->peers);
}

static void agent_on_task_event(void *arg, uint64_t task_id, enum task_event event)
{
	event_history_add(((struct agent *)arg)->event_history, task_id, event);
	recorder_on_task_event(((struct agent *)arg)->recorder, task_id, event);
}

static void agent_on_task_networks_changed(void *arg, uint64_t task_id, const Pb__TaskSpec *before,
					   const Pb__TaskSpec *after)
{
	event_history_add_network_changes(((struct agent *)arg)->event_history, task_id, before,
					  after);
}

static void agent_on_docker_path_mount(void *arg, Pb__Mount *m, bool limits_socket)
{
	docker_socket_prepare_mount(((struct agent *)arg)->docker_sockets, m, limits_socket);
}

static void free_disk_space(void *arg)
{
	const struct agent *a = arg;

	duties_survey_soon(a->duties); /* which purges deleted data */
	image_gc_run_now(a->image_gc);
}

static void diagnose_failed_start(void *arg, const char *image,
				  void (*cb)(void *cb_arg, const char *fault), void *cb_arg)
{
	self_checks_diagnose(((struct agent *)arg)->checks, image, cb, cb_arg);
}

static bool host_lacks_path(const char *path)
{
	SW_ALLOW_BLOCKING(); /* safe: the managers name only paths on a local disk */

	return sw_path_is_absent(path);
}

static char *find_volume_wait_reason(void *arg, const Pb__ContainerSpec *spec)
{
	return duties_wait_reason(((struct agent *)arg)->duties, spec);
}

static void create_task_modules(struct agent *a)
{
	const struct tasks_env tasks_env = {
		.loop = a->loop,
		.rand = &a->rand,
		.rt = a->rt,
		.images = a->images,
		.puller = a->puller,
		.projects = projects_get_ops(a->projects),
		.records_dir = a->records_dir,
		.hostname = a->hostname,
		.arch = host_kernel_arch(),
		.resolv_conf_path = RESOLV_CONF_PATH,
		.allowed_privileges = a->options.allowed_privileges,
		.net = &a->net,
		.address = &a->identity.local_address,
		.on_status = agent_on_task_status,
		.on_pulled = agent_on_image_pulled,
		.on_event = agent_on_task_event,
		.on_networks_changed = agent_on_task_networks_changed,
		.on_docker_path_mount =
			a->options.serve_docker_api ? agent_on_docker_path_mount : NULL,
		.diagnose = diagnose_failed_start,
		.examiner = examiner_new(a->loop, a->images, a->volumes),
		.examine = examiner_add,
		.host_lacks_path = host_lacks_path,
		.volume_wait_reason = find_volume_wait_reason,
		.arg = a,
	};
	a->tasks = tasks_new(&tasks_env);
	a->event_history = event_history_new(a->tasks);
	a->log_keeper = log_keeper_new(&(struct log_keeper_env){
		a->loop, a->options.state_dir, a->tasks, a->options.log_max_age_ms,
		(uint64_t)a->options.log_max_bytes});

	const struct disk_monitor_env disk_monitor_env = {
		.loop = a->loop,
		.state_dir = a->options.state_dir,
		.hostname = a->hostname,
		.volumes = a->volumes,
		.tasks = a->tasks,
		.clean_up = free_disk_space,
		.arg = a,
	};
	a->disk = disk_monitor_new(&disk_monitor_env);
}

static void create_self_checks(struct agent *a)
{
	struct self_checks_env env = {
		.loop = a->loop, .on_change = send_node_description, .arg = a};

	env.parts[PART_DISK] = disk_writes_new(a->loop, a->options.state_dir);
	env.parts[PART_SPACE] = a->disk;
	env.parts[PART_MANAGER] = manager_check_new(a->loop, a->managerd, a->options.run_dir);
	env.parts[PART_PROXY] = a->http;
	env.parts[PART_OVERLAY] = overlay_check_new(a->loop, &a->net, a->session);
	env.parts[PART_IMAGES] = suspect_images_new(a->loop, a->images);
	env.parts[PART_AGENT] = a->options.watchdog;
	a->checks = self_checks_new(&env);
}

/* ---- the servers ---- */

static void create_server(struct agent *a)
{
	const struct server_env env = {
		.loop = a->loop,
		.identity = &a->identity,
		.identity_dir = a->identity_dir,
		.port = a->options.peer_port,
		.tls = &a->tls,
		.session = a->session,
		.peers = a->peers,
		.logins = a->logins,
		.projects = a->projects,
		.duties = a->duties,
		.keep_env = &a->keep_env,
		.access_log = a->access_log,
		.recorder = a->recorder,
		.call_env = &a->call_env,
		.images_env = &a->images_env,
		.adopt_env = {a->options.docker_engine, &a->call_env, &a->images_env},
	};

	a->call_env = (struct call_env){
		.loop = a->loop,
		.event_history = a->event_history,
		.tasks = a->tasks,
		.volumes = a->volumes,
		.images = a->images,
		.net = &a->net,
		.state_dir = a->options.state_dir,
		.hostname = a->hostname,
		.interface_prefix = a->interface_prefix,
		.node_id = &a->identity.node_id,
		.address = &a->identity.address,
		.local_address = &a->identity.local_address,
		.duties = a->duties,
		.keep_deleted = duties_keep_deleted,
		.serve_directories = duties_serve_volumes,
		.on_volumes_changed = duties_survey_soon,
	};
	a->keep_env = (struct keep_env){&a->images_env, a->projects, a->duties};
	a->server = server_new(&env);
}

static void create_metrics(struct agent *a)
{
	const struct metrics_env env = {
		.loop = a->loop,
		.address = a->options.metrics_addr,
		.state_dir = a->options.state_dir,
		.run_dir = a->options.run_dir,
		.identity = &a->identity,
		.session = a->session,
		.net = &a->net,
		.access_log = a->access_log,
		.recorder = a->recorder,
		.stall_detector = a->options.stall_detector,
	};

	a->metrics = metrics_new(&env);
}

static int open_local_socket(struct agent *a, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/agent.sock", a->options.run_dir);
	const struct rpc_method_table tables[] = {{local_methods, &a->local_env},
						  {local_image_methods, &a->images_env},
						  {local_task_methods, &a->call_env},
						  {keep_local_methods, &a->keep_env},
						  {0}};
	const struct rpc_server_options options = {.tables = tables, .arg = a};

	a->join_env = (struct join_env){
		.loop = a->loop,
		.rand = &a->rand,
		.identity = &a->identity,
		.identity_dir = a->identity_dir,
		.manager_dir = a->manager_dir,
		.run_dir = a->options.run_dir,
		.advertise = a->options.advertise,
		.listen = a->options.listen,
		.manager_user = a->options.manager_user,
		.manager_uid = a->manager_uid,
		.manager_gid = a->manager_gid,
		.peer_port = a->options.peer_port,
		.start_node = start_node,
		.leave = leave_cluster,
		.arg = a,
	};
	a->host_check_env = (struct host_check_env){
		.loop = a->loop,
		.identity = &a->identity,
		.net = &a->net,
		.advertise_addr = a->options.advertise,
		.listen_addr = a->options.listen,
		.state_dir = a->options.state_dir,
		.interface_prefix = a->interface_prefix,
		.runtime = a->options.runtime,
		.shim = a->options.shim,
		.cgroup_parent = a->cgroup_parent,
		.peer_port = a->options.peer_port,
		.http = &a->http,
	};
	a->local_env = (struct local_env){
		.loop = a->loop,
		.state_dir = a->options.state_dir,
		.identity = &a->identity,
		.session = a->session,
		.tasks = a->tasks,
		.volumes = a->volumes,
		.join = &a->join_env,
		.host_check = &a->host_check_env,
		.describe_node = build_node_description,
		.rejoin = rejoin,
		.unlock = resume_node,
		.leave = leave_cluster,
		.stop = stop_node,
		.stop_tasks = stop_tasks_for_shutdown,
		.arg = a,
	};
	return rpc_server_listen_unix(rpc_server_new(a->loop, &options), path, 0660, err);
}

/* ---- lifecycle ---- */

int agent_new(uv_loop_t *loop, const struct agent_options *o, struct agent **ret,
	      struct sw_error *err)
{
	struct agent *a = sw_new(struct agent);
	int rc;

	a->loop = loop;
	a->options = *o;
	sw_rand_init(&a->rand, sw_rand_new_seed());
	init_names_and_paths(a);
	if ((rc = find_manager_user(a, err)) != 0 ||
	    (rc = sw_mkdir_p_durable(o->state_dir, 0711, err)) != 0 ||
	    (rc = sw_mkdir_p(o->run_dir, 0755, err)) != 0 || (rc = save_cgroup_name(a, err)) != 0 ||
	    (rc = records_create_dir(a->records_dir, err)) != 0)
		return rc; /* the process exits, so nothing needs to be cleaned up */
	create_cluster_modules(a);
	rc = open_stores_and_runtime(a, err);
	if (rc == 0 && o->serve_docker_api)
		rc = docker_socket_open(loop, &a->options, &a->docker_sockets, err);
	if (rc != 0)
		return rc;
	a->projects = projects_new(&(struct projects_env){loop, o->state_dir, a->session, &a->tls});
	a->access_log = access_log_new(loop, o->state_dir);
	a->http = http_entry_new(&(struct http_entry_env){loop, o->run_dir, a->session,
							  o->serve_http, &a->net, a->access_log,
							  a->images, a->puller});
	a->duties = duties_new(&(struct duties_env){loop, o->state_dir, o->run_dir, o->shim,
						    &a->identity, a->session, &a->tls, a->volumes,
						    a->images, a->puller, &a->tasks, &a->net});
	a->recorder = recorder_new(
		loop, &(struct recorder_env){&a->call_env, &a->identity, a->access_log,
					     o->state_dir, o->run_dir, o->history_interval_ms});
	create_task_modules(a);
	create_self_checks(a);
	create_server(a);
	create_metrics(a);
	sw_timer_init(&a->hostname_timer, loop, NULL, agent_on_hostname_timer);
	if (o->hostname == NULL)
		sw_timer_set(&a->hostname_timer, 0);
	rc = resume_node(a, NULL, err);
	if (rc == 0)
		rc = open_local_socket(a, err);
	if (rc != 0)
		return rc;
	*ret = a;
	return 0;
}

/*
 * The agent exits without cleaning up. When it starts again, it recovers its state from the disk
 * and the kernel, as it would after a crash. Containers keep running, but the processes started
 * by exec requests are killed, because their clients would have no way to reconnect.
 */
void agent_exit(struct agent *a)
{
	/* This exit may be part of an upgrade, so have the next agent restart the manager. */
	managerd_mark_outdated(a->managerd);
	rt_kill_exec_processes(a->rt);
	_exit(0);
}
