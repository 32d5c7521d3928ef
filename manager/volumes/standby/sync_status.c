/* An alert's title is its identity, so the causes and the nodes' names go in its detail. */
#include "manager/volumes/standby/sync_status.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/members.h"
#include "manager/volumes/standby/sync.h"
#include "proto/local_data.h"
#include "proto/node/node_fault.h"
#include "proto/standby/sync_state.h"

#include <sys/param.h>

enum {
	MARGIN_MS = 30 * 1000,
	/* A first copy that is slower than this counts as stuck. */
	FIRST_COPY_MARGIN_MS = 5 * 60 * 1000,
	FIRST_COPY_BYTES_PER_MS = 1000,
	NODES_NAMED_MAX = 3,
	DIFFERENCE_ALERT_MS = 24 * 3600 * 1000,
};

struct survey {
	const struct store *store;
	const struct sched *sched;
	struct store_tx *tx;
	const Pb__VolumeGroup *g;
	const Pb__Node *primary, *standby; /* may be NULL */
	const char *primary_name, *standby_name;
	struct gathering gathering;
	volume_alert_fn *fn;
	void *arg;
};

size_t sync_count_managers(const struct store *s)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		n += ((const Pb__Node *)o)->raft_id != 0;
	return n;
}

char *sync_describe(const struct store *s, const Pb__VolumeGroup *g)
{
	return group_describe_disks(g, store_node(s, g->primary_id),
				    store_node(s, group_sync(g)->standby_id));
}

/* ---- for how long ---- */

static int64_t one_disk_since_ms(const struct store *s, const Pb__VolumeGroup *g)
{
	const uint64_t ids[] = {g->primary_id, group_sync(g)->standby_id};

	if (g->sync == NULL)
		return g->policy_ms;
	if (g->sync->state != PB__SYNC_STATE__SYNC_BOTH)
		return g->sync->state_ms;
	if (g->sync->apart_ms != 0)
		return g->sync->apart_ms;
	for (size_t i = 0; i < SW_COUNT(ids); i++)
		if (store_node(s, ids[i]) != NULL && !row_node_is_ready(s, ids[i]))
			return store_node(s, ids[i])->state_ms;
	return MAX(g->sync->state_ms, g->state_ms);
}

/* A later standby does not count: the alert about its predecessor must last until it is complete. */
static bool is_making_first_copy(const struct store *s, const Pb__VolumeGroup *g)
{
	const Pb__SyncReport *own = group_primary_report(g), *peer = group_standby_report(g);

	if (g->sync == NULL || g->sync->state != PB__SYNC_STATE__SYNC_ALONE ||
	    g->sync->generation > 1 || g->sync->both_until_ms != 0 || own->is_broken ||
	    *own->error != 0 || *peer->error != 0 || !row_node_is_ready(s, g->primary_id))
		return false;
	return !own->holds_members ||
	       (peer->is_connected && row_node_is_ready(s, g->sync->standby_id));
}

int64_t sync_due_ms(const struct store *s, const Pb__VolumeGroup *g)
{
	const Pb__SyncDisk *d = group_sync(g);
	uint64_t next_percent = MIN(group_standby_report(g)->percent, 90) + 10;
	int64_t from_ms = one_disk_since_ms(s, g);

	if (group_is_on_two_disks(g, store_node(s, g->primary_id), store_node(s, d->standby_id)))
		return 0;
	if (d->generation == 1)
		from_ms = MAX(from_ms, d->paired_ms);
	if (!is_making_first_copy(s, g))
		return from_ms + MARGIN_MS;
	return from_ms + FIRST_COPY_MARGIN_MS +
	       (int64_t)(d->size / 100 * next_percent / FIRST_COPY_BYTES_PER_MS);
}

/* ---- alerts ---- */

/* `subcommand` follows "swarmctl volume". If it is NULL, the nodes are what to look at. */
static void alert(const struct survey *v, enum problem_id id, char *owned_detail,
		  const char *subcommand, int64_t since_ms)
{
	const char *member = v->g->members[0]->name;
	sw_autofree char *name = member_display_name(member), *detail = owned_detail;
	sw_autofree char *command = subcommand != NULL ? tie_command(subcommand, member)
						       : sw_strdup("swarmctl node ls");

	v->fn(v->arg, &(struct volume_alert){id, {.volume = name}, detail, command, since_ms});
}

