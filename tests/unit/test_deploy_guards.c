// links: control
// with: lib/msg_text.c
/*
 * What the leader guarantees of every deploy, whichever client sends it: the order of deploys, the
 * scope of ports, and the limits of the caller's rights.
 */
#include "manager/control/deploy/overtaking.h"
#include "manager/control/deploy/stack_checks.h"
#include "manager/leader/deploy_order.h"
#include "proto/deploy/port_scope.h"
#include "proto/task_state.h"
#include "tests/unit/scope_fixture.h"

#define COMPOSE "labels { key: \"swarm.rules\" value: compose } "
#define SERVICE(name, image, more)                                                  \
	"services { name: shop_" name " replicas: 1 " LABEL_OF("shop") COMPOSE more \
		" task { container { image: \"" image "\" } } } "
#define WEB(image)   SERVICE("web", image, "")
#define API(image)   SERVICE("api", image, "")
#define DB(image)    SERVICE("db", image, "")
#define UP(more)     "intent { follows_compose: true " more " } "
#define SECRET(data) "secrets { name: shop_key data: " data " } "
#define PORT         "ports { target: 80 published: 8123 host_ip: \"0.0.0.0\" } "
#define WEB_AT_PORT(image) \
	"name: shop_web replicas: 1 " LABEL_OF("shop") PORT IN_CONTAINER("image: " image)
#define OTHER_DIGEST "sha256:2222222222222222222222222222222222222222222222222222222222222222"
#define OVERTAKEN(by, what)                                                                       \
	"this deploy was overtaken: a " by " by ci began later, and has already dealt with " what \
	", so "                                                                                   \
	"nothing was changed. If these files should replace that, run the command again"

static struct world *w;

static int set_up(void **state)
{
	(void)state;
	w = world_with_neighbor();
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	world_free(w);
	return 0;
}

struct turn {
	char text[128]; /* the field of a request */
};
static const struct turn no_turn;

static struct turn begin(void)
{
	sw_automsg Pb__DeployTurn *turn = overtaking_begin_turn(&w->control);
	sw_auto(sw_buf) struct sw_buf fields = SW_BUF_INIT(100);
	struct turn t;

	msg_text_append(&turn->base, &fields);
	snprintf(t.text, sizeof t.text, "turn { %s }", sw_buf_str(&fields));
	return t;
}

static int try_as(enum rpc_role role, struct turn turn, const char *options, const char *objects)
{
	return call_as(w, role, "StackApply", "%s %s spec { name: shop %s }", turn.text, options,
		       objects);
}

static void deploy(struct turn turn, const char *options, const char *objects)
{
	if (try_as(FULL, turn, options, objects) != 0)
		fail_msg("%s", w->err.msg);
}

static void assert_refused(struct turn turn, const char *options, const char *objects,
			   const char *message)
{
	const uint64_t index = w->log_index;

	assert_int_equal(try_as(FULL, turn, options, objects), SW_ECONFLICT);
	assert_string_equal(w->err.msg, message);
	assert_int_equal(w->log_index, index);
}

#define assert_reply_has(part)                                         \
	do {                                                           \
		if (strstr(last_reply, part) == NULL)                  \
			fail_msg("no \"%s\" in %s", part, last_reply); \
	} while (0)

static const Pb__TaskSpec *task_of_web(void)
{
	return find_service(w, "shop_web")->spec->task;
}

static void elect_again(void)
{
	leader_end_term(w->control.env.leader);
	leader_begin_term(w->control.env.leader, 0);
}

/* ---- the order ---- */

static void the_later_deploy_wins_in_either_order(void **state)
{
	(void)state;
	struct turn first = begin(), second = begin(), third = begin();

	deploy(first, UP(""), WEB("v1"));
	deploy(third, UP(""), WEB("v3"));
	assert_refused(second, UP(""), WEB("v2"), OVERTAKEN("deploy", "service shop_web"));
	assert_refused(second, UP("") "dry_run: true", WEB("v2"),
		       OVERTAKEN("deploy", "service shop_web"));
	deploy(second, UP(""), WEB("v3"));
	assert_string_equal(task_of_web()->container->image, "v3");
}

