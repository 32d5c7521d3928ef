// links: leader
/*
 * Tests constraints and task placement, using both SwarmKit's test cases and our own. SwarmKit's
 * cases are JSON files (see cases.h). A placement case lists nodes, services and steps. Each step
 * lists the tasks that are already running ("given"), the actions ("do") and the outcome
 * ("expect").
 */
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/sched.h"
#include "manager/store/constraint.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/cases.h"

static json_t *load_cases(const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/sched/%s", SW_CASES_DIR, name);
	json_error_t err;
	json_t *j = sw_path_exists(path) ? json_load_file(path, 0, &err) : NULL;

	if (j == NULL)
		skip_for_missing_path(path);
	return j;
}

static const char *string_field(const json_t *object, const char *key)
{
	const char *s = json_string_value(json_object_get(object, key));

	return s != NULL ? s : "";
}

static bool expects_ok(const json_t *test_case)
{
	return sw_streq(string_field(test_case, "expect"), "ok");
}

/* ---- constraints ---- */

static void constraints_are_parsed_and_matched(void **state)
{
	json_t *root = load_cases("constraint-parse.json"), *test_case;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(root, "cases"), i, test_case) {
		struct constraint constraint = {0};
		int rc = constraint_parse(string_field(test_case, "input"), &constraint, NULL);

		if ((rc == 0) != expects_ok(test_case))
			fail_msg("parsing \"%s\" returned %d", string_field(test_case, "input"),
				 rc);
		if (rc == 0 && json_object_get(test_case, "match") != NULL)
			assert_int_equal(constraint_matches_value(&constraint,
								  string_field(test_case, "value")),
					 json_is_true(json_object_get(test_case, "match")));
		constraint_fini(&constraint);
	}
	json_decref(root);
}

static void set_labels(const json_t *object, Pb__KeyValue ***kv, size_t *n_labels)
{
	const char *key;
	json_t *v;

	json_object_foreach ((json_t *)object, key, v) {
		msg_kv_set(kv, n_labels, key, json_string_value(v));
	}
}

static Pb__Node *new_node(void)
{
	Pb__Node *n = sw_new(Pb__Node);

	pb__node__init(n);
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	n->description = sw_new(Pb__NodeDescription);
	pb__node_description__init(n->description);
	n->description->platform = sw_new(Pb__Platform);
	pb__platform__init(n->description->platform);
	return n;
}

static Pb__Node *node_from_json(const json_t *json)
{
	Pb__Node *n = new_node();

	n->id = 1; /* SwarmKit's cases call this node "nodeid-1" */
	n->role = sw_streq(string_field(json, "role"), "manager") ? PB__NODE_ROLE__MANAGER
								  : PB__NODE_ROLE__WORKER;
	msg_set_str(&n->description->hostname, string_field(json, "hostname"));
	msg_set_str(&n->description->address, string_field(json, "addr"));
	msg_set_str(&n->description->platform->os, string_field(json, "os"));
	msg_set_str(&n->description->platform->arch, string_field(json, "arch"));
	set_labels(json_object_get(json, "labels"), &n->spec->labels, &n->spec->n_labels);
	set_labels(json_object_get(json, "engine_labels"), &n->description->engine_labels,
		   &n->description->n_engine_labels);
	return n;
}

/* Replaces SwarmKit's "nodeid-1" in `expr` with our node's ID. The caller frees the result. */
static char *translate_node_id(const char *expr)
{
	const char *match = strstr(expr, "nodeid-1");

	if (match == NULL)
		return sw_strdup(expr);
	return sw_asprintf("%.*s%s%s", (int)(match - expr), expr, sw_id_format(1).text,
			   match + strlen("nodeid-1"));
}

