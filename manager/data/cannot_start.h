/** Lets a plan list a deploy's final obstacles among its risks (docs/protocols/obstacles.md). */
#pragma once

#include "manager/data/review.h"

void review_add_cannot_start(struct data_review *r, const Pb__Obstacle *o);