static void a_deploy_that_changes_nothing_still_overtakes(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1") SECRET("a"));
	const struct turn slow = begin();
	const uint64_t index = w->log_index;

	deploy(no_turn, "", WEB("v1") SECRET("a"));
	assert_int_equal(w->log_index, index);
	assert_refused(slow, UP(""), WEB("v2") SECRET("a"),
		       OVERTAKEN("deploy", "service shop_web"));
	assert_refused(slow, UP(""), WEB("v1") SECRET("b"), OVERTAKEN("deploy", "secret shop_key"));
	assert_refused(slow, UP("") "prune: true", SECRET("a"),
		       OVERTAKEN("deploy", "service shop_web"));
}

static void plans_refusals_and_kept_specs_claim_nothing(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1"));
	assert_int_equal(open_projects(w, "projects: shop"), 0);
	const struct turn slow = begin();

	deploy(begin(), UP("") "dry_run: true", WEB("v3"));
	deploy(begin(), UP("recreate: RECREATE_NONE"), WEB("v3"));
	assert_int_equal(try_as(CI, begin(), UP(""), SERVICE("web", "v3", PORT)), SW_EDENIED);
	deploy(slow, UP(""), WEB("v2"));
}

static void deploys_of_different_services_both_succeed(void **state)
{
	static const char *const options[] = {UP("") "unselected: shop_api",
					      UP("") "unselected: shop_api prune: true"};

	(void)state;
	deploy(no_turn, UP(""), WEB("v0") API("v0") DB("v0"));
	for (size_t i = 0; i < SW_COUNT(options); i++) {
		const struct turn slow = begin();

		deploy(begin(), options[i], WEB("v1") DB("v0"));
		deploy(slow, UP("") "unselected: shop_web",
		       i == 0 ? API("v1") DB("v0") : API("v2") DB("v0"));
		assert_reply_has("object: \"service shop_api\" action: \"update\"");
		assert_string_equal(task_of_web()->container->image, "v1");
	}
}

static void a_restart_for_a_dependency_overrides_nothing(void **state)
{
	(void)state;
#define DEPENDENT(image) SERVICE("web", image, "depends_on { service: shop_db restart: true }")
	deploy(no_turn, UP(""), DEPENDENT("v1") DB("v1"));
	const struct turn slow = begin();

	deploy(begin(), UP("") "unselected: shop_db", DEPENDENT("v1"));
	deploy(slow, UP(""), DEPENDENT("v1") DB("v2"));
	assert_reply_has("name: \"shop_web\" reason: PLAN_REASON_DEPENDENCY");
}

static void pruning_claims_what_the_stack_lacks(void **state)
{
	(void)state;
	const struct turn slow = begin();

	deploy(begin(), UP("") "prune: true", WEB("v1"));
	/* Sparing a service takes nothing from an earlier claim. */
	deploy(begin(), UP("") "prune: true unselected: shop_api", WEB("v1"));
	assert_refused(slow, UP(""), WEB("v1") API("v1"), OVERTAKEN("deploy", "service shop_api"));
}

static void a_rollback_and_a_removal_overtake(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1") DB("v1"));
	deploy(no_turn, UP(""), WEB("v2") DB("v1"));
	struct turn slow = begin();

	MUST(w, FULL, "StackRollback", "ref: shop");
	assert_refused(slow, UP(""), WEB("v3"), OVERTAKEN("deploy", "service shop_web"));
	slow = begin();
	MUST(w, FULL, "ServiceRemove", "ref: shop_db");
	run_until_idle(w);
	assert_refused(slow, UP(""), DB("v1"), OVERTAKEN("removal", "service shop_db"));
	MUST(w, FULL, "StackRemove", "ref: shop");
	run_until_idle(w);
	assert_refused(slow, UP(""), WEB("v3"), OVERTAKEN("removal", "service shop_web"));
	deploy(begin(), UP(""), WEB("v3"));
}

static void update_web(const char *image, int replicas)
{
	const Pb__Service *web = find_service(w, "shop_web");

	MUST(w, FULL, "ServiceUpdate",
	     "id: %s version: %llu spec { name: shop_web replicas: %d " LABEL_OF("shop")
		     COMPOSE IN_CONTAINER("image: %s") "}",
	     sw_id_format(web->id).text, (unsigned long long)web->version, replicas, image);
}