static void add_errors(const struct survey *v, struct sw_buf *b)
{
	const char *own = group_primary_report(v->g)->error,
		   *peer = group_standby_report(v->g)->error;

	if (*own != 0)
		sw_buf_addf(b, "%son %s: %s", b->len > 0 ? "; " : "", v->primary_name, own);
	if (*peer != 0)
		sw_buf_addf(b, "%son %s: %s", b->len > 0 ? "; " : "", v->standby_name, peer);
}

/* Adds nothing if some node could be the standby. */
static void add_refusals(const struct survey *v, struct sw_buf *b)
{
	struct store_iter it = {0};
	struct sw_error err;
	size_t n = 0;

	if (members_choose_node(v->tx, v->sched, v->g, &v->gathering) != 0)
		return;
	sw_buf_add_str(b, "; no other node can be the standby");
	for (const struct store_object *o;
	     n < NODES_NAMED_MAX && (o = store_next(v->store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (o->id != v->g->primary_id && o->id != v->g->sync->standby_id &&
		    members_check_node(v->tx, v->sched, v->g, &v->gathering, (const Pb__Node *)o,
				       &err) == SW_EPRECOND)
			sw_buf_addf(b, "%s%s", n++ > 0 ? "; " : ": ", err.msg);
}

static void add_why_no_disk(const struct survey *v, struct sw_buf *b)
{
	struct sw_error err;

	if (sync_check_node(v->g, v->primary, &err) != 0)
		sw_buf_addf(b, "; %s", err.msg);
	else if (!row_primary_can_serve(v->store, v->g))
		sw_buf_addf(b, "; %s does not have the data", v->primary_name);
	else if (v->g->state != PB__GROUP_STATE__GROUP_STEADY)
		sw_buf_add_str(b, "; a move or a restore must end first");
	else
		sw_buf_addf(b, "; a cluster can have at most %d synchronous standbys",
			    SYNC_DISKS_MAX);
}

static void add_why_no_takeover(const struct survey *v, struct sw_buf *b)
{
	struct sw_error err;

	if (failover_check_takeover(v->tx, v->g, &err) != 0)
		sw_buf_addf(b, "; %s", err.msg);
	else if (v->g->state == PB__GROUP_STATE__GROUP_PROMOTING)
		sw_buf_addf(b, "; %s has yet to confirm that it has disconnected", v->standby_name);
	else if (sync_standby_has_everything(v->g))
		sw_buf_addf(b, "; %s waits for up to a minute while %s still replicates",
			    v->standby_name, v->primary_name);
	else if (group_has_complete_half(v->g))
		sw_buf_addf(b, "; %s may lack the latest writes, which a promotion would give up",
			    v->standby_name);
	else
		sw_buf_addf(b, "; %s has no complete copy: bring %s back, or restore a backup",
			    v->standby_name, v->primary_name);
}

static void alert_about_one_disk(const struct survey *v)
{
	const Pb__VolumeGroup *g = v->g;
	bool is_lost = !node_can_store(v->primary) || group_primary_report(g)->is_broken;
	sw_autofree char *reason = group_explain_one_disk(g, v->primary, v->standby);
	struct sw_buf b = SW_BUF_INIT(8192);
	const char *subcommand = "inspect";

	sw_buf_add_str(&b, reason);
	add_errors(v, &b);
	if (group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT &&
	    (group_primary_report(g)->is_stranger || group_standby_report(g)->is_stranger)) {
		sw_buf_add_str(&b,
			       "; the managers have gone back to older state, and any node may "
			       "have the newest data: bring back or remove those that are down");
		subcommand = NULL;
	} else if (g->sync != NULL && !row_node_is_ready(v->store, g->primary_id) &&
		   !row_node_is_ready(v->store, g->sync->standby_id) &&
		   group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT) {
		sw_buf_add_str(&b, "; both of its nodes are down. If neither will return, restore "
				   "a backup");
		subcommand = "backups";
	} else if (group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT) {
		sw_buf_add_str(&b,
			       "; the managers have gone back to older state, and must hear from "
			       "both nodes. A promotion continues without the one that is absent");
		subcommand = "promote";
	} else if (is_lost) {
		add_why_no_takeover(v, &b);
		subcommand = group_has_complete_half(g) ? "promote" : "backups";
	} else if (g->sync == NULL) {
		add_why_no_disk(v, &b);
	} else if (!group_standby_report(g)->is_connected ||
		   !row_node_is_ready(v->store, g->sync->standby_id)) {
		add_refusals(v, &b);
		subcommand = NULL;
	}
	alert(v, is_lost ? PROBLEM_SYNC_NO_TAKEOVER : PROBLEM_SYNC_ONE_DISK, sw_buf_take(&b),
	      subcommand, one_disk_since_ms(v->store, g));
}

static void alert_about_older_primary(const struct survey *v)
{
	sw_autofree char *adopt = tie_command("adopt", v->g->members[0]->name);
	struct sw_buf b = SW_BUF_INIT(8192);
	bool can_promote = group_has_complete_half(v->g);

	sw_buf_addf(&b,
		    "%s has older data than it had before, as after a restore from a server image. "
		    "\"%s %s\" continues with that",
		    v->primary_name, adopt, v->primary_name);
	if (can_promote)
		sw_buf_addf(&b, ", and a promotion with the data on %s. The other copy is kept",
			    v->standby_name);
	alert(v, PROBLEM_SYNC_WENT_BACK, sw_buf_take(&b), can_promote ? "promote" : "backups", 0);
}

/* The standby is soon in sync again, but only a person can tell which copy was right. */
static void alert_about_difference(const struct survey *v, int64_t now_ms)
{
	const Pb__SyncAudit *audit = group_sync(v->g)->audit;

	if (audit == NULL || audit->differed_id == 0 ||
	    (now_ms >= audit->differed_ms + DIFFERENCE_ALERT_MS &&
	     !group_standby_checks(v->g)->differs))
		return;
	alert(v, PROBLEM_SYNC_DIFFERED,
	      sw_asprintf("either may be damaged: check the data. %s keeps its copy as another "
			  "volume (swarmctl volume ls)",
			  row_node_name(v->store, audit->differed_id)),
	      "inspect", audit->differed_ms);
}

static int check_takeover(const struct survey *v, struct sw_error *err)
{
	if (v->sched != NULL && !sched_has_room_for_takeovers(v->sched, v->standby->id))
		return sw_fail(err, SW_EPRECOND,
			       "%s lacks the CPUs or memory for the tasks of all its standbys: "
			       "move other tasks away, or lower the reservations",
			       v->standby_name);
	return failover_check_takeover(v->tx, v->g, err)
		       ?: members_check_node(v->tx, v->sched, v->g, &v->gathering, v->standby, err);
}

static void check_two_disks(const struct survey *v)
{
	sw_auto(sw_buf) struct sw_buf errors = SW_BUF_INIT(8192);
	struct sw_error err;

	/* During a move, the group's own tasks hold ports on the standby's node. */
	if (v->g->state == PB__GROUP_STATE__GROUP_STEADY && check_takeover(v, &err) != 0)
		alert(v, PROBLEM_SYNC_CANNOT_TAKE_OVER, sw_strdup(err.msg), "inspect", 0);
	add_errors(v, &errors);
	if (errors.len > 0)
		alert(v, PROBLEM_SYNC_ERROR, sw_buf_take(&errors), "inspect", 0);
}

void sync_list_alerts(const struct store *s, const struct sched *sched, const Pb__VolumeGroup *g,
		      int64_t now_ms, volume_alert_fn *fn, void *arg)
{
	const char *image_error = group_standby_report(g)->image_error;
	int64_t due_ms = sync_due_ms(s, g);
	struct survey v = {.store = s,
			   .sched = sched,
			   .tx = store_tx_new(s, now_ms),
			   .g = g,
			   .primary = store_node(s, g->primary_id),
			   .standby = store_node(s, group_sync(g)->standby_id),
			   .primary_name = row_node_name(s, g->primary_id),
			   .standby_name = row_node_name(s, group_sync(g)->standby_id),
			   .fn = fn,
			   .arg = arg};

	members_gather_group(v.tx, g, &v.gathering);
	if (due_ms == 0)
		check_two_disks(&v);
	else if (group_primary_checks(g)->went_back && row_node_is_ready(s, g->primary_id))
		alert_about_older_primary(&v);
	else if (now_ms >= due_ms)
		alert_about_one_disk(&v);
	alert_about_difference(&v, now_ms);
	if (*image_error != 0)
		alert(&v, PROBLEM_SYNC_LACKS_IMAGE,
		      sw_asprintf("on %s: %s", v.standby_name, image_error), "inspect", 0);
	if (sync_count_managers(s) < SYNC_MANAGERS_MIN)
		alert(&v, PROBLEM_SYNC_FEW_MANAGERS,
		      sw_strdup("with fewer, the loss of one node can stop its writes, and nothing "
				"fails over: add managers with \"swarmctl node promote\""),
		      NULL, 0);
	gathering_fini(&v.gathering);
	store_tx_free(v.tx);
}
