// links: leader dispatch
// with: lib/msg_text.c lib/transcript.c
/*
 * Tests the decisions that the leader makes, and the messages that it sends to agents. The tests
 * are transcripts: text files of commands and their expected output, kept in data/decisions (see
 * lib/transcript.h). Each command is implemented by a do_* function, and is described in the table
 * `commands` near the end of this file. Commands on the same line are separated by "; ".
 *
 * Protobuf fields are written as described in lib/msg_text.h. A transcript gives its objects short
 * IDs, such as "web". The IDs that the leader generates are shown as @1, @2 and so on.
 *
 * A pass is one round of the leader's work, and produces at most one transaction. As in a real
 * manager, a pass runs only when the leader reports that it has work to do. The tests therefore
 * also catch a leader that fails to notice new work.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/zone.h"
#include "manager/alloc/alloc.h"
#include "manager/data/review.h"
#include "manager/dispatch/assigner.h"
#include "manager/leader/leader.h"
#include "manager/sched/sched.h"
#include "manager/store/constraint.h"
#include "manager/store/events.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/lib/assignments.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { START_MS = 100000, MAX_TEXT = 1 << 20, MAX_PASSES = 100, MAX_GENERATED_IDS = 256 };

static struct transcript *current_transcript; /* receives the output of each command */
static struct {
	struct store *store;
	struct leader *leader;
	struct assigner *assigner; /* builds the messages to agents */
	struct sw_rand rand;
	struct sw_zone *zone;
	struct ordered_map silent_nodes;        /* IDs of the nodes that send no heartbeats */
	struct ordered_map nodes_with_messages; /* IDs of the nodes that have messages waiting */
	uint64_t now_ms, generated_ids[MAX_GENERATED_IDS];
	unsigned n_generated_ids, n_tasks_created;
	bool show_events;
} fixture;

/* ---- parsing and printing ---- */

static uint64_t parse_id(char **args)
{
	const char *word = transcript_next_word(args);

	return *word == '@' ? fixture.generated_ids[atoi(word + 1) - 1] : msg_text_parse_id(word);
}

static int parse_enum(const ProtobufCEnumDescriptor *d, const char *prefix, const char *word)
{
	sw_autofree char *name = sw_asprintf("%s%s", prefix, word);
	const ProtobufCEnumValue *e = protobuf_c_enum_descriptor_get_value_by_name(d, name);

	if (e == NULL)
		fail_msg("no such value: %s", name);
	return e->value;
}

static const char *enum_short_name(const ProtobufCEnumDescriptor *d, int value)
{
	return strchr(protobuf_c_enum_descriptor_get_value(d, value)->name, '_') + 1;
}

static Pb__TaskState parse_task_state(const char *word)
{
	return parse_enum(&pb__task_state__descriptor, "TASK_", word);
}

/* Returns N for an ID that is shown as @N. IDs are numbered in order of first appearance. */
static unsigned generated_id_number(uint64_t id)
{
	for (unsigned i = 0; i < fixture.n_generated_ids; i++)
		if (fixture.generated_ids[i] == id)
			return i + 1;
	assert_true(fixture.n_generated_ids < MAX_GENERATED_IDS);
	fixture.generated_ids[fixture.n_generated_ids++] = id;
	return fixture.n_generated_ids;
}

/*
 * Adds `s` to the command's output. IDs are shortened. A number that could be an IPv4 address in
 * 10.0.0.0/8 is printed in hexadecimal.
 */
static void show(const char *s)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT);

	for (size_t word_len; *s != 0; s += word_len) {
		word_len = strspn(s, "0123456789abcdefghijklmnopqrstuvwxyz") ?: 1;
		sw_autofree char *word = sw_strndup(s, word_len);
		uint64_t value;

		if (word_len == SW_ID_LEN && strspn(word, "0") > 4)
			sw_buf_add_str(&b,
				       word + strspn(word, "0") - (msg_text_parse_id(word) == 0));
		else if (sw_id_parse(word, &value))
			sw_buf_addf(&b, "@%u", generated_id_number(value));
		else if (sw_parse_u64(word, UINT32_MAX, &value) && value >> 24 == 10)
			sw_buf_addf(&b, "0x%08x", (unsigned)value);
		else
			sw_buf_add_str(&b, word);
	}
	transcript_add_result(current_transcript, "", sw_buf_str(&b));
}

