// links: leader
/* Tests constraints and placement against SwarmKit's cases, and then against our own. */
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/constraint.h"
#include "manager/sched/sched.h"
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
	sw_autofree char *path = sw_asprintf("%s/sched/%s", SW_CASES, name);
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

static bool expects_ok(const json_t *c)
{
	return sw_streq(string_field(c, "expect"), "ok");
}

/* ---- constraints ---- */

static void constraints_parse_and_match(void **state)
{
	json_t *root = load_cases("constraint-parse.json"), *c;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(root, "cases"), i, c) {
		struct constraint constraint = {0};
		int rc = constraint_parse(string_field(c, "input"), &constraint, NULL);

		if ((rc == 0) != expects_ok(c))
			fail_msg("%s: %d", string_field(c, "input"), rc);
		if (rc == 0 && json_object_get(c, "match") != NULL)
			assert_int_equal(
				constraint_matches_value(&constraint, string_field(c, "value")),
				json_is_true(json_object_get(c, "match")));
		constraint_fini(&constraint);
	}
	json_decref(root);
}

static void set_labels(const json_t *object, Pb__KeyValue ***kv, size_t *n)
{
	const char *key;
	json_t *v;

	json_object_foreach ((json_t *)object, key, v) {
		msg_kv_set(kv, n, key, json_string_value(v));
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

static Pb__Node *node_of_case(const json_t *c)
{
	Pb__Node *n = new_node();

	n->id = 1; /* nodeid-1 */
	n->role = sw_streq(string_field(c, "role"), "manager") ? PB__NODE_ROLE__MANAGER
							       : PB__NODE_ROLE__WORKER;
	msg_set_str(&n->description->hostname, string_field(c, "hostname"));
	msg_set_str(&n->description->address, string_field(c, "addr"));
	msg_set_str(&n->description->platform->os, string_field(c, "os"));
	msg_set_str(&n->description->platform->arch, string_field(c, "arch"));
	set_labels(json_object_get(c, "labels"), &n->spec->labels, &n->spec->n_labels);
	set_labels(json_object_get(c, "engine_labels"), &n->description->engine_labels,
		   &n->description->n_engine_labels);
	return n;
}

/* IDs in the cases are words; ours are numbers. */
static char *with_our_id(const char *expr)
{
	const char *at = strstr(expr, "nodeid-1");

	if (at == NULL)
		return sw_strdup(expr);
	return sw_asprintf("%.*s%s%s", (int)(at - expr), expr, sw_id(1).s, at + 8);
}

static bool satisfies_constraints(const json_t *constraints, const Pb__Node *n, bool *ret_valid)
{
	bool ok = true;
	size_t i;
	json_t *item;

	*ret_valid = true;
	json_array_foreach (constraints, i, item) {
		sw_autofree char *expr = with_our_id(json_string_value(item));
		struct constraint constraint = {0};

		if (constraint_parse(expr, &constraint, NULL) != 0)
			*ret_valid = false;
		else
			ok &= constraint_matches_node(&constraint, n);
		constraint_fini(&constraint);
	}
	return ok;
}

static void constraints_choose_nodes(void **state)
{
	json_t *root = load_cases("constraint-node.json"), *c;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(root, "cases"), i, c) {
		const json_t *list = json_object_get(c, "constraints");
		Pb__Node *n = node_of_case(json_object_get(c, "node"));
		bool valid, ok = satisfies_constraints(list, n, &valid);
		json_t *want = json_object_get(c, "match");

		if (sw_streq(string_field(c, "expect"), "err"))
			assert_false(valid);
		else if (ok != json_is_true(want))
			fail_msg("case %zu: %s: %d", i, json_string_value(json_array_get(list, 0)),
				 ok);
		msg_free(&n->base);
	}
	json_decref(root);
}

static void our_extended_constraint_operators_work(void **state)
{
	static const struct {
		const char *expr;
		bool valid, ok;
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
			assert_int_equal(constraint_matches_node(&constraint, n), cases[i].ok);
		constraint_fini(&constraint);
	}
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

static void a_node_that_has_not_described_itself_matches_no_value(void **state)
{
	static const char *const constraints[] = {
		"node.hostname == a",          "node.ip == 10.0.0.1", "node.platform.os == linux",
		"node.platform.arch == amd64", "node.labels.a == b",  "engine.labels.a == b"};
	Pb__NodeDescription empty = PB__NODE_DESCRIPTION__INIT;
	Pb__Node n = PB__NODE__INIT;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(constraints); i++) {
		n.description = NULL;
		assert_false(node_matches(&n, constraints[i]));
		n.description = &empty;
		assert_false(node_matches(&n, constraints[i]));
	}
}

static void an_invalid_subnet_matches_no_address(void **state)
{
	sw_autofree char *overlong = sw_asprintf("node.ip == %0200d/0", 1);
	Pb__Node *n = new_node();

	(void)state;
	msg_set_str(&n->description->address, "10.0.0.1");
	assert_true(node_matches(n, "node.ip == 0.0.0.0/0"));
	assert_false(node_matches(n, "node.ip == any/0"));
	assert_false(node_matches(n, overlong));
	msg_free(&n->base);
}

/* ---- placement ---- */

struct world {
	struct store *store;
	struct sched *sched;
	struct store_watcher watcher;
	uint64_t index, next_task;
	const char *nodes[16]; /* nodes[i] is the name of the node with ID i + 1 */
	size_t n_nodes;
	const char *services[8];
	size_t n_services;
	uint64_t first_new_task; /* the ID of the first task that the current step created */
};

static void world_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)index;
	sched_on_change(((struct world *)arg)->sched, c);
}

