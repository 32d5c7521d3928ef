// links: control
// wraps: store_next
/*
 * Nodes report their images to the managers. These tests check which reports the managers accept
 * and which limits apply. `struct world` (from control_fixture.h) is a fixture that holds a
 * manager's store.
 */
#include "base/str.h"
#include "proto/peer.pb-c.h"
#include "tests/unit/control_fixture.h"

enum { MANAGER = 11, WORKER, OTHER_MANAGER }; /* node IDs */
enum {
	MAX_IMAGES = 5000, /* the managers' limit per report and per node */
	NAMES_PER_IMAGE = 10,
};

static void add_node(struct world *w, uint64_t id, bool is_manager)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Node *node = sw_new(Pb__Node);

	pb__node__init(node);
	node->id = id;
	node->raft_id = is_manager ? id : 0;
	node->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(node->spec);
	node->spec->role = is_manager ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
	store_tx_create(tx, PB__KIND__KIND_NODE, node);
	commit(w, tx);
	store_tx_free(tx);
}

static size_t n_images_visited; /* the total over all scans of the store */

__typeof__(store_next) __real_store_next, __wrap_store_next;

const struct store_object *__wrap_store_next(const struct store *s, Pb__Kind kind,
					     struct store_iter *it)
{
	const struct store_object *object = __real_store_next(s, kind, it);

	n_images_visited += object != NULL && kind == PB__KIND__KIND_IMAGE;
	return object;
}

static int setup(void **state)
{
	struct world *w = world_new();

	add_node(w, MANAGER, true);
	add_node(w, WORKER, false);
	add_node(w, OTHER_MANAGER, true);
	*state = w;
	return 0;
}

static int teardown(void **state)
{
	world_free(*state);
	return 0;
}

/*
 * Returns an image ID, which the caller frees. Its first 16 hex digits encode `number`, and the
 * rest are all `fill_digit`. The store uses the first 16 digits as the key, so the image's key will
 * be `number`.
 */
static char *make_image_id(uint64_t number, char fill_digit)
{
	char rest[49];

	memset(rest, fill_digit, 48);
	rest[48] = 0;
	return sw_asprintf("sha256:%016llx%s", (unsigned long long)number, rest);
}

/* Returns a report entry that adds this image to a node. `name` may be NULL. */
static Pb__ImageChange *make_change(uint64_t number, char fill_digit, const char *name,
				    const char *digest)
{
	Pb__ImageChange *change = sw_new(Pb__ImageChange);

	pb__image_change__init(change);
	change->image_id = make_image_id(number, fill_digit);
	msg_set_str(&change->digest, digest);
	if (name != NULL)
		msg_add_str(&change->names, &change->n_names, name);
	return change;
}

/*
 * Makes the node send a report with one change. If `full` is true, the report replaces the node's
 * whole list of images. This function frees `change`.
 */
static int send_report(struct world *w, uint64_t node_id, bool full, Pb__ImageChange *change)
{
	Pb__ImageReport r = PB__IMAGE_REPORT__INIT;
	Pb__ImageReportReply reply = PB__IMAGE_REPORT_REPLY__INIT;
	int rc;

	r.node_id = node_id;
	r.full = full;
	r.images = &change;
	r.n_images = 1;
	rc = handle_request(w, ctl_tx_for_image_report, &r, &reply);
	msg_free(&change->base);
	return rc;
}

static uint64_t resolve_name(struct world *w, const char *name)
{
	const Pb__Image *image = ctl_find_image(w->store, name);

	return image != NULL ? image->id : 0;
}