/* ---- the store ---- */

static struct store_tx *begin_tx(void)
{
	return store_tx_new(fixture.store, (int64_t)fixture.now_ms);
}

static void commit(struct store_tx *owned_tx)
{
	sw_autofree uint8_t *p = NULL;
	size_t n = store_tx_pack(owned_tx, &p);

	assert_int_equal(
		store_apply(fixture.store, store_applied_index(fixture.store) + 1, p, n, NULL), 0);
	store_tx_free(owned_tx);
}

static void *edit_or_create(struct store_tx *tx, Pb__Kind kind, uint64_t id)
{
	struct store_object *object;

	if (store_tx_get(tx, kind, id) != NULL)
		return store_tx_edit(tx, kind, id);
	object = msg_new(store_kinds[kind].descriptor);
	object->id = id;
	return store_tx_create(tx, kind, object);
}

static struct store *copy_store_to(struct store *target)
{
	static uint8_t data[MAX_TEXT];
	struct store_snapshot *snapshot = store_snapshot_begin(fixture.store);
	size_t data_len = 0, n_read;

	while ((n_read = store_snapshot_read(snapshot, data + data_len, sizeof data - data_len)) >
	       0)
		data_len += n_read;
	store_snapshot_end(snapshot);
	assert_int_equal(store_restore(target, data, data_len, NULL), 0);
	return target;
}

/* Returns a copy of the object without its ID, version and timestamps. The caller frees it. */
static void *clone_without_metadata(const struct store_object *object)
{
	struct store_object *copy = msg_clone(&object->base);

	msg_text_edit(copy, "-id -version -created_ms -updated_ms");
	if (object->base.descriptor == &pb__task__descriptor)
		msg_text_edit(copy, "-state_ms");
	return copy;
}

static void format_change(Pb__Kind kind, const struct store_object *old,
			  const struct store_object *updated, struct sw_buf *out)
{
	sw_automsg ProtobufCMessage *before = old != NULL ? clone_without_metadata(old)
							  : msg_new(updated->base.descriptor),
				    *after = clone_without_metadata(updated);
	const Pb__Task *t = kind == PB__KIND__KIND_TASK ? (const Pb__Task *)updated : NULL;

	if (msg_equal(before, after))
		return;
	sw_buf_addf(out, "%c %s", old != NULL ? '~' : '+',
		    enum_short_name(&pb__kind__descriptor, kind));
	if (kind != PB__KIND__KIND_EVENT)
		sw_buf_addf(out, " %s", sw_id_format(updated->id).text);
	if (t != NULL && (old == NULL || ((const Pb__Task *)old)->state != t->state))
		assert_int_equal(t->state_ms, fixture.now_ms);
	if (t != NULL && old == NULL) {
		sw_buf_addf(out, " %s %u %s %s/%s", sw_id_format(t->revision_id).text, t->slot,
			    sw_id_format(t->node_id).text,
			    enum_short_name(&pb__task_state__descriptor, t->state),
			    enum_short_name(&pb__task_state__descriptor, t->desired));
		msg_text_edit(after, "-service_id -revision_id -slot -node_id -state -desired");
	}
	msg_text_append_diff(before, after, out);
	sw_buf_add_char(out, '\n');
}

static void show_changes(struct store *owned_before, bool with_time)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT);
	sw_autofree char *time_label = sw_asprintf("at %llu:", (unsigned long long)fixture.now_ms);

	for (int kind = 1; kind < STORE_KIND_COUNT; kind++) {
		const struct store_object *object;

		if (kind == PB__KIND__KIND_EVENT && !fixture.show_events)
			continue;
		for (struct store_iter it = {0};
		     (object = store_next(owned_before, kind, &it)) != NULL;)
			if (store_get(fixture.store, kind, object->id) == NULL)
				sw_buf_addf(&b, "- %s %s\n",
					    enum_short_name(&pb__kind__descriptor, kind),
					    sw_id_format(object->id).text);
		for (struct store_iter it = {0};
		     (object = store_next(fixture.store, kind, &it)) != NULL;)
			format_change(kind, store_get(owned_before, kind, object->id), object, &b);
	}
	if (b.len > 0 && with_time)
		show(time_label);
	show(sw_buf_str(&b));
	store_free(owned_before);
}