static void an_update_of_one_service_overtakes(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1") API("v1"));
	struct turn slow = begin();

	update_web("v1", 1); /* as a program that looks for newer images does every few minutes */
	deploy(slow, UP(""), WEB("v2") API("v1"));
	slow = begin();
	update_web("hotfix", 1);
	assert_refused(slow, UP(""), WEB("v3") API("v1"),
		       OVERTAKEN("service update", "service shop_web"));
	deploy(slow, UP("") "unselected: shop_web", API("v2"));
	deploy(begin(), UP(""), WEB("v3") API("v2"));
}

static void scaling_overtakes_only_another_number_of_replicas(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1"));
	struct turn slow = begin();

	MUST(w, FULL, "ServiceScale", "ref: shop_web replicas: 0");
	assert_refused(slow, UP(""), WEB("v2"), OVERTAKEN("scale command", "service shop_web"));
	MUST(w, FULL, "ServiceScale", "ref: shop_web replicas: 1");
	deploy(slow, UP(""), WEB("v2"));
	slow = begin();
	MUST(w, FULL, "ServiceScale", "ref: shop_web replicas: 5 dry_run: true");
	update_web("v2", 3); /* that is how Docker's CLI scales */
	assert_refused(slow, UP(""), WEB("v2"), OVERTAKEN("scale command", "service shop_web"));
	deploy(begin(), UP(""), WEB("v2"));
}

static void a_stop_overtakes_until_the_service_runs_again(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1") API("v1"));
	run_until_idle(w);
	const struct turn slow = begin();

	MUST(w, FULL, "ServiceAction", "ref: shop_web action: TASK_ACTION_STOP");
	deploy(begin(), UP("") "unselected: shop_web prune: true", API("v1"));
	assert_refused(slow, UP(""), WEB("v1") API("v1"), OVERTAKEN("stop", "service shop_web"));
	assert_refused(slow, UP(""), WEB("v2") API("v1"), OVERTAKEN("stop", "service shop_web"));
	MUST(w, FULL, "ServiceAction", "ref: shop_web action: TASK_ACTION_START");
	run_until_idle(w);
	deploy(slow, UP(""), WEB("v2") API("v1"));
	MUST(w, FULL, "ServiceAction", "ref: shop_web action: TASK_ACTION_STOP");
	deploy(begin(), UP(""), WEB("v2") API("v1"));
	assert_false(find_service(w, "shop_web")->stopped);
}

static void a_new_leader_goes_by_what_has_changed(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1") API("v1") DB("v1"));
	run_until_idle(w);
	const struct turn slow = begin();

	deploy(begin(), UP(""), WEB("v3") API("v1") DB("v1"));
	MUST(w, FULL, "ServiceScale", "ref: shop_db replicas: 2");
	MUST(w, FULL, "ServiceAction", "ref: shop_api action: TASK_ACTION_STOP");
	elect_again();
	assert_refused(slow, UP(""), WEB("v2"),
		       "this deploy was overtaken: service shop_web was changed after it began, so "
		       "nothing was changed now. If these files should replace that, run the "
		       "command again");
	assert_int_equal(try_as(FULL, slow, UP(""), DB("v1")), SW_ECONFLICT);
	deploy(slow, UP(""), WEB("v3") API("v2"));
}

static void a_turn_that_was_never_given_blocks_nobody(void **state)
{
	(void)state;
	struct turn forged = begin();

	static const char rest[] = "number: 1000000 }";

	memcpy(strstr(forged.text, "number:"), rest, sizeof rest);
	deploy(forged, UP(""), WEB("v1"));
	deploy(begin(), UP(""), WEB("v2"));
	assert_string_equal(task_of_web()->container->image, "v2");
}

