// links: control
// with: lib/msg_text.c
/* Tests which data --carry-data copies. */
#include "tests/unit/data_fixture.h"

#define DB(volume)  SERVICE("shop_db", VOLUME_AT(volume, "/data"))
#define WEB(volume) SERVICE("shop_web", VOLUME_AT(volume, "/up"))
#define NOTHING     "nothing is copied"

static const char *carry(const char *services)
{
	return deploy_stack("carry_data: true", "shop", services);
}

static void the_advice_copies_only_what_its_warning_named(void **state)
{
	(void)state;
	up(DB("pg15") WEB("uploads"));
	up(DB("pg17") WEB("uploads"));
	assert_has(up(DB("pg17") WEB("media")), "To copy them, deploy with --carry-data");
	assert_lacks(sw_buf_str(&said), "pg15");
	assert_has(carry(DB("pg17") WEB("media")), "media gets a copy of uploads");
	assert_lacks(sw_buf_str(&said), "pg17");
}

static void a_deploy_that_names_a_pair_copies_no_other(void **state)
{
	(void)state;
	up(DB("pg15") WEB("uploads"));
	up(DB("pg17") WEB("uploads"));
	assert_has(carry(DB("pg17") WEB("media")), "media gets a copy of uploads");
	assert_lacks(sw_buf_str(&said), "pg17");
	assert_has(carry(DB("pg17") WEB("media")), NOTHING);
}

static void the_next_generation_ends_the_advice(void **state)
{
	(void)state;
	up(DB("pg15"));
	up(DB("pg17"));
	up(DB("pg17") WEB("uploads"));
	assert_has(carry(DB("pg17") WEB("uploads")), NOTHING);
}

static void the_advice_outlasts_what_makes_no_generation(void **state)
{
	(void)state;
	up(DB("va"));
	up(DB("vb"));
	up(DB("vb"));
	assert_int_equal(scale("shop_db", 0), 0);
	assert_int_equal(scale("shop_db", 1), 0);
	assert_has(carry(DB("vb")), "vb gets a copy of va");
}

static void a_rollback_is_never_carried(void **state)
{
	(void)state;
	up(DB("va"));
	assert_has(carry(DB("vb")), "vb gets a copy of va");
	assert_int_equal(try_roll_back(), 0);
	assert_has(sw_buf_str(&said), "its latest files are in \"vb\"");
	assert_has(carry(DB("va")), NOTHING);
}

static void a_rollback_gives_no_advice_that_would_do_nothing(void **state)
{
	(void)state;
	up(DB("va"));
	carry(DB("vb"));
	carry(DB("va"));
	assert_int_equal(try_roll_back(), 0);
	assert_has(sw_buf_str(&said), "its latest files are in \"va\"");
	assert_lacks(sw_buf_str(&said), "--carry-data");
}

static void a_carry_is_not_repeated(void **state)
{
	(void)state;
	up(DB("va"));
	assert_has(carry(DB("vb")), "vb gets a copy of va");
	assert_has(carry(DB("vb")), NOTHING);
	up(DB("vc"));
	assert_has(carry(DB("vc")), "vc gets a copy of vb");
	assert_has(carry(DB("vc")), NOTHING);
}

static void a_plan_leaves_the_advice_to_be_followed(void **state)
{
	(void)state;
	up(DB("va"));
	up(DB("vb"));
	assert_has(deploy_stack("carry_data: true dry_run: true", "shop", DB("vb")),
		   "vb gets a copy of va");
	assert_has(carry(DB("vb")), "vb gets a copy of va");
}

static void a_neighbors_warning_is_its_own(void **state)
{
	(void)state;
	up(DB("va"));
	deploy_stack("", "blog", SERVICE("blog_db", VOLUME_AT("ba", "/data")));
	deploy_stack("", "blog", SERVICE("blog_db", VOLUME_AT("bb", "/data")));
	assert_has(carry(DB("va")), NOTHING);
	assert_has(deploy_stack("carry_data: true", "blog",
				SERVICE("blog_db", VOLUME_AT("bb", "/data"))),
		   "bb gets a copy of ba");
}

static int try_many(const char *options, const char *prefix, int n)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 20);

	sw_buf_add_str(&text, "services { name: shop_db replicas: 1 task { container { image: db ");
	for (int i = 0; i < n; i++)
		sw_buf_addf(&text, VOLUME_AT("%s%d", "/m%d"), prefix, i, i);
	sw_buf_add_str(&text, "} } }");
	return try_stack(options, "shop", sw_buf_str(&text));
}

static void one_deploy_carries_at_most_200_pairs(void **state)
{
	(void)state;
	assert_int_equal(try_many("", "old", 201), 0);
	assert_int_equal(try_many("carry_data: true dry_run: true", "new", 200), 0);
	assert_int_equal(try_many("carry_data: true", "new", 201), SW_ETOOBIG);
	assert_has(w->err.msg, "the limit for one deploy is 200");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_advice_copies_only_what_its_warning_named),
		TEST(a_deploy_that_names_a_pair_copies_no_other),
		TEST(the_next_generation_ends_the_advice),
		TEST(the_advice_outlasts_what_makes_no_generation),
		TEST(a_rollback_is_never_carried),
		TEST(a_rollback_gives_no_advice_that_would_do_nothing),
		TEST(a_carry_is_not_repeated),
		TEST(a_plan_leaves_the_advice_to_be_followed),
		TEST(a_neighbors_warning_is_its_own),

		TEST(one_deploy_carries_at_most_200_pairs),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
