// links: control
// with: lib/canned.c lib/msg_text.c
/*
 * The operator "ci" is limited to the project shop. All that belongs to shop_x, or to no project,
 * carries the word "theirs", which no reply to ci may have. Each call is also made by a full operator,
 * who must get that word: this shows that there was something to hide.
 */
#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/scope/event_owners.h"
#include "manager/store/events.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"
#include "proto/local.pb-c.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"
#include "tests/lib/canned.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

enum { HOUR_MS = 3600 * 1000 };

#define OF(project)      " labels { key: \"" STACK_LABEL "\" value: " project " } "
#define TASK_SPEC(image) " task { container { image: " image " } } "
#define RUNNING          " node_id: n1 slot: 1 state: TASK_RUNNING desired: TASK_RUNNING"
#define OUR_ANONYMOUS    "anon-1svca00000000-1"
#define OUTSIDE          "is outside project shop"

static const char *const objects[] = {
	"CLUSTER id: c name: prod format_version: 7 backup_origin: here webhooks { error: theirs } "
	"http { dns_hook: theirs }",
	"OPERATOR id: ci name: ci projects: shop",
	"OPERATOR id: o2 name: theirs projects: shop_x",
	"PROJECT id: p1 name: shop given { items: \"network proxy\" }",
	"PROJECT id: p2 name: shop_x given { items: \"network shop_theirs\" }",
	"STACK id: s1 name: shop",
	"STACK id: s2 name: shop_x removed_by: theirs",
	"STACK_GENERATION id: g1 stack_id: s1 actor: ours",
	"STACK_GENERATION id: g2 stack_id: s2 actor: theirs",
	"DATA_CHANGE id: d1 project: shop number: 1 actor: ours",
	"DATA_CHANGE id: d2 project: shop_x number: 1 actor: theirs",
	"SERVICE id: 1svca00000000 stack_id: s1 revision_id: r1 spec { name: shop_x_ours replicas: "
	"1" OF("shop") TASK_SPEC("ours") "}",
	"SERVICE id: 1svcbtheirs00 stack_id: s2 revision_id: r2 spec { name: shop_x_theirs "
	"replicas: 1" OF("shop_x") TASK_SPEC("theirs") "}",
	"REVISION id: r1 service_id: 1svca00000000" TASK_SPEC("ours"),
	"REVISION id: r2 service_id: 1svcbtheirs00" TASK_SPEC("theirs"),
	"REVISION id: r3 service_id: 1svca00000000 task { network_mode: host container { } }",
	"REVISION id: r4 service_id: 1svca00000000 task { anchors { network: true } container { } "
	"}",
	"TASK id: t1 service_id: 1svca00000000 revision_id: r1 message: ours" RUNNING,
	"TASK id: t2 service_id: 1svcbtheirs00 revision_id: r2" RUNNING,
	"TASK id: t3 service_id: 1svca00000000 revision_id: r3" RUNNING,
	"TASK id: t4 service_id: 1svca00000000 revision_id: r4 anchor_task_ids: t2" RUNNING,
	"TASK id: t5 service_id: 1svca00000000 revision_id: r4 anchor_task_ids: t1" RUNNING,
	"NETWORK id: w1 stack_id: s1 spec { name: ours }",
	"NETWORK id: w2 stack_id: s2 spec { name: shop_theirs" OF("shop") "}",
	"NETWORK id: w3 stack_id: s2 spec { name: proxy labels { key: theirs } }",
	"SECRET id: e1 stack_id: s1 spec { name: ours }",
	"SECRET id: e2 spec { name: shop_theirs }",
	"CONFIG id: c1 spec { name: \"swarm-ports.shop\" }",
	"CONFIG id: c2 spec { name: \"swarm-ports.shop_x\" data: theirs }",
	"VOLUME id: v1 spec { name: shop_ours" OF("shop") "}",
	"VOLUME id: v2 spec { name: shop_x_db" OF("shop_x") "driver: theirs }",
	"VOLUME id: v3 spec { name: shop_unused" OF("shop") "}",
	"VOLUME_COPY id: y1 name: shop_ours node_id: n1",
	"VOLUME_COPY id: y2 name: \"" PROJECTS_DIR "/shop_x/files/theirs\" node_id: n1",
	"VOLUME_COPY id: y3 name: \"anon-1gonetheirs00-1\" last_user: \"shop_x_ours.1\" node_id: "
	"n1",
	"VOLUME_GROUP id: u1 primary_id: n1 members { name: shop_ours }",
	"VOLUME_GROUP id: u2 primary_id: n1 members { name: shop_x_db } problem: theirs",
	"HTTP_SITE id: 1svca00000000 rules { host: \"ours.test\" }",
	"HTTP_SITE id: 1svcbtheirs00 rules { host: \"ours.test\" path: \"/theirs\" }",
	"CERTIFICATE id: f name: theirs",
	"BACKUP_TARGET id: b spec { name: vault repository: \"/b\" node_id: n1 } origin: theirs",
	"ALERT id: a problem { name: shop_x_theirs service_id: 1svcbtheirs00 }",
	"ALERT id: a2 problem { name: n1 node_id: n1 title: theirs }",
	"EVENT id: 1 kind: volume action: restore_failed object_id: u3 message: theirs",
};

