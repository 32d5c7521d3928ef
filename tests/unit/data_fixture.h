/* A cluster of two nodes whose tasks report their data, for tests of the commands that guard it. */
#pragma once

#include "base/str.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/data/copies.h"
#include "proto/format_version.h"
#include "proto/task_state.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/control_fixture.h"

#define VOLUME_AT(name, target) \
	"mounts { type: MOUNT_VOLUME source: " name " target: \"" target "\" } "
#define BIND(path, settings)                                                               \
	"mounts { type: MOUNT_BIND source: \"" path "\" target: \"/m\" create_host_path: " \
	"true " settings " } "
#define READ_ONLY "read_only: true"
#define SERVICE_WITH(name, settings, task, mounts)                                     \
	"services { name: " name " update { monitor_ms: 1 } " settings " task { " task \
	" container { image: app " mounts "} } } "
#define ON_N1                 "placement { constraints: \"node.hostname==n1\" }"
#define SERVICE(name, mounts) SERVICE_WITH(name, "replicas: 1", ON_N1, mounts)

static struct world *w;
/* The warnings and notes of the last request, one on each line. */
static struct sw_buf said = SW_BUF_INIT(1 << 16);

#define assert_has(text, part)                                        \
	do {                                                          \
		const char *whole = (text);                           \
		if (strstr(whole, part) == NULL)                      \
			fail_msg("no \"%s\" in \"%s\"", part, whole); \
	} while (0)
#define assert_lacks(text, part)                                      \
	do {                                                          \
		const char *whole = (text);                           \
		if (strstr(whole, part) != NULL)                      \
			fail_msg("\"%s\" is in \"%s\"", part, whole); \
	} while (0)

static inline int set_up(void **state)
{
	struct store_tx *tx;

	(void)state;
	w = world_new();
	tx = store_tx_new(w->store, w->now_ms);
	for (int i = 1; i <= 2; i++) {
		sw_autofree char *text = sw_asprintf(
			"id: %d state: NODE_READY spec { } description { hostname: \"n%d\" "
			"format_version: %u }",
			i, i, newest_supported_format);

		store_tx_create(tx, PB__KIND__KIND_NODE,
				msg_text_read(&pb__node__descriptor, text));
	}
	commit(w, tx);
	store_tx_free(tx);
	leader_begin_term(w->control.env.leader, w->now_ms);
	return 0;
}

static inline int tear_down(void **state)
{
	(void)state;
	world_free(w);
	sw_buf_fini(&said);
	said = (struct sw_buf)SW_BUF_INIT(1 << 16);
	return 0;
}

/* Does what the nodes would: starts and stops tasks, and finishes copies. Returns true if it did. */
static inline bool play_nodes(void)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	Pb__TaskData data = PB__TASK_DATA__INIT;
	struct store_iter tasks = {0}, groups = {0};
	const struct store_object *o;
	bool has_acted;

	while ((o = store_next(w->store, PB__KIND__KIND_VOLUME_GROUP, &groups)) != NULL)
		for (size_t i = 0; i < ((const Pb__VolumeGroup *)o)->n_members; i++)
			if (!((const Pb__VolumeGroup *)o)->members[i]->is_established)
				((Pb__VolumeGroup *)store_tx_edit(tx, PB__KIND__KIND_VOLUME_GROUP,
								  o->id))
					->members[i]
					->is_established = true;
	while ((o = store_next(w->store, PB__KIND__KIND_TASK, &tasks)) != NULL) {
		const Pb__Task *old = (const Pb__Task *)o;
		Pb__Task *t;

		if (old->node_id == 0 || old->state >= old->desired || task_has_ended(old))
			continue;
		t = store_tx_edit(tx, PB__KIND__KIND_TASK, o->id);
		if (t->desired == PB__TASK_STATE__TASK_RUNNING) {
			copies_record_status(tx, t,
					     &(Pb__TaskStatus){.state = t->desired, .data = &data});
			t->running_ms = w->now_ms;
		}
		t->state_ms = w->now_ms;
		t->state = t->desired > PB__TASK_STATE__TASK_RUNNING ? PB__TASK_STATE__TASK_SHUTDOWN
								     : t->desired;
	}
	has_acted = !store_tx_is_empty(tx);
	if (has_acted)
		commit(w, tx);
	store_tx_free(tx);
	return has_acted;
}

static inline void settle(void)
{
	do
		run_until_idle(w);
	while (play_nodes());
}

static inline void remember(char *const *lines, size_t n)
{
	for (size_t i = 0; i < n; i++)
		sw_buf_addf(&said, "%s\n", lines[i]);
}

/* Makes a request, given as text, with the checks of every write. Returns its status. */
static inline int request(build_tx_fn build, const ProtobufCMessageDescriptor *type,
			  const char *text, void *reply)
{
	sw_automsg ProtobufCMessage *r = msg_text_read(type, text);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	int rc;

	w->err = (struct sw_error){0};
	sw_buf_reset(&said);
	rc = build(&w->control, tx, r, reply, &w->err) ?: ctl_check_tx(&w->control, tx, &w->err);
	if (rc == 0 && !store_tx_is_empty(tx))
		commit(w, tx);
	store_tx_free(tx);
	settle();
	return rc;
}

static inline int stack_request(build_tx_fn build, const ProtobufCMessageDescriptor *type,
				const char *text)
{
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	int rc = request(build, type, text, reply);

	remember(reply->warnings, reply->n_warnings);
	remember(reply->notes, reply->n_notes);
	return rc;
}

static inline int try_stack(const char *options, const char *stack, const char *services)
{
	sw_autofree char *text =
		sw_asprintf("prune: true %s spec { name: %s %s }", options, stack, services);

	return stack_request(ctl_tx_for_stack_apply, &pb__stack_apply_request__descriptor, text);
}

static inline const char *deploy_stack(const char *options, const char *stack, const char *services)
{
	if (try_stack(options, stack, services) != 0)
		fail_msg("%s", w->err.msg);
	return sw_buf_str(&said);
}

static inline const char *up(const char *services)
{
	return deploy_stack("", "shop", services);
}

static inline int try_roll_back(void)
{
	return stack_request(ctl_tx_for_stack_rollback, &pb__stack_rollback_request__descriptor,
			     "ref: shop");
}

static inline int scale(const char *service, unsigned replicas)
{
	sw_autofree char *text = sw_asprintf("ref: %s replicas: %u", service, replicas);
	sw_automsg Pb__IdReply *reply = msg_new(&pb__id_reply__descriptor);
	int rc = request(ctl_tx_for_service_scale, &pb__service_scale_request__descriptor, text,
			 reply);

	remember(reply->warnings, reply->n_warnings);
	return rc;
}

/* Gives the stack shop a past: a mount of another service was renamed, and a deploy rolled back. */
static inline int set_up_with_past(void **state)
{
	set_up(state);
	up(SERVICE("shop_old", VOLUME_AT("first", "/old")));
	deploy_stack("carry_data: true", "shop", SERVICE("shop_old", VOLUME_AT("second", "/old")));
	up(SERVICE("shop_old", VOLUME_AT("third", "/old")));
	assert_int_equal(try_roll_back(), 0);
	return 0;
}

#define TEST(name)                                                        \
	cmocka_unit_test_setup_teardown(name, set_up, tear_down),         \
	{                                                                 \
#name " (with a past)", name, set_up_with_past, tear_down \
	}
