// links: deploy
// with: lib/msg_text.c
/* What a deploy makes of the files, for each intent, deployed state and set of rules. */
#include "base/mem.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/container/compose_container.h"
#include "proto/deploy/merge.h"
#include "proto/deploy/port_scope.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define LABEL(key, value) "labels { key: \"" key "\" value: \"" value "\" } "
#define TASK(image, more) "task { container { image: " image " } " more " } "
#define FILE_HAS(name, more) \
	"services { name: " name " replicas: 2 " TASK("new", "restart { }") more " } "
#define WEB FILE_HAS("s_web", "")
#define DB  FILE_HAS("s_db", "")
#define RUNNING(name, more) \
	"name: " name " replicas: 1 " TASK("old", "restart { } force_update: 4") more
#define PORT "ports { target: 80 published: 8123 host_ip: \"0.0.0.0\" } "
#define ORPHAN_WARNING                                                                  \
	" | service s_db is no longer in the project; to remove it, use \"swarmctl up " \
	"--remove-orphans\""
#define SCOPE_NOTICE                                                                         \
	" | The ports of s keep the addresses that they had in Docker. To go by the files, " \
	"first run: swarmctl adopt --open-ports --force s"

enum { STACK_ID = 1, VERSION = 70, DEPLOYED_MAX = 3 };

/*
 * A result lists each service as NAME:IMAGE, its replicas (x), its `force_update` (f), and whatever
 * else describe_service finds.
 */
