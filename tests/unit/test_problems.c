// links: control
// with: lib/msg_text.c
/*
 * Raises every row of the table of problems, and finds it in both `status` and `explain`, but not in the
 * explanation of a neighbor.
 *
 * The cluster has the managers n1 to n3, the backup target "vault", and two projects. shop_db and blog_db
 * each run one task on n1, and have a volume. A case changes that with a list of edits, "KIND ID TEXT",
 * each of which creates the object if it is missing. It is judged ten minutes later.
 */
#include "base/str.h"
#include "manager/control/explain.h"
#include "manager/data/copies.h"
#include "manager/data/undo_log.h"
#include "manager/leader/migrate.h"
#include "manager/overview/alerts.h"
#include "manager/overview/image_check.h"
#include "manager/overview/overview.h"
#include "proto/adopt_record.h"
#include "proto/condition/problems.h"
#include "proto/container.h"
#include "proto/data/held_data.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_route.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

enum { START_MS = 1000000000, LATER_MS = START_MS + 10 * 60 * 1000 };
#define AT_START "1000000000"

/* How release 0.4 made the keys of its alerts, which a later release must find again. */
enum key_of_0_4 { BY_TITLE, BY_SERVICE, BY_PHRASE, BY_NODES, BY_OUTAGE, NOT_IN_0_4 };

static struct world *w;
static Pb__ManagerStatus managers[3];
static struct sw_trouble leader_trouble;
static struct alert_candidates candidates;

/* ---- the cluster ---- */

static Pb__Kind kind_named(const char *name)
{
	sw_autofree char *full = sw_asprintf("KIND_%s", name);
	const ProtobufCEnumValue *v =
		protobuf_c_enum_descriptor_get_value_by_name(&pb__kind__descriptor, full);

	assert_non_null(v);
	return (Pb__Kind)v->value;
}

/* A certificate is written as its name. A copy is written as NAME@NODE, and is created here. */
static uint64_t parse_id(struct store_tx *tx, Pb__Kind kind, char *text)
{
	char *node = strchr(text, '@');

	if (kind == PB__KIND__KIND_CERTIFICATE)
		return http_certificate_id(text);
	if (node == NULL)
		return msg_text_parse_id(text);
	*node++ = 0;
	return copies_record_unused(tx, text, msg_text_parse_id(node))->id;
}

static void apply_edit(char *edit)
{
	edit += strspn(edit, " ");
	Pb__Kind kind = kind_named(strsep(&edit, " "));
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	uint64_t id = parse_id(tx, kind, strsep(&edit, " "));

	if (store_tx_get(tx, kind, id) != NULL) {
		msg_text_edit(store_tx_edit(tx, kind, id), edit);
	} else {
		struct store_object *object = msg_text_read(store_kinds[kind].descriptor, edit);

		object->id = id;
		store_tx_create(tx, kind, object);
	}
	commit(w, tx);
	store_tx_free(tx);
}

static void apply(const char *edits)
{
	sw_autofree char *copy = sw_strdup(edits);

	for (char *rest = copy; !sw_is_empty(rest);)
		apply_edit(strsep(&rest, ";"));
}

static void apply_owned(char *owned_edits)
{
	apply(owned_edits);
	free(owned_edits);
}

#define MOUNT(name) "mounts { type: MOUNT_VOLUME source: " name " target: \"/" name "\" } "

/* The stack, its service, and that one's revision, task and group all have the project's name as their ID. */
static void add_project(const char *p)
{
	sw_autofree char *task =
		sw_asprintf("task { container { image: db " MOUNT("%s_a") "} }", p, p);

	apply_owned(sw_asprintf("STACK %s name: %s", p, p));
	apply_owned(sw_asprintf("SERVICE %s stack_id: %s revision_id: %s spec { name: %s_db "
				"replicas: 1 labels { key: \"" STACK_LABEL "\" value: %s } %s }",
				p, p, p, p, p, task));
	apply_owned(sw_asprintf("REVISION %s service_id: %s %s", p, p, task));
	apply_owned(sw_asprintf("TASK %s service_id: %s revision_id: %s node_id: n1 slot: 1 "
				"desired: TASK_RUNNING state: TASK_RUNNING state_ms: " AT_START,
				p, p, p));
	apply_owned(sw_asprintf("VOLUME_GROUP %s members { name: %s_a } primary_id: n1 policy { }",
				p, p));
	apply_owned(sw_asprintf("VOLUME_COPY %s_a@n1 name: %s_a node_id: n1 group_id: %s users { "
				"service_id: %s slot: 1 }",
				p, p, p, p));
}

static size_t list_managers(void *arg, Pb__ManagerStatus *ret, size_t max)
{
	(void)arg, (void)max;
	memcpy(ret, managers, sizeof managers);
	return SW_COUNT(managers);
}

static int64_t wall_ms(void *arg)
{
	(void)arg;
	return w->now_ms;
}

static void set_up(void)
{
	w = world_new();
	w->now_ms = START_MS;
	w->control.env.list_managers = list_managers;
	w->control.env.proposer.wall_ms = wall_ms;
	leader_trouble = (struct sw_trouble){0};
	apply("BACKUP_TARGET v spec { name: vault }");
	for (unsigned i = 1; i <= SW_COUNT(managers); i++) {
		char name[8];

		snprintf(name, sizeof name, "n%u", i);
		apply_owned(sw_asprintf("NODE %s state: NODE_READY raft_id: %u spec { } "
					"description { hostname: %s }",
					name, i, name));
		managers[i - 1] = (Pb__ManagerStatus){
			.node_id = msg_text_parse_id(name), .leader = i == 1, .reachable = true};
	}
	add_project("shop");
	add_project("blog");
}

static void tear_down(void)
{
	alert_candidates_clear(&candidates);
	world_free(w);
}

static Pb__OverviewReply *status(bool as_leader)
{
	struct overview *o =
		overview_new(w->store, &(Pb__OverviewRequest)PB__OVERVIEW_REQUEST__INIT);
	const struct overview_context context = {w->now_ms,
						 managers,
						 SW_COUNT(managers),
						 leader_get_scheduler(w->control.env.leader),
						 .troubles = as_leader ? &leader_trouble : NULL,
						 .n_troubles = as_leader &&
							       leader_trouble.phrase != NULL};
	Pb__OverviewReply *reply = overview_build_reply(o, &context, SIZE_MAX);

	overview_free(o);
	return reply;
}

static Pb__ExplainReply *explain(const char *ref)
{
	const struct rights rights = {w->store, "root", .is_local = true};
	Pb__ExplainReply *reply = msg_new(&pb__explain_reply__descriptor);

	if (explain_ref(&w->control, &rights, ref, reply, &w->err) != 0)
		fail_msg("explain %s: %s", ref, w->err.msg);
	return reply;
}

static void store_alerts(void)
{
	for (int round = 0; round < 2; round++, w->now_ms += ALERT_HOLD_MS) {
		sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ true);
		struct store_tx *tx = store_tx_new(w->store, w->now_ms);

		alerts_update(&candidates, reply, (uint64_t)w->now_ms, tx, &w->rand);
		assert_int_equal(store_tx_check_format_version(tx, &w->err), 0);
		commit(w, tx);
		store_tx_free(tx);
	}
}

