/*
 * Connects the parts of a manager: committed Raft entries are applied to the store, the store
 * notifies the other parts, and their decisions become proposals.
 */
#include "manager/internal.h"

#include "base/account.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"
#include "base/trouble.h"
#include "manager/control/operator/hidden_values.h"
#include "manager/leader/upgrade.h"
#include "manager/raft_id.h"
#include "manager/store/access.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"
#include "proto/record.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { MAX_PEM_BYTES = 64 * 1024, MAX_APPLY_ERRORS = 4096, SERVER_CLOSE_GRACE_MS = 1000 };
/* One manager may have to take all the agents, and each may be opening a second connection. */
enum { MAX_CONNECTIONS = 16384 };
/* After this long without a leader, agents retry less often and need more time to reconnect. */
enum { LONG_LEADERLESS_MS = 5000 };

/* ---- deferred callbacks ---- */

static void run_deferred_callbacks(struct sw_deferred *deferred)
{
	struct manager *m = container_of(deferred, struct manager, callback_runner);

	for (struct sw_list *link; (link = sw_list_pop(&m->deferred_callbacks)) != NULL;) {
		struct deferred_callback *d = sw_list_entry(link, struct deferred_callback, link);

		d->cb(d->arg, d->rc);
		free(d);
	}
}

void manager_defer(struct manager *m, void (*cb)(void *arg, int rc), void *arg, int rc)
{
	struct deferred_callback *d = sw_new(struct deferred_callback);

	*d = (struct deferred_callback){.cb = cb, .arg = arg, .rc = rc};
	sw_list_append(&m->deferred_callbacks, &d->link);
	sw_deferred_schedule(&m->callback_runner);
}

/* ---- proposals ---- */

struct proposal {
	struct manager *manager;
	void (*cb)(void *arg, int rc, const struct sw_error *err);
	void *arg;
	size_t size;
	uint64_t started_ns;
};

static void explain_proposal_failure(const struct proposal *p, int rc, struct sw_error *err)
{
	switch (rc) {
	case SW_ENOTLEADER:
		sw_fail(err, rc, "this manager is no longer the leader: try again");
		return;
	case SW_ETOOBIG:
		sw_fail(err, rc,
			"the change is too large (%zu bytes; the limit is %d): split it into "
			"smaller changes",
			p->size, CONSENSUS_MAX_ENTRY_BYTES);
		return;
	case SW_EUNKNOWN:
		sw_fail(err, rc,
			"the leader was lost, so the change may or may not have been made: "
			"check, and try again if necessary");
		return;
	default:
		sw_fail(err, rc, "the change was not made: %s", sw_code_text(rc));
	}
}

static void proposal_finish(struct proposal *p, int rc, struct sw_error *err)
{
	p->cb(p->arg, rc, err);
	free(p);
}

static void proposal_on_result(void *arg, int status, uint64_t index)
{
	struct proposal *p = arg;
	struct sw_error err = {0}, *failure;

	if (status != 0) {
		explain_proposal_failure(p, status, &err);
		proposal_finish(p, status, &err);
		return;
	}
	sw_histogram_observe(&p->manager->proposal_latency,
			     (double)(uv_hrtime() - p->started_ns) / 1e9);
	failure = ordered_map_remove(&p->manager->apply_errors, ordered_map_id_key(index));
	if (failure != NULL)
		err = *failure;
	free(failure);
	proposal_finish(p, err.code, &err);
}

static void proposal_on_refused(void *arg, int rc)
{
	struct proposal *p = arg;
	struct sw_error err;

	explain_proposal_failure(p, rc, &err);
	proposal_finish(p, rc, &err);
}

void manager_propose(void *arg, const struct store_tx *tx,
		     void (*cb)(void *cb_arg, int rc, const struct sw_error *err), void *cb_arg)
{
	struct manager *m = arg;
	struct proposal *p = sw_new(struct proposal);
	sw_autofree uint8_t *bytes = NULL;

	p->manager = m;
	p->cb = cb;
	p->arg = cb_arg;
	p->started_ns = uv_hrtime();
	p->size = store_tx_pack(tx, &bytes);
	if (p->size > CONSENSUS_MAX_ENTRY_BYTES)
		manager_defer(m, proposal_on_refused, p, SW_ETOOBIG);
	else if (upgrade_holds_back(tx))
		manager_defer(m, proposal_on_refused, p, SW_EPRECOND);
	else
		consensus_propose(m->consensus, bytes, p->size, proposal_on_result, p);
}