static void too_many_claims_begin_a_new_epoch(void **state)
{
	struct deploy_order *order = leader_get_deploy_order(w->control.env.leader);
	const uint64_t epoch = deploy_order_get_epoch(order, &w->rand);

	(void)state;
	for (unsigned i = 0; i < DEPLOY_CLAIMS_MAX; i++)
		deploy_order_claim(order,
				   (struct deploy_subject){"big", PB__KIND__KIND_SERVICE,
							   sw_id_format(i).text},
				   &(struct deploy_claim){.number = 1});
	deploy(begin(), UP(""), WEB("v1"));
	assert_int_equal(ordered_map_count(&order->claims), 0);
	assert_int_not_equal(deploy_order_get_epoch(order, &w->rand), epoch);
}

#define TAG "docker.io/library/shop-web:latest"

static int name_image(struct turn turn, char digit)
{
	char id[] = DIGEST;

	memset(id + strlen("sha256:"), digit, 64);
	if (ctl_find_image(w->store, id) == NULL) {
		sw_autofree char *text = sw_asprintf(
			"id: %s image_id: \"%s\"",
			sw_id_format(0x1111111111111111 * (uint64_t)(digit - '0')).text, id);

		put_object(w, PB__KIND__KIND_IMAGE, text);
	}
	return call_as(w, FULL, "ImageAddNames",
		       "%s image_id: \"%s\" names: \"" TAG "\" owner { "
		       "project: shop service: shop_web names: \"" TAG "\" }",
		       turn.text, id);
}

static void an_overtaken_build_moves_no_name(void **state)
{
	(void)state;
	struct turn first = begin(), second = begin(), third = begin();

	assert_int_equal(name_image(first, '2'), 0);
	assert_int_equal(name_image(third, '4'), 0);
	assert_int_equal(name_image(second, '3'), SW_ECONFLICT);
	assert_string_equal(w->err.msg, OVERTAKEN("deploy", "the image of service shop_web"));
	deploy(third, UP(""), WEB("v3"));
	assert_int_equal(name_image(second, '3'), SW_ECONFLICT);
	assert_string_equal(w->err.msg, OVERTAKEN("deploy", "service shop_web"));
	assert_int_equal(name_image(second, '4'), 0);
	assert_int_equal(name_image(no_turn, '3'), 0);
}

static void a_name_that_the_builder_has_moved_goes_back(void **state)
{
	(void)state;
	const struct turn slow = begin();

	assert_int_equal(name_image(begin(), '4'), 0);
	assert_int_equal(name_image(slow, '3'), SW_ECONFLICT);
	/* This is what the report of a builder on a manager's node does. */
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	struct image_name_batch *batch = image_name_batch_new();

	image_name_batch_add(batch, TAG, 0x3333333333333333);
	image_name_batch_apply(batch, tx, /* keep_existing */ false);
	image_name_batch_free(batch);
	commit(w, tx);
	store_tx_free(tx);
	assert_int_equal(name_image(slow, '3'), 0);
	assert_int_equal(ctl_find_image(w->store, TAG)->id, 0x4444444444444444);
}

/* ---- new tasks ---- */

static void a_repeated_call_recreates_once(void **state)
{
	const char *options =
		UP("recreate: RECREATE_ALL named: shop_web renews_named_volumes: true");

	(void)state;
	deploy(no_turn, UP(""), WEB("v1"));
	const struct turn turn = begin();

	deploy(turn, options, WEB("v1") DB("v1"));
	assert_reply_has("name: \"shop_web\" reason: PLAN_REASON_FORCED");
	const uint64_t index = w->log_index;

	deploy(turn, options, WEB("v1") DB("v1"));
	elect_again();
	deploy(turn, options, WEB("v1") DB("v1"));
	assert_int_equal(w->log_index, index);
	deploy(begin(), options, WEB("v1") DB("v1"));
	assert_int_equal(task_of_web()->force_update, 2);
}

static void fail_all_tasks(void)
{
	struct store_iter it = {0};

	run_until_idle(w);
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, find_service(w, "shop_web")->id, &it)) != NULL;)
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->state =
			PB__TASK_STATE__TASK_FAILED;
	commit(w, tx);
	store_tx_free(tx);
	run_until_idle(w);
}

#define ONCE                                             \
	"services { name: shop_web replicas: 1 " COMPOSE \
	"task { restart { condition: RESTART_NONE } container { image: v1 } } } "