static void commit(struct world *w, struct store_tx *tx)
{
	struct sw_error err = {0};
	uint8_t *p;
	size_t n = store_tx_pack(tx, &p);

	if (store_apply(w->store, ++w->index, p, n, &err) != 0)
		fail_msg("%s", err.msg);
	free(p);
	store_tx_free(tx);
}

static uint64_t find_id(const char *const *names, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(names[i], name))
			return i + 1;
	fail_msg("no %s", name);
	return 0;
}

static uint64_t node_id(const struct world *w, const char *name)
{
	return find_id(w->nodes, w->n_nodes, name);
}

static uint64_t service_id(const struct world *w, const char *name)
{
	return find_id(w->services, w->n_services, name);
}

static Pb__Resources *resources_of(const json_t *r)
{
	Pb__Resources *out = sw_new(Pb__Resources);
	const char *kind;
	json_t *value, *name;
	size_t i;

	pb__resources__init(out);
	out->nano_cpus = (uint64_t)json_integer_value(json_object_get(r, "nano_cpus"));
	out->memory = (uint64_t)json_integer_value(json_object_get(r, "memory_bytes"));
	json_object_foreach (json_object_get(r, "generic"), kind, value) {
		size_t n = json_is_array(value) ? json_array_size(value) : 1;

		for (i = 0; i < n; i++) {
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

static void add_node(struct world *w, const json_t *j)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Node *n = node_of_case(j);
	const char *availability = string_field(j, "availability");

	w->nodes[w->n_nodes++] = string_field(j, "id");
	n->id = w->n_nodes;
	n->state = sw_streq(string_field(j, "state"), "ready") ? PB__NODE_STATE__NODE_READY
							       : PB__NODE_STATE__NODE_UNKNOWN;
	n->spec->availability = sw_streq(availability, "drain")   ? PB__AVAILABILITY__DRAIN
				: sw_streq(availability, "pause") ? PB__AVAILABILITY__PAUSE
								  : PB__AVAILABILITY__ACTIVE;
	n->description->resources = resources_of(json_object_get(j, "resources"));
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	commit(w, tx);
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

/* A service's revision has the same ID as the service. */
static void add_service(struct world *w, const char *name, const json_t *j)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Revision *r = sw_new(Pb__Revision);
	Pb__Placement *p = sw_new(Pb__Placement);
	size_t i;
	json_t *item;

	w->services[w->n_services++] = name;
	pb__revision__init(r);
	r->id = r->service_id = w->n_services;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	pb__placement__init(p);
	r->task->placement = p;
	json_array_foreach (json_object_get(j, "constraints"), i, item)
		msg_add_str(&p->constraints, &p->n_constraints, json_string_value(item));
	json_array_foreach (json_object_get(j, "preferences"), i, item)
		msg_add_str(&p->spread, &p->n_spread, json_string_value(item));
	p->max_replicas_per_node = (uint64_t)json_integer_value(json_object_get(j, "max_replicas"));
	if (json_object_get(j, "reservations") != NULL)
		r->task->reservations = resources_of(json_object_get(j, "reservations"));

	add_ports(r, json_object_get(j, "host_ports"));
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	commit(w, tx);
}

static Pb__Task *add_task(struct world *w, struct store_tx *tx, uint64_t service, uint64_t node)
{
	Pb__Task *t = sw_new(Pb__Task);

	pb__task__init(t);
	t->id = ++w->next_task;
	t->service_id = t->revision_id = service;
	t->node_id = node;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	t->state = node != 0 ? PB__TASK_STATE__TASK_RUNNING : PB__TASK_STATE__TASK_PENDING;
	return store_tx_create(tx, PB__KIND__KIND_TASK, t);
}

static void run_scheduler(struct world *w)
{
	struct store_tx *tx = store_tx_new(w->store, 1000);

	sched_run(w->sched, tx, 1000);
	commit(w, tx);
}

static void add_given_tasks(struct world *w, const json_t *given)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	const char *svc, *node;
	json_t *per_node, *n;

	json_object_foreach (json_object_get(given, "running"), svc, per_node) {
		json_object_foreach (per_node, node, n) {
			for (json_int_t i = 0; i < json_integer_value(n); i++)
				add_task(w, tx, service_id(w, svc), node_id(w, node));
		}
	}
	commit(w, tx);
}

static void run_actions(struct world *w, const json_t *actions, const json_t *expect)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	const char *svc;
	json_t *n;

	w->first_new_task = w->next_task + 1;
	json_object_foreach (json_object_get(actions, "create"), svc, n) {
		for (json_int_t i = 0; i < json_integer_value(n); i++)
			add_task(w, tx, service_id(w, svc), 0);
	}
	commit(w, tx);
	if (json_object_get(actions, "add_node") != NULL)
		add_node(w, json_object_get(actions, "add_node"));
	run_scheduler(w);
	json_object_foreach (json_object_get(actions, "create_and_fail"), svc, n) {
		for (json_int_t i = 0; i < json_integer_value(n); i++) {
			json_t *want =
				json_array_get(json_object_get(expect, "sequence"), (size_t)i);
			Pb__Task *t;

			tx = store_tx_new(w->store, 1);
			add_task(w, tx, service_id(w, svc), 0);
			commit(w, tx);
			run_scheduler(w);
			tx = store_tx_new(w->store, 1);
			t = store_tx_edit(tx, PB__KIND__KIND_TASK, w->next_task);
			assert_string_equal(w->nodes[t->node_id - 1], json_string_value(want));
			t->state = PB__TASK_STATE__TASK_FAILED;
			t->state_ms = 1000;
			commit(w, tx);
		}
	}
}