#define REQUEST_FOR(route) \
	"1\\t-\\t-\\t200\\t1\\t1\\t--\\t1\\t" route "\\thttp\\tGET\\tours.test\\n"
#define FIGURES(cpu, stack_length)                                                                \
	" values: " cpu " values: 0 values: 0 values: 0 values: 0 values: 0 values: 0 values: 0 " \
	"values: 0 values: 0 values: " stack_length

/* The agent ignores all filters. */
static const char answers[] =
	"answer Usage tasks { service_id: 1svca00000000 name: ours } tasks { service_id: "
	"1svcbtheirs00 } tasks { name: shop_theirs }\n"
	"answer Volumes volumes { name: shop_ours } volumes { name: shop_x_db users: theirs } "
	"volumes { name: shop_theirs } "
	"volumes { name: shop_unused } volumes { name: \"" OUR_ANONYMOUS
	"\" } volumes { name: \"anon-1svcbtheirs00-1\" } "
	"directories { name: \"" PROJECTS_DIR
	"/shop/files/d\" } directories { name: \"" PROJECTS_DIR "/shop_x/files/theirs\" }\n"
	"answer HttpLog lines: \"" REQUEST_FOR("ours.test/theirs") REQUEST_FOR(
		"ours.test") "theirs\"\n"
			     "answer History rows { name: shop_x_gone steps: 0 steps: "
			     "1" FIGURES("66", "6") FIGURES(
				     "44", "4") " } "
						"rows { name: shop_x_theirs_gone steps: 0" FIGURES(
							"1",
							"6") " } "
							     "marks { subject: shop_x_ours mark { "
							     "kind: deploy time_ms: 5 text: theirs "
							     "} }\n"
							     "answer Restic snapshots { id: ours "
							     "host: here time_ms: 9000000000000 "
							     "members: shop_ours } "
							     "snapshots { id: theirs host: here "
							     "time_ms: 5 } snapshots { id: theirs "
							     "host: other time_ms: 9000000000000 } "
							     "snapshots { id: theirs host: here "
							     "time_ms: 9000000000000 members: "
							     "shop_x_db }\n";

static struct {
	uv_loop_t loop;
	char *ca_cert, *ca_key;
	struct store *store;
	struct leader *leader;
	struct control *control;
	struct rpc_tls *node_tls;
	struct rpc_server *manager, *agent;
	struct rpc_channel *ci, *full;
	struct canned_state canned;
	struct sw_rand rand;
	int64_t now_ms;
} f;

/* ---- the store ---- */

static void commit(struct store_tx *tx)
{
	sw_autofree uint8_t *packed = NULL;
	size_t len;

	events_record_changes(tx, &f.rand);
	event_owners_record(tx);
	len = store_tx_pack(tx, &packed);
	assert_int_equal(store_apply(f.store, store_applied_index(f.store) + 1, packed, len, NULL),
			 0);
	store_tx_free(tx);
}