/* Commits a change made by an operator. Shows the resulting events if show_events is set. */
static void commit_operator_change(struct store_tx *owned_tx)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT);
	const struct store_object *object;
	uint64_t id;

	if (fixture.show_events) {
		events_record_changes(owned_tx, &fixture.rand);
		events_set_actor(owned_tx, "ann");
	}
	for (struct store_iter it = {0};
	     store_tx_next_changed_object(owned_tx, PB__KIND__KIND_EVENT, &it, &id, &object);)
		format_change(PB__KIND__KIND_EVENT, NULL, object, &b);
	show(sw_buf_str(&b));
	commit(owned_tx);
}

static void do_put(char *args)
{
	Pb__Kind kind = parse_enum(&pb__kind__descriptor, "KIND_", transcript_next_word(&args));
	struct store_tx *tx = begin_tx();
	void *object = edit_or_create(tx, kind, parse_id(&args));

	msg_text_edit(object, args);
	commit_operator_change(tx);
}

static void do_remove(char *args)
{
	Pb__Kind kind = parse_enum(&pb__kind__descriptor, "KIND_", transcript_next_word(&args));
	struct store_tx *tx = begin_tx();

	while (*args != 0)
		store_tx_remove(tx, kind, parse_id(&args));
	commit_operator_change(tx);
}

static void write_service(char *args, bool is_update)
{
	const char *name = transcript_next_word(&args);
	struct store_tx *tx = begin_tx();
	Pb__Service *s = edit_or_create(tx, PB__KIND__KIND_SERVICE, msg_text_parse_id(name));

	if (s->spec == NULL) {
		msg_text_edit(s, "spec { replicas: 1 task { container { } } }");
		msg_set_str(&s->spec->name, name);
		/* Append the digit 1 to the base-36 ID, so that "web" gets the revision "web1". */
		s->revision_id = s->id * 36 + 1;
	} else if (is_update) {
		msg_text_edit(s, "-prev_spec -update update { state: UPDATE_RUNNING }");
		s->update->started_ms = (int64_t)fixture.now_ms;
		s->prev_spec = msg_clone(&s->spec->base);
		s->prev_revision_id = s->revision_id++;
	}
	msg_text_edit(s->spec, args);
	if (store_revision(fixture.store, s->revision_id) == NULL) {
		Pb__Revision *r = edit_or_create(tx, PB__KIND__KIND_REVISION, s->revision_id);

		r->service_id = s->id;
		r->task = msg_clone(&s->spec->task->base);
		for (size_t i = 0; i < s->spec->n_ports; i++)
			msg_add(&r->ports, &r->n_ports, msg_clone(&s->spec->ports[i]->base));
	}
	commit_operator_change(tx);
}

static void do_put_service(char *args)
{
	write_service(args, /* is_update */ false);
}

static void do_update_service(char *args)
{
	write_service(args, /* is_update */ true);
}

/* Creates a task. Tasks get the creation times 1, 2, 3 and so on, which lie far in the past. */
static void do_create_task(char *args)
{
	struct store_tx *tx = begin_tx();
	Pb__Task *t = edit_or_create(tx, PB__KIND__KIND_TASK, parse_id(&args));
	char *states;

	t->revision_id = parse_id(&args);
	t->service_id = t->revision_id / 36; /* the revision ID without its last base-36 digit */
	t->slot = (uint32_t)atoi(transcript_next_word(&args));
	t->node_id = parse_id(&args);
	states = transcript_next_word(&args);
	t->state = parse_task_state(*states != 0 ? strsep(&states, "/") : "RUNNING");
	t->desired = parse_task_state(sw_is_empty(states) ? "RUNNING" : states);
	t->created_ms = t->state_ms = ++fixture.n_tasks_created;
	t->reachable = t->state == PB__TASK_STATE__TASK_RUNNING;
	t->running_ms = t->reachable ? t->created_ms : 0;
	msg_text_edit(t, args);
	commit(tx);
}

/* ---- the leader ---- */