static json_int_t count_tasks(const struct world *w, const char *service, uint64_t node,
			      bool new_only)
{
	struct store_iter it = {0};
	json_int_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, service_id(w, service), &it)) != NULL;)
		n += t->node_id == node && (!new_only || t->id >= w->first_new_task);
	return n;
}

static int cmp_int(const void *a, const void *b)
{
	return *(const int *)a - *(const int *)b;
}

static void check_counts(const struct world *w, const char *key, const json_t *expected)
{
	bool new_only = sw_ends_with(key, "_new");
	sw_autofree char *svc = sw_strndup(key, strlen(key) - (new_only ? 4 : 0));
	json_t *counts = json_object_get(expected, "counts"), *n;
	json_t *sorted = json_object_get(expected, "sorted_counts");
	const char *node_name;
	int actual[16];
	size_t k = 0, i;

	json_object_foreach (counts, node_name, n) {
		assert_int_equal(count_tasks(w, svc, node_id(w, node_name), new_only),
				 json_integer_value(n));
	}
	json_object_foreach (json_object_get(expected, "sum"), node_name, n) {
		char **parts = sw_strv_split(node_name, '+');
		json_int_t sum = 0;

		for (i = 0; parts[i] != NULL; i++)
			sum += count_tasks(w, svc, node_id(w, parts[i]), new_only);
		assert_int_equal(sum, json_integer_value(n));
		sw_strv_free(parts);
	}
	for (i = 0; sorted != NULL && i < w->n_nodes; i++) {
		actual[k] = (int)count_tasks(w, svc, i + 1, new_only);
		k += actual[k] > 0;
	}
	qsort(actual, k, sizeof *actual, cmp_int);
	json_array_foreach (sorted, i, n)
		assert_int_equal(actual[i], json_integer_value(n));
}