static bool satisfies_constraints(const json_t *constraints, const Pb__Node *n, bool *ret_valid)
{
	bool matches = true;
	size_t i;
	json_t *item;

	*ret_valid = true;
	json_array_foreach (constraints, i, item) {
		sw_autofree char *expr = translate_node_id(json_string_value(item));
		struct constraint constraint = {0};

		if (constraint_parse(expr, &constraint, NULL) != 0)
			*ret_valid = false;
		else
			matches &= constraint_matches_node(&constraint, n);
		constraint_fini(&constraint);
	}
	return matches;
}

static void constraints_select_nodes(void **state)
{
	json_t *root = load_cases("constraint-node.json"), *test_case;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(root, "cases"), i, test_case) {
		const json_t *constraints = json_object_get(test_case, "constraints");
		Pb__Node *n = node_from_json(json_object_get(test_case, "node"));
		bool valid, matches = satisfies_constraints(constraints, n, &valid);
		json_t *expected = json_object_get(test_case, "match");

		if (sw_streq(string_field(test_case, "expect"), "err"))
			assert_false(valid);
		else if (matches != json_is_true(expected))
			fail_msg("case %zu (%s): unexpected match result %d", i,
				 json_string_value(json_array_get(constraints, 0)), matches);
		msg_free(&n->base);
	}
	json_decref(root);
}

static void our_extended_constraint_operators_work(void **state)
{
	static const struct {
		const char *expr;
		bool valid, matches;
	} cases[] = {
		{"node.labels.zone in (a, b)", true, true},
		{"node.labels.zone in (b)", true, false},
		{"node.labels.zone notin (b, c)", true, true},
		{"has node.labels.zone", true, true},
		{"!has node.labels.zone", true, false},
		{"!has node.labels.other", true, true},
		{"!has node.ip", true, false},
		{"_key == a", true, false},
		{" == a", false, false},
		{"node.labels.zone ==  ", false, false},
		{"node.labels.zone in a, b", false, false},
		{"node.labels.zone in ()", false, false},
		{"has ", false, false},
	};
	Pb__Node *n = new_node();

	(void)state;
	msg_kv_set(&n->spec->labels, &n->spec->n_labels, "zone", "a");
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct constraint constraint = {0};

		assert_int_equal(constraint_parse(cases[i].expr, &constraint, NULL) == 0,
				 cases[i].valid);
		if (cases[i].valid)
			assert_int_equal(constraint_matches_node(&constraint, n), cases[i].matches);
		constraint_fini(&constraint);
	}
	/* A misspelled key passes the parser, but constraint_check_key refuses it. */
	struct constraint constraint;
	struct sw_error err;
	assert_int_equal(constraint_parse("node.lables.zone == a", &constraint, &err), 0);
	assert_int_equal(constraint_check_key(&constraint, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "node.lables.zone"));
	constraint_fini(&constraint);
	msg_free(&n->base);
}

static bool node_matches(const Pb__Node *n, const char *text)
{
	struct constraint constraint;
	bool matches;

	assert_int_equal(constraint_parse(text, &constraint, NULL), 0);
	matches = constraint_matches_node(&constraint, n);
	constraint_fini(&constraint);
	return matches;
}

static void equality_constraints_do_not_match_a_node_without_a_description(void **state)
{
	static const char *const constraints[] = {
		"node.hostname == a",          "node.ip == 10.0.0.1", "node.platform.os == linux",
		"node.platform.arch == amd64", "node.labels.a == b",  "engine.labels.a == b"};
	Pb__NodeDescription empty_description = PB__NODE_DESCRIPTION__INIT;
	Pb__Node n = PB__NODE__INIT;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(constraints); i++) {
		n.description = NULL;
		assert_false(node_matches(&n, constraints[i]));
		n.description = &empty_description;
		assert_false(node_matches(&n, constraints[i]));
	}
}

static void an_invalid_subnet_matches_no_address(void **state)
{
	sw_autofree char *overlong_constraint = sw_asprintf("node.ip == %0200d/0", 1);
	Pb__Node *n = new_node();

	(void)state;
	msg_set_str(&n->description->address, "10.0.0.1");
	assert_true(node_matches(n, "node.ip == 0.0.0.0/0"));
	assert_false(node_matches(n, "node.ip == any/0"));
	assert_false(node_matches(n, overlong_constraint));
	msg_free(&n->base);
}