int64_t manager_wall_ms(void *arg)
{
	(void)arg;
	return sw_wall_ms();
}

/* ---- the leader's passes (rounds of decisions, each producing one transaction) ---- */

static void schedule_pass_if_needed(struct manager *m)
{
	if (leader_has_work(m->leader) && !m->refcount.closing)
		sw_deferred_schedule(&m->next_pass);
}

void manager_set_pass_timer(struct manager *m)
{
	uint64_t delay_ms = leader_ms_until_next_pass(m->leader, sw_wall_ms(), sw_mono_ms());

	if (m->refcount.closing)
		return;
	if (delay_ms == UINT64_MAX)
		sw_timer_stop(&m->pass_timer);
	else
		sw_timer_set(&m->pass_timer, delay_ms);
}

static void manager_on_pass_finished(void *arg, int rc, const struct sw_error *err)
{
	struct manager *m = arg;

	if (rc != 0 && rc != SW_ECONFLICT)
		sw_warn("can't commit the leader's decisions", SW_ERR(err));
	leader_finish_pass(m->leader, rc);
	schedule_pass_if_needed(m);
	manager_set_pass_timer(m);
}

static void run_pass(struct manager *m)
{
	struct sw_account *former = sw_account_switch(sw_account_named("pass"));
	struct store_tx *tx = leader_compute_pass(m->leader, sw_wall_ms(), sw_mono_ms());

	sw_account_switch(former);
	/* If a node's heartbeats are late, check whether its host is still up. */
	hosts_probe_overdue_nodes(m);
	hosts_probe_live_nodes(m);
	if (leader_last_rule_violation(m->leader) != NULL) {
		sw_err("the leader's changes were discarded: they would violate an invariant",
		       SW_STR("rule", leader_last_rule_violation(m->leader)->rule),
		       SW_ID("object", leader_last_rule_violation(m->leader)->id));
		sw_trouble_note("has discarded its own decisions",
				"this is a bug in Swarm: please report it, with the leader's log",
				SW_TROUBLE_INCIDENT_MS);
	}
	if (tx == NULL) {
		schedule_pass_if_needed(m);
		manager_set_pass_timer(m);
		return;
	}
	manager_propose(m, tx, manager_on_pass_finished, m);
	store_tx_free(tx);
}

static void manager_on_pass_due(struct sw_deferred *deferred)
{
	run_pass(container_of(deferred, struct manager, next_pass));
}

static void manager_on_pass_timer(struct sw_timer *t)
{
	run_pass(container_of(t, struct manager, pass_timer));
}

/* ---- bootstrap ---- */

static char *bootstrap_path(const struct manager *m)
{
	return sw_asprintf("%s/bootstrap", m->options.state_dir);
}

static void discard_bootstrap_data(struct manager *m)
{
	sw_autofree char *path = bootstrap_path(m);

	unlink(path);
	msg_free(&m->bootstrap->base);
	m->bootstrap = NULL;
}

static void manager_on_bootstrapped(void *arg, int rc, const struct sw_error *err)
{
	struct manager *m = arg;

	m->bootstrapping = false;
	if (rc != 0) {
		sw_warn("can't commit the new cluster's initial state", SW_ERR(err));
		return;
	}
	sw_info("cluster created", SW_ID("cluster", m->bootstrap->cluster_id));
	discard_bootstrap_data(m);
}