static const Pb__Problem *find_code(Pb__Problem *const *problems, size_t n, const char *code)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(problems[i]->code, code))
			return problems[i];
	return NULL;
}

/* ---- the cases ---- */

static void lose_a_manager(void)
{
	managers[2].reachable = false;
}

static void lose_the_leader(void)
{
	managers[0].leader = false;
}

static void fill_a_managers_disk(void)
{
	managers[2].fault = PB__MANAGER_FAULT__MANAGER_DISK_FULL;
}

static void fill_two_managers_disks(void)
{
	managers[1].fault = managers[2].fault = PB__MANAGER_FAULT__MANAGER_DISK_FULL;
}

static void find_data_on_n2(void)
{
	apply_owned(sw_asprintf("NODE n2 description { data { items { key: %s } } }",
				sw_id_format(held_data_key("shop_a")).text));
}

static void move_the_tag(void)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	image_check_record_answer(tx, &w->rand, (char *[]){"db:1@sha256:1", NULL}, "sha256:2");
	commit(w, tx);
	store_tx_free(tx);
}

static void begin_to_adopt(void)
{
	sw_automsg Pb__AdoptRecord *record = msg_text_read(
		&pb__adopt_record__descriptor, "phase: ADOPT_MOVING spec { name: wiki }");
	Pb__Config *config = msg_text_read(&pb__config__descriptor,
					   "id: c spec { name: \"" ADOPT_RECORD_PREFIX "wiki\" }");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	config->spec->data.data = sw_alloc(protobuf_c_message_get_packed_size(&record->base));
	config->spec->data.len = protobuf_c_message_pack(&record->base, config->spec->data.data);
	store_tx_create(tx, PB__KIND__KIND_CONFIG, config);
	commit(w, tx);
	store_tx_free(tx);
}

#define FAILED      "TASK shop state: TASK_FAILED "
#define PENDING     "TASK shop -node_id state: TASK_PENDING message: waiting "
#define ROUTE       "HTTP_SITE shop rules { host: \"a.example\" secure: true } "
#define JOB(status) "SERVICE shop spec { mode: REPLICATED_JOB } job { " status " }"
#define FAILED_RESTORE                                                                           \
	"state_ms: 1000000500 operation { project: shop joint_ids: shop unpacker_id: n1 error: " \
	"full }"
#define GROUP      "VOLUME_GROUP shop "
#define STANDBY    GROUP "policy { standby_every_ms: 1000 } policy_ms: " AT_START " "
#define MIRROR(ms) "mirrors { node_id: n2 is_standby: true instant_ms: " ms " }"
#define SYNC(more)                                                                \
	GROUP "policy { sync_size: 1 } sync { standby_id: n2 state_ms: " AT_START \
	      " generation: 2 " more " }"
#define BOTH(more) \
	"state: SYNC_BOTH primary { is_serving: true } standby { is_in_sync: true " more " }"
#define DOWN(node)  "NODE " node " state: NODE_DOWN"
#define KEPT(state) "BACKUP_TARGET v spec { keeps_cluster: true } kept { " state " }"
#define FAULT(fault, phrase) \
	"NODE n2 description { troubles { fault: " fault " phrase: \"" phrase "\" detail: d } }"
#define TWO_VOLUMES                                                                              \
	"SERVICE shop spec { task { container { " MOUNT("shop_a")                                \
		MOUNT("shop_b") "} } }; VOLUME_COPY shop_b@n1 name: shop_b node_id: n1 users { " \
				"service_id: shop slot: 1 }; "
#define PROJECT_STANDBY "policy { standby_every_ms: 60000 standby_project: shop } "
#define DAILY           "backup { target: vault cron: \"@daily\" }"
#define HOOK            "CLUSTER 1 entry { hook: blog_db "

