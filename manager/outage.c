/*
 * Spreads the news that nothing can be committed, by ways that need no commit: refusals, /healthz, and
 * posts that go straight to the webhooks. A manager that stores nothing while another one leads is
 * "sidelined". Its state grows old, so it hands its agents and its clients' calls over.
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/store/events.h"
#include "proto/data/volume_group.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/store.pb-c.h"

enum {
	FAULT_PATIENCE_S = 2, /* a fault has lasted a while before it is known here */
	ELECTION_PATIENCE_S = 20,
	RECOVERY_S = 3,
};

/* ---- agents and clients ---- */

bool outage_is_sidelined(void *arg)
{
	const struct manager *m = arg;
	Pb__ManagerFault fault = consensus_own_fault(m->consensus);

	if (!fault_is_set(fault) || m->is_leader)
		return false;
	return fault_is_loss(fault) || links_find_leader(m, NULL) != NULL;
}

struct rpc_channel *outage_divert_call(void *arg, const struct rpc_method *method,
				       struct sw_error *ret_err)
{
	static char *const about_this_manager[] = {"Quorum", "Recover", "Audit", NULL};
	/* These are not transactions, but would wait for one, or for the disk that has failed. */
	static char *const needing_commits[] = {"Backup", "ProjectPut", "NodeBuild", NULL};
	const char *name = sw_skip_prefix(method->path, CONTROL_PATH);
	struct manager *m = arg;

	if (name == NULL)
		return NULL;
	if (m->is_leader && m->outage.reason != NULL && sw_strv_has(needing_commits, name))
		sw_fail(ret_err, SW_EPRECOND, "not possible now: %s", m->outage.reason);
	if (!outage_is_sidelined(m) || method->routing != RPC_NOT_ROUTED ||
	    sw_strv_has(about_this_manager, name))
		return NULL;
	return links_leader_channel(m, NULL);
}

/* ---- webhooks ---- */

static void settings_on_entry(void *arg, uint64_t index, const uint8_t *data, size_t n)
{
	sw_automsg Pb__Command *command = msg_unpack(&pb__command__descriptor, data, n);
	Pb__Cluster **newest = arg;

	(void)index;
	for (size_t i = 0; command != NULL && i < command->n_rows; i++) {
		const Pb__Row *row = command->rows[i];

		if (row->kind != PB__KIND__KIND_CLUSTER || row->object.len == 0)
			continue;
		msg_cleanup(newest);
		*newest = msg_unpack(&pb__cluster__descriptor, row->object.data, row->object.len);
	}
}

static void post(struct manager *m, const char *action, const char *message)
{
	sw_automsg Pb__Cluster *unapplied = NULL;
	Pb__Event e = PB__EVENT__INIT;
	Pb__KeyValue code = PB__KEY_VALUE__INIT;
	Pb__KeyValue *attributes[] = {&code};

	/* A manager that has had no leader since it started has applied nothing of its log. */
	if (m->leaderless_since_ms != 0)
		consensus_for_each_unapplied(m->consensus, settings_on_entry, &unapplied);
	e.id = sw_rand_u64(&m->rand);
	e.created_ms = sw_wall_ms();
	e.kind = (char *)"alert";
	e.action = (char *)action;
	e.object_id = m->outage.announced->key;
	e.name = m->outage.announced->title;
	e.message = (char *)message;
	code.key = (char *)EVENT_CODE_ATTRIBUTE;
	code.value = m->outage.announced->code;
	e.attributes = attributes;
	e.n_attributes = SW_COUNT(attributes);
	bulletins_post(m->outage.bulletins, unapplied ?: store_cluster(m->store), &e);
}

/* Without a leader, the lowest ID among those who hear each other speaks for them. */
static bool is_spokesman(const struct manager *m)
{
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);
	bool has_loss = fault_is_loss(consensus_own_fault(m->consensus)), is_voter = false;

	for (size_t i = 0; i < n; i++)
		if (members[i].leader)
			return members[i].self;
	for (size_t i = 0; i < n; i++) {
		const struct consensus_member *other = &members[i];

		is_voter |= other->self && other->voter;
		if (other->voter && other->answers_probes && !fault_is_loss(other->fault) &&
		    (has_loss || other->raft_id < m->raft_id))
			return false;
	}
	return is_voter;
}