/* Proposes the initial objects of a new cluster, if the agent has written a bootstrap file. */
static void maybe_bootstrap(struct manager *m)
{
	sw_autofree char *ca_path = sw_asprintf("%s/ca.pem", m->options.identity_dir);
	sw_autofree char *ca_cert = NULL;
	struct sw_error err;
	struct store_tx *tx;
	char **pools = NULL;

	if (m->bootstrap == NULL || m->bootstrapping)
		return;
	if (store_cluster(m->store) != NULL) { /* an earlier attempt was committed */
		discard_bootstrap_data(m);
		return;
	}
	if (sw_read_file(ca_path, MAX_PEM_BYTES, &ca_cert, NULL, &err) != 0) {
		manager_fatal(m, &err);
		return;
	}
	char *ca_key = sw_strndup((char *)m->bootstrap->ca_key.data, m->bootstrap->ca_key.len);
	for (size_t i = 0; i < m->bootstrap->n_address_pools; i++)
		pools = sw_strv_add(pools, m->bootstrap->address_pools[i]);
	const struct ca_bootstrap params = {
		.cluster_id = m->bootstrap->cluster_id,
		.node_id = m->node_id,
		.raft_id = m->raft_id,
		.cert = m->cert,
		.ca_cert = ca_cert,
		.ca_key = ca_key,
		.manager_address = m->options.advertise_address,
		.address_pools = pools,
		.subnet_size = m->bootstrap->subnet_size,
		.vxlan_port = m->bootstrap->vxlan_port,
		.availability = m->bootstrap->availability,
	};
	tx = store_tx_new(m->store, sw_wall_ms());
	ca_add_initial_objects(tx, &m->rand, &params);
	m->bootstrapping = true;
	manager_propose(m, tx, manager_on_bootstrapped, m);
	store_tx_free(tx);
	sw_strv_free(pools);
	pki_free_secret(ca_key);
}

/* ---- the state machine ---- */

static void fsm_apply(void *arg, uint64_t index, const uint8_t *data, size_t n)
{
	struct manager *m = arg;
	struct sw_error err = {0};
	struct sw_account *former = sw_account_switch(sw_account_named("apply"));
	int rc = store_apply(m->store, index, data, n, &err);

	sw_account_switch(former);
	if (rc == SW_EUNSUPP)
		manager_fatal(m, &err);
	if (rc == 0 || !consensus_is_leader(m->consensus))
		return;
	/* Save the error for proposal_on_result. If the map is full, drop the oldest error. */
	if (ordered_map_count(&m->apply_errors) >= MAX_APPLY_ERRORS) {
		struct ordered_map_iter it = ordered_map_begin(&m->apply_errors);

		free(ordered_map_next(&it));
		ordered_map_remove(&m->apply_errors, it.key);
	}
	free(ordered_map_set(&m->apply_errors, ordered_map_id_key(index),
			     sw_memdup(&err, sizeof err)));
}

static void *fsm_snapshot_begin(void *arg)
{
	return store_snapshot_begin(((struct manager *)arg)->store);
}

static size_t fsm_snapshot_next(void *snapshot, uint8_t *buf, size_t cap)
{
	return store_snapshot_read(snapshot, buf, cap);
}

static void fsm_snapshot_end(void *snapshot)
{
	store_snapshot_end(snapshot);
}

static int fsm_restore(void *arg, uint64_t index, const uint8_t *data, size_t n,
		       struct sw_error *err)
{
	(void)index;
	return store_restore(((struct manager *)arg)->store, data, n, err);
}

static void fsm_on_leader_changed(void *arg, bool is_leader, uint64_t leader_id)
{
	struct manager *m = arg;

	if (is_leader != m->is_leader)
		sw_info(is_leader ? "leading" : "following", SW_ID("leader", leader_id));
	/*
	 * When we win an election, this function runs twice: first with only `leader_id` set, and
	 * later with `is_leader` set too. The second call needs to know whether the cluster was
	 * without a leader for a long time, so the first call records that.
	 */
	if (leader_id != 0 && m->leaderless_since_ms != 0)
		m->had_long_leaderless_period =
			sw_mono_ms() > m->leaderless_since_ms + LONG_LEADERLESS_MS;
	if (is_leader && !m->is_leader) {
		leader_begin_term(m->leader, sw_mono_ms());
		/* After an upgrade, the managers take turns restarting. */
		restart_turns_begin_term(&m->restart_turns, sw_mono_ms());
		recalls_begin_term(m);
		forget_diverged_managers(m);
		alerts_begin_term(m);
		surveys_begin_term(m);
		if (m->had_long_leaderless_period)
			leader_allow_time_to_reconnect(m->leader);
	} else if (!is_leader && m->is_leader) {
		leader_end_term(m->leader);
		cluster_metrics_fini(&m->cluster_metrics);
	}
	if (leader_id != 0)
		m->leaderless_since_ms = 0;
	else if (m->leaderless_since_ms == 0)
		m->leaderless_since_ms = sw_mono_ms();
	m->is_leader = is_leader;
	webhooks_set_is_leader(m->webhooks, is_leader);
	issuer_set_is_leader(m->issuer, is_leader);
	if (m->control != NULL)
		control_set_is_leader(m->control, is_leader);
	if (m->refcount.closing)
		return;
	if (m->server != NULL)
		rpc_server_leader_changed(m->server);
	if (leader_id != 0)
		batches_on_leader_changed(m); /* stop waiting for the former leader's reply */
	if (m->dispatcher != NULL && leader_id != 0)
		dispatcher_resend_reports(m->dispatcher);
	membership_repeat_join_if_unrecorded(m);
	if (is_leader) {
		outage_begin_term(m);
		maybe_bootstrap(m);
		membership_reconcile(m);
		schedule_pass_if_needed(m);
	}
}

