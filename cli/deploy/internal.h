/** What the steps of deploy.h share. */
#pragma once

#include "cli/deploy/deploy.h"
#include "cli/deploy/request.h"
#include "proto/deploy/rules.h"
#include "proto/deploy/state.h"

static inline const struct deploy_rules *deploy_rules(const struct deploy *d)
{
	return rules_of(d->follows_compose);
}

/* prepare.c */
/** What the deploy builds under its rules, unless it is a dry run. */
enum build_policy deploy_build_policy(const struct deploy *d);
/** Whether this is a dry run that only asks the builders what they would build. */
bool deploy_only_forecasts_builds(const struct deploy *d);
/** Whether the leader is going to hold the deploy until its services could start. */
bool deploy_checks_starts(const struct deploy *d);
struct project_terms deploy_project_terms(const struct deploy *d);
/** In a dry run, this only forecasts the builds. */
int deploy_build_images(struct deploy *d, struct sw_error *err) SW_MUST_CHECK;
/** Puts the digests of the remaining images into the spec, and the ports that routes take from them. */
int deploy_pin_images(struct deploy *d, struct sw_error *err) SW_MUST_CHECK;
/** Looks up again those of `images`, which is a set of names, that have no digest yet. */
int deploy_pin_late(struct deploy *d, const struct sw_strmap *images,
		    struct sw_error *err) SW_MUST_CHECK;

/* held_databases.c */
/** Pins each database with written data to the image that it has, unless it was asked to follow its tag. */
int deploy_hold_databases(struct deploy *d, struct sw_error *err) SW_MUST_CHECK;

/* release.c, for an intent with `keeps_release` */
/** Takes the dependencies that are not to be created out of the project, with their builds and files. */
void deploy_leave_out_dependencies(struct deploy *d);
/** Gives the prepared spec the deployed dependencies, networks, backups and standbys in place of the files'. */
void deploy_restore_release(struct deploy *d);

/* early_review.c */
/** If a person is there and builds lie ahead, asks about a dry run's risks. Sets d->agreed. */
int deploy_review_early(struct deploy *d, struct sw_error *err) SW_MUST_CHECK;

/* read.c */
/** The same after the builds, which take time, and move the tags of images. */
int deploy_read_after_builds(struct deploy *d, struct sw_error *err) SW_MUST_CHECK;
/** Discards all facts, for another reading of the project. */
void deploy_forget_facts(struct deploy *d);
/** The result borrows from `facts`. */
struct deploy_state deploy_state_of(const struct facts *facts);