static void check_pending(const struct world *w, const json_t *expect)
{
	json_int_t pending = 0;
	struct store_iter it = {0};
	json_t *part;
	size_t i;

	for (const Pb__Task *t; (t = store_next_node_task(w->store, 0, &it)) != NULL;) {
		if (t->id < w->first_new_task)
			continue;
		pending++;
		if (json_object_get(expect, "error") != NULL)
			assert_string_equal(t->message, string_field(expect, "error"));
		if (json_object_get(expect, "error_starts") != NULL)
			assert_non_null(
				sw_skip_prefix(t->message, string_field(expect, "error_starts")));
		json_array_foreach (json_object_get(expect, "error_has"), i, part)
			assert_non_null(strstr(t->message, json_string_value(part)));
	}
	assert_int_equal(pending, json_integer_value(json_object_get(expect, "pending")));
}

static void run_step(struct world *w, const json_t *step)
{
	json_t *expect = json_object_get(step, "expect"), *expected;
	const char *key;

	add_given_tasks(w, json_object_get(step, "given"));
	run_actions(w, json_object_get(step, "do"), expect);
	json_object_foreach (expect, key, expected) {
		if (json_is_object(expected))
			check_counts(w, key, expected);
		if (sw_streq(key, "different_nodes")) {
			/* Each service has one task, and the two must be on different nodes. */
			for (size_t i = 0; i < w->n_nodes; i++)
				assert_true(count_tasks(w, "a", i + 1, false) +
						    count_tasks(w, "b", i + 1, false) <=
					    1);
		}
	}
	if (json_object_get(expect, "pending") != NULL)
		check_pending(w, expect);
}

static void world_init(struct world *w, const json_t *c)
{
	const char *name;
	json_t *j;
	size_t i;

	w->store = store_new();
	w->sched = sched_new(w->store);
	w->watcher = (struct store_watcher){.on_change = world_on_change, .arg = w};
	store_watch(w->store, &w->watcher);
	json_array_foreach (json_object_get(c, "nodes"), i, j)
		add_node(w, j);
	json_object_foreach (json_object_get(c, "services"), name, j)
		add_service(w, name, j);
}

static void world_fini(struct world *w)
{
	sched_free(w->sched);
	store_free(w->store);
}

static void run_case(const json_t *c)
{
	struct world w = {0};
	json_t *j;
	size_t i;

	world_init(&w, c);
	json_array_foreach (json_object_get(c, "steps"), i, j)
		run_step(&w, j);
	world_fini(&w);
}

static void tasks_are_placed_as_in_swarmkit(void **state)
{
	json_t *root = load_cases("placement.json"), *c;
	size_t i;

	(void)state;
	json_array_foreach (json_object_get(root, "cases"), i, c) {
		print_message("%s\n", string_field(c, "name"));
		run_case(c);
	}
	json_decref(root);
}

/* ---- our own cases ---- */

static json_t *parse_scenario(const char *text)
{
	json_error_t err;
	json_t *j = json_loads(text, 0, &err);

	if (j == NULL)
		fail_msg("%s", err.text);
	return j;
}

/*
 * Adds a runnable task to the first service and returns its ID. If `node` is 0, the task is not
 * placed.
 */
static uint64_t add_one_task(struct world *w, uint64_t node)
{
	struct store_tx *tx = store_tx_new(w->store, 1);

	add_task(w, tx, 1, node);
	commit(w, tx);
	return w->next_task;
}

static void set_task_state(struct world *w, uint64_t task, Pb__TaskState desired,
			   Pb__TaskState state, bool moving)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, task);

	t->desired = desired;
	t->state = state;
	t->moving = moving;
	commit(w, tx);
}

static uint64_t node_of_task(const struct world *w, uint64_t task)
{
	return store_task(w->store, task)->node_id;
}

static void a_named_resource_belongs_to_one_task(void **state)
{
	json_t *scenario = parse_scenario(
		"{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\","
		"  \"resources\": {\"generic\": {\"gpu\": 1}}}],"
		" \"services\": {\"a\": {\"reservations\": {\"generic\": {\"gpu\": 1}}}}}");
	struct world w = {0};
	uint64_t first, second;

	(void)state;
	world_init(&w, scenario);
	first = add_one_task(&w, 0);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, first), 1);
	second = add_one_task(&w, 0);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, second), 0);
	set_task_state(&w, first, PB__TASK_STATE__TASK_SHUTDOWN, PB__TASK_STATE__TASK_SHUTDOWN,
		       false);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, second), 1);
	world_fini(&w);
	json_decref(scenario);
}