static void create(const char *text)
{
	sw_autofree char *name = sw_asprintf("KIND_%.*s", (int)strcspn(text, " "), text);
	Pb__Kind kind =
		protobuf_c_enum_descriptor_get_value_by_name(&pb__kind__descriptor, name)->value;
	struct store_tx *tx = store_tx_new(f.store, f.now_ms);

	store_tx_create(tx, kind, msg_text_read(store_kinds[kind].descriptor, strchr(text, ' ')));
	commit(tx);
}

/* Removes every object of the kinds in this range, in one transaction. */
static void remove_all(Pb__Kind first, Pb__Kind last)
{
	struct store_tx *tx = store_tx_new(f.store, f.now_ms);
	const struct store_object *o;

	for (Pb__Kind kind = first; kind <= last; kind++)
		for (struct store_iter it = {0}; (o = store_next(f.store, kind, &it)) != NULL;)
			store_tx_remove(tx, kind, o->id);
	commit(tx);
}

/* ---- calls ---- */

struct call {
	ProtobufCMessage *request;
	struct sw_buf text;    /* the replies and the status */
	void (*on_sync)(void); /* for a watch */
	bool has_ended;
};

static void add_object(struct call *c, Pb__Kind kind, ProtobufCBinaryData packed)
{
	sw_automsg ProtobufCMessage *o =
		msg_unpack(store_kinds[kind].descriptor, packed.data, packed.len);

	msg_text_append(o, &c->text);
}

static void call_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__WatchEvent *event = (const void *)m;
	const Pb__ListReply *list = (const void *)m;
	const Pb__HttpLogReply *log = (const void *)m;
	struct call *c = arg;

	(void)s;
	msg_text_append(m, &c->text);
	if (m->descriptor == &pb__list_reply__descriptor) {
		for (size_t i = 0; i < list->n_objects; i++)
			add_object(c, ((Pb__ListRequest *)c->request)->kind, list->objects[i]);
	} else if (m->descriptor == &pb__http_log_reply__descriptor) {
		sw_buf_add(&c->text, log->pages[0]->lines.data, log->pages[0]->lines.len);
	} else if (m->descriptor == &pb__watch_event__descriptor && event->id != 0) {
		add_object(c, event->kind, event->object);
	} else if (m->descriptor == &pb__watch_event__descriptor) {
		if (c->on_sync != NULL)
			c->on_sync();
		ctl_end_watch_streams(f.control, "done");
	}
}

static void call_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct call *c = arg;

	(void)s;
	if (status->code != 0)
		sw_buf_addf(&c->text, " %s %s", sw_code_name(status->code), status->msg);
	c->has_ended = true;
}

static const struct rpc_method *find_method(const struct rpc_method *m, const char *line)
{
	sw_autofree char *path = sw_asprintf(CONTROL_PATH "%.*s", (int)strcspn(line, " "), line);

	while (m->path != NULL && !sw_streq(m->path, path))
		m++;
	return m->path != NULL ? m : NULL;
}

static void begin_call(struct call *c, struct rpc_channel *caller, const char *line)
{
	static const struct rpc_stream_ops ops = {.on_message = call_on_message,
						  .on_end = call_on_end};
	const struct rpc_method *m =
		find_method(control_methods, line) ?: find_method(control_task_methods, line);
	struct rpc_stream *s = rpc_call(caller, m, 60000, &ops, c);

	SW_ASSERT(m != NULL);
	*c = (struct call){msg_text_read(m->request_type, strchrnul(line, ' ')),
			   SW_BUF_INIT(CANNED_TEXT_MAX)};
	f.canned.requests[0] = 0;
	assert_true(rpc_stream_send(s, c->request));
	rpc_stream_half_close(s);
}

