/** The part of an explanation that `status` lists too, and the subjects that have no other part. */
#pragma once

#include "manager/control/internal.h"
#include "manager/control/operator/rights.h"
#include "manager/overview/subject.h"
#include "proto/condition/problems.h"

/** Fills in the reply's problems. Call it at most once for a reply. */
void explain_find_problems(const struct control *c, const struct subject *subject,
			   Pb__ExplainReply *reply);
bool explain_has_problem(const Pb__ExplainReply *reply, enum problem_id id);
/** Appends the lines for those problems. The subject's own `explain` is not offered as a next step. */
void explain_write_problems(Pb__ExplainReply *reply, const char *subject_name);

/**
 * Explains a project, a volume, a backup target or "cluster". Returns false if `ref` names none of
 * these, or none that the caller may see.
 */
bool explain_other_subject(const struct control *c, const struct rights *rights, const char *ref,
			   Pb__ExplainReply *reply);