/*
 * Reacts to a change in the Raft membership. The call is deferred so that it runs only once when
 * several changes are applied together, as they are after a restart.
 */
static void manager_on_members_update(struct sw_deferred *deferred)
{
	struct manager *m = container_of(deferred, struct manager, deferred_members_update);

	if (m->refcount.closing || m->consensus == NULL)
		return;
	links_update(m); /* connect to new managers, and disconnect from removed ones */
	if (m->dispatcher != NULL)
		dispatcher_on_managers_changed(m->dispatcher);
	membership_reconcile(m);
}

static void fsm_on_members_changed(void *arg)
{
	struct manager *m = arg;

	if (!m->refcount.closing)
		sw_deferred_schedule(&m->deferred_members_update);
}

static void fsm_on_fatal(void *arg, const struct sw_error *reason)
{
	struct manager *m = arg;

	if (reason->code == SW_EREVOKED)
		raft_id_retire(m->options.state_dir); /* this manager was removed from Raft */
	manager_fatal(m, reason);
}

void manager_fatal(struct manager *m, const struct sw_error *reason)
{
	m->options.on_fatal(m->options.arg, reason);
}

static void recheck_admission(struct manager *m)
{
	if (m->server != NULL && !m->refcount.closing)
		rpc_server_recheck_admission(m->server);
}

static void log_if_marked_down(const Pb__Node *old, const Pb__Node *n)
{
	if (old != NULL && n != NULL && old->state != n->state &&
	    n->state == PB__NODE_STATE__NODE_DOWN)
		sw_info("node is down", SW_ID("node", n->id),
			SW_STR("address", n->description != NULL ? n->description->address : ""),
			SW_STR("reason", n->message));
}

static void manager_on_store_change(void *arg, const struct store_change *c, uint64_t index)
{
	struct manager *m = arg;

	(void)index;
	schedule_pass_if_needed(m);
	if (m->is_leader)
		cluster_metrics_on_change(&m->cluster_metrics, c);
	if (m->is_leader && c->kind == PB__KIND__KIND_NODE)
		log_if_marked_down((const Pb__Node *)c->old, (const Pb__Node *)c->new);
	if (c->kind == PB__KIND__KIND_NODE && c->new != NULL &&
	    ((const Pb__Node *)c->new)->raft_id != 0 && !m->refcount.closing)
		membership_reconcile(m);
	if (access_is_affected_by(c))
		recheck_admission(m);
}

/* Loading a Raft snapshot may have changed the role of any connected caller. */
static void manager_on_store_reset(void *arg)
{
	recheck_admission(arg);
}

/* ---- lifecycle ---- */

int manager_reload(struct manager *m, struct sw_error *err)
{
	int rc = certificate_load(m, err);

	manager_encrypt_raft_key(m);
	recheck_admission(m); /* a root CA may have been dropped */
	return rc;
}

/*
 * Creates the Raft group atomically, so that a crash can't leave a half-created group behind.
 */