static const struct problem_case {
	const char *code, *title;
	enum key_of_0_4 key;
	const char *refs; /* whose explanations have it */
	const char *edits;
	void (*raise)(void);
} cases[] = {
#define DB BY_SERVICE, "shop_db shop"
	{"update-paused", "shop_db cannot update", DB,
	 "SERVICE shop update { state: UPDATE_PAUSED }"},
	{"rollback-paused", "shop_db cannot roll back", DB,
	 "SERVICE shop update { state: ROLLBACK_PAUSED }"},
	{"run-lost", "shop_db cannot run again", DB, "SERVICE shop block: BLOCK_LOST_RUN"},
	{"gave-up", "shop_db has failed", DB, FAILED "successor: SUCCESSOR_REFUSED"},
	{"crash-loop", "shop_db keeps failing", DB, "TASK shop restarting: true restarts: 7"},
	{"hook-failed", "shop_db has failed", DB, FAILED "message: m reason: REASON_HOOK_FAILED"},
	{"task-failed", "shop_db has failed", DB, FAILED},
	{"no-grant", "shop_db has no suitable node for 1 task", DB,
	 PENDING "reason: REASON_NO_GRANT"},
	{"no-node", "shop_db has no suitable node for 1 task", DB, PENDING},
	{"slow-start", "shop_db is slow to start", DB, "TASK shop state: TASK_PREPARING"},
	{"port-closed", "shop_db does not answer", DB,
	 "TASK shop message: m reason: REASON_PORT_CLOSED closed_port: 80"},
	{"route-unserved", "shop_db has a route, but has finished", DB,
	 ROUTE "; SERVICE shop spec { labels { key: \"swarm.rules\" value: compose } task { "
	       "restart { condition: RESTART_NONE } } }; TASK shop state: TASK_COMPLETE"},
	{"container-paused", "shop_db has a paused container", DB, "TASK shop paused: true"},
	{"out-of-memory", "shop_db ran out of memory", DB, "TASK shop out_of_memory_ms: " AT_START},
	{"rolled-back", "shop_db was rolled back", DB,
	 "SERVICE shop update { state: ROLLBACK_COMPLETED automatic: true completed_ms: " AT_START
	 " }"},
	{"run-failed", "shop_db failed in its last run", DB,
	 JOB("history { revision_id: shop state: JOB_FAILED ended_ms: " AT_START " }")},
	{"run-missed", "shop_db missed a run", DB, JOB("missed_ms: " AT_START)},
	{"stopped-through-socket", "shop_db was stopped through the Docker socket", DB,
	 "TASK shop stopped: true stopped_by_socket: true"},
#undef DB
#define DB BY_TITLE, "shop_db shop"
	{"certificate-needed", "shop_db needs a certificate", DB,
	 ROUTE "; CERTIFICATE a.example name: \"a.example\" problem: refused"},
	{"route-refused", "shop_db is not served as it asks", DB,
	 "HTTP_SITE shop problems: \"the host is taken\""},
	{"maintenance", "shop_db is in maintenance", NOT_IN_0_4, "shop_db shop",
	 "SERVICE shop maintenance { message: soon actor: ann since_ms: " AT_START " }"},
	{"away-for-restore", "shop_db shows the maintenance page for a restore", NOT_IN_0_4,
	 "shop_db shop",
	 "HTTP_SITE shop rules { host: \"a.example\" maintenance { message: \"" HTTP_RESTORE_MESSAGE
	 "\" } }"},
	{"port-kept", "shop_db does not get a published port everywhere", BY_TITLE,
	 "shop_db shop n2",
	 "NODE n2 description { kept_ports { service_id: shop port: 80 program: nginx } }"},
	{"port-open", "shop_db has a port that anybody can reach", NOT_IN_0_4, "shop_db shop",
	 "SERVICE shop spec { ports { target: 5432 published: 5432 } }"},
	{"orphan-route", "shop_db is no longer in its project, but still has a route", NOT_IN_0_4,
	 "shop_db shop",
	 "HTTP_SITE shop rules { host: \"a.example\" }; "
	 "STACK shop generation: 2; STACK_GENERATION g2 stack_id: shop generation: 2 spec { name: "
	 "shop }"},
	{"unused-guard", "shop_db has a guard that no router uses", NOT_IN_0_4, "shop_db shop",
	 "CLUSTER 1 http { labels: true }; SERVICE shop spec { labels { key: "
	 "\"traefik.http.middlewares.a.basicauth.users\" } }"},
	{"silent-fault", "shop_db runs, but may not work as intended", NOT_IN_0_4, "shop_db shop",
	 "TASK shop diagnoses { code: \"stale-mount\" }"},
	{"migration-pending", "shop_db has not run on the project's data", NOT_IN_0_4,
	 "shop_db shop", JOB("is_owed: true")},
	{"data-left-on-node", "shop_db left data behind", BY_TITLE, "shop_db shop shop_a",
	 "VOLUME_COPY shop_a@n2 name: shop_a node_id: n2 last_user: \"shop_db.1\""},
	{"data-hidden", "shop_db left data behind in shop_old", BY_TITLE, "shop_db shop shop_old",
	 "VOLUME_COPY shop_old@n1 name: shop_old node_id: n1 hidden_from { stack: shop service: "
	 "shop_db slot: 1 target: \"/shop_a\" }"},
	{"data-unused", "shop_db does not use the earlier data in shop_old", BY_TITLE,
	 "shop_db shop shop_old",
	 "VOLUME_COPY shop_old@n1 name: shop_old node_id: n1 hidden_from { stack: shop service: "
	 "shop_db slot: 1 target: \"/shop_a\" is_notice: true }"},
	{"data-rival", "shop_db has other data", BY_TITLE, "shop_db shop shop_a", "",
	 find_data_on_n2},
#define VOLUME BY_PHRASE, "shop_db shop shop_a"
	{"volume-went-back", "shop_a has gone back in time on n1", VOLUME, GROUP "ahead_id: n2"},
	{"volume-newer-elsewhere", "shop_a has newer data on n2", VOLUME,
	 GROUP "newer { node_id: n2 }"},
	{"volume-unusable", "shop_a is not usable on n1", VOLUME, GROUP "problem: gone"},
	{"volume-unprotected", "shop_b gets no backup or standby on n1", BY_PHRASE,
	 "shop_db shop shop_b",
	 TWO_VOLUMES
	 "STACK shop volume_policies { source: shop_b " DAILY
	 " }; VOLUME_COPY shop_b@n2 name: shop_b node_id: n2 users { service_id: blog slot: 2 }"},
	{"volume-left-out", "shop_a has a backup that lacks some of its tasks' data", VOLUME,
	 GROUP "policy { " DAILY " }; SERVICE shop spec { task { container { " MOUNT(
		 "shop_a") "mounts { type: MOUNT_BIND source: \"/srv/db\" target: \"/db\" "
			   "create_host_path: true } } } }; VOLUME_COPY /srv/db@n1 name: "
			   "\"/srv/db\" node_id: n1 users { service_id: shop slot: 1 }"},
	{"mirror-differed", "shop_a differed from its mirror on n2", VOLUME,
	 GROUP "mirrors { node_id: n2 damage: d }"},
	{"standby-missing", "shop_a has no standby", VOLUME, STANDBY},
	{"standby-incomplete", "shop_a has no complete standby on n2 yet", VOLUME,
	 STANDBY MIRROR("0")},
	{"standby-late", "shop_a has a standby that is 10 minutes old", VOLUME,
	 STANDBY MIRROR(AT_START)},
	{"standby-lost-too", "shop_a is out of reach, and so is its standby", VOLUME,
	 STANDBY MIRROR(AT_START) ";" DOWN("n1") ";" DOWN("n2")},
	{"standby-not-one-instant", "shop has standbys that are not of one instant", NOT_IN_0_4,
	 "shop",
	 TWO_VOLUMES GROUP PROJECT_STANDBY
	 "mirrors { node_id: n2 is_standby: true }; "
	 "VOLUME_GROUP other members { name: shop_b } primary_id: n2 " PROJECT_STANDBY "; "
	 "VOLUME_COPY shop_b@n1 group_id: other; NODE n3 spec { availability: PAUSE }"},
	{"backup-late", "shop_a has had no backup for 10 minutes", VOLUME,
	 GROUP "policy_ms: " AT_START " backup { due_ms: " AT_START " error: refused }"},
	{"backup-warning", "shop_a has backups in vault that need attention", VOLUME,
	 GROUP "backup { target: vault warning: w }"},
	{"backup-ignored", "shop_b has an x-backup that is not followed", BY_PHRASE,
	 "shop_db shop shop_a",
	 TWO_VOLUMES GROUP
	 "policy { " DAILY " }; STACK shop volume_policies { source: shop_a " DAILY
	 " } volume_policies { source: shop_b backup { target: vault cron: \"@hourly\" } }"},
	{"backup-not-one-instant", "shop has a backup that is not of one instant", VOLUME,
	 GROUP "backup { project: shop joint { why_apart: w } }"},
	{"backup-incomplete", "shop_a has an incomplete last backup", NOT_IN_0_4,
	 "shop_db shop shop_a", GROUP "backup { failed_commands { error: w } }"},
	{"long-pause", "shop_a needs a long pause for each backup or standby update", NOT_IN_0_4,
	 "shop_db shop shop_a", GROUP "policy { " DAILY " } forecast_ms: 2500"},
	{"sync-one-disk", "shop_a is on one disk", VOLUME, SYNC("")},
	{"sync-no-takeover", "shop_a is out of service, and has not failed over", VOLUME,
	 SYNC("") ";" DOWN("n1")},
	{"sync-went-back", "shop_a waits, because its disk has gone back in time", VOLUME,
	 SYNC("primary { checks { went_back: true } }")},
	{"sync-differed", "shop_a had two copies that differed", VOLUME,
	 SYNC("audit { differed_id: n2 differed_ms: " AT_START " }")},
	{"sync-cannot-take-over", "shop_a has a standby that is not ready for a failover", VOLUME,
	 SYNC(BOTH("")) "; NODE n2 spec { availability: DRAIN }"},
	{"sync-error", "shop_a is on two disks, but has an error", VOLUME, SYNC(BOTH("error: e"))},
	{"sync-lacks-image", "shop_a has a standby that lacks an image of its tasks", VOLUME,
	 SYNC(BOTH("image_error: e"))},
	{"sync-few-managers", "shop_a needs three managers", VOLUME,
	 SYNC(BOTH("")) "; NODE n3 -raft_id"},
	{"target-damaged", "The backup target vault is damaged", BY_PHRASE, "vault",
	 "BACKUP_TARGET v damage: d"},
	{"target-append-only", "The backup target vault does not let its key delete", NOT_IN_0_4,
	 "vault", "BACKUP_TARGET v refuses_deleting: true"},
	{"kept-state-failed", "The backup target vault has not got the cluster's latest state",
	 NOT_IN_0_4, "vault", KEPT("error: e")},
	{"kept-state-late", "The backup target vault is overdue for the cluster's state",
	 NOT_IN_0_4, "vault", KEPT("changed_ms: 1")},
	{"kept-release-incomplete", "The backup target vault lacks a part of a release", NOT_IN_0_4,
	 "vault", KEPT("lacks: l")},
	{"target-unlisted", "The backups in vault can't be listed", NOT_IN_0_4, "vault",
	 "BACKUP_TARGET v survey { error: e }"},
	{"project-held", "shop is stopped, because its data is not back", NOT_IN_0_4,
	 "shop_db shop", "CLUSTER 1 held_stack_ids: shop"},
	{"newer-backup", "shop has a newer backup in vault", NOT_IN_0_4, "shop_db shop vault",
	 "BACKUP_TARGET v survey { read_ms: 1 unseen { member: shop_gone project: shop time_ms: 5 "
	 "} }"},
	{"adoption-unfinished", "The move of wiki is unfinished", BY_TITLE, "wiki", "",
	 begin_to_adopt},
	{"data-changing", "The data of shop is being replaced", BY_TITLE, "shop",
	 "VOLUME_GROUP g members { name: shop_a } state: GROUP_UNPACKING "
	 "operation { project: shop joint_ids: g }"},
	{"data-change-failed", "The data of shop could not be replaced", BY_TITLE, "shop shop_db",
	 GROUP FAILED_RESTORE},
	{"newer-image", "A newer image exists for shop", NOT_IN_0_4, "shop shop_db",
	 "SERVICE shop spec { task { container { image: \"db:1@sha256:1\" } } }", move_the_tag},
	{"node-down", "n2 is down", BY_NODES, "n2", DOWN("n2")},
	{"node-disk-failed", "n2 cannot write to its disk", BY_NODES, "n2",
	 FAULT("FAULT_DISK_FAILED", "cannot write to its disk")},
	{"node-no-tasks", "n2 cannot run tasks", BY_NODES, "n2",
	 FAULT("FAULT_DISK_FULL", "has a full disk")},
	{"node-no-network", "n2 cannot set up its network", BY_NODES, "n2",
	 FAULT("FAULT_NO_NETWORK", "cannot set up its network")},
	{"node-cut-off", "n2 is cut off from the containers on other nodes", BY_NODES, "n2",
	 FAULT("FAULT_NO_NETWORK", "is cut off from the containers on other nodes")},
	{"node-no-http", "n2 does not answer HTTP", BY_NODES, "n2",
	 FAULT("FAULT_NO_HTTP", "has a proxy that does not work")},
	{"node-cloned", "n2 has been cloned", BY_NODES, "n2",
	 "NODE n2 message: m reason: NODE_CLONED"},
	{"node-unreachable", "n2 cannot be reached", BY_NODES, "n2",
	 "NODE n2 message: m reason: NODE_UNREACHABLE"},
	{"no-leader", "No leader: nothing can be changed now", BY_OUTAGE, "cluster", "",
	 lose_the_leader},
	{"no-commits", "Nothing can be changed now", BY_OUTAGE, "cluster", "",
	 fill_two_managers_disks},
	{"manager-faulty", "n3 cannot store changes (its disk is full)", BY_TITLE, "cluster n3", "",
	 fill_a_managers_disk},
	{"managers-unreachable", "1 of 3 managers is unreachable", BY_TITLE, "cluster", "",
	 lose_a_manager},
	{"upgrade-unfinished", "The cluster takes no changes until all nodes are upgraded",
	 BY_TITLE, "cluster", "CLUSTER 1 format_version: 3"},
	{"cluster-paused", "This restored cluster is paused", NOT_IN_0_4, "cluster",
	 "CLUSTER 1 pause { }"},
	{"webhook-failing", "Webhook 1 does not accept posts", BY_TITLE, "cluster",
	 "CLUSTER 1 webhooks { error: e }"},
	{"env-in-image", "The image of shop_db holds the project's env file", BY_TITLE,
	 "shop_db shop", "STACK shop variables { copies { service: shop_db file: \".env\" } }"},
	{"outdated-client", "An outdated swarmctl uses this cluster", BY_TITLE, "cluster",
	 "OPERATOR ci name: ci client_release: 6"},
	{"lone-key", "A key depends on one server", BY_TITLE, "cluster",
	 "NODE n1 manager_address: one; OPERATOR ci name: ci addresses: one"},
	{"preview-stuck", "The preview shop--pr-1 can't be removed", NOT_IN_0_4, "cluster",
	 "PROJECT p name: \"shop--pr-1\" preview { parent: shop phase: PREVIEW_ENDING }"},
	{"network-unencrypted", "Networks between public addresses are not encrypted", BY_TITLE,
	 "cluster", "NODE n2 description { address: 192.0.2.2 }; NETWORK net spec { name: net }"},
	{"ingress-unencrypted", "Visitors' traffic between public addresses is not encrypted",
	 BY_TITLE, "cluster", "NODE n2 description { address: 192.0.2.2 }"},
	{"entry-paused", "The entry hook is paused", BY_TITLE, "cluster", HOOK "paused: true }"},
	{"entry-missing", "The entry hook does not exist", BY_TITLE, "cluster",
	 "CLUSTER 1 entry { hook: gone }"},
	{"entry-no-node", "No node can take the visitors", BY_TITLE, "cluster",
	 HOOK "} entry_state { lacks_candidate: true }"},
	{"entry-failing", "The entry hook fails", BY_TITLE, "cluster",
	 HOOK "} entry_state { error: e }"},
};