/* ---- placement ---- */

struct fixture {
	struct store *store;
	struct sched *sched;
	struct store_watcher watcher;
	uint64_t last_index; /* the index of the last committed transaction */
	uint64_t last_task_id;
	const char *node_names[16]; /* entry i belongs to the node with ID i + 1 */
	size_t n_nodes;
	const char *service_names[8];
	size_t n_services;
	uint64_t first_new_task_id; /* the ID of the first task that the current step created */
};

static void watcher_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)index;
	sched_on_change(((struct fixture *)arg)->sched, c);
}

static void commit(struct fixture *f, struct store_tx *tx)
{
	struct sw_error err = {0};
	uint8_t *packed;
	size_t packed_len = store_tx_pack(tx, &packed);

	if (store_apply(f->store, ++f->last_index, packed, packed_len, &err) != 0)
		fail_msg("%s", err.msg);
	free(packed);
	store_tx_free(tx);
}

static uint64_t find_id(const char *const *names, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(names[i], name))
			return i + 1;
	fail_msg("unknown node or service: %s", name);
	return 0;
}

static uint64_t find_node_id(const struct fixture *f, const char *name)
{
	return find_id(f->node_names, f->n_nodes, name);
}

static uint64_t find_service_id(const struct fixture *f, const char *name)
{
	return find_id(f->service_names, f->n_services, name);
}

static Pb__Resources *resources_from_json(const json_t *json)
{
	Pb__Resources *out = sw_new(Pb__Resources);
	const char *kind;
	json_t *value, *name;
	size_t i;

	pb__resources__init(out);
	out->nano_cpus = (uint64_t)json_integer_value(json_object_get(json, "nano_cpus"));
	out->memory = (uint64_t)json_integer_value(json_object_get(json, "memory_bytes"));
	json_object_foreach (json_object_get(json, "generic"), kind, value) {
		size_t n_resources = json_is_array(value) ? json_array_size(value) : 1;

		for (i = 0; i < n_resources; i++) {
			Pb__GenericResource *g = sw_new(Pb__GenericResource);

			pb__generic_resource__init(g);
			msg_set_str(&g->kind, kind);
			name = json_array_get(value, i);
			if (name != NULL)
				msg_set_str(&g->value, json_string_value(name));
			else
				g->amount = (uint64_t)json_integer_value(value);
			msg_add(&out->generic, &out->n_generic, g);
		}
	}
	return out;
}

static void add_node(struct fixture *f, const json_t *json)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Node *n = node_from_json(json);
	const char *availability = string_field(json, "availability");

	f->node_names[f->n_nodes++] = string_field(json, "id");
	n->id = f->n_nodes;
	n->state = sw_streq(string_field(json, "state"), "ready") ? PB__NODE_STATE__NODE_READY
								  : PB__NODE_STATE__NODE_UNKNOWN;
	n->spec->availability = sw_streq(availability, "drain")   ? PB__AVAILABILITY__DRAIN
				: sw_streq(availability, "pause") ? PB__AVAILABILITY__PAUSE
								  : PB__AVAILABILITY__ACTIVE;
	n->description->resources = resources_from_json(json_object_get(json, "resources"));
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	commit(f, tx);
}

static void add_ports(Pb__Revision *r, const json_t *ports)
{
	size_t i;
	json_t *p;

	json_array_foreach (ports, i, p) {
		Pb__PortConfig *port = sw_new(Pb__PortConfig);
		const char *s = json_string_value(p);

		pb__port_config__init(port);
		port->mode = PB__PUBLISH_MODE__PUBLISH_HOST;
		port->target = port->published = (uint32_t)strtoul(s, NULL, 10);
		port->protocol = sw_ends_with(s, "udp") ? PB__PROTOCOL__UDP : PB__PROTOCOL__TCP;
		msg_add(&r->ports, &r->n_ports, port);
	}
}