/* Records a heartbeat from each node that is not silent, then runs the leader until it is idle. */
static void run_until_idle(void)
{
	const struct store_object *node;

	for (struct store_iter it = {0};
	     (node = store_next(fixture.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (!ordered_map_has(&fixture.silent_nodes, ordered_map_id_key(node->id)))
			leader_record_heartbeat(fixture.leader, node->id, fixture.now_ms);
	for (int i = 0; leader_has_work(fixture.leader) ||
			leader_ms_until_next_pass(fixture.leader, (int64_t)fixture.now_ms,
						  fixture.now_ms) == 0;
	     i++) {
		struct store_tx *tx = leader_compute_pass(fixture.leader, (int64_t)fixture.now_ms,
							  fixture.now_ms);

		assert_null(leader_last_rule_violation(fixture.leader));
		if (tx != NULL) {
			commit(tx);
			leader_finish_pass(fixture.leader, 0);
		}
		if (i == MAX_PASSES) {
			show("the leader never becomes idle");
			return;
		}
	}
}

static void do_run(char *args)
{
	const uint64_t start_ms = fixture.now_ms, end_ms = start_ms + strtoull(args, NULL, 10);
	struct store *before = copy_store_to(store_new());

	for (;;) {
		uint64_t wait_ms;

		run_until_idle();
		if (store_applied_index(before) != store_applied_index(fixture.store)) {
			show_changes(before, fixture.now_ms != start_ms);
			before = copy_store_to(store_new());
		}
		if (fixture.now_ms == end_ms)
			break;
		wait_ms = leader_ms_until_next_pass(fixture.leader, (int64_t)fixture.now_ms,
						    fixture.now_ms);
		fixture.now_ms = wait_ms > 0 && wait_ms < end_ms - fixture.now_ms
					 ? fixture.now_ms + wait_ms
					 : end_ms;
	}
	store_free(before);
}

static void do_settle(char *args)
{
	(void)args;
	run_until_idle();
}

static void do_elect(char *args)
{
	leader_end_term(fixture.leader);
	fixture.now_ms += strtoull(args, NULL, 10);
	leader_begin_term(fixture.leader, fixture.now_ms);
	if (*args != 0)
		leader_allow_time_to_reconnect(fixture.leader);
}

static void do_restore(char *args)
{
	(void)args;
	copy_store_to(fixture.store);
}

/*
 * Runs until nothing is left to do. Each pass is tried three times. The first attempt is refused.
 * The second is lost when the leader changes. The third is committed, but the leader is deposed
 * before it learns of the commit.
 */
static void do_run_interrupted(char *args)
{
	struct store *before = copy_store_to(store_new());
	struct store_tx *tx;

	for (int i = 0; (tx = leader_compute_pass(fixture.leader, (int64_t)fixture.now_ms,
						  fixture.now_ms)) != NULL;
	     i++) {
		assert_true(i < MAX_PASSES);
		if (i % 3 == 0)
			leader_finish_pass(fixture.leader, SW_ECONFLICT);
		else
			leader_end_term(fixture.leader);
		if (i % 3 == 2)
			commit(tx);
		else
			store_tx_free(tx);
		if (i % 3 != 0)
			do_elect(args);
	}
	assert_null(leader_last_rule_violation(fixture.leader));
	show_changes(before, /* with_time */ false);
}

static void do_show_moves(char *args)
{
	uint64_t ids[16];
	size_t n = leader_plan_moves(fixture.leader, store_service(fixture.store, parse_id(&args)),
				     (int64_t)fixture.now_ms, ids, SW_COUNT(ids));

	for (size_t i = 0; i < n; i++)
		show(sw_id_format(ids[i]).text);
}

static void do_enable_events(char *args)
{
	(void)args;
	fixture.show_events = true;
}

/*
 * Refuses six transactions as too large. Each refusal makes the leader lower its size limit, until
 * it writes only one object per pass.
 */
static void do_limit_pass_size(char *args)
{
	(void)args;
	for (int i = 0; i < 6; i++) {
		store_tx_free(leader_compute_pass(fixture.leader, (int64_t)fixture.now_ms,
						  fixture.now_ms));
		leader_finish_pass(fixture.leader, SW_ETOOBIG);
		assert_null(leader_compute_pass(fixture.leader, (int64_t)fixture.now_ms,
						fixture.now_ms));
		fixture.now_ms += leader_ms_until_next_pass(fixture.leader, (int64_t)fixture.now_ms,
							    fixture.now_ms);
	}
	fixture.now_ms = START_MS + 10000; /* a fixed time, because the backoff is random */
}

static void do_pass(char *args)
{
	struct store *before = copy_store_to(store_new());

	(void)args;
	commit(leader_compute_pass(fixture.leader, (int64_t)fixture.now_ms, fixture.now_ms));
	leader_finish_pass(fixture.leader, 0);
	show_changes(before, /* with_time */ false);
}

/* The only time zone is "East", which is an hour ahead of UTC. */
static const struct sw_zone *find_time_zone(void *arg, const char *name)
{
	/* A zone file (TZif) has two data blocks. Here both are the same, with one UTC offset. */
	static const uint8_t block[51] = {
		'T', 'Z', 'i', 'f', '2', [39] = 1, [43] = 1, [46] = 3600 >> 8, 3600 & 255};
	sw_auto(sw_buf) struct sw_buf file = SW_BUF_INIT(MAX_TEXT);
	struct sw_zone **zone = arg;

	sw_buf_add(&file, block, sizeof block);
	sw_buf_add(&file, block, sizeof block);
	sw_buf_add_str(&file, "\nCET-1\n");
	if (*zone == NULL)
		assert_int_equal(sw_zone_parse(file.data, file.len, zone, NULL), 0);
	return sw_streq(name, "East") ? *zone : NULL;
}

/* ---- queries ---- */

static void show_and_free(char *owned_text)
{
	show(owned_text);
	free(owned_text);
}

static void do_count(char *args)
{
	show_and_free(
		sw_asprintf("%zu", store_count(fixture.store,
					       parse_enum(&pb__kind__descriptor, "KIND_", args))));
}

static void do_find(char *args)
{
	Pb__Kind kind = parse_enum(&pb__kind__descriptor, "KIND_", transcript_next_word(&args));
	const struct store_object *object;
	struct sw_error err;

	show(store_find_by_id_or_name(fixture.store, kind, args, &object, &err) == 0
		     ? sw_id_format(object->id).text
		     : err.msg);
}

static void show_node_verdict(void *arg, const struct sched_node_result *result)
{
	(void)arg;
	show_and_free(sw_asprintf("%s: %s [%s]", sw_id_format(result->node->id).text,
				  result->reason, result->detail));
	if (result->requested != NULL)
		show_and_free(sw_asprintf("  fit %.2f",
					  sched_fit_score(result->requested, result->free_nano_cpus,
							  result->free_memory)));
}

static void do_explain(char *args)
{
	const Pb__Task *t = store_task(fixture.store, parse_id(&args));

	show(sched_reason_name(sched_wait_reason(t)));
	sched_explain(leader_get_scheduler(fixture.leader), t, show_node_verdict, NULL);
}

static void do_match(char *args)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT);
	const struct store_object *node;
	struct constraint c = {0};

	if (constraint_parse(args, &c, NULL) != 0) {
		show("malformed");
		return;
	}
	sw_buf_add_str(&b, constraint_check_key(&c, NULL) == 0 ? "nodes:" : "unknown key");
	for (struct store_iter it = {0};
	     (node = store_next(fixture.store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (constraint_matches_node(&c, (const Pb__Node *)node))
			sw_buf_addf(&b, " %s", sw_id_format(node->id).text);
	show(sw_buf_str(&b));
	constraint_fini(&c);
}

static void do_check_service(char *args)
{
	const char *name = transcript_next_word(&args);
	sw_automsg Pb__ServiceSpec *s = msg_text_read(&pb__service_spec__descriptor, args);
	const struct allocator *a = leader_get_allocator(fixture.leader);
	struct store_tx *tx = begin_tx();
	struct sw_error err;

	msg_set_str(&s->name, name);
	if (allocator_check_ports(a, tx, msg_text_parse_id(name), s->ports, s->n_ports, &err) !=
		    0 ||
	    allocator_check_fixed_addresses(a, tx, msg_text_parse_id(name), s, &err) != 0)
		show_and_free(sw_asprintf(
			"%s%s", err.code == SW_EUNAVAIL ? "temporary conflict: " : "", err.msg));
	store_tx_free(tx);
}

static void do_check_network(char *args)
{
	sw_automsg Pb__NetworkSpec *s = msg_text_read(&pb__network_spec__descriptor, args);
	struct store_tx *tx = begin_tx();
	struct sw_error err;

	if (allocator_check_network(leader_get_allocator(fixture.leader), tx, s, &err) != 0)
		show(err.msg);
	store_tx_free(tx);
}

static void do_check_conflicts(char *args)
{
	Pb__ServiceSpec *specs[8];
	struct sw_error err;
	size_t n_specs = 0;

	while (*args != 0 && n_specs < SW_COUNT(specs))
		specs[n_specs++] = store_service(fixture.store, parse_id(&args))->spec;
	if (allocator_check_conflicts(specs, n_specs, &err) != 0)
		show(err.msg);
}

static void do_check_stranded_data(char *args)
{
	struct store_tx *tx = begin_tx();
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	struct sw_error err;

	reply->id = parse_id(&args);
	assert_int_equal(review_change(tx, (struct change_terms){0}, reply, &err), 0);
	const char *warning = reply->n_warnings > 0 ? reply->warnings[0] : NULL;

	show(warning ?: "");
	store_tx_free(tx);
}

static void do_check_event_names(char *args)
{
	struct sw_error err;

	while (*args != 0)
		if (events_validate_name(transcript_next_word(&args), &err) != 0)
			show(err.msg);
}

static void do_show_overdue_nodes(char *args)
{
	uint64_t ids[3];
	size_t n = leader_list_overdue_nodes(fixture.leader, ids, (size_t)atoi(args));

	for (size_t i = 0; i < n; i++)
		show(sw_id_format(ids[i]).text);
}

/* ---- agents ---- */

static void do_report(char *args)
{
	const Pb__Task *t = store_task(fixture.store, parse_id(&args));
	Pb__TaskState state = parse_task_state(transcript_next_word(&args));
	sw_automsg Pb__TaskStatus *s = msg_text_read(&pb__task_status__descriptor, args);

	if (t == NULL) {
		show("no such task");
		return;
	}
	s->task_id = t->id;
	s->state = state;
	leader_record_status(fixture.leader, t->node_id, s);
}

static void do_send_description(char *args)
{
	uint64_t node_id = parse_id(&args);
	sw_automsg Pb__NodeDescription *d = msg_text_read(&pb__node_description__descriptor, args);

	leader_record_description(fixture.leader, node_id, d);
}

static void do_silence(char *args)
{
	ordered_map_set(&fixture.silent_nodes, ordered_map_id_key(parse_id(&args)), &fixture);
}

static void do_revive(char *args)
{
	ordered_map_remove(&fixture.silent_nodes, ordered_map_id_key(parse_id(&args)));
}

static void do_refuse_connection(char *args)
{
	leader_record_connection_refused(fixture.leader, parse_id(&args), fixture.now_ms);
}

static void do_mark_down(char *args)
{
	sw_autofree char *put_args = sw_asprintf("NODE %s state: NODE_DOWN", args);

	do_put(put_args);
	do_silence(args);
	do_elect("");
}

static void do_mark_applied(char *args)
{
	while (*args != 0)
		leader_record_network_applied_index(fixture.leader, parse_id(&args),
						    store_applied_index(fixture.store));
}

static void assigner_on_wake(void *arg, uint64_t node_id)
{
	ordered_map_set(arg, ordered_map_id_key(node_id), arg);
}

static void do_attach(char *args)
{
	assigner_attach(fixture.assigner, parse_id(&args), 0);
}

/*
 * Appends `m` to `out` as text. First removes the fields listed in `omitted_fields`, such as
 * "-version".
 */
static void format_message(const char *name, void *m, const char *omitted_fields,
			   struct sw_buf *out)
{
	msg_text_edit(m, omitted_fields);
	sw_buf_add_str(out, name);
	msg_text_append(m, out);
	sw_buf_add_char(out, '\n');
}

/*
 * Formats a message that is addressed to an agent. For revisions, secrets and configs, only the ID
 * is shown.
 */
static void format_assignments(Pb__Assignments *m, struct sw_buf *b)
{
	assert_int_equal(m->version, store_applied_index(fixture.store));
	for (size_t i = 0; i < m->n_tasks; i++) {
		const Pb__Task *t = m->tasks[i]->task;

		sw_buf_addf(b, "task %s ", sw_id_format(t->id).text);
		format_message(enum_short_name(&pb__task_state__descriptor, t->desired),
			       m->tasks[i], "-task", b);
	}
	for (size_t i = 0; i < m->n_revisions; i++)
		sw_buf_addf(b, "revision %s\n", sw_id_format(m->revisions[i]->id).text);
	for (size_t i = 0; i < m->n_secrets; i++)
		sw_buf_addf(b, "secret %s\n", sw_id_format(m->secrets[i]->id).text);
	for (size_t i = 0; i < m->n_configs; i++)
		sw_buf_addf(b, "config %s\n", sw_id_format(m->configs[i]->id).text);
	for (size_t i = 0; i < m->n_registries; i++)
		format_message("registry", m->registries[i], "-version -created_ms -updated_ms", b);
	for (size_t i = 0; i < m->n_networks; i++) {
		assert_int_equal(m->networks[i]->version, m->version);
		format_message("view", m->networks[i],
			       m->networks[i]->snapshot
				       ? "-version network { -version -created_ms -updated_ms }"
				       : "-version -network -vxlan_port",
			       b);
	}
	/* The remaining fields are shown on a final line that begins with "and". */
	if (m->snapshot || m->n_removed_tasks + m->n_removed_networks > 0)
		format_message("and", m,
			       "-version -tasks -revisions -secrets -configs -registries -networks",
			       b);
}

static void do_send(char *args)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(MAX_TEXT);

	for (uint64_t node_id = 0;
	     (node_id = assigner_next_node(fixture.assigner, node_id)) != 0;) {
		bool has_messages = ordered_map_remove(&fixture.nodes_with_messages,
						       ordered_map_id_key(node_id)) != NULL;

		for (Pb__Assignments *m;
		     has_messages &&
		     (m = assigner_next_message(fixture.assigner, node_id)) != NULL;) {
			format_assignments(m, &b);
			msg_free(&m->base);
			assert_false(b.overflow);
		}
	}
	if (!sw_streq(args, "quietly"))
		show(sw_buf_str(&b));
}

/* ---- test cases and the table of commands ---- */

static void end_case(void)
{
	if (fixture.store == NULL)
		return;
	assigner_free(fixture.assigner);
	leader_free(fixture.leader);
	store_free(fixture.store);
	if (fixture.zone != NULL)
		sw_zone_free(fixture.zone);
	ordered_map_fini(&fixture.silent_nodes);
	ordered_map_fini(&fixture.nodes_with_messages);
	memset(&fixture, 0, sizeof fixture);
}

static void do_begin_case(char *args)
{
	struct store_tx *tx;
	Pb__Cluster *c;

	(void)args;
	end_case();
	fixture.now_ms = START_MS;
	fixture.store = store_new();
	fixture.leader = leader_new(fixture.store, 1);
	leader_set_time_zone_source(fixture.leader, find_time_zone, &fixture.zone);
	fixture.assigner = assigner_new(fixture.store);
	assigner_set_wake_callback(fixture.assigner, assigner_on_wake,
				   &fixture.nodes_with_messages);
	sw_rand_init(&fixture.rand, 2);
	tx = begin_tx();
	c = edit_or_create(tx, PB__KIND__KIND_CLUSTER, 1);
	cluster_set_defaults(c);
	c->format_version = newest_supported_format;
	msg_text_edit(c, "address_pools: \"10.0.0.0/16\" subnet_size: 24 vxlan_port: 4789");
	for (unsigned i = 1; i <= 3; i++) {
		sw_autofree char *text =
			sw_asprintf("state: NODE_READY number: %u spec { } description { hostname: "
				    "n%u address: 10.255.0.%u "
				    "resources { nano_cpus: 100 memory: 100 } }",
				    i, i, i);

		msg_text_edit(edit_or_create(tx, PB__KIND__KIND_NODE, msg_text_parse_id("n0") + i),
			      text);
	}
	commit(tx);
	leader_begin_term(fixture.leader, fixture.now_ms);
	run_until_idle();
}

static void run_line(struct transcript *t, const char *line);

static void do_repeat(char *args)
{
	for (int i = 1, n = atoi(transcript_next_word(&args)); i <= n; i++) {
		sw_auto(sw_buf) struct sw_buf line = SW_BUF_INIT(MAX_TEXT);

		for (const char *p = args; *p != 0; p++)
			if (*p == '%')
				sw_buf_addf(&line, "%d", i);
			else
				sw_buf_add_char(&line, *p);
		run_line(current_transcript, sw_buf_str(&line));
	}
}

/* Each comment gives the command's arguments, if any, and then its effect. */
static const struct transcript_command commands[] = {
	{"case", do_begin_case}, /* TITLE: starts a cluster of nodes n1 to n3, at time 100000 */
	{"put", do_put},         /* KIND ID FIELDS: creates or edits an object */
	{"remove", do_remove},   /* KIND ID…: removes objects */
	/* NAME SPEC: creates or edits a service; the first revision of "web" is "web1" */
	{"service", do_put_service},
	/* NAME SPEC: begins updating the service to a new revision, such as "web2" */
	{"update", do_update_service},
	/* ID REVISION SLOT NODE [STATE[/DESIRED] FIELDS]: creates a task, RUNNING by default */
	{"task", do_create_task},
	{"run", do_run},       /* [MS]: lets the leader work, and shows the changes */
	{"settle", do_settle}, /* like run, but no time passes and nothing is shown */
	{"run-interrupted", do_run_interrupted}, /* like run, but every pass is interrupted */
	/* [MS]: a new term begins, after MS milliseconds without a leader */
	{"elect", do_elect},
	{"restore", do_restore},       /* takes a snapshot of the state and restores it */
	{"show-moves", do_show_moves}, /* SERVICE: shows the tasks that a rebalance would move */
	{"show-events", do_enable_events}, /* shows events from now on */
	{"report", do_report},             /* TASK STATE FIELDS: the task's node sends a status */
	/* NODE FIELDS: the node sends its description */
	{"send-description", do_send_description},
	{"silence", do_silence}, /* NODE: its heartbeats stop */
	{"revive", do_revive},   /* NODE: its heartbeats resume */
	/* NODE: its host is up, but its agent is not */
	{"refuse-connection", do_refuse_connection},
	{"down", do_mark_down},       /* NODE: marks it as down and begins a new term */
	{"applied", do_mark_applied}, /* NODE…: these nodes have applied the current state */
	{"attach", do_attach},        /* NODE: its agent opens a session */
	/* [quietly]: sends the waiting messages to attached agents; "quietly" hides them */
	{"send", do_send},
	{"repeat", do_repeat}, /* N COMMAND: runs COMMAND N times; % stands for 1, 2, …, N */
	/* makes the leader write only one object per pass */
	{"limit-pass-size", do_limit_pass_size},
	{"pass", do_pass},       /* runs a single pass, and shows the changes */
	{"count", do_count},     /* KIND: shows how many such objects exist */
	{"find", do_find},       /* KIND NAME: shows the object's ID */
	{"explain", do_explain}, /* TASK: shows why it is pending, node by node */
	{"match", do_match},     /* CONSTRAINT: shows the nodes that satisfy it */
	/* N: shows up to N nodes whose heartbeats are late */
	{"show-overdue", do_show_overdue_nodes},
	/* The check-* commands show an error or warning, or nothing if all is well. */
	{"check-service", do_check_service}, /* NAME SPEC: checks ports and addresses */
	{"check-network", do_check_network}, /* SPEC: checks the subnet */
	/* SERVICE…: checks that no two of them request the same port or address */
	{"check-conflicts", do_check_conflicts},
	/* SERVICE: checks that the service's constraints allow the node where its data is stored */
	{"check-data", do_check_stranded_data},
	{"check-events", do_check_event_names}, /* NAME…: checks that each is an event name */
};

static void run_line(struct transcript *t, const char *line)
{
	current_transcript = t;
	transcript_run_commands(line, commands, SW_COUNT(commands));
}

static void decisions_match_their_transcripts(void **state)
{
	static const struct transcript_ops ops = {.run = run_line, .end = end_case};

	(void)state;
	assert_int_equal(transcript_replay_dir("decisions", &ops), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(decisions_match_their_transcripts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