static const struct row {
	const char *title;
	const char *request, *files; /* a StackApplyRequest, and the inside of its spec */
	const char *deployed[DEPLOYED_MAX];
	const char *under_compose;
	const char *under_stack; /* NULL if it is the same */
	const char *network;     /* a deployed one */
	bool has_ended;          /* the deployed services' tasks */
	bool is_removing, is_renewed, has_scope;
} rows[] = {
	{"a new service", "intent { recreate: RECREATE_ALL }", WEB, {0}, "s_web:new x2 f0"},
	{"an update", "intent { }", WEB, {RUNNING("s_web", "")}, "s_web:new x2 f4"},
	{"one that is being removed",
	 "intent { recreate: RECREATE_NONE }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f0",
	 .is_removing = true},
	{"all are recreated",
	 "intent { recreate: RECREATE_ALL named: s_web }",
	 WEB DB,
	 {RUNNING("s_web", ""), RUNNING("s_db", "")},
	 "s_web:new x2 f5, s_db:new x2 f5"},
	{"a dependency is not recreated",
	 "intent { recreate: RECREATE_NAMED named: s_web }",
	 WEB DB,
	 {RUNNING("s_web", ""), RUNNING("s_db", "")},
	 "s_web:new x2 f5, s_db:new x2 f4"},
	{"a repeated call recreates nothing",
	 "intent { recreate: RECREATE_ALL named: s_web renews_named_volumes: true }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f4",
	 .is_renewed = true},
	{"none is recreated",
	 "intent { recreate: RECREATE_NONE }",
	 WEB DB,
	 {RUNNING("s_web", "")},
	 "s_web:old x2 f4, s_db:new x2 f0"},
	{"a kept spec of another mode",
	 "intent { recreate: RECREATE_NONE }",
	 WEB,
	 {RUNNING("s_web", "mode: GLOBAL")},
	 "s_web:old x1 f4"},
	{"new volumes",
	 "intent { named: s_web renews_named_volumes: true }",
	 WEB DB,
	 {RUNNING("s_web", ""), RUNNING("s_db", "")},
	 "s_web:new x2 f4 volumes=70, s_db:new x2 f4"},
	{"a planned rebuild",
	 "dry_run: true intent { rebuilds: s_web }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f5",
	 .is_renewed = true},
	{"a real deploy has built",
	 "intent { rebuilds: s_web }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f4"},

	{"no restart for a new service",
	 "intent { without_restart: s_web }",
	 WEB DB,
	 {0},
	 "s_web:new x2 f0 once, s_db:new x2 f0"},
	{"a running service keeps its policy",
	 "intent { without_restart: s_web }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f4"},
	{"an ended one does not",
	 "intent { without_restart: s_web }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f4 once",
	 .has_ended = true},
	{"a rerun",
	 "rerun_finished: true intent { }",
	 WEB,
	 {RUNNING("s_web", "")},
	 "s_web:new x2 f4",
	 .has_ended = true},

	{"a hash is added",
	 "intent { config_hashes { key: s_web value: h } adds_config_hashes: true }",
	 WEB,
	 {0},
	 "s_web:new x2 f0 hash=h"},
	{"a hash is only kept true",
	 "intent { config_hashes { key: s_web value: h } config_hashes { key: s_db value: i } }",
	 WEB DB,
	 {RUNNING("s_web", LABEL(CONFIG_HASH_LABEL, "g")), RUNNING("s_db", "")},
	 "s_web:new x2 f4 hash=h, s_db:new x2 f4"},

	{"an unselected service",
	 "unselected: s_db intent { recreate: RECREATE_ALL }",
	 WEB,
	 {RUNNING("s_db", ""), RUNNING("s_db-0", LABEL(PRE_START_LABEL, "s_db"))},
	 "s_web:new x2 f0, s_db:old x1 f4, s_db-0:old x1 f4",
	 "s_web:new x2 f0"},
	{"its network",
	 "unselected: s_db intent { }",
	 WEB,
	 {"name: s_db " TASK("old", "networks { name: s_back }")},
	 "s_web:new x2 f0, s_db:old x0 f0, network s_back",
	 "s_web:new x2 f0",
	 .network = "stack_id: \"1\" spec { name: s_back }"},
	{"an absent dependency",
	 "unselected: s_db intent { }",
	 FILE_HAS("s_web", "depends_on { service: s_db }"),
	 {0},
	 "s_web:new x2 f0",
	 "s_web:new x2 f0 needs=s_db"},
	{"a deployed dependency",
	 "unselected: s_db intent { }",
	 FILE_HAS("s_web", "depends_on { service: s_db }"),
	 {RUNNING("s_db", "")},
	 "s_web:new x2 f0 needs=s_db, s_db:old x1 f4",
	 "s_web:new x2 f0 needs=s_db"},
	{"an absent anchor",
	 "unselected: s_db intent { }",
	 "services { name: s_web " TASK("new", "anchors { service: s_db network: true }") "}",
	 {0},
	 "! cannot share network namespace with service db: container missing",
	 "s_web:new x0 f0"},
	{"a container's name",
	 "unselected: s_db intent { }",
	 FILE_HAS("s_web", LABEL(CONTAINER_NAME_LABEL, "c")),
	 {RUNNING("s_db", LABEL(CONTAINER_NAME_LABEL, "c"))},
	 "! container name \"c\" is already in use by service db: run \"swarmctl down db\" first",
	 "s_web:new x2 f0"},
	{"an orphan's container name",
	 "intent { ignores_orphans: true }",
	 FILE_HAS("s_web", LABEL(CONTAINER_NAME_LABEL, "c")),
	 {RUNNING("s_db", LABEL(CONTAINER_NAME_LABEL, "c"))},
	 "! container name \"c\" is already in use by service db, which is no longer in the "
	 "project: deploy with --remove-orphans",
	 "s_web:new x2 f0"},
	{"the container name of an orphan that is removed",
	 "prune: true intent { }",
	 FILE_HAS("s_web", LABEL(CONTAINER_NAME_LABEL, "c")),
	 {RUNNING("s_db", LABEL(CONTAINER_NAME_LABEL, "c"))},
	 "s_web:new x2 f0"},
	{"an orphan",
	 "intent { }",
	 WEB,
	 {RUNNING("s_db", "")},
	 "s_web:new x2 f0" ORPHAN_WARNING,
	 "s_web:new x2 f0"},
	{"an ignored orphan",
	 "intent { ignores_orphans: true }",
	 WEB,
	 {RUNNING("s_db", "")},
	 "s_web:new x2 f0"},
	{"a pruned orphan",
	 "prune: true intent { }",
	 WEB,
	 {RUNNING("s_db", "")},
	 "s_web:new x2 f0"},
	{"somebody else's network",
	 "intent { }",
	 "networks { name: proxy }",
	 {0},
	 "external proxy | network proxy exists outside this project, and is used as it is; to say "
	 "so, set \"external: true\"",
	 "network proxy",
	 .network = "spec { name: proxy }"},
	{"somebody else's network, whose written name has this project's prefix",
	 "intent { named_networks: s_edge }",
	 "networks { name: s_edge }",
	 {0},
	 "external s_edge | network s_edge exists outside this project, and is used as it is; to "
	 "say so, set \"external: true\"",
	 "network s_edge",
	 .network = "spec { name: s_edge }"},
	{"somebody else's network under a default name",
	 "intent { }",
	 "networks { name: s_edge }",
	 {0},
	 "network s_edge",
	 .network = "spec { name: s_edge }"},
	{"its own named network",
	 "intent { }",
	 "networks { name: proxy }",
	 {0},
	 "network proxy",
	 .network = "spec { name: proxy " LABEL("com.docker.stack.namespace", "s") "}"},

	{"a port without a scope",
	 "intent { }",
	 FILE_HAS("s_web", PORT),
	 {0},
	 "s_web:new x2 f0 at=0.0.0.0"},
	{"a port that was opened",
	 "intent { }",
	 FILE_HAS("s_web", PORT),
	 {RUNNING("s_web", PORT)},
	 "s_web:new x2 f4 at=127.0.0.1" SCOPE_NOTICE,
	 .has_scope = true},
	{"the port of a kept spec",
	 "intent { recreate: RECREATE_NONE }",
	 FILE_HAS("s_web", PORT),
	 {RUNNING("s_web", PORT)},
	 "s_web:old x2 f4 at=127.0.0.1" SCOPE_NOTICE,
	 .has_scope = true},
	{"a port that only a kept spec has",
	 "intent { recreate: RECREATE_NONE }",
	 WEB,
	 {RUNNING("s_web", PORT)},
	 "s_web:old x2 f4 at=127.0.0.1" SCOPE_NOTICE,
	 .has_scope = true},
	{"the port of an unselected service",
	 "unselected: s_web intent { }",
	 DB,
	 {RUNNING("s_web", PORT)},
	 "s_db:new x2 f0, s_web:old x1 f4 at=0.0.0.0",
	 "s_db:new x2 f0",
	 .has_scope = true},

	{"no intent: a stale service",
	 "unselected: s_db",
	 WEB DB,
	 {RUNNING("s_db", "")},
	 "s_web:new x2 f0, s_db:old x1 f4"},
	{"no intent: one that is newer than the request",
	 "unselected: s_db unselected: s_db",
	 WEB,
	 {RUNNING("s_db", "depends_on { service: s_gone }")},
	 "s_web:new x2 f0, s_db:old x1 f4",
	 "s_web:new x2 f0"},
	{"no intent: a port of one that is not deployed",
	 "unselected: s_web",
	 FILE_HAS("s_web", PORT),
	 {0},
	 "s_web:new x2 f0 at=127.0.0.1" SCOPE_NOTICE,
	 .has_scope = true},
};

