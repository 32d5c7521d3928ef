// links: control compose
// with: lib/msg_text.c lib/random_project.c
/*
 * Deploys generated pairs of Compose files, one after the other, and checks the second one's plan
 * against the store. The judge here shares no code with manager/control/plan.c: it compares what the
 * store has before and after. Each pair is played twice. Once the leader merges, and once the client.
 */
#include "cli/compose/compose.h"
#include "proto/deploy/merge.h"
#include "proto/deploy/plan.h"
#include "proto/service_state.h"
#include "tests/lib/random_project.h"
#include "tests/unit/data_fixture.h"

enum { N_PAIRS = 500, OBJECTS_MAX = 256, TEXT_MAX = 1 << 20 };

static unsigned seed;
static struct sw_rand dice;
static struct sw_strmap items_seen; /* "ACTION KIND" and each reason's code, over all pairs */

static bool one_in(uint64_t n)
{
	return sw_rand_below(&dice, n) == 0;
}

static void expect_same(const char *what, const char *expected, const char *found)
{
	if (!sw_streq(expected, found))
		fail_msg("seed %u: %s\nexpected:\n%s\nfound:\n%s", seed, what, expected, found);
}

/* ---- a client ---- */

static int read_file(void *text, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		     struct sw_error *err)
{
	const char *content = sw_ends_with(path, ".yaml") ? text : strrchr(path, '/') + 1;

	(void)max_bytes;
	if (sw_ends_with(path, ".env"))
		return sw_fail(err, SW_ENOTFOUND, "no such file");
	*ret = sw_strdup(content); /* a secret's content is its file's name */
	*ret_len = strlen(content);
	return 0;
}

static const char *get_no_variable(void *arg, const char *name)
{
	(void)arg;
	(void)name;
	return NULL;
}

static void choose_intent(const struct compose_result *files, const char *named,
			  Pb__StackApplyRequest *r)
{
	Pb__DeployIntent *intent = r->intent;

	if (named != NULL)
		msg_add(&intent->named, &intent->n_named, sw_asprintf("shop_%s", named));
	if (one_in(3))
		intent->recreate = (Pb__Recreate)sw_rand_below(&dice, 4);
	intent->renews_named_volumes = one_in(10);
	r->rerun_finished = one_in(8);
	r->no_start = intent->follows_compose && one_in(12);
	if (!one_in(4))
		return;
	for (size_t i = 0; i < sw_strv_len(files->services_without_restart); i++)
		msg_add_str(&intent->without_restart, &intent->n_without_restart,
			    files->services_without_restart[i]);
}

/* With `is_plain`, this is an `up` or a `stack deploy` without any options. */
static Pb__StackApplyRequest *load_request(const struct random_project *p, bool follows_compose,
					   bool is_plain)
{
	sw_autofree char *text = random_project_print(p);
	bool names_one = !is_plain && follows_compose && one_in(3);
	char *named[] = {names_one ? (char *)random_project_pick_service(p, &dice) : NULL, NULL};
	const struct compose_options options = {.files = (const char *[]){"/shop/compose.yaml"},
						.n_files = 1,
						.profiles = (const char *[]){"extra"},
						.n_profiles = one_in(2),
						.services = names_one ? named : NULL,
						.no_dependencies = names_one && one_in(3),
						.name = "shop",
						.working_dir = "/shop",
						.compose_rules = follows_compose,
						.getenv = get_no_variable,
						.read = read_file,
						.arg = text};
	Pb__StackApplyRequest *r =
		msg_text_read(&pb__stack_apply_request__descriptor, "intent { chose_rules: true }");
	struct compose_result files;

	if (compose_load(&options, &files) != 0)
		fail_msg("seed %u: %s\n%s", seed, files.diagnostics, text);
	r->spec = msg_clone(&files.spec->base);
	r->intent->follows_compose = follows_compose;
	for (size_t i = 0; i < sw_strv_len(files.omitted_services); i++)
		msg_add_str(&r->unselected, &r->n_unselected, files.omitted_services[i]);
	r->prune = !is_plain && one_in(2);
	if (!is_plain)
		choose_intent(&files, named[0], r);
	compose_result_fini(&files);
	return r;
}

static size_t list_objects(Pb__Kind kind, uint64_t stack_id, const void *ret[OBJECTS_MAX])
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const struct store_object *o; (o = store_next(w->store, kind, &it)) != NULL;) {
		if (kind == PB__KIND__KIND_SERVICE &&
		    ((const Pb__Service *)o)->stack_id != stack_id)
			continue;
		assert_true(n < OBJECTS_MAX);
		ret[n++] = o;
	}
	return n;
}