static void each_deploy_gives_a_failed_service_another_try(void **state)
{
	(void)state;
	deploy(begin(), UP(""), ONCE);
	for (uint64_t n_tries = 1; n_tries <= 3; n_tries++) {
		fail_all_tasks();
		deploy(begin(), UP("") "unselected: shop_web", DB("v1"));
		assert_int_equal(task_of_web()->force_update, n_tries - 1);
		deploy(begin(), UP(""), ONCE DB("v1"));
		assert_reply_has("name: \"shop_web\" reason: PLAN_REASON_GAVE_UP");
		assert_int_equal(task_of_web()->force_update, n_tries);
	}
}

static void the_plan_tells_sources_from_a_moved_tag(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("app@" DIGEST));
	deploy(no_turn, UP("") "dry_run: true", WEB("app@" OTHER_DIGEST));
	assert_reply_has("PLAN_REASON_TAG_MOVED");
	deploy(no_turn, UP("built: shop_web rebuilds: shop_web") "dry_run: true",
	       WEB("app@" DIGEST));
	assert_reply_has("action: \"update\" kind: \"service\" name: \"shop_web\" reason: "
			 "PLAN_REASON_SOURCES");
	deploy(no_turn, UP("built: shop_web"), WEB("app@" OTHER_DIGEST));
	assert_reply_has("action: \"update\" kind: \"service\" name: \"shop_web\" reason: "
			 "PLAN_REASON_SOURCES");
	MUST(w, FULL, "StackRollback", "ref: shop");
	assert_reply_has("PLAN_REASON_SETTINGS");
}

static void accepting_a_rollback_is_no_item(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1"));
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_SERVICE, find_service(w, "shop_web")->id),
		      "update { state: ROLLBACK_COMPLETED automatic: true }");
	commit(w, tx);
	store_tx_free(tx);
	deploy(no_turn, UP("") "dry_run: true", WEB("v1"));
	assert_null(strstr(last_reply, "plan {"));
	deploy(no_turn, UP(""), WEB("v1"));
	assert_null(strstr(last_reply, "plan {"));
	assert_false(find_service(w, "shop_web")->update->automatic);
}

/* ---- requests ---- */

static void a_deploy_that_missed_the_change_of_rules_is_refused(void **state)
{
	const char *web = "services { name: shop_web " IN_CONTAINER("image: v1") "}";

	(void)state;
	deploy(no_turn, UP(""), WEB("v1"));
	assert_refused(begin(), "intent { }", web,
		       "stack shop got Compose's rules while this deploy was being prepared, so "
		       "nothing was changed: run the command again");
	deploy(begin(), "intent { chose_rules: true }", web);
	assert_reply_has("PLAN_REASON_RULES");
}

static void a_malformed_request_is_refused_before_the_merge(void **state)
{
	sw_auto(sw_buf) struct sw_buf options = SW_BUF_INIT(1 << 20);

	(void)state;
	assert_int_equal(try_as(FULL, no_turn, UP(""), "services { name: shop_web }"), SW_EINVAL);
	assert_string_equal(w->err.msg, "service shop_web has no image");
	assert_int_equal(try_as(FULL, no_turn, UP("recreate: 9"), WEB("v1")), SW_EUNSUPP);
	sw_buf_addf(&options, "intent { ");
	for (int i = 0; i <= STACK_OBJECTS_MAX; i++)
		sw_buf_addf(&options, "named: a ");
	sw_buf_addf(&options, "}");
	assert_int_equal(try_as(FULL, no_turn, sw_buf_str(&options), WEB("v1")), SW_ETOOBIG);
}

static void the_merge_gives_a_limited_operator_nothing(void **state)
{
	(void)state;
	assert_int_equal(open_projects(w, "projects: shop"), 0);
	assert_int_equal(try_as(CI, begin(), UP("") "unselected: shop_x_db", WEB("v1")), 0);
	assert_null(strstr(last_reply, "shop_x"));
	assert_int_equal(try_as(CI, begin(), UP("recreate: RECREATE_NONE") "dry_run: true",
				SERVICE("x_db", "v1", "")),
			 SW_EEXIST);
	assert_null(strstr(w->err.msg, MARKER));
	/* A full operator's deploy would join such a network. */
	MUST(w, FULL, "NetworkCreate", "spec { name: outer driver: overlay }");
	assert_int_equal(try_as(CI, begin(), UP(""), WEB("v1") "networks { name: outer }"),
			 SW_EEXIST);
	deploy(begin(), UP(""), WEB("v1") "networks { name: outer }");
	assert_reply_has("command_warnings: \"network outer exists outside this project");
}

