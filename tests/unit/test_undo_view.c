// links: control
// with: lib/msg_text.c
/* Tests what is said about the entries of a project's history, and when their undo is advised. */
#include "manager/volumes/undo/undo_view.h"
#include "tests/unit/data_fixture.h"

#define UNDO              "swarmctl stack undo shop "
#define PIECE(name, kept) " pieces { name: " name " node_id: 1 kept: \"" kept "\" } "

static void apply(struct store_tx *owned_tx)
{
	commit(w, owned_tx);
	store_tx_free(owned_tx);
}

static uint64_t create(Pb__Kind kind, const ProtobufCMessageDescriptor *type, const char *text)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	struct store_object *made = msg_text_read(type, text);
	uint64_t id = made->id ?: (uint64_t)w->now_ms;

	made->id = id;
	store_tx_create(tx, kind, made);
	apply(tx);
	return id;
}

static void add_entry(const char *text)
{
	create(PB__KIND__KIND_DATA_CHANGE, &pb__data_change__descriptor, text);
}

static uint64_t add_kept(const char *name)
{
	sw_autofree char *text = sw_asprintf("name: \"%s\" node_id: 1", name);

	return create(PB__KIND__KIND_VOLUME_COPY, &pb__volume_copy__descriptor, text);
}

static void delete_kept(uint64_t id)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, id);
	apply(tx);
}

/* Returns "SUMMARY | COMMAND | OBSTACLE" for each entry. */
static const char *list(const char *project)
{
	sw_automsg Pb__StackHistoryReply *reply = msg_new(&pb__stack_history_reply__descriptor);

	undo_view_list(w->store, project, reply);
	sw_buf_reset(&said);
	for (size_t i = 0; i < reply->n_items; i++) {
		const Pb__HistoryItem *item = reply->items[i];
		sw_autofree char *advised = undo_view_advise_undo(w->store, item->entry);

		assert_int_equal(advised != NULL, *project != 0 && *item->obstacle == 0);
		sw_buf_addf(&said, "%s | %s | %s\n", item->summary, item->undo_command,
			    item->obstacle);
	}
	return sw_buf_str(&said);
}

static void a_project_gets_its_own_entries_newest_first(void **state)
{
	(void)state;
	create(PB__KIND__KIND_BACKUP_TARGET, &pb__backup_target__descriptor, "spec { name: far }");
	add_kept("db.kept-2");
	add_entry("project: shop number: 2 kind: CHANGE_UNDO undoes: 1" PIECE("db", "db.kept-2"));
	add_entry("project: shop_x number: 1 kind: CHANGE_RESTORE" PIECE("other", ""));
	add_entry("project: shop number: 1 kind: CHANGE_DEPLOY backups { target: far }");
	add_entry("project: shop number: 3 kind: CHANGE_DEPLOY one_off: shop_migrate "
		  "backups { target: far }");
	assert_string_equal(list("shop"), "ran shop_migrate; backed up first | " UNDO "d3 | \n"
					  "undoes d1; returned db | " UNDO "d2 | \n"
					  "backed up first | " UNDO "d1 | \n");
}

static void one_deleted_piece_ends_the_undo_even_if_its_name_recurs(void **state)
{
	(void)state;
	add_kept("db.kept-2");
	uint64_t id = add_kept("files.kept-2");

	add_entry("project: shop number: 1 kind: CHANGE_RESTORE" PIECE("db", "db.kept-2")
			  PIECE("files", "files.kept-2"));
	assert_string_equal(list("shop"), "restored db, files | " UNDO "d1 | \n");
	delete_kept(id);
	assert_string_equal(list("shop"),
			    "restored db, files |  | files.kept-2 has been put back or deleted\n");
	add_kept("files.kept-2");
	add_entry("project: shop number: 2 kind: CHANGE_ADOPT" PIECE("files", "files.kept-2"));
	assert_string_equal(list("shop"),
			    "adopted files | " UNDO "d2 | \n"
			    "restored db, files |  | files.kept-2 has been put back or deleted\n");
}

static void kept_data_returns_only_once(void **state)
{
	(void)state;
	add_entry("project: shop number: 1 kind: CHANGE_RESTORE" PIECE("db", "db.kept-2"));
	add_kept("db.kept-3");
	add_entry("project: shop number: 2 kind: CHANGE_UNDO undoes: 1" PIECE("db", "db.kept-3"));
	assert_string_equal(list("shop"), "undoes d1; returned db | " UNDO "d2 | \n"
					  "restored db |  | d2 has undone it already\n");
}

static void a_deployed_project_needs_the_release_of_that_time(void **state)
{
	(void)state;
	add_kept("db.kept-2");
	add_entry("project: shop number: 1 kind: CHANGE_RESTORE generation_id: pruned release: "
		  "ab" PIECE("db", "db.kept-2"));
	assert_string_equal(list("shop"), "restored db | " UNDO "d1 | \n");
	up("services { name: shop_web task { container { image: web } } }");
	assert_string_equal(list("shop"), "restored db |  | the release of that time is gone\n");
}

static void no_undo_is_promised_that_the_records_rule_out(void **state)
{
	static const char *const cases[][2] = {
		{"kind: CHANGE_TAKE_OVER" PIECE("a", ""),
		 "copied a host path to a |  | Swarm never writes to a host path\n"},
		{"kind: CHANGE_DEPLOY backups { target: gone }",
		 "backed up first |  | the cluster has no backup target gone\n"},
		/* As in a cluster that was restored from a target. */
		{"kind: CHANGE_RESTORE pieces { name: a node_id: lost kept: \"a.kept-1\" }",
		 "restored a |  | the node that had a has left the cluster\n"},
		{"kind: CHANGE_RESTORE pieces { name: a was_empty: true }",
		 "restored a |  | it replaced nothing\n"},
		{"kind: CHANGE_PROMOTE lacks_pieces: true" PIECE("a", "") PIECE("b", "")
			 PIECE("c", "") PIECE("d", "") PIECE("e", ""),
		 "promoted a, b, c and 2 more |  | it replaced too many volumes and folders\n"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *project = sw_asprintf("p%zu", i);
		sw_autofree char *text =
			sw_asprintf("project: %s number: 1 %s", project, cases[i][0]);

		add_entry(text);
		assert_string_equal(list(project), cases[i][1]);
	}
}

static void the_undo_of_a_promotion_waits_for_the_old_node(void **state)
{
	(void)state;
	create(PB__KIND__KIND_NODE, &pb__node__descriptor,
	       "id: away state: NODE_DOWN spec { } description { hostname: away }");
	add_entry("project: shop number: 1 kind: CHANGE_PROMOTE pieces { name: db node_id: away }");
	assert_string_equal(list("shop"), "promoted db | " UNDO "d1 | away is down\n");
}

static void data_outside_projects_is_adopted_instead(void **state)
{
	(void)state;
	add_kept("db.kept-2");
	add_entry("number: 1 kind: CHANGE_RESTORE" PIECE("db", "db.kept-2"));
	assert_string_equal(list(""),
			    "restored db | swarmctl volume adopt db n1 --from db.kept-2 | \n");
}

#define CURRENT(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CURRENT(a_project_gets_its_own_entries_newest_first),
		CURRENT(one_deleted_piece_ends_the_undo_even_if_its_name_recurs),
		CURRENT(kept_data_returns_only_once),
		CURRENT(a_deployed_project_needs_the_release_of_that_time),
		CURRENT(no_undo_is_promised_that_the_records_rule_out),
		CURRENT(the_undo_of_a_promotion_waits_for_the_old_node),
		CURRENT(data_outside_projects_is_adopted_instead),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