static void announce_begin(struct manager *m, const struct manager_list *l)
{
	sw_autofree char *message = NULL;

	m->outage.announced = managers_describe_outage(l);
	m->outage.began_ms = sw_mono_ms();
	message = alert_message(m->outage.announced);
	sw_err("nothing can be committed", SW_STR("reason", m->outage.reason));
	post(m, "begin", message);
}

static void announce_end(struct manager *m)
{
	sw_autofree char *message = sw_asprintf(
		"over after %s", age_text((int64_t)(sw_mono_ms() - m->outage.began_ms)).text);

	sw_info("changes can be committed again");
	post(m, "end", message);
	msg_free(&take_ptr(&m->outage.announced)->base);
}

/* ---- the check ---- */

/* Returns the reason for the outage, or NULL if it may be a mere election. The caller frees it. */
static char *find_reason(const struct manager *m, const struct manager_list *l, bool has_lasted)
{
	Pb__ManagerFault fault = consensus_own_fault(m->consensus);

	if (l->n > 0)
		return has_lasted || fault_is_loss(fault) ? managers_explain_outage(l) : NULL;
	/* Either this manager is joining, or it can't even tell who the members are. */
	if (!fault_is_set(fault))
		return NULL;
	return sw_asprintf("the manager at %s cannot store changes (%s). %s",
			   m->options.advertise_address, manager_fault_cause(fault),
			   manager_fault_advice(fault, /* can_commit */ false));
}

static void outage_on_timer(struct sw_timer *t)
{
	struct manager *m = container_of(t, struct manager, outage.timer);
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	struct manager_list l = {m->store, managers,
				 membership_list_unnamed(m, managers, CLUSTER_MANAGERS_MAX)};
	uint64_t leader_id = consensus_leader_id(m->consensus, NULL);
	struct outage *o = &m->outage;
	/* A follower does not see the other followers, so it leaves the verdict to its leader. */
	bool is_good = (leader_id != 0 && leader_id != m->raft_id) || managers_can_commit(&l);
	bool has_lasted;

	sw_timer_set(t, 1000);
	o->good_s = is_good ? o->good_s + 1 : 0;
	o->bad_s = is_good ? 0 : o->bad_s + 1;
	has_lasted = o->bad_s >= (leader_id != 0 ? FAULT_PATIENCE_S : ELECTION_PATIENCE_S);
	free(take_ptr(&o->reason));
	if (!is_good) {
		l.n = membership_list_managers(m, managers, CLUSTER_MANAGERS_MAX);
		o->reason = find_reason(m, &l, has_lasted);
	}
	control_set_outage(m->control, o->reason ?: "");
	if (has_lasted && o->reason != NULL && o->announced == NULL && is_spokesman(m))
		announce_begin(m, &l);
	else if (o->announced != NULL && o->good_s >= RECOVERY_S)
		announce_end(m);
	if (outage_is_sidelined(m) && !o->was_sidelined)
		control_end_overview_streams(
			m->control); /* dashboards come back, and are diverted */
	o->was_sidelined = outage_is_sidelined(m);
	membership_tick(m);
}

void outage_init(struct manager *m)
{
	m->outage.bulletins = bulletins_new(m->loop, &m->refcount);
	sw_timer_init(&m->outage.timer, m->loop, &m->refcount, outage_on_timer);
	sw_timer_set(&m->outage.timer, 1000);
}

void outage_begin_term(struct manager *m)
{
	if (m->outage.reason == NULL)
		return;
	free(take_ptr(&m->outage.reason));
	control_set_outage(m->control, "");
}

void outage_close(struct manager *m)
{
	sw_timer_close(&m->outage.timer);
	bulletins_close(m->outage.bulletins);
	free(take_ptr(&m->outage.reason));
	msg_free((ProtobufCMessage *)take_ptr(&m->outage.announced));
}
