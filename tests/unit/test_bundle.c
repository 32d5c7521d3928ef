// links: agent_task
// with: lib/bundle.c lib/msg_text.c lib/transcript.c
/*
 * Tests how each part of a task's spec affects the task's OCI bundle. The test cases are the
 * transcript files in data/bundle. Each input line is a TaskSpec. The expected output lists only
 * the bundle settings that differ from those of an empty spec. See lib/transcript.h for the file
 * format, and lib/bundle.h for how the bundles are built.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/lib/bundle.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void run_line(struct transcript *t, const char *line)
{
	sw_automsg Pb__Revision *r =
		msg_text_read(&pb__revision__descriptor, "task { container { } }");
	sw_autostrv char **baseline = bundle_describe(r), **settings = NULL;

	msg_text_edit(r->task, line);
	settings = bundle_describe(r);
	for (char **setting = settings; *setting != NULL; setting++)
		if (!sw_strv_has(baseline, *setting))
			transcript_add_result(t, "", *setting);
}

static void bundles_match_their_transcripts(void **state)
{
	(void)state;
	assert_int_equal(transcript_replay_dir("bundle", &(struct transcript_ops){.run = run_line}),
			 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(bundles_match_their_transcripts, bundle_setup,
						bundle_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