static void a_name_refers_to_the_most_recently_tagged_image(void **state)
{
	struct world *w = *state;

	assert_int_equal(send_report(w, MANAGER, false, make_change(1, 'a', "app:1", "")), 0);
	assert_int_equal(resolve_name(w, "app:1"), 1);
	assert_int_equal(send_report(w, OTHER_MANAGER, false, make_change(2, 'a', "app:1", "")), 0);
	assert_int_equal(resolve_name(w, "app:1"), 2);
	assert_int_equal(store_image(w->store, 1)->n_names, 0);
	/* A node that reconnects might report outdated image names. Such names are ignored. */
	assert_int_equal(send_report(w, MANAGER, true, make_change(1, 'a', "app:1", "")), 0);
	assert_int_equal(resolve_name(w, "app:1"), 2);
	/* A name that is assigned on a worker is valid only on that worker. */
	assert_int_equal(send_report(w, WORKER, false, make_change(3, 'a', "app:1", "")), 0);
	assert_int_equal(resolve_name(w, "app:1"), 2);
}

static void an_id_that_collides_with_a_known_image_is_ignored(void **state)
{
	struct world *w = *state;
	sw_autofree char *original_id = make_image_id(1, 'a');

	assert_int_equal(send_report(w, MANAGER, false, make_change(1, 'a', "app:1", "")), 0);
	assert_int_equal(send_report(w, WORKER, false, make_change(1, 'b', NULL, "sha256:bad")), 0);
	assert_string_equal(store_image(w->store, 1)->image_id, original_id);
	assert_string_equal(store_image(w->store, 1)->digest, "");
	assert_int_equal(store_image(w->store, 1)->n_nodes, 1);
}

static void an_image_id_must_be_hexadecimal(void **state)
{
	Pb__ImageChange *change = make_change(1ULL << 56, 'a', NULL, "");

	change->image_id[strlen("sha256:") + 15] = 'x';
	assert_int_equal(send_report(*state, WORKER, false, change), SW_EINVAL);
}

static void a_report_that_adds_nothing_is_not_written(void **state)
{
	struct world *w = *state;
	Pb__ImageChange *change = make_change(1, 'a', NULL, ""),
			*removal = make_change(2, 'a', NULL, "");
	uint64_t index_before;

	assert_int_equal(send_report(w, MANAGER, false, make_change(1, 'a', NULL, "")), 0);
	assert_int_equal(send_report(w, WORKER, false, make_change(1, 'a', NULL, "")), 0);
	index_before = w->log_index;
	change->local = removal->removed = true;
	change->size = 9;
	assert_int_equal(send_report(w, WORKER, false, change), 0);
	assert_int_equal(send_report(w, WORKER, false, removal), 0);
	change = make_change(1, 'a', NULL, "");
	change->size = 9;
	assert_int_equal(send_report(w, MANAGER, false, change), 0);
	assert_int_equal(w->log_index, index_before);
}

static void digests_and_names_that_exceed_the_limits_are_refused(void **state)
{
	static const struct {
		int digest_length, name_length, n_names;
		int report_rc, add_names_rc;
	} rows[] = {
		{1500, 1500, 1, 0, 0},
		{1501, 9, 1, SW_ETOOBIG, SW_ETOOBIG},
		{9, 9, 1000, 0, 0},
		{9, 9, 1001, SW_ETOOBIG, SW_ETOOBIG},
	};
	struct world *w = *state;
	sw_autofree char *long_name = sw_asprintf("%01501d", 0);

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *digest = sw_asprintf("%0*d", rows[i].digest_length, 0);
		Pb__ImageChange *change = make_change(1, 'a', NULL, digest);
		Pb__ImageAddNamesRequest request = PB__IMAGE_ADD_NAMES_REQUEST__INIT;
		Pb__IdReply reply = PB__ID_REPLY__INIT;

		for (int k = 0; k < rows[i].n_names; k++) {
			sw_autofree char *name = sw_asprintf("%0*d", rows[i].name_length, k);

			msg_add_str(&change->names, &change->n_names, name);
		}
		assert_int_equal(send_report(w, WORKER, false, msg_clone(&change->base)),
				 rows[i].report_rc);
		/* The ImageAddNames RPC, which assigns names to an image, has the same limits. */
		request.image_id = change->image_id;
		request.digest = digest;
		request.names = change->names;
		request.n_names = change->n_names;
		assert_int_equal(handle_request(w, ctl_tx_for_image_add_names, &request, &reply),
				 rows[i].add_names_rc);
		assert_int_equal(reply.id, rows[i].add_names_rc == 0 ? 1 : 0);
		msg_free(&change->base);
	}
	assert_int_equal(send_report(w, WORKER, false, make_change(1, 'a', long_name, "")),
			 SW_EINVAL);
}

