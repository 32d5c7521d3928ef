/* People look away while images are built, so they are asked about a deploy's risks before that. */
#include "cli/deploy/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "cli/output/question.h"
#include "proto/msg.h"

static bool is_worth_trying(const struct deploy *d)
{
	const struct deploy_intent *intent = d->intent;
	bool may_build = d->project->n_builds > 0 && deploy_build_policy(d) != BUILD_NONE;
	bool may_ask =
		!intent->is_dry_run && !intent->refuses_risks && question_is_possible(d->out);
	/* `compose run` takes its service out of the spec later, so a plan would not be its own yet. */
	bool has_final_spec = intent->docker.one_off == NULL;

	return may_build && may_ask && has_final_spec;
}

/** A dry run of the same deploy. It borrows all but what trial_fini frees. */
struct trial {
	struct deploy deploy;
	struct deploy_intent intent;
	struct compose_result project;
	struct reporter muted; /* the real steps are going to say the same */
	char *said;
	size_t n_said;
};

static void trial_init(struct trial *t, const struct deploy *d)
{
	*t = (struct trial){*d, *d->intent, *d->project};
	t->intent.is_dry_run = true;
	t->intent.builds_in_dry_run = false;
	t->intent.build.asks_no_builder = true;
	t->project.spec = msg_clone_of(Pb__StackSpec, d->project->spec);
	t->muted = (struct reporter){.out_fd = -1, .command = d->out->command, .is_quiet = true};
	t->muted.out = t->muted.err = open_memstream(&t->said, &t->n_said);
	SW_ASSERT(t->muted.out != NULL);
	t->deploy.intent = &t->intent;
	t->deploy.project = &t->project;
	t->deploy.out = &t->muted;
	t->deploy.builds = (struct build_outcome){0};
	t->deploy.refused_images = (struct sw_strmap){0};
}

static void trial_fini(struct trial *t)
{
	build_outcome_fini(&t->deploy.builds);
	sw_strmap_fini(&t->deploy.refused_images, free);
	msg_cleanup(&t->project.spec);
	(void)fclose(t->muted.out);
	free(t->said);
	reporter_fini(&t->muted);
}

int deploy_review_early(struct deploy *d, struct sw_error *err)
{
	if (!is_worth_trying(d))
		return 0;
	sw_auto(trial) struct trial trial;
	struct sw_error ignored; /* the real steps report it, unless it comes from the stand-ins */

	trial_init(&trial, d);
	if (deploy_build_images(&trial.deploy, &ignored) != 0 ||
	    trial.deploy.builds.unbuilt_services == NULL)
		return 0;
	if (deploy_pin_images(&trial.deploy, &ignored) != 0)
		return 0;
	sw_auto(deploy_request) struct deploy_request request = request_make(&trial.deploy);
	sw_auto(review) struct review review = deploy_begin_review(d, &request.message.base);

	if (review_preview(&review, err) != 0)
		return err->code;
	d->agreed = take_ptr(&review.terms);
	return 0;
}
