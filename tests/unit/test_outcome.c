// links: condition
// with: lib/msg_text.c
/*
 * Tests how the judge decides whether a service has converged, has failed, or is still in progress.
 * The "monitor period" is how long new tasks must stay up before the service counts as converged.
 * The default is 5 seconds.
 */
#include "base/mem.h"
#include "proto/condition/progress.h"
#include "tests/lib/msg_text.h"

#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { START_MS = 1000000 };

/* A service and its tasks. The service has two replicas, and its revision ID is 7. */
struct fixture {
	struct deploy_terms terms;
	int64_t now_ms;
	struct task_list list;
	struct progress progress;
	Pb__Service service;
	Pb__ServiceSpec spec;
	Pb__TaskSpec task_spec;
	Pb__UpdateConfig update;
	Pb__Task tasks[3];
};

static void fixture_init(struct fixture *f)
{
	*f = (struct fixture){.now_ms = START_MS,
			      .terms = {.watch_start_ms = START_MS, .monitor_ms = -1}};
	pb__service__init(&f->service);
	pb__service_spec__init(&f->spec);
	pb__task_spec__init(&f->task_spec);
	pb__update_config__init(&f->update);
	f->service.id = 1;
	f->service.revision_id = 7;
	f->service.spec = &f->spec;
	f->spec.task = &f->task_spec;
	f->spec.replicas = 2;
	for (uint32_t i = 0; i < 3; i++) {
		pb__task__init(&f->tasks[i]);
		f->tasks[i].id = i + 1;
		f->tasks[i].slot = i + 1;
		f->tasks[i].service_id = 1;
		f->tasks[i].revision_id = 7;
		f->tasks[i].desired = PB__TASK_STATE__TASK_RUNNING;
	}
}

static void add_running_task(struct fixture *f, size_t i, int64_t since_ms)
{
	f->tasks[i].state = PB__TASK_STATE__TASK_RUNNING;
	f->tasks[i].running_ms = since_ms;
	f->tasks[i].reachable = true;
	task_list_add(&f->list, &f->tasks[i]);
}

static void fixture_fini(struct fixture *f)
{
	task_list_fini(&f->list);
}

static const struct condition *judge(struct fixture *f)
{
	f->progress = progress_of(&f->service, &f->list, &f->terms, f->now_ms);
	return &f->progress.condition;
}

static void new_tasks_must_stay_up_for_the_monitor_period(void **state)
{
	struct fixture f;

	(void)state;
	fixture_init(&f);
	add_running_task(&f, 0, START_MS + 100);
	add_running_task(&f, 1, START_MS + 500);
	f.now_ms = START_MS + 5499;
	assert_false(judge(&f)->has_converged);
	assert_string_equal(condition_label(judge(&f)), "running");
	f.now_ms++;
	assert_true(judge(&f)->has_converged);
	fixture_fini(&f);
}

static void the_monitor_period_comes_from_the_spec_unless_it_is_overridden(void **state)
{
	struct fixture f;

	(void)state;
	fixture_init(&f);
	add_running_task(&f, 0, START_MS);
	add_running_task(&f, 1, START_MS);
	f.spec.update = &f.update;
	f.update._monitor_case = PB__UPDATE_CONFIG___MONITOR_MONITOR_MS;
	f.update.monitor_ms = 0;
	assert_true(judge(&f)->has_converged);
	f.update.monitor_ms = 20000;
	f.now_ms = START_MS + 19999;
	assert_false(judge(&f)->has_converged);
	f.terms.monitor_ms = 10;
	assert_true(judge(&f)->has_converged);
	fixture_fini(&f);
}

/*
 * After a job is changed, the leader takes a moment to start a new run. Until then, the latest run
 * is one that used the old revision.
 */