static uint64_t key_as_in_0_4(const char *topic, const char *subject)
{
	return (sw_hash_str(topic) * 31 + sw_hash_str(subject)) | 1;
}

static void assert_key_of_0_4(const struct problem_case *c, const Pb__Problem *p)
{
	const char *phrase = c->title + strlen(p->name) + 1;
	sw_autofree char *topic = NULL;

	if (sw_streq(c->code, "node-cut-off"))
		phrase = "cannot set up its network";
	if (c->key == BY_PHRASE)
		topic = sw_strndup(phrase, strcspn(phrase, "0123456789"));
	const uint64_t expected[] = {
		[BY_TITLE] = key_as_in_0_4("title", c->title),
		[BY_SERVICE] = key_as_in_0_4("service", "shop_db"),
		[BY_PHRASE] = topic != NULL ? key_as_in_0_4(topic, p->name) : 0,
		[BY_NODES] = c->key == BY_NODES ? key_as_in_0_4("nodes", phrase) : 0,
		[BY_OUTAGE] = key_as_in_0_4("managers", "outage"),
		[NOT_IN_0_4] = p->key,
	};

	if (p->key != expected[c->key])
		fail_msg("%s has another key than in release 0.4", c->code);
}

/* Returns false, after saying why, unless each of `refs` is explained with the same problem. */
static bool is_explained(const Pb__Problem *listed, const char *refs)
{
	sw_autofree char *copy = sw_strdup(refs), *line = sw_asprintf("  %s", listed->title);
	sw_automsg Pb__ExplainReply *neighbor = explain("blog");

	for (char *rest = copy, *ref; (ref = strsep(&rest, " ")) != NULL;) {
		sw_automsg Pb__ExplainReply *reply = explain(ref);
		const Pb__Problem *p = find_code(reply->problems, reply->n_problems, listed->code);
		bool has_line = false;

		for (size_t i = 0; i < reply->n_lines; i++)
			has_line |= sw_streq(reply->lines[i], line);
		if (p == NULL || !has_line || p->key != listed->key ||
		    !sw_streq(p->command, listed->command)) {
			print_error("explain %s lacks %s\n", ref, listed->code);
			return false;
		}
	}
	assert_null(find_code(neighbor->problems, neighbor->n_problems, listed->code));
	return true;
}

