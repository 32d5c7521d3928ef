/* The entries that undo_sim.c takes back. No fault strikes while they are made. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/undo_log.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/undo_sim.h"

#define SNAPSHOT "0000000000000000000000000000000000000000000000000000000000000000"
#define SOURCES(members) \
	"sources { " members "snapshot { target: \"offsite\" id: \"" SNAPSHOT "\" " members "} }"
#define ALL_BUT_QUEUE "members: \"shop_rows\" members: \"shop_files\" "
#define ALL_MEMBERS   ALL_BUT_QUEUE "members: \"shop_jobs\" "

/* ---- commands ---- */

static void add_service(struct sw_buf *b, int service, const char *name, const char *more,
			unsigned release)
{
	sw_buf_addf(b,
		    "services { name: \"%s\" replicas: 1 %s task { container { image: \"app:%u\" ",
		    name, more, release);
	if (service < N_VOLUMES)
		sw_buf_addf(b, "mounts { type: MOUNT_VOLUME source: \"%s\" target: \"/data\" } ",
			    volume_names[service]);
	sw_buf_add_str(b, "} } } ");
}

static void add_backup(Pb__DataChange *e)
{
	msg_add(&e->backups, &e->n_backups,
		msg_text_read(&pb__saved_point__descriptor,
			      "target: \"offsite\" snapshot: \"" SNAPSHOT "\" instant_ms: 1"));
}

static int note_backup(struct control *c, struct store_tx *tx, const ProtobufCMessage *request,
		       ProtobufCMessage *reply, struct sw_error *err)
{
	const struct undo_log_change change = {"shop", PB__DATA_CHANGE_KIND__CHANGE_DEPLOY,
					       .actor = ""};

	add_backup(undo_log_need_entry(tx, &change));
	return ctl_tx_for_stack_apply(c, tx, request, reply, err);
}

static bool runs_deployed_release(void)
{
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
			if (t->state == PB__TASK_STATE__TASK_RUNNING && t->service != NEIGHBOR &&
			    t->release != deployed_release())
				return false;
	return is_all_well();
}

static void deploy(ctl_build_tx_fn *build, unsigned release)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 16);

	sw_buf_add_str(&text, "spec { name: \"shop\" ");
	add_service(&text, DB, "shop_db", "", release);
	add_service(&text, WEB, "shop_web", "depends_on { service: \"shop_db\" }", release);
	add_service(&text, QUEUE, "shop_queue", "", release);
	add_service(&text, WORKER, "shop_worker", "depends_on { service: \"shop_web\" }", release);
	sw_buf_add_str(&text, "}");
	sw_automsg Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, sw_buf_str(&text));
	sw_automsg Pb__StackApplyReply *reply = msg_new(&pb__stack_apply_reply__descriptor);
	struct sw_error err;

	if (call(build, r, reply, &err) != 0)
		sim_fail(err.msg, __func__);
	tick_until(runs_deployed_release);
	come_to_rest();
}

static void back_up(void)
{
	sw_automsg Pb__StackBackupRequest *r =
		msg_text_read(&pb__stack_backup_request__descriptor, "stack: \"shop\"");
	sw_automsg Pb__StackBackupReply *reply = msg_new(&pb__stack_backup_reply__descriptor);

	REQUIRE(call(ctl_tx_for_stack_backup, r, reply, &(struct sw_error){0}) == 0);
	come_to_rest();
	REQUIRE(w.snapshot.has[DB] && w.snapshot.has[WEB] && w.snapshot.has[QUEUE]);
}

static void begin_restore(void)
{
	const char *text = "stack: \"shop\" " SOURCES(ALL_MEMBERS);
	sw_automsg Pb__StackRestoreRequest *r =
		msg_text_read(&pb__stack_restore_request__descriptor, text);
	sw_automsg Pb__StackRestoreReply *reply = msg_new(&pb__stack_restore_reply__descriptor);
	struct sw_error err;

	expect_switch();
	if (call(ctl_tx_for_stack_restore, r, reply, &err) != 0)
		sim_fail(err.msg, __func__);
}