static void an_old_run_does_not_decide_the_outcome_of_a_changed_job(void **state)
{
	static const Pb__JobState final_states[] = {PB__JOB_STATE__JOB_SUCCEEDED,
						    PB__JOB_STATE__JOB_FAILED};
	struct fixture f;
	Pb__JobRun run = PB__JOB_RUN__INIT, *history[] = {&run};
	Pb__JobStatus job = PB__JOB_STATUS__INIT;

	(void)state;
	fixture_init(&f);
	f.spec.mode = PB__SERVICE_MODE__REPLICATED_JOB;
	f.service.job = &job;
	job.history = history;
	job.n_history = 1;
	for (size_t i = 0; i < 2; i++) {
		run.state = final_states[i];
		run.revision_id = 6;
		assert_false(judge(&f)->has_converged || judge(&f)->failure.is_present);
		run.revision_id = 7;
		assert_true(judge(&f)->has_converged || judge(&f)->failure.is_present);
	}
	fixture_fini(&f);
}

static void healthy_tasks_need_no_monitor_period(void **state)
{
	struct fixture f;

	(void)state;
	fixture_init(&f);
	add_running_task(&f, 0, START_MS);
	add_running_task(&f, 1, START_MS);
	f.tasks[0].health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	assert_false(judge(&f)->has_converged);
	f.tasks[1].health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	assert_true(judge(&f)->has_converged);
	fixture_fini(&f);
}

static void scaling_up_a_stable_service_needs_no_monitor_period(void **state)
{
	struct fixture f;

	(void)state;
	fixture_init(&f);
	add_running_task(&f, 0, START_MS - 5000);
	add_running_task(&f, 1, START_MS);
	assert_true(judge(&f)->has_converged);
	f.tasks[0].revision_id = 6; /* now the stable task belongs to an older revision */
	assert_false(judge(&f)->has_converged);
	fixture_fini(&f);
}

static void scaling_down_waits_until_the_extra_tasks_are_told_to_stop(void **state)
{
	struct fixture f;

	(void)state;
	fixture_init(&f);
	add_running_task(&f, 0, START_MS - 9000);
	add_running_task(&f, 1, START_MS - 9000);
	f.spec.replicas = 0;
	assert_false(judge(&f)->has_converged);
	assert_string_equal(condition_label(judge(&f)), "stopping");
	f.tasks[0].desired = f.tasks[1].desired = PB__TASK_STATE__TASK_REMOVE;
	assert_true(judge(&f)->has_converged);
	fixture_fini(&f);
}

static void a_service_whose_tasks_keep_exiting_has_failed(void **state)
{
	struct fixture f;

	(void)state;
	fixture_init(&f);
	add_running_task(&f, 0, START_MS);
	add_running_task(&f, 1, START_MS);
	f.tasks[1].restarts = 2;
	f.tasks[1].updated_ms = f.now_ms = START_MS + 6000;
	/* There have been too few restarts to count as a failure. */
	assert_false(judge(&f)->failure.is_present);
	f.tasks[1].restarts = 3;
	assert_true(judge(&f)->failure.is_present);
	assert_ptr_equal(judge(&f)->failure.task, &f.tasks[1]);
	f.terms.monitor_ms = 0; /* monitoring is turned off */
	f.tasks[1].restarting = true;
	assert_null(judge(&f)->failure.task);
	f.terms.monitor_ms = -1;
	f.tasks[1].restarting = false;
	f.now_ms += 5000; /* the task finally stays up */
	assert_false(judge(&f)->failure.is_present);
	assert_true(judge(&f)->has_converged);
	fixture_fini(&f);
}

#define COMPOSE          "spec { labels { key: swarm.rules value: compose } } "
#define COMPLETED_TASK   "state: TASK_COMPLETE desired: TASK_SHUTDOWN "
#define NEW_PENDING_TASK "state: TASK_PENDING created_ms: 1000000 "
#define NEVER_RESTART    "spec { task { restart { condition: RESTART_NONE } } } "
#define FAILED_TASK      "state: TASK_FAILED desired: TASK_SHUTDOWN "
#define LAST_TASK        FAILED_TASK "successor: SUCCESSOR_REFUSED "
#define JOB(state)                                                                             \
	"spec { mode: REPLICATED_JOB } job { history { number: 2 revision_id: r state: " state \
	" } "                                                                                  \
	"} "