static int create_raft_group(struct manager *m, const char *raft_dir, struct sw_error *err)
{
	sw_autofree char *temp_dir = sw_asprintf("%s.new", raft_dir);
	int rc = sw_remove_tree(temp_dir, err);

	if (rc == 0 && m->bootstrap->term != 0) /* `term` is set only when restoring a backup */
		rc = recovery_restore_backup(m, temp_dir, err);
	else if (rc == 0)
		rc = consensus_bootstrap(temp_dir, m->raft_id, m->options.advertise_address, err);
	return rc == 0 ? sw_rename(temp_dir, raft_dir, err) : rc;
}

/* Reads the bootstrap file, if there is one, and creates the Raft group from it. */
static int load_bootstrap(struct manager *m, struct sw_error *err)
{
	sw_autofree char *path = bootstrap_path(m);
	sw_autofree char *raft_dir = sw_asprintf("%s/raft", m->options.state_dir);
	int rc = record_read_message(path, 1 << 20, &pb__manager_bootstrap__descriptor,
				     &m->bootstrap, err);

	if (rc == SW_ENOTFOUND)
		return 0;
	if (rc != 0)
		return rc;
	/* The group already exists if an earlier run created it and was then killed. */
	if (sw_path_is_absent(raft_dir))
		rc = create_raft_group(m, raft_dir, err);
	if (rc == 0 && m->bootstrap->term != 0) { /* restored from a backup */
		/*
		 * Delete the backup first. If the bootstrap file were deleted first, a crash
		 * between the two steps would leave the backup on disk forever.
		 */
		recovery_delete_backup(m);
		discard_bootstrap_data(m);
	}
	return rc;
}

static int open_consensus(struct manager *m, struct sw_error *err)
{
	sw_autofree char *dir = sw_asprintf("%s/raft", m->options.state_dir);
	const struct consensus_options options = {
		.dir = dir,
		.raft_id = m->raft_id,
		.address = m->options.advertise_address,
		.election_timeout_ms = m->options.election_timeout_ms,
		.fsm = {.apply = fsm_apply,
			.snapshot_begin = fsm_snapshot_begin,
			.snapshot_next = fsm_snapshot_next,
			.snapshot_end = fsm_snapshot_end,
			.restore = fsm_restore,
			.on_leader_changed = fsm_on_leader_changed,
			.on_members_changed = fsm_on_members_changed,
			.on_fatal = fsm_on_fatal,
			.arg = m},
		.transport = {.send = links_send, .arg = m},
		.seed = sw_rand_new_seed(),
		.tolerates_damage = true,
	};

	int rc = recovery_run_if_scheduled(m, dir, err);

	return rc == 0 ? consensus_open(m->loop, &options, &m->consensus, err) : rc;
}

static int admit_caller(void *arg, struct rpc_peer *peer, struct sw_error *err)
{
	const struct manager *m = arg;
	int rc = ca_admit(m->ca, peer, err);

	/* A restarted manager has only its snapshot, which may be older than the operator. */
	if (rc == SW_EAUTH && peer->node_id == 0 && m->leaderless_since_ms != 0)
		return sw_fail(
			err, SW_EUNAVAIL,
			"the certificate of operator %s was revoked, or this manager is out of "
			"date: it knows no leader",
			peer->name);
	return rc;
}

/* A read barrier in progress: `cb` is called once the store is up to date, or on failure. */
struct barrier {
	void (*cb)(void *arg, int rc);
	void *arg;
};

static void barrier_on_done(void *arg, int status, uint64_t index)
{
	struct barrier *b = arg;

	(void)index;
	b->cb(b->arg, status);
	free(b);
}

static void start_read_barrier(void *arg, void (*cb)(void *cb_arg, int rc), void *cb_arg)
{
	struct barrier *b = sw_new(struct barrier);

	*b = (struct barrier){cb, cb_arg};
	consensus_barrier(((struct manager *)arg)->consensus, barrier_on_done, b);
}

static void get_last_entry(void *arg, uint64_t *ret_term, uint64_t *ret_index)
{
	consensus_last_entry(((struct manager *)arg)->consensus, ret_term, ret_index);
}