/* Does what `adopt` does, which merges before it sends. */
static int merge_in_client(Pb__StackApplyRequest *r)
{
	const void *services[OBJECTS_MAX], *tasks[OBJECTS_MAX], *networks[OBJECTS_MAX];
	const uint64_t id = store_find_by_name(w->store, PB__KIND__KIND_STACK, "shop")->id;
	const struct deploy_state state = {
		.stack_id = id,
		.services = (const Pb__Service *const *)services,
		.n_services = list_objects(PB__KIND__KIND_SERVICE, id, services),
		.tasks = (const Pb__Task *const *)tasks,
		.n_tasks = list_objects(PB__KIND__KIND_TASK, id, tasks),
		.networks = (const Pb__Network *const *)networks,
		.n_networks = list_objects(PB__KIND__KIND_NETWORK, id, networks)};
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	int rc = merge_with_deployed(r, &state, reply, &w->err);

	msg_free(&take_ptr(&r->intent)->base);
	return rc;
}

/* Returns NULL if the call is refused. The caller frees the reply. */
static Pb__StackApplyReply *apply(const Pb__StackApplyRequest *r, bool is_dry_run)
{
	sw_automsg Pb__StackApplyReply *reply = new_stack_apply_reply();
	Pb__StackApplyRequest sent = *r;

	sent.dry_run = is_dry_run;
	return handle_request(w, ctl_tx_for_stack_apply, &sent, reply) == 0 ? take_ptr(&reply)
									    : NULL;
}

/* ---- the past ---- */

static bool complete_jobs(void)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = (const Pb__Task *)store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;)
		if (t->state == PB__TASK_STATE__TASK_RUNNING &&
		    service_is_job(store_service(w->store, t->service_id)))
			((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, t->id))->state =
				PB__TASK_STATE__TASK_COMPLETE;
	bool has_acted = !store_tx_is_empty(tx);

	if (has_acted)
		commit(w, tx);
	store_tx_free(tx);
	return has_acted;
}

static void settle_with_hooks(void)
{
	do
		settle();
	while (complete_jobs());
}

static void deploy_plainly(const struct random_project *p, bool follows_compose)
{
	sw_automsg Pb__StackApplyRequest *r = load_request(p, follows_compose, /* is_plain */ true);
	sw_automsg Pb__StackApplyReply *reply = apply(r, /* is_dry_run */ false);

	if (reply == NULL)
		fail_msg("seed %u: %s", seed, w->err.msg);
	settle_with_hooks();
}

static void stop_a_service(const struct random_project *p)
{
	sw_autofree char *text = sw_asprintf("ref: shop_%s action: TASK_ACTION_STOP",
					     random_project_pick_service(p, &dice));
	sw_automsg Pb__ServiceActionReply *reply = msg_new(&pb__service_action_reply__descriptor);
	int rc = request(ctl_tx_for_service_action, &pb__service_action_request__descriptor, text,
			 reply);

	assert_true(rc == 0 || rc == SW_ENOTFOUND); /* its profile may be inactive */
}

/* The neighbor owns the network that a project may name, and uses the project's secret if it can. */
static void deploy_neighbor(void)
{
	bool shares_secret = find_secret(w, "shop_key") != NULL && one_in(2);

	deploy_stack("", "mall",
		     shares_secret
			     ? "services { name: mall_a replicas: 1 task { container { image: app "
			       "secrets { "
			       "name: shop_key target: k } } } } networks { name: outer driver: "
			       "overlay }"
			     : SERVICE("mall_a", "") "networks { name: outer driver: overlay }");
}

static void build_past(struct random_project *p, bool follows_compose)
{
	deploy_plainly(p, follows_compose);
	deploy_neighbor();
	if (one_in(4)) {
		struct random_project mistake = *p;

		random_project_edit(&mistake, &dice);
		deploy_plainly(&mistake, follows_compose);
		int rc = try_roll_back();

		assert_true(rc == 0 || rc == SW_EPRECOND); /* the edit may have changed nothing */
		settle_with_hooks();
	}
	if (follows_compose && one_in(3))
		stop_a_service(p);
}

/* ---- the judge ---- */

/* "KIND NAME" -> a copy of the object, for all that is wanted. */
struct inventory {
	struct sw_strmap objects;
};

static void inventory_fini(struct inventory *v)
{
	for (size_t i = 0; i < v->objects.n_entries; i++)
		msg_free(v->objects.entries[i].value);
	sw_strmap_fini(&v->objects, NULL);
}

static void put(struct inventory *v, const char *kind, const char *name, const void *object)
{
	sw_autofree char *key = sw_asprintf("%s %s", kind, name);

	msg_free(sw_strmap_set(&v->objects, key, msg_clone(object)));
}

static struct inventory take_inventory(void)
{
	static const Pb__Kind kinds[] = {PB__KIND__KIND_NETWORK, PB__KIND__KIND_VOLUME,
					 PB__KIND__KIND_SECRET, PB__KIND__KIND_CONFIG,
					 PB__KIND__KIND_SERVICE};
	struct inventory v = {0};

