// links: agent_task
// with: lib/msg_text.c
/*
 * Tests how task records are saved, loaded and removed. A node keeps one record per task on disk,
 * so that a restarted agent can take over its tasks without a manager.
 */
#include "agent/task/records.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

static unsigned n_loaded;

static void records_on_load(void *arg, Pb__TaskRecord *record)
{
	(void)arg;
	assert_int_equal(record->assignment->task->id, 5);
	assert_string_equal(record->revision->task->container->image, "app:1");
	n_loaded++;
	msg_free(&record->base);
}

static void a_failed_save_can_be_retried_and_damaged_files_are_removed(void **state)
{
	char tmp_dir[] = "/tmp/test_records.XXXXXX";
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec spec = PB__TASK_SPEC__INIT;
	Pb__Revision revision = PB__REVISION__INIT;
	Pb__Task task = PB__TASK__INIT;
	Pb__TaskAssignment assignment = PB__TASK_ASSIGNMENT__INIT;
	Pb__TaskRecord record = PB__TASK_RECORD__INIT;
	sw_autofree char *dir = NULL, *damaged_path = NULL;
	uint64_t last_digest = 0;
	unsigned n_damaged;
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(tmp_dir));
	dir = sw_asprintf("%s/tasks", tmp_dir);
	damaged_path = sw_asprintf("%s/zzz", dir);
	container.image = (char *)"app:1";
	spec.container = &container;
	revision.task = &spec;
	task.id = 5;
	assignment.task = &task;
	record.assignment = &assignment;
	record.revision = &revision;
	/* The directory does not exist yet. */
	assert_int_not_equal(records_save(dir, &record, &last_digest, &err), 0);
	assert_int_equal(records_create_dir(dir, &err), 0);
	assert_int_equal(records_save(dir, &record, &last_digest, &err), 0);
	assert_int_equal(sw_write_file_nosync(damaged_path, "x", 1, 0600, &err), 0);
	assert_int_equal(records_load(dir, records_on_load, NULL, &n_damaged, &err), 0);
	assert_int_equal(n_loaded, 1);
	assert_int_equal(n_damaged, 1);
	assert_false(sw_path_exists(damaged_path));
	records_remove(dir, 5);
	assert_int_equal(records_load(dir, records_on_load, NULL, &n_damaged, &err), 0);
	assert_int_equal(n_loaded, 1);
	assert_int_equal(sw_remove_tree(tmp_dir, &err), 0);
}

/*
 * records_save skips the write if the record's digest equals `last_digest`. To observe this, the
 * test removes the file and checks that saving the same record does not bring it back.
 */
static void a_record_file_is_private_and_is_written_only_when_the_record_changes(void **state)
{
	char tmp_dir[] = "/tmp/test_records.XXXXXX";
	sw_autofree char *dir = sw_asprintf("%s/tasks", mkdtemp(tmp_dir));
	sw_autofree char *path = sw_asprintf("%s/%s", dir, sw_id_format(5).text);
	sw_automsg Pb__TaskRecord *record =
		msg_text_read(&pb__task_record__descriptor, "assignment { task { id: 5 } }");
	uint64_t last_digest = 0;
	struct stat st;

	(void)state;
	assert_int_equal(records_create_dir(dir, NULL), 0);
	assert_true(stat(dir, &st) == 0 && (st.st_mode & 0777) == 0700);
	assert_int_equal(records_save(dir, record, &last_digest, NULL), 0);
	records_remove(dir, 5);
	assert_int_equal(records_save(dir, record, &last_digest, NULL), 0);
	assert_false(sw_path_exists(path));
	record->restarts++;
	assert_int_equal(records_save(dir, record, &last_digest, NULL), 0);
	assert_true(stat(path, &st) == 0 && (st.st_mode & 0777) == 0600);
	assert_int_equal(sw_remove_tree(tmp_dir, NULL), 0);
}

static void incomplete_records_are_dropped(void **state)
{
	static const char *const rows[] = {
		"revision { task { container { } } }",
		"assignment { } revision { task { container { } } }",
		"assignment { task { id: 5 } }",
		"assignment { task { id: 5 } } revision { }",
		"assignment { task { id: 5 } } revision { task { } }",
	};
	char dir[] = "/tmp/test_records.XXXXXX";
	sw_autofree char *path = sw_asprintf("%s/%s", mkdtemp(dir), sw_id_format(5).text);
	unsigned n_damaged;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__TaskRecord *record =
			msg_text_read(&pb__task_record__descriptor, rows[i]);
		sw_autofree uint8_t *bytes = NULL;
		size_t n = msg_pack(&record->base, &bytes);

		/*
		 * Each row lacks a required field. Test it twice: intact, and with its last byte
		 * cut off.
		 */
		for (size_t n_omitted = 0; n_omitted <= 1; n_omitted++) {
			assert_int_equal(
				sw_write_file_nosync(path, bytes, n - n_omitted, 0600, NULL), 0);
			assert_int_equal(records_load(dir, NULL, NULL, &n_damaged, NULL), 0);
			assert_int_equal(n_damaged, 1);
			assert_false(sw_path_exists(path));
		}
	}
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
	assert_int_not_equal(records_load(dir, NULL, NULL, &n_damaged, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_failed_save_can_be_retried_and_damaged_files_are_removed),
		cmocka_unit_test(
			a_record_file_is_private_and_is_written_only_when_the_record_changes),
		cmocka_unit_test(incomplete_records_are_dropped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