/*
 * These tests need no service objects, so a service is represented only by its revision (a version
 * of its task spec). The revision's ID doubles as the service's ID.
 */
static void add_service(struct fixture *f, const char *name, const json_t *json)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Revision *r = sw_new(Pb__Revision);
	Pb__Placement *p = sw_new(Pb__Placement);
	size_t i;
	json_t *item;

	f->service_names[f->n_services++] = name;
	pb__revision__init(r);
	r->id = r->service_id = f->n_services;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	pb__placement__init(p);
	r->task->placement = p;
	json_array_foreach (json_object_get(json, "constraints"), i, item)
		msg_add_str(&p->constraints, &p->n_constraints, json_string_value(item));
	json_array_foreach (json_object_get(json, "preferences"), i, item)
		msg_add_str(&p->spread, &p->n_spread, json_string_value(item));
	p->max_replicas_per_node =
		(uint64_t)json_integer_value(json_object_get(json, "max_replicas"));
	if (json_object_get(json, "reservations") != NULL)
		r->task->reservations = resources_from_json(json_object_get(json, "reservations"));

	add_ports(r, json_object_get(json, "host_ports"));
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	commit(f, tx);
}

static Pb__Task *add_task(struct fixture *f, struct store_tx *tx, uint64_t service_id,
			  uint64_t node_id)
{
	Pb__Task *t = sw_new(Pb__Task);

	pb__task__init(t);
	t->id = ++f->last_task_id;
	t->service_id = t->revision_id = service_id;
	t->node_id = node_id;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	t->state = node_id != 0 ? PB__TASK_STATE__TASK_RUNNING : PB__TASK_STATE__TASK_PENDING;
	return store_tx_create(tx, PB__KIND__KIND_TASK, t);
}

static void run_scheduler(struct fixture *f)
{
	struct store_tx *tx = store_tx_new(f->store, 1000);

	sched_run(f->sched, tx, 1000);
	commit(f, tx);
}

static void add_running_tasks(struct fixture *f, const json_t *given)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	const char *service, *node;
	json_t *per_node, *count;

	json_object_foreach (json_object_get(given, "running"), service, per_node) {
		json_object_foreach (per_node, node, count) {
			for (json_int_t i = 0; i < json_integer_value(count); i++)
				add_task(f, tx, find_service_id(f, service), find_node_id(f, node));
		}
	}
	commit(f, tx);
}

static void run_actions(struct fixture *f, const json_t *actions, const json_t *outcome)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	const char *service;
	json_t *count;

	f->first_new_task_id = f->last_task_id + 1;
	json_object_foreach (json_object_get(actions, "create"), service, count) {
		for (json_int_t i = 0; i < json_integer_value(count); i++)
			add_task(f, tx, find_service_id(f, service), 0);
	}
	commit(f, tx);
	if (json_object_get(actions, "add_node") != NULL)
		add_node(f, json_object_get(actions, "add_node"));
	run_scheduler(f);
	json_object_foreach (json_object_get(actions, "create_and_fail"), service, count) {
		for (json_int_t i = 0; i < json_integer_value(count); i++) {
			json_t *expected_node =
				json_array_get(json_object_get(outcome, "sequence"), (size_t)i);
			Pb__Task *t;

			tx = store_tx_new(f->store, 1);
			add_task(f, tx, find_service_id(f, service), 0);
			commit(f, tx);
			run_scheduler(f);
			tx = store_tx_new(f->store, 1);
			t = store_tx_edit(tx, PB__KIND__KIND_TASK, f->last_task_id);
			assert_string_equal(f->node_names[t->node_id - 1],
					    json_string_value(expected_node));
			t->state = PB__TASK_STATE__TASK_FAILED;
			t->state_ms = 1000;
			commit(f, tx);
		}
	}
}