static bool check_case(const struct problem_case *c)
{
	apply(c->edits);
	if (c->raise != NULL)
		c->raise();
	w->now_ms = LATER_MS;
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);
	const Pb__Problem *p = find_code(reply->problems, reply->n_problems, c->code);

	if (p == NULL || !sw_streq(p->title, c->title)) {
		print_error("status lacks %s, and begins with: %s\n", c->code,
			    reply->n_problems > 0 ? reply->problems[0]->title : "");
		return false;
	}
	assert_key_of_0_4(c, p);
	return is_explained(p, c->refs);
}

/* ---- the tests ---- */

static void a_sound_cluster_has_no_problem(void **state)
{
	(void)state;
	set_up();
	w->now_ms = LATER_MS;
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);
	sw_automsg Pb__ExplainReply *project = explain("shop");

	assert_int_equal(reply->n_problems, 0);
	assert_string_equal(project->lines[0], "project shop: no problem is known");
	tear_down();
}

static bool lists(const char *code)
{
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);

	return find_code(reply->problems, reply->n_problems, code) != NULL;
}

static void a_key_with_two_addresses_or_its_own_is_not_named(void **state)
{
	(void)state;
	set_up();
	apply("NODE n1 manager_address: one; NODE n2 manager_address: two;"
	      "OPERATOR ci name: ci addresses: one addresses: two");
	assert_false(lists("lone-key"));
	apply("NODE n2 manager_address: moved");
	assert_true(lists("lone-key"));
	apply("OPERATOR ci has_own_addresses: true");
	assert_false(lists("lone-key"));
	tear_down();
}

static void no_firewall_is_blamed_while_a_manager_may_have_lost_power(void **state)
{
	(void)state;
	set_up();
	apply("NODE n2 description { troubles { phrase: \"cannot reach another node's proxy\" } }");
	assert_true(lists("proxy-neighbor-unreachable"));
	managers[2].reachable = false;
	assert_false(lists("proxy-neighbor-unreachable"));
	apply("NODE n3 state: NODE_DOWN");
	assert_true(lists("proxy-neighbor-unreachable"));
	tear_down();
}

static void a_leftover_gets_no_advice_about_its_standby(void **state)
{
	(void)state;
	set_up();
	apply("VOLUME_GROUP old members { name: \"anon-0000000000abc-1\" } primary_id: n2 "
	      "policy { standby_every_ms: 10000 }");
	w->now_ms = LATER_MS;
	assert_false(lists("standby-missing"));
	apply("VOLUME_GROUP old members { name: named }");
	assert_true(lists("standby-missing"));
	tear_down();
}

static void each_row_that_the_managers_find_is_listed_and_explained(void **state)
{
	size_t n_failed = 0;

	(void)state;
	for (size_t id = 0; id < PROBLEM_NODE_OTHER; id++) {
		assert_true(id < SW_COUNT(cases));
		assert_string_equal(cases[id].code, problem_rows[id].code);
		set_up();
		n_failed += !check_case(&cases[id]);
		tear_down();
	}
	assert_int_equal(n_failed, 0);
}

static void check_reported_row(const struct problem_row *row, const char *phrase)
{
	static const struct {
		const char *field, *name, *refs;
	} subjects[] = {
		[ABOUT_SERVICE] = {"service: shop_db", "shop_db", "shop_db shop n1"},
		[ABOUT_ROUTE] = {"route: \"a.example\"", "a.example", "shop_db shop n1"},
		[ABOUT_NODE] = {"", "n1", "n1"},
		[ABOUT_LEADER] = {NULL, "The leader", "cluster"},
	};
	sw_autofree char *title = sw_asprintf("%s %s", subjects[row->subject].name, phrase);
	uint64_t key = key_as_in_0_4(phrase, subjects[row->subject].name);

	set_up();
	if (row->subject == ABOUT_LEADER) {
		leader_trouble = (struct sw_trouble){phrase, "d"};
		store_alerts();
		key = key_as_in_0_4("title", title);
	} else {
		apply_owned(sw_asprintf(
			ROUTE "; NODE n1 description { troubles { phrase: \"%s\" detail: d %s } }",
			phrase, subjects[row->subject].field));
	}
	if (row->subject == ABOUT_NODE)
		key = key_as_in_0_4("trouble", phrase);
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);

	assert_int_equal(reply->n_problems, 1);
	assert_string_equal(reply->problems[0]->code, row->code);
	assert_string_equal(reply->problems[0]->title, title);
	assert_int_equal(reply->problems[0]->key, key);
	assert_true(is_explained(reply->problems[0], subjects[row->subject].refs));
	tear_down();
}

static void each_row_that_is_reported_is_listed_and_explained(void **state)
{
	(void)state;
	for (const struct problem_row *row = reported_rows; row->code != NULL; row++)
		check_reported_row(row, row->phrase);
	for (size_t id = PROBLEM_NODE_OTHER; id < N_PROBLEM_IDS; id++)
		check_reported_row(&problem_rows[id], "has a {NODE} of a later release");
}

static void codes_are_unique_and_rows_complete(void **state)
{
	(void)state;
	for (const struct problem_row *row = NULL; (row = problem_next_row(row)) != NULL;) {
		assert_ptr_equal(problem_find_row(row->code), row);
		assert_int_equal(strspn(row->code, "abcdefghijklmnopqrstuvwxyz-"),
				 strlen(row->code));
		assert_true(sw_ends_with(row->cause, ".") && sw_ends_with(row->remedy, "."));
	}
}

static void expect_listed(const char *code, const char *detail, const char *command)
{
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);

	for (size_t i = 0; i < reply->n_problems; i++) {
		const Pb__Problem *p = reply->problems[i];
		sw_autofree char *message = alert_message(p);

		if (!sw_streq(p->code, code))
			continue;
		if (strstr(message, detail) == NULL)
			fail_msg("expected \"%s\" in: %s", detail, message);
		assert_string_equal(p->command, command);
		return;
	}
	fail_msg("%s is not listed", code);
}