static void describe_service(const Pb__ServiceSpec *s, struct sw_buf *out)
{
	const char *hash = msg_kv_get(s->labels, s->n_labels, CONFIG_HASH_LABEL);
	const Pb__TaskSpec *t = s->task;

	sw_buf_addf(out, ", %s:%s x%u f%u", s->name, t->container->image, (unsigned)s->replicas,
		    (unsigned)t->force_update);
	if (t->anonymous_volume_generation != 0)
		sw_buf_addf(out, " volumes=%u", (unsigned)t->anonymous_volume_generation);
	if (t->restart != NULL && t->restart->condition == PB__RESTART_CONDITION__RESTART_NONE)
		sw_buf_addf(out, " once");
	if (hash != NULL)
		sw_buf_addf(out, " hash=%s", hash);
	for (size_t i = 0; i < s->n_ports; i++)
		sw_buf_addf(out, " at=%s", s->ports[i]->host_ip);
	for (size_t i = 0; i < s->n_depends_on; i++)
		sw_buf_addf(out, " needs=%s", s->depends_on[i]->service);
}

static char *describe(const Pb__StackSpec *spec, const Pb__StackApplyReply *reply)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(1 << 12);

	for (size_t i = 0; i < spec->n_services; i++)
		describe_service(spec->services[i], &out);
	for (size_t i = 0; i < spec->n_networks; i++)
		sw_buf_addf(&out, ", network %s", spec->networks[i]->name);
	for (size_t i = 0; i < spec->n_external_networks; i++)
		sw_buf_addf(&out, ", external %s", spec->external_networks[i]);
	for (size_t i = 0; i < reply->n_warnings; i++)
		sw_buf_addf(&out, " | %s", reply->warnings[i]);
	for (size_t i = 0; i < reply->n_notices; i++)
		sw_buf_addf(&out, " | %s", reply->notices[i]);
	return sw_strdup(sw_buf_str(&out) + strlen(", "));
}

