// links: control
// with: lib/msg_text.c
/* Tests the managers' decisions about built images: which node builds one, and when it may go. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/image/image_owners.h"
#include "manager/sched/builders.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define NAMED    "spec { labels { key: \"swarm.builder\" value: \"true\" } }"
#define EXCLUDED "spec { labels { key: \"swarm.builder\" value: \"false\" } }"
#define DRAINED  "spec { availability: DRAIN }"
#define ARM      "description { platform { arch: arm64 } }"
#define WEB      "owner { project: shop service: shop_web } "
#define ON_N3    "placement { constraints: \"node.hostname == n3\" }"

/* n1 is the manager, and n2 has built shop_web as "web". Each row edits the three nodes. */
static const struct choice {
	const char *build, *edits[3], *expected;
} choices[] = {
	{WEB, {0}, "n2"},
	{"tags: web", {0}, "n2"},
	{"owner { project: shop service: shop_db }", {0}, "n2"},
	{"owner { project: blog service: blog_db }", {0}, "n1"},
	{WEB ON_N3, {0}, "n3"},
	{WEB ON_N3, {NULL, NULL, "state: NODE_DOWN"}, "n2"},
	{WEB, {DRAINED, DRAINED}, "n3"},
	{WEB, {DRAINED, DRAINED, DRAINED}, "n2"},
	{WEB, {DRAINED, "description { problem: \"disk\" }"}, "n3"},
	{WEB "platform: \"linux/arm64/v8\"", {NULL, NULL, ARM}, "n3"},
	{WEB "platform: x86_64", {ARM, ARM}, "n3"},
	{WEB ON_N3, {NULL, ARM, EXCLUDED}, "n1"},
	{WEB ON_N3, {NAMED}, "n1"},
	{WEB ON_N3,
	 {NAMED, NULL, ARM},
	 "is to run on arm64, and no such node is up and has the label"},
	{WEB,
	 {NULL, NULL, NAMED " state: NODE_DOWN"},
	 "no node with the label swarm.builder=true is up"},
	{WEB, {EXCLUDED, EXCLUDED, EXCLUDED}, "all have the label swarm.builder=false"},
	{WEB "ssh_ids: default", {0}, "n1"},
	{WEB "ssh_ids: default", {NULL, NULL, NAMED}, "n3"},
	{WEB "ssh_ids: default", {EXCLUDED}, "goes only to a manager or a named builder"},
	{"node: n2 ssh_ids: default", {0}, "goes only to a manager or a named builder"},
	{"node: n3", {NAMED}, "n3"},
};

static struct store *make_cluster(const struct choice *row)
{
	struct store *s = store_new();
	struct store_tx *tx = store_tx_new(s, 0);
	sw_autofree uint8_t *entry = NULL;
	struct sw_error err;

