/* Reports our builder's steps in the form that BuildKit's clients display. */
#include "cli/buildkit/solve.h"

#include "base/clock.h"
#include "base/digest.h"
#include "base/mem.h"
#include "base/str.h"

enum { STEPS_MAX = 1 << 20, STREAM_OUTPUT = 1, NS_PER_MS = 1000000 };

void progress_fini(struct progress *p)
{
	free(p->started_ms);
}

static Bk__Time time_of(int64_t ms)
{
	Bk__Time t = BK__TIME__INIT;

	t.seconds = ms / 1000;
	t.nanos = (int32_t)(ms % 1000 * NS_PER_MS);
	return t;
}

/* A client shows the steps of several builds together, and tells them apart by their digests. */
static char *digest_of(const struct progress *p, uint32_t number, const char *name)
{
	sw_autofree char *text = sw_asprintf("%s %u %s", p->ref, number, name);
	char hex[SW_SHA256_HEX_SIZE];

	return sw_asprintf("sha256:%s", sw_sha256_hex(text, strlen(text), hex));
}

static void send_step(const struct progress *p, Bk__Step step, int64_t started_ms, bool has_ended)
{
	Bk__Time started = time_of(started_ms), now = time_of(sw_wall_ms());
	Bk__Status status = BK__STATUS__INIT;

	step.started = &started;
	step.completed = has_ended ? &now : NULL;
	status.steps = (Bk__Step *[]){&step};
	status.n_steps = 1;
	(void)!rpc_blocking_send(p->call, &status.base, NULL);
}

static void send_text(const struct progress *p, char *digest, const Pb__BuildStepEvent *event)
{
	sw_autofree char *line = sw_asprintf("%s\n", event->text);
	Bk__StepOutput output = BK__STEP_OUTPUT__INIT, *outputs[] = {&output};
	Bk__Warning warning = BK__WARNING__INIT, *warnings[] = {&warning};
	Bk__Status status = BK__STATUS__INIT;
	Bk__Time now = time_of(sw_wall_ms());

	output.step = warning.step = digest;
	output.time = &now;
	output.stream = STREAM_OUTPUT;
	output.text = line;
	warning.level = 1;
	warning.text = event->text;
	status.outputs = outputs;
	status.warnings = warnings;
	status.n_warnings = event->kind == PB__BUILD_STEP_KIND__BUILD_STEP_WARNING;
	status.n_outputs = 1 - status.n_warnings;
	(void)!rpc_blocking_send(p->call, &status.base, NULL);
}

static int64_t start_of_step(struct progress *p, uint32_t number)
{
	if (number >= STEPS_MAX)
		return sw_wall_ms();
	if (number >= p->n_steps)
		p->started_ms = sw_realloc(p->started_ms, (number + 1) * sizeof *p->started_ms);
	while (p->n_steps <= number)
		p->started_ms[p->n_steps++] = 0;
	return p->started_ms[number] = p->started_ms[number] ?: sw_wall_ms();
}

void progress_report(struct progress *p, const Pb__BuildStepEvent *event)
{
	bool is_warning = event->kind == PB__BUILD_STEP_KIND__BUILD_STEP_WARNING;
	sw_autofree char *digest = is_warning ? digest_of(p, 0, PROGRESS_FIRST_STEP)
					      : digest_of(p, event->step_number, "");
	Bk__Step step = BK__STEP__INIT;

	if (is_warning || event->kind == PB__BUILD_STEP_KIND__BUILD_STEP_LINE) {
		send_text(p, digest, event);
		return;
	}
	step.digest = digest;
	step.name = event->name;
	step.cached = event->kind == PB__BUILD_STEP_KIND__BUILD_STEP_CACHED;
	if (event->kind == PB__BUILD_STEP_KIND__BUILD_STEP_FAILED)
		step.error = event->text;
	send_step(p, step, start_of_step(p, event->step_number),
		  event->kind != PB__BUILD_STEP_KIND__BUILD_STEP_START);
}

void progress_report_own(struct progress *p, const char *name, int64_t started_ms,
			 const struct sw_error *err)
{
	sw_autofree char *digest = digest_of(p, 0, name);
	Bk__Step step = BK__STEP__INIT;

	step.digest = digest;
	step.name = (char *)name;
	step.error = (char *)(err != NULL ? err->msg : "");
	send_step(p, step, started_ms, /* has_ended */ true);
}