static void each_node_may_report_a_limited_number_of_images(void **state)
{
	struct world *w = *state;
	sw_automsg Pb__ImageReport *r = msg_new(&pb__image_report__descriptor);
	Pb__ImageReportReply reply = PB__IMAGE_REPORT_REPLY__INIT;

	r->node_id = WORKER;
	for (uint64_t i = 1; i <= MAX_IMAGES; i++)
		msg_add(&r->images, &r->n_images, make_change(i, 'a', NULL, ""));
	assert_int_equal(handle_request(w, ctl_tx_for_image_report, r, &reply), 0);
	/* The limit is checked before a report is applied, so one report may exceed it. */
	assert_int_equal(send_report(w, WORKER, false, make_change(MAX_IMAGES + 1, 'a', NULL, "")),
			 0);
	assert_int_equal(send_report(w, WORKER, false, make_change(MAX_IMAGES + 2, 'a', NULL, "")),
			 SW_EFULL);
	assert_int_equal(send_report(w, MANAGER, false, make_change(MAX_IMAGES + 2, 'a', NULL, "")),
			 0);
	/* After a full report, only the images in that report count toward the limit. */
	assert_int_equal(send_report(w, WORKER, true, make_change(1, 'a', NULL, "")), 0);
}

static void one_report_can_remove_an_image_and_give_its_name_to_another(void **state)
{
	struct world *w = *state;
	Pb__ImageChange *removal = make_change(2, 'a', "app:1", "");

	assert_int_equal(send_report(w, MANAGER, false, make_change(1, 'a', "app:1", "")), 0);
	assert_int_equal(send_report(w, MANAGER, true, make_change(2, 'a', "app:1", "")), 0);
	assert_null(store_image(w->store, 1));
	assert_int_equal(resolve_name(w, "app:1"), 2);
	removal->removed = true;
	assert_int_equal(send_report(w, MANAGER, false, removal), 0);
	assert_int_equal(resolve_name(w, "app:1"), 0);
}

static void a_worker_cannot_change_a_digest(void **state)
{
	struct world *w = *state;

	assert_int_equal(
		send_report(w, MANAGER, false, make_change(1, 'a', "app:1", "sha256:good")), 0);
	assert_int_equal(send_report(w, WORKER, false, make_change(1, 'a', NULL, "sha256:bad")), 0);
	assert_string_equal(store_image(w->store, 1)->digest, "sha256:good");
	assert_int_equal(store_image(w->store, 1)->n_nodes, 2);
	/* If a worker reports no digest, there is nothing for a manager to confirm. */
	assert_int_equal(send_report(w, WORKER, false, make_change(2, 'a', NULL, "")), 0);
	assert_false(store_image(w->store, 2)->digest_unconfirmed);
}

/*
 * An image that was imported from an archive may have no digest. Services refer to images by
 * digest. If a worker could supply the missing digest, it could make a service run another image.
 */
static void a_worker_cannot_add_a_digest_to_an_imported_image(void **state)
{
	struct world *w = *state;

	assert_int_equal(send_report(w, MANAGER, false, make_change(1, 'a', "app:1", "")), 0);
	assert_int_equal(send_report(w, WORKER, false, make_change(1, 'a', NULL, "sha256:bad")), 0);
	assert_string_equal(store_image(w->store, 1)->digest, "");
	assert_int_equal(
		send_report(w, OTHER_MANAGER, false, make_change(1, 'a', NULL, "sha256:good")), 0);
	assert_string_equal(store_image(w->store, 1)->digest, "sha256:good");
}