static void tasks_placed_in_one_pass_get_different_named_resources(void **state)
{
	json_t *scenario = parse_scenario(
		"{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\","
		"  \"resources\": {\"generic\": {\"gpu\": [\"x\", \"y\"]}}}],"
		" \"services\": {\"a\": {\"reservations\": {\"generic\": {\"gpu\": 1}}}}}");
	struct world w = {0};
	const Pb__Task *first, *second;
	uint64_t first_id, second_id;

	(void)state;
	world_init(&w, scenario);
	first_id = add_one_task(&w, 0);
	second_id = add_one_task(&w, 0);
	run_scheduler(&w);
	first = store_task(w.store, first_id);
	second = store_task(w.store, second_id);
	assert_int_equal(first->n_claims, 1);
	assert_int_equal(second->n_claims, 1);
	assert_string_not_equal(first->claims[0]->value, second->claims[0]->value);
	world_fini(&w);
	json_decref(scenario);
}

/* Stopping tasks will soon exit, so the next task is placed on the node with fewer running ones. */
static void stopping_tasks_count_for_less_than_running_ones(void **state)
{
	json_t *scenario = parse_scenario("{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\"},"
					  "            {\"id\": \"B\", \"state\": \"ready\"}],"
					  " \"services\": {\"a\": {}}}");
	struct world w = {0};
	uint64_t next;

	(void)state;
	world_init(&w, scenario);
	for (int i = 0; i < 2; i++)
		set_task_state(&w, add_one_task(&w, 1), PB__TASK_STATE__TASK_SHUTDOWN,
			       PB__TASK_STATE__TASK_RUNNING, false);
	add_one_task(&w, 2);
	next = add_one_task(&w, 0);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, next), 1);
	world_fini(&w);
	json_decref(scenario);
}

static void a_moving_task_does_not_count_towards_max_replicas(void **state)
{
	json_t *scenario = parse_scenario("{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\"}],"
					  " \"services\": {\"a\": {\"max_replicas\": 1}}}");
	struct world w = {0};
	uint64_t first, next;

	(void)state;
	world_init(&w, scenario);
	first = add_one_task(&w, 1);
	next = add_one_task(&w, 0);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, next), 0);
	set_task_state(&w, first, PB__TASK_STATE__TASK_RUNNING, PB__TASK_STATE__TASK_RUNNING, true);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, next), 1);
	world_fini(&w);
	json_decref(scenario);
}

/*
 * Resources are freed when a task has exited, not when it is asked to stop. Passes may run in
 * between.
 */
static void waiting_tasks_get_freed_resources(void **state)
{
	json_t *scenario = parse_scenario(
		"{\"nodes\": [{\"id\": \"A\", \"state\": \"ready\","
		"  \"resources\": {\"memory_bytes\": 100}}],"
		" \"services\": {\"a\": {\"reservations\": {\"memory_bytes\": 100}}}}");
	struct world w = {0};
	uint64_t first, next;

	(void)state;
	world_init(&w, scenario);
	first = add_one_task(&w, 1);
	next = add_one_task(&w, 0);
	run_scheduler(&w);
	set_task_state(&w, first, PB__TASK_STATE__TASK_SHUTDOWN, PB__TASK_STATE__TASK_RUNNING,
		       false);
	run_scheduler(&w);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, next), 0);
	set_task_state(&w, first, PB__TASK_STATE__TASK_SHUTDOWN, PB__TASK_STATE__TASK_SHUTDOWN,
		       false);
	run_scheduler(&w);
	assert_int_equal(node_of_task(&w, next), 1);
	world_fini(&w);
	json_decref(scenario);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(constraints_parse_and_match),
		cmocka_unit_test(constraints_choose_nodes),
		cmocka_unit_test(our_extended_constraint_operators_work),
		cmocka_unit_test(a_node_that_has_not_described_itself_matches_no_value),
		cmocka_unit_test(an_invalid_subnet_matches_no_address),
		cmocka_unit_test(tasks_are_placed_as_in_swarmkit),
		cmocka_unit_test(a_named_resource_belongs_to_one_task),
		cmocka_unit_test(tasks_placed_in_one_pass_get_different_named_resources),
		cmocka_unit_test(stopping_tasks_count_for_less_than_running_ones),
		cmocka_unit_test(a_moving_task_does_not_count_towards_max_replicas),
		cmocka_unit_test(waiting_tasks_get_freed_resources),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