static Pb__StackApplyRequest *read_request(const struct row *row, bool follows_compose)
{
	sw_autofree char *text = sw_asprintf("%s spec { name: s %s }", row->request, row->files);
	Pb__StackApplyRequest *r = msg_text_read(&pb__stack_apply_request__descriptor, text);

	if (r->intent != NULL)
		r->intent->follows_compose = follows_compose;
	for (size_t i = 0; follows_compose && i < r->spec->n_services; i++)
		msg_kv_set(&r->spec->services[i]->labels, &r->spec->services[i]->n_labels,
			   RULES_LABEL, RULES_COMPOSE);
	return r;
}

static Pb__Config *new_scope(void)
{
	sw_automsg Pb__PortScope *scope = msg_text_read(
		&pb__port_scope__descriptor,
		"ports { name: s_web target: 80 published: 8123 host_ip: \"127.0.0.1\" }");
	Pb__Config *config = msg_text_read(&pb__config__descriptor, "spec { }");

	config->spec->data.len = msg_pack(&scope->base, &config->spec->data.data);
	return config;
}

static char *merge(Pb__StackApplyRequest *r, struct deploy_state state)
{
	sw_automsg Pb__StackApplyReply *reply = msg_new(&pb__stack_apply_reply__descriptor);
	struct sw_error err;

	if (r->intent != NULL) {
		/* The leader reads only what merge_needs asks for, so that must be enough. */
		const struct merge_needs needs = merge_needs(r);

		state.n_tasks = needs.tasks ? state.n_tasks : 0;
		state.n_networks = needs.networks ? state.n_networks : 0;
		state.port_scope = needs.port_scope ? state.port_scope : NULL;
	}
	if ((r->intent != NULL ? merge_with_deployed : merge_without_intent)(r, &state, reply,
									     &err) != 0)
		return sw_asprintf("! %s", err.msg);
	return describe(r->spec, reply);
}

static char *run_row(const struct row *row, bool follows_compose)
{
	sw_automsg Pb__StackApplyRequest *r = read_request(row, follows_compose);
	sw_automsg Pb__Config *scope = row->has_scope ? new_scope() : NULL;
	sw_automsg Pb__Network *network =
		msg_text_read(&pb__network__descriptor, row->network ?: "");
	Pb__Service services[DEPLOYED_MAX];
	Pb__Task tasks[DEPLOYED_MAX];
	const Pb__Service *service_list[DEPLOYED_MAX];
	const Pb__Task *task_list[DEPLOYED_MAX];
	size_t n = 0;

	for (; n < DEPLOYED_MAX && row->deployed[n] != NULL; n++) {
		services[n] = (Pb__Service){
			.id = n + 1,
			.version = VERSION,
			.removing = row->is_removing,
			.spec = msg_text_read(&pb__service_spec__descriptor, row->deployed[n])};
		tasks[n] = (Pb__Task){.service_id = n + 1,
				      .state = row->has_ended ? PB__TASK_STATE__TASK_FAILED
							      : PB__TASK_STATE__TASK_RUNNING};
		service_list[n] = &services[n];
		task_list[n] = &tasks[n];
	}
	char *result = merge(r, (struct deploy_state){.stack_id = STACK_ID,
						      .services = service_list,
						      .n_services = n,
						      .tasks = task_list,
						      .n_tasks = n,
						      .networks = (const Pb__Network *[]){network},
						      .n_networks = row->network != NULL,
						      .port_scope = scope,
						      .renewed = service_list,
						      .n_renewed = row->is_renewed ? n : 0});

	while (n > 0)
		msg_free(&services[--n].spec->base);
	return result;
}

static void each_row_gives_its_result_under_both_rules(void **state)
{
	size_t n_wrong = 0;

	(void)state;
	for (size_t i = 0; i < 2 * SW_COUNT(rows); i++) {
		const struct row *row = &rows[i / 2];
		bool follows_compose = i % 2 == 0;
		const char *expected = follows_compose ? NULL : row->under_stack;
		sw_autofree char *found = run_row(row, follows_compose);

		expected = expected ?: row->under_compose;
		if (sw_streq(found, expected))
			continue;
		print_error("%s, under %s rules:\n  expected %s\n  found    %s\n", row->title,
			    follows_compose ? "Compose's" : "a stack's", expected, found);
		n_wrong++;
	}
	assert_int_equal(n_wrong, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_row_gives_its_result_under_both_rules),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