static void add_task(struct world *w, uint64_t node_id, const char *image)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Revision *r = sw_new(Pb__Revision);
	Pb__Task *t = sw_new(Pb__Task);

	pb__revision__init(r);
	r->id = 21;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	r->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(r->task->container);
	msg_set_str(&r->task->container->image, image);
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	pb__task__init(t);
	t->id = 22;
	t->revision_id = 21;
	t->node_id = node_id;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(w, tx);
	store_tx_free(tx);
}

/*
 * If nodes could freely fetch images from each other, a compromised worker could read private
 * images without the registry's credentials.
 */
static void a_worker_may_fetch_a_pulled_image_only_if_it_runs_that_image(void **state)
{
	struct world *w = *state;
	sw_autofree char *pulled_id = make_image_id(1, 'a'), *built_id = make_image_id(2, 'a'),
			 *colliding_id = make_image_id(1, 'b');
	Pb__ImageChange *local_change = make_change(2, 'a', NULL, "");

	local_change->local = true; /* built in this cluster, not pulled from a registry */
	assert_int_equal(
		send_report(w, OTHER_MANAGER, false, make_change(1, 'a', NULL, "sha256:d1")), 0);
	assert_int_equal(send_report(w, OTHER_MANAGER, false, local_change), 0);
	assert_true(ctl_may_fetch_image(w->store, MANAGER, pulled_id));
	assert_true(ctl_may_fetch_image(w->store, WORKER, built_id));
	assert_false(ctl_may_fetch_image(w->store, WORKER, pulled_id));
	add_task(w, WORKER, "app:1@sha256:d1");
	assert_true(ctl_may_fetch_image(w->store, WORKER, pulled_id));
	assert_false(ctl_may_fetch_image(w->store, WORKER, colliding_id));
}

/* Regression test: a report with many names kept the leader's only thread busy for minutes. */
static void the_store_is_not_scanned_once_per_name(void **state)
{
	struct world *w = *state;
	Pb__ImageReport *r = sw_new(Pb__ImageReport);
	Pb__ImageReportReply reply = PB__IMAGE_REPORT_REPLY__INIT;

	pb__image_report__init(r);
	r->node_id = MANAGER;
	for (uint64_t i = 1; i <= MAX_IMAGES; i++) {
		Pb__ImageChange *change = make_change(i, 'a', NULL, "");

		for (unsigned k = 0; k < NAMES_PER_IMAGE; k++) {
			sw_autofree char *name =
				sw_asprintf("app%llu:%u", (unsigned long long)i, k);

			msg_add_str(&change->names, &change->n_names, name);
		}
		msg_add(&r->images, &r->n_images, change);
	}
	assert_int_equal(handle_request(w, ctl_tx_for_image_report, r, &reply), 0);
	assert_int_equal(resolve_name(w, "app77:7"), 77);
	r->full = true;
	n_images_visited = 0;
	assert_int_equal(handle_request(w, ctl_tx_for_image_report, r, &reply), 0);
	/*
	 * One scan finds the node's images, and another finds the images that currently hold the
	 * reported names.
	 */
	assert_in_range(n_images_visited, MAX_IMAGES, 2 * MAX_IMAGES);
	msg_free(&r->base);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_name_refers_to_the_most_recently_tagged_image,
						setup, teardown),
		cmocka_unit_test_setup_teardown(an_id_that_collides_with_a_known_image_is_ignored,
						setup, teardown),
		cmocka_unit_test_setup_teardown(an_image_id_must_be_hexadecimal, setup, teardown),
		cmocka_unit_test_setup_teardown(a_report_that_adds_nothing_is_not_written, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			digests_and_names_that_exceed_the_limits_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(each_node_may_report_a_limited_number_of_images,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			one_report_can_remove_an_image_and_give_its_name_to_another, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_worker_cannot_change_a_digest, setup, teardown),
		cmocka_unit_test_setup_teardown(a_worker_cannot_add_a_digest_to_an_imported_image,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_worker_may_fetch_a_pulled_image_only_if_it_runs_that_image, setup,
			teardown),
		cmocka_unit_test_setup_teardown(the_store_is_not_scanned_once_per_name, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