/* ---- entries ---- */

static void note_snapshot(struct before *b)
{
	b->sources = SOURCES(ALL_MEMBERS);
	for (int v = 0; v < N_VOLUMES; v++)
		b->writes[v] = w.snapshot.data[v].write;
}

static void note_kept_data(struct before *b)
{
	come_to_rest();
	REQUIRE(w.has_switched);
	for (int v = 0; v < N_VOLUMES; v++)
		b->writes[v] = find_kept_write(v);
}

static void migrate(struct before *b)
{
	note_snapshot(b);
	deploy(note_backup, 2);
}

static void run_one_off(struct before *b)
{
	note_snapshot(b);
	deploy(note_backup, 1);
}

static void restore_over_empty_queue(struct before *b)
{
	w.is_silent[QUEUE] = true;
	w.nodes[group_of(QUEUE)->primary_id - 1].shares[QUEUE].data.write = 0;
	come_to_rest();
	begin_restore();
	note_kept_data(b);
	w.is_silent[QUEUE] = false;
}

/* The restore follows an update that has failed on the data, and lets that go on. */
static void restore_and_migrate(struct before *b)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, DB + 1))->update->state =
		PB__UPDATE_STATE__UPDATE_PAUSED;
	REQUIRE(managers_commit(tx) == 0);
	begin_restore();
	note_kept_data(b);
	REQUIRE(!service_update_is_paused(store_service(sim.store, DB + 1)));
	deploy(ctl_tx_for_stack_apply, 2);
}

/* The nodes' model has no carries. So a restore makes the kept data, and its entry gets the backup. */
static void migrate_and_carry(struct before *b)
{
	restore_and_migrate(b);
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	add_backup(store_tx_edit(tx, PB__KIND__KIND_DATA_CHANGE,
				 undo_log_find(sim.store, "shop", 1)->id));
	REQUIRE(managers_commit(tx) == 0);
	b->sources = SOURCES(ALL_BUT_QUEUE);
	b->writes[DB] = w.snapshot.data[DB].write;
	b->writes[WEB] = w.snapshot.data[WEB].write;
}

static bool has_switched(void)
{
	return w.has_switched;
}

/* The lost node keeps its data once it is back, so the undo takes that volume to another node. */
static void restore_without_a_node(struct before *b)
{
	int volume = group_of(DB)->primary_id != MANAGER_ID ? DB : WEB;
	struct node *lost = &w.nodes[group_of(volume)->primary_id - 1];

	REQUIRE(lost->id != MANAGER_ID);
	node_reboot(lost, FOREVER);
	for (int i = 0; i < LONG_TICKS; i++)
		tick();
	begin_restore();
	tick_until(has_switched);
	lost->down_ticks = 0;
	note_kept_data(b);
	REQUIRE(group_of(volume)->primary_id != lost->id);
}

const char *past_make(uint64_t seed, struct before *ret)
{
	static const struct {
		const char *description;
		void (*make)(struct before *b);
	} kinds[] = {
		{"a deploy that replaced data which its backup lacks", migrate_and_carry},
		{"a deploy", migrate},
		{"a one-off command", run_one_off},
		{"a restore over an empty volume", restore_over_empty_queue},
		{"a restore that a deploy has followed", restore_and_migrate},
		{"a restore while a node was down", restore_without_a_node},
	};

	deploy(ctl_tx_for_stack_apply, 1);
	back_up();
	*ret = (struct before){.number = 1, .release = 1};
	kinds[seed % SW_COUNT(kinds)].make(ret);
	come_to_rest();
	REQUIRE(store_count(sim.store, PB__KIND__KIND_DATA_CHANGE) == 1);
	return kinds[seed % SW_COUNT(kinds)].description;
}
