#include "cli/backup/undo_release.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/saved_release.h"
#include "cli/deploy/review.h"
#include "proto/deploy/missing_parts.h"
#include "proto/msg.h"
#include "proto/saved_cluster.pb-c.h"

/* ---- the dry run ---- */

static bool has_note(const Pb__StackApplyReply *plan, const char *note)
{
	for (size_t i = 0; i < plan->n_notes; i++)
		if (sw_streq(plan->notes[i], note))
			return true;
	return false;
}

/* The other obstacles may be about data that the undo replaces, such as that of a lost node. */
static void keep_only_images(Pb__RiskReport *report)
{
	size_t n_left = 0;

	for (size_t i = 0; i < report->n_obstacles; i++) {
		if (*report->obstacles[i]->image != 0)
			report->obstacles[n_left++] = report->obstacles[i];
		else
			msg_free(&report->obstacles[i]->base);
	}
	report->n_obstacles = n_left;
}

/* An image that is fetched now does not add to the time for which the site is down. */
static int plan_with_images(struct review *review, Pb__StackApplyReply **ret, struct sw_error *err)
{
	review->terms = msg_new(&pb__risk_terms__descriptor);
	review->terms->checks_starts = true;
	review->clearing = (struct clearing){review->client, review->out};
	for (bool is_clear = false;;) {
		if (review_plan(review, ret, err) != 0)
			return err->code;
		Pb__RiskReport *report = (*ret)->risk_report;

		if (report == NULL)
			return 0;
		bool had_obstacles = report->n_obstacles > 0;

		keep_only_images(report);
		if (report->n_obstacles == 0) {
			/* The plan that is shown must not warn of those others. */
			review->terms->checks_starts = false;
			return had_obstacles ? review_plan(review, ret, err) : 0;
		}
		if (clearing_advance(&review->clearing, report, review->terms, &is_clear, err) != 0)
			return err->code;
	}
}

static int check_nothing_lacks(char *const *lacks, struct sw_error *err)
{
	if (lacks != NULL)
		return sw_fail(err, SW_ENOTFOUND, "its release is not complete: %s", lacks[0]);
	return 0;
}

/* ---- a generation that the cluster has ---- */

static Pb__StackRollbackRequest make_rollback(const struct undo *u)
{
	Pb__StackRollbackRequest request = PB__STACK_ROLLBACK_REQUEST__INIT;

	request.ref = (char *)u->stack;
	request.generation = u->plan->generation;
	request.undoes = u->plan->entry->number;
	request.operation_id = u->plan->operation_id;
	return request;
}

static int plan_rollback(const struct undo *u, Pb__StackApplyReply **ret, struct sw_error *err)
{
	Pb__StackRollbackRequest request = make_rollback(u);
	sw_auto(review) struct review review = {u->client, u->out, &request.base};

	return plan_with_images(&review, ret, err);
}

/* A restored cluster has only the images and sent files of the generation that was current. */
static int prepare_generation(const struct undo *u, Pb__StackApplyReply **ret, struct sw_error *err)
{
	sw_autostrv char **lacks = NULL;
	struct sw_error why;
	int rc = plan_rollback(u, ret, err);
	bool lacks_image = rc != 0 && strstr(err->msg, PHRASE_IMAGE_IS_MISSING) != NULL;
	bool lacks_files = rc == 0 && has_note(*ret, PHRASE_FILES_ARE_KEPT);

	if (!lacks_image && !lacks_files)
		return rc;
	int fetched = saved_release_fetch_generation(u->client, u->out, u->stack,
						     u->plan->generation, &lacks, &why);

	/* Most clusters have no target that keeps releases, and then the first error says it all. */
	if (fetched == SW_EPRECOND && lacks_image)
		return rc;
	if (fetched != 0)
		return sw_fail(err, fetched, "its release can't be fetched: %s", why.msg);
	return check_nothing_lacks(lacks, err) ?: plan_rollback(u, ret, err);
}

/* ---- a release that a target keeps ---- */

static int fetch_release(const struct undo *u, struct sw_error *err)
{
	sw_autostrv char **lacks = NULL;

	return saved_release_fetch(u->client, u->out, u->release_target, u->stack, u->plan->release,
				   &lacks, err)
		       ?: check_nothing_lacks(lacks, err);
}

static int prepare_kept_release(struct undo *u, Pb__StackApplyReply **ret, struct sw_error *err)
{
	const Pb__DataChange *entry = u->plan->entry;
	int rc = fetch_release(u, err);

	/* Several targets keep releases, so the one that has the backup is asked. */
	if (rc == SW_EPRECOND && entry->n_backups > 0) {
		u->release_target = sw_strdup(entry->backups[0]->target);
		rc = fetch_release(u, err);
	}
	if (rc != 0)
		return rc;
	Pb__KeptReleaseRequest request = PB__KEPT_RELEASE_REQUEST__INIT;
	sw_auto(review) struct review review = {u->client, u->out, &request.base,
						.plan = saved_release_review_on_plan};

	request.target = u->release_target ?: "";
	request.stack = (char *)u->stack;
	request.release = u->plan->release;
	return plan_with_images(&review, ret, err);
}

/* ---- either ---- */

int undo_release_prepare(struct undo *u, Pb__StackApplyReply **ret, struct sw_error *err)
{
	if (u->plan->generation != 0)
		return prepare_generation(u, ret, err);
	return prepare_kept_release(u, ret, err);
}

int undo_release_deploy(const struct undo *u, struct sw_error *err)
{
	const Pb__StackRollbackRequest request = make_rollback(u);
	sw_automsg Pb__StackApplyReply *reply = NULL;

	if (u->plan->generation != 0)
		return client_call(u->client, METHOD_StackRollback, &request.base, &reply, err);
	return saved_release_deploy(u->client, u->out, u->release_target, u->stack,
				    u->plan->release, u->plan->operation_id, &reply, err);
}