static bool has_text(char *const *lines, size_t n, const char *text)
{
	for (size_t i = 0; i < n; i++)
		if (strstr(lines[i], text) != NULL)
			return true;
	return false;
}

static void diagnoses_are_explained_always_and_listed_with_a_failure(void **state)
{
	static const char *const causes[] = {"The file /a is to be run", "TZ is an offset",
					     "lists A twice"};

	(void)state;
	set_up();
	apply("TASK shop diagnoses { code: \"not-executable\" words: \"/a\" } diagnoses { code: "
	      "later }; "
	      "SERVICE shop spec { task { container { env: \"TZ=UTC+1\" } } }; "
	      "STACK shop variables { diagnoses { code: \"variable-set-twice\" words: A service: "
	      "shop_db } }");
	w->now_ms = LATER_MS;
	sw_automsg Pb__OverviewReply *well = status(/* as_leader */ false);
	sw_automsg Pb__ExplainReply *running = explain("shop_db");

	assert_int_equal(well->n_problems, 0);
	w->now_ms = START_MS;
	apply(FAILED);
	w->now_ms = LATER_MS;
	sw_automsg Pb__OverviewReply *failing = status(/* as_leader */ false);
	sw_automsg Pb__ExplainReply *project = explain("shop"), *failed = explain("shop_db");
	const Pb__Problem *p = find_code(failing->problems, failing->n_problems, "task-failed");

	for (size_t i = 0; i < SW_COUNT(causes); i++) {
		assert_true(has_text(running->lines, running->n_lines, causes[i]));
		assert_true(has_text(p->details, p->n_details, causes[i]));
		assert_true(has_text(project->lines, project->n_lines, causes[i]));
		assert_true(has_text(failed->troubles, failed->n_troubles, causes[i]));
	}
	tear_down();
}

static void a_late_backup_follows_the_state_of_its_node(void **state)
{
	(void)state;
	set_up();
	apply(GROUP "policy_ms: " AT_START " backup { due_ms: " AT_START
		    " error: \"its node, n1, is down\" };" DOWN("n1"));
	w->now_ms = LATER_MS;
	expect_listed("backup-late", "Its node, n1, is down.", "swarmctl explain n1");
	apply("NODE n1 state: NODE_READY");
	expect_listed("backup-late", "Its node was not available at the last attempt.",
		      "swarmctl volume backup shop_a");
	apply(GROUP "primary_id: 77"); /* a node that has been removed */
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);

	for (size_t i = 0; i < reply->n_problems; i++)
		assert_string_not_equal(reply->problems[i]->code, "backup-late");
	tear_down();
}

static void an_update_that_has_lost_its_old_task_is_an_outage_within_seconds(void **state)
{
	(void)state;
	set_up();
	apply("SERVICE shop prev_spec { } update { state: UPDATE_RUNNING is_of_stack: true };"
	      "TASK shop state: TASK_PREPARING message: \"waiting to pull db\"");
	w->now_ms += 19000;
	sw_automsg Pb__OverviewReply *early = status(/* as_leader */ false);

	assert_int_equal(early->total_problems, 0);
	w->now_ms += 2000;
	expect_listed("slow-start",
		      "Waiting to pull db. To run the earlier version again, use "
		      "\"swarmctl stack rollback shop\".",
		      "swarmctl explain shop_db");
	tear_down();
}

static void a_rollback_that_would_hide_data_is_no_next_step(void **state)
{
	(void)state;
	set_up();
	apply("SERVICE shop prev_spec { task { container { mounts { type: MOUNT_VOLUME source: "
	      "shop_old target: \"/old\" } } } } update { state: UPDATE_PAUSED is_of_stack: true "
	      "}");
	expect_listed("update-paused", "", "swarmctl stack data shop");
	tear_down();
}

static void a_resumed_update_still_belongs_to_its_deploy(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 2; STACK_GENERATION f stack_id: shop generation: 1 spec { };"
	      "STACK_GENERATION g stack_id: shop generation: 2 spec { }");
	apply_owned(sw_asprintf("SERVICE other stack_id: shop prev_spec { task { container { } } } "
				"spec { name: shop_other task { container { mounts { type: "
				"MOUNT_VOLUME source: shop_new target: \"/new\" } } } } "
				"update { state: UPDATE_COMPLETED started_ms: %lld };"
				"SERVICE shop prev_spec { } update { state: UPDATE_PAUSED "
				"is_of_stack: true started_ms: %lld }",
				(long long)w->now_ms, (long long)w->now_ms + 1000));
	expect_listed("update-paused", "", "swarmctl stack data shop");
	tear_down();
}

#define TWO_GENERATIONS(first_task)                                                           \
	"STACK shop generation: 3; STACK_GENERATION g stack_id: shop generation: 3 spec { };" \
	"STACK_GENERATION f stack_id: shop generation: 1 spec { services { " first_task " } };"

static void a_rollback_still_hides_data_after_a_restart(void **state)
{
	(void)state;
	set_up();
	apply(TWO_GENERATIONS(
		"name: shop_other task { container { mounts { type: MOUNT_VOLUME "
		"source: shop_old target: \"/db\" } } }") "SERVICE other stack_id: shop spec { "
							  "name: shop_other task { container { "
							  "mounts { "
							  "type: MOUNT_VOLUME source: shop_new "
							  "target: \"/db\" } } } };"
							  "SERVICE shop prev_spec { } update { "
							  "state: UPDATE_PAUSED is_of_stack: true "
							  "}");
	expect_listed("update-paused", "", "swarmctl stack data shop");
	tear_down();
}

static void a_service_that_an_undo_has_broken_goes_back_alone(void **state)
{
	(void)state;
	set_up();
	apply(TWO_GENERATIONS(
		"name: shop_app task { container { image: old } }") "SERVICE app stack_id: shop "
								    "spec { name: shop_app task { "
								    "container { image: old } } } "
								    "prev_spec { task { container "
								    "{ image: new } } } "
								    "update { state: UPDATE_PAUSED "
								    "is_of_stack: true }");
	expect_listed("update-paused", "", "swarmctl service rollback shop_app");
	tear_down();
}

#define RUNS(image, volume)                                                               \
	"task { container { image: " image " mounts { type: MOUNT_VOLUME source: " volume \
	" target: \"/d\" } } } "
#define UPDATED(state) "update { state: " state " is_of_stack: true started_ms: 2000000000 }"

