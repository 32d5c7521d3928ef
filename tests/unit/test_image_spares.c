// links: control
// with: lib/msg_text.c
/* Tests which node is to fetch a spare copy of an image, and under which name. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/image/image_spares.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define DOWN     "state: NODE_DOWN"
#define DRAINED  "spec { availability: DRAIN }"
#define ARM      "description { platform { arch: arm64 } }"
#define FULL     "description { problem: \"disk\" }"
#define ON(NAME) "placement { constraints: \"node.hostname == " NAME "\" }"
#define NOT_N2   "placement { constraints: \"node.hostname != n2\" }"
#define BY_TAG   "container { image: \"app:1\" }"
#define PINNED   "app@sha256:d1"
#define STANDBY  "primary_id: n1 members { name: data } mirrors { node_id: n3 is_standby: true }"

/* A task on n1 runs app:1@sha256:d1, which only n1 has. Each row edits that cluster. */
static const struct row {
	const char *title;
	const char *expected; /* the node, then the reference; NULL = no copy */
	const char *nodes[3], *spec, *image, *task;
	const char *second_task, *group, *anchor_spec;
} rows[] = {
	{"a pulled image goes by its digest alone", "n2 " PINNED, {NULL, NULL, DOWN}},
	{"two nodes are enough", NULL, .image = "nodes: n1 nodes: n2"},
	{"a dead holder is replaced", "n3 " PINNED, {NULL, DOWN}, .image = "nodes: n1 nodes: n2"},
	{"a drained one too", "n3 " PINNED, {NULL, DRAINED}, .image = "nodes: n1 nodes: n2"},
	{"without a source there is no copy", NULL, {DOWN}},
	{"constraints choose", "n3 " PINNED, .spec = NOT_N2},
	{"constraints may leave no node", NULL, .spec = ON("n1")},
	{"a sidecar follows its anchor", "n3 " PINNED, .spec = "anchors { service: main }",
	 .anchor_spec = NOT_N2},
	{"its anchor may leave no node", NULL, .spec = "anchors { service: main }",
	 .anchor_spec = ON("n1")},
	{"no other architecture, and no full disk", NULL, {NULL, ARM, FULL}},
	{"no drained node", NULL, {NULL, DRAINED, DRAINED}},
	{"nothing before a task runs", NULL, .task = "state: TASK_PREPARING"},
	{"a hook that is done counts", "n3 " PINNED, {NULL, DOWN}, .task = "state: TASK_COMPLETE"},
	{"a second replica brings its own", NULL,
	 .second_task = "node_id: n2 state: TASK_PREPARING"},
	{"an index leads to the image", "n3 " PINNED, .spec = NOT_N2,
	 .image = "digest: \"sha256:d2\" index_digests: \"sha256:d1\""},
	{"but not to a built one", NULL,
	 .image = "local: true digest: \"sha256:d2\" index_digests: \"sha256:d1\""},
	{"a tag gets the confirmed digest", "n3 app:1@sha256:d1", .spec = NOT_N2 BY_TAG},
	{"but not a worker's claim", NULL, .spec = BY_TAG, .image = "digest_unconfirmed: true"},
	{"never means never", NULL, .spec = "container { pull_policy: never }"},
	{"a standby needs a third copy", "n3 " PINNED, .image = "nodes: n1 nodes: n2",
	 .group = STANDBY},
	{"a standby comes first", "n3 " PINNED, .group = STANDBY},
	{"a standby is the spare", NULL, .image = "nodes: n1 nodes: n3", .group = STANDBY},
	{"another volume's standby needs nothing", NULL, .image = "nodes: n1 nodes: n2",
	 .group =
		 "primary_id: n1 members { name: other } mirrors { node_id: n3 is_standby: true }"},
	{"a built image keeps its name", "n3 app:1@sha256:d1", .spec = NOT_N2,
	 .image = "local: true"},
	{"it leaves a drained node despite constraints",
	 "n2 app:1@sha256:d1",
	 {DRAINED, NULL, DOWN},
	 .spec = ON("n1"),
	 .image = "local: true"},
};

static void *add(struct store_tx *tx, Pb__Kind kind, const char *text, const char *edit)
{
	void *object = msg_text_read(store_kinds[kind].descriptor, text);

	msg_text_edit(object, edit != NULL ? edit : "");
	store_tx_create(tx, kind, object);
	return object;
}

#define SPEC                                                                                       \
	"container { image: \"app:1@sha256:d1\" mounts { type: MOUNT_VOLUME source: data target: " \
	"\"/d\" } }"