static json_int_t count_tasks(const struct fixture *f, const char *service, uint64_t node_id,
			      bool new_only)
{
	struct store_iter it = {0};
	json_int_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(f->store, find_service_id(f, service), &it)) != NULL;)
		n += t->node_id == node_id && (!new_only || t->id >= f->first_new_task_id);
	return n;
}

static int cmp_int(const void *a, const void *b)
{
	return *(const int *)a - *(const int *)b;
}

/*
 * Checks the number of tasks per node. `key` is a service's name; with the suffix "_new", only the
 * tasks that this step created are counted.
 */
static void check_counts(const struct fixture *f, const char *key, const json_t *expected)
{
	bool new_only = sw_ends_with(key, "_new");
	sw_autofree char *service = sw_strndup(key, strlen(key) - (new_only ? 4 : 0));
	json_t *counts = json_object_get(expected, "counts"), *count;
	json_t *sorted_counts = json_object_get(expected, "sorted_counts");
	const char *node_name;
	int actual[16];
	size_t n_actual = 0, i;

	json_object_foreach (counts, node_name, count) {
		assert_int_equal(count_tasks(f, service, find_node_id(f, node_name), new_only),
				 json_integer_value(count));
	}
	/* Each key in "sum" is a list of node names joined by "+". */
	json_object_foreach (json_object_get(expected, "sum"), node_name, count) {
		char **node_names = sw_strv_split(node_name, '+');
		json_int_t sum = 0;

		for (i = 0; node_names[i] != NULL; i++)
			sum += count_tasks(f, service, find_node_id(f, node_names[i]), new_only);
		assert_int_equal(sum, json_integer_value(count));
		sw_strv_free(node_names);
	}
	for (i = 0; sorted_counts != NULL && i < f->n_nodes; i++) {
		actual[n_actual] = (int)count_tasks(f, service, i + 1, new_only);
		n_actual += actual[n_actual] > 0;
	}
	qsort(actual, n_actual, sizeof *actual, cmp_int);
	json_array_foreach (sorted_counts, i, count)
		assert_int_equal(actual[i], json_integer_value(count));
}

static void check_pending(const struct fixture *f, const json_t *outcome)
{
	json_int_t n_pending = 0;
	struct store_iter it = {0};
	json_t *fragment;
	size_t i;

	for (const Pb__Task *t; (t = store_next_node_task(f->store, 0, &it)) != NULL;) {
		if (t->id < f->first_new_task_id)
			continue;
		n_pending++;
		if (json_object_get(outcome, "error") != NULL)
			assert_string_equal(t->message, string_field(outcome, "error"));
		if (json_object_get(outcome, "error_starts") != NULL)
			assert_non_null(
				sw_skip_prefix(t->message, string_field(outcome, "error_starts")));
		json_array_foreach (json_object_get(outcome, "error_has"), i, fragment)
			assert_non_null(strstr(t->message, json_string_value(fragment)));
	}
	assert_int_equal(n_pending, json_integer_value(json_object_get(outcome, "pending")));
}

static void run_step(struct fixture *f, const json_t *step)
{
	json_t *outcome = json_object_get(step, "expect"), *expected_counts;
	const char *key;

	add_running_tasks(f, json_object_get(step, "given"));
	run_actions(f, json_object_get(step, "do"), outcome);
	json_object_foreach (outcome, key, expected_counts) {
		if (json_is_object(expected_counts))
			check_counts(f, key, expected_counts);
		if (sw_streq(key, "different_nodes")) {
			/* Services a and b have one task each, and no node may have both. */
			for (size_t i = 0; i < f->n_nodes; i++)
				assert_true(count_tasks(f, "a", i + 1, false) +
						    count_tasks(f, "b", i + 1, false) <=
					    1);
		}
	}
	if (json_object_get(outcome, "pending") != NULL)
		check_pending(f, outcome);
}