/* Returns the replies, the status and, after "asked:", what the agent has received. */
static char *end_call(struct call *c)
{
	while (!c->has_ended)
		uv_run(&f.loop, UV_RUN_ONCE);
	msg_free(c->request);
	sw_buf_addf(&c->text, " asked: %s",
		    *f.canned.requests != 0 ? f.canned.requests : "nothing");
	return sw_buf_take(&c->text);
}

static void check_text(const char *line, const char *text, const char *part, bool is_expected)
{
	if ((strstr(text, part) != NULL) != is_expected)
		fail_msg("%s: %s \"%s\" in: %s", line, is_expected ? "expected" : "found", part,
			 text);
}

static void expect(struct rpc_channel *caller, const char *line, const char *part)
{
	sw_autofree char *text = NULL;
	struct call c;

	begin_call(&c, caller, line);
	text = end_call(&c);
	check_text(line, text, part, true);
	if (caller == f.ci)
		check_text(line, text, "theirs", false);
	if (strstr(text, "SW_EDENIED") != NULL)
		check_text(line, text, "asked: nothing", true);
}

/* ---- the tests ---- */

static void no_reply_has_another_projects_marker(void **state)
{
	static const char *const cases[][2] = {
		{"ClusterGet", "format_version: 7"},
		{"List kind: KIND_CLUSTER", "prod"},
		{"List kind: KIND_NODE", "program: \"ours\""},
		{"List kind: KIND_NODE ref: n1", "127.0.0.1"},
		{"List kind: KIND_OPERATOR", "name: \"ci\""},
		{"List kind: KIND_PROJECT", "network proxy"},
		{"List kind: KIND_STACK", "shop"},
		{"List kind: KIND_STACK ref: shop_x", "no such stack"},
		{"List kind: KIND_STACK_GENERATION", "ours"},
		{"List kind: KIND_SERVICE", "ours"},
		{"List kind: KIND_SERVICE ref: 1svc", "ours"},
		{"List kind: KIND_SERVICE ref: 1svcb", "no such service"},
		{"List kind: KIND_REVISION", "ours"},
		{"List kind: KIND_TASK node_id: n1", "ours"},
		{"List kind: KIND_NETWORK", "ours"},
		{"List kind: KIND_NETWORK ref: proxy", "name: \"proxy\""},
		{"List kind: KIND_SECRET", "ours"},
		{"List kind: KIND_CONFIG", "swarm-ports.shop"},
		{"List kind: KIND_VOLUME", "ours"},
		{"List kind: KIND_VOLUME_COPY", "ours"},
		{"List kind: KIND_VOLUME_GROUP", "ours"},
		{"List kind: KIND_HTTP_SITE", "ours"},
		{"List kind: KIND_EVENT", "shop_x_ours"},
		{"List kind: KIND_ALERT", "index"},
		{"List kind: KIND_CERTIFICATE", "index"},
		{"List kind: KIND_BACKUP_TARGET", "index"},
		{"Watch snapshot: true", "shop_x_ours"},
		{"Watch snapshot: true stack_id: s2", "SYNC"},
		{"Explain ref: 1svcb", "no such task, service or node"},
		{"Explain ref: 00000000000t2", "no such task, service or node"},
		{"Explain ref: n1", OUTSIDE},
		{"HttpList", "http://ours.test"},
		{"HttpLogs", "ours.test\thttp"},
		{"HttpLogs tail: 1", "routes: \"ours.test\""},
		{"ServiceLogs ref: 1svcb", "no such task or service"},
		{"ServiceLogs ref: shop_x is_stack: true merged: true",
		 "no such stack: shop_x asked: nothing"},
		{"History", "shop_x_ours was created"},
		{"History", "metric: \"cpu\" steps: 1 values: 44 }"},
		{"History kind: HISTORY_ROUTE", "ours.test"},
		{"History kind: HISTORY_NODE", "name: \"n1\""},
		{"Usage", "ours"},
		{"Usage task_id: t2 list_processes: true", "n1"},
		{"Volumes", OUR_ANONYMOUS},
		{"Volumes measure: shop_x_db", "/shop/files/d"},
		{"Volumes remove: shop_ours", "asked: Volumes remove"},
		{"Volumes remove_logs_of_stack: shop", "asked: Volumes remove_logs"},
		{"Volumes remove_logs_of_stack: shop_x", OUTSIDE},
		{"Volumes remove: shop_ours remove: shop_x_db", OUTSIDE},
		{"Volumes remove: shop_unrecorded", OUTSIDE},
		{"Volumes remove: \"" PROJECTS_DIR "/shop/../shop_x/files\"", OUTSIDE},
		{"Volumes node_id: n1 remove_on_node: shop_x_db", OUTSIDE},
		{"Volumes create: shop_new", OUTSIDE},
		{"Volumes set_aside: \"shop_ours.kept-1\"", "asked: Volumes set_aside"},
		{"Volumes set_aside: \"shop_x_db.kept-1\"", OUTSIDE},
		{"Volumes access { name: shop_ours }", "asked: Volumes access"},
		{"Volumes access { name: shop_x_db }", OUTSIDE},
		{"Volumes access { name: \"/etc\" }", OUTSIDE},
		{"Volumes measures_disk: true", "asked: Volumes measures_disk"},
		{"VolumeStatus group_id: u2", "asked: nothing"},
		{"VolumeStatus group_id: u3", "asked: nothing"},
		{"DataList stack: shop", "shop_ours"},
		{"DataList stack: shop_x", "no such stack"},
		{"DataList node: n1", OUTSIDE},
		{"VolumeBackups volume: shop_x_db", OUTSIDE},
		{"VolumeBackups volume: shop_ours all_origins: true", "id: \"ours\""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		expect(f.full, cases[i][0], "theirs");
		expect(f.ci, cases[i][0], cases[i][1]);
	}
	expect(f.full, "StackHistory stack: shop_x", "theirs");
	expect(f.ci, "StackHistory stack: shop_x", "asked: nothing");
	expect(f.ci, "StackHistory stack: shop", "actor: \"ours\"");
	expect(f.ci, "StackBackups stack: shop_x", OUTSIDE);
	expect(f.ci, "StackBackups target: far", OUTSIDE);
}

#define AT(task) "location { task_id: " task " node_id: n1 }"

static void calls_reach_only_the_projects_own_tasks(void **state)
{
	static const char *const cases[][2] = {
		{"Exec start { " AT("t1") " }", "asked: Exec"},
		{"Exec start { " AT("t2") " }", OUTSIDE},
		{"Exec start { location { task_id: t1 node_id: n2 } }", OUTSIDE},
		{"Exec data: x", OUTSIDE},
		{"Attach start { " AT("t1") " }", "asked: Attach"},
		{"Attach start { " AT("t2") " }", OUTSIDE},
		{"Copy start { " AT("t1") " }", "asked: Copy"},
		{"Copy start { " AT("t2") " }", OUTSIDE},
		{"Forward start { " AT("t1") " }", "asked: Forward"},
		{"Forward start { " AT("t2") " }", OUTSIDE},
		{"Forward start { " AT("t3") " }", OUTSIDE},
		{"Forward start { " AT("t4") " }", OUTSIDE},
		{"Forward start { " AT("t5") " }", "asked: Forward"},
		{"TaskImage image: ours " AT("t1"), "asked: TaskImage"},
		{"TaskImage image: theirs " AT("t1"), OUTSIDE},
		{"TaskImage image: theirs " AT("t2"), OUTSIDE},
		{"Explain ref: shop_x_ours", "service shop_x_ours"},
		{"VolumeStatus group_id: u1", "shop_ours"},
		{"List kind: KIND_TASK ref: 0", "task 0 is ambiguous"},
		{"ServiceLogs ref: 00000000000t1", "asked: Logs task_ids"},
		{"ServiceLogs ref: 00000000000t2", "no such task or service"},
		{"ServiceLogs ref: shop is_stack: true merged: true", "stack_name: \"shop\""},
		/* A service's name alone would select another project's kept logs. */
		{"ServiceLogs ref: shop_x_ours merged: true",
		 "selection { services: \"shop_x_ours\" } stack_name: \"shop\""},
		{"ServiceLogs ref: shop_x_gone merged: true",
		 "selection { services: \"shop_x_gone\" } stack_name: \"shop\""},
		{"ServiceLogs ref: blog_web merged: true",
		 "selection { services: \"blog_web\" }\n"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		expect(f.ci, cases[i][0], cases[i][1]);
}

static void a_follower_waits_for_a_task_that_it_does_not_know(void **state)
{
	unsigned n_handles = f.control->refcount.n_open_handles;
	sw_autofree char *text = NULL;
	struct call c;

	(void)state;
	begin_call(&c, f.ci, "Attach start { " AT("t6") " }");
	while (f.control->refcount.n_open_handles == n_handles && !c.has_ended)
		uv_run(&f.loop, UV_RUN_ONCE);
	create("TASK id: t6 service_id: 1svca00000000 revision_id: r1" RUNNING);
	text = end_call(&c);
	check_text("Attach", text, "asked: Attach", true);
	check_text("Attach", text, "SW_E", false);
	expect(f.ci, "Attach start { " AT("t7") " }", OUTSIDE);
}

static void take_all_down(void)
{
	remove_all(PB__KIND__KIND_TASK, PB__KIND__KIND_TASK);
	remove_all(PB__KIND__KIND_STACK, PB__KIND__KIND_VOLUME);
}

static void what_is_removed_keeps_its_owner(void **state)
{
	sw_autofree char *text = NULL;
	struct call c;

	(void)state;
	begin_call(&c, f.ci, "Watch");
	c.on_sync = take_all_down;
	text = end_call(&c);
	check_text("Watch", text, "KIND_SERVICE action: REMOVE", true);
	check_text("Watch", text, "KIND_REVISION action: REMOVE", true);
	check_text("Watch", text, "action: \"remove\"", true);
	check_text("Watch", text, "theirs", false);
	expect(f.ci, "Volumes remove: \"" OUR_ANONYMOUS "\"", "name: \"" OUR_ANONYMOUS);
	expect(f.ci, "Volumes remove: shop_unused", "name: \"shop_unused\"");
	expect(f.ci, "Volumes remove: shop_x_db", OUTSIDE);
	expect(f.ci, "Volumes remove: shop_ours", OUTSIDE); /* somebody has a copy on record */
	f.now_ms += HOUR_MS;
	expect(f.ci, "Volumes remove: shop_unused", OUTSIDE);
}

/* ---- the fixture ---- */

static struct rpc_tls *new_tls(const char *name, const char *ou)
{
	sw_autofree char *csr = NULL, *cert = NULL;
	struct rpc_tls *tls;
	struct sw_error err;
	char *key;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(
		pki_sign(f.ca_cert, f.ca_key, csr, name, ou, "1clu000000000", HOUR_MS, &cert, &err),
		0);
	tls = rpc_tls_new(cert, key, f.ca_cert, &err);
	pki_free_secret(key);
	return tls;
}

static struct rpc_server *serve(const struct rpc_method_table *tables)
{
	struct rpc_server *s =
		rpc_server_new(&f.loop, &(struct rpc_server_options){.tables = tables});
	struct sw_error err;

	assert_int_equal(rpc_server_listen_tls(s, "127.0.0.1:0", f.node_tls, &err), 0);
	return s;
}

static struct rpc_channel *connect_as(const char *name, const char *ou)
{
	sw_autofree char *address = sw_asprintf("127.0.0.1:%d", rpc_server_port(f.manager));
	const struct rpc_channel_options options = {.address = address, .tls = new_tls(name, ou)};
	struct rpc_channel *channel = rpc_channel_new(&f.loop, &options);

	rpc_tls_unref(options.tls);
	return channel;
}

static void start_agent(void)
{
	static struct rpc_method methods[][2] = {
		{{RPC_Peer_Usage}},      {{RPC_Peer_Volumes}},      {{RPC_Peer_Logs}},
		{{RPC_Peer_HttpLog}},    {{RPC_Peer_History}},      {{RPC_Peer_Restic}},
		{{RPC_Control_Exec}},    {{RPC_Control_Attach}},    {{RPC_Control_Copy}},
		{{RPC_Control_Forward}}, {{RPC_Control_TaskImage}},
	};
	static struct canned_method handlers[SW_COUNT(methods)];
	static struct rpc_method_table tables[SW_COUNT(methods) + 1];
	sw_autofree char *node = NULL;

	for (size_t i = 0; i < SW_COUNT(methods); i++) {
		methods[i]->roles = FOR_ALL | RPC_ROLE_MANAGER;
		methods[i]->handle = canned_handle_call;
		handlers[i] = (struct canned_method){&f.canned, methods[i]};
		tables[i] = (struct rpc_method_table){methods[i], &handlers[i]};
	}
	snprintf(f.canned.response_lines, CANNED_TEXT_MAX, "%s", answers);
	f.agent = serve(tables);
	node = sw_asprintf(
		"NODE id: n1 state: NODE_READY role: MANAGER raft_id: 1 spec { role: MANAGER } "
		"description { hostname: n1 address: \"127.0.0.1\" peer_port: %d format_version: 7 "
		"troubles { service: shop_x_theirs } kept_ports { service_id: 1svcbtheirs00 } "
		"kept_ports { service_id: 1svca00000000 program: ours } }",
		rpc_server_port(f.agent));
	create(node);
}

static int64_t fake_wall_ms(void *arg)
{
	(void)arg;
	return f.now_ms;
}

static size_t fake_list_managers(void *arg, Pb__ManagerStatus *out, size_t cap)
{
	(void)arg, (void)out, (void)cap;
	return 0;
}

static int setup(void **state)
{
	struct control_env env = {.loop = &f.loop,
				  .list_managers = fake_list_managers,
				  .proposer = {.wall_ms = fake_wall_ms, .rand = &f.rand}};
	struct sw_error err;

	(void)state;
	uv_loop_init(&f.loop);
	sw_rand_init(&f.rand, 7);
	f.now_ms = sw_wall_ms() - HOUR_MS;
	assert_int_equal(pki_new_root("1clu000000000", &f.ca_cert, &f.ca_key, &err), 0);
	env.tls = f.node_tls = new_tls("00000000000n1", PKI_OU_MANAGER);
	env.store = f.store = store_new();
	start_agent();
	for (size_t i = 0; i < SW_COUNT(objects); i++)
		create(objects[i]);
	env.leader = f.leader = leader_new(f.store, 1);
	leader_begin_term(f.leader, (uint64_t)f.now_ms);
	f.control = control_new(&env);
	f.manager = serve((struct rpc_method_table[]){
		{control_methods, f.control}, {control_task_methods, f.control}, {0}});
	f.ci = connect_as("ci", PKI_OU_PROJECT);
	f.full = connect_as("ann", PKI_OU_OPERATOR);
	return 0;
}

static void control_on_closed(void *arg)
{
	(void)arg;
	rpc_server_close(f.agent, 0, NULL, NULL);
}

static void manager_on_closed(void *arg)
{
	control_close(f.control, control_on_closed, arg);
}

static int teardown(void **state)
{
	(void)state;
	rpc_channel_close(f.ci, NULL, NULL);
	rpc_channel_close(f.full, NULL, NULL);
	rpc_server_close(f.manager, 0, manager_on_closed, NULL);
	uv_run(&f.loop, UV_RUN_DEFAULT);
	leader_free(f.leader);
	store_free(f.store);
	rpc_tls_unref(f.node_tls);
	free(f.ca_cert);
	pki_free_secret(f.ca_key);
	return uv_loop_close(&f.loop);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(no_reply_has_another_projects_marker),
		TEST(calls_reach_only_the_projects_own_tasks),
		TEST(a_follower_waits_for_a_task_that_it_does_not_know),
		TEST(what_is_removed_keeps_its_owner),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