	for (size_t k = 0; k < SW_COUNT(kinds); k++) {
		struct store_iter it = {0};

		for (const struct store_object *o;
		     (o = store_next(w->store, kinds[k], &it)) != NULL;) {
			const Pb__Service *s =
				kinds[k] == PB__KIND__KIND_SERVICE ? (const void *)o : NULL;

			if (s != NULL ? s->removing : store_object_is_retired(kinds[k], o))
				continue;
			put(&v, store_kinds[kinds[k]].name, store_object_name(kinds[k], o), o);
			for (size_t i = 0; s != NULL && i < s->spec->n_http; i++)
				put(&v, "route", s->spec->http[i]->host, s->spec->http[i]);
		}
	}
	return v;
}

static bool is_not_of_compose(void *label, const void *unused)
{
	(void)unused;
	return sw_skip_prefix(((Pb__KeyValue *)label)->key, "com.docker.compose.") == NULL;
}

static bool has_other_spec(ProtobufCMessage *old, ProtobufCMessage *new)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(old->descriptor, "spec");
	ProtobufCMessage *specs[] = {*(ProtobufCMessage **)((char *)old + f->offset),
				     *(ProtobufCMessage **)((char *)new + f->offset)};

	/* The labels by which tools find Compose's networks and volumes are no change. */
	for (size_t i = 0; i < 2; i++) {
		Pb__NetworkSpec *network = (Pb__NetworkSpec *)specs[i];
		Pb__VolumeSpec *volume = (Pb__VolumeSpec *)specs[i];

		if (old->descriptor == &pb__network__descriptor)
			msg_filter(network->labels, &network->n_labels, is_not_of_compose, NULL);
		if (old->descriptor == &pb__volume__descriptor)
			msg_filter(volume->labels, &volume->n_labels, is_not_of_compose, NULL);
	}
	return !msg_equal(specs[0], specs[1]);
}

static void add_line(struct sw_strmap *lines, const char *action, const char *object)
{
	sw_autofree char *line = sw_asprintf("%s %s", action, object);

	if (sw_strmap_has(lines, line))
		fail_msg("seed %u: \"%s\" is there twice", seed, line);
	sw_strmap_set(lines, line, NULL);
}

static void judge_object(struct sw_strmap *lines, const char *key, ProtobufCMessage *old,
			 ProtobufCMessage *new)
{
	if (new->descriptor == &pb__http_route__descriptor)
		return; /* a new route is a part of its service's change */
	if (old == NULL)
		add_line(lines, "create", key);
	else if (((struct store_object *)old)->id != ((struct store_object *)new)->id)
		add_line(lines, "replace", key);
	else if (has_other_spec(old, new))
		add_line(lines, "update", key);
	if (old != NULL && new->descriptor == &pb__service__descriptor &&
	    ((Pb__Service *)new)->must_start > ((Pb__Service *)old)->must_start)
		add_line(lines, "start", key);
}

static char *join_and_free(struct sw_strmap *lines)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);

	for (size_t i = 0; i < lines->n_entries; i++)
		sw_buf_addf(&text, "%s\n", lines->entries[i].key);
	sw_strmap_fini(lines, NULL);
	return sw_strdup(sw_buf_str(&text));
}

static char *list_differences(const struct inventory *before, const struct inventory *after)
{
	struct sw_strmap lines = {0};

	for (size_t i = 0; i < after->objects.n_entries; i++) {
		const struct sw_strmap_entry *e = &after->objects.entries[i];

		judge_object(&lines, e->key, sw_strmap_get(&before->objects, e->key), e->value);
	}
	for (size_t i = 0; i < before->objects.n_entries; i++)
		if (!sw_strmap_has(&after->objects, before->objects.entries[i].key))
			add_line(&lines, "remove", before->objects.entries[i].key);
	return join_and_free(&lines);
}

static char *list_plan(const Pb__StackApplyReply *reply)
{
	struct sw_strmap lines = {0};

	assert_true(reply->has_whole_plan);
	for (size_t i = 0; i < reply->n_plan; i++) {
		const Pb__PlanItem *item = reply->plan[i];
		sw_autofree char *object = sw_asprintf("%s %s", item->kind, item->name);
		sw_autofree char *sort = sw_asprintf("%s %s", item->action, item->kind);

		add_line(&lines, item->action, object);
		sw_strmap_set(&items_seen, sort, NULL);
		sw_strmap_set(&items_seen, plan_reason(item->reason)->code, NULL);
	}
	return join_and_free(&lines);
}

/* The items in their order, with their reasons. */
static char *print_items(const Pb__StackApplyReply *reply)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);

	for (size_t i = 0; i < reply->n_plan; i++)
		sw_buf_addf(&text, "%s %s: %s\n", reply->plan[i]->action, reply->plan[i]->object,
			    plan_reason(reply->plan[i]->reason)->code);
	return sw_strdup(sw_buf_str(&text));
}