static void fixture_init(struct fixture *f, const json_t *test_case)
{
	const char *name;
	json_t *item;
	size_t i;

	f->store = store_new();
	f->sched = sched_new(f->store);
	f->watcher = (struct store_watcher){.on_change = watcher_on_change, .arg = f};
	store_watch(f->store, &f->watcher);
	json_array_foreach (json_object_get(test_case, "nodes"), i, item)
		add_node(f, item);
	json_object_foreach (json_object_get(test_case, "services"), name, item)
		add_service(f, name, item);
}

static void fixture_fini(struct fixture *f)
{
	sched_free(f->sched);
	store_free(f->store);
}

static void run_case(const json_t *test_case)
{
	struct fixture f = {0};
	json_t *step;
	size_t i;

	fixture_init(&f, test_case);
	json_array_foreach (json_object_get(test_case, "steps"), i, step)
		run_step(&f, step);
	fixture_fini(&f);
}

static void tasks_are_placed_as_in_swarmkit(void **state)
{
	json_t *root = load_cases("placement.json"), *test_case;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(root, "cases"), i, test_case) {
		print_message("%s\n", string_field(test_case, "name"));
		run_case(test_case);
	}
	json_decref(root);
}

/* ---- our own cases ---- */

static json_t *parse_case(const char *text)
{
	json_error_t err;
	json_t *j = json_loads(text, 0, &err);

	if (j == NULL)
		fail_msg("%s", err.text);
	return j;
}

/*
 * Adds a task to the first service and returns its ID. The task runs on `node_id`, or is pending if
 * `node_id` is 0.
 */
static uint64_t commit_new_task(struct fixture *f, uint64_t node_id)
{
	struct store_tx *tx = store_tx_new(f->store, 1);

	add_task(f, tx, 1, node_id);
	commit(f, tx);
	return f->last_task_id;
}

/* `moving` marks a task that will be stopped once its replacement is running on another node. */
static void set_task_state(struct fixture *f, uint64_t task_id, Pb__TaskState desired,
			   Pb__TaskState state, bool moving)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, task_id);

	t->desired = desired;
	t->state = state;
	t->moving = moving;
	commit(f, tx);
}

static uint64_t node_of_task(const struct fixture *f, uint64_t task_id)
{
	return store_task(f->store, task_id)->node_id;
}

static void a_generic_resource_belongs_to_one_task(void **state)
{
	json_t *test_case = parse_case(
		"{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\","
		"  \"resources\": {\"generic\": {\"gpu\": 1}}}],"
		" \"services\": {\"a\": {\"reservations\": {\"generic\": {\"gpu\": 1}}}}}");
	struct fixture f = {0};
	uint64_t first_id, second_id;

	(void)state;
	fixture_init(&f, test_case);
	first_id = commit_new_task(&f, 0);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, first_id), 1);
	second_id = commit_new_task(&f, 0);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, second_id), 0);
	set_task_state(&f, first_id, PB__TASK_STATE__TASK_SHUTDOWN, PB__TASK_STATE__TASK_SHUTDOWN,
		       /* moving */ false);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, second_id), 1);
	fixture_fini(&f);
	json_decref(test_case);
}

static void tasks_that_are_placed_together_get_different_named_resources(void **state)
{
	json_t *test_case = parse_case(
		"{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\","
		"  \"resources\": {\"generic\": {\"gpu\": [\"x\", \"y\"]}}}],"
		" \"services\": {\"a\": {\"reservations\": {\"generic\": {\"gpu\": 1}}}}}");
	struct fixture f = {0};
	const Pb__Task *first, *second;
	uint64_t first_id, second_id;

	(void)state;
	fixture_init(&f, test_case);
	first_id = commit_new_task(&f, 0);
	second_id = commit_new_task(&f, 0);
	run_scheduler(&f);
	first = store_task(f.store, first_id);
	second = store_task(f.store, second_id);
	assert_int_equal(first->n_generic_resources, 1);
	assert_int_equal(second->n_generic_resources, 1);
	assert_string_not_equal(first->generic_resources[0]->value,
				second->generic_resources[0]->value);
	fixture_fini(&f);
	json_decref(test_case);
}

