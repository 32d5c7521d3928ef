// links: control
// with: lib/msg_text.c
/* Tests that the commands which take a host path away know everybody who mounts it. */
#include "manager/volumes/data/listing.h"
#include "tests/unit/data_fixture.h"

#define WRITER               SERVICE("shop_app", BIND("/srv/media", ""))
#define GLOBAL(name, mounts) SERVICE_WITH(name, "mode: GLOBAL", "", mounts)
#define READS(path)          BIND(path, READ_ONLY)

static int take_over(const char *options)
{
	sw_autofree char *text = sw_asprintf("name: \"/srv/media\" %s", options);
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	int rc = request(ctl_tx_for_volume_take_over, &pb__volume_take_over_request__descriptor,
			 text, reply);

	remember(reply->warnings, reply->n_warnings);
	return rc;
}

static void assert_refused_for(const char *neighbor, const char *names)
{
	deploy_stack("", "tools", neighbor);
	assert_int_equal(take_over(""), SW_EPRECOND);
	assert_has(w->err.msg, names);
}

static void take_over_leaves_nobody_on_the_original(void **state)
{
	(void)state;
	up(WRITER);
	assert_refused_for(SERVICE("tools_same", READS("/srv/media")), "tools_same");
	assert_refused_for(SERVICE("tools_inner", READS("/srv/media/2026")), "tools_inner");
	assert_refused_for(SERVICE("tools_outer", READS("/srv")), "tools_outer");
	assert_refused_for(GLOBAL("tools_writer", BIND("/srv/media", "")), "tools_writer");
	assert_refused_for(SERVICE_WITH("tools_idle", "replicas: 0", "", READS("/srv/media")),
			   "tools_idle");
	up(WRITER GLOBAL("shop_cdn", READS("/srv/media")));
	assert_refused_for(SERVICE("tools_backup", READS("/srv/media")),
			   "shop_cdn and tools_backup");
}

static void take_over_ignores_those_who_lose_nothing(void **state)
{
	(void)state;
	up(WRITER SERVICE("shop_web", READS("/srv/media")));
	deploy_stack(
		"", "tools",
		GLOBAL("tools_monitor", READS("/")) SERVICE("tools_beside", READS("/srv/media2"))
			SERVICE_WITH("tools_far", "replicas: 1",
				     "placement { constraints: \"node.hostname==n2\" }",
				     READS("/srv/media")));
	assert_int_equal(take_over(""), 0);
	assert_string_equal(sw_buf_str(&said), "");
	assert_non_null(find_service(w, "shop_web")->spec->task->container->mounts[0]->project);
}

static void a_carry_names_those_who_stay_on_the_original(void **state)
{
	(void)state;
	up(WRITER);
	deploy_stack("", "tools", SERVICE("tools_backup", READS("/srv/media")));
	assert_has(deploy_stack("carry_data: true", "shop",
				SERVICE("shop_app", VOLUME_AT("media", "/m"))),
		   "tools_backup will continue to use /srv/media");
}

/* Returns the node's item for /srv/site, or NULL. It lasts as long as `list`. */
static const Pb__DataItem *find_site(Pb__DataListReply *list, uint64_t node_id)
{
	listing_add_node(w->store, leader_get_scheduler(w->control.env.leader), node_id, false,
			 w->now_ms, list);
	for (size_t i = 0; i < list->n_items; i++)
		if (sw_streq(list->items[i]->name, "/srv/site"))
			return list->items[i];
	return NULL;
}

static void a_nodes_list_has_the_paths_that_its_tasks_read(void **state)
{
	sw_automsg Pb__DataListReply *list = msg_new(&pb__data_list_reply__descriptor),
				     *other = msg_new(&pb__data_list_reply__descriptor);
	const Pb__DataItem *item;

	(void)state;
	up(SERVICE("shop_web",
		   READS("/srv/site") BIND("/etc/localtime", "target: \"/t\" " READ_ONLY))
		   GLOBAL("shop_cdn", READS("/srv/site")));
	item = find_site(list, 1);
	assert_non_null(item);
	assert_int_equal(item->n_users, 1);
	assert_string_equal(item->users[0], "shop_web.1:/m");
	assert_true(item->holds_tasks);
	assert_null(find_site(other, 2)); /* a global service's task goes with its node */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(take_over_leaves_nobody_on_the_original),
		TEST(take_over_ignores_those_who_lose_nothing),
		TEST(a_carry_names_those_who_stay_on_the_original),
		TEST(a_nodes_list_has_the_paths_that_its_tasks_read),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