/* ---- one pair ---- */

/* A command that asks for new containers, or for another run, gets them each time. */
static void check_second_plan(const Pb__StackApplyRequest *first)
{
	sw_automsg Pb__StackApplyRequest *r = msg_clone(&first->base);

	if (r->intent->recreate != PB__RECREATE__RECREATE_NONE)
		r->intent->recreate = PB__RECREATE__RECREATE_CHANGED;
	r->intent->renews_named_volumes = r->rerun_finished = false;
	sw_automsg Pb__StackApplyReply *reply = apply(r, /* is_dry_run */ true);
	sw_autofree char *items = reply != NULL ? print_items(reply) : sw_strdup(w->err.msg);

	expect_same("the second plan", "", items);
	assert_true(reply != NULL && !reply->changed);
}

/* Returns whether the deploy was accepted. */
static bool plan_and_apply(const Pb__StackApplyRequest *r)
{
	sw_auto(inventory) struct inventory before = take_inventory();
	const struct sw_rand ids = w->rand;
	const uint64_t index = w->log_index;
	const int64_t now_ms = w->now_ms;
	sw_automsg Pb__StackApplyReply *plan = apply(r, /* is_dry_run */ true);
	const struct sw_error refusal = w->err;

	assert_int_equal(w->log_index, index);
	/* The other play makes no dry run, and must get the same IDs and times. */
	w->rand = ids;
	w->now_ms = now_ms;
	sw_automsg Pb__StackApplyReply *real = apply(r, /* is_dry_run */ false);

	expect_same("the real deploy's refusal", refusal.msg, w->err.msg);
	if (real == NULL)
		return false;
	sw_auto(inventory) struct inventory after = take_inventory();
	sw_autofree char *done = list_differences(&before, &after), *planned = list_plan(plan);
	sw_autofree char *dry_items = print_items(plan), *real_items = print_items(real);

	expect_same("the plan, against the store", done, planned);
	expect_same("the real deploy's items", dry_items, real_items);
	return true;
}

/* Returns a digest of the store after the deploy, or 0 if that was refused. */
static uint64_t play_pair(bool leader_merges)
{
	uint64_t digest = 0;

	sw_rand_init(&dice, seed);
	set_up(NULL);
	struct random_project project = random_project_make(&dice);
	bool follows_compose = !one_in(3);

	build_past(&project, follows_compose);
	random_project_edit(&project, &dice);
	const bool switches = one_in(10), leaves_compose = switches && follows_compose;

	follows_compose ^= switches;
	project.joins_outer = follows_compose && one_in(8);
	sw_automsg Pb__StackApplyRequest *r =
		load_request(&project, follows_compose, /* is_plain */ false);

	if (leader_merges && plan_and_apply(r)) {
		digest = store_digest(w->store);
		settle_with_hooks();
		check_second_plan(r);
	} else if (!leader_merges && merge_in_client(r) == 0) {
		/* Without an intent, Compose's rules would be kept. This one asks for nothing else. */
		if (leaves_compose) {
			r->intent = msg_new(&pb__deploy_intent__descriptor);
			r->intent->chose_rules = true;
		}
		sw_automsg Pb__StackApplyReply *reply = apply(r, /* is_dry_run */ false);

		digest = reply != NULL ? store_digest(w->store) : 0;
	}
	tear_down(NULL);
	return digest;
}

static void applying_does_what_the_plan_said(void **state)
{
	static const char *const must_occur[] = {
		"create network",   "update network",     "remove network", "create volume",
		"update volume",    "create secret",      "replace secret", "remove secret",
		"create config",    "replace config",     "remove config",  "create service",
		"update service",   "remove service",     "start service",  "remove route",
		"settings-changed", "tag-moved",          "uses-changed",   "scaled",
		"forced",           "dependency-changed", "rules-changed"};
	size_t n_accepted = 0;

	(void)state;
	for (seed = 1; n_accepted < N_PAIRS; seed++) {
		const uint64_t digest = play_pair(/* leader_merges */ true);

		if (play_pair(/* leader_merges */ false) != digest)
			fail_msg("seed %u: the client's merge has led to another store", seed);
		n_accepted += digest != 0;
		assert_in_range(seed - n_accepted, 0, N_PAIRS / 10);
	}
	for (size_t i = 0; i < SW_COUNT(must_occur); i++)
		if (!sw_strmap_has(&items_seen, must_occur[i]))
			fail_msg("no plan had \"%s\"", must_occur[i]);
	assert_false(sw_strmap_has(&items_seen, "unknown"));
	sw_strmap_fini(&items_seen, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(applying_does_what_the_plan_said)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