static void a_failed_carry_spares_a_service_that_works_on_its_data(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 2; STACK_GENERATION f stack_id: shop generation: 1 spec { };"
	      "STACK_GENERATION g stack_id: shop generation: 2 spec { }");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__DataChange *e = undo_log_need_entry(
		tx, &(struct undo_log_change){"shop", PB__DATA_CHANGE_KIND__CHANGE_CARRY, 0, "ci"});

	e->new_generation_id = e->generation_id;
	msg_add(&e->pieces, &e->n_pieces,
		msg_text_read(&pb__replaced_data__descriptor, "name: shop_new node_id: n1"));
	commit(w, tx);
	store_tx_free(tx);
	apply("SERVICE pg stack_id: shop spec { name: shop_pg labels { key: "
	      "\"com.docker.stack.namespace\" value: shop } " RUNS(
		      "pg", "shop_new") "} "
					"prev_spec { " RUNS("pg", "shop_old") "} " UPDATED(
						"UPDATE_PAUSED"));
	sw_automsg Pb__OverviewReply *alone = status(/* as_leader */ false);

	assert_int_equal(alone->problems[0]->n_choices, 2);
	assert_string_equal(alone->problems[0]->choices[1]->command, "swarmctl stack undo shop d1");
	apply("SERVICE app stack_id: shop spec { name: shop_app " RUNS(
		"new", "shop_thumbs") "} "
				      "prev_spec { " RUNS("old", "shop_thumbs") "} " UPDATED(
					      "UPDATE_COMPLETED"));
	sw_automsg Pb__OverviewReply *beside = status(/* as_leader */ false);
	const Pb__Problem *p = beside->problems[0];

	assert_string_equal(p->command, "swarmctl stack data shop");
	assert_string_equal(p->choices[0]->command, "swarmctl service rollback shop_pg");
	assert_int_equal(p->n_choices, 1);
	tear_down();
}

static void a_restore_is_the_next_step_only_while_no_copy_can_be_reached(void **state)
{
	(void)state;
	set_up();
	apply("BACKUP_TARGET v survey { read_ms: 1 unseen { member: shop_gone project: shop "
	      "time_ms: 5 snapshot: abcdef0123 } }");
	expect_listed("newer-backup", "", "swarmctl stack restore shop");
	apply("BACKUP_TARGET v survey { restored_ms: 1 }; VOLUME_COPY gone name: shop_gone "
	      "node_id: n1");
	expect_listed("newer-backup", "",
		      "swarmctl stack restore shop --snapshot abcdef01 --dry-run");
	tear_down();
}

/* Returns the command of the first choice in the status, or "". The caller frees it. */
static char *first_choice(void)
{
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);

	for (size_t i = 0; i < reply->n_problems; i++)
		if (reply->problems[i]->n_choices > 0)
			return sw_strdup(reply->problems[i]->choices[0]->command);
	return sw_strdup("");
}

static void a_service_that_fails_after_a_restore_is_offered_its_earlier_files(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 1; STACK_GENERATION g stack_id: shop generation: 1 spec { };"
	      "VOLUME_COPY kept name: \"shop_a.kept-2\" node_id: n1");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	sw_automsg Pb__ReplacedData *piece = msg_text_read(
		&pb__replaced_data__descriptor, "name: shop_a node_id: n1 kept: \"shop_a.kept-2\"");

	undo_log_add(
		tx,
		&(struct undo_log_change){"shop", PB__DATA_CHANGE_KIND__CHANGE_RESTORE, 1, "ann"},
		piece);
	commit(w, tx);
	store_tx_free(tx);
	apply("TASK shop restarting: true restarts: 7");
	sw_autofree char *offer = first_choice();

	assert_string_equal(offer, "swarmctl stack undo shop d1");
	w->now_ms += 1000;
	apply("STACK shop generation: 2; STACK_GENERATION h stack_id: shop generation: 2");
	sw_autofree char *after_deploy = first_choice();

	assert_string_equal(after_deploy, "");
	tear_down();
}

static void a_deploy_with_a_backup_is_offered_its_undo_only_while_that_can_work(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 2; STACK_GENERATION f stack_id: shop generation: 1 spec { };"
	      "STACK_GENERATION g stack_id: shop generation: 2 spec { }");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__DataChange *e = undo_log_need_entry(
		tx,
		&(struct undo_log_change){"shop", PB__DATA_CHANGE_KIND__CHANGE_DEPLOY, 0, "ci"});

	msg_add(&e->backups, &e->n_backups,
		msg_text_read(&pb__saved_point__descriptor, "target: far_away"));
	commit(w, tx);
	store_tx_free(tx);
	apply("TASK shop restarting: true restarts: 7");
	sw_autofree char *without_target = first_choice();

	assert_string_equal(without_target, "");
	apply("BACKUP_TARGET far spec { name: far_away }");
	sw_autofree char *offer = first_choice();

	assert_string_equal(offer, "swarmctl stack undo shop d1");
	apply("SERVICE shop prev_spec { } update { state: UPDATE_PAUSED is_of_stack: true }");
	sw_automsg Pb__OverviewReply *paused = status(/* as_leader */ false);

	assert_string_equal(paused->problems[0]->command, "swarmctl service logs shop_db");
	assert_int_equal(paused->problems[0]->n_choices, 2);
	assert_string_equal(paused->problems[0]->choices[0]->command,
			    "swarmctl stack rollback shop");
	tear_down();
}

static void a_release_that_crashes_later_is_offered_its_rollback_first(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 2; STACK_GENERATION f stack_id: shop generation: 1 spec { };"
	      "STACK_GENERATION g stack_id: shop generation: 2 spec { }; BACKUP_TARGET far spec { "
	      "name: far_away }");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__DataChange *e = undo_log_need_entry(
		tx,
		&(struct undo_log_change){"shop", PB__DATA_CHANGE_KIND__CHANGE_DEPLOY, 0, "ci"});

	msg_add(&e->backups, &e->n_backups,
		msg_text_read(&pb__saved_point__descriptor, "target: far_away"));
	commit(w, tx);
	store_tx_free(tx);
	apply("TASK shop restarting: true restarts: 7;"
	      "SERVICE shop update { state: UPDATE_COMPLETED is_of_stack: true started_ms: "
	      "1000000500 }");
	sw_automsg Pb__OverviewReply *reply = status(/* as_leader */ false);

	assert_int_equal(reply->problems[0]->n_choices, 2);
	assert_string_equal(reply->problems[0]->choices[0]->command,
			    "swarmctl stack rollback shop");
	assert_string_equal(reply->problems[0]->choices[1]->command, "swarmctl stack undo shop d1");
	tear_down();
}

static void a_failed_restore_is_an_alert_until_the_next_change(void **state)
{
	(void)state;
	set_up();
	apply(GROUP FAILED_RESTORE "; " GROUP "operation { error: \"it was canceled\" }");
	store_alerts();
	assert_int_equal(store_count(w->store, PB__KIND__KIND_ALERT), 0);
	apply(GROUP "operation { error: \"the disk is full\" }");
	store_alerts();
	const Pb__Alert *alert =
		(const Pb__Alert *)store_next_after(w->store, PB__KIND__KIND_ALERT, 0);

	assert_non_null(alert);
	assert_non_null(strstr(alert->problem->details[0], "This was a restore"));
	assert_string_equal(alert->problem->details[1], "The disk is full.");
	apply("STACK blog generation: 2");
	store_alerts();
	assert_int_equal(store_count(w->store, PB__KIND__KIND_ALERT), 1);
	apply("STACK shop generation: 2");
	store_alerts();
	assert_int_equal(store_count(w->store, PB__KIND__KIND_ALERT), 0);
	tear_down();
}