	for (int i = 1; i <= 3; i++) {
		sw_autofree char *text = sw_asprintf(
			"id: n%d state: NODE_READY %s description { hostname: n%d address: a "
			"peer_port: 1 "
			"platform { os: linux arch: amd64 } }",
			i, i == 1 ? "raft_id: 1 role: MANAGER spec { role: MANAGER }" : "spec { }",
			i);
		Pb__Node *n = msg_text_read(&pb__node__descriptor, text);

		msg_text_edit(n, row->edits[i - 1] ?: "");
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	store_tx_create(tx, PB__KIND__KIND_IMAGE,
			msg_text_read(&pb__image__descriptor,
				      "id: 1 image_id: a names: \"docker.io/library/web:latest\" "
				      "nodes: n2 nodes: n1 "
				      "owners { project: shop service: shop_web }"));
	size_t n = store_tx_pack(tx, &entry);

	store_tx_free(tx);
	assert_int_equal(store_apply(s, 1, entry, n, &err), 0);
	return s;
}

static void the_builder_is_chosen_by_platform_availability_constraints_and_cache(void **state)
{
	(void)state;
	for (size_t i = 0; i < SW_COUNT(choices); i++) {
		sw_automsg Pb__BuildStart *build =
			msg_text_read(&pb__build_start__descriptor, choices[i].build);
		struct store *s = make_cluster(&choices[i]);
		struct sw_error err;
		const Pb__Node *n = builders_choose(s, build, 0, &err);
		const char *result = n != NULL ? n->description->hostname : err.msg;

		if (strstr(result, choices[i].expected) == NULL ||
		    (n != NULL) != (strlen(choices[i].expected) == 2))
			fail_msg("row %zu: expected %s, got %s", i, choices[i].expected, result);
		store_free(s);
	}
}

#define OWNER(FIELDS) "owners { names: tag is_for_deploy: true " FIELDS " } "
#define OLD           OWNER("n_later_builds: 3")

static void an_image_goes_only_when_all_its_projects_are_done_with_it(void **state)
{
	static const struct {
		const char *image;
		enum image_worth expected;
	} rows[] = {
		{"names: tag " OLD, IMAGE_OBSOLETE},
		{"names: \"tag@other\" " OLD, IMAGE_OBSOLETE},
		{OWNER("n_later_builds: 1"), IMAGE_SPARE},
		{OWNER("built_ms: 1"), IMAGE_SPARE}, /* of a project that is down */
		{OLD OWNER("built_ms: 1"), IMAGE_SPARE},
		{OWNER("built_ms: 3599000"), IMAGE_WANTED}, /* its deploy may be under way */
		{"names: tag", IMAGE_WANTED},
		{"names: mine " OLD, IMAGE_WANTED},
		{"digest: needed " OLD, IMAGE_WANTED},
		{"image_id: needed " OLD, IMAGE_WANTED},
		{"names: \"tag@needed\" " OLD, IMAGE_WANTED},
		{"names: needed " OWNER("names: needed n_later_builds: 3"), IMAGE_WANTED},
		{"digest: pushed " OWNER("digest: needed n_later_builds: 3"), IMAGE_WANTED},
		{OLD "owners { n_later_builds: 3 }", IMAGE_WANTED},
	};
	sw_auto(needed_images) struct needed_images needed = {0};

	(void)state;
	sw_strmap_set(&needed.keys, "needed", NULL);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__Image *image = msg_text_read(&pb__image__descriptor, rows[i].image);

		if (image_judge_worth(image, &needed, 3600000) != rows[i].expected)
			fail_msg("wrong for: %s", rows[i].image);
	}
}

#define USES(IMAGE) "services { task { container { image: \"app@" IMAGE "\" } } } "

/* Only the stack's history names these images, since the services have moved on or are gone. */
static void a_rollback_keeps_the_image_of_every_service(void **state)
{
	static const char *const generations[] = {
		"id: 1 stack_id: 1 spec { " USES("web1") USES("worker1") USES("db1") "}",
		"id: 2 stack_id: 1 spec { " USES("web2") USES("worker2") "}",
	};
	static const char *const digests[] = {"web1", "worker1", "db1", "web2", "worker2", "web0"};
	struct store *s = store_new();
	struct store_tx *tx = store_tx_new(s, 0);
	sw_auto(needed_images) struct needed_images needed = {0};
	sw_autofree uint8_t *entry = NULL;
	struct sw_error err;
	size_t n;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(generations); i++)
		store_tx_create(tx, PB__KIND__KIND_STACK_GENERATION,
				msg_text_read(&pb__stack_generation__descriptor, generations[i]));
	n = store_tx_pack(tx, &entry);
	store_tx_free(tx);
	assert_int_equal(store_apply(s, 1, entry, n, &err), 0);
	needed = needed_images_find(s);
	store_free(s);
	for (size_t i = 0; i < SW_COUNT(digests); i++) {
		sw_autofree char *text = sw_asprintf("digest: %s " OLD, digests[i]);
		sw_automsg Pb__Image *image = msg_text_read(&pb__image__descriptor, text);
		bool is_in_history = !sw_streq(digests[i], "web0");

		if (image_judge_worth(image, &needed, 3600000) !=
		    (is_in_history ? IMAGE_WANTED : IMAGE_OBSOLETE))
			fail_msg("wrong for the image %s", digests[i]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			the_builder_is_chosen_by_platform_availability_constraints_and_cache),
		cmocka_unit_test(an_image_goes_only_when_all_its_projects_are_done_with_it),
		cmocka_unit_test(a_rollback_keeps_the_image_of_every_service),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
