/**
 * Runs the daily check for newer images on the leader, by the rules of manager/overview/image_check.h.
 * The leader's own node asks the registries, as it does for a deploy, about one tag at a time. If the
 * leader changes meanwhile, the check is still due, and the next leader begins it again.
 */
#pragma once

#include "manager/store/store.h"

struct control;
struct image_checker;

struct image_checker *image_checker_new(struct control *c);
void image_checker_set_is_leader(struct image_checker *checker, bool is_leader);
void image_checker_on_change(struct image_checker *checker, const struct store_change *change);
void image_checker_close(struct image_checker *checker);
/** Call this once the last call and proposal have ended. */
void image_checker_free(struct image_checker *checker);