static void a_rollback_is_advised_only_if_it_has_a_target(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 2; STACK_GENERATION g stack_id: shop generation: 1 spec { };"
	      "STACK_GENERATION h stack_id: shop generation: 2 failed: true spec { };"
	      "SERVICE shop prev_spec { } update { state: UPDATE_PAUSED is_of_stack: true }");
	sw_automsg Pb__OverviewReply *with = status(/* as_leader */ false);

	assert_string_equal(with->problems[0]->command, "swarmctl stack rollback shop");
	apply("STACK_GENERATION g failed: true");
	sw_automsg Pb__OverviewReply *without = status(/* as_leader */ false);

	assert_string_equal(without->problems[0]->command, "swarmctl explain shop_db");
	assert_false(without->problems[0]->can_roll_back);
	tear_down();
}

/* The cluster has been lost, so the restore itself can't be undone. */
static void the_backup_from_before_a_deploy_is_offered_its_own_release(void **state)
{
	(void)state;
	set_up();
	apply("STACK shop generation: 1; STACK_GENERATION g stack_id: shop generation: 1 spec { };"
	      "BACKUP_TARGET far spec { name: far_away }");
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__DataChange *e = undo_log_need_entry(
		tx,
		&(struct undo_log_change){"shop", PB__DATA_CHANGE_KIND__CHANGE_DEPLOY, 0, "ci"});
	sw_automsg Pb__ReplacedData *piece =
		msg_text_read(&pb__replaced_data__descriptor, "name: shop_a node_id: 77");

	e->new_generation_id = 5;
	msg_add(&e->backups, &e->n_backups,
		msg_text_read(&pb__saved_point__descriptor, "target: far_away snapshot: \"cd29\""));
	undo_log_add(
		tx,
		&(struct undo_log_change){"shop", PB__DATA_CHANGE_KIND__CHANGE_RESTORE, 1, "ann"},
		piece);
	commit(w, tx);
	store_tx_free(tx);
	apply("TASK shop restarting: true restarts: 7");
	sw_autofree char *of_other_backup = first_choice();

	assert_string_equal(of_other_backup, "");
	apply(GROUP "operation { snapshot: \"cd29f049\" }");
	sw_autofree char *offer = first_choice();

	assert_string_equal(offer, "swarmctl stack undo shop d1");
	tear_down();
}

static void a_remark_is_listed_last_and_does_not_count(void **state)
{
	(void)state;
	set_up();
	apply("TASK blog stopped: true stopped_by_socket: true");
	w->now_ms = LATER_MS;
	sw_automsg Pb__OverviewReply *alone = status(/* as_leader */ false);

	assert_int_equal(alone->total_problems, 0);
	assert_int_equal(alone->total_remarks, 1);
	assert_string_equal(alone->problems[0]->command, "swarmctl compose -p blog start db");
	apply("TASK shop paused: true");
	sw_automsg Pb__OverviewReply *both = status(/* as_leader */ false);

	assert_int_equal(both->total_problems, 1);
	assert_string_equal(both->problems[1]->code, "stopped-through-socket");
	tear_down();
}

static void a_migrated_alert_gets_its_true_code_with_one_event(void **state)
{
	const uint64_t key = key_as_in_0_4("nodes", "is down");

	(void)state;
	set_up();
	apply(DOWN("n2"));
	store_alerts();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	msg_text_edit(((Pb__Alert *)store_tx_edit(tx, PB__KIND__KIND_ALERT, key))->problem,
		      "-code");
	migrate_objects(&(struct migration){0}, tx, SIZE_MAX);
	commit(w, tx);
	store_tx_free(tx);
	store_alerts();
	assert_string_equal(store_alert(w->store, key)->problem->code, "node-down");
	assert_int_equal(store_count(w->store, PB__KIND__KIND_EVENT), 2);
	const Pb__Event *e = (const Pb__Event *)store_next_after(w->store, PB__KIND__KIND_EVENT, 0);

	assert_string_equal(msg_kv_get(e->attributes, e->n_attributes, "code"), "node-down");
	tear_down();
}

static void an_operator_of_one_project_has_no_other_subject_explained(void **state)
{
	static const char *const hidden[] = {"shop", "shop_a", "vault", "cluster"};
	char *projects[] = {(char *)"blog"};

	(void)state;
	set_up();
	const struct rights rights = {w->store, "ann", .is_scoped = true, .projects = projects,
				      .n_projects = 1};
	sw_automsg Pb__ExplainReply *reply = msg_new(&pb__explain_reply__descriptor);

	for (size_t i = 0; i < SW_COUNT(hidden); i++)
		assert_int_equal(explain_ref(&w->control, &rights, hidden[i], reply, &w->err),
				 SW_ENOTFOUND);
	assert_int_equal(explain_ref(&w->control, &rights, "blog", reply, &w->err), 0);
	tear_down();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_sound_cluster_has_no_problem),
		cmocka_unit_test(each_row_that_the_managers_find_is_listed_and_explained),
		cmocka_unit_test(each_row_that_is_reported_is_listed_and_explained),
		cmocka_unit_test(codes_are_unique_and_rows_complete),
		cmocka_unit_test(diagnoses_are_explained_always_and_listed_with_a_failure),
		cmocka_unit_test(a_late_backup_follows_the_state_of_its_node),
		cmocka_unit_test(an_update_that_has_lost_its_old_task_is_an_outage_within_seconds),
		cmocka_unit_test(a_rollback_that_would_hide_data_is_no_next_step),
		cmocka_unit_test(a_release_that_crashes_later_is_offered_its_rollback_first),
		cmocka_unit_test(a_failed_restore_is_an_alert_until_the_next_change),
		cmocka_unit_test(a_rollback_is_advised_only_if_it_has_a_target),
		cmocka_unit_test(a_resumed_update_still_belongs_to_its_deploy),
		cmocka_unit_test(a_rollback_still_hides_data_after_a_restart),
		cmocka_unit_test(a_service_that_an_undo_has_broken_goes_back_alone),
		cmocka_unit_test(a_failed_carry_spares_a_service_that_works_on_its_data),
		cmocka_unit_test(a_restore_is_the_next_step_only_while_no_copy_can_be_reached),
		cmocka_unit_test(a_service_that_fails_after_a_restore_is_offered_its_earlier_files),
		cmocka_unit_test(
			a_deploy_with_a_backup_is_offered_its_undo_only_while_that_can_work),
		cmocka_unit_test(the_backup_from_before_a_deploy_is_offered_its_own_release),
		cmocka_unit_test(a_key_with_two_addresses_or_its_own_is_not_named),
		cmocka_unit_test(no_firewall_is_blamed_while_a_manager_may_have_lost_power),
		cmocka_unit_test(a_leftover_gets_no_advice_about_its_standby),
		cmocka_unit_test(a_remark_is_listed_last_and_does_not_count),
		cmocka_unit_test(a_migrated_alert_gets_its_true_code_with_one_event),
		cmocka_unit_test(an_operator_of_one_project_has_no_other_subject_explained),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