/*
 * Each row starts with a service whose two tasks have been running for a long time, and then edits
 * the service and the tasks. In an edit, "-field" clears a field. The time 1000000 (START_MS) means
 * "just now".
 */
static void the_outcome_depends_on_the_service_and_its_tasks(void **state)
{
	enum { WAITING, CONVERGED, FAILED };
	static const struct {
		int outcome;
		unsigned n_running; /* for a job, the number of completed tasks */
		const char *service_edit, *task_edits[2];
	} rows[] = {
		{CONVERGED, 2, ""},
		{WAITING, 1, "", {"restarting: true"}},
		{WAITING, 2, "", {"-reachable"}},
		{WAITING, 2, "", {"running_ms: 990000 message: x reason: REASON_PORT_CLOSED"}},
		{CONVERGED, 2, "", {"running_ms: 970000 message: x reason: REASON_PORT_CLOSED"}},
		{WAITING, 1, "", {"service_id: other"}},
		{WAITING, 1, "", {"desired: TASK_SHUTDOWN state_ms: 1000000"}},
		{WAITING, 2, "spec { replicas: 1 }"},
		{CONVERGED, 2, "spec { replicas: 3 } removing: true"},
		{CONVERGED, 2, "spec { mode: GLOBAL -replicas }"},
		{WAITING, 1, "spec { mode: GLOBAL -replicas }", {"state: TASK_READY"}},
		{WAITING, 0, "spec { mode: GLOBAL -replicas }", {FAILED_TASK, FAILED_TASK}},
		{WAITING, 2, "spec { update { } }", {"running_ms: 1000000", "running_ms: 1000000"}},
		{WAITING, 2, "update { state: UPDATE_RUNNING }"},
		{WAITING, 1, "update { state: UPDATE_RUNNING }", {"revision_id: old"}},
		{CONVERGED, 2, "update { state: UPDATE_COMPLETED }", {"revision_id: old"}},
		{FAILED, 2, "update { state: UPDATE_PAUSED }"},
		{FAILED, 2, "update { state: ROLLBACK_PAUSED }"},
		{FAILED, 2, "update { state: ROLLBACK_COMPLETED completed_ms: 1000000 }"},
		{CONVERGED, 2, "update { state: ROLLBACK_COMPLETED completed_ms: 999999 }"},
		{WAITING, 1, "spec { task { restart { } } }", {FAILED_TASK}},
		{FAILED, 1, NEVER_RESTART, {LAST_TASK}},
		{WAITING, 1, NEVER_RESTART, {LAST_TASK "revision_id: old"}},
		{WAITING, 1, NEVER_RESTART, {LAST_TASK "service_id: other"}},
		{WAITING, 1, NEVER_RESTART "spec { replicas: 3 }", {LAST_TASK}},
		{CONVERGED, 1, NEVER_RESTART "spec { replicas: 1 }", {LAST_TASK}},
		{WAITING,
		 0,
		 NEVER_RESTART "spec { replicas: 1 }",
		 {LAST_TASK, "state: TASK_READY"}},
		{FAILED, 1, "", {"restarts: 9 restarting: true last_exit_ms: 1000000"}},
		/* Failures from before the command, or from before a good run, decide nothing. */
		{WAITING, 1, "", {"restarts: 9 restarting: true last_exit_ms: 999999"}},
		{WAITING, 1, "", {"attempt: 9 state: TASK_PREPARING created_ms: 1000000"}},
		{WAITING,
		 1,
		 "",
		 {"restarts: 9 past_restarts: 8 restarting: true last_exit_ms: 1000000"}},
		{FAILED, 1, "", {"attempt: 2 state: TASK_REJECTED state_ms: 1000000"}},
		{FAILED,
		 1,
		 "spec { mode: GLOBAL -replicas }",
		 {FAILED_TASK "successor: SUCCESSOR_REFUSED"}},
		{CONVERGED,
		 1,
		 "spec { mode: GLOBAL -replicas }",
		 {FAILED_TASK "successor: SUCCESSOR_UNWANTED"}},
		/* A reason counts, whatever the words are. */
		{FAILED, 1, "", {"state: TASK_PENDING message: x reason: REASON_NO_GRANT"}},
		{WAITING,
		 1,
		 "",
		 {NEW_PENDING_TASK "reason: REASON_OTHER message: \"" TASK_LACKS_GRANT "\""}},
		/* A replica that had no place before the command does not hold it up. */
		{CONVERGED, 1, "", {"state: TASK_PENDING message: x created_ms: 999999"}},
		{CONVERGED, 1, "", {NEW_PENDING_TASK "message: x lacked_place: true"}},
		{WAITING, 1, "", {NEW_PENDING_TASK "message: x"}},
		{WAITING,
		 0,
		 "",
		 {"state: TASK_PENDING message: x", "state: TASK_PENDING message: x"}},
		{FAILED, 0, JOB("JOB_REPLACED")},
		{WAITING, 1, "", {"restarts: 9 restarting: true revision_id: old"}},
		{WAITING, 1, "", {"restarts: 9 " FAILED_TASK}},
		{WAITING,
		 1,
		 JOB("JOB_ACTIVE"),
		 {"job_run: 1 state: TASK_COMPLETE", "job_run: 2 state: TASK_COMPLETE"}},
		{CONVERGED,
		 2,
		 JOB("JOB_SUCCEEDED completed: 2"),
		 {"job_run: 2 state: TASK_COMPLETE"}},
		{WAITING,
		 0,
		 JOB("JOB_ACTIVE"),
		 {"job_run: 2 state: TASK_COMPLETE service_id: other"}},
		{FAILED, 0, JOB("JOB_FAILED")},
		{WAITING, 3, JOB("JOB_ACTIVE deleted_completed_tasks: 3 completed: 9")},
		{WAITING, 0, JOB("JOB_ACTIVE"), {"job_run: 2 restarts: 9 restarting: true"}},
		{WAITING, 0, JOB("JOB_ACTIVE") NEVER_RESTART, {FAILED_TASK, FAILED_TASK}},
		{WAITING,
		 0,
		 NEVER_RESTART "spec { mode: GLOBAL -replicas }",
		 {FAILED_TASK, FAILED_TASK}},
		{WAITING, 1, NEVER_RESTART "update { state: UPDATE_RUNNING }", {FAILED_TASK}},
		{WAITING, 2, NEVER_RESTART, {"-reachable"}},
		{WAITING, 1, "", {"restarts: 9 restarting: true service_id: other"}},
		{WAITING, 1, "spec { replicas: 1 }", {"running_ms: 1000000", FAILED_TASK}},
		{WAITING, 1, "spec { replicas: 1 }", {"running_ms: 1000000", "service_id: other"}},
		{CONVERGED, 2, NEVER_RESTART COMPOSE, {COMPLETED_TASK "slot: 1", "slot: 2"}},
		{WAITING, 1, NEVER_RESTART, {COMPLETED_TASK "slot: 1", "slot: 2"}},
		{WAITING, 1, COMPOSE, {COMPLETED_TASK "slot: 1", "slot: 2"}},
		{WAITING,
		 0,
		 NEVER_RESTART COMPOSE "spec { replicas: 1 }",
		 {COMPLETED_TASK, "created_ms: 5 state: TASK_READY"}},
		{CONVERGED,
		 2,
		 NEVER_RESTART COMPOSE "spec { mode: GLOBAL -replicas }",
		 {COMPLETED_TASK "node_id: a", COMPLETED_TASK "node_id: b"}},
		{FAILED,
		 1,
		 "",
		 {FAILED_TASK "state_ms: 1000000 message: x reason: REASON_HOOK_FAILED"}},
		{WAITING, 1, "", {FAILED_TASK "state_ms: 5 message: x reason: REASON_HOOK_FAILED"}},
		{CONVERGED, 0, JOB("JOB_FAILED") "spec { schedule { } }"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(task_list) struct task_list own = {0};
		const struct deploy_terms terms = {
			.watch_start_ms = START_MS, .command_start_ms = START_MS, .monitor_ms = -1};
		sw_automsg Pb__Service *s = msg_text_read(
			&pb__service__descriptor, "id: s revision_id: r spec { replicas: 2 }");
		Pb__Task *tasks[2];
		int outcome;

		msg_text_edit(s, rows[i].service_edit);
		for (size_t k = 0; k < 2; k++) {
			tasks[k] = msg_text_read(
				&pb__task__descriptor,
				"service_id: s revision_id: r state: TASK_RUNNING "
				"desired: TASK_RUNNING running_ms: 1 reachable: true");
			msg_text_edit(tasks[k], rows[i].task_edits[k] ?: "");
			if (tasks[k]->service_id == s->id)
				task_list_add(&own, tasks[k]);
		}
		struct progress p = progress_of(s, &own, &terms, START_MS);

		outcome = p.condition.has_converged ? CONVERGED : WAITING;
		if (p.condition.failure.is_present)
			outcome = FAILED;
		if (outcome != rows[i].outcome || p.n_reached != rows[i].n_running)
			fail_msg("row %zu: outcome %d with %d running", i, outcome,
				 (int)p.n_reached);
		msg_free(&tasks[0]->base);
		msg_free(&tasks[1]->base);
	}
}

static void a_service_is_described_by_its_most_important_state(void **state)
{
	static const struct {
		const char *label, *service_edit;
		struct condition condition;
	} cases[] = {
		{"being removed", "removing: true", {.failure = {true, FINDING_ROLLED_BACK}}},
		{"rolled back", "", {.failure = {true, FINDING_ROLLED_BACK}}},
		{"paused", "update { state: UPDATE_PAUSED }", {.failure = {true, FINDING_GAVE_UP}}},
		{"paused", "update { state: ROLLBACK_PAUSED }", {0}},
		{"failed", "", {.failure = {true, FINDING_GAVE_UP}, .has_converged = true}},
		{"scheduled", "spec { mode: GLOBAL_JOB schedule { } }", {.has_converged = true}},
		{"suspended", "spec { mode: GLOBAL_JOB schedule { suspend: true } }", {0}},
		{"completed", "spec { mode: REPLICATED_JOB }", {.has_converged = true}},
		{"converged", "blocked_reason: \"waiting\"", {.has_converged = true}},
		{"waiting", "blocked_reason: \"waiting\" update { state: UPDATE_RUNNING }", {0}},
		{"updating", "update { state: UPDATE_RUNNING }", {.n_running = 1}},
		{"rolling back", "update { state: ROLLBACK_RUNNING }", {0}},
		{"stopping", "", {.n_running = 2, .n_desired = 1}},
		{"running", "", {.n_running = 1, .n_desired = 1}},
		{"starting", "", {.n_running = 1, .n_desired = 2}},
		{"starting", "", {0}},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_automsg Pb__Service *s = msg_text_read(&pb__service__descriptor, "spec { }");
		struct condition c = cases[i].condition;

		msg_text_edit(s, cases[i].service_edit);
		c.service = s;
		assert_string_equal(condition_label(&c), cases[i].label);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(new_tasks_must_stay_up_for_the_monitor_period),
		cmocka_unit_test(the_monitor_period_comes_from_the_spec_unless_it_is_overridden),
		cmocka_unit_test(an_old_run_does_not_decide_the_outcome_of_a_changed_job),
		cmocka_unit_test(healthy_tasks_need_no_monitor_period),
		cmocka_unit_test(scaling_up_a_stable_service_needs_no_monitor_period),
		cmocka_unit_test(scaling_down_waits_until_the_extra_tasks_are_told_to_stop),
		cmocka_unit_test(a_service_whose_tasks_keep_exiting_has_failed),
		cmocka_unit_test(the_outcome_depends_on_the_service_and_its_tasks),
		cmocka_unit_test(a_service_is_described_by_its_most_important_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
