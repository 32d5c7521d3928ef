#include "base/self_check.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"

#include <stdio.h>

enum { REMEDY_FIRST_INTERVAL_S = 15, REMEDY_LONGEST_INTERVAL_S = 600 };

static void set_error(struct sw_check *c, const char *error)
{
	if (c->has_failed == sw_is_empty(error))
		c->changed_s = c->now_s;
	c->has_failed = !sw_is_empty(error);
	snprintf(c->error, sizeof c->error, "%s", error ?: "");
}

static void report_finding(struct sw_check *c)
{
	if (!c->has_finding) {
		c->remedy_due_s = c->now_s;
		c->remedy_interval_s = REMEDY_FIRST_INTERVAL_S;
	}
	c->has_finding = true;
	sw_trouble_set_fault(c->kind->effect, c->kind->phrase, c->error);
	if (c->kind->remedy == NULL || c->now_s < c->remedy_due_s)
		return;
	/* A remedy that does not help must leave the part time to recover by itself. */
	c->remedy_due_s = c->now_s + c->remedy_interval_s;
	if (c->remedy_interval_s * 2 <= REMEDY_LONGEST_INTERVAL_S)
		c->remedy_interval_s *= 2;
	c->kind->remedy(c->part);
}

void sw_check_begin(struct sw_check *c)
{
	if (c->is_working)
		return;
	c->is_working = true;
	c->deadline_s = c->now_s + c->kind->deadline_s;
	c->kind->begin(c->part, c);
}

void sw_check_finish(struct sw_check *c, const char *error)
{
	const struct sw_check_kind *kind = c->kind;

	SW_ASSERT(c->is_working);
	c->is_working = false;
	c->n_finished++;
	set_error(c, error);
	c->due_s = c->now_s + (c->has_failed || c->has_finding ? 1 : kind->period_s);
	if (c->has_failed) {
		if (c->has_finding || c->now_s - c->changed_s >= kind->patience_s)
			report_finding(c);
	} else if (c->has_finding && c->now_s - c->changed_s >= kind->recovery_s) {
		c->has_finding = false;
		sw_trouble_set_fault(kind->effect, kind->phrase, NULL);
	}
}

void sw_check_tick(struct sw_check *c)
{
	const struct sw_check_kind *kind = c->kind;

	c->now_s++;
	if (!c->is_working) {
		if (c->now_s >= c->due_s)
			sw_check_begin(c);
	} else if (kind->is_advancing != NULL && kind->is_advancing(c->part)) {
		c->deadline_s = c->now_s + kind->deadline_s;
	} else if (kind->silence != NULL && c->now_s > c->deadline_s) {
		set_error(c, kind->silence);
		report_finding(c);
	}
}
