// links: control
// with: lib/msg_text.c
/* Tests what an operator who is limited to the project "shop" may do with images and files. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/image/image_rights.h"
#include "manager/scope/images.h"
#include "manager/store/tx.h"
#include "proto/control.pb-c.h"
#include "proto/data/project_mount.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/project.pb-c.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define TAG(NAME) "\"docker.io/library/" NAME ":latest\" "
#define SHOP      "owner { project: shop service: web "

static struct store *store;
static struct rights shop;

static int set_up(void **state)
{
	static const char *const images[] = {
		("id: 1 image_id: own digest: d1 local: true project: shop owners { project: shop "
		 "service: web names: " TAG("nginx") "}"),
		("id: 2 image_id: theirs digest: d2 local: true names: \"r.io/x@pushed\" owners { "
		 "project: blog names: " TAG("blog") "}"),
		("id: 3 image_id: pulled digest: d3 names: " TAG("nginx")),
		("id: 4 image_id: given digest: d4 local: true names: " TAG("base")),
		("id: 5 image_id: shared digest: d5 local: true owners { project: shop service: "
		 "web } owners { project: blog }"),
		"id: 6 image_id: unnamed digest: d6 local_claimed: true project: blog",
	};
	static char *const projects[] = {"shop"};
	struct store_tx *tx = store_tx_new(store = store_new(), 0);
	sw_autofree uint8_t *entry = NULL;
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(images); i++)
		store_tx_create(tx, PB__KIND__KIND_IMAGE,
				msg_text_read(&pb__image__descriptor, images[i]));
	store_tx_create(tx, PB__KIND__KIND_REGISTRY,
			msg_text_read(&pb__registry__descriptor, "id: 7 spec { name: \"r.io\" }"));
	store_tx_create(tx, PB__KIND__KIND_PROJECT,
			msg_text_read(&pb__project__descriptor,
				      "id: 8 name: shop given { items: \"built image base@d4\" "
				      "items: \"the cluster's login for r.io/shop\" }"));
	size_t n = store_tx_pack(tx, &entry);

	store_tx_free(tx);
	shop = (struct rights){.store = store,
			       .name = "ci",
			       .is_scoped = true,
			       .projects = projects,
			       .n_projects = 1};
	return store_apply(store, 1, entry, n, &err);
}

static int tear_down(void **state)
{
	(void)state;
	store_free(store);
	return 0;
}

static void a_reference_leads_only_to_own_and_given_builds(void **state)
{
	static const struct {
		const char *project, *reference;
		const char *image_id; /* "" for a registry's image, and NULL if it is refused */
	} rows[] = {
		{"shop", "nginx", "own"},
		{"blog", "nginx", ""},
		{"shop", "nginx@d3", ""},
		{"shop", "base", "given"},
		{"shop", "x@d5", "shared"},
		{"blog", "base"},
		{"blog", "nginx@d1"},
		{"shop", "blog"},
		{"shop", "index.docker.io/library/blog"},
		{"shop", "nginx@d2"},
		{"shop", "x@theirs"},
		{"shop", "x@pushed"},
		{"shop", "x@d6"},
		{"shop", "abc123"},
		{"shop", "sha256:abc123"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		const Pb__Image *image = NULL;
		int rc = scope_find_image(store, rows[i].project, rows[i].reference, &image, NULL);

		assert_int_equal(rc, rows[i].image_id != NULL ? 0 : SW_EDENIED);
		assert_string_equal(image != NULL ? image->image_id : "", rows[i].image_id ?: "");
	}
	for (uint64_t id = 1; id <= 6; id++)
		assert_int_equal(rights_see_image(&shop, store_image(store, id)),
				 id == 1 || id == 4 || id == 5);
}

#define BUILD (&pb__build_start__descriptor)
#define NAME  (&pb__image_add_names_request__descriptor)
#define PULL  (&pb__image_pull_request__descriptor)
#define PUSH  (&pb__image_push_request__descriptor)
#define PRUNE (&pb__image_prune_request__descriptor)
#define PUT   (&pb__project_put_request__descriptor)

static void requests_are_narrowed_or_refused(void **state)
{
	static const struct {
		const ProtobufCMessageDescriptor *type;
		const char *request;
		const char *edit; /* what the manager changes, or NULL if it refuses */
	} rows[] = {
		{BUILD, SHOP "} project: blog", "project: shop"},
		{BUILD, SHOP "} network: host"},
		{BUILD, SHOP "} node: n1"},
		{BUILD, "owner { project: blog }"},
		{BUILD, "project: shop"},
		{NAME, "image_id: own digest: d3 " SHOP "digest: d2 names: a }",
		 "-digest owner { digest: d1 }"},
		{NAME, "image_id: shared " SHOP "names: a }", "owner { digest: d5 -names }"},
		{NAME, "image_id: own names: a " SHOP "}"},
		{NAME, "image_id: own"},
		{NAME, "image_id: unnamed owner { project: blog }"},
		{NAME, "image_id: unnamed " SHOP "}"},
		{NAME, "image_id: pulled " SHOP "}"},
		{NAME, "image_id: given " SHOP "}"},
		{PULL, "reference: \"redis:7@d3\"", "reference: \"redis@d3\""},
		{PULL, "reference: \"r.io/shop\"", ""},
		{PULL, "reference: \"r.io/blog\""},
		{PULL, "reference: blog"},
		{PUSH, "image_id: own", "without_node_logins: true"},
		{PUSH, "image_id: theirs"},
		{PUSH, "reference: base"},
		{PRUNE,
		 "keep_images: true remove: own remove: theirs remove: shared remove: pulled "
		 "remove_names: " TAG("nginx"),
		 "remove: own -remove_names"},
		{PRUNE, "all: true"},
		{PRUNE, "keep_images: true build_cache: true"},
		{PUT, "source { source: \"" PROJECTS_DIR "/shop/files\" }", ""},
		{PUT, "source { source: \"" PROJECTS_DIR "/blog/files\" }"},
		{PUT, "source { source: \"" PROJECTS_DIR "/shop/../blog/files\" }"},
		{PUT, "probe_path: \"/srv\""},
		{&pb__image_ref__descriptor, "ref: own"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg ProtobufCMessage *m = msg_text_read(rows[i].type, rows[i].request);
		sw_automsg ProtobufCMessage *expected = msg_clone(m);
		struct sw_error err;
		int rc = rights_narrow_request(&shop, m, &err);

		msg_text_edit(expected, rows[i].edit ?: "");
		if (rows[i].edit != NULL ? rc != 0 || !msg_equal(m, expected) : rc != SW_EDENIED)
			fail_msg("wrong for: %s", rows[i].request);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_reference_leads_only_to_own_and_given_builds),
		cmocka_unit_test(requests_are_narrowed_or_refused),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