static void create_components(struct manager *m)
{
	const struct proposer proposer = {manager_propose, manager_wall_ms, &m->rand, m};
	const struct control_env control_env = {
		.store = m->store,
		.leader = m->leader,
		.proposer = proposer,
		.list_managers = membership_list_managers,
		.leader_channel = links_leader_channel,
		.get_last_entry = get_last_entry,
		.recover = recovery_schedule_for_next_start,
		.read_barrier = start_read_barrier,
		.find_time_zone = time_zone_cache_get,
		.self_node_id = m->node_id,
		.login_round_ms = m->options.login_round_ms,
		.self_address = m->options.local_address,
		.loop = m->loop,
		.tls = m->tls,
		.arg = m,
	};
	const struct dispatcher_env dispatcher_env = {
		.store = m->store,
		.loop = m->loop,
		.send_reports = batches_send_to_leader,
		.send_claim = batches_send_claim,
		.is_sidelined = outage_is_sidelined,
		.leader_clock_ms = batches_leader_clock_ms,
		.get_manager_addresses = membership_addresses,
		.arg = m,
	};
	const struct ca_env ca_env = {
		.store = m->store,
		.proposer = proposer,
		.get_manager_addresses = membership_addresses,
		.arg = m,
	};

	m->control = control_new(&control_env);
	m->dispatcher = dispatcher_new(&dispatcher_env);
	m->ca = ca_new(&ca_env);
	m->audit.store = m->store;
	m->audit.trail = trail_new(m->loop, &m->refcount, m->options.state_dir);
	m->webhooks = webhooks_new(m->loop, &m->refcount, m->store, &proposer, start_read_barrier);
	m->issuer = issuer_new(&(struct issuer_env){
		.loop = m->loop,
		.refcount = &m->refcount,
		.store = m->store,
		.leader = m->leader,
		.control = m->control,
		.state_dir = m->options.state_dir,
		.proposer = proposer,
	});
}

static int admit_call(void *arg, const struct rpc_stream *s, const struct rpc_method *method,
		      struct sw_error *err)
{
	return control_admit_client(((struct manager *)arg)->control, s, method, err);
}

static int open_server(struct manager *m, struct sw_error *err)
{
	const struct rpc_method_table tables[] = {
		{control_methods, m->control},
		{dispatcher_methods, m->dispatcher},
		{ca_methods, m->ca},
		{host_methods, m},
		{raft_methods, m},
		{restart_methods, m},
		{metrics_methods, m},
		{audit_methods, m},
		{control_task_methods, m->control},
		{control_project_methods, m->control},
		{control_volume_methods, m->control},
		{control_image_methods, m->control},
		{control_saved_methods, m->control},
		{0},
	};
	const struct rpc_server_options options = {
		.tables = tables,
		.arg = m,
		.max_message_bytes = 16 << 20,
		.max_connections = MAX_CONNECTIONS,
		.limits_workers = true,
		.leader_channel = links_leader_channel,
		.divert = outage_divert_call,
		.admit_call = admit_call,
		.admit_peer = admit_caller,
		.censor = hidden_values_censor,
		.observer = &audit_observer,
		.observer_arg = &m->audit,
	};
	int rc;

	m->server = rpc_server_new(m->loop, &options);
	rc = rpc_server_listen_tls(m->server, m->options.listen_address, m->tls, err);
	if (rc == 0)
		rc = rpc_server_listen_unix(m->server, m->options.socket_path, 0660, err);
	return rc;
}

int manager_new(uv_loop_t *loop, const struct manager_options *options, struct manager **ret,
		struct sw_error *err)
{
	struct manager *m = sw_new(struct manager);
	int rc;

