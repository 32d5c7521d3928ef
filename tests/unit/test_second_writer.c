// links: control
// with: lib/msg_text.c
/* Tests that a service with a container_name gets no second replica that writes to its data. */
#include "proto/container/compose_container.h"
#include "tests/unit/data_fixture.h"

#define NAMED(replicas) \
	"replicas: " replicas " labels { key: " CONTAINER_NAME_LABEL " value: postgres }"
#define DB(replicas, mounts) SERVICE_WITH("shop_db", NAMED(replicas), ON_N1, mounts)
#define DATA                 VOLUME_AT("rows", "/data")

static void assert_refused(int rc)
{
	assert_int_equal(rc, SW_EPRECOND);
	assert_has(w->err.msg, "service shop_db has the container_name postgres");
}

/* Stores the count as release 0.4 did, which only warned. */
static void scale_unchecked(unsigned replicas)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, find_service(w, "shop_db")->id);

	s->spec->replicas = replicas;
	commit(w, tx);
	store_tx_free(tx);
}

static void no_command_adds_a_writer(void **state)
{
	(void)state;
	assert_refused(try_stack("", "shop", DB("2", DATA)));
	up(DB("1", DATA));
	assert_refused(scale("shop_db", 2));
	assert_has(w->err.msg, "volume \"rows\"");
	assert_refused(try_stack("", "shop", DB("2", DATA)));
	assert_refused(try_stack("dry_run: true", "shop", DB("2", DATA)));
	assert_int_equal(scale("shop_db", 0), 0);
	assert_refused(scale("shop_db", 2));
	assert_refused(try_stack("", "shop", DB("2", BIND("/srv/db", ""))));
	assert_int_equal(find_service(w, "shop_db")->spec->replicas, 0);
}

static void replicas_do_not_gain_shared_data(void **state)
{
	(void)state;
	up(DB("2", ""));
	assert_refused(try_stack("", "shop", DB("2", DATA)));
	up(DB("1", DATA));
	assert_int_equal(try_roll_back(), 0);
}

static void other_services_scale(void **state)
{
	(void)state;
	up(DB("1", BIND("/srv/site", READ_ONLY) BIND("/var/run/docker.sock", "target: \"/s\"")));
	assert_int_equal(scale("shop_db", 2), 0);
	up(DB("3", VOLUME_AT("\"rows-{{.Task.Slot}}\"", "/data")));
	up(DB("3", "mounts { type: MOUNT_VOLUME source: rows target: \"/d\" read_only: true }"));
	up(SERVICE("shop_db", DATA));
	assert_int_equal(scale("shop_db", 2), 0);
	assert_has(sw_buf_str(&said), "its replicas all write to volume \"rows\"");
}

static void what_an_earlier_release_scaled_can_be_deployed_but_not_grow(void **state)
{
	(void)state;
	up(DB("1", DATA));
	scale_unchecked(3);
	up(DB("3", DATA "env: \"V=2\""));
	assert_refused(scale("shop_db", 4));
	assert_int_equal(scale("shop_db", 2), 0);
	up(DB("1", DATA));
	assert_refused(try_roll_back());
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(no_command_adds_a_writer),
		TEST(replicas_do_not_gain_shared_data),
		TEST(other_services_scale),
		TEST(what_an_earlier_release_scaled_can_be_deployed_but_not_grow),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