#define TASK "service_id: s revision_id: r desired: TASK_RUNNING "

static void add_nodes(struct store_tx *tx, const struct row *row)
{
	for (int i = 1; i <= 3; i++) {
		sw_autofree char *text = sw_asprintf(
			"id: n%d state: NODE_READY spec { } description { hostname: n%d address: a "
			"peer_port: 1 platform { os: linux arch: amd64 } }",
			i, i);

		add(tx, PB__KIND__KIND_NODE, text, row->nodes[i - 1]);
	}
}

static struct store *make_cluster(const struct row *row)
{
	struct store *store = store_new();
	struct store_tx *tx = store_tx_new(store, 0);
	sw_autofree char *task = sw_asprintf("task { %s }", row->spec != NULL ? row->spec : "");
	sw_autofree char *spec = sw_asprintf("spec { %s }", task);
	sw_autofree uint8_t *entry = NULL;
	struct sw_error err;

	add_nodes(tx, row);
	add(tx, PB__KIND__KIND_IMAGE,
	    "id: 1 image_id: a digest: \"sha256:d1\" names: \"docker.io/library/app:1\" nodes: n1",
	    row->image);
	add(tx, PB__KIND__KIND_SERVICE,
	    "id: s revision_id: r spec { name: app replicas: 1 task { " SPEC " } }", spec);
	add(tx, PB__KIND__KIND_REVISION, "id: r service_id: s task { " SPEC " }", task);
	add(tx, PB__KIND__KIND_TASK, TASK "id: t1 slot: 1 node_id: n1 state: TASK_RUNNING",
	    row->task);
	if (row->second_task != NULL)
		add(tx, PB__KIND__KIND_TASK, TASK "id: t2 slot: 2", row->second_task);
	if (row->group != NULL)
		add(tx, PB__KIND__KIND_VOLUME_GROUP, "id: g", row->group);
	if (row->anchor_spec != NULL) {
		Pb__Service *anchor = add(tx, PB__KIND__KIND_SERVICE,
					  "id: m spec { name: main task { container { } } }", NULL);

		msg_text_edit(anchor->spec->task, row->anchor_spec);
	}
	size_t n = store_tx_pack(tx, &entry);

	store_tx_free(tx);
	assert_int_equal(store_apply(store, 1, entry, n, &err), 0);
	return store;
}

/* Returns "NODE REFERENCE", or NULL. The caller frees the result. */
static char *choose(const struct store *store, struct spare_failures failures)
{
	sw_auto(spares_survey) struct spares_survey survey = spares_survey_take(store);
	const Pb__Service *service = store_service(store, msg_text_parse_id("s"));
	struct spare_copy copy;

	if (!spares_choose(&survey, service, failures, &copy))
		return NULL;
	sw_autofree char *reference = copy.reference;

	return sw_asprintf("%s %s", store_node(store, copy.node_id)->description->hostname,
			   reference);
}

static void a_copy_goes_where_it_is_needed_and_allowed(void **state)
{
	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct store *store = make_cluster(&rows[i]);
		sw_autofree char *choice = choose(store, (struct spare_failures){0});
		const char *expected = rows[i].expected != NULL ? rows[i].expected : "no copy";
		const char *actual = choice != NULL ? choice : "no copy";

		if (!sw_streq(actual, expected))
			fail_msg("%s: expected %s, got %s", rows[i].title, expected, actual);
		store_free(store);
	}
}

static void a_node_that_has_failed_is_passed_over_unless_it_is_the_only_one(void **state)
{
	struct store *both = make_cluster(&(struct row){0});
	struct store *only_n3 = make_cluster(&(struct row){.spec = NOT_N2});

	(void)state;
	for (unsigned n = 1; n < 10; n++) {
		const struct spare_failures on_n2 = {n, msg_text_parse_id("n2")};
		const struct spare_failures on_n3 = {n, msg_text_parse_id("n3")};
		sw_autofree char *after_n2 = choose(both, on_n2);
		sw_autofree char *after_n3 = choose(both, on_n3);
		sw_autofree char *again = choose(only_n3, on_n3);

		assert_string_equal(after_n2, "n3 " PINNED);
		assert_string_equal(after_n3, "n2 " PINNED);
		assert_string_equal(again, "n3 " PINNED);
	}
	store_free(both);
	store_free(only_n3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_copy_goes_where_it_is_needed_and_allowed),
		cmocka_unit_test(a_node_that_has_failed_is_passed_over_unless_it_is_the_only_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