static void a_read_only_plan_confirms_no_guess(void **state)
{
	(void)state;
	deploy(no_turn, UP(""), WEB("v1") SECRET("right"));
	const struct turn turn = begin();

	deploy(no_turn, UP(""), WEB("v1") SECRET("right"));
	assert_int_equal(
		try_as(RPC_ROLE_VIEWER, turn, UP("") "dry_run: true", WEB("v1") SECRET("right")),
		0);
	sw_autofree char *if_right = sw_strdup(last_reply);

	assert_int_equal(
		try_as(RPC_ROLE_VIEWER, turn, UP("") "dry_run: true", WEB("v1") SECRET("wrong")),
		0);
	assert_string_equal(last_reply, if_right);
}

/* ---- the scope of ports ---- */

static void save_scope(void)
{
	sw_automsg Pb__PortScope *scope = msg_text_read(
		&pb__port_scope__descriptor,
		"ports { name: shop_web target: 80 published: 8123 host_ip: \"127.0.0.1\" }");
	sw_automsg Pb__ConfigCreateRequest *r = msg_text_read(
		&pb__config_create_request__descriptor, "spec { name: \"swarm-ports.shop\" }");
	Pb__IdReply reply = PB__ID_REPLY__INIT;

	r->spec->data.len = msg_pack(&scope->base, &r->spec->data.data);
	assert_int_equal(handle_request(w, ctl_tx_for_config_create, r, &reply), 0);
}

#define assert_narrowed()                                                                 \
	do {                                                                              \
		assert_string_equal(find_service(w, "shop_web")->spec->ports[0]->host_ip, \
				    "127.0.0.1");                                         \
		assert_reply_has("warnings: \"The ports of shop keep the addresses");     \
	} while (0)

static void a_deploy_closes_a_port_that_was_opened(void **state)
{
	(void)state;
	deploy(no_turn, "", "services { " WEB_AT_PORT("v1") " }");
	save_scope();
	deploy(no_turn, "", "services { " WEB_AT_PORT("v1") " }");
	assert_narrowed();
	/* This is where a failed update would return to. */
	const Pb__Service *web = find_service(w, "shop_web");

	assert_string_equal(web->prev_spec->ports[0]->host_ip, "127.0.0.1");
	assert_string_equal(store_revision(w->store, web->prev_revision_id)->ports[0]->host_ip,
			    "127.0.0.1");
	deploy(begin(), "intent { }", "services { " WEB_AT_PORT("v1") " }");
	assert_reply_has("notices: \"The ports of shop keep");
	assert_null(strstr(last_reply, "changed: true"));
	MUST(w, FULL, "StackRollback", "ref: shop generation: 1");
	assert_narrowed();
	MUST(w, FULL, "ConfigRemove", "ref: \"swarm-ports.shop\"");
	deploy(no_turn, "", "services { " WEB_AT_PORT("v1") " }");
	assert_string_equal(find_service(w, "shop_web")->spec->ports[0]->host_ip, "0.0.0.0");
}

static void calls_about_one_service_keep_the_scope(void **state)
{
	(void)state;
	deploy(no_turn, "", "services { " WEB_AT_PORT("v1") " }");
	deploy(no_turn, "", "services { " WEB_AT_PORT("v2") " }");
	save_scope();
	const struct sw_id_text id = id_of(w, PB__KIND__KIND_SERVICE, "shop_web");

	MUST(w, FULL, "ServiceUpdate", "id: %s rollback: true", id.text);
	assert_narrowed();
	/* The service belongs to its stack even without the label. */
	MUST(w, FULL, "ServiceUpdate",
	     "id: %s spec { name: shop_web " PORT IN_CONTAINER("image: v3") " }", id.text);
	assert_narrowed();
	MUST(w, FULL, "StackRemove", "ref: shop");
	run_until_idle(w);
	MUST(w, FULL, "ServiceCreate", "spec { " WEB_AT_PORT("v4") " }");
	assert_narrowed();
}