/*
 * Node A has two stopping tasks, and node B has one running task. The stopping tasks will soon
 * exit, so the next task goes to A.
 */
static void a_stopping_task_counts_for_less_than_a_running_one(void **state)
{
	json_t *test_case = parse_case("{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\"},"
				       "            {\"id\": \"B\", \"state\": \"ready\"}],"
				       " \"services\": {\"a\": {}}}");
	struct fixture f = {0};
	uint64_t next_id;

	(void)state;
	fixture_init(&f, test_case);
	for (int i = 0; i < 2; i++)
		set_task_state(&f, commit_new_task(&f, 1), PB__TASK_STATE__TASK_SHUTDOWN,
			       PB__TASK_STATE__TASK_RUNNING, /* moving */ false);
	commit_new_task(&f, 2);
	next_id = commit_new_task(&f, 0);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, next_id), 1);
	fixture_fini(&f);
	json_decref(test_case);
}

static void a_moving_task_does_not_count_toward_max_replicas(void **state)
{
	json_t *test_case = parse_case("{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\"}],"
				       " \"services\": {\"a\": {\"max_replicas\": 1}}}");
	struct fixture f = {0};
	uint64_t first_id, next_id;

	(void)state;
	fixture_init(&f, test_case);
	first_id = commit_new_task(&f, 1);
	next_id = commit_new_task(&f, 0);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, next_id), 0);
	set_task_state(&f, first_id, PB__TASK_STATE__TASK_RUNNING, PB__TASK_STATE__TASK_RUNNING,
		       /* moving */ true);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, next_id), 1);
	fixture_fini(&f);
	json_decref(test_case);
}

/*
 * Resources are freed when a task has exited, not when it is asked to stop. The waiting task must
 * get the resources even if the scheduler runs between the stop request and the exit.
 */
static void freed_resources_go_to_a_waiting_task(void **state)
{
	json_t *test_case =
		parse_case("{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\","
			   "  \"resources\": {\"memory_bytes\": 100}}],"
			   " \"services\": {\"a\": {\"reservations\": {\"memory_bytes\": 100}}}}");
	struct fixture f = {0};
	uint64_t first_id, next_id;

	(void)state;
	fixture_init(&f, test_case);
	first_id = commit_new_task(&f, 1);
	next_id = commit_new_task(&f, 0);
	run_scheduler(&f);
	set_task_state(&f, first_id, PB__TASK_STATE__TASK_SHUTDOWN, PB__TASK_STATE__TASK_RUNNING,
		       /* moving */ false);
	run_scheduler(&f);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, next_id), 0);
	set_task_state(&f, first_id, PB__TASK_STATE__TASK_SHUTDOWN, PB__TASK_STATE__TASK_SHUTDOWN,
		       /* moving */ false);
	run_scheduler(&f);
	assert_int_equal(node_of_task(&f, next_id), 1);
	fixture_fini(&f);
	json_decref(test_case);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(constraints_are_parsed_and_matched),
		cmocka_unit_test(constraints_select_nodes),
		cmocka_unit_test(our_extended_constraint_operators_work),
		cmocka_unit_test(equality_constraints_do_not_match_a_node_without_a_description),
		cmocka_unit_test(an_invalid_subnet_matches_no_address),
		cmocka_unit_test(tasks_are_placed_as_in_swarmkit),
		cmocka_unit_test(a_generic_resource_belongs_to_one_task),
		cmocka_unit_test(tasks_that_are_placed_together_get_different_named_resources),
		cmocka_unit_test(a_stopping_task_counts_for_less_than_a_running_one),
		cmocka_unit_test(a_moving_task_does_not_count_toward_max_replicas),
		cmocka_unit_test(freed_resources_go_to_a_waiting_task),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