	m->loop = loop;
	m->options = *options;
	m->leaderless_since_ms = sw_mono_ms();
	sw_rand_init(&m->rand, sw_rand_new_seed());
	sw_list_init(&m->deferred_callbacks);
	sw_list_init(&m->probes);
	m->store = store_new();
	m->leader = leader_new(m->store, sw_rand_new_seed());
	leader_set_time_zone_source(m->leader, time_zone_cache_get, m);
	sw_deferred_init(&m->next_pass, loop, &m->refcount, manager_on_pass_due);
	sw_deferred_init(&m->callback_runner, loop, &m->refcount, run_deferred_callbacks);
	sw_deferred_init(&m->deferred_members_update, loop, &m->refcount,
			 manager_on_members_update);
	sw_timer_init(&m->pass_timer, loop, &m->refcount, manager_on_pass_timer);
	m->watcher = (struct store_watcher){
		.on_change = manager_on_store_change, .on_reset = manager_on_store_reset, .arg = m};
	store_watch(m->store, &m->watcher);
	if ((rc = sw_mkdir_p_durable(options->state_dir, 0700, err)) != 0 ||
	    (rc = certificate_load(m, err)) != 0 ||
	    (rc = raft_id_load(options->state_dir, &m->raft_id, err)) != 0 ||
	    (rc = load_bootstrap(m, err)) != 0)
		return rc; /* no cleanup is needed, because the process exits */
	membership_init(m);
	certificate_init(m);
	recalls_init(m);
	alerts_init(m);
	surveys_init(m);
	outage_init(m);
	create_components(m);
	if ((rc = open_consensus(m, err)) != 0)
		return rc;
	certificate_maintain(m); /* peers would refuse an expired certificate */
	if ((rc = open_server(m, err)) != 0)
		return rc;
	links_update(m);
	if (m->bootstrap == NULL)
		membership_join(m);
	*ret = m;
	return 0;
}

/*
 * The remaining functions shut the manager down; read them from the bottom up. The RPC server is
 * closed first, then the agents' sessions (dispatcher), then the operators' API (control), and
 * finally Raft (consensus).
 */
static void manager_on_all_closed(struct sw_refcount *refcount)
{
	struct manager *m = container_of(refcount, struct manager, refcount);
	void (*cb)(void *) = m->close_cb;
	void *arg = m->close_arg;
	struct ordered_map_iter it = ordered_map_begin(&m->apply_errors);

	for (void *failure; (failure = ordered_map_next(&it)) != NULL;)
		free(failure);
	ordered_map_fini(&m->apply_errors);
	ordered_map_fini(&m->links);
	forget_diverged_managers(m);
	ca_free(m->ca);
	trail_free(m->audit.trail);
	webhooks_free(m->webhooks);
	bulletins_free(m->outage.bulletins);
	issuer_free(m->issuer);
	cluster_metrics_fini(&m->cluster_metrics);
	leader_free(m->leader);
	time_zone_cache_close(m);
	store_free(m->store);
	rpc_tls_unref(m->tls);
	free(m);
	cb(arg);
}

static void consensus_on_closed(void *arg)
{
	struct manager *m = arg;

	run_deferred_callbacks(&m->callback_runner);
	store_unwatch(m->store, &m->watcher);
	sw_deferred_close(&m->next_pass);
	sw_deferred_close(&m->callback_runner);
	sw_deferred_close(&m->deferred_members_update);
	sw_timer_close(&m->pass_timer);
	sw_timer_close(&m->cert_timer);
	sw_refcount_call_when_zero(&m->refcount, manager_on_all_closed);
}

static void control_on_closed(void *arg)
{
	struct manager *m = arg;

	m->control = NULL; /* fsm_on_leader_changed may still run, and checks for NULL */
	links_close(m);
	membership_close(m);
	consensus_close(m->consensus, consensus_on_closed, m);
}

static void dispatcher_on_closed(void *arg)
{
	struct manager *m = arg;

	m->dispatcher = NULL; /* fsm_on_leader_changed may still run, and checks for NULL */
	control_close(m->control, control_on_closed, m);
}

static void server_on_closed(void *arg)
{
	struct manager *m = arg;

	m->server = NULL;
	trail_close(m->audit.trail);
	dispatcher_close(m->dispatcher, dispatcher_on_closed, m);
}

void manager_close(struct manager *m, void (*cb)(void *), void *arg)
{
	m->close_cb = cb;
	m->close_arg = arg;
	if (consensus_is_leader(m->consensus))
		consensus_transfer_leadership(m->consensus);
	control_end_log_streams(m->control);
	control_end_overview_streams(m->control);
	hosts_cancel_probes(m);
	recalls_close(m);
	alerts_close(m);
	surveys_close(m);
	outage_close(m);
	webhooks_close(m->webhooks);
	issuer_close(m->issuer);
	rpc_server_close(m->server, SERVER_CLOSE_GRACE_MS, server_on_closed, m);
}