static void a_one_off_task_keeps_the_address_but_not_the_number(void **state)
{
	struct store_iter it = {0};
	const Pb__Service *s;

	(void)state;
	save_scope();
	deploy(no_turn, "", "services { " WEB_AT_PORT("v1") " }");
	MUST(w, FULL, "ServiceRun",
	     "stack_id: %s spec { name: shop_web replicas: 1 ports { target: 80 } " IN_CONTAINER(
		     "image: v1") " }",
	     id_of(w, PB__KIND__KIND_STACK, "shop").text);
	while (!(s = (const Pb__Service *)store_next(w->store, PB__KIND__KIND_SERVICE, &it))
			->one_off)
		continue;
	assert_string_equal(s->spec->ports[0]->host_ip, "127.0.0.1");
	assert_int_equal(s->spec->ports[0]->published, 0);
}

static void a_limited_operator_can_neither_forge_nor_remove_the_scope(void **state)
{
	const char *forged = WEB("v1") "configs { name: \"swarm-ports.shop\" data: x }";

	(void)state;
	deploy(no_turn, "", WEB("v1"));
	assert_int_equal(open_projects(w, "projects: shop"), 0);
	assert_int_equal(try_as(CI, no_turn, "", forged), SW_EDENIED);
	assert_int_equal(try_as(CI, no_turn, "",
				WEB("v1") "configs { name: \"swarm-ports.shop_x\" data: x }"),
			 SW_EDENIED);
	assert_int_equal(call_as(w, CI, "ConfigCreate",
				 "spec { name: \"swarm-ports.shop\" data: x " LABEL_OF("shop") "}"),
			 SW_EDENIED);
	save_scope();
	assert_int_equal(try_as(CI, no_turn, "prune: true", forged), SW_EEXIST);
	assert_int_equal(call_as(w, CI, "ConfigRemove", "ref: \"swarm-ports.shop\""), SW_ENOTFOUND);
	assert_int_equal(
		call_as(w, CI, "ConfigUpdate",
			"ref: \"swarm-ports.shop\" spec { name: \"swarm-ports.shop\" data: x }"),
		SW_ENOTFOUND);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_later_deploy_wins_in_either_order),
		TEST(a_deploy_that_changes_nothing_still_overtakes),
		TEST(plans_refusals_and_kept_specs_claim_nothing),
		TEST(deploys_of_different_services_both_succeed),
		TEST(a_restart_for_a_dependency_overrides_nothing),
		TEST(pruning_claims_what_the_stack_lacks),
		TEST(a_rollback_and_a_removal_overtake),
		TEST(an_update_of_one_service_overtakes),
		TEST(scaling_overtakes_only_another_number_of_replicas),
		TEST(a_stop_overtakes_until_the_service_runs_again),
		TEST(a_new_leader_goes_by_what_has_changed),
		TEST(a_turn_that_was_never_given_blocks_nobody),
		TEST(too_many_claims_begin_a_new_epoch),
		TEST(an_overtaken_build_moves_no_name),
		TEST(a_name_that_the_builder_has_moved_goes_back),
		TEST(a_repeated_call_recreates_once),
		TEST(each_deploy_gives_a_failed_service_another_try),
		TEST(the_plan_tells_sources_from_a_moved_tag),
		TEST(accepting_a_rollback_is_no_item),
		TEST(a_deploy_that_missed_the_change_of_rules_is_refused),
		TEST(a_malformed_request_is_refused_before_the_merge),
		TEST(the_merge_gives_a_limited_operator_nothing),
		TEST(a_read_only_plan_confirms_no_guess),
		TEST(a_deploy_closes_a_port_that_was_opened),
		TEST(calls_about_one_service_keep_the_scope),
		TEST(a_one_off_task_keeps_the_address_but_not_the_number),
		TEST(a_limited_operator_can_neither_forge_nor_remove_the_scope),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
